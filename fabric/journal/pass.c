/* SPDX-License-Identifier: Apache-2.0 */

/*
 * Writes and reads the bytes of bases.0, whose format is in pass.h.
 *
 * A pass continues in the last chunk of a base. It may so write a sector again that has older
 * bytes, but does not change these. A crash leaves the old or the new sector, and both have them.
 *
 * The checksum of each batch and table begins with the journal's uuid, and each batch names the one
 * before it. So the chunk of another journal, ring or time is found like any other damage.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/journal/private.h"
#include "shm/crc32c.h"

static uint32_t crc_of(const struct petal_journal *journal, const void *bytes,
		       uint64_t length)
{
	return petal_crc32c(petal_crc32c(0, journal->uuid,
					 sizeof(journal->uuid)),
			    bytes, length);
}

static uint32_t batch_crc(const struct petal_journal *journal,
			  const struct base_batch *batch)
{
	return crc_of(journal, batch, offsetof(struct base_batch, crc));
}

/* Returns how many of @length bytes from @at on lie together in the file, and where. */
static uint64_t piece_find(const struct base_chunk *chunks, uint64_t at,
			   uint64_t length, uint64_t *ret_offset)
{
	uint64_t i = at / BASE_CHUNK, piece = BASE_CHUNK - at % BASE_CHUNK;

	*ret_offset = chunks[i].number * BASE_CHUNK + at % BASE_CHUNK;
	for (; piece < length && chunks[i + 1].number == chunks[i].number + 1;
	     i++)
		piece += BASE_CHUNK;
	return min_u64(piece, length);
}

static int base_write(struct petal_journal *journal,
		      const struct base_chunk *chunks, uint64_t at,
		      const void *bytes, uint64_t length)
{
	uint64_t offset, piece;
	int err = 0;

	for (uint64_t done = 0; !err && done < length; done += piece) {
		piece = piece_find(chunks, at + done, length - done, &offset);
		err = petal_journal_pool_write(
			journal, (const uint8_t *)bytes + done, piece, offset);
	}
	return err;
}

static int base_read(struct petal_journal *journal,
		     const struct base_chunk *chunks, uint64_t at, void *bytes,
		     uint64_t length)
{
	uint64_t offset, piece;
	int err = 0;

	for (uint64_t done = 0; !err && done < length; done += piece) {
		piece = piece_find(chunks, at + done, length - done, &offset);
		err = petal_journal_pool_read(journal, (uint8_t *)bytes + done,
					      piece, offset);
	}
	return err;
}

/* Writing. */

/* A damaged batch moves as a head with a wrong checksum, so no reader can overlook the gap. */
static int move_write(struct petal_journal *journal, struct replay *reader,
		      struct base_move *move)
{
	struct base_table *table = journal->bases.pass.table;
	const struct base_chunk *chunks =
		base_chunks(table) + table->bases[move->base].first;
	struct base_batch batch = { .sequence = move->sequence,
				    .prev_sequence = move->prev_sequence };
	const uint8_t *bytes;
	int err;

	err = petal_journal_reader_get(reader, move->offset, &batch, &bytes);
	if (!err && batch.range.to_pos - batch.range.from_pos != move->length)
		err = -ENODATA;
	move->is_damaged = err == -ENODATA;
	if (err && !move->is_damaged)
		return err;
	batch.crc = batch_crc(journal, &batch) + move->is_damaged;
	err = base_write(journal, chunks, move->at, &batch, sizeof(batch));
	if (err || move->is_damaged)
		return err;
	return base_write(journal, chunks, move->at + sizeof(batch), bytes,
			  move->length);
}

static int table_write(struct petal_journal *journal, struct base_pass *pass)
{
	uint64_t bytes = pass->root.bytes;
	int err = 0;

	pass->root.crc = crc_of(journal, pass->table, bytes);
	for (uint64_t i = 0; !err && i < base_table_chunks(bytes); i++) {
		uint64_t offset = pass->table_chunks[i] * BASE_CHUNK;
		uint64_t at = i % base_table_parts(bytes) * BASE_TABLE_PART;

		err = petal_journal_pool_write(journal,
					       &pass->table_chunks[i + 1],
					       sizeof(uint32_t), offset);
		if (!err)
			err = petal_journal_pool_write(
				journal, (const uint8_t *)pass->table + at,
				min_u64(BASE_TABLE_PART, bytes - at),
				offset + sizeof(uint32_t));
	}
	return err;
}

static int moves_write(struct petal_journal *journal, struct base_pass *pass)
{
	int err = 0;

	for (unsigned int i = 0; !err && i < pass->move_count; i++)
		err = move_write(journal, pass->reader, &pass->moves[i]);
	if (!err)
		err = petal_journal_base_list_write(journal, pass->table);
	if (!err)
		err = table_write(journal, pass);
	return err ? err : petal_journal_pool_flush(journal);
}

