/* SPDX-License-Identifier: Apache-2.0 */
/* Graphs of actors deliver all their loans, although their sources use up the budget. */
#include "tests/doubles/one_sched.h"

#include <stdatomic.h>

#include "actors/loan.h"

#define BUDGET_BYTES (UINT64_C(16) << 20)
#define BUDGET_BUFFERS 512u
#define SHORT_BYTES 100u
#define LONG_BYTES (256u << 10)
#define NODES_MAX 8u
#define KEPT_MAX 4096u

enum { WORK = 1, RESUME };

/* When an actor lends its output. All but the first keep their input until then. */
enum kind { AT_ONCE, AFTER_TIMER, AFTER_ANSWER, AFTER_BATCH, KINDS };

struct node {
	struct petal_address address, to[2]; /* its outputs alternate */
	enum kind kind;
	uint32_t length, copies, batch;
	uint32_t done; /* copies for the present message */
	uint64_t inputs, sent;
	uint32_t first, end; /* of the kept loans */
	struct petal_loan *kept[KEPT_MAX];
};

static struct node nodes[NODES_MAX + 1];
static struct petal_address sink, server;
static atomic_ulong arrived;
static uint64_t now_ns;

static int absorb(struct petal_actor *actor, void *state,
		  const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	(void)mail;
	arrived++;
	return 0;
}

static int never_read(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	(void)mail;
	return PETAL_ACTOR_LATER;
}

static int serve(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	return outcome_of(petal_sched_answer(sched, mail->from, mail->request,
					     RESUME, NULL, 0));
}

static int lend_to(struct petal_address to, uint32_t length)
{
	struct petal_loan *loan;
	int err = petal_sched_loan(sched, length, &loan);

	if (err < 0)
		return err;
	err = petal_sched_send_loan(sched, to, WORK, loan, length);
	petal_sched_release(sched, loan);
	return err;
}

/* @inputs: how many kept loans it releases afterwards. */
static int lend_copies(struct node *node, uint32_t inputs)
{
	for (; node->done < node->copies; node->done++, node->sent++) {
		int err = lend_to(node->to[node->sent % 2], node->length);

		if (err < 0)
			return outcome_of(err);
	}
	node->done = 0;
	while (inputs-- > 0)
		petal_sched_release(sched,
				    node->kept[node->first++ % KEPT_MAX]);
	return 0;
}

static int run_node(struct petal_actor *actor, void *state,
		    const struct petal_mail *mail)
{
	struct node *node = state;
	uint32_t request;

	(void)actor;
	if (mail->type == RESUME)
		return lend_copies(node, 1);
	if (node->kind == AT_ONCE)
		return lend_copies(node, 0);
	if (node->kind == AFTER_BATCH &&
	    node->end - node->first == node->batch - 1)
		return lend_copies(node, node->batch - 1);
	assert_true(node->end - node->first < KEPT_MAX);
	assert_ok(petal_sched_keep(sched, &node->kept[node->end++ % KEPT_MAX]));
	if (node->kind == AFTER_TIMER)
		return petal_sched_after(sched, PETAL_MS(1), RESUME, NULL, 0);
	if (node->kind == AFTER_ANSWER)
		return petal_sched_ask(sched, server, WORK, NULL, 0,
				       PETAL_CLOCK_NEVER, &request);
	return 0;
}

static void begin(unsigned threads, uint64_t seed)
{
	arrived = 0;
	now_ns = 0;
	open_with((struct petal_sched_options){ .memory_bytes = BUDGET_BYTES,
						.actors_max = 300,
						.inbox_max = 1u << 16,
						.threads = threads,
						.seed = threads == 0 ? seed
								     : 0 });
	sink = spawn(absorb, NULL, 0);
	server = spawn(serve, NULL, 0);
}

static struct node *add(unsigned index, uint32_t length, uint32_t copies,
			struct petal_address to)
{
	struct node *node = &nodes[index];

	*node = (struct node){ .to = { to, to },
			       .length = length,
			       .copies = copies };
	node->address = spawn(run_node, node, 0);
	return node;
}

static void start(const struct node *source)
{
	assert_ok(petal_sched_send(sched, source->address, WORK, NULL, 0));
}

