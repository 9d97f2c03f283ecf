/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_BACKUP_PRUNE_H
#define PETAL_FABRIC_CLI_BACKUP_PRUNE_H

#include "fabric/cli/backup/chain.h"

/**
 * DOC: backup_prune - deletes the files that only old points need
 *
 *    [1][2 point][3 begins][4 point][5 point]      time is between 4 and 5
 *    '- deleted -'^------------- kept -------
 *
 * Always true: a restore to that time or a later one gives the same result as before. Nothing is
 * deleted unless all that the oldest such restore needs is intact. A damaged later file is
 * reported, but does not stop the work, or the folder would grow until that file is old enough.
 * Checked by tests/system/shard_backups.py (damaged), spill.py (overtaken) and backups.py
 * (decayed).
 *
 * The shards of a ring keep what their parts of that point need, and all are checked first.
 *
 * A pack goes if no kept point names it, and it is older than the kept files. So a mirror may run
 * meanwhile, whose newest packs have no point yet.
 *
 * Crash: the oldest file goes first, and the packs last. The next run deletes the rest.
 */

struct backup_pruned {
	uint64_t files, bytes; /* that were deleted */
	uint64_t time_ms; /* of the point for the given time; 0: there is none */
	char damage[BACKUP_WHY_BYTES]; /* a sentence about a kept file; or "" */
};

/* Return: 0, or -1 with a sentence. */
int backup_prune(const struct backup_chain *chain, uint64_t time_ms,
		 void (*progress)(uint64_t bytes),
		 struct backup_pruned *ret_pruned, char why[BACKUP_WHY_BYTES]);

#endif
