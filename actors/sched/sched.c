/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The threads, which give turns to actors. Each looks for the next actor in
 * this order:
 * - the one that was written to last
 * - its own line
 * - the common line
 * - half of another thread's line
 *
 * A thread that finds no work looks again for a moment, and then sleeps.
 *
 * An actor that finds an inbox full waits for room, and one that gets no loan
 * waits for a buffer (room.c). All other actors that return PETAL_ACTOR_LATER
 * are polled, a few at a time, when their thread has nothing else to do. If
 * there are other threads, they wait for a moment first, because they would
 * only disturb them.
 *
 * A turn ends after 64 messages, or after 0.1 ms for a slow actor. The clock is
 * not read after each short message, because that takes as long as the message.
 */
#include "actors/sched.h"

#include <assert.h>
#include <errno.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "actors/sched/finder.h"
#include "actors/sched/private.h"
#include "rings/waiter.h"
#include "shm/barrier.h"

#define ROUND_UP(bytes) (((bytes) + (1u << 20) - 1) >> 20 << 20)
/* Turns in a row for actors that were written to last. */
#define NEXT_MAX 16u
/*
 * After this many turns, or a long one, a thread looks at the clock, and for
 * work from elsewhere.
 */
#define LOOK_EACH 61u
#define LATER_NS PETAL_US(10)
#define RETRY_NS PETAL_MS(1) /* the same in a simulation */
/*
 * How long actors may wait in a thread's line before other threads take them.
 */
#define BEHIND_NS PETAL_US(20)
/*
 * How long a thread looks for an answer after it has written to another
 * process. The thread there may have to wake up first. With less time, both
 * threads would sleep before each message.
 */
#define ANSWER_NS PETAL_US(100)
#define NAP_NS PETAL_US(100)
#define NAPS_MAX 10u /* after these, it takes work from others anyway */
/* Outlasts a link that falls silent, and returns within the routers' default patience. */
#define LINGER_NS PETAL_S(20)

_Thread_local struct thread *sched_thread
	__attribute__((tls_model("initial-exec")));

static uint64_t draw(struct thread *t)
{
	t->random ^= t->random << 13;
	t->random ^= t->random >> 7;
	t->random ^= t->random << 17;
	return t->random;
}

/* ---- the next actor ---- */

/*
 * Whether the actors in a thread's line wait too long. Otherwise they stay
 * there. If another thread ran them, their letters would move from one CPU's
 * cache to another.
 */
static bool is_behind(const struct thread *t, uint64_t now_ns)
{
	uint64_t length = petal_runq_length(&t->runq);
	uint64_t since_ns = now_ns - petal_load(&t->looked_ns, PETAL_RELAXED);
	uint64_t turns = petal_load(&t->counts.turns, PETAL_RELAXED) -
			 petal_load(&t->looked_at, PETAL_RELAXED);

	return length * since_ns > BEHIND_NS * (turns + 1);
}

/* Starts a new measurement for is_behind(). */
static void note_pace(struct thread *t, uint64_t now_ns)
{
	petal_store(&t->looked_ns, now_ns, PETAL_RELAXED);
	petal_store(&t->looked_at, petal_load(&t->counts.turns, PETAL_RELAXED),
		    PETAL_RELAXED);
}

/*
 * One of the last turns may have been long. If so, measure the next ones to
 * find the actor.
 */
static void look_back(struct thread *t)
{
	uint64_t now_ns = now_of(t);

	if (now_ns - petal_load(&t->looked_ns, PETAL_RELAXED) > TURN_NS)
		t->wary = LOOK_EACH;
	note_pace(t, now_ns);
	if (t == t->sched->threads && t->sched->lines > 1)
		sched_try_width(t->sched, now_ns);
}

static struct petal_runq_item *steal(struct thread *t)
{
	struct petal_sched *sched = t->sched;
	uint64_t first = sched->lines < 2 ? 0 : draw(t);
	uint64_t now_ns = sched->lines < 2 ? 0 : petal_clock_now_ns();

