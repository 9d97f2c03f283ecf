/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/log/dedup.h"

#include <errno.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "shm/clock.h"
#include "shm/invariant.h"
#include "shm/mix.h"

/* A call's age lacks its time in the network, and was measured by another clock. */
#define TRANSIT_NS PETAL_S(2)
#define DRIFT_PART 16u

struct petal_dedup_entry {
	TAILQ_ENTRY(petal_dedup_entry) by_age, by_number;
	struct petal_dedup_producer *producer;
	struct petal_dedup_calls calls;
	struct petal_dedup_place place;
	uint64_t pos;
	int64_t ns;
};

/* A producer has at least one entry: the call that told its floor is not below that floor. */
struct petal_dedup_producer {
	struct petal_dedup_producer *next;
	TAILQ_HEAD(numbered, petal_dedup_entry) entries;
	uint64_t id;
	uint32_t floor;
};

static uint64_t end_of(const struct petal_dedup_entry *entry)
{
	return (uint64_t)entry->calls.number + entry->calls.more + 1;
}

static bool is_input(const struct petal_dedup_entry *entry)
{
	return (entry->place.index & PETAL_DEDUP_INPUT) != 0;
}

/* Returns the link that points to a producer, or the end of its chain. */
static struct petal_dedup_producer **link_of(const struct petal_dedup *dedup,
					     uint64_t id)
{
	struct petal_dedup_producer **link =
		&dedup->chains[petal_mix(id ^ dedup->seed) &
			       (dedup->chain_count - 1)];

	while (*link != NULL && (*link)->id != id)
		link = &(*link)->next;
	return link;
}

static struct petal_dedup_producer *producer_of(const struct petal_dedup *dedup,
						uint64_t id)
{
	return dedup->chain_count == 0 ? NULL : *link_of(dedup, id);
}

static bool grow(struct petal_dedup *dedup)
{
	struct petal_dedup_producer **old = dedup->chains, **chains, *one;
	uint64_t count = dedup->chain_count, more = count == 0 ? 16 : 2 * count;

	chains = calloc(more, sizeof(struct petal_dedup_producer *));
	if (chains == NULL)
		return false;
	dedup->chains = chains;
	dedup->chain_count = more;
	/* Clients choose their ids, so they must not know the hash. */
	randombytes_buf(&dedup->seed, sizeof(dedup->seed));
	for (uint64_t i = 0; i < count; i++) {
		while ((one = old[i]) != NULL) {
			old[i] = one->next;
			one->next = NULL;
			*link_of(dedup, one->id) = one;
		}
	}
	free(old);
	return true;
}

static struct petal_dedup_producer *claim_producer(struct petal_dedup *dedup,
						   uint64_t id)
{
	struct petal_dedup_producer *producer = producer_of(dedup, id);

	if (producer != NULL ||
	    (dedup->producer_count == dedup->chain_count && !grow(dedup)))
		return producer;
	producer = calloc(1, sizeof(*producer));
	if (producer == NULL)
		return NULL;
	producer->id = id;
	TAILQ_INIT(&producer->entries);
	*link_of(dedup, id) = producer;
	dedup->producer_count++;
	return producer;
}

static void free_entry(struct petal_dedup *dedup,
		       struct petal_dedup_entry *entry)
{
	TAILQ_REMOVE(&dedup->entries, entry, by_age);
	TAILQ_REMOVE(&entry->producer->entries, entry, by_number);
	dedup->count--;
	dedup->input_count -= is_input(entry);
	free(entry);
}

/* Also removes a producer with its last entry. Returns the next entry by age. */
static struct petal_dedup_entry *drop(struct petal_dedup *dedup,
				      struct petal_dedup_entry *entry)
{
	struct petal_dedup_entry *next = TAILQ_NEXT(entry, by_age);
	struct petal_dedup_producer *producer = entry->producer;

