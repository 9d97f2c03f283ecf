/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/channel/values.h"

#include <errno.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>

static int by_key(const void *one, const void *other)
{
	return memcmp(((const struct cli_value *)one)->key,
		      ((const struct cli_value *)other)->key,
		      PETAL_CHANNEL_KEY_BYTES_MAX);
}

static struct cli_value *value_of(struct cli_values *values, const void *bytes)
{
	struct cli_value wanted = {}, *value, **found;

	memcpy(wanted.key, bytes, values->key_bytes);
	found = (struct cli_value **)tfind(&wanted, &values->tree, by_key);
	if (found != NULL)
		return *found;
	value = malloc(sizeof(*value));
	if (value == NULL)
		return NULL;
	*value = wanted;
	if (tsearch(value, &values->tree, by_key) != NULL)
		return value;
	free(value);
	return NULL;
}

int cli_values_put(struct cli_values *values, uint32_t key_bytes,
		   const void *bytes, uint32_t length)
{
	struct cli_value *value;
	void *copy;

	if (key_bytes != values->key_bytes) {
		cli_values_clear(values);
		values->key_bytes = key_bytes;
		values->ends.newer = values->ends.older = &values->ends;
	}
	if (key_bytes - 1 >= PETAL_CHANNEL_KEY_BYTES_MAX || length < key_bytes)
		return 1;
	value = value_of(values, bytes);
	if (value == NULL)
		return -ENOMEM;
	if (value->length == length && memcmp(value->bytes, bytes, length) == 0)
		return 0;
	copy = realloc(value->bytes, length);
	if (copy == NULL)
		return -ENOMEM;
	value->bytes = memcpy(copy, bytes, length);
	value->length = length;
	remque(value);
	insque(value, values->ends.older);
	return 1;
}

const struct cli_value *cli_values_next(const struct cli_values *values,
					const struct cli_value *value)
{
	value = (value != NULL ? value : &values->ends)->newer;
	while (value != NULL && value != &values->ends &&
	       value->length == values->key_bytes)
		value = value->newer;
	return value == &values->ends ? NULL : value;
}

static void value_free(void *value)
{
	free(((struct cli_value *)value)->bytes);
	free(value);
}

void cli_values_clear(struct cli_values *values)
{
	tdestroy(values->tree, value_free);
	*values = (struct cli_values){};
}
