/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal_client_port. A struct petal_message has no room for a receipt, so the port keeps a copy of
 * each message in a hash table, until the message is acknowledged or given back.
 *
 * The owner of a queue may read its messages after their leases have ended (actors/port.h). So a
 * redelivery reuses the earlier copy, and only a new epoch drops them all, with -ERESTART.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "actors/worker.h"
#include "fabric/client/api/kept.h"
#include "shm/clock.h"
#include "shm/mix.h"

/* The most messages from queues that the port does not own. It forgets older ones as dropped. */
#define MESSAGES_MAX 4096u
#define BUCKETS_MIN 64u
#define RECORD_BYTES 64u /* about what the ring adds to a message */
#define OWN_NS PETAL_MS(250)
/* A forward at level none has no time to wait, but a client needs the ring's answer. */
#define ANSWER_NS PETAL_MS(250)
/* A worker asks each of its queues within so many takes. */
#define DEFERRALS_MAX (2 * (1 + PETAL_WORKER_OTHERS_MAX))
/* A worker may leave this part of the longest message in its own queue. Later stages need room. */
#define OWED_SHARE 8u

struct port_queue {
	struct client_list held; /* copies that were taken as the owner */
	uint32_t epoch;          /* of those; 0: none was taken */
	bool is_owned, is_lost;
	bool is_served; /* the port has looked for its messages */
	uint64_t owed_bytes; /* of the port's own results there, less what it has taken */
};

struct client_port {
	struct client_copy **buckets;
	size_t bucket_count, count;
	struct client_list held; /* copies from other queues, oldest first */
	unsigned held_count;
	uint32_t owing;     /* bit n: queue n + 1 has had owed_bytes */
	unsigned deferrals; /* in a row */
	uint64_t pos; /* bytes taken so far, in place of the ring's positions */
	struct port_queue queues[PETAL_LOG_QUEUES_MAX];
};

/* The table. */

static struct client_copy **bucket_of(const struct client_port *port,
				      uint64_t lsn, uint32_t index)
{
	return &port->buckets[petal_mix(lsn << 8 ^ index) &
			      (port->bucket_count - 1)];
}

static void chain(struct client_port *port, struct client_copy *copy)
{
	struct client_copy **bucket =
		bucket_of(port, copy->message.lsn, copy->message.index);

	copy->next = *bucket;
	*bucket = copy;
}

/* Makes room for one more copy. */
static bool reserve(struct client_port *port)
{
	struct client_copy **old = port->buckets, **buckets;
	size_t count = port->bucket_count;

	if (port->count < count)
		return true;
	buckets = calloc(count == 0 ? BUCKETS_MIN : 2 * count,
			 sizeof(struct client_copy *));
	if (buckets == NULL)
		return false;
	port->buckets = buckets;
	port->bucket_count = count == 0 ? BUCKETS_MIN : 2 * count;
	for (size_t i = 0; i < count; i++) {
		for (struct client_copy *next, *copy = old[i]; copy != NULL;
		     copy = next) {
			next = copy->next;
			chain(port, copy);
		}
	}
	free(old);
	return true;
}

/* Returns NULL without memory. */
static struct client_port *open_port(struct petal_client *client)
{
	struct client_kept *kept = client_kept_open(client);

	if (kept == NULL)
		return NULL;
	if (kept->port == NULL &&
	    (kept->port = calloc(1, sizeof(*kept->port))) != NULL) {
		client_list_init(&kept->port->held);
		for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++)
			client_list_init(&kept->port->queues[i].held);
	}
	return kept->port != NULL && reserve(kept->port) ? kept->port : NULL;
}

void client_port_free(struct client_port *port)
{
	if (port == NULL)
		return;
	client_copies_free(&port->held);
	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++)
		client_copies_free(&port->queues[i].held);
	free(port->buckets);
	free(port);
}

/* The field "lease" of a port's message has the end of its receipt, which is a hash. */
static uint64_t lease_of(const struct petal_client_message *message)
{
	uint64_t lease;

	memcpy(&lease,
	       message->receipt.opaque + PETAL_RECEIPT_BYTES - sizeof(lease),
	       sizeof(lease));
	return lease;
}

