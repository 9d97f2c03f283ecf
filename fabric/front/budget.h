/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_BUDGET_H
#define PETAL_FABRIC_FRONT_BUDGET_H

#include <sys/queue.h>

#include "fabric/front/front.h"

/**
 * DOC: budget - one limit for the requests and answers that the front holds
 *
 * Each connection has an account. When half of the budget is used, a take gets only one message.
 * Above the budget, the front closes the connections with the largest accounts before it reads
 * again. So a client that does not read, or whose puts are stuck, harms only itself.
 *
 * Rejected: to stop reading. The acknowledgements that make room would wait behind the stuck puts.
 */

#define FRONT_BUDGET_BYTES ((size_t)256 << 20)

/* Set evict(), and zero the rest. Charge 0 before you free the account. */
struct front_account {
	/* Ends the connection, which then frees its memory soon. */
	void (*evict)(struct front_account *account);
	bool has_leases; /* other accounts go first, unless they are much smaller */
	bool is_evicted;
	size_t bytes;
	LIST_ENTRY(front_account) link; /* while it has bytes */
};

struct front_budget {
	LIST_HEAD(, front_account) accounts; /* the newest first */
	size_t bytes, evicted_bytes;
	size_t peak_bytes;  /* since memory was last returned to the kernel */
	size_t freed_bytes; /* by evicted accounts, since then */
	struct front_task enforce;
};

/* Sets the size of an account. Evictions follow in a task. */
void front_charge(struct front *front, struct front_account *account,
		  size_t bytes);
/* The sum of all accounts. */
size_t front_charged(const struct front *front);

static inline bool front_is_tight(const struct front *front)
{
	return front_charged(front) > FRONT_BUDGET_BYTES / 2;
}

#endif
