/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/sqs/envelope.h"

#include <endian.h>
#include <stdlib.h>
#include <strings.h>

#include "fabric/front/sqs/request.h"

#define MAGIC "sqs1 "
#define NAME_MAX_CHARS 256u

static int add_json(const char *bytes, size_t length, void *text)
{
	sqs_text_add(text, bytes, length);
	return 0;
}

void sqs_envelope_write(const struct sqs_envelope *envelope,
			struct sqs_text *text)
{
	char digits[22], *first = digits + sizeof(digits);
	uint64_t left = envelope->sent_ms;

	*--first = ' ';
	do
		*--first = (char)('0' + left % 10);
	while ((left /= 10) > 0);
	*--first = ' ';
	sqs_text_say(text, MAGIC);
	sqs_text_say(text, envelope->id);
	sqs_text_add(text, first, (size_t)(digits + sizeof(digits) - first));
	sqs_text_say(text, envelope->sender);
	if (envelope->attributes != NULL || envelope->system != NULL) {
		json_t *more = json_pack("{s:O*, s:O*}", "attributes",
					 envelope->attributes, "system",
					 envelope->system);

		sqs_text_say(text, " ");
		if (json_dump_callback(more, add_json, text, JSON_COMPACT) < 0)
			text->has_failed = true;
		json_decref(more);
	}
	sqs_text_say(text, "\n");
	sqs_text_add(text, envelope->body, envelope->length);
}

/* Copies the bytes up to the next space or @end, and passes them. */
static bool read_word(const char **at, const char *end, char *to, size_t room)
{
	const char *space = memchr(*at, ' ', (size_t)(end - *at));
	size_t length = (size_t)((space ? space : end) - *at);

	if (length >= room)
		return false;
	memcpy(to, *at, length);
	to[length] = '\0';
	*at = space ? space + 1 : end;
	return sqs_is_word(to, length, SQS_PUNCTUATION);
}

static bool read_more(const char *bytes, size_t length,
		      struct sqs_envelope *envelope)
{
	json_t *more = json_loadb(bytes, length, 0, NULL), *value;
	bool is_fine = json_is_object(more);
	struct sqs_fault fault;
	const char *name;
	size_t size = 0;

	envelope->attributes = json_incref(json_object_get(more, "attributes"));
	envelope->system = json_incref(json_object_get(more, "system"));
	json_decref(more);
	json_object_foreach(envelope->system, name, value)
		is_fine &= sqs_is_word(name, NAME_MAX_CHARS, "") &&
			   sqs_string(value) != NULL;
	return is_fine &&
	       (envelope->system == NULL || json_is_object(envelope->system)) &&
	       sqs_envelope_check_attributes(envelope->attributes, &size,
					     &fault);
}

bool sqs_envelope_read(const char *bytes, size_t length,
		       struct sqs_envelope *ret_envelope)
{
	struct sqs_envelope envelope = { 0 };
	const char *at, *end;
	char sent[20];

	if (length < strlen(MAGIC) ||
	    memcmp(bytes, MAGIC, strlen(MAGIC)) != 0 ||
	    (end = memchr(bytes, '\n', length)) == NULL)
		return false;
	at = bytes + strlen(MAGIC);
	envelope.body = end + 1;
	envelope.length = length - (size_t)(envelope.body - bytes);
	if (!read_word(&at, end, envelope.id, sizeof(envelope.id)) ||
	    !read_word(&at, end, sent, sizeof(sent)) ||
	    !sqs_decimal(sent, strlen(sent), &envelope.sent_ms) ||
	    !read_word(&at, end, envelope.sender, sizeof(envelope.sender)) ||
	    (at < end && !read_more(at, (size_t)(end - at), &envelope)) ||
	    !sqs_is_text(envelope.body, envelope.length)) {
		sqs_envelope_fini(&envelope);
		return false;
	}
	*ret_envelope = envelope;
	return true;
}

void sqs_envelope_fini(struct sqs_envelope *envelope)
{
	json_decref(envelope->attributes);
	json_decref(envelope->system);
}

/* Characters from U+00C0 on count as letters. */
static bool is_attribute_name(const char *name)
{
	char ascii[NAME_MAX_CHARS + 2] = "";
	size_t count = 0;

	for (const char *at = name; *at != '\0' && count <= NAME_MAX_CHARS;
	     at++)
		if ((*at & 0xc0) != 0x80)
			ascii[count++] = (uint8_t)*at >= 0xc3 ? 'a' : *at;
	return sqs_is_text(name, strlen(name)) &&
	       sqs_is_word(ascii, NAME_MAX_CHARS, "-_.") && name[0] != '.' &&
	       name[strlen(name) - 1] != '.' && strstr(name, "..") == NULL &&
	       strncasecmp(name, "AWS.", 4) != 0 &&
	       strncasecmp(name, "Amazon.", 7) != 0;
}

