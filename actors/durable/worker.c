/* SPDX-License-Identifier: Apache-2.0 */
/* The step of a worker, which runs the handlers. worker.h has the design. */
#include "actors/durable/worker.h"

#include "actors/durable/workflow.h"

#define IN_FLIGHT 128u
#define KINDS_MAX (STORE_QUEUES_MAX - 2)
#define LEASE_MIN_NS PETAL_MS(10)
#define FLUSH_NS PETAL_MS(1) /* so long a finished turn waits for others */
/* Between looks at the other workers of the process. */
#define LOOK_NS PETAL_MS(10)

/* The lock. */

/* The program gets half a margin to come by itself. */
static void plan_tending(struct petal_durable *durable)
{
	const struct worker *worker = &durable->worker;

	if (!TAILQ_EMPTY(&worker->finished))
		durable->store->tend_ns = 0;
	else if (worker->live == 0)
		durable->store->tend_ns = PETAL_CLOCK_NEVER;
	else
		durable->store->tend_ns = petal_clock_after_ns(
			worker->tick_ns, STORE_MARGIN_NS / 2);
}

static void lock(const struct petal_durable *durable)
{
	if (durable->store->operations->lock != NULL)
		durable->store->operations->lock(durable->store);
}

static void unlock(const struct petal_durable *durable)
{
	if (durable->store->operations->unlock != NULL)
		durable->store->operations->unlock(durable->store);
}

/* Before the program's code runs. */
static void hand_over(struct petal_durable *durable, uint64_t now_ns)
{
	process_show(durable, now_ns);
	plan_tending(durable);
	unlock(durable);
}

static void tend(struct petal_durable *durable, store_starter *start)
{
	struct worker *worker = &durable->worker;
	uint64_t now_ns = durable_now_ns(durable);

	worker->stand_in = start;
	driver_tick(worker, now_ns);
	commits_flush(worker, now_ns);
	worker->stand_in = NULL;
	plan_tending(durable);
}

/* The program's side of a turn. */

/* A late turn counts as abandoned only once it is gone, and not yet while its record is stored. */
static void take_back(struct turn *turn)
{
	struct worker *worker = &turn->kind->durable->worker;

	assert(turn->owner != TURN_WITH_WORKER);
	turn->owner = TURN_WITH_WORKER;
	if (turn->course.stage != COURSE_GONE)
		return;
	assert(worker->abandoned > 0);
	worker->abandoned--;
}

static void end_turn(struct turn *turn, int result, uint64_t now_ns)
{
	struct worker *worker = &turn->kind->durable->worker;

	take_back(turn);
	turn->kind->is_quick = now_ns < turn->begin_ns + TAKE_NS;
	if (turn->course.stage != COURSE_RUNNING) {
		driver_let_go(turn);
		return;
	}
	/* No other run can replace a recorded one, so its results leave before the next handler. */
	if (turn->course.tally.run != COURSE_RUN_ENDED)
		worker->flush_ns = 0;
	if (turn->lacks_memory && !turn->course.is_spent) {
		durable_fail(turn->kind->durable, 0, DURABLE_NO_MEMORY);
		driver_feed(turn, COURSE_REFUSED, -ENOMEM, now_ns);
		return;
	}
	if (result == PETAL_TURN_WAITS && workflow_waits(turn))
		result = 0;
	if (result == 0 && turn->is_failed)
		result = turn->cause == PETAL_CAUSE_REJECTED ? -EREMOTEIO
							     : -EINVAL;
	if (turn->workflow != NULL)
		result = workflow_end(turn, result);
	if (result > 0)
		result = turn_spoil(
			turn, -EINVAL,
			"the handler has returned %d, expected 0 or an error",
			result);
	else if (result == -ENOSYS && !turn->is_failed)
		turn_spoil(turn, 0, "no worker knows the method '%s'",
			   turn->public.method);
	else if (result < 0 && result != -EAGAIN && !turn->is_failed)
		turn_spoil(turn, 0, "%s", petal_strerror(result));
	if (result < 0)
		turn->cause = result == -ENOSYS || result == -EBADMSG
				      ? PETAL_CAUSE_UNKNOWN
			      : result == -EREMOTEIO ? PETAL_CAUSE_REJECTED
						     : PETAL_CAUSE_FAILED;
	driver_feed(turn, COURSE_RETURNED,
		    result == -EBADMSG ? -EREMOTEIO : result, now_ns);
}

