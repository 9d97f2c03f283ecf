/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each request for a durable actor is a job:
 *
 *    key --> path --> rights --> has a worker served the kind? --> ask, send or read --> answer
 *
 * The check keeps a mistyped kind from waiting. The handles of caller.h have all rights, so a key's
 * rights are checked only here.
 *
 * A job outlives its exchange until its cancelled call has ended. The front keeps nothing that
 * another one needs, because the ring has the ids and their answers.
 */
#include "fabric/front/actors.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/durable/store.h"
#include "fabric/front/actors_request.h"
#include "fabric/front/budget.h"
#include "fabric/front/caller.h"
#include "fabric/front/keys.h"
#include "shm/error.h"

#define BEARER "Bearer "
/* Most calls end before the server has to watch their clients. */
#define WATCH_NS PETAL_MS(50)

struct actors {
	struct front_http_service service;
	struct front *front;
	const struct front_parts *parts;
	struct front_callers callers;
};

struct job {
	struct actors *actors;
	struct front_http_exchange *exchange; /* NULL: it has ended */
	struct front_caller *caller;          /* NULL: no call is in flight */
	struct front_key *key;
	struct front_actors_request request;
	struct petal_durable_call check, call;
	struct petal_trace trace;
	struct front_account account; /* for the message */
	bool wants_json, is_answered;
	char *message; /* during the check */
	char *answer;
};

/* Answers. */

static void answer(struct job *job, struct front_http_response response,
		   bool is_json)
{
	response.headers[0][0] = "Content-Type";
	response.headers[0][1] = is_json ? "application/json"
					 : "application/octet-stream";
	response.headers[1][0] = "X-Content-Type-Options";
	response.headers[1][1] = "nosniff";
	response.headers[2][0] = "Allow";
	response.headers[2][1] = response.status == 405 ? job->request.allowed
							: NULL;
	response.headers[3][0] = "WWW-Authenticate";
	response.headers[3][1] = response.status == 401 ? "Bearer" : NULL;
	response.body = job->answer;
	response.memory_bytes = response.length;
	response.key = job->key;
	job->is_answered = true;
	front_count(job->actors->parts->counts, FRONT_ACTOR_ERRORS,
		    response.status >= 400);
	front_http_answer(job->exchange,
			  job->answer != NULL ? &response : NULL);
}

/* Return: a JSON string, which the caller frees; or NULL. Any bytes may come from a worker. */
static char *quote(const char *text)
{
	json_t *string = json_string(text);
	char *quoted = string == NULL ? strdup(text) : NULL;

	if (quoted != NULL) {
		for (char *c = quoted; *c != '\0'; c++)
			*c = (uint8_t)*c < 0x80 ? *c : '?';
		string = json_string(quoted);
		free(quoted);
	}
	quoted = json_dumps(string, JSON_ENCODE_ANY);
	json_decref(string);
	return quoted;
}

/* The fields are passed on as text, because jansson would change their numbers. */
static const char *fields_of(const struct petal_failure *failure)
{
	json_t *fields = json_loads(failure->fields,
				    JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL,
				    NULL);
	bool is_object = json_is_object(fields);

	json_decref(fields);
	return is_object ? failure->fields : "{}";
}

static void fail_with(struct job *job, unsigned status,
		      enum front_count counter, const char *why,
		      const struct petal_failure *failure)
{
	char *text = quote(why), *type = quote(failure ? failure->type : "");
	int length = -1;

	if (text != NULL && failure == NULL)
		length = asprintf(&job->answer, "{\"error\":%s}\n", text);
	else if (text != NULL && type != NULL)
		length = asprintf(&job->answer,
				  "{\"error\":%s,\"class\":%s,\"fields\":%s}\n",
				  text, type, fields_of(failure));
	if (length < 0)
		job->answer = NULL;
	free(text);
	free(type);
	answer(job,
	       (struct front_http_response){ .status = status,
					     .length = (size_t)length,
					     .counter = counter,
					     .why = why },
	       true);
}

static void fail(struct job *job, unsigned status, const char *why)
{
	fail_with(job, status, FRONT_COUNTS, why, NULL);
}

