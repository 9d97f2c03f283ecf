/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Messages that take the memory of a ring with a stated size: ready ones that nobody takes, leased
 * ones, and expired ones behind a blocked key. The scenes make their program's calls themselves.
 */
#include <errno.h>

#include "fabric/protocol/backlog/keyed.h"
#include "fabric/log/lease_transfer.h"
#include "fabric/log/backpressure.h"
#include "fabric/protocol/backlog/private.h"
#include "fabric/replica/epoch/rings.h"
#include "fabric/ring/private.h"
#include "shm/mix.h"
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

#define RING_BYTES (128u << 10)
#define PATIENCE_NS PETAL_S(2)
#define KEY 7u

static struct sim_program *program;
static uint32_t queue_count, longest_bytes;

/* The queues from the third on follow "work". */
static void begin_shaped(struct sim_shape shape, uint64_t heartbeat_ns)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .nodes = 3,
					      .heartbeat_ns = heartbeat_ns,
					      .spills = true });
	shape.result_percent = 100;
	sim_create(sim, 1, &shape);
	queue_count = 2 + shape.more_groups;
	first = sim_primary(sim, RING);
	last = first % 3 + 1;
	program = &sim->rings[RING].programs[0];
	longest_bytes = petal_ring_length_max(sim_program_handle(program));
}

static void begin_with(unsigned groups, uint32_t slots, uint64_t heartbeat_ns)
{
	begin_shaped((struct sim_shape){ .data_bytes = RING_BYTES,
					 .slots = slots,
					 .more_groups = groups },
		     heartbeat_ns);
}

static struct petal_ring *ring(void)
{
	while (sim_program_handle(program) == NULL) {
		sim_run(sim, PETAL_MS(10));
		assert_open(sim, RING);
	}
	return &program->handle;
}

static struct petal_primary *primary(void)
{
	return &sim_slot(&sim->nodes[sim_primary(sim, RING)], &sim->rings[RING])
			->primary;
}

static void fail_over(void)
{
	uint32_t node = sim_primary(sim, RING);

	sim_run(sim, PETAL_MS(50));
	sim_kill(sim, node, SIM_POWER);
	sim_run(sim, PETAL_S(1));
	sim_start(sim, node);
	assert_whole(sim, RING);
}

static int pass_within(const struct petal_message *input,
		       const struct petal_output *output, uint64_t for_ns)
{
	uint64_t end_ns = sim_now_ns(sim) + for_ns;
	struct petal_ring_ticket ticket;
	int err;

	do {
		err = input == NULL
			      ? petal_ring_put(ring(), output, 0, &ticket)
			      : petal_ring_pass(ring(), input, 1, output,
						output != NULL, 0, &ticket);
		sim_program_acted(program, err == 0);
		sim_run(sim, err == 0 ? PETAL_US(100) : PETAL_MS(5));
	} while (err == -EAGAIN && sim_now_ns(sim) < end_ns);
	return err;
}

static void put(uint32_t number, struct petal_output output)
{
	static uint32_t words[RING_BYTES / 16];

	words[0] = number;
	output.bytes = words;
	SIM_EXPECT(sim, pass_within(NULL, &output, PATIENCE_NS) == 0,
		   "message %u of %u bytes finds no room", number,
		   output.length);
}

static bool take_within(uint32_t queue, uint64_t for_ns,
			struct petal_message *ret_message)
{
	uint64_t end_ns = sim_now_ns(sim) + for_ns;

	while (petal_ring_take(ring(), queue, 0, ret_message) != 0) {
		sim_program_acted(program, false);
		if (sim_now_ns(sim) >= end_ns)
			return false;
		sim_run(sim, PETAL_MS(2));
	}
	assert_ok(petal_ring_extend(ring(), ret_message, PETAL_S(3600)));
	return true;
}

static struct petal_message take(uint32_t queue, uint32_t number)
{
	struct petal_message message;

	SIM_EXPECT(sim, take_within(queue, PATIENCE_NS, &message),
		   "queue %u does not hand out message %u", queue, number);
	SIM_EXPECT(sim, *(const uint32_t *)message.bytes == number,
		   "queue %u hands out message %u before %u", queue,
		   *(const uint32_t *)message.bytes, number);
	return message;
}

static void finish(uint32_t queue, uint32_t number)
{
	struct petal_message message = take(queue, number);

	assert_ok(pass_within(&message, NULL, PATIENCE_NS));
}

static struct petal_queue_counts counts_of(uint32_t queue)
{
	const struct petal_queue *table = &primary()->log->queues[queue - 1];
	struct petal_queue_counts counts;

	sim_run(sim, PETAL_MS(200));
	petal_queue_counts(table, &counts);
	petal_queue_add_outside(table, &counts);
	return counts;
}

static uint64_t waiting(uint32_t queue)
{
	struct petal_queue_counts counts = counts_of(queue);

	return counts.ready + counts.delayed + counts.behind + counts.leased;
}

static void assert_empty(void)
{
	for (uint32_t queue = 1; queue <= queue_count; queue++)
		assert_int_equal(waiting(queue), 0);
	assert_false(petal_shelves_has_packs(primary()));
}

/* Ready messages. */

static struct petal_output longest(uint32_t queue, uint64_t key)
{
	return (struct petal_output){ .queue = queue,
				      .length = longest_bytes,
				      .key = key };
}

static void longest_messages__are_accepted_again_and_again(void)
{
	begin_with(0, 64, 0);
	for (uint32_t n = 0; n < 12; n++) {
		put(n, longest(SIM_WORK, seed % 2 * KEY));
		assert_int_equal(counts_of(SIM_WORK).delayed, 0);
		assert_int_equal(waiting(SIM_WORK), n + 1);
		sim_run(sim, PETAL_S(n % 4 * 2));
	}
	for (uint32_t n = 0; n < 12; n++)
		finish(SIM_WORK, n);
	assert_empty();
	assert_int_equal(config()->data_bytes, RING_BYTES);
}

/* The groups come back in turn, so the absent ones must not keep the memory. */
static void longest_messages__reach_each_of_many_groups(void)
{
	begin_with(4, 64, 0);
	for (uint32_t n = 0; n < 6; n++)
		put(n, longest(SIM_WORK, seed % 2 * KEY));
	if (seed % 3 == 0)
		fail_over();
	sim_run(sim, PETAL_S(10));
	for (uint32_t queue = queue_count; queue > 0; queue--) {
		for (uint32_t n = 0; queue != SIM_DONE && n < 6; n++)
			finish(queue, n);
	}
	assert_empty();
	assert_int_equal(config()->data_bytes, RING_BYTES);
}

static void longest_results__are_accepted_again_and_again(void)
{
	static uint32_t words[RING_BYTES / 16];

	begin_with(2, 64, 0);
	for (uint32_t n = 0; n < 6; n++)
		put(n, (struct petal_output){ .queue = SIM_DONE, .length = 4 });
	for (uint32_t n = 0; n < 6; n++) {
		struct petal_message message = take(SIM_DONE, n);
		struct petal_output output = longest(SIM_WORK, 0);

		output.bytes = words;
		assert_ok(pass_within(&message, &output, PATIENCE_NS));
	}
	assert_int_equal(waiting(SIM_WORK), 6);
	assert_int_equal(config()->data_bytes, RING_BYTES);
}

/* Lets the leases of all slots end. Returns whether there is a new one. */
static bool take_again(struct petal_message *ret_message)
{
	struct petal_message next;
	bool has;

	sim_run(sim, SIM_LEASE_NS + PETAL_MS(10));
	has = petal_ring_take(ring(), SIM_WORK, 0, ret_message) == 0;
	while (petal_ring_take(ring(), SIM_WORK, 0, &next) == 0)
		;
	sim_program_acted(program, false);
	return has;
}

/* Asks for room as a waiting worker does. Returns whether a copy is in flight soon. */
static bool await_copy(void)
{
	petal_room_want(&ring()->log);
	sim_program_acted(program, false);
	for (unsigned n = 0; n < 5000; n++) {
		sim_run(sim, PETAL_US(5));
		if (primary()->dispatched_pos <
		    primary()->retention.carry.end_pos)
			return true;
	}
	return false;
}

/*
 * Retries give the backlog turns until it fills its part of the ring, and their memos keep the
 * primary carrying it. On a slow network, each try of the worker meets a copy, as it does here.
 */
static void longest_result__passes_while_the_primary_carries(void)
{
	static uint32_t words[RING_BYTES / 16];
	struct petal_message message;
	struct petal_output output;
	int err = -EAGAIN;

	begin_with(0, 4, 0);
	output = longest(SIM_DONE, 0);
	output.bytes = words;
	for (uint32_t n = 0; n < 400; n++)
		put(n, (struct petal_output){ .queue = SIM_WORK,
					      .length = 200 + seed % 4 * 50,
					      .after_ns = PETAL_S(10) });
	sim_run(sim, PETAL_S(10));
	for (unsigned n = 0; n < 80; n++)
		take_again(&message);
	assert_true(petal_room_backlog(primary()->log) + output.length >
		    RING_BYTES / 2);
	for (unsigned n = 0; n < 60 && err != 0; n++) {
		if (take_again(&message) && await_copy())
			err = pass_within(&message, &output, 0);
	}
	assert_ok(err);
	assert_int_equal(config()->data_bytes, RING_BYTES);
}

