/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who asks one of several: whom, when another, and what it hears in the end. In virtual
 * time, but for the last ones.
 *
 * Harder: PETAL_TEST_HARDER=100 for a hundred times as many requests on many threads.
 */
#include "tests/doubles/one_sched.h"

#include <semaphore.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "actors/service.h"

#define REPLICAS 3u
#define TRY_NS PETAL_MS(100)
#define TIMEOUT_NS PETAL_S(1)
#define SOON_NS PETAL_MS(1) /* timers come not long after their time */

enum { GO = 1, WORK, DONE, WAKE };

struct replica {
	bool is_silent;
	uint64_t delay_ns;
	unsigned got;
	uint64_t deadline_ns;     /* of the last request */
	struct petal_trace cause; /* of what came of that */
};

struct question {
	struct petal_address from;
	uint32_t request;
};

struct asker {
	struct petal_service *service;
	uint64_t asked;
	int refused;          /* what the last one that was not asked met */
	unsigned outcomes[6]; /* how often */
	uint64_t contexts;    /* of all, added up */
	uint64_t ended_ns;    /* the last one */
	struct petal_address next; /* is asked when there is one; 0: nobody */
	unsigned fails;            /* so many outcomes are heard again */
	int again;                 /* which it was */
	uint64_t again_context;
	uint64_t busy_until_ns;   /* answers are heard again until then */
	struct petal_trace cause; /* of what came of the last outcome */
	/* It leaves the scheduler no memory between these times. */
	uint64_t hoards_from_ns, hoards_until_ns;
};

static struct replica replicas[REPLICAS];
static struct petal_address addresses[REPLICAS];
static struct asker asker;
static struct petal_address asking;
static uint64_t now_ns;

static void note_cause(struct petal_trace *ret_cause)
{
	static const struct petal_trace none;
	const struct petal_trace *cause = petal_sched_cause(sched);

	*ret_cause = cause == NULL ? none : *cause;
}

/* ---- who is asked ---- */

static int answer(const struct question *question)
{
	return outcome_of(petal_sched_answer(sched, question->from,
					     question->request, DONE, NULL, 0));
}

static int work(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	const struct question question = { mail->from, mail->request };
	struct replica *replica = state;

	(void)actor;
	if (mail->type == WAKE)
		return answer(mail->bytes);
	/* Also when it is sent for the second time. */
	assert_int_equal(mail->length, sizeof(uint64_t));
	assert_in_range(*(const uint64_t *)mail->bytes, 1, asker.asked);
	replica->got++;
	replica->deadline_ns = mail->deadline_ns;
	note_cause(&replica->cause);
	if (replica->is_silent)
		return 0;
	return replica->delay_ns == 0
		       ? answer(&question)
		       : petal_sched_after(sched, replica->delay_ns, WAKE,
					   &question, sizeof(question));
}

/* ---- who asks ---- */

static void ask(struct asker *a, uint64_t count)
{
	for (uint64_t i = 0; i < count; i++) {
		int outcome;

		a->asked++;
		outcome = petal_service_ask(a->service, a->asked, WORK,
					    &a->asked, sizeof(a->asked));
		if (outcome != 0)
			a->refused = outcome;
	}
}

/* As one that finds no room for what it does with the outcome. */
static bool has_to_try_again(struct asker *a, int outcome, uint64_t context)
{
	if (a->again != 0) {
		assert_int_equal(outcome, a->again);
		assert_int_equal(context, a->again_context);
		a->again = 0;
		return false;
	}
	if (a->fails == 0)
		return false;
	a->fails--;
	a->again = outcome;
	a->again_context = context;
	return true;
}

/* Fills the scheduler's memory with timers. A first refusal may call letters back. */
static void hoard(const struct asker *a)
{
	unsigned refusals = 0;

	while (now_ns < a->hoards_until_ns && refusals < 2)
		refusals += petal_sched_after(sched,
					      a->hoards_until_ns - now_ns, WAKE,
					      NULL, 0) != 0;
}

static int hear(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	struct asker *a = state;
	uint64_t context = 0;
	uint32_t request;
	int outcome;

	(void)actor;
	if (now_ns >= a->hoards_from_ns)
		hoard(a);
	if (mail->type == GO) {
		ask(a, *(const uint64_t *)mail->bytes);
		return 0;
	}
	outcome = petal_service_step(a->service, mail, &context);
	if (outcome == 0)
		return 0;
	if ((outcome == PETAL_SERVICE_ANSWERED && now_ns < a->busy_until_ns) ||
	    has_to_try_again(a, outcome, context))
		return PETAL_ACTOR_LATER;
	if (a->next.word != 0 && outcome != PETAL_SERVICE_FOREIGN)
		assert_ok(petal_sched_ask(sched, a->next, WORK, &context,
					  sizeof(context), TIMEOUT_NS,
					  &request));
	a->outcomes[outcome]++;
	a->contexts += context;
	a->ended_ns = now_ns;
	note_cause(&a->cause);
	return 0;
}

/* ---- the shop ---- */

