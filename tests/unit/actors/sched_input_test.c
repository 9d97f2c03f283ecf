/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A channel as the input of an actor: order, messages in place, requests that are answered at once,
 * later or by another actor, and the end or restart of the actor.
 */
#include "actors/sched/private.h"
#include "tests/doubles/one_sched.h"

#include <sched.h>
#include <semaphore.h>

#include "actors/input.h"
#include "actors/loan.h"
#include "actors/troupe.h"

#define LONG_NS PETAL_S(100)
#define MIB (1u << 20)

enum { DATA = 1, WATCH };
/* The first word of a message, if it is not the next number. */
enum { CRASH = 1000000, STOP, PASS, PUT_OFF, FLUSH, IGNORE, TOUCH, DEADLINE };

static sem_t heard;
static struct {
	uint32_t count, wrong, peer;
	_Atomic uint32_t posts_at;
	bool was_later;
	struct petal_address worker, asker;
	uint32_t requests[300], put_off;
	struct petal_loan *kept;
	const void *bytes;
	int reason;
} seen;

static void await_heard(void)
{
	const struct timespec until =
		petal_clock_timespec(petal_clock_realtime_ns() + LONG_NS);

	assert_ok(sem_timedwait(&heard, &until));
}

static int answer(const struct petal_mail *mail, uint64_t word)
{
	return mail->request == 0
		       ? 0
		       : outcome_of(petal_sched_answer(sched, mail->from,
						       mail->request, DATA,
						       &word, sizeof(word)));
}

static int work(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	(void)actor, (void)state;
	return answer(mail, 77);
}

static int serve(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	uint32_t word;

	(void)actor, (void)state;
	memcpy(&word, mail->bytes, sizeof(word));
	switch (word) {
	case CRASH:
		return -EIO;
	case STOP:
		return PETAL_ACTOR_STOP;
	case IGNORE:
		return 0;
	case PASS:
		return outcome_of(
			petal_sched_forward(sched, seen.worker, DATA));
	case DEADLINE:
		return answer(mail, mail->deadline_ns);
	case PUT_OFF:
		seen.asker = mail->from;
		seen.requests[seen.put_off++] = mail->request;
		return 0;
	case FLUSH:
		for (uint64_t i; (i = seen.put_off) > 0; seen.put_off--)
			assert_ok(petal_sched_answer(sched, seen.asker,
						     seen.requests[i - 1], DATA,
						     &i, sizeof(i)));
		return answer(mail, 0);
	case TOUCH:
		seen.bytes = mail->bytes;
		seen.peer = petal_sched_origin(sched)->peer;
		assert_ptr_equal(petal_sched_origin(sched)->bytes, mail->bytes);
		assert_ok(petal_sched_keep(sched, &seen.kept));
		return sem_post(&heard);
	}
	seen.was_later = word % 100 == 0 && !seen.was_later;
	if (seen.was_later)
		return PETAL_ACTOR_LATER;
	seen.wrong += word != seen.count++;
	if (seen.count == seen.posts_at)
		sem_post(&heard);
	return answer(mail, 2 * (uint64_t)word);
}

static int watch(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	(void)actor;
	if (mail->type == WATCH)
		assert_ok(petal_sched_monitor(sched,
					      *(struct petal_address *)state));
	else
		seen.reason =
			((const struct petal_sched_report *)mail->bytes)->reason;
	return sem_post(&heard);
}

static void watch_end(struct petal_address input)
{
	assert_ok(petal_sched_send(sched, spawn(watch, &input, sizeof(input)),
				   WATCH, NULL, 0));
	await_heard();
}

static struct petal_address listen_as(enum petal_channel_role role,
				      struct petal_address to)
{
	struct petal_address input;

	assert_ok(
		petal_sched_listen(sched, "in", role, NULL, to, DATA, &input));
	return input;
}

static struct petal_channel *begin(enum petal_channel_role role)
{
	struct petal_channel *channel = NULL;

	memset(&seen, 0, sizeof(seen));
	open_with((struct petal_sched_options){ .threads = 2, .inbox_max = 8 });
	assert_ok(petal_channel_open("in", role, NULL, &channel));
	return channel;
}

