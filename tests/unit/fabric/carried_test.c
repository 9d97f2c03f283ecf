/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests of how a new primary gives out the messages that older ones have carried
 * (fabric/protocol/primary/compaction.h). The second queue has such messages, and nobody takes
 * them. One epoch after the other begins with what the last one retained.
 */
#include "fabric/protocol/replication/private.h"
#include "shm/clock.h"
#include "tests/check.h"
#include "tests/unit/fabric/duo.h"

#define WAITS 2u
#define MANY 100u
#define EPOCHS 3u
#define RING_BYTES (UINT64_C(2) << 20)

struct fixture {
	struct duo d;
	/* The epochs after the first. */
	struct petal_log logs[EPOCHS];
	struct petal_primary heirs[EPOCHS];
	unsigned count;
	uint32_t walk_records; /* of these; 0: as ever */
	uint64_t most;         /* messages that wait, given in one step */
};

static int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));
	struct trio_options options = duo_options(PETAL_S(100));

	options.data_bytes = RING_BYTES;
	duo_open(&f->d, &options);
	duo_link(&f->d);
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	for (unsigned i = 0; i < f->count; i++) {
		petal_primary_close(&f->heirs[i]);
		petal_log_close(&f->logs[i]);
	}
	duo_close(&f->d);
	free(f);
	return 0;
}

/* ---- the first epoch ---- */

static uint64_t used(const struct fixture *f)
{
	return f->d.t.primary.accepted.pos - f->d.t.primary.trim_pos;
}

/* A record that is done at once. */
static void pass(struct fixture *f)
{
	static const uint8_t bytes[4000];

	f->d.t.now_ns += PETAL_MS(10);
	assert_true(trio_put(&f->d.source, 0, bytes, sizeof(bytes)) > 0);
}

/* Others pass until all that waits was carried once more. */
static void carry_all(struct fixture *f)
{
	uint64_t trim_pos = f->d.t.primary.accepted.pos;

	while (f->d.t.primary.trim_pos < trim_pos) {
		pass(f);
		trio_rest(&f->d.t);
	}
}

/* The same, but the primary is alone after the first batch. */
static void carry_batch(struct fixture *f)
{
	struct petal_primary *p = &f->d.t.primary;
	uint64_t last_pos = p->retention.carry.end_pos;

	while (used(f) + 5000 < RING_BYTES / 4) {
		pass(f);
		trio_rest(&f->d.t);
	}
	while (p->retention.carry.end_pos == last_pos) {
		pass(f);
		trio_step(&f->d.t);
	}
	trio_step(&f->d.t);
	assert_true(p->accepted.pos >= p->retention.carry.end_pos);
}

/* One record puts them all, and each has its number. */
static void put_many(struct fixture *f, uint64_t key)
{
	struct petal_output outputs[MANY];
	uint8_t numbers[MANY];

	for (unsigned i = 0; i < MANY; i++) {
		numbers[i] = (uint8_t)i;
		outputs[i] = (struct petal_output){ .queue = WAITS,
						    .length = 1,
						    .bytes = &numbers[i],
						    .key = key };
	}
	assert_true(trio_forward(&f->d.source, NULL, 0, outputs, MANY) > 0);
	trio_rest(&f->d.t);
}

/* ---- the next ones ---- */

static int no_write(void *self, unsigned member, uint64_t pos, uint64_t length,
		    enum petal_primary_told told)
{
	(void)self;
	(void)member;
	(void)pos;
	(void)length;
	(void)told;
	return -EAGAIN;
}

static void no_order(void *self, unsigned member)
{
	(void)self;
	(void)member;
}

static int no_journal(void *self, const struct petal_record_cursor *from,
		      const struct petal_record_cursor *to, uint64_t trim_pos)
{
	(void)self;
	(void)from;
	(void)to;
	(void)trim_pos;
	return -EAGAIN;
}

static void no_signal(void *self, uint32_t owner)
{
	(void)self;
	(void)owner;
}

/* The other member has all that was accepted, until nothing more is to do. */
static void agree(struct fixture *f, struct petal_primary *p, uint64_t now_ns)
{
	const struct petal_queue *queue = &p->log->queues[WAITS - 1];
	struct petal_log_line line;
	uint64_t end;
	int more;

	do {
		line = (struct petal_log_line){ { p->accepted.pos,
						  p->accepted.pos,
						  PETAL_LOG_READS_NAMES } };
		petal_log_line_write(&p->log->acks[2], &line);
		assert_ok(petal_primary_acked(p, 2));
		end = petal_queue_end(queue);
		more = petal_primary_step(p, now_ns);
		assert_true(more >= 0);
		if (petal_queue_end(queue) - end > f->most)
			f->most = petal_queue_end(queue) - end;
	} while (more > 0 || line.words[0] < p->accepted.pos);
}

