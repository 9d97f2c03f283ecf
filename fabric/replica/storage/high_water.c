/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/storage/high_water.h"

/* The entry of a ring, or had_count. */
static unsigned place_of(const struct replica *d, uint64_t ring)
{
	unsigned i = 0;

	while (i < d->had_count && d->had[i].ring != ring)
		i++;
	return i;
}

const struct daemon_had *replica_high_water_find(const struct replica *d,
						 uint64_t ring)
{
	unsigned i = place_of(d, ring);

	return i < d->had_count ? &d->had[i] : NULL;
}

void replica_high_water_forget(struct replica *d, uint64_t ring)
{
	unsigned i = place_of(d, ring);

	if (i < d->had_count)
		d->had[i].ring = 0;
}
