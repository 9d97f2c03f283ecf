/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests fabric/protocol/replication/recovery.h, on what a primary and a backup of
 * tests/sim/trio.h leave: equal bytes at equal positions, damage found wherever
 * it is, nothing beyond the seal, and a new epoch that hands out what was not
 * acknowledged, and nothing before its own first record counts.
 */
#include "tests/check.h"

#include "fabric/protocol/queues/private.h"
#include "fabric/protocol/replication/recovery.h"
#include "fabric/log/txn.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "tests/unit/fabric/duo.h"

#define MESSAGES 40u
#define DONE 15u
#define IDS 4u

struct fixture {
	struct duo d;
	struct petal_recovery of_primary, of_backup;
	struct petal_log next;
};

static void put(struct fixture *f, uint64_t number)
{
	duo_put(&f->d, number, 290);
}

/* Laps go by, then some messages stay, and some of those are acknowledged. */
static void work(struct fixture *f)
{
	for (unsigned n = 0; n < 700; n++) {
		put(f, 1000 + n);
		trio_rest(&f->d.t);
		duo_acknowledge(&f->d);
		trio_rest(&f->d.t);
	}
	for (unsigned n = 0; n < MESSAGES; n++) {
		put(f, n);
		trio_step(&f->d.t);
	}
	trio_rest(&f->d.t);
	/* The first one stays, so that all is retained. */
	for (unsigned n = 0; n <= DONE; n++) {
		struct petal_message message;

		assert_int_equal(trio_take(&f->d.worker, DUO_WORK, &message),
				 0);
		if (n > 0)
			assert_true(trio_forward(&f->d.worker, &message, 1,
						 NULL, 0) > 0);
	}
	trio_rest(&f->d.t);
}

static int setup_with(void **state, bool follows)
{
	struct trio_options options = duo_options(PETAL_S(100));
	struct fixture *f = calloc(1, sizeof(*f));

	options.known_ids = IDS;
	options.follows = follows;
	duo_open(&f->d, &options);
	duo_link(&f->d);
	*state = f;
	return 0;
}

static int setup_working(void **state)
{
	return setup_with(state, false);
}

/* The second queue has the messages of the first, too. */
static int setup_followed(void **state)
{
	return setup_with(state, true);
}

/* The primary is deposed, and has left the same as a fenced backup. */
static int setup(void **state)
{
	struct fixture *f;

	setup_working(state);
	f = *state;
	work(f);
	petal_primary_depose(&f->d.t.primary);
	petal_backup_fence(&f->d.t.members[1].backup);
	assert_ok(petal_primary_leaves(&f->d.t.primary, &f->of_primary));
	assert_ok(
		petal_backup_leaves(&f->d.t.members[1].backup, &f->of_backup));
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	if (f->next.data != NULL)
		petal_log_close(&f->next);
	duo_close(&f->d);
	free(f);
	return 0;
}

/* I8: the primary lives, has not heard of it, and writes on. */
static void fence__what_is_written_later_moves_nothing(void **state)
{
	struct fixture *f = *state;
	const struct petal_backup *fenced = &f->d.t.members[1].backup;
	const struct petal_backup *other = &f->d.t.members[2].backup;
	struct petal_recovery left, later;

	put(f, 1);
	trio_rest(&f->d.t);
	petal_backup_fence(&f->d.t.members[1].backup);
	assert_ok(petal_backup_leaves(fenced, &left));
	put(f, 2);
	trio_rest(&f->d.t);
	assert_ok(petal_backup_leaves(fenced, &later));
	assert_int_equal(later.end.lsn, left.end.lsn);
	assert_int_equal(later.end.pos, left.end.pos);
	assert_int_equal(other->cursor.lsn, left.end.lsn + 1);
	assert_int_equal(f->d.t.primary.replication.members[1].memory_pos,
			 left.end.pos);
}

/* Otherwise the primary would write it again, over bytes that the journal may be reading. */
static void stop__takes_a_record_that_has_landed(void **state)
{
	struct fixture *f = *state;
	struct trio *t = &f->d.t;
	const struct petal_backup *backup = &t->members[1].backup;
	uint64_t lsn;

	put(f, 1);
	trio_rest(t);
	lsn = backup->cursor.lsn;
	put(f, 2);
	t->hold[TRIO_WRITE][1] = true;
	trio_rest(t);
	assert_non_null(trio_find(t, TRIO_WRITE, 1));
	trio_deliver(t, trio_find(t, TRIO_WRITE, 1), UINT64_MAX);
	assert_int_equal(backup->cursor.lsn, lsn);
	trio_cut(t, 1);
	assert_int_equal(backup->cursor.lsn, lsn + 1);
}

static void open_next(struct fixture *f, const struct petal_recovery *r)
{
	struct petal_log_geometry geometry = f->d.t.log.geometry;

	geometry.epoch = 2;
	geometry.start_pos = r->base.pos;
	assert_ok(petal_log_open(&geometry, &f->next));
}

static void leaves__backup_and_primary_leave_the_same_log(void **state)
{
	struct fixture *f = *state;
	const struct petal_recovery *a = &f->of_primary, *b = &f->of_backup;

	assert_int_equal(a->end.lsn, b->end.lsn);
	assert_int_equal(a->end.crc, b->end.crc);
	assert_int_equal(a->end.epoch, b->end.epoch);
	assert_true(b->base.pos <= a->base.pos);
	assert_true(a->base.pos > DUO_DATA_BYTES);
	assert_ok(petal_recovery_check(a, NULL));
	assert_ok(petal_recovery_check(b, NULL));
	assert_true(a->exact && b->exact);
}

