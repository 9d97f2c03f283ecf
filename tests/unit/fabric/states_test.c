/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The index of states beside a model and beside a writer in another process, and the primary that
 * keeps the values, in virtual time. tests/sim/clients/states.c has the clients and the faults.
 */
#include "fabric/log/states.h"

#include <sys/wait.h>
#include <unistd.h>

#include "fabric/log/early.h"
#include "fabric/protocol/queues/private.h"
#include "fabric/log/backpressure.h"
#include "actors/durable/claim.h"
#include "tests/unit/fabric/heirs.h"

#define PASSED_BYTES 4000u
#define KEYS 110u /* of 128 slots, so that runs are long and wrap around */
#define SET (DUO_WORK | PETAL_STATE_SET)
#define DELETE (DUO_WORK | PETAL_STATE_DELETE)

static const uint8_t filler[44000] = { 1, 2, 3 };

/* The index. */

static struct petal_states open_index(struct petal_log *log)
{
	const struct petal_log_geometry geometry = {
		.ring = 1,
		.data_bytes = PETAL_LOG_DATA_BYTES_MIN,
		.epoch = 1,
		.queue_count = 1,
		.queues = { { "q", 1, 1, 2, 1, 0, 0 } },
	};

	assert_ok(petal_log_open(&geometry, log));
	return petal_states_of(log);
}

/* Adds a key, or removes it. Its length and its checksum follow from its position. */
static bool toggle(const struct petal_states *index, uint64_t key,
		   uint64_t turn)
{
	struct petal_state state;
	uint64_t slot;

	if (petal_states_find(index, 1, key, &slot, &state) == 0) {
		petal_states_remove(index, slot, NULL);
		return false;
	}
	state = (struct petal_state){
		key, 8 * turn, (uint32_t)turn, (uint32_t)(turn + key), 1, false
	};
	petal_states_set(index, slot, &state);
	return true;
}

/* Counts how often a scan returns each key. */
static void scan(const struct petal_states *index, unsigned most,
		 unsigned seen[KEYS + 1])
{
	uint64_t cursor = 0, keys[KEYS];
	int count;

	memset(seen, 0, (KEYS + 1) * sizeof(*seen));
	do {
		count = petal_states_scan(index, 1, &cursor, most, keys);
		for (int i = 0; i < count; i++)
			seen[keys[i]]++;
	} while (count < 0 || cursor != 0);
}

static void index__agrees_with_a_model(void **state)
{
	struct petal_log log;
	const struct petal_states index = open_index(&log);
	unsigned has[KEYS + 1] = { 0 }, seen[KEYS + 1];
	uint64_t random = 1;

	(void)state;
	for (uint64_t turn = 1; turn < 5000; turn++) {
		uint64_t key = 1 + petal_test_random(&random) % KEYS;

		if (has[key] && petal_test_random(&random) % 8 != 0)
			continue;
		has[key] = !has[key];
		assert_int_equal(toggle(&index, key, turn), has[key]);
		scan(&index, 1 + turn % KEYS, seen);
		assert_memory_equal(seen, has, sizeof(has));
	}
	petal_log_close(&log);
}

/* The even keys stay, but move whenever an odd one before them goes. */
static void reader__misses_no_key_that_moves(void **state)
{
	struct petal_log log;
	const struct petal_states index = open_index(&log);
	unsigned seen[KEYS + 1], wrong = 0;
	struct petal_state found;
	uint64_t slot;
	pid_t pid;

	(void)state;
	for (uint64_t key = 1; key <= KEYS; key++)
		toggle(&index, key, key);
	pid = fork();
	assert_true(pid >= 0);
	if (pid == 0) {
		for (uint64_t turn = KEYS + 1; turn < 1000000; turn++)
			toggle(&index, 1 + petal_mix(turn) % (KEYS / 2) * 2,
			       turn);
		_exit(0);
	}
	while (waitpid(pid, NULL, WNOHANG) == 0) {
		scan(&index, 7, seen);
		for (uint64_t key = 1; key <= KEYS; key++) {
			int err = petal_states_find(&index, 1, key, &slot,
						    &found);

			wrong += key % 2 == 0 &&
				 (err == -ENOENT || seen[key] != 1);
			wrong += err == 0 &&
				 (found.pos != 8 * (uint64_t)found.length ||
				  found.crc != found.length + key);
		}
	}
	assert_int_equal(wrong, 0);
	petal_log_close(&log);
}

