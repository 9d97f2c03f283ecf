/* SPDX-License-Identifier: Apache-2.0 */

/*
 * Decides when a pass runs, plans it, and commits it: see bases.h. Nothing here touches the disk.
 *
 * A table never changes. A plan is the next table, and the list of batches that have to be copied
 * to make it true. While a pass runs, the journal's "oldest" stands still, so these batches stay.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/journal/private.h"
#include "shm/invariant.h"

/* A pass ends after so much, because the journal frees nothing meanwhile. */
#define PASS_BYTES (UINT64_C(8) << 20)
#define PASS_MOVES 1024u
/* The free space beyond the reserves. It has room for the longest batch. */
#define SPARE_BYTES (UINT64_C(32) << 20)
/* On a disk that is nearly full, the file grows by so much at each look. */
#define STEP_BYTES (UINT64_C(4) << 20)

/* One ring's base, as a plan changes it. */
struct draft {
	const struct base_chunk *kept;
	uint32_t kept_count;
	uint32_t index; /* in the new table */
	uint64_t end;
	uint64_t last_sequence;
};

struct plan {
	struct draft *drafts; /* by the index of the ring */
	uint64_t base_count;
	uint64_t chunk_count;
	uint64_t free_count;
	uint64_t next_free;
	bool drops;
};

static uint64_t chunks_of(uint64_t bytes)
{
	return (bytes + BASE_CHUNK - 1) / BASE_CHUNK;
}

static bool is_free(const struct petal_journal *journal, uint64_t number)
{
	return journal->bases.free_from[number] <= journal->durable_sequence;
}

static void mark_chunks(struct journal_bases *bases, uint64_t free_from)
{
	uint64_t parts = base_table_chunks(bases->root.bytes);

	if (!bases->table)
		return;
	for (uint32_t i = 0; i < bases->table->chunk_count; i++)
		bases->free_from[base_chunks(bases->table)[i].number] =
			free_from;
	for (uint64_t i = 0; i < parts; i++)
		bases->free_from[bases->table_chunks[i]] = free_from;
	bases->stats.used_bytes =
		(bases->table->chunk_count + parts) * BASE_CHUNK;
}

int petal_journal_bases_adopt(struct petal_journal *journal,
			      struct base_table *table, uint32_t *table_chunks,
			      struct base_root root)
{
	struct journal_bases *bases = &journal->bases;
	struct base_table *old = bases->table;
	int err = 0;

	/* The next header is the first one that names the new table. */
	mark_chunks(bases, journal->next_sequence);
	free(bases->table_chunks);
	bases->table = table;
	bases->table_chunks = table_chunks;
	bases->root = root;
	mark_chunks(bases, BASE_IN_USE);
	/* A ring may be known only by its old base, so it gets the new one first. */
	for (uint32_t i = 0; !err && i < table->base_count; i++) {
		struct journal_ring *ring =
			petal_journal_ring_add(journal, table->bases[i].ring);

		if (ring)
			ring->base = &table->bases[i];
		else
			err = -ENOSPC;
	}
	for (unsigned int i = 0; i < journal->rings_used; i++) {
		struct journal_ring *ring = &journal->rings[i];

		if ((uintptr_t)ring->base - (uintptr_t)table >= root.bytes)
			ring->base = NULL;
	}
	free(old);
	return err;
}

int petal_journal_bases_size(struct petal_journal *journal, uint64_t bytes)
{
	struct journal_bases *bases = &journal->bases;
	uint64_t count = min_u64(bytes / BASE_CHUNK, UINT32_MAX);

	if (count > bases->chunk_count) {
		uint64_t *larger =
			reallocarray(bases->free_from, count, sizeof(*larger));

		if (!larger)
			return -ENOMEM;
		memset(larger + bases->chunk_count, 0,
		       (count - bases->chunk_count) * sizeof(*larger));
		bases->free_from = larger;
	}
	bases->chunk_count = count;
	bases->stats.file_bytes = count * BASE_CHUNK;
	return 0;
}

