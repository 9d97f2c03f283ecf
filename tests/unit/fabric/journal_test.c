/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers what fabric/journal/journal.h promises of a disk that works: what is appended comes
 * back, over reopening, laps and engines, and space is used again. The arguments
 * are in tests/unit/fabric/journal.h.
 */
#include "tests/unit/fabric/journal.h"

#include <poll.h>

#include "shm/crc32c.h"

#include "tests/parallel.h"

/*
 * Append and replay.
 */

static void replay__new_journal_is_empty(void **state)
{
	struct fixture *f = *state;

	assert_ok(journal_open(f));
	assert_ok(replay(f));
	assert_int_equal(f->visited, 0);
	reopen_expect(f, 0);
	assert_int_equal(stats(f).used_bytes, 0);
	assert_int_equal(stats(f).capacity_bytes, SMALL_BYTES - AREA_OFFSET);
}

static void replay__gives_back_random_ranges_in_order(void **state)
{
	struct fixture *f = *state;
	uint64_t rounds = petal_test_rounds(150);

	f->options.bytes = rounds * (DATA_BYTES / 2 + 3 * BLOCK) + (2 << 20);
	f->options.bytes &= ~(uint64_t)(BLOCK - 1);
	open_expect(f, 0);
	/* Odd starts, so that ranges go around the area at any remainder. */
	for (unsigned int i = 0; i < RINGS; i++)
		f->rings[i].pos = (UINT64_C(1) << 63) - 5000 + i * 777;
	for (uint64_t i = 0; i < rounds; i++)
		append_done(f, &f->rings[chance(RINGS)],
			    1 + chance(1 << chance(17)));
	reopen_expect(f, 0);
	assert_int_equal(f->visited, rounds);
}

static int read_after(struct fixture *f, const struct ring_area *ring,
		      uint64_t pos)
{
	int err;

	f->visited = 0;
	err = petal_journal_read(f->journal, ring->id, pos, visit, f);
	assert_false(f->visit_bad);
	return err ? err : (int)f->visited;
}

static void read__visits_one_ring_from_a_position(void **state)
{
	struct fixture *f = *state;
	struct ring_area *ring = &f->rings[0];

	open_expect(f, 0);
	append_done(f, ring, 9000);
	reopen_expect(f, 0);
	append_done(f, ring, 100);
	append_done(f, &f->rings[1], 20000);
	assert_int_equal(read_after(f, ring, 8999), 2);
	assert_int_equal(read_after(f, ring, 9000), 1);
	assert_int_equal(read_after(f, ring, 9100), 0);
	assert_ok(petal_journal_detach(f->journal, f->rings[1].id));
	assert_int_equal(read_after(f, &f->rings[1], 0), 0);
}

static void read__damage_does_not_stop_appends(void **state)
{
	struct fixture *f = *state;
	struct ring_area *ring = &f->rings[0];
	uint8_t *image;

	open_expect(f, 0);
	append_done(f, ring, 9000);
	image = image_take(f);
	image[batch_offset(f, image, 0) + BLOCK] ^= 1;
	image_put(f, image);
	free(image);
	assert_outcome(read_after(f, ring, 0), -PETAL_ECORRUPT);
	append_done(f, ring, 100);
	assert_int_equal(read_after(f, ring, 9000), 1);
}

static void append__pads_with_zeros_after_a_longer_batch(void **state)
{
	static const uint8_t zeros[BLOCK / 2];
	struct fixture *f = *state;
	uint8_t *image;

	open_expect(f, 0);
	append_done(f, &f->rings[0], BLOCK - 1);
	append_done(f, &f->rings[0], 100);
	image = image_take(f);
	assert_memory_equal(image + batch_offset(f, image, 1) + BLOCK / 2,
			    zeros, sizeof(zeros));
	free(image);
}