/* A type may have a label, as in "Number.float". */
static bool is_type(const char *type, const char *base)
{
	size_t length = strlen(base);

	return strncmp(type, base, length) == 0 &&
	       (type[length] == '\0' || type[length] == '.');
}

static bool is_number(const char *text)
{
	char *end;

	if (text[strspn(text, SQS_DIGITS "+-.eE")] != '\0')
		return false;
	(void)strtod(text, &end);
	return *end == '\0';
}

static bool check_attribute(const char *name, json_t *attribute, size_t *bytes,
			    struct sqs_fault *fault)
{
	const char *type = sqs_string(json_object_get(attribute, "DataType"));
	const char *field, *value, *key;
	struct sqs_text binary = { 0 };
	bool is_binary, is_fine;
	json_t *unused;
	void *next;

	if (!is_attribute_name(name))
		return SQS_FAULT(
			fault, BAD_VALUE,
			"The name of the message attribute '%.80s' must have 1 to 256 "
			"letters, digits, -, _ and single inner dots, and must not begin with"
			" AWS. or Amazon.",
			name);
	if (type == NULL || strlen(type) > NAME_MAX_CHARS ||
	    !(is_type(type, "String") || is_type(type, "Number") ||
	      is_type(type, "Binary")))
		return SQS_FAULT(
			fault, BAD_VALUE,
			"The DataType of the message attribute '%.80s' must be String, Number"
			" or Binary.",
			name);
	is_binary = is_type(type, "Binary");
	field = is_binary ? "BinaryValue" : "StringValue";
	value = sqs_string(json_object_get(attribute, field));
	is_fine = value != NULL && *value != '\0' &&
		  (!is_type(type, "Number") || is_number(value)) &&
		  (!is_binary ||
		   sqs_text_from_base64(&binary, value, strlen(value)));
	free(binary.bytes);
	if (!is_fine)
		return SQS_FAULT(
			fault, BAD_VALUE,
			"The message attribute '%.80s' needs a %s that is a valid %.6s, and "
			"not empty.",
			name, field, type);
	*bytes += strlen(name) + strlen(type) +
		  (is_binary ? binary.length : strlen(value));
	json_object_foreach_safe(attribute, next, key,
				 unused) if (strcmp(key, "DataType") != 0 &&
					     strcmp(key, field) != 0)
		json_object_del(attribute, key);
	return true;
}

bool sqs_envelope_check_attributes(json_t *attributes, size_t *bytes,
				   struct sqs_fault *fault)
{
	json_t *attribute;
	const char *name;

	if ((attributes != NULL && !json_is_object(attributes)) ||
	    json_object_size(attributes) > SQS_ATTRIBUTES_MAX)
		return SQS_FAULT(
			fault, BAD_VALUE,
			"The attributes of a message must be a map with at most %u names.",
			SQS_ATTRIBUTES_MAX);
	json_object_foreach(
		attributes, name,
		attribute) if (!check_attribute(name, attribute, bytes,
						fault)) return false;
	return true;
}

static void add_counted(struct sqs_text *text, const char *bytes, size_t length)
{
	uint32_t count = htobe32((uint32_t)length);

	sqs_text_add(text, &count, sizeof(count));
	sqs_text_add(text, bytes, length);
}

static int by_name(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

bool sqs_envelope_digest(json_t *attributes, char ret_hex[SQS_MD5_BYTES])
{
	struct sqs_text text = { 0 }, binary = { 0 };
	const char *names[SQS_ATTRIBUTES_MAX], *name;
	json_t *attribute;
	size_t count = 0;

	json_object_foreach(attributes, name, attribute) names[count++] = name;
	qsort(names, count, sizeof(names[0]), by_name);
	for (size_t i = 0; i < count; i++) {
		const json_t *type, *value;

		attribute = json_object_get(attributes, names[i]);
		type = json_object_get(attribute, "DataType");
		value = json_object_get(attribute, "StringValue");
		add_counted(&text, names[i], strlen(names[i]));
		add_counted(&text, json_string_value(type),
			    json_string_length(type));
		sqs_text_say(&text, value != NULL ? "\1" : "\2");
		if (value != NULL) {
			add_counted(&text, json_string_value(value),
				    json_string_length(value));
			continue;
		}
		value = json_object_get(attribute, "BinaryValue");
		binary.length = 0;
		sqs_text_from_base64(&binary, json_string_value(value),
				     json_string_length(value));
		add_counted(&text, binary.bytes, binary.length);
	}
	sqs_md5(text.bytes, text.length, ret_hex);
	free(text.bytes);
	free(binary.bytes);
	return !text.has_failed && !binary.has_failed;
}
