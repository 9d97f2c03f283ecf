/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_REMOTE_REMOTE_H
#define PETAL_FABRIC_CLIENT_REMOTE_REMOTE_H

#include "fabric/config/host.h"

struct client_backend;
struct petal_client;
struct petal_client_call;
struct petal_log;

/* A front passes this struct to client_open_shared(). The backends keep it up to date. */
struct remote_route {
	/* The front to which the client's calls go; "": the client has no remote backend. */
	char primary[PETAL_HOST_ADDRESS_BYTES];
	const struct petal_log *log; /* of an opening at this node; NULL: none */
	bool is_followed; /* set by the front: it has connections that may hold leases */
};

/*
 * Ends a call with an error that says nothing about its earlier tries. If a front may have executed
 * one of these, the result is -ETIMEDOUT: the outcome is unknown.
 */
void client_remote_refuse(struct petal_client *client,
			  struct petal_client_call *call, int err,
			  const char *why);

/* Whether the calls of a backend of client_remote_open() make no progress. */
bool client_remote_is_stalled(struct client_backend *backend);

/* Whether its front has reached the ring, so that a flush sends calls. */
bool client_remote_is_ready(struct client_backend *backend);

/* Recalls the calls that wait at the front, and sends no more of them. */
void client_remote_recall(struct client_backend *backend);
/* Whether the front has yet to answer a take. */
bool client_remote_has_takes(struct client_backend *backend);

#endif
