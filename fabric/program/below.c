/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/program/below.h"

#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

void *petal_below_map(const char *argument, size_t bytes)
{
	long fd = strtol(argument, NULL, 10);
	struct stat file;
	void *memory;

	if (fd <= STDERR_FILENO || fd > INT_MAX || fstat((int)fd, &file) < 0 ||
	    (size_t)file.st_size < bytes)
		return NULL;
	memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, (int)fd,
		      0);
	return memory == MAP_FAILED ? NULL : memory;
}

/* Standard error stays open for the reports of sanitizers. */
static void close_others(const int *kept, unsigned count)
{
	for (unsigned from = STDERR_FILENO + 1;;) {
		unsigned next = UINT_MAX;

		for (unsigned i = 0; i < count; i++) {
			if (kept[i] >= (int)from && (unsigned)kept[i] < next)
				next = (unsigned)kept[i];
		}
		if (next > from)
			syscall(SYS_close_range, from, next - 1, 0);
		if (next == UINT_MAX)
			return;
		from = next + 1;
	}
}

void petal_below_settle(int parent, const int *kept, unsigned count)
{
	sigset_t blocked;

	prctl(PR_SET_DUMPABLE, 0);
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent)
		_exit(0);
	close_others(kept, count);
	sigemptyset(&blocked);
	sigaddset(&blocked, SIGINT);
	sigaddset(&blocked, SIGTERM);
	sigaddset(&blocked, SIGHUP);
	sigaddset(&blocked, SIGUSR1);
	sigprocmask(SIG_SETMASK, &blocked, NULL);
}
