/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_TAGS_H
#define PETAL_FABRIC_CLIENT_CORE_TAGS_H

#include <string.h>

#include "fabric/client.h"
#include "shm/crc32c.h"
#include "shm/mix.h"

/**
 * DOC: tags - keep a call from the successor of a deleted queue
 *
 * A call names its queues by numbers, and a new queue with states may get the number of a deleted
 * one. A client can miss both changes, for example while it is idle. So a forward, take, get or
 * scan with the flag CLIENT_TAGGED has in "reason" the sum of the tags of its queues, as the client
 * knows them. If the ring's sum is another one, the call has no effect, and gives -ENXIO.
 */

#define CLIENT_TAGGED 0x08u /* in a look, this bit is CLIENT_CUT */

static inline bool client_may_have_tags(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_FORWARD ||
	       call->verb == PETAL_CLIENT_TAKE ||
	       call->verb == PETAL_CLIENT_GET ||
	       call->verb == PETAL_CLIENT_SCAN;
}

/* Whether a take has no flag that changes the rules of its leases. */
static inline bool client_is_usual_take(const struct petal_client_call *take)
{
	return (take->flags & ~CLIENT_TAGGED) == 0;
}

/* @queue: from 1 on */
static inline uint32_t client_tag(uint32_t queue, const char *name)
{
	return (uint32_t)petal_mix((uint64_t)queue << 32 |
				   petal_crc32c(0, name, strlen(name)));
}

#endif
