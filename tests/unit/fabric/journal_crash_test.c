/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What is in a journal after a crash: torn tails, put there by hand at each
 * sector, and processes that are killed while they write. All that was reported
 * as done comes back, and what was dropped never does.
 */
#include "tests/unit/fabric/journal.h"

#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/file.h>
#include <sys/wait.h>

#include "tests/parallel.h"

/*
 * Torn tails.
 */

enum torn_fill { TORN_ZERO, TORN_GARBAGE, TORN_BEFORE };

/* Put an image whose last batch stops after @cut bytes. */
static void image_put_torn(const struct fixture *f, const uint8_t *before,
			   const uint8_t *after, uint64_t offset,
			   uint64_t length, uint64_t cut, enum torn_fill fill)
{
	uint8_t *image = malloc(f->options.bytes);

	assert_non_null(image);
	memcpy(image, after, f->options.bytes);
	for (uint64_t i = offset + cut; i < offset + length; i++) {
		if (fill == TORN_ZERO)
			image[i] = 0;
		else if (fill == TORN_GARBAGE)
			image[i] = (uint8_t)chance(256);
		else
			image[i] = before[i];
	}
	image_put(f, image);
	free(image);
}

static uint64_t first_difference(const struct fixture *f, const uint8_t *a,
				 const uint8_t *b)
{
	uint64_t at = 0;

	while (at < f->options.bytes && a[at] == b[at])
		at++;
	return at / BLOCK * BLOCK;
}

/* The last batch is cut at each sector, and filled up in each way. */
static void torn_everywhere(struct fixture *f, unsigned int batches)
{
	/* No padding: 256 + 2048 + 1792 bytes are one block. */
	const uint64_t length = 2048 + 4 * BLOCK + 1792;
	const uint64_t batch_bytes = 5 * BLOCK;
	struct ring_area *ring = &f->rings[0];
	uint8_t *before = NULL, *after;
	uint64_t offset;

	open_expect(f, 0);
	for (unsigned int i = 0; i <= batches; i++) {
		ring->pos = (ring->pos + BLOCK) / BLOCK * BLOCK + 2048;
		if (i == batches)
			before = image_take(f);
		append_done(f, ring, length);
		if (i + 4 < batches)
			trim_to(f, ring, ring->pos);
	}
	/* Before it is closed, for that would call the last one durable. */
	after = image_take(f);
	journal_close(f);
	offset = first_difference(f, before, after);
	for (uint64_t cut = 0; cut <= batch_bytes; cut += 512) {
		for (int fill = TORN_ZERO; fill <= TORN_BEFORE; fill++) {
			struct petal_journal_range last = f->history[batches];
			bool torn = cut < batch_bytes;

			image_put_torn(f, before, after, offset, batch_bytes,
				       cut, (enum torn_fill)fill);
			f->history_count -= torn;
			open_expect(f, oldest_kept(f));
			assert_int_equal(stats(f).dropped_batches,
					 torn && cut > 0);
			/* And life goes on, over what was torn. */
			append_done(f, &f->rings[1], 6000);
			append_done(f, &f->rings[1], 70);
			reopen_expect(f, oldest_kept(f));
			journal_close(f);
			f->history[batches] = last;
			f->history_count = batches + 1;
			f->rings[1].pos = 0;
			f->rings[1].lsn = 1;
		}
	}
	free(before);
	free(after);
}

static void replay__torn_tail_is_dropped_at_every_sector(void **state)
{
	torn_everywhere(*state, 6);
}

static void replay__torn_tail_over_an_older_lap_is_dropped(void **state)
{
	/* 248 blocks hold 49 such batches: this is in the third lap. */
	torn_everywhere(*state, 49 * 2 + 20);
}

