/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/keys.h"

#include <errno.h>
#include <inttypes.h>
#include <search.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "shm/clock.h"

#define WATCHERS_MAX 4u

/* A key that is not revoked. The list has one hold of it. */
struct known {
	struct front_key key; /* first, for front_key_drop() */
	LIST_ENTRY(known) link;
	struct petal_keyring_pin pin; /* of a pass */
};

struct front_keys {
	const struct front_seed *seed;
	struct front_counts *counts;
	LIST_HEAD(, known) clients, passes;
	void *by_id; /* the clients, for tsearch() */
	json_t *all_rights;
	struct petal_keyring keyring;
	struct petal_seal_clock clock;
	struct petal_seal_replay no_replays;
	struct {
		void (*revoked)(void *arg, const struct front_key *key);
		void *arg;
	} watchers[WATCHERS_MAX];
	unsigned watcher_count;
};

struct front_key *front_key_hold(struct front_key *key)
{
	if (key != NULL)
		key->holds++;
	return key;
}

void front_key_drop(struct front_key *key)
{
	if (key == NULL || --key->holds > 0)
		return;
	json_decref(key->rights);
	sodium_memzero(key, sizeof(*key));
	free(key);
}

static int compare_ids(const void *one, const void *other)
{
	return strcmp(((const struct front_key *)one)->id,
		      ((const struct front_key *)other)->id);
}

static void forget(struct front_keys *keys, struct known *known)
{
	LIST_REMOVE(known, link);
	if (!known->key.is_pass) {
		tdelete(known, &keys->by_id, compare_ids);
		front_count(keys->counts, FRONT_KEYS, -1);
	}
	front_key_drop(&known->key);
}

static void revoke_key(struct front_keys *keys, struct known *known)
{
	known->key.is_revoked = true;
	json_decref(known->key.rights);
	known->key.rights = NULL;
	for (unsigned i = 0; i < keys->watcher_count; i++)
		keys->watchers[i].revoked(keys->watchers[i].arg, &known->key);
	forget(keys, known);
}

/* Keys of clients. */

static bool copy_field(const json_t *value, const char *field, char *to,
		       size_t length)
{
	const char *text = json_string_value(json_object_get(value, field));

	if (text == NULL || strlen(text) != length)
		return false;
	memcpy(to, text, length + 1);
	return true;
}

/* A value that is no key lets nobody in. */
static void add_client(struct front_keys *keys, const char *name,
		       const json_t *value)
{
	struct known *known = calloc(1, sizeof(*known)), **found = NULL;

	if (known == NULL)
		return;
	known->key.holds = 1;
	snprintf(known->key.name, sizeof(known->key.name), "%s", name);
	known->key.is_locked = json_is_true(json_object_get(value, "locked"));
	if (copy_field(value, "id", known->key.id, FRONT_KEY_ID_CHARS) &&
	    (known->key.is_locked ||
	     copy_field(value, "secret", known->key.secret,
			FRONT_KEY_SECRET_CHARS)))
		found = tsearch(known, &keys->by_id, compare_ids);
	if (found == NULL || *found != known) {
		front_key_drop(&known->key);
		return;
	}
	known->key.rights = json_incref((json_t *)value);
	LIST_INSERT_HEAD(&keys->clients, known, link);
	front_count(keys->counts, FRONT_KEYS, 1);
}

static void on_change(void *arg, const char *key, const json_t *value,
		      uint64_t version)
{
	const char *name = key + strlen(FRONT_KEY_PREFIX);
	struct front_keys *keys = arg;
	struct known *known;

	(void)version;
	if (strlen(name) > FRONT_KEY_NAME_MAX)
		return;
	LIST_FOREACH(known, &keys->clients, link)
	{
		if (strcmp(known->key.name, name) == 0)
			break;
	}
	/* The encryption of an older key gives it a new version. */
	if (known != NULL && json_equal(known->key.rights, value))
		return;
	if (known != NULL)
		revoke_key(keys, known);
	if (value != NULL)
		add_client(keys, name, value);
}

/* Passes. */

static struct front_key *add_pass(struct front_keys *keys, struct known *pass,
				  uint32_t node)
{
	snprintf(pass->key.name, sizeof(pass->key.name), "node %" PRIu32, node);
	snprintf(pass->key.id, sizeof(pass->key.id), "@%" PRIu32, node);
	pass->key.is_pass = true;
	pass->key.holds = 1;
	pass->key.rights = json_incref(keys->all_rights);
	pass->pin = petal_keyring_pin(&keys->keyring, node);
	LIST_INSERT_HEAD(&keys->passes, pass, link);
	return &pass->key;
}

