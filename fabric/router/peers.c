/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Dialling and listening. A connection carries only the mirrors that its dialler opens. So two
 * routers never have to agree on which of them dials.
 */
#include "fabric/router/private.h"

#include <netdb.h>
#include <stdio.h>

#include "fabric/router/rdma.h"

#define PAUSE_MIN_NS PETAL_MS(20)
#define PAUSE_MAX_NS PETAL_S(2)
/* Callers that have not proved the key. A further one ends the oldest. */
#define STRANGERS_MAX 64u
/* The overlay gets no further link while the router has so many. */
#define LINKS_MAX 4096u

static struct router_link *link_new(struct petal_router *router)
{
	struct router_link *link = calloc(1, sizeof(*link));

	if (!link)
		return NULL;
	link->router = router;
	link->next = router->links;
	router->links = link;
	return link;
}

/* ---- dialling ---- */

struct router_peer *peer_find(const struct petal_router *router,
			      const char *node)
{
	struct router_peer *peer = router->peers;

	while (peer && strcmp(peer->node, node) != 0)
		peer = peer->next;
	return peer;
}

struct router_link *peer_lane(struct petal_router *router,
			      struct router_peer *peer, uint32_t lane)
{
	struct router_link *link = peer->lanes[lane];

	if (link)
		return link;
	link = link_new(router);
	if (!link)
		return NULL;
	link->peer = peer;
	link->lane = lane;
	peer->lanes[lane] = link;
	router_chores_at(router, 0);
	return link;
}

struct router_peer *peer_new(struct petal_router *router, const char *node,
			     const struct router_place *place)
{
	struct router_peer *peer = calloc(1, sizeof(*peer));

	if (!peer || !peer_lane(router, peer, 0)) {
		free(peer);
		return NULL;
	}
	strcpy(peer->node, node);
	peer->place = *place;
	peer->next = router->peers;
	router->peers = peer;
	return peer;
}

void peer_move(struct router_peer *peer, const struct router_place *place)
{
	peer->place = *place;
	for (uint32_t i = 0; i <= PETAL_ROUTER_CONNECTIONS_MAX; i++) {
		struct router_link *link = peer->lanes[i];

		if (!link)
			continue;
		if (link->state != LINK_DOWN)
			link_fail(link, -ENOLINK,
				  "its link moves to another address");
		link->is_moved = link->fault != 0;
		link->is_unavailable = link->has_failed_dial = false;
		link->due_ns = link->pause_ns = 0;
		link->err = 0;
		router_chores_at(link->router, 0);
	}
}

void peer_forget(struct router_peer *peer)
{
	peer->is_passing = true;
	for (uint32_t i = 0; i <= PETAL_ROUTER_CONNECTIONS_MAX; i++) {
		if (peer->lanes[i])
			link_fail(peer->lanes[i], -ENOLINK,
				  "nobody needs the link");
	}
}

struct router_link *peer_pass(struct petal_router *router, const char *address,
			      uint32_t lane)
{
	struct router_peer *peer = calloc(1, sizeof(*peer));
	uint32_t count = 0;

	for (const struct router_link *link = router->links; link;
	     link = link->next)
		count++;
	if (!peer || count >= LINKS_MAX ||
	    place_parse(address, strlen(address), &peer->place) ||
	    peer->place.carrier != &router_tcp ||
	    !peer_lane(router, peer, lane)) {
		free(peer);
		return NULL;
	}
	peer->is_passing = true;
	return peer->lanes[lane];
}

static int place_check(const struct petal_router *router,
		       const struct router_place *place, const char *node)
{
	char why[ROUTER_WHY_BYTES] = "";
	struct router_address address;
	int err;

	place_address(router, place, &address);
	address.peer = node;
	err = place->carrier->check ? place->carrier->check(&address, why) : 0;
	return err ? router_refuse(err, "cannot use '%s' for the peer '%s': %s",
				   place->text, node,
				   why[0] ? why : petal_strerror(err))
		   : 0;
}

