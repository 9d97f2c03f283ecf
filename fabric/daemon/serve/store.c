/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and changes the front's keys of the registry (fabric/front/store.h). The "revision" of an
 * answer is the registry's revision plus one, so it is never 0, and greater than each version.
 */
#include "fabric/daemon/serve/store.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

#include "fabric/config/shape.h"
#include "fabric/daemon/serve/front.h"
#include "fabric/daemon/serve/vault.h"
#include "fabric/daemon/serve/view.h"
#include "fabric/front/sqs/restored.h"
#include "fabric/front/store.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/cas.h"
#include "shm/error.h"

#define PREFIX_BYTES (sizeof(FRONT_STORE_PREFIX) - 1)
#define PAGE_BYTES (96u << 10)
#define ENTRY_BYTES 48u /* of an entry's JSON, besides its key and its value */
/* The other swaps stay free for failovers. */
#define SWAPS_MAX (DAEMON_SWAPS_MAX / 4)

static_assert(PREFIX_BYTES + FRONT_STORE_KEY_MAX == PETAL_REGISTRY_KEY_MAX &&
		      FRONT_STORE_VALUE_MAX == PETAL_REGISTRY_VALUE_MAX,
	      "the limits of the store are those of the registry");

struct page {
	struct daemon *d;
	const char *after;
	uint64_t since;
	bool has_all_keys, has_secrets, is_full;
	json_int_t count;
	size_t bytes;
	json_t *entries;
};

static uint64_t revision_of(const struct daemon *d)
{
	return replica_swaps_revision(&d->node) + 1;
}

static int add_entry(void *arg, const char *whole_key, const void *bytes,
		     uint32_t length, uint64_t version)
{
	const char *key = whole_key + PREFIX_BYTES;
	struct page *page = arg;
	json_t *value = NULL;

	page->count++;
	if (strcmp(key, page->after) <= 0 ||
	    (version < page->since && !page->has_all_keys))
		return 0;
	page->is_full = page->bytes >= PAGE_BYTES;
	if (page->is_full)
		return 1;
	page->bytes += ENTRY_BYTES + 2 * strlen(key);
	if (version >= page->since) {
		value = json_loadb(bytes, length, 0, NULL);
		if (!json_is_object(value)) {
			json_decref(value);
			value = json_object();
		}
		page->bytes += length;
	}
	if (page->has_secrets)
		daemon_vault_unseal(page->d, value);
	else if (json_object_del(value, "secret") == 0)
		json_object_set_new(value, "plaintext", json_true());
	json_object_del(value, "sealed");
	json_array_append_new(page->entries,
			      json_pack("{s:s, s:I, s:o*}", "key", key,
					"version", (json_int_t)version, "value",
					value));
	return 0;
}

/* Makes the registry's key. Returns false if @text has other characters than those of a key. */
static bool name_key(const char *text, char key[PETAL_REGISTRY_KEY_MAX + 1])
{
	if (strlen(text) > FRONT_STORE_KEY_MAX)
		return false;
	for (const char *c = text; *c != '\0'; c++) {
		if (*c <= ' ' || *c > '~')
			return false;
	}
	snprintf(key, PETAL_REGISTRY_KEY_MAX + 1, FRONT_STORE_PREFIX "%s",
		 text);
	return true;
}

static const char *text_of(const json_t *request, const char *key)
{
	const char *text = json_string_value(json_object_get(request, key));

	return text == NULL ? "" : text;
}

struct leads {
	struct replica *node;
	json_t *maps;   /* by the names of rings */
	json_t *shards; /* the ring of each shard that this node leads */
};

static int add_shard(void *arg, const char *key, const void *value,
		     uint32_t length, uint64_t version)
{
	const char *name = key + strlen(PETAL_RING_CONFIG_PREFIX);
	struct leads *leads = arg;
	const struct daemon_ring *known = replica_slots_find(leads->node, name);
	struct petal_ring_config parsed;
	const struct petal_ring_config *config = &parsed;
	char ring[PETAL_QUEUE_NAME_BYTES];
	uint64_t map;

	/* This runs after each change of the registry, so it must not parse all values. */
	if (known != NULL && known->config.version == version)
		config = &known->config;
	else if (memmem(value, length, PETAL_LANES_OUTBOX,
			strlen(PETAL_LANES_OUTBOX)) == NULL ||
		 petal_ring_config_parse(name, value, length, version,
					 &parsed) < 0)
		return 0;
	if (config->is_restoring || petal_shape_outbox(config) == 0)
		return 0;
	petal_lanes_ring(name, ring);
	map = (uint64_t)json_integer_value(json_object_get(leads->maps, ring)) |
	      petal_lanes_map(petal_shape_lanes(config));
	json_object_set_new(leads->maps, ring, json_integer((json_int_t)map));
	if (config->primary == leads->node->config.self)
		json_object_set_new(leads->shards, name, json_string(ring));
	return 0;
}

