/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ladder - what each guarantee costs
 *
 * The question: a record in a durable ring, alone and with 64 under way, at each
 * level: checked by the primary, in the memory of two, of three, on two disks, on three.
 * Then as a message, for which another process waits: until that one has taken it, and
 * until it is done with it.
 * And the same as a message of a queue: also taken under a lease, and
 * acknowledged at that level (bench/method/trial.h).
 */
#include "bench/ladder.h"

static struct trial_system *const systems[] = { &ladder_put, &ladder_work,
						&ladder_put_memory,
						&ladder_work_memory };

#define RUNG(of)                                        \
	{ .question = "w1", .level = of, .window = 1 }, \
		{ .question = "w64", .level = of, .window = 64 }

static const struct trial_leg legs[] = {
	RUNG(PETAL_LEVEL_LOCAL), RUNG(PETAL_LEVEL_MEM2),
	RUNG(PETAL_LEVEL_MEM3),  RUNG(PETAL_LEVEL_DISK2),
	RUNG(PETAL_LEVEL_DISK3), RUNG(LADDER_TAKEN),
	RUNG(LADDER_DONE),
};

int main(int argc, char **argv)
{
	static const struct trial trial = {
		.bench = "ladder",
		TRIAL_TABLES,
		.levels = { "none", "local", "mem2", "mem3", "disk2", "disk3",
			    "taken", "done" },
		.consumers = 1,
	};

	return trial_main(&trial, argc, argv);
}
