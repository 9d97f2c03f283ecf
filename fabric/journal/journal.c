/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The calls of fabric/journal/journal.h. private.h says what the other files do.
 *
 * An append finds room after the newest batch, makes the batch, and gives it to
 * the engine. A poll collects completions. It moves "durable" past all batches
 * that are written without a gap, and reports them. A trim frees what nobody
 * needs. If little room is left, the trim writes a note at once, so that the
 * space is free before it is needed.
 *
 * These things can go wrong:
 *
 * - There is no room. Appends return -EAGAIN until a trim, and the next batch
 *   or note after it.
 * - A write fails. The journal is frozen at the first batch that is not
 *   durable. This batch and all later ones are reported as -PETAL_EDISK.
 * - A write hangs. The caller may take its memory back (stall.c).
 * - A crash tears the newest batches. Replay drops them, and all batches behind
 *   them (replay.c).
 * - The disk loses or changes a durable batch. Replay stops there, and reports
 *   it.
 */

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/journal/private.h"
#include "shm/error.h"
#include "shm/invariant.h"

enum {
	RANGE_BYTES_MAX = 16 << 20,
	/*
	 * If less than this share of the space is free, a trim writes a note at
	 * once.
	 */
	LOW_SPACE_SHARE = 8,
};

/* Opening and closing. */

static int options_check(const struct petal_journal_options *options)
{
	if (!options->dir || options->bytes % BLOCK ||
	    options->bytes < PETAL_JOURNAL_BYTES_MIN ||
	    options->bytes > PETAL_JOURNAL_BYTES_MAX)
		return -EINVAL;
	return 0;
}

static int tables_alloc(struct petal_journal *journal)
{
	uint64_t entries_max = 1;
	/*
	 * At most a quarter of the area. So an empty area has room for a batch
	 * wherever it begins.
	 */
	uint64_t quarter = journal_area_bytes(journal) / 4 / BLOCK * BLOCK;

	while (entries_max < journal_area_bytes(journal) / BLOCK &&
	       entries_max < PETAL_JOURNAL_BATCHES_MAX)
		entries_max *= 2;
	journal->entries_max = entries_max;
	journal->range_bytes_max =
		min_u64(RANGE_BYTES_MAX, quarter - BOUNCE_BYTES);
	journal->entries = petal_journal_pages_alloc(
		entries_max * sizeof(struct journal_entry));
	journal->bounce = petal_journal_pages_alloc(SLOTS * BOUNCE_BYTES);
	if (!journal->entries || !journal->bounce)
		return -ENOMEM;
	/*
	 * After a fork, this process could get new copies of these pages, while
	 * the kernel writes from the old ones.
	 */
	madvise(journal->bounce, SLOTS * BOUNCE_BYTES, MADV_DONTFORK);
	return 0;
}

/*
 * Registers memory with the engine. Returns whether the kernel keeps it mapped.
 */
static bool buffer_register(struct petal_journal *journal, unsigned int buffer,
			    const void *base, uint64_t bytes)
{
	return journal->engine->register_buffer &&
	       !journal->engine->register_buffer(journal->io, buffer, base,
						 bytes);
}