/* A token may come twice, because it opens nothing without its secret. */
static struct front_key *check_pass(struct front_keys *keys, const char *digits,
				    size_t length)
{
	uint8_t token[PETAL_SEAL_TOKEN_BYTES], secret[PETAL_SEAL_ANSWER_BYTES];
	struct petal_seal_now now = petal_seal_clock_now(
		&keys->clock, petal_clock_realtime_ns(), petal_clock_now_ns());
	struct known *pass;
	uint32_t node;

	memset(&keys->no_replays, 0, sizeof(keys->no_replays));
	if (length != 2 * sizeof(token) ||
	    sodium_hex2bin(token, sizeof(token), digits, length, NULL, NULL,
			   NULL) < 0 ||
	    petal_keyring_token_check(&keys->keyring, keys->seed->cluster,
				      token, &now, &keys->no_replays,
				      &node) < 0 ||
	    (pass = calloc(1, sizeof(*pass))) == NULL)
		return NULL;
	petal_keyring_answer_make(&keys->keyring, keys->seed->cluster,
				  keys->seed->node, token, secret);
	sodium_bin2hex(pass->key.secret, sizeof(pass->key.secret), secret,
		       sizeof(secret));
	sodium_memzero(secret, sizeof(secret));
	return add_pass(keys, pass, node);
}

static struct front_key *own_pass(struct front_keys *keys)
{
	struct known *pass = calloc(1, sizeof(*pass));

	if (pass == NULL)
		return NULL;
	memcpy(pass->key.secret, keys->seed->own_secret,
	       sizeof(keys->seed->own_secret) - 1);
	return add_pass(keys, pass, keys->seed->node);
}

void front_keys_follow(struct front_keys *keys)
{
	char error[PETAL_CONFIG_ERROR_BYTES];
	struct known *pass, *next;

	petal_keyring_follow(&keys->keyring, error);
	for (pass = LIST_FIRST(&keys->passes); pass != NULL; pass = next) {
		next = LIST_NEXT(pass, link);
		if (pass->key.holds == 1)
			forget(keys, pass);
		else if (petal_keyring_has_lost(&keys->keyring, &pass->pin))
			revoke_key(keys, pass);
	}
}

struct front_key *front_keys_find(struct front_keys *keys, const char *id,
				  size_t length)
{
	struct front_key wanted = { 0 }, **found;

	if (length == strlen(FRONT_OWN_PASS) &&
	    memcmp(id, FRONT_OWN_PASS, length) == 0)
		return own_pass(keys);
	if (length > 0 && id[0] == '@')
		return check_pass(keys, id + 1, length - 1);
	if (length != FRONT_KEY_ID_CHARS)
		return NULL;
	memcpy(wanted.id, id, length);
	found = tfind(&wanted, &keys->by_id, compare_ids);
	return found == NULL ? NULL : *found;
}

int front_keys_watch(struct front_keys *keys,
		     void (*revoked)(void *arg, const struct front_key *key),
		     void *arg)
{
	if (keys->watcher_count == WATCHERS_MAX)
		return -ENOSPC;
	keys->watchers[keys->watcher_count].revoked = revoked;
	keys->watchers[keys->watcher_count++].arg = arg;
	return 0;
}

int front_keys_open(const struct front_seed *seed, struct front_counts *counts,
		    struct front_store *store, struct front_keys **ret_keys)
{
	struct front_keys *keys = calloc(1, sizeof(*keys));
	char error[PETAL_CONFIG_ERROR_BYTES];
	int err;

	if (keys == NULL)
		return -ENOMEM;
	keys->seed = seed;
	keys->counts = counts;
	keys->all_rights = json_pack("{s:[s], s:[s], s:[s]}", "put", "*",
				     "take", "*", "manage", "*");
	err = keys->all_rights == NULL
		      ? -ENOMEM
		      : petal_keyring_load(&keys->keyring, &seed->keys,
					   seed->node, seed->dir, error);
	if (err == 0)
		err = front_store_watch(store, FRONT_KEY_PREFIX, on_change,
					keys);
	if (err < 0) {
		front_keys_close(keys);
		return err;
	}
	petal_keyring_narrow(&keys->keyring, FRONT_PASS_PURPOSE);
	petal_seal_clock_open(&keys->clock, petal_clock_realtime_ns(),
			      petal_clock_now_ns());
	front_store_each(store, FRONT_KEY_PREFIX, on_change, keys);
	*ret_keys = keys;
	return 0;
}

void front_keys_close(struct front_keys *keys)
{
	if (keys == NULL)
		return;
	while (!LIST_EMPTY(&keys->clients))
		forget(keys, LIST_FIRST(&keys->clients));
	while (!LIST_EMPTY(&keys->passes))
		forget(keys, LIST_FIRST(&keys->passes));
	json_decref(keys->all_rights);
	petal_keyring_fini(&keys->keyring);
	free(keys);
}
