/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Messages at random go aside and come out: each once, none before its time or before an
 * older one of its key, and the oldest first of those that are ready. The records that they need
 * are found, also after they were carried forward.
 */
#include "fabric/protocol/queues/deferred.h"

#include "tests/check.h"

#define CAPACITY 64u
#define KEYS 5u
#define MESSAGES 20000u

struct fixture {
	struct petal_aside aside;
	uint64_t random, now_ns, lsn;
	uint64_t due_ns[MESSAGES + 1], key[MESSAGES + 1];
	bool is_there[MESSAGES + 1];
	uint64_t last[KEYS]; /* the newest of a key that came out */
	/* Keys that have a message with a slot, and the place behind it. */
	bool has_slot[KEYS];
	int64_t behind[KEYS];
};

static void put(struct fixture *f)
{
	uint64_t dice = petal_test_random(&f->random);
	const struct petal_queue_item item = { .lsn = f->lsn + 1 };
	struct petal_queue_terms terms = {
		.key = dice % KEYS,
		.due_ns = dice >> 8 & 1 ? f->now_ns + (dice >> 16) % 50 : 0,
	};
	bool is_behind = f->has_slot[terms.key] &&
			 !petal_aside_has(&f->aside, terms.key);
	uint32_t place;

	if (petal_aside_put(&f->aside, &item, &terms, is_behind, &place) < 0) {
		assert_int_equal(f->aside.count, CAPACITY);
		return;
	}
	f->lsn++;
	f->due_ns[f->lsn] = terms.due_ns;
	f->key[f->lsn] = terms.key;
	f->is_there[f->lsn] = true;
	if (is_behind)
		f->behind[terms.key] = place;
}

static void take(struct fixture *f)
{
	const struct petal_queue_item *item;
	uint64_t lsn, key;
	uint32_t place, next;

	if (!petal_aside_first(&f->aside, f->now_ns, &place))
		return;
	item = &f->aside.messages[place].item;
	lsn = item->lsn;
	key = f->key[lsn];
	assert_true(petal_aside_has_name(&f->aside, lsn, 0));
	assert_true(f->is_there[lsn] && f->due_ns[lsn] <= f->now_ns);
	/* No older message without a key was ready. */
	for (uint64_t older = 1; older < lsn; older++)
		assert_false(f->is_there[older] && f->key[older] == 0 &&
			     f->due_ns[older] <= f->now_ns);
	f->is_there[lsn] = false;
	if (!petal_aside_take(&f->aside, &next))
		next = UINT32_MAX;
	assert_false(petal_aside_has_name(&f->aside, lsn, 0));
	if (key == 0)
		return;
	assert_false(f->has_slot[key]);
	assert_true(lsn > f->last[key]);
	f->last[key] = lsn;
	f->has_slot[key] = true;
	f->behind[key] = next == UINT32_MAX ? -1 : (int64_t)next;
}

static void finish(struct fixture *f, uint64_t key)
{
	if (!f->has_slot[key])
		return;
	f->has_slot[key] = false;
	if (f->behind[key] >= 0)
		petal_aside_let(&f->aside, (uint32_t)f->behind[key]);
	f->behind[key] = -1;
}

static void all__come_once_and_in_order(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	(void)state;
	f->random = 7;
	for (unsigned key = 0; key < KEYS; key++)
		f->behind[key] = -1;
	assert_ok(petal_aside_open(&f->aside, CAPACITY));
	while (f->lsn < MESSAGES || f->aside.count > 0) {
		uint64_t dice = petal_test_random(&f->random);

		f->now_ns += dice % 3;
		if (f->lsn < MESSAGES && dice >> 8 & 1)
			put(f);
		if (dice >> 9 & 1)
			take(f);
		finish(f, (dice >> 16) % KEYS);
	}
	assert_false(petal_aside_has_name(&f->aside, MESSAGES, UINT32_MAX));
	for (uint64_t lsn = 1; lsn <= MESSAGES; lsn++)
		assert_false(f->is_there[lsn]);
	petal_aside_close(&f->aside);
	free(f);
}

/*
 * As fabric/protocol/primary/compaction.h does: the oldest message is put again behind all others.
 */
static void carried__lies_behind_younger_ones(void **state)
{
	struct petal_aside aside;
	uint32_t place = 0;

	(void)state;
	assert_ok(petal_aside_open(&aside, CAPACITY));
	assert_int_equal(petal_aside_ready_pos(&aside), UINT64_MAX);
	for (uint64_t lsn = 1; lsn <= 3; lsn++) {
		const struct petal_queue_item item = { .lsn = lsn };

		assert_ok(petal_aside_put(&aside, &item, NULL, false, &place));
		petal_holds_put(&aside.holds, place, 100 * lsn, 10);
	}
	assert_int_equal(petal_aside_ready_pos(&aside), 100);
	assert_true(petal_aside_first(&aside, 0, &place));
	petal_holds_move(&aside.holds, place, 400);
	assert_int_equal(petal_aside_ready_pos(&aside), 200);
	petal_aside_close(&aside);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(all__come_once_and_in_order),
		cmocka_unit_test(carried__lies_behind_younger_ones),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
