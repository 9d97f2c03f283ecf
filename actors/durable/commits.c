/* SPDX-License-Identifier: Apache-2.0 */
/* Batches of finished turns, and what follows when the store refuses one. */
#include "actors/durable/worker.h"

#define CROWDED_NS PETAL_S(1)
#define ROOM_TRIES 6u /* of an ask whose state finds no room; about 1.3 s */
/* Between the commits of a spent turn that finds none. */
#define ROOM_NS PETAL_MS(200)
#define BATCH_BYTES (32u << 10)
/* So long a batch waits for room before it is split. */
#define BATCH_NS PETAL_S(1)
#define CUT_BYTES 4096u
#define NO_BUDGET \
	"the budget for states is full: delete some, or resize the ring"

struct batch {
	struct store_call call;
	struct petal_durable *durable;
	struct turns turns;
	struct store_receipt receipts[STORE_RECEIPTS_MAX];
	struct store_output outputs[];
};

bool commits_are_crowded(struct worker *worker)
{
	if (worker->crowded_ns != 0 &&
	    petal_clock_now_ns() >= worker->crowded_ns)
		worker->crowded_ns = 0;
	return worker->crowded_ns != 0;
}

void commits_add(struct turn *turn)
{
	if (commits_are_crowded(&turn->kind->durable->worker))
		turn_hurry(turn);
	turn->stage = TURN_FINISHED;
	TAILQ_INSERT_TAIL(&turn->kind->durable->worker.finished, turn, link);
	lease_keep(turn);
}

bool commits_seal(struct turn *turn, int error)
{
	if (turn_seal(turn, error))
		return true;
	durable_fail(turn->kind->durable, 0, DURABLE_NO_MEMORY);
	lease_give_back(turn, backoff_ns(turn), -ENOMEM);
	return false;
}

static void commit(struct turns *turns, unsigned most);

static void commit_alone(struct turn *turn)
{
	struct turns one = TAILQ_HEAD_INITIALIZER(one);

	TAILQ_INSERT_TAIL(&one, turn, link);
	commit(&one, 1);
}

static bool has_waited_for_room(const struct turn *turn)
{
	const struct petal_ends *ends = &turn->taken.ends;

	return turn->public.is_ask && !turn->message.has_id &&
	       !turn->is_failed &&
	       (turn->postponements >= ROOM_TRIES ||
		(ends->returned >= ROOM_TRIES &&
		 ends->last[0].reason == -ENOBUFS));
}

/* Such turns have a limit of their own, so that the other actors go on. */
static bool has_place_to_wait(const struct turn *turn)
{
	return !turn->is_spent || turn->is_failed || turn->postponements > 0 ||
	       turn->kind->postponed < turn->kind->settings.in_flight;
}

static void postpone(struct turn *turn)
{
	struct worker *worker = &turn->kind->durable->worker;

	turn->is_sent = false;
	if (turn->postponements++ == 0) {
		turn->kind->held--;
		turn->kind->postponed++;
	}
	if (TAILQ_EMPTY(&worker->postponed))
		worker->postponed_ns = petal_clock_now_ns() + ROOM_NS;
	TAILQ_INSERT_TAIL(&worker->postponed, turn, link);
}

