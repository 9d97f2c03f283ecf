/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The channels NAME@*. The router broadcasts what the publishers of its host have put into their
 * stub, and publishes what it hears in the stub of each subscriber. The messages that one router
 * sends under one name are a stream. Their numbers show a subscriber what it has lost. Its
 * positions lie in its stub, and so outlive the router.
 *
 * A batch has the messages of one publisher. A subscriber with PETAL_CHANNEL_NEWEST gets a ring
 * for each publisher. Others get all in one ring, because a network may have hundreds.
 */
#include "fabric/router/topics.h"

#include <assert.h>
#include <endian.h>
#include <poll.h>
#include <sodium.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "rings/channel/type.h"
#include "shm/crc32c.h"
#include "shm/text.h"

#define ORIGINS_FILE "+router.streams"
#define BATCH_BYTES (2 * PETAL_FAR_ALL_BYTES + 8)
/* The file forgets a stream to make room for a further one. */
#define STREAMS_MAX 4096u
#define ORIGINS_BYTES (STREAMS_MAX * sizeof(struct origin))
/* A neighbour that has been silent for so long does not set the publishers' pace. */
#define PATIENCE_NS PETAL_MS(500)
/* A type precedes each batch. A larger one than this is repeated only after that time. */
#define SMALL_TYPE_BYTES 1024u
#define TYPE_NS PETAL_MS(100)
/* Neighbours drop a router only after a longer silence than this. */
#define PAUSE_NS PETAL_S(2)
/* A subscriber of the newest messages waits so long for a repetition, if further batches come. */
#define HOLD_NS PETAL_S(1)
#define QUIET_HOLD_NS PETAL_S(4)
#define TYPES 8u
/* These bits of a stream's key are a hash of its node, so that a subscriber notices a reboot. */
#define NODE_BITS UINT64_C(0x1fffffe)
#define MARK_BITS (UINT64_C(0xffff) << 48)
#define WAYS PETAL_CHANNEL_PEERS_MAX
#define QUIET_BITS 10
#define SENT_BITS 18

static_assert(sizeof(struct origin) == 128, "layout");

/* The seat of one publisher, in the stub of a subscriber with PETAL_CHANNEL_NEWEST. */
struct voice {
	struct voice *next;
	struct petal_channel *seat;
	uint64_t key;
};

/* A publisher's last batch, while such a subscriber waits for the repetition of earlier ones. */
struct held {
	struct held *next;
	struct head head;
	uint64_t since_ns; /* the start of the wait for its stream */
	size_t length;
	uint8_t bytes[];
};

struct topic {
	struct router_task task;
	struct petal_router *router;
	struct topic *next, *next_in_bucket;
	struct petal_channel *watch, *seat;
	struct origin origin; /* of a publisher, from its first seat on */
	uint64_t sent_ns;     /* its last message */
	uint32_t slot;
	uint32_t way; /* the publisher of the last batch */
	struct voice *voices;
	uint32_t voice_count;
	struct petal_channel *last_seat; /* that has got a batch */
	struct held *held;
	bool is_newest;
	bool is_full; /* no further voice is tried until the next tick */
	/* A publisher's type. */
	void *type;
	uint32_t type_length, type_hash, changes;
	uint64_t type_ns; /* its next repetition */
	/* The hashes of the types that a subscriber has accepted, and its last refusal. */
	uint32_t types[TYPES], type_count;
	uint32_t text_hash; /* marks the text of `petal channel` */
	char refusal[ROUTER_TEXT_BYTES];
	bool is_asked; /* a new subscriber does not know the publisher's position */
	bool is_broken;
	struct petal_far_name name;
	char file[256];
};

static bool is_publisher(const struct topic *topic)
{
	return topic->name.role == PETAL_CHANNEL_PUBLISH;
}

static struct topic **bucket_of(struct router_network *network,
				const void *name, size_t length)
{
	return &network->subscribers[petal_crc32c(0, name, length) %
				     NETWORK_BUCKETS];
}

static bool has_name(const struct topic *topic, const void *name, size_t length)
{
	return strlen(topic->name.name) == length &&
	       memcmp(topic->name.name, name, length) == 0;
}

/* A time as a shift above a mantissa of so many @bits, rounded down. */
static uint32_t time_pack(uint64_t ns, uint32_t bits)
{
	uint32_t shift = 0;

	while (ns >> shift >> bits)
		shift++;
	return shift << bits | (uint32_t)(ns >> shift);
}

static uint64_t time_unpack(uint32_t packed, uint32_t bits)
{
	return (uint64_t)(packed % (1u << bits)) << (packed >> bits);
}

/* ---- subscribers ---- */

static void skip(struct router_network *network, struct petal_channel *seat,
		 uint64_t count)
{
	petal_far_expect(seat, petal_far_expected(seat) + count);
	network->lost += count;
}

