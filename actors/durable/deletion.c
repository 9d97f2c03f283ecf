/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deletes a kind. An actor that has asked the kind has no timeout, and the store does not know what
 * an ask is. So the store deletes only a queue without waiting messages, and this file removes them
 * as a worker would, with the error -ENODATA for each asker:
 *
 *    drop --> messages wait --> take --> commit each message, and take ... --> drop --> unmark
 *
 * The next messages of a key are ready only after a round trip, so a take gets runs of them.
 *
 * Each commit is atomic, so a deletion that is interrupted leaves no asker without an answer. A
 * drop keeps the workers away only for a moment, so it is repeated now and then.
 */
#include "actors/durable/private.h"

#define DRAIN_NS PETAL_MS(100) /* between two drops */

struct deletion {
	struct kind
		kind; /* of the turns; its take is also each other call of a round */
	struct store_call *outer;
	unsigned pending; /* calls of the store */
	uint64_t drop_ns; /* when the next drop is due */
	uint64_t removed; /* messages */
	bool has_doubt;   /* some of them may still exist */
	int failure;
	char why[DURABLE_TEXT_BYTES];
};

static void fail(struct deletion *deletion, int err, const char *why)
{
	if (deletion->failure != 0)
		return;
	deletion->failure = err;
	snprintf(deletion->why, sizeof(deletion->why),
		 "cannot delete the kind '%s': %.900s", deletion->kind.name,
		 why);
}

static void end(struct deletion *deletion, int result, const char *why)
{
	char text[DURABLE_TEXT_BYTES];

	if (result < 0 && deletion->removed > 0) {
		snprintf(text, sizeof(text),
			 "%.900s; %s%llu of its messages were deleted already",
			 why, deletion->has_doubt ? "up to " : "",
			 (unsigned long long)deletion->removed);
		why = text;
	}
	deletion->outer->done(deletion->outer, result, why);
	free(deletion);
}

static void start(struct deletion *deletion, struct store_call *call)
{
	deletion->pending++;
	durable_start(deletion->kind.durable, call);
}

static void go_on(struct deletion *deletion);

/* Messages. */

static void on_removed(struct store_call *call, int result, const char *why)
{
	struct turn *turn = STORE_OF(call, struct turn, check);
	struct deletion *deletion = STORE_OF(turn->kind, struct deletion, kind);

	deletion->pending--;
	/* The asker is gone. Or it is a program, which finds out that its message is done. */
	if (call->output_count > 0 && !turn->kind->durable->is_closing &&
	    (result == STORE_NO_KIND || result == -EINVAL ||
	     result == -EDQUOT || result == -ENOBUFS || result == -EMSGSIZE)) {
		call->output_count = 0;
		start(deletion, call);
		return;
	}
	if (call->verb == STORE_COMMIT &&
	    (result == -ETIMEDOUT || result == -ENODATA)) {
		deletion->removed++;
		deletion->has_doubt = true;
	}
	if (result == 0 && call->verb == STORE_COMMIT)
		deletion->removed++;
	else if (result == 0 || result == -ESTALE || result == -EAGAIN ||
		 result == -ETIMEDOUT || result == -ENODATA)
		deletion->drop_ns = 0;
	else
		fail(deletion, result, why);
	turn_free(turn);
	go_on(deletion);
}

/* Returns 0 if the turn is ready for its commit, or else the reason for its release. */
static int prepare(struct deletion *deletion, struct turn *turn)
{
	enum turn_need need;

	if (turn->value_length > 0)
		return -ECANCELED;
	need = turn_open(turn);
	if (need == TURN_NEEDS_OTHER) {
		fail(deletion, -EPROTO, "a message is of a later release");
		return -ECANCELED;
	}
	/* An answer under an id would keep the caller from repeating its message. */
	if (need == TURN_NEEDS_COMMIT || !turn_is_ask(turn) ||
	    turn->message.has_id)
		return 0;
	turn_spoil(turn, 0, "the message was deleted with the kind '%s'",
		   deletion->kind.name);
	if (turn_seal(turn, -ENODATA))
		return 0;
	fail(deletion, -ENOMEM, DURABLE_NO_MEMORY);
	return -ENOMEM;
}

