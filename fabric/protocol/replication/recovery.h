/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_REPLICATION_RECOVERY_H
#define PETAL_FABRIC_PROTOCOL_REPLICATION_RECOVERY_H

#include <stdbool.h>
#include <stdint.h>

#include "fabric/log/log.h"
#include "fabric/log/delivery_state.h"
#include "fabric/log/sessions.h"

/**
 * DOC: recovery - take over a member's log into the memory of the next epoch
 *
 *    the log of epoch e                     new memory, for epoch e + 1
 *    ..done..[base ...... kept ....... end)
 *                 | copied record by record, to the same positions
 *                 v
 *            [base ...... kept ....... end) EPOCH_START(e + 1) ...
 *
 * Each epoch has memory of its own. So a deposed primary may go on writing, and
 * nobody reads what it writes (I8). The kept records are copied, with their lsn
 * and epoch, and the chain of checksums continues through the change (I3, I6).
 * The journal continues, too, and does not write again what it has.
 *
 * The new memory may have another size. Sizes are powers of two, so a larger
 * ring has a place for each record. A smaller ring may not have one: see
 * petal_recovery_fits().
 *
 * Local producers can write to the old log at any time, so its bytes are not
 * trusted. Each record is copied first, and then checked in the copy.
 *
 * Threads: one.
 */

struct petal_recovery {
	const struct petal_log *log;     /* NULL: nothing is left */
	struct petal_record_cursor base; /* everything before it is done */
	struct petal_record_cursor end;  /* M */
	/* The journal was given everything before it. */
	struct petal_record_cursor journaled_to;
	uint64_t disk_pos;  /* D */
	bool journal_busy;  /* a batch of the old log is in flight */
	bool journal_stale; /* that batch does not count for what is left */
	bool journal_frozen;
	bool exact; /* sessions has the records up to end, and no others */
	bool is_ahead; /* sessions is that of a primary, and may have records beyond end */
	const struct petal_sessions *sessions;
	struct petal_memo_clock clock;
	uint64_t age_ns; /* of a log from a backup, for petal_history_pause(); else 0 */
	uint64_t parent; /* the id of the shard whose log a new shard copies; else 0 */
};

/**
 * petal_recovery_begin() - find where the kept records begin
 * @recovery: the caller sets log, end and journaled_to. The function sets base.
 *	If journaled_to is before base, it becomes base
 *	(fabric/protocol/replication/runs.h).
 * @trim_pos: everything before it is done; a record starts there, or the log
 *	ends
 *
 * Return: 0; -PETAL_ECORRUPT if no valid record starts there.
 */
int petal_recovery_begin(struct petal_recovery *recovery, uint64_t trim_pos);

/**
 * petal_recovery_sessions() - the table of sessions with which an epoch may begin
 *
 * The table may lack records, but it has none that the log lacks.
 */
void petal_recovery_sessions(const struct petal_recovery *recovery,
			     struct petal_sessions *ret_sessions);

/**
 * petal_recovery_check() - check every kept record
 * @ret_bad_lsn: the first one that is damaged; may be NULL
 *
 * Return: 0, or -PETAL_ECORRUPT.
 */
int petal_recovery_check(const struct petal_recovery *recovery,
			 uint64_t *ret_bad_lsn);

/**
 * petal_recovery_anew() - journal this log again from its beginning
 *
 * Earlier batches do not count any more, and neither does the one in flight.
 * Call this if the log has changed after the journal read it.
 */
void petal_recovery_anew(struct petal_recovery *recovery);

/**
 * petal_recovery_cut() - discard what is beyond the end of its epoch (I9)
 * @sealed: where the older epochs end, by the registry
 *
 * A shorter log does not change. If the log has another record at that place,
 * it differs from the common log in earlier records, too, so all of it is
 * discarded.
 */
void petal_recovery_cut(struct petal_recovery *recovery,
			const struct petal_record_cursor *sealed);

/**
 * petal_recovery_span_max() - how long the kept log may be when a ring shrinks
 * @bytes: the smaller size
 *
 * New work stops there, too. The rest of the ring lets takers finish the
 * messages (fabric/log/backpressure.h).
 */
static inline uint64_t petal_recovery_span_max(uint64_t bytes)
{
	return bytes / 8 * 3;
}

/**
 * petal_recovery_extent_max() - how long a kept record may be when a ring shrinks
 * @bytes: the smaller size
 *
 * A record may take a quarter of a ring. A message needs some more bytes when it
 * is carried, passed on or given up.
 */
static inline uint64_t petal_recovery_extent_max(uint64_t bytes)
{
	return bytes / 4 - 512;
}

/**
 * petal_recovery_misfit() - find the last record that a smaller ring cannot have
 * @from_pos: a record begins there
 * @bytes: the smaller size
 *
 * Such a record is too long, or would cross the end of the smaller memory.
 *
 * Return: the end of that record; 0: all records before @end_pos fit.
 */
uint64_t petal_recovery_misfit(const struct petal_log *log, uint64_t from_pos,
			       uint64_t end_pos, uint64_t bytes);

/**
 * petal_recovery_fits() - whether a ring of @bytes can go on with the kept records
 */
bool petal_recovery_fits(const struct petal_recovery *recovery, uint64_t bytes);

/**
 * petal_recovery_copy() - copy the kept records into a new log
 * @to: an empty log that starts at base.pos
 *
 * Return: 0; -PETAL_ECORRUPT, and @to is of no use.
 */
int petal_recovery_copy(const struct petal_recovery *recovery,
			struct petal_log *to);

#endif
