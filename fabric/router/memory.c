/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The limit for the memory that other routers can make this one hold. Past it, the node for which
 * the router holds most loses its largest mirror or connection. Nothing of that was confirmed, so
 * the other router sends it again.
 */
#include "fabric/router/private.h"

#include <stdio.h>

/* The router counts again after so many bytes have come. */
#define COUNT_BYTES (1u << 20)

/* Return: the bytes that stay allocated. */
static size_t bytes_trim(struct net_bytes *bytes, bool may_free)
{
	if (may_free && !bytes_used(bytes))
		bytes_free(bytes);
	return bytes->room;
}

static size_t link_bytes(struct router_link *link, bool may_free)
{
	return (size_t)link->mirror_count * ROUTER_MIRROR_BYTES +
	       link->gossip.early.room + bytes_trim(&link->in, may_free) +
	       bytes_trim(&link->out, may_free) +
	       bytes_trim(&link->wire.in, may_free) +
	       bytes_trim(&link->wire.out, may_free);
}

static size_t mirror_bytes(struct router_mirror *mirror, bool may_free)
{
	return bytes_trim(&mirror->held, may_free) + mirror->copy_bytes;
}

/* Sets the field "memory" of each link. Return: their sum. */
static size_t memory_count(struct petal_router *router, bool may_free)
{
	size_t all = 0;

	for (struct router_link *link = router->links; link; link = link->next)
		all += link->memory = link_bytes(link, may_free);
	for (struct router_mirror *mirror = router->mirrors; mirror;
	     mirror = mirror->next) {
		if (!mirror->link)
			continue;
		mirror->link->memory += mirror_bytes(mirror, may_free);
		all += mirror_bytes(mirror, false);
	}
	return all;
}

/* Return: the largest link of the node whose links are largest together. */
static struct router_link *largest_link(const struct petal_router *router)
{
	struct router_link *largest = router->links;
	size_t most = 0;

	for (struct router_link *link = router->links; link;
	     link = link->next) {
		size_t sum = 0;

		for (const struct router_link *other = router->links; other;
		     other = other->next)
			sum += strcmp(other->node, link->node) ? 0
							       : other->memory;
		if (sum > most ||
		    (sum == most && link->memory > largest->memory)) {
			most = sum;
			largest = link;
		}
	}
	return largest;
}

bool memory_limit(struct petal_router *router)
{
	struct router_mirror *largest = NULL;
	char text[ROUTER_TEXT_BYTES];
	struct router_link *link;
	size_t most;

	if (router->grown < COUNT_BYTES)
		return false;
	if (memory_count(router, false) <= router->memory_max ||
	    memory_count(router, true) <= router->memory_max) {
		router->grown = 0;
		return false;
	}
	link = largest_link(router);
	most = link_bytes(link, false);
	for (struct router_mirror *mirror = router->mirrors; mirror;
	     mirror = mirror->next) {
		if (mirror->link == link &&
		    mirror_bytes(mirror, false) > most) {
			most = mirror_bytes(mirror, false);
			largest = mirror;
		}
	}
	snprintf(text, sizeof(text),
		 "the router '%s' holds more than %zu MiB for other routers, "
		 "most of it for the node '%s': expected readers that keep up",
		 router->node, router->memory_max >> 20, link->node);
	router_say_refusal(router, "%s", text);
	if (largest)
		mirror_fail(largest, -ENOBUFS, "%s", text);
	else
		link_bye(link, -ENOLINK, text, text);
	return true;
}