/* I3, I11: whatever member it comes from. */
static void copy__equal_bytes_at_equal_positions(void **state)
{
	struct fixture *f = *state;
	const struct petal_recovery *r = &f->of_backup;
	struct petal_record_cursor at = r->base;

	open_next(f, r);
	assert_ok(petal_recovery_copy(r, &f->next));
	assert_int_equal(petal_mpsc_tail(&f->next.ring), r->end.pos);
	while (at.pos < r->end.pos) {
		const uint8_t *from = petal_log_at(&f->d.t.log, at.pos);
		const uint8_t *to = petal_log_at(&f->next, at.pos);
		struct petal_record_cursor before = at;
		struct petal_mpsc_view view;

		assert_ok(petal_record_check(to, DUO_DATA_BYTES, &at));
		assert_memory_equal(to + 8, from + 8, 56);
		if (((const struct petal_record *)(const void *)to)->type !=
		    PETAL_RECORD_TYPE_PADDING)
			assert_memory_equal(to + 64, from + 64,
					    at.pos - before.pos - 64);
		assert_ok(petal_mpsc_peek(&f->next.ring, before.pos, &view));
		assert_int_equal(view.end, at.pos);
	}
	assert_int_equal(at.crc, r->end.crc);
}

static void check__any_flipped_byte_is_found(void **state)
{
	struct fixture *f = *state;
	struct petal_recovery *r = &f->of_backup;
	struct petal_record_cursor at = r->base;

	for (unsigned n = 0; n < 6; n++) {
		uint8_t *bytes = petal_log_at(r->log, at.pos);
		struct petal_record_durable *record = (void *)bytes;
		uint64_t used = PETAL_RECORD_HEADER_BYTES +
				(uint64_t)record->record.length;

		/* The commit word means nothing, nor does a padding's rest. */
		if (record->record.type == PETAL_RECORD_TYPE_PADDING)
			used = PETAL_RECORD_DURABLE_BYTES;
		for (uint64_t i = 8; i < used; i++) {
			uint64_t bad_lsn = 0;

			bytes[i] ^= 0x10;
			assert_outcome(petal_recovery_check(r, &bad_lsn),
				       -PETAL_ECORRUPT);
			assert_int_equal(bad_lsn, at.lsn + 1);
			bytes[i] ^= 0x10;
		}
		petal_log_walk(
			r->log, &at,
			at.pos + petal_record_extent(record->record.length));
	}
	assert_ok(petal_recovery_check(r, NULL));
}

static void copy__damage_is_not_copied(void **state)
{
	struct fixture *f = *state;
	const struct petal_recovery *r = &f->of_primary;

	petal_log_at(&f->d.t.log, r->base.pos)[70] ^= 1;
	open_next(f, r);
	assert_outcome(petal_recovery_copy(r, &f->next), -PETAL_ECORRUPT);
}

/* A slow disk: what it lacks is done, and nobody's memory has it any more. */
static void leaves__disk_behind_what_is_done_begins_anew(void **state)
{
	struct fixture *f = *state;
	struct petal_recovery left;
	uint64_t given;

	f->d.t.hold_disk[0] = true;
	for (unsigned n = 0; n < 8; n++) {
		put(f, n);
		trio_rest(&f->d.t);
		duo_acknowledge(&f->d);
		trio_rest(&f->d.t);
	}
	put(f, 8);
	trio_rest(&f->d.t);
	given = f->d.t.primary.replication.journaled_to.pos;
	assert_true(f->d.t.primary.trim_pos > given);
	petal_primary_depose(&f->d.t.primary);
	assert_ok(petal_primary_leaves(&f->d.t.primary, &left));
	assert_int_equal(left.journaled_to.pos, left.base.pos);
	assert_int_equal(left.journaled_to.lsn, left.base.lsn);
	assert_int_equal(left.journaled_to.crc, left.base.crc);
	assert_true(left.disk_pos <= given);
}

/* A disk is said to have what it has, also while it takes it once more. */
static void cut__what_a_renewed_disk_has_counts(void **state)
{
	struct fixture *f = *state;
	struct petal_recovery r;
	struct petal_record_cursor seal;

	work(f);
	f->d.t.hold_disk[0] = true;
	assert_ok(trio_renew(&f->d.t, 0));
	petal_primary_depose(&f->d.t.primary);
	assert_ok(petal_primary_leaves(&f->d.t.primary, &r));
	assert_int_equal(r.journaled_to.pos, r.base.pos);
	seal = r.base;
	petal_log_walk(r.log, &seal, r.base.pos + 5000);
	assert_true(r.disk_pos > seal.pos);
	petal_recovery_cut(&r, &seal);
	assert_int_equal(r.disk_pos, r.base.pos);
}

/* I9. */
static void cut__nothing_is_left_beyond_the_seal(void **state)
{
	struct fixture *f = *state;
	struct petal_recovery r = f->of_primary;
	struct petal_record_cursor seal = r.base;

	petal_log_walk(r.log, &seal, r.base.pos + 5000);
	assert_true(seal.pos > r.base.pos && seal.pos < r.end.pos);
	petal_recovery_cut(&r, &seal);
	assert_non_null(r.log);
	assert_int_equal(r.end.lsn, seal.lsn);
	assert_int_equal(r.end.crc, seal.crc);
	assert_false(r.exact);
	assert_true(r.disk_pos <= seal.pos);
	assert_true(r.journaled_to.pos <= seal.pos);
	assert_ok(petal_recovery_check(&r, NULL));
	/* Exactly at its end, or beyond: it stays as it is. */
	r = f->of_primary;
	petal_recovery_cut(&r, &r.end);
	assert_true(r.exact && r.end.lsn == f->of_primary.end.lsn);
	seal = r.end;
	seal.lsn++;
	seal.pos += 64;
	petal_recovery_cut(&r, &seal);
	assert_true(r.exact && r.end.lsn == f->of_primary.end.lsn);
	/* Another record lies there: it was another log. */
	seal = r.base;
	petal_log_walk(r.log, &seal, r.base.pos + 5000);
	seal.crc ^= 1;
	petal_recovery_cut(&r, &seal);
	assert_null(r.log);
}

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

/* Members and a disk that do nothing but what the test says for them. */
static const struct petal_primary_port nobody = { .write = no_write,
						  .order = no_order,
						  .journal = no_journal,
						  .admit = no_order,
						  .signal = no_signal };

