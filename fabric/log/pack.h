/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_PACK_H
#define PETAL_FABRIC_LOG_PACK_H

#include <assert.h>
#include <stdalign.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "actors/queue.h"
#include "actors/trace.h"

/**
 * DOC: pack - a file of waiting messages of one queue
 *
 *    pack    | head 80 | entry | entry | ... | last entry | index, if any |
 *    entry   | entry's head 56 | history 24, if tried | trace 40, if traced | bytes, padded to 8 |
 *
 * A row is the packs that one primary has written for one shelf
 * (fabric/protocol/backlog/backlog.h). The id of a row begins with its epoch, and its packs are
 * numbered from 0 on.
 *
 * Always true: one name has one content, on all members and for ever. A primary that gives up a
 * pack ends its row, unless a history's merge has fixed the next packs. Only a history's pack that
 * is lost on all members may be replaced, by a stub (history.h).
 * Checked by the invariants pack.name_is_new and gaps.stub_only_for_a_lost_pack.
 *
 * A pack of delayed messages ends with an index: one gate for each message with a key, in the order
 * of petal_mix() of the keys. The index consists of blocks, which have the form of entries. All but
 * the last one have PETAL_PACK_BLOCK_GATES gates.
 *
 * Each CRC-32C also covers the pack's name and the offset. So a reader checks just the entries that
 * it needs, and notices bytes from another place. Rejected: one hash of the whole file, because a
 * few due messages would cost a read of all others.
 *
 * Times are on the ring's clock (fabric/log/delivery_state.h). Integers are little-endian. The
 * functions do no I/O.
 */

#define PETAL_PACK_MAGIC UINT32_C(0x316b6170) /* "pak1" */
/* Without its index, a pack has at most so many bytes, unless it has a single message. */
#define PETAL_PACK_FULL_BYTES (4u << 20)
#define PETAL_PACK_BYTES_MAX ((16u << 20) + 4096)
/* The rows of a ring. Their list fits into one message between nodes. */
#define PETAL_PACK_ROWS_MAX 500u
#define PETAL_PACK_NUMBER_MAX (UINT32_C(1) << 28)
/* Such as "0000000300a1b2c3-00000017". */
#define PETAL_PACK_TEXT_BYTES 26u

struct petal_pack_name {
	uint64_t row;
	uint32_t number;
	uint32_t reserved;
};

struct petal_pack_head {
	uint32_t crc; /* of the rest of the head */
	uint32_t magic;
	struct petal_pack_name name;
	uint32_t bytes; /* of the file */
	uint32_t count;
	uint64_t low,
		high; /* the least and the greatest name of its messages */
	uint64_t count_before, bytes_before; /* in the row's earlier packs */
	uint64_t accepted_ns;                /* of the first message */
	union {
		uint64_t after; /* for a history: see history.h */
		/* For a ready or behind shelf: petal_pack_time() of the end of its last delay. */
		uint32_t last_due;
		struct {
			uint32_t index;  /* its offset */
			uint32_t blocks; /* of the index; 0: there is none */
		};
	};
};

/* Returns a time in units of about four seconds. */
static inline uint32_t petal_pack_time(uint64_t ns)
{
	return (uint32_t)(ns >> 32);
}

/* The last message, and the last block of an index. */
#define PETAL_PACK_LAST 1u
#define PETAL_PACK_TRIED 2u
#define PETAL_PACK_TRACED 4u
/* The message had a slot in the row's epoch, whose table has counted it. */
#define PETAL_PACK_HAD_SLOT 8u
/* When the message spilled, its key had no older one. */
#define PETAL_PACK_OLDEST 16u
#define PETAL_PACK_BLOCK 32u
/*
 * A tried message of a queue with states has the due time of an older one of its key, which a
 * repair may end early. A load drops that time. Releases before 0.6.0 ignore the flag.
 */
