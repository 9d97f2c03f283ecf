/* SPDX-License-Identifier: Apache-2.0 */
/*
 * End-to-end encryption for a client, in the format of fabric/secret.h.
 *
 * A forward is sealed once, when it starts, so every retry sends the same bytes. A take hands out
 * only messages that passed all checks. Rejected: delivering the others with an error field,
 * because a program that overlooks the field would process forged data.
 */
#include <errno.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "actors/deadletter.h"
#include "fabric/client/core/confirm.h"
#include "fabric/client/core/rewrite.h"
#include "fabric/ring/encrypted.h"
#include "fabric/secret.h"
#include "shm/clock.h"
#include "shm/error.h"

/* Another consumer may have a newer key file, so an unknown key or signer gets several tries. */
#define TRIES 5u
#define RETRY_NS PETAL_S(1)
#define REFUSAL_NS PETAL_S(30)
/* No ring accepts a longer message. */
#define LENGTH_MAX (16u << 20)

struct client_sealing {
	const struct client_features *features;
	struct sealed_queue {
		struct petal_secret *secret; /* NULL: plaintext */
		bool signs;
	} queues[PETAL_LOG_QUEUES_MAX];
	struct petal_secret_seen seen;
};

/* The sealed bytes follow the outputs. */
struct sealed_forward {
	struct client_wrap wrap;
	const struct petal_output *plain;
	struct petal_output outputs[];
};

struct opened {
	struct petal_client_message message;
	struct petal_secret_origin origin;
	alignas(16) uint8_t bytes[];
};

/* The call that disposes of a refused message. */
struct refusal {
	struct petal_client_call call;
	struct petal_receipt receipt;
	struct petal_outputs outputs;
	alignas(16) uint8_t memory[];
};

static const struct sealed_queue *find(const struct client_sealing *sealing,
				       uint32_t queue)
{
	return queue - 1 < PETAL_LOG_QUEUES_MAX &&
			       (sealing->features->forgotten >> (queue - 1) &
				1) == 0 &&
			       sealing->queues[queue - 1].secret != NULL
		       ? &sealing->queues[queue - 1]
		       : NULL;
}

/* Takes. */

static void on_refused(struct petal_client_call *call)
{
	free(CLIENT_OF(call, struct refusal, call));
}

static uint32_t dead_queue(const struct client_ring *ring)
{
	for (uint32_t i = 0; i < ring->queue_count; i++) {
		if (strcmp(ring->names[i], PETAL_SPEC_DEAD) == 0)
			return i + 1;
	}
	return 0;
}

/* Returns NULL without memory. */
static struct refusal *make_refusal(const struct petal_receipt *receipt,
				    uint32_t bytes)
{
	struct refusal *refusal = malloc(sizeof(*refusal) + bytes);

	if (refusal == NULL)
		return NULL;
	refusal->receipt = *receipt;
	refusal->call = (struct petal_client_call){
		.size = sizeof(refusal->call),
		.deadline_ns = petal_clock_now_ns() + REFUSAL_NS,
		.done = on_refused,
		.receipts = &refusal->receipt,
		.receipt_count = 1,
	};
	return refusal;
}

/* If this fails, or the ring has no place for dead letters, the message returns after its lease. */
static void refuse(struct petal_client *client,
		   const struct petal_message *message,
		   const struct petal_receipt *receipt, int reason)
{
	uint32_t bytes = message->length + 2 * PETAL_DEADLETTER_HEAD_BYTES;
	uint32_t dead = dead_queue(client_ring(client));
	struct refusal *refusal = make_refusal(receipt, bytes);
	int err = 0;

	if (refusal == NULL)
		return;
	if ((reason == -ENOKEY || reason == -EACCES) &&
	    message->redelivered + 1 < TRIES) {
		refusal->call.verb = PETAL_CLIENT_RELEASE;
		refusal->call.for_ns = RETRY_NS;
		refusal->call.reason = reason;
	} else if (dead != 0 && dead != message->queue) {
		petal_outputs_init(&refusal->outputs, refusal->memory, bytes);
		err = petal_deadletter_put(&refusal->outputs, dead, message,
					   petal_clock_realtime_ns(),
					   petal_secret_reason(reason));
		refusal->call.verb = PETAL_CLIENT_FORWARD;
		refusal->call.outputs = refusal->outputs.list;
		refusal->call.output_count = 1;
	} else {
		err = -ENOENT;
	}
	if (err < 0 || petal_client_start(client, &refusal->call) < 0)
		free(refusal);
}

