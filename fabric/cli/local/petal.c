/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/local/petal.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

int cli_petal_init(struct cli_petal *petal, const char *folder,
		   const char *name)
{
	snprintf(petal->name, sizeof(petal->name), "%s", name);
	if (snprintf(petal->config, PATH_MAX, "%s/%s.conf", folder, name) >=
	    PATH_MAX)
		return -ENAMETOOLONG;
	snprintf(petal->dir, PATH_MAX, "%s/%s", folder, name);
	snprintf(petal->log, PATH_MAX, "%s/%s.log", folder, name);
	return 0;
}

void cli_petal_skip_log(struct cli_petal *petal)
{
	struct stat file;

	petal->heard = stat(petal->log, &file) == 0 ? (long)file.st_size : 0;
}

/* The log is on the same disk, and says nothing of a full one. */
static bool disk_is_full(const char *log)
{
	struct statvfs disk;

	return statvfs(log, &disk) == 0 && disk.f_bavail == 0;
}

/* Returns the text of an error, or NULL for another line of petald. */
static const char *find_error(const char *line)
{
	const char *at = strstr(line, " petald: ");

	if (at == NULL || line[0] < '0' || line[0] > '9')
		return line[0] == '\0' ? NULL : line;
	return at - line > 6 && memcmp(at - 6, " error", 6) == 0 ? at + 1
								 : NULL;
}

void cli_petal_last_error(const struct cli_petal *petal,
			  char ret_error[CLI_PETAL_ERROR_BYTES])
{
	FILE *file = fopen(petal->log, "re");
	char line[CLI_PETAL_ERROR_BYTES];

	if (disk_is_full(petal->log))
		snprintf(
			ret_error, sizeof(line),
			"petald '%.64s' has ended, and the disk of '%.300s' is full",
			petal->name, petal->log);
	else
		snprintf(ret_error, sizeof(line),
			 "petald '%s' ended without a word", petal->name);
	if (file == NULL)
		return;
	fseek(file, petal->heard, SEEK_SET);
	while (fgets(line, sizeof(line), file) != NULL) {
		const char *error;

		line[strcspn(line, "\n")] = '\0';
		error = find_error(line);
		if (error != NULL)
			snprintf(ret_error, sizeof(line), "%s", error);
	}
	fclose(file);
}

int cli_petal_lock(int folder_fd, unsigned ms)
{
	for (unsigned waited = 0; flock(folder_fd, LOCK_EX | LOCK_NB) < 0;
	     waited += 10) {
		if (errno != EWOULDBLOCK || waited >= ms)
			return -errno;
		usleep(10000);
	}
	return 0;
}
