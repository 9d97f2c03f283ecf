/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_DURABLE_JOURNAL_H
#define PETAL_ACTORS_DURABLE_JOURNAL_H

#include "actors/durable/format.h"
#include "actors/step.h"

/**
 * DOC: journal - the stored bytes of a workflow
 *
 * A journal only grows. Its *tail* is part of the actor's entry (format.h), which each turn writes
 * again. A long tail becomes a *page*: a value of the kind's queue that never changes, in the
 * actor's lane. So a turn writes a bounded amount, and a split keeps the pages with their actor.
 *
 *    workflow   struct journal_head | its first message, without the bytes | tail
 *    page       0xda | format | a tail
 *    record     type | number:4 | value:4 | length:4 | bytes | 0
 *
 *    type      number            value      bytes
 *    BEGIN                                  those of the first message
 *    STATE     its version       is new     the first state, or one that other turns have left
 *    STEP                        its type   its name. The record's offset is the step's number
 *    DONE      of the step       error      the result that the workflow has read
 *    EARLY     of the step       error      a result that came before the workflow wanted it
 *    MARK      a random number of 64 bits   the end of a turn
 *
 * Always true: a journal begins with BEGIN and STATE. Any other STATE is followed by a DONE. A
 * replay refuses any other journal, so the workflow tests in tests/unit/actors/durable_test.c check
 * this.
 */

/* A tail of this length becomes a page. */
#define JOURNAL_TAIL_BYTES 1024u

/* The messages for workflows have methods that no handler can have: 0x7f, and then this. */
#define DURABLE_WORKFLOW_MARK \
	'\x7f' /* its id in hexadecimal: the result of a step */
#define DURABLE_CANCEL_METHOD \
	"\x7f"                \
	"cancel"
#define DURABLE_END_METHOD \
	"\x7f"             \
	"stop"
#define DURABLE_STEP_METHOD_BYTES 18u

/* Such a result is a reply. Its token is the step's number, or 0 for the awaited one. */
#define JOURNAL_DUE \
	(-EINPROGRESS) /* its error: have the effect, or test the condition */
#define JOURNAL_TIMEOUT (-ETIME) /* the same, for the last time */
/* With this bit in the token, the workflow has ended, and so many of its pages remain. */
#define JOURNAL_SWEEP (UINT64_C(1) << 32)

struct [[gnu::packed]] journal_head {
	uint64_t id;
	uint64_t hash; /* of the pages */
	/* Digests of the state: as the workflow has left it or 0, and at its last test. */
	uint64_t left, seen;
	uint64_t due_ns; /* the time of day when the awaited step ends; 0: unknown */
	uint32_t pages, paged_bytes;
	uint32_t awaited; /* the number of a step */
	uint32_t message_bytes, tail_bytes;
	uint8_t is_cancelled; /* 1: a step has had that error, and no other will */
	uint8_t type;         /* of the awaited step */
};

static_assert(sizeof(struct journal_head) == 62, "layout");

struct journal_entry {
	struct journal_head head;
	struct durable_message message;
	const uint8_t *tail;
};

size_t journal_entry_bytes(const struct journal_head *head);
bool journal_entry_next(struct durable_reader *workflows,
			struct journal_entry *ret_entry);

enum journal_type {
	JOURNAL_BEGIN = 1,
	JOURNAL_STATE,
	JOURNAL_STEP,
	JOURNAL_DONE,
	JOURNAL_EARLY,
	JOURNAL_MARK,
};

struct journal_record {
	enum journal_type type;
	uint32_t number;
	int32_t value;
	struct durable_reader bytes; /* a 0 follows them */
};

size_t journal_record_bytes(const struct journal_record *record);
void journal_record_write(const struct journal_record *record, uint8_t *to);
bool journal_record_next(struct durable_reader *records,
			 struct journal_record *ret_record);

/* A step's name is at most KIND/NAME, a space and a method. Its title begins with its type. */
#define JOURNAL_NAME_BYTES (2 * PETAL_TURN_NAME_MAX + 2)
#define JOURNAL_TITLE_BYTES (JOURNAL_NAME_BYTES + 8)

/* Returns @to, with a text such as "once charge". */
const char *journal_title(int type, const char *name,
			  char to[JOURNAL_TITLE_BYTES]);

/* Pages. */

#define JOURNAL_PAGE_HEAD_BYTES 2u

uint64_t journal_page_key(uint64_t actor_key, uint64_t id, uint32_t page);
/* Returns where its records go. */
uint8_t *journal_page_write(uint8_t *to);
bool journal_is_page(const void *value, size_t length);
uint64_t journal_hash(uint64_t hash, const void *records, size_t length);

/* The pages of one workflow in memory, without their heads. */
struct journal {
	uint64_t id, hash;
	uint32_t pages;
	size_t length, room;
	uint8_t *bytes;
};

/* Copies bytes behind the pages, where they stay until the next change. False: no memory. */
bool journal_lend(struct journal *journal, const void *bytes, size_t length);
/* Also false if the value is no page. */
bool journal_add_page(struct journal *journal, const void *value,
		      size_t length);

/* A worker keeps the pages of its latest workflows, so that it reads each page only once. */
#define JOURNALS_KEPT 256u

struct journals {
	struct journal kept[JOURNALS_KEPT];
	size_t bytes;
};

/* Returns what is kept of a workflow, which may be nothing, or the pages of another history. */
struct journal journals_take(struct journals *journals, uint64_t id);
/* Takes the memory over, and leaves @journal empty. */
void journals_keep(struct journals *journals, struct journal *journal);
void journals_clear(struct journals *journals);

#endif
