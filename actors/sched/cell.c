/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The life of an actor. In a turn, it collects its new letters, handles some,
 * and rests. If letters are left, the actor goes to the end of its thread's
 * line. Otherwise it is idle, until a sender puts it into a line again.
 */
#include <errno.h>
#include <string.h>

#include "actors/sched/finder.h"
#include "actors/sched/private.h"
#include "actors/sched/try.h"

#define CELL_TRIES 4u

/*
 * Takes a free cell. A late letter may have given it a turn just now. Then try
 * another one. Return: -EAGAIN: that was true of all cells that were tried.
 */
static int take_cell(struct thread *t, struct cell **ret_cell)
{
	struct petal_letter_pool *pool = &t->sched->cells;
	struct petal_letter *busy[CELL_TRIES];
	struct cell *cell = NULL;
	unsigned tries = 0;
	int err = -EAGAIN;

	while (tries < CELL_TRIES) {
		cell = (void *)petal_letter_take(pool, &t->cells, CELL_LENGTH);
		err = cell == NULL ? -ENOSPC : 0;
		if (cell == NULL)
			break;
		if (petal_load(&cell->generation, PETAL_RELAXED) == 0) {
			petal_inbox_init(&cell->inbox);
			petal_store(&cell->generation, 1, PETAL_RELAXED);
			break;
		}
		if (petal_inbox_wake(&cell->inbox))
			break;
		busy[tries++] = (void *)cell;
		err = -EAGAIN;
	}
	while (tries > 0)
		petal_letter_give(pool, &t->cells, busy[--tries]);
	if (err == 0)
		*ret_cell = cell;
	return err;
}

/* After the last generation, the cell is not used again. */
static bool is_last(uint32_t generation)
{
	return (generation + 1) >> PETAL_ADDRESS_GENERATION_BITS != 0;
}

struct petal_address sched_successor_of(struct petal_address ended)
{
	uint32_t generation = petal_address_generation(ended);

	return generation == 0 || is_last(generation)
		       ? (struct petal_address){ 0 }
		       : petal_address_of(petal_address_index(ended),
					  generation + 1);
}

/* Starts the next generation, so that the old address reaches nobody. */
static void move_on(struct cell *cell)
{
	uint32_t generation = petal_load(&cell->generation, PETAL_RELAXED);

	petal_store(&cell->generation, generation + 1, PETAL_RELAXED);
	cell->ended = !is_last(generation);
}

/* Whether the inbox is kept, and there is no successor yet. */
static bool is_left(const struct cell *cell)
{
	return cell->keeps_inbox && !cell->lives;
}

static void collect(struct thread *t, struct cell *cell)
{
	struct petal_letter *tickets = petal_inbox_collect(&cell->inbox);

	if (tickets != NULL)
		sched_hear_tickets(t, cell, tickets);
}

/*
 * A turn without an actor. All letters wait for the successor. But those that
 * ask for the last actor's end are answered now.
 */
static RARE enum turn leave_alone(struct thread *t, struct cell *cell)
{
	uint32_t next = petal_load(&cell->generation, PETAL_RELAXED);
	struct petal_letter *letter, *others = NULL;

	collect(t, cell);
	while (cell->inbox.urgent != NULL) {
		letter = petal_inbox_take(&cell->inbox);
		if (letter->generation == next)
			petal_letter_chain(&others, letter);
		else
			sched_send_back(t, cell, letter);
	}
	while (others != NULL)
		petal_inbox_add(&cell->inbox,
				petal_letter_unchain(&others, others));
	return petal_inbox_leave(&cell->inbox) ? TURN_DONE : TURN_MORE;
}

/*
 * The next letter may be the request of an ordinary thread (call.c), which was
 * not handled, or in vain. The monitor that came with it then has to watch the
 * successor, who gets the request.
 */
static void watch_on(struct cell *cell)
{
	const struct petal_letter *request = cell->inbox.first;
	struct petal_letter *before = cell->watchers;

	if (request == NULL || request->request == 0 || before == NULL)
		return;
	do {
		const struct petal_letter *watcher = before->next;

		if (watcher->type == TYPE_MONITOR &&
		    !(watcher->flags & ~PETAL_LETTER_THREAD) &&
		    petal_address_equal(watcher->from, request->from)) {
			petal_inbox_untake(&cell->inbox,
					   petal_letter_unchain(&cell->watchers,
								before));
			return;
		}
		before = before->next;
	} while (before != cell->watchers);
}

