/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which actors still get a loan while the budget is used up. A fast source takes the whole budget,
 * and its buffers come back only if the actors that hold them can lend their own output:
 *
 *    source --[512]--> decoder --[32]--> encoder --[32]--> sink
 *
 * An actor that holds a loan is a stage. Stages share a reserve. The closer one is
 * to giving memory back, the more of the reserve it may use, so most graphs never wait for long.
 *
 * Other graphs, such as one that collects batches, would still deadlock. But a deadlock looks just
 * like a slow consumer, which must slow its lender down. So an actor that has waited, while none of
 * its buffers came back, gets an allowance: it may have so many out, whatever the others have lent.
 * The wait grows exponentially with the memory at stake. An allowance stays, so a program pays for
 * each wait once.
 *
 * In a cycle (cycle.c), a larger allowance would only fill the cycle further. There an actor is
 * rescued instead: it gets the buffers for its present message, and its next one is held until half
 * of its buffers are back. Meanwhile it is between two messages, so it can handle the replies.
 *
 * Source: Parks, "Bounded Scheduling of Process Networks", 1995.
 */
#include <sys/param.h>

#include "actors/sched/buffer.h"
#include "shm/mix.h"

#define PARTS 16u /* of the budget: the unit of all amounts here */

/* A stage may use the reserve up to a level that rises with its first buffers. */
#define LEVEL_FIRST 2u
#define LEVEL_BUFFERS 4u
#define LEVEL_DOWNSTREAM 5u /* more, if its input lies beyond the budget, too */

#define STAGE_WAIT_NS PETAL_MS(400)
#define SOURCE_WAIT_NS PETAL_S(1)
/* A wait is divided by the actor's backlog, up to this. */
#define BACKLOG_MAX 16u
/* A source with so many parts is what the budget has to stop. */
#define SOURCE_PARTS_MAX 4u

#define RESCUE_WAIT_NS PETAL_MS(32)
#define RESCUES_EACH_PART 256u /* buffers */
/* A keeper's wrong guesses must not make the waits for its true confirmations long. */
#define GUESSED_PARTS_MAX (3 * PARTS / 2)
#define COPY_WAIT_NS PETAL_MS(10)
#define SEARCHED_EACH_POLL 4096u /* letters */
#define HUNGER_MAX 12u

#define STAKE_PARTS_MIN 2u
#define STAKE_EACH_DOUBLING 8u
#define STAKE_MAX (PARTS * PARTS)
#define DOUBLINGS_MAX 24u
#define ALLOWANCE_MIN 2u
#define ALLOWANCE_MAX (UINT16_MAX / 8)

static bool has_loan(const struct petal_letter *letter)
{
	while (letter != NULL && !(letter->flags & PETAL_LETTER_LOAN))
		letter = letter->next;
	return letter != NULL;
}

/* The buffer of the present message, or NULL. */
static const struct sched_buffer *input_of(const struct thread *t)
{
	return t->letter != NULL && t->letter->flags & PETAL_LETTER_LOAN
		       ? share_in(t->letter).buffer
		       : NULL;
}

static bool is_request(const struct petal_letter *letter)
{
	return letter != NULL && letter->request != 0 &&
	       !(letter->flags & PETAL_LETTER_CLOSED);
}

/* @looks_ahead: also in the inbox, which may be long. */
static bool is_stage(const struct thread *t, bool looks_ahead)
{
	const struct cell *cell = own_cell(t);

	return input_of(t) != NULL || cell->loans != NULL ||
	       is_request(t->letter) || cell->is_server ||
	       (looks_ahead && has_loan(cell->inbox.first));
}

bool sched_has_allowance(const struct thread *t)
{
	return own_cell(t) != NULL &&
	       (own_cell(t)->allowance > 0 || is_stage(t, false));
}

/* A buffer counts as half a part at most, so that pipelines of the longest ones flow, too. */
static uint64_t parts_of(const struct sched_loans *loans,
			 struct sched_usage usage)
{
	return MAX(usage.count * PARTS / CHANNEL_BUDGET_BUFFERS,
		   MIN(usage.bytes * PARTS / loans->budget_bytes,
		       usage.count / 2));
}

