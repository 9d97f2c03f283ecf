/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/pipeline/jam.h"

uint32_t cli_jam_look(struct cli_jam *jam, struct petal_ring *ring)
{
	struct petal_queue_counts counts[PETAL_LOG_QUEUES_MAX] = { 0 };
	struct petal_ring_depths depths;
	uint64_t all = 0, most = 0;
	uint32_t queue = 0;
	bool is_idle = false;

	if (petal_ring_depths(ring, &depths, counts) < 0)
		return 0;
	jam->ready = 0;
	for (uint32_t i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		if (counts[i].ready > most) {
			most = counts[i].ready;
			queue = i + 1;
			is_idle = counts[i].leased == 0 &&
				  counts[i].done == jam->done[i];
		}
		jam->ready += counts[i].ready;
		jam->done[i] = counts[i].done;
		all += counts[i].ready + counts[i].leased + counts[i].delayed;
	}
	return is_idle && most > all / 5 * 4 ? queue : 0;
}