	t->declines = false;
	for (unsigned i = 0; i < sched->lines; i++) {
		struct thread *other =
			&sched->threads[(first + i) % sched->lines];
		struct petal_runq_item *item;

		if (other == t)
			continue;
		sched_timers_of(t, other, now_ns);
		/*
		 * An actor with a timer there may be in this thread's line now.
		 * Then take no others.
		 */
		if (t->next != NULL)
			return NULL;
		if (petal_runq_length(&other->runq) == 0)
			continue;
		/*
		 * Leave them where they are, but not for too many naps. Actors
		 * that always have work can then stay on this thread.
		 */
		if (t->naps < NAPS_MAX && !is_away(other) &&
		    !is_behind(other, now_ns)) {
			t->declines = true;
			continue;
		}
		item = petal_runq_steal(&other->runq, &t->runq);
		if (item != NULL) {
			t->naps = 0;
			count(&t->counts.stolen);
			return item;
		}
	}
	return NULL;
}

/* Picks a waiting actor by the seed. Each gets a turn sooner or later. */
static struct petal_runq_item *pick(struct thread *t)
{
	uint32_t length = petal_runq_length(&t->runq);

	for (uint64_t n = length < 2 ? 0 : draw(t) % length; n > 0; n--)
		petal_runq_put(&t->runq, &t->sched->common,
			       petal_runq_take(&t->runq));
	return petal_runq_take(&t->runq);
}

static struct petal_runq_item *take_common(struct thread *t)
{
	return petal_runq_common_take(&t->sched->common, &t->runq,
				      petal_load(&t->sched->working,
						 PETAL_RELAXED));
}

static struct cell *cell_of_item(struct petal_runq_item *item)
{
	return item == NULL ? NULL
			    : (void *)((uint8_t *)item -
				       __builtin_offsetof(struct cell, item));
}

static void line_up_later(struct thread *t)
{
	for (unsigned i = 0; t->later != NULL && i < LATER_MAX; i++) {
		struct petal_runq_item *item = t->later;

		t->later = item->next;
		stand_in_line(t, cell_of_item(item));
	}
}

/* The sum over all threads is the number of living actors. */
static uint64_t living(const struct thread *t)
{
	return petal_load(&t->counts.spawned, PETAL_RELAXED) -
	       petal_load(&t->counts.ended, PETAL_RELAXED);
}

/*
 * Whether every actor has tried in vain since the last one that did something.
 */
static inline bool have_all_tried(const struct thread *t)
{
	const struct petal_sched *sched = t->sched;
	uint64_t actors = sched->options.actors_max;

	if (t->in_vain == 0)
		return false;
	/* Its actors often wait for other processes, so count only the living ones. */
	if (is_simulated(sched))
		actors = living(t) + living(&sched->outside);
	/* The shorter of two lists is polled several times meanwhile. */
	return t->in_vain >
	       (t->later != NULL && has_waiters(sched) ? 2 * actors : actors);
}

static void pause_later(struct thread *t)
{
	t->later_ns = t->sched->lines > 1 ? now_of(t) + LATER_NS : 0;
}

/*
 * Leaves the polled actors to the next thread that polls. In a line, they would
 * take nearly all turns from a slow actor for which they wait.
 */
static void hand_later(struct thread *t)
{
	struct sched_waits *waits = &t->sched->waits;

	if (t->later == NULL || t->sched->lines < 2)
		return;
	pthread_mutex_lock(&waits->lock);
	*(waits->handed == NULL ? &waits->handed : waits->handed_end) =
		t->later;
	waits->handed_end = t->later_end;
	petal_store(&waits->has_handed, 1, PETAL_RELAXED);
	pthread_mutex_unlock(&waits->lock);
	t->later = NULL;
}

static RARE void adopt_later(struct thread *t)
{
	struct sched_waits *waits = &t->sched->waits;

	pthread_mutex_lock(&waits->lock);
	if (waits->handed != NULL) {
		if (t->later == NULL) {
			t->later_ns = 0;
			t->later_end = waits->handed_end;
		}
		/* They go first, because they have waited longer. */
		*waits->handed_end = t->later;
		t->later = waits->handed;
	}
	waits->handed = NULL;
	petal_store(&waits->has_handed, 0, PETAL_RELAXED);
	pthread_mutex_unlock(&waits->lock);
}

/*
 * Polls the actors that have waited longest. Polling all of them each time
 * would take quadratic time.
 */
