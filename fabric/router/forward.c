/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A router that cannot listen is reached through its seed. The seed passes all frames between two
 * links, and each end greets as if the other end were on the line.
 *
 *    a                   seed                    c
 *    | -- HELLO a@c ----> | -- NOTE token -----> |     on the overlay's link
 *    |                    | <----- HELLO token - |     on a new link
 *    | <------- HELLO c - | -- HELLO a --------> |
 */
#include "fabric/router/network.h"

#include <stdio.h>

void forward_ask(struct router_link *link, const char *node)
{
	struct petal_router *router = link->router;
	struct router_link *to = router->links;
	char text[ROUTER_TEXT_BYTES];

	while (to &&
	       (!to->gossip.is_met || to->fault || strcmp(to->node, node) != 0))
		to = to->next;
	if (!to) {
		snprintf(text, sizeof(text),
			 "the router '%s' has no link with the node '%.63s'",
			 router->node, node);
		link_bye(link, -ENOLINK, text, text);
		return;
	}
	link->token = ++router->network->last_token | UINT32_C(1) << 31;
	link_put(to,
		 &(struct petal_frame){ .type = PETAL_FRAME_NOTE,
					.mirror = ROUTER_GOSSIP_MIRROR,
					.total = link->token },
		 true);
}

void forward_call(struct router_link *link, uint32_t token)
{
	struct router_link *back = peer_pass(
		link->router,
		link->peer ? link->peer->place.text : link->gossip.card.address,
		ROUTER_LANE_BACK);

	if (back)
		back->token = token;
}

void forward_join(struct router_link *link, const struct petal_frame *hello)
{
	struct router_link *caller = link->router->links;

	/* From now on, the link counts as one that the caller has dialled. */
	if (link->peer && hello->way <= PETAL_ROUTER_CONNECTIONS_MAX) {
		free(link->peer);
		link->peer = NULL;
		link->lane = hello->way;
		link->token = 0;
		link->is_forwarded = true;
		link_rise(link, NULL);
		return;
	}
	while (caller && (!caller->token || caller->token != hello->total ||
			  caller->peer || caller->fault))
		caller = caller->next;
	if (!caller || link->peer) {
		link_fail(link, -ENOLINK, "its caller has given up");
		return;
	}
	caller->token = 0;
	caller->twin = link;
	link->twin = caller;
	link_rise(caller, link->node);
	link_rise(link, caller->node);
}
