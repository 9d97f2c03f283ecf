/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One client for all shards of a ring, against a real cluster: see shard_routes.py.
 *
 *    shard_routes SCENE ADDRESS
 *
 * A scene prints a word for each thing that the script has to do, and reads a line when it is done.
 */
#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "actors/queue.h"
#include "fabric/actors.h"
#include "fabric/client/local/backend.h"
#include "fabric/client/core/private.h"
#include "fabric/client/shards/shards.h"
#include "fabric/log/hash_slots.h"
#include "shm/clock.h"

#define JOBS 1u
#define OUT 2u
#define VALUES 3u
#define KEYS 200u
#define WINDOW 64u

#define EXPECT(value, wanted) expect(__LINE__, #value, (long)(value), (wanted))

static struct petal_client *client;
static const char *address;
static const struct petal_client_message *got[PETAL_CLIENT_TAKE_MAX];

static void expect(int line, const char *text, long value, long wanted)
{
	if (value == wanted)
		return;
	fprintf(stderr, "shard_routes.c:%d: %s is %ld, expected %ld (%s)\n",
		line, text, value, wanted, petal_client_why(client));
	exit(1);
}

/* This time only ends a hang. */
static uint64_t patient(void)
{
	return petal_clock_now_ns() + PETAL_S(60);
}

static void order(const char *word)
{
	puts(word);
	fflush(stdout);
}

static bool is_obeyed(int timeout_ms)
{
	struct pollfd input = { .events = POLLIN };

	return poll(&input, 1, timeout_ms) > 0 && getchar() == '\n';
}

static void command(const char *word)
{
	order(word);
	EXPECT(is_obeyed(-1), true);
}

static void reopen(uint64_t deadline_ns)
{
	petal_client_close(client);
	EXPECT(petal_client_open(address, NULL, deadline_ns, &client), 0);
}

static void create(unsigned shards)
{
	static const char *const queues[] = { "jobs", "out",
					      "values:state=yes" };
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;

	spec.queues = queues;
	spec.queue_count = 3;
	spec.shards = shards;
	EXPECT(petal_client_create(client, &spec, patient()), 0);
}

/* Returns a key of shard @n of @count even ones. */
static uint64_t key_at(unsigned n, unsigned count)
{
	uint64_t key = 1;

	while (petal_lane(key) != n * PETAL_LANES / count)
		key++;
	return key;
}

static struct petal_output output(uint32_t queue, uint64_t key)
{
	return (struct petal_output){
		.queue = queue, .length = 1, .bytes = "x", .key = key
	};
}

static int put(uint32_t queue, uint64_t key, uint64_t deadline_ns)
{
	const struct petal_output one = output(queue, key);

	return petal_client_put(client, &one, 1, deadline_ns);
}

static struct petal_receipt take_one(uint32_t queue)
{
	EXPECT(petal_client_take(client, queue, 1, patient(), got), 1);
	return got[0]->receipt;
}

static void finish_one(uint32_t queue)
{
	const struct petal_receipt receipt = take_one(queue);

	EXPECT(petal_client_ack(client, &receipt, 1, patient()), 0);
}

/* Returns a count of a queue, or with the queue 0 a number of the ring. */
static long count_of(uint32_t queue, const char *key)
{
	struct petal_client_call call = { sizeof(call), PETAL_CLIENT_LOOK,
					  .deadline_ns = patient() };
	json_t *look, *queues;
	long count;

	EXPECT(petal_client_run(client, &call), 0);
	EXPECT(strstr(call.answer, PETAL_LANES_OUTBOX) == NULL, true);
	look = json_loads(call.answer, 0, NULL);
	queues = json_object_get(look, "queues");
	count = json_integer_value(json_object_get(
		queue == 0 ? look : json_array_get(queues, queue - 1), key));
	json_decref(look);
	return count;
}

static int drain(uint32_t queue, uint64_t deadline_ns)
{
	struct petal_client_call call = { sizeof(call), PETAL_CLIENT_DRAIN,
					  .deadline_ns = deadline_ns,
					  .queue = queue };

	return petal_client_run(client, &call);
}

static int await(const struct petal_client_call *put, uint64_t deadline_ns)
{
	struct petal_client_call call = {
		sizeof(call),
		PETAL_CLIENT_AWAIT,
		.deadline_ns = deadline_ns,
		.queue = put->outputs->queue,
		.until = PETAL_FATE_DONE,
		.index = put->index,
		.lsn = put->lsn,
	};

	return petal_client_run(client, &call);
}

