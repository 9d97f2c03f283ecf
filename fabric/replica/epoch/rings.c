/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Steps the rings, and takes the messages of their other members. epochs.c
 * decides which slot has which role.
 */
#include "fabric/replica/epoch/rings.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/config/shape.h"
#include "fabric/protocol/backlog/keyed.h"
#include "fabric/protocol/replication/pace.h"
#include "fabric/log/poll.h"
#include "fabric/log/states.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/storage/disks.h"
#include "fabric/replica/core/doze.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/epoch/intake.h"
#include "fabric/replica/storage/keep.h"
#include "fabric/replica/epoch/ports.h"
#include "fabric/replica/epoch/retain.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/epoch/tails.h"
#include "fabric/replica/core/ways.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define OFFER_NS PETAL_MS(200)
#define AGE_NS PETAL_MS(100)

#define SILENCE_LEAST_NS PETAL_S(2) /* the loop may sleep for 1 s */

/* Messages and writes of other nodes. */

/*
 * Whether our START already answers this offer. A backup takes only the answer
 * to its newest offer, because its journal may have given it more records since
 * the one before. If writes to the backup are in flight, they have to end
 * before it gets another answer.
 */
static bool is_answered(const struct daemon_ring *ring, unsigned i,
			const struct petal_record_cursor *end)
{
	const struct petal_primary_member *member =
		&ring->primary.replication.members[i];
	const struct petal_record_cursor *offered = &ring->members[i].offered;

	if (!member->attached || member->waiting)
		return false;
	return member->writes > 0 ||
	       (offered->pos == end->pos && offered->crc == end->crc);
}

/* A slow member may join again when the last writes to it have ended. */
static bool is_kept_out(const struct daemon_ring *ring, unsigned i)
{
	bool has_writes = false;

	for (unsigned n = 0; n < DAEMON_FLIGHTS; n++)
		has_writes |= ring->members[i].flights[n].busy;
	return replica_ring_has_detached(ring, i) ||
	       (has_writes && !ring->primary.replication.members[i].attached);
}

bool replica_rings_offered(struct replica *d, uint32_t peer,
			   const struct daemon_offer *offer)
{
	struct daemon_ring *ring = replica_awake_find(d, offer->ring);
	struct petal_record_cursor start;
	bool voter, exact;
	int i;

	if (ring == NULL || ring->config.epoch != offer->epoch)
		return false;
	i = petal_ring_config_member(&ring->config, peer);
	if (ring->role == DAEMON_HEIR && i >= 0)
		ring->offers |= 1u << i;
	if (ring->role != DAEMON_PRIMARY)
		return false;
	if (i < 0 || d->peers[peer].inc[0] == '\0' ||
	    offer->keys.data.bytes < ring->config.data_bytes ||
	    offer->keys.lines.bytes < DAEMON_LINES_BYTES) {
		d->counts.bad_messages++;
		return false;
	}
	if (is_kept_out(ring, (unsigned)i))
		return false;
	if (is_answered(ring, (unsigned)i, &offer->end))
		return false; /* the backup repeated its offer before START came */
	ring->members[i].data = offer->keys.data;
	ring->members[i].lines = offer->keys.lines;
	ring->members[i].keyed = true;
	ring->members[i].offered = offer->end;
	voter = strcmp(d->peers[peer].inc, ring->config.incs[i]) == 0;
	petal_primary_join(&ring->primary, (unsigned)i, &offer->end, voter,
			   offer->exact, offer->whole, &start, &exact);
	replica_ways_accept(ring, (unsigned)i, &offer->way);
	if (ring->members[i].way != DAEMON_WAY_ANSWER)
		petal_primary_use_copies(&ring->primary, (unsigned)i);
	replica_ports_name_disk(ring, (unsigned)i);
	/*
	 * The backup may know this epoch from the registry only, which does not
	 * say whether the epoch began with every acknowledged record. Its
	 * registry may not say either that the epoch is open since.
	 */
	if (ring->config.epoch > 1)
		replica_send_call(d, peer, ring);
	if (replica_send_start(d, ring, (unsigned)i, &offer->end, &start,
			       exact) < 0)
		petal_primary_leave(&ring->primary, (unsigned)i);
	return true;
}

