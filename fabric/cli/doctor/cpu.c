/* SPDX-License-Identifier: Apache-2.0 */
/*
 * CPUs. Petalith works with any of these settings, so most findings are advice
 * on latency: docs/guides/latency.md explains them.
 */
#include "fabric/cli/doctor/check.h"

#include <inttypes.h>
#include <string.h>

#include "shm/clock.h"

#define CPU "/sys/devices/system/cpu"
#define WAKE_US_MAX 50u /* a state that takes longer is deep */
#define STEAL_PERCENT 2u
/* For petald's loop, for a program that waits, and for everything else. */
#define ALWAYS_CPUS_LEAST 3u
#define ALWAYS_CPUS_SPARE 16u /* such a host can probably spare a core */

static void look_governor(const struct doctor_host *host,
			  struct doctor_finding *finding)
{
	char governor[64];

	if (!doctor_line(host, governor, sizeof(governor),
			 CPU "/cpu0/cpufreq/scaling_governor")) {
		doctor_say(finding, DOCTOR_IDLE,
			   "this machine does not choose its frequency");
		return;
	}
	if (strcmp(governor, "performance") == 0) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "the CPUs run at full speed");
		return;
	}
	doctor_say(finding, DOCTOR_ADVICE, "the CPUs' governor is '%s'",
		   governor);
	doctor_effect(finding, "messages after a pause are slow");
	doctor_mend(finding, "cpupower frequency-set -g performance");
}

static void look_sleep(const struct doctor_host *host,
		       struct doctor_finding *finding)
{
	uint64_t wake_us, is_off;
	unsigned state = 0;

	doctor_say(finding, DOCTOR_IDLE, "the CPUs show no sleep states");
	while (doctor_number(host, &wake_us,
			     CPU "/cpu0/cpuidle/state%u/latency", state)) {
		is_off = 0;
		doctor_number(host, &is_off,
			      CPU "/cpu0/cpuidle/state%u/disable", state);
		if (wake_us > WAKE_US_MAX && is_off == 0) {
			doctor_say(finding, DOCTOR_ADVICE,
				   "CPUs sleep so deeply that they take "
				   "%" PRIu64 " us to wake up",
				   wake_us);
			doctor_effect(finding, "the first message after a "
					       "pause waits for that");
			doctor_mend(finding, "cpupower idle-set -D %u",
				    WAKE_US_MAX);
			return;
		}
		doctor_say(finding, DOCTOR_HEALTHY,
			   "the CPUs wake up within %u us", WAKE_US_MAX);
		state++;
	}
}

static void look_smt(const struct doctor_host *host,
		     struct doctor_finding *finding)
{
	uint64_t is_on = 0;

	doctor_number(host, &is_on, CPU "/smt/active");
	if (is_on == 0) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "no two CPUs share a core (SMT)");
		return;
	}
	doctor_say(finding, DOCTOR_ADVICE, "two CPUs share a core (SMT)");
	doctor_effect(finding, "a busy neighbour makes a program slower");
	doctor_mend(finding, "give petald a core of its own (CPUAffinity=, "
			     "lscpu -e)");
}

/* "cpu  USER NICE SYSTEM IDLE IOWAIT IRQ SOFTIRQ STEAL", since the boot. */
static void look_steal(const struct doctor_host *host,
		       struct doctor_finding *finding)
{
	uint64_t times[8] = { 0 }, all = 0;
	char line[256];

	if (!doctor_line(host, line, sizeof(line), "/proc/stat") ||
	    sscanf(line,
		   "cpu %" SCNu64 " %" SCNu64 " %" SCNu64 " %" SCNu64
		   " %" SCNu64 " %" SCNu64 " %" SCNu64 " %" SCNu64,
		   &times[0], &times[1], &times[2], &times[3], &times[4],
		   &times[5], &times[6], &times[7]) != 8) {
		doctor_say(finding, DOCTOR_HIDDEN, "/proc/stat is hidden");
		return;
	}
	for (unsigned i = 0; i < 8; i++)
		all += times[i];
	/* The time when a CPU had work: it cannot be stolen while it sleeps. */
	all -= times[3] + times[4];
	if (times[7] * 100 <= all * STEAL_PERCENT) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "other virtual machines leave this one its CPUs");
		return;
	}
	doctor_say(finding, DOCTOR_ADVICE,
		   "other virtual machines took %" PRIu64 " %% of the CPU time "
		   "that this one wanted",
		   times[7] * 100 / all);
	doctor_effect(finding, "messages wait, and nodes may be cut off");
	doctor_mend(finding, "choose a machine with CPUs of its own, or "
			     "heartbeat_ms = 50 and suspect_beats = 10");
}

