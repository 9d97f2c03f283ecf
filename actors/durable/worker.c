/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A take gives messages of different keys. Their turns run one after the other, and share a commit:
 *
 *    take -> (check the id) -> ready -> running -> finished -> commit
 *
 * Failures:
 * - The store refuses a commit, for example because of one stale lease. Each turn is then sent
 *   alone. That is also safe after an unknown outcome, because a receipt works only once.
 * - A handler is slow. A take gets only about 10 ms of work, and a message that has waited for a
 *   quarter of its lease goes back. The leases of turns that wait for the store are extended, as
 *   are those that may have begun while the program kept the thread.
 * - Ids and unread answers crowd the ring's budget. Messages with ids go back for a while. The
 *   others go on, with answers that expire soon.
 * - Values that expire leave no room for a state. The message goes back, too. But ids stay for
 *   minutes, so an asker without an id soon gets -EDQUOT, as if states had filled the budget.
 * - A handler kills or hangs its worker. All messages of that worker then have one more lost lease.
 *   A message with two of them is a suspect, and runs only while the worker has no other message.
 *   So only the cause loses more leases, and becomes a dead letter. After the loss of one worker,
 *   the others go on at full speed. A suspect waits one lease at most for long turns. They are no
 *   suspects, so they can afford one more loss.
 * - A worker that is suspended, cut off or busy loses the lease of whatever its take gets. That
 *   proves nothing. Only the runs of a suspect's handler do, and the store counts them:
 *
 *      read the count -> ready and alone -> renew the lease -> raise the count -> running
 *
 * A handler gets the whole lease of its kind. So the ring's lease is longer by two margins: one for
 * the wait before the handler, after which the lease is renewed, and one for the network.
 *
 * A front returns the messages of a dead client as if it had released them at once. So a worker
 * always releases with a delay, which the ring counts, and each other delivery is a lost lease.
 */
#include <endian.h>

#include "actors/durable/private.h"

#define TRIES 5u
#define IN_FLIGHT 128u
#define LEASE_MIN_NS PETAL_MS(10)
#define LEASE_MAX_NS PETAL_S(14 * 86400)
#define MARGIN_NS STORE_MARGIN_NS
#define CROWDED_NS PETAL_S(1)
#define MARK_NS PETAL_S(1) /* the pause before a mark is repeated */
#define ROOM_TRIES 6u /* of an ask whose state finds no room; about 1.3 s */
#define TAKE_NS PETAL_MS(10) /* the work of one take */
#define FLUSH_NS PETAL_MS(1) /* so long a finished turn waits for others */
#define PAUSE_NS PETAL_MS(100)
#define ABSTAIN_NS PETAL_MS(20)
#define BATCH_BYTES (32u << 10)
#define BATCH_NS \
	PETAL_S(1) /* so long a batch waits for room before it is split */
#define CUT_BYTES 4096u

struct batch {
	struct store_call call;
	struct petal_durable *durable;
	struct turns turns;
	struct store_receipt receipts[STORE_RECEIPTS_MAX];
	struct store_output outputs[];
};

/* An extension or a release. */
struct change {
	struct store_call call;
	struct petal_durable *durable;
	struct store_receipt receipt;
};

struct note {
	struct store_call call;
	struct store_output output;
	uint16_t waits;
};

/* Counts. */

static uint32_t losses_of(const struct turn *turn)
{
	const struct petal_message *taken = &turn->taken;

	if (taken->ends.returned == UINT16_MAX ||
	    taken->ends.returned > taken->redelivered)
		return (uint32_t)taken->ends.died + taken->ends.late;
	return taken->redelivered - taken->ends.returned;
}

static uint32_t recent_retries(const struct turn *turn)
{
	const struct petal_ends *ends = &turn->taken.ends;
	uint32_t recent = 0;

	for (unsigned i = 0; i < PETAL_ENDS_KEPT; i++)
		recent += ends->last[i].kind == PETAL_END_RETURNED &&
			  ends->last[i].reason == -EAGAIN;
	return recent;
}

/* How often the handler has returned -EAGAIN. The ring counts all releases together. */
static uint32_t retries_of(const struct turn *turn)
{
	uint32_t recent = recent_retries(turn), all = turn->taken.ends.returned;

	return recent == PETAL_ENDS_KEPT && all >= recent + turn->waits
		       ? all - turn->waits
		       : recent;
}

/* The lost leases that an innocent message may have. */
static uint32_t shared_losses(const struct kind *kind)
{
	return kind->settings.tries > 2 ? 2 : 1;
}

static bool is_suspect(const struct turn *turn)
{
	return losses_of(turn) >= shared_losses(turn->kind);
}

/* The lost leases that the worker's suspect may have caused. */
static uint32_t blame_of(const struct turn *turn)
{
	return (uint32_t)sooner(
		losses_of(turn),
		(uint64_t)shared_losses(turn->kind) +
			le32toh(turn->kind->durable->worker.runs));
}

