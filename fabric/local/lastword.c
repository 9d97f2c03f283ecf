/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/local/lastword.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>

#define LINE_BYTES 512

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

void cli_lastword_read(const char *name, const char *log, long *from,
		       char *ret_error, size_t room)
{
	FILE *file = fopen(log, "re");
	char line[LINE_BYTES];

	if (disk_is_full(log))
		snprintf(ret_error, room,
			 "petald '%s' has ended, and the disk "
			 "of '%.300s' is full",
			 name, log);
	else
		snprintf(ret_error, room, "petald '%s' ended without a word",
			 name);
	if (file == NULL)
		return;
	fseek(file, *from, SEEK_SET);
	while (fgets(line, sizeof(line), file) != NULL) {
		const char *error;

		line[strcspn(line, "\n")] = '\0';
		error = find_error(line);
		if (error != NULL)
			snprintf(ret_error, room, "%s", error);
	}
	*from = ftell(file);
	fclose(file);
}
