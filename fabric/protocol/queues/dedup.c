/* SPDX-License-Identifier: Apache-2.0 */
/* Executes each numbered call once, and keeps the table in the log: fabric/log/dedup.h. */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/protocol/queues/private.h"
#include "fabric/log/backpressure.h"

/* A snapshot may take this part of the ring, and so may the finished records behind it. */
#define RING_PART 32u
#define ENTRIES_MAX 32768u
/* A few clients have so many calls in flight, however small their ring is. */
#define ENTRIES_MIN 256u
#define INPUTS_MAX 4096u
#define SLACK_BYTES (32u << 10)
/* Most older entries are of clients that have ended, so they get only a part of a snapshot. */
#define OLD_NS PETAL_S(900)
#define OLD_PART 16u

/* Trailers. */

int primary_read_calls(const struct petal_mpsc_view *view,
		       const struct petal_txn *txn,
		       struct primary_calls *ret_calls)
{
	const uint8_t *payload = primary_payload((void *)view->record);
	uint64_t offset = sizeof(struct petal_txn_head) +
			  txn->ack_count * sizeof(struct petal_txn_ack);
	uint64_t length = view->length - PETAL_RECORD_ENVELOPE_BYTES;
	struct petal_dedup_trailer head;
	uint32_t puts = 0;

	ret_calls->count = 0;
	ret_calls->has_refused = false;
	if (txn->put_count > 0)
		offset = ((uint64_t)txn->puts[txn->put_count - 1].offset +
			  txn->puts[txn->put_count - 1].length + 7) &
			 ~UINT64_C(7);
	if (offset + sizeof(head) > length)
		return 0;
	memcpy(&head, payload + offset, sizeof(head));
	if (head.magic != PETAL_DEDUP_TRAILER_MAGIC)
		return 0;
	if (head.count > PETAL_DEDUP_CALLS_MAX ||
	    offset + PETAL_DEDUP_TRAILER_BYTES(head.count) > length)
		return -EINVAL;
	memcpy(ret_calls->at, payload + offset + sizeof(head),
	       head.count * sizeof(ret_calls->at[0]));
	for (uint32_t n = 0; n < head.count; n++)
		puts += (ret_calls->at[n].more + 1u) * ret_calls->at[n].puts;
	ret_calls->is_single = head.count == 1 && ret_calls->at[0].more == 0;
	if (!ret_calls->is_single && puts != txn->put_count)
		return -EINVAL;
	ret_calls->is_ordered = txn->ack_count == 0;
	/* A call that the budget of states has refused comes again after later ones. */
	for (uint32_t n = 0; ret_calls->is_single && n < txn->put_count; n++)
		ret_calls->is_ordered &= txn->puts[n].state != PETAL_TXN_SETS;
	ret_calls->count = head.count;
	return 0;
}

static bool is_new(const struct petal_primary *p,
		   const struct petal_dedup_calls *calls, uint32_t n,
		   bool is_ordered)
{
	struct petal_dedup_calls one = *calls;
	struct petal_dedup_place place;

	one.number += n;
	if (is_ordered)
		return petal_dedup_is_next(&p->retention.dedup.table, &one);
	return petal_dedup_find(&p->retention.dedup.table, calls->producer,
				one.number, 0, &place) == -ENOENT;
}

int primary_check_calls(const struct petal_primary *p,
			const struct petal_txn *txn,
			const struct primary_calls *calls)
{
	/* Packed puts are dropped one by one, because a refusal would reorder the others. */
	if (calls->count == 0 || (txn->ack_count == 0 && !calls->is_single))
		return 0;
	for (uint32_t i = 0; i < calls->count; i++) {
		if (petal_dedup_is_next(&p->retention.dedup.table,
					&calls->at[i]))
			continue;
		for (uint32_t n = 0; n <= calls->at[i].more; n++) {
			if (!is_new(p, &calls->at[i], n, calls->is_ordered))
				return -EALREADY;
		}
	}
	return 0;
}

void primary_drop_puts(const struct petal_mpsc_view *view,
		       struct petal_txn *txn, uint32_t from, uint32_t count)
{
	struct petal_record_durable *record = (void *)view->record;

