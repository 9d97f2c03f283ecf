/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The calls of programs. An ask puts its message, and at the same time waits for a value under the
 * key of its answer. The turn's record sets that value, so the answer survives what the turn does.
 *
 * The asker deletes the value after it has read it, and the value of a dead asker expires. With an
 * id, the key follows from the actor and the id, and the value stays until it expires. It is then
 * the worker's proof that a message is a repetition. The answer is a second value of the same
 * record. A ring that lacks room keeps a long one only until it is read.
 *
 * A call with an id first looks for the value, and puts nothing if it exists. Later messages wait
 * in line behind it, unless they are for another shard. The value's digest, or else the id's claim
 * (claim.h), then says whether the answer is for this call.
 *
 * An asker that is suspended or cut off may miss its answer, and a message may be deleted. So an
 * ask interrupts its wait at growing intervals, and just before its deadline. If its message is
 * done, it looks one last time:
 *
 *    await --> is the message done? --> await ...
 *                                   --> yes: get
 *
 * A workflow's first turn stores a value that says so, and the ask then awaits the second key.
 */
#include "actors/durable/private.h"

#define SWEEP_KEYS 128u
#define SWEEP_NS PETAL_MS(20)
/* An idle caller may never make the step that sends a sweep. */
#define SWEEP_BYTES 16384u
#define CHECK_NS PETAL_MS(2)   /* between the checks that wait for a sweep */
#define SWEPT_NS PETAL_MS(250) /* until the budget shows a sweep */
#define SCAN_MOST 256u
#define SPARE_S 5u /* by so much an answer outlasts its ask's deadline */
#define FIRST_WAIT_NS PETAL_S(1)
#define WAIT_NS PETAL_S(10)
#define FATE_NS PETAL_MS(50)
#define LAST_NS (4 * FATE_NS) /* from the last interruption to the deadline */

struct request {
	TAILQ_ENTRY(request) link;
	struct petal_durable *durable;
	struct petal_durable_call *call;
	struct store_call put, get;
	bool is_putting, is_getting;
	bool is_in_line;
	bool is_cancelled;
	bool is_decided; /* the answer or a definite error has come */
	bool is_ask, keeps_answer;
	bool is_apart; /* the answer has a key of its own, which is not read yet */
	bool needs_claim; /* the id has no digest, and may be for another method */
	bool has_waited;      /* the ring has said that it has no answer yet */
	bool is_later;        /* a workflow will store that answer at its end */
	uint64_t deadline_ns; /* by the handle's clock */
	uint64_t token;       /* the key of the answer */
	uint64_t digest;      /* of a message with an id */
	uint64_t put_ns;      /* when the message of an ask was put */
	int result;
	struct buffer text; /* the answer, or the sentence of the error */
	struct petal_failure failure; /* of the turn, in @text; text NULL: none */
	struct store_output output;
	struct petal_trace trace;
	const char *to; /* in @bytes */
	char kind[STORE_QUEUE_BYTES];
	unsigned kind_count; /* of a list: in @bytes, and not scanned yet */
	uint8_t bytes[];     /* the message, or names of kinds and then @to */
};

struct sweep {
	struct store_call call;
	struct petal_durable *durable;
	size_t bytes;
	struct store_output outputs[SWEEP_KEYS];
};

/* Deleting answers. */

/* A deletion may be repeated, so one with an unknown outcome is, while its answers can exist. */
static void on_sweep(struct store_call *call, int result, const char *why)
{
	struct sweep *sweep = STORE_OF(call, struct sweep, call);
	struct petal_durable *durable = sweep->durable;
	uint64_t now_ns = durable_now_ns(durable);

	(void)why;
	if ((result == -ETIMEDOUT || result == -ENODATA) &&
	    now_ns < call->deadline_ns && !durable->is_closing) {
		durable_start(durable, call);
		return;
	}
	durable->caller.sweeps--;
	durable->caller.swept_ns = now_ns + SWEPT_NS;
	free(sweep);
}

static void send_sweep(struct petal_durable *durable, unsigned shard)
{
	struct sweep *sweep = durable->caller.unsent[shard];

	if (sweep == NULL)
		return;
	durable->caller.unsent[shard] = NULL;
	durable->caller.unsent_count--;
	sweep->call.deadline_ns = durable_now_ns(durable) + DURABLE_ANSWER_NS;
	sweep->durable = durable;
	durable->caller.sweeps++;
	durable_start(durable, &sweep->call);
}

void caller_sweep(struct petal_durable *durable)
{
	for (unsigned i = 0; durable->caller.unsent_count > 0; i++)
		send_sweep(durable, i);
}

void caller_drop_sweeps(struct caller *caller)
{
	for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
		free(caller->unsent[i]);
		caller->unsent[i] = NULL;
	}
	caller->unsent_count = 0;
}

/* Without memory, or if a split comes before the sweep, the answer expires. */
static void forget_answer(struct petal_durable *durable,
			  const struct store_call *get, size_t length)
{
	const unsigned shard = store_shard_of(durable->store, get->home);
	struct caller *caller = &durable->caller;
	struct sweep *sweep = caller->unsent[shard];

	if (sweep == NULL) {
		caller->unsent[shard] = sweep = malloc(sizeof(*sweep));
		if (sweep == NULL)
			return;
		sweep->call = (struct store_call){ .verb = STORE_COMMIT,
						   .home = get->home,
						   .outputs = sweep->outputs,
						   .done = on_sweep };
		sweep->bytes = 0;
		if (caller->unsent_count++ == 0)
			caller->sweep_ns = durable_now_ns(durable) + SWEEP_NS;
	}
	sweep->outputs[sweep->call.output_count++] = (struct store_output){
		.queue = STORE_ANSWERS, .effect = STORE_DELETE, .key = get->key
	};
	sweep->bytes += length;
	if (sweep->call.output_count == SWEEP_KEYS ||
	    sweep->bytes >= SWEEP_BYTES)
		send_sweep(durable, shard);
}

