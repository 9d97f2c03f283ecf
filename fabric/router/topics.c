/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The channels NAME@*. The router broadcasts what the publishers of its host have put into their
 * stub, and publishes what it hears in the stub of each subscriber. The messages that one router
 * sends under one name are a stream. Their numbers show a subscriber what it has lost.
 */
#include "fabric/router/network.h"

#include <endian.h>
#include <sodium.h>
#include <stdio.h>
#include <unistd.h>

#include "shm/crc32c.h"
#include "shm/text.h"

#define ORIGINS_FILE "+router.streams"
#define BATCH_BYTES (2 * PETAL_FAR_ALL_BYTES + 8)
/* A subscriber, or the file, forgets a stream to make room for a further one. */
#define STREAMS_MAX 4096u
/* A publisher gets a broadcast in each such time, and may save BURST of them. */
#define PACE_NS PETAL_MS(1)
#define BURST 8u
/* A neighbour with a full link holds the publishers up, unless it has been silent for so long. */
#define PATIENCE_NS PETAL_MS(500)

/* Little-endian. The name follows, and then the messages as in a BATCH. */
struct head {
	uint8_t kind;
	uint8_t name_length;
	uint8_t reserved[6];
	uint64_t stream;
	uint64_t number; /* of the first message, from 0 */
	uint64_t age_ns; /* of the stream */
};

struct stream {
	struct stream *next;
	uint64_t key;
	uint64_t number; /* of its next message */
};

/* A stream of this router, and its record in ORIGINS_FILE. That file outlives the router. */
struct origin {
	uint64_t key, number, begun_ns;
	char name[104];
};

struct topic {
	struct topic *next;
	struct petal_channel *watch, *seat;
	struct stream *streams; /* that a subscriber has heard */
	struct origin origin;   /* of a publisher, from its first message on */
	uint32_t slot;
	uint64_t opened_ns;
	uint64_t due_ns; /* of a publisher's next broadcast */
	bool is_broken;
	struct petal_far_name name;
	char file[256];
};

static bool is_publisher(const struct topic *topic)
{
	return topic->name.role == PETAL_CHANNEL_PUBLISH;
}

/* Finds a stream, or adds one whose key is still 0. NULL: there is no memory. */
static struct stream *stream_get(struct topic *topic, uint64_t key)
{
	struct stream **at = &topic->streams, *stream;
	uint32_t count = 0;

	while ((stream = *at) != NULL && stream->key != key) {
		if (++count < STREAMS_MAX) {
			at = &stream->next;
			continue;
		}
		*at = stream->next;
		free(stream);
	}
	if (stream)
		*at = stream->next;
	else if (!(stream = calloc(1, sizeof(*stream))))
		return NULL;
	stream->next = topic->streams;
	topic->streams = stream;
	return stream;
}

static void streams_free(struct stream *stream)
{
	for (struct stream *next; stream; stream = next) {
		next = stream->next;
		free(stream);
	}
}

/* ---- subscribers ---- */

static void skip(struct router_network *network, struct topic *topic,
		 uint64_t count)
{
	petal_far_expect(topic->seat, petal_far_expected(topic->seat) + count);
	network->lost += count;
}

static void subscriber_give(struct petal_router *router, struct topic *topic,
			    const struct head *head, const uint8_t *at,
			    const uint8_t *end)
{
	struct stream *stream = stream_get(topic, head->stream);

	if (!stream)
		return;
	/* A subscriber is owed all of a stream that is younger than itself. */
	if (!stream->key &&
	    head->age_ns > petal_clock_now_ns() - topic->opened_ns)
		stream->number = head->number;
	stream->key = head->stream;
	if (head->number < stream->number)
		return;
	if (head->number > stream->number)
		skip(router->network, topic, head->number - stream->number);
	stream->number = head->number;
	for (uint32_t length; at < end; at += 4 + length, stream->number++) {
		length = petal_batch_length(at);
		if (petal_channel_send(topic->seat, at + 4, length, 0))
			skip(router->network, topic, 1);
		else
			router->network->received++;
	}
}