/* Reading. */

static bool table_is_valid(const struct petal_journal *journal,
			   struct base_table *table, uint64_t bytes)
{
	uint64_t first = 0;

	if (bytes < sizeof(*table) ||
	    bytes != base_table_bytes(table->base_count, table->chunk_count))
		return false;
	for (uint32_t i = 0; i < table->chunk_count; i++) {
		if (base_chunks(table)[i].number >= journal->bases.chunk_count)
			return false;
	}
	for (uint32_t i = 0; i < table->base_count; i++) {
		const struct base *base = &table->bases[i];

		if (base->first != first || base->end == 0 ||
		    (base->end - 1) / BASE_CHUNK + 1 != base->count)
			return false;
		first += base->count;
	}
	return first == table->chunk_count;
}

/* Reads the copy that begins in chunks[0], and notes its other chunks. */
static int copy_read(struct petal_journal *journal, struct base_root root,
		     struct base_table *table, uint32_t *chunks)
{
	for (uint64_t i = 0; i < base_table_parts(root.bytes); i++) {
		uint64_t offset = chunks[i] * BASE_CHUNK;
		uint64_t at = i * BASE_TABLE_PART;

		if (chunks[i] >= journal->bases.chunk_count ||
		    petal_journal_pool_read(journal, &chunks[i + 1],
					    sizeof(uint32_t), offset) ||
		    petal_journal_pool_read(journal, (uint8_t *)table + at,
					    min_u64(BASE_TABLE_PART,
						    root.bytes - at),
					    offset + sizeof(uint32_t)))
			return -ENODATA;
	}
	return crc_of(journal, table, root.bytes) == root.crc &&
			       table_is_valid(journal, table, root.bytes)
		       ? 0
		       : -ENODATA;
}

/*
 * The chunks of a damaged copy are unknown, so those of the good one stand for them.
 * Return: how many copies are damaged. With less than two, @table is good.
 */
static int table_read(struct petal_journal *journal, struct base_root root,
		      struct base_table *table, uint32_t *chunks)
{
	uint64_t parts = base_table_parts(root.bytes);
	int twin_err, err;

	chunks[0] = root.twin;
	twin_err = copy_read(journal, root, table, chunks);
	memcpy(chunks + parts + 1, chunks, parts * sizeof(*chunks));
	chunks[0] = root.chunk;
	err = copy_read(journal, root, table, chunks);
	memmove(chunks + parts, twin_err ? chunks : chunks + parts + 1,
		parts * sizeof(*chunks));
	if (!err)
		return twin_err != 0;
	chunks[0] = root.twin;
	if (twin_err || copy_read(journal, root, table, chunks))
		return 2;
	memcpy(chunks + parts, chunks, parts * sizeof(*chunks));
	return 1;
}

int petal_journal_table_load(struct petal_journal *journal,
			     struct base_root root)
{
	int64_t file_bytes = petal_journal_pool_open(journal);
	struct base_table *table;
	uint32_t *chunks;
	int err;

	err = file_bytes < 0
		      ? (int)file_bytes
		      : petal_journal_bases_size(journal, (uint64_t)file_bytes);
	if (err || !root.bytes)
		return err;
	table = malloc(root.bytes);
	chunks = calloc(base_table_chunks(root.bytes) + 1, sizeof(*chunks));
	err = table && chunks ? table_read(journal, root, table, chunks)
			      : -ENOMEM;
	journal->bases.is_torn = err == 1;
	if (err == 0 || err == 1) {
		/* After a failure, the next pass writes the list. */
		journal->bases.is_torn |=
			petal_journal_base_list_write(journal, table) != 0;
		return petal_journal_bases_adopt(journal, table, chunks, root);
	}
	free(table);
	free(chunks);
	journal->bases.is_missing = true;
	journal->bases.root = root;
	return err < 0 ? err : petal_journal_base_list_lose(journal);
}

static bool batch_is_valid(const struct petal_journal *journal,
			   const struct base *base,
			   const struct base_batch *batch, uint64_t room)
{
	uint64_t length = batch->range.to_pos - batch->range.from_pos;

	return batch->crc == batch_crc(journal, batch) &&
	       batch->range.ring == base->ring && length <= room &&
	       length <= journal->range_bytes_max;
}

/* Where the first batch begins that may end behind @after_pos. */
static uint64_t start_find(const struct base_chunk *chunks,
			   const struct base *base, uint64_t after_pos)
{
	for (uint32_t i = 0; i < base->count; i++) {
		if (chunks[i].to_pos > after_pos &&
		    chunks[i].start != BASE_NO_START)
			return i * BASE_CHUNK + chunks[i].start;
	}
	return base->end;
}