/* Results. */

static void set_result(struct request *request, int result, const void *bytes,
		       size_t length)
{
	uint8_t *copy = blocks_get(&request->durable->blocks, length + 1);

	blocks_put(request->text.bytes);
	request->text = (struct buffer){ copy, length };
	request->result = copy == NULL ? -ENOMEM : result;
	request->failure.text = NULL;
	if (copy == NULL)
		return;
	if (length > 0)
		memcpy(copy, bytes, length);
	copy[length] = 0;
}

PRINTS(3)
static void set_error(struct request *request, int err, const char *format, ...)
{
	char text[DURABLE_TEXT_BYTES];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	set_result(request, err, text, strlen(text));
}

static void get_more(struct request *request);

static void end_if_over(struct request *request)
{
	if (request->is_putting || request->is_getting)
		return;
	if ((request->needs_claim || request->is_apart) &&
	    !request->is_cancelled && !request->durable->is_closing) {
		get_more(request);
		return;
	}
	if (request->needs_claim || request->is_apart)
		set_error(
			request,
			request->durable->is_closing ? -ECANCELED : -ETIMEDOUT,
			"the call has ended before the answer of '%s' was read",
			request->to);
	TAILQ_INSERT_TAIL(&request->durable->caller.ended, request, link);
	request->durable->is_due = true;
}

static void request_free(struct request *request)
{
	if (request != NULL)
		blocks_put(request->text.bytes);
	blocks_put(request);
}

void caller_forget(struct caller *caller)
{
	request_free(caller->kept);
	caller->kept = NULL;
}

static void deliver(struct petal_durable *durable, struct request *request)
{
	struct petal_durable_call *call = request->call;
	const char *text = (const char *)request->text.bytes;

	call->result = request->result;
	call->answer = call->why = NULL;
	call->answer_length = 0;
	if (request->result < 0) {
		call->why = text != NULL ? text : DURABLE_NO_MEMORY;
		durable_fail(durable, 0, "%s", call->why);
	} else if (text != NULL) {
		call->answer = text;
		call->answer_length = (uint32_t)request->text.length;
	}
	if (call->size >= sizeof(*call))
		call->failure = request->failure.text != NULL
					? &request->failure
					: NULL;
	call->private_word = NULL;
	if (call == durable->caller.waited) {
		caller_forget(&durable->caller);
		durable->caller.kept = request;
		durable->caller.waited = NULL;
	} else if (call->done != NULL) {
		call->done(call);
	}
}

/* Ends a call whose message has not been put. It must not be checking its id. */
static void leave_line(struct request *request, int err)
{
	TAILQ_REMOVE(&request->durable->caller.line, request, link);
	request->is_in_line = false;
	if (!request->is_decided)
		set_error(request, err, "the message for '%s' was not sent: %s",
			  request->to,
			  err == -EAGAIN ? "the ring has not answered in time"
					 : "the handle was closed");
	end_if_over(request);
}

static void expire_line(struct caller *caller, uint64_t now_ns)
{
	if (now_ns < caller->line_ns)
		return;
	caller->line_ns = PETAL_CLOCK_NEVER;
	for (struct request *request = TAILQ_FIRST(&caller->line), *next;
	     request != NULL; request = next) {
		next = TAILQ_NEXT(request, link);
		if (request->is_getting)
			continue;
		if (now_ns >= request->put.deadline_ns)
			leave_line(request, -EAGAIN);
		else
			caller->line_ns = sooner(caller->line_ns,
						 request->put.deadline_ns);
	}
}

static void advance_line(struct petal_durable *durable, unsigned shards);

uint64_t caller_step(struct petal_durable *durable)
{
	struct caller *caller = &durable->caller;
	struct request *request;

	if (!TAILQ_EMPTY(&caller->line))
		expire_line(caller, durable_now_ns(durable));
	if (!TAILQ_EMPTY(&caller->line) && durable->store->splits > 0)
		advance_line(durable, durable->store->splits + 1);
	while ((request = TAILQ_FIRST(&caller->ended)) != NULL) {
		TAILQ_REMOVE(&caller->ended, request, link);
		if (!durable->is_abandoned)
			deliver(durable, request);
		if (request != caller->kept)
			request_free(request);
	}
	if (caller->unsent_count > 0 &&
	    durable_now_ns(durable) >= caller->sweep_ns)
		caller_sweep(durable);
	return sooner(caller->unsent_count > 0 ? caller->sweep_ns
					       : PETAL_CLOCK_NEVER,
		      TAILQ_EMPTY(&caller->line) ? PETAL_CLOCK_NEVER
						 : caller->line_ns);
}

/* Send and ask. */

static void on_put(struct store_call *call, int result, const char *why)
{
	struct request *request = STORE_OF(call, struct request, put);

	request->is_putting = false;
	if (result < 0 && !request->is_decided) {
		set_error(request, result, "%s", why);
		request->is_decided = result != -ETIMEDOUT &&
				      result != -ENODATA;
		if (request->is_decided && request->is_getting &&
		    !request->durable->is_closing)
			durable_cancel(request->durable, &request->get);
	}
	end_if_over(request);
}

