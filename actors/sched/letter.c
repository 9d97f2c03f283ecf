/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Messages lie in huge pages, because in a virtual machine the translation of small pages can take
 * longer than all other work. Price: at least 2 MiB for messages, and 2 MiB for actors.
 *
 * The option read_only ends the process at the instruction that writes to a message. Rejected:
 * checksums, which do not show that instruction. The option forbids huge pages, so it is off by
 * default.
 */
#include "actors/sched/letter.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#define POOL_ALIGN (UINT64_C(1) << 20)
/* The reserve grows in chunks, each of which begins with a link to the one before. */
#define CHUNK_BYTES POOL_ALIGN
#define CHUNKS_MAX 512u /* enough for the rings of all gates */
#define PAGE_BYTES UINT64_C(4096)
/* In pool->pages. Other values count a page's free letters during a search, and are 0 after it. */
#define VACANT 0xff
/* A size keeps so much of its memory, and this part of its share. */
#define KEPT_BYTES_MIN (UINT64_C(64) << 10)
#define KEPT_PART 48u

/*
 * Maps the memory a second time. With an old size of 0, mremap(2) does that for
 * shared memory.
 */
static int show(struct petal_letter_pool *pool)
{
	void *shown = mremap(pool->memory, 0, pool->bytes, MREMAP_MAYMOVE);

	if (shown == MAP_FAILED)
		return -ENOMEM;
	pool->shown = shown;
	return mprotect(shown, pool->bytes, PROT_READ) < 0 ? -errno : 0;
}

static uint8_t *view_of(const struct petal_letter_pool *pool, uint8_t *memory)
{
	return (void *)((uintptr_t)memory + (uintptr_t)pool->shown -
			(uintptr_t)pool->memory);
}

static void unmap(const struct petal_letter_pool *pool, uint8_t *memory,
		  uint64_t bytes)
{
	if (pool->shown != pool->memory)
		munmap(view_of(pool, memory), bytes);
	munmap(memory, bytes);
}

int petal_letter_pool_open(uint64_t bytes, uint64_t share, bool twice,
			   struct petal_letter_pool *ret_pool)
{
	struct petal_letter_pool pool = { .bytes = bytes, .share = share };
	int kind = twice ? MAP_SHARED : MAP_PRIVATE, err;

	if (bytes == 0 || bytes % POOL_ALIGN != 0)
		return -EINVAL;
	pool.memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE,
			   kind | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	if (pool.memory == MAP_FAILED)
		return -ENOMEM;
	pool.shown = pool.memory;
	err = twice ? show(&pool) : 0;
	if (err < 0) {
		unmap(&pool, pool.memory, bytes);
		return err;
	}
	/*
	 * Thousands of waiting letters are spread over the whole pool. With
	 * small pages, it takes longer to find them than to read them. Without
	 * huge pages, this is only slower.
	 */
	madvise(pool.memory, bytes, MADV_HUGEPAGE);
	*ret_pool = pool;
	pthread_mutex_init(&ret_pool->lock, NULL);
	return 0;
}

void petal_letter_pool_close(struct petal_letter_pool *pool)
{
	pthread_mutex_destroy(&pool->lock);
	free(pool->pages);
#if defined(__SANITIZE_ADDRESS__)
	/* Other memory may get these addresses later. */
	ASAN_UNPOISON_MEMORY_REGION(pool->memory, pool->used);
#endif
	unmap(pool, pool->memory, pool->bytes);
	for (uint8_t *chunk; (chunk = pool->chunk) != NULL;) {
		memcpy(&pool->chunk, chunk, sizeof(pool->chunk));
#if defined(__SANITIZE_ADDRESS__)
		ASAN_UNPOISON_MEMORY_REGION(chunk, CHUNK_BYTES);
#endif
		unmap(pool, chunk, CHUNK_BYTES);
	}
}

/*
 * Gives a magazine to the pool. Its first letter has the link to the next
 * magazine in "from", and the number of letters in "request".
 */