bool sched_reserve_is_short(struct sched_loans *loans)
{
	return parts_of(loans, sched_usage_of_budget(loans, BUDGET_RESERVE)) >=
	       LEVEL_FIRST;
}

static bool may_use_reserve(const struct thread *t, struct sched_usage own)
{
	struct sched_loans *loans = t->sched->loans;
	const struct sched_buffer *input = input_of(t);
	uint32_t level = LEVEL_FIRST + MIN(own.count, LEVEL_BUFFERS);

	/* One part keeps a consumer in another process busy, which returns buffers silently. */
	if (!is_stage(t, false) ||
	    (own.count >= LEVEL_BUFFERS && parts_of(loans, own) > 0))
		return false;
	if (input != NULL && input->budget >= BUDGET_RESERVE)
		level += LEVEL_DOWNSTREAM;
	return parts_of(loans, sched_usage_of_budget(loans, BUDGET_RESERVE)) <
	       level;
}

/* How long the actor has been refused, while it has sent no loan and got no buffer back. */
static uint64_t waited_ns(struct cell *cell, uint32_t count, uint64_t now_ns)
{
	const uint32_t now_ms = (uint32_t)(now_ns / PETAL_MS(1));

	if (cell->refused_with == 0 || cell->refused_with > count + 1) {
		cell->refused_with = (uint16_t)(count + 1);
		cell->refused_ms = now_ms;
	}
	return PETAL_MS(now_ms - cell->refused_ms);
}

static uint32_t backlog_of(const struct cell *cell)
{
	return MIN(cell->inbox.count + 1, BACKLOG_MAX);
}

/*
 * Allowances grow one at a time, and the actor that holds up the most messages goes first.
 * @since_ns: no earlier time counts
 */
static bool has_waited(struct thread *t, uint32_t count, uint64_t since_ns,
		       uint64_t wait_ns)
{
	struct cell *cell = own_cell(t);
	const uint64_t now_ns = now_of(t);
	const uint64_t so_far_ns =
		MIN(waited_ns(cell, count, now_ns), now_ns - since_ns);

	wait_ns /= backlog_of(cell);
	if (so_far_ns >= wait_ns)
		return true;
	t->allowance_ns = MIN(t->allowance_ns, now_ns + wait_ns - so_far_ns);
	return false;
}

/* The product of the actor's parts and those of all grants. So small lenders go first. */
static uint64_t stake_of(const struct thread *t, struct sched_usage own,
			 enum buffer_budget budget)
{
	struct sched_loans *loans = t->sched->loans;
	const struct sched_usage all = sched_usage_of_budget(loans, budget);

	return MAX(parts_of(loans, own), STAKE_PARTS_MIN) *
	       MAX(all.count * PARTS / CHANNEL_BUDGET_BUFFERS,
		   all.bytes * PARTS / loans->budget_bytes);
}

static enum buffer_budget budget_for(const struct thread *t)
{
	return is_stage(t, true) ? BUDGET_STAGES : BUDGET_SOURCES;
}

static bool raise_allowance(struct thread *t, struct sched_usage own,
			    uint32_t length)
{
	struct sched_loans *loans = t->sched->loans;
	uint64_t since_ns = loans->raised_ns, wait_ns = STAGE_WAIT_NS;
	enum buffer_budget budget;

	if (!has_waited(t, own.count, since_ns, wait_ns))
		return false;
	budget = budget_for(t);
	if (budget == BUDGET_SOURCES) {
		if (parts_of(loans, own) >= SOURCE_PARTS_MAX ||
		    (own.count >= ALLOWANCE_MIN &&
		     own.bytes >=
			     loans->budget_bytes / PARTS * SOURCE_PARTS_MAX))
			return false;
		/* While the budget grants such loans, a source only has to wait for its turn. */
		if (loans->granted_length >= length)
			since_ns = MAX(since_ns, loans->granted_ns);
		/* A muxer waits for the source that has the fewest. */
		wait_ns = SOURCE_WAIT_NS * (1 + own.count / 2);
	}
	wait_ns <<= MIN(stake_of(t, own, budget) / STAKE_EACH_DOUBLING,
			DOUBLINGS_MAX);
	if (!has_waited(t, own.count, since_ns, wait_ns))
		return false;
	own_cell(t)->allowance =
		(uint16_t)MIN(MAX(ALLOWANCE_MIN, 2 * own.count), ALLOWANCE_MAX);
	loans->raised_ns = now_of(t);
	return true;
}