static bool is_unserved(const struct request *request)
{
	const char *unserved = request->durable->caller.unserved;
	const size_t length = strlen(unserved);

	return strncmp(unserved, request->to, length) == 0 &&
	       (request->to[length] == 0 ||
		length == strcspn(request->to, "/"));
}

static void refuse_id(struct request *request)
{
	struct durable_message message;

	durable_message_read(request->bytes, request->output.length, &message);
	request->is_apart = false;
	set_error(request, -EEXIST,
		  "'%s' has not run '%s', because the id was used for another "
		  "method or other arguments: expected a new id for each call",
		  request->to, message.method);
}

static void on_answer(struct store_call *call, const struct store_item *item)
{
	struct request *request = STORE_OF(call, struct request, get);
	const bool is_id = request->keeps_answer && call->key == request->token;
	const uint64_t digest =
		is_id ? durable_id_read(item->value, item->value_length) : 0;
	struct durable_answer answer;

	request->is_decided = true;
	request->needs_claim = is_id && digest == 0;
	if (digest != 0 && digest != request->digest) {
		refuse_id(request);
		return;
	}
	if (!request->is_ask)
		return;
	if (request->durable->caller.unserved[0] != 0 && is_unserved(request))
		request->durable->caller.unserved[0] = 0;
	if (durable_answer_read(item->value, item->value_length, &answer) < 0)
		set_error(request, -EBADMSG,
			  "the answer of '%s' has an unknown format",
			  request->to);
	else if (answer.error == DURABLE_APART ||
		 answer.error == DURABLE_APART_BRIEFLY) {
		request->is_apart = true;
		request->keeps_answer = answer.error == DURABLE_APART;
		return;
	} else if (answer.error == DURABLE_LATER) {
		request->is_apart = request->is_later = true;
	} else {
		set_result(request, answer.error, answer.bytes, answer.length);
		answer.bytes = request->text.bytes;
		if (answer.error < 0 && answer.bytes != NULL)
			request->failure = durable_failure_read(&answer);
	}
	if (!request->keeps_answer && !request->durable->is_closing)
		forget_answer(request->durable, call, item->value_length);
}

static void on_apart(struct store_call *call, int result, const char *why)
{
	struct request *request = STORE_OF(call, struct request, get);

	if (request->is_later && result == -ETIMEDOUT)
		result = 0;
	if (request->is_later && result == 0 && !request->is_cancelled &&
	    !request->durable->is_closing &&
	    durable_now_ns(request->durable) < request->deadline_ns) {
		get_more(request);
		return;
	}
	request->is_getting = request->is_apart = false;
	if (request->is_later && result == 0)
		set_error(
			request, -ETIMEDOUT,
			"the workflow of '%s' has not ended in time, and goes on",
			request->to);
	else if (result < 0)
		set_error(request, result == -EAGAIN ? -ETIMEDOUT : result,
			  "%s", why);
	else if (result == 0)
		set_error(
			request, -ENODATA,
			"the message for '%s' has had its turn, but the ring no "
			"longer has its answer",
			request->to);
	end_if_over(request);
}

static void on_claim(struct store_call *call, const struct store_item *item)
{
	struct request *request = STORE_OF(call, struct request, get);
	struct durable_claim own, stored;
	struct durable_message message;

	durable_message_read(request->bytes, request->output.length, &message);
	own = durable_claim_of(&message, request->kind, request->output.key);
	if (durable_claim_read(call->key, item->value, item->value_length,
			       &stored) &&
	    memcmp(&stored, &own, sizeof(own)) != 0)
		refuse_id(request);
}

static void on_claim_read(struct store_call *call, int result, const char *why)
{
	struct request *request = STORE_OF(call, struct request, get);

	request->is_getting = request->needs_claim = false;
	if (result < 0) {
		request->is_apart = false;
		set_error(request, result == -EAGAIN ? -ETIMEDOUT : result,
			  "%s", why);
	}
	end_if_over(request);
}

/* Reads the id's claim, and after that its answer. */
static void get_more(struct request *request)
{
	bool is_claim = request->needs_claim;

	request->get = (struct store_call){
		.verb = request->is_later ? STORE_AWAIT : STORE_GET,
		.queue = STORE_ANSWERS,
		.key = is_claim ? durable_claim_key(request->token)
				: durable_apart_key(request->token),
		.home = request->output.key,
		.deadline_ns = request->put.deadline_ns,
		.each = is_claim ? on_claim : on_answer,
		.done = is_claim ? on_claim_read : on_apart,
	};
	request->is_getting = true;
	durable_start(request->durable, &request->get);
}

static void on_await(struct store_call *call, int result, const char *why);

static void await_answer(struct request *request, enum store_verb verb,
			 uint64_t until_ns)
{
	request->get = (struct store_call){
		.verb = verb,
		.queue = STORE_ANSWERS,
		.key = request->token,
		.home = request->output.key,
		.deadline_ns = sooner(until_ns, request->put.deadline_ns),
		.each = on_answer,
		.done = on_await,
	};
	request->is_getting = true;
	durable_start(request->durable, &request->get);
}

static void end_ask(struct request *request, int result, const char *why)
{
	const struct caller *caller = &request->durable->caller;

	request->is_getting = false;
	if (request->is_decided) {
		end_if_over(request);
		return;
	}
	if ((result == 0 || result == -ETIMEDOUT) && is_unserved(request))
		set_error(request, -ETIMEDOUT,
			  "'%s' has not answered in time: %s", request->to,
			  caller->unserved_why);
	else if (result < 0)
		set_error(request, result == -EAGAIN ? -ETIMEDOUT : result,
			  "%s", why);
	else
		set_error(
			request, -ETIMEDOUT,
			"'%s' has not answered in time: does a worker serve "
			"the kind '%s', or does the actor wait to retry a message?",
			request->to, request->kind);
	end_if_over(request);
}

