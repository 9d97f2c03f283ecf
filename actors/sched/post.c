/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Messages that actors send. The sender writes a letter, and puts it into the
 * inbox. If the receiver was idle, the sender makes it run. The inbox or the
 * memory may be full, or the receiver may have ended. Then the sender gets an
 * error, and nothing is sent.
 *
 * A request has a letter of its own, with its deadline, until the answer comes.
 * An actor has one alarm for all of its requests. The alarm turns each request
 * that is past its deadline into a message.
 */
#include <errno.h>
#include <string.h>

#include "actors/sched/private.h"

#define CALL_NS PETAL_MS(1) /* how often others are woken for memory */

static bool has_room(const struct petal_sched *sched, const struct cell *cell,
		     uint32_t reserved)
{
	return petal_inbox_waiting(&cell->inbox) + reserved <
	       sched->options.inbox_max;
}

bool sched_is_full(const struct petal_sched *sched, const struct cell *cell)
{
	return !has_room(sched, cell,
			 petal_load(&cell->woken, PETAL_RELAXED) &
				 CELL_WOKEN_MASK);
}

/*
 * Whether the sender may exceed the bound of an inbox, because its own inbox is
 * full. Otherwise two actors that write to each other could wait forever.
 */
bool sched_may_go_beyond(const struct thread *t)
{
	return own_cell(t) != NULL && !has_room(t->sched, own_cell(t), 0);
}

int sched_may_put(struct thread *t, struct petal_address to,
		  const struct cell *cell, uint32_t type)
{
	if (cell == NULL && is_outside(to))
		return sched_gate_may(t, to, type);
	if (cell == NULL)
		return sched_absent(t->sched, to) == -ESRCH
			       ? -ESRCH
			       : sched_refuse(t, (struct petal_address){ 0 });
	if (petal_address_equal(t->pass, to) && has_room(t->sched, cell, 0)) {
		t->pass.word = 0;
		return 0;
	}
	if (!sched_is_full(t->sched, cell) || sched_may_go_beyond(t) ||
	    (hunger_of(cell) > 0 &&
	     sched_may_crowd(t, to, type, filter_of(cell),
			     sched_is_crowded(t->sched, cell))))
		return 0;
	sched_wait_with_debts(&t->sched->letters, own_cell(t), cell);
	return sched_refuse(t, to);
}

/* @share: the message's struct sched_share; NULL: it is no loan. */
static int may_put_share(struct thread *t, struct petal_address to,
			 const struct cell *cell, uint32_t type,
			 const void *share)
{
	int err;

	t->share = share;
	err = sched_may_put(t, to, cell, type);
	t->share = NULL;
	return err;
}

static struct petal_letter *borrow(struct thread *t, uint32_t length)
{
	struct sched_debt debt = { .receiver = t->receiver,
				   .is_message = t->sends || t->answers,
				   .is_answer = t->answers };

	if (t->letter == NULL && !t->answers)
		return NULL;
	if (t->letter != NULL &&
	    petal_letter_size(t->letter->length) == petal_letter_size(length))
		debt.pledge = t->letter;
	return petal_letter_borrow(&t->sched->letters, length, own_cell(t),
				   debt);
}

/*
 * Gets free letters back from other threads, even from sleeping ones, and from
 * those of the program.
 */
void sched_call_for_letters(struct thread *t)
{
	struct petal_sched *sched = t->sched;
	uint64_t now_ns = now_of(t);

	if (t != &sched->outside &&
	    pthread_mutex_trylock(&sched->outside_lock) == 0) {
		petal_letter_share(&sched->letters, &sched->outside.letters);
		pthread_mutex_unlock(&sched->outside_lock);
	}
	if (now_ns - t->called_ns < CALL_NS)
		return;
	t->called_ns = now_ns;
	petal_doorbell_ring(sched->bell, PETAL_DOORBELL_ALL);
}

static struct petal_letter *overdraw(struct thread *t, uint32_t length)
{
	if (!t->overdraws && !t->receives)
		return NULL;
	return petal_letter_overdraw(
		&t->sched->letters, length,
		t->overdraws
			? UINT64_MAX
			: OVERDRAFT_PEERS_BYTES + sched_gates_credit(t->sched));
}

struct petal_letter *sched_find_letter(struct thread *t, uint32_t length)
{
	struct petal_letter *letter = overdraw(t, length);

