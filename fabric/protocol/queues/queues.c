/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Manages leases, and the turns of takers in a full ring. TXNs settle leases, and others end at
 * their deadline.
 */
#include "fabric/protocol/queues/private.h"

#include <errno.h>
#include <limits.h>

#include "fabric/log/backpressure.h"
#include "fabric/log/txn.h"
#include "shm/clock.h"

#define RESPITE_LEAST_NS PETAL_MS(100)
#define RESPITE_MOST_NS PETAL_S(5)
#define TURN_NS PETAL_MS(10)
#define EXPIRE_IDLE_NS PETAL_MS(1000)
/* So that the shortest lease does not keep the loop busy. */
#define EXPIRE_LEAST_NS PETAL_MS(1)
/*
 * A look takes about 2 ns for each slot in use, so this is a sixteenth of the
 * thread's time.
 */
#define EXPIRE_SLOT_NS UINT64_C(32)

static void note_times(struct petal_primary *p, const struct petal_txn *txn)
{
	for (unsigned i = 0; i < txn->ack_count; i++) {
		const struct petal_txn_ack *ack = &txn->acks[i];
		const struct petal_queue_lease lease = { ack->ordinal,
							 ack->lease };

		/* Nobody has worked on a message that expired. */
		if (petal_queue_lease_owner(&lease) != 0)
			petal_times_done(p->queues.times,
					 &p->log->queues[ack->queue - 1],
					 ack->queue - 1, &lease, ack->lsn);
	}
}

/*
 * Settles all leases that a TXN acknowledges, or none. Only the primary can
 * settle a lease, so nobody sees one that is settled here and then taken back
 * after a refusal.
 */
int primary_settle(struct petal_primary *p, const struct petal_txn *txn,
		   uint32_t owner, uint64_t end_pos)
{
	struct petal_queue_lease lease;
	unsigned i;
	int err = 0;

	for (i = 0; i < txn->ack_count && err == 0; i++) {
		const struct petal_txn_ack *ack = &txn->acks[i];
		struct petal_queue *queue = &p->log->queues[ack->queue - 1];

		lease.ordinal = ack->ordinal;
		lease.word = ack->lease;
		if (!petal_queue_is_for(queue, &lease, owner))
			err = -EPERM;
		else
			err = petal_queue_match(queue, &lease, ack->lsn,
						ack->index);
		if (err == 0)
			err = petal_queue_settle(queue, &lease, end_pos);
	}
	if (err == 0) {
		note_times(p, txn);
		return 0;
	}
	for (i--; i-- > 0;) {
		lease.ordinal = txn->acks[i].ordinal;
		lease.word = txn->acks[i].lease;
		petal_queue_unsettle(&p->log->queues[txn->acks[i].queue - 1],
				     &lease);
	}
	return err;
}

/*
 * Returns when to look at the leases: as planned, or earlier for a message that
 * was delayed since then.
 */
uint64_t primary_expire_ns(const struct petal_primary *p)
{
	uint64_t next_ns = p->queues.expire_ns;

	if (p->queues.absent_ns != 0 && p->queues.absent_ns < next_ns)
		next_ns = p->queues.absent_ns;
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		uint64_t due_ns = petal_queue_due_ns(&p->log->queues[i]);

		if (due_ns < p->queues.expired_ns + p->queues.expire_gap_ns)
			due_ns = p->queues.expired_ns + p->queues.expire_gap_ns;
		if (due_ns < next_ns)
			next_ns = due_ns;
	}
	return next_ns;
}

void primary_orphan(struct petal_primary *p, unsigned i, uint32_t owner)
{
	struct petal_queue *queue = &p->log->queues[i];
	uint64_t end = petal_queue_end(queue);
	struct petal_queue_found found;

	for (uint64_t at = end - petal_queue_used(queue); at < end; at++) {
		if (petal_queue_look(queue, at, &found) == 0 &&
		    petal_queue_taker(queue, &found.lease) == owner)
			petal_queue_orphan(queue, &found.lease, false);
	}
}