static void append__takes_every_remainder_of_a_page(void **state)
{
	struct fixture *f = *state;
	struct ring_area *ring = &f->rings[0];
	uint64_t bytes = 0;

	f->options.bytes = 8 << 20;
	open_expect(f, 0);
	for (uint64_t a = 0; a < BLOCK; a += 64) {
		for (uint64_t b = 0; b < BLOCK; b += 64) {
			uint64_t pages = chance(4) + (b <= a);

			ring->pos = (ring->pos + BLOCK) / BLOCK * BLOCK + a;
			append_done(f, ring, pages * BLOCK + b - a);
			bytes += pages * BLOCK + b - a;
		}
		if (a / 64 % 4 < 3)
			continue;
		assert_int_equal(stats(f).direct_bytes + stats(f).copied_bytes,
				 bytes);
		assert_int_equal(stats(f).batches, 4 * BLOCK / 64);
		assert_true(stats(f).copied_bytes <
			    stats(f).batches * 2 * BLOCK);
		bytes = 0;
		reopen_expect(f, oldest_kept(f));
		trim_to(f, ring, ring->pos);
	}
}

static void append__takes_ranges_of_megabytes_around_the_end(void **state)
{
	struct fixture *f = *state;
	uint64_t longest;

	f->options.bytes = 24 << 20;
	rings_make(f, 4 << 20);
	open_expect(f, 0);
	longest = stats(f).range_bytes_max;
	assert_true(longest >= (5 << 20));
	f->rings[0].pos = (4 << 20) - (3 << 18) - 100;
	f->rings[1].pos = (4 << 20) - BLOCK;
	assert_ok(append(f, &f->rings[0], 3 << 20));
	assert_ok(append(f, &f->rings[1], 4 << 20));
	assert_ok(append(f, &f->rings[2], (2 << 20) + 1));
	wait_done(f, 3, 0);
	reopen_expect(f, 0);
	assert_int_equal(f->visited, 3);
}

static void append__continues_after_each_reopening(void **state)
{
	struct fixture *f = *state;

	open_expect(f, 0);
	for (int i = 0; i < 12; i++) {
		append_done(f, &f->rings[i % RINGS], 1000 + chance(9000));
		append_done(f, &f->rings[0], 1 + chance(5000));
		reopen_expect(f, 0);
	}
	assert_int_equal(f->visited, 24);
}

static void append__rings_fly_together_and_are_reported_in_order(void **state)
{
	struct fixture *f = *state;
	struct petal_journal_done done[RINGS];
	unsigned int count = 0;

	open_expect(f, 0);
	for (unsigned int i = 0; i < RINGS; i++)
		assert_ok(append(f, &f->rings[i], (RINGS - i) * 20000));
	assert_outcome(append(f, &f->rings[1], 64), -EBUSY);
	assert_outcome(petal_journal_detach(f->journal, f->rings[0].id),
		       -EBUSY);
	assert_outcome(petal_journal_attach(f->journal, f->rings[0].id,
					    f->rings[0].data, DATA_BYTES),
		       -EBUSY);
	/* One at a time, to see that nothing is lost between calls. */
	while (count < RINGS) {
		int got = petal_journal_poll(f->journal, &done[count], 1);

		if (!got)
			wait_readable(petal_journal_fd(f->journal));
		count += (unsigned int)got;
	}
	for (unsigned int i = 0; i < RINGS; i++) {
		assert_int_equal(done[i].ring, f->rings[i].id);
		assert_int_equal(done[i].to_pos, f->rings[i].pos);
		assert_int_equal(done[i].to_lsn, f->rings[i].lsn - 1);
		assert_outcome(done[i].status, 0);
	}
	assert_int_equal(stats(f).refused_busy, 1);
	reopen_expect(f, 0);
}

static void append__bounds_what_is_in_flight(void **state)
{
	struct fixture *f = *state;
	uint8_t *area = area_map(32 * BLOCK);
	struct petal_journal_done done[32];
	unsigned int flying = 0, done_count = 0;
	int err = 0;

	open_expect(f, 0);
	for (uint64_t i = 0; i < 32 && !err; i++) {
		struct petal_journal_range range = { .ring = i, .to_pos = 64 };

		assert_ok(petal_journal_attach(f->journal, i, area + i * BLOCK,
					       BLOCK));
		err = petal_journal_append(f->journal, &range);
		flying += !err;
	}
	assert_outcome(err, -EAGAIN);
	assert_int_equal(flying, PETAL_JOURNAL_INFLIGHT_MAX);
	while (done_count < flying) {
		wait_readable(petal_journal_fd(f->journal));
		done_count +=
			(unsigned int)petal_journal_poll(f->journal, done, 32);
	}
	journal_close(f);
	munmap(area, 32 * BLOCK);
}

