/* SPDX-License-Identifier: Apache-2.0 */
/* Batches of a key: actors/queue/batch.h. PETAL_TEST_HARDER makes the random test longer. */
#include "tests/unit/actors/queue.h"

#include "actors/queue/batch.h"
#include "actors/queue/lasting.h"

static void put_keyed(struct fixture *f, uint64_t lsn,
		      struct petal_queue_terms terms)
{
	struct petal_queue_item item = item_of(lsn);

	assert_true(petal_queue_put(&f->queue, &item, &terms) >= 0);
}

/* Returns the lsn of the next message; 0: there is none. */
static uint64_t follow(struct fixture *f, struct petal_queue_lease *older,
		       uint64_t now_ns)
{
	struct petal_queue_item item = { 0 };
	uint32_t redelivered;

	petal_queue_follow(&f->queue, older, now_ns, &item, older + 1,
			   &redelivered);
	return item.lsn;
}

static void finish(struct fixture *f, const struct petal_queue_lease *lease)
{
	assert_ok(petal_queue_settle(&f->queue, lease, 1));
	assert_true(petal_queue_finish(&f->queue, lease));
}

static void follow__stops_at_a_delayed_or_expired_message(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease leases[3];

	put_keyed(f, 1, (struct petal_queue_terms){ .key = 7 });
	put_keyed(f, 2,
		  (struct petal_queue_terms){ .key = 7, .due_ns = LATER_NS });
	put_keyed(f, 3,
		  (struct petal_queue_terms){ .key = 7, .lapse_ns = LATER_NS });
	leases[0] = take(f, 1, 1);
	assert_int_equal(follow(f, &leases[0], LATER_NS - 1), 0);
	assert_int_equal(follow(f, &leases[0], LATER_NS), 2);
	assert_int_equal(follow(f, &leases[1], LATER_NS), 0);
}

static void follow__gives_nothing_after_the_older_lease(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease leases[2];

	put_keyed(f, 1, (struct petal_queue_terms){ .key = 7 });
	put_keyed(f, 2, (struct petal_queue_terms){ .key = 7 });
	leases[0] = take(f, 1, 1);
	expire(f, LATER_NS);
	assert_int_equal(follow(f, &leases[0], LATER_NS), 0);
	take(f, 2, 1);
}

/* Each lease ends in a random way and order. Only the oldest message that is left may be ready. */
static void batch__returns_in_the_order_of_its_key(void **state)
{
	struct fixture *f = *state;
	uint64_t random = 5, lsns[SLOTS], next_lsn = 1;
	unsigned count = 0;

	for (uint64_t n = petal_test_rounds(2000); n > 0; n--) {
		struct petal_queue_lease leases[SLOTS];
		unsigned order[SLOTS], held, kept = 0;
		bool has_ended[SLOTS] = { false };

		petal_queue_collect(&f->queue, 1);
		while (petal_queue_used(&f->queue) < SLOTS) {
			put_keyed(f, next_lsn,
				  (struct petal_queue_terms){ .key = 7 });
			lsns[count++] = next_lsn++;
		}
		held = 1 + (unsigned)(petal_test_random(&random) % count);
		leases[0] = take(f, 1, lsns[0]);
		for (unsigned i = 0; i < held; i++) {
			unsigned at = (unsigned)(petal_test_random(&random) %
						 (i + 1));

			if (i > 0)
				assert_int_equal(follow(f, &leases[i - 1], 0),
						 lsns[i]);
			order[i] = i;
			order[i] = order[at];
			order[at] = i;
		}
		for (unsigned i = 0; i < held; i++) {
			const struct petal_queue_lease *lease =
				&leases[order[i]];
			unsigned oldest = 0;

			switch (petal_test_random(&random) % 3) {
			case 0:
				finish(f, lease);
				lsns[order[i]] = 0;
				break;
			case 1:
				assert_ok(
					petal_queue_release(&f->queue, lease));
				break;
			default:
				assert_ok(petal_queue_extend(&f->queue, lease,
							     2 * GRAIN_NS));
			}
			expire(f, 2 * GRAIN_NS);
			has_ended[order[i]] = true;
			while (oldest < count && lsns[oldest] == 0)
				oldest++;
			assert_int_equal(counts_of(f).ready,
					 oldest < count && (oldest >= held ||
							    has_ended[oldest]));
		}
		for (unsigned i = 0; i < count; i++)
			if (lsns[i] != 0)
				lsns[kept++] = lsns[i];
		count = kept;
		assert_int_equal(counts_of(f).ready, count > 0);
	}
}

static void put_tried__keeps_a_later_lease_of_the_key(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_terms terms = { .key = 7,
					   .due_ns = PETAL_QUEUE_RETURNING_NS };
	struct petal_queue_history history = { .deliveries = 1 };
	struct petal_queue_item item = item_of(1);
	struct petal_queue_lease leases[2];

	petal_queue_allow_lasting(&f->queue);
	assert_outcome(
		petal_queue_put_tried(&f->queue, &item, &terms, &history), 1);
	item = item_of(2);
	terms.due_ns = LATER_NS;
	history.holder = petal_queue_holder(&f->queue, 1, 1, true);
	assert_outcome(
		petal_queue_put_tried(&f->queue, &item, &terms, &history), 1);
	expire(f, LATER_NS - GRAIN_NS);
	assert_int_equal(counts_of(f).leased, 1);
	leases[0] = take(f, 2, 1);
	assert_int_equal(follow(f, &leases[0], 0), 0);
	finish(f, &leases[0]);
	assert_none(f, 2);
	expire(f, LATER_NS);
	take(f, 2, 2);
}

static void settle__accepts_a_lease_whose_holder_is_absent(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_lease leases[2];

	petal_queue_allow_lasting(&f->queue);
	for (uint64_t lsn = 1; lsn <= 2; lsn++) {
		put_keyed(f, lsn, (struct petal_queue_terms){ .key = lsn });
		leases[lsn - 1] = take(
			f, petal_queue_holder(&f->queue, 1, 1, false), lsn);
		assert_true(
			petal_queue_orphan(&f->queue, &leases[lsn - 1], false));
	}
	finish(f, &leases[0]);
	assert_int_equal(petal_queue_settle(&f->queue, &leases[0], 1), -ESTALE);
	expire(f, LATER_NS);
	take(f, 2, 2);
	assert_int_equal(petal_queue_settle(&f->queue, &leases[1], 1), -ESTALE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		with_queue(follow__stops_at_a_delayed_or_expired_message),
		with_queue(follow__gives_nothing_after_the_older_lease),
		with_queue(batch__returns_in_the_order_of_its_key),
		with_queue(put_tried__keeps_a_later_lease_of_the_key),
		with_queue(settle__accepts_a_lease_whose_holder_is_absent),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
