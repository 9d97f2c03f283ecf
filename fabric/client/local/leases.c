/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Takes, extends and releases. A receipt has all that names its lease, so the backend keeps no
 * table. A MAC with the ring's secret (fabric/log/delivery_state.h) keeps clients from making up
 * receipts. The hash at the end ties a receipt to its ring and its message's stamp
 * (fabric/log/stamps.h).
 *
 * A take, an extension or a release with keyed messages ends when its note is visible
 * (fabric/log/lease_transfer.h).
 */
#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "actors/queue/batch.h"
#include "actors/queue/tenancy.h"
#include "actors/trace.h"
#include "fabric/client/core/confirm.h"
#include "fabric/client/core/receipt.h"
#include "fabric/client/core/map.h"
#include "fabric/client/local/view.h"
#include "fabric/log/lease_transfer.h"
#include "fabric/log/lifecycle.h"
#include "fabric/log/stamps.h"
#include "fabric/log/states.h"
#include "fabric/log/wakeups.h"
#include "fabric/ring/private.h"
#include "shm/clock.h"
#include "shm/error.h"

/* A take ends early when it has so many bytes. */
#define TAKE_BYTES (4u << 20)
#define AHEAD 2u /* messages */
/* The flags of a take that its receipts keep. The other bits belong to the MAC. */
#define KEPT_FLAGS (PETAL_CLIENT_DETACHED | CLIENT_OWN)
/* A lease has the number of its epoch modulo this. */
#define EPOCHS ((PETAL_QUEUE_HOLDER >> PETAL_QUEUE_EPOCH_SHIFT) + 1)

struct copy {
	struct petal_client_message message;
	struct petal_trace trace;
	char name[PETAL_RING_NAME_BYTES];
	alignas(16) uint8_t bytes[];
};

struct opening_taken {
	uint64_t leased_ns;
	unsigned count;
	struct copy *copies[];
};

/* Receipts. */

/* Returns the first epoch whose receipts have a MAC that this opening can check; 0: none. */
static uint32_t secret_epoch(const struct opening *opening)
{
	return petal_load(&opening->ring.log.marks->secret_epoch,
			  PETAL_RELAXED);
}

static struct receipt with_mac(const struct opening *opening,
			       struct receipt receipt)
{
	const struct petal_u64 *secret = opening->ring.log.marks->secret;
	const uint64_t key[2] = { petal_load(&secret[0], PETAL_RELAXED),
				  petal_load(&secret[1], PETAL_RELAXED) };
	uint64_t mac;

	receipt.flags &= KEPT_FLAGS;
	receipt.mac = 0;
	crypto_shorthash((uint8_t *)&mac, (const uint8_t *)&receipt,
			 offsetof(struct receipt, hash), (const uint8_t *)key);
	receipt.mac = (uint32_t)mac;
	receipt.flags |= (uint8_t)(mac >> 32 & ~KEPT_FLAGS);
	return receipt;
}

/*
 * A receipt from before the secret can only name a lease of its own epoch, or a message that is as
 * old as the leases of that time. A program in the ring's memory could read the secret anyway.
 */
static bool is_authentic(const struct opening *opening,
			 const struct receipt *receipt)
{
	const struct petal_queue_lease lease = { .word = receipt->lease };
	const struct petal_log *log = &opening->ring.log;
	struct receipt right;

	if (secret_epoch(opening) == 0 ||
	    client_settings(opening->backend.client)->front == NULL)
		return true;
	if (receipt->epoch < secret_epoch(opening))
		return (log->geometry.epoch - receipt->epoch < EPOCHS ||
			receipt->lsn <= petal_load(&log->marks->secret_lsn,
						   PETAL_RELAXED)) &&
		       petal_queue_lease_owner(&lease) >>
				       PETAL_QUEUE_EPOCH_SHIFT ==
			       receipt->epoch % EPOCHS;
	right = with_mac(opening, *receipt);
	return ((right.mac ^ receipt->mac) |
		(uint32_t)(right.flags ^ receipt->flags)) == 0;
}

static void hash_of(const struct opening *opening,
		    const struct receipt *receipt,
		    uint8_t ret_hash[crypto_shorthash_BYTES])
{
	const struct petal_ring *ring = &opening->ring;
	uint64_t key[2] = { ring->log.geometry.ring, 0 };

	static_assert(sizeof(key) == crypto_shorthash_KEYBYTES, "layout");
	if (opening->shard.outbox != 0)
		key[0] = petal_load(&petal_lifecycle_marks(&ring->log)->origin,
				    PETAL_RELAXED);
	petal_stamps_find(petal_stamps_table(&ring->log), PETAL_STAMPS_MAX,
			  receipt->lsn, &key[1]);
	crypto_shorthash(ret_hash, (const uint8_t *)receipt,
			 offsetof(struct receipt, hash), (const uint8_t *)key);
}

static void write_receipt(const struct opening *opening,
			  const struct petal_message *message, uint32_t flags,
			  struct petal_receipt *ret_receipt)
{
	struct receipt receipt = {
		.queue = (uint8_t)message->queue,
		.flags = (uint8_t)(flags & KEPT_FLAGS),
		.index = (uint8_t)message->index,
		.shard = opening->shard.lanes.first,
		.epoch = opening->ring.log.geometry.epoch,
		.lsn = message->lsn,
		.ordinal = message->ordinal,
		.lease = message->lease,
		.redelivered = message->redelivered,
	};

	if (secret_epoch(opening) != 0)
		receipt = with_mac(opening, receipt);
	hash_of(opening, &receipt, receipt.hash);
	memcpy(ret_receipt, &receipt, sizeof(receipt));
}

/* Returns false if no opening of this ring has made the receipt for a message. */
static bool read_receipt(const struct opening *opening,
			 const struct petal_receipt *opaque,
			 struct petal_message *ret_message)
{
	const struct receipt receipt = client_receipt_fields(opaque);
	uint8_t hash[crypto_shorthash_BYTES];

	hash_of(opening, &receipt, hash);
	*ret_message = (struct petal_message){
		.queue = receipt.queue,
		.lsn = receipt.lsn,
		.index = receipt.index,
		.redelivered = receipt.redelivered,
		.ordinal = receipt.ordinal,
		.lease = receipt.lease,
	};
	return memcmp(hash, receipt.hash, sizeof(hash)) == 0 &&
	       opening_has_queue(opening, receipt.queue) &&
	       (receipt.flags & CLIENT_OWN) == 0;
}

/*
 * Whether a lease is still in the name of a front that its holder has left. The primary frees a
 * dead front's leases only after the records before its death, for which it may have to wait.
 */