/* The primary. */

static int setup_sized(void **state, uint64_t data_bytes, bool has_answers)
{
	struct fixture *f = *state = calloc(1, sizeof(*f));
	struct trio_options options = duo_options(LEASE_NS);

	options.memos = options.has_state = true;
	options.has_answers = has_answers;
	options.data_bytes = data_bytes;
	duo_open(&f->d, &options);
	f->d.t.now_ns = PETAL_S(5000);
	f->p = &f->d.t.primary;
	duo_link(&f->d);
	return 0;
}

static int setup_states(void **state)
{
	return setup_sized(state, UINT64_C(1) << 18, false);
}

static int setup_answers(void **state)
{
	return setup_sized(state, UINT64_C(1) << 18, true);
}

static int setup_large(void **state)
{
	return setup_sized(state, PETAL_STATES_LARGE_BYTES, false);
}

static uint64_t publish(struct fixture *f, uint32_t queue, uint64_t key,
			uint32_t length, uint64_t expires_ns)
{
	const struct petal_output output = { .queue = queue,
					     .length = length,
					     .bytes = filler,
					     .expires_ns = expires_ns,
					     .key = key };
	uint64_t sequence = trio_forward(&f->d.source, NULL, 0, &output, 1);

	assert_true(sequence > 0);
	return sequence;
}

/* Returns 0, or the refusal. */
static int change(struct fixture *f, uint32_t queue, uint64_t key,
		  uint32_t length, uint64_t expires_ns)
{
	uint64_t sequence = publish(f, queue, key, length, expires_ns);
	int64_t outcome;

	rest(f);
	outcome = trio_outcome(&f->d.source, sequence);
	return outcome < 0 ? (int)outcome : 0;
}

static int look(struct fixture *f, uint64_t key, uint64_t *ret_slot,
		struct petal_state *ret_state)
{
	const struct petal_states index = petal_states_of(f->p->log);

	return petal_states_find(&index, DUO_WORK, key, ret_slot, ret_state);
}

/* Returns the length of a key's value, or -1. */
static int length_of(struct fixture *f, uint64_t key)
{
	uint8_t bytes[sizeof(filler)];
	struct petal_state state;
	uint64_t slot;

	if (look(f, key, &slot, &state) == -ENOENT)
		return -1;
	assert_ok(petal_states_copy(f->p->log, &state, bytes));
	assert_memory_equal(bytes, filler, state.length);
	return (int)state.length;
}

static void pass_one(struct fixture *f)
{
	rest(f);
	assert_true(trio_put(&f->d.source, 0, filler, PASSED_BYTES) > 0);
}

static void values__are_carried_and_recovered(void **state)
{
	struct fixture *f = *state;

	for (uint32_t key = 1; key <= 200; key++)
		assert_ok(change(f, SET, key, key % 100, 0));
	assert_ok(change(f, DELETE, 7, 0, 0));
	carry_all(f);
	fail_over(f, PETAL_MS(1));
	carry_all(f);
	reboot(f, PETAL_S(1));
	for (uint32_t key = 1; key <= 200; key++)
		assert_int_equal(length_of(f, key),
				 key == 7 ? -1 : (int)key % 100);
}

static void longest_value__keeps_the_log_below_the_producers_limit(void **state)
{
	struct fixture *f = *state;

	assert_ok(change(f, SET, 1, sizeof(filler), 0));
	assert_outcome(change(f, SET, 2, 2000, 0), -EDQUOT);
	for (unsigned n = 0; n < 300; n++) {
		pass_one(f);
		rest(f);
		assert_in_range(f->p->accepted.pos - f->p->trim_pos, 0,
				f->d.t.data_bytes / 8 * 3);
	}
	fail_over(f, PETAL_MS(1));
	assert_int_equal(length_of(f, 1), sizeof(filler));
}