void replica_rings_started(struct replica *d, uint32_t peer,
			   const struct daemon_start *start)
{
	struct daemon_ring *ring = replica_awake_find(d, start->ring);
	int i;

	if (ring == NULL || ring->role != DAEMON_BACKUP ||
	    ring->backup.fenced || ring->config.epoch != start->epoch ||
	    ring->config.primary != peer ||
	    start->lines.bytes < DAEMON_LINES_BYTES ||
	    start->start.pos % PETAL_RECORD_ALIGN != 0)
		return;
	/* The primary uses the way of its last answer, even if an earlier one has started us. */
	i = petal_ring_config_member(&ring->config, peer);
	ring->members[i].way = start->way;
	ring->backup.is_passive = start->way != DAEMON_WAY_ANSWER;
	/*
	 * This answers an older offer. The answer to the newest one will come.
	 */
	if (ring->backup.started ||
	    start->offered.pos != ring->backup.cursor.pos ||
	    start->offered.crc != ring->backup.cursor.crc)
		return;
	ring->members[i].lines = start->lines;
	ring->members[i].keyed = true;
	ring->start_ns = d->now_ns;
	if (petal_backup_start(&ring->backup, &start->start, start->whole_pos,
			       start->exact ? NULL : &start->sessions) == 1)
		ring->offer_ns = 0;
	replica_keep_tell(ring);
}

void replica_rings_called(struct replica *d, uint64_t id, uint32_t epoch,
			  bool has_all)
{
	struct daemon_ring *ring = replica_awake_find(d, id);

	/*
	 * An heir takes no offers. It is the primary now, so the offer is
	 * repeated.
	 */
	if (ring == NULL || ring->role != DAEMON_BACKUP ||
	    ring->config.epoch != epoch)
		return;
	ring->offer_ns = 0;
	ring->has_all |= has_all;
}

bool replica_rings_closed(struct replica *d, uint32_t peer, uint64_t id,
			  uint32_t epoch)
{
	for (unsigned n = 0; n < d->slots_end; n++) {
		struct daemon_ring *ring = &d->rings[n];
		int i;

		if (!ring->used || ring->config.id != id ||
		    ring->config.epoch != epoch)
			continue;
		i = petal_ring_config_member(&ring->config, peer);
		if (i >= 0)
			ring->members[i].closed = true;
		return true;
	}
	return false;
}

void replica_rings_peer_down(struct replica *d, uint32_t peer)
{
	d->peers[peer].window = (struct petal_window){ 0 };
	for (unsigned n = 0; n < d->slots_end; n++) {
		struct daemon_ring *ring = &d->rings[n];
		int i;

		if (!ring->used)
			continue;
		i = petal_ring_config_member(&ring->config, peer);
		if (i < 0)
			continue;
		replica_ways_leave(ring, (unsigned)i);
		memset(&ring->members[i], 0, sizeof(ring->members[i]));
		if (ring->role == DAEMON_PRIMARY)
			petal_primary_leave(&ring->primary, (unsigned)i);
		else if (ring->role == DAEMON_BACKUP &&
			 ring->config.primary == peer)
			petal_backup_stop(&ring->backup);
		ring->offer_ns = 0;
	}
}

/*
 * Writes may end in any order. Returns the position before all that are still
 * in flight.
 */
static uint64_t written_pos(const struct daemon_member *m)
{
	uint64_t pos = m->ended_pos;

	for (unsigned i = 0; i < DAEMON_FLIGHTS; i++) {
		if (m->flights[i].busy && m->flights[i].from_pos < pos)
			pos = m->flights[i].from_pos;
	}
	return pos;
}

/* The cookie is from cookie_of() in ports.c. */
void replica_rings_wrote(struct replica *d, uint64_t cookie, int status)
{
	unsigned slot = cookie & 0xffff;
	unsigned flight = cookie >> 16 & 0xff;
	unsigned member = cookie >> 24 & 0xff;
	struct daemon_member *m;
	struct daemon_ring *ring;

	if (slot >= DAEMON_SLOTS_MAX)
		return;
	ring = &d->rings[slot];
	if (!ring->used || ring->generation != cookie >> 32)
		return;
	replica_awake_for_records(ring)->unreported--;
	ring->has_writes_ended = true;
	if (flight >= DAEMON_FLIGHTS)
		return;
	m = &ring->members[member];
	if (status == 0 && m->flights[flight].busy)
		petal_window_ended(
			&d->peers[ring->config.members[member]].window,
			m->flights[flight].begun_ns, d->now_ns,
			m->flights[flight].flights);
	m->flights[flight].busy = false;
	if (status == 0 && m->flights[flight].end_pos > m->ended_pos)
		m->ended_pos = m->flights[flight].end_pos;
	petal_primary_wrote(&ring->primary, member,
			    status == 0 ? written_pos(m) : 0);
}

