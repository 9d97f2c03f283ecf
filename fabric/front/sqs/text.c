/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/sqs/text.h"

#include <nettle/base64.h>
#include <nettle/md5.h>
#include <nettle/sha2.h>

#include "fabric/net/bytes.h"

char *sqs_text_grow(struct sqs_text *text, size_t length)
{
	struct net_bytes all = { (uint8_t *)text->bytes, 0, text->length,
				 text->room };

	text->has_failed = text->has_failed || !bytes_reserve(&all, length);
	if (text->has_failed)
		return NULL;
	*text = (struct sqs_text){ (char *)all.at, all.end + length, all.room,
				   false };
	return text->bytes + all.end;
}

void sqs_text_add(struct sqs_text *text, const void *bytes, size_t length)
{
	char *to = sqs_text_grow(text, length);

	if (to != NULL && length > 0)
		memcpy(to, bytes, length);
}

static int hex_digit(char c)
{
	if (c >= '0' && c <= '9')
		return c - '0';
	c |= 0x20;
	return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

bool sqs_text_unquote(struct sqs_text *text, const char *bytes, size_t length)
{
	char *to = sqs_text_grow(text, length);

	if (to == NULL)
		return false;
	for (size_t i = 0; i < length; i++) {
		int high, low;

		if (bytes[i] != '%') {
			*to++ = (char)(bytes[i] == '+' ? ' ' : bytes[i]);
			continue;
		}
		if (length - i < 3 || (high = hex_digit(bytes[i + 1])) < 0 ||
		    (low = hex_digit(bytes[i + 2])) < 0)
			return false;
		*to++ = (char)(high << 4 | low);
		i += 2;
	}
	text->length = (size_t)(to - text->bytes);
	return true;
}

void sqs_text_to_base64(struct sqs_text *text, const void *bytes, size_t length)
{
	char *to = sqs_text_grow(text, BASE64_ENCODE_RAW_LENGTH(length));

	if (to != NULL)
		base64_encode_raw(to, length, bytes);
}

bool sqs_text_from_base64(struct sqs_text *text, const char *bytes,
			  size_t length)
{
	size_t room = BASE64_DECODE_LENGTH(length), used = room;
	char *to = sqs_text_grow(text, room);
	struct base64_decode_ctx decoder;

	base64_decode_init(&decoder);
	if (to == NULL ||
	    !base64_decode_update(&decoder, &used, (uint8_t *)to, length,
				  bytes) ||
	    !base64_decode_final(&decoder))
		return false;
	text->length -= room - used;
	return true;
}

bool sqs_is_text(const char *bytes, size_t length)
{
	static const uint32_t least[] = { 0, 0x80, 0x800, 0x10000 };
	const uint8_t *at = (const uint8_t *)bytes, *end = at + length;

	while (at < end) {
		uint32_t c = *at++;
		unsigned more;

		if (c - 0x20 < 0x60 || c == '\t' || c == '\n' || c == '\r')
			continue;
		if (c < 0xc0 || c >= 0xf8)
			return false;
		more = 1 + (c >= 0xe0) + (c >= 0xf0);
		if ((size_t)(end - at) < more)
			return false;
		c &= 0x3fu >> more;
		for (unsigned i = 0; i < more; i++) {
			if ((*at & 0xc0) != 0x80)
				return false;
			c = c << 6 | (*at++ & 0x3fu);
		}
		if (c < least[more] || c > 0x10ffff || c == 0xfffe ||
		    c == 0xffff || (c >= 0xd800 && c <= 0xdfff))
			return false;
	}
	return true;
}

bool sqs_is_word(const char *string, size_t most, const char *others)
{
	size_t length = 0;

	for (; string != NULL && string[length] != '\0'; length++) {
		char c = string[length];

		if ((c < '0' || c > '9') &&
		    ((c | 0x20) < 'a' || (c | 0x20) > 'z') &&
		    strchr(others, c) == NULL)
			return false;
	}
	return length >= 1 && length <= most;
}

bool sqs_decimal(const char *bytes, size_t length, uint64_t *ret_number)
{
	uint64_t number = 0;

	if (length < 1 || length > 18)
		return false;
	for (size_t i = 0; i < length; i++) {
		if (bytes[i] < '0' || bytes[i] > '9')
			return false;
		number = number * 10 + (uint64_t)(bytes[i] - '0');
	}
	*ret_number = number;
	return true;
}

void sqs_hex(const uint8_t *bytes, size_t length, char *ret_hex)
{
	for (size_t i = 0; i < length; i++) {
		*ret_hex++ = "0123456789abcdef"[bytes[i] >> 4];
		*ret_hex++ = "0123456789abcdef"[bytes[i] & 15];
	}
	*ret_hex = '\0';
}

void sqs_uuid(const uint8_t random[16], char ret_uuid[SQS_UUID_BYTES])
{
	char *to = ret_uuid;

	for (unsigned i = 0; i < 16; i++, to += 2) {
		if (i == 4 || i == 6 || i == 8 || i == 10)
			*to++ = '-';
		sqs_hex(random + i, 1, to);
	}
	ret_uuid[14] = '4';
	ret_uuid[19] = "89ab"[random[8] >> 6];
}

void sqs_md5(const void *bytes, size_t length, char ret_hex[SQS_MD5_BYTES])
{
	uint8_t hash[MD5_DIGEST_SIZE];
	struct md5_ctx md5;

	md5_init(&md5);
	if (length > 0)
		md5_update(&md5, length, bytes);
	md5_digest(&md5, sizeof(hash), hash);
	sqs_hex(hash, sizeof(hash), ret_hex);
}

void sqs_sha256(const void *bytes, size_t length, uint8_t ret_hash[32])
{
	struct sha256_ctx sha;

	sha256_init(&sha);
	if (length > 0)
		sha256_update(&sha, length, bytes);
	sha256_digest(&sha, SHA256_DIGEST_SIZE, ret_hash);
}