/* Consumers come, die and leave at random. Each queue has one key or none, and keeps its order. */
static void any_lengths__keep_their_order_while_consumers_come_and_go(void)
{
	uint32_t puts[2] = { 0 }, takes[4] = { 0 };

	begin_with(seed % 3, 64, 0);
	for (unsigned step = 0; step < 150; step++) {
		uint64_t dice = petal_mix(seed << 16 | step);
		uint32_t i = (uint32_t)(dice >> 8) % queue_count, to = i == 1;
		struct petal_output output = longest(1 + to, seed / 3 % 2 + to);
		struct petal_message message;

		output.length >>= (dice >> 16) % 3 * ((dice >> 24) % 5);
		if (dice % 32 < 18) {
			put(puts[to]++, output);
		} else if (dice % 32 < 26 && takes[i] < puts[to]) {
			finish(i + 1, takes[i]++);
		} else if (dice % 32 < 30 && takes[i] < puts[to] &&
			   output.key != 0) {
			message = take(i + 1, takes[i]);
			sim_run(sim, PETAL_MS(300));
			assert_ok(petal_ring_release(ring(), &message, 0, 0));
		} else if (dice % 32 == 30) {
			fail_over();
		} else {
			sim_run(sim, PETAL_MS((dice >> 32) % 6000));
		}
	}
	for (uint32_t i = 0; i < queue_count; i++) {
		assert_int_equal(waiting(i + 1), puts[i == 1] - takes[i]);
		while (takes[i] < puts[i == 1])
			finish(i + 1, takes[i]++);
	}
	assert_empty();
	assert_int_equal(config()->data_bytes, RING_BYTES);
}

/* With this seed, a long retry keeps the memory that the load before it needs. */
static void long_retry__does_not_wait_for_a_load_without_room(void **state)
{
	(void)state;
	seed = 69;
	any_lengths__keep_their_order_while_consumers_come_and_go();
	sim_close(sim);
}

/* The first message, if it is short, keeps its slot and so uses up the queue's credit. */
static void due_messages__are_withdrawn_without_a_slot(void)
{
	struct petal_output output;

	begin_with(1, 64, 0);
	output = longest(SIM_WORK, KEY + 1);
	output.after_ns = PETAL_S(1);
	output.length /= 64;
	if (seed % 2 == 1)
		put(0, output);
	put(1, longest(SIM_WORK, KEY + 2));
	output = longest(SIM_WORK, KEY);
	output.after_ns = PETAL_S(1);
	for (uint32_t n = 2; n < 6; n++)
		put(n, output);
	assert_int_equal(waiting(SIM_WORK), 5 + seed % 2);
	assert_int_equal(config()->data_bytes, RING_BYTES);
}

#define MIXED_KEYS 6u
#define MIXED_STEPS 200u

/* Finishes or retries a message, whose key must be in order. Returns the time of its retry. */
static uint64_t work_on(const struct petal_message *message, uint32_t *next,
			uint64_t retry_ns)
{
	uint32_t number = *(const uint32_t *)message->bytes;

	SIM_EXPECT(sim, message->key == 0 || number == next[message->key],
		   "message %u of a key is out of order", number);
	if (retry_ns != 0) {
		assert_ok(petal_ring_release(ring(), message, retry_ns, 0));
		return sim_now_ns(sim) + retry_ns;
	}
	next[message->key]++;
	SIM_EXPECT(sim, pass_within(message, NULL, PATIENCE_NS) == 0,
		   "message %u cannot be acknowledged", number);
	return 0;
}

/* Takes the next message of the key, too, as SQS does, and gives it back. */
static void follow(const struct petal_message *older, uint64_t retry_ns)
{
	struct petal_message message;

	if (older->key != 0 && petal_ring_follow(ring(), older, &message) == 0)
		assert_ok(petal_ring_release(ring(), &message, retry_ns, 0));
}

/* Only a message that is due within two seconds may hold up a producer. */
static void mix_keys(bool has_batches, uint64_t longest_ns)
{
	static uint32_t words[RING_BYTES / 16];
	uint32_t puts[MIXED_KEYS] = { 0 }, takes[4][MIXED_KEYS] = { 0 };
	struct petal_message message;
	uint64_t due_ns = 0;

	begin_with(seed % 3, 64, 0);
	for (unsigned step = 0; step < MIXED_STEPS; step++) {
		uint64_t dice = petal_mix(seed << 16 | step);
		uint64_t now_ns = sim_now_ns(sim);
		uint64_t delay_ns = (dice >> 40) % 4 == 0 ? PETAL_S(1) : 0;
		uint32_t i = (uint32_t)(dice >> 8) % queue_count;
		struct petal_output output =
			longest(SIM_WORK, (dice >> 32) % MIXED_KEYS);

		if ((dice >> 42) % 4 != 0 && delay_ns != 0)
			delay_ns = longest_ns >>
				   (dice >> 44) % 2 * (longest_ns > delay_ns);
		output.length >>= (dice >> 16) % 3 * ((dice >> 24) % 4);
		output.bytes = words;
		output.after_ns = delay_ns;
		if (dice % 64 < 36) {
			words[0] = puts[output.key]++;
			SIM_EXPECT(sim,
				   pass_within(NULL, &output,
					       MIN(MAX(due_ns, now_ns) - now_ns,
						   SHELVES_NEAR_NS) +
						       PATIENCE_NS) == 0,
				   "the put of step %u finds no room", step);
			due_ns = MAX(due_ns, sim_now_ns(sim) + delay_ns);
		} else if (dice % 64 == 36) {
			fail_over();
		} else if (dice % 64 < 42) {
			sim_run(sim, PETAL_MS((dice >> 48) % 600));
		} else if (memcmp(takes[i], puts, sizeof(puts)) != 0 &&
			   i + 1 != SIM_DONE &&
			   take_within(i + 1, PATIENCE_NS, &message)) {
			if (has_batches)
				follow(&message, (dice >> 56) % 2 * delay_ns);
			delay_ns = work_on(&message, takes[i], delay_ns);
			due_ns = MAX(due_ns, delay_ns);
		}
	}
	for (uint32_t i = 0; i < queue_count; i++) {
		while (i + 1 != SIM_DONE &&
		       memcmp(takes[i], puts, sizeof(puts)) != 0) {
			SIM_EXPECT(sim,
				   take_within(i + 1,
					       longest_ns + 2 * PATIENCE_NS,
					       &message),
				   "queue %u withholds messages", i + 1);
			work_on(&message, takes[i], 0);
		}
	}
	assert_empty();
	assert_int_equal(config()->data_bytes, RING_BYTES);
}

static void many_keys__hold_up_no_producer_beyond_their_delays(void)
{
	mix_keys(false, PETAL_S(1));
}

static void many_batches__hold_up_no_producer_beyond_their_delays(void)
{
	mix_keys(true, PETAL_S(1));
}

static void long_delays__hold_up_no_producer(void)
{
	mix_keys(false, PETAL_S(30));
}

static void long_delays_in_batches__hold_up_no_producer(void)
{
	mix_keys(true, PETAL_S(30));
}

/*
 * With these seeds, followers stayed in memory, the record that frees the ring had no room, or the
 * ring counted as jammed although no consumer waited.
 */
static void long_delays__need_no_larger_ring(void **state)
{
	static const uint64_t seeds[] = { 41, 50, 56, 59, 77, 101, 271 };

	(void)state;
	for (size_t n = 0; n < sizeof(seeds) / sizeof(seeds[0]); n++) {
		seed = seeds[n];
		mix_keys(seed == 50 || seed == 56 || seed == 271, PETAL_S(30));
		sim_close(sim);
	}
}

/* Passes messages until the ring's next record begins about so far before the end of its memory. */
static void advance_to(uint64_t bytes)
{
	const struct petal_mpsc *log = &primary()->log->ring;
	uint64_t end_pos = petal_mpsc_tail(log);

	end_pos += (RING_BYTES - bytes - end_pos) % RING_BYTES;
	while (petal_mpsc_tail(log) + 256 <= end_pos) {
		uint64_t left = end_pos - petal_mpsc_tail(log) - 192;

		put(0, (struct petal_output){
			       .queue = SIM_DONE,
			       .length = (uint32_t)MIN(left, 4000) });
		finish(SIM_DONE, 0);
	}
}

/* Each of three groups loads a quarter of the ring, and the last load needs padding. */
static void load_behind_padding(uint64_t idle_ns)
{
	static const uint32_t groups[] = { SIM_WORK, 3, 4 };
	struct petal_output output;
	uint64_t due_ns;

	begin_with(2, 64, 0);
	output = longest(SIM_WORK, 0);
	output.after_ns = PETAL_S(5);
	for (uint32_t n = 0; n < 24; n++) {
		due_ns = sim_now_ns(sim) + output.after_ns;
		put(n, output);
		sim_run(sim, PETAL_S(1));
		advance_to(RING_BYTES / 2 + (24u << 10) + n * 192 +
			   seed % 3 * 64);
		sim_run(sim, due_ns + idle_ns - sim_now_ns(sim));
		for (unsigned g = 0; g < 3; g++)
			finish(groups[g], n);
		assert_int_equal(config()->data_bytes, RING_BYTES);
	}
}

