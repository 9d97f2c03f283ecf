/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/sqs/service.h"

#include <stdio.h>

#include "fabric/front/sqs/actions.h"
#include "fabric/front/sqs/sealing.h"

#define VALUE_BYTES 256u /* an estimate of jansson's memory for a value */

static struct sqs_jobs *jobs_of(struct front_http_service *service)
{
	return FRONT_OF(service, struct sqs_service, http)->jobs;
}

static enum front_count counter_of(enum sqs_error error)
{
	switch (error) {
	case SQS_E_UNSIGNED:
	case SQS_E_UNKNOWN_KEY:
	case SQS_E_WRONG_SIGNATURE:
		return FRONT_BAD_KEYS;
	case SQS_E_DENIED:
		return FRONT_DENIED;
	case SQS_E_NO_TLS:
		return FRONT_PLAIN;
	case SQS_E_MALFORMED_QUERY:
	case SQS_E_MALFORMED_JSON:
	case SQS_E_BAD_SIGNATURE:
	case SQS_E_TOO_LONG:
		return FRONT_MALFORMED;
	default:
		return FRONT_COUNTS;
	}
}

static void answered(struct sqs_job *job)
{
	const struct sqs_answer *answer = &job->answer;
	const struct sqs_error_names *names = &sqs_errors[answer->error];
	const bool is_fine = answer->error == SQS_FINE;
	const char *type = answer->is_json ? "application/x-amz-json-1.0"
					   : "text/xml";
	char code[96] = "";
	const struct front_http_response response = {
		.status = names->status,
		.headers = {
			{ "Content-Type", type },
			{ "x-amzn-RequestId", answer->id },
			{ "x-amzn-query-error", is_fine ? NULL : code },
		},
		.body = answer->text.bytes,
		.length = answer->text.length,
		.memory_bytes = answer->text.room,
		.counter = counter_of(answer->error),
		.key = job->key,
		.why = job->fault.message,
	};

	if (!is_fine) {
		snprintf(code, sizeof(code), "%s;%s", names->code,
			 names->status < 500 ? "Sender" : "Receiver");
		front_count(job->jobs->parts->counts, FRONT_SQS_ERRORS, 1);
	}
	front_http_answer(job->exchange,
			  answer->text.has_failed ? NULL : &response);
}

static void waits(struct sqs_job *job)
{
	front_http_wait(job->exchange, 0);
}

/* A job cannot be stopped, but ends within its time limit. */
static void evict(struct front_account *account)
{
	struct sqs_job *job = FRONT_OF(account, struct sqs_job, account);

	if (job->answered != NULL)
		front_http_evict(job->exchange);
}

/* A false header only misleads its own sender, so any caller may set it. */
static bool came_by_tls(const struct front_http_exchange *exchange,
			const struct front_http_request *http)
{
	const char *scheme = front_http_header(http, "X-Forwarded-Proto");

	if (scheme == NULL || strncasecmp(scheme, "http", 4) != 0)
		return exchange->is_tls;
	return scheme[4] == 's' || scheme[4] == 'S';
}

static size_t json_bytes(json_t *value)
{
	size_t bytes = VALUE_BYTES + json_string_length(value);

	for (size_t i = 0; i < json_array_size(value); i++)
		bytes += json_bytes(json_array_get(value, i));
	for (void *at = json_object_iter(value); at != NULL;
	     at = json_object_iter_next(value, at))
		bytes += json_bytes(json_object_iter_value(at));
	return bytes;
}

static bool begin(struct front_http_service *service,
		  struct front_http_exchange *exchange,
		  const struct front_http_request *http,
		  const struct front_http_refusal *refusal)
{
	struct sqs_job *job = sqs_job_new(jobs_of(service));
	const char *host = front_http_header(http, "Host");

	if (job == NULL)
		return false;
	front_count(job->jobs->parts->counts, FRONT_SQS_REQUESTS, 1);
	exchange->job = job;
	job->exchange = exchange;
	job->fd = exchange->fd;
	job->answered = answered;
	job->waits = waits;
	job->account.evict = evict;
	job->host = sqs_is_word(host, 270, "-_.:[]") ? host : "localhost";
	job->is_tls = came_by_tls(exchange, http);
	job->answer.is_json = front_http_header(http, "X-Amz-Target") != NULL;
	if (refusal == NULL)
		sqs_actions_run(job, http);
	else if (refusal->status == 403)
		SQS_FAIL(job, NO_TLS, "%s", refusal->why);
	else if (refusal->status == 413)
		SQS_FAIL(job, TOO_LONG, "%s", refusal->why);
	else
		SQS_FAIL(job, FULL, "%s", refusal->why);
	if (job->request != NULL)
		front_charge(job->jobs->front, &job->account,
			     json_bytes(job->request) + http->length);
	return true;
}

static void end(struct front_http_exchange *exchange, bool has_answer)
{
	struct sqs_job *job = exchange->job;

	job->answered = NULL;
	if (!has_answer && job->gone != NULL)
		job->gone(job);
	sqs_job_drop(job);
}

static bool knows_key(struct front_http_service *service,
		      const struct front_http_request *http)
{
	return sqs_actions_know_key(jobs_of(service), http);
}

static const char *why_unfit(struct front_http_service *service)
{
	if (sqs_sealing_is_ready(jobs_of(service)))
		return NULL;
	return "this node lacks the keys of the others in its file sqs_key\n";
}

void sqs_service_init(struct sqs_service *service, struct sqs_jobs *jobs)
{
	*service = (struct sqs_service){
		.http = { .prefix = "",
			  .knows_key = knows_key,
			  .begin = begin,
			  .end = end,
			  .why_unfit = why_unfit },
		.jobs = jobs,
	};
}

void sqs_service_revoke(void *service, const struct front_key *key)
{
	struct front_http_exchange *poll =
		LIST_FIRST(&((struct sqs_service *)service)->http.waiting);

	for (struct front_http_exchange *next; poll != NULL; poll = next) {
		struct sqs_job *job = poll->job;
		sqs_step *gone = job->gone;

		next = LIST_NEXT(poll, entry);
		if (key != NULL ? job->key != key : sqs_sealing_can_take(job))
			continue;
		job->gone = NULL;
		if (key != NULL)
			sqs_fault_set(&job->fault, SQS_E_DENIED, SQS_REVOKED,
				      key->name);
		sqs_job_fail(job);
		if (gone != NULL)
			gone(job);
	}
}
