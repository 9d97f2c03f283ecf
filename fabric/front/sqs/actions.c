/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/sqs/actions.h"

enum subject {
	NOTHING,
	NEW_NAME, /* QueueName, of a queue that need not exist */
	NAME,
	URL, /* QueueUrl, or else the path of the request */
};

static const struct action {
	const char *name;
	sqs_step *run;
	enum subject subject;
	unsigned rights;
} actions[] = {
	{ "SendMessageBatch", sqs_send_batch, URL, FRONT_PUT },
	{ "SendMessage", sqs_send, URL, FRONT_PUT },
	{ "ReceiveMessage", sqs_receive, URL, FRONT_TAKE },
	{ "DeleteMessageBatch", sqs_delete_batch, URL, FRONT_TAKE },
	{ "DeleteMessage", sqs_delete, URL, FRONT_TAKE },
	{ "ChangeMessageVisibilityBatch", sqs_change_batch, URL, FRONT_TAKE },
	{ "ChangeMessageVisibility", sqs_change, URL, FRONT_TAKE },
	{ "GetQueueUrl", sqs_get_url, NAME, FRONT_ANY },
	{ "GetQueueAttributes", sqs_get_attributes, URL, FRONT_ANY },
	{ "GetCallerIdentity", sqs_get_identity, NOTHING, 0 },
	{ "ListQueues", sqs_list, NOTHING, 0 },
	{ "ListDeadLetterSourceQueues", sqs_list_sources, URL, FRONT_ANY },
	{ "ListQueueTags", sqs_list_tags, URL, FRONT_ANY },
	/* Many workers create their queue at each start. That needs no right if it exists. */
	{ "CreateQueue", sqs_create, NEW_NAME, FRONT_ANY },
	{ "DeleteQueue", sqs_delete_queue, URL, FRONT_MANAGE },
	{ "PurgeQueue", sqs_purge, URL, FRONT_MANAGE },
	{ "SetQueueAttributes", sqs_set_attributes, URL, FRONT_MANAGE },
	{ "TagQueue", sqs_tag, URL, FRONT_MANAGE },
	{ "UntagQueue", sqs_untag, URL, FRONT_MANAGE },
	{ "AddPermission", sqs_add_permission, URL, FRONT_MANAGE },
	{ "RemovePermission", sqs_remove_permission, URL, FRONT_MANAGE },
	/* These name their queues by ARNs, and check the rights themselves. */
	{ "StartMessageMoveTask", sqs_start_task, NOTHING, 0 },
	{ "CancelMessageMoveTask", sqs_cancel_task, NOTHING, 0 },
	{ "ListMessageMoveTasks", sqs_list_tasks, NOTHING, 0 },
};

static struct front_key *find_key(struct sqs_jobs *jobs,
				  const struct sqs_signature *signature)
{
	struct front_key *key = front_keys_find(jobs->parts->keys,
						signature->key_id,
						strlen(signature->key_id));

	return key != NULL && !key->is_pass ? key : NULL;
}

bool sqs_actions_know_key(struct sqs_jobs *jobs,
			  const struct front_http_request *http)
{
	struct sqs_signature signature;
	struct sqs_fault fault;

	return sqs_signature_parse(http, &signature, &fault) &&
	       find_key(jobs, &signature) != NULL;
}

static bool check_age(struct sqs_job *job)
{
	return !front_keys_are_stale(job->jobs->parts,
				     front_now_ns(job->jobs->front)) ||
	       SQS_FAULT(&job->fault, UNAVAILABLE,
			 "Try another node: " FRONT_KEYS_STALE ".");
}

static bool admit(struct sqs_job *job, const struct front_http_request *http)
{
	struct sqs_signature signature;
	struct front_key *key;

	if (!sqs_signature_parse(http, &signature, &job->fault))
		return false;
	if (front_store_revision(job->jobs->parts->store) == 0)
		return SQS_FAULT(&job->fault, UNAVAILABLE,
				 "This node has not read the keys yet.");
	if (!check_age(job))
		return false;
	key = find_key(job->jobs, &signature);
	if (key == NULL)
		return SQS_FAULT(&job->fault, UNKNOWN_KEY,
				 "The cluster has no key with the id '%.40s'.",
				 signature.key_id);
	if (key->is_locked)
		return SQS_FAULT(&job->fault, UNAVAILABLE,
				 "Try another node: " FRONT_KEY_LOCKED ".");
	if (!sqs_signature_check(&signature, http, key->secret,
				 sqs_day_ms() / 1000, &job->fault))
		return false;
	job->key = front_key_hold(key);
	stpcpy(job->region, signature.region);
	return true;
}

