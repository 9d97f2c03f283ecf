/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/proofs/channel/machine.h"

#include <errno.h>
#include <fnmatch.h>
#include <linux/futex.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "shm/clock.h"
#include "shm/error.h"

/* The virtual time that a reading of the clock takes, so that a spinning wait ends. */
#define READING_NS PETAL_US(1)
#define OVERSLEEP_NS PETAL_MS(250)
#define LONG_SLEEP_NS PETAL_MS(50)

struct machine *machine;
struct machine_options machine_options = { .only = "*", .seed = 1 };
void (*machine_hook)(const volatile void *word, unsigned bytes, bool is_store,
		     uintptr_t place);

static bool is_time_virtual;
static uint64_t real_begin_ns;

/* The linker defines the first, and calls the others instead of libc's. */
extern const char __executable_start[];
int __real_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now);
int __real_nanosleep(const struct timespec *span, struct timespec *left);
int __wrap_nanosleep(const struct timespec *span, struct timespec *left);
int __real_epoll_wait(int fd, struct epoll_event *events, int most, int ms);
int __wrap_epoll_wait(int fd, struct epoll_event *events, int most, int ms);
long __real_syscall(long number, ...);
long __wrap_syscall(long number, long a, long b, long c, long d, long e,
		    long f);
void machine_access(const volatile void *word, unsigned bytes, bool is_store);

void machine_access(const volatile void *word, unsigned bytes, bool is_store)
{
	if (machine_hook)
		machine_hook(word, bytes, is_store,
			     (uintptr_t)__builtin_return_address(0) - 1 -
				     (uintptr_t)__executable_start);
}

static uint64_t ns_of(const struct timespec *time)
{
	return PETAL_S(time->tv_sec) + (uint64_t)time->tv_nsec;
}

static uint64_t real_now_ns(void)
{
	struct timespec now;

	__real_clock_gettime(CLOCK_MONOTONIC, &now);
	return ns_of(&now);
}

static uint64_t now_ns(void)
{
	if (is_time_virtual)
		return machine->now_ns += READING_NS;
	return real_begin_ns + (real_now_ns() - real_begin_ns) * MACHINE_SPEED;
}

int __wrap_clock_gettime(clockid_t clock, struct timespec *now)
{
	if (!machine ||
	    (clock != CLOCK_MONOTONIC && clock != CLOCK_MONOTONIC_COARSE))
		return __real_clock_gettime(clock, now);
	*now = petal_clock_timespec(now_ns());
	return 0;
}

int __wrap_nanosleep(const struct timespec *span, struct timespec *left)
{
	struct timespec real =
		petal_clock_timespec(ns_of(span) / MACHINE_SPEED);

	if (!is_time_virtual)
		return __real_nanosleep(&real, left);
	/* A sleep may take longer than asked. So a loop of retries has few rounds. */
	machine->now_ns += ns_of(span) + OVERSLEEP_NS;
	return 0;
}

int __wrap_epoll_wait(int fd, struct epoll_event *events, int most, int ms)
{
	int count =
		__real_epoll_wait(fd, events, most, is_time_virtual ? 0 : ms);

	if (is_time_virtual && count == 0 && ms > 0)
		machine->now_ns += PETAL_MS(ms);
	return count;
}

static long refused(int error)
{
	errno = error;
	return -1;
}

static long sleep_virtually(const volatile uint32_t *word, uint32_t value,
			    uint64_t until_ns)
{
	uint64_t wakes = machine->wakes;

	if (*word != value)
		return refused(EAGAIN);
	machine_access(NULL, 0, false);
	if (machine->wakes != wakes && *word != value)
		return 0;
	if (until_ns > machine->now_ns + LONG_SLEEP_NS)
		machine->long_sleeps++;
	if (until_ns > machine->now_ns)
		machine->now_ns = until_ns;
	return refused(ETIMEDOUT);
}

/* NOLINTBEGIN(performance-no-int-to-ptr): the arguments of a system call are numbers. */
long __wrap_syscall(long number, long a, long b, long c, long d, long e, long f)
{
	const struct timespec *until = (const struct timespec *)d;
	struct timespec real;

	if (number == SYS_futex && (int)b == FUTEX_WAKE && is_time_virtual)
		machine->wakes++;
	if (number != SYS_futex || (int)b != FUTEX_WAIT_BITSET)
		return __real_syscall(number, a, b, c, d, e, f);
	EXPECT(until, "a sleep has no end, so it misses the death of a peer");
	if (is_time_virtual)
		return sleep_virtually((const uint32_t *)a, (uint32_t)c,
				       ns_of(until));
	real = petal_clock_timespec(
		real_begin_ns + (ns_of(until) - real_begin_ns) / MACHINE_SPEED);
	return __real_syscall(number, a, b, c, &real, e, f);
}
/* NOLINTEND(performance-no-int-to-ptr) */

void *machine_share(uint64_t bytes)
{
	void *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE,
			    MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

	EXPECT(memory != MAP_FAILED, "mmap: %s", petal_strerror(errno));
	return memory;
}

void machine_start(int argc, char **argv, bool is_virtual)
{
	struct machine_options *options = &machine_options;

	for (int i = 1; i < argc; i++) {
		const char *flag = argv[i];

		if (strcmp(flag, "--list") == 0) {
			options->is_list = true;
			continue;
		}
		EXPECT(++i < argc, "%s needs a value", flag);
		if (strcmp(flag, "--dir") == 0)
			options->folder = argv[i];
		else if (strcmp(flag, "--only") == 0)
			options->only = argv[i];
		else if (strcmp(flag, "--sequel") == 0)
			options->sequel = argv[i];
		else if (strcmp(flag, "--seed") == 0)
			options->seed = strtoull(argv[i], NULL, 10);
		else if (strcmp(flag, "--amount") == 0)
			options->amount = strtoull(argv[i], NULL, 10);
		else
			machine_fail("there is no option %s", flag);
	}
	EXPECT(options->folder || options->is_list, "--dir is missing");
	is_time_virtual = is_virtual;
	real_begin_ns = real_now_ns();
	machine = machine_share(sizeof(*machine));
	machine->now_ns = PETAL_S(1000);
}

bool machine_wants(const char *name)
{
	if (fnmatch(machine_options.only, name, 0) != 0)
		return false;
	if (machine_options.is_list)
		puts(name);
	return !machine_options.is_list;
}

int machine_fork(void)
{
	pid_t parent = getpid(), child = fork();

	EXPECT(child >= 0, "fork: %s", petal_strerror(errno));
	if (child == 0 &&
	    (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent))
		_exit(1);
	return child;
}

/* SplitMix64, by Steele, Lea and Flood. */
uint64_t machine_random(uint64_t *state, uint64_t bound)
{
	uint64_t z = *state += UINT64_C(0x9e3779b97f4a7c15);

	z = (z ^ z >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	z = (z ^ z >> 27) * UINT64_C(0x94d049bb133111eb);
	return (z ^ z >> 31) % bound;
}

void machine_fail(const char *format, ...)
{
	char text[512];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	fprintf(stderr, "%s: %s\n", machine ? machine->where : "channel", text);
	_exit(1);
}
