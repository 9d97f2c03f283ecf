/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The watchdog. A thread stores which actor has the turn, and counts the
 * letters that it handles. It needs both anyway, and only stores the letter's
 * type in addition. It reads no clock for this. If two looks find the same
 * count, the thread is still at the same letter. If it finishes that letter
 * just then, the report may have the type of the next one.
 */
#include "actors/sched/private.h"

#define STACK_NS PETAL_MS(100)

/*
 * Gets the thread's stack. Return: NULL if the thread has gone on before it
 * answered.
 */
static const struct petal_stack *ask(struct thread *t, const struct cell *cell)
{
	int signal = t->sched->options.stack_signal;
	uint64_t until_ns = petal_clock_now_ns() + STACK_NS;

	if (signal == 0 ||
	    petal_stack_ask(&t->stack, t->id, signal, until_ns) < 0 ||
	    own_cell(t) != cell ||
	    petal_load(&t->counts.handled, PETAL_RELAXED) != t->look.handled)
		return NULL;
	return &t->stack;
}

static void say(struct petal_sched *sched, struct thread *t,
		const struct cell *cell, uint64_t for_ns)
{
	struct petal_sched_blocked blocked = {
		.address = address_of(sched, cell),
		.type = petal_load(&t->type, PETAL_RELAXED),
		.thread = (unsigned)(t - sched->threads),
		.for_ns = for_ns,
	};

	blocked.stack = ask(t, cell);
	count(&sched->blocked);
	if (sched->options.say_blocked != NULL)
		sched->options.say_blocked(sched->options.context, &blocked);
}

/*
 * Nobody expected this turn to be long. So mark the thread as away, and wake
 * another one for its timers.
 */
static void send_away(struct petal_sched *sched, struct thread *t)
{
	petal_store(&t->is_away, 1, PETAL_RELAXED);
	petal_doorbell_ring(sched->bell, 1);
}

static void look_at(struct petal_sched *sched, struct thread *t,
		    uint64_t now_ns)
{
	uint64_t handled = petal_load(&t->counts.handled, PETAL_RELAXED);
	const struct cell *cell = own_cell(t);
	struct look *look = &t->look;

	if (cell == NULL || look->since_ns == 0 || look->handled != handled) {
		*look = (struct look){
			.handled = handled,
			.since_ns = cell == NULL ? 0 : now_ns,
		};
	} else if (!look->is_said &&
		   now_ns - look->since_ns >= sched->options.blocked_ns) {
		look->is_said = true;
		send_away(sched, t);
		say(sched, t, cell, now_ns - look->since_ns);
	}
}

void sched_look(struct petal_sched *sched, uint64_t now_ns)
{
	for (unsigned i = 0; i < sched->started; i++)
		look_at(sched, &sched->threads[i], now_ns);
}

static uint64_t next_look_ns(const struct petal_sched *sched)
{
	return petal_clock_after_ns(petal_clock_now_ns(),
				    sched->options.blocked_ns / 2);
}

void *sched_watch_over(void *arg)
{
	struct petal_sched *sched = arg;
	uint64_t next_ns = next_look_ns(sched);
	uint32_t seen;

	for (;;) {
		seen = petal_doorbell_arm(&sched->closes);
		if (is_closing(sched))
			return NULL;
		if (petal_doorbell_wait(&sched->closes, seen, next_ns) != 1)
			continue;
		sched_look(sched, petal_clock_now_ns());
		next_ns = next_look_ns(sched);
	}
}
