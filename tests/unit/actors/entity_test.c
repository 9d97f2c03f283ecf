/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What actors/entity.h promises, on the port of tests/doubles/array_port.h: the state
 * is what its events say, for whoever opens it next too, and in any weather
 * each command has its effect once.
 *
 * Harder: PETAL_TEST_HARDER=100 for a hundred times as many seeds.
 */
#include "tests/check.h"

#include <limits.h>
#include <setjmp.h>

#include "actors/deadletter.h"
#include "actors/entity.h"
#include "shm/clock.h"
#include "shm/crc32c.h"
#include "tests/doubles/array_port.h"

enum { COMMANDS = 1, EVENTS = 2, ANSWERS = 3, DEAD = 4, MEMORY = 1024 };

/* The hash depends on each event and on their order. */
struct account {
	uint64_t sum;
	uint32_t events;
	uint32_t hash;
};

struct fixture {
	struct array_port array;
	struct petal_entity entity;
	struct petal_entity_options options;
	struct account account, settled;
	uint64_t memory[MEMORY];
	uint64_t random;
	uint64_t dead_lease; /* up to this one */
	uint64_t later;      /* this one is not decided, unless 0 */
	uint64_t poison;     /* this one ends the process, unless 0 */
	jmp_buf death;
	unsigned seen; /* so many messages have arrived: see hide() */
	bool storm;
	bool lags; /* in a storm, what is put is seen after a while */
};

static void apply(void *state, const void *event, uint32_t length)
{
	struct account *account = state;

	account->sum += array_u64(event);
	account->events++;
	account->hash = petal_crc32c(account->hash, event, length);
}

/* Multiples of 10 are refused, odd ones come in two parts. */
static int decide(void *self, const void *state,
		  const struct petal_message *command,
		  struct petal_outputs *outputs)
{
	struct fixture *f = self;
	uint64_t number = array_u64(command->bytes);
	uint64_t part = number % 2 == 1 ? number / 2 : 0;
	uint64_t rest = number - part;
	int err = 0;

	assert_ptr_equal(state, &f->account);
	if (f->poison != 0 && number == f->poison)
		longjmp(f->death, 1);
	if (number == f->later)
		return -EAGAIN;
	if (number % 10 != 0)
		err = petal_entity_say(outputs, &rest, sizeof(rest));
	if (err == 0 && number % 2 == 1)
		err = petal_entity_say(outputs, &part, sizeof(part));
	return err ? err
		   : petal_outputs_put(outputs, ANSWERS, &number,
				       sizeof(number));
}

static int open_entity(struct fixture *f)
{
	f->account = (struct account){ 0 };
	return petal_entity_init(&f->entity, &f->options);
}

/* Its process has died, and that is proved. */
static void reopen(struct fixture *f)
{
	memset(&f->settled, 0xee, sizeof(f->settled));
	memset(&f->entity, 0xee, sizeof(f->entity));
	memset(f->array.owned, 0, sizeof(f->array.owned));
	array_expire(&f->array, COMMANDS);
	array_expire(&f->array, EVENTS);
	assert_ok(open_entity(f));
}

/* On the same port, which still has what it has not given back. */
static void begin_again(struct fixture *f)
{
	memset(&f->entity, 0xee, sizeof(f->entity));
	memset(f->array.owned, 0, sizeof(f->array.owned));
	assert_ok(open_entity(f));
}

static int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	f->array.test = f;
	f->options = (struct petal_entity_options){
		.port = &array_port,
		.port_self = &f->array,
		.decide = decide,
		.apply = apply,
		.self = f,
		.state = &f->account,
		.settled = &f->settled,
		.state_bytes = sizeof(f->account),
		.commands = COMMANDS,
		.events = EVENTS,
		.level = PETAL_LEVEL_LOCAL,
		.batch = 8,
		.snapshot_events = 20,
		.refresh_ns = PETAL_S(600),
		.forward_timeout_ns = PETAL_S(1),
		.retry_ns = 1,
		.outputs_max = 3,
		.output_bytes_max = 128,
		.memory = f->memory,
		.memory_bytes = sizeof(f->memory),
	};
	assert_ok(open_entity(f));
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
		array_put_u64(&f->array, COMMANDS, i);
}

