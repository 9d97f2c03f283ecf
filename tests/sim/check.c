/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Asks after each step what a failure at this instant would lose. docs/internals/protocol.md names
 * the rules.
 *
 * A ring has three places. The memory and the disk that the registry names for a place are its two
 * copies. During a replacement, these are the copies of the former member. A copy speaks if a
 * recovery would accept its log. For the last record that was acknowledged at each level:
 *
 * - As many copies as the level names have the record, less those that a fault has taken.
 * - Of any two copies that speak, the one that wins an election has the record.
 * - Each new epoch begins with the record, unless more copies were lost than the level survives.
 * - Whatever an epoch lacks, the ring says before it opens.
 */
#include "tests/sim/private.h"

#include "fabric/protocol/backlog/private.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/doze.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/core/message.h"
#include "fabric/replica/admin/replace.h"
#include "fabric/replica/storage/disks.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/epoch/votes.h"
#include "shm/crc32c.h"

#define FORGOTTEN_NS PETAL_S(4) /* a backup asks its primary once a second */
#define NOTE_DIGITS 13u /* of each name, in the note of a former member */

struct daemon_ring *sim_slot(const struct sim_node *node,
			     const struct sim_ring *ring)
{
	return node->d == NULL || !ring->exists
		       ? NULL
		       : replica_slots_by_id(node->d, ring->config.id);
}

static bool is_disk_level(enum petal_level level)
{
	return level >= PETAL_LEVEL_DISK2;
}

static unsigned copies_of(enum petal_level level)
{
	return level == PETAL_LEVEL_MEM3 || level == PETAL_LEVEL_DISK3 ? 3 : 2;
}

/* Copies. */

static struct sim_copy copy_at(const struct petal_record_cursor *end)
{
	return (struct sim_copy){ .state = SIM_SPEAKS,
				  .end = { end->epoch, end->lsn } };
}

struct sim_copy sim_check_memory(struct sim_node *node,
				 const struct sim_ring *ring)
{
	struct daemon_ring *slot = sim_slot(node, ring);
	const struct daemon_ring *speaker =
		slot == NULL ? NULL : replica_epochs_speaker(slot);
	char *whole_inc = node->whole_inc[ring->index];
	const struct replica *d = node->d;
	struct petal_record_cursor end;

	for (unsigned i = 0; slot == NULL && i < d->kept_count; i++) {
		if (d->kept[i].item.id != 0 &&
		    d->kept[i].item.ring == ring->config.id)
			return copy_at(&d->kept[i].backup.cursor);
	}
	if (speaker != NULL &&
	    (speaker->unmendable ||
	     (speaker->role == DAEMON_PRIMARY && speaker->primary.halted))) {
		whole_inc[0] = '\0';
		return (struct sim_copy){ .state = SIM_LOST };
	}
	/* A recovery from disks names memory that has yet to get the log. */
	if (speaker == NULL ||
	    (speaker->role == DAEMON_BACKUP && !speaker->backup.whole))
		return (struct sim_copy){
			.state = ring->config.epoch > 1 &&
						 strcmp(whole_inc, d->inc) != 0
					 ? SIM_LOST
					 : SIM_MUTE
		};
	memcpy(whole_inc, d->inc, sizeof(d->inc));
	end = speaker->role == DAEMON_BACKUP ? sim_ways_end(speaker)
					     : replica_epochs_end(speaker);
	return copy_at(&end);
}

static bool is_named(const char *name, const char *listed)
{
	return strncmp(name, listed, NOTE_DIGITS) == 0;
}

/* The last swap of a killed node may begin a recovery from disks: see sim_check_memory(). */
static struct sim_copy kept_memory(const struct sim_node *node,
				   const struct sim_ring *ring)
{
	struct sim_copy copy = node->keeper.copies[ring->index];

	if (copy.state == SIM_MUTE && ring->config.epoch > 1 &&
	    !is_named(node->keeper.name, node->whole_inc[ring->index]))
		copy.state = SIM_LOST;
	return copy;
}

static struct sim_copy memory_of(struct sim_ring *ring, unsigned i)
{
	const struct petal_ring_config *c = &ring->config;
	bool is_former = ring->formers[i] != 0 &&
			 strcmp(c->incs[i], DAEMON_NO_INCARNATION) == 0;
	struct sim_node *node =
		&ring->sim->nodes[is_former ? ring->formers[i] : c->members[i]];
	const char *inc = is_former ? strrchr(c->disks[i], '/') + 1
				    : c->incs[i];
	struct sim_copy copy = { .state = SIM_LOST };

	/* Only a fault loses a copy. A member cannot excuse a loss by giving its memory up. */
	if (ring->given_up[i][0] != '\0')
		inc = ring->given_up[i];
	if (node->d != NULL && is_named(node->d->inc, inc))
		copy = sim_check_memory(node, ring);
	else if (node->d == NULL && is_named(node->keeper.name, inc))
		copy = kept_memory(node, ring);
	/* A recovery from disks names the old memory of a former member, which is not that copy. */
	if (copy.state == SIM_SPEAKS &&
	    copy.end.epoch < node->returned[ring->index])
		copy.state = SIM_LOST;
	return copy;
}

