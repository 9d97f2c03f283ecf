/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The protocol's primary and backup do no I/O by themselves. This file does for
 * them what they ask, with the wire, the journal, the registry and the
 * descriptors of processes.
 */
#include "fabric/replica/epoch/ports.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/config/shape.h"
#include "fabric/log/early.h"
#include "fabric/protocol/replication/pace.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/storage/disks.h"
#include "fabric/replica/core/doze.h"
#include "fabric/replica/core/former.h"
#include "fabric/replica/storage/high_water.h"
#include "fabric/replica/storage/keep.h"
#include "fabric/replica/epoch/memos.h"
#include "fabric/replica/core/opens.h"
#include "fabric/replica/storage/packs.h"
#include "fabric/replica/core/retention.h"
#include "fabric/replica/core/cas.h"
#include "fabric/replica/core/membership.h"
#include "fabric/replica/epoch/votes.h"
#include "fabric/replica/core/ways.h"
#include "shm/clock.h"
#include "shm/invariant.h"

/*
 * If nobody waits for the disk, records go to the journal in batches. A batch
 * waits for this time, or until it has so many bytes. Batches that begin
 * meanwhile are due together with it, and share its write.
 */
#define LINGER_NS PETAL_MS(1)
/* While the lane serves record after record, a batch would delay one, and waits so much longer. */
#define LINGER_MORE_NS PETAL_MS(3)
#define LINGER_BYTES (UINT64_C(64) << 10)
/* After so long in one batch, a backup reports its memory when its node next wakes. */
#define QUIET_NS PETAL_MS(5)
#define ORDERS_OFFSET 4096u /* behind the acks page */

/*
 * The cookie of a write names the slot, its generation, the member and the
 * flight. FLIGHT_LAST is the write of replica_ports_flush().
 */
#define FLIGHT_LAST 255u

static_assert(DAEMON_FLIGHTS < FLIGHT_LAST &&
		      DAEMON_FLIGHTS < PETAL_WIRE_WRITES_MAX,
	      "flights fit into a cookie, and into a connection");

static uint64_t cookie_of(const struct daemon_ring *ring, unsigned member,
			  unsigned flight)
{
	return (uint64_t)ring->generation << 32 | member << 24 | flight << 16 |
	       (uint64_t)(ring - ring->daemon->rings);
}

/*
 * Writes a line into a member's memory. Nobody is told when it arrives, because
 * a late line is still true.
 */
static int put_line(struct daemon_ring *ring, unsigned member, const void *line,
		    uint32_t length, uint64_t offset)
{
	if (!ring->members[member].keyed)
		return -ENOTCONN;
	if (replica_doze_end(ring, member) < 0)
		return -EAGAIN;
	return ring->daemon->world.wire.put(
		ring->daemon->wire, ring->config.members[member], line, length,
		&ring->members[member].lines, offset);
}

int replica_ports_put(struct daemon_ring *ring, unsigned member,
		      const void *place, const void *bytes, uint32_t length)
{
	return put_line(ring, member, bytes, length,
			(uint64_t)((const uint8_t *)place -
				   (const uint8_t *)ring->log.acks));
}

/* Writes records, and nothing reports the end of the write. */
static int push_data(struct daemon_ring *ring, unsigned member, uint64_t pos,
		     uint64_t length)
{
	struct daemon_member *m = &ring->members[member];
	int err = ring->daemon->world.wire.push(
		ring->daemon->wire, ring->config.members[member],
		ring->data_region, petal_log_at(&ring->log, pos), length,
		&m->data, pos & (ring->config.data_bytes - 1));

	if (err == 0 && !m->pushed) {
		m->pushed = true;
		m->pushed_pos = pos;
	}
	return err;
}

/* The writes in flight to a node, and how many rings have some. */
struct traffic {
	unsigned writes;
	unsigned rings;
};

static struct traffic traffic_to(const struct replica *d, uint32_t node)
{
	struct traffic traffic = { 0 };

