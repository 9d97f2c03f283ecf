/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/marks_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

int daemon_marks_read(const char *dir, struct daemon_marks *ret_marks)
{
	char path[PATH_MAX + 16];
	int fd, length;

	snprintf(path, sizeof(path), "%s/" DAEMON_MARKS_FILE, dir);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	length = fd < 0 ? -1 : (int)read(fd, ret_marks, sizeof(*ret_marks));
	if (length < 0)
		length = -errno;
	if (fd >= 0)
		close(fd);
	return daemon_marks_check(ret_marks, length);
}