/* Return: false. */
__attribute__((format(printf, 4, 5))) static bool
refuse(struct job *job, unsigned status, enum front_count counter,
       const char *format, ...)
{
	va_list arguments;
	char why[256];

	va_start(arguments, format);
	vsnprintf(why, sizeof(why), format, arguments);
	va_end(arguments);
	fail_with(job, status, counter, why, NULL);
	return false;
}

/* @may_be_sent: an unexplained error leaves the outcome unknown. */
static unsigned status_of(int err, const struct petal_failure *failure,
			  bool may_be_sent)
{
	static const uint16_t statuses[] = {
		[EINVAL] = 400, [ENOENT] = 404,  [ESRCH] = 404,
		[EIDRM] = 404,  [ENODATA] = 410, [EMSGSIZE] = 413,
		[EEXIST] = 422, [EBADMSG] = 500, [EAGAIN] = 503,
		[EDQUOT] = 507, [ENOSPC] = 507,
	};

	if (failure != NULL && err != -EDQUOT && err != -ENODATA)
		return failure->cause == PETAL_CAUSE_UNKNOWN    ? 400
		       : failure->cause == PETAL_CAUSE_REJECTED ? 409
								: 500;
	if ((size_t)-err < sizeof(statuses) / sizeof(*statuses) &&
	    statuses[-err] != 0)
		return statuses[-err];
	return may_be_sent ? 504 : 503;
}

/* Calls. */

static void free_if_over(struct job *job)
{
	if (job->exchange != NULL || job->caller != NULL)
		return;
	front_key_drop(job->key);
	free(job->answer);
	free(job);
}

static bool is_awaited(const struct job *job)
{
	return job->exchange != NULL && !job->is_answered;
}

static void end_calls(struct job *job)
{
	front_caller_drop(job->caller);
	job->caller = NULL;
	free(job->message);
	front_charge(job->actors->front, &job->account, 0);
	free_if_over(job);
}

static void start(struct job *job, struct petal_durable_call *call)
{
	int err = front_caller_start(job->caller, call);

	if (err == 0)
		return;
	fail(job, status_of(err, NULL, false), call->why);
	end_calls(job);
}

static void cancel(struct job *job)
{
	if (job->caller == NULL)
		return;
	front_caller_cancel(job->caller, &job->check);
	front_caller_cancel(job->caller, &job->call);
}

static bool are_keys_stale(const struct actors *actors)
{
	return front_keys_are_stale(actors->parts, front_now_ns(actors->front));
}

static void succeed(struct job *job, const void *bytes, size_t length)
{
	const bool is_send = job->request.verb == PETAL_DURABLE_SEND;

	/* The key may have been revoked during a long wait. */
	if (!is_send && are_keys_stale(job->actors)) {
		fail(job, 504, FRONT_KEYS_STALE);
		return;
	}
	job->answer = malloc(length + 1);
	if (job->answer != NULL && length > 0)
		memcpy(job->answer, bytes, length);
	answer(job,
	       (struct front_http_response){ .status = is_send ? 202 : 200,
					     .length = length,
					     .counter = FRONT_COUNTS },
	       job->wants_json && length > 0);
}

static void on_state(struct petal_durable_call *call,
		     const struct petal_durable_actor *actor)
{
	if (is_awaited(call->context))
		succeed(call->context, actor->state, actor->state_length);
}

static void on_done(struct petal_durable_call *call)
{
	const struct petal_failure *failure = call->failure;
	struct job *job = call->context;
	unsigned status = status_of(call->result, failure,
				    call->verb != PETAL_DURABLE_READ);

	/* The ring has forgotten whether it has the message. */
	if (call->verb == PETAL_DURABLE_SEND && call->result == -ENODATA)
		status = 504;
	front_caller_note(job->caller, call->result);
	if (is_awaited(job) && call->result >= 0)
		succeed(job, call->answer, call->answer_length);
	else if (is_awaited(job))
		fail_with(job, status, FRONT_COUNTS,
			  failure ? failure->text : call->why, failure);
	end_calls(job);
}

