/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The store of durable actors in a cluster (actors/durable/store.h), on one client.
 *
 * A call whose queues are known goes straight to the client. The others wait in order, while one
 * setup call at a time looks at the ring, creates it, or adds a queue:
 *
 *    look --> start the calls that can go --> create what the first other one lacks --> look ...
 *
 * Other programs do the same at the same time, so a refusal counts only if it persists.
 *
 * A kind may be deleted, and another one may get its number. The store then forgets the name, and
 * cancels its takes. The ring refuses late calls for a deleted queue (tags.h). Such a take ends as
 * if it had been cancelled, and the others wait again.
 *
 * A restore replaces the ring. A caller's store then ends all its calls with -EIDRM, and opens a
 * new client in the same loop for later ones. A worker stops, because its turns are void.
 *
 * A handler may keep the program's thread for long. The pump (pump.h) then completes the worker's
 * commits, extensions and releases, and lets the worker tend its leases. It calls no callback, but
 * keeps all answers for the next step.
 * After STORE_SLOW_NS, it also ends the worker's takes, so that other workers get their messages.
 */
#include "fabric/actors.h"

#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "actors/deadletter.h"
#include "actors/durable/blocks.h"
#include "actors/durable/store.h"
#include "fabric/client/core/confirm.h"
#include "fabric/client/api/memory.h"
#include "fabric/client/core/private.h"
#include "fabric/client/api/pump.h"
#include "fabric/client/shards/shards.h"
#include "fabric/client/core/tags.h"
#include "fabric/log/hash_slots.h"
#include "fabric/log/states.h"
#include "fabric/ring/pass.h"
#include "shm/error.h"

#define PAUSE_NS PETAL_MS(40)
#define REQUEST_NS PETAL_S(10)
#define REFUSALS_MAX 5u
#define LEASE_MS "2200"
#define RETRY_BYTES 160u /* of the request for STORE_RETRY */

static_assert(PETAL_MS(2200) == STORE_LEASE_NS + 2 * STORE_MARGIN_NS,
	      "the takes of a usual worker have the lease of their queue");

static_assert(sizeof(struct store_receipt) == PETAL_RECEIPT_BYTES &&
		      STORE_RECEIPTS_MAX == PETAL_CLIENT_RECEIPTS_MAX &&
		      STORE_OUTPUTS_MAX == PETAL_CLIENT_OUTPUTS_MAX &&
		      STORE_QUEUES_MAX == PETAL_LOG_QUEUES_MAX &&
		      STORE_SHARDS_MAX == PETAL_LANES &&
		      STORE_BRIEF_NS == PETAL_STATES_BRIEF_NS &&
		      STORE_SHORT_BYTES == PETAL_STATES_SHORT_BYTES,
	      "the store has the limits of a client");

enum stage { WAITING, CANCELLED, STARTED, REFUSED };

struct queue {
	char name[STORE_QUEUE_BYTES]; /* "": it was deleted */
	bool has_state;
	bool has_values; /* at the last look */
	bool is_addressed; /* a missing kind: a message is for it, and must not create it */
	uint32_t tag;
};

/* A copy of an item that the pump has received. */
struct kept_item {
	STAILQ_ENTRY(kept_item) link;
	const struct store_call *call;
	uint64_t until_ns; /* the end of its lease, if it has one */
	struct store_item item;
	struct petal_trace trace;
	uint8_t bytes[];
};

struct cluster {
	struct store store;
	struct petal_client *client;
	bool is_outdated; /* the client's ring was replaced, so calls wait for a new client */
	uint64_t data_bytes;
	struct client_timer alarm;
	struct client_watch bell;
	bool has_news; /* a call has ended, or the bell has rung */

	struct client_pump pump;
	bool is_pumping;
	uint64_t pumped_ns; /* the pump's first step since that of the program; 0: none */
	bool may_hold_takes; /* handlers may be running, and the pump has not ended the takes */
	bool is_worker;  /* a take has got a message */
	unsigned urgent; /* errands */
	STAILQ_HEAD(, kept_item)
	kept;            /* in the order of their calls in @refused */
	char waits[512]; /* a copy, which the pump does not change */

	struct blocks errands;
	struct store_calls waiting, refused, takes;
	struct queue queues[STORE_QUEUES_MAX];
	unsigned queue_count; /* 0: there is no ring, or none is known */
	uint32_t epoch;       /* of these queues */
	unsigned deletions;   /* that were noticed */
	uint64_t map; /* of the shards, as the program's thread has last seen it */

	struct petal_client_call setup;
	bool is_setting_up;
	bool awaits_ring; /* or a kind: the last look found none, and no call may create it */
	bool doubts_limit; /* commits wait for the next look */
	uint64_t looks;    /* that have begun */
	uint64_t pause_ns; /* no setup begins before this time */
	char *request;
	struct store_call *drop; /* that the request is for; NULL: none */
	struct queue wanted;     /* by the request */
	unsigned refusals;       /* in a row */
	int refusal;             /* the last one */
	char why[512];           /* of the last refusal; "": none */
};

struct errand {
	struct petal_client_call call;
	struct cluster *cluster;
	unsigned deletions; /* at its start */
	bool is_urgent;     /* it must not wait for the end of a handler */
	struct petal_output outputs[]; /* or the request of a retry */
};

static struct cluster *cluster_of(struct store *store)
{
	return CLIENT_OF(store, struct cluster, store);
}

/* The pump. */

static bool has_urgent_calls(const struct cluster *cluster)
{
	return cluster->urgent > 0 || !TAILQ_EMPTY(&cluster->waiting) ||
	       client_is_releasing(cluster->client);
}

static uint64_t tend_ns(const struct cluster *cluster)
{
	return cluster->store.tend != NULL ? cluster->store.tend_ns
					   : PETAL_CLOCK_NEVER;
}

static bool needs_pump(const struct cluster *cluster)
{
	return cluster->is_worker && (cluster->may_hold_takes ||
				      tend_ns(cluster) != PETAL_CLOCK_NEVER ||
				      has_urgent_calls(cluster));
}

static struct cluster *enter(struct store *store)
{
	client_pump_enter(&cluster_of(store)->pump);
	return cluster_of(store);
}

static void leave(struct cluster *cluster)
{
	client_pump_leave(&cluster->pump, needs_pump(cluster));
}

static void cluster_lock(struct store *store)
{
	enter(store);
}

static void cluster_unlock(struct store *store)
{
	leave(cluster_of(store));
}

static void make_urgent(struct errand *errand)
{
	errand->cluster->urgent += !errand->is_urgent;
	errand->is_urgent = true;
}

static void free_errand(struct errand *errand)
{
	errand->cluster->urgent -= errand->is_urgent;
	blocks_put(errand);
}

