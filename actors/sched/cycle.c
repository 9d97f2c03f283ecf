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
 *   wait, loans go ahead. allowance.c grants the buffers for that one message.
 *
 * Long copies must not use up the other process's buffers, so they stop at a flag that rations
 * them. But each copy in the sender's inbox is a credit for one more, and then goes ahead.
 */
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

static bool is_from(const struct petal_letter *letter,
		    struct petal_address sender)
{
	return petal_address_equal(letter->from, sender) &&
	       !is_forwarded_request(letter);
}

/* Return: the sender's last loan that may go ahead, or NULL. */
static const struct petal_letter *last_loan(const struct petal_letter *letter,
					    struct petal_address sender)
{
	const struct petal_letter *last = NULL;
	bool has_forwarded = false;

	for (; letter != NULL; letter = letter->next) {
		has_forwarded |= is_forwarded_request(letter);
		if (!is_loan(letter) || !is_from(letter, sender))
			continue;
		/* One of those requests may be an earlier message of the sender. */
		if (has_forwarded && letter->flags & PETAL_LETTER_FORWARDED)
			break;
		last = letter;
	}
	return last;
}

static bool hasten(struct petal_inbox *inbox, struct petal_address sender)
{
	const struct petal_letter *last = last_loan(inbox->first, sender);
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

/* Answers are the most likely to close a cycle. */
static const struct petal_letter *find_loan(const struct cell *cell,
					    struct petal_address last)
{
	const struct petal_letter *first = NULL;

	for (const struct petal_letter *letter = cell->inbox.first;
	     letter != NULL; letter = letter->next) {
		if (is_loan(letter) && letter->flags & PETAL_LETTER_ANSWER)
			return letter;
		if (first == NULL && is_loan(letter) &&
		    !is_forwarded_request(letter) && !is_from(letter, last))
			first = letter;
	}
	return first;
}

bool sched_hasten_loans(struct cell *cell, struct petal_address last)
{
	const struct petal_letter *loan = find_loan(cell, last);

	return loan != NULL && hasten(&cell->inbox, loan->from);
}

/* Another process does not tell whether its lender starves. */
bool sched_closes_cycle(const struct thread *t)
{
	const struct cell *cell = own_cell(t), *lender;
	const struct petal_letter *loan =
		t->letter != NULL ? find_loan(cell, t->letter->from) : NULL;
	struct petal_letter *next = cell->inbox.first;

	if (loan == NULL)
		return false;
	lender = cell_of(t->sched, share_in(loan).buffer->lender);
	if (lender != NULL && !is_starved(lender))
		return false;
	while (next != NULL &&
	       (next->type != t->letter->type || is_from(next, loan->from)))
		next = next->next;
	if (next != NULL)
		next->flags |= PETAL_LETTER_HELD;
	return true;
}

/* ---- passing a limit ---- */

/* The messages of a channel and short copies take no part of a budget. */
static bool has_buffer(const struct petal_letter *letter)
{
	return is_loan(letter) &&
	       (share_in(letter).buffer->kind == BUFFER_SHARED ||
		share_in(letter).buffer->kind == BUFFER_PRIVATE);
}

bool sched_holds_up_loans(const struct thread *t)
{
	const struct cell *cell = own_cell(t);
	const struct petal_letter *letter;

	if (cell == NULL)
		return false;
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
			hasten(&cell->inbox, letter->from);
			return true;
		}
	}
	return false;
}
