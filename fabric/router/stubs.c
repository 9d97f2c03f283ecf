/* SPDX-License-Identifier: Apache-2.0 */
/* The stubs in the router's folder. Their names say all, so a new router finds its work there. */
#include "fabric/router/private.h"

#include <stdio.h>

#include "rings/channel_look.h"

/* A program that waits for its verdict shortens the pause between two dials to this. */
#define HURRY_NS PETAL_MS(50)

void stub_check(struct router_mirror *mirror)
{
	if (petal_far_tick(mirror->watch, 0) == 0 &&
	    petal_far_is_wanted(mirror->watch))
		return;
	mirror->is_over = true;
	mirror_fail(mirror, -ESHUTDOWN, "its programs have ended");
}

static int stub_add(void *context, const char *file)
{
	struct petal_router *router = context;
	struct router_mirror *mirror = router->mirrors;
	struct petal_far_name name;
	int err;

	if (!petal_far_name_parse(file, &name))
		return 0;
	while (mirror && (!mirror->is_near || strcmp(mirror->file, file) != 0))
		mirror = mirror->next;
	mirror = mirror ? NULL : mirror_new(router, name.role);
	if (!mirror)
		return 0;
	mirror->is_near = true;
	mirror->name = name;
	snprintf(mirror->file, sizeof(mirror->file), "%s", file);
	err = petal_far_watch(file, mirror->kind->near_role, router->folder,
			      &mirror->watch);
	if (!err) {
		mirror->key = petal_far_id(mirror->watch) | 1;
		return 0;
	}
	if (err != -EAGAIN)
		router_say_refusal(router, "%s",
				   petal_channel_explain(NULL, err));
	mirror->is_over = true;
	mirror_fail(mirror, -ESHUTDOWN, "its stub cannot be opened");
	return 0;
}

static void stubs_check(struct petal_router *router)
{
	for (struct router_mirror *mirror = router->mirrors; mirror;
	     mirror = mirror->next) {
		if (mirror->is_near && mirror->watch)
			stub_check(mirror);
	}
	mirrors_reap(router);
}

void stubs_scan(struct petal_router *router)
{
	/* A new stub may have the name of one that was removed. */
	stubs_check(router);
	petal_channel_list(router->folder, stub_add, router);
	stubs_check(router);
	for (struct router_mirror *mirror = router->mirrors; mirror;
	     mirror = mirror->next) {
		struct router_link *link =
			mirror->peer ? mirror->peer->lanes[mirror->lane] : NULL;

		if (!mirror->is_near)
			continue;
		if (mirror->end)
			petal_far_report(mirror->watch, 0, "", true);
		mirror->due_ns = 0;
		if (link && link->state == LINK_DOWN &&
		    link->due_ns > router->now_ns + HURRY_NS)
			link->due_ns = router->now_ns + HURRY_NS;
	}
	router_chores_at(router, 0);
}

static void unknown_report(const struct router_mirror *mirror)
{
	char text[ROUTER_TEXT_BYTES];

	snprintf(text, sizeof(text),
		 "the router '%s' does not know the node '%s': expected "
		 "its option --peer %s=ADDRESS",
		 mirror->router->node, mirror->name.node, mirror->name.node);
	petal_far_report(mirror->watch, -EHOSTUNREACH, text, true);
}

static void link_report(const struct router_mirror *mirror,
			const struct router_link *link)
{
	char text[2 * ROUTER_TEXT_BYTES];

	snprintf(text, sizeof(text), "no link to the node '%s' at %.200s: %s",
		 link->peer->node, link->peer->place.text, link->text);
	petal_far_report(mirror->watch, link->err, text,
			 link->err == -PETAL_EAUTH);
}

static void stub_attach(struct router_mirror *mirror)
{
	struct petal_router *router = mirror->router;
	struct router_link *link;

	if (!mirror->peer)
		mirror->peer = peer_find(router, mirror->name.node);
	if (!mirror->peer) {
		unknown_report(mirror);
		return;
	}
	link = peer_lane(router, mirror->peer, mirror->lane);
	if (!link || link->is_unavailable) {
		mirror->lane = 0;
		link = mirror->peer->lanes[0];
	}
	if (link->fault)
		return;
	if (link->state == LINK_UP)
		mirror_attach(mirror, link);
	else if (link->err)
		link_report(mirror, link);
}

void stubs_chores(struct petal_router *router)
{
	for (struct router_mirror *mirror = router->mirrors; mirror;
	     mirror = mirror->next) {
		if (!mirror->is_near || mirror->link || mirror->fault)
			continue;
		if (router->now_ns >= mirror->due_ns)
			stub_attach(mirror);
		else
			router_chores_at(router, mirror->due_ns);
	}
}
