/* SPDX-License-Identifier: Apache-2.0 */
/* The baseline of channel_load.h: inlined rings of stamped slots, without checks or wake-ups. */
#include <sys/mman.h>

#include "bench/channel_load.h"

#define SLOTS 2048u /* of all lanes together */

struct slot {
	_Alignas(16) struct petal_u64 stamp;
	_Alignas(16) uint8_t bytes[];
};

struct medium {
	_Alignas(16)
		uint8_t slots[SLOTS * (sizeof(struct slot) + CHANNEL_SMALL)];
	struct {
		_Alignas(128) struct petal_u64 count;
	} taken[LOAD_LANES_MAX];
};

static struct medium *in, *out;
static uint64_t slots; /* of a lane */
static uint64_t slot_bytes;
static uint64_t sent[LOAD_LANES_MAX], freed[LOAD_LANES_MAX],
	taken[LOAD_LANES_MAX];

static int lanes_open(struct load *load)
{
	struct channel_court *court = load->leg->court;

	madvise(court->media, sizeof(court->media), MADV_POPULATE_WRITE);
	in = (void *)court->media[load->leg->party];
	out = (void *)court->media[!load->leg->party];
	slots = load->lanes > 1 ? SLOTS / LOAD_LANES_MAX : SLOTS;
	slots /= load->bytes / CHANNEL_SMALL;
	slot_bytes = sizeof(struct slot) + load->bytes;
	return 0;
}

ALWAYS struct slot *slot_at(struct medium *medium, uint32_t lane,
			    uint64_t count)
{
	return (void *)&medium
		->slots[(lane * slots + (count & (slots - 1))) * slot_bytes];
}

ALWAYS int lanes_send(struct load *load, uint32_t lane, uint64_t value)
{
	for (uint32_t i = 0; i < load->batch; i++) {
		struct slot *slot = slot_at(out, lane, sent[lane]);

		while (sent[lane] - freed[lane] == slots)
			freed[lane] = petal_load(&out->taken[lane].count,
						 PETAL_ACQUIRE(DRAIN));
		load_fill(load, slot->bytes, value + i);
		petal_store(&slot->stamp, ++sent[lane], PETAL_RELEASE(FILL));
	}
	return 0;
}

ALWAYS int lanes_poll(struct load *load)
{
	for (uint32_t i = 0; i < load->lanes; i++) {
		struct slot *slot = slot_at(in, i, taken[i]);

		if (petal_load(&slot->stamp, PETAL_ACQUIRE(FILL)) !=
		    taken[i] + 1)
			continue;
		load_arrive(load, slot->bytes);
		if (!(++taken[i] & (slots / 4 - 1)))
			petal_store(&in->taken[i].count, taken[i],
				    PETAL_RELEASE(DRAIN));
	}
	return 0;
}

static void lanes_idle(void)
{
}

static void lanes_close(void)
{
}

int channel_load_bare(struct channel_leg *leg)
{
	return load_run(leg);
}
