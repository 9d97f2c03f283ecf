/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_DURABLE_WORKFLOW_H
#define PETAL_ACTORS_DURABLE_WORKFLOW_H

#include "actors/durable/private.h"

/**
 * DOC: workflow - the turns of a handler that takes steps (actors/step.h)
 *
 *    journal.c    the stored bytes, and the pages that a worker keeps
 *    workflow.c   finds the workflow of a message, and stores what its turn has added
 *    steps.c      matches the handler's steps with the journal
 *
 * The result of each step is a message for the actor: a reply, or one that the workflow has sent
 * itself, with a delay for a sleep or a timeout. A workflow that waits therefore costs a worker
 * nothing, and its turns have the order, the tries and the repairs of all others.
 *
 *    REPLAYING --the awaited step--> LIVE --a step without a result--> WAITING
 *        `--another step--> UNFIT      `--the handler returns: the workflow ends
 *
 * Always true: a turn's effects count only while its workflow is LIVE. The stored workflow changes
 * only in workflows_seal(), so a turn can still fail before that.
 */

enum workflow_stage {
	WORKFLOW_REPLAYING,
	WORKFLOW_LIVE,
	WORKFLOW_WAITING,
	WORKFLOW_UNFIT,
};

struct workflow {
	enum workflow_stage stage;
	struct journal_head head; /* as it will be stored */
	struct durable_message
		first;      /* its bytes are the turn's, or @arguments */
	uint8_t *arguments; /* NULL: this is its first turn */

	struct journal
		journal; /* the stored pages, and behind them the stored tail */
	size_t stored_bytes;          /* of both */
	struct durable_reader unread; /* by the replay */
	struct buffer added;          /* records */
	uint64_t place[2]; /* the offset and the number of the last MARK */
	struct journal_record first_state;

	bool has_own_pages; /* none of them comes from an earlier turn */
	bool has_new_state; /* other turns have changed the state, which no record says yet */
	bool has_result; /* the turn's message, which the awaited step has yet to read */
	bool has_left_state; /* the handler's state is the one that the workflow has left */
	uint32_t timed; /* the step to which head.due_ns belongs */
	uint32_t due;   /* the step that awaits petal_turn_settle(); 0: none */
	/* The effect of this turn, if it has had one. Its result is the step's. */
	struct journal_record settled;
	struct petal_failure
		failure; /* of the last step that has failed; text NULL: none */
	char *unfit;     /* the sentence of WORKFLOW_UNFIT */
};

static inline bool workflow_waits(const struct turn *turn)
{
	return turn->workflow != NULL &&
	       turn->workflow->stage == WORKFLOW_WAITING;
}

static inline bool workflow_is_for(const struct durable_message *message)
{
	return message->method[0] == DURABLE_WORKFLOW_MARK;
}

/* Whether the turn's message is the result of a running workflow's step. */
static inline bool workflow_is_resumed(const struct turn *turn)
{
	return turn->workflow != NULL && workflow_is_for(&turn->message);
}

/* The turn's message, as the result of a step. */
static inline struct journal_record workflow_result(const struct turn *turn,
						    enum journal_type type)
{
	const struct durable_message *message = &turn->message;

	return (struct journal_record){ type,
					(uint32_t)message->token,
					message->error,
					{ message->bytes, message->length } };
}

/* workflow.c */

/* For an opened turn with such a message, or with an id while its actor has workflows. */
enum turn_need workflows_open(struct turn *turn);
/* After TURN_NEEDS_JOURNAL: the key of the next page. */
uint64_t workflow_page_key(const struct turn *turn);
/* Makes a workflow of a turn that takes its first step. Returns as petal_turn_send(). */
int workflow_begin(struct turn *turn);
int workflow_add(struct turn *turn, struct journal_record record);
int workflow_add_state(struct turn *turn);
/* Sends the workflow the result of a step. */
int workflow_post(struct turn *turn, uint64_t id, struct journal_record result,
		  uint64_t after_ns);
/* Returns the method of such results, which lies at @to. */
const char *workflow_method(uint64_t id, char to[DURABLE_STEP_METHOD_BYTES]);
uint64_t workflow_digest(const struct durable_entry *entry);
/*
 * An effect must not be repeated for a later fault, so its result becomes the turn's only one.
 * Returns false if the turn has had none.
 */
bool workflow_keep_effect(struct turn *turn);
/* Returns what the handler's result means for the turn. */
int workflow_end(struct turn *turn, int result);
/*
 * Stores or ends the turn's workflow, and wakes one whose condition has not seen the state @own.
 * Returns false if there is no memory.
 */
bool workflows_seal(struct turn *turn, const struct durable_entry *own);
/*
 * For a later turn that has failed for good. The awaited step gets the failure, so that the
 * workflow can compensate. If that turn fails as well, the workflow ends. False: no memory.
 */
bool workflow_fail(struct turn *turn, struct durable_answer failure);
void workflow_free(struct turn *turn);

/* steps.c */

/* Makes the workflow unfit. @found: what the code does, such as "ends". Returns -ENOSYS. */
int steps_refuse(struct turn *turn, const char *found, const char *title);

#endif
