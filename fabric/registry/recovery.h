/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REGISTRY_RECOVERY_H
#define PETAL_FABRIC_REGISTRY_RECOVERY_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

/**
 * DOC: registry_recovery - tells apart the histories before and after a forced vote
 *
 * After petal_registry_begin(), the registry may continue without committed changes that only
 * absent members have. If such a member returns, the same revision means two different things:
 *
 *    the member that was given up    [1][2][3][4]
 *    the others                      [1][2][recovery][4'][5']
 *
 * The forced voter raises the high bits of its term, the era, by a random amount. So the two logs
 * share no later term, and each leader that relies on this voter learns of the recovery from Raft
 * itself. That leader adds it to REGISTRY_RECOVERY_KEY before it accepts any other change.
 *
 * Always true: in one history, each member that has reached the revision of a recovery has that
 * recovery. So a member that is only behind is never refused.
 * Checked by tests/unit/fabric/registry_recovery_test.c and tests/system/given_up.sh.
 *
 * A member that starts cannot tell which of its last entries were committed, and its node may have
 * acted on all of them. So its whole log counts, until a leader shows that it has those changes, or
 * that they were never committed. Rejected: a flushed note of each applied revision, which would
 * add a flush to each failover.
 *
 * Limit: a fork is forgotten after REGISTRY_RECOVERIES further recoveries. The record is delayed
 * while there is no room for another key.
 */

#define REGISTRY_RECOVERY_KEY "registry/recoveries"
#define REGISTRY_RECOVERIES 6u
#define REGISTRY_ERA_TERMS (UINT64_C(1) << 24)
struct registry_recovery {
	uint64_t revision; /* of the change that recorded it; 0: this entry is unused */
	uint32_t era;
	uint32_t nonce;
};

/* The value of the key, in the machine's byte order. The newest entry comes first. */
struct registry_recoveries {
	struct registry_recovery at[REGISTRY_RECOVERIES];
};

/* Whether a member at @revision should have one of @others, and lacks it in its @own. */
static inline bool
registry_recoveries_exclude(const struct registry_recoveries *others,
			    const struct registry_recoveries *own,
			    uint64_t revision)
{
	for (unsigned i = 0; i < REGISTRY_RECOVERIES; i++) {
		const struct registry_recovery *one = &others->at[i];
		bool is_missing =
			one->revision != 0 && one->revision <= revision &&
			one->revision >=
				own->at[REGISTRY_RECOVERIES - 1].revision;

		for (unsigned k = 0; is_missing && k < REGISTRY_RECOVERIES; k++)
			is_missing = memcmp(one, &own->at[k], sizeof(*one)) !=
				     0;
		if (is_missing)
			return true;
	}
	return false;
}

/* How far a copy of the registry has come, and by which way. */
struct registry_history {
	uint64_t revision;
	struct registry_recoveries recoveries;
};

/* Whether neither history continues the other one. */
static inline bool registry_history_diverges(const struct registry_history *a,
					     const struct registry_history *b)
{
	return registry_recoveries_exclude(&a->recoveries, &b->recoveries,
					   b->revision) ||
	       registry_recoveries_exclude(&b->recoveries, &a->recoveries,
					   a->revision);
}

#endif