/* Passes an item to its call, or keeps it for the next step. Returns false without memory. */
static bool deliver(struct cluster *cluster, struct store_call *call,
		    const struct store_item *item)
{
	struct kept_item *kept;

	if (!cluster->is_pumping) {
		call->each(call, item);
		return true;
	}
	kept = malloc(sizeof(*kept) + item->value_length +
		      item->message.length);
	if (kept == NULL)
		return false;
	*kept = (struct kept_item){ .call = call,
				    .until_ns = PETAL_CLOCK_NEVER,
				    .item = *item };
	if (call->verb == STORE_TAKE && call->for_ns != 0)
		kept->until_ns = petal_clock_now_ns() + call->for_ns;
	if (item->value != NULL)
		kept->item.value =
			memcpy(kept->bytes, item->value, item->value_length);
	if (item->message.bytes != NULL)
		kept->item.message.bytes =
			memcpy(kept->bytes + item->value_length,
			       item->message.bytes, item->message.length);
	if (item->message.trace != NULL) {
		kept->trace = *item->message.trace;
		kept->item.message.trace = &kept->trace;
	}
	STAILQ_INSERT_TAIL(&cluster->kept, kept, link);
	return true;
}

/* Returns @result, less the messages whose leases have ended meanwhile. */
static int deliver_kept(struct cluster *cluster, struct store_call *call,
			int result)
{
	struct kept_item *kept;
	bool is_late = false;

	while ((kept = STAILQ_FIRST(&cluster->kept)) != NULL &&
	       kept->call == call) {
		STAILQ_REMOVE_HEAD(&cluster->kept, link);
		/* The rest of a run is of no use without its first message. */
		is_late |= petal_clock_now_ns() >= kept->until_ns;
		if (!is_late)
			call->each(call, &kept->item);
		else if (result > 0)
			result--;
		free(kept);
	}
	return result;
}

/* Calls. */

/* The next step ends the call, which must be in no list. */
__attribute__((format(printf, 4, 5))) static void
refuse(struct cluster *cluster, struct store_call *call, int result,
       const char *format, ...)
{
	va_list arguments;
	char *why;

	va_start(arguments, format);
	call->own = vasprintf(&why, format, arguments) < 0 ? NULL : why;
	va_end(arguments);
	call->word = (uint64_t)-result;
	call->stage = REFUSED;
	if (call == cluster->drop)
		cluster->drop = NULL;
	TAILQ_INSERT_TAIL(&cluster->refused, call, link);
}

static void end_refused(struct cluster *cluster)
{
	struct store_call *call;

	while ((call = TAILQ_FIRST(&cluster->refused)) != NULL) {
		int result = -(int)call->word;
		char *why = call->own;

		TAILQ_REMOVE(&cluster->refused, call, link);
		cluster->has_news = true;
		call->done(call, deliver_kept(cluster, call, result),
			   why != NULL ? why : petal_strerror(result));
		free(why);
	}
}

static void fail_waiting(struct cluster *cluster, int err, const char *why)
{
	struct store_call *call;

	while ((call = TAILQ_FIRST(&cluster->waiting)) != NULL) {
		TAILQ_REMOVE(&cluster->waiting, call, link);
		refuse(cluster, call, err, "%s", why);
	}
}

static bool is_passing(int err)
{
	return err == -EAGAIN || err == -ETIMEDOUT || err == -EEXIST ||
	       err == -ENOENT || err == -EBUSY || err == -ESTALE ||
	       err == -PETAL_ENOTPRIMARY || err == -PETAL_EUNKNOWN;
}

/* A replaced ring. */

/* Returns whether a call that has ended belongs to an outdated client. */
static bool notice_replacement(struct cluster *cluster,
			       struct petal_client_call *own)
{
	if (own->result == -EIDRM && !cluster->store.has_kinds &&
	    !cluster->is_outdated) {
		cluster->is_outdated = true;
		cluster->queue_count = 0;
		fail_waiting(cluster, -EIDRM, own->why);
	}
	if (cluster->is_outdated && own->result == -ECANCELED) {
		own->result = -EIDRM;
		own->why = client_words(-EIDRM);
	}
	return cluster->is_outdated;
}

static void renew_client(struct cluster *cluster)
{
	struct petal_client *old = cluster->client, *client;
	int err = petal_client_open_beside(old, petal_client_ring(old), 0,
					   &client);

	if (err < 0) {
		fail_waiting(cluster, err, petal_strerror(err));
		petal_client_close(client);
		return;
	}
	/* The program sets the alarm again after its step. */
	client_timer(old, &cluster->alarm, PETAL_CLOCK_NEVER);
	cluster->bell.client = cluster->client = client;
	petal_client_close(old);
	cluster->is_outdated = false;
	cluster->epoch = cluster->refusals = 0;
	cluster->why[0] = 0;
}

/* Deleted queues. */

static void forget_queue(struct cluster *cluster, unsigned i)
{
	struct store_call *call;

	if (cluster->queues[i].name[0] == 0)
		return;
	cluster->queues[i].name[0] = 0;
	cluster->deletions++;
	TAILQ_FOREACH(call, &cluster->takes, link)
	{
		struct errand *errand = call->own;

		if (errand->call.queue == i + 1)
			petal_client_cancel(cluster->client, &errand->call);
	}
}

static void follow_epoch(struct cluster *cluster)
{
	const struct client_ring *ring = client_ring(cluster->client);

	if (ring == NULL || cluster->is_outdated ||
	    ring->epoch <= cluster->epoch)
		return;
	cluster->epoch = ring->epoch;
	for (unsigned i = 0; i < cluster->queue_count; i++) {
		if (strcmp(cluster->queues[i].name, ring->names[i]) != 0)
			forget_queue(cluster, i);
	}
}

static unsigned count_splits(uint64_t map)
{
	return (unsigned)__builtin_popcountll(map | 1) - 1;
}

/* The program reads the map without the lock, so the pump leaves it alone. */
static void follow_map(struct cluster *cluster)
{
	const uint64_t map = client_map(cluster->client);

	if (map == cluster->map || cluster->is_pumping)
		return;
	cluster->map = map;
	cluster->store.splits = count_splits(map);
}

static unsigned cluster_shard_of(const struct store *store, uint64_t key)
{
	return petal_lanes_find(cluster_of((struct store *)store)->map,
				petal_lane(key))
		.first;
}

/* The call is older than those that have never left the list. */
static void wait_again(struct cluster *cluster, struct store_call *call,
		       bool is_cancelled)
{
	struct store_call *next = TAILQ_FIRST(&cluster->waiting);

	while (next != NULL && next->own == cluster)
		next = TAILQ_NEXT(next, link);
	call->own = cluster;
	call->stage = is_cancelled ? CANCELLED : WAITING;
	call->word = cluster->looks;
	if (next != NULL)
		TAILQ_INSERT_BEFORE(next, call, link);
	else
		TAILQ_INSERT_TAIL(&cluster->waiting, call, link);
}

