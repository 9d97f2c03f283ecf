/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/loop/idle.h"

#include <sys/param.h>

#include "fabric/log/tail.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/doze.h"
#include "fabric/replica/failover/absence.h"
#include "fabric/replica/epoch/rings.h"
#include "fabric/replica/admin/reconfigure.h"
#include "fabric/replica/admin/sizing.h"
#include "fabric/replica/core/slots.h"
#include "shm/clock.h"
#include "shm/invariant.h"

/* Programs give a ring up after 2 s without a sign of its primary: see rings.c. */
#define OPEN_NS PETAL_S(1)
#define UNUSED_NS PETAL_S(8)
/* Steps that are not urgent fall on multiples of this time, so that one round does many. */
#define GRID_NS PETAL_MS(125)

static bool is_unchanging(const struct daemon_ring *ring)
{
	return ring->journaling && ring->older == NULL &&
	       !ring->config.recovering && !ring->swapping && !ring->damaged &&
	       !ring->accept_loss && !ring->stands_in && ring->unreported == 0;
}

/*
 * Notes how the records from @from_pos to @end_pos wait for the journal. Returns false if it has
 * refused them for want of space, of which no event tells.
 */
static bool wait_for_journal(const struct daemon_ring *ring, bool is_busy,
			     uint64_t from_pos, uint64_t end_pos,
			     struct daemon_sleeper *s)
{
	const struct replica *d = ring->daemon;

	if (is_busy || from_pos == end_pos)
		return true;
	if (ring->linger_pos == from_pos && ring->linger_ns > d->now_ns) {
		s->until_ns = ring->linger_ns;
		return true;
	}
	s->is_refused = d->batches >= PETAL_JOURNAL_INFLIGHT_MAX;
	return s->is_refused;
}

static struct daemon_word word_at(const void *at)
{
	const struct petal_u64 *word = at;

	return (struct daemon_word){ word, petal_load(word, PETAL_RELAXED) };
}

/* Backups. */

static bool backup_waits(const struct daemon_ring *ring)
{
	const struct petal_backup *b = &ring->backup;

	return b->started && b->whole && !b->journal_frozen &&
	       !petal_renewal_goes_on(&b->renewal) && b->told &&
	       b->told_memory_pos == b->cursor.pos &&
	       b->told_disk_pos == b->disk_pos &&
	       b->told_trim_pos == b->trim_pos && b->told_words == 0 &&
	       b->asks_pos != b->cursor.pos && ring->failover.suspected == 0 &&
	       ring->remind_ns == 0 && !replica_doze_is_asked(ring);
}

/*
 * The next record and a new order each change one word. Returns false if that has happened, because
 * no further change would tell when the rest of their bytes has arrived.
 */
static bool watch_primary(const struct daemon_ring *ring,
			  struct daemon_sleeper *s)
{
	const struct petal_backup *b = &ring->backup;
	const struct petal_record_durable *next =
		(void *)petal_log_at(b->log, b->cursor.pos);
	bool expects = petal_backup_expects(b);

	s->words[0] = expects ? word_at(&next->lsn)
			      : word_at(&b->log->orders->announced_pos);
	s->words[1] = word_at(&b->log->orders->trim_pos);
	if (ring->tails.count > 0)
		s->words[2] =
			(struct daemon_word){ &petal_tail_page(b->log)->line[3],
					      ring->tails.check };
	return (expects ? s->words[0].seen != b->cursor.lsn + 1
			: s->words[0].seen == b->announced_pos) &&
	       MIN(s->words[1].seen, b->cursor.pos) <= b->trim_pos;
}

static bool may_backup_sleep(const struct daemon_ring *ring,
			     struct daemon_sleeper *s)
{
	const struct petal_backup *b = &ring->backup;

	if (!is_unchanging(ring) || !backup_waits(ring) ||
	    !wait_for_journal(ring, b->journal_busy, b->journaled_to.pos,
			      b->cursor.pos, s))
		return false;
	s->awaits_disk = b->hurry_pos > b->disk_pos;
	return replica_doze_is_agreed(ring) || watch_primary(ring, s);
}

