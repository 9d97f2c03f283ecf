/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_QUEUE_H
#define PETAL_FABRIC_FRONT_SQS_QUEUE_H

#include <jansson.h>
#include <stdint.h>

#include "actors/port.h"
#include "fabric/front/sqs/fault.h"

/*
 * A queue as the front's store has it, and the rules for its attributes. All functions are pure.
 *
 *    "sqs/orders": {"name": "orders", "ring": "sqs-orders-5f0c1e7a", "made": true,
 *                   "created": SECONDS, "modified": SECONDS, "attributes": {...}, "tags": {...},
 *                   "dead": {"queue": NAME, "receives": 5}, "gone": [RING, ...],
 *                   "purges": 2, "scope_from": SECONDS}
 *
 * The queue exists if "made" is true. "attributes" has the strings that clients have set. "dead"
 * repeats the RedrivePolicy. "gone" lists earlier rings of this name, which must be deleted.
 */

#define SQS_PREFIX "sqs/"
#define SQS_ACCOUNT "000000000000"
#define SQS_RING_QUEUE "messages"
#define SQS_NAME_BYTES 81u
#define SQS_RING_BYTES 32u
#define SQS_KEY_BYTES 58u
#define SQS_ARN_BYTES 192u
#define SQS_MESSAGE_MAX 1048576u
#define SQS_DELAY_MAX_S 900u
#define SQS_WAIT_MAX_S 20u
#define SQS_VISIBILITY_MAX_S 43200u

/* The settings that messages need. */
struct sqs_queue {
	char name[SQS_NAME_BYTES];
	char ring[SQS_RING_BYTES];
	char dead[SQS_NAME_BYTES]; /* the queue for dead letters; "": none */
	uint32_t receives_max;
	uint32_t delay_s, wait_s, visibility_s, retention_s, length_max;
	enum petal_level level;
	bool is_fifo;
	bool is_sealed;     /* SqsManagedSseEnabled */
	bool hashes_bodies; /* ContentBasedDeduplication */
	bool has_ids_by_group;
	uint64_t scope_from_s; /* until then, the other DeduplicationScope applies */
	uint32_t purges; /* so far; each one ends the deduplication of earlier ids */
};

bool sqs_queue_is_name(const char *name);
bool sqs_queue_is_fifo_name(const char *name);
void sqs_queue_key(const char *name, char ret_key[SQS_KEY_BYTES]);
void sqs_queue_arn(const char *name, const char *region,
		   char ret_arn[SQS_ARN_BYTES]);

/* Return: the name in the ARN of a queue, which may be NULL; NULL if it is none. */
const char *sqs_queue_of_arn(const char *arn);

/* Return: false unless @value, which may be NULL, is a queue that exists. */
bool sqs_queue_read(const json_t *value, struct sqs_queue *ret_queue);

/* Return: the value of a queue whose ring is not made yet; NULL for lack of memory. */
json_t *sqs_queue_new(const char *name, const uint8_t random[4],
		      uint64_t now_s);

/* Checks the map @attributes of a request, and sets them in @value. Return: false with a fault. */
bool sqs_queue_set(json_t *value, json_t *attributes, struct sqs_fault *fault);
/* The same for tags. */
bool sqs_queue_tag(json_t *value, json_t *tags, struct sqs_fault *fault);

/* Return: the name of attribute @index, from 0 on; NULL after the last one. */
const char *sqs_queue_attribute_name(unsigned index);
/* Return: the attribute, or its default; NULL if the queue has neither. */
const char *sqs_queue_attribute(const json_t *value, const char *name);
/* The same for a number; 0 in place of NULL. */
uint64_t sqs_queue_number(const json_t *value, const char *name);

/* Return: the request to petald that creates the ring; NULL for lack of memory. */
json_t *sqs_queue_ring_request(const json_t *value);

#endif
