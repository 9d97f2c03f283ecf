/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/loop/upkeep.h"

#include <sys/param.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/balance/balance.h"
#include "fabric/replica/epoch/check.h"
#include "fabric/replica/core/clocks.h"
#include "fabric/replica/core/device.h"
#include "fabric/replica/storage/disks.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/balance/failback.h"
#include "fabric/replica/failover/failover.h"
#include "fabric/replica/cluster/join.h"
#include "fabric/replica/cluster/nodes.h"
#include "fabric/replica/core/opens.h"
#include "fabric/replica/balance/pacing.h"
#include "fabric/replica/storage/packs.h"
#include "fabric/replica/cluster/peers.h"
#include "fabric/replica/loop/proxy.h"
#include "fabric/replica/storage/quota.h"
#include "fabric/replica/cluster/rejoin.h"
#include "fabric/replica/admin/replace.h"
#include "fabric/replica/loop/requests.h"
#include "fabric/replica/admin/reconfigure.h"
#include "fabric/replica/epoch/rings.h"
#include "fabric/replica/admin/shards.h"
#include "fabric/replica/admin/sizing.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/storage/space.h"
#include "fabric/replica/storage/spill.h"
#include "fabric/replica/admin/split.h"
#include "fabric/replica/core/cas.h"
#include "shm/clock.h"

/* All functions but the step may be NULL. */
struct task {
	const char *name;
	enum daemon_upkeep_phase phase;
	void (*step)(struct replica *d);
	/* A deadline that wakes the loop. */
	uint64_t (*next_ns)(const struct replica *d);
	/* From this time on, any round has to run the task. The loop does not wake up for it. */
	uint64_t (*due_ns)(const struct replica *d);
	/* Whether the step of a current ring may have given the task work. */
	bool (*follows)(const struct replica *d,
			const struct daemon_ring *ring);
};

static uint64_t while_true(bool has_work)
{
	return has_work ? 0 : PETAL_CLOCK_NEVER;
}

static uint64_t unless_zero(uint64_t ns)
{
	return ns != 0 ? ns : PETAL_CLOCK_NEVER;
}

/* The node. */

static uint64_t peers_due_ns(const struct replica *d)
{
	if (d->stopping)
		return 0;
	return d->said_missing ? PETAL_CLOCK_NEVER
			       : d->started_ns + DAEMON_PEERS_MISSING_NS;
}

static void step_space(struct replica *d)
{
	if (d->now_ns >= d->journal_look_ns)
		replica_disks_repair(d);
	replica_space_look(d);
}

static uint64_t space_due_ns(const struct replica *d)
{
	return d->journal_look_ns;
}

static uint64_t claims_due_ns(const struct replica *d)
{
	return while_true(d->has_open_claims);
}

static uint64_t reopen_ns(const struct replica *d)
{
	return unless_zero(d->reopen_ns);
}

static uint64_t shards_ns(const struct replica *d)
{
	return unless_zero(d->shards_ns);
}

/* A swap may wait for the registry without an event. */
static uint64_t swaps_due_ns(const struct replica *d)
{
	return while_true(d->swaps_end > 0);
}

static void step_check(struct replica *d)
{
	/* The registry's wait for a vote can end without a change of a key. */
	replica_check_resume(d);
	replica_check_step(d);
	replica_check_ahead(d);
}

static uint64_t check_due_ns(const struct replica *d)
{
	return !d->checked || d->checks_late || d->is_sweep_due
		       ? 0
		       : unless_zero(d->ahead.look_ns);
}

static uint64_t spill_due_ns(const struct replica *d)
{
	return while_true(d->spill.is_new || d->spill.is_needed);
}

static uint64_t doubts_due_ns(const struct replica *d)
{
	return d->doubts_ns;
}

static uint64_t clocks_due_ns(const struct replica *d)
{
	return d->clocks.ask_ns;
}

static uint64_t rejoin_due_ns(const struct replica *d)
{
	return d->rejoin.is_living ? d->rejoin.look_ns : 0;
}

static uint64_t join_due_ns(const struct replica *d)
{
	return unless_zero(d->join_say_ns);
}

static uint64_t proxy_due_ns(const struct replica *d)
{
	return while_true(d->proxies);
}

static uint64_t vouch_due_ns(const struct replica *d)
{
	return unless_zero(d->vouch_ns);
}

static uint64_t left_ns(const struct replica *d)
{
	return d->left != NULL ? d->left_ns : PETAL_CLOCK_NEVER;
}

static uint64_t packs_due_ns(const struct replica *d)
{
	return while_true(d->packs.running != NULL ||
			  d->packs.waiting != NULL ||
			  d->packs.transfers != NULL);
}

