/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the memory of this node's rings when petald is started again. The
 * keeper holds it meanwhile: see fabric/daemon/storage/keeper.h.
 *
 *    petald ends:   the keeper holds [ring, epoch, whole][ring, epoch, whole]...
 *    the next one:  takes all of it, reads every record, and goes on as the same
 *                   member
 *
 * The next petald has the same incarnation, and so its memory has a vote, if
 * the keeper had a whole log of each ring. A whole log has all records that
 * this node has acknowledged. Otherwise nothing is kept, and the node has a new
 * incarnation. This happens if a ring was still being filled, if its log cannot
 * be read, or if the keeper is gone. So petald tells the keeper that a log is
 * whole before it acknowledges anything by that log.
 *
 * A kept log is not used in its old epoch any more. It is in an older slot, as
 * after a change of epochs, and speaks until another log of this process is
 * whole. If this node was the primary, it tells the others that it has lost its
 * epoch (SUSPECT of itself). Then one of the members becomes the primary.
 */
#include "fabric/replica/storage/keep.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/replication/device.h"
#include "fabric/replica/storage/restore.h"
#include "fabric/replica/core/logging.h"
#include "shm/error.h"

/* The memory of the last petald. */

static int attach(struct replica *d, const struct petal_keep_item *item, int fd,
		  struct daemon_kept *kept)
{
	const struct petal_backup_port none = { 0 };
	int err;

	if ((item->flags & PETAL_KEEP_WHOLE) == 0 ||
	    item->member >= PETAL_LOG_MEMBERS)
		return -ENODATA;
	err = d->world.memory.attach(d, fd, &kept->log);
	if (err < 0)
		return err;
	kept->item = *item;
	if (kept->log.geometry.ring != item->ring ||
	    kept->log.geometry.epoch != item->epoch)
		return -PETAL_EGEOMETRY;
	err = petal_device_recover(d->device.map, &kept->log);
	if (err < 0)
		return err;
	petal_backup_open(&kept->backup, &kept->log, item->member, &none);
	return petal_backup_resume(&kept->backup,
				   item->flags & PETAL_KEEP_PRIMARY);
}

static void let_go(struct replica *d, struct daemon_kept *kept)
{
	if (kept->log.marks != NULL)
		d->world.memory.detach(d, &kept->log);
	kept->item.id = 0;
}

/*
 * Whether this member has spoken by @a after @b. The earlier log is not needed.
 */
static bool speaks_before(const struct petal_keep_item *a,
			  const struct petal_keep_item *b)
{
	return a->epoch != b->epoch ? a->epoch > b->epoch : a->id > b->id;
}

static void drop(struct replica *d, struct daemon_kept *kept)
{
	if (d->keep.fd >= 0)
		d->world.keep.drop(&d->keep, kept->item.id);
	let_go(d, kept);
}

static void choose(struct replica *d)
{
	for (unsigned i = 0; i < d->kept_count; i++) {
		for (unsigned j = 0; j < d->kept_count; j++) {
			struct daemon_kept *a = &d->kept[i], *b = &d->kept[j];

			if (i != j && a->item.id != 0 && b->item.id != 0 &&
			    a->item.ring == b->item.ring &&
			    speaks_before(&a->item, &b->item))
				drop(d, b);
		}
	}
}

/*
 * Whether a log is not needed: it was never whole, so it never counted, and
 * there is a whole log of its ring.
 */
static bool is_of_no_use(const struct replica *d,
			 const struct petal_keep_item *item)
{
	if ((item->flags & PETAL_KEEP_FRESH) == 0)
		return false;
	for (unsigned i = 0; i < d->keep.count; i++) {
		if (d->keep.items[i].ring == item->ring &&
		    d->keep.items[i].flags & PETAL_KEEP_WHOLE)
			return true;
	}
	return false;
}

static int attach_all(struct replica *d)
{
	int err = 0;

	if (d->keep.name[0] == '\0')
		return -ENODATA;
	d->kept = calloc(d->keep.count + 1, sizeof(*d->kept));
	if (d->kept == NULL)
		return -ENOMEM;
	d->kept_count = d->keep.count;
	for (unsigned i = 0; i < d->keep.count && err == 0; i++) {
		if (is_of_no_use(d, &d->keep.items[i])) {
			d->world.keep.drop(&d->keep, d->keep.items[i].id);
			continue;
		}
		err = attach(d, &d->keep.items[i], d->keep.fds[i], &d->kept[i]);
		if (err < 0)
			replica_say(d, DAEMON_WARNING,
				    "the kept memory of ring id %" PRIu64
				    " (epoch %" PRIu32 ") cannot be used (%s): "
				    "this node starts without any kept memory",
				    d->keep.items[i].ring,
				    d->keep.items[i].epoch,
				    petal_strerror(err));
	}
	for (unsigned i = 0; i < d->keep.count; i++) {
		d->world.programs.close(d, d->keep.fds[i]);
		d->keep.fds[i] = -1;
	}
	return err;
}

/*
 * Whether the error may pass, when other processes free memory or descriptors.
 */
static bool is_for_now(int err)
{
	return err == -ENOMEM || err == -EMFILE || err == -ENFILE;
}

int replica_keep_find(struct replica *d)
{
	int err;

	if (d->keep.fd < 0)
		return 0;
	err = attach_all(d);
	if (is_for_now(err))
		return err;
	if (err == 0) {
		memcpy(d->inc, d->keep.name, sizeof(d->inc));
		d->resumed = true;
		choose(d);
	} else {
		for (unsigned i = 0; i < d->kept_count; i++)
			let_go(d, &d->kept[i]);
		d->world.keep.begin(&d->keep, d->inc);
	}
	return 0;
}

