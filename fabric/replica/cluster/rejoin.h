/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CLUSTER_REJOIN_H
#define PETAL_FABRIC_REPLICA_CLUSTER_REJOIN_H

#include "fabric/replica/core/state.h"

/**
 * DOC: rejoin - a restored node joins again, and diverged nodes refuse each other
 *
 * A node knows that its directory is restored if the files are copies, or if a peer knows a later
 * stamp of it (lineage.h). It has forgotten votes, promises and records. So:
 *
 * 1. Its registry talks to nobody until the node has met a majority of voters that are not
 *    restored, or else all nodes that store rings. The order of starts does not matter.
 * 2. It then talks only to nodes with the latest revision that these voters had, or to all if it
 *    has that revision itself. So older copies cannot elect each other.
 * 3. It opens no ring before its registry has caught up, and its disk is in doubt
 * (storage/suspect_logs.h).
 *
 * A snapshot of a whole disk looks like a power cut. If it finds a majority without any node that
 * knows better, the history forks. The two sides then refuse each other, on the wire and in the
 * registry, and each keeps its data. A fork needs a start, so after any node's start, the registry
 * talks to an absent peer only when their lineages have been compared again.
 *
 * A forced vote forks the history, too, if a node that was given up has later changes. The nodes
 * recognize that by their recoveries (fabric/registry/recovery.h), and refuse each other likewise.
 *
 * Rejected: waiting for all nodes at each start, because two of three nodes could not start then.
 */

/* Refuses a directory that an earlier release has found outdated. Return: 0; -ESTALE, logged. */
int replica_rejoin_check_note(struct replica *d);
/* Reads how far the registry had come, before it opens. Without a valid file, all is 0. */
struct registry_history replica_rejoin_history(struct replica *d);
/* Reads the lineages, when the registry is open. Return: 0, or -PETAL_EVERSION, which is logged. */
int replica_rejoin_open(struct replica *d);
/* Compares the lineages of a peer with ours, and learns from them. False: the peer is refused. */
bool replica_rejoin_compare(struct replica *d, uint32_t peer,
			    const struct daemon_lineages *theirs);
/* Keeps the registry from talking to a peer until their lineages have been compared. */
void replica_rejoin_bar(struct replica *d, uint32_t peer);
/* The registry has stopped instead of following its leader, so its whole log counts again. */
void replica_rejoin_keep_log(struct replica *d);
void replica_rejoin_step(struct replica *d);
/* Lists up to @room nodes for which this restored node waits, and returns their number. */
unsigned replica_rejoin_awaited(const struct replica *d, uint32_t *ret_nodes,
				unsigned room);
/* Ends that wait, and goes on with the nodes that are there. */
void replica_rejoin_decide(struct replica *d);
/* The object "lineage" of the status. */
json_t *replica_rejoin_json(const struct replica *d);
/* Writes the last changes before the end. Return: whether to call it again. */
bool replica_rejoin_close(struct replica *d);

#endif