/* Ends an actor. Later letters are dropped, or wait for its successor. */
static RARE void end(struct thread *t, struct cell *cell)
{
	struct petal_address address = address_of(t->sched, cell);

	/*
	 * Do this first. Then the actors that are told of the end find nobody
	 * here, and can use its name.
	 */
	move_on(cell);
	cell->keeps_inbox &= sched_successor_of(address).word != 0;
	sched_forget(t, cell);
	sched_end_waits(t, cell);
	sched_release_all(t, cell);
	if (cell->state != NULL)
		drop_letter(t, cell->state);
	cell->lives = false;
	count(&t->counts.ended);
	if (cell->keeps_inbox) {
		cell->ended = false;
		watch_on(cell);
	}
	sched_tell_end(t, cell, address);
}

/*
 * Return: true: the actor has to go into a line. false: it is idle, and the
 * caller must not touch it any more.
 */
static bool goes_on(struct thread *t, struct cell *cell)
{
	bool ended = cell->ended;

	cell->ended = false;
	if (!petal_inbox_rest(&cell->inbox)) {
		cell->ended = ended;
		return true;
	}
	if (ended)
		petal_letter_give(&t->sched->cells, &t->cells, (void *)cell);
	return false;
}

static int give_state(struct thread *t, const struct petal_sched_spec *spec,
		      struct petal_letter **ret_state)
{
	struct petal_letter *state = NULL;

	if (spec->state_bytes > 0) {
		state = petal_letter_take(&t->sched->letters, &t->letters,
					  spec->state_bytes);
		/* A state borrows nothing, because it may never give it back. */
		if (state == NULL) {
			sched_call_for_letters(t);
			return -EAGAIN;
		}
		if (spec->state != NULL)
			memcpy(state->bytes, spec->state, spec->state_bytes);
		else
			memset(state->bytes, 0, spec->state_bytes);
	}
	*ret_state = state;
	return 0;
}

/*
 * All that an actor needs to begin. When it has them, nothing can fail any
 * more.
 */
enum { STATE, SUPERVISOR, LINK, LINK_BACK, FIRST, LETTERS };

static int write_letters(struct thread *t, const struct petal_sched_spec *spec,
			 struct petal_letter *letters[LETTERS])
{
	const struct petal_sched_first *first = &spec->first;
	int err = give_state(t, spec, &letters[STATE]);

	if (err == 0 && spec->supervisor.word != 0)
		err = sched_write_watcher(t, spec->supervisor,
					  PETAL_SCHED_STOPPED,
					  &letters[SUPERVISOR]);
	if (err == 0 && spec->linked && own_cell(t) != NULL)
		err = sched_write_link(t, &letters[LINK_BACK], &letters[LINK]);
	/* The new actor has no cell yet, so the caller stands in for it. */
	if (err == 0 && first->type != 0)
		err = write_to(t, own_cell(t), first->type, first->bytes,
			       first->length, false, &letters[FIRST]);
	return err;
}

/*
 * Hands out the new actor's letters. Its first message comes before all letters
 * that were kept from a predecessor.
 */
static void hand_out(struct thread *t, struct cell *cell,
		     struct petal_address address,
		     struct petal_letter *letters[LETTERS])
{
	if (letters[SUPERVISOR] != NULL)
		petal_letter_chain(&cell->watchers, letters[SUPERVISOR]);
	if (letters[LINK] != NULL) {
		petal_letter_chain(&cell->watchers, letters[LINK]);
		sched_keep_link(t, address, letters[LINK_BACK]);
	}
	if (letters[FIRST] != NULL) {
		letters[FIRST]->generation = petal_address_generation(address);
		letters[FIRST]->flags |= PETAL_LETTER_PERSONAL;
		readdress(t, cell, letters[FIRST]);
		petal_inbox_untake(&cell->inbox, letters[FIRST]);
	}
}

