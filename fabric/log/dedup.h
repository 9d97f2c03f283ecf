/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_DEDUP_H
#define PETAL_FABRIC_LOG_DEDUP_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

/**
 * DOC: dedup - the replicated sequence numbers of producers
 *
 * A client numbers the forwards that it sends to a front, and repeats them after a failure. The
 * front appends these numbers to the TXN that executes the calls (fabric/log/txn.h), so a call
 * and its number are replicated together. They follow the last put:
 *
 *    | acks | puts | petal_dedup_trailer 8 | petal_dedup_calls, 16 each |
 *
 * The primary keeps an entry for each call until the producer's floor has passed it. It drops the
 * puts of a call that comes again, and refuses its acknowledgements. The next primary reads the
 * entries from the log, so the log is kept from the oldest one on. When that holds up finished
 * records, the primary writes a snapshot of all entries into a record MEMO:
 *
 *    | memo's head 24 | petal_dedup_snapshot 24 | petal_dedup_copy, 32 each |
 *
 * One front may give a put up at its deadline and go on with the next, while another copy of it is
 * still in flight. So the primary also drops a put that a later one of its producer has passed.
 *
 * A snapshot has a limited size, so the table may have to forget its oldest entries. The horizon
 * is the time of the newest forgotten one. A repeated call says how long ago it was first sent.
 * Ages do not grow between a snapshot and the next epoch, so no clock can move the horizon back.
 * A producer's highest entry goes last, so a call above it is new at any age.
 *
 * Always true: a call that the log has is below its producer's floor, or has an entry, or was first
 * sent before the horizon. So a repeated call is new, known or unknown, and only a new one runs.
 * Checked by the invariant dedup.each_producer_has_an_entry, and by the test dedup.
 *
 * A call that repeats an id with other content (fabric/log/digest.h) gets no entry. If its TXN
 * has other calls, its puts are dropped, and that id is replaced by PETAL_DEDUP_REFUSED_ID.
 *
 * An input of petal put --id is a producer, too. Its one entry has the number of its confirmed
 * messages, and their digest in the place of the index. Only newer inputs push it out of the table.
 *
 *    | memo's head 24 | petal_dedup_input 24 |
 *
 * Source: client sessions in Ongaro, "Consensus: Bridging Theory and Practice", 2014, section 6.3.
 * Rejected: a table on each member like fabric/log/sessions.h, because it does not survive a
 * power cut.
 *
 * The functions do no I/O. Threads: the ring's replicator.
 */

#define PETAL_DEDUP_TRAILER_MAGIC UINT32_C(0x31716573)  /* "seq1" */
#define PETAL_DEDUP_SNAPSHOT_MAGIC UINT32_C(0x31706464) /* "ddp1" */
#define PETAL_DEDUP_INPUT_MAGIC UINT32_C(0x31706e69)    /* "inp1" */
#define PETAL_DEDUP_REFUSED_ID UINT64_C(0x646573756665729d)
/* In the index of an input's entry. */
#define PETAL_DEDUP_INPUT (UINT32_C(1) << 31)
/* The most entries of a trailer, and the most calls of one request to petald. */
#define PETAL_DEDUP_CALLS_MAX 256u

struct petal_dedup_trailer {
	uint32_t magic;
	uint32_t count;
};

/* Consecutive calls of one producer, in the order of their puts. */
struct petal_dedup_calls {
	uint64_t producer; /* random */
	uint32_t number;   /* of the first call */
	/* The producer has all results below number - behind. UINT16_MAX: not known. */
	uint16_t behind;
	uint8_t more; /* calls after the first */
	uint8_t puts; /* of each call; not used if the TXN has only one call */
};

#define PETAL_DEDUP_TRAILER_BYTES(count)                 \
	((uint32_t)(sizeof(struct petal_dedup_trailer) + \
		    (count) * sizeof(struct petal_dedup_calls)))

struct petal_dedup_snapshot {
	uint32_t magic;
	uint32_t count;
	uint64_t lsn;        /* it replaces the trailers up to this record */
	uint64_t horizon_ms; /* the horizon's age; UINT64_MAX: nothing was forgotten */
};

