/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Many overlays on the kernel of the simulator. A pair's delay is a hash of the two nodes. So its
 * messages keep their order, and 10,000 nodes need no table of links.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "shm/mix.h"
#include "topology/overlay/private.h"
#include "topology/overlay_sim.h"
#include "topology/sim/kernel.h"

struct node {
	struct petal_overlay_sim *sim;
	struct petal_overlay *overlay; /* NULL: it does not run */
	uint64_t tick_ns;  /* the earliest TICK that the kernel has */
	const void *links; /* of the overlay; only for warm_up() */
	uint32_t number, side;
	struct petal_overlay_peer peer;
};

struct petal_overlay_sim {
	struct petal_overlay_sim_options options;
	struct petal_overlay_options each;
	struct petal_overlay_counters sums;
	struct petal_kernel *kernel;
	int error;
	bool has_losses; /* since the last run, a node was killed or cut off */
	struct envelope {
		uint32_t type, from;
		uint32_t from_life, to_life; /* incarnations */
	} head;
	uint8_t body[PETAL_OVERLAY_CONTROL_MAX + PETAL_OVERLAY_PAYLOAD_MAX];
	struct node nodes[];
};

/* The number of a peer; the number of nodes if there is no such peer. */
static uint32_t number_of(const struct petal_overlay_sim *sim,
			  const struct petal_overlay_peer *peer)
{
	uint64_t number = 0;

	for (const char *c = peer->name + 1; *c != 0 && number < UINT32_MAX;
	     c++)
		number = 10 * number + (uint8_t)(*c - '0');
	return (uint32_t)overlay_min(number, sim->options.nodes);
}

static uint64_t delay_ns(const struct node *from, const struct node *to)
{
	const struct petal_overlay_sim *sim = from->sim;
	uint64_t pair = (uint64_t)from->number << 32 | to->number;

	if (from->number % sim->options.sites !=
	    to->number % sim->options.sites)
		return PETAL_MS(40);
	return PETAL_US(500) +
	       petal_mix(petal_mix(pair) + sim->each.seed) % PETAL_MS(1);
}

static bool can_talk(const struct node *a, const struct node *b)
{
	return a->overlay != NULL && b->overlay != NULL && a->side == b->side;
}

static void arrive(void *arg, const void *bytes, size_t length);

static void post(struct node *from, struct node *to,
		 enum petal_overlay_event_type type, uint64_t after_ns,
		 const void *bytes, size_t length)
{
	struct petal_overlay_sim *sim = to->sim;

	sim->head = (struct envelope){ type, from->number,
				       (uint32_t)from->peer.incarnation,
				       (uint32_t)to->peer.incarnation };
	if (length > 0)
		memcpy(sim->body, bytes, length);
	if (petal_kernel_after(sim->kernel, after_ns, arrive, to,
			       (const char *)sim +
				       offsetof(struct petal_overlay_sim, head),
			       sizeof(sim->head) + length) < 0)
		sim->error = -ENOMEM;
}

static void fail(struct node *lost, struct node *to)
{
	post(lost, to, PETAL_OVERLAY_FAILED,
	     delay_ns(lost, to) + to->sim->options.notice_ns, NULL, 0);
}

static int step(struct node *node, const struct petal_overlay_event *event)
{
	uint64_t now_ns = petal_kernel_now_ns(node->sim->kernel), next_ns;
	int outcome = petal_overlay_step(node->overlay, now_ns, event);

	node->links = node->overlay->links;
	next_ns = petal_overlay_next_ns(node->overlay);
	if (next_ns < node->tick_ns) {
		node->tick_ns = next_ns > now_ns ? next_ns : now_ns;
		post(node, node, PETAL_OVERLAY_TICK, node->tick_ns - now_ns,
		     NULL, 0);
	}
	if (outcome == -ENOMEM)
		node->sim->error = outcome;
	return outcome;
}

