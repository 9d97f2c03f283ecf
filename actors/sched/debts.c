/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/sched/debts.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "actors/sched/slab.h"

/* By rule 2: for any letter, and for those that repay. Each thread adds one to the second. */
#define FEW 4u
#define FEW_REPAYING 8u
/* Rule 1 adds this many of the longest letters. Shorter ones go deeper, up to DEBTS_MAX. */
#define DEPTH 14u
#define DEBTS_MAX 4096u
/* A request also needs a letter for its timeout, and one for an alarm. */
#define KEPT_EACH 2u

int sched_debts_open(unsigned threads, struct sched_debts *ret_debts)
{
	struct sched_debt *stack = calloc(DEBTS_MAX, sizeof(*stack));

	if (stack == NULL)
		return -ENOMEM;
	*ret_debts = (struct sched_debts){
		.stack = stack,
		.threads = threads,
		.most_bytes =
			2 * PETAL_SLAB_BYTES * (FEW_REPAYING + threads + DEPTH),
	};
	return 0;
}

void sched_debts_close(struct sched_debts *debts)
{
	free(debts->stack);
}

bool sched_debts_favour(const struct sched_debts *debts, const void *actor)
{
	for (unsigned i = debts->count; i-- > 0;)
		if (debts->stack[i].receiver != NULL)
			return debts->stack[i].receiver == actor;
	return false;
}

/* The part of most_bytes that a debt takes. */
static uint64_t weight_of(const struct sched_debts *debts,
			  const struct sched_debt *debt)
{
	uint64_t bytes = (uint64_t)PETAL_SLAB_BLOCK_BYTES_MIN << debt->size;
	uint64_t least = debts->most_bytes / DEBTS_MAX;

	return bytes > least ? bytes : least;
}

bool sched_debts_allow(const struct sched_debts *debts,
		       const struct sched_debt *debt, bool repays)
{
	bool is_favoured = sched_debts_favour(debts, debt->sender);
	bool is_kept = debt->receiver == NULL;
	unsigned few = repays ? FEW_REPAYING + debts->threads : FEW;
	unsigned count = 0, own = 0;
	uint64_t all = weight_of(debts, debt), alike = all;

	for (unsigned i = 0; i < debts->count; i++) {
		const struct sched_debt *other = &debts->stack[i];

		all += weight_of(debts, other);
		if ((other->receiver == NULL) != is_kept)
			continue;
		alike += weight_of(debts, other);
		count++;
		own += other->sender == debt->sender &&
		       other->receiver == debt->receiver;
		if (!is_favoured &&
		    (count == few || own == (is_kept ? KEPT_EACH : 1)))
			return false;
	}
	return all <= debts->most_bytes &&
	       (!is_kept || alike <= debts->most_bytes / 2);
}

void sched_debts_add(struct sched_debts *debts, const struct sched_debt *debt)
{
	debts->stack[debts->count++] = *debt;
}

void sched_debts_pass(struct sched_debts *debts, const void *letter,
		      const void *receiver)
{
	for (unsigned i = 0; i < debts->count; i++)
		if (debts->stack[i].letter == letter)
			debts->stack[i].receiver = receiver;
}

static void end_debt(struct sched_debts *debts, unsigned i)
{
	debts->count--;
	memmove(&debts->stack[i], &debts->stack[i + 1],
		(debts->count - i) * sizeof(*debts->stack));
}

void sched_debts_repay(struct sched_debts *debts, unsigned size,
		       const void *letter)
{
	unsigned found = debts->count;

	for (unsigned i = 0; i < debts->count; i++) {
		if (debts->stack[i].size == size)
			found = i;
		if (debts->stack[i].letter == letter)
			break;
	}
	if (found < debts->count)
		end_debt(debts, found);
}

void sched_debts_clear(struct sched_debts *debts, unsigned size)
{
	for (unsigned i = debts->count; i-- > 0;)
		if (debts->stack[i].size == size)
			end_debt(debts, i);
}
