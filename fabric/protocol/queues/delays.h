/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_QUEUES_DELAYS_H
#define PETAL_FABRIC_PROTOCOL_QUEUES_DELAYS_H

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

/**
 * DOC: delays - how many messages that a late queue has yet to read are not due
 *
 * The list has the due times in the order in which the queue will read the messages. Neighbours
 * that are due in the same second share an entry, so a message may count for a second too long.
 * Only the counts of a queue depend on the list. Zeros are an empty list.
 */

#define PETAL_DELAYS_GRAIN_NS ((UINT64_C(1) << 30) - 1)

struct petal_delays {
	struct petal_delays_run {
		uint64_t due_ns, count;
	} * runs;
	size_t first, end, room;
	uint64_t count;   /* of messages that are due after @seen_ns */
	uint64_t seen_ns; /* of the last look at all entries */
};

/* Without memory, the message is not counted. */
static inline void petal_delays_put(struct petal_delays *delays,
				    uint64_t due_ns)
{
	struct petal_delays_run *runs = delays->runs;

	due_ns |= PETAL_DELAYS_GRAIN_NS;
	if (delays->first == delays->end ||
	    runs[delays->end - 1].due_ns != due_ns) {
		if (delays->end == delays->room) {
			size_t used = delays->end - delays->first;

			runs = malloc((2 * used + 16) * sizeof(*runs));
			if (runs == NULL)
				return;
			if (used > 0)
				memcpy(runs, delays->runs + delays->first,
				       used * sizeof(*runs));
			free(delays->runs);
			delays->runs = runs;
			delays->first = 0;
			delays->end = used;
			delays->room = 2 * used + 16;
		}
		runs[delays->end++] = (struct petal_delays_run){ due_ns, 0 };
	}
	runs[delays->end - 1].count++;
	delays->count += due_ns > delays->seen_ns;
}

/* Removes the oldest message, if there is one. */
static inline void petal_delays_take(struct petal_delays *delays)
{
	if (delays->first == delays->end)
		return;
	delays->count -= delays->runs[delays->first].due_ns > delays->seen_ns;
	delays->first += --delays->runs[delays->first].count == 0;
}

/* Updates the count. It looks at all entries at most once a second. */
static inline void petal_delays_count(struct petal_delays *delays,
				      uint64_t now_ns)
{
	if (delays->count == 0 ||
	    now_ns <= (delays->seen_ns | PETAL_DELAYS_GRAIN_NS))
		return;
	delays->seen_ns = now_ns & ~PETAL_DELAYS_GRAIN_NS;
	delays->count = 0;
	for (size_t at = delays->first; at < delays->end; at++)
		if (delays->runs[at].due_ns > delays->seen_ns)
			delays->count += delays->runs[at].count;
}

static inline void petal_delays_close(struct petal_delays *delays)
{
	free(delays->runs);
	*delays = (struct petal_delays){ 0 };
}

#endif
