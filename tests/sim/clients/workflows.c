/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Workflows beside the other actors. Each round of an order draws a number as a side effect, and
 * adds it to a tally, which must have seen exactly the numbers that the order's replay has. The
 * results are long, so that journals have several pages.
 */
#include "tests/sim/clients/actors.h"

#define ORDERS 12u
#define ROUNDS 6u
#define POKES 2u

struct order {
	uint32_t rounds, pokes;
};

struct tally {
	uint32_t count, sum;
};

static unsigned orders; /* that may have begun */

static int add(struct petal_turn *turn)
{
	struct tally *tally = turn->state;
	uint32_t number;

	memcpy(&number, turn->bytes, sizeof(number));
	tally->count++;
	tally->sum += number;
	return petal_turn_answer(turn, tally, sizeof(*tally));
}

static int draw(struct petal_turn *turn, uint32_t *ret_number)
{
	struct petal_step step = { sizeof(step), PETAL_STEP_ONCE,
				   .name = "draw" };
	int err = petal_turn_step(turn, &step);

	if (err == PETAL_STEP_DUE) {
		const uint32_t drawn[64] = { (uint32_t)os_dice(1000000) };

		err = os_dice(8) == 0 ? -EAGAIN
				      : petal_turn_settle(turn, &step, 0, drawn,
							  sizeof(drawn));
	}
	if (err == 0)
		memcpy(ret_number, step.result, sizeof(*ret_number));
	return err;
}

static int take_round(struct petal_turn *turn, struct tally *expected)
{
	struct petal_step pause = { sizeof(pause), PETAL_STEP_SLEEP,
				    .after_ns = PETAL_MS(expected->count) };
	uint32_t number = 0;
	char to[32];
	struct petal_step ask = { sizeof(ask), PETAL_STEP_ASK,
				  to,          "add",
				  &number,     .length = sizeof(number) };
	int err = draw(turn, &number);

	snprintf(to, sizeof(to), "flow.tally/%s", turn->name);
	/* The reply may come before or after the end of the sleep. */
	if (err != 0 || (err = petal_turn_start(turn, &ask)) != 0 ||
	    (err = petal_turn_step(turn, &pause)) != 0 ||
	    (err = petal_turn_step(turn, &ask)) != 0)
		return err;
	expected->count++;
	expected->sum += number;
	judge(memcmp(ask.result, expected, sizeof(*expected)) == 0, "workflow",
	      "the tally of %s differs in round %u", turn->actor,
	      expected->count);
	return 0;
}

static int place(struct petal_turn *turn)
{
	struct petal_step poked = { sizeof(poked), PETAL_STEP_UNTIL,
				    .after_ns = PETAL_S(5) };
	struct order *order = turn->state;
	struct tally expected = { 0 };
	int err;

	if (strcmp(turn->method, "poke") == 0) {
		order->pokes++;
		return 0;
	}
	while (expected.count < ROUNDS) {
		if ((err = take_round(turn, &expected)) != 0)
			return err;
		order->rounds++;
	}
	err = petal_turn_step(turn, &poked);
	if (err == PETAL_STEP_DUE)
		err = petal_turn_settle(turn, &poked,
					order->pokes >= POKES ? 0 : -EAGAIN,
					NULL, 0);
	return err != 0 ? err
			: petal_turn_answer(turn, &order->rounds,
					    sizeof(order->rounds));
}

void workflows_serve(struct program *p)
{
	struct petal_kind kind = { sizeof(kind),
				   "flow",
				   place,
				   .state_bytes = sizeof(struct order),
				   .version = plan.has_versions ? plan.release
								: 0,
				   .lease_ns = plan.lease_ns,
				   .timeout_ns = plan.timeout_ns };

	assert_ok(petal_durable_add(p->durable, &kind));
	kind.name = "flow.tally";
	kind.handle = add;
	assert_ok(petal_durable_add(p->durable, &kind));
}

static void on_state(struct petal_durable_call *call,
		     const struct petal_durable_actor *actor)
{
	memcpy(call->context, actor->state, sizeof(struct order));
}

/* Repeats the call until its outcome is known. */
static int call(struct program *p, struct petal_durable_call *call)
{
	int err;

	call->size = sizeof(*call);
	do {
		call->deadline_ns = petal_clock_now_ns() + p->timeout_ns;
		err = petal_durable_run(p->durable, call);
	} while (err == -ETIMEDOUT || err == -EAGAIN);
	return err;
}

static void complete(struct program *p, unsigned number)
{
	static const char *const ids[POKES] = { "first", "second" };
	struct order order = { 0 };
	char to[32];
	struct petal_durable_call ask = { .verb = PETAL_DURABLE_SEND,
					  .to = to,
					  .method = "place",
					  .id = "order" };
	int err;

	snprintf(to, sizeof(to), "flow/%u", number);
	call(p, &ask);
	for (unsigned i = 0; i < POKES; i++) {
		os_sleep(os_dice(PETAL_MS(40)));
		call(p,
		     &(struct petal_durable_call){ .verb = PETAL_DURABLE_SEND,
						   .to = to,
						   .method = "poke",
						   .id = ids[i] });
	}
	ask.verb = PETAL_DURABLE_ASK;
	err = call(p, &ask);
	/*
	 * The answer may have expired, or the ring may have forgotten the outcome of its put.
	 * A ring without room for ids refuses new ones for longer than a history waits.
	 */
	if (err == -ENODATA || err == -EDQUOT)
		return;
	judge(err == 0 && memcmp(ask.answer, &(uint32_t){ ROUNDS },
				 sizeof(uint32_t)) == 0,
	      "workflow", "%s ends with %d: %s", to, err,
	      petal_durable_why(p->durable));
	err = call(p, &(struct petal_durable_call){ .verb = PETAL_DURABLE_READ,
						    .to = to,
						    .each = on_state,
						    .context = &order });
	judge(sim_current->cold_ns != 0 ||
		      (err == 0 && order.rounds == ROUNDS &&
		       order.pokes <= POKES),
	      "workflow", "%s has %u rounds and %u pokes", to, order.rounds,
	      order.pokes);
	met->workflows++;
}

void workflows_call(struct program *p)
{
	/* An earlier process may have died during the last order. */
	if (orders > 0)
		complete(p, orders - 1);
	while (p->wanted > 0 && orders < ORDERS) {
		complete(p, orders++);
		os_sleep(os_dice(p->pause_ns));
	}
	p->is_ending = true;
}

void workflows_forget(void)
{
	orders = 0;
}