	DAEMON_EACH_AWAKE (d, n) {
		const struct daemon_ring *ring = &d->rings[n];
		int i;

		if (!ring->used || ring->role != DAEMON_PRIMARY)
			continue;
		i = petal_ring_config_member(&ring->config, node);
		if (i < 0 || ring->primary.replication.members[i].writes == 0)
			continue;
		traffic.writes += ring->primary.replication.members[i].writes;
		traffic.rings++;
	}
	return traffic;
}

static bool port_carries_more(void *self, unsigned member, unsigned writes)
{
	struct daemon_ring *ring = self;
	uint32_t node = ring->config.members[member];

	return petal_window_allows(&ring->daemon->peers[node].window, writes,
				   traffic_to(ring->daemon, node).rings);
}

/*
 * Whether a write needs the notification for which the protocol asks. It would use up a receive.
 * A backup that polls needs one only at the end of a long record.
 */
static bool notifies(const struct daemon_ring *ring, unsigned member,
		     uint64_t length, enum petal_primary_told told)
{
	return told == PETAL_TOLD_BOTH &&
	       (!ring->daemon->peers[ring->config.members[member]].polls ||
		length >= PETAL_LOG_LONG_BYTES ||
		ring->members[member].has_part);
}

/*
 * A write whose end is reported. The report also covers all that was pushed to
 * this member before.
 */
static int write_data(struct daemon_ring *ring, unsigned member, uint64_t pos,
		      uint64_t length, enum petal_primary_told told)
{
	struct daemon_member *m = &ring->members[member];
	unsigned i = 0;
	int err;

	while (i < DAEMON_FLIGHTS && m->flights[i].busy)
		i++;
	if (i == DAEMON_FLIGHTS)
		return -EAGAIN;
	err = ring->daemon->world.wire.write(
		ring->daemon->wire, ring->config.members[member],
		ring->data_region, petal_log_at(&ring->log, pos), length,
		&m->data, pos & (ring->config.data_bytes - 1),
		notifies(ring, member, length, told), ring->config.id,
		cookie_of(ring, member, i));
	if (err < 0)
		return err;
	ring->unreported++;
	m->flights[i] = (struct daemon_flight){
		.busy = true,
		.flights =
			traffic_to(ring->daemon, ring->config.members[member])
				.writes +
			1,
		.begun_ns = ring->daemon->now_ns,
		.from_pos = m->pushed ? m->pushed_pos : pos,
		.end_pos = pos + length,
	};
	m->pushed = false;
	m->has_part = told == PETAL_TOLD_PRIMARY;
	return 0;
}

static int port_write(void *self, unsigned member, uint64_t pos,
		      uint64_t length, enum petal_primary_told told)
{
	const struct daemon_ring *ring = self;

	if (replica_doze_end(self, member) < 0)
		return -EAGAIN;
	PETAL_INVARIANT("doze.no_write_at_rest",
			ring->role != DAEMON_PRIMARY ||
				ring->members[member].doze == DAEMON_DOZE_NONE);
	return told == PETAL_TOLD_NOBODY
		       ? push_data(self, member, pos, length)
		       : write_data(self, member, pos, length, told);
}

/*
 * The provider may still read pushed records from this memory, and does not
 * report when it has finished. So before the memory is freed, an empty write
 * follows them to each member. Its end is reported after theirs. Returns
 * whether writes are still in flight.
 */
bool replica_ports_flush(struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		struct daemon_member *m = &ring->members[i];
		int err;

		if (!m->pushed)
			continue;
		err = ring->daemon->world.wire.write(
			ring->daemon->wire, ring->config.members[i],
			ring->data_region, ring->log.data, 0, &m->data, 0, true,
			ring->config.id, cookie_of(ring, i, FLIGHT_LAST));
		/*
		 * After any other failure the connection has ended, and reads
		 * nothing.
		 */
		m->pushed = err == -EAGAIN;
		ring->unreported += err == 0;
		if (m->pushed)
			return true;
	}
	return ring->unreported > 0;
}

