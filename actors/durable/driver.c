/* SPDX-License-Identifier: Apache-2.0 */
/* Passes events to a turn's course, and carries out what that decides. */
#include <unistd.h>

#include "actors/durable/worker.h"
#include "actors/durable/workflow.h"
#include "shm/invariant.h"

/* A turn of this age tells operators which worker has it. */
#define LONG_TURN_NS PETAL_S(1)

/* A renewal, a release, or the write of a record. */
struct change {
	struct store_call call;
	struct turn *turn;
	enum course_stage stage; /* that awaits the answer; COURSE_GONE: none */
	struct store_output outputs
		[2]; /* the record, and the method for which the actor waits */
	uint8_t record[];
};

static struct worker *worker_of(const struct turn *turn)
{
	return &turn->kind->durable->worker;
}

/* Lists. */

static void unlist(struct turn *turn)
{
	if (turn->list == NULL)
		return;
	turn->kind->ready -= turn->list == &worker_of(turn)->ready;
	TAILQ_REMOVE(turn->list, turn, link);
	turn->list = NULL;
}

/* A run stays together, so that it can share a commit. */
static void list(struct turn *turn, struct turns *turns)
{
	turn->kind->ready += turns == &worker_of(turn)->ready;
	turn->list = turns;
	if (turn->prior != NULL)
		TAILQ_INSERT_HEAD(turns, turn, link);
	else
		TAILQ_INSERT_TAIL(turns, turn, link);
}

void driver_let_go(struct turn *turn)
{
	if (turn->course.stage == COURSE_GONE && turn->calls == 0 &&
	    turn->owner == TURN_WITH_WORKER && turn->list == NULL)
		list(turn, &worker_of(turn)->gone);
}

void driver_sweep(struct worker *worker)
{
	for (struct turn *turn = TAILQ_FIRST(&worker->gone), *next;
	     turn != NULL; turn = next) {
		next = TAILQ_NEXT(turn, link);
		TAILQ_REMOVE(&worker->held, turn, held);
		turn_free(turn);
	}
	TAILQ_INIT(&worker->gone);
}

/* Calls. */

static void answer(struct turn *turn, enum course_stage stage, int result,
		   const char *why)
{
	struct petal_durable *durable = turn->kind->durable;

	durable->is_due = true;
	turn->calls--;
	if (stage == turn->course.stage && stage != COURSE_GONE) {
		if (result < 0 && result != -ESTALE && !durable->is_closing)
			durable_fail(durable, 0,
				     "cannot check or count a message: %s",
				     why);
		driver_feed(turn, COURSE_ANSWERED, result,
			    durable_now_ns(turn->kind->durable));
	}
	driver_let_go(turn);
}

static void on_change(struct store_call *call, int result, const char *why)
{
	struct change *change = STORE_OF(call, struct change, call);
	struct turn *turn = change->turn;

	/* A full budget must not stop the message. */
	if ((result == -ENOBUFS || result == -EDQUOT) &&
	    call->verb == STORE_COMMIT && !turn->kind->durable->is_closing &&
	    change->outputs[0].expires_ns > STORE_BRIEF_NS) {
		change->outputs[0].expires_ns = STORE_BRIEF_NS;
		call->output_count = 1;
		durable_start(turn->kind->durable, call);
		return;
	}
	worker_of(turn)->changes -= call->verb != STORE_EXTEND;
	if (call->verb == STORE_EXTEND && result == -ESTALE)
		driver_feed(turn, COURSE_REVOKED, 0,
			    durable_now_ns(turn->kind->durable));
	if (change->stage == COURSE_RECORDING && result == 0 &&
	    call->splits != turn->splits)
		result = COURSE_AFTER_SPLIT;
	answer(turn, change->stage, result, why);
	free(change);
}

/* A call that comes after the end of the lease could only do harm. NULL: there is no memory. */
static struct change *change_make(struct turn *turn, enum store_verb verb,
				  uint64_t now_ns)
{
	struct change *change =
		malloc(sizeof(*change) +
		       (verb == STORE_COMMIT ? DURABLE_TRIES_BYTES_MAX : 0));

	if (change == NULL)
		return NULL;
	*change = (struct change){
		.call = {
			.verb = verb,
			.deadline_ns = now_ns + course_lease_ns(turn->course.kind),
			.home = verb == STORE_COMMIT ? turn->taken.key : 0,
			.done = on_change,
		},
		.turn = turn,
		.stage = COURSE_GONE,
	};
	turn->calls++;
	worker_of(turn)->changes += verb != STORE_EXTEND;
	return change;
}

