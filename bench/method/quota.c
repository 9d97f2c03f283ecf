/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/method/quota.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PREFIX "/petalith-bench."
#define PERIOD_US 25000u

static bool is_unified(void)
{
	return access("/sys/fs/cgroup/cgroup.controllers", F_OK) == 0;
}

static const char *root(void)
{
	return is_unified() ? "/sys/fs/cgroup" : "/sys/fs/cgroup/cpu";
}

static int set(const char *dir, const char *name, long value, const char *rest)
{
	char path[160];
	int fd, err;

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	fd = open(path, O_WRONLY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	err = dprintf(fd, "%ld%s", value, rest) < 0 ? -errno : 0;
	close(fd);
	return err;
}

static void remove_leftovers(void)
{
	char pattern[64];
	glob_t found;

	snprintf(pattern, sizeof(pattern), "%s" PREFIX "*", root());
	if (glob(pattern, 0, NULL, &found) != 0)
		return;
	for (size_t i = 0; i < found.gl_pathc; i++) {
		const char *dir = found.gl_pathv[i];
		long owner = strtol(strchr(dir, '.') + 1, NULL, 10);

		if (kill((pid_t)owner, 0) < 0 && errno == ESRCH)
			rmdir(dir);
	}
	globfree(&found);
}

/* The greatest weight keeps other programs from taking the group's time. */
static int limit(const char *dir, long quota_us)
{
	char period[16];
	int err;

	if (is_unified()) {
		snprintf(period, sizeof(period), " %u", PERIOD_US);
		err = set(dir, "cpu.max", quota_us, period);
		return err < 0 ? err : set(dir, "cpu.weight", 10000, "");
	}
	err = set(dir, "cpu.cfs_period_us", PERIOD_US, "");
	if (err == 0)
		err = set(dir, "cpu.cfs_quota_us", quota_us, "");
	return err < 0 ? err : set(dir, "cpu.shares", 102400, "");
}

int petal_quota_open(struct petal_quota *quota, unsigned percent)
{
	static unsigned count;
	int err;

	if (count == 0)
		remove_leftovers();
	snprintf(quota->dir, sizeof(quota->dir), "%s" PREFIX "%d.%u", root(),
		 (int)getpid(), count++);
	err = mkdir(quota->dir, 0755) < 0
		      ? -errno
		      : limit(quota->dir, PERIOD_US / 100 * (long)percent);
	if (err < 0)
		petal_quota_close(quota);
	return err;
}

int petal_quota_add(const struct petal_quota *quota, pid_t pid)
{
	return set(quota->dir, "cgroup.procs", pid, "");
}

void petal_quota_close(struct petal_quota *quota)
{
	char path[160], line[32];
	FILE *file;

	if (quota->dir[0] == '\0')
		return;
	snprintf(path, sizeof(path), "%s/cgroup.procs", quota->dir);
	file = fopen(path, "re");
	while (file != NULL && fgets(line, sizeof(line), file) != NULL)
		set(root(), "cgroup.procs", strtol(line, NULL, 10), "");
	if (file != NULL)
		fclose(file);
	rmdir(quota->dir);
	quota->dir[0] = '\0';
}