/* The key stays in the seat, so that the next router gives the publisher the same one. */
static int voice_add(struct topic *topic, uint64_t key)
{
	const struct petal_channel_setup setup = {
		.size = sizeof(setup),
		.flags = PETAL_CHANNEL_SHARED,
		.folder = topic->router->folder
	};
	struct voice *voice = malloc(sizeof(*voice));
	int err = voice ? petal_far_sit(topic->file, PETAL_CHANNEL_PUBLISH,
					&setup, key, 0, &voice->seat)
			: -ENOMEM;

	if (err) {
		free(voice);
		return err;
	}
	voice->key = key;
	voice->next = topic->voices;
	topic->voices = voice;
	topic->voice_count++;
	return 0;
}

/* Publishers for which there is no further seat share the topic's own one. */
static struct petal_channel *seat_for(struct topic *topic,
				      const struct head *head)
{
	uint64_t key = (head->stream & NODE_BITS) | 1 |
		       (head->quiet ? head->age_ns % WAYS << 32 : 0);
	struct voice *voice = topic->voices;
	struct petal_channel *seat;

	if (!topic->is_newest)
		return topic->seat;
	while (voice && voice->key != key)
		voice = voice->next;
	if (!voice && !topic->is_full) {
		topic->is_full = topic->voice_count + 2 >=
					 PETAL_FAR_ALL_SEATS ||
				 voice_add(topic, key);
		voice = topic->is_full ? NULL : topic->voices;
	}
	seat = voice ? voice->seat : topic->seat;
	/* A restarted publisher may have another seat, and must not overtake itself. */
	if (seat != topic->last_seat)
		petal_far_imitate(seat, PETAL_CHANNEL_SHARED | PETAL_FAR_FIRST);
	topic->last_seat = seat;
	return seat;
}

static bool is_accepted(const struct topic *topic, uint32_t hash)
{
	for (uint32_t i = 0; i < TYPES && hash; i++) {
		if (topic->types[i] == hash)
			return true;
	}
	return hash == 0;
}

/* The struct that a subscriber needs in place of a batch's text, or NULL. */
static const struct petal_channel_type *struct_for(const struct topic *topic,
						   uint32_t hash)
{
	const struct petal_channel_type *type;

	if (!hash || hash != topic->text_hash ||
	    petal_channel_get_type(topic->watch, false, &type))
		return NULL;
	return type->fields ? type : NULL;
}

static int json_send(struct topic *topic, struct petal_channel *seat,
		     const struct petal_channel_type *type, const void *text,
		     uint32_t length)
{
	char wrong[PETAL_CHANNEL_TYPE_NAME_MAX + 1];
	void *bytes = malloc(type->bytes);
	int err = bytes ? petal_far_json_read(type, text, length, false, bytes,
					      wrong)
			: -ENOMEM;

	if (!err)
		err = petal_channel_send(seat, bytes, type->bytes, 0);
	else if (bytes)
		snprintf(topic->refusal, sizeof(topic->refusal),
			 "`petal channel` has published text that is no JSON "
			 "of the struct '%.64s'",
			 type->name);
	free(bytes);
	return err;
}

static void type_hear(struct topic *topic, uint32_t hash, const uint8_t *at,
		      const uint8_t *end)
{
	int err;

	if (is_accepted(topic, hash))
		return;
	if (petal_far_type_is_text(at, (uint32_t)(end - at)))
		topic->text_hash = hash;
	if (struct_for(topic, hash))
		return;
	err = petal_far_type_import(topic->watch, at, (uint32_t)(end - at));
	if (!err) {
		topic->types[topic->type_count++ % TYPES] = hash;
		return;
	}
	snprintf(topic->refusal, sizeof(topic->refusal), "%s",
		 err == -EPROTOTYPE ? petal_far_type_refusal()
				    : petal_strerror(err));
	router_say_refusal(topic->router, "dropped messages of '%s@*': %s",
			   topic->name.name, topic->refusal);
}

/*
 * A batch understates its stream's age by its time in flight, so the fastest batch counts. Else a
 * subscriber could count messages as lost that its router had heard before the open.
 */
static uint64_t stream_age_ns(struct router_network *network,
			      const struct head *head)
{
	struct network_start *start =
		&network->starts[(head->stream ^ head->stream >> 32) %
				 NETWORK_STARTS];
	uint64_t now_ns = petal_clock_now_ns();

	if (start->stream != head->stream || now_ns - start->ns < head->age_ns)
		*start = (struct network_start){ head->stream,
						 now_ns - head->age_ns };
	return now_ns - start->ns;
}

/* Whether the message of the field @quiet may have followed the subscriber's open. */
static bool is_owed(const struct topic *topic, const struct head *head,
		    uint64_t age_ns)
{
	uint64_t quiet_ns = time_unpack(le16toh(head->quiet), QUIET_BITS);

	return head->quiet && age_ns - head->age_ns + quiet_ns <
				      petal_far_streams_age_ns(topic->seat);
}

