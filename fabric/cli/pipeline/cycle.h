/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_CYCLE_H
#define PETAL_FABRIC_CLI_PIPELINE_CYCLE_H

#include <stdbool.h>
#include <stdint.h>

#include "shm/clock.h"

/**
 * DOC: cycle - keeps a cycle of queues from filling its ring, and notices when it stands still
 *
 * The workers of a cycle never wait for room (fabric/log/backpressure.h), so a cycle that grows
 * would take all memory. While the ring is more than half full, a worker that closes a cycle
 * therefore leaves a queue alone if the results of its last message from there were larger than the
 * message. It goes on with its other queues, which may free the ring.
 *
 * petal run reports a cycle that stands still, because no producer may be there to notice it.
 */

#define CLI_CYCLE_SAY_NS PETAL_S(2)
#define CLI_CYCLE_END_NS PETAL_S(20)

static inline bool cli_cycle_pauses(uint64_t used_bytes, uint64_t data_bytes)
{
	return used_bytes > data_bytes / 2;
}

struct cli_cycle_sample {
	uint64_t done;          /* messages of all queues, ever */
	uint64_t ready, leased; /* messages of the queues that have workers */
	bool is_full;           /* the ring has no room for new work */
	uint64_t longest_ns;    /* that a message may take with all its tries */
};

struct cli_cycle {
	uint64_t done;
	uint64_t moved_ns; /* when the pipeline last moved, or was idle; 0: no sample yet */
	bool is_said;
};

enum cli_cycle_news {
	CLI_CYCLE_NOTHING,
	CLI_CYCLE_STANDS,   /* once for each standstill */
	CLI_CYCLE_HOPELESS, /* nothing moves unless somebody helps */
	CLI_CYCLE_MOVES,    /* once after CLI_CYCLE_STANDS */
};

/** cli_cycle_look() - judge a sample; the caller takes several in a second */
static inline enum cli_cycle_news
cli_cycle_look(struct cli_cycle *cycle, uint64_t now_ns,
	       const struct cli_cycle_sample *sample)
{
	bool was_said = cycle->is_said;
	uint64_t still_ns = now_ns - cycle->moved_ns;

	if (cycle->moved_ns == 0 || sample->done != cycle->done ||
	    sample->ready + sample->leased == 0) {
		*cycle = (struct cli_cycle){ sample->done, now_ns, false };
		return was_said ? CLI_CYCLE_MOVES : CLI_CYCLE_NOTHING;
	}
	/* A worker may just be slow, unless it pauses. */
	if (!sample->is_full || sample->leased > 0)
		still_ns -= still_ns < sample->longest_ns ? still_ns
							  : sample->longest_ns;
	if (was_said)
		return sample->is_full && still_ns >= CLI_CYCLE_END_NS
			       ? CLI_CYCLE_HOPELESS
			       : CLI_CYCLE_NOTHING;
	cycle->is_said = still_ns >= CLI_CYCLE_SAY_NS;
	return cycle->is_said ? CLI_CYCLE_STANDS : CLI_CYCLE_NOTHING;
}

#endif