static bool is_left_at_front(const struct opening *opening,
			     const struct petal_receipt *receipt,
			     const struct petal_queue_lease *lease)
{
	const struct petal_log *log = &opening->ring.log;
	const struct petal_queue *queue =
		&log->queues[client_receipt_fields(receipt).queue - 1];
	uint32_t taker = petal_queue_taker(queue, lease);

	if (petal_queue_is_for(queue, lease, opening->ring.owner))
		return false;
	if (client_settings(opening->backend.client)->front == NULL)
		return client_has_lease(opening->backend.client, receipt);
	return taker < PETAL_LOG_OWNERS &&
	       petal_load(&log->owners[taker].is_shared, PETAL_RELAXED) != 0;
}

static int find_receipt(struct opening *opening,
			const struct petal_client_call *call,
			const struct petal_receipt *opaque,
			struct petal_message *ret_message)
{
	const struct receipt receipt = client_receipt_fields(opaque);
	struct petal_log *log = &opening->ring.log;
	uint32_t taker = opening->ring.owner;
	struct petal_queue_found found;

	if (!read_receipt(opening, opaque, ret_message) ||
	    !is_authentic(opening, &receipt))
		return -ESTALE;
	if (receipt.shard != opening->shard.lanes.first) {
		if (receipt.shard > opening->shard.lanes.first ||
		    !petal_shard_moves_leases(&opening->shard, receipt.queue))
			return -ESTALE;
	} else if (receipt.epoch == log->geometry.epoch &&
		   (receipt.flags & PETAL_CLIENT_DETACHED) == 0) {
		if (petal_queue_look(&log->queues[receipt.queue - 1],
				     receipt.ordinal, &found) == -ENOENT)
			return 0;
		ret_message->pos = found.item.pos;
		if (found.lease.word == receipt.lease &&
		    is_left_at_front(opening, opaque, &found.lease))
			return -EAGAIN;
		/* Only the lease of a keyed message outlives its front. */
		if (found.lease.word == receipt.lease || found.key == 0 ||
		    found.item.lsn != receipt.lsn)
			return 0;
	}
	/* A front may have resumed the lease, for a call that the client had sent there. */
	if (client_has_lease(opening->backend.client, opaque))
		taker |= PETAL_QUEUE_TAKES_OVER;
	if ((call->flags & CLIENT_FIFO) != 0)
		taker |= PETAL_QUEUE_IN_TIME;
	if (call->until == CLIENT_ANY_LEASE &&
	    call->verb != PETAL_CLIENT_FORWARD)
		taker |= PETAL_QUEUE_ANY_LEASE;
	return petal_lasting_resume(log, taker, petal_clock_now_ns(),
				    ret_message);
}

/* Whether a later shard may have the lease: see fabric/log/shard.h. */
static bool may_have_moved(const struct opening *opening,
			   const struct petal_client_call *call,
			   struct receipt receipt)
{
	return opening->shard.lanes.end < PETAL_LANES &&
	       (call->flags & CLIENT_FOR_HOLDER) == 0 &&
	       petal_shard_moves_leases(&opening->shard, receipt.queue) &&
	       receipt.epoch <
		       petal_load(&petal_lifecycle_marks(&opening->ring.log)
					   ->split_epoch,
				  PETAL_RELAXED);
}

int opening_lease(struct opening *opening, const struct petal_client_call *call,
		  const struct petal_receipt *opaque,
		  struct petal_message *ret_message)
{
	int err = find_receipt(opening, call, opaque, ret_message);

	return err == -ESTALE && may_have_moved(opening, call,
						client_receipt_fields(opaque))
		       ? PETAL_LANES_MOVED
		       : err;
}

/* Notes. */

static bool needs_note(struct opening *opening,
		       const struct petal_client_call *call,
		       const struct petal_receipt *receipt,
		       struct petal_message *ret_message)
{
	struct petal_queue_found found;

	return !(call->verb == PETAL_CLIENT_TAKE &&
		 call->until == CLIENT_NO_NOTE) &&
	       opening_lease(opening, call, receipt, ret_message) == 0 &&
	       petal_queue_look(
		       &opening->ring.log.queues[ret_message->queue - 1],
		       ret_message->ordinal, &found) != -ENOENT &&
	       found.key != 0 && found.lease.word == ret_message->lease &&
	       found.due_ns > petal_clock_now_ns() &&
	       (petal_queue_lease_owner(&found.lease) & PETAL_QUEUE_LASTING) !=
		       0;
}

/* Publishes the notes of a take or an extension. Returns as opening_change(). */
static bool note_leases(struct opening *opening, struct petal_client_call *call)
{
	struct opening_record *record = opening_record(call);
	const struct opening_taken *taken = record->taken;
	unsigned all = taken != NULL ? taken->count : call->receipt_count;
	struct petal_message messages[PETAL_MEMO_ENTRIES_MAX];

	while (record->noted < all) {
		unsigned at = record->noted, count = 0;

		for (; at < all && count < PETAL_MEMO_ENTRIES_MAX; at++)
			count += needs_note(
				opening, call,
				taken != NULL
					? &taken->copies[at]->message.receipt
					: &call->receipts[at],
				&messages[count]);
		/* Without its majority, the ring cannot tell which leases there are. */
		if (!petal_log_hands_out(&opening->ring.log,
					 petal_clock_now_ns()) ||
		    (count > 0 &&
		     petal_ring_note(&opening->ring, messages, count, false, 0,
				     &record->ticket.end_pos) != 0))
			return false;
		record->noted = (uint16_t)at;
	}
	record->after = opening->ring.sequence;
	if (record->ticket.end_pos == 0)
		opening_deliver(opening, call);
	else if (taken != NULL && call->queue == opening->shard.outbox)
		opening_enter_level(opening, call->level = PETAL_LEVEL_DISK2,
				    call);
	else
		opening_enter_level(opening, PETAL_LEVEL_MEM2, call);
	return true;
}

/* As in SQS, a message in flight blocks its FIFO group only until it expires. */
static int extend(struct opening *opening, const struct petal_client_call *call,
		  const struct petal_message *message)
{
	const struct petal_queue_lease lease = { message->ordinal,
						 message->lease };
	uint64_t for_ns = call->for_ns, lapse_ns = 0, now_ns;

	if ((call->flags & CLIENT_FIFO) != 0 &&
	    (petal_queue_lease_owner(&lease) & PETAL_QUEUE_DETACHED) != 0)
		lapse_ns = petal_queue_lapses(
			&opening->ring.log.queues[message->queue - 1],
			message->ordinal);
	if (lapse_ns != 0) {
		now_ns = petal_clock_now_ns();
		if (lapse_ns < petal_clock_after_ns(now_ns, for_ns))
			for_ns = lapse_ns > now_ns ? lapse_ns - now_ns : 1;
	}
	return petal_ring_extend(&opening->ring, message, for_ns);
}

