/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CLUSTER_JOIN_H
#define PETAL_FABRIC_REPLICA_CLUSTER_JOIN_H

#include "fabric/replica/core/state.h"

#define DAEMON_JOIN_TEXT 512

/*
 * Lists the nodes without which this node does not vote in the registry,
 * because it has lost its log. Return: their number.
 */
unsigned replica_join_awaited(struct replica *d, char text[DAEMON_JOIN_TEXT]);
/* Logs once for which nodes it waits, if that takes long. */
void replica_join_step(struct replica *d);
/* Why this node waits, as words that follow "this node". */
const char *replica_join_cause(const struct replica *d);
/*
 * petal recover --registry. With @accept_loss this node votes without the
 * others. Return: 0, or a failure; @message explains both.
 */
int replica_join_recover(struct replica *d, bool accept_loss, char *message,
			 size_t room);

/* Describes an error of the registry, as a part of a sentence. */
const char *replica_join_strerror(int err);

#endif
