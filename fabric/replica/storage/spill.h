/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_SPILL_H
#define PETAL_FABRIC_REPLICA_STORAGE_SPILL_H

#include "fabric/replica/core/state.h"

/**
 * DOC: spill - the switch that lets the backlogs of a cluster spill to disk
 *
 * The value of the registry's key DAEMON_SPILL_KEY says whether backlogs go into new packs. A
 * cluster from before 0.4.0 has no such key, and does not spill.
 *
 * Without the key, no node has a pack, which the removal of a node relies on. So the first use of
 * packs, states or histories creates the key, which is never removed.
 */

#define DAEMON_SPILL_KEY "spill"

/* Reads the key. */
void replica_spill_look(struct replica *d);

/*
 * Creates the key if it is needed, or turns the switch on in a new cluster. A cluster is new for a
 * node that has started without a registry, and has found no ring.
 */
void replica_spill_step(struct replica *d);

/* The request "spill". Without "on", it only asks. */
void replica_spill_request(struct replica *d, struct daemon_client *client,
			   const json_t *request);

/* A queue is to keep states or a history. */
void replica_spill_need_key(struct replica *d);

#endif