/* Until nothing is left to take. */
static void work(struct fixture *f)
{
	int err;

	do
		err = petal_entity_turn(&f->entity, 0);
	while (err == 0);
	assert_int_equal(err, 1);
}

/* What all events that were ever put say, up to one of them. */
static struct account model(const struct fixture *f, uint64_t version)
{
	struct account account = { 0 };

	for (unsigned i = 0; i < f->array.count; i++) {
		const struct array_message *message = &f->array.messages[i];

		/* A head is shorter, and a snapshot longer. */
		if (message->queue != EVENTS ||
		    message->length != PETAL_ENTITY_HEAD_BYTES + 8 ||
		    account.events == version ||
		    array_u64(&message->bytes[8]) != account.events + 1)
			continue;
		apply(&account, &message->bytes[PETAL_ENTITY_HEAD_BYTES], 8);
	}
	return account;
}

static void assert_account(const struct account *is,
			   const struct account *should)
{
	assert_int_equal(is->events, should->events);
	assert_int_equal(is->sum, should->sum);
	assert_int_equal(is->hash, should->hash);
}

/* The table of a queue begins with the oldest message that is not done. */
static uint64_t slots_in_use(const struct fixture *f, uint32_t queue)
{
	const struct array_port *array = &f->array;
	unsigned i = 0;

	while (i < array->count && (array->messages[i].queue != queue ||
				    array->messages[i].state == ARRAY_DONE))
		i++;
	return i == array->count
		       ? 0
		       : array->ordinals[queue] - array->messages[i].ordinal;
}

static void init__refuses_what_cannot_work(void **state)
{
	struct fixture *f = *state;
	struct petal_entity_options good = f->options;

	memset(f->array.owned, 0, sizeof(f->array.owned));
	for (unsigned i = 0; i < 8; i++) {
		f->options = good;
		f->options.decide = i == 0 ? NULL : decide;
		f->options.apply = i == 1 ? NULL : apply;
		f->options.batch = i == 2 ? PETAL_BATCH_MAX : 1;
		f->options.snapshot_events = i == 3 ? 201 : 200;
		f->options.refresh_ns = i == 4 ? 0 : 1;
		f->options.events = i == 5 ? COMMANDS : EVENTS;
		f->options.state_bytes = i == 6 ? sizeof(f->memory) : 8;
		f->options.settled = i == 7 ? NULL : &f->settled;
		assert_outcome(open_entity(f), -EINVAL);
	}
	assert_false(f->array.owned[COMMANDS]);
	f->options = good;
	assert_ok(open_entity(f));
	assert_outcome(open_entity(f), -EBUSY);
}

static void turn__a_command_and_its_events_are_one_record(void **state)
{
	struct fixture *f = *state;
	struct account expected;

	put(f, 1, 3);
	assert_ok(petal_entity_turn(&f->entity, 0));
	/* And the head, which is replaced. */
	assert_int_equal(f->array.inputs_last, 3 + 1);
	assert_int_equal(f->array.outputs_last, 5 + 3 + 1);
	expected = model(f, 5);
	assert_account(&f->account, &expected);
	assert_int_equal(f->account.sum, 6);
	assert_int_equal(f->entity.version, 5);
	assert_int_equal(f->entity.counts.done, 3);
}

static void turn__what_is_not_decided_comes_again(void **state)
{
	struct fixture *f = *state;

	f->later = 2;
	put(f, 1, 3);
	work(f);
	assert_int_equal(f->account.sum, 4);
	assert_int_equal(array_count(&f->array, COMMANDS, ARRAY_DELAYED), 1);
	f->later = 0;
	array_expire(&f->array, COMMANDS);
	work(f);
	assert_int_equal(f->account.sum, 6);
	assert_int_equal(f->entity.counts.later, 1);
}