/* Returns 0, or an error after client_fail(). */
static int open_one(struct petal_client *client, struct petal_secret *secret,
		    const struct petal_client_message *taken,
		    struct opened **ret_opened)
{
	const struct petal_message message = {
		.bytes = taken->bytes,
		.length = taken->length,
		.queue = taken->queue,
		.lsn = taken->lsn,
		.index = taken->index,
		.redelivered = taken->redelivered,
		.key = taken->key,
		.ends = taken->ends,
	};
	struct opened *opened = malloc(sizeof(*opened) + taken->length);
	int err;

	if (opened == NULL) {
		client_fail(client, 0, "there is no memory for a message");
		return -ENOMEM;
	}
	err = petal_secret_verify(secret, &message, opened->bytes,
				  &opened->origin);
	if (err < 0) {
		free(opened);
		if (taken->time_ns == 0)
			refuse(client, &message, &taken->receipt, err);
		client_fail(client, 0, "message %s is refused: %s", taken->name,
			    petal_secret_reason(err));
		return -EBADMSG;
	}
	opened->message = *taken;
	opened->message.bytes = opened->bytes;
	opened->message.length = opened->origin.length;
	if (opened->origin.name[0] != '\0')
		opened->message.originator = opened->origin.name;
	*ret_opened = opened;
	return 0;
}

static void on_taken(struct petal_client_call *call)
{
	const struct petal_client_message *messages[PETAL_CLIENT_TAKE_MAX];
	struct opened *opened[PETAL_CLIENT_TAKE_MAX];
	struct client_wrap *wrap = call->context;
	struct client_sealing *sealing = client_features(wrap->client)->sealing;
	uint64_t refused_key = 0;
	int count = 0, err = 0;

	for (int i = 0; i < call->result; i++) {
		/* The refused message of a batch may come again, and is then still the oldest. */
		if (refused_key != 0 && call->messages[i]->key == refused_key) {
			client_release_later(wrap->client, call,
					     &call->messages[i]->receipt,
					     petal_clock_now_ns() + REFUSAL_NS);
			continue;
		}
		err = open_one(wrap->client,
			       sealing->queues[call->queue - 1].secret,
			       call->messages[i], &opened[count]);
		if (err == 0) {
			messages[count] = &opened[count]->message;
			count++;
		} else if (call->verb == PETAL_CLIENT_READ) {
			/* A reader gets each refusal by itself, after the messages before it. */
			client_read_at(call, call->messages[i]);
			if (count == 0 && err == -EBADMSG)
				client_read_on(call, call->messages[i]);
			break;
		} else {
			refused_key = call->messages[i]->key;
		}
	}
	if (count > 0) {
		call->result = count;
		call->messages = messages;
	} else if (err < 0) {
		call->result = err;
		call->messages = NULL;
		call->why = petal_client_why(wrap->client);
	}
	client_unwrap(wrap, call);
	while (count-- > 0) {
		sodium_memzero(opened[count]->bytes,
			       opened[count]->message.length);
		free(opened[count]);
	}
	free(wrap);
}

/* Forwards. */

/*
 * Returns the queue whose key seals an output, or NULL. A worker makes its dead letters of the
 * plaintext, so the message inside a letter is sealed for the queue that it came from.
 *
 * @ret_clear: the number of bytes at the beginning that stay readable
 */
static const struct sealed_queue *key_for(const struct client_sealing *sealing,
					  const struct petal_client_call *call,
					  const struct petal_output *output,
					  uint32_t *ret_clear)
{
	const struct sealed_queue *queue = find(sealing, output->queue);
	const struct petal_message letter = { .bytes = output->bytes,
					      .length = output->length };
	struct petal_deadletter head;
	struct petal_output inner;

	*ret_clear = 0;
	if (queue != NULL || call->done == on_refused ||
	    petal_output_queue(output) != output->queue ||
	    petal_deadletter_read(&letter, &head, &inner) < 0)
		return queue;
	*ret_clear = PETAL_DEADLETTER_HEAD_BYTES;
	return find(sealing, head.queue);
}

static void seal_one(const struct sealed_queue *queue, uint32_t clear,
		     struct petal_output *output, uint8_t *to)
{
	const uint8_t *text = output->length > 0 ? output->bytes : "";
	uint32_t length = output->length - clear;

	memcpy(to, text, clear);
	petal_secret_set_id(queue->secret, output->id);
	if (queue->signs)
		petal_secret_sign(queue->secret, text + clear, length,
				  to + clear);
	else
		petal_secret_seal(queue->secret, text + clear, length,
				  to + clear);
	output->bytes = to;
	output->length += queue->signs ? PETAL_SECRET_SIGNED_BYTES
				       : PETAL_SECRET_BYTES;
}

static void on_forwarded(struct petal_client_call *call)
{
	struct sealed_forward *forward = call->context;

	call->outputs = forward->plain;
	client_unwrap(&forward->wrap, call);
	free(forward);
}