static void loads__leave_room_to_finish_the_oldest_message(void)
{
	load_behind_padding(PETAL_MS(100));
}

static void full_ring__is_not_jammed_while_nobody_waits(void)
{
	load_behind_padding(PETAL_S(3));
}

#define REMINDERS 100u

/* Three rings of delayed messages with a key each. Each fifth key also has a follower. */
static void put_reminders(uint64_t expires_ns)
{
	begin_with(0, 64, 0);
	for (uint32_t n = 0; n < REMINDERS; n++)
		put(0, (struct petal_output){
			       .queue = SIM_WORK,
			       .length = 4000,
			       .key = n + 1,
			       .after_ns = PETAL_S(60) - PETAL_MS(n * 37 % 100),
			       .expires_ns = expires_ns });
	if (seed % 3 == 1)
		fail_over();
	for (uint32_t n = 0; n < REMINDERS; n += 5)
		put(1, (struct petal_output){ .queue = SIM_WORK,
					      .length = 4000,
					      .key = n + 1 });
	if (seed % 3 == 2)
		fail_over();
	assert_int_equal(waiting(SIM_WORK), REMINDERS + REMINDERS / 5);
}

/* Finishes so many messages. Those of a key have the numbers from @number on. */
static void finish_reminders(uint32_t count, uint32_t number, uint64_t for_ns)
{
	uint32_t next[REMINDERS + 1];
	struct petal_message message;

	for (uint32_t n = 0; n <= REMINDERS; n++)
		next[n] = number;
	while (count-- > 0) {
		assert_true(take_within(SIM_WORK, for_ns, &message));
		work_on(&message, next, 0);
	}
	assert_empty();
}

static void delayed_keys__spill_and_stay_blocked(void)
{
	struct petal_message message;

	put_reminders(0);
	put(7, longest(SIM_WORK, REMINDERS + 1));
	finish(SIM_WORK, 7);
	assert_false(
		take_within(SIM_WORK, PETAL_S(59) - sim_now_ns(sim), &message));
	finish_reminders(REMINDERS + REMINDERS / 5, 0, PETAL_S(10));
	assert_int_equal(config()->data_bytes, RING_BYTES);
}

static void delayed_keys__are_free_after_their_expiry(void)
{
	put_reminders(PETAL_S(20));
	finish_reminders(REMINDERS / 5, 1, PETAL_S(21));
	assert_true(sim_now_ns(sim) < PETAL_S(40));
}

static void delayed_keys__are_free_after_a_purge(void)
{
	put_reminders(0);
	assert_ok(sim_order(
		sim, sim_primary(sim, RING),
		"{'op':'queue-purge','discard':true,'name':'r0','queue':'work'}"));
	for (uint32_t n = 0; n < 20; n++)
		put(0, (struct petal_output){ .queue = SIM_WORK,
					      .length = 4000,
					      .after_ns = PETAL_S(20) });
	if (seed % 2 == 0)
		fail_over();
	for (uint32_t n = 0; n < REMINDERS; n++) {
		put(2, (struct petal_output){
			       .queue = SIM_WORK, .length = 4, .key = n + 1 });
		finish(SIM_WORK, 2);
	}
	finish_reminders(20, 0, PETAL_S(21));
}

static void delayed_keys__are_free_after_a_lost_pack(void)
{
	const struct petal_note *note;
	struct petal_message message;

	put_reminders(0);
	sim_run(sim, PETAL_S(5));
	note = &primary()->retention.shelves->rows[0].note;
	sim_lose_named(sim, RING,
		       (struct petal_pack_name){ note->row, note->first, 0 });
	sim_run(sim, PETAL_S(62) - sim_now_ns(sim));
	while (take_within(SIM_WORK, PETAL_S(3), &message))
		assert_ok(pass_within(&message, NULL, PATIENCE_NS));
	assert_ok(sim_ask(sim, sim_primary(sim, RING), ACCEPT_LOSS));
	for (uint32_t n = 0; n < REMINDERS; n++)
		put(2, (struct petal_output){
			       .queue = SIM_WORK, .length = 4, .key = n + 1 });
	while (take_within(SIM_WORK, PETAL_S(3), &message))
		assert_ok(pass_within(&message, NULL, PATIENCE_NS));
	assert_empty();
}

/* Each epoch adds a ready row of several packs, so merges stop in the middle of rows. */
static void delayed_keys__are_counted_through_merges(void)
{
	uint64_t delayed = 0;

	begin_with(0, 64, 0);
	for (uint32_t n = 1; n <= 16 * 50; n++) {
		bool is_delayed = n > 100 && n % 3 == 0;

		put(n, (struct petal_output){ .queue = SIM_WORK,
					      .length = 1500,
					      .key = is_delayed ? n : 0,
					      .after_ns = is_delayed *
							  PETAL_S(9000 + n) });
		delayed += is_delayed;
		for (unsigned look = 0; n % 10 == 0 && look < 200; look++) {
			sim_run(sim, PETAL_MS(1));
			assert_int_equal(petal_shelves_outside(primary(),
							       SIM_WORK - 1)
						 .delayed,
					 delayed);
		}
		if (n % 50 == 0) {
			fail_over();
			sim_run(sim, PETAL_S(1));
		}
	}
	assert_true(primary()->retention.shelves->live_count < 12);
}

/* The primary has memory for the gates of a few dozen keys. */
#define MANY_KEYS 1500u
#define FAR_NS PETAL_S(100)

static uint32_t put_counts[2 * MANY_KEYS + 1], take_counts[2 * MANY_KEYS + 1];

static void put_next(uint64_t key, uint64_t after_ns)
{
	put(put_counts[key]++, (struct petal_output){ .queue = SIM_WORK,
						      .length = 100,
						      .key = key,
						      .after_ns = after_ns });
}

static uint64_t random_delay_ns(uint64_t n)
{
	return FAR_NS + petal_mix(seed << 32 | n) % PETAL_S(20);
}

/* Each key gets one message in each round, so most of them are due before an older one. */
static void put_rounds(uint32_t keys, uint32_t rounds)
{
	memset(put_counts, 0, sizeof(put_counts));
	memset(take_counts, 0, sizeof(take_counts));
	begin_with(0, 64, 0);
	for (uint32_t n = 0; n < keys * rounds; n++)
		put_next(n % keys + 1, random_delay_ns(n));
}

/* No key may wait much longer than for its own delays. */
static void finish_all_keys(void)
{
	uint64_t count = waiting(SIM_WORK);
	uint64_t end_ns = sim_now_ns(sim) + FAR_NS + PETAL_S(40);
	struct petal_message message;

	sim_run(sim, FAR_NS - MIN(sim_now_ns(sim), FAR_NS));
	for (uint64_t n = 0; n < count; n++) {
		SIM_EXPECT(sim, take_within(SIM_WORK, PETAL_S(30), &message),
			   "the queue withholds messages");
		work_on(&message, take_counts, 0);
		if (n == count / 2)
			fail_over();
	}
	assert_memory_equal(take_counts, put_counts, sizeof(put_counts));
	assert_true(sim_now_ns(sim) < end_ns);
	assert_empty();
	assert_int_equal(config()->data_bytes, RING_BYTES);
}

static void delayed_keys__spill_in_any_number(void)
{
	struct petal_message message;

	put_rounds(MANY_KEYS, 1);
	assert_in_range(primary()->retention.shelves->queues[0].gates.count, 0,
			MANY_KEYS / 4);
	if (seed % 3 == 1)
		fail_over();
	for (uint32_t key = 1; key <= MANY_KEYS; key += 3)
		put_next(key, 0);
	if (seed % 3 == 2)
		fail_over();
	for (uint32_t key = MANY_KEYS + 1; key <= MANY_KEYS + 200; key++) {
		put_next(key, 0);
		message = take(SIM_WORK, 0);
		assert_int_equal(message.key, key);
		work_on(&message, take_counts, 0);
	}
	assert_false(take_within(SIM_WORK, PETAL_S(1), &message));
	finish_all_keys();
}

/* There are more such keys than the behind shelves can have. */
static void delayed_keys__keep_the_order_of_many_messages(void)
{
	put_rounds(200, 1);
	for (uint32_t n = 0; n < 200 * 6; n++)
		put_next(n / 6 + 1, n % 2 * random_delay_ns(n + 200));
	finish_all_keys();
}

/* Each message spills alone, so a key has more gates than the primary keeps for it. */
static void delayed_keys__keep_their_order_through_many_packs(void)
{
	put_rounds(250, 20);
	finish_all_keys();
}