static bool is_copy_of(const struct client_copy *copy,
		       const struct petal_message *message)
{
	return copy->message.lsn == message->lsn &&
	       lease_of(&copy->message) == message->lease;
}

static struct client_copy *find_held(struct petal_client *client,
				     const struct petal_message *message)
{
	const struct client_kept *kept = client_kept(client);
	struct client_copy *copy;

	if (kept == NULL || kept->port == NULL || kept->port->count == 0)
		return NULL;
	copy = *bucket_of(kept->port, message->lsn, message->index);
	while (copy != NULL && !is_copy_of(copy, message))
		copy = copy->next;
	return copy;
}

const struct petal_client_message *
petal_client_port_message(const struct petal_client *client,
			  const struct petal_message *message)
{
	struct client_kept *kept = client_kept(client);
	const struct client_copy *copy =
		find_held((struct petal_client *)client, message);

	if (copy != NULL || kept == NULL)
		return copy == NULL ? NULL : &copy->message;
	for (struct client_list *link = kept->taken.previous;
	     link != &kept->taken; link = link->previous) {
		if (is_copy_of(client_copy_of(link), message))
			return &client_copy_of(link)->message;
	}
	return NULL;
}

/* The next take that gets a message frees the copy. */
static void let_go(struct petal_client *client, struct client_copy *copy)
{
	struct client_kept *kept = client_kept(client);
	struct client_copy **place;

	if (copy == NULL)
		return;
	place = bucket_of(kept->port, copy->message.lsn, copy->message.index);
	while (*place != copy)
		place = &(*place)->next;
	*place = copy->next;
	client_list_move(&kept->taken, &copy->link);
	kept->port->count--;
	kept->port->held_count -= !copy->is_owned;
}

/* Gives the new lease to an owner's earlier copy of the same message. Returns that, or NULL. */
static struct client_copy *renew(const struct client_port *port,
				 const struct petal_client_message *message)
{
	struct client_copy *copy =
		*bucket_of(port, message->lsn, message->index);

	for (; copy != NULL; copy = copy->next) {
		struct petal_client_message *old = &copy->message;

		if (!copy->is_owned || old->queue != message->queue ||
		    old->lsn != message->lsn ||
		    client_receipt_ordinal(&old->receipt) !=
			    client_receipt_ordinal(&message->receipt))
			continue;
		old->receipt = message->receipt;
		old->redelivered = message->redelivered;
		old->ends = message->ends;
		break;
	}
	return copy;
}

static struct client_copy *hold(struct petal_client *client,
				struct client_port *port,
				struct port_queue *queue,
				struct client_copy *copy)
{
	struct client_copy *old = queue->is_owned ? renew(port, &copy->message)
						  : NULL;

	if (old != NULL)
		return old;
	copy->is_owned = queue->is_owned;
	copy->pos = port->pos;
	port->pos += copy->message.length + RECORD_BYTES;
	chain(port, copy);
	port->count++;
	client_list_move(copy->is_owned ? &queue->held : &port->held,
			 &copy->link);
	if (!copy->is_owned && ++port->held_count > MESSAGES_MAX)
		let_go(client, client_copy_of(port->held.next));
	return copy;
}

/* Ownership. */

static uint64_t patience(void)
{
	return petal_clock_now_ns() + PETAL_NODE_REQUEST_NS;
}

static int release(struct petal_client *client, const struct client_copy *copy,
		   uint64_t after_ns, int reason)
{
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_RELEASE,
		.deadline_ns = patience(),
		.receipts = &copy->message.receipt,
		.receipt_count = 1,
		.for_ns = after_ns,
		.reason = reason,
	};

	return petal_client_run(client, &call);
}

/* Returns whether @copy is the first of a new epoch. The owner then has to begin again. */
static bool begins_epoch(struct petal_client *client, struct port_queue *queue,
			 const struct client_copy *copy)
{
	uint32_t before = queue->epoch;

	queue->epoch = client_receipt_epoch(&copy->message.receipt);
	if (before == 0 || before == queue->epoch)
		return false;
	release(client, copy, 0, 0);
	while (!client_list_is_empty(&queue->held))
		let_go(client, client_copy_of(queue->held.next));
	return true;
}