/* Without threads: runs until nothing more is due, or until the time @until_ns. */
static void run_until(uint64_t until_ns)
{
	for (uint64_t due_ns = now_ns; due_ns <= until_ns;) {
		now_ns = due_ns;
		due_ns = petal_sched_run(sched, now_ns);
	}
}

static uint32_t lent(void)
{
	struct petal_loan_counts counts = { .size = sizeof(counts) };

	assert_ok(petal_sched_loan_counts(sched, &counts));
	return counts.lent;
}

static unsigned below(uint64_t *seed, unsigned limit)
{
	return (unsigned)(petal_test_random(seed) % limit);
}

/* An output may go to any later node. The node after the last one stands for the sink. */
static void play(uint64_t number, unsigned threads)
{
	uint64_t seed = number;
	const unsigned count = 2 + below(&seed, NODES_MAX - 1);
	unsigned to[NODES_MAX][2];

	begin(threads, number);
	nodes[count] = (struct node){ .address = sink };
	for (unsigned i = count; i-- > 0;) {
		struct node *node =
			add(i, below(&seed, 2) ? SHORT_BYTES : LONG_BYTES,
			    i == 0 ? 700 : 1 + (below(&seed, 4) == 0), sink);

		node->kind = i == 0 ? AT_ONCE : below(&seed, KINDS);
		node->batch = 2 + below(&seed, 6);
		to[i][0] = i + 1;
		to[i][1] = i + 1 + below(&seed, count - i);
		for (unsigned side = 0; side < 2; side++)
			node->to[side] = nodes[to[i][side]].address;
	}
	nodes[0].inputs = 1;
	for (unsigned i = 0; i < count; i++) {
		const struct node *node = &nodes[i];
		uint64_t outputs =
			node->inputs /
			(node->kind == AFTER_BATCH ? node->batch : 1) *
			node->copies;

		nodes[to[i][0]].inputs += (outputs + 1) / 2;
		nodes[to[i][1]].inputs += outputs / 2;
	}
	start(&nodes[0]);
	if (threads == 0)
		run_until(PETAL_S(10));
	else
		petal_sched_wait(sched, petal_clock_now_ns() + PETAL_S(60));
	if (arrived != nodes[count].inputs)
		fail_msg("graph %llu: %lu of %llu loans came",
			 (unsigned long long)number, (unsigned long)arrived,
			 (unsigned long long)nodes[count].inputs);
	petal_sched_close(sched);
}

static void graphs__flow_behind_a_fast_source(void **state)
{
	(void)state;
	for (uint64_t number = 1; number <= 40; number++)
		play(number, 0);
}

static void graphs__flow_on_several_threads(void **state)
{
	(void)state;
	for (uint64_t number = 101; number <= 108; number++)
		play(number, 1 + number % 3);
}

static void batch__fills_behind_a_splitter(void **state)
{
	struct node *batcher;

	(void)state;
	begin(0, 0);
	batcher = add(2, SHORT_BYTES, 1, sink);
	batcher->kind = AFTER_BATCH;
	batcher->batch = 100;
	start(add(0, SHORT_BYTES, 1000,
		  add(1, SHORT_BYTES, 3, batcher->address)->address));
	run_until(PETAL_S(2));
	assert_int_equal(arrived, 30);
	petal_sched_close(sched);
}

/* Keeps the loans of one sender, and releases one for each loan of any other. */
static int zip(struct petal_actor *actor, void *state,
	       const struct petal_mail *mail)
{
	struct node *node = state;

	if (petal_address_equal(mail->from, node->to[0]))
		return petal_sched_keep(sched,
					&node->kept[node->end++ % KEPT_MAX]);
	if (node->first != node->end)
		petal_sched_release(sched,
				    node->kept[node->first++ % KEPT_MAX]);
	return absorb(actor, state, mail);
}

