/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The journal on a disk that is full or fails, and where memory may not be
 * locked. Nothing that was refused is called durable, then or later.
 */
#include "tests/unit/fabric/journal.h"

#include <sched.h>
#include <signal.h>

#include <sys/eventfd.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "fabric/journal/bases.h"

enum { NOBODY = 65534 };

/* In a name space of its own, which goes with the child. */
static void small_disk_mount(const struct fixture *f)
{
	if (unshare(CLONE_NEWNS) ||
	    mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) ||
	    mount("petal", f->dir, "tmpfs", 0, "size=2m"))
		_exit(PETAL_TEST_SKIPPED);
}

static void disk_full(struct fixture *f)
{
	small_disk_mount(f);
	f->options.bytes = 4 << 20;
	child_assert(journal_open(f) == -ENOSPC);
	child_assert(!file_exists(f, "journal.0"));
	child_assert(!file_exists(f, "journal.0.new"));
	f->options.bytes = 1 << 20;
	child_assert_ok(journal_open(f));
	child_assert(stats(f).memory_only);
	child_assert(replay(f) == 0);
	petal_journal_close(f->journal);
}

static void open__full_disk_leaves_no_file(void **state)
{
	in_child(disk_full, *state);
}

static void file_limit_set(uint64_t bytes)
{
	struct rlimit limit;

	child_assert(!getrlimit(RLIMIT_FSIZE, &limit));
	limit.rlim_cur = bytes;
	child_assert(!setrlimit(RLIMIT_FSIZE, &limit));
}

static void beyond_limit(struct fixture *f)
{
	/* Without signal(): the library must not run into the signal. */
	file_limit_set(SMALL_BYTES / 2);
	child_assert(journal_open(f) == -EFBIG);
	child_assert(!file_exists(f, "journal.0"));
	child_assert(!file_exists(f, "journal.0.new"));
}

static void open__beyond_the_limit_of_file_size_is_refused(void **state)
{
	in_child(beyond_limit, *state);
}

/*
 * Failing writes. A limit of file size makes the kernel refuse them, or cut
 * them short, without any special device.
 */

static unsigned int child_poll(struct fixture *f,
			       struct petal_journal_done *done,
			       unsigned int count)
{
	unsigned int got = 0;

	while (got < count) {
		int more =
			petal_journal_poll(f->journal, done + got, count - got);

		child_assert(more >= 0);
		got += (unsigned int)more;
		if (!more)
			wait_readable(petal_journal_fd(f->journal));
	}
	return got;
}

/* Each batch of 5000 bytes takes two blocks; the third crosses the limit. */
static void failing_write(struct fixture *f, uint64_t limit)
{
	struct petal_journal_done done[RINGS];

	signal(SIGXFSZ, SIG_IGN);
	child_assert_ok(journal_open(f));
	child_assert(replay(f) == 0);
	rings_attach(f);
	child_assert(append(f, &f->rings[0], 5000) == 0);
	child_poll(f, done, 1);
	child_assert(done[0].status == 0);

	/* The first fits, the second does not, and the third is behind it. */
	file_limit_set(limit);
	for (unsigned int i = 0; i < RINGS; i++)
		child_assert(append(f, &f->rings[i], 5000) == 0);
	child_poll(f, done, RINGS);
	child_assert(done[0].status == 0);
	child_assert(done[1].status == -PETAL_EDISK);
	child_assert(done[2].status == -PETAL_EDISK);
	child_assert(stats(f).frozen && stats(f).frozen_status < 0);

	/* The disk is well again; the journal does not believe it. */
	file_limit_set(RLIM_INFINITY);
	child_assert(append(f, &f->rings[0], 64) == -PETAL_EDISK);
	child_assert(petal_journal_detach(f->journal, f->rings[1].id) == 0);
	child_assert(petal_journal_poll(f->journal, done, 1) == 0);
	petal_journal_close(f->journal);
}

static void failing_refused(struct fixture *f)
{
	failing_write(f, AREA_OFFSET + 4 * BLOCK);
}

static void failing_short(struct fixture *f)
{
	failing_write(f, AREA_OFFSET + 5 * BLOCK);
}