/* Ends a call with its result, and frees the copies. */
static void end_with(struct opening *opening, struct petal_client_call *call,
		     struct copy *const *copies, unsigned count)
{
	const struct petal_client_message *messages[PETAL_CLIENT_TAKE_MAX];

	for (unsigned i = 0; i < count; i++)
		messages[i] = &copies[i]->message;
	call->messages = count > 0 ? messages : NULL;
	opening_end(opening, call, call->result, NULL);
	while (count > 0)
		blocks_put(copies[--count]);
}

void opening_deliver(struct opening *opening, struct petal_client_call *call)
{
	struct opening_taken *taken = opening_record(call)->taken;

	client_state(call)->is_unread =
		taken != NULL &&
		petal_clock_now_ns() > taken->leased_ns + CLIENT_UNREAD_NS;
	if (taken == NULL)
		opening_end(opening, call, call->result, NULL);
	else
		end_with(opening, call, taken->copies, taken->count);
	free(taken);
}

static void give_back(struct opening *opening,
		      const struct petal_client_call *take,
		      struct copy *const *copies, unsigned count)
{
	bool is_ours = !client_is_inherited(opening->backend.client);
	struct petal_message message;

	for (unsigned i = 0; i < count; i++) {
		if (is_ours &&
		    read_receipt(opening, &copies[i]->message.receipt,
				 &message))
			petal_ring_release(&opening->ring, &message,
					   client_unseen_delay_ns(take), 0);
		blocks_put(copies[i]);
	}
}

/* The next primary may know the lease, and would keep its message for the grace time. */
static void release_later(struct opening *opening,
			  const struct petal_client_call *take,
			  const struct petal_receipt *receipt)
{
	struct petal_client *client = opening->backend.client;

	if (!client_is_closing(client) && !client_is_inherited(client))
		client_release_later(client, take, receipt,
				     petal_clock_now_ns() +
					     PETAL_LASTING_GRACE_NS);
}

void opening_untake(struct opening *opening, struct petal_client_call *call)
{
	struct opening_record *record = opening_record(call);

	if (client_reads_states(call))
		opening_drop_values(call);
	if (call->verb != PETAL_CLIENT_TAKE || record->taken == NULL)
		return;
	if (!opening_is_primary(opening) ||
	    petal_load(&opening->ring.log.marks->is_paused, PETAL_RELAXED) !=
		    0) {
		for (unsigned i = 0; i < record->taken->count; i++)
			release_later(
				opening, call,
				&record->taken->copies[i]->message.receipt);
	}
	give_back(opening, call, record->taken->copies, record->taken->count);
	free(record->taken);
	record->taken = NULL;
}

/* Ownership. Its receipt needs no MAC, because only the owner knows the tenant. */

static void tie(struct opening *opening, struct petal_queue *queue)
{
	petal_queue_tie(queue,
			client_settings(opening->backend.client)->front == NULL
				? opening->ring.owner
				: 0);
}

static bool own(struct opening *opening, struct petal_client_call *call)
{
	struct petal_ring *ring = &opening->ring;
	struct petal_queue *queue = &ring->log.queues[call->queue - 1];
	const struct petal_queue_tenancy wanted = {
		call->lsn, call->for_ns != 0 ? call->for_ns : queue->lease_ns
	};
	const struct petal_message whole = { .queue = call->queue,
					     .lease = call->lsn };
	struct petal_client_message message = {
		.size = sizeof(message),
		.bytes = "",
		.queue = call->queue,
		.name = "",
	};
	const struct petal_client_message *list = &message;
	uint64_t now_ns = petal_clock_now_ns();

	if (wanted.tenant == 0) {
		opening_end(opening, call, -EINVAL, "the call names no tenant");
		return true;
	}
	call->result =
		petal_log_hands_out(&ring->log, now_ns)
			? petal_queue_apply(queue, ring->owner, wanted, now_ns)
			: -EAGAIN;
	if (call->result >= 0)
		ring_wake_node(ring);
	if (call->result != 0)
		return false;
	tie(opening, queue);
	write_receipt(opening, &whole, CLIENT_OWN, &message.receipt);
	call->messages = &list;
	opening_end(opening, call, 1, NULL);
	return true;
}

bool opening_retake(struct opening *opening, struct petal_client_call *call)
{
	return (call->flags & CLIENT_OWN) != 0 ? own(opening, call)
					       : note_leases(opening, call);
}

static bool is_for_absent(const struct petal_client_call *call)
{
	return (call->flags & CLIENT_FOR_HOLDER) != 0 &&
	       (call->reason == CLIENT_HOLDER_ABSENT ||
		call->reason == CLIENT_HOLDER_SILENT);
}

static int change_tenancy(struct opening *opening,
			  const struct petal_client_call *call,
			  struct receipt receipt)
{
	uint64_t now_ns = petal_clock_now_ns();
	struct petal_queue *queue;
	int err = 0;

	if (!opening_has_queue(opening, receipt.queue))
		return -ESTALE;
	if (!petal_log_hands_out(&opening->ring.log, now_ns))
		return -EAGAIN;
	queue = &opening->ring.log.queues[receipt.queue - 1];
	if (!petal_queue_is_tenant(queue, receipt.lease, now_ns))
		return -ESTALE;
	if (!client_is_heartbeat(call) && call->verb == PETAL_CLIENT_EXTEND)
		tie(opening, queue);
	if (is_for_absent(call))
		err = petal_queue_shorten(
			queue, receipt.lease, now_ns,
			call->reason == CLIENT_HOLDER_SILENT
				? PETAL_LASTING_SILENT_OWNER_NS
				: PETAL_LASTING_GRACE_NS);
	else if (call->verb == PETAL_CLIENT_RELEASE)
		err = petal_queue_shorten(queue, receipt.lease, now_ns, 0);
	else if ((call->flags & CLIENT_FOR_HOLDER) != 0)
		err = petal_queue_prolong(queue, receipt.lease, now_ns,
					  call->for_ns);
	else
		err = petal_queue_renew(queue, receipt.lease, now_ns,
					call->for_ns);
	ring_wake_node(&opening->ring);
	return err;
}

