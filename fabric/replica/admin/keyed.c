/* SPDX-License-Identifier: Apache-2.0 */
/* The request "queue-keys" of petald(8). An answer has to fit into one message between nodes. */
#include "fabric/replica/admin/keyed.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/config/shape.h"
#include "actors/queue/lasting.h"
#include "fabric/protocol/backlog/keyed.h"
#include "fabric/replica/admin/queues.h"
#include "fabric/replica/epoch/rings.h"

#define PAGE_MOST 32u
#define PAGE_BYTES (PETAL_WIRE_MESSAGE_MAX - 512u)
/* Enough for the longest names of a message for a durable actor, and a part of the rest. */
#define HEAD_BYTES 1200u

struct answer {
	struct daemon_ring *ring;
	unsigned queue;
	uint64_t now_ns;
	json_t *list;
	size_t bytes;
	bool has_more, is_unserved;
};

static uint64_t number_of(const json_t *request, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(request, key));
}

static json_t *refusal(int err, const char *message)
{
	return json_pack("{s:b, s:i, s:s}", "ok", 0, "error", err, "message",
			 message);
}

static json_t *head_of(const struct petal_keyed_message *message)
{
	size_t length = MIN(message->length, HEAD_BYTES);
	char hex[2 * HEAD_BYTES];

	if (message->bytes == NULL)
		return NULL;
	for (size_t n = 0; n < length; n++) {
		hex[2 * n] = "0123456789abcdef"[message->bytes[n] >> 4];
		hex[2 * n + 1] = "0123456789abcdef"[message->bytes[n] & 15];
	}
	return json_stringn(hex, 2 * length);
}

static json_t *message_json(const struct answer *answer,
			    const struct petal_keyed_message *message)
{
	static const char *const states[] = {
		[PETAL_KEYED_READY] = "ready",
		[PETAL_KEYED_LEASED] = "leased",
		[PETAL_KEYED_SEIZED] = "seized",
		[PETAL_KEYED_DELAYED] = "delayed",
		[PETAL_KEYED_BEHIND] = "behind",
		[PETAL_KEYED_SPILLED] = "spilled",
	};
	json_t *object = json_pack(
		"{s:I, s:s, s:I, s:I, s:I, s:I, s:I, s:o*}", "name",
		(json_int_t)message->name, "state", states[message->state],
		"length", (json_int_t)message->length, "deliveries",
		(json_int_t)message->deliveries, "age_ns",
		(json_int_t)message->age_ns, "leased_ns",
		(json_int_t)message->leased_ns, "delay_ns",
		(json_int_t)MIN(message->delay_ns, INT64_MAX), "head",
		head_of(message));
	const struct daemon_owner *owner =
		&answer->ring->owners[message->taker < PETAL_LOG_OWNERS
					      ? message->taker
					      : 0];

	if (answer->is_unserved && message->state == PETAL_KEYED_READY)
		json_object_set_new(object, "unserved", json_true());
	if (owner->is_open && owner->is_front)
		json_object_set_new(object, "front", json_true());
	else if (owner->is_open)
		json_object_set_new(object, "pid", json_integer(owner->pid));
	return object;
}

/* Takes over @entry. Returns false if the answer is full. */
static bool append(struct answer *answer, json_t *entry)
{
	answer->bytes += json_dumpb(entry, NULL, 0, JSON_COMPACT) + 1;
	if (answer->bytes <= PAGE_BYTES)
		return json_array_append_new(answer->list, entry) == 0;
	json_decref(entry);
	answer->has_more = true;
	return false;
}

static json_t *with_counts(json_t *object, struct petal_keyed_counts counts)
{
	json_object_update_new(object, json_pack("{s:I, s:b}", "count",
						 (json_int_t)counts.count,
						 "partial", counts.is_partial));
	return object;
}

/* Returns the first message of a key with the counts, or NULL if it has none. */
static json_t *first_of(const struct answer *answer, uint64_t key)
{
	struct petal_primary *primary = &answer->ring->primary;
	struct petal_keyed_page page = { .most = 1 };
	struct petal_keyed_message first;
	const struct petal_keyed_counts counts = primary->keyed->read(
		primary, answer->queue, key, answer->now_ns, &page, &first);

	return page.count == 0
		       ? NULL
		       : with_counts(message_json(answer, &first), counts);
}

