/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the replicated sequence numbers of producers (fabric/log/dedup.h). */
#include "tests/unit/fabric/heirs.h"

#include "fabric/protocol/backlog/private.h"

#define DAY_NS PETAL_S(24 * 3600)

static uint64_t ids[16]; /* of the puts of the next TXNs */

/* Publishes a TXN with a trailer. Each put has the number of its call. */
static uint64_t publish(struct fixture *f, struct petal_dedup_calls calls,
			unsigned puts, const struct petal_message *input)
{
	const struct petal_dedup_trailer head = { PETAL_DEDUP_TRAILER_MAGIC,
						  1 };
	struct petal_output outputs[16];
	struct petal_mpsc_claim claim;
	uint32_t numbers[16], length;
	uint8_t *to;

	for (unsigned i = 0; i < puts; i++) {
		numbers[i] = calls.number + i;
		outputs[i] = (struct petal_output){ .queue = DUO_WORK,
						    .length = 4,
						    .bytes = &numbers[i],
						    .id = ids[i] };
	}
	assert_ok(petal_txn_bytes(input != NULL, outputs, puts, &length));
	assert_ok(trio_claim(&f->d.worker,
			     length + PETAL_DEDUP_TRAILER_BYTES(1), &claim));
	to = trio_payload(&claim);
	petal_txn_write(to, input, input != NULL, outputs, puts, 0);
	memcpy(mempcpy(to + length, &head, sizeof(head)), &calls,
	       sizeof(calls));
	return trio_publish(&f->d.worker, &claim, PETAL_RECORD_TYPE_TXN, 0,
			    length + PETAL_DEDUP_TRAILER_BYTES(1));
}

static int64_t outcome(struct fixture *f, uint64_t sequence)
{
	const struct petal_log_owner *line =
		&f->p->log->owners[f->d.worker.owner];

	rest(f);
	return (int64_t)petal_load(
		&line->outcomes[sequence % PETAL_LOG_WINDOW].lsn,
		PETAL_RELAXED);
}

static int64_t put_calls(struct fixture *f, uint64_t producer, uint32_t floor,
			 uint32_t number, unsigned count)
{
	const struct petal_dedup_calls calls = { producer, number,
						 (uint16_t)(number - floor),
						 (uint8_t)(count - 1), 1 };

	return outcome(f, publish(f, calls, count, NULL));
}

/* The queue has exactly these numbers. */
static void work_off(struct fixture *f, uint32_t from, uint32_t to)
{
	for (; from < to; from++) {
		struct petal_message message = take(f);

		assert_memory_equal(message.bytes, &from, sizeof(from));
		assert_true(outcome(f, trio_forward(&f->d.worker, &message, 1,
						    NULL, 0)) > 0);
	}
	assert_none(f);
}

/* Returns lsn * 1000 + index, or the error. */
static int64_t find(struct fixture *f, uint64_t producer, uint32_t number,
		    uint64_t age_ns)
{
	struct petal_dedup_place place;
	int err = petal_dedup_find(&f->p->retention.dedup.table, producer,
				   number, age_ns, &place);

	return err < 0 ? err : (int64_t)(place.lsn * 1000 + place.index);
}

static void finished_put__is_known_in_each_kind_of_epoch(void **state)
{
	struct fixture *f = *state;
	int64_t lsn = put_calls(f, 1, 0, 0, 3);

	work_off(f, 0, 3);
	run(f, PETAL_S(5));
	fail_over(f, PETAL_S(1));
	assert_int_equal(put_calls(f, 1, 0, 1, 1), -EALREADY);
	carry_all(f);
	reboot(f, DAY_NS);
	assert_int_equal(put_calls(f, 1, 0, 0, 3), -EALREADY);
	assert_none(f);
	assert_int_equal(find(f, 1, 2, DAY_NS), lsn * 1000 + 2);
	assert_int_equal(find(f, 1, 3, DAY_NS), -ENOENT);
}

static void packed_record__loses_only_its_repeated_puts(void **state)
{
	struct fixture *f = *state;
	int64_t lsn = put_calls(f, 1, 0, 0, 2);

	assert_int_equal(put_calls(f, 1, 0, 1, 3), -EALREADY);
	fail_over(f, PETAL_S(1));
	assert_int_equal(find(f, 1, 1, 1), lsn * 1000 + 1);
	assert_int_equal(find(f, 1, 3, 1), (lsn + 1) * 1000 + 2);
	work_off(f, 0, 4);
}

