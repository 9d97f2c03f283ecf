/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_JOURNAL_SUPERBLOCK_H
#define PETAL_FABRIC_JOURNAL_SUPERBLOCK_H

#include <assert.h>
#include <stddef.h>

#include "fabric/journal/journal.h"

/**
 * DOC: journal_superblock - says whose journal a file is, and how it can be written
 *
 * petald and petal doctor judge a file by the same functions. None of them
 * writes or locks the file.
 */

enum {
	SUPERBLOCK_COPIES = 4,
	/* The version of a journal that may have moved batches: see bases.h. */
	SUPERBLOCK_BASES_VERSION = 3,
	AREA_OFFSET = 8 * PETAL_JOURNAL_BLOCK_BYTES,
};

/*
 * All formats of the journal have the magic, then the version, and the checksum
 * in the last four bytes of the block. Later formats must keep this, too.
 */
struct superblock {
	uint64_t magic;
	uint32_t version;
	uint32_t block_bytes;
	uint8_t uuid[16];
	uint8_t cluster[16];
	uint32_t node;
	uint32_t zero;
	uint64_t file_bytes;
	uint64_t area_offset;
	uint8_t reserved[4020];
	uint32_t crc;
};

static_assert(sizeof(struct superblock) == PETAL_JOURNAL_BLOCK_BYTES,
	      "one block");
static_assert(offsetof(struct superblock, version) == 8, "kept for ever");
static_assert(offsetof(struct superblock, uuid) == 16, "no hole");
static_assert(offsetof(struct superblock, node) == 48, "no hole");
static_assert(offsetof(struct superblock, file_bytes) == 56, "no hole");
static_assert(offsetof(struct superblock, crc) == PETAL_JOURNAL_BLOCK_BYTES - 4,
	      "kept for ever");

void petal_journal_superblock_fill(struct superblock *superblock,
				   const uint8_t uuid[16],
				   const struct petal_journal_options *options);

/* Copies a superblock, and gives the copy SUPERBLOCK_BASES_VERSION. */
void petal_journal_superblock_with_bases(struct superblock *to,
					 const struct superblock *from);

/*
 * Finds the superblock among its SUPERBLOCK_COPIES, and compares it with
 * @options. Returns 0, or an error as petal_journal_open().
 */
int petal_journal_superblock_check(const struct superblock *copies,
				   const struct petal_journal_options *options,
				   uint64_t file_bytes,
				   const struct superblock **ret_good);

/* Reads the journal of options->dir, and does the same. */
int petal_journal_superblock_look(const struct petal_journal_options *options);

/*
 * Whether O_DIRECT works with the journal's blocks. Returns 1, 0, or -ENODATA
 * if the file system does not tell.
 */
int petal_journal_may_be_direct(int fd);

/* Whether the file is on btrfs, and each write needs new blocks there. */
bool petal_journal_is_copied_on_write(int fd);

#endif
