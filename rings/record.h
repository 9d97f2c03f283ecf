/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_RECORD_H
#define PETAL_RINGS_RECORD_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>

#include "shm/atomic.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: record - the binary format of messages in rings, in journals and between hosts
 *
 * A record in a ring begins with a header of 16 bytes. Some rings are durable: their records are
 * also sent to other hosts and written to disk. The header of a durable record is followed by an
 * envelope of 48 bytes, so that the payload starts on the next cache line:
 *
 *    byte 0        8        12     16
 *    +-------------+--------+------+---------------------+
 *    | commit      | length | type | payload ...         |   ring record
 *    +-------------+--------+------+---------------------+
 *    | commit      | length | type | lsn 8   | epoch 4   |   durable record
 *    | queue 4     | session 8     | sequence 8          |
 *    | prev_crc 4  | payload_crc 4 | flags 4 | hdr_crc 4 |
 *    +-------------------------------------byte 64-------+
 *    | payload ...                                       |
 *    +---------------------------------------------------+
 *
 * Durable records, and all records of rings/mpsc.h, start at multiples of 64 bytes. If a record
 * does not fit before the end of the ring, a padding record fills the remaining bytes. rings/pipe.h
 * and rings/bcast.h use the same header, but their records start at multiples of 16 bytes. The
 * field length is the number of bytes after the 16-byte header, including the envelope.
 *
 * The commit word consists of the record's state, the number of the producer that owns the record,
 * and the lap. The lap says how often the ring had been filled completely before this record. No
 * CRC covers the commit word, because it has a meaning only in the shared memory where the producer
 * wrote the record. One host, the primary, accepts the records of a durable ring, and other hosts,
 * the backups, have copies. A backup ignores the commit word, and decides by the record's lsn,
 * epoch and CRCs whether the record is valid. The lsn (log sequence number) counts the records of a
 * ring. The epoch is a number that rises each time the ring gets a new primary.
 *
 * The producer fills in length, type, queue, session, sequence, flags and payload_crc. The field
 * queue is the number of the queue to which the message belongs; 0: no queue. A program gets a new
 * session number each time it opens the ring, and sequence is the number of the record in this
 * session. fabric/log/log.h defines the flags. Each durable ring has one replicator, the
 * process on the primary that accepts published records. The accepted records form the ring's log.
 * The replicator fills in lsn, epoch, prev_crc and hdr_crc. prev_crc is the hdr_crc of the previous
 * record. By this field, a reader of the log finds out whether a record is missing, and never
 * mistakes a record of an earlier lap for a new one.
 */

#define PETAL_RECORD_ALIGN 64u
#define PETAL_RECORD_HEADER_BYTES 16u
#define PETAL_RECORD_ENVELOPE_BYTES 48u
#define PETAL_RECORD_DURABLE_BYTES 64u
/* The size of the largest ring. */
#define PETAL_RECORD_RING_BYTES_MAX (UINT64_C(1) << 40)
#define PETAL_RECORD_OWNER_MAX 4095u

enum petal_record_state {
	PETAL_RECORD_FREE = 0,      /* free, or claimed but not published */
	PETAL_RECORD_CLAIMED = 1,   /* unused: claimed records stay FREE */
	PETAL_RECORD_PUBLISHED = 2, /* complete */
	/* padding: an aborted or repaired claim, or the rest at the end of the data */
	PETAL_RECORD_ABANDONED = 3,
	/* a claim that another process has taken away from its owner */
	PETAL_RECORD_FENCED = 4,
};

/*
 * Types from PETAL_RECORD_TYPE_OURS on are reserved for Petalith. A TXN record contains a
 * transaction (fabric/log/txn.h), and an EPOCH_START record is the first record of an epoch. A
 * MEMO record has the times and tries of waiting messages, for the next epoch.
 */
#define PETAL_RECORD_TYPE_OURS UINT32_C(0xffff0000)
#define PETAL_RECORD_TYPE_PADDING UINT32_C(0xffff0000)
#define PETAL_RECORD_TYPE_TXN UINT32_C(0xffff0001)
#define PETAL_RECORD_TYPE_EPOCH_START UINT32_C(0xffff0002)
#define PETAL_RECORD_TYPE_MEMO UINT32_C(0xffff0003)

struct petal_record {
	struct petal_u64 commit; /* state, producer and lap: see above */
	uint32_t length;         /* bytes after this header */
	uint32_t type; /* chosen by the producer, or a type from above */
};

