/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_STATUS_TEXT_H
#define PETAL_FABRIC_CLI_STATUS_TEXT_H

#include <stdint.h>

#include <jansson.h>

static inline const char *text(const json_t *object, const char *key)
{
	const char *value = json_string_value(json_object_get(object, key));

	return value == NULL ? "?" : value;
}

static inline int64_t number(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

static inline bool is_true(const json_t *object, const char *key)
{
	return json_is_true(json_object_get(object, key));
}

/* Its directory was lost, and it joins again. */
static inline bool has_no_vote(const json_t *registry)
{
	return json_is_true(json_object_get(registry, "joins"));
}

void cli_status_print_nodes(const json_t *answer);
void cli_status_print_rings(const json_t *answer);

#endif
