/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What actors/worker.h promises, on the port of tests/doubles/array_port.h: what
 * becomes of a message in each of its ways, and that in any weather each input
 * is answered by its own outputs exactly once.
 *
 * Harder: PETAL_TEST_HARDER=100 for a hundred times as many seeds.
 */
#include "tests/check.h"

#include "actors/worker.h"
#include "shm/clock.h"
#include "tests/doubles/array_port.h"

enum { IN = 1, OUT = 2, BYTES_MAX = 64 };

struct fixture {
	struct array_port array;
	struct petal_worker worker;
	struct petal_worker_options options;
	uint64_t memory[PETAL_BATCH_MAX * BYTES_MAX / 8];
	uint64_t random;
	int answer; /* of behave, for messages over 1000 */
	unsigned behaved;
	unsigned fail_first; /* let so many behaves fail */
	unsigned works;      /* let the next message take so many more */
	unsigned done_meanwhile;
	struct petal_span spans[8]; /* that we were told */
	unsigned span_count;
};

/* A number leads to number % 3 outputs, number * 10 and following. */
static int multiply(void *state, const struct petal_message *message,
		    struct petal_outputs *outputs)
{
	struct fixture *f = state;
	uint64_t number = array_u64(message->bytes);

	f->behaved++;
	for (uint64_t i = 0; i < number % 3; i++) {
		uint64_t out = number * 10 + i;
		int err = petal_outputs_put(outputs, OUT, &out, sizeof(out));

		if (err < 0)
			return err;
	}
	if (f->works > 0) {
		f->works--;
		return PETAL_WORKER_WORKS;
	}
	f->done_meanwhile = array_count(&f->array, IN, ARRAY_DONE);
	if (f->fail_first > 0) {
		f->fail_first--;
		return -EIO;
	}
	return number > 1000 ? f->answer : 0;
}

static int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	f->options = (struct petal_worker_options){
		.port = &array_port,
		.port_self = &f->array,
		.behave = multiply,
		.state = f,
		.queue = IN,
		.level = PETAL_LEVEL_MEM2,
		.batch = 8,
		.batch_ns = PETAL_S(60),
		.forward_timeout_ns = PETAL_S(1),
		.retry_ns = 1,
		.outputs_max = 2,
		.output_bytes_max = BYTES_MAX,
		.memory = f->memory,
		.memory_bytes = sizeof(f->memory),
	};
	assert_ok(petal_worker_init(&f->worker, &f->options));
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	free(*state);
	return 0;
}

static void put(struct fixture *f, uint64_t from, uint64_t count)
{
	for (uint64_t i = from; i < from + count; i++)
		array_put_u64(&f->array, IN, i);
}

static int turn(struct fixture *f)
{
	return petal_worker_turn(&f->worker, 0);
}

static void init__refuses_what_cannot_work(void **state)
{
	struct fixture *f = *state;
	struct petal_worker worker;

	for (unsigned i = 0; i < 9; i++) {
		struct petal_worker_options options = f->options;

		options.port = i == 0 ? NULL : options.port;
		options.behave = i == 1 ? NULL : options.behave;
		options.batch = i == 2 ? 0 : options.batch;
		options.batch = i == 3 ? PETAL_BATCH_MAX + 1 : options.batch;
		options.forward_timeout_ns = i == 4 ? 0 : PETAL_S(1);
		options.outputs_max = i == 5 ? PETAL_OUTPUTS_MAX + 1 : 1;
		options.memory_bytes = i == 6 ? BYTES_MAX - 1 : BYTES_MAX;
		options.memory = i == 7 ? NULL : options.memory;
		options.level = i == 8 ? PETAL_LEVEL_COUNT : options.level;
		assert_outcome(petal_worker_init(&worker, &options), -EINVAL);
	}
}

static void turn__an_empty_queue_is_said_so(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(turn(f), 1);
	assert_int_equal(f->array.forwards, 0);
	assert_int_equal(f->worker.counts.batches, 0);
}

static void turn__one_message_goes_through_alone(void **state)
{
	struct fixture *f = *state;

	put(f, 2, 1);
	assert_ok(turn(f));
	assert_int_equal(f->array.forwards, 1);
	assert_int_equal(f->array.inputs_last, 1);
	assert_int_equal(f->array.outputs_last, 2);
	assert_int_equal(f->array.level_last, PETAL_LEVEL_MEM2);
	assert_int_equal(array_count(&f->array, IN, ARRAY_DONE), 1);
	assert_int_equal(array_count(&f->array, OUT, ARRAY_READY), 2);
	assert_int_equal(f->worker.counts.done, 1);
	assert_int_equal(f->worker.counts.outputs, 2);
}