/* A primary asks for packs through its port. */
static bool packs_follow(const struct replica *d,
			 const struct daemon_ring *ring)
{
	(void)ring;
	return packs_due_ns(d) == 0 || d->packs.step_ns < d->upkeep.next_ns ||
	       d->packs.wire_ns < d->upkeep.next_ns;
}

static uint64_t failback_due_ns(const struct replica *d)
{
	if (d->failback.wait_ns == 0)
		return PETAL_CLOCK_NEVER;
	return d->failback.is_busy
		       ? MIN(d->failback.again_ns, d->failback.look_ns)
		       : d->failback.look_ns;
}

static uint64_t pacing_due_ns(const struct replica *d)
{
	return d->pacing.look_ns;
}

static uint64_t balance_due_ns(const struct replica *d)
{
	return d->balance.step_ns;
}

static uint64_t split_next_ns(const struct replica *d)
{
	return unless_zero(d->split.look_ns);
}

static void step_requests(struct replica *d)
{
	if (d->held > 0)
		replica_requests_release(d);
}

static uint64_t requests_due_ns(const struct replica *d)
{
	return while_true(d->held > 0);
}

/* Rings. */

/* Only a journal that lacks its reserve has a quota. */
static uint64_t quota_due_ns(const struct replica *d)
{
	bool has_window = d->quota.window_bytes != 0 ||
			  d->quota.load_parts != 0 || d->journal_full ||
			  replica_space_lacks_reserve(d);

	for (unsigned i = 0; i < d->config.node_count; i++) {
		const struct daemon_peer *peer =
			&d->peers[d->config.nodes[i].member.node];

		has_window |= peer->up &&
			      (peer->quota.window_bytes != 0 || peer->is_short);
	}
	if (has_window || d->is_quota_due || d->pages.is_short ||
	    d->pages.step_bytes != 0 ||
	    d->pages.generation != d->next_generation)
		return 0;
	return d->pages.look_ns;
}

/* A ring may have slept through the end of a limit. */
static bool quota_follows(const struct replica *d,
			  const struct daemon_ring *ring)
{
	const struct petal_primary_retention *r = &ring->primary.retention;
	const struct petal_log_marks *marks = ring->log.marks;

	(void)d;
	return ring->role == DAEMON_PRIMARY &&
	       (r->quota.window_bytes != 0 || r->is_short_of_pages ||
		petal_load(&marks->window_pos, PETAL_RELAXED) != 0 ||
		petal_load(&marks->is_long_wanted, PETAL_RELAXED) != 0);
}

static uint64_t failover_due_ns(const struct replica *d)
{
	return while_true(d->owes_answers);
}

/* Whether a member counts with its memory and its disk, and has not been silent for long. */
static bool is_in(const struct replica *d, const struct daemon_ring *ring,
		  unsigned i)
{
	const struct petal_primary_member *m =
		&ring->primary.replication.members[i];
	uint64_t since_ns = ring->out[i].since_ns;

	return !m->disk_unnamed &&
	       (since_ns == 0 ||
		d->now_ns - since_ns < d->config.member_out_ns) &&
	       (i == ring->self ||
		(m->attached && m->voter && m->whole && !m->disk_failed));
}

static bool primary_is_steady(const struct replica *d,
			      const struct daemon_ring *ring)
{
	const struct petal_primary *p = &ring->primary;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (!is_in(d, ring, i))
			return false;
	}
	return !p->halted && !p->replication.journal_frozen &&
	       p->replication.stalled_ns == PETAL_CLOCK_NEVER &&
	       !p->retention.carry.is_wanted &&
	       ring->config.degraded.epoch == 0 &&
	       (ring->config.epoch == 1 || ring->told_open);
}

static bool failover_follows(const struct replica *d,
			     const struct daemon_ring *ring)
{
	if (ring->config.recovering || ring->damaged || ring->accept_loss ||
	    ring->unmendable || ring->older != NULL || ring->mute_ns != 0 ||
	    ring->found.record != NULL)
		return true;
	if (ring->role == DAEMON_PRIMARY)
		return !primary_is_steady(d, ring);
	return ring->role != DAEMON_BACKUP || !ring->backup.started ||
	       !ring->backup.whole || ring->failover.suspected != 0 ||
	       ring->remind_ns != 0;
}

static bool replace_follows(const struct replica *d,
			    const struct daemon_ring *ring)
{
	(void)d;
	return ring->replace_to != 0;
}