/* Whether a subscriber that first hears of a stream has missed messages that it cannot count. */
static bool has_gap(const struct topic *topic, const struct head *head,
		    uint64_t first, uint64_t age_ns)
{
	return petal_far_has_stream(topic->seat, head->stream, NODE_BITS) ||
	       (first && is_owed(topic, head, age_ns));
}

/* How a subscriber stands to a batch. */
struct standing {
	uint64_t next;
	bool has_gap;
	bool is_behind; /* it lacks earlier messages, and their router can repeat some */
	bool is_later; /* it has not heard of the stream, and is owed nothing so far */
};

static struct standing standing_of(const struct topic *topic,
				   const struct head *head)
{
	struct standing standing = { .next = petal_far_stream_next(
					     topic->seat, head->stream) };
	uint64_t open_ns, age_ns;

	if (standing.next == PETAL_FAR_UNKNOWN) {
		open_ns = petal_far_age_ns(topic->watch);
		age_ns = stream_age_ns(topic->router->network, head);
		/* A subscriber is owed all of a stream that is younger than itself. */
		standing.next = age_ns > open_ns ? head->number : 0;
		standing.has_gap = has_gap(topic, head, standing.next, age_ns);
		standing.is_later = age_ns > open_ns &&
				    !is_owed(topic, head, age_ns);
		standing.is_behind = standing.next && !standing.is_later;
	}
	standing.is_behind |= head->quiet && head->number > standing.next;
	return standing;
}

static void subscriber_give(struct petal_router *router, struct topic *topic,
			    const struct head *head, struct standing standing,
			    const uint8_t *at, const uint8_t *end)
{
	struct petal_channel *seat = seat_for(topic, head);
	const struct petal_channel_type *type = struct_for(topic, head->type);
	bool has_type = type || is_accepted(topic, head->type);
	uint64_t next;

	if (standing.has_gap)
		petal_far_gap(seat);
	next = petal_far_stream_begin(seat, head->stream, standing.next);
	if (has_type && at < end)
		topic->refusal[0] = '\0';
	/* Only a message can show the count. */
	if (head->number > next && at < end)
		skip(router->network, seat, head->number - next);
	for (uint32_t length; at < end && head->number >= next;
	     at += 4 + length) {
		length = petal_batch_length(at);
		if (!has_type ||
		    (type ? json_send(topic, seat, type, at + 4, length)
			  : petal_channel_send(seat, at + 4, length, 0)))
			skip(router->network, seat, 1);
		else
			router->network->received++;
	}
	petal_far_stream_end(seat);
}

/* Gives the held batches that follow no loss any more, or have waited for long enough. */
static void held_give(struct petal_router *router, struct topic *topic,
		      uint64_t busy_stream)
{
	for (struct held **at = &topic->held, *held; (held = *at) != NULL;) {
		struct standing standing = standing_of(topic, &held->head);
		uint64_t end_ns =
			held->since_ns + (held->head.stream == busy_stream
						  ? HOLD_NS
						  : QUIET_HOLD_NS);

		if (standing.is_behind && router->now_ns < end_ns) {
			router_chores_at(router, end_ns);
			at = &held->next;
			continue;
		}
		subscriber_give(router, topic, &held->head, standing,
				held->bytes, held->bytes + held->length);
		*at = held->next;
		free(held);
	}
}

/* Return: whether the wait for this stream begins. */
static bool batch_hold(struct petal_router *router, struct topic *topic,
		       const struct head *head, const uint8_t *bytes,
		       size_t length)
{
	struct held *held = malloc(sizeof(*held) + length), **at = &topic->held;
	bool is_first = true;

	if (!held)
		return true;
	*held = (struct held){ .head = *head,
			       .since_ns = router->now_ns,
			       .length = length };
	memcpy(held->bytes, bytes, length);
	for (struct held *other; (other = *at) != NULL;) {
		bool is_same = other->head.stream == head->stream;

		if (is_same) {
			held->since_ns = other->since_ns;
			is_first = false;
		}
		if (is_same &&
		    other->head.age_ns % WAYS == head->age_ns % WAYS) {
			*at = other->next;
			free(other);
		} else {
			at = &other->next;
		}
	}
	*at = held;
	held_give(router, topic, head->stream);
	return is_first;
}

/* Return: whether the subscriber needs a repetition. */
static bool batch_hear(struct petal_router *router, struct topic *topic,
		       const struct head *head, const uint8_t *at,
		       const uint8_t *end)
{
	struct standing standing = standing_of(topic, head);

	if (at == end) {
		/* Only a message says which publisher's ring can show the gap. */
		if (standing.has_gap && topic->is_newest)
			return standing.is_behind;
		/* The subscriber begins with the repetition, which may have the number 0. */
		if (standing.is_behind && standing.next == head->number)
			standing.has_gap =
				has_gap(topic, head, --standing.next,
					stream_age_ns(router->network, head));
		subscriber_give(router, topic, head, standing, at, end);
		return standing.is_behind;
	}
	/* The missed messages may be the newest of other publishers, and must come first. */
	if (standing.is_behind && topic->is_newest)
		return batch_hold(router, topic, head, at, (size_t)(end - at));
	subscriber_give(router, topic, head, standing, at, end);
	return false;
}

