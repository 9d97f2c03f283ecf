/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One message. turn_open() finds its actor in the value of its key, the handler collects results,
 * and turn_seal() makes the outputs of one commit from them.
 *
 * The old value stays untouched, so a turn can still fail after it was sealed, when the store
 * refuses it. A failed turn leaves the state as it was. Only the timer that has fired moves on.
 */
#include <stdalign.h>
#include <unistd.h>

#include "actors/deadletter.h"
#include "actors/durable/workflow.h"
#include "actors/queue/spans.h"

#define ALIGN alignof(max_align_t)
#define FIELDS_MAX 16384u

static _Thread_local const struct turn *running;

/* Failures. */

static int spoil(struct turn *turn, int err, const char *format,
		 va_list arguments)
{
	char text[DURABLE_TEXT_BYTES];

	vsnprintf(text, sizeof(text), format, arguments);
	free(turn->text);
	turn->text = strdup(text);
	turn->is_failed = true;
	turn->cause = err == -EREMOTEIO ? PETAL_CAUSE_REJECTED
					: PETAL_CAUSE_FAILED;
	return err;
}

int turn_spoil(struct turn *turn, int err, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	spoil(turn, err, format, arguments);
	va_end(arguments);
	return err;
}

int petal_turn_fail(struct petal_turn *turn, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	spoil(turn_of(turn), -EREMOTEIO, format, arguments);
	va_end(arguments);
	return -EREMOTEIO;
}

void petal_turn_describe(struct petal_turn *turn, const char *type,
			 const char *fields)
{
	struct turn *own = turn_of(turn);

	free(own->details);
	if (asprintf(&own->details, "%s%c%s",
		     strlen(type) > PETAL_TURN_NAME_MAX ? "" : type, 0,
		     strlen(fields) > FIELDS_MAX ? "" : fields) < 0)
		own->details = NULL;
}

uint8_t *turn_failure(const struct turn *turn, size_t *ret_length)
{
	const char *type = turn->details != NULL ? turn->details : "";
	const struct petal_failure failure = {
		.cause = turn->cause,
		.text = turn->text != NULL ? turn->text : DURABLE_NO_MEMORY,
		.type = type,
		.fields = turn->details != NULL ? type + strlen(type) + 1 : "",
	};
	uint8_t *bytes;

	*ret_length = durable_failure_bytes(&failure);
	bytes = calloc(1, *ret_length + 1);
	if (bytes != NULL)
		durable_failure_write(&failure, bytes);
	return bytes;
}

int turn_lack(struct turn *turn)
{
	turn->lacks_memory = true;
	return turn_spoil(turn, -ENOMEM, DURABLE_NO_MEMORY);
}

static int check_length(struct turn *turn, const char *what, size_t length)
{
	return length < DURABLE_LENGTH_MAX
		       ? 0
		       : turn_spoil(
				 turn, -EMSGSIZE,
				 "%s has %zu bytes, expected less than 16 MiB",
				 what, length);
}

/* Outputs. */

static void *allocate(const struct turn *turn, size_t bytes)
{
	return blocks_get(&turn->kind->durable->blocks, bytes);
}

static struct output *output_make(const struct turn *turn, const char *queue,
				  enum store_effect effect, uint64_t key,
				  size_t length)
{
	struct output *output = allocate(turn, sizeof(*output) + length);

	if (output == NULL)
		return NULL;
	output->next = NULL;
	output->store = (struct store_output){
		.queue = strcpy(output->queue, queue),
		.effect = effect,
		.length = (uint32_t)length,
		.bytes = output->bytes,
		.key = key,
	};
	return output;
}

/* Returns @output, which may be NULL. */
static struct output *output_add(struct turn *turn, struct output *output)
{
	if (output == NULL)
		return NULL;
	*turn->end = output;
	turn->end = &output->next;
	turn->output_count++;
	turn->output_bytes += output->store.length;
	return output;
}

/* Lets a message join the turn's trace. Only one try commits, so its place names its span. */
static struct output *traced(const struct turn *turn, struct output *output,
			     uint64_t place)
{
	if (output == NULL || turn->public.trace == NULL)
		return output;
	petal_trace_follow(turn->public.trace, place, petal_trace_now_ns(),
			   &output->trace);
	output->store.trace = &output->trace;
	return output;
}

static void drop_outputs(struct turn *turn)
{
	for (struct output *output; (output = turn->outputs) != NULL;
	     blocks_put(output))
		turn->outputs = output->next;
	turn->end = &turn->outputs;
	turn->output_count = 0;
	turn->output_bytes = 0;
	blocks_put(turn->answer);
	turn->answer = NULL;
}

