/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ends the messages that an operator has had seized (store.h), as a worker would. Their
 * acknowledgements, the errors for their askers and the actor's deletion are one commit:
 *
 *    take the seized messages --> seal each as a failed turn --> commit
 *
 * After a failure, the leases expire, and the messages return.
 */
#include "actors/durable/tries.h"
#include "actors/durable/workflow.h"

/* Each message has at most an answer with its id, a dead letter, a state, an alarm and a record. */
#define REMOVAL_MOST (STORE_OUTPUTS_MAX / 8)

struct removal {
	struct kind kind; /* of the turns; its take is also the commit */
	struct store_call *outer;
	const struct petal_durable_call *order;
	int result; /* of the call, if the commit succeeds */
	unsigned count;
	struct turn *turns[REMOVAL_MOST];
	struct store_receipt receipts[REMOVAL_MOST];
	struct store_output outputs[STORE_OUTPUTS_MAX];
};

static void end(struct removal *removal, int result, const char *why)
{
	removal->outer->done(removal->outer, result, why);
	while (removal->count > 0)
		turn_free(removal->turns[--removal->count]);
	free(removal);
}

static bool drops(const struct removal *removal)
{
	return (int)removal->order->verb == DURABLE_DROP_SEIZED;
}

static void add_deletion(struct removal *removal, const char *queue,
			 uint64_t key)
{
	removal->outputs[removal->kind.take.output_count++] =
		(struct store_output){ queue, STORE_DELETE, .key = key };
}

/* Returns NULL, or why the message cannot be ended here. */
static const char *seal(const struct removal *removal, struct turn *turn)
{
	enum turn_need need;

	if (turn->fault == 0 &&
	    strcmp(turn->message.to, removal->order->to) != 0)
		return "a message with the actor's key is for another actor";
	/* The actor's deletion needs no dead letters, and removes all timers. */
	if (!drops(removal) &&
	    (turn->fault < 0 || turn->message.role == DURABLE_ALARM ||
	     (workflow_is_for(&turn->message) &&
	      turn->message.role == DURABLE_REPLY &&
	      (turn->message.token & JOURNAL_SWEEP) == 0)))
		return NULL;
	need = turn_open(turn);
	if (need == TURN_NEEDS_OTHER)
		return "the message or the state is of a later release";
	/* An answer under an id would keep the caller from repeating its message. */
	if (need == TURN_NEEDS_COMMIT ||
	    (!drops(removal) && (!turn_is_ask(turn) || turn->message.has_id)))
		return NULL;
	if (drops(removal) && workflow_is_resumed(turn)) {
		turn_spoil(turn, 0, "an operator has cancelled the step");
		return turn_seal(turn, -ECANCELED) ? NULL : DURABLE_NO_MEMORY;
	}
	turn_spoil(turn, 0, "an operator has %s",
		   drops(removal) ? "dropped the message"
				  : "deleted the actor");
	return turn_seal(turn, drops(removal) ? -EOWNERDEAD : -ENODATA)
		       ? NULL
		       : DURABLE_NO_MEMORY;
}

static void add_turn(struct removal *removal, const struct turn *turn)
{
	struct store_call *commit = &removal->kind.take;
	const struct petal_message *taken = &turn->taken;

	removal->receipts[commit->receipt_count++] = turn->receipt;
	for (const struct output *output = turn->outputs; output != NULL;
	     output = output->next) {
		if (drops(removal) || strcmp(output->queue, STORE_DEAD) != 0)
			removal->outputs[commit->output_count++] =
				output->store;
	}
	if (taken->redelivered > 0)
		add_deletion(removal, STORE_ANSWERS,
			     durable_tries_key(taken->key, taken->lsn,
					       taken->index));
}

/* Keeps only the deletions and the dead letter. Returns whether there was more. */
static bool leave_answers_out(struct removal *removal)
{
	struct store_call *commit = &removal->kind.take;
	uint32_t all = commit->output_count;

	commit->output_count = 0;
	for (uint32_t i = 0; i < all; i++) {
		const struct store_output *output = &removal->outputs[i];

		if (output->expires_ns == 0 &&
		    (output->effect != STORE_SEND || output->after_ns != 0))
			removal->outputs[commit->output_count++] = *output;
	}
	return commit->output_count < all;
}

static void on_commit(struct store_call *call, int result, const char *why)
{
	struct removal *removal = STORE_OF(call, struct removal, kind.take);

	/* The asker is gone. Or it is a program, which finds out that its message is done. */
	if ((result == STORE_NO_KIND || result == -EINVAL ||
	     result == -EDQUOT || result == -ENOBUFS) &&
	    !removal->kind.durable->is_closing && leave_answers_out(removal))
		durable_start(removal->kind.durable, call);
	else
		end(removal, result < 0 ? result : removal->result,
		    result < 0 ? why : "further messages wait");
}

static void on_message(struct store_call *call, const struct store_item *item)
{
	struct removal *removal = STORE_OF(call, struct removal, kind.take);
	struct turn *turn = removal->count == REMOVAL_MOST
				    ? NULL
				    : turn_make(&removal->kind, item);

	if (turn != NULL)
		removal->turns[removal->count++] = turn;
}

static void on_taken(struct store_call *call, int result, const char *why)
{
	struct removal *removal = STORE_OF(call, struct removal, kind.take);
	bool is_last = drops(removal) ||
		       removal->count >= removal->order->length;
	uint64_t key = call->key;

	if (result < 0 || removal->count <= !is_last ||
	    removal->kind.durable->is_closing) {
		end(removal, result < 0 ? result : -ESTALE,
		    result < 0 ? why : "the messages are no longer seized");
		return;
	}
	*call = (struct store_call){
		.verb = STORE_COMMIT,
		.deadline_ns = removal->outer->deadline_ns,
		.receipts = removal->receipts,
		.outputs = removal->outputs,
		.done = on_commit,
	};
	for (unsigned i = !is_last; i < removal->count; i++) {
		why = seal(removal, removal->turns[i]);
		if (why != NULL) {
			end(removal, -EPROTO, why);
			return;
		}
		/* The end of workflows has many outputs. */
		if (call->receipt_count > 0 &&
		    call->output_count + removal->turns[i]->output_count + 2 >
			    STORE_OUTPUTS_MAX) {
			is_last = false;
			break;
		}
		if (removal->turns[i]->output_count + 2 > STORE_OUTPUTS_MAX) {
			end(removal, -EMSGSIZE,
			    "the actor has too many workflows: cancel them first");
			return;
		}
		add_turn(removal, removal->turns[i]);
	}
	if (is_last && !drops(removal))
		add_deletion(removal, removal->kind.name, key);
	removal->result = is_last ? 0 : -EINPROGRESS;
	durable_start(removal->kind.durable, call);
}

void removal_start(struct petal_durable *durable,
		   const struct petal_durable_call *order,
		   struct store_call *call)
{
	struct removal *removal = calloc(1, sizeof(*removal));

	if (removal == NULL) {
		call->done(call, -ENOMEM, DURABLE_NO_MEMORY);
		return;
	}
	removal->outer = call;
	removal->order = order;
	removal->kind.durable = durable;
	removal->kind.stranger.settings.version = UINT32_MAX;
	removal->kind.take = (struct store_call){
		.verb = STORE_TAKE,
		.queue = strcpy(removal->kind.name, call->queue),
		.key = durable_key_of(durable, order->to),
		.most = drops(removal) ? 1 : REMOVAL_MOST,
		.deadline_ns = call->deadline_ns,
		.each = on_message,
		.done = on_taken,
	};
	durable_start(durable, &removal->kind.take);
}
