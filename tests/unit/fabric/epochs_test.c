/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a node makes of the rings in its registry when its memory has outlived
 * it. tests/unit/fabric/epochs.h says what is real here.
 */
#include "tests/unit/fabric/epochs.h"

#include "tests/parallel.h"

/* A ring of ours that is at rest, and the next petald has its memory. */
static void outlive(struct fixture *f)
{
	struct daemon_ring *ring;

	say_ring(f, RING, 1, SELF);
	replica_epochs_reconcile(f->d);
	ring = replica_slots_by_id(f->d, RING);
	assert_non_null(ring);
	assert_int_equal(ring->role, DAEMON_PRIMARY);
	replica_rings_step(f->d);
	await_journal(f->d);
	finish(ring);
	end_life(f);
	begin_life(f);
	assert_true(f->d->resumed);
}

/* ---- what it makes of them ---- */

static void kept__who_was_the_primary_has_lost_its_epoch(void **state)
{
	struct fixture *f = *state;
	struct daemon_ring *ring;

	outlive(f);
	ring = replica_slots_by_id(f->d, RING);
	assert_int_equal(ring->role, DAEMON_LOST);
	assert_non_null(replica_epochs_speaker(ring));
	assert_int_equal(replica_epochs_end(ring->older).lsn, 1);
}

static uint64_t oldest_in_journal(const struct fixture *f)
{
	struct petal_journal_stats stats;

	petal_journal_stats(f->d->journal, &stats);
	return PETAL_RUNS_KEY_RING(stats.oldest_ring);
}

/* By that the disk knows how far the log went. */
static void kept__ring_at_rest_keeps_its_last_batch(void **state)
{
	struct fixture *f = *state;

	outlive(f);
	assert_int_equal(oldest_in_journal(f), RING);
	say_ring(f, RING, 2, 2);
	replica_epochs_reconcile(f->d);
	assert_int_equal(replica_slots_by_id(f->d, RING)->role, DAEMON_BACKUP);
	replica_rings_step(f->d);
	assert_int_equal(oldest_in_journal(f), RING);
}

static void assert_follows(struct fixture *f)
{
	struct daemon_ring *ring = replica_slots_by_id(f->d, RING);

	assert_non_null(ring);
	assert_int_equal(ring->role, DAEMON_BACKUP);
	assert_int_equal(ring->config.epoch, 2);
	assert_non_null(ring->older);
	assert_int_equal(ring->older->config.epoch, 1);
	assert_int_equal(replica_epochs_end(ring->older).lsn, 1);
}

/* No memory for the log that is to follow, or an adapter that refuses it. */
static void kept__ring_that_cannot_be_opened_is_tried_again(void **state)
{
	struct fixture *f = *state;

	outlive(f);
	say_ring(f, RING, 2, 2);
	end_life(f);
	f->lone.wire_says = -ENOMEM;
	begin_life(f);
	assert_null(replica_slots_by_id(f->d, RING));
	assert_int_equal(replica_keep_epoch(f->d, RING), 1);
	f->lone.wire_says = 0;
	replica_epochs_reopen(f->d);
	assert_null(replica_slots_by_id(f->d, RING));
	f->d->now_ns += PETAL_S(1);
	replica_epochs_reopen(f->d);
	assert_follows(f);
}

/* A member that is up, and silent since now. */
static uint64_t link_member(struct fixture *f)
{
	uint64_t due_ns = petal_clock_now_ns();

	f->d->members.peer_count = 1;
	f->d->members.peers[0] = (struct petal_member_peer){
		.node = { .node = 2 },
		.link = PETAL_MEMBER_LINKED,
		.due_ns = due_ns,
	};
	return due_ns;
}

/* Otherwise a ring that stays closed would hide the death of a member's host. */
static void spare__members_only_when_the_ring_is_open(void **state)
{
	struct fixture *f = *state;
	uint64_t due_ns = link_member(f);
	const uint64_t *spared_ns = &f->d->members.peers[0].due_ns;

	say_ring(f, RING, 1, 2);
	f->lone.wire_says = -ENOMEM;
	for (unsigned i = 0; i < 3; i++) {
		replica_epochs_reconcile(f->d);
		assert_null(replica_slots_by_id(f->d, RING));
		assert_int_equal(*spared_ns, due_ns);
	}
	f->lone.wire_says = 0;
	replica_epochs_reconcile(f->d);
	assert_non_null(replica_slots_by_id(f->d, RING));
	assert_true(*spared_ns >= due_ns + PETAL_S(1));
	due_ns = *spared_ns;
	replica_epochs_reconcile(f->d);
	assert_int_equal(*spared_ns, due_ns);
}