static bool is_guilty(const struct turn *turn)
{
	return blame_of(turn) > shared_losses(turn->kind) &&
	       blame_of(turn) >= turn->kind->settings.tries;
}

/* 20 ms, 40 ms, and so on, up to 1.3 s. */
static uint64_t backoff_ns(const struct turn *turn)
{
	unsigned returned = turn->taken.ends.returned;

	return PETAL_MS(20) << (returned < 6 ? returned : 6);
}

/* Leases. */

static uint64_t with_margins(uint64_t lease_ns)
{
	return sooner(lease_ns + 2 * MARGIN_NS, LEASE_MAX_NS);
}

static uint64_t renewal_ns(const struct turn *turn)
{
	return turn->until_ns -
	       sooner(turn->until_ns, turn->kind->settings.lease_ns / 4 * 3);
}

/* Whether the turn's handler would get less than its lease. */
static bool is_short(const struct turn *turn, uint64_t now_ns)
{
	return turn->until_ns < now_ns + turn->kind->settings.lease_ns;
}

static void on_change(struct store_call *call, int result, const char *why)
{
	struct change *change = STORE_OF(call, struct change, call);

	(void)result;
	(void)why;
	change->durable->worker.releases -= call->verb == STORE_RELEASE;
	change->durable->is_due = true;
	free(change);
}

/* Without memory, the lease ends by itself. */
static int change_lease(struct turn *turn, enum store_verb verb,
			uint64_t for_ns, int reason)
{
	struct petal_durable *durable = turn->kind->durable;
	struct change *change = durable->is_closing ? NULL
						    : malloc(sizeof(*change));

	if (change == NULL)
		return -ENOMEM;
	*change = (struct change){
		.call = {
			.verb = verb,
			.for_ns = for_ns,
			.deadline_ns = petal_clock_now_ns() + turn->kind->settings.lease_ns,
			.receipts = &change->receipt,
			.receipt_count = 1,
			.reason = reason,
			.done = on_change,
		},
		.durable = durable,
		.receipt = turn->receipt,
	};
	durable->worker.releases += verb == STORE_RELEASE;
	durable->worker.is_urgent = true;
	durable_start(durable, &change->call);
	return 0;
}

static int extend(struct turn *turn, uint64_t now_ns, uint64_t for_ns)
{
	turn->until_ns = now_ns + for_ns + MARGIN_NS;
	return change_lease(turn, STORE_EXTEND, with_margins(for_ns), 0);
}

/* The turn must be in none of the lists that use its link. */
static void drop(struct turn *turn)
{
	struct worker *worker = &turn->kind->durable->worker;

	if (worker->suspect == turn)
		worker->suspect = NULL;
	TAILQ_REMOVE(&worker->held, turn, held);
	turn->kind->held--;
	turn_free(turn);
}

static void give_back(struct turn *turn, uint64_t after_ns, int reason)
{
	change_lease(turn, STORE_RELEASE, after_ns, reason);
	drop(turn);
}

static void keep(struct turn *turn)
{
	struct worker *worker = &turn->kind->durable->worker;

	worker->keep_ns = sooner(worker->keep_ns, renewal_ns(turn));
}

/* Only the time of a handler may use up a lease. */
static void keep_leases(struct worker *worker, uint64_t now_ns)
{
	struct turn *turn;

	worker->keep_ns = PETAL_CLOCK_NEVER;
	TAILQ_FOREACH(turn, &worker->held, held)
	{
		if (turn->stage == TURN_RUNNING)
			continue;
		if (renewal_ns(turn) <= now_ns)
			extend(turn, now_ns, turn->kind->settings.lease_ns);
		keep(turn);
	}
}

/* Commits. */

static bool is_crowded(struct worker *worker)
{
	if (worker->crowded_ns != 0 &&
	    petal_clock_now_ns() >= worker->crowded_ns)
		worker->crowded_ns = 0;
	return worker->crowded_ns != 0;
}

static void finish(struct turn *turn)
{
	if (is_crowded(&turn->kind->durable->worker))
		turn_hurry(turn);
	turn->stage = TURN_FINISHED;
	TAILQ_INSERT_TAIL(&turn->kind->durable->worker.finished, turn, link);
	keep(turn);
}

static bool seal(struct turn *turn, int error)
{
	if (turn_seal(turn, error))
		return true;
	durable_fail(turn->kind->durable, 0, DURABLE_NO_MEMORY);
	give_back(turn, backoff_ns(turn), -ENOMEM);
	return false;
}

static void commit(struct turns *turns, unsigned most);

static void commit_alone(struct turn *turn)
{
	struct turns one = TAILQ_HEAD_INITIALIZER(one);

	TAILQ_INSERT_TAIL(&one, turn, link);
	commit(&one, 1);
}

static bool is_passing(int err)
{
	return err == -EAGAIN || err == -ETIMEDOUT || err == -ENODATA ||
	       err == -ENOMEM || err == -ENOBUFS;
}

