/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_JOURNAL_PRIVATE_H
#define PETAL_FABRIC_JOURNAL_PRIVATE_H

#include <assert.h>
#include <errno.h>
#include <stddef.h>

#include <sys/mman.h>

#include "fabric/journal/journal.h"
#include "fabric/journal/io.h"
#include "fabric/journal/pass.h"
#include "fabric/journal/superblock.h"
#include "shm/atomic.h"

/**
 * DOC: journal_private - the declarations that the journal's files share
 *
 *    journal.c  the calls of fabric/journal/journal.h
 *    engine.c   chooses how the file is written
 *    file.c     makes, locks and identifies the file
 *    superblock.c  says whose file it is
 *    replay.c   reads the file once
 *    space.c    has the table of batches, and knows how much room is left
 *    batch.c    puts a batch together
 *    plug.c     joins the writes of several batches
 *    stall.c    writes a batch again whose first write has hung
 *    trail.c    notes where each batch is
 *    bases.c    plans the passes that move old batches out of the file
 *    pass.c     writes and reads these batches
 *    base_list.c  lists the rings that have such batches
 *    pool.c     has their file, and the thread of a pass
 *
 * This header has the format of the file, and the state in memory. A change of
 * the format needs another PETAL_JOURNAL_VERSION.
 */

#define HEADER_MAGIC UINT64_C(0x6863746162706a11)

enum {
	BLOCK = PETAL_JOURNAL_BLOCK_BYTES,
	MARK_OFFSET = 6 * BLOCK, /* see petal_journal_file_mark() */
	CHUNK_BYTES = 1 << 20,
	/* One more than the caller may have in flight, for a note. */
	SLOTS = PETAL_JOURNAL_INFLIGHT_MAX + 1,
	BOUNCE_BLOCKS = 3,
	BOUNCE_BYTES = BOUNCE_BLOCKS * BLOCK,
	HEADER_NOTE = 1,
	HEADER_DROPPED = 2, /* in a note: earlier batches were dropped */
	RING_NONE = UINT16_MAX,
	HINT_BITS = 10,
	/*
	 * Registered buffers: first the bounce blocks, then an area for each
	 * ring.
	 */
	BOUNCE_BUFFER = 0,
	AREA_BUFFER = 1,
	/* The copies of stall.c, which are never registered. */
	COPY_BUFFER = AREA_BUFFER + PETAL_JOURNAL_RINGS_MAX,
	BUFFERS = COPY_BUFFER + 1,
};

struct journal_header {
	uint64_t magic;
	uint32_t version;
	uint32_t flags;
	uint8_t uuid[16];
	uint64_t sequence;
	uint64_t file_offset;
	uint64_t prev_sequence;
	uint64_t prev_offset;
	uint32_t prev_crc;
	uint32_t block_count;
	uint64_t durable_upto;
	uint64_t oldest_needed;
	uint64_t ring;
	uint64_t from_pos;
	uint64_t to_pos;
	uint64_t from_lsn;
	uint64_t to_lsn;
	uint64_t trim_pos;
	uint64_t data_bytes;
	uint64_t whole_pos;
	uint32_t epoch;
	uint32_t bytes_crc;
	uint32_t head_bytes;
	uint32_t tail_bytes;
	uint32_t bounce_blocks;
	uint32_t drop_id; /* with HEADER_DROPPED; 0 before release 0.4.0 */
	struct base_root root;
	uint8_t reserved[60];
	uint32_t crc;
};

static_assert(sizeof(struct journal_header) == 256, "within one sector");
static_assert(offsetof(struct journal_header, sequence) == 32, "no hole");
static_assert(offsetof(struct journal_header, prev_crc) == 64, "no hole");
static_assert(offsetof(struct journal_header, ring) == 88, "no hole");
static_assert(offsetof(struct journal_header, epoch) == 152, "no hole");
static_assert(offsetof(struct journal_header, crc) == 252,
	      "covers all before it");
static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__,
	      "the file is little-endian and never swapped");
static_assert(sizeof(struct journal_header) + 2 * (BLOCK - 1) <= BOUNCE_BYTES,
	      "header and both ragged ends fit the bounce blocks");

/* Which bytes of a range are copied, and which are written from their place. */
struct journal_shape {
	uint32_t head_bytes;
	uint32_t tail_bytes;
	uint64_t direct_bytes;
	uint32_t bounce_blocks;
	uint32_t block_count;
};

/* The parts of a range whose checksums are known. */
struct journal_sums {
	const struct petal_journal_sum *at;
	unsigned int count;
};

struct journal_ring {
	uint64_t id;
	uint64_t trim_pos;
	/* A detach has freed all batches before this sequence. */
	uint64_t freed_below;
	const uint8_t *data;
	uint64_t data_bytes;
	const struct base *base; /* in the present table; NULL: none */
	/* How many entries of the table belong to this ring. */
	uint32_t batches;
	bool attached;
	bool fixed;
	bool in_flight;
	bool is_lost; /* its base is damaged, and it is not detached yet */
};