/*
 * @cell: the predecessor's cell, whose last turn may not be over; NULL: there
 * is none
 */
static int begin(struct thread *t, const struct petal_sched_spec *spec,
		 bool keeps_inbox, struct cell *cell,
		 struct petal_address *ret_address)
{
	struct petal_letter *letters[LETTERS] = { NULL }, *state;
	int err = write_letters(t, spec, letters);
	bool is_new = cell == NULL;

	if (err == 0 && is_new)
		err = take_cell(t, &cell);
	else if (err == 0 && !petal_inbox_wake(&cell->inbox))
		err = -EAGAIN;
	if (err < 0) {
		drop_letters(t, letters, LETTERS);
		return err;
	}
	state = letters[STATE];
	cell->lives = true;
	cell->state = state;
	cell->watchers = NULL;
	cell->supervisor = spec->supervisor;
	cell->reason = 0;
	cell->is_linked = spec->linked;
	cell->traps_exits = spec->traps_exits;
	cell->was_long = false;
	cell->is_slow = false;
	cell->keeps_inbox = keeps_inbox;
	if (keeps_inbox && is_new)
		cell->oldest = petal_load(&cell->generation, PETAL_RELAXED);
	if (is_new) {
		cell->waiters = NULL;
		cell->wait = NULL;
		cell->loans = NULL;
		cell->served = 0;
		cell->trust = TRUST_MARKED;
	}
	cell->allowance = 0;
	cell->unrescued = UINT16_MAX;
	cell->was_refused = false;
	cell->is_server = false;
	cell->splits = false;
	cell->confirmation = 0;
	cell->refused_with = 0;
	cell->requests = 0;
	cell->alarm_ns = 0;
	cell->actor = (struct petal_actor){
		.options.behave = spec->behave,
		.options.state = state == NULL ? (void *)(uintptr_t)spec->state
					       : state->bytes,
		.options.deliveries_max =
			spec->deliveries_max == 0 ? 1 : spec->deliveries_max,
		.next = spec->behave,
	};
	*ret_address = address_of(t->sched, cell);
	hand_out(t, cell, *ret_address, letters);
	count(&t->counts.spawned);
	if (goes_on(t, cell))
		line_up(t, cell);
	return 0;
}

int sched_spawn(struct thread *t, const struct petal_sched_spec *spec,
		struct petal_address *ret_address)
{
	return begin(t, spec, false, NULL, ret_address);
}

static bool is_sound(const struct petal_sched_spec *spec)
{
	return spec->behave != NULL && spec->deliveries_max <= UINT16_MAX &&
	       spec->state_bytes <= PETAL_SCHED_LENGTH_MAX &&
	       spec->first.type < PETAL_RECORD_TYPE_OURS &&
	       spec->first.length <= PETAL_SCHED_LENGTH_MAX;
}

int sched_spawn_successor(struct thread *t, const struct petal_sched_spec *spec,
			  struct petal_address *address)
{
	struct petal_address next = sched_successor_of(*address);

	return is_sound(spec)
		       ? begin(t, spec, true, cell_of(t->sched, next), address)
		       : -EINVAL;
}

int sched_end_succession(struct thread *t, struct petal_address ended)
{
	struct cell *cell = cell_of(t->sched, sched_successor_of(ended));

	if (cell == NULL)
		return 0;
	if (!petal_inbox_wake(&cell->inbox))
		return -EAGAIN;
	cell->keeps_inbox = false;
	move_on(cell);
	sched_end_waits(t, cell);
	if (goes_on(t, cell))
		line_up(t, cell);
	return 0;
}

int petal_sched_spawn(struct petal_sched *sched,
		      const struct petal_sched_spec *spec,
		      struct petal_address *ret_address)
{
	struct thread *t;
	int err;

	if (!is_sound(spec))
		return -EINVAL;
	t = enter(sched);
	err = sched_spawn(t, spec, ret_address);
	leave(t);
	return err;
}

static void end_by(struct cell *cell, int reason)
{
	cell->reason = reason;
	petal_actor_stop(&cell->actor);
}

/*
 * Drops the letter, or keeps it for another try, unless the behaviour has sent
 * it on.
 */