static const struct petal_service_options usual = {
	.replicas = addresses,
	.replica_count = REPLICAS,
	.tries = REPLICAS,
	.timeout_ns = TIMEOUT_NS,
	.try_ns = TRY_NS,
	.open_max = 64,
	.request_bytes = sizeof(uint64_t),
};

static struct petal_service *
make_service(const struct petal_service_options *options)
{
	struct petal_service *service = malloc(petal_service_bytes(options));

	assert_non_null(service);
	assert_ok(petal_service_init(service, sched, options));
	return service;
}

static void open_shop_with(const struct petal_service_options *options,
			   uint64_t memory_bytes)
{
	open_with((struct petal_sched_options){ .inbox_max = 100,
						.memory_bytes = memory_bytes,
						.actors_max = 64 });
	now_ns = 0;
	memset(replicas, 0, sizeof(replicas));
	for (unsigned i = 0; i < REPLICAS; i++)
		addresses[i] = spawn(work, &replicas[i], 0);
	asker = (struct asker){ .service = make_service(options) };
	asking = spawn(hear, &asker, 0);
}

static void open_shop(const struct petal_service_options *options)
{
	open_shop_with(options, 0);
}

static void close_shop(void)
{
	petal_sched_close(sched);
	free(asker.service);
}

static void run_until(uint64_t until_ns)
{
	uint64_t next_ns = petal_sched_run(sched, now_ns);

	while (next_ns <= until_ns) {
		now_ns = next_ns;
		next_ns = petal_sched_run(sched, now_ns);
	}
	now_ns = until_ns;
	petal_sched_run(sched, now_ns);
}

static void run_to_the_end(void)
{
	uint64_t next_ns = now_ns;

	while (next_ns != PETAL_CLOCK_NEVER) {
		now_ns = next_ns;
		next_ns = petal_sched_run(sched, now_ns);
	}
}

static void go(uint64_t count)
{
	assert_ok(petal_sched_send(sched, asking, GO, &count, sizeof(count)));
	run_until(now_ns);
}

static void silence(unsigned count)
{
	for (unsigned i = 0; i < count; i++)
		replicas[i].is_silent = true;
}

static void assert_soon_after(uint64_t at_ns, uint64_t expected_ns)
{
	assert_in_range(at_ns, expected_ns, expected_ns + SOON_NS);
}

/* ---- tests ---- */

static void init__what_makes_no_sense_is_refused(void **state)
{
	struct petal_service_options bad[14];
	const unsigned count = sizeof(bad) / sizeof(bad[0]);

	(void)state;
	open_shop(&usual);
	for (unsigned i = 0; i < count; i++)
		bad[i] = usual;
	bad[0].replica_count = 0;
	bad[1].replica_count = PETAL_SERVICE_REPLICAS_MAX + 1;
	bad[2].tries = 0;
	bad[3].tries = REPLICAS + 1;
	bad[4].try_ns = 0;
	bad[5].tries = 1;
	bad[5].try_ns = TIMEOUT_NS + 1;
	/* The third try would begin at the deadline. */
	bad[6].try_ns = TIMEOUT_NS / 2;
	bad[7].timeout_ns = PETAL_CLOCK_NEVER;
	bad[8].open_max = 0;
	bad[9].open_max = PETAL_SERVICE_OPEN_MAX + 1;
	bad[10].request_bytes = PETAL_SCHED_LENGTH_MAX + 1;
	bad[11].share = PETAL_BUDGET_RETRY + 1;
	bad[12].replicas = (const struct petal_address[]){
		addresses[0],
		addresses[1],
		addresses[0],
	};
	bad[13].backoff_max_ns = TRY_NS - 1;
	for (unsigned i = 0; i < count; i++)
		assert_outcome(petal_service_init(asker.service, sched,
						  &bad[i]),
			       -EINVAL);
	for (unsigned i = 0; i < 11; i++)
		assert_int_equal(petal_service_bytes(&bad[i]), 0);
	close_shop();
}

static void ask__what_does_not_fit_is_refused(void **state)
{
	struct petal_service_options options = usual;

	(void)state;
	options.open_max = 2;
	open_shop(&options);
	silence(REPLICAS);
	go(3);
	assert_outcome(asker.refused, -ENOBUFS);
	assert_int_equal(asker.service->counts.requests, 2);
	assert_int_equal(asker.service->counts.no_room, 1);
	run_to_the_end();
	/* There is room again. */
	asker.refused = 0;
	go(2);
	assert_ok(asker.refused);
	/* Not in a behaviour. */
	assert_outcome(petal_service_ask(asker.service, 0, WORK, NULL, 0),
		       -EINVAL);
	close_shop();
	options.request_bytes = 7;
	open_shop(&options);
	go(1);
	assert_outcome(asker.refused, -EMSGSIZE);
	close_shop();
}

static void ask__those_who_are_equal_have_their_turns(void **state)
{
	(void)state;
	open_shop(&usual);
	for (unsigned i = 0; i < 30; i++)
		go(1);
	for (unsigned i = 0; i < REPLICAS; i++)
		assert_int_equal(replicas[i].got, 10);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 30);
	assert_int_equal(asker.contexts, 30 * 31 / 2);
	assert_int_equal(asker.service->counts.retries, 0);
	close_shop();
}

