/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finding a node. A router broadcasts WHO while it needs a node and has no link to it, and that
 * node answers with HERE. A router that joins broadcasts CLAIM. The older of two holders of a name
 * answers the younger one with TAKEN. Only TAKEN ends a router, because any other notice may be a
 * late one of its dead predecessor.
 *
 * HERE also has the node's address for RDMA, if it prefers RDMA. A listener alone is not offered
 * to all nodes, because it may be meant for one fixed peer.
 */
#include "fabric/router/network.h"

#include <endian.h>
#include <stdio.h>

#include "fabric/router/gates.h"
#include "fabric/router/rdma.h"

/* Programs hear that a node is unknown after so long. The search goes on. */
#define SEARCH_NS PETAL_MS(1800)
#define ASK_MIN_NS PETAL_MS(200)
#define ASK_MAX_NS PETAL_S(8)
/* One HERE answers all questions of this time. */
#define ANSWER_NS PETAL_MS(100)
/* A working link that no program needs stays for so long. */
#define UNUSED_NS PETAL_S(60)
#define TIES 4u
/* A node that owes an answer for so long may have another address. */
#define SILENCE_NS PETAL_S(1)

struct notice {
	uint8_t kind;
	uint8_t is_forwarded; /* the address is that of the node's neighbour */
	uint8_t reserved[6];
	uint64_t id, age_ns; /* of the sender */
	uint64_t rival;      /* TAKEN: the id of the router that must end */
	char node[ROUTER_NODE_BYTES];
	char address[PETAL_OVERLAY_ADDRESS_BYTES];
};

/* Follows a notice of the kind HERE. */
struct offer {
	char provider[32];
	char address[96]; /* with its prefix; "": the router offers no RDMA */
};

struct here {
	struct notice notice;
	struct offer offer;
};

/* The first listener for RDMA whose address others can dial. */
static struct offer offer_of(const struct petal_router *router)
{
	static const char prefix[] = ROUTER_RDMA_NAME "://";
	struct offer offer = { 0 };

	if (!(router->flags & PETAL_ROUTER_PREFER_RDMA))
		return offer;
	for (uint32_t i = router->listener_count; i-- > 0;) {
		const char *address = router->addresses[i];

		if (strncmp(address, prefix, strlen(prefix)) == 0 &&
		    !strstr(address, "//0.0.0.0:") &&
		    !strstr(address, "//[::]:"))
			snprintf(offer.address, sizeof(offer.address), "%s",
				 address);
	}
	snprintf(offer.provider, sizeof(offer.provider), "%s",
		 router->provider ? router->provider : "verbs");
	return offer;
}

int names_check(const struct petal_router *router)
{
	if (!(router->flags & PETAL_ROUTER_PREFER_RDMA) ||
	    offer_of(router).address[0])
		return 0;
	return router_refuse(
		-EINVAL,
		"the router prefers RDMA, but others cannot dial it there: expected "
		"--listen rdma://ADDRESS with the address of one adapter");
}

static void tell(struct petal_router *router, enum network_kind kind,
		 const char *node, uint64_t rival)
{
	struct notice notice = { .kind = (uint8_t)kind,
				 .id = htole64(router->network->id),
				 .age_ns = htole64(petal_clock_now_ns() -
						   router->network->born_ns),
				 .rival = htole64(rival) };
	struct here here = { .offer = offer_of(router) };

	strcpy(notice.node, node);
	strcpy(notice.address, router->network->self.address);
	for (const struct router_link *link = router->links;
	     link && !notice.address[0]; link = link->next) {
		if (network_is_neighbour(link))
			strcpy(notice.address, link->gossip.card.address);
		notice.is_forwarded = true;
	}
	here.notice = notice;
	network_broadcast(router, &here,
			  kind == NETWORK_HERE && here.offer.address[0]
				  ? sizeof(here)
				  : sizeof(notice));
}

/* ---- this router's name ---- */

/*
 * A notice understates its sender's age by the time that it was under way. So only the younger
 * holder ends. If the two have started too close together, the lower id counts as new.
 */
