/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/log/txn.h"

#include <errno.h>
#include <string.h>

#include "shm/crc32c.h"
#include "shm/error.h"

#define AHEAD_BYTES 1024u
#define STATE_BITS (PETAL_STATE_SET | PETAL_STATE_DELETE)

static uint64_t padded(uint32_t length)
{
	return ((uint64_t)length + 7) & ~UINT64_C(7);
}

/* A state has only its key. With a delay, it gets terms, and the primary refuses it. */
static inline uint32_t bits_of(const struct petal_output *output)
{
	const uint32_t state = output->queue & STATE_BITS;
	const bool has_terms = state != 0 ? output->after_ns != 0
					  : petal_txn_has_terms(output);

	return state | (has_terms ? PETAL_TXN_TERMS : 0) |
	       (output->id != 0 ? PETAL_TXN_ID : 0) |
	       (output->expires_ns != 0 ? PETAL_TXN_EXPIRES : 0) |
	       (output->trace != NULL ? PETAL_TXN_TRACED : 0);
}

/* Returns the bytes before the payload of a message with these bits. */
static uint32_t head_bytes(uint32_t bits)
{
	return (uint32_t)(sizeof(struct petal_txn_put) +
			  (bits & PETAL_TXN_TERMS
				   ? sizeof(struct petal_txn_terms)
				   : 0) +
			  (bits & STATE_BITS ? sizeof(uint64_t) : 0) +
			  (bits & PETAL_TXN_ID ? sizeof(uint64_t) : 0) +
			  (bits & PETAL_TXN_EXPIRES ? sizeof(uint64_t) : 0) +
			  (bits & PETAL_TXN_TRACED ? sizeof(struct petal_trace)
						   : 0));
}

/* Returns the bytes that come before the output's own. */
static uint32_t prefix_bytes(const struct petal_output *output)
{
	return output->queue & PETAL_TXN_TIMER ? sizeof(output->key) : 0;
}

int petal_txn_bytes(unsigned ack_count, const struct petal_output *outputs,
		    unsigned put_count, uint32_t *ret_bytes)
{
	uint64_t bytes = sizeof(struct petal_txn_head) +
			 (uint64_t)ack_count * sizeof(struct petal_txn_ack);

	if (ack_count > PETAL_TXN_ACKS_MAX || put_count > PETAL_TXN_PUTS_MAX)
		return -EMSGSIZE;
	for (unsigned i = 0; i < put_count; i++)
		bytes += head_bytes(bits_of(&outputs[i])) +
			 prefix_bytes(&outputs[i]) + padded(outputs[i].length);
	if (bytes > UINT32_MAX / 2)
		return -EMSGSIZE;
	*ret_bytes = (uint32_t)bytes;
	return 0;
}

static uint8_t *write_part(uint8_t *at, const void *part, uint32_t bytes)
{
	memcpy(at, part, bytes);
	return at + bytes;
}

static uint8_t *write_trace(uint8_t *at, const struct petal_output *output,
			    uint64_t number)
{
	struct petal_trace trace = *output->trace;

	if (!output->has_span)
		petal_trace_follow(output->trace, number, petal_trace_now_ns(),
				   &trace);
	return write_part(at, &trace, sizeof(trace));
}

static uint8_t *write_put(uint8_t *at, const struct petal_output *output,
			  uint64_t number)
{
	const uint32_t bits = bits_of(output), prefix = prefix_bytes(output);
	const struct petal_txn_terms terms = { output->after_ns,
					       prefix > 0 ? 0 : output->key };
	const struct petal_txn_put put = { (output->queue & ~PETAL_TXN_TIMER) |
						   bits,
					   prefix + output->length };

	at = write_part(at, &put, sizeof(put));
	if (bits & PETAL_TXN_TERMS)
		at = write_part(at, &terms, sizeof(terms));
	if (bits & STATE_BITS)
		at = write_part(at, &output->key, sizeof(output->key));
	if (bits & PETAL_TXN_ID)
		at = write_part(at, &output->id, sizeof(output->id));
	if (bits & PETAL_TXN_EXPIRES)
		at = write_part(at, &output->expires_ns,
				sizeof(output->expires_ns));
	if (bits & PETAL_TXN_TRACED)
		at = write_trace(at, output, number);
	if (prefix > 0)
		memcpy(at, &output->key, sizeof(output->key));
	if (output->length > 0 && output->bytes != at + prefix)
		memcpy(at + prefix, output->bytes, output->length);
	memset(at + put.length, 0, padded(put.length) - put.length);
	return at + padded(put.length);
}

