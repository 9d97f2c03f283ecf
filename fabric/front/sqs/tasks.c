/* SPDX-License-Identifier: Apache-2.0 */
/*
 * StartMessageMoveTask, ListMessageMoveTasks and CancelMessageMoveTask. The store has the last
 * tasks of a queue, the newest first. Only the first one may be running.
 *
 *    "move/RING": {"name": QUEUE, "ring": RING, "tasks": [{"id": UUID, "status": "RUNNING",
 *                  "to": QUEUE, "rate": 5, "moved": 1, "total": 2, "started": MS, "why": TEXT,
 *                  "key": KEY_ID, "runner": UUID, "beats": 7}, ...]}
 *
 * Each front has a runner for each running task. The one that the task names moves one message at
 * a time (transfer.h), and stores its count each second. If the value stays the same for five
 * seconds, another runner writes its own name. Two runners at once do no harm, because each has a
 * lease for its message.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "fabric/front/sqs/actions.h"
#include "fabric/front/sqs/sealing.h"
#include "fabric/front/sqs/transfer.h"

#define TASKS_MAX 10u
#define RATE_MAX 500u
#define BEAT_NS SQS_SECONDS(1)
#define SILENCE_NS SQS_SECONDS(5)
#define RUNNING "RUNNING"

struct sqs_runner {
	struct sqs_runner *next; /* in jobs->runners */
	char key[SQS_KEY_BYTES], task[SQS_UUID_BYTES];
	uint64_t version, seen_ns; /* of the value, and since when */
	uint64_t beat_ns, move_ns; /* the next of each */
	/* Until then, a message may return whose move was interrupted. */
	uint64_t unsure_ns;
	json_int_t moved;
	const char *status, *why; /* the end that this runner has found */
};

static const char *text_of(const json_t *value, const char *key)
{
	const char *text = sqs_string(json_object_get(value, key));

	return text != NULL ? text : "";
}

static json_int_t number_of(const json_t *value, const char *key)
{
	return json_integer_value(json_object_get(value, key));
}

static json_t *task_at(const json_t *value, size_t index)
{
	return json_array_get(json_object_get(value, "tasks"), index);
}

static bool is_running(const json_t *task)
{
	return strcmp(text_of(task, "status"), RUNNING) == 0;
}

static const json_t *tasks_of(const struct sqs_job *job,
			      char ret_key[SQS_KEY_BYTES],
			      uint64_t *ret_version)
{
	stpcpy(stpcpy(ret_key, SQS_TASKS_PREFIX), job->queue.ring);
	return front_store_get(job->jobs->parts->store, ret_key, ret_version);
}

/* Runners. Each is the work of a job without a client, and the job's id is its name. */

static void run(struct sqs_job *job);

static void stop(struct sqs_job *job)
{
	struct sqs_runner **at = &job->jobs->runners;

	while (*at != job->work)
		at = &(*at)->next;
	*at = (*at)->next;
}

static void pause_runner(struct sqs_job *job)
{
	sqs_job_pause(job, run);
}

static void stored(struct sqs_job *job)
{
	if (job->status == -ECANCELED)
		stop(job);
	else if (job->status < 0)
		pause_runner(job);
	else
		run(job);
}

/* Return: the next value, or NULL. */
static json_t *progress_of(struct sqs_job *job, const json_t *old)
{
	struct sqs_runner *runner = job->work;
	json_t *value = json_deep_copy(old), *task = task_at(value, 0);

	runner->beat_ns = front_now_ns(job->jobs->front) + BEAT_NS;
	json_object_set_new(task, "runner", json_string(job->answer.id));
	json_object_set_new(task, "moved", json_integer(runner->moved));
	json_object_set_new(task, "beats",
			    json_integer(number_of(task, "beats") + 1));
	if (runner->status != NULL && is_running(task)) {
		json_object_set_new(task, "status",
				    json_string(runner->status));
		json_object_set_new(task, "why", json_string(runner->why));
	}
	return value;
}

static void store_progress(struct sqs_job *job, const json_t *old,
			   uint64_t version)
{
	struct sqs_runner *runner = job->work;
	json_t *value = progress_of(job, old);

	if (value == NULL)
		pause_runner(job);
	else
		sqs_job_swap_key(job, runner->key, version, value, stored);
	json_decref(value);
}

