/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/backup/catalog.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/front/rights.h"
#include "fabric/front/sqs/restored.h"
#include "fabric/program/ask.h"
#include "fabric/config/ring_config.h"
#include "fabric/ring/dial.h"
#include "shm/clock.h"
#include "shm/error.h"

#define ANSWER_NS PETAL_S(5)

static void end(struct backup_catalog *catalog, int err, const char *why)
{
	catalog->err = err;
	catalog->is_asking = false;
	if (err < 0) {
		backup_fail(catalog->why, "cannot list the rings: %s", why);
	} else if (!catalog->is_same) {
		catalog->result = json_incref(catalog->partial);
		catalog->trusts_digest = catalog->digest == catalog->new_digest;
		catalog->digest = catalog->new_digest;
	}
	json_decref(catalog->partial);
	catalog->partial = NULL;
}

static void on_page(struct petal_client_call *call);

static void ask_page(struct backup_catalog *catalog, const char *after)
{
	json_t *request =
		json_pack("{s:s, s:s, s:s, s:b, s:I}", "op",
			  catalog->has_rings ? "store-list" : "rings", "prefix",
			  "sqs/", "after", after, "for_backup", 1, "unless",
			  catalog->trusts_digest ? catalog->digest : 0);
	int err = -ENOMEM;

	catalog->request = json_dumps(request, JSON_COMPACT);
	json_decref(request);
	catalog->call = (struct petal_client_call){
		.size = sizeof(catalog->call),
		.verb = PETAL_CLIENT_ASK,
		.deadline_ns = petal_clock_now_ns() + ANSWER_NS,
		.done = on_page,
		.context = catalog,
		.request = catalog->request,
	};
	if (catalog->request != NULL)
		err = petal_client_start(catalog->client, &catalog->call);
	if (err < 0) {
		free(catalog->request);
		end(catalog, err, petal_client_why(catalog->client));
	}
}

static void add_rings(struct backup_catalog *catalog, const json_t *rings)
{
	const json_t *ring;
	size_t i;

	json_array_foreach (rings, i, ring) {
		const char *name = cli_ask_text(ring, "name");
		json_int_t primary =
			json_integer_value(json_object_get(ring, "primary"));

		if (primary > 0 && primary <= PETAL_MEMBER_NODE_MAX)
			catalog->leads[primary] = true;
		/* A cut leads to the further shards of its ring. */
		if (!backup_is_name(name) ||
		    json_object_get(ring, "restoring") != NULL)
			continue;
		json_object_set_new(
			catalog->partial, name,
			json_pack("{s:s, s:s, s:s, s:O, s:b}", "ring", name,
				  "level",
				  cli_ask_text(json_object_get(ring, "level"),
					       "least"),
				  "when_out", cli_ask_text(ring, "when_out"),
				  "known_ms", json_object_get(ring, "known_ms"),
				  "sparse",
				  json_object_get(ring, "sparse") != NULL));
	}
}

/* The ring of a queue goes by the queue's name. Rings of unmade or deleted queues are left out. */
static void add_queue(json_t *all, json_t *value, json_t *keys)
{
	const char *ring = cli_ask_text(value, "ring");
	json_t *settings, *gone;
	char name[BACKUP_NAME_BYTES];
	size_t i;

	json_array_foreach (json_object_get(value, "gone"), i, gone) {
		if (json_is_string(gone))
			json_object_del(all, json_string_value(gone));
	}
	json_object_del(value, "gone");
	settings = json_object_get(all, ring);
	snprintf(name, sizeof(name), "sqs:%s", cli_ask_text(value, "name"));
	if (settings == NULL || !backup_is_name(name))
		return;
	if (json_is_true(json_object_get(value, "made"))) {
		json_object_set(settings, "sqs", value);
		if (sqs_restored_needs_keys(value))
			json_object_set(settings, "sqs_keys", keys);
		json_object_set(all, name, settings);
	}
	json_object_del(all, ring);
}

static void take_page(struct backup_catalog *catalog, const json_t *page)
{
	json_int_t time_ms =
		json_integer_value(json_object_get(page, "time_ms"));
	const char *next = cli_ask_text(page, "next");
	const json_t *entry;
	size_t i;

	if (time_ms > 0)
		backup_clock_set((uint64_t)time_ms);
	json_decref(catalog->rights);
	catalog->rights =
		json_pack("{s:O}", "backup", json_object_get(page, "backup"));
	if (json_object_get(page, "sqs_keys") != NULL) {
		json_decref(catalog->sqs_keys);
		catalog->sqs_keys =
			json_incref(json_object_get(page, "sqs_keys"));
	}
	json_array_foreach (json_object_get(page, "entries"), i, entry) {
		add_queue(catalog->partial, json_object_get(entry, "value"),
			  catalog->sqs_keys);
		if (json_is_true(json_object_get(page, "more")) &&
		    json_object_get(page, "next") == NULL)
			next = cli_ask_text(entry, "key");
	}
	if (json_object_get(page, "digest") != NULL) {
		catalog->new_digest =
			json_integer_value(json_object_get(page, "digest"));
		catalog->is_same = json_object_get(page, "rings") == NULL;
		if (catalog->is_same) {
			end(catalog, 0, NULL);
			return;
		}
		memset(catalog->leads, 0, sizeof(catalog->leads));
	}
	add_rings(catalog, json_object_get(page, "rings"));
	if (!catalog->has_rings && time_ms == 0) {
		end(catalog, -PETAL_EVERSION, NODE_TOO_OLD);
	} else if (!catalog->has_rings &&
		   !json_is_true(json_object_get(page, "complete"))) {
		end(catalog, -EAGAIN,
		    "the node does not know yet which rings there are");
	} else if (next[0] != '\0' || !catalog->has_rings) {
		catalog->has_rings |= next[0] == '\0';
		ask_page(catalog, next);
	} else {
		end(catalog, 0, NULL);
	}
}

static void on_page(struct petal_client_call *call)
{
	struct backup_catalog *catalog = call->context;
	json_t *page = call->result < 0 ? NULL
					: json_loads(call->answer, 0, NULL);

	free(catalog->request);
	if (call->result < 0)
		end(catalog, call->result, call->why);
	else if (page == NULL)
		end(catalog, -EBADMSG, "the answer is no JSON");
	else
		take_page(catalog, page);
	json_decref(page);
}

void backup_catalog_ask(struct backup_catalog *catalog)
{
	catalog->partial = json_object();
	catalog->is_asking = true;
	catalog->has_rings = false;
	catalog->new_digest = 0;
	ask_page(catalog, "");
}

bool backup_catalog_covers(const struct backup_catalog *catalog,
			   const char *name)
{
	const char *colon = strchr(name, ':');

	return catalog->rights == NULL ||
	       (colon != NULL ? front_rights_allow_sqs(catalog->rights,
						       FRONT_BACKUP, colon + 1)
			      : front_rights_allow(catalog->rights,
						   FRONT_BACKUP, name, NULL));
}

bool backup_catalog_is_sealed(const json_t *settings)
{
	return sqs_restored_needs_keys(json_object_get(settings, "sqs"));
}

bool backup_catalog_dead(const json_t *settings,
			 char ret_name[BACKUP_NAME_BYTES])
{
	const json_t *dead =
		json_object_get(json_object_get(settings, "sqs"), "dead");

	snprintf(ret_name, BACKUP_NAME_BYTES, "sqs:%s",
		 cli_ask_text(dead, "queue"));
	return backup_is_name(ret_name);
}