void replica_rings_landed(struct replica *d, uint32_t peer, uint64_t data)
{
	struct daemon_ring *ring =
		replica_awake_for_records(replica_slots_by_id(d, data));

	if (ring != NULL && ring->role == DAEMON_BACKUP &&
	    ring->config.primary == peer)
		petal_backup_landed(&ring->backup);
}

static void say_failed_write(const struct replica *d)
{
	struct petal_journal_stats stats;

	d->world.journal.stats(d->journal, &stats);
	replica_say(d, DAEMON_ERROR,
		    "the journal failed (%s): this disk no longer counts for "
		    "disk2 and disk3",
		    petal_strerror(stats.frozen_status));
}

void replica_rings_journaled(struct replica *d,
			     const struct petal_journal_done *done)
{
	struct daemon_ring *ring = replica_slots_journaled(
		replica_awake_for_positions(replica_slots_by_id(
			d, PETAL_RUNS_KEY_RING(done->ring))));

	d->has_news |= ring == NULL || done->status < 0;
	if (done->status < 0)
		say_failed_write(d);
	replica_disks_durable(d, done);
	if (ring == NULL)
		return;
	if (ring->piece_ns != 0)
		d->hang.piece_bytes = petal_pace_piece(
			d->hang.piece_bytes, d->now_ns - ring->piece_ns);
	if (ring->role == DAEMON_PRIMARY)
		petal_primary_journaled(&ring->primary, done->to_pos,
					done->status);
	else if (ring->role == DAEMON_BACKUP)
		petal_backup_journaled(&ring->backup, done->to_pos,
				       done->status);
}

/* Stepping. */

/*
 * Tells the journal, and the backups, which records are finished. A ring at
 * rest writes no records that would tell it. Without this, its finished records
 * would keep the journal's space from all other rings, here and at the backups.
 */
static void tell_trim(struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (ring->members[i].order_due)
			replica_ports_order(ring, i);
	}
	replica_disks_trim(ring, ring->primary.trim_pos,
			   ring->primary.accepted.pos,
			   ring->primary.replication.disk_pos);
}

static uint64_t next_age_ns(struct daemon_ring *ring, unsigned queue)
{
	uint64_t end;
	uint64_t oldest = petal_queue_oldest(&ring->log.queues[queue], &end);
	uint64_t now_ns = ring->daemon->now_ns;
	uint64_t age_ns =
		petal_age_look(&ring->ages[queue], now_ns, oldest, end);
	/* The notes begin with the epoch, and the message may be older. */
	uint64_t waited_ns =
		oldest == end ? 0
			      : petal_primary_waited_ns(&ring->primary, queue,
							oldest, now_ns);

	return waited_ns > age_ns ? waited_ns : age_ns;
}

uint64_t replica_rings_age_ns(struct daemon_ring *ring, unsigned queue)
{
	uint64_t next_ns = next_age_ns(ring, queue);
	uint64_t other_ns = petal_primary_waited_ns(&ring->primary, queue,
						    PETAL_PRIMARY_OLDEST,
						    ring->daemon->now_ns);

	return other_ns > next_ns ? other_ns : next_ns;
}

bool replica_rings_is_kind(const struct daemon_ring *ring, unsigned queue)
{
	const struct petal_ring_config *config = &ring->config;

	if (!config->queues[queue].has_state ||
	    queue + 1 == petal_shape_outbox(config))
		return false;
	for (unsigned i = 0; i < config->queue_count; i++) {
		if (strcmp(config->queues[i].name, PETAL_STATES_ANSWERS) == 0)
			return i != queue;
	}
	return false;
}

