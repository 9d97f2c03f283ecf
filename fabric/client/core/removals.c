/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/core/removals.h"

#include "fabric/client/core/tags.h"
#include "fabric/log/lifecycle.h"

static bool is_tombstone(const struct client_ring *ring, unsigned i)
{
	return petal_lifecycle_is_tombstone(ring->names[i], ring->lease_ns[i]);
}

uint32_t client_removals_note(struct client_removals *removals,
			      const struct client_ring *before,
			      const struct client_ring *now, bool is_front,
			      uint64_t serial)
{
	unsigned known = before->id == now->id ? before->queue_count : 0;
	uint32_t changed = 0;

	removals->tombstones = 0;
	for (unsigned i = 0; i < now->queue_count; i++) {
		removals->tombstones |= (uint32_t)is_tombstone(now, i) << i;
		if (i >= known ||
		    (is_tombstone(before, i) == is_tombstone(now, i) &&
		     before->since_lsn[i] == now->since_lsn[i]))
			continue;
		changed |= UINT32_C(1) << i;
		removals->serials[i] = serial;
		if (!is_front && !is_tombstone(before, i))
			removals->lost |= UINT32_C(1) << i;
	}
	removals->changed |= changed;
	return changed;
}

static bool is_stray(const struct client_removals *removals,
		     struct petal_client_call *call, uint32_t queue)
{
	if (queue - 1 >= PETAL_LOG_QUEUES_MAX)
		return queue == PETAL_CLIENT_REMOVED;
	return ((removals->tombstones | removals->lost) >> (queue - 1) & 1) !=
		       0 ||
	       client_state(call)->serial <= removals->serials[queue - 1];
}

enum client_strays client_removals_judge(const struct client_removals *removals,
					 struct petal_client_call *call)
{
	unsigned count = 0;

	switch (call->verb) {
	case PETAL_CLIENT_FORWARD:
		break;
	case PETAL_CLIENT_TAKE:
	case PETAL_CLIENT_READ:
	case PETAL_CLIENT_AWAIT:
	case PETAL_CLIENT_DRAIN:
		return (call->flags & CLIENT_TAGGED) == 0 &&
				       is_stray(removals, call, call->queue)
			       ? CLIENT_STRAYS_ALL
			       : CLIENT_STRAYS_NONE;
	default:
		return CLIENT_STRAYS_NONE;
	}
	for (unsigned i = 0;
	     (call->flags & CLIENT_TAGGED) == 0 && i < call->output_count; i++)
		count += is_stray(removals, call,
				  petal_output_queue(&call->outputs[i]));
	if (count == 0)
		return CLIENT_STRAYS_NONE;
	return count == call->output_count && call->receipt_count == 0
		       ? CLIENT_STRAYS_ALL
		       : CLIENT_STRAYS_SOME;
}
