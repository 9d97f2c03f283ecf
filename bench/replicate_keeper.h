/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_REPLICATE_KEEPER_H
#define PETAL_BENCH_REPLICATE_KEEPER_H

#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: keeper - the work that the full star adds to the bare star
 *
 * The source gives each record a checksum. Each of the three nodes has a keeper, which checks each
 * record once, and writes it to a journal. One write is under way at a time. It has all records
 * that have come meanwhile, and takes whole pages straight from the region.
 *
 * Petalith does more, which shows with small records. Its header has 64 B instead of 8 B. Each node
 * checks the chain of headers and notes the session, so that a failover finds the end of the log
 * and a producer its outcomes. A backup acknowledges memory and disk separately. The primary clears
 * each freed cache line, because a producer may die inside its record.
 *
 * The records of a leg lie in the slots of a region, from the first slot on. Counts go on from leg
 * to leg.
 */

/* Petalith's ring and journal have the same sizes in this program. */
#define KEEPER_REGION_BYTES (UINT64_C(32) << 20)
#define KEEPER_FILE_BYTES (UINT64_C(128) << 20)

/**
 * struct keeper_leg - where the records of a leg are
 * @base: how many records came before this leg
 * @bytes: of a slot
 */
struct keeper_leg {
	uint64_t base;
	uint64_t bytes;
	uint64_t slots;
};

/**
 * struct keeper - one node; it begins with zeros
 * @checked: so many records are in its memory, and right
 * @stored: so many are on its disk
 */
struct keeper {
	uint64_t checked;
	uint64_t stored;
	struct keeper_leg leg;
	struct keeper_journal *journal;
};

/** keeper_slot_bytes() - the size of the slot for a payload of @bytes */
uint64_t keeper_slot_bytes(uint64_t bytes);

/** keeper_fill() - write record @number, with a payload of @bytes and its checksum */
void keeper_fill(uint8_t *slot, uint64_t bytes, uint64_t number);

/** keeper_prepare() - make a journal, and try io_uring. Return: 0 or -errno. */
int keeper_prepare(const char *path);

/** keeper_open() - open a prepared journal, for the rest of the process. Return: 0 or -errno. */
int keeper_open(struct keeper *keeper, const char *path, uint8_t *region);

/** keeper_check() - check the new records up to @count. Return: 0 or -EBADMSG. */
int keeper_check(struct keeper *keeper, const struct keeper_leg *leg,
		 uint64_t count);

/**
 * keeper_store() - finish the write that has ended, and start the next one
 *
 * Return: 1 if @keeper->stored has grown, 0 if not, or -errno.
 */
int keeper_store(struct keeper *keeper);

/** keeper_fd() - a descriptor that is readable when a write has ended, or -1 */
int keeper_fd(const struct keeper *keeper);

#endif