/* Without memory, the lease ends by itself. */
static bool change_lease(struct turn *turn, enum store_verb verb,
			 uint64_t for_ns, enum course_stage stage,
			 uint64_t now_ns)
{
	struct change *change = change_make(turn, verb, now_ns);

	if (change == NULL)
		return false;
	change->stage = stage;
	change->call.for_ns = for_ns;
	change->call.receipts = &turn->receipt;
	change->call.receipt_count = 1;
	/* The ring may keep a lease through a long failover, and should then get the message. */
	if (verb == STORE_RELEASE) {
		change->call.reason = turn->course.release;
		change->call.deadline_ns = PETAL_CLOCK_NEVER;
	}
	worker_start(turn->kind->durable, &change->call);
	return true;
}

/* The program may still be writing the text of a turn that it has. */
static const char *error_of(const struct turn *turn)
{
	switch (turn->course.reason) {
	case DURABLE_WAIT_TIMEOUT:
		return "the turn has exceeded its timeout";
	case DURABLE_WAIT_DEATH:
		return "its worker died, or was cut off";
	case DURABLE_WAIT_ROOM:
		return "there is no room for the results";
	case DURABLE_WAIT_ERROR:
	case DURABLE_WAIT_METHOD:
	case DURABLE_WAIT_VERSION:
	case DURABLE_WAIT_KIND:
		if (turn->owner == TURN_WITH_WORKER && turn->text != NULL)
			return turn->text;
		return turn->last_error;
	default:
		return turn->last_error;
	}
}

__attribute__((cold, noinline)) static bool note(struct turn *turn,
						 uint64_t now_ns)
{
	struct change *change = change_make(turn, STORE_COMMIT, now_ns);
	const struct course *course = &turn->course;
	uint64_t today_ns = durable_today_ns(turn->kind->durable);
	char host[DURABLE_TRIES_HOST_MAX + 1] = "";
	bool is_awaited = course->stage == COURSE_RECORDING ||
			  course->stage == COURSE_NOTING;
	const char *lacked =
		course->reason == DURABLE_WAIT_METHOD    ? turn->public.method
		: course->reason == DURABLE_WAIT_VERSION ? DURABLE_NEWER_VERSION
							 : NULL;

	if (change == NULL)
		return !is_awaited;
	gethostname(host, sizeof(host) - 1);
	if (turn->since_ns == 0)
		turn->since_ns = today_ns;
	turn->has_record = true;
	change->stage = is_awaited ? course->stage : COURSE_GONE;
	change->outputs[0] = (struct store_output){
		.queue = STORE_ANSWERS,
		.effect = STORE_SET,
		.length = durable_tries_write(
			&(struct durable_tries){
				.tally = course->tally,
				.reason = course->reason,
				.count = course_count(course),
				.limit = course->kind->tries == PETAL_KIND_TRIES
						 ? 0
						 : course->kind->tries,
				.pid = (uint32_t)getpid(),
				.index = turn->taken.index,
				.lsn = turn->taken.lsn,
				.key = turn->taken.key,
				.since_ns = turn->since_ns,
				.next_ns = today_ns + course->pause_ns,
				.host = host,
				.actor = turn->message.to,
				.method = turn->public.method != NULL
						  ? turn->public.method
						  : turn->message.method,
				.error = error_of(turn),
			},
			change->record),
		.bytes = change->record,
		.key = turn_record_key(turn),
		.expires_ns = COURSE_LEASE_MAX_NS,
	};
	change->call.outputs = change->outputs;
	change->call.output_count = 1;
	if (lacked != NULL && course->tally.passes > 0 &&
	    turn->public.actor != NULL)
		change->outputs[change->call.output_count++] =
			(struct store_output){
				.queue = STORE_ANSWERS,
				.effect = STORE_SET,
				.length = (uint32_t)strlen(lacked),
				.bytes = lacked,
				.key = durable_waiting_key(turn->public.actor),
				.expires_ns =
					STORE_BRIEF_NS +
					(course->pause_ns < STORE_BRIEF_NS / 2
						 ? 0
						 : course->pause_ns),
			};
	worker_start(turn->kind->durable, &change->call);
	return true;
}

