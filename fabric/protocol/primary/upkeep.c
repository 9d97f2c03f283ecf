/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of everything that keeps the log, or that keeps house for a ring. The step, the trim,
 * the sleep and the begin of an epoch all go through this table, so a new feature is one more row.
 *
 * The loops are unrolled, so that each row becomes direct calls, and an empty field costs nothing.
 */
#include <sys/param.h>

#include "fabric/protocol/primary/private.h"
#include "shm/error.h"

/* Any function may be NULL. */
struct task {
	const char *name;
	/* Reads a record of an older epoch. Returns 0, or an error. */
	int (*recall)(struct petal_primary *p, const struct primary_kept *kept);
	/* Returns from where on the task needs the log, or UINT64_MAX. */
	uint64_t (*oldest)(struct petal_primary *p);
	/* False only if the step would have no effect: see audit.h. NULL: always true. */
	bool (*has_work)(const struct petal_primary *p, uint64_t now_ns);
	/*
	 * Does the work, which includes writing old records again. Returns 1 if there is more to do
	 * at once, 0, or -PETAL_ECORRUPT.
	 */
	int (*step)(struct petal_primary *p, uint64_t now_ns);
	/* Returns when the primary needs a step without any event. */
	uint64_t (*next_ns)(const struct petal_primary *p);
	bool is_in_lane; /* a message cannot be taken before this step */
};

/* Queues. */

static int step_leases(struct petal_primary *p, uint64_t now_ns)
{
	primary_expire(p, now_ns);
	return 0;
}

static uint64_t oldest_message(struct petal_primary *p)
{
	uint64_t given_pos = primary_all_given_pos(p);
	uint64_t held_pos = primary_held_pos(p);

	return MIN(given_pos, held_pos);
}

static int step_turns(struct petal_primary *p, uint64_t now_ns)
{
	primary_tell_turns(p, now_ns);
	return 0;
}

static uint64_t turns_ns(const struct petal_primary *p)
{
	return p->queues.turn.lsn != 0 && petal_load(&p->log->marks->asked,
						     PETAL_RELAXED) != 0
		       ? p->queues.turn.end_ns
		       : PETAL_CLOCK_NEVER;
}

static bool lapse_has_work(const struct petal_primary *p, uint64_t now_ns)
{
	return now_ns >= primary_lapse_ns(p);
}

static int step_lapse(struct petal_primary *p, uint64_t now_ns)
{
	return primary_lapse(p, now_ns);
}

static int recall_tenants(struct petal_primary *p,
			  const struct primary_kept *kept)
{
	const struct petal_record_durable *record = (void *)kept->view->record;

	/* The owner of a parent's outbox does not own the child's. */
	if (kept->memo_bytes != 0 && record->lsn > p->queues.split.cut.lsn)
		primary_recall_tenants(p, kept->view, kept->memo_bytes);
	return 0;
}

static uint64_t oldest_tenants(struct petal_primary *p)
{
	return primary_tenants_pos(p);
}

static int step_tenants(struct petal_primary *p, uint64_t now_ns)
{
	return primary_tenants(p, now_ns);
}

static int recall_lifecycle(struct petal_primary *p,
			    const struct primary_kept *kept)
{
	if (kept->memo_bytes != 0)
		primary_recall_lifecycle(p, kept->view, kept->memo_bytes);
	return 0;
}

static uint64_t oldest_lifecycle(struct petal_primary *p)
{
	return primary_lifecycle_pos(p);
}

static bool lifecycle_has_work(const struct petal_primary *p, uint64_t now_ns)
{
	const struct petal_lifecycle *life = &p->queues.lifecycle;

	(void)now_ns;
	return (life->purging | life->end_pos) != 0 ||
	       petal_lifecycle_news(life, p->log) != 0 ||
	       life->changed_pos == UINT64_MAX;
}

static int step_lifecycle(struct petal_primary *p, uint64_t now_ns)
{
	primary_purge_tombstones(p, now_ns);
	return primary_lifecycle(p);
}

/* Retention. */

static int step_trim(struct petal_primary *p, uint64_t now_ns);

static bool orders_have_work(const struct petal_primary *p, uint64_t now_ns)
{
	bool has_work = p->trim_pos != p->replication.ordered_trim_pos;

	(void)now_ns;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		has_work |= p->replication.members[i].order_due;
	return has_work;
}

