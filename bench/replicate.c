/* SPDX-License-Identifier: Apache-2.0 */
/*
 * replicate - a record that is kept three times, from post to answer
 *
 * The question: how long does one record take at each level, and how many fit
 * into a second with 256 under way? Everybody has three processes on the
 * loopback and the same directory, and nobody is bound to a CPU. The measure is
 * the bare star, whose sides sleep (bench/method/trial.h). The second floor is the full star, which
 * also checks each record and writes three journals.
 */
#include "bench/replicate.h"

static struct trial_system *const systems[] = {
	&replicate_star_sleeping, &replicate_petal,
	&replicate_petal_memory,  &replicate_star_full,
	&replicate_star_spinning, &replicate_star_single,
	&replicate_device,        &replicate_devices,
	&replicate_redis,         &replicate_redis_aof,
	&replicate_nats,          &replicate_rabbit,
};

static const struct trial_leg legs[] = {
	{ .question = "w1", .level = REPLICATE_MEM2, .window = 1 },
	{ .question = "w1", .level = REPLICATE_MEM3, .window = 1 },
	{ .question = "w1", .level = REPLICATE_DISK2, .window = 1 },
	{ .question = "w1", .level = REPLICATE_DISK3, .window = 1 },
	{ .question = "w256", .level = REPLICATE_MEM2, .window = 256 },
	{ .question = "w256", .level = REPLICATE_MEM3, .window = 256 },
	{ .question = "w256", .level = REPLICATE_DISK2, .window = 256 },
	{ .question = "w256", .level = REPLICATE_DISK3, .window = 256 },
	{ .question = "1MiB",
	  .level = REPLICATE_MEM2,
	  .window = 4,
	  .bytes = TRIAL_BYTES_MAX },
	TRIAL_PAUSED(REPLICATE_MEM2),
};

int main(int argc, char **argv)
{
	static const struct trial trial = {
		.bench = "replicate",
		TRIAL_TABLES,
		REPLICATE_ANSWERS,
	};

	return trial_main(&trial, argc, argv);
}