static void rival_hear(struct petal_router *router, const struct notice *notice)
{
	struct router_network *network = router->network;
	bool is_told = notice->kind == NETWORK_TAKEN &&
		       le64toh(notice->rival) == network->id;
	uint64_t id = le64toh(notice->id), now_ns = petal_clock_now_ns();

	if (le64toh(notice->age_ns) < now_ns - network->born_ns) {
		if (notice->kind == NETWORK_TAKEN && !is_told)
			return;
		if (is_told && network->id < id && ++network->ties % TIES == 0)
			network->born_ns = now_ns;
		router_say_refusal(
			router,
			"a second router has the name '%s', and must end",
			router->node);
		tell(router, NETWORK_TAKEN, router->node, id);
	} else if (is_told) {
		network->is_refused = true;
		snprintf(network->seed_problem, sizeof(network->seed_problem),
			 "an older router has the name '%s' already, %s %s: "
			 "expected another name by --node",
			 router->node, notice->is_forwarded ? "behind" : "at",
			 notice->address);
	} else {
		network->must_claim = true;
	}
}

/* ---- other nodes ---- */

struct router_peer *peer_seek(struct petal_router *router, const char *node)
{
	struct router_peer *peer = peer_find(router, node);
	const struct router_network *network = router->network;

	if (peer || !network ||
	    (!network->seed_count && !network_is_joined(router)) ||
	    !petal_far_is_name(node, strlen(node), PETAL_FAR_NODE_MAX))
		return peer;
	peer = peer_new(router, node,
			&(struct router_place){ .carrier = &router_tcp });
	if (!peer)
		return NULL;
	peer->is_sought = true;
	peer->sought_ns = peer->needed_ns = router->now_ns;
	peer->lanes[0]->is_unavailable = true;
	return peer;
}

static bool is_answering(const struct router_link *link)
{
	return link->state == LINK_UP && link_silence_ns(link) < SILENCE_NS;
}

/* Return: whether both routers offer RDMA with one provider. */
static bool offer_read(const struct petal_router *router, const void *bytes,
		       size_t length, struct router_place *ret_place)
{
	const struct offer own = offer_of(router);
	struct offer offer;

	if (length < sizeof(struct here) || !own.address[0])
		return false;
	memcpy(&offer, (const char *)bytes + offsetof(struct here, offer),
	       sizeof(offer));
	offer.provider[sizeof(offer.provider) - 1] = '\0';
	offer.address[sizeof(offer.address) - 1] = '\0';
	return strcmp(offer.provider, own.provider) == 0 &&
	       router_is_word(offer.address) &&
	       place_parse(offer.address, strlen(offer.address), ret_place) ==
		       0 &&
	       ret_place->carrier == &router_rdma;
}

static bool is_at(const struct router_peer *peer,
		  const struct router_place *place)
{
	return place->carrier == peer->place.carrier &&
	       strcmp(place->text, peer->place.text) == 0;
}

/*
 * Two adapters may be in different networks, and then the link must use TCP. But a dial also fails
 * while the node is down. So a trial of RDMA counts only between two answers of the same router.
 * @rdma: NULL if one of the routers has none.
 */
static void here_hear(struct router_peer *peer, const struct notice *notice,
		      const struct router_place *rdma)
{
	struct router_link *link = peer->lanes[0];
	struct router_place place;

	if (is_answering(link) ||
	    place_parse(notice->address, strlen(notice->address), &place) ||
	    place.carrier != &router_tcp)
		return;
	if (peer->trial_id != notice->id ||
	    (peer->trial == TRIAL_FAILED && link->has_failed_dial))
		peer->trial = TRIAL_NONE;
	peer->trial_id = notice->id;
	/* A busy router is silent, too. Its link stays. */
	if (rdma && link->state == LINK_UP &&
	    (is_at(peer, rdma) || is_at(peer, &place)))
		return;
	if (rdma && peer->trial == TRIAL_NONE) {
		peer->trial = TRIAL_RUNNING;
		peer->is_forwarded = false;
		peer_move(peer, rdma);
	}
	if (rdma && peer->trial == TRIAL_RUNNING) {
		if (!link->has_failed_dial)
			return;
		peer->trial = TRIAL_FAILED;
		router_say(
			link->router,
			"RDMA does not reach the node '%s' at %s, so its link uses TCP",
			peer->node, rdma->text);
	}
	if (!is_at(peer, &place) ||
	    peer->is_forwarded != (notice->is_forwarded != 0)) {
		peer->is_forwarded = notice->is_forwarded;
		peer_move(peer, &place);
	}
}