/* A front checks the rights before the tags, and so for the name that a number has now. */
static bool has_missed_deletion(const struct errand *errand)
{
	return errand->call.result == -ENXIO ||
	       (errand->call.result == -EACCES &&
		errand->deletions != errand->cluster->deletions);
}

/* Answers. */

/* Other workers get the messages of a cancelled take, without waiting for the handler. */
static void release_taken(struct cluster *cluster,
			  struct petal_client_call *take)
{
	while (take->result > 0)
		client_release_later(cluster->client, take,
				     &take->messages[--take->result]->receipt,
				     petal_clock_now_ns() + REQUEST_NS);
}

/*
 * A retry goes from shard to shard, and its key is the first lane of the present one. Returns
 * whether it has another request to make.
 */
static bool retries_on(struct cluster *cluster, struct store_call *call,
		       struct petal_client_call *own)
{
	char ring[PETAL_QUEUE_NAME_BYTES];
	const char *next;
	json_t *answer;

	if (own->result < 0) {
		cluster->pause_ns = petal_clock_now_ns() + PAUSE_NS;
		return is_passing(own->result);
	}
	answer = json_loads(own->answer, 0, NULL);
	next = json_string_value(json_object_get(answer, "next_shard"));
	call->key = next == NULL || strchr(petal_client_ring(cluster->client),
					   '.') != NULL
			    ? 0
			    : petal_lanes_ring(next, ring);
	own->result = json_object_get(answer, "retried") != NULL ? 0
								 : -EOPNOTSUPP;
	own->why = "the ring's primary runs a release before 0.6.0";
	json_decref(answer);
	return own->result == 0 && call->key != 0;
}

static void on_done(struct petal_client_call *own)
{
	struct errand *errand = CLIENT_OF(own, struct errand, call);
	struct cluster *cluster = errand->cluster;
	struct store_call *call = own->context;

	cluster->has_news = true;
	if (call->verb == STORE_TAKE) {
		TAILQ_REMOVE(&cluster->takes, call, link);
		cluster->is_worker |= own->result > 0;
		if (cluster->is_pumping && client_state(own)->is_cancelled)
			release_taken(cluster, own);
	}
	follow_epoch(cluster);
	if (call->verb == STORE_TAKE && own->result == -ENXIO) {
		if (cluster->queues[own->queue - 1].tag ==
		    (uint32_t)own->reason)
			forget_queue(cluster, own->queue - 1);
		own->result = 0;
	}
	if (!notice_replacement(cluster, own) &&
	    (has_missed_deletion(errand) ||
	     (call->verb == STORE_RETRY && retries_on(cluster, call, own)))) {
		wait_again(cluster, call, client_state(own)->is_cancelled);
		free_errand(errand);
		return;
	}
	for (int i = 0; call->verb != STORE_FATE && i < own->result; i++) {
		const struct petal_client_message *message = own->messages[i];
		struct store_item item = {
			.message = {
				.bytes = message->bytes,
				.length = message->length,
				.queue = message->queue,
				.lsn = message->lsn,
				.index = message->index,
				.redelivered = message->redelivered,
				.trace = message->trace,
				.key = message->key,
				.ends = message->ends,
			},
			.value = message->state,
			.value_length = message->state_length,
			.shard = client_receipt_shard(&message->receipt) % PETAL_LANES,
		};

		if (own->until == CLIENT_NO_NOTE && message->name[0] != '\0')
			item.purge = strtoull(message->name, NULL, 16);
		memcpy(&item.receipt, &message->receipt, sizeof(item.receipt));
		if (!deliver(cluster, call, &item)) {
			own->result = -ENOMEM;
			own->why = "there is no memory for an answer";
		}
	}
	if (call->verb == STORE_SCAN)
		call->key = own->cursor;
	if (call->verb == STORE_FATE && own->result > 0)
		own->result = own->result == PETAL_FATE_DONE;
	if (call->verb == STORE_COMMIT) {
		call->lsn = own->lsn;
		call->index = own->index;
		call->splits = count_splits(client_map(cluster->client));
	}
	if (cluster->is_pumping)
		refuse(cluster, call, own->result, "%s",
		       own->why != NULL ? own->why : "");
	else
		call->done(call, own->result, own->why);
	free_errand(errand);
}

/* Returns the number of a queue; 0 if it is missing, or -1 if it is of the other sort. */
static int number_of(const struct cluster *cluster, const char *name,
		     bool has_state, struct queue *ret_lacked)
{
	int number = 0;

	for (unsigned i = 0; number == 0 && i < cluster->queue_count; i++) {
		if (cluster->queues[i].name[0] == name[0] &&
		    strcmp(cluster->queues[i].name, name) == 0)
			number = cluster->queues[i].has_state == has_state
					 ? (int)i + 1
					 : -1;
	}
	if (number <= 0) {
		memmove(ret_lacked->name, name, strlen(name) + 1);
		ret_lacked->has_state = has_state;
		ret_lacked->is_addressed = false;
	}
	return number;
}

/* A take with the queue's own lease time needs no extension of each message. */
static uint64_t time_of(const struct cluster *cluster,
			const struct store_call *call, int number)
{
	const struct client_ring *ring = client_ring(cluster->client);

	return call->verb == STORE_TAKE && number > 0 && ring != NULL &&
			       ring->lease_ns[number - 1] == call->for_ns
		       ? 0
		       : call->for_ns;
}

static uint32_t tag_of(const struct cluster *cluster, int number)
{
	return number > 0 ? cluster->queues[number - 1].tag : 0;
}

static uint32_t index_of(const struct store_call *call)
{
	if (call->home != 0)
		return CLIENT_LANE(petal_lane(call->home));
	if (call->verb != STORE_TAKE)
		return call->verb == STORE_FATE ? call->index : 0;
	return (call->wants_runs ? CLIENT_TAKES_RUNS : 0) |
	       (call->is_early ? CLIENT_TAKES_EARLY : 0);
}

/* The names of a ring and of its queues need no escapes. */
static const char *write_retry(const struct cluster *cluster,
			       const struct store_call *call,
			       char to[RETRY_BYTES])
{
	char name[PETAL_QUEUE_NAME_BYTES];

	petal_lanes_name(petal_client_ring(cluster->client),
			 (unsigned)call->key, name);
	snprintf(
		to, RETRY_BYTES,
		"{\"op\":\"queue-keys\",\"name\":\"%s\",\"queue\":\"%s\",\"retry_reason\":%d}",
		name, call->queue, STORE_AWAITS_CODE);
	return to;
}