static RARE void put_away(struct thread *t, struct cell *cell, int outcome)
{
	struct petal_letter *letter = t->letter;
	bool again = outcome == PETAL_ACTOR_LATER;

	t->letter = NULL;
	if (outcome == PETAL_ACTOR_CRASHED) {
		again = letter != NULL && !petal_actor_gave_up(&cell->actor);
		if (letter != NULL && !again) {
			count(&t->counts.dropped);
			sched_note_fate(letter, FATE_FAILED);
		}
		sched_tell_crash(t, cell);
		/*
		 * If the inbox is kept, each try is made by a new actor with a
		 * new state.
		 */
		if (cell->is_linked && (!again || cell->keeps_inbox))
			end_by(cell, cell->actor.crash.reason);
	}
	if (letter == NULL)
		return;
	if (again) {
		if (outcome == PETAL_ACTOR_CRASHED)
			count_crash(letter);
		petal_inbox_untake(&cell->inbox, letter);
	} else {
		drop_letter(t, letter);
	}
}

/* Whether @who is, or was, an actor in this cell. */
static bool has_lived_in(const struct petal_sched *sched,
			 const struct cell *cell, struct petal_address who)
{
	return !is_outside(who) && petal_address_generation(who) != 0 &&
	       petal_address_index(who) ==
		       petal_address_index(address_of(sched, cell));
}

/*
 * Whether a successor gets a letter that was sent to a predecessor. Some
 * letters belong to the predecessor's state, and end with it. These are its
 * first message, answers to its requests, and all that it has sent to itself,
 * also by timers. A monitor that is not urgent belongs to the request behind
 * it. Not inlined, because other letters would take longer, too.
 */
__attribute__((noinline)) bool sched_inherits(const struct petal_sched *sched,
					      struct cell *cell,
					      const struct petal_letter *letter)
{
	const unsigned own = PETAL_LETTER_PERSONAL | PETAL_LETTER_ANSWER |
			     PETAL_LETTER_CLOSED | PETAL_LETTER_URGENT;

	return cell->keeps_inbox && letter->generation >= cell->oldest &&
	       (letter->type < PETAL_RECORD_TYPE_OURS ||
		letter->type == TYPE_MONITOR) &&
	       (letter->flags & own) == 0 &&
	       (letter->flags & PETAL_LETTER_PUT_OFF ||
		!has_lived_in(sched, cell, letter->from));
}

static bool is_failure(const struct petal_letter *letter)
{
	return letter->type == SCHED_FAILED && letter->request == 0;
}

static bool is_for(struct thread *t, struct cell *cell,
		   const struct petal_letter *letter)
{
	if (cell->lives && (letter->generation == petal_load(&cell->generation,
							     PETAL_RELAXED) ||
			    sched_inherits(t->sched, cell, letter)))
		return true;
	count(&t->counts.dead);
	if (is_failure(letter) && t->sched->finder != NULL)
		petal_store(&t->sched->finder->has_missed_failure, 1,
			    PETAL_RELAXED);
	return false;
}

static bool is_in_time(struct thread *t, struct cell *cell,
		       struct petal_letter *letter)
{
	/*
	 * An answer or a timeout comes in any case. Its deadline is that of the
	 * request for which the actor had asked.
	 */
	bool is_late = !(letter->flags & PETAL_LETTER_CLOSED) &&
		       letter->deadline_ns != 0 &&
		       has_come(t, letter->deadline_ns);

	/*
	 * The answer may be tried again after its request was closed. So mark
	 * that on the letter.
	 */
	if (letter->flags & PETAL_LETTER_ANSWER) {
		is_late = !sched_close_request(t, cell, letter->request,
					       &letter->deadline_ns);
		letter->flags ^= PETAL_LETTER_ANSWER | PETAL_LETTER_CLOSED;
	}
	if (is_late)
		count(&t->counts.late);
	return !is_late;
}

static inline void begin_letter(struct thread *t, struct petal_letter *letter,
				uint64_t awaited_ns)
{
	count(&t->counts.handled);
	petal_store(&t->type, letter->type, PETAL_RELAXED);
	t->letter = letter;
	t->awaited_ns = awaited_ns;
	t->traces = false;
}

