/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_LOOP_MESSAGES_H
#define PETAL_FABRIC_REPLICA_LOOP_MESSAGES_H

#include "fabric/replica/core/state.h"

/* Takes what the wire has. Return: 1: there may be more to do at once. */
int replica_messages_poll(struct replica *d);

#endif
