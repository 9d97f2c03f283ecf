/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Events of the wire: control messages from other nodes (see message.h), and
 * the ends of writes. Each message is copied, and its length and ranges are
 * checked, before use.
 */
#include "fabric/replica/loop/messages.h"

#include <string.h>
#include <sys/param.h>

#include "fabric/replica/core/clocks.h"
#include "fabric/replica/cluster/rejoin.h"
#include "fabric/config/host.h"
#include "fabric/replica/core/completion.h"
#include "fabric/replica/core/doze.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/failover/failover.h"
#include "fabric/replica/epoch/repair.h"
#include "fabric/replica/core/message.h"
#include "fabric/replica/storage/pack_wire.h"
#include "fabric/replica/storage/packs.h"
#include "fabric/replica/storage/pages.h"
#include "fabric/replica/cluster/peers.h"
#include "fabric/replica/loop/proxy.h"
#include "fabric/replica/storage/quota.h"
#include "fabric/replica/admin/replace.h"
#include "fabric/replica/core/retention.h"
#include "fabric/replica/epoch/rings.h"
#include "fabric/replica/epoch/capacity.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/admin/sizing.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/slow.h"
#include "fabric/replica/balance/speedtest.h"
#include "fabric/replica/storage/space.h"
#include "fabric/replica/core/cas.h"
#include "fabric/replica/core/membership.h"
#include "fabric/replica/core/views.h"
#include "shm/clock.h"
#include "shm/error.h"

#define EVENTS_MAX 64
/* A round with many rings takes long, so it polls once more for so many of them. */
#define POLL_RINGS 64u
#define ASK_VIEWS_NS PETAL_S(1)

static bool is_hex(const char id[PETAL_RING_CONFIG_INC_BYTES])
{
	return strnlen(id, PETAL_RING_CONFIG_INC_BYTES) ==
		       PETAL_RING_CONFIG_INC_BYTES - 1 &&
	       strspn(id, "0123456789abcdef") ==
		       PETAL_RING_CONFIG_INC_BYTES - 1;
}

static bool is_address(const char text[PETAL_MEMBER_ADDRESS_BYTES])
{
	size_t length = strnlen(text, PETAL_MEMBER_ADDRESS_BYTES);

	return length < PETAL_MEMBER_ADDRESS_BYTES &&
	       (strspn(text, "0123456789abcdefABCDEF.:[]") == length ||
		petal_host_is_name(text));
}

static bool on_hello(struct replica *d, uint32_t peer, const void *bytes,
		     uint32_t length)
{
	struct message_hello message;
	struct daemon_hello hello;

	if (length != sizeof(message))
		return false;
	memcpy(&message, bytes, sizeof(message));
	if (!is_hex(message.inc) || !is_hex(message.disk) ||
	    !is_address(message.address))
		return false;
	d->peers[peer].polls = message.mode == MESSAGE_MODE_POLLS;
	if (d->peers[peer].polls)
		d->world.wire.peer_polls(d->wire, peer);
	memcpy(hello.inc, message.inc, sizeof(hello.inc));
	memcpy(hello.disk, message.disk, sizeof(hello.disk));
	memcpy(hello.address, message.address, sizeof(hello.address));
	hello.host = message.host;
	replica_quota_greeted(d, peer);
	replica_pages_greeted(d, peer);
	hello.tells_about = message.knows & MESSAGE_KNOWS_ABOUT;
	hello.journal_kib = message.journal_kib;
	d->peers[peer].knows_ways = message.knows & MESSAGE_KNOWS_WAYS;
	d->peers[peer].has_relay = message.knows & MESSAGE_KNOWS_ROUTER;
	d->peers[peer].relay_port = 0;
	if (d->peers[peer].has_relay && d->relay_port != 0)
		replica_send_tunnel(d, peer);
	return replica_peers_greeted(d, peer, &hello);
}

