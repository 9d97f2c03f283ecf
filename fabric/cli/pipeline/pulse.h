/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_PULSE_H
#define PETAL_FABRIC_CLI_PIPELINE_PULSE_H

#include <stdbool.h>
#include <stdint.h>

#include "shm/atomic.h"
#include "shm/clock.h"

/**
 * DOC: pulse - tells petal run whether a worker process still works, and how fast
 *
 *    petal run                   worker process
 *    supervisor -- question --> thread -- reads --> [ pulse ] <-- expect, begin, end -- worker
 *         ^                        |
 *         +-------- signs ---------+
 *
 * The supervisor kills a worker process that gives no signs of life (actors/supervisor.h). A thread
 * of the worker process answers the supervisor's questions, because the worker itself may be busy
 * with a message for a long time. But if the worker hangs, the thread must not answer any more. So
 * the worker calls cli_pulse_expect() to say how soon it will call this function again. When that
 * time is over, the thread waits for the next call before it answers.
 *
 * petal run can also require a number of finished messages in a time (done_least in
 * petal-pipeline(5)). So each answer contains one sign for the answer itself, and CLI_PULSE_MESSAGE
 * signs for each message that the worker has finished since the last answer. A worker that has
 * nothing to do must not look slow. So if the worker has waited for at least a quarter of the time,
 * for messages or for space in the ring, the answer contains more signs than petal run can require.
 *
 * Threads: only the worker's thread may call these functions.
 *
 * So petal run detects a suspended worker within twice silence_ms, however long a command may run.
 * Price: it detects a worker that hangs only after the time limit of the present command.
 */

#define CLI_PULSE_FD 4     /* of each worker, when it begins: for its signs */
#define CLI_PULSE_ASK_FD 5 /* and for who asks */
/* More than there are answers in the time in which signs are counted. */
#define CLI_PULSE_MESSAGE 16u

struct cli_pulse {
	struct petal_u64 until_ns;
	/*
	 * All time on messages, an int64_t. While the worker has a message, the time at
	 * which that began is taken off, so that the sum is below 0.
	 */
	struct petal_u64 worked_ns;
	struct petal_u64 done; /* messages */
};

/**
 * cli_pulse_start() - begin to answer, until the process ends
 * @ret_pulse: has to stay where it is
 *
 * Return: 0, or -errno.
 */
int cli_pulse_start(struct cli_pulse *ret_pulse);

/** cli_pulse_expect() - the worker is back within this time, from now on */
static inline void cli_pulse_expect(struct cli_pulse *pulse, uint64_t within_ns)
{
	petal_store(&pulse->until_ns,
		    petal_clock_after_ns(petal_clock_now_ns(), within_ns),
		    PETAL_RELAXED);
}

/** cli_pulse_begin() - it works on a message, perhaps not for the first time */
void cli_pulse_begin(struct cli_pulse *pulse);

/** cli_pulse_end() - it does not any more */
void cli_pulse_end(struct cli_pulse *pulse, bool is_done);

#endif
