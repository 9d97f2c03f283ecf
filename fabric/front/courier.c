/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/courier.h"

#include <stdlib.h>
#include <sys/param.h>

#include "actors/trace.h"
#include "fabric/client/core/private.h"
#include "fabric/front/front_private.h"
#include "fabric/front/rings.h"
#include "fabric/log/redrive.h"
#include "fabric/log/lifecycle.h"
#include "fabric/log/outbox.h"
#include "shm/clock.h"

/* Half of the outbox's lease. */
#define CALL_NS PETAL_S(1)
/* The pause after a failure doubles between these. */
#define RETRY_MIN_NS PETAL_MS(1)
#define RETRY_MAX_NS PETAL_MS(128)
/* A target that has failed for so long gets a line in petald's log. */
#define STUCK_NS PETAL_S(5)
#define PAUSE_NS PETAL_MS(1)
/* A parcel of several messages takes at most this part of the target's longest message. */
#define PARCEL_SHARE 8u
/* The most that a parcel adds to a message: its terms, id, expiry, trace, position and mark. */
#define SEND_BYTES 144u

/* A leased message of the outbox. */
struct send {
	STAILQ_ENTRY(send) link;
	struct petal_receipt receipt;
	struct petal_outbox_position position;
	uint8_t lane, source;
	uint64_t taken_ns, lapse_ns;
	struct petal_output output;
	struct petal_trace trace;
	uint8_t bytes[];
};

STAILQ_HEAD(sends, send);

enum target_state {
	TARGET_IDLE,
	TARGET_LOOKING,
	TARGET_SENDING,
	TARGET_DELIVERED, /* the parcel is at disk2, but not acknowledged yet */
};

struct target {
	struct courier *courier;
	struct front_ring *ring;
	enum target_state state;
	uint64_t id; /* of the ring at the last look; 0: there was none */
	uint64_t retry_ns;
	uint64_t failed_ns; /* of the first failure since the last success; 0: none */
	struct sends sends; /* in the order of their takes */
	unsigned sent;      /* so many of the first ones are in the parcel */
	struct petal_client_call call;
	struct petal_output outputs[PETAL_CLIENT_OUTPUTS_MAX];
	struct petal_outbox_position manifest[PETAL_CLIENT_OUTPUTS_MAX];
};

struct courier {
	struct front *front;
	struct front_ring *ring;
	LIST_ENTRY(courier) link;
	char name[PETAL_QUEUE_NAME_BYTES];
	uint64_t map;
	uint32_t outbox;
	unsigned calls; /* in flight; the last one frees a stopped courier */
	bool is_stopped;
	uint64_t retry_ns;
	struct petal_client_call take;
	struct front_timer retake, pause;
	struct target *targets[PETAL_LANES]; /* by their first lanes */
};

/* An acknowledgement or a release. If it fails, the leases end by their time. */
struct settlement {
	struct petal_client_call call;
	struct petal_receipt receipts[PETAL_CLIENT_RECEIPTS_MAX];
};

static uint64_t next_retry_ns(uint64_t *retry_ns)
{
	return *retry_ns = MIN(MAX(2 * *retry_ns, RETRY_MIN_NS), RETRY_MAX_NS);
}

/* Returns the number of a ring's outbox; 0: the ring is not reached, or is no shard. */
static uint32_t outbox_of(const struct front_ring *ring,
			  struct petal_lanes *ret_lanes)
{
	const struct client_ring *facts = client_ring(front_ring_client(ring));

	for (uint32_t i = 0; facts != NULL && i < facts->queue_count; i++) {
		if (petal_lanes_read(facts->names[i], ret_lanes))
			return i + 1;
	}
	return 0;
}

static void free_first(struct sends *sends)
{
	struct send *send = STAILQ_FIRST(sends);

	STAILQ_REMOVE_HEAD(sends, link);
	free(send);
}

