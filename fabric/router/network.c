/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The overlay's connections. They carry no channel, so the overlay may change at any time. Each
 * router first sends its card: its id, and its address. Two routers that dial each other at once
 * keep both links, and each of them sends on one.
 */
#include "fabric/router/network.h"

#include <inttypes.h>
#include <netdb.h>
#include <sodium.h>
#include <stdio.h>
#include <unistd.h>

#include "fabric/router/report.h"

/* A link that no neighbour needs ends after so long without a message. */
#define IDLE_NS PETAL_S(6)
#define QUIET_NS PETAL_MS(1500)
#define SILENCE_NS PETAL_S(4)
#define YOUTH_NS PETAL_S(3)
#define CYCLE_NS PETAL_S(1)
/* A peer that lags further gets no broadcasts, and later asks for those that are still kept. */
#define LAGGING_BYTES (4u << 20)
#define ACKNOWLEDGE_BYTES 8192u
/* A peer that lags further is given up. */
#define WAITING_BYTES (16u << 20)

static bool is_overlay(const struct router_link *link)
{
	return link->lane == ROUTER_LANE_OVERLAY;
}

static void card_name(struct petal_overlay_peer *card, uint64_t id)
{
	card->incarnation = id;
	snprintf(card->name, sizeof(card->name), "%016" PRIx64, id);
}

void network_step(struct petal_router *router,
		  const struct petal_overlay_event *event)
{
	struct petal_overlay *overlay = router->network->overlay;

	if (!overlay || !router->network->is_started)
		return;
	petal_overlay_step(overlay, petal_clock_now_ns(), event);
	router_chores_at(router, petal_overlay_next_ns(overlay));
}

void network_broadcast(struct petal_router *router, const void *bytes,
		       size_t length)
{
	network_step(router, &(struct petal_overlay_event){
				     .type = PETAL_OVERLAY_BROADCAST,
				     .bytes = bytes,
				     .length = length });
}

static bool has_neighbour(const struct router_network *network,
			  const char *name)
{
	const struct petal_overlay_peer *peer;

	for (uint32_t i = 0;
	     network->overlay &&
	     (peer = petal_overlay_at(network->overlay, i)) != NULL;
	     i++) {
		if (strcmp(peer->name, name) == 0)
			return true;
	}
	return false;
}

bool network_is_neighbour(const struct router_link *link)
{
	return link->gossip.is_neighbour && link->gossip.is_met && !link->fault;
}

bool network_is_joined(const struct petal_router *router)
{
	return router->network->overlay &&
	       petal_overlay_count(router->network->overlay) > 0;
}

bool network_is_young(const struct petal_router *router)
{
	return router->network->seed_count && !network_is_joined(router) &&
	       router->now_ns < router->network->opened_ns + YOUTH_NS;
}

/* ---- the overlay's actions ---- */

/* The link on which this router sends to a peer; NULL: there is none. */
static struct router_link *link_find(struct petal_router *router,
				     const char *name)
{
	struct router_link *other = NULL;

	for (struct router_link *link = router->links; link;
	     link = link->next) {
		if (strcmp(link->gossip.card.name, name) != 0)
			continue;
		if (link->gossip.is_chosen)
			return link;
		if (!link->fault)
			other = link;
	}
	return other;
}

/* NULL: the peer cannot be dialled, and the overlay has heard so. */
static struct router_link *link_choose(struct petal_router *router,
				       const struct petal_overlay_peer *peer)
{
	struct router_link *link = link_find(router, peer->name);

	if (!link) {
		link = peer_pass(router, peer->address, ROUTER_LANE_OVERLAY);
		if (link)
			link->gossip.card = *peer;
	}
	if (link) {
		link->gossip.is_chosen = true;
		link->gossip.used_ns = router->now_ns;
	} else {
		network_step(router, &(struct petal_overlay_event){
					     .type = PETAL_OVERLAY_FAILED,
					     .peer = peer });
	}
	return link;
}