static void on_message(struct store_call *call, const struct store_item *item)
{
	struct deletion *deletion = STORE_OF(call, struct deletion, kind.take);
	struct turn *turn = deletion->kind.durable->is_closing
				    ? NULL
				    : turn_make(&deletion->kind, item);
	int reason;

	if (turn == NULL) {
		fail(deletion, -ENOMEM, DURABLE_NO_MEMORY);
		return;
	}
	reason = prepare(deletion, turn);
	turn->check = (struct store_call){
		.verb = reason == 0 ? STORE_COMMIT : STORE_RELEASE,
		.deadline_ns =
			durable_now_ns(deletion->kind.durable) + STORE_LEASE_NS,
		.for_ns = reason != 0,
		.reason = reason,
		.receipts = &turn->receipt,
		.receipt_count = 1,
		.done = on_removed,
	};
	/* A turn without a state has at most one output: an answer, or a dead letter. */
	if (reason == 0 && turn->outputs != NULL) {
		turn->check.outputs = &turn->outputs->store;
		turn->check.output_count = 1;
	}
	start(deletion, &turn->check);
}

/* Rounds. */

/* A mark that stays only costs a warning. */
static void on_unmarked(struct store_call *call, int result, const char *why)
{
	(void)result;
	end(STORE_OF(call, struct deletion, kind.take), 0, why);
}

/* The next kind of this name has had no worker. One that still runs sets the mark again. */
static void unmark(struct deletion *deletion)
{
	struct kind *kind = &deletion->kind;

	kind->stranger.served = (struct store_output){
		.queue = STORE_ANSWERS,
		.effect = STORE_DELETE,
		.key = durable_served_key(kind->name),
	};
	kind->take = (struct store_call){
		.verb = STORE_COMMIT,
		.deadline_ns = deletion->outer->deadline_ns,
		.home = kind->stranger.served.key,
		.outputs = &kind->stranger.served,
		.output_count = 1,
		.done = on_unmarked,
	};
	kind->is_taking = true;
	start(deletion, &kind->take);
}

static void on_round(struct store_call *call, int result, const char *why)
{
	struct deletion *deletion = STORE_OF(call, struct deletion, kind.take);

	deletion->pending--;
	deletion->kind.is_taking = false;
	if (call->verb == STORE_DROP && result == 0 &&
	    !deletion->kind.durable->is_closing) {
		unmark(deletion);
		return;
	}
	if (call->verb == STORE_DROP &&
	    (result != STORE_HAS_MESSAGES || !call->drains)) {
		end(deletion, result, why);
		return;
	}
	if (call->verb == STORE_DROP)
		deletion->drop_ns =
			durable_now_ns(deletion->kind.durable) + DRAIN_NS;
	else if (result < 0 && result != -ETIMEDOUT)
		fail(deletion, result, why);
	go_on(deletion);
}

static void start_round(struct deletion *deletion, uint64_t now_ns)
{
	struct store_call *call = &deletion->kind.take;

	*call = (struct store_call){
		.verb = STORE_DROP,
		.queue = deletion->kind.name,
		.deadline_ns = deletion->outer->deadline_ns,
		.drains = deletion->outer->drains,
		.each = on_message,
		.done = on_round,
	};
	if (now_ns < deletion->drop_ns) {
		call->verb = STORE_TAKE;
		call->most = STORE_RECEIPTS_MAX;
		call->for_ns = STORE_LEASE_NS;
		call->deadline_ns =
			sooner(call->deadline_ns, now_ns + DRAIN_NS);
	}
	deletion->kind.is_taking = true;
	start(deletion, call);
}

static void go_on(struct deletion *deletion)
{
	uint64_t now_ns = durable_now_ns(deletion->kind.durable);

	if (deletion->kind.is_taking)
		return;
	if (deletion->kind.durable->is_closing)
		fail(deletion, -ECANCELED, "the handle was closed");
	if (now_ns >= deletion->outer->deadline_ns)
		fail(deletion, -ETIMEDOUT, "messages still wait for it");
	/* Only a take may overlap with commits. */
	if (deletion->pending > 0 &&
	    (deletion->failure != 0 || now_ns >= deletion->drop_ns))
		return;
	if (deletion->failure != 0)
		end(deletion, deletion->failure, deletion->why);
	else
		start_round(deletion, now_ns);
}

void deletion_start(struct petal_durable *durable, struct store_call *call)
{
	struct deletion *deletion = calloc(1, sizeof(*deletion));

	if (deletion == NULL) {
		call->done(call, -ENOMEM, DURABLE_NO_MEMORY);
		return;
	}
	deletion->kind.durable = durable;
	strcpy(deletion->kind.name, call->queue);
	deletion->outer = call;
	call->own = deletion;
	start_round(deletion, 0);
}

void deletion_cancel(struct store_call *call)
{
	struct deletion *deletion = call->own;

	call->deadline_ns = 0;
	if (deletion->kind.is_taking)
		durable_cancel(deletion->kind.durable, &deletion->kind.take);
}
