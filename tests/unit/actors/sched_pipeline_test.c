/* SPDX-License-Identifier: Apache-2.0 */
/* Random pipelines of actors deliver all their messages while the scheduler's memory is full. */
#include "tests/doubles/one_sched.h"

#include <stdatomic.h>

#define MIB (UINT64_C(1) << 20)
#define SIZES 11u
#define LAYERS_MAX 8u
#define WIDTH_MAX 24u
#define STEPS_MAX 2u

enum { WORK = 1 };
enum how { SEND, FORWARD, ASK, SPAWN, HOWS };

struct step {
	enum how how;
	unsigned size;
	struct stage *to; /* NULL: the sink */
};

/* Takes all its steps for each message. The answer to an ASK goes to the receiver of that step. */
static struct stage {
	struct petal_address address;
	struct step steps[STEPS_MAX];
	unsigned count, done;
	uint64_t yield; /* messages at the sink for each one here */
} stages[LAYERS_MAX][WIDTH_MAX];

static const uint8_t bytes[PETAL_SCHED_LENGTH_MAX];
static struct petal_address sink, server;
static atomic_ulong arrived, moves;
static uint64_t timeout_ns;

static uint32_t length_of(unsigned size)
{
	return (64u << size) * 7 / 8 - 48;
}

static int absorb(struct petal_actor *actor, void *state,
		  const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	(void)mail;
	arrived++;
	moves++;
	return 0;
}

/* The type of a request is the size of its answer, and its byte is the type of that answer. */
static int serve(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	int err = petal_sched_answer(sched, mail->from, mail->request,
				     *(const uint8_t *)mail->bytes, bytes,
				     length_of(mail->type));

	(void)actor;
	(void)state;
	moves += err == 0;
	return outcome_of(err);
}

static int send_on(const struct step *step)
{
	return petal_sched_send(sched,
				step->to == NULL ? sink : step->to->address,
				WORK, bytes, length_of(step->size));
}

static int send_once(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	int err = send_on(state);

	(void)actor;
	(void)mail;
	moves += err == 0;
	return err == 0 ? PETAL_ACTOR_STOP : outcome_of(err);
}

static int take_step(struct stage *stage)
{
	struct step *step = &stage->steps[stage->done];
	const struct petal_sched_spec spec = {
		.behave = send_once,
		.state = step,
		.first = { WORK, length_of(step->size), bytes },
	};
	const uint8_t number = (uint8_t)stage->done;
	struct petal_address child;
	uint32_t request;

	switch (step->how) {
	case FORWARD:
		return petal_sched_forward(
			sched, step->to == NULL ? sink : step->to->address,
			WORK);
	case ASK:
		return petal_sched_ask(sched, server, step->size, &number, 1,
				       timeout_ns, &request);
	case SPAWN:
		return petal_sched_spawn(sched, &spec, &child);
	default:
		return send_on(step);
	}
}

static int run_stage(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	struct stage *stage = state;
	int err = 0;

	(void)actor;
	if (mail->is_answer) {
		err = send_on(&stage->steps[mail->type]);
		moves += err == 0;
		return outcome_of(err);
	}
	for (; stage->done < stage->count; stage->done++, moves++)
		if ((err = take_step(stage)) < 0)
			return outcome_of(err);
	stage->done = 0;
	return 0;
}

static unsigned below(uint64_t *seed, unsigned limit)
{
	return (unsigned)(petal_test_random(seed) % limit);
}

static void plan_stage(uint64_t *seed, struct stage *stage, struct stage *next,
		       unsigned width, const unsigned sizes[2])
{
	*stage = (struct stage){ .count = 1 + below(seed, STEPS_MAX) };
	for (unsigned i = 0; i < stage->count; i++) {
		struct step *step = &stage->steps[i];

		step->how = below(seed, 2) ? SEND : below(seed, HOWS);
		if (step->how == FORWARD && i + 1 < stage->count)
			step->how = SEND;
		step->size = sizes[below(seed, 2)];
		step->to = next == NULL ? NULL : &next[below(seed, width)];
		stage->yield += step->to == NULL ? 1 : step->to->yield;
	}
	stage->address = spawn(run_stage, stage, 0);
}

/* Returns the number of actors in the first layer. Each other layer may be a bottleneck. */
static unsigned plan(uint64_t *seed, const unsigned sizes[2])
{
	unsigned layers = 1 + below(seed, LAYERS_MAX), width = 0;

	sink = spawn(absorb, NULL, 0);
	server = spawn(serve, NULL, 0);
	for (unsigned layer = layers; layer-- > 0;) {
		unsigned next = width;

		width = layer > 0 && below(seed, 2)
				? 1
				: 1 + below(seed, WIDTH_MAX);
		for (unsigned i = 0; i < width; i++)
			plan_stage(seed, &stages[layer][i],
				   next == 0 ? NULL : stages[layer + 1], next,
				   sizes);
	}
	return width;
}

static void fill_with_states(unsigned size)
{
	const struct petal_sched_spec spec = { .behave = idle,
					       .state_bytes = length_of(size) };
	struct petal_address address;

	while (petal_sched_spawn(sched, &spec, &address) == 0)
		continue;
}