static bool on_tunnel(struct replica *d, uint32_t peer, const void *bytes,
		      uint32_t length)
{
	struct message_tunnel message;

	if (length != sizeof(message))
		return false;
	memcpy(&message, bytes, sizeof(message));
	if (message.port == 0 || message.port > UINT16_MAX)
		return false;
	d->peers[peer].relay_port = (uint16_t)message.port;
	return true;
}

static bool on_beat(struct replica *d, uint32_t peer, const void *bytes,
		    uint32_t length)
{
	struct petal_tenure *tenure = &d->peers[peer].tenure;
	bool is_first = tenure->theirs_ns == 0;
	struct message_beat message;

	if (length != sizeof(message))
		return false;
	memcpy(&message, bytes, sizeof(message));
	if (!petal_tenure_heard(tenure, &message.beat, d->now_ns))
		return false;
	d->awake.tell_ns = 0;
	/*
	 * This is the first beat on this connection. Takers of the other node
	 * may wait for our answer, so it is sent at once.
	 */
	if (is_first)
		replica_send_beat(d, peer);
	/* A backup offers its memory again if its primary sees it as away. */
	if (d->now_ns >= d->ask_views_ns) {
		d->ask_views_ns = d->now_ns + ASK_VIEWS_NS;
		replica_views_ask_active(d);
	}
	return true;
}

static bool on_refused(struct replica *d, uint32_t peer, const void *bytes,
		       uint32_t length)
{
	struct message_refused message;

	if (length != sizeof(message))
		return false;
	memcpy(&message, bytes, sizeof(message));
	if (!is_address(message.address))
		return false;
	replica_peers_refused(d, peer, message.address);
	return true;
}

static bool on_leaves(struct replica *d, const void *bytes, uint32_t length)
{
	struct message_leaves message;

	if (length != sizeof(message))
		return false;
	memcpy(&message, bytes, sizeof(message));
	if (message.node < 1 || message.node > PETAL_MEMBER_NODE_MAX)
		return false;
	replica_replace_leaver(d, message.node);
	return true;
}

static bool on_about(struct replica *d, uint32_t peer, const uint8_t *bytes,
		     uint32_t length)
{
	uint32_t at = offsetof(struct message_about, about);
	struct daemon_lineages lineages;
	struct daemon_about about;

	if (replica_about_read(bytes + at, length - at, &about) < 0)
		return false;
	if (!replica_peers_speaks(d, peer, &about))
		return true;
	at = sizeof(struct message_about);
	if (length < at)
		return false;
	memcpy(&lineages, bytes + at, MIN(length - at, sizeof(lineages)));
	if (replica_lineages_check(&lineages, length - at) < 0)
		return false;
	if (replica_rejoin_compare(d, peer, &lineages))
		replica_peers_accept(d, peer);
	else
		d->peers[peer].shunned = true;
	return true;
}

static bool on_offer(struct replica *d, uint32_t peer, const void *bytes,
		     uint32_t length)
{
	struct daemon_offer offer = { .keys.keyed = true };
	struct message_offer message = { 0 };

	if (length != sizeof(message) &&
	    length != offsetof(struct message_offer, way))
		return false;
	memcpy(&message, bytes, length);
	/* A later release may have further ways. */
	if (message.way.way < DAEMON_WAYS)
		offer.way = message.way;
	offer.ring = message.ring;
	offer.epoch = message.epoch;
	offer.exact = message.exact != 0;
	offer.whole = message.whole != 0;
	offer.keys.data = message.data;
	offer.keys.lines = message.lines;
	offer.end = message.end;
	if (!replica_rings_offered(d, peer, &offer) &&
	    d->world.ways[offer.way.way] != NULL)
		d->world.ways[offer.way.way]->decline(d, peer, &offer.way);
	return true;
}