void petal_turn_finish(struct petal_turn *public, int result)
{
	struct turn *turn = turn_of(public);
	struct petal_durable *durable = turn->kind->durable;
	uint64_t now_ns = durable_now_ns(durable);

	lock(durable);
	end_turn(turn, result, now_ns);
	durable->is_due = true;
	/* The program may compute before its next step. */
	if (turn->course.is_spent && !durable->is_stepping) {
		commits_flush(&durable->worker, now_ns);
		durable_poll(durable, 0);
		durable->store->operations->alarm(durable->store, 0);
	}
	process_show_finished(turn, now_ns);
	plan_tending(durable);
	unlock(durable);
}

int petal_turn_retry(struct petal_turn *public, uint64_t after_ns)
{
	struct turn *turn = turn_of(public);

	lock(turn->kind->durable);
	turn->course.pause_ns =
		sooner(after_ns + (after_ns == 0), COURSE_LEASE_MAX_NS);
	unlock(turn->kind->durable);
	return -EAGAIN;
}

int petal_turn_extend(struct petal_turn *public, uint64_t for_ns)
{
	struct turn *turn = turn_of(public);
	struct petal_durable *durable = turn->kind->durable;
	uint64_t now_ns = durable_now_ns(durable);
	bool is_running;

	lock(durable);
	driver_feed(turn, COURSE_EXTENDED,
		    (int64_t)sooner(for_ns, COURSE_LEASE_MAX_NS), now_ns);
	is_running = turn->course.stage == COURSE_RUNNING;
	if (is_running)
		turn->over_ns = turn->course.due_ns;
	if (!durable->is_stepping && durable->worker.tick_ns < durable->next_ns)
		durable->store->operations->alarm(durable->store, 0);
	durable->next_ns = sooner(durable->next_ns, durable->worker.tick_ns);
	hand_over(durable, now_ns);
	return is_running ? 0 : -ESTALE;
}

bool petal_turn_is_spared(struct petal_turn *public)
{
	const struct turn *turn = turn_of(public);

	return turn->member->settings.tries > 1 &&
	       worker_is_stopping(turn->kind->durable);
}

void petal_durable_set_hung(struct petal_durable *durable, bool is_hung)
{
	if (is_hung != (durable->worker.hung_ns != 0))
		durable->worker.hung_ns = is_hung ? durable_now_ns(durable) : 0;
	durable->is_due = true;
}

/* Tells the program of the turns that have gone while it had them. */
static void cancel_abandoned(struct petal_durable *durable, uint64_t now_ns)
{
	struct turn *turn;

	if (durable->worker.abandoned == 0)
		return;
	TAILQ_FOREACH(turn, &durable->worker.held, held)
	{
		if (turn->course.stage != COURSE_GONE ||
		    turn->owner != TURN_WITH_PROGRAM)
			continue;
		turn->owner = TURN_CANCELLED;
		if (turn->member->settings.cancel == NULL)
			continue;
		if (turn->over_ns < now_ns)
			turn->over_ns = now_ns;
		hand_over(durable, now_ns);
		turn->member->settings.cancel(&turn->public);
		lock(durable);
	}
}

/* Handlers. */

/* A slow kind could win each race of the next takes, so it rests, and then asks last. */
static void yield_to_other_kinds(struct kind *kind, uint64_t now_ns)
{
	struct kind **at = &kind->durable->worker.kinds;

	if ((*at)->next == NULL)
		return;
	takes_rest(kind, now_ns);
	while (*at != kind)
		at = &(*at)->next;
	for (*at = kind->next; *at != NULL;)
		at = &(*at)->next;
	*at = kind;
	kind->next = NULL;
}

