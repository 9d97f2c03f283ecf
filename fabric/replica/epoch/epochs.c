/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens each ring that the registry has and of which this node is a member, and
 * closes it when it is deleted.
 *
 * A later epoch of a ring gets a slot and memory of its own, and the records
 * that are still needed are copied there. The older slot is fenced. It speaks
 * for this member until the new log is whole, and is closed then. Within an
 * epoch, the registry changes only the state of the ring, and which
 * incarnations and disks count.
 *
 * That memory comes from the stock (daemon/host/preallocation.h). If a large ring has none there, a
 * thread makes it. Meanwhile the heir waits, and a backup stays fenced in the
 * older epoch, as if its registry were behind.
 *
 * A later epoch may have another size (admin/reconfigure.c). Then each member writes its
 * log to the journal again, so that all batches of a run have one size. If a
 * log does not fit into a smaller ring, a backup gets the primary's log, and an
 * heir asks for its old size back (failover.c). A log of another size from the
 * disk or from the keeper speaks from a slot of that size.
 *
 * Failures:
 * - Memory or descriptors are missing, or the adapter refuses. petald says so
 *   once, and tries again each second.
 * - The primary has restarted without the memory of its epoch (DAEMON_LOST).
 * - The bytes make no sense. The ring is halted, and petald says where.
 *
 * The memory of an epoch is freed only when no other node writes there (I16). A
 * write to a freed region would end the connection, and with it all other rings
 * of the two nodes. So each member stops, waits for the end of its own writes,
 * and sends CLOSED to the others. Then it waits until they have sent CLOSED,
 * too, or are gone. A deposed primary may send it late or never. So it is cut
 * off at the fence, before this member looks a last time at what was written.
 *
 * Each epoch has new memory, so an old primary that still writes cannot affect it (I8). Price: a
 * ring needs twice its memory, and the loop does nothing else while it copies the log. That takes
 * seconds for GiB of waiting messages, which should be copied in steps.
 */
#include "fabric/replica/epoch/epochs.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "fabric/log/states.h"
#include "fabric/config/shape.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/completion.h"
#include "fabric/replica/storage/disks.h"
#include "fabric/replica/core/former.h"
#include "fabric/replica/admin/import.h"
#include "fabric/replica/epoch/intake.h"
#include "fabric/replica/storage/keep.h"
#include "fabric/replica/epoch/news.h"
#include "fabric/replica/core/opens.h"
#include "fabric/replica/storage/packs.h"
#include "fabric/replica/epoch/ports.h"
#include "fabric/replica/storage/restore.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/cas.h"
#include "fabric/replica/epoch/tails.h"
#include "fabric/replica/core/membership.h"
#include "fabric/replica/epoch/votes.h"
#include "fabric/replica/core/ways.h"
#include "shm/clock.h"
#include "shm/error.h"

#define CLOSE_NS PETAL_S(5)  /* how long CLOSED of others is awaited */
#define REOPEN_NS PETAL_S(1) /* the loop never sleeps longer */
/* A round opens so many logs, and more only if it has time left. */
#define ROUND_LOGS 8u
/* The steps of many slots take long, and must not use up that time. */
#define ROUND_NS(awake) (PETAL_MS(5) + (awake) / 32 * PETAL_US(500))
#define SPARE_NS PETAL_S(1) /* for others to open their memory */

static enum daemon_role role_of(const struct replica *d,
				const struct petal_ring_config *config)
{
	int self = petal_ring_config_member(config, d->config.self);

	if (self < 0)
		return DAEMON_NOT_MEMBER;
	if (config->primary != d->config.self)
		return DAEMON_BACKUP;
	if (strcmp(config->incs[self], d->inc) != 0)
		return DAEMON_LOST;
	if (config->recovering)
		return DAEMON_HEIR;
	return config->epoch == 1 ? DAEMON_PRIMARY : DAEMON_LOST;
}

/* Memory. */

static bool has_log(const struct daemon_ring *ring)
{
	return ring->log.marks != NULL;
}

/*
 * The other members open their memory at the same time, and on a busy host they
 * may be silent meanwhile. A failover would make all of them open memory once
 * more. So this node does not miss them for a while.
 *
 * Call this only when the ring is open. A ring that cannot be opened is tried
 * again each second, and would hide the death of a host all the time.
 */
static void spare_members(const struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		petal_member_spare(&d->members, ring->config.members[i],
				   d->world.now_ns(d) + SPARE_NS);
}

bool replica_epochs_must_pause(const struct replica *d)
{
	return d->opened >= ROUND_LOGS &&
	       d->world.now_ns(d) >= d->now_ns + ROUND_NS(d->awake.count);
}

static int open_memory(struct daemon_ring *ring, uint64_t start_pos)
{
	int err = ring->daemon->world.memory.take(ring, start_pos);

	if (err < 0)
		return err;
	ring->daemon->opened++;
	ring->log.outlives = ring->daemon->keep.fd >= 0;
	replica_keep_put(ring);
	return 0;
}

static void unregister(struct daemon_ring *ring)
{
	ring->daemon->world.wire.unregister(ring->data_region);
	ring->daemon->world.wire.unregister(ring->lines_region);
	ring->data_region = NULL;
	ring->lines_region = NULL;
}

/* Closes what open_memory() has opened, and the bell. */
static void close_memory(struct daemon_ring *ring)
{
	if (ring->bell_fd >= 0)
		ring->daemon->world.programs.close_bell(ring);
	ring->bell_fd = -1;
	if (has_log(ring)) {
		replica_tails_close(ring);
		replica_ways_close(ring);
		ring->daemon->world.memory.drop(ring);
	}
	replica_keep_drop(ring);
}