/* Another runner would not get this message or its group, and would end the task too early. */
static void keep_task(struct sqs_job *job)
{
	struct front_store *store = job->jobs->parts->store;
	struct sqs_runner *runner = job->work;
	uint64_t version;
	const json_t *old = front_store_get(store, runner->key, &version);
	json_t *value;

	if (!is_running(task_at(old, 0)) ||
	    strcmp(text_of(task_at(old, 0), "runner"), job->answer.id) != 0 ||
	    (value = progress_of(job, old)) == NULL)
		return;
	front_store_swap(store, runner->key, version, value, NULL, NULL);
	json_decref(value);
}

static void interrupted(struct sqs_job *job)
{
	struct sqs_runner *runner = job->work;
	uint64_t now_ns = front_now_ns(job->jobs->front);

	runner->unsure_ns = now_ns + SQS_TRANSFER_LEASE_NS;
	runner->move_ns = now_ns + BEAT_NS;
	pause_runner(job);
}

static void fail(struct sqs_runner *runner, const char *why)
{
	runner->status = "FAILED";
	runner->why = why;
}

static void transferred(struct sqs_job *job)
{
	struct sqs_runner *runner = job->work;

	if (job->status == -EMSGSIZE)
		fail(runner, sqs_errors[SQS_E_BAD_VALUE].code);
	if (job->status < 0) {
		interrupted(job);
		return;
	}
	runner->moved++;
	run(job);
}

/* Return: NULL, or why the task fails. */
static const char *find_target(struct sqs_job *job, const json_t *task,
			       const struct sqs_letter *letter,
			       struct sqs_queue *ret_queue)
{
	const char *id = text_of(task, "key"), *name = text_of(task, "to");
	const struct front_key *key =
		front_keys_find(job->jobs->parts->keys, id, strlen(id));
	const char *arn = sqs_letter_get(letter, SQS_SOURCE);

	if (*name == '\0' && (name = sqs_queue_of_arn(arn)) == NULL)
		return "CouldNotDetermineMessageSource";
	if (key == NULL ||
	    !front_rights_allow_sqs(key->rights, FRONT_PUT, name))
		return sqs_errors[SQS_E_DENIED].code;
	if (!sqs_queue_read(sqs_job_value(job, name, NULL), ret_queue))
		return sqs_errors[SQS_E_NO_QUEUE].code;
	return NULL;
}

/* The message begins a new life. A second copy of it would get the same id. */
static void renew(struct sqs_letter *letter, const struct sqs_queue *to)
{
	uint8_t hash[32];

	if (to->is_fifo)
		sqs_letter_set(letter, "MessageDeduplicationId",
			       letter->envelope.id);
	sqs_sha256(letter->message.name, strlen(letter->message.name), hash);
	sqs_uuid(hash, letter->envelope.id);
	letter->envelope.sent_ms = sqs_day_ms();
	sqs_letter_set(letter, SQS_SOURCE, NULL);
	sqs_letter_set(letter, SQS_RECEIVES, NULL);
	sqs_letter_set(letter, SQS_PARKED, NULL);
	sqs_letter_set(letter, SQS_UNSURE, NULL);
}

static void move(struct sqs_job *job,
		 const struct petal_client_message *message)
{
	char key[SQS_KEY_BYTES];
	const json_t *task = task_at(tasks_of(job, key, NULL), 0);
	struct sqs_runner *runner = job->work;
	bool is_wanted = is_running(task) &&
			 strcmp(text_of(task, "id"), runner->task) == 0;
	struct sqs_letter letter;
	struct sqs_queue to;
	const char *why = sqs_letter_open(job, message, &letter)
				  ? find_target(job, task, &letter, &to)
				  : "CouldNotReadMessage";

	if (why != NULL)
		fail(runner, why);
	if (why != NULL || !is_wanted) {
		sqs_transfer_release(job, &message->receipt, 0, run);
	} else {
		renew(&letter, &to);
		sqs_transfer(job, &letter, &to, keep_task, transferred);
	}
	sqs_letter_close(&letter);
}

