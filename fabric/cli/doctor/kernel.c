/* SPDX-License-Identifier: Apache-2.0 */
/* System calls, and the clock. */
#include "fabric/cli/doctor/check.h"

#include <errno.h>
#include <string.h>

#include "fabric/journal/journal.h"

/* Returns 0 if the version cannot be read. */
static unsigned read_version(const struct doctor_host *host, char name[64])
{
	unsigned major, minor;

	if (!doctor_line(host, name, 64, "/proc/sys/kernel/osrelease") ||
	    sscanf(name, "%u.%u", &major, &minor) != 2)
		return 0;
	return major * 1000 + minor;
}

static void look_calls(const struct doctor_host *host,
		       struct doctor_finding *finding)
{
	char name[64];
	unsigned version = read_version(host, name);

	if (host->lacks_call == NULL) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "the kernel has the system calls of petald");
		return;
	}
	doctor_say(finding, DOCTOR_FAULT, "the kernel%s%s refuses %s()",
		   version != 0 ? " " : "", version != 0 ? name : "",
		   host->lacks_call);
	doctor_effect(finding, "petald ends when it has started");
	doctor_mend(finding, "%s",
		    version != 0 && version < 5011
			    ? "install Linux 5.11 or later"
			    : "allow the call in the seccomp profile "
			      "(SystemCallFilter=, docker run --security-opt "
			      "seccomp=FILE)");
}

/* The sysctl may forbid it to the user of petald, and not to this one. */
static bool is_uring_off(const struct doctor_host *host)
{
	uint64_t off = 0;

	doctor_number(host, &off, "/proc/sys/kernel/io_uring_disabled");
	return off == 2 ||
	       (off == 1 && host->uid != 0 && host->uid != DOCTOR_USER_UNKNOWN);
}

static void look_uring(const struct doctor_host *host,
		       struct doctor_finding *finding)
{
	bool is_off = is_uring_off(host);
	bool is_wanted = host->config.journal_engine == PETAL_JOURNAL_IO_URING;

	if (host->config.journal_engine == PETAL_JOURNAL_POSIX) {
		doctor_say(finding, DOCTOR_IDLE,
			   "journal_engine is posix, which needs no io_uring");
		return;
	}
	/* The caller may have fewer rights than petald. */
	if (!is_off && host->uid == DOCTOR_USER_UNKNOWN &&
	    host->uring_error != 0) {
		doctor_say(finding, DOCTOR_HIDDEN,
			   "io_uring is refused to this user, and another one "
			   "runs petald");
		return;
	}
	if (!is_off && host->uring_error == 0) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "the kernel allows io_uring");
		return;
	}
	doctor_say(finding, is_wanted ? DOCTOR_FAULT : DOCTOR_ADVICE,
		   "the kernel refuses io_uring (%s)",
		   is_off ? "kernel.io_uring_disabled"
			  : strerrordesc_np(host->uring_error));
	doctor_effect(finding, "%s",
		      is_wanted ? "petald does not start, because "
				  "journal_engine asks for it"
				: "the journal's engine is posix, which "
				  "takes more CPU time");
	doctor_mend(finding, "%s",
		    is_off ? "sysctl -w kernel.io_uring_disabled=0"
			   : "allow io_uring_setup, io_uring_enter and "
			     "io_uring_register in the seccomp profile, or "
			     "set journal_engine = posix");
}

static void look_namespace(const struct doctor_host *host,
			   struct doctor_finding *finding)
{
	char name[64];
	unsigned version = read_version(host, name);

	if (host->petald != DOCTOR_PETALD_HIDDEN) {
		doctor_say(finding, DOCTOR_IDLE,
			   "no petald runs here in another PID namespace");
		return;
	}
	if (version == 0 || version >= 6005) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "petald runs in another PID namespace, which this "
			   "kernel allows");
		return;
	}
	doctor_say(finding, DOCTOR_FAULT,
		   "petald runs in another PID namespace, and Linux %s cannot "
		   "tell it when a program of this one ends",
		   name);
	doctor_effect(finding, "petald refuses all programs of this container");
	doctor_mend(finding, "share the namespace (hostPID: true, docker run "
			     "--pid=host), or install Linux 6.5 or later");
}

static void look_clock(const struct doctor_host *host,
		       struct doctor_finding *finding)
{
	struct stat systemd;

	if (!host->clock_runs_free) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "the clock is synchronised");
		return;
	}
	doctor_say(finding, DOCTOR_WARNING, "nothing synchronises the clock");
	doctor_effect(finding, "the other nodes refuse this one when it starts "
			       "and is more than 30 s wrong");
	doctor_mend(finding, "%s",
		    doctor_is_container(host)
			    ? "run chrony on the host of this container"
		    : doctor_stat(host, &systemd, "/run/systemd/system") == 0
			    ? "timedatectl set-ntp true, or install chrony"
			    : "install and start chrony");
}

const struct doctor_check doctor_kernel[] = {
	{ "system-calls", look_calls, false },
	{ "io-uring", look_uring, false },
	{ "pid-namespace", look_namespace, true },
	{ "clock", look_clock, false },
	{ NULL, NULL, false },
};