static void close_ring(struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;

	if (has_log(ring)) {
		petal_store(&ring->log.marks->state, PETAL_LOG_CLOSED,
			    PETAL_RELAXED);
		if (ring->role == DAEMON_PRIMARY) {
			replica_ports_signal_all(ring);
			petal_primary_close(&ring->primary);
		}
	}
	close_memory(ring);
	/*
	 * The ring may go on at its primary, so programs that use it there hear
	 * nothing.
	 */
	if (ring->moved_fd >= 0)
		d->world.programs.close(d, ring->moved_fd);
	replica_restore_cancel(ring);
	replica_restore_free_record(ring);
	ring->used = false;
	replica_awake_skip(ring, NULL);
	while (d->slots_end > 0 && !d->rings[d->slots_end - 1].used)
		d->slots_end--;
}

/* The journal. */

static bool journal_is_busy(const struct daemon_ring *ring)
{
	if (ring->role == DAEMON_PRIMARY)
		return ring->primary.replication.journal_busy;
	return ring->role == DAEMON_BACKUP && ring->backup.journal_busy;
}

bool replica_epochs_is_read(const struct daemon_ring *ring)
{
	return ring->journaling && journal_is_busy(ring);
}

static void end_journaling(const struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;

	for (unsigned i = 0; i < d->slots_end; i++) {
		if (d->rings[i].used &&
		    d->rings[i].config.id == ring->config.id)
			d->rings[i].journaling = false;
	}
}

void replica_epochs_attach_journal(struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;

	if (ring->journaling || (journal_is_busy(ring) && !d->hang.is_hung) ||
	    replica_disks_move(ring) < 0)
		return;
	end_journaling(ring);
	ring->journaling = true;
}

/* The log that speaks for this member. */

/*
 * A disk that the registry does not name may lack records that this member has
 * acknowledged. So it has no vote.
 */
static bool speaks_by_disk(const struct daemon_ring *ring)
{
	return ring->backup.remembers &&
	       strcmp(ring->config.disks[ring->self], ring->daemon->disk) == 0;
}

struct daemon_ring *replica_epochs_speaker(struct daemon_ring *ring)
{
	if (ring->role == DAEMON_PRIMARY ||
	    (ring->role == DAEMON_BACKUP &&
	     (ring->backup.whole || speaks_by_disk(ring))))
		return ring;
	return ring->older;
}

bool replica_epochs_may_speak(const struct daemon_ring *speaker)
{
	return speaker != NULL && !speaker->unmendable &&
	       !(speaker->role == DAEMON_PRIMARY && speaker->primary.halted);
}

struct petal_record_cursor replica_epochs_end(const struct daemon_ring *speaker)
{
	return speaker->role == DAEMON_PRIMARY ? speaker->primary.accepted
					       : speaker->backup.cursor;
}

int replica_epochs_leaves(const struct daemon_ring *speaker,
			  struct petal_recovery *ret_recovery)
{
	int err;

	if (speaker->role == DAEMON_PRIMARY)
		err = petal_primary_leaves(&speaker->primary, ret_recovery);
	else
		err = petal_backup_leaves(&speaker->backup, ret_recovery);
	/*
	 * The journal may have read these records before they were repaired, so
	 * it gets the whole log again.
	 */
	if (err == 0 && speaker->mended)
		petal_recovery_anew(ret_recovery);
	return err == 0 ? petal_recovery_check(ret_recovery, NULL) : err;
}

/*
 * Whether the primary's node has a later process, which never led this epoch. To shut it out would
 * only disturb the other rings of the two nodes.
 */
static bool is_restarted(const struct daemon_ring *ring, unsigned i)
{
	const struct daemon_peer *peer =
		&ring->daemon->peers[ring->config.members[i]];

	return peer->up && peer->inc[0] != '\0' &&
	       (ring->lost_epoch == ring->config.epoch ||
		strcmp(peer->inc, ring->config.incs[i]) != 0);
}

/*
 * Whether a member may write to this memory: the primary writes records and
 * orders, and a backup writes acknowledgements.
 */
static bool is_writer(const struct daemon_ring *ring, unsigned i)
{
	if (i == ring->self || ring->data_region == NULL || ring->is_shut)
		return false;
	return ring->role == DAEMON_PRIMARY
		       ? ring->members[i].keyed
		       : ring->config.members[i] == ring->config.primary &&
				 !is_restarted(ring, i);
}

/*
 * Makes sure that no other node writes to this memory, even if it believes that
 * it may. The connections have to end, because a write that has begun would go
 * on after the keys are withdrawn.
 */
static void shut(struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (is_writer(ring, i) && !ring->members[i].closed &&
		    d->world.wire.drop(d->wire, ring->config.members[i]) == 0)
			d->counts.shut_out++;
	}
	ring->is_shut = true;
}

/*
 * Shuts deposed primaries out of the memory of all older epochs, because this
 * member may still have to speak by it.
 */
static void shut_deposed_out(struct daemon_ring *ring, uint32_t heir)
{
	struct replica *d = ring->daemon;

	for (unsigned i = 0; i < d->slots_end; i++) {
		struct daemon_ring *one = &d->rings[i];

		if (one->used && one->config.id == ring->config.id &&
		    one->role == DAEMON_BACKUP && one->data_region != NULL &&
		    one->config.primary != heir) {
			shut(one);
			unregister(one);
		}
	}
}

/*
 * I8: the log does not change after this call. A primary that follows itself
 * has stopped. Any other deposed primary may not know it yet, and could still
 * write into the log by which this member speaks. So it is shut out first.
 */
