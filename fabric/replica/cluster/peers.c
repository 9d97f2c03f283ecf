/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The other nodes: which ones are up, and whether each is the one that it
 * claims to be. If one is not, petald says so once, and ignores its other
 * messages.
 */
#include "fabric/replica/cluster/peers.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/replica/core/clocks.h"
#include "fabric/replica/cluster/rejoin.h"
#include "fabric/config/notes.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/message.h"
#include "fabric/replica/storage/packs.h"
#include "fabric/replica/epoch/rings.h"
#include "fabric/replica/core/roles.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/cas.h"
#include "fabric/replica/core/ways.h"
#include "fabric/auth/seal.h"
#include "shm/clock.h"
#include "shm/error.h"

#define BUSY_NS PETAL_S(30)  /* see spare_if_busy() */
#define SPARE_NS PETAL_MS(2) /* for each ring */
#define FEW_RINGS 64u
#define INTRODUCE_NS PETAL_S(1)
/* Between log lines about a node that refuses us. */
#define REFUSAL_NS PETAL_S(60)

static const char *address_of(const struct replica *d, uint32_t node)
{
	return petal_member_find(&d->members, node)->address;
}

static const char *name_of(const struct replica *d, uint32_t node)
{
	return petal_member_find(&d->members, node)->name;
}

/* Their identity. */

/*
 * Another node does not accept this one, so petald ends. But if a third node
 * has accepted this one, and does not refuse it, this node was here first, and
 * goes on.
 */
static void give_up(struct replica *d)
{
	for (unsigned i = 0; i < PETAL_WIRE_PEER_MAX; i++) {
		if (d->peers[i].known && !d->peers[i].refuses)
			return;
	}
	d->refused = true;
	d->stopping = true;
}

/*
 * Two nodes may claim one identity. The wrong one is the one that listens at
 * another address than the configuration says. It is sent REFUSED, and its next
 * message ends the connection. If the connection ended at once, REFUSED might
 * be lost.
 */
static bool is_who_it_says(struct replica *d, uint32_t peer,
			   const char *address)
{
	struct daemon_peer *one = &d->peers[peer];

	if (strcmp(address, address_of(d, peer)) == 0)
		return true;
	if (!one->said_double)
		replica_say(d, DAEMON_WARNING,
			    "a node that calls itself node %u and listens at "
			    "'%s' is refused, because the configuration has "
			    "node %u at '%s'",
			    peer, address, peer, address_of(d, peer));
	one->said_double = true;
	one->shunned = true;
	replica_send_refused(d, peer);
	return false;
}

/*
 * Two nodes may share a host only if they share a failure domain, too, because
 * then no ring has both (domains.h).
 */
static bool is_elsewhere(struct replica *d, uint32_t peer, uint64_t host)
{
	const struct petal_member_node *we =
		petal_member_find(&d->members, d->config.self);
	const struct petal_member_node *it =
		petal_member_find(&d->members, peer);
	struct daemon_peer *one = &d->peers[peer];

	if (d->config.allow_same_host || host == 0 || host != d->host ||
	    strcmp(we->domain, it->domain) == 0)
		return true;
	if (!one->said_host)
		replica_say(d, DAEMON_ERROR,
			    "node %u at '%s' runs on this node's host, "
			    "expected a host for each, one domain for both, or "
			    "--allow-same-host",
			    peer, address_of(d, peer));
	one->said_host = true;
	one->known = false;
	give_up(d);
	return false;
}

bool replica_peers_speaks(struct replica *d, uint32_t peer,
			  const struct daemon_about *about)
{
	static const struct daemon_versions ours = { MESSAGE_VERSION_SPOKEN,
						     MESSAGE_VERSION_SPOKEN };
	struct daemon_peer *one = &d->peers[peer];
	char why[DAEMON_PEERS_WHY_BYTES];

	strcpy(one->release, about->release);
	one->agreed = replica_about_agree(ours, about->messages);
	if (one->agreed != 0) {
		one->age = DAEMON_AGE_FITS;
		if (one->version == 0)
			one->has_reading = false;
		return true;
	}
	one->age = about->messages.most < ours.least ? DAEMON_AGE_TOO_OLD
						     : DAEMON_AGE_TOO_NEW;
	/* The node connects again and again, which needs no further lines. */
	strcpy(one->refuser, one->inc);
	replica_refusals_say(d, DAEMON_REFUSAL_MESSAGE, "node %u, because %s",
			     peer, replica_peers_why_refused(one, why));
	replica_rejoin_bar(d, peer);
	one->shunned = true;
	d->world.wire.drop(d->wire, peer);
	return false;
}

