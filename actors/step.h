/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_STEP_H
#define PETAL_ACTORS_STEP_H

#include "actors/turn.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: step - a handler that waits for replies, timers and side effects
 *
 * A handler that takes a step becomes a *workflow*. docs/guides/workflows.md is the guide.
 *
 *    struct petal_step pay = { sizeof(pay), PETAL_STEP_ASK, "card/7", "charge", "5", 1 };
 *
 *    if ((err = petal_turn_step(turn, &pay)))
 *            return err;
 *
 * 1. A step that has to wait ends the turn, whose results are stored. The actor's other messages
 *    run meanwhile, and may change its state or begin further workflows.
 * 2. When the step has its result, the handler is called again with its first message and state.
 *    This replay only rebuilds its local variables: earlier steps return their results from a
 *    journal, and sends, puts, timers and deletions are ignored. The handler must therefore take
 *    the same path, and may read clocks, random numbers or files only in a PETAL_STEP_ONCE.
 *
 * Always true: the stored state is the truth. After each step, turn->state is what the actor had
 * when that step ended. It keeps its address unless its length has changed.
 *
 * The asker gets the answer of the last turn. A rejection after the first turn ends the workflow
 * as well, and keeps the results of its turn, so that it can follow a compensation. Any other
 * failure is tried again. After the kind's last try, the awaited step fails; and if that turn fails
 * as well, the workflow ends. If the steps differ from the journal in type, name or order, the turn
 * has no effect, and waits for other code as after -ENOSYS.
 *
 * In a later turn, the fields tries, timer and trace describe that turn, and the others the first
 * message. petal_turn_delete() ends all workflows of the actor, whose askers get -ENODATA. A
 * journal may have 16 MiB, and a step needs about 80 bytes beside its result.
 *
 * Threads: as in turn.h. Since 0.6.0.
 */

enum petal_step_type {
	/* Ask the actor @name, as petal_turn_ask() does. */
	PETAL_STEP_ASK = 1,
	/* Wait for @after_ns. */
	PETAL_STEP_SLEEP,
	/*
	 * Wait for a condition on the state, for at most @after_ns unless that is 0. The step is
	 * due at once, after each change of the state, and at the timeout.
	 */
	PETAL_STEP_UNTIL,
	/*
	 * Have a side effect. The step is due when all earlier results are stored, and its own
	 * result is stored once. A crash before that repeats the effect, so give it a key.
	 */
	PETAL_STEP_ONCE,
	/* Guard new code: @is_true is false in workflows that have passed this place without it. */
	PETAL_STEP_SINCE,
};

/* The caller owns this struct, and sets unused fields to zero. It lasts for one turn. */
struct petal_step {
	size_t size; /* sizeof(struct petal_step) */
	enum petal_step_type type;
	const char *name; /* KIND/NAME of an ask; otherwise a label, or NULL */
	const char *method;
	const void *bytes;
	size_t length;
	uint64_t after_ns;

	/* The library sets the rest. Its pointers are valid until the end of the turn. */
	uint32_t number; /* not 0 once the step has started */
	bool is_done;
	bool is_true;       /* of an until or a since */
	bool has_state;     /* the last call has replaced turn->state */
	int error;          /* 0, -ECANCELED, or as for petal_durable_ask() */
	const void *result; /* not aligned, and followed by a 0 */
	uint32_t result_length;
	struct petal_failure failure; /* if there is an error */
	uint64_t place[2];            /* for petal_turn_resume() */
};

/* The step has to wait. The handler returns this value, and changes nothing more. */
#define PETAL_TURN_WAITS 2
/* The handler has to test the step's condition, or have its effect: see petal_turn_settle(). */
#define PETAL_STEP_DUE 3

/**
 * petal_turn_step() - start a step unless it has started, and get its result
 *
 * Return: 0; PETAL_STEP_DUE; or one of these, which the handler can return as it is:
 *
 *    PETAL_TURN_WAITS    the turn is over
 *    -EREMOTEIO          the step has failed for good, or was cancelled. The handler may go on
 *    -ENOSYS             the journal has another step here
 *    another error       as for petal_turn_send()
 */
int petal_turn_step(struct petal_turn *turn, struct petal_step *step);

/**
 * petal_turn_start() - start an ask or a sleep, so that it overlaps with later steps
 *
 * Return: 0, or an error as for petal_turn_step(), which gets the result.
 */
int petal_turn_start(struct petal_turn *turn, struct petal_step *step);

/**
 * petal_turn_settle() - give a step that is due its result
 * @result: 0: the condition holds, or the effect has succeeded and @bytes are its result. -EAGAIN:
 *          the condition does not hold. -EREMOTEIO, from petal_turn_fail(): the step has failed
 *
 * After an effect's transient error, the handler returns that error instead, and is tried again.
 * Once an effect is settled, a later error of the same turn does not repeat it.
 *
 * Return: as petal_turn_step().
 */
int petal_turn_settle(struct petal_turn *turn, struct petal_step *step,
		      int result, const void *bytes, size_t length);

/**
 * petal_turn_resume() - skip the replay up to a step that has ended an earlier turn
 * @step: as that turn has left it
 *
 * This is for programs that keep a workflow's local variables between its turns, as a coroutine
 * does, and find them by turn->workflow. Call it before any step of the turn.
 *
 * Return: whether the program can go on with petal_turn_step() for @step. If not, that earlier turn
 * was never stored, and the replay has to begin at the start.
 */
bool petal_turn_resume(struct petal_turn *turn, const struct petal_step *step);

#ifdef __cplusplus
}
#endif

#endif