/* The ring knows only the processes of its primary's host. No rule reads this value. */
static void show_worker(struct turn *turn, uint64_t now_ns)
{
	char host[DURABLE_TRIES_HOST_MAX + 1] = "";
	struct change *change;

	if (turn->course.stage != COURSE_RUNNING ||
	    now_ns < turn->begin_ns + LONG_TURN_NS || now_ns < turn->show_ns ||
	    (change = change_make(turn, STORE_COMMIT, now_ns)) == NULL)
		return;
	turn->show_ns = now_ns + STORE_BRIEF_NS / 2;
	gethostname(host, sizeof(host) - 1);
	change->outputs[0] = (struct store_output){
		.queue = STORE_ANSWERS,
		.effect = STORE_SET,
		.length = (uint32_t)sprintf((char *)change->record, "%10d %s",
					    (int)getpid(), host),
		.bytes = change->record,
		.key = durable_worker_key(turn_record_key(turn),
					  turn->taken.redelivered + 1),
		.expires_ns = STORE_BRIEF_NS,
	};
	change->call.outputs = change->outputs;
	change->call.output_count = 1;
	worker_start(turn->kind->durable, &change->call);
}

static void on_record(struct store_call *call, const struct store_item *item)
{
	struct turn *turn = STORE_OF(call, struct turn, check);
	struct durable_tries tries;

	durable_tries_read(call->key, item->value, item->value_length, &tries);
	turn->has_record = true;
	turn->course.tally = tries.tally;
	turn->course.reason = tries.reason;
	turn->since_ns = tries.since_ns;
	if (tries.error[0] != 0)
		turn->last_error = strdup(tries.error);
}

static void on_id(struct store_call *call, const struct store_item *item)
{
	turn_check_id(STORE_OF(call, struct turn, check), item);
}

static void on_claim(struct store_call *call, const struct store_item *item)
{
	turn_check_claim(STORE_OF(call, struct turn, check), item);
}

static void on_page(struct store_call *call, const struct store_item *item)
{
	struct turn *turn = STORE_OF(call, struct turn, check);

	/* The key shows on_read() that the turn has the page. */
	if (journal_add_page(&turn->workflow->journal, item->value,
			     item->value_length))
		call->key = 0;
}

static void on_read(struct store_call *call, int result, const char *why)
{
	struct turn *turn = STORE_OF(call, struct turn, check);

	if (call->each == on_page && result >= 0 && call->key != 0) {
		/* An earlier turn of the same run may have yet to store it. */
		result = turn->value != turn->stored ? -EAGAIN : 0;
		why = "a page of the workflow's journal is missing";
		turn_spoil(turn, 0, "%s", why);
	}
	/* A stage that awaits a read is left only by its answer, or for COURSE_GONE or a note. */
	answer(turn,
	       turn->course.stage == COURSE_NOTING ? COURSE_GONE
						   : turn->course.stage,
	       result, why);
}

__attribute__((noinline)) static void
get(struct turn *turn, uint64_t key,
    void (*each)(struct store_call *, const struct store_item *))
{
	const bool is_of_kind = turn->course.stage == COURSE_READING_REJECTION;
	uint64_t deadline_ns = PETAL_CLOCK_NEVER;

	/* A read from a closed shard must not keep its place in in_flight for ever. */
	if (turn->kind->durable->store->splits > 0)
		deadline_ns =
			durable_now_ns(turn->kind->durable) + STORE_LEASE_NS;
	turn->check =
		(struct store_call){ .verb = STORE_GET,
				     .queue = each == on_page ? turn->kind->name
							      : STORE_ANSWERS,
				     .key = key,
				     .home = each == on_page ? 0
					     : is_of_kind    ? key
							     : turn->taken.key,
				     .deadline_ns = deadline_ns,
				     .each = each,
				     .done = on_read };
	turn->calls++;
	durable_start(turn->kind->durable, &turn->check);
}

/* Outputs. */

static void explain_last_try(struct turn *turn)
{
	const struct course *course = &turn->course;
	uint32_t count = course_count(course);
	const char *tries = count == 1 ? "try" : "tries";

	if (course->reason == DURABLE_WAIT_STOP && course->is_spent)
		turn_spoil(turn, 0,
			   "its worker was closed during its only try");
	else if (course->reason == DURABLE_WAIT_TIMEOUT)
		turn_spoil(turn, 0, "it has exceeded its timeout, after %u %s",
			   count, tries);
	else if (course->reason == DURABLE_WAIT_ERROR && !turn->is_failed)
		turn_spoil(turn, 0, "the handler has not finished it in %u %s",
			   count, tries);
	else if (course->reason != DURABLE_WAIT_ERROR && count == 1)
		turn_spoil(turn, 0, "its worker died, or was cut off");
	else if (course->reason != DURABLE_WAIT_ERROR)
		turn_spoil(turn, 0, "%u workers died of it", count);
}

