/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/alarm.h"

static bool is_over(uint64_t value, uint64_t limit)
{
	return limit != 0 && value > limit;
}

bool cli_alarm_look(struct cli_alarm *alarm, const struct cli_plan_alarm *plan,
		    uint64_t now_ns, const struct petal_queue_counts *counts)
{
	/* One that is on has to fall to half. */
	unsigned times = alarm->is_on ? 2 : 1;
	bool was_on = alarm->is_on;

	alarm->ready = counts->ready;
	alarm->age_ns = petal_age_look(&alarm->age, now_ns, counts->oldest,
				       counts->end);
	alarm->is_on = is_over(alarm->ready * times, plan->ready) ||
		       is_over(alarm->age_ns * times, plan->age_ns);
	return alarm->is_on != was_on;
}
