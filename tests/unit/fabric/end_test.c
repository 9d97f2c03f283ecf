/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petald ends in good order, and leaves a note of how far its memory had come:
 * fabric/replica/storage/shutdown_marker.c. Each test ends the node in another state of its ring,
 * and asks the next petald how many records the disk lacks. If that does not
 * know, a ring may report a loss although nothing was lost. Nothing here
 * depends on time.
 *
 * tests/unit/fabric/epochs.h says what is real here.
 */
#include "tests/unit/fabric/epochs.h"

#include "fabric/replica/storage/shutdown_marker.h"
#include "fabric/replica/loop/stop.h"
#include "tests/parallel.h"

#define OTHER 2u /* a node that leads the ring */
#define EXTENT 1024u

/* Memory ends with the process, because there is no keeper. */
static int setup_alone(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	f->is_alone = true;
	f->dir = petal_test_tmpdir();
	begin_life(f);
	petal_promise_settle(&f->d->promise);
	replica_end_read(f->d);
	*state = f;
	return 0;
}

static int teardown_alone(void **state)
{
	struct fixture *f = *state;

	end_life(f);
	petal_test_tmpdir_remove(f->dir);
	free(f);
	return 0;
}

/* The registry has a value of the ring, and this node learns of it. */
static struct daemon_ring *learn(struct fixture *f, uint32_t epoch,
				 uint32_t primary, bool recovering)
{
	struct daemon_ring *ring;

	say_ring(f, RING, epoch, primary)->recovering = recovering;
	replica_epochs_reconcile(f->d);
	ring = replica_slots_by_id(f->d, RING);
	assert_non_null(ring);
	return ring;
}

/* The same, but the registry names the memory of an earlier process. */
static struct daemon_ring *learn_as_another(struct fixture *f, uint32_t epoch,
					    uint32_t primary)
{
	struct petal_ring_config *config = say_ring(f, RING, epoch, primary);
	struct daemon_ring *ring;

	config->recovering = false;
	strcpy(config->incs[0], "a");
	replica_epochs_reconcile(f->d);
	ring = replica_slots_by_id(f->d, RING);
	assert_non_null(ring);
	return ring;
}

static void end_in_order(struct fixture *f)
{
	f->lone.rings[0].id = 0;
	while (replica_flush(f->d))
		poll(NULL, 0, 1);
	assert_false(f->d->stop_failed);
	replica_end_in_order(f->d);
	end_life(f);
	begin_life(f);
	replica_end_read(f->d);
}

/* Where the disk's log ends after the next start, and what it lacks by the note. */
static uint64_t lacks(struct fixture *f, uint32_t epoch, uint64_t lsn)
{
	struct daemon_ring *speaker =
		replica_epochs_speaker(learn_as_another(f, 100, OTHER));
	struct petal_record_cursor end;

	assert_non_null(speaker);
	end = replica_epochs_end(speaker);
	assert_int_equal(end.epoch, epoch);
	assert_int_equal(end.lsn, lsn);
	return replica_end_lacks(f->d, speaker, &end);
}

/* START: the primary tells this backup where its log goes on. */
static void start_at(struct fixture *f, struct daemon_ring *ring,
		     const struct petal_record_cursor *at, unsigned records)
{
	const struct daemon_start start = {
		.ring = RING,
		.epoch = ring->config.epoch,
		.lines.bytes = 1 << 20,
		.offered = ring->backup.cursor,
		.start = *at,
		.whole_pos = at->pos + records * EXTENT,
	};

	replica_rings_started(f->d, OTHER, &start);
	if (!ring->backup.started) {
		struct daemon_start again = start;

		again.offered = ring->backup.cursor;
		replica_rings_started(f->d, OTHER, &again);
	}
	assert_true(ring->backup.started);
	ring->members[1].keyed = false; /* there is no wire */
}

/* So many records of its primary arrive, and go to the disk. */
static void receive(struct fixture *f, struct daemon_ring *ring, unsigned count)
{
	struct petal_record_cursor at = ring->backup.cursor;

	for (unsigned i = 0; i < count; i++) {
		struct petal_record_durable *record =
			(void *)petal_log_at(&ring->log, at.pos);

		memset((void *)record, 0, EXTENT);
		record->record.length = EXTENT - PETAL_RECORD_HEADER_BYTES;
		if (at.epoch != ring->config.epoch)
			record->record.type = PETAL_RECORD_TYPE_EPOCH_START;
		at.epoch = ring->config.epoch;
		record->payload_crc =
			petal_record_payload_crc(record, record->record.length);
		petal_record_stamp(record, &at);
	}
	ring->backup.landed = true;
	f->d->now_ns += PETAL_MS(2);
	replica_rings_step(f->d);
	assert_int_equal(ring->backup.cursor.lsn, at.lsn);
	f->d->now_ns += PETAL_MS(2);
	replica_rings_step(f->d);
	while (ring->backup.journal_busy)
		await_journal(f->d);
}