static bool on_start(struct replica *d, uint32_t peer, const uint8_t *bytes,
		     uint32_t length)
{
	struct daemon_start start = { 0 };
	struct message_start message;
	struct petal_session one;

	if (length < sizeof(message) ||
	    (length - sizeof(message)) % sizeof(one) != 0)
		return false;
	memcpy(&message, bytes, sizeof(message));
	if (message.way >= DAEMON_WAYS)
		return false;
	start.way = message.way;
	start.ring = message.ring;
	start.epoch = message.epoch;
	start.exact = message.exact != 0;
	start.lines = message.lines;
	start.offered = message.offered;
	start.start = message.start;
	start.whole_pos = message.whole_pos;
	start.sessions.forgotten = message.forgotten;
	for (uint32_t at = sizeof(message); at < length;
	     at += (uint32_t)sizeof(one)) {
		memcpy(&one, bytes + at, sizeof(one));
		if (petal_sessions_put(&start.sessions, &one) < 0)
			return false;
	}
	replica_rings_started(d, peer, &start);
	return true;
}

static void answer_swap(struct replica *d, const struct daemon_swap *swap,
			int status)
{
	size_t prefix = strlen(PETAL_RING_CONFIG_PREFIX);
	const struct daemon_ring *ring = NULL;

	if (replica_send_swapped(d, swap, status,
				 swap->at_peer == 0
					 ? replica_swaps_revision(d)
					 : swap->revision) == -EAGAIN &&
	    replica_swaps_end_again(d, swap, status))
		return;
	/*
	 * On a hung disk, the other node's registry never gets the newer value.
	 * A slot with no newer value may be that of a ring that is just deleted.
	 */
	if (status == -PETAL_ECONFLICT && swap->expected != 0 &&
	    strncmp(swap->key, PETAL_RING_CONFIG_PREFIX, prefix) == 0)
		ring = replica_slots_find(d, swap->key + prefix);
	if (ring != NULL && (ring->config.version > swap->expected ||
			     swap->expected == DAEMON_SWAPS_OVERTAKEN))
		replica_send_call(d, swap->from_peer, ring);
}

static bool on_swap(struct replica *d, uint32_t peer, const uint8_t *bytes,
		    uint32_t length)
{
	struct message_swap message;
	struct daemon_swap *swap;

	if (length < sizeof(message))
		return false;
	memcpy(&message, bytes, sizeof(message));
	if (message.length != length - sizeof(message) ||
	    memchr(message.key, '\0', sizeof(message.key)) == NULL)
		return false;
	swap = replica_swaps_add(d, DAEMON_SWAP_FORWARDED, answer_swap,
				 message.key, message.expected,
				 (const char *)bytes + sizeof(message),
				 message.length);
	if (swap == NULL)
		return true; /* the other node asks again */
	swap->from_peer = peer;
	swap->from_cookie = message.cookie;
	return true;
}

static bool on_swapped(struct replica *d, uint32_t peer, const void *bytes,
		       uint32_t length)
{
	struct message_swapped message;

	if (length != sizeof(message))
		return false;
	memcpy(&message, bytes, sizeof(message));
	replica_swaps_applied(d, peer, message.cookie, message.status,
			      message.version, message.revision);
	return true;
}

static bool on_closed(struct replica *d, uint32_t peer, const void *bytes,
		      uint32_t length)
{
	struct message_closed message;

	if (length != sizeof(message))
		return false;
	memcpy(&message, bytes, sizeof(message));
	/*
	 * If this node does not have the ring, it says so. Otherwise the other
	 * one would wait.
	 */
	if (!replica_rings_closed(d, peer, message.ring, message.epoch) &&
	    !message.is_answer)
		replica_send_closed(d, peer, message.ring, message.epoch, true);
	return true;
}

static bool on_epoch(struct replica *d, uint32_t peer, enum message_type type,
		     const void *bytes, uint32_t length)
{
	struct message_epoch m;
	uint64_t lacks;

	if (length != sizeof(m))
		return false;
	memcpy(&m, bytes, sizeof(m));
	lacks = m.counts < 2 ? PETAL_FAILOVER_UNKNOWN : m.counts - 2;
	if (type == MESSAGE_SUSPECT)
		replica_failover_suspected(d, peer, m.ring, m.epoch,
					   m.counts != 0, &m.end, lacks);
	else if (type == MESSAGE_FENCE)
		replica_failover_fence(d, peer, m.ring, m.epoch);
	else
		replica_failover_fenced(d, peer, m.ring, m.epoch, m.counts != 0,
					&m.end, lacks);
	return true;
}

