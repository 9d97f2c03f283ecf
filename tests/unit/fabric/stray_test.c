/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests of a primary beside a process that went mad, and writes over a word of a lease table.
 * All slots are under lease, and more messages wait for one. Each step has to end, because
 * other rings share the thread.
 */
#include "actors/queue/private.h"
#include "shm/clock.h"
#include "tests/check.h"
#include "tests/unit/fabric/duo.h"

#define SLOTS 8u
#define STEPS 10u

static void open_full(struct duo *d)
{
	struct trio_options options = duo_options(PETAL_S(100));
	struct petal_message message;

	options.slots = SLOTS;
	duo_open(d, &options);
	duo_link(d);
	for (unsigned i = 0; i < 2 * SLOTS; i++)
		duo_put(d, i, 1);
	trio_rest(&d->t);
	for (unsigned i = 0; i < SLOTS; i++)
		assert_ok(trio_take(&d->worker, DUO_WORK, &message));
}

/* The word changes by @change; returns whether the ring is halted. */
static bool halts(size_t offset, uint64_t change)
{
	struct duo *d = calloc(1, sizeof(*d));
	uint8_t *table;
	bool halted;

	open_full(d);
	table = (uint8_t *)d->t.log.queues[DUO_WORK - 1].shared;
	petal_add((struct petal_u64 *)(void *)(table + offset), change,
		  PETAL_RELAXED);
	for (unsigned i = 0; i < STEPS; i++) {
		d->t.now_ns += PETAL_S(1);
		petal_primary_step(&d->t.primary, d->t.now_ns);
	}
	halted = d->t.primary.halted;
	duo_close(d);
	free(d);
	return halted;
}

static void settled__too_many_halt_the_ring(void **state)
{
	(void)state;
	assert_false(halts(offsetof(struct petal_queue_shared, settled), 0));
	assert_true(halts(offsetof(struct petal_queue_shared, settled), 1));
}

static void word__any_that_changes_stops_no_step(void **state)
{
	const uint64_t changes[] = { 1, UINT64_MAX, SLOTS, UINT64_C(1) << 40 };
	const size_t from = offsetof(struct petal_queue_shared, end);
	const size_t to = offsetof(struct petal_queue_shared, slots) +
			  SLOTS * sizeof(struct petal_queue_slot);

	(void)state;
	for (size_t at = from; at < to; at += sizeof(uint64_t)) {
		for (unsigned i = 0; i < 4; i++)
			halts(at, changes[i]);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(settled__too_many_halt_the_ring),
		cmocka_unit_test(word__any_that_changes_stops_no_step),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