bool sqs_actions_allow(struct sqs_job *job, unsigned rights, const char *name)
{
	if (!check_age(job)) {
		sqs_job_fail(job);
		return false;
	}
	if (front_rights_allow_sqs(job->key->rights, rights, name))
		return true;
	SQS_FAIL(job, DENIED, "The key %s needs %s%s for sqs:%s.",
		 job->key->name, rights == FRONT_ANY ? "a right" : "the right ",
		 rights == FRONT_ANY ? ""
				     : front_right_names[__builtin_ctz(rights)],
		 name);
	return false;
}

static const struct action *find_action(struct sqs_job *job,
					const struct front_http_request *http)
{
	const char *name = sqs_string(json_object_get(job->request, "Action"));

	if (name == NULL) {
		sqs_fault_set(&job->fault,
			      job->jobs->is_strict ? SQS_E_NO_ACTION
						   : SQS_E_MISSING_ACTION,
			      "The request needs Action or X-Amz-Target.");
		return NULL;
	}
	for (size_t i = 0; i < sizeof(actions) / sizeof(actions[0]); i++) {
		if (strcmp(name, actions[i].name) != 0)
			continue;
		if (actions[i].subject == URL || actions[i].subject == NAME ||
		    !job->jobs->is_strict ||
		    strncmp(http->target, "/" SQS_ACCOUNT "/",
			    strlen(SQS_ACCOUNT) + 2) != 0)
			return &actions[i];
		sqs_fault_set(
			&job->fault, SQS_E_BAD_ACTION,
			"Send %s to the endpoint, and not to the URL of a queue.",
			name);
		return NULL;
	}
	sqs_fault_set(&job->fault, SQS_E_BAD_ACTION,
		      "SQS has no action '%.80s'.", name);
	return NULL;
}

/* Only the last part of a URL counts, so each node serves the URLs of all others. */
static bool find_name(struct sqs_job *job, enum subject subject,
		      const struct front_http_request *http)
{
	const char *field = subject == URL ? "QueueUrl" : "QueueName";
	const char *text = sqs_string(json_object_get(job->request, field));
	const char *end;

	if (text == NULL && subject == URL && strcspn(http->target, "?") > 1)
		text = http->target;
	if (text == NULL)
		return SQS_FAULT(&job->fault, MISSING,
				 "The request must contain the parameter %s.",
				 field);
	end = strchrnul(text, subject == URL ? '?' : '\0');
	if (subject == URL) {
		const char *slash;

		end -= end > text && end[-1] == '/';
		slash = memrchr(text, '/', (size_t)(end - text));
		text = slash != NULL ? slash + 1 : text;
	}
	if (end - text < SQS_NAME_BYTES)
		memcpy(job->name, text, (size_t)(end - text));
	if (sqs_queue_is_name(job->name))
		return true;
	if (subject != NEW_NAME)
		return SQS_FAULT(&job->fault, NO_QUEUE,
				 "The specified queue does not exist.");
	return SQS_FAULT(
		&job->fault, BAD_VALUE,
		"QueueName must have 1 to 80 letters, digits, - and _, and may end with .fifo.");
}

void sqs_actions_run(struct sqs_job *job, const struct front_http_request *http)
{
	const char *trace = front_http_header(http, SQS_TRACE_HEADER);
	const char *accept = front_http_header(http, "Accept");
	const struct action *action;

	if (!job->answer.is_json && accept != NULL &&
	    strcmp(accept, "application/json") == 0)
		job->answer.is_json = job->answer.is_wrapped = true;
	if (!admit(job, http) ||
	    !sqs_request_parse(http, &job->request, &job->fault) ||
	    (action = find_action(job, http)) == NULL ||
	    (action->subject != NOTHING &&
	     !find_name(job, action->subject, http))) {
		sqs_job_fail(job);
		return;
	}
	if (trace != NULL && sqs_is_word(trace, 4000, SQS_PUNCTUATION " "))
		json_object_set_new(job->request, SQS_TRACE_HEADER,
				    json_string(trace));
	job->action = action->name;
	job->run = action->run;
	if (action->subject != NOTHING &&
	    !sqs_actions_allow(job, action->rights, job->name))
		return;
	if (action->subject == NAME || action->subject == URL)
		sqs_job_find(job);
	else
		job->run(job);
}
