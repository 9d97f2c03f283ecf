/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_REPLICATION_TIMES_H
#define PETAL_FABRIC_PROTOCOL_REPLICATION_TIMES_H

#include <stdint.h>

#include "actors/queue.h"

/**
 * DOC: times - how long messages wait, and how long programs work on them
 *
 *    accepted         taken for the last time         acknowledged
 *       |------- waiting -------|------- working -------|
 *
 * A delay and earlier tries belong to the waiting time. In a new epoch, the
 * waiting time of these sums begins anew.
 *
 * Messages have no time stamps. Instead the primary notes in each step how far
 * the log goes, so all records up to there were accepted by then. Old notes are
 * thinned out. So the time of a message is late by 1/64 of its age at most.
 *
 * The table of a queue has the deadline of each lease, which tells when the
 * lease began. But a program may move the deadline. So the primary looks at the
 * leases from time to time, and remembers when the long ones began.
 *
 * If a queue has more than some 5000 messages a second, only a part of them is
 * measured, at regular distances.
 *
 * Threads: the ring's replicator. The functions do nothing if @times is NULL,
 * because a primary without memory for them works all the same.
 */

/** enum petal_times_kind - the two parts of a message's time */
enum petal_times_kind {
	PETAL_TIMES_WAITING,
	PETAL_TIMES_WORKING,
	PETAL_TIMES_KINDS,
};

#define PETAL_TIMES_QUANTILES 4u /* 50 %, 90 %, 99 %, 99.9 % */

/**
 * struct petal_times_summary - the times of a queue's messages
 * @count: messages since the epoch began here, without the last few that were
 *	not measured
 * @sum_ns: of their times
 * @recent: how many of them the quantiles are about: those of the last minute,
 *	and of up to one minute before
 */
struct petal_times_summary {
	uint64_t count;
	uint64_t sum_ns;
	uint64_t recent;
	uint64_t quantile_ns[PETAL_TIMES_QUANTILES];
};

struct petal_times;

/** petal_times_open() - Return: NULL without memory */
struct petal_times *petal_times_open(void);
void petal_times_close(struct petal_times *times);

/**
 * petal_times_step() - begin a step of the primary, which happens at @now_ns
 *
 * Twice a second it also looks for long leases, in one queue at a time.
 */
void petal_times_step(struct petal_times *times,
		      const struct petal_queue *queues, unsigned queue_count,
		      uint64_t now_ns);

/** petal_times_accepted() - note that all records up to @lsn are accepted by @now_ns */
void petal_times_accepted(struct petal_times *times, uint64_t lsn,
			  uint64_t now_ns);

/** petal_times_accepted_ns() - by when a record was accepted; @times is not NULL */
uint64_t petal_times_accepted_ns(struct petal_times *times, uint64_t lsn);

/**
 * petal_times_done() - add a message that was acknowledged in this step
 * @i: its queue, from 0 on
 * @lsn: of its record
 */
void petal_times_done(struct petal_times *times,
		      const struct petal_queue *queue, unsigned i,
		      const struct petal_queue_lease *lease, uint64_t lsn);

/** petal_times_read() - sum up a queue's times; all 0 if there are none */
void petal_times_read(struct petal_times *times, unsigned i,
		      enum petal_times_kind kind, uint64_t now_ns,
		      struct petal_times_summary *ret_summary);

#endif