/* Finished records may lie between the values, and a long message needs their room. */
static void waiting_producer__gets_the_room_between_the_values(void **state)
{
	struct fixture *f = *state;
	const uint64_t part = f->d.t.data_bytes / 64;

	for (uint32_t key = 1; key <= 200; key++)
		assert_ok(change(f, SET, key, 100, 0));
	while (f->p->accepted.pos - f->p->trim_pos < 20 * part) {
		pass_one(f);
		rest(f);
	}
	for (unsigned n = 0; n < 10; n++) {
		petal_store(&f->p->log->marks->is_wanted, 1, PETAL_RELAXED);
		f->d.t.now_ns += PETAL_MS(50);
		rest(f);
	}
	assert_in_range(f->p->accepted.pos - f->p->trim_pos, 0, 12 * part);
	assert_int_equal(length_of(f, 200), 100);
}

/* Each rest compares the members' logs, so it comes only after many records. */
/* Returns the length of the log afterwards, in values of 4000 bytes. */
static uint64_t shorten(struct fixture *f)
{
	petal_primary_shorten(f->p, petal_room_backlog(f->p->log));
	rest(f);
	assert_true(f->p->trim_pos >= f->p->retention.carry.short_pos);
	return (f->p->accepted.pos - f->p->trim_pos) / 4000;
}

static void rewrite(struct fixture *f, unsigned times)
{
	while (times-- > 0)
		assert_ok(change(f, SET, 1, 4000, 0));
}

static void shorten__frees_outdated_values_up_to_a_message(void **state)
{
	struct fixture *f = *state;

	for (uint32_t key = 1; key <= 200; key++)
		assert_ok(change(f, SET, key, 4000, 0));
	rewrite(f, 100);
	assert_in_range(shorten(f), 299, 315);
	rewrite(f, 300);
	assert_in_range(shorten(f), 200, 210);
	assert_ok(change(f, DUO_WORK, 7, 8, 0));
	rewrite(f, 400);
	assert_in_range(shorten(f), 400, 630);
	fail_over(f, PETAL_MS(1));
	for (uint32_t key = 1; key <= 200; key++)
		assert_int_equal(length_of(f, key), 4000);
}

static void large_ring__has_more_budget_below_the_same_limit(void **state)
{
	const uint64_t part = PETAL_STATES_LARGE_BYTES / 64;
	const uint64_t count = 17 * part / (16 + sizeof(filler));
	struct fixture *f = *state;
	uint64_t first_pos;

	for (uint64_t key = 1; key <= count; key++) {
		publish(f, SET, key, sizeof(filler), 0);
		if (key % 50 == 0)
			rest(f);
	}
	assert_outcome(change(f, SET, count + 1, sizeof(filler), 0), -EDQUOT);
	/* Until each value has been copied. */
	for (first_pos = f->p->accepted.pos; f->p->trim_pos < first_pos;) {
		for (unsigned n = 0; n < 50; n++)
			assert_true(trio_put(&f->d.source, 0, filler,
					     sizeof(filler)) > 0);
		rest(f);
		assert_in_range(f->p->accepted.pos - f->p->trim_pos, 0,
				23 * part);
	}
	for (uint64_t key = 1; key <= count; key++)
		assert_int_equal(length_of(f, key), sizeof(filler));
}

/* The changes are published after the primary's look, but before its copies. */
static void copy__is_dropped_behind_a_change(void **state)
{
	struct fixture *f = *state;
	struct petal_mpsc_claim claim;

	for (uint64_t key = 1; key <= 3; key++)
		assert_ok(change(f, SET, key, 10, 0));
	for (unsigned n = 0; n < 2; n++)
		pass_one(f);
	rest(f);
	pass_one(f);
	/* An open claim keeps the two changes from being accepted. */
	assert_ok(trio_claim(&f->d.worker, 8, &claim));
	publish(f, SET, 1, 20, 0);
	publish(f, DELETE, 2, 0, 0);
	rest(f);
	assert_true(f->p->retention.carry.end_pos > f->p->accepted.pos);
	trio_publish(&f->d.worker, &claim, 0, 0, 8);
	rest(f);
	for (unsigned epoch = 0; epoch < 2; epoch++) {
		assert_int_equal(length_of(f, 1), 20);
		assert_int_equal(length_of(f, 2), -1);
		assert_int_equal(length_of(f, 3), 10);
		plan(f);
	}
}

static void old_value__stays_until_the_new_one_is_visible(void **state)
{
	struct fixture *f = *state;

	assert_ok(change(f, SET, 1, 10, 0));
	pass_one(f);
	rest(f);
	f->d.t.hold[TRIO_WRITE][1] = f->d.t.hold[TRIO_WRITE][2] = true;
	assert_ok(change(f, SET, 1, 20, 0));
	run(f, PETAL_S(1));
	fail_over(f, PETAL_MS(1));
	assert_int_equal(length_of(f, 1), 10);
}

