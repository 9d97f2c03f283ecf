/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_DEBTS_H
#define PETAL_ACTORS_SCHED_DEBTS_H

#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: debts - which actor may still send while the memory is full
 *
 * An actor frees a message only after it has sent what follows from it. If it got no memory for
 * that, a full scheduler would deadlock. So it may borrow a letter beyond the limit. The debts form
 * a stack, with two rules:
 *
 * 1. The receiver of the newest borrowed message may borrow, and may exceed the limit of an inbox.
 * 2. Any other actor may borrow only while there are few debts, and once for each receiver.
 *
 * Always true: some actor can go on until the stack is full. By rule 1 the work goes depth first,
 * so the stack grows with the length of a pipeline, and not with its width or its backlog. In a
 * cycle, it grows with the messages that the cycle adds.
 * Rule 2 starts such a chain, and lets others pass an actor that does not read.
 *
 * Letters without a receiver, such as timers, may stay for long. They are counted apart, and get
 * at most half of the stack, so that they do not end a chain.
 *
 * Each letter that is freed ends one debt of its size: its own, or else the newest. So the debts
 * cover the overdraft, and a relay that replaces a message by one of the same size leaves none.
 *
 * Threads: one at a time.
 */

struct sched_debt {
	const void *letter;
	const void *sender;   /* NULL: not an actor */
	const void *receiver; /* NULL: no actor of this process */
	unsigned size;        /* the letter has 64 << size bytes */
};

struct sched_debts {
	struct sched_debt *stack; /* the oldest first */
	unsigned count;
	unsigned threads;
	uint64_t most_bytes; /* of all borrowed letters */
};

/** sched_debts_open() - Return: 0 or -ENOMEM */
int sched_debts_open(unsigned threads, struct sched_debts *ret_debts);
void sched_debts_close(struct sched_debts *debts);

/** sched_debts_favour() - whether an actor is the one of rule 1 */
bool sched_debts_favour(const struct sched_debts *debts, const void *actor);

/**
 * sched_debts_allow() - whether the sender of @debt may borrow for its receiver
 * @repays: the letter is an answer, or replaces one of its size. More of those are allowed
 */
bool sched_debts_allow(const struct sched_debts *debts,
		       const struct sched_debt *debt, bool repays);
void sched_debts_add(struct sched_debts *debts, const struct sched_debt *debt);

/** sched_debts_pass() - give a letter another receiver, if it is borrowed */
void sched_debts_pass(struct sched_debts *debts, const void *letter,
		      const void *receiver);

/** sched_debts_repay() - call this when a letter of an overdrawn size is freed */
void sched_debts_repay(struct sched_debts *debts, unsigned size,
		       const void *letter);

/** sched_debts_clear() - call this when a size is not overdrawn any more */
void sched_debts_clear(struct sched_debts *debts, unsigned size);

#endif