static void bring_later(struct thread *t)
{
	if (petal_load(&t->sched->waits.has_handed, PETAL_RELAXED) != 0)
		adopt_later(t);
	if (has_waiters(t->sched) && !have_all_tried(t))
		sched_poll_waiters(t);
	if (t->later == NULL || have_all_tried(t) ||
	    (t->sched->lines > 1 && now_of(t) < t->later_ns))
		return;
	line_up_later(t);
	if (t->later != NULL)
		pause_later(t);
}

static void put_later(struct thread *t, struct cell *cell)
{
	if (t->later == NULL) {
		t->later_end = &t->later;
		pause_later(t);
	}
	cell->item.next = NULL;
	*t->later_end = &cell->item;
	t->later_end = &cell->item.next;
}

static struct petal_runq_item *take_own(struct thread *t)
{
	return t->sched->options.seed != 0 ? pick(t)
					   : petal_runq_take(&t->runq);
}

/*
 * Finds an actor that waits for this thread, or for any. @looks: begin with the
 * common line.
 */
static struct petal_runq_item *find_near(struct thread *t, bool looks)
{
	struct petal_runq_item *item = looks ? take_common(t) : NULL;

	if (item == NULL)
		item = take_own(t);
	return item != NULL ? item : take_common(t);
}

/*
 * Takes one slow actor. Its turn is long, so the thread takes no others for
 * later.
 */
static struct petal_runq_item *take_slow(struct thread *t)
{
	return petal_runq_common_take(&t->sched->slow, &t->runq, UINT32_MAX);
}

static struct petal_runq_item *find_item(struct thread *t, bool looks)
{
	struct petal_runq_item *item = find_near(t, looks);

	if (item == NULL)
		item = steal(t);
	/* An actor whose timer was found at another thread goes first. */
	if (item == NULL && t->next == NULL)
		item = take_slow(t);
	if (item != NULL)
		return item;
	bring_later(t);
	item = take_own(t);
	return item != NULL || t->next != NULL ? item : take_slow(t);
}

static struct cell *take_next(struct thread *t)
{
	struct cell *next = t->next;

	t->next = NULL;
	return next;
}

/*
 * Looks for work that does not come from actors of this process: timers, and
 * letters of other processes.
 */
static void look_outside(struct thread *t)
{
	uint64_t chores_ns = petal_load(&t->sched->chores_ns, PETAL_RELAXED);

	sched_timers(t);
	if (chores_ns != PETAL_CLOCK_NEVER)
		sched_do_chores(t->sched, chores_ns);
	petal_letter_share(&t->sched->letters, &t->letters);
	if (t->sched->gates != NULL)
		sched_gates_look(t);
}

/*
 * This thread gives its actors to the working threads, because they are faster
 * without it.
 */
static void rest(struct thread *t)
{
	struct cell *next = take_next(t);
	struct petal_runq_item *item;

	hand_later(t);
	if (next != NULL)
		stand_in_line(t, next);
	while ((item = petal_runq_take(&t->runq)) != NULL)
		petal_runq_common_put(&t->sched->common, item);
	/* Make the thread nap, and then look again. */
	t->declines = true;
	t->overran = true;
}

/*
 * Finds the next actor. The one that was written to last goes first, while its
 * letters are in the cache. After some such turns, others go first, if any
 * wait. If none waits, the actor goes on, and no other thread sees it. The
 * reason is that two actors that write to each other are much faster on one
 * thread. Slow actors always wait in their line. With a seed, all actors wait
 * in a line.
 */
static RARE struct cell *search(struct thread *t)
{
	bool is_for_all = ++t->tick == LOOK_EACH;
	bool looks = is_for_all || t->overran;
	struct cell *next, *cell, *waits = NULL;

	t->overran = false;
	if (is_for_all)
		t->tick = 0;
	if (looks) {
		look_outside(t);
		bring_later(t);
		look_back(t);
		if (sched_may_rest(t)) {
			rest(t);
			return NULL;
		}
	}
	next = take_next(t);
	if (next != NULL && (next->is_slow || t->sched->options.seed != 0)) {
		stand_in_line(t, next);
		waits = next;
		next = NULL;
	}
	if (next != NULL && !looks && t->in_a_row++ < NEXT_MAX)
		return next;
	t->in_a_row = 0;
	/*
	 * Now and then a slow actor goes before all others. Otherwise some
	 * would never have a turn.
	 */
	cell = cell_of_item(is_for_all ? take_slow(t) : NULL);
	if (cell == NULL)
		cell = cell_of_item(next != NULL ? find_near(t, looks)
						 : find_item(t, looks));
	if (next != NULL && cell != NULL)
		stand_in_line(t, next);
	/* An idle thread may take the slow actor. */
	if (waits != NULL && cell != waits)
		petal_doorbell_ring(t->sched->bell, 1);
	if (cell != NULL || next != NULL)
		return cell != NULL ? cell : next;
	look_outside(t);
	return take_next(t);
}