/* The message ends at @type. Its type is old, so it concerns only those who get the message. */
static void repetition_hear(struct petal_router *router, struct topic *topic,
			    const struct head *head, const uint8_t *at,
			    const uint8_t *type, const uint8_t *end)
{
	struct standing standing = standing_of(topic, head);

	if (standing.is_later || head->number < standing.next)
		return;
	type_hear(topic, head->type, type, end);
	subscriber_give(router, topic, head, standing, at, type);
	held_give(router, topic, 0);
}

static void ask(struct petal_router *router, enum network_kind kind,
		uint64_t stream, const void *name, size_t length)
{
	const struct head head = { .kind = (uint8_t)kind,
				   .name_length = (uint8_t)length,
				   .stream = htole64(stream) };
	uint8_t bytes[TOPICS_HEAD_BYTES];

	memcpy(mempcpy(bytes, &head, sizeof(head)), name, length);
	network_broadcast(router, bytes, sizeof(head) + length);
}

/* Return: the end of the head's name; NULL: the bytes are damaged. */
static const uint8_t *head_read(const uint8_t *at, const uint8_t *end,
				struct head *head)
{
	if ((size_t)(end - at) < sizeof(*head))
		return NULL;
	memcpy(head, at, sizeof(*head));
	at += sizeof(*head);
	head->stream = le64toh(head->stream);
	head->number = le64toh(head->number);
	head->age_ns = le64toh(head->age_ns);
	return head->name_length > end - at ||
			       head->name_length > PETAL_CHANNEL_NAME_MAX ||
			       head->stream == 0 ||
			       head->number > PETAL_MIRROR_NUMBER_MAX
		       ? NULL
		       : at + head->name_length;
}

/* The subscriber of a name behind @topic, or with NULL the first one. */
static struct topic *subscriber_next(struct petal_router *router,
				     struct topic *topic, const void *name,
				     size_t length)
{
	topic = topic ? topic->next_in_bucket
		      : *bucket_of(router->network, name, length);
	while (topic && (!topic->seat || !has_name(topic, name, length)))
		topic = topic->next_in_bucket;
	return topic;
}

/* Such a list may have waited in the overlay for long, so its times decide nothing. */
static void positions_hear(struct petal_router *router, const uint8_t *at,
			   const uint8_t *end)
{
	struct head head;

	while ((at = head_read(at, end, &head)) != NULL) {
		const uint8_t *name = at - head.name_length;
		bool is_unknown = false, is_behind = false;

		for (struct topic *topic = NULL;
		     (topic = subscriber_next(router, topic, name,
					      head.name_length)) != NULL;) {
			uint64_t next =
				petal_far_stream_next(topic->seat, head.stream);

			is_unknown |= next == PETAL_FAR_UNKNOWN;
			is_behind |= next < head.number;
		}
		if (is_unknown)
			ask(router, NETWORK_SUBSCRIBED, 1, name,
			    head.name_length);
		if (is_behind)
			ask(router, NETWORK_MISSED, head.stream, name,
			    head.name_length);
	}
}

static void question_hear(struct petal_router *router, const struct head *head,
			  const uint8_t *name)
{
	bool has_publisher = false;

	for (struct topic *topic = router->network->topics;
	     topic && head->kind == NETWORK_SUBSCRIBED; topic = topic->next) {
		if (!topic->origin.key ||
		    !has_name(topic, name, head->name_length))
			continue;
		topic->is_asked = has_publisher = true;
		router_chores_at(router, 0);
	}
	if (!has_publisher)
		latest_hear(router, head, name);
}

void topics_hear(struct petal_router *router, const uint8_t *bytes,
		 size_t length)
{
	struct head head;
	const uint8_t *end = bytes + length, *name = bytes + sizeof(head);
	const uint8_t *first = head_read(bytes, end, &head), *at = first;
	bool is_behind = false;

	if (!first)
		return;
	if (head.kind == NETWORK_POSITIONS) {
		positions_hear(router, bytes, end);
		return;
	}
	if (head.kind == NETWORK_SUBSCRIBED || head.kind == NETWORK_MISSED) {
		question_hear(router, &head, name);
		return;
	}
	stream_age_ns(router->network, &head);
	while ((head.kind != NETWORK_AGAIN || at == first) && end - at >= 4 &&
	       petal_batch_length(at) <= (size_t)(end - at - 4))
		at += 4 + petal_batch_length(at);
	for (struct topic *topic = NULL;
	     (topic = subscriber_next(router, topic, name, head.name_length)) !=
	     NULL;) {
		if (head.kind == NETWORK_TYPE)
			type_hear(topic, head.type, first, end);
		else if (head.kind == NETWORK_AGAIN && at > first)
			repetition_hear(router, topic, &head, first, at, end);
		else if (head.kind == NETWORK_MESSAGES && at == end)
			is_behind |=
				batch_hear(router, topic, &head, first, end);
	}
	if (is_behind)
		ask(router, NETWORK_MISSED, head.stream, name,
		    head.name_length);
}