static bool waits_on(const struct request *request)
{
	return !request->is_decided && !request->is_cancelled &&
	       !request->durable->is_closing;
}

/* Waits as long as the ask has waited already, within limits. */
static void await_again(struct request *request, uint64_t now_ns)
{
	uint64_t last_ns = request->put.deadline_ns -
			   sooner(LAST_NS, request->put.deadline_ns);
	uint64_t for_ns = sooner(now_ns - request->put_ns, WAIT_NS);

	if (for_ns < FIRST_WAIT_NS || !request->has_waited)
		for_ns = FIRST_WAIT_NS;
	if (request->has_waited && request->result < 0)
		for_ns = WAIT_NS;
	else if (now_ns < last_ns)
		for_ns = sooner(for_ns, last_ns - now_ns);
	await_answer(request, STORE_AWAIT, now_ns + for_ns);
}

static void on_fate(struct store_call *call, int result, const char *why)
{
	struct request *request = STORE_OF(call, struct request, get);

	if (!waits_on(request))
		end_ask(request, request->durable->is_closing ? -ECANCELED : 0,
			why);
	else if (result > 0 || result == -ENOENT)
		await_answer(request, STORE_GET,
			     durable_now_ns(request->durable) + WAIT_NS);
	else
		await_again(request, durable_now_ns(request->durable));
}

static void ask_fate(struct request *request, uint64_t now_ns)
{
	request->get = (struct store_call){
		.verb = STORE_FATE,
		.queue = request->kind,
		.key = request->output.key,
		.lsn = request->put.lsn,
		.index = request->put.index,
		.deadline_ns =
			sooner(now_ns + FATE_NS, request->put.deadline_ns),
		.done = on_fate,
	};
	/* After a failover, only a message that is done has no lsn. */
	if (request->put.lsn == 0)
		await_answer(request, STORE_GET, now_ns + WAIT_NS);
	else
		durable_start(request->durable, &request->get);
}

static void on_kind_checked(struct petal_durable_call *call)
{
	struct caller *caller = STORE_OF(call, struct caller, check);
	const struct request *request = call->context;

	call->context = NULL;
	/* A check that has failed or timed out says nothing new. */
	if (call->result >= 0)
		caller->unserved[0] = 0;
	if (call->result != -ESRCH && call->result != -ENOSYS)
		return;
	strcpy(caller->unserved, request->to);
	if (call->result == -ESRCH)
		*strchrnul(caller->unserved, '/') = 0;
	snprintf(caller->unserved_why, sizeof(caller->unserved_why), "%s",
		 call->why);
}

/* A handle makes one such check at a time, however many of its asks are slow. */
static void check_kind(struct request *request)
{
	struct petal_durable_call *check = &request->durable->caller.check;

	if (check->context != NULL)
		return;
	*check = (struct petal_durable_call){
		.size = sizeof(*check),
		.verb = PETAL_DURABLE_CHECK_KIND,
		.to = request->to,
		.deadline_ns = petal_clock_now_ns() + WAIT_NS,
		.done = on_kind_checked,
	};
	if (petal_durable_start(request->durable, check) == 0)
		check->context = check->private_word;
}

static void on_await(struct store_call *call, int result, const char *why)
{
	struct request *request = STORE_OF(call, struct request, get);
	bool is_first = !request->has_waited;
	uint64_t now_ns;

	if (result == 0 && call->verb == STORE_GET && !request->is_cancelled) {
		end_ask(request, -ENODATA,
			"the answer has expired before this program could read "
			"it, or the message was deleted");
		return;
	}
	if (!waits_on(request) || (result != 0 && result != -ETIMEDOUT) ||
	    call->deadline_ns == request->put.deadline_ns) {
		end_ask(request, result, why);
		return;
	}
	now_ns = durable_now_ns(request->durable);
	request->has_waited |= result == 0;
	if (result == 0)
		check_kind(request);
	/* The ring has forgotten whether it has the message, so no answer need ever come. */
	request->is_decided = request->result == -ENODATA && !is_first;
	if (request->is_decided)
		end_ask(request, 0, why);
	else if (is_first || result < 0 || request->is_putting ||
		 request->result < 0)
		await_again(request, now_ns);
	else
		ask_fate(request, now_ns);
}

static uint64_t key_of_id(const char *to, const char *id)
{
	char both[2 * (PETAL_TURN_NAME_MAX + 1)];

	return durable_key(both,
			   (size_t)(stpcpy(stpcpy(both, to) + 1, id) - both));
}

/* Answers that nobody reads share the budget of the states, so they should go soon. */
static int answer_seconds(const struct request *request)
{
	uint64_t left_ns =
		request->deadline_ns -
		sooner(request->deadline_ns, durable_now_ns(request->durable));

	return (int)(sooner(left_ns, DURABLE_ANSWER_NS) / PETAL_S(1) + SPARE_S);
}

static void put_message(struct request *request)
{
	uint64_t now_ns, left_ns;

	request->is_putting = true;
	durable_start(request->durable, &request->put);
	if (!request->is_ask)
		return;
	request->put_ns = now_ns = durable_now_ns(request->durable);
	left_ns = request->put.deadline_ns -
		  sooner(request->put.deadline_ns, now_ns);
	await_answer(request, STORE_AWAIT,
		     now_ns + sooner(FIRST_WAIT_NS, left_ns / 2));
}