/* An entity that kept one of its two queues would block its successor, which has the other. */
static int lose_all(struct petal_client *client, struct client_port *port)
{
	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		struct port_queue *queue = &port->queues[i];

		if (queue->is_owned && !queue->is_lost)
			petal_client_disown(client, i + 1, patience());
		queue->is_lost = queue->is_owned;
	}
	return client_fail(client, -EPERM,
			   "the client has lost the ownership of a queue");
}

int client_port_own(struct petal_client *self, uint32_t queue, uint64_t for_ns)
{
	struct client_port *port = open_port(self);
	uint64_t end_ns = patience();
	int err;

	if (port == NULL)
		return -ENOMEM;
	for_ns = MAX(for_ns, client_ownership_term(
				     client_features(self)->ownership, queue));
	do
		err = petal_client_own(self, queue, for_ns,
				       petal_clock_now_ns() + OWN_NS);
	while (err == -ETIMEDOUT && !petal_clock_has_come(end_ns));
	if (err == 0) {
		port->queues[queue - 1].is_owned = true;
		port->queues[queue - 1].is_lost = false;
	}
	/* A standby goes on waiting while the ring is away. */
	return err == -EINTR || err == -ETIMEDOUT ? -EBUSY : err;
}

static int port_own(void *self, uint32_t queue)
{
	return client_port_own(self, queue, 0);
}

/* Messages. */

static struct petal_message message_of(const struct client_copy *copy)
{
	const struct petal_client_message *message = &copy->message;

	return (struct petal_message){
		.bytes = message->bytes,
		.length = message->length,
		.queue = message->queue,
		.lsn = message->lsn,
		.pos = copy->pos,
		.index = message->index,
		.redelivered = message->redelivered,
		.ordinal = client_receipt_ordinal(&message->receipt),
		.lease = lease_of(message),
		.trace = message->trace,
		.key = message->key,
		.lapse_ns = message->lapse_ns,
		.ends = message->ends,
	};
}

/*
 * The ring lets results pass into a queue that their worker serves itself. So that they do not pile
 * up there, the other queues look empty while the worker is far behind with them.
 */
static bool defers(struct petal_client *client, struct client_port *port,
		   const struct port_queue *wanted)
{
	struct port_queue *most = NULL;
	/* A ring that sizes itself takes longer messages than its full size does. */
	uint64_t most_bytes = MIN(petal_client_length_max(client),
				  PETAL_SPEC_DATA_BYTES / 4) /
			      OWED_SHARE;

	for (uint32_t left = port->owing; left != 0; left &= left - 1) {
		struct port_queue *queue = &port->queues[__builtin_ctz(left)];

		if (queue->is_served && queue->owed_bytes > most_bytes) {
			most = queue;
			most_bytes = queue->owed_bytes;
		}
	}
	if (most != NULL && most != wanted &&
	    ++port->deferrals <= DEFERRALS_MAX)
		return true;
	if (most != NULL && most != wanted) {
		most->is_served = false;
		most->owed_bytes = 0;
	}
	port->deferrals = 0;
	return false;
}

static void owe(struct client_port *port, uint32_t from,
		const struct petal_output *outputs, unsigned count)
{
	for (unsigned i = 0; i < count; i++) {
		uint32_t at = outputs[i].queue - 1;

		/* A queue that only feeds itself must not starve the others. */
		if (at >= PETAL_LOG_QUEUES_MAX ||
		    (outputs[i].queue == from && (port->owing >> at & 1) == 0))
			continue;
		port->queues[at].owed_bytes += outputs[i].length + RECORD_BYTES;
		port->owing |= UINT32_C(1) << at;
	}
}

static int port_take(void *self, uint32_t number, uint64_t deadline_ns,
		     struct petal_message *ret_message)
{
	struct client_port *port = open_port(self);
	const struct petal_client_message *message;
	struct port_queue *queue;
	struct client_copy *copy;
	int count;