struct journal_entry {
	uint64_t sequence;
	uint64_t offset;
	uint64_t to_pos;
	uint64_t oldest_needed;
	uint32_t block_count;
	uint32_t length; /* of the records */
	/* The ring's index, or RING_NONE for a note. */
	uint16_t ring;
	uint16_t slot;
};

/* From where the write in flight takes a batch's whole pages: see stall.c. */
enum journal_source {
	SOURCE_AREA,
	SOURCE_DOUBTED, /* from the area, which the caller may have changed */
	SOURCE_COPY,
};

struct journal_slot {
	bool used;
	bool written;
	bool is_refused; /* by a full disk; no write is in flight */
	int status;
	enum journal_source source;
	uint64_t to_lsn;
	struct petal_journal_write write;
	struct journal_slot *joined; /* the next batch of the same write */
};

/* The write that plug.c holds back. */
struct journal_plug {
	bool is_on;
	struct journal_slot *last; /* of its last batch; NULL: none is held */
	uint64_t bytes;
	struct petal_journal_write write;
};

struct petal_journal {
	int dir_fd;
	int fd;
	bool direct;
	bool memory_only;
	bool fresh;
	bool anew; /* this file has yet to replace an older journal */
	bool replayed;
	bool ready;
	bool damaged;
	bool frozen;
	bool stalled;
	bool is_impatient; /* a write fails if the disk is full */
	int frozen_status;
	uint64_t ended_bytes; /* of all writes that have ended */
	const struct petal_journal_io_engine *engine;
	struct petal_journal_io *io;
	struct petal_journal_trail *trail;
	uint8_t uuid[16];
	uint64_t file_bytes;
	uint64_t range_bytes_max;

	/* The table of batches. space.c explains its marks. */
	struct journal_entry *entries;
	uint64_t entries_max;
	uint64_t first;
	uint64_t oldest;
	uint64_t reported;
	uint64_t durable;
	uint64_t end;
	/* Where the next batch begins, if it fits there. */
	uint64_t head;

	uint64_t next_sequence;
	uint64_t durable_sequence;
	/* The newest header, to which the next one refers. */
	uint64_t last_sequence;
	uint64_t last_offset;
	uint32_t last_crc;
	/* Its field oldest_needed. */
	uint64_t last_oldest;
	bool last_is_note;

	uint8_t *bounce;
	uint32_t bounce_used
		[SLOTS]; /* behind these bytes, a slot's blocks are zero */
	bool bounce_fixed;
	bool note_in_flight;
	/* Flags for the next note. */
	uint32_t note_flags;
	unsigned int slots_used;
	struct journal_slot slots[SLOTS];
	struct journal_plug plug;
	unsigned int rings_used;
	struct journal_ring rings[PETAL_JOURNAL_RINGS_MAX];
	/* Where a ring was found last, by a hash of its id. */
	uint16_t hints[1 << HINT_BITS];
	struct petal_journal_damage damage;
	struct petal_journal_range dropped[SLOTS];
	int dropped_count; /* or -ENODATA */
	struct petal_journal_stats stats;
	struct journal_bases bases;
	struct superblock superblock; /* as it was when the file was opened */
};