/* The new primary has to look the keys up, and other messages must not pass meanwhile. */
static void free_keys__keep_their_place_in_the_queue(void)
{
	put_rounds(MANY_KEYS / 3, 1);
	for (uint32_t n = 0; n < 40; n++)
		put(n, (struct petal_output){ .queue = SIM_WORK,
					      .length = 4,
					      .key = n % 2 * (MANY_KEYS + n) });
	fail_over();
	for (uint32_t n = 0; n < 40; n++)
		finish(SIM_WORK, n);
}

/* Does not wait for room. Returns whether the ring had any. */
static bool put_at_once(uint64_t key, uint64_t after_ns)
{
	const struct petal_output output = { .queue = SIM_WORK,
					     .length = sizeof(key),
					     .bytes = &key,
					     .key = key,
					     .after_ns = after_ns };
	struct petal_ring_ticket ticket;
	int err = petal_ring_put(ring(), &output, 0, &ticket);

	sim_program_acted(program, err == 0);
	return err == 0;
}

/*
 * The primary runs only for a moment in each round, so it always finds messages that have become
 * due. The consumer takes all that it can get. Each round has one message with a new key.
 */
static void free_keys__are_not_starved_by_due_messages(void)
{
	struct petal_ring_ticket ticket;
	struct petal_message message;
	uint32_t puts = 0, takes = 0;

	begin_with(0, 64, PETAL_S(1));
	for (uint32_t round = 0; round < 600; round++) {
		sim_suspend(sim, first, true);
		puts += put_at_once(MANY_KEYS + puts, 0);
		for (uint32_t n = 1; n < 4; n++) {
			uint64_t dice = petal_mix(seed << 32 | round << 8 | n);

			put_at_once(dice % 400 + 1,
				    n == 1 ? 0 : (dice >> 16) % PETAL_S(12));
		}
		while (petal_ring_take(ring(), SIM_WORK, 0, &message) == 0) {
			int err = petal_ring_pass(ring(), &message, 1, NULL, 0,
						  0, &ticket);

			/* After a refusal, the lease ends and the message comes again. */
			takes += err == 0 && message.key >= MANY_KEYS;
			sim_program_acted(program, err == 0);
		}
		sim_run(sim, PETAL_MS(20));
		sim_suspend(sim, first, false);
		sim_run(sim, PETAL_US(500));
		SIM_EXPECT(sim, puts - takes < 100,
			   "%u messages of free keys wait", puts - takes);
	}
	assert_in_range(takes, 300, 600);
}

/* Takes a message with a lease that survives a failover, and then the next one of its key. */
static void take_batch(struct petal_message batch[2])
{
	uint32_t holder = petal_lasting_holder(&ring()->log, SIM_WORK,
					       ring()->owner, true);

	sim_run(sim, PETAL_MS(500));
	assert_ok(petal_ring_lease(ring(), SIM_WORK, holder, &batch[0]));
	assert_ok(petal_ring_follow(ring(), &batch[0], &batch[1]));
}

static void note_leases(void)
{
	petal_lasting_changed(&ring()->log, SIM_WORK);
	sim_program_acted(program, false);
	sim_run(sim, PETAL_MS(200));
}

/* In some runs, the first message of the batch has been released. */
static void leases__need_no_lookup_after_a_failover(void)
{
	struct petal_message batch[2];

	begin_with(0, 64, 0);
	put_next(MANY_KEYS, 0);
	put_next(MANY_KEYS, 0);
	for (uint32_t key = 1; key < MANY_KEYS / 3; key++)
		put_next(key, FAR_NS);
	take_batch(batch);
	assert_ok(petal_ring_extend(ring(), &batch[1], PETAL_S(60)));
	if (seed % 2 == 0)
		assert_ok(petal_ring_release(ring(), &batch[0], 0, 0));
	else
		assert_ok(petal_ring_extend(ring(), &batch[0], PETAL_S(60)));
	note_leases();
	fail_over();
	assert_ok(petal_lasting_resume(&ring()->log, ring()->owner,
				       sim_now_ns(sim), &batch[1]));
}

/* The log still shows the lease of a batch's second message, when the first one could spill. */
static void outdated_lease__lets_no_message_pass_its_key(void)
{
	struct petal_output output = { .queue = SIM_WORK,
				       .length = 3000,
				       .key = KEY };
	struct petal_message batch[2];
	struct petal_shelves *s;

	begin_with(0, 64, 0);
	s = primary()->retention.shelves;
	put(0, output);
	output.length = 14000;
	put(1, output);
	take_batch(batch);
	for (unsigned n = 0; n < 2; n++)
		assert_ok(petal_ring_extend(ring(), &batch[n], PETAL_MS(800)));
	note_leases();
	primary()->queues.memos.look_ns = PETAL_CLOCK_NEVER;
	assert_ok(petal_ring_release(ring(), &batch[1], 0, 0));
	assert_ok(petal_ring_release(ring(), &batch[0], PETAL_S(20), 0));
	sim_program_acted(program, false);
	while (s->unfinished.pack == NULL) {
		assert_true(sim_now_ns(sim) < PETAL_S(5));
		sim_run(sim, PETAL_US(100));
	}
	s->queues[0].rest_ns[PETAL_SHELF_LATER] = PETAL_CLOCK_NEVER;
	sim_run(sim, PETAL_MS(200));
	assert_int_equal(petal_shelves_count(primary(), 0).messages, 1);
	fail_over();
	for (uint32_t n = 0; n < 2; n++) {
		assert_true(take_within(SIM_WORK, PETAL_S(21), batch));
		assert_int_equal(*(const uint32_t *)batch->bytes, n);
		assert_ok(pass_within(batch, NULL, PATIENCE_NS));
	}
}

/* After the restart, nobody can tell which keys the pack has. */
static void lose_an_index(void)
{
	const struct petal_shelves *s;
	const struct petal_note *note;

	put_rounds(MANY_KEYS * 2, 1);
	sim_run(sim, PETAL_S(5));
	s = primary()->retention.shelves;
	note = &s->rows[0].note;
	for (unsigned n = 0; n < s->row_count; n++) {
		if (s->rows[n].note.end - s->rows[n].note.first >
		    note->end - note->first)
			note = &s->rows[n].note;
	}
	assert_true(note->end - note->first > 2);
	sim_lose_named(sim, RING,
		       (struct petal_pack_name){ note->row,
						 note->first + seed % 3, 0 });
	sim_kill(sim, first, SIM_PROCESS);
	sim_start(sim, first);
}

static void lookups__go_on_after_a_lost_pack(void)
{
	lose_an_index();
	put(5, (struct petal_output){
		       .queue = SIM_WORK, .length = 4, .key = UINT64_MAX });
	sim_run(sim, PETAL_S(20));
	assert_non_null(petal_shelves_missing(primary()));
	assert_ok(sim_ask(sim, sim_primary(sim, RING), ACCEPT_LOSS));
	finish(SIM_WORK, 5);
}

/* The keyed messages that wait meanwhile are more than the ring. Some keys have many of them. */
static void messages_without_a_key__pass_a_lost_pack(void)
{
	struct petal_output output = { .queue = SIM_WORK, .length = 1500 };
	uint32_t next[2 * 50 + 1] = { 0 }, puts[2 * 50 + 1] = { 0 };
	struct petal_message message;

	lose_an_index();
	for (uint32_t n = 0; n < 100; n++) {
		uint32_t key = n % 2 == 0 ? n + 2 : n % 8;

		output.key = UINT32_MAX + (uint64_t)key;
		put(puts[key]++, output);
		output.key = 0;
		put(n, output);
		finish(SIM_WORK, n);
		sim_run(sim, PETAL_MS(200));
	}
	assert_non_null(petal_shelves_missing(primary()));
	assert_ok(sim_ask(sim, sim_primary(sim, RING), ACCEPT_LOSS));
	for (uint32_t n = 0; n < 100; n++) {
		assert_true(take_within(SIM_WORK, PETAL_S(10), &message));
		assert_int_equal(*(const uint32_t *)message.bytes,
				 next[message.key - UINT32_MAX]++);
		assert_ok(pass_within(&message, NULL, PATIENCE_NS));
	}
	assert_int_equal(config()->data_bytes, RING_BYTES);
}

/* The primary knows the keys of the lost pack, which is overdue. Other keys go on, too. */
static void other_keys__pass_a_lost_pack(void)
{
	struct petal_output output = { .queue = SIM_WORK, .length = 1500 };
	const struct petal_note *note;
	struct petal_message message;
	uint64_t key = 0, pos;

	put_rounds(500, 1);
	sim_run(sim, PETAL_S(5));
	note = &primary()->retention.shelves->rows[0].note;
	sim_lose_named(sim, RING,
		       (struct petal_pack_name){ note->row, note->first, 0 });
	sim_run(sim, FAR_NS + PETAL_S(20));
	while (take_within(SIM_WORK, PETAL_MS(500), &message))
		work_on(&message, take_counts, 0);
	for (uint32_t n = 0; n < 80; n++) {
		do
			key = key % 500 + 1;
		while (take_counts[key] != 0);
		output.key = key;
		put(put_counts[key]++, output);
		output.key = n % 2 * UINT64_MAX;
		put(n, output);
		finish(SIM_WORK, n);
	}
	/* The messages that wait are not loaded again and again. */
	pos = primary()->accepted.pos;
	sim_run(sim, PETAL_S(2));
	assert_in_range(primary()->accepted.pos - pos, 0, 2 * RING_BYTES);
	assert_int_equal(config()->data_bytes, RING_BYTES);
}

