/* SPDX-License-Identifier: Apache-2.0 */
/* The stubs that take the place of lost packs: see fabric/protocol/backlog/history.h. */
#include <string.h>

#include "fabric/protocol/backlog/history_private.h"

const struct petal_note *petal_history_note(const struct petal_primary *p,
					    uint64_t id)
{
	const struct shelves_row *row = shelves_row(p->retention.shelves, id);

	return row == NULL ? NULL : &row->note;
}

bool petal_history_gap(const struct petal_primary *p,
		       struct petal_pack_name name,
		       struct petal_history_gap *ret_gap)
{
	const struct shelves_row *row =
		shelves_row(p->retention.shelves, name.row);

	if (row == NULL || !petal_note_is_history(&row->note) ||
	    name.number < row->note.first || name.number >= row->note.end ||
	    !petal_history_is_kept(p, row->note.queue - 1))
		return false;
	*ret_gap = (struct petal_history_gap){
		.queue = row->note.queue - 1,
		.row = name.row,
		.first = row->note.first,
		.end = row->note.end,
		.after = row->note.low - 1,
		.high = row->note.high,
		.from_ns = row->note.accepted_ns,
		.until_ns = row->note.last_due_ns,
		.count_before = row->note.taken_count,
		.count_end = row->note.count,
		.bytes_end = row->note.bytes,
	};
	return true;
}

bool petal_history_gap_narrow(struct petal_history_gap *gap,
			      const struct petal_pack *part,
			      struct petal_pack_name name, bool is_before)
{
	const struct petal_pack_head *head = petal_pack_head(part, name);
	const struct petal_pack_entry *entry;

	if (head != NULL && is_before) {
		gap->first = name.number + 1;
		gap->after = head->high;
		gap->from_ns = head->accepted_ns;
		gap->count_before = head->count_before + head->count;
	} else if (head != NULL) {
		gap->end = name.number;
		gap->high = head->after;
		gap->until_ns =
			petal_pack_entry(part, name, sizeof(*head), &entry) == 0
				? entry->accepted_ns
				: head->accepted_ns;
		gap->count_end = head->count_before;
		gap->bytes_end = head->bytes_before;
	}
	return head != NULL;
}

/* Searches and merges need a name for each pack, so the first stub leaves one to each other. */
struct petal_pack *petal_history_stub(const struct petal_history_gap *gap,
				      uint32_t number)
{
	const struct petal_pack_entry entry = { .accepted_ns = gap->until_ns,
						.flags = PETAL_PACK_STAMPED };
	uint32_t bytes = (uint32_t)(sizeof(struct petal_pack_head) +
				    petal_pack_entry_bytes(entry.flags, 0));
	uint64_t high = gap->high - (gap->end - 1 - number);
	uint64_t after = number == gap->first ? gap->after : high - 1;
	const struct petal_pack_head head = {
		.name = { gap->row, number, 0 },
		.low = after + 1,
		.high = high,
		.count_before = gap->count_end,
		.bytes_before = gap->bytes_end - MIN(bytes, gap->bytes_end),
		.accepted_ns = gap->until_ns,
		.after = after,
	};
	struct petal_pack *pack = petal_pack_open(0, bytes);

	if (pack == NULL)
		return NULL;
	memset(pack->bytes, 0, bytes);
	memcpy(mempcpy(pack->bytes, &head, sizeof(head)), &entry,
	       sizeof(entry));
	petal_pack_seal(pack);
	return pack;
}

/* Counting. */

/* A count that has left out a row is repeated after this time. */
#define RECOUNT_NS PETAL_S(60)

static void recount_from(struct history_recount *r, uint64_t row)
{
	shelves_close_reader(&r->reader);
	*r = (struct history_recount){ .is_on = true,
				       .has_begun = true,
				       .name.row = row };
}

/* Returns the note of the row that is being counted, or of the next one; NULL: all are done. */
static const struct petal_note *row_to_count(const struct petal_shelves *s,
					     struct history_recount *r)
{
	for (unsigned n = 0; n < s->row_count; n++) {
		const struct petal_note *note = &s->rows[n].note;

		if (note->row < r->name.row || !petal_note_is_history(note) ||
		    !petal_note_is_live(note))
			continue;
		/* The front may have moved meanwhile. */
		if (note->row > r->name.row || note->first >= r->name.number ||
		    (r->lost > 0 && note->first > r->stub)) {
			if (note->row > r->name.row)
				recount_from(r, note->row);
			r->name.number = note->first;
			r->count = note->taken_count;
			r->lost = 0;
		}
		return note;
	}
	return NULL;
}

/* Returns false while it waits for a read. */
static bool count_pack(struct petal_primary *p, struct history_recount *r)
{
	const struct petal_pack_head *head =
		shelves_head(p, HISTORY_RECOUNT_READER, &r->tries, r->name);

	if (head == NULL)
		return false;
	if (r->lost == 0)
		r->stub = r->name.number;
	r->lost += head->count_before - MIN(r->count, head->count_before);
	r->count = MAX(r->count, head->count_before + head->count);
	r->name.number++;
	return true;
}

void history_recount(struct petal_primary *p)
{
	struct history_recount *r = &p->retention.history->recount;
	uint64_t *again_ns = &p->retention.history->recount_ns;
	const struct petal_note *row;

	/* A primary may have died between a stub and its note. The warning precedes each stub. */
	if (p->has_loss && !r->has_begun)
		recount_from(r, 0);
	if (!r->is_on && *again_ns != 0 &&
	    p->queues.memos.now_ns >= *again_ns) {
		*again_ns = 0;
		recount_from(r, 0);
	}
	while (r->is_on &&
	       (row = row_to_count(p->retention.shelves, r)) != NULL) {
		struct petal_note note = *row;

		if (r->name.number < note.end) {
			if (count_pack(p, r))
				continue;
			if (r->tries.failures < 2)
				return;
			/* A member that is away may have the pack, or its stub. */
			*again_ns = p->queues.memos.now_ns + RECOUNT_NS;
		} else if (note.lost != r->lost) {
			note.lost = r->lost;
			if (!history_note(p, &note, 1))
				return;
		}
		recount_from(r, note.row + 1);
	}
	r->is_on = false;
	if (*again_ns != 0)
		shelves_wake(p, *again_ns);
}

/* The note gets the gap's count at once. That is too much if the gap had stubs already. */
void primary_give_up_history(struct petal_primary *p,
			     const struct petal_history_gap *gap)
{
	struct shelves_row *row = shelves_row(p->retention.shelves, gap->row);
	struct petal_note note;

	if (row == NULL || row->note.first >= gap->end)
		return;
	recount_from(&p->retention.history->recount, 0);
	shelves_wake(p, p->queues.memos.now_ns);
	row->note.lost += gap->count_end -
			  MIN(MAX(gap->count_before, row->note.taken_count),
			      gap->count_end);
	note = row->note;
	if (!p->is_paused)
		history_note(p, &note, 1);
}
