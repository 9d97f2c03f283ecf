/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/core/polling.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>

bool client_polling_begin(struct client_polling *polling)
{
	if (polling->us == 0)
		return false;
	if (polling->has_event) {
		polling->has_event = false;
		petal_poll_begin(&polling->poll, polling->us,
				 petal_clock_now_ns());
	}
	return petal_poll_is_on(&polling->poll);
}

bool client_polling_yield(struct client_polling *polling)
{
	if (!petal_poll_yields(&polling->poll, polling->us))
		return false;
	sched_yield();
	return petal_poll_goes_on(&polling->poll, polling->us,
				  petal_clock_now_ns());
}

bool client_polling_spin(const struct client_polling *polling,
			 const struct client_wait *wait)
{
	for (unsigned n = 0;; n++) {
		enum client_sight sight = wait->look(wait->context);
		uint64_t now_ns;

		if (sight == CLIENT_SEES_NEWS)
			return true;
		petal_yield_core();
		/* Reading the clock takes longer than a look. */
		if (n % 8 != 0)
			continue;
		now_ns = petal_clock_now_ns();
		if (now_ns >= wait->due_ns ||
		    !petal_poll_spins(&polling->poll, polling->us, now_ns,
				      sight == CLIENT_SEES_LANE,
				      wait->has_records))
			return false;
	}
}

/* Signals are blocked, so that their handlers run only inside ppoll(), which reports that. */
static int look(struct client_polling *polling, const struct client_wait *wait,
		const sigset_t *mask)
{
	static const struct timespec no_time;
	struct pollfd readable = { .fd = wait->fd, .events = POLLIN };

	for (;;) {
		bool goes_on = client_polling_yield(polling);
		int count = ppoll(&readable, 1, &no_time, mask);

		if (count < 0)
			return -errno;
		if (!goes_on)
			return CLIENT_NEWS_NONE;
		if (count > 0)
			return CLIENT_NEWS_DESCRIPTOR;
		if (wait->look(wait->context) == CLIENT_SEES_NEWS ||
		    petal_clock_now_ns() >= wait->due_ns)
			return CLIENT_NEWS_MEMORY;
	}
}

int client_polling_wait(struct client_polling *polling,
			const struct client_wait *wait)
{
	sigset_t blocked, mask;
	int news;

	if (client_polling_spin(polling, wait))
		return CLIENT_NEWS_MEMORY;
	/* A blocked fault would kill the process without its handler. */
	sigfillset(&blocked);
	sigdelset(&blocked, SIGBUS);
	sigdelset(&blocked, SIGSEGV);
	sigdelset(&blocked, SIGSYS);
	pthread_sigmask(SIG_BLOCK, &blocked, &mask);
	news = look(polling, wait, &mask);
	pthread_sigmask(SIG_SETMASK, &mask, NULL);
	return news;
}