struct petal_dedup_copy {
	struct petal_dedup_calls calls;
	uint64_t lsn;
	uint32_t index; /* of the first put */
	uint32_t age_ms;
};

struct petal_dedup_progress {
	uint32_t messages; /* 0: the input is not known */
	uint32_t digest;   /* below PETAL_DEDUP_INPUT */
};

struct petal_dedup_input {
	uint32_t magic;
	uint32_t reserved;
	uint64_t producer;
	struct petal_dedup_progress progress;
};

static_assert(sizeof(struct petal_dedup_input) == 24, "layout");
static_assert(sizeof(struct petal_dedup_calls) == 16, "layout");
static_assert(sizeof(struct petal_dedup_snapshot) == 24, "layout");
static_assert(sizeof(struct petal_dedup_copy) == 32, "layout");

/* Where a call's first output is. */
struct petal_dedup_place {
	uint64_t lsn;
	uint32_t index;
};

struct petal_dedup {
	TAILQ_HEAD(, petal_dedup_entry) entries; /* oldest first */
	uint64_t count;
	uint64_t input_count; /* those among them that belong to inputs */
	struct petal_dedup_producer **chains;
	uint64_t chain_count, producer_count, seed;
	int64_t now_ns;     /* since the epoch began; the caller sets it */
	int64_t horizon_ns; /* INT64_MIN: nothing was forgotten */
};

void petal_dedup_init(struct petal_dedup *dedup);
/** petal_dedup_fini() - free a dedup table, which may be all zeros */
void petal_dedup_fini(struct petal_dedup *dedup);

/**
 * petal_dedup_find() - look a call up
 * @age_ns: since it was first sent; 0: this is its first try
 *
 * Return: 0 if the log has the call; -ENOENT if it has not; -EALREADY if the call is below its
 * producer's floor; or -ENODATA if the dedup table may have forgotten it.
 */
int petal_dedup_find(const struct petal_dedup *dedup, uint64_t producer,
		     uint32_t number, uint64_t age_ns,
		     struct petal_dedup_place *ret_place);

/** petal_dedup_is_next() - whether calls are above all known ones of their producer */
bool petal_dedup_is_next(const struct petal_dedup *dedup,
			 const struct petal_dedup_calls *calls);

/**
 * petal_dedup_add() - enter new calls. Without memory, they count as forgotten
 * @pos: of their record
 */
void petal_dedup_add(struct petal_dedup *dedup,
		     const struct petal_dedup_calls *calls,
		     struct petal_dedup_place place, uint64_t pos);

/** petal_dedup_pos() - the position from which the entries need the log; UINT64_MAX: none does */
uint64_t petal_dedup_pos(const struct petal_dedup *dedup);

/** petal_dedup_progress() - look an input up */
struct petal_dedup_progress
petal_dedup_progress(const struct petal_dedup *dedup, uint64_t producer);

/** petal_dedup_forget_inputs() - forget the oldest inputs, until only @keep are left */
void petal_dedup_forget_inputs(struct petal_dedup *dedup, uint64_t keep);

/** petal_dedup_forget() - forget calls that have @age_ns, until only @keep entries have any */
void petal_dedup_forget(struct petal_dedup *dedup, uint64_t keep,
			uint64_t age_ns);

static inline uint64_t petal_dedup_snapshot_bytes(uint64_t count)
{
	return sizeof(struct petal_dedup_snapshot) +
	       count * sizeof(struct petal_dedup_copy);
}

/**
 * petal_dedup_write() - write a snapshot
 * @lsn, @pos: the end of the accepted log, from which the entries need it now
 */
void petal_dedup_write(struct petal_dedup *dedup, uint64_t lsn, uint64_t pos,
		       void *to);

/**
 * petal_dedup_read() - enter a snapshot, while the next primary reads the log in order
 *
 * Return: false if the bytes are no snapshot.
 */
bool petal_dedup_read(struct petal_dedup *dedup, const void *bytes,
		      uint64_t length, uint64_t pos);

#endif