static void refused__the_state_is_what_it_was(void **state)
{
	static const int answers[] = { -ESTALE, -EAGAIN, -ETIMEDOUT };
	struct fixture *f = *state;

	work(f);
	for (unsigned i = 0; i < 3; i++) {
		put(f, 1, 2);
		f->array.script_count = f->array.script_next = 0;
		array_answer(&f->array, answers[i], false);
		assert_ok(petal_entity_turn(&f->entity, 0));
		assert_int_equal(f->account.sum, 3 * i);
		work(f);
		assert_int_equal(f->account.sum, 3 * (i + 1));
	}
	/* It has happened, and nobody told. */
	put(f, 1, 2);
	array_answer(&f->array, -ETIMEDOUT, true);
	assert_ok(petal_entity_turn(&f->entity, 0));
	work(f);
	assert_int_equal(f->account.sum, 12);
}

static void refused__for_good_ends_it(void **state)
{
	struct fixture *f = *state;

	work(f);
	put(f, 1, 2);
	array_answer(&f->array, -EMSGSIZE, false);
	array_answer(&f->array, -EMSGSIZE, false);
	assert_ok(petal_entity_turn(&f->entity, 0));
	assert_outcome(petal_entity_turn(&f->entity, 0), -EMSGSIZE);
	assert_int_equal(f->account.sum, 0);
}

static void open__the_state_is_there_again(void **state)
{
	struct fixture *f = *state;
	struct account before;

	for (unsigned i = 0; i < 40; i++) {
		put(f, i * 10, i);
		work(f);
		before = f->account;
		reopen(f);
		work(f);
		assert_account(&f->account, &before);
		before = model(f, UINT64_MAX);
		assert_account(&f->account, &before);
	}
	assert_true(f->entity.counts.readings == 1);
}

static void close__the_log_is_free_for_the_next_one(void **state)
{
	struct fixture *f = *state;
	struct account before;

	put(f, 1, 9);
	work(f);
	before = f->account;
	petal_entity_close(&f->entity);
	begin_again(f);
	work(f);
	assert_account(&f->account, &before);
}

static void refused__for_good_gives_the_log_back(void **state)
{
	struct fixture *f = *state;
	struct account should;

	put(f, 1, 9);
	work(f);
	put(f, 1, 1);
	array_answer(&f->array, -EMSGSIZE, false);
	assert_outcome(petal_entity_turn(&f->entity, 0), -EMSGSIZE);
	begin_again(f);
	work(f);
	should = model(f, UINT64_MAX);
	assert_account(&f->account, &should);
	assert_int_equal(f->account.sum, 45 + 1);
}

/* What the dead one held returns when the next record is accepted. */
static int forward_late(void *self, const struct petal_message *inputs,
			unsigned input_count,
			const struct petal_output *outputs,
			unsigned output_count, enum petal_level level,
			uint64_t deadline_ns)
{
	struct array_port *array = self;
	const struct fixture *f = array->test;

	for (unsigned i = 0; i < array->count; i++)
		if (array->messages[i].state == ARRAY_LEASED &&
		    array->messages[i].lease <= f->dead_lease)
			array->messages[i].state = ARRAY_READY;
	return array_forward(self, inputs, input_count, outputs, output_count,
			     level, deadline_ns);
}