static void taken(struct sqs_call *call)
{
	struct sqs_job *job = call->job;
	struct sqs_runner *runner = job->work;

	if (call->call.result > 0) {
		move(job, call->call.messages[0]);
	} else if (call->call.result < 0) {
		interrupted(job);
	} else {
		if (call->call.deadline_ns > runner->unsure_ns + BEAT_NS)
			runner->status = "COMPLETED";
		run(job);
	}
}

static void take(struct sqs_job *job, json_int_t rate, uint64_t now_ns)
{
	struct sqs_runner *runner = job->work;

	if (runner->move_ns + SQS_PAUSE_NS < now_ns)
		runner->move_ns = now_ns - SQS_PAUSE_NS;
	if (rate > 0)
		runner->move_ns += SQS_SECONDS(1) / (uint64_t)rate;
	job->call.call = (struct petal_client_call){
		.verb = PETAL_CLIENT_TAKE,
		.flags = PETAL_CLIENT_DETACHED,
		.queue = SQS_QUEUE,
		.most = 1,
		.for_ns = SQS_TRANSFER_LEASE_NS,
		.deadline_ns = now_ns + BEAT_NS,
	};
	sqs_job_call(job, job->queue.ring, &job->call, taken);
}

static void stand_by(struct sqs_job *job, const json_t *value, uint64_t version)
{
	struct sqs_runner *runner = job->work;
	uint64_t now_ns = front_now_ns(job->jobs->front);

	runner->moved = number_of(task_at(value, 0), "moved");
	runner->status = NULL;
	runner->unsure_ns = now_ns + SQS_TRANSFER_LEASE_NS;
	if (version != runner->version) {
		runner->version = version;
		runner->seen_ns = now_ns;
	}
	if (now_ns < runner->seen_ns + SILENCE_NS || !sqs_sealing_can_take(job))
		pause_runner(job);
	else
		store_progress(job, value, version);
}

static void run(struct sqs_job *job)
{
	struct sqs_runner *runner = job->work;
	uint64_t now_ns = front_now_ns(job->jobs->front), version;
	const json_t *value =
		front_store_get(job->jobs->parts->store, runner->key, &version);
	const json_t *task = task_at(value, 0);
	bool is_ours = strcmp(text_of(task, "runner"), job->answer.id) == 0;

	if (runner->status == NULL && runner->moved >= number_of(task, "total"))
		runner->status = "COMPLETED";
	if (strcmp(text_of(task, "id"), runner->task) != 0 ||
	    (!is_running(task) &&
	     (!is_ours || runner->moved == number_of(task, "moved"))))
		stop(job);
	else if (!is_ours || !sqs_sealing_can_take(job))
		stand_by(job, value, version);
	else if (!is_running(task) || runner->status != NULL ||
		 now_ns >= runner->beat_ns)
		store_progress(job, value, version);
	else if (now_ns < runner->move_ns ||
		 front_keys_are_stale(job->jobs->parts, now_ns))
		pause_runner(job);
	else
		take(job, number_of(task, "rate"), now_ns);
}

/* @name: of the runner; NULL: a new one */
static void add_runner(struct sqs_jobs *jobs, const struct sqs_queue *queue,
		       const json_t *task, const char *name)
{
	uint64_t now_ns = front_now_ns(jobs->front);
	struct sqs_runner *runner;
	struct sqs_job *job;

	for (runner = jobs->runners; runner != NULL; runner = runner->next)
		if (name == NULL &&
		    strcmp(runner->task, text_of(task, "id")) == 0)
			return;
	if ((job = sqs_job_new(jobs)) == NULL)
		return;
	job->is_answered = true;
	job->queue = *queue;
	stpcpy(job->name, queue->name);
	if (name != NULL)
		stpcpy(job->answer.id, name);
	if ((runner = sqs_job_work(job, sizeof(*runner))) != NULL) {
		tasks_of(job, runner->key, NULL);
		snprintf(runner->task, sizeof(runner->task), "%s",
			 text_of(task, "id"));
		runner->beat_ns = now_ns + BEAT_NS;
		if (number_of(task, "rate") > 0)
			runner->move_ns =
				now_ns + SQS_SECONDS(1) / (uint64_t)number_of(
								  task, "rate");
		runner->next = jobs->runners;
		jobs->runners = runner;
		pause_runner(job);
	}
	sqs_job_drop(job);
}