static struct petal_shelves_port real_port;
static uint32_t lookup_reads;
static struct petal_pack_name unreadable;

/* Counts the reads of lookups. Those of one pack find no valid bytes on any member. */
static void read_watched(void *self, unsigned reader,
			 struct petal_pack_name name, uint32_t offset,
			 uint32_t length, bool is_far)
{
	lookup_reads += reader == SHELVES_LOOKUP_READER;
	if (petal_pack_is(name, unreadable))
		petal_shelves_read(primary(), reader, name, NULL);
	else
		real_port.read(self, reader, name, offset, length, is_far);
}

static void watch_reads(void)
{
	sim_run(sim, PETAL_S(5));
	real_port = primary()->port.shelves;
	primary()->port.shelves.read = read_watched;
	lookup_reads = 0;
	unreadable = (struct petal_pack_name){ 0 };
}

/* The primary has written the packs, or has read their indexes once. */
static void lookups__read_only_the_packs_of_their_keys(void)
{
	put_rounds(MANY_KEYS * 2, 1);
	if (seed % 2 == 0)
		fail_over();
	watch_reads();
	assert_true(petal_shelves_count(primary(), 0).packs >= 30);
	for (uint32_t n = 0; n < 20; n++) {
		put_next(n * 100 + 1, 0);
		put(n, (struct petal_output){ .queue = SIM_WORK, .length = 4 });
		finish(SIM_WORK, n);
	}
	assert_in_range(lookup_reads, 10, 40);
}

/* Returns a key that the primary has to look up, and that @unreadable has or cannot have. */
static uint64_t next_evicted(uint64_t key, bool is_inside)
{
	struct shelves_queue *q = &primary()->retention.shelves->queues[0];
	const struct shelves_summary *summary =
		shelves_summary(&q->summaries, unreadable);

	do
		assert_in_range(++key, 1, 2 * MANY_KEYS);
	while (!shelves_lacks_gates(q, key, UINT64_MAX) ||
	       shelves_filter_has(&summary->filter, key) != is_inside);
	return key;
}

/* In some runs, the pack is behind the front of its row. Nothing is lost when it returns. */
static void lost_pack__stalls_only_the_keys_that_it_may_have(void)
{
	struct shelves_queue *q;
	const struct petal_note *note;
	uint64_t inside = 0, outside = 0;

	put_rounds(MANY_KEYS * 2, 1);
	watch_reads();
	q = &primary()->retention.shelves->queues[0];
	note = &primary()->retention.shelves->rows[0].note;
	while (note->end - note->first < 2)
		note = &((const struct shelves_row *)note + 1)->note;
	unreadable = (struct petal_pack_name){ note->row,
					       note->first + seed % 2, 0 };
	for (uint32_t n = 0; n < 10; n++) {
		inside = next_evicted(inside, true);
		outside = next_evicted(outside, false);
		put_next(inside, 0);
		put_next(outside, 0);
		put(n, (struct petal_output){ .queue = SIM_WORK, .length = 4 });
		finish(SIM_WORK, n);
		sim_run(sim, PETAL_MS(300));
		assert_true(shelves_lacks_gates(q, inside, UINT64_MAX));
		assert_false(shelves_lacks_gates(q, outside, UINT64_MAX));
	}
	/* The messages that wait are more than the ring. */
	for (uint32_t n = 0; n < 60; n++) {
		if (n % 6 == 0)
			inside = next_evicted(inside, true);
		put(put_counts[inside]++,
		    (struct petal_output){
			    .queue = SIM_WORK, .length = 4000, .key = inside });
	}
	sim_run(sim, PETAL_S(15));
	assert_non_null(petal_shelves_missing(primary()));
	unreadable = (struct petal_pack_name){ 0 };
	sim_run(sim, PETAL_S(3));
	assert_null(petal_shelves_missing(primary()));
	finish_all_keys();
}

static void stalled_lookup__keeps_no_memory_for_spilled_keys(void)
{
	const struct shelves_queue *q;

	lose_an_index();
	for (uint32_t n = 0; n < 2 * MANY_KEYS; n++)
		put(0,
		    (struct petal_output){ .queue = SIM_WORK,
					   .length = 400,
					   .key = UINT32_MAX + (uint64_t)n });
	q = &primary()->retention.shelves->queues[0];
	assert_true(q->lookup.stalled_ns != 0);
	assert_in_range(q->ranges.count + q->gates.count, 0, MANY_KEYS);
}

/* The filters get coarser, and still have each key. */
static void summaries__stay_within_their_memory(void **state)
{
	struct shelves_summaries all = { 0 };
	struct shelves_summary one = { 0 };

	(void)state;
	for (; one.name.number < 12; one.name.number++) {
		assert_true(shelves_size_filter(&one.filter, 1u << 17));
		for (uint64_t n = 0; n < 1000; n++)
			shelves_filter_add(&one.filter,
					   n * 12 + one.name.number);
		shelves_add_summary(&all, one);
		assert_in_range(all.words, 1, SHELVES_FILTER_WORDS);
	}
	for (uint64_t key = 0; key < 12000; key++)
		assert_true(shelves_filter_has(&all.at[key % 12].filter, key));
	shelves_close_summaries(&all);
}

static void assert_age(uint64_t due_ns)
{
	struct daemon_ring *slot = sim_slot(&sim->nodes[sim_primary(sim, RING)],
					    &sim->rings[RING]);

	sim_run(sim, PETAL_MS(200));
	assert_in_range(replica_rings_age_ns(slot, 0),
			sim_now_ns(sim) - due_ns - PETAL_S(2),
			sim_now_ns(sim) - due_ns);
}

/* Most messages are loaded long after their time. In some runs, a ready backlog waits, too. */
static void age__of_delayed_messages_begins_when_they_are_due(void)
{
	struct petal_output output = { .queue = SIM_WORK,
				       .length = 500,
				       .after_ns = PETAL_S(30) };
	struct petal_message message;
	uint64_t due_ns;

	begin_with(0, 8, 0);
	due_ns = sim_now_ns(sim) + output.after_ns;
	for (uint32_t n = 0; n < 300; n++) {
		output.key = seed % 3 == 2 ? n + 1 : 0;
		put(n, output);
	}
	sim_run(sim, PETAL_S(50));
	for (uint32_t n = 0; seed % 3 == 0 && n < 200; n++)
		put(n,
		    (struct petal_output){ .queue = SIM_WORK, .length = 500 });
	for (uint32_t n = 0; n < 150; n++) {
		if (n % 30 == 29)
			fail_over();
		if (n % 10 == 0 || n % 30 == 29)
			assert_age(due_ns);
		assert_true(take_within(SIM_WORK, PATIENCE_NS, &message));
		assert_ok(pass_within(&message, NULL, PATIENCE_NS));
	}
}

/* With this seed, the younger backlog comes to the front before older due messages. */
static void age__is_that_of_the_oldest_message_behind_the_front(void **state)
{
	(void)state;
	seed = 6;
	age__of_delayed_messages_begins_when_they_are_due();
	sim_close(sim);
}

/* The message waits in a slot, or aside, while other traffic makes the primary carry it. */
static void age__of_a_carried_message_survives_failovers(void)
{
	struct petal_output output = { .queue = SIM_WORK,
				       .length = 100,
				       .after_ns = PETAL_S(10) };
	uint64_t due_ns;

	begin_with(0, 8, 0);
	due_ns = sim_now_ns(sim) + output.after_ns;
	for (uint32_t n = 0; n < 20; n++)
		put(n, output);
	sim_run(sim, PETAL_S(20));
	for (uint32_t round = 0; round < 2; round++) {
		uint64_t copies =
			primary()->retention.carry.counts[SIM_WORK - 1];

		advance_to(0);
		advance_to(RING_BYTES / 2);
		assert_true(primary()->retention.carry.counts[SIM_WORK - 1] >
			    copies);
		fail_over();
		sim_run(sim, PETAL_S(5));
	}
	for (uint32_t n = 0; n < 20; n++) {
		assert_age(due_ns);
		finish(SIM_WORK, n);
	}
}

static bool has_ready_retry_aside(void)
{
	const struct petal_aside *aside =
		&primary()->queues.aside[SIM_WORK - 1];
	bool has = false;

	for (uint32_t place = 0; place < aside->end; place++)
		has |= aside->messages[place].item.lsn != 0 &&
		       aside->messages[place].terms.due_ns ==
			       PETAL_ASIDE_AGAIN_NS;
	return has;
}

