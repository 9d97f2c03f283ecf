/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_ADMIN_IMPORT_H
#define PETAL_FABRIC_REPLICA_ADMIN_IMPORT_H

#include "fabric/replica/core/state.h"

/**
 * DOC: import - give a new ring the log of a backup
 *
 *    created, "restoring"  -->  an epoch that begins with the log  -->  not "restoring"
 *
 * The ring is created empty, and no program can open it. Its primary follows itself, and copies the
 * backup's log in place of its own, like any recovered log
 * (fabric/protocol/replication/recovery.h). The epoch is higher than that of any record, so no
 * record changes. The log lies beyond the end of the empty one, so the backups get all of it, like
 * members that were away. When it is at disk2, the primary removes the mark from the registry.
 *
 * Histories do not age between the backup's point and the restore (petal_history_pause()).
 *
 * Always true: a ring without the mark has the whole log. Checked by tests/system/backups.py
 * (killed).
 *
 * After any other epoch, the mark stays, and the ring has to be created again.
 */

/* The point of a backup. The restore has given its packs to the primary before the log. */
struct daemon_import_point {
	uint64_t lost; /* packs that the backup lacks; the ring opens without them */
	uint64_t time_ms;   /* since 1970; 0: unknown */
	bool keeps_expired; /* the ring's clock goes on from that time */
};

/*
 * Does the next step, if it is due. Call it until the result is not 1.
 * @log: its data has the records from @trim_pos to @end, and is not trusted. It must stay valid
 *	until replica_import_end()
 *
 * Return: 0: the ring is whole; 1: not yet; -ESTALE: it has to be created again; -ENOSPC: a member
 * has no room for its packs; or -EINVAL.
 */
int replica_import_step(struct daemon_ring *ring, const struct petal_log *log,
			uint64_t trim_pos,
			const struct petal_record_cursor *end,
			struct daemon_import_point point, const char **ret_why);

/* Whether two disks have the log with which this primary began, and all but @lost of its packs. */
bool replica_import_is_durable(const struct daemon_ring *ring, uint64_t lost);

void replica_import_end(struct replica *d);

#endif