/* Without threads, a deadlock is a few runs in which no actor does anything. */
static void await(uint64_t number, unsigned threads, uint64_t expected)
{
	if (threads > 0)
		petal_sched_wait(sched, petal_clock_now_ns() + PETAL_S(60));
	for (unsigned vain = 0; threads == 0 && vain < 3;) {
		uint64_t before = moves;

		petal_sched_run(sched, 0);
		vain = moves == before ? vain + 1 : 0;
	}
	if (arrived != expected)
		fail_msg("pipeline %llu: %lu of %llu messages came",
			 (unsigned long long)number, (unsigned long)arrived,
			 (unsigned long long)expected);
}

/* @by_states: idle actors fill the memory; otherwise the first messages do. */
static void play(uint64_t number, unsigned threads, bool by_states)
{
	uint64_t seed = number, expected = 0;
	const unsigned least = by_states ? 0 : 8;
	const unsigned sizes[2] = { least + below(&seed, SIZES - least),
				    8 + below(&seed, SIZES - 8) };
	unsigned first = by_states ? 7 - (sizes[0] == 7) : sizes[0], width;

	arrived = 0;
	/* petal_sched_wait() would wait for the alarms. */
	timeout_ns = threads == 0 ? PETAL_S(600) : PETAL_CLOCK_NEVER;
	open_with((struct petal_sched_options){
		.memory_bytes = MIB,
		.actors_max = 20000,
		.inbox_max = 1u << below(&seed, 8),
		.threads = threads,
		.seed = threads == 0 ? number : 0 });
	width = plan(&seed, sizes);
	for (unsigned i = 0; by_states && i < 2; i++)
		fill_with_states(sizes[i]);
	for (unsigned i = 0; i < (by_states ? 2 * width : 64); i++) {
		const struct stage *stage = &stages[0][i % width];

		if (petal_sched_send(sched, stage->address, WORK, bytes,
				     length_of(first)) == 0)
			expected += stage->yield;
	}
	assert_true(expected > 0);
	await(number, threads, expected);
	petal_sched_close(sched);
}

static void pipelines__flow_while_states_fill_the_memory(void **state)
{
	(void)state;
	for (uint64_t number = 1; number <= 200; number++)
		play(number, 0, true);
}

static void pipelines__flow_while_messages_fill_the_memory(void **state)
{
	(void)state;
	for (uint64_t number = 1; number <= 800; number++)
		play(number, 0, false);
}

static void pipelines__flow_on_several_threads(void **state)
{
	(void)state;
	for (uint64_t number = 1; number <= 16; number++)
		play(number, 1 + number % 4, number % 3 == 0);
}

/* Passes each message on after a second. */
static int delay(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	if (mail->type != WORK)
		return absorb(actor, state, mail);
	return outcome_of(petal_sched_after(sched, PETAL_S(1), WORK + 1,
					    mail->bytes, mail->length));
}

static int send_many(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	uint32_t *left = state;

	(void)actor;
	(void)mail;
	for (; *left > 0; --*left)
		if (petal_sched_send(sched, sink, WORK, bytes, length_of(9)) <
		    0)
			return PETAL_ACTOR_LATER;
	return 0;
}

static void timers__flow_behind_a_source_that_borrows(void **state)
{
	uint32_t left = 300;

	(void)state;
	arrived = 0;
	open_with((struct petal_sched_options){ .memory_bytes = MIB,
						.actors_max = 100 });
	sink = spawn(delay, NULL, 0);
	assert_ok(petal_sched_send(sched, spawn(send_many, &left, 0), WORK,
				   NULL, 0));
	for (unsigned i = 0; i < 1000; i++)
		petal_sched_run(sched, PETAL_MS(20) * i);
	assert_int_equal(arrived, 300);
	petal_sched_close(sched);
}

/* Each short message leads to a long timer or answer, which returns behind the backlog. */
static int come_back(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	const uint8_t type = WORK + 1;
	const bool *asks = state;
	uint32_t request;

	if (mail->type != WORK)
		return absorb(actor, state, mail);
	return outcome_of(*asks ? petal_sched_ask(sched, server, 5, &type, 1,
						  PETAL_S(600), &request)
				: petal_sched_after(sched, PETAL_MS(1), type,
						    bytes, length_of(5)));
}

static void backlog__does_not_block_its_own_timers_or_answers(void **state)
{
	(void)state;
	for (unsigned number = 0; number < 2; number++) {
		bool asks = number == 1;

		arrived = 0;
		open_with((struct petal_sched_options){ .memory_bytes = MIB,
							.actors_max = 2000 });
		server = spawn(serve, NULL, 0);
		for (unsigned actor = 0; actor < 2; actor++) {
			sink = spawn(come_back, &asks, 0);
			for (unsigned i = 0; i < 800; i++)
				assert_ok(petal_sched_send(sched, sink, WORK,
							   NULL, 0));
		}
		fill_with_states(5);
		for (unsigned i = 0; i < 100 && arrived < 1600; i++)
			petal_sched_run(sched, PETAL_MS(20) * i);
		assert_int_equal(arrived, 1600);
		petal_sched_close(sched);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(pipelines__flow_while_states_fill_the_memory),
		cmocka_unit_test(
			pipelines__flow_while_messages_fill_the_memory),
		cmocka_unit_test(pipelines__flow_on_several_threads),
		cmocka_unit_test(timers__flow_behind_a_source_that_borrows),
		cmocka_unit_test(
			backlog__does_not_block_its_own_timers_or_answers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
