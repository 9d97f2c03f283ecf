/* SPDX-License-Identifier: Apache-2.0 */

/*
 * Lists the rings that have a base, in two spare blocks of journal.0. If bases.0 loses both copies
 * of its table, the list tells which rings have lost records, and all other rings stay whole.
 *
 *    crc, 4 | the ids in ascending order, as differences in LEB128 | zeros
 *
 * A pass writes the list before a header names its table. So the list has each ring whose base is
 * still needed. A crash may tear it, and the next replay writes it again.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/journal/private.h"
#include "shm/crc32c.h"

enum { NUMBER_BYTES_MAX = 10 };

struct base_list {
	uint32_t crc;
	uint8_t bytes[2 * BLOCK - sizeof(uint32_t)];
};

static const uint64_t offsets[] = { 4 * BLOCK, 7 * BLOCK };

static uint32_t crc_of(const struct petal_journal *journal,
		       const struct base_list *list)
{
	return petal_crc32c(petal_crc32c(0, journal->uuid,
					 sizeof(journal->uuid)),
			    list->bytes, sizeof(list->bytes));
}

static int by_id(const void *a, const void *b)
{
	const uint64_t *left = a, *right = b;

	return (*left > *right) - (*left < *right);
}

/* The first difference is the id plus one, so that none is 0. A list that overflows is invalid. */
static void encode(const struct petal_journal *journal, const uint64_t *ids,
		   uint32_t count, struct base_list *list)
{
	size_t at = 0;

	for (uint32_t i = 0; i < count; i++) {
		uint64_t step = ids[i] - (i ? ids[i - 1] : UINT64_MAX);

		if (!step || at + NUMBER_BYTES_MAX >= sizeof(list->bytes)) {
			list->crc = ~crc_of(journal, list);
			return;
		}
		for (; step >= 0x80; step >>= 7)
			list->bytes[at++] = (uint8_t)(step | 0x80);
		list->bytes[at++] = (uint8_t)step;
	}
	list->crc = crc_of(journal, list);
}

static bool list_read(struct petal_journal *journal, struct base_list *list)
{
	for (unsigned int i = 0; i < 2; i++) {
		if (petal_journal_file_read(journal->fd,
					    (uint8_t *)list + i * BLOCK, BLOCK,
					    offsets[i]))
			return false;
	}
	return true;
}

int petal_journal_base_list_write(struct petal_journal *journal,
				  const struct base_table *table)
{
	struct base_list *lists = petal_journal_pages_alloc(2 * sizeof(*lists));
	uint64_t *ids = calloc(table->base_count + 1, sizeof(*ids));
	int err = lists && ids ? 0 : -ENOMEM;
	bool is_read;

	for (uint32_t i = 0; !err && i < table->base_count; i++)
		ids[i] = table->bases[i].ring;
	if (!err) {
		qsort(ids, table->base_count, sizeof(*ids), by_id);
		encode(journal, ids, table->base_count, lists);
	}
	/* After a failed write, the page cache may have bytes that the disk lacks. */
	is_read = !err && !journal->bases.is_list_doubted &&
		  list_read(journal, lists + 1);
	for (unsigned int i = 0; !err && i < 2; i++) {
		const uint8_t *block = (const uint8_t *)lists + i * BLOCK;

		if (!is_read || memcmp(block, block + sizeof(*lists), BLOCK))
			err = petal_journal_file_put(journal, block,
						     offsets[i]);
	}
	journal->bases.is_list_doubted = err != 0;
	petal_journal_pages_free(lists, 2 * sizeof(*lists));
	free(ids);
	return err;
}

static int lose_rings(struct petal_journal *journal,
		      const struct base_list *list)
{
	uint64_t id = UINT64_MAX, step = 0;
	unsigned int shift = 0;

	for (size_t at = 0; at < sizeof(list->bytes) && list->bytes[at]; at++) {
		struct journal_ring *ring;

		step |= (uint64_t)(list->bytes[at] & 0x7f) << shift % 64;
		shift += 7;
		if (list->bytes[at] & 0x80)
			continue;
		id += step;
		step = shift = 0;
		ring = petal_journal_ring_add(journal, id);
		if (!ring)
			return -ENOSPC;
		ring->is_lost = true;
	}
	return 0;
}

int petal_journal_base_list_lose(struct petal_journal *journal)
{
	struct base_list *list = petal_journal_pages_alloc(sizeof(*list));
	int err = list ? -ENODATA : -ENOMEM;

	if (list && list_read(journal, list) &&
	    list->crc == crc_of(journal, list) && list->bytes[0])
		err = lose_rings(journal, list);
	petal_journal_pages_free(list, sizeof(*list));
	return err;
}