/* Returns as number_of(), for all queues of the call. */
static int translate(const struct cluster *cluster, struct store_call *call,
		     struct errand *errand, struct queue *ret_lacked)
{
	static const enum petal_client_verb verbs[] = {
		[STORE_TAKE] = PETAL_CLIENT_TAKE,
		[STORE_COMMIT] = PETAL_CLIENT_FORWARD,
		[STORE_EXTEND] = PETAL_CLIENT_EXTEND,
		[STORE_RELEASE] = PETAL_CLIENT_RELEASE,
		[STORE_GET] = PETAL_CLIENT_GET,
		[STORE_AWAIT] = PETAL_CLIENT_GET,
		[STORE_READ] = PETAL_CLIENT_GET,
		[STORE_SCAN] = PETAL_CLIENT_SCAN,
		[STORE_FATE] = PETAL_CLIENT_AWAIT,
		[STORE_RETRY] = PETAL_CLIENT_ASK,
	};
	static const uint32_t effects[] = { [STORE_SET] = PETAL_STATE_SET,
					    [STORE_DELETE] =
						    PETAL_STATE_DELETE };
	int number = call->queue == NULL ? 1
					 : number_of(cluster, call->queue, true,
						     ret_lacked);
	uint32_t tags = call->queue == NULL ? 0 : tag_of(cluster, number);

	errand->call = (struct petal_client_call){
		.size = sizeof(errand->call),
		.verb = verbs[call->verb],
		.flags = call->drains ? CLIENT_FIFO : 0,
		.deadline_ns = call->deadline_ns,
		.done = on_done,
		.context = call,
		.receipts = (const struct petal_receipt *)call->receipts,
		.outputs = errand->outputs,
		.receipt_count = call->receipt_count,
		.output_count = call->output_count,
		.queue = call->queue == NULL ? 0 : (uint32_t)number,
		.most = call->verb == STORE_READ ? 0 : call->most,
		.reason = call->reason,
		.for_ns = time_of(cluster, call, number),
		.until = call->verb == STORE_AWAIT  ? PETAL_STATE_EXISTS
			 : call->verb == STORE_TAKE ? CLIENT_NO_NOTE
			 : call->verb == STORE_FATE ? PETAL_FATE_DONE
			 : call->is_early           ? CLIENT_EARLY
			 : call->needs_room         ? PETAL_STATE_ROOM
						    : 0,
		.index = index_of(call),
		.key = call->verb == STORE_FATE ? call->lsn : call->key,
	};
	if (call->verb == STORE_RETRY)
		errand->call = (struct petal_client_call){
			sizeof(errand->call),
			PETAL_CLIENT_ASK,
			.deadline_ns = call->deadline_ns,
			.done = on_done,
			.context = call,
			.request = write_retry(cluster, call,
					       (char *)errand->outputs)
		};
	if (call->verb == STORE_TAKE && call->key != 0) {
		errand->call.flags = PETAL_CLIENT_DETACHED;
		errand->call.until = CLIENT_SEIZED;
	}
	for (uint32_t i = 0; number > 0 && i < call->output_count; i++) {
		const struct store_output *output = &call->outputs[i];

		number = number_of(cluster, output->queue,
				   output->effect != STORE_PUT, ret_lacked);
		if (number == 0)
			ret_lacked->is_addressed = output->effect == STORE_SEND;
		errand->outputs[i] = (struct petal_output){
			.queue = (uint32_t)number | effects[output->effect],
			.length = output->length,
			.bytes = output->bytes,
			.after_ns = output->after_ns,
			.expires_ns = output->expires_ns,
			.has_span = output->trace != NULL,
			.trace = output->trace,
			.key = output->key,
		};
		tags += tag_of(cluster, number);
	}
	if (client_may_have_tags(&errand->call)) {
		errand->call.flags |= CLIENT_TAGGED;
		errand->call.reason = (int)tags;
	}
	return number;
}

/*
 * A commit may have slightly longer messages than a put, but these cannot spill. A message for an
 * actor also leaves room for the head of its dead letter. Far longer ones are left to the ring,
 * which may have grown. Returns 0, or the limit that an output exceeds.
 */
static uint32_t exceeded_length(const struct cluster *cluster,
				const struct store_call *call)
{
	const uint64_t most = petal_client_length_max(cluster->client);

	for (uint32_t i = 0; most > RING_PASS_BYTES && i < call->output_count;
	     i++) {
		const struct store_output *output = &call->outputs[i];
		const bool is_send = output->effect == STORE_SEND;
		const uint32_t head = is_send ? PETAL_DEADLETTER_HEAD_BYTES : 0;

		if ((is_send || output->effect == STORE_PUT) &&
		    output->length > most - head &&
		    output->length <= most + RING_PASS_BYTES)
			return (uint32_t)(most - head);
	}
	return 0;
}

/*
 * The ring may have been resized, so a message is too long only after a look that began later.
 * Further commits wait behind it, to keep their order.
 */
static bool awaits_limit(struct cluster *cluster, const struct store_call *call,
			 bool is_seen)
{
	if (call->verb != STORE_COMMIT)
		return false;
	cluster->doubts_limit |= !is_seen &&
				 exceeded_length(cluster, call) != 0;
	return cluster->doubts_limit;
}

/* Returns false if the call has to wait for the queue @ret_lacked. */
static bool pass(struct cluster *cluster, struct store_call *call,
		 struct queue *ret_lacked)
{
	const uint32_t most = exceeded_length(cluster, call);
	struct errand *errand;
	int number, err;

	if (most != 0) {
		refuse(cluster, call, -EMSGSIZE,
		       "a message is too long: the ring '%s' accepts %u bytes, with its names",
		       petal_client_ring(cluster->client), most);
		return true;
	}
	errand = blocks_get(
		&cluster->errands,
		sizeof(*errand) + (call->verb == STORE_RETRY
					   ? RETRY_BYTES
					   : call->output_count *
						     sizeof(*errand->outputs)));
	if (errand == NULL) {
		refuse(cluster, call, -ENOMEM, "there is no memory for a call");
		return true;
	}
	errand->cluster = cluster;
	errand->deletions = cluster->deletions;
	errand->is_urgent = false;
	number = translate(cluster, call, errand, ret_lacked);
	err = number > 0 ? petal_client_start(cluster->client, &errand->call)
			 : -EINVAL;
	if (err == 0) {
		call->own = errand;
		call->stage = STARTED;
		if (call->verb == STORE_TAKE)
			TAILQ_INSERT_TAIL(&cluster->takes, call, link);
		else if (call->verb == STORE_COMMIT || call->receipt_count > 0)
			make_urgent(errand);
		return true;
	}
	blocks_put(errand);
	if (number > 0)
		refuse(cluster, call, err, "%s",
		       petal_client_why(cluster->client));
	else if (number < 0)
		refuse(cluster, call, err, "the queue '%s' of the ring '%s' %s",
		       ret_lacked->name, petal_client_ring(cluster->client),
		       ret_lacked->has_state
			       ? "keeps no states, expected another kind"
			       : "belongs to actors, expected a plain queue");
	return number != 0;
}

/* The others need a look, or a request. */
static bool is_for_client(const struct store_call *call)
{
	return call->verb != STORE_QUEUES && call->verb != STORE_DROP;
}

