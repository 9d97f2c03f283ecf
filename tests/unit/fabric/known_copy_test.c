/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a queue knows its ids after their records are freed
 * (fabric/protocol/queues/dedup_ids.h).
 */
#include "tests/unit/fabric/heirs.h"

#include "fabric/protocol/queues/private.h"
#include "fabric/log/backpressure.h"
#include "shm/mix.h"

#define RING_BYTES (1u << 18)
#define MOST_IDS (RING_BYTES / PETAL_LOG_ID_BYTES)
#define KNOWN_NS PETAL_S(300)

static const uint8_t bytes[RING_BYTES / 4];

static void begin(struct fixture *f, uint32_t known_ids, uint64_t known_ns)
{
	f->known_ids = known_ids;
	f->known_ns = known_ns;
	plan(f);
}

/* Whether new work has room, as fabric/ring/ring.c decides. */
static bool has_room(struct fixture *f, uint32_t length)
{
	return petal_mpsc_used(&f->d.source.log.ring) + length <=
	       f->p->log->geometry.data_bytes / 8 * 3;
}

static void publish(struct fixture *f, uint64_t id, uint32_t length)
{
	const struct petal_output output = {
		.queue = DUO_WORK, .length = length, .bytes = bytes, .id = id
	};

	assert_true(has_room(f, length));
	assert_true(trio_forward(&f->d.source, NULL, 0, &output, 1) > 0);
}

/* Returns the number of messages that were there. */
static unsigned work_off(struct fixture *f)
{
	struct petal_message message;
	unsigned count = 0;

	for (rest(f); trio_take(&f->d.worker, DUO_WORK, &message) == 0;
	     count++) {
		assert_true(trio_forward(&f->d.worker, &message, 1, NULL, 0) >
			    0);
		rest(f);
	}
	return count;
}

/* Puts a message, and returns whether its id was new. */
static bool pass(struct fixture *f, uint64_t id, uint32_t length)
{
	publish(f, id, length);
	return work_off(f) == 1;
}

static void assert_known(struct fixture *f, uint64_t from, uint64_t to)
{
	const struct petal_known *known = f->p->retention.known[0];

	assert_int_equal(known->seen.known, to - from + 1);
	for (uint64_t id = from; id <= to; id++)
		assert_true(petal_known_has(known, id));
}

static void ids__are_all_known_whatever_the_messages_length(void **state)
{
	struct fixture *f = *state;

	begin(f, MOST_IDS, 0);
	for (uint64_t id = 1; id <= 3 * MOST_IDS; id++) {
		/* One step leaves a copy published, so that this id comes between. */
		publish(f, id, (uint32_t)(petal_mix(id) % 2000));
		assert_true(petal_primary_step(f->p, f->d.t.now_ns) >= 0);
		if (id % 3 != 0)
			continue;
		assert_int_equal(work_off(f), 3);
		assert_int_equal(f->p->retention.known[0]->early, 0);
		if (id % 501 != 0)
			continue;
		if (id % 2 == 0)
			plan(f);
		else
			reboot(f, PETAL_S(1));
		assert_known(f, id > MOST_IDS ? id - MOST_IDS + 1 : 1, id);
	}
	assert_false(pass(f, 2 * MOST_IDS + 1, 1));
	assert_true(pass(f, 2 * MOST_IDS, 1));
}

static int64_t outcome_of(struct fixture *f, struct petal_output output)
{
	uint64_t sequence;

	output.queue = DUO_WORK;
	sequence = trio_forward(&f->d.source, NULL, 0, &output, 1);
	rest(f);
	return petal_load(&f->p->log->owners[f->d.source.owner]
				   .outcomes[sequence % PETAL_LOG_WINDOW]
				   .lsn,
			  PETAL_RELAXED);
}

static void assert_has_content(struct fixture *f, uint64_t id, uint32_t length)
{
	struct petal_output output = { .length = length,
				       .bytes = bytes,
				       .id = id };

	assert_true(outcome_of(f, output) > 0);
	output.key = 1;
	assert_int_equal(outcome_of(f, output), -EEXIST);
	output.key = 0;
	output.length++;
	assert_int_equal(outcome_of(f, output), -EEXIST);
	assert_int_equal(work_off(f), 0);
}

static void digest__outlives_its_record_and_its_epoch(void **state)
{
	struct fixture *f = *state;

	begin(f, 500, KNOWN_NS);
	assert_true(pass(f, 1, 1001));
	plan(f);
	assert_has_content(f, 1, 1001);
	for (uint32_t id = 2; id <= 500; id++)
		assert_true(pass(f, id, 1000 + id));
	reboot(f, PETAL_S(1));
	assert_true(f->p->retention.ids.has_copies);
	for (uint32_t id = 1; id <= 500; id++)
		assert_has_content(f, id, 1000 + id);
}