static void ask__who_is_slow_gets_less(void **state)
{
	(void)state;
	open_shop(&usual);
	replicas[1].delay_ns = TRY_NS / 2;
	for (unsigned i = 0; i < 100; i++) {
		go(1);
		run_until(now_ns + TRY_NS / 10);
	}
	run_to_the_end();
	/* One at a time, where its share would be 33. */
	assert_in_range(replicas[1].got, 10, 20);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 100);
	close_shop();
}

static void step__who_is_silent_is_not_asked_again(void **state)
{
	(void)state;
	open_shop(&usual);
	silence(1);
	go(1);
	run_until(TRY_NS - 1);
	assert_int_equal(replicas[1].got, 0);
	run_until(TRY_NS + SOON_NS);
	assert_int_equal(replicas[1].got, 1);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 1);
	assert_int_equal(asker.service->counts.retries, 1);
	assert_int_equal(asker.service->counts.answered_by_retry, 1);
	run_to_the_end();
	assert_int_equal(replicas[0].got, 1);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_FOREIGN], 0);
	close_shop();
}

static void step__when_all_were_asked_it_fails_at_once(void **state)
{
	(void)state;
	open_shop(&usual);
	silence(REPLICAS);
	go(1);
	run_until(TIMEOUT_NS);
	for (unsigned i = 0; i < REPLICAS; i++)
		assert_int_equal(replicas[i].got, 1);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_NO_REPLICA], 1);
	assert_int_equal(asker.service->counts.no_replica, 1);
	assert_soon_after(asker.ended_ns, REPLICAS * TRY_NS);
	close_shop();
}

static void step__no_more_than_tries_work_on_it(void **state)
{
	struct petal_service_options options = usual;

	(void)state;
	options.tries = 2;
	open_shop(&options);
	silence(REPLICAS);
	go(1);
	run_to_the_end();
	assert_int_equal(replicas[2].got, 0);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_NO_REPLICA], 1);
	close_shop();
}

static void step__the_first_answer_counts_whoever_gives_it(void **state)
{
	(void)state;
	open_shop(&usual);
	replicas[0].delay_ns = TRY_NS * 3 / 2;
	replicas[1].delay_ns = TRY_NS;
	go(1);
	run_to_the_end();
	assert_int_equal(replicas[1].got, 1);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 1);
	assert_soon_after(asker.ended_ns, TRY_NS * 3 / 2);
	assert_int_equal(asker.service->counts.retries, 1);
	assert_int_equal(asker.service->counts.answered_by_retry, 0);
	/* The other one's reaches nobody. */
	assert_int_equal(asker.outcomes[PETAL_SERVICE_FOREIGN], 0);
	assert_int_equal(counts().late, 1);
	close_shop();
}

static void step__retries_are_a_share_of_the_requests(void **state)
{
	struct petal_service_options options = usual;
	const struct petal_service_counts *found;

	(void)state;
	options.open_max = 1000;
	options.burst = 5;
	open_shop(&options);
	silence(REPLICAS);
	for (unsigned i = 0; i < 1000; i++) {
		go(1);
		run_until(now_ns + PETAL_MS(1));
	}
	run_to_the_end();
	found = &asker.service->counts;
	assert_int_equal(found->requests, 1000);
	/* 5 and what 1000 earn, without the first 100: there was no room for more. */
	assert_in_range(found->retries, 90, 105);
	assert_int_equal(replicas[0].got + replicas[1].got + replicas[2].got,
			 found->requests + found->retries);
	assert_int_equal(found->no_budget + found->no_replica, 1000);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_NO_BUDGET],
			 found->no_budget);
	assert_int_equal(asker.contexts, 1000 * 1001 / 2);
	close_shop();
}

static void step__without_budget_it_fails_at_once(void **state)
{
	struct petal_service_options options = usual;

	(void)state;
	options.burst = 1;
	open_shop(&options);
	silence(REPLICAS);
	go(10);
	run_until(TRY_NS + SOON_NS);
	/* One was saved, and there is no room for what they have earned. */
	assert_int_equal(asker.service->counts.retries, 1);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_NO_BUDGET], 9);
	assert_soon_after(asker.ended_ns, TRY_NS);
	close_shop();
}

static void ask__who_refuses_costs_nothing(void **state)
{
	struct petal_service_options options = usual;
	struct question foreign = { .request = 1 };
	const uint64_t count = 1;

	(void)state;
	options.burst = 1;
	open_shop(&options);
	foreign.from = addresses[2];
	assert_ok(petal_sched_end(sched, addresses[0]));
	run_until(0);
	assert_ok(petal_sched_send(sched, asking, GO, &count, sizeof(count)));
	/* It has more to do than it can. */
	for (unsigned i = 0; i < 100; i++)
		assert_ok(petal_sched_send(sched, addresses[1], WAKE, &foreign,
					   sizeof(foreign)));
	run_until(0);
	assert_int_equal(replicas[2].got, 1);
	assert_int_equal(asker.service->counts.refused, 2);
	assert_int_equal(asker.service->counts.retries, 0);
	assert_int_equal(asker.service->budget.saved, PETAL_BUDGET_RETRY);
	close_shop();
}

