/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CHANGES_H
#define PETAL_FABRIC_REPLICA_CHANGES_H

#include "fabric/replica/state.h"

void daemon_changes_create(struct replica *d, struct daemon_client *client,
			   const char *name, const json_t *request);
void daemon_changes_delete(struct replica *d, struct daemon_client *client,
			   const char *name);
/* Lets another node take the place of a member. */
void daemon_changes_replace(struct replica *d, struct daemon_client *client,
			    const char *name, const json_t *request);
/* Adds a queue to the ring. */
void daemon_changes_queue(struct replica *d, struct daemon_client *client,
			  const char *name, const json_t *request);

#endif
