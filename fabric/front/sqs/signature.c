/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/sqs/signature.h"

#include <inttypes.h>
#include <nettle/hmac.h>
#include <nettle/memops.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <time.h>

#include "fabric/front/sqs/text.h"

#define ALGORITHM "AWS4-HMAC-SHA256"
#define SCOPE_END "/sqs/aws4_request"
#define DAY_CHARS 8u
#define EXPIRES_MAX_S 604800u
#define QUERY_PAIRS_MAX 256u

static bool copy(char *to, size_t room, const char *bytes, size_t length)
{
	if (length >= room || memchr(bytes, '\0', length) != NULL)
		return false;
	memcpy(to, bytes, length);
	to[length] = '\0';
	return true;
}

static bool is_named(const struct sqs_pair *pair, const char *name)
{
	return pair->name_length == strlen(name) &&
	       memcmp(pair->name, name, pair->name_length) == 0;
}

static bool from_query(const struct front_http_request *http, const char *name,
		       char *to, size_t room)
{
	const char *at = strchr(http->target, '?'), *end;
	struct sqs_pair pair;

	if (at++ == NULL)
		return false;
	for (end = at + strlen(at); sqs_pair_next(&at, end, &pair);) {
		struct sqs_text text = { 0 };
		bool is_fine;

		if (!is_named(&pair, name))
			continue;
		is_fine = sqs_text_unquote(&text, pair.value,
					   pair.value_length) &&
			  copy(to, room, text.bytes, text.length);
		free(text.bytes);
		return is_fine;
	}
	return false;
}

static bool from_header(const char *header, const char *name, char *to,
			size_t room)
{
	const char *at = strstr(header, name);

	if (at == NULL)
		return false;
	at += strlen(name);
	return copy(to, room, at, strcspn(at, ", "));
}

static bool parse_time(struct sqs_signature *signature)
{
	const char *text = signature->time;
	uint64_t day, second;
	time_t since;

	if (strlen(text) != 16 || text[8] != 'T' || text[15] != 'Z' ||
	    !sqs_decimal(text, DAY_CHARS, &day) ||
	    !sqs_decimal(text + 9, 6, &second))
		return false;
	since = timegm(&(struct tm){ .tm_year = (int)(day / 10000) - 1900,
				     .tm_mon = (int)(day / 100 % 100) - 1,
				     .tm_mday = (int)(day % 100),
				     .tm_hour = (int)(second / 10000),
				     .tm_min = (int)(second / 100 % 100),
				     .tm_sec = (int)(second % 100) });
	signature->time_s = (uint64_t)since;
	return since >= 0;
}

static bool parse_credential(struct sqs_signature *signature, const char *text)
{
	const char *day = strchr(text, '/'), *region, *end;

	if (day == NULL || strncmp(day + 1, signature->time, DAY_CHARS) != 0 ||
	    day[1 + DAY_CHARS] != '/')
		return false;
	region = day + DAY_CHARS + 2;
	end = strchrnul(region, '/');
	signature->is_for_sts = strcmp(end, "/sts/aws4_request") == 0;
	return (signature->is_for_sts || strcmp(end, SCOPE_END) == 0) &&
	       copy(signature->key_id, sizeof(signature->key_id), text,
		    (size_t)(day - text)) &&
	       copy(signature->region, sizeof(signature->region), region,
		    (size_t)(end - region)) &&
	       sqs_is_word(signature->region, SQS_REGION_BYTES, "-_.");
}

static bool covers(const struct sqs_signature *signature, const char *name)
{
	for (const char *at = signature->headers;; at++) {
		size_t length = strcspn(at, ";");

		if (length == strlen(name) && memcmp(at, name, length) == 0)
			return true;
		at += length;
		if (*at == '\0')
			return false;
	}
}

bool sqs_signature_parse(const struct front_http_request *http,
			 struct sqs_signature *ret_signature,
			 struct sqs_fault *fault)
{
	const char *header = front_http_header(http, "Authorization");
	const char *date = front_http_header(http, "X-Amz-Date");
	struct sqs_signature *s = ret_signature;
	char credential[256], word[32];
	bool is_whole;