/* Returns the time after the handler. */
static uint64_t run(struct turn *turn, uint64_t now_ns)
{
	struct kind *kind = turn->kind;
	struct petal_durable *durable = kind->durable;
	struct worker *worker = &durable->worker;
	uint64_t end_ns;
	int result;

	driver_feed(turn, COURSE_BEGUN, 0, now_ns);
	turn->owner = TURN_WITH_PROGRAM;
	turn->begin_ns = now_ns;
	turn->over_ns = turn->course.due_ns;
	worker->current = turn;
	hand_over(durable, now_ns);
	result = turn_run(turn);
	lock(durable);
	worker->current = NULL;
	end_ns = durable_now_ns(durable);
	if (result != PETAL_TURN_LATER)
		end_turn(turn, result, end_ns);
	kind->cost_ns = (7 * kind->cost_ns + (end_ns - now_ns)) / 8;
	if (end_ns - now_ns >= COURSE_WAIT_NS)
		yield_to_other_kinds(kind, end_ns);
	return end_ns;
}

/* A run is recorded only after the kind's check(), which may be slow, too. Returns as that. */
static bool is_known(struct turn *turn, uint64_t *now_ns)
{
	struct petal_durable *durable = turn->kind->durable;
	bool result;

	turn->is_checked = course_is_recorded(&turn->course);
	if (!turn->is_checked || turn->member->settings.check == NULL)
		return true;
	turn->owner = TURN_WITH_PROGRAM;
	turn->over_ns = *now_ns + turn->member->settings.timeout_ns;
	hand_over(durable, *now_ns);
	result = turn_is_known(turn);
	lock(durable);
	*now_ns = durable_now_ns(durable);
	take_back(turn);
	driver_let_go(turn);
	if (!result && !turn->is_failed)
		turn_spoil(turn, 0, "no worker knows the method '%s'",
			   turn->public.method);
	if (!result)
		turn->cause = PETAL_CAUSE_UNKNOWN;
	return result;
}

static uint64_t open_turn(struct turn *turn, uint64_t now_ns)
{
	enum course_need need = COURSE_NEEDS_COMMIT;

	turn->public.tries =
		turn->taken.redelivered == 0 ? 1 : course_try(&turn->course);
	switch (turn_open(turn)) {
	case TURN_NEEDS_HANDLER:
		if (turn->course.is_repeat)
			need = turn->is_failed ? COURSE_NEEDS_REJECTION
					       : COURSE_NEEDS_COMMIT;
		else
			need = is_known(turn, &now_ns) ? COURSE_NEEDS_HANDLER
						       : COURSE_NEEDS_METHOD;
		if (!turn->has_entry)
			takes_mark_again(turn->member);
		break;
	case TURN_NEEDS_OTHER:
		need = COURSE_NEEDS_VERSION;
		turn_spoil(turn, 0, "%s", turn->kind->durable->why);
		break;
	case TURN_NEEDS_JOURNAL:
		need = COURSE_NEEDS_JOURNAL;
		break;
	case TURN_NEEDS_COMMIT:
		break;
	}
	driver_feed(turn, COURSE_OPENED, need, now_ns);
	return now_ns;
}

/* Suspects. */

static void end_isolation(struct worker *worker, uint64_t now_ns)
{
	driver_feed(worker->suspect, COURSE_JOINED, 0, now_ns);
	process_dismiss_suspect(worker);
}

/* Claims the process for a suspect that has not begun, until one window after its start. */
static void isolate(struct turn *turn, uint64_t now_ns)
{
	struct worker *worker = &turn->kind->durable->worker;

	if (!process_claim(worker, now_ns,
			   now_ns + course_window_ns(&turn->course))) {
		driver_feed(turn, COURSE_RECALLED, COURSE_AGAIN_NS, now_ns);
		return;
	}
	worker->suspect = turn;
	/* More suspects are likely to follow, so the next takes get one message each. */
	turn->kind->cost_ns = 2 * TAKE_NS;
	takes_give_way(turn->kind->durable, now_ns);
	if (turn->course.stage == COURSE_ISOLATING &&
	    petal_load(&worker->process->busy, PETAL_RELAXED) == 0)
		driver_feed(turn, COURSE_ISOLATED, 0, now_ns);
}