uint8_t *turn_add_value(struct turn *turn, uint64_t key, size_t length)
{
	struct output *output = output_add(
		turn, output_make(turn, turn->kind->name,
				  length > 0 ? STORE_SET : STORE_DELETE, key,
				  length));

	return output != NULL ? output->bytes : NULL;
}

int turn_check_output(struct turn *turn, size_t length)
{
	return turn->output_count < PETAL_TURN_OUTPUTS_MAX
		       ? check_length(turn, "a message", length)
		       : turn_spoil(turn, -EMSGSIZE,
				    "a turn may send at most %u messages",
				    PETAL_TURN_OUTPUTS_MAX);
}

static struct output *letter_make(const struct turn *turn, const char *kind,
				  const struct durable_message *message)
{
	struct output *output =
		output_make(turn, kind, STORE_SEND,
			    durable_key_of(turn->kind->durable, message->to),
			    durable_message_bytes(message));

	if (output != NULL)
		durable_message_write(message, output->bytes);
	if (message->role == DURABLE_ALARM)
		return output;
	return traced(turn, output,
		      message->role == DURABLE_REPLY ? STORE_OUTPUTS_MAX
						     : turn->output_count);
}

int turn_add_letter(struct turn *turn, const char *kind,
		    const struct durable_message *message, uint64_t after_ns)
{
	struct output *output =
		output_add(turn, letter_make(turn, kind, message));

	if (output == NULL)
		return turn_lack(turn);
	output->store.after_ns = after_ns;
	return 0;
}

static int check_method(struct turn *turn, const char *method)
{
	const char *fault = durable_method_fault(method);

	return fault == NULL
		       ? 0
		       : turn_spoil(turn, -EINVAL,
				    "a method is wrong, expected %s", fault);
}

int turn_post(struct turn *turn, const struct durable_message *message,
	      uint64_t after_ns)
{
	char kind[STORE_QUEUE_BYTES];
	const char *fault = durable_actor_fault(message->to, kind);
	int err = check_method(turn, message->method);

	if (fault != NULL)
		return turn_spoil(turn, -EINVAL,
				  "cannot send to '%.255s', expected %s",
				  message->to != NULL ? message->to : "",
				  fault);
	if (err == 0)
		err = turn_check_output(turn, message->length);
	return err < 0 || turn->is_muted
		       ? err
		       : turn_add_letter(turn, kind, message, after_ns);
}

int petal_turn_send(struct petal_turn *turn, const char *to, const char *method,
		    const void *bytes, size_t length)
{
	const struct durable_message message = {
		.role = DURABLE_SEND,
		.to = to,
		.method = method,
		.from = turn->actor,
		.bytes = bytes,
		.length = length,
	};

	return turn_post(turn_of(turn), &message, 0);
}

int petal_turn_ask(struct petal_turn *turn, const char *to, const char *method,
		   const void *bytes, size_t length, const char *then,
		   uint64_t tag)
{
	const struct durable_message message = {
		.role = DURABLE_CALL,
		.token = tag,
		.to = to,
		.method = method,
		.from = turn->actor,
		.then = then,
		.bytes = bytes,
		.length = length,
	};
	int err = check_method(turn_of(turn), then);

	return err < 0 ? err : turn_post(turn_of(turn), &message, 0);
}

int petal_turn_put(struct petal_turn *turn, const char *queue,
		   const void *bytes, size_t length)
{
	const char *fault = durable_queue_fault(queue);
	struct turn *own = turn_of(turn);
	int err = turn_check_output(own, length);
	struct output *output;

	if (fault != NULL)
		return turn_spoil(own, -EINVAL,
				  "cannot put into '%.255s', expected %s",
				  queue != NULL ? queue : "", fault);
	if (err < 0 || own->is_muted)
		return err;
	output = output_make(own, queue, STORE_PUT, own->taken.key, length);
	if (output_add(own, traced(own, output, own->output_count)) == NULL)
		return turn_lack(own);
	if (length > 0)
		memcpy(output->bytes, bytes, length);
	return 0;
}

/* Answers. */

static bool is_answered(const struct durable_message *message)
{
	return message->role == DURABLE_ASK || message->role == DURABLE_CALL ||
	       message->has_id;
}

uint64_t durable_answer_ns(const struct durable_message *asked)
{
	return asked->answer_s == 0 ? DURABLE_ANSWER_NS
				    : sooner(PETAL_S((uint64_t)asked->answer_s),
					     DURABLE_ANSWER_NS);
}

/* The answer to an id, and that of a workflow, have keys of their own. */
static struct output *answer_make(const struct turn *turn,
				  const struct durable_message *asked,
				  struct durable_answer answer)
{
	const bool is_apart = asked->has_id || asked != &turn->message;
	char kind[STORE_QUEUE_BYTES];
	struct output *output;