static void end(struct petal_channel *channel)
{
	petal_sched_close(sched);
	petal_channel_close(channel);
}

static void send_word(struct petal_channel *channel, uint32_t word)
{
	assert_ok(petal_channel_send(channel, &word, sizeof(word), LONG_NS));
}

static int call(struct petal_channel *channel, uint32_t word,
		uint64_t *ret_word)
{
	struct petal_channel_message message;
	int err = petal_channel_call(channel, &word, sizeof(word), LONG_NS,
				     &message);

	if (err == 0)
		memcpy(ret_word, message.bytes, sizeof(*ret_word));
	return err;
}

static void receive__each_message_comes_once_and_in_order(void **state)
{
	struct petal_channel *channel = begin(PETAL_CHANNEL_SEND);

	(void)state;
	seen.posts_at = 30000;
	send_word(channel, 0);
	listen_as(PETAL_CHANNEL_RECEIVE, spawn(serve, NULL, 0));
	for (uint32_t i = 1; i < seen.posts_at; i++) {
		if (i % 1000 == 0)
			send_word(channel, CRASH);
		send_word(channel, i);
	}
	await_heard();
	await_quiet();
	assert_int_equal(seen.wrong, 0);
	assert_int_equal(counts().dropped, 29);
	end(channel);
}

static void subscribe__a_large_message_is_read_in_place(void **state)
{
	struct petal_channel *channel = begin(PETAL_CHANNEL_PUBLISH);
	uint32_t *words = NULL;

	(void)state;
	listen_as(PETAL_CHANNEL_SUBSCRIBE, spawn(serve, NULL, 0));
	assert_ok(petal_channel_loan(channel, MIB, LONG_NS, (void **)&words));
	words[0] = TOUCH;
	words[1] = 5;
	petal_channel_publish(channel);
	await_heard();
	await_quiet();
	words[1] = 6;
	assert_int_equal(((const uint32_t *)seen.bytes)[1], 6);
	assert_int_equal(((const uint32_t *)petal_loan_bytes(seen.kept))[1], 5);
	assert_int_equal(petal_loan_length(seen.kept), MIB);
	end(channel);
}

static void subscribe__polls_while_a_publisher_wakes_nobody(void **state)
{
	const struct petal_channel_setup setup = {
		.size = sizeof(setup), .flags = PETAL_CHANNEL_NO_WAKE
	};
	struct petal_channel *channel = begin(PETAL_CHANNEL_PUBLISH);

	(void)state;
	listen_as(PETAL_CHANNEL_SUBSCRIBE, spawn(serve, NULL, 0));
	await_quiet();
	/* No chores from now on, so only the publisher's open and the timer wake the input. */
	petal_store(&sched->chores_ns, PETAL_CLOCK_NEVER - 1, PETAL_RELAXED);
	petal_channel_close(channel);
	assert_ok(petal_channel_open_with("in", PETAL_CHANNEL_PUBLISH, &setup,
					  &channel));
	for (uint32_t i = 0; i < 20; i++) {
		seen.posts_at = i + 1;
		send_word(channel, i);
		await_heard();
	}
	assert_int_equal(seen.wrong, 0);
	/* The timer ends with that publisher, or the scheduler would never be quiet. */
	petal_channel_close(channel);
	await_quiet();
	petal_sched_close(sched);
}

static void serve__answers_come_from_any_actor_in_any_order(void **state)
{
	struct petal_channel *channel = begin(PETAL_CHANNEL_CALL);
	uint32_t ids[200], word = PUT_OFF;
	struct petal_channel_message result;
	uint64_t got = 0, before_ns = petal_clock_now_ns();

	(void)state;
	seen.worker = spawn(work, NULL, 0);
	listen_as(PETAL_CHANNEL_SERVE, spawn(serve, NULL, 0));
	for (uint32_t i = 0; i < 300; i++) {
		assert_ok(call(channel, i, &got));
		assert_int_equal(got, 2 * i);
	}
	assert_ok(call(channel, PASS, &got));
	assert_int_equal(got, 77);
	assert_outcome(call(channel, CRASH, &got), -ENODATA);
	assert_ok(call(channel, DEADLINE, &got));
	assert_in_range(got, before_ns + LONG_NS - PETAL_S(1),
			petal_clock_now_ns() + LONG_NS + PETAL_S(1));
	for (unsigned i = 0; i < 200; i++)
		assert_ok(petal_channel_ask(channel, &word, sizeof(word),
					    LONG_NS, LONG_NS, &ids[i]));
	assert_ok(call(channel, FLUSH, &got));
	for (unsigned i = 0; i < 200; i++) {
		assert_ok(petal_channel_next(channel, &result, LONG_NS));
		memcpy(&got, result.bytes, sizeof(got));
		assert_int_equal(result.id, ids[got - 1]);
	}
	end(channel);
}

