/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers the registry's loans from the disk reserve: on a full file system, C-Raft can create all
 * files that it needs at the same time.
 */
#include "tests/unit/fabric/registry_disk.h"

#include <fcntl.h>
#include <glob.h>
#include <sched.h>
#include <sodium.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "shm/clock.h"

#define OPEN_SEGMENTS 3u
/* They nearly fill a segment, so closing it frees little. */
#define ENTRIES 2800u
#define TRAILING 64u
#define SNAPSHOT_BYTES (1536u << 10)

static char *top;
static struct member member;
static struct petal_reserve reserve;
static uint8_t noise[SNAPSHOT_BYTES]; /* C-Raft may compress a snapshot */

static void confirm(raft_index index)
{
	(void)index;
}

static unsigned count_open_segments(void)
{
	char pattern[DIR_BYTES + 16];
	unsigned count = 0;
	glob_t found = { 0 };
	struct stat file;

	snprintf(pattern, sizeof(pattern), "%s/log/open-*", watched);
	glob(pattern, 0, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++)
		count += stat(found.gl_pathv[i], &file) == 0 &&
			 file.st_size == REGISTRY_SEGMENT_BYTES;
	globfree(&found);
	return count;
}

/* C-Raft allocates segments in the background, and reports no failure there. */
static void await_segments(void)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(20);

	while (count_open_segments() < OPEN_SEGMENTS &&
	       petal_clock_now_ns() < end_ns) {
		run_loop(&member, UV_RUN_NOWAIT);
		usleep(1000);
	}
	assert_int_equal(count_open_segments(), OPEN_SEGMENTS);
}

/* Returns the bytes that were free. */
static size_t fill_disk(void)
{
	int fd = openat(member.registry->dir_fd, "../filler",
			O_WRONLY | O_CREAT | O_APPEND, 0600);
	size_t total = 0;
	ssize_t written;

	while ((written = write(fd, noise, sizeof(noise))) > 0)
		total += (size_t)written;
	assert_int_equal(errno, ENOSPC);
	close(fd);
	return total;
}

static int setup(void **state)
{
	(void)state;
	assert_ok(mount("disk", top, "tmpfs", 0, "size=32M"));
	reserve = (struct petal_reserve){ 0 };
	petal_reserve_open(&reserve, top);
	/* Without the reserve's thread, no result depends on the time. */
	assert_ok(fallocate(reserve.fd, 0, 0, PETAL_RESERVE_BYTES));
	assert_ok(start(&member));
	member.registry->reserve = &reserve;
	while (member.last < ENTRIES)
		append(&member, 2, 8);
	await_segments();
	fill_disk();
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	stop(&member);
	petal_reserve_close(&reserve);
	return umount2(top, MNT_DETACH);
}

static void snapshot(unsigned trailing)
{
	begin_snapshot(&member, 2, member.last, trailing,
		       (struct raft_buffer){ noise, sizeof(noise) });
}

/* The first write overlaps with whatever is in progress. */
static void assert_writes_go_on(void)
{
	append(&member, 3, 1);
	append(&member, 3, 1);
	await_segments();
}

static void truncation__and_the_next_write_both_fit(void **state)
{
	(void)state;
	truncate_from(&member, member.last - 2);
	assert_writes_go_on();
}

static void snapshot__and_the_next_write_both_fit(void **state)
{
	(void)state;
	snapshot(TRAILING);
	assert_writes_go_on();
}

static void snapshot__leaves_no_space_to_other_programs(void **state)
{
	(void)state;
	snapshot(TRAILING);
	await(&member);
	assert_int_equal(fill_disk(), 0);
	assert_writes_go_on();
	assert_in_range(fill_disk(), 0, 128u << 10);
}

/* C-Raft 0.22 closes the open segment only after it has written the snapshot. */
static void segment__fits_long_after_a_write_during_a_snapshot(void **state)
{
	(void)state;
	snapshot(TRAILING);
	append(&member, 3, 1);
	if (!craft_keeps_to_raft())
		await_segments();
	fill_disk();
	assert_writes_go_on();
}

static void leaders_snapshot__fits(void **state)
{
	(void)state;
	snapshot(0);
	await(&member);
	fill_disk();
	assert_writes_go_on();
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	static const struct CMUnitTest tests[] = {
		TEST(truncation__and_the_next_write_both_fit),
		TEST(snapshot__and_the_next_write_both_fit),
		TEST(snapshot__leaves_no_space_to_other_programs),
		TEST(segment__fits_long_after_a_write_during_a_snapshot),
		TEST(leaders_snapshot__fits),
	};
	int failed;

	if (unshare(CLONE_NEWNS) < 0 ||
	    mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0)
		petal_test_skip("needs the right to mount a file system");
	randombytes_buf(noise, sizeof(noise));
	top = petal_test_tmpdir();
	snprintf(watched, sizeof(watched), "%s/registry", top);
	failed = cmocka_run_group_tests_name("registry_reserve", tests, NULL,
					     NULL);
	petal_test_tmpdir_remove(top);
	return failed;
}
