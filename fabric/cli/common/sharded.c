/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/common/sharded.h"

#include <stdckdint.h>

#include "fabric/cli/common/json.h"

json_int_t cli_sharded_plus(json_int_t a, json_int_t b)
{
	json_int_t sum;

	return ckd_add(&sum, a, b) ? INT64_MAX : sum;
}

json_int_t cli_sharded_sending(const json_t *outbox)
{
	static const char *const keys[] = { "ready", "leased", "behind",
					    "delayed" };
	json_int_t sum = 0;

	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++)
		sum = cli_sharded_plus(sum, cli_json_number(outbox, keys[i]));
	return sum;
}

/* NOLINTNEXTLINE(misc-no-recursion) */
void cli_sharded_add(json_t *sum, const json_t *queue)
{
	const char *key;
	json_t *value;

	json_object_foreach((json_t *)queue, key, value)
	{
		json_t *has = json_object_get(sum, key);
		double old = json_number_value(has);

		if (has == NULL || json_is_true(value))
			json_object_set_new(sum, key, json_deep_copy(value));
		else if (strncmp(key, "oldest_", strlen("oldest_")) == 0)
			json_object_set(sum, key,
					json_number_value(value) > old ? value
								       : has);
		else if (json_is_integer(has))
			json_integer_set(
				has,
				cli_sharded_plus(json_integer_value(has),
						 json_integer_value(value)));
		else if (json_is_real(has))
			json_real_set(has, old + json_number_value(value));
		else if (json_is_object(has))
			cli_sharded_add(has, value);
	}
}
