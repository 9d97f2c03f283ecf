/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_COMMON_SHARDED_H
#define PETAL_FABRIC_CLI_COMMON_SHARDED_H

#include <jansson.h>

#include "fabric/log/hash_slots.h"

/**
 * DOC: sharded - sums over the shards of a ring
 *
 * petald lists each shard as a ring with the key "lanes", and its outbox as a queue. Its numbers
 * may make no sense, so the sums saturate.
 */

json_int_t cli_sharded_plus(json_int_t a, json_int_t b);

/** cli_sharded_sending() - the number of messages in an outbox */
json_int_t cli_sharded_sending(const json_t *outbox);

/** cli_sharded_add() - add the numbers of a queue to the same queue of other shards */
void cli_sharded_add(json_t *sum, const json_t *queue);

#endif
