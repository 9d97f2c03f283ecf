/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_NOTES_H
#define PETAL_FABRIC_PROTOCOL_NOTES_H

#include "fabric/protocol/memo.h"
#include "fabric/protocol/pack.h"
#include "fabric/txn.h"

/**
 * DOC: notes - what the log says about its packs
 *
 * A note describes the packs of one row that still have waiting messages. Three kinds of the
 * primary's own records end with notes (fabric/protocol/shelves.h):
 *
 *    SHELVE   a MEMO   | memo's head 24 | about 16 | note 120 | names that leave the log, 8 each |
 *    LOAD     a TXN    | copies, as in carry.h | their memo | about 16 | note 120 |
 *    NOTES    a MEMO   | memo's head 24 | about 16, with PETAL_NOTES_ALL | all notes |
 *
 * A note replaces the earlier one of its row. The acknowledgements of a LOAD have the lease
 * PETAL_NOTES_LOADED. The functions do no I/O.
 */

#define PETAL_NOTES_MAGIC UINT32_C(0x31666873) /* "shf1" */
#define PETAL_NOTES_ALL 1u
#define PETAL_NOTES_LOADED UINT64_MAX

enum petal_shelf_kind {
	PETAL_SHELF_READY,  /* by name */
	PETAL_SHELF_BEHIND, /* the messages of one key, by name */
	PETAL_SHELF_LATER, /* each row by the time at which its messages are due */
	PETAL_SHELF_KINDS
};

struct petal_notes_about {
	uint32_t magic, flags;
	uint32_t note_count, name_count;
};

struct petal_note {
	uint64_t row;
	uint64_t key;   /* for PETAL_SHELF_BEHIND */
	uint64_t stamp; /* of all its messages: see stamps.h */
	uint64_t low,
		high; /* the names of the waiting messages lie between these */
	uint64_t count, bytes;             /* of all its packs */
	uint64_t taken_count, taken_bytes; /* before the front */
	/*
	 * For PETAL_SHELF_LATER: no message is due before the first, or after the second. Others
	 * have the time of their front, and the end of their last delay or 0, only for counts.
	 */
	uint64_t due_ns, last_due_ns;
	uint64_t accepted_ns; /* of the message before the front, or of the first one */
	uint32_t first,
		offset;   /* the front; offset 0: the beginning of that pack */
	uint32_t end;     /* the next pack's number */
	uint32_t longest; /* the most bytes that a message needs in the ring */
	uint32_t queue;   /* from 1 on */
	uint32_t kind;
};

static_assert(sizeof(struct petal_notes_about) == 16, "layout");
static_assert(sizeof(struct petal_note) == 120, "layout");

/* The notes of one record, in place. */
struct petal_notes {
	struct petal_notes_about about;
	const struct petal_note *notes;
	const uint64_t *names;
};

static inline bool petal_note_is_live(const struct petal_note *note)
{
	return note->first < note->end;
}

static inline bool petal_note_is_valid(const struct petal_note *note,
				       uint32_t queue_count)
{
	return note->row != 0 && note->queue - 1 < queue_count &&
	       note->kind < PETAL_SHELF_KINDS && note->first <= note->end &&
	       note->end <= PETAL_PACK_NUMBER_MAX && note->offset % 8 == 0 &&
	       note->offset < PETAL_PACK_BYTES_MAX &&
	       note->taken_count <= note->count &&
	       note->taken_bytes <= note->bytes;
}

static inline bool petal_notes_is_load(const struct petal_txn *txn)
{
	return txn->ack_count > 0 && txn->acks[0].lease == PETAL_NOTES_LOADED;
}

/**
 * petal_notes_read() - find the notes of a record
 * @length: of the record, with its envelope
 *
 * Return: whether the record has notes. The caller checks each with petal_note_is_valid().
 */
static inline bool petal_notes_read(const struct petal_record_durable *record,
				    uint32_t length, struct petal_notes *ret)
{
	const uint8_t *payload = (const uint8_t *)(record + 1);
	const struct petal_txn_ack *ack =
		(const void *)(payload + sizeof(struct petal_txn_head));
	const struct petal_memo_head *head = (const void *)payload;
	uint32_t rest = sizeof(ret->about) + sizeof(struct petal_note);

	if (record->session != 0 ||
	    length < PETAL_RECORD_ENVELOPE_BYTES + sizeof(*head) + rest ||
	    length % 8 != PETAL_RECORD_ENVELOPE_BYTES % 8)
		return false;
	length -= PETAL_RECORD_ENVELOPE_BYTES;
	if (record->record.type == PETAL_RECORD_TYPE_MEMO &&
	    head->date_count == 0 && head->tries_count == 0)
		rest = length - (uint32_t)sizeof(*head);
	else if (record->record.type != PETAL_RECORD_TYPE_TXN ||
		 ack->lease != PETAL_NOTES_LOADED)
		return false;
	ret->about =
		*(const struct petal_notes_about *)(payload + length - rest);
	if (ret->about.magic != PETAL_NOTES_MAGIC ||
	    ret->about.note_count == 0 ||
	    rest != sizeof(ret->about) +
			    ret->about.note_count * sizeof(*ret->notes) +
			    ret->about.name_count * sizeof(*ret->names))
		return false;
	ret->notes =
		(const void *)(payload + length - rest + sizeof(ret->about));
	ret->names = (const void *)(ret->notes + ret->about.note_count);
	return true;
}

#endif
