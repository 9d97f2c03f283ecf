/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_CHECKSUMS_H
#define PETAL_FABRIC_REPLICA_STORAGE_CHECKSUMS_H

#include "fabric/journal/journal.h"
#include "fabric/log/log.h"

/**
 * DOC: checksums - the checksums that the journal need not compute again
 *
 * A member has checked the payload of each record that it has accepted. So the journal derives the
 * checksum of a batch from those of its long payloads, and reads only the bytes between them. If
 * such a payload is damaged in memory later, it matches neither checksum.
 */

/* Reading a shorter payload is as fast as combining its checksum. */
#define DAEMON_SUMS_LEAST_BYTES (UINT32_C(16) << 10)
#define DAEMON_SUMS_MAX (PETAL_LOG_BATCH_BYTES / DAEMON_SUMS_LEAST_BYTES)

/**
 * replica_checksums_find() - list the long payloads of the accepted records from @pos to @end_pos
 *
 * Other processes can change the memory, so a record counts only if its header is intact.
 *
 * Return: the number of entries in @ret_sums.
 */
unsigned
replica_checksums_find(const struct petal_log *log, uint64_t pos,
		       uint64_t end_pos,
		       struct petal_journal_sum ret_sums[DAEMON_SUMS_MAX]);

#endif
