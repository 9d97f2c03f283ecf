/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Acknowledges messages that expired before a taker came. The primary does it
 * by a TXN of its own, so that all members and the next primary know. A search
 * through all queues may need several TXNs. It skips messages that a taker has,
 * and finds them later. An expired message without a slot loses its key, and so
 * gets a slot although that key is blocked.
 *
 * If the ring has no room for the TXN, the next search takes only the first
 * expired message of each queue. One of them is the oldest message of the ring,
 * or holds it up by its key. For such a message there is always room.
 */
#include "fabric/protocol/queues/private.h"

#include "shm/clock.h"

#define AGAIN_NS PETAL_MS(10)

void primary_since_note(struct petal_primary *p, uint64_t now_ns)
{
	uint64_t part = primary_part_of(p, p->accepted.pos);

	/*
	 * The first record of an epoch may be in any part, so older parts are
	 * skipped.
	 */
	if (part > p->queues.since.part + PETAL_PRIMARY_PARTS)
		p->queues.since.part = part - PETAL_PRIMARY_PARTS;
	while (p->queues.since.part < part)
		p->queues.since
			.ns[++p->queues.since.part % PETAL_PRIMARY_PARTS] =
			now_ns;
}

int64_t primary_since(const struct petal_primary *p,
		      const struct petal_mpsc_view *view, uint64_t now_ns)
{
	const struct petal_record_durable *record = (void *)view->record;
	uint64_t next = primary_part_of(p, view->pos) + 1;

	if (view->pos < p->start_pos)
		return primary_accepted_ns(p, record->lsn);
	if (next > p->queues.since.part)
		return (int64_t)now_ns;
	return (int64_t)p->queues.since.ns[next % PETAL_PRIMARY_PARTS];
}

static bool is_under_way(const struct petal_primary *p)
{
	return p->queues.lapse.next > 0 || p->queues.lapse.queue > 0;
}

/* Collects expired messages. Returns whether the search is finished. */
static bool gather(struct petal_primary *p, uint64_t now_ns,
		   struct primary_batch *batch)
{
	struct petal_primary_lapse *lapse = &p->queues.lapse;
	struct petal_queue_found found;

	while (lapse->queue < p->log->geometry.queue_count) {
		if (batch->count == PETAL_TXN_ACKS_MAX)
			return false;
		if (petal_queue_lapse(&p->log->queues[lapse->queue],
				      lapse->next, now_ns, &found,
				      &lapse->look_ns) == 0) {
			primary_batch_add(
				batch, lapse->queue,
				petal_holds_at(&p->queues.holds[lapse->queue],
					       found.lease.ordinal)
					->pos,
				&found);
			lapse->next = found.lease.ordinal + 1;
			lapse->has_expired |= UINT32_C(1) << lapse->queue;
			if (!lapse->had_no_room)
				continue;
		}
		lapse->queue++;
		lapse->next = 0;
	}
	return true;
}

static void end_look(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_primary_lapse *lapse = &p->queues.lapse;

	lapse->queue = 0;
	lapse->next = 0;
	if (lapse->look_ns <= now_ns)
		lapse->look_ns = now_ns + AGAIN_NS;
	/* Takers skip expired messages, so there is no hurry. */
	if (lapse->look_ns < now_ns + p->queues.expire_gap_ns)
		lapse->look_ns = now_ns + p->queues.expire_gap_ns;
}

/*
 * Waits until the last TXN is accepted. Otherwise the same messages would be
 * found again.
 */
uint64_t primary_lapse_ns(const struct petal_primary *p)
{
	if (is_under_way(p))
		return 0;
	return p->accepted.pos < p->queues.lapse.end_pos
		       ? PETAL_CLOCK_NEVER
		       : p->queues.lapse.look_ns;
}

bool primary_lapse(struct petal_primary *p, uint64_t now_ns)
{
	struct primary_batch batch;
	bool is_over;
	int err = 0;

	if (now_ns < primary_lapse_ns(p))
		return false;
	if (!is_under_way(p))
		p->queues.lapse.look_ns = PETAL_CLOCK_NEVER;
	batch.count = 0;
	batch.copy_count = 0;
	is_over = gather(p, now_ns, &batch);
	if (batch.count > 0)
		err = primary_put_batch(p, &batch, &p->queues.lapse.end_pos);
	p->queues.lapse.had_no_room = err < 0;
	/* After an error the same messages are found by the next search. */
	if (is_over || err < 0)
		end_look(p, now_ns);
	return err == 0 && (!is_over || batch.count > 0);
}
