/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Divides a call into pieces, and makes one result of theirs. A put is divided by the lanes of its
 * outputs, and a call with receipts by their shards. A part that cannot be sent yet, or that a
 * shard has refused after a split, makes the call wait in the order of its start.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "actors/durable/store.h"
#include "fabric/client/local/cut.h"
#include "fabric/client/shards/private.h"
#include "fabric/client/core/tags.h"
#include "shm/invariant.h"

#define WORDS (PETAL_CLIENT_OUTPUTS_MAX / 64)
#define NO_LANE PETAL_LANES
#define LATE_PAUSE_NS PETAL_MS(2)

static struct route *route_of(struct petal_client_call *call)
{
	struct route *route;

	memcpy(&route, client_state(call)->words, sizeof(struct route *));
	return route;
}

static bool has_bit(const uint64_t *bits, unsigned i)
{
	return (bits[i / 64] >> i % 64 & 1) != 0;
}

static bool has_unsent(const struct route *route)
{
	uint64_t any = 0;

	for (unsigned i = 0; i < WORDS; i++)
		any |= route->unsent[i];
	return any != 0;
}

static bool is_put(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_FORWARD && call->receipt_count == 0;
}

static bool has_receipts(const struct petal_client_call *call)
{
	return call->receipt_count > 0 && (call->verb == PETAL_CLIENT_FORWARD ||
					   call->verb == PETAL_CLIENT_EXTEND ||
					   call->verb == PETAL_CLIENT_RELEASE);
}

/* Results. */

/* A call reports the first of its gravest errors. An unknown outcome must never be hidden. */
static int gravity_of(int err)
{
	if (err == -ETIMEDOUT || err == -ENODATA || err == -ECANCELED)
		return 3;
	return err == 0 ? 0 : err == -ESTALE ? 1 : 2;
}

void route_fail(struct route *route, int err, const char *why)
{
	if (gravity_of(err) <= gravity_of(route->err))
		return;
	route->err = err;
	free(route->why);
	route->why = why == NULL ? NULL : strdup(why);
}

void route_end(struct route *route, int result, const char *why)
{
	while (!client_list_is_empty(&route->pieces)) {
		struct piece *piece =
			CLIENT_OF(route->pieces.next, struct piece, link);

		piece->route = NULL;
		client_list_remove(&piece->link);
		petal_client_cancel(piece->shard->client, &piece->call);
	}
	if (route->call->verb == PETAL_CLIENT_FORWARD) {
		route->call->lsn = route->first.lsn;
		route->call->index = route->first.index;
	}
	shards_end(route->shards, route->call, result, why);
	sum_free(route->sum);
	free(route->why);
	free(route);
}

/* A definite error would say that no shard has done anything. */
static void end_in_part(struct route *route)
{
	char why[512];

	snprintf(why, sizeof(why),
		 "only some shards have done their part of the call: %.400s",
		 route->why != NULL ? route->why : client_words(route->err));
	route_end(route, -ETIMEDOUT, why);
}

static void enter_waiting(struct route *route)
{
	struct client_list *list = &route->shards->waiting, *place = list;
	struct client_state *state = client_state(route->call);

	if (state->link.next != NULL)
		return;
	while (place->previous != list &&
	       client_state(client_call_of(place->previous))->serial >
		       state->serial)
		place = place->previous;
	client_list_move(place, &state->link);
	client_postpone(route->shards->backend.client, route->call,
			state->is_cancelled ? 0 : route->call->deadline_ns);
}

static void send_parts(struct route *route);

/* Lets the call wait for its parts or pieces, or ends it. */
static void settle(struct route *route)
{
	struct petal_client_call *call = route->call;

	if (has_unsent(route)) {
		enter_waiting(route);
		return;
	}
	client_list_remove(&client_state(call)->link);
	if (!client_list_is_empty(&route->pieces))
		return;
	if (route->sum != NULL) {
		if (!sum_end(route))
			send_parts(route);
	} else if (route->has_effect && route->err < 0 &&
		   route->err != -ESTALE && route->err != -ECANCELED) {
		end_in_part(route);
	} else {
		route_end(route, route->err, route->why);
	}
}

/* Pieces. */

