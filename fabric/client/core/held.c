/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/core/held.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/client/core/map.h"
#include "fabric/client/core/tags.h"
#include "fabric/log/hash_slots.h"
#include "fabric/log/lease_transfer.h"
#include "shm/crc32c.h"

static uint32_t home_of(const struct client_held *held,
			const struct petal_receipt *receipt)
{
	return petal_crc32c(0, receipt, sizeof(*receipt)) & (held->room - 1);
}

/* Returns the lease's place, or the empty one where it belongs. */
static struct client_lease *place_of(const struct client_held *held,
				     const struct petal_receipt *receipt)
{
	uint32_t at = home_of(held, receipt);

	while (held->places[at].until_ns != 0 &&
	       memcmp(&held->places[at].receipt, receipt, sizeof(*receipt)) !=
		       0)
		at = (at + 1) & (held->room - 1);
	return &held->places[at];
}

static bool rebuild(struct client_held *held, uint64_t now_ns)
{
	struct client_held next = { .room = 8,
				    .until_ns = held->until_ns,
				    .lanes = held->lanes,
				    .needs_heartbeats =
					    held->needs_heartbeats };

	for (uint32_t i = 0; i < held->room; i++)
		next.count += held->places[i].until_ns > now_ns;
	while (next.room < 4 * next.count)
		next.room *= 2;
	next.places = calloc(next.room, sizeof(*next.places));
	if (!next.places)
		return false;
	for (uint32_t i = 0; i < held->room; i++) {
		const struct client_lease *lease = &held->places[i];

		if (lease->until_ns > now_ns)
			*place_of(&next, &lease->receipt) = *lease;
	}
	free(held->places);
	*held = next;
	return true;
}

void client_held_add(struct client_held *held, const struct client_lease *lease,
		     uint64_t now_ns)
{
	struct client_lease *place;

	if (held->count >= held->room / 2 && !rebuild(held, now_ns))
		return;
	place = place_of(held, &lease->receipt);
	held->count += place->until_ns == 0;
	*place = *lease;
	held->lanes |= UINT64_C(1) << lease->lane;
	if (lease->until_ns > held->until_ns)
		held->until_ns = lease->until_ns;
}

struct client_lease *client_held_find(const struct client_held *held,
				      const struct petal_receipt *receipt)
{
	struct client_lease *place = held->count > 0 ? place_of(held, receipt)
						     : NULL;

	return place && place->until_ns != 0 ? place : NULL;
}

bool client_held_remove(struct client_held *held,
			const struct petal_receipt *receipt)
{
	const struct client_lease *found = client_held_find(held, receipt);
	struct client_lease *places = held->places;
	uint32_t mask = held->room - 1, hole;

	if (!found)
		return false;
	hole = (uint32_t)(found - places);
	for (uint32_t at = (hole + 1) & mask; places[at].until_ns != 0;
	     at = (at + 1) & mask) {
		uint32_t home = home_of(held, &places[at].receipt);

		if (((at - home) & mask) >= ((at - hole) & mask)) {
			places[hole] = places[at];
			hole = at;
		}
	}
	places[hole].until_ns = 0;
	held->count--;
	return true;
}

/* The leases of calls. */

static uint64_t end_ns(uint64_t for_ns, uint64_t now_ns)
{
	return petal_clock_after_ns(now_ns + CLIENT_HELD_SLACK_NS, for_ns);
}

/* Each epoch gives another receipt for the same ownership. */
static void forget_ownership(struct client_held *held, uint32_t queue)
{
	for (uint32_t i = 0; i < held->room; i++) {
		const struct petal_receipt *receipt = &held->places[i].receipt;

		if (held->places[i].until_ns != 0 &&
		    client_receipt_is_of_queue(receipt) &&
		    petal_receipt_queue(receipt) == queue) {
			client_held_remove(held, receipt);
			return;
		}
	}
}

void client_held_take(struct client_held *held,
		      const struct petal_client *client,
		      const struct petal_client_call *call, unsigned i,
		      uint64_t now_ns)
{
	const struct client_ring *ring = client_ring(client);
	struct client_lease lease = { .receipt = call->messages[i]->receipt };
	uint64_t for_ns = call->for_ns;

	if ((call->flags & PETAL_CLIENT_DETACHED) != 0)
		return;
	if ((call->flags & CLIENT_OWN) != 0)
		forget_ownership(held, call->queue);
	if (for_ns == 0 && ring && call->queue - 1 < PETAL_LOG_QUEUES_MAX)
		for_ns = ring->lease_ns[call->queue - 1];
	lease.until_ns = end_ns(for_ns, now_ns);
	if ((call->flags & CLIENT_OWN) != 0
		    ? for_ns > PETAL_LASTING_GRACE_NS
		    : client_is_usual_take(call) &&
			      call->messages[i]->key != 0) {
		lease.vouched_ns = now_ns;
		held->needs_heartbeats = true;
		if (call->messages[i]->key != 0)
			lease.lane =
				(uint8_t)petal_lane(call->messages[i]->key);
	}
	lease.epoch = client_receipt_epoch(&lease.receipt);
	client_held_add(held, &lease, now_ns);
}