static bool is_better(struct sim_spot a, struct sim_spot b)
{
	return a.epoch != b.epoch ? a.epoch > b.epoch : a.lsn > b.lsn;
}

static struct sim_copy disk_of(struct sim_ring *ring, unsigned i)
{
	const struct petal_ring_config *c = &ring->config;
	bool is_former = ring->formers[i] != 0;
	struct sim_node *node =
		&ring->sim->nodes[is_former ? ring->formers[i] : c->members[i]];
	struct sim_drive *drive = &node->drive;
	struct sim_copy copy;

	if (drive->directory.is_old || drive->flip != SIM_FLIP_NONE ||
	    !is_named(drive->directory.name,
		      is_former ? strchr(c->disks[i], '/') + 1 : c->disks[i]))
		return (struct sim_copy){ .state = SIM_LOST };
	sim_disk_read(node);
	copy = drive->copies[ring->index];
	if (drive->owed[ring->index].lsn != 0 &&
	    (copy.state != SIM_SPEAKS ||
	     drive->rotten == PETAL_RUNS_KEY(ring->config.id,
					     drive->runs[ring->index]) ||
	     is_better(drive->owed[ring->index], copy.end)))
		return (struct sim_copy){ .state = SIM_LOST };
	drive->owed[ring->index].lsn = 0;
	SIM_EXPECT(
		ring->sim,
		copy.state != SIM_SPEAKS ||
			drive->first_pos[ring->index] <= ring->done_pos,
		"the disk of n%u has dropped records of r%u that are not done",
		node->id, ring->index);
	/* The operator may throw the directory of a removed node away. */
	if (ring->sim->list.generation > 1 &&
	    petal_nodes_find(&ring->sim->list, node->id) == NULL)
		copy.state = SIM_MUTE;
	return copy;
}

static bool holds(const struct sim_ring *ring, const struct sim_copy *copy,
		  enum petal_level level)
{
	return copy->state == SIM_SPEAKS &&
	       sim_ledger_holds(ring, copy->end, ring->acked[level]);
}

static bool is_done(const struct sim_ring *ring, struct sim_spot spot)
{
	const struct sim_epoch *epoch = &ring->epochs.at[spot.epoch];

	return epoch->records.at[spot.lsn - epoch->base.lsn - 1].end_pos <=
	       ring->done_pos;
}

/* NULL: the level is safe. */
static const char *find_danger(const struct sim_ring *ring,
			       const struct sim_copy copies[PETAL_LOG_MEMBERS],
			       enum petal_level level)
{
	unsigned count = 0;

	if (ring->acked[level].lsn == 0)
		return NULL;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct sim_copy *a = &copies[i],
				      *b = &copies[(i + 1) % 3];

		/* A member that lags far behind drops its log, of which all is done. */
		count += holds(ring, a, level) || a->state == SIM_LOST ||
			 (a->state == SIM_MUTE &&
			  is_done(ring, ring->acked[level]));
		if (a->state == SIM_SPEAKS && b->state == SIM_SPEAKS &&
		    !holds(ring, is_better(a->end, b->end) ? a : b, level))
			return "two copies would elect a log without it";
	}
	return count < copies_of(level) ? "too few copies have it" : NULL;
}

static void check_level(struct sim_ring *ring,
			const struct sim_copy copies[PETAL_LOG_MEMBERS],
			enum petal_level level)
{
	static const char *const states[] = { "is mute", "is lost", "speaks" };
	const char *danger = find_danger(ring, copies, level);

	if (danger == NULL)
		return;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		sim_tell(ring->sim,
			 "check: the %s of n%u %s, up to lsn %" PRIu64
			 " of epoch %u",
			 is_disk_level(level) ? "disk" : "memory",
			 ring->formers[i] != 0 ? ring->formers[i]
					       : ring->config.members[i],
			 states[copies[i].state], copies[i].end.lsn,
			 copies[i].end.epoch);
	sim_fail(ring->sim,
		 "I5: lsn %" PRIu64 " of epoch %u of r%u is at %s, but %s",
		 ring->acked[level].lsn, ring->acked[level].epoch, ring->index,
		 petal_level_name(level), danger);
}

/*
 * Checks the two levels of one kind of copy. @lost is the most copies that were lost at a time.
 * It is counted anew when the latest epoch is open, and its records are safe again.
 */
static void check_copies(struct sim_ring *ring,
			 const struct sim_copy copies[PETAL_LOG_MEMBERS],
			 enum petal_level two, unsigned *lost)
{
	enum petal_level three = (enum petal_level)(two + 1);
	unsigned now = 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		now += copies[i].state == SIM_LOST;
	if (now > *lost || (now < *lost && !ring->config.recovering &&
			    ring->epoch == ring->config.epoch &&
			    find_danger(ring, copies, two) == NULL &&
			    find_danger(ring, copies, three) == NULL))
		*lost = now;
	if (*lost >= 2 || ring->accepts_loss)
		return;
	check_level(ring, copies, two);
	check_level(ring, copies, three);
}

