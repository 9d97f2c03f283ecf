/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/sqs/keyfile.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "fabric/front/sqs/restored.h"
#include "fabric/secret.h"
#include "shm/error.h"

#define NODES SQS_KEYS_IN_USE "/"
#define NAME 9    /* characters */
#define NAME_AT 4 /* in a sealed message */
#define IN_USE_MAX (2 * PETAL_SEAL_KEYS_MAX)
/* The other nodes of a new cluster need a moment to store their names. */
#define PATIENCE_NS SQS_SECONDS(5)
/* A key counts as missing for so long after a message has needed it. */
#define MISSING_NS SQS_SECONDS(900)

static void write_name(const uint8_t *bytes, char ret_name[NAME + 1])
{
	sodium_bin2hex(ret_name, NAME, bytes, NAME / 2);
	strcpy(ret_name + NAME - 1, " ");
}

static const char *names_in(const json_t *value)
{
	const char *names = json_string_value(json_object_get(value, "keys"));
	size_t length = names != NULL ? strlen(names) : 0;

	return length == 0 || length % NAME != 0 || length > IN_USE_MAX * NAME
		       ? ""
		       : names;
}

static const char *stored(const struct sqs_jobs *jobs, const char *key,
			  uint64_t *ret_version)
{
	return names_in(front_store_get(jobs->parts->store, key, ret_version));
}

static bool has(const char *names, const char *name)
{
	for (; *names != '\0'; names += NAME)
		if (strncmp(names, name, NAME) == 0)
			return true;
	return false;
}

static bool is_inside(const char *path, const char *dir)
{
	char file[PATH_MAX], folder[PATH_MAX];

	return realpath(path, file) != NULL && realpath(dir, folder) != NULL &&
	       strncmp(file, folder, strlen(folder)) == 0 &&
	       file[strlen(folder)] == '/';
}

/* Return: NULL, or why the file is not usable. The earlier keys then stay. */
static const char *load(struct sqs_jobs *jobs)
{
	const struct front_seed *seed = jobs->parts->seed;
	char names[sizeof(jobs->key_names)] = "";
	struct petal_secret *secret;
	struct petal_seal_keys keys;
	int err;

	if (jobs->secret == NULL && is_inside(seed->keys.sqs_key, seed->dir))
		return "it is in the node's directory, beside the messages";
	err = petal_seal_keys_load(seed->keys.sqs_key, &keys);
	for (unsigned i = 0; err == 0 && i < keys.count; i++) {
		petal_seal_key_derive(keys.keys[i], "name", keys.keys[i]);
		write_name(keys.keys[i], names + i * NAME);
	}
	sodium_memzero(&keys, sizeof(keys));
	if (err == 0 && strcmp(names, jobs->key_names) == 0)
		return NULL;
	if (err == 0)
		err = petal_secret_load_named(seed->keys.sqs_key, "sqs",
					      SQS_RING_QUEUE, 0, NULL, &secret);
	if (err < 0)
		return petal_keyring_strerror(err);
	petal_secret_free(jobs->secret);
	jobs->secret = secret;
	strcpy(jobs->key_names, names);
	return NULL;
}

struct search {
	const char *name;
	unsigned long self;
	char fronts[sizeof(((struct front_view *)0)->fronts) + 3];
	bool is_found;
};

static void search_node(void *arg, const char *key, const json_t *value,
			uint64_t version)
{
	const char *at = json_string_value(json_object_get(value, "at"));
	char address[PETAL_MEMBER_ADDRESS_BYTES + 2];
	struct search *search = arg;
	size_t length = strlen(search->fronts);

	(void)version;
	snprintf(address, sizeof(address), ",%s,", at != NULL ? at : "");
	/* A node that has left does not count. A long list may lack members. */
	if (strtoul(key + strlen(NODES), NULL, 10) != search->self &&
	    (length == 2 || length + sizeof(address) > sizeof(search->fronts) ||
	     strstr(search->fronts, address) != NULL))
		search->is_found |= has(names_in(value), search->name);
}

static bool another_has(const struct sqs_jobs *jobs, const char *name)
{
	const struct front_view *view = jobs->parts->view;
	struct search search = { name, .self = jobs->parts->seed->node };

	snprintf(search.fronts, sizeof(search.fronts), ",%.*s,",
		 (int)sizeof(view->fronts), view != NULL ? view->fronts : "");
	front_store_each(jobs->parts->store, NODES, search_node, &search);
	return search.is_found;
}

static bool is_only_front(const struct sqs_jobs *jobs)
{
	const struct front_view *view = jobs->parts->view;

	return view == NULL || strncmp(view->fronts, jobs->parts->seed->address,
				       sizeof(view->fronts)) == 0;
}

static bool has_all(const struct sqs_jobs *jobs, const char *names)
{
	for (; *names != '\0'; names += NAME)
		if (!has(jobs->key_names, names))
			return false;
	return true;
}

static bool may_use_first(const struct sqs_jobs *jobs)
{
	return is_only_front(jobs) || another_has(jobs, jobs->key_names);
}

const char *sqs_keyfile_why_blind(const struct sqs_jobs *jobs)
{
	if (jobs->parts->seed->keys.sqs_key[0] == '\0')
		return "petald.conf does not set it";
	if (jobs->secret == NULL)
		return jobs->parts->counts->sqs_key_refusal;
	return has_all(jobs, stored(jobs, SQS_KEYS_IN_USE, NULL))
		       ? NULL
		       : "it lacks a key that other nodes use";
}

