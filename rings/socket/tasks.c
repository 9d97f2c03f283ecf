/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The limits on threads and processes. The watchdog must never take a task that
 * the program needs, so it runs only while half of each limit is free.
 */

#include <fcntl.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/sysinfo.h>

#include "rings/socket/private.h"

#define RESERVE 64 /* tasks; a smaller limit leaves the library none */

static bool is_ample(uint64_t used, uint64_t limit)
{
	return 2 * used + RESERVE <= limit;
}

/* Returns 0 for a missing file, and for "max". */
static uint64_t read_count(char *path, char *end, const char *name)
{
	char line[32];

	memcpy(end, name, strlen(name) + 1);
	return kernel_read(path, line, sizeof(line)) ? strtoull(line, NULL, 10)
						     : 0;
}

/* Looks at @group, and at each one above it. */
static bool group_is_ample(const char *mount, const char *group)
{
	size_t top = strlen(mount), size = strcspn(group, "\n");
	char path[512], *end = path + top + size;

	if (top + size + 32 > sizeof(path))
		return false;
	memcpy(mempcpy(path, mount, top), group, size);
	for (; end;
	     end = memrchr(path + top, '/', (size_t)(end - path) - top)) {
		uint64_t limit = read_count(path, end, "/pids.max");

		if (limit &&
		    !is_ample(read_count(path, end, "/pids.current"), limit))
			return false;
	}
	return true;
}

bool tasks_are_ample(void)
{
	struct sysinfo system = { 0 };
	struct rlimit limit = { 0 };
	char groups[2048], *line;

	/* Nobody tells a user's number of tasks. That of the host is no lower. */
	if (KERNEL(prlimit64, 0, RLIMIT_NPROC, 0, &limit) ||
	    KERNEL(sysinfo, &system) || !is_ample(system.procs, limit.rlim_cur))
		return false;
	if (!kernel_read("/proc/self/cgroup", groups, sizeof(groups)))
		return true;
	if ((line = strstr(groups, ":pids:")))
		return group_is_ample("/sys/fs/cgroup/pids", line + 6);
	line = strstr(groups, "0::");
	return !line || group_is_ample("/sys/fs/cgroup", line + 3);
}
