/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What actors/queue.h promises when another process acts between two instructions of
 * the keeper, or of a taker: what no test of whole calls comes to.
 */
#include "tests/check.h"

#define PETAL_ATOMIC_HOOKS "tests/unit/step.h"
#include "actors/queue/marks.c"
#include "actors/queue/queue.c"
#include "actors/queue/takeover.h"

enum { SLOTS = 8, DEAD = 1, HEIR = 2 };
enum { LEASE_NS = 1000000, LATER_NS = 2 * LEASE_NS };

static _Alignas(64) uint8_t memory[4096];
static struct petal_queue queue;
static bool has_inherited;

static unsigned take_all(uint32_t owner)
{
	struct petal_queue_lease lease;
	struct petal_queue_item item;
	uint32_t redelivered;
	unsigned count = 0;

	while (petal_queue_take(&queue, owner, 0, &item, &lease,
				&redelivered) == 0)
		count++;
	return count;
}

/* The first moment at which it can be the owner. */
static void inherit(struct step step)
{
	(void)step;
	if (has_inherited || petal_queue_own(&queue, HEIR) != 0)
		return;
	has_inherited = true;
	assert_int_equal(take_all(HEIR), SLOTS);
}

static void open_empty(void)
{
	const struct petal_queue_geometry geometry = {
		.name = "work",
		.id = 1,
		.slot_count = SLOTS,
		.lease_ns = LEASE_NS,
	};

	memset(memory, 0, sizeof(memory));
	assert_true(petal_queue_bytes(SLOTS) <= sizeof(memory));
	assert_ok(petal_queue_format(memory, &geometry));
	assert_ok(petal_queue_attach(memory, sizeof(memory), &queue));
}

static void open_with(const struct petal_queue_terms *terms)
{
	open_empty();
	for (uint64_t lsn = 1; lsn <= SLOTS; lsn++)
		assert_true(petal_queue_put(
				    &queue,
				    &(struct petal_queue_item){ .lsn = lsn },
				    terms) >= 0);
}

static void open_full(void)
{
	open_with(NULL);
}

static void own__heir_finds_all_that_the_dead_held(void **state)
{
	(void)state;
	open_full();
	assert_ok(petal_queue_own(&queue, DEAD));
	assert_int_equal(take_all(DEAD), SLOTS);
	step_before = inherit;
	assert_int_equal(petal_queue_reclaim(&queue, DEAD), SLOTS);
	step_before = NULL;
	assert_true(has_inherited);
}

/* The oldest message is done and forgotten, and another one comes in its slot. */
static void go_on(struct step step)
{
	struct petal_queue_lease lease;
	struct petal_queue_item item = { .lsn = 1 };
	uint32_t redelivered;

	(void)step;
	assert_ok(
		petal_queue_take(&queue, HEIR, 0, &item, &lease, &redelivered));
	assert_ok(petal_queue_settle(&queue, &lease, 0));
	petal_queue_collect(&queue, 0);
	assert_ok(petal_queue_put(&queue, &item, NULL));
}

static void counts__each_message_is_counted_once_while_they_go_on(void **state)
{
	struct petal_queue_counts counts;

	(void)state;
	open_full();
	step_before = go_on;
	petal_queue_counts(&queue, &counts);
	step_before = NULL;
	assert_int_equal(counts.enqueued, counts.ready + counts.leased +
						  counts.delayed +
						  counts.behind + counts.done);
}

static const struct petal_queue_terms later = { .due_ns = 1000 };
static unsigned steps, due_at;

static void count_steps(struct step step)
{
	uint64_t next_ns;

	(void)step;
	if (++steps == due_at)
		petal_queue_expire(&queue, 2000, &next_ns);
}

/* All of them are for later; and become due before that step, or not at all. */
static unsigned steps_of_take(unsigned step)
{
	unsigned count;

	steps = 0;
	due_at = step;
	step_before = count_steps;
	count = take_all(HEIR);
	step_before = NULL;
	return count;
}

static void take__looks_once_at_what_nobody_can_have(void **state)
{
	unsigned first;

	(void)state;
	open_with(&later);
	assert_int_equal(steps_of_take(0), 0);
	first = steps;
	assert_int_equal(steps_of_take(0), 0);
	assert_true(steps + SLOTS <= first);
}