void petal_txn_write(void *payload, const struct petal_message *inputs,
		     unsigned ack_count, const struct petal_output *outputs,
		     unsigned put_count, uint64_t number)
{
	struct petal_txn_head head = { ack_count, put_count };
	uint8_t *at = payload;

	memcpy(at, &head, sizeof(head));
	at += sizeof(head);
	for (unsigned i = 0; i < ack_count; i++) {
		struct petal_txn_ack ack = {
			.queue = inputs[i].queue,
			.index = inputs[i].index,
			.lsn = inputs[i].lsn,
			.ordinal = inputs[i].ordinal,
			.lease = inputs[i].lease,
		};

		memcpy(at, &ack, sizeof(ack));
		at += sizeof(ack);
	}
	for (unsigned i = 0; i < put_count; i++)
		at = write_put(at, &outputs[i], number + i);
}

static int check_part(const uint8_t *payload, uint32_t length, uint64_t *offset,
		      void *ret_part, uint32_t bytes)
{
	if (length - *offset < bytes)
		return -PETAL_ECORRUPT;
	memcpy(ret_part, payload + *offset, bytes);
	*offset += bytes;
	return 0;
}

/* Checks the trace, because a taker reads it in place, before the payload. */
static int check_trace(const uint8_t *payload, uint32_t length,
		       uint64_t *offset)
{
	struct petal_trace trace;

	if (check_part(payload, length, offset, &trace, sizeof(trace)) < 0 ||
	    !petal_trace_is_on(&trace) || trace.span == 0)
		return -PETAL_ECORRUPT;
	return 0;
}

static int check_key(const uint8_t *payload, uint32_t length, uint64_t *offset,
		     struct petal_txn_terms *ret_terms)
{
	ret_terms->after_ns = 0;
	if (check_part(payload, length, offset, &ret_terms->key,
		       sizeof(ret_terms->key)) < 0 ||
	    ret_terms->key == 0)
		return -PETAL_ECORRUPT;
	return 0;
}

static int check_put(const uint8_t *payload, uint32_t length, uint64_t *offset,
		     uint32_t queue_count, unsigned i, struct petal_txn *txn)
{
	struct petal_txn_put put;
	uint32_t state;

	if (check_part(payload, length, offset, &put, sizeof(put)) < 0)
		return -PETAL_ECORRUPT;
	txn->puts[i].has_terms = (put.queue & PETAL_TXN_TERMS) != 0;
	txn->puts[i].is_dropped = (put.queue & PETAL_TXN_DROPPED) != 0;
	txn->puts[i].is_traced = (put.queue & PETAL_TXN_TRACED) != 0;
	txn->puts[i].id = 0;
	txn->puts[i].expires_ns = 0;
	if (txn->puts[i].has_terms &&
	    check_part(payload, length, offset, &txn->puts[i].terms,
		       sizeof(txn->puts[i].terms)) < 0)
		return -PETAL_ECORRUPT;
	state = put.queue & STATE_BITS;
	if (state != 0 &&
	    (state == STATE_BITS || txn->puts[i].has_terms ||
	     check_key(payload, length, offset, &txn->puts[i].terms) < 0))
		return -PETAL_ECORRUPT;
	txn->puts[i].has_terms |= state != 0;
	if ((put.queue & PETAL_TXN_ID) != 0 &&
	    check_part(payload, length, offset, &txn->puts[i].id,
		       sizeof(txn->puts[i].id)) < 0)
		return -PETAL_ECORRUPT;
	if ((put.queue & PETAL_TXN_EXPIRES) != 0 &&
	    (check_part(payload, length, offset, &txn->puts[i].expires_ns,
			sizeof(txn->puts[i].expires_ns)) < 0 ||
	     txn->puts[i].expires_ns == 0))
		return -PETAL_ECORRUPT;
	if (txn->puts[i].is_traced && check_trace(payload, length, offset) < 0)
		return -PETAL_ECORRUPT;
	txn->puts[i].state = txn->puts[i].is_dropped ? 0
						     : (uint8_t)(state >> 8);
	txn->puts[i].is_dropped |= state != 0;
	put.queue &= ~(PETAL_TXN_BITS | state);
	if (put.queue == 0 || put.queue > queue_count ||
	    padded(put.length) > length - *offset)
		return -PETAL_ECORRUPT;
	txn->puts[i].queue = put.queue;
	txn->puts[i].offset = (uint32_t)*offset;
	txn->puts[i].length = put.length;
	*offset += padded(put.length);
	return 0;
}