/* ---- publishers ---- */

/* The fastest neighbour sets the pace. A publisher waits only if that delays nobody else. */
static bool is_crowded(struct petal_router *router, const char *name)
{
	bool is_full = false;

	for (const struct router_link *link = router->links; link;
	     link = link->next) {
		if (!network_is_neighbour(link))
			continue;
		if (!link_is_full(link))
			return false;
		is_full |= link_silence_ns(link) < PATIENCE_NS;
	}
	for (const struct topic *topic =
		     *bucket_of(router->network, name, strlen(name));
	     topic && is_full; topic = topic->next_in_bucket)
		is_full = !has_name(topic, name, strlen(name));
	return is_full;
}

/* A file that a reboot has cut back, or a copy on another host, must continue no stream. */
uint32_t router_host_mark(const struct petal_router *router)
{
	char boot[64] = "";

	(void)petal_text_read(AT_FDCWD, "/proc/sys/kernel/random/boot_id", boot,
			      sizeof(boot));
	return petal_crc32c(petal_crc32c(0, boot, strlen(boot)), router->node,
			    strlen(router->node));
}

static uint64_t key_of(const struct petal_router *router, uint32_t mark,
		       uint64_t begun_ns)
{
	uint64_t own = (uint64_t)petal_crc32c(mark, &begun_ns, sizeof(begun_ns))
		       << 25;

	return ((uint64_t)mark << 32 & MARK_BITS) | (own & ~MARK_BITS) |
	       (petal_crc32c(0, router->node, strlen(router->node)) &
		NODE_BITS) |
	       1;
}

static bool origin_read(struct petal_router *router, uint32_t slot,
			struct origin *ret_origin)
{
	struct router_network *network = router->network;

	if (network->origins_fd < 0)
		network->origins_fd = router_file_open(router, ORIGINS_FILE);
	return slot < STREAMS_MAX &&
	       pread(network->origins_fd, ret_origin, sizeof(*ret_origin),
		     (off_t)(slot * sizeof(*ret_origin))) ==
		       sizeof(*ret_origin);
}

/* A key that release 0.3.0 has stored begins with the mark. */
static bool is_own(const struct petal_router *router, uint32_t mark,
		   const struct origin *origin)
{
	return (origin->key == key_of(router, mark, origin->begun_ns) ||
		origin->key >> 32 == mark) &&
	       origin->key & 1 && origin->number < PETAL_MIRROR_NUMBER_MAX / 2;
}

bool topics_continue(struct petal_router *router, uint32_t slot, uint64_t key)
{
	struct origin stored;

	return origin_read(router, slot, &stored) && stored.key == key &&
	       is_own(router, router_host_mark(router), &stored);
}

/* Continues the stream of an earlier stub or router. Without the file, each stub has its own. */
static void origin_find(struct petal_router *router, struct topic *topic)
{
	struct origin stored, *origin = &topic->origin;
	uint32_t mark = router_host_mark(router);

	for (topic->slot = 0; origin_read(router, topic->slot, &stored);
	     topic->slot++) {
		if (strncmp(stored.name, topic->name.name,
			    sizeof(stored.name)) != 0)
			continue;
		if (is_own(router, mark, &stored)) {
			*origin = stored;
			latest_count(router, origin);
			topic->sent_ns = stored.begun_ns +
					 time_unpack(stored.sent, SENT_BITS);
			return;
		}
		break;
	}
	*origin = (struct origin){ .begun_ns = petal_clock_now_ns() };
	strcpy(origin->name, topic->name.name);
	origin->key = key_of(router, mark, origin->begun_ns);
	if (topic->slot == STREAMS_MAX)
		topic->slot = randombytes_uniform(STREAMS_MAX);
}

/* A writer stores its type before its first message. */
static void type_update(struct topic *topic)
{
	uint32_t changes = petal_far_changes(topic->watch);
	void *old = topic->type;

	if (changes != topic->changes &&
	    petal_far_type_export(topic->watch, &topic->type,
				  &topic->type_length) == 0) {
		free(old);
		topic->changes = changes;
		topic->type_ns = 0;
		if (topic->type)
			topic->type_hash = petal_crc32c(0, topic->type,
							topic->type_length) |
					   1;
	}
}

/* Broadcasts the type of a batch that is complete, and enters its hash in the batch's head. */
static void type_send(struct petal_router *router, struct topic *topic,
		      uint8_t *batch)
{
	size_t before = sizeof(struct head) + strlen(topic->name.name);
	uint8_t *bytes = batch + BATCH_BYTES;

	if (!topic->type)
		return;
	memcpy(batch + offsetof(struct head, type), &topic->type_hash,
	       sizeof(topic->type_hash));
	if (topic->type_length > SMALL_TYPE_BYTES &&
	    router->now_ns < topic->type_ns)
		return;
	topic->type_ns = router->now_ns + TYPE_NS;
	memcpy(mempcpy(bytes, batch, before), topic->type, topic->type_length);
	bytes[0] = NETWORK_TYPE;
	network_broadcast(router, bytes, before + topic->type_length);
}

