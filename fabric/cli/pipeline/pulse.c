/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/pulse.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <time.h>

#define LATE_NS PETAL_MS(100) /* so often we look whether it is back */
#define WAITS_PART 4
#define PLENTY (UINT64_C(1) << 32) /* of signs: as many as are ever wanted */

/* What there was until an answer. */
struct account {
	int64_t now_ns;
	int64_t worked_ns;
	uint64_t done;
};

static int64_t worked_ns_of(const struct cli_pulse *pulse)
{
	return (int64_t)petal_load(&pulse->worked_ns, PETAL_RELAXED);
}

static struct account look_at(const struct cli_pulse *pulse)
{
	int64_t worked_ns = worked_ns_of(pulse);
	int64_t now_ns = (int64_t)petal_clock_now_ns();

	return (struct account){
		.now_ns = now_ns,
		.worked_ns = worked_ns < 0 ? worked_ns + now_ns : worked_ns,
		.done = petal_load(&pulse->done, PETAL_RELAXED),
	};
}

static uint64_t count_signs(const struct account *last,
			    const struct account *now)
{
	int64_t all_ns = now->now_ns - last->now_ns;

	if (now->worked_ns - last->worked_ns <= all_ns - all_ns / WAITS_PART)
		return PLENTY;
	return 1 + (now->done - last->done) * CLI_PULSE_MESSAGE;
}

static void *answer(void *self)
{
	const struct cli_pulse *pulse = self;
	const struct timespec pause = petal_clock_timespec(LATE_NS);
	struct pollfd ask = { .fd = CLI_PULSE_ASK_FD, .events = POLLIN };
	struct account last = look_at(pulse), now;
	eventfd_t ignored;

	for (;;) {
		poll(&ask, 1, -1);
		eventfd_read(CLI_PULSE_ASK_FD, &ignored);
		while (petal_clock_now_ns() >=
		       petal_load(&pulse->until_ns, PETAL_RELAXED))
			nanosleep(&pause, NULL);
		now = look_at(pulse);
		eventfd_write(CLI_PULSE_FD, count_signs(&last, &now));
		last = now;
	}
	return NULL;
}

int cli_pulse_start(struct cli_pulse *ret_pulse)
{
	sigset_t all, before;
	pthread_t thread;
	int err;

	cli_pulse_expect(ret_pulse, PETAL_S(1));
	/* The programs that a worker starts have descriptors of their own. */
	if (fcntl(CLI_PULSE_FD, F_SETFD, FD_CLOEXEC) < 0 ||
	    fcntl(CLI_PULSE_ASK_FD, F_SETFD, FD_CLOEXEC) < 0)
		return -errno;
	/* Signals are for the worker, whose sleep they end. */
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	err = pthread_create(&thread, NULL, answer, ret_pulse);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (err == 0)
		pthread_detach(thread);
	return -err;
}

/* Nobody else writes what these do. */

static void add_worked(struct cli_pulse *pulse, int64_t ns)
{
	petal_store(&pulse->worked_ns, (uint64_t)(worked_ns_of(pulse) + ns),
		    PETAL_RELAXED);
}

void cli_pulse_begin(struct cli_pulse *pulse)
{
	add_worked(pulse, -(int64_t)petal_clock_now_ns());
}

void cli_pulse_end(struct cli_pulse *pulse, bool is_done)
{
	uint64_t done = petal_load(&pulse->done, PETAL_RELAXED);

	add_worked(pulse, (int64_t)petal_clock_now_ns());
	petal_store(&pulse->done, done + is_done, PETAL_RELAXED);
}