const char *replica_peers_why_refused(const struct daemon_peer *peer,
				      char why[DAEMON_PEERS_WHY_BYTES])
{
	if (peer->age == DAEMON_AGE_FITS)
		return NULL;
	snprintf(
		why, DAEMON_PEERS_WHY_BYTES,
		peer->age == DAEMON_AGE_TOO_OLD
			? "its release %s is too old: upgrade the cluster through "
			  "0.5.0, or stop all nodes and upgrade them together"
			: "its release %s is too new: upgrade one release at a "
			  "time, or stop all nodes and upgrade them together",
		peer->release);
	return why;
}

void replica_peers_accept(struct replica *d, uint32_t peer)
{
	/* A node also repeats its ABOUT on the same connection. */
	bool is_first = d->peers[peer].version == 0;

	d->peers[peer].version = d->peers[peer].agreed;
	if (is_first) {
		replica_clocks_ask(d, peer);
		replica_packs_peer_up(d);
		replica_send_transport(d, peer);
	}
	d->world.registry.admit(d->registry, peer);
}

bool replica_peers_greeted(struct replica *d, uint32_t peer,
			   const struct daemon_hello *hello)
{
	static const struct daemon_about first = { { 13, 13 }, "0.1.0" };
	struct daemon_peer *one = &d->peers[peer];

	if (!is_who_it_says(d, peer, hello->address))
		return true;
	if (!is_elsewhere(d, peer, hello->host)) {
		one->shunned = true;
		return false;
	}
	/*
	 * A node that refuses this one connects again and again, with the same
	 * result until one of them is restarted.
	 */
	one->refuses = strcmp(one->refuser, hello->inc) == 0;
	replica_awake_all(d);
	one->known = true;
	one->host = hello->host;
	one->journal_kib = hello->journal_kib;
	strcpy(one->inc, hello->inc);
	strcpy(one->disk, hello->disk);
	if (!hello->tells_about && !replica_peers_speaks(d, peer, &first))
		return true;
	replica_send_about(d, peer);
	if (one->refuses || one->lineage.has_diverged || one->lineage.is_ahead)
		return true;
	if (!one->said_up)
		replica_say(d, DAEMON_INFO, "node %u '%s' is up, at %s", peer,
			    name_of(d, peer), address_of(d, peer));
	one->said_up = true;
	return true;
}

bool replica_peers_is_stranger(const struct replica *d, uint32_t peer)
{
	return d->nodes_version != 0 &&
	       petal_member_find(&d->members, peer) == NULL;
}

void replica_peers_removed(struct replica *d)
{
	static const char text[] = "petalith removed 1\n";

	if (!d->refused) {
		replica_say(
			d, DAEMON_ERROR,
			"this node was removed from the cluster (petal node "
			"remove), so its petald ends");
		d->world.files.replace(d, PETAL_NOTE_REMOVED, text,
				       sizeof(text) - 1);
	}
	d->refused = true;
	d->misconfigured = true;
	d->stopping = true;
}

/*
 * Whether this node has belonged to the cluster. The registry's log does not prove
 * that, because a node without a vote begins its log alone.
 *
 * @last: the number that the cluster has given out last
 */
static bool was_member(struct replica *d, unsigned long last)
{
	return d->nodes_generation != 0 ||
	       (d->config.self <= last &&
		!d->world.registry.joins(d->registry));
}

/* Whether the end of a refusal shows that its sender lacks our newest recovery. */
static bool lacks_recovery(const struct replica *d, char *rest)
{
	const struct registry_history *ours = &d->rejoin.known.history;
	const struct registry_recovery *newest = ours->recoveries.at;

	return newest->revision != 0 && *rest == '.' &&
	       strtoull(rest + 1, &rest, 10) <= ours->revision &&
	       *rest == '.' && strtoul(rest + 1, NULL, 10) != newest->nonce;
}

