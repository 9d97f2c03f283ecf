/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/sqs/request.h"

#include <stdlib.h>

#include "fabric/front/sqs/text.h"

#define TARGET_PREFIX "AmazonSQS."
#define PAIRS_MAX 1000u
#define NAME_MAX_CHARS 128u
#define INDEX_MAX 100u
/* Each value costs the parser an allocation. The largest valid request has fewer than 600. */
#define JSON_VALUES_MAX 4000u

/* The lists and maps of the Query encoding. */
static const struct shape {
	const char *query, *json;
	const char *key; /* NULL: a list */
} shapes[] = {
	{ "AWSAccountId", "AWSAccountIds", NULL },
	{ "ActionName", "Actions", NULL },
	{ "Attribute", "Attributes", "Name" },
	{ "AttributeName", "AttributeNames", NULL },
	{ "ChangeMessageVisibilityBatchRequestEntry", "Entries", NULL },
	{ "DeleteMessageBatchRequestEntry", "Entries", NULL },
	{ "MessageAttribute", "MessageAttributes", "Name" },
	{ "MessageAttributeName", "MessageAttributeNames", NULL },
	{ "MessageSystemAttribute", "MessageSystemAttributes", "Name" },
	{ "MessageSystemAttributeName", "MessageSystemAttributeNames", NULL },
	{ "SendMessageBatchRequestEntry", "Entries", NULL },
	{ "Tag", "Tags", "Key" },
	{ "TagKey", "TagKeys", NULL },
};

bool sqs_pair_next(const char **at, const char *end, struct sqs_pair *ret_pair)
{
	const char *from = *at, *to, *equals;

	while (from < end && *from == '&')
		from++;
	if (from == end)
		return false;
	to = memchr(from, '&', (size_t)(end - from));
	if (to == NULL)
		to = end;
	equals = memchr(from, '=', (size_t)(to - from));
	ret_pair->name = from;
	ret_pair->name_length = (size_t)((equals ? equals : to) - from);
	ret_pair->value = equals ? equals + 1 : to;
	ret_pair->value_length = (size_t)(to - ret_pair->value);
	*at = to;
	return true;
}

/* Stores "A.1.B" as {"A": {"1": {"B": value}}}, and releases the value after a failure. */
static bool plant(json_t *tree, char *name, json_t *value)
{
	for (char *dot; (dot = strchr(name, '.')) != NULL; name = dot + 1) {
		*dot = '\0';
		if (json_object_get(tree, name) == NULL)
			json_object_set_new(tree, name, json_object());
		tree = json_object_get(tree, name);
	}
	return json_object_set_new(tree, name, value) == 0;
}

static bool parse_pairs(json_t *tree, const char *at, size_t length,
			struct sqs_fault *fault)
{
	const char *end = at + length;
	struct sqs_text text = { 0 };
	struct sqs_pair pair;
	bool is_fine = true;

	for (unsigned count = 1; is_fine && sqs_pair_next(&at, end, &pair);
	     count++) {
		size_t split;

		text.length = 0;
		is_fine = count <= PAIRS_MAX &&
			  sqs_text_unquote(&text, pair.name, pair.name_length);
		sqs_text_add(&text, "", 1);
		split = text.length;
		is_fine = is_fine &&
			  sqs_text_unquote(&text, pair.value,
					   pair.value_length) &&
			  sqs_is_word(text.bytes, NAME_MAX_CHARS, ".-_") &&
			  plant(tree, text.bytes,
				json_stringn_nocheck(text.bytes + split,
						     text.length - split));
		if (!is_fine)
			sqs_fault_set(
				fault, SQS_E_MALFORMED_QUERY,
				"Parameter %u of the query is malformed. Expected are at most"
				" %u of NAME=VALUE, with %%XX for special bytes.",
				count, PAIRS_MAX);
	}
	free(text.bytes);
	return is_fine;
}

static bool reshape(json_t *object);

static bool collect_one(json_t *all, const struct shape *shape, json_t *one)
{
	json_t *value = json_object_get(one, "Value");
	const char *key;

	if (shape->key == NULL)
		return reshape(one) && json_array_append(all, one) == 0;
	key = sqs_string(json_object_get(one, shape->key));
	return key != NULL && json_object_set_new(all, key,
						  value ? json_incref(value)
							: json_string("")) == 0;
}

/* Turns {"2": b, "1": a} into a list or a map. A single item needs no number. */
static bool collect(json_t *all, const struct shape *shape, json_t *numbered)
{
	json_t *items[INDEX_MAX + 1] = { 0 }, *item;
	const char *key;

	if (json_is_string(numbered) && json_string_length(numbered) == 0)
		return true;
	if (json_is_string(numbered) ||
	    (shape->key != NULL && json_object_get(numbered, shape->key)))
		return collect_one(all, shape, numbered);
	json_object_foreach(numbered, key, item)
	{
		uint64_t index;

		if (!sqs_decimal(key, strlen(key), &index) ||
		    index > INDEX_MAX || items[index] != NULL)
			return false;
		items[index] = item;
	}
	for (unsigned i = 0; i <= INDEX_MAX; i++)
		if (items[i] != NULL && !collect_one(all, shape, items[i]))
			return false;
	return true;
}