static void spare__members_only_when_the_heir_has_followed(void **state)
{
	struct fixture *f = *state;
	const uint64_t *spared_ns;
	struct daemon_ring *ring;
	uint64_t due_ns;

	outlive(f);
	spared_ns = &f->d->members.peers[0].due_ns;
	say_ring(f, RING, 2, SELF);
	replica_epochs_reconcile(f->d);
	ring = replica_slots_by_id(f->d, RING);
	assert_int_equal(ring->role, DAEMON_HEIR);
	due_ns = link_member(f);
	f->lone.wire_says = -ENOMEM;
	for (unsigned i = 0; i < 3; i++) {
		assert_outcome(replica_epochs_inherit(ring), -ENOMEM);
		assert_int_equal(*spared_ns, due_ns);
	}
	f->lone.wire_says = 0;
	assert_ok(replica_epochs_inherit(ring));
	assert_true(*spared_ns >= due_ns + PETAL_S(1));
}

/* It was the primary's log, whatever became of the slot that it is in. */
static void kept__log_that_goes_on_speaking_is_kept_again(void **state)
{
	struct fixture *f = *state;

	outlive(f);
	say_ring(f, RING, 2, 2);
	f->lone.wire_says = -ENOMEM;
	replica_epochs_reconcile(f->d);
	f->lone.wire_says = 0;
	replica_epochs_reconcile(f->d);
	assert_follows(f);
	end_life(f);
	begin_life(f);
	assert_true(f->d->resumed);
	assert_follows(f);
}

/* Its memory was never whole, and waits for others to say that they write no more. */
static void kept__ring_that_was_deleted_costs_the_others_nothing(void **state)
{
	struct fixture *f = *state;

	say_ring(f, RING, 1, 2);
	replica_epochs_reconcile(f->d);
	assert_non_null(replica_slots_by_id(f->d, RING));
	f->lone.rings[0].id = 0;
	replica_epochs_reconcile(f->d);
	assert_null(replica_slots_by_id(f->d, RING));
	end_life(f);
	begin_life(f);
	assert_true(f->d->resumed);
}

/* Otherwise an upgrade that was begun would delete what the other nodes have. */
static void kept__ring_of_a_value_that_a_later_release_wrote(void **state)
{
	struct fixture *f = *state;

	say_ring(f, RING, 1, 2);
	replica_epochs_reconcile(f->d);
	assert_non_null(replica_slots_by_id(f->d, RING));
	f->lone.value = "{\"rows\":1}";
	replica_epochs_reconcile(f->d);
	assert_non_null(replica_slots_by_id(f->d, RING));
	f->lone.value = NULL;
	f->lone.rings[0].id = 0;
	replica_epochs_reconcile(f->d);
	assert_null(replica_slots_by_id(f->d, RING));
}

/* By a registry that is behind it could be a ring that others have by now. */
static void resumed__new_ring_opens_when_the_registry_is_checked(void **state)
{
	struct fixture *f = *state;
	struct daemon_ring *ring;

	end_life(f);
	begin_life(f);
	assert_true(f->d->resumed && lone_barrier(f->d) != NULL);
	say_ring(f, RING, 1, SELF);
	replica_epochs_reconcile(f->d);
	assert_null(replica_slots_by_id(f->d, RING));
	lone_answer(f->d);
	ring = replica_slots_by_id(f->d, RING);
	assert_non_null(ring);
	assert_int_equal(ring->role, DAEMON_PRIMARY);
}

/* Its next process begins with nothing. */
static void lose_directory(struct fixture *f)
{
	char path[PATH_MAX];

	end_life(f);
	snprintf(path, sizeof(path), "%s/" PETAL_PROMISE_FILE, f->dir);
	assert_int_equal(unlink(path), 0);
	f->lone.began = true;
	begin_life(f);
}