/* Puts the messages that no check of their shard precedes, until it has met checks of @shards. */
static void advance_line(struct petal_durable *durable, unsigned shards)
{
	struct caller *caller = &durable->caller;
	uint64_t checking = 0;

	for (struct request *request = TAILQ_FIRST(&caller->line), *next;
	     request != NULL && shards > 0; request = next) {
		const uint64_t shard =
			UINT64_C(1)
			<< store_shard_of(durable->store, request->output.key);

		next = TAILQ_NEXT(request, link);
		if ((checking & shard) != 0)
			continue;
		if (request->is_getting) {
			checking |= shard;
			shards--;
		} else if (durable->is_closing) {
			leave_line(request, -ECANCELED);
		} else {
			TAILQ_REMOVE(&caller->line, request, link);
			request->is_in_line = false;
			put_message(request);
		}
	}
}

static void on_check(struct store_call *call, int result, const char *why);

static void prepare_check(struct request *request)
{
	request->get = (struct store_call){
		.verb = STORE_GET,
		.queue = STORE_ANSWERS,
		.key = request->token,
		.home = request->output.key,
		.needs_room = true,
		.deadline_ns = request->put.deadline_ns,
		.each = on_answer,
		.done = on_check,
	};
}

static void on_check_pause(struct store_call *call, int result, const char *why)
{
	struct request *request = STORE_OF(call, struct request, get);

	if (!waits_on(request)) {
		on_check(call, result, why);
		return;
	}
	prepare_check(request);
	durable_start(request->durable, &request->get);
}

/* The answers that this handle has read may be all that takes the room. */
static bool checks_again(struct request *request)
{
	struct petal_durable *durable = request->durable;
	uint64_t now_ns = durable_now_ns(request->durable);

	if (!waits_on(request))
		return false;
	caller_sweep(durable);
	if (now_ns + CHECK_NS >= request->put.deadline_ns ||
	    (durable->caller.sweeps == 0 && now_ns >= durable->caller.swept_ns))
		return false;
	prepare_check(request);
	request->get.verb = STORE_AWAIT;
	request->get.needs_room = false;
	request->get.deadline_ns = now_ns + CHECK_NS;
	request->get.done = on_check_pause;
	durable_start(durable, &request->get);
	return true;
}

/* After a failed check, the message is put, too, and its worker checks again. */
static void on_check(struct store_call *call, int result, const char *why)
{
	struct request *request = STORE_OF(call, struct request, get);
	struct petal_durable *durable = request->durable;
	struct caller *caller = &durable->caller;
	int err = durable->is_closing ? -ECANCELED : -EAGAIN;

	(void)why;
	durable->is_due = true;
	if (result == -ENOBUFS && checks_again(request))
		return;
	request->is_getting = false;
	if (result == -ENOBUFS) {
		request->is_decided = true;
		set_error(
			request, -EDQUOT,
			"the message for '%s' was not sent, because the ring "
			"has no room for more ids: its budget is nearly full, "
			"and it keeps each id for at least five minutes. Try again "
			"later, delete states, or give the ring more memory",
			request->to);
	}
	caller->line_ns = sooner(caller->line_ns, request->put.deadline_ns);
	if (request->is_decided || request->is_cancelled)
		leave_line(request, err);
	advance_line(durable, 1);
}

static void begin_message(struct request *request,
			  struct durable_message *message, size_t length)
{
	const struct petal_durable_call *call = request->call;
	struct petal_durable *durable = request->durable;
	struct caller *caller = &durable->caller;

	request->is_ask = message->role == DURABLE_ASK;
	request->keeps_answer = message->has_id;
	if (message->has_id) {
		message->token = key_of_id(call->to, call->id);
		request->digest = durable_digest(message);
	} else if (request->is_ask) {
		message->token = durable_token(durable);
	}
	if (request->is_ask)
		message->answer_s = answer_seconds(request);
	request->token = message->token;
	durable_message_write(message, request->bytes);
	request->to = (const char *)request->bytes + DURABLE_MESSAGE_HEAD_BYTES;
	request->output = (struct store_output){
		.queue = request->kind,
		.effect = STORE_SEND,
		.length = (uint32_t)length,
		.bytes = request->bytes,
		.key = durable_key_of(durable, call->to),
	};
	if (call->size >= offsetof(struct petal_durable_call, failure) &&
	    call->trace != NULL && petal_trace_is_on(call->trace)) {
		request->trace = *call->trace;
		request->output.trace = &request->trace;
	}
	request->put = (struct store_call){
		.verb = STORE_COMMIT,
		.deadline_ns = request->deadline_ns,
		.outputs = &request->output,
		.output_count = 1,
		.is_early = request->is_ask,
		.done = on_put,
	};
	if (!message->has_id && TAILQ_EMPTY(&caller->line)) {
		put_message(request);
		return;
	}
	prepare_check(request);
	TAILQ_INSERT_TAIL(&caller->line, request, link);
	caller->line_ns = sooner(caller->line_ns, request->deadline_ns);
	request->is_in_line = true;
	request->is_getting = message->has_id;
	if (message->has_id)
		durable_start(durable, &request->get);
	else
		durable->is_due = true;
}

/* Read and list. */

/* Whether @actor is, or has the kind, that a read or a list asks for. */
static bool is_wanted(const struct request *request, const char *actor)
{
	const size_t length = strlen(request->to);

	if (request->get.verb == STORE_READ)
		return strcmp(actor, request->to) == 0;
	return length == 0 || (strncmp(actor, request->to, length) == 0 &&
			       (actor[length] == '/' || actor[length] == '.'));
}