void replica_epochs_fence(struct daemon_ring *ring, uint32_t heir)
{
	shut_deposed_out(ring, heir);
	if (ring->retains && ring->older != NULL)
		ring = ring->older;
	if (ring->role == DAEMON_PRIMARY) {
		petal_primary_depose(&ring->primary);
		replica_ports_signal_all(ring);
	} else if (ring->role == DAEMON_BACKUP) {
		petal_backup_fence(&ring->backup);
	}
	replica_keep_tell(ring);
}

static void begin_closing(struct daemon_ring *ring)
{
	replica_awake_ring(ring)->closing = true;
	ring->close_ns = ring->daemon->now_ns + CLOSE_NS;
}

void replica_epochs_drop_older(struct daemon_ring *ring)
{
	if (ring->older != NULL)
		begin_closing(ring->older);
	ring->older = NULL;
}

/* Prepares a log for the ring's present size. Returns whether the log fits. */
static bool fit(const struct daemon_ring *ring, struct petal_recovery *recovery)
{
	if (recovery->log->geometry.data_bytes == ring->config.data_bytes)
		return true;
	petal_recovery_anew(recovery);
	return petal_recovery_fits(recovery, ring->config.data_bytes);
}

/*
 * A backup begins an epoch with the records that its older log has up to the
 * seal. If that log is missing, damaged or too large, the backup begins with
 * nothing, and the primary sends everything.
 */
static void inherit_backup(struct daemon_ring *ring,
			   struct petal_recovery *recovery)
{
	/* The first log of a split's child is empty, and no part of its next one. */
	if (ring->older == NULL ||
	    replica_epochs_leaves(ring->older, recovery) < 0 ||
	    (petal_shape_is_unborn(&ring->config) &&
	     ring->older->config.epoch == 1))
		recovery->log = NULL;
	if (recovery->log != NULL)
		replica_news_given_up(ring, &recovery->end);
	/*
	 * If the keeper has kept a log of this epoch, its records beyond the
	 * seal count.
	 */
	if (!ring->config.recovering &&
	    (ring->older == NULL ||
	     ring->older->config.epoch < ring->config.epoch))
		petal_recovery_cut(recovery, &ring->config.sealed);
	if (recovery->log != NULL && !fit(ring, recovery))
		recovery->log = NULL;
}

/*
 * The ring was made with this incarnation, which has no log of it. The keeper gives an incarnation
 * to the next petald only with a whole log of each ring. So no earlier petald had any of this one.
 */
static bool is_new(const struct daemon_ring *ring)
{
	return ring->config.epoch == 1 && ring->backup.cursor.lsn == 0 &&
	       strcmp(ring->config.incs[ring->self], ring->daemon->inc) == 0;
}

/* Whether the journal has a log of the ring from before a change of its size. */
static bool is_resized(const struct daemon_ring *ring)
{
	return replica_restore_bytes(ring->daemon, &ring->config) !=
	       ring->config.data_bytes;
}

static int open_backup(struct daemon_ring *ring, bool busy)
{
	struct petal_recovery recovery = { 0 };
	int err;

	inherit_backup(ring, &recovery);
	recovery.journal_busy = busy;
	err = open_memory(ring, recovery.log == NULL ? 0 : recovery.base.pos);
	if (err < 0)
		return err;
	if (recovery.log != NULL)
		err = petal_recovery_copy(&recovery, &ring->log);
	if (err < 0)
		return err;
	replica_ports_open_backup(ring);
	petal_backup_seed(&ring->backup, &recovery);
	if (ring->older == NULL && !is_resized(ring)) {
		replica_restore_adopt(ring->daemon, ring);
		if (is_new(ring))
			petal_backup_begin_new(&ring->backup);
		replica_news_given_up(ring, &ring->backup.cursor);
	}
	return 0;
}

/* Puts the log of a backup in the place of an empty ring's log: see import.h. */
static void take_import(const struct daemon_ring *ring,
			struct petal_recovery *recovery)
{
	const struct daemon_import *import = replica_slots_import(ring);

	if (import == NULL)
		return;
	recovery->log = import->log;
	recovery->base = import->base;
	recovery->end = import->end;
	/* The sessions come from the records, and the ring's clock from the time of day. */
	recovery->exact = false;
	recovery->is_ahead = true;
	recovery->clock = (struct petal_memo_clock){ 0 };
	recovery->age_ns = import->age_ns;
	petal_recovery_anew(recovery);
}

/*
 * Puts the log of a split's parent in the place of the child's: see split.h. Returns the parent;
 * NULL: the child goes on with its empty log, and will be deleted.
 */
static const struct daemon_ring *take_cut(const struct daemon_ring *ring,
					  struct petal_recovery *recovery)
{
	const struct daemon_ring *parent = replica_slots_parent(ring);
	struct petal_recovery cut;

	if (parent == NULL || !replica_slots_may_take_cut(ring) ||
	    parent->role != DAEMON_PRIMARY ||
	    parent->config.epoch >= ring->config.epoch ||
	    parent->config.data_bytes > ring->config.data_bytes ||
	    parent->config.queue_count != ring->config.queue_count ||
	    replica_epochs_leaves(parent, &cut) < 0)
		return NULL;
	cut.parent = parent->config.id;
	cut.journal_busy = recovery->journal_busy;
	cut.journal_frozen = recovery->journal_frozen;
	petal_recovery_anew(&cut);
	*recovery = cut;
	return parent;
}