/* Planning. */

/* The number of chunks at the beginning of a ring's base that nobody needs. */
static uint32_t count_unneeded(const struct petal_journal *journal,
			       const struct journal_ring *ring)
{
	const struct base_chunk *chunks =
		base_chunks(journal->bases.table) + ring->base->first;
	uint32_t count = 0;

	if (ring->base->last_sequence < ring->freed_below)
		return ring->base->count;
	while (count < ring->base->count &&
	       chunks[count].to_pos <= ring->trim_pos)
		count++;
	return count;
}

static void plan_drops(const struct petal_journal *journal, struct plan *plan)
{
	for (unsigned int i = 0; i < journal->rings_used; i++) {
		const struct base *base = journal->rings[i].base;
		uint32_t gone;

		if (!base)
			continue;
		gone = count_unneeded(journal, &journal->rings[i]);
		plan->drops |= gone > 0;
		if (gone == base->count)
			continue;
		plan->drafts[i] = (struct draft){
			.kept = base_chunks(journal->bases.table) +
				base->first + gone,
			.kept_count = base->count - gone,
			.end = base->end - gone * BASE_CHUNK,
			.last_sequence = base->last_sequence,
		};
		plan->base_count++;
		plan->chunk_count += base->count - gone;
	}
}

/* Returns false if the file has no room for the batch. */
static bool plan_move(struct plan *plan, struct base_pass *pass,
		      const struct journal_entry *entry)
{
	struct draft *draft = &plan->drafts[entry->ring];
	uint64_t end = draft->end + sizeof(struct base_batch) + entry->length;
	uint64_t more = chunks_of(end) - chunks_of(draft->end);
	uint64_t parts = base_table_chunks(base_table_bytes(
		plan->base_count + 1, plan->chunk_count + more));

	/* The table after this one needs room, too, or no chunk could be freed again. */
	if (more + 2 * parts > plan->free_count)
		return false;
	pass->moves[pass->move_count++] = (struct base_move){
		.sequence = entry->sequence,
		.prev_sequence = draft->last_sequence,
		.offset = entry->offset,
		.at = draft->end,
		.to_pos = entry->to_pos,
		.length = entry->length,
		.ring = entry->ring,
	};
	pass->moved_bytes += entry->length;
	plan->base_count += draft->end == 0;
	plan->chunk_count += more;
	plan->free_count -= more;
	draft->end = end;
	draft->last_sequence = entry->sequence;
	return true;
}

/* Whether the batches from @index on take at least so many eighths of the file or of the table. */
static bool takes(const struct petal_journal *journal, uint64_t index,
		  unsigned int eighths)
{
	return journal->end - index >= journal->entries_max / 8 * eighths ||
	       petal_journal_bytes_from(journal, index) >=
		       journal_area_bytes(journal) / 8 * eighths;
}

static bool is_crowded(const struct petal_journal *journal)
{
	return journal->oldest < journal->reported &&
	       (journal->bases.is_short || takes(journal, journal->oldest, 4));
}

/* Returns the index of the first batch that stays in the journal. */
static uint64_t plan_moves(struct petal_journal *journal, struct plan *plan)
{
	struct base_pass *pass = &journal->bases.pass;
	uint64_t most = PASS_BYTES + 4 * (uint64_t)journal->bases.root.bytes;
	uint64_t i = journal->oldest;

	if (!is_crowded(journal))
		return i;
	for (; i < journal->reported; i++) {
		const struct journal_entry *entry =
			journal_entry_at(journal, i);

		/* Behind a batch that stays, no batch of the same ring may be missing. */
		if (entry->ring == RING_NONE ||
		    (plan->drafts[entry->ring].end == 0 &&
		     journal_entry_is_given_up(journal, entry)))
			continue;
		if (pass->move_count == PASS_MOVES ||
		    pass->moved_bytes >= most ||
		    (!journal->bases.is_short && !takes(journal, i, 3)) ||
		    !plan_move(plan, pass, entry))
			break;
	}
	return i;
}