static void ask__all_have_refused(void **state)
{
	(void)state;
	open_shop(&usual);
	for (unsigned i = 0; i < REPLICAS; i++)
		assert_ok(petal_sched_end(sched, addresses[i]));
	run_until(0);
	go(1);
	assert_outcome(asker.refused, PETAL_SERVICE_NO_REPLICA);
	assert_int_equal(asker.service->counts.no_replica, 1);
	assert_int_equal(asker.service->counts.refused, REPLICAS);
	close_shop();
}

static void ask__a_full_memory_is_no_refusal_of_replicas(void **state)
{
	(void)state;
	open_shop_with(&usual, 1 << 20);
	asker.hoards_until_ns = TRY_NS;
	go(1);
	assert_outcome(asker.refused, -EAGAIN);
	assert_int_equal(asker.service->counts.refused, 0);
	assert_int_equal(asker.service->counts.no_replica, 0);
	assert_int_equal(asker.service->counts.requests, 0);
	assert_int_equal(asker.service->counts.no_room, 1);
	run_to_the_end();
	go(1);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 1);
	close_shop();
}

static void step__a_retry_waits_for_memory(void **state)
{
	(void)state;
	open_shop_with(&usual, 1 << 20);
	silence(1);
	go(1);
	asker.hoards_from_ns = TRY_NS * 3 / 4;
	asker.hoards_until_ns = 2 * TRY_NS;
	run_to_the_end();
	assert_int_equal(asker.service->counts.refused, 0);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 1);
	assert_int_equal(asker.service->counts.retries, 1);
	assert_true(asker.ended_ns >= asker.hoards_until_ns);
	close_shop();
}

static void step__the_same_is_not_asked_again_though_others_refuse(void **state)
{
	struct petal_service_options options = usual;

	(void)state;
	options.burst = 1;
	open_shop(&options);
	silence(1);
	go(1);
	assert_ok(petal_sched_end(sched, addresses[1]));
	assert_ok(petal_sched_end(sched, addresses[2]));
	run_to_the_end();
	assert_int_equal(replicas[0].got, 1);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_NO_REPLICA], 1);
	/* Nobody has worked for it, so it is not paid. */
	assert_int_equal(asker.service->counts.retries, 0);
	assert_int_equal(asker.service->budget.saved, PETAL_BUDGET_RETRY);
	close_shop();
}

static void step__who_has_ended_is_not_waited_for(void **state)
{
	(void)state;
	open_shop(&usual);
	silence(1);
	go(4);
	assert_int_equal(replicas[0].got, 2);
	run_until(TRY_NS / 2);
	assert_ok(petal_sched_end(sched, addresses[0]));
	run_until(now_ns);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 4);
	assert_int_equal(asker.service->counts.answered_by_retry, 2);
	/* One end is one failure, and nobody asks there soon. */
	assert_int_equal(asker.service->counts.ejected, 1);
	go(REPLICAS);
	assert_int_equal(asker.service->counts.refused, 0);
	run_to_the_end();
	assert_int_equal(asker.outcomes[PETAL_SERVICE_FOREIGN], 0);
	close_shop();
}

static void step__who_was_given_up_may_end(void **state)
{
	(void)state;
	open_shop(&usual);
	silence(REPLICAS);
	go(1);
	run_until(TRY_NS + SOON_NS);
	assert_ok(petal_sched_end(sched, addresses[0]));
	run_until(TRY_NS * 3 / 2);
	/* It waits for the second one. */
	assert_int_equal(replicas[1].got, 1);
	assert_int_equal(replicas[2].got, 0);
	close_shop();
}

/* One message says so of one request. */
static void step__the_only_one_ends_with_many_requests(void **state)
{
	struct petal_service_options options = usual;

	(void)state;
	options.replica_count = 1;
	options.tries = 1;
	open_shop(&options);
	silence(1);
	go(50);
	assert_ok(petal_sched_end(sched, addresses[0]));
	run_until(now_ns);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_NO_REPLICA], 50);
	assert_int_equal(asker.contexts, 50 * 51 / 2);
	run_to_the_end();
	assert_int_equal(asker.outcomes[PETAL_SERVICE_FOREIGN], 0);
	close_shop();
}

/* Asks who is asking, with less time than that would take. */
static int ask_in_haste(struct petal_actor *actor, void *state,
			const struct petal_mail *mail)
{
	const uint64_t count = 1;
	uint32_t request;

	(void)actor;
	(void)state;
	return mail->type == GO ? petal_sched_ask(sched, asking, GO, &count,
						  sizeof(count), TRY_NS * 3 / 2,
						  &request)
				: 0;
}