/* Whether a take would go against a tenancy, or speaks for one that is over. */
static bool is_fenced(const struct opening *opening,
		      const struct petal_client_call *call)
{
	const struct petal_queue *queue =
		&opening->ring.log.queues[call->queue - 1];
	uint64_t now_ns;

	if ((call->flags & CLIENT_AS_OWNER) == 0)
		return petal_queue_applicant(queue).tenant != 0;
	now_ns = petal_clock_now_ns();
	return !petal_queue_is_tenant(queue, call->lsn, now_ns) &&
	       petal_log_hands_out(&opening->ring.log, now_ns);
}

/* Returns false for a take that its owner has given up with an earlier connection. */
static bool join_round(struct opening *opening,
		       const struct petal_client_call *call)
{
	struct petal_queue *queue = &opening->ring.log.queues[call->queue - 1];
	const uint32_t *round;

	if (!client_is_owners_take(call) ||
	    !petal_queue_is_tenant(queue, call->lsn, petal_clock_now_ns()))
		return true;
	round = client_round(opening->backend.client, call);
	return petal_queue_join_round(queue,
				      round != NULL ? *round : call->index);
}

/* Extending and releasing. */

/* Whether the last memos of the epoch may have missed what this taker has just done. */
static bool is_noted(const struct opening *opening)
{
	return petal_load(&opening->ring.log.marks->is_paused, PETAL_RELAXED) ==
	       PETAL_LASTING_NOTED;
}

/* Lets the primary write the leases into the log, for the next epoch. */
static void note_change(struct opening *opening, uint32_t queue)
{
	struct petal_ring *ring = &opening->ring;

	if (petal_lasting_changed(&ring->log, queue))
		ring_wake_node(ring);
}

/* A heartbeat never succeeds, so that no front counts the lease as that of its connection. */
static int vouch(struct opening *opening, const struct petal_client_call *call,
		 const struct petal_receipt *receipt)
{
	const struct receipt fields = client_receipt_fields(receipt);
	struct petal_log *log = &opening->ring.log;
	uint64_t now_ns = petal_clock_now_ns();
	struct petal_message message;

	if (!petal_log_hands_out(log, now_ns))
		return -EAGAIN;
	if (client_receipt_is_of_queue(receipt))
		change_tenancy(opening, call, fields);
	else if (read_receipt(opening, receipt, &message) &&
		 is_authentic(opening, &fields))
		petal_lasting_vouch(log, now_ns, &message);
	return -ESRCH;
}

/* The keyed messages that a call has released. */
struct released {
	unsigned count;
	struct petal_message messages[PETAL_CLIENT_RECEIPTS_MAX];
};

static_assert(PETAL_CLIENT_RECEIPTS_MAX <= PETAL_MEMO_ENTRIES_MAX, "one note");

static int release(struct opening *opening,
		   const struct petal_client_call *call,
		   const struct petal_message *message,
		   struct released *released)
{
	bool has_key =
		(call->flags & CLIENT_FOR_HOLDER) == 0 &&
		petal_queue_key(&opening->ring.log.queues[message->queue - 1],
				message->ordinal) != 0;
	int err = petal_ring_release(&opening->ring, message, call->for_ns,
				     is_for_absent(call) ? 0 : call->reason);

	if (err == 0 && has_key)
		released->messages[released->count++] = *message;
	return err;
}

/* Without room or a majority, the release still takes effect, and a later memo notes it. */
static void note_released(struct opening *opening,
			  struct petal_client_call *call,
			  const struct released *released)
{
	if (released->count > 0 && opening_is_primary(opening))
		petal_ring_note(&opening->ring, released->messages,
				released->count, true, 0,
				&opening_record(call)->ticket.end_pos);
}

static int change_one(struct opening *opening,
		      const struct petal_client_call *call,
		      const struct petal_receipt *receipt,
		      struct released *released)
{
	bool is_for_holder = (call->flags & CLIENT_FOR_HOLDER) != 0;
	uint32_t epoch = opening->ring.log.geometry.epoch;
	struct petal_message message;
	int err;

	if (is_for_holder && call->verb == PETAL_CLIENT_RELEASE &&
	    call->lsn != epoch && client_receipt_epoch(receipt) != epoch &&
	    (call->until != CLIENT_ANY_EPOCH ||
	     client_receipt_is_of_queue(receipt)))
		return -ESTALE;
	/* A former primary's front passes a late resumption on, while the holder comes itself. */
	if (is_for_holder && call->verb == PETAL_CLIENT_EXTEND &&
	    call->lsn != epoch)
		return call->lsn == 0 ? vouch(opening, call, receipt) : -ESRCH;
	if (client_receipt_is_of_queue(receipt))
		return change_tenancy(opening, call,
				      client_receipt_fields(receipt));
	err = find_receipt(opening, call, receipt, &message);
	if (err < 0)
		return err;
	if (is_for_absent(call) &&
	    petal_queue_orphan(&opening->ring.log.queues[message.queue - 1],
			       &(struct petal_queue_lease){ message.ordinal,
							    message.lease },
			       call->reason == CLIENT_HOLDER_SILENT)) {
		ring_wake_node(&opening->ring);
		return 0;
	}
	if (call->verb == PETAL_CLIENT_RELEASE)
		return release(opening, call, &message, released);
	if (!is_for_holder)
		err = extend(opening, call, &message);
	if (err == 0)
		client_lease_until(opening->backend.client,
				   petal_clock_after_ns(petal_clock_now_ns(),
							call->for_ns));
	return err;
}

/* The next epoch knows no change after the last memos, so such a change is made there. */
static int change_lasting(struct opening *opening,
			  const struct petal_client_call *call,
			  const struct petal_receipt *receipt,
			  struct released *released)
{
	int err;

	if (call->verb == PETAL_CLIENT_EXTEND &&
	    (call->flags & CLIENT_FOR_HOLDER) != 0)
		return change_one(opening, call, receipt, released);
	if (is_noted(opening))
		return -EAGAIN;
	err = change_one(opening, call, receipt, released);
	return err == 0 && is_noted(opening) ? -EAGAIN : err;
}

/* Sets the slot of a lease from any epoch, without resuming it. Returns false if it has ended. */
static bool find_lease(const struct petal_queue *queue,
		       struct petal_message *message)
{
	uint64_t used = petal_queue_used(queue), end = petal_queue_end(queue),
		 due_ns;
	struct petal_queue_history history;
	struct petal_queue_found found;

