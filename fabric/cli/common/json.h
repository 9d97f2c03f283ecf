/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_COMMON_JSON_H
#define PETAL_FABRIC_CLI_COMMON_JSON_H

#include <string.h>

#include <jansson.h>

#include "fabric/program/ask.h"

/**
 * DOC: json - values of an answer of petald, which may lack any of them
 *
 * A path such as "journal.used_bytes" leads into nested objects. A missing number is 0, and a
 * missing flag is neither true nor false. cli_ask_text() reads a text.
 */

static inline json_t *cli_json_get(const json_t *object, const char *path)
{
	for (const char *dot; (dot = strchr(path, '.')) != NULL; path = dot + 1)
		object = json_object_getn(object, path, (size_t)(dot - path));
	return json_object_get(object, path);
}

static inline bool cli_json_has(const json_t *object, const char *path)
{
	return cli_json_get(object, path) != NULL;
}

static inline json_int_t cli_json_number(const json_t *object, const char *path)
{
	return json_integer_value(cli_json_get(object, path));
}

static inline bool cli_json_is_true(const json_t *object, const char *path)
{
	const json_t *value = cli_json_get(object, path);

	return json_is_true(value);
}

static inline bool cli_json_is_false(const json_t *object, const char *path)
{
	const json_t *value = cli_json_get(object, path);

	return json_is_false(value);
}

static inline bool cli_json_is(const json_t *object, const char *path,
			       const char *text)
{
	const char *value = json_string_value(cli_json_get(object, path));

	return value != NULL && strcmp(value, text) == 0;
}

#endif