static int step_orders(struct petal_primary *p, uint64_t now_ns)
{
	primary_order(p, now_ns);
	return 0;
}

static uint64_t orders_ns(const struct petal_primary *p)
{
	return p->trim_pos != p->replication.ordered_trim_pos
		       ? p->replication.order_ns
		       : PETAL_CLOCK_NEVER;
}

static int recall_ids(struct petal_primary *p, const struct primary_kept *kept)
{
	/* A member that was away may lack these copies: see compaction.h. */
	if (primary_has_ids(p, kept->view)) {
		p->retention.ids.has_copies = true;
		p->retention.carry.end_pos = kept->view->end;
	}
	if (kept->txn != NULL)
		primary_recall_ids(p, kept->txn, kept->view);
	return 0;
}

static bool ids_have_work(const struct petal_primary *p, uint64_t now_ns)
{
	(void)now_ns;
	return p->retention.ids.pos <= p->trim_pos;
}

static int step_ids(struct petal_primary *p, uint64_t now_ns)
{
	return primary_carry_ids(p, now_ns);
}

static int recall_dedup(struct petal_primary *p,
			const struct primary_kept *kept)
{
	const struct petal_record_durable *record = (void *)kept->view->record;

	if (kept->memo_bytes != 0)
		primary_recall_dedup(p, kept->view, kept->memo_bytes);
	if (kept->txn != NULL && record->session != 0)
		primary_recall_calls(p, kept->view, kept->txn);
	return 0;
}

static int step_dedup(struct petal_primary *p, uint64_t now_ns)
{
	(void)now_ns;
	return primary_carry_dedup(p);
}

static int recall_shelves(struct petal_primary *p,
			  const struct primary_kept *kept)
{
	return kept->notes == NULL
		       ? 0
		       : primary_recall_notes(p, kept->view, kept->notes);
}

static uint64_t oldest_notes(struct petal_primary *p)
{
	return primary_shelves_pos(p);
}

static int recall_history(struct petal_primary *p,
			  const struct primary_kept *kept)
{
	int err = primary_recall_history(p, kept->view, NULL);

	return err < 0 || kept->txn == NULL
		       ? err
		       : primary_recall_history(p, kept->view, kept->txn);
}

static uint64_t oldest_history(struct petal_primary *p)
{
	return p->retention.history == NULL ? UINT64_MAX
					    : primary_history_pos(p);
}

static bool has_history(const struct petal_primary *p, uint64_t now_ns)
{
	(void)now_ns;
	return p->retention.history != NULL;
}

static int step_tails(struct petal_primary *p, uint64_t now_ns)
{
	return has_history(p, now_ns) && primary_begin_history(p, now_ns) < 0
		       ? -PETAL_ECORRUPT
		       : 0;
}

static int recall_states(struct petal_primary *p,
			 const struct primary_kept *kept)
{
	return kept->txn == NULL
		       ? 0
		       : primary_recall_states(p, kept->view, kept->txn);
}

static bool has_states(const struct petal_primary *p, uint64_t now_ns)
{
	(void)now_ns;
	return p->retention.states != NULL;
}

static int step_states(struct petal_primary *p, uint64_t now_ns)
{
	return primary_states(p, now_ns);
}

