/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/native_leases.h"

#include <stdlib.h>
#include <string.h>

#include "shm/crc32c.h"

static uint32_t home_of(const struct native_leases *leases,
			const struct petal_receipt *receipt)
{
	return petal_crc32c(0, receipt, sizeof(*receipt)) & (leases->room - 1);
}

/* Returns the lease's place, or the empty one where it belongs. */
static struct native_lease *place_of(const struct native_leases *leases,
				     const struct petal_receipt *receipt)
{
	uint32_t at = home_of(leases, receipt);

	while (leases->places[at].until_ns != 0 &&
	       memcmp(&leases->places[at].receipt, receipt, sizeof(*receipt)) !=
		       0)
		at = (at + 1) & (leases->room - 1);
	return &leases->places[at];
}

static bool rebuild(struct native_leases *leases, uint64_t now_ns)
{
	struct native_leases next = { .room = 8 };

	for (uint32_t i = 0; i < leases->room; i++)
		next.count += leases->places[i].until_ns > now_ns;
	while (next.room < 4 * next.count)
		next.room *= 2;
	next.places = calloc(next.room, sizeof(*next.places));
	if (!next.places)
		return false;
	for (uint32_t i = 0; i < leases->room; i++) {
		const struct native_lease *lease = &leases->places[i];

		if (lease->until_ns > now_ns)
			*place_of(&next, &lease->receipt) = *lease;
	}
	free(leases->places);
	*leases = next;
	return true;
}

void native_leases_add(struct native_leases *leases,
		       const struct petal_receipt *receipt, uint64_t until_ns,
		       uint64_t now_ns)
{
	struct native_lease *place;

	if (leases->count >= leases->room / 2 && !rebuild(leases, now_ns))
		return;
	place = place_of(leases, receipt);
	leases->count += place->until_ns == 0;
	*place = (struct native_lease){ *receipt, until_ns };
}

struct native_lease *native_leases_find(const struct native_leases *leases,
					const struct petal_receipt *receipt)
{
	struct native_lease *place =
		leases->count > 0 ? place_of(leases, receipt) : NULL;

	return place && place->until_ns != 0 ? place : NULL;
}

bool native_leases_remove(struct native_leases *leases,
			  const struct petal_receipt *receipt)
{
	const struct native_lease *found = native_leases_find(leases, receipt);
	struct native_lease *places = leases->places;
	uint32_t mask = leases->room - 1, hole;

	if (!found)
		return false;
	hole = (uint32_t)(found - places);
	for (uint32_t at = (hole + 1) & mask; places[at].until_ns != 0;
	     at = (at + 1) & mask) {
		uint32_t home = home_of(leases, &places[at].receipt);

		if (((at - home) & mask) >= ((at - hole) & mask)) {
			places[hole] = places[at];
			hole = at;
		}
	}
	places[hole].until_ns = 0;
	leases->count--;
	return true;
}