/* It may have left the epoch that it is told of, and have forgotten that. */
static void forgetful__node_opens_no_ring_before_it_is_checked(void **state)
{
	struct fixture *f = *state;
	struct petal_ring_config called = *say_ring(f, RING, 2, 2);

	f->lone.began = f->lone.joins = true;
	replica_epochs_reconcile(f->d);
	replica_epochs_learn(f->d, &called);
	assert_null(replica_slots_by_id(f->d, RING));
	/* An old leader may have said so: it is asked again, when we have our vote. */
	lone_answer(f->d);
	assert_true(f->d->checks_late && !f->d->checked);
	assert_null(replica_slots_by_id(f->d, RING));
	f->lone.joins = false;
	replica_check_begin(f->d);
	lone_answer(f->d);
	assert_true(f->d->checked);
	assert_non_null(replica_slots_by_id(f->d, RING));
}

/*
 * A node that stands by begins its log of the registry at once, and is killed before it
 * was told all. The next process finds a log, which is no sign that nothing was lost.
 */
static void forgetful__node_stays_so_until_it_is_checked(void **state)
{
	struct fixture *f = *state;
	struct petal_ring_config called;

	lose_directory(f);
	called = *say_ring(f, RING, 2, 2);
	for (unsigned life = 0; life < 3; life++) {
		replica_epochs_reconcile(f->d);
		replica_epochs_learn(f->d, &called);
		assert_null(replica_slots_by_id(f->d, RING));
		end_life(f);
		begin_life(f);
		f->lone.began = false;
	}
	assert_null(replica_slots_by_id(f->d, RING));
	lone_answer(f->d);
	assert_non_null(replica_slots_by_id(f->d, RING));
	/* From now on it remembers. */
	end_life(f);
	begin_life(f);
	assert_false(f->d->checked);
	assert_non_null(replica_slots_by_id(f->d, RING));
}

/* Else there would be no room for others, one day. */
static void checked__promises_of_rings_that_are_gone_are_forgotten(void **state)
{
	struct petal_ring_config called;
	struct fixture *f = *state;

	assert_ok(petal_promise_raise(&f->d->promise, RING, 3));
	assert_ok(petal_promise_raise(&f->d->promise, 100, 3));
	assert_ok(petal_promise_raise(&f->d->promise, 101, 3));
	assert_ok(petal_promise_flush(&f->d->promise));
	say_ring(f, RING, 3, 2);
	end_life(f);
	begin_life(f);
	assert_true(lone_barrier(f->d) != NULL);
	/* One that we were told of before our registry was. */
	called = *say_ring(f, 102, 2, 2);
	f->lone.rings[1].id = 0;
	called.version++;
	replica_epochs_learn(f->d, &called);
	assert_ok(petal_promise_raise(&f->d->promise, 102, 2));
	lone_answer(f->d);
	assert_int_equal(petal_promise_epoch(&f->d->promise, RING), 3);
	assert_int_equal(petal_promise_epoch(&f->d->promise, 100), 0);
	assert_int_equal(petal_promise_epoch(&f->d->promise, 101), 0);
	assert_int_equal(petal_promise_epoch(&f->d->promise, 102), 2);
	assert_int_equal(f->d->promise.count, 2);
}

/*
 * Others told us of it, and our registry, which is behind, catches up just after
 * we looked: what we hold of the ring has been counted on.
 */
static void reconcile__keeps_what_the_registry_did_not_have_yet(void **state)
{
	struct fixture *f = *state;
	struct daemon_ring *ring;
	struct petal_ring_config told;

	say_ring(f, RING, 1, 2);
	told = f->lone.rings[0];
	f->lone.rings[0].id = 0;
	f->lone.revision = 0;
	replica_epochs_learn(f->d, &told);
	ring = replica_slots_by_id(f->d, RING);
	assert_non_null(ring);
	f->lone.next_revision = told.version;
	replica_epochs_reconcile(f->d);
	assert_false(ring->closing);
	/* Now it is known to be gone. */
	replica_epochs_reconcile(f->d);
	assert_true(ring->closing);
}