static bool reshape_follows(const struct replica *d,
			    const struct daemon_ring *ring)
{
	const struct petal_primary *p = &ring->primary;

	(void)d;
	return ring->role == DAEMON_PRIMARY &&
	       (p->retention.carry.compaction.is_jammed ||
		p->retention.needs_longer_records ||
		p->retention.shrink.bytes != 0 || p->is_paused ||
		ring->reshape.heir != 0 || replica_reconfigure_is_asked(ring));
}

/* Any record may make such a ring grow. */
static bool sizing_follows(const struct replica *d,
			   const struct daemon_ring *ring)
{
	(void)d;
	return ring->role == DAEMON_PRIMARY && ring->config.full_order != 0;
}

static void step_hang(struct replica *d)
{
	d->upkeep.has_more |= replica_hang_step(d);
}

static uint64_t hang_due_ns(const struct replica *d)
{
	return while_true(d->hang.is_hung);
}

/* The wait for a new batch has to be timed, and the ring's next batch needs its limit. */
static bool hang_follows(const struct replica *d,
			 const struct daemon_ring *ring)
{
	const struct petal_primary_replication *r = &ring->primary.replication;
	const struct daemon_hang *h = &d->hang;
	uint64_t bytes = ring->yields ? h->piece_bytes : h->batch_bytes;

	if ((d->batches > 0 && !h->journal_waits) ||
	    ring->yields != replica_hang_yields(d, ring))
		return true;
	if (ring->role == DAEMON_PRIMARY)
		return r->journal_frozen || r->batch_bytes != bytes;
	return ring->role != DAEMON_BACKUP || ring->older != NULL ||
	       ring->backup.journal_frozen || ring->backup.batch_bytes != bytes;
}

static const struct task tasks[] = {
	{ .name = "peers",
	  .step = replica_peers_step,
	  .next_ns = replica_peers_next_ns,
	  .due_ns = peers_due_ns },
	{ .name = "space", .step = step_space, .due_ns = space_due_ns },
	{ .name = "claims",
	  .step = replica_space_answer,
	  .due_ns = claims_due_ns },
	{ .name = "swaps",
	  .step = replica_swaps_step,
	  .next_ns = replica_swaps_next_ns,
	  .due_ns = swaps_due_ns },
	{ .name = "reopen",
	  .step = replica_epochs_reopen,
	  .next_ns = reopen_ns },
	{ .name = "shards", .step = replica_shards_step, .next_ns = shards_ns },
	{ .name = "check", .step = step_check, .due_ns = check_due_ns },
	{ .name = "spill", .step = replica_spill_step, .due_ns = spill_due_ns },
	{ .name = "doubts",
	  .step = replica_suspect_logs_step,
	  .due_ns = doubts_due_ns },
	{ .name = "clocks",
	  .step = replica_clocks_step,
	  .due_ns = clocks_due_ns },
	{ .name = "rejoin",
	  .step = replica_rejoin_step,
	  .due_ns = rejoin_due_ns },
	{ .name = "join", .step = replica_join_step, .due_ns = join_due_ns },
	{ .name = "nodes",
	  .step = replica_nodes_step,
	  .due_ns = replica_nodes_due_ns },
	{ .name = "proxy", .step = replica_proxy_step, .due_ns = proxy_due_ns },
	{ .name = "vouch", .step = replica_opens_vouch, .due_ns = vouch_due_ns },
	{ .name = "leases", .step = replica_opens_end_left, .next_ns = left_ns },
	{ .name = "packs",
	  .step = replica_packs_step,
	  .next_ns = replica_packs_next_ns,
	  .due_ns = packs_due_ns,
	  .follows = packs_follow },
	{ .name = "failback",
	  .step = replica_failback_step,
	  .due_ns = failback_due_ns },
	{ .name = "pacing",
	  .step = replica_pacing_step,
	  .next_ns = replica_pacing_next_ns,
	  .due_ns = pacing_due_ns },
	{ .name = "balance",
	  .step = replica_balance_step,
	  .due_ns = balance_due_ns },
	{ .name = "device",
	  .step = replica_device_step,
	  .next_ns = replica_device_next_ns,
	  .due_ns = replica_device_due_ns },
	{ .name = "split",
	  .step = replica_split_step,
	  .next_ns = split_next_ns },
	{ .name = "requests", .step = step_requests, .due_ns = requests_due_ns },
	{ .name = "quota",
	  .phase = DAEMON_UPKEEP_RINGS,
	  .step = replica_quota_step,
	  .due_ns = quota_due_ns,
	  .follows = quota_follows },
	{ .name = "failover",
	  .phase = DAEMON_UPKEEP_RINGS,
	  .step = replica_failover_step,
	  .next_ns = replica_failover_next_ns,
	  .due_ns = failover_due_ns,
	  .follows = failover_follows },
	{ .name = "replace",
	  .phase = DAEMON_UPKEEP_RINGS,
	  .step = replica_replace_step,
	  .follows = replace_follows },
	{ .name = "reshape",
	  .phase = DAEMON_UPKEEP_RINGS,
	  .step = replica_reconfigure_step,
	  .follows = reshape_follows },
	{ .name = "sizing",
	  .phase = DAEMON_UPKEEP_RINGS,
	  .step = replica_sizing_step,
	  .follows = sizing_follows },
	{ .name = "hang",
	  .phase = DAEMON_UPKEEP_AFTER,
	  .step = step_hang,
	  .next_ns = replica_hang_next_ns,
	  .due_ns = hang_due_ns,
	  .follows = hang_follows },
};

