/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/storage/hang.h"

#include <inttypes.h>

#include "fabric/protocol/replication/pace.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slots.h"
#include "shm/clock.h"

/*
 * The loop looks at least once a second. After a longer gap petald was
 * suspended, and so were the threads that write.
 */
#define GAP_NS_MAX PETAL_MS(1200)

/* A long batch leaves a long gap at the end of the journal's file. */
static uint64_t batch_bytes_max(const struct replica *d)
{
	struct petal_journal_stats stats;

	d->world.journal.stats(d->journal, &stats);
	return stats.capacity_bytes / 16;
}

static void measure(struct replica *d)
{
	struct daemon_hang *h = &d->hang;
	uint64_t gap_ns = d->now_ns - h->look_ns, ended_bytes;
	bool journal_waits =
		d->world.journal.progress(d->journal, &ended_bytes);
	bool promise_waits = d->world.files.promise_waits(d);

	if (gap_ns > GAP_NS_MAX)
		gap_ns = GAP_NS_MAX;
	if (h->batch_bytes == 0) {
		h->batch_bytes = PETAL_PACE_BYTES_FIRST;
		h->piece_bytes = PETAL_PACE_BYTES_MIN;
	}
	if (h->journal_waits)
		h->journal_wait_ns += gap_ns;
	if (ended_bytes != h->ended_bytes) {
		h->batch_bytes = petal_pace_next(h->batch_bytes,
						 ended_bytes - h->ended_bytes,
						 h->journal_wait_ns);
		h->journal_wait_ns = 0;
	}
	if (h->batch_bytes > batch_bytes_max(d))
		h->batch_bytes = batch_bytes_max(d);
	h->promise_wait_ns = promise_waits && h->promise_waits
				     ? h->promise_wait_ns + gap_ns
				     : 0;
	h->journal_waits = journal_waits;
	h->promise_waits = promise_waits;
	h->ended_bytes = ended_bytes;
	h->look_ns = d->now_ns;
}

static uint64_t wait_ns(const struct daemon_hang *h)
{
	return h->journal_wait_ns > h->promise_wait_ns ? h->journal_wait_ns
						       : h->promise_wait_ns;
}

static void say_change(struct replica *d)
{
	struct petal_journal_bases_stats bases;
	struct daemon_hang *h = &d->hang;

	if (!h->is_hung) {
		replica_say(d, DAEMON_NOTICE,
			    "the disk of '%.900s' answers again after %" PRIu64
			    " s",
			    d->config.dir,
			    (d->now_ns - h->since_ns) / PETAL_S(1));
		return;
	}
	h->since_ns = d->now_ns - wait_ns(h);
	d->world.journal.bases_stats(d->journal, &bases);
	replica_say(d, DAEMON_ERROR,
		    "the disk of '%.900s' %s: no write has ended for %" PRIu64
		    " s, so the rings go on without it, and level disk3 waits",
		    d->config.dir, bases.is_refused ? "is full" : "hangs",
		    wait_ns(h) / PETAL_S(1));
}

/* Whether no write has returned an error. */
static bool is_sound(const struct replica *d)
{
	struct petal_journal_stats stats;

	d->world.journal.stats(d->journal, &stats);
	return !stats.frozen && d->promise.failed == 0;
}

bool replica_hang_yields(const struct replica *d,
			 const struct daemon_ring *ring)
{
	return d->now_ns < d->hang.awaited_ns &&
	       d->now_ns >= ring->awaited_ns &&
	       d->hang.piece_bytes < d->hang.batch_bytes;
}

static uint64_t limit_batch(const struct replica *d, struct daemon_ring *ring)
{
	ring->yields = replica_hang_yields(d, ring);
	return ring->yields ? d->hang.piece_bytes : d->hang.batch_bytes;
}

static void tell_primary(const struct replica *d, struct daemon_ring *ring)
{
	struct petal_primary *p = &ring->primary;

	p->replication.batch_bytes = limit_batch(d, ring);
	if (d->hang.is_hung)
		p->replication.journal_frozen = true;
	else if (p->replication.journal_frozen && is_sound(d))
		petal_primary_thaw(p);
}

static void tell_backup(const struct replica *d, struct daemon_ring *ring)
{
	struct petal_backup *b = &ring->backup;

	b->batch_bytes = limit_batch(d, ring);
	if (d->hang.is_hung)
		b->journal_frozen = true;
	else if (b->journal_frozen && is_sound(d))
		petal_backup_thaw(b);
}

bool replica_hang_step(struct replica *d)
{
	struct daemon_hang *h = &d->hang;
	bool is_hung, has_changed;

	measure(d);
	is_hung = wait_ns(h) >= DAEMON_HANG_NS ||
		  d->world.journal.is_stalled(d->journal);
	/* Without memory for the copies, the rings have to wait. */
	if (is_hung && d->world.journal.stall(d->journal) < 0)
		return false;
	has_changed = is_hung != h->is_hung;
	h->is_hung = is_hung;
	if (has_changed) {
		say_change(d);
		replica_awake_all(d);
	}
	DAEMON_EACH_AWAKE (d, i) {
		struct daemon_ring *ring = &d->rings[i];

		if (!replica_slots_is_current(ring))
			continue;
		ring = replica_slots_journaled(ring);
		if (ring != NULL && ring->role == DAEMON_PRIMARY)
			tell_primary(d, ring);
		else if (ring != NULL && ring->role == DAEMON_BACKUP)
			tell_backup(d, ring);
	}
	/* A flush that has given up may have left promises unwritten. */
	if (has_changed && !is_hung)
		petal_promise_try(&d->promise);
	return has_changed;
}

uint64_t replica_hang_next_ns(const struct replica *d)
{
	const struct daemon_hang *h = &d->hang;

	if ((!h->journal_waits && !h->promise_waits) ||
	    wait_ns(h) >= DAEMON_HANG_NS)
		return PETAL_CLOCK_NEVER;
	return h->look_ns + DAEMON_HANG_NS - wait_ns(h);
}
