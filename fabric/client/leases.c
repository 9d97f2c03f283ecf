/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Takes, extends and releases. A receipt has all that names its lease, so the backend keeps no
 * table. The receipt ends with a keyed hash. Its key has the message's stamp
 * (fabric/protocol/stamps.h), which is random, and which each later primary knows, too.
 */
#include <errno.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "actors/trace.h"
#include "fabric/client/opening.h"
#include "fabric/protocol/lasting.h"
#include "fabric/protocol/stamps.h"
#include "fabric/protocol/wants.h"
#include "fabric/ring/private.h"
#include "shm/clock.h"
#include "shm/error.h"

/* A take ends early when it has so many bytes. */
#define TAKE_BYTES (4u << 20)

struct receipt {
	uint8_t queue;
	uint8_t flags;
	uint16_t index;
	uint32_t epoch;
	uint64_t lsn, ordinal, lease;
	uint32_t length, redelivered;
	uint8_t hash[crypto_shorthash_BYTES];
};

static_assert(sizeof(struct receipt) == PETAL_RECEIPT_BYTES, "layout");

struct copy {
	struct petal_client_message message;
	struct petal_trace trace;
	char name[PETAL_RING_NAME_BYTES];
	alignas(16) uint8_t bytes[];
};

/* Receipts. */

uint32_t client_receipt_epoch(const struct petal_receipt *opaque)
{
	struct receipt receipt;

	memcpy(&receipt, opaque, sizeof(receipt));
	return receipt.epoch;
}

static void hash_of(const struct opening *opening,
		    const struct receipt *receipt,
		    uint8_t ret_hash[crypto_shorthash_BYTES])
{
	const struct petal_ring *ring = &opening->ring;
	uint64_t key[2] = { ring->log.geometry.ring, 0 };

	static_assert(sizeof(key) == crypto_shorthash_KEYBYTES, "layout");
	/* A far ring has no table of stamps, and its leases end with the opening. */
	if (petal_ring_is_far(ring))
		key[1] = ring->session ^
			 client_settings(opening->backend.client)->origin[0];
	else
		petal_stamps_find(petal_stamps_table(&ring->log),
				  PETAL_STAMPS_MAX, receipt->lsn, &key[1]);
	crypto_shorthash(ret_hash, (const uint8_t *)receipt,
			 offsetof(struct receipt, hash), (const uint8_t *)key);
}

static void write_receipt(const struct opening *opening,
			  const struct petal_message *message, uint32_t flags,
			  struct petal_receipt *ret_receipt)
{
	struct receipt receipt = {
		.queue = (uint8_t)message->queue,
		.flags = (uint8_t)flags,
		.index = (uint16_t)message->index,
		.epoch = opening->ring.log.geometry.epoch,
		.lsn = message->lsn,
		.ordinal = message->ordinal,
		.lease = message->lease,
		.length = message->length,
		.redelivered = message->redelivered,
	};

	hash_of(opening, &receipt, receipt.hash);
	memcpy(ret_receipt, &receipt, sizeof(receipt));
}

int opening_lease(struct opening *opening, const struct petal_receipt *opaque,
		  struct petal_message *ret_message)
{
	struct petal_log *log = &opening->ring.log;
	uint8_t hash[crypto_shorthash_BYTES];
	struct petal_queue_found found;
	struct receipt receipt;

	memcpy(&receipt, opaque, sizeof(receipt));
	hash_of(opening, &receipt, hash);
	if (sodium_memcmp(hash, receipt.hash, sizeof(hash)) != 0 ||
	    !opening_has_queue(opening, receipt.queue))
		return -ESTALE;
	*ret_message = (struct petal_message){
		.length = receipt.length,
		.queue = receipt.queue,
		.lsn = receipt.lsn,
		.index = receipt.index,
		.redelivered = receipt.redelivered,
		.ordinal = receipt.ordinal,
		.lease = receipt.lease,
	};
	if (petal_ring_is_far(&opening->ring))
		return 0;
	if (receipt.epoch != log->geometry.epoch ||
	    (receipt.flags & PETAL_CLIENT_DETACHED) != 0)
		return petal_lasting_resume(log, opening->ring.owner,
					    petal_clock_now_ns(), ret_message);
	if (petal_queue_look(&log->queues[receipt.queue - 1], receipt.ordinal,
			     &found) != -ENOENT)
		ret_message->pos = found.item.pos;
	return 0;
}

