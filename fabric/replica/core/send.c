/* SPDX-License-Identifier: Apache-2.0 */
/* Sends the messages of message.h to other nodes. */
#include "fabric/replica/core/send.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "fabric/replica/core/message.h"
#include "fabric/replica/core/retention.h"
#include "fabric/replica/core/roles.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/ways.h"
#include "shm/clock.h"

static struct message_head head_of(enum message_type type)
{
	return (struct message_head){ MESSAGE_MAGIC, MESSAGE_VERSION,
				      (uint16_t)type };
}

/* So many rings repeat their messages at the full rate. */
#define FEW_RINGS 32u
#define BUSY_NS PETAL_MS(2)

static bool is_busy(const struct replica *d, uint32_t peer)
{
	return d->awake.count >= FEW_RINGS &&
	       d->peers[peer].busy_ns == d->now_ns;
}

/* Sends a message that its ring repeats. */
static int send_repeated(struct replica *d, uint32_t peer, const void *bytes,
			 uint32_t length)
{
	int err = is_busy(d, peer)
			  ? -EAGAIN
			  : d->world.wire.send(d->wire, peer, bytes, length);

	if (err == -EAGAIN)
		d->peers[peer].busy_ns = d->now_ns;
	return err;
}

uint64_t replica_send_again_ns(const struct daemon_ring *ring,
			       uint64_t pause_ns, uint64_t most_ns)
{
	const struct replica *d = ring->daemon;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (is_busy(d, ring->config.members[i]))
			return d->now_ns + BUSY_NS;
	}
	pause_ns *= 1 + d->awake.count / FEW_RINGS;
	return d->now_ns + (pause_ns < most_ns ? pause_ns : most_ns);
}

void replica_send_hello(struct replica *d, uint32_t peer)
{
	struct message_hello message = { .head = head_of(MESSAGE_HELLO) };

	memcpy(message.inc, d->inc, sizeof(message.inc));
	memcpy(message.disk, d->disk, sizeof(message.disk));
	message.host = d->host;
	message.mode = d->config.poll_us == PETAL_CONFIG_POLL_ALWAYS
			       ? MESSAGE_MODE_POLLS
			       : MESSAGE_MODE_SLEEPS;
	message.knows = MESSAGE_KNOWS_ALWAYS | MESSAGE_KNOWS_WAYS;
	if (d->relay_port != 0)
		message.knows |= MESSAGE_KNOWS_ROUTER;
	message.journal_kib = replica_slots_journal_kib(d);
	strcpy(message.address,
	       petal_member_find(&d->members, d->config.self)->address);
	d->world.wire.send(d->wire, peer, &message, sizeof(message));
}

/* Without this message, programs of the peer would wait for ever. */
void replica_send_tunnel(struct replica *d, uint32_t peer)
{
	const struct message_tunnel message = { head_of(MESSAGE_TUNNEL),
						d->relay_port };

	if (d->world.wire.send(d->wire, peer, &message, sizeof(message)) < 0)
		d->world.wire.drop(d->wire, peer);
}

int replica_send_room(struct replica *d, uint32_t peer, uint64_t cookie,
		      uint64_t bytes, const struct petal_ring_config *sized)
{
	const struct message_room message = {
		.head = head_of(MESSAGE_ROOM),
		.order = sized == NULL
				 ? 0
				 : (uint32_t)__builtin_ctzll(sized->data_bytes),
		.resized = sized == NULL ? 0 : (uint32_t)sized->id,
		.cookie = cookie,
		.bytes = bytes,
	};

	return d->world.wire.send(d->wire, peer, &message, sizeof(message));
}

void replica_send_room_answer(struct replica *d, uint32_t peer, uint64_t cookie,
			      int err)
{
	const struct message_room message = {
		.head = head_of(MESSAGE_ROOM_ANSWER),
		.cookie = cookie,
		.bytes = d->hang.is_hung ? 0 : 1 + d->world.packs.room(d),
		.err = err,
	};

	d->world.wire.send(d->wire, peer, &message, sizeof(message));
}

void replica_send_members(struct replica *d, uint32_t peer, uint64_t asked_ns,
			  const struct daemon_views *views, unsigned count)
{
	struct message_members message = {
		.head = head_of(views == NULL ? MESSAGE_MEMBERS
					      : MESSAGE_MEMBERS_ANSWER),
		.asked_ns = asked_ns,
	};
	uint8_t bytes[PETAL_WIRE_MESSAGE_MAX];
	uint32_t length = count * (uint32_t)sizeof(*views);

	memcpy(bytes, &message, sizeof(message));
	if (count > 0)
		memcpy(bytes + sizeof(message), views, length);
	d->world.wire.send(d->wire, peer, bytes,
			   (uint32_t)sizeof(message) + length);
}

