/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PREDICT_LIMIT_H
#define PETAL_FABRIC_CLI_PREDICT_LIMIT_H

#include "fabric/cli/predict/flow.h"

/**
 * DOC: limit - the highest rate of a model, and its bottleneck
 *
 * A saturated run of a long pipeline does not settle: its backlog moves slowly from stage to stage.
 * So that run only measures the visits of a job to each queue, and the time that a visit takes of
 * processes, CPUs and keys. The utilisation law then gives the rate at which the first of them is
 * always busy.
 */

/* Jobs a second. The highest rate depends on the parts that the queues have of the rate. */
struct cli_limit_load {
	double rate, highest;
};

struct cli_limit {
	struct cli_limit_load mean;
	struct cli_limit_load peak; /* the worst moment of the run */
	struct cli_limit_load last; /* after the last change of a rate */
	enum {
		CLI_LIMIT_WORKER,
		CLI_LIMIT_HOST, /* of the worker */
		CLI_LIMIT_KEYS, /* of the queue */
		CLI_LIMIT_MEMORY,
	} kind;
	unsigned queue, worker;
};

/**
 * cli_limit_find() - find the highest rate
 * @work: the most events and messages of the saturated run
 * @flow: room for the runs
 *
 * Return: 0, or -ENOMEM.
 */
int cli_limit_find(const struct cli_model *model, uint64_t seed, uint64_t work,
		   struct cli_flow *flow, struct cli_limit *ret_limit);

#endif
