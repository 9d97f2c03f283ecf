/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/protocol/queues/pins.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

int petal_holds_open(struct petal_holds *holds, uint32_t slot_count)
{
	*holds = (struct petal_holds){ .slot_count = slot_count };
	holds->slots = calloc(slot_count, sizeof(*holds->slots));
	return holds->slots == NULL ? -ENOMEM : 0;
}

void petal_holds_close(struct petal_holds *holds)
{
	free(holds->slots);
	holds->slots = NULL;
}

static struct petal_hold *hold_at(const struct petal_holds *holds,
				  uint64_t slot)
{
	return &holds->slots[slot & (holds->slot_count - 1)];
}

/* Moves all holds of one run into another one. Each run has at least one. */
static void merge(struct petal_holds *holds, uint32_t from, uint32_t into)
{
	uint32_t next[] = { holds->oldest[from], holds->oldest[into] };
	uint32_t last = 0;

	while (next[0] != 0 || next[1] != 0) {
		bool is_second = next[0] == 0 ||
				 (next[1] != 0 &&
				  hold_at(holds, next[1] - 1)->pos <=
					  hold_at(holds, next[0] - 1)->pos);
		uint32_t name = next[is_second];
		struct petal_hold *hold = hold_at(holds, name - 1);

		next[is_second] = hold->newer;
		hold->run = into;
		hold->older = last;
		*(last == 0 ? &holds->oldest[into]
			    : &hold_at(holds, last - 1)->newer) = name;
		last = name;
	}
	hold_at(holds, last - 1)->newer = 0;
	holds->newest[into] = last;
	holds->counts[into] += holds->counts[from];
	holds->oldest[from] = 0;
	holds->newest[from] = 0;
	holds->counts[from] = 0;
	holds->runs &= ~(UINT32_C(1) << from);
}

/*
 * Merges two runs, and returns the one that is empty then. It takes the two
 * that differ least in length. So a hold is moved only when its run grows by a
 * good part.
 */
static uint32_t merge_similar(struct petal_holds *holds)
{
	uint32_t least = UINT32_MAX, from = 0, into = 0;

	for (uint32_t a = 0; a < PETAL_HOLDS_RUNS; a++) {
		for (uint32_t b = 0; b < PETAL_HOLDS_RUNS; b++) {
			uint32_t ratio = holds->counts[b] / holds->counts[a];

			if (a == b || ratio == 0 || ratio >= least)
				continue;
			least = ratio;
			from = a;
			into = b;
		}
	}
	merge(holds, from, into);
	return from;
}

/* Returns the first run to whose end a hold of this position can be added. */
static uint32_t run_for(struct petal_holds *holds, uint64_t pos)
{
	for (uint32_t run = 0; run < PETAL_HOLDS_RUNS; run++) {
		if (holds->newest[run] == 0 ||
		    hold_at(holds, holds->newest[run] - 1)->pos <= pos)
			return run;
	}
	return merge_similar(holds);
}

void petal_holds_put(struct petal_holds *holds, uint64_t slot, uint64_t pos,
		     uint32_t bytes)
{
	struct petal_hold *hold = hold_at(holds, slot);
	uint32_t name = (uint32_t)(hold - holds->slots) + 1;
	uint32_t run, older;

	petal_holds_end(holds, slot);
	run = run_for(holds, pos);
	older = holds->newest[run];
	*hold = (struct petal_hold){
		.pos = pos, .bytes = bytes, .run = run, .older = older
	};
	*(older == 0 ? &holds->oldest[run]
		     : &hold_at(holds, older - 1)->newer) = name;
	holds->newest[run] = name;
	holds->counts[run]++;
	holds->runs |= UINT32_C(1) << run;
	holds->count++;
	holds->bytes += bytes;
}

void petal_holds_move(struct petal_holds *holds, uint64_t slot, uint64_t pos)
{
	struct petal_hold *hold = hold_at(holds, slot);
	uint32_t behind = hold->behind;

	petal_holds_put(holds, slot, pos, hold->bytes);
	hold->behind = behind;
}

void petal_holds_follow(struct petal_holds *holds, uint64_t slot,
			uint32_t behind)
{
	hold_at(holds, slot)->behind = behind;
}

uint32_t petal_holds_end(struct petal_holds *holds, uint64_t slot)
{
	struct petal_hold *hold = hold_at(holds, slot);

	if (hold->bytes == 0)
		return 0;
	*(hold->older == 0
		  ? &holds->oldest[hold->run]
		  : &hold_at(holds, hold->older - 1)->newer) = hold->newer;
	*(hold->newer == 0
		  ? &holds->newest[hold->run]
		  : &hold_at(holds, hold->newer - 1)->older) = hold->older;
	if (--holds->counts[hold->run] == 0)
		holds->runs &= ~(UINT32_C(1) << hold->run);
	holds->count--;
	holds->bytes -= hold->bytes;
	hold->bytes = 0;
	return hold->behind;
}

void petal_holds_begin(const struct petal_holds *holds,
		       struct petal_holds_walk *ret_walk)
{
	memcpy(ret_walk->next, holds->oldest, sizeof(ret_walk->next));
}

uint64_t petal_holds_peek(const struct petal_holds *holds,
			  const struct petal_holds_walk *walk,
			  uint32_t *ret_slot)
{
	uint64_t pos = UINT64_MAX;

	for (uint32_t run = 0; run < PETAL_HOLDS_RUNS; run++) {
		uint32_t next = walk->next[run];

		if (next != 0 && hold_at(holds, next - 1)->pos < pos) {
			pos = hold_at(holds, next - 1)->pos;
			*ret_slot = next - 1;
		}
	}
	return pos;
}

void petal_holds_step(const struct petal_holds *holds,
		      struct petal_holds_walk *walk, uint32_t slot)
{
	const struct petal_hold *hold = hold_at(holds, slot);

	walk->next[hold->run] = hold->newer;
}