/* Extending and releasing. */

/* Lets the primary write the leases into the log, for the next epoch. */
static void note_change(struct opening *opening, uint32_t queue)
{
	struct petal_ring *ring = &opening->ring;

	if (!petal_ring_is_far(ring) &&
	    petal_lasting_changed(&ring->log, queue))
		ring_wake_node(ring);
}

static int change_one(struct opening *opening,
		      const struct petal_client_call *call,
		      const struct petal_receipt *receipt)
{
	bool is_for_holder = (call->flags & CLIENT_FOR_HOLDER) != 0;
	uint32_t epoch = opening->ring.log.geometry.epoch;
	struct petal_message message;
	int err;

	if (is_for_holder && call->verb == PETAL_CLIENT_RELEASE &&
	    call->lsn != epoch && client_receipt_epoch(receipt) != epoch)
		return -ESTALE;
	/* A former primary's front passes a late resumption on, while the holder comes itself. */
	if (is_for_holder && call->verb == PETAL_CLIENT_EXTEND &&
	    call->lsn != epoch)
		return -ESRCH;
	err = opening_lease(opening, receipt, &message);
	if (err < 0)
		return err;
	if (call->verb == PETAL_CLIENT_RELEASE)
		return petal_ring_release(&opening->ring, &message,
					  call->for_ns, call->reason);
	if (!is_for_holder)
		err = petal_ring_extend(&opening->ring, &message, call->for_ns);
	if (err == 0)
		client_lease_until(opening->backend.client,
				   petal_clock_after_ns(petal_clock_now_ns(),
							call->for_ns));
	return err;
}

bool opening_change(struct opening *opening, struct petal_client_call *call)
{
	/* A call that is tried again goes on where it has stopped. */
	uint64_t *next = &client_state(call)->words[0];

	if (*next == 0)
		call->result = 0;
	for (; *next < call->receipt_count; ++*next) {
		int err = change_one(opening, call, &call->receipts[*next]);

		if (err == -EAGAIN || err == -PETAL_EUNKNOWN)
			return false;
		if (err < 0)
			call->result = err;
		else
			note_change(opening, petal_receipt_queue(
						     &call->receipts[*next]));
	}
	opening_end(opening, call, call->result, NULL);
	return true;
}

/* Taking. */

static int lease(struct opening *opening, const struct petal_client_call *call,
		 struct petal_message *ret_message)
{
	struct petal_ring *ring = &opening->ring;

	if (petal_ring_is_far(ring))
		return petal_ring_take(ring, call->queue, 0, ret_message);
	/* The log would get no word of this lease before the epoch ends. */
	if (petal_load(&ring->log.marks->is_paused, PETAL_RELAXED) != 0)
		return -PETAL_EUNKNOWN;
	return petal_ring_lease(
		ring, call->queue,
		petal_lasting_holder(&ring->log, call->queue, ring->owner,
				     (call->flags & PETAL_CLIENT_DETACHED) !=
					     0),
		ret_message);
}

/* Returns 0; -ESTALE if the lease has ended, so that the bytes may be wrong; or another error. */
static int fill(struct opening *opening, const struct petal_client_call *call,
		const struct petal_message *message, struct copy *copy)
{
	const struct petal_queue_lease held = { message->ordinal,
						message->lease };
	struct petal_ring *ring = &opening->ring;
	int err;

	if (message->length > 0)
		memcpy(copy->bytes, message->bytes, message->length);
	if (message->trace != NULL)
		copy->trace = *message->trace;
	if (!petal_ring_is_far(ring) &&
	    !petal_queue_leave(&ring->log.queues[message->queue - 1], &held))
		return -ESTALE;
	copy->message = (struct petal_client_message){
		.size = sizeof(copy->message),
		.bytes = copy->bytes,
		.length = message->length,
		.queue = message->queue,
		.redelivered = message->redelivered,
		.index = message->index,
		.lsn = message->lsn,
		.key = message->key,
		.lapse_ns = message->lapse_ns,
		.name = copy->name,
		.trace = message->trace == NULL ? NULL : &copy->trace,
		.ends = message->ends,
	};
	write_receipt(opening, message, call->flags, &copy->message.receipt);
	err = petal_ring_message_name(ring, message, copy->name);
	if (err == 0 && call->for_ns != 0)
		err = petal_ring_extend(ring, message, call->for_ns);
	return err;
}

