/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Verifies the checksum of a message's record before a taker gets the message.
 *
 * A slot names the record of its message, unless compaction has moved the message. Then the record
 * begins at some earlier cache line, and a search backwards finds its header. Rejected: a checksum
 * in the slot, which has no free bytes.
 *
 * A transaction has one checksum for up to 256 messages. One check therefore also serves the later
 * messages of the record, if this process takes them within a millisecond. The runs of several keys
 * pass through the same records again and again, so they remember more than one.
 */
#include "fabric/log/intact.h"
#include "fabric/ring/private.h"
#include "shm/clock.h"

#define FRESH_NS PETAL_MS(1)
/* A record of copies has one message, or PETAL_LOG_LONG_BYTES of messages with their headers. */
#define SEARCH_BYTES (2 * PETAL_LOG_LONG_BYTES)

/* Returns the end of the record at @pos if it is intact and reaches @end_pos; otherwise 0. */
static uint64_t intact_end(const struct petal_log *log, uint64_t pos,
			   uint64_t end_pos)
{
	const struct petal_record_durable *record =
		(const void *)petal_log_at(log, pos);
	uint64_t left = petal_log_run(log, pos, UINT64_MAX);
	uint64_t extent = petal_record_extent(record->record.length);

	if (record->record.type == PETAL_RECORD_TYPE_PADDING || extent > left ||
	    pos + extent < end_pos || petal_intact_check(record, extent) != 0)
		return 0;
	return pos + extent;
}

static uint64_t find_end(const struct petal_log *log,
			 const struct petal_queue_item *item,
			 uint64_t *record_pos)
{
	uint64_t from_pos = item->pos + item->offset;
	uint64_t end_pos = from_pos + item->length, found = 0;
	uint64_t before =
		(item->pos & (log->geometry.data_bytes - 1)) + item->offset;

	if (item->pos % PETAL_RECORD_ALIGN == 0)
		found = intact_end(log, *record_pos = item->pos, end_pos);
	for (uint64_t back = PETAL_RECORD_ALIGN + from_pos % PETAL_RECORD_ALIGN;
	     found == 0 && back <= before && back <= SEARCH_BYTES;
	     back += PETAL_RECORD_ALIGN)
		found = intact_end(log, *record_pos = from_pos - back, end_pos);
	return found;
}

bool ring_verify(const struct petal_log *log, struct ring_verified *last,
		 const struct petal_queue_item *item, uint64_t now_ns)
{
	uint64_t pos = item->pos + item->offset, end_pos = pos + item->length;

	if (pos < last->from_pos || end_pos > last->to_pos ||
	    now_ns >= last->until_ns) {
		last->to_pos = find_end(log, item, &last->from_pos);
		last->until_ns = now_ns + FRESH_NS;
	}
	return last->to_pos != 0;
}
