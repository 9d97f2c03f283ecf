/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Calls that ask every shard. A round during which the map has grown is repeated, because a parent
 * no longer speaks for the lanes that it has given away.
 *
 * A drain has two rounds: the outboxes first, whose messages are then in their queues.
 *
 * A scan goes by the hashes of keys, which are the same in all shards. So one cursor serves them
 * all, through any split: the call returns the keys below the lowest next cursor.
 *
 * An await without a lane is for a message from before the first split. The shards that have
 * dropped it call it done, so the least fate is the true one.
 */
#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/client/core/copy.h"
#include "fabric/client/shards/private.h"
#include "fabric/log/states.h"

/* So long a look for any shard prefers shard 0, which is the first to have a new queue. */
#define PREFER_NS PETAL_MS(250)
/* So long a look for the open shards waits for the next answer. */
#define SILENT_NS PETAL_S(1)

struct sum {
	uint64_t map;   /* of this round */
	uint32_t queue; /* for the pieces */
	int fate;       /* of an await; -ENOENT: no shard has the record */
	json_t *look;
	uint64_t answered; /* the shards that are in @look */
	/* For a scan: */
	uint64_t last; /* each shard has returned its keys up to this hash */
	unsigned count;
	struct client_copy **copies;
};

static bool takes_any(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_LOOK &&
	       call->until == PETAL_LOOK_ANY_SHARD;
}

static bool takes_open(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_LOOK &&
	       call->until == CLIENT_LOOK_OPEN_SHARDS;
}

static void clear(struct sum *sum)
{
	json_decref(sum->look);
	while (sum->count > 0)
		free(sum->copies[--sum->count]);
	free(sum->copies);
}

void sum_free(struct sum *sum)
{
	if (sum != NULL)
		clear(sum);
	free(sum);
}

/* @queue: 0 stands for the outbox. */
static void begin_round(struct route *route, uint32_t queue)
{
	clear(route->sum);
	*route->sum = (struct sum){ .map = route->shards->map,
				    .queue = queue,
				    .fate = -ENOENT,
				    .last = UINT64_MAX };
	route->unsent[0] = route->shards->map;
}

static void begin(struct route *route)
{
	const struct petal_client_call *call = route->call;

	begin_round(route, call->verb == PETAL_CLIENT_DRAIN ? 0 : call->queue);
}

bool sum_begin(struct route *route)
{
	route->sum = calloc(1, sizeof(*route->sum));
	if (route->sum != NULL)
		begin(route);
	return route->sum != NULL;
}

static bool is_at_outboxes(const struct route *route)
{
	return route->call->verb == PETAL_CLIENT_DRAIN &&
	       route->sum->queue != route->call->queue;
}

static uint32_t outbox_of(const struct client_ring *ring)
{
	struct petal_lanes lanes;

	for (uint32_t i = 0; ring != NULL && i < ring->queue_count; i++) {
		if (petal_lanes_read(ring->names[i], &lanes))
			return i + 1;
	}
	return 0;
}

void sum_send(struct route *route)
{
	struct client_shards *shards = route->shards;
	/* A shard has about its share of the next keys, and more would be dropped. */
	uint32_t share =
		route->call->most / (uint32_t)__builtin_popcountll(shards->map);

	SHARDS_FOR_EACH (first, route->unsent[0]) {
		struct piece *piece;

		if (shard_is_held(&shards->at[first]))
			continue;
		route->unsent[0] &= ~(UINT64_C(1) << first);
		piece = route_piece(route, &shards->at[first], 0);
		if (piece == NULL)
			continue;
		if (is_at_outboxes(route))
			piece->call.queue =
				outbox_of(client_ring(shards->backend.client));
		/* The map may be newer than the known queues. Then look, and repeat the round. */
		if (is_at_outboxes(route) && piece->call.queue == 0) {
			piece->call.verb = PETAL_CLIENT_LOOK;
			route->sum->map = 0;
		}
		if (piece->call.verb == PETAL_CLIENT_SCAN)
			piece->call.most = share + share / 4 + 1;
		route_send(piece);
	}
}

