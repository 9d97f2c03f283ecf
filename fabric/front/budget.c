/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/budget.h"

#include <malloc.h>

#include "fabric/front/front_private.h"

/* So much memory of evicted accounts counts as free already. */
#define EVICTED_MAX (FRONT_BUDGET_BYTES / 8)
/* An account of this size is never evicted just because others are slow to free their memory. */
#define SMALL_BYTES 65536u
#define TRIM_BYTES (FRONT_BUDGET_BYTES / 4)

static size_t weight_of(const struct front_account *account)
{
	return account->has_leases ? account->bytes / 8 : account->bytes;
}

static struct front_account *choose_victim(const struct front_budget *budget)
{
	bool is_over = budget->bytes - budget->evicted_bytes >
		       FRONT_BUDGET_BYTES;
	struct front_account *victim = NULL;

	if (!is_over && budget->bytes <= FRONT_BUDGET_BYTES + EVICTED_MAX)
		return NULL;
	for (struct front_account *one = LIST_FIRST(&budget->accounts); one;
	     one = LIST_NEXT(one, link)) {
		if (!one->is_evicted && (is_over || one->bytes > SMALL_BYTES) &&
		    (!victim || weight_of(one) >= weight_of(victim)))
			victim = one;
	}
	return victim;
}

static bool should_trim(const struct front_budget *budget)
{
	return budget->freed_bytes > TRIM_BYTES / 8 ||
	       (budget->peak_bytes > TRIM_BYTES &&
		budget->bytes < TRIM_BYTES / 16);
}

/* The tasks of the victims get a turn to free their memory before any further eviction. */
static void enforce(struct front_task *task)
{
	struct front *front = FRONT_OF(task, struct front, budget.enforce);
	struct front_budget *budget = &front->budget;
	struct front_account *victim;

	while ((victim = choose_victim(budget)) != NULL) {
		victim->is_evicted = true;
		budget->evicted_bytes += victim->bytes;
		front_count(front->counts, FRONT_EVICTED, 1);
		victim->evict(victim);
		if (budget->bytes - budget->evicted_bytes <=
		    FRONT_BUDGET_BYTES) {
			front_soon(front, task);
			return;
		}
	}
	if (should_trim(budget)) {
		budget->peak_bytes = budget->bytes;
		budget->freed_bytes = 0;
#ifdef __GLIBC__
		malloc_trim(0);
#endif
	}
}

void front_charge(struct front *front, struct front_account *account,
		  size_t bytes)
{
	struct front_budget *budget = &front->budget;

	if (bytes == account->bytes)
		return;
	if (account->bytes == 0)
		LIST_INSERT_HEAD(&budget->accounts, account, link);
	else if (bytes == 0)
		LIST_REMOVE(account, link);
	budget->bytes = budget->bytes - account->bytes + bytes;
	if (account->is_evicted)
		budget->evicted_bytes =
			budget->evicted_bytes - account->bytes + bytes;
	front_count(front->counts, FRONT_BUFFERED,
		    (int64_t)bytes - (int64_t)account->bytes);
	if (account->is_evicted && bytes < account->bytes)
		budget->freed_bytes += account->bytes - bytes;
	account->bytes = bytes;
	if (budget->bytes > budget->peak_bytes)
		budget->peak_bytes = budget->bytes;
	if (budget->bytes > FRONT_BUDGET_BYTES || should_trim(budget)) {
		budget->enforce.run = enforce;
		front_soon(front, &budget->enforce);
	}
}

size_t front_charged(const struct front *front)
{
	return front->budget.bytes;
}
