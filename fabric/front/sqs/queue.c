/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/sqs/queue.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "fabric/front/sqs/request.h"
#include "fabric/front/sqs/text.h"

#define FIFO ".fifo"
#define DEDUPLICATION_MS 300000
/* More ids would take the room of the longest message. */
#define BYTES_PER_ID 128u
#define TAGS_MAX 50u

enum kind { NUMBER, POWER, CHOICE, POLICY, REDRIVE };

static const struct attribute {
	const char *name;
	const char *usual; /* NULL: none */
	uint64_t least, most;
	const char *choices; /* with a space after each */
	enum kind kind;
	bool needs_fifo;
} attributes[] = {
	{ "DelaySeconds", "0", .most = SQS_DELAY_MAX_S },
	{ "MaximumMessageSize", "1048576", 1024, .most = SQS_MESSAGE_MAX },
	{ "MessageRetentionPeriod", "345600", 60, .most = 1209600 },
	{ "ReceiveMessageWaitTimeSeconds", "0", .most = SQS_WAIT_MAX_S },
	{ "VisibilityTimeout", "30", .most = SQS_VISIBILITY_MAX_S },
	{ "RedrivePolicy", .kind = REDRIVE },
	{ "RedriveAllowPolicy", .kind = POLICY },
	{ "Policy", .kind = POLICY },
	{ "FifoQueue", "true", .choices = "true ", CHOICE, true },
	{ "ContentBasedDeduplication", "false", .choices = "true false ",
	  CHOICE, true },
	{ "DeduplicationScope", "queue", .choices = "queue messageGroup ",
	  CHOICE, true },
	{ "FifoThroughputLimit", "perQueue",
	  .choices = "perQueue perMessageGroupId ", CHOICE, true },
	{ "SqsManagedSseEnabled", "false", .choices = "true false ",
	  .kind = CHOICE },
	{ "KmsMasterKeyId", .kind = POLICY },
	{ "KmsDataKeyReusePeriodSeconds", NULL, 60, .most = 86400 },
	/* Only a queue that was stored before 0.6.0 can lack its level. */
	{ "PetalLevel", "mem2", .choices = "mem2 mem3 disk2 disk3 ",
	  .kind = CHOICE },
	{ "PetalMemory", "16777216", 1 << 23, UINT64_C(1) << 36,
	  .kind = POWER },
	{ "PetalSlots", "4096", 16, 1 << 20, .kind = POWER },
};

#define ATTRIBUTES (sizeof(attributes) / sizeof(attributes[0]))

bool sqs_queue_is_fifo_name(const char *name)
{
	return strcmp(strchrnul(name, '.'), FIFO) == 0;
}

bool sqs_queue_is_name(const char *name)
{
	return sqs_is_word(name, SQS_NAME_BYTES - 1, "-_.") && name[0] != '.' &&
	       (strchr(name, '.') == NULL || sqs_queue_is_fifo_name(name));
}

void sqs_queue_key(const char *name, char ret_key[SQS_KEY_BYTES])
{
	uint8_t hash[32];
	char hex[33];

	if (strlen(SQS_PREFIX) + strlen(name) < SQS_KEY_BYTES) {
		stpcpy(stpcpy(ret_key, SQS_PREFIX), name);
		return;
	}
	sqs_sha256(name, strlen(name), hash);
	sqs_hex(hash, 16, hex);
	snprintf(ret_key, SQS_KEY_BYTES, SQS_PREFIX "%.20s#%s", name, hex);
}

void sqs_queue_arn(const char *name, const char *region,
		   char ret_arn[SQS_ARN_BYTES])
{
	snprintf(ret_arn, SQS_ARN_BYTES, "arn:aws:sqs:%s:" SQS_ACCOUNT ":%s",
		 region, name);
}

const char *sqs_queue_of_arn(const char *arn)
{
	return sqs_is_word(arn, SQS_ARN_BYTES, "-_.:") &&
			       strncmp(arn, "arn:", 4) == 0 &&
			       sqs_queue_is_name(strrchr(arn, ':') + 1)
		       ? strrchr(arn, ':') + 1
		       : NULL;
}

static const char *text_of(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text != NULL ? text : "";
}