	s->expires_s = 0;
	if (header != NULL)
		is_whole = strncmp(header, ALGORITHM " ",
				   strlen(ALGORITHM " ")) == 0 &&
			   from_header(header, "Credential=", credential,
				       sizeof(credential)) &&
			   from_header(header, "SignedHeaders=", s->headers,
				       sizeof(s->headers)) &&
			   from_header(header, "Signature=", s->hex,
				       sizeof(s->hex)) &&
			   date != NULL &&
			   copy(s->time, sizeof(s->time), date, strlen(date));
	else if (from_query(http, "X-Amz-Algorithm", word, sizeof(word)))
		is_whole =
			strcmp(word, ALGORITHM) == 0 &&
			from_query(http, "X-Amz-Credential", credential,
				   sizeof(credential)) &&
			from_query(http, "X-Amz-SignedHeaders", s->headers,
				   sizeof(s->headers)) &&
			from_query(http, "X-Amz-Signature", s->hex,
				   sizeof(s->hex)) &&
			from_query(http, "X-Amz-Date", s->time,
				   sizeof(s->time)) &&
			from_query(http, "X-Amz-Expires", word, sizeof(word)) &&
			sqs_decimal(word, strlen(word), &s->expires_s) &&
			s->expires_s >= 1 && s->expires_s <= EXPIRES_MAX_S;
	else
		return SQS_FAULT(
			fault, UNSIGNED,
			"This is Petalith's endpoint for SQS. A request needs a signature of "
			"version 4.");
	if (!is_whole || !parse_time(s) ||
	    strlen(s->hex) != SQS_SIGNATURE_BYTES - 1)
		return SQS_FAULT(
			fault, BAD_SIGNATURE,
			"The signature needs " ALGORITHM
			", Credential, SignedHeaders, Signature and X-Amz-Date. A presigned "
			"URL also needs X-Amz-Expires, at most a week.");
	if (!parse_credential(s, credential))
		return SQS_FAULT(
			fault, BAD_SIGNATURE,
			"The credential is '%.120s', expected KEY/%.8s/REGION" SCOPE_END
			".",
			credential, s->time);
	if (!covers(s, "host") || (front_http_header(http, "X-Amz-Target") &&
				   !covers(s, "x-amz-target")))
		return SQS_FAULT(
			fault, BAD_SIGNATURE,
			"The signature must cover the headers Host and X-Amz-Target.");
	return true;
}

static void add_quoted(struct sqs_text *text, const char *bytes, size_t length,
		       const char *plain)
{
	for (size_t i = 0; i < length; i++) {
		uint8_t c = (uint8_t)bytes[i];

		if (sqs_is_word((char[]){ bytes[i], '\0' }, 1, plain))
			sqs_text_add(text, &c, 1);
		else
			sqs_text_add(text,
				     (char[]){ '%', "0123456789ABCDEF"[c >> 4],
					       "0123456789ABCDEF"[c & 15] },
				     3);
	}
}

static bool add_requoted(struct sqs_text *text, const char *bytes,
			 size_t length)
{
	struct sqs_text plain = { 0 };
	bool is_fine = sqs_text_unquote(&plain, bytes, length);

	if (is_fine)
		add_quoted(text, plain.bytes, plain.length, "-_.~");
	free(plain.bytes);
	return is_fine;
}

static int by_text(const void *a, const void *b, void *bytes)
{
	return strcmp((char *)bytes + *(const size_t *)a,
		      (char *)bytes + *(const size_t *)b);
}

static bool add_query(struct sqs_text *text, const char *at)
{
	const char *end = at + strlen(at);
	size_t starts[QUERY_PAIRS_MAX], count = 0;
	struct sqs_text pairs = { 0 };
	struct sqs_pair pair;
	bool is_fine = true;

	while (is_fine && sqs_pair_next(&at, end, &pair)) {
		if (is_named(&pair, "X-Amz-Signature"))
			continue;
		is_fine = count < QUERY_PAIRS_MAX;
		if (!is_fine)
			break;
		starts[count++] = pairs.length;
		is_fine = add_requoted(&pairs, pair.name, pair.name_length);
		/* A space sorts before each character of a longer name. */
		sqs_text_say(&pairs, " ");
		is_fine &= add_requoted(&pairs, pair.value, pair.value_length);
		sqs_text_add(&pairs, "", 1);
	}
	if (is_fine && !pairs.has_failed && pairs.bytes != NULL) {
		qsort_r(starts, count, sizeof(starts[0]), by_text, pairs.bytes);
		for (size_t i = 0; i < count; i++) {
			char *one = pairs.bytes + starts[i];

			one[strcspn(one, " ")] = '=';
			sqs_text_say(text, i > 0 ? "&" : "");
			sqs_text_say(text, one);
		}
	}
	free(pairs.bytes);
	return is_fine && !pairs.has_failed;
}

/* Adds a value with one space between its words, and none around them. */
static void add_trimmed(struct sqs_text *text, const char *value)
{
	for (bool is_first = true; *(value += strspn(value, " \t")) != '\0';
	     is_first = false) {
		size_t length = strcspn(value, " \t");

		sqs_text_say(text, is_first ? "" : " ");
		sqs_text_add(text, value, length);
		value += length;
	}
}