int replica_epochs_inherit(struct daemon_ring *ring)
{
	const struct daemon_ring *parent = NULL;
	struct petal_sessions sessions;
	struct petal_recovery recovery;
	int err;

	if (ring->daemon->world.memory.is_coming(ring->daemon, &ring->config))
		return -EINPROGRESS;
	err = replica_epochs_leaves(ring->older, &recovery);
	if (err == 0) {
		take_import(ring, &recovery);
		parent = take_cut(ring, &recovery);
	}
	if (err == 0 && !fit(ring, &recovery))
		return -EMSGSIZE;
	if (err == 0 &&
	    recovery.end.pos - recovery.base.pos + PETAL_RECORD_DURABLE_BYTES >
		    ring->config.data_bytes)
		return -EOVERFLOW;
	if (err == 0 && (ring->config.source != PETAL_RING_CONFIG_MEMORY ||
			 replica_votes_may_lose(&ring->config)))
		replica_news_cold(ring, &recovery);
	if (err == 0 &&
	    (!recovery.exact || replica_votes_may_lose(&ring->config))) {
		petal_recovery_sessions(&recovery, &sessions);
		petal_sessions_doubt(&sessions, ring->config.epoch);
		recovery.sessions = &sessions;
	}
	if (err == 0)
		err = open_memory(ring, recovery.base.pos);
	if (err == 0)
		err = petal_recovery_copy(&recovery, &ring->log);
	if (err == 0)
		err = replica_ports_open_primary(ring, &recovery);
	if (err < 0) {
		close_memory(ring);
		return err;
	}
	spare_members(ring);
	ring->role = DAEMON_PRIMARY;
	ring->sealed = recovery.end;
	if (parent != NULL) {
		ring->split.cut_epoch = parent->config.epoch;
		ring->split.cut_pos = recovery.end.pos;
	}
	replica_news_role(ring, 0);
	replica_keep_tell(ring);
	replica_epochs_drop_older(ring);
	return 0;
}

/* Opening. */

static struct daemon_ring *free_slot(struct replica *d)
{
	unsigned i = 0;

	while (i < d->slots_end && d->rings[i].used)
		i++;
	if (i == DAEMON_SLOTS_MAX)
		return NULL;
	if (i == d->slots_end)
		d->slots_end++;
	return &d->rings[i];
}

/* Lets split.c look at a ring's new value. */
static void note_split(struct replica *d,
		       const struct petal_ring_config *config)
{
	if (config->is_splitting)
		d->split.look_ns = d->split.news_ns = d->now_ns;
}

static struct daemon_ring *begin_slot(struct replica *d,
				      const struct petal_ring_config *config,
				      struct daemon_ring *older)
{
	struct daemon_ring *ring = free_slot(d);

	if (ring == NULL || (older == NULL && replica_slots_full(d))) {
		if (config->version > d->said_version)
			replica_say(d, DAEMON_WARNING,
				    "ring '%s' is one more than the %u "
				    "that a cluster may have",
				    config->name, DAEMON_RINGS_MAX);
		/* A ring that is closing may make room soon. */
		d->reopen_ns = d->now_ns + REOPEN_NS;
		return NULL;
	}
	memset(ring, 0, sizeof(*ring));
	ring->used = true;
	ring->seen = true;
	ring->daemon = d;
	replica_awake_ring(ring);
	ring->config = *config;
	ring->generation = ++d->next_generation;
	ring->bell_fd = -1;
	ring->moved_fd = -1;
	ring->older = older;
	ring->split.since_version = config->version;
	ring->split.wanted_ns = d->now_ns;
	ring->split.awaits_memory = petal_shape_is_unborn(config) &&
				    config->epoch == 1;
	note_split(d, config);
	if (older != NULL) {
		ring->deletion = older->deletion;
		ring->deletion.is_decided |= petal_states_is_unused(
			config->queues[ring->deletion.index].name);
	}
	ring->role = role_of(d, config);
	if (ring->role != DAEMON_NOT_MEMBER)
		ring->self = (unsigned)petal_ring_config_member(config,
								d->config.self);
	petal_failover_open(&ring->failover, ring->self);
	return ring;
}

/*
 * Puts the journal's log of a ring into a slot of its own, which has the size
 * of that log. The slot speaks for this disk, and becomes the older slot of
 * @ring. There is no such slot if the disk has no vote or no such log.
 *
 * Return: 0, or a failure if there is no room for the log.
 */
static int recall(struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;
	struct daemon_ring *older = begin_slot(d, &ring->config, ring);
	int err;

	if (older == NULL)
		return -ENOMEM;
	older->older = NULL;
	older->role = DAEMON_BACKUP;
	older->superseded = true;
	if (ring->retains)
		strcpy(older->config.disks[older->self], d->disk);
	older->config.data_bytes = replica_restore_bytes(d, &ring->config);
	/* A backup keeps no ids, and a smaller ring may not allow so many. */
	for (unsigned i = 0; i < older->config.queue_count; i++)
		older->config.queues[i].known_ids = 0;
	err = open_memory(older, 0);
	if (err < 0) {
		close_ring(older);
		return err;
	}
	/* No other node writes there, and the epoch goes on in @ring. */
	if (ring->role == DAEMON_BACKUP || ring->retains) {
		unregister(older);
		older->said_closed = true;
	}
	spare_members(older);
	replica_ports_open_backup(older);
	replica_restore_adopt(d, older);
	petal_backup_fence(&older->backup);
	if (speaks_by_disk(older))
		ring->older = older;
	else
		close_ring(older);
	return 0;
}

/* Whether the registry names this node's journal, as that of a member or of a former member. */
static bool is_disk_named(const struct daemon_ring *ring)
{
	const struct replica *d = ring->daemon;
	int i = replica_former_find(&ring->config, d->config.self);

	return i < 0 ? strcmp(ring->config.disks[ring->self], d->disk) == 0
		     : replica_former_has_disk(&ring->config, (unsigned)i,
					       d->disk);
}

