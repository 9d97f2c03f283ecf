/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The choice between spinning and sleeping, for each thread.
 *
 * A spin pays only in dense traffic, and only if the peer runs on another CPU
 * meanwhile. So a thread spins while it gets 4,000 events a second, and while
 * most of its spins find something. Otherwise its waits go straight to the
 * kernel, and cost what they cost without the library.
 *
 * Two cases differ. A thread that is bound to one CPU may share it with its
 * peer, so it yields instead of spinning, while that pays. And a thread with
 * many connections does not spin while it has to queue for a CPU: its share is
 * better spent on the batches that gather during a sleep.
 */

#include <sched.h>

#include "rings/socket/private.h"

#define WINDOW 32            /* events between two looks at the clock */
#define DENSE_GAP (250 * US) /* between events, on average */
#define BATCH 4              /* events of one wait that prove a busy thread */
#define MISS 4               /* the debt of a failed spin; a good one pays 1 */
#define DEBT_LIMIT (3 * MISS)
#define LONGEST_REST 1024 /* waits */
#define SHORT_REST 64     /* waits; links stay hot for so many before a try */

#define LONE_YIELD (2 * US)   /* a shorter yield has run nobody else */
#define LONE_YIELDS 16        /* in a row; they prove that the CPU is ours */
#define LOST_YIELD (500 * US) /* a longer one has run a third program */
#define YIELD_GAIN (2 * US)   /* the least that a good one saves */
#define MOST_CREDIT (20 * MS)
#define BAN 64                 /* times the loss, without yields */
#define QUEUE_PERIOD (50 * MS) /* between two looks at the run queue */

struct petal_u32 spin_allowed;

static _Thread_local struct {
	uint64_t since; /* ns at the window's start */
	int events;
	int dense; /* 0: sparse; a slow window takes 1, so one stall is forgiven */
	int debt;
	int rest,
		resting; /* waits without a spin: last time, and still to go */
	bool is_dormant; /* its links stay cold for most of a long rest */

	int yields;      /* lone yields that are left; 0: it does not yield */
	uint64_t credit; /* ns that yields have saved */
	uint64_t banned_until; /* ns */

	bool is_crowded;
	struct cpu_times times; /* at the last look */
	uint64_t next_look;     /* ns */
} thread;

/* Says whether the thread has lately queued for a CPU half as long as it ran. */
static bool is_crowded(void)
{
	struct cpu_times now;

	if (thread.since < thread.next_look)
		return thread.is_crowded;
	now = machine_cpu_times();
	thread.is_crowded = now.queued - thread.times.queued >
			    (now.ran - thread.times.ran) / 2;
	thread.times = now;
	thread.next_look = thread.since + QUEUE_PERIOD;
	return thread.is_crowded;
}

/* Each call stands for one wait for @watched links that found nothing at once. */
bool spin_wanted(int watched)
{
	if (process.force)
		return true;
	if (!thread.dense || !PEEK(spin_allowed) ||
	    (watched >= BATCH && is_crowded()))
		return false;
	if (!thread.resting)
		return true;
	thread.resting--;
	return false;
}

/*
 * Says whether a wait should cool its @watched links, so that later waits skip
 * them. Many links stay hot, because batches need no spin.
 */
bool spin_falls_dormant(int watched)
{
	if (thread.rest < LONGEST_REST || thread.resting <= SHORT_REST ||
	    watched >= BATCH)
		return false;
	return thread.is_dormant = true;
}

/* Each call stands for one read of a cold link. */
bool spin_is_dormant(void)
{
	if (thread.is_dormant && thread.resting > SHORT_REST)
		thread.resting--;
	else
		thread.is_dormant = false;
	return thread.is_dormant;
}

/* Passes the time between two looks of a spin. */
void spin_step(void)
{
	uint64_t start, spent;

	if (!thread.yields) {
		spin_pause();
		return;
	}
	start = kernel_now();
	KERNEL(sched_yield);
	spent = kernel_now() - start;
	if (spent < LONE_YIELD) {
		thread.yields--;
	} else if (spent < LOST_YIELD) {
		thread.yields = LONE_YIELDS;
		thread.credit = LEAST(thread.credit + YIELD_GAIN, MOST_CREDIT);
	} else if (spent <= thread.credit) {
		thread.credit -= spent;
	} else {
		thread.banned_until =
			start + LEAST(BAN * (spent - thread.credit), SECOND);
		thread.yields = 0;
		thread.credit = 0;
	}
}

static bool may_yield(void)
{
	cpu_set_t allowed = { 0 };

	return thread.since >= thread.banned_until &&
	       KERNEL(sched_getaffinity, 0, sizeof(allowed), &allowed) > 0 &&
	       CPU_COUNT(&allowed) == 1;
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
	if (!thread.yields && may_yield())
		thread.yields = LONE_YIELDS;
	thread.rest = thread.rest ? LEAST(2 * thread.rest, LONGEST_REST) : 2;
	thread.resting = thread.rest;
}

/*
 * Ends a spin whose peer began to write in time, but has not finished. After our
 * rest, the peer must first start its watchdog. A miss would mean another rest,
 * which that thread does not outlive, so the rings would never return.
 */
void spin_ended_late(void)
{
	if (thread.debt == DEBT_LIMIT)
		thread.debt = MISS;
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