	if (letter == NULL)
		letter = sched_overdraw_for_drainer(t, length);
	if (letter == NULL)
		letter = borrow(t, length);
	if (letter == NULL)
		sched_call_for_letters(t);
	return letter;
}

/* @more: additional bytes at the end. */
static inline int write_letter(struct thread *t, uint32_t type,
			       const void *bytes, uint32_t length,
			       uint32_t more, struct petal_letter **ret_letter)
{
	struct petal_letter *letter = petal_letter_take(
		&t->sched->letters, &t->letters, length + more);
	const struct cell *own = own_cell(t);

	if (letter == NULL)
		letter = sched_find_letter(t, length + more);
	if (letter == NULL) {
		sched_refuse(t, (struct petal_address){ 0 });
		return -EAGAIN;
	}
	if (length > 0)
		memcpy(letter->bytes, bytes, length);
	letter->type = type;
	letter->flags = t->marks;
	if (own != NULL)
		letter->from = address_of(t->sched, own);
	*ret_letter = letter;
	return 0;
}

int sched_write(struct thread *t, uint32_t type, const void *bytes,
		uint32_t length, struct petal_letter **ret_letter)
{
	return write_letter(t, type, bytes, length, 0, ret_letter);
}

int sched_write_with(struct thread *t, const struct petal_trace *trace,
		     uint32_t type, const void *bytes, uint32_t length,
		     struct petal_letter **ret_letter)
{
	int err = write_letter(t, type, bytes, length, sizeof(*trace),
			       ret_letter);

	if (err < 0)
		return err;
	(*ret_letter)->flags |= PETAL_LETTER_TRACED;
	memcpy((*ret_letter)->bytes + length, trace, sizeof(*trace));
	return 0;
}

int sched_check(uint32_t type, uint32_t length)
{
	if (type >= PETAL_RECORD_TYPE_OURS)
		return -EINVAL;
	return length > PETAL_SCHED_LENGTH_MAX ? -EMSGSIZE : 0;
}

RARE int sched_send(struct petal_sched *sched, struct petal_address to,
		    uint32_t type, const void *bytes, uint32_t length,
		    bool is_loan)
{
	struct petal_letter *letter;
	int err = sched_check(type, length);
	struct cell *cell;
	struct thread *t;

	if (err < 0)
		return err;
	t = enter(sched);
	cell = reach(sched, &to);
	err = may_put_share(t, to, cell, type, is_loan ? bytes : NULL);
	if (err == 0)
		err = write_to(t, cell, type, bytes, length, is_loan, &letter);
	if (err == 0) {
		sched_mark(t, to, letter);
		post(t, cell, to, letter);
	}
	leave(t);
	return err;
}

/* Copies up to 16 bytes without a call. */
static inline void copy_short(uint8_t *to, const uint8_t *from, uint32_t length)
{
	if (length >= 8) {
		memcpy(to, from, 8);
		memcpy(to + length - 8, from + length - 8, 8);
	} else if (length >= 4) {
		memcpy(to, from, 4);
		memcpy(to + length - 4, from + length - 4, 4);
	} else if (length > 0) {
		to[0] = from[0];
		to[length / 2] = from[length / 2];
		to[length - 1] = from[length - 1];
	}
}

/* Most sends are short messages of a behaviour, to an actor of this process that has room. */
int petal_sched_send(struct petal_sched *sched, struct petal_address to,
		     uint32_t type, const void *bytes, uint32_t length)
{
	struct thread *t = sched_thread;
	struct cell *cell = cell_of(sched, to);
	struct petal_letter *letter;

	if (t == NULL || t->sched != sched || cell == NULL ||
	    type >= PETAL_RECORD_TYPE_OURS ||
	    length > PETAL_LETTER_LENGTH_SHORT || t->traces ||
	    t->pass.word != 0 || t->lender.word != 0 ||
	    t->letters.open[0].count == 0 || own_cell(t) == NULL ||
	    own_cell(t)->loans != NULL || sched_is_full(sched, cell))
		return sched_send(sched, to, type, bytes, length, false);
	letter = petal_letter_pop(&t->letters.open[0], length);
	copy_short(letter->bytes, bytes, length);
	letter->type = type;
	letter->flags = t->marks;
	letter->from = address_of(sched, own_cell(t));
	put(t, cell, to, letter);
	return 0;
}