static struct petal_keyed_counts list_keys(struct answer *answer,
					   uint64_t after)
{
	struct petal_primary *primary = &answer->ring->primary;
	struct petal_keyed_page page = { after, PAGE_MOST, 0 };
	uint64_t keys[PAGE_MOST];
	const struct petal_keyed_counts counts =
		primary->keyed->list(primary, answer->queue, answer->now_ns,
				     answer->is_unserved, &page, keys);

	answer->has_more = page.count == page.most;
	for (unsigned n = 0; n < page.count; n++) {
		json_t *entry = first_of(answer, keys[n]);

		json_object_set_new(entry, "key",
				    json_integer((json_int_t)keys[n]));
		if (entry != NULL && !append(answer, entry))
			break;
	}
	return counts;
}

static struct petal_keyed_counts list_messages(struct answer *answer,
					       uint64_t key, uint64_t after)
{
	struct petal_primary *primary = &answer->ring->primary;
	struct petal_keyed_page page = { after, PAGE_MOST, 0 };
	struct petal_keyed_message messages[PAGE_MOST];
	const struct petal_keyed_counts counts = primary->keyed->read(
		primary, answer->queue, key, answer->now_ns, &page, messages);

	answer->has_more = page.count == page.most;
	for (unsigned n = 0; n < page.count; n++) {
		if (!append(answer, message_json(answer, &messages[n])))
			break;
	}
	return counts;
}

/* Returns the number of messages that the request has changed, or 1 while it summons them. */
static unsigned repair(const struct answer *answer, const json_t *request)
{
	struct petal_primary *primary = &answer->ring->primary;
	uint64_t key = number_of(request, "key");
	uint64_t wanted = number_of(request, "first");
	json_t *first = first_of(answer, key);
	bool is_wanted = wanted == 0 || wanted == number_of(first, "name");

	json_decref(first);
	if (!is_wanted)
		return 0;
	if (json_is_true(json_object_get(request, "summon")))
		return primary->keyed->summon(primary, answer->queue, key);
	if (json_is_true(json_object_get(request, "retry")))
		return primary->keyed->retry(primary, answer->queue, key,
					     answer->now_ns);
	return primary->keyed->seize(
		primary, answer->queue, key, answer->now_ns,
		(unsigned)MIN(number_of(request, "seize"), PAGE_MOST));
}

json_t *replica_keyed(struct daemon_ring *ring, const json_t *request)
{
	struct petal_primary *primary = &ring->primary;
	const struct replica *d = ring->daemon;
	int queue = replica_queues_find(&ring->config, request);
	struct answer answer = { ring, (unsigned)queue, .now_ns = d->now_ns };
	uint64_t key = number_of(request, "key");
	uint64_t after = number_of(request, "after");
	int reason = (int)number_of(request, "retry_reason");
	struct petal_keyed_counts counts;
	unsigned changed;

	if (queue < 0)
		return refusal(-ENOENT, "the ring has no such queue");
	if (ring->role != DAEMON_PRIMARY || ring->config.recovering ||
	    primary->deposed || primary->halted || primary->is_paused ||
	    primary->dispatched_pos < primary->start_pos)
		return refusal(-EAGAIN, "the ring is getting another epoch");
	if (!petal_log_hands_out(primary->log, d->now_ns))
		return refusal(-EAGAIN,
			       "no other member answers the ring's primary");
	if (reason != 0)
		return json_pack("{s:b, s:I}", "ok", 1, "retried",
				 (json_int_t)primary->keyed->retry_all(
					 primary, answer.queue, reason,
					 d->now_ns));
	answer.is_unserved = replica_rings_unserved_ns(ring, answer.queue) != 0;
	/* The caller learns of a split only from this answer. */
	changed = key != 0 && petal_lanes_have(petal_shape_lanes(&ring->config),
					       petal_lane(key))
			  ? repair(&answer, request)
			  : 0;
	answer.list = json_array();
	counts = key == 0 ? list_keys(&answer, after)
			  : list_messages(&answer, key, after);
	return with_counts(
		json_pack("{s:b, s:s, s:i, s:b, s:o}", "ok", 1, "node",
			  petal_member_find(&d->members, d->config.self)->name,
			  "changed", (int)changed, "more", answer.has_more,
			  "list", answer.list),
		counts);
}
