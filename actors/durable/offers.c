/* SPDX-License-Identifier: Apache-2.0 */
/* Messages that this worker leaves to others, which may have newer code or an orphan. */
#include "actors/durable/worker.h"

#define ABSTAIN_NS PETAL_MS(20)
/* Between the returns of waiting messages, on average. They come back in groups. */
#define SPACING_NS PETAL_MS(1)
#define SPACING_MAX_NS PETAL_MS(100)
#define GROUP_NS PETAL_MS(50)
/* A message for a later version is passed on so often before it is paced; about 6 s. */
#define FREE_PASSES 10u
#define OFFERS_IN_A_ROW 8u
#define WAITED_MAX_MS 8000u /* an eighth of it is the longest pause */

uint64_t offer_spacing_ns(const struct turn *turn, uint64_t pause_ns)
{
	struct kind *kind = turn->kind;
	uint64_t *last_ns = &kind->offer_ns[turn->message.role == DURABLE_ASK];
	uint64_t now_ns = petal_clock_now_ns();
	uint64_t due_ns;

	*last_ns = (*last_ns > now_ns ? *last_ns : now_ns) +
		   sooner(SPACING_NS + 4 * (turn->counted_ns - turn->count_ns),
			  SPACING_MAX_NS);
	due_ns = *last_ns - *last_ns % GROUP_NS;
	return due_ns > now_ns + pause_ns ? due_ns - now_ns : pause_ns;
}

/* A quick old worker could win each race for such a message, so it takes nothing for a moment. */
static void abstain(struct turn *turn)
{
	uint64_t now_ns = petal_clock_now_ns();

	if (now_ns >= turn->kind->pause_ns)
		turn->kind->pause_ns = now_ns + ABSTAIN_NS;
	lease_release(turn, 1, -EPROTO);
}

/* If no other worker has wanted the message, it comes back, and then waits. */
static bool has_abstained(const struct kind *kind)
{
	uint64_t now_ns = petal_clock_now_ns();

	return now_ns >= kind->pause_ns && now_ns < kind->pause_ns + PAUSE_NS;
}

void offer_to_newer(struct turn *turn)
{
	uint64_t pause_ns = backoff_ns(turn);

	if (turn->taken.ends.last[0].reason != -EPROTO &&
	    !has_abstained(turn->kind)) {
		abstain(turn);
		return;
	}
	/* The line would also hold up a burst that newer workers are taking. */
	if (turn->taken.ends.returned >= FREE_PASSES)
		pause_ns = offer_spacing_ns(turn, pause_ns);
	lease_release(turn, pause_ns, -ECANCELED);
}

static void on_passed(const struct note *note, int result, const char *why)
{
	struct kind *kind = note->turn->kind;

	(void)why;
	if (lease_is_orphaned(note->turn, result))
		return;
	if (kind->is_taking && !kind->durable->is_closing)
		durable_cancel(kind->durable, &kind->take);
	abstain(note->turn);
}

void offer_to_all(struct turn *turn, uint32_t *sum_ms)
{
	struct note sequel = { .then = on_passed };
	uint64_t pause_ns = 2 * ABSTAIN_NS;

	if (turn->is_unknown && turn->message.role != DURABLE_ASK)
		pause_ns += PETAL_MS(sooner(*sum_ms, WAITED_MAX_MS)) / 8;
	if (turn->is_unknown)
		pause_ns = offer_spacing_ns(turn, pause_ns);
	if (++turn->tally.passes % OFFERS_IN_A_ROW == 0 ||
	    has_abstained(turn->kind)) {
		sequel = (struct note){ .then = lease_on_noted,
					.after_ns = pause_ns,
					.reason = -ECANCELED };
		*sum_ms = (uint32_t)sooner(*sum_ms + pause_ns / PETAL_MS(1),
					   UINT32_MAX);
	}
	lease_uncount(turn);
	lease_store_tally(turn, sequel);
}

/* Messages that have waited may need more than the rejection's minute to come back. */
static void renew_rejection(const struct turn *turn)
{
	struct kind *kind = turn->kind;

	if (turn->tally.passes == 0 || kind->rejection.private_word != NULL)
		return;
	kind->rejection = (struct petal_durable_call){
		.size = sizeof(kind->rejection),
		.verb = PETAL_DURABLE_REJECT,
		.to = kind->name,
		.method = turn->public.method,
		.deadline_ns = petal_clock_now_ns() + STORE_BRIEF_NS,
	};
	petal_durable_start(kind->durable, &kind->rejection);
}

static void settle_unknown(struct turn *turn, bool waits)
{
	turn->is_unknown = waits;
	if (waits)
		offer_to_all(turn, &turn->tally.waited_ms);
	else if (commits_seal(turn, -EREMOTEIO))
		commits_add(turn);
}

/* A value shows that another worker knows the method, though perhaps not with these arguments. */
static void judge_ask(struct store_call *call, int result, const char *why)
{
	struct turn *turn = STORE_OF(call, struct turn, check);
	bool has_time = PETAL_MS((uint64_t)turn->tally.waited_ms) <
			durable_answer_ns(&turn->message);

	if (!lease_has_checked(turn, result, why))
		return;
	/* Its asker has given up, and an error under its id would also answer a repetition. */
	if (result > 0 && !has_time && turn->message.has_id &&
	    durable_answer_ns(&turn->message) < DURABLE_ANSWER_NS) {
		turn->message.role = DURABLE_SEND;
		turn->message.has_id = false;
	}
	settle_unknown(turn, result > 0 && has_time);
}

/* A value shows that an operator has rejected the method. */
static void judge_unknown(struct store_call *call, int result, const char *why)
{
	struct turn *turn = STORE_OF(call, struct turn, check);

	if (!lease_has_checked(turn, result, why))
		return;
	if (result > 0)
		renew_rejection(turn);
	if (result > 0 || turn->message.role != DURABLE_ASK ||
	    turn->tally.waited_ms < OFFER_MS) {
		settle_unknown(turn, result == 0);
		return;
	}
	lease_start_check(turn,
			  (struct store_call){
				  .verb = STORE_GET,
				  .queue = STORE_ANSWERS,
				  .key = durable_known_key(turn->kind->name,
							   turn->public.method),
				  .each = on_nothing,
				  .done = judge_ask });
}

void offer_unknown(struct turn *turn)
{
	if (!turn->is_failed)
		turn_spoil(turn, 0, "no worker knows the method '%s'",
			   turn->public.method);
	lease_start_check(
		turn, (struct store_call){
			      .verb = STORE_GET,
			      .queue = STORE_ANSWERS,
			      .key = durable_rejected_key(turn->kind->name,
							  turn->public.method),
			      .each = on_nothing,
			      .done = judge_unknown });
}