/* Whether a piece has done nothing, because a split has taken its lane elsewhere. */
static bool has_moved(const struct piece *piece)
{
	int result = piece->call.result;

	return (result == PETAL_LANES_MOVED ||
		(result == -ESTALE && has_receipts(&piece->call))) &&
	       shard_of(piece->shard->shards, piece->lane) != piece->shard;
}

/*
 * A place names the lane of one message, and would give a wrong fate for any other. So its highest
 * byte repeats the index, which an await checks. A result that went into the outbox has no place.
 */
#define PLACE_SHIFT 24
#define PLACE_NONE (UINT32_C(1) << 23)

static bool is_place(uint32_t index)
{
	return index >> PLACE_SHIFT == (index & (PLACE_NONE | UINT16_MAX));
}

static struct route_place place_of(const struct shard *shard,
				   const struct petal_client_call *part)
{
	struct route_place place = { part->lsn, part->index };
	unsigned lane = shard_first(shard);

	if (part->output_count == 0)
		return place;
	if (part->outputs->key != 0)
		lane = petal_lane(part->outputs->key);
	/* An outcome that was found after a failover has no lane. */
	if ((place.index & CLIENT_LANE_BITS) == 0)
		place.index |= CLIENT_LANE(lane);
	if (!is_put(part) && shard_of(shard->shards, lane) != shard)
		return (struct route_place){ place.lsn,
					     place.index | PLACE_NONE };
	place.index |= place.index << PLACE_SHIFT;
	return place;
}

/* Such a put is from before the first split, so each of its messages can be awaited. */
void route_place(struct client_shards *shards, struct petal_client_call *call)
{
	call->index = is_put(call) ? call->index & ~CLIENT_LANE_BITS
				   : place_of(&shards->at[0], call).index;
}

static void send_group(struct route *route, unsigned lane, uint64_t group);

/* Looks for leases that a split may have moved: see fabric/log/shard.h. */
static void follow_leases(struct route *route, const struct piece *piece)
{
	const unsigned first = shard_first(piece->shard);
	const unsigned next = petal_lanes_find(route->shards->map, first).end;
	const bool has_outputs = route->call->verb == PETAL_CLIENT_FORWARD &&
				 route->call->output_count > 0;

	if (piece->call.receipt_count > 1 && !has_outputs) {
		SHARDS_FOR_EACH (i, piece->parts[0]) {
			send_group(route, first, UINT64_C(1) << i);
		}
	} else if (next == PETAL_LANES) {
		route_fail(route, -ESTALE, NULL);
	} else if (!has_outputs) {
		send_group(route, next, piece->parts[0]);
	} else {
		route->moved_to = (uint8_t)next;
		route->unsent[0] |= piece->parts[0];
		route->shards->is_due = true;
	}
}

/* Returns whether the call has ended. */
static bool add_result(struct route *route, const struct piece *piece)
{
	const struct petal_client_call *part = &piece->call;
	struct petal_client_call *call = route->call;

	if (route->sum != NULL)
		return sum_add(route, piece) && sum_end(route);
	for (unsigned i = 0; i < WORDS; i++)
		PETAL_INVARIANT("shards.piece_stays_until_its_result",
				(route->unsent[i] & piece->parts[i]) == 0);
	if (has_moved(piece)) {
		for (unsigned i = 0; i < WORDS; i++)
			route->unsent[i] |= piece->parts[i];
		route->shards->is_due = true;
	} else if (part->result == PETAL_LANES_MOVED && has_receipts(call)) {
		follow_leases(route, piece);
	} else if (part->result < 0) {
		route_fail(route, part->result, part->why);
	} else if (call->verb == PETAL_CLIENT_FORWARD) {
		route->has_effect = true;
		if ((piece->parts[0] & 1) != 0)
			route->first = place_of(piece->shard, part);
	} else if (!has_receipts(call)) {
		call->messages = part->messages;
		route_end(route, part->result, NULL);
		return true;
	}
	return false;
}

