/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/balance/pacing.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/balance/failback.h"
#include "fabric/replica/admin/place.h"
#include "fabric/replica/admin/replace.h"
#include "fabric/replica/admin/reconfigure.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/slow.h"
#include "fabric/replica/core/views.h"

#define CALLS_NS \
	PETAL_S(2) /* a call for three members announces more of them */
#define AGAIN_NS PETAL_S(5) /* until the next try to replace, or to hand over */
#define STRANDED_NS PETAL_S(60)
#define ABSTAIN_NS PETAL_S(10)
#define LATE_NS (DAEMON_LAG_SAMPLE_NS / 2)
#define STARVED_NS PETAL_S(2)
#define BEHIND_NS PETAL_S(1)

/* Samples. */

static enum petal_level if_pending(const struct daemon_ring *ring,
				   uint64_t level, uint64_t pos)
{
	if (level != PETAL_LEVEL_MEM3 && level != PETAL_LEVEL_DISK3)
		return PETAL_LEVEL_NONE;
	return petal_load(&ring->log.marks->level_pos[level], PETAL_RELAXED) <
			       pos
		       ? (enum petal_level)level
		       : PETAL_LEVEL_NONE;
}

/* The level with three members for which the ring or one of its programs waits, or NONE. */
static enum petal_level awaited_level(const struct daemon_ring *ring)
{
	const struct petal_primary_replication *r = &ring->primary.replication;
	enum petal_level level = if_pending(ring, r->least, UINT64_MAX);

	for (uint32_t i = 1; i < r->owners_end; i++) {
		const struct petal_log_owner *line = &ring->log.owners[i];
		uint64_t wait = petal_load(&line->wait, PETAL_RELAXED);
		uint64_t low = wait % PETAL_RECORD_ALIGN;
		enum petal_level slept = if_pending(ring, low, wait - low);
		enum petal_level asked = if_pending(
			ring, petal_load(&line->signal_level, PETAL_RELAXED),
			petal_load(&line->signal_pos, PETAL_RELAXED));

		if (r->owners[i].attached)
			level = MAX(level, MAX(slept, asked));
	}
	return level;
}

static bool is_complete(const struct replica *d, const struct daemon_ring *ring,
			unsigned i)
{
	return replica_views_see(d, ring, i) == DAEMON_VIEW_IN &&
	       replica_views_see_disk(d, ring, i) == DAEMON_VIEW_DISK_IN;
}

static bool others_are_complete(const struct replica *d,
				const struct daemon_ring *ring, unsigned i)
{
	return is_complete(d, ring, (i + 1) % PETAL_LOG_MEMBERS) &&
	       is_complete(d, ring, (i + 2) % PETAL_LOG_MEMBERS);
}

/* Only a ring that fills up waits for its packs. */
static bool owes_pack(const struct petal_primary *p, unsigned i)
{
	const struct petal_primary_member *m = p->replication.members;

	return m[i].packs.stored == 0 &&
	       m[(i + 1) % PETAL_LOG_MEMBERS].packs.stored > 0 &&
	       m[(i + 2) % PETAL_LOG_MEMBERS].packs.stored > 0 &&
	       p->accepted.pos - p->head.pos >= p->log->geometry.data_bytes / 4;
}

static struct daemon_lag_member sample_member(const struct replica *d,
					      const struct daemon_ring *ring,
					      unsigned i)
{
	const struct petal_primary *p = &ring->primary;
	const struct petal_primary_member *m = &p->replication.members[i];
	uint32_t node = ring->config.members[i];

	if (i == ring->self)
		return (struct daemon_lag_member){
			.is_present = !p->replication.journal_frozen,
			.is_joining = p->replication.disk_pos < p->start_pos,
			.owes_pack = owes_pack(p, i),
			.memory_pos = p->accepted.pos,
			.disk_pos = MAX(p->replication.disk_pos, p->head.pos),
		};
	return (struct daemon_lag_member){
		.is_present = m->attached && !m->disk_failed,
		.is_joining = !m->whole || replica_views_unwritten(ring, i) >=
						   ring->config.data_bytes / 8,
		/* A jammed ring has to grow, which needs all members. */
		.is_spare = d->now_ns >= ring->pacing.needs_all_ns &&
			    !p->retention.carry.compaction.is_jammed &&
			    !ring->config.recovering &&
			    others_are_complete(d, ring, i),
		.is_suspect = replica_slow_cause(d, node) != DAEMON_SLOW_NOT,
		.owes_pack = owes_pack(p, i),
		.memory_pos = m->memory_pos,
		.disk_pos = MAX(m->disk_pos, p->head.pos),
		.met_ns = d->peers[node].up ? d->peers[node].changed_ns : 0,
	};
}