/* A backup that says it has everything up to there. */
static void say_line(struct petal_primary *p, unsigned member, uint64_t pos,
		     uint64_t disk_pos)
{
	const struct petal_log_line line = { { pos, disk_pos, 0 } };

	petal_log_line_write(&p->log->acks[member], &line);
	assert_ok(petal_primary_acked(p, member));
	assert_ok(petal_primary_step(p, 1));
}

static void say(struct petal_primary *p, unsigned member, uint64_t pos)
{
	say_line(p, member, pos, 0);
}

static void say_all(struct petal_primary *p, unsigned member, uint64_t pos)
{
	say_line(p, member, pos, pos);
}

/* I7, I14. */
static void open__hands_out_what_was_not_acknowledged(void **state)
{
	struct fixture *f = *state;
	const struct petal_recovery *r = &f->of_backup;
	static struct petal_primary p;
	struct petal_record_cursor start;
	struct petal_queue_counts counts;
	bool exact;

	open_next(f, r);
	assert_ok(petal_recovery_copy(r, &f->next));
	assert_ok(petal_primary_open(&p, &f->next, 1, &nobody, r));
	assert_int_equal(p.accepted.lsn, r->end.lsn + 1);
	assert_int_equal(p.accepted.epoch, 2);
	petal_primary_join(&p, 2, &f->d.t.members[2].backup.cursor, true, true,
			   true, &start, &exact);
	assert_int_equal(start.pos, r->end.pos);
	assert_true(exact);
	say(&p, 2, r->end.pos);
	assert_false(petal_primary_started(&p));
	assert_int_equal(p.dispatched_pos, r->base.pos);
	say(&p, 2, p.accepted.pos);
	assert_true(petal_primary_started(&p));
	petal_queue_counts(&f->next.queues[DUO_WORK - 1], &counts);
	assert_int_equal(counts.ready, MESSAGES - DONE);
	assert_int_equal(counts.enqueued, MESSAGES - DONE);
	/* I13: and it knows who put them. */
	assert_ok(petal_sessions_find(&p.replication.sessions,
				      f->d.source.session,
				      f->d.source.sequence));
	assert_outcome(petal_sessions_find(&p.replication.sessions,
					   f->d.source.session,
					   f->d.source.sequence + 1),
		       -ENOENT);
	assert_true(petal_primary_lsn(&p, f->d.source.session,
				      f->d.source.sequence) > 0);
	assert_int_equal(petal_primary_lsn(&p, f->d.source.session, 1), 0);
	petal_primary_close(&p);
}

/* A look at the log for each record would stop the ring of all others. */
static void lsn__is_known_without_the_log(void **state)
{
	struct fixture *f = *state;
	const struct petal_recovery *r = &f->of_backup;
	const struct petal_primary *before = &f->d.t.primary;
	uint64_t session = f->d.source.session;
	uint64_t last = f->d.source.sequence;
	static struct petal_primary p;

	open_next(f, r);
	assert_ok(petal_recovery_copy(r, &f->next));
	assert_ok(petal_primary_open(&p, &f->next, 1, &nobody, r));
	memset(f->next.data, 0, f->next.geometry.data_bytes);
	for (uint64_t n = last; n > last - MESSAGES + DONE; n--) {
		uint64_t lsn = petal_primary_lsn(&p, session, n);

		assert_true(lsn > 0);
		assert_int_equal(lsn, petal_primary_lsn(before, session, n));
	}
	/* The table of sessions has the last one, even if its record was not kept. */
	memset(p.replication.last, 0,
	       PETAL_SESSIONS_MAX * sizeof(p.replication.last[0]));
	assert_int_equal(petal_primary_lsn(&p, session, last),
			 petal_primary_lsn(before, session, last));
	petal_primary_close(&p);
}

/* The next primary. */
static void succeed_alone(struct fixture *f, struct petal_primary *p)
{
	const struct petal_recovery *r = &f->of_backup;

	petal_primary_depose(&f->d.t.primary);
	petal_backup_fence(&f->d.t.members[1].backup);
	assert_ok(
		petal_backup_leaves(&f->d.t.members[1].backup, &f->of_backup));
	open_next(f, r);
	assert_ok(petal_recovery_copy(r, &f->next));
	assert_ok(petal_primary_open(p, &f->next, 1, &nobody, r));
}

/* And it has member 2 with it. */
static void succeed(struct fixture *f, struct petal_primary *p)
{
	struct petal_record_cursor start;
	bool exact;

	succeed_alone(f, p);
	petal_primary_join(p, 2, &f->d.t.members[2].backup.cursor, true, true,
			   true, &start, &exact);
	say(p, 2, p->accepted.pos);
}

/* say() steps at 1 ns of another clock, and what is over here counts for nothing. */
static void open__delay_begins_anew(void **state)
{
	struct fixture *f = *state;
	const struct petal_output later = { .queue = DUO_WORK,
					    .length = 5,
					    .bytes = "later",
					    .after_ns = PETAL_S(10) };
	static struct petal_primary p;
	struct petal_queue_counts counts;

	assert_true(trio_forward(&f->d.source, NULL, 0, &later, 1) > 0);
	trio_rest(&f->d.t);
	f->d.t.now_ns += PETAL_S(9);
	trio_rest(&f->d.t);
	succeed(f, &p);
	petal_queue_counts(&f->next.queues[DUO_WORK - 1], &counts);
	assert_int_equal(counts.delayed, 1);
	assert_ok(petal_primary_step(&p, PETAL_S(10)));
	petal_queue_counts(&f->next.queues[DUO_WORK - 1], &counts);
	assert_int_equal(counts.delayed, 1);
	assert_ok(petal_primary_step(&p, PETAL_S(10) + PETAL_MS(1)));
	petal_queue_counts(&f->next.queues[DUO_WORK - 1], &counts);
	assert_int_equal(counts.ready, 1);
	petal_primary_close(&p);
}

