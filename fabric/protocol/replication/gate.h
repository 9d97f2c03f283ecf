/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_REPLICATION_GATE_H
#define PETAL_FABRIC_PROTOCOL_REPLICATION_GATE_H

#include "fabric/log/log.h"

/**
 * DOC: gate - a backup holds a record as soon as the record has landed in its memory
 *
 * A primary that writes into a backup's memory by itself need not wait for the backup's CPU. It
 * only has to know that the backup will find the record if the primary is lost:
 *
 *    primary                           backup, when its primary is gone or a later epoch begins
 *    copy the record                   shut the gate
 *    check the copy                    fence
 *    fence                             scan to the end of the log
 *    read the gate: open, so held      seal the gate, and report that end
 *
 * The primary checks the copy and not its own record, which a producer can still overwrite. One
 * changed byte would end the scan, and hide all later records.
 *
 * Always true: a held record lies before the end that its backup reports (I4). Nothing that lands
 * behind a sealed gate becomes part of the log, until the same primary starts the backup again
 * (I8).
 * Checked by the invariant backup.fenced_log_stands_still, the model ring.pml, and the tests gate
 * and passive.
 *
 * Ordering:
 *    [GATE]    the primary copies, then loads the gate <-> the backup stores the gate, then scans:
 *              each has a fence in between. So the primary sees the shut gate, or the scan sees the
 *              record
 *
 * Crash: the kernel marks the log of a backup that dies (fabric/daemon/death.h), which shuts the
 * gate. A process that inherits the log scans it, unless the gate is sealed.
 */

enum petal_gate {
	PETAL_GATE_UNUSED,
	PETAL_GATE_OPEN,
	PETAL_GATE_SHUT, /* held records may lie behind the log's marked end */
	PETAL_GATE_SEALED, /* the marked end is final */
};

static inline void petal_gate_open(const struct petal_log *log)
{
	petal_store(&log->marks->gate, PETAL_GATE_OPEN, PETAL_RELAXED);
}

/** petal_gate_shut() - let no more records count. Return: whether the log needs a scan. */
static inline bool petal_gate_shut(const struct petal_log *log)
{
	if (petal_load(&log->marks->gate, PETAL_RELAXED) == PETAL_GATE_SEALED)
		return false;
	petal_store(&log->marks->gate, PETAL_GATE_SHUT, PETAL_RELAXED);
	/* [GATE] The scan comes after the store. */
	petal_fence(PETAL_SEQ_CST(GATE));
	return true;
}

/** petal_gate_seal() - note the end that the scan has found, as the final one */
void petal_gate_seal(struct petal_log *log,
		     const struct petal_record_cursor *end);

/** petal_gate_is_open() - whether a backup will find all that was copied into its log so far */
static inline bool petal_gate_is_open(const struct petal_log *log)
{
	/* [GATE] The loads come after the copy. */
	petal_fence(PETAL_SEQ_CST(GATE));
	return petal_load(&log->marks->gate, PETAL_RELAXED) ==
		       PETAL_GATE_OPEN &&
	       !petal_log_is_orphaned(log);
}

/**
 * petal_gate_check() - check the next record in the bytes that a backup has got
 * @bytes_left: from @bytes to the end of the data area, at most
 * @cursor: the end of the log before the record; it moves past a valid record
 *
 * The backup's scan and the primary's check of a copy both use this function.
 *
 * Return: 0; 1 if the record is not there, or not all of it; -PETAL_ECORRUPT.
 */
int petal_gate_check(const uint8_t *bytes, uint64_t bytes_left,
		     struct petal_record_cursor *cursor);

#endif
