/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The indexes of the later shelf: see pack.h and gates.c. Each is a part of its pack, so it
 * is stored, repaired, backed up and deleted with it. A gate counts until the front passes it.
 *
 * A lookup visits each pack once for all of its keys, and skips those whose summary has none of
 * them (summaries.c). In the others, it reads the blocks at the places that the hashes
 * suggest. It reads all blocks to build a filter or a summary.
 *
 * It leaves out a pack that no member can read, and stalls the keys that its summary has. Without a
 * summary, the pack may have any key, so the whole lookup stalls.
 *
 * Rows change meanwhile, but a lookup visits them in the order of their ids, and a merge moves
 * messages only to a newer row. A message that spills meanwhile has its gate in memory.
 */
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/backlog/private.h"
#include "shm/mix.h"

/* A filter has at least 32 bits for each key, unless it would exceed SHELVES_FILTER_WORDS. */
#define WORD_KEYS 2u
/* The blocks before and after the place of a hash that one read gets. */
#define AROUND_BLOCKS 2u
#define ALL_BYTES (256u << 10)

/* Writing. */

static int compare(const void *a, const void *b)
{
	const struct petal_pack_gate *x = a, *y = b;

	if (x->key != y->key)
		return petal_mix(x->key) < petal_mix(y->key) ? -1 : 1;
	return (x->name > y->name) - (x->name < y->name);
}

/* Returns the number of the gates. */
static uint32_t list_gates(const struct petal_pack *pack,
			   struct petal_note *note,
			   struct petal_pack_gate *list)
{
	const struct petal_pack_entry *entry;
	uint32_t count = 0;

	for (uint32_t at = sizeof(struct petal_pack_head); at < pack->length;
	     at +=
	     (uint32_t)petal_pack_entry_bytes(entry->flags, entry->length)) {
		entry = (const void *)(pack->bytes + at);
		if (entry->key == 0)
			continue;
		list[count++] =
			(struct petal_pack_gate){ entry->key, entry->name,
						  shelves_order(note, entry),
						  at, 0 };
		note->indexed = MAX(note->indexed, entry->name);
	}
	qsort(list, count, sizeof(*list), compare);
	return count;
}

/* The pack has one user, so it may move. */
static bool append(struct petal_pack **pack, const struct petal_pack_gate *list,
		   uint32_t count)
{
	uint32_t blocks = howmany(count, PETAL_PACK_BLOCK_GATES);
	size_t length = (*pack)->length +
			blocks * sizeof(struct petal_pack_entry) +
			count * sizeof(*list);
	struct petal_pack *longer = realloc(*pack, sizeof(*longer) + length);
	struct petal_pack_head *head;
	uint8_t *to;

	if (longer == NULL)
		return false;
	head = (void *)longer->bytes;
	head->index = longer->length;
	head->blocks = blocks;
	to = longer->bytes + longer->length;
	for (uint32_t n = 0; n < count; n += PETAL_PACK_BLOCK_GATES) {
		const struct petal_pack_entry block = {
			.length = MIN(count - n, PETAL_PACK_BLOCK_GATES) *
				  (uint32_t)sizeof(*list),
			.flags = PETAL_PACK_BLOCK,
		};

		to = mempcpy(mempcpy(to, &block, sizeof(block)), list + n,
			     block.length);
	}
	longer->length = (uint32_t)length;
	*pack = longer;
	return true;
}

bool shelves_add_index(struct petal_pack **pack, struct petal_note *note)
{
	struct petal_pack_head *head = (void *)(*pack)->bytes;
	struct petal_pack_gate *list;
	uint32_t count;
	bool fits;

	if (note->kind != PETAL_SHELF_LATER)
		return true;
	note->indexed = head->index = head->blocks = 0;
	/* The queue gets no other message before the withdrawn ones. */
	if (petal_note_is_withdrawn(note))
		return true;
	list = malloc(note->count * sizeof(*list));
	if (list == NULL)
		return false;
	count = list_gates(*pack, note, list);
	fits = count == 0 || append(pack, list, count);
	note->bytes = (*pack)->length;
	free(list);
	return fits;
}

/* Filters. */

static bool has_index(const struct petal_note *note, unsigned i)
{
	return note->queue == i + 1 && petal_note_is_live(note) &&
	       petal_note_has_index(note);
}

uint64_t shelves_count_indexed(const struct petal_shelves *s, unsigned i)
{
	uint64_t count = 0;

	for (unsigned n = 0; n < s->row_count; n++) {
		const struct petal_note *note = &s->rows[n].note;

		if (has_index(note, i))
			count += MAX(note->count - note->taken_count, 1);
	}
	return count;
}

