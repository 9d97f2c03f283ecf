/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_LADDER_H
#define PETAL_BENCH_LADDER_H

#include "actors/port.h"
#include "bench/method/trial.h"

/**
 * DOC: ladder - one guarantee after the other; a leg's level is a petal_level, or one of
 *	these. A message is taken and done at mem2, and by another process
 */

enum ladder_level {
	LADDER_TAKEN = PETAL_LEVEL_COUNT,
	LADDER_DONE,
	LADDER_COUNT,
};

#define LADDER_LEVELS ((1u << PETAL_LEVEL_COUNT) - 1)

extern struct trial_system ladder_put;
extern struct trial_system ladder_work;
extern struct trial_system ladder_put_memory;
extern struct trial_system ladder_work_memory;

#endif