static struct daemon_kept *find(struct replica *d, uint64_t id)
{
	for (unsigned i = 0; i < d->kept_count; i++) {
		if (d->kept[i].item.id != 0 && d->kept[i].item.ring == id)
			return &d->kept[i];
	}
	return NULL;
}

uint32_t replica_keep_epoch(struct replica *d, uint64_t id)
{
	const struct daemon_kept *kept = find(d, id);

	return kept == NULL ? 0 : kept->item.epoch;
}

void replica_keep_discard(struct replica *d, uint64_t id)
{
	struct daemon_kept *kept = find(d, id);

	if (kept != NULL)
		drop(d, kept);
}

void replica_keep_take(struct replica *d, struct daemon_ring *ring)
{
	struct daemon_kept *kept = find(d, ring->config.id);

	ring->config.epoch = kept->item.epoch;
	ring->config.data_bytes = kept->log.geometry.data_bytes;
	ring->kept = kept->item;
	ring->log = kept->log;
	ring->backup = kept->backup;
	ring->backup.log = &ring->log;
	/*
	 * Programs that have the ring open learn that they must find it again.
	 */
	petal_store(&ring->log.marks->state, PETAL_LOG_CLOSED, PETAL_RELAXED);
	petal_doorbell_ring(&ring->log.marks->bell, PETAL_DOORBELL_ALL);
	*kept = (struct daemon_kept){ 0 };
	d->kept_rings++;
	replica_restore_pass(d, ring->config.id);
}

void replica_keep_return(struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;
	struct daemon_kept *kept = d->kept;

	/* There is a free entry, because the log was taken from one. */
	while (kept->item.id != 0)
		kept++;
	kept->item = ring->kept;
	kept->log = ring->log;
	kept->backup = ring->backup;
	kept->backup.log = &kept->log;
	d->kept_rings--;
	ring->used = false;
}

void replica_keep_sweep(struct replica *d,
			bool (*is_known)(struct replica *d, uint64_t id))
{
	bool is_needed = false;

	for (unsigned i = 0; i < d->kept_count; i++) {
		struct daemon_kept *kept = &d->kept[i];

		if (kept->item.id != 0 && !is_known(d, kept->item.ring))
			drop(d, kept);
		is_needed |= kept->item.id != 0;
	}
	if (!is_needed)
		replica_keep_free(d);
}

/* The memory of this petald. */

static uint32_t flags_of(const struct daemon_ring *ring)
{
	if (ring->role == DAEMON_PRIMARY && !ring->primary.halted &&
	    !ring->unmendable)
		return PETAL_KEEP_PRIMARY | PETAL_KEEP_WHOLE;
	/*
	 * A log that a primary has written keeps this flag for the next petald.
	 */
	if (ring->role == DAEMON_BACKUP && ring->backup.whole &&
	    !ring->unmendable)
		return PETAL_KEEP_WHOLE |
		       (ring->kept.flags & PETAL_KEEP_PRIMARY);
	return ring->kept.flags & PETAL_KEEP_FRESH;
}

/*
 * Logs that the keeper is gone. It is ended if it does not take a packet,
 * because the next petald would take a part of the memory for all of it.
 */
static void notice(const struct replica *d)
{
	if (d->keep.fd < 0)
		replica_say(d, DAEMON_WARNING,
			    "petal-keeper has ended, or does not answer: the "
			    "memory of the rings no longer survives the end of "
			    "petald");
}

void replica_keep_put(struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;

	if (d->keep.fd < 0)
		return;
	ring->kept = (struct petal_keep_item){
		.ring = ring->config.id,
		.epoch = ring->config.epoch,
		.member = ring->self,
		.flags = PETAL_KEEP_FRESH,
	};
	d->world.keep.put(&d->keep, &ring->kept, ring->log.segment.fd);
	notice(d);
}

void replica_keep_tell(struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;
	uint32_t flags = flags_of(ring);

	if (ring->kept.id == 0 || ring->kept.flags == flags || d->keep.fd < 0)
		return;
	ring->kept.flags = flags;
	d->world.keep.mark(&d->keep, ring->kept.id, flags);
	notice(d);
}

void replica_keep_drop(struct daemon_ring *ring)
{
	if (ring->kept.id != 0 && ring->daemon->keep.fd >= 0)
		ring->daemon->world.keep.drop(&ring->daemon->keep,
					      ring->kept.id);
	ring->kept.id = 0;
}

void replica_keep_forget(struct replica *d, uint64_t id)
{
	/*
	 * Logs that are not whole go first. If petald is killed in between,
	 * such a log must not be the only one that is left.
	 */
	for (unsigned flag = 0; flag <= PETAL_KEEP_WHOLE; flag++) {
		for (unsigned i = 0; i < d->slots_end; i++) {
			struct daemon_ring *ring = &d->rings[i];

			if (ring->used && ring->config.id == id &&
			    (ring->kept.flags & PETAL_KEEP_WHOLE) == flag)
				replica_keep_drop(ring);
		}
	}
}

void replica_keep_free(struct replica *d)
{
	free(d->kept);
	d->kept = NULL;
	d->kept_count = 0;
}

void replica_keep_close(struct replica *d)
{
	for (unsigned i = 0; i < d->kept_count; i++)
		let_go(d, &d->kept[i]);
	replica_keep_free(d);
}