/* A batch of two fails, spills, and becomes due during an outage. Returns when it was due. */
static uint64_t load_batch_late(void)
{
	struct petal_output output = { .queue = SIM_WORK,
				       .length = 1500,
				       .key = KEY };
	struct petal_message batch[2];
	uint64_t due_ns;

	begin_with(0, 64, 0);
	sim_run(sim, PETAL_S(10));
	put(0, output);
	put(1, output);
	take_batch(batch);
	due_ns = sim_now_ns(sim) + PETAL_S(30);
	assert_ok(petal_ring_release(ring(), &batch[1], PETAL_S(30), 0));
	assert_ok(petal_ring_release(ring(), &batch[0], PETAL_S(30), 0));
	note_leases();
	output.key = 0;
	output.after_ns = PETAL_S(3600);
	for (uint32_t n = 0; n < 60; n++)
		put(2, output);
	sim_run(sim, PETAL_S(1));
	for (uint32_t node = 1; node <= 3; node++)
		sim_kill(sim, node, SIM_PROCESS);
	sim_run(sim, due_ns + PETAL_S(10) - sim_now_ns(sim));
	for (uint32_t node = 1; node <= 3; node++)
		sim_start(sim, node);
	assert_whole(sim, RING);
	sim_run(sim, PETAL_S(1));
	assert_true(has_ready_retry_aside());
	return due_ns;
}

/* The scene asks for memory as a producer does that finds no room. */
static void age__of_a_withdrawn_retry_goes_on(void)
{
	uint64_t due_ns = load_batch_late();

	while (primary()->retention.shelves->queues[SIM_WORK - 1].withdrawn ==
	       0) {
		assert_true(sim_now_ns(sim) < due_ns + PETAL_S(20));
		petal_store(&ring()->log.marks->is_wanted, 1, PETAL_RELAXED);
		sim_program_acted(program, false);
		sim_run(sim, PETAL_MS(5));
	}
	if (seed % 2 == 0)
		fail_over();
	sim_run(sim, PETAL_S(6));
	for (uint32_t n = 0; n < 2; n++) {
		assert_age(due_ns);
		finish(SIM_WORK, n);
	}
}

/* The messages become due in a ready backlog, and then move to the shelf of their leased key. */
static void age__of_delayed_messages_survives_a_blocked_key(void)
{
	struct petal_output output = { .queue = SIM_WORK, .length = 1500 };
	struct petal_message head;
	uint64_t due_ns;

	begin_with(0, 64, 0);
	for (uint32_t n = 0; n < 60; n++)
		put(n, output);
	due_ns = sim_now_ns(sim) + PETAL_S(10);
	output.key = KEY;
	for (uint32_t n = 0; n < 60; n++) {
		output.after_ns = due_ns - sim_now_ns(sim);
		put(n, output);
	}
	sim_run(sim, PETAL_S(20));
	for (uint32_t n = 0; n < 60; n++)
		finish(SIM_WORK, n);
	head = take(SIM_WORK, 0);
	sim_run(sim, PETAL_S(5));
	assert_true(
		primary()->retention.shelves->queues[0].rows[PETAL_SHELF_BEHIND] >
		0);
	assert_ok(pass_within(&head, NULL, PATIENCE_NS));
	if (seed % 2 == 0)
		fail_over();
	for (uint32_t n = 1; n < 60; n++) {
		assert_age(due_ns);
		finish(SIM_WORK, n);
	}
}

/* Each key fails once, and the table has fewer slots than there are keys. */
static void delayed_batches__leave_their_slots_to_other_keys(void)
{
	const uint32_t keys = 100, each = (uint32_t)seed % 3 + 1;
	uint32_t next[101] = { 0 };
	struct petal_message message;

	begin_with(0, 64, 0);
	for (uint32_t n = 0; n < keys * each; n++)
		put(n / keys, (struct petal_output){ .queue = SIM_WORK,
						     .length = 4,
						     .key = n % keys + 1 });
	for (uint32_t n = 0; n < keys; n++) {
		SIM_EXPECT(sim, take_within(SIM_WORK, PATIENCE_NS, &message),
			   "%u delayed keys hold up the others", n);
		follow(&message, n % 2 * PETAL_S(30));
		work_on(&message, next, PETAL_S(30));
	}
	for (uint32_t n = 0; n < keys * each; n++) {
		assert_true(take_within(SIM_WORK, PETAL_S(31), &message));
		work_on(&message, next, 0);
	}
	assert_empty();
}

/* Acts like a producer that finds no room. */
static void want_room(uint64_t for_ns)
{
	for (uint64_t n = 0; n < for_ns / PETAL_MS(5); n++) {
		petal_store(&ring()->log.marks->is_wanted, 1, PETAL_RELAXED);
		sim_program_acted(program, false);
		sim_run(sim, PETAL_MS(5));
	}
}

/* The notes of the packs follow each copy, and must not look like memory that it would free. */
static void delayed_message__is_not_copied_again_and_again(void)
{
	struct petal_output output = { .queue = SIM_WORK,
				       .length = 5500 + seed % 3 * 500,
				       .after_ns = PETAL_S(60),
				       .key = KEY };
	uint64_t copies;

	begin_with(2, 64, 0);
	for (uint32_t n = 0; n < 3; n++)
		put(n, longest(SIM_WORK, 0));
	output.queue = SIM_DONE;
	put(0, output);
	copies = primary()->retention.carry.counts[SIM_DONE - 1];
	want_room(PETAL_S(2));
	assert_in_range(primary()->retention.carry.counts[SIM_DONE - 1] -
				copies,
			0, 20);
}

/* One step may copy ids, notes and messages. None of these copies is a reason for the next ones. */
static void copy_beside_ids(void)
{
	uint64_t dice = petal_mix(seed), pos;
	uint32_t ids = 8 << dice % 7, messages = 1 + dice / 7 % 2;
	struct petal_output output = { .queue = SIM_WORK, .length = 8 };

	begin_shaped((struct sim_shape){ .data_bytes = RING_BYTES / 2,
					 .known_ids = ids,
					 .keep_ms = seed % 2 * 3600000 },
		     0);
	for (output.id = 1; output.id <= ids; output.id++) {
		put(0, output);
		finish(SIM_WORK, 0);
	}
	output.length = 2000 + dice / 21 % 3000;
	for (uint32_t n = 0; n < 30; n++, output.id++) {
		put(n, output);
		if (n < messages)
			take(SIM_WORK, n);
	}
	/* Ids and notes that were once written in one step are due together from then on. */
	for (unsigned n = 0; n < 100; n++) {
		primary()->retention.shelves->pos =
			MIN(primary()->retention.shelves->pos,
			    primary()->retention.ids.pos);
		put(n, (struct petal_output){ .queue = SIM_DONE, .length = 8 });
		finish(SIM_DONE, n);
		want_room(PETAL_MS(5));
	}
	want_room(PETAL_S(2));
	pos = primary()->accepted.pos;
	want_room(PETAL_MS(500));
	assert_int_equal(primary()->accepted.pos, pos);
}

static void copies__cause_no_further_copies(void **state)
{
	(void)state;
	for (seed = 1; seed <= 12; seed++) {
		copy_beside_ids();
		sim_close(sim);
	}
}

/* @seeds: ends with 0 */
static void mix_keys_with(const uint64_t *seeds, bool has_batches)
{
	while ((seed = *seeds++) != 0) {
		mix_keys(has_batches, PETAL_S(1));
		sim_close(sim);
	}
}

/* With these seeds, a delayed message keeps the oldest record, and has no room for its copy. */
static void delayed_message__leaves_a_full_ring_through_the_disk(void **state)
{
	(void)state;
	mix_keys_with((const uint64_t[]){ 6, 7, 11, 23, 44, 0 }, false);
	mix_keys_with((const uint64_t[]){ 6, 11, 13, 0 }, true);
}

/* With this seed, a merge begins meanwhile. */
static void merge__leaves_the_last_room_to_a_withdrawal(void **state)
{
	(void)state;
	mix_keys_with((const uint64_t[]){ 106, 0 }, true);
}

static void withdrawn_messages__come_back_from_a_full_disk(void)
{
	struct petal_output output;

	begin_with(0, 64, 0);
	output = longest(SIM_WORK, seed % 2 * KEY);
	put(0, output);
	sim_crowd(sim, last, 0);
	output.bytes = calloc(1, output.length);
	assert_outcome(pass_within(NULL, &output, PETAL_S(1)), -EAGAIN);
	free((void *)output.bytes);
	assert_true(petal_room_is_disk_full(primary()->log));
	finish(SIM_WORK, 0);
	assert_empty();
}

static void withdrawn_messages__expire_or_are_purged(void)
{
	struct petal_output output;

	begin_with(0, 64, 0);
	output = longest(SIM_WORK, 0);
	output.expires_ns = seed % 2 * PETAL_S(8);
	for (uint32_t n = 0; n < 4; n++)
		put(n, output);
	if (output.expires_ns == 0)
		assert_ok(sim_order(
			sim, first,
			"{'op':'queue-purge','discard':true,'name':'r0','queue':'work'}"));
	sim_run(sim, output.expires_ns + PETAL_S(1));
	assert_empty();
}