static bool take_sample(const struct replica *d, struct daemon_ring *ring)
{
	struct daemon_lag_sample sample = {
		.now_ns = d->now_ns,
		.out_ns = d->config.member_out_ns,
		.data_bytes = ring->config.data_bytes,
		.accepted_pos = ring->primary.accepted.pos,
		.trim_pos = ring->primary.trim_pos,
		.head_pos = ring->primary.head.pos,
		.self = ring->self,
		.level = awaited_level(ring),
	};

	if (sample.level != PETAL_LEVEL_NONE)
		ring->pacing.needs_all_ns = d->now_ns + CALLS_NS;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		sample.members[i] = sample_member(d, ring, i);
	return replica_lag_step(&ring->pacing.lag, &sample);
}

/* A node that gets its share of a CPU takes its samples on time. */
static void note_lateness(struct replica *d, bool is_late, uint64_t step_ns)
{
	struct daemon_pacing *p = &d->pacing;

	if (is_late)
		p->starved_ns = MIN(p->starved_ns + step_ns, 2 * STARVED_NS);
	else
		p->starved_ns -= MIN(p->starved_ns, step_ns);
	/* The others know it well before one of them could choose this node as its heir. */
	if (p->starved_ns >= STARVED_NS / 4)
		replica_slow_report(d, d->config.self, DAEMON_SLOW_STARVED);
}

/* All rings share the link. As in lag.c, delays during a fifth of the time are enough. */
static void note_link(struct daemon_pacing *p, bool is_behind, bool is_late,
		      uint64_t step_ns)
{
	/* The first sample of a delay was too early to show it. */
	if (is_behind && !p->was_behind)
		step_ns += DAEMON_LAG_SAMPLE_NS;
	p->was_behind = is_behind;
	if (is_behind)
		p->behind_ns = MIN(p->behind_ns + step_ns, 2 * BEHIND_NS);
	else
		p->behind_ns -= MIN(p->behind_ns, step_ns / 4);
	/* Time in which nothing waited would make this node look slower than it is. */
	if (is_behind || is_late)
		p->pace.ns += step_ns;
	else if (p->behind_ns == 0 && p->starved_ns == 0)
		p->pace = (struct daemon_lag_pace){ 0 };
}

/* Actions. */

static const char *name_of(const struct replica *d, uint32_t node)
{
	const struct petal_member_node *one =
		petal_member_find(&d->members, node);

	return one != NULL ? one->name : "?";
}

static enum daemon_slow_cause cause_of(const struct replica *d,
				       const struct daemon_ring *ring)
{
	const struct daemon_lag *lag = &ring->pacing.lag;
	uint32_t node = ring->config.members[lag->member];

	if (replica_slow_is_starved(d, node))
		return DAEMON_SLOW_CPU;
	/* A short trial says less than the first finding. */
	if (replica_slow_cause(d, node) != DAEMON_SLOW_NOT)
		return replica_slow_cause(d, node);
	return lag->is_disk ? DAEMON_SLOW_DISK : DAEMON_SLOW_LINK_OR_CPU;
}

static bool may_change(const struct replica *d, const struct daemon_ring *ring)
{
	return d->now_ns >= ring->pacing.again_ns && !ring->swapping &&
	       !ring->config.recovering && !ring->config.is_restoring &&
	       ring->replace_to == 0 && ring->reshape.heir == 0;
}

static void replace(struct replica *d, struct daemon_ring *ring, unsigned i)
{
	uint32_t node = ring->config.members[i], spare;
	const char *why;

	if (ring->config.when_out != PETAL_RING_CONFIG_REPLACE ||
	    !may_change(d, ring) || !others_are_complete(d, ring, i))
		return;
	ring->pacing.again_ns = d->now_ns + AGAIN_NS;
	spare = replica_place_spare(d, &ring->config, node);
	if (spare != 0 && !replica_slow_is_shunned(d, spare) &&
	    replica_replace_begin(d, replica_awake_ring(ring), node, spare,
				  &why) == 0)
		replica_say(d, DAEMON_NOTICE,
			    "node %" PRIu32 " takes the place of node %" PRIu32
			    ", which stays slow, in ring '%s'",
			    spare, node, ring->config.name);
}