struct petal_address petal_sched_self(const struct petal_sched *sched)
{
	const struct thread *t = behaving(sched);

	return t == NULL ? (struct petal_address){ 0 }
			 : address_of(sched, own_cell(t));
}

/*
 * Whether the request came from a third process. Its address here means nothing
 * to the receiver's process.
 */
static bool is_stranger(struct petal_address to,
			const struct petal_letter *letter)
{
	return letter->request != 0 && !(letter->flags & PETAL_LETTER_CLOSED) &&
	       is_outside(to) && is_outside(letter->from) &&
	       petal_address_gate(to) != petal_address_gate(letter->from);
}

int petal_sched_forward(struct petal_sched *sched, struct petal_address to,
			uint32_t type)
{
	struct thread *t = behaving(sched);
	struct cell *cell = reach(sched, &to);
	struct petal_letter *letter;
	const void *share;
	bool puts_off;
	int err;

	if (t == NULL || t->letter == NULL || type >= PETAL_RECORD_TYPE_OURS)
		return -EINVAL;
	puts_off = cell == own_cell(t) &&
		   sched_inherits(sched, cell, t->letter);
	share = t->letter->flags & PETAL_LETTER_LOAN ? t->letter->bytes : NULL;
	err = is_stranger(to, t->letter)
		      ? -EXDEV
		      : may_put_share(t, to, cell, type, share);
	if (err == 0 && cell == NULL && share != NULL)
		err = sched_may_share(t, to, t->letter);
	if (err == 0 && t->traces) {
		begin_message(t, cell);
		err = sched_trace_letter(t, &t->letter);
		end_message(t);
	}
	if (err < 0)
		return err;
	letter = t->letter;
	t->letter = NULL;
	if (letter->flags & PETAL_LETTER_LOAN && cell != own_cell(t))
		sched_note_fate(letter, FATE_FORWARDED);
	/*
	 * Hide the letter until it is delivered. For another process it was
	 * copied at once. The letter of a loan has no message.
	 */
	if (cell != NULL && share == NULL)
		petal_letter_hide(letter);
	readdress(t, cell, letter);
	/*
	 * A request keeps its sender, who gets the answer, no matter from which
	 * actor. An answer is not a request any more.
	 */
	if (letter->flags & PETAL_LETTER_CLOSED) {
		letter->request = 0;
		letter->deadline_ns = 0;
	}
	if (letter->request == 0)
		letter->from = address_of(sched, own_cell(t));
	letter->type = type;
	letter->tries = 0;
	letter->flags &= PETAL_LETTER_TRACED | PETAL_LETTER_LOAN;
	if (letter->request != 0)
		set_sender(letter, address_of(sched, own_cell(t)));
	sched_mark(t, to, letter);
	if (puts_off)
		letter->flags |= PETAL_LETTER_PUT_OFF;
	post(t, cell, to, letter);
	return 0;
}

/* ---- requests ---- */

/*
 * The content of an alarm: when it is due, and when the next later alarm is
 * due; 0: there is none.
 */
struct alarm {
	uint64_t at_ns, later_ns;
};

static bool needs_alarm(const struct cell *cell, uint64_t at_ns)
{
	return at_ns != PETAL_CLOCK_NEVER &&
	       (cell->alarm_ns == 0 || cell->alarm_ns > at_ns);
}

static void start_alarm(struct thread *t, struct cell *cell,
			struct petal_letter *letter, uint64_t at_ns)
{
	const struct alarm alarm = { at_ns, cell->alarm_ns };

	memcpy(letter->bytes, &alarm, sizeof(alarm));
	letter->deadline_ns = at_ns;
	letter->flags = PETAL_LETTER_URGENT;
	sched_add_timer(t, letter, now_of(t));
	cell->alarm_ns = at_ns;
}

static int set_alarm(struct thread *t, struct cell *cell, uint64_t at_ns)
{
	static const struct alarm none;
	struct petal_letter *letter;
	int err;

	if (!needs_alarm(cell, at_ns))
		return 0;
	err = sched_write(t, TYPE_ALARM, &none, sizeof(none), &letter);
	if (err == 0)
		start_alarm(t, cell, letter, at_ns);
	return err;
}

