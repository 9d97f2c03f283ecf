/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_MANIFEST_H
#define PETAL_FABRIC_LOG_MANIFEST_H

#include <string.h>

#include "fabric/log/delivery_state.h"
#include "fabric/log/pack.h"
#include "fabric/log/txn.h"

/**
 * DOC: manifest - what the log says about its packs
 *
 * A note describes the packs of one row that still have waiting messages. Four kinds of the
 * primary's own records end with notes (fabric/protocol/backlog/backlog.h):
 *
 *    a MEMO   | memo's head 24 | about 24 | notes, 120 each | keys | stamps | names, 8 each |
 *       SHELVE   one note, its keys and stamps, and the names that leave the log
 *       MERGE    the notes of the new row and of its sources
 *       NOTES    all notes, keys and stamps, with PETAL_NOTES_ALL
 *
 *    a TXN    | copies, as in primary/compaction.h | their memo | step 48 |
 *       LOAD     its acknowledgements have the lease PETAL_NOTES_LOADED. As their ordinal, they
 *                have the end of the delay, even a past one, or 0, and PETAL_NOTES_HAD_SLOT
 *
 * A note replaces the earlier one of its row, and a key the earlier one of its queue. The
 * functions do no I/O.
 *
 * A step changes only the front of a known note, and the copies tell the rest. So the longest
 * message that a producer can put still fits into a LOAD.
 */

#define PETAL_NOTES_MAGIC UINT32_C(0x32666873) /* "shf2" */
#define PETAL_NOTES_ALL 1u
#define PETAL_NOTES_LOADED UINT64_MAX
#define PETAL_NOTES_HAD_SLOT UINT64_C(1)
/* The behind shelves of a queue. */
#define PETAL_NOTES_SHELVES_MAX 32u

enum petal_shelf_kind {
	PETAL_SHELF_READY,  /* by name */
	PETAL_SHELF_BEHIND, /* the messages of some keys, each key by name */
	PETAL_SHELF_LATER, /* each row by the time at which its messages are due */
	PETAL_SHELF_KINDS,
	/* No backlog: see history.h. The shelves only list, repeat and release such a row. */
	PETAL_SHELF_HISTORY = PETAL_SHELF_KINDS
};

struct petal_notes_about {
	uint32_t magic, flags;
	uint32_t note_count, name_count;
	uint32_t key_count, stamp_count;
};

struct petal_note {
	uint64_t row;
	/* For PETAL_SHELF_BEHIND: the number of the shelf. Also see petal_note_is_withdrawn(). */
	uint64_t key;
	union {
		/* This plus taken_count orders the rows of a shelf. */
		uint64_t base; /* also see petal_note_is_merging() */
		uint64_t indexed; /* for PETAL_SHELF_LATER: the highest name in its indexes, or 0 */
	};
	uint64_t low,
		high; /* the names of the waiting messages lie between these */
	uint64_t count, bytes;             /* of all its packs */
	uint64_t taken_count, taken_bytes; /* that have left the row */
	/*
	 * For PETAL_SHELF_LATER: no message is due before the first, or after the second. Others
	 * have the time of their front, and the end of their last delay or 0, only for counts.
	 */
	union {
		uint64_t due_ns;
		uint64_t lost; /* of a history: the messages that stubs in its packs stand for */
	};
	uint64_t last_due_ns;
	uint64_t accepted_ns; /* of the message before the front, or of the first one */
	uint32_t first,
		offset;   /* the front; offset 0: the beginning of that pack */
	uint32_t end;     /* the next pack's number */
	uint32_t longest; /* the most bytes that a message needs in the ring */
	uint32_t queue;   /* from 1 on */
	uint32_t kind;
};

/* These fields of a note after a LOAD. */
struct petal_note_step {
	uint64_t row;
	uint64_t taken_count, taken_bytes, due_ns;
	uint32_t first, offset;
	uint32_t reserved;
	uint32_t magic;
};

/* A key with messages on a behind shelf. Those entries wait that have its tag, from @low on. */
struct petal_note_key {
	uint64_t key;
	uint64_t low,
		high;   /* names; no message waits if high is less than low */
	uint32_t tag;   /* differs each time that the key joins a shelf */
	uint16_t queue; /* from 1 on */
	uint16_t shelf;
};

/* The stamp (stamps.h) of the messages in packs, from one record up to the next such entry. */
struct petal_note_stamp {
	uint64_t lsn, stamp;
	uint64_t accepted_ns; /* of that record */
};

static_assert(sizeof(struct petal_notes_about) == 24, "layout");
static_assert(sizeof(struct petal_note_step) == 48, "layout");
static_assert(sizeof(struct petal_note_key) == 32, "layout");
static_assert(sizeof(struct petal_note_stamp) == 24, "layout");
static_assert(sizeof(struct petal_note) == 120, "layout");

/* The notes of one record, in place. */
struct petal_notes {
	struct petal_notes_about about;
	const struct petal_note *notes;
	const struct petal_note_key *keys;
	const struct petal_note_stamp *stamps;
	const uint64_t *names;
	const struct petal_note_step
		*step; /* of a LOAD, which has nothing else; or NULL */
};