static void show(struct request *request, uint64_t key,
		 struct durable_entry entry)
{
	char name[STORE_QUEUE_BYTES + PETAL_TURN_NAME_MAX + 1];
	struct petal_durable_actor actor = {
		.size = sizeof(actor),
		.name = name,
		.state_length = (uint32_t)entry.state.left,
		.version = entry.version,
	};
	struct durable_timer timer;

	/* A NAME may begin with a dot, too, so the key decides. */
	snprintf(name, sizeof(name), "%s%s", request->kind, entry.name);
	if (entry.name[0] != '.' ||
	    durable_key_of(request->durable, name) != key)
		snprintf(name, sizeof(name), "%s/%s", request->kind,
			 entry.name);
	if (!is_wanted(request, name))
		return;
	while (durable_timer_next(&entry.timers, &timer))
		actor.timers++;
	/* The copy is aligned. */
	set_result(request, 0, entry.state.at, entry.state.left);
	actor.state = request->text.bytes;
	request->is_decided = request->get.verb == STORE_READ;
	if (request->result == 0 && request->call->each != NULL)
		request->call->each(request->call, &actor);
}

static void on_value(struct store_call *call, const struct store_item *item)
{
	struct request *request = STORE_OF(call, struct request, get);
	struct durable_reader entries = { 0 };
	struct durable_entry entry;

	if (request->result < 0 || request->durable->is_closing ||
	    journal_is_page(item->value, item->value_length))
		return;
	if (durable_value_read(item->value, item->value_length, &entries) < 0)
		set_error(request, -EBADMSG,
			  "the queue '%s' has a value that is no state of an "
			  "actor of this release",
			  request->kind);
	while (request->result == 0 && durable_entry_next(&entries, &entry))
		show(request,
		     call->verb == STORE_READ ? call->key : item->message.key,
		     entry);
}

static char *kind_at(struct request *request, unsigned i)
{
	return (char *)request->bytes + (size_t)i * STORE_QUEUE_BYTES;
}

static void on_kind(struct store_call *call, const struct store_item *item)
{
	struct request *request = STORE_OF(call, struct request, get);

	if (request->kind_count < STORE_QUEUES_MAX &&
	    durable_kind_fault(item->value) == NULL)
		strcpy(kind_at(request, request->kind_count++), item->value);
}

/* Returns false if the list is complete. */
static bool list_more(struct request *request)
{
	struct store_call *call = &request->get;

	if (call->key == 0 && request->kind_count == 0)
		return false;
	if (request->is_cancelled || request->durable->is_closing) {
		set_error(request, -ETIMEDOUT, "the list is not complete");
		return false;
	}
	if (call->key == 0)
		strcpy(request->kind, kind_at(request, --request->kind_count));
	call->verb = STORE_SCAN;
	call->each = on_value;
	durable_start(request->durable, call);
	return true;
}

static void on_look(struct store_call *call, int result, const char *why)
{
	struct request *request = STORE_OF(call, struct request, get);

	/* A list of all kinds goes on without one that was just deleted. */
	if (result == -ENOENT && call->verb == STORE_SCAN &&
	    request->to[0] == 0) {
		call->key = 0;
		result = 0;
	}
	if (result < 0)
		set_error(request, result, "%s", why);
	else if (request->result == 0 && call->verb != STORE_READ &&
		 list_more(request))
		return;
	else if (request->result == 0 && call->verb == STORE_READ &&
		 !request->is_decided)
		set_error(request, -ENOENT, "there is no actor '%s'",
			  request->to);
	request->is_getting = false;
	end_if_over(request);
}

static void begin_look(struct request *request)
{
	bool is_read = request->call->verb == PETAL_DURABLE_READ;
	bool has_kind = request->kind[0] != 0;

	request->get = (struct store_call){
		.verb = is_read    ? STORE_READ
			: has_kind ? STORE_SCAN
				   : STORE_QUEUES,
		.most = SCAN_MOST,
		.queue = request->kind,
		.key = is_read ? durable_key_of(request->durable, request->to)
			       : 0,
		.deadline_ns = request->deadline_ns,
		.each = has_kind ? on_value : on_kind,
		.done = on_look,
	};
	request->is_getting = true;
	durable_start(request->durable, &request->get);
}

/* Kinds. */

static void on_ended(struct store_call *call, int result, const char *why)
{
	struct request *request = STORE_OF(call, struct request, get);

	if (result < 0)
		set_error(request, result, "%s", why);
	request->is_getting = false;
	end_if_over(request);
}

static void on_others(struct store_call *call, int result, const char *why)
{
	struct request *request = STORE_OF(call, struct request, get);
	char others[STORE_QUEUES_MAX * (STORE_QUEUE_BYTES + 1)], *end = others;

	*end = 0;
	for (unsigned i = 0; i < request->kind_count; i++) {
		if (strcmp(kind_at(request, i), request->kind) != 0)
			end = stpcpy(stpcpy(end, end == others ? "" : ", "),
				     kind_at(request, i));
	}
	set_error(
		request, -ESRCH,
		"no worker has ever served the kind '%.*s'%s%s",
		(int)strcspn(request->to, "/"), request->to,
		end == others ? "" : "; the ring's other kinds are: ", others);
	on_ended(call, result, why);
}

static void on_waiting(struct store_call *call, const struct store_item *item)
{
	struct request *request = STORE_OF(call, struct request, get);
	char method[PETAL_TURN_NAME_MAX + 1] = "";

	if (item->value_length > 0 && item->value_length < sizeof(method))
		memcpy(method, item->value, item->value_length);
	if (strcmp(method, DURABLE_NEWER_VERSION) == 0)
		set_error(
			request, -ENOSYS,
			"'%s' waits for a worker with a newer version: start one, or see "
			"petal actors --show",
			request->to);
	else if (durable_method_fault(method) == NULL)
		set_error(request, -ENOSYS,
			  "'%s' waits for a worker that accepts its message "
			  "'%s': start one, or see petal actors --reject",
			  request->to, method);
}