static void id_without_a_digest__stands_for_any_content(void **state)
{
	struct fixture *f = *state;

	begin(f, 10, 0);
	f->p->port.ignores_content = true;
	assert_true(pass(f, 1, 1));
	assert_false(pass(f, 1, 2));
	plan(f);
	assert_true(outcome_of(f, (struct petal_output){ .id = 1 }) > 0);
	assert_int_equal(work_off(f), 0);
}

static void id_between_a_copy_and_its_record__keeps_its_place(void **state)
{
	struct fixture *f = *state;

	begin(f, 50, 0);
	for (uint64_t id = 1; id <= 50; id++)
		assert_true(pass(f, id, 1));
	f->p->retention.ids.clear_pos = f->p->accepted.pos;
	publish(f, 51, 1);
	assert_true(primary_carry_ids(f->p, f->d.t.now_ns));
	assert_int_equal(work_off(f), 1);
	assert_true(f->p->accepted.pos - f->p->trim_pos < 4000);
	plan(f);
	assert_known(f, 2, 51);
	assert_true(pass(f, 52, 1));
	assert_known(f, 3, 52);
}

static void ids__and_waiting_messages_pass_each_other_and_rest(void **state)
{
	struct fixture *f = *state;
	uint64_t lsn;

	begin(f, MOST_IDS, 0);
	for (unsigned n = 0; n < 100; n++)
		put(f, (struct petal_output){ .after_ns = PETAL_S(9000) });
	for (uint64_t id = 1; id <= MOST_IDS; id++) {
		assert_true(pass(f, id, 500));
		run(f, PETAL_MS(1));
	}
	run(f, PETAL_S(100));
	lsn = f->p->accepted.lsn;
	run(f, PETAL_S(100));
	assert_int_equal(f->p->accepted.lsn, lsn);
	reboot(f, PETAL_S(9000));
	assert_known(f, 1, MOST_IDS);
	assert_int_equal(work_off(f), 100);
}

static void longest_record__finds_room(void **state)
{
	struct fixture *f = *state;
	uint32_t length = f->d.source.log.ring.length_max;

	begin(f, MOST_IDS, 0);
	for (uint64_t id = 1; id <= MOST_IDS; id++) {
		assert_true(pass(f, id, 500));
		assert_true(id > MOST_IDS / 2 || has_room(f, length));
	}
	assert_false(has_room(f, length));
	for (unsigned n = 0; n < 300 && !has_room(f, length); n++) {
		petal_room_want(&f->d.source.log);
		rest(f);
		run(f, PETAL_MS(10));
	}
	assert_true(has_room(f, length));
	assert_in_range(f->p->retention.known[0]->seen.known, MOST_IDS / 2,
			MOST_IDS - 1);
}

static void age__counts_from_the_first_put_through_all_epochs(void **state)
{
	struct fixture *f = *state;

	begin(f, 100, KNOWN_NS);
	assert_true(pass(f, 1, 1));
	run(f, PETAL_S(100));
	assert_true(pass(f, 2, 1));
	assert_false(pass(f, 1, 1));
	carry_all(f);
	run(f, PETAL_S(50) - CARRY_NS);
	assert_true(pass(f, 3, 1));
	run(f, PETAL_S(10));
	reboot(f, PETAL_S(40));
	plan(f);
	run(f, PETAL_S(100) - NEAR_NS);
	for (uint64_t id = 1; id <= 3; id++) {
		assert_false(pass(f, id, 1));
		run(f, 2 * NEAR_NS);
		assert_true(pass(f, id, 1));
		run(f, (id == 1 ? PETAL_S(100) : PETAL_S(50)) - 2 * NEAR_NS);
	}
	run(f, KNOWN_NS);
	assert_int_equal(f->p->trim_pos, f->p->accepted.pos);
}

static void id_without_a_memo__ages_from_the_next_epoch_on(void **state)
{
	struct fixture *f = *state;

	begin(f, 100, KNOWN_NS);
	assert_true(pass(f, 1, 1));
	reboot(f, PETAL_S(1));
	run(f, KNOWN_NS - NEAR_NS);
	assert_false(pass(f, 1, 1));
	run(f, 2 * NEAR_NS);
	assert_true(pass(f, 1, 1));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(ids__are_all_known_whatever_the_messages_length),
		TEST(digest__outlives_its_record_and_its_epoch),
		TEST(id_without_a_digest__stands_for_any_content),
		TEST(id_between_a_copy_and_its_record__keeps_its_place),
		TEST(ids__and_waiting_messages_pass_each_other_and_rest),
		TEST(longest_record__finds_room),
		TEST(age__counts_from_the_first_put_through_all_epochs),
		TEST(id_without_a_memo__ages_from_the_next_epoch_on),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
