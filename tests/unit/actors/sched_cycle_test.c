/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Loans that flow in a cycle, behind a feeder that keeps the clients' inboxes full:
 *
 *    feeder -> (router) -> client -> (relays) -> server
 *                            ^---- notes, reply ----'
 *
 * Harder: PETAL_TEST_HARDER=100 for a hundred times as many cycles.
 */
#include "tests/doubles/one_sched.h"

#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/param.h>

#include "actors/loan.h"
#include "actors/troupe.h"

#define BUDGET_BYTES (UINT64_C(8) << 20)
#define BUDGET_BUFFERS 512u
#define SHORT_BYTES 100u
#define LONG_BYTES (128u << 10)
#define WORK_MAX 3000u /* messages for the server */
#define CLIENTS_MAX 3u
#define PEERS_MAX 3u

enum { JOB = 1, WORK, NOTE = 50, REPLY, RESUME };

/* Where the server runs. */
enum place { TOGETHER, IN_PLACE, AS_COPIES };

struct cycle {
	uint32_t jobs, clients, relays, inbox_max;
	uint32_t parts, notes; /* of the work for a job; before a reply */
	uint32_t job_bytes, work_bytes, note_bytes,
		reply_bytes; /* 0: a plain message */
	bool has_router, asks, defers;
	bool keeps;    /* a client releases its work when the reply comes */
	bool lends_on; /* a client lends a result to a sink for each reply */
	bool needs_scratch; /* a client takes two buffers at once, or none */
	uint32_t types;     /* through which a feeder cycles; 0: one */
	uint32_t run;       /* jobs in a row with one type; 0: one */
	bool mixes_types;   /* each feeder has its own */
};

/* The beginning of each message. */
struct order {
	uint32_t client, number;
};

struct party {
	struct petal_sched *sched;
	struct petal_address next;
	struct party *onward;
	struct petal_address clients[CLIENTS_MAX];
	uint32_t index, done, sent, notes;
	atomic_uint replies;
	bool keeps;
	struct petal_loan *kept[WORK_MAX];
};

/* The content of the server's timer. */
struct task {
	struct order order;
	struct petal_address from;
	uint32_t request;
	struct petal_loan *kept;
};

static struct cycle cycle;
static struct party clients[CLIENTS_MAX], others[CLIENTS_MAX + 5];
static unsigned other_count;
static atomic_uint most_lent;
/* A race detector sees no order between two schedulers without this. */
static atomic_bool is_built;
static char *directory;

static int lend(struct party *p, uint32_t length, struct order order,
		struct petal_loan **ret_loan)
{
	struct petal_loan_counts counts = { .size = sizeof(counts) };
	int err = length == 0 ? 0
			      : petal_sched_loan(p->sched, length, ret_loan);

	if (length == 0 || err < 0)
		return err;
	memcpy(petal_loan_bytes(*ret_loan), &order, sizeof(order));
	if (order.number % 16 == 0)
		assert_ok(petal_sched_loan_counts(p->sched, &counts));
	if (counts.lent > most_lent)
		most_lent = counts.lent;
	return 0;
}

static void keep_or_release(struct party *p, struct petal_loan *loan, int err)
{
	if (p->keeps && err == 0)
		p->kept[p->sent] = loan;
	else
		petal_sched_release(p->sched, loan);
}

static int send_order(struct party *p, struct petal_address to, uint32_t type,
		      uint32_t length, struct order order)
{
	struct petal_loan *loan = NULL;
	int err = lend(p, length, order, &loan);

	if (err == 0)
		err = loan != NULL ? petal_sched_send_loan(p->sched, to, type,
							   loan, length)
				   : petal_sched_send(p->sched, to, type,
						      &order, sizeof(order));
	keep_or_release(p, loan, err);
	return err;
}

static int ask_order(struct party *p, uint32_t type, uint32_t length,
		     struct order order)
{
	struct petal_loan *loan = NULL;
	int err = lend(p, length, order, &loan);
	uint32_t request;

	if (err == 0 && loan != NULL)
		err = petal_sched_ask_loan(p->sched, p->next, type, loan,
					   length, PETAL_CLOCK_NEVER, &request);
	else if (err == 0)
		err = petal_sched_ask(p->sched, p->next, type, &order,
				      sizeof(order), PETAL_CLOCK_NEVER,
				      &request);
	keep_or_release(p, loan, err);
	return err;
}

static int answer_task(struct party *p, const struct task *task)
{
	struct petal_loan *loan = NULL;
	int err = lend(p, cycle.reply_bytes, task->order, &loan);

	if (err == 0 && loan != NULL)
		err = petal_sched_answer_loan(p->sched, task->from,
					      task->request, REPLY, loan,
					      cycle.reply_bytes);
	else if (err == 0)
		err = petal_sched_answer(p->sched, task->from, task->request,
					 REPLY, &task->order,
					 sizeof(task->order));
	petal_sched_release(p->sched, loan);
	return err;
}

static struct order order_in(const struct petal_mail *mail)
{
	struct order order;

	memcpy(&order, mail->bytes, sizeof(order));
	return order;
}

static int feed(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	struct party *p = state;

	(void)actor;
	(void)mail;
	for (; p->sent < cycle.jobs; p->sent++) {
		const struct order order = { p->index, p->sent };
		const uint32_t type =
			JOB + (cycle.mixes_types ? p->index : 0) +
			p->sent / MAX(cycle.run, 1) % MAX(cycle.types, 1);
		int err = cycle.has_router
				  ? ask_order(p, type, cycle.job_bytes, order)
				  : send_order(p, p->next, type,
					       cycle.job_bytes, order);

		if (err < 0)
			return outcome_of(err);
	}
	return 0;
}

static int route(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	struct party *p = state;

	(void)actor;
	return outcome_of(petal_sched_forward(
		p->sched, p->clients[order_in(mail).client], JOB));
}

/* Checks the order of each sender's messages. */
static int run_client(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	const struct order order = order_in(mail);
	struct party *p = state;
	int err;

	(void)actor;
	if (mail->type != JOB) {
		assert_int_equal(p->sent % cycle.parts, 0);
		assert_int_equal(order.number, p->replies);
		assert_int_equal(mail->type,
				 p->notes < cycle.notes ? NOTE : REPLY);
		if (mail->type == REPLY && cycle.lends_on &&
		    send_order(p->onward, p->onward->next, WORK, SHORT_BYTES,
			       order) < 0)
			return PETAL_ACTOR_LATER;
		p->notes = mail->type == NOTE ? p->notes + 1 : 0;
		return mail->type == REPLY
			       ? petal_sched_release(p->sched,
						     p->kept[p->replies++])
			       : 0;
	}
	assert_int_equal(order.number, p->sent / cycle.parts);
	do {
		const struct order part = { order.client, p->sent };
		struct petal_loan *scratch = NULL;

		err = cycle.needs_scratch
			      ? petal_sched_loan(p->sched, SHORT_BYTES,
						 &scratch)
			      : 0;
		if (err == 0)
			err = cycle.asks ? ask_order(p, WORK, cycle.work_bytes,
						     part)
					 : send_order(p, p->next, WORK,
						      cycle.work_bytes, part);
		petal_sched_release(p->sched, scratch);
	} while (err == 0 && ++p->sent % cycle.parts != 0);
	return outcome_of(err);
}