/* Lets a former primary or member speak by its disk, or notes that this has to wait. */
static void recall_lost(struct daemon_ring *lost)
{
	struct replica *d = lost->daemon;

	/*
	 * The disk may get its vote later, because our registry may be behind.
	 */
	if (!is_disk_named(lost))
		return;
	lost->unread = recall(lost) < 0;
	if (lost->unread)
		d->reopen_ns = d->now_ns + REOPEN_NS;
}

bool replica_epochs_has_disk_log(const struct daemon_ring *ring)
{
	return is_disk_named(ring) &&
	       replica_restore_has_log(ring->daemon, ring->config.id);
}

/* The run goes on from the recalled log, so no other slot may write to it any more. */
static int recall_again(struct daemon_ring *ring)
{
	if (!replica_disks_retire(ring->daemon, ring->config.id))
		return -EBUSY;
	end_journaling(ring);
	return recall(ring);
}

/*
 * I10: older epochs name this node's memory. The promise keeps the disk's log out of them, even
 * after a restart with a registry that is behind.
 */
static bool promise_epoch(const struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;

	return petal_promise_raise(&d->promise, ring->config.id,
				   ring->config.epoch) >= 0 &&
	       petal_promise_try(&d->promise) >= 0;
}

int replica_epochs_reread(struct daemon_ring *ring)
{
	const struct daemon_ring *journaled = replica_slots_journaled(ring);
	struct replica *d = ring->daemon;
	struct daemon_ring *useless = ring->older;
	int err = 0;

	if (d->hang.is_hung ||
	    (journaled != NULL && journal_is_busy(journaled)) ||
	    !promise_epoch(ring))
		return -EBUSY;
	ring->older = NULL;
	if (replica_epochs_has_disk_log(ring))
		err = replica_restore_again(ring, recall_again);
	/* Without any older log, this member would answer that it has no record. */
	if (err < 0) {
		ring->older = useless;
		return err;
	}
	ring->unread = false;
	if (useless != NULL)
		begin_closing(useless);
	return 0;
}

/*
 * Puts the log that the last petald had in memory into a slot of its own. The
 * role that the last petald had in this epoch is over. If it was the primary,
 * the epoch has lost its primary.
 *
 * Returns false if there is no free slot. Then the ring is not opened.
 */
static bool take_kept(struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;
	struct daemon_ring *older;

	if (ring->role == DAEMON_NOT_MEMBER && !ring->retains) {
		replica_keep_discard(d, ring->config.id);
		return true;
	}
	older = begin_slot(d, &ring->config, ring);
	if (older == NULL) {
		close_ring(ring);
		d->reopen_ns = d->now_ns + REOPEN_NS;
		return false;
	}
	older->older = NULL;
	older->role = DAEMON_BACKUP;
	older->superseded = true;
	older->said_closed = true; /* no other node writes there */
	replica_keep_take(d, older);
	ring->older = older;
	if (ring->role != DAEMON_BACKUP && !ring->retains)
		ring->role = DAEMON_LOST;
	return true;
}

/*
 * The next epoch could not be opened, and is tried again. Until then its older
 * slot stays the current one, and stays fenced. Without it this member would
 * speak by fewer records, or by none.
 */
static void stay(struct daemon_ring *older)
{
	if (older == NULL)
		return;
	older->superseded = false;
	older->stands_in = true;
}

static void open_failed(struct daemon_ring *ring, int err)
{
	struct replica *d = ring->daemon;

	if (ring->config.version > d->said_version &&
	    (err != -ENOMEM || !d->world.memory.say_lack(ring)))
		replica_say(d, DAEMON_ERROR, "cannot open ring '%s': %s",
			    ring->config.name, petal_strerror(err));
	stay(ring->older);
	ring->older = NULL;
	close_ring(ring);
	d->reopen_ns = d->now_ns + REOPEN_NS;
}

/*
 * Whether this configuration may be out of date: it names this node as the
 * primary, but no memory of the ring was kept. There are two possible reasons.
 * The last petald may have ended before it opened a new ring. Or our registry
 * is behind, and other members have gone on with the ring. The check of the
 * registry decides (check.c).
 */
static bool may_be_past(const struct replica *d,
			const struct petal_ring_config *config)
{
	enum daemon_role role = role_of(d, config);

	return d->resumed && !d->checked &&
	       (role == DAEMON_PRIMARY || role == DAEMON_HEIR);
}

/*
 * Whether the journal has records of the ring for which there was no memory at
 * the start. Then the ring stays closed here, because this member would vote as
 * if its disk had nothing.
 */
static bool is_unread(struct replica *d, const struct petal_ring_config *config)
{
	if (role_of(d, config) == DAEMON_NOT_MEMBER ||
	    !replica_restore_lacks(d, config->id))
		return false;
	if (config->version > d->said_version)
		replica_say(d, DAEMON_ERROR,
			    "ring '%s' stays closed here, because there is too "
			    "little memory for its records in the journal: "
			    "give petald more memory, and start it again",
			    config->name);
	return true;
}

static void open_ring(struct replica *d, const struct petal_ring_config *config,
		      struct daemon_ring *older, bool busy)
{
	uint32_t kept_epoch = older == NULL ? replica_keep_epoch(d, config->id)
					    : 0;
	struct daemon_ring *ring;
	int err = 0;