static uint32_t take_chunk(const struct petal_journal *journal,
			   struct plan *plan)
{
	while (plan->next_free < journal->bases.chunk_count &&
	       !is_free(journal, plan->next_free))
		plan->next_free++;
	PETAL_INVARIANT("bases.writes_only_allocated",
			plan->next_free < journal->bases.chunk_count);
	return (uint32_t)plan->next_free++;
}

static void table_add_base(const struct petal_journal *journal,
			   struct plan *plan, struct base_table *table,
			   unsigned int ring, uint32_t index)
{
	struct draft *draft = &plan->drafts[ring];
	struct base_chunk *chunks = base_chunks(table) + table->chunk_count;

	draft->index = index;
	table->bases[index] = (struct base){
		.ring = journal->rings[ring].id,
		.last_sequence = draft->last_sequence,
		.end = draft->end,
		.first = table->chunk_count,
		.count = (uint32_t)chunks_of(draft->end),
	};
	for (uint32_t i = 0; i < table->bases[index].count; i++)
		chunks[i] =
			i < draft->kept_count
				? draft->kept[i]
				: (struct base_chunk){
					  .number = take_chunk(journal, plan),
					  .start = BASE_NO_START,
				  };
	table->chunk_count += table->bases[index].count;
}

static void table_add_move(struct base_table *table,
			   const struct base_move *move)
{
	struct base_chunk *chunks =
		base_chunks(table) + table->bases[move->base].first;
	uint64_t end = move->at + sizeof(struct base_batch) + move->length;
	uint64_t i = move->at / BASE_CHUNK;

	if (chunks[i].start == BASE_NO_START)
		chunks[i].start = (uint32_t)(move->at % BASE_CHUNK);
	for (; i < chunks_of(end); i++) {
		if (move->to_pos > chunks[i].to_pos)
			chunks[i].to_pos = move->to_pos;
	}
}

/* Whether a move begins in a free chunk, or behind the last byte of its ring's present base. */
static bool begins_in_free_space(const struct petal_journal *journal,
				 const struct base_move *move)
{
	struct base_table *table = journal->bases.pass.table;
	const struct base *old = journal->rings[move->ring].base;
	uint32_t number = base_chunks(table)[table->bases[move->base].first +
					     move->at / BASE_CHUNK]
				  .number;

	return is_free(journal, number) ||
	       (old &&
		number == base_chunks(journal->bases.table)[old->first +
							    old->count - 1]
				  .number &&
		move->at % BASE_CHUNK > (old->end - 1) % BASE_CHUNK);
}

static bool plan_table(struct petal_journal *journal, struct plan *plan)
{
	struct base_pass *pass = &journal->bases.pass;
	uint64_t bytes = base_table_bytes(plan->base_count, plan->chunk_count);
	uint64_t parts = plan->base_count ? base_table_chunks(bytes) : 0;
	uint32_t index = 0;

	pass->table = calloc(1, bytes);
	pass->table_chunks = calloc(parts + 1, sizeof(uint32_t));
	if (!pass->table || !pass->table_chunks || parts > plan->free_count ||
	    bytes > UINT32_MAX)
		return false;
	pass->table->base_count = (uint32_t)plan->base_count;
	for (unsigned int i = 0; i < journal->rings_used; i++) {
		if (plan->drafts[i].end)
			table_add_base(journal, plan, pass->table, i, index++);
	}
	for (unsigned int i = 0; i < pass->move_count; i++) {
		pass->moves[i].base =
			(uint16_t)plan->drafts[pass->moves[i].ring].index;
		table_add_move(pass->table, &pass->moves[i]);
		PETAL_INVARIANT("bases.pass_changes_no_needed_byte",
				begins_in_free_space(journal, &pass->moves[i]));
	}
	for (uint64_t i = 0; i < parts; i++)
		pass->table_chunks[i] = take_chunk(journal, plan);
	if (parts)
		pass->root = (struct base_root){
			.chunk = pass->table_chunks[0],
			.bytes = (uint32_t)bytes,
			.twin = pass->table_chunks[parts / 2],
		};
	return true;
}