/* Notes whether workers take from a kind. */
static void look_at_workers(struct daemon_ring *ring, unsigned queue)
{
	struct petal_queue_counts counts;
	uint64_t ends;

	if (!replica_rings_is_kind(ring, queue))
		return;
	petal_queue_counts(&ring->log.queues[queue], &counts);
	/* The table counts a message that has only lost its slot as done. */
	ends = counts.done - ring->primary.queues.aside[queue].lifted +
	       counts.redelivered;
	if (counts.leased > 0 || ends != ring->served[queue].ends)
		ring->served[queue].ns = ring->daemon->now_ns;
	ring->served[queue].ends = ends;
}

uint64_t replica_rings_unserved_ns(struct daemon_ring *ring, unsigned queue)
{
	uint64_t since_ns, ns;

	if (!replica_rings_is_kind(ring, queue))
		return 0;
	look_at_workers(ring, queue);
	since_ns = MAX(ring->served[queue].ns,
		       ring->primary.queues.since.start_ns);
	ns = replica_rings_age_ns(ring, queue);
	ns = MIN(ns,
		 ring->daemon->now_ns - MIN(since_ns, ring->daemon->now_ns));
	return ns < PETAL_KEYED_SLOW_NS ? 0 : ns;
}

/*
 * Notes how far the queues have come. The age of a message can only be told
 * from earlier notes (actors/age.h).
 */
static void look_at_ages(struct daemon_ring *ring)
{
	if (ring->daemon->now_ns < ring->ages_ns)
		return;
	ring->ages_ns = ring->daemon->now_ns + AGE_NS;
	for (unsigned i = 0; i < ring->config.queue_count; i++) {
		next_age_ns(ring, i);
		look_at_workers(ring, i);
	}
}

/*
 * Reads the acknowledgements of the backups. No event says that they have
 * changed.
 */
static void read_acks(struct replica *d, struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (petal_primary_acked(&ring->primary, i) >= 0)
			continue;
		/*
		 * The backup has acknowledged what was never sent. So it does
		 * not count before it has joined again.
		 */
		petal_primary_leave(&ring->primary, i);
		d->counts.bad_messages++;
		d->has_news = true;
		d->world.wire.drop(d->wire, ring->config.members[i]);
	}
}

/*
 * Arms the bell, so that a process that puts a record wakes the loop. The bell
 * stays armed until somebody rings it: see replica_rings_rang(). If nobody has
 * when the first, short nap is over, it is armed again, and then for long.
 * Arming it in each round would cost a memory barrier each time.
 */
static void arm_bell(struct replica *d, struct daemon_ring *ring)
{
	int limit_ms;

	if (ring->bell_armed && d->now_ns < ring->nap_ns)
		return;
	limit_ms = d->world.programs.arm_bell(ring);
	ring->bell_armed = true;
	ring->nap_ns = limit_ms < 0 ? PETAL_CLOCK_NEVER
				    : d->now_ns + PETAL_MS(limit_ms);
}

static void disarm_bell(struct daemon_ring *ring)
{
	petal_doorbell_disarm(&ring->log.marks->node_bell);
	ring->bell_armed = false;
	ring->nap_ns = PETAL_CLOCK_NEVER;
}

void replica_rings_rang(struct replica *d, unsigned slot)
{
	struct daemon_ring *ring = replica_awake_for_records(&d->rings[slot]);

	/*
	 * The process that has rung disarms the bell after it has written to
	 * the descriptor, and may not have done so yet. It will not ring again,
	 * so the loop disarms the bell itself.
	 */
	if (ring->used && ring->role == DAEMON_PRIMARY)
		disarm_bell(ring);
}

/* How long other nodes wait for a heartbeat of this one. */
static uint64_t silence_ns(const struct replica *d)
{
	const struct petal_member_options *o = &d->members.options;

	return o->heartbeat_ns * o->suspect_beats;
}

/*
 * Tells the programs that have the ring open that this node works. They give
 * the ring up if they are not told again within twice the time for which other
 * nodes wait.
 */
static void tell_alive(const struct replica *d, struct daemon_ring *ring)
{
	uint64_t ns = 2 * silence_ns(d);

	petal_store(&ring->log.marks->alive_ns,
		    d->now_ns + (ns > SILENCE_LEAST_NS ? ns : SILENCE_LEAST_NS),
		    PETAL_RELAXED);
}

