/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TOPOLOGY_OVERLAY_SIM_H
#define PETAL_TOPOLOGY_OVERLAY_SIM_H

#include "topology/overlay.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: overlay_sim - thousands of overlays in virtual time
 *
 * The nodes are numbered from 0, and their names are "n0", "n1" and so on. Each direction between
 * two nodes has a fixed delay of 0.5 to 1.5 ms, or 40 ms between sites. A node gets FAILED for a
 * neighbour that has died or is cut off, and for each message that cannot arrive.
 *
 * Always true: the same options and the same calls give the same run.
 *
 * Threads: one for each simulation.
 */

struct petal_overlay_sim;

/** struct petal_overlay_sim_options - options; 0 in a field selects its default */
struct petal_overlay_sim_options {
	/** @size: sizeof(struct petal_overlay_sim_options). Required. */
	size_t size;
	/** @nodes: the number of nodes, up to a million. Required. */
	uint32_t nodes;
	/** @seeds: the first so many nodes are the seeds; 1. */
	uint32_t seeds;
	/** @sites: node n is in the site n % @sites; 1. */
	uint32_t sites;
	/** @diallers: the last so many nodes cannot listen. */
	uint32_t diallers;
	/** @notice_ns: the additional time until a node gets FAILED, as with a silent host. */
	uint64_t notice_ns;
	/**
	 * @node: the options of each node; NULL: the defaults. The simulation sets @size, @self,
	 *	@act and @context. Their @seed decides the whole run.
	 */
	const struct petal_overlay_options *node;
	/** @watch: sees each action first, or is NULL. If it returns false, nothing is done. */
	bool (*watch)(void *context, uint32_t node,
		      const struct petal_overlay_action *action);
	void *context;
};

/** struct petal_overlay_sim_graph - the links between the running nodes */
struct petal_overlay_sim_graph {
	/** @size: sizeof(struct petal_overlay_sim_graph), which the caller sets. */
	size_t size;
	/** @running: the nodes that run. */
	uint32_t running;
	/** @connected: the most nodes that one node reaches, itself included. */
	uint32_t connected;
	/** @hub: such a node. */
	uint32_t hub;
	/** @links: the sum of the nodes' neighbours that run. */
	uint64_t links;
	/** @one_way: those of @links that the other node lacks. */
	uint64_t one_way;
	/** @path: mean hops of the shortest paths, from up to 1,024 evenly spread nodes to all. */
	double path;
	/** @clustering: mean share of the pairs of a node's neighbours that are linked. */
	double clustering;
	/** @delay_ns: mean delay of a link. */
	double delay_ns;
};

/**
 * petal_overlay_sim_open() - make a simulation, in which no node runs yet
 *
 * Return: 0; -EINVAL: an option is missing or out of range; -ENOMEM.
 */
int petal_overlay_sim_open(const struct petal_overlay_sim_options *options,
			   struct petal_overlay_sim **ret_sim);

/** petal_overlay_sim_close() - free a simulation; @sim may be NULL */
void petal_overlay_sim_close(struct petal_overlay_sim *sim);

/**
 * petal_overlay_sim_start() - start a node with a new incarnation, after a kill if it runs
 *
 * Return: 0; -EINVAL: there is no such node, or an option of the node is wrong; -ENOMEM.
 */
int petal_overlay_sim_start(struct petal_overlay_sim *sim, uint32_t node);

/** petal_overlay_sim_kill() - end a node, if it runs */
void petal_overlay_sim_kill(struct petal_overlay_sim *sim, uint32_t node);

/** petal_overlay_sim_cut() - move a node to a side; only nodes of one side, at first 0, can talk */
void petal_overlay_sim_cut(struct petal_overlay_sim *sim, uint32_t node,
			   uint32_t side);

/**
 * petal_overlay_sim_step() - give a node an event, such as BROADCAST or NEIGHBOURS
 *
 * Return: as petal_overlay_step(); -ESRCH: the node does not run.
 */
int petal_overlay_sim_step(struct petal_overlay_sim *sim, uint32_t node,
			   const struct petal_overlay_event *event);

/**
 * petal_overlay_sim_run() - let virtual time pass
 *
 * Return: the number of events in this time; -ENOMEM: an event of this or an earlier call is lost.
 */
int64_t petal_overlay_sim_run(struct petal_overlay_sim *sim, uint64_t for_ns);

/** petal_overlay_sim_node() - the overlay of a node; NULL: the node does not run */
const struct petal_overlay *
petal_overlay_sim_node(const struct petal_overlay_sim *sim, uint32_t node);

/** petal_overlay_sim_counters() - the sums over the running nodes, valid until the next call */
const struct petal_overlay_counters *
petal_overlay_sim_counters(struct petal_overlay_sim *sim);

/**
 * petal_overlay_sim_measure() - describe the present graph
 *
 * Return: 0; -EINVAL: the @size of @ret_graph is wrong; -ENOMEM.
 */
int petal_overlay_sim_measure(const struct petal_overlay_sim *sim,
			      struct petal_overlay_sim_graph *ret_graph);

#ifdef __cplusplus
}
#endif

#endif