static void pass_free(struct base_pass *pass)
{
	free(pass->table);
	free(pass->table_chunks);
	free(pass->moves);
	petal_journal_reader_free(pass->reader);
	*pass = (struct base_pass){ 0 };
}

/* Returns false if a pass would change nothing. */
static bool plan_pass(struct petal_journal *journal)
{
	struct base_pass *pass = &journal->bases.pass;
	struct plan plan = { .drafts = calloc(journal->rings_used + 1,
					      sizeof(struct draft)) };
	bool is_planned = false;
	uint64_t stays;

	pass->moves = calloc(PASS_MOVES, sizeof(*pass->moves));
	pass->reader = petal_journal_reader_alloc(journal);
	if (plan.drafts && pass->moves && pass->reader) {
		for (uint64_t i = 0; i < journal->bases.chunk_count; i++)
			plan.free_count += is_free(journal, i);
		plan_drops(journal, &plan);
		stays = plan_moves(journal, &plan);
		pass->below =
			stays < journal->end
				? journal_entry_at(journal, stays)->sequence
				: journal->next_sequence;
		is_planned = (plan.drops || journal->bases.is_torn ||
			      stays > journal->oldest) &&
			     plan_table(journal, &plan);
	}
	free(plan.drafts);
	if (!is_planned)
		pass_free(pass);
	return is_planned;
}

/* The size of the file. */

/* The size with which the next pass finds room. */
static uint64_t least_bytes(const struct petal_journal *journal)
{
	return journal->bases.stats.used_bytes +
	       (2 * base_table_chunks(journal->bases.root.bytes) + 4) *
		       BASE_CHUNK +
	       min_u64(SPARE_BYTES, journal_area_bytes(journal));
}

static uint64_t wanted_bytes(const struct petal_journal *journal,
			     uint64_t offer_bytes)
{
	uint64_t used = journal->bases.stats.used_bytes,
		 grown = used + used / 4;
	uint64_t reserve = journal->bases.reserve_bytes + offer_bytes;

	if (!journal->rings_used && !reserve)
		return 0;
	return least_bytes(journal) - used +
	       (reserve > grown ? reserve : grown);
}

static bool lacks(const struct petal_journal *journal, uint64_t offer_bytes)
{
	return wanted_bytes(journal, offer_bytes) >
	       journal->bases.stats.file_bytes;
}

/* An offer waits until the reserve is whole. A part of the reserve is better than none. */
static bool plan_growth(struct petal_journal *journal)
{
	struct journal_bases *bases = &journal->bases;
	bool is_offer = !lacks(journal, 0);
	uint64_t wanted =
		wanted_bytes(journal, is_offer ? bases->offer_bytes : 0);
	uint64_t ample =
		4 * (bases->stats.used_bytes + journal_area_bytes(journal));
	const uint64_t sizes[BASE_SIZES] = {
		wanted + wanted / 16,
		wanted,
		is_offer || ample > wanted ? 0 : ample,
		is_offer ? 0 : least_bytes(journal),
		is_offer ? 0
			 : min_u64(least_bytes(journal),
				   bases->stats.file_bytes + STEP_BYTES),
	};

	if (is_offer)
		bases->stats.lacking_bytes = 0;
	if (wanted <= bases->stats.file_bytes || bases->refusal)
		return false;
	for (unsigned int i = 0; i < BASE_SIZES; i++) {
		if (sizes[i] > bases->stats.file_bytes)
			bases->pass.sizes[i] = chunks_of(sizes[i]) * BASE_CHUNK;
	}
	return true;
}

/*
 * A plan takes the lowest free chunks, so the end of the file becomes free in time. The file then
 * has at most one and a half times the wanted size.
 */
