/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Readers of rings/bcast.h with an area of their own: what they missed comes from
 * there, in order; what they hold stays, there and in the ring; and an area whose
 * words lie moves nobody outside of it.
 */
#include "tests/unit/rings/bcast.h"

static void spill__records_come_in_order_from_area_and_ring(void **state)
{
	struct petal_bcast_reader slow;
	struct petal_bcast_counts counts;
	struct fixture f;
	uint64_t read = 0;

	(void)state;
	for (uint64_t start = 0; start < DATA; start += 112) {
		uint64_t seed = start;

		fixture_init(&f, DATA, start);
		slow = join(&f, PETAL_BCAST_SPILL);
		read = 0;
		for (unsigned round = 0; round < 200; round++) {
			unsigned steps = petal_test_random(&seed) % 20;

			while (steps--)
				if (push(&f, length_of(f.next, 200)))
					break;
			steps = petal_test_random(&seed) % 20;
			while (steps-- && read < f.next)
				expect(&slow, read++);
		}
		while (read < f.next)
			expect(&slow, read++);
		expect_outcome(&slow, PETAL_RING_EMPTY);
		assert_int_equal(petal_bcast_lost(&slow), 0);
		assert_ok(petal_bcast_counts(f.memory, f.bytes, &counts));
		assert_true(counts.spilled > 0);
		fixture_fini(&f);
	}
}

static void spill__a_full_area_follows_the_second_policy(void **state)
{
	struct petal_bcast_options options = { .policy = PETAL_BCAST_SPILL };
	struct petal_bcast_reader slow;
	struct petal_bcast_view view;
	struct fixture f;
	unsigned count;
	uint64_t read = 0;

	(void)state;
	fixture_init(&f, DATA, 0);
	options.full = PETAL_BCAST_BLOCK;
	assert_ok(petal_bcast_join(f.memory, f.bytes, &options, &slow));
	count = push_until_full(&f, 64);
	/* More than the ring holds, and less than ring and area together. */
	assert_true(count * 80 > DATA && count * 80 < 2 * DATA);
	for (unsigned i = 0; i < count; i++)
		expect(&slow, i);
	expect_outcome(&slow, PETAL_RING_EMPTY);
	assert_int_equal(petal_bcast_lost(&slow), 0);
	petal_bcast_leave(&slow);

	options.full = PETAL_BCAST_DROP_OLDEST;
	read = f.next;
	assert_ok(petal_bcast_join(f.memory, f.bytes, &options, &slow));
	push_many(&f, 500, 64);
	for (; read < f.next; read++) {
		uint64_t lost = petal_bcast_lost(&slow);
		int outcome = petal_bcast_peek(&slow, &view);

		while (outcome == PETAL_RING_LAPPED || outcome == -EAGAIN) {
			read += petal_bcast_lost(&slow) - lost;
			lost = petal_bcast_lost(&slow);
			outcome = petal_bcast_peek(&slow, &view);
		}
		assert_outcome(outcome, 0);
		assert_true(is_right(&view, read));
		petal_bcast_release(&slow, &view);
	}
	assert_true(petal_bcast_lost(&slow) > 300);
	petal_bcast_leave(&slow);

	options.full = PETAL_BCAST_EVICT;
	assert_ok(petal_bcast_join(f.memory, f.bytes, &options, &slow));
	push_many(&f, 500, 64);
	expect_outcome(&slow, -ESTALE);
	fixture_fini(&f);
}

