/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_TXN_H
#define PETAL_FABRIC_LOG_TXN_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "actors/port.h"
#include "actors/trace.h"
#include "shm/mix.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: txn - the format of a transaction, which acknowledges messages and puts others in one step
 *
 *    byte 0       4           8
 *    +------------+-----------+----------------+---- --+
 *    | ack_count  | put_count | acks, 32 each  | puts  |   after the envelope
 *    +------------+-----------+----------------+---- --+
 *
 *    ack   queue 4 | index 4 | lsn 8 | ordinal 8 | lease 8
 *    put   queue 4 | length 4 | terms 16 | id 8 | expires 8 | trace 40 | bytes, padded to 8
 *
 * In the lines "ack" and "put", the number after each field is its size in bytes.
 *
 * A durable ring is a log of records, with queues that hand out the messages of these records. A
 * taker is a program that takes messages. A taker has a lease on a message while it works on the
 * message, and then acknowledges the message. The ring's primary is the node that accepts records
 * and grants leases.
 *
 * A transaction (TXN) is the payload of one record of the ring. The envelope is the header that
 * each record has (rings/record.h). The log has either the whole record or nothing of it, so either
 * all parts of a TXN take effect, or none.
 *
 * ack: lsn is the number of the message's record in the ring, and index is the message's place in
 * that record, from 0 on. After a failover, a message still has the same lsn and index. ordinal is
 * the number of the message in its queue, and lease identifies the taker's lease. By these two
 * fields, the primary checks that the taker still has its lease.
 *
 * put: the fields terms (a delay and a key), id, expires and trace are optional. The highest bits
 * of the field queue say which of these fields the put has (PETAL_TXN_BITS). PETAL_TXN_DROPPED
 * marks a message that the primary has dropped, because the queue remembered its id, or because
 * its producer has repeated a call.
 *
 * A put with PETAL_STATE_SET or PETAL_STATE_DELETE (actors/port.h) in its field queue changes the
 * state of its key, and no taker gets it. In the place of the terms, it has only the key.
 */

#define PETAL_TXN_ACKS_MAX 64u
#define PETAL_TXN_PUTS_MAX 256u

struct petal_txn_head {
	uint32_t ack_count; /* up to PETAL_TXN_ACKS_MAX */
	uint32_t put_count; /* up to PETAL_TXN_PUTS_MAX */
};

struct petal_txn_ack {
	uint32_t queue;   /* number of the queue, from 1 on */
	uint32_t index;   /* place of the message in its record, from 0 on */
	uint64_t lsn;     /* number of that record in the ring */
	uint64_t ordinal; /* number of the message in its queue */
	uint64_t lease;   /* identifies the taker's lease */
};

struct petal_txn_put {
	uint32_t queue;  /* the queue's number, from 1 on, and PETAL_TXN_BITS */
	uint32_t length; /* length of the message in bytes */
};

/* The delay and the key of a put. */
struct petal_txn_terms {
	/* Delay, from the time when the primary accepts the put. */
	uint64_t after_ns;
	uint64_t key; /* 0: no key */
};

#define PETAL_TXN_TERMS (UINT32_C(1) << 31)
#define PETAL_TXN_ID (UINT32_C(1) << 30)
#define PETAL_TXN_DROPPED (UINT32_C(1) << 29)
#define PETAL_TXN_EXPIRES (UINT32_C(1) << 28)
#define PETAL_TXN_TRACED (UINT32_C(1) << 27)
#define PETAL_TXN_BITS                                        \
	(PETAL_TXN_TERMS | PETAL_TXN_ID | PETAL_TXN_DROPPED | \
	 PETAL_TXN_EXPIRES | PETAL_TXN_TRACED)

/* The field "state" of a parsed put. */
#define PETAL_TXN_SETS (PETAL_STATE_SET >> 8)
#define PETAL_TXN_DELETES (PETAL_STATE_DELETE >> 8)
/* In the queue of an output: write a put without a key, whose bytes begin with the key. */
#define PETAL_TXN_TIMER 0x400u

static_assert(sizeof(struct petal_txn_head) == 8, "layout");
static_assert(sizeof(struct petal_txn_ack) == 32, "layout");
static_assert(sizeof(struct petal_txn_put) == 8, "layout");
static_assert(sizeof(struct petal_txn_terms) == 16, "layout");