/* Calls the behaviour. Return: as petal_actor_try(). */
static int handle(struct thread *t, struct cell *cell,
		  struct petal_letter *letter)
{
	struct petal_mail mail = {
		.bytes = (void *)((uintptr_t)letter->bytes + t->shown),
		.length = letter->length,
		.type = letter->type,
		.redelivered = tries_of(letter),
		.from = letter->from,
		.deadline_ns = letter->deadline_ns,
		.request = letter->request,
		.is_answer = letter->flags & PETAL_LETTER_CLOSED,
	};
	int outcome;

	if (letter->flags & PETAL_LETTER_LOAN) {
		sched_show_loan(letter, &mail);
		t->lender = letter->from;
	}
	begin_letter(t, letter, letter->request == 0 ? 0 : letter->deadline_ns);
	outcome = letter->flags & PETAL_LETTER_TRACED
			  ? sched_try_traced(t, cell, &mail)
			  : petal_actor_try(&cell->actor, &mail);
	t->lender.word = 0;
	put_away(t, cell, outcome);
	return outcome;
}

/* A linked actor has ended, or another actor wants this one to end. */
static int hear_exit(struct thread *t, struct cell *cell,
		     struct petal_letter *letter)
{
	const struct petal_sched_report *report = (void *)letter->bytes;
	bool was_linked = letter->type == TYPE_EXIT;
	int reason = was_linked ? report->reason : -ESHUTDOWN;

	if (cell->traps_exits && letter->type != TYPE_KILL) {
		/* Make it a message, behind those that were sent before it. */
		letter->type = was_linked ? PETAL_SCHED_STOPPED
					  : PETAL_SCHED_END;
		letter->flags = 0;
		petal_inbox_add(&cell->inbox, letter);
		return 0;
	}
	drop_letter(t, letter);
	if (reason == 0)
		return 0;
	end_by(cell, reason);
	return PETAL_ACTOR_STOP;
}

/* Handles a letter that is not for the behaviour. */
static int handle_inside(struct thread *t, struct cell *cell,
			 struct petal_letter *letter)
{
	switch (letter->type) {
	case TYPE_EXIT:
	case TYPE_END:
	case TYPE_KILL:
		return hear_exit(t, cell, letter);
	case TYPE_LINK:
	case TYPE_MONITOR:
		cell->is_linked |= letter->type == TYPE_LINK;
		sched_add_watcher(t, cell, letter);
		return 0;
	case TYPE_DEMONITOR:
		sched_remove_watcher(t, cell, letter);
		break;
	case TYPE_ALARM:
		if (sched_give_up(t, cell, letter))
			return 0;
		break;
	}
	drop_letter(t, letter);
	return 0;
}

/* Puts the letter back. It has not begun, so replies may go ahead of it. */
static int hold_back(struct thread *t, struct cell *cell,
		     struct petal_letter *letter)
{
	petal_inbox_untake(&cell->inbox, letter);
	collect(t, cell);
	if (!cell->lives || !sched_keeps_holding(t, cell)) {
		letter->flags &= (uint16_t)~PETAL_LETTER_HELD;
		return 0;
	}
	return sched_hasten_replies(t, cell, job_of(letter))
		       ? 0
		       : PETAL_ACTOR_LATER;
}

static RARE int deliver(struct thread *t, struct cell *cell,
			struct petal_letter *letter)
{
	if (letter->flags & PETAL_LETTER_HELD)
		return hold_back(t, cell, letter);
	petal_letter_show(letter);
	if (!is_for(t, cell, letter)) {
		sched_send_back(t, cell, letter);
		return 0;
	}
	if (letter->type >= TYPE_INSIDE)
		return handle_inside(t, cell, letter);
	if (!is_in_time(t, cell, letter)) {
		drop_letter(t, letter);
		return 0;
	}
	return handle(t, cell, letter);
}