static void check_ring(struct sim_ring *ring)
{
	struct sim_copy memories[PETAL_LOG_MEMBERS], disks[PETAL_LOG_MEMBERS];

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		memories[i] = memory_of(ring, i);
		disks[i] = disk_of(ring, i);
	}
	if (ring->config.recovering &&
	    ring->config.source == PETAL_RING_CONFIG_ONE_DISK) {
		SIM_EXPECT(
			ring->sim,
			ring->accepts_loss ||
				sim_marks(ring->sim, "'accept_loss':true") > 0,
			"r%u accepts a loss, and no operator has asked for that",
			ring->index);
		ring->accepts_loss = true;
	} else if (!ring->config.recovering &&
		   ring->epoch == ring->config.epoch) {
		ring->accepts_loss = ring->lacks_third = false;
	}
	sim_heal_check_disks(ring, disks);
	check_copies(ring, memories, PETAL_LEVEL_MEM2, &ring->lost_memories);
	if (ring->lost_memories >= 2)
		ring->sim->cold_ns = sim_now_ns(ring->sim);
	check_copies(ring, disks, PETAL_LEVEL_DISK2, &ring->lost_disks);
}

/* Acknowledgements. */

static bool may_lose(const struct sim_ring *ring, enum petal_level level)
{
	unsigned lost = is_disk_level(level) ? ring->lost_disks
					     : ring->lost_memories;

	return lost >= copies_of(level) ||
	       (level == PETAL_LEVEL_MEM3 && lost == 2 && ring->lacks_third) ||
	       (ring->accepts_loss && level != PETAL_LEVEL_DISK3);
}

/* The last record up to @spot that the log with this @end has. */
static struct sim_spot last_common(const struct sim_ring *ring,
				   struct sim_spot end, struct sim_spot spot)
{
	while (end.epoch != spot.epoch) {
		struct sim_spot *later = end.epoch > spot.epoch ? &end : &spot;

		*later = ring->epochs.at[later->epoch].base;
	}
	return end.lsn < spot.lsn ? end : spot;
}

/*
 * How many records an epoch may lack by its own words. A primary may follow itself before its epoch
 * is open. Then the registry has the loss under the number of the earlier epoch.
 */
static uint64_t said_loss(const struct sim_ring *ring,
			  const struct daemon_ring *slot)
{
	const struct petal_ring_config_loss *loss = &slot->config.loss;
	uint64_t own = replica_votes_may_lose(&slot->config) ? slot->lost : 0;

	if (loss->epoch <= ring->epoch || loss->epoch == slot->config.epoch)
		return own;
	return loss->most == 0 || own == PETAL_FAILOVER_UNKNOWN
		       ? PETAL_FAILOVER_UNKNOWN
		       : own + loss->most;
}

/* The first record of an epoch is at mem2. From now on, its log is the ring's log (I6, I7). */
static void begin_epoch(struct sim_ring *ring, const struct daemon_ring *slot)
{
	struct sim_spot base = ring->epochs.at[slot->config.epoch].base;
	uint64_t said = said_loss(ring, slot);

	ring->epoch = slot->config.epoch;
	for (enum petal_level level = PETAL_LEVEL_MEM2;
	     level < PETAL_LEVEL_COUNT; level++) {
		struct sim_spot *acked = &ring->acked[level];
		struct sim_spot kept = last_common(ring, base, *acked);
		uint64_t lost = acked->lsn - kept.lsn;

		if (lost == 0)
			continue;
		SIM_EXPECT(ring->sim, may_lose(ring, level),
			   "I6: epoch %u of r%u lacks %" PRIu64
			   " records that were at %s",
			   ring->epoch, ring->index, lost,
			   petal_level_name(level));
		SIM_EXPECT(ring->sim, lost <= said,
			   "epoch %u of r%u lacks %" PRIu64
			   " records, which is more than it says",
			   ring->epoch, ring->index, lost);
		sim_tell(ring->sim,
			 "check: r%u may lose %" PRIu64 " records at %s",
			 ring->index, lost, petal_level_name(level));
		if (acked->epoch > ring->lost_epoch)
			ring->lost_epoch = acked->epoch;
		*acked = kept;
	}
	if (said != 0)
		ring->loss_epoch = ring->epoch;
}

static void acknowledge(struct sim_ring *ring, enum petal_level level,
			struct sim_spot spot)
{
	/* A primary may get its last acknowledgements when another one has followed it. */
	if (spot.epoch < ring->epoch &&
	    !sim_ledger_holds(ring, ring->epochs.at[ring->epoch].base, spot)) {
		SIM_EXPECT(ring->sim, ring->loss_epoch > spot.epoch,
			   "I8: epoch %u of r%u acknowledges lsn %" PRIu64
			   " at %s, which epoch %u lacks",
			   spot.epoch, ring->index, spot.lsn,
			   petal_level_name(level), ring->epoch);
		return;
	}
	if (is_better(spot, ring->acked[level]))
		ring->acked[level] = spot;
}