/* Doubles with each quarter of a budget. */
static uint64_t grown_ns(uint64_t wait_ns, uint64_t parts)
{
	return wait_ns << MIN(parts / (PARTS / 4), DOUBLINGS_MAX);
}

/* One message may need many buffers, and short ones cost little. */
static uint64_t rescued_parts(struct sched_loans *loans, uint32_t more_bytes)
{
	const struct sched_usage all =
		sched_usage_of_budget(loans, BUDGET_RESCUES);

	return MAX(all.count / RESCUES_EACH_PART,
		   (all.bytes + more_bytes) * PARTS / loans->budget_bytes);
}

/* A stuck actor is polled for good, so it searches a long inbox only now and then. */
static bool may_search(const struct thread *t)
{
	return t->sched->options.threads == 0 ||
	       petal_mix(now_of(t)) %
			       (own_cell(t)->inbox.count / SEARCHED_EACH_POLL +
				1) ==
		       0;
}

static bool has_stalled(struct thread *t, uint32_t count, uint32_t added)
{
	return has_waited(t, count, 0,
			  grown_ns(STALL_NS, added) * backlog_of(own_cell(t)));
}

/* A guessed reply that needs buffers itself was probably a job. */
static enum sched_trust trust_of(struct thread *t, uint32_t count,
				 uint32_t added)
{
	struct cell *cell = own_cell(t);

	if (sched_has_guessed_wrong(t))
		cell->trust = TRUST_MARKED;
	return has_stalled(t, count, added) ? TRUST_ANY : cell->trust;
}

/* Whether it is a keeper, and no other actor can return most of its @count buffers. */
static bool is_self_bound(const struct thread *t, uint32_t count)
{
	return filter_of(own_cell(t)) != 0 && t->jobs.kept > count / 2;
}

/*
 * A keeper whose message takes ever more buffers, say for all input of a socket, never comes to its
 * confirmations. So that message is held like the next one, and they come between two of its tries.
 */
static bool splits(struct thread *t, uint32_t count, uint32_t added,
		   uint64_t parts)
{
	struct cell *cell = own_cell(t);

	if (!is_self_bound(t, count) || t->jobs.taken <= t->jobs.kept / 2 ||
	    keeper_may_confirm(t, t->letter) ||
	    t->letter->flags & (PETAL_LETTER_URGENT | PETAL_LETTER_CLOSED |
				PETAL_LETTER_REPLY) ||
	    !(cell->splits ||
	      (added > count / 2 &&
	       (parts >= PARTS || added >= 2 * CHANNEL_BUDGET_BUFFERS))) ||
	    !sched_has_reply(t))
		return false;
	cell->splits = true;
	t->letter->flags |= PETAL_LETTER_HELD;
	t->allowance_ns = now_of(t);
	return true;
}

/* The actor waits for each doubling of its rescued buffers, and for each part that they add. */
static bool rescue(struct thread *t, struct sched_usage own, uint32_t length)
{
	struct sched_loans *loans = t->sched->loans;
	struct cell *cell = own_cell(t);
	const uint32_t unrescued = MIN(cell->unrescued, own.count);
	const uint32_t added = own.count - unrescued;
	const uint64_t parts = rescued_parts(loans, 0);
	enum sched_trust trust;

	if (t->letter == NULL)
		return false;
	keeper_wait(t, own.count, waited_ns(cell, own.count, now_of(t)));
	if (splits(t, own.count, added, parts))
		return false;
	if (((added & (added - 1)) == 0 ||
	     rescued_parts(loans, length) > parts) &&
	    (!has_waited(t, own.count, 0, grown_ns(RESCUE_WAIT_NS, parts)) ||
	     !may_search(t)))
		return false;
	trust = trust_of(t, own.count, added);
	if (!sched_closes_cycle(t, trust, parts < PARTS) &&
	    !sched_handles_reply(t, trust) &&
	    !(parts < GUESSED_PARTS_MAX && is_self_bound(t, own.count) &&
	      keeper_may_confirm(t, t->letter)))
		return false;
	/* sched_note_loan() adds one. */
	cell->unrescued = (uint16_t)(MAX(unrescued, 1) - 1);
	if (cell->allowance == 0)
		cell->allowance = ALLOWANCE_MIN;
	return true;
}

