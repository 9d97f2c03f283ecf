/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Messages lie in huge pages, because in a virtual machine the translation of small pages can take
 * longer than all other work. Price: at least 2 MiB for messages, and 2 MiB for actors.
 *
 * The option read_only ends the process at the instruction that writes to a message. Rejected:
 * checksums, which do not show that instruction. The option forbids huge pages, so it is off by
 * default.
 */
#include "actors/sched/tables/slab.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>

#include "shm/invariant.h"

#if defined(__SANITIZE_ADDRESS__)
#include <sanitizer/asan_interface.h>
#define UNPOISON(memory, bytes) ASAN_UNPOISON_MEMORY_REGION(memory, bytes)
#else
#define UNPOISON(memory, bytes) ((void)0)
#endif

#define CHUNK_BYTES (UINT64_C(1) << 20)
#define HUGE_PAGE_BYTES (UINT64_C(1) << 21)

struct petal_slab {
	struct petal_slab *next, *previous; /* in its list */
	uint8_t *memory;
	void *free;     /* blocks that have come back, linked */
	uint32_t cut;   /* bytes that have been blocks since it was vacant */
	uint32_t taken; /* bytes */
};

struct petal_slab_chunk {
	struct petal_slab_chunk *next;
	uint8_t *memory;
	struct petal_slab table[CHUNK_BYTES / PETAL_SLAB_BYTES];
};

/*
 * Maps the memory a second time. With an old size of 0, mremap(2) does that for
 * shared memory.
 */
static int show(struct petal_slabs *slabs)
{
	void *shown = mremap(slabs->memory, 0, slabs->bytes, MREMAP_MAYMOVE);

	if (shown == MAP_FAILED)
		return -ENOMEM;
	slabs->shown = shown;
	return 0;
}

static uint8_t *view_of(const struct petal_slabs *slabs, uint8_t *memory)
{
	return (void *)((uintptr_t)memory + (uintptr_t)slabs->shown -
			(uintptr_t)slabs->memory);
}

static void unmap(const struct petal_slabs *slabs, uint8_t *memory,
		  uint64_t bytes)
{
	if (slabs->shown != slabs->memory)
		munmap(view_of(slabs, memory), bytes);
	munmap(memory, bytes);
}