/* Looks. */

static json_int_t number_of(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

static void add_number(json_t *to, const json_t *from, const char *key)
{
	if (json_object_get(from, key) != NULL)
		json_object_set_new(to, key,
				    json_integer(number_of(to, key) +
						 number_of(from, key)));
}

static void add_queue(json_t *to, const json_t *from)
{
	static const char *const counts[] = {
		"enqueued", "done",           "lapsed",
		"ready",    "leased",         "delayed",
		"behind",   "behind_delayed", "redelivered",
		"expired",  "reclaimed",      "stale",
		"carried",  "oldest",         "end",
		"outside",  "outside_ready",  "outside_delayed",
		"states",   "state_bytes",
	};

	for (size_t i = 0; i < sizeof(counts) / sizeof(counts[0]); i++)
		add_number(to, from, counts[i]);
	if (!json_is_true(json_object_get(from, "given")))
		json_object_set_new(to, "given", json_false());
	if (json_is_true(json_object_get(from, "encrypted")))
		json_object_set_new(to, "encrypted", json_true());
}

/* Takes over @look. The settings are those of shard 0, which has all queues. */
static void add_look(struct sum *sum, json_t *look, bool is_first)
{
	json_t *from = is_first || sum->look == NULL ? sum->look : look, *queue;
	size_t i;

	if (from != look)
		sum->look = look;
	add_number(sum->look, from, "data_bytes");
	add_number(sum->look, from, "used_bytes");
	json_array_foreach (json_object_get(from, "queues"), i, queue)
		add_queue(json_array_get(json_object_get(sum->look, "queues"),
					 i),
			  queue);
	json_decref(from);
}

/* The outbox looks like the place of a removed queue, unless it is the last one. */
static void hide_outbox(json_t *look)
{
	json_t *queues = json_object_get(look, "queues"), *queue, *value;
	struct petal_lanes lanes;
	const char *key;
	size_t i;

	json_array_foreach (queues, i, queue) {
		const char *name =
			json_string_value(json_object_get(queue, "name"));

		if (name == NULL || !petal_lanes_read(name, &lanes))
			continue;
		json_object_set_new(look, "sending",
				    json_integer(number_of(queue, "ready") +
						 number_of(queue, "leased") +
						 number_of(queue, "delayed") +
						 number_of(queue, "behind") +
						 number_of(queue, "outside")));
		json_object_foreach(queue, key, value)
			json_integer_set(value, 0);
		json_object_set_new(queue, "name", json_string(""));
		json_object_set_new(queue, "removed", json_true());
		if (i + 1 == json_array_size(queues))
			json_array_remove(queues, i);
	}
}

static void end_look(struct route *route)
{
	json_t *look = route->sum->look;
	char *text;

	hide_outbox(look);
	json_object_del(look, "lsn");
	json_object_set_new(
		look, "ring",
		json_string(petal_client_ring(route->shards->backend.client)));
	json_object_set_new(
		look, "shards",
		json_integer(__builtin_popcountll(route->shards->map)));
	json_object_set_new(look, "map",
			    json_integer((json_int_t)route->shards->map));
	if (takes_open(route->call))
		json_object_set_new(
			look, "silent",
			json_integer((json_int_t)(route->shards->map &
						  ~route->sum->answered)));
	route->call->answer = text = json_dumps(look, JSON_COMPACT);
	route_end(route, text == NULL ? -ENOMEM : 0, NULL);
	free(text);
}

/* Scans. */

static bool add_states(struct sum *sum, const struct petal_client_call *part)
{
	struct client_copy **copies =
		reallocarray(sum->copies, sum->count + (size_t)part->result + 1,
			     sizeof(struct client_copy *));

	if (copies == NULL)
		return false;
	sum->copies = copies;
	for (int i = 0; i < part->result; i++) {
		copies[sum->count] = client_copy_make(part->messages[i]);
		if (copies[sum->count] == NULL)
			return false;
		sum->count++;
	}
	/* The cursor 0 is the end, and so stands behind the highest hash. */
	if (part->cursor - 1 < sum->last)
		sum->last = part->cursor - 1;
	return true;
}

static uint64_t hash_of(const struct client_copy *copy)
{
	return petal_states_hash(copy->message.queue, copy->message.key);
}

static int compare_hashes(const void *a, const void *b)
{
	uint64_t first = hash_of(*(struct client_copy *const *)a);
	uint64_t second = hash_of(*(struct client_copy *const *)b);

	return (first > second) - (first < second);
}

static void end_scan(struct route *route)
{
	const struct petal_client_message *messages[PETAL_CLIENT_TAKE_MAX];
	struct petal_client_call *call = route->call;
	const struct sum *sum = route->sum;
	unsigned count = 0;

	qsort(sum->copies, sum->count, sizeof(struct client_copy *),
	      compare_hashes);
	call->cursor = sum->last + 1;
	for (unsigned i = 0;
	     i < sum->count && hash_of(sum->copies[i]) <= sum->last; i++) {
		const struct client_copy *copy = sum->copies[i];

		/* Parent and child both keep the answers of durable actors. */
		if (count > 0 && messages[count - 1]->key == copy->message.key)
			continue;
		if (count == call->most) {
			call->cursor = hash_of(copy);
			break;
		}
		messages[count++] = &copy->message;
	}
	call->messages = count > 0 ? messages : NULL;
	route_end(route, (int)count, NULL);
}

/* Results. */

bool sum_add(struct route *route, const struct piece *piece)
{
	const struct petal_client_call *part = &piece->call;
	struct sum *sum = route->sum;
	int result = part->result;
	json_t *look;

	if (part->verb == PETAL_CLIENT_AWAIT &&
	    (result >= 0 || result == -ENOENT)) {
		if (result >= 0 && (sum->fate < 0 || result < sum->fate))
			sum->fate = result;
	} else if (result < 0) {
		route_fail(route, result, part->why);
		return result != -ETIMEDOUT || !takes_any(route->call);
	} else if (part->verb == PETAL_CLIENT_SCAN) {
		if (!add_states(sum, part))
			route_fail(route, -ENOMEM, NULL);
	} else if (part->verb == PETAL_CLIENT_LOOK) {
		look = json_loads(part->answer, 0, NULL);
		if (look == NULL)
			route_fail(route, -ENOMEM, NULL);
		else
			add_look(sum, look, shard_first(piece->shard) == 0);
		sum->answered |= UINT64_C(1) << shard_first(piece->shard);
	}
	if (route->err == 0 && takes_open(route->call))
		client_postpone(route->shards->backend.client, route->call,
				petal_clock_now_ns() + SILENT_NS);
	if (route->err < 0 || !takes_any(route->call))
		return route->err < 0;
	client_postpone(route->shards->backend.client, route->call,
			petal_clock_now_ns() + PREFER_NS);
	return shard_first(piece->shard) == 0 ||
	       route->shards->at[0].away_ns != 0;
}

bool sum_expire(struct route *route)
{
	if (route->sum->look == NULL ||
	    !(takes_any(route->call) || takes_open(route->call)))
		return false;
	end_look(route);
	return true;
}

bool sum_end(struct route *route)
{
	const struct petal_client_call *call = route->call;
	const struct sum *sum = route->sum;

	if (takes_any(call) && sum->look != NULL) {
		end_look(route);
	} else if (route->err < 0) {
		route_end(route, route->err, route->why);
	} else if (sum->map != route->shards->map) {
		begin(route);
		return false;
	} else if (is_at_outboxes(route)) {
		begin_round(route, call->queue);
		return false;
	} else if (call->verb == PETAL_CLIENT_LOOK) {
		end_look(route);
	} else if (call->verb == PETAL_CLIENT_SCAN) {
		end_scan(route);
	} else {
		route_end(route,
			  call->verb == PETAL_CLIENT_AWAIT ? sum->fate : 0,
			  "the ring has no such record yet");
	}
	return true;
}
