/* SPDX-License-Identifier: Apache-2.0 */
/*
 * encrypt - what TLS between the nodes costs
 *
 * One cluster of three petald uses plaintext, and another one has "encrypt = yes". The legs take
 * turns, and each ratio is against the two plaintext legs around it (bench/method/trial.h).
 */
#include "bench/replicate.h"

static struct trial_system *const systems[] = {
	&replicate_petal_plaintext,
	&replicate_petal_encrypted,
};

static const struct trial_leg legs[] = {
	{ .question = "w1", .level = REPLICATE_MEM2, .window = 1 },
	{ .question = "w256", .level = REPLICATE_MEM2, .window = 256 },
	{ .question = "1MiB",
	  .level = REPLICATE_MEM2,
	  .window = 4,
	  .bytes = TRIAL_BYTES_MAX },
};

int main(int argc, char **argv)
{
	static const struct trial trial = {
		.bench = "encrypt",
		TRIAL_TABLES,
		REPLICATE_ANSWERS,
		/* In a short leg, the rate depends on which processes happen to share a CPU. */
		.leg_times = 4,
	};

	return trial_main(&trial, argc, argv);
}