static void arrive(void *arg, const void *bytes, size_t length)
{
	const struct envelope *head = bytes;
	struct node *to = arg, *from = &to->sim->nodes[head->from];
	bool is_there = to->overlay != NULL &&
			to->peer.incarnation == head->to_life;
	bool is_sender = from->overlay != NULL &&
			 from->peer.incarnation == head->from_life;
	const struct petal_overlay_event event = { .type = head->type,
						   .peer = &from->peer,
						   .bytes = head + 1,
						   .length = length -
							     sizeof(*head) };

	if (event.type == PETAL_OVERLAY_TICK) {
		if (petal_kernel_now_ns(to->sim->kernel) != to->tick_ns ||
		    !is_there)
			return;
		to->tick_ns = PETAL_CLOCK_NEVER;
	} else if (event.type != PETAL_OVERLAY_FAILED &&
		   !(is_there && is_sender && from->side == to->side)) {
		if (is_sender && event.type == PETAL_OVERLAY_HEARD)
			fail(to, from);
		return;
	}
	if (is_there)
		step(to, &event);
}

/*
 * A large network waits for memory. So a node's state loads while its message is under way. GCC
 * removes the call of a function that only prefetches, unless it is inlined.
 */
__attribute__((always_inline)) static inline void
warm_up(const struct node *node)
{
	for (size_t at = 0; at < sizeof(struct petal_overlay) + 128; at += 64)
		__builtin_prefetch(
			(const void *)((uintptr_t)node->overlay + at));
	for (size_t at = 0; at < 5 * sizeof(struct overlay_link); at += 64)
		__builtin_prefetch((const void *)((uintptr_t)node->links + at));
}

static void act(void *context, const struct petal_overlay_action *action)
{
	struct node *node = context, *other;
	struct petal_overlay_sim *sim = node->sim;

	if (sim->options.watch != NULL &&
	    !sim->options.watch(sim->options.context, node->number, action))
		return;
	if (action->type == PETAL_OVERLAY_SEEK) {
		for (other = sim->nodes;
		     other < sim->nodes + sim->options.seeds; other++)
			if (can_talk(node, other))
				post(other, node, PETAL_OVERLAY_SEED,
				     2 * delay_ns(other, node), NULL, 0);
		return;
	}
	other = &sim->nodes[number_of(sim, action->peer)];
	if (other == &sim->nodes[sim->options.nodes])
		return;
	warm_up(other);
	if (action->type == PETAL_OVERLAY_SEND)
		post(node, other, PETAL_OVERLAY_HEARD, delay_ns(node, other),
		     action->bytes, action->length);
	else if (action->type == PETAL_OVERLAY_UP && !can_talk(node, other))
		fail(other, node);
}

int petal_overlay_sim_open(const struct petal_overlay_sim_options *options,
			   struct petal_overlay_sim **ret_sim)
{
	struct petal_overlay_sim *sim;

	if (options->size != sizeof(*options) || options->nodes == 0 ||
	    options->nodes > 1000000 || options->seeds > options->nodes ||
	    options->diallers >= options->nodes ||
	    options->notice_ns > PETAL_S(3600))
		return -EINVAL;
	sim = calloc(1, sizeof(*sim) + options->nodes * sizeof(sim->nodes[0]));
	if (sim == NULL || petal_kernel_open(0, &sim->kernel) < 0) {
		free(sim);
		return -ENOMEM;
	}
	sim->options = *options;
	sim->options.seeds += options->seeds == 0;
	sim->options.sites += options->sites == 0;
	if (options->node != NULL)
		sim->each = *options->node;
	sim->each.size = sizeof(sim->each);
	sim->each.act = act;
	for (uint32_t i = 0; i < options->nodes; i++) {
		struct node *node = &sim->nodes[i];

		node->sim = sim;
		node->number = i;
		snprintf(node->peer.name, sizeof(node->peer.name), "n%u", i);
		node->peer.address[0] =
			i < options->nodes - options->diallers ? '*' : 0;
	}
	*ret_sim = sim;
	return 0;
}

void petal_overlay_sim_close(struct petal_overlay_sim *sim)
{
	if (sim == NULL)
		return;
	for (uint32_t i = 0; i < sim->options.nodes; i++)
		petal_overlay_close(sim->nodes[i].overlay);
	petal_kernel_close(sim->kernel);
	free(sim);
}

