/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_REQUEST_H
#define PETAL_FABRIC_FRONT_SQS_REQUEST_H

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#include "fabric/front/http.h"
#include "fabric/front/sqs/fault.h"

/*
 * A request in either encoding becomes one JSON object, with the names of the JSON encoding and
 * the key "Action". So these two give the same object:
 *
 *    Action=TagQueue&Tag.1.Key=a&Tag.1.Value=b
 *    X-Amz-Target: AmazonSQS.TagQueue    {"Tags": {"a": "b"}}
 *
 * A string of the object may have any bytes, and a value may have any type. All functions are pure.
 */

#define SQS_BATCH_MAX 10u

/* One NAME=VALUE of a query, not decoded. */
struct sqs_pair {
	const char *name, *value;
	size_t name_length, value_length;
};

/* Takes the next pair from the bytes between *@at and @end. Return: false at the end. */
bool sqs_pair_next(const char **at, const char *end, struct sqs_pair *ret_pair);

/* The caller releases *@ret_request. Return: false with a fault. */
bool sqs_request_parse(const struct front_http_request *http,
		       json_t **ret_request, struct sqs_fault *fault);

/* Return: NULL unless @value is a string that passes sqs_is_text(). */
const char *sqs_string(const json_t *value);
/* Return: NULL if @object lacks @key, or has null there. */
json_t *sqs_request_get(const json_t *object, const char *key);

/* Leaves *@number as it is if @object lacks @key. Return: false with a fault. */
bool sqs_request_number(const json_t *object, const char *key, uint32_t least,
			uint32_t most, uint32_t *number,
			struct sqs_fault *fault);

/* Checks the number and the ids of a batch's "Entries". Return: false with a fault. */
bool sqs_request_check_batch(const json_t *entries, struct sqs_fault *fault);

#endif