/* The backup with the most records that is not slow itself; 0: none. */
static uint32_t find_heir(const struct replica *d,
			  const struct daemon_ring *ring, bool must_have_passed)
{
	uint64_t best_pos = 0;
	uint32_t heir = 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *m =
			&ring->primary.replication.members[i];
		uint32_t node = ring->config.members[i];

		if (i == ring->self || !m->attached || !m->voter || !m->whole ||
		    m->disk_failed || m->memory_pos <= best_pos ||
		    replica_slow_is_shunned(d, node) ||
		    replica_slow_is_starved(d, node) ||
		    (must_have_passed &&
		     !replica_speedtest_has_passed(d, node)))
			continue;
		best_pos = m->memory_pos;
		heir = node;
	}
	return heir;
}

static void say_handover(struct replica *d, struct daemon_ring *ring,
			 enum daemon_slow_cause cause)
{
	replica_say(d, DAEMON_WARNING,
		    "ring '%s' gets another primary, because the %s of this "
		    "node is slow",
		    ring->config.name, replica_slow_name(cause));
}

static void hand_over(struct replica *d, struct daemon_ring *ring,
		      uint32_t heir, enum daemon_slow_cause cause)
{
	char why[DAEMON_RESHAPE_WHY_BYTES];
	int outcome;

	if (heir == 0)
		return;
	replica_slow_report(d, d->config.self, cause);
	if (!may_change(d, ring))
		return;
	if (replica_failback_would_strand(d, ring, heir)) {
		ring->pacing.again_ns = d->now_ns + STRANDED_NS;
		replica_say(
			d, DAEMON_WARNING,
			"ring '%s' stays here, although the %s of this node "
			"is slow: node '%s' has no address for its programs",
			ring->config.name, replica_slow_name(cause),
			name_of(d, heir));
		return;
	}
	outcome = replica_reconfigure_primary(replica_awake_ring(ring), heir,
					      why);
	if (outcome != -EAGAIN)
		ring->pacing.again_ns = d->now_ns + AGAIN_NS;
	if (outcome > 0)
		say_handover(d, ring, cause);
}

/* Return: a backup that has passed the speed test, or 0. Then one may be asked to take it. */
static uint32_t find_faster(struct replica *d, const struct daemon_ring *ring)
{
	struct daemon_pacing *p = &d->pacing;
	uint32_t heir = find_heir(d, ring, true);

	/* Delays that end when the test begins may have been those of the whole network. */
	if (p->pace.ns < BEHIND_NS)
		return 0;
	/* While a long record is in flight, the pace is unknown. */
	if (heir != 0 || ring->pacing.lag.copied_bytes == 0)
		return heir;
	heir = find_heir(d, ring, false);
	for (unsigned i = 0; heir != 0 && i < PETAL_LOG_MEMBERS; i++) {
		uint32_t partner = ring->config.members[i];

		if (i != ring->self && partner != heir &&
		    replica_speedtest_ask(d, heir, partner, p->pace))
			p->pace = (struct daemon_lag_pace){ 0 };
	}
	return 0;
}

/*
 * A narrow link needs more than the usual pause to copy the last records to the heir. New records
 * would only wait behind them, and resign() would lose those that are acknowledged at local.
 */
static void extend_pause(struct replica *d, struct daemon_ring *ring)
{
	int i = petal_ring_config_member(&ring->config, ring->reshape.heir);

	if (i >= 0 && d->pacing.behind_ns >= BEHIND_NS &&
	    replica_slow_is_shunned(d, d->config.self) &&
	    is_complete(d, ring, (unsigned)i))
		ring->reshape.pause_ns =
			MAX(ring->reshape.pause_ns, d->now_ns + BEHIND_NS);
}

/*
 * No heir can catch up, so the backups go on as if this node were lost. Its longer log stays out
 * of their election, because it could not be copied.
 */
static void resign(struct replica *d, struct daemon_ring *ring)
{
	uint32_t heir = find_heir(d, ring, false);

	if (heir == 0 || !may_change(d, ring))
		return;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *m =
			&ring->primary.replication.members[i];

		if (i != ring->self && !(m->voter && m->whole))
			return;
	}
	replica_slow_report(d, d->config.self, DAEMON_SLOW_LINK);
	say_handover(d, ring, DAEMON_SLOW_LINK);
	replica_awake_ring(ring)->reshape.heir = heir;
	ring->abstain_ns = d->now_ns + ABSTAIN_NS;
	replica_epochs_fence(ring, heir);
}

static void follow_state(struct replica *d, struct daemon_ring *ring,
			 enum daemon_lag_state was)
{
	const struct daemon_lag *lag = &ring->pacing.lag;
	uint32_t node = ring->config.members[lag->member];