	for (uint32_t i = from; i < from + count; i++) {
		record->payload_crc = petal_txn_drop(
			record + 1, view->length - PETAL_RECORD_ENVELOPE_BYTES,
			txn, i, record->payload_crc);
		txn->puts[i].is_dropped = true;
		txn->puts[i].state = 0;
	}
}

void primary_note_refused(struct primary_calls *calls, uint32_t n)
{
	if (!calls->has_refused)
		memset(calls->is_refused, 0, sizeof(calls->is_refused));
	calls->has_refused = calls->is_refused[n] = true;
}

static bool is_refused(const struct primary_calls *calls, uint32_t from,
		       uint32_t count)
{
	return calls->has_refused &&
	       memchr(calls->is_refused + from, true, count) != NULL;
}

/* The next primary must not take these calls for executed ones. */
static void mark_refused(const struct petal_mpsc_view *view,
			 const struct petal_txn *txn,
			 const struct primary_calls *calls)
{
	struct petal_record_durable *record = (void *)view->record;
	const uint64_t id = PETAL_DEDUP_REFUSED_ID;

	for (uint32_t n = 0; n < txn->put_count; n++) {
		size_t behind =
			(txn->puts[n].expires_ns != 0 ? sizeof(uint64_t) : 0) +
			(txn->puts[n].is_traced ? sizeof(struct petal_trace)
						: 0);

		if (calls->is_refused[n])
			memcpy((uint8_t *)(record + 1) + txn->puts[n].offset -
				       behind - sizeof(id),
			       &id, sizeof(id));
	}
	record->payload_crc = petal_record_payload_crc(record, view->length);
}

bool primary_enter_calls(struct petal_primary *p,
			 const struct petal_mpsc_view *view, uint64_t lsn,
			 const struct primary_calls *calls,
			 struct petal_txn *txn)
{
	struct petal_dedup *table = &p->retention.dedup.table;
	struct petal_dedup_place place = { .lsn = lsn };
	bool has_repeats = false;

	for (uint32_t i = 0; i < calls->count; i++) {
		struct petal_dedup_calls one = calls->at[i];

		if (!calls->has_refused && petal_dedup_is_next(table, &one)) {
			petal_dedup_add(table, &one, place, view->pos);
			place.index += (one.more + 1u) * one.puts;
			continue;
		}
		one.more = 0;
		for (uint32_t n = 0; n <= calls->at[i].more; n++) {
			if (!is_refused(calls, place.index, one.puts) &&
			    is_new(p, &one, 0, calls->is_ordered)) {
				petal_dedup_add(table, &one, place, view->pos);
			} else if (txn != NULL) {
				primary_drop_puts(view, txn, place.index,
						  one.puts);
				has_repeats = true;
			}
			place.index += one.puts;
			one.number++;
			one.behind += one.behind < UINT16_MAX;
		}
	}
	if (calls->has_refused && txn != NULL)
		mark_refused(view, txn, calls);
	return has_repeats;
}

/* Inputs. */

static uint64_t entries_max(const struct petal_primary *p);

static uint64_t inputs_max(const struct petal_primary *p)
{
	return MIN(entries_max(p) / 2, INPUTS_MAX);
}

int petal_primary_input(struct petal_primary *p, unsigned queue, uint64_t input,
			struct petal_dedup_progress progress,
			struct petal_dedup_progress *ret_stored)
{
	struct petal_primary_dedup *dedup = &p->retention.dedup;
	/* A queue that takes the place of a deleted one does not inherit its inputs. */
	const uint64_t producer = petal_mix(
		input + petal_mix(p->queues.lifecycle.at[queue].since_lsn *
					  PETAL_LOG_QUEUES_MAX +
				  queue));
	const struct petal_dedup_progress stored =
		petal_dedup_progress(&dedup->table, producer);

	if (progress.messages > stored.messages) {
		if (dedup->unwritten.magic != 0)
			return -EAGAIN;
		dedup->unwritten = (struct petal_dedup_input){
			.magic = PETAL_DEDUP_INPUT_MAGIC,
			.producer = producer,
			.progress = progress,
		};
	}
	*ret_stored = stored;
	return 0;
}

