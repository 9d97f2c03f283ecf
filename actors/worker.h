/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_WORKER_H
#define PETAL_ACTORS_WORKER_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "actors/batch.h"
#include "actors/outputs.h"
#include "actors/port.h"
#include "actors/trace.h"
#include "shm/atomic.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: worker - a stateless consumer: takes messages from queues, and puts results into other
 * queues
 *
 *                take, under lease           acknowledge and put, in one step
 *    queue ------------------------> behave -----------------------------> queues
 *      ^                               |
 *      +-------------------------------+
 *            failed: again after retry_ns
 *
 * The caller writes a function behave(), which turns a message into any number of results. The
 * worker takes a message under a lease, which is the right to work on the message until a deadline.
 * If the lease ends before the acknowledgement, another worker gets the message. The worker uses
 * its queues through a port (actors/port.h). The queues usually lie in a ring, which is a
 * replicated log.
 *
 * Always true: unless @once is set, the worker acknowledges a message and puts its results in one
 * step. So even if behave() runs twice for a message, each result is put only once.
 *
 * Any number of workers may take from the same queue, and each of them may be killed at any time. A
 * worker handles one message after the other, and under load acknowledges up to @batch messages
 * together.
 *
 * Several queues: a worker may take from up to four queues, by priority or by shares. This is the
 * order for shares of 3 and 1, while both queues have messages:
 *
 *    "urgent"    u  u  u  u  u  u  u  u  u      three messages of "urgent"
 *    "bulk"      b        b        b            for each one of "bulk"
 *
 * If a queue is empty when it has a turn, the queue loses this turn, and the worker takes from the
 * next queue. The method is stride scheduling (Waldspurger and Weihl, 1995).
 *
 * Each message has one of these outcomes, and each outcome has a counter:
 *
 *    done      The message is acknowledged, and its results are put.
 *    stale     The lease had ended before the acknowledgement. Another worker gets the message, and
 *              this worker drops its results.
 *    failed    behave() has returned an error. The worker gives the message back, and any worker
 *              gets it again after retry_ns. The number of tries has no limit, so after enough
 *              tries (message->ends), behave() must put a dead letter (actors/deadletter.h), and
 *              return 0.
 *    full      The ring had no room for the results within forward_timeout_ns. The worker gives the
 *              message back.
 *    unknown   The port could not find out within forward_timeout_ns whether the message is
 *              acknowledged. If the message is not acknowledged, a worker gets it again when the
 *              lease has ended.
 *    refused   The port can never accept these results, for example because they are too long, or
 *              because a queue does not exist. The worker gives the message back, and
 *              petal_worker_run() returns the port's error.
 *
 * Expiry: if a message expires, its results expire at the same time or earlier, also in later
 * queues, unless they are marked "outlives".
 *
 * At most once: with @once, the worker acknowledges a message before it calls behave(). Use @once
 * if it is worse to do the work twice than not to do it at all. After the acknowledgement, the work
 * is lost if the worker dies, if behave() fails, or if the ring has no room for the results. With
 * @once, the worker handles one message at a time, and @level is at least PETAL_LEVEL_MEM2. Also,
 * messages with the same key may then overlap: the queue hands out the next one while a worker is
 * still working on the previous one. Below PETAL_LEVEL_DISK2, a power cut can undo the
 * acknowledgement, so that the work is done again.
 *
 * Traces: if a message belongs to a trace, its results belong to the same trace, unless behave()
 * gives them another trace. The worker calls say_span() for each try of such a message.
 *
 * Time: the worker must acknowledge all messages of a batch before the lease of the first message
 * ends. So the lease of the queue must be longer than the sum of batch_ns, the duration of one
 * behave(), and forward_timeout_ns. If behave() returns PETAL_WORKER_WORKS, the sum must include
 * forward_timeout_ns twice, because the worker then acknowledges two batches during the lease.
 *
 * Threads: only one thread may use a worker, and each worker needs its own port. Any thread may set
 * the flag @stop of petal_worker_run(), and so may a signal handler.
 *
 * Crash: when a worker's process dies, the queue hands out its messages again.
 */

#define PETAL_WORKER_OTHERS_MAX 3u

#define PETAL_WORKER_WORKS 1

/**
 * behave: handle one message.
 *
 * behave() may read the message's bytes until it returns, and may pass them to
 * petal_outputs_pass().
 *
 * Return:
 * - 0: the work is done. The worker acknowledges the message, and puts all messages of @outputs
 *   into their queues.
 * - < 0: the work has failed. The worker drops all messages of @outputs.
 * - PETAL_WORKER_WORKS: a program or a device is still working on the message. The worker drops all
 *   messages of @outputs, acknowledges the earlier messages of its batch, and then calls behave()
 *   again with the same message. So behave() should wait for about batch_ns in the first call, and
 *   until the work is finished in the next calls.
 */
typedef int petal_worker_behave(void *state,
				const struct petal_message *message,
				struct petal_outputs *outputs);