static struct petal_client_call put_named(const struct petal_output *one)
{
	struct petal_client_call call = { sizeof(call), PETAL_CLIENT_FORWARD,
					  .deadline_ns = patient(),
					  .outputs = one, .output_count = 1 };

	EXPECT(petal_client_run(client, &call), 0);
	return call;
}

static void set_values(void)
{
	struct petal_output values[KEYS];

	for (unsigned i = 0; i < KEYS; i++)
		values[i] = output(VALUES | PETAL_STATE_SET, i + 1);
	EXPECT(petal_client_put(client, values, KEYS, patient()), 0);
}

/* Returns the cursor after at most @calls calls, and counts the keys. */
static uint64_t scan(uint64_t cursor, unsigned calls, uint8_t seen[KEYS + 1])
{
	do {
		struct petal_client_call call = {
			sizeof(call),
			PETAL_CLIENT_SCAN,
			.deadline_ns = patient(),
			.queue = VALUES,
			.most = 7,
			.cursor = cursor,
		};
		int count = petal_client_run(client, &call);

		EXPECT(count >= 0 && count <= 7, true);
		while (count-- > 0)
			seen[call.messages[count]->key]++;
		cursor = call.cursor;
	} while (cursor != 0 && --calls > 0);
	return cursor;
}

static void expect_each_once(const uint8_t seen[KEYS + 1])
{
	for (unsigned key = 1; key <= KEYS; key++)
		EXPECT(seen[key], 1);
}

/* The verbs. */

static void a_take_leases_only_what_it_returns(void)
{
	struct petal_receipt receipts[4];
	const struct petal_output result = output(OUT, 0);
	bool is_prompt = true;

	EXPECT(petal_client_take(client, JOBS, 9, 0, got), 0);
	for (unsigned i = 0; i < 4; i++)
		EXPECT(put(JOBS, key_at(i, 4), patient()), 0);
	for (unsigned i = 0; i < 4; i++) {
		uint64_t patience_ns = petal_clock_now_ns() + PETAL_MS(100);

		EXPECT(petal_client_take(client, JOBS, 9, 0, got), 1);
		receipts[i] = got[0]->receipt;
		/* On a loaded host, the take may have asked a second shard. */
		is_prompt &= !petal_clock_has_come(patience_ns);
		if (is_prompt)
			EXPECT(count_of(JOBS, "leased"), i + 1);
	}
	EXPECT(petal_client_take(client, JOBS, 9, 0, got), 0);
	EXPECT(petal_client_forward(client, receipts, 4, &result, 1, patient()),
	       -EXDEV);
	EXPECT(petal_client_extend(client, receipts, 4, PETAL_S(60), patient()),
	       0);
	EXPECT(petal_client_release(client, receipts, 2, 0, patient()), 0);
	EXPECT(petal_client_ack(client, receipts + 2, 2, patient()), 0);
	EXPECT(petal_client_ack(client, receipts, 2, patient()), -ESTALE);
	finish_one(JOBS);
	finish_one(JOBS);
	EXPECT(drain(JOBS, patient()), 0);
}

static void keyless_puts_and_takes_visit_all_shards(void)
{
	uint64_t shards = 0;

	for (unsigned i = 0; i < 40; i++)
		EXPECT(put(JOBS, 0, patient()), 0);
	for (unsigned i = 0; i < 40; i++) {
		finish_one(JOBS);
		shards |= (uint64_t)(i < 20) << got[0]->receipt.opaque[3];
	}
	EXPECT(shards, (long)petal_lanes_even(4));
}

static void an_id_counts_once(void)
{
	struct petal_output named = output(JOBS, 0);

	named.id = 77;
	for (unsigned i = 0; i < 4; i++)
		EXPECT(petal_client_put(client, &named, 1, patient()), 0);
	finish_one(JOBS);
	EXPECT(petal_client_take(client, JOBS, 1, 0, got), 0);
}

static void an_await_finds_its_message(void)
{
	const struct petal_output one = output(JOBS, key_at(2, 4));
	const struct petal_client_call named = put_named(&one);
	struct petal_client_call next = named;

	next.index++;
	EXPECT(await(&next, 0), -EOPNOTSUPP);
	EXPECT(await(&named, 0), PETAL_FATE_WAITS);
	EXPECT(drain(JOBS, petal_clock_now_ns() + PETAL_MS(100)), -ETIMEDOUT);
	finish_one(JOBS);
	EXPECT(await(&named, patient()), PETAL_FATE_DONE);
}