static bool write_input(struct petal_primary *p)
{
	struct petal_dedup_input *input = &p->retention.dedup.unwritten;
	const struct petal_memo_head head = primary_memo_head(p);
	const uint32_t length =
		PETAL_RECORD_ENVELOPE_BYTES + sizeof(head) + sizeof(*input);
	struct petal_mpsc_claim claim;

	if (primary_claim(p, length, petal_room_fill(p->log, length), &claim) !=
	    0)
		return false;
	memcpy(mempcpy((uint8_t *)claim.record + PETAL_RECORD_DURABLE_BYTES,
		       &head, sizeof(head)),
	       input, sizeof(*input));
	input->magic = 0;
	return primary_publish(p, &claim, PETAL_RECORD_TYPE_MEMO, length) == 0;
}

void primary_accept_input(struct petal_primary *p,
			  const struct petal_mpsc_view *view, uint64_t lsn)
{
	const uint8_t *payload = primary_payload((void *)view->record);
	struct petal_dedup *table = &p->retention.dedup.table;
	struct petal_dedup_input input;
	struct petal_dedup_calls calls;
	struct petal_memo_head head;

	if (view->length !=
	    PETAL_RECORD_ENVELOPE_BYTES + sizeof(head) + sizeof(input))
		return;
	memcpy(&head, payload, sizeof(head));
	memcpy(&input, payload + sizeof(head), sizeof(input));
	calls = (struct petal_dedup_calls){ .producer = input.producer,
					    .number = input.progress.messages };
	if (petal_memo_bytes(&head) != sizeof(head) ||
	    input.magic != PETAL_DEDUP_INPUT_MAGIC ||
	    !petal_dedup_is_next(table, &calls))
		return;
	petal_dedup_add(table, &calls,
			(struct petal_dedup_place){ lsn,
						    input.progress.digest |
							    PETAL_DEDUP_INPUT },
			view->pos);
	petal_dedup_forget_inputs(table, inputs_max(p));
}

/* The next epoch. */

void primary_open_dedup(struct petal_primary *p)
{
	petal_dedup_init(&p->retention.dedup.table);
	p->retention.dedup.pos = p->retention.dedup.snapshot_pos = UINT64_MAX;
	petal_store(&p->log->marks->has_dedup, 1, PETAL_RELAXED);
	petal_store(&p->log->marks->all_have_dedup, 1, PETAL_RELAXED);
}

void primary_recall_calls(struct petal_primary *p,
			  const struct petal_mpsc_view *view,
			  const struct petal_txn *txn)
{
	const struct petal_record_durable *record = (void *)view->record;
	struct primary_calls calls;

	if (primary_read_calls(view, txn, &calls) != 0)
		return;
	for (uint32_t n = 0; n < txn->put_count; n++) {
		if (txn->puts[n].is_dropped &&
		    txn->puts[n].id == PETAL_DEDUP_REFUSED_ID)
			primary_note_refused(&calls, n);
	}
	primary_enter_calls(p, view, record->lsn, &calls, NULL);
}

void primary_recall_dedup(struct petal_primary *p,
			  const struct petal_mpsc_view *view, uint32_t offset)
{
	const struct petal_record_durable *record = (void *)view->record;

	primary_accept_input(p, view, record->lsn);
	if (!petal_dedup_read(&p->retention.dedup.table,
			      primary_payload((void *)view->record) + offset,
			      view->length - PETAL_RECORD_ENVELOPE_BYTES -
				      offset,
			      view->pos))
		return;
	p->retention.dedup.snapshot_pos = view->pos;
	/* A member that was away may lack this snapshot: see primary/compaction.h. */
	p->retention.carry.end_pos = view->end;
}

/* Snapshots. */

static uint64_t needed_pos(const struct petal_primary_dedup *dedup)
{
	uint64_t pos = petal_dedup_pos(&dedup->table);

	return dedup->table.horizon_ns != INT64_MIN && dedup->snapshot_pos < pos
		       ? dedup->snapshot_pos
		       : pos;
}

/* An entry keeps its record until a failover cannot lose the record that has replaced it. */
uint64_t primary_trim_dedup(struct petal_primary *p)
{
	struct petal_primary_dedup *dedup = &p->retention.dedup;
	uint64_t pos = needed_pos(dedup), visible_pos = primary_visible_pos(p);

	if (visible_pos >= p->accepted.pos) {
		dedup->pos = pos;
		dedup->next_pos = pos < visible_pos ? pos : visible_pos;
	} else if (visible_pos >= dedup->next_at_pos) {
		dedup->pos = dedup->next_pos;
		dedup->next_pos = pos < p->accepted.pos ? pos : p->accepted.pos;
		dedup->next_at_pos = p->accepted.pos;
	}
	return pos == UINT64_MAX ? pos : dedup->pos;
}