static void bytes_put(struct router_link *link, const void *bytes,
		      uint32_t length)
{
	link_put(link,
		 &(struct petal_frame){ .type = PETAL_FRAME_PIECE,
					.mirror = ROUTER_GOSSIP_MIRROR,
					.payload = bytes,
					.length = length,
					.total = length },
		 true);
}

static void link_send(struct router_link *link, const void *bytes,
		      uint32_t length)
{
	struct net_bytes *early = &link->gossip.early;

	if (link_waiting_bytes(link) + bytes_used(early) > WAITING_BYTES)
		link_fail(link, -ENOLINK, "it does not keep up");
	else if (link->gossip.is_met)
		bytes_put(link, bytes, length);
	else if (!bytes_append(early, &length, sizeof(length)) ||
		 !bytes_append(early, bytes, length))
		link_fail(link, -ENOLINK, "there is no memory for a frame");
}

static void act(void *context, const struct petal_overlay_action *action)
{
	struct petal_router *router = context;
	struct router_network *network = router->network;
	const uint8_t *bytes = action->bytes;
	struct router_link *link;

	switch (action->type) {
	case PETAL_OVERLAY_SEEK:
		network->must_seek = true;
		router_chores_at(router, 0);
		break;
	case PETAL_OVERLAY_SEND:
		link = link_choose(router, action->peer);
		if (link && action->sequence)
			link->gossip.is_lagging |= link_waiting_bytes(link) >
						   LAGGING_BYTES;
		if (link && !(action->sequence && link->gossip.is_lagging))
			link_send(link, bytes, (uint32_t)action->length);
		break;
	case PETAL_OVERLAY_UP:
		link = link_choose(router, action->peer);
		if (link)
			link->gossip.is_neighbour = true;
		router_chores_at(router, 0);
		break;
	case PETAL_OVERLAY_DOWN:
		link = link_find(router, action->peer->name);
		if (link)
			link->gossip.is_neighbour = false;
		break;
	case PETAL_OVERLAY_DELIVER:
		if (action->length && bytes[0] >= NETWORK_MESSAGES &&
		    bytes[0] <= NETWORK_AGAIN)
			topics_hear(router, bytes, action->length);
		else
			names_hear(router, bytes, action->length);
	}
}

void network_drained(struct router_link *link)
{
	link->gossip.is_lagging = false;
	network_step(link->router, &(struct petal_overlay_event){
					   .type = PETAL_OVERLAY_SKIPPED,
					   .peer = &link->gossip.card });
}

/* ---- starting and stopping ---- */

static int overlay_open(struct petal_router *router)
{
	struct router_network *network = router->network;
	struct petal_overlay_options options = {
		.size = sizeof(options),
		.act = act,
		.context = router,
		.neighbours = network->neighbours,
		.cycle_ns = CYCLE_NS,
	};

	randombytes_buf(&options.seed, sizeof(options.seed));
	card_name(&network->self, options.seed);
	options.self = network->self;
	network->is_started = false;
	network->must_claim = true;
	router_chores_at(router, 0);
	return petal_overlay_open(&options, &network->overlay);
}

/* The overlay starts with the first work of the router, which may be a caller. */
static void overlay_start(struct petal_router *router)
{
	if (router->network->is_started)
		return;
	router->network->is_started = true;
	network_step(router, &(struct petal_overlay_event){
				     .type = PETAL_OVERLAY_START });
}

void network_stop(struct petal_router *router)
{
	petal_overlay_close(router->network->overlay);
	router->network->overlay = NULL;
	for (struct router_link *link = router->links; link;
	     link = link->next) {
		if (!link->gossip.card.name[0] && !link->gossip.has_told)
			continue;
		link->gossip.is_chosen = link->gossip.is_neighbour = false;
		link->gossip.is_seed = false;
		link->gossip.card.name[0] = '\0';
		link_fail(link, -ENOLINK, "this router has left the overlay");
	}
}

