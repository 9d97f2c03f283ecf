/* SPDX-License-Identifier: Apache-2.0 */
/*
 * crowd - a front with 10,000 clients that wait
 *
 * The question: how much memory does a waiting client need in the front, and how much does the
 * crowd delay a client that works? The measure is the same client in a cluster without a crowd.
 */
#include "actors/port.h"
#include "bench/queue.h"

static struct trial_system *const systems[] = {
	&queue_front,
	&queue_front_crowded,
};

static const struct trial_leg legs[] = {
	{ .question = "w1", .level = PETAL_LEVEL_MEM2, .window = 1 },
};

int main(int argc, char **argv)
{
	static const struct trial trial = {
		.bench = "crowd",
		TRIAL_TABLES,
		.levels = { [PETAL_LEVEL_MEM2] = "mem2" },
		.consumers = 1,
	};

	return trial_main(&trial, argc, argv);
}