static inline bool petal_note_is_live(const struct petal_note *note)
{
	return note->first < note->end;
}

static inline bool petal_note_is_history(const struct petal_note *note)
{
	return note->kind == PETAL_SHELF_HISTORY;
}

/* Such a row gets copies of the history's next packs, up to the name @base: see history.h. */
static inline bool petal_note_is_merging(const struct petal_note *note)
{
	return petal_note_is_history(note) && note->high < note->base;
}

/* Such a row has names in place of its due times: see backlog/withdraw.c. */
static inline bool petal_note_is_withdrawn(const struct petal_note *note)
{
	return note->kind == PETAL_SHELF_LATER && note->key != 0;
}

static inline bool petal_note_has_index(const struct petal_note *note)
{
	return note->kind == PETAL_SHELF_LATER && note->indexed != 0;
}

static inline bool petal_note_is_valid(const struct petal_note *note,
				       uint32_t queue_count)
{
	return note->row != 0 && note->queue - 1 < queue_count &&
	       note->kind <= PETAL_SHELF_HISTORY && note->first <= note->end &&
	       note->end <= PETAL_PACK_NUMBER_MAX && note->offset % 8 == 0 &&
	       note->offset < PETAL_PACK_BYTES_MAX &&
	       (note->kind != PETAL_SHELF_BEHIND ||
		note->key < PETAL_NOTES_SHELVES_MAX) &&
	       note->taken_count <= note->count &&
	       note->taken_bytes <= note->bytes;
}

static inline void petal_note_step(struct petal_note *note,
				   const struct petal_note_step *step)
{
	note->taken_count = step->taken_count;
	note->taken_bytes = step->taken_bytes;
	note->due_ns = step->due_ns;
	note->first = step->first;
	note->offset = step->offset;
}

static inline bool petal_note_key_is_live(const struct petal_note_key *key)
{
	return key->low <= key->high;
}

/** petal_notes_bytes() - the length of @about, and of all that it counts */
static inline uint64_t petal_notes_bytes(const struct petal_notes_about *about)
{
	return sizeof(*about) + about->note_count * sizeof(struct petal_note) +
	       about->key_count * sizeof(struct petal_note_key) +
	       about->stamp_count * sizeof(struct petal_note_stamp) +
	       about->name_count * sizeof(uint64_t);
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

	if (record->session != 0 ||
	    length < PETAL_RECORD_ENVELOPE_BYTES + sizeof(*head) +
			     sizeof(*ret->step) ||
	    length % 8 != PETAL_RECORD_ENVELOPE_BYTES % 8)
		return false;
	length -= PETAL_RECORD_ENVELOPE_BYTES;
	*ret = (struct petal_notes){ 0 };
	if (record->record.type == PETAL_RECORD_TYPE_TXN) {
		ret->step =
			(const void *)(payload + length - sizeof(*ret->step));
		return ack->lease == PETAL_NOTES_LOADED &&
		       ret->step->magic == PETAL_NOTES_MAGIC;
	}
	if (record->record.type != PETAL_RECORD_TYPE_MEMO ||
	    head->date_count != 0 || head->tries_count != 0)
		return false;
	ret->about = *(const struct petal_notes_about *)(head + 1);
	if (ret->about.magic != PETAL_NOTES_MAGIC ||
	    ret->about.note_count == 0 ||
	    length != sizeof(*head) + petal_notes_bytes(&ret->about))
		return false;
	ret->notes =
		(const void *)(payload + sizeof(*head) + sizeof(ret->about));
	ret->keys = (const void *)(ret->notes + ret->about.note_count);
	ret->stamps = (const void *)(ret->keys + ret->about.key_count);
	ret->names = (const void *)(ret->stamps + ret->about.stamp_count);
	return true;
}

static inline bool petal_note_list(const struct petal_note *note,
				   struct petal_pack_list *list)
{
	struct petal_pack_span *at = list->rows, *end = at + list->count;

	while (at < end && at->row < note->row)
		at++;
	if (at < end && at->row == note->row) {
		memmove(at, at + 1, (size_t)(--end - at) * sizeof(*at));
		list->count--;
	}
	if (!petal_note_is_live(note))
		return true;
	if (list->count == PETAL_PACK_ROWS_MAX)
		return false;
	memmove(at + 1, at, (size_t)(end - at) * sizeof(*at));
	*at = (struct petal_pack_span){ note->row, note->first, note->end };
	list->count++;
	return true;
}

/** petal_notes_list() - update the packs that a log needs; false: there are too many rows */
static inline bool petal_notes_list(const struct petal_notes *notes,
				    struct petal_pack_list *list)
{
	bool fits = true;

	if ((notes->about.flags & PETAL_NOTES_ALL) != 0)
		list->count = 0;
	for (uint32_t n = 0; fits && n < notes->about.note_count; n++)
		fits = petal_note_list(&notes->notes[n], list);
	for (unsigned n = 0; notes->step != NULL && n < list->count; n++) {
		const struct petal_note note = { .row = notes->step->row,
						 .first = notes->step->first,
						 .end = list->rows[n].end };

		if (list->rows[n].row == note.row)
			return petal_note_list(&note, list);
	}
	return fits;
}

#endif