/* What finds no room at first is not put off by that, nor by what comes after it. */
static void open__delay_goes_on_behind_a_full_table(void **state)
{
	struct fixture *f = *state;
	const struct petal_output later = { .queue = DUO_WORK,
					    .length = 5,
					    .bytes = "later",
					    .after_ns = PETAL_S(3600) };
	static struct primary_batch more = {
		.copies = { { .queue = DUO_WORK } }, .copy_count = 1
	};
	static struct petal_primary p;
	struct petal_queue *queue = &f->next.queues[DUO_WORK - 1];
	struct petal_queue_item item;
	struct petal_queue_lease lease;
	uint32_t redelivered;
	uint64_t end_pos;
	unsigned count = 0;

	for (unsigned i = 0; i < 16; i++)
		assert_true(trio_forward(&f->d.source, NULL, 0, &later, 1) > 0);
	trio_rest(&f->d.t);
	f->d.t.log.geometry.queues[DUO_WORK - 1].slot_count = 4;
	succeed(f, &p);
	assert_true(petal_primary_step(&p, PETAL_S(1800)) >= 0);
	assert_ok(primary_put_batch(&p, &more, &end_pos));
	for (unsigned i = 0; i < 100; i++) {
		uint64_t now_ns = PETAL_S(3601) + i * PETAL_MS(10);
		struct petal_log_line line = { { p.accepted.pos, 0, 0 } };

		petal_log_line_write(&p.log->acks[2], &line);
		assert_ok(petal_primary_acked(&p, 2));
		assert_true(petal_primary_step(&p, now_ns) >= 0);
		while (petal_queue_take(queue, 1, now_ns, &item, &lease,
					&redelivered) == 0) {
			assert_ok(petal_queue_settle(queue, &lease, 0));
			count++;
		}
	}
	assert_int_equal(count, 17);
	petal_primary_close(&p);
}

/* Of what had lapsed nothing is there; what had not has all of its time again. */
static void open__what_lapsed_does_not_come_back(void **state)
{
	struct fixture *f = *state;
	struct petal_output output = { .queue = DUO_WORK,
				       .length = 5,
				       .bytes = "stale",
				       .expires_ns = PETAL_S(10) };
	static struct petal_primary p;
	struct petal_queue_counts counts;
	struct petal_message message;

	/* One in hand, so that all is retained. */
	put(f, 0);
	trio_rest(&f->d.t);
	assert_ok(trio_take(&f->d.worker, DUO_WORK, &message));
	assert_true(trio_forward(&f->d.source, NULL, 0, &output, 1) > 0);
	trio_rest(&f->d.t);
	f->d.t.now_ns += PETAL_S(5);
	assert_true(trio_forward(&f->d.source, NULL, 0, &output, 1) > 0);
	trio_rest(&f->d.t);
	f->d.t.now_ns += PETAL_S(5);
	trio_rest(&f->d.t);
	succeed(f, &p);
	petal_queue_counts(&f->next.queues[DUO_WORK - 1], &counts);
	assert_int_equal(counts.enqueued, 2);
	assert_int_equal(counts.ready, 2);
	assert_ok(petal_primary_step(&p, PETAL_S(10)));
	petal_queue_counts(&f->next.queues[DUO_WORK - 1], &counts);
	assert_int_equal(counts.lapsed, 0);
	/* The record of one step is accepted by the next. */
	assert_int_equal(petal_primary_step(&p, PETAL_S(10) + PETAL_MS(1)), 1);
	assert_ok(petal_primary_step(&p, PETAL_S(10) + PETAL_MS(1)));
	petal_queue_counts(&f->next.queues[DUO_WORK - 1], &counts);
	assert_int_equal(counts.lapsed, 1);
	petal_primary_close(&p);
}

/* The one that was acknowledged so is not there, and the other is: by its name. */
static void open__what_was_carried_is_there_once(void **state)
{
	struct fixture *f = *state;
	const struct petal_output later = { .queue = DUO_WORK,
					    .length = 5,
					    .bytes = "later",
					    .after_ns = PETAL_S(1000) };
	uint64_t sequence = trio_forward(&f->d.source, NULL, 0, &later, 1);
	int64_t lsn;
	static struct petal_primary p;
	struct petal_queue_counts counts;
	struct petal_queue_found found;

	trio_rest(&f->d.t);
	lsn = trio_outcome(&f->d.source, sequence);
	for (unsigned n = 0; n < 300; n++) {
		put(f, n);
		trio_rest(&f->d.t);
		duo_acknowledge(&f->d);
		f->d.t.now_ns += PETAL_S(1);
		trio_rest(&f->d.t);
	}
	succeed(f, &p);
	petal_queue_counts(&f->next.queues[DUO_WORK - 1], &counts);
	assert_int_equal(counts.enqueued, 1);
	assert_int_equal(counts.delayed, 1);
	assert_int_equal(counts.carried, 0);
	assert_ok(petal_queue_next(&f->next.queues[DUO_WORK - 1], 0, &found));
	assert_int_equal(found.item.lsn, lsn);
	/* What was over when it was last carried is over here, too. */
	assert_true(found.due_ns < PETAL_S(990));
	petal_primary_close(&p);
}

/* Its old place is all that one who was away has: in whatever epoch it comes back. */
static void open__what_was_carried_is_there_before_it_is_trimmed(void **state)
{
	struct fixture *f = *state;
	const struct petal_output later = { .queue = DUO_WORK,
					    .length = 5,
					    .bytes = "later",
					    .after_ns = PETAL_S(1000) };
	const struct petal_record_cursor *theirs =
		&f->d.t.members[2].backup.cursor;
	static struct petal_primary p;
	struct petal_record_cursor start;
	struct petal_message message;
	bool exact;

	assert_true(trio_forward(&f->d.source, NULL, 0, &later, 1) > 0);
	for (unsigned n = 0; f->d.t.primary.retention.carry.end_pos == 0; n++) {
		assert_true(n < 300);
		put(f, n);
		trio_rest(&f->d.t);
		/* One is in hand, and so the log goes back to before it left. */
		if (n == 10) {
			assert_ok(trio_take(&f->d.worker, DUO_WORK, &message));
			trio_cut(&f->d.t, 2);
		} else {
			duo_acknowledge(&f->d);
		}
		trio_rest(&f->d.t);
	}
	succeed_alone(f, &p);
	petal_primary_join(&p, 0, &f->d.t.primary.accepted, true, true, true,
			   &start, &exact);
	say(&p, 0, p.accepted.pos);
	assert_int_equal(p.trim_pos, message.pos);
	petal_primary_join(&p, 2, theirs, true, true, true, &start, &exact);
	assert_int_equal(start.pos, theirs->pos);
	say_all(&p, 2, start.pos);
	assert_true(p.replication.members[2].order_due);
	say(&p, 2, p.accepted.pos);
	assert_false(p.replication.members[2].order_due);
	petal_primary_close(&p);
}

