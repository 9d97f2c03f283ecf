/* SPDX-License-Identifier: Apache-2.0 */

/*
 * Finds the valid chain of batches in the file. The file also has torn batches,
 * dropped ones, and batches of earlier laps.
 *
 * Replay reads all blocks, and remembers the newest valid headers. It takes the
 * one with the highest sequence, and follows the chain back to the oldest batch
 * that this header calls needed. Then it visits the batches from there on. A
 * trail leads to the newest headers without reading all blocks.
 *
 * The chain may be broken at a batch:
 *
 * - A header calls the batch durable. So the disk is damaged, and replay
 *   reports that.
 * - No header calls it durable. A crash has torn it, and no later batch was
 *   ever reported. So the search starts again at the next lower header.
 *
 * A header has a checksum of its own. So a valid one is trusted, even if its
 * batch is torn.
 *
 * The skipped batches stay in the file. Their sequences are not used again, and
 * no new header leads to them. But a ring may send the same bytes again, to the
 * same place, and could so complete a torn batch. So replay writes a note
 * first, as the newest header of all. Later searches end there, and never reach
 * the skipped batches.
 *
 * After it has dropped interrupted batches, a start writes an empty batch
 * behind the last valid one. Otherwise the same records could come to the same
 * place again, and complete a dropped batch by accident. Rejected: zeros up to
 * the end of the file, which take much longer.
 */

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/journal/private.h"
#include "shm/crc32c.h"
#include "shm/error.h"

enum {
	/* How many of the newest headers are remembered, for another start. */
	NEWEST_MAX = 1024,
	/* The table's marks start here, because it is filled backwards. */
	CHAIN_END_SHIFT = 40,
};

struct newest {
	uint64_t sequence;
	uint64_t offset;
};

struct replay {
	struct petal_journal *journal;
	/* With a page before and after it, for the incomplete pages. */
	uint8_t *bytes;
	uint8_t *bounce;
	uint8_t *chunk;
	uint64_t bytes_size;
	/* A heap with the lowest sequence on top. */
	unsigned int newest_count;
	struct newest newest[NEWEST_MAX];
	uint64_t sequence_max;
	/* A header says that all batches up to here were durable. */
	uint64_t durable_upto;
	struct base_root root; /* of the chain's newest header */
};

static bool header_shape_valid(const struct petal_journal *journal,
			       const struct journal_header *header)
{
	struct journal_shape shape;

	if (header->flags & HEADER_NOTE)
		return header->block_count == 1 && header->bounce_blocks == 1;
	if (header->to_pos <= header->from_pos ||
	    header->to_pos - header->from_pos > journal->range_bytes_max)
		return false;
	shape = petal_journal_shape(header->from_pos, header->to_pos);
	return header->head_bytes == shape.head_bytes &&
	       header->tail_bytes == shape.tail_bytes &&
	       header->bounce_blocks == shape.bounce_blocks &&
	       header->block_count == shape.block_count;
}

/* Whether this is a valid header of this journal, in its original place. */
static bool header_valid(const struct petal_journal *journal,
			 const struct journal_header *header, uint64_t offset)
{
	if (header->magic != HEADER_MAGIC ||
	    header->version != PETAL_JOURNAL_VERSION ||
	    header->crc != petal_crc32c(0, header,
					offsetof(struct journal_header, crc)) ||
	    memcmp(header->uuid, journal->uuid, sizeof(header->uuid)) ||
	    header->file_offset != offset)
		return false;
	return header_shape_valid(journal, header) &&
	       (uint64_t)header->block_count * BLOCK <=
		       journal->file_bytes - offset &&
	       header->durable_upto < header->sequence &&
	       header->prev_sequence < header->sequence &&
	       header->oldest_needed <= header->sequence;
}

static bool block_offset_valid(const struct petal_journal *journal,
			       uint64_t offset)
{
	return offset >= AREA_OFFSET && offset % BLOCK == 0 &&
	       offset <= journal->file_bytes - BLOCK;
}

/* Reads a header. Returns 0; -ENODATA if there is no valid one; or an error. */
static int header_read(struct replay *replay, uint64_t offset,
		       struct journal_header *ret_header)
{
	struct petal_journal *journal = replay->journal;
	struct journal_header *header =
		(struct journal_header *)(void *)replay->bounce;
	int err;

