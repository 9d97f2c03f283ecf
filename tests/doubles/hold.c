/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A process that is slow to start (LD_PRELOAD). PETAL_HOLD names a folder. If that has a file with
 * the base name of one of the process's arguments, the process writes a line into the file, and
 * waits until the file is gone.
 */
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

__attribute__((constructor)) static void hold(int argc, char **argv)
{
	const char *folder = getenv("PETAL_HOLD");
	char path[PATH_MAX];

	for (int i = 1; folder != NULL && i < argc; i++) {
		int fd;

		snprintf(path, sizeof(path), "%s/%s", folder,
			 basename(argv[i]));
		fd = open(path, O_WRONLY | O_CLOEXEC);
		if (fd < 0)
			continue;
		dprintf(fd, "held\n");
		close(fd);
		while (access(path, F_OK) == 0)
			usleep(20000);
	}
}
