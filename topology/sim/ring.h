/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TOPOLOGY_SIM_RING_H
#define PETAL_TOPOLOGY_SIM_RING_H

#include "actors/durable/store.h"
#include "topology/sim/kernel.h"

/**
 * DOC: ring - a store of durable actors in memory and in virtual time
 *
 *    handle --(latency)--> the ring executes the call --(latency)--> done()
 *
 * A ring never fails, and has no budget. Its *world* has the clock, and says how its handles wait:
 * store.c is that of a simulation, and fabric/client/api/memory.c that of the address "memory:".
 * The libraries of both have their own copy of this code. A lack of memory ends the process.
 */

struct sim_ring;

/* It stays until the end of its ring, because events point to it. */
struct sim_handle {
	struct store store;
	struct sim_handle *next;
	struct sim_ring *ring;
	void *owner;                   /* for the world */
	struct petal_durable *durable; /* NULL: it is closed */
	struct store_calls sent, answered, arrived;
	uint64_t sent_ns, answered_ns; /* of the last call in these lists */
	uint64_t alarm_ns, tend_ns;    /* of the next such events */
	bool is_sleeping, is_woken;
	bool is_silent; /* its close returns no messages, as after the crash of a host */
};

/* Each function gets the @world of sim_ring_open(), or a handle. Those with a * may be NULL. */
struct sim_world {
	struct petal_kernel *(*kernel)(void *world);
	/* An event was added (1), or has begun (-1). */
	void (*count)(void *world, int events);
	/* *: the latency of the call with this serial number. */
	uint64_t (*latency_ns)(void *world, uint64_t serial);
	/* *: a commit has an output of this length. */
	void (*note)(void *world, uint32_t length);
	bool (*is_cut)(const struct sim_handle *handle); /* * */
	void (*rouse)(struct sim_handle *handle);        /* * */
	/* Lets events happen, until the handle is woken or @deadline_ns at most. */
	int (*sleep)(struct sim_handle *handle, uint64_t deadline_ns);
	void (*close)(
		struct sim_handle *handle); /* *: after the handle's close */
};

#pragma GCC visibility push(hidden)

/* @repeats: each message that may run twice does, because the ring refuses its first commit. */
struct sim_ring *sim_ring_open(const struct sim_world *operations, void *world,
			       const char *name, bool repeats);
/* Abandons the handles that are open. */
void sim_ring_close(struct sim_ring *ring);
const char *sim_ring_name(const struct sim_ring *ring);
struct sim_handle *sim_ring_handles(const struct sim_ring *ring);
/* Returns a new handle, for petal_durable_make(). */
struct sim_handle *sim_ring_connect(struct sim_ring *ring, void *owner);
/* Call it when a cut has begun or ended. */
void sim_ring_follow_cuts(struct sim_ring *ring);
/* As petal_durable_take(), but a longer message than @most stays, and gives -EMSGSIZE. */
int sim_ring_take(struct sim_ring *ring, const char *queue, size_t most,
		  const void **ret_bytes);

#pragma GCC visibility pop

#endif