static void open__waits_for_what_the_dead_one_held(void **state)
{
	static const struct petal_port late = {
		.take = array_take,
		.forward = forward_late,
		.release = array_release,
		.own = array_own,
	};
	struct fixture *f = *state;
	struct account before;

	put(f, 1, 9);
	work(f);
	before = f->account;
	assert_ok(petal_entity_at(&f->entity, 14, &f->settled));
	assert_int_equal(array_count(&f->array, EVENTS, ARRAY_READY), 0);
	memset(f->array.owned, 0, sizeof(f->array.owned));
	f->dead_lease = f->array.lease;
	f->options.port = &late;
	assert_ok(open_entity(f));
	work(f);
	assert_account(&f->account, &before);
}

/* A record is in the ring before anybody can take from it. */
static void hide(struct array_port *array)
{
	const struct fixture *f = array->test;

	for (unsigned i = 0; i < array->count; i++) {
		struct array_message *message = &array->messages[i];

		if (i >= f->seen && message->state == ARRAY_READY)
			message->state = ARRAY_DELAYED;
		if (i < f->seen && message->state == ARRAY_DELAYED)
			message->state = ARRAY_READY;
	}
}

static void turn_seeing(struct fixture *f, unsigned seen)
{
	f->seen = seen;
	assert_true(petal_entity_turn(&f->entity, 0) >= 0);
}

static void open__two_first_records_are_one_beginning(void **state)
{
	struct fixture *f = *state;
	unsigned second;

	f->array.before_take = hide;
	array_answer(&f->array, -ETIMEDOUT, true);
	turn_seeing(f, 0);
	put(f, 1, 3);
	second = f->array.count;
	turn_seeing(f, 0);
	assert_int_equal(f->array.count, second + 2);
	/* The first, then the second; and what was put since never arrives. */
	turn_seeing(f, second);
	turn_seeing(f, second + 2);
	reopen(f);
	turn_seeing(f, second + 2);
	turn_seeing(f, UINT_MAX);
	work(f);
	assert_int_equal(f->account.sum, 6);
	reopen(f);
	work(f);
	assert_int_equal(f->account.sum, 6);
	assert_int_equal(f->array.ordinals[ANSWERS], 3);
}

/* Each of four sees a little more, and dies. */
static void open__nothing_is_built_on_the_beginning_of_another(void **state)
{
	struct fixture *f = *state;

	f->options.batch = 1;
	f->array.before_take = hide;
	turn_seeing(f, 0);
	put(f, 1, 3);
	reopen(f);
	turn_seeing(f, 0);
	reopen(f);
	turn_seeing(f, 2 + 3);
	reopen(f);
	turn_seeing(f, 2 + 3 + 2);
	reopen(f);
	turn_seeing(f, UINT_MAX);
	work(f);
	assert_int_equal(f->account.sum, 6);
	assert_int_equal(f->array.ordinals[ANSWERS], 3);
}

/* Or the commands that fill it would wait for ever. */
static void open__a_full_ring_has_room_for_no_other_beginning(void **state)
{
	struct fixture *f = *state;

	work(f);
	reopen(f);
	put(f, 1, 3);
	array_answer(&f->array, -EAGAIN, false);
	assert_ok(petal_entity_turn(&f->entity, 0));
	assert_int_equal(f->account.sum, 6);
}

static void open__often_does_not_fill_the_log(void **state)
{
	struct fixture *f = *state;

	for (unsigned i = 0; i < 100; i++) {
		work(f);
		reopen(f);
		assert_true(slots_in_use(f, EVENTS) <= 6);
	}
}

static void snapshot__bounds_the_log(void **state)
{
	struct fixture *f = *state;
	unsigned kept = 0;

	for (unsigned i = 0; i < 100; i++) {
		put(f, 1, 10);
		work(f);
		kept = array_count(&f->array, EVENTS, ARRAY_READY) +
		       array_count(&f->array, EVENTS, ARRAY_LEASED);
		/* Two snapshots with what follows each, and the head. */
		assert_true(kept <= 2 * (20 + 14 + 1) + 1);
	}
	assert_true(f->entity.counts.snapshots > 30);
	assert_true(kept > 20);
}

