/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_CHAOS_H
#define PETAL_FABRIC_CLI_PIPELINE_CHAOS_H

#include <stdbool.h>
#include <stdint.h>

#include "fabric/cli/local/petals.h"
#include "fabric/cli/pipeline/crew.h"

/**
 * DOC: chaos - somebody of a pipeline is killed now and then
 *
 * Petalds and workers, each in its turn, so that nobody's budget of restarts is used up
 * by chance; by the seed, when, and who is first.
 */

/* Zeroes: nobody is killed. */
struct cli_chaos {
	uint64_t period_ns;
	uint64_t due_ns;
	uint64_t random;
	unsigned victim;
};

/**
 * cli_chaos_read() - take the values of --chaos and --seed; NULL: the option is not given
 *
 * Return: false after a sentence about an invalid value.
 */
bool cli_chaos_read(struct cli_chaos *chaos, const char *seconds,
		    const char *seed);

/**
 * cli_chaos_step() - kill somebody, if it is time, and say who
 * @petals: NULL: they are not our own
 */
void cli_chaos_step(struct cli_chaos *chaos, uint64_t now_ns,
		    const struct cli_petals *petals,
		    const struct cli_crew *crews, unsigned crew_count);

#endif
