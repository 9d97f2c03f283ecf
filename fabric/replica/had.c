/* SPDX-License-Identifier: Apache-2.0 */
/*
 * If petald is killed, another process reads this table as the last instruction
 * has left it. So an entry gets its ring last, and is free when it has none.
 */
#include "fabric/replica/had.h"

#include "shm/atomic.h"

/* The entry of a ring, or had_count. */
static unsigned place_of(const struct replica *d, uint64_t ring)
{
	unsigned i = 0;

	while (i < d->had_count && d->had[i].ring != ring)
		i++;
	return i;
}

const struct daemon_had *daemon_had_find(const struct replica *d, uint64_t ring)
{
	unsigned i = place_of(d, ring);

	return i < d->had_count ? &d->had[i] : NULL;
}

void daemon_had_nothing(struct replica *d, uint64_t ring)
{
	unsigned i = place_of(d, 0);

	/* Without an entry, the next petald does not know. */
	if (i == DAEMON_RINGS_MAX || daemon_had_find(d, ring) != NULL)
		return;
	d->had[i] = (struct daemon_had){ 0 };
	if (i == d->had_count)
		d->had_count++;
	petal_compiler_fence(PETAL_SEQ_CST(KILLED));
	d->had[i].ring = ring;
}

void daemon_had_forget(struct replica *d, uint64_t ring)
{
	unsigned i = place_of(d, ring);

	if (i < d->had_count)
		d->had[i].ring = 0;
}