static void snapshot__commands_without_events_want_some_too(void **state)
{
	struct fixture *f = *state;

	for (unsigned i = 0; i < 300; i++) {
		put(f, 10, 1);
		work(f);
		/* Two snapshots with the heads of what follows each. */
		assert_true(slots_in_use(f, EVENTS) <= 2 * (20 + 2));
	}
	assert_int_equal(f->entity.version, 0);
}

static void snapshot__is_due_though_nobody_lives_that_long(void **state)
{
	struct fixture *f = *state;

	for (unsigned i = 0; i < 300; i++) {
		put(f, 10, 1);
		work(f);
		reopen(f);
		assert_true(slots_in_use(f, EVENTS) <= 2 * (20 + 2));
	}
}

static void snapshot__goes_though_each_record_is_full_of_commands(void **state)
{
	struct fixture *f = *state;

	f->entity.options.batch = PETAL_ENTITY_BATCH_MAX;
	f->entity.options.snapshot_events = 5;
	for (unsigned i = 0; i < 60; i++) {
		for (unsigned n = 0; n < PETAL_ENTITY_BATCH_MAX; n++)
			put(f, 10, 1);
		assert_ok(petal_entity_turn(&f->entity, 0));
		assert_int_equal(f->entity.counts.done,
				 (i + 1) * PETAL_ENTITY_BATCH_MAX);
		assert_true(slots_in_use(f, EVENTS) <= 3 * (5 + 2));
	}
}

static void snapshot__is_put_anew_when_nothing_happens(void **state)
{
	struct fixture *f = *state;
	unsigned first;

	put(f, 1, 1);
	work(f);
	f->entity.options.refresh_ns = 1;
	for (unsigned i = 0; i < 5; i++) {
		first = f->array.count;
		work(f);
	}
	/* So the oldest message moves on, and the ring has room. */
	for (unsigned i = 0; i < first - 2; i++)
		assert_true(f->array.messages[i].queue == ANSWERS ||
			    f->array.messages[i].state == ARRAY_DONE);
}

static void at__waits_for_events_behind_the_head(void **state)
{
	struct fixture *f = *state;
	struct account was;
	unsigned before;

	put(f, 1, 3);
	work(f);
	put(f, 1, 1);
	before = f->array.count;
	assert_ok(petal_entity_turn(&f->entity, 0));
	/* The head has arrived, and what follows it has not. */
	f->array.before_take = hide;
	f->seen = before + 1;
	assert_outcome(petal_entity_at(&f->entity, f->entity.version, &was),
		       -ETIMEDOUT);
	f->seen = UINT_MAX;
	assert_ok(petal_entity_at(&f->entity, f->entity.version, &was));
	assert_account(&was, &f->account);
}

static void at__has_the_newest_state_though_the_ring_was_full(void **state)
{
	struct fixture *f = *state;
	struct account was;

	put(f, 1, 3);
	work(f);
	array_answer(&f->array, -EAGAIN, false);
	put(f, 1, 1);
	assert_ok(petal_entity_turn(&f->entity, 0));
	assert_ok(petal_entity_turn(&f->entity, 0));
	/* All that was is replaced by a snapshot, which comes last. */
	f->array.before_take = hide;
	f->seen = f->array.count - 1;
	assert_outcome(petal_entity_at(&f->entity, f->entity.version, &was),
		       -ETIMEDOUT);
	f->seen = UINT_MAX;
	assert_ok(petal_entity_at(&f->entity, f->entity.version, &was));
	assert_account(&was, &f->account);
	assert_outcome(petal_entity_at(&f->entity, 1, &was), -ENODATA);
}