/* Without their deadlines, these would use up the caller's slots. */
static void serve__unanswered_requests_expire(void **state)
{
	struct petal_channel *channel = begin(PETAL_CHANNEL_CALL);
	struct petal_channel_message result;
	uint32_t word = IGNORE, id;
	uint64_t got;

	(void)state;
	listen_as(PETAL_CHANNEL_SERVE, spawn(serve, NULL, 0));
	for (unsigned i = 0; i < PETAL_CHANNEL_REQUESTS_MAX; i++)
		assert_ok(petal_channel_ask(channel, &word, sizeof(word),
					    LONG_NS, PETAL_MS(100), &id));
	for (unsigned i = 0; i < PETAL_CHANNEL_REQUESTS_MAX; i++)
		assert_true(petal_channel_next(channel, &result, LONG_NS) < 0);
	assert_ok(call(channel, 1, &got));
	end(channel);
}

static void end__of_the_actor_leaves_the_rest_in_the_channel(void **state)
{
	struct petal_channel *channel = begin(PETAL_CHANNEL_SEND);
	struct petal_address input;

	(void)state;
	watch_end(listen_as(PETAL_CHANNEL_RECEIVE, spawn(serve, NULL, 0)));
	send_word(channel, 0);
	send_word(channel, STOP);
	send_word(channel, 1);
	await_heard();
	assert_int_equal(seen.reason, 0);
	assert_int_equal(seen.count, 1);
	seen.posts_at = 2;
	input = listen_as(PETAL_CHANNEL_RECEIVE, spawn(serve, NULL, 0));
	await_heard();
	watch_end(input);
	assert_ok(petal_sched_end(sched, input));
	await_heard();
	/* The seat is free again, and the confirmed messages do not come again. */
	listen_as(PETAL_CHANNEL_RECEIVE, spawn(serve, NULL, 0));
	await_quiet();
	assert_int_equal(seen.count, 2);
	assert_int_equal(seen.wrong, 0);
	end(channel);
}

static void restart__the_successor_gets_the_next_requests(void **state)
{
	static const struct petal_troupe_child child = {
		.name = "server",
		.actor.behave = serve,
		.restart = { .restarts_max = 10,
			     .window_ns = PETAL_S(60),
			     .backoff_ns = PETAL_MS(1),
			     .backoff_max_ns = PETAL_MS(5) },
	};
	static const struct petal_troupe_options troupe = {
		.strategy = PETAL_SUPERVISOR_ONE_FOR_ONE,
		.child_count = 1,
		.children = &child,
	};
	struct petal_channel *channel = begin(PETAL_CHANNEL_CALL);
	struct petal_channel_message result;
	struct petal_address address;
	unsigned answered = 0;
	uint32_t id;

	(void)state;
	assert_ok(petal_troupe_spawn(sched, &troupe, &address));
	await_quiet();
	assert_ok(petal_sched_find(sched, "server", &address));
	for (uint32_t i = 0; i < 50; i++) {
		uint32_t word = i == 5 ? PUT_OFF : i % 10 == 9 ? CRASH : 1;

		assert_ok(petal_channel_ask(channel, &word, sizeof(word),
					    LONG_NS, PETAL_CHANNEL_FOREVER,
					    &id));
	}
	listen_as(PETAL_CHANNEL_SERVE, address);
	for (uint32_t i = 0; i < 50; i++) {
		int err = petal_channel_next(channel, &result, LONG_NS);

		assert_true(err == 0 || err == -ENODATA);
		answered += err == 0;
	}
	assert_int_equal(answered, 44);
	end(channel);
}