int petal_sched_until(struct petal_sched *sched, uint64_t deadline_ns)
{
	struct thread *t = behaving(sched);

	if (t == NULL)
		return -EINVAL;
	t->awaited_ns = deadline_ns;
	return 0;
}

/*
 * The deadline for the answer. If the actor works on a request, this is at most
 * the deadline of that request, because nobody waits any longer.
 */
static uint64_t answer_by(uint64_t now_ns, uint64_t timeout_ns,
			  uint64_t awaited_ns)
{
	uint64_t until_ns = petal_clock_after_ns(now_ns, timeout_ns);

	return awaited_ns != 0 && awaited_ns < until_ns ? awaited_ns : until_ns;
}

/*
 * Numbers wrap around, and skip 0. A request that is still open after all
 * numbers were used keeps its number. It moves to the newest ones, so that all
 * are in order again.
 */
static uint32_t next_request(struct cell *cell)
{
	for (;;) {
		cell->requests += cell->requests == UINT32_MAX ? 2 : 1;
		if (cell->asked == NULL ||
		    cell->asked->next->request != cell->requests)
			return cell->requests;
		cell->asked = cell->asked->next;
	}
}

static int try_ask(struct thread *t, uint64_t now_ns, struct petal_address to,
		   uint32_t type, const void *bytes, uint32_t length,
		   bool is_loan, uint64_t timeout_ns, uint32_t *ret_request)
{
	struct cell *cell = reach(t->sched, &to), *own = own_cell(t);
	struct petal_letter *letter, *asked;
	int err = sched_check(type, length);
	uint64_t awaited_ns, until_ns;

	if (err == 0)
		err = may_put_share(t, to, cell, type, is_loan ? bytes : NULL);
	if (err < 0)
		return err;
	if (write_message(t, PETAL_SCHED_TIMEOUT, NULL, 0, &asked) < 0)
		return -ENOMEM;
	/* A request without a time limit is for the actor itself. */
	awaited_ns = timeout_ns == PETAL_CLOCK_NEVER ? 0 : t->awaited_ns;
	until_ns = answer_by(now_ns, timeout_ns, awaited_ns);
	/* A borrowed request passes the right to borrow on, so it comes last. */
	err = set_alarm(t, own, until_ns);
	t->asks = true;
	if (err == 0)
		err = write_to(t, cell, type, bytes, length, is_loan, &letter);
	t->asks = false;
	if (err < 0) {
		drop_letter(t, asked);
		return -ENOMEM;
	}
	asked->request = next_request(own);
	asked->deadline_ns = until_ns;
	/*
	 * The sender is known, so this word is free. Until the answer it has
	 * the deadline of those for whom the actor works.
	 */
	asked->from.word = awaited_ns;
	asked->flags |= PETAL_LETTER_URGENT | PETAL_LETTER_CLOSED;
	letter->request = asked->request;
	letter->deadline_ns = until_ns;
	*ret_request = asked->request;
	petal_letter_chain(&own->asked, asked);
	sched_mark(t, to, letter);
	post(t, cell, to, letter);
	return 0;
}

int sched_try_ask(struct thread *t, uint64_t now_ns, struct petal_address to,
		  uint32_t type, const void *bytes, uint32_t length,
		  uint64_t timeout_ns, uint32_t *ret_request)
{
	return try_ask(t, now_ns, to, type, bytes, length, false, timeout_ns,
		       ret_request);
}

int sched_ask_share(struct thread *t, struct petal_address to, uint32_t type,
		    const void *share, uint32_t length, uint64_t timeout_ns,
		    uint32_t *ret_request)
{
	int err = try_ask(t, now_of(t), to, type, share, length, true,
			  timeout_ns, ret_request);

	return err == -ENOMEM ? -EAGAIN : err;
}

int sched_ask(struct thread *t, uint64_t now_ns, struct petal_address to,
	      uint32_t type, const void *bytes, uint32_t length,
	      uint64_t timeout_ns, uint32_t *ret_request)
{
	int err = sched_try_ask(t, now_ns, to, type, bytes, length, timeout_ns,
				ret_request);

	return err == -ENOMEM ? -EAGAIN : err;
}

int petal_sched_ask(struct petal_sched *sched, struct petal_address to,
		    uint32_t type, const void *bytes, uint32_t length,
		    uint64_t timeout_ns, uint32_t *ret_request)
{
	struct thread *t = behaving(sched);

	return t == NULL ? -EINVAL
			 : sched_ask(t, now_of(t), to, type, bytes, length,
				     timeout_ns, ret_request);
}