	if (!block_offset_valid(journal, offset))
		return -ENODATA;
	err = petal_journal_file_read(journal->fd, header, BLOCK, offset);
	if (err == -EIO)
		return -ENODATA;
	if (err)
		return err;
	if (!header_valid(journal, header, offset))
		return -ENODATA;
	*ret_header = *header;
	return 0;
}

/* Joins the bytes of a batch: the copied ends go before and after the pages. */
static const uint8_t *batch_assemble(struct replay *replay,
				     const struct journal_header *header,
				     uint64_t direct_bytes)
{
	const uint8_t *head = replay->bounce + sizeof(*header);
	uint8_t *pages = replay->bytes + BLOCK;

	if (!direct_bytes)
		return head;
	memcpy(pages - header->head_bytes, head, header->head_bytes);
	memcpy(pages + direct_bytes, head + header->head_bytes,
	       header->tail_bytes);
	return pages - header->head_bytes;
}

/*
 * Reads the bytes of a batch. Returns 0; -ENODATA if they are not what was
 * written; or an error.
 */
static int batch_read(struct replay *replay,
		      const struct journal_header *header,
		      const uint8_t **ret_bytes)
{
	uint64_t length = header->to_pos - header->from_pos;
	uint64_t direct = length - header->head_bytes - header->tail_bytes;
	uint64_t copied = (uint64_t)header->bounce_blocks * BLOCK;
	int fd = replay->journal->fd;
	const uint8_t *bytes;
	int err;

	err = petal_journal_file_read(fd, replay->bounce, copied,
				      header->file_offset);
	if (!err && direct)
		err = petal_journal_file_read(fd, replay->bytes + BLOCK, direct,
					      header->file_offset + copied);
	if (err)
		return err == -EIO ? -ENODATA : err;
	/* A damaged disk may return other bytes the second time. */
	if (memcmp(replay->bounce, header, sizeof(*header)))
		return -ENODATA;
	bytes = batch_assemble(replay, header, direct);
	if (petal_crc32c(0, bytes, length) != header->bytes_crc)
		return -ENODATA;
	*ret_bytes = bytes;
	return 0;
}

static bool batch_good(struct replay *replay,
		       const struct journal_header *header, int *ret_err)
{
	const uint8_t *bytes;
	int err = 0;

	if (!(header->flags & HEADER_NOTE))
		err = batch_read(replay, header, &bytes);
	*ret_err = err == -ENODATA ? 0 : err;
	return !err;
}

static void newest_sift(struct replay *replay, unsigned int at)
{
	struct newest *heap = replay->newest;

	for (unsigned int child = 2 * at + 1; child < replay->newest_count;
	     child = 2 * at + 1) {
		struct newest moved = heap[at];

		if (child + 1 < replay->newest_count &&
		    heap[child + 1].sequence < heap[child].sequence)
			child++;
		if (moved.sequence <= heap[child].sequence)
			break;
		heap[at] = heap[child];
		heap[child] = moved;
		at = child;
	}
}

static void newest_lift(struct replay *replay, unsigned int at)
{
	struct newest *heap = replay->newest;

	while (at && heap[at].sequence < heap[(at - 1) / 2].sequence) {
		struct newest moved = heap[at];

		heap[at] = heap[(at - 1) / 2];
		at = (at - 1) / 2;
		heap[at] = moved;
	}
}

static void newest_add(struct replay *replay,
		       const struct journal_header *header)
{
	uint64_t sequence = header->sequence;
	struct newest newest = {
		.sequence = sequence,
		.offset = header->file_offset,
	};

	if (sequence > replay->sequence_max)
		replay->sequence_max = sequence;
	if (header->durable_upto > replay->durable_upto)
		replay->durable_upto = header->durable_upto;
	if (replay->newest_count < NEWEST_MAX) {
		replay->newest[replay->newest_count] = newest;
		newest_lift(replay, replay->newest_count++);
	} else if (sequence > replay->newest[0].sequence) {
		replay->newest[0] = newest;
		newest_sift(replay, 0);
	}
}

/* Returns the newest header below @sequence; NULL: there is none. */
static const struct newest *newest_below(const struct replay *replay,
					 uint64_t sequence)
{
	const struct newest *best = NULL;

	for (unsigned int i = 0; i < replay->newest_count; i++) {
		const struct newest *newest = &replay->newest[i];

		if (newest->sequence < sequence &&
		    (!best || newest->sequence > best->sequence))
			best = newest;
	}
	return best;
}

