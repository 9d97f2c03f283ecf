/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/sched/debts.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "actors/sched/tables/slab.h"
#include "shm/invariant.h"

/* The places of a size, in this order. Copies have one more for each thread. */
#define ANSWERS 8u
#define OTHERS 4u
#define COPIES 3u

#define GROWTH_BYTES (UINT64_C(1) << 20)
#define KEPT_BYTES (UINT64_C(1) << 20)
/* A shorter letter counts as this long, so that the budgets fit into the list. */
#define WEIGHT_MIN_BYTES 1024u
#define DEBTS_MAX 4096u
#define WAITS_MAX 16u /* of one chain */

struct sched_chain {
	uint64_t bytes; /* the weights of its letters; 0: its place is free */
	uint64_t place_bytes; /* the weight of a letter of its place's size */
	unsigned waits;       /* its debts without a letter */
	bool is_for_copies;
	bool is_fixed; /* nobody leads it */
	bool is_led;   /* by the actor that mark_led() has looked for */
};

static uint64_t bytes_of(unsigned size)
{
	return (uint64_t)PETAL_SLAB_BLOCK_BYTES_MIN << size;
}

static uint64_t weight_of(unsigned size)
{
	return MAX(bytes_of(size), WEIGHT_MIN_BYTES);
}

static uint64_t growth_of(const struct sched_chain *chain)
{
	return chain->bytes - MIN(chain->bytes, chain->place_bytes);
}

int sched_debts_open(unsigned threads, struct sched_debts *ret_debts)
{
	const unsigned places = ANSWERS + OTHERS + COPIES + threads;
	const size_t chains = (size_t)places * PETAL_SLAB_SIZES;
	struct sched_debts debts = {
		.chains = calloc(chains + 1, sizeof(*debts.chains)),
		.list = calloc(DEBTS_MAX, sizeof(*debts.list)),
		.places = places,
	};

	if (debts.chains == NULL || debts.list == NULL) {
		sched_debts_close(&debts);
		return -ENOMEM;
	}
	for (size_t i = 0; i < chains; i++) {
		debts.chains[i].place_bytes = weight_of((unsigned)(i / places));
		debts.chains[i].is_for_copies = i % places >= ANSWERS + OTHERS;
		debts.chains[i].is_fixed = i % places >= ANSWERS / 2 &&
					   i % places < ANSWERS;
	}
	debts.kept = &debts.chains[chains];
	*debts.kept = (struct sched_chain){ .place_bytes = KEPT_BYTES,
					    .is_fixed = true };
	*ret_debts = debts;
	return 0;
}

void sched_debts_close(struct sched_debts *debts)
{
	free(debts->list);
	free(debts->chains);
}

static void mark_led(struct sched_debts *debts, const void *actor)
{
	for (unsigned i = 0; i < debts->count; i++)
		debts->list[i].chain->is_led = false;
	for (unsigned i = 0; i < debts->count; i++) {
		const struct sched_debt *debt = &debts->list[i];

		if (debt->receiver == NULL || debt->chain->is_fixed)
			continue;
		if (debt->receiver == actor || debt->letter != NULL)
			debt->chain->is_led = debt->receiver == actor;
	}
}

static struct sched_chain *find_led(struct sched_debts *debts,
				    const void *actor, unsigned size)
{
	const uint64_t growth_bytes = debts->growth_bytes + weight_of(size);
	struct sched_chain *found = NULL;
	uint64_t longest = 0;

	mark_led(debts, actor);
	for (unsigned i = 0; i < debts->count; i++) {
		struct sched_chain *chain = debts->list[i].chain;

		longest = MAX(longest, growth_of(chain));
		if (chain->is_led &&
		    (found == NULL || growth_of(chain) > growth_of(found)))
			found = chain;
	}
	if (found == NULL || growth_bytes <= GROWTH_BYTES)
		return found;
	return growth_of(found) == longest && growth_bytes <= 2 * GROWTH_BYTES
		       ? found
		       : NULL;
}

static struct sched_chain *find_free(const struct sched_debts *debts,
				     unsigned size, unsigned from, unsigned to)
{
	struct sched_chain *chains =
		&debts->chains[(size_t)size * debts->places];

	for (unsigned i = from; i < to; i++)
		if (chains[i].bytes == 0)
			return &chains[i];
	return NULL;
}

/* Removes a pledge that cannot pay. Returns its chain if it is borrowed, and not pledged. */
static struct sched_chain *check_pledge(const struct sched_debts *debts,
					struct sched_debt *debt)
{
	struct sched_chain *chain = NULL;