	if (lag->state != DAEMON_LAG_EVEN)
		replica_slow_report(d, node, cause_of(d, ring));
	if (lag->state == was)
		return;
	replica_awake_ring(ring);
	if (lag->state == DAEMON_LAG_DETACHED) {
		petal_primary_leave(&ring->primary, lag->member);
		ring->members[lag->member].order_due = false;
	}
	if (lag->state == DAEMON_LAG_EVEN)
		replica_say(
			d, DAEMON_NOTICE, "ring '%s': node %" PRIu32 " '%s' %s",
			ring->config.name, node, name_of(d, node),
			was == DAEMON_LAG_SLOW
				? "is no longer slow"
				: "returns, because the others are hardly faster");
	/* Failed trials are logged at growing intervals. */
	else if (was != DAEMON_LAG_DETACHED &&
		 (lag->detachments <= 1 || powerof2(lag->detachments - 1)))
		replica_say(d, DAEMON_WARNING,
			    "ring '%s': the %s of node %" PRIu32
			    " '%s' is slow, %s",
			    ring->config.name,
			    replica_slow_name(cause_of(d, ring)), node,
			    name_of(d, node),
			    lag->state == DAEMON_LAG_DETACHED
				    ? "so the ring goes on without it"
				    : "and holds up the other members");
}

static void step_ring(struct replica *d, struct daemon_ring *ring)
{
	const struct daemon_lag *lag = &ring->pacing.lag;
	enum daemon_lag_state was = lag->state;
	bool has_traffic = ring->primary.accepted.pos != lag->last.accepted_pos;
	bool is_proven = take_sample(d, ring);

	d->pacing.pace.bytes += lag->copied_bytes;
	follow_state(d, ring, was);
	if (ring->reshape.heir != 0)
		extend_pause(d, ring);
	if (replica_lag_is_stuck(lag))
		resign(d, ring);
	else if (lag->state == DAEMON_LAG_SLOW && lag->member == ring->self)
		hand_over(d, ring, find_heir(d, ring, false),
			  cause_of(d, ring));
	else if (is_proven &&
		 d->now_ns - lag->since_ns >= d->config.member_out_ns)
		replace(d, ring, lag->member);
	else if (has_traffic && d->pacing.starved_ns >= STARVED_NS)
		hand_over(d, ring, find_faster(d, ring), DAEMON_SLOW_CPU);
	else if (d->pacing.behind_ns >= BEHIND_NS &&
		 !replica_slow_is_starved(d, d->config.self))
		hand_over(d, ring, find_faster(d, ring), DAEMON_SLOW_LINK);
}

/* Return: whether both backups of some ring are behind. */
static bool step_rings(struct replica *d)
{
	bool is_behind = false;

	for (unsigned i = 0; i < d->slots_end; i++) {
		struct daemon_ring *ring = &d->rings[i];

		if (!replica_slots_is_current(ring) ||
		    ring->role != DAEMON_PRIMARY ||
		    ring->primary.accepted.pos == ring->pacing.idle_pos ||
		    ring->primary.deposed || ring->primary.halted)
			continue;
		step_ring(d, ring);
		is_behind |= ring->pacing.lag.is_behind;
		if (replica_lag_is_idle(&ring->pacing.lag))
			ring->pacing.idle_pos = ring->primary.accepted.pos;
		else
			d->pacing.is_busy = true;
	}
	return is_behind;
}

void replica_pacing_step(struct replica *d)
{
	struct daemon_pacing *p = &d->pacing;
	bool was_busy = p->is_busy, is_behind = false, is_late;
	uint64_t late_ns, step_ns;

	if (d->now_ns < p->look_ns)
		return;
	late_ns = d->now_ns - p->look_ns;
	step_ns = DAEMON_LAG_SAMPLE_NS + MIN(late_ns, 3 * DAEMON_LAG_SAMPLE_NS);
	is_late = was_busy && late_ns >= LATE_NS;
	note_lateness(d, is_late, step_ns);
	replica_speedtest_step(d, is_late);
	p->look_ns = d->now_ns + DAEMON_LAG_SAMPLE_NS;
	p->is_busy = p->progress != d->progress ||
		     replica_speedtest_is_running(d);
	p->progress = d->progress;
	if (!d->stopping && (was_busy || p->is_busy))
		is_behind = step_rings(d);
	/* An idle node takes no samples, and all that time counts in its favour. */
	note_link(p, is_behind, is_late,
		  was_busy ? step_ns : DAEMON_LAG_SAMPLE_NS + late_ns);
}
