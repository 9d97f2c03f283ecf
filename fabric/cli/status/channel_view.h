/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_STATUS_CHANNEL_VIEW_H
#define PETAL_FABRIC_CLI_STATUS_CHANNEL_VIEW_H

#include <stdint.h>

#include <jansson.h>

#include "fabric/cli/status/channel_folders.h"

/**
 * DOC: channel_view - a picture of the channels of this host, for tables, JSON and metrics
 *
 *    folders --> snapshots --> cli_view_take() --> picture
 *                    |              ^
 *                    +-- earlier ---+
 *
 * A picture is the JSON object of "petal channels --json", whose keys petal(1) describes. Its
 * channels are sorted by folder and name. Rates and recent quantiles are the difference to an
 * earlier snapshot, so the first picture of a channel has no rates.
 */

struct cli_view {
	struct cli_folders folders;
	const char *name; /* of the only channel to look at; or NULL */
	/* The earlier snapshot is this old, up to twice that. 0: it is the last one. */
	uint64_t window_ns;
	/* Private. */
	struct cli_view_past *past; /* sorted by the channels' ids */
	size_t past_count;
};

/**
 * cli_view_take() - look at all channels
 *
 * Return: the picture, to be released by json_decref(); NULL without memory.
 */
json_t *cli_view_take(struct cli_view *view);

/** cli_view_is_healthy() - whether a picture exists, and has no fault */
bool cli_view_is_healthy(const json_t *picture);

/** cli_view_compare() - for qsort(): order two json_t * of a picture by folder and name */
int cli_view_compare(const void *a, const void *b);

/** cli_view_close() - free the earlier snapshots */
void cli_view_close(struct cli_view *view);

/** cli_view_number() - a number of an object; 0 if it has none */
static inline int64_t cli_view_number(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

#endif
