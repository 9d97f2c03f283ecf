/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CLUSTER_ENROL_H
#define PETAL_FABRIC_REPLICA_CLUSTER_ENROL_H

#include "fabric/replica/core/state.h"

/* Adds a node to the cluster. */
void replica_enrol_add(struct replica *d, struct daemon_client *client,
		       const json_t *request);
/* Gives a node other addresses. */
void replica_enrol_move(struct replica *d, struct daemon_client *client,
			const json_t *request);
/* Makes a node a client or a server. The answer names a ring that must still leave a client. */
void replica_enrol_role(struct replica *d, struct daemon_client *client,
			const json_t *request);
/* Removes a node that no ring needs. */
void replica_enrol_remove(struct replica *d, struct daemon_client *client,
			  const json_t *request);

#endif