/* A router that @has_moved to another address still owes, and is owed, the recent broadcasts. */
static void rejoin(struct petal_router *router, bool has_moved)
{
	struct router_network *network = router->network;
	struct petal_overlay *earlier = has_moved ? network->overlay : NULL;

	if (earlier)
		network->overlay = NULL;
	network_stop(router);
	if (overlay_open(router)) {
		router_say(router, "there is no memory for the overlay");
		petal_overlay_close(earlier);
	} else if (earlier) {
		petal_overlay_inherit(network->overlay, earlier);
	}
}

static enum network_reach reach_of(const char *host)
{
	if (strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0)
		return REACH_NONE;
	return strncmp(host, "127.", 4) == 0 || strcmp(host, "::1") == 0
		       ? REACH_HOST
		       : REACH_NETWORK;
}

/*
 * A router that listens on all addresses names the one at which a peer has it on the line. An
 * overlay cannot change its address, so the router joins again when it learns a better one.
 */
static void address_learn(struct router_link *link)
{
	struct router_network *network = link->router->network;
	char *address = network->self.address, name[64], port[8];
	struct sockaddr_storage own;
	socklen_t bytes = sizeof(own);
	const char *host = name;
	bool is_six, has_moved = network->reach == REACH_NONE &&
				 network->learned.ss_family;

	if (network->reach == REACH_NETWORK || network->reach == REACH_FIXED ||
	    getsockname(link->stream->fd, (struct sockaddr *)&own, &bytes) ||
	    getnameinfo((struct sockaddr *)&own, bytes, name, sizeof(name),
			NULL, 0, NI_NUMERICHOST))
		return;
	if (strncmp(host, "::ffff:", 7) == 0)
		host += 7;
	is_six = strchr(host, ':') != NULL;
	if (network->reach == REACH_LOOPBACK && network->seed_count &&
	    reach_of(host) == REACH_NETWORK) {
		router_say(
			link->router,
			"other hosts cannot dial %s, so they reach this router through its seed: "
			"expected --listen 0.0.0.0 for direct links",
			address);
		network->reach = REACH_FIXED;
		address[0] = '\0';
		rejoin(link->router, false);
	}
	if (reach_of(host) <= network->reach ||
	    (is_six &&
	     link->router->listeners[network->listener]->address[0] != '['))
		return;
	network->reach = reach_of(host);
	if (own.ss_family == AF_INET6)
		((struct sockaddr_in6 *)&own)->sin6_port = 0;
	else
		((struct sockaddr_in *)&own)->sin_port = 0;
	network->learned = own;
	network->learned_bytes = bytes;
	snprintf(port, sizeof(port), "%s", strrchr(address, ':'));
	snprintf(address, sizeof(network->self.address), "%s%s%s%s",
		 is_six ? "[" : "", host, is_six ? "]" : "", port);
	rejoin(link->router, has_moved);
}

void network_redial(const struct router_link *link)
{
	struct router_link *again =
		network_is_neighbour(link)
			? peer_pass(link->router, link->gossip.card.address,
				    ROUTER_LANE_OVERLAY)
			: NULL;

	if (again)
		again->gossip.is_seed = true;
}