static void on_checked(struct petal_durable_call *check)
{
	struct job *job = check->context;

	front_caller_note(job->caller, check->result);
	if (check->result >= 0)
		front_caller_note_served(job->caller, job->request.kind);
	else if (is_awaited(job))
		fail(job, status_of(check->result, NULL, false), check->why);
	if (is_awaited(job))
		start(job, &job->call);
	else
		end_calls(job);
}

static void prepare_call(struct job *job, const struct front_http_request *http)
{
	const char *parent = front_http_header(http, "traceparent");
	struct petal_trace cause;

	job->call = (struct petal_durable_call){
		.size = sizeof(job->call),
		.verb = job->request.verb,
		.to = job->request.to,
		.method = job->request.method,
		.bytes = http->body,
		.length = http->length,
		.id = front_http_header(http, "Idempotency-Key"),
		.deadline_ns =
			front_now_ns(job->actors->front) + job->request.wait_ns,
		.done = on_done,
		.each = on_state,
		.context = job,
	};
	if (parent != NULL && petal_trace_parse(parent, &cause) == 0) {
		petal_trace_follow(&cause, randombytes_random(),
				   petal_trace_now_ns(), &job->trace);
		job->call.trace = &job->trace;
	}
}

static void run(struct job *job, const struct front_http_request *http)
{
	int err = front_caller_hold(&job->actors->callers, job->request.ring,
				    &job->caller);

	if (err < 0) {
		refuse(job, 503, FRONT_COUNTS,
		       "this node cannot open the ring: %s",
		       petal_strerror(err));
		return;
	}
	prepare_call(job, http);
	front_http_wait(job->exchange, WATCH_NS);
	front_charge(job->actors->front, &job->account, http->length);
	if (job->request.verb == PETAL_DURABLE_READ ||
	    front_caller_is_served(job->caller, job->request.kind)) {
		start(job, &job->call);
		return;
	}
	job->message = malloc(http->length + 1);
	if (job->message == NULL) {
		fail(job, 503, "this node lacks memory");
		end_calls(job);
		return;
	}
	if (http->length > 0)
		job->call.bytes =
			memcpy(job->message, http->body, http->length);
	job->check = (struct petal_durable_call){
		.size = sizeof(job->check),
		.verb = PETAL_DURABLE_CHECK_KIND,
		.to = job->request.kind,
		.deadline_ns = job->call.deadline_ns,
		.done = on_checked,
		.context = job,
	};
	start(job, &job->check);
}

/* Keys. */

/* Return: the token, if it has the form ID.SECRET; or NULL. */
static const char *token_of(const struct front_http_request *http)
{
	const char *token = front_http_header(http, "Authorization");

	if (token == NULL || strncasecmp(token, BEARER, strlen(BEARER)) != 0)
		return NULL;
	token += strlen(BEARER);
	token += strspn(token, " ");
	return strlen(token) == FRONT_KEY_ID_CHARS + 1 +
					       FRONT_KEY_SECRET_CHARS &&
			       token[FRONT_KEY_ID_CHARS] == '.'
		       ? token
		       : NULL;
}

/* No pass has an id of this length. */
static struct front_key *key_of(const struct actors *actors, const char *token)
{
	return front_keys_find(actors->parts->keys, token, FRONT_KEY_ID_CHARS);
}

static bool proves(const char *token, const struct front_key *key)
{
	return key != NULL && !key->is_locked &&
	       sodium_memcmp(token + FRONT_KEY_ID_CHARS + 1, key->secret,
			     FRONT_KEY_SECRET_CHARS) == 0;
}

static bool knows_key(struct front_http_service *service,
		      const struct front_http_request *http)
{
	const char *token = token_of(http);

	return token != NULL &&
	       proves(token,
		      key_of(FRONT_OF(service, struct actors, service), token));
}