static void on_served(struct store_call *call, int result, const char *why)
{
	struct request *request = STORE_OF(call, struct request, get);

	if (result < 0 || request->durable->is_closing ||
	    (result > 0 && strchr(request->to, '/') == NULL)) {
		on_ended(call, result, why);
		return;
	}
	if (result > 0) {
		call->key = durable_waiting_key(request->to);
		call->home = durable_key_of(request->durable, request->to);
		call->each = on_waiting;
		call->done = on_ended;
	} else {
		call->verb = STORE_QUEUES;
		call->each = on_kind;
		call->done = on_others;
	}
	durable_start(request->durable, call);
	if (request->is_cancelled)
		durable_cancel(request->durable, call);
}

/* The read of the kind's queue has shown that its name is no typing error. */
static void reject(struct store_call *call, int result, const char *why)
{
	struct request *request = STORE_OF(call, struct request, get);

	if (result < 0 || request->durable->is_closing) {
		on_ended(call, result < 0 ? result : -ECANCELED, why);
		return;
	}
	*call = (struct store_call){
		.verb = STORE_COMMIT,
		.deadline_ns = request->is_cancelled ? 0 : call->deadline_ns,
		.home = request->output.key,
		.outputs = &request->output,
		.output_count = 1,
		.done = on_ended,
	};
	durable_start(request->durable, call);
}

static bool is_rejection(const struct petal_durable_call *call)
{
	return call->verb == PETAL_DURABLE_REJECT ||
	       call->verb == PETAL_DURABLE_UNREJECT;
}

static void begin_rejection(struct request *request)
{
	request->output = (struct store_output){
		.queue = STORE_ANSWERS,
		.effect = request->call->verb == PETAL_DURABLE_REJECT
				  ? STORE_SET
				  : STORE_DELETE,
		.bytes = "",
		.key = durable_rejected_key(request->to, request->call->method),
	};
	request->get = (struct store_call){
		.verb = STORE_READ,
		.queue = request->kind,
		.key = request->output.key,
		.deadline_ns = request->deadline_ns,
		.each = on_answer,
		.done = reject,
	};
	request->is_getting = true;
	durable_start(request->durable, &request->get);
}

static void begin_kind(struct request *request)
{
	bool is_check = request->call->verb == PETAL_DURABLE_CHECK_KIND;

	request->get = (struct store_call){
		.verb = is_check ? STORE_READ : STORE_DROP,
		.queue = is_check ? STORE_ANSWERS : request->kind,
		.key = durable_served_key(request->to),
		.home = is_check ? durable_served_key(request->to) : 0,
		.deadline_ns = request->deadline_ns,
		.each = on_answer,
		.drains = request->call->verb == PETAL_DURABLE_DISCARD_KIND,
		.done = is_check ? on_served : on_ended,
	};
	request->is_getting = true;
	if (is_check)
		durable_start(request->durable, &request->get);
	else
		deletion_start(request->durable, &request->get);
}

static void begin_creation(struct request *request)
{
	request->get = (struct store_call){
		.verb = STORE_GET,
		.queue = request->kind,
		.key = 1,
		.deadline_ns = request->deadline_ns,
		.each = on_answer,
		.done = on_ended,
	};
	request->is_getting = request->durable->store->has_kinds = true;
	durable_start(request->durable, &request->get);
}

static bool is_cancellation(const struct petal_durable_call *call)
{
	return call->verb == PETAL_DURABLE_CANCEL ||
	       (int)call->verb == DURABLE_END_WORKFLOWS;
}

static bool is_removal(const struct petal_durable_call *call)
{
	return (int)call->verb == DURABLE_DROP_SEIZED ||
	       (int)call->verb == DURABLE_DELETE_SEIZED;
}

static void begin_removal(struct request *request)
{
	request->get = (struct store_call){
		.queue = request->kind,
		.deadline_ns = request->deadline_ns,
		.done = on_ended,
	};
	request->is_getting = true;
	removal_start(request->durable, request->call, &request->get);
}

/* Starting. */

