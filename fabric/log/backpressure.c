/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/log/backpressure.h"

#include <sys/param.h>

uint64_t petal_room_own_limit(const struct petal_log *log, uint32_t queues,
			      uint32_t length)
{
	const struct petal_log_geometry *geometry = &log->geometry;
	/* [DRAIN] The same as in petal_mpsc_claim_within(). */
	uint64_t head =
		petal_load(&log->ring.shared->head, PETAL_ACQUIRE(DRAIN));
	uint64_t fill = geometry->data_bytes / 64 * 25, start_max = UINT64_MAX;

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
		start_max = MIN(start_max, own_pos);
	}
	if ((queues & ~petal_load(&log->marks->with_little, PETAL_RELAXED)) !=
		    0 ||
	    petal_mpsc_tail(&log->ring) > start_max)
		return 0;
	/* The mark is 0 until the primary first plans a compaction. */
	if (petal_load(&log->marks->compact_bytes, PETAL_RELAXED) != 0)
		fill = petal_room_fill(log, length);
	fill = MIN(fill, geometry->data_bytes / 8 * 7);
	return MIN(fill, start_max - head + petal_record_extent(length));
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
		/* The oldest record passes before the primary has named its message. */
		if (inputs[i].lsn == foremost_lsn || inputs[i].pos == trim_pos)
			return whole;
		if (inputs[i].lsn == granted_lsn && share < whole / 2)
			share = whole / 64 * 27;
	}
	return share;
}

/* A receipt does not tell the length of its message, so that comes from the slot. */
static uint64_t input_bytes(const struct petal_log *log,
			    const struct petal_room_need *need)
{
	uint64_t bytes = 0;

	for (unsigned i = 0; i < need->input_count; i++) {
		struct petal_queue_found found = { 0 };

		petal_queue_look(&log->queues[need->inputs[i].queue - 1],
				 need->inputs[i].ordinal, &found);
		bytes += petal_room_put_bytes(found.item.length);
	}
	return bytes;
}

static uint32_t input_queues(const struct petal_room_need *need)
{
	uint32_t queues = 0;

	for (unsigned i = 0; i < need->input_count; i++)
		queues |= UINT32_C(1) << (need->inputs[i].queue - 1);
	return queues;
}

/*
 * Results for the queue of an input always pass, because that queue could never become shorter
 * without them. While no journal is full, without_growth is only for libraries before 0.4.0.
 */
static bool takes_results(const struct petal_log *log,
			  const struct petal_room_need *need)
{
	if (petal_load(&log->marks->is_compacting, PETAL_RELAXED) != 0)
		return false;
	return !petal_room_is_journal_full(log) ||
	       (petal_load(&log->marks->without_growth, PETAL_RELAXED) &
		need->queues & ~input_queues(need)) == 0 ||
	       need->put_bytes <= input_bytes(log, need);
}

bool petal_room_journals_take(const struct petal_log *log,
			      const struct petal_room_need *need)
{
	if (!petal_room_is_new_work(need))
		return need->queues == 0 || takes_results(log, need);
	return petal_room_window(log) > 0;
}

/* The size and the position share one word, in units of PETAL_RECORD_ALIGN, so that they match. */
void petal_room_tell_backlog(struct petal_log *log, uint64_t pos,
			     uint64_t bytes)
{
	uint64_t units = bytes / PETAL_RECORD_ALIGN;
	uint64_t word = (units < UINT32_MAX ? units : UINT32_MAX) << 32 |
			(uint32_t)(pos / PETAL_RECORD_ALIGN);

	if (petal_load(&log->marks->backlog, PETAL_RELAXED) != word)
		petal_store(&log->marks->backlog, word, PETAL_RELAXED);
}

static uint64_t counted_bytes(uint64_t word)
{
	return (word >> 32) * PETAL_RECORD_ALIGN;
}

uint64_t petal_room_backlog(const struct petal_log *log)
{
	return counted_bytes(petal_load(&log->marks->backlog, PETAL_RELAXED));
}

/* Returns the bytes of the records in flight, which the primary has yet to count. */
static uint64_t uncounted_bytes(const struct petal_log *log, uint64_t word)
{
	int32_t units =
		(int32_t)(petal_mpsc_tail(&log->ring) / PETAL_RECORD_ALIGN -
			  word);

	return units < 0 ? 0 : (uint64_t)units * PETAL_RECORD_ALIGN;
}

