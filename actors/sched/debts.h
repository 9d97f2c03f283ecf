/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_DEBTS_H
#define PETAL_ACTORS_SCHED_DEBTS_H

#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: debts - which actor may still send while the memory is full
 *
 * An actor frees a message only after it has sent what follows from it. If it got no memory for
 * that, a full scheduler would deadlock. So it may borrow a letter beyond the limit. Borrowed
 * letters form chains:
 *
 *    source --[1]--> tee --[2]--> relay        the relay leads this chain, and may borrow [3]
 *
 * 1. The receiver of a chain's last letter leads the chain, and may extend it. While a leader waits
 *    for room in an inbox, that actor leads it, too.
 * 2. Any actor may begin a chain, if a place is free. Each size has a few places for copies, for
 *    answers, and for other messages. So an actor that does not read holds up only its own kind.
 *    Half of the chains of answers cannot be extended, or unread copies could take all places.
 * 3. Letters that are no messages, such as timers, may stay for long, so they extend no chain. They
 *    have 1 MiB of their own. Beyond that, they can only be copies.
 * 4. A letter that gets no other debt may take over that of the message which it replaces.
 *
 * Always true: a chain goes depth first, so it grows with the length of a pipeline, and not with
 * its width or its backlog. In a cycle, it grows with the messages that the cycle adds. The chains
 * share 1 MiB for their growth, and the longest one may take another. So one can always go on.
 *
 * A debt ends when its letter or its pledge is freed. The pledge of a copy is the message of the
 * same size that its sender handles. A chain keeps its place until all its debts have ended.
 *
 * Threads: one at a time.
 */

struct sched_debt {
	const void *letter; /* NULL: only a leader by the second half of rule 1 */
	const void *pledge;   /* NULL: it is not a copy */
	const void *receiver; /* NULL: no actor of this process */
	struct sched_chain *chain;
	unsigned size; /* the letter has 64 << size bytes */
	bool is_message, is_answer;
};

struct sched_debts {
	struct sched_debt *list; /* the oldest first */
	struct sched_chain *chains;
	struct sched_chain *kept; /* stands for the letters of rule 3 */
	unsigned count;
	unsigned places; /* for chains, of each size */
	uint64_t bytes;  /* of all borrowed letters */
	uint64_t growth_bytes; /* of all chains, beyond the letters that their places hold */
};

/** sched_debts_open() - Return: 0 or -ENOMEM */
int sched_debts_open(unsigned threads, struct sched_debts *ret_debts);
void sched_debts_close(struct sched_debts *debts);

/**
 * sched_debts_allow() - find a chain for a new debt
 * @sender: NULL: it is not an actor
 * @debt: gets its chain, and loses a pledge that cannot pay
 */
bool sched_debts_allow(struct sched_debts *debts, const void *sender,
		       struct sched_debt *debt);
void sched_debts_add(struct sched_debts *debts, const struct sched_debt *debt);

/** sched_debts_wait() - call this when the inbox of @receiver has no room for @sender */
void sched_debts_wait(struct sched_debts *debts, const void *sender,
		      const void *receiver);

/** sched_debts_pass() - give a letter another receiver, if it is borrowed */
void sched_debts_pass(struct sched_debts *debts, const void *letter,
		      const void *receiver);

/** sched_debts_repay() - call this when a letter of an overdrawn size is freed */
void sched_debts_repay(struct sched_debts *debts, const void *letter);

/** sched_debts_clear() - call this when a size is not overdrawn any more */
void sched_debts_clear(struct sched_debts *debts, unsigned size);

#endif
