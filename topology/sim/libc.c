/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Actors and the scheduler read the clock of the C library. So this library comes before it, and
 * replaces its calls for time, sleep and random bytes. A thread without a simulation gets the
 * system call.
 */
#include <dlfcn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#include "topology/sim/private.h"

#define FIRST_DAY_NS PETAL_S(1735689600) /* 2025-01-01 */

static bool is_virtual(clockid_t clock)
{
	return sim_current && clock >= 0 && clock != CLOCK_PROCESS_CPUTIME_ID &&
	       clock != CLOCK_THREAD_CPUTIME_ID;
}

static uint64_t virtual_ns(clockid_t clock)
{
	bool is_day = clock == CLOCK_REALTIME ||
		      clock == CLOCK_REALTIME_COARSE || clock == CLOCK_TAI;

	return petal_sim_now_ns(sim_current) + (is_day ? FIRST_DAY_NS : 0);
}

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name) */

int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
	if (!is_virtual(clock))
		return (int)syscall(SYS_clock_gettime, clock, ret_time);
	*ret_time = petal_clock_timespec(virtual_ns(clock));
	return 0;
}

int gettimeofday(struct timeval *restrict ret_time, void *restrict zone)
{
	struct timespec now;

	(void)zone;
	clock_gettime(CLOCK_REALTIME, &now);
	*ret_time = (struct timeval){ now.tv_sec, now.tv_nsec / 1000 };
	return 0;
}

time_t time(time_t *ret_time)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	if (ret_time)
		*ret_time = now.tv_sec;
	return now.tv_sec;
}

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *wish,
		    struct timespec *ret_left)
{
	uint64_t ns, begin_ns;

	if (!is_virtual(clock))
		return syscall(SYS_clock_nanosleep, clock, flags, wish,
			       ret_left)
			       ? errno
			       : 0;
	ns = PETAL_S(wish->tv_sec) + (uint64_t)wish->tv_nsec;
	begin_ns = flags & TIMER_ABSTIME ? virtual_ns(clock) : 0;
	sim_sleep(sim_current, ns > begin_ns ? ns - begin_ns : 0);
	return 0;
}

int nanosleep(const struct timespec *wish, struct timespec *ret_left)
{
	int err = clock_nanosleep(CLOCK_MONOTONIC, 0, wish, ret_left);

	if (err)
		errno = err;
	return err ? -1 : 0;
}

int usleep(useconds_t us)
{
	const struct timespec wish = petal_clock_timespec(PETAL_US(us));

	return nanosleep(&wish, NULL);
}

unsigned sleep(unsigned seconds)
{
	struct timespec left = { .tv_sec = seconds };

	return nanosleep(&left, &left) ? (unsigned)left.tv_sec : 0;
}

ssize_t getrandom(void *ret_bytes, size_t length, unsigned flags)
{
	if (!sim_current)
		return syscall(SYS_getrandom, ret_bytes, length, flags);
	for (size_t i = 0; i < length; i++)
		((uint8_t *)ret_bytes)[i] =
			(uint8_t)petal_sim_random(sim_current, 0);
	return (ssize_t)length;
}

/* A simulated program ends as if its main function had returned. */
void exit(int status)
{
	struct sim_process *process = sim_current && sim_current->booting
					      ? sim_current->running
					      : NULL;
	void (*next)(int status);
	void *symbol;

	if (process && process->program) {
		process->status = status & 0xff;
		longjmp(*process->exit_to, 1);
	}
	symbol = dlsym(RTLD_NEXT, "exit");
	memcpy(&next, &symbol, sizeof(next));
	next(status);
	abort();
}

/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
