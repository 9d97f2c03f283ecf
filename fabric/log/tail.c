/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/log/tail.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/log/stamps.h"

#define BATCH_BYTES ((size_t)256 << 10)

void petal_tail_leave(struct petal_tail *tail)
{
	tail->state = PETAL_TAIL_OUTSIDE;
	tail->end_pos = tail->next = tail->count = 0;
}

void petal_tail_move(struct petal_tail *tail, struct petal_tail_name last)
{
	bool is_ahead = tail->state != PETAL_TAIL_OUTSIDE &&
			last.lsn > tail->cursor.lsn;

	petal_tail_leave(tail);
	if (is_ahead)
		tail->state = PETAL_TAIL_SEEKS;
	tail->last = last;
}

void petal_tail_fini(struct petal_tail *tail)
{
	free(tail->copies);
}

static enum petal_tail_result give_up(struct petal_tail *tail)
{
	petal_tail_leave(tail);
	return PETAL_TAIL_AWAY;
}

/* Reads the line. A torn one counts as nothing new, because a signal follows it. */
static enum petal_tail_result look(struct petal_tail *tail,
				   const struct petal_log *log,
				   struct petal_log_line *ret_line)
{
	const struct petal_tail_page *page = petal_tail_page(log);

	if (!petal_log_line_read(page->line, ret_line))
		return PETAL_TAIL_NONE;
	if ((ret_line->words[PETAL_TAIL_QUEUES] >> (tail->queue - 1) & 1) == 0)
		return give_up(tail);
	tail->end_pos = ret_line->words[PETAL_TAIL_END];
	return PETAL_TAIL_FOUND;
}

static uint64_t extent_at(const struct petal_log *log, uint64_t pos)
{
	struct petal_record *record = (void *)petal_log_at(log, pos);

	return petal_record_extent(
		petal_load(petal_record_length(record), PETAL_RELAXED));
}

/* Returns whether the buffer has room for a copy, which ends no batch that has messages. */
static bool make_room(struct petal_tail *tail, size_t bytes, bool is_first)
{
	if (is_first)
		tail->used = 0;
	if (tail->used + bytes <= tail->room)
		return true;
	if (!is_first)
		return false;
	free(tail->copies);
	tail->copies =
		aligned_alloc(PETAL_RECORD_ALIGN, MAX(bytes, BATCH_BYTES));
	tail->room = tail->copies == NULL ? 0 : MAX(bytes, BATCH_BYTES);
	return tail->copies != NULL;
}

/* Makes the record at the cursor the present one. */
static enum petal_tail_result load(struct petal_tail *tail,
				   const struct petal_log *log, bool is_first)
{
	const uint64_t pos = tail->cursor.pos, extent = extent_at(log, pos);
	struct petal_record *shared = (void *)petal_log_at(log, pos);
	bool is_padding =
		petal_load(petal_record_type(shared), PETAL_RELAXED) ==
		PETAL_RECORD_TYPE_PADDING;
	size_t bytes = is_padding ? PETAL_RECORD_DURABLE_BYTES : extent;
	struct petal_record_cursor cursor = tail->cursor;
	const struct petal_record_durable *record;

	if (bytes < PETAL_RECORD_DURABLE_BYTES ||
	    petal_log_run(log, pos, pos + extent) < extent)
		return give_up(tail);
	/* A level counts bytes, and may end inside a record. */
	if (pos + extent > tail->end_pos)
		return PETAL_TAIL_NONE;
	if (!make_room(tail, bytes, is_first))
		return is_first ? give_up(tail) : PETAL_TAIL_NONE;
	record = memcpy(tail->copies + tail->used, shared, bytes);
	if (is_padding != (record->record.type == PETAL_RECORD_TYPE_PADDING) ||
	    petal_record_check(record, extent, &cursor) != 0 ||
	    cursor.epoch != log->geometry.epoch)
		return give_up(tail);
	tail->cursor = cursor;
	tail->record = record;
	tail->used += bytes;
	tail->next = 0;
	tail->count = record->record.type < PETAL_RECORD_TYPE_OURS &&
		      record->queue == tail->queue;
	/* The primary gives no message of a malformed TXN to a queue either. */
	if (record->record.type == PETAL_RECORD_TYPE_TXN &&
	    petal_txn_check(record + 1,
			    record->record.length - PETAL_RECORD_ENVELOPE_BYTES,
			    log->geometry.queue_count, &tail->txn) == 0)
		tail->count = tail->txn.put_count;
	return PETAL_TAIL_FOUND;
}

