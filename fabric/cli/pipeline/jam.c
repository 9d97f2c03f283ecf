/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/jam.h"

uint32_t cli_jam_look(struct cli_jam *jam, const struct cli_look *look)
{
	const struct petal_queue_counts *counts = look->counts;
	uint64_t all = 0, most = 0;
	uint32_t queue = 0;
	bool is_idle = false;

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