int petal_router_add_peer(struct petal_router *router, const char *node,
			  const char *address)
{
	struct router_peer *peer = peer_find(router, node);
	struct router_place place;
	int err;

	if (!petal_far_is_name(node, strlen(node), PETAL_FAR_NODE_MAX))
		return router_refuse(
			-EINVAL,
			"'%.100s' is no name for a node: expected up to 63 "
			"letters, digits, '.', '_' and '-'",
			node);
	if (peer && !peer->is_sought)
		return router_refuse(-EINVAL, "the peer '%s' is named twice",
				     node);
	err = place_parse(address, strlen(address), &place);
	if (!err)
		err = place_check(router, &place, node);
	if (err)
		return err;
	if (peer) {
		peer->is_sought = peer->is_forwarded = false;
		peer_move(peer, &place);
	} else if (!peer_new(router, node, &place)) {
		return router_refuse(
			-ENOMEM, "there is no memory for the peer '%s'", node);
	}
	return 0;
}

/* Return: as lookup_result(). A host with several addresses gets them tried in turn. */
static int resolve(struct router_link *link, struct router_address *address)
{
	const struct router_place *place = &link->peer->place;
	int err;

	if (link->lookup) {
		err = address_take(address, lookup_result(link->lookup));
		if (err != EAI_INPROGRESS)
			lookup_free(link->router, &link->lookup);
		return err;
	}
	if (!place->carrier->has_hosts ||
	    place_resolve(place, AI_NUMERICHOST, address) == 0)
		return 0;
	err = lookup_start(place->host, place->port, link->dials);
	link->lookup = err < 0 ? 0 : err;
	if (!link->lookup ||
	    router_watch(link->router, link->lookup, EVENT_LOOKUP))
		return EAI_MEMORY;
	link->state = LINK_RESOLVING;
	return EAI_INPROGRESS;
}

static void dial(struct router_link *link)
{
	const struct router_place *place = &link->peer->place;
	char why[ROUTER_WHY_BYTES] = "";
	struct router_address address;
	struct router_stream *stream;
	int err;

	place_address(link->router, place, &address);
	address.peer = link->peer->node;
	address.lane = link->lane;
	err = resolve(link, &address);
	if (err && err != EAI_INPROGRESS)
		link_fail(link, -ENOLINK, "its name has no address: %s",
			  gai_strerror(err));
	if (err)
		return;
	err = place->carrier->dial(&address, &stream, why);
	link->is_unavailable = err == -EMLINK && link->lane > 0;
	if (link->is_unavailable)
		link->state = LINK_DOWN;
	else if (err)
		link_fail(link, -ENOLINK, "%s",
			  why[0] ? why : petal_strerror(err));
	else
		link_begin(link, stream);
}

/* Says how a peer stands, if that has changed. */
static void peer_say(const struct router_link *link, const char *text)
{
	struct router_peer *peer = link->peer;

	if (link->lane > 0 || strcmp(peer->said, text) == 0)
		return;
	snprintf(peer->said, sizeof(peer->said), "%s", text);
	if (text[0])
		router_say(link->router, "no link to the node '%s' %s %s: %s",
			   peer->node, peer_at(peer), peer->place.text, text);
}

/* Opens a listener that peers_rekey() has closed. After a failure, the next tick tries again. */
static void listener_reopen(struct petal_router *router, uint32_t index)
{
	const char *text = router->addresses[index];
	char why[ROUTER_WHY_BYTES] = "";
	struct router_address address;
	struct router_stream *listener;
	struct router_place place;
	int err = place_parse(text, strlen(text), &place);

	if (!err) {
		place_address(router, &place, &address);
		err = place_resolve(&place, AI_NUMERICHOST, &address)
			      ? -EADDRNOTAVAIL
			      : place.carrier->listen(&address, &listener, why);
	}
	if (err) {
		router_say_refusal(router, "cannot listen at '%s': %s", text,
				   why[0] ? why : petal_strerror(err));
		return;
	}
	router->listeners[index] = listener;
	router_watch(router, listener->fd, EVENT_CALLER);
}

