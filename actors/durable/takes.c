/* SPDX-License-Identifier: Apache-2.0 */
/* The takes of each kind, and its mark among the answers. */
#include "actors/durable/worker.h"

#define MARK_NS PETAL_S(1) /* the pause before a mark is repeated */
#define RETRY_NS PETAL_S(30)
#define REST_NS PETAL_MS(20)

/* After a refusal, or when the kind may have been deleted with its mark. */
void takes_mark_again(struct kind_member *member)
{
	if (member->mark_ns == PETAL_CLOCK_NEVER)
		member->mark_ns =
			durable_now_ns(member->kind->durable) + MARK_NS;
}

/* The ids of a run are all checked before its first commit, so a repeated one ends the run. */
static bool repeats_id(const struct turn *turn, const struct turn *prior)
{
	while (turn->message.has_id && prior != NULL) {
		if (prior->message.has_id &&
		    prior->message.token == turn->message.token)
			return true;
		prior = prior->prior;
	}
	return false;
}

static void on_message(struct store_call *call, const struct store_item *item)
{
	struct kind *kind = STORE_OF(call, struct kind, take);
	struct turn *prior = kind->newest, *turn;
	struct store_item own = *item;
	bool is_cut;

	if (kind->durable->is_closing || kind->is_take_broken)
		return;
	if (prior == NULL)
		kind->taken_ns = durable_now_ns(kind->durable);
	else if (!call->wants_runs || prior->taken.key != item->message.key)
		prior = NULL;
	if (prior != NULL)
		own.value_length = 0;
	turn = turn_make(kind, &own);
	kind->is_take_broken = turn == NULL;
	if (turn == NULL)
		return;
	kind->newest = turn;
	is_cut = prior != NULL && (prior->course.stage == COURSE_GONE ||
				   repeats_id(turn, prior));
	driver_add(turn, prior, kind->taken_ns);
	if (is_cut)
		driver_feed(turn, COURSE_RECALLED, 1, kind->taken_ns);
}

static void fail(struct kind *kind, int err, const char *why)
{
	durable_fail(kind->durable, 0, "cannot serve the kind '%s': %s",
		     kind->name, why);
	kind->pause_ns = durable_now_ns(kind->durable) + COURSE_AGAIN_NS;
	if (!is_passing(err))
		kind->durable->failure = err;
}

static void on_take(struct store_call *call, int result, const char *why)
{
	struct kind *kind = STORE_OF(call, struct kind, take);

	kind->is_taking = false;
	kind->newest = NULL;
	kind->durable->is_due = true;
	kind->has_queue |= result >= 0;
	for (struct kind_member *member = kind->members;
	     result == 0 && call->verb == STORE_TAKE && member != NULL;
	     member = member->next)
		takes_mark_again(member);
	if (result < 0)
		fail(kind, result, why);
}

static void on_mark(struct store_call *call, int result, const char *)
{
	struct kind_member *member = STORE_OF(call, struct kind_member, mark);

	member->is_marking = false;
	if (result < 0)
		takes_mark_again(member);
	member->kind->durable->is_due |= member->mark_ns != PETAL_CLOCK_NEVER;
}

/* Tells callers that the kind is no typing error. Returns when that is due again. */
static uint64_t mark(struct kind_member *member, uint64_t now_ns)
{
	if (member->is_marking)
		return PETAL_CLOCK_NEVER;
	if (now_ns < member->mark_ns)
		return member->mark_ns;
	member->served = (struct store_output){
		.queue = STORE_ANSWERS,
		.effect = STORE_SET,
		.bytes = "",
		.key = durable_served_key(member->name),
	};
	member->mark = (struct store_call){
		.verb = STORE_COMMIT,
		.deadline_ns = PETAL_CLOCK_NEVER,
		.home = member->served.key,
		.outputs = &member->served,
		.output_count = 1,
		.done = on_mark,
	};
	member->mark_ns = PETAL_CLOCK_NEVER;
	member->is_marking = true;
	durable_start(member->kind->durable, &member->mark);
	return PETAL_CLOCK_NEVER;
}