/* Breaks the connections with neighbours that have died or are cut off. */
static void notice_losses(struct petal_overlay_sim *sim)
{
	for (uint32_t n = 0; sim->has_losses && n < sim->options.nodes; n++) {
		struct node *node = &sim->nodes[n];

		for (uint32_t i = 0;
		     node->overlay != NULL && i < node->overlay->count; i++) {
			uint32_t other =
				number_of(sim, &node->overlay->links[i].peer);

			if (other < sim->options.nodes &&
			    !can_talk(node, &sim->nodes[other]))
				fail(&sim->nodes[other], node);
		}
	}
	sim->has_losses = false;
}

int petal_overlay_sim_start(struct petal_overlay_sim *sim, uint32_t number)
{
	const struct petal_overlay_event start = { .type = PETAL_OVERLAY_START };
	struct petal_overlay_options options = sim->each;
	struct node *node;
	int outcome;

	if (number >= sim->options.nodes)
		return -EINVAL;
	petal_overlay_sim_kill(sim, number);
	notice_losses(sim);
	node = &sim->nodes[number];
	node->peer.incarnation++;
	node->tick_ns = PETAL_CLOCK_NEVER;
	options.self = node->peer;
	options.context = node;
	options.seed = petal_mix(options.seed) + node->peer.incarnation;
	outcome = petal_overlay_open(&options, &node->overlay);
	return outcome < 0 ? outcome : step(node, &start);
}

void petal_overlay_sim_kill(struct petal_overlay_sim *sim, uint32_t node)
{
	if (petal_overlay_sim_node(sim, node) == NULL)
		return;
	petal_overlay_close(sim->nodes[node].overlay);
	sim->nodes[node].overlay = NULL;
	sim->has_losses = true;
}

void petal_overlay_sim_cut(struct petal_overlay_sim *sim, uint32_t node,
			   uint32_t side)
{
	if (node >= sim->options.nodes)
		return;
	sim->nodes[node].side = side;
	sim->has_losses = true;
}

int petal_overlay_sim_step(struct petal_overlay_sim *sim, uint32_t node,
			   const struct petal_overlay_event *event)
{
	return petal_overlay_sim_node(sim, node) != NULL
		       ? step(&sim->nodes[node], event)
		       : -ESRCH;
}

int64_t petal_overlay_sim_run(struct petal_overlay_sim *sim, uint64_t for_ns)
{
	uint64_t end_ns = petal_kernel_now_ns(sim->kernel) +
			  overlay_min(for_ns, INT64_MAX);
	int64_t events = 0;

	notice_losses(sim);
	while (petal_kernel_step(sim->kernel, end_ns))
		events++;
	return sim->error < 0 ? sim->error : events;
}

const struct petal_overlay *
petal_overlay_sim_node(const struct petal_overlay_sim *sim, uint32_t node)
{
	return node < sim->options.nodes ? sim->nodes[node].overlay : NULL;
}

const struct petal_overlay_counters *
petal_overlay_sim_counters(struct petal_overlay_sim *sim)
{
	struct petal_overlay_counters *sums =
		memset(&sim->sums, 0, sizeof(*sums));

	for (uint32_t i = 0; i < sim->options.nodes; i++) {
		const struct petal_overlay *o = sim->nodes[i].overlay;

		if (o == NULL)
			continue;
		sums->payloads += o->counters.payloads;
		sums->controls += o->counters.controls;
		sums->upkeep += o->counters.upkeep;
		sums->delivered += o->counters.delivered;
		sums->lost += o->counters.lost;
		sums->refused += o->counters.refused;
		sums->known += o->counters.known;
		sums->kept_bytes += o->counters.kept_bytes;
	}
	return sums;
}

/* The neighbours of the node n are to[first[n]] up to, but without, to[first[n + 1]]. */
struct edges {
	uint32_t *first, *to;
	uint32_t *queue, *hops; /* of a search */
};

