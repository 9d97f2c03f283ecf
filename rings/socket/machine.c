/* SPDX-License-Identifier: Apache-2.0 */

/* Facts from /proc and /sys. The caller holds the process's lock. */

#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>

#include "rings/socket/private.h"

/* Threads may have small stacks. */
static char text[4096];

/* Reads up to two numbers from a file of the folder that ends at @end. */
static void read_numbers(char *path, char *end, const char *name, long *numbers)
{
	char line[64], *rest;

	memcpy(end, name, strlen(name) + 1);
	numbers[0] = numbers[1] = 0;
	if (!kernel_read(path, line, sizeof(line)))
		return;
	numbers[0] = strtol(line, &rest, 10);
	numbers[1] = strtol(rest, NULL, 10);
}

/* Says whether @group or one above it may use fewer than @cpus. */
static bool has_quota(const char *mount, const char *group, long cpus)
{
	static char path[1024];
	size_t top = strlen(mount), size = strcspn(group, "\n");
	char *end = path + top + size;

	if (top + size + 32 > sizeof(path))
		return true;
	memcpy(mempcpy(path, mount, top), group, size);
	for (; end;
	     end = memrchr(path + top, '/', (size_t)(end - path) - top)) {
		long quota[2], period[2];

		read_numbers(path, end, "/cpu.max", quota);
		if (quota[0] > 0 && quota[0] < cpus * quota[1])
			return true;
		read_numbers(path, end, "/cpu.cfs_quota_us", quota);
		if (quota[0] <= 0)
			continue;
		read_numbers(path, end, "/cpu.cfs_period_us", period);
		if (quota[0] < cpus * period[0])
			return true;
	}
	return false;
}

static bool finds_spare_cpu(void)
{
	static const char *const versions[][2] = {
		{ "0::", "/sys/fs/cgroup" },
		{ ":cpu:", "/sys/fs/cgroup/cpu" },
		{ ":cpu,cpuacct:", "/sys/fs/cgroup/cpu" },
	};
	cpu_set_t allowed = { 0 };
	long cpus;

	if (!kernel_read("/proc/self/cgroup", text, sizeof(text)))
		return true;

	/* The peer may share the quota, and it needs a CPU, too. */
	KERNEL(sched_getaffinity, 0, sizeof(allowed), &allowed);
	cpus = CPU_COUNT(&allowed) < 2 ? 2 : CPU_COUNT(&allowed);
	for (size_t i = 0; i < sizeof(versions) / sizeof(*versions); i++) {
		const char *line = strstr(text, versions[i][0]);

		if (line && has_quota(versions[i][1],
				      line + strlen(versions[i][0]), cpus))
			return false;
	}
	return true;
}

static bool finds_io_uring(void)
{
	static const char name[] = "anon_inode:[io_uring]";
	const size_t overlap = sizeof(name) - 1;
	long fd = KERNEL(openat, AT_FDCWD, "/proc/self/maps",
			 O_RDONLY | O_CLOEXEC);
	bool found = false;
	long got;

	if (fd < 0)
		return false;
	memset(text, 0, overlap);
	while (!found && (got = KERNEL(read, fd, text + overlap,
				       sizeof(text) - overlap)) > 0) {
		found = memmem(text, overlap + (size_t)got, name, overlap);
		memmove(text, text + got, overlap);
	}
	KERNEL(close, fd);
	return found;
}

struct fact {
	uint64_t until;
	bool value;
};

/* Finding a fact costs more than a meeting, so it is kept for a while. */
static bool recent(struct fact *fact, bool (*find)(void))
{
	uint64_t now = kernel_now();
	int saved = errno;

	if (now >= fact->until)
		*fact = (struct fact){ now + 10 * SECOND, find() };
	errno = saved;
	return fact->value;
}

bool machine_may_spin(void)
{
	static struct fact fact;

	return recent(&fact, finds_spare_cpu);
}

/* liburing makes its system calls without libc, but it maps its queues. */
bool machine_has_io_uring(void)
{
	static struct fact fact;

	return recent(&fact, finds_io_uring);
}

/* A user namespace shows all users that it does not map as one. */
bool machine_knows_user(uid_t user)
{
	unsigned long overflow = 65534;
	int saved = errno;

	if (kernel_read("/proc/sys/kernel/overflowuid", text, sizeof(text)))
		overflow = strtoul(text, NULL, 10);
	errno = saved;
	return user != overflow ||
	       (kernel_read("/proc/self/uid_map", text, sizeof(text)) &&
		strstr(text, " 4294967295\n"));
}

/* Returns this thread's times, or zeros. It needs no lock. */
struct cpu_times machine_cpu_times(void)
{
	struct cpu_times times = { 0 };
	char line[64], *rest;

	if (kernel_read("/proc/thread-self/schedstat", line, sizeof(line))) {
		times.ran = strtoull(line, &rest, 10);
		times.queued = strtoull(rest, NULL, 10);
	}
	return times;
}