static void expiry__keeps_its_time_through_copies_and_epochs(void **state)
{
	struct fixture *f = *state;

	assert_ok(change(f, SET, 1, 10, PETAL_S(100)));
	assert_ok(change(f, SET, 2, 10, PETAL_S(100)));
	assert_ok(change(f, SET, 2, 10, 0));
	run(f, PETAL_S(30));
	fail_over(f, PETAL_S(10));
	run(f, PETAL_S(20));
	carry_all(f);
	run(f, PETAL_S(30));
	reboot(f, PETAL_S(4));
	run(f, PETAL_S(4));
	assert_int_equal(length_of(f, 1), 10);
	run(f, PETAL_S(4));
	assert_int_equal(length_of(f, 1), -1);
	plan(f);
	assert_int_equal(length_of(f, 1), -1);
	assert_int_equal(length_of(f, 2), 10);
}

/* Stores an id for 100 s, with the claim of the actor whose key is the same number. */
static void set_id(struct fixture *f, uint64_t id)
{
	const struct durable_claim claim = { DURABLE_CLAIM_MAGIC, id, id, 1,
					     "work" };
	struct petal_output outputs[2] = {
		{ .key = durable_claim_key(id), .length = sizeof(claim) },
		{ .key = id, .length = 6 },
	};

	for (unsigned i = 0; i < 2; i++) {
		outputs[i].queue = 2 | PETAL_STATE_SET;
		outputs[i].bytes = &claim;
		outputs[i].expires_ns = PETAL_S(100);
	}
	assert_true(trio_forward(&f->d.source, NULL, 0, outputs, 2) > 0);
	rest(f);
}

static uint64_t answer_count(struct fixture *f)
{
	const struct petal_states index = petal_states_of(f->p->log);

	return petal_states_count(&index, 1);
}

static void finish_one(struct fixture *f)
{
	const struct petal_message message = take(f);

	assert_true(trio_forward(&f->d.worker, &message, 1, NULL, 0) > 0);
	rest(f);
}

static void id__stays_while_its_actor_has_an_older_message(void **state)
{
	struct fixture *f = *state;

	set_id(f, 1);
	set_id(f, 2);
	put(f, (struct petal_output){ .key = 1 });
	run(f, PETAL_S(110));
	assert_int_equal(answer_count(f), 2);
	/* A later message is no repetition, and a busy actor always has some. */
	put(f, (struct petal_output){ .key = 1 });
	finish_one(f);
	run(f, PETAL_S(2));
	assert_int_equal(answer_count(f), 0);
}

/* The repetition has no slot, because the messages of other actors fill the table. */
static void id__stays_behind_a_backlog_through_epochs(void **state)
{
	struct fixture *f = *state;

	set_id(f, 1);
	for (uint64_t key = 300; key > 0; key--)
		put(f, (struct petal_output){ .key = key });
	run(f, PETAL_S(110));
	assert_int_equal(answer_count(f), 2);
	fail_over(f, PETAL_S(1));
	for (unsigned n = 0; n < 300; n++) {
		run(f, PETAL_S(1));
		assert_int_equal(answer_count(f), 2);
		finish_one(f);
	}
	run(f, PETAL_S(2));
	assert_int_equal(answer_count(f), 0);
}

/* Stores an id and its claim for a day, as a turn does. */
static void set_lasting_id(struct fixture *f, uint64_t key)
{
	const struct durable_claim claim = { DURABLE_CLAIM_MAGIC, key, key, 1,
					     "work" };
	const struct durable_id id = { DURABLE_ANSWER_MAGIC, 1, DURABLE_APART,
				       1 };
	const struct petal_output outputs[] = {
		{ 2 | PETAL_STATE_SET, sizeof(claim), &claim,
		  .expires_ns = DURABLE_ID_NS, .key = durable_claim_key(key) },
		{ 2 | PETAL_STATE_SET, sizeof(id), &id,
		  .expires_ns = DURABLE_ID_NS, .key = key },
	};

	assert_true(trio_forward(&f->d.source, NULL, 0, outputs, 2) > 0);
	rest(f);
}

