/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_DELIVERY_STATE_H
#define PETAL_FABRIC_LOG_DELIVERY_STATE_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>

#include "actors/queue.h"
#include "rings/record.h"

/**
 * DOC: delivery_state - the times and tries of waiting messages, written into the log
 *
 *    | head 24 | dates, 16 each | tries, 48 each | secret 32, if a lease lasts |
 *
 * A record has only the durations of its delay and expiry, and leases are only
 * in the primary's memory. So the primary writes memos for the next epoch. A
 * memo is the payload of a record MEMO, or follows the last put of a TXN that
 * carries messages (fabric/protocol/primary/compaction.h).
 *
 *    [put, delay 10 s][MEMO: up to here by 7:00] ... [MEMO: 2 tries, next at 7:03]
 *
 * A memo comes after its messages, so the log has it as long as it has them.
 * A copy may outlive the memos of its message, so the memo of the carrying TXN
 * repeats what they say.
 *
 * The primary writes a record MEMO only while messages wait, or ids have an age
 * limit (fabric/protocol/queues/dedup_ids.h):
 * - after a put with a delay or an expiry, in the same step; if many such puts
 *   come, once in 10 ms;
 * - one second after any other put. In a backlog the pause grows to a minute;
 * - within 100 ms after a message was given back for later, or a lasting lease has
 *   changed (fabric/log/lease_transfer.h); within about two seconds after another
 *   try has begun or ended;
 * - before a planned end of the epoch, if anything is missing;
 * - within a second after a member has joined, or the time of day has jumped.
 * So a ring in which nothing happens writes nothing. A full ring may have no room
 * for a memo, and the primary tries again later.
 *
 * The ring's clock: all times in memos are of one clock, which is the primary's
 * monotonic clock plus an offset. The next primary finds its own offset in one of
 * two ways:
 *
 * 1. As a backup, it has noted when memos arrived. This needs no time of day. The
 *    ring's clock loses the time that the fastest memo was under way.
 * 2. It has started since then, and has the memos from its disk or its keeper. It
 *    compares its time of day with that of the last memo.
 *
 * The time of day is the cluster's, which one wrong clock does not move
 * (fabric/replica/core/clocks.h).
 *
 * Always true: the ring's clock never goes back. A message without a memo counts
 * as accepted when the epoch began, and as never tried.
 * Checked by the invariant memo.clock_never_goes_back, and by the test memo.
 *
 * Price: a record of 128 bytes or more for each memo. Rejected: a time in each record, because the
 * header has no room for it.
 */

#define PETAL_MEMO_MAGIC UINT32_C(0x316d656d) /* "mem1" */
/* The most dates in one memo, and the most tries. */
#define PETAL_MEMO_ENTRIES_MAX 64u

struct petal_memo_head {
	uint32_t magic;
	uint16_t date_count;
	uint16_t tries_count;
	/* When the memo was made. Delays and expiries of copies begin here. */
	uint64_t clock_ns;
	uint64_t day_ns; /* the same moment, in ns since 1970 */
};

/* By when some messages were accepted. */
struct petal_memo_date {
	/*
	 * In a record MEMO: an lsn, for all messages up to it. Behind copies:
	 * how many of the next copies are meant, from PETAL_MEMO_COPIES_SHIFT
	 * on, and below that their stamp (fabric/log/stamps.h).
	 */
	uint64_t which;
	uint64_t accepted_ns;
};

#define PETAL_MEMO_COPIES_SHIFT 56
#define PETAL_MEMO_ONE_COPY (UINT64_C(1) << PETAL_MEMO_COPIES_SHIFT)

/* A message that was handed out. A later entry replaces an earlier one. */
struct petal_memo_tries {
	uint64_t lsn;
	uint32_t index;
	uint32_t queue; /* from 1 on */
	uint64_t due_ns; /* of the next try, or the end of a lasting lease; 0: at once */
	struct petal_queue_history history;
};

static_assert(sizeof(struct petal_memo_head) == 24, "layout");
static_assert(sizeof(struct petal_memo_date) == 16, "layout");
static_assert(sizeof(struct petal_memo_tries) == 48, "layout");

#define PETAL_MEMO_SECRET_MAGIC UINT32_C(0x31636573) /* "sec1" */

/*
 * The key that authenticates receipts (fabric/client/local/leases.c). It comes with each lasting
 * lease, so the next primary has it whenever it has such a lease. Otherwise that primary draws a
 * new one.
 */
struct petal_memo_secret {
	uint32_t magic; /* 0: there is none */
	uint32_t epoch; /* in which it was drawn */
	uint64_t key[2];
	uint64_t lsn; /* no later message had a lease then */
};

static_assert(sizeof(struct petal_memo_secret) == 32, "layout");

struct petal_memo {
	struct petal_memo_head head;
	struct petal_memo_date dates[PETAL_MEMO_ENTRIES_MAX];
	struct petal_memo_tries tries[PETAL_MEMO_ENTRIES_MAX];
	struct petal_memo_secret secret;
};

/* The ring's clock, as a member knows it. */
struct petal_memo_clock {
	int64_t offset_ns; /* the ring's clock minus the monotonic clock */
	uint32_t epoch;    /* in which it has learned that; 0: never */
};

/* Times of day, each minus the monotonic clock. They differ only in a restore. */
struct petal_memo_day {
	int64_t early_ns; /* the ring's downtime counts up to here */
	int64_t late_ns;  /* the present */
};

/** petal_memo_day_offset() - the time of day minus the monotonic clock */
static inline int64_t petal_memo_day_offset(uint64_t day_ns, uint64_t now_ns)
{
	return (int64_t)(day_ns - now_ns);
}

static inline uint32_t petal_memo_bytes(const struct petal_memo_head *head)
{
	return (uint32_t)(sizeof(*head) +
			  head->date_count * sizeof(struct petal_memo_date) +
			  head->tries_count * sizeof(struct petal_memo_tries));
}

/** petal_memo_length() - the bytes of a memo, with its secret */
static inline uint32_t petal_memo_length(const struct petal_memo *memo)
{
	return petal_memo_bytes(&memo->head) +
	       (memo->secret.magic == PETAL_MEMO_SECRET_MAGIC
			? (uint32_t)sizeof(memo->secret)
			: 0);
}

/** petal_memo_write() - write petal_memo_length() */
void petal_memo_write(void *to, const struct petal_memo *memo);

/**
 * petal_memo_read() - check and parse a memo
 * @bytes: may be in shared memory. Later releases may append to a memo
 *
 * Return: false if the bytes are no memo, or a count or a time is out of range.
 */
bool petal_memo_read(const void *bytes, uint64_t length,
		     struct petal_memo *ret_memo);

/**
 * petal_memo_hear() - learn the ring's clock from a record MEMO
 * @record: a backup has checked it
 * @now_ns: the monotonic time, read after the record has arrived
 */
void petal_memo_hear(struct petal_memo_clock *clock,
		     const struct petal_record_durable *record,
		     uint64_t record_bytes, uint64_t now_ns);

#endif