static void hold__keeps_its_bytes_while_the_reader_goes_on(void **state)
{
	struct petal_bcast_reader reader, friend;
	uint32_t holds[PETAL_BCAST_HOLDS_MAX], more;
	struct petal_bcast_view view, kept = { 0 };
	struct petal_bcast_ref ref;
	struct fixture f;

	(void)state;
	fixture_init(&f, 2 * DATA, 0);
	reader = join(&f, PETAL_BCAST_BLOCK);
	friend = join(&f, PETAL_BCAST_DROP_OLDEST);
	push_many(&f, PETAL_BCAST_HOLDS_MAX + 1, 64);
	for (unsigned i = 0; i < PETAL_BCAST_HOLDS_MAX; i++) {
		assert_ok(petal_bcast_peek(&reader, &view));
		assert_true(is_right(&view, i));
		if (i == 0)
			kept = view;
		assert_ok(petal_bcast_hold(&reader, &view, &holds[i]));
	}
	assert_ok(petal_bcast_peek(&reader, &view));
	assert_outcome(petal_bcast_hold(&reader, &view, &more), -ENOBUFS);
	petal_bcast_release(&reader, &view);

	push_until_full(&f, 64);
	ref = (struct petal_bcast_ref){ kept.pos, kept.ordinal };
	assert_ok(petal_bcast_resolve(&friend, &ref, &view));
	assert_true(is_right(&view, 0));
	for (unsigned i = 1; i < PETAL_BCAST_HOLDS_MAX; i++)
		petal_bcast_drop(&reader, holds[i]);
	for (uint64_t n = PETAL_BCAST_HOLDS_MAX + 1; n < f.next; n++)
		expect(&reader, n);
	expect_outcome(&reader, PETAL_RING_EMPTY);
	/* Only the first hold is left, and that alone stops the publisher. */
	assert_outcome(push(&f, 64), -EAGAIN);
	assert_true(is_right(&kept, 0));
	petal_bcast_drop(&reader, holds[0]);
	expect_outcome(&reader, PETAL_RING_EMPTY);
	push_many(&f, 1, 64);
	for (unsigned i = 0; i < 200; i++) {
		expect(&reader, f.next - 1);
		assert_ok(push(&f, 64));
	}
	assert_outcome(petal_bcast_resolve(&friend, &ref, &view),
		       PETAL_RING_LAPPED);
	fixture_fini(&f);
}

static struct petal_bcast_reader join_spilling(struct fixture *f,
					       enum petal_bcast_policy full)
{
	const struct petal_bcast_options options = {
		.policy = PETAL_BCAST_SPILL,
		.full = full,
	};
	struct petal_bcast_reader reader;

	assert_ok(petal_bcast_join(f->memory, f->bytes, &options, &reader));
	return reader;
}

/* Holds the next record, which must have been spilled. */
static struct petal_bcast_view hold_spilled(struct petal_bcast_reader *reader,
					    uint64_t number, uint32_t *ret_hold)
{
	struct petal_bcast_view view;

	assert_ok(petal_bcast_peek(reader, &view));
	assert_true(view.spilled && is_right(&view, number));
	assert_ok(petal_bcast_hold(reader, &view, ret_hold));
	return view;
}

/* Where the publisher may believe that copies are still needed. */
static uint64_t spill_needed_from(const struct petal_bcast_reader *reader)
{
	uint64_t tail = reader->map.seats[reader->seat].spill_tail.bits;

	return petal_bcast_place_pos(reader->cursor->spill.bits, reader->word,
				     0, tail);
}

static void hold__a_spilled_record_stays_until_it_is_dropped(void **state)
{
	struct petal_bcast_reader reader;
	struct petal_bcast_view kept;
	struct fixture f;
	uint64_t read = 1;
	uint32_t hold;

	(void)state;
	fixture_init(&f, DATA, 0);
	reader = join_spilling(&f, PETAL_BCAST_BLOCK);
	push_until_full(&f, 64);
	kept = hold_spilled(&reader, 0, &hold);
	/* All others are read, and yet the area fills up behind the hold. */
	for (unsigned round = 0; round < 50; round++) {
		while (read < f.next)
			expect(&reader, read++);
		expect_outcome(&reader, PETAL_RING_EMPTY);
		push_until_full(&f, 64);
		assert_true(is_right(&kept, 0));
		assert_true(petal_bcast_check(&reader, &kept));
	}
	while (read < f.next)
		expect(&reader, read++);
	petal_bcast_drop(&reader, hold);
	/* The copies, and then the ring, are at its disposal again. */
	assert_true(push_until_full(&f, 64) * 80 > DATA);
	while (read < f.next)
		expect(&reader, read++);
	expect_outcome(&reader, PETAL_RING_EMPTY);
	assert_int_equal(petal_bcast_lost(&reader), 0);
	fixture_fini(&f);
}