static void turn__takes_a_batch_under_load(void **state)
{
	struct fixture *f = *state;

	put(f, 0, 20);
	assert_ok(turn(f));
	assert_int_equal(f->array.inputs_last, 8);
	assert_ok(turn(f));
	assert_ok(turn(f));
	assert_int_equal(f->array.inputs_last, 4);
	assert_int_equal(f->worker.counts.done, 20);
	assert_int_equal(f->worker.counts.batches, 3);
}

static void turn__holds_no_message_that_it_is_not_working_on(void **state)
{
	struct fixture *f = *state;

	f->options.batch_ns = 0;
	assert_ok(petal_worker_init(&f->worker, &f->options));
	put(f, 0, 3);
	assert_ok(turn(f));
	assert_int_equal(f->array.takes, 1);
	assert_int_equal(array_count(&f->array, IN, ARRAY_READY), 2);
}

/* The urgent ones first; and now and then one of the others. */
static void turn__takes_from_others_when_a_queue_is_empty(void **state)
{
	enum { OTHER = 3 };
	struct fixture *f = *state;
	unsigned others_first = 0;

	f->options.others[0] = OTHER;
	f->options.batch = 1;
	assert_ok(petal_worker_init(&f->worker, &f->options));
	put(f, 1, 14);
	for (uint64_t n = 100; n < 116; n++)
		array_put(&f->array, OTHER, &n, sizeof(n));
	for (unsigned i = 0; i < 16; i++) {
		assert_ok(turn(f));
		others_first = array_count(&f->array, OTHER, ARRAY_DONE);
	}
	assert_int_equal(array_count(&f->array, IN, ARRAY_DONE), 14);
	assert_int_equal(others_first, 2);
	for (unsigned i = 0; i < 14; i++)
		assert_ok(turn(f));
	assert_int_equal(array_count(&f->array, OTHER, ARRAY_DONE), 16);
	assert_int_equal(turn(f), 1);
}

static void turn__takes_its_first_result_for_a_queue_at_once(void **state)
{
	struct fixture *f = *state;

	f->options.others[0] = OUT;
	f->options.batch = 1;
	assert_ok(petal_worker_init(&f->worker, &f->options));
	for (unsigned i = 0; i < 5; i++)
		array_put_u64(&f->array, IN, 1);
	assert_ok(turn(f));
	assert_ok(turn(f));
	assert_int_equal(array_count(&f->array, OUT, ARRAY_DONE), 1);
	for (unsigned i = 0; i < 4; i++)
		assert_ok(turn(f));
	assert_int_equal(array_count(&f->array, IN, ARRAY_DONE), 5);
}

/* Queues 3 to 5, with these shares. */
static void share(struct fixture *f, uint32_t a, uint32_t b, uint32_t c)
{
	f->options.queue = 3;
	f->options.others[0] = 4;
	f->options.others[1] = 5;
	f->options.shares[0] = a;
	f->options.shares[1] = b;
	f->options.shares[2] = c;
	f->options.batch = 1;
	assert_ok(petal_worker_init(&f->worker, &f->options));
}

static void fill(struct fixture *f, uint32_t queue, unsigned count)
{
	for (unsigned i = 0; i < count; i++)
		array_put_u64(&f->array, queue, 0);
}

/* What so many turns took from each, since the last time. */
static void assert_turns(struct fixture *f, unsigned turns, unsigned a,
			 unsigned b, unsigned c)
{
	const unsigned expected[] = { a, b, c };
	unsigned before[3];

	for (uint32_t i = 0; i < 3; i++)
		before[i] = array_count(&f->array, 3 + i, ARRAY_DONE);
	for (unsigned i = 0; i < turns; i++)
		assert_ok(turn(f));
	for (uint32_t i = 0; i < 3; i++)
		assert_int_equal(array_count(&f->array, 3 + i, ARRAY_DONE) -
					 before[i],
				 expected[i]);
}

static void turn__starves_no_queue_in_the_middle(void **state)
{
	struct fixture *f = *state;

	share(f, 0, 0, 0);
	for (uint32_t queue = 3; queue <= 5; queue++)
		fill(f, queue, 15);
	assert_turns(f, 16, 14, 1, 1);
}