static const struct attribute *find(const char *name)
{
	for (size_t i = 0; i < ATTRIBUTES; i++)
		if (strcmp(attributes[i].name, name) == 0)
			return &attributes[i];
	return NULL;
}

const char *sqs_queue_attribute_name(unsigned index)
{
	return index < ATTRIBUTES ? attributes[index].name : NULL;
}

const char *sqs_queue_attribute(const json_t *value, const char *name)
{
	const char *set = text_of(json_object_get(value, "attributes"), name);
	const struct attribute *attribute = find(name);

	if (attribute == NULL ||
	    (attribute->needs_fifo &&
	     !sqs_queue_is_fifo_name(text_of(value, "name"))))
		return NULL;
	return *set != '\0' ? set : attribute->usual;
}

uint64_t sqs_queue_number(const json_t *value, const char *name)
{
	const char *text = sqs_queue_attribute(value, name);
	uint64_t number = 0;

	if (text != NULL)
		sqs_decimal(text, strlen(text), &number);
	return number;
}

bool sqs_queue_read(const json_t *value, struct sqs_queue *ret_queue)
{
	const json_t *dead = json_object_get(value, "dead");
	const json_t *set = json_object_get(value, "attributes");
	const char *name = text_of(value, "name"),
		   *ring = text_of(value, "ring");
	struct sqs_queue *q = ret_queue;

	if (!json_is_true(json_object_get(value, "made")) ||
	    !sqs_queue_is_name(name) ||
	    !sqs_is_word(ring, SQS_RING_BYTES - 1, "-_"))
		return false;
	*q = (struct sqs_queue){ .level = PETAL_LEVEL_MEM2 };
	stpcpy(q->name, name);
	stpcpy(q->ring, ring);
	/* A queue may name itself, and then keeps its messages. */
	if (sqs_queue_is_name(text_of(dead, "queue")) &&
	    strcmp(text_of(dead, "queue"), name) != 0)
		stpcpy(q->dead, text_of(dead, "queue"));
	q->receives_max =
		(uint32_t)json_integer_value(json_object_get(dead, "receives"));
	q->delay_s = (uint32_t)sqs_queue_number(value, "DelaySeconds");
	q->wait_s = (uint32_t)sqs_queue_number(value,
					       "ReceiveMessageWaitTimeSeconds");
	q->visibility_s =
		(uint32_t)sqs_queue_number(value, "VisibilityTimeout");
	q->retention_s =
		(uint32_t)sqs_queue_number(value, "MessageRetentionPeriod");
	q->length_max = (uint32_t)sqs_queue_number(value, "MaximumMessageSize");
	petal_level_parse(text_of(set, "PetalLevel"), &q->level);
	q->is_fifo = sqs_queue_is_fifo_name(name);
	q->is_sealed = strcmp(text_of(set, "SqsManagedSseEnabled"), "true") ==
		       0;
	q->hashes_bodies =
		strcmp(text_of(set, "ContentBasedDeduplication"), "true") == 0;
	q->has_ids_by_group =
		strcmp(text_of(set, "DeduplicationScope"), "messageGroup") == 0;
	q->scope_from_s = (uint64_t)json_integer_value(
		json_object_get(value, "scope_from"));
	q->purges =
		(uint32_t)json_integer_value(json_object_get(value, "purges"));
	return true;
}

json_t *sqs_queue_new(const char *name, const uint8_t random[4], uint64_t now_s)
{
	char ring[SQS_RING_BYTES], hex[9];

	sqs_hex(random, 4, hex);
	snprintf(ring, sizeof(ring), "sqs-%.18s-%s", name, hex);
	if (strchr(ring, '.') != NULL)
		*strchr(ring, '.') = '-';
	return json_pack("{s:s, s:s, s:b, s:I, s:I, s:{}, s:{}}", "name", name,
			 "ring", ring, "made", false, "created",
			 (json_int_t)now_s, "modified", (json_int_t)now_s,
			 "attributes", "tags");
}

static bool is_choice(const char *choices, const char *text)
{
	for (; *choices != '\0'; choices += strcspn(choices, " ") + 1)
		if (strcspn(choices, " ") == strlen(text) &&
		    strncmp(choices, text, strlen(text)) == 0)
			return true;
	return false;
}