static bool has_id(struct fixture *f, uint64_t key)
{
	const struct petal_states index = petal_states_of(f->p->log);
	struct petal_state state;
	uint64_t slot;

	return petal_states_find(&index, 2, key, &slot, &state) == 0;
}

/* The budget has room for 160 ids. */
static void full_budget__evicts_the_oldest_ids_but_no_young_one(void **state)
{
	struct fixture *f = *state;
	struct petal_primary_actor_ids ids;
	uint64_t first = 1;

	for (uint64_t key = 1; key <= 170; key++)
		set_lasting_id(f, key);
	run(f, DURABLE_ANSWER_NS - PETAL_S(5));
	assert_int_equal(answer_count(f), 2 * 170);
	for (uint64_t key = 171; key <= 600; key++) {
		run(f, PETAL_S(20));
		if (key == 500)
			fail_over(f, PETAL_S(1));
		set_lasting_id(f, key);
	}
	run(f, PETAL_S(5));
	while (!has_id(f, first))
		first++;
	assert_in_range(601 - first, 140, 160);
	assert_int_equal(answer_count(f), 2 * (601 - first));
	ids = petal_primary_actor_ids(f->p, f->d.t.now_ns);
	assert_true(ids.evicted > 0);
	assert_in_range(ids.oldest_ns, PETAL_S(20) * (599 - first),
			PETAL_S(20) * (601 - first));
	assert_true(primary_states_ns(f->p) > f->d.t.now_ns + HOUR_NS);
	for (unsigned n = 0; n < 10; n++)
		run(f, DURABLE_ID_NS / 10 - PETAL_S(1));
	assert_true(has_id(f, 600));
	run(f, PETAL_S(10));
	assert_int_equal(answer_count(f), 0);
}

/* The primary asks for a new epoch, and keeps the record for it. */
static void assert_damaged(struct fixture *f, uint64_t pos)
{
	for (unsigned n = 0; n < 8; n++)
		pass_one(f);
	assert_true(f->p->damaged);
	assert_true(f->p->trim_pos < pos);
}

static void damaged_value__is_neither_read_nor_copied(void **state)
{
	struct fixture *f = *state;
	struct petal_state found;
	uint8_t bytes[10];
	uint64_t slot;

	assert_ok(change(f, SET, 1, 10, 0));
	assert_ok(look(f, 1, &slot, &found));
	plan(f);
	petal_log_at(f->p->log, found.pos)[0] ^= 1;
	assert_outcome(petal_states_copy(f->p->log, &found, bytes),
		       -PETAL_ECORRUPT);
	assert_damaged(f, found.pos);
}

static void lost_entry__loses_no_value(void **state)
{
	struct fixture *f = *state;
	struct petal_state found;
	uint64_t slot;

	assert_ok(change(f, SET, 1, 10, 0));
	assert_ok(look(f, 1, &slot, &found));
	petal_store(&petal_states_of(f->p->log).slots[slot].word, 0,
		    PETAL_RELAXED);
	assert_damaged(f, found.pos);
	fail_over(f, PETAL_MS(1));
	assert_int_equal(length_of(f, 1), 10);
}

static void records__are_refused_if_they_make_no_sense(void **state)
{
	struct fixture *f = *state;
	uint64_t sequence = trio_put(&f->d.source, DUO_WORK, "text", 4);

	assert_outcome(change(f, DUO_WORK, 0, 10, 0), -EINVAL);
	assert_int_equal(trio_outcome(&f->d.source, sequence), -EINVAL);
	assert_outcome(change(f, SET, 0, 10, 0), -PETAL_ECORRUPT);
	assert_outcome(change(f, SET | DELETE, 1, 0, 0), -PETAL_ECORRUPT);
	assert_outcome(change(f, DELETE, 1, 0, 1), -EINVAL);
	assert_outcome(change(f, 2 | PETAL_STATE_SET, 1, 10, 0), -EINVAL);
}

