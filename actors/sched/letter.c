/* SPDX-License-Identifier: Apache-2.0 */
/* The magazines of a pool, and its limits. All static functions need the pool's lock. */
#include "actors/sched/letter.h"

/* Full magazines of one size have at most this part of its share. Further letters go back. */
#define CACHED_PART 48u

int petal_letter_pool_open(uint64_t bytes, uint64_t share, bool twice,
			   struct petal_letter_pool *ret_pool)
{
	struct petal_slabs slabs;
	int err = petal_slabs_open(bytes, twice, &slabs);

	if (err < 0)
		return err;
	*ret_pool =
		(struct petal_letter_pool){ .slabs = slabs, .share = share };
	pthread_mutex_init(&ret_pool->lock, NULL);
	return 0;
}

void petal_letter_pool_close(struct petal_letter_pool *pool)
{
	pthread_mutex_destroy(&pool->lock);
	petal_slabs_close(&pool->slabs);
	sched_debts_close(&pool->debts);
}

static int64_t bytes_of(unsigned size)
{
	return (int64_t)PETAL_LETTER_BYTES_MIN << size;
}

/* The bytes that a size may still hand out. Negative: it is overdrawn. */
static int64_t room_of(const struct petal_letter_pool *pool, unsigned size)
{
	uint64_t limit = pool->quota[size] < pool->share ? pool->quota[size]
							 : pool->share;

	return (int64_t)limit - pool->out[size];
}

static void set_lacking(struct petal_letter_pool *pool, unsigned size,
			bool is_lacking)
{
	if (petal_letter_lacks(pool, size) == is_lacking)
		return;
	petal_store(&pool->lacking,
		    petal_load(&pool->lacking, PETAL_RELAXED) ^ 1u << size,
		    PETAL_RELAXED);
	sched_debts_clear(&pool->debts, size);
}

/* Gives a letter back to its slab. A vacant slab takes its part of the quota along. */
static void settle(struct petal_letter_pool *pool, unsigned size,
		   struct petal_letter *letter)
{
	petal_slabs_give(&pool->slabs, size, letter);
	pool->out[size] -= bytes_of(size);
	if (pool->quota[size] > pool->slabs.count[size] * PETAL_SLAB_BYTES) {
		pool->quota[size] -= PETAL_SLAB_BYTES;
		pool->quotas -= PETAL_SLAB_BYTES;
	}
	if (!petal_letter_lacks(pool, size))
		return;
	if (room_of(pool, size) > 0 || pool->out[size] == 0)
		set_lacking(pool, size, false);
	else if (room_of(pool, size) == 0)
		sched_debts_clear(&pool->debts, size);
	else
		sched_debts_repay(&pool->debts, letter);
}

static void settle_all(struct petal_letter_pool *pool, unsigned size,
		       struct petal_letter_magazine magazine)
{
	for (; magazine.count > 0; magazine.count--) {
		struct petal_letter *letter = magazine.first;

		magazine.first = letter->next;
		settle(pool, size, letter);
	}
}

/*
 * Gives a magazine to the pool. Its first letter has the link to the next
 * magazine in "from", and the number of letters in "request".
 */
static void shelve(struct petal_letter_pool *pool, unsigned size,
		   struct petal_letter_magazine *magazine)
{
	if (petal_letter_lacks(pool, size) ||
	    pool->cached[size] > pool->share / CACHED_PART) {
		settle_all(pool, size, *magazine);
	} else if (magazine->count > 0) {
		magazine->first->from.word = (uintptr_t)pool->full[size];
		magazine->first->request = magazine->count;
		pool->full[size] = magazine->first;
		pool->cached[size] +=
			magazine->count * (uint64_t)bytes_of(size);
	}
	*magazine = (struct petal_letter_magazine){ 0 };
}

static struct petal_letter_magazine take_full(struct petal_letter_pool *pool,
					      unsigned size)
{
	struct petal_letter_magazine magazine = { .first = pool->full[size] };

	if (magazine.first != NULL) {
		magazine.count = magazine.first->request;
		pool->full[size] = (void *)(uintptr_t)magazine.first->from.word;
		pool->cached[size] -= magazine.count * (uint64_t)bytes_of(size);
	}
	return magazine;
}

/* Takes back the free letters of all sizes, and asks the threads for theirs. */
static void reclaim(struct petal_letter_pool *pool)
{
	petal_add(&pool->reclaims, 1, PETAL_RELAXED);
	for (unsigned size = 0; size < PETAL_LETTER_CLASSES; size++)
		while (pool->full[size] != NULL)
			settle_all(pool, size, take_full(pool, size));
}

static bool raise_quota(struct petal_letter_pool *pool, unsigned size)
{
	if (pool->quota[size] >= pool->share)
		return false;
	if (pool->quotas >= pool->slabs.bytes)
		reclaim(pool);
	if (pool->quotas >= pool->slabs.bytes && pool->quota[size] > 0)
		return false;
	pool->quota[size] += PETAL_SLAB_BYTES;
	pool->quotas += PETAL_SLAB_BYTES;
	return true;
}

static struct petal_letter_magazine fill(struct petal_letter_pool *pool,
					 unsigned size)
{
	struct petal_letter_magazine magazine = { 0 };
	struct petal_letter **last = &magazine.first;
	int64_t room;

	while (room_of(pool, size) <= 0 && raise_quota(pool, size))
		continue;
	for (room = room_of(pool, size);
	     room > 0 && magazine.count < petal_letter_magazine_count(size) &&
	     (*last = petal_slabs_take(&pool->slabs, size)) != NULL;
	     room -= bytes_of(size)) {
		last = &(*last)->next;
		magazine.count++;
	}
	*last = NULL;
	pool->out[size] += magazine.count * bytes_of(size);
	set_lacking(pool, size, magazine.count == 0);
	return magazine;
}