static void expect_frozen(struct fixture *f, void (*body)(struct fixture *))
{
	open_expect(f, 0);
	journal_close(f);
	in_child(body, f);
	/* What the child appended and was told to be durable. */
	for (unsigned int i = 0; i < 2; i++) {
		struct petal_journal_range range =
			range_next(&f->rings[0], 5000);

		f->history[f->history_count++] = range;
		f->rings[0].pos = range.to_pos;
		f->rings[0].lsn = range.to_lsn + 1;
	}
	open_expect(f, 0);
	assert_int_equal(f->visited, 2);
	append_done(f, &f->rings[1], 5000);
	reopen_expect(f, 0);
}

/*
 * The same with errors of the disk: the third batch is refused, and the journal
 * says why to its statistics, and -PETAL_EDISK to all others.
 */
static void failing_append(struct fixture *f, int why)
{
	struct petal_journal_done done;

	child_assert(append(f, &f->rings[0], 5000) == 0);
	child_poll(f, &done, 1);
	child_assert(done.status == -PETAL_EDISK);
	child_assert(stats(f).frozen);
	child_assert(stats(f).frozen_status == why);
	for (unsigned int i = 0; i < RINGS; i++)
		child_assert(append(f, &f->rings[i], 64) == -PETAL_EDISK);
	child_assert(petal_journal_trim(f->journal, f->rings[0].id, 5000) == 0);
	child_assert(petal_journal_poll(f->journal, &done, 1) == 0);
	petal_journal_close(f->journal);
}

static void two_good_ones(struct fixture *f)
{
	struct petal_journal_done done;

	child_assert_ok(journal_open(f));
	child_assert(replay(f) == 0);
	rings_attach(f);
	for (unsigned int i = 0; i < 2; i++) {
		child_assert(append(f, &f->rings[0], 5000) == 0);
		child_poll(f, &done, 1);
		child_assert(done.status == 0);
	}
}

/* Whichever thread of the engine asks. */
static void calls_fail(const unsigned int *calls, unsigned int count)
{
	calls_refuse(calls, count, EIO, SECCOMP_FILTER_FLAG_TSYNC);
}

static void failing_write_eio(struct fixture *f)
{
	static const unsigned int calls[] = { SYS_pwritev, SYS_io_uring_enter };

	two_good_ones(f);
	calls_fail(calls, 2);
	failing_append(f, -EIO);
}

static void failing_flush_eio(struct fixture *f)
{
	static const unsigned int calls[] = { SYS_fdatasync,
					      SYS_io_uring_enter };

	two_good_ones(f);
	calls_fail(calls, 2);
	failing_append(f, -EIO);
}

/* Holes in the file, and no room to fill them. */
static void fill_with_holes(struct fixture *f)
{
	char *path = path_of(f->dir, "journal.0");
	char *filler = path_of(f->dir, "filler");
	static const uint8_t bytes[BLOCK];
	int fd, filler_fd;

	small_disk_mount(f);
	two_good_ones(f);
	fd = open(path, O_WRONLY | O_CLOEXEC);
	filler_fd = open(filler, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	child_assert(fd >= 0 && filler_fd >= 0);
	child_assert(!fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
				AREA_OFFSET + 64 * BLOCK, 64 * BLOCK));
	child_assert(!fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
				AREA_OFFSET + 4 * BLOCK, 4 * BLOCK));
	while (write(filler_fd, bytes, BLOCK) == BLOCK)
		;
	child_assert(errno == ENOSPC);
	close(fd);
	close(filler_fd);
	free(path);
	free(filler);
}

static void copied_with_holes(struct fixture *f)
{
	char *path = path_of(f->dir, "journal.0");
	struct stat file;
	int fd;

	small_disk_mount(f);
	two_good_ones(f);
	petal_journal_close(f->journal);
	fd = open(path, O_WRONLY | O_CLOEXEC);
	child_assert(!fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
				AREA_OFFSET + 64 * BLOCK, 64 * BLOCK));
	child_assert_ok(journal_open(f));
	child_assert(!fstat(fd, &file) && file.st_blocks * 512 >= file.st_size);
	petal_journal_close(f->journal);
	close(fd);
	free(path);
}

static void open__allocates_the_holes_of_a_copy(void **state)
{
	in_child(copied_with_holes, *state);
}

static void failing_enospc(struct fixture *f)
{
	fill_with_holes(f);
	failing_append(f, -ENOSPC);
}