static void replay__what_lies_behind_a_torn_batch_never_comes_back(void **state)
{
	struct fixture *f = *state;
	uint8_t *image;

	open_expect(f, 0);
	append_done(f, &f->rings[0], 300);
	/* Three at once: none of them knows of another's end. */
	for (unsigned int i = 0; i < RINGS; i++)
		assert_ok(append(f, &f->rings[i], 9000));
	wait_done(f, RINGS, 0);
	image = image_take(f);
	journal_close(f);

	/* The second is lost; the third was never reported without it. */
	image[batch_offset(f, image, 2) + 100] ^= 1;
	image_put(f, image);
	free(image);
	f->history_count = 2;
	open_expect(f, 0);
	assert_int_equal(f->visited, 2);
	assert_int_equal(stats(f).dropped_batches, 2);
	assert_true(stats(f).may_lack);
	/* Nothing new: the same answer. */
	petal_journal_close(f->journal);
	f->journal = NULL;
	open_expect(f, 0);
	assert_int_equal(f->visited, 2);
	assert_int_equal(stats(f).dropped_batches, 0);
	assert_true(stats(f).may_lack);
	/* Shorter than what was dropped: the third stays in the file. */
	append_done(f, &f->rings[0], 10);
	reopen_expect(f, 0);
	assert_int_equal(f->visited, 3);
	append_done(f, &f->rings[0], 20000);
	reopen_expect(f, 0);
	assert_int_equal(f->visited, 4);
}

/*
 * Sent again after a crash, the same bytes go to the same place. If the power
 * is lost a second time, they must not make the old batch whole, and with it
 * what lay behind it.
 */
static void replay__same_bytes_again_do_not_heal_what_was_dropped(void **state)
{
	struct fixture *f = *state;
	const uint64_t at = BLOCK + 512;
	uint8_t *image, *again, sector[512];
	uint64_t offset;

	open_expect(f, 0);
	append_done(f, &f->rings[0], 300);
	for (unsigned int i = 0; i < RINGS; i++)
		assert_ok(append(f, &f->rings[i], 9000));
	wait_done(f, RINGS, 0);
	image = image_take(f);
	journal_close(f);
	offset = batch_offset(f, image, 1) + at;
	memcpy(sector, image + offset, sizeof(sector));
	memset(image + offset, 0, sizeof(sector));
	image_put(f, image);

	f->history_count = 1;
	open_expect(f, 0);
	assert_int_equal(stats(f).dropped_batches, 3);
	again = image_take(f);
	journal_close(f);
	/* Of the same batch, written again, only this arrives. */
	memcpy(again + offset, sector, sizeof(sector));
	image_put(f, again);
	open_expect(f, 0);
	append_done(f, &f->rings[1], 100);
	reopen_expect(f, 0);
	free(image);
	free(again);
}

/* Crash after crash, each with torn batches and whole ones behind them. */
static void replay__survives_one_torn_end_after_another(void **state)
{
	struct fixture *f = *state;
	uint64_t rounds = petal_test_rounds(60);

	open_expect(f, 0);
	for (uint64_t i = 0; i < rounds; i++) {
		unsigned int base, torn, last;
		uint8_t *image;

		while (chance(3)) {
			struct ring_area *ring = &f->rings[chance(RINGS)];

			if (append(f, ring, 1 + chance(20000)) == 0)
				wait_done(f, 1, 0);
			trim_to(f, ring, ring->done_pos);
		}
		base = f->history_count;
		for (unsigned int r = 0; r < RINGS; r++)
			append(f, &f->rings[r], 1 + chance(20000));
		last = f->history_count;
		wait_done(f, last - base, 0);
		image = image_take(f);
		journal_close(f);
		torn = base + (unsigned int)chance(last - base + 1);
		if (torn < last)
			image[batch_offset(f, image, torn) + 256] ^= 0x80;
		image_put(f, image);
		free(image);
		f->history_count = torn;
		for (unsigned int r = 0; r < RINGS; r++) {
			struct ring_area *ring = &f->rings[r];

			for (unsigned int h = torn; h < last; h++) {
				if (f->history[h].ring != ring->id)
					continue;
				ring->pos = f->history[h].from_pos;
				/* Told apart from what was torn. */
				ring->lsn += 100;
				ring->done_pos = ring->pos;
			}
		}
		open_expect(f, oldest_kept(f));
		for (unsigned int r = 0; r < RINGS; r++)
			trim_to(f, &f->rings[r], f->rings[r].trimmed);
	}
}