/*
 * Another node does not have this one in its list. If that list is later than
 * ours, this node was removed, or is new, and waits until it is added. Otherwise
 * the other node is behind, and learns the present list soon.
 *
 * @list: see struct message_refused
 */
static void unknown_to(struct replica *d, uint32_t peer, const char *list)
{
	struct daemon_peer *one = &d->peers[peer];
	char *rest;
	bool is_later = strtoul(list, &rest, 10) > d->nodes_generation;
	unsigned long last = *rest == '.' ? strtoul(rest + 1, &rest, 10) : 0;

	if (is_later && lacks_recovery(d, rest)) {
		if (d->now_ns >= one->refusal_ns) {
			one->refusal_ns = d->now_ns + REFUSAL_NS;
			replica_say(d, DAEMON_WARNING,
				    "node %u does not know this node, and is "
				    "ignored: their histories have diverged",
				    peer);
		}
	} else if (is_later && was_member(d, last)) {
		replica_peers_removed(d);
	} else if (is_later && d->now_ns >= one->refusal_ns) {
		one->refusal_ns = d->now_ns + REFUSAL_NS;
		replica_say(d, DAEMON_WARNING,
			    "node %u does not know this node: it waits until "
			    "petal node add, at a node of the cluster, gives "
			    "it number %u (the last number was %lu)",
			    peer, d->config.self, last);
	}
	d->world.wire.drop(d->wire, peer);
}

void replica_peers_refused(struct replica *d, uint32_t peer,
			   const char *address)
{
	struct daemon_peer *one = &d->peers[peer];

	if (strchr(address, ':') == NULL) {
		unknown_to(d, peer, address);
		return;
	}
	if (d->now_ns >= one->refusal_ns) {
		one->refusal_ns = d->now_ns + REFUSAL_NS;
		replica_say(
			d, DAEMON_ERROR,
			"node %u refuses this node, because it knows node "
			"%u at '%s', and this node listens at '%s': two "
			"nodes have one number, or the configurations "
			"differ, or this node has moved (see petal node move)",
			peer, d->config.self, address,
			address_of(d, d->config.self));
	}
	one->refuses = true;
	strcpy(one->refuser, one->inc);
	give_up(d);
	d->world.wire.drop(d->wire, peer);
}

/* Membership. */

void replica_peers_event(struct replica *d, enum petal_member_event_type type,
			 uint32_t node, int status);

static int dial(struct replica *d, uint32_t node)
{
	char address[PETAL_HOST_ADDRESS_BYTES];
	int err = d->world.wire.find(address_of(d, node), address);

	if (err == 0)
		return d->world.wire.connect(d->wire, node, address);
	d->peers[node].call_err = err;
	return err;
}

/* Looks up the names of a node before they are needed. After a new start, it may be elsewhere. */
static void look_up(const struct replica *d, uint32_t node)
{
	char address[PETAL_HOST_ADDRESS_BYTES];

	for (unsigned i = 0; i < d->config.node_count; i++) {
		if (d->config.nodes[i].member.node != node)
			continue;
		d->world.wire.find(d->config.nodes[i].member.address, address);
		d->world.wire.find(d->config.nodes[i].clients, address);
	}
}

static void connect_to(struct replica *d, uint32_t node)
{
	int err = dial(d, node);

	/* If there is a connection or an attempt, its end is another event. */
	if (err < 0 && err != -EALREADY && err != -EISCONN)
		replica_peers_event(d, PETAL_MEMBER_DISCONNECTED, node, err);
}

/* The absence of a client is no fault. */
static enum daemon_level weight_of(const struct replica *d, uint32_t node)
{
	return replica_nodes_is_client(d, node) ? DAEMON_INFO : DAEMON_WARNING;
}

static const char *why_gone(int status)
{
	switch (status) {
	case -ETIMEDOUT:
		return "its heartbeats have stopped";
	case -ECANCELED:
		return "this node has ended the connection";
	case -ESTALE:
		return "it has connected again";
	default:
		return petal_strerror(status);
	}
}

