/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_EXEC_CASES_H
#define PETAL_BENCH_EXEC_CASES_H

#include "bench/exec_leg.h"

/** DOC: exec_cases - the programs that `exec` measures, and their targets beside plain TCP */

struct exec_case {
	const char *name;
	const char *note;
	struct exec_work work; /* without a size, a leg takes a second or more */
	double rate_min;       /* times the rate of TCP; 0: no target */
	double cpu_max;        /* times the CPU time of TCP; 0: no target */
	bool has_unix;
};

/* The name of the last one is NULL. */
extern const struct exec_case exec_cases[];

#endif