	/* Our registry may be behind. Then a later epoch is about to come. */
	if (kept_epoch > config->epoch ||
	    (older == NULL && kept_epoch == 0 && may_be_past(d, config)))
		return;
	if (older == NULL && kept_epoch == 0 && is_unread(d, config))
		return;
	ring = begin_slot(d, config, older);
	if (ring == NULL) {
		stay(older);
		return;
	}
	ring->retains = replica_former_find(config, d->config.self) >= 0;
	if (kept_epoch > 0 && !take_kept(ring))
		return;
	if (ring->role == DAEMON_PRIMARY) {
		err = open_memory(ring, 0);
		if (err == 0)
			err = replica_ports_open_primary(ring, NULL);
	} else if (ring->role == DAEMON_BACKUP) {
		err = open_backup(ring, busy);
		if (err == 0 && ring->older == NULL && is_resized(ring))
			err = recall(ring);
	}
	/*
	 * A kept log has an epoch of its own, so it cannot stay the current
	 * slot as others do: see stay(). It is given back.
	 */
	if (err < 0 && kept_epoch > 0) {
		replica_keep_return(ring->older);
		ring->older = NULL;
	}
	if (err < 0)
		open_failed(ring, err);
	else if (has_log(ring))
		spare_members(ring);
	if (ring->role == DAEMON_NOT_MEMBER && !ring->retains)
		replica_epochs_drop_older(ring); /* this node was replaced */
	if (ring->role != DAEMON_LOST && !ring->retains)
		return;
	if (ring->older == NULL)
		recall_lost(ring);
}

/*
 * The speaker's log goes to the journal from its beginning, because the journal
 * has worked on the log of another slot.
 */
static void unjournal(struct daemon_ring *speaker, bool busy)
{
	if (speaker->role == DAEMON_PRIMARY)
		petal_primary_unjournal(&speaker->primary, busy);
	else
		petal_backup_unjournal(&speaker->backup, busy);
}

/*
 * This primary follows itself. If a producer has claimed a record and does not
 * publish it, the claim is taken away, because it holds back the ring.
 */
static void expel(struct daemon_ring *ring, uint32_t epoch)
{
	struct replica *d = ring->daemon;
	uint32_t owner = 0;
	int pid = 0;

	if (petal_primary_stalled_ns(&ring->primary) == PETAL_CLOCK_NEVER)
		return;
	if (petal_primary_expel(&ring->primary, &owner) == 0)
		pid = replica_opens_pid(ring, owner);
	d->counts.stalls++;
	replica_say(d, DAEMON_WARNING,
		    "ring '%s' goes on in epoch %" PRIu32 " without a record "
		    "that process %d began to write and did not finish",
		    ring->config.name, epoch, pid);
}

/*
 * Whether this node is a backup of a later epoch, and a thread still makes the
 * memory for that. Then the present epoch only ends.
 */
static bool awaits_memory(struct replica *d, struct daemon_ring *ring,
			  const struct petal_ring_config *config)
{
	if (role_of(d, config) != DAEMON_BACKUP ||
	    !(replica_epochs_must_pause(d) ||
	      d->world.memory.is_coming(d, config)))
		return false;
	if (config->primary != ring->config.primary)
		replica_opens_moved(ring);
	replica_epochs_fence(ring, config->primary);
	d->reopen_ns = d->now_ns + DAEMON_STOCK_LOOK_NS;
	return true;
}

/*
 * Begins a later epoch. The slot of the present one is fenced, and may go on
 * speaking for this member.
 */
static void supersede(struct replica *d, struct daemon_ring *ring,
		      const struct petal_ring_config *config)
{
	struct daemon_ring *journaled = replica_slots_journaled(ring);
	bool follows_itself = ring->role == DAEMON_PRIMARY &&
			      config->primary == d->config.self;
	bool outlived = ring->failover.outlived, busy;
	struct daemon_ring *speaker, *later;
	uint32_t before = ring->config.primary;

	/* This comes first, because it may give the journal a batch. */
	if (follows_itself) {
		ring->primary.retention.size.is_growing =
			config->data_bytes > ring->config.data_bytes;
		replica_intake_close(ring);
		replica_opens_keep_leases(ring);
	}
	busy = journaled != NULL && journal_is_busy(journaled);
	if (config->primary != ring->config.primary)
		replica_opens_moved(ring);
	replica_epochs_fence(ring, config->primary);
	if (follows_itself)
		expel(ring, config->epoch);
	/*
	 * The registry may have given this disk a vote that we did not know of.
	 */
	if (config->members[ring->self] == d->config.self)
		strcpy(ring->config.disks[ring->self],
		       config->disks[ring->self]);
	else if (replica_former_has_disk(config, ring->self, d->disk))
		strcpy(ring->config.disks[ring->self], d->disk);
	speaker = replica_epochs_speaker(ring);
	ring->superseded = true;
	if (speaker == ring) {
		replica_epochs_drop_older(ring);
	} else {
		ring->older = NULL;
		begin_closing(ring);
	}
	if (speaker != NULL && speaker != journaled)
		unjournal(speaker, busy);
	open_ring(d, config, speaker, busy);
	later = replica_slots_by_id(d, config->id);
	if (later == NULL)
		return;
	later->failover.outlived = outlived;
	later->reshape.data_bytes = ring->reshape.data_bytes;
	later->reshape.lacks = ring->reshape.lacks;
	later->sizing.grown_ns = ring->sizing.grown_ns;
	/* The older slot stays if the new one gets no memory, and each try ends here. */
	if (later->config.epoch == config->epoch)
		replica_news_role(later, before);
	if (later != ring) {
		later->moved_fd = ring->moved_fd;
		ring->moved_fd = -1;
	}
}