static void a_drain_waits_for_sends(void)
{
	const struct petal_output result = output(OUT, key_at(3, 4));
	struct petal_receipt receipt;

	EXPECT(put(JOBS, key_at(1, 4), patient()), 0);
	receipt = take_one(JOBS);
	EXPECT(petal_client_forward(client, &receipt, 1, &result, 1, patient()),
	       0);
	EXPECT(drain(OUT, petal_clock_now_ns() + PETAL_MS(100)), -ETIMEDOUT);
	finish_one(OUT);
	EXPECT(drain(OUT, patient()), 0);
}

static void states_are_at_their_shards(void)
{
	uint8_t seen[KEYS + 1] = { 0 };

	set_values();
	EXPECT(count_of(VALUES, "states"), KEYS);
	EXPECT(scan(0, UINT32_MAX, seen), 0);
	expect_each_once(seen);
	/* These calls begin before the client has a map. */
	for (unsigned key = 1; key <= 8; key++) {
		reopen(0);
		EXPECT(petal_client_get(client, VALUES, key, false, patient(),
					got),
		       1);
	}
}

static void a_new_client_ends_a_detached_lease(void)
{
	struct petal_client_call take = {
		sizeof(take), PETAL_CLIENT_TAKE, PETAL_CLIENT_DETACHED,
		patient(),    .queue = JOBS,     .most = 1
	};
	struct petal_receipt receipt;

	reopen(0);
	EXPECT(put(JOBS, key_at(3, 4), patient()), 0);
	reopen(0);
	EXPECT(petal_client_run(client, &take), 1);
	receipt = take.messages[0]->receipt;
	reopen(0);
	EXPECT(petal_client_ack(client, &receipt, 1, patient()), 0);
}

static void loans_and_views_work(void)
{
	struct petal_output one = output(JOBS, key_at(1, 4));
	void *bytes;

	EXPECT(petal_client_loan(client, &one, &bytes), 0);
	one.bytes = memset(bytes, 'y', 1);
	EXPECT(petal_client_put(client, &one, 1, patient()), 0);
	EXPECT(petal_client_take_views(client, JOBS, 1, patient(), got), 1);
	EXPECT(*(const char *)got[0]->bytes, 'y');
	EXPECT(petal_client_ack(client, &got[0]->receipt, 1, patient()), 0);
	EXPECT(petal_client_view_close(got[0]), 0);
}

static void refusals_have_no_effect(void)
{
	struct petal_output pair[2] = { output(JOBS, key_at(0, 4)),
					output(9, key_at(1, 4)) };
	struct petal_position position = { 0 };

	EXPECT(petal_client_put(client, pair, 2, patient()), -EINVAL);
	EXPECT(petal_client_take(client, 9, 1, patient(), got), -EINVAL);
	EXPECT(petal_client_take(client, JOBS, 1, 0, got), 0);
	EXPECT(petal_client_own(client, JOBS, 0, patient()), -EOPNOTSUPP);
	EXPECT(petal_client_read(client, JOBS, &position, 1, 0, got),
	       -EOPNOTSUPP);
	EXPECT(petal_client_queue(client, "lanes.0-16"), -ENOENT);
}

static void sealed_messages_cross_shards(void)
{
	const struct petal_client_keys keys = { .size = sizeof(keys),
						.key_file = "sealing.key" };
	struct petal_output pair[2] = { output(OUT, key_at(1, 4)),
					output(OUT, key_at(2, 4)) };

	reopen(patient());
	EXPECT(petal_client_seal(client, OUT, &keys), 0);
	EXPECT(petal_client_put(client, pair, 2, patient()), 0);
	finish_one(OUT);
	EXPECT(got[0]->length, 1);
	reopen(patient());
	EXPECT(petal_client_take(client, OUT, 1, patient(), got), -ENOKEY);
	EXPECT(petal_client_seal(client, OUT, &keys), 0);
	finish_one(OUT);
	EXPECT(got[0]->length, 1);
}

/* As a worker of quick durable actors does. */
static struct petal_client_call eager_take(unsigned most)
{
	return (struct petal_client_call){
		sizeof(struct petal_client_call),
		PETAL_CLIENT_TAKE,
		.deadline_ns = PETAL_CLOCK_NEVER,
		.queue = VALUES,
		.most = most,
		.until = CLIENT_NO_NOTE,
		.index = CLIENT_TAKES_RUNS,
	};
}