/* As search(), with its most frequent case inline. */
static inline struct cell *find(struct thread *t)
{
	struct cell *next = t->next;

	if (next == NULL || t->tick == LOOK_EACH - 1 || t->overran ||
	    t->in_a_row >= NEXT_MAX || next->is_slow ||
	    t->sched->options.seed != 0)
		return search(t);
	t->tick++;
	t->in_a_row++;
	return take_next(t);
}

static bool has_line(const struct thread *t)
{
	return t->next != NULL || petal_runq_length(&t->runq) > 0;
}

static void go_on(struct thread *t, struct cell *cell)
{
	if (!has_line(t) && t->sched->options.seed == 0)
		t->next = cell;
	else
		line_up(t, cell);
}

/*
 * Before a turn that may take long, puts all actors that wait for this thread
 * where others find them.
 */
static RARE void hand_over(struct thread *t)
{
	struct cell *next = take_next(t);

	if (next != NULL)
		line_up(t, next);
	if (t->later != NULL || has_waiters(t->sched)) {
		hand_later(t);
		petal_doorbell_ring(t->sched->bell, 1);
	}
	sched_go_away(t);
}

static ALWAYS_INLINE enum turn give_turn(struct thread *t, struct cell *cell)
{
	enum turn turn;

	if (cell->is_slow)
		hand_over(t);
	turn = sched_turn(t, cell);
	/* The watchdog may have marked the thread as away. */
	if (is_away(t))
		sched_come_back(t);
	if (turn == TURN_MORE)
		go_on(t, cell);
	else if (turn == TURN_LATER)
		put_later(t, cell);
	return turn;
}

/* ---- sleep ---- */

/* When this thread has work even if no letter comes; or never. */
static uint64_t next_ns(const struct thread *t)
{
	uint64_t at_ns = petal_load(&t->due_ns, PETAL_RELAXED);
	uint64_t poll_ns = sched_poll_ns(t->sched);

	if (poll_ns < at_ns)
		at_ns = poll_ns;
	return t->later != NULL && t->later_ns < at_ns ? t->later_ns : at_ns;
}

/* The scheduler's own doorbell, and the one that other processes ring. */
enum { OWN, OTHERS, BELLS };

static bool has_two_bells(const struct petal_sched *sched)
{
	return sched->gates != NULL && sched->bell == &sched->own_bell;
}

static void arm(struct petal_sched *sched, uint32_t ret_seen[BELLS])
{
	ret_seen[OWN] = petal_doorbell_arm(sched->bell);
	if (has_two_bells(sched))
		ret_seen[OTHERS] = petal_doorbell_arm(sched_gates_bell(sched));
}

static void await_bells(struct petal_sched *sched, const uint32_t seen[BELLS],
			uint64_t until_ns)
{
	struct petal_doorbell *bells[BELLS] = { sched->bell };
	uint64_t chores_ns = petal_load(&sched->chores_ns, PETAL_RELAXED);

	if (chores_ns < until_ns)
		until_ns = chores_ns;
	if (sched->gates != NULL) {
		bells[OTHERS] = sched_gates_bell(sched);
		until_ns = sched_gates_until(sched, until_ns);
	}
	if (until_ns == PETAL_CLOCK_NEVER)
		until_ns = 0;
	if (!has_two_bells(sched))
		petal_doorbell_wait(sched->bell, seen[OWN], until_ns);
	else
		petal_doorbell_wait_many(bells, seen, BELLS, until_ns);
}