static bool admit(struct job *job, const struct front_http_request *http)
{
	const char *token = token_of(http);
	struct front_key *key;

	if (token == NULL)
		return refuse(
			job, 401, FRONT_BAD_KEYS,
			"expected the header 'Authorization: Bearer ID.SECRET', "
			"with a client key");
	if (front_store_revision(job->actors->parts->store) == 0)
		return refuse(job, 503, FRONT_COUNTS,
			      "this node has not read the keys yet");
	if (are_keys_stale(job->actors))
		return refuse(job, 503, FRONT_COUNTS, FRONT_KEYS_STALE);
	key = key_of(job->actors, token);
	if (key == NULL)
		return refuse(job, 401, FRONT_BAD_KEYS,
			      "the cluster has no key with this id");
	if (key->is_locked)
		return refuse(job, 503, FRONT_COUNTS, FRONT_KEY_LOCKED);
	if (!proves(token, key))
		return refuse(job, 401, FRONT_BAD_KEYS,
			      "the secret of the id %s is wrong", key->id);
	job->key = front_key_hold(key);
	return true;
}

static bool has_right(struct job *job, enum front_right right,
		      const char *queue)
{
	return front_rights_allow(job->key->rights, right, job->request.ring,
				  queue) ||
	       refuse(job, 403, FRONT_DENIED,
		      "the key '%s' lacks the right '%s' for %s/%s",
		      job->key->name, right == FRONT_PUT ? "put" : "take",
		      job->request.ring, queue);
}

static bool has_rights(struct job *job)
{
	const struct front_actors_request *request = &job->request;

	if (request->verb == PETAL_DURABLE_READ)
		return has_right(job, FRONT_TAKE, request->queue);
	return has_right(job, FRONT_PUT, request->queue) &&
	       (request->verb == PETAL_DURABLE_SEND ||
		has_right(job, FRONT_TAKE, STORE_ANSWERS));
}

static void revoke_key(void *arg, const struct front_key *key)
{
	struct actors *actors = arg;
	struct front_http_exchange *one = LIST_FIRST(&actors->service.waiting);

	for (struct front_http_exchange *next; one != NULL; one = next) {
		struct job *job = one->job;

		next = LIST_NEXT(one, entry);
		if (job->key != key)
			continue;
		refuse(job, 403, FRONT_DENIED,
		       "the key '%s' was revoked, and the call may still take effect",
		       key->name);
		cancel(job);
	}
}

/* Exchanges. */

static void evict(struct front_account *account)
{
	struct job *job = FRONT_OF(account, struct job, account);

	if (job->exchange != NULL)
		front_http_evict(job->exchange);
	cancel(job);
}

static bool begin(struct front_http_service *service,
		  struct front_http_exchange *exchange,
		  const struct front_http_request *http,
		  const struct front_http_refusal *refusal)
{
	const char *accept = front_http_header(http, "Accept");
	struct job *job = calloc(1, sizeof(*job));
	const char *why;
	unsigned status;

	if (job == NULL)
		return false;
	exchange->job = job;
	job->exchange = exchange;
	job->actors = FRONT_OF(service, struct actors, service);
	job->account.evict = evict;
	job->wants_json = accept != NULL &&
			  strstr(accept, "application/json") != NULL;
	front_count(job->actors->parts->counts, FRONT_ACTOR_REQUESTS, 1);
	if (refusal != NULL)
		fail_with(job, refusal->status, refusal->counter, refusal->why,
			  NULL);
	else if (!admit(job, http))
		return true;
	else if ((status = front_actors_request_parse(&job->request, http,
						      &why)) != 0)
		fail_with(job, status, FRONT_MALFORMED, why, NULL);
	else if (has_rights(job))
		run(job, http);
	return true;
}

static void end(struct front_http_exchange *exchange, bool)
{
	struct job *job = exchange->job;

	job->exchange = NULL;
	cancel(job);
	free_if_over(job);
}

int front_actors_open(struct front *front, const struct front_parts *parts,
		      struct front_http *http)
{
	struct actors *actors = malloc(sizeof(*actors));
	int err;

	if (actors == NULL)
		return -ENOMEM;
	*actors = (struct actors){
		.service = { .prefix = FRONT_ACTORS_PREFIX,
			     .has_json_errors = true,
			     .knows_key = knows_key,
			     .begin = begin,
			     .end = end },
		.front = front,
		.parts = parts,
		.callers = { .front = front, .parts = parts },
	};
	err = front_keys_watch(parts->keys, revoke_key, actors);
	if (err < 0)
		free(actors);
	else
		front_http_add(http, &actors->service);
	return err;
}