int petal_journal_base_visit(struct petal_journal *journal,
			     const struct base *base, uint64_t after_pos,
			     uint8_t *bytes, petal_journal_visit visit,
			     void *arg)
{
	const struct base_chunk *chunks =
		base_chunks(journal->bases.table) + base->first;
	uint64_t at = start_find(chunks, base, after_pos), sequence = 0, length;
	struct base_batch batch;
	int err = 0;

	for (; !err && at < base->end; at += length) {
		if (base->end - at < sizeof(batch) ||
		    base_read(journal, chunks, at, &batch, sizeof(batch)))
			return -EBADMSG;
		at += sizeof(batch);
		length = batch.range.to_pos - batch.range.from_pos;
		if (!batch_is_valid(journal, base, &batch, base->end - at) ||
		    (sequence && batch.prev_sequence != sequence) ||
		    (at + length == base->end &&
		     batch.sequence != base->last_sequence))
			return -EBADMSG;
		sequence = batch.sequence;
		if (batch.range.to_pos <= after_pos)
			continue;
		if (base_read(journal, chunks, at, bytes, length) ||
		    petal_crc32c(0, bytes, length) != batch.bytes_crc)
			return -EBADMSG;
		if (!journal->ready)
			journal->stats.replayed_batches++;
		err = visit(arg, &batch.range, bytes);
	}
	return err;
}

/* Scrubbing. */

struct scrub_step {
	struct base_scrub *scrub;
	uint64_t bytes;
};

static int scrub_visit(void *arg, const struct petal_journal_range *range,
		       const void *bytes)
{
	struct scrub_step *step = arg;

	(void)bytes;
	step->scrub->after_pos = range->to_pos;
	step->bytes += BLOCK + range->to_pos - range->from_pos;
	return step->bytes >= BASE_SCRUB_BYTES;
}

static int scrub_tables(struct petal_journal *journal)
{
	struct base_root root = journal->bases.root;
	struct base_table *table = malloc(root.bytes);
	uint32_t *chunks =
		calloc(base_table_chunks(root.bytes) + 1, sizeof(*chunks));
	int bad = table && chunks ? table_read(journal, root, table, chunks)
				  : 0;

	free(table);
	free(chunks);
	return bad ? -EBADMSG : 0;
}

/* Moves on to the base that has unread batches; NULL: the round is over. */
static const struct base *scrub_find(struct journal_bases *bases)
{
	struct base_scrub *scrub = &bases->scrub;
	uint64_t from = scrub->ring + (scrub->after_pos == UINT64_MAX);
	const struct base *next = NULL;

	for (uint32_t i = 0; i < bases->table->base_count; i++) {
		const struct base *base = &bases->table->bases[i];

		if (base->ring >= from && (!next || base->ring < next->ring))
			next = base;
	}
	if (!next)
		*scrub = (struct base_scrub){ .rest_looks = BASE_SCRUB_LOOKS };
	else if (next->ring != scrub->ring)
		*scrub = (struct base_scrub){ .ring = next->ring };
	return next;
}

/* Returns -EBADMSG if the part that bases.scrub names then is damaged. */
static int scrub(struct petal_journal *journal)
{
	struct scrub_step step = { .scrub = &journal->bases.scrub };
	uint8_t *bytes = petal_journal_pages_alloc(journal->range_bytes_max);
	const struct base *base;
	int err = bytes ? 0 : -ENOMEM;

	if (!err && !step.scrub->ring && !step.scrub->after_pos) {
		err = scrub_tables(journal);
		step.scrub->after_pos = UINT64_MAX;
	}
	while (!err && (base = scrub_find(&journal->bases))) {
		err = petal_journal_base_visit(journal, base,
					       step.scrub->after_pos, bytes,
					       scrub_visit, &step);
		if (err <= 0)
			step.scrub->after_pos = UINT64_MAX;
	}
	petal_journal_pages_free(bytes, journal->range_bytes_max);
	/* The flush also empties the page cache, so that the next round reads the disk. */
	petal_journal_pool_flush(journal);
	return err;
}

void petal_journal_pass_work(struct petal_journal *journal)
{
	struct base_pass *pass = &journal->bases.pass;

	if (pass->is_scrub) {
		pass->status = scrub(journal);
		return;
	}
	if (pass->table) {
		pass->status = pass->root.bytes ? moves_write(journal, pass)
						: 0;
		return;
	}
	for (unsigned int i = 0; i < BASE_SIZES && !pass->file_bytes; i++) {
		int err;

		if (!pass->sizes[i])
			continue;
		err = petal_journal_pool_resize(journal, pass->sizes[i]);
		if (err)
			pass->status = err;
		else
			pass->file_bytes = pass->sizes[i];
	}
}