/* Its queues have so many slots; 0: as many as before. */
static struct petal_primary *succeed(struct fixture *f, uint32_t slots)
{
	static const struct petal_primary_port nobody = {
		.write = no_write,
		.order = no_order,
		.journal = no_journal,
		.admit = no_order,
		.signal = no_signal,
	};
	struct petal_primary *last = f->count == 0 ? &f->d.t.primary
						   : &f->heirs[f->count - 1];
	struct petal_log_geometry geometry = last->log->geometry;
	struct petal_log *log = &f->logs[f->count];
	struct petal_primary *p = &f->heirs[f->count++];
	struct petal_record_cursor start;
	struct petal_recovery left;
	bool exact;

	petal_primary_depose(last);
	assert_ok(petal_primary_leaves(last, &left));
	geometry.epoch++;
	geometry.start_pos = left.base.pos;
	for (unsigned i = 0; slots > 0 && i < geometry.queue_count; i++)
		geometry.queues[i].slot_count = slots;
	assert_ok(petal_log_open(&geometry, log));
	assert_ok(petal_recovery_copy(&left, log));
	assert_ok(petal_primary_open(p, log, 1, &nobody, &left));
	petal_primary_join(p, 2, &left.end, true, true, true, &start, &exact);
	if (f->walk_records > 0)
		p->queues.walk_records = f->walk_records;
	agree(f, p, 1);
	return p;
}

/* All messages are there, each once and in their order. */
static void assert_many(struct petal_primary *p)
{
	struct petal_queue *queue = &p->log->queues[WAITS - 1];
	struct petal_queue_found found;

	for (unsigned i = 0; i < MANY; i++) {
		assert_ok(petal_queue_next(queue, i, &found));
		assert_int_equal(*(petal_log_at(p->log, found.item.pos) +
				   found.item.offset),
				 i);
	}
	assert_int_equal(petal_queue_end(queue), MANY);
}

/* ---- tests ---- */

/* One step does not look at all that lies behind the copy. */
static void reminder__is_there_after_each_failover(void **state)
{
	struct fixture *f = *state;
	const struct petal_output later = { .queue = WAITS,
					    .length = 5,
					    .bytes = "later",
					    .after_ns = PETAL_S(100000) };
	struct petal_queue_found found;

	assert_true(trio_forward(&f->d.source, NULL, 0, &later, 1) > 0);
	trio_rest(&f->d.t);
	carry_all(f);
	for (unsigned i = 0; i < 3 * PETAL_PRIMARY_STEP_RECORDS; i++) {
		assert_true(trio_put(&f->d.source, 0, "", 0) > 0);
		if (i % 64 == 63)
			trio_rest(&f->d.t);
	}
	for (unsigned i = 0; i < EPOCHS; i++) {
		struct petal_primary *p = succeed(f, 0);

		assert_ok(petal_queue_next(&p->log->queues[WAITS - 1], 0,
					   &found));
		assert_true(found.item.pos >= p->trim_pos);
		assert_memory_equal(petal_log_at(p->log, found.item.pos) +
					    found.item.offset,
				    "later", 5);
	}
}

/* The oldest are the last in the log, and few messages have a slot. */
static void late_queue__has_all_after_each_failover(void **state)
{
	struct fixture *f = *state;

	put_many(f, 0);
	carry_all(f);
	carry_batch(f);
	succeed(f, 2);
	succeed(f, 2);
	assert_many(succeed(f, 256));
}

/* Between two steps the primary says that it lives, and answers. */
static void step__gives_so_many_copies_at_most(void **state)
{
	struct fixture *f = *state;

	put_many(f, 0);
	carry_all(f);
	f->walk_records = 8;
	assert_many(succeed(f, 256));
	assert_int_equal(f->most, 8);
}

/* They are counted, and go aside when others need the room. */
static void late_queue__does_not_stop_the_ring(void **state)
{
	struct fixture *f = *state;
	struct petal_primary *p;
	uint64_t since_pos;

	put_many(f, 0);
	carry_all(f);
	p = succeed(f, 2);
	assert_int_equal(petal_queue_undone(&p->log->queues[WAITS - 1]), 2);
	assert_int_equal(p->queues.waiting[WAITS - 1], MANY - 2);
	since_pos = p->accepted.pos;
	for (uint64_t n = 1; p->accepted.pos < since_pos + RING_BYTES / 2;
	     n++) {
		for (unsigned i = 0; i < 64; i++)
			assert_ok(primary_put(p, PETAL_RECORD_TYPE_PADDING));
		agree(f, p, n * PETAL_MS(10));
	}
	assert_true(p->trim_pos > since_pos);
	assert_int_equal(p->queues.waiting[WAITS - 1], 0);
	assert_many(succeed(f, 256));
}

/* The first ones of a record were carried, and the others were not. */
static void key__keeps_its_order_between_two_batches(void **state)
{
	struct fixture *f = *state;

	put_many(f, 7);
	carry_batch(f);
	assert_many(succeed(f, 0));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			reminder__is_there_after_each_failover, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			late_queue__has_all_after_each_failover, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			step__gives_so_many_copies_at_most, setup, teardown),
		cmocka_unit_test_setup_teardown(
			late_queue__does_not_stop_the_ring, setup, teardown),
		cmocka_unit_test_setup_teardown(
			key__keeps_its_order_between_two_batches, setup,
			teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