/* The caller takes its memory back, as from a hung disk. */
static void waiting_for_room(struct fixture *f)
{
	struct petal_journal_bases_stats bases = { 0 };
	struct petal_journal_done done;
	char *filler = path_of(f->dir, "filler");
	uint64_t before, after;

	fill_with_holes(f);
	petal_journal_bases_enable(f->journal);
	petal_journal_progress(f->journal, &before);
	child_assert(append(f, &f->rings[0], 20000) == 0);
	while (!bases.is_refused) {
		wait_readable(petal_journal_fd(f->journal));
		child_assert(petal_journal_poll(f->journal, &done, 1) == 0);
		petal_journal_bases_stats(f->journal, &bases);
	}
	child_assert(petal_journal_progress(f->journal, &after));
	child_assert(after == before && !stats(f).frozen);
	child_assert_ok(petal_journal_stall(f->journal));
	child_assert_ok(unlink(filler));
	petal_journal_bases_look(f->journal);
	child_poll(f, &done, 1);
	child_assert(done.status == 0 && !petal_journal_is_stalled(f->journal));
	petal_journal_close(f->journal);
	child_assert_ok(journal_open(f));
	child_assert_ok(replay(f));
	child_assert(f->visited == 3 && !f->visit_bad);
	petal_journal_close(f->journal);
	free(filler);
}

static void append__full_disk_delays_a_journal_with_bases(void **state)
{
	in_child(waiting_for_room, *state);
}

static void append__full_disk_freezes_the_journal(void **state)
{
	in_child(failing_enospc, *state);
}

static void append__refused_write_freezes_the_journal(void **state)
{
	expect_frozen(*state, failing_refused);
}

static void append__short_write_freezes_the_journal(void **state)
{
	expect_frozen(*state, failing_short);
}

static void failing_note(struct fixture *f)
{
	static const unsigned int calls[] = { SYS_pwritev, SYS_io_uring_enter };

	child_assert_ok(journal_open(f));
	calls_fail(calls, 2);
	child_assert_ok(replay(f));
	child_assert(f->visited == 1 && !f->visit_bad);
	child_assert(stats(f).frozen && stats(f).frozen_status == -EIO);
	rings_attach(f);
	child_assert(append(f, &f->rings[0], 64) == -PETAL_EDISK);
	petal_journal_close(f->journal);
}

/* What replay drops is read nevertheless, and nothing is written any more. */
static void replay__note_that_fails_freezes_the_journal(void **state)
{
	struct fixture *f = *state;
	uint8_t *image;

	open_expect(f, 0);
	append_done(f, &f->rings[0], 5000);
	append_done(f, &f->rings[1], 5000);
	image = image_take(f);
	journal_close(f);
	image[batch_offset(f, image, 1) + 300] ^= 1;
	image_put(f, image);
	free(image);
	f->history_count = 1;
	in_child(failing_note, f);
	open_expect(f, 0);
	assert_int_equal(f->visited, 1);
	append_done(f, &f->rings[1], 100);
	reopen_expect(f, 0);
}

static void append__io_error_freezes_the_journal(void **state)
{
	expect_frozen(*state, failing_write_eio);
}

/* The batch may be there, but nobody was told so. */
static void append__failed_flush_freezes_the_journal(void **state)
{
	struct fixture *f = *state;

	open_expect(f, 0);
	journal_close(f);
	in_child(failing_flush_eio, f);
	for (unsigned int i = 0; i < 3; i++) {
		f->history[f->history_count++] = range_next(&f->rings[0], 5000);
		f->rings[0].pos += 5000;
		f->rings[0].lsn += 4;
	}
	assert_ok(journal_open(f));
	assert_ok(replay(f));
	assert_false(f->visit_bad);
	assert_true(f->visited >= 2);
}

static void locked_memory(struct fixture *f)
{
	/* Enough for the queues, which newer kernels count again, but for no area. */
	struct rlimit little = { DATA_BYTES - 4096, DATA_BYTES - 4096 };

	child_assert(!setrlimit(RLIMIT_MEMLOCK, &little));
	/* Root may lock what it likes. */
	child_assert(!setgid(NOBODY) && !setuid(NOBODY));
	child_assert_ok(journal_open(f));
	child_assert(replay(f) == 0);
	rings_attach(f);
	child_assert(stats(f).areas == RINGS);
	child_assert(stats(f).areas_fixed == 0);
	child_assert(!stats(f).bounce_fixed);
	append_done(f, &f->rings[0], 40000);
	append_done(f, &f->rings[1], 100);
	petal_journal_close(f->journal);
}

