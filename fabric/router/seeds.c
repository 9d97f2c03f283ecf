/* SPDX-License-Identifier: Apache-2.0 */
/* Seeds. The overlay says when to reach them, and each address of a host name is a seed. */
#include "fabric/router/network.h"

#include <netdb.h>
#include <stdio.h>

/* The operator hears so often that the seeds still fail. */
#define SAY_NS PETAL_S(60)

int seeds_add(struct router_network *network, const char *list)
{
	const char *word;

	for (size_t length; (length = router_word_next(&list, &word)) > 0;) {
		struct router_place place;
		int err = place_parse(word, length, &place);

		if (err)
			return err;
		if (place.carrier != &router_tcp || strchr(place.text, '='))
			return router_refuse(
				-EINVAL,
				"'%.*s' is no seed: expected HOST or HOST:PORT, for TCP",
				(int)length, word);
		if (network->seed_count == NETWORK_SEEDS)
			return router_refuse(
				-EINVAL,
				"the router has too many seeds: expected at most %u",
				NETWORK_SEEDS);
		network->seeds[network->seed_count++].place = place;
	}
	return 0;
}

const char *seeds_problem(const struct petal_router *router)
{
	const struct router_network *network = router->network;

	if (network->is_refused)
		return network->seed_problem;
	if (!network->seed_count || network->own_seed[0] ||
	    network_is_joined(router))
		return "";
	return network->seed_problem[0] ? network->seed_problem
					: "no seed has answered yet";
}

static void problem_note(struct petal_router *router, const char *seed,
			 const char *why)
{
	struct router_network *network = router->network;

	if (network->is_refused || network_is_joined(router))
		return;
	snprintf(network->seed_problem, sizeof(network->seed_problem),
		 "no link to the seed %.100s: %.190s", seed, why);
	if (network->seed_said_ns &&
	    router->now_ns - network->seed_said_ns < SAY_NS)
		return;
	network->seed_said_ns = router->now_ns;
	router_say(router, "%s", network->seed_problem);
}

void seed_fail(struct router_link *link)
{
	problem_note(link->router, link->peer->place.text, link->text);
}

static void answer_pass(struct petal_router *router,
			const struct petal_overlay_peer *seed)
{
	network_step(router,
		     &(struct petal_overlay_event){ .type = PETAL_OVERLAY_SEED,
						    .peer = seed });
}

void seed_answer(struct router_link *link)
{
	struct router_network *network = link->router->network;

	if (link->gossip.card.incarnation == network->self.incarnation)
		strcpy(network->own_seed, link->peer->place.text);
	answer_pass(link->router, &link->gossip.card);
}

static void address_seek(struct petal_router *router, const char *address)
{
	struct router_link *link = router->links;

	/* Any other address of this router may be a load balancer, and lead elsewhere next time. */
	if (strcmp(address, router->network->own_seed) == 0 &&
	    strcmp(address, router->network->self.address) == 0) {
		answer_pass(router, &router->network->self);
		return;
	}
	while (link && (link->lane != ROUTER_LANE_OVERLAY || link->fault ||
			strcmp(link->peer ? link->peer->place.text
					  : link->gossip.card.address,
			       address) != 0))
		link = link->next;
	if (!link)
		link = peer_pass(router, address, ROUTER_LANE_OVERLAY);
	if (link && link->peer)
		link->gossip.is_seed = true;
	if (link && link->gossip.is_met && link_silence_ns(link) < PETAL_S(1))
		answer_pass(router, &link->gossip.card);
}

static void seed_seek(struct petal_router *router, struct network_seed *seed,
		      bool is_due)
{
	const struct router_place *place = &seed->place;
	struct net_found found = { .code = EAI_INPROGRESS };
	char text[PETAL_OVERLAY_ADDRESS_BYTES];

	if (seed->lookup) {
		found = lookup_result(seed->lookup);
	} else if (is_due) {
		int fd;

		found = net_find(place->host, place->port, AI_NUMERICHOST, 0);
		fd = found.code ? lookup_start(place->host, place->port, 0) : 0;
		if (fd > 0) {
			seed->lookup = fd;
			router_watch(router, fd, EVENT_LOOKUP);
			return;
		}
	}
	if (found.code == EAI_INPROGRESS)
		return;
	lookup_free(router, &seed->lookup);
	if (found.code)
		problem_note(router, place->text, gai_strerror(found.code));
	for (uint32_t i = 0; i < found.count; i++) {
		net_address_print(&found.first[i].any, text, sizeof(text));
		address_seek(router, text);
	}
}

void seeds_chores(struct petal_router *router)
{
	struct router_network *network = router->network;
	bool is_due = network->must_seek;

	network->must_seek = false;
	if (is_due && !network->seed_count)
		answer_pass(router, &network->self);
	for (uint32_t i = 0; i < network->seed_count; i++)
		seed_seek(router, &network->seeds[i], is_due);
	if (network_is_joined(router) && !network->is_refused) {
		network->seed_problem[0] = '\0';
		network->seed_said_ns = 0;
	}
}
