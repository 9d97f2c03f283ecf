/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A summary has the place of an index in its pack, and a Bloom filter of its keys.
 * A lookup (index.c) reads only the packs whose filter has one of its keys.
 *
 * A name has one content, so a summary is never outdated. It is only a cache: the primary makes it
 * when it writes the pack, and a lookup makes those that are missing.
 *
 * All filters of a queue share SHELVES_FILTER_WORDS. Beyond that, the one with the most bits per
 * key is folded in half. It keeps its keys, and matches more others.
 */
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/backlog/private.h"

static uint64_t words_of(const struct shelves_summary *summary)
{
	return UINT64_C(1) << (64 - summary->filter.shift);
}

/* Returns the place of the first summary from @name on. */
static uint32_t find(const struct shelves_summaries *all,
		     struct petal_pack_name name)
{
	uint32_t from = 0, to = all->count;

	while (from < to) {
		uint32_t middle = from + (to - from) / 2;
		struct petal_pack_name other = all->at[middle].name;

		if (other.row != name.row ? other.row < name.row
					  : other.number < name.number)
			from = middle + 1;
		else
			to = middle;
	}
	return from;
}

struct shelves_summary *shelves_summary(const struct shelves_summaries *all,
					struct petal_pack_name name)
{
	uint32_t at = find(all, name);

	return at < all->count && petal_pack_is(all->at[at].name, name)
		       ? &all->at[at]
		       : NULL;
}

/* Returns false if all filters have their least size. */
static bool fold_one(struct shelves_summaries *all)
{
	struct shelves_summary *best = NULL;
	uint64_t *words, half;

	for (uint32_t n = 0; n < all->count; n++) {
		struct shelves_summary *one = &all->at[n];

		if (words_of(one) > 2 &&
		    (best == NULL || words_of(one) * best->blocks >
					     words_of(best) * one->blocks))
			best = one;
	}
	if (best == NULL)
		return false;
	half = words_of(best) / 2;
	words = best->filter.words;
	for (uint64_t n = 0; n < half; n++)
		words[n] = words[2 * n] | words[2 * n + 1];
	words = realloc(best->filter.words, half * sizeof(*words));
	if (words != NULL)
		best->filter.words = words;
	best->filter.shift++;
	all->words -= half;
	return true;
}

static void drop(struct shelves_summaries *all, struct shelves_summary *summary)
{
	all->words -= words_of(summary);
	free(summary->filter.words);
}

void shelves_add_summary(struct shelves_summaries *all,
			 struct shelves_summary summary)
{
	struct shelves_summary *to = shelves_summary(all, summary.name);
	uint32_t at = find(all, summary.name);

	if (to != NULL) {
		drop(all, to);
	} else {
		to = realloc(all->at, (all->count + 1) * sizeof(*to));
		if (to == NULL) {
			free(summary.filter.words);
			return;
		}
		all->at = to;
		memmove(to + at + 1, to + at,
			(all->count++ - at) * sizeof(*to));
	}
	all->at[at] = summary;
	all->words += words_of(&summary);
	while (all->words > SHELVES_FILTER_WORDS && fold_one(all))
		continue;
}

void shelves_prune_summaries(struct petal_shelves *s, unsigned i)
{
	struct shelves_summaries *all = &s->queues[i].summaries;
	const struct shelves_row *held = shelves_held_row(s);
	uint32_t left = 0;

	for (uint32_t n = 0; n < all->count; n++) {
		struct petal_pack_name name = all->at[n].name;
		const struct shelves_row *row = shelves_row(s, name.row);

		if (row != NULL ? name.number >= row->note.first
				: held != NULL && held->note.row == name.row)
			all->at[left++] = all->at[n];
		else
			drop(all, &all->at[n]);
	}
	all->count = left;
}

void shelves_close_summaries(struct shelves_summaries *all)
{
	for (uint32_t n = 0; n < all->count; n++)
		drop(all, &all->at[n]);
	free(all->at);
	*all = (struct shelves_summaries){ 0 };
}

bool shelves_open_summary(const struct petal_pack_head *head,
			  struct shelves_summary *ret_summary)
{
	*ret_summary = (struct shelves_summary){ .name = head->name,
						 .index = head->index,
						 .blocks = head->blocks };
	/* Each key gets at least 16 bits. */
	return shelves_size_filter(&ret_summary->filter,
				   (uint64_t)head->blocks *
					   PETAL_PACK_BLOCK_GATES / 4);
}

void shelves_summarize(struct petal_shelves *s, const struct petal_note *note,
		       const struct petal_pack *pack)
{
	const struct petal_pack_head *head = (const void *)pack->bytes;
	struct shelves_summary summary;

	if (note->kind != PETAL_SHELF_LATER || head->blocks == 0 ||
	    !shelves_open_summary(head, &summary))
		return;
	for (uint32_t n = 0; n < head->blocks; n++) {
		const struct petal_pack_entry *block =
			(const void *)(pack->bytes + head->index +
				       (size_t)n * PETAL_PACK_BLOCK_BYTES);
		const struct petal_pack_gate *gates =
			(const void *)petal_pack_payload(block);

		for (uint32_t at = 0; at < block->length / sizeof(*gates); at++)
			shelves_filter_add(&summary.filter, gates[at].key);
	}
	shelves_prune_summaries(s, note->queue - 1);
	shelves_add_summary(&s->queues[note->queue - 1].summaries, summary);
}