#define ORDERED 200u

static uint32_t order[ORDERED];

/* The first message of each life waits, so that later ones pile up behind it. */
static int note_order(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	uint32_t word, *tries = state;

	(void)actor;
	if (++*tries < 20)
		return PETAL_ACTOR_LATER;
	memcpy(&word, mail->bytes, sizeof(word));
	order[seen.count++] = word;
	return word % 10 == 9 ? -EIO : answer(mail, word);
}

static void restart__repeats_requests_in_their_order(void **state)
{
	static struct petal_troupe_child child = {
		.name = "server",
		.actor = { .behave = note_order,
			   .state_bytes = sizeof(uint32_t) },
		.restart = { .restarts_max = ORDERED / 10,
			     .window_ns = PETAL_S(60),
			     .backoff_ns = PETAL_MS(1),
			     .backoff_max_ns = PETAL_MS(1) },
	};
	static const struct petal_troupe_options troupe = {
		.strategy = PETAL_SUPERVISOR_ONE_FOR_ONE,
		.child_count = 1,
		.children = &child,
	};
	struct petal_channel *channel = begin(PETAL_CHANNEL_CALL);
	struct petal_channel_message result;
	struct petal_address address;
	uint32_t id;

	(void)state;
	assert_ok(petal_troupe_spawn(sched, &troupe, &address));
	await_quiet();
	assert_ok(petal_sched_find(sched, "server", &address));
	for (uint32_t i = 0; i < ORDERED; i++)
		assert_ok(petal_channel_ask(channel, &i, sizeof(i), LONG_NS,
					    PETAL_CHANNEL_FOREVER, &id));
	listen_as(PETAL_CHANNEL_SERVE, address);
	for (uint32_t i = 0; i < ORDERED; i++)
		assert_true(petal_channel_next(channel, &result, LONG_NS) !=
			    -ETIMEDOUT);
	end(channel);
	for (uint32_t i = 0; i < ORDERED; i++)
		assert_int_equal(order[i], i);
}

/* The requests lie at the end and at the beginning of the caller's slots. */
static void end__leaves_the_requests_to_the_next_input_in_order(void **state)
{
	struct petal_channel *channel = begin(PETAL_CHANNEL_CALL), *server;
	struct petal_channel_message message;
	uint32_t id, first = PETAL_CHANNEL_REQUESTS_MAX - 4;

	(void)state;
	assert_ok(petal_channel_open("in", PETAL_CHANNEL_SERVE, NULL, &server));
	for (uint32_t i = 0; i < first + 8; i++) {
		assert_ok(petal_channel_ask(channel, &i, sizeof(i), LONG_NS,
					    PETAL_CHANNEL_FOREVER, &id));
		assert_ok(petal_channel_next(server, &message, LONG_NS));
		if (i >= first) {
			assert_ok(petal_channel_keep(server, &message));
			continue;
		}
		assert_ok(petal_channel_reply(server, message.id, "", 0));
		assert_ok(petal_channel_next(channel, &message, LONG_NS));
	}
	petal_channel_abort(server);
	seen.count = first;
	listen_as(PETAL_CHANNEL_SERVE, spawn(serve, NULL, 0));
	for (uint32_t i = 0; i < 8; i++)
		assert_ok(petal_channel_next(channel, &message, LONG_NS));
	end(channel);
	assert_int_equal(seen.wrong, 0);
}

#define LONG_BYTES 40000u

static int answer_as_long_as_asked(struct petal_actor *actor, void *state,
				   const struct petal_mail *mail)
{
	static const char bytes[LONG_BYTES];
	uint32_t length;

	(void)actor, (void)state;
	memcpy(&length, mail->bytes, sizeof(length));
	assert_ok(petal_sched_answer(sched, mail->from, mail->request, DATA,
				     bytes, length));
	return sem_post(&heard);
}