/* The rounds pass the end of the file, where batches cannot be joined. */
static void plug__holds_batches_for_one_write(void **state)
{
	struct fixture *f = *state;
	struct pollfd ended = { .events = POLLIN };

	open_expect(f, 0);
	ended.fd = petal_journal_fd(f->journal);
	petal_journal_plug(f->journal, true);
	for (unsigned int i = 0; i < RINGS; i++)
		assert_ok(append(f, &f->rings[i], 100 + 5000 * i));
	assert_int_equal(poll(&ended, 1, 20), 0);
	for (unsigned int round = 0; round < 30; round++) {
		petal_journal_plug(f->journal, false);
		wait_readable(ended.fd);
		wait_done(f, RINGS, 0);
		petal_journal_plug(f->journal, true);
		for (unsigned int i = 0; i < RINGS; i++) {
			trim_to(f, &f->rings[i], f->rings[i].pos);
			assert_ok(append(f, &f->rings[i], 1 + chance(40000)));
		}
	}
	reopen_expect(f, oldest_kept(f));
}

/* Appends a range with the checksums of two parts, and then flips @flips in the second part. */
static void append_summed(struct fixture *f, uint8_t flips)
{
	struct ring_area *ring = &f->rings[0];
	struct petal_journal_range range =
		range_next(ring, 100 + chance(30000));
	uint32_t half = (uint32_t)(range.to_pos - range.from_pos) / 2;
	struct petal_journal_sum sums[2] = { 0 };

	for (unsigned int i = 0; i < 2; i++) {
		sums[i].length = 4 + (uint32_t)chance(half - 3);
		sums[i].pos = range.from_pos + i * half +
			      chance(half - sums[i].length + 1);
		for (uint32_t n = 0; n < sums[i].length; n++)
			sums[i].crc = petal_crc32c(
				sums[i].crc,
				&(uint8_t){
					byte_of(ring->id, sums[i].pos + n) },
				1);
	}
	ring->data[sums[1].pos % ring->data_bytes] ^= flips;
	assert_outcome(petal_journal_append_summed(
			       f->journal, &range,
			       (struct petal_journal_sum[]){ sums[1], sums[0] },
			       2),
		       -EINVAL);
	assert_ok(petal_journal_append_summed(f->journal, &range, sums, 2));
	f->history[f->history_count++] = range;
	ring->pos = range.to_pos;
	wait_done(f, 1, 0);
}

static void append_summed__derives_the_checksum_of_the_batch(void **state)
{
	struct fixture *f = *state;

	open_expect(f, 0);
	for (unsigned int i = 0; i < 24; i++)
		append_summed(f, 0);
	reopen_expect(f, 0);
	/* Damage in memory gets no fresh checksum. */
	append_summed(f, 1);
	journal_close(f);
	assert_ok(journal_open(f));
	assert_outcome(replay(f), -PETAL_ECORRUPT);
	assert_false(f->visit_bad);
}

/* The event loop sleeps in epoll: each completion must wake it. */
static void poll__completion_wakes_a_sleeper_in_epoll(void **state)
{
	struct fixture *f = *state;
	struct epoll_event event = { .events = EPOLLIN };
	int epoll = epoll_create1(EPOLL_CLOEXEC);
	struct petal_journal_done done;
	int left_over = 0;

	open_expect(f, 0);
	assert_ok(epoll_ctl(epoll, EPOLL_CTL_ADD, petal_journal_fd(f->journal),
			    &event));
	for (int i = 0; i < 100; i++) {
		int got = 0;

		assert_ok(append(f, &f->rings[0], 1 + chance(6000)));
		for (int wakes = 0; !got; wakes++) {
			assert_true(wakes < 8);
			assert_int_equal(epoll_sleep(epoll, EPOLL_MS), 1);
			got = petal_journal_poll(f->journal, &done, 1);
		}
		assert_outcome(done.status, 0);
		left_over += epoll_sleep(epoll, 0);
		petal_journal_trim(f->journal, done.ring, done.to_pos);
	}
	/* Only a race leaves a signal behind for a batch that was reported. */
	assert_true(left_over < 50);
	/* With nothing in flight, it sleeps. */
	while (petal_journal_poll(f->journal, &done, 1))
		;
	assert_int_equal(epoll_sleep(epoll, 0), 0);
	close(epoll);
}