	for (uint64_t n = 0; n <= used; n++) {
		if (petal_queue_look(queue, n == 0 ? message->ordinal : end - n,
				     &found) == -ENOENT ||
		    found.item.lsn != message->lsn ||
		    found.item.index != message->index)
			continue;
		message->ordinal = found.lease.ordinal;
		message->lease = found.lease.word;
		message->pos = found.item.pos;
		return petal_queue_tries(queue, message->ordinal, &history,
					 &due_ns) &&
		       history.holder != 0 &&
		       history.deliveries == message->redelivered + 1;
	}
	return false;
}

/* A report that finds no room is dropped, because the front repeats it. */
static void report_silence(struct opening *opening,
			   const struct petal_client_call *call)
{
	struct petal_message messages[PETAL_CLIENT_RECEIPTS_MAX];
	const struct petal_queue *queues = opening->ring.log.queues;
	unsigned count = 0;
	uint64_t end_pos;

	for (unsigned i = 0; i < call->receipt_count; i++) {
		const struct receipt fields =
			client_receipt_fields(&call->receipts[i]);
		const struct petal_message tenant = {
			.queue = fields.queue, .index = PETAL_LASTING_TENANT
		};

		if (read_receipt(opening, &call->receipts[i], &messages[count]))
			count += is_authentic(opening, &fields) &&
				 find_lease(&queues[fields.queue - 1],
					    &messages[count]);
		else if (opening_has_queue(opening, fields.queue) &&
			 petal_queue_is_tenant(&queues[fields.queue - 1],
					       fields.lease,
					       petal_clock_now_ns()))
			petal_ring_note(&opening->ring, &tenant, 1, false,
					call->for_ns, &end_pos);
	}
	if (count > 0)
		petal_ring_note(&opening->ring, messages, count, false,
				call->for_ns, &end_pos);
}

/* Whether a take would miss a message that a release has given back. */
static bool is_returning(const struct opening *opening,
			 const struct petal_client_call *call)
{
	bool waits = false;

	if (call->verb != PETAL_CLIENT_RELEASE ||
	    (call->flags & CLIENT_FIFO) == 0)
		return false;
	for (unsigned i = 0; i < call->receipt_count; i++) {
		const struct receipt fields =
			client_receipt_fields(&call->receipts[i]);

		waits |= opening_has_queue(opening, fields.queue) &&
			 petal_queue_is_returning(
				 &opening->ring.log.queues[fields.queue - 1],
				 fields.ordinal);
	}
	return waits;
}

/*
 * A client repeats a call for each receipt if a lease may have moved. So the call must change
 * nothing until the shard is known to have all its leases.
 *
 * Return: 0, PETAL_LANES_MOVED, or -EAGAIN if the primary cannot tell yet.
 */
static int check_moves(struct opening *opening,
		       const struct petal_client_call *call)
{
	struct petal_message message;
	int result = 0;

	for (unsigned i = 0;
	     opening->shard.outbox != 0 && i < call->receipt_count; i++) {
		int err;

		if (!may_have_moved(opening, call,
				    client_receipt_fields(&call->receipts[i])))
			continue;
		err = find_receipt(opening, call, &call->receipts[i], &message);
		if (err == -ESTALE)
			return PETAL_LANES_MOVED;
		if (err < 0)
			result = err;
	}
	return result;
}

bool opening_change(struct opening *opening, struct petal_client_call *call)
{
	/* A call that is tried again goes on where it has stopped. */
	uint32_t *next = &opening_record(call)->next;
	struct released released;

	if (client_is_heartbeat(call) && call->reason == CLIENT_HOLDER_SILENT) {
		report_silence(opening, call);
		opening_end(opening, call, -ESRCH, NULL);
		return true;
	}
	if (*next == 0) {
		int err = check_moves(opening, call);

		if (err == PETAL_LANES_MOVED)
			opening_end(opening, call, err, NULL);
		if (err < 0)
			return err == PETAL_LANES_MOVED;
		call->result = 0;
	}
	for (released.count = 0; *next < call->receipt_count; ++*next) {
		int err = change_lasting(opening, call, &call->receipts[*next],
					 &released);

		if (err == -EAGAIN || err == -PETAL_EUNKNOWN)
			break;
		if (err < 0)
			call->result = err;
		else
			note_change(opening, petal_receipt_queue(
						     &call->receipts[*next]));
	}
	note_released(opening, call, &released);
	if (*next < call->receipt_count)
		return false;
	if (call->verb == PETAL_CLIENT_EXTEND &&
	    (call->flags & CLIENT_FOR_HOLDER) == 0)
		return note_leases(opening, call);
	if (is_returning(opening, call))
		return false;
	if (opening_record(call)->ticket.end_pos == 0) {
		opening_end(opening, call, call->result, NULL);
		return true;
	}
	opening_record(call)->after = opening->ring.sequence;
	opening_record(call)->noted = (uint16_t)call->receipt_count;
	opening_enter_level(opening, PETAL_LEVEL_MEM2, call);
	return true;
}

/* Taking. */

/* These memos may also have the lease. Only a call reaches the next epoch then. */
static void drop_lease(struct opening *opening,
		       const struct petal_client_call *call,
		       const struct petal_message *message)
{
	struct petal_receipt receipt;

	if (is_noted(opening)) {
		write_receipt(opening, message, call->flags, &receipt);
		release_later(opening, call, &receipt);
	} else {
		petal_ring_release(&opening->ring, message,
				   client_unseen_delay_ns(call), 0);
	}
}

static int lease(struct opening *opening, const struct petal_client_call *call,
		 struct petal_message *ret_message)
{
	struct petal_ring *ring = &opening->ring;
	int err;

	/* The log would get no word of this lease before the epoch ends. */
	if (petal_load(&ring->log.marks->is_paused, PETAL_RELAXED) != 0)
		return -PETAL_EUNKNOWN;
	if (is_fenced(opening, call))
		return -EPERM;
	if (!join_round(opening, call))
		return -ETIMEDOUT;
	if ((call->flags & CLIENT_AS_OWNER) != 0)
		return petal_ring_lease(ring, call->queue,
					ring->owner | PETAL_QUEUE_TENANT,
					ret_message);
	/* A parcel may be repeated, so the next courier need not wait for this lease. */
	if (call->queue == opening->shard.outbox)
		return petal_ring_lease(ring, call->queue, ring->owner,
					ret_message);
	err = petal_ring_lease(
		ring, call->queue,
		petal_lasting_holder(&ring->log, call->queue, ring->owner,
				     (call->flags & PETAL_CLIENT_DETACHED) !=
					     0),
		ret_message);
	if (err != 0 || !is_noted(opening))
		return err;
	drop_lease(opening, call, ret_message);
	return -PETAL_EUNKNOWN;
}