/* Returns as petal_ring_take(). */
static int take_one(struct opening *opening,
		    const struct petal_client_call *call,
		    struct copy **ret_copy)
{
	struct petal_message message;
	struct copy *copy;
	int err;

	do {
		err = lease(opening, call, &message);
		if (err != 0)
			return err;
		copy = malloc(sizeof(*copy) + message.length);
		err = copy == NULL ? -ENOMEM
				   : fill(opening, call, &message, copy);
		if (err == 0) {
			*ret_copy = copy;
			return 0;
		}
		free(copy);
	} while (err == -ESTALE);
	petal_ring_release(&opening->ring, &message, 0, 0);
	return err;
}

/* Returns whether the call has ended. */
static bool serve(struct opening *opening, struct petal_client_call *call)
{
	const struct petal_client_message *messages[PETAL_CLIENT_TAKE_MAX];
	struct copy *copies[PETAL_CLIENT_TAKE_MAX];
	uint64_t bytes = 0, for_ns = call->for_ns;
	unsigned count = 0;
	int err = 0;

	while (count < call->most && bytes < TAKE_BYTES &&
	       (err = take_one(opening, call, &copies[count])) == 0) {
		messages[count] = &copies[count]->message;
		bytes += messages[count++]->length;
	}
	if (err == -PETAL_EUNKNOWN)
		opening->wants_poll = true;
	if (count == 0 && (err == 1 || err == -PETAL_EUNKNOWN))
		return false;
	if (for_ns == 0)
		for_ns = opening->ring.log.queues[call->queue - 1].lease_ns;
	client_lease_until(opening->backend.client,
			   petal_clock_after_ns(petal_clock_now_ns(), for_ns));
	note_change(opening, call->queue);
	call->messages = messages;
	opening_end(opening, call, count > 0 ? (int)count : err, NULL);
	while (count > 0)
		free(copies[--count]);
	return true;
}

/* A front serves its takes only after the records of the step, so that petald can begin. */
void opening_begin_take(struct opening *opening, struct petal_client_call *call)
{
	struct client_list *takes = &opening->takes[call->queue - 1];

	if (!opening->is_lost && client_list_is_empty(takes) &&
	    !petal_ring_is_far(&opening->ring) &&
	    client_settings(opening->backend.client)->front == NULL &&
	    serve(opening, call))
		return;
	opening->wanted |= UINT32_C(1) << (call->queue - 1);
	opening_enter(takes, call);
}

static void serve_all(struct opening *opening)
{
	for (uint32_t left = opening->wanted; left != 0; left &= left - 1) {
		unsigned i = (unsigned)__builtin_ctz(left);
		struct petal_client_call *call;

		while ((call = client_list_first(&opening->takes[i])) != NULL &&
		       serve(opening, call))
			;
		if (call == NULL)
			opening->wanted &= ~(UINT32_C(1) << i);
	}
}

void opening_take(struct opening *opening)
{
	struct petal_ring *ring = &opening->ring;
	struct petal_log_owner *line;

	if (opening->is_lost)
		return;
	serve_all(opening);
	if (opening->wanted == 0)
		return;
	line = petal_ring_is_far(ring) ? NULL : &ring->log.owners[ring->owner];
	/* With a wish, a paused primary would signal again and again. */
	if (line == NULL ||
	    petal_load(&ring->log.marks->is_paused, PETAL_RELAXED) != 0 ||
	    petal_load(&line->hears_wants, PETAL_RELAXED) == 0 ||
	    !petal_log_hands_out(&ring->log, petal_clock_now_ns()))
		opening->wants_poll = true;
	else if (petal_wants_ask(line, opening->wanted))
		serve_all(opening);
}