void topics_hear(struct petal_router *router, const uint8_t *bytes,
		 size_t length)
{
	const uint8_t *end = bytes + length, *name, *first, *at;
	struct head head;

	if (length < sizeof(head))
		return;
	memcpy(&head, bytes, sizeof(head));
	head.stream = le64toh(head.stream);
	head.number = le64toh(head.number);
	head.age_ns = le64toh(head.age_ns);
	if (head.name_length > length - sizeof(head) || head.stream == 0 ||
	    head.number > PETAL_MIRROR_NUMBER_MAX)
		return;
	name = bytes + sizeof(head);
	at = first = name + head.name_length;
	while (end - at >= 4 &&
	       petal_batch_length(at) <= (size_t)(end - at - 4))
		at += 4 + petal_batch_length(at);
	for (struct topic *topic = router->network->topics; topic && at == end;
	     topic = topic->next) {
		if (!is_publisher(topic) && topic->seat &&
		    strlen(topic->name.name) == head.name_length &&
		    memcmp(topic->name.name, name, head.name_length) == 0)
			subscriber_give(router, topic, &head, first, end);
	}
}

/* ---- publishers ---- */

static bool is_crowded(const struct petal_router *router)
{
	for (const struct router_link *link = router->links; link;
	     link = link->next) {
		if (network_is_neighbour(link) && link_is_full(link) &&
		    link_silence_ns(link) < PATIENCE_NS)
			return true;
	}
	return false;
}

/* A file that a reboot has cut back, or a copy on another host, must continue no stream. */
static uint32_t host_mark(const struct petal_router *router)
{
	char boot[64] = "";

	(void)petal_text_read(AT_FDCWD, "/proc/sys/kernel/random/boot_id", boot,
			      sizeof(boot));
	return petal_crc32c(petal_crc32c(0, boot, strlen(boot)), router->node,
			    strlen(router->node));
}

/* Continues the stream of an earlier stub or router. Without the file, each stub has its own. */
static void origin_find(struct petal_router *router, struct topic *topic)
{
	struct router_network *network = router->network;
	struct origin stored, *origin = &topic->origin;
	uint64_t mark = host_mark(router);

	if (network->origins_fd < 0)
		network->origins_fd = router_file_open(router, ORIGINS_FILE);
	for (topic->slot = 0;
	     topic->slot < STREAMS_MAX &&
	     pread(network->origins_fd, &stored, sizeof(stored),
		   (off_t)(topic->slot * sizeof(stored))) == sizeof(stored);
	     topic->slot++) {
		if (strncmp(stored.name, topic->name.name,
			    sizeof(stored.name)) != 0)
			continue;
		if (stored.key >> 32 == mark && stored.key & 1 &&
		    stored.number < PETAL_MIRROR_NUMBER_MAX / 2) {
			*origin = stored;
			return;
		}
		break;
	}
	*origin = (struct origin){ .begun_ns = petal_clock_now_ns() };
	strcpy(origin->name, topic->name.name);
	origin->key = mark << 32 | randombytes_random() | 1;
	if (topic->slot == STREAMS_MAX)
		topic->slot = randombytes_uniform(STREAMS_MAX);
}

/* A message that is too long still takes a number, so the subscribers count it. */
static void batch_send(struct petal_router *router, struct topic *topic,
		       struct petal_channel_message *message, uint8_t *bytes)
{
	struct origin stored, *origin = &topic->origin;
	int fd = router->network->origins_fd;
	const struct head head = {
		.kind = NETWORK_MESSAGES,
		.name_length = (uint8_t)strlen(topic->name.name),
		.stream = htole64(origin->key),
		.number = htole64(origin->number),
		.age_ns = htole64(petal_clock_now_ns() - origin->begun_ns),
	};
	size_t length = sizeof(head) + head.name_length;

	memcpy(bytes, &head, sizeof(head));
	memcpy(bytes + sizeof(head), topic->name.name, head.name_length);
	do {
		origin->number++;
		if (message->length > PETAL_FAR_ALL_BYTES)
			break;
		petal_batch_set_length(bytes + length, message->length);
		memcpy(bytes + length + 4, message->bytes, message->length);
		length += 4 + message->length;
		router->network->sent++;
	} while (length < PETAL_FAR_ALL_BYTES &&
		 petal_channel_next(topic->seat, message, 0) == 0);
	/* A successor must not use a number again, or the subscribers would drop its message. */
	stored = *origin;
	if (pwrite(fd, &stored, sizeof(stored),
		   (off_t)(topic->slot * sizeof(stored))) < 0)
		router_say_refusal(router, "cannot write '%s/%s': %s",
				   router->folder, ORIGINS_FILE,
				   petal_strerror(fd < 0 ? fd : -errno));
	petal_channel_release(topic->seat, 0);
	network_broadcast(router, bytes, length);
}

