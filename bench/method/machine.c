/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/method/machine.h"

#include <dirent.h>
#include <glob.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>

#include "bench/method/note.h"

#define BUSY_SAMPLE_MS 200
/* From this share on, other programs disturb a measurement. */
#define BUSY_PERCENT 25u

/* The first line of a file, or "". */
static void read_line(const char *path, char *line, int size)
{
	FILE *file = fopen(path, "re");

	if (!file || !fgets(line, size, file))
		*line = '\0';
	line[strcspn(line, "\n")] = '\0';
	if (file)
		fclose(file);
}

/* Not every architecture has a model name. */
static void read_cpu(struct petal_machine *machine)
{
	FILE *file = fopen("/proc/cpuinfo", "re");
	char line[512];

	if (!file)
		return;
	while (fgets(line, sizeof(line), file)) {
		char *value = strstr(line, ": ");

		if (!value || strncmp(line, "model name", 10) != 0)
			continue;
		value[strcspn(value, "\n")] = '\0';
		snprintf(machine->cpu, sizeof(machine->cpu), "%.120s",
			 value + 2);
		break;
	}
	fclose(file);
}

static int read_cpus(void)
{
	cpu_set_t set;

	if (sched_getaffinity(0, sizeof(set), &set) != 0)
		return 0;
	return CPU_COUNT(&set);
}

static bool read_pool(const char *size)
{
	char path[PATH_MAX];
	unsigned long pages = 0;
	FILE *file;

	snprintf(path, sizeof(path), "/sys/kernel/mm/hugepages/%s/nr_hugepages",
		 size);
	file = fopen(path, "re");
	if (!file)
		return false;
	if (fscanf(file, "%lu", &pages) != 1)
		pages = 0;
	fclose(file);
	return pages > 0;
}

static bool read_hugepages(void)
{
	DIR *dir = opendir("/sys/kernel/mm/hugepages");
	struct dirent *entry;
	bool any = false;

	if (!dir)
		return false;
	while (!any && (entry = readdir(dir)))
		any = entry->d_name[0] != '.' && read_pool(entry->d_name);
	closedir(dir);
	return any;
}

/* Adds up the ticks of the CPUs that this process may use. Stolen time is not idle. */
static void read_ticks(uint64_t *ret_all, uint64_t *ret_idle)
{
	FILE *file = fopen("/proc/stat", "re");
	char line[256], *at;
	cpu_set_t set;

	*ret_all = *ret_idle = 0;
	if (!file)
		return;
	if (sched_getaffinity(0, sizeof(set), &set) != 0)
		CPU_ZERO(&set);
	while (fgets(line, sizeof(line), file) && !strncmp(line, "cpu", 3)) {
		unsigned long cpu = strtoul(line + 3, &at, 10);

		if (line[3] == ' ' || !CPU_ISSET(cpu, &set))
			continue;
		/* The columns: user, nice, system, idle, iowait, irq, softirq, steal. */
		for (unsigned column = 0; column < 8; column++) {
			uint64_t ticks = strtoull(at, &at, 10);

			*ret_all += ticks;
			*ret_idle += column == 3 || column == 4 ? ticks : 0;
		}
	}
	fclose(file);
}

/* This process sleeps meanwhile, so all CPU time is that of others. */
static unsigned read_busy_percent(void)
{
	uint64_t all[2], idle[2];

	read_ticks(&all[0], &idle[0]);
	poll(NULL, 0, BUSY_SAMPLE_MS);
	read_ticks(&all[1], &idle[1]);
	if (idle[1] < idle[0] || idle[1] - idle[0] >= all[1] - all[0])
		return 0;
	return (unsigned)(100 - 100 * (idle[1] - idle[0]) / (all[1] - all[0]));
}

void petal_machine_read(struct petal_machine *ret_machine)
{
	struct petal_machine machine = { 0 };
	struct utsname kernel;
	char governor[32];

	uname(&kernel);
	snprintf(machine.kernel, sizeof(machine.kernel), "%s", kernel.release);
	snprintf(machine.cpu, sizeof(machine.cpu), "%s", kernel.machine);
	read_cpu(&machine);
	read_line("/proc/sys/kernel/random/boot_id", machine.boot,
		  sizeof(machine.boot));
	read_line("/sys/devices/system/cpu/cpu0/cpufreq/scaling_governor",
		  governor, sizeof(governor));
	machine.saves_power = *governor && strcmp(governor, "performance") != 0;
	machine.cpus = (unsigned)read_cpus();
	machine.hugepages = read_hugepages();
	machine.busy_percent = read_busy_percent();
	*ret_machine = machine;
}

bool petal_machine_judge(const struct petal_machine *machine,
			 char verdict[PETAL_MACHINE_VERDICT_BYTES])
{
	bool busy = machine->busy_percent >= BUSY_PERCENT;

	*verdict = '\0';
	if (busy)
		petal_note_add(verdict, PETAL_MACHINE_VERDICT_BYTES,
			       "This machine is too busy to be measured: other "
			       "programs use %u %% of its CPUs.",
			       machine->busy_percent);
	if (machine->saves_power)
		petal_note_add(verdict, PETAL_MACHINE_VERDICT_BYTES,
			       "%sThe CPUs change their speed, because their "
			       "governor is not 'performance'.",
			       busy ? " " : "");
	return busy;
}

uint64_t petal_machine_energy_uj(void)
{
	uint64_t sum_uj = 0;
	glob_t found;

	if (glob("/sys/class/powercap/intel-rapl:*/name", 0, NULL, &found) != 0)
		return 0;
	for (size_t i = 0; i < found.gl_pathc; i++) {
		const char *name = found.gl_pathv[i];
		char path[PATH_MAX], line[32];

		/* The other zones are parts of a package, or contain the packages. */
		read_line(name, line, sizeof(line));
		if (strncmp(line, "package", strlen("package")) != 0)
			continue;
		snprintf(path, sizeof(path), "%.*senergy_uj",
			 (int)(strlen(name) - strlen("name")), name);
		read_line(path, line, sizeof(line));
		sum_uj += strtoull(line, NULL, 10);
	}
	globfree(&found);
	return sum_uj;
}

void petal_energy_add(struct petal_energy *energy, uint64_t before_uj,
		      uint64_t messages)
{
	uint64_t after_uj = petal_machine_energy_uj();

	if (after_uj <= before_uj)
		return;
	energy->uj += after_uj - before_uj;
	energy->messages += messages;
}

double petal_energy_nj(const struct petal_energy *energy)
{
	return energy->messages
		       ? (double)energy->uj * 1e3 / (double)energy->messages
		       : 0;
}