	for (unsigned i = 0; debt->pledge != NULL && i < debts->count; i++) {
		if (debts->list[i].letter == debt->pledge)
			chain = debts->list[i].chain;
		if (debts->list[i].pledge == debt->pledge) {
			debt->pledge = NULL;
			return NULL;
		}
	}
	if (chain != NULL)
		debt->pledge = NULL;
	return chain;
}

/* The other places must come free, so nothing that may wait for long takes them over. */
static bool may_take_over(const struct sched_debts *debts,
			  const struct sched_chain *chain)
{
	return chain == debts->kept ||
	       (!chain->is_for_copies && !chain->is_fixed);
}

bool sched_debts_allow(struct sched_debts *debts, const void *sender,
		       struct sched_debt *debt)
{
	const void *handled = debt->pledge;
	struct sched_chain *before = check_pledge(debts, debt), *chain = NULL;

	if (debt->is_message)
		chain = find_led(debts, sender, debt->size);
	else if (debts->kept->bytes + weight_of(debt->size) <= KEPT_BYTES)
		chain = debts->kept;
	if (chain == NULL && debt->pledge != NULL)
		chain = find_free(debts, debt->size, ANSWERS + OTHERS,
				  debts->places);
	if (chain == NULL && debt->is_answer)
		chain = find_free(debts, debt->size, 0, ANSWERS);
	if (chain == NULL && debt->is_message)
		chain = find_free(debts, debt->size, ANSWERS, ANSWERS + OTHERS);
	if (chain == NULL && before != NULL && may_take_over(debts, before)) {
		chain = before;
		debt->pledge = handled;
	}
	debt->chain = chain;
	return chain != NULL && debts->count < DEBTS_MAX;
}

/* @sign: 1, or UINT64_MAX to take the debt away */
static void count_debt(struct sched_debts *debts, const struct sched_debt *debt,
		       uint64_t sign)
{
	struct sched_chain *chain = debt->chain;

	if (debt->letter == NULL) {
		chain->waits += (unsigned)sign;
		return;
	}
	debts->bytes += sign * bytes_of(debt->size);
	debts->growth_bytes -= growth_of(chain);
	chain->bytes += sign * weight_of(debt->size);
	debts->growth_bytes += growth_of(chain);
}

void sched_debts_add(struct sched_debts *debts, const struct sched_debt *debt)
{
	PETAL_INVARIANT("debts.list_has_room", debts->count < DEBTS_MAX);
	debts->list[debts->count++] = *debt;
	count_debt(debts, debt, 1);
}

static void remove_at(struct sched_debts *debts, unsigned i)
{
	count_debt(debts, &debts->list[i], UINT64_MAX);
	debts->count--;
	memmove(&debts->list[i], &debts->list[i + 1],
		(debts->count - i) * sizeof(*debts->list));
}

/* An actor that still waits says so again in its next try. */
static void end_waits(struct sched_debts *debts,
		      const struct sched_chain *chain, unsigned from)
{
	for (unsigned i = debts->count; chain->waits > 0 && i-- > from;)
		if (debts->list[i].chain == chain &&
		    debts->list[i].letter == NULL)
			remove_at(debts, i);
}

static void end_debt(struct sched_debts *debts, unsigned i)
{
	const struct sched_chain *chain = debts->list[i].chain;

	remove_at(debts, i);
	end_waits(debts, chain, i);
}

void sched_debts_wait(struct sched_debts *debts, const void *sender,
		      const void *receiver)
{
	struct sched_chain *chain = find_led(debts, sender, 0);

	if (chain == NULL)
		return;
	mark_led(debts, receiver);
	if (chain->is_led)
		return;
	if (chain->waits == WAITS_MAX || debts->count == DEBTS_MAX)
		end_waits(debts, chain, 0);
	if (debts->count < DEBTS_MAX)
		sched_debts_add(debts,
				&(struct sched_debt){ .receiver = receiver,
						      .chain = chain });
}

void sched_debts_pass(struct sched_debts *debts, const void *letter,
		      const void *receiver)
{
	for (unsigned i = 0; i < debts->count; i++)
		if (debts->list[i].letter == letter)
			debts->list[i].receiver = receiver;
}

/* A pledge that is borrowed ends its own debt, and not that of its copy. */
void sched_debts_repay(struct sched_debts *debts, const void *letter)
{
	unsigned found = debts->count;

	for (unsigned i = debts->count; i-- > 0;) {
		struct sched_debt *debt = &debts->list[i];

		if (debt->letter == letter || debt->pledge == letter) {
			debt->pledge = NULL;
			found = i;
		}
	}
	if (found < debts->count)
		end_debt(debts, found);
}

void sched_debts_clear(struct sched_debts *debts, unsigned size)
{
	for (unsigned i = debts->count; i-- > 0;)
		if (debts->list[i].letter != NULL &&
		    debts->list[i].size == size)
			end_debt(debts, i);
}
