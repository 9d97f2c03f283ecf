/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/sqs/policy.h"

#include <stdlib.h>

#include "fabric/front/sqs/queue.h"
#include "fabric/front/sqs/request.h"
#include "fabric/front/sqs/text.h"

/* Return: the policy with a list of statements; NULL for lack of memory. */
static json_t *load(const json_t *value, const char *arn)
{
	const char *text = sqs_queue_attribute(value, "Policy");
	json_t *policy = text != NULL ? json_loads(text, 0, NULL)
				      : json_pack("{s:s, s:s+}", "Version",
						  "2008-10-17", "Id", arn,
						  "/SQSDefaultPolicy");
	json_t *statements = json_object_get(policy, "Statement");

	if (!json_is_array(statements))
		json_object_set_new(policy, "Statement",
				    json_pack("[O*]", statements));
	return policy;
}

/* Releases @policy. */
static bool store(json_t *value, json_t *policy, struct sqs_fault *fault)
{
	json_t *attributes = json_object_get(value, "attributes");
	char *text = json_dumps(policy, JSON_COMPACT);
	bool is_fine = json_object_set_new(attributes, "Policy",
					   json_string(text)) == 0;

	if (json_array_size(json_object_get(policy, "Statement")) == 0)
		json_object_del(attributes, "Policy");
	free(text);
	json_decref(policy);
	return is_fine || SQS_NO_MEMORY(fault);
}

/* Return: the index of the statement with the request's label; else the number of statements. */
static size_t find(const json_t *statements, const json_t *request)
{
	const json_t *statement;
	size_t i;

	json_array_foreach (statements, i, statement)
		if (json_equal(json_object_get(statement, "Sid"),
			       json_object_get(request, "Label")))
			break;
	return i;
}

/* Return: one string, or a list of several; NULL unless @words is a list of words. */
static json_t *surround(const char *before, const json_t *words,
			const char *after)
{
	json_t *list = json_array(), *all;
	const json_t *word;
	size_t i;

	json_array_foreach (words, i, word)
		if (sqs_is_word(sqs_string(word), 80, "*"))
			json_array_append_new(list, json_pack("s++", before,
							      sqs_string(word),
							      after));
	all = json_incref(i > 1 ? list : json_array_get(list, 0));
	if (json_array_size(list) != i) {
		json_decref(all);
		all = NULL;
	}
	json_decref(list);
	return all;
}

bool sqs_policy_add(json_t *value, const char *arn, const json_t *request,
		    struct sqs_fault *fault)
{
	const char *label = sqs_string(json_object_get(request, "Label"));
	json_t *policy = load(value, arn);
	json_t *statements = json_object_get(policy, "Statement");

	if (sqs_is_word(label, 80, "-_") &&
	    find(statements, request) == json_array_size(statements) &&
	    json_array_append_new(
		    statements,
		    json_pack("{s:s, s:s, s:{s:o}, s:o, s:s}", "Sid", label,
			      "Effect", "Allow", "Principal", "AWS",
			      surround("arn:aws:iam::",
				       json_object_get(request, "AWSAccountIds"),
				       ":root"),
			      "Action",
			      surround("SQS:",
				       json_object_get(request, "Actions"), ""),
			      "Resource", arn)) == 0)
		return store(value, policy, fault);
	json_decref(policy);
	return SQS_FAULT(
		fault, BAD_VALUE,
		"AddPermission needs a new Label, and the lists AWSAccountIds and Actions.");
}

bool sqs_policy_remove(json_t *value, const json_t *request,
		       struct sqs_fault *fault)
{
	json_t *policy = load(value, "");
	json_t *statements = json_object_get(policy, "Statement");

	if (json_array_remove(statements, find(statements, request)) == 0)
		return store(value, policy, fault);
	json_decref(policy);
	return SQS_FAULT(
		fault, BAD_VALUE,
		"The queue's Policy has no statement with this Label.");
}