/* Steps. */

static bool begins_turns(const struct petal_durable *durable)
{
	return !worker_is_stopping(durable) && durable->failure == 0 &&
	       durable->worker.hung_ns == 0;
}

static void send_results(struct petal_durable *durable, uint64_t now_ns)
{
	commits_flush(&durable->worker, now_ns);
	if (durable->is_unsent)
		durable_poll(durable, 0);
	durable->worker.flush_ns = now_ns + FLUSH_NS;
}

/* Returns false if no turn can go on now. */
static bool advance(struct petal_durable *durable, uint64_t *now_ns)
{
	struct worker *worker = &durable->worker;
	struct turn *turn = worker->first;

	if (turn != NULL) {
		if (turn->course.stage == COURSE_ISOLATING ||
		    turn == worker->suspect)
			isolate(turn, *now_ns);
		if (turn->course.stage != COURSE_STARTING)
			return worker->first == NULL;
		if (turn->course.tally.run != COURSE_RUN_ENDED)
			send_results(durable, *now_ns);
		if (turn->course.stage == COURSE_STARTING)
			*now_ns = run(turn, *now_ns);
		return true;
	}
	turn = TAILQ_FIRST(&worker->ready);
	if (turn == NULL || process_is_claimed(worker, *now_ns))
		return false;
	if (worker->suspect != NULL) {
		end_isolation(worker, *now_ns);
		worker->flush_ns = 0;
	}
	/* A run is not split, unless it is slow. Then the store's thread sends what there is. */
	if (*now_ns >= worker->flush_ns && turn->prior == NULL)
		send_results(durable, *now_ns);
	else
		*now_ns = open_turn(turn, *now_ns);
	return true;
}

static uint64_t run_ready(struct petal_durable *durable, uint64_t now_ns)
{
	struct worker *worker = &durable->worker;
	uint64_t end_ns = now_ns + COURSE_WAIT_NS;

	worker->flush_ns = TAILQ_EMPTY(&worker->finished) ? now_ns + FLUSH_NS
							  : 0;
	do {
		if (now_ns >= worker->tick_ns)
			driver_tick(worker, now_ns);
		/* The program's unfinished turns and its calls need the thread, too. */
		if (now_ns >= end_ns && worker->first == NULL) {
			durable->is_due = true;
			break;
		}
	} while (begins_turns(durable) && advance(durable, &now_ns));
	return now_ns;
}

static bool is_idle(const struct worker *worker)
{
	for (const struct kind *kind = worker->kinds; kind != NULL;
	     kind = kind->next) {
		if (kind->is_taking)
			return false;
	}
	return worker->live == 0 && worker->changes == 0;
}

static void show_work(const struct petal_durable *durable)
{
	const struct worker *worker = &durable->worker;

	if (worker->watch != NULL)
		petal_store(&worker->watch->work,
			    worker->live > 0 || (worker_is_stopping(durable) &&
						 !is_idle(worker)),
			    PETAL_SEQ_CST(DRAIN));
}

uint64_t worker_step(struct petal_durable *durable)
{
	struct worker *worker = &durable->worker;
	uint64_t now_ns, next_ns = PETAL_CLOCK_NEVER;

	if (worker->kinds == NULL)
		return next_ns;
	lock(durable);
	if (worker->has_new_kind)
		process_show_kinds(worker);
	worker->has_new_kind = false;
	show_work(durable);
	now_ns = run_ready(durable, durable_now_ns(durable));
	/* Another worker of the process does not tell this one when it begins a turn. */
	if (worker->suspect != NULL && worker->first == NULL &&
	    now_ns >= worker->alone_ns &&
	    petal_load(&worker->process->workers, PETAL_RELAXED) > 1)
		end_isolation(worker, now_ns);
	if (!begins_turns(durable)) {
		takes_give_way(durable, now_ns);
		if (worker->first != NULL)
			driver_feed(worker->first, COURSE_RECALLED, 1, now_ns);
	} else if (process_is_claimed(worker, now_ns)) {
		takes_give_way(durable, now_ns);
		next_ns = now_ns + LOOK_NS;
	} else {
		next_ns = takes_start(durable, now_ns);
	}
	cancel_abandoned(durable, now_ns);
	commits_flush(worker, now_ns);
	driver_sweep(worker);
	show_work(durable);
	if (worker->live > 0)
		next_ns = sooner(next_ns, worker->tick_ns);
	hand_over(durable, now_ns);
	return next_ns;
}