int replica_send_proxy(struct replica *d, uint32_t peer, bool is_answer,
		       uint64_t cookie, const json_t *object)
{
	const struct message_proxy message = {
		.head = head_of(is_answer ? MESSAGE_PROXY_ANSWER
					  : MESSAGE_PROXY),
		.cookie = cookie,
	};
	char bytes[PETAL_WIRE_MESSAGE_MAX];
	size_t room = sizeof(bytes) - sizeof(message);
	size_t length =
		json_dumpb(object, bytes + sizeof(message), room, JSON_COMPACT);

	if (length == 0 || length > room)
		return -EMSGSIZE;
	memcpy(bytes, &message, sizeof(message));
	return d->world.wire.send(d->wire, peer, bytes,
				  (uint32_t)(sizeof(message) + length));
}

void replica_send_refused(struct replica *d, uint32_t peer)
{
	struct message_refused message = { .head = head_of(MESSAGE_REFUSED) };
	const struct registry_recovery *newest =
		d->rejoin.known.history.recoveries.at;
	const struct petal_member_node *member =
		petal_member_find(&d->members, peer);

	if (member != NULL)
		strcpy(message.address, member->address);
	else
		snprintf(message.address, sizeof(message.address),
			 "%" PRIu32 ".%" PRIu32 ".%" PRIu64 ".%" PRIu32,
			 d->nodes_generation, d->nodes_last, newest->revision,
			 newest->nonce);
	d->world.wire.send(d->wire, peer, &message, sizeof(message));
}

void replica_send_leaves(struct replica *d, uint32_t peer, uint32_t node)
{
	const struct message_leaves message = {
		.head = head_of(MESSAGE_LEAVES),
		.node = node,
	};

	d->world.wire.send(d->wire, peer, &message, sizeof(message));
}

void replica_send_about(struct replica *d, uint32_t peer)
{
	const struct message_about message = {
		.head = head_of(MESSAGE_ABOUT),
		.about = { { MESSAGE_VERSION_SPOKEN, MESSAGE_VERSION_SPOKEN },
			   PETAL_VERSION },
	};
	struct {
		struct message_about about;
		struct daemon_lineages lineages;
	} whole = { message, d->rejoin.known };
	size_t length;

	memset(whole.about.no_uuid, 0xff, sizeof(whole.about.no_uuid));
	whole.lineages.at[0] = d->rejoin.shown;
	length = sizeof(message) + replica_lineages_seal(&whole.lineages);
	d->world.wire.send(d->wire, peer, &whole, (uint32_t)length);
}

void replica_send_transport(struct replica *d, uint32_t peer)
{
	const struct {
		struct message_head head;
		struct daemon_transport transport;
	} message = { head_of(MESSAGE_TRANSPORT),
		      d->peers[d->config.self].transport };

	if (message.transport.provider[0] != '\0')
		d->world.wire.send(d->wire, peer, &message, sizeof(message));
}

void replica_send_beat(struct replica *d, uint32_t peer)
{
	struct message_beat message = {
		.head = head_of(MESSAGE_BEAT),
		.beat = { d->now_ns, d->peers[peer].tenure.theirs_ns },
	};

	d->world.wire.send(d->wire, peer, &message, sizeof(message));
}

int replica_send_offer(struct replica *d, struct daemon_ring *ring)
{
	struct message_offer message = {
		.head = head_of(MESSAGE_OFFER),
		.ring = ring->config.id,
		.epoch = ring->config.epoch,
		.exact = ring->backup.exact,
		.whole = ring->backup.whole,
		.end = ring->backup.cursor,
	};
	int err;

	err = d->world.wire.region_key(ring->lines_region, &message.lines);
	if (err == 0)
		err = d->world.wire.region_key(ring->data_region,
					       &message.data);
	if (err < 0)
		return err;
	if (is_busy(d, ring->config.primary))
		return -EAGAIN;
	message.way = replica_ways_offer(ring);
	return send_repeated(d, ring->config.primary, &message,
			     message.way.way == DAEMON_WAY_ANSWER
				     ? offsetof(struct message_offer, way)
				     : sizeof(message));
}

int replica_send_start(struct replica *d, const struct daemon_ring *ring,
		       unsigned member,
		       const struct petal_record_cursor *offered,
		       const struct petal_record_cursor *start, bool exact)
{
	const struct petal_sessions *sessions =
		&ring->primary.replication.sessions;
	uint8_t bytes[PETAL_WIRE_MESSAGE_MAX];
	struct message_start message = {
		.head = head_of(MESSAGE_START),
		.ring = ring->config.id,
		.epoch = ring->config.epoch,
		.exact = exact,
		.way = ring->members[member].way,
		.offered = *offered,
		.start = *start,
		.whole_pos =
			ring->primary.replication.members[member].joined_pos,
		.forgotten = sessions->forgotten,
	};
	uint32_t length = sizeof(message);
	int err;

	err = d->world.wire.region_key(ring->lines_region, &message.lines);
	if (err < 0)
		return err;
	memcpy(bytes, &message, sizeof(message));
	for (unsigned i = 0; !exact && i < PETAL_SESSIONS_MAX; i++) {
		if (sessions->at[i].session == 0)
			continue;
		memcpy(bytes + length, &sessions->at[i],
		       sizeof(sessions->at[i]));
		length += (uint32_t)sizeof(sessions->at[i]);
	}
	return d->world.wire.send(d->wire, ring->config.members[member], bytes,
				  length);
}