struct sweeping {
	struct sqs_jobs *jobs;
	bool has_work;
};

/* The tasks of a queue go with it. */
static void sweep_one(void *arg, const char *key, const json_t *value,
		      uint64_t version)
{
	struct sweeping *sweeping = arg;
	struct front_store *store = sweeping->jobs->parts->store;
	const char *name = text_of(value, "name");
	char queue_key[SQS_KEY_BYTES] = "";
	struct sqs_queue queue;

	if (sqs_queue_is_name(name))
		sqs_queue_key(name, queue_key);
	if (!sqs_queue_read(front_store_get(store, queue_key, NULL), &queue) ||
	    strcmp(queue.ring, text_of(value, "ring")) != 0)
		front_store_swap(store, key, version, NULL, NULL, NULL);
	else if (is_running(task_at(value, 0)))
		add_runner(sweeping->jobs, &queue, task_at(value, 0), NULL);
	else
		return;
	sweeping->has_work = true;
}

bool sqs_tasks_sweep(struct sqs_jobs *jobs)
{
	struct sweeping sweeping = { jobs, false };

	front_store_each(jobs->parts->store, SQS_TASKS_PREFIX, sweep_one,
			 &sweeping);
	return sweeping.has_work;
}

/* Actions. */

static void say_handle(struct sqs_job *job, const char *id)
{
	struct sqs_text handle = { 0 };
	char arn[SQS_ARN_BYTES], text[2 * SQS_ARN_BYTES];

	sqs_queue_arn(job->name, job->region, arn);
	snprintf(text, sizeof(text),
		 "{\"taskId\":\"%.36s\",\"sourceArn\":\"%s\"}", id, arn);
	sqs_text_to_base64(&handle, text, strlen(text));
	if (handle.has_failed)
		job->answer.text.has_failed = true;
	else
		sqs_answer_bytes(&job->answer, "TaskHandle", handle.bytes,
				 handle.length);
	free(handle.bytes);
}

/* Return: the name of the queue in an ARN of the request; NULL after it has answered. */
static const char *find_queue(struct sqs_job *job, const char *field,
			      unsigned rights, struct sqs_queue *ret_queue)
{
	const char *name = sqs_queue_of_arn(text_of(job->request, field));

	if (sqs_request_get(job->request, field) == NULL)
		SQS_FAIL(job, MISSING,
			 "The request must contain the parameter %s.", field);
	else if (name == NULL)
		SQS_FAIL(job, BAD_VALUE, "%s must be the ARN of a queue.",
			 field);
	else if (sqs_actions_allow(job, rights, name) &&
		 !sqs_queue_read(sqs_job_value(job, name, NULL), ret_queue))
		SQS_FAIL(job, NOT_FOUND, "The queue %s of %s does not exist.",
			 name, field);
	return job->is_answered ? NULL : name;
}

/*
 * The step after a sync or a swap. Fills job->queue, or repeats @again after a failure.
 * Return: whether the action may go on.
 */
static bool find_source(struct sqs_job *job, unsigned rights, sqs_step *again)
{
	if (job->status == -ENOSPC)
		SQS_FAIL(job, OVER_LIMIT, "The cluster's registry is full.");
	else if (job->status < 0)
		sqs_job_retry(job, again);
	else if (find_queue(job, "SourceArn", rights, &job->queue) != NULL)
		return stpcpy(job->name, job->queue.name) != NULL;
	return false;
}

struct sources {
	struct sqs_job *job;
	bool has_one, needs_rights;
};

static void check_source(void *arg, const char *key, const json_t *value,
			 uint64_t version)
{
	struct sources *sources = arg;
	struct sqs_queue queue;

	(void)key;
	(void)version;
	if (!sqs_queue_read(value, &queue) ||
	    strcmp(queue.dead, sources->job->name) != 0)
		return;
	sources->has_one = true;
	if (sources->needs_rights)
		sqs_actions_allow(sources->job, FRONT_PUT, queue.name);
}