static bool is_edge(const struct edges *e, uint32_t a, uint32_t b)
{
	for (uint32_t i = e->first[a]; i < e->first[a + 1]; i++)
		if (e->to[i] == b)
			return true;
	return false;
}

/* Returns the number of nodes that @from reaches, and adds their hops to @sum. */
static uint32_t search(const struct edges *e, uint32_t from, uint64_t *sum)
{
	uint32_t count = 1;

	e->queue[0] = from;
	e->hops[from] = 1;
	for (uint32_t at = 0; at < count; at++) {
		uint32_t n = e->queue[at];

		*sum += e->hops[n] - 1;
		for (uint32_t i = e->first[n]; i < e->first[n + 1]; i++) {
			if (e->hops[e->to[i]] != 0)
				continue;
			e->hops[e->to[i]] = e->hops[n] + 1;
			e->queue[count++] = e->to[i];
		}
	}
	for (uint32_t at = 0; at < count; at++)
		e->hops[e->queue[at]] = 0;
	return count;
}

static void measure(const struct petal_overlay_sim *sim, const struct edges *e,
		    struct petal_overlay_sim_graph *g)
{
	uint64_t hops = 0, pairs = 0;

	for (uint32_t n = 0, seen = 0; n < sim->options.nodes; n++) {
		uint32_t degree = e->first[n + 1] - e->first[n], closed = 0,
			 reached;

		for (uint32_t i = e->first[n]; i < e->first[n + 1]; i++) {
			g->one_way += !is_edge(e, e->to[i], n);
			g->delay_ns += (double)delay_ns(&sim->nodes[n],
							&sim->nodes[e->to[i]]) /
				       (double)g->links;
			e->hops[e->to[i]] = 1;
		}
		for (uint32_t i = e->first[n]; i < e->first[n + 1]; i++)
			for (uint32_t j = e->first[e->to[i]];
			     j < e->first[e->to[i] + 1]; j++)
				closed += e->hops[e->to[j]];
		for (uint32_t i = e->first[n]; i < e->first[n + 1]; i++)
			e->hops[e->to[i]] = 0;
		if (degree > 1)
			g->clustering +=
				closed / (degree * (degree - 1.0)) / g->running;
		if (sim->nodes[n].overlay == NULL ||
		    seen++ % ((g->running + 1023) / 1024) != 0)
			continue;
		reached = search(e, n, &hops);
		pairs += reached - 1;
		if (reached > g->connected) {
			g->connected = reached;
			g->hub = n;
		}
	}
	g->path = pairs > 0 ? (double)hops / (double)pairs : 0;
}

int petal_overlay_sim_measure(const struct petal_overlay_sim *sim,
			      struct petal_overlay_sim_graph *ret_graph)
{
	struct petal_overlay_sim_graph g = { .size = sizeof(g) };
	size_t nodes = sim->options.nodes, room = 3 * nodes + 1;
	struct edges e;

	if (ret_graph->size != sizeof(g))
		return -EINVAL;
	for (uint32_t n = 0; n < nodes; n++)
		room += sim->nodes[n].overlay != NULL
				? sim->nodes[n].overlay->count
				: 0;
	e.first = calloc(room, sizeof(uint32_t));
	if (e.first == NULL)
		return -ENOMEM;
	e.queue = e.first + nodes + 1;
	e.hops = e.queue + nodes;
	e.to = e.hops + nodes;
	for (uint32_t n = 0; n < nodes; n++) {
		const struct petal_overlay *o = sim->nodes[n].overlay;

		g.running += o != NULL;
		for (uint32_t i = 0; o != NULL && i < o->count; i++)
			if (petal_overlay_sim_node(
				    sim, number_of(sim, &o->links[i].peer)) !=
			    NULL)
				e.to[g.links++] =
					number_of(sim, &o->links[i].peer);
		e.first[n + 1] = (uint32_t)g.links;
	}
	if (g.running > 0)
		measure(sim, &e, &g);
	free(e.first);
	*ret_graph = g;
	return 0;
}