/*
 * After this answer, nobody waits for the actor. But if it has answered another
 * request than the one in work, that deadline stays.
 */
static void stop_waiting(struct thread *t, struct petal_address who,
			 uint32_t request)
{
	const struct petal_letter *mine = t->letter;

	if (mine && mine->request != 0 &&
	    !(mine->flags & PETAL_LETTER_CLOSED) &&
	    (mine->request != request || !petal_address_equal(mine->from, who)))
		return;
	t->awaited_ns = 0;
}

int sched_answer(struct petal_sched *sched, struct petal_address to,
		 uint32_t request, uint32_t type, const void *bytes,
		 uint32_t length, bool is_loan)
{
	int err = request == 0 ? -EINVAL : sched_check(type, length);
	struct cell *cell = cell_of(sched, to);
	struct petal_letter *letter;
	struct thread *t;

	if (err < 0 || !is_there(sched, to))
		return err < 0 ? err : -ESRCH;
	t = enter(sched);
	t->answers = true;
	err = write_to(t, cell, type, bytes, length, is_loan, &letter);
	t->answers = false;
	if (err == 0) {
		letter->request = request;
		letter->flags |= PETAL_LETTER_ANSWER;
		sched_mark(t, to, letter);
		post(t, cell, to, letter);
		stop_waiting(t, to, request);
	}
	leave(t);
	return err;
}

int petal_sched_answer(struct petal_sched *sched, struct petal_address to,
		       uint32_t request, uint32_t type, const void *bytes,
		       uint32_t length)
{
	return sched_answer(sched, to, request, type, bytes, length, false);
}

bool sched_close_request(struct thread *t, struct cell *cell, uint32_t request,
			 uint64_t *ret_awaited_ns)
{
	struct petal_letter *before = cell->asked;
	uint32_t age = cell->requests - request;

	if (before == NULL)
		return false;
	/*
	 * The oldest request comes first. So if the number is not here, only
	 * younger ones follow.
	 */
	while (cell->requests - before->next->request > age) {
		before = before->next;
		if (before == cell->asked)
			return false;
	}
	if (before->next->request != request)
		return false;
	*ret_awaited_ns = before->next->from.word;
	drop_letter(t, petal_letter_unchain(&cell->asked, before));
	return true;
}

int petal_sched_cancel(struct petal_sched *sched, uint32_t request)
{
	struct thread *t = behaving(sched);
	uint64_t unused;

	if (t == NULL)
		return -EINVAL;
	return sched_close_request(t, own_cell(t), request, &unused) ? 0
								     : -ENOENT;
}

bool sched_give_up(struct thread *t, struct cell *cell,
		   struct petal_letter *letter)
{
	uint64_t now_ns = now_of(t), next_ns = PETAL_CLOCK_NEVER;
	struct petal_letter *before = cell->asked, *newest = before;
	bool is_last = before == NULL;
	struct alarm alarm;

	memcpy(&alarm, letter->bytes, sizeof(alarm));
	if (cell->alarm_ns == alarm.at_ns)
		cell->alarm_ns = alarm.later_ns;
	/*
	 * Alarms of one tick come in any order. So this one has come already,
	 * or is the present one.
	 */
	if (cell->alarm_ns <= now_ns)
		cell->alarm_ns = 0;
	while (!is_last) {
		struct petal_letter *asked = before->next;

		is_last = asked == newest;
		if (asked->deadline_ns > now_ns) {
			if (asked->deadline_ns < next_ns)
				next_ns = asked->deadline_ns;
			before = asked;
			continue;
		}
		petal_letter_unchain(&cell->asked, before);
		asked->deadline_ns = asked->from.word;
		asked->from = address_of(t->sched, cell);
		asked->generation =
			petal_load(&cell->generation, PETAL_RELAXED);
		petal_inbox_add(&cell->inbox, asked);
	}
	if (!needs_alarm(cell, next_ns))
		return false;
	start_alarm(t, cell, letter, next_ns);
	return true;
}

void sched_forget(struct thread *t, struct cell *cell)
{
	while (cell->asked != NULL)
		drop_letter(t, petal_letter_unchain(&cell->asked, cell->asked));
}