static int relay(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	struct party *p = state;

	(void)actor;
	return outcome_of(
		cycle.asks ? petal_sched_forward(p->sched, p->next, WORK)
			   : send_order(p, p->next, WORK, cycle.work_bytes,
					order_in(mail)));
}

static int serve(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	struct task task = { order_in(mail), mail->from, mail->request, NULL };
	struct party *p = state;
	int err = 0;

	(void)actor;
	(void)atomic_load(&is_built);
	if (mail->type == RESUME) {
		memcpy(&task, mail->bytes, sizeof(task));
	} else if (cycle.defers) {
		if (cycle.work_bytes > 0)
			assert_ok(petal_sched_keep(p->sched, &task.kept));
		err = petal_sched_send(p->sched, petal_sched_self(p->sched),
				       RESUME, &task, sizeof(task));
		if (err < 0)
			petal_sched_release(p->sched, task.kept);
		return outcome_of(err);
	}
	for (; err == 0 && p->done < cycle.notes; p->done += err == 0)
		err = send_order(p, p->clients[task.order.client], NOTE,
				 cycle.note_bytes, task.order);
	if (err == 0)
		err = cycle.asks ? answer_task(p, &task)
				 : send_order(p, p->clients[task.order.client],
					      REPLY, cycle.reply_bytes,
					      task.order);
	if (err < 0)
		return outcome_of(err);
	p->done = 0;
	return petal_sched_release(p->sched, task.kept);
}

/* ---- building ---- */

static struct petal_sched *open_process(unsigned index, enum place place,
					uint32_t inbox_max)
{
	struct petal_channel_setup setup = { .size = sizeof(setup),
					     .arena_bytes = BUDGET_BYTES };
	char home[108], folder[256];

	snprintf(home, sizeof(home), "%s/p%u", directory, index);
	snprintf(folder, sizeof(folder), "%s/loans%u", directory,
		 place == AS_COPIES ? index : 0);
	open_with((struct petal_sched_options){
		.threads = 1, .home = home, .inbox_max = inbox_max });
	setup.folder = folder;
	assert_ok(petal_sched_loan_memory(sched, &setup));
	return sched;
}

/* The address that an actor of the process @index has in @from. */
static struct petal_address import(struct petal_sched *from,
				   struct petal_sched *owner, unsigned index,
				   struct petal_address actor)
{
	static unsigned serial;
	const uint64_t until_ns = petal_clock_now_ns() + PETAL_S(60);
	char name[32], far[48];

	if (from == owner)
		return actor;
	snprintf(name, sizeof(name), "a%u", serial++);
	snprintf(far, sizeof(far), "%s@p%u", name, index);
	assert_ok(petal_sched_name(owner, actor, name));
	while (petal_sched_find(from, far, &actor) < 0) {
		assert_true(petal_clock_now_ns() < until_ns);
		poll(NULL, 0, 1);
	}
	return actor;
}

static struct party *add_party(struct petal_sched *owner,
			       struct petal_address next)
{
	others[other_count] = (struct party){ .sched = owner, .next = next };
	sched = owner;
	return &others[other_count++];
}

static void start_feeder(struct petal_sched *owner, struct petal_address to,
			 uint32_t client)
{
	struct party *feeder = add_party(owner, to);

	feeder->index = client;
	assert_ok(
		petal_sched_send(owner, spawn(feed, feeder, 0), JOB, NULL, 0));
}

static void build(struct petal_sched *here, struct petal_sched *there)
{
	struct petal_address next = { 0 }, by;
	struct party *server, *router, *onward;

	other_count = 0;
	most_lent = 0;
	server = add_party(there, next);
	next = import(here, there, 1, spawn(serve, server, 0));
	for (unsigned i = 0; i < cycle.relays; i++)
		next = spawn(relay, add_party(here, next), 0);
	router = add_party(here, next);
	by = spawn(route, router, 0);
	onward = add_party(here, spawn(idle, NULL, 0));
	for (unsigned i = 0; i < cycle.clients; i++) {
		clients[i] = (struct party){ .sched = here,
					     .next = next,
					     .onward = onward,
					     .keeps = cycle.keeps };
		router->clients[i] = spawn(run_client, &clients[i], 0);
		server->clients[i] = import(there, here, 0, router->clients[i]);
	}
	is_built = true;
	for (unsigned i = 0; i < cycle.clients; i++)
		start_feeder(here, cycle.has_router ? by : router->clients[i],
			     i);
}

static uint32_t any_of(uint64_t *seed, uint32_t a, uint32_t b, uint32_t c)
{
	return (uint32_t[]){ a, b, c }[petal_test_random(seed) % 3];
}

static void draw_cycle(uint64_t seed)
{
	cycle.clients = any_of(&seed, 1, 1, CLIENTS_MAX);
	cycle.relays = any_of(&seed, 0, 1, 2);
	cycle.notes = any_of(&seed, 0, 1, 3);
	cycle.inbox_max = any_of(&seed, 16, 200, 1024);
	cycle.work_bytes = any_of(&seed, 0, SHORT_BYTES, LONG_BYTES);
	cycle.reply_bytes = any_of(&seed, 0, SHORT_BYTES, LONG_BYTES);
	cycle.has_router = any_of(&seed, false, false, true);
	cycle.asks = petal_test_random(&seed) % 2;
	cycle.defers = any_of(&seed, false, false, true);
	cycle.job_bytes = any_of(&seed, 0, 0, SHORT_BYTES);
	cycle.note_bytes = any_of(&seed, 0, 0, LONG_BYTES);
	cycle.parts = any_of(&seed, 1, 1, 6);
	cycle.keeps = petal_test_random(&seed) % 2;
	cycle.lends_on = any_of(&seed, false, false, true);
	cycle.needs_scratch = any_of(&seed, false, false, true);
	cycle.jobs = WORK_MAX / cycle.clients / cycle.parts;
}

static void run_between(uint64_t now_ns, uint64_t until_ns)
{
	while (now_ns <= until_ns)
		now_ns = petal_sched_run(sched, now_ns);
}

static void run_for(uint64_t time_ns)
{
	run_between(0, time_ns);
}

static unsigned replies(void)
{
	unsigned count = 0;

	for (unsigned i = 0; i < cycle.clients; i++)
		count += clients[i].replies;
	return count;
}

static bool is_done(void)
{
	return replies() == cycle.clients * cycle.jobs * cycle.parts;
}

static bool report(uint64_t number, bool is_right)
{
	if (is_right)
		return true;
	print_error(
		"cycle %llu: %u replies, %u buffers at once; %u clients, %u relays, inbox %u, "
		"job %u B, work %u x %u B, notes %u x %u B, reply %u B%s%s%s%s%s%s\n",
		(unsigned long long)number, replies(), (unsigned)most_lent,
		cycle.clients, cycle.relays, cycle.inbox_max, cycle.job_bytes,
		cycle.parts, cycle.work_bytes, cycle.notes, cycle.note_bytes,
		cycle.reply_bytes, cycle.has_router ? ", router" : "",
		cycle.asks ? ", asks" : "", cycle.defers ? ", defers" : "",
		cycle.keeps ? ", keeps" : "",
		cycle.lends_on ? ", lends on" : "",
		cycle.needs_scratch ? ", scratch" : "");
	return false;
}

