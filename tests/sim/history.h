/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_SIM_HISTORY_H
#define PETAL_TESTS_SIM_HISTORY_H

#include <stdint.h>

/**
 * DOC: history - random faults and operations in the cluster of sim.h
 *
 * The seed first draws the cluster, its rings and their load, and the kinds of trouble that this
 * history has. Then it draws one fault or operation after another. Many of them come right after a
 * change in the registry, when a failover or a move is under way. Each fault ends after a while.
 *
 * At the end all faults are over. Then each ring has to open, to get three members, and to drain.
 */

/* A line of the story that shows that a branch of the node has run. */
struct history_mark {
	const char *name;
	const char *text;
};

#define HISTORY_MARKS_MAX 80u

/* The last entry has no name. */
extern const struct history_mark history_marks[];

struct history_counts {
	uint64_t steps, messages, epochs;
	uint64_t hash; /* of all events */
	uint64_t marks[HISTORY_MARKS_MAX];
};

/* Added to a seed: seven nodes lie in three zones, and whole zones and voters stay away. */
#define HISTORY_ZONES (UINT64_C(1) << 31)
/* Added to a seed: backlogs spill to disk, takers rest for long, and packs get faults. */
#define HISTORY_SPILLS (UINT64_C(1) << 32)
/* The same, and queues keep their messages, for readers and for groups that begin late. */
#define HISTORY_KEEPS (UINT64_C(1) << 33)

/**
 * history_run() - play one history, or fail the test
 * @steps: the faults end after so many steps
 * @counts: added to
 */
void history_run(uint64_t seed, unsigned steps, struct history_counts *counts);

/* The same for a history in which a backup, the primary or all nodes become slow for good. */
void history_run_slow(uint64_t seed, struct history_counts *counts);

#endif
