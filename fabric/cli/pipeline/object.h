/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_OBJECT_H
#define PETAL_FABRIC_CLI_PIPELINE_OBJECT_H

#include <stdint.h>

#include "actors/pipeline.h"
#include "actors/worker.h"

/**
 * DOC: object - a shared object, as what works on a message
 *
 * It exports a behaviour (actors/worker.h) by this name:
 *
 *    int petal_behave(void *state, const struct petal_message *message,
 *                     struct petal_outputs *outputs);
 *
 * which runs in the worker's process, reads the message in place, and puts its
 * outcome into queue 1, the first of the worker's own, to 4. @state is NULL. It is
 * linked with libpetalith.
 *
 * The worker acknowledges messages in batches only while the results of another one are sure to
 * fit. So an object with few results for each message also exports their greatest number:
 *
 *    const unsigned petal_outputs_max = 1;
 *
 * One that takes longer than its timeout is ended, and the worker with it: SIGALRM.
 *
 * Threads: one.
 */

#define CLI_OBJECT_BEHAVE "petal_behave"
#define CLI_OBJECT_OUTPUTS_MAX "petal_outputs_max"

struct cli_object {
	void *handle;
	petal_worker_behave *behave;
	unsigned outputs_max; /* results of one message */
	const struct petal_pipeline_worker *worker;
};

/**
 * cli_object_open() - load it
 * @ret_why: when it cannot be, what the loader says, until it is closed
 *
 * Return: 0, or -ENOEXEC. It is closed in any case.
 */
int cli_object_open(const char *path,
		    const struct petal_pipeline_worker *worker,
		    struct cli_object *ret_object, const char **ret_why);

/**
 * cli_object_run() - let it work on one message
 *
 * Return: 0, or what it returned; -EINVAL when that is neither 0 nor a failure, or when
 * it has put something into a queue that is none of the worker's.
 */
int cli_object_run(const struct cli_object *object,
		   const struct petal_message *message,
		   struct petal_outputs *outputs);

/** cli_object_close() - unload it; a zeroed one has nothing to unload */
void cli_object_close(struct cli_object *object);

#endif