/* The next epoch replays the deleted states, too, which are more than its slots. */
static void shrink__waits_until_its_index_can_replay_the_log(void **state)
{
	struct fixture *f = *state;
	struct petal_output outputs[120];

	for (unsigned turn = 0; turn < 2; turn++) {
		for (unsigned i = 0; i < 120; i++)
			outputs[i] = (struct petal_output){
				.queue = turn == 0 || i == 0 ? SET : DELETE,
				.key = 1 + (turn == 1 && i == 0 ? 1 : i),
			};
		assert_true(trio_forward(&f->d.source, NULL, 0, outputs, 120) >
			    0);
		rest(f);
		if (turn == 0)
			assert_int_equal(
				petal_shrink_look(f->p,
						  PETAL_LOG_DATA_BYTES_MIN),
				PETAL_SHRINK_TOO_MANY);
	}
	assert_int_equal(petal_shrink_look(f->p, PETAL_LOG_DATA_BYTES_MIN),
			 PETAL_SHRINK_NOT_YET);
	rest(f);
	assert_int_equal(petal_shrink_look(f->p, PETAL_LOG_DATA_BYTES_MIN),
			 PETAL_SHRINK_FITS);
	f->data_bytes = PETAL_LOG_DATA_BYTES_MIN;
	plan(f);
	assert_int_equal(length_of(f, 1), 0);
	assert_int_equal(length_of(f, 2), -1);
}

/* Early delivery: fabric/log/early.h. */

static void hold_disks(struct fixture *f, bool is_held)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		f->d.t.hold_disk[i] = is_held;
	rest(f);
}

static void want_early(struct fixture *f, bool wants)
{
	petal_store(&f->p->log->owners[f->d.worker.owner].wants_early, wants,
		    PETAL_RELAXED);
}

/* A ring at disk2 whose disks hang, with an asker and a waiting take. */
static int setup_early(void **state)
{
	struct fixture *f;

	setup_states(state);
	f = *state;
	petal_primary_least(f->p, PETAL_LEVEL_DISK2);
	f->d.source.hurries = f->d.source.is_early = true;
	want_early(f, true);
	hold_disks(f, true);
	return 0;
}

/* Returns whether the journals may wait for another record. */
static bool ask(struct fixture *f, struct petal_output output)
{
	uint64_t pos = f->p->accepted.pos;

	put(f, output);
	return petal_early_may_be((void *)petal_log_at(f->p->log, pos));
}

static void
early_request__runs_at_mem2_and_shows_nothing_before_disk2(void **state)
{
	struct fixture *f = *state;
	const struct petal_output result = { .queue = SET, .key = 1 };
	const uint64_t visible_pos = primary_visible_pos(f->p);
	struct petal_message message;

	f->d.t.hold[TRIO_WRITE][1] = f->d.t.hold[TRIO_WRITE][2] = true;
	assert_true(ask(f, (struct petal_output){ .key = 1 }));
	assert_true(ask(f, (struct petal_output){ .key = 1 }));
	assert_none(f);
	f->d.t.hold[TRIO_WRITE][1] = false;
	rest(f);
	message = take(f);
	assert_true(trio_forward(&f->d.worker, &message, 1, &result, 1) > 0);
	rest(f);
	assert_int_equal(primary_visible_pos(f->p), visible_pos);
	assert_int_equal(f->p->dispatched_pos, visible_pos);
	assert_none(f);

	hold_disks(f, false);
	assert_int_equal(take(f).lsn, message.lsn + 1);
	assert_int_equal(petal_queue_end(queue_of(f)), 2);
}

static void backups__wait_only_for_a_primary_that_announces_it(void **state)
{
	struct fixture *f = *state;

	assert_ok(change(f, DELETE, 1, 0, 0));
	run(f, PETAL_S(1));
	assert_false(petal_early_is_announced(&f->d.t.members[1].log));
	petal_primary_least(f->p, PETAL_LEVEL_DISK2);
	assert_ok(change(f, DELETE, 1, 0, 0));
	run(f, PETAL_S(1));
	assert_true(petal_early_is_announced(&f->d.t.members[1].log));
	assert_true(f->d.t.members[1].backup.prompt_pos == f->p->accepted.pos);
}

static void assert_waits(struct fixture *f, struct petal_output output)
{
	uint64_t end = petal_queue_end(queue_of(f));

	assert_false(ask(f, output));
	assert_int_equal(petal_queue_end(queue_of(f)), end);
	hold_disks(f, false);
	assert_int_equal(petal_queue_end(queue_of(f)), end + 1);
	hold_disks(f, true);
}