void peers_chores(struct petal_router *router)
{
	bool is_rested = router->listen_ns &&
			 router->now_ns >= router->listen_ns;

	for (uint32_t i = 0; i < router->listener_count; i++) {
		if (!router->listeners[i])
			listener_reopen(router, i);
		else if (is_rested)
			router_watch(router, router->listeners[i]->fd,
				     EVENT_CALLER);
	}
	if (is_rested)
		router->listen_ns = 0;
	for (struct router_link *link = router->links; link;
	     link = link->next) {
		bool is_due = router->now_ns >= link->due_ns;

		if (link->fault || link->is_unavailable)
			continue;
		if (link->state == LINK_RESOLVING ||
		    (link->state == LINK_DOWN && is_due))
			dial(link);
		else if (link->state == LINK_DOWN)
			router_chores_at(router, link->due_ns);
		else if (link->state != LINK_UP && is_due)
			link_fail(
				link, -ENOLINK,
				"it has not proved the key within ten seconds");
		if (link->state != LINK_UP || !link->peer || link->due_ns == 0)
			continue;
		link->due_ns = link->pause_ns = 0;
		link->err = 0;
		peer_say(link, "");
		if (link->lane == 0)
			link->peer->trial = TRIAL_NONE;
		if (link->lane == 0)
			router_say(router,
				   "linked to the node '%s' %s %s, by %s%s",
				   link->node, peer_at(link->peer),
				   link->peer->place.text,
				   link->stream->carrier->name,
				   link->wire.session ? " with TLS"
						      : " in clear");
	}
}

/* ---- listening ---- */

int peers_listen(struct petal_router *router, const struct router_place *place)
{
	const char *prefix = place->carrier == router_carriers[0]
				     ? ""
				     : place->carrier->name;
	uint32_t index = router->listener_count;
	char why[ROUTER_WHY_BYTES] = "", port[8] = "";
	struct router_address address;
	struct router_stream *listener;
	int err;

	if (index == ROUTER_LISTENERS)
		return router_refuse(
			-EINVAL,
			"the router has too many addresses to listen at: expected at most %u",
			index);
	place_address(router, place, &address);
	err = place->carrier->has_hosts
		      ? place_resolve(place, AI_PASSIVE, &address)
		      : 0;
	if (err)
		return router_refuse(-EADDRNOTAVAIL,
				     "cannot listen at '%s': %s", place->text,
				     gai_strerror(err));
	err = place->carrier->listen(&address, &listener, why);
	if (!err) {
		router->listeners[router->listener_count++] = listener;
		err = listener->fd < 0 ? 0
				       : router_watch(router, listener->fd,
						      EVENT_CALLER);
	}
	if (!err && asprintf(&router->addresses[index], "%s%s%s", prefix,
			     prefix[0] ? "://" : "", listener->address) < 0) {
		router->addresses[index] = NULL;
		err = -ENOMEM;
	}
	/* The default port, if the address names none. */
	if (place->port && !place->has_port)
		snprintf(port, sizeof(port), ":%u", place->port);
	return err ? router_refuse(err, "cannot listen at '%s%s': %s",
				   place->text, port,
				   why[0] ? why : petal_strerror(err))
		   : 0;
}

static bool has_carrier_key(const struct router_stream *stream)
{
	return stream && strcmp(stream->carrier->name, ROUTER_RDMA_NAME) == 0;
}

void peers_rekey(struct petal_router *router)
{
	for (struct router_link *link = router->links; link;
	     link = link->next) {
		if (has_carrier_key(link->stream))
			link_fail(link, -ENOLINK,
				  "this router has another key now");
	}
	mirrors_reap(router);
	peers_reap(router);
	for (uint32_t i = 0; i < router->listener_count; i++) {
		if (!has_carrier_key(router->listeners[i]))
			continue;
		router_unwatch(router, router->listeners[i]->fd);
		router->listeners[i]->carrier->close(router->listeners[i], 0);
		router->listeners[i] = NULL;
	}
	router_rdma.leave(router->node);
}

const char *petal_router_address(const struct petal_router *router,
				 uint32_t index)
{
	return index < router->listener_count ? router->addresses[index] : NULL;
}

static void strangers_limit(struct petal_router *router)
{
	uint32_t count = 0;

	/* The newest link comes first. */
	for (struct router_link *link = router->links; link;
	     link = link->next) {
		if (!link->peer && link->state != LINK_UP && !link->fault &&
		    ++count > STRANGERS_MAX)
			link_fail(
				link, -ENOLINK,
				"%u later callers have not proved the key either",
				STRANGERS_MAX);
	}
}