static uint64_t stamp_of(const struct petal_log *log,
			 const struct petal_record_durable *record)
{
	return petal_stamps_make(log->geometry.ring, record->epoch,
				 record->flags);
}

/* Finds the record of the last message by the unchecked headers. Its stamp then proves it. */
[[gnu::cold]] static enum petal_tail_result seek(struct petal_tail *tail,
						 const struct petal_log *log)
{
	struct petal_record_cursor *at = &tail->cursor;
	struct petal_record_durable header;
	struct petal_log_line line;

	if (tail->last.stamp == 0 || look(tail, log, &line) != PETAL_TAIL_FOUND)
		return PETAL_TAIL_AWAY;
	if (tail->state == PETAL_TAIL_OUTSIDE ||
	    at->pos < line.words[PETAL_TAIL_TRIM])
		*at = (struct petal_record_cursor){
			.pos = line.words[PETAL_TAIL_TRIM] &
			       ~(uint64_t)(PETAL_RECORD_ALIGN - 1)
		};
	tail->state = PETAL_TAIL_SEEKS;
	for (;; at->pos += petal_record_extent(header.record.length)) {
		if (at->pos >= tail->end_pos)
			return PETAL_TAIL_AWAY;
		memcpy((void *)&header, petal_log_at(log, at->pos),
		       sizeof(header));
		if (header.lsn > tail->last.lsn ||
		    (at->lsn != 0 ? header.lsn != at->lsn + 1
				  : header.lsn == 0))
			return give_up(tail);
		if (header.lsn == tail->last.lsn)
			break;
		at->lsn = header.lsn;
	}
	*at = (struct petal_record_cursor){ at->pos, header.lsn - 1,
					    header.epoch, header.prev_crc };
	if (load(tail, log, true) != PETAL_TAIL_FOUND ||
	    stamp_of(log, tail->record) != tail->last.stamp)
		return give_up(tail);
	tail->state = PETAL_TAIL_FOLLOWS;
	tail->tag = tail->record->flags & PETAL_STAMPS_TAG;
	tail->next = tail->last.index + 1;
	return PETAL_TAIL_FOUND;
}

/* Returns whether put @n of the present record is a message of the queue. */
static bool take(struct petal_tail *tail, const struct petal_log *log,
		 uint32_t n, struct petal_tail_message *ret_message)
{
	const struct petal_record_durable *record = tail->record;
	const uint8_t *bytes = (const void *)(record + 1);

	if (record->record.type != PETAL_RECORD_TYPE_TXN) {
		*ret_message = (struct petal_tail_message){
			.bytes = bytes,
			.length = record->record.length -
				  PETAL_RECORD_ENVELOPE_BYTES,
		};
	} else if (tail->txn.puts[n].queue == tail->queue &&
		   petal_tail_is_new(log, record, &tail->txn, n)) {
		auto put = &tail->txn.puts[n];

		bytes += put->offset;
		*ret_message = (struct petal_tail_message){
			.bytes = bytes,
			.trace = put->is_traced ? petal_txn_trace(bytes) : NULL,
			.key = put->has_terms ? put->terms.key : 0,
			.length = put->length,
		};
	} else {
		return false;
	}
	if ((record->flags & PETAL_STAMPS_TAG) != tail->tag) {
		tail->tag = record->flags & PETAL_STAMPS_TAG;
		tail->last.stamp = stamp_of(log, record);
	}
	tail->last.lsn = record->lsn;
	tail->last.index = n;
	return true;
}

enum petal_tail_result petal_tail_next(struct petal_tail *tail,
				       const struct petal_log *log,
				       bool is_first,
				       struct petal_tail_message *ret_message)
{
	enum petal_tail_result result = PETAL_TAIL_FOUND;
	struct petal_log_line line;

	if (tail->state != PETAL_TAIL_FOLLOWS)
		result = is_first ? seek(tail, log) : PETAL_TAIL_AWAY;
	for (bool has_looked = false; result == PETAL_TAIL_FOUND;) {
		while (tail->next < tail->count) {
			if (take(tail, log, tail->next++, ret_message))
				return PETAL_TAIL_FOUND;
		}
		result = tail->cursor.pos < tail->end_pos
				 ? load(tail, log, is_first)
				 : PETAL_TAIL_NONE;
		/* One look ends the call, however fast other queues get records. */
		if (result == PETAL_TAIL_NONE && !has_looked) {
			has_looked = true;
			result = look(tail, log, &line);
		}
	}
	return result;
}