/*
 * I6: two members have promised an epoch before it has a primary, unless one log has all. That is
 * also so if both others are learners: they have acknowledged nothing, and have nothing to promise.
 */
static void check_promises(struct sim_ring *ring,
			   const struct daemon_ring *slot)
{
	const struct petal_ring_config *config = &slot->config;
	unsigned count = 0, learners = 0;

	if (config->epoch == 1 || petal_ring_config_is_alone(config) ||
	    config->level.epoch != 0)
		return;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct sim_node *node =
			&ring->sim->nodes[config->members[i]];

		count += i == slot->self ||
			 node->promised[ring->index] >= config->epoch;
		learners += i != slot->self &&
			    strcmp(config->incs[i], DAEMON_NO_INCARNATION) == 0;
	}
	SIM_EXPECT(ring->sim, count >= 2 || learners == 2,
		   "I6: epoch %u of r%u begins with the answer of one member",
		   config->epoch, ring->index);
}

/*
 * Two members without their memory cannot tell whether the third one still has its own. They wait
 * for it only if they have seen that memory since their start.
 */
static bool lacks_third(const struct daemon_ring *slot)
{
	unsigned answers = 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		answers += slot->failover.members[i].answered;
	return slot->config.source == PETAL_RING_CONFIG_DISKS &&
	       !slot->failover.outlived && answers < PETAL_LOG_MEMBERS;
}

/*
 * The parent's epochs have replaced the first, empty one of a split's child. A failover may return
 * to that empty log, and later epochs then continue it. The child must not open with it: see
 * shards.c.
 */
static bool is_before_cut(const struct sim_ring *ring,
			  const struct daemon_ring *slot)
{
	const uint32_t base = slot->sealed.epoch;
	bool is_skipped =
		ring->cut.epoch != 0 && base > ring->cut.epoch &&
		(base >= ring->epochs.count || !ring->epochs.at[base].is_known);

	return slot->config.epoch <= ring->cut.epoch ||
	       (slot->config.is_restoring && slot->split.cut_epoch == 0 &&
		(base < ring->cut.epoch || is_skipped));
}

static void watch_primary(struct sim_ring *ring, const struct daemon_ring *slot)
{
	bool is_new = ring->epochs.count <= slot->config.epoch;
	struct sim_epoch *epoch;

	if (is_before_cut(ring, slot))
		return;
	epoch = sim_ledger_note(ring, slot);
	sim_ways_check(ring, slot);
	sim_device_check(ring, slot);
	sim_completions_check(ring, slot);
	if (is_new) {
		check_promises(ring, slot);
		ring->lacks_third |= lacks_third(slot);
	}
	if (slot->config.epoch == ring->config.epoch)
		ring->end_pos = slot->primary.accepted.pos;
	for (enum petal_level level = PETAL_LEVEL_MEM2;
	     level < PETAL_LEVEL_COUNT; level++) {
		uint64_t pos = petal_load(&slot->log.marks->level_pos[level],
					  PETAL_RELAXED);
		uint64_t count = epoch->reached[level];

		while (count < epoch->records.count &&
		       epoch->records.at[count].end_pos <= pos)
			count++;
		if (count == epoch->reached[level])
			continue;
		epoch->reached[level] = count;
		if (slot->config.epoch > ring->epoch)
			begin_epoch(ring, slot);
		acknowledge(ring, level,
			    (struct sim_spot){ slot->config.epoch,
					       epoch->base.lsn + count });
	}
	if (slot->primary.trim_pos > ring->done_pos)
		ring->done_pos = slot->primary.trim_pos;
}

static struct sim_ring *find_ring(struct sim *sim, uint64_t id)
{
	for (unsigned i = 0; i < sim->ring_count; i++) {
		if (sim->rings[i].exists && sim->rings[i].config.id == id)
			return &sim->rings[i];
	}
	return NULL;
}

void sim_check_primaries(struct sim_node *node)
{
	for (unsigned i = 0; i < node->d->slots_end; i++) {
		const struct daemon_ring *slot = &node->d->rings[i];
		struct sim_ring *ring = find_ring(node->sim, slot->config.id);

		if (slot->used && slot->role == DAEMON_PRIMARY && ring != NULL)
			watch_primary(ring, slot);
	}
}

static bool is_accepted(const struct sim_node *node)
{
	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		if (node->d->peers[id].version != 0 && node->d->peers[id].up)
			return true;
	}
	return false;
}

static void watch_deleted(struct sim_node *node, const struct sim_ring *ring)
{
	uint64_t *life = &node->closed_life[ring->index];
	bool is_open = replica_slots_by_id(node->d, ring->config.id) != NULL;

	SIM_EXPECT(node->sim, !is_open || *life != node->life,
		   "n%u opens r%u again, and knows that it is deleted",
		   node->id, ring->index);
	if (!is_open && node->view.revision >= ring->deleted)
		*life = node->life;
}

static void watch_quota(struct sim_node *node)
{
	node->looked_ns = node->d->now_ns;
	if (node->d->quota.stage != PETAL_QUOTA_OVERFULL)
		node->roomy_ns = node->looked_ns;
}

