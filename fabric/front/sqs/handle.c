/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/sqs/handle.h"

#include <assert.h>
#include <nettle/base64.h>
#include <string.h>

#define TAG_BYTES 6u
#define RAW_BYTES (PETAL_RECEIPT_BYTES + TAG_BYTES)

static_assert(BASE64_ENCODE_RAW_LENGTH(RAW_BYTES) + 1 == SQS_HANDLE_BYTES,
	      "a handle has no padding");

static void tag_of(const struct sqs_queue *queue, uint8_t ret_tag[TAG_BYTES])
{
	size_t length = strlen(queue->ring);

	for (size_t i = 0; i < TAG_BYTES; i++)
		ret_tag[i] = i < length ? (uint8_t)queue->ring[length - 1 - i]
					: 0;
}

void sqs_handle_write(const struct sqs_queue *queue,
		      const struct petal_receipt *receipt,
		      char ret_handle[SQS_HANDLE_BYTES])
{
	uint8_t raw[RAW_BYTES];

	tag_of(queue, raw);
	memcpy(raw + TAG_BYTES, receipt, PETAL_RECEIPT_BYTES);
	base64_encode_raw(ret_handle, sizeof(raw), raw);
	ret_handle[SQS_HANDLE_BYTES - 1] = '\0';
}

bool sqs_handle_read(const struct sqs_queue *queue, const json_t *entry,
		     struct petal_receipt *ret_receipt, struct sqs_fault *fault)
{
	const json_t *handle = json_object_get(entry, "ReceiptHandle");
	uint8_t raw[BASE64_DECODE_LENGTH(SQS_HANDLE_BYTES)], tag[TAG_BYTES];
	struct base64_decode_ctx decoder;
	size_t length = sizeof(raw);

	if (json_string_length(handle) == 0)
		return SQS_FAULT(
			fault, MISSING,
			"The request must contain the parameter ReceiptHandle.");
	tag_of(queue, tag);
	base64_decode_init(&decoder);
	if (json_string_length(handle) != SQS_HANDLE_BYTES - 1 ||
	    !base64_decode_update(&decoder, &length, raw, SQS_HANDLE_BYTES - 1,
				  json_string_value(handle)) ||
	    length != RAW_BYTES || memcmp(raw, tag, TAG_BYTES) != 0 ||
	    raw[TAG_BYTES] != SQS_QUEUE)
		return SQS_FAULT(
			fault, BAD_RECEIPT,
			"The receipt handle '%.80s' does not come from the queue %s.",
			json_string_value(handle), queue->name);
	memcpy(ret_receipt, raw + TAG_BYTES, PETAL_RECEIPT_BYTES);
	return true;
}