void replica_ports_order(void *self, unsigned member)
{
	struct daemon_ring *ring = self;

	ring->members[member].order_due =
		put_line(ring, member, ring->log.orders, PETAL_LOG_LINE_BYTES,
			 ORDERS_OFFSET) < 0;
}

/*
 * Whether the next line of a passive backup would only wake its primary, which knows that the
 * records are held. Long ones may have travelled unchecked. If the disk is slow, the next record
 * brings a line.
 */
static bool has_no_news(const struct petal_backup *b)
{
	return b->is_passive && b->whole && b->told && b->journal_busy &&
	       !b->journal_frozen && b->journaled_to.pos == b->cursor.pos &&
	       b->told_disk_pos == b->disk_pos &&
	       b->told_trim_pos == b->trim_pos &&
	       b->cursor.pos - b->told_memory_pos < PETAL_LOG_LONG_BYTES;
}

/*
 * Whether the next line would report only memory, in a ring whose levels all wait for disks. The
 * end of the batch brings a line anyway, unless the disk is slow. Only early records (early.h) and
 * the level mem3 could use it sooner.
 */
static bool awaits_batch(const struct daemon_ring *ring)
{
	const struct petal_backup *b = &ring->backup;

	return ring->config.level.least >= PETAL_LEVEL_DISK2 && b->whole &&
	       b->told && b->journal_busy && !b->journal_frozen &&
	       b->told_disk_pos == b->disk_pos &&
	       b->prompt_pos == b->cursor.pos &&
	       ring->daemon->now_ns < ring->batch_ns + QUIET_NS;
}

/*
 * If the journal lies in a file system in memory, a batch in flight is done by
 * the next round. So the backup waits for that round, and reports memory and
 * disk by one write.
 */
static int port_acknowledge(void *self)
{
	struct daemon_ring *ring = self;
	int primary =
		petal_ring_config_member(&ring->config, ring->config.primary);

	if (has_no_news(&ring->backup) || awaits_batch(ring) ||
	    (ring->daemon->disk_in_memory && ring->backup.journal_busy))
		return -EAGAIN;
	return put_line(ring, (unsigned)primary, &ring->log.acks[ring->self],
			PETAL_LOG_LINE_BYTES,
			ring->self * sizeof(*ring->log.acks));
}

/* Whether a record from @from_pos on waits for a disk. */
static bool is_awaited(const struct daemon_ring *ring, uint64_t from_pos)
{
	uint64_t hurry_pos = ring->role == DAEMON_PRIMARY
				     ? ring->primary.replication.hurry_pos
				     : ring->backup.hurry_pos;

	return hurry_pos > from_pos ||
	       ring->config.level.least >= PETAL_LEVEL_DISK2;
}

/* Whether all records from @from_pos on are early, and wait for their commits (early.h). */
static bool is_early(const struct daemon_ring *ring, uint64_t from_pos)
{
	uint64_t prompt_pos = ring->role == DAEMON_PRIMARY
				      ? ring->primary.replication.prompt_pos
				      : ring->backup.prompt_pos;

	return prompt_pos <= from_pos && petal_early_is_announced(&ring->log);
}

/*
 * Whether the records from @from_pos to @to_pos may wait for more. A batch for
 * each record would cost each node a write and two context switches, and an
 * acknowledgement that wakes the primary. That is more than the replication of
 * the record costs.
 */
static bool may_linger(const struct daemon_ring *ring, uint64_t from_pos,
		       uint64_t to_pos)
{
	uint64_t most = ring->config.data_bytes / 16;

	if (most > LINGER_BYTES && !replica_ways_has_passive(ring))
		most = LINGER_BYTES;
	return (!is_awaited(ring, from_pos) || is_early(ring, from_pos)) &&
	       to_pos - from_pos < most;
}

/* Returns until when the records from @from_pos on wait, if they begin to wait now. */
static uint64_t begin_linger(struct daemon_ring *ring, uint64_t from_pos)
{
	struct replica *d = ring->daemon;

	if (d->now_ns >= d->linger_ns || is_early(ring, from_pos))
		d->linger_ns = d->now_ns + LINGER_NS;
	return d->linger_ns;
}

