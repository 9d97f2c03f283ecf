/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which files the journal takes for its own, and how it names what is wrong with
 * the others: damaged, cut short, of another node, size or version, or no journal.
 */
#include "tests/unit/fabric/journal.h"

#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>

#include "shm/crc32c.h"

/*
 * A disk that fails.
 */

static bool fsync_fails;
static ino_t watched_inode; /* 0 again after its flush */

int __real_fsync(int fd);
int __wrap_fsync(int fd);

int __wrap_fsync(int fd)
{
	struct stat file;

	if (!fstat(fd, &file) && file.st_ino == watched_inode)
		watched_inode = 0;
	errno = EIO;
	return fsync_fails ? -1 : __real_fsync(fd);
}

/*
 * Damage.
 */

/* Change the image, and expect replay to name batch @at of the history. */
static void expect_damage(struct fixture *f, uint8_t *image, unsigned int at,
			  bool named)
{
	struct petal_journal_damage damage;
	struct petal_journal_range *range = &f->history[at];
	struct petal_journal_range next = { .ring = f->rings[0].id,
					    .to_pos = 64 };

	image_put(f, image);
	assert_ok(journal_open(f));
	assert_outcome(replay(f), -PETAL_ECORRUPT);
	assert_false(f->visit_bad);
	assert_ok(petal_journal_damage(f->journal, &damage));
	assert_int_equal(damage.sequence, at + 1);
	assert_int_equal(damage.named, named);
	if (named) {
		assert_true(range_equal(&damage.range, range));
		assert_int_equal(f->visited, at);
	}
	rings_attach(f);
	assert_outcome(petal_journal_append(f->journal, &next),
		       -PETAL_ECORRUPT);
	journal_close(f);
	/* Nothing was written over: the damage is still there. */
	assert_ok(journal_open(f));
	assert_outcome(replay(f), -PETAL_ECORRUPT);
	journal_close(f);
}

static void replay__damage_in_the_middle_is_reported(void **state)
{
	struct fixture *f = *state;
	/* Of a batch: header, head, page and tail. */
	static const uint64_t places[] = { 0,    40,         90,   255, 256,
					   2000, 256 + 3000, 4096, 9000 };
	uint8_t *good, *image;
	uint64_t offset;

	f->rings[0].pos = 1024;
	open_expect(f, 0);
	for (int i = 0; i < 5; i++)
		append_done(f, &f->rings[0], 3 * BLOCK - 100);
	good = image_take(f);
	image = malloc(f->options.bytes);
	assert_non_null(image);
	journal_close(f);
	for (unsigned int at = 0; at < 4; at++) {
		offset = batch_offset(f, good, at);
		for (unsigned int i = 0; i < 9; i++) {
			memcpy(image, good, f->options.bytes);
			image[offset + places[i]] ^= (uint8_t)(1 << chance(8));
			expect_damage(f, image, at, places[i] >= 256);
		}
		memcpy(image, good, f->options.bytes);
		memset(image + offset + BLOCK, 0, 512);
		expect_damage(f, image, at, true);
		/* A write that went astray: whole, in the wrong place. */
		memcpy(image, good, f->options.bytes);
		memcpy(image + offset, good + batch_offset(f, good, 4),
		       3 * BLOCK);
		expect_damage(f, image, at, false);
	}
	free(good);
	free(image);
}

/* The newest batch is torn; what its header says of others still counts. */
static void replay__header_of_a_torn_batch_names_what_was_durable(void **state)
{
	struct fixture *f = *state;
	uint8_t *good, *image = malloc(f->options.bytes);

	assert_non_null(image);
	open_expect(f, 0);
	for (int i = 0; i < 3; i++)
		append_done(f, &f->rings[0], 5000);
	good = image_take(f);
	journal_close(f);
	good[batch_offset(f, good, 2) + 300] ^= 1;
	memcpy(image, good, f->options.bytes);
	image[batch_offset(f, good, 1) + 300] ^= 1;
	expect_damage(f, image, 1, true);
	memcpy(image, good, f->options.bytes);
	image[batch_offset(f, good, 1) + 30] ^= 1;
	expect_damage(f, image, 1, false);
	free(good);
	free(image);
}

