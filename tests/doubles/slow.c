/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A slow or hung disk, for one process (LD_PRELOAD).
 *
 * Each fdatasync() takes PETAL_SLOW_MS longer. The file PETAL_SLOW_LOG gets a byte for each. In
 * petald only the journal's posix engine calls it, in a thread of its own.
 *
 * The file PETAL_SLOW_SYNCED gets a line with the path of each fsync().
 *
 * While the file PETAL_SLOW_HANG exists, the writes of that engine, of the file of promises and of
 * C-Raft's log do not begin. So they read their memory late, as with a real disk.
 *
 * If PETAL_SLOW_NO_LINKS is set, the file system has no hard links. The file PETAL_SLOW_LINKS gets
 * the line "linked" or "refused" for each link().
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/aio_abi.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static long slow_ms;
static int log_fd = -1, synced_fd = -1, links_fd = -1;
static const char *hang_path;

static int open_log(const char *variable)
{
	const char *path = getenv(variable);

	if (path == NULL)
		return -1;
	return open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
}

__attribute__((constructor)) static void slow_open(void)
{
	const char *ms = getenv("PETAL_SLOW_MS");

	slow_ms = ms == NULL ? 0 : strtol(ms, NULL, 10);
	hang_path = getenv("PETAL_SLOW_HANG");
	log_fd = open_log("PETAL_SLOW_LOG");
	synced_fd = open_log("PETAL_SLOW_SYNCED");
	links_fd = open_log("PETAL_SLOW_LINKS");
}

static void pause_ms(long ms)
{
	const struct timespec pause = { ms / 1000, ms % 1000 * 1000000 };

	nanosleep(&pause, NULL);
}

static bool hangs(void)
{
	return hang_path != NULL && access(hang_path, F_OK) == 0;
}

static void hang(void)
{
	while (hangs())
		pause_ms(20);
}

int fdatasync(int fd)
{
	int err = (int)syscall(SYS_fdatasync, fd);

	pause_ms(slow_ms);
	if (log_fd >= 0 && write(log_fd, ".", 1) < 0)
		log_fd = -1;
	return err;
}

int fsync(int fd)
{
	char link[32], path[PATH_MAX];
	ssize_t length;

	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	length = synced_fd < 0 ? -1 : readlink(link, path, sizeof(path));
	if (length > 0)
		dprintf(synced_fd, "%.*s\n", (int)length, path);
	return (int)syscall(SYS_fsync, fd);
}

int link(const char *from, const char *to)
{
	bool is_refused = getenv("PETAL_SLOW_NO_LINKS") != NULL;

	if (!is_refused && linkat(AT_FDCWD, from, AT_FDCWD, to, 0) < 0)
		return -1;
	if (links_fd >= 0)
		dprintf(links_fd, "%s\n", is_refused ? "refused" : "linked");
	if (!is_refused)
		return 0;
	errno = EPERM;
	return -1;
}

ssize_t pwrite(int fd, const void *bytes, size_t length, off_t offset)
{
	hang();
	return syscall(SYS_pwrite64, fd, bytes, length, offset);
}

ssize_t pwritev(int fd, const struct iovec *pieces, int count, off_t offset)
{
	hang();
	return syscall(SYS_pwritev, fd, pieces, count, offset, 0);
}

/* C-Raft submits a write that may not wait, and repeats it in another thread after EAGAIN. */
__attribute__((no_sanitize("address"))) long syscall(long number, ...)
{
	static long (*real)(long number, ...);
	long words[6];
	va_list args;

	va_start(args, number);
	for (unsigned i = 0; i < 6; i++)
		words[i] = va_arg(args, long);
	va_end(args);
	if (real == NULL)
		*(void **)&real = dlsym(RTLD_NEXT, "syscall");
	if (number == SYS_io_submit && hangs()) {
		if ((*(struct iocb **)words[2])->aio_rw_flags & RWF_NOWAIT) {
			errno = EAGAIN;
			return -1;
		}
		hang();
	}
	return real(number, words[0], words[1], words[2], words[3], words[4],
		    words[5]);
}