/* Without a free descriptor, a listener stays readable. So it rests until the next tick. */
static void listeners_rest(struct petal_router *router, int err)
{
	router_say_refusal(router, "cannot accept a connection: %s",
			   petal_strerror(err));
	for (uint32_t i = 0; i < router->listener_count; i++) {
		if (router->listeners[i])
			router_unwatch(router, router->listeners[i]->fd);
	}
	router->listen_ns = router->now_ns + ROUTER_TICK_NS / 2;
}

void peers_accept(struct petal_router *router)
{
	for (uint32_t i = 0; i < router->listener_count; i++) {
		struct router_stream *listener = router->listeners[i], *stream;
		int err = listener
				  ? listener->carrier->accept(listener, &stream)
				  : -EAGAIN;
		struct router_link *link = err ? NULL : link_new(router);

		if (router->relay)
			router->relay->refused += err == -PETAL_EAUTH;
		if (link)
			link_begin(link, stream);
		else if (!err)
			stream->carrier->close(stream, -ENOMEM);
		else if (err == -EMFILE || err == -ENFILE || err == -ENOMEM ||
			 err == -ENOBUFS)
			listeners_rest(router, err);
		else if (err != -EAGAIN && listener->why[0])
			router_say_refusal(router, "cannot accept a caller: %s",
					   listener->why);
	}
	strangers_limit(router);
}

/* ---- the end of a connection ---- */

static void caller_say(const struct router_link *link)
{
	const char *address = link->stream->address,
		   *port = strrchr(address, ':');
	int length = port ? (int)(port - address) : (int)strlen(address);

	if (link->state != LINK_UP)
		router_say_refusal(link->router, "refused the caller %.*s: %s",
				   length, address, link->text);
	else if ((link->lane == 0 && !link->twin) ||
		 strncmp(link->text, "it has sent", strlen("it has sent")) == 0)
		router_say(link->router,
			   "the link from the node '%s' has ended: %s",
			   link->node, link->text);
}

/* Frees a link that has left the list, and a passing peer with its last link. */
static void link_free(struct router_link *link)
{
	struct router_peer *peer = link->peer;
	bool is_last = peer && peer->is_passing;

	link_end(link);
	if (peer)
		peer->lanes[link->lane] = NULL;
	for (uint32_t i = 0; is_last && i <= ROUTER_LANE_BACK; i++)
		is_last = !peer->lanes[i];
	if (is_last)
		free(peer);
	free(link);
}

void peers_reap(struct petal_router *router)
{
	for (struct router_link **at = &router->links, *link;
	     (link = *at) != NULL;) {
		if (!link->fault || link->mirror_count) {
			router->has_faults |= link->fault != 0;
			at = &link->next;
		} else if (link->peer && !link->peer->is_passing) {
			link->dials += link->state != LINK_UP;
			link->has_failed_dial = link->state != LINK_UP &&
						!link->is_moved;
			link->is_moved = false;
			peer_say(link, link->text);
			link_end(link);
			link->pause_ns = link->pause_ns ? 2 * link->pause_ns
							: PAUSE_MIN_NS;
			if (link->pause_ns > PAUSE_MAX_NS)
				link->pause_ns = PAUSE_MAX_NS;
			link->due_ns = router->now_ns + link->pause_ns;
			router_chores_at(router, link->due_ns);
		} else {
			if (!link->peer)
				caller_say(link);
			*at = link->next;
			link_free(link);
		}
	}
}

void peers_free(struct petal_router *router)
{
	while (router->links) {
		struct router_link *link = router->links;

		router->links = link->next;
		link_free(link);
	}
	while (router->peers) {
		struct router_peer *peer = router->peers;

		router->peers = peer->next;
		free(peer);
	}
	for (uint32_t i = 0; i < router->listener_count; i++) {
		if (router->listeners[i])
			router->listeners[i]->carrier->close(
				router->listeners[i], 0);
		free(router->addresses[i]);
	}
	router_rdma.leave(router->node);
}
