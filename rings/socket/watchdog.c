/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The watchdog thread takes back bytes that lie unread for one whole tick. So a
 * reader who cannot see the ring gets them late, but in order.
 *
 * The thread starts with the first write into a ring. It ticks only while rings
 * are written.
 */

#include <linux/futex.h>
#include <pthread.h>
#include <signal.h>
#include <sys/prctl.h>
#include <time.h>

#include "rings/socket/private.h"

#define TICK (5 * MS)
#define STACK_BYTES (256 << 10)

enum { ABSENT, AWAKE, ASLEEP };

static struct petal_u32 state;
static link_set watched;
static struct petal_u32 dismissed;

/*
 * The ring holds bytes that an unseen write has overtaken. A seen reader still
 * gets all in order. A reader who has read past them is unseen.
 */
static bool is_overtaken(struct link *link)
{
	struct stream stream;
	struct owner peer;

	return link_stream(link, &stream) && stream.acknowledged &&
	       stream.state == STATE_ESTABLISHED &&
	       !kernel_owner(&link->ends, &peer) && peer.accepted &&
	       stream.sent > link->base + peer.unread &&
	       ring_unread(ring_word(link->out));
}

/* Deals with bytes that have waited too long. The link may be gone afterwards. */
void watchdog_look(struct link *link)
{
	if (send_take_back(link) != BACK_NEVER || !link_slot(link))
		return;
	if (is_overtaken(link))
		link_reset(link, PETAL_SOCKET_HOLE);
	else
		link->stuck++;
}

/* Returns whether the link needs another tick. */
static bool tend(struct link *link)
{
	uint64_t word = ring_word(link->out),
		 fresh = link->put - link->put_then;
	uint32_t held = ring_held(word);

	link->put_then = link->put;
	if (!held) {
		/* A tick in which the reader kept up pays off the penalty. */
		link->penalty /= 2;
		return fresh;
	}
	if (held <= fresh && !(word & RING_ENDED))
		return true;
	/* Stuck bytes get looks at growing distances, for about a minute. */
	if (link->stuck & (link->stuck - 1))
		return ++link->stuck < 60 * SECOND / TICK;
	send_penalize(link);
	watchdog_look(link);
	return link_slot(link) && ring_held(ring_word(link->out));
}

static void tick(void)
{
	for (struct link *at = NULL; (at = link_next(watched, at));) {
		/* The holder may itself wait for this thread. */
		if (!lock_try(&at->lock))
			continue;
		if (!link_slot(at) || at->heir || !tend(at))
			link_mark(watched, at, false);
		link_unlock(at);
	}
}

/* Returns false if the thread should end. */
static bool sleep_until_needed(void)
{
	struct timespec linger = { .tv_nsec = 10 * TICK };

	for (;;) {
		uint32_t asleep = ASLEEP;

		/* This store and look pair with those of watchdog_watch(). */
		petal_store(&state, ASLEEP, PETAL_SEQ_CST(WATCH));
		if (link_next(watched, NULL))
			break;
		if (KERNEL(futex, &state, FUTEX_WAIT_PRIVATE, ASLEEP,
			   petal_load(&dismissed, PETAL_SEQ_CST(WATCH))
				   ? &linger
				   : NULL) == -ETIMEDOUT &&
		    petal_cas(&state, &asleep, ABSENT, PETAL_SEQ_CST(WATCH)))
			return false;
	}
	petal_store(&state, AWAKE, PETAL_SEQ_CST(WATCH));
	return true;
}

static void *run(void *unused)
{
	KERNEL(prctl, PR_SET_NAME, "petalith-socket");
	while (link_next(watched, NULL) || sleep_until_needed()) {
		kernel_poll(-1, 0, TICK);
		tick();
	}
	return unused;
}

static bool start(void)
{
	pthread_attr_t attributes;
	sigset_t all, before;
	pthread_t thread;
	int saved = errno, error;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	pthread_attr_init(&attributes);
	pthread_attr_setstacksize(&attributes, STACK_BYTES);
	error = pthread_create(&thread, &attributes, run, NULL);
	/* The program's thread-local data may need a larger stack. */
	if (error == EINVAL)
		error = pthread_create(&thread, NULL, run, NULL);
	if (!error)
		pthread_detach(thread);
	pthread_attr_destroy(&attributes);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	errno = saved;
	return !error;
}

static void rouse(void)
{
	uint32_t asleep = ASLEEP;

	/* A failed swap is relaxed, so the load is this end of the edge. */
	if (petal_load(&state, PETAL_SEQ_CST(WATCH)) == ASLEEP &&
	    petal_cas(&state, &asleep, AWAKE, PETAL_SEQ_CST(WATCH)))
		KERNEL(futex, &state, FUTEX_WAKE_PRIVATE, 1);
}

/* Runs before a write into the ring. Returns false if there is no watchdog. */
bool watchdog_watch(struct link *link)
{
	static struct petal_u32 starting;
	bool running;

	if (!link_mark(watched, link, true))
		return true;
	rouse();
	running = petal_load(&state, PETAL_SEQ_CST(WATCH)) != ABSENT;
	/* pthread_create() is not safe in a signal handler. */
	if (!running && !petal_load(&signal_depth, PETAL_SEQ_CST(HANDLER)) &&
	    !process_borrowed() &&
	    !petal_swap(&starting, true, PETAL_SEQ_CST(WATCH))) {
		uint32_t absent = ABSENT;

		running = petal_load(&state, PETAL_SEQ_CST(WATCH)) != ABSENT ||
			  start();
		if (running)
			petal_cas(&state, &absent, AWAKE, PETAL_SEQ_CST(WATCH));
		else
			link_end(link, PETAL_SOCKET_LIMIT);
		petal_store(&starting, false, PETAL_SEQ_CST(WATCH));
	}
	if (!running)
		link_mark(watched, link, false);
	return running;
}

/*
 * Runs when the main thread ends. The process must end with its last thread, so
 * from now on the watchdog ends whenever it has no work.
 */
void watchdog_dismiss(void)
{
	petal_store(&dismissed, true, PETAL_SEQ_CST(WATCH));
	rouse();
}

void watchdog_forked(void)
{
	petal_store(&state, ABSENT, PETAL_SEQ_CST(WATCH));
	for (int i = 0; i < LINK_WORDS; i++)
		petal_store(&watched[i], 0, PETAL_SEQ_CST(MEMBERS));
}
