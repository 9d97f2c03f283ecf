/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_MAPPING_H
#define PETAL_FABRIC_DAEMON_MAPPING_H

#include "fabric/daemon/state.h"

/**
 * DOC: mapping - a primary maps the logs of the backups on its host
 *
 * A node listens at an abstract unix socket for each peer of its host. Before each OFFER, a backup
 * connects there, and leaves the descriptor of its log with the offer's ticket. The socket's queue
 * keeps these in order until the primary reads the OFFER, so nothing else has to watch the socket.
 *
 * Any process of the host can bind or call such a socket. So each side requires that the other one
 * runs as the same user, who can read the cluster's key and the journal anyway. Nodes of different
 * users or network namespaces use the network.
 *
 * Programs get only the primary's log, so they cannot damage these copies.
 */

extern const struct replica_way daemon_mapping_way;

#endif