static int start_forward(struct petal_client *client,
			 const struct client_sealing *sealing,
			 struct petal_client_call *call)
{
	struct sealed_forward *forward;
	uint64_t bytes = 0;
	uint32_t clear;
	uint8_t *to;

	for (unsigned i = 0; i < call->output_count; i++) {
		if ((call->outputs[i].queue & PETAL_STATE_SET) != 0 &&
		    find(sealing, petal_output_queue(&call->outputs[i])) !=
			    NULL)
			return client_fail(
				client, -EOPNOTSUPP,
				"the state of a sealed queue would be in plaintext, "
				"expected only messages for such a queue");
		if (key_for(sealing, call, &call->outputs[i], &clear) != NULL)
			bytes += (uint64_t)call->outputs[i].length +
				 PETAL_SECRET_SIGNED_BYTES;
	}
	if (bytes == 0)
		return 0;
	if (bytes > 2 * LENGTH_MAX)
		return client_fail(client, -EMSGSIZE,
				   "the messages of the call are too long: the "
				   "ring accepts %u bytes at once",
				   petal_client_length_max(client));
	forward = malloc(sizeof(*forward) +
			 call->output_count * sizeof(forward->outputs[0]) +
			 bytes);
	if (forward == NULL)
		return client_fail(client, -ENOMEM,
				   "there is no memory to seal the messages");
	to = (uint8_t *)(forward->outputs + call->output_count);
	for (unsigned i = 0; i < call->output_count; i++) {
		const struct sealed_queue *queue =
			key_for(sealing, call, &call->outputs[i], &clear);

		forward->outputs[i] = call->outputs[i];
		if (queue == NULL)
			continue;
		seal_one(queue, clear, &forward->outputs[i], to);
		to += forward->outputs[i].length;
	}
	forward->plain = call->outputs;
	call->outputs = forward->outputs;
	client_wrap(&forward->wrap, client, call, on_forwarded);
	return 0;
}

int client_sealing_start(struct petal_client *client,
			 struct client_sealing *sealing,
			 struct petal_client_call *call)
{
	struct client_wrap *wrap;

	if (call->verb == PETAL_CLIENT_FORWARD)
		return start_forward(client, sealing, call);
	if ((call->verb != PETAL_CLIENT_TAKE &&
	     call->verb != PETAL_CLIENT_READ) ||
	    find(sealing, call->queue) == NULL)
		return 0;
	wrap = malloc(sizeof(*wrap));
	if (wrap == NULL)
		return client_fail(client, -ENOMEM,
				   "there is no memory for a call");
	client_wrap(wrap, client, call, on_taken);
	return 0;
}

/* Clients without a key. */

static bool lacks_key(const struct client_features *features, uint32_t queue)
{
	return queue - 1 < PETAL_LOG_QUEUES_MAX &&
	       ((features->encrypted & ~features->keyed) >> (queue - 1) & 1) !=
		       0;
}

int client_sealing_admit(struct petal_client *client,
			 const struct client_features *features,
			 const struct petal_client_call *call)
{
	bool is_refused = (call->verb == PETAL_CLIENT_TAKE ||
			   call->verb == PETAL_CLIENT_READ) &&
			  lacks_key(features, call->queue);

	for (unsigned i = 0;
	     call->verb == PETAL_CLIENT_FORWARD && i < call->output_count; i++)
		is_refused |= lacks_key(features, call->outputs[i].queue) &&
			      !ring_looks_sealed(call->outputs[i].bytes,
						 call->outputs[i].length);
	return is_refused ? client_fail(client, -ENOKEY, "%s",
					client_words(-ENOKEY))
			  : 0;
}

/*
 * The client may not know which queue a group follows, so any queue of the ring counts. SQS seals
 * the messages of all its rings for one name.
 */
static bool is_sealed(struct petal_client *client,
		      const struct petal_client_message *message)
{
	const struct client_ring *ring;

	if (!ring_looks_sealed(message->bytes, message->length))
		return false;
	ring = client_ring(client);
	for (uint32_t i = 0; ring != NULL && i < ring->queue_count; i++) {
		if (ring_is_sealed_for(message->bytes,
				       petal_client_ring(client),
				       ring->names[i]) ||
		    ring_is_sealed_for(message->bytes, "sqs", ring->names[i]))
			return true;
	}
	return false;
}

/* If this fails, the message returns after its lease. */
static void give_back(struct petal_client *client,
		      const struct petal_receipt *receipt)
{
	struct refusal *refusal = make_refusal(receipt, 0);

	if (refusal == NULL)
		return;
	refusal->call.verb = PETAL_CLIENT_RELEASE;
	refusal->call.reason = -ENOKEY;
	if (petal_client_start(client, &refusal->call) < 0)
		free(refusal);
}