	if (asked->role == DURABLE_CALL) {
		durable_actor_fault(asked->from, kind);
		output = letter_make(turn, kind,
				     &(struct durable_message){
					     .role = DURABLE_REPLY,
					     .error = answer.error,
					     .token = asked->token,
					     .to = asked->from,
					     .method = asked->then,
					     .from = asked->to,
					     .bytes = answer.bytes,
					     .length = answer.length,
				     });
	} else {
		output = output_make(turn, STORE_ANSWERS, STORE_SET,
				     is_apart ? durable_apart_key(asked->token)
					      : asked->token,
				     DURABLE_ANSWER_HEAD_BYTES + answer.length);
		if (output != NULL) {
			output->store.expires_ns =
				asked->has_id ? DURABLE_ANSWER_NS
					      : durable_answer_ns(asked);
			durable_answer_write(&answer, output->bytes);
		}
	}
	return output;
}

static bool set_answer(struct turn *turn, struct durable_answer answer)
{
	struct output *output = answer_make(turn, turn->asked, answer);

	blocks_put(turn->answer);
	turn->answer = output;
	return output != NULL;
}

void turn_defer(struct turn *turn)
{
	blocks_put(turn->answer);
	turn->answer = NULL;
	turn->asked = &turn->message;
	turn->is_deferred = true;
}

bool turn_abandon(struct turn *turn, const struct durable_message *first,
		  const struct durable_answer *answer)
{
	if (first == NULL)
		return !is_answered(turn->asked) || set_answer(turn, *answer);
	return !is_answered(first) ||
	       output_add(turn, answer_make(turn, first, *answer)) != NULL;
}

int petal_turn_answer(struct petal_turn *turn, const void *bytes, size_t length)
{
	struct turn *own = turn_of(turn);
	int err = check_length(own, "the answer", length);

	if (err < 0 || !is_answered(own->asked))
		return err;
	return set_answer(own, (struct durable_answer){ 0, bytes, length })
		       ? 0
		       : turn_lack(own);
}

int petal_turn_answerf(struct petal_turn *turn, const char *format, ...)
{
	va_list arguments;
	int length, err;
	char *text;

	va_start(arguments, format);
	length = vasprintf(&text, format, arguments);
	va_end(arguments);
	if (length < 0)
		return turn_lack(turn_of(turn));
	err = petal_turn_answer(turn, text, (size_t)length);
	free(text);
	return err;
}

/* States. */

/* Copies @bytes, and adds zeros up to @least bytes, and one more. */
static int set_state(struct turn *turn, const void *bytes, size_t length,
		     size_t least)
{
	size_t all = length < least ? least : length;
	uint8_t *copy = allocate(turn, all + 1);

	if (copy == NULL)
		return turn_lack(turn);
	if (length > 0)
		memcpy(copy, bytes, length);
	memset(copy + length, 0, all - length + 1);
	blocks_put(turn->state.bytes);
	turn->state = (struct buffer){ copy, all };
	turn->public.state = turn->state.bytes;
	turn->public.state_length = (uint32_t)turn->state.length;
	return 0;
}

int petal_turn_save(struct petal_turn *turn, const void *bytes, size_t length)
{
	int err = check_length(turn_of(turn), "the state", length);

	turn_of(turn)->is_saved = true;
	return err < 0 ? err : set_state(turn_of(turn), bytes, length, 0);
}

bool petal_turn_has_effects(struct petal_turn *turn)
{
	return turn_of(turn)->outputs != NULL || workflow_waits(turn_of(turn));
}

void petal_turn_delete(struct petal_turn *turn)
{
	turn_of(turn)->is_deleted |= !turn_of(turn)->is_muted;
}

/* Begins again with the stored timers. */
static bool load_timers(struct turn *turn)
{
	const struct durable_reader *stored = &turn->entry.timers;
	uint8_t *copy;

	turn->timers.length = 0;
	if (stored->left == 0)
		return true;
	copy = realloc(turn->timers.bytes, stored->left);
	if (copy == NULL)
		return false;
	memcpy(copy, stored->at, stored->left);
	turn->timers = (struct buffer){ copy, stored->left };
	return true;
}

/* Finds the next entry of another actor with the same key. */
static bool next_other(const struct turn *turn, struct durable_reader *entries,
		       struct durable_entry *ret_entry)
{
	while (entries->left > 0 && durable_entry_next(entries, ret_entry)) {
		if (strcmp(ret_entry->name,
			   durable_entry_name(turn->public.actor)) != 0)
			return true;
	}
	return false;
}

