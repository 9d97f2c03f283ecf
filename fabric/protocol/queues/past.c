/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/protocol/queues/past.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define LEARN_NS UINT64_C(1000000000)
#define LEARNED_MAX 1024u

struct date {
	uint64_t lsn;
	uint64_t ns;
};

/* The sort needs the order in which the entries came. */
struct entry {
	struct petal_memo_tries tries;
	uint64_t number;
};

/* Returns a new entry at the end of a list; NULL: there is no memory. */
static void *append(struct petal_past *past, struct petal_past_list *list,
		    size_t size)
{
	if (list->count == list->room) {
		uint32_t room = list->room == 0 ? 16 : 2 * list->room;
		void *at = room == 0 ? NULL : realloc(list->at, room * size);

		past->is_short |= at == NULL;
		if (at == NULL)
			return NULL;
		list->at = at;
		list->room = room;
	}
	return (uint8_t *)list->at + list->count++ * size;
}

void petal_past_date(struct petal_past *past, uint64_t lsn, uint64_t ns)
{
	struct date *date = append(past, &past->dates, sizeof(*date));

	if (date != NULL)
		*date = (struct date){ lsn, ns };
}

static uint64_t stamp_of(const struct petal_stamps_range *range)
{
	return petal_load(&range->stamp, PETAL_RELAXED);
}

static void set_range(struct petal_stamps_range *range, uint64_t lsn,
		      uint64_t stamp)
{
	petal_store(&range->lsn, lsn, PETAL_RELAXED);
	petal_store(&range->stamp, stamp, PETAL_RELAXED);
}

static void add_range(struct petal_past *past, uint64_t lsn, uint64_t stamp)
{
	struct petal_stamps_range *range =
		append(past, &past->stamps, sizeof(*range));

	if (range != NULL)
		set_range(range, lsn, stamp);
}

void petal_past_stamp(struct petal_past *past, uint64_t lsn, uint64_t stamp)
{
	if (!past->has_stamp || past->stamp != stamp)
		add_range(past, lsn, stamp);
	past->has_stamp = true;
	past->stamp = stamp;
}

void petal_past_memo(struct petal_past *past, const struct petal_memo *memo,
		     uint32_t epoch)
{
	past->last = memo->head;
	past->last_epoch = epoch;
	for (unsigned n = 0; n < memo->head.tries_count; n++) {
		struct entry *entry =
			append(past, &past->tries, sizeof(*entry));

		if (entry == NULL)
			return;
		*entry = (struct entry){ memo->tries[n], past->tries.count };
	}
}

void petal_past_origin(struct petal_past *past, uint64_t lsn,
		       const struct petal_memo_date *origin, uint64_t first_lsn)
{
	uint64_t stamp = origin == NULL ? 0
					: origin->which % PETAL_MEMO_ONE_COPY;

	if (lsn != 0 && lsn < first_lsn)
		add_range(past, lsn, stamp > PETAL_STAMPS_MOST ? 0 : stamp);
	if (origin != NULL)
		petal_past_date(past, lsn, origin->accepted_ns);
}

static int compare(uint64_t a, uint64_t b)
{
	return (a > b) - (a < b);
}

/* Dates and ranges are pairs of numbers. */
static int compare_pairs(const void *a, const void *b)
{
	uint64_t x[2], y[2];

	memcpy(x, a, sizeof(x));
	memcpy(y, b, sizeof(y));
	return x[0] != y[0] ? compare(x[0], y[0]) : compare(x[1], y[1]);
}

static int compare_names(const void *a, const void *b)
{
	const struct petal_memo_tries *x = a, *y = b;

	if (x->lsn != y->lsn)
		return compare(x->lsn, y->lsn);
	return x->index != y->index ? compare(x->index, y->index)
				    : compare(x->queue, y->queue);
}

static int compare_tries(const void *a, const void *b)
{
	const struct entry *x = a, *y = b;
	int order = compare_names(a, b);

	return order != 0 ? order : compare(x->number, y->number);
}

static void sort(struct petal_past_list *list, size_t size,
		 int (*order)(const void *, const void *))
{
	if (list->count > 0)
		qsort(list->at, list->count, size, order);
}

/* A record was accepted no later than the records after it. */
static void end_dates(struct petal_past_list *list)
{
	struct date *dates = list->at;

	sort(list, sizeof(*dates), compare_pairs);
	for (uint32_t n = list->count; n-- > 1;) {
		if (dates[n].ns < dates[n - 1].ns)
			dates[n - 1].ns = dates[n].ns;
	}
}