static void replay__last_batch_is_guarded_after_a_clean_close(void **state)
{
	struct fixture *f = *state;
	uint8_t *image;

	open_expect(f, 0);
	append_done(f, &f->rings[0], 5000);
	append_done(f, &f->rings[0], 6000);
	image = image_take(f);
	image[batch_offset(f, image, 1) + 300] ^= 4;
	journal_close(f);
	/* Crashed: nobody says that it was durable. */
	image_put(f, image);
	f->history_count = 1;
	open_expect(f, 0);
	assert_int_equal(f->visited, 1);
	free(image);

	f->history_count = 1;
	append_done(f, &f->rings[1], 6000);
	journal_close(f);
	image = image_take(f);
	image[batch_offset(f, image, 1) + 300] ^= 4;
	image_put(f, image);
	free(image);
	assert_ok(journal_open(f));
	assert_outcome(replay(f), -PETAL_ECORRUPT);
}

/*
 * The file.
 */

static void open__second_opener_is_refused(void **state)
{
	struct fixture *f = *state;
	struct petal_journal *second = NULL;
	int status;
	pid_t child;

	open_expect(f, 0);
	assert_outcome(petal_journal_open(&f->options, &second), -EBUSY);
	assert_null(second);
	child = fork();
	if (!child)
		_exit(petal_journal_open(&f->options, &second) != -EBUSY);
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	append_done(f, &f->rings[0], 5000);
	reopen_expect(f, 0);
}

static void open__sizes_are_bounded(void **state)
{
	struct fixture *f = *state;
	static const uint64_t bad[] = { 0, SMALL_BYTES - BLOCK,
					SMALL_BYTES + 512,
					(UINT64_C(1) << 40) + BLOCK };

	for (unsigned int i = 0; i < 4; i++) {
		f->options.bytes = bad[i];
		assert_outcome(journal_open(f), -EINVAL);
	}
	f->options.bytes = SMALL_BYTES;
	f->options.dir = "/nonexistent/petal";
	assert_outcome(journal_open(f), -ENOENT);
	f->options.dir = f->dir;
	assert_false(file_exists(f, "journal.0"));
}

static void replay__batches_of_another_journal_are_not_ours(void **state)
{
	struct fixture *f = *state;
	char *path = path_of(f->dir, "journal.0");
	uint8_t *first, *second;

	open_expect(f, 0);
	for (int i = 0; i < 5; i++)
		append_done(f, &f->rings[0], 9000);
	journal_close(f);
	first = image_take(f);
	assert_ok(unlink(path));
	f->history_count = 0;
	open_expect(f, 0);
	append_done(f, &f->rings[1], 100);
	journal_close(f);
	second = image_take(f);
	memcpy(second + AREA_OFFSET + 2 * BLOCK,
	       first + AREA_OFFSET + 2 * BLOCK,
	       SMALL_BYTES - AREA_OFFSET - 2 * BLOCK);
	image_put(f, second);
	open_expect(f, 0);
	assert_int_equal(f->visited, 1);
	assert_int_equal(stats(f).dropped_batches, 0);
	free(first);
	free(second);
	free(path);
}

static void open__anothers_journal_is_refused(void **state)
{
	struct fixture *f = *state;

	open_expect(f, 0);
	journal_close(f);
	f->options.node++;
	assert_outcome(journal_open(f), -PETAL_EAUTH);
	f->options.node--;
	f->options.cluster[15]++;
	assert_outcome(journal_open(f), -PETAL_EAUTH);
	f->options.cluster[15]--;
	f->options.bytes += BLOCK;
	assert_outcome(journal_open(f), -PETAL_EGEOMETRY);
	f->options.bytes -= BLOCK;
	open_expect(f, 0);
}

static void superblock_change(uint8_t *block, unsigned int offset,
			      uint32_t value)
{
	uint32_t crc;

	memcpy(block + offset, &value, sizeof(value));
	crc = petal_crc32c(0, block, BLOCK - 4);
	memcpy(block + BLOCK - 4, &crc, sizeof(crc));
}

