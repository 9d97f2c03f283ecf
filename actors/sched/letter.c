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
#include <string.h>
#include <sys/mman.h>

#define POOL_ALIGN (UINT64_C(1) << 20)
/* The reserve grows in chunks, each of which begins with a link to the one before. */
#define CHUNK_BYTES POOL_ALIGN
#define CHUNKS_MAX 512u /* enough for the rings of all gates */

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
 * Cuts new letters from the pool. It writes their heads, and touches nothing
 * else.
 */
static struct petal_letter *cut(struct petal_letter_pool *pool, unsigned size)
{
	uint64_t letter_bytes = (uint64_t)PETAL_LETTER_BYTES_MIN << size;
	uint32_t count = petal_letter_magazine_count(size);
	uint64_t bytes = count * letter_bytes;
	struct petal_letter *first = NULL;

	if (pool->bytes - pool->used < bytes ||
	    pool->share - pool->cut[size] < bytes)
		return NULL;
	for (uint32_t i = count; i-- > 0;) {
		struct petal_letter *letter =
			(void *)(pool->memory + pool->used + i * letter_bytes);

		letter->next = first;
		first = letter;
	}
	pool->used += bytes;
	pool->cut[size] += bytes;
	return first;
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

static struct petal_letter_magazine unshelve(struct petal_letter_pool *pool,
					     unsigned size)
{
	uint32_t lacking = petal_load(&pool->lacking, PETAL_RELAXED);
	struct petal_letter_magazine magazine;

	repay(pool, size);
	magazine = take_full(pool, size);
	if (magazine.first == NULL) {
		magazine.first = cut(pool, size);
		if (magazine.first != NULL)
			magazine.count = petal_letter_magazine_count(size);
	}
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

struct petal_letter *petal_letter_overdraw(struct petal_letter_pool *pool,
					   uint32_t length)
{
	unsigned size = petal_letter_size(length);
	uint64_t bytes = (uint64_t)PETAL_LETTER_BYTES_MIN << size;
	struct petal_letter *letter;

	pthread_mutex_lock(&pool->lock);
	letter = pool->reserve[size];
	if (letter != NULL) {
		pool->reserve[size] = letter->next;
	} else if (pool->chunk_left >= bytes || grow_reserve(pool)) {
		letter = (void *)(pool->chunk + CHUNK_BYTES - pool->chunk_left);
		pool->chunk_left -= bytes;
	}
	pool->owed[size] += letter != NULL;
	pthread_mutex_unlock(&pool->lock);
	if (letter != NULL)
		petal_letter_begin(letter, length);
	return letter;
}

uint64_t petal_letter_overdraft(struct petal_letter_pool *pool)
{
	uint64_t bytes = 0;

	pthread_mutex_lock(&pool->lock);
	for (unsigned size = 0; size < PETAL_LETTER_CLASSES; size++) {
		repay(pool, size);
		bytes += (uint64_t)pool->owed[size] * PETAL_LETTER_BYTES_MIN
			 << size;
	}
	pthread_mutex_unlock(&pool->lock);
	return bytes;
}