/* The next petald of this node has a log of two records on its disk. */
static void restart_with_log(struct fixture *f)
{
	struct daemon_ring *ring = learn(f, 1, OTHER, false);
	const struct petal_record_cursor nothing = { .pos = 0 };

	start_at(f, ring, &nothing, 2);
	receive(f, ring, 2);
	assert_true(ring->backup.whole);
	end_in_order(f);
}

/* ---- the primary ends ---- */

static void primary__that_was_never_stepped_has_all_on_disk(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(learn(f, 1, SELF, false)->role, DAEMON_PRIMARY);
	end_in_order(f);
	assert_int_equal(lacks(f, 1, 1), 0);
}

/* A heir that follows in epoch 2, with the log of its disk. */
static struct daemon_ring *follow(struct fixture *f)
{
	struct daemon_ring *ring;

	restart_with_log(f);
	learn_as_another(f, 1, OTHER);
	ring = learn(f, 2, SELF, true);
	assert_int_equal(ring->role, DAEMON_HEIR);
	assert_ok(replica_epochs_inherit(ring));
	return ring;
}

static void heir__that_follows_and_ends_at_once_has_all_on_disk(void **state)
{
	struct fixture *f = *state;

	follow(f)->has_all = true;
	end_in_order(f);
	assert_int_equal(lacks(f, 2, 3), 0);
}

/* Its epoch may lack what was acknowledged, and nobody was told so yet. */
static void heir__that_began_with_less_does_not_know(void **state)
{
	struct fixture *f = *state;

	follow(f)->has_all = false;
	end_in_order(f);
	assert_int_equal(lacks(f, 2, 3), PETAL_FAILOVER_UNKNOWN);
}

/* ---- a member ends during a failover ---- */

/* Its disk had nothing yet of the epoch before. */
static void end_before_epoch_2(struct fixture *f, uint32_t primary)
{
	learn(f, 1, SELF, false);
	learn(f, 2, primary, true);
	end_in_order(f);
	assert_int_equal(lacks(f, 1, 1), 0);
}

static void heir__that_waits_has_the_older_log_on_disk(void **state)
{
	end_before_epoch_2(*state, SELF);
}

static void backup__that_waits_has_the_older_log_on_disk(void **state)
{
	end_before_epoch_2(*state, OTHER);
}

/* Its disk speaks for it until it has the log of the next epoch. */
static void backup__that_was_restarted_knows_what_it_knew(void **state)
{
	struct fixture *f = *state;

	restart_with_log(f);
	learn_as_another(f, 1, OTHER);
	learn(f, 2, OTHER, true);
	end_in_order(f);
	assert_int_equal(lacks(f, 1, 2), 0);
}

/* At the start, a registry may have only older epochs than the disk. */
static void end_in_the_past(struct fixture *f, uint32_t primary)
{
	struct daemon_ring *ring;

	restart_with_log(f);
	ring = learn_as_another(f, 5, OTHER);
	start_at(f, ring, &ring->backup.cursor, 1);
	receive(f, ring, 1);
	end_in_order(f);
	assert_null(replica_epochs_speaker(learn_as_another(f, 3, primary)));
	end_in_order(f);
	assert_int_equal(lacks(f, 5, 3), 0);
}

static void backup__whose_registry_is_behind_knows_what_it_knew(void **state)
{
	end_in_the_past(*state, OTHER);
}

static void lost__primary_of_the_past_knows_what_it_knew(void **state)
{
	end_in_the_past(*state, SELF);
}

/* ---- a backup is behind ---- */

static void backup__of_a_new_ring_lacks_nothing(void **state)
{
	struct fixture *f = *state;

	learn(f, 1, OTHER, false);
	end_in_order(f);
	assert_int_equal(lacks(f, 0, 0), 0);
}

/* The ring's primary was the first to end. */
static void backup__of_a_new_ring_lacks_nothing_in_a_failover(void **state)
{
	struct fixture *f = *state;

	learn(f, 1, OTHER, false);
	learn(f, 2, OTHER, true);
	end_in_order(f);
	assert_int_equal(lacks(f, 0, 0), 0);
}

/* The first petald may have had what never came to the disk. */
static void backup__that_has_lost_its_memory_does_not_know(void **state)
{
	struct fixture *f = *state;

	learn_as_another(f, 1, OTHER);
	end_in_order(f);
	assert_int_equal(lacks(f, 0, 0), PETAL_FAILOVER_UNKNOWN);
}

