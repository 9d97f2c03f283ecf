/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The next message of a key is ready only when other nodes have the acknowledgement of the previous
 * one. Otherwise a failover could hand out the previous one after it. Price: a round trip between
 * the nodes for each message of a key.
 */
#include "actors/keys.h"

uint64_t petal_keys_hash(const void *bytes, size_t length)
{
	const uint8_t *at = bytes;
	uint64_t hash = UINT64_C(0xcbf29ce484222325);

	for (size_t i = 0; i < length; i++)
		hash = (hash ^ at[i]) * UINT64_C(0x100000001b3);
	return hash == 0 ? 1 : hash;
}

uint64_t petal_keys_bytes(uint32_t slot_count)
{
	return (uint64_t)slot_count *
	       (sizeof(struct petal_keys_link) + sizeof(uint32_t));
}

struct petal_keys petal_keys_at(void *memory, uint32_t slot_count)
{
	struct petal_keys_link *links = memory;

	return (struct petal_keys){
		.links = links,
		.buckets = (void *)(links + slot_count),
		.slot_count = slot_count,
	};
}

/*
 * Fibonacci hashing (Knuth, 6.4). Even keys that differ in few bits get
 * different buckets.
 */
static uint32_t *bucket_of(const struct petal_keys *keys, uint64_t key)
{
	uint64_t mixed = key * UINT64_C(0x9e3779b97f4a7c15);

	return &keys->buckets[mixed >> 32 & (keys->slot_count - 1)];
}

static struct petal_keys_link *link_at(const struct petal_keys *keys,
				       uint32_t at)
{
	return &keys->links[at & (keys->slot_count - 1)];
}

/* The word that names the newest message of a key, or that would name it. */
static uint32_t *find(const struct petal_keys *keys, uint64_t key)
{
	uint32_t *at = bucket_of(keys, key);

	for (uint32_t n = 0; *at != 0 && n < keys->slot_count; n++) {
		struct petal_keys_link *link = link_at(keys, *at - 1);

		if (link->key == key)
			break;
		at = &link->chain;
	}
	return at;
}

uint32_t petal_keys_find(const struct petal_keys *keys, uint64_t key)
{
	return *find(keys, key);
}

/* Both are slots, plus 1. */
static uint32_t oldest_of(const struct petal_keys *keys, uint32_t newest)
{
	uint32_t newer = newest == 0 ? 0 : link_at(keys, newest - 1)->newer;

	return newer == 0 ? newest : newer & ~PETAL_KEYS_NEWEST;
}

uint32_t petal_keys_oldest(const struct petal_keys *keys, uint64_t key)
{
	return oldest_of(keys, *find(keys, key));
}

bool petal_keys_add(const struct petal_keys *keys, uint32_t slot, uint64_t key)
{
	struct petal_keys_link *link = link_at(keys, slot);
	uint32_t *at = find(keys, key);
	uint32_t name = (slot & (keys->slot_count - 1)) + 1;
	bool only = *at == 0;

	*link = (struct petal_keys_link){ .key = key };
	if (!only) {
		struct petal_keys_link *older = link_at(keys, *at - 1);

		link->newer = PETAL_KEYS_NEWEST | oldest_of(keys, *at);
		older->newer = name;
		link->chain = older->chain;
	}
	*at = name;
	return only;
}

/* Returns the slot, plus 1, whose link names @name. The links of a key form a circle. */
static uint32_t before(const struct petal_keys *keys, uint32_t newest,
		       uint32_t name)
{
	uint32_t at = newest;

	for (uint32_t n = 0; n < keys->slot_count; n++) {
		uint32_t next = link_at(keys, at - 1)->newer &
				~PETAL_KEYS_NEWEST;

		if (next == name)
			break;
		at = next;
	}
	return at;
}

bool petal_keys_remove(const struct petal_keys *keys, uint32_t slot,
		       uint32_t *ret_next)
{
	struct petal_keys_link *link = link_at(keys, slot), *older;
	const struct petal_keys_link gone = *link;
	uint32_t name = (slot & (keys->slot_count - 1)) + 1, *at, older_name;

	if (gone.key == 0)
		return false;
	at = find(keys, gone.key);
	*link = (struct petal_keys_link){ 0 };
	if (gone.newer == 0) {
		*at = gone.chain;
		return false;
	}
	if (*at == name) {
		older_name =
			before(keys, gone.newer & ~PETAL_KEYS_NEWEST, name);
		link_at(keys, older_name - 1)->chain = gone.chain;
		*at = older_name;
	} else {
		older_name = before(keys, *at, name);
	}
	older = link_at(keys, older_name - 1);
	older->newer = gone.newer | (older->newer & PETAL_KEYS_NEWEST);
	if (older->newer == (PETAL_KEYS_NEWEST | older_name))
		older->newer = 0;
	*ret_next = (oldest_of(keys, *at) - 1) & (keys->slot_count - 1);
	return true;
}