/*
 * Reads block by block, because one bad sector makes the read of a whole
 * megabyte fail.
 */
static int chunk_read_blocks(struct replay *replay, uint64_t at,
			     uint64_t length)
{
	struct petal_journal *journal = replay->journal;
	int err;

	for (uint64_t i = 0; i < length; i += BLOCK) {
		err = petal_journal_file_read(journal->fd, replay->chunk + i,
					      BLOCK, at + i);
		if (err && err != -EIO)
			return err;
		if (err) {
			memset(replay->chunk + i, 0, BLOCK);
			journal->stats.unreadable_blocks++;
		}
	}
	return 0;
}

static int chunk_scan(struct replay *replay, uint64_t at, uint64_t length)
{
	struct petal_journal *journal = replay->journal;
	const struct journal_header *header;
	int err;

	err = petal_journal_file_read(journal->fd, replay->chunk, length, at);
	if (err == -EIO)
		err = chunk_read_blocks(replay, at, length);
	if (err)
		return err;
	for (uint64_t i = 0; i < length; i += BLOCK) {
		header = (const struct journal_header
				  *)(const void *)(replay->chunk + i);
		if (header_valid(journal, header, at + i))
			newest_add(replay, header);
	}
	return 0;
}

static int file_scan(struct replay *replay)
{
	uint64_t end = replay->journal->file_bytes;
	uint64_t length;
	int err = 0;

	for (uint64_t at = AREA_OFFSET; !err && at < end; at += length) {
		length = min_u64(CHUNK_BYTES, end - at);
		err = chunk_scan(replay, at, length);
	}
	return err;
}

static void range_from_header(const struct journal_header *header,
			      struct petal_journal_range *ret_range)
{
	*ret_range = (struct petal_journal_range){
		.ring = header->ring,
		.from_pos = header->from_pos,
		.to_pos = header->to_pos,
		.from_lsn = header->from_lsn,
		.to_lsn = header->to_lsn,
		.trim_pos = header->trim_pos,
		.whole_pos = header->whole_pos,
		.data_bytes = header->data_bytes,
		.epoch = header->epoch,
	};
}

static int damage_found(struct petal_journal *journal, uint64_t sequence,
			uint64_t offset, const struct journal_header *header)
{
	/* A journal in use still takes batches, which may replace the damaged one. */
	if (journal->ready)
		return -PETAL_ECORRUPT;
	journal->damaged = true;
	journal->damage = (struct petal_journal_damage){
		.sequence = sequence,
		.file_offset = offset,
		.named = header && !(header->flags & HEADER_NOTE),
	};
	if (journal->damage.named)
		range_from_header(header, &journal->damage.range);
	return -PETAL_ECORRUPT;
}

/*
 * Adds a batch at the start of the table, because the chain leads from new to
 * old.
 */
static int chain_add(struct petal_journal *journal,
		     const struct journal_header *header)
{
	uint16_t index = RING_NONE;
	struct journal_ring *ring;
	uint64_t end;

	if (journal->end - journal->first == journal->entries_max)
		return damage_found(journal, header->sequence,
				    header->file_offset, header);
	if ((header->flags & HEADER_DROPPED) && !journal->stats.may_lack) {
		journal->stats.may_lack = true;
		journal->stats.drop_id = header->drop_id;
	}
	if (!(header->flags & HEADER_NOTE)) {
		ring = petal_journal_ring_add(journal, header->ring);
		if (!ring)
			return -ENOSPC;
		ring->batches++;
		index = (uint16_t)petal_journal_ring_index(journal, ring);
	}
	end = journal->end;
	journal->end = --journal->first;
	petal_journal_entry_add(journal, header, index, 0);
	journal->end = end;
	return 0;
}

/* Empties the table, to begin again. */
static void chain_reset(struct petal_journal *journal)
{
	for (unsigned int i = 0; i < journal->rings_used; i++)
		journal->rings[i].batches = 0;
	journal->end = UINT64_C(1) << CHAIN_END_SHIFT;
	journal->first = journal->end;
	journal->stats.may_lack = false;
}

/*
 * Empties the table after an error. Nothing will be appended, so nothing must
 * be counted.
 */
static void chain_forget(struct petal_journal *journal)
{
	chain_reset(journal);
	journal->oldest = journal->end;
	journal->reported = journal->end;
	journal->durable = journal->end;
}