static uint64_t share_bytes(const struct petal_primary *p)
{
	return (p->retention.shrink.bytes != 0 ? p->retention.shrink.bytes
					       : p->log->geometry.data_bytes) /
	       RING_PART;
}

static uint64_t entries_max(const struct petal_primary *p)
{
	uint64_t most = share_bytes(p) / sizeof(struct petal_dedup_copy);

	if (most < ENTRIES_MIN)
		return ENTRIES_MIN;
	return most < ENTRIES_MAX ? most : ENTRIES_MAX;
}

static uint32_t snapshot_length(uint64_t count)
{
	return (uint32_t)(PETAL_RECORD_ENVELOPE_BYTES +
			  sizeof(struct petal_memo_head) +
			  petal_dedup_snapshot_bytes(count));
}

/* Whether only the dedup table keeps the oldest record, and a snapshot is worth its bytes. */
static bool is_due(const struct petal_primary *p)
{
	uint64_t bytes, slack;

	if (needed_pos(&p->retention.dedup) > p->trim_pos || p->is_paused ||
	    primary_held_pos(p) <= p->trim_pos ||
	    primary_all_given_pos(p) <= p->trim_pos ||
	    primary_carry_is_under_way(p))
		return false;
	bytes = petal_record_extent(snapshot_length(
		MIN(p->retention.dedup.table.count, entries_max(p))));
	slack = SLACK_BYTES + 8 * bytes;
	return p->trim_pos < petal_shrink_clear_pos(p) ||
	       (p->retention.ids.pos > p->trim_pos &&
		p->accepted.pos - p->trim_pos >
			bytes + (slack < share_bytes(p) ? slack
							: share_bytes(p)));
}

static int write_snapshot(struct petal_primary *p)
{
	const struct petal_memo_head head = primary_memo_head(p);
	uint32_t length = snapshot_length(p->retention.dedup.table.count);
	struct petal_mpsc_claim claim;
	uint8_t *to;
	int err = primary_claim(p, length, p->log->geometry.data_bytes, &claim);

	if (err != 0)
		return err;
	to = mempcpy((uint8_t *)claim.record + PETAL_RECORD_DURABLE_BYTES,
		     &head, sizeof(head));
	petal_dedup_write(&p->retention.dedup.table, p->accepted.lsn,
			  p->accepted.pos, to);
	p->retention.dedup.snapshot_pos = p->accepted.pos;
	/* Nothing is trimmed until the members have this record: see primary/compaction.h. */
	p->retention.carry.end_pos = claim.end;
	return primary_publish(p, &claim, PETAL_RECORD_TYPE_MEMO, length);
}

bool primary_carry_dedup(struct petal_primary *p)
{
	struct petal_dedup *table = &p->retention.dedup.table;

	if (p->retention.dedup.unwritten.magic != 0 && !p->is_paused &&
	    write_input(p))
		return true;
	if (!is_due(p))
		return false;
	/* The forgotten entries keep their records until a snapshot has the new horizon. */
	p->retention.dedup.snapshot_pos = p->trim_pos;
	petal_dedup_forget_inputs(table, inputs_max(p));
	petal_dedup_forget(table, entries_max(p) - table->input_count, 0);
	petal_dedup_forget(table, entries_max(p) / OLD_PART, OLD_NS);
	if (write_snapshot(p) == 0)
		return true;
	/* The consumers' reserve holds the primary back only until the members have caught up. */
	if (table->count == 0 || primary_reserved(p) != 0 ||
	    p->trim_pos - p->head.pos >= p->log->geometry.data_bytes / 64)
		return false;
	/* No release will make room, so only a shorter snapshot can free the ring. */
	if (table->count == table->input_count)
		petal_dedup_forget_inputs(table, table->count / 2);
	else
		petal_dedup_forget(table,
				   (table->count - table->input_count) / 2, 0);
	return true;
}