struct petal_worker_options {
	/* The functions for the queues (actors/port.h), and their argument self. */
	const struct petal_port *port;
	void *port_self;
	petal_worker_behave *behave;
	void *state; /* argument of behave() and say_span() */
	/*
	 * The worker calls this function for each message with a trace, when it has acknowledged
	 * the message's batch, or has given the message back. NULL: no function.
	 */
	void (*say_span)(void *state, uint32_t queue,
			 const struct petal_span *span);
	uint32_t queue; /* number of the first queue, from 1 on */
	/*
	 * Numbers of more queues; 0: none. When @queue is empty, the worker takes from the first of
	 * these queues that has a message. At every eighth message, the worker begins with one of
	 * these queues, in turn, so that no queue waits for ever. If the worker puts results into
	 * one of them before it has ever looked there, that queue has the next turn.
	 */
	uint32_t others[PETAL_WORKER_OTHERS_MAX];
	/*
	 * The shares of @queue and of @others, 1 to PETAL_ROUTE_SHARE_MAX (actors/route.h) each.
	 * All 0: the worker takes by priority.
	 */
	uint32_t shares[1 + PETAL_WORKER_OTHERS_MAX];
	/* The failures that an acknowledgement must survive, such as the loss of one node. */
	enum petal_level level;
	/*
	 * The largest number of messages to acknowledge together (a batch), 1 to PETAL_BATCH_MAX.
	 */
	uint32_t batch;
	/* The worker acknowledges a batch after this time, even if the batch has fewer messages. */
	uint64_t batch_ns;
	/*
	 * true: behave() may crash the process. So if a message was handed out before, the worker
	 * gives it a batch of its own, and another crash affects no other message.
	 */
	bool fragile;
	/* true: the worker acknowledges a message before behave(): see "At most once". */
	bool once;
	/* Time limit for acknowledging and putting; not 0. */
	uint64_t forward_timeout_ns;
	/* Delay before a failed message is handed out again; not 0. */
	uint64_t retry_ns;
	/* The largest number of results of a message, up to PETAL_OUTPUTS_MAX. */
	uint32_t outputs_max;
	/*
	 * The most bytes that all copied results of one message may take together. The size of each
	 * result is rounded up to a multiple of 8.
	 */
	uint32_t output_bytes_max;
	/* Memory for the copied results of a batch, 8-byte aligned. */
	void *memory;
	/*
	 * Size of @memory, at least output_bytes_max. If the memory is full before the batch has
	 * @batch messages, the worker acknowledges the batch earlier. With @once, @memory must also
	 * have room for the longest message.
	 */
	uint32_t memory_bytes;
};

/*
 * Numbers of messages, unless a comment says otherwise. The list of outcomes above explains done,
 * stale, failed, full, unknown and refused.
 */
struct petal_worker_counts {
	uint64_t taken; /* messages that the worker got from its queues */
	/* Taken messages that had been handed out before. */
	uint64_t redelivered;
	/* Batches that the worker has tried to acknowledge. */
	uint64_t batches;
	uint64_t done;
	uint64_t outputs; /* results that were put */
	uint64_t stale;
	uint64_t failed;
	uint64_t full;
	uint64_t unknown;
	uint64_t refused;
	/* With @once: messages that were acknowledged, but whose results are lost. */
	uint64_t lost;
};

struct petal_worker {
	struct petal_worker_options options;
	/* Only the worker's thread may read these counts. */
	struct petal_worker_counts counts;
	struct petal_batch batch; /* messages to acknowledge (actors/batch.h) */
	unsigned takes; /* how often the worker has looked for a message */
	/* A number for each queue. The queue with the lowest of these numbers has the next turn. */
	uint32_t waits[1 + PETAL_WORKER_OTHERS_MAX];
	/* After this time, the worker adds no more messages to the batch. */
	uint64_t batch_end_ns;
	/* The spans of the messages in the batch that have a trace. */
	struct petal_span spans[PETAL_BATCH_MAX];
};

/**
 * petal_worker_init() - prepare a worker
 * @options: copied
 *
 * Return: 0, or -EINVAL when an option is out of range.
 */
int petal_worker_init(struct petal_worker *worker,
		      const struct petal_worker_options *options);

/**
 * petal_worker_turn() - handle one batch
 * @deadline_ns: until when to wait for the first message, in monotonic time
 *
 * Return: 0 when the worker has handled at least one message, 1 when no message came before the
 * deadline, or an error of the port.
 */
int petal_worker_turn(struct petal_worker *worker, uint64_t deadline_ns);

/**
 * petal_worker_run() - handle batches until the caller stops the worker
 * @stop: when this is true, the worker ends the run after its batch, or within 0.1 s while it
 *	waits. May be NULL
 * @deadline_ns: when to return, in monotonic time; PETAL_CLOCK_NEVER: no deadline
 *
 * After the call, the worker has no leased message.
 *
 * Return: 0 when @stop was true, 1 at the deadline, or an error of the port.
 */
int petal_worker_run(struct petal_worker *worker, const petal_flag *stop,
		     uint64_t deadline_ns);

#ifdef __cplusplus
}
#endif

#endif