static bool on_call(struct replica *d, uint32_t peer, const uint8_t *bytes,
		    uint32_t length)
{
	struct petal_ring_config config;
	struct message_call message;

	if (length < sizeof(message))
		return false;
	memcpy(&message, bytes, sizeof(message));
	if (message.length != length - sizeof(message) ||
	    memchr(message.name, '\0', sizeof(message.name)) == NULL ||
	    petal_ring_config_parse(message.name, bytes + sizeof(message),
				    message.length, message.version,
				    &config) < 0)
		return false;
	/* A late call must not open a deleted ring again. */
	if (config.version <= replica_swaps_revision(d) &&
	    replica_tie_of(d, config.id) == DAEMON_TIE_NONE)
		return true;
	if (config.version > replica_swaps_revision(d) &&
	    replica_slots_by_id(d, config.id) == NULL &&
	    !replica_retention_is_known(
		    d, message.name, bytes + sizeof(message), message.length))
		return true;
	replica_completion_called(d, peer, &config);
	replica_epochs_learn(d, &config);
	replica_rings_called(d, config.id, config.epoch, message.has_all == 1);
	return true;
}

static bool on_room(struct replica *d, uint32_t peer, enum message_type type,
		    const void *bytes, uint32_t length)
{
	struct message_room message;

	if (length != sizeof(message))
		return false;
	memcpy(&message, bytes, sizeof(message));
	if (type == MESSAGE_ROOM_ANSWER) {
		d->peers[peer].pack_room_bytes = message.bytes - 1;
		d->peers[peer].pack_room_ns = d->now_ns;
		replica_swaps_room(d, peer, message.cookie, message.err);
		replica_replace_room(d, peer, message.cookie, message.err);
		return true;
	}
	if (message.order > (uint32_t)__builtin_ctzll(PETAL_LOG_DATA_BYTES_MAX))
		return false;
	replica_space_claim(
		d, &(struct daemon_claim){
			   .ring = message.resized,
			   .data_bytes = message.order == 0
						 ? 0
						 : UINT64_C(1) << message.order,
			   .cookie = message.cookie,
			   .node = peer,
			   .answer = replica_room_budget(
				   d, message.resized,
				   UINT64_C(1) << message.order,
				   replica_room_check(d, message.bytes,
						      message.resized)),
		   });
	return true;
}

static bool on_members(struct replica *d, uint32_t peer, const uint8_t *bytes,
		       uint32_t length)
{
	struct daemon_views views[MESSAGE_VIEWS_MAX];
	struct message_members message;
	uint32_t rest = length - (uint32_t)sizeof(message);

	if (length < sizeof(message) || rest > sizeof(views) ||
	    rest % sizeof(views[0]) != 0)
		return false;
	memcpy(&message, bytes, sizeof(message));
	if (message.head.type == MESSAGE_MEMBERS) {
		if (rest == 0)
			replica_views_asked(d, peer, message.asked_ns);
		return rest == 0;
	}
	memcpy(views, bytes + sizeof(message), rest);
	for (unsigned i = 0; i < rest / sizeof(views[0]); i++) {
		for (unsigned n = 0; n < PETAL_LOG_MEMBERS; n++) {
			if (views[i].of[n] >= DAEMON_VIEWS)
				return false;
		}
	}
	if (message.asked_ns > d->now_ns)
		return false;
	replica_views_heard(d, peer, message.asked_ns, views,
			    rest / (unsigned)sizeof(views[0]));
	return true;
}

/*
 * Whether a message would change a ring before its sender's ABOUT has shown that both nodes have
 * one history, and releases that fit. The sender repeats such a message.
 */