/* ---- tests ---- */

static void cycles__flow_within_a_process(void **state)
{
	unsigned failures = 0;

	(void)state;
	for (uint64_t number = 1; number <= petal_test_rounds(30); number++) {
		const struct petal_channel_setup setup = {
			.size = sizeof(setup), .arena_bytes = BUDGET_BYTES
		};

		draw_cycle(number);
		open_with((struct petal_sched_options){ .actors_max = 100,
							.inbox_max =
								cycle.inbox_max,
							.seed = number });
		assert_ok(petal_sched_loan_memory(sched, &setup));
		build(sched, sched);
		run_for(PETAL_S(5));
		failures += !report(
			number, is_done() && most_lent <= 3 * BUDGET_BUFFERS);
		petal_sched_close(sched);
	}
	assert_int_equal(failures, 0);
}

static void
scatter__sends_more_requests_than_the_budget_has_buffers(void **state)
{
	(void)state;
	cycle = (struct cycle){ .jobs = 1,
				.clients = 1,
				.parts = WORK_MAX,
				.work_bytes = SHORT_BYTES,
				.reply_bytes = SHORT_BYTES,
				.asks = true };
	open_with((struct petal_sched_options){ .actors_max = 100 });
	build(sched, sched);
	run_for(PETAL_S(1));
	assert_true(is_done());
	petal_sched_close(sched);
}

static bool await_replies(void)
{
	uint64_t until_ns = 0;

	for (unsigned seen = UINT32_MAX; !is_done(); poll(NULL, 0, 1)) {
		if (replies() != seen)
			until_ns = petal_clock_now_ns() + PETAL_S(20);
		seen = replies();
		if (petal_clock_now_ns() > until_ns)
			return false;
	}
	return true;
}

static void play_between_processes(enum place place)
{
	unsigned failures = 0;

	for (uint64_t number = 1; number <= petal_test_rounds(8); number++) {
		struct petal_sched *both[2];

		draw_cycle(number);
		for (unsigned i = 0; i < 2; i++)
			both[i] = open_process(i, place, cycle.inbox_max);
		build(both[0], both[1]);
		failures += !report(number, await_replies());
		for (unsigned i = 0; i < 2; i++)
			petal_sched_close_within(both[i], PETAL_MS(100));
	}
	assert_int_equal(failures, 0);
}

static void cycles__flow_between_processes_in_place(void **state)
{
	(void)state;
	play_between_processes(IN_PLACE);
}

static void cycles__flow_between_processes_as_copies(void **state)
{
	(void)state;
	play_between_processes(AS_COPIES);
}

/* Sends copies for each job, and counts those that it gets. */
static int exchange(struct petal_actor *actor, void *state,
		    const struct petal_mail *mail)
{
	struct party *p = state;

	(void)actor;
	while (mail->type == JOB) {
		int err = send_order(p, p->next, WORK, LONG_BYTES,
				     (struct order){ 0, p->sent });

		if (err < 0 || ++p->sent % cycle.parts == 0)
			return outcome_of(err);
	}
	assert_int_equal(order_in(mail).number, p->replies++);
	return 0;
}

static void copies__go_round_peers_whose_inboxes_are_full(void **state)
{
	(void)state;
	for (unsigned round = 0; round < 6; round++) {
		struct petal_address peers[PEERS_MAX];

		/* In the last rounds, one job has more copies than the budget. */
		cycle = (struct cycle){ .jobs = round < 4 ? 500 : 3,
					.parts = round < 4 ? 1 : 80,
					.clients = 2 + round % 2,
					.inbox_max = round < 2 ? 16 : 200 };
		other_count = 0;
		for (unsigned i = 0; i < cycle.clients; i++) {
			clients[i] = (struct party){ .sched = open_process(
							     i, AS_COPIES,
							     cycle.inbox_max) };
			peers[i] = spawn(exchange, &clients[i], 0);
		}
		for (unsigned i = 0; i < cycle.clients; i++) {
			unsigned next = (i + 1) % cycle.clients;

			clients[i].next = import(clients[i].sched,
						 clients[next].sched, next,
						 peers[next]);
		}
		for (unsigned i = 0; i < cycle.clients; i++)
			start_feeder(clients[i].sched, peers[i], i);
		assert_true(report(round, await_replies()));
		for (unsigned i = 0; i < cycle.clients; i++)
			petal_sched_close(clients[i].sched);
	}
}

/* No loan descends from another, so no actor sees a reply. */
static void loans__go_round_peers_of_one_process(void **state)
{
	struct petal_address peers[PEERS_MAX];

	(void)state;
	cycle = (struct cycle){ .jobs = 100, .parts = 3, .clients = PEERS_MAX };
	other_count = 0;
	open_with((struct petal_sched_options){ .actors_max = 100,
						.memory_bytes = BUDGET_BYTES });
	for (unsigned i = 0; i < PEERS_MAX; i++)
		peers[i] = spawn(exchange, &clients[i], 0);
	for (unsigned i = 0; i < PEERS_MAX; i++) {
		clients[i] =
			(struct party){ .sched = sched,
					.next = peers[(i + 1) % PEERS_MAX] };
		start_feeder(sched, peers[i], i);
	}
	run_for(PETAL_S(5));
	assert_true(report(0, is_done()));
	petal_sched_close(sched);
}

/* The server is the first actor, and its address differs from a thread's only in its generation. */
static void client__of_a_thread_gets_its_replies(void **state)
{
	(void)state;
	cycle = (struct cycle){ .clients = 1,
				.parts = 1,
				.work_bytes = SHORT_BYTES,
				.reply_bytes = SHORT_BYTES };
	open_with((struct petal_sched_options){ .actors_max = 100,
						.inbox_max = WORK_MAX });
	build(sched, sched);
	for (struct order order = { 0 }; order.number < WORK_MAX;
	     order.number++)
		assert_ok(petal_sched_send(sched, others[0].clients[0], JOB,
					   &order, sizeof(order)));
	run_for(PETAL_S(1));
	assert_int_equal(replies(), WORK_MAX);
	petal_sched_close(sched);
}

#define BATCH 200u

/* Confirms the loans of all clients when it has a batch, and then releases them. */
static int write_batch(struct petal_actor *actor, void *state,
		       const struct petal_mail *mail)
{
	struct party *p = state;

	(void)actor;
	(void)mail;
	if (p->sent < BATCH)
		assert_ok(petal_sched_keep(p->sched, &p->kept[p->sent++]));
	if (p->sent < BATCH)
		return 0;
	for (; p->done < BATCH; p->done++) {
		struct order order;

		memcpy(&order, petal_loan_bytes(p->kept[p->done]),
		       sizeof(order));
		if (petal_sched_send(p->sched, p->clients[order.client], REPLY,
				     &order, sizeof(order)) < 0)
			return PETAL_ACTOR_LATER;
		petal_sched_release(p->sched, p->kept[p->done]);
	}
	p->sent = p->done = 0;
	return 0;
}

