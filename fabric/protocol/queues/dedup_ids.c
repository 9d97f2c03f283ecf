/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/protocol/queues/dedup_ids.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <sodium.h>

#include "shm/clock.h"
#include "shm/invariant.h"

/* A copy knows the age of an id to this part of the age limit. */
#define RUNS 512u

/*
 * A caller could choose ids that all fall into one place of a table whose hash
 * is known. Then each look-up would take as long as all before it. So the table
 * has other numbers: a permutation of the ids by secret keys. It does not
 * change which ids are known.
 *
 * Source: Luby and Rackoff, "How to Construct Pseudorandom Permutations from Pseudorandom
 * Functions", 1988, with the hash of Dietzfelbinger, "Universal Hashing and k-wise
 * Independent Random Variables via Integer Arithmetic without Primes", 1996.
 */
static uint64_t permute(const struct petal_known *known, uint64_t id)
{
	uint32_t left = (uint32_t)(id >> 32), right = (uint32_t)id;

	for (unsigned i = 0; i < PETAL_KNOWN_ROUNDS; i++) {
		const uint64_t *key = known->keys[i];
		uint32_t next = left ^
				(uint32_t)((key[0] * right + key[1]) >> 32);

		left = right;
		right = next;
	}
	return (uint64_t)left << 32 | right;
}

/* Undoes permute(). */
static uint64_t restore(const struct petal_known *known, uint64_t permuted)
{
	uint32_t left = (uint32_t)(permuted >> 32), right = (uint32_t)permuted;

	for (unsigned i = PETAL_KNOWN_ROUNDS; i-- > 0;) {
		const uint64_t *key = known->keys[i];
		uint32_t last = right ^
				(uint32_t)((key[0] * left + key[1]) >> 32);

		right = left;
		left = last;
	}
	return (uint64_t)left << 32 | right;
}

struct petal_known *petal_known_open_for(uint32_t count, uint64_t for_ns)
{
	uint32_t answer_bytes = (for_ns == 0 ? 1 : 2) * sizeof(uint64_t);
	uint64_t bytes = petal_seen_bytes(count, answer_bytes);
	struct petal_known *known =
		calloc(1, offsetof(struct petal_known, seen) + bytes);

	if (known == NULL)
		return NULL;
	known->for_ns = for_ns;
	known->stride = (count + PETAL_KNOWN_MARKS - 1) / PETAL_KNOWN_MARKS;
	randombytes_buf(known->keys, sizeof(known->keys));
	/* petal_seen_init() would touch all pages of the table. */
	known->seen.count = count;
	known->seen.answer_bytes = answer_bytes;
	known->seen.places =
		(uint32_t)((bytes - sizeof(known->seen) -
			    count * (sizeof(uint64_t) + answer_bytes)) /
			   sizeof(uint32_t));
	return known;
}

static uint64_t first_of(const struct petal_known *known)
{
	return known->seen.added - known->seen.known;
}

/* actors/seen.h has the layout. The answer of an id is its digest, and then its time. */
static uint64_t *id_at(const struct petal_known *known, uint64_t number)
{
	return (uint64_t *)(uintptr_t)(&known->seen + 1) +
	       number % known->seen.count;
}

static uint64_t *digest_at(const struct petal_known *known, uint64_t number)
{
	return id_at(known, 0) + known->seen.count +
	       number % known->seen.count *
		       (known->seen.answer_bytes / sizeof(uint64_t));
}

static uint64_t *time_at(const struct petal_known *known, uint64_t number)
{
	return digest_at(known, number) + 1;
}

void petal_known_age(struct petal_known *known, uint64_t now_ns)
{
	if (known->for_ns == 0)
		return;
	known->now_ns = now_ns;
	for (uint64_t n = first_of(known);
	     known->has_undated && n < known->seen.added; n++) {
		if (*time_at(known, n) > now_ns)
			*time_at(known, n) = now_ns;
	}
	known->has_undated = false;
	while (known->seen.known > 0 &&
	       *time_at(known, first_of(known)) + known->for_ns <= now_ns)
		petal_seen_forget(&known->seen);
}

/*
 * Ids are numbered in the order in which they come. The known ones may begin
 * and end in the middle of a stride, so there is one mark more.
 */
static uint64_t *mark_of(struct petal_known *known, uint64_t number)
{
	return &known->marks[number / known->stride % (PETAL_KNOWN_MARKS + 1)];
}

static int add(struct petal_known *known, uint64_t id, uint64_t pos)
{
	uint64_t number = known->seen.added;
	uint32_t before = known->seen.known;
	bool is_first = before == 0;
	int err = petal_seen_add(&known->seen, permute(known, id),
				 (const uint64_t[]){ 0, known->now_ns });

	PETAL_INVARIANT("known.forgets_only_when_full",
			err != 0 || known->seen.known > before ||
				before == known->seen.count);
	if (err == 0 && (is_first || number % known->stride == 0 ||
			 pos < *mark_of(known, number)))
		*mark_of(known, number) = pos;
	return err;
}