static bool has_waited_for_room(const struct turn *turn)
{
	const struct petal_ends *ends = &turn->taken.ends;

	return turn->public.is_ask && !turn->message.has_id &&
	       !turn->is_failed && ends->returned >= ROOM_TRIES &&
	       ends->last[0].reason == -ENOBUFS;
}

/* The store has refused one turn. The turn fails, so that its actor goes on. */
static void refuse(struct turn *turn, int err, const char *why)
{
	struct petal_durable *durable = turn->kind->durable;

	if (err == -ENOBUFS) {
		durable->worker.crowded_ns = petal_clock_now_ns() + CROWDED_NS;
		if (turn_hurry(turn)) {
			commit_alone(turn);
			return;
		}
		if (has_waited_for_room(turn))
			err = -EDQUOT;
	}
	turn->refusals += !is_passing(err);
	if (turn->refusals == 1 && !is_passing(err)) {
		turn_spoil(turn, 0, "%s", why);
		if (seal(turn, err == -EDQUOT ? err : -EREMOTEIO))
			commit_alone(turn);
	} else if (turn->refusals == 2 && !is_passing(err) &&
		   turn->message.role == DURABLE_CALL) {
		/* Not even its error can reach the asker, whose kind may have been deleted. */
		turn->message.role = DURABLE_SEND;
		turn->refusals = 1;
		if (seal(turn, -EOWNERDEAD))
			commit_alone(turn);
	} else if (turn->refusals == 2 && err == -EMSGSIZE &&
		   turn->taken.length > CUT_BYTES) {
		/* Its dead letter is too long. Without its first byte, no worker accepts it. */
		turn->taken.bytes = (const uint8_t *)turn->taken.bytes + 1;
		turn->taken.length = CUT_BYTES;
		if (seal(turn, -EOWNERDEAD))
			commit_alone(turn);
	} else {
		durable_fail(durable, 0, "cannot store a turn: %s", why);
		if (!is_passing(err))
			durable->failure = err;
		give_back(turn, backoff_ns(turn),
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
		if (result == 0 || durable->is_closing ||
		    (is_alone && result == -ESTALE))
			drop(turn);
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
		give_back(turn, backoff_ns(turn), -ENOMEM);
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
		batch->receipts[batch->call.receipt_count++] = turn->receipt;
		for (struct output *output = turn->outputs; output != NULL;
		     output = output->next)
			batch->outputs[batch->call.output_count++] =
				output->store;
	}
	durable_start(durable, &batch->call);
}

static void commit_finished(struct worker *worker)
{
	while (!TAILQ_EMPTY(&worker->finished))
		commit(&worker->finished, STORE_RECEIPTS_MAX);
}

static void on_note(struct store_call *call, int result, const char *why)
{
	(void)result;
	(void)why;
	free(STORE_OF(call, struct note, call));
}

/* Stores the number of other releases, before a retry hides the last of them. */
static void note_waits(const struct turn *turn)
{
	const struct petal_ends *ends = &turn->taken.ends;
	uint32_t recent = recent_retries(turn);
	struct note *note;

	if (recent != PETAL_ENDS_KEPT - 1 || ends->returned <= recent ||
	    ends->last[recent].reason == -EAGAIN ||
	    (note = malloc(sizeof(*note))) == NULL)
		return;
	*note = (struct note){
		.call = {
			.verb = STORE_COMMIT,
			.deadline_ns = PETAL_CLOCK_NEVER,
			.outputs = &note->output,
			.output_count = 1,
			.done = on_note,
		},
		.output = {
			.queue = STORE_ANSWERS,
			.effect = STORE_SET,
			.length = sizeof(note->waits),
			.bytes = &note->waits,
			.key = turn_waits_key(turn),
			.expires_ns = LEASE_MAX_NS,
		},
		.waits = htole16((uint16_t)(ends->returned - recent)),
	};
	durable_start(turn->kind->durable, &note->call);
}

void petal_turn_finish(struct petal_turn *turn, int result)
{
	struct turn *own = turn_of(turn);
	const struct petal_kind *kind = &own->kind->settings;
	int error = result != 0 || own->is_failed ? -EREMOTEIO : 0;

	assert(own->stage == TURN_RUNNING);
	own->kind->durable->is_due |= !own->kind->durable->worker.is_in_handler;
	/* The ring may not have ended the lease yet, and would store the handler's error. */
	if (own->is_late) {
		drop(own);
		return;
	}
	if ((result == -EAGAIN || result == -EINTR) &&
	    own->kind->durable->is_stopping) {
		give_back(own, 1, -ECANCELED);
		return;
	}
	if (result == -EAGAIN && retries_of(own) + 1 < kind->tries) {
		note_waits(own);
		give_back(own, backoff_ns(own), -EAGAIN);
		return;
	}
	if (result == -EAGAIN)
		error = -EOWNERDEAD;
	if (result > 0)
		turn_spoil(
			own, 0,
			"the handler has returned %d, expected 0 or an error",
			result);
	else if (result == -EAGAIN && !own->is_failed)
		turn_spoil(own, 0,
			   "the handler has not finished it in %u tries",
			   kind->tries);
	else if (result < 0 && !own->is_failed)
		turn_spoil(own, 0, "%s", petal_strerror(result));
	if (seal(own, error))
		finish(own);
}

/* Takes. */

/* After a refusal, or when the kind may have been deleted with its mark. */
static void mark_again(struct kind *kind)
{
	if (kind->mark_ns == PETAL_CLOCK_NEVER)
		kind->mark_ns = petal_clock_now_ns() + MARK_NS;
}

static void start_check(struct turn *turn, struct store_call call)
{
	turn->check = call;
	turn->check.deadline_ns = PETAL_CLOCK_NEVER;
	turn->stage = TURN_CHECKING;
	keep(turn);
	durable_start(turn->kind->durable, &turn->check);
}

/* Returns the turn of a call that has succeeded. Otherwise the message goes back. */
static struct turn *counted_turn(struct store_call *call, int result,
				 const char *why)
{
	struct turn *turn = STORE_OF(call, struct turn, check);

	turn->kind->durable->is_due = true;
	if (result >= 0)
		return turn;
	if (result != -ESTALE)
		durable_fail(turn->kind->durable, 0,
			     "cannot count the tries of a message: %s", why);
	give_back(turn, backoff_ns(turn), -ECANCELED);
	return NULL;
}

static void on_runs(struct store_call *call, const struct store_item *item)
{
	struct turn *turn = STORE_OF(call, struct turn, check);
	struct worker *worker = &turn->kind->durable->worker;

	turn->has_runs = item->value_length == sizeof(worker->runs);
	if (turn->has_runs)
		memcpy(&worker->runs, item->value, sizeof(worker->runs));
}

static void judge(struct store_call *call, int result, const char *why)
{
	struct turn *turn = counted_turn(call, result, why);

	if (turn == NULL)
		return;
	if (!is_guilty(turn)) {
		turn->public.tries = 1 + blame_of(turn) + retries_of(turn);
		turn->stage = TURN_READY;
		return;
	}
	turn_spoil(turn, 0, "%u workers died of it, or exceeded their lease",
		   blame_of(turn));
	if (seal(turn, -EOWNERDEAD))
		finish(turn);
}

static void on_counted(struct store_call *call, int result, const char *why);

static void store_runs(struct turn *turn, uint64_t expires_ns)
{
	struct worker *worker = &turn->kind->durable->worker;

	worker->runs_output = (struct store_output){
		.queue = STORE_ANSWERS,
		.effect = STORE_SET,
		.length = sizeof(worker->runs),
		.bytes = &worker->runs,
		.key = turn_runs_key(turn),
		.expires_ns = expires_ns,
	};
	start_check(turn, (struct store_call){ .verb = STORE_COMMIT,
					       .outputs = &worker->runs_output,
					       .output_count = 1,
					       .done = on_counted });
}

/* A full budget must not stop the message. */
static void on_counted(struct store_call *call, int result, const char *why)
{
	struct turn *turn = STORE_OF(call, struct turn, check);
	struct worker *worker = &turn->kind->durable->worker;

	if ((result == -ENOBUFS || result == -EDQUOT) &&
	    worker->runs_output.expires_ns > STORE_BRIEF_NS) {
		store_runs(turn, STORE_BRIEF_NS);
	} else if (counted_turn(call, result, why) != NULL) {
		turn->has_runs = worker->has_counted = true;
		turn->stage = TURN_READY;
	}
}

static void on_renewed(struct store_call *call, int result, const char *why)
{
	struct turn *turn = counted_turn(call, result, why);
	struct worker *worker;

	if (turn == NULL)
		return;
	worker = &turn->kind->durable->worker;
	if (turn->kind->durable->is_stopping) {
		give_back(turn, 1, -ECANCELED);
		return;
	}
	worker->runs = htole32(le32toh(worker->runs) + 1);
	store_runs(turn, LEASE_MAX_NS);
}

/* A worker whose lease has ended while it slept must not count. */
static void count_run(struct turn *turn, uint64_t now_ns)
{
	uint64_t lease_ns = turn->kind->settings.lease_ns;

	turn->until_ns = now_ns + lease_ns + MARGIN_NS;
	start_check(turn, (struct store_call){ .verb = STORE_EXTEND,
					       .for_ns = with_margins(lease_ns),
					       .receipts = &turn->receipt,
					       .receipt_count = 1,
					       .done = on_renewed });
}

static void line_up(struct turn *turn)
{
	struct worker *worker = &turn->kind->durable->worker;

	if (turn != worker->suspect) {
		turn->stage = TURN_READY;
		TAILQ_INSERT_TAIL(&worker->ready, turn, link);
		return;
	}
	worker->runs = 0;
	worker->has_counted = false;
	start_check(turn, (struct store_call){ .verb = STORE_GET,
					       .queue = STORE_ANSWERS,
					       .key = turn_runs_key(turn),
					       .each = on_runs,
					       .done = judge });
}

static void on_waits(struct store_call *call, const struct store_item *item)
{
	struct turn *turn = STORE_OF(call, struct turn, check);

	turn->has_waits = item->value_length == sizeof(turn->waits);
	if (turn->has_waits)
		memcpy(&turn->waits, item->value, sizeof(turn->waits));
	turn->waits = le16toh(turn->waits);
}

static void on_waits_read(struct store_call *call, int result, const char *why)
{
	struct turn *turn = counted_turn(call, result, why);

	if (turn == NULL)
		return;
	turn->public.tries = 1 + losses_of(turn) + retries_of(turn);
	line_up(turn);
}

static void admit(struct turn *turn)
{
	if (recent_retries(turn) < PETAL_ENDS_KEPT)
		line_up(turn);
	else
		start_check(turn,
			    (struct store_call){ .verb = STORE_GET,
						 .queue = STORE_ANSWERS,
						 .key = turn_waits_key(turn),
						 .each = on_waits,
						 .done = on_waits_read });
}

static void on_nothing(struct store_call *call, const struct store_item *item)
{
	(void)call;
	(void)item;
}

/* An answer under the message's id shows that an earlier copy has had its turn. */
static void on_check(struct store_call *call, int result, const char *why)
{
	struct turn *turn = STORE_OF(call, struct turn, check);

	turn->kind->durable->is_due = true;
	if (result == 0 && is_crowded(&turn->kind->durable->worker)) {
		give_back(turn, backoff_ns(turn), -ECANCELED);
	} else if (result == 0) {
		admit(turn);
	} else if (result > 0) {
		finish(turn);
	} else {
		durable_fail(turn->kind->durable, 0, "cannot check an id: %s",
			     why);
		give_back(turn, backoff_ns(turn), -ECANCELED);
	}
}

static void begin(struct turn *turn)
{
	struct petal_durable *durable = turn->kind->durable;

	if (!turn->has_entry)
		mark_again(turn->kind);
	turn->public.tries = 1 + losses_of(turn) + retries_of(turn);
	if (is_suspect(turn)) {
		/* More suspects are likely to follow, so the next takes get one message each. */
		turn->kind->cost_ns = 2 * TAKE_NS;
		if (durable->worker.suspect != NULL) {
			give_back(turn, 1, -ECANCELED);
			return;
		}
		durable->worker.suspect = turn;
		durable->worker.suspect_ns = turn->until_ns;
	}
	if (!turn->message.has_id) {
		admit(turn);
		return;
	}
	start_check(turn, (struct store_call){ .verb = STORE_GET,
					       .queue = STORE_ANSWERS,
					       .key = turn->message.token,
					       .each = on_nothing,
					       .done = on_check });
}

/*
 * Leaves a message to a newer worker. A quick old one could win each race for it, so it takes
 * nothing for a moment. If no other worker wants the message, it comes back, and then waits.
 */
static void pass_on(struct turn *turn)
{
	uint64_t now_ns = petal_clock_now_ns();
	struct kind *kind = turn->kind;

	if (turn->taken.ends.last[0].reason == -EPROTO ||
	    (now_ns >= kind->pause_ns && now_ns < kind->pause_ns + PAUSE_NS)) {
		give_back(turn, backoff_ns(turn), -ECANCELED);
		return;
	}
	if (now_ns >= kind->pause_ns)
		kind->pause_ns = now_ns + ABSTAIN_NS;
	give_back(turn, 1, -EPROTO);
}

static void on_message(struct store_call *call, const struct store_item *item)
{
	struct kind *kind = STORE_OF(call, struct kind, take);
	struct turn *turn = kind->durable->is_closing ? NULL
						      : turn_make(kind, item);

	if (turn == NULL)
		return;
	if (kind->taken_ns == 0)
		kind->taken_ns = petal_clock_now_ns();
	turn->until_ns = kind->taken_ns + kind->settings.lease_ns + MARGIN_NS;
	TAILQ_INSERT_TAIL(&kind->durable->worker.held, turn, held);
	kind->held++;
	if (kind->durable->worker.busy_ns - kind->busy_ns > MARGIN_NS / 2)
		extend(turn, petal_clock_now_ns(), kind->settings.lease_ns);
	switch (turn_open(turn)) {
	case TURN_NEEDS_HANDLER:
		begin(turn);
		break;
	case TURN_NEEDS_COMMIT:
		finish(turn);
		break;
	case TURN_NEEDS_OTHER:
		pass_on(turn);
		break;
	}
}

static void on_take(struct store_call *call, int result, const char *why)
{
	struct kind *kind = STORE_OF(call, struct kind, take);
	struct petal_durable *durable = kind->durable;

	kind->is_taking = false;
	durable->is_due = true;
	if (result == 0)
		mark_again(kind);
	if (result >= 0)
		return;
	durable_fail(durable, 0, "cannot serve the kind '%s': %s", kind->name,
		     why);
	kind->pause_ns = petal_clock_now_ns() + PAUSE_NS;
	if (!is_passing(result))
		durable->failure = result;
}

static void on_mark(struct store_call *call, int result, const char *why)
{
	struct kind *kind = STORE_OF(call, struct kind, mark);

	(void)why;
	kind->is_marking = false;
	if (result < 0)
		mark_again(kind);
	kind->durable->is_due |= kind->mark_ns != PETAL_CLOCK_NEVER;
}

/* Tells callers that the kind is no typing error. */
static void mark(struct kind *kind)
{
	kind->served = (struct store_output){
		.queue = STORE_ANSWERS,
		.effect = STORE_SET,
		.bytes = "",
		.key = durable_served_key(kind->name),
	};
	kind->mark = (struct store_call){
		.verb = STORE_COMMIT,
		.deadline_ns = PETAL_CLOCK_NEVER,
		.outputs = &kind->served,
		.output_count = 1,
		.done = on_mark,
	};
	kind->mark_ns = PETAL_CLOCK_NEVER;
	kind->is_marking = true;
	durable_start(kind->durable, &kind->mark);
}

static void take(struct kind *kind)
{
	uint64_t most = sooner(TAKE_NS / (kind->cost_ns + 1) + 1,
			       kind->settings.in_flight - kind->held);

	kind->take = (struct store_call){
		.verb = STORE_TAKE,
		.queue = kind->name,
		.most = (uint32_t)sooner(most, STORE_RECEIPTS_MAX),
		.for_ns = with_margins(kind->settings.lease_ns),
		.deadline_ns = PETAL_CLOCK_NEVER,
		.each = on_message,
		.done = on_take,
	};
	kind->is_taking = true;
	kind->taken_ns = 0;
	kind->busy_ns = kind->durable->worker.busy_ns;
	durable_start(kind->durable, &kind->take);
}

/* Returns when the next take or mark may begin. */
static uint64_t take_more(struct petal_durable *durable, uint64_t now_ns)
{
	uint64_t next_ns = PETAL_CLOCK_NEVER;

	for (struct kind *kind = durable->worker.kinds; kind != NULL;
	     kind = kind->next) {
		if (!kind->is_taking && kind->held < kind->settings.in_flight) {
			if (now_ns >= kind->pause_ns)
				take(kind);
			else
				next_ns = sooner(next_ns, kind->pause_ns);
		}
		if (kind->is_marking)
			continue;
		if (now_ns >= kind->mark_ns)
			mark(kind);
		next_ns = sooner(next_ns, kind->mark_ns);
	}
	return next_ns;
}

/* Leaves all messages whose turns have not begun to other workers. */
static void give_way(struct petal_durable *durable)
{
	struct worker *worker = &durable->worker;

	for (struct kind *kind = worker->kinds; kind != NULL;
	     kind = kind->next) {
		if (kind->is_taking)
			durable_cancel(durable, &kind->take);
	}
	for (struct turn *turn = TAILQ_FIRST(&worker->ready), *next;
	     turn != NULL; turn = next) {
		next = TAILQ_NEXT(turn, link);
		give_back(turn, 1, -ECANCELED);
	}
	TAILQ_INIT(&worker->ready);
}

/* Whether the worker neither gets nor returns messages. */
static bool is_settled(const struct worker *worker)
{
	for (const struct kind *kind = worker->kinds; kind != NULL;
	     kind = kind->next) {
		if (kind->is_taking)
			return false;
	}
	return worker->releases == 0;
}

bool worker_is_idle(const struct worker *worker)
{
	return TAILQ_EMPTY(&worker->held) && is_settled(worker);
}

bool worker_has_left(const struct worker *worker)
{
	const struct turn *turn;

	TAILQ_FOREACH(turn, &worker->held, held)
	{
		if (turn->stage != TURN_RUNNING)
			return false;
	}
	return is_settled(worker);
}

uint64_t worker_running_ns(const struct worker *worker)
{
	const struct turn *turn;
	uint64_t last_ns = 0;

	TAILQ_FOREACH(turn, &worker->held, held)
	{
		if (turn->stage == TURN_RUNNING && turn->until_ns > last_ns)
			last_ns = turn->until_ns;
	}
	return last_ns;
}

/* Handlers. */

/*
 * Tells the supervisor when the worker counts as hung: after the lease of the handler that has the
 * thread, or else after the first lease of an unfinished turn. Returns when to show the next.
 */
static uint64_t show_lease(const struct worker *worker, uint64_t now_ns)
{
	uint64_t due_ns = PETAL_CLOCK_NEVER;
	const struct turn *turn;

	if (worker->watch == NULL)
		return due_ns;
	if (worker->is_in_handler) {
		due_ns = worker->current->until_ns;
	} else {
		TAILQ_FOREACH(turn, &worker->held, held)
		{
			if (turn->stage == TURN_RUNNING &&
			    turn->until_ns > now_ns)
				due_ns = sooner(due_ns, turn->until_ns);
		}
	}
	petal_store(&worker->watch->due_ns,
		    due_ns == PETAL_CLOCK_NEVER ? 0 : due_ns, PETAL_RELAXED);
	return due_ns;
}

static bool is_draining(const struct worker *worker)
{
	return worker->watch != NULL && petal_load(&worker->watch->is_draining,
						   PETAL_SEQ_CST(DRAIN)) != 0;
}

static void show_work(const struct worker *worker)
{
	if (worker->watch != NULL)
		petal_store(&worker->watch->is_busy,
			    is_draining(worker) ? !worker_is_idle(worker)
						: !TAILQ_EMPTY(&worker->held),
			    PETAL_SEQ_CST(DRAIN));
}

/* The turns that are ready may have to wait for that handler, so their leases are renewed, too. */
static void renew(struct turn *first, uint64_t now_ns)
{
	struct petal_durable *durable = first->kind->durable;
	struct turn *turn;

	extend(first, now_ns, first->kind->settings.lease_ns);
	TAILQ_FOREACH(turn, &durable->worker.ready, link)
	{
		if (is_short(turn, now_ns))
			extend(turn, now_ns, turn->kind->settings.lease_ns);
	}
	durable_poll(durable, 0);
}

/* Returns the time after the handler. */
static uint64_t run(struct turn *turn, uint64_t now_ns)
{
	struct kind *kind = turn->kind;
	struct worker *worker = &kind->durable->worker;
	uint64_t end_ns;
	int result;

	turn->stage = TURN_RUNNING;
	if (is_short(turn, now_ns))
		renew(turn, now_ns);
	worker->current = turn;
	worker->is_in_handler = true;
	show_lease(worker, now_ns);
	result = turn_run(turn);
	if (result != PETAL_TURN_LATER)
		petal_turn_finish(&turn->public, result);
	worker->is_in_handler = false;
	end_ns = petal_clock_now_ns();
	worker->busy_ns += end_ns - now_ns;
	kind->cost_ns = (7 * kind->cost_ns + (end_ns - now_ns)) / 8;
	return end_ns;
}

static bool takes_turns(const struct petal_durable *durable)
{
	return !durable->is_stopping && durable->failure == 0 &&
	       !is_draining(&durable->worker);
}

/* The next handler may be slow, too, so changes of leases have to leave before it begins. */
static void return_stale(struct petal_durable *durable, uint64_t now_ns)
{
	struct worker *worker = &durable->worker;

	for (struct turn *turn = TAILQ_FIRST(&worker->ready), *next;
	     turn != NULL; turn = next) {
		next = TAILQ_NEXT(turn, link);
		if (now_ns <= renewal_ns(turn))
			continue;
		TAILQ_REMOVE(&worker->ready, turn, link);
		give_back(turn, 1, -ECANCELED);
	}
	/* The others wait for the store, and cannot go back. */
	if (now_ns >= worker->keep_ns)
		keep_leases(worker, now_ns);
	while (worker->is_urgent && !TAILQ_EMPTY(&worker->ready)) {
		worker->is_urgent = false;
		durable_poll(durable, 0);
	}
}

static uint64_t run_ready(struct petal_durable *durable, uint64_t now_ns)
{
	struct worker *worker = &durable->worker;
	uint64_t flush_ns = now_ns + FLUSH_NS;
	struct turn *turn;

	return_stale(durable, now_ns);
	while (takes_turns(durable) && worker->suspect == NULL &&
	       (turn = TAILQ_FIRST(&worker->ready)) != NULL) {
		TAILQ_REMOVE(&worker->ready, turn, link);
		now_ns = run(turn, now_ns);
		if (now_ns < flush_ns || TAILQ_EMPTY(&worker->ready))
			continue;
		commit_finished(worker);
		durable_poll(durable, 0);
		return_stale(durable, now_ns);
		flush_ns = now_ns + FLUSH_NS;
	}
	return now_ns;
}

static uint64_t run_suspect(struct petal_durable *durable, uint64_t now_ns)
{
	struct worker *worker = &durable->worker;
	struct turn *turn = worker->suspect;

	/* Another worker may have the message by now. */
	if (turn != NULL && turn->stage == TURN_RUNNING &&
	    now_ns >= turn->until_ns)
		worker->suspect = NULL;
	if (turn == NULL || turn->stage != TURN_READY)
		return now_ns;
	if (!takes_turns(durable)) {
		give_back(turn, 1, -ECANCELED);
		return now_ns;
	}
	if (!is_settled(worker) || (now_ns < worker->suspect_ns &&
				    (TAILQ_FIRST(&worker->held) != turn ||
				     TAILQ_NEXT(turn, held) != NULL)))
		return now_ns;
	if (!worker->has_counted) {
		count_run(turn, now_ns);
		return now_ns;
	}
	/* Its extension has to leave before the handler begins. */
	if (durable->is_unsent)
		durable_poll(durable, 0);
	return run(turn, now_ns);
}

/* When the suspect needs attention, if nothing else happens. */
static uint64_t suspect_ns(const struct worker *worker, uint64_t now_ns)
{
	if (worker->suspect->stage == TURN_RUNNING)
		return worker->suspect->until_ns;
	return worker->suspect_ns > now_ns ? worker->suspect_ns
					   : PETAL_CLOCK_NEVER;
}

uint64_t worker_step(struct petal_durable *durable)
{
	struct worker *worker = &durable->worker;
	uint64_t now_ns, next_ns;

	if (worker->kinds == NULL)
		return PETAL_CLOCK_NEVER;
	show_work(worker);
	now_ns = run_ready(durable, petal_clock_now_ns());
	if (now_ns >= worker->keep_ns)
		keep_leases(worker, now_ns);
	if (worker->suspect != NULL || !takes_turns(durable))
		give_way(durable);
	now_ns = run_suspect(durable, now_ns);
	commit_finished(worker);
	show_work(worker);
	next_ns = show_lease(worker, now_ns);
	if (worker->suspect != NULL)
		next_ns = sooner(next_ns, suspect_ns(worker, now_ns));
	else if (takes_turns(durable))
		next_ns = sooner(next_ns, take_more(durable, now_ns));
	return sooner(next_ns, worker->keep_ns);
}

int petal_turn_extend(struct petal_turn *turn, uint64_t for_ns)
{
	struct turn *own = turn_of(turn);
	struct petal_durable *durable = own->kind->durable;
	uint64_t now_ns = petal_clock_now_ns();
	int err = 0;

	own->is_late |= now_ns > own->until_ns + MARGIN_NS;
	if (!own->is_late)
		err = extend(own, now_ns,
			     sooner(for_ns + (for_ns == 0), LEASE_MAX_NS));
	if (err < 0)
		return err;
	show_lease(&durable->worker, now_ns);
	/* The handler keeps the thread, so the other messages must not wait for it. */
	if (durable->worker.is_in_handler) {
		give_way(durable);
		commit_finished(&durable->worker);
		durable_poll(durable, 0);
		give_way(durable);
	}
	durable_poll(durable, 0);
	if (durable->is_due)
		durable->store->operations->alarm(durable->store, 0);
	return own->is_late ? -ESTALE : 0;
}

/* Kinds. */

int petal_durable_add(struct petal_durable *durable,
		      const struct petal_kind *kind)
{
	struct kind **end = &durable->worker.kinds, *own;
	const char *fault;

	if (kind->size < sizeof(*kind) || kind->name == NULL ||
	    kind->handle == NULL)
		return durable_fail(durable, -EINVAL,
				    "a kind needs its size, name and handler");
	fault = durable_kind_fault(kind->name);
	if (kind->state_bytes >= DURABLE_LENGTH_MAX)
		fault = "a state of less than 16 MiB";
	if (kind->lease_ns != 0 &&
	    (kind->lease_ns < LEASE_MIN_NS || kind->lease_ns > LEASE_MAX_NS))
		fault = "a lease of 10 ms to 14 days";
	if (kind->tries >= UINT16_MAX)
		fault = "fewer than 65,535 tries";
	if (fault != NULL)
		return durable_fail(durable, -EINVAL,
				    "cannot serve '%.255s', expected %s",
				    kind->name, fault);
	for (; *end != NULL; end = &(*end)->next) {
		if (strcmp((*end)->name, kind->name) == 0)
			return durable_fail(durable, -EEXIST,
					    "the handle serves '%s' already",
					    kind->name);
	}
	own = malloc(sizeof(*own));
	if (own == NULL)
		return durable_fail(durable, -ENOMEM, DURABLE_NO_MEMORY);
	*own = (struct kind){ .settings = *kind,
			      .durable = durable,
			      .cost_ns = TAKE_NS };
	own->settings.name = strcpy(own->name, kind->name);
	if (kind->lease_ns == 0)
		own->settings.lease_ns = STORE_LEASE_NS;
	if (kind->tries == 0)
		own->settings.tries = TRIES;
	if (kind->in_flight == 0)
		own->settings.in_flight = IN_FLIGHT;
	/* A simulated process has no supervisor. */
	if (durable->worker.kinds == NULL && petal_durable_fd(durable) >= 0)
		durable->worker.watch = durable_watch_open();
	*end = own;
	durable->is_due = true;
	return 0;
}

void worker_init(struct worker *worker)
{
	TAILQ_INIT(&worker->held);
	TAILQ_INIT(&worker->ready);
	TAILQ_INIT(&worker->finished);
	worker->keep_ns = PETAL_CLOCK_NEVER;
}

void worker_fini(struct worker *worker)
{
	for (struct turn *turn = TAILQ_FIRST(&worker->held), *next;
	     turn != NULL; turn = next) {
		next = TAILQ_NEXT(turn, held);
		turn_free(turn);
	}
	for (struct kind *kind; (kind = worker->kinds) != NULL; free(kind))
		worker->kinds = kind->next;
	durable_watch_close(worker->watch);
}