static void writer__confirms_a_batch_to_several_clients(void **state)
{
	struct petal_address address;
	struct party *writer;

	(void)state;
	cycle = (struct cycle){ .jobs = WORK_MAX,
				.clients = CLIENTS_MAX,
				.parts = 1,
				.work_bytes = SHORT_BYTES };
	other_count = 0;
	open_with((struct petal_sched_options){ .actors_max = 100, .seed = 1 });
	writer = add_party(sched, (struct petal_address){ 0 });
	address = spawn(write_batch, writer, 0);
	for (unsigned i = 0; i < cycle.clients; i++) {
		clients[i] = (struct party){ .sched = sched,
					     .next = address,
					     .keeps = true };
		writer->clients[i] = spawn(run_client, &clients[i], 0);
		start_feeder(sched, writer->clients[i], i);
	}
	run_for(PETAL_S(10));
	assert_true(report(0, is_done()));
	petal_sched_close(sched);
}

#define WORKERS 150u

static int deal(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	const struct petal_address *workers = state;

	(void)actor;
	if (mail->is_answer) {
		clients[0].replies++;
		return 0;
	}
	clients[0].next = workers[order_in(mail).number % WORKERS];
	return outcome_of(
		ask_order(&clients[0], WORK, LONG_BYTES, order_in(mail)));
}

/* The workers that have answered are idle, and the others wait for those buffers. */
static void pool__may_have_more_workers_than_buffers(void **state)
{
	struct petal_address workers[WORKERS];
	struct party *shared;

	(void)state;
	cycle = (struct cycle){ .jobs = 1500,
				.clients = 1,
				.parts = 1,
				.reply_bytes = LONG_BYTES,
				.asks = true };
	other_count = 0;
	open_with((struct petal_sched_options){ .actors_max = 2 * WORKERS,
						.memory_bytes = BUDGET_BYTES });
	shared = add_party(sched, (struct petal_address){ 0 });
	for (unsigned i = 0; i < WORKERS; i++)
		workers[i] = spawn(serve, shared, 0);
	clients[0] = (struct party){ .sched = sched };
	start_feeder(sched, spawn(deal, workers, 0), 0);
	run_for(PETAL_S(5));
	assert_true(report(0, is_done()));
	petal_sched_close(sched);
}

/* Asks a second server for each 20th part, or lets the first one forward each 10th. */
static int ask_two(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	struct party *p = state;
	int err;

	(void)actor;
	if (mail->is_answer) {
		p->replies++;
		return 0;
	}
	do {
		p->next = p->clients[!cycle.has_router && p->sent % 20 == 0];
		err = ask_order(p, WORK, SHORT_BYTES,
				(struct order){ 0, p->sent });
	} while (err == 0 && ++p->sent % cycle.parts != 0);
	return outcome_of(err);
}

static int serve_or_forward(struct petal_actor *actor, void *state,
			    const struct petal_mail *mail)
{
	struct party *p = state;

	return cycle.has_router && order_in(mail).number % 10 == 0
		       ? outcome_of(petal_sched_forward(sched, p->next, WORK))
		       : serve(actor, state, mail);
}

static void second_server__does_not_hide_the_first(void **state)
{
	(void)state;
	for (unsigned forwards = 0; forwards < 2; forwards++) {
		struct petal_address second, client;
		struct party *router;

		cycle = (struct cycle){ .jobs = WORK_MAX / 4,
					.clients = 1,
					.parts = 4,
					.reply_bytes = SHORT_BYTES,
					.has_router = forwards,
					.asks = true };
		other_count = 0;
		open_with((struct petal_sched_options){ .actors_max = 100 });
		router = add_party(sched, (struct petal_address){ 0 });
		second = spawn(serve, add_party(sched, router->next), 0);
		clients[0] = (struct party){
			.sched = sched,
			.clients = { spawn(serve_or_forward,
					   add_party(sched, second), 0),
				     second },
		};
		client = router->clients[0] = spawn(ask_two, &clients[0], 0);
		start_feeder(sched, forwards ? spawn(route, router, 0) : client,
			     0);
		run_for(PETAL_S(1));
		assert_true(report(forwards, is_done()));
		petal_sched_close(sched);
	}
}

/* Forwards each request back to its asker. */
static int bounce(struct petal_actor *actor, void *state,
		  const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	return outcome_of(petal_sched_forward(sched, mail->from, REPLY));
}

static void reply__may_be_a_forwarded_request(void **state)
{
	(void)state;
	cycle = (struct cycle){ .jobs = WORK_MAX,
				.clients = 1,
				.parts = 1,
				.work_bytes = SHORT_BYTES,
				.asks = true };
	other_count = 0;
	open_with((struct petal_sched_options){ .actors_max = 100 });
	clients[0] = (struct party){ .sched = sched,
				     .next = spawn(bounce, NULL, 0) };
	start_feeder(sched, spawn(run_client, &clients[0], 0), 0);
	run_for(PETAL_S(1));
	assert_true(report(0, is_done()));
	petal_sched_close(sched);
}

/* ---- keepers, whose confirmations come from nobody who has their loans ---- */

enum confirmer { BY_ACTOR, BY_FORWARD, BY_TIMER, BY_THREAD, BY_CALL };

static struct keeping {
	enum confirmer confirmer;
	uint32_t type;       /* of a confirmation */
	uint32_t feeders;    /* each with its own type */
	bool has_two_steps;  /* the first confirmation takes a second buffer */
	uint32_t types;      /* through which each feeder cycles; 0: one */
	uint32_t run;        /* as in struct cycle */
	uint64_t pause_ns;   /* of the writer, at first */
	bool has_one_job;    /* which takes all buffers */
	bool has_dispatcher; /* that forwards the jobs */
	bool is_supervised;
	bool needs_scratch; /* a confirmation holds two more buffers for a moment */
} keeping;

static atomic_uint written;
static bool is_paused;

static int keep_and_send(struct party *p, struct order order)
{
	struct petal_loan *loan;
	int err = lend(p, LONG_BYTES, order, &loan);

	if (err < 0)
		return outcome_of(err);
	err = petal_sched_send_loan(p->sched, p->next, WORK, loan, LONG_BYTES);
	if (err < 0) {
		petal_sched_release(p->sched, loan);
		return outcome_of(err);
	}
	petal_sched_release(p->sched, p->kept[order.number]);
	p->kept[order.number] = loan;
	return keeping.confirmer == BY_TIMER
		       ? petal_sched_after(p->sched, PETAL_MS(1), keeping.type,
					   &order, sizeof(order))
		       : 0;
}