static void update_ring(struct replica *d, struct daemon_ring *ring,
			const struct petal_ring_config *config)
{
	if (ring->role == DAEMON_PRIMARY && ring->config.is_splitting &&
	    !config->is_splitting)
		replica_packs_tell_again(ring);
	/* A member whose registry is cut off would otherwise take the ring for unfinished. */
	if (ring->config.is_splitting > config->is_splitting ||
	    ring->config.is_restoring > config->is_restoring)
		ring->told_open = false;
	note_split(d, config);
	ring->config.version = config->version;
	ring->config.recovering = config->recovering;
	ring->config.source = config->source;
	ring->config.sealed = config->sealed;
	ring->config.loss = config->loss;
	ring->config.loss_back = config->loss_back;
	ring->config.is_loss_confirmed = config->is_loss_confirmed;
	ring->config.is_restoring = config->is_restoring;
	ring->config.home = config->home;
	ring->config.is_pinned = config->is_pinned;
	ring->config.is_splitting = config->is_splitting;
	ring->config.stage = config->stage;
	ring->config.degraded = config->degraded;
	ring->config.level = config->level;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint32_t node = config->members[i];

		strcpy(ring->config.incs[i], config->incs[i]);
		strcpy(ring->config.disks[i], config->disks[i]);
		/* The positions of a member that is away may be those of another disk. */
		if (ring->role == DAEMON_PRIMARY &&
		    (i == ring->self ||
		     ring->primary.replication.members[i].attached))
			replica_ports_name_disk(ring, i);
		if (ring->role == DAEMON_PRIMARY && i != ring->self &&
		    d->peers[node].up &&
		    strcmp(d->peers[node].inc, config->incs[i]) == 0)
			petal_primary_admitted(&ring->primary, i);
	}
	ring->unread |= ring->role == DAEMON_LOST && ring->older == NULL;
}

/*
 * A node that has lost its directory has lost its promises, too. It may have
 * promised to leave the epoch of which it hears now, and must not serve the
 * primary of that epoch again (I1). So it opens no ring before its registry has
 * everything that the leader's had at the start.
 *
 * If petald is killed meanwhile, the registry has a log at the next start. But
 * the file of promises still says that promises may be lost.
 */
static bool is_forgetful(const struct replica *d)
{
	return !d->checked &&
	       (d->promise.forgetful || d->world.registry.began(d->registry));
}

void replica_epochs_learn(struct replica *d,
			  const struct petal_ring_config *config)
{
	struct daemon_ring *ring = replica_slots_by_id(d, config->id);

	if (is_forgetful(d) || replica_tie_is_deleted(d, config->id))
		return;
	replica_ahead_note(d, config);
	if (ring == NULL || ring->config.stage != PETAL_RING_CONFIG_WHOLE)
		replica_tie_note_birth(d, config);
	if (petal_shape_outbox(config) != 0 ||
	    config->stage != PETAL_RING_CONFIG_WHOLE)
		d->shards_ns = d->now_ns;
	if (ring == NULL) {
		open_ring(d, config, NULL, false);
		ring = replica_slots_by_id(d, config->id);
		if (ring != NULL)
			replica_news_role(ring, 0);
		return;
	}
	/* It may be known already, by another way. After a forced recovery it may even be older. */
	if (config->version > ring->config.version &&
	    config->epoch >= ring->config.epoch) {
		replica_awake_ring(ring);
		if (config->epoch > ring->config.epoch) {
			if (replica_completion_awaits_primary(ring, config))
				d->reopen_ns = d->now_ns + DAEMON_STOCK_LOOK_NS;
			else if (!awaits_memory(d, ring, config))
				supersede(d, ring, config);
			return;
		}
		update_ring(d, ring, config);
	}
	if (ring->unread)
		recall_lost(ring);
}

/*
 * All values of the registry take their versions from one counter. So problems
 * of values up to said_version were logged before.
 */
struct visit {
	struct replica *daemon;
	uint64_t version; /* the highest one that was found */
	bool is_cut;      /* the round has no time for the other values */
};

static int visit_config(void *arg, const char *key, const void *value,
			uint32_t length, uint64_t version)
{
	const char *name = key + strlen(PETAL_RING_CONFIG_PREFIX);
	struct visit *visit = arg;
	struct replica *d = visit->daemon;
	struct petal_ring_config config;
	struct daemon_ring *ring = replica_slots_find(d, name);

	if (version > visit->version)
		visit->version = version;
	if (ring != NULL && ring->config.version == version && !ring->unread) {
		ring->seen = true;
		return 0;
	}
	visit->is_cut = replica_epochs_must_pause(d);
	if (visit->is_cut)
		return 1;
	if (petal_ring_config_parse(name, value, length, version, &config) <
	    0) {
		if (version > d->said_version)
			replica_say(d, DAEMON_WARNING,
				    "the registry's value of '%s' cannot be "
				    "read, expected one that this version of "
				    "petald writes",
				    key);
		/*
		 * A later release may have written the value, so the ring still
		 * exists.
		 */
		if (ring != NULL)
			ring->seen = true;
		return 0;
	}
	replica_epochs_learn(d, &config);
	ring = replica_slots_by_id(d, config.id);
	if (ring != NULL)
		ring->seen = true;
	return 0;
}