/* The store has refused one turn. The turn fails, so that its actor goes on. */
static void refuse(struct turn *turn, int err, const char *why)
{
	struct petal_durable *durable = turn->kind->durable;

	if (err == -ENOBUFS) {
		uint32_t hurried_bytes = turn_hurry(turn);

		/* The refusal of a long answer does not show that ids lack room. */
		if (hurried_bytes <= STORE_SHORT_BYTES)
			durable->worker.crowded_ns =
				petal_clock_now_ns() + CROWDED_NS;
		if (hurried_bytes > 0) {
			commit_alone(turn);
			return;
		}
		if (has_waited_for_room(turn) || !has_place_to_wait(turn))
			err = -EDQUOT;
	}
	turn->refusals += !is_passing(err);
	if (turn->refusals == 1 && !is_passing(err)) {
		/* Neither a handler nor a caller hears of this. */
		if (!turn->public.is_ask)
			fprintf(stderr,
				"petal_durable: a turn of a '%s' was refused, and its message is "
				"a dead letter: %s\n",
				turn->kind->name, why);
		/* The store's sentence is too long for a dead letter. */
		turn_spoil(turn, 0, "%s",
			   err == -EDQUOT && !turn->public.is_ask ? NO_BUDGET
								  : why);
		if (commits_seal(turn, err == -EDQUOT ? err : -EREMOTEIO))
			commit_alone(turn);
	} else if (turn->refusals == 2 && !is_passing(err) &&
		   turn->message.role == DURABLE_CALL) {
		/* Not even its error can reach the asker, whose kind may have been deleted. */
		turn->message.role = DURABLE_SEND;
		turn->refusals = 1;
		if (commits_seal(turn, -EOWNERDEAD))
			commit_alone(turn);
	} else if (turn->refusals == 2 && err == -EMSGSIZE &&
		   turn->taken.length > CUT_BYTES) {
		/* Its dead letter is too long. Without its first byte, no worker accepts it. */
		turn->taken.bytes = (const uint8_t *)turn->taken.bytes + 1;
		turn->taken.length = CUT_BYTES;
		if (commits_seal(turn, -EOWNERDEAD))
			commit_alone(turn);
	} else {
		durable_fail(durable, 0, "cannot store a turn: %s", why);
		if (!is_passing(err))
			durable->failure = err;
		if (turn->is_spent && is_passing(err))
			postpone(turn);
		else
			lease_give_back(turn, backoff_ns(turn),
					err == -ENOBUFS ? err : -ECANCELED);
	}
}

static void on_commit(struct store_call *call, int result, const char *why)
{
	struct batch *batch = STORE_OF(call, struct batch, call);
	struct petal_durable *durable = batch->durable;
	bool is_alone = call->receipt_count == 1;

	durable->is_due = true;
	for (struct turn *turn = TAILQ_FIRST(&batch->turns), *next;
	     turn != NULL; turn = next) {
		next = TAILQ_NEXT(turn, link);
		if (is_alone && lease_is_orphaned(turn, result))
			continue;
		if (result == 0 || durable->is_closing ||
		    (is_alone && result == -ESTALE))
			lease_drop(turn);
		else if (is_alone)
			refuse(turn, result, why);
		else
			commit_alone(turn);
	}
	free(batch);
}

/* Starts one commit with up to @most of the first @turns. */
static void commit(struct turns *turns, unsigned most)
{
	struct turn *turn = TAILQ_FIRST(turns);
	struct petal_durable *durable = turn->kind->durable;
	unsigned count = 1, outputs = turn->output_count;
	size_t bytes = turn->output_bytes;
	struct batch *batch;

	while (count < most && (turn = TAILQ_NEXT(turn, link)) != NULL &&
	       outputs + turn->output_count <= STORE_OUTPUTS_MAX &&
	       (bytes += turn->output_bytes) <= BATCH_BYTES) {
		count++;
		outputs += turn->output_count;
	}
	batch = malloc(sizeof(*batch) + outputs * sizeof(batch->outputs[0]));
	if (batch == NULL) {
		turn = TAILQ_FIRST(turns);
		TAILQ_REMOVE(turns, turn, link);
		lease_give_back(turn, backoff_ns(turn), -ENOMEM);
		return;
	}
	batch->durable = durable;
	batch->call = (struct store_call){
		.verb = STORE_COMMIT,
		.deadline_ns = count == 1 ? PETAL_CLOCK_NEVER
					  : petal_clock_now_ns() + BATCH_NS,
		.receipts = batch->receipts,
		.outputs = batch->outputs,
		.done = on_commit,
	};
	TAILQ_INIT(&batch->turns);
	while (batch->call.receipt_count < count) {
		turn = TAILQ_FIRST(turns);
		TAILQ_REMOVE(turns, turn, link);
		TAILQ_INSERT_TAIL(&batch->turns, turn, link);
		turn->is_sent = true;
		batch->receipts[batch->call.receipt_count++] = turn->receipt;
		for (struct output *output = turn->outputs; output != NULL;
		     output = output->next)
			batch->outputs[batch->call.output_count++] =
				output->store;
	}
	durable_start(durable, &batch->call);
}

void commits_flush(struct worker *worker)
{
	while (!TAILQ_EMPTY(&worker->finished))
		commit(&worker->finished, STORE_RECEIPTS_MAX);
}