/* The order is that of a step. Memos and dead owners get theirs while records are accepted. */
static const struct task tasks[] = {
	{ .name = "owners", .next_ns = primary_bury_ns },
	{ .name = "memos", .next_ns = primary_memo_ns },
	{ .name = "leases", .step = step_leases, .next_ns = primary_expire_ns },
	{ .name = "tails",
	  .has_work = has_history,
	  .step = step_tails,
	  .is_in_lane = true },
	{ .name = "shard",
	  .has_work = primary_shard_has_work,
	  .step = primary_step_shard,
	  .is_in_lane = true },
	{ .name = "dispatch",
	  .oldest = oldest_message,
	  .step = primary_dispatch,
	  .next_ns = primary_aside_ns,
	  .is_in_lane = true },
	{ .name = "trim", .step = step_trim },
	{ .name = "turns", .step = step_turns, .next_ns = turns_ns },
	{ .name = "orders",
	  .has_work = orders_have_work,
	  .step = step_orders,
	  .next_ns = orders_ns },
	{ .name = "lapse",
	  .has_work = lapse_has_work,
	  .step = step_lapse,
	  .next_ns = primary_lapse_ns },
	{ .name = "ids",
	  .recall = recall_ids,
	  .oldest = primary_trim_ids,
	  .has_work = ids_have_work,
	  .step = step_ids },
	{ .name = "dedup",
	  .recall = recall_dedup,
	  .oldest = primary_trim_dedup,
	  .step = step_dedup },
	{ .name = "tenants",
	  .recall = recall_tenants,
	  .oldest = oldest_tenants,
	  .step = step_tenants,
	  .next_ns = primary_tenants_ns },
	{ .name = "lifecycle",
	  .recall = recall_lifecycle,
	  .oldest = oldest_lifecycle,
	  .has_work = lifecycle_has_work,
	  .step = step_lifecycle,
	  .next_ns = primary_tombstones_ns },
	{ .name = "shelves",
	  .recall = recall_shelves,
	  .oldest = oldest_notes,
	  .has_work = primary_shelves_have_work,
	  .step = primary_shelves,
	  .next_ns = primary_shelves_ns },
	/* A history stores its packs within the step of the shelves. */
	{ .name = "history",
	  .recall = recall_history,
	  .oldest = oldest_history },
	{ .name = "carry",
	  .oldest = primary_trim_readers,
	  .step = primary_carry,
	  .next_ns = primary_carry_ns },
	{ .name = "states",
	  .recall = recall_states,
	  .oldest = primary_trim_states,
	  .has_work = has_states,
	  .step = step_states,
	  .next_ns = primary_states_ns },
};

#define TASK_COUNT (sizeof(tasks) / sizeof(tasks[0]))

static int step_trim(struct petal_primary *p, uint64_t now_ns)
{
	uint64_t trim_pos = UINT64_MAX;

	(void)now_ns;
#pragma GCC unroll 32
	for (size_t i = 0; i < TASK_COUNT; i++) {
		uint64_t pos = tasks[i].oldest == NULL ? UINT64_MAX
						       : tasks[i].oldest(p);

		trim_pos = MIN(trim_pos, pos);
	}
	if (primary_trim(p, trim_pos) < 0)
		return -PETAL_ECORRUPT;
	primary_release(p);
	return 0;
}

int primary_upkeep_recall(struct petal_primary *p,
			  const struct primary_kept *kept)
{
#pragma GCC unroll 32
	for (size_t i = 0; i < TASK_COUNT; i++) {
		int err = tasks[i].recall == NULL ? 0
						  : tasks[i].recall(p, kept);

		if (err < 0)
			return err;
	}
	return 0;
}

static void audit(struct petal_primary *p, const struct task *task,
		  uint64_t now_ns)
{
	const struct petal_audit *audit = &p->port.audit;

	if (audit->begin(audit->self))
		audit->end(audit->self, task->name, task->step(p, now_ns));
}

int primary_upkeep(struct petal_primary *p, uint64_t now_ns,
		   enum primary_part part)
{
	int more = 0;

#pragma GCC unroll 32
	for (size_t i = 0; i < TASK_COUNT; i++) {
		const struct task *task = &tasks[i];
		int outcome = 0;

		if (task->step == NULL ||
		    (part == PRIMARY_LANE && !task->is_in_lane))
			continue;
		if (task->has_work == NULL || task->has_work(p, now_ns))
			outcome = task->step(p, now_ns);
		else if (p->port.audit.begin != NULL)
			audit(p, task, now_ns);
		if (outcome < 0)
			return outcome;
		more |= outcome;
	}
	return more != 0;
}

uint64_t petal_primary_next_ns(const struct petal_primary *p)
{
	uint64_t next_ns = PETAL_CLOCK_NEVER;

	if (p->deposed)
		return next_ns;
#pragma GCC unroll 32
	for (size_t i = 0; i < TASK_COUNT; i++) {
		uint64_t ns = tasks[i].next_ns == NULL ? PETAL_CLOCK_NEVER
						       : tasks[i].next_ns(p);

		next_ns = MIN(next_ns, ns);
	}
	return next_ns;
}
