/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_KEYS_H
#define PETAL_ACTORS_KEYS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: keys - message order by key: finds the next message of the same key in a queue
 *
 * A message may have a key, such as the number of a customer. A queue hands out the messages of a
 * key one at a time, in the order in which they were put. Most programs need only
 * petal_keys_hash(), which makes a key from a name. The other functions manage the table of keys
 * for the keeper, the thread that manages a queue (actors/queue.h).
 *
 *    links     | 0 | 1 | 2 | 3 | 4 | ...    one for each slot of a queue
 *                    '---newer-->'
 *    buckets   | . | 4 | . | ...            the newest message of each key
 *
 * Threads: any thread may call petal_keys_hash(). Only one thread, the keeper, may use the table.
 * If another process damages the table, messages may come late or in the wrong order, but the
 * functions never write outside of the table.
 */

/**
 * petal_keys_hash() - make a key from some bytes, such as a name
 *
 * In rare cases, two names have the same key. The queue then hands out the messages of both names
 * one at a time.
 *
 * Source: FNV-1a with 64 bits (Fowler, Noll, Vo).
 *
 * Return: the key, which is never 0.
 */
uint64_t petal_keys_hash(const void *bytes, size_t length);

/* For the keeper of a queue. */

#define PETAL_KEYS_NEWEST (UINT32_C(1) << 31)

struct petal_keys_link {
	uint64_t key; /* 0: none */
	/*
	 * slot of the next message of this key, + 1. The newest of several messages has that of the
	 * oldest one, with PETAL_KEYS_NEWEST. 0: the key has no other message
	 */
	uint32_t newer;
	/* slot of the next key in the same bucket, + 1; 0: none */
	uint32_t chain;
};

struct petal_keys {
	struct petal_keys_link *links; /* one for each slot */
	/* For each hash value: slot of the newest message of the first key, + 1; 0: no key. */
	uint32_t *buckets;
	uint32_t slot_count; /* number of slots of the queue; a power of two */
};

/** petal_keys_bytes() - the size of a table. Its memory must be zeroed and 8-byte aligned */
uint64_t petal_keys_bytes(uint32_t slot_count);

/** petal_keys_at() - use memory of petal_keys_bytes() as a table */
struct petal_keys petal_keys_at(void *memory, uint32_t slot_count);

/**
 * petal_keys_add() - add a message, which becomes the newest message of its key
 * @slot: the message's slot in the queue, or its ordinal (its number in the queue). The slot must
 *      not be in the table yet
 * @key: not 0
 *
 * Return: whether the table has no other message of this key.
 */
bool petal_keys_add(const struct petal_keys *keys, uint32_t slot, uint64_t key);

/**
 * petal_keys_find() - find the newest message of a key
 *
 * Return: the message's slot, plus 1; 0: the table has no message of this key.
 */
uint32_t petal_keys_find(const struct petal_keys *keys, uint64_t key);

/**
 * petal_keys_oldest() - find the oldest message of a key
 *
 * Since 0.4.0.
 *
 * Return: the message's slot, plus 1; 0: the table has no message of this key.
 */
uint32_t petal_keys_oldest(const struct petal_keys *keys, uint64_t key);

/**
 * petal_keys_of() - get the key of a message
 * @ret_is_last: whether the message is the newest of its key
 *
 * Return: the key; 0: the message has no key.
 */
static inline uint64_t petal_keys_of(const struct petal_keys *keys,
				     uint32_t slot, bool *ret_is_last)
{
	const struct petal_keys_link *link =
		&keys->links[slot & (keys->slot_count - 1)];

	*ret_is_last = link->newer == 0 || link->newer >= PETAL_KEYS_NEWEST;
	return link->key;
}

/**
 * petal_keys_next() - find the next newer message of the same key
 * @slot: the slot of the older message
 *
 * Return: whether a newer message exists.
 */
static inline bool petal_keys_next(const struct petal_keys *keys, uint32_t slot,
				   uint32_t *ret_next)
{
	uint32_t newer = keys->links[slot & (keys->slot_count - 1)].newer;

	*ret_next = (newer - 1) & (keys->slot_count - 1);
	return newer != 0 && newer < PETAL_KEYS_NEWEST;
}

/**
 * petal_keys_remove() - remove a message that is done
 * @ret_next: slot of the oldest message that this key still has
 *
 * The call walks through the older messages of the key.
 *
 * Return: whether the key has another message; false if the slot has no key.
 */
bool petal_keys_remove(const struct petal_keys *keys, uint32_t slot,
		       uint32_t *ret_next);

#ifdef __cplusplus
}
#endif

#endif