static int file_open(struct petal_journal *journal,
		     const struct petal_journal_options *options)
{
	int err;

	journal->dir_fd =
		open(options->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (journal->dir_fd < 0)
		return -errno;
	err = petal_journal_file_open(journal, options);
	if (!err)
		err = tables_alloc(journal);
	if (err)
		return err;
	journal->engine->use(journal->io, journal->fd, journal->memory_only);
	journal->bounce_fixed = buffer_register(
		journal, BOUNCE_BUFFER, journal->bounce, SLOTS * BOUNCE_BYTES);
	return 0;
}

static void journal_free(struct petal_journal *journal)
{
	petal_journal_bases_close(journal);
	if (journal->io)
		journal->engine->close(journal->io);
	petal_journal_file_close(journal);
	if (journal->dir_fd >= 0)
		close(journal->dir_fd);
	petal_journal_pages_free(journal->entries,
				 journal->entries_max *
					 sizeof(struct journal_entry));
	petal_journal_pages_free(journal->bounce, SLOTS * BOUNCE_BYTES);
	free(journal);
}

static int journal_open(const struct petal_journal_options *options,
			enum petal_journal_engine engine,
			const struct petal_journal *old,
			struct petal_journal **ret_journal,
			char ret_why[PETAL_JOURNAL_WHY_BYTES])
{
	struct petal_journal *journal;
	int err;

	ret_why[0] = '\0';
	err = options_check(options);
	if (err)
		return err;
	journal = calloc(1, sizeof(*journal));
	if (!journal)
		return -ENOMEM;
	journal->dir_fd = -1;
	journal->fd = -1;
	journal->direct = options->direct;
	journal->trail = old ? NULL : options->trail;
	journal->file_bytes = options->bytes;
	journal->head = AREA_OFFSET;
	journal->next_sequence = 1;
	if (old) {
		journal->anew = true;
		memcpy(journal->uuid, old->uuid, sizeof(journal->uuid));
		/*
		 * The old journal may lack batches. A note in the new file
		 * tells that to the next replay.
		 */
		journal->note_flags = old->stats.may_lack ? HEADER_DROPPED : 0;
		journal->stats.drop_id = old->stats.drop_id;
	}
	/* Find an engine before the file is made, because that takes long. */
	err = petal_journal_engine_open(journal, engine, ret_why);
	if (!err) {
		err = file_open(journal, options);
		if (err)
			ret_why[0] = '\0';
	}
	if (err) {
		journal_free(journal);
		return err;
	}
	*ret_journal = journal;
	return 0;
}

int petal_journal_open_by(const struct petal_journal_options *options,
			  enum petal_journal_engine engine,
			  struct petal_journal **ret_journal,
			  char ret_why[PETAL_JOURNAL_WHY_BYTES])
{
	return journal_open(options, engine, NULL, ret_journal, ret_why);
}

int petal_journal_open_anew(const struct petal_journal *journal,
			    const struct petal_journal_options *options,
			    enum petal_journal_engine engine,
			    struct petal_journal **ret_anew)
{
	char why[PETAL_JOURNAL_WHY_BYTES];

	return journal_open(options, engine, journal, ret_anew, why);
}

int petal_journal_replace(struct petal_journal *anew, bool *ret_replaced)
{
	*ret_replaced = false;
	petal_journal_flight_wait(anew);
	/*
	 * Write the note before the file gets its name, because a crash may
	 * follow.
	 */
	if (!anew->frozen && !anew->last_is_note) {
		if (!petal_journal_note_submit(anew, true))
			return -ENOSPC;
		petal_journal_flight_wait(anew);
	}
	return anew->frozen ? -PETAL_EDISK
			    : petal_journal_file_replace(anew, ret_replaced);
}

int petal_journal_open(const struct petal_journal_options *options,
		       struct petal_journal **ret_journal)
{
	char why[PETAL_JOURNAL_WHY_BYTES];

	return petal_journal_open_by(options, PETAL_JOURNAL_AUTO, ret_journal,
				     why);
}

int petal_journal_fd(const struct petal_journal *journal)
{
	return journal->engine->fd(journal->io);
}

/*
 * Rings.
 */

static bool ring_known(const struct journal_ring *ring)
{
	return ring->attached || ring->batches || ring->base || ring->is_lost;
}

static struct journal_ring *ring_find(struct petal_journal *journal,
				      uint64_t id)
{
	uint16_t *hint = &journal->hints[id * UINT64_C(0x9e3779b97f4a7c15) >>
					 (64 - HINT_BITS)];

	if (journal->rings[*hint].id == id &&
	    ring_known(&journal->rings[*hint]))
		return &journal->rings[*hint];
	for (unsigned int i = 0; i < journal->rings_used; i++) {
		struct journal_ring *ring = &journal->rings[i];

		if (ring->id == id && ring_known(ring)) {
			*hint = (uint16_t)i;
			return ring;
		}
	}
	return NULL;
}

struct journal_ring *petal_journal_ring_add(struct petal_journal *journal,
					    uint64_t id)
{
	struct journal_ring *ring = ring_find(journal, id);
	unsigned int i = 0;

	if (ring)
		return ring;
	while (journal->rings_used > 0 &&
	       !ring_known(&journal->rings[journal->rings_used - 1]))
		journal->rings_used--;
	while (i < journal->rings_used && ring_known(&journal->rings[i]))
		i++;
	if (i == PETAL_JOURNAL_RINGS_MAX)
		return NULL;
	if (i == journal->rings_used)
		journal->rings_used++;
	ring = &journal->rings[i];
	*ring = (struct journal_ring){ .id = id };
	return ring;
}

static void ring_let_go(struct petal_journal *journal,
			struct journal_ring *ring)
{
	if (ring->fixed)
		journal->engine->unregister_buffer(
			journal->io,
			AREA_BUFFER + petal_journal_ring_index(journal, ring));
	journal->stats.areas -= ring->attached;
	journal->stats.areas_fixed -= ring->fixed;
	ring->fixed = false;
	ring->attached = false;
	ring->data = NULL;
}

/*
 * The kernel pins and unpins each page of a registered area, in the caller's
 * thread. With a larger area, that would be most of the time of a failover.
 */
#define FIXED_BYTES_MAX (UINT64_C(32) << 20)

int petal_journal_attach_sparse(struct petal_journal *journal, uint64_t ring_id,
				const void *data, uint64_t data_bytes)
{
	struct journal_ring *ring;

	if (!data || (uintptr_t)data % BLOCK || data_bytes < BLOCK ||
	    data_bytes & (data_bytes - 1))
		return -EINVAL;
	ring = petal_journal_ring_add(journal, ring_id);
	if (!ring)
		return -ENOSPC;
	if (ring->in_flight && !journal->stalled)
		return -EBUSY;
	ring_let_go(journal, ring);
	ring->attached = true;
	ring->data = data;
	ring->data_bytes = data_bytes;
	journal->stats.areas++;
	return 0;
}

int petal_journal_attach(struct petal_journal *journal, uint64_t ring_id,
			 const void *data, uint64_t data_bytes)
{
	int err =
		petal_journal_attach_sparse(journal, ring_id, data, data_bytes);
	struct journal_ring *ring;

	if (err || data_bytes > FIXED_BYTES_MAX)
		return err;
	ring = ring_find(journal, ring_id);
	ring->fixed = buffer_register(
		journal, AREA_BUFFER + petal_journal_ring_index(journal, ring),
		data, data_bytes);
	journal->stats.areas_fixed += ring->fixed;
	return 0;
}

/* Appending. */

/* Writes a note if that frees space. */
static void space_ask(struct petal_journal *journal)
{
	/* The note needs a block itself, so it has to free at least two. */
	if (!journal->ready || journal->frozen ||
	    petal_journal_reclaimable_bytes(journal) < 2 * BLOCK ||
	    petal_journal_oldest_sequence(journal) <= journal->last_oldest)
		return;
	petal_journal_note_submit(journal, false);
}

static int range_check(const struct petal_journal *journal,
		       const struct journal_ring *ring,
		       const struct petal_journal_range *range)
{
	uint64_t length = range->to_pos - range->from_pos;

	if (range->to_pos <= range->from_pos || length > ring->data_bytes)
		return -EINVAL;
	return length > journal->range_bytes_max ? -EMSGSIZE : 0;
}

static int append_allowed(const struct petal_journal *journal)
{
	if (journal->damaged)
		return -PETAL_ECORRUPT;
	if (journal->frozen)
		return -PETAL_EDISK;
	return journal->ready ? 0 : -EINVAL;
}

static bool append_has_slot(const struct petal_journal *journal)
{
	unsigned int used = journal->slots_used - journal->note_in_flight;

	return used < PETAL_JOURNAL_INFLIGHT_MAX;
}

static int sums_check(const struct journal_sums *sums,
		      const struct petal_journal_range *range)
{
	uint64_t pos = range->from_pos;

	for (unsigned int i = 0; i < sums->count; i++) {
		const struct petal_journal_sum *sum = &sums->at[i];

		if (sum->pos < pos || sum->pos > range->to_pos ||
		    sum->length < sizeof(sum->crc) ||
		    sum->length > range->to_pos - sum->pos)
			return -EINVAL;
		pos = sum->pos + sum->length;
	}
	return 0;
}

int petal_journal_append(struct petal_journal *journal,
			 const struct petal_journal_range *range)
{
	return petal_journal_append_summed(journal, range, NULL, 0);
}

int petal_journal_append_summed(struct petal_journal *journal,
				const struct petal_journal_range *range,
				const struct petal_journal_sum *sums,
				unsigned int sum_count)
{
	const struct journal_sums known = { sums, sum_count };
	struct journal_ring *ring;
	struct journal_shape shape;
	uint64_t offset;
	int err;

	err = append_allowed(journal);
	if (err)
		return err;
	ring = ring_find(journal, range->ring);
	if (!ring || !ring->attached)
		return -ENOENT;
	err = range_check(journal, ring, range);
	if (!err)
		err = sums_check(&known, range);
	if (err)
		return err;
	if (ring->in_flight) {
		journal->stats.refused_busy++;
		return -EBUSY;
	}
	if (journal->stalled || !append_has_slot(journal)) {
		journal->stats.refused_busy++;
		return -EAGAIN;
	}
	shape = petal_journal_shape(range->from_pos, range->to_pos);
	/* The last entry and the last block are kept for a note. */
	if (journal->end - journal->first >= journal->entries_max - 1 ||
	    !petal_journal_space_find(journal,
				      (uint64_t)shape.block_count * BLOCK, true,
				      &offset)) {
		journal->stats.refused_full++;
		journal->bases.is_awaited = true;
		journal->bases.is_short |= journal->oldest == journal->first &&
					   !journal->bases.is_passing;
		space_ask(journal);
		petal_journal_bases_step(journal);
		return -EAGAIN;
	}
	journal->bases.is_awaited = false;
	petal_journal_batch_submit(journal, ring, range, &shape, &known,
				   offset);
	return 0;
}

/* Collecting completions. */

static void completions_take(struct petal_journal *journal, bool wait)
{
	struct petal_journal_written written[SLOTS];
	unsigned int count;

	journal_plug_flush(journal);
	count = journal->engine->reap(journal->io, written, SLOTS, wait);
	for (unsigned int i = 0; i < count; i++)
		journal_plug_end(journal, &journal->slots[written[i].cookie],
				 written[i].status);
}

static void durable_advance(struct petal_journal *journal)
{
	while (!journal->frozen && journal->durable < journal->end) {
		struct journal_entry *entry =
			journal_entry_at(journal, journal->durable);
		struct journal_slot *slot = &journal->slots[entry->slot];

		if (!slot->written)
			break;
		if (slot->status) {
			journal->frozen = true;
			journal->frozen_status = slot->status;
			break;
		}
		journal->durable_sequence = entry->sequence;
		petal_journal_space_release(journal, journal->durable++);
	}
}

static void slot_release(struct petal_journal *journal,
			 struct journal_slot *slot)
{
	slot->used = false;
	if (--journal->slots_used == 0)
		journal->stalled = false;
}

/*
 * Reports the batch at "reported". Returns false for a note, of which the
 * caller does not hear.
 */
static bool entry_report(struct petal_journal *journal,
			 struct petal_journal_done *done)
{
	bool good = journal->reported < journal->durable;
	struct journal_entry *entry =
		journal_entry_at(journal, journal->reported++);
	struct journal_slot *slot = &journal->slots[entry->slot];
	struct journal_ring *ring;

	PETAL_INVARIANT("journal.reports_only_written",
			slot->written && (!good || slot->status == 0));
	slot_release(journal, slot);
	if (entry->ring == RING_NONE) {
		journal->note_in_flight = false;
		return false;
	}
	ring = &journal->rings[entry->ring];
	ring->in_flight = false;
	done->ring = ring->id;
	done->to_pos = entry->to_pos;
	done->to_lsn = slot->to_lsn;
	done->status = good ? 0 : -PETAL_EDISK;
	return true;
}

/*
 * Whether the next batch can be reported. In a frozen journal, batches that
 * will never be durable are reported, too. That has to wait until the kernel
 * does not use their memory any more.
 */
static bool report_due(const struct petal_journal *journal)
{
	const struct journal_entry *entry;

	if (journal->reported < journal->durable)
		return true;
	if (!journal->frozen || journal->reported == journal->end)
		return false;
	entry = journal_entry_at(journal, journal->reported);
	return journal->slots[entry->slot].written;
}

int petal_journal_poll(struct petal_journal *journal,
		       struct petal_journal_done *done, unsigned int max)
{
	unsigned int count = 0;

	completions_take(journal, false);
	durable_advance(journal);
	while (count < max && report_due(journal))
		count += entry_report(journal, &done[count]);
	petal_journal_oldest_advance(journal);
	petal_journal_bases_step(journal);
	return (int)count;
}

/* Freeing space. */

static void space_returned(struct petal_journal *journal)
{
	petal_journal_oldest_advance(journal);
	if (journal_area_bytes(journal) - petal_journal_used_bytes(journal) <
	    journal_area_bytes(journal) / LOW_SPACE_SHARE)
		space_ask(journal);
}

void petal_journal_reclaim(struct petal_journal *journal)
{
	space_ask(journal);
}

int petal_journal_trim(struct petal_journal *journal, uint64_t ring_id,
		       uint64_t pos)
{
	struct journal_ring *ring = ring_find(journal, ring_id);

	if (!ring)
		return -ENOENT;
	if (pos > ring->trim_pos)
		ring->trim_pos = pos;
	space_returned(journal);
	return 0;
}

int petal_journal_retire(struct petal_journal *journal, uint64_t ring_id)
{
	struct journal_ring *ring = ring_find(journal, ring_id);

	if (!ring)
		return -ENOENT;
	if (ring->in_flight && !journal->stalled)
		return -EBUSY;
	ring_let_go(journal, ring);
	return 0;
}

int petal_journal_detach(struct petal_journal *journal, uint64_t ring_id)
{
	struct journal_ring *ring = ring_find(journal, ring_id);

	if (!ring)
		return -ENOENT;
	if (ring->in_flight)
		return -EBUSY;
	ring_let_go(journal, ring);
	/*
	 * If the ring is attached again, its positions may begin anew. So its
	 * old batches are known by their sequence.
	 */
	ring->trim_pos = 0;
	ring->is_lost = false;
	ring->freed_below = journal->next_sequence;
	if (journal->bases.is_missing &&
	    !petal_journal_bases_lost(journal, 0)) {
		journal->bases.is_missing = false;
		journal->bases.root = (struct base_root){ 0 };
		journal->bases.is_note_due = true;
	}
	/* A detached ring keeps its entry until its batches are freed. */
	journal->bases.is_short |= journal->rings_used >=
				   PETAL_JOURNAL_RINGS_MAX / 4 * 3;
	space_returned(journal);
	return 0;
}

/* Statistics, and the end. */

static void stats_rings(const struct petal_journal *journal,
			struct petal_journal_stats *stats)
{
	const struct journal_entry *entry;
	unsigned int known = 0;

	/* A deleted ring keeps its entry until its batches are freed, so rings can run out. */
	if (journal->rings_used >= PETAL_JOURNAL_RINGS_MAX / 2) {
		for (unsigned int i = 0; i < journal->rings_used; i++)
			known += ring_known(&journal->rings[i]);
	}
	if (known >= PETAL_JOURNAL_RINGS_MAX / 2 &&
	    stats->table_used < stats->table_batches / 2)
		stats->table_used = stats->table_batches / 2;
	stats->live_batches = journal->end - journal->oldest;
	if (journal->oldest == journal->end)
		return;
	entry = journal_entry_at(journal, journal->oldest);
	if (entry->ring == RING_NONE)
		return;
	stats->oldest_ring = journal->rings[entry->ring].id;
	stats->oldest_to_pos = entry->to_pos;
}

void petal_journal_uuid(const struct petal_journal *journal,
			uint8_t ret_uuid[16])
{
	memcpy(ret_uuid, journal->uuid, sizeof(journal->uuid));
}

void petal_journal_stats(const struct petal_journal *journal,
			 struct petal_journal_stats *ret_stats)
{
	*ret_stats = journal->stats;
	ret_stats->engine = journal->engine->name;
	ret_stats->capacity_bytes = journal_area_bytes(journal);
	ret_stats->used_bytes = petal_journal_used_bytes(journal);
	ret_stats->is_wrapped = ret_stats->used_bytes >
				journal->head - AREA_OFFSET;
	ret_stats->table_batches = journal->entries_max;
	ret_stats->table_used = journal->end - journal->first;
	ret_stats->range_bytes_max = journal->range_bytes_max;
	ret_stats->bounce_fixed = journal->bounce_fixed;
	ret_stats->direct = journal->direct;
	ret_stats->memory_only = journal->memory_only;
	ret_stats->frozen = journal->frozen;
	ret_stats->frozen_status = journal->frozen_status;
	stats_rings(journal, ret_stats);
}

/*
 * Waits until the kernel uses no memory of the journal any more. Nobody hears
 * of these batches.
 */
void petal_journal_flight_wait(struct petal_journal *journal)
{
	struct petal_journal_done done;

	journal->is_impatient = true;
	petal_journal_slots_retry(journal);
	/* After a stall, a slot may need two writes. */
	for (unsigned int i = 0; i < 2 * SLOTS && journal->slots_used; i++) {
		completions_take(journal, true);
		durable_advance(journal);
		while (report_due(journal))
			entry_report(journal, &done);
	}
	journal->is_impatient = false;
	petal_journal_oldest_advance(journal);
}

/* A lost note loses no record, so only batches with records are marked. */
static void newest_mark(struct petal_journal *journal)
{
	for (uint64_t i = journal->durable; i > journal->first; i--) {
		const struct journal_entry *entry =
			journal_entry_at(journal, i - 1);

		if (entry->ring != RING_NONE) {
			petal_journal_file_mark(journal, entry->sequence);
			return;
		}
	}
}

void petal_journal_close(struct petal_journal *journal)
{
	if (!journal)
		return;
	petal_journal_flight_wait(journal);
	if (journal->ready && !journal->frozen && journal->last_sequence &&
	    !journal->last_is_note && petal_journal_note_submit(journal, true))
		petal_journal_flight_wait(journal);
	if (journal->ready && !journal->frozen)
		newest_mark(journal);
	journal_free(journal);
}