/* Return: false after it has answered. An empty @ret_to->name stands for the sources. */
static bool check_start(struct sqs_job *job, struct sqs_queue *ret_to,
			uint32_t *ret_rate)
{
	struct sources sources = {
		job,
		.needs_rights = *text_of(job->request, "DestinationArn") == '\0'
	};

	if (!sqs_request_number(job->request, "MaxNumberOfMessagesPerSecond", 1,
				RATE_MAX, ret_rate, &job->fault))
		sqs_job_fail(job);
	front_store_each(job->jobs->parts->store, SQS_PREFIX, check_source,
			 &sources);
	if (!sources.has_one)
		SQS_FAIL(job, BAD_VALUE,
			 "No queue has %s in its RedrivePolicy.", job->name);
	if (!sources.needs_rights &&
	    find_queue(job, "DestinationArn", FRONT_PUT, ret_to) != NULL &&
	    (ret_to->is_fifo != job->queue.is_fifo ||
	     strcmp(ret_to->name, job->name) == 0))
		SQS_FAIL(
			job, BAD_VALUE,
			"DestinationArn must name another queue of the same kind.");
	return !job->is_answered && sqs_sealing_admit(job);
}

static void start(struct sqs_job *job);

static void counted(struct sqs_call *call)
{
	struct sqs_job *job = call->job;
	struct sqs_queue to = { .name = "" };
	struct sqs_depth depth;
	char key[SQS_KEY_BYTES];
	uint64_t version;
	const json_t *old = tasks_of(job, key, &version);
	uint32_t rate = 0;
	json_t *value;

	if (!sqs_look_depth(call, &depth) || !check_start(job, &to, &rate))
		return;
	if (is_running(task_at(old, 0))) {
		sqs_start_task(job);
		return;
	}
	value = json_pack(
		"{s:s, s:s, s:[{s:s, s:s, s:s, s:i, s:I, s:I, s:s, s:s}]}",
		"name", job->name, "ring", job->queue.ring, "tasks", "id",
		job->answer.id, "status", RUNNING, "to", to.name, "rate",
		(int)rate, "total", depth.visible + depth.in_flight, "started",
		(json_int_t)sqs_day_ms(), "key", job->key->id, "runner",
		job->answer.id);
	for (size_t i = 0; i < TASKS_MAX - 1 && task_at(old, i) != NULL; i++) {
		json_t *task = json_deep_copy(task_at(old, i));

		json_object_del(task, "key");
		json_object_del(task, "runner");
		json_object_del(task, "canceller");
		json_array_append_new(json_object_get(value, "tasks"), task);
	}
	if (value == NULL)
		SQS_FAIL(job, UNAVAILABLE, "The node lacks memory.");
	else
		sqs_job_swap_key(job, key, version, value, start);
	json_decref(value);
}

/* The task gets the id of its request. */
static void start(struct sqs_job *job)
{
	struct sqs_queue to;
	char key[SQS_KEY_BYTES];
	const json_t *task;
	uint32_t rate;

	if (!find_source(job, FRONT_TAKE, sqs_start_task))
		return;
	task = task_at(tasks_of(job, key, NULL), 0);
	if (strcmp(text_of(task, "id"), job->answer.id) == 0) {
		add_runner(job->jobs, &job->queue, task, job->answer.id);
		sqs_job_begin(job);
		say_handle(job, job->answer.id);
		sqs_job_answer(job);
	} else if (is_running(task)) {
		SQS_FAIL(
			job, BAD_VALUE,
			"A task for the queue %s is running. Wait for its end, or cancel it.",
			job->name);
	} else if (check_start(job, &to, &rate)) {
		job->call.call = (struct petal_client_call){
			.verb = PETAL_CLIENT_LOOK,
			.deadline_ns = job->deadline_ns,
		};
		sqs_job_call(job, job->queue.ring, &job->call, counted);
	}
}

void sqs_start_task(struct sqs_job *job)
{
	sqs_job_sync(job, start);
}

