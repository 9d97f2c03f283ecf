/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Repairs the best log if records of it are damaged in memory (F3). The heir
 * asks the other members for each such record, part by part, whether they have
 * a vote or not. The parts are written over the damage, and checksums show
 * whether the record is right: see fabric/protocol/replication/repair.h. Then the heir
 * becomes the primary. A member whose memory lacks the record looks in its
 * journal, and so does the heir if nobody else has it.
 *
 * Failures:
 * - An answer is lost. After a while the heir asks another member.
 * - No member that is up has the record. If the logs of both others end before
 *   it, it was never acknowledged, and the better one of these logs goes on.
 *   Otherwise the ring stays closed, and a log line names the record. Each
 *   member that comes back is asked for it.
 * - All three are up, and the record has reached no disk. The heir's memory then
 *   counts as lost, as after a power cut.
 */
#include "fabric/replica/epoch/repair.h"

#include <errno.h>
#include <inttypes.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/replica/storage/disks.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/core/slots.h"
#include "shm/clock.h"

#define ASK_NS PETAL_MS(20)
#define SEARCH_NS PETAL_S(1) /* between searches for a missing record */

static uint64_t trim_of(const struct daemon_ring *speaker)
{
	return speaker->role == DAEMON_PRIMARY ? speaker->primary.trim_pos
					       : speaker->backup.trim_pos;
}

/*
 * The slot whose log may have the record: the one that speaks for this member,
 * or the one that a learner is filling.
 */
static struct daemon_ring *holder_of(struct daemon_ring *ring)
{
	struct daemon_ring *holder = replica_epochs_speaker(ring);

	if (holder == NULL && ring->role == DAEMON_BACKUP)
		holder = ring;
	return holder;
}

/* Returns false if the record at part->pos has no such part. */
static bool fill(struct daemon_part *part, const uint8_t *record)
{
	uint64_t extent = part->of.want.end_pos - part->pos;

	if (part->of.offset >= extent)
		return false;
	part->length = extent - part->of.offset < DAEMON_PART_BYTES
			       ? (uint32_t)(extent - part->of.offset)
			       : DAEMON_PART_BYTES;
	memcpy(part->bytes, record + part->of.offset, part->length);
	return true;
}

static int keep_record(struct daemon_found *found, uint64_t pos,
		       const uint8_t *record)
{
	found->record = malloc(found->want.end_pos - pos);
	if (found->record == NULL)
		return -ENOMEM;
	memcpy(found->record, record, found->want.end_pos - pos);
	found->pos = pos;
	return 1;
}

/* Batches have whole records, so only the first one visited can have it. Return: 1 if so. */
static int search_batch(void *arg, const struct petal_journal_range *range,
			const void *bytes)
{
	struct daemon_found *found = arg;
	const struct petal_mend_want *want = &found->want;
	struct petal_record_durable header;
	uint64_t extent;

	for (uint64_t pos = range->from_pos;
	     pos + sizeof(header) <= want->end_pos; pos += extent) {
		const uint8_t *record =
			(const uint8_t *)bytes + (pos - range->from_pos);

		memcpy((void *)&header, record, sizeof(header));
		extent = petal_record_extent(header.record.length);
		if (pos + extent == want->end_pos && header.lsn == want->lsn &&
		    header.hdr_crc == want->crc)
			return keep_record(found, pos, record);
	}
	return -ENOENT;
}

/* Any run will do, even one without a vote, because the heir checks the record. */
static int search_runs(struct replica *d, uint64_t id,
		       struct daemon_found *found)
{
	const struct daemon_disk *disk = replica_slots_disk(d, id);
	int status = -ENOENT;

	if (d->hang.is_hung)
		return -EBUSY;
	for (unsigned i = 0; i < 2 && disk != NULL; i++) {
		uint32_t run = i == 0 ? disk->runs.before : disk->runs.run;
		int outcome;

		if (run == 0)
			continue;
		outcome = d->world.journal.read(d->journal,
						PETAL_RUNS_KEY(id, run),
						found->want.end_pos - 1,
						search_batch, found);
		if (outcome == 1)
			return 0;
		if (outcome < 0 && outcome != -ENOENT)
			status = outcome;
	}
	return status;
}

/* The result stays in ring->found, because a record may have thousands of parts. */
static bool search_disk(struct daemon_ring *ring,
			const struct petal_mend_want *want)
{
	struct daemon_found *found = &ring->found;
	struct replica *d = ring->daemon;

	if (memcmp(&found->want, want, sizeof(*want)) != 0 ||
	    (found->record == NULL && d->now_ns >= found->retry_ns)) {
		free(found->record);
		*found = (struct daemon_found){
			.want = *want, .retry_ns = d->now_ns + SEARCH_NS
		};
		found->status = search_runs(d, ring->config.id, found);
	}
	return found->record != NULL;
}

/*
 * Answers FETCH with a part of the record, or says that this node does not have
 * it.
 */