static void start(struct cluster *cluster, struct store_call *call)
{
	struct queue lacked;

	if (is_for_client(call) && !awaits_limit(cluster, call, false) &&
	    pass(cluster, call, &lacked))
		return;
	/* The queue of a message that this store has put is missing only after its deletion. */
	if (call->verb == STORE_FATE) {
		refuse(cluster, call, -ENOENT, "the kind '%s' was deleted",
		       call->queue);
		return;
	}
	call->own = NULL;
	call->stage = WAITING;
	call->word = cluster->looks;
	TAILQ_INSERT_TAIL(&cluster->waiting, call, link);
}

static void cluster_start(struct store *store, struct store_call *call)
{
	struct cluster *cluster = enter(store);

	start(cluster, call);
	leave(cluster);
}

static void cancel(struct cluster *cluster, struct store_call *call)
{
	struct errand *errand = call->own;

	/* The calls of an outdated client end with its close, and are unknown to the next one. */
	if (call->stage == STARTED && !cluster->is_outdated) {
		petal_client_cancel(cluster->client, &errand->call);
		if (call->verb == STORE_TAKE)
			make_urgent(errand);
	} else if (call->stage == WAITING) {
		call->stage = CANCELLED;
	}
}

static void cluster_cancel(struct store *store, struct store_call *call)
{
	struct cluster *cluster = enter(store);

	cancel(cluster, call);
	leave(cluster);
}

/* Setup. */

static const char *why_waiting(const struct cluster *cluster)
{
	if (petal_client_waits(cluster->client) != 0 && !cluster->awaits_ring)
		return petal_client_why(cluster->client);
	return !TAILQ_EMPTY(&cluster->waiting) && cluster->why[0] != 0
		       ? cluster->why
		       : NULL;
}

static const char *cluster_waits(struct store *store)
{
	struct cluster *cluster = enter(store);
	const char *why = why_waiting(cluster);

	if (why != NULL)
		snprintf(cluster->waits, sizeof(cluster->waits), "%s", why);
	leave(cluster);
	return why != NULL ? cluster->waits : NULL;
}

static void list_queues(struct cluster *cluster, struct store_call *call)
{
	int err = 0;

	for (unsigned i = 0; i < cluster->queue_count; i++) {
		const struct queue *queue = &cluster->queues[i];
		const struct store_item item = { .value = queue->name,
						 .value_length =
							 sizeof(queue->name) };

		if (queue->has_state && queue->name[0] != 0 &&
		    !deliver(cluster, call, &item))
			err = -ENOMEM;
	}
	refuse(cluster, call, err, "%s", petal_strerror(err));
}

static bool has_place(const struct cluster *cluster, struct queue queue)
{
	for (unsigned i = 0; queue.has_state && i < cluster->queue_count; i++) {
		if (cluster->queues[i].has_state &&
		    cluster->queues[i].name[0] == 0)
			return true;
	}
	return cluster->queue_count < STORE_QUEUES_MAX;
}

/* Passes a call on after a look, or ends it. Returns false if it waits on. */
static bool settle(struct cluster *cluster, struct store_call *call,
		   struct queue *ret_lacked)
{
	const char *ring = petal_client_ring(cluster->client);
	bool is_seen = call->word < cluster->looks;

	if (awaits_limit(cluster, call, is_seen)) {
		*ret_lacked = (struct queue){ .name = "" };
		return false;
	}
	if (is_for_client(call) && pass(cluster, call, ret_lacked))
		return true;
	if (call->verb == STORE_DROP) {
		int number = number_of(cluster, call->queue, true, ret_lacked);

		if (call->lsn != 0 && number <= 0) {
			refuse(cluster, call, 0, "%s", "");
			return true;
		}
		/* No shard may drop timers while another one would refuse. */
		if (number > 0 && client_map(cluster->client) != 0) {
			if (!is_seen)
				return false;
			if (cluster->queues[number - 1].has_values) {
				refuse(cluster, call, -ENOTEMPTY,
				       "cannot delete the kind '%s': it still has actors",
				       call->queue);
				return true;
			}
		}
		if (number > 0) {
			cluster->drop = call;
			return false;
		}
	}
	if (call->verb == STORE_COMMIT && ret_lacked->is_addressed &&
	    cluster->queue_count > 0) {
		if (is_seen && call->receipt_count > 0)
			refuse(cluster, call, STORE_NO_KIND, STORE_NO_WORKER,
			       ret_lacked->name);
	} else if (call->verb < STORE_READ) {
		if (!has_place(cluster, *ret_lacked))
			refuse(cluster, call, -ENOSPC, STORE_NO_PLACE,
			       ret_lacked->name, ring,
			       store_remedy(ret_lacked->has_state));
		else if (cluster->refusals >= REFUSALS_MAX &&
			 strcmp(ret_lacked->name, cluster->wanted.name) == 0)
			refuse(cluster, call, cluster->refusal, "%s",
			       cluster->why);
		else
			return false;
	} else if (is_seen && cluster->queue_count == 0) {
		refuse(cluster, call, -ENOENT, "there is no ring '%s'", ring);
	} else if (is_seen && call->verb == STORE_QUEUES) {
		list_queues(cluster, call);
	} else if (is_seen) {
		refuse(cluster, call, -ENOENT,
		       "the ring '%s' has no actors of the kind '%s'", ring,
		       call->queue);
	}
	return call->stage == REFUSED;
}

static void on_created(struct petal_client_call *setup)
{
	struct cluster *cluster = setup->context;

	cluster->is_setting_up = false;
	cluster->refusal = setup->result;
	if (setup->result >= 0) {
		cluster->refusals = 0;
		cluster->why[0] = 0;
		/* Another node may not know it yet. */
		cluster->pause_ns = petal_clock_now_ns() + PAUSE_NS / 8;
		return;
	}
	cluster->refusals = is_passing(setup->result) ? 0
						      : cluster->refusals + 1;
	cluster->pause_ns = petal_clock_now_ns() + PAUSE_NS;
	snprintf(cluster->why, sizeof(cluster->why),
		 "cannot create the queue '%s' of the ring '%s': %s",
		 cluster->wanted.name, petal_client_ring(cluster->client),
		 setup->why);
}