static uint64_t tenure_ns(const struct replica *d,
			  const struct daemon_sleeper *s)
{
	struct petal_tenure_member others[PETAL_LOG_MEMBERS - 1];

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS - 1; i++)
		others[i] = (struct petal_tenure_member){
			d->peers[s->others[i]].tenure.ours_ns,
			s->follows[i],
		};
	return petal_tenure_end(others, PETAL_LOG_MEMBERS - 1, silence_ns(d),
				s->may_go_alone ? d->config.member_out_ns
						: PETAL_CLOCK_NEVER);
}

static void note_others(const struct daemon_ring *ring,
			struct daemon_sleeper *s)
{
	unsigned count = 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i == ring->self)
			continue;
		s->others[count] = (uint8_t)ring->config.members[i];
		s->follows[count++] =
			ring->primary.replication.members[i].attached;
	}
	s->may_go_alone = ring->config.level.epoch != 0;
}

static void store_tenure(const struct replica *d, struct petal_u64 *told,
			 uint64_t end_ns)
{
	PETAL_INVARIANT("tenure.ends_before_the_silence",
			end_ns <= d->now_ns + petal_tenure_less(silence_ns(d)));
	petal_store(told, end_ns, PETAL_RELAXED);
}

/*
 * Tells takers until when this primary may hand out messages: see
 * fabric/protocol/replication/leader_lease.h. Takers read this word all the time, so it is
 * written only when it changes.
 */
static void tell_tenure(const struct replica *d, struct daemon_ring *ring)
{
	struct petal_u64 *told = &ring->log.marks->tenure_ns;
	struct daemon_sleeper others = { 0 };
	uint64_t end_ns;

	if (ring->primary.deposed || ring->primary.halted)
		return;
	note_others(ring, &others);
	end_ns = tenure_ns(d, &others);
	if (petal_load(told, PETAL_RELAXED) != end_ns)
		store_tenure(d, told, end_ns);
}

void replica_rings_tell(struct daemon_ring *ring)
{
	tell_alive(ring->daemon, ring);
	tell_tenure(ring->daemon, ring);
}

void replica_rings_note_tenure(struct daemon_ring *ring,
			       struct daemon_sleeper *sleeper)
{
	struct replica *d = ring->daemon;

	if (ring->role != DAEMON_PRIMARY || ring->open_count == 0)
		return;
	sleeper->tenure = &ring->log.marks->tenure_ns;
	sleeper->tenure_ns = petal_load(sleeper->tenure, PETAL_RELAXED);
	sleeper->has_tenure = d->now_ns < sleeper->tenure_ns;
	if (sleeper->has_tenure && sleeper->tenure_ns < d->awake.tell_ns)
		d->awake.tell_ns = sleeper->tenure_ns;
	note_others(ring, sleeper);
}

/*
 * Extends the tenures of sleeping rings. A ring needs a step when its tenure ends, to spare the
 * holders of leases, and when it returns, to signal the takers.
 */
static void tell_sleepers(struct replica *d)
{
	d->awake.tell_ns = PETAL_CLOCK_NEVER;
	for (unsigned i = 0; i < d->slots_end; i++) {
		struct daemon_sleeper *sleeper = &d->awake.sleepers[i];
		uint64_t end_ns;

		if (sleeper->tenure == NULL)
			continue;
		end_ns = tenure_ns(d, sleeper);
		if (end_ns != sleeper->tenure_ns)
			store_tenure(d, sleeper->tenure, end_ns);
		/* The loop may not have run between the end and the return. */
		if (sleeper->has_tenure != (d->now_ns < end_ns) ||
		    sleeper->has_tenure != (d->now_ns < sleeper->tenure_ns)) {
			replica_awake_ring(&d->rings[i]);
			continue;
		}
		sleeper->tenure_ns = end_ns;
		if (sleeper->has_tenure && end_ns < d->awake.tell_ns)
			d->awake.tell_ns = end_ns;
	}
}

/* Whether the loop polls, and does so for the sake of this ring. */
static bool is_polled(const struct replica *d, const struct daemon_ring *ring)
{
	return d->looks &&
	       d->now_ns < ring->progress_ns + petal_poll_ns(d->config.poll_us);
}

