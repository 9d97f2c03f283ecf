/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/admin/sizing.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

#include "fabric/config/shape.h"
#include "fabric/log/backpressure.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/admin/reconfigure.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/storage/space.h"
#include "fabric/replica/core/cas.h"

#define STEP_TIMES 4u
#define BUSY_NS PETAL_S(1)
#define AGAIN_NS \
	PETAL_MS(5) /* while a member catches up, or a shrink is prepared */
#define REFUSED_NS PETAL_S(1)  /* after a refusal */
#define PATIENCE_NS PETAL_S(1) /* then the ring grows without a slow member */
#define OPEN_NS \
	PETAL_S(2) /* a program's wish to open the ring counts so long */
#define SHRINK_NS PETAL_S(10) /* then a shrink is given up */
#define IDLE_NS PETAL_MS(500) /* then a ring gives way to such a need */
/* After a split, a shard watches its work for so long. The split waits at most HALVE_NS for it. */
#define SPLIT_QUIET_NS PETAL_MS(125)
#define HALVE_NS PETAL_S(2)
/* After a shrink, the backlog and the recent records take at most this part. */
#define SPARE_PART 16u

static uint64_t least_bytes(const struct petal_ring_config *config)
{
	return petal_size_round(petal_shape_full(config) /
				PETAL_SIZE_LEAST_PART);
}

void replica_sizing_begin(struct petal_ring_config *config)
{
	if (config->full_order != 0 && !config->is_restoring)
		config->data_bytes = least_bytes(config);
}

/* Programs. */

/* Cuts a size to what the journals of all members can follow. */
static uint64_t within_journals(const struct daemon_ring *ring, uint64_t bytes)
{
	const struct replica *d = ring->daemon;
	uint64_t full = petal_shape_full(&ring->config);

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint64_t kib =
			i == ring->self
				? replica_slots_journal_kib(d)
				: d->peers[ring->config.members[i]].journal_kib;

		while (kib != 0 && bytes >> 10 > kib / 2)
			bytes /= 2;
	}
	return MAX(bytes, full);
}

static uint64_t most_bytes(const struct daemon_ring *ring)
{
	return within_journals(
		ring,
		MIN(PETAL_SIZE_MOST_TIMES * petal_shape_full(&ring->config),
		    PETAL_LOG_DATA_BYTES_MAX));
}

static uint64_t longest_bytes(const struct daemon_ring *ring)
{
	uint64_t full = petal_shape_full(&ring->config);
	uint64_t bytes = MIN(PETAL_SIZE_LONGEST_TIMES * full,
			     4 * PETAL_LOG_RECORD_BYTES_MAX);

	return MAX(MIN(bytes, most_bytes(ring)), full);
}

void replica_sizing_tell(struct daemon_ring *ring)
{
	const struct petal_ring_config *config = &ring->config;
	struct petal_size_marks *marks = petal_size_marks(&ring->log);

	if (config->full_order == 0)
		return;
	for (unsigned i = 0; i < config->queue_count; i++) {
		petal_store(&marks->full_slots[i], config->queues[i].slot_count,
			    PETAL_RELAXED);
		petal_store(&marks->full_ids[i], config->queues[i].known_ids,
			    PETAL_RELAXED);
	}
	petal_store(&marks->full_bytes, petal_shape_full(config),
		    PETAL_RELAXED);
	petal_store(&marks->longest_bytes, longest_bytes(ring), PETAL_RELAXED);
}

static bool is_resizing(const struct daemon_ring *ring)
{
	return ring->reshape.data_bytes != 0 &&
	       (ring->swapping || ring->config.recovering);
}

bool replica_sizing_holds(struct daemon_ring *ring)
{
	if (ring == NULL || ring->config.full_order == 0 ||
	    ring->config.is_restoring ||
	    ring->config.primary != ring->daemon->config.self ||
	    ring->role == DAEMON_LOST)
		return false;
	if (petal_shape_is_small(&ring->config)) {
		replica_awake_ring(ring)->sizing.open_ns =
			ring->daemon->now_ns + OPEN_NS;
		return !ring->sizing.is_denied;
	}
	return is_resizing(ring);
}

static bool has_fixed_owner(const struct daemon_ring *ring)
{
	return ring->fixed_count > 0 ||
	       ring->daemon->now_ns < ring->sizing.open_ns;
}

/* Whether such a program works on a message, which it would lose with the epoch. */
static bool has_fixed_lease(const struct daemon_ring *ring)
{
	for (uint32_t owner = 1; owner < PETAL_LOG_OWNERS; owner++) {
		if (!ring->owners[owner].is_open ||
		    !ring->owners[owner].is_fixed)
			continue;
		for (unsigned i = 0; i < ring->config.queue_count; i++) {
			if (petal_queue_held(&ring->log.queues[i], owner) > 0)
				return true;
		}
	}
	return false;
}

