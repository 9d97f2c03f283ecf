/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The answer to a look travels with the counts of the lease tables, and the other messages beside
 * them. A program gets the sums.
 */
#include <jansson.h>

#include "fabric/client/core/private.h"

static json_int_t number_of(const json_t *queue, const char *key)
{
	return json_integer_value(json_object_get(queue, key));
}

static void add(json_t *queue, const char *key, json_int_t more)
{
	json_object_set_new(queue, key,
			    json_integer(number_of(queue, key) + more));
}

/* A program that still adds the old key to the counts gets the right sum, too. */
static json_int_t move(json_t *queue, const char *from, const char *to)
{
	json_int_t count = number_of(queue, from);

	if (json_object_get(queue, from) != NULL) {
		add(queue, to, count);
		add(queue, from, -count);
	}
	return count;
}

char *client_counts_add_up(const char *answer)
{
	json_t *look = json_loads(answer, 0, NULL), *queue;
	char *text;
	size_t i;

	json_array_foreach (json_object_get(look, "queues"), i, queue) {
		json_int_t all = move(queue, "outside", "slotless");
		json_int_t ready =
			move(queue, "outside_ready", "slotless_ready");
		json_int_t delayed =
			move(queue, "outside_delayed", "slotless_delayed");

		add(queue, "enqueued", all);
		add(queue, "ready", ready);
		add(queue, "delayed", delayed);
		add(queue, "behind", all - ready - delayed);
		if (json_is_true(json_object_get(queue, "removed")))
			json_object_set_new(queue, "name", json_string(""));
	}
	text = json_dumps(look, JSON_COMPACT);
	json_decref(look);
	return text;
}