const char *sqs_keyfile_why_unfit(const struct sqs_jobs *jobs)
{
	const char *why = sqs_keyfile_why_blind(jobs);

	if (why == NULL &&
	    !has(stored(jobs, SQS_KEYS_IN_USE, NULL), jobs->key_names) &&
	    !may_use_first(jobs))
		return "no other node has its first key";
	return why;
}

bool sqs_keyfile_is_in_use(const struct sqs_jobs *jobs, const void *sealed)
{
	char name[NAME + 1];

	write_name((const uint8_t *)sealed + NAME_AT, name);
	return has(stored(jobs, SQS_KEYS_IN_USE, NULL), name);
}

bool sqs_keyfile_recall(struct sqs_jobs *jobs, const void *sealed)
{
	char name[NAME + 1], entry[SQS_KEY_BYTES];
	uint8_t key[PETAL_SEAL_KEY_BYTES];
	struct petal_seal_keys file;
	const json_t *value;
	bool is_found;

	write_name((const uint8_t *)sealed + NAME_AT, name);
	snprintf(entry, sizeof(entry), SQS_RESTORED_PREFIX "%.8s", name);
	value = front_store_get(jobs->parts->store, entry, NULL);
	is_found = value != NULL &&
		   petal_seal_keys_load(jobs->parts->seed->keys.sqs_key,
					&file) == 0 &&
		   sqs_restored_unwrap(&file, value, key);
	if (is_found)
		petal_secret_set_spare(jobs->secret, key);
	sodium_memzero(&file, sizeof(file));
	sodium_memzero(key, sizeof(key));
	return is_found;
}

void sqs_keyfile_miss(struct sqs_jobs *jobs, const void *sealed)
{
	write_name((const uint8_t *)sealed + NAME_AT, jobs->missed_key);
	strcpy(jobs->parts->counts->sqs_missing_key, jobs->missed_key);
	jobs->missed_ns = front_now_ns(jobs->front);
	sqs_keyfile_step(jobs);
}

/* @before: the names that this node has stored */
static void choose(struct sqs_jobs *jobs, const char *in_use,
		   const char *before, char *ret_names)
{
	const char *own = jobs->key_names, *missed = jobs->missed_key;

	if (*missed != '\0' && !has(in_use, missed) &&
	    another_has(jobs, missed))
		strcpy(ret_names, missed);
	else
		jobs->missed_key[0] = '\0';
	for (const char *at = in_use; *at != '\0'; at += NAME) {
		bool is_dropped = has(before, at) && at[NAME] != '\0' &&
				  has(own, in_use + strlen(in_use) - NAME);

		if (has(own, at) || (!is_dropped && another_has(jobs, at)))
			strncat(ret_names, at, NAME);
	}
	if (has_all(jobs, ret_names) && !has(ret_names, own) &&
	    may_use_first(jobs))
		sprintf(ret_names + strlen(ret_names), "%.*s", NAME, own);
}

static void swapped(void *arg, int status)
{
	struct sqs_jobs *jobs = arg;

	jobs->stores_keys = false;
	if (status == 0 || status == -PETAL_ECONFLICT)
		sqs_keyfile_step(jobs);
}

/* The keys in use change first, because only the old names of this node show a dropped key. */
static void agree(struct sqs_jobs *jobs)
{
	const struct front_seed *seed = jobs->parts->seed;
	char key[SQS_KEY_BYTES], names[(IN_USE_MAX + 2) * NAME + 1] = "";
	uint64_t version, own_version;
	const char *in_use = stored(jobs, SQS_KEYS_IN_USE, &version);
	const json_t *old;
	json_t *value;

	snprintf(key, sizeof(key), NODES "%" PRIu32, seed->node);
	old = front_store_get(jobs->parts->store, key, &own_version);
	choose(jobs, in_use, names_in(old), names);
	if (strcmp(names, in_use) != 0 && strlen(names) <= IN_USE_MAX * NAME) {
		value = json_pack("{s:s}", "keys", names);
		strcpy(key, SQS_KEYS_IN_USE);
		old = NULL;
	} else {
		value = json_pack("{s:s, s:s}", "keys", jobs->key_names, "at",
				  seed->address);
		version = own_version;
	}
	if (value != NULL && !json_equal(value, old))
		jobs->stores_keys = front_store_swap(jobs->parts->store, key,
						     version, value, swapped,
						     jobs) == 0;
	json_decref(value);
}

void sqs_keyfile_step(struct sqs_jobs *jobs)
{
	struct front_counts *counts = jobs->parts->counts;
	uint64_t now_ns = front_now_ns(jobs->front);
	const char *why;

	if (jobs->parts->seed->keys.sqs_key[0] == '\0')
		return;
	why = load(jobs);
	if (has(jobs->key_names, counts->sqs_missing_key) ||
	    now_ns > jobs->missed_ns + MISSING_NS)
		counts->sqs_missing_key[0] = '\0';
	if (jobs->secret != NULL) {
		bool has_store = front_store_revision(jobs->parts->store) != 0;

		if (has_store && !jobs->stores_keys)
			agree(jobs);
		why = sqs_keyfile_why_unfit(jobs);
		if (why == NULL || !has_store)
			jobs->fit_ns = now_ns;
		if (now_ns < jobs->fit_ns + PATIENCE_NS)
			why = sqs_keyfile_why_blind(jobs);
	}
	snprintf(counts->sqs_key_refusal, sizeof(counts->sqs_key_refusal), "%s",
		 why != NULL ? why : "");
}