/* Returns the shards whose outboxes the front has to deliver: see fabric/front/courier.h. */
static json_t *list_leads(struct daemon *d)
{
	struct leads leads = { &d->node, json_object(), json_object() };
	const char *name;
	json_t *ring;

	petal_registry_each(d->node.registry, PETAL_RING_CONFIG_PREFIX,
			    add_shard, &leads);
	json_object_foreach(leads.shards, name, ring)
	{
		json_object_set(leads.shards, name,
				json_object_get(leads.maps,
						json_string_value(ring)));
	}
	json_decref(leads.maps);
	return leads.shards;
}

struct sqs_keys {
	struct petal_seal_keys file;
	json_t *list;
};

static int add_restored(void *arg, const char *name, const void *bytes,
			uint32_t length, uint64_t version)
{
	json_t *value = json_loadb(bytes, length, 0, NULL);
	uint8_t key[PETAL_SEAL_KEY_BYTES];
	struct sqs_keys *keys = arg;

	(void)name;
	(void)version;
	if (sqs_restored_unwrap(&keys->file, value, key))
		json_array_append_new(keys->list,
				      sqs_restored_hex(key, sizeof(key)));
	sodium_memzero(key, sizeof(key));
	json_decref(value);
	return 0;
}

/* Returns the keys of the file sqs_key, and then the restored ones; NULL if some may be missing. */
static json_t *list_sqs_keys(struct daemon *d)
{
	struct sqs_keys keys;

	if ((d->front.shared != NULL &&
	     d->front.shared->front.counts.sqs_key_refusal[0] != '\0') ||
	    petal_seal_keys_load(d->keys.files.sqs_key, &keys.file) < 0)
		return NULL;
	keys.list = json_array();
	for (unsigned i = 0; i < keys.file.count; i++)
		json_array_append_new(keys.list,
				      sqs_restored_hex(keys.file.keys[i],
						       PETAL_SEAL_KEY_BYTES));
	petal_registry_each(d->node.registry,
			    FRONT_STORE_PREFIX SQS_RESTORED_PREFIX,
			    add_restored, &keys);
	sodium_memzero(&keys.file, sizeof(keys.file));
	return keys.list;
}

static void on_list(struct daemon *d, struct daemon_client *client,
		    const json_t *request)
{
	struct page page = {
		.d = d,
		.after = text_of(request, "after"),
		.since = (uint64_t)json_integer_value(
			json_object_get(request, "since")),
		.has_all_keys = json_is_true(json_object_get(request, "all")),
		.has_secrets = daemon_front_is(d, client->pid),
	};
	char prefix[PETAL_REGISTRY_KEY_MAX + 1];
	uint64_t revision = revision_of(d);
	json_t *answer;

	if (!name_key(text_of(request, "prefix"), prefix)) {
		replica_clients_refuse(
			&d->node, client, -EINVAL,
			"expected the beginning of a key as prefix");
		return;
	}
	if (!d->node.checked) {
		replica_clients_refuse(
			&d->node, client, -EAGAIN,
			"this node has not read the registry yet, "
			"because no majority of its voters answers");
		return;
	}
	if (page.has_secrets && daemon_vault_version(d) >= page.since)
		page.since = 0;
	page.entries = json_array();
	petal_registry_each(d->node.registry, prefix, add_entry, &page);
	answer = json_pack("{s:b, s:I, s:b, s:o}", "ok", 1, "revision",
			   (json_int_t)revision, "more", page.is_full,
			   "entries", page.entries);
	if (!page.is_full && revision_of(d) == revision)
		json_object_set_new(answer, "count", json_integer(page.count));
	if (!page.is_full && page.has_secrets)
		json_object_set_new(answer, "leads", list_leads(d));
	if (json_is_true(json_object_get(request, "for_backup")))
		json_object_set_new(answer, "sqs_keys", list_sqs_keys(d));
	replica_clients_answer(&d->node, client, answer, NULL, 0);
}

static const char *refusal_words(int status)
{
	switch (status) {
	case -PETAL_ECONFLICT:
		return "the key has another version";
	case -ENOSPC:
		return "the registry is full";
	default:
		return "the registry has not confirmed the change, because no "
		       "majority of its voters answers";
	}
}

static void decided(struct replica *node, const struct daemon_swap *swap,
		    int status)
{
	struct daemon_client *client = replica_swaps_client(swap);
	json_t *answer;

	daemon_of(node)->front.swaps--;
	if (client == NULL)
		return;
	answer = json_pack("{s:b, s:I}", "ok", status == 0, "revision",
			   (json_int_t)swap->revision + 1);
	if (memmem(swap->value, swap->length,
		   "\"secret\":", strlen("\"secret\":")) != NULL)
		json_object_set_new(answer, "plaintext", json_true());
	if (status < 0) {
		json_object_set_new(answer, "error", json_integer(status));
		json_object_set_new(answer, "message",
				    json_string(refusal_words(status)));
	}
	replica_clients_answer(node, client, answer, NULL, 0);
}