static bool is_due(const struct daemon_ring *ring, uint64_t due_ns)
{
	const struct replica *d = ring->daemon;

	if (d->looks && ring->role == DAEMON_PRIMARY && !ring->waits &&
	    d->now_ns < ring->progress_ns + PETAL_POLL_AUTO_NS)
		due_ns += LINGER_MORE_NS;
	return d->now_ns >= due_ns;
}

/*
 * Whether the batch waits for more records. Those of a passive backup have waited at its primary.
 */
static bool lingers(struct daemon_ring *ring, uint64_t from_pos,
		    uint64_t to_pos)
{
	if ((ring->role == DAEMON_BACKUP && ring->backup.is_passive) ||
	    !may_linger(ring, from_pos, to_pos))
		return false;
	if (ring->linger_pos != from_pos) {
		ring->linger_pos = from_pos;
		ring->linger_ns = begin_linger(ring, from_pos);
	}
	return !is_due(ring, ring->linger_ns);
}

/* Whether the primary needs the answer of a passive member, because its gate does not count. */
static bool needs_answer(const struct petal_primary *p, unsigned i)
{
	const struct petal_primary_member *member = &p->replication.members[i];

	return (member->held_pos < member->sent_pos && !member->is_landing) ||
	       !member->whole || p->is_paused;
}

void replica_ports_announce(struct daemon_ring *ring)
{
	uint64_t due_ns = ring->announce_ns, now_ns = ring->daemon->now_ns;

	ring->announce_ns = 0;
	/* I16: after CLOSED, a backup may free its memory. */
	if (ring->said_closed)
		return;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *member =
			&ring->primary.replication.members[i];
		uint64_t from_pos = ring->members[i].announced_pos;
		/* Each announcement of a part would make the backup check the whole record. */
		uint64_t to_pos = MAX(member->sent_pos, member->part_end_pos);

		if (!member->is_passive || !member->attached ||
		    to_pos <= from_pos)
			continue;
		if (!needs_answer(&ring->primary, i) &&
		    may_linger(ring, from_pos, to_pos) &&
		    (due_ns == 0 || !is_due(ring, due_ns)))
			ring->announce_ns =
				due_ns != 0 ? due_ns
					    : begin_linger(ring, from_pos);
		else if (put_line(ring, i, &to_pos, sizeof(to_pos),
				  ORDERS_OFFSET +
					  offsetof(struct petal_log_orders,
						   announced_pos)) == 0)
			ring->members[i].announced_pos = to_pos;
		else
			ring->announce_ns = now_ns;
	}
}

static int port_journal(void *self, const struct petal_record_cursor *from,
			const struct petal_record_cursor *to, uint64_t trim_pos)
{
	struct daemon_ring *ring = self;
	bool is_primary = ring->role == DAEMON_PRIMARY;
	uint64_t whole_pos = is_primary ? ring->primary.start_pos
					: ring->backup.whole_pos;
	uint64_t renewed_pos =
		is_primary ? ring->primary.replication.renewal.end_pos
			   : ring->backup.renewal.end_pos;
	uint64_t end_pos = is_primary ? ring->primary.accepted.pos
				      : ring->backup.cursor.pos;
	bool is_piece = ring->yields && to->pos < end_pos;
	struct replica *d = ring->daemon;

	/* Fabric/protocol/runs.h decides what the journal may forget. */
	(void)trim_pos;
	if (!is_piece && lingers(ring, from->pos, to->pos))
		return -EAGAIN;
	/* A ring that has just woken gets the limit for its batches only in the next round. */
	if (!ring->yields && to->pos - from->pos > d->hang.piece_bytes &&
	    replica_hang_yields(d, ring))
		return -EAGAIN;
	ring->linger_ns = 0;
	ring->batch_ns = d->now_ns;
	ring->piece_ns = is_piece ? d->now_ns : 0;
	if (is_awaited(ring, from->pos))
		d->hang.awaited_ns = ring->awaited_ns =
			d->now_ns + PETAL_PACE_YIELD_NS;
	return replica_disks_journal(ring, from, to,
				     renewed_pos > whole_pos ? renewed_pos
							     : whole_pos);
}