static void hold__spilled_ones_are_dropped_in_any_order(void **state)
{
	/* In the order of the copies, and what is needed after each drop. */
	static const unsigned orders[][3] = {
		{ 0, 1, 2 }, { 0, 2, 1 }, { 1, 0, 2 },
		{ 1, 2, 0 }, { 2, 0, 1 }, { 2, 1, 0 },
	};
	struct fixture f;

	(void)state;
	for (size_t i = 0; i < sizeof(orders) / sizeof(orders[0]); i++) {
		struct petal_bcast_reader reader;
		struct petal_bcast_view views[3];
		uint32_t holds[3];
		uint64_t from[4];
		unsigned dropped = 0;

		fixture_init(&f, DATA, 0);
		reader = join_spilling(&f, PETAL_BCAST_BLOCK);
		push_until_full(&f, 64);
		for (unsigned k = 0; k < 3; k++) {
			expect(&reader, 2 * k);
			from[k] = reader.spill_pos;
			views[k] = hold_spilled(&reader, 2 * k + 1, &holds[k]);
		}
		from[3] = reader.spill_pos;
		for (unsigned k = 0; k < 3; k++) {
			unsigned oldest = 0;

			while (dropped >> oldest & 1)
				oldest++;
			assert_int_equal(spill_needed_from(&reader),
					 from[oldest]);
			petal_bcast_drop(&reader, holds[orders[i][k]]);
			dropped |= 1u << orders[i][k];
			for (unsigned n = 0; n < 3; n++)
				if (!(dropped >> n & 1))
					assert_true(
						is_right(&views[n], 2 * n + 1));
		}
		assert_int_equal(spill_needed_from(&reader), from[3]);
		fixture_fini(&f);
	}
}

static void hold__a_full_area_follows_the_second_policy(void **state)
{
	struct petal_bcast_reader reader, young;
	struct petal_bcast_view kept, view;
	struct fixture f;
	unsigned count;
	uint32_t hold;
	int outcome;

	(void)state;
	fixture_init(&f, DATA, 0);
	reader = join_spilling(&f, PETAL_BCAST_DROP_OLDEST);
	push_many(&f, 60, 64);
	kept = hold_spilled(&reader, 0, &hold);
	push_many(&f, 500, 64);
	/* It loses others, and not the one that it holds. */
	while ((outcome = petal_bcast_peek(&reader, &view)) == 0)
		petal_bcast_release(&reader, &view);
	assert_outcome(outcome, PETAL_RING_LAPPED);
	assert_true(petal_bcast_lost(&reader) > 300);
	assert_true(is_right(&kept, 0) && petal_bcast_check(&reader, &kept));
	petal_bcast_drop(&reader, hold);
	petal_bcast_leave(&reader);

	reader = join_spilling(&f, PETAL_BCAST_EVICT);
	push_many(&f, 60, 64);
	kept = hold_spilled(&reader, 560, &hold);
	push_many(&f, 500, 64);
	assert_false(petal_bcast_check(&reader, &kept));
	expect_outcome(&reader, -ESTALE);
	/* Who sits there now does not feel a late drop. */
	young = join_spilling(&f, PETAL_BCAST_BLOCK);
	count = push_until_full(&f, 64);
	petal_bcast_drop(&reader, hold);
	petal_bcast_leave(&reader);
	assert_outcome(push(&f, 64), -EAGAIN);
	for (uint64_t n = f.next - count; n < f.next; n++)
		expect(&young, n);
	fixture_fini(&f);
}

static void resolve__any_bytes_do_no_harm(void **state)
{
	struct petal_bcast_reader reader;
	struct petal_bcast_view view;
	struct petal_bcast_ref ref;
	struct fixture f;
	uint64_t seed = 1;

	(void)state;
	fixture_init(&f, DATA, 0);
	reader = join(&f, PETAL_BCAST_BLOCK);
	push_many(&f, 10, 64);
	for (unsigned i = 0; i < 100000; i++) {
		ref.pos = petal_test_random(&seed) >> i % 64;
		ref.ordinal = petal_test_random(&seed) >> i % 64;
		if (petal_bcast_resolve(&reader, &ref, &view) == 0)
			assert_true(is_right(&view, ref.ordinal));
	}
	fixture_fini(&f);
}