static void await_count(uint32_t queue, const char *key, long count)
{
	for (uint64_t end_ns = patient(); count_of(queue, key) != count;)
		EXPECT(petal_clock_has_come(end_ns), false);
}

static void messages_that_were_taken_ahead_go_back(void)
{
	struct petal_client_call take = eager_take(8);
	struct petal_output all[4];
	struct petal_receipt receipt;

	for (unsigned i = 0; i < 4; i++)
		all[i] = output(VALUES, key_at(i, 4));
	EXPECT(petal_client_put(client, all, 4, patient()), 0);
	await_count(VALUES, "ready", 4);
	EXPECT(petal_client_run(client, &take), 1);
	receipt = take.messages[0]->receipt;
	await_count(VALUES, "ready", 3);
	EXPECT(petal_client_ack(client, &receipt, 1, patient()), 0);
	for (unsigned i = 0; i < 3; i++) {
		take = eager_take(1);
		EXPECT(petal_client_run(client, &take), 1);
		/* A release with a delay costs an actor's message no try. */
		EXPECT(take.messages[0]->ends.returned,
		       take.messages[0]->redelivered);
		receipt = take.messages[0]->receipt;
		EXPECT(petal_client_ack(client, &receipt, 1, patient()), 0);
	}
}

static void runs_stay_in_order_when_takes_shrink(void)
{
	struct petal_receipt receipts[16];
	uint32_t next[9] = { 0 }, numbers[160];
	struct petal_output all[160];

	for (uint32_t i = 0; i < 160; i++) {
		numbers[i] = i / 8;
		all[i] = output(VALUES, 1 + i % 8);
		all[i].bytes = &numbers[i];
		all[i].length = sizeof(*numbers);
	}
	EXPECT(petal_client_put(client, all, 160, patient()), 0);
	for (unsigned left = 160, turn = 0; left > 0; turn++) {
		struct petal_client_call take =
			eager_take(turn % 2 == 0 ? 16 : 3);
		int count = petal_client_run(client, &take);

		EXPECT(count > 0 && count <= (int)take.most, true);
		for (int i = 0; i < count; i++) {
			EXPECT(*(const uint32_t *)take.messages[i]->bytes,
			       next[take.messages[i]->key]++);
			receipts[i] = take.messages[i]->receipt;
		}
		EXPECT(petal_client_ack(client, receipts, (unsigned)count,
					patient()),
		       0);
		left -= (unsigned)count;
	}
	reopen(patient());
}

static void a_close_ends_all_calls(void)
{
	struct petal_client_call calls[] = {
		{ sizeof(*calls), PETAL_CLIENT_TAKE, .deadline_ns = patient(),
		  .queue = JOBS, .most = 1 },
		{ sizeof(*calls), PETAL_CLIENT_GET, .deadline_ns = patient(),
		  .queue = VALUES, .until = PETAL_STATE_EXISTS,
		  .key = KEYS + 1 },
	};
	int status;

	for (unsigned i = 0; i < 2; i++)
		EXPECT(petal_client_start(client, &calls[i]), 0);
	EXPECT(petal_client_step(client, petal_clock_now_ns() + PETAL_MS(50)),
	       0);
	/* The close of a child leaves its parent's connections alone. */
	if (fork() == 0) {
		petal_client_close(client);
		_exit(calls[0].result != -ECANCELED);
	}
	EXPECT(wait(&status) > 0 && status == 0, true);
	set_values();
	reopen(0);
	for (unsigned i = 0; i < 2; i++)
		EXPECT(calls[i].result, -ECANCELED);
}

static void a_client_recovers_from_a_lack_of_descriptors(void)
{
	const uint64_t key = key_at(3, 4);
	struct rlimit usual, few;

	EXPECT(getrlimit(RLIMIT_NOFILE, &usual), 0);
	few = usual;
	for (few.rlim_cur = 6; few.rlim_cur < 24; few.rlim_cur += 4) {
		reopen(0);
		EXPECT(setrlimit(RLIMIT_NOFILE, &few), 0);
		put(JOBS, key, petal_clock_now_ns() + PETAL_MS(50));
		EXPECT(setrlimit(RLIMIT_NOFILE, &usual), 0);
		EXPECT(put(JOBS, key, patient()), 0);
	}
}