static void carry_out(struct replica *d, const struct petal_member_action *a)
{
	switch (a->type) {
	case PETAL_MEMBER_CONNECT:
		connect_to(d, a->node);
		break;
	case PETAL_MEMBER_DROP:
		d->world.wire.drop(d->wire, a->node);
		break;
	case PETAL_MEMBER_UP:
		replica_awake_all(d);
		d->peers[a->node].up = true;
		d->peers[a->node].changed_ns = d->now_ns;
		d->busy_end_ns = d->now_ns + BUSY_NS;
		d->peers[a->node].shunned = false;
		d->peers[a->node].said_clock = false;
		d->peers[a->node].clock_refusals = 0;
		d->peers[a->node].inc[0] = '\0';
		d->peers[a->node].version = 0;
		d->peers[a->node].transport = (struct daemon_transport){ 0 };
		petal_tenure_meet(&d->peers[a->node].tenure);
		look_up(d, a->node);
		replica_ways_meet(d, a->node, true);
		replica_send_hello(d, a->node);
		replica_send_beat(d, a->node);
		d->world.registry.meet(d->registry, a->node);
		break;
	case PETAL_MEMBER_DOWN:
		if (d->peers[a->node].said_up)
			replica_say(d, weight_of(d, a->node),
				    "node %u '%s' is gone: %s", a->node,
				    name_of(d, a->node), why_gone(a->status));
		d->peers[a->node].said_up = false;
		d->peers[a->node].up = false;
		d->peers[a->node].changed_ns = d->now_ns;
		d->busy_end_ns = d->now_ns + BUSY_NS;
		replica_awake_all(d);
		replica_rings_peer_down(d, a->node);
		replica_ways_meet(d, a->node, false);
		replica_swaps_peer_down(d, a->node);
		d->world.registry.miss(d->registry, a->node);
		break;
	case PETAL_MEMBER_PING:
		replica_send_beat(d, a->node);
		break;
	}
}

/*
 * After a node has come or gone, all rings have work at once. With many rings, the rounds of all
 * loops are long then. Each needless loss of a connection would begin that work again.
 */
static void spare_if_busy(struct replica *d, uint32_t node)
{
	unsigned rings = d->slots_end < DAEMON_RINGS_MAX ? d->slots_end
							 : DAEMON_RINGS_MAX;

	if (rings > FEW_RINGS && d->now_ns < d->busy_end_ns)
		petal_member_spare(&d->members, node,
				   d->now_ns + rings * SPARE_NS);
}

void replica_peers_event(struct replica *d, enum petal_member_event_type type,
			 uint32_t node, int status)
{
	struct petal_member_event event = { type, node, status };
	struct petal_member_actions actions;

	petal_member_step(&d->members, d->now_ns, &event, &actions);
	for (uint32_t i = 0; i < actions.count; i++)
		carry_out(d, &actions.at[i]);
	if (type == PETAL_MEMBER_CONNECTED || type == PETAL_MEMBER_HEARD)
		spare_if_busy(d, node);
}

int replica_peers_put(struct replica *d, const struct petal_member_node *node)
{
	struct petal_member_actions actions;
	int err = petal_member_put(&d->members, d->now_ns, node, &actions);

	for (uint32_t i = 0; i < actions.count; i++)
		carry_out(d, &actions.at[i]);
	return err;
}

void replica_peers_remove(struct replica *d, uint32_t node)
{
	d->world.wire.drop(d->wire, node);
	replica_peers_event(d, PETAL_MEMBER_DISCONNECTED, node, -ECANCELED);
	replica_awake_all(d);
	petal_member_remove(&d->members, node);
	d->peers[node] = (struct daemon_peer){ 0 };
}

void replica_peers_start(struct replica *d)
{
	d->world.files.remove(d, PETAL_NOTE_REMOVED);
	for (unsigned i = 0; i < d->config.node_count; i++)
		look_up(d, d->config.nodes[i].member.node);
	replica_peers_event(d, PETAL_MEMBER_START, 0, 0);
}