static bool is_heir_unproven(const struct sim_ring *ring,
			     const struct daemon_ring *slot)
{
	const struct daemon_reshape *reshape = &slot->reshape;
	int i = petal_ring_config_member(&slot->config, reshape->heir);

	return i >= 0 && slot->primary.replication.members[i].attached &&
	       ring->sim->nodes[reshape->heir].drive.state != SIM_DISK_WELL &&
	       slot->primary.replication.members[i].disk_pos <
		       reshape->probe_pos &&
	       slot->daemon->now_ns <
		       reshape->probe_ns + DAEMON_REPLACE_PROBE_NS;
}

/* A handover needs two disks. Each probe for it costs a record, so hopeless ones fill the ring. */
static void watch_probe(struct sim_ring *ring, const struct daemon_ring *slot)
{
	const struct petal_primary *p = &slot->primary;
	struct sim_epoch *epoch = &ring->epochs.at[slot->config.epoch];
	uint64_t end_ns = slot->reshape.probe_end_ns;
	bool has_one = false;

	for (unsigned i = 0;
	     p->replication.journal_frozen && i < PETAL_LOG_MEMBERS; i++)
		has_one |= i != p->self && !p->replication.members[i].attached;
	SIM_EXPECT(ring->sim,
		   !has_one || !epoch->has_one_disk ||
			   end_ns <= epoch->probe_end_ns,
		   "r%u probes for a handover with one disk", ring->index);
	SIM_EXPECT(ring->sim,
		   slot->reshape.heir == epoch->heir ||
			   !is_heir_unproven(ring, slot),
		   "r%u stops for an heir whose disk has not answered",
		   ring->index);
	epoch->heir = slot->reshape.heir;
	epoch->has_one_disk = has_one;
	epoch->probe_end_ns = end_ns;
}

/* Whether a producer could put a message now that is longer than the journals' window. */
static bool may_overshoot(const struct daemon_ring *slot)
{
	const struct petal_quota *quota = &slot->primary.retention.quota;

	return replica_slots_is_current(slot) &&
	       quota->stage != PETAL_QUOTA_ROOMY && quota->window_bytes != 0 &&
	       quota->window_bytes <= PETAL_LOG_RECORD_BYTES_MAX &&
	       petal_load(&slot->log.marks->long_bytes, PETAL_RELAXED) == 0;
}

/* A backup must not take itself for joined while its primary waits for an offer. */
static void watch_backup(struct sim_node *node, const struct sim_ring *ring,
			 const struct daemon_ring *slot)
{
	const struct sim_node *at = &node->sim->nodes[slot->config.primary];
	const struct daemon_ring *primary = sim_slot(at, ring);
	uint64_t *since_ns = &node->forgotten_ns[ring->index];
	/* The node's own reading may be as old as the start of a suspension. */
	uint64_t now_ns = sim_now_ns(node->sim) + node->clock_ns;

	if (!slot->backup.started || node->stage != SIM_RUNS ||
	    primary == NULL || primary->role != DAEMON_PRIMARY ||
	    primary->config.epoch != slot->config.epoch ||
	    primary->primary.deposed ||
	    primary->primary.replication.members[slot->self].attached) {
		*since_ns = 0;
		return;
	}
	if (*since_ns < slot->start_ns)
		*since_ns = now_ns;
	SIM_EXPECT(node->sim, now_ns < *since_ns + FORGOTTEN_NS,
		   "n%u does not offer its memory for r%u again", node->id,
		   ring->index);
}

/* A primary's timer would hide for a second that it has missed something. */
static void watch_sleeper(struct sim_node *node, const struct daemon_ring *slot)
{
	bool leads = slot->role == DAEMON_PRIMARY;

	SIM_EXPECT(
		node->sim,
		replica_slots_is_current(slot) && !slot->swapping &&
			(!slot->config.recovering ||
			 slot->role == DAEMON_NOT_MEMBER) &&
			!(leads &&
			  (slot->primary.deposed ||
			   (slot->open_count > 0 && !slot->bell_armed) ||
			   slot->replace_to != 0 || slot->primary.is_paused)) &&
			(slot->role != DAEMON_BACKUP || slot->backup.started),
		"ring '%s' sleeps on n%u, although it has work",
		slot->config.name, node->id);
}

/* The state of a member that programs and other nodes can see, or soon will. */
struct outside {
	bool is_swapping, is_started;
	uint64_t end_pos, journaled_pos, trim_pos, dispatched_pos, head_pos;
	uint64_t acks, suspected;
	uint64_t sent_pos[PETAL_LOG_MEMBERS], acked[PETAL_LOG_MEMBERS];
	uint32_t wants[4 * SIM_PROGRAMS];
	struct petal_queue_counts queues[PETAL_LOG_QUEUES_MAX];
	struct petal_log_marks marks;
};

