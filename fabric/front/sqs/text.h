/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_TEXT_H
#define PETAL_FABRIC_FRONT_SQS_TEXT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* A text that grows, and the encodings that SQS uses. All functions are pure. */

#define SQS_DIGITS "0123456789"
#define SQS_PUNCTUATION "!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~"
#define SQS_UUID_BYTES 37u
#define SQS_MD5_BYTES 33u

/* Zeros are an empty text. The owner frees @bytes, which has no NUL at its end. */
struct sqs_text {
	char *bytes;
	size_t length, room;
	bool has_failed; /* some bytes are missing, for lack of memory */
};

/* Makes the text longer. Return: the new bytes, which the caller fills; or NULL. */
char *sqs_text_grow(struct sqs_text *text, size_t length);
void sqs_text_add(struct sqs_text *text, const void *bytes, size_t length);

static inline void sqs_text_say(struct sqs_text *text, const char *string)
{
	sqs_text_add(text, string, strlen(string));
}

/* Adds the bytes with their %XX and + decoded. Return: false for a bad escape. */
bool sqs_text_unquote(struct sqs_text *text, const char *bytes, size_t length);
void sqs_text_to_base64(struct sqs_text *text, const void *bytes,
			size_t length);
/* Return: false if the bytes are not base64. */
bool sqs_text_from_base64(struct sqs_text *text, const char *bytes,
			  size_t length);

/* Whether the bytes are UTF-8, with only the characters that XML allows. */
bool sqs_is_text(const char *bytes, size_t length);
/* Whether a string has 1 to @most letters, digits and characters of @others. */
bool sqs_is_word(const char *string, size_t most, const char *others);
/* Return: false unless the bytes are 1 to 18 digits. */
bool sqs_decimal(const char *bytes, size_t length, uint64_t *ret_number);

/* @ret_hex: room for 2 * @length + 1 bytes. */
void sqs_hex(const uint8_t *bytes, size_t length, char *ret_hex);
void sqs_uuid(const uint8_t random[16], char ret_uuid[SQS_UUID_BYTES]);
void sqs_md5(const void *bytes, size_t length, char ret_hex[SQS_MD5_BYTES]);
void sqs_sha256(const void *bytes, size_t length, uint8_t ret_hash[32]);

#endif
