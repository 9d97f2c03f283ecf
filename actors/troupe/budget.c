/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A share of the requests follows the load, which a number for each second would not. A service
 * with very few requests may never earn a whole retry.
 */
#include "actors/budget.h"

#include <errno.h>

#include "shm/invariant.h"

int petal_budget_init(struct petal_budget *budget, uint32_t share,
		      uint32_t burst)
{
	if (share > PETAL_BUDGET_RETRY || burst == 0 ||
	    burst > PETAL_BUDGET_BURST_MAX)
		return -EINVAL;
	budget->share = share;
	budget->most = burst * PETAL_BUDGET_RETRY;
	budget->saved = budget->most;
	return 0;
}

void petal_budget_earn(struct petal_budget *budget)
{
	uint32_t room = budget->most - budget->saved;

	budget->saved += budget->share < room ? budget->share : room;
	PETAL_INVARIANT("budget.saves_at_most_a_burst",
			budget->saved <= budget->most);
}

bool petal_budget_spend(struct petal_budget *budget)
{
	if (budget->saved < PETAL_BUDGET_RETRY)
		return false;
	budget->saved -= PETAL_BUDGET_RETRY;
	return true;
}