static int check_call(struct petal_durable *durable,
		      const struct petal_durable_call *call,
		      char ret_kind[STORE_QUEUE_BYTES])
{
	const char *fault = NULL;
	bool is_actor;

	if (call->size < offsetof(struct petal_durable_call, trace) ||
	    call->to == NULL || call->verb < PETAL_DURABLE_SEND ||
	    (call->verb > PETAL_DURABLE_CANCEL &&
	     ((int)call->verb < DURABLE_DROP_SEIZED ||
	      (int)call->verb > DURABLE_END_WORKFLOWS)))
		return durable_fail(
			durable, -EINVAL,
			"a call needs its size, a verb and an actor");
	if (durable->is_closing || durable->store == NULL)
		return durable_fail(durable, -EINVAL, "the handle is not open");
	is_actor = call->verb < PETAL_DURABLE_LIST ||
		   call->verb >= PETAL_DURABLE_CANCEL ||
		   (call->verb == PETAL_DURABLE_CHECK_KIND &&
		    strchr(call->to, '/') != NULL);
	if (is_actor)
		fault = durable_actor_fault(call->to, ret_kind);
	else if (call->to[0] != 0 || call->verb != PETAL_DURABLE_LIST)
		fault = durable_group_fault(call->to, ret_kind);
	if (fault == NULL && strchr(call->to, '.') != NULL &&
	    (call->verb == PETAL_DURABLE_DELETE_KIND ||
	     call->verb == PETAL_DURABLE_DISCARD_KIND))
		fault = "a whole group, without a dot";
	if (fault != NULL) {
		durable_fail(durable, 0, "'%.255s' names no %s, expected %s",
			     call->to, is_actor ? "actor" : "kind", fault);
		for (char *c = durable->why; *c != '\0'; c++) {
			if ((unsigned char)*c < ' ' || *c == 0x7f)
				*c = '?';
		}
		return -EINVAL;
	}
	if (call->verb > PETAL_DURABLE_ASK && !is_rejection(call) &&
	    (call->verb != PETAL_DURABLE_CANCEL || call->method == NULL))
		return 0;
	if ((fault = durable_method_fault(call->method)) != NULL)
		return durable_fail(durable, -EINVAL,
				    "the method is wrong, expected %s", fault);
	/* An unset variable must not make all calls repetitions of the first. */
	if (call->id != NULL && call->id[0] == '\0')
		return durable_fail(durable, -EINVAL,
				    "the id is empty, expected a text");
	if (call->id != NULL &&
	    (fault = durable_method_fault(call->id)) != NULL)
		return durable_fail(durable, -EINVAL,
				    "the id is wrong, expected %s", fault);
	if (call->length >= DURABLE_LENGTH_MAX)
		return durable_fail(durable, -EMSGSIZE,
				    "the message has %zu bytes, expected less "
				    "than 16 MiB",
				    call->length);
	return 0;
}

/* Once in a process, because the same line of the program will make many such calls. */
static void warn_if_in_turn(const struct petal_durable_call *call)
{
	static struct petal_u64 calls;
	const struct turn *turn = turn_of_thread();

	if (turn == NULL || call->id != NULL ||
	    turn->member->settings.tries == 1 ||
	    petal_add(&calls, 1, PETAL_RELAXED) > 0)
		return;
	fprintf(stderr,
		"petal_durable: '%s' calls '%s' outside the record of its turn '%s', "
		"so another try repeats the call: use the turn's own send or ask, or an id\n",
		turn->public.actor, call->to, turn->public.method);
}

static uint64_t time_of_day_ns(const struct petal_durable *durable,
			       uint64_t at_ns)
{
	return petal_clock_after_ns(durable_today_ns(durable),
				    at_ns - sooner(at_ns,
						   petal_clock_now_ns()));
}

int petal_durable_start(struct petal_durable *durable,
			struct petal_durable_call *call)
{
	char kind[STORE_QUEUE_BYTES] = "";
	int err = check_call(durable, call, kind);
	const bool is_message = err == 0 && (call->verb <= PETAL_DURABLE_ASK ||
					     is_cancellation(call));
	char deadline[DURABLE_DEADLINE_BYTES];
	struct durable_message message;
	struct request *request;
	size_t length;

	if (err < 0)
		return err;
	message = (struct durable_message){
		.role = call->verb == PETAL_DURABLE_ASK ? DURABLE_ASK
							: DURABLE_SEND,
		.has_id = call->id != NULL,
		.to = call->to,
		.method = call->method,
		.bytes = call->bytes,
		.length = call->length,
	};
	if (call->verb == PETAL_DURABLE_ASK &&
	    call->deadline_ns != PETAL_CLOCK_NEVER)
		message.then = durable_deadline_write(
			time_of_day_ns(durable, call->deadline_ns), deadline);
	if (is_cancellation(call)) {
		message.method = call->verb == PETAL_DURABLE_CANCEL
					 ? DURABLE_CANCEL_METHOD
					 : DURABLE_END_METHOD;
		message.bytes = call->method != NULL ? call->method : "";
		message.length = strlen(message.bytes);
	}
	length = is_message ? durable_message_bytes(&message)
			    : (size_t)STORE_QUEUES_MAX * STORE_QUEUE_BYTES +
				      strlen(call->to) + 1;
	request = blocks_get(&durable->blocks, sizeof(*request) + length);
	if (request == NULL)
		return durable_fail(durable, -ENOMEM, DURABLE_NO_MEMORY);
	*request = (struct request){ .durable = durable,
				     .call = call,
				     .deadline_ns = durable_deadline_ns(
					     durable, call->deadline_ns) };
	memcpy(request->kind, kind, sizeof(kind));
	call->private_word = request;
	if (is_message) {
		warn_if_in_turn(call);
		begin_message(request, &message, length);
		return 0;
	}
	request->to = strcpy(kind_at(request, STORE_QUEUES_MAX), call->to);
	if (call->verb <= PETAL_DURABLE_LIST)
		begin_look(request);
	else if (is_rejection(call))
		begin_rejection(request);
	else if (is_removal(call))
		begin_removal(request);
	else if ((int)call->verb == DURABLE_CREATE_KIND)
		begin_creation(request);
	else
		begin_kind(request);
	return 0;
}

void petal_durable_cancel(struct petal_durable *durable,
			  struct petal_durable_call *call)
{
	struct request *request = call->private_word;

	if (request == NULL || durable->is_closing || is_removal(call))
		return;
	request->is_cancelled = true;
	if (request->is_putting)
		durable_cancel(durable, &request->put);
	if (request->is_getting && request->get.verb == STORE_DROP)
		deletion_cancel(&request->get);
	else if (request->is_getting)
		durable_cancel(durable, &request->get);
	else if (request->is_in_line)
		leave_line(request, -EAGAIN);
}
