/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_SOCKET_H
#define PETAL_FABRIC_DAEMON_SERVE_SOCKET_H

#include "fabric/daemon/state.h"

int daemon_socket_open(struct daemon *d);
void daemon_socket_accept(struct daemon *d);
void daemon_socket_close(struct daemon *d);

/* The descriptor that tells of a process's death is readable. */
void daemon_socket_death(struct daemon *d, unsigned index);

/* Frees the places of processes that were only watched for their leases. */
void daemon_socket_step(struct daemon *d);

/* A client's socket is readable. */
void daemon_socket_take(struct daemon *d, unsigned index);
/* programs.answer of fabric/replica/core/world.h */
int daemon_socket_answer(struct replica *node, struct daemon_client *client,
			 const json_t *object, const int *fds,
			 unsigned fd_count);

#endif