/*
 * Reads the header of the batch before @at. Returns 0; -ENODATA if it is not
 * there; or an error.
 */
static int chain_before(struct replay *replay, const struct journal_header *at,
			const struct journal_header *top,
			struct journal_header *ret_before)
{
	int err = header_read(replay, at->prev_offset, ret_before);

	if (!err && (ret_before->sequence != at->prev_sequence ||
		     ret_before->crc != at->prev_crc ||
		     ret_before->sequence < top->oldest_needed))
		err = -ENODATA;
	return err;
}

/*
 * Decides about a torn batch, which no header calls durable. The batch before
 * it may be durable. Then it must be there, because otherwise the disk is
 * damaged.
 */
static int chain_break(struct replay *replay, const struct journal_header *at,
		       const struct journal_header *top, uint64_t *ret_broken)
{
	struct journal_header before;
	int err;

	*ret_broken = at->sequence;
	if (at->sequence == top->oldest_needed ||
	    at->prev_sequence > replay->durable_upto)
		return 1;
	err = chain_before(replay, at, top, &before);
	if (err == -ENODATA)
		return damage_found(replay->journal, at->prev_sequence,
				    at->prev_offset, NULL);
	return err ? err : 1;
}

/*
 * Follows the chain from its newest batch back to the oldest one that was
 * needed.
 *
 * Returns 0; 1 and the sequence if the chain is broken at a batch that no
 * header calls durable; or an error, also if the disk is damaged.
 */
static int chain_follow(struct replay *replay, const struct journal_header *top,
			uint64_t *ret_broken)
{
	struct petal_journal *journal = replay->journal;
	struct journal_header at = *top;
	struct journal_header before;
	int err;

	for (;;) {
		if (at.sequence > replay->durable_upto &&
		    !batch_good(replay, &at, &err))
			return err ? err
				   : chain_break(replay, &at, top, ret_broken);
		err = chain_add(journal, &at);
		if (err || at.sequence == top->oldest_needed)
			return err;
		err = chain_before(replay, &at, top, &before);
		if (err)
			break;
		at = before;
	}
	if (err != -ENODATA)
		return err;
	if (at.prev_sequence <= replay->durable_upto)
		return damage_found(journal, at.prev_sequence, at.prev_offset,
				    NULL);
	*ret_broken = at.prev_sequence;
	return 1;
}

/* Prepares the next batch: its place, and the batch to which it will refer. */
static void chain_continue(struct replay *replay,
			   const struct journal_header *top)
{
	struct petal_journal *journal = replay->journal;

	journal->next_sequence = replay->sequence_max + 1;
	journal->oldest = journal->first;
	journal->reported = journal->end;
	journal->durable = journal->end;
	replay->root = top ? top->root : (struct base_root){ 0 };
	if (!top)
		return;
	journal->head = top->file_offset + (uint64_t)top->block_count * BLOCK;
	journal->durable_sequence = top->sequence;
	journal->last_sequence = top->sequence;
	journal->last_offset = top->file_offset;
	journal->last_crc = top->crc;
	journal->last_oldest = top->oldest_needed;
	journal->last_is_note = top->flags & HEADER_NOTE;
	petal_journal_oldest_advance(journal);
}

/*
 * Counts dropped batches: the headers above the chain, and breaks without a
 * header.
 */
static uint64_t dropped_count(const struct replay *replay, uint64_t sequence,
			      uint64_t headless)
{
	for (unsigned int i = 0; i < replay->newest_count; i++)
		headless += replay->newest[i].sequence > sequence;
	return headless;
}

static bool newest_has(const struct replay *replay, uint64_t sequence)
{
	const struct newest *newest = newest_below(replay, sequence + 1);

	return newest && newest->sequence == sequence;
}

static int chain_find(struct replay *replay)
{
	struct petal_journal *journal = replay->journal;
	uint64_t below = UINT64_MAX;
	const struct newest *newest;
	uint64_t headless = 0;
	struct journal_header top;
	int err = 1;

	/* Each turn starts below the last one, so the loop ends. */
	while (err == 1) {
		chain_reset(journal);
		newest = newest_below(replay, below);
		if (replay->durable_upto &&
		    (!newest || newest->sequence < replay->durable_upto))
			return damage_found(journal, replay->durable_upto, 0,
					    NULL);
		if (!newest)
			break;
		below = newest->sequence;
		err = header_read(replay, newest->offset, &top);
		if (err == -ENODATA)
			err = 1;
		else if (!err)
			err = chain_follow(replay, &top, &below);
		if (err == 1)
			headless += !newest_has(replay, below);
	}
	if (err < 0)
		return err;
	chain_continue(replay, err ? NULL : &top);
	journal->stats.dropped_batches =
		dropped_count(replay, journal->last_sequence, headless);
	return 0;
}

