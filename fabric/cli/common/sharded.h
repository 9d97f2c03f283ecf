/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_COMMON_SHARDED_H
#define PETAL_FABRIC_CLI_COMMON_SHARDED_H

#include <stdbool.h>

#include <jansson.h>

#include "fabric/log/hash_slots.h"

/**
 * DOC: sharded - the shards of a ring as one name, for status, top and metrics
 *
 * petald lists each shard as a ring with the key "lanes", and its outbox as a queue. The input is
 * an answer of survey.h. It may come from any release, or make no sense.
 */

/** cli_sharded_name() - the name by which programs know a ring of the answer */
const char *cli_sharded_name(const json_t *ring,
			     char ret_name[PETAL_QUEUE_NAME_BYTES]);

bool cli_sharded_is_outbox(const json_t *queue);

/** cli_sharded_outbox() - the outbox of a shard as its primary has it; or NULL */
const json_t *cli_sharded_outbox(const json_t *led);

/** cli_sharded_sending() - the number of messages in an outbox */
json_int_t cli_sharded_sending(const json_t *outbox);

/** cli_sharded_is_unborn() - whether a split has yet to fill this shard, so that it has no lanes */
bool cli_sharded_is_unborn(const json_t *ring);

/** cli_sharded_add() - add the numbers of a queue to the same queue of other shards */
void cli_sharded_add(json_t *sum, const json_t *queue);

/**
 * cli_sharded_rings() - sum up each ring that has shards
 *
 * Return: the list "sharded" of petal(1), to be released by json_decref().
 */
json_t *cli_sharded_rings(const json_t *answer);

/**
 * cli_sharded_advice() - recommend splits
 *
 * A split helps if one ring or shard keeps its primary busy, while another node has time.
 *
 * Return: a list of sentences, to be released by json_decref().
 */
json_t *cli_sharded_advice(const json_t *answer);

#endif