/* In its orders, the field "client" is the step. A request gets the number of jobs so far. */
static int run_keeper(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	struct party *p = state;
	struct order order;
	int outcome;

	(void)actor;
	(void)atomic_load(&is_built);
	if (mail->type == RESUME)
		return petal_sched_monitor(p->sched, p->clients[0]);
	if (mail->type == PETAL_SCHED_END ||
	    mail->type == PETAL_SCHED_STOPPED) {
		assert_int_equal(p->sent, cycle.jobs);
		p->notes++;
		return 0;
	}
	order = order_in(mail);
	if (mail->type == NOTE) {
		assert_in_range(order.number + 1, 1, p->sent);
		p->notes++;
		return mail->request == 0
			       ? 0
			       : petal_sched_answer(p->sched, mail->from,
						    mail->request, NOTE, NULL,
						    0);
	}
	if (mail->type != keeping.type) {
		do {
			outcome =
				keep_and_send(p, (struct order){ 0, p->sent });
			p->sent += outcome == 0;
		} while (outcome == 0 && keeping.has_one_job &&
			 p->sent < cycle.parts);
		return outcome;
	}
	for (; keeping.needs_scratch && p->done < 2; p->done++) {
		if (lend(p, LONG_BYTES, order,
			 &p->kept[WORK_MAX - 1 - p->done]) < 0)
			return PETAL_ACTOR_LATER;
	}
	for (; p->done > 0; p->done--)
		petal_sched_release(p->sched, p->kept[WORK_MAX - p->done]);
	if (keeping.has_two_steps && order.client == 0)
		return keep_and_send(p, (struct order){ 1, order.number });
	if (mail->request != 0)
		assert_ok(petal_sched_answer(p->sched, mail->from,
					     mail->request, NOTE, NULL, 0));
	p->replies++;
	return petal_sched_release(p->sched, p->kept[order.number]);
}

static int confirm(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	struct party *p = state;

	(void)actor;
	(void)atomic_load(&is_built);
	if (mail->is_answer)
		return 0;
	if (is_paused)
		return PETAL_ACTOR_LATER;
	if (keeping.confirmer == BY_FORWARD)
		return outcome_of(mail->request != 0
					  ? petal_sched_forward(p->sched,
								p->next,
								keeping.type)
					  : ask_order(p, keeping.type, 0,
						      order_in(mail)));
	if (keeping.confirmer != BY_ACTOR) {
		written++;
		return 0;
	}
	return outcome_of(
		send_order(p, p->next, keeping.type, 0, order_in(mail)));
}

/* Return: the address of its name, in @from. */
static struct petal_address supervise_keeper(struct petal_sched *here,
					     struct petal_sched *from)
{
	static const struct petal_troupe_child child = {
		.name = "keeper",
		.actor = { .behave = run_keeper, .state = &clients[0] },
		.keeps_inbox = true,
	};
	static const struct petal_troupe_options options = {
		.child_count = 1, .children = &child
	};
	struct petal_address address;

	assert_ok(petal_troupe_spawn(here, &options, &address));
	assert_ok(petal_sched_wait(here, petal_clock_now_ns() + PETAL_S(60)));
	assert_ok(petal_sched_find(from, "keeper@p0", &address));
	return address;
}

/* The keeper -> a writer -> two more actors -> the keeper. Return: its address in @there. */
static struct petal_address build_keeper(struct petal_sched *here,
					 struct petal_sched *there,
					 struct petal_address *ret_keeper)
{
	struct petal_address back, next;

	cycle = (struct cycle){ .jobs = WORK_MAX / 4,
				.clients = 1,
				.parts = MAX(keeping.feeders, 1),
				.types = keeping.types,
				.run = keeping.run,
				.mixes_types = true };
	if (keeping.has_one_job)
		cycle = (struct cycle){ .jobs = 1,
					.clients = 1,
					.parts = WORK_MAX };
	cycle.has_router = keeping.has_dispatcher;
	other_count = 0;
	most_lent = 0;
	written = 0;
	clients[0] = (struct party){ .sched = sched = here };
	if (keeping.is_supervised) {
		back = supervise_keeper(here, there);
		assert_ok(petal_sched_find(here, "keeper", ret_keeper));
	} else {
		const struct petal_sched_spec spec = { .behave = run_keeper,
						       .state = &clients[0],
						       .traps_exits = true };

		assert_ok(petal_sched_spawn(here, &spec, ret_keeper));
		back = import(there, here, 0, *ret_keeper);
	}
	next = back;
	for (unsigned i = 0; i < 3; i++)
		next = spawn(confirm, add_party(there, next), 0);
	clients[0].next = import(here, there, 1, next);
	next = *ret_keeper;
	if (keeping.has_dispatcher) {
		struct party *dispatcher = add_party(here, next);

		dispatcher->clients[0] = next;
		next = spawn(route, dispatcher, 0);
	}
	is_built = true;
	for (unsigned i = 0; i < keeping.feeders; i++)
		start_feeder(here, next, i);
	return back;
}

static bool is_near_its_budget(void)
{
	return most_lent <=
	       (keeping.run > 0 ? 3 : 2) * BUDGET_BYTES / LONG_BYTES;
}

static void open_for_keeper(unsigned threads)
{
	open_with((struct petal_sched_options){ .actors_max = 100,
						.memory_bytes = BUDGET_BYTES,
						.inbox_max = 200,
						.threads = threads });
}

static void keeper__gets_its_confirmations_within_a_process(void **state)
{
	const struct keeping cases[] = {
		{ .type = REPLY, .feeders = 1 },
		{ .confirmer = BY_TIMER, .type = REPLY, .feeders = 1 },
		{ .type = REPLY, .feeders = 2 },
		{ .type = REPLY, .feeders = 1, .has_two_steps = true },
		{ .confirmer = BY_TIMER,
		  .type = REPLY,
		  .feeders = 2,
		  .has_two_steps = true },
		{ .type = REPLY, .feeders = 1, .needs_scratch = true },
		{ .type = REPLY, .feeders = 2, .needs_scratch = true },
		{ .type = 100, .feeders = 3, .types = 20 },
		{ .type = 100, .feeders = 3, .types = 3, .run = 150 },
		{ .confirmer = BY_FORWARD, .type = REPLY, .feeders = 1 },
		{ .confirmer = BY_FORWARD,
		  .type = REPLY,
		  .feeders = 1,
		  .has_dispatcher = true },
		{ .type = JOB + 16, .feeders = 1, .pause_ns = PETAL_S(5) },
		{ .type = 100,
		  .feeders = 2,
		  .types = 4,
		  .pause_ns = PETAL_S(30) },
	};
	struct petal_address keeper;

	(void)state;
	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		keeping = cases[i];
		open_for_keeper(0);
		build_keeper(sched, sched, &keeper);
		is_paused = keeping.pause_ns > 0;
		run_for(keeping.pause_ns);
		is_paused = false;
		run_between(keeping.pause_ns, keeping.pause_ns + PETAL_S(2));
		assert_true(report(i, is_done() && is_near_its_budget()));
		petal_sched_close(sched);
	}
}

static void send_patiently(struct petal_sched *from, struct petal_address to,
			   uint32_t type, uint32_t number)
{
	const uint64_t until_ns = petal_clock_now_ns() + PETAL_S(20);
	const struct order order = { 0, number };
	struct petal_sched_reply reply = { 0 };

	while ((type == REPLY && number >= written) ||
	       (type == REPLY && keeping.confirmer == BY_CALL
			? petal_sched_call(from, to, type, &order,
					   sizeof(order), until_ns, &reply)
			: petal_sched_send(from, to, type, &order,
					   sizeof(order))) < 0) {
		assert_true(petal_clock_now_ns() < until_ns);
		poll(NULL, 0, 1);
	}
}