static void verbs(void)
{
	create(4);
	EXPECT(count_of(0, "shards"), 4);
	a_take_leases_only_what_it_returns();
	keyless_puts_and_takes_visit_all_shards();
	an_id_counts_once();
	an_await_finds_its_message();
	a_drain_waits_for_sends();
	states_are_at_their_shards();
	a_new_client_ends_a_detached_lease();
	loans_and_views_work();
	refusals_have_no_effect();
	sealed_messages_cross_shards();
	messages_that_were_taken_ahead_go_back();
	runs_stay_in_order_when_takes_shrink();
	a_close_ends_all_calls();
	a_client_recovers_from_a_lack_of_descriptors();
}

/* Splits. */

struct sender {
	struct petal_client_call call;
	struct petal_output outputs[2];
	uint32_t numbers[2];
	bool is_busy;
};

static uint32_t sent[KEYS + 1], taken[KEYS + 1];

static void on_sent(struct petal_client_call *call)
{
	EXPECT(call->result, 0);
	((struct sender *)call)->is_busy = false;
}

/* Few keys share the calls in flight, some of which have a key that stays and one that moves. */
static void send_next(struct sender *sender)
{
	static unsigned turn;
	unsigned count = 1 + turn++ % 2;

	for (unsigned i = 0; i < count; i++) {
		uint64_t key = 1 + petal_mix(2 * turn + i) % 16;

		sender->numbers[i] = sent[key]++;
		sender->outputs[i] = output(JOBS, key);
		sender->outputs[i].bytes = &sender->numbers[i];
		sender->outputs[i].length = sizeof(uint32_t);
	}
	sender->call = (struct petal_client_call){
		sizeof(sender->call),       PETAL_CLIENT_FORWARD,
		.deadline_ns = patient(),   .done = on_sent,
		.outputs = sender->outputs, .output_count = count,
	};
	sender->is_busy = true;
	EXPECT(petal_client_start(client, &sender->call), 0);
}

/* Returns whether a call is under way. */
static bool send_some(bool sends_more)
{
	static struct sender senders[WINDOW];
	unsigned room = sends_more ? 2 : 0;
	bool is_busy = false;

	for (unsigned i = 0; i < WINDOW; i++) {
		if (!senders[i].is_busy && room > 0) {
			send_next(&senders[i]);
			room--;
		}
		is_busy |= senders[i].is_busy;
	}
	petal_client_step(client, 0);
	poll(NULL, 0, 1);
	return is_busy;
}

static void take_in_order(void)
{
	struct petal_receipt receipts[16];
	int count;

	while (memcmp(sent, taken, sizeof(sent)) != 0) {
		count = petal_client_take(client, JOBS, 16, patient(), got);
		EXPECT(count > 0, true);
		for (int i = 0; i < count; i++) {
			EXPECT(*(const uint32_t *)got[i]->bytes,
			       taken[got[i]->key]++);
			receipts[i] = got[i]->receipt;
		}
		EXPECT(petal_client_ack(client, receipts, (unsigned)count,
					patient()),
		       0);
	}
	EXPECT(petal_client_take(client, JOBS, 1, 0, got), 0);
}

static void splits(void)
{
	const struct petal_output early = output(OUT, key_at(3, 4));
	struct petal_client_call named, waiting = {
		sizeof(waiting), PETAL_CLIENT_TAKE, .deadline_ns = patient(),
		.queue = VALUES, .most = 1,
	};
	uint8_t seen[KEYS + 1] = { 0 };
	uint64_t cursor;

	create(0);
	set_values();
	named = put_named(&early);
	cursor = scan(0, 5, seen);
	EXPECT(petal_client_start(client, &waiting), 0);
	order("split");
	while (!is_obeyed(0))
		send_some(true);
	while (send_some(false))
		;
	take_in_order();
	EXPECT(count_of(0, "shards"), 4);
	EXPECT(scan(cursor, UINT32_MAX, seen), 0);
	expect_each_once(seen);
	EXPECT(await(&named, 0), PETAL_FATE_WAITS);
	finish_one(OUT);
	EXPECT(await(&named, patient()), PETAL_FATE_DONE);
	EXPECT(put(VALUES, key_at(2, 4), patient()), 0);
	while (waiting.result == 0)
		petal_client_step(client, patient());
	EXPECT(waiting.result, 1);
}

/* A closed shard. */

/* The refusal of one shard must not claim that another one has done nothing either. */
static void an_unknown_outcome_outweighs_a_refusal(struct petal_client *other)
{
	const struct petal_output pair[2] = {
		output(VALUES | PETAL_STATE_SET, key_at(0, 3)),
		output(JOBS | PETAL_STATE_SET, key_at(1, 3)),
	};
	struct petal_client_call call = { sizeof(call), PETAL_CLIENT_FORWARD,
					  .deadline_ns = patient(),
					  .outputs = pair, .output_count = 2 };

	EXPECT(petal_client_start(other, &call), 0);
	EXPECT(petal_client_put(other, &pair[1], 1, patient()), -EINVAL);
	petal_client_close(other);
	EXPECT(call.result, -ECANCELED);
}

