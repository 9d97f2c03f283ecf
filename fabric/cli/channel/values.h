/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_CHANNEL_VALUES_H
#define PETAL_FABRIC_CLI_CHANNEL_VALUES_H

#include "rings/channel.h"

/**
 * DOC: values - the last message of each key, at one place of a recording
 *
 * A recording or a replay that begins at that place sends these first.
 */

struct cli_value {
	struct cli_value *newer, *older; /* as for insque(3) */
	uint8_t key[PETAL_CHANNEL_KEY_BYTES_MAX];
	uint32_t length;
	void *bytes;
};

/* It begins with zeros. */
struct cli_values {
	void *tree;
	struct cli_value ends; /* of a circular list */
	uint32_t key_bytes;
};

/**
 * cli_values_put() - note a message
 * @key_bytes: 0: the channel has no keys. A change clears the values
 *
 * Return: 1; 0: the key has had this value; or -ENOMEM.
 */
int cli_values_put(struct cli_values *values, uint32_t key_bytes,
		   const void *bytes, uint32_t length);

/** cli_values_next() - the value after @value, or with NULL the oldest; deletions are skipped */
const struct cli_value *cli_values_next(const struct cli_values *values,
					const struct cli_value *value);

void cli_values_clear(struct cli_values *values);

#endif