static bool plan_shrinking(struct petal_journal *journal)
{
	struct journal_bases *bases = &journal->bases;
	uint64_t wanted =
		chunks_of(wanted_bytes(journal, bases->offer_bytes)) * 9 / 8;
	uint64_t count = bases->chunk_count;

	while (count > wanted && is_free(journal, count - 1))
		count--;
	if (!wanted || count >= bases->chunk_count / 4 * 3)
		return false;
	bases->pass.sizes[0] = count * BASE_CHUNK;
	petal_journal_bases_size(journal, bases->pass.sizes[0]);
	return true;
}

/* Starting and ending a pass. */

static void resizing_end(struct petal_journal *journal)
{
	struct journal_bases *bases = &journal->bases;
	const struct base_pass *pass = &bases->pass;
	int err = pass->file_bytes
			  ? petal_journal_bases_size(journal, pass->file_bytes)
			  : 0;

	if (!err && pass->file_bytes < pass->sizes[1])
		err = pass->status;
	/* The offer for which the pass began may be withdrawn by now. */
	if (pass->sizes[1] <
	    wanted_bytes(journal, bases->offer_bytes) + BASE_CHUNK)
		bases->refusal = err;
	bases->stats.lacking_bytes =
		bases->refusal && lacks(journal, 0)
			? wanted_bytes(journal, 0) - bases->stats.file_bytes
			: 0;
}

static void moving_end(struct petal_journal *journal)
{
	struct journal_bases *bases = &journal->bases;
	struct base_pass *pass = &bases->pass;

	if (pass->status) {
		journal->frozen = true;
		journal->frozen_status = pass->status;
		return;
	}
	/* The table has only rings that are known, so this cannot fail. */
	petal_journal_bases_adopt(journal, pass->table, pass->table_chunks,
				  pass->root);
	pass->table = NULL;
	pass->table_chunks = NULL;
	for (unsigned int i = 0; i < pass->move_count; i++) {
		const struct base_move *move = &pass->moves[i];
		struct journal_ring *ring = &journal->rings[move->ring];

		ring->is_lost |= move->is_damaged &&
				 move->sequence >= ring->freed_below;
	}
	bases->is_torn = false;
	bases->moved_below = pass->below;
	bases->stats.moved_bytes += pass->moved_bytes;
	petal_journal_oldest_advance(journal);
	bases->is_note_due = true;
}

static void scrubbing_end(struct petal_journal *journal)
{
	struct journal_bases *bases = &journal->bases;

	if (bases->pass.status != -EBADMSG)
		return;
	bases->is_torn |= !bases->scrub.ring;
	for (unsigned int i = 0; i < journal->rings_used; i++) {
		struct journal_ring *ring = &journal->rings[i];

		ring->is_lost |= ring->base && ring->id == bases->scrub.ring &&
				 ring->base->last_sequence >= ring->freed_below;
	}
}

static void pass_end(struct petal_journal *journal)
{
	struct journal_bases *bases = &journal->bases;

	bases->is_passing = false;
	bases->stuck = 0;
	if (bases->pass.table && journal_is_no_room(bases->pass.status)) {
		bases->stuck = journal->durable + 1;
		pass_free(&bases->pass);
		return;
	}
	if (bases->is_awaited)
		journal->ended_bytes += bases->pass.moved_bytes + BLOCK;
	bases->is_awaited = false;
	if (bases->pass.is_scrub)
		scrubbing_end(journal);
	else if (!bases->pass.table)
		resizing_end(journal);
	else if (!journal->frozen)
		moving_end(journal);
	pass_free(&bases->pass);
}

static bool plan_next(struct petal_journal *journal)
{
	struct journal_bases *bases = &journal->bases;

	if (plan_growth(journal))
		return true;
	if (journal->oldest == journal->reported)
		bases->is_short = false;
	if ((!bases->is_stale && !is_crowded(journal)) ||
	    bases->stuck == journal->durable + 1)
		return false;
	bases->stuck = journal->durable + 1;
	if (!plan_pass(journal))
		return false;
	bases->is_stale = bases->is_short = false;
	return true;
}

static bool may_start(const struct petal_journal *journal)
{
	return journal->bases.is_enabled && !journal->bases.is_passing &&
	       journal->ready && !journal->frozen && !journal->bases.is_missing;
}

