/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fabric/protocol/replication/gate.h, and the backup behind it. The test takes the records of a
 * real primary, and copies them into the backup's log by itself.
 */
#include "tests/check.h"

#include "fabric/protocol/replication/backup.h"
#include "fabric/protocol/replication/gate.h"
#include "shm/clock.h"
#include "tests/unit/fabric/duo.h"

#define MESSAGES 4u

struct fixture {
	struct duo d;
	struct petal_log log;
	struct petal_backup backup;
	struct petal_record_cursor copied;
};

/* Runs once, when the next check of a record has ended. */
static void (*after_check)(struct fixture *f);
static struct fixture *fixture;

/* NOLINTBEGIN(*-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __real_petal_gate_check(const uint8_t *bytes, uint64_t bytes_left,
			    struct petal_record_cursor *cursor);
int __wrap_petal_gate_check(const uint8_t *bytes, uint64_t bytes_left,
			    struct petal_record_cursor *cursor);

int __wrap_petal_gate_check(const uint8_t *bytes, uint64_t bytes_left,
			    struct petal_record_cursor *cursor)
{
	void (*then)(struct fixture *f) = after_check;
	int outcome = __real_petal_gate_check(bytes, bytes_left, cursor);

	after_check = NULL;
	if (then != NULL)
		then(fixture);
	return outcome;
}
/* NOLINTEND(*-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static const struct petal_backup_port no_port;

static int setup(void **state)
{
	const struct trio_options options = duo_options(PETAL_S(100));
	struct fixture *f = calloc(1, sizeof(*f));

	duo_open(&f->d, &options);
	for (unsigned n = 0; n < MESSAGES; n++)
		duo_put(&f->d, n + 1, 290);
	trio_rest(&f->d.t);
	assert_ok(petal_log_open(&f->d.t.log.geometry, &f->log));
	f->log.outlives = true;
	petal_backup_open(&f->backup, &f->log, 1, &no_port);
	f->backup.is_passive = true;
	petal_backup_begin_new(&f->backup);
	*state = fixture = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	petal_log_close(&f->log);
	duo_close(&f->d);
	free(f);
	return 0;
}

static void start(struct fixture *f)
{
	struct petal_record_cursor end = f->backup.cursor;

	assert_int_equal(petal_backup_start(&f->backup, &end, 0, NULL), 0);
}

/* Copies the next record, and returns its last byte in the backup's log. */
static uint8_t *copy(struct fixture *f)
{
	uint64_t pos = f->copied.pos;
	const uint8_t *from = petal_log_at(&f->d.t.log, pos);

	assert_int_equal(
		petal_record_check(from, DUO_DATA_BYTES - pos, &f->copied), 0);
	memcpy(petal_log_at(&f->log, pos), from, f->copied.pos - pos);
	return petal_log_at(&f->log, f->copied.pos - 1);
}

/* Returns the lsn with which the next process finds the log to end. */
static uint64_t resume(struct fixture *f)
{
	struct petal_backup next;

	petal_backup_open(&next, &f->log, 1, &no_port);
	assert_ok(petal_backup_resume(&next, false));
	return next.cursor.lsn;
}

static void gate__is_open_from_a_start_to_a_stop(void **state)
{
	struct fixture *f = *state;

	for (unsigned n = 0; n < 2; n++) {
		assert_false(petal_gate_is_open(&f->log));
		start(f);
		assert_true(petal_gate_is_open(&f->log));
		petal_backup_stop(&f->backup);
	}
	assert_false(petal_gate_is_open(&f->log));
}

static void gate__is_shut_by_the_death_of_its_backup(void **state)
{
	struct fixture *f = *state;

	start(f);
	petal_store(&f->log.marks->primary_tid, PETAL_LOG_PRIMARY_DIED,
		    PETAL_RELAXED);
	assert_false(petal_gate_is_open(&f->log));
}

static void shut__asks_for_a_scan_until_the_seal(void **state)
{
	struct fixture *f = *state;

	start(f);
	assert_true(petal_gate_shut(&f->log));
	assert_false(petal_gate_is_open(&f->log));
	assert_true(petal_gate_shut(&f->log));
	petal_gate_seal(&f->log, &f->backup.cursor);
	assert_false(petal_gate_shut(&f->log));
	assert_false(petal_gate_shut(&f->log));
}

