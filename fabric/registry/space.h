/* SPDX-License-Identifier: Apache-2.0 */
/**
 * DOC: registry_space - borrows from the disk reserve for the files that C-Raft creates
 *
 * C-Raft keeps three open segments, and allocates them in the background. It closes one when it is
 * full, and at a snapshot or a truncation. The next write then makes it allocate another.
 *
 * Loans do not add up, so each covers all files that C-Raft may still create for its requests so
 * far. The writes in flight count as one new segment. Other programs may take lent space, so a
 * write borrows only if it may allocate a segment.
 *
 * Threads: the loop. Call each function before the registry counts the request as in progress.
 */
#ifndef PETAL_FABRIC_REGISTRY_SPACE_H
#define PETAL_FABRIC_REGISTRY_SPACE_H

#include <raft.h>

#include "fabric/config/reserve.h"

struct petal_registry;

struct registry_space {
	unsigned segments; /* the open ones that C-Raft wants */
	unsigned closing;  /* by the snapshot and truncations in progress */
	bool may_allocate; /* at the next write */
	uint64_t written_bytes; /* since the last snapshot or truncation, at most */
	uint64_t start_bytes; /* the node's other files, until the first write */
	uint64_t snapshot_bytes; /* of the snapshot in progress */
	struct petal_reserve_loan snapshot_loan;
};

#pragma GCC visibility push(hidden)

/* C-Raft has loaded its log. */
void registry_space_start(struct petal_registry *registry);
void registry_space_append(struct petal_registry *registry,
			   const struct raft_entry entries[], unsigned n);
void registry_space_truncate(struct petal_registry *registry);
void registry_space_snapshot(struct petal_registry *registry, uint64_t bytes);
void registry_space_snapshot_done(struct petal_registry *registry);

#pragma GCC visibility pop

#endif