/* Returns the request that creates the ring, or adds the wanted queue to it. */
static char *make_request(const struct cluster *cluster)
{
	const char *ring = petal_client_ring(cluster->client);
	const char *name = cluster->wanted.name;
	bool is_dead = strcmp(name, STORE_DEAD) == 0;
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	char first[2 * STORE_QUEUE_BYTES], *text;
	const char *const queues[] = { STORE_ANSWERS ":state=yes:slots=2",
				       first };
	json_t *create, *add;

	snprintf(first, sizeof(first), "%s%s", name,
		 cluster->wanted.has_state ? ":state=yes:lease_ms=" LEASE_MS
					   : "");
	spec.data_bytes = cluster->data_bytes;
	spec.level = client_settings(cluster->client)->ring_level;
	/* A node that lags may deny a ring that has other queues. Only -EEXIST lets us wait. */
	spec.flags |= PETAL_SPEC_EXCLUSIVE;
	spec.known_ids = 0;
	spec.queues = queues;
	/* The queue of dead letters follows by itself. */
	spec.queue_count = is_dead || strcmp(name, STORE_ANSWERS) == 0 ? 1 : 2;
	if (petal_spec_request(&spec, ring, &text) < 0 ||
	    cluster->queue_count == 0)
		return text;
	create = json_loads(text, 0, NULL);
	free(text);
	add = json_pack("{s:s, s:s, s:O}", "op", "ring-queue", "name", ring,
			"queue",
			json_array_get(json_object_get(create, "queues"),
				       spec.queue_count - !is_dead));
	text = json_dumps(add, JSON_COMPACT);
	json_decref(add);
	json_decref(create);
	return text;
}

/* Only a drop needs the counts of all shards. */
static uint32_t look_until(const struct cluster *cluster)
{
	const struct store_call *call;

	TAILQ_FOREACH(call, &cluster->waiting, link)
	{
		if (call->verb == STORE_DROP)
			return 0;
	}
	return PETAL_LOOK_ANY_SHARD;
}

static void begin_setup(struct cluster *cluster, const char *request,
			void (*done)(struct petal_client_call *setup))
{
	int err;

	cluster->setup = (struct petal_client_call){
		.size = sizeof(cluster->setup),
		.verb = request != NULL ? PETAL_CLIENT_ASK : PETAL_CLIENT_LOOK,
		.until = request != NULL ? 0 : look_until(cluster),
		.deadline_ns = request != NULL
				       ? petal_clock_now_ns() + REQUEST_NS
				       : PETAL_CLOCK_NEVER,
		.done = done,
		.context = cluster,
		.request = request,
	};
	err = petal_client_start(cluster->client, &cluster->setup);
	cluster->is_setting_up = err == 0;
	if (err < 0)
		fail_waiting(cluster, err, petal_client_why(cluster->client));
}

/* Only a shard says "done", when its queue is empty. The drop's key is the shard's first lane. */
static void read_drop(struct cluster *cluster, struct store_call *call,
		      const char *text)
{
	json_t *answer = json_loads(text, 0, NULL);
	const char *next =
		json_string_value(json_object_get(answer, "next_shard"));
	char ring[PETAL_QUEUE_NAME_BYTES];

	if (!json_is_true(json_object_get(answer, "done"))) {
		call->lsn = (uint64_t)json_integer_value(
			json_object_get(answer, "lsn"));
	} else if (next != NULL &&
		   strchr(petal_client_ring(cluster->client), '.') == NULL) {
		call->key = petal_lanes_ring(next, ring);
		call->lsn = cluster->pause_ns = 0;
	} else {
		TAILQ_REMOVE(&cluster->waiting, call, link);
		refuse(cluster, call, 0, "%s", "");
	}
	json_decref(answer);
}

/* The next look shows whether the queue is gone. If its name is back, only the primary can tell. */
static void on_dropped(struct petal_client_call *setup)
{
	struct cluster *cluster = setup->context;
	struct store_call *call = cluster->drop;

	cluster->is_setting_up = false;
	cluster->drop = NULL;
	cluster->pause_ns = petal_clock_now_ns() + PAUSE_NS;
	cluster->why[0] = 0;
	if (call != NULL && setup->result == -ENOENT && call->lsn != 0) {
		TAILQ_REMOVE(&cluster->waiting, call, link);
		refuse(cluster, call, 0, "%s", "");
	}
	if (call == NULL || setup->result == -ENOENT)
		return;
	if (setup->result >= 0) {
		read_drop(cluster, call, setup->answer);
		return;
	}
	snprintf(cluster->why, sizeof(cluster->why),
		 "cannot delete the kind '%s': %s", call->queue, setup->why);
	if (is_passing(setup->result))
		return;
	TAILQ_REMOVE(&cluster->waiting, call, link);
	refuse(cluster, call, setup->result, "%s", cluster->why);
	cluster->why[0] = 0;
}

static char *make_drop(const struct cluster *cluster)
{
	const struct store_call *call = cluster->drop;
	char name[PETAL_QUEUE_NAME_BYTES], *text;
	json_t *request;

	petal_lanes_name(petal_client_ring(cluster->client),
			 (unsigned)call->key, name);
	request = json_pack(
		"{s:s, s:b, s:s, s:s, s:b, s:b, s:b, s:o*}", "op",
		"queue-purge", "discard", call->drains, "name", name, "queue",
		call->queue, "delete", 1, "drain", 1, "shards", 1, "lsn",
		call->lsn == 0 ? NULL : json_integer((json_int_t)call->lsn));
	text = json_dumps(request, JSON_COMPACT);
	json_decref(request);
	return text;
}

static void read_look(struct cluster *cluster, const char *text)
{
	json_t *look = json_loads(text, 0, NULL), *queue;
	size_t i;

	json_array_foreach (json_object_get(look, "queues"), i, queue) {
		const char *name =
			json_string_value(json_object_get(queue, "name"));

		if (name == NULL || i == STORE_QUEUES_MAX)
			break;
		if (strcmp(cluster->queues[i].name, name) != 0)
			forget_queue(cluster, (unsigned)i);
		cluster->queues[i].has_state =
			json_is_true(json_object_get(queue, "state"));
		cluster->queues[i].has_values =
			json_integer_value(json_object_get(queue, "states")) >
			0;
		snprintf(cluster->queues[i].name, STORE_QUEUE_BYTES, "%s",
			 name);
		cluster->queues[i].tag = client_tag((uint32_t)i + 1, name);
		cluster->queue_count = (unsigned)i + 1;
	}
	cluster->epoch =
		(uint32_t)json_integer_value(json_object_get(look, "epoch"));
	json_decref(look);
}

/*
 * A caller may have mistyped the ring's name, and its messages would then wait for ever. An empty
 * ring in the place of a deleted one would give wrong answers, and block its restore.
 */
static bool awaits_ring(struct cluster *cluster)
{
	const char *ring = petal_client_ring(cluster->client);
	const char *awaited = getenv("PETAL_AWAIT_RING");

	if (cluster->queue_count > 0 ||
	    (cluster->store.has_kinds &&
	     (awaited == NULL ||
	      (strcmp(awaited, ring) != 0 && strcmp(awaited, "*") != 0))))
		return false;
	snprintf(
		cluster->why, sizeof(cluster->why), "there is no ring '%s'%s",
		ring,
		cluster->store.has_kinds
			? ""
			: ": check the name, or start a worker, which creates it");
	cluster->awaits_ring = true;
	return true;
}