static void sleep_until(struct thread *t, const uint32_t seen[BELLS],
			uint64_t until_ns)
{
	struct petal_sched *sched = t->sched;
	bool is_quiet = until_ns == PETAL_CLOCK_NEVER;

	look_back(t);
	count(&t->counts.sleeps);
	t->naps = 0;
	sanitizer_release(&sched->asleep);
	/* [QUIET] Release: all that this thread did is visible. */
	if (is_quiet &&
	    petal_add(&sched->asleep, 1, PETAL_ACQ_REL(QUIET)) + 1 ==
		    sched->options.threads)
		petal_doorbell_ring(&sched->quiet, PETAL_DOORBELL_ALL);
	t->is_guard = sched_begin_guard(sched, &until_ns);
	await_bells(sched, seen, until_ns);
	sched_end_guard(sched, until_ns);
	note_pace(t, now_of(t));
	/* Do this before the thread looks for work: see is_quiet(). */
	if (is_quiet)
		petal_add(&sched->asleep, -1, PETAL_ACQ_REL(QUIET));
}

static void nap(struct thread *t)
{
	uint64_t until_ns = next_ns(t), nap_ns = now_of(t) + NAP_NS;
	struct timespec until =
		petal_clock_timespec(until_ns < nap_ns ? until_ns : nap_ns);

	t->naps++;
	clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL);
	note_pace(t, now_of(t));
}

/*
 * Looks for work for a while, and once more after it has armed the doorbell.
 * Return: NULL: the thread has slept. A thread that looks disturbs those that
 * work. So if it has declined work, it looks only once between two naps.
 */
static struct cell *await_work(struct thread *t, struct petal_waiter *waiters)
{
	struct petal_waiter *waiter = &waiters[t->talks];
	struct cell *cell = NULL;
	uint32_t seen[BELLS] = { 0 };

	while (cell == NULL && !(t->declines && t->naps > 0) &&
	       petal_waiter_look(waiter))
		cell = find(t);
	petal_waiter_rest(waiter);
	if (cell != NULL)
		return cell;
	t->talks = false;
	/*
	 * If the thread has declined work, do not sleep at the doorbell. The
	 * thread that has the work would have to ring.
	 */
	if (!t->declines) {
		sched_work_all(t->sched);
		arm(t->sched, seen);
		cell = find(t);
		if (cell != NULL || is_closing(t->sched))
			return cell;
	}
	if (t->declines)
		nap(t);
	else
		sleep_until(t, seen, next_ns(t));
	return NULL;
}

static void *work(void *arg)
{
	struct thread *t = arg;
	struct petal_waiter waiters[2]; /* without and with another process */
	struct cell *cell;

	sched_thread = t;
	if (t->sched->options.stack_signal != 0)
		petal_stack_enroll(&t->stack, t->sched->options.stack_signal);
	petal_waiter_init(&waiters[false], 1, PETAL_WAITER_BUDGET_NS);
	petal_waiter_init(&waiters[true], 2, ANSWER_NS);
	while (!is_closing(t->sched)) {
		cell = find(t);
		if (cell == NULL)
			cell = await_work(t, waiters);
		if (cell == NULL)
			continue;
		if (t->is_guard)
			sched_call_guard(t->sched);
		t->is_guard = false;
		give_turn(t, cell);
	}
	return NULL;
}

static bool is_anybody_in_line(const struct thread *t)
{
	return has_line(t) ||
	       petal_load(&t->sched->common.count, PETAL_RELAXED) > 0;
}

/*
 * Actors that find no room are tried again until all of them have tried in
 * vain.
 */
uint64_t petal_sched_run(struct petal_sched *sched, uint64_t now_ns)
{
	struct thread *t = &sched->threads[0], *before = sched_thread;
	struct cell *cell;
	uint64_t due_ns;

	assert(sched->options.threads == 0 && now_ns >= sched->now_ns);
	sched->now_ns = now_ns;
	sched_thread = t;
	t->in_vain = 0;
	t->allowance_ns = PETAL_CLOCK_NEVER;
	if (is_simulated(sched))
		look_outside(t);
	while ((!have_all_tried(t) || is_anybody_in_line(t)) &&
	       (cell = find(t)) != NULL) {
		enum turn turn = give_turn(t, cell);

		t->in_vain = turn == TURN_LATER || turn == TURN_WAITS
				     ? t->in_vain + 1
				     : 0;
	}
	sched_thread = before;
	due_ns = petal_load(&t->due_ns, PETAL_RELAXED);
	if (t->later != NULL && t->allowance_ns < due_ns)
		due_ns = t->allowance_ns;
	if (!is_simulated(sched))
		return due_ns;
	if ((t->later != NULL || has_waiters(sched)) &&
	    now_ns + RETRY_NS < due_ns)
		due_ns = now_ns + RETRY_NS;
	return sched_gates_until(sched, due_ns);
}

