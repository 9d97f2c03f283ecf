/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_BALANCE_BALANCE_H
#define PETAL_FABRIC_REPLICA_BALANCE_BALANCE_H

#include "fabric/replica/core/state.h"

/**
 * DOC: balance - spread the rings over the nodes, one move at a time
 *
 * One key of the registry has the operator's switch, the announced absences, and the present move:
 *
 *    {"off": true, "away": [[NODE, END, BEGIN IN MS SINCE 1970], ...], "by": [NODE, TIME IN NS],
 *     "move": {"ring": ID, "from": NODE, "to": NODE, "copy": B, "leads": B, "heals": B}}
 *
 * The registry's leader chooses a move (survey.h), and writes it there. Whichever node is the
 * ring's primary then begins the next stage, as for an operator (admin/reconfigure.h):
 *
 *    1. If the primary's copy has to move, another member becomes the primary.
 *    2. The copy moves. The old member keeps its log until the new one has it (former.h).
 *    3. If the move leads, the new member becomes the primary.
 *
 * The primary erases the move when the ring is whole again, or when a stage fails or cannot begin.
 * The leader erases it when balancing has to rest. The ring is usable after each stage, so nothing
 * is ever undone.
 *
 * While any server has just left or joined, or has an announced absence, only moves that heal a
 * failure domain are made, and only among the other nodes. A node that has restarted during its
 * absence ends the absence itself.
 *
 * Always true: the cluster has at most one move, because it is a compare-and-swap of one key.
 *
 * A stage begins only while all three members are in. Without faults and changes of load, moves end
 * (tests/sim/balance.c).
 *
 * failback_ms is the unit of all waits, because it already says how long a node must be healthy
 * before it gets rings back. With 0, no ring moves.
 */

#define DAEMON_BALANCE_KEY "balance"

/* Reads the key. */
void replica_balance_look(struct replica *d);

void replica_balance_step(struct replica *d);

/* The object "balance" of the status. */
json_t *replica_balance_json(const struct replica *d);

/* The request "balance". Without "on", it only asks. */
void replica_balance_switch(struct replica *d, struct daemon_client *client,
			    const json_t *request);

/* The request "node-away". It sets away_ns of that peer on all nodes. */
void replica_balance_announce(struct replica *d, struct daemon_client *client,
			      const json_t *request);

#endif