static void closed(void)
{
	const struct petal_output pair[2] = { output(OUT, key_at(0, 3)),
					      output(OUT, key_at(1, 3)) };
	struct petal_client *other;
	int count;

	create(3);
	EXPECT(count_of(0, "shards"), 3);
	EXPECT(petal_client_open(address, NULL, patient(), &other), 0);
	command("stop");
	an_unknown_outcome_outweighs_a_refusal(other);
	for (unsigned round = 0; round < 2; round++) {
		for (unsigned i = 1; i < 3; i++) {
			EXPECT(put(JOBS, key_at(i, 3), patient()), 0);
			finish_one(JOBS);
		}
		/* The first client may still see the memory of the stopped node. */
		count = petal_client_take(client, JOBS, 1, 0, got);
		EXPECT(count == -ETIMEDOUT || (count == 0 && round == 0), true);
		reopen(patient());
		EXPECT(petal_client_queue(client, "out"), OUT);
	}
	for (unsigned i = 0; i < 6; i++) {
		EXPECT(put(JOBS, 0, patient()), 0);
		finish_one(JOBS);
	}
	EXPECT(petal_client_put(client, pair, 1, 0), -EAGAIN);
	EXPECT(petal_client_put(client, pair, 2,
				petal_clock_now_ns() + PETAL_S(1)),
	       -ETIMEDOUT);
	command("continue");
	EXPECT(put(JOBS, key_at(0, 3), patient()), 0);
	finish_one(JOBS);
	finish_one(OUT);
	EXPECT(petal_client_take(client, OUT, 1, 0, got), 0);
}

/* Returns the @n-th key of a quarter of the lanes. */
static uint64_t key_of(unsigned quarter, unsigned n)
{
	for (uint64_t key = 1;; key++) {
		if (petal_lane(key) / 16 == quarter && n-- == 0)
			return key;
	}
}

/*
 * A primary that is behind with offering messages cannot tell yet that a lease has moved. This
 * makes shard 0 look so until its primary's next step, if the client uses the shard's memory.
 */
static void set_back_offers(struct petal_client *first)
{
	struct petal_client_call look = { sizeof(look), PETAL_CLIENT_LOOK,
					  .deadline_ns = patient() };
	struct opening *opening;

	EXPECT(petal_client_run(first, &look), 0);
	opening = client_opening(first);
	if (opening != NULL)
		petal_store(&opening->ring.log.marks->given_pos[JOBS - 1], 0,
			    PETAL_RELAXED);
}

/* The first lease has stayed, and must not be released before the others turn out to have moved. */
static void release_across_shards(const struct petal_receipt receipts[4])
{
	struct petal_client *first;

	EXPECT(client_open_shard(client, 0, &first), 0);
	set_back_offers(first);
	EXPECT(petal_client_release(client, receipts, 4, 0, patient()), 0);
	petal_client_close(first);
}

/* Each quarter of the lanes has four keys with a lease, and a second message behind each. */
static void leases(void)
{
	struct petal_receipt held[16];
	struct petal_output results[2] = { output(OUT, key_of(0, 0)),
					   output(OUT, key_of(3, 0)) };
	char name[48];
	unsigned named = 0;

	create(0);
	for (unsigned i = 0; i < 16; i++) {
		EXPECT(put(JOBS, key_of(i % 4, i / 4), patient()), 0);
		held[i] = take_one(JOBS);
		snprintf(name, sizeof(name), "%s", got[0]->name);
		EXPECT(put(JOBS, key_of(i % 4, i / 4), patient()), 0);
	}
	EXPECT(petal_client_extend(client, held, 16, PETAL_S(600), patient()),
	       0);
	command("split");
	/* This call begins without a map. */
	EXPECT(petal_client_ack(client, &held[3], 1, patient()), 0);
	EXPECT(petal_client_ack(client, &held[3], 1, patient()), -ESTALE);
	EXPECT(petal_client_extend(client, &held[4], 12, PETAL_S(600),
				   patient()),
	       0);
	finish_one(JOBS);
	EXPECT(petal_client_take(client, JOBS, 1, 0, got), 0);
	EXPECT(count_of(JOBS, "leased"), 15);
	EXPECT(petal_client_ack(client, held, 3, patient()), 0);
	EXPECT(petal_client_forward(client, &held[4], 4, results, 2, patient()),
	       -ESTALE);
	for (unsigned i = 0; i < 4; i++)
		EXPECT(petal_client_forward(client, &held[4 + i], 1, results, 2,
					    patient()),
		       0);
	EXPECT(petal_client_ack(client, &held[8], 4, patient()), 0);
	release_across_shards(&held[12]);
	for (unsigned i = 0; i < 15 + 4; i++) {
		const struct petal_receipt receipt = take_one(JOBS);

		if (got[0]->key == key_of(3, 3) && got[0]->redelivered > 0)
			named += strcmp(got[0]->name, name) == 0;
		EXPECT(petal_client_ack(client, &receipt, 1, patient()), 0);
	}
	EXPECT(named, 1);
	EXPECT(petal_client_take(client, JOBS, 1, 0, got), 0);
	for (unsigned i = 0; i < 8; i++)
		finish_one(OUT);
}