static bool is_empty(struct petal_runq_common *common)
{
	bool is_empty;

	pthread_mutex_lock(&common->lock);
	is_empty = common->first == NULL;
	pthread_mutex_unlock(&common->lock);
	return is_empty;
}

/*
 * Whether no thread has work. Work is in a common line, or belongs to a thread
 * that is awake. A thread wakes up before it takes work from a line, so look at
 * the lines first.
 */
static bool is_quiet(struct petal_sched *sched)
{
	/* [QUIET] Acquire: all that the threads did is visible. */
	if (!is_empty(&sched->common) || !is_empty(&sched->slow) ||
	    petal_load(&sched->asleep, PETAL_ACQUIRE(QUIET)) !=
		    sched->options.threads)
		return false;
	sanitizer_acquire(&sched->asleep);
	return true;
}

/* The actors of a simulated scheduler run during each sleep. */
static int await_simulated(struct petal_sched *sched, uint64_t deadline_ns)
{
	const struct timespec pause = petal_clock_timespec(NAP_NS);

	do {
		nanosleep(&pause, NULL);
		if (next_ns(sched->threads) == PETAL_CLOCK_NEVER)
			return 0;
	} while (petal_clock_now_ns() < deadline_ns);
	return -ETIMEDOUT;
}

int petal_sched_wait(struct petal_sched *sched, uint64_t deadline_ns)
{
	uint32_t seen;

	if (sched_thread == NULL && is_simulated(sched))
		return await_simulated(sched, deadline_ns);
	if (sched_thread != NULL || sched->options.threads == 0)
		return -EINVAL;
	while (!is_quiet(sched)) {
		if (petal_clock_now_ns() >= deadline_ns)
			return -ETIMEDOUT;
		seen = petal_doorbell_arm(&sched->quiet);
		if (!is_quiet(sched))
			petal_doorbell_wait(&sched->quiet, seen, deadline_ns);
	}
	return 0;
}

/* ---- opening and closing ---- */

static void set_defaults(struct petal_sched_options *options)
{
	if (options->memory_bytes == 0)
		options->memory_bytes = UINT64_C(1) << 30;
	if (options->actors_max == 0)
		options->actors_max = 1u << 20;
	if (options->inbox_max == 0)
		options->inbox_max = 1024;
	if (options->turn_max == 0)
		options->turn_max = 64;
	if (options->names_max == 0)
		options->names_max = 4096;
}

static int open_pools(struct petal_sched *sched)
{
	const struct petal_sched_options *options = &sched->options;
	/*
	 * Threads also have free cells at hand, besides those of living actors.
	 */
	uint64_t cells = (uint64_t)options->actors_max +
			 (options->threads + 2) * 2 * PETAL_LETTER_MAGAZINE;
	uint64_t bytes = ROUND_UP(options->memory_bytes);
	/* A waiting actor has two letters. */
	uint64_t ticket_bytes = ROUND_UP(cells * 2 * PETAL_LETTER_BYTES_MIN);
	int err;

	if (cells > UINT64_C(1) << PETAL_ADDRESS_INDEX_BITS)
		return -EINVAL;
	err = petal_letter_pool_open(bytes, bytes / 4 * 3, options->read_only,
				     &sched->letters);
	if (err < 0)
		return err;
	err = sched_debts_open(sched->lines, &sched->letters.debts);
	if (err == 0)
		err = petal_letter_pool_open(ROUND_UP(cells * CELL_BYTES),
					     cells * CELL_BYTES, false,
					     &sched->cells);
	if (err == 0) {
		err = petal_letter_pool_open(ticket_bytes, ticket_bytes, false,
					     &sched->tickets);
		if (err < 0)
			petal_letter_pool_close(&sched->cells);
	}
	if (err < 0)
		petal_letter_pool_close(&sched->letters);
	return err;
}

static void close_pools(struct petal_sched *sched)
{
	petal_letter_pool_close(&sched->tickets);
	petal_letter_pool_close(&sched->cells);
	petal_letter_pool_close(&sched->letters);
}

