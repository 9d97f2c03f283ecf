/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Letters that are sent later. Each thread has a wheel for the timers of the
 * actors that it runs, and looks at it between turns.
 *
 * During a long turn the thread cannot look. So before the turn of a slow
 * actor, it marks itself as away. One of the idle threads is the guard. It
 * wakes up for the first timer of a thread that is away. When the guard gets
 * work, it calls another one. If nobody expected a long turn, threads that look
 * for work find these timers, but later.
 *
 * Other threads handle the timers of a thread that is in a long turn. Rejected:
 * a thread for all timers, which needs two wake-ups for each; and a common
 * table, which needs a lock. Price: the first two long turns of an actor may
 * still delay timers.
 */
#include <errno.h>

#include "actors/sched/private.h"

/*
 * A thread that is this late is in a long turn that nobody expected, or has no
 * CPU.
 */
#define OVERDUE_NS PETAL_WHEEL_TICK_NS

static void note_due(struct thread *t)
{
	petal_store(&t->due_ns, petal_wheel_next_ns(&t->wheel), PETAL_RELAXED);
}

void sched_add_timer(struct thread *t, struct petal_letter *letter,
		     uint64_t now_ns)
{
	pthread_mutex_lock(&t->wheel_lock);
	/*
	 * The hand of an empty wheel does not move, so move it to the present
	 * first.
	 */
	if (t->wheel.count == 0)
		petal_wheel_expire(&t->wheel, now_ns);
	petal_wheel_add(&t->wheel, letter);
	note_due(t);
	pthread_mutex_unlock(&t->wheel_lock);
}

int petal_sched_after(struct petal_sched *sched, uint64_t delay_ns,
		      uint32_t type, const void *bytes, uint32_t length)
{
	struct thread *t = behaving(sched);
	struct petal_letter *letter;
	int err = t == NULL || delay_ns == PETAL_CLOCK_NEVER
			  ? -EINVAL
			  : sched_check(type, length);
	uint64_t now_ns;

	if (err == 0)
		err = write_message(t, type, bytes, length, &letter);
	if (err < 0)
		return err;
	now_ns = now_of(t);
	letter->deadline_ns = petal_clock_after_ns(now_ns, delay_ns);
	sched_add_timer(t, letter, now_ns);
	return 0;
}

/*
 * Sends the letters that are due. Call this with the wheel's lock, which it
 * releases.
 */
static void bring_due(struct thread *t, struct thread *from, uint64_t now_ns)
{
	struct petal_letter *letter = petal_wheel_expire(&from->wheel, now_ns);
	struct petal_letter *next;

	note_due(from);
	pthread_mutex_unlock(&from->wheel_lock);
	for (; letter != NULL; letter = next) {
		struct cell *cell = cell_of(t->sched, letter->from);

		next = letter->next;
		letter->deadline_ns = 0;
		if (cell == NULL)
			drop_letter(t, letter);
		else
			put(t, cell, letter->from, letter);
	}
}

void sched_timers(struct thread *t)
{
	uint64_t due_ns = petal_load(&t->due_ns, PETAL_RELAXED), now_ns;

	if (due_ns == PETAL_CLOCK_NEVER)
		return;
	now_ns = now_of(t);
	if (due_ns > now_ns)
		return;
	pthread_mutex_lock(&t->wheel_lock);
	bring_due(t, t, now_ns);
}

void sched_timers_of(struct thread *t, struct thread *other, uint64_t now_ns)
{
	uint64_t late_ns = is_away(other) ? 0 : OVERDUE_NS;

	if (petal_clock_after_ns(petal_load(&other->due_ns, PETAL_RELAXED),
				 late_ns) <= now_ns &&
	    pthread_mutex_trylock(&other->wheel_lock) == 0)
		bring_due(t, other, now_ns);
}

/* When the first timer is due of all threads that are away. */
static uint64_t left_ns(const struct petal_sched *sched)
{
	uint64_t first_ns = PETAL_CLOCK_NEVER;

	for (unsigned i = 0; i < sched->lines; i++) {
		const struct thread *t = &sched->threads[i];
		uint64_t due_ns = petal_load(&t->due_ns, PETAL_RELAXED);

		if (is_away(t) && due_ns < first_ns)
			first_ns = due_ns;
	}
	return first_ns;
}

/* The thread that this wakes finds no work, and becomes the guard. */
void sched_call_guard(struct petal_sched *sched)
{
	if (left_ns(sched) < petal_load(&sched->guard_ns, PETAL_RELAXED))
		petal_doorbell_ring(sched->bell, 1);
}

void sched_go_away(struct thread *t)
{
	petal_store(&t->is_away, 1, PETAL_RELAXED);
	sched_call_guard(t->sched);
}

void sched_come_back(struct thread *t)
{
	petal_store(&t->is_away, 0, PETAL_RELAXED);
}

bool sched_begin_guard(struct petal_sched *sched, uint64_t *until_ns)
{
	uint64_t first_ns = left_ns(sched);

	if (first_ns >= petal_load(&sched->guard_ns, PETAL_RELAXED))
		return false;
	if (first_ns < *until_ns) {
		petal_store(&sched->guard_ns, first_ns, PETAL_RELAXED);
		*until_ns = first_ns;
	}
	return true;
}

void sched_end_guard(struct petal_sched *sched, uint64_t until_ns)
{
	/*
	 * If another thread is the guard by now, it wakes up earlier. Then
	 * leave its time alone.
	 */
	petal_cas(&sched->guard_ns, &until_ns, PETAL_CLOCK_NEVER,
		  PETAL_RELAXED);
}