static void packed_record__loses_only_the_call_with_a_wrong_id(void **state)
{
	struct fixture *f = *state;

	f->known_ids = 8;
	plan(f);
	memcpy(ids, (uint64_t[]){ 5, 5, 6 }, 3 * sizeof(ids[0]));
	assert_int_equal(put_calls(f, 1, 0, 0, 3), -EEXIST);
	for (unsigned epoch = 0; epoch < 2; epoch++) {
		assert_true(find(f, 1, 0, 0) > 0 && find(f, 1, 2, 0) > 0);
		assert_int_equal(find(f, 1, 1, 0), -ENOENT);
		assert_int_equal(put_calls(f, 1, 0, 1, 1), -EEXIST);
		reboot(f, PETAL_S(1));
	}
	memset(ids, 0, sizeof(ids));
	assert_int_equal(*(const uint32_t *)take(f).bytes, 0);
	work_off(f, 2, 3);
}

static uint32_t progress(struct fixture *f, uint64_t input, uint32_t messages)
{
	struct petal_dedup_progress stored;

	assert_ok(petal_primary_input(
		f->p, 0, input,
		(struct petal_dedup_progress){ messages, messages * 3 },
		&stored));
	rest(f);
	assert_int_equal(stored.digest, stored.messages * 3);
	return stored.messages;
}

static void input__is_pushed_out_only_by_newer_inputs(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(progress(f, 1, 10), 0);
	fail_over(f, PETAL_S(1));
	assert_int_equal(progress(f, 1, 20), 10);
	assert_int_equal(progress(f, 1, 15), 20);
	run(f, HOUR_NS);
	for (uint32_t n = 0; n < 1000; n++) {
		assert_true(put_calls(f, n + 1, n, n, 1) > 0);
		work_off(f, n, n + 1);
	}
	reboot(f, DAY_NS);
	assert_int_equal(progress(f, 1, 0), 20);
	for (uint64_t input = 2; input < 1000; input++)
		progress(f, input, 7);
	reboot(f, 0);
	assert_int_equal(progress(f, 1, 0), 0);
	for (uint64_t input = 1000 - 128; input < 1000; input++)
		assert_int_equal(progress(f, input, 0), 7);
}

static void late_copy__is_refused_below_the_floor(void **state)
{
	struct fixture *f = *state;

	for (uint32_t n = 0; n < 2000; n++) {
		assert_true(put_calls(f, 1, n, n, 1) > 0);
		work_off(f, n, n + 1);
	}
	assert_int_equal(f->p->retention.dedup.table.count, 1);
	fail_over(f, PETAL_S(1));
	assert_int_equal(put_calls(f, 1, 0, 0, 1), -EALREADY);
	assert_none(f);
}

static void late_copy__never_follows_a_later_put(void **state)
{
	struct fixture *f = *state;

	assert_true(put_calls(f, 1, 0, 2, 1) > 0);
	assert_int_equal(put_calls(f, 1, 0, 1, 1), -EALREADY);
	assert_int_equal(put_calls(f, 1, 0, 0, 4), -EALREADY);
	fail_over(f, PETAL_S(1));
	assert_int_equal(find(f, 1, 1, 1), -ENOENT);
	work_off(f, 2, 4);
}

static void forward__is_entered_only_if_it_is_accepted(void **state)
{
	struct fixture *f = *state;
	struct petal_dedup_calls call = { .producer = 1, .puts = 1 };
	struct petal_message message;

	put_plain(f);
	message = take(f);
	assert_true(outcome(f, publish(f, call, 1, &message)) > 0);
	assert_int_equal(outcome(f, publish(f, call, 1, &message)), -EALREADY);
	call.number = 1;
	assert_int_equal(outcome(f, publish(f, call, 1, &message)), -ESTALE);
	call.more = 5;
	assert_int_equal(outcome(f, publish(f, call, 2, NULL)), -EINVAL);
	assert_int_equal(find(f, 1, 1, 1), -ENOENT);
	work_off(f, 0, 1);
}

#define PRODUCERS 10000u
#define PAUSE_NS PETAL_MS(50)