static void step__nothing_waits_beyond_the_deadline(void **state)
{
	struct petal_address hasty;

	(void)state;
	open_shop(&usual);
	silence(REPLICAS);
	hasty = spawn(ask_in_haste, NULL, 0);
	assert_ok(petal_sched_send(sched, hasty, GO, NULL, 0));
	run_until(TIMEOUT_NS);
	/* It goes with each try, also with the second. */
	assert_int_equal(replicas[0].deadline_ns, TRY_NS * 3 / 2);
	assert_int_equal(replicas[1].deadline_ns, TRY_NS * 3 / 2);
	assert_int_equal(replicas[2].got, 0);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_NO_TIME], 1);
	assert_int_equal(asker.service->counts.no_time, 1);
	assert_soon_after(asker.ended_ns, TRY_NS * 3 / 2);
	/* The second one had no time to fail. */
	assert_int_equal(asker.service->counts.ejected, 1);
	/* Both tries were over; that is said once, and has left nothing behind. */
	run_to_the_end();
	assert_int_equal(asker.outcomes[PETAL_SERVICE_FOREIGN], 0);
	go(64);
	assert_ok(asker.refused);
	close_shop();
}

/* Also where it was another who has answered, or nobody has. */
static void step__what_is_asked_for_next_has_the_same_deadline(void **state)
{
	struct petal_service_options options = usual;

	(void)state;
	options.tries = 2;
	options.try_ns = TRY_NS / 2;
	for (unsigned silent = 0; silent <= 2; silent++) {
		struct replica next = { 0 };

		open_shop(&options);
		silence(silent);
		asker.next = spawn(work, &next, 0);
		asker.fails = 1;
		assert_ok(petal_sched_send(sched, spawn(ask_in_haste, NULL, 0),
					   GO, NULL, 0));
		run_to_the_end();
		assert_int_equal(next.got, 1);
		assert_int_equal(next.deadline_ns, TRY_NS * 3 / 2);
		close_shop();
	}
}

static int ask_traced(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	const struct petal_trace *cause = state;
	const uint64_t count = 1;

	(void)actor;
	(void)mail;
	assert_ok(petal_sched_trace(sched, cause));
	return petal_sched_send(sched, asking, GO, &count, sizeof(count));
}

static bool is_of(const struct petal_trace *trace,
		  const struct petal_trace *cause)
{
	return memcmp(trace->id, cause->id, sizeof(trace->id)) == 0;
}

/* Each request in its own, whoever answers it at last, or nobody does. */
static void step__a_retry_belongs_to_the_same_trace(void **state)
{
	static const struct petal_trace none;
	struct petal_service_options options = usual;
	struct petal_trace cause;

	(void)state;
	options.tries = 2;
	petal_trace_begin(7, 0, &cause);
	for (unsigned silent = 0; silent <= 2; silent++) {
		open_shop(&options);
		silence(silent);
		asker.fails = 1;
		assert_ok(petal_sched_send(sched, spawn(ask_traced, &cause, 0),
					   GO, NULL, 0));
		run_to_the_end();
		assert_true(is_of(&replicas[0].cause, &cause));
		assert_true(
			is_of(&replicas[1].cause, silent > 0 ? &cause : &none));
		assert_true(is_of(&asker.cause, &cause));
		close_shop();
	}
}

/* One alarm sees to both. */
static void step__a_retry_belongs_to_no_other_trace(void **state)
{
	static const struct petal_trace none;
	struct petal_service_options options = usual;
	struct petal_trace cause;

	(void)state;
	options.replica_count = 2;
	options.tries = 2;
	petal_trace_begin(7, 0, &cause);
	open_shop(&options);
	silence(2);
	assert_ok(petal_sched_send(sched, spawn(ask_traced, &cause, 0), GO,
				   NULL, 0));
	run_until(0);
	go(1);
	run_until(TRY_NS + SOON_NS);
	assert_true(is_of(&replicas[1].cause, &cause));
	assert_true(is_of(&replicas[0].cause, &none));
	run_to_the_end();
	assert_int_equal(asker.outcomes[PETAL_SERVICE_NO_REPLICA], 2);
	assert_true(is_of(&asker.cause, &none));
	close_shop();
}

static void step__a_message_that_comes_again_says_the_same(void **state)
{
	(void)state;
	open_shop(&usual);
	asker.fails = 5;
	go(10);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 10);
	silence(REPLICAS);
	asker.fails = 5;
	go(10);
	run_to_the_end();
	assert_int_equal(asker.fails, 0);
	assert_int_equal(asker.contexts, 20 * 21 / 2);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_FOREIGN], 0);
	close_shop();
}

/* ---- who has failed ---- */

/* A request every so often, until the last one has its outcome. */
static void go_on(unsigned requests, uint64_t every_ns)
{
	for (unsigned i = 0; i < requests; i++) {
		go(1);
		run_until(now_ns + every_ns);
	}
	run_until(now_ns + TIMEOUT_NS);
}

/* The first one, which alone was asked. */
static void let_it_fail(void)
{
	silence(1);
	go(1);
	run_until(now_ns + TRY_NS + SOON_NS);
	assert_int_equal(replicas[0].got, 1);
	assert_int_equal(asker.service->counts.ejected, 1);
}

/*
 * None, for each try in vain is followed by a retry, and who was silent is tried only when
 * there are some: 10 from the start, and one for each ten requests.
 */
