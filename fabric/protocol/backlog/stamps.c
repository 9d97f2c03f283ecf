/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Takers find a message's stamp by its lsn, in a table that is fixed when the epoch begins
 * (fabric/log/stamps.h). A merged row has messages of many epochs. So the log lists the stamps
 * of all rows, with one entry for each epoch.
 */
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/backlog/private.h"

/* Returns how many entries begin at @lsn, or before it. */
static uint32_t count_until(const struct petal_shelves *s, uint64_t lsn)
{
	uint32_t from = 0, to = s->stamp_count;

	while (from < to) {
		uint32_t middle = from + (to - from) / 2;

		if (s->stamps[middle].lsn <= lsn)
			from = middle + 1;
		else
			to = middle;
	}
	return from;
}

bool shelves_add_stamp(struct petal_shelves *s, struct petal_note_stamp stamp)
{
	uint32_t at = count_until(s, stamp.lsn);
	struct petal_note_stamp *list = s->stamps;

	if (at > 0 && list[at - 1].stamp == stamp.stamp)
		return true;
	if (at == s->stamp_count || list[at].stamp != stamp.stamp) {
		list = realloc(s->stamps, (s->stamp_count + 1) * sizeof(*list));
		if (list == NULL)
			return false;
		memmove(list + at + 1, list + at,
			(s->stamp_count++ - at) * sizeof(*list));
		s->stamps = list;
	}
	list[at] = stamp;
	return true;
}

const struct petal_note_stamp *shelves_stamps(const struct petal_shelves *s,
					      uint64_t low, uint64_t high,
					      uint32_t *ret_count)
{
	uint32_t first = count_until(s, low >> 8);

	first -= first > 0;
	*ret_count = count_until(s, high >> 8) - first;
	return s->stamps + first;
}

static bool is_needed(const struct petal_shelves *s, uint64_t lsn,
		      uint64_t next_lsn)
{
	for (unsigned n = 0; n < s->row_count; n++) {
		const struct petal_note *note = &s->rows[n].note;

		if (petal_note_is_live(note) &&
		    note->kind < PETAL_SHELF_KINDS &&
		    note->low >> 8 < next_lsn && note->high >> 8 >= lsn)
			return true;
	}
	return false;
}

void shelves_prune_stamps(struct petal_shelves *s)
{
	uint32_t left = 0;

	for (uint32_t n = 0; n < s->stamp_count; n++) {
		if (is_needed(s, s->stamps[n].lsn,
			      n + 1 < s->stamp_count ? s->stamps[n + 1].lsn
						     : UINT64_MAX))
			s->stamps[left++] = s->stamps[n];
	}
	s->stamp_count = left;
}