void replica_epochs_reconcile(struct replica *d)
{
	struct visit visit = { .daemon = d, .version = d->said_version };
	/*
	 * This has to be read first, because the registry may change meanwhile.
	 */
	uint64_t revision = replica_swaps_revision(d);

	if (is_forgetful(d))
		return;
	for (unsigned i = 0; i < d->slots_end; i++)
		d->rings[i].seen = false;
	d->world.registry.each(d->registry, PETAL_RING_CONFIG_PREFIX,
			       visit_config, &visit);
	d->is_behind = visit.is_cut;
	if (visit.is_cut) {
		d->reopen_ns = d->now_ns;
		return;
	}
	d->said_version = visit.version;
	for (unsigned i = 0; i < d->slots_end; i++) {
		struct daemon_ring *ring = &d->rings[i];

		if (replica_slots_is_current(ring))
			replica_intake_follow(ring);
		/*
		 * If another node has sent a newer configuration, our registry
		 * is only behind or has lost it, and the ring still exists.
		 */
		if (!replica_slots_is_current(ring) ||
		    ((ring->seen || ring->config.version > revision ||
		      replica_ahead_outranks(
			      d, replica_ahead_find(d, ring->config.id),
			      NULL)) &&
		     !replica_tie_is_deleted(d, ring->config.id)))
			continue;
		petal_promise_forget(&d->promise, ring->config.id);
		replica_keep_forget(d, ring->config.id);
		replica_epochs_drop_older(ring);
		replica_say(d, DAEMON_INFO, "ring '%s' is deleted",
			    ring->config.name);
		/* A new ring of this name may have another primary, and other queues. */
		replica_opens_moved(ring);
		d->shards_ns = d->now_ns;
		begin_closing(ring);
		/* Closing takes a while. No front may offer this ring meanwhile. */
		if (ring->role == DAEMON_PRIMARY) {
			petal_primary_depose(&ring->primary);
			replica_ports_signal_all(ring);
		}
	}
}

void replica_epochs_fetch(struct replica *d, const char *name)
{
	char key[PETAL_REGISTRY_KEY_MAX + 1], value[PETAL_REGISTRY_VALUE_MAX];
	struct petal_ring_config config;
	uint64_t version;
	uint32_t length;

	if (!d->is_behind || petal_shape_name_check(name) < 0)
		return;
	snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%s", name);
	if (d->world.registry.get(d->registry, key, value, sizeof(value),
				  &length, &version) == 0 &&
	    petal_ring_config_parse(name, value, length, version, &config) ==
		    0 &&
	    (replica_slots_find(d, name) == NULL ||
	     replica_slots_by_id(d, config.id) != NULL))
		replica_epochs_learn(d, &config);
}

/* Without a link to the leader, our registry does not get the admissions that it has accepted. */
static void learn_admissions(struct replica *d)
{
	for (unsigned i = 0; i < d->swaps_end; i++) {
		const struct daemon_swap *swap = &d->swaps[i];
		struct petal_ring_config config;

		if (swap->used && swap->applied &&
		    swap->kind == DAEMON_SWAP_ADMIT &&
		    d->world.registry.leader(d->registry) == 0 &&
		    petal_ring_config_parse(
			    swap->key + strlen(PETAL_RING_CONFIG_PREFIX),
			    swap->value, swap->length, swap->version,
			    &config) == 0 &&
		    replica_slots_by_id(d, config.id) != NULL)
			replica_epochs_learn(d, &config);
	}
}

void replica_epochs_reopen(struct replica *d)
{
	learn_admissions(d);
	if (d->reopen_ns == 0 || d->now_ns < d->reopen_ns)
		return;
	d->reopen_ns = 0;
	replica_epochs_reconcile(d);
}

void replica_epochs_stop(struct replica *d)
{
	for (unsigned i = 0; i < d->slots_end; i++) {
		if (d->rings[i].used)
			close_ring(&d->rings[i]);
	}
}

/* Closing. */

static bool say_closed(struct replica *d, const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint32_t node = ring->config.members[i];

		if (i != ring->self && d->peers[node].up &&
		    replica_send_closed(d, node, ring->config.id,
					ring->config.epoch, false) < 0)
			return false;
	}
	return true;
}

bool replica_epochs_stop_writing(struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		ring->members[i].order_due = false;
	if (!ring->said_closed && !replica_ports_flush(ring))
		ring->said_closed = say_closed(ring->daemon, ring);
	return ring->said_closed;
}

/* Whether another member may still write to our memory. */
static bool is_written_to(const struct replica *d,
			  const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (is_writer(ring, i) && !ring->members[i].closed &&
		    d->peers[ring->config.members[i]].up)
			return true;
	}
	return false;
}

/*
 * Whether the memory may be freed. The journal reads a batch in flight from
 * there.
 */
static bool journal_let_go(struct replica *d, struct daemon_ring *ring)
{
	const struct daemon_ring *later =
		replica_slots_by_id(d, ring->config.id);

	/*
	 * If this node is still a member, the slot of the later epoch takes
	 * over the journal.
	 */
	if (later != NULL &&
	    (later->role != DAEMON_NOT_MEMBER || later->retains))
		return !ring->journaling;
	/*
	 * The later epoch may not be open yet, so the records stay on the disk.
	 */
	if (later == NULL
		    ? replica_tie_of(d, ring->config.id) == DAEMON_TIE_MEMBER
		    : replica_tie_is_back(later))
		return replica_disks_retire(d, ring->config.id);
	/* Our registry may still show epochs from before this node became a member. */
	return d->checked && replica_disks_forget(d, ring->config.id);
}

void replica_epochs_step_closing(struct replica *d, struct daemon_ring *ring)
{
	if (replica_ports_flush(ring))
		return;
	if (has_log(ring) && !ring->said_closed)
		ring->said_closed = say_closed(d, ring);
	if (has_log(ring) && d->now_ns < ring->close_ns &&
	    (!ring->said_closed || is_written_to(d, ring)))
		return;
	/* I16: a member that has not sent CLOSED in time is shut out. */
	if (has_log(ring))
		shut(ring);
	if (journal_let_go(d, ring))
		close_ring(ring);
}