static void shares__are_exact_and_evenly_spread(void **state)
{
	struct fixture *f = *state;

	share(f, 6, 3, 1);
	for (uint32_t queue = 3; queue <= 5; queue++)
		fill(f, queue, 400);
	for (unsigned i = 0; i < 50; i++)
		assert_turns(f, 10, 6, 3, 1);
	/* However far apart they are. */
	share(f, 1000, 999, 1);
	assert_turns(f, 200, 100, 99, 1);
}

static void shares__of_an_empty_queue_go_to_the_others(void **state)
{
	struct fixture *f = *state;

	share(f, 6, 3, 1);
	fill(f, 4, 300);
	fill(f, 5, 200);
	for (unsigned i = 0; i < 100; i++)
		assert_turns(f, 4, 0, 3, 1);
	assert_turns(f, 100, 0, 0, 100);
	assert_int_equal(turn(f), 1);
}

static void shares__are_not_saved_up_by_an_empty_queue(void **state)
{
	struct fixture *f = *state;

	share(f, 2, 1, 1);
	fill(f, 3, 500);
	fill(f, 4, 500);
	assert_turns(f, 300, 200, 100, 0);
	fill(f, 5, 100);
	assert_turns(f, 1, 0, 0, 1);
	for (unsigned i = 0; i < 50; i++)
		assert_turns(f, 4, 2, 1, 1);
}

/* When all were found empty, and the first is waited at. */
static void fill_late(struct array_port *array)
{
	if (array->takes == 4)
		for (uint32_t queue = 3; queue <= 5; queue++)
			fill(array->test, queue, 10);
}

static void shares__count_what_was_waited_for(void **state)
{
	struct fixture *f = *state;

	share(f, 1, 1, 1);
	f->array.test = f;
	f->array.before_take = fill_late;
	assert_ok(petal_worker_turn(&f->worker, PETAL_CLOCK_NEVER));
	assert_int_equal(f->array.takes, 4);
	assert_turns(f, 2, 0, 1, 1);
}

static void shares__are_for_each_queue_or_for_none(void **state)
{
	static const uint32_t bad[][4] = {
		{ 1, 1, 0, 0 },
		{ 0, 1, 1, 0 },
		{ 1, 1, 1, 1 },
		{ 1, 1001, 1, 0 },
	};
	struct fixture *f = *state;

	share(f, 1, 1000, 1);
	for (unsigned i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		memcpy(f->options.shares, bad[i], sizeof(bad[i]));
		assert_outcome(petal_worker_init(&f->worker, &f->options),
			       -EINVAL);
	}
}

static int slow_at_two(void *state, const struct petal_message *message,
		       struct petal_outputs *outputs)
{
	struct fixture *f = state;

	if (array_u64(message->bytes) == 2 && f->behaved == 1)
		f->works = 2;
	return multiply(state, message, outputs);
}

static void turn__what_is_done_does_not_wait_for_a_slow_one(void **state)
{
	struct fixture *f = *state;

	f->options.behave = slow_at_two;
	assert_ok(petal_worker_init(&f->worker, &f->options));
	put(f, 1, 2);
	assert_ok(turn(f));
	assert_int_equal(f->done_meanwhile, 1);
	assert_int_equal(f->behaved, 4);
	assert_int_equal(f->worker.counts.batches, 2);
	assert_int_equal(f->worker.counts.done, 2);
	assert_int_equal(array_count(&f->array, OUT, ARRAY_READY), 1 + 2);
}

static void turn__ends_when_what_was_done_is_refused_meanwhile(void **state)
{
	struct fixture *f = *state;

	f->options.behave = slow_at_two;
	assert_ok(petal_worker_init(&f->worker, &f->options));
	put(f, 1, 3);
	array_answer(&f->array, -EMSGSIZE, false);
	assert_outcome(turn(f), -EMSGSIZE);
	assert_int_equal(f->worker.counts.refused, 1);
	assert_int_equal(f->worker.counts.done, 1);
	assert_int_equal(array_count(&f->array, IN, ARRAY_READY), 2);
}

