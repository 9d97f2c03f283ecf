/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_CONFIRM_H
#define PETAL_FABRIC_CLIENT_CORE_CONFIRM_H

#include "fabric/client/core/heartbeat.h"
#include "shm/clock.h"

/**
 * DOC: confirm - checks the leases of a take whose answer may be old
 *
 * A program may start a take and then compute. The answer lies unread meanwhile, so its leases get
 * no heartbeats, and another worker may have their keys by now. The client therefore extends each
 * lease before it delivers such an answer, and drops the messages whose leases have ended. The same
 * goes for an answer of a shard that is older than its take (shards/takes.c).
 *
 * A front may hang before the answer, during the check, and when the take is repeated. client.h
 * limits the sum, so a take counts the ticks for which it has waited beyond its deadline. A pause
 * of the program is one tick. A take that runs out of ticks times out, and its messages go back.
 * Other calls count ticks, too, because one call may go to several shards in turn (shards/calls.c).
 *
 * The heartbeats may also lack their passes (spares.h). The client then asks petald first.
 * If petald does not answer, the messages go back, and later takes wait for it before they begin.
 */

/* A backend sets is_unread for a take whose answer may have waited for so long. */
#define CLIENT_UNREAD_NS PETAL_S(2)

#define CLIENT_TICK_NS PETAL_MS(100)
/* From these ticks on, a take is not repeated; leaves a silent front; and abandons its check. */
#define CLIENT_TICKS_REPEAT 30u
#define CLIENT_TICKS_FRONT 35u
#define CLIENT_TICKS_CHECK 38u

/* Counts a tick. Returns the number of the earlier ones. */
static inline unsigned client_tick(struct petal_client_call *call)
{
	uint8_t *ticks = &client_state(call)->late_ticks;

	return *ticks < CLIENT_TICKS_CHECK ? (*ticks)++ : *ticks;
}

/*
 * Copies @count messages of @take, and later calls @done with those that are still leased; their
 * count may be 0. With @heartbeat, it gets passes first, and the count is -ETIMEDOUT if petald does
 * not answer; only then may @count be 0. Returns false without memory.
 */
bool client_confirm(struct petal_client *client, struct petal_client_call *take,
		    unsigned count, struct client_heartbeat *heartbeat,
		    void (*done)(struct petal_client *client,
				 struct petal_client_call *take, int count));

/* Gives back a message that the program has not got. Without memory, its lease runs out. */
void client_release_later(struct petal_client *client,
			  const struct petal_client_call *take,
			  const struct petal_receipt *receipt,
			  uint64_t deadline_ns);

#endif
