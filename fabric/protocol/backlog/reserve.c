/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the consumers' reserve (fabric/log/backpressure.h). Each message reaches its slot through
 * primary_reserve(), so the reserve covers all that a taker can get, whatever brought it there.
 *
 * The reserve lies in the half of the ring that compaction needs for a long message. So it opens
 * only while a member stands still, when compaction cannot go on either.
 *
 * A consumer may need many leases before it finishes any, so a ring that cannot grow overdraws the
 * reserve. It then still has room for all acknowledgements, and results stop before that room. So
 * the primary's spare is left for the compaction that follows a stall.
 */
#include <limits.h>

#include "fabric/log/backpressure.h"
#include "fabric/protocol/backlog/private.h"
#include "shm/invariant.h"

#define STALL_NS PETAL_MS(50)
/* A clogged ring that can grow has done so after this time. */
#define GROWN_NS PETAL_S(1)
/* The mark changes in such parts of the ring, because each record reads it. */
#define MARK_PARTS 32u

static uint64_t owed_for(uint64_t bytes, uint64_t count)
{
	return bytes + count * PETAL_ROOM_FINISH_BYTES;
}

static void count_owed(const struct petal_primary *p, struct shelves_reserve *r)
{
	uint64_t bytes = 0, count = 0;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		bytes += p->queues.holds[i].bytes;
		count += p->queues.holds[i].count;
	}
	r->owed = owed_for(bytes, count);
	r->acks = count * PETAL_ROOM_ACK_BYTES;
}

/* Returns how large the reserve may be. Other records may still take the ring to its usual fill. */
static int64_t most_owed(const struct petal_primary *p)
{
	uint64_t whole = p->log->geometry.data_bytes;
	uint64_t used = primary_head_lags(p) ? petal_mpsc_used(&p->log->ring)
					     : p->accepted.pos - p->head.pos;

	return (int64_t)(whole - PETAL_LOG_RESERVE_BYTES -
			 petal_room_spare(p->log)) -
	       (int64_t)MAX(used, whole / 32 * 15);
}

static void tell_owed(struct petal_primary *p)
{
	struct shelves_reserve *r = &p->retention.shelves->reserve;
	uint64_t part = p->log->geometry.data_bytes / MARK_PARTS;
	uint64_t bytes = (r->owed | (part - 1)) + 1;
	uint64_t acks = r->is_overdrawn ? (r->acks | (part - 1)) + 1 : 0;

	if (acks != r->told_acks)
		petal_store(&petal_room_marks(p->log)->ack_bytes, acks,
			    PETAL_RELAXED);
	r->told_acks = acks;
	if (bytes == r->told)
		return;
	r->told = bytes;
	petal_store(&petal_room_marks(p->log)->reserved_bytes, bytes,
		    PETAL_RELAXED);
}

void shelves_count_reserve(struct petal_primary *p)
{
	struct shelves_reserve *r = &p->retention.shelves->reserve;

	count_owed(p, r);
	r->most = most_owed(p);
	r->is_overdrawn &= (int64_t)r->owed > r->most;
	tell_owed(p);
}

bool shelves_reserve_is_least(const struct petal_primary *p)
{
	const struct shelves_reserve *r = &p->retention.shelves->reserve;

	return !r->is_overdrawn &&
	       r->told == p->log->geometry.data_bytes / MARK_PARTS;
}

static bool fits(const struct shelves_reserve *r, uint32_t cost)
{
	return (int64_t)(r->owed + owed_for(cost, 1)) <= r->most;
}

static bool has_ready(const struct petal_primary *p, unsigned i)
{
	uint64_t end, oldest = petal_queue_oldest(&p->log->queues[i], &end);

	return oldest != end;
}

bool shelves_stay_small(const struct petal_primary *p)
{
	uint64_t clog_ns = p->retention.shelves->clog_ns;

	return petal_size_full(p->log) == 0 ||
	       (clog_ns != 0 && p->queues.memos.now_ns >= clog_ns + GROWN_NS);
}

/* Returns the part of the reserve that is left after one more acknowledgement. */
static int64_t left_for_acks(const struct petal_primary *p)
{
	return most_owed(p) - (int64_t)(p->retention.shelves->reserve.acks +
					PETAL_ROOM_ACK_BYTES);
}

/* Whether a queue may overdraw the reserve. Its only message may, so that each queue goes on. */
static bool is_exempt(const struct petal_primary *p, unsigned i)
{
	return !primary_memory_comes_free(p) && !has_ready(p, i) &&
	       ((shelves_stay_small(p) && left_for_acks(p) >= 0) ||
		petal_queue_foremost(&p->log->queues[i]) == 0);
}

bool primary_reserve(struct petal_primary *p, unsigned i, uint32_t cost,
		     bool is_leased)
{
	struct shelves_reserve *r = &p->retention.shelves->reserve;

	if (!p->retention.shelves->is_active)
		return true;
	if (!fits(r, cost))
		shelves_count_reserve(p);
	if (!fits(r, cost)) {
		if (!is_leased && !is_exempt(p, i)) {
			p->retention.shelves->queues[i].refused = cost;
			return false;
		}
		r->is_overdrawn = true;
		if (!is_leased)
			r->most = (int64_t)r->owed +
				  MIN((int64_t)p->retention.shelves->share,
				      left_for_acks(p));
	}
	r->owed += owed_for(cost, 1);
	r->acks += PETAL_ROOM_ACK_BYTES;
	if (r->owed >= r->told || r->is_overdrawn)
		tell_owed(p);
	PETAL_INVARIANT("room.reserve_covers_each_slot", r->owed < r->told);
	return true;
}

bool shelves_ends_refusal(struct petal_primary *p, unsigned i)
{
	uint32_t cost = p->retention.shelves->queues[i].refused;

	return cost != 0 &&
	       (fits(&p->retention.shelves->reserve, cost) || is_exempt(p, i));
}

bool shelves_lacks_reserve(const struct petal_primary *p, unsigned i)
{
	return p->retention.shelves->queues[i].refused != 0 &&
	       !p->retention.shelves->reserve.is_open && !has_ready(p, i);
}

/* Returns the position at which the slowest member or journal holds up the ring. */
static uint64_t slowest_pos(const struct petal_primary *p)
{
	uint64_t pos = primary_visible_pos(p);

	if (primary_head_lags(p))
		return p->head.pos;
	for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++) {
		if (p->replication.members[m].attached)
			pos = MIN(pos, p->replication.members[m].memory_pos);
	}
	return pos;
}

void shelves_watch_members(struct petal_primary *p, uint64_t now_ns)
{
	struct shelves_reserve *r = &p->retention.shelves->reserve;
	uint64_t pos = slowest_pos(p);
	/* An emptier ring has room for all records. */
	bool is_behind = pos < p->accepted.pos &&
			 p->accepted.pos - p->head.pos >
				 p->log->geometry.data_bytes / 8;
	bool is_open;

	if (!is_behind)
		r->open_ns = 0;
	else if (r->open_ns == 0 || pos != r->pos)
		r->open_ns = now_ns + STALL_NS;
	r->pos = pos;
	is_open = is_behind && now_ns >= r->open_ns;
	if (is_behind && !is_open)
		shelves_wake(p, r->open_ns);
	if (is_open == r->is_open)
		return;
	r->is_open = is_open;
	petal_store(&petal_room_marks(p->log)->is_reserve_open, is_open,
		    PETAL_RELAXED);
	petal_doorbell_ring(&p->log->marks->bell, INT_MAX);
}