static void look_quota(const struct doctor_host *host,
		       struct doctor_finding *finding)
{
	uint64_t quota_us, period_us;
	char line[64];

	/* In a container its own group is the root. */
	if (!doctor_line(host, line, sizeof(line), "/sys/fs/cgroup/cpu.max") ||
	    sscanf(line, "%" SCNu64 " %" SCNu64, &quota_us, &period_us) != 2) {
		doctor_say(finding, DOCTOR_IDLE,
			   "no quota of CPU time can be seen");
		return;
	}
	doctor_say(finding, DOCTOR_ADVICE,
		   "this container may use %" PRIu64 " ms of CPU time in "
		   "%" PRIu64 " ms",
		   quota_us / 1000, period_us / 1000);
	doctor_effect(finding, "when they are used up, all its programs stand "
			       "still");
	doctor_mend(finding, "docker run --cpuset-cpus instead of --cpus, or "
			     "the static CPU manager of Kubernetes");
}

/* Counts a list such as "0-3,8". Returns 0 if it is unknown. */
static unsigned count_cpus(const struct doctor_host *host)
{
	char list[256], *at = list;
	unsigned count = 0, first, last;

	if (!doctor_line(host, list, sizeof(list), CPU "/online"))
		return 0;
	while (at != NULL) {
		int fields = sscanf(strsep(&at, ","), "%u-%u", &first, &last);

		count += fields == 2 ? last - first + 1 : fields == 1;
	}
	return count;
}

static void look_polling(const struct doctor_host *host,
			 struct doctor_finding *finding)
{
	const struct petal_config *config = &host->config;
	bool is_always = config->poll_us == PETAL_CONFIG_POLL_ALWAYS;
	unsigned cpus = count_cpus(host);

	if (is_always && cpus != 0 && cpus < ALWAYS_CPUS_LEAST) {
		doctor_say(finding, DOCTOR_WARNING,
			   "poll_us is always, and this host has only %u of "
			   "the %u CPUs that this needs",
			   cpus, ALWAYS_CPUS_LEAST);
		doctor_effect(finding, "petald and the programs that wait for "
				       "it keep each other from running");
		doctor_mend(finding, "poll_us = auto below [petal]");
	} else if (is_always) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "petald always polls, and so uses a whole CPU");
	} else if (config->poll_us == PETAL_CONFIG_POLL_AUTO &&
		   strcmp(config->provider, "verbs") == 0 &&
		   cpus >= ALWAYS_CPUS_SPARE) {
		doctor_say(finding, DOCTOR_ADVICE,
			   "petald sleeps between records, on a host with %u "
			   "CPUs",
			   cpus);
		doctor_effect(finding, "its wake-ups take longer than the RDMA "
				       "writes");
		doctor_mend(finding, "poll_us = always below [petal], if "
				     "petald can have a core of its own");
	} else {
		doctor_say(finding, DOCTOR_IDLE,
			   "petald sleeps while it has no work");
	}
}

static void look_source(const struct doctor_host *host,
			struct doctor_finding *finding)
{
	static const char slow[] = " hpet acpi_pm jiffies refined-jiffies ";
	char name[64], wanted[80];

	if (!doctor_line(host, name, sizeof(name),
			 "/sys/devices/system/clocksource/clocksource0/"
			 "current_clocksource")) {
		doctor_say(finding, DOCTOR_IDLE,
			   "the kernel does not name its clock");
		return;
	}
	snprintf(wanted, sizeof(wanted), " %s ", name);
	if (strstr(slow, wanted) == NULL) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "programs read the clock '%s' by themselves", name);
		return;
	}
	doctor_say(finding, DOCTOR_ADVICE, "the kernel's clock is '%s'", name);
	doctor_effect(finding, "each look at the time is a system call");
	doctor_mend(finding, "echo tsc >/sys/devices/system/clocksource/"
			     "clocksource0/current_clocksource (dmesg says why "
			     "it is not)");
}

const struct doctor_check doctor_cpu[] = {
	{ "frequency", look_governor, false },
	{ "sleep-states", look_sleep, false },
	{ "shared-cores", look_smt, false },
	{ "stolen-time", look_steal, false },
	{ "cpu-quota", look_quota, false },
	{ "polling", look_polling, true },
	{ "clock-source", look_source, false },
	{ NULL, NULL, false },
};
