/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_RESTORED_H
#define PETAL_FABRIC_FRONT_SQS_RESTORED_H

#include <jansson.h>
#include <sodium.h>
#include <string.h>

#include "fabric/auth/seal.h"

/*
 * The keys of restored messages. A backup has its cluster's keys (fabric/cli/backup/catalog.h).
 * petal restore encrypts those that it needs with the first key of the file "sqs_key", and puts
 * them into the store. Fronts use them only to decrypt.
 *
 *    "sqs-key/NAME": {"wrapped": HEX}    a nonce, and crypto_secretbox() of the key of this name
 *
 * So restored messages depend on the file just like messages that were sent during the restore.
 *
 * Rejected: appending to the file, which is on each host and often read-only.
 */

#define SQS_RESTORED_PREFIX "sqs-key/"
#define SQS_RESTORED_NAME_BYTES 9u

struct sqs_restored {
	uint8_t nonce[crypto_secretbox_NONCEBYTES];
	uint8_t box[crypto_secretbox_MACBYTES + PETAL_SEAL_KEY_BYTES];
};

static inline json_t *sqs_restored_hex(const void *bytes, size_t length)
{
	char hex[2 * sizeof(struct sqs_restored) + 1];

	return json_string(sodium_bin2hex(hex, sizeof(hex), bytes, length));
}

/* Return: whether @hex has exactly @length bytes. */
static inline bool sqs_restored_bytes(const json_t *hex, void *ret_bytes,
				      size_t length)
{
	return json_string_length(hex) == 2 * length &&
	       sodium_hex2bin(ret_bytes, length, json_string_value(hex),
			      2 * length, NULL, NULL, NULL) == 0;
}

/* The public name of a key, as in keyfile.h. */
static inline void sqs_restored_name(const uint8_t key[PETAL_SEAL_KEY_BYTES],
				     char ret_name[SQS_RESTORED_NAME_BYTES])
{
	uint8_t name[PETAL_SEAL_KEY_BYTES];

	petal_seal_key_derive(key, "name", name);
	sodium_bin2hex(ret_name, SQS_RESTORED_NAME_BYTES, name,
		       SQS_RESTORED_NAME_BYTES / 2);
}

/* Return: the value for the store. */
static inline json_t *
sqs_restored_wrap(const uint8_t wrapper[PETAL_SEAL_KEY_BYTES],
		  const uint8_t key[PETAL_SEAL_KEY_BYTES])
{
	uint8_t derived[PETAL_SEAL_KEY_BYTES];
	struct sqs_restored wrapped;

	randombytes_buf(wrapped.nonce, sizeof(wrapped.nonce));
	petal_seal_key_derive(wrapper, "restored", derived);
	crypto_secretbox_easy(wrapped.box, key, PETAL_SEAL_KEY_BYTES,
			      wrapped.nonce, derived);
	sodium_memzero(derived, sizeof(derived));
	return json_pack("{s:o}", "wrapped",
			 sqs_restored_hex(&wrapped, sizeof(wrapped)));
}

/* Return: whether one of the keys of the @file opens @value, which may be NULL. */
static inline bool sqs_restored_unwrap(const struct petal_seal_keys *file,
				       const json_t *value,
				       uint8_t ret_key[PETAL_SEAL_KEY_BYTES])
{
	uint8_t derived[PETAL_SEAL_KEY_BYTES];
	struct sqs_restored wrapped;
	bool is_open = false;

	if (!sqs_restored_bytes(json_object_get(value, "wrapped"), &wrapped,
				sizeof(wrapped)))
		return false;
	for (unsigned i = 0; !is_open && i < file->count; i++) {
		petal_seal_key_derive(file->keys[i], "restored", derived);
		is_open = crypto_secretbox_open_easy(ret_key, wrapped.box,
						     sizeof(wrapped.box),
						     wrapped.nonce,
						     derived) == 0;
	}
	sodium_memzero(derived, sizeof(derived));
	return is_open;
}

/* Whether the queue with this value in the store encrypts its new messages. */
static inline bool sqs_restored_is_sealed(const json_t *queue)
{
	const char *is_on = json_string_value(json_object_get(
		json_object_get(queue, "attributes"), "SqsManagedSseEnabled"));

	return is_on != NULL && strcmp(is_on, "true") == 0;
}

/* Whether it may have encrypted messages. */
static inline bool sqs_restored_needs_keys(const json_t *queue)
{
	return json_object_get(queue, "was_sealed") != NULL ||
	       sqs_restored_is_sealed(queue);
}

#endif
