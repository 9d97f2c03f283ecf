/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/protocol/room.h"

uint64_t petal_room_end(const struct petal_log *log, uint32_t queues)
{
	const struct petal_log_geometry *geometry = &log->geometry;
	/* [DRAIN] The same as in petal_mpsc_claim_within(). */
	uint64_t end_pos =
		petal_load(&log->ring.shared->head, PETAL_ACQUIRE(DRAIN)) +
		geometry->data_bytes / 64 * 25;

	for (unsigned i = 0; i < geometry->queue_count; i++) {
		uint64_t own_pos;

		if ((queues >> i & 1) == 0)
			continue;
		/*
		 * [GIVEN] with_little counts all messages before this position.
		 */
		own_pos = petal_load(&log->marks->given_pos[i],
				     PETAL_ACQUIRE(GIVEN)) +
			  petal_room_own_bytes(geometry);
		if (own_pos < end_pos)
			end_pos = own_pos;
	}
	return (queues &
		~petal_load(&log->marks->with_little, PETAL_RELAXED)) == 0
		       ? end_pos
		       : 0;
}

/*
 * New work stops at three eighths of the ring, so that work in progress can be
 * finished. A single record may need a quarter of the ring, and as much padding
 * again at the end of the memory. Without this reserve, a full ring could never
 * be emptied.
 */
uint64_t petal_room_share(const struct petal_log *log, uint32_t owner,
			  const struct petal_message *inputs,
			  unsigned input_count)
{
	const struct petal_log_marks *marks = log->marks;
	uint64_t whole = log->geometry.data_bytes;
	uint64_t trim_pos = petal_load(&marks->trim_pos, PETAL_RELAXED);
	uint64_t foremost_lsn = petal_load(&marks->foremost_lsn, PETAL_RELAXED);
	uint64_t granted_lsn = petal_load(&marks->granted_lsn, PETAL_RELAXED);
	uint64_t share = petal_load(&marks->foremost_owner, PETAL_RELAXED) ==
					 owner
				 ? whole / 2
				 : whole / 32 * 13;

	for (unsigned i = 0; i < input_count; i++) {
		/* Before version 0.2.0, petald sets only the position. */
		if (inputs[i].lsn == foremost_lsn || inputs[i].pos == trim_pos)
			return whole;
		if (inputs[i].lsn == granted_lsn && share < whole / 2)
			share = whole / 64 * 27;
	}
	return share;
}

/*
 * A gateway does not tell the lengths of the inputs, so they come from the
 * slots. Results for the queue of an input always pass, because that queue
 * could never become shorter without them.
 */
static bool takes_results(const struct petal_log *log,
			  const struct petal_message *inputs,
			  unsigned input_count, uint32_t queues,
			  uint64_t put_bytes)
{
	uint64_t done_bytes = 0;

	if (petal_load(&log->marks->is_compacting, PETAL_RELAXED) != 0)
		return false;
	queues &= petal_load(&log->marks->without_growth, PETAL_RELAXED);
	for (unsigned i = 0; i < input_count && queues != 0; i++) {
		struct petal_queue_found found = { 0 };

		petal_queue_look(&log->queues[inputs[i].queue - 1],
				 inputs[i].ordinal, &found);
		done_bytes += petal_room_put_bytes(found.item.length);
		queues &= ~(UINT32_C(1) << (inputs[i].queue - 1));
	}
	return queues == 0 || put_bytes <= done_bytes;
}

bool petal_room_journals_take(const struct petal_log *log,
			      const struct petal_message *inputs,
			      unsigned input_count, uint32_t queues,
			      uint64_t put_bytes)
{
	if (input_count > 0)
		return queues == 0 || takes_results(log, inputs, input_count,
						    queues, put_bytes);
	return petal_room_window(log) > 0;
}

#define QUEUE_SHIFT 56

void petal_room_ask(struct petal_log *log, uint32_t owner,
		    const struct petal_message *message)
{
	uint64_t ordinal = message->ordinal &
			   ((UINT64_C(1) << QUEUE_SHIFT) - 1);

	petal_store(&log->owners[owner].asked,
		    (uint64_t)message->queue << QUEUE_SHIFT | ordinal,
		    PETAL_RELAXED);
	petal_store(&log->marks->asked, 1, PETAL_RELAXED);
}

bool petal_room_asked(struct petal_log *log, uint32_t owner,
		      unsigned *ret_queue, uint64_t *ret_ordinal)
{
	struct petal_u64 *mark = &log->owners[owner].asked;
	uint64_t asked = petal_load(mark, PETAL_RELAXED);

	if (asked == 0)
		return false;
	petal_store(mark, 0, PETAL_RELAXED);
	*ret_queue = (unsigned)(asked >> QUEUE_SHIFT) - 1;
	*ret_ordinal = asked & ((UINT64_C(1) << QUEUE_SHIFT) - 1);
	return *ret_queue < log->geometry.queue_count;
}