static int refuse(void *arg, const struct petal_journal_range *range,
		  const void *bytes)
{
	(void)range;
	(void)bytes;
	return --*(int *)arg ? 0 : -ECANCELED;
}

static void replay__visitor_may_stop_it(void **state)
{
	struct fixture *f = *state;
	int visits = 2;

	open_expect(f, 0);
	for (int i = 0; i < 4; i++)
		append_done(f, &f->rings[0], 64);
	journal_close(f);
	assert_ok(journal_open(f));
	assert_outcome(petal_journal_replay(f->journal, refuse, &visits),
		       -ECANCELED);
	assert_int_equal(visits, 0);
	assert_outcome(petal_journal_replay(f->journal, refuse, &visits),
		       -EALREADY);
	rings_attach(f);
	assert_outcome(append(f, &f->rings[0], 64), -EINVAL);
	reopen_expect(f, 0);
}

static void append__refuses_what_makes_no_sense(void **state)
{
	struct fixture *f = *state;
	struct ring_area *ring = &f->rings[0];
	struct petal_journal_range range = { .ring = ring->id, .to_pos = 64 };
	struct petal_journal_damage damage;

	assert_ok(journal_open(f));
	assert_outcome(petal_journal_attach(f->journal, 1, ring->data + 64,
					    DATA_BYTES),
		       -EINVAL);
	assert_outcome(petal_journal_attach(f->journal, 1, ring->data, 12288),
		       -EINVAL);
	assert_outcome(petal_journal_attach(f->journal, 1, ring->data, 512),
		       -EINVAL);
	assert_outcome(petal_journal_attach(f->journal, 1, NULL, BLOCK),
		       -EINVAL);
	rings_attach(f);
	assert_outcome(petal_journal_append(f->journal, &range), -EINVAL);
	assert_ok(replay(f));
	range.to_pos = 0;
	assert_outcome(petal_journal_append(f->journal, &range), -EINVAL);
	range.to_pos = DATA_BYTES + 1;
	assert_outcome(petal_journal_append(f->journal, &range), -EINVAL);
	range.ring = 3;
	assert_outcome(petal_journal_append(f->journal, &range), -ENOENT);
	assert_outcome(petal_journal_trim(f->journal, 3, 0), -ENOENT);
	assert_outcome(petal_journal_detach(f->journal, 3), -ENOENT);
	assert_outcome(petal_journal_damage(f->journal, &damage), -ENODATA);
	journal_close(f);
	rings_make(f, 1 << 20);
	open_expect(f, 0);
	assert_outcome(append(f, ring, stats(f).range_bytes_max + 1),
		       -EMSGSIZE);
	append_done(f, ring, stats(f).range_bytes_max);
}

/*
 * Space.
 */

/* Let everything complete that is in flight, notes included. */
static void settle(struct fixture *f, unsigned int flying)
{
	struct petal_journal_stats before = stats(f);

	wait_done(f, flying, 0);
	while (stats(f).used_bytes == before.used_bytes) {
		struct petal_journal_done done;

		wait_readable(petal_journal_fd(f->journal));
		assert_int_equal(petal_journal_poll(f->journal, &done, 1), 0);
	}
}