int petal_txn_check(const void *payload, uint32_t length, uint32_t queue_count,
		    struct petal_txn *ret_txn)
{
	struct petal_txn_head head;
	uint64_t offset = sizeof(head);
	int err;

	if (length < sizeof(head))
		return -PETAL_ECORRUPT;
	memcpy(&head, payload, sizeof(head));
	if (head.ack_count > PETAL_TXN_ACKS_MAX ||
	    head.put_count > PETAL_TXN_PUTS_MAX ||
	    head.ack_count * sizeof(struct petal_txn_ack) > length - offset)
		return -PETAL_ECORRUPT;
	ret_txn->ack_count = head.ack_count;
	ret_txn->put_count = head.put_count;
	memcpy(ret_txn->acks, (const uint8_t *)payload + offset,
	       head.ack_count * sizeof(struct petal_txn_ack));
	offset += head.ack_count * sizeof(struct petal_txn_ack);
	for (unsigned i = 0; i < head.ack_count; i++) {
		if (ret_txn->acks[i].queue == 0 ||
		    ret_txn->acks[i].queue > queue_count)
			return -PETAL_ECORRUPT;
	}
	for (unsigned i = 0; i < head.put_count; i++) {
		/* Each put says where the next one is, so the CPU cannot load ahead by itself. */
		if (length - offset > AHEAD_BYTES)
			__builtin_prefetch((const uint8_t *)payload + offset +
					   AHEAD_BYTES);
		err = check_put(payload, length, &offset, queue_count, i,
				ret_txn);
		if (err < 0)
			return err;
	}
	return 0;
}

void petal_txn_output(const void *payload, const struct petal_txn *txn,
		      unsigned i, struct petal_output *ret_output)
{
	const uint8_t *bytes = (const uint8_t *)payload + txn->puts[i].offset;
	bool has_terms = txn->puts[i].has_terms;

	*ret_output = (struct petal_output){
		.queue = txn->puts[i].queue | (uint32_t)txn->puts[i].state << 8,
		.length = txn->puts[i].length,
		.bytes = bytes,
		.after_ns = has_terms ? txn->puts[i].terms.after_ns : 0,
		.expires_ns = txn->puts[i].expires_ns,
		.key = has_terms ? txn->puts[i].terms.key : 0,
		.id = txn->puts[i].id,
	};
	if (txn->puts[i].is_traced) {
		ret_output->trace = petal_txn_trace(bytes);
		ret_output->has_span = true;
	}
}

uint32_t petal_txn_drop(void *payload, uint32_t length,
			const struct petal_txn *txn, unsigned i, uint32_t crc)
{
	const uint32_t change = PETAL_TXN_DROPPED;
	const uint32_t state = (uint32_t)txn->puts[i].state << 8;
	uint32_t bits =
		PETAL_TXN_DROPPED | state |
		(txn->puts[i].id != 0 ? PETAL_TXN_ID : 0) |
		(txn->puts[i].has_terms && state == 0 ? PETAL_TXN_TERMS : 0) |
		(txn->puts[i].expires_ns != 0 ? PETAL_TXN_EXPIRES : 0) |
		(txn->puts[i].is_traced ? PETAL_TXN_TRACED : 0);
	uint32_t queue = txn->puts[i].queue | bits;
	uint32_t offset = txn->puts[i].offset - head_bytes(bits);

	memcpy((uint8_t *)payload + offset, &queue, sizeof(queue));
	return petal_crc32c_change(crc, &change, sizeof(change),
				   length - offset - (uint32_t)sizeof(change));
}