static int open_memory(struct petal_sched *sched)
{
	int err = open_pools(sched);

	if (err < 0)
		return err;
	err = sched_open_names(sched);
	if (err < 0)
		close_pools(sched);
	return err;
}

static void open_thread(struct petal_sched *sched, struct thread *t,
			uint64_t seed)
{
	t->sched = sched;
	t->shown = (uintptr_t)sched->letters.slabs.shown -
		   (uintptr_t)sched->letters.slabs.memory;
	t->random = seed == 0 ? 1 : seed;
	petal_wheel_init(&t->wheel, sched->options.threads == 0
					    ? 0
					    : petal_clock_now_ns());
	petal_store(&t->due_ns, PETAL_CLOCK_NEVER, PETAL_RELAXED);
	pthread_mutex_init(&t->wheel_lock, NULL);
}

static void pin(const struct thread *t, unsigned number)
{
	cpu_set_t allowed, one;
	int left;

	if (sched_getaffinity(0, sizeof(allowed), &allowed) < 0)
		return;
	left = (int)number % CPU_COUNT(&allowed);
	CPU_ZERO(&one);
	for (int cpu = 0; cpu < CPU_SETSIZE; cpu++) {
		if (CPU_ISSET(cpu, &allowed) && left-- == 0)
			CPU_SET(cpu, &one);
	}
	pthread_setaffinity_np(t->id, sizeof(one), &one);
}

/* Prepares stack traces for the watchdog. */
static int open_stacks(struct petal_sched *sched)
{
	int signal = sched->options.stack_signal;
	int err = signal == 0 ? 0 : petal_stack_open(signal);

	if (err < 0)
		sched->options.stack_signal = 0;
	return err;
}

/*
 * Starts the threads with all signals blocked, because signals are for the
 * program's own threads.
 */
static int start(struct petal_sched *sched)
{
	sigset_t all, before;
	int err = 0;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	while (err == 0 && sched->started < sched->options.threads) {
		struct thread *t = &sched->threads[sched->started];

		err = pthread_create(&t->id, NULL, work, t);
		if (err == 0 && sched->options.pinned)
			pin(t, sched->started);
		sched->started += err == 0;
	}
	if (err == 0 && sched->options.blocked_ns != 0) {
		err = pthread_create(&sched->watchdog, NULL, sched_watch_over,
				     sched);
		sched->has_watchdog = err == 0;
	}
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return -err;
}

int petal_sched_open(const struct petal_sched_options *options,
		     struct petal_sched **ret_sched)
{
	unsigned lines = options->threads == 0 ? 1 : options->threads;
	size_t bytes =
		sizeof(struct petal_sched) + lines * sizeof(struct thread);
	struct petal_sched *sched;
	int err;

	if (options->threads > PETAL_SCHED_THREADS_MAX ||
	    (options->threads > 0 && options->seed != 0) ||
	    (options->blocked_ns != 0 &&
	     (options->threads == 0 || options->blocked_ns < PETAL_MS(1))) ||
	    (options->stack_signal != 0 && options->blocked_ns == 0))
		return -EINVAL;
	sched = aligned_alloc(_Alignof(struct thread), bytes);
	if (sched == NULL)
		return -ENOMEM;
	memset(sched, 0, bytes);
	sched->options = *options;
	sched->bell = &sched->own_bell;
	sched->lines = lines;
	set_defaults(&sched->options);
	err = open_memory(sched);
	if (err < 0) {
		free(sched);
		return err;
	}
	petal_store(&sched->guard_ns, PETAL_CLOCK_NEVER, PETAL_RELAXED);
	petal_store(&sched->chores_ns, PETAL_CLOCK_NEVER, PETAL_RELAXED);
	petal_store(&sched->waits.poll_ns, PETAL_CLOCK_NEVER, PETAL_RELAXED);
	pthread_mutex_init(&sched->waits.lock, NULL);
	petal_runq_common_init(&sched->common);
	petal_runq_common_init(&sched->slow);
	petal_width_init(&sched->width, lines);
	petal_store(&sched->working, lines, PETAL_RELAXED);
	pthread_mutex_init(&sched->calls_lock, NULL);
	pthread_mutex_init(&sched->fds_lock, NULL);
	pthread_mutex_init(&sched->inputs_lock, NULL);
	pthread_mutex_init(&sched->outside_lock, NULL);
	open_thread(sched, &sched->outside, 1);
	for (unsigned i = 0; i < lines; i++)
		open_thread(sched, &sched->threads[i], options->seed + i + 1);
	petal_barrier_enroll();
	err = open_stacks(sched);
	if (err == 0)
		err = sched_open_traces(sched);
	if (err == 0)
		err = sched_open_gates(sched);
	if (err == 0)
		err = sched_open_loans(sched);
	if (err == 0)
		err = start(sched);
	if (err == 0)
		err = sched_spawn_porter(sched);
	if (err < 0)
		petal_sched_close(sched);
	else
		*ret_sched = sched;
	return err;
}

