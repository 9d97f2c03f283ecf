/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_QUEUE_KEYS_H
#define PETAL_ACTORS_QUEUE_KEYS_H

#include "actors/keys.h"

/* For tables of keys in private memory, whose links are trusted. */

/**
 * petal_keys_insert() - add a message at any place among those of its key
 * @older: the slot, plus 1, of the message before it; 0: it becomes the oldest
 */
static inline void petal_keys_insert(const struct petal_keys *keys,
				     uint32_t slot, uint64_t key,
				     uint32_t older)
{
	uint32_t newest = petal_keys_find(keys, key);
	struct petal_keys_link *before;

	if (older == newest) {
		petal_keys_add(keys, slot, key);
		return;
	}
	before = &keys->links[(older != 0 ? older : newest) - 1];
	keys->links[slot] = (struct petal_keys_link){
		.key = key,
		.newer = older != 0 ? before->newer
				    : petal_keys_oldest(keys, key),
	};
	before->newer = (slot + 1) | (older != 0 ? 0 : PETAL_KEYS_NEWEST);
}

/** petal_keys_copy() - enter the first @count slots into an empty table of another size */
static inline void petal_keys_copy(const struct petal_keys *from,
				   uint32_t count, const struct petal_keys *to)
{
	for (uint32_t slot = 0; slot < count; slot++) {
		const struct petal_keys_link *link = &from->links[slot];
		bool is_newest;

		if (petal_keys_of(from, slot, &is_newest) == 0)
			continue;
		if (is_newest)
			petal_keys_add(to, slot, link->key);
		to->links[slot].key = link->key;
		to->links[slot].newer = link->newer;
	}
}

#endif