static void shelve(struct petal_letter_pool *pool, unsigned size,
		   struct petal_letter_magazine *magazine)
{
	if (magazine->count == 0)
		return;
	magazine->first->from.word = (uintptr_t)pool->full[size];
	magazine->first->request = magazine->count;
	pool->full[size] = magazine->first;
	pool->free[size] += magazine->count;
	*magazine = (struct petal_letter_magazine){ 0 };
}

static struct petal_letter_magazine take_full(struct petal_letter_pool *pool,
					      unsigned size)
{
	struct petal_letter_magazine magazine = { .first = pool->full[size] };

	if (magazine.first != NULL) {
		magazine.count = magazine.first->request;
		pool->full[size] = (void *)(uintptr_t)magazine.first->from.word;
	}
	pool->free[size] -= magazine.count;
	if (pool->searched[size] > pool->free[size])
		pool->searched[size] = pool->free[size];
	return magazine;
}

static void repay(struct petal_letter_pool *pool, unsigned size)
{
	while (pool->owed[size] > 0 && pool->full[size] != NULL) {
		struct petal_letter_magazine magazine = take_full(pool, size);

		for (; magazine.count > 0 && pool->owed[size] > 0;
		     magazine.count--, pool->owed[size]--) {
			struct petal_letter *letter = magazine.first;

			magazine.first = letter->next;
			letter->next = pool->reserve[size];
			pool->reserve[size] = letter;
		}
		shelve(pool, size, &magazine);
	}
}

/* All letters have their read-only views at the same distance. Return: as mmap(2). */
static void *map_twice(const struct petal_letter_pool *pool)
{
	uintptr_t own = (uintptr_t)pool->memory, shown = (uintptr_t)pool->shown;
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
		   view_of(pool, chunk)) == MAP_FAILED ||
	    mprotect(view_of(pool, chunk), CHUNK_BYTES, PROT_READ) < 0) {
		munmap(span, gap + CHUNK_BYTES);
		return MAP_FAILED;
	}
	munmap(span + CHUNK_BYTES, gap - CHUNK_BYTES);
	return chunk;
}