void petal_sched_close(struct petal_sched *sched)
{
	sched_close(sched, LINGER_NS, true);
}

int petal_sched_close_within(struct petal_sched *sched, uint64_t timeout_ns)
{
	return sched_close(sched, timeout_ns, false);
}

int sched_close(struct petal_sched *sched, uint64_t timeout_ns, bool prints)
{
	int err = 0;

	petal_store(&sched->closing, 1, PETAL_RELAXED);
	/*
	 * End the watchdog first, because it sends signals to the other
	 * threads.
	 */
	if (sched->has_watchdog) {
		petal_doorbell_ring(&sched->closes, PETAL_DOORBELL_ALL);
		pthread_join(sched->watchdog, NULL);
	}
	for (unsigned i = 0; i < sched->started; i++) {
		petal_doorbell_ring(sched->bell, PETAL_DOORBELL_ALL);
		pthread_join(sched->threads[i].id, NULL);
	}
	if (sched->options.stack_signal != 0)
		petal_stack_close(sched->options.stack_signal);
	sched_close_fds(sched);
	if (sched->finder != NULL && !is_simulated(sched))
		err = sched->finder->drain(sched->finder, timeout_ns, prints);
	if (sched_finish_transfers(sched, timeout_ns, prints) < 0)
		err = -ETIMEDOUT;
	sched_close_inputs(sched);
	sched_close_gates(sched);
	sched_close_loans(sched);
	pthread_mutex_destroy(&sched->inputs_lock);
	for (unsigned i = 0; i < sched->lines; i++)
		pthread_mutex_destroy(&sched->threads[i].wheel_lock);
	pthread_mutex_destroy(&sched->outside.wheel_lock);
	pthread_mutex_destroy(&sched->outside_lock);
	pthread_mutex_destroy(&sched->calls_lock);
	pthread_mutex_destroy(&sched->waits.lock);
	petal_runq_common_fini(&sched->slow);
	petal_runq_common_fini(&sched->common);
	sched_close_names(sched);
	close_pools(sched);
	free(sched);
	return err;
}

static void add_counts(const struct thread *t, struct petal_sched_counts *sum)
{
	const struct thread_counts *c = &t->counts;

	sum->handled += petal_load(&c->handled, PETAL_RELAXED);
	sum->turns += petal_load(&c->turns, PETAL_RELAXED);
	sum->spawned += petal_load(&c->spawned, PETAL_RELAXED);
	sum->ended += petal_load(&c->ended, PETAL_RELAXED);
	sum->stolen += petal_load(&c->stolen, PETAL_RELAXED);
	sum->sleeps += petal_load(&c->sleeps, PETAL_RELAXED);
	sum->late += petal_load(&c->late, PETAL_RELAXED);
	sum->dead += petal_load(&c->dead, PETAL_RELAXED);
	sum->dropped += petal_load(&c->dropped, PETAL_RELAXED);
	sum->refused += petal_load(&c->refused, PETAL_RELAXED);
	sum->strange += petal_load(&c->strange, PETAL_RELAXED);
}

void petal_sched_counts(const struct petal_sched *sched,
			struct petal_sched_counts *ret_counts)
{
	struct petal_sched_counts sum = { 0 };

	add_counts(&sched->outside, &sum);
	for (unsigned i = 0; i < sched->lines; i++)
		add_counts(&sched->threads[i], &sum);
	sum.blocked = petal_load(&sched->blocked, PETAL_RELAXED);
	*ret_counts = sum;
}