static void append__full_journal_refuses_until_trimmed(void **state)
{
	struct fixture *f = *state;
	struct ring_area *ring = &f->rings[0];
	unsigned int laps = 0;
	int err;

	open_expect(f, 0);
	while (laps < 20) {
		err = append(f, ring, 30000);
		if (!err) {
			wait_done(f, 1, 0);
			continue;
		}
		assert_outcome(err, -EAGAIN);
		assert_outcome(append(f, ring, 30000), -EAGAIN);
		assert_true(stats(f).refused_full >= 2);
		assert_int_equal(stats(f).oldest_ring, ring->id);
		trim_to(f, ring, stats(f).oldest_to_pos + 4 * 30000);
		settle(f, 0);
		assert_ok(append(f, ring, 30000));
		wait_done(f, 1, 0);
		laps++;
	}
	assert_true(stats(f).notes > 0);
	reopen_expect(f, oldest_kept(f));
}

static void append__smallest_batches_fill_it_to_the_last_block(void **state)
{
	struct fixture *f = *state;
	struct ring_area *ring = &f->rings[0];
	uint64_t blocks;

	open_expect(f, 0);
	blocks = stats(f).capacity_bytes / BLOCK;
	for (int lap = 0; lap < 3; lap++) {
		int err = 0;

		while (!err) {
			err = append(f, ring, 64);
			if (!err)
				wait_done(f, 1, 0);
		}
		assert_outcome(err, -EAGAIN);
		/* All but the block that is kept back for a note. */
		assert_int_equal(stats(f).used_bytes, (blocks - 1) * BLOCK);
		reopen_expect(f, oldest_kept(f));
		assert_outcome(append(f, ring, 64), -EAGAIN);
		trim_to(f, ring, ring->pos - 64 * chance(4));
		settle(f, 0);
	}
}

static void trim__many_laps_keep_exactly_what_is_needed(void **state)
{
	struct fixture *f = *state;
	uint64_t rounds = petal_test_rounds(3000);
	unsigned int refused = 0, flying = 0;

	open_expect(f, 0);
	for (uint64_t i = 0; i < rounds && f->history_count < HISTORY_MAX - 9;
	     i++) {
		struct ring_area *ring = &f->rings[chance(RINGS)];
		/* Half an area at most: one is filled while one flies. */
		int err = append(f, ring, 1 + chance(1 << (4 + chance(12))));

		flying += !err;
		if (err) {
			assert_true(err == -EAGAIN || err == -EBUSY);
			refused += err == -EAGAIN;
			for (int r = 0; err == -EAGAIN && r < RINGS; r++)
				trim_to(f, &f->rings[r], f->rings[r].done_pos);
		}
		if (err || chance(2)) {
			wait_done(f, flying, 0);
			flying = 0;
		}
		if (chance(12) == 0)
			trim_to(f, ring,
				ring->trimmed + chance(ring->done_pos + 1 -
						       ring->trimmed));
		if (chance(100) == 0) {
			wait_done(f, flying, 0);
			flying = 0;
			reopen_expect(f, oldest_kept(f));
			for (int r = 0; r < RINGS; r++)
				trim_to(f, &f->rings[r], f->rings[r].trimmed);
		}
	}
	wait_done(f, flying, 0);
	reopen_expect(f, oldest_kept(f));
	print_message("%u batches, %u refusals\n", f->history_count, refused);
}

/* Its area may go, and its batches are there at the next start. */
static void retire__keeps_the_batches(void **state)
{
	struct fixture *f = *state;

	open_expect(f, 0);
	append_done(f, &f->rings[0], 5000);
	assert_ok(append(f, &f->rings[1], 64));
	assert_outcome(petal_journal_retire(f->journal, f->rings[1].id),
		       -EBUSY);
	wait_done(f, 1, 0);
	assert_ok(petal_journal_retire(f->journal, f->rings[0].id));
	assert_outcome(petal_journal_retire(f->journal, 77), -ENOENT);
	assert_outcome(append(f, &f->rings[0], 64), -ENOENT);
	reopen_expect(f, 0);
}