static void source__lends_although_another_has_the_whole_budget(void **state)
{
	struct petal_address zipper;

	(void)state;
	begin(0, 0);
	nodes[2] = (struct node){ 0 };
	zipper = spawn(zip, &nodes[2], 0);
	nodes[2].to[0] = add(0, SHORT_BYTES, 2000, zipper)->address;
	start(&nodes[0]);
	run_until(PETAL_S(1));
	assert_int_equal(lent(), BUDGET_BUFFERS);
	start(add(1, SHORT_BYTES, 2000, zipper));
	run_until(PETAL_S(3));
	assert_int_equal(arrived, 2000);
	petal_sched_close(sched);
}

static void source__never_exceeds_the_budget_alone(void **state)
{
	(void)state;
	begin(0, 0);
	start(add(0, SHORT_BYTES, 2000, spawn(never_read, NULL, 0)));
	run_until(PETAL_S(86400));
	assert_int_equal(lent(), BUDGET_BUFFERS);
	petal_sched_close(sched);
}

static int flood(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	int err;

	(void)actor;
	(void)mail;
	while ((err = lend_to(*(struct petal_address *)state, LONG_BYTES)) == 0)
		continue;
	return outcome_of(err);
}

static void sources__grow_slowly_before_a_stuck_consumer(void **state)
{
	const uint32_t budget = BUDGET_BYTES / LONG_BYTES;
	struct petal_address stuck;

	(void)state;
	begin(0, 0);
	stuck = spawn(never_read, NULL, 0);
	for (unsigned i = 0; i < 100; i++)
		assert_ok(petal_sched_send(sched, spawn(flood, &stuck, 0), WORK,
					   NULL, 0));
	run_until(PETAL_MS(900));
	assert_int_equal(lent(), budget);
	run_until(PETAL_S(60));
	assert_in_range(lent(), budget + 2, 2 * budget);
	petal_sched_close(sched);
}

static void stage__grows_slowly_before_a_stuck_consumer(void **state)
{
	const uint32_t budget = BUDGET_BYTES / LONG_BYTES;

	(void)state;
	begin(0, 0);
	start(add(
		0, LONG_BYTES, 1000,
		add(1, LONG_BYTES, 1000, spawn(never_read, NULL, 0))->address));
	run_until(0);
	assert_int_equal(lent(), budget + 4);
	run_until(PETAL_MS(300));
	assert_in_range(lent(), budget + 5, budget * 2 - 1);
	run_until(PETAL_S(86400));
	assert_int_equal(lent(), 2 * budget);
	petal_sched_close(sched);
}

static int serve_loan(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	struct petal_loan *loan;
	int err = petal_sched_loan(sched, SHORT_BYTES, &loan);

	(void)actor;
	(void)state;
	if (err < 0)
		return outcome_of(err);
	err = petal_sched_answer_loan(sched, mail->from, mail->request, RESUME,
				      loan, SHORT_BYTES);
	petal_sched_release(sched, loan);
	return outcome_of(err);
}

static void server__answers_by_loans_beside_many_sources(void **state)
{
	struct node *asker;

	(void)state;
	begin(0, 0);
	server = spawn(serve_loan, NULL, 0);
	asker = add(NODES_MAX, SHORT_BYTES, 1, sink);
	asker->kind = AFTER_ANSWER;
	for (unsigned i = 0; i < NODES_MAX; i++)
		start(add(i, SHORT_BYTES, 200, asker->address));
	run_until(PETAL_S(2));
	assert_int_equal(arrived, NODES_MAX * 200);
	petal_sched_close(sched);
}

static int ask_with_loan(struct petal_actor *actor, void *state,
			 const struct petal_mail *mail)
{
	struct petal_loan *loan;
	uint32_t request;
	int err;

	if (mail->is_answer)
		return absorb(actor, state, mail);
	if (mail->type != WORK)
		return 0;
	err = petal_sched_loan(sched, LONG_BYTES, &loan);
	if (err < 0)
		return outcome_of(err);
	err = petal_sched_ask_loan(sched, server, WORK, loan, LONG_BYTES,
				   PETAL_CLOCK_NEVER, &request);
	petal_sched_release(sched, loan);
	return outcome_of(err);
}