/* The text above explains the fields. The checksums are CRC-32C. */
struct petal_record_durable {
	struct petal_record record;
	uint64_t lsn;
	uint32_t epoch;
	uint32_t queue;
	uint64_t session;
	uint64_t sequence;
	uint32_t prev_crc;
	uint32_t payload_crc;
	uint32_t flags;
	uint32_t hdr_crc;
};

static_assert(sizeof(struct petal_record) == 16, "layout");
static_assert(sizeof(struct petal_record_durable) == 64, "layout");
static_assert(__builtin_offsetof(struct petal_record_durable, lsn) == 16,
	      "layout");
static_assert(__builtin_offsetof(struct petal_record_durable, session) == 32,
	      "layout");
static_assert(__builtin_offsetof(struct petal_record_durable, prev_crc) == 48,
	      "layout");
static_assert(__builtin_offsetof(struct petal_record_durable, hdr_crc) == 60,
	      "layout");

/*
 * The end of a log. The next durable record must begin at pos, and its field prev_crc must be equal
 * to crc.
 */
struct petal_record_cursor {
	uint64_t pos; /* position in the ring, in bytes since its creation */
	uint64_t lsn; /* of the last record before pos; 0 before the first */
	/* epoch of the last record; each new epoch begins with an EPOCH_START record */
	uint32_t epoch;
	uint32_t crc; /* hdr_crc of the last record */
};

/*
 * A consumer must load the length and the type of a record only once, because a faulty process may
 * change them.
 */
static inline struct petal_u32 *petal_record_length(struct petal_record *record)
{
	return (struct petal_u32 *)(void *)&record->length;
}

static inline struct petal_u32 *petal_record_type(struct petal_record *record)
{
	return (struct petal_u32 *)(void *)&record->type;
}

/**
 * petal_record_extent() - bytes that a record of @length occupies in its ring
 * @length: bytes after the 16-byte header, at most UINT32_MAX
 */
static inline uint64_t petal_record_extent(uint32_t length)
{
	return ((uint64_t)length + PETAL_RECORD_HEADER_BYTES +
		PETAL_RECORD_ALIGN - 1) &
	       ~(uint64_t)(PETAL_RECORD_ALIGN - 1);
}

/**
 * petal_record_commit() - build a commit word
 * @owner: 0 to PETAL_RECORD_OWNER_MAX
 * @lap: how often the ring was filled completely before; only the low 48 bits are used
 */
static inline uint64_t petal_record_commit(enum petal_record_state state,
					   uint32_t owner, uint64_t lap)
{
	return (uint64_t)state | (uint64_t)(owner & 0xfff) << 4 | lap << 16;
}

static inline enum petal_record_state petal_record_state(uint64_t commit)
{
	return (enum petal_record_state)(commit & 0xf);
}

static inline uint32_t petal_record_owner(uint64_t commit)
{
	return (uint32_t)(commit >> 4) & 0xfff;
}

/**
 * petal_record_stamp() - append an accepted record to the log
 * @record: the record, in the primary's memory
 * @cursor: the end of the log. The call moves @cursor to the end of the record.
 *
 * If the record's state is ABANDONED, the call turns the record into padding. Before the call, the
 * caller must check that the record's length is at least PETAL_RECORD_ENVELOPE_BYTES.
 *
 * Threads: only the ring's replicator may call this function.
 */
void petal_record_stamp(struct petal_record_durable *record,
			struct petal_record_cursor *cursor);

/**
 * petal_record_check() - check whether some bytes are the next record of a log
 * @bytes: address where the next record would start, 64-byte aligned. Another process may change
 *	the bytes during the call.
 * @bytes_left: number of bytes that the call may read, from @bytes on
 * @cursor: the end of the log. If the record is valid, the call moves @cursor to the end of the
 *	record.
 *
 * If the record is padding, the call does not check its payload, because no process has written
 * one.
 *
 * Return: 0: the record is valid.
 * 1: the next record has not arrived yet. Either @bytes_left is less than
 * PETAL_RECORD_DURABLE_BYTES, or the bytes have another lsn or epoch, or a CRC does not match.
 * -PETAL_ECORRUPT: the lsn, the epoch and the header's CRC are right, but the record takes more
 * than @bytes_left bytes, or its length is less than PETAL_RECORD_ENVELOPE_BYTES.
 */
int petal_record_check(const void *bytes, uint64_t bytes_left,
		       struct petal_record_cursor *cursor);

/**
 * petal_record_payload_crc() - CRC-32C of the bytes after the envelope
 * @record: the record
 * @length: a private copy of the record's length field, which the caller has checked
 */
uint32_t petal_record_payload_crc(const struct petal_record_durable *record,
				  uint32_t length);

#ifdef __cplusplus
}
#endif

#endif