/* Returns at least what the record's messages add to the backlog. */
static uint64_t added_bytes(const struct petal_log *log,
			    const struct petal_room_need *need)
{
	unsigned groups =
		1 + ((need->queues & petal_load(&log->marks->with_history,
						PETAL_RELAXED)) != 0);

	for (unsigned i = 0; i < log->geometry.queue_count; i++) {
		uint32_t follows = log->geometry.queues[i].follows;

		groups += follows != 0 &&
			  (need->queues >> (follows - 1) & 1) != 0;
	}
	return need->put_bytes * groups;
}

/*
 * Notes that consumers of the queues @from wait for the queues @to, and returns whether that closes
 * a cycle. A cycle lets one record pass and erases all notes, so a dead worker's note counts once.
 * Waiting workers write theirs again with each try.
 */
static bool closes_cycle(struct petal_log *log, uint32_t from, uint32_t to)
{
	struct petal_u32 *waits_for = log->marks->waits_for;
	unsigned count = log->geometry.queue_count;
	uint32_t reached = to, before = 0;

	while (reached != before) {
		before = reached;
		for (unsigned i = 0; i < count; i++) {
			if ((before >> i & 1) != 0)
				reached |= petal_load(&waits_for[i],
						      PETAL_RELAXED);
		}
	}
	for (unsigned i = 0; i < count; i++) {
		uint32_t noted = petal_load(&waits_for[i], PETAL_RELAXED);

		if ((reached & from) != 0)
			petal_store(&waits_for[i], 0, PETAL_RELAXED);
		else if ((from >> i & 1) != 0)
			petal_store(&waits_for[i], noted | to, PETAL_RELAXED);
	}
	return (reached & from) != 0;
}

bool petal_room_limits_take(struct petal_log *log,
			    const struct petal_room_need *need)
{
	uint32_t blockers = petal_lifecycle_blockers(log, need->queues), from;

	if (blockers == 0)
		return true;
	blockers &= petal_load(&petal_lifecycle_marks(log)->at_limit,
			       PETAL_RELAXED);
	from = input_queues(need);
	return (blockers & ~from) == 0 ||
	       closes_cycle(log, from, blockers & ~from);
}

void petal_room_stalls(struct petal_log *log, uint32_t queues,
		       const struct petal_message *input)
{
	struct petal_u32 *waits_for = log->marks->waits_for;

	for (unsigned i = 0; i < log->geometry.queue_count; i++) {
		if ((queues >> i & 1) != 0)
			petal_store(&waits_for[i],
				    petal_load(&waits_for[i], PETAL_RELAXED) |
					    UINT32_C(1) << (input->queue - 1),
				    PETAL_RELAXED);
	}
}

/*
 * A long record for several groups, or for a history, would not fit after any spill. So it may pass
 * when little is left beside the messages in slots, which cannot spill.
 */
static bool has_spilled(const struct petal_log *log,
			const struct petal_room_need *need, uint64_t backlog)
{
	uint64_t whole = log->geometry.data_bytes;
	uint64_t in_slots = petal_load(&petal_room_marks(log)->reserved_bytes,
				       PETAL_RELAXED);

	return backlog <= whole / 8 ||
	       (backlog <= MIN(whole / 8 + in_slots, whole / 8 * 3) &&
		added_bytes(log, need) > need->put_bytes &&
		!petal_room_is_disk_full(log));
}

/* Returns the fill that the backlog allows for a record: all, none, or room for this one alone. */
static uint64_t backlog_limit(struct petal_log *log,
			      const struct petal_room_need *need)
{
	uint64_t whole = log->geometry.data_bytes;
	uint64_t most = petal_room_is_new_work(need) ? whole / 8 * 3
						     : whole / 2;
	uint64_t extent =
		petal_record_extent(need->length + PETAL_RECORD_ENVELOPE_BYTES);
	uint64_t word = petal_load(&log->marks->backlog, PETAL_RELAXED);
	uint64_t used = petal_mpsc_used(&log->ring);
	uint64_t uncounted = uncounted_bytes(log, word);
	uint64_t added = added_bytes(log, need), own_bytes;
	uint32_t from, full;

	/* Records in flight count as if they were like this one. */
	if (word == 0 ||
	    counted_bytes(word) + (uncounted / extent + 1) * added <= most ||
	    added <= input_bytes(log, need))
		return whole;
	from = input_queues(need);
	full = petal_load(&log->marks->with_backlog, PETAL_RELAXED) &
	       need->queues & ~from;
	if (has_spilled(log, need, counted_bytes(word)))
		full = 0;
	own_bytes = petal_room_own_bytes(&log->geometry);
	if (uncounted > own_bytes ||
	    (full != 0 && !closes_cycle(log, from, full)))
		return 0;
	return used + own_bytes - uncounted + extent;
}