bool shelves_size_filter(struct shelves_filter *filter, uint64_t words)
{
	unsigned shift = (unsigned)__builtin_clzll(
		MIN(MAX(words, 2), SHELVES_FILTER_WORDS) - 1);

	*filter = (struct shelves_filter){
		.words = calloc(UINT64_C(1) << (64 - shift), sizeof(uint64_t)),
		.shift = shift,
	};
	return filter->words != NULL;
}

/* A filter cannot drop keys. It is built again when as many have been added as it had at first. */
bool shelves_open_filter(const struct petal_primary *p, unsigned i,
			 struct shelves_filter *ret_filter)
{
	uint64_t keys = 2 * shelves_count_indexed(p->retention.shelves, i) +
			shelves_pack_bytes(p) / sizeof(struct petal_pack_entry);

	if (!shelves_size_filter(ret_filter, keys / WORD_KEYS))
		return false;
	ret_filter->room = (int64_t)keys;
	return true;
}

static uint64_t bits_of(uint64_t hash)
{
	uint64_t bits = 0;

	for (unsigned n = 0; n < 4; n++)
		bits |= UINT64_C(1) << (hash >> 6 * n & 63);
	return bits;
}

void shelves_filter_add(struct shelves_filter *filter, uint64_t key)
{
	uint64_t hash = petal_mix(key);

	if (filter->words == NULL)
		return;
	filter->words[hash >> filter->shift] |= bits_of(hash);
	filter->room--;
}

static bool has_hash(const struct shelves_filter *filter, uint64_t hash)
{
	return filter->words == NULL ||
	       (~filter->words[hash >> filter->shift] & bits_of(hash)) == 0;
}

bool shelves_filter_has(const struct shelves_filter *filter, uint64_t key)
{
	return has_hash(filter, petal_mix(key));
}

/* Lookups. */

/* Moves a lookup to the next pack that still has messages. Returns its row, or NULL at the end. */
static struct shelves_row *find_pack(const struct petal_shelves *s, unsigned i,
				     struct shelves_lookup *lookup)
{
	struct petal_pack_name *name = &lookup->name;
	struct shelves_row *row = shelves_row(s, name->row);

	for (row = row != NULL ? row : s->rows; row < s->rows + s->row_count;
	     row++) {
		const struct petal_note *note = &row->note;

		if (note->row < name->row || !has_index(note, i))
			continue;
		if (note->row > name->row || note->first > name->number) {
			*name = (struct petal_pack_name){ note->row,
							  note->first, 0 };
			lookup->blocks = 0;
		}
		if (name->number < note->end)
			return row;
	}
	return NULL;
}

static bool reads_all(const struct shelves_lookup *lookup)
{
	return lookup->is_whole ||
	       lookup->sought_count * 4 * AROUND_BLOCKS >= lookup->blocks;
}

/* Chooses the first block to read for the next hash. */
static void seek(struct shelves_lookup *lookup)
{
	uint32_t guess;

	lookup->block = lookup->passed;
	if (lookup->next == lookup->sought_count || reads_all(lookup))
		return;
	guess = (uint32_t)((lookup->sought[lookup->next] >> 32) *
				   lookup->blocks >>
			   32);
	if (guess > lookup->passed + AROUND_BLOCKS)
		lookup->block = guess - AROUND_BLOCKS;
}

static void visit(struct petal_primary *p, const struct petal_note *note,
		  struct shelves_lookup *lookup,
		  const struct petal_pack_entry *block)
{
	const struct petal_pack_gate *gate =
		(const void *)petal_pack_payload(block);
	const struct petal_pack_gate *end =
		gate + block->length / sizeof(*gate);
	uint32_t front = lookup->name.number == note->first ? note->offset : 0;
	uint32_t next = lookup->next;

	/* Keys with many messages shift the others. */
	if (lookup->block > lookup->passed && gate < end &&
	    petal_mix(gate->key) >= lookup->sought[next]) {
		lookup->block -=
			MIN(lookup->block - lookup->passed, 2 * AROUND_BLOCKS);
		return;
	}
	for (; gate < end; gate++) {
		uint64_t hash = petal_mix(gate->key);

		while (next < lookup->sought_count &&
		       lookup->sought[next] < hash)
			next++;
		shelves_filter_add(&lookup->summary.filter, gate->key);
		if (gate->offset < front)
			continue;
		shelves_filter_add(&lookup->filter, gate->key);
		if (next < lookup->sought_count && lookup->sought[next] == hash)
			shelves_found_gate(p, note->queue - 1, gate);
	}
	lookup->passed = ++lookup->block;
	if (next == lookup->next)
		return;
	lookup->next = next;
	seek(lookup);
}