/* Joins neighbours with one stamp. The first range begins with the ring. */
static void end_stamps(struct petal_past_list *list)
{
	struct petal_stamps_range *ranges = list->at;
	uint32_t count = 0;

	sort(list, sizeof(*ranges), compare_pairs);
	for (uint32_t n = 0; n < list->count; n++) {
		uint64_t lsn = petal_load(&ranges[n].lsn, PETAL_RELAXED);
		uint64_t stamp = stamp_of(&ranges[n]);

		if (count > 0 && stamp == stamp_of(&ranges[count - 1]))
			continue;
		set_range(&ranges[count], count == 0 ? 1 : lsn, stamp);
		count++;
	}
	list->count = count;
}

/* Keeps the last entry for each message. */
static void end_tries(struct petal_past_list *list)
{
	struct entry *tries = list->at;
	uint32_t count = 0;

	sort(list, sizeof(*tries), compare_tries);
	for (uint32_t n = 0; n < list->count; n++) {
		if (n + 1 < list->count &&
		    compare_names(&tries[n], &tries[n + 1]) == 0)
			continue;
		tries[count++] = tries[n];
	}
	list->count = count;
}

int petal_past_end(struct petal_past *past)
{
	const struct entry *at = past->tries.at;

	end_dates(&past->dates);
	past->ended_dates = past->dates.count;
	end_stamps(&past->stamps);
	end_tries(&past->tries);
	for (uint32_t n = 0; n < past->tries.count; n++) {
		if (at[n].tries.history.holder != 0 &&
		    at[n].tries.queue - 1 < PETAL_LOG_QUEUES_MAX)
			past->leases[at[n].tries.queue - 1].count++;
	}
	return past->is_short ? -ENOMEM : 0;
}

bool petal_past_accepted(const struct petal_past *past, uint64_t lsn,
			 uint64_t *ret_ns)
{
	const struct date *dates = past->dates.at;
	uint32_t from = 0, to = past->dates.count;

	while (from < to) {
		uint32_t middle = from + (to - from) / 2;

		if (dates[middle].lsn < lsn)
			from = middle + 1;
		else
			to = middle;
	}
	if (from == past->dates.count)
		return false;
	*ret_ns = dates[from].ns;
	return true;
}

void petal_past_learn(struct petal_past *past, uint64_t lsn, uint64_t ns)
{
	struct date *dates = past->dates.at;
	uint32_t at = 0;
	uint64_t known_ns;

	if (petal_past_accepted(past, lsn, &known_ns) &&
	    known_ns <= ns + LEARN_NS)
		return;
	/* Older messages were loaded long ago, and may look a little younger. */
	if (past->dates.count >= past->ended_dates + LEARNED_MAX)
		memmove(dates, dates + 1, --past->dates.count * sizeof(*dates));
	if (append(past, &past->dates, sizeof(*dates)) == NULL)
		return;
	dates = past->dates.at;
	while (at + 1 < past->dates.count && dates[at].lsn < lsn)
		at++;
	memmove(dates + at + 1, dates + at,
		(past->dates.count - 1 - at) * sizeof(*dates));
	dates[at] = (struct date){ lsn, ns };
}

const struct petal_memo_tries *petal_past_tries(const struct petal_past *past,
						uint32_t queue, uint64_t lsn,
						uint32_t index)
{
	const struct petal_memo_tries wanted = { .lsn = lsn,
						 .index = index,
						 .queue = queue };

	return past->tries.count == 0
		       ? NULL
		       : bsearch(&wanted, past->tries.at, past->tries.count,
				 sizeof(struct entry), compare_names);
}

void petal_past_pass(struct petal_past *past, uint32_t queue, uint64_t lsn,
		     uint32_t index)
{
	const struct petal_memo_tries name = { .lsn = lsn, .index = index };
	const struct entry *at = past->tries.at;
	uint32_t *count = &past->leases[queue - 1].count;
	uint32_t *next = &past->leases[queue - 1].next;

	for (; *count > 0 && compare_names(&at[*next], &name) < 0; ++*next)
		*count -= at[*next].tries.queue == queue &&
			  at[*next].tries.history.holder != 0;
}

void petal_past_forget_tries(struct petal_past *past)
{
	memset(past->leases, 0, sizeof(past->leases));
	free(past->tries.at);
	past->tries = (struct petal_past_list){ 0 };
}

void petal_past_close(struct petal_past *past)
{
	free(past->dates.at);
	free(past->stamps.at);
	free(past->tries.at);
	*past = (struct petal_past){ 0 };
}