/* @change: 1 when the piece starts, and -1 when it ends. */
static void count_forward(const struct piece *piece, int change)
{
	const struct petal_client_call *part = &piece->call;
	struct shard *shard = piece->shard;

	if (part->verb != PETAL_CLIENT_FORWARD)
		return;
	if (is_put(part)) {
		shard->puts += (uint32_t)change;
		shard->shards->is_due |= shard->puts == 0 && shard->stale != 0;
	}
	for (unsigned i = 0; i < part->receipt_count; i++) {
		uint32_t *count = shard_finishing(
			shard, petal_receipt_queue(&part->receipts[i]));

		shard->shards->is_due |= *count == SHARDS_FINISHING_MAX;
		*count += (uint32_t)change;
	}
}

/* The pieces of a call may follow each other, and share the time by which it may be late. */
static void pass_ticks(struct petal_client_call *to,
		       struct petal_client_call *from)
{
	if (client_state(to)->late_ticks < client_state(from)->late_ticks)
		client_state(to)->late_ticks = client_state(from)->late_ticks;
}

static void on_piece(struct petal_client_call *part)
{
	struct piece *piece = CLIENT_OF(part, struct piece, call);
	struct shard *shard = piece->shard;

	shard_follow(shard);
	count_forward(piece, -1);
	/* A new ring of this name may lack the shard. Shard 0 then finds out that it is new. */
	if (part->result == -ENOENT && shard_first(shard) != 0)
		shard_look(&shard->shards->at[0]);
	client_list_remove(&piece->link);
	if (piece->route != NULL)
		pass_ticks(piece->route->call, part);
	if (piece->route != NULL && !add_result(piece->route, piece))
		settle(piece->route);
	free(piece);
}

struct piece *route_piece(struct route *route, struct shard *shard,
			  size_t list_bytes)
{
	struct piece *piece = malloc(sizeof(*piece) + list_bytes);

	if (piece == NULL) {
		route_fail(route, -ENOMEM, "there is no memory for a call");
		return NULL;
	}
	memcpy(&piece->call, route->call,
	       offsetof(struct petal_client_call, result));
	piece->call.size = sizeof(piece->call);
	piece->call.done = on_piece;
	piece->link = (struct client_list){ 0 };
	piece->route = route;
	piece->shard = shard;
	piece->lane = (uint8_t)shard_first(shard);
	memset(piece->parts, 0, sizeof(piece->parts));
	return piece;
}

void route_send(struct piece *piece)
{
	struct route *route = piece->route;
	int err = shard_start(piece->shard, &piece->call);

	if (err < 0) {
		route_fail(route, err, NULL);
		free(piece);
		return;
	}
	pass_ticks(&piece->call, route->call);
	count_forward(piece, 1);
	client_list_move(&route->pieces, &piece->link);
	if (client_state(route->call)->is_cancelled)
		petal_client_cancel(piece->shard->client, &piece->call);
}

/* Puts. */

static const char *queue_name(const struct client_shards *shards,
			      uint32_t queue)
{
	const struct client_ring *ring = client_ring(shards->backend.client);

	return ring != NULL && queue - 1 < ring->queue_count
		       ? ring->names[queue - 1]
		       : "";
}

/* The lane of a key, unless the call names that of the actor with which the value lives. */
static unsigned lane_of_key(const struct route *route, uint32_t queue,
			    uint64_t key)
{
	unsigned lane;

	return shards_tag_of(route->call, &lane) &&
			       strcmp(queue_name(route->shards, queue),
				      STORE_ANSWERS) == 0
		       ? lane
		       : petal_lane(key);
}

static unsigned lane_of_output(const struct route *route,
			       const struct petal_output *output)
{
	if (output->key != 0)
		return lane_of_key(route, petal_output_queue(output),
				   output->key);
	return output->id != 0 ? petal_lane(output->id) : NO_LANE;
}

static bool takes_puts(struct client_shards *shards, unsigned lane)
{
	return !shard_is_held(shard_of(shards, lane)) &&
	       (shards->stale >> lane & 1) == 0;
}

/* The shards take turns, but one that is closed or full gets a put only if all are. */
static unsigned any_lane(struct client_shards *shards)
{
	unsigned lane = shards->turn, second = NO_LANE;

	for (int left = __builtin_popcountll(shards->map); left > 0; left--) {
		lane = shards_next(shards->map, lane);
		if (!takes_puts(shards, lane))
			continue;
		if (shards->at[lane].client != NULL &&
		    client_own_waits(shards->at[lane].client) == 0)
			return shards->turn = lane;
		if (second == NO_LANE)
			second = lane;
	}
	return second == NO_LANE ? lane : (shards->turn = second);
}

