/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides whether a record is held, although the primary has not accepted it.
 * fabric/replica/epoch/intake.h has the primary's side.
 *
 * The primary accepts records in order, and cannot pass an open claim. If the
 * owner of that claim is suspended, the next epoch begins without the records
 * behind it. So a record is held only if all earlier ones are published, too.
 *
 * Ordering:
 *    [MARK]   the primary stores level_pos (release) before it frees a record
 *             -> this file loads a header, and then level_pos (acquire): if the
 *             level has not passed the record, the header was not overwritten
 */
#include "fabric/log/log.h"
#include "fabric/ring/private.h"
#include "rings/mpsc.h"
#include "rings/waiter.h"
#include "shm/barrier.h"

/* Looks at an open claim. A running producer needs less time to publish. */
#define LOOKS_MAX 100u

/* Returns the end of the record at @pos, or @pos if it is only claimed. */
static uint64_t end_of(const struct petal_mpsc *mpsc, uint64_t pos)
{
	struct petal_record *record = petal_mpsc_record(mpsc, pos);
	/* [FILL] The length of a published record can be read. */
	uint64_t commit = petal_load(&record->commit, PETAL_ACQUIRE(FILL));
	enum petal_record_state state = petal_record_state(commit);

	if (state != PETAL_RECORD_PUBLISHED && state != PETAL_RECORD_ABANDONED)
		return pos;
	return pos + petal_record_extent(petal_load(petal_record_length(record),
						    PETAL_RELAXED));
}

/*
 * Whether all records before @end_pos are published. The search goes on where
 * the last one has ended, which found_pos keeps: a producer never peeks.
 */
static bool all_are_published(struct petal_ring *ring, uint64_t end_pos)
{
	struct petal_u64 *mark = &ring->log.marks->level_pos[PETAL_LEVEL_LOCAL];
	struct petal_mpsc *mpsc = &ring->log.ring;
	uint64_t pos = mpsc->found_pos == PETAL_MPSC_NOWHERE ? 0
							     : mpsc->found_pos;
	unsigned looks = 0;

	while (pos < end_pos && looks < LOOKS_MAX) {
		uint64_t next = end_of(mpsc, pos), accepted;

		petal_fence(PETAL_ACQUIRE(MARK));
		accepted = petal_load(mark, PETAL_RELAXED);
		if (accepted > pos) {
			next = accepted;
		} else if (accepted == 0) {
			return false; /* the log begins at an unknown position */
		} else if (next == pos) {
			looks++;
			petal_waiter_pause();
		}
		pos = next;
	}
	mpsc->found_pos = pos;
	return pos >= end_pos;
}

bool ring_is_held(struct petal_ring *ring, uint64_t end_pos)
{
	if (!all_are_published(ring, end_pos))
		return false;
	petal_barrier_light();
	return petal_load(&ring->log.marks->is_paused, PETAL_RELAXED) == 0;
}