static void turn__ends_a_batch_when_outputs_might_not_fit(void **state)
{
	struct fixture *f = *state;

	f->options.memory_bytes = BYTES_MAX + 16;
	assert_ok(petal_worker_init(&f->worker, &f->options));
	put(f, 2, 1);
	put(f, 2, 1);
	put(f, 2, 1);
	assert_ok(turn(f));
	assert_int_equal(f->array.inputs_last, 2);
	assert_ok(turn(f));
	assert_int_equal(f->worker.counts.done, 3);
	assert_int_equal(f->worker.counts.failed, 0);
}

/* Each with another time of its own; the last one outlives what it comes of. */
static int put_four(void *state, const struct petal_message *message,
		    struct petal_outputs *outputs)
{
	static const uint64_t expires_ns[] = { 0, 1000, PETAL_S(3600),
					       PETAL_S(3600) };

	(void)state;
	for (unsigned i = 0; i < 4; i++) {
		assert_ok(petal_outputs_put(outputs, OUT, message->bytes,
					    message->length));
		petal_outputs_last(outputs)->expires_ns = expires_ns[i];
	}
	petal_outputs_last(outputs)->outlives = true;
	return 0;
}

static void turn__what_comes_of_a_message_has_no_more_time(void **state)
{
	struct fixture *f = *state;
	const struct array_message *out = &f->array.messages[3];

	f->options.behave = put_four;
	f->options.outputs_max = 4;
	assert_ok(petal_worker_init(&f->worker, &f->options));
	put(f, 0, 3);
	f->array.messages[1].lapse_ns = petal_clock_now_ns() + PETAL_S(60);
	f->array.messages[2].lapse_ns = 1; /* long ago */
	assert_ok(turn(f));
	assert_int_equal(f->array.inputs_last, 3);
	assert_int_equal(out[0].expires_ns, 0);
	assert_int_equal(out[2].expires_ns, PETAL_S(3600));
	assert_in_range(out[4].expires_ns, 1, PETAL_S(60));
	assert_int_equal(out[5].expires_ns, 1000);
	assert_in_range(out[6].expires_ns, 1, PETAL_S(60));
	assert_int_equal(out[7].expires_ns, PETAL_S(3600));
	assert_int_equal(out[8].expires_ns, 1);
	assert_int_equal(out[9].expires_ns, 1);
	assert_int_equal(out[11].expires_ns, PETAL_S(3600));
}

static void turn__outputs_over_the_limit_fail(void **state)
{
	struct fixture *f = *state;

	f->options.outputs_max = 1;
	assert_ok(petal_worker_init(&f->worker, &f->options));
	put(f, 1, 2);
	assert_ok(turn(f));
	assert_int_equal(f->worker.counts.done, 1);
	assert_int_equal(f->worker.counts.failed, 1);
}

static void once__is_done_before_it_is_worked_on(void **state)
{
	struct fixture *f = *state;

	f->options.once = true;
	assert_ok(petal_worker_init(&f->worker, &f->options));
	put(f, 2, 2);
	assert_ok(turn(f));
	assert_int_equal(f->done_meanwhile, 1);
	assert_int_equal(f->worker.counts.done, 1);
	assert_int_equal(array_count(&f->array, OUT, ARRAY_READY), 2);
	f->fail_first = 1;
	assert_ok(turn(f));
	assert_int_equal(f->worker.counts.lost, 1);
	array_expire(&f->array, IN);
	assert_int_equal(turn(f), 1);
	assert_int_equal(f->behaved, 2);
}

static void once__is_not_worked_on_unless_it_is_certain_to_be_done(void **state)
{
	struct fixture *f = *state;

	f->options.once = true;
	assert_ok(petal_worker_init(&f->worker, &f->options));
	put(f, 1, 1);
	array_answer(&f->array, -PETAL_EUNKNOWN, false);
	assert_ok(turn(f));
	assert_int_equal(f->behaved, 0);
	array_expire(&f->array, IN);
	assert_ok(turn(f));
	assert_int_equal(f->behaved, 1);
	assert_int_equal(f->worker.counts.lost, 0);
	/* Its copy has to have room behind the outputs. */
	f->options.memory_bytes = BYTES_MAX;
	assert_ok(petal_worker_init(&f->worker, &f->options));
	put(f, 2, 1);
	assert_outcome(turn(f), -EMSGSIZE);
	assert_int_equal(array_count(&f->array, IN, ARRAY_READY), 1);
}