/* Whether this is the first try of a message that needs none of the steps of deliver(). */
static inline bool is_plain(const struct cell *cell,
			    const struct petal_letter *letter)
{
	return letter->request == 0 && letter->tries == 0 &&
	       !(letter->flags & ~PETAL_LETTER_THREAD) &&
	       letter->deadline_ns == 0 && letter->type < TYPE_INSIDE &&
	       cell->lives &&
	       letter->generation ==
		       petal_load(&cell->generation, PETAL_RELAXED);
}

static ALWAYS_INLINE int handle_plain(struct thread *t, struct cell *cell,
				      struct petal_letter *letter)
{
	const struct petal_mail mail = {
		.bytes = (void *)((uintptr_t)letter->bytes + t->shown),
		.length = letter->length,
		.type = letter->type,
		.from = letter->from,
	};
	int outcome;

	petal_letter_show(letter);
	begin_letter(t, letter, 0);
	outcome = actor_behave(&cell->actor, &mail);
	if (outcome != 0 || t->letter != letter) {
		put_away(t, cell, outcome);
		return outcome;
	}
	t->letter = NULL;
	drop_plain(t, letter);
	return 0;
}

static struct petal_letter *next_letter(struct thread *t, struct cell *cell)
{
	struct petal_letter *letter = petal_inbox_take(&cell->inbox);

	if (letter != NULL)
		return letter;
	collect(t, cell);
	return petal_inbox_take(&cell->inbox);
}

/* The actor may be idle, or stand in a line. It gets no turn after this, so it stays there. */
bool sched_empty_inbox(struct petal_sched *sched, struct petal_address actor)
{
	struct thread *t = &sched->threads[0], *before = sched_thread;
	struct cell *cell = cell_of(sched, actor);
	struct petal_letter *letter;
	int outcome = 0;

	if (cell == NULL)
		return true;
	petal_inbox_wake(&cell->inbox);
	sched_thread = t;
	petal_store(&t->cell, (uintptr_t)cell, PETAL_RELAXED);
	while (outcome == 0 && (letter = next_letter(t, cell)) != NULL)
		outcome = deliver(t, cell, letter);
	petal_store(&t->cell, 0, PETAL_RELAXED);
	sched_thread = before;
	return outcome != PETAL_ACTOR_LATER;
}

bool sched_has_unread_failure(struct petal_sched *sched)
{
	for (uint64_t at = 0; at < sched->cells.slabs.used; at += CELL_BYTES) {
		struct cell *cell = (void *)(sched->cells.slabs.memory + at);

		if (petal_load(&cell->generation, PETAL_RELAXED) == 0)
			continue;
		petal_inbox_wake(&cell->inbox);
		petal_inbox_collect(&cell->inbox);
		for (const struct petal_letter *letter = cell->inbox.first;
		     letter != NULL; letter = letter->next) {
			if (is_failure(letter))
				return true;
		}
	}
	return petal_load(&sched->finder->has_missed_failure, PETAL_RELAXED);
}

/*
 * Whether the turn has lasted so long that others should go on. For actors that
 * were quick until now, this reads the clock after 8 letters, 16, 32 and so on.
 * That costs 2 ns for each letter.
 */
static bool is_long(struct thread *t, const struct cell *cell, unsigned done,
		    uint64_t *since_ns)
{
	if (!cell->was_long && (done < 8 || (done & (done - 1)) != 0))
		return false;
	if (*since_ns != 0)
		return now_of(t) - *since_ns > TURN_NS;
	*since_ns = now_of(t);
	return false;
}

/*
 * One long turn does not make an actor slow, because its thread may have waited
 * for a CPU.
 */
static void note_length(struct cell *cell, bool was_long)
{
	cell->is_slow = was_long && cell->was_long;
	cell->was_long = was_long;
}

/* The refused message comes first. So replies cannot keep the backlog waiting for good. */
static RARE int resume(struct thread *t, struct cell *cell)
{
	const struct sched_job job = job_of(cell->inbox.first);
	int outcome = deliver(t, cell, petal_inbox_take(&cell->inbox));

	if (outcome == 0) {
		collect(t, cell);
		sched_hasten_replies(t, cell, job);
	}
	return outcome;
}