static void put_with_key(struct fixture *f, const char *text)
{
	const struct petal_output output = {
		.queue = DUO_WORK, .length = 1, .bytes = text, .key = 7
	};

	assert_true(trio_forward(&f->d.source, NULL, 0, &output, 1) > 0);
	trio_rest(&f->d.t);
}

/* The log acknowledges a, by a lease that in the new table is one of b. */
static void open__key_keeps_its_order(void **state)
{
	struct fixture *f = *state;
	static struct petal_primary p;
	struct petal_queue_counts counts;
	struct petal_queue_item item;
	struct petal_queue_lease lease;
	struct petal_message message;
	uint32_t redelivered;

	put_with_key(f, "a");
	put_with_key(f, "b");
	put_with_key(f, "c");
	assert_int_equal(trio_take(&f->d.worker, DUO_WORK, &message), 0);
	assert_true(trio_forward(&f->d.worker, &message, 1, NULL, 0) > 0);
	trio_rest(&f->d.t);
	succeed(f, &p);
	petal_queue_counts(&f->next.queues[DUO_WORK - 1], &counts);
	assert_int_equal(counts.ready, 1);
	assert_int_equal(counts.behind, 1);
	assert_ok(petal_queue_take(&f->next.queues[DUO_WORK - 1], 1, 1, &item,
				   &lease, &redelivered));
	assert_memory_equal(petal_log_at(&f->next, item.pos) + item.offset, "b",
			    1);
	petal_primary_close(&p);
}

/* The worker gives it back for much later, and others pass it until it is carried. */
static void carry_first(struct fixture *f, const char *behind)
{
	struct petal_message message;

	assert_ok(trio_take(&f->d.worker, DUO_WORK, &message));
	assert_ok(petal_queue_delay(
		&f->d.worker.log.queues[DUO_WORK - 1],
		&(struct petal_queue_lease){ message.ordinal, message.lease },
		PETAL_S(100000), 0));
	for (unsigned n = 0;
	     f->d.t.primary.retention.carry.counts[DUO_WORK - 1] == 0; n++) {
		assert_true(n < 300);
		if (n == 20)
			put_with_key(f, behind);
		put(f, n);
		trio_rest(&f->d.t);
		duo_acknowledge(&f->d);
		f->d.t.now_ns += PETAL_MS(10);
		trio_rest(&f->d.t);
	}
}

/* a lies behind b in the log by now. */
static void open__what_was_carried_has_its_old_place(void **state)
{
	struct fixture *f = *state;
	static struct petal_primary p;
	struct petal_queue_found found;

	put_with_key(f, "a");
	carry_first(f, "b");
	succeed(f, &p);
	for (unsigned i = 0; i < 2; i++) {
		assert_ok(petal_queue_next(&f->next.queues[DUO_WORK - 1], i,
					   &found));
		assert_memory_equal(petal_log_at(&f->next, found.item.pos) +
					    found.item.offset,
				    i == 0 ? "a" : "b", 1);
		assert_int_equal(petal_queue_state(&found.lease),
				 i == 0 ? PETAL_QUEUE_LEASED
					: PETAL_QUEUE_BEHIND);
	}
	petal_primary_close(&p);
}

/* Messages that nobody takes, some of them carried, and a table of two slots. */
static void open__late_queue_is_given_what_was_carried(void **state)
{
	struct fixture *f = *state;
	struct petal_queue *queue = &f->next.queues[1];
	static struct petal_primary p;
	struct petal_queue_lease lease;
	struct petal_queue_item item;
	uint64_t last_lsn = 0;
	uint32_t redelivered;
	unsigned count = 0;

	for (unsigned n = 0; n < 200; n++) {
		if (n % 10 == 0)
			assert_true(trio_put(&f->d.source, 2, "x", 1) > 0);
		put(f, n);
		trio_rest(&f->d.t);
		duo_acknowledge(&f->d);
		trio_rest(&f->d.t);
	}
	assert_true(f->d.t.primary.retention.carry.counts[1] > 0);
	f->d.t.log.geometry.queues[1].slot_count = 2;
	succeed(f, &p);
	for (; petal_queue_take(queue, 1, 1, &item, &lease, &redelivered) == 0;
	     count++) {
		assert_true(item.lsn > last_lsn);
		last_lsn = item.lsn;
		assert_ok(petal_queue_settle(queue, &lease, 0));
		assert_ok(petal_primary_step(&p, 1));
	}
	assert_int_equal(count, 20);
	petal_primary_close(&p);
}

/* The new tables have less room than before, and the log is long looked at. */
static void open__late_queue_is_not_given_what_was_acknowledged(void **state)
{
	struct fixture *f = *state;
	struct petal_queue *queue = &f->next.queues[DUO_WORK - 1];
	static struct petal_primary p;
	struct petal_queue_lease lease;
	struct petal_queue_item item;
	struct petal_message message;
	uint32_t redelivered;
	unsigned count = 0;

	for (unsigned n = 0; n < MESSAGES; n++)
		put(f, n);
	trio_rest(&f->d.t);
	for (unsigned n = 0; n < MESSAGES; n++) {
		assert_ok(trio_take(&f->d.worker, DUO_WORK, &message));
		if (n % 2 == 1)
			assert_true(trio_forward(&f->d.worker, &message, 1,
						 NULL, 0) > 0);
	}
	trio_rest(&f->d.t);
	f->d.t.log.geometry.queues[DUO_WORK - 1].slot_count = 2;
	succeed(f, &p);
	assert_int_equal(p.dispatched_pos, p.accepted.pos);
	while (petal_queue_take(queue, 1, 1, &item, &lease, &redelivered) ==
	       0) {
		assert_ok(petal_queue_settle(queue, &lease, 0));
		assert_ok(petal_primary_step(&p, 1));
		count++;
	}
	assert_int_equal(count, MESSAGES / 2);
	assert_int_equal(petal_queue_used(queue), 0);
	petal_primary_close(&p);
}