/* Replaces the actor's entry in the value by @own, or removes it. An equal value is not written. */
static bool add_value(struct turn *turn, const struct durable_entry *own)
{
	struct durable_reader others = turn->others;
	bool has_workflows = own != NULL && own->workflows.left > 0;
	size_t length = DURABLE_VALUE_HEAD_BYTES;
	struct durable_entry entry;
	struct output *output;
	uint8_t *at;

	while (next_other(turn, &others, &entry)) {
		length += durable_entry_bytes(&entry, false);
		has_workflows |= entry.workflows.left > 0;
	}
	length += own != NULL ? durable_entry_bytes(own, true) : 0;
	if (length == DURABLE_VALUE_HEAD_BYTES)
		return !turn->has_entry ||
		       turn_add_value(turn, turn->taken.key, 0) != NULL;
	output = output_make(turn, turn->kind->name, STORE_SET, turn->taken.key,
			     length);
	if (output == NULL)
		return false;
	at = durable_value_write(has_workflows, output->bytes);
	others = turn->others;
	while (next_other(turn, &others, &entry))
		at = durable_entry_write(&entry, false, at);
	if (own != NULL)
		durable_entry_write(own, true, at);
	if (length == turn->value_length &&
	    memcmp(output->bytes, turn->value, length) == 0)
		blocks_put(output);
	else
		output_add(turn, output);
	return true;
}

/* Whether the turn has only looked at an actor that does not exist. */
static bool is_lookup(const struct turn *turn)
{
	const struct buffer *state = &turn->state;

	/* The state is followed by a 0. */
	return !turn->has_entry && !turn->is_saved && turn->outputs == NULL &&
	       !workflow_waits(turn) &&
	       (state->bytes == NULL ||
		memcmp(state->bytes, state->bytes + 1, state->length) == 0);
}

/* A turn without a handler has no copy of the state, and changes only timers. */
static bool add_state(struct turn *turn)
{
	struct durable_entry own = turn->entry;

	if (is_lookup(turn))
		return true;
	if (turn->public.timer != NULL && !turn->is_rescheduled &&
	    !turn->is_deleted && !timers_advance(turn))
		return false;
	own.timers = (struct durable_reader){ turn->timers.bytes,
					      turn->timers.length };
	if (turn->state.bytes != NULL) {
		own.name = durable_entry_name(turn->public.actor);
		own.version = turn->member->settings.version;
		own.state = (struct durable_reader){ turn->state.bytes,
						     turn->state.length };
	}
	if (turn->workflow != NULL || own.workflows.left > 0) {
		if (!workflows_seal(turn, &own))
			return false;
		own.workflows =
			(struct durable_reader){ turn->workflows.bytes,
						 turn->workflows.length };
	}
	return own.name == NULL ||
	       add_value(turn, turn->is_deleted ? NULL : &own);
}

/* The end. */

/* The ring counts each delivery, but most releases of a worker are no tries. */
static struct petal_message with_tries(const struct turn *turn)
{
	const struct petal_end *ends = turn->taken.ends.last;
	struct petal_message message = turn->taken;
	unsigned count = 0;

	message.redelivered = turn->public.tries - (turn->public.tries > 0);
	message.ends.returned = (uint16_t)sooner(turn->course.tally.retries,
						 message.redelivered);
	memset(message.ends.last, 0, sizeof(message.ends.last));
	for (unsigned i = 0; i < PETAL_ENDS_KEPT; i++) {
		if (ends[i].kind != PETAL_END_RETURNED ||
		    ends[i].reason == -EAGAIN)
			message.ends.last[count++] = ends[i];
	}
	return message;
}

static bool add_dead_letter(struct turn *turn, const char *reason)
{
	const struct petal_message message = with_tries(turn);
	size_t length =
		PETAL_DEADLETTER_HEAD_BYTES + (size_t)turn->taken.length;
	struct output *output =
		output_add(turn, output_make(turn, STORE_DEAD, STORE_PUT, 0,
					     length + ALIGN));
	struct petal_outputs letter;
	uint8_t *at;

	if (output == NULL)
		return false;
	at = output->bytes + -(uintptr_t)output->bytes % 8;
	petal_outputs_init(&letter, at, (uint32_t)length + 8);
	petal_deadletter_put(&letter, 1, &message,
			     durable_today_ns(turn->kind->durable), reason);
	output->store.bytes = at;
	output->store.length = (uint32_t)length;
	/* With its id, the message would be dropped when an operator puts it back. */
	if (turn->message.has_id && turn->refusals < 2)
		durable_message_drop_id(at + PETAL_DEADLETTER_HEAD_BYTES);
	return true;
}

bool message_is_awaited(const struct petal_durable *durable,
			const struct durable_message *message)
{
	uint64_t deadline_ns = durable_deadline_read(message);

	return message->role == DURABLE_CALL ||
	       (message->role == DURABLE_ASK &&
		(deadline_ns == 0 || durable_today_ns(durable) < deadline_ns));
}