	free_entry(dedup, entry);
	if (TAILQ_EMPTY(&producer->entries)) {
		*link_of(dedup, producer->id) = producer->next;
		dedup->producer_count--;
		free(producer);
	}
	return next;
}

void petal_dedup_init(struct petal_dedup *dedup)
{
	*dedup = (struct petal_dedup){ .horizon_ns = INT64_MIN };
	TAILQ_INIT(&dedup->entries);
}

void petal_dedup_fini(struct petal_dedup *dedup)
{
	petal_dedup_forget_inputs(dedup, 0);
	petal_dedup_forget(dedup, 0, 0);
	free(dedup->chains);
	petal_dedup_init(dedup);
}

/* Returns the last entry that begins at or below @number, or NULL. */
static struct petal_dedup_entry *
entry_upto(const struct petal_dedup_producer *producer, uint32_t number)
{
	struct petal_dedup_entry *entry = TAILQ_FIRST(&producer->entries);

	if (entry == NULL || entry->calls.number > number)
		return NULL;
	entry = TAILQ_LAST(&producer->entries, numbered);
	while (entry->calls.number > number)
		entry = TAILQ_PREV(entry, numbered, by_number);
	return entry;
}

static bool may_have_forgotten(const struct petal_dedup *dedup, uint64_t age_ns)
{
	return age_ns != 0 && dedup->horizon_ns != INT64_MIN &&
	       petal_clock_after_ns(age_ns, age_ns / DRIFT_PART + TRANSIT_NS) >=
		       (uint64_t)(dedup->now_ns - dedup->horizon_ns);
}

int petal_dedup_find(const struct petal_dedup *dedup, uint64_t id,
		     uint32_t number, uint64_t age_ns,
		     struct petal_dedup_place *ret_place)
{
	const struct petal_dedup_producer *producer = producer_of(dedup, id);
	const struct petal_dedup_entry *entry =
		producer == NULL ? NULL : entry_upto(producer, number);

	if (entry != NULL && number < end_of(entry)) {
		*ret_place = entry->place;
		ret_place->index +=
			(number - entry->calls.number) * entry->calls.puts;
		return 0;
	}
	if (producer != NULL && number < producer->floor)
		return -EALREADY;
	/* A producer's highest entry is the last one to be forgotten. */
	if (entry != NULL && TAILQ_NEXT(entry, by_number) == NULL)
		return -ENOENT;
	return may_have_forgotten(dedup, age_ns) ? -ENODATA : -ENOENT;
}

bool petal_dedup_is_next(const struct petal_dedup *dedup,
			 const struct petal_dedup_calls *calls)
{
	const struct petal_dedup_producer *producer =
		producer_of(dedup, calls->producer);

	return producer == NULL ||
	       (calls->number >= producer->floor &&
		calls->number >=
			end_of(TAILQ_LAST(&producer->entries, numbered)));
}

static void raise_floor(struct petal_dedup *dedup,
			const struct petal_dedup_entry *by)
{
	struct petal_dedup_producer *producer = by->producer;
	struct petal_dedup_entry *entry = TAILQ_FIRST(&producer->entries),
				 *next;

	if (by->calls.behind == UINT16_MAX ||
	    by->calls.number <= (uint64_t)producer->floor + by->calls.behind)
		return;
	producer->floor = by->calls.number - by->calls.behind;
	for (; end_of(entry) <= producer->floor; entry = next) {
		next = TAILQ_NEXT(entry, by_number);
		free_entry(dedup, entry);
	}
}

