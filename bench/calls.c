/* SPDX-License-Identifier: Apache-2.0 */
/*
 * calls - the system calls of a queue from another host
 *
 * The question: how many system calls does one put, take and acknowledgement through a front cost,
 * in all processes? The work is that of front.c. The count slows each call, so it has its own run.
 *
 * A message takes two rounds of replication, and each process sleeps between its steps. The tcp
 * provider also asks its own epoll set before it reads a socket that petald knows to be readable.
 */
#include "actors/port.h"
#include "bench/queue.h"

static struct trial_system *const systems[] = {
	&queue_front_counted,
};

static const struct trial_leg legs[] = {
	{ .question = "w1", .level = PETAL_LEVEL_MEM2, .window = 1 },
};

int main(int argc, char **argv)
{
	static const struct trial trial = {
		.bench = "calls",
		TRIAL_TABLES,
		.levels = { [PETAL_LEVEL_MEM2] = "mem2" },
		.consumers = 1,
	};

	return trial_main(&trial, argc, argv);
}