/* The part of a tagged call (tags.h) must be refused if the whole call would be. */
static void retag(const struct route *route, struct piece *piece)
{
	const struct petal_client_call *call = route->call;
	uint32_t sum = (uint32_t)call->reason;

	for (unsigned i = 0; i < call->output_count; i++) {
		uint32_t queue = petal_output_queue(&call->outputs[i]);

		if (!has_bit(piece->parts, i))
			sum -= client_tag(queue,
					  queue_name(route->shards, queue));
	}
	piece->call.reason = (int32_t)sum;
}

/* @firsts: the shard of each output; NO_LANE if it was sent, or has to wait. */
static void send_outputs(struct route *route, const uint8_t *firsts,
			 unsigned first)
{
	const struct petal_client_call *call = route->call;
	struct client_shards *shards = route->shards;
	uint64_t parts[WORDS] = { 0 };
	struct petal_output *outputs;
	struct piece *piece;
	unsigned count = 0;

	for (unsigned i = 0; i < call->output_count; i++) {
		parts[i / 64] |= (uint64_t)(firsts[i] == first) << i % 64;
		count += firsts[i] == first;
	}
	for (unsigned i = 0; i < WORDS; i++)
		route->unsent[i] &= ~parts[i];
	PETAL_INVARIANT("shards.no_put_passes_an_old_map",
			(shards->stale >> first & 1) == 0);
	piece = route_piece(
		route, &shards->at[first],
		count == call->output_count ? 0 : count * sizeof(*outputs));
	if (piece == NULL)
		return;
	memcpy(piece->parts, parts, sizeof(parts));
	piece->lane = petal_lanes_find(shards->map, first).end - 1;
	piece->call.index = CLIENT_LANE(piece->lane);
	if (count < call->output_count) {
		piece->call.outputs = outputs = (void *)piece->lists;
		piece->call.output_count = count;
		for (unsigned i = 0; i < call->output_count; i++) {
			if (firsts[i] == first)
				*outputs++ = call->outputs[i];
		}
		if ((call->flags & CLIENT_TAGGED) != 0)
			retag(route, piece);
	}
	route_send(piece);
}

/* Whether each shard would refuse a put, which then must not take effect in part. */
static bool is_faulty(const struct route *route)
{
	const struct client_ring *ring =
		client_ring(route->shards->backend.client);
	const struct petal_client_call *call = route->call;

	for (unsigned i = 0; ring != NULL && i < call->output_count; i++) {
		if (petal_output_queue(&call->outputs[i]) - 1 >=
			    ring->queue_count ||
		    call->outputs[i].length > ring->length_max)
			return true;
	}
	return false;
}

static void send_put(struct route *route)
{
	const struct petal_client_call *call = route->call;
	struct client_shards *shards = route->shards;
	uint8_t lanes[PETAL_CLIENT_OUTPUTS_MAX];
	unsigned home = NO_LANE;
	uint64_t targets = 0;

	/* Outputs without a lane go with the first one that has one. */
	for (unsigned i = 0; i < call->output_count; i++) {
		lanes[i] = (uint8_t)lane_of_output(route, &call->outputs[i]);
		if (home == NO_LANE && has_bit(route->unsent, i))
			home = lanes[i];
	}
	if (home == NO_LANE)
		home = any_lane(shards);
	if (call->output_count > 1 && is_faulty(route))
		memset(lanes, NO_LANE, call->output_count);
	for (unsigned i = 0; i < call->output_count; i++) {
		unsigned lane = lanes[i] == NO_LANE ? home : lanes[i];

		lanes[i] = NO_LANE;
		if (!has_bit(route->unsent, i) || !takes_puts(shards, lane))
			continue;
		lanes[i] = petal_lanes_find(shards->map, lane).first;
		targets |= UINT64_C(1) << lanes[i];
	}
	SHARDS_FOR_EACH (first, targets) {
		send_outputs(route, lanes, (unsigned)first);
	}
}

/* Other calls. */

static unsigned lane_of_receipt(const struct petal_receipt *receipt)
{
	return client_receipt_shard(receipt) % PETAL_LANES;
}

