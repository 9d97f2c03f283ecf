/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps loans flowing in cycles. Plain messages never deadlock there, because an actor whose inbox
 * is full may exceed the limit of another inbox. Loans add two waits that this rule does not see:
 *
 *    feeder --> [job][job][reply][job] client --[loans]--> server
 *                           ^--------------------------------'
 *
 * - The client waits for a buffer, and the server for room in the client's inbox. The server's own
 *   inbox is not full, because the budget ends first. So an actor that holds up loans may exceed
 *   the limit of a starved actor. A gate's flags tell other processes which actors starve.
 * - The buffers lie in replies, behind the backlog that needs them. So after a message that had to
 *   wait, replies go ahead. allowance.c grants the buffers for that one message.
 *
 * Nobody knows the graph, so replies are guessed (enum sched_trust). The inputs of a muxer look
 * like replies, too. So the trust falls when a guess was wrong, and rises after a stall. A plain
 * reply counts only while the actor has handles, which it may release then.
 *
 * Long copies must not use up the other process's buffers, so they stop at a flag that rations
 * them. But each copy in the sender's inbox is a credit for one more, and then goes ahead.
 */
#include <sys/param.h>

#include "actors/sched/buffer.h"

static bool is_loan(const struct petal_letter *letter)
{
	return letter != NULL && letter->flags & PETAL_LETTER_LOAN;
}

/* ---- going ahead ---- */

static bool is_forwarded_request(const struct petal_letter *letter)
{
	return letter->flags & PETAL_LETTER_FORWARDED && letter->request != 0 &&
	       !(letter->flags & PETAL_LETTER_ANSWER);
}

/* A successor with a kept inbox is the same sender. */
static bool is_from(const struct petal_letter *letter,
		    struct petal_address sender)
{
	return petal_address_index(letter->from) ==
		       petal_address_index(sender) &&
	       petal_address_gate(letter->from) == petal_address_gate(sender) &&
	       !is_forwarded_request(letter);
}

static bool is_marked_reply(const struct petal_letter *letter)
{
	return letter->flags & (PETAL_LETTER_ANSWER | PETAL_LETTER_REPLY);
}

static bool may_release(const struct cell *cell,
			const struct petal_letter *letter)
{
	return cell->loans != NULL && is_marked_reply(letter);
}

static bool frees_buffer(const struct cell *cell,
			 const struct petal_letter *letter)
{
	return is_loan(letter) || may_release(cell, letter);
}

void sched_mark(const struct thread *t, struct petal_address to,
		struct petal_letter *letter)
{
	struct cell *cell = own_cell(t);

	if (cell == NULL)
		return;
	if (petal_address_equal(to, t->lender))
		letter->flags |= PETAL_LETTER_REPLY;
	if (cell->has_forwarded && (is_loan(letter) || is_marked_reply(letter)))
		letter->flags |= PETAL_LETTER_FORWARDED;
	if (is_loan(letter))
		cell->refused_with = 0;
}

/* Return: the sender's last letter that frees a buffer and may go ahead, or NULL. */
static const struct petal_letter *last_to_hasten(const struct cell *cell,
						 struct petal_address sender)
{
	const struct petal_letter *last = NULL;
	bool has_forwarded = false;

	for (const struct petal_letter *letter = cell->inbox.first;
	     letter != NULL; letter = letter->next) {
		has_forwarded |= is_forwarded_request(letter);
		if (!frees_buffer(cell, letter) || !is_from(letter, sender))
			continue;
		/* One of those requests may be an earlier message of the sender. */
		if (has_forwarded && letter->flags & PETAL_LETTER_FORWARDED)
			break;
		last = letter;
	}
	return last;
}

static bool hasten(struct cell *cell, struct petal_address sender)
{
	const struct petal_letter *last = last_to_hasten(cell, sender);
	struct petal_inbox *inbox = &cell->inbox;
	struct petal_letter *ahead = NULL, **ahead_end = &ahead;
	struct petal_letter **link = &inbox->first, *letter = NULL;

	if (last == NULL)
		return false;
	while (letter != last) {
		letter = *link;
		if (!is_from(letter, sender)) {
			link = &letter->next;
			continue;
		}
		if (letter->type < PETAL_RECORD_TYPE_OURS)
			letter->flags =
				(letter->flags & (uint16_t)~PETAL_LETTER_HELD) |
				PETAL_LETTER_HASTENED;
		*link = letter->next;
		*ahead_end = letter;
		ahead_end = &letter->next;
	}
	if (*link == NULL)
		inbox->end = link == &inbox->first ? ahead_end : link;
	*ahead_end = inbox->first;
	inbox->first = ahead;
	return true;
}