static bool is_early(const struct daemon_peer *peer, uint16_t type)
{
	return peer->version == 0 &&
	       (type == MESSAGE_CALL || type == MESSAGE_FENCE ||
		type == MESSAGE_SUSPECT ||
		(type == MESSAGE_SWAP && peer->lineage.is_stale));
}

static bool take(struct replica *d, const struct petal_wire_event *event)
{
	struct message_head head;

	if (event->length < sizeof(head))
		return false;
	memcpy(&head, event->bytes, sizeof(head));
	if (head.magic != MESSAGE_MAGIC || head.version != MESSAGE_VERSION)
		return false;
	if (is_early(&d->peers[event->peer], head.type))
		return true;
	switch (head.type) {
	case MESSAGE_HELLO:
		return on_hello(d, event->peer, event->bytes, event->length);
	case MESSAGE_BEAT:
		return on_beat(d, event->peer, event->bytes, event->length);
	case MESSAGE_OFFER:
		return on_offer(d, event->peer, event->bytes, event->length);
	case MESSAGE_START:
		return on_start(d, event->peer, event->bytes, event->length);
	case MESSAGE_SWAP:
		return on_swap(d, event->peer, event->bytes, event->length);
	case MESSAGE_SWAPPED:
		return on_swapped(d, event->peer, event->bytes, event->length);
	case MESSAGE_CLOSED:
		return on_closed(d, event->peer, event->bytes, event->length);
	case MESSAGE_SUSPECT:
	case MESSAGE_FENCE:
	case MESSAGE_FENCED:
		return on_epoch(d, event->peer, (enum message_type)head.type,
				event->bytes, event->length);
	case MESSAGE_CALL:
		return on_call(d, event->peer, event->bytes, event->length);
	case MESSAGE_FETCH:
	case MESSAGE_PART:
		return replica_mend_heard(
			d, event->peer, head.type == MESSAGE_PART,
			(const uint8_t *)event->bytes + sizeof(head),
			event->length - (uint32_t)sizeof(head));
	case MESSAGE_ROOM:
	case MESSAGE_ROOM_ANSWER:
		return on_room(d, event->peer, (enum message_type)head.type,
			       event->bytes, event->length);
	case MESSAGE_MEMBERS:
	case MESSAGE_MEMBERS_ANSWER:
		return on_members(d, event->peer, event->bytes, event->length);
	case MESSAGE_PROXY:
	case MESSAGE_PROXY_ANSWER:
		return replica_proxy_heard(d, event->peer, event->bytes,
					   event->length);
	case MESSAGE_QUOTA:
		return replica_quota_heard(d, event->peer, event->bytes,
					   event->length);
	case MESSAGE_PAGES:
		return replica_pages_heard(d, event->peer, event->bytes,
					   event->length);
	case MESSAGE_CLOCK:
	case MESSAGE_CLOCK_ANSWER:
		return replica_clocks_heard(d, event->peer, event->bytes,
					    event->length);
	case MESSAGE_NEED:
		replica_room_need(d, event->peer);
		return true;
	case MESSAGE_SLOW:
		return replica_slow_heard(d, event->bytes, event->length);
	case MESSAGE_SPEEDTEST:
		return replica_speedtest_heard(d, event->peer, event->bytes,
					       event->length);
	case MESSAGE_REST:
	case MESSAGE_WAKE:
		return replica_doze_heard(d, event->peer, event->bytes,
					  event->length);
	case MESSAGE_STORE:
	case MESSAGE_STORED:
	case MESSAGE_KEEP:
	case MESSAGE_KEPT:
		return replica_packs_heard(d, event->peer, event->bytes,
					   event->length);
	case MESSAGE_WANT:
	case MESSAGE_PIECE:
		return replica_pack_wire_heard(d, event->peer, event->bytes,
					       event->length);
	case MESSAGE_TUNNEL:
		return on_tunnel(d, event->peer, event->bytes, event->length);
	case MESSAGE_REFUSED:
		return on_refused(d, event->peer, event->bytes, event->length);
	case MESSAGE_LEAVES:
		return on_leaves(d, event->bytes, event->length);
	case MESSAGE_TRANSPORT:
		return replica_transport_read(
			       (const uint8_t *)event->bytes + sizeof(head),
			       event->length - (uint32_t)sizeof(head),
			       &d->peers[event->peer].transport) == 0;
	case MESSAGE_ABOUT:
		return on_about(d, event->peer, event->bytes, event->length);
	default:
		return false;
	}
}