bool turn_is_awaited(const struct turn *turn)
{
	return turn->message.role == DURABLE_ASK &&
	       message_is_awaited(turn->kind->durable, &turn->message);
}

static bool pass_failure(struct turn *turn, int error,
			 bool (*pass)(struct turn *turn,
				      struct durable_answer failure))
{
	size_t length;
	uint8_t *bytes = turn_failure(turn, &length);
	const bool is_passed =
		bytes != NULL &&
		pass(turn, (struct durable_answer){ error, bytes, length });

	free(bytes);
	return is_passed;
}

bool turn_answer_failure(struct turn *turn, int error)
{
	return !is_answered(turn->asked) ||
	       pass_failure(turn, error, set_answer);
}

bool turn_reset(struct turn *turn)
{
	drop_outputs(turn);
	blocks_put(turn->state.bytes);
	turn->state.bytes = NULL;
	turn->is_deleted = turn->is_rescheduled = turn->is_saved = false;
	turn->is_deferred = turn->is_unheard = turn->is_muted = false;
	return load_timers(turn);
}

/* A request has one outcome, so a failure that its asker gets is no dead letter. */
static bool seal_failure(struct turn *turn, int error)
{
	if (workflow_is_resumed(turn))
		return turn_reset(turn) &&
		       pass_failure(turn, error, workflow_fail) &&
		       add_state(turn);
	workflow_free(turn);
	if (!turn_reset(turn) ||
	    (turn->public.timer != NULL && !add_state(turn)))
		return false;
	turn->is_dead =
		!message_is_awaited(turn->kind->durable, &turn->message);
	return turn_answer_failure(turn, error) &&
	       (!turn->is_dead ||
		add_dead_letter(turn, turn->text != NULL ? turn->text
							 : DURABLE_NO_MEMORY));
}

static bool add_deletion(struct turn *turn, uint64_t key)
{
	return output_add(turn, output_make(turn, STORE_ANSWERS, STORE_DELETE,
					    key, 0)) != NULL;
}

static struct durable_claim claim_of(const struct turn *turn)
{
	return durable_claim_of(turn->asked, turn->kind->name, turn->taken.key);
}

static bool add_claim(struct turn *turn)
{
	const struct durable_claim claim = claim_of(turn);
	struct output *output = output_add(
		turn, output_make(turn, STORE_ANSWERS, STORE_SET,
				  durable_claim_key(claim.id), sizeof(claim)));

	if (output == NULL)
		return false;
	output->store.expires_ns = DURABLE_ID_NS;
	memcpy(output->bytes, &claim, sizeof(claim));
	return true;
}

static void refuse_id(struct turn *turn)
{
	turn->message.has_id = turn->public.has_id = false;
	durable_message_drop_id(
		turn->memory +
		((const uint8_t *)turn->taken.bytes - turn->memory));
	turn_spoil(turn, 0, "its id was used for another method or message");
}

/* An asker compares the digests itself. */
void turn_check_id(struct turn *turn, const struct store_item *item)
{
	const uint64_t digest =
		durable_id_read(item->value, item->value_length);

	if (turn->message.role == DURABLE_SEND && digest != 0 &&
	    digest != durable_digest(&turn->message))
		refuse_id(turn);
}

void turn_check_claim(struct turn *turn, const struct store_item *item)
{
	const struct durable_claim own = claim_of(turn);
	struct durable_claim stored;

	if (durable_claim_read(durable_claim_key(own.id), item->value,
			       item->value_length, &stored) &&
	    memcmp(&stored, &own, sizeof(own)) != 0)
		refuse_id(turn);
}

static void write_id(const struct turn *turn, int error, struct output *id)
{
	const uint64_t digest = durable_digest(turn->asked);

	durable_answer_write(&(struct durable_answer){ error, &digest,
						       sizeof(digest) },
			     id->bytes);
}

static bool add_id(struct turn *turn)
{
	struct output *id =
		output_add(turn, output_make(turn, STORE_ANSWERS, STORE_SET,
					     turn->asked->token,
					     sizeof(struct durable_id)));

	if (id == NULL)
		return false;
	id->store.expires_ns = DURABLE_ID_NS;
	write_id(turn, turn->is_deferred ? DURABLE_LATER : DURABLE_APART, id);
	return true;
}