/* A tail of the area that nobody has reached must not let a copy leave it. */
static void spill__a_lying_tail_stays_inside_of_the_area(void **state)
{
	const struct petal_bcast_geometry geometry = {
		.data_bytes = 8192,
		.readers = 1,
		.spills = 1,
		.spill_bytes = 4096,
	};
	const struct petal_bcast_options options = {
		.policy = PETAL_BCAST_SPILL,
		.full = PETAL_BCAST_DROP_OLDEST,
	};
	static const uint8_t untouched[8192];
	uint64_t bytes = petal_bcast_bytes(&geometry);
	uint8_t *memory = shared_memory(bytes + sizeof(untouched));
	struct petal_bcast_reader liar;
	struct petal_bcast ring;
	struct petal_bcast_header *oldest;
	void *payload;

	(void)state;
	assert_ok(petal_bcast_format(memory, &geometry));
	assert_ok(petal_bcast_attach(memory, bytes, &ring));
	assert_ok(petal_bcast_join(memory, bytes, &options, &liar));
	for (unsigned i = 0; i < 30; i++) {
		if (petal_bcast_claim(&ring, 1000, 1, &payload) == 0)
			petal_bcast_publish(&ring);
		if (i != 8)
			continue;
		ring.map.seats[liar.seat].spill_tail.bits = -UINT64_C(8192);
		oldest = (void *)(ring.map.data +
				  (ring.known[liar.seat].spilled_pos & 8191));
		oldest->length.bits = 6000;
	}
	assert_memory_equal(memory + bytes, untouched, sizeof(untouched));
	munmap(memory, bytes + sizeof(untouched));
}

/* What the publisher believes only grows, and never beyond what there is. */
static void spill__lies_move_nothing_back_nor_ahead(void **state)
{
	const struct petal_bcast_options options = {
		.policy = PETAL_BCAST_SPILL,
		.full = PETAL_BCAST_DROP_OLDEST,
	};
	struct petal_bcast_reader liar, honest;
	const struct petal_bcast_known *known;
	const struct petal_u64 *spill_tail;
	struct petal_bcast_counts counts;
	struct fixture f;
	uint64_t seed = 7;

	(void)state;
	fixture_init(&f, DATA, UINT64_C(1) << 20);
	assert_ok(petal_bcast_join(f.memory, f.bytes, &options, &liar));
	honest = join(&f, PETAL_BCAST_BLOCK);
	push_many(&f, 1, 64);
	expect(&honest, f.next - 1);
	petal_bcast_lag(&f.ring);
	known = &f.ring.known[liar.seat];
	spill_tail = &f.ring.map.seats[liar.seat].spill_tail;
	for (unsigned i = 0; i < 20000; i++) {
		uint64_t lie = petal_test_random(&seed);
		uint64_t spill_lie = petal_test_random(&seed);
		uint64_t pos = known->pos;
		uint64_t spill_pos = known->spill_pos;

		if (lie % 2)
			lie = petal_bcast_place(
				liar.word, f.ring.tail + lie % 9999 - 5000);
		if (spill_lie % 2)
			spill_lie = petal_bcast_place(
				liar.word,
				spill_tail->bits + spill_lie % 9999 - 5000);
		liar.cursor->place.bits = lie;
		liar.cursor->spill.bits = spill_lie;
		assert_ok(push(&f, 64));
		expect(&honest, f.next - 1);
		petal_bcast_lag(&f.ring);
		assert_true((int64_t)(known->pos - pos) >= 0);
		assert_true((int64_t)(f.ring.tail - known->pos) >= 0);
		assert_true((int64_t)(known->spill_pos - spill_pos) >= 0);
		assert_true((int64_t)(spill_tail->bits - known->spill_pos) >=
			    0);
	}
	assert_ok(petal_bcast_counts(f.memory, f.bytes, &counts));
	assert_true(counts.spilled > 0);
	fixture_fini(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			spill__records_come_in_order_from_area_and_ring),
		cmocka_unit_test(spill__a_full_area_follows_the_second_policy),
		cmocka_unit_test(
			hold__keeps_its_bytes_while_the_reader_goes_on),
		cmocka_unit_test(
			hold__a_spilled_record_stays_until_it_is_dropped),
		cmocka_unit_test(hold__spilled_ones_are_dropped_in_any_order),
		cmocka_unit_test(hold__a_full_area_follows_the_second_policy),
		cmocka_unit_test(resolve__any_bytes_do_no_harm),
		cmocka_unit_test(spill__a_lying_tail_stays_inside_of_the_area),
		cmocka_unit_test(spill__lies_move_nothing_back_nor_ahead),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