/* Takes as a library of 0.3.0 does, which tells the primary nothing when it finds no message. */
static bool take_silently(uint32_t queue, uint32_t number)
{
	struct petal_queue *table = &ring()->log.queues[queue - 1];
	struct petal_queue_lease lease;
	struct petal_queue_item item;
	uint32_t redelivered;

	if (petal_queue_take(table, ring()->owner, sim_now_ns(sim), &item,
			     &lease, &redelivered) != 0)
		return false;
	assert_ok(petal_queue_release(table, &lease));
	finish(queue, number);
	return true;
}

static void old_consumers__get_withdrawn_messages_at_once(void)
{
	begin_with(seed % 3 * 2, 64, 0);
	for (uint32_t n = 0; n < 6; n++)
		put(n, longest(SIM_WORK, seed % 2 * KEY));
	for (uint32_t queue = queue_count; queue > 0; queue--) {
		for (uint32_t n = 0; queue != SIM_DONE && n < 6; n++) {
			uint64_t end_ns = sim_now_ns(sim) + PETAL_S(1);

			while (!take_silently(queue, n)) {
				SIM_EXPECT(sim, sim_now_ns(sim) < end_ns,
					   "queue %u withholds message %u",
					   queue, n);
				sim_run(sim, PETAL_MS(20));
			}
		}
	}
	assert_empty();
}

/* The consumer never waits in a take, and the producer wants the memory all the time. */
static void polling_consumers__are_not_starved_by_producers(void)
{
	static uint32_t words[RING_BYTES / 16];
	uint64_t poll_ns = PETAL_MS(300) << seed % 3 * 2;
	uint32_t puts = 0, takes = 0;
	struct petal_output output;

	begin_with(0, 64, 0);
	output = longest(SIM_WORK, 0);
	output.bytes = words;
	for (unsigned poll = 1; poll <= 9; poll++) {
		uint64_t end_ns = sim_now_ns(sim) + poll_ns;

		while (sim_now_ns(sim) < end_ns) {
			words[0] = puts;
			puts += pass_within(NULL, &output, 0) == 0;
			sim_run(sim, poll_ns / 16);
		}
		takes += take_silently(SIM_WORK, takes);
		SIM_EXPECT(sim, takes >= poll / 3,
			   "%u polls have found %u of %u messages", poll, takes,
			   puts);
	}
}

/* Each group polls at its own pace, and the slowest one for six times. */
static void polling_consumers__hold_up_no_producer_for_long(void)
{
	static const uint64_t paces_ms[3][3] = { { 30000 },
						 { 4700 },
						 { 6100, 2300, 900 } };
	static uint32_t words[RING_BYTES / 16];
	const uint64_t *pace_ms = paces_ms[seed % 3];
	uint32_t groups = pace_ms[1] == 0 ? 1 : 3, puts = 0;
	uint32_t polls[3] = { 0 }, takes[3] = { 0 };
	uint64_t begin_ns, put_ns;
	struct petal_output output;

	begin_with(groups - 1, 64, 0);
	output = longest(SIM_WORK, 0);
	output.bytes = words;
	begin_ns = put_ns = sim_now_ns(sim);
	while (polls[0] < 6) {
		words[0] = puts;
		if (sim_now_ns(sim) < put_ns) {
			sim_run(sim, PETAL_MS(5));
		} else if (pass_within(NULL, &output, 0) == 0) {
			puts++;
			put_ns = sim_now_ns(sim) + PETAL_MS(pace_ms[0]) / 64;
		}
		SIM_EXPECT(sim, sim_now_ns(sim) < put_ns + PATIENCE_NS,
			   "message %u finds no room", puts);
		for (uint32_t g = 0; g < groups; g++) {
			if (sim_now_ns(sim) <
			    begin_ns + (polls[g] + 1) * PETAL_MS(pace_ms[g]))
				continue;
			polls[g]++;
			takes[g] += take_silently(g == 0 ? SIM_WORK : g + 2,
						  takes[g]);
		}
	}
	/* A poll may fall into a turn of the producer, if other groups have used up theirs. */
	for (uint32_t g = 0; g < groups; g++)
		SIM_EXPECT(sim, takes[g] >= polls[g] / (groups == 1 ? 3 : 6),
			   "%u polls of group %u have found %u messages",
			   polls[g], g, takes[g]);
}

/* With these seeds, a consumer that has just got a message counted as one that starves. */
static void served_consumers__keep_no_memory(void **state)
{
	(void)state;
	mix_keys_with((const uint64_t[]){ 254, 298, 0 }, false);
}

/* Leased messages. */

/* The member counts as gone only after 5 s. The oldest message is the last one to be finished. */
static void leases_beyond_the_reserve__can_be_acknowledged(void)
{
	static struct petal_message held[1024];
	const struct petal_output result = { .queue = SIM_DONE,
					     .length = 8u << seed % 3 * 2,
					     .bytes = held };
	unsigned count = 0;

	begin_with(0, 1024, PETAL_S(1));
	for (uint32_t n = 0; n < 1024; n++)
		put(n, (struct petal_output){ .queue = SIM_WORK,
					      .length = result.length });
	while (count < 1024 && take_within(SIM_WORK, PETAL_S(1), &held[count]))
		count++;
	assert_true(count * (result.length + 288) > RING_BYTES / 2);
	sim_suspend(sim, last, true);
	while (count > 1 &&
	       pass_within(&held[count - 1], &result, PETAL_MS(100)) == 0)
		count--;
	while (count > 0)
		SIM_EXPECT(sim,
			   pass_within(&held[--count], NULL, PETAL_MS(100)) ==
				   0,
			   "%u leases cannot be acknowledged", count + 1);
	assert_in_range(petal_mpsc_used(&primary()->log->ring), 0,
			RING_BYTES - petal_room_spare(primary()->log));
	sim_suspend(sim, last, false);
	assert_true(take_within(SIM_WORK, PATIENCE_NS, held));
}

/* Blocked keys, as operators see them. */

static uint64_t node_now_ns(void)
{
	return sim_slot(&sim->nodes[sim_primary(sim, RING)], &sim->rings[RING])
		->daemon->now_ns;
}

static struct petal_keyed_counts blocked_keys(void)
{
	sim_run(sim, PETAL_MS(300));
	return primary()->keyed->count(primary(), 0, node_now_ns(), false);
}

static void put_keyed(uint32_t number, uint64_t key, uint32_t length)
{
	put(number, (struct petal_output){
			    .queue = SIM_WORK, .length = length, .key = key });
}

static void block(uint64_t key)
{
	struct petal_message head;

	put_keyed(0, key, 4);
	head = take(SIM_WORK, 0);
	assert_ok(petal_ring_release(ring(), &head, PETAL_S(600), 0));
	sim_program_acted(program, true);
}

static void seize(uint64_t key, unsigned count)
{
	unsigned seized = 0;

	for (unsigned n = 0; n < 100 && seized < count; n++) {
		seized = primary()->keyed->seize(primary(), 0, key,
						 node_now_ns(), count);
		sim_program_acted(program, true);
		assert_false(take_within(SIM_WORK, PETAL_MS(2),
					 &(struct petal_message){ 0 }));
	}
	assert_int_equal(seized, count);
}

static void finish_seized(uint64_t key, uint32_t number)
{
	struct petal_message message = {
		.queue = SIM_WORK,
		.ordinal = petal_keys_oldest(&primary()->log->queues[0].keys,
					     key) -
			   1,
	};

	assert_ok(petal_ring_follow(ring(), &message, &message));
	assert_int_equal(*(const uint32_t *)message.bytes, number);
	assert_ok(pass_within(&message, NULL, PATIENCE_NS));
}

static void blocked_keys__are_listed_and_repaired_without_a_slot(void)
{
	struct petal_keyed_page page = { .after = 3, .most = 4 };
	uint64_t keys[4];

	begin_with(0, 8, 0);
	for (uint64_t key = 1; key <= 30; key++) {
		block(key);
		put_keyed(1, key, 4);
	}
	sim_run(sim, PETAL_MS(200));
	if (seed % 2 == 0)
		fail_over();
	assert_int_equal(blocked_keys().count, 30);
	assert_false(blocked_keys().is_partial);
	primary()->keyed->list(primary(), 0, node_now_ns(), false, &page, keys);
	assert_memory_equal(keys, ((uint64_t[]){ 4, 5, 6, 7 }), sizeof(keys));
	for (uint64_t key = 1; key <= 30; key++) {
		if (key % 2 == 0) {
			seize(key, 1);
			finish_seized(key, 0);
		} else {
			assert_true(primary()->keyed->retry(primary(), 0, key,
							    node_now_ns()));
			sim_program_acted(program, true);
			finish(SIM_WORK, 0);
		}
		finish(SIM_WORK, 1);
		assert_int_equal(blocked_keys().count, 30 - key);
	}
	assert_empty();
}

