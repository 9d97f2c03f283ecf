/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_SIMULATED_H
#define PETAL_ACTORS_SCHED_SIMULATED_H

#include "actors/sched.h"
#include "shm/segment.h"

/*
 * For topology/sim.h: a scheduler without threads gets a porter and gates. These calls take the
 * place of its sockets. No behaviour may make them. A @process is "till" or "till@n2".
 */

struct petal_sched_world {
	/* The porter wants a gate. Return: -errno; or 0, and a meeting or a parting will follow. */
	int (*call)(void *context, const char *process);
	/* A behaviour of another scheduler has used this one. */
	void (*stray)(void *context);
};

int petal_sched_simulate(struct petal_sched *sched, const char *name,
			 const struct petal_sched_world *world, void *context,
			 struct petal_address *ret_porter);

/* Opens a gate. The caller keeps @rings until the parting. Return: 0 or -errno. */
int petal_sched_meet(struct petal_sched *sched, const char *process,
		     bool was_called, const struct petal_segment *rings,
		     struct petal_address porter);

/* Closes a gate, or refuses a call. */
void petal_sched_part(struct petal_sched *sched, const char *process,
		      int reason);

/* The name of an actor of this scheduler, or "". */
const char *petal_sched_name_of(struct petal_sched *sched,
				struct petal_address who);

#endif