/* Of four messages the one queue is done with a and b, and the other with b and c. */
static void open__each_queue_has_what_it_is_not_done_with(void **state)
{
	static const char *const left[] = { "cd", "ad" };
	struct fixture *f = *state;
	static struct petal_primary p;
	struct petal_queue_lease lease;
	struct petal_queue_item item;
	struct petal_message message;
	uint32_t redelivered;

	for (const char *text = "abcd"; *text != '\0'; text++)
		assert_true(trio_put(&f->d.source, DUO_WORK, text, 1) > 0);
	trio_rest(&f->d.t);
	for (uint32_t queue = 1; queue <= 2; queue++) {
		for (unsigned n = 0; n < 4; n++) {
			assert_ok(trio_take(&f->d.worker, queue, &message));
			if (memchr(left[queue - 1],
				   *(const char *)message.bytes, 2) == NULL)
				assert_true(trio_forward(&f->d.worker, &message,
							 1, NULL, 0) > 0);
		}
	}
	trio_rest(&f->d.t);
	succeed(f, &p);
	for (unsigned i = 0; i < 2; i++) {
		struct petal_queue *queue = &f->next.queues[i];

		for (unsigned n = 0; n < 2; n++) {
			assert_ok(petal_queue_take(queue, 1, 1, &item, &lease,
						   &redelivered));
			assert_int_equal(*(petal_log_at(&f->next, item.pos) +
					   item.offset),
					 left[i][n]);
		}
		assert_int_equal(petal_queue_take(queue, 1, 1, &item, &lease,
						  &redelivered),
				 1);
	}
	petal_primary_close(&p);
}

static void put_with_id(struct fixture *f, uint64_t id)
{
	const struct petal_output output = {
		.queue = DUO_WORK, .length = 1, .bytes = "x", .id = id
	};

	assert_true(trio_forward(&f->d.source, NULL, 0, &output, 1) > 0);
	trio_rest(&f->d.t);
}

/* All that was put is done, and one came again. */
static void open__ids_are_known_as_before(void **state)
{
	struct fixture *f = *state;
	static struct petal_primary p;
	struct petal_queue_counts counts;

	for (uint64_t id = 1; id <= IDS + 2; id++) {
		put_with_id(f, id);
		duo_acknowledge(&f->d);
		trio_rest(&f->d.t);
	}
	put_with_id(f, IDS);
	succeed(f, &p);
	for (uint64_t id = 1; id <= IDS + 2; id++)
		assert_int_equal(petal_known_has(p.retention.known[0], id),
				 id > 2);
	petal_queue_counts(&f->next.queues[DUO_WORK - 1], &counts);
	assert_int_equal(counts.enqueued, 0);
	/* The first two ids, and what is done with them, nobody needs. */
	assert_true(p.trim_pos > f->of_backup.base.pos);
	assert_int_equal(p.trim_pos, f->d.t.primary.trim_pos);
	petal_primary_close(&p);
}

/*
 * Its producer wrote there once more, as it was accepted, and in a way that no CRC finds:
 * what was added is a multiple of the polynomial.
 */
static void open__record_that_makes_no_sense_is_passed_over(void **state)
{
	const uint64_t multiple = 1 | UINT64_C(0x82f63b78) << 1;
	struct fixture *f = *state;
	static struct petal_primary p;
	struct petal_queue_counts counts;
	uint64_t pos = f->d.t.primary.accepted.pos, word;
	uint8_t *at = petal_log_at(&f->d.t.log, pos) +
		      PETAL_RECORD_DURABLE_BYTES +
		      offsetof(struct petal_txn_head, put_count);
	const struct petal_output output = { .queue = DUO_WORK,
					     .length = 1,
					     .bytes = "x" };

	assert_true(trio_forward(&f->d.source, NULL, 0, &output, 1) > 0);
	trio_step(&f->d.t);
	memcpy(&word, at, sizeof(word));
	word ^= multiple;
	memcpy(at, &word, sizeof(word));
	trio_rest(&f->d.t);
	assert_int_equal(f->d.t.primary.counts.malformed, 1);
	put(f, 1);
	trio_rest(&f->d.t);
	succeed(f, &p);
	assert_int_equal(p.counts.malformed, 1);
	petal_queue_counts(&f->next.queues[DUO_WORK - 1], &counts);
	assert_int_equal(counts.enqueued, 1);
	petal_primary_close(&p);
}

/* The same, between the look at its queue and the stamp. */
static void open__record_for_no_queue_is_passed_over(void **state)
{
	struct fixture *f = *state;
	static struct petal_primary p;
	struct petal_primary *before = &f->d.t.primary;
	struct petal_queue_counts counts;
	struct petal_record_durable *record =
		(void *)petal_log_at(&f->d.t.log, before->accepted.pos);
	struct petal_record_cursor cursor = before->accepted;

	put(f, 1);
	trio_step(&f->d.t);
	record->queue = PETAL_LOG_QUEUES_MAX + 1;
	petal_record_stamp(record, &cursor);
	before->accepted.crc = cursor.crc;
	trio_rest(&f->d.t);
	assert_int_equal(before->counts.malformed, 1);
	put(f, 2);
	trio_rest(&f->d.t);
	succeed(f, &p);
	assert_int_equal(p.counts.malformed, 1);
	petal_queue_counts(&f->next.queues[DUO_WORK - 1], &counts);
	assert_int_equal(counts.enqueued, 1);
	petal_primary_close(&p);
}