static void ask__no_request_fails_because_one_is_silent(void **state)
{
	static const uint64_t every_ns[] = { PETAL_MS(50), PETAL_MS(500),
					     PETAL_S(3600) };

	(void)state;
	for (unsigned i = 0; i < 3; i++) {
		open_shop(&usual);
		silence(1);
		go_on(2000, every_ns[i]);
		assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 2000);
		/* It is not forgotten. */
		assert_in_range(replicas[0].got, 15, 10 + 2000 / 10);
		assert_int_equal(asker.service->counts.ejected,
				 replicas[0].got);
		/* Somebody else may fail, too. */
		assert_true(asker.service->budget.saved >=
			    4 * PETAL_BUDGET_RETRY);
		close_shop();
	}
}

static void ask__who_was_silent_is_not_tried_without_budget(void **state)
{
	struct petal_service_options options = usual;

	(void)state;
	options.burst = 1;
	options.share = 1;
	open_shop(&options);
	silence(1);
	go_on(900, TRY_NS / 2);
	assert_int_equal(replicas[0].got, 1);
	go_on(200, TRY_NS / 2);
	assert_int_equal(replicas[0].got, 2);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 1100);
	close_shop();
}

/* Many at once, of which it gets one. How long after the last one. */
static uint64_t await_next_try(void)
{
	const struct replica last = replicas[0];

	while (replicas[0].got == last.got) {
		run_until(now_ns + SOON_NS);
		go(2 * REPLICAS);
	}
	assert_int_equal(replicas[0].got, last.got + 1);
	return replicas[0].deadline_ns - last.deadline_ns;
}

static void ask__who_fails_again_is_left_alone_for_longer(void **state)
{
	static const unsigned tries[] = { 1, 2, 4, 5, 5 };
	struct petal_service_options options = usual;

	(void)state;
	options.backoff_max_ns = 5 * TRY_NS;
	open_shop(&options);
	let_it_fail();
	for (unsigned i = 0; i < 5; i++)
		assert_soon_after(await_next_try(), (1 + tries[i]) * TRY_NS);
	close_shop();
}

static void step__an_answer_brings_it_back_at_once(void **state)
{
	(void)state;
	open_shop(&usual);
	let_it_fail();
	await_next_try();
	replicas[0].is_silent = false;
	await_next_try();
	go(3 * REPLICAS);
	assert_int_equal(replicas[0].got, 3 + 3);
	/* So it begins anew. */
	replicas[0].got = 0;
	asker.service->counts.ejected = 0;
	let_it_fail();
	assert_soon_after(await_next_try(), 2 * TRY_NS);
	close_shop();
}

static void step__a_late_answer_brings_nobody_back(void **state)
{
	(void)state;
	open_shop(&usual);
	replicas[0].delay_ns = TRY_NS * 3 / 2;
	replicas[1].delay_ns = TRY_NS;
	go(1);
	run_until(TRY_NS * 3 / 2 + SOON_NS);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 1);
	go(2 * REPLICAS);
	assert_int_equal(replicas[0].got, 1);
	close_shop();
}

static void ask__of_all_that_failed_the_next_one_is_asked(void **state)
{
	struct petal_service_options options = usual;

	(void)state;
	options.tries = 1;
	options.backoff_ns = TIMEOUT_NS;
	open_shop(&options);
	let_it_fail();
	go(1);
	silence(REPLICAS);
	for (unsigned i = 0; i < 2; i++) {
		go(1);
		run_until(now_ns + TRY_NS + SOON_NS);
	}
	assert_int_equal(asker.service->counts.ejected, REPLICAS);
	/* Now it is the turn of 2, but 0 was the first to fail, then 2, then 1. */
	go(1);
	assert_int_equal(replicas[0].got, 2);
	replicas[2].is_silent = false;
	go(1);
	assert_int_equal(replicas[2].got, 2);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 2);
	close_shop();
}

/* Or these might be silent next, for they have its work, too. */
static void ask__who_failed_helps_those_who_are_very_busy(void **state)
{
	(void)state;
	open_shop(&usual);
	let_it_fail();
	replicas[0].is_silent = false;
	replicas[1].delay_ns = TRY_NS / 2;
	replicas[2].delay_ns = TRY_NS / 2;
	go(2 * (PETAL_SERVICE_ALONE + 1));
	assert_int_equal(replicas[0].got, 1);
	go(1);
	assert_int_equal(replicas[0].got, 2);
	close_shop();
}

/* Or a request would have spent its tries on them. */
static void step__nobody_who_failed_is_asked_second(void **state)
{
	struct petal_service_options options = usual;

	(void)state;
	options.tries = 2;
	open_shop(&options);
	silence(2);
	go_on(1000, PETAL_S(10));
	/* When the first one was asked nobody had failed. */
	assert_int_equal(asker.outcomes[PETAL_SERVICE_NO_REPLICA], 1);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 999);
	close_shop();
}

static void step__who_has_one_try_finds_out_too(void **state)
{
	struct petal_service_options options = usual;

	(void)state;
	options.tries = 1;
	options.try_ns = TIMEOUT_NS;
	open_shop(&options);
	silence(1);
	go(1);
	run_until(TIMEOUT_NS + SOON_NS);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_NO_TIME], 1);
	go(2 * REPLICAS);
	assert_int_equal(replicas[0].got, 1);
	close_shop();
}