static void insert(struct petal_dedup *dedup,
		   const struct petal_dedup_entry *content, bool is_oldest)
{
	struct petal_dedup_entry *entry = malloc(sizeof(*entry)), *before;
	struct petal_dedup_producer *producer =
		entry == NULL ? NULL
			      : claim_producer(dedup, content->calls.producer);

	if (producer == NULL) {
		free(entry);
		petal_dedup_forget(dedup, 0, 0);
		dedup->horizon_ns = dedup->now_ns;
		return;
	}
	*entry = *content;
	entry->producer = producer;
	before = entry_upto(producer, entry->calls.number);
	if (before == NULL)
		TAILQ_INSERT_HEAD(&producer->entries, entry, by_number);
	else
		TAILQ_INSERT_AFTER(&producer->entries, before, entry,
				   by_number);
	if (is_oldest)
		TAILQ_INSERT_HEAD(&dedup->entries, entry, by_age);
	else
		TAILQ_INSERT_TAIL(&dedup->entries, entry, by_age);
	dedup->count++;
	dedup->input_count += is_input(entry);
	raise_floor(dedup, entry);
	PETAL_INVARIANT("dedup.each_producer_has_an_entry",
			!TAILQ_EMPTY(&producer->entries) &&
				dedup->producer_count <= dedup->count);
}

/* A producer that makes one call at a time keeps its entry. Returns whether that was the case. */
static bool replace(struct petal_dedup *dedup,
		    const struct petal_dedup_entry *content)
{
	struct petal_dedup_producer *producer =
		producer_of(dedup, content->calls.producer);
	struct petal_dedup_entry *only =
		producer == NULL ? NULL : TAILQ_FIRST(&producer->entries);

	if (only == NULL || content->calls.behind != 0 ||
	    TAILQ_NEXT(only, by_number) != NULL ||
	    content->calls.number < end_of(only) || is_input(only) ||
	    is_input(content))
		return false;
	only->calls = content->calls;
	only->place = content->place;
	only->pos = content->pos;
	only->ns = content->ns;
	producer->floor = content->calls.number;
	TAILQ_REMOVE(&dedup->entries, only, by_age);
	TAILQ_INSERT_TAIL(&dedup->entries, only, by_age);
	return true;
}

void petal_dedup_add(struct petal_dedup *dedup,
		     const struct petal_dedup_calls *calls,
		     struct petal_dedup_place place, uint64_t pos)
{
	const struct petal_dedup_entry entry = {
		.calls = *calls,
		.place = place,
		.pos = pos,
		.ns = dedup->now_ns,
	};

	if (!replace(dedup, &entry))
		insert(dedup, &entry, false);
}

uint64_t petal_dedup_pos(const struct petal_dedup *dedup)
{
	return dedup->count == 0 ? UINT64_MAX
				 : TAILQ_FIRST(&dedup->entries)->pos;
}

struct petal_dedup_progress
petal_dedup_progress(const struct petal_dedup *dedup, uint64_t id)
{
	const struct petal_dedup_producer *producer = producer_of(dedup, id);
	const struct petal_dedup_entry *entry =
		producer == NULL ? NULL
				 : TAILQ_LAST(&producer->entries, numbered);

	if (entry == NULL || !is_input(entry))
		return (struct petal_dedup_progress){};
	return (struct petal_dedup_progress){
		entry->calls.number, entry->place.index & ~PETAL_DEDUP_INPUT
	};
}

void petal_dedup_forget_inputs(struct petal_dedup *dedup, uint64_t keep)
{
	struct petal_dedup_entry *entry = TAILQ_FIRST(&dedup->entries);

	while (entry != NULL && dedup->input_count > keep)
		entry = is_input(entry) ? drop(dedup, entry)
					: TAILQ_NEXT(entry, by_age);
}

/* The bursts of a few producers must not push the others out of the table. */
static bool is_spared(const struct petal_dedup *dedup,
		      const struct petal_dedup_entry *entry, uint64_t keep)
{
	if (is_input(entry))
		return true;
	return TAILQ_NEXT(entry, by_number) == NULL &&
	       (entry != TAILQ_FIRST(&entry->producer->entries) ||
		dedup->producer_count <= dedup->input_count + keep / 2);
}

