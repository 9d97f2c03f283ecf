/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_METHOD_HOMES_H
#define PETAL_BENCH_METHOD_HOMES_H

#include "actors/sched.h"

/** DOC: homes - two processes with a scheduler each, whose actors find each other */

/**
 * petal_homes_settle() - open a scheduler with one thread and one actor
 * @name: of the process in @directory, and of the actor
 * @ret_sched: set as soon as the scheduler is open, also if a later step fails
 */
int petal_homes_settle(const char *directory, const char *name,
		       const struct petal_sched_spec *spec,
		       struct petal_sched **ret_sched,
		       struct petal_address *ret_actor);

/** petal_homes_find() - wait for up to 30 s until the process "server" has settled */
int petal_homes_find(struct petal_sched *sched,
		     struct petal_address *ret_server);

#endif