	if (port == NULL || number - 1 >= PETAL_LOG_QUEUES_MAX)
		return port == NULL ? -ENOMEM : -EINVAL;
	queue = &port->queues[number - 1];
	if (queue->is_lost)
		return -EPERM;
	/* An owner's state depends on the whole queue, so that must never look empty. */
	if (!queue->is_owned && defers(self, port, queue))
		return 1;
	count = petal_client_take(self, number, 1, deadline_ns, &message);
	queue->is_served = true;
	queue->owed_bytes -=
		count > 0 && queue->owed_bytes > message->length + RECORD_BYTES
			? message->length + RECORD_BYTES
			: queue->owed_bytes;
	/* A worker goes on waiting while the ring is away, and after a refused message. */
	if (count == 0 || count == -EINTR || count == -ETIMEDOUT ||
	    count == -EBADMSG)
		return 1;
	if (count < 0)
		return count == -EPERM && queue->is_owned ? lose_all(self, port)
							  : count;
	copy = client_copy_of(client_kept(self)->taken.next);
	if (queue->is_owned && begins_epoch(self, queue, copy))
		return -ERESTART;
	*ret_message = message_of(hold(self, port, queue, copy));
	return 0;
}

int client_port_receipts(struct petal_client *client,
			 const struct petal_message *inputs, unsigned count,
			 struct petal_receipt *ret_receipts)
{
	if (count > PETAL_CLIENT_RECEIPTS_MAX)
		return -EMSGSIZE;
	for (unsigned i = 0; i < count; i++) {
		const struct client_copy *copy = find_held(client, &inputs[i]);

		if (copy == NULL)
			return -ESTALE;
		ret_receipts[i] = copy->message.receipt;
	}
	return 0;
}

void client_port_end(struct petal_client *client,
		     const struct petal_message *inputs, unsigned count,
		     int result)
{
	for (unsigned i = 0; i < count; i++) {
		struct client_copy *copy = find_held(client, &inputs[i]);

		/* If one of several leases has ended, the others may be in force. */
		if (copy != NULL &&
		    (result == 0 ||
		     (result == -ESTALE && count == 1 && !copy->is_owned)))
			let_go(client, copy);
	}
}

static int port_forward(void *self, const struct petal_message *inputs,
			unsigned input_count,
			const struct petal_output *outputs,
			unsigned output_count, enum petal_level level,
			uint64_t deadline_ns)
{
	struct petal_receipt receipts[PETAL_CLIENT_RECEIPTS_MAX];
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_FORWARD,
		.deadline_ns = deadline_ns,
		.receipts = receipts,
		.receipt_count = input_count,
		.outputs = outputs,
		.output_count = output_count,
		.level = level,
	};
	struct petal_output letter;
	int err;

	if (output_count == 1 && outputs->queue == PETAL_PORT_DEAD) {
		err = petal_client_queue(self, PETAL_SPEC_DEAD);
		if (err < 0)
			return err == -ENOENT ? -EINVAL : err;
		letter = *outputs;
		letter.queue = (uint32_t)err;
		call.outputs = outputs = &letter;
	}
	err = client_port_receipts(self, inputs, input_count, receipts);
	if (err < 0)
		return err;
	if (level == PETAL_LEVEL_NONE && deadline_ns == 0)
		call.deadline_ns = petal_clock_now_ns() + ANSWER_NS;
	if (level == PETAL_LEVEL_NONE || level == PETAL_LEVEL_HELD)
		call.level = PETAL_LEVEL_LOCAL;
	err = petal_client_run(self, &call);
	if (err == 0 && input_count > 0)
		owe(client_kept(self)->port, inputs[0].queue, outputs,
		    output_count);
	client_port_end(self, inputs, input_count, err);
	return err == -EINTR ? -EAGAIN : err;
}

static int port_release(void *self, const struct petal_message *message,
			uint64_t after_ns, int reason)
{
	struct client_copy *copy = find_held(self, message);
	int err;

	if (copy == NULL)
		return -ESTALE;
	err = release(self, copy, after_ns, reason);
	let_go(self, copy);
	/* A ring that cannot be reached ends the lease by itself. */
	return err == -ETIMEDOUT ? -ESTALE : err;
}

const struct petal_port petal_client_port = {
	.take = port_take,
	.forward = port_forward,
	.release = port_release,
	.own = port_own,
};