/* The length of a name bounds the depth of the recursion. */
static bool reshape(json_t *object)
{
	for (size_t i = 0; i < sizeof(shapes) / sizeof(shapes[0]); i++) {
		json_t *numbered = json_object_get(object, shapes[i].query);
		json_t *all;

		if (numbered == NULL)
			continue;
		all = shapes[i].key ? json_object() : json_array();
		if (json_object_set_new(object, shapes[i].json, all) < 0 ||
		    !collect(all, &shapes[i], numbered))
			return false;
		json_object_del(object, shapes[i].query);
	}
	return true;
}

static bool parse_query(const struct front_http_request *http, json_t *request,
			struct sqs_fault *fault)
{
	const char *query = strchr(http->target, '?');

	if ((query != NULL &&
	     !parse_pairs(request, query + 1, strlen(query + 1), fault)) ||
	    (http->length > 0 &&
	     !parse_pairs(request, http->body, http->length, fault)))
		return false;
	return reshape(request) ||
	       SQS_FAULT(
		       fault, MALFORMED_QUERY,
		       "A list of the query is malformed. Its items need different numbers up"
		       " to %u, and the items of a map need names.",
		       INDEX_MAX);
}

static bool has_many_values(const char *bytes, size_t length)
{
	bool is_quoted = false;
	unsigned count = 0;

	if (length <= 4 * (size_t)JSON_VALUES_MAX)
		return false;
	for (size_t i = 0; i < length && count <= JSON_VALUES_MAX; i++) {
		if (bytes[i] == '\\')
			i++;
		else if (bytes[i] == '"')
			is_quoted = !is_quoted;
		else if (!is_quoted)
			count += bytes[i] == ',' || bytes[i] == '[';
	}
	return count > JSON_VALUES_MAX;
}

static bool parse_json(const struct front_http_request *http,
		       const char *target, json_t **request,
		       struct sqs_fault *fault)
{
	json_error_t error;

	if (has_many_values(http->body, http->length))
		return SQS_FAULT(fault, MALFORMED_JSON,
				 "The body has more than %u values.",
				 JSON_VALUES_MAX);
	*request = json_loadb(http->length ? http->body : "{}",
			      http->length ? http->length : 2, JSON_ALLOW_NUL,
			      &error);
	if (!json_is_object(*request))
		return SQS_FAULT(fault, MALFORMED_JSON,
				 "The body is not a JSON object: %s.",
				 *request ? "it is a list" : error.text);
	if (strncmp(target, TARGET_PREFIX, strlen(TARGET_PREFIX)) != 0)
		return SQS_FAULT(
			fault, BAD_ACTION,
			"X-Amz-Target is '%.80s', expected AmazonSQS.ACTION.",
			target);
	return json_object_set_new(
		       *request, "Action",
		       json_string_nocheck(target + strlen(TARGET_PREFIX))) ==
		       0 ||
	       SQS_NO_MEMORY(fault);
}

bool sqs_request_parse(const struct front_http_request *http,
		       json_t **ret_request, struct sqs_fault *fault)
{
	const char *target = front_http_header(http, "X-Amz-Target");
	json_t *request = target ? NULL : json_object();

	if (target ? !parse_json(http, target, &request, fault)
		   : !parse_query(http, request, fault)) {
		json_decref(request);
		return false;
	}
	*ret_request = request;
	return true;
}

const char *sqs_string(const json_t *value)
{
	const char *string = json_string_value(value);

	return string && sqs_is_text(string, json_string_length(value)) ? string
									: NULL;
}

json_t *sqs_request_get(const json_t *object, const char *key)
{
	json_t *value = json_object_get(object, key);

	return json_is_null(value) ? NULL : value;
}

bool sqs_request_number(const json_t *object, const char *key, uint32_t least,
			uint32_t most, uint32_t *number,
			struct sqs_fault *fault)
{
	const json_t *value = sqs_request_get(object, key);
	uint64_t found = UINT64_MAX;

	if (value == NULL)
		return true;
	if (json_is_integer(value))
		found = (uint64_t)json_integer_value(value);
	else if (json_is_string(value))
		sqs_decimal(json_string_value(value), json_string_length(value),
			    &found);
	if (found < least || found > most)
		return SQS_FAULT(fault, BAD_VALUE,
				 "%s must be a whole number from %u to %u.",
				 key, least, most);
	*number = (uint32_t)found;
	return true;
}

bool sqs_request_check_batch(const json_t *entries, struct sqs_fault *fault)
{
	size_t count = json_array_size(entries);
	const char *ids[SQS_BATCH_MAX];

	if (count == 0)
		return SQS_FAULT(fault, EMPTY_BATCH,
				 "The batch has no entries.");
	if (count > SQS_BATCH_MAX)
		return SQS_FAULT(
			fault, MANY_ENTRIES,
			"The batch has %zu entries, expected at most %u.",
			count, SQS_BATCH_MAX);
	for (size_t i = 0; i < count; i++) {
		ids[i] = sqs_string(
			json_object_get(json_array_get(entries, i), "Id"));
		if (!sqs_is_word(ids[i], 80, "-_"))
			return SQS_FAULT(
				fault, BAD_ID,
				"The Id of entry %zu must have 1 to 80 letters, digits, - and _.",
				i + 1);
		for (size_t j = 0; j < i; j++)
			if (strcmp(ids[i], ids[j]) == 0)
				return SQS_FAULT(fault, SAME_IDS,
						 "Two entries have the Id %s.",
						 ids[i]);
	}
	return true;
}