/* At none nobody would say whether it is done, and at local it may be undone. */
static void once__waits_for_the_acknowledgement_at_any_level(void **state)
{
	struct fixture *f = *state;

	f->options.once = true;
	for (int i = PETAL_LEVEL_NONE; i <= PETAL_LEVEL_MEM2; i++) {
		f->options.level = (enum petal_level)i;
		assert_ok(petal_worker_init(&f->worker, &f->options));
		put(f, 0, 1);
		assert_ok(turn(f));
		assert_int_equal(f->array.level_last, PETAL_LEVEL_MEM2);
	}
}

static void failed__is_given_back_and_the_others_go_on(void **state)
{
	struct fixture *f = *state;

	f->answer = -EIO;
	put(f, 1001, 1);
	put(f, 1, 5);
	assert_ok(turn(f));
	assert_int_equal(f->array.inputs_last, 5);
	assert_int_equal(f->worker.counts.done, 5);
	assert_int_equal(f->worker.counts.failed, 1);
	assert_int_equal(array_count(&f->array, IN, ARRAY_DELAYED), 1);
	assert_int_equal(f->array.reason_last, -EIO);
	f->answer = 0;
	assert_int_equal(turn(f), 1);
	array_expire(&f->array, IN);
	assert_ok(turn(f));
	assert_int_equal(f->array.releases, 1);
	assert_int_equal(f->worker.counts.redelivered, 1);
	assert_int_equal(f->worker.counts.done, 6);
}

static void stale__is_dropped_and_counted(void **state)
{
	struct fixture *f = *state;

	put(f, 1, 3);
	array_answer(&f->array, -ESTALE, false); /* of all together */
	array_answer(&f->array, 0, true);
	array_answer(&f->array, -ESTALE, false); /* of the second */
	assert_ok(turn(f));
	assert_int_equal(f->worker.counts.stale, 1);
	assert_int_equal(f->worker.counts.done, 2);
	assert_int_equal(f->worker.counts.outputs, 1);
	assert_int_equal(f->array.releases, 0);
	array_expire(&f->array, IN);
	assert_ok(turn(f));
	assert_int_equal(f->worker.counts.done, 3);
	assert_int_equal(array_count(&f->array, OUT, ARRAY_READY), 3);
}

static void full__is_given_back(void **state)
{
	struct fixture *f = *state;

	put(f, 1, 2);
	array_answer(&f->array, -EAGAIN, false);
	assert_ok(turn(f));
	assert_int_equal(f->worker.counts.full, 2);
	assert_int_equal(array_count(&f->array, IN, ARRAY_READY), 2);
	assert_ok(turn(f));
	assert_int_equal(f->worker.counts.done, 2);
}

static void unknown__is_left_to_the_lease(void **state)
{
	struct fixture *f = *state;

	put(f, 2, 2);
	array_answer(&f->array, -ETIMEDOUT, true);
	assert_ok(turn(f));
	put(f, 5, 1);
	array_answer(&f->array, -PETAL_EUNKNOWN, false);
	assert_ok(turn(f));
	assert_int_equal(f->worker.counts.unknown, 3);
	assert_int_equal(f->array.releases, 0);
	array_expire(&f->array, IN);
	assert_ok(turn(f));
	assert_int_equal(f->worker.counts.taken, 4);
	assert_int_equal(array_count(&f->array, OUT, ARRAY_READY), 2 + 0 + 2);
}

static void refused__ends_the_run(void **state)
{
	struct fixture *f = *state;

	put(f, 1, 1);
	array_answer(&f->array, -EMSGSIZE, false);
	assert_outcome(petal_worker_run(&f->worker, NULL, PETAL_CLOCK_NEVER),
		       -EMSGSIZE);
	assert_int_equal(f->worker.counts.refused, 1);
	assert_int_equal(array_count(&f->array, IN, ARRAY_READY), 1);
}

static int gone(void *self, uint32_t queue, uint64_t deadline_ns,
		struct petal_message *ret_message)
{
	struct array_port *array = self;

	if (array->takes == 2)
		return -PETAL_EUNKNOWN;
	return array_take(self, queue, deadline_ns, ret_message);
}

static void run__forwards_what_it_has_before_it_ends(void **state)
{
	struct fixture *f = *state;
	struct petal_port port = array_port;

	port.take = gone;
	f->options.port = &port;
	assert_ok(petal_worker_init(&f->worker, &f->options));
	put(f, 1, 3);
	assert_outcome(petal_worker_run(&f->worker, NULL, PETAL_CLOCK_NEVER),
		       -PETAL_EUNKNOWN);
	assert_int_equal(f->worker.counts.done, 2);
}