static void keeper__gets_its_confirmations_from_another_process(void **state)
{
	const struct keeping cases[] = {
		{ .type = REPLY, .feeders = 2 },
		{ .type = REPLY, .feeders = 1, .is_supervised = true },
		{ .confirmer = BY_FORWARD,
		  .type = REPLY,
		  .feeders = 1,
		  .has_dispatcher = true },
		{ .type = REPLY, .feeders = 1, .has_dispatcher = true },
		{ .confirmer = BY_THREAD, .type = REPLY, .feeders = 1 },
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		const enum place place = i == 0 ? AS_COPIES : IN_PLACE;
		struct petal_sched *here = open_process(0, place, 200);
		struct petal_sched *there = open_process(1, place, 200);
		struct petal_address keeper, back;

		keeping = cases[i];
		back = build_keeper(here, there, &keeper);
		for (uint32_t number = 0;
		     keeping.confirmer == BY_THREAD && number < cycle.jobs;
		     number++)
			send_patiently(there, back, REPLY, number);
		assert_true(report(i, await_replies()));
		petal_sched_close(here);
		petal_sched_close(there);
	}
}

static void *send_jobs(void *keeper)
{
	for (uint32_t number = 0; number < cycle.jobs; number++)
		send_patiently(sched, *(struct petal_address *)keeper, JOB,
			       number);
	return NULL;
}

static void *send_once(void *to)
{
	send_patiently(sched, *(struct petal_address *)to, JOB, 0);
	return NULL;
}

/* Threads come and go, so that the next one would get the number of an earlier one. */
static void use_up_numbers(void)
{
	struct petal_address sink = spawn(idle, NULL, 0);
	pthread_t thread;

	for (unsigned i = 0; i < 14; i++) {
		assert_ok(pthread_create(&thread, NULL, send_once, &sink));
		assert_ok(pthread_join(thread, NULL));
	}
}

static void keeper__tells_two_threads_apart(void **state)
{
	struct petal_address keeper;
	pthread_t feeder;

	(void)state;
	for (unsigned round = 0; round < 4; round++) {
		struct petal_sched *here = open_process(0, IN_PLACE, 200);
		struct petal_sched *there =
			round < 2 ? here : open_process(1, IN_PLACE, 200);

		keeping = (struct keeping){ .confirmer = BY_THREAD + round % 2,
					    .type = REPLY };
		keeper = build_keeper(here, there, &keeper);
		sched = there;
		use_up_numbers();
		assert_ok(pthread_create(&feeder, NULL, send_jobs, &keeper));
		for (uint32_t number = 0; number < cycle.jobs; number++)
			send_patiently(sched, keeper, REPLY, number);
		assert_ok(pthread_join(feeder, NULL));
		assert_true(report(round, await_replies()));
		assert_true(there != here || is_near_its_budget());
		petal_sched_close(here);
		if (there != here)
			petal_sched_close(there);
	}
}

static void keeper__finishes_a_job_that_needs_many_budgets(void **state)
{
	struct petal_address keeper;

	(void)state;
	keeping = (struct keeping){ .type = REPLY,
				    .feeders = 1,
				    .has_one_job = true };
	open_for_keeper(0);
	build_keeper(sched, sched, &keeper);
	run_for(PETAL_S(5));
	assert_true(report(0, is_done() && most_lent <= 3 * BUDGET_BYTES /
								LONG_BYTES));
	petal_sched_close(sched);
}

/* The job fails once, and then takes all buffers. */
static int crash_and_keep(struct petal_actor *actor, void *state,
			  const struct petal_mail *mail)
{
	if (mail->type != JOB)
		return run_keeper(actor, state, mail);
	assert_in_range(mail->redelivered, 0, 1);
	return mail->redelivered == 0 ? -EIO : run_keeper(actor, state, mail);
}

/* Forwards the job, and then sends a note that must come after all its parts. */
static int forward_and_flush(struct petal_actor *actor, void *state,
			     const struct petal_mail *mail)
{
	struct party *p = state;

	(void)actor;
	(void)mail;
	assert_ok(petal_sched_forward(sched, p->next, JOB));
	return send_order(p, p->next, NOTE, 0,
			  (struct order){ 0, WORK_MAX - 1 });
}

static void keeper__knows_the_forwarder_of_a_job_that_has_crashed(void **state)
{
	const struct petal_sched_spec spec = { .behave = crash_and_keep,
					       .state = &clients[0],
					       .deliveries_max = 2 };
	struct petal_address keeper;

	(void)state;
	keeping = (struct keeping){ .type = REPLY, .has_one_job = true };
	open_for_keeper(0);
	build_keeper(sched, sched, &keeper);
	assert_ok(petal_sched_spawn(sched, &spec, &others[0].next));
	cycle.has_router = true;
	start_feeder(sched,
		     spawn(forward_and_flush, add_party(sched, others[0].next),
			   0),
		     0);
	run_for(PETAL_S(5));
	assert_true(report(0, is_done()));
	assert_int_equal(clients[0].notes, 1);
	petal_sched_close(sched);
}

static void keeper__ends_after_its_waiting_jobs(void **state)
{
	struct petal_address keeper;

	(void)state;
	keeping = (struct keeping){ .type = REPLY, .feeders = 1 };
	open_for_keeper(0);
	build_keeper(sched, sched, &keeper);
	cycle.jobs = 150;
	run_for(0);
	assert_ok(petal_sched_end(sched, keeper));
	run_for(PETAL_S(2));
	assert_true(report(0, is_done()));
	assert_int_equal(clients[0].notes, 1);
	petal_sched_close(sched);
}

/* Its type is no job's, and its sender is an actor of its own. */
static void keeper__takes_a_call_after_the_jobs_of_its_thread(void **state)
{
	const struct order last = { 0, WORK_MAX / 4 - 1 };
	struct petal_sched_reply reply = { 0 };
	struct petal_address keeper;

	(void)state;
	keeping = (struct keeping){ .type = REPLY };
	open_for_keeper(1);
	build_keeper(sched, sched, &keeper);
	for (uint32_t number = 0; number < cycle.jobs; number++)
		send_patiently(sched, keeper, JOB, number);
	assert_ok(petal_sched_call(sched, keeper, NOTE, &last, sizeof(last),
				   petal_clock_now_ns() + PETAL_S(60), &reply));
	assert_true(report(0, await_replies()));
	petal_sched_close(sched);
}

static int forward_and_stop(struct petal_actor *actor, void *state,
			    const struct petal_mail *mail)
{
	const bool is_last = order_in(mail).number == cycle.jobs - 1;
	int outcome = route(actor, state, mail);

	return outcome == 0 && is_last ? PETAL_ACTOR_STOP : outcome;
}