/* Returns the first entry that it has spared, or NULL. */
static struct petal_dedup_entry *forget_from(struct petal_dedup *dedup,
					     struct petal_dedup_entry *entry,
					     uint64_t keep, uint64_t age_ns)
{
	struct petal_dedup_entry *spared = NULL;

	while (entry != NULL && dedup->count - dedup->input_count > keep &&
	       (uint64_t)(dedup->now_ns - entry->ns) >= age_ns) {
		if (is_spared(dedup, entry, keep)) {
			spared = spared != NULL ? spared : entry;
			entry = TAILQ_NEXT(entry, by_age);
			continue;
		}
		if (entry->ns > dedup->horizon_ns)
			dedup->horizon_ns = entry->ns;
		entry = drop(dedup, entry);
	}
	return spared;
}

/* The first pass may spare an entry only for the sake of lower ones, which it then forgets. */
void petal_dedup_forget(struct petal_dedup *dedup, uint64_t keep,
			uint64_t age_ns)
{
	struct petal_dedup_entry *spared =
		forget_from(dedup, TAILQ_FIRST(&dedup->entries), keep, age_ns);

	forget_from(dedup, spared, keep, age_ns);
}

/* Snapshots. */

static uint32_t age_ms(const struct petal_dedup *dedup, int64_t ns)
{
	uint64_t ms = (uint64_t)(dedup->now_ns - ns) / PETAL_MS(1);

	return ms < UINT32_MAX ? (uint32_t)ms : UINT32_MAX;
}

static int64_t time_of(const struct petal_dedup *dedup, uint32_t ms)
{
	return dedup->now_ns - (int64_t)PETAL_MS(ms);
}

void petal_dedup_write(struct petal_dedup *dedup, uint64_t lsn, uint64_t pos,
		       void *to)
{
	const struct petal_dedup_snapshot head = {
		.magic = PETAL_DEDUP_SNAPSHOT_MAGIC,
		.count = (uint32_t)dedup->count,
		.lsn = lsn,
		.horizon_ms = dedup->horizon_ns == INT64_MIN
				      ? UINT64_MAX
				      : age_ms(dedup, dedup->horizon_ns),
	};

	to = mempcpy(to, &head, sizeof(head));
	for (struct petal_dedup_entry *entry = TAILQ_FIRST(&dedup->entries);
	     entry != NULL; entry = TAILQ_NEXT(entry, by_age)) {
		const struct petal_dedup_copy copy = {
			.calls = entry->calls,
			.lsn = entry->place.lsn,
			.index = entry->place.index,
			.age_ms = age_ms(dedup, entry->ns),
		};

		to = mempcpy(to, &copy, sizeof(copy));
		entry->pos = pos;
	}
}

bool petal_dedup_read(struct petal_dedup *dedup, const void *bytes,
		      uint64_t length, uint64_t pos)
{
	struct petal_dedup_entry *later = TAILQ_FIRST(&dedup->entries);
	struct petal_dedup_snapshot head;
	struct petal_dedup_copy copy;

	if (length < sizeof(head))
		return false;
	memcpy(&head, bytes, sizeof(head));
	if (head.magic != PETAL_DEDUP_SNAPSHOT_MAGIC ||
	    petal_dedup_snapshot_bytes(head.count) > length)
		return false;
	while (later != NULL && later->place.lsn <= head.lsn)
		later = drop(dedup, later);
	/* These records were published before the snapshot, and accepted after it was made. */
	if (later != NULL)
		pos = later->pos;
	if (head.horizon_ms != UINT64_MAX)
		dedup->horizon_ns = time_of(dedup, (uint32_t)head.horizon_ms);
	for (uint32_t n = head.count; n-- > 0;) {
		struct petal_dedup_entry entry = { .pos = pos };

		memcpy(&copy,
		       (const uint8_t *)bytes + petal_dedup_snapshot_bytes(n),
		       sizeof(copy));
		entry.calls = copy.calls;
		entry.place =
			(struct petal_dedup_place){ copy.lsn, copy.index };
		entry.ns = time_of(dedup, copy.age_ms);
		insert(dedup, &entry, true);
	}
	return true;
}