static void open__another_version_is_refused(void **state)
{
	struct fixture *f = *state;
	uint8_t *image;

	open_expect(f, 0);
	journal_close(f);
	image = image_take(f);
	for (unsigned int i = 0; i < 4; i++)
		superblock_change(image + i * BLOCK, 8,
				  PETAL_JOURNAL_VERSION + 2);
	image_put(f, image);
	free(image);
	assert_outcome(journal_open(f), -PETAL_EVERSION);
}

static void open__two_superblocks_of_four_must_agree(void **state)
{
	struct fixture *f = *state;
	uint8_t *good, *image = malloc(SMALL_BYTES);

	assert_non_null(image);
	open_expect(f, 0);
	append_done(f, &f->rings[0], 100);
	journal_close(f);
	good = image_take(f);
	for (unsigned int bad = 1; bad <= 4; bad++) {
		memcpy(image, good, SMALL_BYTES);
		for (unsigned int i = 0; i < bad; i++)
			image[(3 * i + bad) % 4 * BLOCK + 20] ^= 16;
		image_put(f, image);
		if (bad > 2) {
			assert_outcome(journal_open(f), -PETAL_ECORRUPT);
			continue;
		}
		open_expect(f, 0);
		assert_int_equal(stats(f).superblocks_repaired, bad);
		reopen_expect(f, 0);
		assert_int_equal(stats(f).superblocks_repaired, 0);
		journal_close(f);
	}
	/* Two say this, and two say that. */
	memcpy(image, good, SMALL_BYTES);
	superblock_change(image, 48, NODE + 1);
	superblock_change(image + BLOCK, 48, NODE + 1);
	image_put(f, image);
	assert_outcome(journal_open(f), -PETAL_ECORRUPT);
	free(good);
	free(image);
}

static void open__what_is_no_journal_is_left_alone(void **state)
{
	struct fixture *f = *state;
	char *path = path_of(f->dir, "journal.0");
	uint8_t *image = calloc(1, SMALL_BYTES), *still;

	assert_non_null(image);
	image_put(f, image);
	assert_outcome(journal_open(f), -PETAL_ECORRUPT);
	still = image_take(f);
	assert_memory_equal(image, still, SMALL_BYTES);
	assert_ok(truncate(path, 0));
	assert_outcome(journal_open(f), -PETAL_ECORRUPT);
	assert_ok(unlink(path));
	assert_ok(symlink("elsewhere", path));
	assert_outcome(journal_open(f), -ELOOP);
	assert_ok(unlink(path));
	assert_ok(mkfifo(path, 0600));
	assert_true(journal_open(f) < 0);
	assert_ok(unlink(path));
	free(path);
	free(image);
	free(still);
}

static void open__truncated_journal_is_damage(void **state)
{
	struct fixture *f = *state;
	char *path = path_of(f->dir, "journal.0");

	open_expect(f, 0);
	append_done(f, &f->rings[0], 100);
	journal_close(f);
	assert_ok(truncate(path, SMALL_BYTES - BLOCK));
	assert_outcome(journal_open(f), -PETAL_ECORRUPT);
	free(path);
}

static void open__leftover_of_a_crash_is_made_anew(void **state)
{
	struct fixture *f = *state;
	char *path = path_of(f->dir, "journal.0.new");
	int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

	assert_int_equal(pwrite(fd, "half", 4, 3 << 20), 4);
	close(fd);
	open_expect(f, 0);
	assert_false(file_exists(f, "journal.0.new"));
	append_done(f, &f->rings[0], 100);
	reopen_expect(f, 0);
	free(path);
}

static void open__without_direct_it_says_so(void **state)
{
	struct fixture *f = *state;

	f->options.direct = false;
	open_expect(f, 0);
	assert_false(stats(f).direct);
	append_done(f, &f->rings[0], 50000);
	reopen_expect(f, 0);
	journal_close(f);
	/* The file does not remember how it was written. */
	f->options.direct = true;
	open_expect(f, 0);
	append_done(f, &f->rings[0], 50000);
	reopen_expect(f, 0);
	print_message("engine %s, direct %d, %u of %u areas registered\n",
		      stats(f).engine, stats(f).direct, stats(f).areas_fixed,
		      stats(f).areas);
}