/* Whether another member counts already, so that the epoch can open with it. */
static bool has_voter(const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self &&
		    ring->primary.replication.members[i].attached &&
		    ring->primary.replication.members[i].voter)
			return true;
	}
	return false;
}

static void admitted(struct replica *d, const struct daemon_swap *swap,
		     int status)
{
	struct daemon_ring *ring = swap->ring;

	if (!ring->used || ring->generation != swap->ring_generation)
		return;
	replica_awake_ring(ring);
	/* After a success the new configuration tells it, as on every node. */
	if (status < 0)
		ring->primary.replication.members[swap->member].asked = false;
	d->reopen_ns = d->now_ns; /* read the registry in this step */
}

/*
 * Whether a member has a new journal that does not have the log yet. Its memory waits for it, so
 * that no level counts a disk which a recovery cannot use. See also former.h.
 */
static bool awaits_disk(const struct daemon_ring *ring, unsigned i)
{
	const struct petal_primary_member *member =
		&ring->primary.replication.members[i];
	const char *disk = ring->daemon->peers[ring->config.members[i]].disk;

	return !member->disk_failed && member->disk_pos < member->joined_pos &&
	       strcmp(disk, ring->config.disks[i]) != 0;
}

/* While the ring can do without a new member, the former one keeps the vote of its memory, too. */
static bool awaits_packs(const struct daemon_ring *ring, unsigned i)
{
	return replica_former_has_to_stay(ring, i) &&
	       !ring->primary.replication.members[i].disk_failed &&
	       has_voter(ring);
}

/*
 * Asks the registry to name the present memory and disk of a member, so that
 * the member counts (I10).
 */
static void port_admit(void *self, unsigned member)
{
	struct daemon_ring *ring = self;
	struct replica *d = ring->daemon;
	struct petal_ring_config config = ring->config;
	char key[PETAL_REGISTRY_KEY_MAX + 1];
	struct daemon_swap *swap = NULL;
	json_t *object;
	char *text;

	if (replica_swaps_are_busy(d)) {
		ring->primary.replication.members[member].asked = false;
		return;
	}

	/*
	 * The epoch has to open first. Two changes of the registry's value at a
	 * time would collide.
	 */
	if (awaits_disk(ring, member) || awaits_packs(ring, member) ||
	    (config.recovering && !replica_votes_needs_more(ring) &&
	     has_voter(ring))) {
		ring->primary.replication.members[member].asked = false;
		return;
	}
	strcpy(config.incs[member], d->peers[config.members[member]].inc);
	if (!ring->primary.replication.members[member].disk_failed &&
	    !replica_former_has_to_stay(ring, member))
		strcpy(config.disks[member],
		       d->peers[config.members[member]].disk);
	snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%s", config.name);
	object = petal_ring_config_json(&config);
	text = json_dumps(object, JSON_COMPACT);
	json_decref(object);
	if (text != NULL)
		swap = replica_swaps_add(d, DAEMON_SWAP_ADMIT, admitted, key,
					 config.version, text,
					 (uint32_t)strlen(text));
	free(text);
	if (swap == NULL) {
		ring->primary.replication.members[member].asked = false;
		return;
	}
	swap->ring = ring;
	swap->ring_generation = ring->generation;
	swap->member = member;
}

static void port_signal(void *self, uint32_t owner)
{
	struct daemon_ring *ring = self;

	replica_opens_signal(ring->daemon, ring, owner);
}

void replica_ports_name_disk(struct daemon_ring *ring, unsigned i)
{
	const struct replica *d = ring->daemon;
	const char *disk = i == ring->self
				   ? d->disk
				   : d->peers[ring->config.members[i]].disk;

	ring->primary.replication.members[i].disk_unnamed =
		strcmp(disk, ring->config.disks[i]) != 0;
}