/* Returns how many of the producers a later primary knows. The others must be unknown. */
static unsigned count_known(struct fixture *f)
{
	unsigned known = 0;

	for (uint64_t n = 0; n < PRODUCERS; n++) {
		assert_true(put_calls(f, n, 0, 0, 1) > 0);
		work_off(f, 0, 1);
		run(f, PAUSE_NS);
		if (n % 997 == 0)
			plan(f);
	}
	reboot(f, 0);
	for (uint64_t n = 0; n < PRODUCERS; n++) {
		int64_t found = find(f, n, 0, (PRODUCERS - n) * PAUSE_NS);

		assert_true(found > 0 || (found == -ENODATA && known == 0));
		known += found > 0;
	}
	assert_int_equal(find(f, PRODUCERS, 0, PETAL_S(1)), -ENOENT);
	assert_true(f->p->accepted.pos - f->p->trim_pos <
		    f->p->log->geometry.data_bytes / 15);
	return known;
}

static void default_ring__knows_ten_thousand_producers(void **state)
{
	struct fixture *f = *state;

	f->data_bytes = 16u << 20;
	assert_int_equal(count_known(f), PRODUCERS);
}

static void small_ring__never_takes_a_forgotten_call_for_new(void **state)
{
	assert_in_range(count_known(*state), 256, 512);
}

static void burst__does_not_push_an_idle_producer_out(void **state)
{
	struct fixture *f = *state;

	assert_true(put_calls(f, 1, 0, 0, 1) > 0);
	work_off(f, 0, 1);
	for (uint32_t n = 0; n < 1000; n++) {
		assert_true(put_calls(f, 2, 0, n, 1) > 0);
		work_off(f, n, n + 1);
	}
	fail_over(f, PETAL_S(1));
	assert_true(find(f, 1, 0, DAY_NS) > 0);
	assert_int_equal(find(f, 1, 1, DAY_NS), -ENOENT);
	assert_int_equal(find(f, 2, 0, DAY_NS), -ENODATA);
}

static void smallest_ring__knows_256_unanswered_calls(void **state)
{
	struct fixture *f = *state;

	f->data_bytes = PETAL_LOG_DATA_BYTES_MIN;
	plan(f);
	for (uint32_t n = 0; n < 256; n++) {
		assert_true(put_calls(f, 1, 0, n, 1) > 0);
		work_off(f, n, n + 1);
	}
	reboot(f, 0);
	for (uint32_t n = 0; n < 256; n++)
		assert_true(find(f, 1, n, PETAL_S(2)) > 0);
}

/* The reserve opens again when the members have caught up, so nothing has to be forgotten. */
static void consumers_reserve__only_delays_a_snapshot(void **state)
{
	struct fixture *f = *state;
	struct petal_shelves *shelves = f->p->retention.shelves;
	const struct shelves_reserve reserve = shelves->reserve;
	const bool was_active = shelves->is_active;

	for (uint32_t n = 0; n < 8; n++) {
		assert_true(put_calls(f, 1, 0, n, 1) > 0);
		work_off(f, n, n + 1);
	}
	/* A shrink makes the snapshot due, and the reserve leaves no room for it. */
	f->p->retention.shrink.bytes = 16;
	shelves->is_active = shelves->reserve.is_open = true;
	shelves->reserve.owed = f->p->log->geometry.data_bytes;
	assert_false(primary_carry_dedup(f->p));
	assert_true(find(f, 1, 0, DAY_NS) > 0);

	shelves->reserve = reserve;
	shelves->is_active = was_active;
	assert_true(primary_carry_dedup(f->p));
	assert_true(find(f, 1, 0, DAY_NS) > 0);
	f->p->retention.shrink.bytes = 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(finished_put__is_known_in_each_kind_of_epoch),
		TEST(packed_record__loses_only_its_repeated_puts),
		TEST(packed_record__loses_only_the_call_with_a_wrong_id),
		TEST(input__is_pushed_out_only_by_newer_inputs),
		TEST(late_copy__is_refused_below_the_floor),
		TEST(late_copy__never_follows_a_later_put),
		TEST(forward__is_entered_only_if_it_is_accepted),
		TEST(default_ring__knows_ten_thousand_producers),
		TEST(small_ring__never_takes_a_forgotten_call_for_new),
		TEST(burst__does_not_push_an_idle_producer_out),
		TEST(smallest_ring__knows_256_unanswered_calls),
		TEST(consumers_reserve__only_delays_a_snapshot),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