static void asked(struct replica *d, uint32_t peer,
		  const struct daemon_fetch *fetch)
{
	struct daemon_ring *ring = replica_slots_by_id(d, fetch->ring);
	struct daemon_ring *holder;
	struct daemon_part part = { .of = *fetch };
	struct petal_record_cursor end;

	if (ring == NULL || ring->config.epoch > fetch->epoch ||
	    petal_ring_config_member(&ring->config, peer) < 0)
		return;
	holder = holder_of(ring);
	if (holder != NULL)
		end = replica_epochs_end(holder);
	if (holder != NULL &&
	    petal_mend_find(&holder->log, &end, &fetch->want, &part.pos) == 0) {
		if (!fill(&part, petal_log_at(&holder->log, part.pos)))
			return;
	} else if (search_disk(ring, &fetch->want)) {
		part.pos = ring->found.pos;
		if (!fill(&part, ring->found.record))
			return;
	}
	replica_send_mend(d, peer, true, &part,
			  (uint32_t)offsetof(struct daemon_part, bytes) +
				  part.length);
}

/* Asks the next member that is up. */
static void ask(struct replica *d, struct daemon_ring *ring)
{
	struct daemon_mend *mend = &ring->mend;
	struct daemon_fetch fetch = {
		.ring = ring->config.id,
		.epoch = ring->config.epoch,
		.offset = mend->offset,
		.want = mend->want,
	};

	mend->ask_ns = d->now_ns + ASK_NS;
	for (unsigned n = 0; n < PETAL_LOG_MEMBERS; n++) {
		uint32_t node;

		mend->asked = (mend->asked + 1) % PETAL_LOG_MEMBERS;
		node = ring->config.members[mend->asked];
		if (mend->asked != ring->self && d->peers[node].up) {
			replica_send_mend(d, node, false, &fetch,
					  sizeof(fetch));
			return;
		}
	}
}

/*
 * Whether both other logs end before the record, so that only this one ever had
 * it.
 */
static bool is_nobodys(const struct daemon_ring *ring)
{
	const struct petal_failover *f = &ring->failover;
	unsigned count = 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		count += i != ring->self && f->members[i].answered &&
			 f->members[i].speaks >= f->least &&
			 f->members[i].end.lsn < ring->mend.want.lsn;
	return count == PETAL_LOG_MEMBERS - 1;
}

static void say_damaged(struct replica *d, struct daemon_ring *ring)
{
	unsigned there = 1;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		there += i != ring->self &&
			 d->peers[ring->config.members[i]].up;
	if (ring->mend.said_lsn == ring->mend.want.lsn &&
	    ring->mend.said_there == there)
		return;
	ring->mend.said_lsn = ring->mend.want.lsn;
	ring->mend.said_there = there;
	replica_say(d, DAEMON_ERROR,
		    "ring '%s' is halted: record lsn %" PRIu64 " is damaged on "
		    "this node, and none of the %u members that are up has it "
		    "intact",
		    ring->config.name, ring->mend.want.lsn, there);
}

static bool nobody_has_it(const struct replica *d,
			  const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self && d->peers[ring->config.members[i]].up &&
		    !ring->mend.lacks[i])
			return false;
	}
	return true;
}

/*
 * Looks which record is damaged. Return: 0: none is; 1: ring->mend has it;
 * negative: the log makes no sense.
 */
static int look(struct daemon_ring *ring)
{
	struct petal_record_cursor end = replica_epochs_end(ring->older);
	struct petal_mend_want want;
	int outcome = petal_mend_look(&ring->older->log, trim_of(ring->older),
				      &end, &want);

	if (outcome == 1)
		ring->mend = (struct daemon_mend){
			.active = true,
			.want = want,
			.asked = ring->mend.asked,
			.said_lsn = ring->mend.said_lsn,
			.said_there = ring->mend.said_there,
		};
	return outcome;
}

/* Lets this log count for nothing, so that another one can go on. */
static void give_up(struct daemon_ring *ring)
{
	struct petal_record_cursor end = replica_epochs_end(ring->older);

	replica_say(ring->daemon, DAEMON_WARNING,
		    "ring '%s': this node's log is damaged, and no other "
		    "member has these records: the log does not count",
		    ring->config.name);
	ring->older->unmendable = true;
	ring->mend.active = false;
	petal_failover_fenced(&ring->failover, ring->self, ring->config.epoch,
			      PETAL_FAILOVER_NONE, &end);
}

void replica_mend_begin(struct daemon_ring *ring)
{
	if (!ring->mend.active && look(ring) == 1)
		replica_say(ring->daemon, DAEMON_WARNING,
			    "ring '%s': record lsn %" PRIu64 " is damaged in "
			    "this node's memory: the other members are asked "
			    "for it",
			    ring->config.name, ring->mend.want.lsn);
}

