/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_REDRIVE_H
#define PETAL_FABRIC_LOG_REDRIVE_H

#include "fabric/log/outbox.h"
#include "fabric/log/txn.h"

/**
 * DOC: redrive - a dead letter returns only to the queue in which it failed
 *
 * The groups that follow that queue, and its history, have had the message already. So the put that
 * returns it has the expiry PETAL_COMEBACK_NS, and the primary gives it to no other queue. The
 * value counts only in a TXN that acknowledges a dead letter, or in a parcel from another shard. So
 * a producer cannot use it to hide messages from a group.
 *
 * Rejected: a bit in the put's queue, for which an older primary would drop the message. Such a
 * primary sees an expiry of centuries, and gives the message to all groups.
 */

#define PETAL_COMEBACK_NS (UINT64_MAX - 0xdead)
/* In the field "reserved" of an outbox's head, because a courier shortens an expiry. */
#define PETAL_COMEBACK_FLAG 1u

/** petal_comeback_is() - whether the n-th put of a checked TXN returns a dead letter */
static inline bool petal_comeback_is(const struct petal_log *log,
				     const struct petal_txn *txn, uint32_t n)
{
	if (txn->puts[n].expires_ns != PETAL_COMEBACK_NS)
		return false;
	if (txn->ack_count == 0)
		return txn->puts[0].state != 0 &&
		       petal_outbox_is(log, txn->puts[0].queue);
	return strcmp(log->geometry.queues[txn->acks[0].queue - 1].name,
		      "dead") == 0;
}

#endif
