/* SPDX-License-Identifier: Apache-2.0 */
/* The calls of actors/step.h. A replay reads the journal, and a live workflow adds to it. */
#include "actors/durable/workflow.h"

static void enter(struct turn *turn, enum workflow_stage stage)
{
	turn->workflow->stage = stage;
	turn->is_muted = stage != WORKFLOW_LIVE;
}

static struct durable_reader stored_from(const struct workflow *own,
					 size_t offset)
{
	return offset < own->stored_bytes
		       ? (struct durable_reader){ own->journal.bytes + offset,
						  own->stored_bytes - offset }
		       : (struct durable_reader){ 0 };
}

static uint32_t offset_of(const struct workflow *own, struct durable_reader at)
{
	return (uint32_t)(own->stored_bytes - at.left);
}

static uint64_t number_of_mark(const struct journal_record *mark)
{
	return (uint64_t)mark->number << 32 | (uint32_t)mark->value;
}

/* Replays. */

/* Finds the next record that the handler has to match. @ret_rest: what follows it. */
static bool peek(struct workflow *own, struct journal_record *ret_record,
		 struct durable_reader *ret_rest)
{
	for (*ret_rest = own->unread; journal_record_next(ret_rest, ret_record);
	     own->unread = *ret_rest) {
		if (ret_record->type == JOURNAL_MARK) {
			own->place[0] = offset_of(own, own->unread);
			own->place[1] = number_of_mark(ret_record);
		} else if (ret_record->type != JOURNAL_EARLY) {
			return true;
		}
	}
	return false;
}

static const char *title_at(const struct workflow *own, uint32_t number,
			    char to[JOURNAL_TITLE_BYTES])
{
	struct durable_reader at = stored_from(own, number);
	struct journal_record step = { .bytes.at = (const uint8_t *)"" };

	journal_record_next(&at, &step);
	return journal_title(step.value, (const char *)step.bytes.at, to);
}

int steps_refuse(struct turn *turn, const char *found, const char *title)
{
	struct workflow *own = turn->workflow;
	char expected[JOURNAL_TITLE_BYTES];
	uint32_t number = own->head.awaited;
	struct journal_record record;
	struct durable_reader rest;
	bool has_next = peek(own, &record, &rest);
	const bool is_step = has_next && record.type == JOURNAL_STEP;

	if (has_next && record.type == JOURNAL_STATE)
		has_next = journal_record_next(&rest, &record);
	if (has_next)
		number = is_step ? offset_of(own, own->unread) : record.number;
	if (asprintf(&own->unfit,
		     "the code does not fit the workflow: its journal %s '%s', but the "
		     "code %s%s%s%s",
		     is_step ? "has" : "waits for",
		     title_at(own, number, expected), found,
		     title != NULL ? " '" : "", title != NULL ? title : "",
		     title != NULL ? "'" : "") < 0)
		own->unfit = NULL;
	enter(turn, WORKFLOW_UNFIT);
	return -ENOSYS;
}

static int replay_start(struct turn *turn, struct petal_step *step,
			const char *name)
{
	struct workflow *own = turn->workflow;
	char title[JOURNAL_TITLE_BYTES];
	struct journal_record record;
	struct durable_reader rest;

	if (peek(own, &record, &rest) && record.type == JOURNAL_STEP &&
	    record.value == (int)step->type &&
	    strcmp((const char *)record.bytes.at, name) == 0) {
		step->number = offset_of(own, own->unread);
		own->unread = rest;
		return 0;
	}
	if (step->type != PETAL_STEP_SINCE)
		return steps_refuse(turn, "has",
				    journal_title(step->type, name, title));
	step->number = UINT32_MAX;
	return 0;
}

static int result_of(const struct petal_step *step)
{
	return step->error < 0 ? -EREMOTEIO : 0;
}

static int deliver(struct workflow *own, struct petal_step *step,
		   const struct journal_record *done)
{
	step->is_done = true;
	step->is_true = step->type == PETAL_STEP_UNTIL && done->value == 0;
	step->error = done->value == JOURNAL_TIMEOUT ? 0 : done->value;
	step->result = done->bytes.left > 0 ? done->bytes.at
					    : (const uint8_t *)"";
	step->result_length = (uint32_t)done->bytes.left;
	if (step->error < 0) {
		own->failure = step->failure = durable_failure_read(
			&(struct durable_answer){ step->error, step->result,
						  step->result_length });
		step->result_length = (uint32_t)strlen(step->failure.text);
	}
	return result_of(step);
}

static int load(struct turn *turn, struct petal_step *step,
		const struct journal_record *state)
{
	const bool was_muted = turn->is_muted;
	int err;

	step->has_state = true;
	turn->is_muted = true;
	err = turn_load(turn, state->number, state->value != 0, state->bytes);
	turn->is_muted = was_muted;
	return err;
}

