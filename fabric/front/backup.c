/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/backup.h"

#include <string.h>

#include "fabric/front/rights.h"
#include "fabric/front/sqs/restored.h"

#define QUEUES "sqs/" /* in the store */

struct search {
	const json_t *rights;
	const char *ring;
	bool is_allowed;
};

static const char *text_of(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text != NULL ? text : "";
}

static bool allows_queue(const json_t *rights, const json_t *value)
{
	return front_rights_allow_sqs(rights, FRONT_BACKUP,
				      text_of(value, "name")) ||
	       front_rights_allow(rights, FRONT_BACKUP, text_of(value, "ring"),
				  NULL);
}

static void visit(void *arg, const char *key, const json_t *value,
		  uint64_t version)
{
	struct search *search = arg;

	(void)key;
	(void)version;
	search->is_allowed |= strcmp(text_of(value, "ring"), search->ring) ==
				      0 &&
			      allows_queue(search->rights, value);
}

bool front_backup_has_right(const json_t *rights)
{
	return json_array_size(json_object_get(rights, "backup")) > 0;
}

bool front_backup_allows(const struct front_store *store, const json_t *rights,
			 const char *ring)
{
	struct search search = { rights, ring, false };

	if (ring[0] == '\0' || !front_backup_has_right(rights))
		return false;
	if (front_rights_allow(rights, FRONT_BACKUP, ring, NULL))
		return true;
	front_store_each(store, QUEUES, visit, &search);
	return search.is_allowed;
}

bool front_backup_is_list(const json_t *request)
{
	const char *op = text_of(request, "op");

	return json_is_true(json_object_get(request, "for_backup")) &&
	       (strcmp(op, "rings") == 0 ||
		(strcmp(op, "store-list") == 0 &&
		 strcmp(text_of(request, "prefix"), QUEUES) == 0));
}

bool front_backup_is_of_mirror(const json_t *request)
{
	return strcmp(text_of(request, "op"), "mirror-report") == 0 ||
	       strcmp(text_of(request, "op"), "digests-of") == 0;
}

bool front_backup_filter(const struct front_store *store, const json_t *rights,
			 const char *request, json_t *answer)
{
	json_t *rings = json_object_get(answer, "rings");
	json_t *entries = json_object_get(answer, "entries");
	json_t *parsed = json_loads(request, 0, NULL);
	bool is_list = front_backup_is_list(parsed) || entries != NULL;
	size_t count = json_array_size(entries);
	bool needs_keys = false;

	json_decref(parsed);
	if (!is_list)
		return false;
	json_object_set(answer, "backup", json_object_get(rights, "backup"));
	for (size_t i = json_array_size(rings); i-- > 0;) {
		if (!front_backup_allows(store, rights,
					 text_of(json_array_get(rings, i),
						 "name")))
			json_array_remove(rings, i);
	}
	/* The next page begins behind the last entry, which may be removed. */
	if (json_is_true(json_object_get(answer, "more")))
		json_object_set(
			answer, "next",
			json_object_get(json_array_get(entries, count - 1),
					"key"));
	for (size_t i = count; i-- > 0;) {
		const json_t *value =
			json_object_get(json_array_get(entries, i), "value");

		if (allows_queue(rights, value))
			needs_keys |= sqs_restored_needs_keys(value);
		else
			json_array_remove(entries, i);
	}
	if (!needs_keys)
		json_object_del(answer, "sqs_keys");
	return true;
}