static void add_headers(struct sqs_text *text,
			const struct front_http_request *http,
			const char *names)
{
	for (unsigned n = 0; *names != '\0' && n < FRONT_HTTP_HEADERS_MAX;
	     n++) {
		size_t length = strcspn(names, ";");
		const char *comma = "";

		sqs_text_add(text, names, length);
		sqs_text_say(text, ":");
		for (unsigned i = 0; i < http->header_count; i++) {
			const char *name = http->headers[i].name;

			if (strncasecmp(name, names, length) != 0 ||
			    name[length] != '\0')
				continue;
			sqs_text_say(text, comma);
			add_trimmed(text, http->headers[i].value);
			comma = ",";
		}
		sqs_text_say(text, "\n");
		names += length + (names[length] == ';');
	}
}

static void hash_hex(const void *bytes, size_t length,
		     char ret_hex[SQS_SIGNATURE_BYTES])
{
	uint8_t hash[32];

	sqs_sha256(bytes, length, hash);
	sqs_hex(hash, sizeof(hash), ret_hex);
}

/* @ret_mac may be @key. */
static void mac(const void *key, size_t key_length, const char *bytes,
		size_t length, uint8_t ret_mac[32])
{
	struct hmac_sha256_ctx hmac;

	hmac_sha256_set_key(&hmac, key_length, key);
	hmac_sha256_update(&hmac, length, (const uint8_t *)bytes);
	hmac_sha256_digest(&hmac, 32, ret_mac);
}

static bool hash_request(const struct sqs_signature *signature,
			 const struct front_http_request *http,
			 char ret_hex[SQS_SIGNATURE_BYTES])
{
	const char *query = strchrnul(http->target, '?');
	struct sqs_text text = { 0 };
	bool is_fine;

	sqs_text_say(&text, http->method);
	sqs_text_say(&text, "\n");
	for (const char *c = http->target; c < query; c++)
		if (c[0] != '/' || c[1] != '/')
			add_quoted(&text, c, 1, "-_.~/");
	sqs_text_say(&text, "\n");
	is_fine = *query == '\0' || add_query(&text, query + 1);
	sqs_text_say(&text, "\n");
	add_headers(&text, http, signature->headers);
	sqs_text_say(&text, "\n");
	sqs_text_say(&text, signature->headers);
	sqs_text_say(&text, "\n");
	hash_hex(http->body, http->length, ret_hex);
	sqs_text_say(&text, ret_hex);
	hash_hex(text.bytes, text.length, ret_hex);
	free(text.bytes);
	return is_fine && !text.has_failed;
}

bool sqs_signature_make(const struct sqs_signature *signature,
			const struct front_http_request *http,
			const char *secret, char ret_hex[SQS_SIGNATURE_BYTES],
			struct sqs_fault *fault)
{
	const char *service = signature->is_for_sts ? "sts" : "sqs";
	char text[256];
	uint8_t key[32];

	if (!hash_request(signature, http, ret_hex))
		return SQS_FAULT(
			fault, MALFORMED_QUERY,
			"The query of the URL has a bad %%XX, or more than %u parameters.",
			QUERY_PAIRS_MAX);
	snprintf(text, sizeof(text), "AWS4%s", secret);
	mac(text, strlen(text), signature->time, DAY_CHARS, key);
	mac(key, sizeof(key), signature->region, strlen(signature->region),
	    key);
	mac(key, sizeof(key), service, strlen(service), key);
	mac(key, sizeof(key), "aws4_request", strlen("aws4_request"), key);
	snprintf(text, sizeof(text),
		 ALGORITHM "\n%s\n%.8s/%s/%s/aws4_request\n%s", signature->time,
		 signature->time, signature->region, service, ret_hex);
	mac(key, sizeof(key), text, strlen(text), key);
	sqs_hex(key, sizeof(key), ret_hex);
	return true;
}

bool sqs_signature_check(const struct sqs_signature *signature,
			 const struct front_http_request *http,
			 const char *secret, uint64_t now_s,
			 struct sqs_fault *fault)
{
	uint64_t lasts_s = signature->expires_s ? signature->expires_s
						: SQS_SKEW_S;
	const char *host = front_http_header(http, "Host");
	char hex[SQS_SIGNATURE_BYTES];

	if (!sqs_signature_make(signature, http, secret, hex, fault))
		return false;
	if (!memeql_sec(hex, signature->hex, sizeof(hex)))
		return SQS_FAULT(
			fault, WRONG_SIGNATURE,
			"The signature does not match the request. Check the secret of the key %s. "
			"The request arrived with Host '%.120s': a proxy must not change that.",
			signature->key_id, host != NULL ? host : "");
	if (signature->time_s > now_s + SQS_SKEW_S ||
	    now_s > signature->time_s + lasts_s)
		return SQS_FAULT(
			fault, EXPIRED,
			"The signature of %s is valid for %" PRIu64
			" s, and the node's clock differs from it by %" PRId64
			" s.",
			signature->time, lasts_s,
			(int64_t)(now_s - signature->time_s));
	return true;
}
