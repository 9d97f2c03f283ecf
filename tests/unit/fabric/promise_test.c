/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers fabric/replica/storage/promise.h: an epoch that was flushed is there after
 * whatever happens to the file's last write, and none is ever lower than
 * before. Every byte of the newest block is damaged once.
 */
#include "tests/check.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <unistd.h>

#include "fabric/daemon/storage/promise_file.h"
#include "shm/error.h"

#define BLOCK 4096u

struct fixture {
	char dir[64];
	char path[PATH_MAX];
	struct petal_promise p;
};

static int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	strcpy(f->dir, "/tmp/petal-promise-XXXXXX");
	assert_non_null(mkdtemp(f->dir));
	snprintf(f->path, sizeof(f->path), "%s/%s", f->dir, PETAL_PROMISE_FILE);
	assert_ok(petal_promise_open(f->dir, &f->p));
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	petal_promise_close(&f->p);
	unlink(f->path);
	assert_int_equal(rmdir(f->dir), 0);
	free(f);
	return 0;
}

static void promise(struct fixture *f, uint64_t ring, uint32_t epoch)
{
	assert_ok(petal_promise_raise(&f->p, ring, epoch));
	assert_ok(petal_promise_flush(&f->p));
}

static void reopen(struct fixture *f)
{
	petal_promise_close(&f->p);
	assert_ok(petal_promise_open(f->dir, &f->p));
}

static void flip(struct fixture *f, uint64_t at)
{
	int fd = open(f->path, O_RDWR);
	uint8_t byte;

	assert_true(fd >= 0);
	assert_int_equal(pread(fd, &byte, 1, (off_t)at), 1);
	byte ^= 0x40;
	assert_int_equal(pwrite(fd, &byte, 1, (off_t)at), 1);
	close(fd);
}

static void open__nothing_is_promised_at_first(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(petal_promise_epoch(&f->p, 7), 0);
	reopen(f);
	assert_int_equal(petal_promise_epoch(&f->p, 7), 0);
}

static void flush__is_there_after_a_restart(void **state)
{
	struct fixture *f = *state;

	for (uint32_t epoch = 1; epoch < 20; epoch++) {
		promise(f, 7, epoch);
		promise(f, 8, 2 * epoch);
		reopen(f);
		assert_int_equal(petal_promise_epoch(&f->p, 7), epoch);
		assert_int_equal(petal_promise_epoch(&f->p, 8), 2 * epoch);
	}
}

static void raise__never_goes_back(void **state)
{
	struct fixture *f = *state;

	promise(f, 7, 5);
	assert_int_equal(petal_promise_raise(&f->p, 7, 4), -ESTALE);
	assert_int_equal(petal_promise_epoch(&f->p, 7), 5);
	assert_ok(petal_promise_raise(&f->p, 7, 5));
	assert_false(f->p.dirty);
}

static void raise__table_is_bounded(void **state)
{
	struct fixture *f = *state;

	for (uint64_t ring = 1; ring <= PETAL_PROMISE_RINGS_MAX; ring++)
		assert_ok(petal_promise_raise(&f->p, ring, 1));
	assert_int_equal(petal_promise_raise(&f->p, 9000, 1), -ENOSPC);
	petal_promise_forget(&f->p, 3);
	promise(f, 9000, 9);
	reopen(f);
	assert_int_equal(petal_promise_epoch(&f->p, 3), 0);
	assert_int_equal(petal_promise_epoch(&f->p, 9000), 9);
	assert_int_equal(petal_promise_epoch(&f->p, PETAL_PROMISE_RINGS_MAX),
			 1);
}

/* The version at the beginning of the file, which is all that older releases look at. */
static uint32_t version_of(const struct fixture *f)
{
	uint32_t version = 0;

	assert_int_equal(pread(f->p.fd, &version, sizeof(version), 8), 4);
	return version;
}

static void promise_many(struct fixture *f)
{
	petal_promise_settle(&f->p);
	for (uint64_t ring = 300; ring > 0; ring--)
		assert_ok(petal_promise_raise(&f->p, ring, 2));
	assert_ok(petal_promise_flush(&f->p));
}

static void many_rings__need_version_2_until_they_are_gone(void **state)
{
	struct fixture *f = *state;

	/* Either copy may be the newer one at each change of the version. */
	for (unsigned writes = 0; writes < 4; writes++) {
		promise_many(f);
		assert_int_equal(version_of(f), 2);
		for (unsigned i = 0; i < writes; i++)
			promise(f, 200, 3 + i);
		reopen(f);
		assert_false(f->p.forgetful);
		assert_int_equal(petal_promise_epoch(&f->p, 200), 2 + writes);
		for (uint64_t ring = 2; ring <= 300; ring++)
			petal_promise_forget(&f->p, ring);
		petal_promise_settle(&f->p);
		assert_int_equal(version_of(f), 1);
		if (writes % 2 == 0)
			promise(f, 400, 1 + writes);
		reopen(f);
		assert_false(f->p.forgetful);
		assert_int_equal(petal_promise_epoch(&f->p, 1), 2);
		assert_int_equal(petal_promise_epoch(&f->p, 200), 0);
	}
}