bool worker_is_idle(const struct petal_durable *durable)
{
	bool result;

	lock(durable);
	result = is_idle(&durable->worker) && durable->worker.hung_ns == 0;
	unlock(durable);
	return result;
}

bool worker_is_running(const struct petal_durable *durable)
{
	bool result;

	lock(durable);
	result = durable->worker.running > 0;
	unlock(durable);
	return result;
}

void worker_leave(struct petal_durable *durable)
{
	uint64_t now_ns = durable_now_ns(durable);
	struct worker *worker = &durable->worker;
	struct turn *turn;

	lock(durable);
	worker->hung_ns = 0;
	driver_tick(worker, now_ns);
	TAILQ_FOREACH(turn, &worker->held, held)
	{
		if (turn->owner != TURN_WITH_WORKER)
			take_back(turn);
	}
	assert(worker->abandoned == 0);
	TAILQ_FOREACH(turn, &worker->held, held)
	{
		driver_feed(turn, COURSE_CLOSED, 0, now_ns);
	}
	unlock(durable);
}

void worker_close(struct petal_durable *durable)
{
	if (durable->store == NULL) {
		durable->is_closing = true;
		return;
	}
	lock(durable);
	durable->is_closing = true;
	durable->store->tend = NULL;
	unlock(durable);
}

/* Kinds. */

static const char *fault_of(const struct petal_kind *kind, char *ret_queue)
{
	if (kind->state_bytes >= DURABLE_LENGTH_MAX)
		return "a state of less than 16 MiB";
	if (kind->lease_ns < LEASE_MIN_NS ||
	    kind->lease_ns > COURSE_LEASE_MAX_NS)
		return "a lease of 10 ms to 14 days";
	if (kind->timeout_ns < LEASE_MIN_NS ||
	    kind->timeout_ns > COURSE_LEASE_MAX_NS)
		return "a timeout of 10 ms to 14 days";
	if (kind->tries >= UINT16_MAX && kind->tries != PETAL_KIND_TRIES)
		return "fewer than 65,535 tries";
	if ((unsigned)kind->retry > PETAL_RETRY_ERRORS)
		return "a value of enum petal_retry";
	return durable_group_fault(kind->name, ret_queue);
}

static struct petal_kind with_defaults(const struct petal_kind *given)
{
	struct petal_kind kind = { 0 };

	memcpy(&kind, given, sooner(given->size, sizeof(kind)));
	if (kind.timeout_ns == 0)
		kind.timeout_ns = kind.lease_ns != 0 ? kind.lease_ns
						     : PETAL_KIND_TIMEOUT_NS;
	if (kind.lease_ns == 0)
		kind.lease_ns = STORE_LEASE_NS;
	if (kind.tries == 0)
		kind.tries = PETAL_KIND_TRIES;
	if (kind.in_flight == 0)
		kind.in_flight = IN_FLIGHT;
	return kind;
}

static int refuse_stranger(struct petal_turn *turn)
{
	return turn_spoil(turn_of(turn), -ENOSYS,
			  "no worker serves the kind '%.*s'",
			  (int)strcspn(turn->actor, "/"), turn->actor);
}

