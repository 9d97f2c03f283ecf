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
 * Each buffer knows its ancestors: its lender, and those of the loan that the lender was handling
 * or keeping. A reply is an answer, or a message to an ancestor. So in a pipeline nothing goes
 * ahead. A plain reply counts only while the actor has handles, which it may release then.
 * keeper.h tells how the other confirmations of such an actor are recognised.
 *
 * That misses cycles through copies, and peers that only wait for each other, as in a shuffle. So a
 * graph notes who has sent loans to whom. After a stall, an actor guesses that loans from its own
 * downstream are replies (enum sched_trust), until such a guess proves wrong.
 *
 * Long copies must not use up the other process's buffers, so they stop at a flag that rations
 * them. But each copy in the sender's inbox is a credit for one more, and then goes ahead.
 */
#include <sys/param.h>

#include "actors/sched/buffer.h"

#define HANDLES_SEARCHED 16u
#define OUTSIDE 0u /* the node of all other processes */

static bool is_loan(const struct petal_letter *letter)
{
	return letter != NULL && letter->flags & PETAL_LETTER_LOAN;
}

/* The messages of a channel have a backpressure of their own. */
static bool has_buffer(const struct petal_letter *letter)
{
	return is_loan(letter) && share_in(letter).buffer->kind != BUFFER_INPUT;
}

/* ---- ancestors ---- */

/* The present loan, or else the newest handle of another actor's buffer; or NULL. */
static const struct petal_letter *parent_of(const struct thread *t)
{
	const struct petal_letter *handle = own_cell(t)->loans;

	if (has_buffer(t->letter))
		return t->letter;
	for (unsigned i = 0; handle != NULL && i < HANDLES_SEARCHED;
	     i++, handle = handle->next)
		if (!petal_address_equal(share_in(handle).buffer->lender,
					 handle->from))
			return handle;
	return NULL;
}

void sched_descend(const struct thread *t, struct sched_buffer *buffer)
{
	const struct petal_letter *parent = own_cell(t) != NULL ? parent_of(t)
								: NULL;

	buffer->ancestors[0] = sched_host_id(t->sched, buffer->lender);
	if (parent != NULL)
		memcpy(buffer->ancestors + 1,
		       share_in(parent).buffer->ancestors,
		       sizeof(buffer->ancestors) -
			       sizeof(buffer->ancestors[0]));
}

static bool has_ancestor(const struct petal_letter *loan, uint32_t id)
{
	bool has = false;

	for (unsigned i = 0; id != 0 && i < ANCESTORS_MAX; i++)
		has |= share_in(loan).buffer->ancestors[i] == id;
	return has;
}

static bool descends_from(const struct thread *t,
			  const struct petal_letter *letter,
			  struct petal_address who)
{
	return is_loan(letter) &&
	       has_ancestor(letter, sched_host_id(t->sched, who));
}

/* ---- the graph of flows ---- */

/* Actors share the nodes, so the graph may have too many edges, but never too few. */
static unsigned node_of(struct petal_address who)
{
	return 1 + id_of(who) % (FLOW_NODES - 1);
}

static void add_edges(const struct thread *t, unsigned from, uint64_t edges)
{
	struct petal_u64 *known = &t->sched->loans->flows[from];

	if (edges & ~petal_load(known, PETAL_RELAXED))
		petal_or(known, edges, PETAL_RELAXED);
}

static void note_flow(const struct thread *t, struct petal_address from,
		      struct petal_address to)
{
	const uint64_t edges = UINT64_C(1) << node_of(to) |
			       (uint64_t)is_outside(to) << OUTSIDE;

	add_edges(t, node_of(from), edges);
	if (is_outside(from))
		add_edges(t, OUTSIDE, edges);
}

/*
 * Return: a bit for each node that the actor's loans lead to. @guesses: any actor of another
 * process may lead to any other one
 */
static uint64_t downstream_of(const struct petal_sched *sched,
			      const struct cell *cell, bool guesses)
{
	const struct petal_u64 *flows = sched->loans->flows;
	uint64_t found = petal_load(&flows[node_of(address_of(sched, cell))],
				    PETAL_RELAXED);

	for (uint64_t done = (uint64_t)!guesses << OUTSIDE; found & ~done;) {
		const int node = __builtin_ctzll(found & ~done);

		done |= UINT64_C(1) << node;
		found |= petal_load(&flows[node], PETAL_RELAXED);
	}
	return found;
}

bool sched_flows_outside(const struct petal_sched *sched,
			 const struct cell *cell)
{
	return downstream_of(sched, cell, false) >> OUTSIDE & 1;
}