/* Ends the leases of queue @i whose absent holders were silent for the grace time. */
static void expire_absent(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	struct petal_queue *queue = &p->log->queues[i];
	uint64_t end = petal_queue_end(queue), end_ns;
	struct petal_queue_lease lease;

	for (uint64_t at = end - petal_queue_used(queue); at < end; at++) {
		uint64_t *heard_ns =
			&p->queues.memos.slots[i][at & (queue->slot_count - 1)]
				 .heard_ns;
		int lives = petal_queue_absence(queue, at, &lease);

		if (lives < 0) {
			*heard_ns = 0;
			continue;
		}
		if (lives)
			*heard_ns = now_ns;
		else if (*heard_ns == 0)
			*heard_ns = now_ns + PETAL_LASTING_SILENT_NS -
				    PETAL_LASTING_GRACE_NS;
		end_ns = *heard_ns + PETAL_LASTING_GRACE_NS;
		if (end_ns < p->queues.respite_ns)
			end_ns = p->queues.respite_ns;
		if (now_ns >= end_ns) {
			petal_queue_release(queue, &lease);
			*heard_ns = 0;
		} else if (p->queues.absent_ns == 0 ||
			   end_ns < p->queues.absent_ns) {
			p->queues.absent_ns = end_ns;
		}
	}
}

/*
 * Without its majority, the ring refuses heartbeats and renewals, and fronts close connections. So
 * holders and tenants get a respite afterwards, which grows with the outage. The same holds for the
 * child of a split until it opens.
 */
static void follow_outage(struct petal_primary *p, uint64_t now_ns)
{
	bool is_over = petal_log_hands_out(p->log, now_ns) &&
		       !petal_shard_is_unborn(&p->queues.split);
	uint64_t for_ns;

	if (is_over && p->queues.outage_ns == 0)
		return;
	/* The last look may be long ago, if petald was suspended. */
	if (p->queues.outage_ns == 0)
		p->queues.outage_ns = p->queues.expired_ns != 0 &&
						      p->queues.expire_ns <
							      now_ns
					      ? p->queues.expire_ns
					      : now_ns;
	for_ns = now_ns + RESPITE_LEAST_NS - p->queues.outage_ns;
	if (for_ns > RESPITE_MOST_NS)
		for_ns = RESPITE_MOST_NS;
	if (p->queues.respite_ns < now_ns + for_ns)
		p->queues.respite_ns = now_ns + for_ns;
	primary_spare_tenants(p);
	if (is_over)
		p->queues.outage_ns = 0;
}

void primary_expire(struct petal_primary *p, uint64_t now_ns)
{
	uint64_t next_ns = now_ns + EXPIRE_IDLE_NS;
	uint64_t least_ns = EXPIRE_LEAST_NS;
	bool had_absent = p->queues.absent_ns != 0;

	follow_outage(p, now_ns);
	if (now_ns < primary_expire_ns(p))
		return;
	p->queues.absent_ns = 0;
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		struct petal_queue *queue = &p->log->queues[i];
		uint64_t queue_next_ns;

		if (petal_queue_has_orphans(queue) || had_absent)
			expire_absent(p, i, now_ns);
		petal_queue_expire(queue, now_ns, &queue_next_ns);
		if (least_ns < queue->slot_count * EXPIRE_SLOT_NS)
			least_ns = queue->slot_count * EXPIRE_SLOT_NS;
		/*
		 * A lease that is taken after this look does not end before
		 * that.
		 */
		if (queue_next_ns > now_ns + queue->lease_ns)
			queue_next_ns = now_ns + queue->lease_ns;
		if (queue_next_ns < next_ns)
			next_ns = queue_next_ns;
	}
	if (next_ns < now_ns + least_ns)
		next_ns = now_ns + least_ns;
	p->queues.expire_ns = next_ns;
	p->queues.expire_gap_ns = least_ns;
	p->queues.expired_ns = now_ns;
}

/* Room. */

bool primary_oldest_lacks_slot(const struct petal_primary *p, unsigned i)
{
	const struct petal_aside *aside = &p->queues.aside[i];

	return primary_given_pos(p, i) <= p->trim_pos ||
	       (aside->count > aside->later.count &&
		petal_holds_pos(&aside->holds) <= p->trim_pos);
}

/* Whether a queue (i is from 0 on) needs the ring's oldest record. */
static bool holds_oldest(const struct petal_primary *p, unsigned i)
{
	return petal_holds_pos(&p->queues.holds[i]) <= p->trim_pos ||
	       primary_oldest_lacks_slot(p, i);
}

/*
 * Finds a message of the oldest record that a taker has, and returns its lsn;
 * 0: none. Its slot may be any one, also the newest.
 */