static inline uint64_t min_u64(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static inline uint64_t journal_area_bytes(const struct petal_journal *journal)
{
	return journal->file_bytes - AREA_OFFSET;
}

static inline struct journal_entry *
journal_entry_at(const struct petal_journal *journal, uint64_t index)
{
	return &journal->entries[index & (journal->entries_max - 1)];
}

/* Whether the caller has trimmed or detached a batch with records. */
static inline bool
journal_entry_is_given_up(const struct petal_journal *journal,
			  const struct journal_entry *entry)
{
	const struct journal_ring *ring = &journal->rings[entry->ring];

	return entry->sequence < ring->freed_below ||
	       entry->to_pos <= ring->trim_pos;
}

/* Returns aligned memory with zeros. */

static inline void *petal_journal_pages_alloc(uint64_t bytes)
{
	void *pages = mmap(NULL, bytes, PROT_READ | PROT_WRITE,
			   MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

	return pages == MAP_FAILED ? NULL : pages;
}

static inline void petal_journal_pages_free(void *pages, uint64_t bytes)
{
	if (pages)
		munmap(pages, bytes);
}

static inline unsigned int
petal_journal_ring_index(const struct petal_journal *journal,
			 const struct journal_ring *ring)
{
	return (unsigned int)(ring - journal->rings);
}

/*
 * In engine.c: sets "engine" and "io", and gives the reason for this engine, or
 * why there is none. Tests may link another file instead.
 */
int petal_journal_engine_open(struct petal_journal *journal,
			      enum petal_journal_engine wanted,
			      char ret_why[PETAL_JOURNAL_WHY_BYTES]);

/* In file.c: finds or makes the file, locks it, and tests it. */
int petal_journal_file_open(struct petal_journal *journal,
			    const struct petal_journal_options *options);
void petal_journal_file_close(struct petal_journal *journal);
int petal_journal_file_replace(struct petal_journal *journal,
			       bool *ret_replaced);
/*
 * Notes in the file that the batch @sequence is durable, and reads that note;
 * 0: there is none. Headers say the same, but damage may destroy all of them.
 */
void petal_journal_file_mark(struct petal_journal *journal, uint64_t sequence);
uint64_t petal_journal_file_marked(struct petal_journal *journal);
int petal_journal_file_read(int fd, void *bytes, uint64_t length,
			    uint64_t offset);

/* Overwrites a block before the batches, durably. */
int petal_journal_file_put(struct petal_journal *journal, const void *block,
			   uint64_t offset);

/* Gives the superblock the version SUPERBLOCK_BASES_VERSION, durably. */
int petal_journal_file_mark_bases(struct petal_journal *journal);
/* For both files: their limit, the room of the disk, and overwriting in place. */
int petal_journal_file_limit_check(uint64_t bytes);
bool petal_journal_disk_lacks(int fd, uint64_t bytes);
void petal_journal_file_keep_blocks(int fd);
/* A copy of the directory may have holes. On a full disk, they have to stay. */
void petal_journal_file_fill_holes(int fd);

/* In replay.c: reads single batches, in any thread. NULL: no memory is left. */
struct replay *petal_journal_reader_alloc(struct petal_journal *journal);
void petal_journal_reader_free(struct replay *reader);
/* Fills in the range and bytes_crc of @batch, by its sequence. -ENODATA: it is damaged. */
int petal_journal_reader_get(struct replay *reader, uint64_t offset,
			     struct base_batch *batch,
			     const uint8_t **ret_bytes);

/* In journal.c: adds a ring during the replay; NULL: the table is full. */
struct journal_ring *petal_journal_ring_add(struct petal_journal *journal,
					    uint64_t id);

/* Waits until no write is in flight, and reports none of them. */
void petal_journal_flight_wait(struct petal_journal *journal);

/* In plug.c: starts the write of a slot, or holds it back; starts the held write. */
void journal_plug_submit(struct petal_journal *journal,
			 struct journal_slot *slot);
void journal_plug_flush(struct petal_journal *journal);
/* The engine has ended the write that begins with @slot. */
void journal_plug_end(struct petal_journal *journal, struct journal_slot *slot,
		      int status);

/* In stall.c: the engine has ended the write of a slot. */
void petal_journal_slot_end(struct petal_journal *journal,
			    struct journal_slot *slot, int status);
/* Repeats the writes that a full disk has refused. */
void petal_journal_slots_retry(struct petal_journal *journal);

static inline bool journal_is_no_room(int status)
{
	return status == -ENOSPC || status == -EDQUOT;
}

/* In space.c: adds the batch of @header at "end". */
void petal_journal_entry_add(struct petal_journal *journal,
			     const struct journal_header *header, uint16_t ring,
			     unsigned int slot);

/* Moves "oldest" past batches that nobody needs. The next header says so. */
void petal_journal_oldest_advance(struct petal_journal *journal);
uint64_t petal_journal_oldest_sequence(const struct petal_journal *journal);

/*
 * How much space is in use, and how much of it becomes free with the next
 * durable batch.
 */
uint64_t petal_journal_used_bytes(const struct petal_journal *journal);
uint64_t petal_journal_reclaimable_bytes(const struct petal_journal *journal);

/* The space of the batches from @index on. */
uint64_t petal_journal_bytes_from(const struct petal_journal *journal,
				  uint64_t index);

/* Finds room for @length bytes, and for a note behind them if @keep_note. */
bool petal_journal_space_find(const struct petal_journal *journal,
			      uint64_t length, bool keep_note,
			      uint64_t *ret_offset);

/* Frees what the batch at @index calls not needed, because it is durable. */
void petal_journal_space_release(struct petal_journal *journal, uint64_t index);

/*
 * Returns the trail's "newest" as an atomic word, because its last writer may
 * be another process, which has died.
 */
static inline struct petal_u64 *
petal_journal_trail_newest(struct petal_journal_trail *trail)
{
	return (struct petal_u64 *)(void *)&trail->newest;
}

/*
 * In trail.c: makes the trail invalid; begins it at the newest batch; adds a
 * batch.
 */
void petal_journal_trail_end(struct petal_journal *journal);
void petal_journal_trail_begin(struct petal_journal *journal);
void petal_journal_trail_step(struct petal_journal *journal, uint64_t sequence,
			      uint64_t offset);

/* In batch.c: says how a range is divided. */
struct journal_shape petal_journal_shape(uint64_t from, uint64_t to);

/* Writes the batch of @range to @offset. The caller has checked both. */
void petal_journal_batch_submit(struct petal_journal *journal,
				struct journal_ring *ring,
				const struct petal_journal_range *range,
				const struct journal_shape *shape,
				const struct journal_sums *sums,
				uint64_t offset);

/*
 * Writes a batch without records, for its header. Returns false if there is no
 * room.
 */
bool petal_journal_note_submit(struct petal_journal *journal, bool keep_note);

#endif