/* A server may keep the loans of many clients. The graph spares most senders this search. */
static bool keeps_loan_of(const struct thread *t, struct petal_address who)
{
	const struct cell *own = own_cell(t), *other = cell_of(t->sched, who);
	const struct petal_letter *handle = own->loans;
	uint32_t id;

	if (handle == NULL || parent_of(t) == NULL ||
	    (other != NULL && !(downstream_of(t->sched, other, true) >>
					node_of(address_of(t->sched, own)) &
				1)))
		return false;
	id = sched_host_id(t->sched, who);
	while (handle != NULL && !has_ancestor(handle, id))
		handle = handle->next;
	return handle != NULL;
}

/* Whether a message of the behaving actor is certain to close a cycle of loans. */
static bool goes_back(const struct thread *t, struct petal_address to)
{
	return petal_address_equal(to, t->lender) ||
	       descends_from(t, parent_of(t), to) || keeps_loan_of(t, to);
}

void sched_import(const struct thread *t, struct petal_address to,
		  struct petal_letter *letter)
{
	uint32_t *ancestors = share_in(letter).buffer->ancestors;

	/* A copy comes without them. */
	if (ancestors[0] == 0)
		ancestors[0] = sched_host_id(t->sched, letter->from);
	/* The sender could not tell who has the name. */
	if (to.word & PETAL_ADDRESS_NAME && reach(t->sched, &to) != NULL &&
	    descends_from(t, letter, to))
		letter->flags |= PETAL_LETTER_REPLY;
	note_flow(t, letter->from, to);
}

/* ---- going ahead ---- */

static bool is_from(const struct petal_letter *letter,
		    struct sched_sender sender)
{
	const struct sched_sender origin = origin_of(letter);

	return origin.number == sender.number && !stays_behind(letter) &&
	       (origin.id == sender.id || origin.id == 0 || sender.id == 0);
}

static bool is_marked_reply(const struct petal_letter *letter)
{
	return letter->flags & (PETAL_LETTER_ANSWER | PETAL_LETTER_REPLY);
}

static bool may_release(const struct thread *t,
			const struct petal_letter *letter)
{
	return (own_cell(t)->loans != NULL && is_marked_reply(letter)) ||
	       keeper_may_confirm(t, letter);
}

static bool frees_buffer(const struct thread *t,
			 const struct petal_letter *letter)
{
	return is_loan(letter) || may_release(t, letter);
}

void sched_mark(const struct thread *t, struct petal_address to,
		struct petal_letter *letter)
{
	struct cell *cell = own_cell(t);

	if (cell == NULL) {
		letter->flags |= sched_thread_bits();
		return;
	}
	if (!petal_address_equal(to, address_of(t->sched, cell)) &&
	    (goes_back(t, to) || descends_from(t, letter, to)))
		letter->flags |= PETAL_LETTER_REPLY;
	if (is_loan(letter))
		cell->refused_with = 0;
	/* A cycle may have a plain hop. */
	if (is_loan(letter) ||
	    (has_buffer(t->letter) && !is_marked_reply(letter)))
		note_flow(t, address_of(t->sched, cell), to);
}

/* Return: the sender's last letter that frees a buffer, or NULL. */
static const struct petal_letter *last_to_hasten(const struct thread *t,
						 struct sched_sender sender)
{
	const struct petal_letter *last = NULL;

	for (const struct petal_letter *letter = own_cell(t)->inbox.first;
	     letter != NULL; letter = letter->next)
		if (is_from(letter, sender) && frees_buffer(t, letter))
			last = letter;
	return last;
}

/* A forwarded request may be from any actor with its number, so these all move together. */
static struct sched_sender widen(const struct thread *t,
				 struct sched_sender sender)
{
	for (const struct petal_letter *letter = own_cell(t)->inbox.first;
	     letter != NULL && sender.id != 0; letter = letter->next)
		if (is_from(letter, sender))
			sender.id = origin_of(letter).id;
	return sender;
}

