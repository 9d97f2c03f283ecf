/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_ALARM_H
#define PETAL_FABRIC_CLI_PIPELINE_ALARM_H

#include <stdbool.h>
#include <stdint.h>

#include "actors/age.h"
#include "actors/queue.h"
#include "fabric/cli/pipeline/plan.h"

/**
 * DOC: alarm - a queue that has too much to do, as a person wants to hear it
 *
 * Once when more messages are ready, or the oldest has been for longer, than the plan
 * says; and once when it is over: at half of both, so that a queue that stays near its
 * limit says nothing more.
 */

struct cli_alarm {
	struct petal_age age;
	bool is_on;
	/* At the last look. */
	uint64_t ready;
	uint64_t age_ns;
};

/**
 * cli_alarm_look() - look at a queue, some times in a second
 * @counts: as petal_queue_counts() has them
 *
 * Return: whether there is something new to say, which is alarm->is_on.
 */
bool cli_alarm_look(struct cli_alarm *alarm, const struct cli_plan_alarm *plan,
		    uint64_t now_ns, const struct petal_queue_counts *counts);

#endif
