/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_TAIL_H
#define PETAL_FABRIC_LOG_TAIL_H

#include "fabric/log/redrive.h"
#include "fabric/log/log.h"

/**
 * DOC: tail - a program reads a history's newest messages from the log of any member
 *
 * While a member has readers, the primary shows it a line: how far its log is visible, the trim,
 * and the queues that can be read. A reader copies each record below that position, and checks the
 * copy against the previous record. It holds nothing, so the memory may be reused at any time. The
 * check then fails, and the history serves the reader until it is back in the log.
 *
 * A reader enters the log behind a message that the history has given it, and only if that message
 * is of the log's epoch. An epoch has one primary, so all later records are that primary's. Older
 * records of a backup's memory may have been taken back.
 *
 * Always true: a reader gets the messages of the history, in its order, and only visible ones.
 * Checked by the proof sim, in tests/sim/reader.c.
 *
 * Ordering:
 *    [WAKE]    a reader stores is_awaited, then loads the line. A node stores or sees a new line,
 *              then loads is_awaited. Each has a fence in between, so no wake-up is lost
 *
 * The line and the records need no order, because they have checksums.
 */

/* Behind the orders, in their page. */
struct petal_tail_page {
	/* A line (petal_log_line_write()) with the words of enum petal_tail_word. */
	alignas(64) struct petal_u64 line[4];
	/* Not 0: a reader sleeps until the node's signal. The node resets it. */
	alignas(64) struct petal_u32 is_awaited;
	/* Not 0: the log gets no more records. */
	struct petal_u32 is_closed;
	/* The primary writes here only to wake the node. */
	alignas(64) struct petal_u64 knock;
};

enum petal_tail_word { PETAL_TAIL_END, PETAL_TAIL_TRIM, PETAL_TAIL_QUEUES };

/* A message's place in a history. */
struct petal_tail_name {
	uint64_t lsn;
	uint64_t stamp;
	uint32_t index;
};

struct petal_tail_message {
	const void *bytes;
	const struct petal_trace *trace; /* NULL: none */
	uint64_t key;
	uint32_t length;
};

enum petal_tail_state {
	PETAL_TAIL_OUTSIDE, /* the reader has no place in this log */
	PETAL_TAIL_SEEKS,   /* its last message is not before the cursor */
	PETAL_TAIL_FOLLOWS,
};

/* The reader of one queue. It begins with zeros and its queue. */
struct petal_tail {
	uint32_t queue; /* from 1 on */
	enum petal_tail_state state;
	struct petal_tail_name last;       /* lsn 0: it has had no message */
	struct petal_record_cursor cursor; /* behind the present record */
	uint64_t end_pos;                  /* as the line has last shown it */
	uint32_t tag;                      /* of the last message's record */

	/* The copies of a batch's records. The last one is the present record. */
	uint8_t *copies;
	size_t room, used;
	const struct petal_record_durable *record;
	uint32_t next, count; /* of its puts */
	struct petal_txn txn;
};

enum petal_tail_result {
	PETAL_TAIL_AWAY = -1, /* only the history has the next message */
	PETAL_TAIL_NONE,      /* this log has none yet, or the batch is full */
	PETAL_TAIL_FOUND,
};

static inline struct petal_tail_page *
petal_tail_page(const struct petal_log *log)
{
	return (void *)(log->orders + 1);
}

/** petal_tail_is_new() - whether the n-th put of a checked TXN is a new message for a history */
static inline bool petal_tail_is_new(const struct petal_log *log,
				     const struct petal_record_durable *record,
				     const struct petal_txn *txn, uint32_t n)
{
	/* The primary acknowledges only messages that it copies. */
	return !txn->puts[n].is_dropped && !petal_comeback_is(log, txn, n) &&
	       (record->session != 0 || n >= txn->ack_count);
}

/** petal_tail_await() - ask for a signal. The reader must then look once more */
static inline void petal_tail_await(const struct petal_log *log)
{
	petal_store(&petal_tail_page(log)->is_awaited, 1, PETAL_RELAXED);
	petal_fence(PETAL_SEQ_CST(WAKE));
}

/** petal_tail_is_awaited() - after a new line: whether a reader needs a signal */
static inline bool petal_tail_is_awaited(const struct petal_log *log)
{
	petal_fence(PETAL_SEQ_CST(WAKE));
	return petal_load(&petal_tail_page(log)->is_awaited, PETAL_RELAXED) !=
	       0;
}

#pragma GCC visibility push(hidden)

/** petal_tail_move() - continue behind a message that the history has returned */
void petal_tail_move(struct petal_tail *tail, struct petal_tail_name last);

/** petal_tail_leave() - forget the place in a log, before another log is used */
void petal_tail_leave(struct petal_tail *tail);

/**
 * petal_tail_next() - get the next message, whose name is then tail->last
 * @is_first: it begins a batch. The messages of the previous batch become invalid
 */
enum petal_tail_result petal_tail_next(struct petal_tail *tail,
				       const struct petal_log *log,
				       bool is_first,
				       struct petal_tail_message *ret_message);

void petal_tail_fini(struct petal_tail *tail);

#pragma GCC visibility pop

#endif