static void tell_polling(struct petal_log_marks *marks, uint16_t us)
{
	bool is_always = us == PETAL_CONFIG_POLL_ALWAYS;

	petal_store(&marks->poll_us, is_always ? PETAL_CONFIG_POLL_US_MAX : us,
		    PETAL_RELAXED);
	petal_store(&marks->always_polls, is_always, PETAL_RELAXED);
}

/* Returns the end of the lanes that a parent holds for its child; 0: the ring is no parent. */
static uint8_t held_end(const struct daemon_ring *ring)
{
	char family[PETAL_QUEUE_NAME_BYTES], name[PETAL_QUEUE_NAME_BYTES];
	struct petal_ring_config child;

	if (!ring->config.is_splitting || ring->config.is_restoring)
		return 0;
	petal_lanes_ring(ring->config.name, family);
	petal_lanes_name(family, petal_shape_lanes(&ring->config).end, name);
	/* A child that is being created again may have any higher lane. */
	return replica_tie_read(ring->daemon, name, &child)
		       ? petal_shape_lanes(&child).end
		       : PETAL_LANES;
}

int replica_ports_open_primary(struct daemon_ring *ring,
			       const struct petal_recovery *recovery)
{
	struct petal_primary_port port = {
		.self = ring,
		.write = port_write,
		.copy = replica_ways_copy,
		.landed_pos = replica_ways_landed_pos,
		.carries_more = port_carries_more,
		.order = replica_ports_order,
		.journal = port_journal,
		.admit = port_admit,
		.signal = port_signal,
		.day = replica_memos_day,
		.now_ns = replica_memos_now_ns,
		.tag = replica_memos_tag,
		.known_ns = PETAL_MS(ring->config.known_ms),
		.ignores_content = strncmp(ring->config.name, "sqs-", 4) == 0,
		.held_end = held_end(ring),
		.shelves = daemon_packs_port,
		.audit = ring->daemon->world.audit,
	};
	int err;

	err = ring->daemon->world.programs.open_bell(ring);
	if (err < 0)
		return err;
	ring->bell_fd = err;
	tell_polling(ring->log.marks, ring->daemon->config.poll_us);
	err = petal_primary_open(&ring->primary, &ring->log, ring->self, &port,
				 recovery);
	if (err < 0)
		return err;
	err = replica_retention_inherit(ring);
	if (err < 0) {
		petal_primary_close(&ring->primary);
		return err;
	}
	ring->primary.retention.size.is_small =
		petal_shape_is_small(&ring->config);
	replica_high_water_forget(ring->daemon, ring->config.id);
	replica_ports_name_disk(ring, ring->self);
	petal_primary_least(&ring->primary,
			    petal_ring_config_least(&ring->config));
	return 0;
}

static void port_whole(void *self)
{
	struct daemon_ring *ring = self;

	replica_high_water_forget(ring->daemon, ring->config.id);
	replica_keep_tell(ring);
}

void replica_ports_open_backup(struct daemon_ring *ring)
{
	struct petal_backup_port port = {
		.self = ring,
		.acknowledge = port_acknowledge,
		.journal = port_journal,
		.whole = port_whole,
		.now_ns = replica_memos_now_ns,
	};

	petal_backup_open(&ring->backup, &ring->log, ring->self, &port);
}

/* The wire comes first, so that no memory level waits for the journal's system call. */
void replica_ports_plug(struct replica *d, bool is_on)
{
	d->world.wire.plug(d->wire, is_on);
	d->world.journal.plug(d->journal, is_on);
}

void replica_ports_signal_all(struct daemon_ring *ring)
{
	for (uint32_t i = 1; i < PETAL_LOG_OWNERS; i++) {
		if (ring->primary.replication.owners[i].attached)
			replica_opens_signal(ring->daemon, ring, i);
	}
}
