/* SPDX-License-Identifier: Apache-2.0 */
/* Batches of finished turns, and what follows when the store refuses one. */
#include "actors/durable/worker.h"
#include "actors/durable/workflow.h"

#define CROWDED_NS PETAL_S(1)
#define ROOM_TRIES 6u /* of an ask whose state finds no room; about 1.3 s */
#define BATCH_BYTES (32u << 10)
/* So long a batch waits for room before it is split. */
#define BATCH_NS PETAL_S(1)
#define CUT_BYTES 4096u
#define NO_BUDGET \
	"the budget for states is full: delete some, or resize the ring"

struct batch {
	struct store_call call;
	struct turn *turns[STORE_RECEIPTS_MAX];
	struct store_receipt receipts[STORE_RECEIPTS_MAX];
	struct store_output outputs[];
};

static void commit(struct turn *const *turns, unsigned count, uint64_t now_ns);

static bool has_waited_for_room(const struct turn *turn)
{
	const struct petal_ends *ends = &turn->taken.ends;

	return turn_is_ask(turn) && !turn->message.has_id && !turn->is_failed &&
	       (turn->postponements >= ROOM_TRIES ||
		(ends->returned >= ROOM_TRIES &&
		 ends->last[0].reason == -ENOBUFS));
}

/* Such turns have a limit of their own, so that the other actors go on. */
static bool has_place_to_wait(const struct turn *turn)
{
	return !turn->course.is_spent || turn->is_failed ||
	       turn->postponements > 0 ||
	       turn->kind->postponed < turn->kind->stranger.settings.in_flight;
}

/* The rest of its run has seen the results that are dropped now. */
static void commit_again(struct turn *turn, int error, uint64_t now_ns)
{
	if (turn->next != NULL)
		driver_feed(turn->next, COURSE_RECALLED, 1, now_ns);
	if (turn_seal(turn, error))
		commit(&turn, 1, now_ns);
	else
		driver_feed(turn, COURSE_COMMITTED, false, now_ns);
}

/*
 * The store has refused one turn. If values that expire leave no room, its answer gets a brief
 * lifetime, and otherwise it waits. Any other refusal is a failure of the turn.
 */
static void refuse(struct turn *turn, int err, const char *why, uint64_t now_ns)
{
	struct petal_durable *durable = turn->kind->durable;
	const bool is_sealed_failure = turn->is_failed ||
				       turn->public.actor == NULL;

	if (err == -ENOBUFS) {
		uint32_t hurried_bytes = turn_hurry(turn);

		/* The refusal of a long answer does not show that ids lack room. */
		if (hurried_bytes <= STORE_SHORT_BYTES)
			durable->worker.crowded_ns[turn->shard] =
				now_ns + CROWDED_NS;
		if (hurried_bytes > 0) {
			commit(&turn, 1, now_ns);
			return;
		}
		if (has_waited_for_room(turn) || !has_place_to_wait(turn))
			err = -EDQUOT;
	}
	if (!is_passing(err) && workflow_keep_effect(turn)) {
		commit_again(turn, 0, now_ns);
		return;
	}
	turn->refusals += !is_passing(err);
	if (turn->refusals == 1 && !is_passing(err)) {
		/* The store's sentence is too long for a dead letter. */
		turn_spoil(turn, 0, "%s",
			   err == -EDQUOT && !turn_is_ask(turn) ? NO_BUDGET
								: why);
		if (is_sealed_failure ||
		    course_fails(&turn->course, err, turn_is_awaited(turn))) {
			commit_again(turn, err == -EDQUOT ? err : -EREMOTEIO,
				     now_ns);
			return;
		}
		/* The results of an only run are sent again as they are. */
		turn->is_failed = false;
		turn->refusals = 0;
		durable_fail(durable, 0, "'%s' waits: %s", turn->public.actor,
			     why);
		driver_feed(turn, COURSE_REFUSED, err, now_ns);
	} else if (turn->refusals == 2 && !is_passing(err) &&
		   turn->message.role == DURABLE_CALL) {
		/* Not even its error can reach the asker, whose kind may have been deleted. */
		turn->message.role = DURABLE_SEND;
		turn->refusals = 1;
		commit_again(turn, -EOWNERDEAD, now_ns);
	} else if (turn->refusals == 2 && err == -EMSGSIZE &&
		   turn->taken.length > CUT_BYTES) {
		/* Its dead letter is too long. Without its first byte, no worker accepts it. */
		turn->taken.bytes = (const uint8_t *)turn->taken.bytes + 1;
		turn->taken.length = CUT_BYTES;
		commit_again(turn, -EOWNERDEAD, now_ns);
	} else {
		durable_fail(durable, 0, "cannot store a turn: %s", why);
		if (!is_passing(err))
			durable->failure = err;
		driver_feed(turn, COURSE_REFUSED, err, now_ns);
	}
}

/* The length of @text before its first control character, which a sender may have chosen. */
static int printable_length(const char *text)
{
	const unsigned char *at = (const unsigned char *)text;

	while (*at >= ' ' && *at != 0x7f &&
	       !(at[0] == 0xc2 && at[1] >= 0x80 && at[1] < 0xa0))
		at++;
	return (int)(at - (const unsigned char *)text);
}