/* All that was acknowledged is done, and the node ends as it should. */
static void rest__disk_knows_how_far_the_log_went(void **state)
{
	struct fixture *f = *state;
	struct daemon_ring *ring;
	uint64_t end_lsn;

	f->d->config.keep_memory_ns = 0;
	say_ring(f, RING, 1, SELF);
	replica_epochs_reconcile(f->d);
	ring = replica_slots_by_id(f->d, RING);
	replica_rings_step(f->d);
	await_journal(f->d);
	finish(ring);
	replica_rings_step(f->d);
	end_lsn = ring->primary.accepted.lsn;
	assert_true(end_lsn > 0);
	petal_keep_close(&f->d->keep);
	end_life(f);
	petal_keep_end(f->dir);
	begin_life(f);
	assert_false(f->d->resumed);
	say_ring(f, RING, 2, 2);
	replica_epochs_reconcile(f->d);
	ring = replica_slots_by_id(f->d, RING);
	assert_non_null(ring);
	assert_int_equal(replica_epochs_end(ring).lsn, end_lsn);
}

/* The failover begins another epoch then: see follow_test.c. */
static void damage__that_a_primary_finds_is_noted(void **state)
{
	struct fixture *f = *state;
	struct daemon_ring *ring;

	say_ring(f, RING, 1, SELF);
	replica_epochs_reconcile(f->d);
	ring = replica_slots_by_id(f->d, RING);
	replica_rings_step(f->d);
	await_journal(f->d);
	assert_false(ring->damaged);
	ring->primary.damaged = true;
	replica_rings_step(f->d);
	assert_true(ring->damaged);
}

/* It would clear memory that the journal reads: it waits for another answer. */
static void start__elsewhere_waits_for_the_journal(void **state)
{
	struct fixture *f = *state;
	struct daemon_start start = {
		.ring = RING,
		.epoch = 1,
		.lines.bytes = 1 << 20,
		.start = { .pos = 640, .lsn = 3, .epoch = 1, .crc = 1 },
	};
	struct daemon_ring *ring;

	say_ring(f, RING, 1, 2);
	replica_epochs_reconcile(f->d);
	ring = replica_slots_by_id(f->d, RING);
	/* What it restored of its disk is journaled anew. */
	ring->backup.cursor =
		(struct petal_record_cursor){ .pos = 128, .lsn = 1 };
	start.offered = ring->backup.cursor;
	petal_renewal_begin(&ring->backup.renewal, 64, 128);
	ring->backup.journal_busy = true;
	replica_rings_started(f->d, 2, &start);
	assert_int_equal(ring->backup.cursor.lsn, 1);
	ring->backup.journal_busy = false;
	replica_rings_started(f->d, 2, &start);
	assert_int_equal(ring->backup.cursor.lsn, 3);
}

/* The primary has said how it sees this member, to a question of that time. */
static void tell_view(struct daemon_ring *ring, enum daemon_view view,
		      uint64_t asked_ns)
{
	ring->views[ring->self] = (uint8_t)view;
	ring->views_ns = asked_ns;
	replica_rings_step(ring->daemon);
}

static void start__that_the_primary_has_forgotten_is_asked_again(void **state)
{
	struct fixture *f = *state;
	struct replica *d = f->d;
	struct daemon_start start = { .ring = RING,
				      .epoch = 1,
				      .lines.bytes = 1 << 20 };
	struct daemon_ring *ring;

	say_ring(f, RING, 1, 2);
	replica_epochs_reconcile(d);
	ring = replica_slots_by_id(d, RING);
	d->peers[2].up = true;
	strcpy(d->peers[2].inc, "b");
	replica_rings_step(d);
	assert_int_equal(f->lone.sent[MESSAGE_OFFER], 1);
	replica_rings_started(d, 2, &start);
	assert_true(ring->backup.started);

	/* This question may have come to the primary before the offer. */
	tell_view(ring, DAEMON_VIEW_AWAY, d->now_ns);
	assert_true(ring->backup.started);
	d->now_ns++;
	tell_view(ring, DAEMON_VIEW_CATCHING_UP, d->now_ns);
	assert_true(ring->backup.started);
	assert_int_equal(f->lone.sent[MESSAGE_OFFER], 1);

	tell_view(ring, DAEMON_VIEW_AWAY, d->now_ns);
	assert_int_equal(f->lone.sent[MESSAGE_OFFER], 2);
	replica_rings_started(d, 2, &start);
	replica_rings_step(d);
	assert_true(ring->backup.started);
}

