/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal_backup_resume(): the memory of a process that is gone, of a primary and
 * of a backup (tests/sim/trio.h), is taken for all that it acknowledged exactly
 * when it is. Every record of it is damaged once, and whatever says where it
 * begins and ends.
 */
#include "tests/check.h"

#include "fabric/protocol/replication/backup.h"
#include "shm/clock.h"
#include "tests/unit/fabric/duo.h"

#define MESSAGES 40u

struct fixture {
	struct duo d;
	struct petal_log log; /* as the next process has it mapped */
	struct petal_backup backup;
};

static void put(struct fixture *f, uint64_t number)
{
	duo_put(&f->d, number, 290);
	trio_rest(&f->d.t);
}

static void take(struct fixture *f)
{
	duo_acknowledge(&f->d);
	trio_rest(&f->d.t);
}

static struct petal_log *log_of(struct fixture *f, unsigned member)
{
	return member == 0 ? &f->d.t.log : &f->d.t.members[member].log;
}

/* Laps go by before the messages that stay. */
static int setup(void **state)
{
	const struct trio_options options = duo_options(PETAL_S(100));
	struct fixture *f = calloc(1, sizeof(*f));

	duo_open(&f->d, &options);
	for (unsigned member = 0; member < PETAL_LOG_MEMBERS; member++)
		log_of(f, member)->outlives = true;
	duo_link(&f->d);
	for (unsigned n = 0; n < 700; n++) {
		put(f, n);
		take(f);
	}
	for (unsigned n = 0; n < MESSAGES; n++)
		put(f, n);
	*state = f;
	return 0;
}

static void forget(struct fixture *f)
{
	if (f->log.marks != NULL)
		petal_log_close(&f->log);
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	forget(f);
	duo_close(&f->d);
	free(f);
	return 0;
}

static struct petal_record_cursor end_of(const struct fixture *f,
					 unsigned member)
{
	return member == 0 ? f->d.t.primary.accepted
			   : f->d.t.members[member].backup.cursor;
}

static uint64_t trim_of(const struct fixture *f, unsigned member)
{
	return member == 0 ? f->d.t.primary.trim_pos
			   : f->d.t.members[member].backup.trim_pos;
}

static const struct petal_sessions *sessions_of(const struct fixture *f,
						unsigned member)
{
	return member == 0 ? &f->d.t.primary.replication.sessions
			   : &f->d.t.members[member].backup.sessions;
}

/* What the next process says of it. */
static int resume(struct fixture *f, unsigned member)
{
	const struct petal_backup_port none = { 0 };

	forget(f);
	assert_ok(petal_log_attach(log_of(f, member)->segment.fd, 0, &f->log));
	petal_backup_open(&f->backup, &f->log, member, &none);
	return petal_backup_resume(&f->backup, member == 0);
}

static void assert_all_is_there(struct fixture *f, unsigned member)
{
	struct petal_record_cursor end = end_of(f, member);
	struct petal_recovery left;

	assert_ok(resume(f, member));
	assert_int_equal(f->backup.cursor.pos, end.pos);
	assert_int_equal(f->backup.cursor.lsn, end.lsn);
	assert_int_equal(f->backup.cursor.crc, end.crc);
	assert_int_equal(f->backup.trim_pos, trim_of(f, member));
	assert_true(f->backup.whole && f->backup.fenced && f->backup.exact);
	assert_memory_equal(&f->backup.sessions, sessions_of(f, member),
			    sizeof(f->backup.sessions));
	assert_ok(petal_backup_leaves(&f->backup, &left));
	assert_ok(petal_recovery_check(&left, NULL));
}

static void resume__all_that_was_acknowledged_is_there(void **state)
{
	struct fixture *f = *state;

	for (unsigned member = 0; member < 2; member++)
		assert_all_is_there(f, member);
}

/* No record is left to say where the log is: its lsn goes on all the same. */
static void resume__a_log_of_which_all_is_done(void **state)
{
	struct fixture *f = *state;

	for (unsigned n = 0; n < MESSAGES; n++)
		take(f);
	for (unsigned n = 0; n < 100 && trim_of(f, 1) != end_of(f, 1).pos;
	     n++) {
		f->d.t.now_ns += PETAL_MS(100);
		trio_rest(&f->d.t);
	}
	assert_int_equal(trim_of(f, 1), end_of(f, 1).pos);
	assert_true(end_of(f, 1).lsn > 1400);
	assert_all_is_there(f, 0);
	assert_all_is_there(f, 1);
}

/* Whoever dies while it notes leaves what it noted before; or else it is said. */
static void resume__sessions_are_exact_or_said_not_to_be(void **state)
{
	struct fixture *f = *state;
	struct petal_log *log = log_of(f, 1);
	uint64_t pages = (sizeof(*log->noted) + 4095) / 4096;
	struct petal_log_noted *notes[] = {
		log->noted, (void *)((uint8_t *)log->noted + pages * 4096)
	};
	unsigned newest = notes[1]->turn > notes[0]->turn;

	notes[newest]->sessions.at[0].sequence ^= 1;
	notes[newest]->pos = trim_of(f, 1);
	assert_ok(resume(f, 1));
	/* The one before may lie before the trim: then it is of no use. */
	assert_true(!f->backup.exact || notes[!newest]->pos >= trim_of(f, 1));
	notes[!newest]->check ^= 1;
	assert_ok(resume(f, 1));
	assert_false(f->backup.exact);
}