static void see_primary(const struct daemon_ring *slot, struct outside *o)
{
	const struct petal_primary *p = &slot->primary;

	o->end_pos = petal_mpsc_tail(&slot->log.ring);
	o->journaled_pos = p->replication.journaled_to.pos;
	o->trim_pos = p->replication.ordered_trim_pos;
	o->dispatched_pos = p->dispatched_pos;
	o->head_pos = p->head.pos;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *m =
			&p->replication.members[i];

		o->sent_pos[i] = m->sent_pos;
		/* A backup that has just joined may report a trim that nobody waits for. */
		o->acked[i] = m->memory_pos + m->disk_pos +
			      MIN(m->told_trim_pos, o->trim_pos);
	}
	for (unsigned i = 0; i < 4 * SIM_PROGRAMS; i++)
		o->wants[i] =
			petal_load(&slot->log.owners[i].wants, PETAL_RELAXED);
	for (unsigned i = 0; i < slot->config.queue_count; i++)
		petal_queue_counts(&slot->log.queues[i], &o->queues[i]);
	memcpy((void *)&o->marks, slot->log.marks, sizeof(o->marks));
	/* Only programs that have the ring open read the tenure. Each step writes the others. */
	if (slot->open_count == 0)
		petal_store(&o->marks.tenure_ns, 0, PETAL_RELAXED);
	petal_store(&o->marks.alive_ns, 0, PETAL_RELAXED);
	/* A producer that has closed the ring waits for no room any more. */
	if (slot->open_count == 0)
		petal_store(&o->marks.is_wanted, 0, PETAL_RELAXED);
	memset((void *)&o->marks.node_bell, 0, sizeof(o->marks.node_bell));
	memset((void *)&o->marks.bell, 0, sizeof(o->marks.bell));
}

static void see(const struct daemon_ring *slot, struct outside *o)
{
	const struct petal_backup *b = &slot->backup;

	memset((void *)o, 0, sizeof(*o));
	o->is_swapping = slot->swapping;
	if (slot->role == DAEMON_PRIMARY)
		see_primary(slot, o);
	if (slot->role != DAEMON_BACKUP)
		return;
	o->is_started = b->started;
	o->end_pos = b->cursor.pos;
	o->journaled_pos = b->journaled_to.pos;
	o->trim_pos = b->trim_pos;
	o->acks = b->counts.acks;
	o->suspected = slot->failover.suspected;
}

/* Messages without a slot, and the turns in a tight ring, follow takes, which ring no bell. */
static bool follows_takes(const struct daemon_ring *slot)
{
	const struct petal_primary *p = &slot->primary;
	uint64_t leased = 0, aside = p->queues.late;

	for (unsigned i = 0; i < slot->config.queue_count; i++) {
		struct petal_queue_counts counts;

		petal_queue_counts(&slot->log.queues[i], &counts);
		leased += counts.leased;
		aside += petal_load(&slot->log.marks->aside[i], PETAL_RELAXED);
	}
	return aside > 0 || (leased > 0 && p->accepted.pos - p->trim_pos >
						   slot->config.data_bytes / 8);
}

/*
 * A resting ring lets some timers wait for those of others: see resting_ns() in idle.c. A clogged
 * one checks only at intervals how long it has been so: see backlog/withdraw.c.
 */
static bool has_late_timer(const struct daemon_ring *slot)
{
	const struct petal_primary *p = &slot->primary;
	unsigned attached = 0;

	if (p->retention.shelves->stuck_ns != 0 ||
	    p->retention.shelves->clog_ns != 0)
		return true;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		attached += p->replication.members[i].attached;
	return replica_doze_is_agreed(slot) &&
	       (petal_primary_next_ns(p) <= slot->daemon->now_ns ||
		slot->config.full_order != 0 ||
		attached < PETAL_LOG_MEMBERS - 1);
}

/*
 * Whether a step has found what sim_scribble() did. A stray write rings no bell. It holds up only
 * records that are published later, which ring it. Without any, the ring's timer finds the damage.
 */
static bool has_found_scribble(const struct daemon_ring *slot)
{
	const struct petal_primary *p = &slot->primary;

	return slot->role == DAEMON_PRIMARY && p->halted &&
	       petal_load(&petal_mpsc_record(&slot->log.ring, p->accepted.pos)
				   ->commit,
			  PETAL_RELAXED) == UINT64_MAX;
}