static bool seal(struct turn *turn, uint64_t now_ns)
{
	if (turn->course.error == -EOWNERDEAD)
		explain_last_try(turn);
	if (!turn_seal(turn, turn->course.error))
		return false;
	if (commits_are_crowded(turn, now_ns))
		turn_hurry(turn);
	return true;
}

/* Runs. */

static bool has_value(const struct turn *turn)
{
	return turn->prior == NULL || turn->value != turn->stored;
}

static void unblock(struct turn *next, uint64_t now_ns)
{
	if (next == NULL || has_value(next))
		return;
	if (turn_inherit(next, next->prior))
		driver_feed(next, COURSE_UNBLOCKED, 0, now_ns);
	else
		driver_feed(next, COURSE_RECALLED, 1, now_ns);
}

/* The last turn of a run speaks for its actor, which may only wait for a shard: see worker.h. */
static void count_storing(struct turn *turn)
{
	const enum course_stage stage = turn->course.stage;

	if (turn->kind->durable->store->splits == 0)
		return;
	turn->kind->storing -= turn->is_storing;
	turn->is_storing = turn->next == NULL && turn->postponements == 0 &&
			   (stage == COURSE_COMMITTING ||
			    (stage == COURSE_FINISHED && turn->prior != NULL));
	turn->kind->storing += turn->is_storing;
}

static void leave_run(struct turn *turn, bool is_committed, uint64_t now_ns)
{
	struct turn *next = turn->next;

	if (turn->prior != NULL) {
		turn->prior->next = NULL;
		count_storing(turn->prior);
	} else {
		turn->kind->held--;
	}
	turn->prior = turn->next = NULL;
	if (next == NULL)
		return;
	next->prior = NULL;
	turn->kind->held++;
	if (!is_committed)
		driver_feed(next, COURSE_RECALLED, 1, now_ns);
	else if (next->course.stage == COURSE_FINISHED)
		list(next, &worker_of(turn)->finished);
}

/* Stages. */

static void leave_stage(struct turn *turn, enum course_stage stage)
{
	struct worker *worker = worker_of(turn);

	unlist(turn);
	count_storing(turn);
	if (worker->first == turn)
		worker->first = NULL;
	if (stage == COURSE_RUNNING && --worker->running == 0)
		petal_add(&worker->process->busy, UINT32_MAX, PETAL_RELAXED);
	if (worker->suspect == turn && turn->course.stage > COURSE_RUNNING)
		process_dismiss_suspect(worker);
}

/* Returns false if there is no memory. */
static bool enter_stage(struct turn *turn, bool is_stored, uint64_t now_ns)
{
	struct worker *worker = worker_of(turn);

	switch (turn->course.stage) {
	case COURSE_READING_ID:
		get(turn, turn->message.token, on_id);
		break;
	case COURSE_READING_CLAIM:
		get(turn, durable_claim_key(turn->message.token), on_claim);
		break;
	case COURSE_READING_TRIES:
		get(turn, turn_record_key(turn), on_record);
		break;
	case COURSE_READING_JOURNAL:
		get(turn, workflow_page_key(turn), on_page);
		break;
	case COURSE_READING_REJECTION:
		get(turn,
		    durable_rejected_key(turn->public.actor,
					 turn->public.method),
		    on_nothing);
		break;
	case COURSE_READY:
		list(turn, &worker->ready);
		break;
	case COURSE_CONFIRMING:
		worker->first = turn;
		turn->splits = (uint8_t)turn->kind->durable->store->splits;
		return change_lease(turn, STORE_EXTEND,
				    course_lease_ns(turn->course.kind),
				    COURSE_CONFIRMING, now_ns);
	case COURSE_ISOLATING:
	case COURSE_RECORDING:
	case COURSE_STARTING:
		worker->first = turn;
		break;
	case COURSE_RUNNING:
		PETAL_INVARIANT("turn.one_at_a_time", has_value(turn));
		if (worker->running++ == 0)
			petal_add(&worker->process->busy, 1, PETAL_RELAXED);
		break;
	case COURSE_FINISHED:
		if (turn->prior == NULL)
			list(turn, &worker->finished);
		unblock(turn->next, now_ns);
		break;
	case COURSE_POSTPONED:
		turn->kind->postponed += turn->postponements++ == 0;
		break;
	case COURSE_GONE:
		turn->kind->postponed -= turn->postponements > 0;
		worker->live--;
		worker->abandoned += turn->owner != TURN_WITH_WORKER;
		leave_run(turn, is_stored, now_ns);
		driver_let_go(turn);
		break;
	default:
		break;
	}
	return true;
}