#define TASK_COUNT (sizeof(tasks) / sizeof(tasks[0]))

static_assert(TASK_COUNT <= 32,
	      "a bit for each task, and the loops are unrolled");

static uint64_t find_next_ns(const struct replica *d)
{
	uint64_t next_ns = PETAL_CLOCK_NEVER;

#pragma GCC unroll 32
	for (size_t i = 0; i < TASK_COUNT; i++) {
		uint64_t ns = tasks[i].next_ns == NULL ? PETAL_CLOCK_NEVER
						       : tasks[i].next_ns(d);

		next_ns = MIN(next_ns, ns);
	}
	return next_ns;
}

uint64_t replica_upkeep_next_ns(const struct replica *d)
{
	return d->has_news ? find_next_ns(d) : d->upkeep.next_ns;
}

bool replica_upkeep_begin(struct replica *d)
{
	bool is_whole = d->has_news || d->now_ns >= d->upkeep.due_ns;

	d->upkeep.rounds += is_whole;
	d->has_news = d->upkeep.has_more = false;
	return is_whole;
}

void replica_upkeep_run(struct replica *d, enum daemon_upkeep_phase phase)
{
#pragma GCC unroll 32
	for (size_t i = 0; i < TASK_COUNT; i++) {
		if (tasks[i].phase == phase)
			tasks[i].step(d);
	}
}

void replica_upkeep_end(struct replica *d)
{
	uint64_t due_ns = d->upkeep.next_ns = find_next_ns(d);

#pragma GCC unroll 32
	for (size_t i = 0; i < TASK_COUNT; i++) {
		uint64_t ns = tasks[i].due_ns == NULL ? PETAL_CLOCK_NEVER
						      : tasks[i].due_ns(d);

		due_ns = MIN(due_ns, ns);
	}
	/* Such a slot may be freed in its step, and other tasks wait for that. */
	DAEMON_EACH_AWAKE (d, i) {
		if (d->rings[i].used &&
		    (!replica_slots_is_current(&d->rings[i]) ||
		     d->rings[i].retains))
			due_ns = 0;
	}
	d->upkeep.due_ns = due_ns;
}

/* Returns a bit for each task that has work with the ring. */
__attribute__((flatten)) static uint32_t
find_work(const struct replica *d, const struct daemon_ring *ring)
{
	uint32_t work = 0;

#pragma GCC unroll 32
	for (size_t i = 0; i < TASK_COUNT; i++) {
		if (tasks[i].follows != NULL && tasks[i].follows(d, ring))
			work |= UINT32_C(1) << i;
	}
	return work;
}

/* With news, a whole round follows at once, and so no task has been skipped. */
static void audit(struct replica *d, uint32_t skipped)
{
	const struct petal_audit *audit = &d->world.audit;

	for (size_t i = 0;
	     i < TASK_COUNT && !d->has_news && d->now_ns < d->upkeep.due_ns;
	     i++) {
		if ((skipped >> i & 1) == 0 || !audit->begin(audit->self))
			continue;
		tasks[i].step(d);
		audit->end(audit->self, tasks[i].name, d->has_news);
		replica_upkeep_end(d);
	}
}

void replica_upkeep_follow(struct replica *d)
{
	uint32_t work = 0;
	bool has_deadlines = false;

	DAEMON_EACH_AWAKE (d, i) {
		if (replica_slots_is_current(&d->rings[i]))
			work |= find_work(d, &d->rings[i]);
	}
	for (uint32_t left = work; left != 0; left &= left - 1) {
		const struct task *task = &tasks[__builtin_ctz(left)];

		task->step(d);
		has_deadlines |= task->next_ns != NULL || task->due_ns != NULL;
	}
	if (has_deadlines)
		replica_upkeep_end(d);
	if (d->world.audit.begin != NULL)
		audit(d, ~work);
}
