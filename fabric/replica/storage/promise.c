/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/storage/promise.h"

#include <assert.h>
#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "shm/crc32c.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define PROMISE_MAGIC UINT64_C(0x6573696d6f727031)
#define PROMISE_VERSION 1u
#define PROMISE_VERSION_WIDE 2u
#define WIDE_BYTES PETAL_PROMISE_WIDE_BYTES
#define BLOCK_BYTES PETAL_PROMISE_BLOCK_BYTES

struct promise_head {
	uint64_t magic;
	uint32_t version;
	uint32_t count;
	uint64_t sequence;
	uint32_t forgetful; /* 0 or 1; files of 0.1.0 have 0 */
	uint32_t crc;       /* of the whole block, this word being 0 */
};

union promise_block {
	struct promise_head head;
	struct {
		struct promise_head unused;
		struct petal_promise_ring rings[PETAL_PROMISE_RINGS_MAX];
	};
	uint8_t bytes[WIDE_BYTES];
	uint32_t words[WIDE_BYTES / 4];
};

static_assert(sizeof(struct promise_head) == 32, "layout");
static_assert(sizeof(struct petal_promise_ring) == 16, "layout");
static_assert(sizeof(union promise_block) == WIDE_BYTES, "layout");

#define WIDE_CRC (WIDE_BYTES / 4 - 1) /* its index in words */

static uint32_t block_crc(union promise_block *block)
{
	uint32_t kept = block->head.crc;
	uint32_t crc;

	block->head.crc = 0;
	crc = petal_crc32c(0, block->bytes, BLOCK_BYTES);
	block->head.crc = kept;
	return crc;
}

static uint32_t wide_crc(const union promise_block *block)
{
	return petal_crc32c(0, block->bytes, WIDE_BYTES - 4);
}

static int compare_rings(const void *a, const void *b)
{
	const struct petal_promise_ring *one = a, *other = b;

	return (one->ring > other->ring) - (one->ring < other->ring);
}

/*
 * Takes the content of a block if it is newer. Return: 0; 1: the block is not
 * valid; -PETAL_EVERSION.
 */
static int take_block(struct petal_promise *p, const uint8_t *bytes,
		      size_t length, size_t at)
{
	union promise_block block = { 0 };
	bool is_wide;

	if (at + BLOCK_BYTES > length)
		return 1;
	memcpy(block.bytes, bytes + at,
	       length - at < WIDE_BYTES ? length - at : WIDE_BYTES);
	if (block.head.magic != PROMISE_MAGIC ||
	    block.head.crc != block_crc(&block))
		return 1;
	is_wide = block.head.version == PROMISE_VERSION_WIDE;
	if (block.head.version != PROMISE_VERSION && !is_wide)
		return -PETAL_EVERSION;
	if (block.head.count > (is_wide ? PETAL_PROMISE_RINGS_MAX
					: PETAL_PROMISE_NARROW_MAX) ||
	    (is_wide && block.words[WIDE_CRC] != wide_crc(&block)))
		return 1;
	if (block.head.sequence <= p->sequence)
		return 0;
	p->sequence = block.head.sequence;
	p->count = block.head.count;
	p->forgetful = block.head.forgetful != 0;
	p->wants_wide = is_wide;
	p->wide_copies = !is_wide ? 0 : at == 0 ? 2 : 1;
	memcpy(p->rings, block.rings, p->count * sizeof(p->rings[0]));
	qsort(p->rings, p->count, sizeof(p->rings[0]), compare_rings);
	return 0;
}

static void fill(const struct petal_promise *p, uint32_t version,
		 uint64_t sequence, union promise_block *block)
{
	PETAL_INVARIANT("promise.block_has_every_promise",
			version == PROMISE_VERSION_WIDE ||
				p->count <= PETAL_PROMISE_NARROW_MAX);
	memset(block, 0, version == PROMISE_VERSION ? BLOCK_BYTES : WIDE_BYTES);
	block->head.magic = PROMISE_MAGIC;
	block->head.version = version;
	block->head.count = p->count;
	block->head.sequence = sequence;
	block->head.forgetful = p->forgetful;
	memcpy(block->rings, p->rings, p->count * sizeof(p->rings[0]));
	block->head.crc = block_crc(block);
}

/* The second wide copy comes first, because the first one overwrites both blocks. */
static int write_wide(struct petal_promise *p, bool is_patient)
{
	uint64_t sequence = (p->sequence + 1) | (p->wide_copies == 0);
	union promise_block block;
	int err;

	fill(p, PROMISE_VERSION_WIDE, sequence, &block);
	block.words[WIDE_CRC] = wide_crc(&block);
	err = p->put(p->put_self, block.bytes, WIDE_BYTES,
		     (int64_t)(sequence % 2 * WIDE_BYTES), is_patient);
	if (err < 0)
		return err;
	p->sequence = sequence;
	p->wide_copies += p->wide_copies < 2;
	p->dirty = p->wide_copies < 2 || !p->wants_wide;
	return 0;
}