/* Returns a bit for each receipt that is of the same shard as receipt @at. */
static uint64_t group_of(const struct petal_client_call *call, unsigned at)
{
	unsigned lane = lane_of_receipt(&call->receipts[at]);
	uint64_t group = 0;

	for (unsigned i = 0; i < call->receipt_count; i++)
		group |= (uint64_t)(lane_of_receipt(&call->receipts[i]) == lane)
			 << i;
	return group;
}

static void send_group(struct route *route, unsigned lane, uint64_t group)
{
	const struct petal_client_call *call = route->call;
	unsigned count = (unsigned)__builtin_popcountll(group);
	struct petal_receipt *receipts;
	struct piece *piece = route_piece(
		route, shard_of(route->shards, lane),
		count == call->receipt_count ? 0 : count * sizeof(*receipts));

	route->unsent[0] &= ~group;
	if (piece == NULL)
		return;
	piece->parts[0] = group;
	piece->lane = (uint8_t)lane;
	if (count < call->receipt_count) {
		piece->call.receipts = receipts = (void *)piece->lists;
		piece->call.receipt_count = count;
		SHARDS_FOR_EACH (i, group) {
			*receipts++ = call->receipts[i];
		}
	}
	route_send(piece);
}

static void send_receipts(struct route *route)
{
	const struct petal_client_call *call = route->call;
	bool has_outputs = call->verb == PETAL_CLIENT_FORWARD &&
			   call->output_count > 0;

	for (uint64_t left = route->unsent[0], group; left != 0;
	     left &= ~group) {
		unsigned at = (unsigned)__builtin_ctzll(left);
		unsigned lane = route->moved_to != 0
					? route->moved_to
					: lane_of_receipt(&call->receipts[at]);

		group = group_of(call, at);
		if (!has_outputs ||
		    !shard_is_held(shard_of(route->shards, lane)))
			send_group(route, lane, group);
	}
}

/* A get, an await or a take for one key; or a call with empty lists. */
static void send_whole(struct route *route)
{
	const struct petal_client_call *call = route->call;
	struct piece *piece;
	unsigned lane = 0;

	if (call->verb == PETAL_CLIENT_AWAIT)
		shards_tag_of(call, &lane);
	else if (call->verb == PETAL_CLIENT_GET ||
		 call->verb == PETAL_CLIENT_TAKE)
		lane = lane_of_key(route, call->queue, call->key);
	if (shard_is_held(shard_of(route->shards, lane)))
		return;
	route->unsent[0] = 0;
	piece = route_piece(route, shard_of(route->shards, lane), 0);
	if (piece == NULL)
		return;
	piece->parts[0] = 1;
	piece->lane = (uint8_t)lane;
	if (call->verb == PETAL_CLIENT_GET)
		piece->call.index = CLIENT_LANE(lane);
	else if (call->verb == PETAL_CLIENT_FORWARD)
		piece->call.index = 0;
	else if (call->verb == PETAL_CLIENT_AWAIT)
		piece->call.index &= PLACE_NONE - 1;
	route_send(piece);
}

static void send_parts(struct route *route)
{
	const struct petal_client_call *call = route->call;

	if (route->sum != NULL)
		sum_send(route);
	else if (has_receipts(call))
		send_receipts(route);
	else if (is_put(call) && call->output_count > 0)
		send_put(route);
	else
		send_whole(route);
	settle(route);
}

/* Returns 0, or why a call cannot span shards. */
static int check(const struct petal_client_call *call, const char **ret_why)
{
	if (call->verb == PETAL_CLIENT_TAKE && call->until != CLIENT_SEIZED)
		*ret_why =
			"a queue with shards cannot have an owner, because its "
			"messages have no single order";
	else if (call->verb == PETAL_CLIENT_READ && call->until != CLIENT_PEEK)
		*ret_why = "a ring with shards keeps no history, because its "
			   "messages have no single order";
	else if (call->verb == PETAL_CLIENT_READ ||
		 (call->verb == PETAL_CLIENT_LOOK &&
		  (call->flags & CLIENT_CUT) != 0))
		*ret_why = "each shard has a log of its own, expected a client "
			   "for one shard";
	else if (call->verb == PETAL_CLIENT_AWAIT &&
		 (call->index & CLIENT_LANE_BITS) != 0 &&
		 !is_place(call->index))
		*ret_why =
			"with shards, only a call's first message can be awaited, "
			"and no result for another shard";
	else
		*ret_why = NULL;
	if (*ret_why != NULL)
		return -EOPNOTSUPP;
	*ret_why = "a forward with outputs has receipts of several shards, "
		   "expected those of one take";
	return call->verb == PETAL_CLIENT_FORWARD && has_receipts(call) &&
			       call->output_count > 0 &&
			       __builtin_popcountll(group_of(call, 0)) !=
				       (int)call->receipt_count
		       ? -EXDEV
		       : 0;
}