/* Records of this epoch do not count until it has all, and are on its disk. */
static void backup__whose_log_goes_on_lacks_nothing(void **state)
{
	struct fixture *f = *state;
	struct daemon_ring *ring;

	restart_with_log(f);
	ring = learn_as_another(f, 2, OTHER);
	start_at(f, ring, &ring->backup.cursor, 5);
	receive(f, ring, 3);
	assert_false(ring->backup.whole);
	end_in_order(f);
	assert_int_equal(lacks(f, 2, 5), 0);
}

/* Memory had nine records, of which the disk has five. */
static void
backup__that_is_filled_in_the_same_epoch_lacks_the_rest(void **state)
{
	struct fixture *f = *state;
	struct daemon_ring *ring;

	restart_with_log(f);
	f->d->had[0].lsn = 9;
	ring = learn_as_another(f, 1, OTHER);
	start_at(f, ring, &ring->backup.cursor, 10);
	receive(f, ring, 3);
	end_in_order(f);
	assert_int_equal(lacks(f, 1, 5), 4);
}

/* Memory may have had records of this epoch, too, and nobody noted them. */
static void backup__that_is_filled_without_a_note_does_not_know(void **state)
{
	struct fixture *f = *state;
	struct daemon_ring *ring;

	restart_with_log(f);
	f->d->had_count = 0;
	ring = learn_as_another(f, 2, OTHER);
	start_at(f, ring, &ring->backup.cursor, 5);
	receive(f, ring, 3);
	end_in_order(f);
	assert_int_equal(lacks(f, 2, 5), PETAL_FAILOVER_UNKNOWN);
}

static void begin_anew(struct fixture *f, struct daemon_ring *ring)
{
	const struct petal_record_cursor later = {
		.pos = 20 * EXTENT, .lsn = 20, .epoch = 2, .crc = 7
	};

	start_at(f, ring, &later, 5);
	receive(f, ring, 3);
	assert_false(ring->backup.whole);
}

/* Its older log speaks for the disk until the new one is whole. */
static void backup__whose_log_began_anew_knows_what_it_knew(void **state)
{
	struct fixture *f = *state;

	restart_with_log(f);
	begin_anew(f, learn_as_another(f, 2, OTHER));
	end_in_order(f);
	assert_int_equal(lacks(f, 1, 2), 0);
}

/* While it had a vote it may have acknowledged more than its disk has. */
static void backup__that_has_dropped_a_whole_log_does_not_know(void **state)
{
	struct fixture *f = *state;
	struct daemon_ring *ring;

	restart_with_log(f);
	ring = learn_as_another(f, 2, OTHER);
	start_at(f, ring, &ring->backup.cursor, 0);
	replica_rings_step(f->d);
	assert_true(ring->backup.whole);
	petal_backup_stop(&ring->backup);
	begin_anew(f, ring);
	end_in_order(f);
	assert_int_equal(lacks(f, 1, 2), PETAL_FAILOVER_UNKNOWN);
}

/* ---- a backup has all of an epoch that it does not know to be open ---- */

static void end_after_call(struct fixture *f, bool has_all, uint64_t expected)
{
	struct daemon_ring *ring;

	restart_with_log(f);
	learn_as_another(f, 1, OTHER);
	ring = learn(f, 2, OTHER, true);
	replica_rings_called(f->d, RING, 2, has_all);
	start_at(f, ring, &ring->backup.cursor, 1);
	receive(f, ring, 1);
	assert_true(ring->backup.whole);
	end_in_order(f);
	assert_int_equal(lacks(f, 2, 3), expected);
}

static void backup__is_told_that_nothing_is_lost(void **state)
{
	end_after_call(*state, true, 0);
}

static void backup__that_was_not_told_does_not_know(void **state)
{
	end_after_call(*state, false, PETAL_FAILOVER_UNKNOWN);
}

/*
 * The primary has opened the epoch, and the backup's registry may not say so
 * yet. So it is told before it has a log by which it speaks.
 */
static void offered__backup_is_told_of_the_epoch_before_it_starts(void **state)
{
	struct fixture *f = *state;
	struct daemon_ring *ring = follow(f);
	const struct daemon_offer offer = {
		.ring = RING,
		.epoch = 2,
		.keys = { .data.bytes = DATA_BYTES, .lines.bytes = 1 << 20 },
	};

	strcpy(f->d->peers[OTHER].inc, "b");
	for (unsigned offers = 1; offers <= 2; offers++) {
		replica_rings_offered(f->d, OTHER, &offer);
		assert_int_equal(f->lone.sent[MESSAGE_START], offers);
		assert_int_equal(f->lone.sent[MESSAGE_CALL], offers);
		ring->config.recovering = false;
	}
}