static void answers__pass_the_backlog_that_waits_for_them(void **state)
{
	struct petal_address client;

	(void)state;
	begin(0, 0);
	server = spawn(serve_loan, NULL, 0);
	client = spawn(ask_with_loan, NULL, 0);
	for (unsigned i = 0; i < 2000; i++)
		assert_ok(petal_sched_send(sched, client, WORK, NULL, 0));
	run_until(0);
	assert_int_equal(arrived, 2000);
	petal_sched_close(sched);
}

static int report_and_serve(struct petal_actor *actor, void *state,
			    const struct petal_mail *mail)
{
	bool *has_reported = state;
	int outcome;

	if (!*has_reported &&
	    petal_sched_send(sched, mail->from, RESUME, NULL, 0) < 0)
		return PETAL_ACTOR_LATER;
	outcome = serve_loan(actor, state, mail);
	*has_reported = outcome != 0;
	return outcome;
}

static int give_jobs(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	struct node *node = state;

	(void)actor;
	(void)mail;
	for (; node->done < node->copies; node->done++)
		if (petal_sched_send(sched, node->to[0], WORK, NULL, 0) < 0)
			return PETAL_ACTOR_LATER;
	return 0;
}

static void asker__goes_on_while_its_server_waits_for_its_inbox(void **state)
{
	(void)state;
	arrived = now_ns = 0;
	open_with((struct petal_sched_options){ .memory_bytes = BUDGET_BYTES,
						.actors_max = 100,
						.inbox_max = 100 });
	server = spawn(report_and_serve, NULL, sizeof(bool));
	nodes[0] = (struct node){ .to = { spawn(ask_with_loan, NULL, 0) },
				  .copies = 1000 };
	nodes[0].address = spawn(give_jobs, &nodes[0], 0);
	start(&nodes[0]);
	run_until(PETAL_S(60));
	assert_int_equal(arrived, 1000);
	petal_sched_close(sched);
}

/* Asks twice for each job, and checks that nothing comes between the two, or out of order. */
static int ask_twice(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	struct node *node = state;
	uint32_t request;

	if (mail->type == WORK) {
		for (; node->done < 2; node->done++)
			if (petal_sched_ask(sched, server, WORK, NULL, 0,
					    PETAL_CLOCK_NEVER, &request) < 0)
				return PETAL_ACTOR_LATER;
		node->done = 0;
		return 0;
	}
	assert_int_equal(node->done, 0);
	assert_int_equal(mail->is_answer, node->inputs++ % 2);
	if (!mail->is_answer)
		return 0;
	assert_int_equal(mail->request, arrived + 1);
	return absorb(actor, state, mail);
}

static void answers__keep_their_senders_order_and_split_no_message(void **state)
{
	(void)state;
	for (uint64_t seed = 0; seed < 4; seed++) {
		struct petal_address client;

		arrived = now_ns = 0;
		open_with((struct petal_sched_options){ .memory_bytes =
								BUDGET_BYTES,
							.actors_max = 100,
							.inbox_max = 4000,
							.seed = seed });
		server = spawn(report_and_serve, NULL, sizeof(bool));
		nodes[0] = (struct node){ 0 };
		client = spawn(ask_twice, &nodes[0], 0);
		for (unsigned i = 0; i < 3000; i++)
			assert_ok(
				petal_sched_send(sched, client, WORK, NULL, 0));
		run_until(PETAL_S(60));
		assert_int_equal(arrived, 6000);
		petal_sched_close(sched);
	}
}

/* Takes one message each 10 ms. */
static int absorb_slowly(struct petal_actor *actor, void *state,
			 const struct petal_mail *mail)
{
	return arrived * PETAL_MS(10) >= now_ns ? PETAL_ACTOR_LATER
						: absorb(actor, state, mail);
}

static void source__gets_a_long_buffer_beside_a_stream(void **state)
{
	struct node *still;

	(void)state;
	begin(0, 0);
	start(add(0, LONG_BYTES, 10000, spawn(absorb_slowly, NULL, 0)));
	run_until(0);
	still = add(1, 8 * LONG_BYTES, 1, spawn(idle, NULL, 0));
	start(still);
	for (; now_ns < PETAL_S(2); now_ns += PETAL_MS(10))
		petal_sched_run(sched, now_ns);
	assert_int_equal(still->sent, 1);
	petal_sched_close(sched);
}