static void clear(struct petal_letter_pool *pool,
		  struct petal_letter_shelf *shelf, unsigned size)
{
	shelve(pool, size, &shelf->open[size]);
	shelve(pool, size, &shelf->spare[size]);
}

static struct petal_letter_magazine unshelve(struct petal_letter_pool *pool,
					     struct petal_letter_shelf *shelf,
					     unsigned size)
{
	struct petal_letter_magazine magazine = take_full(pool, size);

	if (magazine.count == 0)
		magazine = fill(pool, size);
	if (magazine.count > 0 || pool->quota[size] >= pool->share)
		return magazine;
	/* The caller's own letters of other sizes may keep a slab from being vacant. */
	for (unsigned other = 0; other < PETAL_LETTER_CLASSES; other++)
		clear(pool, shelf, other);
	return fill(pool, size);
}

bool petal_letter_refill(struct petal_letter_pool *pool,
			 struct petal_letter_shelf *shelf, unsigned size)
{
	struct petal_letter_magazine *spare = &shelf->spare[size];

	if (spare->count == 0) {
		pthread_mutex_lock(&pool->lock);
		*spare = unshelve(pool, shelf, size);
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

void petal_letter_repay(struct petal_letter_pool *pool, unsigned size,
			struct petal_letter *letter)
{
	pthread_mutex_lock(&pool->lock);
	settle(pool, size, letter);
	pthread_mutex_unlock(&pool->lock);
}

void petal_letter_share(struct petal_letter_pool *pool,
			struct petal_letter_shelf *shelf)
{
	uint32_t reclaims = petal_load(&pool->reclaims, PETAL_RELAXED);

	if (shelf->reclaims == reclaims &&
	    petal_load(&pool->lacking, PETAL_RELAXED) == 0)
		return;
	pthread_mutex_lock(&pool->lock);
	for (unsigned size = 0; size < PETAL_LETTER_CLASSES; size++)
		if (shelf->reclaims != reclaims ||
		    petal_letter_lacks(pool, size))
			clear(pool, shelf, size);
	pthread_mutex_unlock(&pool->lock);
	shelf->reclaims = reclaims;
}

static uint64_t overdraft_of(const struct petal_letter_pool *pool)
{
	uint64_t bytes = 0;

	for (unsigned size = 0; size < PETAL_LETTER_CLASSES; size++)
		if (room_of(pool, size) < 0)
			bytes += (uint64_t)-room_of(pool, size);
	return bytes > pool->debts.bytes ? bytes - pool->debts.bytes : 0;
}

static struct petal_letter *take_beyond(struct petal_letter_pool *pool,
					uint32_t length)
{
	unsigned size = petal_letter_size(length);
	struct petal_letter *letter = petal_slabs_take(&pool->slabs, size);

	if (letter == NULL)
		return NULL;
	pool->out[size] += bytes_of(size);
	/* Another thread may have made room since the caller was refused. */
	while (pool->full[size] != NULL)
		settle_all(pool, size, take_full(pool, size));
	set_lacking(pool, size, room_of(pool, size) < 0);
	petal_letter_begin(letter, length);
	return letter;
}

struct petal_letter *petal_letter_overdraw(struct petal_letter_pool *pool,
					   uint32_t length, uint64_t limit)
{
	struct petal_letter *letter = NULL;

	pthread_mutex_lock(&pool->lock);
	if (overdraft_of(pool) < limit)
		letter = take_beyond(pool, length);
	pthread_mutex_unlock(&pool->lock);
	return letter;
}

struct petal_letter *petal_letter_borrow(struct petal_letter_pool *pool,
					 uint32_t length, const void *sender,
					 struct sched_debt debt)
{
	struct petal_letter *letter = NULL;

	debt.size = petal_letter_size(length);
	pthread_mutex_lock(&pool->lock);
	if (sched_debts_allow(&pool->debts, sender, &debt))
		letter = take_beyond(pool, length);
	debt.letter = letter;
	if (letter != NULL && petal_letter_lacks(pool, debt.size))
		sched_debts_add(&pool->debts, &debt);
	pthread_mutex_unlock(&pool->lock);
	return letter;
}

void sched_pass_debt(struct petal_letter_pool *pool,
		     const struct petal_letter *letter, const void *receiver)
{
	pthread_mutex_lock(&pool->lock);
	sched_debts_pass(&pool->debts, letter, receiver);
	pthread_mutex_unlock(&pool->lock);
}

void sched_wait_with_debts(struct petal_letter_pool *pool, const void *sender,
			   const void *receiver)
{
	if (petal_load(&pool->lacking, PETAL_RELAXED) == 0)
		return;
	pthread_mutex_lock(&pool->lock);
	sched_debts_wait(&pool->debts, sender, receiver);
	pthread_mutex_unlock(&pool->lock);
}

uint64_t petal_letter_overdraft(struct petal_letter_pool *pool)
{
	uint64_t bytes;

	pthread_mutex_lock(&pool->lock);
	bytes = overdraft_of(pool);
	pthread_mutex_unlock(&pool->lock);
	return bytes;
}
