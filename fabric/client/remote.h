/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_REMOTE_H
#define PETAL_FABRIC_CLIENT_REMOTE_H

#include "fabric/config/host.h"

struct petal_log;

/* A front passes this struct to client_open_shared(). The backends keep it up to date. */
struct remote_route {
	/* The front to which the client's calls go; "": the client has no remote backend. */
	char primary[PETAL_HOST_ADDRESS_BYTES];
	const struct petal_log *log; /* of an opening at this node; NULL: none */
	bool is_followed; /* set by the front: it has connections that may hold leases */
};

#endif