static bool is_for_all(const struct petal_client_call *call)
{
	unsigned lane;

	return call->verb == PETAL_CLIENT_LOOK ||
	       call->verb == PETAL_CLIENT_DRAIN ||
	       call->verb == PETAL_CLIENT_SCAN ||
	       (call->verb == PETAL_CLIENT_AWAIT &&
		!shards_tag_of(call, &lane));
}

void route_start(struct client_shards *shards, struct petal_client_call *call)
{
	unsigned parts = has_receipts(call) ? call->receipt_count
			 : is_put(call)     ? call->output_count
					    : 0;
	const char *why;
	int err = check(call, &why);
	struct route *route = err < 0 ? NULL : malloc(sizeof(*route));

	if (route == NULL) {
		shards_end(shards, call, err < 0 ? err : -ENOMEM,
			   err < 0 ? why : NULL);
		return;
	}
	*route = (struct route){ .shards = shards,
				 .call = call,
				 .unsent = { 1 } };
	memcpy(client_state(call)->words, &route, sizeof(struct route *));
	client_list_init(&route->pieces);
	for (unsigned i = 1; i < parts; i++)
		route->unsent[i / 64] |= UINT64_C(1) << i % 64;
	if (is_for_all(call) && !sum_begin(route))
		route_end(route, -ENOMEM, NULL);
	else
		send_parts(route);
}

void route_resume_all(struct client_shards *shards)
{
	SHARDS_WALK (link, &shards->waiting) {
		send_parts(route_of(client_call_of(link)));
	}
}

/* Returns the shard that may keep calls waiting for the longest time from now on. */
static const struct shard *latest_held(const struct client_shards *shards)
{
	const struct shard *latest = NULL;

	SHARDS_FOR_EACH (first, shards->map) {
		const struct shard *shard = &shards->at[first];

		if ((shard->state == SHARD_HELD || shard->stale != 0) &&
		    (latest == NULL || shard->away_ns > latest->away_ns))
			latest = shard;
	}
	return latest != NULL ? latest : &shards->at[0];
}

/* Pieces have their own deadlines, so this ends only the parts that were not sent. */
void route_expire(struct petal_client_call *call)
{
	struct route *route = route_of(call);
	struct petal_client *client = route->shards->backend.client;
	const struct shard *held = latest_held(route->shards);
	bool is_cancelled = client_state(call)->is_cancelled;
	uint64_t now_ns = petal_clock_now_ns();

	for (struct client_list *link = route->pieces.next;
	     is_cancelled && link != &route->pieces; link = link->next) {
		struct piece *piece = CLIENT_OF(link, struct piece, link);

		petal_client_cancel(piece->shard->client, &piece->call);
	}
	if ((route->sum != NULL && sum_expire(route)) || !has_unsent(route))
		return;
	if (client_is_closing(client)) {
		route_fail(route, -ECANCELED, NULL);
	} else if (!is_cancelled && now_ns < shard_grace_ns(held)) {
		client_postpone(client, call, now_ns + LATE_PAUSE_NS);
		return;
	} else if (call->verb == PETAL_CLIENT_AWAIT) {
		route_end(route, PETAL_FATE_WAITS, NULL);
		return;
	} else {
		route_fail(route,
			   call->verb == PETAL_CLIENT_FORWARD ? -EAGAIN
							      : -ETIMEDOUT,
			   shard_why(held));
	}
	memset(route->unsent, 0, sizeof(route->unsent));
	settle(route);
}