static void on_event(struct replica *d, const struct petal_wire_event *event)
{
	switch (event->type) {
	case PETAL_WIRE_UP:
		if (replica_peers_is_stranger(d, event->peer)) {
			replica_send_refused(d, event->peer);
			break;
		}
		replica_peers_event(d, PETAL_MEMBER_CONNECTED, event->peer, 0);
		break;
	case PETAL_WIRE_DOWN:
		d->peers[event->peer].call_err = event->status;
		replica_peers_event(d, PETAL_MEMBER_DISCONNECTED, event->peer,
				    event->status);
		break;
	case PETAL_WIRE_MESSAGE:
		/* It has been told by now. */
		if (replica_peers_is_stranger(d, event->peer)) {
			d->world.wire.drop(d->wire, event->peer);
			break;
		}
		replica_peers_event(d, PETAL_MEMBER_HEARD, event->peer, 0);
		/*
		 * A message of a peer that is not up is ignored. It is a
		 * stranger's, or was on its way when this node gave the peer
		 * up.
		 */
		if (!d->peers[event->peer].up ||
		    (!d->peers[event->peer].shunned && take(d, event)))
			break;
		d->counts.bad_messages++;
		if (!d->peers[event->peer].shunned)
			replica_refusals_say(d, DAEMON_REFUSAL_MESSAGE,
					     "a message of node %u, which "
					     "cannot be read: expected one of "
					     "this version",
					     event->peer);
		d->world.wire.drop(d->wire, event->peer);
		break;
	case PETAL_WIRE_WROTE:
		if (!replica_completion_wrote(d, event))
			replica_rings_wrote(d, event->cookie, event->status);
		break;
	case PETAL_WIRE_LANDED:
		replica_rings_landed(d, event->peer, event->data);
		break;
	}
}

static bool is_beat(const struct petal_wire_event *event)
{
	struct message_head head;

	if (event->type != PETAL_WIRE_MESSAGE || event->length < sizeof(head))
		return false;
	memcpy(&head, event->bytes, sizeof(head));
	return head.type == MESSAGE_BEAT;
}

/* The result of a poll. */
struct found {
	bool any;
	bool messages;
	bool more; /* the rest of the loop may have more than one round to do */
};

static int poll_once(struct replica *d, struct found *found)
{
	struct petal_wire_event events[EVENTS_MAX];
	int count = d->looks ? d->world.wire.spin(d->wire, events, EVENTS_MAX)
			     : d->world.wire.poll(d->wire, events, EVENTS_MAX);

	found->any |= count > 0;
	found->more |= count == EVENTS_MAX;
	for (int i = 0; i < count; i++) {
		found->messages |= events[i].type == PETAL_WIRE_MESSAGE;
		d->has_news |= events[i].type != PETAL_WIRE_WROTE &&
			       events[i].type != PETAL_WIRE_LANDED;
		/*
		 * A message or a change of a connection may give work to the
		 * rest of the loop, so the loop goes on without sleeping.
		 */
		found->more |= events[i].type != PETAL_WIRE_WROTE &&
			       events[i].type != PETAL_WIRE_LANDED &&
			       !is_beat(&events[i]);
		on_event(d, &events[i]);
	}
	return count;
}

int replica_messages_poll(struct replica *d)
{
	struct found found = {};

	poll_once(d, &found);
	/* The next poll takes their buffers back, and the loop may sleep. */
	for (unsigned i = 0; found.messages && i <= d->awake.count / POLL_RINGS;
	     i++) {
		if (poll_once(d, &found) <= 0 || replica_epochs_must_pause(d))
			break;
	}
	return found.more ? 2 : found.any;
}
