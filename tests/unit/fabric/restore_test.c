/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What becomes of a ring that the journal held when petald started, when the
 * registry says which rings there are: check.c, restore.c and disks.c of fabric/replica/ with a
 * real journal, and a registry of one value.
 */
#include "tests/check.h"

#include <errno.h>
#include <sys/mman.h>

#include "fabric/daemon/storage/promise_file.h"
#include "fabric/replica/epoch/check.h"
#include "fabric/replica/storage/disks.h"
#include "fabric/replica/storage/shutdown_marker.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/core/former.h"
#include "fabric/replica/storage/high_water.h"
#include "fabric/replica/storage/keep.h"
#include "fabric/replica/loop/replica.h"
#include "fabric/replica/storage/restore.h"
#include "fabric/replica/epoch/rings.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/cas.h"
#include "shm/clock.h"
#include "tests/unit/fabric/lone.h"

#define RING 7u
#define NODE 3u

struct fixture {
	char *dir;
	uint8_t *data;
	struct replica *d;
};

static struct lone lone;

/* The registry has this value of the ring; NULL: there is none. */
static void say_value(const char *value)
{
	lone.rings[0] = (struct petal_ring_config){
		.id = value == NULL ? 0 : RING, .version = 1, .name = "ring"
	};
	lone.value = value;
}

/* The registry has said that it has all there is. The ring gets no memory, so its log waits. */
static void check(struct replica *d)
{
	lone.wire_says = -ENOMEM;
	replica_check_begin(d);
	lone_answer(d);
}

/* ---- a journal with one batch of the ring ---- */

static void open_journal(struct fixture *f)
{
	struct petal_journal_options options = {
		.dir = f->dir,
		.bytes = PETAL_JOURNAL_BYTES_MIN,
		.node = NODE,
	};

	assert_ok(petal_journal_open(&options, &f->d->journal));
	assert_ok(petal_promise_open(f->dir, &f->d->promise));
	assert_ok(replica_restore_logs(f->d));
}

static void restart(struct fixture *f)
{
	petal_journal_close(f->d->journal);
	petal_promise_close(&f->d->promise);
	replica_unrestore(f->d);
	open_journal(f);
}