static bool is_like(const struct petal_letter *letter, struct sched_job job)
{
	return letter->type == job.type && is_loan(letter) == job.is_loan;
}

static enum sched_trust trust_for(const struct petal_letter *letter,
				  struct sched_job job)
{
	if (is_marked_reply(letter))
		return TRUST_MARKED;
	return is_like(letter, job) ? TRUST_ANY : TRUST_UNLIKE;
}

/* The messages of the job's own sender go ahead only if they answer a request. */
static const struct petal_letter *find_reply(const struct cell *cell,
					     struct sched_job job,
					     enum sched_trust trust)
{
	const struct petal_letter *best = NULL;

	for (const struct petal_letter *letter = cell->inbox.first;
	     letter != NULL; letter = letter->next) {
		if (!frees_buffer(cell, letter) ||
		    is_forwarded_request(letter) ||
		    (is_from(letter, job.from) &&
		     !(letter->flags & PETAL_LETTER_ANSWER)) ||
		    trust_for(letter, job) > trust)
			continue;
		best = letter;
		trust = trust_for(letter, job);
		if (trust == TRUST_MARKED)
			break;
		trust--;
	}
	return best;
}

bool sched_hasten_replies(struct cell *cell, struct sched_job job)
{
	const struct petal_letter *reply = find_reply(cell, job, cell->trust);

	return reply != NULL && hasten(cell, reply->from);
}

/* Another process does not tell whether its lender starves. */
bool sched_closes_cycle(const struct thread *t, enum sched_trust trust)
{
	struct cell *cell = own_cell(t);
	const struct sched_job job = job_of(t->letter);
	const struct petal_letter *reply = find_reply(cell, job, trust);
	struct petal_letter *next = cell->inbox.first;
	const struct cell *lender;

	if (reply == NULL)
		return false;
	lender = is_loan(reply)
			 ? cell_of(t->sched, share_in(reply).buffer->lender)
			 : NULL;
	if (lender != NULL && hunger_of(lender) == 0 &&
	    !may_release(cell, reply))
		return false;
	cell->trust = MAX(cell->trust, trust_for(reply, job)) & 3;
	while (next != NULL &&
	       (!is_like(next, job) || is_from(next, reply->from)))
		next = next->next;
	if (next != NULL)
		next->flags |= PETAL_LETTER_HELD;
	return true;
}

/* ---- passing a limit ---- */

/* The messages of a channel have a backpressure of their own. */
static bool has_buffer(const struct petal_letter *letter)
{
	return is_loan(letter) && share_in(letter).buffer->kind != BUFFER_INPUT;
}

static bool holds_up_loans(const struct thread *t)
{
	const struct cell *cell = own_cell(t);
	const struct petal_letter *letter;

	if (has_buffer(t->letter))
		return true;
	for (letter = cell->loans; letter != NULL; letter = letter->next)
		if (has_buffer(letter) &&
		    !petal_address_equal(share_in(letter).buffer->lender,
					 letter->from))
			return true;
	letter = cell->inbox.first;
	while (letter != NULL && !has_buffer(letter))
		letter = letter->next;
	return letter != NULL;
}

bool sched_is_crowded(const struct petal_sched *sched, const struct cell *cell)
{
	return petal_inbox_waiting(&cell->inbox) >=
	       (uint64_t)sched->options.inbox_max << hunger_of(cell);
}

/* A message back to the sender of the present loan is certain to close a cycle. */
bool sched_may_crowd(const struct thread *t, struct petal_address to,
		     bool is_crowded)
{
	return own_cell(t) != NULL &&
	       ((petal_address_equal(to, t->lender) && has_buffer(t->letter)) ||
		(!is_crowded && holds_up_loans(t)));
}

static bool is_long_copy(const struct petal_letter *letter)
{
	return is_loan(letter) &&
	       share_in(letter).buffer->budget == BUDGET_RECEIVED;
}

static bool spend_credit(const struct petal_letter *letter)
{
	return is_long_copy(letter) &&
	       petal_swap(&share_in(letter).buffer->is_spent, 1,
			  PETAL_RELAXED) == 0;
}

bool sched_spend_credit(struct thread *t, struct petal_address to)
{
	struct cell *cell = own_cell(t);

	if (cell == NULL || t->letter == NULL)
		return false;
	if (petal_address_equal(t->letter->from, to) && spend_credit(t->letter))
		return true;
	/* The copies of a stage come from upstream, unless they come from @to. */
	for (const struct petal_letter *letter = cell->inbox.first;
	     letter != NULL; letter = letter->next) {
		if ((petal_address_equal(letter->from, to) ||
		     !is_long_copy(t->letter)) &&
		    spend_credit(letter)) {
			hasten(cell, letter->from);
			return true;
		}
	}
	return false;
}