size_t topics_head_put(uint8_t *bytes, enum network_kind kind,
		       const struct origin *origin, uint64_t sent_ns,
		       uint32_t way)
{
	uint64_t now_ns = petal_clock_now_ns();
	const struct head head = {
		.kind = (uint8_t)kind,
		.quiet = htole16((uint16_t)time_pack((now_ns - sent_ns) | 1,
						     QUIET_BITS)),
		.name_length = (uint8_t)strlen(origin->name),
		.stream = htole64(origin->key),
		.number = htole64(origin->number),
		.age_ns = htole64((now_ns - origin->begun_ns) / WAYS * WAYS +
				  way),
	};

	memcpy(bytes, &head, sizeof(head));
	memcpy(bytes + sizeof(head), origin->name, head.name_length);
	return sizeof(head) + head.name_length;
}

/* Writes an empty batch. Return: its length. */
static size_t batch_begin(struct topic *topic, uint8_t *bytes)
{
	topic->is_asked = false;
	return topics_head_put(bytes, NETWORK_MESSAGES, &topic->origin,
			       topic->sent_ns, topic->way);
}

/* Writes a stream's record. Return: its number in the mapped file, or after an error in memory. */
static volatile uint64_t *origin_store(struct petal_router *router,
				       struct topic *topic)
{
	struct router_network *network = router->network;
	int fd = network->origins_fd;
	void *file = network->origins;

	if (!file)
		file = mmap(NULL, ORIGINS_BYTES, PROT_WRITE, MAP_SHARED, fd, 0);
	if (file != MAP_FAILED)
		network->origins = file;
	if (file != MAP_FAILED &&
	    pwrite(fd, &topic->origin, sizeof(struct origin),
		   (off_t)(topic->slot * sizeof(struct origin))) ==
		    sizeof(struct origin))
		return &network->origins[topic->slot].number;
	router_say_refusal(router, "cannot write '%s/%s': %s", router->folder,
			   ORIGINS_FILE, petal_strerror(fd < 0 ? fd : -errno));
	return &topic->origin.number;
}

static void message_retain(struct petal_router *router, struct topic *topic,
			   const struct petal_far_record *message)
{
	type_update(topic);
	latest_store(router,
		     (struct latest_record){
			     .way = topic->way,
			     .length = message->length,
			     .type_length = topic->type ? topic->type_length
							: 0,
			     .type_hash = topic->type ? topic->type_hash : 0,
			     .origin_slot = topic->slot,
			     .sent_ns = topic->sent_ns,
			     .stub = petal_far_id(topic->seat),
			     .end = message->end,
			     .origin = topic->origin },
		     topic->type, message->bytes);
}

/* A message that is too long still takes a number, so the subscribers count it. */
static void batch_send(struct petal_router *router, struct topic *topic,
		       struct petal_far_record *message, uint8_t *bytes)
{
	struct origin *origin = &topic->origin;
	volatile uint64_t *stored;
	uint64_t now_ns = petal_clock_now_ns();
	size_t length = batch_begin(topic, bytes);

	topic->sent_ns = now_ns;
	origin->sent = time_pack(now_ns - origin->begun_ns, SENT_BITS);
	stored = origin_store(router, topic);
	for (bool has_more = true; has_more;) {
		const struct petal_far_record sent = *message;
		bool fits = sent.length <= PETAL_FAR_ALL_BYTES;

		if (fits) {
			petal_batch_set_length(bytes + length, sent.length);
			memcpy(bytes + length + 4, sent.bytes, sent.length);
			length += 4 + sent.length;
			router->network->sent++;
		}
		petal_far_advance(topic->seat, topic->way, &sent);
		has_more = fits && length < PETAL_FAR_ALL_BYTES &&
			   petal_far_peek(topic->seat, topic->way, message) ==
				   0;
		if (fits &&
		    (!has_more || message->length > PETAL_FAR_ALL_BYTES))
			message_retain(router, topic, &sent);
		/* A successor must know of the message by the time it is finished. */
		origin->number++;
		*stored = origin->number;
		petal_far_confirm(topic->seat, topic->way, sent.end);
	}
	type_send(router, topic, bytes);
	network_broadcast(router, bytes, length);
}

/* An embedded router that has had no call for long may have been dropped without knowing it. */
static bool is_dropped(const struct topic *topic)
{
	bool has_neighbour = false;

	if (!topic->router->guests ||
	    !petal_clock_has_come(topic->sent_ns + PAUSE_NS))
		return false;
	for (const struct router_link *link = topic->router->links; link;
	     link = link->next) {
		struct pollfd end = { .events = POLLRDHUP };

		if (!link->gossip.is_neighbour || !link->stream)
			continue;
		end.fd = link->stream->fd;
		if (!link->fault && poll(&end, 1, 0) <= 0)
			return false;
		has_neighbour = true;
	}
	return has_neighbour;
}

