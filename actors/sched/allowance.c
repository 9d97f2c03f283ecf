/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which actors still get a loan while the budget is used up. A fast source takes the whole budget,
 * and its buffers come back only if the actors that hold them can lend their own output:
 *
 *    source --[512]--> decoder --[2]--> encoder --[2]--> sink
 *
 * So an actor may have as many buffers out as its allowance, whatever the others have lent. A
 * stage, which is an actor that holds the loan of another one, starts with two. A source starts
 * with none. That is enough for any graph in which no actor waits for a third buffer of the same
 * lender.
 *
 * Other graphs, such as one that collects batches, would deadlock. A deadlock looks just like a
 * slow consumer, which must slow its lender down. So an allowance doubles only after its actor has
 * waited, and none of its buffers has come back meanwhile. The wait grows exponentially with the
 * memory that is at stake. An allowance stays, so a program pays for each wait once.
 *
 * Source: Parks, "Bounded Scheduling of Process Networks", 1995.
 */
#include <sys/param.h>

#include "actors/sched/buffer.h"

#define FIRST_ALLOWANCE 2u
/* Other processes give buffers back without a signal, so two in flight would be slow. */
#define WINDOW 32u
#define WINDOW_PARTS \
	8u /* all stages share one such part of the budget for this */
#define STAGE_WAIT_NS PETAL_MS(50)
#define SOURCE_WAIT_NS PETAL_S(1)
/* The wait doubles for each such part of the budget: that the actor has, and that is exceeded. */
#define OWN_PARTS 4u
#define EXCESS_PARTS 8u
#define DOUBLINGS_MAX 20u

static bool has_loan(const struct petal_letter *letter,
		     struct petal_address but_from)
{
	for (; letter != NULL; letter = letter->next)
		if (letter->flags & PETAL_LETTER_LOAN &&
		    !petal_address_equal(sched_lender_of(letter), but_from))
			return true;
	return false;
}

/* @looks_ahead: also in the inbox, which may be long. */
static bool is_stage(const struct thread *t, bool looks_ahead)
{
	const struct cell *cell = own_cell(t);
	const struct petal_address self = address_of(t->sched, cell);
	const struct petal_address nobody = { UINT64_MAX };

	return (t->letter != NULL && t->letter->flags & PETAL_LETTER_LOAN) ||
	       has_loan(cell->loans, self) ||
	       (looks_ahead && has_loan(cell->inbox.first, nobody));
}

bool sched_has_allowance(const struct thread *t)
{
	return own_cell(t) != NULL &&
	       (own_cell(t)->allowance > 0 || is_stage(t, false));
}

static uint64_t parts_of_budget(const struct sched_loans *loans,
				struct sched_usage usage, unsigned parts)
{
	return MAX(usage.count * parts / CHANNEL_BUDGET_BUFFERS,
		   usage.bytes * parts / loans->budget_bytes);
}

/* How long the actor has been refused with the same number of buffers out. */
static uint64_t waited_ns(struct cell *cell, uint32_t count, uint64_t now_ns)
{
	const uint32_t now_ms = (uint32_t)(now_ns / PETAL_MS(1));

	if (cell->refused_with != count + 1) {
		cell->refused_with = (uint16_t)(count + 1);
		cell->refused_ms = now_ms;
	}
	return PETAL_MS(now_ms - cell->refused_ms);
}

/* Return: whether a wait of @wait_ns is over. Allowances grow one at a time. */
static bool has_waited(struct thread *t, uint32_t count, uint64_t wait_ns)
{
	const uint64_t now_ns = now_of(t);
	const uint64_t so_far_ns = MIN(waited_ns(own_cell(t), count, now_ns),
				       now_ns - t->sched->loans->raised_ns);

	if (so_far_ns >= wait_ns)
		return true;
	t->allowance_ns = MIN(t->allowance_ns, now_ns + wait_ns - so_far_ns);
	return false;
}

static bool raise_allowance(struct thread *t, struct sched_usage own)
{
	struct sched_loans *loans = t->sched->loans;
	struct cell *cell = own_cell(t);
	uint64_t doublings = parts_of_budget(loans, own, OWN_PARTS);
	bool is_source;

	if (!has_waited(t, own.count, STAGE_WAIT_NS))
		return false;
	is_source = !is_stage(t, true);
	/* A source with a large part of the budget is what the budget has to stop. */
	if (is_source && doublings > 0)
		return false;
	doublings += parts_of_budget(
		loans,
		sched_usage_of_budget(loans, is_source ? BUDGET_SOURCES
						       : BUDGET_STAGES),
		EXCESS_PARTS);
	if (!has_waited(t, own.count,
			(is_source ? SOURCE_WAIT_NS : STAGE_WAIT_NS)
				<< MIN(doublings, DOUBLINGS_MAX)))
		return false;
	cell->allowance = (uint16_t)MAX(FIRST_ALLOWANCE, 2 * own.count);
	loans->raised_ns = now_of(t);
	return true;
}

static bool fits_window(struct sched_loans *loans, struct sched_usage own,
			uint32_t length)
{
	struct sched_usage all;

	if (own.count >= WINDOW)
		return false;
	all = sched_usage_of_budget(loans, BUDGET_STAGES);
	all.bytes += length;
	return parts_of_budget(loans, all, WINDOW_PARTS) == 0;
}

enum buffer_budget sched_find_allowance(struct thread *t, uint32_t length)
{
	struct sched_loans *loans = t->sched->loans;
	const struct cell *cell = own_cell(t);
	const struct sched_usage own =
		sched_usage_of_lender(loans, address_of(t->sched, cell));

	if (is_stage(t, false) &&
	    (own.count < FIRST_ALLOWANCE || fits_window(loans, own, length)))
		return BUDGET_STAGES;
	/* No actor gets more than the budget. */
	if (own.count >= CHANNEL_BUDGET_BUFFERS ||
	    (own.count >= FIRST_ALLOWANCE &&
	     own.bytes + length > loans->budget_bytes))
		return BUDGET_LENT;
	if (own.count >= cell->allowance && !raise_allowance(t, own))
		return BUDGET_LENT;
	return is_stage(t, true) ? BUDGET_STAGES : BUDGET_SOURCES;
}
