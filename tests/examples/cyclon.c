/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An overlay of your own: Cyclon, after Voulgaris, Gavidia and van Steen (2005). In each cycle, a
 * node trades some neighbours with its oldest one, and gives away a fresh link to itself.
 *
 *    cc cyclon.c $(pkg-config --cflags --libs petalith) && ./a.out
 *
 * Simulates 300 nodes, of which half die. Exits with 0 if the views are full, all nodes are about
 * equally well known, and a broadcast reaches all.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "shm/clock.h"
#include "topology/overlay_sim.h"

enum { NODES = 300, VIEW = 12, TRADE = 5 };
enum { OFFER, ANSWER };

struct view {
	unsigned count;
	unsigned offered; /* the first so many entries make room for new ones */
	struct entry {
		struct petal_overlay_peer peer;
		uint8_t age;
	} at[VIEW];
};

static void offer(struct petal_overlay *overlay, struct view *view,
		  struct petal_overlay_message *m)
{
	for (view->offered = 0; m->count < TRADE && view->offered < view->count;
	     view->offered++) {
		struct entry *first = &view->at[view->offered];
		struct entry *any =
			first + petal_overlay_random(
					overlay, view->count - view->offered);
		struct entry entry = *any;

		*any = *first;
		*first = entry;
		m->ages[m->count] = entry.age;
		m->peers[m->count++] = entry.peer;
	}
}

static void add(struct petal_overlay *overlay, struct view *view,
		const struct petal_overlay_peer *peer, uint8_t age)
{
	if ((view->count == VIEW && view->offered == 0) ||
	    !petal_overlay_link(overlay, peer))
		return;
	if (view->count == VIEW)
		petal_overlay_unlink(overlay, &view->at[--view->offered].peer);
	view->at[view->count < VIEW ? view->count++ : view->offered] =
		(struct entry){ *peer, age };
}

static void drop(struct petal_overlay *overlay, struct view *view,
		 const struct petal_overlay_peer *peer)
{
	petal_overlay_unlink(overlay, peer);
	for (unsigned i = 0; i < view->count; i++)
		if (strcmp(view->at[i].peer.name, peer->name) == 0)
			view->at[i] = view->at[--view->count];
}

static void cycle(struct petal_overlay *overlay, struct view *view)
{
	struct petal_overlay_message m = {
		.type = OFFER,
		.count = 1,
		.peers = { petal_overlay_options(overlay)->self }
	};
	struct entry oldest = { .age = 0 };

	if (view->count == 0) {
		petal_overlay_send(overlay, NULL, NULL);
		return;
	}
	for (unsigned i = 0; i < view->count; i++) {
		view->at[i].age += view->at[i].age < UINT8_MAX;
		if (view->at[i].age > oldest.age)
			oldest = view->at[i];
	}
	drop(overlay, view, &oldest.peer);
	offer(overlay, view, &m);
	petal_overlay_send(overlay, &oldest.peer, &m);
}

static void step(struct petal_overlay *overlay, void *view, uint64_t now_ns,
		 const struct petal_overlay_event *event)
{
	const struct petal_overlay_message *m = event->message;

	if (event->type == PETAL_OVERLAY_START ||
	    event->type == PETAL_OVERLAY_TICK) {
		cycle(overlay, view);
		petal_overlay_wake(
			overlay,
			now_ns + petal_overlay_options(overlay)->cycle_ns);
	} else if (event->type == PETAL_OVERLAY_SEED) {
		add(overlay, view, event->peer, 0);
	} else if (event->type == PETAL_OVERLAY_FAILED) {
		drop(overlay, view, event->peer);
	} else if (event->type == PETAL_OVERLAY_HEARD) {
		if (m->type == OFFER) {
			struct petal_overlay_message answer = { .type = ANSWER };

			offer(overlay, view, &answer);
			petal_overlay_send(overlay, event->peer, &answer);
		}
		for (unsigned i = 0; i < m->count; i++)
			add(overlay, view, &m->peers[i], m->ages[i]);
	}
}

static const struct petal_overlay_kind cyclon = { sizeof(cyclon),
						  sizeof(struct view), step };

/* Judges the first @nodes nodes, which run. In a random graph, the variance would be about VIEW. */
static bool is_good(struct petal_overlay_sim *sim, unsigned nodes)
{
	const struct petal_overlay_event hello = {
		.type = PETAL_OVERLAY_BROADCAST
	};
	uint64_t before = petal_overlay_sim_counters(sim)->delivered, reached;
	unsigned known_by[NODES] = { 0 };
	double size = 0, variance = 0;

	if (petal_overlay_sim_run(sim, PETAL_S(40)) < 0 ||
	    petal_overlay_sim_step(sim, 0, &hello) < 0 ||
	    petal_overlay_sim_run(sim, PETAL_MS(100)) < 0)
		return false;
	reached = petal_overlay_sim_counters(sim)->delivered - before;
	for (unsigned n = 0; n < nodes; n++) {
		const struct petal_overlay *overlay =
			petal_overlay_sim_node(sim, n);

		for (unsigned i = 0; i < petal_overlay_count(overlay); i++)
			known_by[strtoul(petal_overlay_at(overlay, i)->name + 1,
					 NULL, 10)]++;
	}
	for (unsigned n = 0; n < nodes; n++)
		size += (double)known_by[n] / nodes;
	for (unsigned n = 0; n < nodes; n++)
		variance += (known_by[n] - size) * (known_by[n] - size) / nodes;
	printf("%u nodes: known by %.1f others, variance %.1f; %u get a broadcast\n",
	       nodes, size, variance, (unsigned)reached);
	return size > VIEW - 0.5 && variance < VIEW / 2.0 && reached == nodes;
}

int main(void)
{
	const struct petal_overlay_options each = { .kind = &cyclon };
	const struct petal_overlay_sim_options options = {
		.size = sizeof(options), .nodes = NODES, .node = &each
	};
	struct petal_overlay_sim *sim;
	bool is_ok = true;

	if (petal_overlay_sim_open(&options, &sim) < 0)
		return 1;
	for (unsigned n = 0; is_ok && n < NODES; n++)
		is_ok = petal_overlay_sim_start(sim, n) == 0 &&
			petal_overlay_sim_run(sim, PETAL_MS(10)) >= 0;
	is_ok = is_ok && is_good(sim, NODES);
	for (unsigned n = NODES / 2; n < NODES; n++)
		petal_overlay_sim_kill(sim, n);
	is_ok = is_ok && is_good(sim, NODES / 2);
	petal_overlay_sim_close(sim);
	return !is_ok;
}