/* Append, waiting for space that has been given back. */
static void append_when_free(struct fixture *f, struct ring_area *ring,
			     uint64_t length)
{
	struct petal_journal_done done;
	int err;

	while ((err = append(f, ring, length)) == -EAGAIN) {
		wait_readable(petal_journal_fd(f->journal));
		assert_int_equal(petal_journal_poll(f->journal, &done, 1), 0);
	}
	assert_ok(err);
}

/* What it was written over must have been given up by one that is there. */
static void replay__torn_batch_over_freed_space_is_no_damage(void **state)
{
	struct fixture *f = *state;
	struct ring_area *ring = &f->rings[0];
	uint8_t *image;
	uint64_t offset;

	open_expect(f, 0);
	while (append(f, ring, 30000) == 0)
		wait_done(f, 1, 0);
	trim_to(f, ring, ring->pos);
	append_when_free(f, &f->rings[1], 60000);
	wait_done(f, 1, 0);
	image = image_take(f);
	journal_close(f);
	offset = batch_offset(f, image, f->history_count - 1);
	for (uint64_t i = 0; i < 60000; i++)
		image[offset + i] = (uint8_t)chance(256);
	image_put(f, image);
	free(image);
	f->history_count--;
	open_expect(f, f->history_count);
}

/*
 * A batch that was passed over lies at the start of the file, and new ones at
 * its end: whoever gave them the same sequences would now find the old one.
 */
static void append__never_uses_a_sequence_twice(void **state)
{
	struct fixture *f = *state;
	struct ring_area *ring = &f->rings[0];
	uint8_t *image;

	open_expect(f, 0);
	/* 243 of the 248 blocks. */
	for (int i = 0; i < 27; i++) {
		append_done(f, ring, 8 * BLOCK);
		trim_to(f, ring, ring->pos);
	}
	for (unsigned int i = 0; i < RINGS; i++)
		assert_ok(append(f, &f->rings[i], i ? 2 * BLOCK : 100));
	wait_done(f, RINGS, 0);
	image = image_take(f);
	journal_close(f);
	/* The last has gone to the start. */
	assert_int_equal(batch_offset(f, image, 29), AREA_OFFSET);
	image[batch_offset(f, image, 28) + 8] ^= 1;
	image_put(f, image);
	free(image);

	f->history_count = 28;
	open_expect(f, 28);
	assert_int_equal(stats(f).dropped_batches, 2);
	append_done(f, ring, 10);
	append_done(f, ring, 10);
	image = image_take(f);
	journal_close(f);
	image_put(f, image);
	free(image);
	open_expect(f, 28);
	assert_int_equal(f->visited_from + f->visited, 30);
}

/*
 * kill -9.
 */

struct shared {
	_Atomic uint64_t total;
	_Atomic uint64_t done_pos[RINGS];
	_Atomic uint64_t trimmed[RINGS];
};

static void writer(struct fixture *f, struct shared *shared)
{
	struct petal_journal_done done[RINGS];

	child_assert_ok(journal_open(f));
	child_assert(replay(f) == 0);
	for (unsigned int i = 0; i < RINGS; i++) {
		struct ring_area *ring = &f->rings[i];

		child_assert(petal_journal_attach(f->journal, ring->id,
						  ring->data,
						  ring->data_bytes) == 0);
		petal_journal_trim(f->journal, ring->id, ring->trimmed);
	}
	for (;;) {
		struct ring_area *ring = &f->rings[chance(RINGS)];
		struct petal_journal_range range =
			range_next(ring, 1 + chance(1 << chance(16)));
		int got;

		/* Fixed, so that the parent can tell what it will read. */
		if (petal_journal_append(f->journal, &range) == 0) {
			ring->pos = range.to_pos;
			ring->lsn = range.to_lsn + 1;
		}
		got = petal_journal_poll(f->journal, done, RINGS);
		for (int i = 0; i < got; i++) {
			unsigned int r =
				(unsigned int)(ring_by_id(f, done[i].ring) -
					       f->rings);

			child_assert(done[i].status == 0);
			atomic_store(&shared->done_pos[r], done[i].to_pos);
			atomic_fetch_add(&shared->total, 1);
			if (chance(2))
				continue;
			/* Announced before it happens: it may be gone. */
			atomic_store(&shared->trimmed[r], done[i].to_pos);
			petal_journal_trim(f->journal, done[i].ring,
					   done[i].to_pos);
		}
	}
}