#define PETAL_PACK_BORROWED 64u
/* The stamp of the message (stamps.h) follows the entry's head. Only for histories and peeks. */
#define PETAL_PACK_STAMPED 0x100u

struct petal_pack_entry {
	uint32_t crc; /* of the rest of the entry */
	uint32_t length;
	uint64_t name; /* petal_pack_message() */
	uint64_t accepted_ns;
	uint64_t key, due_ns, lapse_ns; /* each 0: none */
	uint32_t flags;
	uint32_t tag; /* on a behind shelf: see struct petal_note_key */
};

struct petal_pack_gate {
	uint64_t key, name;
	uint64_t due_ns; /* or the expiry, if that is earlier */
	uint32_t offset; /* of the message's entry */
	uint32_t reserved;
};

#define PETAL_PACK_BLOCK_GATES 64u
#define PETAL_PACK_BLOCK_BYTES                        \
	((uint32_t)(sizeof(struct petal_pack_entry) + \
		    PETAL_PACK_BLOCK_GATES * sizeof(struct petal_pack_gate)))

static_assert(sizeof(struct petal_pack_gate) == 32, "layout");
static_assert(sizeof(struct petal_pack_head) == 80, "layout");
static_assert(sizeof(struct petal_pack_entry) == 56, "layout");

/* A pack in memory, or a part of one. Only one thread may change @users. */
struct petal_pack {
	unsigned users;
	uint32_t offset; /* of bytes[0] in the file */
	uint32_t length;
	alignas(8) uint8_t bytes[];
};

/* The packs that a ring needs, as its primary tells the members. */
struct petal_pack_list {
	uint64_t ring;
	uint64_t serial;   /* grows with each change in an epoch */
	uint64_t next_row; /* this row and later ones are newer than the list */
	uint32_t epoch;
	uint16_t count;
	uint8_t may_delete; /* no log that can still be recovered needs other packs */
	uint8_t reserved;
	struct petal_pack_span {
		uint64_t row; /* in ascending order */
		uint32_t first;
		uint32_t end; /* with PETAL_PACK_OPEN if more packs may come */
	} rows[PETAL_PACK_ROWS_MAX];
};

#define PETAL_PACK_OPEN (UINT32_C(1) << 31)

/* The comparison of a list with the files of one member. */
struct petal_pack_survey {
	struct petal_pack_list list;
	uint64_t files;   /* that stay */
	uint64_t missing; /* listed packs without a file */
	uint64_t next;    /* for petal_pack_survey_next() */
	uint64_t starts[PETAL_PACK_ROWS_MAX + 1];
	uint8_t has[]; /* a bit for each listed pack */
};

/** petal_pack_message() - the name of a message as one number, which has the order of the names */
static inline uint64_t petal_pack_message(uint64_t lsn, uint32_t index)
{
	return lsn << 8 | index;
}

static inline bool petal_pack_is(struct petal_pack_name a,
				 struct petal_pack_name b)
{
	return a.row == b.row && a.number == b.number;
}

static inline uint64_t petal_pack_entry_bytes(uint32_t flags, uint32_t length)
{
	return sizeof(struct petal_pack_entry) +
	       (flags & PETAL_PACK_STAMPED ? sizeof(uint64_t) : 0) +
	       (flags & PETAL_PACK_TRIED ? sizeof(struct petal_queue_history)
					 : 0) +
	       (flags & PETAL_PACK_TRACED ? sizeof(struct petal_trace) : 0) +
	       (((uint64_t)length + 7) & ~UINT64_C(7));
}

/** petal_pack_payload() - the bytes of an entry's message; its trace is directly before them */
static inline const uint8_t *
petal_pack_payload(const struct petal_pack_entry *entry)
{
	return (const uint8_t *)entry + petal_pack_entry_bytes(entry->flags, 0);
}

/**
 * petal_pack_write_stamped() - write an entry that has PETAL_PACK_STAMPED, and return its end
 * @payload: with its trace directly before it, if any, as in a record or a pack
 */