bool sim_check_sleeper(struct sim_node *node)
{
	struct replica *d = node->d;
	struct daemon_ring *slot =
		&d->rings[sim_dice(node->sim, d->slots_end + 1)];
	struct outside before, after;
	const uint8_t *a = (void *)&before, *b = (void *)&after;
	const uint64_t begun_ns = sim_now_ns(node->sim);
	size_t at = 0;
	bool more;

	/* On a node that polls, a primary may have a record that only the next look finds. */
	if (!slot->used || !replica_awake_sleeps(slot) ||
	    (slot->role == DAEMON_PRIMARY &&
	     (d->looks || follows_takes(slot) || has_late_timer(slot) ||
	      sim_ways_awaits_gate(slot))))
		return false;
	see(slot, &before);
	replica_awake_ring(slot);
	more = replica_step(d);
	/* The node has paused inside of this step, while programs went on. */
	if (sim_now_ns(node->sim) != begun_ns)
		return more;
	see(slot, &after);
	/* A blocked compaction opens the reserve at the next step, for which a consumer asks. */
	if (slot->role == DAEMON_PRIMARY &&
	    slot->primary.retention.carry.compaction.end_pos != 0)
		petal_store(&before.marks.keeps_reserve,
			    petal_load(&after.marks.keeps_reserve,
				       PETAL_RELAXED),
			    PETAL_RELAXED);
	if (memcmp(a, b, sizeof(before)) == 0 || has_found_scribble(slot))
		return more;
	while (a[at] == b[at])
		at++;
	sim_fail(node->sim,
		 "ring '%s' sleeps on n%u, although a step changes byte %zu of "
		 "struct outside, whose marks begin at %zu",
		 slot->config.name, node->id, at,
		 offsetof(struct outside, marks));
}

/* A hash of all that programs and other nodes can see of a node, or soon will. */
static uint64_t see_node(const struct sim_node *node)
{
	const struct replica *d = node->d;
	struct outside outside;
	uint32_t crc = 0;

	DAEMON_EACH_AWAKE (d, i) {
		if (!replica_slots_is_current(&d->rings[i]))
			continue;
		see(&d->rings[i], &outside);
		crc = petal_crc32c(crc, &outside, sizeof(outside));
	}
	return (node->sim->scheduled + d->next_cookie) << 32 | crc;
}

bool sim_check_skip(void *self)
{
	struct sim_node *node = self;

	if (!node->sim->options.checks_sleepers || sim_dice(node->sim, 32) != 0)
		return false;
	node->seen = see_node(node);
	return true;
}

void sim_check_skipped(void *self, const char *task, int outcome)
{
	struct sim_node *node = self;

	SIM_EXPECT(node->sim, outcome == 0 && see_node(node) == node->seen,
		   "n%u skips the task '%s', although it has work", node->id,
		   task);
}

/* A member that goes on alone becomes the primary in one step, so no check sees it as an heir. */
static void watch_exactness(const struct sim_node *node, struct sim_ring *ring,
			    const struct daemon_ring *slot)
{
	const struct daemon_ring *speaker =
		slot->role == DAEMON_BACKUP ? slot : slot->older;

	if (!replica_slots_is_current(slot))
		return;
	if (slot->role == DAEMON_PRIMARY && ring->is_inexact[node->id] &&
	    slot->config.epoch > ring->cold_epoch)
		ring->cold_epoch = slot->config.epoch;
	ring->is_inexact[node->id] = speaker != NULL &&
				     speaker->role == DAEMON_BACKUP &&
				     !speaker->backup.exact;
}

void sim_check_node(struct sim_node *node)
{
	unsigned overshoots = 0;

	sim_completions_observe(node);
	if (node->d != NULL && node->d->rejoin.has_target)
		node->drive.directory.is_old = false;
	if (node->d != NULL && node->stage == SIM_RUNS)
		watch_quota(node);
	for (unsigned i = 0; node->d != NULL && i < node->sim->ring_count;
	     i++) {
		if (node->sim->rings[i].deleted != 0)
			watch_deleted(node, &node->sim->rings[i]);
	}
	SIM_EXPECT(
		node->sim,
		node->d == NULL || !node->drive.directory.is_old ||
			node->d->rejoin.known.is_restored ||
			node->d->stopping || !is_accepted(node),
		"n%u runs with an older copy of its directory, and others accept it",
		node->id);
	for (unsigned i = 0; node->d != NULL && i < node->d->slots_end; i++) {
		const struct daemon_ring *slot = &node->d->rings[i];
		struct sim_ring *ring =
			slot->used ? find_ring(node->sim, slot->config.id)
				   : NULL;

		if (ring == NULL)
			continue;
		ring->is_tight |= node->d->quota.stage != PETAL_QUOTA_ROOMY;
		if (replica_awake_sleeps(slot))
			watch_sleeper(node, slot);
		if (slot->role == DAEMON_PRIMARY) {
			watch_primary(ring, slot);
			if (!is_before_cut(ring, slot))
				watch_probe(ring, slot);
			SIM_EXPECT(
				node->sim,
				!may_overshoot(slot) || overshoots++ == 0,
				"two rings of n%u have a turn for long messages",
				node->id);
		}
		if (slot->role == DAEMON_BACKUP &&
		    replica_slots_is_current(slot))
			watch_backup(node, ring, slot);
		watch_exactness(node, ring, slot);
		if (slot->role == DAEMON_HEIR && slot->older != NULL &&
		    slot->older->role == DAEMON_BACKUP &&
		    slot->config.epoch > ring->cold_epoch &&
		    (!slot->older->backup.exact ||
		     replica_votes_may_lose(&slot->config)))
			ring->cold_epoch = slot->config.epoch;
		if (replica_votes_may_lose(&slot->config) &&
		    slot->config.epoch > ring->cold_epoch)
			ring->cold_epoch = slot->config.epoch;
	}
}