/* A ring that is full takes what makes its oldest message done. */
static int forward_full(void *self, const struct petal_message *inputs,
			unsigned input_count,
			const struct petal_output *outputs,
			unsigned output_count, enum petal_level level,
			uint64_t deadline_ns)
{
	struct array_port *array = self;
	unsigned oldest = 0;

	while (array->messages[oldest].queue == ANSWERS ||
	       array->messages[oldest].state == ARRAY_DONE)
		oldest++;
	for (unsigned i = 0; i < input_count; i++)
		if (inputs[i].pos == UINT64_C(64) * oldest)
			return array_forward(self, inputs, input_count, outputs,
					     output_count, level, deadline_ns);
	return -EAGAIN;
}

static void snapshot__the_first_one_does_not_keep_the_ring_full(void **state)
{
	static const struct petal_port full = {
		.take = array_take,
		.forward = forward_full,
		.release = array_release,
		.own = array_own,
	};
	struct fixture *f = *state;
	struct account should;

	work(f);
	f->entity.options.port = &full;
	put(f, 1, 50);
	for (unsigned i = 0; i < 200; i++)
		assert_true(petal_entity_turn(&f->entity, 0) >= 0);
	assert_int_equal(f->entity.counts.done, 50);
	should = model(f, UINT64_MAX);
	assert_account(&f->account, &should);
	reopen(f);
	work(f);
	assert_account(&f->account, &should);
}

static void at__gives_the_state_of_any_version_in_the_log(void **state)
{
	struct fixture *f = *state;
	struct account was, should;
	unsigned found = 0;
	int err;

	for (unsigned i = 0; i < 9; i++) {
		put(f, 1, 9);
		work(f);
	}
	for (uint64_t version = 0; version <= f->entity.version; version++) {
		err = petal_entity_at(&f->entity, version, &was);
		if (err == -ENODATA && found == 0)
			continue;
		assert_ok(err);
		found++;
		should = model(f, version);
		assert_account(&was, &should);
	}
	assert_true(found > 20 && found < f->entity.version);
	assert_outcome(petal_entity_at(&f->entity, f->entity.version + 1, &was),
		       -ENODATA);
}

static void open__says_what_is_wrong_with_the_log(void **state)
{
	struct fixture *f = *state;

	put(f, 1, 5);
	work(f);
	reopen(f);
	f->entity.options.state_bytes = 8;
	assert_outcome(petal_entity_turn(&f->entity, 0), -PETAL_EVERSION);
	reopen(f);
	for (unsigned i = 0; i < f->array.count; i++)
		if (f->array.messages[i].queue == EVENTS &&
		    array_u64(&f->array.messages[i].bytes[8]) == 3)
			f->array.messages[i].state = ARRAY_DONE;
	assert_outcome(petal_entity_turn(&f->entity, 0), -PETAL_EDATALOSS);
	reopen(f);
	array_put_u64(&f->array, EVENTS, 1);
	assert_outcome(petal_entity_turn(&f->entity, 0), -PETAL_ECORRUPT);
}

static void open__refuses_a_log_that_was_taken_away(void **state)
{
	struct fixture *f = *state;

	f->array.knows_ids = true;
	/* Several first records are still one beginning. */
	for (unsigned i = 0; i < 3; i++) {
		work(f);
		reopen(f);
	}
	put(f, 1, 3);
	work(f);
	assert_int_equal(f->account.sum, 6);
	put(f, 4, 1);
	for (unsigned round = 0; round < 4; round++) {
		for (unsigned i = 0; round % 2 == 0 && i < f->array.count; i++)
			if (f->array.messages[i].queue == EVENTS)
				f->array.messages[i].state = ARRAY_DONE;
		reopen(f);
		for (unsigned i = 0; i < 2; i++)
			assert_outcome(petal_entity_turn(&f->entity, 0),
				       -PETAL_EDATALOSS);
	}
	assert_int_equal(array_count(&f->array, COMMANDS, ARRAY_READY), 1);
}

static bool dies(struct fixture *f)
{
	if (setjmp(f->death) != 0)
		return true;
	work(f);
	return false;
}