/* A program learns of a deferred answer from its id, or else from a first answer. */
static bool add_answer(struct turn *turn)
{
	static const char later[] =
		"the answer of a workflow needs a later release";
	const struct durable_message *asked = turn->asked;
	struct durable_answer answer = { 0 };

	if (!is_answered(asked) ||
	    (turn->is_deferred && asked->role == DURABLE_CALL))
		return true;
	if (asked->has_id && (!add_claim(turn) || !add_id(turn)))
		return false;
	if (turn->is_deferred && asked->has_id)
		return true;
	if (turn->is_deferred)
		answer = (struct durable_answer){ DURABLE_LATER, later,
						  sizeof(later) - 1 };
	if (turn->answer == NULL && !set_answer(turn, answer))
		return false;
	output_add(turn, turn->answer);
	turn->answer = NULL;
	return true;
}

bool turn_seal(struct turn *turn, int error)
{
	if (turn->public.trace != NULL)
		petal_span_end(&turn->span, error, petal_trace_now_ns());
	if (error < 0 ? !seal_failure(turn, error)
		      : !timers_revive(turn) || !add_state(turn))
		return false;
	return add_answer(turn) &&
	       (!turn->has_record ||
		add_deletion(turn, turn_record_key(turn))) &&
	       (turn->course.tally.passes == 0 || turn->public.actor == NULL ||
		add_deletion(turn, durable_waiting_key(turn->public.actor)));
}

uint32_t turn_hurry(struct turn *turn)
{
	struct output *output = turn->outputs, *id = NULL;

	while (output != NULL && output->store.expires_ns <= STORE_BRIEF_NS)
		output = output->next;
	/* An answer that is apart follows its claim and its id. */
	if (output != NULL && turn->asked->has_id) {
		id = output->next;
		output = id->next;
	}
	if (output == NULL || output->store.expires_ns <= STORE_BRIEF_NS ||
	    (id != NULL && output->store.length <= STORE_SHORT_BYTES))
		return 0;
	output->store.expires_ns = STORE_BRIEF_NS;
	if (id != NULL)
		write_id(turn, DURABLE_APART_BRIEFLY, id);
	return output->store.length;
}

/* The beginning. */

/* Gives the turn memory for a message of @length bytes, whose byte @offset is aligned. */
static uint8_t *make_room(struct turn *turn, size_t length, size_t offset)
{
	uint8_t *memory = allocate(turn, ALIGN + length + 1), *at;

	if (memory == NULL)
		return NULL;
	at = memory + -offset % ALIGN;
	at[length] = 0;
	turn->memory = memory;
	turn->taken.bytes = at;
	turn->taken.length = (uint32_t)length;
	return at;
}

static uint32_t type_of(const char *method)
{
	uint64_t type = 0;

	for (; *method >= '0' && *method <= '9' && type <= UINT32_MAX; method++)
		type = 10 * type + (uint64_t)(*method - '0');
	return *method == 0 && type <= UINT32_MAX ? (uint32_t)type : 0;
}

/* Returns what follows the kind in the actor's name, or NULL. */
static const char *after(const char *actor, const char *kind)
{
	for (; *kind != 0 && *actor == *kind; kind++)
		actor++;
	return *kind == 0 && (*actor == '/' || *actor == '.') ? actor : NULL;
}

static struct kind_member *member_of(struct kind *kind, const char *actor)
{
	for (struct kind_member *member = kind->members;
	     actor != NULL && member != NULL; member = member->next) {
		const char *rest = after(actor, member->name);

		if (rest != NULL && *rest == '/')
			return member;
	}
	return &kind->stranger;
}

void turn_show(struct turn *turn, const struct durable_message *message)
{
	struct petal_turn *shown = &turn->public;

	shown->actor = message->to;
	shown->name = strchr(message->to, '/') + 1;
	shown->method = message->method;
	shown->bytes = message->bytes;
	shown->length = (uint32_t)message->length;
	shown->type = type_of(message->method);
	shown->from = message->from;
	shown->is_ask = message->role == DURABLE_ASK ||
			message->role == DURABLE_CALL;
	shown->has_id = message->has_id;
	shown->error = message->error;
	shown->tag = message->role == DURABLE_REPLY ? message->token : 0;
	shown->failure = NULL;
	if (message->error == 0)
		return;
	turn->failure = durable_failure_read(&(struct durable_answer){
		message->error, message->bytes, message->length });
	shown->failure = &turn->failure;
	shown->length = (uint32_t)strlen(turn->failure.text);
}

bool turn_adopt(struct turn *turn, const struct durable_message *message)
{
	size_t length = durable_message_bytes(message);
	uint8_t *old = turn->memory;
	uint8_t *at = make_room(turn, length, length - message->length);

	if (at == NULL)
		return false;
	durable_message_write(message, at);
	blocks_put(old);
	durable_message_read(at, length, &turn->message);
	turn_show(turn, &turn->message);
	return true;
}