static void source__gets_more_than_two_buffers(void **state)
{
	struct node *batcher;

	(void)state;
	begin(0, 0);
	start(add(0, SHORT_BYTES, 1000, spawn(never_read, NULL, 0)));
	run_until(0);
	batcher = add(2, SHORT_BYTES, 1, sink);
	batcher->kind = AFTER_BATCH;
	batcher->batch = 7;
	start(add(1, SHORT_BYTES, 70, batcher->address));
	run_until(PETAL_S(8));
	assert_int_equal(arrived, 10);
	petal_sched_close(sched);
}

/* An actor for one frame. It fills three buffers before it sends any. */
struct job {
	uint32_t count;
	struct petal_loan *planes[3];
};

static int run_job(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	struct job *job = state;

	(void)actor;
	(void)mail;
	for (; job->count < 3; job->count++)
		if (petal_sched_loan(sched, LONG_BYTES,
				     &job->planes[job->count]) < 0)
			return PETAL_ACTOR_LATER;
	for (unsigned i = 0; i < 3; i++)
		assert_ok(petal_sched_send_loan(sched, sink, WORK,
						job->planes[i], LONG_BYTES));
	return PETAL_ACTOR_STOP;
}

static int deal(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	const struct job job = { 0 };

	(void)actor;
	(void)state;
	(void)mail;
	return petal_sched_forward(
		sched, spawn(run_job, (void *)&job, sizeof(job)), WORK);
}

static int absorb_later(struct petal_actor *actor, void *state,
			const struct petal_mail *mail)
{
	return now_ns == 0 ? PETAL_ACTOR_LATER : absorb(actor, state, mail);
}

static void jobs__share_the_reserve_and_finish(void **state)
{
	(void)state;
	for (uint64_t seed = 0; seed < 4; seed++) {
		begin(0, seed);
		sink = spawn(absorb_later, NULL, 0);
		start(add(0, LONG_BYTES, 200, spawn(deal, NULL, 0)));
		run_until(0);
		assert_in_range(lent(), 1, BUDGET_BYTES / LONG_BYTES * 3 / 2);
		now_ns = 1;
		run_until(1);
		assert_int_equal(arrived, 600);
		petal_sched_close(sched);
	}
}

/* The arena is as large as the budget, so the stage's buffers lie on the heap. */
static void stage__lends_although_a_fixed_arena_is_full(void **state)
{
	const struct petal_channel_setup setup = {
		.size = sizeof(setup),
		.flags = PETAL_CHANNEL_FIXED,
		.arena_bytes = UINT64_C(4) * LONG_BYTES,
	};

	(void)state;
	begin(0, 0);
	assert_ok(petal_sched_loan_memory(sched, &setup));
	start(add(0, LONG_BYTES, 50, add(1, LONG_BYTES, 2, sink)->address));
	run_until(0);
	assert_int_equal(arrived, 100);
	assert_int_equal(lent(), 0);
	petal_sched_close(sched);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(graphs__flow_behind_a_fast_source),
		cmocka_unit_test(graphs__flow_on_several_threads),
		cmocka_unit_test(batch__fills_behind_a_splitter),
		cmocka_unit_test(
			source__lends_although_another_has_the_whole_budget),
		cmocka_unit_test(source__never_exceeds_the_budget_alone),
		cmocka_unit_test(sources__grow_slowly_before_a_stuck_consumer),
		cmocka_unit_test(stage__grows_slowly_before_a_stuck_consumer),
		cmocka_unit_test(server__answers_by_loans_beside_many_sources),
		cmocka_unit_test(answers__pass_the_backlog_that_waits_for_them),
		cmocka_unit_test(source__gets_a_long_buffer_beside_a_stream),
		cmocka_unit_test(source__gets_more_than_two_buffers),
		cmocka_unit_test(
			asker__goes_on_while_its_server_waits_for_its_inbox),
		cmocka_unit_test(
			answers__keep_their_senders_order_and_split_no_message),
		cmocka_unit_test(jobs__share_the_reserve_and_finish),
		cmocka_unit_test(stage__lends_although_a_fixed_arena_is_full),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