/*
 * All parts of a record have come from @member. If the record is still damaged,
 * that member does not have the right one. The next member is asked after a
 * while, because each try reads the whole log.
 */
static void mended(struct replica *d, struct daemon_ring *ring, unsigned member)
{
	struct daemon_mend before = ring->mend;
	uint64_t lsn = before.want.lsn;
	int outcome = look(ring);

	if (outcome == 1 &&
	    memcmp(&ring->mend.want, &before.want, sizeof(before.want)) == 0) {
		d->counts.bad_messages++;
		memcpy(ring->mend.lacks, before.lacks, sizeof(before.lacks));
		ring->mend.lacks[member] = true;
		ring->mend.ask_ns = d->now_ns + ASK_NS;
		return;
	}
	if (outcome != 1 || ring->mend.want.lsn != lsn) {
		d->counts.mended++;
		replica_say(d, DAEMON_NOTICE,
			    "ring '%s': record lsn %" PRIu64 " is repaired",
			    ring->config.name, lsn);
	}
	ring->older->unmendable = false;
	ring->mend.active = outcome == 1;
	ring->tell_ns = 0; /* go on at once, also with the next record */
}

/* Returns whether the heir's own journal had the record. */
static bool mend_from_disk(struct replica *d, struct daemon_ring *ring)
{
	const struct daemon_found *found = &ring->found;

	if (ring->mend.lacks[ring->self] ||
	    replica_epochs_is_read(ring->older) ||
	    !search_disk(ring, &ring->mend.want) ||
	    petal_mend_put(&ring->older->log, &found->want, found->pos, 0,
			   found->record, found->want.end_pos - found->pos) < 0)
		return false;
	ring->older->mended = true;
	mended(d, ring, ring->self);
	return true;
}

void replica_mend_step(struct replica *d, struct daemon_ring *ring)
{
	if (!ring->mend.active || ring->older == NULL ||
	    d->now_ns < ring->mend.ask_ns)
		return;
	ring->older->unmendable = false;
	if (nobody_has_it(d, ring)) {
		if (is_nobodys(ring)) {
			give_up(ring);
			return;
		}
		if (mend_from_disk(d, ring))
			return;
		say_damaged(d, ring);
		/*
		 * No member is left to ask, and the log on this disk ends before the record. If
		 * that lasts, recover.c falls back to that log, and the ring reports the loss.
		 */
		ring->older->unmendable = ring->mend.said_there ==
						  PETAL_LOG_MEMBERS &&
					  ring->found.status == -ENOENT &&
					  replica_epochs_has_disk_log(ring);
	}
	ask(d, ring);
}

static void take_part(struct replica *d, uint32_t peer,
		      const struct daemon_part *part)
{
	struct daemon_ring *ring = replica_slots_by_id(d, part->of.ring);
	struct daemon_mend *mend;
	int i = ring == NULL ? -ENOENT
			     : petal_ring_config_member(&ring->config, peer);

	if (i < 0 || ring->role != DAEMON_HEIR || !ring->mend.active ||
	    ring->older == NULL || ring->config.epoch != part->of.epoch ||
	    memcmp(&ring->mend.want, &part->of.want, sizeof(part->of.want)) !=
		    0)
		return;
	/*
	 * The journal is reading a batch from this memory. A change would make
	 * the checksum of the batch wrong, so the heir asks again later.
	 */
	if (replica_epochs_is_read(ring->older))
		return;
	mend = &ring->mend;
	mend->lacks[i] = part->length == 0;
	if (part->length == 0 || part->of.offset != mend->offset ||
	    (mend->offset != 0 && part->pos != mend->pos))
		return;
	if (petal_mend_put(&ring->older->log, &mend->want, part->pos,
			   mend->offset, part->bytes, part->length) < 0) {
		d->counts.bad_messages++;
		return;
	}
	ring->older->mended = true;
	mend->pos = part->pos;
	mend->offset += part->length;
	if (mend->offset == mend->want.end_pos - mend->pos) {
		mended(d, ring, (unsigned)i);
		return;
	}
	/* The same member is asked for the next part. */
	mend->asked =
		(unsigned)(i + (int)PETAL_LOG_MEMBERS - 1) % PETAL_LOG_MEMBERS;
	ask(d, ring);
}

bool replica_mend_heard(struct replica *d, uint32_t peer, bool is_part,
			const uint8_t *body, uint32_t length)
{
	const uint32_t least = (uint32_t)offsetof(struct daemon_part, bytes);
	struct daemon_fetch fetch;
	struct daemon_part part;

	if (!is_part) {
		if (length != sizeof(fetch))
			return false;
		memcpy(&fetch, body, sizeof(fetch));
		asked(d, peer, &fetch);
		return true;
	}
	if (length < least || length > sizeof(part))
		return false;
	memcpy(&part, body, length);
	if (part.length > DAEMON_PART_BYTES || part.length != length - least)
		return false;
	take_part(d, peer, &part);
	return true;
}