/* Nobody runs meanwhile, as after a SIGSTOP. */
static void stand_still(uint64_t for_ns)
{
	now_ns += for_ns;
	run_until(now_ns);
}

static void step__who_was_stopped_himself_blames_nobody(void **state)
{
	(void)state;
	open_shop(&usual);
	for (unsigned i = 0; i < REPLICAS; i++)
		replicas[i].delay_ns = TRY_NS / 2;
	go(60);
	stand_still(2 * TRY_NS);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 60);
	assert_int_equal(asker.service->counts.retries, 0);
	assert_int_equal(asker.service->counts.ejected, 0);
	close_shop();
}

static void step__who_is_always_late_finds_out_too(void **state)
{
	(void)state;
	open_shop(&usual);
	silence(1);
	go(1);
	stand_still(2 * TRY_NS);
	assert_int_equal(asker.service->counts.ejected, 0);
	stand_still(2 * TRY_NS);
	stand_still(2 * TRY_NS);
	assert_int_equal(asker.service->counts.ejected, 1);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 1);
	close_shop();
}

/* ---- messages out of turn ---- */

/* A timeout overtakes the answer that waits for its next try. */
static void step__an_urgent_message_comes_in_between(void **state)
{
	struct petal_service_options options = usual;

	(void)state;
	options.tries = 1;
	options.try_ns = TIMEOUT_NS;
	open_shop(&options);
	silence(1);
	replicas[1].delay_ns = TIMEOUT_NS / 2;
	asker.busy_until_ns = TIMEOUT_NS + 2 * SOON_NS;
	go(2);
	run_until(TIMEOUT_NS + SOON_NS);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_NO_TIME], 1);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 0);
	run_until(TIMEOUT_NS + 2 * SOON_NS);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 1);
	assert_int_equal(asker.contexts, 1 + 2);
	close_shop();
}

/* ---- with threads ---- */

struct crowd {
	struct petal_service *service;
	uint64_t left, open, ended;
	uint64_t contexts;
	unsigned foreign;
};

static int serve(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	const struct question question = { mail->from, mail->request };
	uint64_t *random = state;

	(void)actor;
	if (mail->type == WAKE)
		return answer(mail->bytes);
	switch (petal_test_random(random) % 64) {
	case 0:
		return 0;
	case 1:
		return outcome_of(petal_sched_after(
			sched, PETAL_MS(2), WAKE, &question, sizeof(question)));
	default:
		return answer(&question);
	}
}

static int crowd(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	struct crowd *c = state;
	uint64_t context = 0;
	int outcome = 0;

	(void)actor;
	if (mail->type != GO)
		outcome = petal_service_step(c->service, mail, &context);
	c->foreign += outcome == PETAL_SERVICE_FOREIGN;
	if (outcome != 0) {
		c->ended++;
		c->open--;
		c->contexts += context;
	}
	while (c->left > 0 && c->open < 32) {
		outcome = petal_service_ask(c->service, c->left, WORK, NULL, 0);
		if (outcome == -ENOBUFS)
			break;
		c->open += outcome == 0;
		c->ended += outcome != 0;
		c->contexts += outcome == 0 ? 0 : c->left;
		c->left--;
	}
	return 0;
}

static void again__on_many_threads(void **state)
{
	uint64_t seeds[REPLICAS] = { 1, 2, 3 };
	uint64_t rounds = petal_test_rounds(20000);
	struct petal_service_options options = usual;
	struct crowd crowds[2];

	(void)state;
	options.try_ns = PETAL_MS(1);
	options.timeout_ns = PETAL_MS(4);
	options.share = PETAL_BUDGET_RETRY;
	open_with((struct petal_sched_options){ .threads = 4 });
	for (unsigned i = 0; i < REPLICAS; i++)
		addresses[i] = spawn(serve, &seeds[i], 0);
	for (unsigned i = 0; i < 2; i++) {
		struct petal_address who = spawn(crowd, &crowds[i], 0);

		crowds[i] = (struct crowd){
			.service = make_service(&options),
			.left = rounds,
		};
		assert_ok(petal_sched_send(sched, who, GO, NULL, 0));
	}
	await_quiet();
	for (unsigned i = 0; i < 2; i++) {
		assert_int_equal(crowds[i].ended, rounds);
		assert_int_equal(crowds[i].contexts, rounds * (rounds + 1) / 2);
		assert_int_equal(crowds[i].foreign, 0);
	}
	petal_sched_close(sched);
	for (unsigned i = 0; i < 2; i++)
		free(crowds[i].service);
}

/* ---- with another process ---- */

static char *directory;
static sem_t heard;

static void settle(const char *name)
{
	char home[108];

	assert_true(snprintf(home, sizeof(home), "%s/%s", directory, name) <
		    (int)sizeof(home));
	open_with((struct petal_sched_options){ .threads = 1, .home = home });
}

/* Its whole process, with the request in hand. */
static int die(struct petal_actor *actor, void *state,
	       const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	(void)mail;
	_exit(0);
}