static void free_courier(struct courier *courier)
{
	for (unsigned lane = 0; lane < PETAL_LANES; lane++) {
		struct target *target = courier->targets[lane];

		if (target == NULL)
			continue;
		while (!STAILQ_EMPTY(&target->sends))
			free_first(&target->sends);
		front_ring_drop(target->ring);
		free(target);
	}
	front_ring_drop(courier->ring);
	free(courier);
}

static bool start_call(struct courier *courier, struct front_ring *ring,
		       struct petal_client_call *call)
{
	call->size = sizeof(*call);
	if (front_ring_start(ring, call) < 0)
		return false;
	courier->calls++;
	return true;
}

/* Returns whether the courier goes on. Otherwise it may have been freed. */
static bool end_call(struct courier *courier)
{
	courier->calls--;
	if (!courier->is_stopped)
		return true;
	if (courier->calls == 0)
		free_courier(courier);
	return false;
}

/* Acknowledging and releasing. */

static void on_settled(struct petal_client_call *call)
{
	end_call(call->context);
	free(FRONT_OF(call, struct settlement, call));
}

/* Ends up to @count of a target's first sends. @for_ns: the delay of a release; 0: acknowledge. */
static void settle(struct target *target, unsigned count, uint64_t for_ns)
{
	struct courier *courier = target->courier;

	while (count > 0 && !STAILQ_EMPTY(&target->sends)) {
		struct settlement *one = malloc(sizeof(*one));
		unsigned n = 0;

		for (; n < MIN(count, PETAL_CLIENT_RECEIPTS_MAX) &&
		       !STAILQ_EMPTY(&target->sends);
		     n++) {
			if (one != NULL)
				one->receipts[n] =
					STAILQ_FIRST(&target->sends)->receipt;
			free_first(&target->sends);
		}
		count -= n;
		if (one == NULL)
			continue;
		one->call = (struct petal_client_call){
			.verb = for_ns == 0 ? PETAL_CLIENT_FORWARD
					    : PETAL_CLIENT_RELEASE,
			.deadline_ns = front_now_ns(courier->front) + CALL_NS,
			.done = on_settled,
			.context = courier,
			.receipts = one->receipts,
			.receipt_count = n,
			.for_ns = for_ns,
		};
		if (!start_call(courier, courier->ring, &one->call))
			free(one);
	}
}

static void release_all(struct target *target)
{
	target->state = TARGET_IDLE;
	settle(target, UINT_MAX, next_retry_ns(&target->retry_ns));
}

/* Parcels. */

static void advance(struct target *target);

static void note_result(struct target *target)
{
	const struct petal_client_call *call = &target->call;
	struct front *front = target->courier->front;

	if (call->result == 0) {
		target->retry_ns = target->failed_ns = 0;
	} else if (target->failed_ns == 0) {
		target->failed_ns = front_now_ns(front);
	} else if (front_now_ns(front) >= target->failed_ns + STUCK_NS) {
		snprintf(front->counts->stuck_parcel,
			 sizeof(front->counts->stuck_parcel),
			 "in shard '%s' for shard '%s': %s",
			 target->courier->name,
			 petal_client_ring(front_ring_client(target->ring)),
			 call->why != NULL ? call->why
					   : client_words(call->result));
		front_count(front->counts, FRONT_STUCK_PARCELS, 1);
	}
}

static void on_parcel(struct petal_client_call *call)
{
	struct target *target = FRONT_OF(call, struct target, call);
	struct courier *courier = target->courier;
	struct petal_lanes lanes;

	if (!end_call(courier))
		return;
	note_result(target);
	if (call->result == 0) {
		target->state = TARGET_DELIVERED;
		front_count(courier->front->counts, FRONT_PARCELS, 1);
		advance(target);
		return;
	}
	/* This node's registry may lag behind a split. */
	if (call->result == PETAL_LANES_MOVED &&
	    outbox_of(target->ring, &lanes) != 0)
		courier->map |= petal_lanes_map(lanes);
	release_all(target);
}