/* A backup that this primary has given up must notice that: see is_forgotten(). */
static void wake_forgotten(struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (ring->members[i].doze != DAEMON_DOZE_NONE &&
		    !ring->primary.replication.members[i].attached)
			replica_doze_end(ring, i);
	}
}

/* Tells a primary what only a whole round can change, unless it knows that. */
static void tell_news(struct replica *d, struct daemon_ring *ring)
{
	if (ring->round == d->upkeep.rounds && ring->round != 0 && !d->has_news)
		return;
	ring->round = d->upkeep.rounds;
	replica_rings_tell(ring);
	wake_forgotten(ring);
	petal_shelves_allow(&ring->primary, d->spill.is_on);
	ring->primary.has_loss = ring->config.loss.epoch != 0;
	ring->primary.queues.split.is_splitting = ring->config.is_splitting;
}

/* Programs read the marks all the time. */
static void store_if_new(struct petal_u32 *word, uint32_t value)
{
	if (petal_load(word, PETAL_RELAXED) != value)
		petal_store(word, value, PETAL_RELAXED);
}

/* Tells programs whether their next record needs only this CPU, so that they may spin. */
static void tell_lane(struct replica *d, struct daemon_ring *ring,
		      bool is_alone)
{
	store_if_new(&ring->log.marks->lane_cpu, is_alone ? d->polling.cpu : 0);
}

static int step_primary(struct replica *d, struct daemon_ring *ring)
{
	int more;

	replica_epochs_attach_journal(ring);
	read_acks(d, ring);
	tell_news(d, ring);
	/*
	 * The bell is armed before the log is read. Otherwise nobody would see
	 * a record that comes in between. While the loop looks for this ring's
	 * records, no bell is needed: the step before a sleep sees all other
	 * news.
	 */
	if (!is_polled(d, ring))
		arm_bell(d, ring);
	else if (ring->bell_armed)
		disarm_bell(ring);
	more = replica_intake_run(ring, petal_primary_step);
	replica_ports_announce(ring);
	store_if_new(&ring->log.marks->crowded_cpu, 0);
	ring->has_writes_ended = false;
	ring->waits = petal_primary_waits(&ring->primary);
	tell_lane(d, ring, is_polled(d, ring) && !ring->waits);
	/* The loop does not sleep now, so no process has to wake it. */
	if (more > 0)
		disarm_bell(ring);
	if (ring->primary.damaged)
		replica_disks_note_damage(ring, "while it was copied");
	if (petal_load(&ring->log.marks->is_damaged, PETAL_RELAXED) != 0)
		replica_disks_note_damage(ring, "by a consumer");
	look_at_ages(ring);
	tell_trim(ring);
	replica_keep_tell(ring);
	return more > 0;
}

/*
 * Whether a backup may offer its memory. The primary will write there, so the
 * journal must not be reading a batch from it.
 */
static bool may_offer(const struct replica *d, const struct daemon_ring *ring)
{
	const struct daemon_peer *primary = &d->peers[ring->config.primary];

	/*
	 * I1: a member takes no part in an epoch below the one that it has
	 * promised.
	 */
	return !ring->split.awaits_memory && !ring->backup.started &&
	       !ring->backup.fenced &&
	       (!ring->backup.journal_busy || d->hang.is_hung) && primary->up &&
	       primary->inc[0] != '\0' &&
	       petal_promise_epoch(&d->promise, ring->config.id) <=
		       ring->config.epoch;
}

/*
 * Whether the primary has given up this backup after it sent START. Such a
 * primary writes nothing, and waits for another offer. Only a question that was
 * asked after START counts (messages.c asks once a second).
 */
static bool is_forgotten(const struct daemon_ring *ring)
{
	return ring->backup.started && ring->views_ns > ring->start_ns &&
	       ring->views[ring->self] == DAEMON_VIEW_AWAY;
}

