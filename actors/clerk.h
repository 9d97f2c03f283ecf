/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_CLERK_H
#define PETAL_ACTORS_CLERK_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "actors/batch.h"
#include "actors/port.h"
#include "shm/atomic.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: clerk - the only consumer of a queue, which applies all messages in order to a state in
 * memory
 *
 *              take                       acknowledge
 *    queue ------------> apply(state) -----------------> done
 *      ^                                      |
 *      +--------------------------------------+
 *         If the acknowledgement has failed, the queue hands out the message again. The clerk
 *         then only acknowledges the message, and does not apply it twice.
 *
 * Use a clerk for a resource that many programs change, such as a stock or an account. These
 * programs put their changes into the clerk's queue. Only the clerk changes the resource, so the
 * resource needs no lock.
 *
 * The state is lost when the process ends, so the program must be able to build it again from
 * another source. For a state that survives, use actors/entity.h.
 *
 * Always true: a clerk applies each message at most once, and acknowledges only messages that it
 * has applied.
 *
 * Memory for duplicates: the clerk can remember PETAL_CLERK_SEEN_MAX applied messages whose
 * acknowledgement has not succeeded yet. When no place is left, petal_clerk_run() returns -ENOBUFS,
 * because a forgotten message could be applied twice. The clerk forgets a message when another one
 * has its slot in the queue. When no place is left, the clerk also forgets a message that has not
 * come again through PETAL_CLERK_MOVES_MAX calls of petal_clerk_move().
 *
 * Order: the clerk gets new messages in their order in the ring, the log that stores the queue. But
 * if an earlier clerk died before it had acknowledged some messages, the next clerk may get these
 * messages after newer messages.
 *
 * Crash: the next clerk of the queue gets all messages that were not acknowledged.
 *
 * Failover: if the clerk hangs, a standby can take over after one lease, and the old clerk then
 * gets -EPERM. On petal_client_port (fabric/client.h), it follows a new primary by itself.
 *
 * Failure: if apply() returns an error, the clerk acknowledges the earlier messages, and gives the
 * failed message back to the queue. petal_clerk_run() then returns the error.
 *
 * Threads: only one thread may use a clerk. Any thread may set the flag @stop of petal_clerk_run().
 */

#define PETAL_CLERK_SEEN_MAX 1024u
#define PETAL_CLERK_MOVES_MAX 8u

/**
 * apply: change the state by one message.
 *
 * apply() may read the message's bytes only until it returns.
 *
 * Return: 0, or < 0 for an error. If apply() returns an error, it must leave the state unchanged.
 */
typedef int petal_clerk_apply(void *state, const struct petal_message *message);

struct petal_clerk_options {
	/* The functions for the queues (actors/port.h), and their argument self. */
	const struct petal_port *port;
	void *port_self;
	petal_clerk_apply *apply;
	void *state;          /* the argument state of apply() */
	uint32_t queue;       /* number of the queue, from 1 on */
	uint32_t queue_slots; /* the largest number of messages in the queue */
	/* The failures that an acknowledgement must survive, such as the loss of one node. */
	enum petal_level level;
	/*
	 * The largest number of messages to acknowledge together (a batch), 1 to PETAL_BATCH_MAX.
	 */
	uint32_t batch;
	/* The clerk acknowledges a batch after this time, even if the batch has fewer messages. */
	uint64_t batch_ns;
	/* Time limit for an acknowledgement; not 0. */
	uint64_t forward_timeout_ns;
};

struct petal_clerk_counts {
	uint64_t taken; /* messages that the clerk got from the queue */
	/* Taken messages that had been handed out before. */
	uint64_t redelivered;
	uint64_t applied; /* messages for which apply() returned 0 */
	/* Messages that the clerk got again after it had applied them. */
	uint64_t duplicates;
	uint64_t failed; /* messages for which apply() returned an error */
	/* Batches that the clerk has tried to acknowledge. */
	uint64_t batches;
	uint64_t done; /* acknowledged messages */
	/*
	 * Messages whose lease ended before the acknowledgement, so the queue hands them out again.
	 */
	uint64_t stale;
	/*
	 * Messages whose acknowledgement found no room in the ring, so the queue hands them out
	 * again.
	 */
	uint64_t full;
	/*
	 * Messages for which the clerk does not know whether the queue has got the acknowledgement.
	 */
	uint64_t unknown;
	uint64_t refused; /* messages that the port refused for another reason */
};

/* A message that the clerk has applied, and that the queue may hand out again. */
struct petal_clerk_seen {
	uint64_t lsn;     /* number of the message's record in the ring */
	uint64_t ordinal; /* number of the message in its queue */
	uint32_t index;   /* place of the message in its record, from 0 on */
	uint32_t moves; /* calls of petal_clerk_move() since the clerk got it */
};

struct petal_clerk {
	struct petal_clerk_options options;
	/* Only the clerk's thread may read these counts. */
	struct petal_clerk_counts counts;
	struct petal_batch batch; /* messages to acknowledge (actors/batch.h) */
	struct petal_clerk_seen seen[PETAL_CLERK_SEEN_MAX];
	unsigned seen_count; /* number of used entries in seen */
};

/**
 * petal_clerk_init() - become the owner of a queue
 * @options: copied
 *
 * After this call, no other program can take from the queue, until the caller closes the port
 * (actors/port.h).
 *
 * Return: 0, -EINVAL when an option is out of range, -EBUSY when the queue has another owner, or
 * another error of the port.
 */
int petal_clerk_init(struct petal_clerk *clerk,
		     const struct petal_clerk_options *options);

/**
 * petal_clerk_move() - continue with the same queue on another node
 * @port_self: the new port, which must use the same functions as the old port
 *
 * Make this call when the node that served the queue has failed. @port_self must lead to the node
 * that has taken over the queue.
 *
 * Return: 0, -EBUSY when the queue has another owner, or another error of the port.
 */
int petal_clerk_move(struct petal_clerk *clerk, void *port_self);

/**
 * petal_clerk_turn() - handle one batch
 * @deadline_ns: until when to wait for the first message, in monotonic time
 *
 * Return: one of these:
 *
 *    0                the clerk has handled at least one message
 *    1                the clerk got no message before the deadline
 *    -ENOBUFS         the clerk cannot remember another message: see "Memory for duplicates"
 *    another error    an error of apply() or of the port
 */
int petal_clerk_turn(struct petal_clerk *clerk, uint64_t deadline_ns);

/**
 * petal_clerk_run() - handle batches until the caller stops the clerk
 * @stop: when this is true, the clerk ends the run after its batch, or within 0.1 s while it waits.
 *	May be NULL
 * @deadline_ns: when to return, in monotonic time; PETAL_CLOCK_NEVER: no deadline
 *
 * Return: 0 when @stop was true, 1 at the deadline, or an error of petal_clerk_turn().
 */
int petal_clerk_run(struct petal_clerk *clerk, const petal_flag *stop,
		    uint64_t deadline_ns);

#ifdef __cplusplus
}
#endif

#endif