static void run__stops_when_told(void **state)
{
	struct fixture *f = *state;
	_Atomic bool stop = true;

	put(f, 1, 1);
	assert_ok(petal_worker_run(&f->worker, &stop, PETAL_CLOCK_NEVER));
	assert_int_equal(f->array.takes, 0);
}

static void run__ends_at_the_deadline(void **state)
{
	struct fixture *f = *state;

	put(f, 1, 1);
	assert_int_equal(petal_worker_run(&f->worker, NULL, 1), 1);
	assert_int_equal(f->array.takes, 0);
	assert_int_equal(petal_worker_run(&f->worker, NULL,
					  petal_clock_now_ns() + PETAL_MS(5)),
			 1);
	assert_int_equal(f->worker.counts.done, 1);
}

/* ---- traces ---- */

static void hear_span(void *state, uint32_t queue,
		      const struct petal_span *span)
{
	struct fixture *f = state;

	assert_int_equal(queue, IN);
	assert_true(f->span_count < 8);
	f->spans[f->span_count++] = *span;
}

static void want_spans(struct fixture *f)
{
	f->options.say_span = hear_span;
	assert_ok(petal_worker_init(&f->worker, &f->options));
}

/* Returns its trace, which its number has begun. */
static const struct petal_trace *put_traced(struct fixture *f, uint64_t number)
{
	struct petal_trace *trace = &f->array.messages[f->array.count].trace;

	put(f, number, 1);
	petal_trace_begin(number, petal_clock_realtime_ns(), trace);
	return trace;
}

static void assert_child(const struct petal_trace *child,
			 const struct petal_trace *parent)
{
	assert_memory_equal(child->id, parent->id, sizeof(parent->id));
	assert_true(child->parent == parent->span);
	assert_true(child->span != parent->span && child->span != 0);
}

static void trace__goes_on_in_what_comes_of_its_messages_alone(void **state)
{
	struct fixture *f = *state;
	const struct petal_trace *first = put_traced(f, 2), *last;
	const struct array_message *outputs = &f->array.messages[3];

	put(f, 4, 1);
	last = put_traced(f, 5);
	want_spans(f);
	assert_ok(turn(f));
	assert_int_equal(f->worker.counts.outputs, 2 + 1 + 2);
	assert_child(&outputs[0].trace, first);
	assert_child(&outputs[1].trace, first);
	assert_true(outputs[0].trace.span != outputs[1].trace.span);
	assert_false(petal_trace_is_on(&outputs[2].trace));
	assert_child(&outputs[3].trace, last);
	assert_child(&outputs[4].trace, last);
	assert_int_equal(f->span_count, 2);
	assert_memory_equal(&f->spans[0].trace, first, sizeof(*first));
	assert_memory_equal(&f->spans[1].trace, last, sizeof(*last));
}

/* What is done goes meanwhile, and the batch begins anew. */
static void trace__goes_on_in_what_comes_of_a_slow_one(void **state)
{
	struct fixture *f = *state;
	const struct petal_trace *first = put_traced(f, 1);
	const struct petal_trace *slow = put_traced(f, 2);

	f->options.behave = slow_at_two;
	want_spans(f);
	assert_ok(turn(f));
	assert_int_equal(f->worker.counts.batches, 2);
	assert_child(&f->array.messages[2].trace, first);
	assert_child(&f->array.messages[3].trace, slow);
	assert_child(&f->array.messages[4].trace, slow);
	assert_int_equal(f->span_count, 2);
	assert_memory_equal(&f->spans[1].trace, slow, sizeof(*slow));
}

static const struct petal_trace other = { { 1, 2 }, 3, 4, 5 };

static int belong_elsewhere(void *state, const struct petal_message *message,
			    struct petal_outputs *outputs)
{
	int err = multiply(state, message, outputs);

	petal_outputs_last(outputs)->trace = &other;
	return err;
}

static void trace__of_an_output_is_the_one_that_behave_gives_it(void **state)
{
	struct fixture *f = *state;
	const struct petal_trace *trace = put_traced(f, 2);

	f->options.behave = belong_elsewhere;
	assert_ok(petal_worker_init(&f->worker, &f->options));
	assert_ok(turn(f));
	assert_child(&f->array.messages[1].trace, trace);
	assert_child(&f->array.messages[2].trace, &other);
}