static bool awaits_kind(struct cluster *cluster)
{
	if (cluster->wanted.is_addressed)
		snprintf(cluster->why, sizeof(cluster->why), STORE_NO_WORKER,
			 cluster->wanted.name);
	return cluster->awaits_ring = cluster->wanted.is_addressed;
}

static void on_look(struct petal_client_call *setup)
{
	struct store_calls calls = TAILQ_HEAD_INITIALIZER(calls);
	struct cluster *cluster = setup->context;
	struct queue lacked, wanted = { .name = "" };
	struct store_call *call;

	cluster->is_setting_up = cluster->awaits_ring = false;
	if (notice_replacement(cluster, setup))
		return;
	if (setup->result >= 0) {
		if (cluster->queue_count == 0)
			cluster->why[0] = 0;
		read_look(cluster, setup->answer);
	} else if (setup->result != -ENOENT || cluster->queue_count > 0) {
		cluster->pause_ns = petal_clock_now_ns() + PAUSE_NS;
		if (setup->result == -ENOENT || !is_passing(setup->result))
			fail_waiting(cluster, setup->result, setup->why);
		return;
	}
	cluster->doubts_limit = false;
	TAILQ_CONCAT(&calls, &cluster->waiting, link);
	while ((call = TAILQ_FIRST(&calls)) != NULL) {
		TAILQ_REMOVE(&calls, call, link);
		if (call->stage == WAITING && settle(cluster, call, &lacked))
			continue;
		TAILQ_INSERT_TAIL(&cluster->waiting, call, link);
		if (call->stage == WAITING && call->verb < STORE_READ &&
		    (wanted.name[0] == 0 || wanted.is_addressed))
			wanted = lacked;
	}
	if (strcmp(wanted.name, cluster->wanted.name) != 0)
		cluster->refusals = 0;
	cluster->wanted = wanted;
	free(cluster->request);
	cluster->request = cluster->drop != NULL ? make_drop(cluster)
			   : wanted.name[0] != 0 && !awaits_ring(cluster) &&
					   !awaits_kind(cluster)
				   ? make_request(cluster)
				   : NULL;
	if (cluster->request != NULL)
		begin_setup(cluster, cluster->request,
			    cluster->drop != NULL ? on_dropped : on_created);
	else if (cluster->drop != NULL || wanted.name[0] != 0)
		cluster->pause_ns = petal_clock_now_ns() + PAUSE_NS;
}

static void expire(struct cluster *cluster, struct store_call *call)
{
	const char *why = why_waiting(cluster);
	int err = call->verb == STORE_COMMIT ? -EAGAIN : -ETIMEDOUT;

	TAILQ_REMOVE(&cluster->waiting, call, link);
	/* The last sentence may be about the kind of another call. */
	if (why == cluster->why && cluster->wanted.is_addressed &&
	    cluster->queue_count > 0 && call->output_count == 1) {
		refuse(cluster, call, err, STORE_NO_WORKER,
		       call->outputs[0].queue);
		return;
	}
	refuse(cluster, call, call->verb == STORE_TAKE ? 0 : err, "%s",
	       why != NULL ? why
			   : "the ring was not ready before the deadline");
}

/* When the calls that wait for a queue need attention. */
static uint64_t due_ns(const struct cluster *cluster)
{
	uint64_t at_ns = PETAL_CLOCK_NEVER;
	const struct store_call *call;

	TAILQ_FOREACH(call, &cluster->waiting, link)
	{
		if (call->stage == CANCELLED)
			return 0;
		if (call->deadline_ns < at_ns)
			at_ns = call->deadline_ns;
		if (!cluster->is_setting_up && cluster->pause_ns < at_ns)
			at_ns = cluster->pause_ns;
	}
	return TAILQ_EMPTY(&cluster->refused) ? at_ns : 0;
}

static void tend(struct cluster *cluster)
{
	uint64_t now_ns;

	if (TAILQ_EMPTY(&cluster->waiting))
		return;
	now_ns = petal_clock_now_ns();
	for (struct store_call *call = TAILQ_FIRST(&cluster->waiting), *next;
	     call != NULL; call = next) {
		next = TAILQ_NEXT(call, link);
		if (call->stage == CANCELLED || now_ns >= call->deadline_ns)
			expire(cluster, call);
	}
	if (TAILQ_EMPTY(&cluster->waiting) || cluster->is_setting_up ||
	    now_ns < cluster->pause_ns)
		return;
	cluster->looks++;
	begin_setup(cluster, NULL, on_look);
}

/* Steps. */

static void cluster_wake(struct store *store)
{
	eventfd_write(cluster_of(store)->bell.net.fd, 1);
}

/* Polls until @deadline_ns at most, and never sleeps. */
static int step_client(struct cluster *cluster, uint64_t deadline_ns)
{
	int err;

	if (cluster->is_outdated)
		renew_client(cluster);
	tend(cluster);
	if (deadline_ns != 0 && due_ns(cluster) < deadline_ns)
		deadline_ns = due_ns(cluster);
	err = client_step_polling(cluster->client, deadline_ns);
	cluster->has_news |= err > 0;
	follow_epoch(cluster);
	follow_map(cluster);
	return err < 0 ? err : 0;
}

static bool is_workers_take(const struct store_call *call)
{
	return call->verb == STORE_TAKE && !call->drains;
}

static void end_takes(struct cluster *cluster, uint64_t now_ns)
{
	static const struct petal_client_call take = { .until =
							       CLIENT_NO_NOTE };
	struct store_call *call;
	struct kept_item *kept;

	cluster->may_hold_takes = false;
	client_rest_takes(cluster->client);
	TAILQ_FOREACH(call, &cluster->takes, link)
	{
		if (is_workers_take(call))
			cancel(cluster, call);
	}
	STAILQ_FOREACH(kept, &cluster->kept, link)
	{
		if (!is_workers_take(kept->call) || kept->until_ns == 0)
			continue;
		client_release_later(
			cluster->client, &take,
			(const struct petal_receipt *)&kept->item.receipt,
			now_ns + REQUEST_NS);
		kept->until_ns = 0;
	}
}

static void start_in_pump(struct store *store, struct store_call *call)
{
	start(cluster_of(store), call);
}

static bool pump(void *context)
{
	struct cluster *cluster = context;
	uint64_t now_ns = petal_clock_now_ns();

	if (cluster->pumped_ns == 0)
		cluster->pumped_ns = now_ns;
	/* The program has missed its alarm, so a task may block its event loop. */
	if (now_ns >= tend_ns(cluster)) {
		cluster->may_hold_takes = true;
		cluster->store.tend(cluster->store.tended, start_in_pump);
		cluster_wake(&cluster->store);
	}
	if (cluster->may_hold_takes &&
	    now_ns >= cluster->pumped_ns + STORE_SLOW_NS)
		end_takes(cluster, now_ns);
	else if (!has_urgent_calls(cluster))
		return needs_pump(
			cluster); /* a step could take messages away from idle workers */
	cluster->is_pumping = true;
	step_client(cluster, 0);
	cluster->is_pumping = false;
	/* The step has consumed the events for which the program may wait. */
	cluster_wake(&cluster->store);
	return needs_pump(cluster);
}