static void say_task(struct sqs_job *job, const json_t *task)
{
	struct sqs_answer *answer = &job->answer;
	char arn[SQS_ARN_BYTES];

	sqs_answer_item(answer, "ListMessageMoveTasksResultEntry");
	if (is_running(task))
		say_handle(job, text_of(task, "id"));
	sqs_answer_field(answer, "Status", text_of(task, "status"));
	sqs_queue_arn(job->name, job->region, arn);
	sqs_answer_field(answer, "SourceArn", arn);
	sqs_queue_arn(text_of(task, "to"), job->region, arn);
	if (*text_of(task, "to") != '\0')
		sqs_answer_field(answer, "DestinationArn", arn);
	if (number_of(task, "rate") > 0)
		sqs_answer_number(answer, "MaxNumberOfMessagesPerSecond",
				  number_of(task, "rate"));
	sqs_answer_number(answer, "ApproximateNumberOfMessagesMoved",
			  number_of(task, "moved"));
	sqs_answer_number(answer, "ApproximateNumberOfMessagesToMove",
			  number_of(task, "total"));
	if (*text_of(task, "why") != '\0')
		sqs_answer_field(answer, "FailureReason", text_of(task, "why"));
	sqs_answer_number(answer, "StartedTimestamp",
			  number_of(task, "started"));
	sqs_answer_close(answer);
}

static void list(struct sqs_job *job)
{
	char key[SQS_KEY_BYTES];
	const json_t *value;
	uint32_t most = 1;

	if (!find_source(job, FRONT_ANY, sqs_list_tasks))
		return;
	if (!sqs_request_number(job->request, "MaxResults", 1, TASKS_MAX, &most,
				&job->fault)) {
		sqs_job_fail(job);
		return;
	}
	value = tasks_of(job, key, NULL);
	sqs_answer_list(sqs_job_begin(job), "Results");
	for (size_t i = 0; i < most && task_at(value, i) != NULL; i++)
		say_task(job, task_at(value, i));
	sqs_job_answer(job);
}

void sqs_list_tasks(struct sqs_job *job)
{
	sqs_job_sync(job, list);
}

static void cancel(struct sqs_job *job)
{
	const char *id = text_of(job->request, "taskId");
	char key[SQS_KEY_BYTES];
	const json_t *old, *task;
	uint64_t version;
	json_t *value;

	if (!find_source(job, FRONT_TAKE, sqs_cancel_task))
		return;
	old = tasks_of(job, key, &version);
	task = task_at(old, 0);
	if (strcmp(text_of(task, "canceller"), job->answer.id) == 0) {
		sqs_answer_number(sqs_job_begin(job),
				  "ApproximateNumberOfMessagesMoved",
				  number_of(task, "moved"));
		sqs_job_answer(job);
	} else if (strcmp(text_of(task, "id"), id) != 0 || !is_running(task)) {
		SQS_FAIL(job, NOT_FOUND,
			 "The queue %s has no running task with this handle.",
			 job->name);
	} else if ((value = json_deep_copy(old)) == NULL) {
		SQS_FAIL(job, UNAVAILABLE, "The node lacks memory.");
	} else {
		json_object_set_new(task_at(value, 0), "status",
				    json_string("CANCELLED"));
		json_object_set_new(task_at(value, 0), "canceller",
				    json_string(job->answer.id));
		sqs_job_swap_key(job, key, version, value, cancel);
		json_decref(value);
	}
}

/* The two parts of the handle become parameters of the request. */
void sqs_cancel_task(struct sqs_job *job)
{
	const char *handle = text_of(job->request, "TaskHandle");
	struct sqs_text text = { 0 };
	json_t *parts = NULL;

	if (sqs_text_from_base64(&text, handle, strlen(handle)))
		parts = json_loadb(text.bytes, text.length, 0, NULL);
	if (json_object_set(job->request, "SourceArn",
			    json_object_get(parts, "sourceArn")) < 0 ||
	    json_object_set(job->request, "taskId",
			    json_object_get(parts, "taskId")) < 0)
		SQS_FAIL(job, BAD_VALUE,
			 "TaskHandle must come from StartMessageMoveTask.");
	else
		sqs_job_sync(job, cancel);
	json_decref(parts);
	free(text.bytes);
}