static void blocked_keys__are_counted_no_higher_than_they_are(void)
{
	struct petal_keyed_page page = { 0 };
	struct petal_keyed_counts counts;

	put_reminders(0);
	/* The reminders' followers may all be on disk, but this short one stays in memory. */
	block(REMINDERS + 2);
	put_keyed(1, REMINDERS + 2, 4);
	counts = blocked_keys();
	assert_in_range(counts.count, 1, REMINDERS / 5 + 1);
	assert_true(counts.is_partial);
	for (uint64_t key = 1; key <= REMINDERS; key++) {
		struct petal_keyed_page one = { .most = 1 };
		struct petal_keyed_message head = { 0 };

		for (unsigned n = 0; n < 1000 && head.name == 0; n++) {
			primary()->keyed->read(primary(), 0, key, node_now_ns(),
					       &one, &head);
			sim_program_acted(program, true);
			sim_run(sim, PETAL_MS(2));
		}
		SIM_EXPECT(sim, head.delay_ns > PETAL_S(30),
			   "key %u begins with message %u in state %d",
			   (unsigned)key, (unsigned)(head.name >> 8),
			   head.state);
	}
	block(REMINDERS + 1);
	for (uint32_t n = 1; n <= 400; n++) {
		put_keyed(n, REMINDERS + 1, 500);
		sim_run(sim, PETAL_MS(10));
		counts = primary()->keyed->read(primary(), 0, REMINDERS + 1,
						node_now_ns(), &page, NULL);
		assert_true(counts.count <= n + 1);
		SIM_EXPECT(sim, counts.count == n + 1 || counts.is_partial,
			   "counts %u of %u messages", (unsigned)counts.count,
			   n + 1);
	}
	assert_true(counts.count < 400);
}

static void slow_lease__blocks_its_key_until_it_is_seized(void)
{
	struct petal_message head;

	begin_with(0, 8, 0);
	put_keyed(0, KEY, 4);
	sim_run(sim, PETAL_MS(50));
	assert_ok(petal_ring_lease(ring(), SIM_WORK,
				   petal_lasting_holder(&ring()->log, SIM_WORK,
							ring()->owner, false),
				   &head));
	assert_ok(petal_ring_extend(ring(), &head, PETAL_S(3600)));
	petal_lasting_changed(&ring()->log, SIM_WORK);
	for (uint32_t n = 1; n <= 8; n++)
		put_keyed(n, KEY, 4);
	assert_int_equal(blocked_keys().count, 0);
	sim_run(sim, PETAL_KEYED_SLOW_NS + PETAL_S(2));
	assert_int_equal(blocked_keys().count, 1);

	/* The operator dies, and the messages return in their order. */
	seize(KEY, 6);
	assert_int_equal(petal_ring_extend(ring(), &head, PETAL_S(1)), -ESTALE);
	if (seed % 2 == 0)
		fail_over();
	sim_run(sim, PETAL_KEYED_SEIZURE_NS);
	for (uint32_t n = 0; n <= 8; n++)
		finish(SIM_WORK, n);
	assert_empty();
}

/* Expired messages. */

static void expire_behind_a_key(uint32_t count, uint32_t slots, bool is_delayed)
{
	struct petal_output output = { .queue = SIM_WORK,
				       .length = 500,
				       .key = KEY };
	uint64_t end_ns;
	struct petal_message head;

	begin_with(0, slots, 0);
	end_ns = sim_now_ns(sim) + PETAL_S(40);
	put(0, output);
	head = take(SIM_WORK, 0);
	if (is_delayed)
		assert_ok(petal_ring_release(ring(), &head, PETAL_S(40), 0));
	output.expires_ns = PETAL_S(15);
	for (uint32_t n = 1; n <= count; n++)
		put(n, output);
	output.expires_ns = 0;
	if (seed % 2 == 0)
		put(++count, output);
	sim_run(sim, PETAL_S(2));
	if (is_delayed && seed % 3 == 0)
		fail_over();
	assert_int_equal(waiting(SIM_WORK), 1 + count);
	sim_run(sim, PETAL_S(15));
	SIM_EXPECT(sim, waiting(SIM_WORK) == 1 + (seed % 2 == 0),
		   "expired messages still wait");
	assert_in_range(petal_shelves_count(primary(), 0).packs, 0,
			seed % 2 == 0);

	/* The key is still blocked, and keeps its order. */
	put(count + 1, output);
	assert_false(take_within(SIM_WORK, PETAL_MS(500),
				 &(struct petal_message){ 0 }));
	if (is_delayed) {
		sim_run(sim, end_ns - sim_now_ns(sim));
		head = take(SIM_WORK, 0);
	}
	assert_ok(pass_within(&head, NULL, PATIENCE_NS));
	if (seed % 2 == 0)
		finish(SIM_WORK, count);
	finish(SIM_WORK, count + 1);
	assert_empty();
}

static void expiry__reaches_the_slots_behind_a_key(void)
{
	expire_behind_a_key(3, 64, seed % 3 == 0);
}

static void expiry__reaches_the_messages_aside_behind_a_key(void)
{
	expire_behind_a_key(20, seed % 3 == 1 ? 2 : 8, seed % 3 != 2);
}

static void expiry__reaches_the_packs_behind_a_lease(void)
{
	expire_behind_a_key(600, 64, false);
}

static void expiry__reaches_the_packs_behind_a_retry(void)
{
	expire_behind_a_key(600, 2 << seed % 3 * 2, true);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		SCENE(longest_messages__are_accepted_again_and_again),
		SCENE(longest_messages__reach_each_of_many_groups),
		SCENE(longest_results__are_accepted_again_and_again),
		SCENE(longest_result__passes_while_the_primary_carries),
		SCENE(any_lengths__keep_their_order_while_consumers_come_and_go),
		cmocka_unit_test(
			long_retry__does_not_wait_for_a_load_without_room),
		SCENE(due_messages__are_withdrawn_without_a_slot),
		SCENE(many_keys__hold_up_no_producer_beyond_their_delays),
		cmocka_unit_test(
			delayed_message__leaves_a_full_ring_through_the_disk),
		cmocka_unit_test(merge__leaves_the_last_room_to_a_withdrawal),
		SCENE(many_batches__hold_up_no_producer_beyond_their_delays),
		SCENE(long_delays__hold_up_no_producer),
		SCENE(long_delays_in_batches__hold_up_no_producer),
		cmocka_unit_test(long_delays__need_no_larger_ring),
		SCENE(loads__leave_room_to_finish_the_oldest_message),
		SCENE(full_ring__is_not_jammed_while_nobody_waits),
		SCENE(delayed_keys__spill_and_stay_blocked),
		SCENE(delayed_keys__are_free_after_their_expiry),
		SCENE(delayed_keys__are_free_after_a_purge),
		SCENE(delayed_keys__are_free_after_a_lost_pack),
		SCENE(delayed_keys__are_counted_through_merges),
		SCENE(delayed_keys__spill_in_any_number),
		SCENE(delayed_keys__keep_the_order_of_many_messages),
		SCENE(delayed_keys__keep_their_order_through_many_packs),
		SCENE(free_keys__keep_their_place_in_the_queue),
		SCENE(free_keys__are_not_starved_by_due_messages),
		SCENE(leases__need_no_lookup_after_a_failover),
		SCENE(outdated_lease__lets_no_message_pass_its_key),
		SCENE(lookups__go_on_after_a_lost_pack),
		SCENE(age__of_delayed_messages_begins_when_they_are_due),
		cmocka_unit_test(
			age__is_that_of_the_oldest_message_behind_the_front),
		SCENE(age__of_a_carried_message_survives_failovers),
		SCENE(age__of_a_withdrawn_retry_goes_on),
		SCENE(age__of_delayed_messages_survives_a_blocked_key),
		SCENE(messages_without_a_key__pass_a_lost_pack),
		SCENE(other_keys__pass_a_lost_pack),
		SCENE(lookups__read_only_the_packs_of_their_keys),
		SCENE(lost_pack__stalls_only_the_keys_that_it_may_have),
		SCENE(stalled_lookup__keeps_no_memory_for_spilled_keys),
		cmocka_unit_test(summaries__stay_within_their_memory),
		SCENE(delayed_batches__leave_their_slots_to_other_keys),
		SCENE(delayed_message__is_not_copied_again_and_again),
		cmocka_unit_test(copies__cause_no_further_copies),
		SCENE(withdrawn_messages__come_back_from_a_full_disk),
		SCENE(withdrawn_messages__expire_or_are_purged),
		SCENE(old_consumers__get_withdrawn_messages_at_once),
		SCENE(polling_consumers__are_not_starved_by_producers),
		SCENE(polling_consumers__hold_up_no_producer_for_long),
		cmocka_unit_test(served_consumers__keep_no_memory),
		SCENE(leases_beyond_the_reserve__can_be_acknowledged),
		SCENE(blocked_keys__are_listed_and_repaired_without_a_slot),
		SCENE(blocked_keys__are_counted_no_higher_than_they_are),
		SCENE(slow_lease__blocks_its_key_until_it_is_seized),
		SCENE(expiry__reaches_the_slots_behind_a_key),
		SCENE(expiry__reaches_the_messages_aside_behind_a_key),
		SCENE(expiry__reaches_the_packs_behind_a_lease),
		SCENE(expiry__reaches_the_packs_behind_a_retry),
	};

	if (argc > 1)
		cmocka_set_test_filter(argv[1]);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
