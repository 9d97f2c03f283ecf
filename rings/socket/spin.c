/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The choice between spinning and sleeping, for each thread.
 *
 * A spin pays only in dense traffic, and only if the peer runs on another CPU
 * meanwhile. So a thread spins while it gets 4,000 events a second, and while
 * most of its spins find something. Otherwise its waits go straight to the
 * kernel, and cost what they cost without the library.
 */

#include "rings/socket/private.h"

#define WINDOW 32            /* events between two looks at the clock */
#define DENSE_GAP (250 * US) /* between events, on average */
#define BATCH 4              /* events of one wait that prove a busy thread */
#define MISS 4               /* the debt of a failed spin; a good one pays 1 */
#define DEBT_LIMIT (3 * MISS)
#define LONGEST_REST 1024 /* waits */

struct petal_u32 spin_allowed;

static _Thread_local struct {
	uint64_t since; /* ns at the window's start */
	int events;
	int dense; /* 0: sparse; a slow window takes 1, so one stall is forgiven */
	int debt;
	int rest,
		resting; /* waits without a spin: last time, and still to go */
} thread;

/* Each call stands for one wait that found nothing at once. */
bool spin_wanted(void)
{
	if (process.force)
		return true;
	if (!thread.dense || !PEEK(spin_allowed))
		return false;
	if (!thread.resting)
		return true;
	thread.resting--;
	return false;
}

void spin_ended(bool found)
{
	if (found) {
		if (thread.debt && !--thread.debt)
			thread.rest = 0;
		return;
	}
	thread.debt = LEAST(thread.debt + MISS, DEBT_LIMIT);
	if (thread.debt < DEBT_LIMIT)
		return;
	thread.rest = thread.rest ? LEAST(2 * thread.rest, LONGEST_REST) : 2;
	thread.resting = thread.rest;
}

/* Counts the events of a wait. Returns whether open gates are likely to pay. */
bool spin_count(int events)
{
	thread.events += events;
	if (thread.events >= WINDOW) {
		uint64_t now = kernel_now();

		if (now - thread.since < (uint64_t)thread.events * DENSE_GAP)
			thread.dense = 2;
		else if (thread.dense)
			thread.dense--;
		thread.since = now;
		thread.events = 0;
	}
	return process.force || events >= BATCH ||
	       (thread.dense &&
		(events > 1 || (PEEK(spin_allowed) && !thread.resting)));
}
