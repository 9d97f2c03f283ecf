/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_STORE_H
#define PETAL_FABRIC_FRONT_STORE_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: store - the front's copy of its values in the registry
 *
 *    front_store_get() <-- copy <-- "store-list" -- petald -- the registry's keys "front/..."
 *    front_store_swap() ----------- "store-swap" --^   |
 *                          the copy <-- an eventfd ----+ the registry has changed
 *
 * A key has 1 to FRONT_STORE_KEY_MAX printable characters without a space. A value is a JSON object
 * of at most FRONT_STORE_VALUE_MAX bytes. The keys "key/NAME" belong to keys.h, and the keys
 * "sqs/..." to fabric/front/sqs/.
 *
 * The copy follows this node's registry, which may lack the latest changes. After
 * front_store_sync(), the copy has all changes that had ended anywhere before this call.
 *
 * Threads: one. No call waits. All callbacks run in the loop of the front.
 */

#define FRONT_STORE_PREFIX "front/"
#define FRONT_STORE_KEY_MAX 57u
#define FRONT_STORE_VALUE_MAX 4096u

struct front;
struct front_counts;
struct front_seed;
struct front_store;

/*
 * The end of a swap or a sync. @status is 0 or one of these:
 *
 *    -PETAL_ECONFLICT    the key had another version
 *    -ENOSPC             the registry is full
 *    -PETAL_EUNKNOWN     the registry has not answered within 8 s; a swap may still take effect
 *    -ECANCELED          the store is being closed
 *
 * After 0 and -PETAL_ECONFLICT, the copy is at least as new as the registry's decision.
 */
typedef void front_store_done(void *arg, int status);

/* @value is NULL for a key that was deleted. */
typedef void front_store_visit(void *arg, const char *key, const json_t *value,
			       uint64_t version);

/* Begins to follow the registry, and counts its revision. Return: 0, or an error of the kernel. */
int front_store_open(struct front *front, const struct front_seed *seed,
		     struct front_counts *counts,
		     struct front_store **ret_store);

/* @store may be NULL. */
void front_store_close(struct front_store *store);

/* The revision of the registry that the copy has reached; 0: the copy was not read yet. */
uint64_t front_store_revision(const struct front_store *store);

/**
 * front_store_get() - read a value of the copy
 * @ret_version: may be NULL. It becomes 0 if the key does not exist
 *
 * Return: NULL, or the value, which is valid until the caller returns to the loop.
 */
const json_t *front_store_get(const struct front_store *store, const char *key,
			      uint64_t *ret_version);

/* Visits all keys of the copy that begin with @prefix, in the order of strcmp(). */
void front_store_each(const struct front_store *store, const char *prefix,
		      front_store_visit *visit, void *arg);

/**
 * front_store_watch() - have @visit called after each later change of a key with @prefix
 * @prefix: must stay valid
 *
 * Return: 0, or -ENOSPC if the store has four watchers.
 */
int front_store_watch(struct front_store *store, const char *prefix,
		      front_store_visit *visit, void *arg);

/* As front_couriers_follow(), which is called after each change of the registry. */
typedef bool front_store_leads(struct front *front, json_t *shards);
void front_store_watch_leads(struct front_store *store,
			     front_store_leads *follow);

/**
 * front_store_swap() - change a key if it has the expected version
 * @version: 0: the key must not exist
 * @value: copied; NULL deletes the key
 * @done: may be NULL
 *
 * Two swaps with the same value may both succeed. So put a random field into a value if only one
 * of its writers may win.
 *
 * Return: 0, and @done will be called; or -EINVAL, -EMSGSIZE or -ENOMEM, and it will not.
 */
int front_store_swap(struct front_store *store, const char *key,
		     uint64_t version, const json_t *value,
		     front_store_done *done, void *arg);

/**
 * front_store_sync() - catch up with the leader of the registry
 *
 * A sync costs the registry a write to its disks. Syncs that wait together share that write.
 *
 * Return: 0, and @done will be called; or -ENOMEM.
 */
int front_store_sync(struct front_store *store, front_store_done *done,
		     void *arg);

/* Sends petald a request whose answer does not matter, and releases it. @request may be NULL. */
void front_store_tell(struct front_store *store, json_t *request);

#endif
