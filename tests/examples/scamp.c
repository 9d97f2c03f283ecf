/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An overlay of your own: the joins of SCAMP, after Ganesh, Kermarrec and Massoulie (2003). No node
 * knows the size n of the network, but the views grow by (EXTRA + 1) * ln(n), as gossip needs.
 *
 *    cc scamp.c $(pkg-config --cflags --libs petalith) && ./a.out
 *
 * Simulates 100 and then 1000 nodes. Exits with 0 if the views grow so, and all get a broadcast.
 */
#include <stdio.h>
#include <stdlib.h>

#include "shm/clock.h"
#include "topology/overlay_sim.h"

enum { NODES = 1000, EXTRA = 2 };
enum { SUBSCRIBE, FORWARD };

static const struct petal_overlay_peer *any(struct petal_overlay *overlay)
{
	return petal_overlay_at(overlay,
				(uint32_t)petal_overlay_random(
					overlay, petal_overlay_count(overlay)));
}

static void step(struct petal_overlay *overlay, void *state, uint64_t now_ns,
		 const struct petal_overlay_event *event)
{
	struct petal_overlay_message m = { .type = SUBSCRIBE };
	uint32_t count = petal_overlay_count(overlay);

	(void)state;
	(void)now_ns;
	if (event->type == PETAL_OVERLAY_SEED &&
	    petal_overlay_link(overlay, event->peer))
		petal_overlay_send(overlay, event->peer, &m);
	if (event->type != PETAL_OVERLAY_HEARD)
		return;
	if (event->message->type == SUBSCRIBE && count == 0) {
		petal_overlay_link(overlay, event->peer);
	} else if (event->message->type == SUBSCRIBE) {
		/* The contact tells its whole view, and some members twice. */
		m = (struct petal_overlay_message){ .type = FORWARD,
						    .count = 1,
						    .peers = { *event->peer } };
		for (uint32_t i = 0; i < count + EXTRA; i++)
			petal_overlay_send(overlay,
					   i < count ? petal_overlay_at(overlay,
									i)
						     : any(overlay),
					   &m);
	} else if (event->message->count == 1) {
		/* The smaller its view, the likelier a node keeps the newcomer. */
		m = *event->message;
		if (petal_overlay_random(overlay, count + 1) == 0 &&
		    petal_overlay_link(overlay, &m.peers[0]))
			return;
		if (count > 0 && m.hops++ < UINT8_MAX)
			petal_overlay_send(overlay, any(overlay), &m);
	}
}

static const struct petal_overlay_kind scamp = { sizeof(scamp), 0, step };

/* Starts nodes, each with an earlier one as its contact. Returns the mean view; 0: a failure. */
static double grow(struct petal_overlay_sim *sim, uint32_t first, uint32_t end)
{
	const struct petal_overlay_event hello = {
		.type = PETAL_OVERLAY_BROADCAST
	};
	struct petal_overlay_sim_graph graph = { .size = sizeof(graph) };
	unsigned short dice[3] = { 1, 2, (unsigned short)end };
	uint64_t before = petal_overlay_sim_counters(sim)->delivered, reached;

	for (uint32_t n = first; n < end; n++) {
		struct petal_overlay_event contact = {
			.type = PETAL_OVERLAY_SEED
		};

		if (petal_overlay_sim_start(sim, n) < 0)
			return 0;
		contact.peer =
			&petal_overlay_options(
				 petal_overlay_sim_node(
					 sim, (uint32_t)(erand48(dice) * n)))
				 ->self;
		petal_overlay_sim_step(sim, n, &contact);
		petal_overlay_sim_run(sim, PETAL_S(1));
	}
	if (petal_overlay_sim_step(sim, end - 1, &hello) < 0 ||
	    petal_overlay_sim_run(sim, PETAL_S(1)) < 0 ||
	    petal_overlay_sim_measure(sim, &graph) < 0)
		return 0;
	reached = petal_overlay_sim_counters(sim)->delivered - before;
	printf("%u nodes: a view has %.1f members; %u get a broadcast\n", end,
	       (double)graph.links / end, (unsigned)reached);
	return reached == end ? (double)graph.links / end : 0;
}

int main(void)
{
	const struct petal_overlay_options each = { .kind = &scamp };
	const struct petal_overlay_sim_options options = {
		.size = sizeof(options), .nodes = NODES, .node = &each
	};
	const double expected = (EXTRA + 1) * 2.303; /* ln(10) */
	struct petal_overlay_sim *sim;
	double small, large;

	if (petal_overlay_sim_open(&options, &sim) < 0)
		return 1;
	small = grow(sim, 0, NODES / 10);
	large = grow(sim, NODES / 10, NODES);
	petal_overlay_sim_close(sim);
	printf("growth: %.1f, expected: %.1f\n", large - small, expected);
	return !(small > 0 && large - small > 0.75 * expected &&
		 large - small < 1.25 * expected);
}