/* See CLIENT_NO_NOTE. */
static void name_purge(const struct petal_log *log, uint32_t queue,
		       char name[PETAL_RING_NAME_BYTES])
{
	uint64_t lsn =
		petal_states_has(log, queue)
			? petal_load(&petal_states_of(log)
					      .head->purged_lsn[queue - 1],
				     PETAL_RELAXED)
			: 0;

	if (lsn != 0)
		snprintf(name, PETAL_RING_NAME_BYTES, "%" PRIx64, lsn);
}

/* Returns 0; -ESTALE if the lease has ended, so that the bytes may be wrong; or another error. */
static int fill(struct opening *opening, const struct petal_client_call *call,
		const struct petal_message *message, struct copy *copy)
{
	const struct petal_queue_lease held = { message->ordinal,
						message->lease };
	struct petal_ring *ring = &opening->ring;
	struct petal_queue *queue = &ring->log.queues[message->queue - 1];
	bool is_view = opening_wants_views(call);
	int err = 0;

	if (!is_view && message->length > 0)
		memcpy(copy->bytes, message->bytes, message->length);
	if (message->trace != NULL)
		copy->trace = *message->trace;
	if (!(is_view ? petal_queue_is_held(queue, &held)
		      : petal_queue_leave(queue, &held)))
		return -ESTALE;
	copy->message = (struct petal_client_message){
		.size = sizeof(copy->message),
		.bytes = is_view ? message->bytes : copy->bytes,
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
	copy->name[0] = '\0';
	if (call->until == CLIENT_NO_NOTE)
		name_purge(&ring->log, message->queue, copy->name);
	else
		err = petal_ring_message_name(ring, message, copy->name);
	if (err == 0 && call->for_ns != 0)
		err = extend(opening, call, message);
	/* The next epoch could have the lease without this extension. */
	if (err == 0 && call->for_ns != 0 && is_noted(opening))
		err = -PETAL_EUNKNOWN;
	/* This process may have been suspended since its first check. */
	return err == 0 && (call->flags & CLIENT_AS_OWNER) != 0 &&
			       is_fenced(opening, call)
		       ? -EPERM
		       : err;
}

/* The messages of one key in a take. */
struct batch {
	unsigned count; /* 0: the next message begins a batch */
	struct petal_message newest;
	/* For the whole take: what has to be visible for its states, its size, and its timers. */
	uint64_t visible_pos;
	uint64_t bytes; /* of its messages and their states */
	struct opening_timers timers;
};

/* Returns the slot of a key's oldest message, + 1; or 0. Only the keeper may look a key up. */
static uint32_t find_oldest(const struct petal_queue *queue, uint64_t key)
{
	uint64_t end = petal_queue_end(queue), oldest = UINT64_MAX;
	struct petal_queue_found found;
	uint32_t slot = 0;

	for (uint64_t at = end - petal_queue_used(queue); at != end; at++) {
		if (petal_queue_key(queue, at) != key ||
		    petal_queue_look(queue, at, &found) == -ENOENT ||
		    (found.item.lsn << 8 | found.item.index) > oldest)
			continue;
		oldest = found.item.lsn << 8 | found.item.index;
		slot = (uint32_t)(at & (queue->slot_count - 1)) + 1;
	}
	return slot;
}

static int lease_seized(struct opening *opening,
			const struct petal_client_call *call,
			struct batch *batch, struct petal_message *ret_message)
{
	const struct petal_queue *queue =
		&opening->ring.log.queues[call->queue - 1];
	struct petal_message place = { .queue = call->queue };
	uint32_t slot = UINT32_MAX;

	if (batch->count == 0)
		slot = find_oldest(queue, call->key) - 1;
	else if (!petal_keys_next(&queue->keys, (uint32_t)batch->newest.ordinal,
				  &slot))
		return 1;
	place.ordinal = slot;
	if (slot == UINT32_MAX ||
	    petal_ring_follow(&opening->ring, &place, ret_message) != 0 ||
	    ret_message->key != call->key)
		return 1;
	batch->newest = *ret_message;
	batch->count++;
	return 0;
}

static int lease_next(struct opening *opening,
		      const struct petal_client_call *call, struct batch *batch,
		      struct petal_message *ret_message)
{
	int err = 1;

	if (call->until == CLIENT_SEIZED)
		return lease_seized(opening, call, batch, ret_message);
	if (batch->count > 0 && batch->count < PETAL_QUEUE_BATCH_MAX)
		err = petal_ring_follow(&opening->ring, &batch->newest,
					ret_message);
	if (err != 0) {
		batch->count = 0;
		err = lease(opening, call, ret_message);
	}
	if (err == 0 && ret_message->key != 0 &&
	    (call->flags & CLIENT_FIFO) != 0) {
		batch->newest = *ret_message;
		batch->count++;
	}
	return err;
}

/* Leases the next message that is no timer. Returns as petal_ring_take(). */
static int lease_message(struct opening *opening,
			 const struct petal_client_call *call,
			 struct batch *batch, struct petal_message *ret_message)
{
	for (;;) {
		int err = lease_next(opening, call, batch, ret_message);

		if (err != 0 || ret_message->key != 0 ||
		    !petal_states_has(&opening->ring.log, call->queue))
			return err;
		if (ret_message->length < sizeof(ret_message->key))
			return -PETAL_ECORRUPT;
		if (!opening_add_timer(opening, &batch->timers, ret_message))
			return -PETAL_EUNKNOWN;
	}
}

/* The next takes most likely get the next slots, and the index is too large for the cache. */
static void prefetch_state(const struct opening *opening,
			   const struct petal_message *message)
{
	const struct petal_log *log = &opening->ring.log;
	const struct petal_queue *queue = &log->queues[message->queue - 1];
	const struct petal_states states = petal_states_of(log);

	if (message->ordinal + AHEAD < petal_queue_end(queue))
		petal_states_prefetch(
			&states, message->queue,
			petal_queue_key(queue, message->ordinal + AHEAD));
}

/* A take that has not asked for early messages keeps one until it has reached its level. */
static void wait_if_early(const struct opening *opening,
			  const struct petal_client_call *call,
			  const struct petal_message *message,
			  struct batch *batch)
{
	const struct petal_states_head *head =
		petal_states_of(&opening->ring.log).head;
	uint64_t early_pos = petal_load(&head->early_pos, PETAL_RELAXED);

	if (message->pos < early_pos && batch->visible_pos < early_pos &&
	    message->pos >= petal_load(&head->visible_pos, PETAL_RELAXED) &&
	    !client_takes(call, CLIENT_TAKES_EARLY))
		batch->visible_pos = early_pos;
}

/*
 * Makes the copy of a message, with its key's state. Returns as fill().
 * @first: of the message's run, whose state it shares; or NULL
 */
static int make_copy(struct opening *opening,
		     const struct petal_client_call *call,
		     const struct petal_message *message, struct batch *batch,
		     const struct copy *first, struct copy **ret_copy)
{
	bool is_view = opening_wants_views(call);
	size_t offset =
		sizeof(struct copy) +
		(is_view ? 0 : (message->length + (size_t)15) & ~(size_t)15);
	uint32_t length = 0;
	void *memory = NULL;
	int err = -ENOENT;
	struct copy *copy;
	bool has_state;

	if (petal_states_has(&opening->ring.log, call->queue)) {
		wait_if_early(opening, call, message, batch);
		prefetch_state(opening, message);
		/* The take waits until this record is at disk2. */
		if (call->queue == opening->shard.outbox &&
		    batch->visible_pos <= message->pos)
			batch->visible_pos = message->pos + 1;
		if (first == NULL)
			err = opening_read_state(opening, call->queue,
						 message->key, offset, &memory,
						 &length, &batch->visible_pos);
	}
	if (err == -EAGAIN)
		return -PETAL_EUNKNOWN;
	has_state = err == 0;
	if (err == -ENOENT)
		memory = blocks_get(&opening->blocks, offset);
	err = memory == NULL ? -ENOMEM : fill(opening, call, message, memory);
	copy = memory;
	if (err == 0 && first != NULL) {
		copy->message.state = first->message.state;
		copy->message.state_length = first->message.state_length;
	} else if (err == 0) {
		copy->message.state = has_state ? (uint8_t *)memory + offset
						: NULL;
		copy->message.state_length = length;
	}
	if (err == 0 && is_view)
		err = opening_add_view(opening, call, message, &copy->message);
	if (err != 0) {
		blocks_put(memory);
		return err;
	}
	batch->bytes += (uint64_t)message->length + copy->message.state_length;
	*ret_copy = copy;
	return 0;
}

/* Returns as petal_ring_take(). */
static int take_one(struct opening *opening,
		    const struct petal_client_call *call, struct batch *batch,
		    struct copy **ret_copy)
{
	struct petal_message message;
	int err;

	do {
		err = lease_message(opening, call, batch, &message);
		if (err != 0)
			return err;
		err = make_copy(opening, call, &message, batch, NULL, ret_copy);
		if (err == 0)
			return 0;
	} while (err == -ESTALE);
	drop_lease(opening, call, &message);
	return err;
}

static bool has_next(const struct opening *opening, const struct copy *copy)
{
	uint32_t next;

	return copy->message.key != 0 &&
	       petal_keys_next(
		       &opening->ring.log.queues[copy->message.queue - 1].keys,
		       (uint32_t)client_receipt_ordinal(&copy->message.receipt),
		       &next);
}

/* Leases up to @most messages that follow run[0], and adds them. Returns their number. */
static unsigned follow(struct opening *opening,
		       const struct petal_client_call *call,
		       struct batch *batch, struct copy **run, unsigned most)
{
	const struct receipt first =
		client_receipt_fields(&run[0]->message.receipt);
	struct petal_message newest = { .queue = first.queue,
					.ordinal = first.ordinal,
					.lease = first.lease };
	unsigned count = 0;

	while (count < most && count + 1 < PETAL_QUEUE_RUN_MAX &&
	       batch->bytes < TAKE_BYTES &&
	       petal_ring_follow(&opening->ring, &newest, &newest) == 0) {
		if (is_noted(opening) ||
		    make_copy(opening, call, &newest, batch, run[0],
			      &run[count + 1]) != 0) {
			drop_lease(opening, call, &newest);
			break;
		}
		count++;
	}
	return count;
}

/*
 * Extends the messages of a take to runs, and returns the new count. Each ready key has its first
 * message by now, and the busy ones share the room that is left. So no key waits for another's run.
 */
static unsigned add_runs(struct opening *opening,
			 const struct petal_client_call *call,
			 struct batch *batch, struct copy **copies,
			 unsigned count)
{
	struct copy *firsts[PETAL_CLIENT_TAKE_MAX];
	bool is_busy[PETAL_CLIENT_TAKE_MAX];
	unsigned room = call->most - count, busy = 0, all = 0;

	for (unsigned i = 0; i < count; i++) {
		firsts[i] = copies[i];
		is_busy[i] = has_next(opening, copies[i]);
		busy += is_busy[i];
	}
	for (unsigned i = 0; i < count; i++) {
		unsigned more = 0;

		copies[all] = firsts[i];
		if (is_busy[i]) {
			more = follow(opening, call, batch, &copies[all],
				      (room + busy - 1) / busy);
			busy--;
		}
		room -= more;
		all += 1 + more;
	}
	return all;
}

/* Keeps the messages of a take until their leases are replicated. */
static void hold_back(struct opening *opening, struct petal_client_call *call,
		      struct copy *const *copies, unsigned count)
{
	struct opening_taken *taken =
		malloc(sizeof(*taken) + count * sizeof(struct copy *));

	if (taken == NULL) {
		give_back(opening, call, copies, count);
		opening_end(opening, call, -ENOMEM, NULL);
		return;
	}
	taken->leased_ns = petal_clock_now_ns();
	taken->count = count;
	memcpy(taken->copies, copies, count * sizeof(struct copy *));
	opening_record(call)->taken = taken;
	if (!note_leases(opening, call))
		opening_enter(&opening->polled, call);
}

static bool has_ready(const struct petal_queue *queue)
{
	uint64_t end, oldest = petal_queue_oldest(queue, &end);

	return oldest != end;
}

bool opening_ends_watch(struct opening *opening, struct petal_client_call *call)
{
	const struct petal_log *log = &opening->ring.log;

	if (!opening_is_primary(opening) ||
	    petal_load(&log->marks->is_paused, PETAL_RELAXED) != 0 ||
	    !has_ready(&log->queues[call->queue - 1]))
		return false;
	opening_end(opening, call, CLIENT_HAS_MESSAGES, "");
	return true;
}

/* Returns false if the call has to wait for a message. */
static bool serve(struct opening *opening, struct petal_client_call *call)
{
	const bool is_outbox = call->queue == opening->shard.outbox;
	struct copy *copies[PETAL_CLIENT_TAKE_MAX];
	uint64_t for_ns = call->for_ns;
	struct batch batch;
	bool has_key = false;
	unsigned count = 0;
	int err = 0;

	if (call->until == CLIENT_WATCH)
		return opening_ends_watch(opening, call);
	batch.count = batch.timers.count = 0;
	batch.visible_pos = batch.bytes = batch.timers.bytes = 0;
	/* The deletion of an actor needs two messages to get on. */
	while (count < call->most &&
	       (batch.bytes < TAKE_BYTES ||
		(count < 2 && call->until == CLIENT_SEIZED)) &&
	       (err = take_one(opening, call, &batch, &copies[count])) == 0) {
		has_key |= copies[count++]->message.key != 0;
		/* A lane has only one run in flight, so a run that is cut short limits its rate. */
		if (is_outbox)
			count += follow(opening, call, &batch,
					&copies[count - 1], call->most - count);
	}
	if (err == 1 && !is_outbox && client_takes_runs(call) &&
	    (call->until == PETAL_TAKE_KEY_BATCHES ||
	     petal_states_has(&opening->ring.log, call->queue)))
		count = add_runs(opening, call, &batch, copies, count);
	if (batch.timers.count > 0 && opening_fire(opening, &batch.timers))
		opening_note_visible(opening, call);
	if (err == -PETAL_EUNKNOWN)
		opening->wants_poll = true;
	if (count == 0 && (err == 1 || err == -PETAL_EUNKNOWN))
		return false;
	if (for_ns == 0)
		for_ns = opening->ring.log.queues[call->queue - 1].lease_ns;
	client_lease_until(opening->backend.client,
			   petal_clock_after_ns(petal_clock_now_ns(), for_ns));
	note_change(opening, call->queue);
	call->result = count > 0 ? (int)count : err;
	opening_record(call)->ticket.end_pos = batch.visible_pos;
	if (has_key)
		hold_back(opening, call, copies, count);
	else
		end_with(opening, call, copies, count);
	return true;
}

/* Whether the take has to leave the messages to a client that deletes its queue. */
static bool gives_way(const struct opening *opening,
		      const struct petal_client_call *call)
{
	const struct petal_log *log = &opening->ring.log;
	uint64_t until_ns;

	if ((call->flags & CLIENT_FIFO) != 0 ||
	    !petal_states_has(log, call->queue))
		return false;
	until_ns = petal_load(
		&petal_states_of(log).head->drain_ns[call->queue - 1],
		PETAL_RELAXED);
	return until_ns != 0 &&
	       until_ns - petal_clock_now_ns() <= PETAL_STATES_DRAIN_NS;
}

/* A cancelled take waits for its timer. A lease would cost a message a try that nobody sees. */
static bool is_cancelled(struct petal_client_call *call)
{
	return client_state(call)->is_cancelled;
}

/* A front serves its takes only after the records of the step, so that petald can begin. */
void opening_begin_take(struct opening *opening, struct petal_client_call *call)
{
	struct client_list *takes = &opening->takes[call->queue - 1];

	if (opening_has_old_tags(opening, call)) {
		opening_end(opening, call, -ENXIO, NULL);
		return;
	}
	if (!opening->is_lost && is_fenced(opening, call)) {
		opening_end(opening, call, -EPERM, NULL);
		return;
	}
	if (call->until == CLIENT_SEIZED) {
		if (opening->is_lost || !serve(opening, call))
			opening_end(opening, call, 0, NULL);
		return;
	}
	if (!opening->is_lost && client_list_is_empty(takes) &&
	    client_settings(opening->backend.client)->front == NULL &&
	    !is_cancelled(call) && !gives_way(opening, call) &&
	    serve(opening, call))
		return;
	/* A take of the earlier round may wait in front of this one. */
	if (!opening->is_lost)
		join_round(opening, call);
	opening_note_visible(opening, call);
	opening->wanted |= UINT32_C(1) << (call->queue - 1);
	opening_enter(takes, call);
}

/* Returns the oldest take that may get a message, or NULL. The others are polled. */
static struct petal_client_call *next_take(struct opening *opening,
					   struct client_list *takes,
					   bool skips_watches)
{
	for (struct client_list *link = takes->next; link != takes;
	     link = link->next) {
		if (is_cancelled(client_call_of(link)))
			continue;
		if (!gives_way(opening, client_call_of(link)) &&
		    !(skips_watches &&
		      client_call_of(link)->until == CLIENT_WATCH))
			return client_call_of(link);
		opening->wants_poll = true;
	}
	return NULL;
}

/* Returns a bit for each queue whose next message would serve a take. */
static uint32_t serve_all(struct opening *opening)
{
	struct petal_u32 *told =
		&opening->ring.log.owners[opening->ring.owner].wants_early;
	uint32_t unwished = 0, early = 0;

	for (uint32_t left = opening->wanted; left != 0; left &= left - 1) {
		unsigned i = (unsigned)__builtin_ctz(left);
		struct petal_client_call *call;
		bool has_woken = false;

		/* One message must not wake all workers, so further watches end at later polls. */
		while ((call = next_take(opening, &opening->takes[i],
					 has_woken)) != NULL) {
			has_woken |= call->until == CLIENT_WATCH;
			if (!serve(opening, call))
				break;
		}
		if (client_list_is_empty(&opening->takes[i]))
			opening->wanted &= ~(UINT32_C(1) << i);
		else if (call == NULL)
			unwished |= UINT32_C(1) << i;
		else if (client_takes(call, CLIENT_TAKES_EARLY))
			early |= UINT32_C(1) << i;
	}
	if (petal_load(told, PETAL_RELAXED) != early)
		petal_store(told, early, PETAL_RELAXED);
	return opening->wanted & ~unwished;
}

bool opening_has_message(const struct opening *opening)
{
	for (uint32_t left = opening->wanted; left != 0; left &= left - 1) {
		if (has_ready(&opening->ring.log.queues[__builtin_ctz(left)]))
			return true;
	}
	return false;
}

void opening_take(struct opening *opening)
{
	struct petal_ring *ring = &opening->ring;
	struct petal_log_owner *line;
	uint32_t wished;

	if (opening->is_lost)
		return;
	wished = serve_all(opening);
	if (wished == 0 || opening_will_poll(opening))
		return;
	line = &ring->log.owners[ring->owner];
	/* With a wish, a paused primary would signal again and again. */
	if (petal_load(&ring->log.marks->is_paused, PETAL_RELAXED) != 0 ||
	    !petal_log_hands_out(&ring->log, petal_clock_now_ns()))
		opening->wants_poll = true;
	else if (petal_wants_ask(line, wished))
		serve_all(opening);
}
