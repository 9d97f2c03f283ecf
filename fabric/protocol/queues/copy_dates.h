/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_QUEUES_COPY_DATES_H
#define PETAL_FABRIC_PROTOCOL_QUEUES_COPY_DATES_H

#include "fabric/protocol/queues/private.h"

/**
 * DOC: copy_dates - a carried message keeps the time at which its delay has ended
 *
 * The terms of a copy (primary/compaction.h) have only the delay that is left, and a copy must not
 * be longer than its first record. But its acknowledgement has a lease, which only says whether the
 * message has a slot, and which no later epoch of any release reads. So that field has the time:
 *
 *    | the ring's clock, in units of 32 ns: 59 bits | has a slot: 1 | 0xe, which no lease has: 4 |
 *
 * Only the message's age depends on it. A copy without a date has the slot's lease, or 0 if the
 * message is aside.
 */

#define PRIMARY_DATE_TAG UINT64_C(0xe)
#define PRIMARY_DATE_SLOT UINT64_C(0x10)
#define PRIMARY_DATE_BITS UINT64_C(0x1f)

static inline bool primary_is_date(uint64_t lease)
{
	return (lease & 0xf) == PRIMARY_DATE_TAG;
}

/* Returns when the delay of a copy has ended, on the ring's clock; 0: that is not known. */
static inline uint64_t primary_date_of(uint64_t lease)
{
	return primary_is_date(lease) ? lease & ~PRIMARY_DATE_BITS : 0;
}

/* Whether the copy is of a message aside, whose place is the ordinal. */
static inline bool primary_copy_is_aside(uint64_t lease)
{
	return primary_is_date(lease) ? (lease & PRIMARY_DATE_SLOT) == 0
				      : lease == 0;
}

/* Dates the copies of a batch whose delays have ended. */
void primary_date_copies(const struct petal_primary *p,
			 struct primary_batch *batch);

#endif