/* Whether the host has lost an address. A UDP socket at the same port disturbs nobody. */
static bool is_lost(const struct sockaddr_storage *address, socklen_t bytes)
{
	int fd = socket(address->ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	bool is_gone;

	if (fd < 0)
		return false;
	is_gone = bind(fd, (const struct sockaddr *)address, bytes) &&
		  errno == EADDRNOTAVAIL;
	close(fd);
	return is_gone;
}

/* The next connection shows the new address. Those from the old one would only time out. */
static void address_check(struct petal_router *router)
{
	struct router_network *network = router->network;

	if (!network->learned_bytes || router->now_ns < network->check_ns)
		return;
	network->check_ns = router->now_ns + CYCLE_NS;
	if (!is_lost(&network->learned, network->learned_bytes))
		return;
	router_say(router, "this host no longer has the address of %s",
		   network->self.address);
	network->learned_bytes = 0;
	network->reach = REACH_NONE;
	network->own_seed[0] = '\0';
	for (struct router_link *link = router->links; link;
	     link = link->next) {
		struct sockaddr_storage own = { 0 };
		socklen_t bytes = sizeof(own);

		network_redial(link);
		if (link->stream && link->stream->carrier == &router_tcp &&
		    getsockname(link->stream->fd, (struct sockaddr *)&own,
				&bytes) == 0 &&
		    is_lost(&own, bytes))
			link_fail(link, -ENOLINK,
				  "this host has another address now");
	}
}

static bool is_loopback(const char *address)
{
	return strncmp(address, "127.", 4) == 0 ||
	       strncmp(address, "[::1]", 5) == 0;
}

static int address_set(struct petal_router *router, const char *advertise)
{
	struct router_network *network = router->network;
	char *address = network->self.address;
	const size_t size = sizeof(network->self.address);
	const char *listen = NULL;
	struct router_place place;
	int err;

	for (uint32_t i = router->listener_count; i-- > 0;) {
		if (router->listeners[i]->carrier != &router_tcp ||
		    (listen && !is_loopback(listen) &&
		     is_loopback(router->listeners[i]->address)))
			continue;
		listen = router->listeners[i]->address;
		network->listener = i;
	}
	network->reach = REACH_FIXED;
	if (!listen)
		return advertise
			       ? router_refuse(
					 -EINVAL,
					 "the router cannot advertise an address: "
					 "expected it to listen by TCP")
			       : 0;
	if (!advertise)
		advertise = listen;
	err = place_parse(advertise, strlen(advertise), &place);
	if (err)
		return err;
	if (reach_of(place.host) == REACH_NONE)
		network->reach = REACH_NONE;
	else if (advertise == listen && is_loopback(listen))
		network->reach = REACH_LOOPBACK;
	if (snprintf(address, size, "%s%s", place.text,
		     place.has_port ? "" : strrchr(listen, ':')) >= (int)size ||
	    place.carrier != &router_tcp || !router_is_word(address))
		return router_refuse(
			-EINVAL,
			"cannot advertise '%.100s': expected HOST or HOST:PORT, "
			"in less than %zu letters",
			advertise, size);
	if (advertise != listen)
		err = net_find(place.host, place.port, 0, 0).code;
	return err ? router_refuse(-EADDRNOTAVAIL, "cannot advertise '%s': %s",
				   advertise, gai_strerror(err))
		   : 0;
}

int petal_router_set_neighbours(struct petal_router *router,
				const char *neighbours)
{
	int number = router_neighbours_parse(neighbours);

	if (number < 0)
		return router_refuse(
			-EINVAL,
			"neighbours is '%.100s': expected " ROUTER_NEIGHBOURS_EXPECTED,
			neighbours);
	network_choose(router, (uint32_t)number);
	return 0;
}

void network_choose(struct petal_router *router, uint32_t neighbours)
{
	struct router_network *network = router->network;

	if (neighbours == network->neighbours ||
	    neighbours > ROUTER_NEIGHBOURS_MAX ||
	    (neighbours > PETAL_OVERLAY_SEEDS &&
	     neighbours < PETAL_OVERLAY_NEIGHBOURS_MIN))
		return;
	network->neighbours = neighbours;
	if (!network->overlay)
		return;
	overlay_start(router);
	network_step(router, &(struct petal_overlay_event){
				     .type = PETAL_OVERLAY_NEIGHBOURS,
				     .number = neighbours });
	router->has_new_link = true;
	router_chores_at(router, 0);
}

int network_open(struct petal_router *router,
		 const struct petal_router_options *options)
{
	struct router_network *network = calloc(1, sizeof(*network));
	int err;

	if (!network)
		return router_refuse(-ENOMEM,
				     "there is no memory for the router");
	router->network = network;
	network->origins_fd = -1;
	randombytes_buf(&network->id, sizeof(network->id));
	network->born_ns = network->opened_ns = router->now_ns;
	err = seeds_add(network, options->seeds
					 ? options->seeds
					 : secure_getenv(PETAL_ROUTER_SEEDS));
	if (!err && options->neighbours)
		err = petal_router_set_neighbours(router, options->neighbours);
	if (!err)
		err = address_set(router, options->advertise);
	if (!err)
		err = names_check(router);
	if (!err && overlay_open(router))
		err = router_refuse(-ENOMEM,
				    "there is no memory for the overlay");
	return err;
}

void network_close(struct petal_router *router)
{
	struct router_network *network = router->network;

	if (!network)
		return;
	topics_close(router);
	petal_overlay_close(network->overlay);
	for (uint32_t i = 0; i < network->seed_count; i++)
		lookup_free(router, &network->seeds[i].lookup);
	free(network);
	router->network = NULL;
}

/* ---- links ---- */

void network_greet(struct router_link *link)
{
	struct router_network *network = link->router->network;

	if (network && network->overlay)
		address_learn(link);
	if (!network || !network->overlay) {
		link_bye(link, -ENOLINK, "it is no member of an overlay",
			 "this router is no member of an overlay");
		return;
	}
	link->gossip.used_ns = link->router->now_ns;
	link->gossip.has_told = true;
	link_put(link,
		 &(struct petal_frame){
			 .type = PETAL_FRAME_OPEN,
			 .mirror = ROUTER_GOSSIP_MIRROR,
			 .number = network->self.incarnation,
			 .payload = (const uint8_t *)network->self.address,
			 .length = (uint32_t)strlen(network->self.address) },
		 true);
	overlay_start(link->router);
}

static void card_hear(struct router_link *link, const struct petal_frame *frame)
{
	struct router_gossip *gossip = &link->gossip;
	struct petal_overlay_peer card = { 0 };

	card_name(&card, frame->number);
	router_text_copy(card.address, sizeof(card.address), frame->payload,
			 frame->length);
	if (frame->length >= sizeof(card.address) ||
	    !router_is_word(card.address))
		link_refuse(link, "a damaged address");
	else if (gossip->card.name[0] &&
		 strcmp(gossip->card.name, card.name) != 0)
		link_fail(link, -ENOLINK, "another router has its address now");
	if (link->fault)
		return;
	gossip->card = card;
	gossip->is_met = true;
	while (bytes_used(&gossip->early)) {
		const uint8_t *at = gossip->early.at + gossip->early.begin;
		uint32_t length;

		memcpy(&length, at, sizeof(length));
		bytes_put(link, at + sizeof(length), length);
		bytes_drop(&gossip->early, sizeof(length) + length);
	}
	bytes_free(&gossip->early);
	if (gossip->is_seed)
		seed_answer(link);
	router_chores_at(link->router, 0);
}

void network_hear(struct router_link *link, const struct petal_frame *frame)
{
	struct petal_router *router = link->router;
	struct petal_overlay *overlay = router->network->overlay;
	const struct petal_overlay_event event = { .type = PETAL_OVERLAY_HEARD,
						   .peer = &link->gossip.card,
						   .bytes = frame->payload,
						   .length = frame->length };

	link->gossip.used_ns = router->now_ns;
	if (frame->type == PETAL_FRAME_OPEN && !link->gossip.is_met)
		card_hear(link, frame);
	else if (frame->type == PETAL_FRAME_NOTE && link->gossip.is_met)
		forward_call(link, frame->total);
	else if (frame->type != PETAL_FRAME_PIECE || !link->gossip.is_met ||
		 petal_overlay_step(overlay, petal_clock_now_ns(), &event) ==
			 -EBADMSG)
		link_refuse(link, "a damaged message of the overlay");
	router_chores_at(router, petal_overlay_next_ns(overlay));
}

void network_leave(struct router_link *link)
{
	struct petal_router *router = link->router;
	struct router_gossip gossip = link->gossip;

	bytes_free(&link->gossip.early);
	link->gossip = (struct router_gossip){ 0 };
	if (!router->network)
		return;
	if (gossip.is_seed && !gossip.is_met)
		seed_fail(link);
	/* The peer closes an idle link only if no message has passed for a long time. */
	if (gossip.card.name[0] &&
	    (gossip.is_neighbour || (gossip.is_chosen && !gossip.is_met) ||
	     ((gossip.is_chosen ||
	       has_neighbour(router->network, gossip.card.name)) &&
	      router->now_ns - gossip.used_ns < IDLE_NS / 2)))
		network_step(router, &(struct petal_overlay_event){
					     .type = PETAL_OVERLAY_FAILED,
					     .peer = &gossip.card });
}

static void link_chores(struct router_link *link)
{
	const struct petal_router *router = link->router;

	/* On a slow link, the peer's PING waits behind its broadcasts. */
	if (link->state == LINK_UP &&
	    router->now_ns - link->gossip.alive_ns > QUIET_NS) {
		if (link->received - link->gossip.acknowledged >
		    ACKNOWLEDGE_BYTES)
			link_put(link,
				 &(struct petal_frame){
					 .type = PETAL_FRAME_PONG },
				 true);
		link->gossip.acknowledged = link->received;
		link->gossip.alive_ns = router->now_ns;
	}
	if (link_silence_ns(link) > SILENCE_NS)
		link_fail(link, -ENOLINK, "it does not answer");
	else if (link->state == LINK_UP &&
		 router->now_ns - link->gossip.used_ns > IDLE_NS &&
		 !link->gossip.is_neighbour &&
		 !has_neighbour(router->network, link->gossip.card.name))
		link_fail(link, -ENOLINK, "nobody needs the link");
	else if (!link->round_trip_ns ||
		 router->now_ns - link->heard_ns > QUIET_NS)
		link_ping(link);
}

void network_chores(struct petal_router *router)
{
	struct router_network *network = router->network;

	if (!network)
		return;
	overlay_start(router);
	if (network->overlay &&
	    router->now_ns >= petal_overlay_next_ns(network->overlay))
		network_step(router, &(struct petal_overlay_event){
					     .type = PETAL_OVERLAY_TICK });
	if (network->overlay)
		router_chores_at(router,
				 petal_overlay_next_ns(network->overlay));
	for (struct router_link *link = router->links; link;
	     link = link->next) {
		if (is_overlay(link) && !link->fault)
			link_chores(link);
	}
	address_check(router);
	seeds_chores(router);
	names_chores(router);
	topics_chores(router);
}

int network_refusal(const struct petal_router *router)
{
	return router->network && router->network->is_refused
		       ? router_refuse(-PETAL_ETAKEN, "%s",
				       seeds_problem(router))
		       : 0;
}

void network_report(const struct petal_router *router,
		    struct router_network_report *report)
{
	const struct router_network *network = router->network;
	const char *problem = seeds_problem(router);

	report->overlay = network->neighbours;
	report->known =
		network->overlay
			? (uint32_t)petal_overlay_counters(network->overlay)
				  ->known
			: 0;
	report->sent = network->sent;
	report->received = network->received;
	report->lost = network->lost;
	report->is_used = network->seed_count || network_is_joined(router) ||
			  network->topics;
	strcpy(report->address, network->self.address);
	snprintf(report->problem, sizeof(report->problem), "%s", problem);
	for (const struct router_link *link = router->links; link;
	     link = link->next)
		report->forwarded += link->twin &&
				     link->lane != ROUTER_LANE_BACK;
}