/* The messages stay in their stub while the router is cut off from its seeds. */
static bool may_publish(const struct topic *topic)
{
	return !seeds_problem(topic->router)[0] &&
	       !is_crowded(topic->router, topic->name.name);
}

/* Gives the publishers turns. Return: 0; -EAGAIN: none has a message; or another error. */
static int publisher_find(struct topic *topic,
			  struct petal_far_record *ret_message)
{
	uint32_t way = topic->way, first = WAYS;

	for (uint32_t i = 0; i < WAYS; i++) {
		uint64_t number;
		int err;

		way = petal_far_way_next(topic->seat, way + 1);
		if (way == WAYS)
			way = petal_far_way_next(topic->seat, 0);
		if (way == first || way == WAYS)
			return -EAGAIN;
		if (first == WAYS)
			first = way;
		err = petal_far_way_start(topic->seat, way, &number);
		if (!err)
			err = petal_far_peek(topic->seat, way, ret_message);
		if (!err)
			topic->way = way;
		if (err != -EAGAIN && err != -EBUSY)
			return err;
	}
	return -EAGAIN;
}

static enum task_state publisher_run(struct router_task *task)
{
	struct topic *topic = (struct topic *)task;
	struct router_network *network = topic->router->network;
	struct petal_far_record message;
	int err;

	if (topic->is_broken)
		return TASK_IDLE;
	/* The second half is for the type. */
	if (!network->batch)
		network->batch = malloc((size_t)2 * BATCH_BYTES);
	if (!network->batch || !may_publish(topic) || is_dropped(topic))
		return TASK_BLOCKED;
	err = publisher_find(topic, &message);
	topic->is_broken = err && err != -EAGAIN;
	if (err)
		return TASK_IDLE;
	if (latest_has(topic->router, &topic->origin, topic->way,
		       petal_far_id(topic->seat), message.end)) {
		petal_far_advance(topic->seat, topic->way, &message);
		petal_far_confirm(topic->seat, topic->way, message.end);
	} else {
		batch_send(topic->router, topic, &message, network->batch);
	}
	return TASK_BUSY;
}

static void publisher_arm(struct router_task *task, bool is_armed)
{
	struct topic *topic = (struct topic *)task;

	petal_far_arm(topic->seat, is_armed && may_publish(topic));
}

/* ---- stubs ---- */

static void seat_leave(struct petal_router *router, struct topic *topic)
{
	if (topic->seat && is_publisher(topic))
		router_unwatch(router, petal_channel_fd(topic->seat));
	task_remove(router, &topic->task);
	for (struct voice *voice; (voice = topic->voices) != NULL;
	     free(voice)) {
		topic->voices = voice->next;
		petal_far_abandon(voice->seat);
	}
	topic->voice_count = 0;
	for (struct held *held; (held = topic->held) != NULL; free(held))
		topic->held = held->next;
	petal_channel_abort(topic->seat);
	topic->seat = topic->last_seat = NULL;
	topic->is_broken = false;
}

static int subscriber_seat(struct topic *topic,
			   struct petal_channel_setup setup)
{
	int err = petal_far_streams_open(topic->watch);

	topic->is_newest = petal_far_flags(topic->watch) & PETAL_CHANNEL_NEWEST;
	setup.flags = topic->is_newest ? PETAL_CHANNEL_SHARED : 0;
	for (uint32_t way = petal_far_way_next(topic->watch, 0);
	     way < WAYS && topic->is_newest && !err;
	     way = petal_far_way_next(topic->watch, way + 1)) {
		uint64_t key = petal_far_way_key(topic->watch, way);

		err = key ? voice_add(topic, key) : 0;
	}
	if (!err)
		err = petal_far_sit(topic->file, PETAL_CHANNEL_PUBLISH, &setup,
				    0, 0, &topic->seat);
	if (err)
		return err;
	petal_far_stream_end(topic->seat);
	/* A subscriber must know where a quiet stream stands, to count what it misses of it. */
	ask(topic->router, NETWORK_SUBSCRIBED, 1, topic->name.name,
	    strlen(topic->name.name));
	return 0;
}

static void seat_take(struct petal_router *router, struct topic *topic)
{
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .folder = router->folder };
	int err = is_publisher(topic)
			  ? petal_far_sit(topic->file, PETAL_CHANNEL_RECEIVE,
					  &setup, 0, 0, &topic->seat)
			  : subscriber_seat(topic, setup);

	if (!err && is_publisher(topic))
		err = task_watch(router, &topic->task,
				 petal_channel_fd(topic->seat));
	/* Subscribers notice a reboot only if they know the stream, even one without a message. */
	if (!err && is_publisher(topic) && !topic->origin.key) {
		origin_find(router, topic);
		origin_store(router, topic);
		topic->is_asked = true;
	}
	if (!err)
		return;
	if (err != -EAGAIN)
		petal_far_report(topic->watch, err,
				 petal_channel_explain(topic->seat, err), true);
	seat_leave(router, topic);
}

