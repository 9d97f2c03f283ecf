/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/program/holder.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#define PASSES 3u

static pid_t look(const char *path)
{
	FILE *locks = fopen("/proc/locks", "re");
	char line[256], wanted[64];
	struct stat file;
	pid_t holder = 0;

	if (locks == NULL)
		return 0;
	if (stat(path, &file) == 0) {
		snprintf(wanted, sizeof(wanted), "%02x:%02x:%" PRIu64,
			 major(file.st_dev), minor(file.st_dev),
			 (uint64_t)file.st_ino);
		while (holder == 0 && fgets(line, sizeof(line), locks)) {
			char its[64];
			int pid;

			if (sscanf(line, "%*u: FLOCK %*s %*s %d %63s", &pid,
				   its) == 2 &&
			    strcmp(its, wanted) == 0 && pid > 0)
				holder = pid;
		}
	}
	fclose(locks);
	return holder;
}

/* The kernel lists the locks in parts. A pass misses a line if another lock ends between two. */
pid_t petal_file_holder(const char *path)
{
	pid_t holder = 0;

	for (unsigned i = 0; i < PASSES && holder == 0; i++)
		holder = look(path);
	return holder;
}