/* What the node says on standard error as it becomes the primary; to be freed. */
static char *inherit_aloud(struct daemon_ring *ring)
{
	int err_fd = dup(STDERR_FILENO), fd = memfd_create("said", 0);
	char *said = calloc(1, 4096);

	dup2(fd, STDERR_FILENO);
	assert_ok(replica_epochs_inherit(ring));
	dup2(err_fd, STDERR_FILENO);
	assert_true(pread(fd, said, 4095, 0) > 0);
	close(err_fd);
	close(fd);
	return said;
}

/* Nothing is missing for its level, but for what was lost before that epoch. */
static void survivor__has_all_unless_there_was_a_loss_before(void **state)
{
	static const struct {
		uint32_t loss;
		bool has_all;
	} epochs[] = { { 0, true }, { 2, false }, { 4, false }, { 3, true } };
	struct fixture *f = *state;

	outlive(f);
	for (uint32_t i = 0; i < sizeof(epochs) / sizeof(epochs[0]); i++) {
		struct petal_ring_config *config =
			say_ring(f, RING, i + 2, SELF);
		struct daemon_ring *ring;
		char *said;

		config->source = PETAL_RING_CONFIG_SURVIVOR;
		config->level.least = PETAL_LEVEL_MEM3;
		config->level.epoch = 1;
		config->loss.epoch = epochs[i].loss;
		replica_epochs_reconcile(f->d);
		ring = replica_slots_by_id(f->d, RING);
		assert_int_equal(ring->role, DAEMON_HEIR);
		said = inherit_aloud(ring);
		assert_non_null(strstr(said, "goes on with this member alone"));
		assert_int_equal(
			strstr(said, "no acknowledged record is lost") != NULL,
			epochs[i].has_all);
		free(said);
	}
}

static bool is_readable(int fd)
{
	struct pollfd told = { .fd = fd, .events = POLLIN };

	return poll(&told, 1, 0) == 1;
}

/* A process of this host uses the ring at node 2. */
/* The signal of a program that uses the ring at another host. */
static int follow(struct replica *d)
{
	struct daemon_ring *ring = replica_slots_by_id(d, RING);

	assert_int_equal(ring->moved_fd, -1);
	return ring->moved_fd = d->world.programs.open_signal(d);
}

static void moved__only_another_primary_is_told_of(void **state)
{
	struct fixture *f = *state;
	int told, later;

	say_ring(f, RING, 1, 2);
	replica_epochs_reconcile(f->d);
	told = dup(follow(f->d));
	say_ring(f, RING, 2, 2);
	replica_epochs_reconcile(f->d);
	assert_false(is_readable(told));
	say_ring(f, RING, 3, 3);
	replica_epochs_reconcile(f->d);
	assert_true(is_readable(told));
	/* The end of this node moves no ring. */
	later = dup(follow(f->d));
	replica_epochs_stop(f->d);
	assert_false(is_readable(later));
	close(told);
	close(later);
}

static void full__ring_is_opened_when_another_has_gone(void **state)
{
	struct fixture *f = *state;
	struct replica *d = f->d;

	for (unsigned i = 0; i < DAEMON_RINGS_MAX; i++) {
		d->rings[i].used = true;
		d->rings[i].config.id = 1000 + i;
		d->rings[i].config.version = UINT64_MAX;
	}
	d->slots_end = DAEMON_RINGS_MAX;
	say_ring(f, RING, 1, 2);
	replica_epochs_reconcile(d);
	assert_null(replica_slots_by_id(d, RING));
	for (unsigned i = 0; i < DAEMON_RINGS_MAX; i++)
		d->rings[i].used = false;
	d->now_ns += PETAL_S(1);
	replica_epochs_reopen(d);
	assert_non_null(replica_slots_by_id(d, RING));
}

static bool is_at(const struct daemon_ring *ring, enum petal_level level)
{
	return petal_load(&ring->log.marks->level_pos[level], PETAL_RELAXED) ==
	       ring->primary.accepted.pos;
}