/* Returns the fill at which records without a part in the consumers' reserve have to end. */
static uint64_t before_reserve(const struct petal_log *log)
{
	uint64_t most = log->geometry.data_bytes - PETAL_LOG_RESERVE_BYTES;
	uint64_t bytes = petal_load(&petal_room_marks(log)->reserved_bytes,
				    PETAL_RELAXED);

	return bytes == 0 ? most
			  : most - MIN(bytes + petal_room_spare(log), most);
}

/* Trimmed records do not count, because their memory comes free without further records. */
uint64_t petal_room_fill(const struct petal_log *log, uint32_t length)
{
	uint64_t whole = log->geometry.data_bytes;
	uint64_t most = whole - PETAL_LOG_RESERVE_BYTES;
	uint64_t trim_pos = petal_load(&log->marks->trim_pos, PETAL_RELAXED);
	uint64_t head = petal_load(&log->ring.shared->head, PETAL_RELAXED);
	uint64_t fill = petal_load(&log->marks->compact_bytes, PETAL_RELAXED) +
			petal_record_extent(length);

	if (fill < whole / 32 * 15)
		fill = whole / 32 * 15;
	if (trim_pos > head)
		fill = MAX(fill,
			   MIN(fill + trim_pos - head, before_reserve(log)));
	return fill < most ? fill : most;
}

/* Whether a record takes no more than the reserve has for its inputs, and that is open. */
static bool is_reserved(const struct petal_log *log,
			const struct petal_room_need *need)
{
	/* The inputs' bytes include the header, and the record may need padding to its line. */
	uint64_t more = PETAL_ROOM_FINISH_BYTES - PETAL_RECORD_DURABLE_BYTES -
			PETAL_RECORD_ALIGN;

	return petal_load(&petal_room_marks(log)->is_reserve_open,
			  PETAL_RELAXED) != 0 &&
	       !need->is_note &&
	       need->length <=
		       input_bytes(log, need) + need->input_count * more;
}

/* Returns the fill at which such a record has to end. */
static uint64_t reserved_limit(const struct petal_log *log,
			       const struct petal_room_need *need)
{
	uint64_t most = log->geometry.data_bytes - PETAL_LOG_RESERVE_BYTES;
	uint64_t acks =
		petal_load(&petal_room_marks(log)->ack_bytes, PETAL_RELAXED);

	if (acks == 0 || (need->queues == 0 && !need->has_states))
		return most;
	return most - MIN(acks + petal_room_spare(log), most);
}

static uint64_t consumer_limit(const struct petal_log *log, uint32_t owner,
			       const struct petal_room_need *need)
{
	uint64_t fill = 0, share = 0;

	/* The mark is 0 until the primary first plans a compaction. */
	if (petal_load(&log->marks->compact_bytes, PETAL_RELAXED) != 0)
		fill = petal_room_fill(
			log, need->length + PETAL_RECORD_ENVELOPE_BYTES);
	if (need->queues == 0 && !need->has_states)
		fill += log->geometry.data_bytes /
			(need->keeps_leases ? 128 : 64);
	if (petal_load(&log->marks->keeps_reserve, PETAL_RELAXED) == 0)
		share = petal_room_share(log, owner, need->inputs,
					 need->input_count);
	if (is_reserved(log, need))
		fill = MAX(fill, reserved_limit(log, need));
	return MAX(share, fill);
}

uint64_t petal_room_limit(struct petal_log *log, uint32_t owner,
			  const struct petal_room_need *need)
{
	uint64_t fill = petal_room_is_new_work(need)
				? log->geometry.data_bytes / 8 * 3
				: consumer_limit(log, owner, need);
	uint64_t backlog = need->queues == 0 ? fill : backlog_limit(log, need);

	return backlog < fill ? backlog : fill;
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
