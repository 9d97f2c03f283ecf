/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_CLIENTS_H
#define PETAL_FABRIC_REPLICA_CORE_CLIENTS_H

#include "fabric/replica/core/state.h"

/*
 * Answers the present request, unless @client is NULL. Takes the reference to @object. Returns 0 if
 * the answer is sent.
 */
int replica_clients_answer(struct replica *d, struct daemon_client *client,
			   json_t *object, const int *fds, unsigned fd_count);
void replica_clients_agree(struct replica *d, struct daemon_client *client);
void replica_clients_refuse(struct replica *d, struct daemon_client *client,
			    int err, const char *message);

/* Holds a request of a client that has no other held one. */
void replica_clients_hold(struct replica *d, struct daemon_client *client,
			  const json_t *request);

#endif