static bool store(json_t *value, const char *name, json_t *text,
		  struct sqs_fault *fault)
{
	return json_object_set_new(json_object_get(value, "attributes"), name,
				   text) == 0 ||
	       SQS_NO_MEMORY(fault);
}

static bool set_redrive(json_t *value, const json_t *policy,
			struct sqs_fault *fault)
{
	const char *arn =
		sqs_string(json_object_get(policy, "deadLetterTargetArn"));
	const char *own = text_of(value, "name"), *name = sqs_queue_of_arn(arn);
	uint32_t receives = 10;

	if (name == NULL)
		return SQS_FAULT(
			fault, BAD_VALUE,
			"RedrivePolicy must be a JSON object with the ARN of a queue in "
			"deadLetterTargetArn.");
	if (!sqs_request_number(policy, "maxReceiveCount", 1, 1000, &receives,
				fault))
		return false;
	if (sqs_queue_is_fifo_name(name) != sqs_queue_is_fifo_name(own))
		return SQS_FAULT(
			fault, BAD_VALUE,
			"The queue for dead letters must be of the same kind, "
			"standard or FIFO.");
	if (json_object_set_new(value, "dead",
				json_pack("{s:s, s:i}", "queue", name,
					  "receives", (int)receives)) < 0)
		return SQS_NO_MEMORY(fault);
	return store(
		value, "RedrivePolicy",
		json_sprintf(
			"{\"deadLetterTargetArn\":\"%s\",\"maxReceiveCount\":%u}",
			arn, receives),
		fault);
}

static bool is_allow(const json_t *statement)
{
	return strcmp(text_of(statement, "Effect"), "Allow") == 0;
}

/* Only client keys decide about access, so a policy that forbids anything would be ignored. */
static bool forbids(const json_t *policy)
{
	const json_t *statements = json_object_get(policy, "Statement"), *one;
	size_t i;

	json_array_foreach (statements, i, one) {
		if (!is_allow(one))
			return true;
	}
	return (json_is_object(statements) && !is_allow(statements)) ||
	       (json_object_get(policy, "redrivePermission") != NULL &&
		strcmp(text_of(policy, "redrivePermission"), "allowAll") != 0);
}

static bool set_policy(json_t *value, const struct attribute *attribute,
		       const char *text, struct sqs_fault *fault)
{
	json_t *policy;
	bool is_fine;

	if (*text == '\0') {
		if (attribute->kind == REDRIVE)
			json_object_del(value, "dead");
		json_object_del(json_object_get(value, "attributes"),
				attribute->name);
		return true;
	}
	policy = json_loads(text, 0, NULL);
	if (attribute->kind == REDRIVE)
		is_fine = set_redrive(value, policy, fault);
	else if (forbids(policy))
		is_fine = SQS_FAULT(
			fault, BAD_ATTRIBUTE,
			"Petalith does not enforce a %s that denies access: limit the rights of "
			"keys with petal client add instead.",
			attribute->name);
	else if (json_is_object(policy))
		is_fine =
			store(value, attribute->name, json_string(text), fault);
	else
		is_fine = SQS_FAULT(fault, BAD_ATTRIBUTE,
				    "%s must be a JSON object.",
				    attribute->name);
	json_decref(policy);
	return is_fine;
}

static bool set_one(json_t *value, const char *name, const char *text,
		    struct sqs_fault *fault)
{
	const struct attribute *attribute = find(name);
	bool is_fifo = sqs_queue_is_fifo_name(text_of(value, "name"));
	uint64_t number;