bool petal_known_add(struct petal_known *known, uint64_t id, uint64_t pos)
{
	bool is_new = add(known, id, pos) == 0;

	known->dropped += !is_new;
	return is_new;
}

void petal_known_set_digest(struct petal_known *known, uint64_t digest)
{
	*digest_at(known, known->seen.added - 1) = digest;
}

const uint64_t *petal_known_digest(const struct petal_known *known, uint64_t id)
{
	return petal_seen_find(&known->seen, permute(known, id));
}

void petal_known_recall(struct petal_known *known, uint64_t id, uint64_t pos)
{
	while (add(known, id, pos) < 0)
		petal_seen_forget(&known->seen);
}

/* Returns the first number of the stride with the lowest mark. There must be an id. */
static uint64_t lowest_of(struct petal_known *known)
{
	uint64_t first = first_of(known), stride = known->stride,
		 lowest = first;

	if (first >= known->sorted)
		return first;
	if (known->lowest <= first / stride) {
		for (uint64_t n = first - first % stride + stride;
		     n < known->seen.added; n += stride) {
			if (*mark_of(known, n) < *mark_of(known, lowest))
				lowest = n;
		}
		known->lowest = lowest / stride + 1;
	}
	lowest = (known->lowest - 1) * stride;
	return lowest < first ? first : lowest;
}

void petal_known_forget(struct petal_known *known)
{
	petal_seen_forget(&known->seen);
	known->early++;
}

uint64_t petal_known_trim(struct petal_known *known, uint64_t least_pos)
{
	while (known->seen.known > 0) {
		uint64_t pos = *mark_of(known, lowest_of(known));

		if (pos >= least_pos)
			return pos;
		petal_known_forget(known);
	}
	return UINT64_MAX;
}

void petal_known_clear(struct petal_known *known)
{
	while (known->seen.known > 0)
		petal_seen_forget(&known->seen);
}

void petal_known_recalled(struct petal_known *known)
{
	known->sorted = known->seen.added;
	known->lowest = 0;
	known->has_undated = true;
}

struct petal_known_range petal_known_oldest(struct petal_known *known,
					    uint64_t most)
{
	uint64_t from = lowest_of(known), stride = known->stride;
	uint64_t to =
		(from + (most > stride ? most : stride)) / stride * stride;

	return (struct petal_known_range){ from, to < known->seen.added
							 ? to
							 : known->seen.added };
}

/* Returns where a run ends. Its ids get the time of the last one, so none ends too early. */
static uint64_t end_of_run(const struct petal_known *known, uint64_t from,
			   uint64_t to, uint64_t *ret_ns)
{
	uint64_t end = from;

	if (known->for_ns == 0)
		return to;
	*ret_ns = *time_at(known, from);
	while (++end < to && *time_at(known, end) >= *ret_ns &&
	       *time_at(known, end) - *time_at(known, from) <=
		       known->for_ns / RUNS)
		*ret_ns = *time_at(known, end);
	return end;
}

uint32_t petal_known_write(const struct petal_known *known,
			   struct petal_known_range range, uint64_t now_ns,
			   uint8_t *to)
{
	size_t words = 0;

	while (range.from < range.to) {
		uint64_t ns = now_ns;
		uint64_t end = end_of_run(known, range.from, range.to, &ns);
		const struct petal_known_run run = {
			(uint32_t)(end - range.from),
			ns < now_ns ? (uint32_t)((now_ns - ns) / PETAL_MS(1))
				    : 0,
		};

		if (to != NULL)
			memcpy(to + 8 * words, &run, sizeof(run));
		for (uint32_t n = 0; to != NULL && n < run.count; n++) {
			uint64_t id =
				restore(known, *id_at(known, range.from + n));

			memcpy(to + 8 * (words + 1 + n), &id, sizeof(id));
		}
		words += 1 + run.count;
		range.from = end;
	}
	return (uint32_t)words;
}

void petal_known_write_digests(const struct petal_known *known,
			       struct petal_known_range range, uint8_t *to)
{
	const struct petal_known_digests head = {
		PETAL_KNOWN_DIGESTS_MAGIC, (uint32_t)(range.to - range.from)
	};

	to = mempcpy(to, &head, sizeof(head));
	for (uint64_t n = range.from; n < range.to; n++)
		to = mempcpy(to, digest_at(known, n), sizeof(uint64_t));
}

void petal_known_copied(struct petal_known *known,
			struct petal_known_range range, uint64_t pos)
{
	for (uint64_t n = range.from - range.from % known->stride; n < range.to;
	     n += known->stride)
		*mark_of(known, n) = pos;
	known->sorted = known->seen.added;
	known->lowest = 0;
}