static bool grow_reserve(struct petal_letter_pool *pool)
{
	uint8_t *chunk;

	if (pool->chunk_count == CHUNKS_MAX)
		return false;
	chunk = pool->shown != pool->memory
			? map_twice(pool)
			: mmap(NULL, CHUNK_BYTES, PROT_READ | PROT_WRITE,
			       MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (chunk == MAP_FAILED)
		return false;
	memcpy(chunk, &pool->chunk, sizeof(pool->chunk));
	pool->chunk = chunk;
	pool->chunk_count++;
	pool->chunk_left = CHUNK_BYTES - PETAL_LETTER_BYTES_MIN;
	return true;
}

static void *cut_reserve(struct petal_letter_pool *pool, uint64_t bytes)
{
	if (pool->chunk_left < bytes && !grow_reserve(pool))
		return NULL;
	pool->chunk_left -= bytes;
	return pool->chunk + CHUNK_BYTES - pool->chunk_left - bytes;
}

static uint64_t bytes_of(unsigned size)
{
	return (uint64_t)PETAL_LETTER_BYTES_MIN << size;
}

/* The least memory that can change its size: a page, or a longer letter. */
static uint64_t unit_of(unsigned size)
{
	return bytes_of(size) < PAGE_BYTES ? PAGE_BYTES : bytes_of(size);
}

/* NULL: the letter's memory keeps its size. */
static uint8_t *page_of(const struct petal_letter_pool *pool,
			const struct petal_letter *letter)
{
	uint64_t offset = (uintptr_t)letter - (uintptr_t)pool->memory;

	return offset >= pool->fixed && offset < pool->bytes
		       ? &pool->pages[offset / PAGE_BYTES]
		       : NULL;
}

/* Counts a free letter in its page. The last one makes the page vacant. */
static void count_free(struct petal_letter_pool *pool, unsigned size,
		       struct petal_letter *letter)
{
	uint8_t *page = page_of(pool, letter);
	uint64_t unit = unit_of(size);

	if (page == NULL || ++*page < unit / bytes_of(size) ||
	    pool->cut[size] < KEPT_BYTES_MIN + pool->share / KEPT_PART + unit)
		return;
	memset(page, VACANT, unit / PAGE_BYTES);
	pool->vacant += unit / PAGE_BYTES;
	pool->cut[size] -= unit;
}

/* Removes the letters of wholly free pages from the pool's magazines. */
static void reclaim_size(struct petal_letter_pool *pool, unsigned size)
{
	struct petal_letter *all = NULL, *letter;
	struct petal_letter_magazine magazine;

	while ((magazine = take_full(pool, size)).count > 0) {
		for (; magazine.count > 0; magazine.count--) {
			letter = magazine.first;
			magazine.first = letter->next;
			letter->next = all;
			all = letter;
			count_free(pool, size, letter);
		}
	}
	while ((letter = all) != NULL) {
		uint8_t *page = page_of(pool, letter);

		all = letter->next;
		if (page != NULL && *page == VACANT)
			continue;
		if (page != NULL)
			*page = 0;
		letter->next = magazine.first;
		magazine.first = letter;
		if (++magazine.count == petal_letter_magazine_count(size))
			shelve(pool, size, &magazine);
	}
	shelve(pool, size, &magazine);
	pool->searched[size] = pool->free[size];
}

/*
 * Reclaims the memory of one size. A search reads all its free letters, so it is repeated only when
 * they have grown by an eighth. Return: false: no size is worth a search.
 */
static bool reclaim(struct petal_letter_pool *pool)
{
	for (unsigned size = PETAL_LETTER_CLASSES; size-- > 0;) {
		if (pool->free[size] <=
		    pool->searched[size] + pool->searched[size] / 8)
			continue;
		if (pool->pages == NULL)
			pool->pages = calloc(pool->bytes / PAGE_BYTES, 1);
		if (pool->pages == NULL)
			return false;
		reclaim_size(pool, size);
		return true;
	}
	return false;
}

/* Takes vacant pages in a row: at least @unit bytes, and at most *@bytes, which it updates. */
static void *take_vacant(struct petal_letter_pool *pool, uint64_t unit,
			 uint64_t *bytes)
{
	uint64_t count = pool->bytes / PAGE_BYTES;

	if (pool->vacant * PAGE_BYTES < unit)
		return NULL;
	for (uint64_t seen = 0; seen < count + unit / PAGE_BYTES;) {
		uint64_t first = pool->cursor, run = 0;

		while (first + run < count && run * PAGE_BYTES < *bytes &&
		       pool->pages[first + run] == VACANT)
			run++;
		if (run * PAGE_BYTES >= unit) {
			*bytes = run * PAGE_BYTES / unit * unit;
			memset(&pool->pages[first], 0, *bytes / PAGE_BYTES);
			pool->vacant -= *bytes / PAGE_BYTES;
#if defined(__SANITIZE_ADDRESS__)
			ASAN_UNPOISON_MEMORY_REGION(
				pool->memory + first * PAGE_BYTES, *bytes);
#endif
			return pool->memory + first * PAGE_BYTES;
		}
		seen += run + 1;
		pool->cursor = first + run + 1 < count ? first + run + 1 : 0;
	}
	return NULL;
}

/* Finds memory for letters of a size: at most *@bytes, which it updates. */
static void *take_memory(struct petal_letter_pool *pool, unsigned size,
			 uint64_t *bytes)
{
	void *memory;

	if (pool->bytes - pool->used >= *bytes) {
		pool->used += *bytes;
		return pool->memory + pool->used - *bytes;
	}
	do
		memory = take_vacant(pool, unit_of(size), bytes);
	while (memory == NULL && reclaim(pool));
	return memory == NULL && pool->cut[size] == 0
		       ? cut_reserve(pool, *bytes)
		       : memory;
}

/*
 * Cuts new letters from the pool. It writes their heads, and touches nothing
 * else.
 */
static struct petal_letter_magazine cut(struct petal_letter_pool *pool,
					unsigned size)
{
	uint64_t bytes = petal_letter_magazine_count(size) * bytes_of(size);
	struct petal_letter_magazine magazine = { 0 };
	uint8_t *memory = pool->share - pool->cut[size] < bytes
				  ? NULL
				  : take_memory(pool, size, &bytes);

	if (memory == NULL)
		return magazine;
	pool->cut[size] += bytes;
	for (; bytes > 0; magazine.count++) {
		struct petal_letter *letter;

		bytes -= bytes_of(size);
		letter = (void *)(memory + bytes);
		letter->next = magazine.first;
		magazine.first = letter;
	}
	return magazine;
}

static struct petal_letter_magazine unshelve(struct petal_letter_pool *pool,
					     unsigned size)
{
	uint32_t lacking = petal_load(&pool->lacking, PETAL_RELAXED);
	struct petal_letter_magazine magazine;

	repay(pool, size);
	magazine = take_full(pool, size);
	if (magazine.first == NULL)
		magazine = cut(pool, size);
	lacking &= ~(1u << size);
	lacking |= (uint32_t)(magazine.count == 0) << size;
	petal_store(&pool->lacking, lacking, PETAL_RELAXED);
	return magazine;
}

bool petal_letter_refill(struct petal_letter_pool *pool,
			 struct petal_letter_shelf *shelf, unsigned size)
{
	struct petal_letter_magazine *spare = &shelf->spare[size];

	if (spare->count == 0) {
		pthread_mutex_lock(&pool->lock);
		*spare = unshelve(pool, size);
		pthread_mutex_unlock(&pool->lock);
		if (spare->count == 0)
			return false;
	}
	shelf->open[size] = *spare;
	*spare = (struct petal_letter_magazine){ 0 };
	return true;
}

void petal_letter_relieve(struct petal_letter_pool *pool,
			  struct petal_letter_shelf *shelf, unsigned size)
{
	struct petal_letter_magazine *spare = &shelf->spare[size];

	if (spare->count > 0) {
		pthread_mutex_lock(&pool->lock);
		shelve(pool, size, spare);
		pthread_mutex_unlock(&pool->lock);
	}
	*spare = shelf->open[size];
	shelf->open[size] = (struct petal_letter_magazine){ 0 };
}

void petal_letter_share(struct petal_letter_pool *pool,
			struct petal_letter_shelf *shelf)
{
	uint32_t lacking;

	pthread_mutex_lock(&pool->lock);
	lacking = petal_load(&pool->lacking, PETAL_RELAXED);
	for (; lacking != 0; lacking &= lacking - 1) {
		unsigned size = (unsigned)__builtin_ctz(lacking);

		shelve(pool, size, &shelf->open[size]);
		shelve(pool, size, &shelf->spare[size]);
	}
	pthread_mutex_unlock(&pool->lock);
}

static uint64_t owed_bytes(const struct petal_letter_pool *pool)
{
	uint64_t bytes = 0;

	for (unsigned size = 0; size < PETAL_LETTER_CLASSES; size++)
		bytes += pool->owed[size] * bytes_of(size);
	return bytes;
}

struct petal_letter *petal_letter_overdraw(struct petal_letter_pool *pool,
					   uint32_t length, uint64_t limit)
{
	unsigned size = petal_letter_size(length);
	struct petal_letter *letter;

	pthread_mutex_lock(&pool->lock);
	letter = pool->reserve[size];
	if (pool->owed[size] > 0 && owed_bytes(pool) >= limit)
		letter = NULL;
	else if (letter != NULL)
		pool->reserve[size] = letter->next;
	else
		letter = cut_reserve(pool, bytes_of(size));
	pool->owed[size] += letter != NULL;
	pthread_mutex_unlock(&pool->lock);
	if (letter != NULL)
		petal_letter_begin(letter, length);
	return letter;
}

uint64_t petal_letter_overdraft(struct petal_letter_pool *pool)
{
	uint64_t bytes;

	pthread_mutex_lock(&pool->lock);
	for (unsigned size = 0; size < PETAL_LETTER_CLASSES; size++)
		repay(pool, size);
	bytes = owed_bytes(pool);
	pthread_mutex_unlock(&pool->lock);
	return bytes;
}
