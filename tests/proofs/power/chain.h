/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_PROOFS_POWER_CHAIN_H
#define PETAL_TESTS_PROOFS_POWER_CHAIN_H

#include <stdbool.h>
#include <stdint.h>

#include "fabric/journal/journal.h"

/**
 * DOC: chain - batches that a seed names, written and found again
 *
 * The seed alone says what is appended, in which order and with which bytes,
 * so that whoever has the seed can judge what a journal gives back. What was
 * acknowledged, and trimmed, is two counts: of the first batches.
 *
 * Always true:  trimmed <= acked <= next <= count.
 *
 * Who may run together: nothing; one thread, one chain.
 */

enum {
	CHAIN_BATCHES_MAX = 4096,
	CHAIN_RINGS = 3,
	CHAIN_DATA_BYTES = 1 << 18,
	/* A lap of the file is some 60 batches. */
	CHAIN_FILE_BYTES = 1 << 20,
	/* So many are kept when an older one is trimmed. */
	CHAIN_KEPT = 16,
};

struct chain {
	struct petal_journal_range batches[CHAIN_BATCHES_MAX];
	unsigned int count;
	unsigned int next;
	unsigned int acked;
	unsigned int trimmed;
	/** @refused: how many were reported with a status; none is acked. */
	unsigned int refused;
	struct petal_journal *journal;
	/** @told: after acked has grown, and before a trim that trimmed says */
	void (*told)(const struct chain *chain);
	/** @first: what the last replay gave back: from here to before @end. */
	unsigned int first;
	unsigned int end;
	const char *wrong;
};

/** chain_make() - a chain of which nothing is written */
void chain_make(struct chain *chain, uint64_t seed, unsigned int count);

/**
 * chain_open() - open the journal in @dir, replay it, and judge
 *
 * All from trimmed to acked must come back, whole and in order, and nothing
 * that the chain has not. The journal is left open if the answer is NULL.
 *
 * Return: NULL, or what is wrong; @ret_err says -PETAL_ECORRUPT and the like.
 */
const char *chain_open(struct chain *chain, const char *dir, bool direct,
		       int *ret_err);

/** chain_close() - the journal, if it is open */
void chain_close(struct chain *chain);

/**
 * chain_write() - append all before @end, and wait for what becomes of them
 *
 * Stops when one is refused. What is trimmed is CHAIN_KEPT behind.
 *
 * Return: 0; -EIO if the journal said what cannot be, like an end out of
 * order; else as petal_journal_append().
 */
int chain_write(struct chain *chain, unsigned int end);

#endif