/*
 * The source's facts are enough, because it copies each removal: see fabric/replica/admin/shards.h.
 */
static bool is_for_removed(const struct courier *courier,
			   const struct send *send)
{
	const struct client_ring *facts =
		client_ring(front_ring_client(courier->ring));
	const uint32_t i = send->output.queue - 1;

	return facts != NULL && i < facts->queue_count &&
	       petal_lifecycle_is_tombstone(facts->names[i],
					    facts->lease_ns[i]);
}

/* Returns the number of outputs. A lane's second run or source waits for the next parcel. */
static unsigned fill_parcel(struct target *target, uint64_t room)
{
	const uint32_t state = target->courier->outbox | PETAL_STATE_SET;
	const uint64_t now_ns = petal_clock_now_ns();
	struct petal_output *mark = NULL, *output;
	const struct send *send, *last = NULL;
	uint64_t lanes = 0, bytes = 0;
	unsigned count = 1, listed = 0;

	target->sent = 0;
	STAILQ_FOREACH(send, &target->sends, link)
	{
		bool is_next =
			last != NULL && send->lane == last->lane &&
			send->source == last->source &&
			petal_outbox_is_after(send->position, last->position);

		/* It is acknowledged with the parcel, which may have nothing else. */
		if (is_for_removed(target->courier, send)) {
			target->sent++;
			continue;
		}
		bytes += SEND_BYTES + send->output.length;
		if (count + 1 + !is_next > PETAL_CLIENT_OUTPUTS_MAX ||
		    (last != NULL && bytes > room) ||
		    (!is_next && (lanes >> send->lane & 1) != 0))
			break;
		if (!is_next) {
			mark = &target->outputs[count++];
			*mark = (struct petal_output){
				.queue = state,
				.length = sizeof(send->position),
				.key = petal_outbox_mark(send->source,
							 send->lane),
			};
		}
		mark->bytes = &send->position;
		output = &target->outputs[count++];
		*output = send->output;
		if (send->lapse_ns != 0)
			output->expires_ns =
				MAX(send->lapse_ns, now_ns + 1) - now_ns;
		target->manifest[listed++] = send->position;
		target->sent++;
		lanes |= UINT64_C(1) << send->lane;
		last = send;
	}
	target->outputs[0] = (struct petal_output){
		.queue = state,
		.length = listed * sizeof(target->manifest[0]),
		.bytes = target->manifest,
		.key = PETAL_OUTBOX_MANIFEST,
	};
	return count;
}

/*
 * The ring may have been deleted and created again since the take, and old positions would then
 * raise the new marks for ever. The next take proves that source and target exist together.
 */
static void on_look(struct petal_client_call *call)
{
	struct target *target = FRONT_OF(call, struct target, call);

	if (!end_call(target->courier))
		return;
	note_result(target);
	if (call->result == 0)
		target->id = client_ring(front_ring_client(target->ring))->id;
	release_all(target);
}

/* After a failure, one message goes alone, because a ring that cannot grow may refuse more. */
static uint64_t room_of(const struct target *target,
			const struct client_ring *facts)
{
	return target->failed_ns != 0 ? 0 : facts->length_max / PARCEL_SHARE;
}

static void send_parcel(struct target *target)
{
	const struct client_ring *facts =
		client_ring(front_ring_client(target->ring));
	struct courier *courier = target->courier;

	if (facts == NULL || facts->id != target->id) {
		target->state = TARGET_LOOKING;
		target->call = (struct petal_client_call){
			.verb = PETAL_CLIENT_LOOK,
			.done = on_look,
		};
	} else {
		target->state = TARGET_SENDING;
		target->call = (struct petal_client_call){
			.verb = PETAL_CLIENT_FORWARD,
			.done = on_parcel,
			.outputs = target->outputs,
			.output_count =
				fill_parcel(target, room_of(target, facts)),
			.level = PETAL_LEVEL_DISK2,
			.until = CLIENT_PARCEL,
		};
	}
	target->call.deadline_ns = front_now_ns(courier->front) + CALL_NS;
	if (!start_call(courier, target->ring, &target->call))
		release_all(target);
}