void sim_check(struct sim *sim, struct sim_node *node)
{
	sim->steps++;
	if (node != NULL)
		sim_check_node(node);
	for (unsigned i = 0; i < sim->ring_count; i++) {
		if (sim->rings[i].exists)
			check_ring(&sim->rings[i]);
	}
}

void sim_check_restored(struct sim_node *node)
{
	sim_disk_read(node);
	for (unsigned i = 0; i < node->sim->ring_count; i++) {
		const struct sim_ring *ring = &node->sim->rings[i];
		const struct daemon_disk *disk =
			replica_slots_disk(node->d, ring->config.id);

		SIM_EXPECT(
			node->sim,
			!ring->exists ||
				node->drive.copies[i].state != SIM_SPEAKS ||
				node->drive.runs[i] ==
					(disk == NULL ? 0 : disk->runs.before),
			"n%u does not start with run %u of r%u, which speaks for its disk",
			node->id, node->drive.runs[i], i);
	}
}

void sim_check_stop(struct sim_node *node)
{
	sim_disk_read(node);
	for (unsigned i = 0; i < node->sim->ring_count; i++) {
		struct sim_ring *ring = &node->sim->rings[i];
		struct daemon_ring *slot = sim_slot(node, ring);
		const struct sim_copy *memory = &node->keeper.copies[i];

		if (slot == NULL || replica_epochs_speaker(slot) != slot ||
		    memory->state != SIM_SPEAKS || memory->end.lsn == 0)
			continue;
		/*
		 * A log of an earlier process stays with the keeper: see
		 * fabric/replica/loop/stop.h.
		 */
		if (slot->role == DAEMON_BACKUP &&
		    slot->backup.port.journal == NULL)
			continue;
		SIM_EXPECT(
			node->sim,
			sim_ledger_holds(ring, node->drive.copies[i].end,
					 memory->end) ||
				is_done(ring, memory->end),
			"n%u ends with status 0, and its disk lacks records of r%u",
			node->id, i);
	}
}

/* The messages of a failover. */

static void check_fenced(struct sim_node *node, struct sim_ring *ring,
			 const struct message_epoch *message)
{
	struct daemon_ring *slot = sim_slot(node, ring);
	const struct daemon_ring *speaker = replica_epochs_speaker(slot);

	sim_disk_read(node);
	SIM_EXPECT(node->sim,
		   petal_promise_epoch(&node->drive.promised, message->ring) >=
			   message->epoch,
		   "I1: n%u promises epoch %u of r%u before its disk has that",
		   node->id, message->epoch, ring->index);
	if (message->counts == 0)
		return;
	SIM_EXPECT(node->sim,
		   speaker->config.epoch == message->epoch || slot->retains ||
			   (speaker->role == DAEMON_PRIMARY
				    ? speaker->primary.deposed
				    : speaker->backup.fenced),
		   "I8: n%u reports a log of r%u that can still grow", node->id,
		   ring->index);
	SIM_EXPECT(node->sim,
		   !speaker->unmendable && !(speaker->role == DAEMON_PRIMARY &&
					     speaker->primary.halted),
		   "n%u votes with a log of r%u that no epoch can begin with",
		   node->id, ring->index);
}

void sim_check_message(struct sim_node *node, uint32_t to, const void *bytes)
{
	const struct message_epoch *message = bytes;
	const struct daemon_ring *slot;
	struct sim_ring *ring;
	uint16_t type;

	memcpy(&type, (const char *)bytes + offsetof(struct message_head, type),
	       sizeof(type));
	static_assert(offsetof(struct message_offer, epoch) ==
			      offsetof(struct message_epoch, epoch),
		      "both begin with the ring and the epoch");
	if (type != MESSAGE_FENCED && type != MESSAGE_SUSPECT &&
	    type != MESSAGE_OFFER)
		return;
	if (type == MESSAGE_OFFER) {
		node->sim->offered_by = node->id;
		node->sim->offered_to = to;
	}
	ring = find_ring(node->sim, message->ring);
	if (ring != NULL && type == MESSAGE_FENCED)
		node->promised[ring->index] = message->epoch;
	if (ring == NULL || node->drive.directory.is_old)
		return;
	slot = sim_slot(node, ring);
	if (type == MESSAGE_FENCED)
		check_fenced(node, ring, message);
	else if (type == MESSAGE_OFFER)
		SIM_EXPECT(node->sim,
			   message->epoch >= node->promised[ring->index] ||
				   !is_named(node->d->inc,
					     slot->config.incs[slot->self]),
			   "I1: n%u joins epoch %u of r%u, and has promised %u",
			   node->id, message->epoch, ring->index,
			   node->promised[ring->index]);
	else
		SIM_EXPECT(node->sim,
			   message->counts == 0 ||
				   is_named(node->d->inc,
					    slot->config.incs[slot->self]) ||
				   is_named(node->d->disk,
					    slot->config.disks[slot->self]),
			   "I10: n%u has no vote in r%u, and reports a log",
			   node->id, ring->index);
}