static void uuid__is_of_the_file(void **state)
{
	struct fixture *f = *state;
	char *path = path_of(f->dir, "journal.0");
	uint8_t first[16], again[16];

	open_expect(f, 0);
	petal_journal_uuid(f->journal, first);
	reopen_expect(f, 0);
	petal_journal_uuid(f->journal, again);
	assert_memory_equal(first, again, sizeof(first));
	journal_close(f);
	assert_ok(unlink(path));
	free(path);
	open_expect(f, 0);
	petal_journal_uuid(f->journal, again);
	assert_memory_not_equal(first, again, sizeof(first));
}

static void detach__frees_the_batches_of_a_ring_that_nobody_knows(void **state)
{
	struct fixture *f = *state;
	struct ring_area *lost = &f->rings[0], *ring = &f->rings[1];

	open_expect(f, 0);
	append_done(f, lost, 50000);
	append_done(f, lost, 50000);
	journal_close(f);

	/* After a restart, the ring is in the file only. */
	assert_ok(journal_open(f));
	assert_ok(replay(f));
	assert_int_equal(stats(f).oldest_ring, lost->id);
	assert_ok(petal_journal_attach(f->journal, ring->id, ring->data,
				       ring->data_bytes));
	assert_ok(petal_journal_detach(f->journal, lost->id));
	assert_int_equal(stats(f).live_batches, 0);
	for (int i = 0; i < 60; i++) {
		int err = append(f, ring, 30000);

		if (!err)
			wait_done(f, 1, 0);
		trim_to(f, ring, ring->pos);
		if (err)
			settle(f, 0);
	}
	assert_outcome(petal_journal_detach(f->journal, lost->id), -ENOENT);
	/* It may come back, and start again at its first position. */
	lost->pos = 0;
	assert_ok(petal_journal_attach(f->journal, lost->id, lost->data,
				       lost->data_bytes));
	append_done(f, lost, 100);
	reopen_expect(f, f->history_count - 1);
}

/*
 * The trail.
 */

static void trail__saves_the_search_of_the_file(void **state)
{
	struct fixture *f = *state;

	f->options.trail = f->trail;
	open_expect(f, 0);
	for (unsigned int i = 0; i < 3 * PETAL_JOURNAL_TRAIL_STEPS; i++) {
		append_done(f, &f->rings[i % RINGS], 100);
		if (i % 7)
			continue;
		reopen_expect(f, 0);
		assert_true(stats(f).by_trail);
	}
	reopen_expect(f, 0);
	assert_true(stats(f).by_trail);
}

/* Whoever went on without it: its first batch is next, or begins the file anew. */
static void trail__is_not_followed_when_others_have_written(void **state)
{
	struct fixture *f = *state;
	struct ring_area *ring = &f->rings[0];

	f->options.trail = f->trail;
	open_expect(f, 0);
	append_done(f, ring, 100);
	for (unsigned int i = 0; i < 60; i++) {
		struct petal_journal_trail before;

		trim_to(f, ring, f->history[f->history_count - 1].from_pos);
		append_done(f, ring, 50000);
		journal_close(f);
		memcpy(&before, f->trail, sizeof(before));
		open_expect(f, oldest_kept(f));
		append_done(f, ring, 50000);
		journal_close(f);
		memcpy(f->trail, &before, sizeof(before));
		open_expect(f, oldest_kept(f));
		assert_false(stats(f).by_trail);
	}
}

/*
 * Who made it was killed before its last two batches reached the file, and others
 * gave their numbers to batches of another length.
 */
static void trail__is_not_followed_where_numbers_were_given_twice(void **state)
{
	struct fixture *f = *state;
	struct ring_area *ring = &f->rings[0];

	f->options.trail = f->trail;
	open_expect(f, 0);
	append_done(f, ring, 100);
	for (unsigned int i = 0; i < 60; i++) {
		struct petal_journal_trail before;
		uint64_t next;

		trim_to(f, ring, f->history[f->history_count - 1].from_pos);
		append_done(f, ring, 50000);
		journal_close(f);
		memcpy(&before, f->trail, sizeof(before));
		open_expect(f, oldest_kept(f));
		append_done(f, ring, 9000);
		append_done(f, ring, 100);
		journal_close(f);
		next = before.newest + 1;
		before.offsets[next % PETAL_JOURNAL_TRAIL_STEPS] =
			f->trail->offsets[next % PETAL_JOURNAL_TRAIL_STEPS];
		before.offsets[(next + 1) % PETAL_JOURNAL_TRAIL_STEPS] = BLOCK;
		before.newest = next + 1;
		memcpy(f->trail, &before, sizeof(before));
		open_expect(f, oldest_kept(f));
		assert_false(stats(f).by_trail);
	}
}