static _Noreturn void keep_stock(pid_t parent, int ready)
{
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent)
		_exit(1);
	settle("market");
	assert_ok(petal_sched_name(sched, spawn(die, NULL, 0), "stock"));
	assert_int_equal(write(ready, "", 1), 1);
	for (;;)
		pause();
}

static pid_t begin_market(void)
{
	pid_t parent = getpid(), market;
	int ready[2];
	char byte;

	assert_int_equal(pipe(ready), 0);
	market = fork();
	assert_true(market >= 0);
	if (market == 0)
		keep_stock(parent, ready[1]);
	close(ready[1]);
	assert_int_equal(read(ready[0], &byte, 1), 1);
	close(ready[0]);
	return market;
}

static int hear_aloud(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	int outcome = hear(actor, state, mail);

	if (mail->type != GO && mail->is_answer)
		sem_post(&heard);
	return outcome;
}

/* Nobody would wait for so long as a try may take here. */
static void step__the_process_of_a_replica_is_killed(void **state)
{
	struct petal_service_options options = usual;
	struct timespec until;
	const uint64_t count = 1;
	pid_t market;

	(void)state;
	options.replica_count = 2;
	options.tries = 2;
	options.try_ns = PETAL_S(600);
	options.timeout_ns = PETAL_S(1200);
	directory = petal_test_tmpdir();
	sem_init(&heard, 0, 0);
	memset(replicas, 0, sizeof(replicas));
	market = begin_market();
	settle("till");
	assert_ok(petal_sched_find(sched, "stock@market", &addresses[0]));
	addresses[1] = spawn(work, &replicas[1], 0);
	asker = (struct asker){ .service = make_service(&options) };
	asking = spawn(hear_aloud, &asker, 0);
	assert_ok(petal_sched_send(sched, asking, GO, &count, sizeof(count)));
	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_sec += 60;
	assert_int_equal(sem_timedwait(&heard, &until), 0);
	petal_sched_close(sched);
	assert_int_equal(asker.outcomes[PETAL_SERVICE_ANSWERED], 1);
	assert_int_equal(asker.service->counts.answered_by_retry, 1);
	assert_int_equal(waitpid(market, NULL, 0), market);
	free(asker.service);
	petal_test_tmpdir_remove(directory);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(init__what_makes_no_sense_is_refused),
		cmocka_unit_test(ask__what_does_not_fit_is_refused),
		cmocka_unit_test(ask__those_who_are_equal_have_their_turns),
		cmocka_unit_test(ask__who_is_slow_gets_less),
		cmocka_unit_test(ask__who_refuses_costs_nothing),
		cmocka_unit_test(ask__all_have_refused),
		cmocka_unit_test(ask__a_full_memory_is_no_refusal_of_replicas),
		cmocka_unit_test(step__a_retry_waits_for_memory),
		cmocka_unit_test(step__who_is_silent_is_not_asked_again),
		cmocka_unit_test(step__when_all_were_asked_it_fails_at_once),
		cmocka_unit_test(step__no_more_than_tries_work_on_it),
		cmocka_unit_test(
			step__the_first_answer_counts_whoever_gives_it),
		cmocka_unit_test(step__retries_are_a_share_of_the_requests),
		cmocka_unit_test(step__without_budget_it_fails_at_once),
		cmocka_unit_test(
			step__the_same_is_not_asked_again_though_others_refuse),
		cmocka_unit_test(step__who_has_ended_is_not_waited_for),
		cmocka_unit_test(step__who_was_given_up_may_end),
		cmocka_unit_test(step__the_only_one_ends_with_many_requests),
		cmocka_unit_test(step__nothing_waits_beyond_the_deadline),
		cmocka_unit_test(
			step__what_is_asked_for_next_has_the_same_deadline),
		cmocka_unit_test(
			step__a_message_that_comes_again_says_the_same),
		cmocka_unit_test(step__a_retry_belongs_to_the_same_trace),
		cmocka_unit_test(step__a_retry_belongs_to_no_other_trace),
		cmocka_unit_test(step__who_was_stopped_himself_blames_nobody),
		cmocka_unit_test(step__who_is_always_late_finds_out_too),
		cmocka_unit_test(step__an_urgent_message_comes_in_between),
		cmocka_unit_test(ask__no_request_fails_because_one_is_silent),
		cmocka_unit_test(
			ask__who_was_silent_is_not_tried_without_budget),
		cmocka_unit_test(ask__who_fails_again_is_left_alone_for_longer),
		cmocka_unit_test(step__an_answer_brings_it_back_at_once),
		cmocka_unit_test(step__a_late_answer_brings_nobody_back),
		cmocka_unit_test(ask__of_all_that_failed_the_next_one_is_asked),
		cmocka_unit_test(ask__who_failed_helps_those_who_are_very_busy),
		cmocka_unit_test(step__nobody_who_failed_is_asked_second),
		cmocka_unit_test(step__who_has_one_try_finds_out_too),
		cmocka_unit_test(step__the_process_of_a_replica_is_killed),
		cmocka_unit_test(again__on_many_threads),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