/* Only a client with shards prefetches messages. */
static bool is_releasing(const struct cluster *cluster)
{
	return cluster->map != 0 && client_is_releasing(cluster->client);
}

static int work(struct cluster *cluster, uint64_t deadline_ns)
{
	const bool was_releasing = is_releasing(cluster);
	int err;

	cluster->pump.steps++;
	cluster->pumped_ns = 0;
	end_refused(cluster); /* the pump's answers are the older ones */
	err = step_client(cluster, cluster->has_news ? 0 : deadline_ns);
	end_refused(cluster);
	cluster->has_news |= was_releasing && !is_releasing(cluster);
	return err;
}

static int step(struct cluster *cluster, uint64_t deadline_ns)
{
	struct pollfd readable = { .fd = cluster->store.fd, .events = POLLIN };
	struct timespec left;
	uint64_t now_ns;
	int err;

	cluster->has_news = false;
	err = work(cluster, deadline_ns);
	if (err < 0 || cluster->has_news || deadline_ns == 0)
		return err;
	if (due_ns(cluster) < deadline_ns)
		deadline_ns = due_ns(cluster);
	now_ns = petal_clock_now_ns();
	if (now_ns >= deadline_ns)
		return 0;
	left = petal_clock_timespec(deadline_ns - now_ns);
	client_pump_leave(&cluster->pump, false);
	if (ppoll(&readable, 1, deadline_ns == PETAL_CLOCK_NEVER ? NULL : &left,
		  NULL) < 0)
		err = -errno;
	client_pump_enter(&cluster->pump);
	if (err < 0)
		return err == -EINTR ? err : 0;
	return work(cluster, 0);
}

static int cluster_step(struct store *store, uint64_t deadline_ns)
{
	struct cluster *cluster = enter(store);
	int err = step(cluster, deadline_ns);

	cluster->may_hold_takes = !TAILQ_EMPTY(&cluster->takes) ||
				  client_takes_ahead(cluster->client);
	leave(cluster);
	return err;
}

static bool cluster_rest(struct store *store)
{
	struct cluster *cluster = enter(store);
	bool has_rested;

	if (client_takes_ahead(cluster->client)) {
		client_rest_takes(cluster->client);
		cluster_wake(store);
	}
	has_rested = !is_releasing(cluster);
	leave(cluster);
	return has_rested;
}

static bool cluster_polls(struct store *store)
{
	struct cluster *cluster = enter(store);
	bool polls = petal_client_polls(cluster->client);

	leave(cluster);
	return polls;
}

static void cluster_alarm(struct store *store, uint64_t at_ns)
{
	struct cluster *cluster = enter(store);
	uint64_t own_ns = due_ns(cluster);

	cluster->may_hold_takes = false;
	client_timer(cluster->client, &cluster->alarm,
		     own_ns < at_ns ? own_ns : at_ns);
	leave(cluster);
}

static void on_bell(struct petal_client *client, struct client_watch *watch,
		    uint32_t events)
{
	eventfd_t count;

	(void)events;
	eventfd_read(watch->net.fd, &count);
	client_skip_polling(client);
	CLIENT_OF(watch, struct cluster, bell)->has_news = true;
}

static void cluster_close(struct store *store)
{
	struct cluster *cluster = cluster_of(store);

	client_pump_close(&cluster->pump);
	end_refused(cluster);
	if (cluster->bell.net.is_set) {
		client_unwatch(cluster->client, &cluster->bell);
		client_timer(cluster->client, &cluster->alarm,
			     PETAL_CLOCK_NEVER);
	}
	petal_client_close(cluster->client);
	fail_waiting(cluster, -ECANCELED, client_words(-ECANCELED));
	end_refused(cluster);
	if (cluster->bell.net.fd >= 0)
		close(cluster->bell.net.fd);
	blocks_fini(&cluster->errands);
	free(cluster->request);
	free(cluster);
}

static int open_client(struct cluster *cluster, const char *address,
		       const struct petal_durable_options *options)
{
	int err = petal_client_open(address, options->client, 0,
				    &cluster->client);
	struct petal_client *client = cluster->client;

	if (err < 0)
		return err;
	if (petal_client_ring(client)[0] == 0)
		return client_fail(client, -EINVAL,
				   "the address names no ring, expected one "
				   "such as petal://HOST/RING");
	cluster->store.fd = petal_client_fd(client);
	cluster->data_bytes = options->data_bytes;
	cluster->bell.net.fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	err = cluster->bell.net.fd < 0
		      ? -errno
		      : client_watch(client, &cluster->bell,
				     cluster->bell.net.fd, EPOLLIN);
	return err == 0 ? 0
			: client_fail(client, err, "cannot make an eventfd: %s",
				      petal_strerror(err));
}

int petal_durable_open(const char *address,
		       const struct petal_durable_options *options,
		       struct petal_durable **ret_durable)
{
	static const struct store_operations operations = {
		.start = cluster_start,
		.lock = cluster_lock,
		.unlock = cluster_unlock,
		.cancel = cluster_cancel,
		.step = cluster_step,
		.polls = cluster_polls,
		.alarm = cluster_alarm,
		.wake = cluster_wake,
		.waits = cluster_waits,
		.shard_of = cluster_shard_of,
		.rest = cluster_rest,
		.close = cluster_close,
	};
	static const struct petal_durable_options usual = { .size = sizeof(
								    usual) };
	struct cluster *cluster;
	int err;

	if (options == NULL)
		options = &usual;
	if (options->size < sizeof(*options))
		return petal_durable_make(NULL, -EINVAL,
					  "the options lack their size",
					  ret_durable);
	if (address != NULL && strncmp(address, CLIENT_MEMORY_ADDRESS,
				       strlen(CLIENT_MEMORY_ADDRESS)) == 0)
		return client_memory_open(address, ret_durable);
	*ret_durable = NULL;
	cluster = calloc(1, sizeof(*cluster));
	if (cluster == NULL)
		return -ENOMEM;
	cluster->store.operations = &operations;
	cluster->bell = (struct client_watch){ .ready = on_bell, .net.fd = -1 };
	cluster->pump.step = pump;
	cluster->pump.context = cluster;
	STAILQ_INIT(&cluster->kept);
	TAILQ_INIT(&cluster->waiting);
	TAILQ_INIT(&cluster->refused);
	TAILQ_INIT(&cluster->takes);
	err = open_client(cluster, address, options);
	return petal_durable_make(&cluster->store, err,
				  petal_client_why(cluster->client),
				  ret_durable);
}