/* One that had messages of the last epoch in hand, and has found the ring again. */
static void come_again(struct fixture *f, struct petal_primary *p,
		       struct trio_actor *worker)
{
	*worker = (struct trio_actor){
		.trio = &f->d.t,
		.owner = f->d.worker.owner,
		.session = PETAL_SESSION_FIRST(2),
	};
	assert_ok(petal_primary_attach(p, worker->owner, worker->session));
	assert_ok(petal_log_attach(f->next.segment.fd, worker->owner,
				   &worker->log));
}

/* What was b's lease looks like one of c in the new table. */
static void open__lease_of_the_last_epoch_acknowledges_nothing(void **state)
{
	struct fixture *f = *state;
	struct petal_message a, b, again, c;
	static struct petal_primary p;
	const struct petal_log_outcome *outcomes;
	struct trio_actor worker;

	for (uint64_t n = 0; n < 3; n++)
		put(f, n);
	trio_rest(&f->d.t);
	assert_ok(trio_take(&f->d.worker, DUO_WORK, &a));
	assert_ok(trio_take(&f->d.worker, DUO_WORK, &b));
	assert_true(trio_forward(&f->d.worker, &a, 1, NULL, 0) > 0);
	trio_rest(&f->d.t);
	succeed(f, &p);
	come_again(f, &p, &worker);
	assert_ok(trio_take(&worker, DUO_WORK, &again));
	assert_ok(trio_take(&worker, DUO_WORK, &c));
	assert_true(again.lsn == b.lsn && c.lsn != b.lsn);
	assert_true(c.ordinal == b.ordinal && c.lease == b.lease);
	assert_int_equal(trio_forward(&worker, &b, 1, NULL, 0), 1);
	assert_int_equal(trio_forward(&worker, &c, 1, NULL, 0), 2);
	assert_ok(petal_primary_step(&p, 1));
	outcomes = worker.log.owners[worker.owner].outcomes;
	assert_int_equal(petal_load(&outcomes[1].lsn, PETAL_RELAXED), -ESTALE);
	assert_true((int64_t)petal_load(&outcomes[2].lsn, PETAL_RELAXED) > 0);
	petal_log_close(&worker.log);
	petal_primary_close(&p);
}

/* I13: until two disks have the new epoch's beginning, one may bring it back. */
static void outcome__not_there_is_said_when_it_is_for_ever(void **state)
{
	struct fixture *f = *state;
	const struct petal_recovery *r = &f->of_backup;
	uint64_t session = f->d.source.session, last = f->d.source.sequence;
	static struct petal_primary p;
	struct petal_record_cursor start;
	bool exact;

	open_next(f, r);
	assert_ok(petal_recovery_copy(r, &f->next));
	assert_ok(petal_primary_open(&p, &f->next, 1, &nobody, r));
	assert_ok(petal_primary_attach(&p, 1, PETAL_SESSION_FIRST(2)));
	petal_primary_join(&p, 2, &f->d.t.members[2].backup.cursor, true, true,
			   true, &start, &exact);
	say_all(&p, 2, p.accepted.pos);
	assert_true(petal_primary_started(&p));
	assert_ok(petal_primary_outcome(&p, session, last));
	assert_outcome(petal_primary_outcome(&p, session, last + 1), 1);
	/* Of this epoch nobody else could have it. */
	assert_outcome(petal_primary_outcome(&p, PETAL_SESSION_FIRST(2), 1), 1);
	assert_outcome(petal_primary_outcome(&p, PETAL_SESSION_FIRST(2) + 1, 1),
		       -ENOENT);
	assert_outcome(petal_primary_outcome(&p, PETAL_SESSION_FIRST(3), 1),
		       -PETAL_ENOTPRIMARY);
	p.replication.journal_busy = true;
	petal_primary_journaled(&p, p.accepted.pos, 0);
	assert_ok(petal_primary_step(&p, 1));
	assert_outcome(petal_primary_outcome(&p, session, last + 1), -ENOENT);
	petal_primary_close(&p);
}

/*
 * A log that was to follow ours was being journaled, and was not whole. What its
 * last batch had is not of ours, however far it went.
 */
static void unjournal__the_log_is_journaled_anew(void **state)
{
	struct fixture *f = *state;
	struct petal_backup *backup = &f->d.t.members[1].backup;
	struct petal_recovery *r = &f->of_backup;
	static struct petal_primary p;

	assert_true(r->disk_pos > r->base.pos);
	petal_backup_unjournal(backup, true);
	petal_primary_unjournal(&f->d.t.primary, true);
	assert_ok(petal_primary_leaves(&f->d.t.primary, r));
	assert_true(r->journal_busy && r->journal_stale);
	assert_ok(petal_backup_leaves(backup, r));
	assert_true(r->journal_busy && r->journal_stale);
	assert_int_equal(r->journaled_to.lsn, r->base.lsn);
	assert_int_equal(r->disk_pos, r->base.pos);
	open_next(f, r);
	assert_ok(petal_recovery_copy(r, &f->next));
	assert_ok(petal_primary_open(&p, &f->next, 1, &nobody, r));
	petal_primary_journaled(&p, r->end.pos, 0);
	assert_int_equal(p.replication.disk_pos, r->base.pos);
	assert_false(p.replication.journal_busy);
	assert_int_equal(p.replication.journaled_to.pos, r->base.pos);
	/* Nor the end of what it has not given. */
	petal_primary_journaled(&p, r->end.pos, 0);
	assert_int_equal(p.replication.disk_pos, r->base.pos);
	p.replication.journal_busy = true;
	petal_primary_journaled(&p, r->end.pos, 0);
	assert_int_equal(p.replication.disk_pos, r->end.pos);
	petal_primary_close(&p);
}

/*
 * Two epochs while one batch is on its way: the log begins anew on this disk, and
 * so the batch is of a run that is none of the heir's, nor of who follows it.
 */