/* Its confirmations are forwarded requests, too. */
static void keeper__hears_of_a_far_dispatchers_end_after_its_jobs(void **state)
{
	struct petal_sched *here = open_process(0, IN_PLACE, 200);
	struct petal_sched *there = open_process(1, IN_PLACE, 200);
	struct petal_address keeper, dispatcher;
	struct party *party;

	(void)state;
	keeping = (struct keeping){ .confirmer = BY_FORWARD, .type = REPLY };
	build_keeper(here, here, &keeper);
	cycle.has_router = true;
	cycle.jobs = 190;
	party = add_party(there, keeper);
	party->clients[0] = import(there, here, 0, keeper);
	dispatcher = spawn(forward_and_stop, party, 0);
	clients[0].clients[0] = import(here, there, 1, dispatcher);
	assert_ok(petal_sched_send(here, keeper, RESUME, NULL, 0));
	assert_ok(petal_sched_wait(here, petal_clock_now_ns() + PETAL_S(60)));
	start_feeder(there, dispatcher, 0);
	assert_true(report(0, await_replies()));
	assert_ok(petal_sched_wait(here, petal_clock_now_ns() + PETAL_S(60)));
	petal_sched_close(here);
	petal_sched_close(there);
	assert_int_equal(clients[0].notes, 1);
}

/* Forwards each request to the keeper, and sends it a plain note after each 50. */
static int forward_and_note(struct petal_actor *actor, void *state,
			    const struct petal_mail *mail)
{
	const struct order order = order_in(mail);
	struct party *p = state;

	(void)actor;
	if (mail->type == RESUME)
		return outcome_of(send_order(p, p->next, NOTE, 0, order));
	if (order.number % 50 == 49 && p->notes <= order.number) {
		if (send_order(p, petal_sched_self(sched), RESUME, 0, order) <
		    0)
			return PETAL_ACTOR_LATER;
		p->notes = order.number + 1;
	}
	return outcome_of(petal_sched_forward(sched, p->next, JOB));
}

static void keeper__takes_a_note_after_its_senders_forwarded_jobs(void **state)
{
	struct petal_address keeper;

	(void)state;
	keeping = (struct keeping){ .type = REPLY };
	open_for_keeper(0);
	build_keeper(sched, sched, &keeper);
	cycle.has_router = true;
	cycle.jobs = 150;
	start_feeder(sched,
		     spawn(forward_and_note, add_party(sched, keeper), 0), 0);
	run_for(PETAL_S(3));
	assert_true(report(0, is_done()));
	assert_int_equal(clients[0].notes, 3);
	petal_sched_close(sched);
}

/* ---- the limits of these rules ---- */

static int never_read(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	(void)mail;
	return PETAL_ACTOR_LATER;
}

/* Sends a message of work_bytes for each one that it gets. */
static int pass_on(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	struct party *p = state;
	int err =
		send_order(p, p->next, WORK, cycle.work_bytes, order_in(mail));

	(void)actor;
	p->sent += err == 0;
	return outcome_of(err);
}

/* Feeders -> a stage -> a stuck consumer. Returns the stage. */
static struct party *run_stuck_stage(unsigned feeders, uint32_t work_bytes,
				     bool mixes_types)
{
	struct petal_address address;
	struct party *stage;

	cycle = (struct cycle){ .jobs = 100000,
				.job_bytes = SHORT_BYTES,
				.work_bytes = work_bytes,
				.mixes_types = mixes_types };
	other_count = 0;
	open_with((struct petal_sched_options){ .actors_max = 100,
						.inbox_max = 1000 });
	stage = add_party(sched, spawn(never_read, NULL, 0));
	address = spawn(pass_on, stage, 0);
	for (unsigned i = 0; i < feeders; i++)
		start_feeder(sched, address, i);
	run_for(PETAL_S(600));
	petal_sched_close(sched);
	return stage;
}

static void holder__stops_at_a_full_inbox_that_needs_no_buffer(void **state)
{
	(void)state;
	assert_int_equal(run_stuck_stage(1, 0, false)->sent, 1000);
}

static void muxer__stops_before_a_stuck_consumer(void **state)
{
	(void)state;
	for (unsigned mixes = 0; mixes < 2; mixes++)
		assert_in_range(run_stuck_stage(2, SHORT_BYTES, mixes)->sent, 2,
				BUDGET_BUFFERS * 5 / 4);
}

/* Sends many plain messages for each loan. */
static int split(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	struct party *p = state;
	int err;

	(void)actor;
	while ((err = send_order(p, p->next, JOB, 0, order_in(mail))) == 0)
		p->sent++;
	return outcome_of(err);
}

static void holder__floods_no_lender_before_a_stuck_consumer(void **state)
{
	struct party *splitter;

	(void)state;
	cycle = (struct cycle){ .jobs = 1,
				.job_bytes = SHORT_BYTES,
				.work_bytes = SHORT_BYTES };
	other_count = 0;
	open_with((struct petal_sched_options){ .actors_max = 100 });
	splitter = add_party(
		sched, spawn(pass_on,
			     add_party(sched, spawn(never_read, NULL, 0)), 0));
	start_feeder(sched, spawn(split, splitter, 0), 0);
	run_for(PETAL_MS(100));
	assert_in_range(splitter->sent, 1024, 17 * 1024);
	petal_sched_close(sched);
}

static int lend_and_stop(struct petal_actor *actor, void *state,
			 const struct petal_mail *mail)
{
	struct party *p = state;

	(void)actor;
	(void)mail;
	assert_ok(
		send_order(p, p->next, JOB, SHORT_BYTES, (struct order){ 0 }));
	return PETAL_ACTOR_STOP;
}

/* Its receiver gets the cell of the loan's lender, who has ended. */
static int spawn_and_split(struct petal_actor *actor, void *state,
			   const struct petal_mail *mail)
{
	struct party *p = state;

	if (p->next.word == 0)
		p->next = spawn(pass_on, p->onward, 0);
	return p->sent < 100000 ? split(actor, state, mail) : 0;
}

static void holder__takes_no_new_actor_for_its_lender(void **state)
{
	struct petal_address lender;
	struct party *splitter;

	(void)state;
	cycle = (struct cycle){ .work_bytes = SHORT_BYTES };
	other_count = 0;
	open_with((struct petal_sched_options){ .actors_max = 100 });
	splitter = add_party(sched, (struct petal_address){ 0 });
	splitter->onward = add_party(sched, spawn(never_read, NULL, 0));
	lender = spawn(lend_and_stop,
		       add_party(sched, spawn(spawn_and_split, splitter, 0)),
		       0);
	assert_ok(petal_sched_send(sched, lender, JOB, NULL, 0));
	run_for(PETAL_MS(100));
	assert_int_equal(petal_address_index(splitter->next),
			 petal_address_index(lender));
	assert_in_range(splitter->sent, 1024, 2 * 1024);
	petal_sched_close(sched);
}

/* Keeps 16 requests open, and lends a result for each answer. */
static int pull(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	struct party *p = state;
	int err = 0;

	(void)actor;
	if (mail->is_answer && p->replies == order_in(mail).number) {
		err = send_order(p->onward, p->onward->next, WORK, LONG_BYTES,
				 (struct order){ 0 });
		p->replies += err == 0;
	}
	for (; err == 0 && p->sent < p->replies + 16; p->sent += err == 0)
		err = ask_order(p, WORK, 0, (struct order){ 0, p->sent });
	return outcome_of(err);
}