/* No caller hears of this failure. */
static void report(const struct turn *turn)
{
	const char *text = turn->text != NULL ? turn->text : DURABLE_NO_MEMORY;
	const char *actor = turn->public.actor, *method = turn->public.method;

	if (actor != NULL)
		fprintf(stderr, "petal_durable: '%s' for '%s' %s: %.*s\n",
			method, actor,
			turn->is_dead ? "is a dead letter" : "has failed",
			printable_length(text), text);
	else
		fprintf(stderr,
			"petal_durable: a message for the kind '%s' is a dead letter: %.*s\n",
			turn->kind->name, printable_length(text), text);
}

/*
 * After a refusal of several turns, the first one of each actor is sent alone. That is also safe
 * after an unknown outcome, because a receipt works only once.
 */
static void on_commit(struct store_call *call, int result, const char *why)
{
	struct batch *batch = STORE_OF(call, struct batch, call);
	struct petal_durable *durable = batch->turns[0]->kind->durable;
	uint64_t now_ns = durable_now_ns(durable);
	bool is_alone = call->receipt_count == 1;

	durable->is_due = true;
	for (uint32_t i = 0; i < call->receipt_count && !durable->is_closing;
	     i++) {
		struct turn *turn = batch->turns[i];

		if (result == 0 && (turn->is_dead || turn->is_unheard))
			report(turn);
		if (result == 0 || (is_alone && result == -ESTALE))
			driver_feed(turn, COURSE_COMMITTED, result == 0,
				    now_ns);
		else if (is_alone)
			refuse(turn, result, why, now_ns);
		else if (turn->prior != NULL)
			driver_feed(turn, COURSE_REFUSED, 0, now_ns);
	}
	for (uint32_t i = 0; i < call->receipt_count && result < 0 &&
			     !is_alone && !durable->is_closing;
	     i++) {
		struct turn *turn = batch->turns[i];

		if (turn->course.stage == COURSE_COMMITTING)
			commit(&turn, 1, now_ns);
	}
	free(batch);
}

/* A run stores only its last value. */
static void add_outputs(struct batch *batch, const struct turn *turn,
			struct store_output **value)
{
	bool is_in_run = turn->prior != NULL || turn->next != NULL;

	if (turn->prior == NULL)
		*value = NULL;
	for (const struct output *output = turn->outputs; output != NULL;
	     output = output->next) {
		struct store_output *place =
			&batch->outputs[batch->call.output_count];

		if (is_in_run && turn_is_value(turn, &output->store)) {
			place = *value != NULL ? *value : place;
			*value = place;
		}
		batch->call.output_count +=
			place == &batch->outputs[batch->call.output_count];
		*place = output->store;
	}
}

static void commit(struct turn *const *turns, unsigned count, uint64_t now_ns)
{
	struct store_output *value = NULL;
	unsigned outputs = 0;
	struct batch *batch;

	for (unsigned i = 0; i < count; i++)
		outputs += turns[i]->output_count;
	batch = malloc(sizeof(*batch) + outputs * sizeof(batch->outputs[0]));
	if (batch == NULL) {
		for (unsigned i = count; i-- > 0;)
			driver_feed(turns[i], COURSE_REFUSED, -ENOMEM, now_ns);
		return;
	}
	batch->call = (struct store_call){
		.verb = STORE_COMMIT,
		.deadline_ns = count == 1 ? PETAL_CLOCK_NEVER
					  : now_ns + BATCH_NS,
		.receipts = batch->receipts,
		.receipt_count = count,
		.outputs = batch->outputs,
		.done = on_commit,
	};
	for (unsigned i = 0; i < count; i++) {
		batch->turns[i] = turns[i];
		batch->receipts[i] = turns[i]->receipt;
		add_outputs(batch, turns[i], &value);
		driver_feed(turns[i], COURSE_SENT, 0, now_ns);
	}
	worker_start(turns[0]->kind->durable, &batch->call);
}

/* The bytes that a turn adds to a batch that has the earlier turns of its run. */
static size_t bytes_of(const struct turn *turn)
{
	return turn->output_bytes -
	       (turn->prior != NULL
			? sooner(turn->value_length, turn->output_bytes)
			: 0);
}

static struct turn *next_of_shard(struct turn *head)
{
	const unsigned shard = head->shard;

	do
		head = TAILQ_NEXT(head, link);
	while (head != NULL && head->shard != shard);
	return head;
}

void commits_flush(struct worker *worker, uint64_t now_ns)
{
	struct turn *turns[STORE_RECEIPTS_MAX], *head, *turn;

	while ((turn = head = TAILQ_FIRST(&worker->finished)) != NULL) {
		size_t bytes = 0, most_bytes = BATCH_BYTES;
		unsigned count = 0, outputs = 0;

		/* A large state leaves room for the answers of its run. */
		if (head->next != NULL)
			most_bytes += head->output_bytes;
		do {
			bytes += bytes_of(turn);
			outputs += turn->output_count;
			if (count > 0 &&
			    (bytes > most_bytes || outputs > STORE_OUTPUTS_MAX))
				break;
			turns[count++] = turn;
			turn = turn->next;
			if (turn == NULL ||
			    turn->course.stage != COURSE_FINISHED)
				turn = head = next_of_shard(head);
		} while (turn != NULL && count < STORE_RECEIPTS_MAX);
		commit(turns, count, now_ns);
	}
}