/*
 * A slow consumer looks like a cycle that nobody has seen. So each doubling of the inbox takes four
 * times as long as the one before, and a stall for a start, unless such a cycle is likely.
 */
void sched_starve(struct thread *t, uint32_t count)
{
	struct cell *cell = own_cell(t);
	const uint32_t hunger = hunger_of(cell);
	const uint64_t wait_ns =
		filter_of(cell) != 0 || sched_flows_outside(t->sched, cell)
			? RESCUE_WAIT_NS
			: STALL_NS * backlog_of(cell);

	if (hunger == 0 ||
	    (hunger < HUNGER_MAX && sched_is_crowded(t->sched, cell) &&
	     has_waited(t, count, 0, wait_ns << 2 * (hunger - 1)))) {
		set_hunger(cell, hunger + 1, filter_of(cell));
		t->allowance_ns = now_of(t);
	}
}

uint64_t sched_copy_wait_ns(struct petal_sched *sched)
{
	struct sched_loans *loans = sched->loans;
	uint64_t parts;

	pthread_mutex_lock(&loans->lock);
	parts = parts_of(loans, sched_usage_of_budget(loans, BUDGET_RECEIVED));
	pthread_mutex_unlock(&loans->lock);
	return grown_ns(COPY_WAIT_NS, parts - MIN(parts, PARTS));
}

static enum buffer_budget
find_allowance(struct thread *t, struct sched_usage own, uint32_t length)
{
	struct sched_loans *loans = t->sched->loans;
	const struct cell *cell = own_cell(t);
	enum buffer_budget budget;

	if (own.count >= CHANNEL_BUDGET_BUFFERS ||
	    (own.count >= ALLOWANCE_MIN &&
	     own.bytes + length > loans->budget_bytes))
		return BUDGET_LENT;
	if (own.count >= cell->allowance && may_use_reserve(t, own))
		return BUDGET_RESERVE;
	if (own.count >= cell->allowance && !raise_allowance(t, own, length))
		return BUDGET_LENT;
	budget = budget_for(t);
	/* Allowances from different times must not all be used at once. */
	return parts_of(loans, own) > STAKE_PARTS_MIN &&
			       stake_of(t, own, budget) > STAKE_MAX
		       ? BUDGET_LENT
		       : budget;
}

enum buffer_budget sched_find_allowance(struct thread *t, uint32_t length)
{
	const struct sched_usage own = sched_usage_of_lender(
		t->sched->loans, address_of(t->sched, own_cell(t)));
	enum buffer_budget budget = find_allowance(t, own, length);

	if (budget != BUDGET_LENT)
		return budget;
	if (rescue(t, own, length))
		return BUDGET_RESCUES;
	sched_starve(t, own.count);
	return BUDGET_LENT;
}

bool sched_keeps_holding(struct thread *t, struct cell *cell)
{
	struct sched_loans *loans = t->sched->loans;
	struct sched_usage own;

	pthread_mutex_lock(&loans->lock);
	/* This finds the buffers that other processes have released. */
	sched_usage_of_budget(loans, BUDGET_LENT);
	own = sched_usage_of_lender(loans, address_of(t->sched, cell));
	pthread_mutex_unlock(&loans->lock);
	if (own.count <= cell->unrescued / 2 ||
	    has_waited(t, own.count, 0,
		       own.count <= cell->unrescued
			       ? RESCUE_WAIT_NS
			       : STALL_NS * backlog_of(cell))) {
		cell->refused_with = 0;
		return false;
	}
	keeper_wait(t, own.count, waited_ns(cell, own.count, now_of(t)));
	sched_starve(t, own.count);
	sched_refuse_loan(t, true);
	return true;
}