static void attach__without_locked_memory_works_unregistered(void **state)
{
	struct fixture *f = *state;

	/* The kernel counts what all processes of a user have locked. */
	if (geteuid()) {
		print_message("skipped: not root, so no user is at hand who "
			      "has nothing locked\n");
		skip();
	}
	assert_ok(chown(f->dir, NOBODY, NOBODY));
	in_child(locked_memory, f);
}

/*
 * Waits for the end of a write, of which the journal learns nothing yet. The
 * read shows ThreadSanitizer that the writing thread has left the area.
 */
static void wait_written(struct fixture *f)
{
	int fd = petal_journal_fd(f->journal);
	eventfd_t signals;

	wait_readable(fd);
	assert_ok(eventfd_read(fd, &signals));
	assert_ok(eventfd_write(fd, signals));
}

/*
 * The first write of a stalled batch may put anything on the disk. The test
 * plays that by taking the write back. The second batch wraps around the area.
 */
static void stall__writes_the_batch_again_from_a_copy(void **state)
{
	struct fixture *f = *state;
	struct ring_area *ring = &f->rings[0];
	uint64_t before, after;
	uint8_t *image;

	open_expect(f, 0);
	append_done(f, ring, DATA_BYTES - 3 * BLOCK - 64);
	assert_false(petal_journal_progress(f->journal, &before));
	image = image_take(f);
	assert_ok(append(f, ring, 7 * BLOCK));
	assert_true(petal_journal_progress(f->journal, &after));
	assert_int_equal(after, before);
	assert_ok(petal_journal_stall(f->journal));
	assert_true(petal_journal_is_stalled(f->journal));
	assert_outcome(append(f, &f->rings[1], 64), -EAGAIN);
	assert_ok(petal_journal_retire(f->journal, ring->id));
	wait_written(f);
	memset(ring->data, 0xee, ring->data_bytes);
	image_put(f, image);
	free(image);
	wait_done(f, 1, 0);
	assert_false(petal_journal_is_stalled(f->journal));
	assert_false(petal_journal_progress(f->journal, &after));
	assert_true(after > before);
	append_done(f, &f->rings[1], 64);
	reopen_expect(f, 0);
}

/* The joined write fails for the lost area, which must not count against the other batch. */
static void stall__repeats_each_batch_of_a_joined_write(void **state)
{
	struct fixture *f = *state;
	struct ring_area *ring = &f->rings[0];

	/* In memory, this engine writes only when it is polled. */
	f->engine = PETAL_JOURNAL_POSIX;
	petal_test_tmpdir_remove(f->dir);
	f->options.dir = f->dir = mkdtemp(strdup("/dev/shm/petal-test-XXXXXX"));
	assert_non_null(f->dir);
	open_expect(f, 0);
	petal_journal_plug(f->journal, true);
	assert_ok(append(f, ring, 7 * BLOCK));
	assert_ok(append(f, &f->rings[1], 64));
	assert_ok(petal_journal_stall(f->journal));
	assert_ok(petal_journal_retire(f->journal, ring->id));
	assert_ok(mprotect(ring->data, ring->data_bytes, PROT_NONE));
	wait_done(f, 2, 0);
	assert_ok(mprotect(ring->data, ring->data_bytes, PROT_READ));
	reopen_expect(f, 0);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		journal_unit_test(stall__writes_the_batch_again_from_a_copy),
		journal_unit_test(stall__repeats_each_batch_of_a_joined_write),
		journal_unit_test(open__full_disk_leaves_no_file),
		journal_unit_test(open__allocates_the_holes_of_a_copy),
		journal_unit_test(
			open__beyond_the_limit_of_file_size_is_refused),
		journal_unit_test(append__refused_write_freezes_the_journal),
		journal_unit_test(append__short_write_freezes_the_journal),
		journal_unit_test(replay__note_that_fails_freezes_the_journal),
		journal_unit_test(append__io_error_freezes_the_journal),
		journal_unit_test(append__failed_flush_freezes_the_journal),
		journal_unit_test(append__full_disk_freezes_the_journal),
		journal_unit_test(
			append__full_disk_delays_a_journal_with_bases),
		journal_unit_test(
			attach__without_locked_memory_works_unregistered),
	};

	journal_options(argc, argv);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
