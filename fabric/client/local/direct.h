/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_LOCAL_DIRECT_H
#define PETAL_FABRIC_CLIENT_LOCAL_DIRECT_H

#include "fabric/client/core/private.h"

/**
 * DOC: direct - the put of an idle client, without a step
 *
 * A step orders calls, packs them, and watches their deadlines. A blocking put of one message needs
 * none of that while it is the client's only call and the ring is healthy. So it is published at
 * once, and awaited in the busy loop of polling.h.
 *
 * Only a success ends here. A put that cannot be published starts like any other call. One that is
 * refused or takes longer is adopted as a call in flight, and steps do the rest.
 */

enum client_direct {
	CLIENT_DIRECT_NONE, /* nothing was done */
	CLIENT_DIRECT_PUBLISHED,
	CLIENT_DIRECT_DONE,
};

/* The caller has checked the call's size, and that no feature (rewrite.h) would rewrite it. */
enum client_direct client_direct_put(struct petal_client *client,
				     struct petal_client_call *call);

#endif