static int setup(void **state)
{
	struct petal_journal_range range = {
		.ring = PETAL_RUNS_KEY(RING, 1),
		.to_pos = 640,
		.from_lsn = 1,
		.to_lsn = 3,
		.epoch = 1,
	};
	struct fixture *f = calloc(1, sizeof(*f));

	f->dir = petal_test_tmpdir();
	f->d = lone_begin(&lone, NODE, f->dir);
	f->data = mmap(NULL, PETAL_LOG_DATA_BYTES_MIN, PROT_READ | PROT_WRITE,
		       MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	assert_true(f->data != MAP_FAILED);
	open_journal(f);
	assert_ok(petal_journal_attach(f->d->journal, range.ring, f->data,
				       PETAL_LOG_DATA_BYTES_MIN));
	assert_ok(petal_journal_append(f->d->journal, &range));
	restart(f);
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	petal_journal_close(f->d->journal);
	petal_promise_close(&f->d->promise);
	replica_close(f->d);
	munmap(f->data, PETAL_LOG_DATA_BYTES_MIN);
	petal_test_tmpdir_remove(f->dir);
	free(f);
	return 0;
}

/* Who keeps the space of all others from being freed. */
static uint64_t oldest_ring(const struct fixture *f)
{
	struct petal_journal_stats stats;

	petal_journal_stats(f->d->journal, &stats);
	return stats.oldest_ring;
}

static void assert_kept(struct fixture *f, bool is_kept)
{
	const uint64_t key = PETAL_RUNS_KEY(RING, 1);

	assert_int_equal(oldest_ring(f), key);
	check(f->d);
	assert_int_equal(oldest_ring(f), is_kept ? key : 0);
	assert_int_equal(f->d->restored[0].data != NULL, is_kept);
}

/* ---- tests ---- */

#define VALUE(third)                                                        \
	"{\"id\":7,\"epoch\":2,\"primary\":1,\"state\":\"open\","           \
	"\"sealed\":{\"epoch\":1,\"lsn\":9,\"pos\":640,\"crc\":1},"         \
	"\"loss\":{\"epoch\":0,\"lsn\":0},\"when_out\":\"replace\","        \
	"\"level\":{\"least\":\"mem2\",\"epoch\":0},"                       \
	"\"degraded\":{\"epoch\":0,\"node\":0},\"data_bytes\":65536,"       \
	"\"members\":[{\"node\":1,\"inc\":\"a\",\"disk\":\"a\"},"           \
	"{\"node\":2,\"inc\":\"b\",\"disk\":\"b\"},"                        \
	"{\"node\":" third ",\"inc\":\"c\",\"disk\":\"c\"}],"               \
	"\"queues\":[{\"name\":\"q\",\"slots\":64,\"lease_ns\":2000000000}" \
	"]}"

static void checked__a_ring_of_ours_stays(void **state)
{
	say_value(VALUE("3"));
	assert_kept(*state, true);
}

static void checked__a_ring_that_was_deleted_goes(void **state)
{
	say_value(NULL);
	assert_kept(*state, false);
}

/* Or it would keep the space of all others for ever. */
static void checked__a_ring_in_which_we_were_replaced_goes(void **state)
{
	say_value(VALUE("4"));
	assert_kept(*state, false);
}

static void checked__the_log_of_a_former_member_stays(void **state)
{
	struct fixture *f = *state;
	char value[] = VALUE("3");
	struct petal_ring_config config;
	json_t *object;
	char *text;

	assert_ok(petal_ring_config_parse("ring", value, sizeof(value) - 1, 1,
					  &config));
	replica_former_replace(f->d, &config, 2, 4);
	object = petal_ring_config_json(&config);
	say_value(text = json_dumps(object, 0));
	check(f->d);
	assert_int_equal(f->d->restored[0].key, PETAL_RUNS_KEY(RING, 1));
	json_decref(object);
	free(text);
}

static void checked__what_cannot_be_read_may_be_ours(void **state)
{
	say_value("{}");
	assert_kept(*state, true);
}

/* ---- a log that has come round ---- */

#define OTHER 8u
#define EXTENT 1024u /* of a record */
#define BATCH (24 * EXTENT)
#define TO (3 * BATCH)

static void make_batch(uint8_t *data, struct petal_record_cursor *at)
{
	uint64_t to_pos = at->pos + BATCH;

	while (at->pos < to_pos) {
		struct petal_record_durable *record =
			(void *)(data + at->pos % PETAL_LOG_DATA_BYTES_MIN);

		memset((void *)record, 0, EXTENT);
		record->record.length = EXTENT - PETAL_RECORD_HEADER_BYTES;
		record->payload_crc =
			petal_record_payload_crc(record, record->record.length);
		petal_record_stamp(record, at);
	}
}

static void journal_batch(struct fixture *f, struct petal_record_cursor *at)
{
	struct petal_journal_range range = {
		.ring = PETAL_RUNS_KEY(OTHER, 1),
		.from_pos = at->pos,
		.to_pos = at->pos + BATCH,
		.from_lsn = at->lsn + 1,
		.epoch = 1,
	};
	struct petal_journal_done done;

	make_batch(f->data, at);
	range.to_lsn = at->lsn;
	assert_ok(petal_journal_append(f->d->journal, &range));
	while (petal_journal_poll(f->d->journal, &done, 1) == 0)
		;
	assert_ok(done.status);
}

/* As at a start. */
static void adopt(struct fixture *f, struct daemon_ring *ring)
{
	const struct petal_backup_port port = { 0 };
	const struct petal_log_geometry geometry = {
		.ring = OTHER,
		.data_bytes = PETAL_LOG_DATA_BYTES_MIN,
		.epoch = 1,
	};

	restart(f);
	memset(ring, 0, sizeof(*ring));
	ring->daemon = f->d;
	ring->role = DAEMON_BACKUP;
	ring->config.id = OTHER;
	ring->config.epoch = 1;
	ring->config.data_bytes = PETAL_LOG_DATA_BYTES_MIN;
	assert_ok(petal_log_open(&geometry, &ring->log));
	petal_backup_open(&ring->backup, &ring->log, 1, &port);
	replica_restore_adopt(f->d, ring);
}

/* Returns where the log ends. */
static struct petal_record_cursor adopt_other(struct fixture *f,
					      struct daemon_ring *ring)
{
	struct petal_record_cursor end = { .epoch = 1 };

	assert_ok(petal_journal_attach(f->d->journal, PETAL_RUNS_KEY(OTHER, 1),
				       f->data, PETAL_LOG_DATA_BYTES_MIN));
	while (end.pos < TO)
		journal_batch(f, &end);
	adopt(f, ring);
	assert_true(ring->backup.remembers);
	return end;
}

/*
 * Of the oldest batch a part is gone, and no header says that it was done: that
 * there are records in its place does.
 */
static void adopt__what_a_lap_lies_over_was_done(void **state)
{
	static struct daemon_ring ring;
	struct petal_record_cursor end = adopt_other(*state, &ring);

	assert_int_equal(ring.backup.cursor.pos, TO);
	assert_int_equal(ring.backup.cursor.crc, end.crc);
	assert_int_equal(ring.backup.trim_pos, TO - PETAL_LOG_DATA_BYTES_MIN);
	petal_log_close(&ring.log);
}

/* Its disk still speaks by the run before, which is not done by that. */
static void trim__log_that_began_anew_leaves_the_run_before(void **state)
{
	static struct daemon_ring ring;
	struct petal_record_cursor start = adopt_other(*state, &ring);
	struct fixture *f = *state;
	const struct petal_runs *runs = &replica_disks_of(f->d, OTHER)->runs;
	uint64_t before = runs->trim_pos;

	start.pos += TO;
	start.lsn += TO / EXTENT;
	petal_backup_start(&ring.backup, &start, start.pos + 64, NULL);
	replica_disks_trim(&ring, start.pos, start.pos, start.pos);
	assert_int_equal(runs->trim_pos, before);
	petal_log_close(&ring.log);
}

/* ---- a primary that does not come ---- */

static int port_journal(void *self, const struct petal_record_cursor *from,
			const struct petal_record_cursor *to, uint64_t trim_pos)
{
	struct daemon_ring *ring = self;

	(void)trim_pos;
	return replica_disks_journal(ring, from, to,
				     ring->backup.renewal.end_pos);
}

static void renew__does_not_journal_what_went_bad(void **state)
{
	static struct daemon_ring ring;
	struct fixture *f = *state;

	adopt_other(f, &ring);
	ring.journaling = true;
	ring.backup.port.self = &ring;
	ring.backup.port.journal = port_journal;
	petal_log_at(&ring.log, TO - EXTENT / 2)[0] ^= 0x10;
	petal_backup_unjournal(&ring.backup, false);
	while (!ring.damaged) {
		struct petal_journal_done done;

		assert_true(petal_renewal_goes_on(&ring.backup.renewal));
		petal_backup_step(&ring.backup);
		if (!ring.backup.journal_busy)
			continue;
		while (petal_journal_poll(f->d->journal, &done, 1) == 0)
			;
		replica_disks_durable(f->d, &done);
		petal_backup_journaled(&ring.backup, done.to_pos, done.status);
	}
	petal_log_close(&ring.log);
	adopt(f, &ring);
	assert_true(ring.backup.remembers);
	assert_int_equal(ring.backup.cursor.pos, TO);
	petal_log_close(&ring.log);
}

static void renew__goes_without_a_primary(void **state)
{
	static struct daemon_ring ring;
	struct fixture *f = *state;
	const struct petal_runs *runs;
	struct petal_journal_done done;

	adopt_other(f, &ring);
	runs = &replica_disks_of(f->d, OTHER)->runs;
	ring.journaling = true;
	ring.backup.port.self = &ring;
	ring.backup.port.journal = port_journal;
	petal_backup_unjournal(&ring.backup, false);
	while (petal_renewal_goes_on(&ring.backup.renewal)) {
		petal_backup_step(&ring.backup);
		assert_true(ring.backup.journal_busy);
		while (petal_journal_poll(f->d->journal, &done, 1) == 0)
			;
		replica_disks_durable(f->d, &done);
		petal_backup_journaled(&ring.backup, done.to_pos, done.status);
	}
	assert_int_equal(runs->run, 2);
	assert_true(runs->whole);
	petal_log_close(&ring.log);
	adopt(f, &ring);
	assert_true(ring.backup.remembers);
	assert_int_equal(ring.backup.cursor.pos, TO);
	petal_log_close(&ring.log);
}

/* ---- a journal without room ---- */

/* By a ring of which nothing is done. */
static void fill(struct fixture *f, uint64_t ring)
{
	struct petal_journal_range range = {
		.ring = PETAL_RUNS_KEY(ring, 1),
		.from_pos = 640,
		.to_pos = 640 + BATCH,
		.epoch = 1,
	};
	struct petal_journal_done done;

	assert_ok(petal_journal_attach(f->d->journal, range.ring, f->data,
				       PETAL_LOG_DATA_BYTES_MIN));
	while (petal_journal_append(f->d->journal, &range) == 0) {
		while (petal_journal_poll(f->d->journal, &done, 1) == 0)
			;
		range.from_pos += BATCH;
		range.to_pos += BATCH;
	}
}

/* A log begins anew, and there is no room for both. */
static void journal__gives_no_log_up(void **state)
{
	static struct daemon_ring ring;
	struct petal_record_cursor from = adopt_other(*state, &ring), to;
	struct fixture *f = *state;

	fill(f, RING);
	from.pos += TO;
	from.lsn += TO / EXTENT;
	petal_backup_start(&ring.backup, &from, from.pos, NULL);
	to = from;
	make_batch(ring.log.data, &to);
	ring.journaling = true;
	for (unsigned i = 0; i < 2; i++) {
		f->d->now_ns += PETAL_S(2);
		assert_int_equal(replica_disks_journal(&ring, &from, &to,
						       to.pos),
				 -EAGAIN);
	}
	petal_log_close(&ring.log);
	adopt(f, &ring);
	assert_true(ring.backup.remembers);
	assert_int_equal(ring.backup.cursor.pos, TO);
	petal_log_close(&ring.log);
}

/* What a node had as a member that was replaced says nothing when it is one again. */
static void forget__what_a_replaced_member_had_is_silent(void **state)
{
	struct fixture *f = *state;

	say_value(VALUE("4"));
	assert_non_null(replica_disks_of(f->d, RING));
	assert_true(replica_disks_forget(f->d, RING));
	restart(f);
	assert_int_equal(f->d->restored[0].key, 0);
	assert_int_equal(replica_disks_of(f->d, RING)->runs.highest, 1);
}

/* Its number will not come again. */
static void forget__a_deleted_ring_leaves_no_promise(void **state)
{
	struct fixture *f = *state;

	say_value(NULL);
	assert_true(replica_disks_forget(f->d, RING));
	assert_int_equal(f->d->promise.count, 0);
}

/* ---- what memory had at the end ---- */

#define LAST_EPOCH 3u
#define LAST_LSN 10u

/* The ring is a backup's, whose log has all up to there. */
static void open_ring(struct fixture *f, bool whole)
{
	struct daemon_ring *ring = &f->d->rings[0];

	f->d->slots_end = 1;
	*ring = (struct daemon_ring){ .used = true, .role = DAEMON_BACKUP };
	ring->daemon = f->d;
	ring->config.id = RING;
	ring->backup.whole = whole;
	ring->backup.remembers = !whole;
	ring->backup.cursor.epoch = LAST_EPOCH;
	ring->backup.cursor.lsn = LAST_LSN;
}

/* Counts what the process before had beyond its disk, whose log ends there. */
static uint64_t lacks(const struct fixture *f, uint32_t epoch, uint64_t lsn)
{
	const struct petal_record_cursor end = { .epoch = epoch, .lsn = lsn };
	struct daemon_ring speaker = { .role = DAEMON_BACKUP };

	speaker.config.id = RING;
	return replica_end_lacks(f->d, &speaker, &end);
}

static void start_again(struct fixture *f)
{
	restart(f);
	snprintf(f->d->disk, sizeof(f->d->disk), "%032x", 99);
	replica_end_read(f->d);
}

static void end__next_start_knows_what_memory_had(void **state)
{
	struct fixture *f = *state;

	start_again(f);
	assert_int_equal(lacks(f, LAST_EPOCH, LAST_LSN),
			 PETAL_FAILOVER_UNKNOWN);
	open_ring(f, true);
	replica_end_killed(f->d);
	start_again(f);
	assert_int_equal(lacks(f, LAST_EPOCH, LAST_LSN), 0);
	assert_int_equal(lacks(f, LAST_EPOCH, LAST_LSN - 3), 3);
	/* It says nothing of a log that goes on elsewhere, or further. */
	assert_int_equal(lacks(f, LAST_EPOCH - 1, LAST_LSN),
			 PETAL_FAILOVER_UNKNOWN);
	assert_int_equal(lacks(f, LAST_EPOCH, LAST_LSN + 1),
			 PETAL_FAILOVER_UNKNOWN);
	/* The start after that knows nothing. */
	start_again(f);
	assert_int_equal(lacks(f, LAST_EPOCH, LAST_LSN),
			 PETAL_FAILOVER_UNKNOWN);
}

/*
 * A member may end before its registry says that the epoch is open, or before it is. What its
 * primary has told it stands in for that.
 */
static void end__epoch_that_began_with_all_is_told_before_it_opens(void **state)
{
	struct fixture *f = *state;

	for (unsigned has_all = 0; has_all < 2; has_all++) {
		start_again(f);
		open_ring(f, true);
		f->d->rings[0].config.recovering = true;
		f->d->rings[0].has_all = has_all;
		replica_end_killed(f->d);
		start_again(f);
		assert_int_equal(lacks(f, LAST_EPOCH, LAST_LSN),
				 has_all ? 0 : PETAL_FAILOVER_UNKNOWN);
	}
}

/* Killed again before its log was whole, a member had no more than before. */
static void end__second_one_remembers_the_first(void **state)
{
	struct fixture *f = *state;

	start_again(f);
	open_ring(f, true);
	replica_end_killed(f->d);
	start_again(f);
	open_ring(f, false);
	f->d->rings[0].backup.cursor.lsn = LAST_LSN - 3;
	replica_end_killed(f->d);
	start_again(f);
	assert_int_equal(lacks(f, LAST_EPOCH, LAST_LSN - 3), 3);
	/* A log that was whole since then, and was dropped, may have had more. */
	open_ring(f, false);
	f->d->rings[0].backup.remembers = false;
	replica_high_water_forget(f->d, RING);
	replica_end_killed(f->d);
	start_again(f);
	assert_int_equal(lacks(f, LAST_EPOCH, LAST_LSN - 3),
			 PETAL_FAILOVER_UNKNOWN);
}

static void end__file_that_makes_no_sense_says_nothing(void **state)
{
	static const char *const texts[] = {
		"",
		"{",
		"[]",
		"{\"version\":2}",
		"{\"version\":2,\"disk\":7,\"rings\":[]}",
		"{\"version\":2,\"disk\":\"00000000000000000000000000000063\","
		"\"rings\":[7,{\"ring\":7},{\"ring\":7,\"epoch\":3}]}",
		"{\"version\":1,\"disk\":\"00000000000000000000000000000063\","
		"\"rings\":[{\"ring\":7,\"epoch\":3,\"lsn\":10}]}",
		"{\"version\":2,\"disk\":\"00000000000000000000000000000064\","
		"\"rings\":[{\"ring\":7,\"epoch\":3,\"lsn\":10}]}",
		"{\"version\":2,\"disk\":\"00000000000000000000000000000063\","
		"\"rings\":[{\"ring\":7,\"epoch\":3,\"lsn\":10}]}",
	};
	const unsigned count = sizeof(texts) / sizeof(texts[0]);
	struct fixture *f = *state;
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/ended", f->dir);
	for (unsigned i = 0; i < count; i++) {
		FILE *file = fopen(path, "w");

		assert_non_null(file);
		fputs(texts[i], file);
		fclose(file);
		start_again(f);
		/* The last one does make sense. */
		assert_int_equal(lacks(f, LAST_EPOCH, LAST_LSN),
				 i + 1 == count ? 0 : PETAL_FAILOVER_UNKNOWN);
		assert_int_equal(f->d->world.files.read(f->d, "ended",
							&(char){ 0 }, 1),
				 0);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
		TEST(checked__a_ring_of_ours_stays),
		TEST(checked__a_ring_that_was_deleted_goes),
		TEST(checked__a_ring_in_which_we_were_replaced_goes),
		TEST(checked__the_log_of_a_former_member_stays),
		TEST(checked__what_cannot_be_read_may_be_ours),
		TEST(adopt__what_a_lap_lies_over_was_done),
		TEST(trim__log_that_began_anew_leaves_the_run_before),
		TEST(renew__does_not_journal_what_went_bad),
		TEST(renew__goes_without_a_primary),
		TEST(journal__gives_no_log_up),
		TEST(forget__what_a_replaced_member_had_is_silent),
		TEST(forget__a_deleted_ring_leaves_no_promise),
		TEST(end__next_start_knows_what_memory_had),
		TEST(end__epoch_that_began_with_all_is_told_before_it_opens),
		TEST(end__second_one_remembers_the_first),
		TEST(end__file_that_makes_no_sense_says_nothing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