/* Starts successors until one of them survives. */
static unsigned count_deaths(struct fixture *f)
{
	unsigned deaths = 0;

	for (; deaths < 50 && dies(f); deaths++) {
		for (unsigned i = 0; i < f->array.count; i++)
			f->array.messages[i].died +=
				f->array.messages[i].state == ARRAY_LEASED;
		reopen(f);
	}
	return deaths;
}

static void poison__becomes_a_dead_letter_without_its_neighbours(void **state)
{
	struct fixture *f = *state;
	struct petal_deadletter head;
	struct petal_message letter;
	struct petal_output command;

	f->array.dead = DEAD;
	f->poison = 3;
	put(f, 1, 5);
	assert_int_equal(count_deaths(f), PETAL_ENTITY_DEATHS);
	assert_int_equal(f->account.sum, 1 + 2 + 4 + 5);
	assert_int_equal(f->array.ordinals[DEAD], 1);
	assert_ok(array_take(&f->array, DEAD, 0, &letter));
	assert_ok(petal_deadletter_read(&letter, &head, &command));
	assert_int_equal(command.queue, COMMANDS);
	assert_int_equal(array_u64(command.bytes), 3);
}

static void poison__waits_if_there_is_no_queue_for_it(void **state)
{
	struct fixture *f = *state;

	f->poison = 3;
	put(f, 1, 5);
	assert_int_equal(count_deaths(f), PETAL_ENTITY_DEATHS);
	assert_int_equal(f->account.sum, 1 + 2 + 4 + 5);
	assert_int_equal(array_count(&f->array, COMMANDS, ARRAY_DELAYED), 1);
}

/* Layout 0 counted in units, and later ones count in hundredths. */
static int convert(void *self, uint32_t layout, const void *snapshot,
		   uint32_t length, void *state)
{
	struct account *account = state;

	(void)self;
	assert_int_equal(layout, 0);
	assert_int_equal(account->sum, 0);
	memcpy(account, snapshot, length);
	account->sum *= 100;
	return 0;
}

static void reopen_as(struct fixture *f, uint32_t layout,
		      petal_entity_convert *hook)
{
	const struct petal_entity_settings settings = {
		.size = sizeof(settings), .layout = layout, .convert = hook
	};

	reopen(f);
	assert_ok(petal_entity_configure(&f->entity, &settings));
}

static void convert__an_earlier_layout_once_and_no_later_one(void **state)
{
	struct fixture *f = *state;

	f->options.snapshot_events = 1;
	reopen(f);
	put(f, 1, 3);
	work(f);
	f->options.snapshot_events = 200;
	reopen_as(f, 1, NULL);
	assert_outcome(petal_entity_turn(&f->entity, 0), -PETAL_EVERSION);
	reopen_as(f, 1, convert);
	work(f);
	assert_int_equal(f->account.sum, 600);
	reopen_as(f, 1, NULL);
	work(f);
	assert_int_equal(f->account.sum, 600);
	reopen_as(f, 0, convert);
	assert_outcome(petal_entity_turn(&f->entity, 0), -PETAL_EVERSION);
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

	if (!f->storm)
		return;
	if (happens(f, 30))
		array_expire(array, COMMANDS);
	if (happens(f, 30))
		array_expire(array, EVENTS);
	if (f->lags) {
		if (happens(f, 3))
			f->seen += petal_test_random(&f->random) %
				   (array->count - f->seen + 1);
		hide(array);
	}
	/* A full ring that also lags is too much: see put_first(). */
	if (f->lags && answer == -EAGAIN)
		return;
	if (!happens(f, 20) || array->script_next < array->script_count)
		return;
	array->script_count = array->script_next = 0;
	array_answer(array, answer,
		     (answer == -ETIMEDOUT || answer == -PETAL_EUNKNOWN) &&
			     happens(f, 2));
}

