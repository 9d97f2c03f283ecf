/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A shard's primary accepts parcels: see fabric/log/outbox.h. tests/system/shard_sends.py has
 * the couriers.
 */
#include "fabric/log/outbox.h"

#include "actors/queue/batch.h"
#include "tests/unit/fabric/heirs.h"

#define OUTBOX 2u
#define MARKS (OUTBOX | PETAL_STATE_SET)
#define SOURCE 32u

struct parcel {
	struct petal_output outputs[16];
	struct petal_outbox_position manifest[16];
	unsigned count, messages;
	struct petal_output *mark;
};

static int setup_shard(void **state)
{
	struct trio_options options = duo_options(LEASE_NS);
	struct fixture *f = *state = calloc(1, sizeof(*f));

	options.memos = options.has_state = options.is_shard = true;
	options.data_bytes = UINT64_C(1) << 18;
	duo_open(&f->d, &options);
	f->d.t.now_ns = PETAL_S(5000);
	f->p = &f->d.t.primary;
	duo_link(&f->d);
	return 0;
}

static uint64_t key_of(unsigned lane)
{
	uint64_t key = 1;

	while (petal_lane(key) != lane)
		key++;
	return key;
}

/* Each digit of @lsns is a message, whose bytes are that digit. */
static void add(struct parcel *parcel, unsigned source, unsigned lane,
		uint64_t epoch, const char *lsns)
{
	parcel->count += parcel->count == 0;
	parcel->mark = &parcel->outputs[parcel->count++];
	*parcel->mark = (struct petal_output){
		.queue = MARKS,
		.length = sizeof(parcel->manifest[0]),
		.key = petal_outbox_mark(source, lane),
	};
	for (; *lsns != '\0'; lsns++) {
		parcel->mark->bytes = &parcel->manifest[parcel->messages];
		parcel->manifest[parcel->messages++] =
			(struct petal_outbox_position){ epoch,
							(uint64_t)*lsns << 8 };
		parcel->outputs[parcel->count++] =
			(struct petal_output){ .queue = DUO_WORK,
					       .length = 1,
					       .bytes = lsns,
					       .key = key_of(lane) };
	}
	parcel->outputs[0] = (struct petal_output){
		.queue = MARKS,
		.length = parcel->messages * sizeof(parcel->manifest[0]),
		.bytes = parcel->manifest,
		.key = PETAL_OUTBOX_MANIFEST,
	};
}

/* Returns 0, or the refusal. */
static int forward(struct fixture *f, const struct petal_output *outputs,
		   unsigned count)
{
	uint64_t sequence = trio_forward(&f->d.source, NULL, 0, outputs, count);
	int64_t outcome;

	assert_true(sequence > 0);
	rest(f);
	outcome = trio_outcome(&f->d.source, sequence);
	return outcome < 0 ? (int)outcome : 0;
}

static int deliver(struct fixture *f, unsigned source, unsigned lane,
		   uint64_t epoch, const char *lsns)
{
	struct parcel parcel = { 0 };

	add(&parcel, source, lane, epoch, lsns);
	return forward(f, parcel.outputs, parcel.count);
}

static void assert_arrived(struct fixture *f, const char *lsns)
{
	for (; *lsns != '\0'; lsns++) {
		const struct petal_message message = take(f);

		assert_int_equal(*(const char *)message.bytes, *lsns);
		assert_true(trio_forward(&f->d.worker, &message, 1, NULL, 0) >
			    0);
		rest(f);
	}
	assert_none(f);
}

static uint64_t mark_count(struct fixture *f)
{
	const struct petal_states states = petal_states_of(f->p->log);

	return petal_states_count(&states, 1);
}

static void repeat__adds_only_its_new_messages(void **state)
{
	struct fixture *f = *state;
	struct parcel both = { 0 };

	assert_ok(deliver(f, SOURCE, 3, 1, "123"));
	assert_ok(deliver(f, SOURCE, 3, 1, "2345"));
	/* A late parcel must not lower the mark. */
	assert_ok(deliver(f, SOURCE, 3, 1, "12"));
	assert_ok(deliver(f, SOURCE, 3, 1, "456"));
	assert_arrived(f, "123456");
	add(&both, SOURCE, 3, 1, "56");
	add(&both, SOURCE, 4, 1, "01");
	assert_ok(forward(f, both.outputs, both.count));
	assert_arrived(f, "01");
	assert_int_equal(mark_count(f), 2);
}

static void mark__belongs_to_one_source_and_ranks_epochs_first(void **state)
{
	struct fixture *f = *state;

	assert_ok(deliver(f, SOURCE, 3, 1, "8"));
	assert_ok(deliver(f, SOURCE + 16, 3, 1, "1"));
	assert_ok(deliver(f, SOURCE, 3, 2, "5"));
	assert_ok(deliver(f, SOURCE, 3, 1, "9"));
	assert_arrived(f, "815");
}