static int step_backup(struct replica *d, struct daemon_ring *ring)
{
	int more;

	replica_epochs_attach_journal(ring);
	if (is_forgotten(ring)) {
		petal_backup_stop(&ring->backup);
		ring->offer_ns = 0;
	}
	if (may_offer(d, ring) && d->now_ns >= ring->offer_ns) {
		replica_send_offer(d, ring);
		ring->offer_ns =
			replica_send_again_ns(ring, OFFER_NS, 5 * OFFER_NS);
	}
	more = petal_backup_step(&ring->backup);
	replica_keep_tell(ring);
	replica_doze_answer(ring);
	replica_disks_trim(ring, ring->backup.trim_pos, ring->backup.seen_pos,
			   ring->backup.disk_pos);
	if (ring->older != NULL && ring->backup.whole)
		replica_epochs_drop_older(ring);
	return more;
}

/* Records have arrived, here or at a backup. */
static void note_progress(struct replica *d, struct daemon_ring *ring)
{
	ring->progress_ns = d->now_ns;
	if (ring->role == DAEMON_PRIMARY) {
		d->progress++;
	} else if (!ring->backup.is_passive) {
		d->progress++;
		d->polling.listen_ns = d->now_ns + PETAL_POLL_AUTO_NS;
	}
}

/* Notes whether records have arrived, and whether anything else has moved. */
static void note_moves(struct replica *d, struct daemon_ring *ring)
{
	struct petal_primary_moves moves =
		ring->role == DAEMON_PRIMARY
			? ring->primary.moves
			: (struct petal_primary_moves){ ring->backup.cursor.pos,
							ring->backup.trim_pos };

	if (moves.records != ring->moves.records)
		note_progress(d, ring);
	/* The step may have woken its own ring. */
	ring->was_idle &= !ring->has_more &&
			  moves.records == ring->moves.records &&
			  moves.others == ring->moves.others;
	ring->moves = moves;
}

static void step_member(struct replica *d, struct daemon_ring *ring)
{
	bool more = ring->role == DAEMON_PRIMARY ? step_primary(d, ring)
						 : step_backup(d, ring);

	note_moves(d, ring);
	ring->has_more = more;
}

static bool step_slot(struct replica *d, struct daemon_ring *ring)
{
	if (!ring->used)
		return false;
	ring->was_idle = !ring->has_more;
	ring->has_more = false;
	if (ring->closing)
		replica_epochs_step_closing(d, ring);
	else if (!ring->superseded &&
		 (ring->role == DAEMON_PRIMARY || ring->role == DAEMON_BACKUP))
		step_member(d, ring);
	else if (!ring->superseded && ring->retains)
		replica_retain_step(d, ring);
	replica_tails_step(ring);
	return ring->has_more;
}

int replica_rings_step(struct replica *d)
{
	bool more = false;
	unsigned first;

	if (d->now_ns >= d->awake.tell_ns)
		tell_sleepers(d);
	/*
	 * The slots take turns in being the first one, because the journal and
	 * the wire take only so many requests at a time.
	 */
	first = replica_awake_next(d, d->first_slot + 1);
	if (first >= d->slots_end)
		first = replica_awake_next(d, 0);
	d->first_slot = first;
	replica_ports_plug(d, true);
	for (unsigned i = first; i < d->slots_end;
	     i = replica_awake_next(d, i + 1))
		more |= step_slot(d, &d->rings[i]);
	for (unsigned i = replica_awake_next(d, 0); i < first;
	     i = replica_awake_next(d, i + 1))
		more |= step_slot(d, &d->rings[i]);
	replica_ports_plug(d, false);
	return more;
}

static bool backup_has_news(const struct daemon_ring *ring)
{
	return petal_backup_news(&ring->backup) || replica_tails_news(ring);
}

/*
 * Whether bytes have come since the last step. petal_wire_arm() may have moved
 * them into memory. Then no descriptor tells of them.
 */
bool replica_rings_news(struct replica *d)
{
	bool any = false;

	DAEMON_EACH_AWAKE (d, i) {
		struct daemon_ring *ring = &d->rings[i];

		if (any || !replica_slots_is_current(ring))
			continue;
		if (ring->role == DAEMON_PRIMARY)
			any = petal_primary_news(&ring->primary);
		else if (ring->role == DAEMON_BACKUP)
			any = backup_has_news(ring);
	}
	return any;
}

