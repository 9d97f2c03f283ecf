/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_JOURNAL_PASS_H
#define PETAL_FABRIC_JOURNAL_PASS_H

#include <assert.h>

#include "fabric/journal/bases.h"

/**
 * DOC: journal_pass - the format of bases.0, and the state of a pass (see bases.h)
 *
 * A base is a row of bytes in its chunks: for each batch a struct base_batch, and then the records.
 * A table is a struct base_table, and then the chunks of all its bases, in their order. Each chunk
 * that stores a table begins with the number of the next such chunk, in four bytes.
 * Each table is stored twice, because all rings depend on it.
 */

#define BASE_CHUNK UINT64_C(65536)
#define BASE_TABLE_PART (BASE_CHUNK - sizeof(uint32_t))
#define BASE_NO_START UINT32_MAX
#define BASE_IN_USE UINT64_MAX
#define BASE_SIZES 5u
/* The scrubber reads about so much at each look, and rests for an hour after each round. */
#define BASE_SCRUB_BYTES (UINT64_C(2) << 20)
#define BASE_SCRUB_LOOKS 3600u

/* Names a table, in each header of the journal. All zero: there are no bases. */
struct base_root {
	uint32_t chunk;
	uint32_t bytes;
	uint32_t crc;
	uint32_t twin; /* the first chunk of the second copy */
};

struct base_batch {
	uint64_t sequence;
	uint64_t prev_sequence; /* of the batch before it in this base */
	struct petal_journal_range range;
	uint32_t bytes_crc;
	uint32_t crc;
};

struct base_chunk {
	uint64_t to_pos; /* the highest one of the batches that touch it */
	uint32_t number;
	uint32_t start; /* of the first batch that begins in it, or BASE_NO_START */
};

struct base {
	uint64_t ring;
	uint64_t last_sequence;
	uint64_t end;   /* bytes from the beginning of its first chunk */
	uint32_t first; /* index among the table's chunks */
	uint32_t count;
};

struct base_table {
	uint32_t base_count;
	uint32_t chunk_count;
	struct base bases[];
};

static_assert(sizeof(struct base_batch) == 96 &&
		      sizeof(struct base_chunk) == 16 &&
		      sizeof(struct base) == 32 &&
		      sizeof(struct base_table) == 8,
	      "the format of the file");

/* One batch that a pass copies. */
struct base_move {
	uint64_t sequence;
	uint64_t prev_sequence;
	uint64_t offset; /* in the journal's file */
	uint64_t at;     /* in the base */
	uint64_t to_pos;
	uint32_t length;
	uint16_t ring;   /* its index in the journal */
	uint16_t base;   /* its index in the new table */
	bool is_damaged; /* as the pass has found */
};

/* How far the scrubber has come: the tables, and then the bases by the ids of their rings. */
struct base_scrub {
	uint64_t ring; /* 0: the tables */
	uint64_t after_pos;
	unsigned int rest_looks; /* before the next round */
};

/* Between its start and its end, only petal_journal_pass_work() touches it. */
struct base_pass {
	/* Without a table, the pass gives the file the first of these sizes that fits; 0: none. */
	uint64_t sizes[BASE_SIZES];
	uint64_t file_bytes; /* that size */
	struct base_table *table;
	uint32_t *table_chunks;
	struct base_root root;
	struct replay *reader;
	struct base_move *moves;
	unsigned int move_count;
	uint64_t moved_bytes;
	bool is_scrub;  /* it only reads, from journal_bases.scrub on */
	uint64_t below; /* it covers the batches before this sequence */
	int status;
};