static void submit(struct daemon *d, struct daemon_client *client,
		   enum daemon_swap_kind kind, const char *key,
		   uint64_t expected, const char *text, size_t length)
{
	struct daemon_swap *swap = NULL;

	if (d->front.swaps < SWAPS_MAX)
		swap = replica_swaps_add(&d->node, kind, decided, key, expected,
					 text, (uint32_t)length);
	if (swap == NULL) {
		replica_clients_refuse(&d->node, client, -EAGAIN,
				       "too many changes are under way");
		return;
	}
	d->front.swaps++;
	replica_swaps_await(swap, client);
}

static void swap_value(struct daemon *d, struct daemon_client *client,
		       const json_t *request)
{
	const json_t *value = json_object_get(request, "value");
	json_int_t version =
		json_integer_value(json_object_get(request, "version"));
	char key[PETAL_REGISTRY_KEY_MAX + 1], text[FRONT_STORE_VALUE_MAX];
	size_t length =
		json_is_object(value)
			? json_dumpb(value, text, sizeof(text), JSON_COMPACT)
			: 0;

	if (!name_key(text_of(request, "key"), key) ||
	    key[PREFIX_BYTES] == '\0' || version < 0 ||
	    (length == 0 && (value != NULL || version == 0)))
		replica_clients_refuse(
			&d->node, client, -EINVAL,
			"expected a key, its version, and an object "
			"as the value, or none to delete the key");
	else if (length > sizeof(text))
		replica_clients_refuse(&d->node, client, -EMSGSIZE,
				       "the value has more than 4096 bytes");
	else
		submit(d, client, DAEMON_SWAP_VALUE, key, (uint64_t)version,
		       text, length);
}

static void on_swap(struct daemon *d, struct daemon_client *client,
		    const json_t *request);

static void vault_made(struct replica *node, const struct daemon_swap *swap,
		       int status)
{
	struct daemon_client *client = replica_swaps_client(swap);
	struct daemon *d = daemon_of(node);
	char cookie[24];

	snprintf(cookie, sizeof(cookie), "%" PRIu64, swap->cookie);
	d->front.swaps--;
	if (client != NULL && (status == 0 || status == -PETAL_ECONFLICT))
		on_swap(d, client, json_object_get(d->front.postponed, cookie));
	else if (client != NULL)
		replica_clients_refuse(node, client, status,
				       refusal_words(status));
	json_object_del(d->front.postponed, cookie);
}

static bool await_vault(struct daemon *d, struct daemon_client *client,
			json_t *request)
{
	struct daemon_swap *swap = d->front.swaps < SWAPS_MAX
					   ? daemon_vault_create(d, vault_made)
					   : NULL;
	char cookie[24];

	if (swap == NULL)
		return false;
	if (d->front.postponed == NULL)
		d->front.postponed = json_object();
	snprintf(cookie, sizeof(cookie), "%" PRIu64, swap->cookie);
	json_object_set(d->front.postponed, cookie, request);
	d->front.swaps++;
	replica_swaps_await(swap, client);
	return true;
}

static void on_swap(struct daemon *d, struct daemon_client *client,
		    const json_t *request)
{
	json_t *copy = json_deep_copy(request);
	int err = daemon_vault_seal(d, json_object_get(copy, "value"));

	if (err == 0)
		swap_value(d, client, copy);
	else if (err == -EINVAL)
		replica_clients_refuse(&d->node, client, err,
				       "expected a secret of 40 characters");
	else if (err < 0)
		replica_clients_refuse(
			&d->node, client, -EAGAIN,
			"this node cannot encrypt secrets until another node has its public key");
	else if (!await_vault(d, client, copy))
		replica_clients_refuse(&d->node, client, -EAGAIN,
				       "too many changes are under way");
	json_decref(copy);
}

bool daemon_store_serve(struct daemon *d, struct daemon_client *client,
			const char *op, const json_t *request)
{
	if (strcmp(op, "store-list") == 0)
		on_list(d, client, request);
	else if (strcmp(op, "store-swap") == 0)
		on_swap(d, client, request);
	else if (strcmp(op, "store-sync") == 0)
		submit(d, client, DAEMON_SWAP_BARRIER, "barrier", UINT64_MAX,
		       "", 0);
	else
		return false;
	return true;
}

void daemon_store_step(struct daemon *d, bool has_news)
{
	struct daemon_front *f = &d->front;
	uint64_t revision;

	daemon_view_step(d);
	daemon_vault_step(d);
	if (f->shared == NULL || !d->node.checked ||
	    (!has_news && f->told_revision != 0))
		return;
	revision = revision_of(d);
	if (revision != f->told_revision)
		eventfd_write(f->front.fds[FRONT_FD_CHANGED], 1);
	f->told_revision = revision;
}

void daemon_store_close(struct daemon *d)
{
	daemon_vault_close(d);
	json_decref(d->front.postponed);
	free(d->sync);
	d->front.postponed = NULL;
	d->sync = NULL;
}
