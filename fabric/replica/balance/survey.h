/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_BALANCE_SURVEY_H
#define PETAL_FABRIC_REPLICA_BALANCE_SURVEY_H

#include "fabric/replica/core/state.h"

/**
 * DOC: survey - the registry's leader collects the loads of all nodes, and chooses a move
 *
 * Like petal place, it sends the request "load" to each server, and calls topology/balance.h.
 * Each move of that planner lowers a sum, so moves end while its arguments stay the same. The
 * survey therefore holds them steady:
 *
 * - A ring's load is its peak rate, which halves in about half an hour, so bursts cause no moves
 *   back and forth. Its size is the full one, even while it has shrunk.
 * - A load or a node's memory changes only when the measurement differs by a quarter.
 * - A primary stays for an hour after programs of its host have used it.
 * - A ring whose move has failed waits twice as long after each failure.
 *
 * These times are for a failback_ms of a minute, and scale with it. A new leader begins afresh.
 */

#define DAEMON_SURVEY_COOKIE (UINT64_C(1) << 62) /* of its messages PROXY */
#define DAEMON_SURVEY_WHY_BYTES 160u

/* The time between two surveys. */
uint64_t replica_survey_period_ns(const struct replica *d);

/* Asks all servers, if that is due. Return: whether enough is known for a plan. */
bool replica_survey_step(struct replica *d);

/* This node does not lead the registry, or balancing is off. */
void replica_survey_forget(struct replica *d);

/* Takes a node's answer, which is untrusted. */
void replica_survey_heard(struct replica *d, uint32_t node,
			  const json_t *answer);

/* Return: why no move may involve a server yet, such as "has just left"; or NULL. */
const char *replica_survey_unrest(const struct replica *d, uint32_t node);

/* The member that leads a ring while the primary's copy moves; 0: none can. */
uint32_t replica_survey_stand_in(const struct replica *d,
				 const struct petal_ring_config *config);

/* Chooses the next move, and gives its reason. Return: whether there is one. */
bool replica_survey_choose(struct replica *d, struct daemon_move *ret_move,
			   char ret_why[DAEMON_SURVEY_WHY_BYTES]);

/* A move of the ring with this id has ended before its goal. */
void replica_survey_failed(struct replica *d, uint64_t ring);

#endif