/* Return: whether the publishers had a message. */
static bool publisher_pump(struct petal_router *router, struct topic *topic)
{
	struct petal_channel_message message;
	int err = petal_channel_next(topic->seat, &message, 0);
	uint8_t *bytes = err ? NULL : malloc(BATCH_BYTES);
	uint64_t now_ns;

	topic->is_broken = !bytes && err != -ETIMEDOUT;
	if (!bytes)
		return false;
	if (!topic->origin.key)
		origin_find(router, topic);
	batch_send(router, topic, &message, bytes);
	free(bytes);
	now_ns = petal_clock_now_ns();
	if (topic->due_ns + BURST * PACE_NS < now_ns)
		topic->due_ns = now_ns - BURST * PACE_NS;
	topic->due_ns += PACE_NS;
	return true;
}

/* The messages stay in their stub while the router is cut off from its seeds. */
static bool may_publish(struct petal_router *router, const struct topic *topic)
{
	if (!is_publisher(topic) || !topic->seat || topic->is_broken ||
	    seeds_problem(router)[0])
		return false;
	if (topic->due_ns <= petal_clock_now_ns())
		return !is_crowded(router);
	router_chores_at(router, topic->due_ns);
	return false;
}

bool topics_pump(struct petal_router *router)
{
	bool has_more = false;

	for (struct topic *topic = router->network ? router->network->topics
						   : NULL;
	     topic; topic = topic->next)
		has_more |= may_publish(router, topic) &&
			    publisher_pump(router, topic);
	return has_more;
}

void topics_arm(struct petal_router *router, bool is_armed)
{
	for (struct topic *topic = router->network ? router->network->topics
						   : NULL;
	     topic; topic = topic->next) {
		if (is_publisher(topic) && topic->seat)
			petal_far_arm(topic->seat,
				      is_armed && may_publish(router, topic));
	}
}

/* ---- stubs ---- */

static void seat_leave(struct petal_router *router, struct topic *topic)
{
	if (topic->seat && is_publisher(topic))
		router_unwatch(router, petal_channel_fd(topic->seat));
	petal_channel_abort(topic->seat);
	topic->seat = NULL;
	topic->is_broken = false;
}

static void seat_take(struct petal_router *router, struct topic *topic)
{
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .folder = router->folder };
	int err = petal_far_sit(topic->file,
				is_publisher(topic) ? PETAL_CHANNEL_RECEIVE
						    : PETAL_CHANNEL_PUBLISH,
				&setup, 0, 0, &topic->seat);

	if (!err && is_publisher(topic)) {
		int fd = petal_channel_fd(topic->seat);

		err = fd < 0 ? fd
			     : router_watch(router, fd,
					    EVENT_PIPE | (uint64_t)fd << 3);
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
	seat_leave(router, topic);
	petal_channel_close(topic->watch);
	streams_free(topic->streams);
	free(topic);
}

void topics_check(struct petal_router *router)
{
	if (!router->network)
		return;
	for (struct topic **at = &router->network->topics, *topic;
	     (topic = *at) != NULL;) {
		if (topic->seat &&
		    (topic->is_broken || petal_far_tick(topic->seat, 0)))
			seat_leave(router, topic);
		if (petal_far_tick(topic->watch, 0) == 0 &&
		    petal_far_is_wanted(topic->watch)) {
			at = &topic->next;
			continue;
		}
		*at = topic->next;
		topic_free(router, topic);
	}
}

void topic_add(struct petal_router *router, const char *file,
	       const struct petal_far_name *name)
{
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
	topic->opened_ns = petal_clock_now_ns();
	snprintf(topic->file, sizeof(topic->file), "%s", file);
	if (petal_far_watch(file,
			    is_publisher(topic) ? PETAL_CHANNEL_RECEIVE
						: PETAL_CHANNEL_PUBLISH,
			    router->folder, &topic->watch)) {
		free(topic);
		return;
	}
	topic->next = router->network->topics;
	router->network->topics = topic;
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
		petal_far_report_peers(topic->watch, 1);
		petal_far_report(topic->watch,
				 router->network->is_refused ? -PETAL_ETAKEN
				 : problem[0]                ? -ENOLINK
							     : 0,
				 problem, true);
	}
}

void topics_close(struct petal_router *router)
{
	struct router_network *network = router->network;

	while (network->topics) {
		struct topic *topic = network->topics;

		network->topics = topic->next;
		petal_far_report_peers(topic->watch, 0);
		topic_free(router, topic);
	}
	if (network->origins_fd >= 0)
		close(network->origins_fd);
}