/* A recovery would not accept that disk. Its memory may be named alone, while the disk hangs. */
static void disk__counts_only_when_the_registry_names_it(void **state)
{
	const struct daemon_offer offer = {
		.ring = RING,
		.epoch = 1,
		.keys = { .data.bytes = DATA_BYTES, .lines.bytes = 1 << 20 },
	};
	struct fixture *f = *state;
	struct daemon_ring *ring;

	for (unsigned unnamed = 0; unnamed < 2; unnamed++) {
		struct daemon_offer its = offer;

		its.ring += unnamed;
		strcpy(say_ring(f, its.ring, 1, SELF)->disks[unnamed], "old");
		replica_epochs_reconcile(f->d);
		ring = replica_slots_by_id(f->d, its.ring);
		f->d->peers[2] = (struct daemon_peer){ .up = true,
						       .inc = "b",
						       .disk = "e" };
		replica_rings_step(f->d);
		replica_rings_offered(f->d, 2, &its);
		while (replica_rings_step(f->d),
		       ring->primary.replication.disk_pos <
			       ring->primary.accepted.pos) {
			f->d->now_ns += PETAL_MS(2);
			if (ring->primary.replication.journal_busy)
				await_journal(f->d);
		}
		acknowledge(ring);
		replica_rings_step(f->d);
		assert_true(is_at(ring, PETAL_LEVEL_MEM2));
		assert_false(is_at(ring, PETAL_LEVEL_DISK2));
		say_ring(f, its.ring, 1, SELF);
		replica_epochs_reconcile(f->d);
		replica_rings_step(f->d);
		assert_true(is_at(ring, PETAL_LEVEL_DISK2));
	}
}

/* A log from the disk may have everything. But it is whole only when its node has got START. */
static void member__gets_no_vote_before_its_first_answer(void **state)
{
	struct daemon_offer offer = {
		.ring = RING,
		.epoch = 1,
		.keys = { .data.bytes = DATA_BYTES, .lines.bytes = 1 << 20 },
	};
	struct fixture *f = *state;
	struct petal_log_line line;
	struct daemon_ring *ring;

	say_ring(f, RING, 1, SELF);
	replica_epochs_reconcile(f->d);
	ring = replica_slots_by_id(f->d, RING);
	replica_rings_step(f->d);
	f->d->peers[2] =
		(struct daemon_peer){ .up = true, .inc = "new", .disk = "e" };
	offer.end = ring->primary.accepted;
	replica_rings_offered(f->d, 2, &offer);
	replica_rings_step(f->d);
	assert_true(ring->primary.replication.members[1].attached);
	assert_false(ring->primary.replication.members[1].asked);
	line = (struct petal_log_line){ { offer.end.pos, offer.end.pos, 0 } };
	petal_log_line_write(&ring->log.acks[1], &line);
	replica_rings_step(f->d);
	assert_true(ring->primary.replication.members[1].asked);
}

int main(void)
{
	struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			member__gets_no_vote_before_its_first_answer, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			disk__counts_only_when_the_registry_names_it, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			kept__who_was_the_primary_has_lost_its_epoch, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			kept__ring_at_rest_keeps_its_last_batch, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			kept__ring_that_cannot_be_opened_is_tried_again, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			spare__members_only_when_the_ring_is_open, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			spare__members_only_when_the_heir_has_followed, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			kept__log_that_goes_on_speaking_is_kept_again, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			kept__ring_that_was_deleted_costs_the_others_nothing,
			setup, teardown),
		cmocka_unit_test_setup_teardown(
			resumed__new_ring_opens_when_the_registry_is_checked,
			setup, teardown),
		cmocka_unit_test_setup_teardown(
			forgetful__node_opens_no_ring_before_it_is_checked,
			setup, teardown),
		cmocka_unit_test_setup_teardown(
			forgetful__node_stays_so_until_it_is_checked, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			reconcile__keeps_what_the_registry_did_not_have_yet,
			setup, teardown),
		cmocka_unit_test_setup_teardown(
			rest__disk_knows_how_far_the_log_went, setup, teardown),
		cmocka_unit_test_setup_teardown(
			damage__that_a_primary_finds_is_noted, setup, teardown),
		cmocka_unit_test_setup_teardown(
			start__elsewhere_waits_for_the_journal, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			start__that_the_primary_has_forgotten_is_asked_again,
			setup, teardown),
		cmocka_unit_test_setup_teardown(
			survivor__has_all_unless_there_was_a_loss_before, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			moved__only_another_primary_is_told_of, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			full__ring_is_opened_when_another_has_gone, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			kept__ring_of_a_value_that_a_later_release_wrote, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			checked__promises_of_rings_that_are_gone_are_forgotten,
			setup, teardown),
	};

	petal_test_split(tests, 4);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