/* The queue may have become encrypted since the last look, or its node may be too old to know. */
void client_sealing_check(struct petal_client *client,
			  struct petal_client_call *take)
{
	const uint32_t bit = UINT32_C(1) << (take->queue - 1);
	struct client_features *features;
	int plain = 0;

	if (take->messages == NULL || take->done == on_taken)
		return;
	while (plain < take->result &&
	       !is_sealed(client, take->messages[plain]))
		plain++;
	if (plain == take->result)
		return;
	features = client_features(client);
	if ((features->keyed & bit) != 0)
		return;
	features->encrypted |= bit;
	for (int i = 0; i < take->result; i++)
		give_back(client, &take->messages[i]->receipt);
	take->result =
		client_fail(client, -ENOKEY, "%s", client_words(-ENOKEY));
	take->messages = NULL;
	take->why = petal_client_why(client);
}

/* Keys. */

static int refuse_file(struct petal_client *client, const char *what,
		       const char *path, int err)
{
	const char *fault = petal_strerror(err);

	if (err == -EPERM)
		fault = "expected a file of this user or root, and chmod 600";
	else if (err == -PETAL_ECORRUPT)
		fault = "expected the lines that petal key makes";
	return client_fail(client, err, "cannot use the %s '%.200s': %s", what,
			   path, fault);
}

int petal_client_secret(struct petal_client *client, uint32_t queue,
			const char *key_file, struct petal_secret_seen *seen,
			struct petal_secret **ret_secret)
{
	struct client_features *features = client_features(client);
	const struct client_ring *ring = client_ring(client);
	const char *name;
	uint32_t followed;
	bool is_sqs;
	int err;

	if (ring != NULL && queue - 1 >= ring->queue_count)
		return client_fail(
			client, -EINVAL,
			"the ring '%s' has no queue with the number %u",
			petal_client_ring(client), queue);
	if (ring == NULL || queue > features->known_queues)
		return client_fail(client, -EAGAIN,
				   "the client has not looked at its ring yet");
	followed = features->follows[queue - 1];
	name = ring->names[(followed != 0 ? followed : queue) - 1];
	/* All queues of SQS seal for one ring name: see fabric/front/sqs/sealing.h. */
	is_sqs = strncmp(petal_client_ring(client), "sqs-", 4) == 0 &&
		 strcmp(name, "messages") == 0;
	err = petal_secret_load_named(
		key_file, is_sqs ? "sqs" : petal_client_ring(client), name,
		followed, seen, ret_secret);
	if (err < 0)
		return refuse_file(client, "key file", key_file, err);
	features->keyed |= UINT32_C(1) << (queue - 1);
	return 0;
}

static int load_signatures(struct petal_client *client,
			   const struct petal_client_keys *keys,
			   struct petal_secret *secret)
{
	int err = 0;

	if (keys->sign_file != NULL)
		err = petal_secret_identify(secret, keys->sign_file);
	if (err < 0)
		return refuse_file(client, "signing key", keys->sign_file, err);
	if (keys->signers_file != NULL)
		err = petal_secret_trust(secret, keys->signers_file);
	return err < 0 ? refuse_file(client, "file of signers",
				     keys->signers_file, err)
		       : 0;
}

int petal_client_seal(struct petal_client *client, uint32_t queue,
		      const struct petal_client_keys *keys)
{
	struct client_features *features = client_features(client);
	struct petal_secret *secret = NULL;
	struct client_sealing *sealing;
	uint32_t keyed;
	int err;

	if (keys->size < sizeof(*keys) || keys->key_file == NULL)
		return client_fail(
			client, -EINVAL,
			"the keys lack their size or their key_file");
	if (features->sealing == NULL)
		features->sealing = calloc(1, sizeof(*features->sealing));
	if (features->sealing == NULL)
		return client_fail(client, -ENOMEM,
				   "there is no memory for a key");
	sealing = features->sealing;
	sealing->features = features;
	keyed = features->keyed;
	err = petal_client_secret(client, queue, keys->key_file, &sealing->seen,
				  &secret);
	if (err == 0)
		err = load_signatures(client, keys, secret);
	if (err < 0) {
		features->keyed = keyed;
		petal_secret_free(secret);
		return err;
	}
	petal_secret_free(sealing->queues[queue - 1].secret);
	sealing->queues[queue - 1] =
		(struct sealed_queue){ secret, keys->sign_file != NULL };
	features->forgotten &= ~(UINT32_C(1) << (queue - 1));
	return 0;
}

void client_sealing_free(struct client_sealing *sealing)
{
	for (unsigned i = 0; sealing != NULL && i < PETAL_LOG_QUEUES_MAX; i++)
		petal_secret_free(sealing->queues[i].secret);
	free(sealing);
}
