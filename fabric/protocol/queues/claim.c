/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Claims room for the primary's own records, and publishes its TXNs. These records compete with
 * those of programs, so each kind has a limit: see fabric/log/backpressure.h.
 */
#include <errno.h>
#include <sys/param.h>

#include "fabric/log/backpressure.h"
#include "fabric/protocol/queues/private.h"

bool primary_memory_comes_free(const struct petal_primary *p)
{
	return p->retention.shelves->reserve.is_open || primary_head_lags(p) ||
	       primary_carry_is_under_way(p);
}

uint64_t primary_reserved(const struct petal_primary *p)
{
	return p->retention.shelves->is_active && primary_memory_comes_free(p)
		       ? p->retention.shelves->reserve.owed
		       : 0;
}

uint64_t primary_oldest_acks(const struct petal_primary *p)
{
	struct petal_queue_found found;
	struct petal_holds_walk walk;
	uint64_t bytes = 0;
	uint32_t slot;

	/* Takers write the lines that this look reads, and an emptier ring has room anyway. */
	if (p->accepted.pos - p->head.pos <= p->log->geometry.data_bytes / 2)
		return 0;
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		const struct petal_holds *holds = &p->queues.holds[i];

		petal_holds_begin(holds, &walk);
		while (petal_holds_peek(holds, &walk, &slot) <= p->trim_pos) {
			if (petal_queue_look(&p->log->queues[i], slot,
					     &found) != -ENOENT &&
			    petal_queue_lease_owner(&found.lease) != 0)
				bytes += PETAL_ROOM_ACK_BYTES;
			petal_holds_step(holds, &walk, slot);
		}
	}
	return bytes;
}

int primary_claim(struct petal_primary *p, uint32_t length, uint64_t fill,
		  struct petal_mpsc_claim *ret_claim)
{
	return primary_claim_before(p, length, fill, 0, ret_claim);
}

int primary_claim_before(struct petal_primary *p, uint32_t length,
			 uint64_t fill, uint64_t spare_bytes,
			 struct petal_mpsc_claim *ret_claim)
{
	struct petal_mpsc *ring = &p->log->ring;
	uint64_t most = ring->data_bytes - PETAL_LOG_RESERVE_BYTES / 2;
	uint64_t tail = petal_mpsc_tail(ring);
	uint64_t to_end = petal_mpsc_to_end(ring, tail);
	uint64_t extent = petal_record_extent(length);
	uint64_t padding = extent > to_end ? to_end : 0;
	uint64_t end_max;

	/* A copy or a load behind padding must leave room to shelve it and to repeat the notes. */
	if (primary_has_shelves(p) && fill < ring->data_bytes &&
	    tail + padding - p->trim_pos > ring->data_bytes / 2)
		most -= PETAL_LOG_RESERVE_BYTES / 2 + primary_shelves_need(p);
	most -= MIN(primary_reserved(p) + spare_bytes, most);
	end_max = p->head.pos + MIN(fill + padding, most);
	if (tail + padding + extent > end_max)
		return -EAGAIN;
	return petal_mpsc_claim_upto(ring, length, end_max, ret_claim);
}

/* TXNs. */

/* Whether a message of queue @i, in a slot or aside, needs the ring's oldest record. */
static bool keeps_oldest(const struct petal_primary *p, unsigned i)
{
	return petal_holds_pos(primary_holds_at(p, 2 * i)) <= p->trim_pos ||
	       petal_holds_pos(primary_holds_at(p, 2 * i + 1)) <= p->trim_pos;
}

/*
 * Whether the ring's oldest record may need this batch to become free. Either
 * the batch has the message of that record, or it frees a slot for which that
 * message waits. Or that message waits for an expired one of its key, which was
 * carried to a later record.
 */
static bool lets_oldest_go(const struct petal_primary *p,
			   const struct primary_batch *batch)
{
	bool lets = batch->from_pos == p->trim_pos;

	for (unsigned n = 0; n < batch->count && batch->copy_count == 0; n++) {
		unsigned i = batch->old[n].queue - 1;

		lets |= primary_oldest_lacks_slot(p, i) ||
			((batch->keyed >> i & 1) != 0 && keeps_oldest(p, i));
	}
	return lets;
}

/*
 * Returns how full the ring may be for this batch. If the oldest record needs it, it may use the
 * reserve. Copies outside a compaction leave room for one long result, and all copies leave room
 * for the first records of later epochs.
 */
static uint64_t share_of(const struct petal_primary *p,
			 const struct primary_batch *batch, uint32_t length)
{
	uint64_t whole = p->log->geometry.data_bytes;

	if (batch->copy_count == 0)
		return lets_oldest_go(p, batch)
			       ? whole
			       : petal_room_fill(p->log, length);
	if (p->retention.carry.compaction.end_pos != 0)
		return whole - PETAL_LOG_RESERVE_BYTES;
	return lets_oldest_go(p, batch)
		       ? whole - petal_record_extent(p->log->ring.length_max)
		       : whole / 16 * 7;
}

int primary_put_batch(struct petal_primary *p,
		      const struct primary_batch *batch, uint64_t *ret_end_pos)
{
	struct petal_record_durable *record;
	struct petal_mpsc_claim claim;
	struct petal_memo memo;
	uint32_t memo_bytes = primary_memo_copies(p, batch, &memo);
	uint32_t length;
	int err;

	err = petal_txn_bytes(batch->count, batch->copies, batch->copy_count,
			      &length);
	length += PETAL_RECORD_ENVELOPE_BYTES + memo_bytes;
	if (err == 0)
		err = primary_claim(p, length, share_of(p, batch, length),
				    &claim);
	if (err != 0)
		return err;
	record = (void *)claim.record;
	petal_txn_write((uint8_t *)record + PETAL_RECORD_DURABLE_BYTES,
			batch->old, batch->count, batch->copies,
			batch->copy_count, 0);
	if (memo_bytes > 0)
		petal_memo_write((uint8_t *)record + PETAL_RECORD_HEADER_BYTES +
					 length - memo_bytes,
				 &memo);
	*ret_end_pos = claim.end;
	return primary_publish(p, &claim, PETAL_RECORD_TYPE_TXN, length);
}
