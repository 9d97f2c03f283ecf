/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Clocks that jump (LD_PRELOAD). PETAL_JUMP names a file with a struct jump, which may end after
 * its first field. A change of the file takes effect at once.
 *
 * The monotonic clock may only lag, and children do not inherit a lag. Its jump wakes nobody: a
 * sleep that has begun keeps its length. Later deadlines are converted to the kernel's clock.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include "shm/kernel/calls.h"

struct jump {
	_Atomic int64_t day_s; /* added to the time of day */
	_Atomic int64_t
		monotonic_s; /* added to the monotonic clock; at most 0 */
};

static struct jump none, *jump = &none;
static long (*kernel)(long number, ...);

__attribute__((constructor)) static void jump_open(void)
{
	const char *path = getenv("PETAL_JUMP");
	int fd = path == NULL ? -1 : open(path, O_RDWR | O_CLOEXEC);
	void *map;

	if (fd < 0)
		return;
	map = mmap(NULL, sizeof(*jump), PROT_READ, MAP_SHARED, fd, 0);
	close(fd);
	if (map != MAP_FAILED)
		jump = map;
	if (jump->monotonic_s != 0)
		unsetenv("PETAL_JUMP");
}

static int64_t jumped_s(clockid_t clock)
{
	if (clock == CLOCK_REALTIME)
		return jump->day_s;
	if (clock != CLOCK_MONOTONIC && clock != CLOCK_MONOTONIC_COARSE)
		return 0;
	return jump->monotonic_s;
}

/* Zero disarms a timer, and stays as it is. */
static struct timespec for_kernel(struct timespec deadline)
{
	if (deadline.tv_sec != 0 || deadline.tv_nsec != 0)
		deadline.tv_sec -= jump->monotonic_s;
	return deadline;
}

long syscall(long number, ...)
{
	struct timespec deadline;
	va_list list;
	void *a[6];

	va_start(list, number);
	for (unsigned i = 0; i < 6; i++)
		a[i] = va_arg(list, void *);
	va_end(list);
	if ((number == SYS_futex_waitv ||
	     (number == SYS_futex && (int)(long)a[1] == FUTEX_WAIT_BITSET)) &&
	    a[3] != NULL) {
		deadline = for_kernel(*(const struct timespec *)a[3]);
		a[3] = &deadline;
	}
	/* The constructor of another library may come before ours. */
	if (kernel == NULL)
		*(void **)&kernel = dlsym(RTLD_NEXT, "syscall");
	return kernel(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

int timerfd_settime(int fd, int flags, const struct itimerspec *time,
		    struct itimerspec *ret_old)
{
	struct itimerspec converted = *time;

	if (flags & TFD_TIMER_ABSTIME)
		converted.it_value = for_kernel(time->it_value);
	return (int)syscall(SYS_timerfd_settime, fd, flags, &converted,
			    ret_old);
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
	int err = (int)syscall(SYS_clock_gettime, clock, now);

	if (err == 0)
		now->tv_sec += jumped_s(clock);
	return err;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone)
{
	int err = (int)syscall(SYS_gettimeofday, now, zone);

	if (err == 0)
		now->tv_sec += jumped_s(CLOCK_REALTIME);
	return err;
}

time_t time(time_t *ret_now)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	if (ret_now != NULL)
		*ret_now = now.tv_sec;
	return now.tv_sec;
}