/* The primary's registry may hear of this member's vote later than this member does. */
static void start__again_leaves_a_whole_log_its_vote(void **state)
{
	struct fixture *f = *state;
	struct daemon_ring *ring = learn(f, 1, OTHER, false);
	struct petal_record_cursor at = { .pos = 0 };

	start_at(f, ring, &at, 2);
	receive(f, ring, 2);
	replica_rings_peer_down(f->d, OTHER);
	at = ring->backup.cursor;
	start_at(f, ring, &at, 5);
	assert_ptr_equal(replica_epochs_speaker(ring), ring);
	assert_true(ring->backup.whole && ring->backup.exact);
}

/* The journal has last worked for a later epoch, whose log never became whole. */
static void heir__after_an_unfinished_epoch_keeps_its_log_on_disk(void **state)
{
	const struct petal_record_cursor at = { .pos = 8 * EXTENT,
						.lsn = 8,
						.epoch = 1 };
	struct fixture *f = *state;
	struct daemon_ring *ring = learn(f, 1, OTHER, false);

	start_at(f, ring, &at, 2);
	receive(f, ring, 2);
	learn(f, 2, OTHER, true);
	replica_rings_step(f->d);
	assert_int_equal(learn(f, 3, SELF, true)->role, DAEMON_HEIR);
	end_in_order(f);
	assert_int_equal(lacks(f, 1, 10), 0);
}

static void
kill__adds_no_file_to_a_directory_that_is_being_removed(void **state)
{
	struct fixture *f = *state;
	char note[256];

	replica_end_killed(f->d);
	assert_true(f->d->world.files.read(f->d, "ended", note, sizeof(note)) >
		    0);
	assert_ok(f->d->world.files.remove(f->d, "ended"));
	replica_end_killed(f->d);
	assert_int_equal(f->d->world.files.read(f->d, "ended", note,
						sizeof(note)),
			 -ENOENT);
}

static void read_note(struct replica *d, const char *note, size_t length)
{
	d->world.files.jot(d, "ended", note, length, false);
	replica_end_read(d);
}

/* A lower lsn would hide a loss. */
static void note__with_a_flipped_bit_is_ignored(void **state)
{
	struct fixture *f = *state;
	char note[256] = "", *crc;
	int length;

	restart_with_log(f);
	replica_end_killed(f->d);
	length = f->d->world.files.read(f->d, "ended", note, sizeof(note) - 1);
	for (int i = 0; i < length; i++) {
		note[i] ^= 1;
		read_note(f->d, note, (size_t)length);
		assert_int_equal(f->d->had_count, 0);
		note[i] ^= 1;
	}
	read_note(f->d, note, (size_t)length);
	assert_int_equal(f->d->had_count, 1);
	/* Release 0.3.0 writes no checksum. */
	crc = strstr(note, ",\"crc\"");
	assert_non_null(crc);
	strcpy(crc, "}");
	read_note(f->d, note, strlen(note));
	assert_int_equal(lacks(f, 1, 2), 0);
}

int main(void)
{
	struct CMUnitTest tests[] = {
#define TEST(name) \
	cmocka_unit_test_setup_teardown(name, setup_alone, teardown_alone)
		TEST(start__again_leaves_a_whole_log_its_vote),
		TEST(heir__after_an_unfinished_epoch_keeps_its_log_on_disk),
		TEST(primary__that_was_never_stepped_has_all_on_disk),
		TEST(heir__that_follows_and_ends_at_once_has_all_on_disk),
		TEST(heir__that_began_with_less_does_not_know),
		TEST(heir__that_waits_has_the_older_log_on_disk),
		TEST(backup__that_waits_has_the_older_log_on_disk),
		TEST(backup__that_was_restarted_knows_what_it_knew),
		TEST(backup__whose_registry_is_behind_knows_what_it_knew),
		TEST(lost__primary_of_the_past_knows_what_it_knew),
		TEST(backup__of_a_new_ring_lacks_nothing),
		TEST(backup__of_a_new_ring_lacks_nothing_in_a_failover),
		TEST(backup__that_has_lost_its_memory_does_not_know),
		TEST(backup__whose_log_goes_on_lacks_nothing),
		TEST(backup__that_is_filled_in_the_same_epoch_lacks_the_rest),
		TEST(backup__that_is_filled_without_a_note_does_not_know),
		TEST(backup__whose_log_began_anew_knows_what_it_knew),
		TEST(backup__that_has_dropped_a_whole_log_does_not_know),
		TEST(backup__is_told_that_nothing_is_lost),
		TEST(backup__that_was_not_told_does_not_know),
		TEST(note__with_a_flipped_bit_is_ignored),
		TEST(kill__adds_no_file_to_a_directory_that_is_being_removed),
		TEST(offered__backup_is_told_of_the_epoch_before_it_starts),
	};

	petal_test_split(tests, 4);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