/* Growing. */

struct wish {
	uint64_t least_bytes; /* the need; at most the present size: there is none */
	uint64_t bytes;       /* with room to spare */
	bool is_forced;       /* the budget does not count */
	bool is_for_states; /* only the journals and the budget limit the size */
};

/* Whether programs have written as much as the ring has, within a second. */
static bool is_busy(struct daemon_ring *ring)
{
	struct daemon_sizing *s = &ring->sizing;
	uint64_t pos = ring->primary.retention.carry.work_pos;

	if (ring->daemon->now_ns >= s->second_ns + BUSY_NS) {
		s->second_ns = ring->daemon->now_ns;
		s->second_pos = MAX(pos, ring->primary.start_pos);
	}
	return pos > s->second_pos + ring->config.data_bytes;
}

static struct wish wish_for_messages(struct daemon_ring *ring,
				     struct petal_size_need need)
{
	const struct daemon_sizing *s = &ring->sizing;
	uint64_t full = petal_shape_full(&ring->config);
	uint64_t bytes = ring->config.data_bytes, work = need.backlog;
	bool is_hot;
	struct wish wish = { 0 };

	if (need.message > bytes)
		need.message = MIN(need.message, longest_bytes(ring));
	if (bytes >= full && need.message <= bytes &&
	    petal_shelves_are_clogged(&ring->primary) && !has_fixed_lease(ring))
		return (struct wish){ 2 * bytes, 2 * bytes, false, false };
	if (bytes >= full)
		return (struct wish){ need.message, need.message, false,
				      false };
	if (has_fixed_owner(ring))
		return (struct wish){ full, full, true, false };
	is_hot = is_busy(ring);
	if (ring->primary.retention.carry.work_pos > s->second_pos)
		work = MAX(work, need.producers);
	if (is_hot)
		work = MAX(work, 2 * bytes);
	is_hot |= s->grown_ns != 0 &&
		  ring->daemon->now_ns < s->grown_ns + BUSY_NS;
	if (need.ids > bytes)
		return (struct wish){ MIN(need.ids, full),
				      MIN(MAX(need.ids, STEP_TIMES * bytes),
					  full),
				      true, false };
	wish.least_bytes = MAX(MIN(work, full), need.message);
	/* The message that waits is a backlog, too, as soon as it is put. */
	work = MAX(MAX(work, 2 * need.message), STEP_TIMES * bytes);
	wish.bytes = MAX(is_hot ? full : MIN(work, full), wish.least_bytes);
	return wish;
}

static struct wish find_wish(struct daemon_ring *ring)
{
	const struct petal_size_need need = petal_size_need(&ring->primary);
	struct wish wish = wish_for_messages(ring, need);

	if (need.states <= ring->config.data_bytes || wish.is_forced)
		return wish;
	return (struct wish){ need.states, MAX(need.states, wish.bytes), false,
			      true };
}

static void tell_limit(struct daemon_ring *ring, enum petal_size_limit limit)
{
	struct petal_u32 *mark = &petal_size_marks(&ring->log)->cannot_grow;

	if (petal_load(mark, PETAL_RELAXED) == limit)
		return;
	petal_store(mark, limit, PETAL_RELAXED);
	/* A ring that cannot grow spills instead. */
	replica_awake_ring(ring);
}

static void note_refusal(struct replica *d, struct daemon_ring *ring,
			 const struct wish *wish, int err, const char *why)
{
	struct daemon_sizing *s = &ring->sizing;

	s->retry_ns = d->now_ns + REFUSED_NS;
	s->is_denied = wish->is_forced;
	tell_limit(ring, err == -EDQUOT ? PETAL_SIZE_BUDGET : PETAL_SIZE_OTHER);
	/* A program that still waits asks again. */
	petal_store(&petal_size_marks(&ring->log)->wanted_bytes, 0,
		    PETAL_RELAXED);
	if (!s->said_refusal)
		replica_say(d, DAEMON_WARNING,
			    "ring '%s' cannot grow beyond %" PRIu64 " KiB: %s",
			    ring->config.name, ring->config.data_bytes >> 10,
			    why);
	s->said_refusal = true;
}

