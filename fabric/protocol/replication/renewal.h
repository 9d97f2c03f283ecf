/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_REPLICATION_RENEWAL_H
#define PETAL_FABRIC_PROTOCOL_REPLICATION_RENEWAL_H

#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: renewal - journal a log again, as a new run
 *
 * A disk that has hung may lack records that the ring has trimmed, and a new epoch may leave the
 * journal's run behind. So the rest of the log, from its trim to its end, is written once more. It
 * becomes a run of its own (fabric/protocol/replication/runs.h). Until that run is complete, the
 * previous run speaks for this disk, and D does not move. petald checks each record of the new run
 * first, so damaged memory never replaces a good run (fabric/replica/storage/disks.c).
 *
 * Always true: memory that has yet to be journaled again is not overwritten,
 * although this disk has its records, and they may be done.
 * Checked by the invariants renewal.primary_keeps_its_memory and renewal.backup_keeps_its_memory.
 *
 * The functions do no I/O. Threads: one. If all is zero, no renewal goes on.
 */

struct petal_renewal {
	uint64_t done_pos; /* the new run is on disk up to here */
	/* The new run is complete from here on; 0: no renewal goes on. */
	uint64_t end_pos;
};

static inline bool petal_renewal_goes_on(const struct petal_renewal *r)
{
	return r->end_pos != 0;
}

/**
 * petal_renewal_begin() - begin a renewal; no batch may be in flight
 * @from_pos: the first record that is left, where the next batch begins
 * @end_pos: the present end of the log
 */
static inline void petal_renewal_begin(struct petal_renewal *r,
				       uint64_t from_pos, uint64_t end_pos)
{
	*r = (struct petal_renewal){ .done_pos = from_pos, .end_pos = end_pos };
}

/**
 * petal_renewal_resume() - continue a renewal in a new epoch
 * @journaled_pos: the end of what the journal was given, where the next batch
 *	begins
 * @disk_pos: D; it is larger than @journaled_pos if a renewal was going on
 * @end_pos: the end of the log
 */
static inline void petal_renewal_resume(struct petal_renewal *r,
					uint64_t journaled_pos,
					uint64_t disk_pos, uint64_t end_pos)
{
	*r = (struct petal_renewal){ 0 };
	if (journaled_pos < disk_pos)
		petal_renewal_begin(r, journaled_pos, end_pos);
}

/**
 * petal_renewal_journaled() - note that a batch is on disk
 *
 * Return: the new D; 0 while only the previous run counts.
 */
static inline uint64_t petal_renewal_journaled(struct petal_renewal *r,
					       uint64_t end_pos)
{
	if (r->end_pos == 0)
		return end_pos;
	r->done_pos = end_pos;
	if (end_pos < r->end_pos)
		return 0;
	*r = (struct petal_renewal){ 0 };
	return end_pos;
}

/**
 * petal_renewal_read_pos() - where the journal may still read
 * @disk_pos: D
 *
 * Return: a position. The journal reads nothing before it any more.
 */
static inline uint64_t petal_renewal_read_pos(const struct petal_renewal *r,
					      uint64_t disk_pos)
{
	return r->end_pos != 0 ? r->done_pos : disk_pos;
}

#endif