static void assert_each_answered_once(const struct fixture *f, unsigned count)
{
	unsigned answers[512] = { 0 };

	assert_int_equal(f->array.ordinals[ANSWERS], count);
	for (unsigned i = 0; i < f->array.count; i++)
		if (f->array.messages[i].queue == ANSWERS)
			answers[array_u64(f->array.messages[i].bytes)]++;
	for (unsigned i = 1; i <= count; i++)
		assert_int_equal(answers[i], 1);
}

static void weather(struct fixture *f, uint64_t seed, bool lags)
{
	enum { INPUTS = 300 };
	struct account should;
	unsigned n;
	int err;

	memset(&f->array, 0, sizeof(f->array));
	f->array.test = f;
	f->array.before_take = storm;
	f->random = seed;
	f->storm = true;
	f->lags = lags;
	f->seen = 0;
	reopen(f);
	put(f, 1, INPUTS);
	for (n = 0;
	     n < 10000 && array_count(&f->array, COMMANDS, ARRAY_DONE) < INPUTS;
	     n++) {
		err = petal_entity_turn(&f->entity, 0);
		if (err == 1)
			array_expire(&f->array, COMMANDS);
		else if (err != 0 && (!lags || err != -PETAL_EDATALOSS))
			assert_outcome(err, -PETAL_EUNKNOWN);
		if (err < 0 || happens(f, 20))
			reopen(f);
	}
	f->storm = false;
	f->array.script_count = f->array.script_next = 0;
	reopen(f);
	work(f);
	should = model(f, UINT64_MAX);
	assert_account(&f->account, &should);
	assert_int_equal(f->account.sum,
			 INPUTS * (INPUTS + 1) / 2 - 10 * 30 * 31 / 2);
	assert_each_answered_once(f, INPUTS);
}

static void turn__each_command_once_in_any_weather(void **state)
{
	struct fixture *f = *state;

	for (uint64_t seed = 1; seed <= petal_test_rounds(30); seed++)
		weather(f, seed, false);
}

static void turn__each_command_once_though_all_comes_late(void **state)
{
	struct fixture *f = *state;

	for (uint64_t seed = 1; seed <= petal_test_rounds(30); seed++)
		weather(f, seed, true);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(init__refuses_what_cannot_work),
		TEST(turn__a_command_and_its_events_are_one_record),
		TEST(turn__what_is_not_decided_comes_again),
		TEST(refused__the_state_is_what_it_was),
		TEST(refused__for_good_ends_it),
		TEST(open__the_state_is_there_again),
		TEST(close__the_log_is_free_for_the_next_one),
		TEST(refused__for_good_gives_the_log_back),
		TEST(open__waits_for_what_the_dead_one_held),
		TEST(open__two_first_records_are_one_beginning),
		TEST(open__nothing_is_built_on_the_beginning_of_another),
		TEST(open__a_full_ring_has_room_for_no_other_beginning),
		TEST(open__often_does_not_fill_the_log),
		TEST(snapshot__bounds_the_log),
		TEST(snapshot__commands_without_events_want_some_too),
		TEST(snapshot__is_due_though_nobody_lives_that_long),
		TEST(snapshot__goes_though_each_record_is_full_of_commands),
		TEST(snapshot__is_put_anew_when_nothing_happens),
		TEST(snapshot__the_first_one_does_not_keep_the_ring_full),
		TEST(at__gives_the_state_of_any_version_in_the_log),
		TEST(at__waits_for_events_behind_the_head),
		TEST(at__has_the_newest_state_though_the_ring_was_full),
		TEST(open__says_what_is_wrong_with_the_log),
		TEST(open__refuses_a_log_that_was_taken_away),
		TEST(poison__becomes_a_dead_letter_without_its_neighbours),
		TEST(poison__waits_if_there_is_no_queue_for_it),
		TEST(convert__an_earlier_layout_once_and_no_later_one),
		TEST(turn__each_command_once_in_any_weather),
		TEST(turn__each_command_once_though_all_comes_late),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