/* Returns PETAL_STEP_DUE if the replay has ended, and the step is the awaited one. */
static int replay_await(struct turn *turn, struct petal_step *step)
{
	struct workflow *own = turn->workflow;
	struct journal_record state = { 0 }, record;
	char title[JOURNAL_TITLE_BYTES];
	struct durable_reader rest;
	bool has_next = peek(own, &record, &rest);
	int err = 0;

	if (has_next && record.type == JOURNAL_STATE) {
		state = record;
		has_next = journal_record_next(&rest, &record);
	}
	if (has_next ? record.type != JOURNAL_DONE ||
			       record.number != step->number
		     : own->head.awaited != step->number)
		return steps_refuse(turn, "waits for",
				    title_at(own, step->number, title));
	if (has_next) {
		own->unread = rest;
		own->has_left_state = false;
		if (state.type == JOURNAL_STATE)
			err = load(turn, step, &state);
		return err < 0 ? err : deliver(own, step, &record);
	}
	own->has_new_state = workflow_digest(&turn->entry) != own->head.left;
	state = (struct journal_record){ JOURNAL_STATE, turn->entry.version,
					 false, turn->entry.state };
	err = load(turn, step, &state);
	step->has_state = own->has_new_state || !own->has_left_state;
	enter(turn, WORKFLOW_LIVE);
	return err < 0 ? err : PETAL_STEP_DUE;
}

bool petal_turn_resume(struct petal_turn *turn, const struct petal_step *step)
{
	struct workflow *own = turn_of(turn)->workflow;
	struct durable_reader rest;
	struct journal_record mark;

	if (own == NULL || own->stage != WORKFLOW_REPLAYING)
		return false;
	rest = stored_from(own, step->place[0]);
	if (!journal_record_next(&rest, &mark) || mark.type != JOURNAL_MARK ||
	    number_of_mark(&mark) != step->place[1])
		return false;
	own->unread = stored_from(own, step->place[0]);
	own->has_left_state = true;
	return true;
}

/* Live steps. */

static int finish(struct turn *turn, struct petal_step *step,
		  struct journal_record done)
{
	struct workflow *own = turn->workflow;
	int err = own->has_new_state ? workflow_add_state(turn) : 0;

	own->has_result = own->has_new_state = false;
	own->head.is_cancelled |= done.value == -ECANCELED;
	done.type = JOURNAL_DONE;
	done.number = step->number;
	if (err == 0)
		err = workflow_add(turn, done);
	return err < 0 ? err : deliver(own, step, &done);
}

static int post(struct turn *turn, const struct petal_step *step, int error,
		uint64_t after_ns)
{
	struct workflow *own = turn->workflow;
	int err = turn_check_output(turn, 0);

	if (after_ns > 0) {
		own->timed = step->number;
		own->head.due_ns = petal_clock_after_ns(
			durable_today_ns(turn->kind->durable), after_ns);
	}
	if (err < 0 || after_ns == PETAL_CLOCK_NEVER)
		return err;
	return workflow_post(turn, own->head.id,
			     (struct journal_record){ .number = step->number,
						      .value = error },
			     after_ns);
}

static int suspend(struct turn *turn, struct petal_step *step)
{
	struct workflow *own = turn->workflow;
	const uint64_t number = durable_token(turn->kind->durable);
	int err = 0;

	/* A condition that still does not hold leaves the journal as it is. */
	if (!own->has_result) {
		if (step->type == PETAL_STEP_ONCE)
			err = post(turn, step, JOURNAL_DUE, 0);
		if (step->type == PETAL_STEP_UNTIL && step->after_ns > 0)
			err = post(turn, step, JOURNAL_TIMEOUT, step->after_ns);
		if (own->timed != step->number)
			own->head.due_ns = 0;
		own->head.awaited = step->number;
		own->head.type = (uint8_t)step->type;
		own->place[0] = own->stored_bytes + own->added.length;
		own->place[1] = number;
		if (err == 0)
			err = workflow_add(
				turn,
				(struct journal_record){
					JOURNAL_MARK,
					.number = (uint32_t)(number >> 32),
					.value = (int32_t)number });
	}
	memcpy(step->place, own->place, sizeof(step->place));
	enter(turn, WORKFLOW_WAITING);
	return err < 0 ? err : PETAL_TURN_WAITS;
}

static int make_due(struct workflow *own, const struct petal_step *step)
{
	own->due = step->number;
	return PETAL_STEP_DUE;
}

static int live_await(struct turn *turn, struct petal_step *step)
{
	struct workflow *own = turn->workflow;
	struct durable_reader rest = stored_from(own, step->number);
	struct journal_record record;

	if (own->has_result) {
		record = workflow_result(turn, JOURNAL_DONE);
		return record.value == JOURNAL_DUE ||
				       record.value == JOURNAL_TIMEOUT
			       ? make_due(own, step)
			       : finish(turn, step, record);
	}
	while (journal_record_next(&rest, &record)) {
		if (record.type == JOURNAL_EARLY &&
		    record.number == step->number)
			return finish(turn, step, record);
	}
	return step->type == PETAL_STEP_UNTIL ? make_due(own, step)
					      : suspend(turn, step);
}