static void other_messages__wait_for_the_disks(void **state)
{
	struct fixture *f = *state;

	assert_waits(f,
		     (struct petal_output){ .key = 1, .expires_ns = HOUR_NS });
	want_early(f, false);
	assert_waits(f, (struct petal_output){ .key = 2 });
	want_early(f, true);
	f->d.source.hurries = f->d.source.is_early = false;
	assert_waits(f, (struct petal_output){ .key = 3 });
}

static void message_of_a_turn__waits_and_is_not_overtaken(void **state)
{
	struct fixture *f = *state;
	const struct petal_output sent = { .queue = DUO_WORK, .key = 2 };
	struct petal_message message;

	assert_true(ask(f, (struct petal_output){ .key = 1 }));
	message = take(f);
	f->d.worker.is_early = true;
	assert_true(trio_forward(&f->d.worker, &message, 1, &sent, 1) > 0);
	rest(f);
	assert_false(ask(f, (struct petal_output){ .key = 2 }));
	assert_none(f);
	hold_disks(f, false);
	assert_int_equal(take(f).length, 0);
}

static void
early_record__leaves_the_rest_to_the_cursor_if_slots_are_short(void **state)
{
	struct fixture *f = *state;
	struct petal_output outputs[200];
	unsigned count = 0;

	for (uint64_t first = 1; first < 400; first += 200) {
		for (unsigned i = 0; i < 200; i++)
			outputs[i] = (struct petal_output){ .queue = DUO_WORK,
							    .key = first + i };
		assert_true(trio_forward(&f->d.source, NULL, 0, outputs, 200) >
			    0);
	}
	rest(f);
	assert_int_equal(petal_queue_end(queue_of(f)), 256);
	hold_disks(f, false);
	for (; count < 400; count++) {
		const struct petal_message message = take(f);

		assert_int_equal(petal_queue_key(queue_of(f), message.ordinal),
				 count + 1);
		assert_true(trio_forward(&f->d.worker, &message, 1, NULL, 0) >
			    0);
		rest(f);
	}
	assert_none(f);
}

static void early_request__comes_once_after_a_failover(void **state)
{
	struct fixture *f = *state;
	uint64_t lsn;

	assert_true(ask(f, (struct petal_output){ .key = 1 }));
	lsn = take(f).lsn;
	fail_over(f, PETAL_MS(1));
	assert_int_equal(take(f).lsn, lsn);
	assert_int_equal(petal_queue_end(queue_of(f)), 1);
}

#define EARLY(name) cmocka_unit_test_setup_teardown(name, setup_early, teardown)
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_states, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(index__agrees_with_a_model),
		cmocka_unit_test(reader__misses_no_key_that_moves),
		TEST(values__are_carried_and_recovered),
		TEST(waiting_producer__gets_the_room_between_the_values),
		TEST(longest_value__keeps_the_log_below_the_producers_limit),
		cmocka_unit_test_setup_teardown(
			large_ring__has_more_budget_below_the_same_limit,
			setup_large, teardown),
		cmocka_unit_test_setup_teardown(
			shorten__frees_outdated_values_up_to_a_message,
			setup_large, teardown),
		TEST(copy__is_dropped_behind_a_change),
		TEST(old_value__stays_until_the_new_one_is_visible),
		TEST(expiry__keeps_its_time_through_copies_and_epochs),
		cmocka_unit_test_setup_teardown(
			id__stays_while_its_actor_has_an_older_message,
			setup_answers, teardown),
		cmocka_unit_test_setup_teardown(
			id__stays_behind_a_backlog_through_epochs,
			setup_answers, teardown),
		cmocka_unit_test_setup_teardown(
			full_budget__evicts_the_oldest_ids_but_no_young_one,
			setup_answers, teardown),
		TEST(damaged_value__is_neither_read_nor_copied),
		TEST(lost_entry__loses_no_value),
		TEST(records__are_refused_if_they_make_no_sense),
		TEST(shrink__waits_until_its_index_can_replay_the_log),
		EARLY(early_request__runs_at_mem2_and_shows_nothing_before_disk2),
		TEST(backups__wait_only_for_a_primary_that_announces_it),
		EARLY(other_messages__wait_for_the_disks),
		EARLY(message_of_a_turn__waits_and_is_not_overtaken),
		EARLY(early_record__leaves_the_rest_to_the_cursor_if_slots_are_short),
		EARLY(early_request__comes_once_after_a_failover),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