int replica_send_closed(struct replica *d, uint32_t peer, uint64_t ring,
			uint32_t epoch, bool is_answer)
{
	struct message_closed message = {
		.head = head_of(MESSAGE_CLOSED),
		.ring = ring,
		.epoch = epoch,
		.is_answer = is_answer,
	};

	return d->world.wire.send(d->wire, peer, &message, sizeof(message));
}

int replica_send_swap(struct replica *d, uint32_t peer,
		      const struct daemon_swap *swap)
{
	uint8_t bytes[PETAL_WIRE_MESSAGE_MAX];
	struct message_swap message = {
		.head = head_of(MESSAGE_SWAP),
		.cookie = swap->cookie,
		.expected = swap->expected,
		.length = swap->length,
	};

	if (sizeof(message) + swap->length > sizeof(bytes))
		return -EMSGSIZE;
	strcpy(message.key, swap->key);
	memcpy(bytes, &message, sizeof(message));
	memcpy(bytes + sizeof(message), swap->value, swap->length);
	return d->world.wire.send(d->wire, peer, bytes,
				  (uint32_t)sizeof(message) + swap->length);
}

int replica_send_swapped(struct replica *d, const struct daemon_swap *swap,
			 int status, uint64_t revision)
{
	struct message_swapped message = {
		.head = head_of(MESSAGE_SWAPPED),
		.cookie = swap->from_cookie,
		.revision = revision,
		.status = status,
	};

	message.version = swap->version;
	return d->world.wire.send(d->wire, swap->from_peer, &message,
				  sizeof(message));
}

static int send_epoch(struct replica *d, uint32_t peer, enum message_type type,
		      const struct message_epoch *fields)
{
	struct message_epoch message = *fields;

	message.head = head_of(type);
	return send_repeated(d, peer, &message, sizeof(message));
}

/* Puts both values into one word: see counts in struct message_epoch. */
static uint32_t counted(bool counts, uint64_t lacks)
{
	return counts && lacks <= UINT32_MAX - 2 ? (uint32_t)lacks + 2 : counts;
}

int replica_send_suspect(struct replica *d, uint32_t peer,
			 const struct daemon_ring *ring, bool counts,
			 const struct petal_record_cursor *end, uint64_t lacks)
{
	struct message_epoch fields = { .ring = ring->config.id,
					.epoch = ring->config.epoch,
					.counts = counted(counts, lacks),
					.end = *end };

	return send_epoch(d, peer, MESSAGE_SUSPECT, &fields);
}

int replica_send_fence(struct replica *d, uint32_t peer, uint64_t ring,
		       uint32_t epoch)
{
	struct message_epoch fields = { .ring = ring, .epoch = epoch };

	return send_epoch(d, peer, MESSAGE_FENCE, &fields);
}

int replica_send_fenced(struct replica *d, const struct daemon_answer *to,
			bool counts, const struct petal_record_cursor *end,
			uint64_t lacks)
{
	struct message_epoch fields = { .ring = to->ring,
					.epoch = to->epoch,
					.counts = counted(counts, lacks),
					.end = *end };

	return send_epoch(d, to->peer, MESSAGE_FENCED, &fields);
}

int replica_send_mend(struct replica *d, uint32_t peer, bool is_part,
		      const void *body, uint32_t length)
{
	struct message_head head =
		head_of(is_part ? MESSAGE_PART : MESSAGE_FETCH);
	uint8_t bytes[PETAL_WIRE_MESSAGE_MAX];

	memcpy(bytes, &head, sizeof(head));
	memcpy(bytes + sizeof(head), body, length);
	return d->world.wire.send(d->wire, peer, bytes,
				  (uint32_t)sizeof(head) + length);
}

int replica_send_call(struct replica *d, uint32_t peer,
		      const struct daemon_ring *ring)
{
	const struct petal_ring_config *config = &ring->config;
	uint8_t bytes[PETAL_WIRE_MESSAGE_MAX];
	struct message_call message = { .head = head_of(MESSAGE_CALL),
					.version = config->version,
					.has_all = ring->has_all };
	json_t *object;
	size_t length;

	if (is_busy(d, peer))
		return -EAGAIN;
	object = petal_ring_config_json(config);
	length = json_dumpb(object, (char *)bytes + sizeof(message),
			    sizeof(bytes) - sizeof(message), JSON_COMPACT);

	json_decref(object);
	/* Such a slot has changed its configuration, which the registry never had in this form. */
	if (ring->stands_in)
		return -ESTALE;
	if (length == 0 || length > sizeof(bytes) - sizeof(message))
		return -EMSGSIZE;
	length = replica_retention_append(ring, bytes + sizeof(message), length,
					  sizeof(bytes) - sizeof(message));
	message.length = (uint32_t)length;
	strcpy(message.name, config->name);
	memcpy(bytes, &message, sizeof(message));
	return send_repeated(d, peer, bytes,
			     (uint32_t)(sizeof(message) + length));
}
