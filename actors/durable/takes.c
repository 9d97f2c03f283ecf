/* SPDX-License-Identifier: Apache-2.0 */
/* The takes of each kind, and its mark among the answers. */
#include "actors/durable/worker.h"

#define MARK_NS PETAL_S(1) /* the pause before a mark is repeated */
#define REST_NS PETAL_MS(20)

/* After a refusal, or when the kind may have been deleted with its mark. */
void takes_mark_again(struct kind *kind)
{
	if (kind->mark_ns == PETAL_CLOCK_NEVER)
		kind->mark_ns = petal_clock_now_ns() + MARK_NS;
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
		kind->taken_ns = petal_clock_now_ns();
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
	kind->pause_ns = petal_clock_now_ns() + COURSE_AGAIN_NS;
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
	if (result == 0 && call->verb == STORE_TAKE)
		takes_mark_again(kind);
	if (result < 0)
		fail(kind, result, why);
}

static void on_mark(struct store_call *call, int result, const char *why)
{
	struct kind *kind = STORE_OF(call, struct kind, mark);

	(void)why;
	kind->is_marking = false;
	if (result < 0)
		takes_mark_again(kind);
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
		.home = kind->served.key,
		.outputs = &kind->served,
		.output_count = 1,
		.done = on_mark,
	};
	kind->mark_ns = PETAL_CLOCK_NEVER;
	kind->is_marking = true;
	durable_start(kind->durable, &kind->mark);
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

	return used < kind->settings.in_flight ? kind->settings.in_flight - used
					       : 0;
}

static void take(struct kind *kind)
{
	uint64_t most = sooner(TAKE_NS / (kind->cost_ns + 1) + 1, places(kind));

	kind->take = (struct store_call){
		.verb = STORE_TAKE,
		.queue = kind->name,
		.most = (uint32_t)sooner(most, STORE_RECEIPTS_MAX),
		.for_ns = course_lease_ns(&kind->settings),
		.deadline_ns = PETAL_CLOCK_NEVER,
		.wants_runs = kind->is_quick && kind->settings.tries > 1,
		.is_early = kind->settings.tries > 1,
		.each = on_message,
		.done = on_take,
	};
	kind->is_taking = true;
	kind->has_queue = true;
	kind->is_take_broken = false;
	durable_start(kind->durable, &kind->take);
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
		if (kind->is_marking || !may_take)
			continue;
		if (now_ns >= kind->mark_ns)
			mark(kind);
		next_ns = sooner(next_ns, kind->mark_ns);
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
