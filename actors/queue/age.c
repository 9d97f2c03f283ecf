/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rejected: a time stamp in each message, for which the primary would read the clock each time.
 */
#include "actors/age.h"

#include <string.h>

/* Removes @count notes, from @at on. */
static void remove_notes(struct petal_age *age, unsigned at, unsigned count)
{
	unsigned left = age->count - at - count;

	memmove(&age->notes[at], &age->notes[at + count],
		left * sizeof(age->notes[0]));
	age->count -= count;
}

/*
 * Removes the note whose neighbours lie closest together. The first note stays.
 */
static void thin_out(struct petal_age *age)
{
	uint64_t least_ns = UINT64_MAX;
	unsigned at = 1;

	for (unsigned i = 1; i + 1 < age->count; i++) {
		uint64_t gap_ns =
			age->notes[i + 1].at_ns - age->notes[i - 1].at_ns;

		if (gap_ns < least_ns) {
			least_ns = gap_ns;
			at = i;
		}
	}
	remove_notes(age, at, 1);
}

uint64_t petal_age_look(struct petal_age *age, uint64_t now_ns, uint64_t oldest,
			uint64_t end)
{
	unsigned old = 0;

	/* A lower end means that another keeper counts from the beginning. */
	if (age->count > 0 && age->notes[age->count - 1].end > end)
		age->count = 0;
	while (old < age->count && age->notes[old].end <= oldest)
		old++;
	remove_notes(age, 0, old);
	if (oldest == end)
		return 0;
	if (age->count == 0 || age->notes[age->count - 1].end < end) {
		if (age->count == PETAL_AGE_NOTES)
			thin_out(age);
		age->notes[age->count++] =
			(struct petal_age_note){ end, now_ns };
	}
	return now_ns - age->notes[0].at_ns;
}