/* A parsed TXN. Offsets begin at the first byte after the envelope. */
struct petal_txn {
	uint32_t ack_count;
	uint32_t put_count;
	struct petal_txn_ack acks[PETAL_TXN_ACKS_MAX];
	struct {
		uint32_t queue;  /* the queue's number, from 1 on */
		uint32_t offset; /* offset of the message's bytes */
		uint32_t length; /* length of the message in bytes */
		bool has_terms;  /* the put has a delay or a key */
		/* No taker gets the put: the primary has dropped it, or it is a state. */
		bool is_dropped;
		/* A struct petal_trace is directly before the message's bytes. */
		bool is_traced;
		uint8_t state; /* 0: a message, or a change that the primary has dropped */
		struct petal_txn_terms terms; /* valid if has_terms */
		uint64_t id;                  /* 0: none */
		/* Time from the acceptance of the put until the message expires; 0: never. */
		uint64_t expires_ns;
	} puts[PETAL_TXN_PUTS_MAX];
};

/**
 * petal_txn_has_terms() - whether a message has terms: a delay or a key
 */
static inline bool petal_txn_has_terms(const struct petal_output *output)
{
	return output->after_ns != 0 || output->key != 0;
}

/**
 * petal_txn_is_plain() - whether a message can be put without a TXN
 */
static inline bool petal_txn_is_plain(const struct petal_output *output)
{
	return !petal_txn_has_terms(output) && output->id == 0 &&
	       output->expires_ns == 0 && output->trace == NULL;
}

/**
 * petal_txn_number() - the number from which the span ids of a record's messages are derived
 * @seed: span_seed of the producer's struct petal_ring
 * @sequence: the record's number in its session (fabric/log/sessions.h)
 */
static inline uint64_t petal_txn_number(uint64_t seed, uint64_t sequence)
{
	return seed * PETAL_MIX_STEP + sequence * PETAL_TXN_PUTS_MAX;
}

/**
 * petal_txn_trace() - the trace of a traced message
 * @bytes: the message's bytes in the record. The trace is directly before them
 */
static inline const struct petal_trace *petal_txn_trace(const void *bytes)
{
	return (const struct petal_trace *)bytes - 1;
}

/**
 * petal_txn_may_be_traced() - whether a trace fits before a message's bytes
 * @offset: where the bytes begin in their record. The call also accepts an invalid number, because
 *	another process may have changed the record in shared memory
 */
static inline bool petal_txn_may_be_traced(uint32_t offset)
{
	return offset >= sizeof(struct petal_trace) && offset % 8 == 0;
}

/**
 * petal_txn_bytes() - the size of a TXN without the envelope
 *
 * Return: 0, or -EMSGSIZE when the TXN would have too many acks, puts or bytes.
 */
int petal_txn_bytes(unsigned ack_count, const struct petal_output *outputs,
		    unsigned put_count, uint32_t *ret_bytes);

/**
 * petal_txn_write() - write a TXN
 * @payload: room for petal_txn_bytes(). A message that is at its place there is not copied
 * @number: petal_txn_number(), used for messages that have a trace but no span yet
 */
void petal_txn_write(void *payload, const struct petal_message *inputs,
		     unsigned ack_count, const struct petal_output *outputs,
		     unsigned put_count, uint64_t number);

/**
 * petal_txn_check() - check and parse a TXN
 * @payload: may be in shared memory, because the call reads each byte only once
 * @queue_count: valid queues are 1 to queue_count
 *
 * Return: 0, or -PETAL_ECORRUPT when a count, a queue or a length is out of range, or when a trace
 * is invalid.
 */
[[nodiscard]] int petal_txn_check(const void *payload, uint32_t length,
				  uint32_t queue_count,
				  struct petal_txn *ret_txn);

/**
 * petal_txn_output() - convert a put back to the struct that petal_txn_write() was given
 * @payload: the payload of @txn. @ret_output points to the message's bytes and trace in this
 *	payload
 */
void petal_txn_output(const void *payload, const struct petal_txn *txn,
		      unsigned i, struct petal_output *ret_output);

/**
 * petal_txn_drop() - mark a put as dropped, so that no taker gets the message
 * @payload: the payload of @txn
 * @i: the index of a put that is not marked yet
 * @crc: the payload's checksum before the call
 *
 * If other bytes of the payload were damaged before this call, a later check still finds the
 * damage.
 *
 * Return: the payload's new checksum.
 */
uint32_t petal_txn_drop(void *payload, uint32_t length,
			const struct petal_txn *txn, unsigned i, uint32_t crc);

#ifdef __cplusplus
}
#endif

#endif