/* Returns a message that was read at @from, as if it had been read in its copy at @to. */
static struct durable_message moved(struct durable_message message,
				    const void *from, const void *to)
{
	const char *old = from, *copy = to;

	message.to = copy + (message.to - old);
	message.method = copy + (message.method - old);
	message.from = copy + (message.from - old);
	message.then = copy + (message.then - old);
	message.bytes = copy + ((const char *)message.bytes - old);
	return message;
}

struct turn *turn_make(struct kind *kind, const struct store_item *item)
{
	const struct petal_message *taken = &item->message;
	struct turn *turn = blocks_get(&kind->durable->blocks,
				       sizeof(*turn) + item->value_length);
	struct durable_message message = { 0 };
	uint8_t *at;

	if (turn == NULL)
		return NULL;
	*turn = (struct turn){
		.public.size = sizeof(turn->public),
		.asked = &turn->message,
		.kind = kind,
		.receipt = item->receipt,
		.shard = item->shard,
		.purge = item->purge,
		.taken = *taken,
		.end = &turn->outputs,
		.value_length = item->value_length,
		.value = turn->stored,
	};
	if (taken->trace != NULL) {
		turn->span.trace = *taken->trace;
		turn->public.trace = turn->taken.trace = &turn->span.trace;
	}
	if (item->value_length > 0)
		memcpy(turn->value, item->value, item->value_length);
	turn->fault =
		durable_message_read(taken->bytes, taken->length, &message);
	at = make_room(turn, taken->length, taken->length - message.length);
	if (at == NULL) {
		blocks_put(turn);
		return NULL;
	}
	if (taken->length > 0)
		memcpy(at, taken->bytes, taken->length);
	if (turn->fault == 0)
		turn->message = moved(message, taken->bytes, at);
	turn->member = member_of(kind, turn->message.to);
	turn->public.context = turn->member->settings.context;
	return turn;
}

/* A try that was not sealed will be repeated. */
static void export_span(struct turn *turn)
{
	const char *path = secure_getenv(SPANS_VARIABLE);
	char name[STORE_QUEUE_BYTES + PETAL_TURN_NAME_MAX + 1];
	int fd = path == NULL ? -1 : spans_open(path);

	if (fd < 0)
		return;
	if (turn->span.ended_ns == 0)
		petal_span_end(&turn->span, -EAGAIN, petal_trace_now_ns());
	snprintf(name, sizeof(name), "%s.%s", turn->kind->name,
		 turn->public.method);
	spans_append(fd, &turn->span,
		     &(struct span_names){ .service = turn->kind->name,
					   .name = name,
					   .actor = turn->public.actor,
					   .error = turn->text,
					   .is_last = turn->span.reason !=
						      -EAGAIN });
	close(fd);
}

bool turn_inherit(struct turn *turn, const struct turn *prior)
{
	const struct output *output = prior->outputs;
	uint32_t length;
	uint8_t *copy;

	while (output != NULL && !turn_is_value(prior, &output->store))
		output = output->next;
	length = output != NULL ? output->store.length : prior->value_length;
	copy = allocate(turn, length);
	if (copy == NULL)
		return false;
	turn->value = memcpy(
		copy, output != NULL ? output->bytes : prior->value, length);
	turn->value_length = length;
	return true;
}

void turn_free(struct turn *turn)
{
	if (turn->span.begun_ns != 0)
		export_span(turn);
	drop_outputs(turn);
	blocks_put(turn->state.bytes);
	workflow_free(turn);
	free(turn->timers.bytes);
	free(turn->workflows.bytes);
	free(turn->text);
	free(turn->details);
	free(turn->last_error);
	if (turn->value != turn->stored)
		blocks_put(turn->value);
	blocks_put(turn->memory);
	blocks_put(turn);
}

static int read_value(struct turn *turn, const char *name)
{
	int err = durable_value_find(
		turn->value_length > 0 ? turn->value : NULL, turn->value_length,
		name, &turn->entry, &turn->others);

	turn->has_entry = turn->entry.name != NULL;
	return err;
}

/* Any program can put anything into the queue. The name of a stored actor was checked before. */
static int check_message(const struct turn *turn)
{
	const struct durable_message *message = &turn->message;
	char kind[STORE_QUEUE_BYTES];

	if (message->role == DURABLE_CALL &&
	    durable_actor_fault(message->from, kind) != NULL)
		return -EBADMSG;
	if (turn->has_entry)
		return 0;
	if (durable_actor_fault(message->to, kind) != NULL ||
	    durable_key_of(turn->kind->durable, message->to) != turn->taken.key)
		return -EBADMSG;
	return strcmp(kind, turn->kind->name) == 0 ? 0 : -EXDEV;
}