/* The zeros behind a payload have no checksum. */
static void check__refuses_a_record_with_any_wrong_byte(void **state)
{
	struct fixture *f = *state;
	struct petal_record_cursor before, at;
	uint8_t *bytes;
	uint64_t extent;

	copy(f);
	before = at = f->copied;
	copy(f);
	bytes = petal_log_at(&f->log, before.pos);
	extent = f->copied.pos - before.pos;
	for (uint64_t i = sizeof(struct petal_u64); i < extent; i++) {
		bytes[i] ^= 0x10;
		assert_int_not_equal(petal_gate_check(bytes, extent, &at), 0);
		assert_int_equal(at.pos, before.pos);
		bytes[i] ^= 0x10;
	}
	assert_int_not_equal(petal_gate_check(bytes, extent - 1, &at), 0);
	assert_int_equal(petal_gate_check(bytes, extent, &at), 0);
	assert_int_equal(at.lsn, f->copied.lsn);
}

static void stop__finds_records_that_nobody_has_announced(void **state)
{
	struct fixture *f = *state;

	start(f);
	copy(f);
	copy(f);
	assert_false(petal_backup_news(&f->backup));
	petal_backup_stop(&f->backup);
	assert_int_equal(f->backup.cursor.lsn, 2);
}

static uint64_t held_lsn;

static void finish_copy_and_look(struct fixture *f)
{
	*petal_log_at(&f->log, f->copied.pos - 1) ^= 1;
	held_lsn = petal_gate_is_open(&f->log) ? f->copied.lsn : 0;
}

/* The scan ends at a torn record, whose last byte lands a moment later. */
static void stop__shuts_the_gate_before_its_scan_ends(void **state)
{
	struct fixture *f = *state;

	start(f);
	*copy(f) ^= 1;
	held_lsn = UINT64_MAX;
	after_check = finish_copy_and_look;
	petal_backup_stop(&f->backup);
	assert_true(held_lsn <= f->backup.cursor.lsn);
}

static void held__scans_and_leaves_the_log_to_the_next_process(void **state)
{
	struct fixture *f = *state;

	start(f);
	copy(f);
	copy(f);
	assert_int_equal(petal_backup_held(&f->backup).lsn, 2);
	assert_false(petal_gate_is_open(&f->log));
	assert_int_equal(f->backup.cursor.lsn, 0);
	assert_int_equal(resume(f), 2);
}

static void resume__takes_what_has_landed_only_once(void **state)
{
	struct fixture *f = *state;

	start(f);
	copy(f);
	assert_int_equal(resume(f), 1);
	assert_false(petal_gate_is_open(&f->log));
	copy(f);
	assert_int_equal(resume(f), 1);
}

static void resume__does_not_extend_a_fenced_log(void **state)
{
	struct fixture *f = *state;

	start(f);
	copy(f);
	petal_backup_fence(&f->backup);
	copy(f);
	assert_int_equal(resume(f), 1);
}

/* The empty log of a new ring votes, and copies may land before START arrives. */
static void resume__does_not_extend_a_log_that_never_started(void **state)
{
	struct fixture *f = *state;

	copy(f);
	petal_backup_fence(&f->backup);
	assert_int_equal(resume(f), f->backup.cursor.lsn);
}

#define TEST(function) \
	cmocka_unit_test_setup_teardown(function, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(gate__is_open_from_a_start_to_a_stop),
		TEST(gate__is_shut_by_the_death_of_its_backup),
		TEST(shut__asks_for_a_scan_until_the_seal),
		TEST(check__refuses_a_record_with_any_wrong_byte),
		TEST(stop__finds_records_that_nobody_has_announced),
		TEST(stop__shuts_the_gate_before_its_scan_ends),
		TEST(held__scans_and_leaves_the_log_to_the_next_process),
		TEST(resume__takes_what_has_landed_only_once),
		TEST(resume__does_not_extend_a_fenced_log),
		TEST(resume__does_not_extend_a_log_that_never_started),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
