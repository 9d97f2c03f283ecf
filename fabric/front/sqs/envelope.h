/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_ENVELOPE_H
#define PETAL_FABRIC_FRONT_SQS_ENVELOPE_H

#include <jansson.h>

#include "fabric/front/sqs/fault.h"
#include "fabric/front/sqs/text.h"

/*
 * A message of SQS as the ring stores it: one line, and then the body. All functions are pure.
 *
 *    sqs1 MESSAGE_ID SENT_MS SENDER[ {"attributes": {...}, "system": {...}}]\n
 *
 * "attributes" has the form of MessageAttributes in the JSON encoding. "system" has strings, such
 * as MessageGroupId. Native clients may put any bytes into the ring, so nothing here is trusted.
 */

#define SQS_SENDER_MAX 64u
#define SQS_ATTRIBUTES_MAX 10u

/* The struct has a reference to each of its objects, which may be NULL. */
struct sqs_envelope {
	char id[SQS_UUID_BYTES];
	char sender[SQS_SENDER_MAX + 1];
	uint64_t sent_ms; /* since 1970 */
	json_t *attributes, *system;
	const char *body;
	size_t length;
	bool was_sealed; /* in the queue from which it came */
};

void sqs_envelope_write(const struct sqs_envelope *envelope,
			struct sqs_text *text);

/* Return: false if the bytes are no valid envelope. The body points into @bytes. */
bool sqs_envelope_read(const char *bytes, size_t length,
		       struct sqs_envelope *ret_envelope);
void sqs_envelope_fini(struct sqs_envelope *envelope);

/*
 * Checks the attributes of a message, removes their unused keys, and adds their size to *@bytes.
 * Return: false with a fault.
 */
bool sqs_envelope_check_attributes(json_t *attributes, size_t *bytes,
				   struct sqs_fault *fault);

/* The digest that clients compare, for checked attributes. Return: false for lack of memory. */
bool sqs_envelope_digest(json_t *attributes, char ret_hex[SQS_MD5_BYTES]);

#endif