void names_hear(struct petal_router *router, const void *bytes, size_t length)
{
	struct router_place rdma;
	struct router_peer *peer;
	struct notice notice;

	/* A later release may have other broadcasts. */
	if (length < sizeof(notice))
		return;
	memcpy(&notice, bytes, sizeof(notice));
	notice.node[sizeof(notice.node) - 1] = '\0';
	notice.address[sizeof(notice.address) - 1] = '\0';
	if (notice.kind < NETWORK_WHO || notice.kind > NETWORK_TAKEN ||
	    !router_is_word(notice.address))
		return;
	if (strcmp(notice.node, router->node) == 0) {
		if (notice.kind == NETWORK_WHO)
			router->network->is_asked = true;
		else if (le64toh(notice.id) != router->network->id)
			rival_hear(router, &notice);
		router_chores_at(router, 0);
	}
	peer = peer_find(router, notice.node);
	if (!peer || !peer->is_sought)
		return;
	if (notice.kind == NETWORK_HERE) {
		here_hear(peer, &notice,
			  offer_read(router, bytes, length, &rdma) ? &rdma
								   : NULL);
	} else if (notice.kind == NETWORK_CLAIM) {
		link_ping(peer->lanes[0]);
		peer->ask_ns = peer->ask_pause_ns = 0;
		router_chores_at(router, 0);
	}
}

static bool is_needed(const struct petal_router *router,
		      const struct router_peer *peer)
{
	for (const struct router_mirror *mirror = router->mirrors; mirror;
	     mirror = mirror->next) {
		if (mirror->peer == peer)
			return true;
	}
	for (const struct router_gate *gate =
		     router->gates ? router->gates->first : NULL;
	     gate; gate = gate->next) {
		if (gate->step.is_near && strcmp(gate->node, peer->node) == 0)
			return true;
	}
	return false;
}

static void unknown_note(struct petal_router *router, struct router_peer *peer)
{
	struct router_link *link = peer->lanes[0];
	const char *problem = seeds_problem(router);

	if (network_is_young(router))
		return;
	if (router->now_ns < peer->sought_ns + SEARCH_NS) {
		router_chores_at(router, peer->sought_ns + SEARCH_NS);
		return;
	}
	link->err = -ENXIO;
	snprintf(link->text, sizeof(link->text), "%s",
		 problem[0] ? problem
			    : "no router of the network answers to that name");
}

static void search(struct petal_router *router, struct router_peer *peer)
{
	const struct router_link *link = peer->lanes[0];

	/* The first dial of a new address gets some time. */
	if (is_answering(link) || (peer->place.text[0] && !link->err &&
				   link_silence_ns(link) < ASK_MIN_NS)) {
		peer->ask_ns = peer->ask_pause_ns = 0;
		return;
	}
	if (!peer->place.text[0])
		unknown_note(router, peer);
	if (!network_is_joined(router)) {
		peer->ask_ns = peer->ask_pause_ns = 0;
		return;
	}
	if (router->now_ns >= peer->ask_ns) {
		peer->ask_pause_ns += peer->ask_pause_ns / 2 + ASK_MIN_NS;
		if (peer->ask_pause_ns > ASK_MAX_NS)
			peer->ask_pause_ns = ASK_MAX_NS;
		peer->ask_ns = router->now_ns + peer->ask_pause_ns;
		tell(router, NETWORK_WHO, peer->node, 0);
	}
	router_chores_at(router, peer->ask_ns);
}

void names_chores(struct petal_router *router)
{
	struct router_network *network = router->network;

	if (network->is_refused && network->overlay)
		network_stop(router);
	if (!network_is_joined(router)) {
		network->must_claim = true;
	} else if (network->must_claim) {
		network->must_claim = false;
		tell(router, NETWORK_CLAIM, router->node, 0);
	}
	if (network->is_asked && router->now_ns >= network->answer_ns) {
		network->is_asked = false;
		network->answer_ns = router->now_ns + ANSWER_NS;
		tell(router, NETWORK_HERE, router->node, 0);
	} else if (network->is_asked) {
		router_chores_at(router, network->answer_ns);
	}
	for (struct router_peer **at = &router->peers, *peer;
	     (peer = *at) != NULL;) {
		if (peer->is_sought && is_needed(router, peer)) {
			peer->needed_ns = router->now_ns;
			search(router, peer);
		} else if (peer->is_sought &&
			   (peer->lanes[0]->state != LINK_UP ||
			    router->now_ns - peer->needed_ns > UNUSED_NS)) {
			*at = peer->next;
			peer_forget(peer);
			continue;
		}
		at = &peer->next;
	}
}