/* Returns false if the turn cannot go on for lack of memory. */
static bool obey(struct turn *turn, unsigned orders, uint64_t now_ns)
{
	const struct course *course = &turn->course;

	if ((orders & COURSE_RENEW) != 0) {
		change_lease(turn, STORE_EXTEND, course_lease_ns(course->kind),
			     COURSE_GONE, now_ns);
		show_worker(turn, now_ns);
	}
	if ((orders & COURSE_NOTE) != 0 && !note(turn, now_ns))
		return false;
	if ((orders & COURSE_ABSTAIN) != 0)
		takes_rest(turn->kind, now_ns);
	if ((orders & COURSE_RELEASE) != 0)
		change_lease(turn, STORE_RELEASE, course->pause_ns, COURSE_GONE,
			     now_ns);
	if ((orders & COURSE_FORFEIT) != 0)
		change_lease(turn, STORE_EXTEND, STORE_MARGIN_NS, COURSE_GONE,
			     now_ns);
	return (orders & COURSE_SEAL) == 0 || seal(turn, now_ns);
}

/* Only failures and the store's answers depend on these. */
static void describe(const struct turn *turn, struct course_scene *scene)
{
	const struct kind *kind = turn->kind;

	scene->is_stopping = worker_is_stopping(kind->durable);
	scene->is_awaited = turn_is_awaited(turn);
	scene->is_crowded = commits_are_crowded(turn, scene->now_ns);
	scene->has_abstained = kind->pause_ns != 0 &&
			       scene->now_ns >= kind->pause_ns &&
			       scene->now_ns < kind->pause_ns + COURSE_AGAIN_NS;
}

void driver_feed(struct turn *turn, enum course_event event, int64_t value,
		 uint64_t now_ns)
{
	struct worker *worker = worker_of(turn);
	enum course_stage stage = turn->course.stage;
	struct course_scene scene = { .now_ns = now_ns,
				      .is_away = worker->stand_in != NULL,
				      .is_behind = !has_value(turn) };
	unsigned orders;
	bool is_done;

	if (turn->kind->durable->is_closing)
		return;
	if (event == COURSE_ANSWERED ||
	    (value != 0 &&
	     (event == COURSE_OPENED || event == COURSE_RETURNED)))
		describe(turn, &scene);
	orders = course_step(&turn->course, event, value, &scene);
	if (turn->course.stage != stage)
		leave_stage(turn, stage);
	is_done = orders == 0 || obey(turn, orders, now_ns);
	worker->tick_ns =
		sooner(worker->tick_ns, course_next_ns(&turn->course));
	if (is_done && turn->course.stage != stage)
		is_done = enter_stage(turn, event == COURSE_COMMITTED && value,
				      now_ns);
	if (!is_done)
		driver_feed(turn, COURSE_REVOKED, 0, now_ns);
}

void driver_add(struct turn *turn, struct turn *prior, uint64_t now_ns)
{
	struct worker *worker = worker_of(turn);

	turn->course.kind = &turn->member->settings;
	turn->course.taken = &turn->taken;
	turn->course.role = turn->message.role == DURABLE_ASK ? COURSE_REQUEST
			    : turn->message.role == DURABLE_CALL ? COURSE_CALL
								 : COURSE_SEND;
	TAILQ_INSERT_TAIL(&worker->held, turn, held);
	worker->live++;
	turn->prior = prior;
	if (prior != NULL) {
		prior->next = turn;
		count_storing(prior);
	} else {
		turn->kind->held++;
	}
	driver_feed(turn, COURSE_ARRIVED, turn->message.has_id, now_ns);
}

void driver_tick(struct worker *worker, uint64_t now_ns)
{
	struct turn *turn;

	if (worker->live == 0)
		worker->tick_ns = PETAL_CLOCK_NEVER;
	if (now_ns < worker->tick_ns)
		return;
	worker->tick_ns = PETAL_CLOCK_NEVER;
	TAILQ_FOREACH(turn, &worker->held, held)
	{
		driver_feed(turn, COURSE_TICK, 0, now_ns);
	}
}