/*
 * Reads the newest headers from the trail. Returns false if there are none, or
 * if reading fails.
 */
static bool trail_read(struct replay *replay, uint64_t newest)
{
	const struct petal_journal_trail *trail = replay->journal->trail;
	struct journal_header header;
	int err;

	for (uint64_t i = 0; i < PETAL_JOURNAL_TRAIL_STEPS && i < newest; i++) {
		uint64_t sequence = newest - i;
		uint64_t at =
			trail->offsets[sequence % PETAL_JOURNAL_TRAIL_STEPS];

		err = header_read(replay, at, &header);
		if (err && err != -ENODATA)
			return false;
		if (!err && header.sequence == sequence)
			newest_add(replay, &header);
	}
	/* This includes batches whose header was never written. */
	replay->sequence_max = newest;
	return replay->newest_count;
}

/*
 * Whether a program that does not know the trail has written to the journal.
 * Its first batch is behind the newest one of the trail, or at the start of the
 * area. It may have a sequence that is also in the trail, for a batch that was
 * never written.
 */
static bool trail_is_left(struct replay *replay)
{
	uint64_t places[] = { replay->journal->head, AREA_OFFSET };
	struct journal_header header;

	for (unsigned int i = 0; i < 2; i++) {
		int err = header_read(replay, places[i], &header);

		if (err == -ENODATA)
			continue;
		if (err || (header.sequence > replay->journal->last_sequence &&
			    !newest_has(replay, header.sequence)))
			return true;
	}
	return false;
}

/*
 * Finds the chain by the trail. Returns false if that fails, and then the file
 * has to be searched.
 */
static bool trail_follow(struct replay *replay)
{
	struct petal_journal *journal = replay->journal;
	uint64_t newest;

	if (!journal->trail ||
	    memcmp(journal->trail->uuid, journal->uuid, sizeof(journal->uuid)))
		return false;
	newest = petal_load(petal_journal_trail_newest(journal->trail),
			    PETAL_ACQUIRE(STEP));
	petal_journal_trail_end(journal);
	if (trail_read(replay, newest) && !chain_find(replay) &&
	    journal->end != journal->first && !trail_is_left(replay))
		return true;
	journal->damaged = false;
	replay->newest_count = 0;
	replay->sequence_max = 0;
	replay->durable_upto = 0;
	return false;
}

static int batch_visit(struct replay *replay, const struct journal_entry *entry,
		       petal_journal_visit visit, void *arg)
{
	struct petal_journal *journal = replay->journal;
	struct petal_journal_range range;
	struct journal_header header;
	const uint8_t *bytes;
	int err;

	err = header_read(replay, entry->offset, &header);
	if (!err && header.sequence != entry->sequence)
		err = -ENODATA;
	if (err == -ENODATA)
		return damage_found(journal, entry->sequence, entry->offset,
				    NULL);
	if (!err)
		err = batch_read(replay, &header, &bytes);
	if (err == -ENODATA)
		return damage_found(journal, entry->sequence, entry->offset,
				    &header);
	if (err)
		return err;
	range_from_header(&header, &range);
	journal->stats.replayed_batches += !journal->ready;
	return visit(arg, &range, bytes);
}

/* The bases have the older batches, so they come first. */
static int bases_visit(struct replay *replay, petal_journal_visit visit,
		       void *arg)
{
	struct petal_journal *journal = replay->journal;
	int err = petal_journal_table_load(journal, replay->root);

	if (err == -ENODATA)
		return damage_found(journal, journal->last_sequence, 0, NULL);
	if (journal->bases.is_missing)
		return err;
	for (unsigned int i = 0; !err && i < journal->rings_used; i++) {
		struct journal_ring *ring = &journal->rings[i];

		if (ring->base)
			err = petal_journal_base_visit(journal, ring->base, 0,
						       replay->bytes, visit,
						       arg);
		ring->is_lost = err == -EBADMSG;
		if (ring->is_lost)
			err = 0;
	}
	return err;
}