int petal_slabs_open(uint64_t bytes, bool twice, struct petal_slabs *ret_slabs)
{
	struct petal_slabs slabs = { .bytes = bytes };
	int kind = twice ? MAP_SHARED : MAP_PRIVATE, err;

	if (bytes == 0 || bytes % CHUNK_BYTES != 0)
		return -EINVAL;
	/* Under mlockall(), Linux would allocate shared pages even for reading. */
	slabs.memory = mmap(NULL, bytes, twice ? PROT_NONE : PROT_READ,
			    kind | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	if (slabs.memory == MAP_FAILED)
		return -ENOMEM;
	madvise(slabs.memory, bytes, MADV_DONTDUMP);
	slabs.shown = slabs.memory;
	slabs.table = calloc(bytes / PETAL_SLAB_BYTES, sizeof(*slabs.table));
	if (slabs.table == NULL)
		err = -ENOMEM;
	else
		err = twice ? show(&slabs) : 0;
	if (err < 0) {
		petal_slabs_close(&slabs);
		return err;
	}
	/*
	 * Thousands of waiting letters are spread over the whole pool. With
	 * small pages, it takes longer to find them than to read them. Without
	 * huge pages, this is only slower.
	 */
	madvise(slabs.memory, bytes, MADV_HUGEPAGE);
	*ret_slabs = slabs;
	return 0;
}

void petal_slabs_close(struct petal_slabs *slabs)
{
	/* Other memory may get these addresses later. */
	UNPOISON(slabs->memory, slabs->used);
	unmap(slabs, slabs->memory, slabs->bytes);
	free(slabs->table);
	for (struct petal_slab_chunk *chunk; (chunk = slabs->chunks) != NULL;) {
		slabs->chunks = chunk->next;
		UNPOISON(chunk->memory, CHUNK_BYTES);
		unmap(slabs, chunk->memory, CHUNK_BYTES);
		free(chunk);
	}
}

/* All letters have their read-only views at the same distance. Return: as mmap(2). */
static void *map_twice(const struct petal_slabs *slabs)
{
	uintptr_t own = (uintptr_t)slabs->memory,
		  shown = (uintptr_t)slabs->shown;
	uint64_t gap = own < shown ? shown - own : own - shown;
	uint8_t *span = mmap(NULL, gap + CHUNK_BYTES, PROT_NONE,
			     MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	uint8_t *chunk;

	if (span == MAP_FAILED)
		return MAP_FAILED;
	chunk = own < shown ? span : span + gap;
	if (mmap(chunk, CHUNK_BYTES, PROT_READ | PROT_WRITE,
		 MAP_SHARED | MAP_ANONYMOUS | MAP_FIXED, -1, 0) == MAP_FAILED ||
	    mremap(chunk, 0, CHUNK_BYTES, MREMAP_MAYMOVE | MREMAP_FIXED,
		   view_of(slabs, chunk)) == MAP_FAILED ||
	    mprotect(view_of(slabs, chunk), CHUNK_BYTES, PROT_READ) < 0) {
		munmap(span, gap + CHUNK_BYTES);
		return MAP_FAILED;
	}
	munmap(span + CHUNK_BYTES, gap - CHUNK_BYTES);
	return chunk;
}

static void add(struct petal_slab **list, struct petal_slab *slab)
{
	slab->previous = NULL;
	slab->next = *list;
	if (*list != NULL)
		(*list)->previous = slab;
	*list = slab;
}

static void remove_from(struct petal_slab **list, const struct petal_slab *slab)
{
	if (slab->previous != NULL)
		slab->previous->next = slab->next;
	else
		*list = slab->next;
	if (slab->next != NULL)
		slab->next->previous = slab->previous;
}

static void map_chunk(struct petal_slabs *slabs)
{
	struct petal_slab_chunk *chunk = calloc(1, sizeof(*chunk));

	if (chunk == NULL)
		return;
	chunk->memory = slabs->shown != slabs->memory
				? map_twice(slabs)
				: mmap(NULL, CHUNK_BYTES,
				       PROT_READ | PROT_WRITE,
				       MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (chunk->memory == MAP_FAILED) {
		free(chunk);
		return;
	}
	chunk->next = slabs->chunks;
	slabs->chunks = chunk;
	for (unsigned i = 0; i < CHUNK_BYTES / PETAL_SLAB_BYTES; i++) {
		chunk->table[i].memory = chunk->memory + i * PETAL_SLAB_BYTES;
		add(&slabs->vacant, &chunk->table[i]);
	}
}

/* Makes the main mapping writable up to the next boundary of a huge page. */
static bool extend(struct petal_slabs *slabs)
{
	uint8_t *from = slabs->memory + slabs->writable;
	uint64_t bytes =
		MIN(HUGE_PAGE_BYTES - (uintptr_t)from % HUGE_PAGE_BYTES,
		    slabs->bytes - slabs->writable);

	if (mprotect(from, bytes, PROT_READ | PROT_WRITE) < 0 ||
	    (slabs->shown != slabs->memory &&
	     mprotect(view_of(slabs, from), bytes, PROT_READ) < 0))
		return false;
	madvise(from, bytes, MADV_DODUMP);
	slabs->writable += bytes;
	return true;
}

static struct petal_slab *take_vacant(struct petal_slabs *slabs)
{
	struct petal_slab *slab;

	if (slabs->vacant == NULL && slabs->used < slabs->bytes) {
		while (slabs->writable < slabs->used + PETAL_SLAB_BYTES) {
			if (!extend(slabs))
				return NULL;
		}
		slab = &slabs->table[slabs->used / PETAL_SLAB_BYTES];
		slab->memory = slabs->memory + slabs->used;
		slabs->used += PETAL_SLAB_BYTES;
		return slab;
	}
	if (slabs->vacant == NULL)
		map_chunk(slabs);
	slab = slabs->vacant;
	if (slab != NULL) {
		remove_from(&slabs->vacant, slab);
		UNPOISON(slab->memory, PETAL_SLAB_BYTES);
	}
	return slab;
}

void *petal_slabs_take(struct petal_slabs *slabs, unsigned size)
{
	uint32_t bytes = PETAL_SLAB_BLOCK_BYTES_MIN << size;
	struct petal_slab *slab = slabs->partial[size];
	void *block;

	if (slab == NULL) {
		slab = take_vacant(slabs);
		if (slab == NULL)
			return NULL;
		add(&slabs->partial[size], slab);
		slabs->count[size]++;
	}
	block = slab->free;
	if (block != NULL) {
		memcpy(&slab->free, block, sizeof(slab->free));
	} else {
		block = slab->memory + slab->cut;
		slab->cut += bytes;
	}
	slab->taken += bytes;
	if (slab->taken == PETAL_SLAB_BYTES)
		remove_from(&slabs->partial[size], slab);
	return block;
}

static struct petal_slab *slab_of(const struct petal_slabs *slabs,
				  const void *block)
{
	uint64_t offset = (uintptr_t)block - (uintptr_t)slabs->memory;
	struct petal_slab_chunk *chunk = slabs->chunks;

	if (offset < slabs->bytes)
		return &slabs->table[offset / PETAL_SLAB_BYTES];
	while ((offset = (uintptr_t)block - (uintptr_t)chunk->memory) >=
	       CHUNK_BYTES)
		chunk = chunk->next;
	return &chunk->table[offset / PETAL_SLAB_BYTES];
}

void petal_slabs_give(struct petal_slabs *slabs, unsigned size, void *block)
{
	struct petal_slab *slab = slab_of(slabs, block);

	PETAL_INVARIANT("slab.frees_only_taken",
			slab->taken >= PETAL_SLAB_BLOCK_BYTES_MIN << size);
	if (slab->taken == PETAL_SLAB_BYTES)
		add(&slabs->partial[size], slab);
	slab->taken -= PETAL_SLAB_BLOCK_BYTES_MIN << size;
	if (slab->taken > 0) {
		memcpy(block, &slab->free, sizeof(slab->free));
		slab->free = block;
		return;
	}
	remove_from(&slabs->partial[size], slab);
	slabs->count[size]--;
	slab->free = NULL;
	slab->cut = 0;
	add(&slabs->vacant, slab);
}