static void decisions__outlast_copies_and_epochs(void **state)
{
	struct fixture *f = *state;

	assert_ok(deliver(f, SOURCE, 3, 1, "12"));
	assert_ok(deliver(f, SOURCE, 3, 1, "23"));
	assert_ok(deliver(f, SOURCE, 3, 1, "1"));
	fail_over(f, PETAL_MS(1));
	assert_ok(deliver(f, SOURCE, 3, 1, "234"));
	assert_arrived(f, "1234");
	carry_all(f);
	plan(f);
	assert_ok(deliver(f, SOURCE, 3, 1, "45"));
	assert_arrived(f, "5");
	assert_int_equal(mark_count(f), 1);
}

static void full_budget__has_room_for_a_new_mark(void **state)
{
	struct fixture *f = *state;
	struct petal_output value = { .queue = DUO_WORK | PETAL_STATE_SET };
	int err = 0;

	while (err == 0) {
		if (petal_lane(++value.key) < SOURCE)
			err = forward(f, &value, 1);
	}
	assert_outcome(err, -EDQUOT);
	assert_ok(deliver(f, SOURCE, 3, 1, "1"));
	assert_arrived(f, "1");
}

static void wrong_parcels__are_refused_whole(void **state)
{
	struct fixture *f = *state;
	struct parcel parcel;

	for (unsigned fault = 0; fault < 8; fault++) {
		parcel = (struct parcel){ 0 };
		add(&parcel, SOURCE, 4, 1, "1");
		add(&parcel, SOURCE, fault == 0 ? 4 : 3, 1,
		    fault == 1 ? "32" : "23");
		if (fault == 2)
			parcel.outputs[0].length--;
		if (fault == 3)
			parcel.outputs[0].key++;
		if (fault == 4)
			parcel.mark->length--;
		if (fault == 5)
			parcel.mark->bytes = parcel.manifest;
		if (fault == 6)
			parcel.mark->expires_ns = PETAL_S(1);
		if (fault == 7)
			parcel.mark[1].queue = 2;
		assert_outcome(forward(f, parcel.outputs, parcel.count),
			       -EINVAL);
	}
	assert_outcome(deliver(f, SOURCE, SOURCE, 1, "1"), PETAL_LANES_MOVED);
	assert_arrived(f, "");
	assert_int_equal(mark_count(f), 0);
}

/* Extends the lease of sends[0] to a run, acknowledges that, and returns its length. */
static unsigned finish_run(struct fixture *f, struct petal_message *sends)
{
	struct petal_queue *table = &f->d.worker.log.queues[OUTBOX - 1];
	struct petal_queue_lease lease = { .ordinal = sends[0].ordinal,
					   .word = sends[0].lease };
	struct petal_queue_item item;
	uint32_t redelivered;
	unsigned count = 1;

	while (petal_queue_follow(table, &lease, f->d.t.now_ns, &item, &lease,
				  &redelivered) == 0)
		sends[count++] = (struct petal_message){
			.queue = OUTBOX,
			.lsn = item.lsn,
			.index = item.index,
			.ordinal = lease.ordinal,
			.lease = lease.word,
		};
	assert_true(trio_forward(&f->d.worker, sends, count, NULL, 0) > 0);
	rest(f);
	return count;
}

static int ignore_list(void *self, unsigned member,
		       const struct petal_pack_list *list)
{
	(void)self;
	(void)member;
	(void)list;
	return 0;
}

/* While a target is full, the courier keeps its runs, and these cannot spill. */
static void runs__of_long_sends_take_little_of_the_ring(void **state)
{
	static const uint8_t bytes[1000];
	const struct petal_output send = { .queue = OUTBOX,
					   .length = sizeof(bytes),
					   .bytes = bytes,
					   .key = SOURCE + 1 };
	struct petal_message sends[PETAL_QUEUE_RUN_MAX];
	struct fixture *f = *state;
	unsigned left = 28;

	f->p->port.shelves.list = ignore_list;
	petal_shelves_allow(f->p, true);
	assert_ok(forward(f, &send, 1));
	assert_ok(trio_take(&f->d.worker, OUTBOX, sends));
	for (unsigned i = 1; i < left; i++)
		assert_ok(forward(f, &send, 1));
	do {
		unsigned count = finish_run(f, sends);

		assert_in_range(count * sizeof(bytes), 1,
				f->p->log->geometry.data_bytes / 16);
		left -= count;
	} while (trio_take(&f->d.worker, OUTBOX, sends) == 0);
	assert_int_equal(left, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_shard, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(repeat__adds_only_its_new_messages),
		TEST(mark__belongs_to_one_source_and_ranks_epochs_first),
		TEST(decisions__outlast_copies_and_epochs),
		TEST(full_budget__has_room_for_a_new_mark),
		TEST(wrong_parcels__are_refused_whole),
		TEST(runs__of_long_sends_take_little_of_the_ring),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