	if (attribute == NULL)
		return SQS_FAULT(fault, BAD_ATTRIBUTE_NAME,
				 "Unknown Attribute %.80s.", name);
	if (text == NULL || strlen(text) > 4096)
		return SQS_FAULT(fault, BAD_ATTRIBUTE,
				 "%s must be a text of at most 4096 bytes.",
				 name);
	/* Some clients write a boolean as their language does. */
	if (strcmp(text, "True") == 0 || strcmp(text, "False") == 0)
		text = *text == 'T' ? "true" : "false";
	if (attribute->needs_fifo && !is_fifo)
		return SQS_FAULT(
			fault, BAD_ATTRIBUTE_NAME,
			"Only a FIFO queue has the attribute %s. The name of such a "
			"queue ends with .fifo.",
			name);
	if (strcmp(name, "KmsMasterKeyId") == 0 && *text != '\0')
		return SQS_FAULT(
			fault, BAD_ATTRIBUTE,
			"Petalith cannot use a key of KMS: set SqsManagedSseEnabled in place "
			"of KmsMasterKeyId.");
	if (attribute->kind == POLICY || attribute->kind == REDRIVE)
		return set_policy(value, attribute, text, fault);
	if (attribute->kind == CHOICE)
		return is_choice(attribute->choices, text)
			       ? store(value, name, json_string(text), fault)
			       : SQS_FAULT(
					 fault, BAD_ATTRIBUTE,
					 "%s is '%.40s', expected one of: %.*s.",
					 name, text,
					 (int)strlen(attribute->choices) - 1,
					 attribute->choices);
	if (!sqs_decimal(text, strlen(text), &number) ||
	    number < attribute->least || number > attribute->most ||
	    (attribute->kind == POWER && (number & (number - 1)) != 0))
		return SQS_FAULT(fault, BAD_ATTRIBUTE,
				 "%s is '%.40s', expected a %s from %" PRIu64
				 " to %" PRIu64 ".",
				 name, text,
				 attribute->kind == POWER ? "power of two"
							  : "whole number",
				 attribute->least, attribute->most);
	return store(value, name, json_sprintf("%" PRIu64, number), fault);
}

bool sqs_queue_set(json_t *value, json_t *given, struct sqs_fault *fault)
{
	const char *name;
	json_t *text;

	if (given != NULL && !json_is_object(given))
		return SQS_FAULT(fault, BAD_VALUE, "Attributes must be a map.");
	json_object_foreach(given, name,
			    text) if (!set_one(value, name, sqs_string(text),
					       fault)) return false;
	return true;
}

static bool is_tag(const char *text, size_t most)
{
	size_t characters = 0;

	if (text == NULL || !sqs_is_text(text, strlen(text)))
		return false;
	for (; *text != '\0'; text++)
		characters += (*text & 0xc0) != 0x80;
	return characters <= most;
}

bool sqs_queue_tag(json_t *value, json_t *tags, struct sqs_fault *fault)
{
	json_t *all = json_object_get(value, "tags"), *text;
	const char *name;

	if (tags != NULL && !json_is_object(tags))
		return SQS_FAULT(fault, BAD_VALUE, "Tags must be a map.");
	json_object_foreach(tags, name, text)
	{
		if (*name == '\0' || !is_tag(name, 128) ||
		    !is_tag(sqs_string(text), 256))
			return SQS_FAULT(
				fault, BAD_VALUE,
				"The tag '%.40s' needs a key of 1 to 128 characters, and a "
				"value of at most 256.",
				name);
		if (json_object_set(all, name, text) < 0)
			return SQS_NO_MEMORY(fault);
	}
	return json_object_size(all) <= TAGS_MAX ||
	       SQS_FAULT(fault, BAD_VALUE, "A queue may have at most %u tags.",
			 TAGS_MAX);
}

json_t *sqs_queue_ring_request(const json_t *value)
{
	bool is_fifo = sqs_queue_is_fifo_name(text_of(value, "name"));
	json_int_t bytes = (json_int_t)sqs_queue_number(value, "PetalMemory");
	/* Only native takers use the lease of the ring's queue. */
	uint64_t lease_s = sqs_queue_number(value, "VisibilityTimeout");
	bool is_stated = json_object_get(json_object_get(value, "attributes"),
					 "PetalMemory") != NULL;

	return json_pack(
		"{s:s, s:s, s:I, s:o*, s:b, s:s, s:i, s:[{s:s, s:I, s:I, s:I}]}",
		"op", "ring-create", "name", text_of(value, "ring"),
		"data_bytes", bytes, "grows_to",
		is_stated ? NULL : json_integer(bytes), "sparse", true, "level",
		sqs_queue_attribute(value, "PetalLevel"), "known_ms",
		is_fifo ? DEDUPLICATION_MS : 0, "queues", "name",
		SQS_RING_QUEUE, "slots",
		(json_int_t)sqs_queue_number(value, "PetalSlots"), "lease_ns",
		(json_int_t)(lease_s > 0 ? lease_s : 1) * 1000000000,
		"known_ids", is_fifo ? bytes / BYTES_PER_ID : 0);
}
