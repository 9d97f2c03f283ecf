/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/ring/split.h"

#include <stdio.h>

#include "fabric/log/hash_slots.h"

static unsigned count_shards(uint64_t map)
{
	return (unsigned)__builtin_popcountll(map);
}

/* Follows the ranges from shard to shard, and waits for earlier splits. 0: that has failed. */
static uint64_t read_map(struct cli_reshape *r, const char *ring)
{
	char name[PETAL_QUEUE_NAME_BYTES];
	uint64_t map = 0;

	for (unsigned first = 0; first < PETAL_LANES;) {
		int end;

		petal_lanes_name(ring, first, name);
		end = cli_reshape_split(r, name, 0);
		if (end <= (int)first)
			return 0;
		map |= UINT64_C(1) << first;
		first = (unsigned)end;
	}
	return map;
}

static unsigned middle_of(struct petal_lanes lanes)
{
	return (lanes.first + lanes.end) / 2u;
}

/*
 * The lane of the next split towards @count shards. They become even if the present ones allow
 * that. Otherwise the widest shard is halved.
 */
static unsigned choose_lane(uint64_t map, unsigned count)
{
	const uint64_t even = petal_lanes_even(count);
	const uint64_t allowed = (map & ~even) == 0 ? even & ~map : ~map;
	unsigned best = 0, most = 0;

	for (unsigned lane = 1; lane < PETAL_LANES; lane++) {
		const struct petal_lanes lanes = petal_lanes_find(map, lane);
		const unsigned area = (lane - lanes.first) * (lanes.end - lane);

		if ((allowed >> lane & 1) != 0 && area > most) {
			best = lane;
			most = area;
		}
	}
	return best;
}

/* Returns the new map, or 0 after a failure. */
static uint64_t split_at(struct cli_reshape *r, const char *ring, uint64_t map,
			 unsigned lane)
{
	const struct petal_lanes lanes = petal_lanes_find(map, lane);
	char parent[PETAL_QUEUE_NAME_BYTES], child[PETAL_QUEUE_NAME_BYTES];

	petal_lanes_name(ring, lanes.first, parent);
	petal_lanes_name(ring, lane, child);
	if (cli_reshape_split(r, parent, lane) < 0)
		return 0;
	printf("shard %s gave %u of its %u lanes to the new shard %s\n", parent,
	       lanes.end - lane, (unsigned)(lanes.end - lanes.first), child);
	fflush(stdout);
	return map | UINT64_C(1) << lane;
}

int cli_split(struct cli_reshape *r, const char *name, unsigned count)
{
	char ring[PETAL_QUEUE_NAME_BYTES];
	const unsigned first = petal_lanes_ring(name, ring);
	struct petal_lanes lanes;
	uint64_t map;

	if (first != 0 && count != 0) {
		fprintf(stderr,
			"petal ring: --shards counts the shards of a whole ring, "
			"expected '%s' in place of '%s'\n",
			ring, name);
		return 2;
	}
	map = read_map(r, ring);
	if (map == 0)
		return 1;
	lanes = petal_lanes_find(map, first);
	if (count == 0 &&
	    (lanes.first != first || middle_of(lanes) == lanes.first)) {
		fprintf(stderr,
			lanes.first != first
				? "petal ring: there is no shard '%s'\n"
				: "petal ring: shard '%s' has a single lane, which "
				  "cannot be split\n",
			name);
		return 1;
	}
	if (count != 0 && count < count_shards(map)) {
		fprintf(stderr,
			"petal ring: '%s' has %u shards already, and shards "
			"cannot be merged\n",
			ring, count_shards(map));
		return 1;
	}
	if (count == 0)
		map = split_at(r, ring, map, middle_of(lanes));
	while (map != 0 && count_shards(map) < count)
		map = split_at(r, ring, map, choose_lane(map, count));
	if (map != 0)
		printf("ring %s has %u shard%s\n", ring, count_shards(map),
		       map == 1 ? "" : "s");
	return map == 0;
}
