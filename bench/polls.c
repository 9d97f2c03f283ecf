/* SPDX-License-Identifier: Apache-2.0 */
/*
 * polls - what it gives to look for records instead of sleeping
 *
 * The question: how much longer does one record take with petald than with the
 * bare star, when all sides of both look for what comes next? Beside them: ours
 * with other values of poll_us, the star that sleeps, and Redis. Each ratio is
 * against the two legs of the polling star around it (bench/method/trial.h).
 */
#include "bench/replicate.h"

static struct trial_system *const systems[] = {
	&replicate_star_spinning, &replicate_petal_polls,   &replicate_petal,
	&replicate_petal_sleeps,  &replicate_star_sleeping, &replicate_redis,
	&replicate_client_polls,  &replicate_client,
};

static const struct trial_leg legs[] = {
	{ .question = "w1", .level = REPLICATE_MEM2, .window = 1 },
	{ .question = "w1", .level = REPLICATE_MEM3, .window = 1 },
	TRIAL_PAUSED(REPLICATE_MEM2),
};

int main(int argc, char **argv)
{
	static const struct trial trial = {
		.bench = "polls",
		TRIAL_TABLES,
		REPLICATE_ANSWERS,
		.binds = true,
	};

	return trial_main(&trial, argc, argv);
}