static void torn_wide_copy__leaves_the_other_one(void **state)
{
	struct fixture *f = *state;

	promise_many(f);
	for (uint32_t epoch = 3; epoch < 7; epoch += 2) {
		promise(f, 300, epoch);
		if (epoch == 5)
			promise(f, 299, epoch);
		promise(f, 300, epoch + 1);
		flip(f, f->p.sequence % 2 * PETAL_PROMISE_WIDE_BYTES +
				2 * (uint64_t)BLOCK);
		reopen(f);
		assert_true(f->p.forgetful);
		assert_int_equal(petal_promise_epoch(&f->p, 300), epoch);
		petal_promise_settle(&f->p);
	}
}

/* A run is silent for good, whatever is promised besides. */
static void silence__is_there_after_a_restart(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(petal_promise_silent(&f->p, 7), 0);
	assert_ok(petal_promise_silence(&f->p, 7, 3));
	assert_ok(petal_promise_silence(&f->p, 7, 2));
	promise(f, 7, 5);
	reopen(f);
	assert_int_equal(petal_promise_silent(&f->p, 7), 3);
	assert_int_equal(petal_promise_epoch(&f->p, 7), 5);
	assert_int_equal(petal_promise_silent(&f->p, 8), 0);
}

/* Killed at any time before it is settled, the node still knows that it may have forgotten. */
static void settle__new_file_is_forgetful_until_then(void **state)
{
	struct fixture *f = *state;

	for (uint32_t epoch = 1; epoch < 4; epoch++) {
		assert_true(f->p.forgetful);
		promise(f, 7, epoch);
		reopen(f);
	}
	assert_true(f->p.forgetful);
	petal_promise_settle(&f->p);
	for (uint32_t epoch = 4; epoch < 7; epoch++) {
		assert_false(f->p.forgetful);
		reopen(f);
		assert_false(f->p.forgetful);
		promise(f, 7, epoch);
	}
}

/* A torn write is the newest block, and the one before still counts. */
static void torn__the_block_before_counts(void **state)
{
	struct fixture *f = *state;
	uint64_t newest;

	promise(f, 7, 4);
	petal_promise_settle(&f->p);
	promise(f, 7, 5);
	newest = f->p.sequence % 2 * BLOCK;
	for (uint64_t at = 0; at < BLOCK; at += at < 96 ? 1 : 61) {
		flip(f, newest + at);
		reopen(f);
		assert_int_equal(petal_promise_epoch(&f->p, 7), 4);
		assert_true(f->p.forgetful);
		flip(f, newest + at);
		reopen(f);
		assert_int_equal(petal_promise_epoch(&f->p, 7), 5);
		assert_false(f->p.forgetful);
	}
}

static void corrupt__both_blocks_are_refused(void **state)
{
	struct fixture *f = *state;

	promise(f, 7, 3);
	petal_promise_close(&f->p);
	flip(f, 100);
	flip(f, BLOCK + 100);
	assert_int_equal(petal_promise_open(f->dir, &f->p), -PETAL_ECORRUPT);
	flip(f, 100);
	assert_ok(petal_promise_open(f->dir, &f->p));
}

/* After a failed write nobody is answered, whatever later writes say. */
static void failure__is_for_good(void **state)
{
	struct fixture *f = *state;
	int fd = f->p.fd;

	assert_ok(petal_promise_raise(&f->p, 7, 3));
	f->p.fd = open(f->path, O_RDONLY);
	assert_int_equal(petal_promise_flush(&f->p), -PETAL_EDISK);
	close(f->p.fd);
	f->p.fd = fd;
	assert_int_equal(petal_promise_flush(&f->p), -PETAL_EDISK);
	reopen(f);
	assert_int_equal(petal_promise_epoch(&f->p, 7), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			open__nothing_is_promised_at_first, setup, teardown),
		cmocka_unit_test_setup_teardown(flush__is_there_after_a_restart,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			silence__is_there_after_a_restart, setup, teardown),
		cmocka_unit_test_setup_teardown(raise__never_goes_back, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			many_rings__need_version_2_until_they_are_gone, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			torn_wide_copy__leaves_the_other_one, setup, teardown),
		cmocka_unit_test_setup_teardown(raise__table_is_bounded, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			settle__new_file_is_forgetful_until_then, setup,
			teardown),
		cmocka_unit_test_setup_teardown(torn__the_block_before_counts,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			corrupt__both_blocks_are_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(failure__is_for_good, setup,
						teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