/* Writes the next block; or both, over the first wide copy, while the second one is the newer. */
static int write_block(struct petal_promise *p, bool is_patient)
{
	unsigned count = p->wide_copies > 0 ? 2 : 1;
	uint8_t bytes[2 * BLOCK_BYTES];
	union promise_block block;
	int err;

	if (p->wants_wide || (p->wide_copies > 0 && p->sequence % 2 == 0))
		return write_wide(p, is_patient);
	for (size_t i = 0; i < count; i++) {
		fill(p, PROMISE_VERSION, p->sequence + 1 + i, &block);
		memcpy(bytes + i * BLOCK_BYTES, block.bytes, BLOCK_BYTES);
	}
	err = p->put(p->put_self, bytes, (size_t)count * BLOCK_BYTES,
		     (int64_t)((p->sequence + 1) % 2 * BLOCK_BYTES),
		     is_patient);
	if (err < 0)
		return err;
	p->sequence += count;
	p->wide_copies = 0;
	p->dirty = false;
	return 0;
}

int petal_promise_read(struct petal_promise *p, const void *bytes,
		       size_t length)
{
	static const size_t places[] = { 0, BLOCK_BYTES, WIDE_BYTES };
	bool is_good[3];

	for (size_t i = 0; i < 3; i++) {
		int err = take_block(p, bytes, length, places[i]);

		if (err < 0)
			return err;
		is_good[i] = err == 0;
	}
	/* The other block may have been the newer one, and damaged later. */
	p->forgetful |= !is_good[0] || !is_good[p->wide_copies > 0 ? 2 : 1];
	return p->sequence > 0 ? 0 : -PETAL_ECORRUPT;
}

int petal_promise_begin(struct petal_promise *p)
{
	int err;

	p->forgetful = true;
	err = write_block(p, true);
	return err < 0 ? err : write_block(p, true);
}

/* The entry of a ring, or the place where it belongs. */
static uint32_t place_of(const struct petal_promise *p, uint64_t ring)
{
	uint32_t low = 0, high = p->count;

	while (low < high) {
		uint32_t middle = low + (high - low) / 2;

		if (p->rings[middle].ring < ring)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static struct petal_promise_ring *find(const struct petal_promise *p,
				       uint64_t ring)
{
	uint32_t i = place_of(p, ring);

	return i < p->count && p->rings[i].ring == ring
		       ? (struct petal_promise_ring *)&p->rings[i]
		       : NULL;
}

/* NULL: there is no room for one more. */
static struct petal_promise_ring *find_or_add(struct petal_promise *p,
					      uint64_t ring)
{
	struct petal_promise_ring *found = find(p, ring);

	if (found != NULL || p->count == PETAL_PROMISE_RINGS_MAX)
		return found;
	found = &p->rings[place_of(p, ring)];
	memmove(found + 1, found,
		(size_t)(p->rings + p->count - found) * sizeof(*found));
	p->count++;
	p->wants_wide |= p->count > PETAL_PROMISE_NARROW_MAX;
	*found = (struct petal_promise_ring){ .ring = ring };
	return found;
}

uint32_t petal_promise_epoch(const struct petal_promise *p, uint64_t ring)
{
	const struct petal_promise_ring *found = find(p, ring);

	return found == NULL ? 0 : found->epoch;
}

uint32_t petal_promise_silent(const struct petal_promise *p, uint64_t ring)
{
	const struct petal_promise_ring *found = find(p, ring);

	return found == NULL ? 0 : found->silent_run;
}

int petal_promise_silence(struct petal_promise *p, uint64_t ring, uint32_t run)
{
	struct petal_promise_ring *found = find_or_add(p, ring);

	if (found == NULL)
		return -ENOSPC;
	if (run <= found->silent_run)
		return 0;
	found->silent_run = run;
	p->dirty = true;
	return 0;
}

int petal_promise_raise(struct petal_promise *p, uint64_t ring, uint32_t epoch)
{
	struct petal_promise_ring *found = find_or_add(p, ring);

	if (found == NULL)
		return -ENOSPC;
	if (epoch < found->epoch)
		return -ESTALE;
	p->dirty |= epoch > found->epoch;
	found->epoch = epoch;
	return 0;
}

static int flush(struct petal_promise *p, bool is_patient)
{
	int err = p->failed;

	while (err == 0 && p->dirty)
		err = write_block(p, is_patient);

	if (err != -EAGAIN)
		p->failed = err;
	return err;
}

int petal_promise_flush(struct petal_promise *p)
{
	return flush(p, true);
}

int petal_promise_try(struct petal_promise *p)
{
	return flush(p, false);
}

void petal_promise_settle(struct petal_promise *p)
{
	if (p->wide_copies > 0 && p->count <= PETAL_PROMISE_NARROW_MAX) {
		p->wants_wide = false;
		p->dirty = true;
	}
	p->dirty |= p->forgetful;
	p->forgetful = false;
	petal_promise_flush(p);
}

void petal_promise_doubt(struct petal_promise *p)
{
	p->dirty |= !p->forgetful;
	p->forgetful = true;
	petal_promise_flush(p);
}

void petal_promise_forget(struct petal_promise *p, uint64_t ring)
{
	struct petal_promise_ring *found = find(p, ring);

	if (found == NULL)
		return;
	p->count--;
	memmove(found, found + 1,
		(size_t)(p->rings + p->count - found) * sizeof(*found));
}
