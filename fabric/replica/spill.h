/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_SPILL_H
#define PETAL_FABRIC_REPLICA_SPILL_H

#include "fabric/replica/state.h"

/**
 * DOC: spill - the switch that lets the backlogs of a cluster spill to disk
 *
 * An older node would skip the notes of shelves, and so lose their messages. So no primary writes
 * one until the registry has the key DAEMON_SPILL_KEY. The key is set only while all nodes are up
 * and know shelves, and is never removed. A node that has seen it speaks only the versions with
 * shelves, so older nodes get no connection. Its value says whether new packs are written.
 */

#define DAEMON_SPILL_KEY "spill"

/* The versions of the messages that this node speaks now. */
struct daemon_versions daemon_spill_versions(const struct replica *d);

/* Reads the key, and ends the connections to older nodes. */
void daemon_spill_look(struct replica *d);

/*
 * Turns the switch on in a new cluster, once all nodes are up. A cluster is new for a node that has
 * started without a registry, has found no ring, and has met no older node.
 */
void daemon_spill_step(struct replica *d);

/* The request "spill". Without "on", it only asks. */
void daemon_spill_request(struct replica *d, struct daemon_client *client,
			  const json_t *request);

/*
 * Older nodes would lose states, so a queue that keeps them needs the registry's key, which shuts
 * these nodes out. Returns false after it has refused the client's request.
 */
bool daemon_spill_admits_states(struct replica *d,
				struct daemon_client *client);

#endif
