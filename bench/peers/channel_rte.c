/* SPDX-License-Identifier: Apache-2.0 */
/* DPDK's ring as the transport of channel_load.h: bursts of elements, copied in and out. */
#include "bench/channel_leg.h"

#if PETAL_WITH_RTE

#include <rte_ring.h>
#include <sys/mman.h>

#include "bench/channel_load.h"

static struct rte_ring *ring;
static _Alignas(64) uint8_t burst[LOAD_BATCH][CHANNEL_SMALL];

static int lanes_open(struct load *load)
{
	struct channel_court *court = load->leg->court;

	madvise(court->media, sizeof(court->media), MADV_POPULATE_WRITE);
	ring = (void *)court->media[0];
	if (load->leg->party)
		return 0;
	strcpy(court->score.version, "DPDK " PETAL_RTE_VERSION);
	return rte_ring_init(ring, "load", PETAL_CHANNEL_BYTES / CHANNEL_SMALL,
			     RING_F_SP_ENQ | RING_F_SC_DEQ);
}

ALWAYS int lanes_send(struct load *load, uint32_t lane, uint64_t value)
{
	(void)lane;
	for (uint32_t i = 0; i < load->batch; i++)
		petal_payload_fill(burst[i], CHANNEL_SMALL, value + i);
	for (uint32_t sent = 0; sent < load->batch;)
		sent += rte_ring_sp_enqueue_burst_elem(ring, burst[sent],
						       CHANNEL_SMALL,
						       load->batch - sent,
						       NULL);
	return 0;
}

ALWAYS int lanes_poll(struct load *load)
{
	uint32_t count = rte_ring_sc_dequeue_burst_elem(
		ring, burst, CHANNEL_SMALL, LOAD_BATCH, NULL);

	for (uint32_t i = 0; i < count; i++)
		load_arrive(load, burst[i]);
	return 0;
}

static void lanes_idle(void)
{
}

static void lanes_close(void)
{
}

#endif

int channel_load_rte(struct channel_leg *leg)
{
#if PETAL_WITH_RTE
	return load_run(leg);
#else
	return channel_leg_skip(leg,
				"rte_ring was not found when this was built");
#endif
}