static void grow(struct replica *d, struct daemon_ring *ring,
		 const struct wish *wish)
{
	struct daemon_sizing *s = &ring->sizing;
	uint64_t bytes =
		MIN(s->is_frugal ? wish->least_bytes : wish->bytes,
		    wish->is_for_states
			    ? within_journals(ring, PETAL_LOG_DATA_BYTES_MAX)
			    : most_bytes(ring));
	char why[DAEMON_RESHAPE_WHY_BYTES];
	unsigned flags = wish->is_forced ? 0 : DAEMON_RESHAPE_BUDGET;
	int err;

	/* Programs wait with their states until the ring has grown, or cannot. */
	if (wish->is_for_states && bytes <= ring->config.data_bytes)
		note_refusal(d, ring, wish, -ENOSPC,
			     "its states need a larger journal on each member, "
			     "so set journal_bytes to 65M or more");
	else if (bytes <= ring->config.data_bytes &&
		 within_journals(ring, 2 * bytes) == bytes)
		note_refusal(d, ring, wish, -ENOSPC,
			     "a member's journal_bytes is below 65M");
	else if (wish->is_for_states && has_fixed_owner(ring))
		note_refusal(
			d, ring, wish, -EBUSY,
			"a program that cannot follow a resize has it open");
	if (bytes <= ring->config.data_bytes ||
	    (wish->is_for_states && has_fixed_owner(ring)))
		return;
	if (s->wanted_ns == 0)
		s->wanted_ns = d->now_ns;
	if (d->now_ns >= s->wanted_ns + PATIENCE_NS)
		flags |= DAEMON_RESHAPE_HASTY;
	err = replica_reconfigure_grow(ring, bytes, flags, why);
	s->retry_ns = d->now_ns + AGAIN_NS;
	if (err > 0)
		s->grown_ns = d->now_ns;
	if (err > 0 || err == -EAGAIN)
		return;
	if (bytes > wish->least_bytes)
		s->is_frugal = true;
	else
		note_refusal(d, ring, wish, err, why);
}

/* Shrinking. */

/* Whether the shard still has the size that it had before its split. */
static bool may_halve(const struct daemon_ring *ring)
{
	return ring->config.full_order != 0 && ring->role == DAEMON_PRIMARY &&
	       ring->primary.queues.split.cut.epoch == ring->config.epoch &&
	       !ring->sizing.has_judged;
}

/* Returns when the ring has been watched for long enough to shrink. */
static uint64_t watched_ns(const struct daemon_ring *ring)
{
	const struct petal_shard_past *past = &ring->primary.queues.split;
	bool is_alone = may_halve(ring) && past->held_end == 0 &&
			past->held_states == 0;

	return ring->sizing.quiet_ns +
	       (is_alone ? SPLIT_QUIET_NS : ring->daemon->quiet_ns);
}

bool replica_sizing_halves(struct daemon_ring *ring)
{
	if (ring == NULL || ring->config.primary != ring->daemon->config.self)
		return false;
	replica_awake_ring(ring);
	return is_resizing(ring) ||
	       (may_halve(ring) &&
		(ring->sizing.quiet_ns == 0 ||
		 ring->daemon->now_ns < ring->sizing.quiet_ns + HALVE_NS));
}

/* Returns from when on the ring gives way to a member's need, unless it gets work. */
static uint64_t yield_ns(const struct daemon_ring *ring)
{
	const struct replica *d = ring->daemon;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (d->now_ns < d->peers[ring->config.members[i]].needs_ns &&
		    ring->config.data_bytes > least_bytes(&ring->config))
			return ring->sizing.idle_ns + IDLE_NS;
	}
	return PETAL_CLOCK_NEVER;
}

static void watch_work(struct daemon_ring *ring)
{
	struct petal_size *size = &ring->primary.retention.size;
	struct daemon_sizing *s = &ring->sizing;
	uint64_t pos = ring->primary.retention.carry.work_pos;
	uint64_t now_ns = ring->daemon->now_ns;
	bool yielded = size->yields;

	if (s->idle_ns == 0 || s->idle_pos != pos) {
		s->idle_ns = now_ns;
		s->idle_pos = pos;
	}
	size->yields = now_ns >= yield_ns(ring) && !has_fixed_owner(ring);
	if (!size->yields || yielded)
		return;
	/* The primary needs a step to begin its packs, and the ring shrinks only after that. */
	replica_awake_ring(ring);
	s->retry_ns = MAX(s->retry_ns, now_ns + AGAIN_NS);
}

/* A busy shard would only grow again, and a backlog on disk needs the full size. */
static uint64_t half_bytes(const struct daemon_ring *ring, uint64_t written)
{
	uint64_t bytes = MAX(ring->config.data_bytes / 2,
			     petal_size_round(SPARE_PART * written));

	return petal_shelves_has_packs(&ring->primary)
		       ? MAX(bytes, petal_shape_full(&ring->config))
		       : bytes;
}