struct journal_bases {
	bool is_enabled;
	bool is_passing;
	bool is_note_due; /* no header names the present table yet */
	bool is_short;    /* room is missing, so all batches shall go */
	bool is_stale;    /* a base has chunks that nobody needs */
	bool is_torn;     /* one copy of the table is damaged */
	/* Both copies are damaged. The root stays until the lost rings are detached. */
	bool is_missing;
	bool is_list_doubted; /* its last write has failed; a pass owns this */
	bool is_awaited; /* an append has found no room since the last pass */
	/* No pass was possible when the journal's "durable" was this one less. */
	uint64_t stuck;
	uint64_t moved_below;
	uint64_t reserve_bytes;
	uint64_t offer_bytes;
	int refusal; /* why the file could not grow at the last try; or 0 */
	struct base_root root;
	struct base_table *table; /* NULL: none yet */
	uint32_t *table_chunks;
	/* For each chunk: it is free once this sequence is durable; or BASE_IN_USE. */
	uint64_t *free_from;
	uint64_t chunk_count;
	struct base_pass pass;
	struct base_scrub scrub;
	struct petal_journal_bases_stats stats;
	struct base_file *file; /* of pool.c */
};

static inline struct base_chunk *base_chunks(struct base_table *table)
{
	return (struct base_chunk *)(void *)&table->bases[table->base_count];
}

static inline uint64_t base_table_bytes(uint64_t bases, uint64_t chunks)
{
	return sizeof(struct base_table) + bases * sizeof(struct base) +
	       chunks * sizeof(struct base_chunk);
}

static inline uint64_t base_table_parts(uint64_t bytes)
{
	return (bytes + BASE_TABLE_PART - 1) / BASE_TABLE_PART;
}

/* The chunks of both copies of a table. */
static inline uint64_t base_table_chunks(uint64_t bytes)
{
	return 2 * base_table_parts(bytes);
}

/* In bases.c: ends the pass that is done, and starts the next one. */
void petal_journal_bases_step(struct petal_journal *journal);
/* Makes @table the present one, and takes both arrays. Return: 0, or -ENOSPC. */
int petal_journal_bases_adopt(struct petal_journal *journal,
			      struct base_table *table, uint32_t *table_chunks,
			      struct base_root root);
/* Notes the size of the file. Return: 0, or -ENOMEM. */
int petal_journal_bases_size(struct petal_journal *journal, uint64_t bytes);
void petal_journal_bases_close(struct petal_journal *journal);

/* In pass.c: does the I/O of journal->bases.pass, in any thread. */
void petal_journal_pass_work(struct petal_journal *journal);
/* Reads the table that a replay has found. Return: 0, -ENODATA for damage, or an error. */
int petal_journal_table_load(struct petal_journal *journal,
			     struct base_root root);
/*
 * Visits the batches of a base that end behind @after_pos. @bytes has room for the longest one.
 * Return: 0, the result of @visit, or -EBADMSG for damage.
 */
int petal_journal_base_visit(struct petal_journal *journal,
			     const struct base *base, uint64_t after_pos,
			     uint8_t *bytes, petal_journal_visit visit,
			     void *arg);

/* In base_list.c: makes the list equal to the rings of @table, durably. */
int petal_journal_base_list_write(struct petal_journal *journal,
				  const struct base_table *table);
/* Marks the listed rings as lost. Return: 0, -ENODATA if the list is damaged, or an error. */
int petal_journal_base_list_lose(struct petal_journal *journal);

/*
 * In pool.c, which has all system calls. Tests may link another file instead.
 *
 * Opens the file if it exists, and flushes it. Return: its size, or an error.
 */
int64_t petal_journal_pool_open(struct petal_journal *journal);
void petal_journal_pool_close(struct petal_journal *journal);
/* Makes the file if necessary, and allocates all its space. */
int petal_journal_pool_resize(struct petal_journal *journal, uint64_t bytes);
int petal_journal_pool_read(struct petal_journal *journal, void *bytes,
			    uint64_t length, uint64_t offset);
int petal_journal_pool_write(struct petal_journal *journal, const void *bytes,
			     uint64_t length, uint64_t offset);
/* Makes the file and its name durable, and lets older releases refuse the journal. */
int petal_journal_pool_flush(struct petal_journal *journal);
/* Has petal_journal_pass_work() called, and then makes petal_journal_fd() readable. */
void petal_journal_pool_start(struct petal_journal *journal);
/* Whether that call has returned. */
bool petal_journal_pool_ended(struct petal_journal *journal, bool wait);

#endif