static inline uint8_t *
petal_pack_write_stamped(uint8_t *to, const struct petal_pack_entry *entry,
			 uint64_t stamp, const uint8_t *payload)
{
	uint8_t *end = to + petal_pack_entry_bytes(entry->flags, entry->length);
	size_t trace = (entry->flags & PETAL_PACK_TRACED) != 0
			       ? sizeof(struct petal_trace)
			       : 0;

	to = mempcpy(mempcpy(to, entry, sizeof(*entry)), &stamp, sizeof(stamp));
	to = mempcpy(to, payload - trace, trace + entry->length);
	memset(to, 0, (size_t)(end - to));
	return end;
}

/** petal_pack_open() - get memory with one user; NULL: there is none */
struct petal_pack *petal_pack_open(uint32_t offset, uint32_t length);
struct petal_pack *petal_pack_share(struct petal_pack *pack);
/** petal_pack_close() - the last user frees the memory; @pack may be NULL */
void petal_pack_close(struct petal_pack *pack);

/** petal_pack_seal() - set the checksums and PETAL_PACK_LAST of a pack that has all other bytes */
void petal_pack_seal(struct petal_pack *pack);

/** petal_pack_head() - check the head of a part; NULL: it is missing or damaged */
const struct petal_pack_head *petal_pack_head(const struct petal_pack *part,
					      struct petal_pack_name name);

/**
 * petal_pack_entry() - check the entry at an offset of the file
 *
 * Return: 0; a positive number if @part lacks some of so many bytes at @offset; -PETAL_ECORRUPT.
 */
int petal_pack_entry(const struct petal_pack *part, struct petal_pack_name name,
		     uint32_t offset,
		     const struct petal_pack_entry **ret_entry);

/** petal_pack_is_whole() - check all bytes of a pack */
bool petal_pack_is_whole(const struct petal_pack *pack,
			 struct petal_pack_name name);

/** petal_pack_text() - the name of a pack's file */
const char *petal_pack_text(struct petal_pack_name name,
			    char ret_text[PETAL_PACK_TEXT_BYTES]);
bool petal_pack_parse(const char *text, struct petal_pack_name *ret_name);

static inline uint32_t petal_pack_list_bytes(const struct petal_pack_list *list)
{
	return (uint32_t)(offsetof(struct petal_pack_list, rows) +
			  list->count * sizeof(list->rows[0]));
}

/** petal_pack_list_read() - check and copy a list of another node */
bool petal_pack_list_read(const void *bytes, uint32_t length,
			  struct petal_pack_list *ret_list);

/** petal_pack_list_has() - whether a list names a pack */
bool petal_pack_list_has(const struct petal_pack_list *list,
			 struct petal_pack_name name);

/** petal_pack_list_after() - move to the next listed pack; false: there is none */
bool petal_pack_list_after(const struct petal_pack_list *list,
			   struct petal_pack_name *name);

/** petal_pack_survey_open() - Return: a survey without files, for free(); NULL: no memory */
struct petal_pack_survey *
petal_pack_survey_open(const struct petal_pack_list *list);

/** petal_pack_survey_keeps() - enter a file, and say whether it has to stay */
bool petal_pack_survey_keeps(struct petal_pack_survey *survey,
			     struct petal_pack_name name);

/** petal_pack_survey_doubt() - count a pack as missing, although it has a file */
void petal_pack_survey_doubt(struct petal_pack_survey *survey,
			     struct petal_pack_name name);

/** petal_pack_survey_lacks() - whether a pack is listed and missing */
bool petal_pack_survey_lacks(const struct petal_pack_survey *survey,
			     struct petal_pack_name name);

/** petal_pack_survey_next() - find the next missing pack; false: there is none */
bool petal_pack_survey_next(struct petal_pack_survey *survey,
			    struct petal_pack_name *ret_name);

#endif