static void pass_start(struct petal_journal *journal)
{
	journal->bases.is_passing = true;
	petal_journal_pool_start(journal);
}

void petal_journal_bases_step(struct petal_journal *journal)
{
	if (journal->bases.is_passing &&
	    petal_journal_pool_ended(journal, false))
		pass_end(journal);
	/* The last free block is only for a note that frees more. */
	if (journal->bases.is_note_due && !journal->frozen && !journal->stalled)
		petal_journal_note_submit(
			journal,
			petal_journal_reclaimable_bytes(journal) < 2 * BLOCK);
	if (may_start(journal) && plan_next(journal))
		pass_start(journal);
}

static bool plan_scrub(struct journal_bases *bases)
{
	if (bases->scrub.rest_looks)
		bases->scrub.rest_looks--;
	bases->pass.is_scrub = bases->root.bytes && !bases->scrub.rest_looks;
	return bases->pass.is_scrub;
}

void petal_journal_bases_look(struct petal_journal *journal)
{
	struct journal_bases *bases = &journal->bases;

	petal_journal_slots_retry(journal);
	bases->is_stale = bases->is_torn;
	bases->refusal = 0;
	bases->stuck = 0;
	for (unsigned int i = 0; i < journal->rings_used; i++)
		bases->is_stale |= journal->rings[i].base &&
				   count_unneeded(journal, &journal->rings[i]);
	if (may_start(journal) &&
	    (plan_next(journal) || plan_shrinking(journal) ||
	     plan_scrub(bases)))
		pass_start(journal);
}

/* Each log begins and ends within a chunk. */
uint64_t petal_journal_bases_ring_bytes(uint64_t data_bytes)
{
	return data_bytes ? 2 * (data_bytes + 2 * BASE_CHUNK) : 0;
}

void petal_journal_bases_reserve(struct petal_journal *journal, uint64_t bytes,
				 uint64_t offer_bytes)
{
	struct journal_bases *bases = &journal->bases;

	if (bytes == bases->reserve_bytes && offer_bytes == bases->offer_bytes)
		return;
	bases->reserve_bytes = bytes;
	bases->offer_bytes = offer_bytes;
	bases->refusal = 0;
	if (may_start(journal) && plan_growth(journal))
		pass_start(journal);
}

uint64_t petal_journal_bases_lost(const struct petal_journal *journal,
				  uint64_t after)
{
	uint64_t least = 0;

	for (unsigned int i = 0; i < journal->rings_used; i++) {
		const struct journal_ring *ring = &journal->rings[i];

		if (ring->is_lost && ring->id > after &&
		    (!least || ring->id < least))
			least = ring->id;
	}
	return least;
}

void petal_journal_bases_enable(struct petal_journal *journal)
{
	journal->bases.is_enabled = true;
	journal->bases.scrub.rest_looks = BASE_SCRUB_LOOKS;
}

bool petal_journal_bases_are_marked(const struct petal_journal *journal)
{
	return journal->superblock.version == SUPERBLOCK_BASES_VERSION;
}

void petal_journal_bases_stats(const struct petal_journal *journal,
			       struct petal_journal_bases_stats *ret_stats)
{
	const struct journal_bases *bases = &journal->bases;

	*ret_stats = bases->stats;
	if (!bases->is_enabled || journal->frozen)
		ret_stats->offer_status = -EROFS;
	else if (lacks(journal, bases->offer_bytes))
		ret_stats->offer_status = bases->refusal ? bases->refusal
							 : -EINPROGRESS;
}

/* A pass that is not committed leaves nothing that a replay would read. */
void petal_journal_bases_close(struct petal_journal *journal)
{
	struct journal_bases *bases = &journal->bases;

	if (bases->is_passing)
		petal_journal_pool_ended(journal, true);
	petal_journal_pool_close(journal);
	pass_free(&bases->pass);
	free(bases->table);
	free(bases->table_chunks);
	free(bases->free_from);
}
