/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps account of the records that messages need, by queue
 * (fabric/protocol/queues/pins.h) and by part of the ring.
 */
#include "fabric/protocol/queues/private.h"

#include <sys/param.h>

#include "actors/queue/batch.h"

uint32_t primary_cost(const struct petal_queue_item *item)
{
	return petal_aside_cost(item);
}

static unsigned part_of(const struct petal_primary *p, uint64_t pos)
{
	return primary_part_of(p, pos) % PETAL_PRIMARY_PARTS;
}

void primary_forget_part(struct petal_primary *p,
			 const struct petal_holds *holds, uint64_t slot)
{
	const struct petal_hold *hold = petal_holds_at(holds, slot);

	if (hold->bytes != 0)
		p->retention.carry.parts[part_of(p, hold->pos)] -= hold->bytes;
}

/*
 * Returns how many messages of a key may have slots. While a target is full, the courier keeps
 * taking the runs for it, so these never spill. All lanes together thus get 1/8 of the ring.
 * In a queue without states, a batch is longer than one of SQS only within 1/64 of the ring.
 */
static uint32_t longest_batch(const struct petal_primary *p, unsigned i,
			      const struct petal_queue_item *item)
{
	uint64_t lane_bytes = p->log->geometry.data_bytes / 8 / PETAL_LANES;

	if (i + 1 == p->queues.shard.outbox && primary_has_enough_slots(p, i))
		return (uint32_t)MIN(lane_bytes / primary_cost(item),
				     PETAL_QUEUE_RUN_MAX);
	if (p->log->geometry.queues[i].has_state)
		return PETAL_QUEUE_RUN_MAX;
	return (uint32_t)MAX(MIN(8 * lane_bytes / primary_cost(item),
				 PETAL_QUEUE_RUN_MAX),
			     PETAL_QUEUE_BATCH_MAX);
}

void primary_let(struct petal_primary *p, unsigned i, uint32_t place)
{
	const struct petal_queue *table = &p->log->queues[i];
	struct petal_aside_message *m = &p->queues.aside[i].messages[place];
	bool is_gated = primary_is_gated(p, i, &m->item, &m->terms);
	uint32_t most = longest_batch(p, i, &m->item);
	uint64_t older;

	/* The message before it may have expired before older ones of its key. */
	if (petal_queue_newest(table, m->terms.key, &older) &&
	    petal_holds_at(&p->queues.holds[i], older)->bytes != 0 &&
	    (is_gated || !petal_queue_wants_more(table, m->terms.key, most)))
		petal_holds_follow(&p->queues.holds[i], older, place + 1);
	else if (is_gated)
		primary_gate(p, i, place, false);
	else
		petal_aside_let(&p->queues.aside[i], place);
}

void primary_unhold(struct petal_primary *p, unsigned i, uint64_t slot)
{
	uint32_t behind;

	primary_forget_part(p, &p->queues.holds[i], slot);
	behind = petal_holds_end(&p->queues.holds[i], slot);
	if (behind != 0)
		primary_let(p, i, behind - 1);
}

void primary_hold(struct petal_primary *p, struct petal_holds *holds,
		  uint64_t slot, uint64_t pos, uint32_t bytes)
{
	petal_holds_put(holds, slot, pos, bytes);
	p->retention.carry.parts[part_of(p, pos)] += bytes;
}

void primary_move_hold(struct petal_primary *p, struct petal_holds *holds,
		       uint64_t slot, uint64_t pos)
{
	primary_forget_part(p, holds, slot);
	petal_holds_move(holds, slot, pos);
	p->retention.carry.parts[part_of(p, pos)] +=
		petal_holds_at(holds, slot)->bytes;
}

static uint64_t lower(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

uint64_t primary_held_pos(const struct petal_primary *p)
{
	uint64_t oldest_pos = UINT64_MAX;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		oldest_pos =
			lower(oldest_pos, petal_holds_pos(&p->queues.holds[i]));
		oldest_pos = lower(oldest_pos,
				   petal_holds_pos(&p->queues.aside[i].holds));
		if (p->retention.history != NULL)
			oldest_pos = lower(
				oldest_pos,
				petal_holds_pos(primary_history_holds(p, i)));
	}
	return oldest_pos;
}

uint64_t primary_waiting_bytes(const struct petal_primary *p)
{
	uint64_t bytes = 0;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++)
		bytes += primary_queue_bytes(p, i);
	return bytes;
}

const struct petal_carry_reader *
primary_oldest_reader(const struct petal_primary *p)
{
	for (unsigned n = 0; n < p->retention.carry.reader_count; n++) {
		if (p->retention.carry.readers[n].pos <= p->trim_pos)
			return &p->retention.carry.readers[n];
	}
	return NULL;
}

bool primary_is_whole(struct petal_primary *p,
		      const struct petal_queue_item *item, uint64_t pos,
		      uint64_t *whole_pos)
{
	uint64_t offset = item->pos + item->offset - pos;
	const struct petal_record_durable *record;
	struct petal_mpsc_view view;

	if (pos < p->trim_pos || petal_mpsc_peek(&p->log->ring, pos, &view) ||
	    view.length < PETAL_RECORD_ENVELOPE_BYTES ||
	    offset < PETAL_RECORD_DURABLE_BYTES || offset > view.end - pos ||
	    offset + item->length >
		    (uint64_t)view.length + PETAL_RECORD_HEADER_BYTES ||
	    (item->is_traced && !petal_txn_may_be_traced((uint32_t)offset)))
		return false;
	record = (void *)view.record;
	if (pos != *whole_pos &&
	    petal_record_payload_crc(record, view.length) !=
		    record->payload_crc)
		return false;
	*whole_pos = pos;
	return true;
}