static void open__batch_of_a_log_that_was_does_not_count(void **state)
{
	struct fixture *f = *state;
	struct petal_recovery *r = &f->of_backup;
	static struct petal_primary p;
	struct petal_recovery left;

	r->journal_busy = true;
	petal_recovery_anew(r);
	open_next(f, r);
	assert_ok(petal_recovery_copy(r, &f->next));
	assert_ok(petal_primary_open(&p, &f->next, 1, &nobody, r));
	assert_ok(petal_primary_leaves(&p, &left));
	assert_true(left.journal_busy && left.journal_stale);
	petal_primary_journaled(&p, r->end.pos, 0);
	assert_int_equal(p.replication.disk_pos, r->base.pos);
	assert_false(p.replication.journal_busy);
	/* The next one is its own. */
	p.replication.journal_busy = true;
	petal_primary_journaled(&p, r->end.pos, 0);
	assert_int_equal(p.replication.disk_pos, r->end.pos);
	petal_primary_close(&p);
}

/*
 * An epoch ends in the middle of a renewal: what that has not read yet is in the
 * new memory, on the disk by the run before, and done; and yet it stays.
 */
static void open__what_a_renewal_still_reads_is_not_released(void **state)
{
	struct fixture *f = *state;
	struct petal_recovery *r = &f->of_backup;
	static struct petal_primary p;
	struct petal_record_cursor start;
	uint64_t from;
	bool exact;

	for (unsigned n = 0; n < 20; n++)
		put(f, n);
	trio_rest(&f->d.t);
	f->d.t.hold[TRIO_ORDER][1] = true;
	for (unsigned n = 0; n < 20; n++)
		duo_acknowledge(&f->d);
	trio_rest(&f->d.t);
	assert_ok(trio_renew(&f->d.t, 1));
	petal_backup_fence(&f->d.t.members[1].backup);
	assert_ok(petal_backup_leaves(&f->d.t.members[1].backup, r));
	from = r->journaled_to.pos;
	assert_true(from + DUO_DATA_BYTES / 64 < r->disk_pos);
	open_next(f, r);
	assert_ok(petal_recovery_copy(r, &f->next));
	assert_ok(petal_primary_open(&p, &f->next, 1, &nobody, r));
	petal_primary_join(&p, 2, &f->d.t.members[2].backup.cursor, true, true,
			   true, &start, &exact);
	say_all(&p, 2, p.accepted.pos);
	assert_ok(petal_primary_step(&p, 1));
	assert_true(p.trim_pos >= r->disk_pos);
	assert_int_equal(p.head.pos, from);
	assert_int_equal(p.replication.disk_pos, r->disk_pos);
	/* It is read, and D goes on when the run is whole. */
	p.replication.journal_busy = true;
	petal_primary_journaled(&p, p.accepted.pos, 0);
	assert_int_equal(p.replication.disk_pos, p.accepted.pos);
	assert_ok(petal_primary_step(&p, 1));
	assert_true(p.head.pos > from);
	petal_primary_close(&p);
}

/* And a backup does not let the primary write over it. */
static void seed__what_a_renewal_still_reads_is_not_trimmed(void **state)
{
	struct fixture *f = *state;
	struct petal_log_line line;
	struct petal_recovery r;
	static struct petal_backup b;

	work(f);
	f->d.t.hold_disk[1] = true;
	assert_ok(trio_renew(&f->d.t, 1));
	petal_backup_fence(&f->d.t.members[1].backup);
	assert_ok(petal_backup_leaves(&f->d.t.members[1].backup, &r));
	open_next(f, &r);
	assert_ok(petal_recovery_copy(&r, &f->next));
	petal_backup_open(&b, &f->next, 1, &f->d.t.members[1].backup.port);
	petal_backup_seed(&b, &r);
	assert_ok(petal_backup_start(&b, &r.end, r.end.pos, NULL));
	line = (struct petal_log_line){ { r.end.pos, r.end.pos, 0 } };
	petal_log_line_write(f->next.orders, &line);
	assert_false(petal_backup_news(&b));
	b.journal_busy = true;
	petal_backup_journaled(&b, r.end.pos, 0);
	assert_true(petal_backup_news(&b));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
#define WORKING(name) \
	cmocka_unit_test_setup_teardown(name, setup_working, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		WORKING(fence__what_is_written_later_moves_nothing),
		WORKING(stop__takes_a_record_that_has_landed),
		TEST(leaves__backup_and_primary_leave_the_same_log),
		WORKING(leaves__disk_behind_what_is_done_begins_anew),
		TEST(copy__equal_bytes_at_equal_positions),
		TEST(check__any_flipped_byte_is_found),
		TEST(copy__damage_is_not_copied),
		TEST(cut__nothing_is_left_beyond_the_seal),
		WORKING(cut__what_a_renewed_disk_has_counts),
		TEST(open__hands_out_what_was_not_acknowledged),
		TEST(lsn__is_known_without_the_log),
		WORKING(open__delay_begins_anew),
		WORKING(open__delay_goes_on_behind_a_full_table),
		WORKING(open__what_lapsed_does_not_come_back),
		WORKING(open__what_was_carried_is_there_once),
		WORKING(open__what_was_carried_is_there_before_it_is_trimmed),
		WORKING(open__key_keeps_its_order),
		WORKING(open__what_was_carried_has_its_old_place),
		WORKING(open__late_queue_is_given_what_was_carried),
		WORKING(open__late_queue_is_not_given_what_was_acknowledged),
		cmocka_unit_test_setup_teardown(
			open__each_queue_has_what_it_is_not_done_with,
			setup_followed, teardown),
		WORKING(open__ids_are_known_as_before),
		WORKING(open__record_that_makes_no_sense_is_passed_over),
		WORKING(open__record_for_no_queue_is_passed_over),
		WORKING(open__lease_of_the_last_epoch_acknowledges_nothing),
		TEST(outcome__not_there_is_said_when_it_is_for_ever),
		TEST(unjournal__the_log_is_journaled_anew),
		TEST(open__batch_of_a_log_that_was_does_not_count),
		WORKING(open__what_a_renewal_still_reads_is_not_released),
		WORKING(seed__what_a_renewal_still_reads_is_not_trimmed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
