/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_CLIENTS_H
#define PETAL_FABRIC_DAEMON_CLIENTS_H

#include "fabric/daemon/state.h"

int daemon_clients_open(struct daemon *d);
void daemon_clients_accept(struct daemon *d);
void daemon_clients_close(struct daemon *d);

/* The client's socket has ended. Its process may live on with its rings. */
void daemon_clients_end(struct daemon *d, struct daemon_client *client);

/* The descriptor that tells of a process's death is readable. */
void daemon_clients_death(struct daemon *d, unsigned index);

/* Answers the client's present request. Takes the reference to @object. */
void daemon_clients_answer(struct daemon *d, struct daemon_client *client,
			   json_t *object, const int *fds, unsigned fd_count);
void daemon_clients_agree(struct daemon *d, struct daemon_client *client);
void daemon_clients_refuse(struct daemon *d, struct daemon_client *client,
			   int err, const char *message);

/*
 * An operator must see a node whose places are all taken. So further connections get the places
 * behind DAEMON_PROGRAMS_MAX, where each new one pushes out the oldest. Only those stay that say
 * "watches" in their hello, and they may only ask for the state.
 *
 * Return: whether @request may be served. Otherwise the client was refused, and is gone.
 */
bool daemon_clients_admit(struct daemon *d, struct daemon_client *client,
			  const json_t *request);

#endif