/* After a failure, the messages only keep their pauses. */
static void on_retried(struct store_call *, int, const char *)
{
}

/* A new worker may have mended code, so the messages that wait for such code are tried at once. */
static void retry(struct kind *kind)
{
	kind->retry = (struct store_call){
		.verb = STORE_RETRY,
		.queue = kind->name,
		.deadline_ns = durable_now_ns(kind->durable) + RETRY_NS,
		.done = on_retried,
	};
	durable_start(kind->durable, &kind->retry);
}

/* A read creates the kind's queue, as a take would, but gets no message. */
static void prepare(struct kind *kind)
{
	kind->take = (struct store_call){
		.verb = STORE_GET,
		.queue = kind->name,
		.key = 1,
		.deadline_ns = PETAL_CLOCK_NEVER,
		.each = on_nothing,
		.done = on_take,
	};
	kind->is_taking = true;
	durable_start(kind->durable, &kind->take);
}

static uint32_t places(const struct kind *kind)
{
	/* A run whose first turn is postponed may count twice. */
	uint32_t used =
		kind->held -
		(uint32_t)sooner(kind->postponed + kind->storing, kind->held);

	return used < kind->stranger.settings.in_flight
		       ? kind->stranger.settings.in_flight - used
		       : 0;
}

static void take(struct kind *kind)
{
	uint64_t most = sooner(TAKE_NS / (kind->cost_ns + 1) + 1, places(kind));

	kind->take = (struct store_call){
		.verb = STORE_TAKE,
		.queue = kind->name,
		.most = (uint32_t)sooner(most, STORE_RECEIPTS_MAX),
		.for_ns = course_lease_ns(&kind->stranger.settings),
		.deadline_ns = PETAL_CLOCK_NEVER,
		.wants_runs = kind->is_quick && !kind->has_one_try,
		.is_early = !kind->has_one_try,
		.each = on_message,
		.done = on_take,
	};
	kind->is_taking = true;
	kind->has_queue = true;
	kind->is_take_broken = false;
	durable_start(kind->durable, &kind->take);
	if (kind->retry.done == NULL)
		retry(kind);
}

/* A worker whose kinds do not all fit into the ring fails before it serves any. */
static bool has_all_queues(const struct worker *worker)
{
	const struct kind *kind = worker->kinds;

	while (kind != NULL && kind->has_queue)
		kind = kind->next;
	return kind == NULL || worker->kinds->next == NULL;
}

uint64_t takes_start(struct petal_durable *durable, uint64_t now_ns)
{
	bool may_take = has_all_queues(&durable->worker);
	uint64_t next_ns = PETAL_CLOCK_NEVER;

	for (struct kind *kind = durable->worker.kinds; kind != NULL;
	     kind = kind->next) {
		if (!kind->is_taking && places(kind) > 0 && kind->ready == 0) {
			if (now_ns < kind->pause_ns)
				next_ns = sooner(next_ns, kind->pause_ns);
			else if (may_take)
				take(kind);
			else if (!kind->has_queue)
				prepare(kind);
		}
		for (struct kind_member *member = kind->members;
		     may_take && member != NULL; member = member->next)
			next_ns = sooner(next_ns, mark(member, now_ns));
	}
	return next_ns;
}

void takes_rest(struct kind *kind, uint64_t now_ns)
{
	if (now_ns >= kind->pause_ns)
		kind->pause_ns = now_ns + REST_NS;
	if (kind->is_taking)
		durable_cancel(kind->durable, &kind->take);
}

void takes_give_way(struct petal_durable *durable, uint64_t now_ns)
{
	struct worker *worker = &durable->worker;
	struct turn *turn;

	for (struct kind *kind = worker->kinds; kind != NULL;
	     kind = kind->next) {
		if (kind->is_taking)
			durable_cancel(durable, &kind->take);
	}
	while ((turn = TAILQ_FIRST(&worker->ready)) != NULL)
		driver_feed(turn, COURSE_RECALLED, 1, now_ns);
}