/* A new file, with one batch of the first ring. */
static struct petal_journal *make_anew(struct fixture *f)
{
	struct ring_area *ring = &f->rings[0];
	struct petal_journal_range range = range_next(ring, BLOCK);
	struct petal_journal_done done;
	struct petal_journal *anew;

	assert_ok(petal_journal_open_anew(f->journal, &f->options, f->engine,
					  &anew));
	assert_ok(petal_journal_replay(anew, NULL, NULL));
	assert_ok(petal_journal_attach(anew, ring->id, ring->data,
				       ring->data_bytes));
	assert_ok(petal_journal_append(anew, &range));
	while (petal_journal_poll(anew, &done, 1) == 0)
		wait_readable(petal_journal_fd(anew));
	assert_ok(done.status);
	f->history[f->history_count] = range;
	return anew;
}

/* It has the batch of make_anew(). */
static void open_anew_file(struct fixture *f)
{
	f->history[0] = f->history[f->history_count];
	f->history_count = 1;
	*f->trail = (struct petal_journal_trail){ 0 };
	open_expect(f, 0);
}

static void open_anew__takes_the_place_when_it_is_told(void **state)
{
	struct fixture *f = *state;
	uint8_t before[16], after[16];
	struct petal_journal *anew;
	bool is_replaced;

	open_expect(f, 0);
	append_done(f, &f->rings[0], 3 * BLOCK);
	petal_journal_uuid(f->journal, before);
	/* As when petald is killed before the end. */
	petal_journal_close(make_anew(f));
	assert_false(file_exists(f, "journal.0.new"));
	reopen_expect(f, 0);

	anew = make_anew(f);
	assert_ok(petal_journal_replace(anew, &is_replaced));
	assert_true(is_replaced);
	journal_close(f);
	petal_journal_close(anew);
	open_anew_file(f);
	petal_journal_uuid(f->journal, after);
	assert_memory_equal(before, after, sizeof(before));
}

static void replace__that_fails_leaves_the_old_file(void **state)
{
	struct fixture *f = *state;
	char *path = path_of(f->dir, "journal.0.new");
	struct petal_journal *anew;
	bool is_replaced = true;

	open_expect(f, 0);
	append_done(f, &f->rings[0], 3 * BLOCK);
	anew = make_anew(f);
	assert_ok(unlink(path));
	assert_outcome(petal_journal_replace(anew, &is_replaced), -ENOENT);
	assert_false(is_replaced);
	petal_journal_close(anew);
	append_done(f, &f->rings[0], 3 * BLOCK);
	reopen_expect(f, 0);
	free(path);
}

/* Nobody is to go on with a file that has no name any more. */
static void replace__that_may_not_last_says_so(void **state)
{
	struct fixture *f = *state;
	struct petal_journal *anew;
	bool is_replaced = false;
	int err;

	open_expect(f, 0);
	append_done(f, &f->rings[0], 3 * BLOCK);
	anew = make_anew(f);
	fsync_fails = true;
	err = petal_journal_replace(anew, &is_replaced);
	fsync_fails = false;
	assert_outcome(err, -EIO);
	assert_true(is_replaced);
	journal_close(f);
	petal_journal_close(anew);
	open_anew_file(f);
}

/* As when petald is killed right after the rename: no close has written anything. */
static void replace_and_crash(struct fixture *f, struct petal_journal *anew)
{
	bool is_replaced;
	uint8_t *image;

	assert_ok(petal_journal_replace(anew, &is_replaced));
	image = image_take(f);
	journal_close(f);
	petal_journal_close(anew);
	image_put(f, image);
	free(image);
}