/* The size that would have been enough since the last look. */
static uint64_t enough_bytes(const struct daemon_ring *ring)
{
	const struct petal_size_need need = petal_size_need(&ring->primary);
	uint64_t pos = ring->primary.retention.carry.work_pos,
		 from = ring->sizing.quiet_pos;
	uint64_t written = pos > from ? pos - from : 0;
	uint64_t bytes = petal_size_round(
		SPARE_PART * MAX(written, petal_room_backlog(&ring->log)));

	if (ring->primary.retention.size.yields || may_halve(ring)) {
		bytes = ring->primary.retention.size.yields
				? need.backlog
				: MAX(need.backlog, half_bytes(ring, written));
		while (bytes < ring->config.data_bytes &&
		       !petal_shelves_fit(&ring->primary, bytes))
			bytes *= 2;
	} else if (has_fixed_owner(ring) ||
		   petal_shelves_has_packs(&ring->primary)) {
		/* A backlog on disk needs the memory when its consumers come back. */
		return ring->config.data_bytes;
	}
	if (written > 0)
		bytes = MAX(bytes, need.producers);
	bytes = MAX(bytes, need.states);
	bytes = MAX(bytes, petal_shrink_least(&ring->primary));
	/* Neither ids nor a backlog make a ring larger than its full size. */
	bytes = MAX(bytes, MIN(need.ids, petal_shape_full(&ring->config)));
	return MAX(MAX(bytes, need.message), least_bytes(&ring->config));
}

static void begin_quiet(struct daemon_ring *ring)
{
	ring->sizing.quiet_ns = ring->daemon->now_ns;
	ring->sizing.quiet_pos = MAX(ring->primary.retention.carry.work_pos,
				     ring->primary.start_pos);
	ring->sizing.shrink_ns = 0;
}

static void shrink(struct replica *d, struct daemon_ring *ring)
{
	struct daemon_sizing *s = &ring->sizing;
	char why[DAEMON_RESHAPE_WHY_BYTES];
	uint64_t bytes = enough_bytes(ring);
	int err = -ECANCELED;

	/* With many rings, each one waits for its turn, and growth goes first. */
	if (bytes < ring->config.data_bytes && replica_swaps_are_busy(d))
		return;
	if (s->shrink_ns == 0)
		s->shrink_ns = d->now_ns + SHRINK_NS;
	if (bytes < ring->config.data_bytes && d->now_ns < s->shrink_ns)
		err = replica_reconfigure_shrink(ring, bytes, why);
	s->retry_ns = d->now_ns + AGAIN_NS;
	if (err == -EAGAIN)
		return;
	begin_quiet(ring);
	s->idle_ns = d->now_ns;
	s->has_judged = true;
}

static void step(struct replica *d, struct daemon_ring *ring)
{
	struct daemon_sizing *s = &ring->sizing;
	struct wish wish;

	if (s->quiet_ns == 0)
		begin_quiet(ring);
	if (ring->swapping)
		return;
	watch_work(ring);
	wish = find_wish(ring);
	if (wish.least_bytes > ring->config.data_bytes) {
		begin_quiet(ring);
		s->has_judged |= !ring->config.is_splitting;
		/* A program that opens the ring does not wait for the budget. */
		if (d->now_ns >= s->retry_ns ||
		    (wish.is_forced && s->said_refusal && !s->is_denied))
			grow(d, ring, &wish);
		return;
	}
	s->wanted_ns = 0;
	if (d->now_ns >= s->retry_ns + REFUSED_NS) {
		tell_limit(ring, PETAL_SIZE_FREE);
		s->is_denied = s->is_frugal = false;
	}
	if (d->now_ns >= s->retry_ns &&
	    (d->now_ns >= watched_ns(ring) || s->shrink_ns != 0 ||
	     (ring->primary.retention.size.yields &&
	      enough_bytes(ring) < ring->config.data_bytes)))
		shrink(d, ring);
}

uint64_t replica_sizing_next_ns(const struct replica *d,
				const struct daemon_ring *ring)
{
	const struct daemon_sizing *s = &ring->sizing;
	uint64_t shrink_ns = watched_ns(ring);

	if (ring->config.full_order == 0)
		return PETAL_CLOCK_NEVER;
	if (s->retry_ns > d->now_ns)
		return s->retry_ns;
	if (yield_ns(ring) > d->now_ns &&
	    (shrink_ns <= d->now_ns || yield_ns(ring) < shrink_ns))
		shrink_ns = yield_ns(ring);
	if (s->retry_ns + REFUSED_NS > d->now_ns)
		return MIN(s->retry_ns + REFUSED_NS,
			   shrink_ns > d->now_ns ? shrink_ns : UINT64_MAX);
	return shrink_ns > d->now_ns ? shrink_ns : PETAL_CLOCK_NEVER;
}

void replica_sizing_step(struct replica *d)
{
	if (d->stopping)
		return;
	DAEMON_EACH_AWAKE (d, i) {
		struct daemon_ring *ring = &d->rings[i];

		if (replica_slots_is_current(ring) &&
		    ring->config.full_order != 0 &&
		    ring->role == DAEMON_PRIMARY && !ring->config.recovering &&
		    !ring->config.is_restoring && !ring->primary.deposed &&
		    !ring->primary.halted)
			step(d, ring);
	}
}
