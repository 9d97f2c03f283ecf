/* SPDX-License-Identifier: Apache-2.0 */

/*
 * Knows which batches somebody still needs, and where the next one may go.
 * Nothing here touches the disk.
 *
 * The table of batches is a circle of entries. Five marks count its entries.
 * They never go back, and are always in this order:
 *
 *    first      the oldest batch whose space is in use
 *    oldest     the oldest batch that somebody needs
 *    reported   all batches before it were reported to the caller
 *    durable    all batches before it are on the disk
 *    end        where the next entry goes
 *
 * A new batch is added at "end". It gets the space behind the previous one, or
 * at the start of the area if it does not fit there. Trimming moves "oldest",
 * and the next header has this mark. When the batch with that header is
 * durable, "first" follows.
 *
 * "first" must not follow earlier. New batches overwrite old ones, and a crash
 * may tear them. Then replay must find a header that says that the old ones
 * were not needed. If everything is full, there is no new batch for that
 * header. So one block is always kept for a note, which is a batch without
 * records.
 */

#include "fabric/journal/private.h"
#include "shm/invariant.h"

void petal_journal_entry_add(struct petal_journal *journal,
			     const struct journal_header *header, uint16_t ring,
			     unsigned int slot)
{
	struct journal_entry *entry = journal_entry_at(journal, journal->end++);

	entry->sequence = header->sequence;
	entry->offset = header->file_offset;
	entry->to_pos = header->to_pos;
	entry->oldest_needed = header->oldest_needed;
	entry->block_count = header->block_count;
	entry->length = (uint32_t)(header->to_pos - header->from_pos);
	entry->ring = ring;
	entry->slot = (uint16_t)slot;
}

static bool entry_unneeded(const struct petal_journal *journal, uint64_t index)
{
	const struct journal_entry *entry = journal_entry_at(journal, index);

	if (entry->ring == RING_NONE ||
	    entry->sequence < journal->bases.moved_below)
		return true;
	/* Without this batch, a replay would take the end of a base for the end of the log. */
	return !journal->rings[entry->ring].base &&
	       journal_entry_is_given_up(journal, entry);
}

void petal_journal_oldest_advance(struct petal_journal *journal)
{
	if (journal->bases.is_passing && journal->bases.pass.table)
		return;
	while (journal->oldest < journal->reported &&
	       entry_unneeded(journal, journal->oldest))
		journal->oldest++;
}

/* Returns the oldest batch that somebody needs, for the next header. */
uint64_t petal_journal_oldest_sequence(const struct petal_journal *journal)
{
	return journal->oldest < journal->end
		       ? journal_entry_at(journal, journal->oldest)->sequence
		       : journal->next_sequence;
}

/*
 * Returns the bytes from the oldest one in use up to @offset, around the end of
 * the area.
 */
static uint64_t taken_upto(const struct petal_journal *journal, uint64_t offset)
{
	uint64_t tail = journal_entry_at(journal, journal->first)->offset;

	return offset > tail ? offset - tail
			     : journal_area_bytes(journal) - (tail - offset);
}

uint64_t petal_journal_used_bytes(const struct petal_journal *journal)
{
	return journal->first == journal->end
		       ? 0
		       : taken_upto(journal, journal->head);
}

uint64_t petal_journal_bytes_from(const struct petal_journal *journal,
				  uint64_t index)
{
	uint64_t used = petal_journal_used_bytes(journal);

	if (index == journal->end)
		return 0;
	return index == journal->first
		       ? used
		       : used - taken_upto(journal,
					   journal_entry_at(journal, index)
						   ->offset);
}

uint64_t petal_journal_reclaimable_bytes(const struct petal_journal *journal)
{
	return petal_journal_used_bytes(journal) -
	       petal_journal_bytes_from(journal, journal->oldest);
}

/*
 * Finds room for @length bytes at @head, or at the start of the area. The bytes
 * in use begin at @tail. If head and tail are equal, the area is full. It is
 * never empty here, because the newest batch always stays for the next one to
 * refer to.
 */
static bool room_find(const struct petal_journal *journal, uint64_t head,
		      uint64_t tail, uint64_t length, uint64_t *ret_offset)
{
	uint64_t limit = head > tail ? journal->file_bytes : tail;

	if (limit - head >= length) {
		*ret_offset = head;
		return true;
	}
	if (head > tail && tail - AREA_OFFSET >= length) {
		*ret_offset = AREA_OFFSET;
		return true;
	}
	return false;
}

/*
 * Finds room for @length bytes, and for a note of one block behind them if
 * @keep_note.
 */
bool petal_journal_space_find(const struct petal_journal *journal,
			      uint64_t length, bool keep_note,
			      uint64_t *ret_offset)
{
	uint64_t offset = journal->head;
	uint64_t tail, note_offset;

	if (journal->first == journal->end) {
		tail = offset;
	} else {
		tail = journal_entry_at(journal, journal->first)->offset;
		if (!room_find(journal, journal->head, tail, length, &offset))
			return false;
	}
	if (keep_note &&
	    !room_find(journal, offset + length, tail, BLOCK, &note_offset))
		return false;
	*ret_offset = offset;
	return true;
}

/* Frees what the batch at @index calls not needed, because it is durable. */
void petal_journal_space_release(struct petal_journal *journal, uint64_t index)
{
	uint64_t needed = journal_entry_at(journal, index)->oldest_needed;

	while (journal_entry_at(journal, journal->first)->sequence < needed) {
		struct journal_entry *entry =
			journal_entry_at(journal, journal->first);

		if (entry->ring != RING_NONE)
			journal->rings[entry->ring].batches--;
		journal->first++;
	}
	PETAL_INVARIANT("journal.frees_only_unneeded",
			journal->first <= journal->oldest &&
				journal->oldest <= journal->reported &&
				journal->reported <= index);
}