static void replace__keeps_that_batches_were_dropped(void **state)
{
	struct fixture *f = *state;
	struct petal_journal *anew;
	uint8_t *image;

	open_expect(f, 0);
	append_done(f, &f->rings[0], 300);
	/* Two at once: neither knows of the other's end. */
	for (unsigned int i = 0; i < 2; i++)
		assert_ok(append(f, &f->rings[i], 9000));
	wait_done(f, 2, 0);
	image = image_take(f);
	journal_close(f);
	image[batch_offset(f, image, 1) + 100] ^= 1;
	image_put(f, image);
	free(image);
	f->history_count = 1;
	open_expect(f, 0);
	assert_true(stats(f).may_lack);

	replace_and_crash(f, make_anew(f));
	open_anew_file(f);
	assert_true(stats(f).may_lack);

	/* Also where nothing is left of any log. */
	assert_ok(petal_journal_open_anew(f->journal, &f->options, f->engine,
					  &anew));
	assert_ok(petal_journal_replay(anew, NULL, NULL));
	replace_and_crash(f, anew);
	f->history_count = 0;
	*f->trail = (struct petal_journal_trail){ 0 };
	open_expect(f, 0);
	assert_true(stats(f).may_lack);
}

static void replay__loss_of_all_batches_is_reported_after_a_close(void **state)
{
	struct fixture *f = *state;
	uint8_t *image;

	open_expect(f, 0);
	for (unsigned int i = 0; i < 3; i++)
		append_done(f, &f->rings[0], 5000);
	journal_close(f);
	image = image_take(f);
	memset(image + AREA_OFFSET, 0x5a, f->options.bytes - AREA_OFFSET);
	expect_damage(f, image, 2, false);
	free(image);
}

static void open__flushes_the_name_of_a_new_directory(void **state)
{
	struct fixture *f = *state;
	char *parent = path_of(f->dir, "..");
	struct stat dir;

	assert_ok(stat(parent, &dir));
	free(parent);
	watched_inode = dir.st_ino;
	assert_ok(journal_open(f));
	assert_int_equal(watched_inode, 0);
}

/* fallocate() of ext4 takes all free space before it fails. */
static void open_too_large(struct fixture *f)
{
	static const unsigned int calls[] = { SYS_fallocate };
	struct statvfs disk;

	f->options.bytes = PETAL_JOURNAL_BYTES_MAX;
	if (statvfs(f->dir, &disk) || !disk.f_blocks ||
	    disk.f_bfree >= f->options.bytes / 2 / disk.f_frsize)
		_exit(PETAL_TEST_SKIPPED);
	calls_refuse(calls, 1, EPERM, 0);
	child_assert(journal_open(f) == -ENOSPC);
}

static void open__asks_for_no_more_than_the_disk_has(void **state)
{
	in_child(open_too_large, *state);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		journal_unit_test(
			replay__batches_of_another_journal_are_not_ours),
		journal_unit_test(replay__damage_in_the_middle_is_reported),
		journal_unit_test(
			replay__header_of_a_torn_batch_names_what_was_durable),
		journal_unit_test(
			replay__last_batch_is_guarded_after_a_clean_close),
		journal_unit_test(
			replay__loss_of_all_batches_is_reported_after_a_close),
		journal_unit_test(open__flushes_the_name_of_a_new_directory),
		journal_unit_test(open__asks_for_no_more_than_the_disk_has),
		journal_unit_test(open__second_opener_is_refused),
		journal_unit_test(open__sizes_are_bounded),
		journal_unit_test(open__anothers_journal_is_refused),
		journal_unit_test(open__another_version_is_refused),
		journal_unit_test(open__two_superblocks_of_four_must_agree),
		journal_unit_test(open__what_is_no_journal_is_left_alone),
		journal_unit_test(open__truncated_journal_is_damage),
		journal_unit_test(open__leftover_of_a_crash_is_made_anew),
		journal_unit_test(open__without_direct_it_says_so),
		journal_unit_test(open_anew__takes_the_place_when_it_is_told),
		journal_unit_test(replace__that_fails_leaves_the_old_file),
		journal_unit_test(replace__that_may_not_last_says_so),
		journal_unit_test(replace__keeps_that_batches_were_dropped),
	};

	journal_options(argc, argv);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
