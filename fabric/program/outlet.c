/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/program/outlet.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "shm/clock.h"

#define WAIT_NS PETAL_MS(5) /* the longest wait for a reader */
#define LINE_BYTES 4096u    /* longer lines are written in parts */

static const char *the_program;
static unsigned the_dropped; /* how many parts of text were dropped */

static void ignore(int number)
{
	(void)number;
}

/*
 * Starts a timer whose signals end a write(2) that waits. The signal comes
 * repeatedly, because the first one may come before the wait. O_NONBLOCK would
 * affect all processes that share the descriptor.
 */
static int limit_wait(timer_t *ret_timer)
{
	const struct itimerspec often = {
		.it_value = petal_clock_timespec(WAIT_NS),
		.it_interval = petal_clock_timespec(WAIT_NS),
	};
	const struct sigaction action = { .sa_handler = ignore };
	struct sigevent event = {
		.sigev_notify = SIGEV_THREAD_ID,
		.sigev_signo = SIGALRM,
	};

	event._sigev_un._tid = gettid();
	if (sigaction(SIGALRM, &action, NULL) < 0 ||
	    timer_create(CLOCK_MONOTONIC, &event, ret_timer) < 0)
		return -1;
	return timer_settime(*ret_timer, 0, &often, NULL);
}

/*
 * A ready pipe takes a line of this length at once, unless another process
 * fills the pipe first. That is rare, so the line is written even if the kernel
 * refuses a timer.
 */
bool petal_outlet_put(const char *bytes, size_t length)
{
	struct pollfd out = { .fd = STDERR_FILENO, .events = POLLOUT };
	bool is_limited;
	timer_t timer;
	ssize_t n;

	if (poll(&out, 1, 0) != 1 || (out.revents & POLLOUT) == 0)
		return false;
	is_limited = limit_wait(&timer) == 0;
	n = write(STDERR_FILENO, bytes, length);
	if (is_limited)
		timer_delete(timer);
	return n == (ssize_t)length;
}

static bool put_dropped(void)
{
	char line[128];
	int length = snprintf(line, sizeof(line),
			      "%s: %u lines are missing here, because nobody "
			      "read them\n",
			      the_program, the_dropped);

	return petal_outlet_put(line, (size_t)length);
}

/*
 * Writes for the stream stderr. Always reports success, because the stream
 * would try again otherwise.
 */
static ssize_t stream_write(void *cookie, const char *bytes, size_t length)
{
	(void)cookie;
	if (the_dropped > 0 && put_dropped())
		the_dropped = 0;
	if (the_dropped > 0 || !petal_outlet_put(bytes, length))
		the_dropped++;
	return (ssize_t)length;
}

void petal_outlet_open(const char *program)
{
	static char line[LINE_BYTES];
	const cookie_io_functions_t functions = { .write = stream_write };
	FILE *stream = fopencookie(NULL, "w", functions);

	if (stream == NULL)
		return;
	the_program = program;
	setvbuf(stream, line, _IOLBF, sizeof(line));
	stderr = stream;
}