static int live_start(struct turn *turn, struct petal_step *step,
		      const char *name)
{
	struct workflow *own = turn->workflow;
	char method[DURABLE_STEP_METHOD_BYTES];
	int err;

	step->number = (uint32_t)(own->stored_bytes + own->added.length);
	err = workflow_add(
		turn,
		(struct journal_record){
			JOURNAL_STEP, .value = (int32_t)step->type,
			.bytes = { (const uint8_t *)name, strlen(name) } });
	if (err == 0 && step->type == PETAL_STEP_SLEEP)
		return post(turn, step, 0, step->after_ns);
	if (err < 0 || step->type != PETAL_STEP_ASK)
		return err;
	return turn_post(turn,
			 &(struct durable_message){
				 .role = DURABLE_CALL,
				 .token = step->number,
				 .to = step->name,
				 .method = step->method,
				 .from = turn->public.actor,
				 .then = workflow_method(own->head.id, method),
				 .bytes = step->bytes,
				 .length = step->length,
			 },
			 0);
}

/* The calls. */

/* Returns 0 if the turn may take a step. */
static int check_turn(struct turn *turn)
{
	const struct workflow *own = turn->workflow;

	if (own == NULL)
		return turn->is_muted || turn->state.bytes == NULL
			       ? turn_spoil(turn, -EINVAL,
					    "only handle() can take steps")
			       : workflow_begin(turn);
	if (own->due != 0)
		return turn_spoil(
			turn, -EINVAL,
			"a step is due, expected petal_turn_settle()");
	return own->stage == WORKFLOW_WAITING ? PETAL_TURN_WAITS
	       : own->stage == WORKFLOW_UNFIT ? -ENOSYS
					      : 0;
}

int petal_turn_start(struct petal_turn *public, struct petal_step *step)
{
	struct turn *turn = turn_of(public);
	char name[JOURNAL_NAME_BYTES] = "";
	const char *fault = NULL;
	int err;

	if (step->size < sizeof(*step) || step->type < PETAL_STEP_ASK ||
	    step->type > PETAL_STEP_SINCE)
		return turn_spoil(turn, -EINVAL,
				  "a step needs its size and a type");
	err = check_turn(turn);
	if (err != 0 || step->number != 0)
		return err;
	if (step->name != NULL || step->type == PETAL_STEP_ASK)
		fault = durable_method_fault(step->name);
	if (fault == NULL && step->type == PETAL_STEP_ASK)
		fault = durable_method_fault(step->method);
	if (fault != NULL)
		return turn_spoil(
			turn, -EINVAL,
			"the name or the method of a step is wrong, expected %s",
			fault);
	if (step->type == PETAL_STEP_ASK)
		stpcpy(stpcpy(stpcpy(name, step->name), " "), step->method);
	else if (step->name != NULL)
		strcpy(name, step->name);
	err = turn->workflow->stage == WORKFLOW_LIVE
		      ? live_start(turn, step, name)
		      : replay_start(turn, step, name);
	step->is_done = err == 0 && step->type == PETAL_STEP_SINCE;
	step->is_true = step->is_done && step->number != UINT32_MAX;
	return err;
}

int petal_turn_step(struct petal_turn *public, struct petal_step *step)
{
	struct turn *turn = turn_of(public);
	int err = petal_turn_start(public, step);

	if (err != 0)
		return err;
	step->has_state = false;
	if (step->is_done)
		return result_of(step);
	if (turn->workflow->stage == WORKFLOW_REPLAYING &&
	    (err = replay_await(turn, step)) != PETAL_STEP_DUE)
		return err;
	return live_await(turn, step);
}

int petal_turn_settle(struct petal_turn *public, struct petal_step *step,
		      int result, const void *bytes, size_t length)
{
	struct turn *turn = turn_of(public);
	struct workflow *own = turn->workflow;
	struct journal_record done = { JOURNAL_DONE, step->number,
				       .value = result };
	uint8_t *copy;

	if (own == NULL || own->due == 0 || own->due != step->number ||
	    (result != 0 &&
	     result != (step->type == PETAL_STEP_UNTIL ? -EAGAIN : -EREMOTEIO)))
		return turn_spoil(
			turn, -EINVAL,
			"petal_turn_settle() has got %d, expected a step that is due, and "
			"one of its results",
			result);
	own->due = 0;
	step->has_state = false;
	if (step->type == PETAL_STEP_UNTIL) {
		if (result != 0 && (!own->has_result ||
				    turn->message.error != JOURNAL_TIMEOUT))
			return suspend(turn, step);
		done.value = result == 0 ? 0 : JOURNAL_TIMEOUT;
		return finish(turn, step, done);
	}
	if (result == 0 && (result = turn_check_output(turn, length)) < 0)
		return result;
	copy = result == 0 ? calloc(1, length + 1)
			   : turn_failure(turn, &length);
	if (copy == NULL)
		return turn_lack(turn);
	if (result == 0 && length > 0)
		memcpy(copy, bytes, length);
	if (result != 0) {
		turn->is_failed = false;
		petal_turn_describe(public, "", "");
	}
	done.bytes = (struct durable_reader){ copy, length };
	own->settled = done;
	return finish(turn, step, done);
}