/* A busy worker gets the late answer of a slow shard, which must not cost the message a try. */
static void slow(void)
{
	const uint64_t key = key_at(0, 3);
	struct petal_receipt receipt;
	bool has_late = false;

	create(3);
	for (unsigned i = 0; i < 300; i++)
		EXPECT(put(JOBS, i < 2 ? key : key_at(1 + i % 2, 3), patient()),
		       0);
	do
		finish_one(JOBS);
	while (got[0]->key != key);
	command("stop");
	for (unsigned i = 0; i < 10; i++)
		finish_one(JOBS);
	command("continue");
	while (!has_late) {
		receipt = take_one(JOBS);
		EXPECT(got[0]->redelivered, 0);
		has_late = got[0]->key == key;
		EXPECT(petal_client_ack(client, &receipt, 1, patient()), 0);
	}
}

/* A ring that is created again. */

/* The old client gets -EIDRM for all keys, and none of its messages reaches the new ring. */
static void replace_ring(unsigned before, unsigned after)
{
	const uint64_t key = key_at(1, 4), end_ns = patient();
	struct petal_client *old;
	int err;

	reopen(0);
	create(before);
	EXPECT(count_of(0, "shards"), before);
	old = client;
	client = NULL;
	command("delete");
	reopen(0);
	create(after);
	EXPECT(count_of(0, "shards"), after);
	do {
		const struct petal_output one = output(JOBS, key);

		err = petal_client_put(old, &one, 1, patient());
	} while (err == -ENOENT && !petal_clock_has_come(end_ns));
	EXPECT(err, -EIDRM);
	for (unsigned i = 0; i < 8; i++) {
		const struct petal_output one = output(JOBS, key_at(i % 4, 4));

		EXPECT(petal_client_put(old, &one, 1, patient()), -EIDRM);
	}
	EXPECT(petal_client_take(old, JOBS, 1, patient(), got), -EIDRM);
	petal_client_close(old);
	EXPECT(count_of(JOBS, "enqueued"), 0);
	command("delete");
}

static void again(void)
{
	replace_ring(2, 4);
	replace_ring(4, 2);
}

/* A worker of durable actors. */

#define CELLS 1500u

static unsigned turns;

static int count_turn(struct petal_turn *turn)
{
	if (strcmp(turn->method, "put") == 0) {
		turns++;
		petal_turn_put(turn, "out", "x", 1);
	}
	return petal_turn_answerf(turn, "%ld", ++*(long *)turn->state);
}

/* Returns the name of another actor of shard @n of three. */
static const char *next_cell(unsigned n)
{
	static const uint8_t seed[crypto_shorthash_KEYBYTES] = "durable actors";
	static unsigned number;
	static char name[32];
	uint64_t key;

	do {
		snprintf(name, sizeof(name), "cell/%u", number++);
		crypto_shorthash((uint8_t *)&key, (const uint8_t *)name,
				 strlen(name), seed);
	} while (petal_lanes_find(petal_lanes_even(3), petal_lane(key)).first !=
		 n * PETAL_LANES / 3);
	return name;
}

static void on_call(struct petal_durable_call *call)
{
	EXPECT(call->result, 0);
	--*(unsigned *)call->context;
}

/* Calls a new actor of shard @n. With a @worker, the calls wait for their answers. */
static void call_cell(struct petal_durable *caller,
		      struct petal_durable *worker, unsigned n, unsigned count)
{
	struct petal_durable_call calls[2];
	const char *to = next_cell(n);
	unsigned left = count;

