/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_COMPLETION_H
#define PETAL_FABRIC_REPLICA_CORE_COMPLETION_H

#include "fabric/replica/core/state.h"

/**
 * DOC: completion - the way on which a backup holds a record when its RDMA write has completed
 *
 *    log --copy--> staging area --write--> the backup's log
 *                  (checked here)     <--  completion: held
 *
 * Producers can overwrite the log, so the adapter reads a private copy. All rings share one staging
 * area for each backup node, in the order of the writes. A record that is longer than
 * PETAL_LOG_LONG_BYTES travels from the log itself, and waits for the backup's answer.
 *
 * The gate (fabric/protocol/replication/gate.h) is the connection: no write completes after the
 * backup has dropped it. The primary cannot see whether the backup has taken START, and would thus
 * scan. So completions count only after the backup's first line. Before each scan, one of these has
 * happened:
 *
 *    the backup scans, because              and nothing counts afterwards, because
 *    the primary is down                    the connection has ended, or was dropped
 *    another node begins an epoch           epochs.c drops the connection
 *    the primary begins an epoch itself     it has said so, behind its last write
 *    the primary has given the backup up    the same
 *    the node stops                         stop.c drops the connection
 *    the node was killed                    fabric/registry/linger.c has closed the adapter
 *
 * A node has this way only if its adapter has passed the probe (fabric/wire/probe/probe.h).
 */

/* Locked memory for each node to which this one writes. */
#define DAEMON_COMPLETION_STAGING_BYTES (256u << 10)

extern const struct replica_way daemon_completion_way;

/* Takes a WROTE event. Returns false if the write was not one of this way. */
bool replica_completion_wrote(struct replica *d,
			      const struct petal_wire_event *event);

/* Drops a backup's connection to its primary, if that may still count completions. */
void replica_completion_shut(struct daemon_ring *ring);

/*
 * Whether a backup has to stay in its epoch for now, although the same primary leads the later
 * epoch of @config. The primary may not know that yet, and to drop the connection for each resize
 * would disturb all rings of the two nodes.
 */
bool replica_completion_awaits_primary(struct daemon_ring *ring,
				       const struct petal_ring_config *config);

/* A peer has called this node into the epoch of @config, so it has left all earlier ones. */
void replica_completion_called(struct replica *d, uint32_t peer,
			       const struct petal_ring_config *config);

/* Frees the staging areas. @has_wire: false if the wire has been closed, with its regions. */
void replica_completion_close(struct replica *d, bool has_wire);

#endif