struct survivors {
	struct fixture *f;
	uint64_t from[RINGS];
	uint64_t to[RINGS];
	bool bad;
};

/* Each ring without a gap, and every byte as it was. */
static int survivor(void *arg, const struct petal_journal_range *range,
		    const void *bytes)
{
	struct survivors *s = arg;
	struct ring_area *ring = ring_by_id(s->f, range->ring);
	long i = ring - s->f->rings;

	if (!ring || !bytes_right(range, bytes)) {
		s->bad = true;
		return 0;
	}
	if (s->to[i] && s->to[i] != range->from_pos)
		s->bad = true;
	if (!s->to[i])
		s->from[i] = range->from_pos;
	s->to[i] = range->to_pos;
	ring->lsn = range->to_lsn + 1;
	return 0;
}

/* The dead process's last writes hold the lock until they are done. */
static void wait_unlocked(const struct fixture *f)
{
	char *path = path_of(f->dir, "journal.0");
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	assert_true(fd >= 0);
	assert_ok(flock(fd, LOCK_EX));
	close(fd);
	free(path);
}

static void kill_and_check(struct fixture *f, struct shared *shared)
{
	struct survivors survivors = { .f = f };
	uint64_t target = atomic_load(&shared->total) + 1 + chance(60);
	uint64_t spin = chance(20000);
	pid_t child = fork();
	int status;

	assert_true(child >= 0);
	if (!child)
		writer(f, shared);
	random_state = chance(UINT64_MAX);
	while (atomic_load(&shared->total) < target) {
		assert_int_equal(waitpid(child, &status, WNOHANG), 0);
		sched_yield();
	}
	for (volatile uint64_t i = 0; i < spin; i++)
		;
	assert_ok(kill(child, SIGKILL));
	assert_int_equal(waitpid(child, &status, 0), child);
	wait_unlocked(f);

	assert_ok(journal_open(f));
	assert_ok(petal_journal_replay(f->journal, survivor, &survivors));
	assert_false(survivors.bad);
	for (unsigned int i = 0; i < RINGS; i++) {
		struct ring_area *ring = &f->rings[i];
		uint64_t done = atomic_load(&shared->done_pos[i]);

		ring->trimmed = atomic_load(&shared->trimmed[i]);
		if (survivors.to[i]) {
			assert_true(survivors.to[i] >= done);
			assert_true(survivors.from[i] <= ring->trimmed);
			ring->pos = survivors.to[i];
		} else {
			assert_true(ring->trimmed >= done);
			ring->pos = done;
		}
	}
	journal_close(f);
}

static void replay__after_kill_9_has_all_that_was_done(void **state)
{
	struct fixture *f = *state;
	uint64_t rounds = petal_test_rounds(50);
	struct shared *shared = (struct shared *)(void *)area_map(BLOCK);

	open_expect(f, 0);
	journal_close(f);
	for (uint64_t i = 0; i < rounds; i++)
		kill_and_check(f, shared);
	print_message("%llu batches done in %llu lives\n",
		      (unsigned long long)atomic_load(&shared->total),
		      (unsigned long long)rounds);
	munmap(shared, BLOCK);
}

int main(int argc, char **argv)
{
	struct CMUnitTest tests[] = {
		journal_unit_test(replay__torn_tail_is_dropped_at_every_sector),
		journal_unit_test(
			replay__torn_tail_over_an_older_lap_is_dropped),
		journal_unit_test(
			replay__what_lies_behind_a_torn_batch_never_comes_back),
		journal_unit_test(
			replay__same_bytes_again_do_not_heal_what_was_dropped),
		journal_unit_test(replay__survives_one_torn_end_after_another),
		journal_unit_test(
			replay__torn_batch_over_freed_space_is_no_damage),
		journal_unit_test(append__never_uses_a_sequence_twice),
		journal_unit_test(replay__after_kill_9_has_all_that_was_done),
	};

	journal_options(argc, argv);
	petal_test_split(tests, 3);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