/* @summary: lookup->summary, if the pack has none yet */
static void begin_pack(struct shelves_lookup *lookup,
		       const struct shelves_summary *summary)
{
	bool is_new = summary == &lookup->summary;

	lookup->index = summary->index;
	lookup->blocks = summary->blocks;
	lookup->is_whole = is_new || summary->lost_ns != 0 ||
			   lookup->filter.words != NULL;
	lookup->passed = lookup->next = lookup->sought_count = 0;
	for (uint32_t n = 0; n < lookup->count; n++) {
		if (is_new || has_hash(&summary->filter, lookup->hashes[n]))
			lookup->sought[lookup->sought_count++] =
				lookup->hashes[n];
	}
	seek(lookup);
}

/* Returns whether the lookup has finished its pack. @summary may be NULL. */
static bool search_pack(struct petal_primary *p, const struct petal_note *note,
			struct shelves_lookup *lookup,
			const struct shelves_summary *summary,
			struct shelves_tries *tries)
{
	unsigned reader = SHELVES_LOOKUP_READER + note->queue - 1;
	const struct petal_pack_entry *block;
	const struct petal_pack_head *head;

	if (lookup->blocks == 0) {
		/* A front may have passed the last pack before its summary was complete. */
		free(lookup->summary.filter.words);
		lookup->summary.filter.words = NULL;
		if (summary == NULL) {
			head = shelves_head(p, reader, tries, lookup->name);
			if (head == NULL)
				return false;
			shelves_open_summary(head, &lookup->summary);
			summary = &lookup->summary;
		}
		begin_pack(lookup, summary);
	}
	while (lookup->passed < lookup->blocks &&
	       (lookup->next < lookup->sought_count || lookup->is_whole)) {
		block = shelves_entry(
			p, reader, tries, lookup->name,
			lookup->index + lookup->block * PETAL_PACK_BLOCK_BYTES,
			reads_all(lookup) ? ALL_BYTES
					  : (2 * AROUND_BLOCKS + 1) *
						    PETAL_PACK_BLOCK_BYTES,
			&head);
		if (block == NULL)
			return false;
		visit(p, note, lookup, block);
	}
	return true;
}

/* The next step gives the queue the messages that have only waited for their turn. */
static void stall(struct petal_primary *p, struct shelves_lookup *lookup)
{
	if (lookup->stalled_ns != 0)
		return;
	lookup->stalled_ns = p->queues.memos.now_ns;
	shelves_wake(p, p->queues.memos.now_ns);
}

/* Returns whether the lookup goes on without its pack, which can be read nowhere. */
static bool leave_out(struct petal_primary *p, struct shelves_row *row,
		      struct shelves_summary *summary,
		      const struct shelves_tries *tries)
{
	struct shelves_queue *q =
		&p->retention.shelves->queues[row->note.queue - 1];
	struct shelves_lookup *lookup = &q->lookup;

	/* A merge writes a new index, or else moves the lost pack to the front. */
	row->is_torn = true;
	p->retention.shelves->merged_pos = 0;
	/* It waits for a try, but not for the pause after it. */
	if (summary == NULL || q->filter.words == NULL ||
	    p->queues.memos.now_ns >= tries->again_ns) {
		stall(p, lookup);
		return false;
	}
	if (summary->lost_ns == 0)
		summary->lost_ns = p->queues.memos.now_ns;
	lookup->lost_ns = summary->lost_ns;
	shelves_stall_keys(q, &summary->filter);
	/* A new filter would lack these keys, so the old one has to last longer. */
	if (lookup->filter.words != NULL)
		q->filter.room = lookup->filter.room / 4 + 1;
	free(lookup->filter.words);
	lookup->filter.words = NULL;
	return true;
}

bool shelves_look_up(struct petal_primary *p, unsigned i)
{
	struct shelves_queue *q = &p->retention.shelves->queues[i];
	struct shelves_lookup *lookup = &q->lookup;
	struct shelves_row *row;

	while ((row = find_pack(p->retention.shelves, i, lookup)) != NULL) {
		struct shelves_summary *summary =
			shelves_summary(&q->summaries, lookup->name);
		struct shelves_tries *tries = &row->tries;

		if (lookup->name.number != row->note.first)
			tries = summary != NULL ? &summary->tries
						: &row->inner_tries;
		if (!search_pack(p, &row->note, lookup, summary, tries)) {
			if (tries->failures < 2 ||
			    !leave_out(p, row, summary, tries))
				return false;
		} else if (summary != NULL) {
			summary->lost_ns = 0;
		} else if (lookup->summary.filter.words != NULL) {
			shelves_add_summary(&q->summaries, lookup->summary);
			lookup->summary.filter.words = NULL;
		}
		lookup->stalled_ns = 0;
		lookup->name.number++;
		lookup->blocks = 0;
	}
	return true;
}