static bool has_refused_message(const struct cell *cell, int outcome)
{
	return outcome == PETAL_ACTOR_LATER &&
	       (cell->asked != NULL || cell->allowance > 0) &&
	       cell->inbox.first != NULL &&
	       !(cell->inbox.first->flags &
		 (PETAL_LETTER_CLOSED | PETAL_LETTER_HASTENED));
}

/* The rest of a turn. @done, @outcome: the letters so far, and the result of the last one. */
static RARE enum turn go_through(struct thread *t, struct cell *cell,
				 unsigned done, int outcome)
{
	unsigned most = t->sched->options.turn_max;
	bool is_measured = cell->was_long || t->wary > 0;
	uint64_t since_ns = is_measured ? now_of(t) : 0;
	struct petal_letter *letter;
	bool overran = false, waits;

	petal_store(&t->cell, (uintptr_t)cell, PETAL_RELAXED);
	if (cell->is_waiting)
		sched_end_poll(t, cell);
	if (done == 0)
		collect(t, cell);
	if (done == 0 && cell->lives && cell->was_refused &&
	    cell->inbox.urgent == NULL && cell->inbox.first != NULL) {
		outcome = resume(t, cell);
		overran = is_long(t, cell, ++done, &since_ns);
	}
	while (outcome == 0 && done < most && !overran) {
		letter = next_letter(t, cell);
		if (letter == NULL)
			break;
		/* The letters of a long inbox have left the cache. */
		__builtin_prefetch(letter->next);
		outcome = is_plain(cell, letter) ? handle_plain(t, cell, letter)
						 : deliver(t, cell, letter);
		overran = is_long(t, cell, ++done, &since_ns);
	}
	if (t->wary > 0) {
		t->wary--;
		overran = overran || now_of(t) - since_ns > TURN_NS;
	}
	t->overran = overran;
	note_length(cell, overran && now_of(t) - since_ns > done * LETTER_NS);
	if (cell->lives && cell->actor.stopped)
		end(t, cell);
	if (cell->lives)
		cell->was_refused = has_refused_message(cell, outcome);
	if (hunger_of(cell) > 0 && outcome != PETAL_ACTOR_LATER &&
	    cell->inbox.count <= t->sched->options.inbox_max / 2)
		set_hunger(cell, 0, filter_of(cell));
	if (outcome == PETAL_ACTOR_LATER ||
	    petal_load(&t->sched->drainer, PETAL_RELAXED) != 0)
		sched_choose_drainer(t, cell, done,
				     outcome == PETAL_ACTOR_LATER);
	waits = outcome == PETAL_ACTOR_LATER && cell->lives &&
		sched_await_room(t, cell);
	if (!waits && cell->is_waiting)
		sched_stop_waiting(t, cell);
	if (t->ticket != NULL)
		sched_return_ticket(t, cell);
	if (cell->lives && cell->waiters != NULL)
		sched_offer_room(t, cell, done, outcome == PETAL_ACTOR_LATER);
	petal_store(&t->cell, 0, PETAL_RELAXED);
	if (is_left(cell))
		return leave_alone(t, cell);
	if (waits && petal_inbox_leave(&cell->inbox))
		return TURN_WAITS;
	if (!goes_on(t, cell))
		return TURN_DONE;
	return outcome == PETAL_ACTOR_LATER ? TURN_LATER : TURN_MORE;
}

/* Most turns have one plain letter, which needs no lists and no clock. */
enum turn sched_turn(struct thread *t, struct cell *cell)
{
	struct petal_letter *letter = petal_inbox_lone(&cell->inbox);
	int outcome;

	count(&t->counts.turns);
	if (letter == NULL || !is_plain(cell, letter) || cell->was_long ||
	    t->wary > 0 || cell->waiters != NULL ||
	    !petal_inbox_take_lone(&cell->inbox, letter))
		return is_left(cell) ? leave_alone(t, cell)
				     : go_through(t, cell, 0, 0);
	petal_store(&t->cell, (uintptr_t)cell, PETAL_RELAXED);
	outcome = handle_plain(t, cell, letter);
	petal_store(&t->cell, 0, PETAL_RELAXED);
	return outcome == 0 && petal_inbox_rest(&cell->inbox)
		       ? TURN_DONE
		       : go_through(t, cell, 1, outcome);
}
