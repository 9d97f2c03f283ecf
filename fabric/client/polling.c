/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/polling.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>

static bool is_auto(const struct client_polling *polling)
{
	return polling->us == PETAL_CONFIG_POLL_AUTO;
}

bool client_polling_begin(struct client_polling *polling)
{
	if (polling->us == 0)
		return false;
	if (polling->has_event) {
		polling->has_event = false;
		polling->event_ns = petal_clock_now_ns();
		petal_poll_begin(&polling->poll, polling->us,
				 polling->event_ns);
		if (petal_poll_is_on(&polling->poll))
			petal_yield_begin(&polling->yield, is_auto(polling));
	}
	return petal_poll_is_on(&polling->poll);
}

bool client_polling_yield(struct client_polling *polling)
{
	bool is_wanted = petal_yield_cpu(&polling->yield);

	return petal_poll_goes_on(&polling->poll, polling->us,
				  petal_clock_now_ns(), is_wanted);
}

bool client_polling_spin(const struct client_polling *polling,
			 const struct client_wait *wait)
{
	uint64_t end_ns = polling->event_ns + PETAL_POLL_AUTO_NS;

	if (!wait->has_records || is_auto(polling))
		return false;
	if (end_ns > polling->poll.until_ns ||
	    polling->us == PETAL_CONFIG_POLL_ALWAYS)
		end_ns = polling->poll.until_ns;
	if (end_ns > wait->due_ns)
		end_ns = wait->due_ns;
	while (petal_clock_now_ns() < end_ns) {
		if (wait->has_news(wait->context))
			return true;
		if (polling->us == PETAL_CONFIG_POLL_ALWAYS)
			petal_yield_core();
	}
	return false;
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
		if (wait->has_news(wait->context) ||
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