static void advance_later(struct courier *courier)
{
	front_timer(courier->front, &courier->pause,
		    front_now_ns(courier->front) + PAUSE_NS);
}

/* Acknowledges the last parcel, and sends the next one, unless a backup has paused the courier. */
static void advance(struct target *target)
{
	struct courier *courier = target->courier;
	const bool may_deliver = front_ring_may_deliver(courier->ring);
	const struct send *first;

	if (target->state == TARGET_LOOKING || target->state == TARGET_SENDING)
		return;
	if (target->state == TARGET_DELIVERED && may_deliver) {
		settle(target, target->sent, 0);
		target->state = TARGET_IDLE;
	}
	first = STAILQ_FIRST(&target->sends);
	if (first == NULL)
		return;
	/* A send whose lease ends is taken again, so a slow target's list would grow for ever. */
	if (front_now_ns(courier->front) >= first->taken_ns + CALL_NS)
		release_all(target);
	else if (may_deliver)
		send_parcel(target);
	else
		advance_later(courier);
}

static void advance_all(struct courier *courier)
{
	for (unsigned lane = 0; lane < PETAL_LANES; lane++) {
		if (courier->targets[lane] != NULL)
			advance(courier->targets[lane]);
	}
}

static void on_pause(struct front_timer *timer)
{
	advance_all(FRONT_OF(timer, struct courier, pause));
}

/* Taking. */

static struct target *target_of(struct courier *courier, unsigned lane)
{
	const unsigned first = petal_lanes_find(courier->map, lane).first;
	char ring[PETAL_QUEUE_NAME_BYTES], name[PETAL_QUEUE_NAME_BYTES];
	struct target *target = courier->targets[first];

	if (target != NULL)
		return target;
	petal_lanes_ring(courier->name, ring);
	petal_lanes_name(ring, first, name);
	target = calloc(1, sizeof(*target));
	if (target == NULL ||
	    front_ring(courier->front, name, &target->ring) < 0) {
		free(target);
		return NULL;
	}
	target->courier = courier;
	STAILQ_INIT(&target->sends);
	return courier->targets[first] = target;
}

/* Returns false without memory, or if the message is malformed. */
static bool add_send(struct courier *courier,
		     const struct petal_client_message *message)
{
	const uint32_t length =
		message->length - (uint32_t)sizeof(struct petal_outbox_head);
	struct petal_outbox_head head;
	struct target *target;
	struct send *send;

	if (message->length < sizeof(head) || message->key - 1 >= PETAL_LANES)
		return false;
	memcpy(&head, message->bytes, sizeof(head));
	if (head.reserved > PETAL_COMEBACK_FLAG)
		return false;
	target = target_of(courier, (unsigned)message->key - 1);
	send = target == NULL ? NULL : malloc(sizeof(*send) + length);
	if (send == NULL)
		return false;
	*send = (struct send){
		.receipt = message->receipt,
		.position = { head.epoch, message->lsn << 8 | message->index },
		.lane = (uint8_t)(message->key - 1),
		.source = head.source,
		.taken_ns = front_now_ns(courier->front),
		.lapse_ns = message->lapse_ns,
		.output = { .queue = head.queue,
			    .length = length,
			    .bytes = send->bytes,
			    .after_ns = head.after_ns,
			    .expires_ns = head.reserved != 0 ? PETAL_COMEBACK_NS
							     : 0,
			    .key = head.key,
			    .id = head.id },
	};
	if (message->trace != NULL) {
		send->trace = *message->trace;
		send->output.trace = &send->trace;
		send->output.has_span = true;
	}
	memcpy(send->bytes, (const uint8_t *)message->bytes + sizeof(head),
	       length);
	STAILQ_INSERT_TAIL(&target->sends, send, link);
	return true;
}

