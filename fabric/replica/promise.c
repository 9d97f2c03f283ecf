/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/promise.h"

#include <assert.h>
#include <errno.h>
#include <stddef.h>
#include <string.h>

#include "shm/crc32c.h"
#include "shm/error.h"

#define PROMISE_MAGIC UINT64_C(0x6573696d6f727031)
#define PROMISE_VERSION 1u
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
	uint8_t bytes[BLOCK_BYTES];
};

static_assert(sizeof(struct promise_head) == 32, "layout");
static_assert(sizeof(struct petal_promise_ring) == 16, "layout");
static_assert(sizeof(union promise_block) == BLOCK_BYTES, "layout");

static uint32_t block_crc(union promise_block *block)
{
	uint32_t kept = block->head.crc;
	uint32_t crc;

	block->head.crc = 0;
	crc = petal_crc32c(0, block->bytes, sizeof(block->bytes));
	block->head.crc = kept;
	return crc;
}

/*
 * Takes the content of a block if it is newer. Return: 0; 1: the block is not
 * valid; -PETAL_EVERSION.
 */
static int take_block(struct petal_promise *p, union promise_block *block)
{
	if (block->head.magic != PROMISE_MAGIC ||
	    block->head.crc != block_crc(block))
		return 1;
	if (block->head.version != PROMISE_VERSION)
		return -PETAL_EVERSION;
	if (block->head.count > PETAL_PROMISE_RINGS_MAX)
		return 1;
	if (block->head.sequence <= p->sequence)
		return 0;
	p->sequence = block->head.sequence;
	p->count = block->head.count;
	p->forgetful = block->head.forgetful != 0;
	memcpy(p->rings, block->rings, sizeof(p->rings));
	return 0;
}

static int write_block(struct petal_promise *p, bool is_patient)
{
	int64_t at = (int64_t)((p->sequence + 1) % 2 * BLOCK_BYTES);
	union promise_block block;
	int err;

	memset(&block, 0, sizeof(block));
	block.head.magic = PROMISE_MAGIC;
	block.head.version = PROMISE_VERSION;
	block.head.count = p->count;
	block.head.sequence = p->sequence + 1;
	block.head.forgetful = p->forgetful;
	memcpy(block.rings, p->rings, p->count * sizeof(p->rings[0]));
	block.head.crc = block_crc(&block);
	err = p->put(p->put_self, block.bytes, at, is_patient);
	if (err < 0)
		return err;
	p->sequence++;
	p->dirty = false;
	return 0;
}

int petal_promise_read(struct petal_promise *p, const void *bytes,
		       size_t length)
{
	union promise_block block;
	unsigned good = 0;
	int err;

	for (size_t i = 0; i < 2 && (i + 1) * BLOCK_BYTES <= length; i++) {
		memcpy(block.bytes, (const uint8_t *)bytes + i * BLOCK_BYTES,
		       BLOCK_BYTES);
		err = take_block(p, &block);
		if (err < 0)
			return err;
		good += err == 0;
	}
	/* The other block may have been the newer one, and damaged later. */
	p->forgetful |= good == 1;
	return good > 0 ? 0 : -PETAL_ECORRUPT;
}

int petal_promise_begin(struct petal_promise *p)
{
	int err;

	p->forgetful = true;
	err = write_block(p, true);
	return err < 0 ? err : write_block(p, true);
}

static struct petal_promise_ring *find(const struct petal_promise *p,
				       uint64_t ring)
{
	for (uint32_t i = 0; i < p->count; i++) {
		if (p->rings[i].ring == ring)
			return (struct petal_promise_ring *)&p->rings[i];
	}
	return NULL;
}

/* NULL: there is no room for one more. */
static struct petal_promise_ring *find_or_add(struct petal_promise *p,
					      uint64_t ring)
{
	struct petal_promise_ring *found = find(p, ring);

	if (found != NULL || p->count == PETAL_PROMISE_RINGS_MAX)
		return found;
	found = &p->rings[p->count++];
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
	int err = p->failed == 0 && p->dirty ? write_block(p, is_patient)
					     : p->failed;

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

	if (found != NULL)
		*found = p->rings[--p->count];
}
