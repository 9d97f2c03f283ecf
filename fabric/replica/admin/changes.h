/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ADMIN_CHANGES_H
#define PETAL_FABRIC_REPLICA_ADMIN_CHANGES_H

#include "fabric/replica/core/state.h"

void replica_changes_create(struct replica *d, struct daemon_client *client,
			    const char *name, const json_t *request);
/*
 * Answers a patient "ring-open" for a ring that has no slot here. Another node may just have
 * created it. So the answer is -ENOENT only after a question to the registry's leader.
 */
void replica_changes_miss(struct replica *d, struct daemon_client *client,
			  const char *name);

/* Deletes a ring with all its shards. */
void replica_changes_delete(struct replica *d, struct daemon_client *client,
			    const char *name, const json_t *request);
/* Lets another node take the place of a member. */
void replica_changes_replace(struct replica *d, struct daemon_client *client,
			     const char *name, const json_t *request);
/* Adds a queue to the ring. */
void replica_changes_queue(struct replica *d, struct daemon_client *client,
			   const char *name, const json_t *request);

#endif