static uint64_t taken_lsn(const struct petal_primary *p, unsigned i,
			  uint32_t *ret_owner)
{
	const struct petal_holds *holds = &p->queues.holds[i];
	struct petal_queue_found found;
	struct petal_holds_walk walk;
	uint32_t slot;

	petal_holds_begin(holds, &walk);
	while (petal_holds_peek(holds, &walk, &slot) <= p->trim_pos) {
		if (petal_queue_look(&p->log->queues[i], slot, &found) !=
			    -ENOENT &&
		    petal_queue_lease_owner(&found.lease) != 0) {
			*ret_owner = petal_queue_taker(&p->log->queues[i],
						       &found.lease);
			return found.item.lsn;
		}
		petal_holds_step(holds, &walk, slot);
	}
	return 0;
}

/*
 * Returns the message that may use all of the room, because only its queue can
 * free the ring: see fabric/log/backpressure.h. First comes a message of the
 * oldest record that a taker has. If there is none, it is the message of a
 * taker that waits for room, from the same queue. Otherwise it is the queue's
 * first message, whoever takes it.
 */
static uint64_t foremost_lsn(const struct petal_primary *p, uint32_t *ret_owner)
{
	const struct petal_carry_reader *reader = primary_oldest_reader(p);
	uint64_t lsn = 0;

	if (reader != NULL) {
		*ret_owner = petal_queue_taker(&p->log->queues[reader->queue],
					       &reader->lease);
		return reader->lsn;
	}
	for (unsigned i = 0; i < p->log->geometry.queue_count && lsn == 0; i++)
		lsn = taken_lsn(p, i, ret_owner);
	if (lsn == 0 && p->queues.turn.lsn != 0 &&
	    holds_oldest(p, p->queues.turn.queue))
		lsn = p->queues.turn.lsn;
	for (unsigned i = 0; i < p->log->geometry.queue_count && lsn == 0; i++)
		lsn = holds_oldest(p, i)
			      ? petal_queue_foremost(&p->log->queues[i])
			      : 0;
	return lsn;
}

/* Gives the next turn to a taker that has asked, and still has its message. */
static void give_turn(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_primary_turn *turn = &p->queues.turn;
	struct petal_queue_found found;
	uint64_t ordinal;
	unsigned queue;

	/*
	 * Clear the mark before the look. A taker that asks later sets it
	 * again, and is seen in this look or in the next one.
	 */
	petal_store(&p->log->marks->asked, 0, PETAL_RELAXED);
	turn->lsn = 0;
	for (uint32_t n = 0; n < p->replication.owners_end; n++) {
		turn->owner = (turn->owner + 1) % p->replication.owners_end;
		if (!petal_room_asked(p->log, turn->owner, &queue, &ordinal) ||
		    petal_queue_look(&p->log->queues[queue], ordinal, &found) ==
			    -ENOENT ||
		    !petal_queue_is_for(&p->log->queues[queue], &found.lease,
					turn->owner) ||
		    turn->owner == 0)
			continue;
		turn->queue = queue;
		turn->lease = found.lease;
		turn->lsn = found.item.lsn;
		turn->end_ns = now_ns + TURN_NS;
		/* Other takers may have asked, too. */
		petal_store(&p->log->marks->asked, 1, PETAL_RELAXED);
		return;
	}
}

static bool tell(struct petal_u64 *mark, uint64_t lsn)
{
	if (petal_load(mark, PETAL_RELAXED) == lsn)
		return false;
	petal_store(mark, lsn, PETAL_RELAXED);
	return lsn != 0;
}

void primary_tell_turns(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_log_marks *marks = p->log->marks;
	struct petal_primary_turn *turn = &p->queues.turn;
	bool asked = petal_load(&marks->asked, PETAL_RELAXED) != 0, is_new;
	uint64_t lsn = 0;
	uint32_t owner = 0;

	if (turn->lsn != 0 &&
	    !petal_queue_is_held(&p->log->queues[turn->queue], &turn->lease))
		turn->lsn = 0;
	if (asked && (turn->lsn == 0 || now_ns >= turn->end_ns))
		give_turn(p, now_ns);
	/* A ring that is less full has room for all takers. */
	if (p->accepted.pos - p->trim_pos > p->log->geometry.data_bytes / 8)
		lsn = foremost_lsn(p, &owner);
	if (turn->lsn != 0 && turn->owner == owner)
		turn->foremost_ns = now_ns;
	is_new = tell(&marks->foremost_lsn, lsn);
	is_new |= tell(&marks->granted_lsn, turn->lsn);
	if (petal_load(&marks->foremost_owner, PETAL_RELAXED) != owner)
		petal_store(&marks->foremost_owner, owner, PETAL_RELAXED);
	/* Takers that wait for room sleep on this bell. */
	if (is_new && asked)
		petal_doorbell_ring(&marks->bell, INT_MAX);
}
