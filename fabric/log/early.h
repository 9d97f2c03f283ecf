/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_EARLY_H
#define PETAL_FABRIC_LOG_EARLY_H

#include "fabric/log/log.h"

/**
 * DOC: early - hands out a request before it is on disk, so that it shares its answer's disk round
 *
 *    usual    request -> two disks    -> turn -> commit -> two disks -> answer
 *    early    request -> two memories -> turn -> commit -> two disks -> answer
 *
 * The commit follows the request in the same log, so it cannot reach a level without it. The
 * producer's put, the states and the answer still wait for the ring's least level.
 *
 * A record is early if all of this is true when the primary accepts it:
 * - The ring's least level is a disk level, and its producer has set PETAL_EARLY_FLAG.
 * - It has only messages for state queues, without a delay or an expiry, and acknowledges nothing.
 * - In each of these queues, a take waits that accepts early messages, and no backlog waits.
 * - All records before it are dispatched, or early too. So the messages keep their order.
 *
 * Once two members have it in memory, its messages get their slots. The position "dispatched" stays
 * behind, and later skips them. A take that has not asked for early messages may win such a slot.
 * It then keeps the message until it is visible.
 *
 * The journals wait a moment for the commit, as they do for records of a ring at mem2. At a
 * disk level, the primary gives each other record of a program PETAL_LOG_FLAG_DISK, so
 * a backup knows an early one by the lack of that flag. The primary's orders say whether the ring
 * allows them.
 *
 * Always true: a single failure loses no message that was handed out. A power cut may, and the next
 * epoch uses its lsn again. But that record has another stamp (stamps.h), so the old receipt is
 * stale. The producer repeats its put, so the handler may run twice, with one effect.
 * Checked by the invariant early.two_members_have_the_record, and by the test states.
 *
 * Rejected: handing out at acceptance, because each failover would then repeat turns whose requests
 * it has lost.
 */

/* A record's flag, which is never stored: the primary overwrites it with its tag. */
#define PETAL_EARLY_FLAG UINT32_C(2)
/* A bit in the third word of the primary's orders. */
#define PETAL_EARLY_ORDER UINT64_C(1)

/** petal_early_is_announced() - whether journals may wait; a torn line can only cost time */
static inline bool petal_early_is_announced(const struct petal_log *log)
{
	return (petal_load(&log->orders->beat, PETAL_RELAXED) &
		PETAL_EARLY_ORDER) != 0;
}

/** petal_early_may_be() - whether an accepted record is early, if its ring allows such records */
static inline bool petal_early_may_be(const struct petal_record_durable *record)
{
	return (record->flags & PETAL_LOG_FLAG_DISK) == 0 &&
	       record->record.type == PETAL_RECORD_TYPE_TXN &&
	       record->session != 0;
}

#endif