static int chain_visit(struct replay *replay, petal_journal_visit visit,
		       void *arg)
{
	struct petal_journal *journal = replay->journal;
	int err = 0;

	for (uint64_t i = journal->first; !err && i < journal->end; i++) {
		const struct journal_entry *entry =
			journal_entry_at(journal, i);

		if (entry->ring != RING_NONE &&
		    !journal->rings[entry->ring].is_lost)
			err = batch_visit(replay, entry, visit, arg);
	}
	return err;
}

/*
 * Whether a block was the header that follows the chain, and is damaged. No later header tells of
 * that batch. A header lies within one sector, so a crash leaves all of it or nothing.
 */
static bool is_damaged_successor(struct replay *replay, uint64_t offset)
{
	const struct petal_journal *journal = replay->journal;
	struct journal_header *header = (void *)replay->bounce;

	if (!block_offset_valid(journal, offset))
		return false;
	if (petal_journal_file_read(journal->fd, header, BLOCK, offset))
		return offset == journal->head;
	return !header_valid(journal, header, offset) &&
	       (header->magic == HEADER_MAGIC ||
		!memcmp(header->uuid, journal->uuid, sizeof(header->uuid))) &&
	       (header->prev_sequence == journal->last_sequence ||
		header->prev_crc == journal->last_crc);
}

/* Notes the ranges of the headers above the chain. Returns their number, or -ENODATA. */
static int drop_list(struct replay *replay)
{
	struct petal_journal *journal = replay->journal;
	struct journal_header header;
	int count = 0;

	if (!journal->stats.dropped_batches &&
	    (is_damaged_successor(replay, journal->head) ||
	     is_damaged_successor(replay, AREA_OFFSET))) {
		journal->stats.dropped_batches = 1;
		return -ENODATA;
	}
	for (unsigned int i = 0; i < replay->newest_count; i++) {
		if (replay->newest[i].sequence <= journal->last_sequence)
			continue;
		if (count == SLOTS ||
		    header_read(replay, replay->newest[i].offset, &header) ||
		    (header.prev_sequence > journal->last_sequence &&
		     !newest_has(replay, header.prev_sequence)))
			return -ENODATA;
		if (!(header.flags & HEADER_NOTE))
			range_from_header(&header, &journal->dropped[count++]);
	}
	return count;
}

int petal_journal_dropped(const struct petal_journal *journal,
			  const struct petal_journal_range **ret_ranges)
{
	if (journal->dropped_count >= 0)
		*ret_ranges = journal->dropped;
	return journal->dropped_count;
}

/*
 * Writes the note, so that dropped batches never come back. If that fails, the
 * journal is frozen, so nothing else is written either.
 */
static void drop_seal(struct petal_journal *journal)
{
	if (!journal->stats.dropped_batches)
		return;
	journal->stats.may_lack = true;
	journal->stats.drop_id =
		journal->last_crc + (uint32_t)journal->next_sequence;
	journal->note_flags = HEADER_DROPPED;
	/*
	 * The dropped batches leave room for the note, unless only a single
	 * note was dropped. Then this call writes nothing, and that is safe. A
	 * note has no bytes that a ring could send again, so it stays torn.
	 */
	if (petal_journal_note_submit(journal, true))
		petal_journal_flight_wait(journal);
	journal->note_flags = 0;
}

static struct replay *replay_alloc(struct petal_journal *journal)
{
	uint64_t pages = (journal->range_bytes_max + BLOCK - 1) / BLOCK;
	struct replay *replay = calloc(1, sizeof(*replay));

	if (!replay)
		return NULL;
	replay->journal = journal;
	replay->bytes_size = (pages + 2) * BLOCK;
	replay->bytes = petal_journal_pages_alloc(replay->bytes_size);
	replay->bounce = petal_journal_pages_alloc(BOUNCE_BYTES);
	replay->chunk = aligned_alloc(BLOCK, CHUNK_BYTES);
	return replay;
}

static void replay_free(struct replay *replay)
{
	if (!replay)
		return;
	petal_journal_pages_free(replay->bytes, replay->bytes_size);
	petal_journal_pages_free(replay->bounce, BOUNCE_BYTES);
	free(replay->chunk);
	free(replay);
}