static void span__is_told_of_each_try(void **state)
{
	struct fixture *f = *state;
	const struct petal_trace *trace = put_traced(f, 1);
	uint64_t time_ns = trace->sent_ns;

	want_spans(f);
	f->fail_first = 1;
	assert_int_equal(turn(f), 0);
	array_expire(&f->array, IN);
	array_answer(&f->array, -ETIMEDOUT, false);
	assert_ok(turn(f));
	array_expire(&f->array, IN);
	assert_ok(turn(f));
	assert_int_equal(f->span_count, 3);
	assert_int_equal(f->spans[0].reason, -EIO);
	assert_int_equal(f->spans[1].reason, -ETIMEDOUT);
	assert_int_equal(f->spans[2].reason, 0);
	for (unsigned i = 0; i < 3; i++) {
		assert_memory_equal(&f->spans[i].trace, trace, sizeof(*trace));
		assert_true(f->spans[i].begun_ns >= time_ns);
		assert_true(f->spans[i].ended_ns >= f->spans[i].begun_ns);
		time_ns = f->spans[i].ended_ns;
	}
	assert_child(&f->array.messages[1].trace, trace);
}

static void too_long__goes_without_its_traces(void **state)
{
	struct fixture *f = *state;

	put_traced(f, 2);
	array_answer(&f->array, -EMSGSIZE, false);
	assert_ok(turn(f));
	assert_int_equal(f->worker.counts.done, 1);
	assert_int_equal(f->worker.counts.outputs, 2);
	assert_false(petal_trace_is_on(&f->array.messages[1].trace));
	assert_false(petal_trace_is_on(&f->array.messages[2].trace));
}

static void once__too_long_goes_without_its_traces(void **state)
{
	struct fixture *f = *state;

	f->options.once = true;
	assert_ok(petal_worker_init(&f->worker, &f->options));
	put_traced(f, 2);
	array_answer(&f->array, 0, true);
	array_answer(&f->array, -EMSGSIZE, false);
	assert_ok(turn(f));
	assert_int_equal(f->worker.counts.lost, 0);
	assert_int_equal(f->worker.counts.outputs, 2);
	assert_int_equal(array_count(&f->array, OUT, ARRAY_READY), 2);
	assert_false(petal_trace_is_on(&f->array.messages[1].trace));
}

static void once__span_says_that_nothing_came_of_it(void **state)
{
	struct fixture *f = *state;

	f->options.once = true;
	want_spans(f);
	put_traced(f, 1);
	array_answer(&f->array, 0, true);
	array_answer(&f->array, -EAGAIN, false);
	assert_ok(turn(f));
	assert_int_equal(f->worker.counts.lost, 1);
	assert_int_equal(f->span_count, 1);
	assert_int_equal(f->spans[0].reason, -EAGAIN);
	/* Nor is it worked on when nobody can say whether it is done. */
	put_traced(f, 1);
	array_answer(&f->array, -ETIMEDOUT, true);
	assert_ok(turn(f));
	assert_int_equal(f->behaved, 1);
	assert_int_equal(f->span_count, 2);
	assert_int_equal(f->spans[1].reason, -ETIMEDOUT);
}

/* ---- any weather ---- */

static bool happens(struct fixture *f, unsigned one_in)
{
	return petal_test_random(&f->random) % one_in == 0;
}

static void storm(struct array_port *array)
{
	static const int answers[] = { -ESTALE, -EAGAIN, -ETIMEDOUT,
				       -PETAL_EUNKNOWN };
	struct fixture *f = array->test;
	int answer = answers[petal_test_random(&f->random) % 4];

	if (happens(f, 50))
		array_expire(array, IN);
	if (happens(f, 20))
		f->fail_first = 1;
	if (happens(f, 10))
		f->works = 2;
	if (!happens(f, 20) || array->script_next < array->script_count)
		return;
	array->script_count = array->script_next = 0;
	array_answer(array, answer,
		     (answer == -ETIMEDOUT || answer == -PETAL_EUNKNOWN) &&
			     happens(f, 2));
}