/* Whether a shard has refused a lease that its holder will find at a later shard. */
static bool has_moved(const struct client_held *held,
		      const struct petal_client *client,
		      const struct petal_client_call *call, int result)
{
	const struct client_lease *lease;
	char ring[PETAL_QUEUE_NAME_BYTES];

	if (result >= 0 || call->receipt_count != 1 ||
	    client_settings(client)->front != NULL ||
	    (result != PETAL_LANES_MOVED &&
	     (call->flags & CLIENT_FOR_HOLDER) == 0))
		return false;
	lease = client_held_find(held, call->receipts);
	return lease != NULL &&
	       petal_lanes_find(client_map(client), lease->lane).first >
		       petal_lanes_ring(client_settings(client)->ring, ring);
}

void client_held_follow(struct client_held *held,
			const struct petal_client *client,
			const struct petal_client_call *call, int result,
			uint64_t now_ns)
{
	bool is_extension = call->verb == PETAL_CLIENT_EXTEND;

	if (has_moved(held, client, call, result))
		return;
	if (result == PETAL_LANES_MOVED && call->receipt_count == 1)
		result = -ESTALE;
	if (result < 0 &&
	    (result != -ESTALE ||
	     (call->verb == PETAL_CLIENT_FORWARD && call->receipt_count > 1)))
		return;
	for (unsigned i = 0; i < call->receipt_count; i++) {
		struct client_lease lease = {
			.receipt = call->receipts[i],
			.until_ns = end_ns(call->for_ns, now_ns),
		};
		const struct client_lease *known;

		if (!is_extension || (result < 0 && call->receipt_count == 1)) {
			client_held_remove(held, &lease.receipt);
			continue;
		}
		known = client_held_find(held, &lease.receipt);
		lease.vouched_ns = known ? known->vouched_ns : 0;
		lease.lane = known ? known->lane : 0;
		if ((call->flags & CLIENT_FOR_HOLDER) != 0 && result == 0 &&
		    client_ring(client))
			lease.epoch = client_ring(client)->epoch;
		else if (known)
			lease.epoch = known->epoch;
		else
			continue;
		client_held_add(held, &lease, now_ns);
	}
}

void client_held_adopt(struct client_held *held,
		       const struct petal_receipt *receipt, uint32_t epoch,
		       uint64_t now_ns)
{
	struct client_lease *known = client_held_find(held, receipt);
	const struct client_lease lease = { .receipt = *receipt,
					    .until_ns = PETAL_CLOCK_NEVER,
					    .epoch = epoch };

	if (known)
		known->epoch = epoch;
	else if (!client_receipt_is_of_queue(receipt))
		client_held_add(held, &lease, now_ns);
}

void client_held_pass(struct client_held *held, unsigned lane,
		      struct client_held *to, uint64_t now_ns)
{
	for (uint32_t i = 0; i < held->room; i++) {
		/* A removal may move another lease into this place. */
		while (held->places[i].until_ns != 0 &&
		       held->places[i].lane == lane) {
			struct client_lease lease = held->places[i];

			client_held_remove(held, &lease.receipt);
			lease.epoch = 0;
			client_held_add(to, &lease, now_ns);
			to->needs_heartbeats = true;
		}
	}
	held->lanes &= ~(UINT64_C(1) << lane);
}

void client_held_miss(struct client_held *held)
{
	for (uint32_t i = 0; i < held->room; i++)
		held->places[i].epoch = 0;
}

struct resumption {
	struct petal_client_call call;
	struct petal_receipt receipt;
};

static void on_resumed(struct petal_client_call *call)
{
	free(CLIENT_OF(call, struct resumption, call));
}

/* One call for each lease, so that a front learns which of them go on. */
void client_held_resume(struct client_held *held, struct petal_client *client,
			uint32_t epoch)
{
	uint32_t present = client_ring(client)->epoch;
	uint64_t now_ns = petal_clock_now_ns();

	for (uint32_t i = 0; i < held->room; i++) {
		struct client_lease *lease = &held->places[i];
		struct resumption *one;

		if (lease->until_ns <= now_ns + CLIENT_HELD_SLACK_NS ||
		    lease->epoch < epoch || lease->epoch >= present ||
		    (one = malloc(sizeof(*one))) == NULL)
			continue;
		one->receipt = lease->receipt;
		one->call = (struct petal_client_call){
			.size = sizeof(one->call),
			.verb = PETAL_CLIENT_EXTEND,
			.flags = CLIENT_FOR_HOLDER,
			.lsn = present,
			.deadline_ns = lease->until_ns,
			.done = on_resumed,
			.receipts = &one->receipt,
			.receipt_count = 1,
			.for_ns =
				lease->until_ns - CLIENT_HELD_SLACK_NS - now_ns,
		};
		if (client_start(client, &one->call) == 0)
			lease->epoch = present;
		else
			free(one);
	}
}