/* Primaries. */

/* Whether the primary has nothing to send to a member, and nothing to do about it. */
static bool is_served(const struct daemon_ring *ring, unsigned i)
{
	const struct petal_primary *p = &ring->primary;
	const struct petal_primary_member *m = &p->replication.members[i];

	if (!m->attached)
		return !ring->daemon->peers[ring->config.members[i]].up;
	return m->voter && m->whole && !m->disk_failed && !m->disk_asks &&
	       !m->disk_unnamed && m->sent_pos == p->accepted.pos &&
	       !m->order_due && !ring->members[i].order_due;
}

static bool primary_waits(const struct daemon_ring *ring)
{
	const struct petal_primary *p = &ring->primary;

	/* Programs that wait for room ask by marks, and ring no bell. */
	if (p->retention.carry.is_wanted || p->queues.turn.lsn != 0)
		return false;
	if (ring->open_count > 0 &&
	    (p->retention.quota.stage != PETAL_QUOTA_ROOMY ||
	     p->accepted.pos - p->head.pos > ring->config.data_bytes / 4))
		return false;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self && !is_served(ring, i))
			return false;
	}
	return !p->halted && !p->deposed && !p->is_paused &&
	       p->retention.shrink.bytes == 0 &&
	       !p->replication.journal_frozen &&
	       !petal_renewal_goes_on(&p->replication.renewal) &&
	       !p->replication.members[ring->self].disk_unnamed &&
	       petal_mpsc_tail(&ring->log.ring) == p->accepted.pos &&
	       ring->sizing.shrink_ns == 0 && ring->replace_to == 0 &&
	       ring->reshape.heir == 0 && !replica_reconfigure_is_asked(ring);
}

/* Whether a backup has yet to acknowledge a record or an order. */
static bool owes_line(const struct petal_primary *p, unsigned i)
{
	const struct petal_primary_member *m = &p->replication.members[i];

	return m->attached &&
	       (m->memory_pos != p->accepted.pos ||
		m->disk_pos != p->accepted.pos ||
		m->told_trim_pos < p->replication.ordered_trim_pos);
}

/* Whether all members that are up have all records on their disks, and know the trim. */
static bool is_complete(const struct petal_primary *p)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (owes_line(p, i))
			return false;
	}
	return p->replication.disk_pos == p->accepted.pos &&
	       p->trim_pos == p->replication.ordered_trim_pos;
}

static bool expects_line(const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (owes_line(&ring->primary, i) ||
		    ring->members[i].doze == DAEMON_DOZE_STIRRED)
			return true;
	}
	return false;
}

/* Returns false if a line is new or incomplete, because its checksum may have arrived already. */
static bool watch_backups(const struct daemon_ring *ring,
			  struct daemon_sleeper *s)
{
	struct daemon_word *word = s->words;
	struct petal_log_line line;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i == ring->self)
			continue;
		*word++ = word_at(&ring->log.acks[i].check);
		if (ring->primary.replication.members[i].attached &&
		    !petal_log_line_read(&ring->log.acks[i], &line))
			return false;
	}
	return !petal_primary_news(&ring->primary);
}

/* The next step of a ring whose members have agreed to rest. */
static uint64_t resting_ns(const struct replica *d,
			   const struct daemon_ring *ring)
{
	const struct petal_primary *p = &ring->primary;
	bool is_open = ring->open_count > 0;
	uint64_t ns = d->now_ns + (is_open ? OPEN_NS : UNUSED_NS);
	uint64_t out_ns = MIN(replica_out_next_ns(d, ring),
			      replica_sizing_next_ns(d, ring));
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

/* Which of these get a slot, or spill, depends on what takers do without ringing the bell. */
static bool has_messages_aside(const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < ring->config.queue_count; i++) {
		if (petal_load(&ring->log.marks->aside[i], PETAL_RELAXED) != 0)
			return true;
	}
	return ring->primary.queues.late != 0;
}

