/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/idle.h"

#include "fabric/replica/awake.h"
#include "fabric/replica/doze.h"
#include "fabric/replica/out.h"
#include "fabric/replica/rings.h"
#include "fabric/replica/slots.h"
#include "shm/clock.h"

/* Programs give a ring up after 2 s without a sign of its primary: see rings.c. */
#define OPEN_NS PETAL_S(1)
#define UNUSED_NS PETAL_S(8)
/* Steps that are not urgent fall on multiples of this time, so that one round does many. */
#define GRID_NS PETAL_MS(125)

static bool is_unchanging(const struct daemon_ring *ring)
{
	return ring->journaling && ring->older == NULL &&
	       !ring->config.recovering && !ring->swapping && !ring->damaged &&
	       !ring->accept_loss && !ring->stands_in && !ring->has_more &&
	       ring->unreported == 0;
}

static bool is_idle_backup(const struct daemon_ring *ring)
{
	const struct petal_backup *b = &ring->backup;

	return b->started && b->whole && !b->journal_busy &&
	       !b->journal_frozen && !petal_renewal_goes_on(&b->renewal) &&
	       b->disk_pos == b->cursor.pos && b->told &&
	       b->told_memory_pos == b->cursor.pos &&
	       b->told_disk_pos == b->disk_pos &&
	       b->told_trim_pos == b->trim_pos && b->told_words == 0 &&
	       b->asks_pos != b->cursor.pos && ring->failover.suspected == 0 &&
	       ring->remind_ns == 0;
}

static bool has_all(const struct daemon_ring *ring, unsigned i)
{
	const struct petal_primary *p = &ring->primary;
	const struct petal_primary_member *m = &p->members[i];

	if (!m->attached)
		return !ring->daemon->peers[ring->config.members[i]].up;
	return m->voter && m->whole && !m->disk_failed && !m->disk_asks &&
	       !m->disk_unnamed && m->memory_pos == p->accepted.pos &&
	       m->disk_pos == p->accepted.pos &&
	       m->told_trim_pos == p->trim_pos && !m->order_due &&
	       !ring->members[i].order_due;
}

static bool is_idle_primary(const struct daemon_ring *ring)
{
	const struct petal_primary *p = &ring->primary;

	/* Programs that wait for room ask by marks, and ring no bell. */
	if (ring->open_count > 0 &&
	    (p->quota.stage != PETAL_QUOTA_ROOMY ||
	     p->accepted.pos - p->head.pos > ring->config.data_bytes / 4))
		return false;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self && !has_all(ring, i))
			return false;
	}
	return !p->halted && !p->deposed && !p->is_paused &&
	       p->shrink.bytes == 0 && !p->journal_busy && !p->journal_frozen &&
	       !petal_renewal_goes_on(&p->renewal) &&
	       p->disk_pos == p->accepted.pos &&
	       !p->members[ring->self].disk_unnamed &&
	       petal_mpsc_tail(&ring->log.ring) == p->accepted.pos &&
	       ring->sizing.shrink_ns == 0 && ring->replace_to == 0 &&
	       ring->reshape.heir == 0;
}

static uint64_t until_ns(const struct replica *d,
			 const struct daemon_ring *ring)
{
	const struct petal_primary *p = &ring->primary;
	bool is_open = ring->open_count > 0;
	uint64_t ns = d->now_ns + (is_open ? OPEN_NS : UNUSED_NS);
	uint64_t out_ns = daemon_out_next_ns(d, ring);
	uint64_t own_ns = p->trim_pos < p->accepted.pos
				  ? petal_primary_next_ns(p)
				  : PETAL_CLOCK_NEVER;

	ns -= ns % GRID_NS;
	if (out_ns < ns)
		ns = out_ns - out_ns % GRID_NS + GRID_NS;
	if (own_ns >= ns)
		return ns;
	return is_open ? own_ns : own_ns - own_ns % GRID_NS + GRID_NS;
}

static bool may_primary_sleep(struct replica *d, struct daemon_ring *ring)
{
	if (!is_unchanging(ring) || !is_idle_primary(ring)) {
		ring->doze_ns = d->now_ns + DAEMON_DOZE_NS;
		return false;
	}
	if (d->now_ns < ring->doze_ns)
		return false;
	daemon_doze_ask(ring);
	/* The bell must be armed for good, and a step must have followed that. */
	return daemon_doze_is_agreed(ring) &&
	       (ring->open_count == 0 ||
		(ring->bell_armed && ring->nap_ns == PETAL_CLOCK_NEVER));
}

static bool may_sleep(struct replica *d, struct daemon_ring *ring)
{
	if (ring->role == DAEMON_BACKUP)
		return daemon_doze_is_agreed(ring) && is_unchanging(ring) &&
		       is_idle_backup(ring);
	if (!ring->config.is_sparse && d->slots_end <= DAEMON_IDLE_FEW)
		return false;
	if (ring->role == DAEMON_PRIMARY)
		return may_primary_sleep(d, ring);
	return ring->role == DAEMON_NOT_MEMBER && !ring->retains;
}

void daemon_idle_step(struct replica *d)
{
	if (d->stopping || !d->checked)
		return;
	DAEMON_EACH_AWAKE (d, i) {
		struct daemon_ring *ring = &d->rings[i];
		struct daemon_sleeper sleeper = { .until_ns =
							  PETAL_CLOCK_NEVER };

		if (!daemon_slots_is_current(ring) || !may_sleep(d, ring))
			continue;
		if (ring->role == DAEMON_PRIMARY)
			sleeper.until_ns = until_ns(d, ring);
		if (sleeper.until_ns <= d->now_ns)
			continue;
		daemon_rings_note_tenure(ring, &sleeper);
		daemon_awake_skip(ring, &sleeper);
	}
}