static void trail__of_nonsense_is_not_followed(void **state)
{
	struct fixture *f = *state;

	f->options.trail = f->trail;
	open_expect(f, 0);
	append_done(f, &f->rings[0], 100);
	for (unsigned int i = 0; i < 100; i++) {
		journal_close(f);
		f->trail->newest = chance(2) ? chance(UINT64_MAX) : chance(99);
		for (unsigned int j = 0; j < PETAL_JOURNAL_TRAIL_STEPS; j++)
			f->trail->offsets[j] = chance(UINT64_MAX) >> chance(64);
		open_expect(f, 0);
		assert_false(stats(f).by_trail);
	}
}

/*
 * The other engine.
 */

static void replay__reads_what_either_engine_wrote(void **state)
{
	struct fixture *f = *state;

	f->options.bytes = 4 << 20;
	f->engine = PETAL_JOURNAL_IO_URING;
	if (journal_open(f) == -EOPNOTSUPP) {
		print_message("skipped: %s\n", f->why);
		skip();
	}
	journal_close(f);
	for (int i = 0; i < 20; i++) {
		f->engine = i % 2 ? PETAL_JOURNAL_IO_URING
				  : PETAL_JOURNAL_POSIX;
		open_expect(f, oldest_kept(f));
		assert_string_equal(stats(f).engine,
				    i % 2 ? "io_uring" : "posix");
		for (int j = 0; j < 3; j++)
			append_done(f, &f->rings[chance(RINGS)],
				    1 + chance(30000));
		trim_to(f, &f->rings[i % RINGS], f->rings[i % RINGS].pos);
		journal_close(f);
	}
}

int main(int argc, char **argv)
{
	struct CMUnitTest tests[] = {
		journal_unit_test(replay__new_journal_is_empty),
		journal_unit_test(replay__gives_back_random_ranges_in_order),
		journal_unit_test(append__pads_with_zeros_after_a_longer_batch),
		journal_unit_test(append__takes_every_remainder_of_a_page),
		journal_unit_test(
			append__takes_ranges_of_megabytes_around_the_end),
		journal_unit_test(append__continues_after_each_reopening),
		journal_unit_test(
			append__rings_fly_together_and_are_reported_in_order),
		journal_unit_test(append__bounds_what_is_in_flight),
		journal_unit_test(poll__completion_wakes_a_sleeper_in_epoll),
		journal_unit_test(plug__holds_batches_for_one_write),
		journal_unit_test(
			append_summed__derives_the_checksum_of_the_batch),
		journal_unit_test(replay__visitor_may_stop_it),
		journal_unit_test(append__refuses_what_makes_no_sense),
		journal_unit_test(append__full_journal_refuses_until_trimmed),
		journal_unit_test(
			append__smallest_batches_fill_it_to_the_last_block),
		journal_unit_test(trim__many_laps_keep_exactly_what_is_needed),
		journal_unit_test(
			detach__frees_the_batches_of_a_ring_that_nobody_knows),
		journal_unit_test(retire__keeps_the_batches),
		journal_unit_test(read__visits_one_ring_from_a_position),
		journal_unit_test(read__damage_does_not_stop_appends),
		journal_unit_test(uuid__is_of_the_file),
		journal_unit_test(trail__saves_the_search_of_the_file),
		journal_unit_test(
			trail__is_not_followed_when_others_have_written),
		journal_unit_test(
			trail__is_not_followed_where_numbers_were_given_twice),
		journal_unit_test(trail__of_nonsense_is_not_followed),
		journal_unit_test(replay__reads_what_either_engine_wrote),
	};

	journal_options(argc, argv);
	petal_test_split(tests, 3);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