static void asker__stops_at_its_budget_before_a_stuck_consumer(void **state)
{
	const unsigned budget = BUDGET_BYTES / LONG_BYTES;
	const uint64_t until_ns = petal_clock_now_ns() + PETAL_S(60);
	struct petal_sched *here = open_process(0, IN_PLACE, 0);
	struct petal_sched *there = open_process(1, IN_PLACE, 0);
	struct petal_address server = { 0 };

	(void)state;
	cycle = (struct cycle){ .reply_bytes = SHORT_BYTES, .asks = true };
	other_count = 0;
	server = spawn(serve, add_party(there, server), 0);
	clients[0] = (struct party){ .sched = sched = here,
				     .next = import(here, there, 1, server) };
	clients[0].onward = add_party(here, spawn(never_read, NULL, 0));
	is_built = true;
	assert_ok(petal_sched_send(here, spawn(pull, &clients[0], 0), JOB, NULL,
				   0));
	while (clients[0].replies < budget) {
		assert_true(petal_clock_now_ns() < until_ns);
		poll(NULL, 0, 1);
	}
	poll(NULL, 0, 200);
	assert_int_equal(clients[0].replies, budget);
	petal_sched_close(here);
	petal_sched_close(there);
}

/* Takes one message for each permit. */
static int read_slowly(struct petal_actor *actor, void *state,
		       const struct petal_mail *mail)
{
	uint32_t *permits = state;

	(void)actor;
	(void)mail;
	if (*permits == 0)
		return PETAL_ACTOR_LATER;
	--*permits;
	return 0;
}

static int pass_on_in_order(struct petal_actor *actor, void *state,
			    const struct petal_mail *mail)
{
	const struct party *p = state;

	assert_int_equal(order_in(mail).client * cycle.jobs +
				 order_in(mail).number,
			 p->sent);
	return pass_on(actor, state, mail);
}

/* The first feeder sends plain jobs, and the second one loans of another type. */
static void pipeline__keeps_the_order_of_two_senders(void **state)
{
	struct petal_address address;
	struct party *stage;
	uint32_t permits = 0;
	uint64_t now_ns = 0;

	(void)state;
	cycle = (struct cycle){ .jobs = 100,
				.work_bytes = LONG_BYTES,
				.mixes_types = true };
	other_count = 0;
	open_with((struct petal_sched_options){ .actors_max = 100,
						.memory_bytes = BUDGET_BYTES });
	stage = add_party(sched, spawn(read_slowly, &permits, 0));
	address = spawn(pass_on_in_order, stage, 0);
	start_feeder(sched, address, 0);
	petal_sched_run(sched, now_ns);
	cycle.job_bytes = SHORT_BYTES;
	start_feeder(sched, address, 1);
	for (; now_ns < PETAL_S(200); now_ns += PETAL_MS(500)) {
		permits += now_ns % PETAL_S(1) == 0;
		petal_sched_run(sched, now_ns);
	}
	assert_int_equal(stage->sent, 2 * cycle.jobs);
	petal_sched_close(sched);
}

/* Forwards each request to the client, and then sends it a loan. */
static int forward_and_reply(struct petal_actor *actor, void *state,
			     const struct petal_mail *mail)
{
	const struct order order = order_in(mail);
	struct party *p = state;

	(void)actor;
	if (mail->type == JOB) {
		assert_ok(petal_sched_send(p->sched, petal_sched_self(p->sched),
					   RESUME, &order, sizeof(order)));
		return petal_sched_forward(p->sched, p->next, JOB);
	}
	return outcome_of(send_order(p, p->next, REPLY, SHORT_BYTES, order));
}

/* Each job has to wait once, while a request is open. */
static int check_order(struct petal_actor *actor, void *state,
		       const struct petal_mail *mail)
{
	struct party *p = state;

	(void)actor;
	if (mail->type == REPLY) {
		assert_in_range(order_in(mail).number + 1, 1, p->sent);
		p->replies++;
		return 0;
	}
	if (++p->done % 2 == 1) {
		assert_ok(ask_order(p, WORK, 0, order_in(mail)));
		return PETAL_ACTOR_LATER;
	}
	p->sent++;
	return 0;
}

static void
loan__never_passes_a_request_that_its_sender_has_forwarded(void **state)
{
	(void)state;
	cycle = (struct cycle){ .jobs = 100, .has_router = true };
	other_count = 0;
	open_with((struct petal_sched_options){ .actors_max = 100 });
	clients[0] =
		(struct party){ .sched = sched, .next = spawn(idle, NULL, 0) };
	start_feeder(sched,
		     spawn(forward_and_reply,
			   add_party(sched, spawn(check_order, &clients[0], 0)),
			   0),
		     0);
	for (unsigned i = 0; i < 2 * cycle.jobs; i++)
		petal_sched_run(sched, 0);
	assert_int_equal(clients[0].replies, cycle.jobs);
	petal_sched_close(sched);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(cycles__flow_within_a_process),
		cmocka_unit_test(
			scatter__sends_more_requests_than_the_budget_has_buffers),
		cmocka_unit_test(cycles__flow_between_processes_in_place),
		cmocka_unit_test(cycles__flow_between_processes_as_copies),
		cmocka_unit_test(copies__go_round_peers_whose_inboxes_are_full),
		cmocka_unit_test(
			holder__stops_at_a_full_inbox_that_needs_no_buffer),
		cmocka_unit_test(loans__go_round_peers_of_one_process),
		cmocka_unit_test(client__of_a_thread_gets_its_replies),
		cmocka_unit_test(writer__confirms_a_batch_to_several_clients),
		cmocka_unit_test(pool__may_have_more_workers_than_buffers),
		cmocka_unit_test(reply__may_be_a_forwarded_request),
		cmocka_unit_test(second_server__does_not_hide_the_first),
		cmocka_unit_test(
			keeper__gets_its_confirmations_within_a_process),
		cmocka_unit_test(
			keeper__gets_its_confirmations_from_another_process),
		cmocka_unit_test(
			keeper__takes_a_call_after_the_jobs_of_its_thread),
		cmocka_unit_test(
			keeper__takes_a_note_after_its_senders_forwarded_jobs),
		cmocka_unit_test(keeper__tells_two_threads_apart),
		cmocka_unit_test(
			keeper__finishes_a_job_that_needs_many_budgets),
		cmocka_unit_test(
			keeper__hears_of_a_far_dispatchers_end_after_its_jobs),
		cmocka_unit_test(
			keeper__knows_the_forwarder_of_a_job_that_has_crashed),
		cmocka_unit_test(keeper__ends_after_its_waiting_jobs),
		cmocka_unit_test(holder__takes_no_new_actor_for_its_lender),
		cmocka_unit_test(
			asker__stops_at_its_budget_before_a_stuck_consumer),
		cmocka_unit_test(pipeline__keeps_the_order_of_two_senders),
		cmocka_unit_test(muxer__stops_before_a_stuck_consumer),
		cmocka_unit_test(
			holder__floods_no_lender_before_a_stuck_consumer),
		cmocka_unit_test(
			loan__never_passes_a_request_that_its_sender_has_forwarded),
	};
	int failures;

	directory = petal_test_tmpdir();
	setenv("PETAL_CHANNEL_DIR", directory, 1);
	failures = cmocka_run_group_tests(tests, NULL, NULL);
	petal_test_tmpdir_remove(directory);
	return failures;
}