/* When this node calls those that should have called it: see introduce(). */
static uint64_t introduce_ns(const struct replica *d)
{
	return d->introduced ? PETAL_CLOCK_NEVER : d->started_ns + INTRODUCE_NS;
}

uint64_t replica_peers_next_ns(const struct replica *d)
{
	uint64_t member_ns = petal_member_next_ns(&d->members);
	uint64_t own_ns = introduce_ns(d);

	return own_ns < member_ns ? own_ns : member_ns;
}

/*
 * The node with the higher number connects to the other one, at the address in
 * its configuration. If this node has taken the number of another one, and
 * listens elsewhere, nobody would connect to it, and it would never learn why.
 * So it connects once to each node that has not called. The outcome is an event
 * like others.
 */
static void introduce(struct replica *d)
{
	if (d->now_ns < introduce_ns(d))
		return;
	d->introduced = true;
	for (uint32_t i = 0; petal_member_at(&d->members, i) != NULL; i++) {
		const struct petal_member_node *one =
			petal_member_at(&d->members, i);

		if (one->node > d->config.self && !d->peers[one->node].known)
			dial(d, one->node);
	}
}

/*
 * Logs that a node is refused for its clock. If the clock has jumped, every
 * other call of the node is accepted. So only a second refusal gets a line,
 * once for each time that the node is away.
 */
static void say_clock(struct replica *d)
{
	struct petal_wire_counters c;
	struct daemon_peer *peer;
	int64_t ahead_s;

	d->world.wire.counters(d->wire, &c);
	if (c.refused_clock == d->clock_refusals)
		return;
	peer = &d->peers[c.clock_peer];
	peer->clock_refusals += c.refused_clock - d->clock_refusals;
	d->clock_refusals = c.refused_clock;
	if (peer->clock_refusals < 2 || peer->said_clock)
		return;
	peer->said_clock = true;
	ahead_s = c.clock_ahead_ns / (int64_t)PETAL_S(1);
	replica_say(d, DAEMON_WARNING,
		    "node %u is refused, because its clock is %" PRId64 " s %s "
		    "this node's, expected a difference of at most %u s",
		    c.clock_peer, ahead_s < 0 ? -ahead_s : ahead_s,
		    ahead_s < 0 ? "behind" : "ahead of",
		    (unsigned)(PETAL_SEAL_WINDOW_NS / PETAL_S(1)));
}

static const char *why_missing(const struct replica *d, uint32_t node)
{
	switch (d->peers[node].call_err) {
	case 0:
		return "it has not connected yet";
	case -ECONNREFUSED:
	case -ECONNRESET:
		return "no petald listens there, or the petald there refuses "
		       "this node (its log says why)";
	case -ETIMEDOUT:
	case -ECANCELED:
		return "it does not answer";
	case -ENXIO:
		return "the resolver has no address for this name";
	case -EINPROGRESS:
		return "the resolver has not answered yet";
	default:
		return petal_strerror(d->peers[node].call_err);
	}
}

/* Logs once which nodes have not come in the first two seconds. */
static void say_missing(struct replica *d)
{
	if (d->said_missing ||
	    d->now_ns < d->started_ns + DAEMON_PEERS_MISSING_NS)
		return;
	d->said_missing = true;
	for (uint32_t i = 0; petal_member_at(&d->members, i) != NULL; i++) {
		const struct petal_member_node *one =
			petal_member_at(&d->members, i);

		if (one->node == d->config.self || d->peers[one->node].up ||
		    d->peers[one->node].known)
			continue;
		replica_say(d, weight_of(d, one->node),
			    "this node waits for node %u '%s' at %s: %s",
			    one->node, one->name, one->address,
			    why_missing(d, one->node));
		/* Its registry says whether this node was removed. */
		d->world.registry.meet(d->registry, one->node);
	}
}

void replica_peers_step(struct replica *d)
{
	say_clock(d);
	say_missing(d);
	introduce(d);
	if (d->now_ns >= petal_member_next_ns(&d->members))
		replica_peers_event(d, PETAL_MEMBER_TICK, 0, 0);
}