/* The server's arena has room for one long answer, and the caller takes none yet. */
static struct petal_channel *begin_crowded(uint32_t count,
					   struct petal_address *ret_input)
{
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .flags = PETAL_CHANNEL_FIXED,
						   .arena_bytes = 65536 };
	struct petal_channel *channel = begin(PETAL_CHANNEL_CALL);
	uint32_t length = LONG_BYTES, id;

	assert_ok(petal_sched_listen(sched, "in", PETAL_CHANNEL_SERVE, &setup,
				     spawn(answer_as_long_as_asked, NULL, 0),
				     DATA, ret_input));
	for (uint32_t i = 0; i < count; i++) {
		assert_ok(petal_channel_ask(channel, &length, sizeof(length),
					    LONG_NS, PETAL_CHANNEL_FOREVER,
					    &id));
		await_heard();
	}
	return channel;
}

static void full__arena_lets_the_input_sleep_and_others_go_on(void **state)
{
	struct petal_channel *channel = begin_crowded(200, NULL), *other;
	struct petal_channel_message result;
	uint64_t got, begun_ns;

	(void)state;
	assert_ok(petal_sched_wait(sched, petal_clock_now_ns() + PETAL_S(10)));
	assert_ok(petal_channel_open("in", PETAL_CHANNEL_CALL, NULL, &other));
	assert_ok(call(other, sizeof(got), &got));
	await_heard();
	/* If only the chores woke the input, this would take 100 s. */
	begun_ns = petal_clock_now_ns();
	for (uint32_t i = 0; i < 200; i++) {
		assert_ok(petal_channel_next(channel, &result, LONG_NS));
		assert_int_equal(result.length, LONG_BYTES);
	}
	assert_in_range(petal_clock_now_ns() - begun_ns, 0, PETAL_S(40));
	petal_channel_close(other);
	end(channel);
}

static void full__arena_does_not_hold_up_the_end(void **state)
{
	struct petal_address input;
	struct petal_channel *channel = begin_crowded(3, &input);
	struct petal_channel_message result;

	(void)state;
	watch_end(input);
	assert_ok(petal_sched_end(sched, input));
	await_heard();
	listen_as(PETAL_CHANNEL_SERVE, spawn(work, NULL, 0));
	for (uint32_t i = 0; i < 3; i++)
		assert_ok(petal_channel_next(channel, &result, LONG_NS));
	end(channel);
}

/* The input's own inbox must never be full, or it could exceed that of the actor. */
#define HOLDS 64u

enum { QUIT = 10, HOLD };

static sem_t gathered;

static void answer_put_off(void)
{
	for (uint64_t i = 0; i < seen.put_off; i++)
		assert_ok(petal_sched_answer(sched, seen.asker,
					     seen.requests[i], DATA, &i,
					     sizeof(i)));
}

/* Puts off all requests, and answers them at its end. */
static int gather(struct petal_actor *actor, void *state,
		  const struct petal_mail *mail)
{
	(void)actor, (void)state;
	if (mail->type == HOLD)
		return PETAL_ACTOR_LATER;
	if (mail->type == QUIT) {
		answer_put_off();
		/* The input gets no turn before the close has begun. */
		if (mail->length > 0 && sem_post(&heard) == 0)
			while (!is_closing(sched))
				sched_yield();
		return PETAL_ACTOR_STOP;
	}
	seen.asker = mail->from;
	seen.requests[seen.put_off++] = mail->request;
	return sem_post(&gathered);
}

static struct petal_channel *begin_gathering(unsigned requests,
					     struct petal_address *ret_actor)
{
	struct petal_channel *channel = NULL;
	uint32_t id;

	memset(&seen, 0, sizeof(seen));
	open_with((struct petal_sched_options){ .threads = 1,
						.inbox_max = HOLDS });
	assert_ok(petal_channel_open("in", PETAL_CHANNEL_CALL, NULL, &channel));
	*ret_actor = spawn(gather, NULL, 0);
	listen_as(PETAL_CHANNEL_SERVE, *ret_actor);
	for (unsigned i = 0; i < requests; i++) {
		assert_ok(petal_channel_ask(channel, NULL, 0, LONG_NS,
					    PETAL_CHANNEL_FOREVER, &id));
		assert_ok(sem_wait(&gathered));
	}
	await_quiet();
	return channel;
}