bool replica_rings_hurry(const struct replica *d)
{
	DAEMON_EACH_AWAKE (d, i) {
		const struct daemon_ring *ring = &d->rings[i];

		if (!replica_slots_is_current(ring))
			continue;
		if (ring->role == DAEMON_PRIMARY
			    ? ring->primary.replication.hurry_pos >
				      ring->primary.replication.disk_pos
			    : ring->role == DAEMON_BACKUP &&
				      ring->backup.hurry_pos >
					      ring->backup.disk_pos)
			return true;
	}
	return d->awake.disk_waits > 0;
}

/* The lane. */

static bool has_news(const struct replica *d, const struct daemon_ring *ring)
{
	const struct petal_primary *p = &ring->primary;

	/* Only a short pause is worth polling through. */
	return (petal_primary_published(p) &&
		(!p->is_paused || d->now_ns < ring->reshape.pause_ns)) ||
	       ring->has_writes_ended || (ring->waits && petal_primary_news(p));
}

/* Returns whether a round is due. */
static bool serve_primary(struct replica *d, struct daemon_ring *ring)
{
	bool was_waiting = ring->waits;
	int more;

	ring->has_writes_ended = false;
	if (was_waiting)
		read_acks(d, ring);
	more = replica_intake_run(ring, petal_primary_lane);
	if (ring->tails.is_shown)
		replica_tails_show(ring);
	ring->waits = petal_primary_waits(&ring->primary);
	if (ring->waits)
		replica_ports_announce(ring);
	tell_lane(d, ring, !ring->waits);
	note_progress(d, ring);
	ring->has_more = true;
	return more != 0 || d->has_news;
}

enum daemon_lane replica_rings_lane(struct replica *d)
{
	enum daemon_lane lane = DAEMON_LANE_ALONE;
	bool is_plugged = false, is_due = false;

	/* Only a step tells a ring what has changed around it. */
	if (d->has_news)
		return DAEMON_LANE_ROUND;
	DAEMON_EACH_AWAKE (d, i) {
		struct daemon_ring *ring = &d->rings[i];
		bool leads = ring->role == DAEMON_PRIMARY;

		if (!replica_slots_is_current(ring) ||
		    (!leads && ring->role != DAEMON_BACKUP))
			continue;
		if (leads ? has_news(d, ring) : backup_has_news(ring)) {
			if (!is_plugged)
				replica_ports_plug(d, is_plugged = true);
			is_due |= leads ? serve_primary(d, ring)
					: step_slot(d, ring);
		}
		if (leads && (ring->waits ||
			      petal_load(&ring->log.marks->crowded_cpu,
					 PETAL_RELAXED) == d->polling.cpu))
			lane = DAEMON_LANE_WAITS;
	}
	if (is_plugged)
		replica_ports_plug(d, false);
	return is_due ? DAEMON_LANE_ROUND : lane;
}

static uint64_t primary_next_ns(const struct daemon_ring *ring)
{
	uint64_t next_ns = petal_primary_next_ns(&ring->primary);

	return ring->nap_ns < next_ns ? ring->nap_ns : next_ns;
}

uint64_t replica_rings_next_ns(const struct replica *d)
{
	uint64_t next_ns = replica_awake_next_ns(d);

	DAEMON_EACH_AWAKE (d, i) {
		const struct daemon_ring *ring = &d->rings[i];
		uint64_t ring_ns = PETAL_CLOCK_NEVER;

		/* replica_rings_step() skips these, too. */
		if (!ring->used || (ring->superseded && !ring->closing))
			continue;
		if (ring->closing)
			/* After that time it waits for a descriptor. */
			ring_ns = d->now_ns < ring->close_ns
					  ? ring->close_ns
					  : PETAL_CLOCK_NEVER;
		else if (ring->role == DAEMON_PRIMARY && !ring->primary.halted)
			ring_ns = primary_next_ns(ring);
		else if (ring->role == DAEMON_BACKUP && may_offer(d, ring))
			ring_ns = ring->offer_ns;
		if (ring_ns < next_ns)
			next_ns = ring_ns;
		/*
		 * If this time is over, the last step has not waited for more
		 * records.
		 */
		if (ring->linger_ns > d->now_ns && ring->linger_ns < next_ns)
			next_ns = ring->linger_ns;
		if (ring->announce_ns > d->now_ns &&
		    ring->announce_ns < next_ns)
			next_ns = ring->announce_ns;
	}
	return next_ns;
}