/* All that was to come, once; or, with once, no more than that. */
static void assert_outputs(const struct fixture *f, uint64_t inputs)
{
	uint8_t *seen = calloc(inputs, 10);

	assert_non_null(seen);
	for (unsigned i = 0; i < f->array.count; i++) {
		const struct array_message *message = &f->array.messages[i];

		if (message->queue == OUT)
			seen[array_u64(message->bytes)]++;
	}
	for (uint64_t i = 0; i < inputs * 10; i++) {
		bool is_due = i % 10 < i / 10 % 3;

		assert_in_range(seen[i], is_due && !f->options.once, is_due);
	}
	free(seen);
}

static void weather(struct fixture *f, uint64_t seed)
{
	enum { INPUTS = 400 };

	memset(&f->array, 0, sizeof(f->array));
	f->random = seed;
	f->array.test = f;
	f->array.before_take = storm;
	assert_ok(petal_worker_init(&f->worker, &f->options));
	put(f, 0, INPUTS);
	for (unsigned n = 0;
	     array_count(&f->array, IN, ARRAY_DONE) < INPUTS && n < 10000;
	     n++) {
		atomic_store(&f->array.idle, false);
		assert_ok(petal_worker_run(&f->worker, &f->array.idle,
					   PETAL_CLOCK_NEVER));
		array_expire(&f->array, IN);
	}
	if (array_count(&f->array, IN, ARRAY_DONE) != INPUTS)
		fail_msg("seed %llu: lost", (unsigned long long)seed);
	assert_outputs(f, INPUTS);
	assert_int_equal(f->worker.counts.taken,
			 f->worker.counts.done + f->worker.counts.stale +
				 f->worker.counts.failed +
				 f->worker.counts.full +
				 f->worker.counts.unknown);
}

static void run__exactly_once_in_any_weather(void **state)
{
	struct fixture *f = *state;

	for (uint64_t seed = 1; seed <= petal_test_rounds(30); seed++)
		weather(f, seed);
}

static void run__at_most_once_in_any_weather(void **state)
{
	struct fixture *f = *state;
	uint64_t lost = 0;

	f->options.once = true;
	for (uint64_t seed = 1; seed <= petal_test_rounds(30); seed++) {
		weather(f, seed);
		lost += f->worker.counts.lost;
	}
	assert_true(lost > 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(init__refuses_what_cannot_work),
		TEST(turn__an_empty_queue_is_said_so),
		TEST(turn__one_message_goes_through_alone),
		TEST(turn__takes_a_batch_under_load),
		TEST(turn__holds_no_message_that_it_is_not_working_on),
		TEST(turn__starves_no_queue_in_the_middle),
		TEST(turn__takes_from_others_when_a_queue_is_empty),
		TEST(turn__takes_its_first_result_for_a_queue_at_once),
		TEST(shares__are_exact_and_evenly_spread),
		TEST(shares__of_an_empty_queue_go_to_the_others),
		TEST(shares__are_not_saved_up_by_an_empty_queue),
		TEST(shares__count_what_was_waited_for),
		TEST(shares__are_for_each_queue_or_for_none),
		TEST(turn__what_is_done_does_not_wait_for_a_slow_one),
		TEST(turn__ends_when_what_was_done_is_refused_meanwhile),
		TEST(turn__ends_a_batch_when_outputs_might_not_fit),
		TEST(turn__what_comes_of_a_message_has_no_more_time),
		TEST(turn__outputs_over_the_limit_fail),
		TEST(once__is_done_before_it_is_worked_on),
		TEST(once__is_not_worked_on_unless_it_is_certain_to_be_done),
		TEST(once__waits_for_the_acknowledgement_at_any_level),
		TEST(failed__is_given_back_and_the_others_go_on),
		TEST(stale__is_dropped_and_counted),
		TEST(full__is_given_back),
		TEST(unknown__is_left_to_the_lease),
		TEST(refused__ends_the_run),
		TEST(run__forwards_what_it_has_before_it_ends),
		TEST(run__stops_when_told),
		TEST(run__ends_at_the_deadline),
		TEST(trace__goes_on_in_what_comes_of_its_messages_alone),
		TEST(trace__goes_on_in_what_comes_of_a_slow_one),
		TEST(trace__of_an_output_is_the_one_that_behave_gives_it),
		TEST(span__is_told_of_each_try),
		TEST(too_long__goes_without_its_traces),
		TEST(once__too_long_goes_without_its_traces),
		TEST(once__span_says_that_nothing_came_of_it),
		TEST(run__exactly_once_in_any_weather),
		TEST(run__at_most_once_in_any_weather),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