static uint64_t working_ns(const struct replica *d,
			   const struct daemon_ring *ring)
{
	const struct petal_primary *p = &ring->primary;
	uint64_t times_ns[] = {
		ring->doze_ns > d->now_ns ? ring->doze_ns
					  : d->now_ns + DAEMON_DOZE_NS,
		has_messages_aside(ring) ? d->now_ns + d->config.heartbeat_ns
					 : PETAL_CLOCK_NEVER,
		petal_primary_next_ns(p),
		replica_out_next_ns(d, ring),
		replica_sizing_next_ns(d, ring),
	};
	uint64_t ns = PETAL_CLOCK_NEVER;

	for (size_t i = 0; i < sizeof(times_ns) / sizeof(*times_ns); i++)
		ns = MIN(ns, times_ns[i]);
	return ns;
}

static bool may_primary_sleep(struct replica *d, struct daemon_ring *ring,
			      struct daemon_sleeper *s)
{
	const struct petal_primary *p = &ring->primary;
	bool waits = is_unchanging(ring) && primary_waits(ring);
	uint64_t own_ns;

	if (!waits || !is_complete(p))
		ring->doze_ns = d->now_ns + DAEMON_DOZE_NS;
	else if (d->now_ns >= ring->doze_ns)
		replica_doze_ask(ring);
	if (!waits || (ring->open_count > 0 && !ring->bell_armed) ||
	    !wait_for_journal(ring, p->replication.journal_busy,
			      p->replication.journaled_to.pos, p->accepted.pos,
			      s) ||
	    (expects_line(ring) && !watch_backups(ring, s)))
		return false;
	own_ns = d->now_ns >= ring->doze_ns && replica_doze_is_agreed(ring)
			 ? resting_ns(d, ring)
			 : working_ns(d, ring);
	s->until_ns = MIN(s->until_ns, own_ns);
	if (ring->announce_ns != 0)
		s->until_ns = MIN(s->until_ns, ring->announce_ns);
	s->awaits_disk = p->replication.hurry_pos > p->replication.disk_pos;
	if (ring->open_count > 0) {
		s->until_ns = MIN(s->until_ns, ring->nap_ns);
		s->commit = &petal_mpsc_record(&ring->log.ring, p->accepted.pos)
				     ->commit;
	}
	return true;
}

static bool may_sleep(struct replica *d, struct daemon_ring *ring,
		      struct daemon_sleeper *s)
{
	if (ring->role == DAEMON_BACKUP)
		return may_backup_sleep(ring, s);
	if (ring->role == DAEMON_PRIMARY)
		return may_primary_sleep(d, ring, s);
	return ring->role == DAEMON_NOT_MEMBER && !ring->retains;
}

/* Whether the next record or acknowledgement would wake the ring. */
static bool can_be_woken(const struct daemon_ring *ring,
			 const struct daemon_sleeper *s)
{
	bool watches = s->words[0].at != NULL;

	if (ring->role == DAEMON_BACKUP)
		return watches || replica_doze_is_agreed(ring);
	return ring->role != DAEMON_PRIMARY ||
	       ((watches || !expects_line(ring)) &&
		(ring->open_count == 0 || ring->bell_armed));
}

static void try_sleep(struct replica *d, struct daemon_ring *ring)
{
	struct daemon_sleeper sleeper = { .until_ns = PETAL_CLOCK_NEVER };

	if (!may_sleep(d, ring, &sleeper) || sleeper.until_ns <= d->now_ns)
		return;
	PETAL_INVARIANT("idle.sleeper_can_be_woken",
			can_be_woken(ring, &sleeper));
	replica_rings_note_tenure(ring, &sleeper);
	replica_awake_skip(ring, &sleeper);
}

void replica_idle_step(struct replica *d)
{
	if (d->stopping || !d->checked)
		return;
	DAEMON_EACH_AWAKE (d, i) {
		struct daemon_ring *ring = &d->rings[i];

		if (ring->was_idle && !ring->has_more &&
		    replica_slots_is_current(ring))
			try_sleep(d, ring);
	}
}