struct replay *petal_journal_reader_alloc(struct petal_journal *journal)
{
	struct replay *reader = replay_alloc(journal);

	if (reader && reader->bytes && reader->bounce)
		return reader;
	replay_free(reader);
	return NULL;
}

void petal_journal_reader_free(struct replay *reader)
{
	replay_free(reader);
}

int petal_journal_reader_get(struct replay *reader, uint64_t offset,
			     struct base_batch *batch,
			     const uint8_t **ret_bytes)
{
	struct journal_header header;
	int err = header_read(reader, offset, &header);

	if (err || header.sequence != batch->sequence)
		return err ? err : -ENODATA;
	range_from_header(&header, &batch->range);
	batch->bytes_crc = header.bytes_crc;
	return batch_read(reader, &header, ret_bytes);
}

/*
 * Makes sure that replay reads what the disk has. A process that died may have
 * left bytes in the page cache only. After a failed write, they might stay
 * there and never reach the disk.
 */
static int file_settle(struct petal_journal *journal)
{
	if (fsync(journal->fd))
		return -errno;
	posix_fadvise(journal->fd, 0, 0, POSIX_FADV_DONTNEED);
	return 0;
}

/* Finds damage that has destroyed the newest batches together with their headers. */
static int mark_check(struct petal_journal *journal)
{
	uint64_t sequence = petal_journal_file_marked(journal);

	return journal->last_sequence < sequence
		       ? damage_found(journal, sequence, 0, NULL)
		       : 0;
}

static int replay_run(struct replay *replay, petal_journal_visit visit,
		      void *arg)
{
	int err;

	if (!replay || !replay->bytes || !replay->bounce || !replay->chunk)
		return -ENOMEM;
	err = file_settle(replay->journal);
	if (err)
		return err;
	replay->journal->stats.by_trail = trail_follow(replay);
	if (!replay->journal->stats.by_trail) {
		err = file_scan(replay);
		if (!err)
			err = chain_find(replay);
	}
	if (!err)
		err = mark_check(replay->journal);
	if (!err)
		err = bases_visit(replay, visit, arg);
	if (!err)
		err = chain_visit(replay, visit, arg);
	if (!err)
		replay->journal->dropped_count = drop_list(replay);
	if (!err)
		drop_seal(replay->journal);
	return err;
}

int petal_journal_replay(struct petal_journal *journal,
			 petal_journal_visit visit, void *arg)
{
	struct replay *replay;
	int err = 0;

	if (journal->replayed)
		return -EALREADY;
	journal->replayed = true;
	if (!journal->fresh) {
		replay = replay_alloc(journal);
		err = replay_run(replay, visit, arg);
		replay_free(replay);
	} else {
		err = petal_journal_table_load(journal,
					       (struct base_root){ 0 });
	}
	if (err)
		chain_forget(journal);
	journal->ready = !err;
	if (!err)
		petal_journal_trail_begin(journal);
	return err;
}

int petal_journal_read(struct petal_journal *journal, uint64_t ring,
		       uint64_t after_pos, petal_journal_visit visit, void *arg)
{
	struct replay *replay = petal_journal_reader_alloc(journal);
	int err = replay ? 0 : -ENOMEM;

	for (unsigned int i = 0; !err && i < journal->rings_used; i++) {
		const struct base *base = journal->rings[i].base;

		if (base && base->ring == ring &&
		    base->last_sequence >= journal->rings[i].freed_below)
			err = petal_journal_base_visit(journal, base, after_pos,
						       replay->bytes, visit,
						       arg);
	}
	for (uint64_t i = journal->first; !err && i < journal->durable; i++) {
		const struct journal_entry *entry =
			journal_entry_at(journal, i);

		if (entry->ring != RING_NONE && entry->to_pos > after_pos &&
		    entry->sequence >= journal->bases.moved_below &&
		    journal->rings[entry->ring].id == ring &&
		    entry->sequence >= journal->rings[entry->ring].freed_below)
			err = batch_visit(replay, entry, visit, arg);
	}
	replay_free(replay);
	return err == -EBADMSG ? -PETAL_ECORRUPT : err;
}

int petal_journal_damage(const struct petal_journal *journal,
			 struct petal_journal_damage *ret_damage)
{
	if (!journal->damaged)
		return -ENODATA;
	*ret_damage = journal->damage;
	return 0;
}