/* A faulty message is left without fields. */
static int read_turn(struct turn *turn)
{
	const char *to = turn->message.to;
	int of_value = turn->fault == 0 &&
				       after(to, turn->kind->name) != NULL &&
				       strchr(to, '/') != NULL
			       ? read_value(turn, durable_entry_name(to))
			       : 0;
	int err = turn->fault < 0 ? turn->fault : check_message(turn);

	if (err < 0) {
		turn->message = (struct durable_message){ 0 };
		return err;
	}
	turn_show(turn, &turn->message);
	return of_value;
}

enum turn_need turn_open(struct turn *turn)
{
	struct petal_durable *durable = turn->kind->durable;
	uint32_t version = turn->member->settings.version;
	int err = read_turn(turn);

	if (err == -EPROTO) {
		durable_fail(
			durable, 0,
			"an actor of the kind '%s' waits for a worker of a "
			"later release",
			turn->kind->name);
		return TURN_NEEDS_OTHER;
	}
	if (err < 0) {
		turn_spoil(
			turn, 0, "%s",
			err == -EXDEV ? "it is a message for another kind"
			: turn->message.to == NULL
				? "it is no message for a durable actor"
				: "the stored value is no state of a durable actor");
		return turn_seal(turn, -EOWNERDEAD) ? TURN_NEEDS_COMMIT
						    : TURN_NEEDS_OTHER;
	}
	if (turn->entry.version > version) {
		durable_fail(durable, 0,
			     "'%s' waits for a worker of version %u, and this "
			     "one has version %u",
			     turn->public.actor, turn->entry.version, version);
		return TURN_NEEDS_OTHER;
	}
	if (!load_timers(turn))
		return TURN_NEEDS_OTHER;
	if (turn->message.role == DURABLE_ALARM)
		return timers_ring(turn);
	return workflow_is_for(&turn->message) ||
			       (turn->message.has_id &&
				turn->entry.workflows.left > 0)
		       ? workflows_open(turn)
		       : TURN_NEEDS_HANDLER;
}

bool turn_is_known(struct turn *turn)
{
	petal_turn_handler *check = turn->member->settings.check;

	return check == NULL || check(&turn->public) != -ENOSYS;
}

const struct turn *turn_of_thread(void)
{
	return running;
}

static int run_handler(struct turn *turn)
{
	const struct turn *outer = running;
	int result;

	/* Simulated processes share a thread, and take turns inside their handlers. */
	if (turn->kind->durable->store->fd < 0)
		return turn->member->settings.handle(&turn->public);
	running = turn;
	result = turn->member->settings.handle(&turn->public);
	running = outer;
	return result;
}

static int convert(struct turn *turn)
{
	const struct petal_kind *kind = &turn->member->settings;
	int err = kind->convert(&turn->public);

	turn->public.version = kind->version;
	if (err > 0)
		return turn_spoil(
			turn, -EINVAL,
			"convert() has returned %d, expected 0 or an error",
			err);
	return err < 0 ? err
		       : set_state(turn, turn->state.bytes, turn->state.length,
				   kind->state_bytes);
}

int turn_load(struct turn *turn, uint32_t version, bool is_new,
	      struct durable_reader state)
{
	const struct petal_kind *kind = &turn->member->settings;
	struct petal_turn *shown = &turn->public;
	const struct buffer old = turn->state;
	bool converts;
	int err;

	shown->is_new = is_new;
	shown->version = is_new ? kind->version : version;
	converts = shown->version < kind->version && kind->convert != NULL;
	turn->state = (struct buffer){ 0 };
	err = set_state(turn, state.at, state.left,
			converts ? 0 : kind->state_bytes);
	if (err == 0 && converts)
		err = convert(turn);
	/* A handler keeps its pointer to the state through its steps. */
	if (old.bytes != NULL &&
	    (err < 0 || old.length == turn->state.length)) {
		if (err == 0)
			memcpy(old.bytes, turn->state.bytes, old.length);
		blocks_put(turn->state.bytes);
		turn->state = old;
		shown->state = old.bytes;
		shown->state_length = (uint32_t)old.length;
	} else {
		blocks_put(old.bytes);
	}
	return err;
}

int turn_run(struct turn *turn)
{
	const struct workflow *own = turn->workflow;
	int err;

	if (!turn->is_checked && !turn_is_known(turn))
		return -ENOSYS;
	if (turn->public.trace != NULL)
		turn->span.begun_ns = petal_trace_now_ns();
	err = own != NULL ? turn_load(turn, own->first_state.number,
				      own->first_state.value != 0,
				      own->first_state.bytes)
			  : turn_load(turn, turn->entry.version,
				      !turn->has_entry, turn->entry.state);
	return err < 0 || turn->is_failed ? err : run_handler(turn);
}