static bool hasten(const struct thread *t, struct sched_sender one)
{
	const struct sched_sender sender = widen(t, one);
	const struct petal_letter *last = last_to_hasten(t, sender);
	struct petal_inbox *inbox = &own_cell(t)->inbox;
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
		letter->flags &= (uint16_t)~PETAL_LETTER_HELD;
		if (letter->type < PETAL_RECORD_TYPE_OURS)
			letter->flags |= PETAL_LETTER_HASTENED;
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

static enum sched_trust trust_for(const struct thread *t,
				  const struct petal_letter *letter,
				  struct sched_job job)
{
	if (is_marked_reply(letter) || keeper_may_confirm(t, letter))
		return TRUST_MARKED;
	return is_like(letter, job) ? TRUST_ANY : TRUST_UNLIKE;
}

/* @downstream: as from downstream_of() */
static bool may_be_reply(const struct thread *t,
			 const struct petal_letter *letter,
			 struct sched_job job, uint64_t downstream)
{
	if (keeper_may_confirm(t, letter))
		return true;
	return frees_buffer(t, letter) &&
	       (is_marked_reply(letter) ||
		(!is_from(letter, job.sender) &&
		 petal_address_generation(letter->from) != 0 &&
		 !(letter->flags & PETAL_LETTER_THREAD) &&
		 downstream >> (is_outside(letter->from)
					? OUTSIDE
					: node_of(letter->from)) &
			 1));
}

/* The other messages of the job's own sender would take its further jobs along. */
static bool may_go_ahead(const struct petal_letter *letter,
			 struct sched_job job)
{
	return letter->flags & PETAL_LETTER_ANSWER ||
	       !is_from(letter, job.sender);
}

/* Whether the actor's own buffers may depend on this reply. */
static bool is_awaited(const struct thread *t, const struct petal_letter *reply)
{
	const struct sched_buffer *buffer;
	const struct cell *lender;

	if (may_release(t, reply))
		return true;
	/* Another process does not tell whether its lender starves. */
	if (is_outside(reply->from))
		return sched_flows_outside(t->sched, own_cell(t));
	buffer = share_in(reply).buffer;
	lender = cell_of(t->sched, buffer->lender);
	return lender == NULL || hunger_of(lender) > 0 ||
	       (buffer->budget == BUDGET_RESERVE &&
		sched_reserve_is_short(t->sched->loans));
}

/* From the worst to the best. */
enum rank {
	RANK_NONE,
	RANK_BLOCKED_GUESS, /* a keeper's guess, which may not go ahead */
	RANK_BLOCKED,
	RANK_WEAK_GUESS, /* a keeper's guess, whose sender also sends jobs */
	RANK_FREE,
};

static uint64_t sender_bit(const struct petal_letter *letter)
{
	const struct sched_sender sender = origin_of(letter);

	return UINT64_C(2) << (sender.id > 1 ? sender.id : sender.number) % 63;
}

/* Return: the bits of the senders that have jobs in a keeper's inbox, and the lowest bit. */
static uint64_t feeders_of(const struct thread *t)
{
	uint64_t feeders = 1;

	for (const struct petal_letter *letter = own_cell(t)->inbox.first;
	     letter != NULL; letter = letter->next)
		if (letter->type < PETAL_RECORD_TYPE_OURS &&
		    !keeper_may_confirm(t, letter))
			feeders |= sender_bit(letter);
	return feeders;
}

/* @feeders: 0, or as from feeders_of() */
static enum rank rank_of(const struct thread *t,
			 const struct petal_letter *letter, bool is_blocked,
			 uint64_t *feeders)
{
	if (is_marked_reply(letter) || !keeper_may_confirm(t, letter) ||
	    keeper_has_seen(t, letter->type))
		return is_blocked ? RANK_BLOCKED : RANK_FREE;
	if (*feeders == 0)
		*feeders = feeders_of(t);
	if (!is_blocked && !(*feeders & sender_bit(letter)))
		return RANK_FREE;
	if (own_cell(t)->confirmation != 0)
		return RANK_NONE;
	return is_blocked ? RANK_BLOCKED_GUESS : RANK_WEAK_GUESS;
}

/* Prefers the highest rank, and then the reply that needs the least trust. */
static enum rank find_reply(const struct thread *t, struct sched_job job,
			    enum sched_trust trust, bool only_awaited,
			    const struct petal_letter **ret_reply)
{
	const uint64_t downstream = downstream_of(t->sched, own_cell(t), true);
	enum rank best = RANK_NONE, rank;
	uint64_t feeders = 0;

	for (const struct petal_letter *letter = own_cell(t)->inbox.first;
	     letter != NULL; letter = letter->next) {
		if (!may_be_reply(t, letter, job, downstream) ||
		    trust_for(t, letter, job) > trust ||
		    (only_awaited && !is_awaited(t, letter)))
			continue;
		rank = rank_of(t, letter, !may_go_ahead(letter, job), &feeders);
		if (rank > best || rank == RANK_FREE) {
			best = rank;
			*ret_reply = letter;
		}
		if (rank != RANK_FREE)
			continue;
		trust = trust_for(t, letter, job);
		if (trust == TRUST_MARKED)
			break;
		trust--;
	}
	return best;
}

bool sched_hasten_replies(struct thread *t, struct cell *cell,
			  struct sched_job job)
{
	const struct petal_letter *reply = NULL;

	keeper_list_jobs(t);
	return find_reply(t, job, cell->trust, false, &reply) > RANK_BLOCKED &&
	       hasten(t, origin_of(reply));
}

bool sched_has_guessed_wrong(const struct thread *t)
{
	const struct petal_letter *letter = t->letter;

	return letter->flags & PETAL_LETTER_HASTENED &&
	       !(downstream_of(t->sched, own_cell(t), false) >>
			 node_of(letter->from) &
		 1);
}

bool sched_handles_reply(const struct thread *t, enum sched_trust trust)
{
	const uint32_t flags = t->letter->flags;

	if (!(flags & (PETAL_LETTER_CLOSED | PETAL_LETTER_REPLY)))
		return flags & PETAL_LETTER_HASTENED &&
		       (trust == TRUST_ANY || !sched_has_guessed_wrong(t));
	return own_cell(t)->loans != NULL ||
	       (is_loan(t->letter) && is_awaited(t, t->letter));
}

bool sched_closes_cycle(const struct thread *t, enum sched_trust trust,
			bool may_speculate)
{
	struct cell *cell = own_cell(t);
	const struct sched_job job = job_of(t->letter);
	const struct petal_letter *reply = NULL;
	const enum rank rank = find_reply(t, job, trust, true, &reply);
	struct petal_letter *next = cell->inbox.first;

	if (rank == RANK_NONE ||
	    (!may_speculate &&
	     (rank == RANK_BLOCKED_GUESS || rank == RANK_WEAK_GUESS)))
		return false;
	if (rank <= RANK_BLOCKED)
		return true;
	cell->trust = MAX(cell->trust, trust_for(t, reply, job)) & 3;
	/* A keeper's backlog may have any types. */
	while (next != NULL && ((!is_like(next, job) && filter_of(cell) == 0) ||
				is_from(next, origin_of(reply))))
		next = next->next;
	if (next != NULL)
		next->flags |= PETAL_LETTER_HELD;
	return true;
}

bool sched_has_reply(const struct thread *t)
{
	const struct petal_letter *reply = NULL;

	return find_reply(t, job_of(t->letter), TRUST_MARKED, true, &reply) ==
	       RANK_FREE;
}

/* ---- passing a limit ---- */

/* Whether the actor holds up a loan that descends from @who. 0: any loan will do. */
static bool holds_up(const struct thread *t, struct petal_address who)
{
	const struct petal_letter *letter = parent_of(t);

	if (letter != NULL && (who.word == 0 || descends_from(t, letter, who)))
		return true;
	for (letter = own_cell(t)->inbox.first; letter != NULL;
	     letter = letter->next)
		if (has_buffer(letter) &&
		    (who.word == 0 || descends_from(t, letter, who)))
			return true;
	return false;
}

bool sched_is_rationed(const struct thread *t)
{
	const struct petal_letter *letter =
		own_cell(t) != NULL ? own_cell(t)->inbox.first : NULL;

	while (letter != NULL &&
	       !(is_loan(letter) && share_in(letter).buffer->unseen != NULL))
		letter = letter->next;
	return letter != NULL;
}

bool sched_is_crowded(const struct petal_sched *sched, const struct cell *cell)
{
	return petal_inbox_waiting(&cell->inbox) >=
	       (uint64_t)sched->options.inbox_max << hunger_of(cell) >> 1;
}

bool sched_may_crowd(const struct thread *t, struct petal_address to,
		     uint32_t type, uint32_t filter, bool is_crowded)
{
	const struct petal_address any = { 0 };

	if (!is_crowded && keeper_admits(filter, type))
		return true;
	return own_cell(t) != NULL &&
	       holds_up(t, is_crowded && !petal_address_equal(to, t->lender)
				   ? to
				   : any);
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

bool sched_spend_credit(struct thread *t, struct petal_address to,
			bool is_starved)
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
		     (is_starved && !is_long_copy(t->letter))) &&
		    spend_credit(letter)) {
			keeper_list_jobs(t);
			/* Behind an urgent letter, the first one may have begun. */
			if (!(t->letter->flags & PETAL_LETTER_URGENT))
				hasten(t, origin_of(letter));
			return true;
		}
	}
	return false;
}
