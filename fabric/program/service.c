/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/program/service.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/program/signals.h"

static struct log {
	char path[PATH_MAX]; /* "": the descriptor is no file with a name */
	mode_t mode;
} the_logs[STDERR_FILENO + 1];

static bool the_hangup_ends;

static void note_log(int fd)
{
	struct log *log = &the_logs[fd];
	struct stat file;
	char link[32];

	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	if (fstat(fd, &file) == 0 && S_ISREG(file.st_mode) &&
	    file.st_nlink > 0 &&
	    readlink(link, log->path, sizeof(log->path) - 1) > 0)
		log->mode = file.st_mode & 0666;
}

int petal_service_open(void)
{
	int fd = petal_signals_open();
	sigset_t set;

	if (fd < 0)
		return fd;
	note_log(STDOUT_FILENO);
	note_log(STDERR_FILENO);
	the_hangup_ends = isatty(STDERR_FILENO) &&
			  !petal_signals_ignored(SIGHUP);
	/* A blocked signal comes even if the starter ignores it. */
	sigemptyset(&set);
	sigaddset(&set, SIGINT);
	sigaddset(&set, SIGTERM);
	sigaddset(&set, SIGHUP);
	sigaddset(&set, SIGUSR1);
	sigprocmask(SIG_BLOCK, &set, NULL);
	signalfd(fd, &set, 0);
	return fd;
}

bool petal_service_ends(int number)
{
	return number == SIGHUP ? the_hangup_ends : number != SIGUSR1;
}

/* A link or a pipe in the log's place must neither mislead nor block root. */
static int reopen_log(int fd)
{
	const struct log *log = &the_logs[fd];
	int file, err;

	if (log->path[0] == '\0')
		return 0;
	file = open(log->path,
		    O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW | O_NONBLOCK |
			    O_NOCTTY | O_CLOEXEC,
		    log->mode);
	if (file < 0)
		return -errno;
	err = dup2(file, fd) < 0 ? -errno : 1;
	close(file);
	return err;
}

int petal_service_reopen(void)
{
	int out = reopen_log(STDOUT_FILENO), err = reopen_log(STDERR_FILENO);

	return err != 0 ? err : out;
}
