/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_FINDER_H
#define PETAL_ACTORS_SCHED_FINDER_H

#include "actors/sched.h"
#include "shm/atomic.h"

/* A close that may print says after this time what it waits for. */
#define SCHED_SAY_NS PETAL_S(2)

/* For actors/durable/proxy.c: finds the names KIND/NAME that no actor of the scheduler has. */
struct sched_finder {
	int (*find)(struct sched_finder *finder, const char *name,
		    struct petal_address *ret_address);
	/* Part of sched_close(), with its arguments and result. All threads have ended. */
	int (*drain)(struct sched_finder *finder, uint64_t timeout_ns,
		     bool prints);
	/* A message of the type SCHED_FAILED has come after the end of its actor. */
	struct petal_u32 has_missed_failure;
};

/* The type with which a finder tells a sender of a failure. */
#define SCHED_FAILED UINT32_C(0xfffeffff)

/* Return: 0, or -EEXIST if the scheduler has a finder. */
int sched_add_finder(struct petal_sched *sched, struct sched_finder *finder);

/* For drain(): lets one actor handle its messages. Return: false if it has put one off. */
bool sched_empty_inbox(struct petal_sched *sched, struct petal_address actor);

/* For drain(): whether an actor has missed a message of the type SCHED_FAILED that is no answer. */
bool sched_has_unread_failure(struct petal_sched *sched);

/*
 * Keeps other processes away from a new actor, whose address nobody else has yet. They cannot find
 * it, their messages get SCHED_FAILED, and their monitors report it as ended.
 */
void sched_keep_local(struct petal_sched *sched, struct petal_address actor);

/* For a behaviour: a deadline in monotonic time. A scheduler without threads has its own clock. */
uint64_t sched_monotonic_ns(const struct petal_sched *sched, uint64_t at_ns);

#endif