static void take_later(struct courier *courier)
{
	front_timer(courier->front, &courier->retake,
		    front_now_ns(courier->front) +
			    next_retry_ns(&courier->retry_ns));
}

static void take(struct courier *courier);

static void on_take(struct petal_client_call *call)
{
	struct courier *courier = FRONT_OF(call, struct courier, take);
	int count = call->verb == PETAL_CLIENT_TAKE ? call->result : 0;
	uint64_t failed_key = 0;

	if (!end_call(courier))
		return;
	/* Behind a message that was left out, the rest of its run has to lapse, too. */
	for (int i = 0; i < count; i++) {
		if (call->messages[i]->key != failed_key &&
		    !add_send(courier, call->messages[i]))
			failed_key = call->messages[i]->key;
	}
	/* After a full take, the next one most likely has more for the same parcels. */
	if (count == PETAL_CLIENT_TAKE_MAX)
		advance_later(courier);
	else
		advance_all(courier);
	if (count > 0) {
		courier->retry_ns = 0;
		take(courier);
	} else {
		take_later(courier);
	}
}

/* The opening ends such a take when its messages are at disk2. A look only reaches the ring. */
static void take(struct courier *courier)
{
	struct petal_lanes lanes;

	courier->outbox = outbox_of(courier->ring, &lanes);
	if (courier->outbox == 0) {
		courier->take =
			(struct petal_client_call){ .verb = PETAL_CLIENT_LOOK };
	} else {
		courier->map |= petal_lanes_map(lanes);
		courier->take = (struct petal_client_call){
			.verb = PETAL_CLIENT_TAKE,
			.queue = courier->outbox,
			.most = PETAL_CLIENT_TAKE_MAX,
			.until = CLIENT_NO_NOTE,
		};
	}
	courier->take.deadline_ns = PETAL_CLOCK_NEVER;
	courier->take.done = on_take;
	if (!start_call(courier, courier->ring, &courier->take))
		take_later(courier);
}

static void on_retake(struct front_timer *timer)
{
	take(FRONT_OF(timer, struct courier, retake));
}

/* The couriers of a front. */

static void stop(struct courier *courier)
{
	bool is_taking = courier->retake.net.at_ns == 0;

	LIST_REMOVE(courier, link);
	courier->is_stopped = true;
	front_timer(courier->front, &courier->retake, PETAL_CLOCK_NEVER);
	front_timer(courier->front, &courier->pause, PETAL_CLOCK_NEVER);
	if (is_taking)
		front_ring_cancel(courier->ring, &courier->take);
	else if (courier->calls == 0)
		free_courier(courier);
}

/* Returns NULL without memory or descriptors. */
static struct courier *courier_of(struct front *front, const char *name)
{
	struct courier *courier;

	LIST_FOREACH(courier, &front->couriers, link)
	{
		if (strcmp(courier->name, name) == 0)
			return courier;
	}
	courier = calloc(1, sizeof(*courier));
	if (courier == NULL || front_ring(front, name, &courier->ring) < 0) {
		free(courier);
		return NULL;
	}
	courier->front = front;
	strcpy(courier->name, name);
	courier->retake.fire = on_retake;
	courier->pause.fire = on_pause;
	LIST_INSERT_HEAD(&front->couriers, courier, link);
	take(courier);
	return courier;
}

bool front_couriers_follow(struct front *front, json_t *shards)
{
	struct courier *courier, *next;
	bool has_all = true;
	const char *name;
	json_t *map;

	for (courier = LIST_FIRST(&front->couriers); courier != NULL;
	     courier = next) {
		next = LIST_NEXT(courier, link);
		if (json_object_get(shards, courier->name) == NULL)
			stop(courier);
	}
	json_object_foreach(shards, name, map)
	{
		courier = courier_of(front, name);
		if (courier != NULL)
			courier->map = (uint64_t)json_integer_value(map);
		has_all &= courier != NULL;
	}
	return has_all;
}