static void take__finds_what_became_due_while_it_looked(void **state)
{
	unsigned all, count;

	(void)state;
	open_with(&later);
	steps_of_take(0);
	all = steps;
	for (unsigned step = 1; step <= all; step++) {
		open_with(&later);
		count = steps_of_take(step);
		assert_int_equal(count + take_all(HEIR), SLOTS);
	}
}

static void put(uint64_t lsn)
{
	assert_ok(petal_queue_put(
		&queue, &(struct petal_queue_item){ .lsn = lsn }, NULL));
}

static struct petal_queue_lease take(uint32_t owner, uint64_t now_ns)
{
	struct petal_queue_lease lease = { 0 };
	struct petal_queue_item item;
	uint32_t redelivered;

	assert_ok(petal_queue_take(&queue, owner, now_ns, &item, &lease,
				   &redelivered));
	return lease;
}

static unsigned steps_left;

/*
 * A taker is stopped for so long that another message lies in its slot, and was put off by
 * somebody else.
 */
static void use_again(struct step step)
{
	struct petal_queue_lease lease;
	uint64_t next_ns;

	(void)step;
	if (steps_left == 0 || --steps_left > 0)
		return;
	for (uint64_t lsn = 2; lsn <= 1 + SLOTS; lsn++) {
		petal_queue_expire(&queue, LATER_NS, &next_ns);
		lease = take(HEIR, LATER_NS);
		assert_ok(petal_queue_settle(&queue, &lease, 0));
		petal_queue_collect(&queue, 0);
		put(lsn);
	}
	lease = take(HEIR, LATER_NS);
	assert_ok(petal_queue_delay(&queue, &lease, LATER_NS, -EAGAIN));
}

static void delay__who_was_stopped_marks_no_other_message(void **state)
{
	struct petal_queue_lease lease;
	struct petal_ends ends;
	uint64_t next_ns;

	(void)state;
	for (unsigned step = 1; steps_left == 0; step++) {
		open_empty();
		put(1);
		lease = take(DEAD, 0);
		steps_left = step;
		step_before = use_again;
		petal_queue_delay(&queue, &lease, LEASE_NS / 2, -EIO);
		step_before = NULL;
		if (steps_left > 0)
			continue;
		petal_queue_expire(&queue, 2 * LATER_NS, &next_ns);
		lease = take(HEIR, 2 * LATER_NS);
		assert_int_equal(lease.ordinal, SLOTS);
		ends = petal_queue_ends(&queue, lease.ordinal);
		assert_int_equal(ends.returned, 1);
		assert_int_equal(ends.last[0].reason, -EAGAIN);
		assert_int_equal(ends.late + ends.last[1].kind, 0);
	}
}

static uint64_t heirs_next;

static void take_in_order(void)
{
	assert_int_equal(take(HEIR, 0).ordinal, heirs_next++);
}

static void succeed(struct step step)
{
	(void)step;
	if (steps_left == 0 || --steps_left > 0)
		return;
	assert_ok(
		petal_queue_occupy(&queue, HEIR, 2 * PETAL_QUEUE_TERM_MIN_NS));
	take_in_order();
}

/* The old owner wakes inside its take, and is stopped again before it can return the message. */
static void evict__heir_keeps_the_order_beside_a_late_take(void **state)
{
	struct petal_queue_lease lease;
	struct petal_queue_item item;
	uint32_t redelivered;

	(void)state;
	for (unsigned step = 1; steps_left == 0; step++) {
		open_full();
		assert_ok(petal_queue_occupy(&queue, DEAD, 0));
		heirs_next = 0;
		steps_left = step;
		step_before = succeed;
		petal_queue_take(&queue, DEAD, 0, &item, &lease, &redelivered);
		step_before = NULL;
		while (steps_left == 0 && heirs_next < SLOTS)
			take_in_order();
	}
	steps_left = 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(own__heir_finds_all_that_the_dead_held),
		cmocka_unit_test(
			evict__heir_keeps_the_order_beside_a_late_take),
		cmocka_unit_test(
			counts__each_message_is_counted_once_while_they_go_on),
		cmocka_unit_test(take__looks_once_at_what_nobody_can_have),
		cmocka_unit_test(take__finds_what_became_due_while_it_looked),
		cmocka_unit_test(delay__who_was_stopped_marks_no_other_message),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