	for (unsigned i = 0; i < count; i++) {
		calls[i] = (struct petal_durable_call){
			sizeof(*calls),
			worker != NULL ? PETAL_DURABLE_ASK : PETAL_DURABLE_SEND,
			.to = to,
			.method = worker != NULL ? "probe" : "put",
			.deadline_ns = patient(),
			.done = on_call,
			.context = &left,
		};
		EXPECT(petal_durable_start(caller, &calls[i]), 0);
	}
	while (left > 0) {
		uint64_t soon_ns = petal_clock_now_ns() + PETAL_MS(1);

		EXPECT(petal_durable_step(caller, worker != NULL ? 0 : soon_ns),
		       0);
		if (worker != NULL)
			EXPECT(petal_durable_step(worker, soon_ns), 0);
	}
}

static long unfinished(uint32_t queue)
{
	return count_of(queue, "enqueued") - count_of(queue, "done");
}

static long given_back(void)
{
	return count_of(1, "redelivered") + count_of(1, "delayed");
}

static void step_worker(struct petal_durable *worker, uint64_t end_ns)
{
	EXPECT(petal_clock_has_come(end_ns), false);
	EXPECT(petal_durable_step(worker, petal_clock_now_ns() + PETAL_MS(2)),
	       0);
}

/*
 * The commits of shard 0 wait, first for a queue at its limit, and then for a stopped node. The
 * worker stops taking there, instead of taking the backlog and giving it back, and keeps serving
 * the other shards.
 */
static void jam(void)
{
	static const char *const queues[] = { "cell:state=yes", "out",
					      "actor-answers:state=yes" };
	const struct petal_kind kind = { sizeof(kind),
					 "cell",
					 count_turn,
					 .state_bytes = sizeof(long),
					 .lease_ns = PETAL_S(100),
					 .in_flight = 16 };
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	struct petal_durable *caller, *worker;
	uint64_t end_ns;
	long filled, returned;

	spec.queues = queues;
	spec.queue_count = 3;
	spec.shards = 3;
	EXPECT(petal_client_create(client, &spec, patient()), 0);
	command("limit");
	while (put(OUT, key_at(0, 3), petal_clock_now_ns() + PETAL_MS(300)) !=
	       -EAGAIN)
		;
	filled = unfinished(OUT);
	EXPECT(petal_durable_open(address, NULL, &caller), 0);
	EXPECT(petal_durable_open(address, NULL, &worker), 0);
	EXPECT(petal_durable_add(worker, &kind), 0);
	call_cell(caller, worker, 1, 2);
	/* The first actors come one by one, so that the worker gets runs. */
	for (unsigned i = 0; i < CELLS; i++) {
		unsigned before = turns;

		call_cell(caller, NULL, 0, 2);
		for (end_ns = patient(); i < 48 && turns == before;)
			step_worker(worker, end_ns);
	}
	for (end_ns = patient(); turns < 1024;)
		step_worker(worker, end_ns);
	returned = given_back();
	/* After a second, batches time out, and the first turn of each run is sent alone. */
	for (end_ns = petal_clock_now_ns() + PETAL_MS(2500);
	     !petal_clock_has_come(end_ns); step_worker(worker, patient()))
		call_cell(caller, worker, 1, 1);
	EXPECT(turns < CELLS, true);
	/* A ring that grows, or a pause of this process, gives back the messages of a take. */
	EXPECT(given_back() - returned <= 4L * kind.in_flight, true);
	command("stop");
	for (unsigned i = 0; i < 10; i++)
		call_cell(caller, worker, 1 + i % 2, 1);
	command("continue");
	command("lift");
	for (end_ns = patient(); drain(1, 0) != 0;)
		step_worker(worker, end_ns);
	EXPECT(unfinished(OUT) - filled, 2L * CELLS);
	petal_durable_close(caller);
	petal_durable_close(worker);
}

int main(int argc, char **argv)
{
	if (argc != 3)
		return 2;
	address = argv[2];
	reopen(0);
	if (strcmp(argv[1], "verbs") == 0)
		verbs();
	else if (strcmp(argv[1], "splits") == 0)
		splits();
	else if (strcmp(argv[1], "leases") == 0)
		leases();
	else if (strcmp(argv[1], "slow") == 0)
		slow();
	else if (strcmp(argv[1], "again") == 0)
		again();
	else if (strcmp(argv[1], "jam") == 0)
		jam();
	else
		closed();
	petal_client_close(client);
	return 0;
}
