/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_SIM_BALANCE_H
#define PETAL_TESTS_SIM_BALANCE_H

#include <stdint.h>

/**
 * DOC: balance - random loads and outages in a cluster that spreads its rings
 *
 * The histories of history.h have few rings and many faults, so their balancer mostly rests. Here
 * the seed draws a cluster with more rings than nodes, bursts of load, and nodes that leave while
 * the rings are crowded on one node. Besides the rules of sim.h, these have to hold:
 *
 * - A load that repeats itself moves no ring a second time.
 * - No move begins within failback_ms after a node has left.
 * - The moves end with the faults, and the primaries are then spread.
 */

struct balance_counts {
	uint64_t steps, moves;
	uint64_t bursts;  /* repeated ones */
	uint64_t outages; /* that began during a move */
};

/* Plays one history of at least so many steps, or fails the test. It adds to @counts. */
void balance_run(uint64_t seed, unsigned steps, struct balance_counts *counts);

#endif