static void topic_free(struct petal_router *router, struct topic *topic)
{
	struct topic **at = bucket_of(router->network, topic->name.name,
				      strlen(topic->name.name));

	while (*at && *at != topic)
		at = &(*at)->next_in_bucket;
	if (*at)
		*at = topic->next_in_bucket;
	for (at = &router->network->topics; *at != topic; at = &(*at)->next)
		continue;
	*at = topic->next;
	if (router->network->patrol == topic)
		router->network->patrol = topic->next;
	router->network->topic_count--;
	seat_leave(router, topic);
	petal_channel_close(topic->watch);
	free(topic->type);
	free(topic);
}

static void position_tell(struct petal_router *router, struct topic *topic)
{
	uint8_t batch[TOPICS_HEAD_BYTES];

	if (topic->is_asked && !seeds_problem(router)[0])
		network_broadcast(router, batch, batch_begin(topic, batch));
}

static void topic_check(struct petal_router *router, struct topic *topic)
{
	topic->is_full = false;
	position_tell(router, topic);
	if (topic->seat && (topic->is_broken || petal_far_tick(topic->seat, 0)))
		seat_leave(router, topic);
	if (topic->seat && is_publisher(topic))
		task_poll(router, &topic->task);
	if (petal_far_tick(topic->watch, 0) ||
	    !petal_far_is_wanted(topic->watch))
		topic_free(router, topic);
}

void topics_check(struct petal_router *router, const char *file)
{
	for (struct topic *topic = router->network->topics, *next; topic;
	     topic = next) {
		next = topic->next;
		if (!file || strcmp(topic->file, file) == 0)
			topic_check(router, topic);
	}
}

uint32_t topics_patrol(struct petal_router *router)
{
	struct router_network *network = router->network;

	if (!network)
		return 0;
	if (!network->patrol)
		network->patrol = network->topics;
	for (uint32_t i = 0; i < ROUTER_PATROL && network->patrol; i++) {
		struct topic *topic = network->patrol;

		network->patrol = topic->next;
		topic_check(router, topic);
	}
	return network->topic_count;
}

void topic_add(struct petal_router *router, const char *file,
	       const struct petal_far_name *name)
{
	struct topic **bucket =
		bucket_of(router->network, name->name, strlen(name->name));
	struct topic *topic = router->network->topics;

	while (topic && strcmp(topic->file, file) != 0)
		topic = topic->next;
	if (topic || (name->role != PETAL_CHANNEL_PUBLISH &&
		      name->role != PETAL_CHANNEL_SUBSCRIBE))
		return;
	topic = calloc(1, sizeof(*topic));
	if (!topic)
		return;
	topic->name = *name;
	topic->router = router;
	topic->task.run = publisher_run;
	topic->task.arm = publisher_arm;
	snprintf(topic->file, sizeof(topic->file), "%s", file);
	if (stub_watch(router, file,
		       is_publisher(topic) ? PETAL_CHANNEL_RECEIVE
					   : PETAL_CHANNEL_PUBLISH,
		       &topic->watch)) {
		free(topic);
		return;
	}
	topic->next = router->network->topics;
	router->network->topics = topic;
	router->network->topic_count++;
	if (is_publisher(topic))
		return;
	topic->next_in_bucket = *bucket;
	*bucket = topic;
}

void topics_chores(struct petal_router *router)
{
	for (struct topic *topic = router->network->topics; topic;
	     topic = topic->next) {
		const char *problem = seeds_problem(router);

		/* A subscriber that starts together with its router waits until that has joined. */
		if (!topic->seat &&
		    (is_publisher(topic) || !network_is_young(router)))
			seat_take(router, topic);
		if (!topic->seat)
			continue;
		position_tell(router, topic);
		held_give(router, topic, 0);
		petal_far_report_peers(topic->watch, 1);
		petal_far_report(topic->watch,
				 router->network->is_refused ? -PETAL_ETAKEN
				 : problem[0]                ? -ENOLINK
				 : topic->refusal[0]         ? -EPROTOTYPE
							     : 0,
				 problem[0] ? problem : topic->refusal, true);
	}
	latest_chores(router);
}

void topics_close(struct petal_router *router)
{
	struct router_network *network = router->network;

	for (struct topic *topic = network->topics, *next; topic;
	     topic = next) {
		next = topic->next;
		petal_far_report_peers(topic->watch, 0);
		topic_free(router, topic);
	}
	free(network->batch);
	latest_close(network);
	if (network->origins)
		munmap(network->origins, ORIGINS_BYTES);
	if (network->origins_fd >= 0)
		close(network->origins_fd);
}
