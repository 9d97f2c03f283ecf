/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/config/yield.h"

#include <sched.h>
#include <sys/resource.h>

static long switches(void)
{
	struct rusage usage = { .ru_nivcsw = 0 };

	getrusage(RUSAGE_THREAD, &usage);
	return usage.ru_nivcsw;
}

void petal_yield_begin(struct petal_yield *yield, bool counts)
{
	yield->counts = counts;
	if (counts)
		yield->switches = switches();
}

bool petal_yield_cpu(struct petal_yield *yield)
{
	long before = yield->switches;

	sched_yield();
	if (!yield->counts)
		return false;
	yield->switches = switches();
	return yield->switches != before;
}