/* A member that died between two words of a line. */
static void resume__a_torn_line_is_not_believed(void **state)
{
	struct fixture *f = *state;

	f->d.t.members[1].log.marks->last[1].bits++;
	assert_int_equal(resume(f, 1), -PETAL_ECORRUPT);
	f->d.t.members[1].log.marks->last[1].bits--;
	f->d.t.members[1].log.acks[1].memory_pos.bits++;
	assert_int_equal(resume(f, 1), -PETAL_ECORRUPT);
	f->d.t.members[1].log.acks[1].memory_pos.bits--;
	assert_ok(resume(f, 1));
}

/* It has told more than is there. */
static void resume__less_than_was_told_is_refused(void **state)
{
	struct petal_record_cursor before = { 0 };
	struct fixture *f = *state;
	struct petal_log *log = log_of(f, 1);
	struct petal_record_cursor at = f->d.t.members[1].backup.cursor;
	struct petal_log_line line;

	assert_true(petal_log_line_read(&log->acks[1], &line));
	assert_int_equal(line.words[0], at.pos);
	/* The last record is gone, and the line is of the one before. */
	before.pos = trim_of(f, 1);
	petal_log_walk(log, &before, at.pos - 1);
	memset(petal_log_at(log, before.pos), 0, PETAL_RECORD_DURABLE_BYTES);
	petal_log_mark_last(log, &before);
	assert_int_equal(resume(f, 1), -PETAL_ECORRUPT);
	/* Had it not told so, that were all. */
	line.words[0] = before.pos;
	petal_log_line_write(&log->acks[1], &line);
	assert_ok(resume(f, 1));
}

static void resume__any_damaged_record_is_found(void **state)
{
	struct fixture *f = *state;

	for (unsigned member = 0; member < 2; member++) {
		struct petal_log *log = log_of(f, member);
		uint64_t end = end_of(f, member).pos;
		struct petal_record_cursor at = { .pos = trim_of(f, member) };
		unsigned count = 0;

		while (at.pos < end) {
			const struct petal_record *record =
				(void *)petal_log_at(log, at.pos);
			uint8_t *byte = petal_log_at(log, at.pos) +
					PETAL_RECORD_HEADER_BYTES +
					record->length - 1;
			uint64_t next =
				at.pos + petal_record_extent(record->length);

			*byte ^= 0x10;
			if (record->type != PETAL_RECORD_TYPE_PADDING)
				assert_int_equal(resume(f, member),
						 -PETAL_ECORRUPT);
			*byte ^= 0x10;
			at.pos = next;
			count++;
		}
		assert_true(count >= MESSAGES);
		assert_ok(resume(f, member));
	}
}

/* What had landed, and was not yet told of, counts as at a fence. */
static void resume__what_has_landed_counts(void **state)
{
	struct fixture *f = *state;
	struct petal_log *log = log_of(f, 1);
	struct petal_record_cursor before = { .pos = trim_of(f, 1) };
	struct petal_record_cursor end = end_of(f, 1);
	struct petal_log_line line;

	petal_log_walk(log, &before, end.pos - 1);
	petal_log_mark_last(log, &before);
	assert_true(petal_log_line_read(&log->acks[1], &line));
	line.words[0] = before.pos;
	petal_log_line_write(&log->acks[1], &line);
	assert_ok(resume(f, 1));
	assert_int_equal(f->backup.cursor.pos, end.pos);
	assert_int_equal(f->backup.cursor.lsn, end.lsn);
}

/* Its keeper is told that a log is whole, and petald is killed right after. */
static struct fixture *told;
static unsigned told_times;

static void resume_when_told(void *self)
{
	(void)self;
	assert_ok(resume(told, 1));
	told_times++;
}

static void resume__a_backup_from_when_it_is_whole(void **state)
{
	struct fixture *f = told = *state;

	told_times = 0;
	/* It is at once, for nothing has come meanwhile. */
	trio_restart(&f->d.t, 1);
	log_of(f, 1)->outlives = true;
	f->d.t.members[1].backup.port.whole = resume_when_told;
	assert_true(trio_link(&f->d.t, 1));
	trio_rest(&f->d.t);
	assert_int_equal(told_times, 1);
}

static void resume__a_primary_from_when_it_is_open(void **state)
{
	const struct trio_options options = duo_options(PETAL_S(100));
	struct fixture *f = *state;

	forget(f);
	duo_close(&f->d);
	duo_open(&f->d, &options);
	assert_ok(resume(f, 0));
	assert_int_equal(f->backup.cursor.lsn, 1);
}

static void resume__a_memory_that_nobody_noted_is_refused(void **state)
{
	struct fixture *f = *state;
	struct petal_log *log = log_of(f, 1);

	memset((void *)log->marks->last, 0, sizeof(log->marks->last));
	assert_int_equal(resume(f, 1), -PETAL_ECORRUPT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			resume__all_that_was_acknowledged_is_there, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			resume__a_log_of_which_all_is_done, setup, teardown),
		cmocka_unit_test_setup_teardown(
			resume__sessions_are_exact_or_said_not_to_be, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			resume__a_torn_line_is_not_believed, setup, teardown),
		cmocka_unit_test_setup_teardown(
			resume__less_than_was_told_is_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(
			resume__any_damaged_record_is_found, setup, teardown),
		cmocka_unit_test_setup_teardown(resume__what_has_landed_counts,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			resume__a_backup_from_when_it_is_whole, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			resume__a_primary_from_when_it_is_open, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			resume__a_memory_that_nobody_noted_is_refused, setup,
			teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