/* Finds or adds the queue of a kind. */
static int join_queue(struct petal_durable *durable, const char *name,
		      const struct petal_kind *settings, struct kind **ret_kind)
{
	struct kind **end = &durable->worker.kinds, *kind;
	unsigned count = 0;

	for (; *end != NULL; end = &(*end)->next, count++) {
		if (strcmp((*end)->name, name) == 0) {
			*ret_kind = *end;
			return 0;
		}
	}
	if (count == KINDS_MAX)
		return durable_fail(
			durable, -ENOSPC,
			"cannot serve '%s', because a ring holds %u kinds: "
			"expected groups with dotted names, such as 'billing.invoice'",
			settings->name, KINDS_MAX);
	if (durable->store == NULL)
		return durable->failure;
	kind = malloc(sizeof(*kind));
	if (kind == NULL)
		return durable_fail(durable, -ENOMEM, DURABLE_NO_MEMORY);
	*kind = (struct kind){ .durable = durable, .cost_ns = TAKE_NS };
	kind->stranger.settings = with_defaults(&(struct petal_kind){
		.size = sizeof(*settings),
		.name = strcpy(kind->name, name),
		.handle = refuse_stranger,
		.check = refuse_stranger,
		.version = UINT32_MAX,
		.lease_ns = settings->lease_ns,
		.in_flight = settings->in_flight,
	});
	durable->store->has_kinds = true;
	if (count == 0) {
		process_join(durable);
		durable->store->tend_ns = PETAL_CLOCK_NEVER;
		durable->store->tended = durable;
		durable->store->tend = tend;
	}
	*ret_kind = *end = kind;
	return 0;
}

static int join_group(struct kind *kind, struct kind_member *member)
{
	struct petal_kind *group = &kind->stranger.settings;

	for (const struct kind_member *other = kind->members; other != NULL;
	     other = other->next) {
		if (strcmp(other->name, member->name) == 0)
			return durable_fail(kind->durable, -EEXIST,
					    "the handle serves '%s' already",
					    member->name);
	}
	if (member->settings.lease_ns != group->lease_ns)
		return durable_fail(
			kind->durable, -EINVAL,
			"cannot serve '%s', expected the same lease as for the other "
			"kinds of '%s'",
			member->name, kind->name);
	if (member->settings.in_flight > group->in_flight)
		group->in_flight = member->settings.in_flight;
	kind->has_one_try |= member->settings.tries == 1;
	member->kind = kind;
	member->next = kind->members;
	kind->members = member;
	return 0;
}

int petal_durable_add(struct petal_durable *durable,
		      const struct petal_kind *kind)
{
	char queue[STORE_QUEUE_BYTES];
	struct petal_kind settings;
	struct kind *own = NULL;
	struct kind_member *member;
	const char *fault;
	int err;

	if (kind->size < offsetof(struct petal_kind, timeout_ns) ||
	    kind->name == NULL || kind->handle == NULL)
		return durable_fail(durable, -EINVAL,
				    "a kind needs its size, name and handler");
	settings = with_defaults(kind);
	fault = fault_of(&settings, queue);
	if (fault != NULL)
		return durable_fail(durable, -EINVAL,
				    "cannot serve '%.255s', expected %s",
				    kind->name, fault);
	member = malloc(sizeof(*member));
	if (member == NULL)
		return durable_fail(durable, -ENOMEM, DURABLE_NO_MEMORY);
	*member = (struct kind_member){ .settings = settings };
	member->settings.name = strcpy(member->name, kind->name);
	err = join_queue(durable, queue, &settings, &own);
	if (own == NULL || (err = join_group(own, member)) < 0) {
		free(member);
		return err;
	}
	durable->worker.has_new_kind = durable->is_due = true;
	return 0;
}

void worker_init(struct worker *worker)
{
	TAILQ_INIT(&worker->held);
	TAILQ_INIT(&worker->ready);
	TAILQ_INIT(&worker->finished);
	TAILQ_INIT(&worker->gone);
	worker->tick_ns = PETAL_CLOCK_NEVER;
	worker->process = &worker->simulated;
}

void worker_fini(struct worker *worker)
{
	for (struct turn *turn = TAILQ_FIRST(&worker->held), *next;
	     turn != NULL; turn = next) {
		next = TAILQ_NEXT(turn, held);
		turn_free(turn);
	}
	process_leave(worker);
	journals_clear(&worker->journals);
	for (struct kind *kind; (kind = worker->kinds) != NULL; free(kind)) {
		for (struct kind_member *member;
		     (member = kind->members) != NULL; free(member))
			kind->members = member->next;
		worker->kinds = kind->next;
	}
}