static void expect_answers(struct petal_channel *channel, unsigned count)
{
	struct petal_channel_message result;

	for (unsigned i = 0; i < count; i++) {
		assert_ok(petal_channel_next(channel, &result, PETAL_S(10)));
		assert_int_equal(result.length, sizeof(uint64_t));
	}
}

static void end__of_the_actor_loses_none_of_its_answers(void **state)
{
	struct petal_address actor;
	struct petal_channel *channel = begin_gathering(5, &actor);

	(void)state;
	assert_ok(petal_sched_send(sched, actor, QUIT, NULL, 0));
	expect_answers(channel, 5);
	end(channel);
}

static void close__passes_on_the_answers_that_were_given(void **state)
{
	struct petal_address actor;
	struct petal_channel *channel = begin_gathering(5, &actor);

	(void)state;
	assert_ok(petal_sched_send(sched, actor, QUIT, "", 1));
	await_heard();
	petal_sched_close(sched);
	expect_answers(channel, 5);
	petal_channel_close(channel);
}

static void full__inbox_holds_up_neither_answers_nor_the_end(void **state)
{
	struct petal_address actor;
	struct petal_channel *channel = begin_gathering(2, &actor);
	uint64_t refused;
	uint32_t id;

	(void)state;
	watch_end(seen.asker);
	/* A refusal alone proves nothing, because a letter in transit may count twice. */
	for (unsigned sent = 0; sent < HOLDS;)
		sent += petal_sched_send(sched, actor, HOLD, NULL, 0) == 0;
	refused = counts().refused;
	assert_ok(petal_channel_ask(channel, NULL, 0, LONG_NS, LONG_NS, &id));
	while (counts().refused < refused + 3)
		sched_yield();
	answer_put_off();
	expect_answers(channel, 2);
	assert_ok(petal_sched_end(sched, seen.asker));
	await_heard();
	end(channel);
}

static void listen__refuses_what_cannot_work(void **state)
{
	struct petal_channel *channel = begin(PETAL_CHANNEL_RECEIVE);
	struct petal_address to = spawn(serve, NULL, 0);

	(void)state;
	assert_outcome(petal_sched_listen(sched, "in", PETAL_CHANNEL_SEND, NULL,
					  to, DATA, NULL),
		       -EINVAL);
	assert_outcome(petal_sched_listen(sched, "in", PETAL_CHANNEL_RECEIVE,
					  NULL, to, DATA, NULL),
		       -PETAL_ETAKEN);
	to.word = 0;
	assert_outcome(petal_sched_listen(sched, "other", PETAL_CHANNEL_RECEIVE,
					  NULL, to, DATA, NULL),
		       -ESRCH);
	assert_null(petal_sched_origin(sched));
	end(channel);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(receive__each_message_comes_once_and_in_order),
		cmocka_unit_test(subscribe__a_large_message_is_read_in_place),
		cmocka_unit_test(
			subscribe__polls_while_a_publisher_wakes_nobody),
		cmocka_unit_test(
			serve__answers_come_from_any_actor_in_any_order),
		cmocka_unit_test(serve__unanswered_requests_expire),
		cmocka_unit_test(
			end__of_the_actor_leaves_the_rest_in_the_channel),
		cmocka_unit_test(restart__the_successor_gets_the_next_requests),
		cmocka_unit_test(restart__repeats_requests_in_their_order),
		cmocka_unit_test(
			end__leaves_the_requests_to_the_next_input_in_order),
		cmocka_unit_test(
			full__arena_lets_the_input_sleep_and_others_go_on),
		cmocka_unit_test(full__arena_does_not_hold_up_the_end),
		cmocka_unit_test(end__of_the_actor_loses_none_of_its_answers),
		cmocka_unit_test(close__passes_on_the_answers_that_were_given),
		cmocka_unit_test(
			full__inbox_holds_up_neither_answers_nor_the_end),
		cmocka_unit_test(listen__refuses_what_cannot_work),
	};
	char *folder = petal_test_tmpdir();
	int failures;

	sem_init(&heard, 0, 0);
	sem_init(&gathered, 0, 0);
	setenv("PETAL_CHANNEL_DIR", folder, 1);
	failures = cmocka_run_group_tests(tests, NULL, NULL);
	petal_test_tmpdir_remove(folder);
	return failures;
}
