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
#define ENTRIES_PER_SEGMENT (REGISTRY_SEGMENT_BYTES / (ENTRY_BYTES + 32))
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
	if (mount("disk", top, "tmpfs", 0, "size=32M") < 0)
		petal_test_skip("needs the right to mount a tmpfs");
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
	begin_snapshot(&member, 2, ENTRIES - 8, trailing,
		       (struct raft_buffer){ noise, sizeof(noise) });
}

/* The first write overlaps with whatever is in progress. */
static void assert_writes_go_on(void)
{
	append(&member, 3, 1);
	append(&member, 3, 1);
	await_segments();
}

static void restart(void)
{
	stop(&member);
	assert_ok(start(&member));
	fill_disk();
	member.registry->reserve = &reserve;
	registry_space_start(member.registry);
}

static void fill_segment(void)
{
	while (member.last < ENTRIES_PER_SEGMENT - 2)
		append(&member, 2, 1);
	for (unsigned i = 0; i < 8; i++)
		begin_append(&member, 3);
}

/* Each letter begins a step while the earlier ones are in flight. */
static void requests__fit_together(void **state)
{
	for (const char *step = *state; *step != '\0'; step++) {
		switch (*step) {
		case 'f':
			fill_segment();
			break;
		case 'r':
			restart();
			break;
		case 's':
			if (registry_truncate_is_pending(member.registry))
				await(&member);
			snapshot(TRAILING);
			break;
		case 't':
			truncate_from(&member, member.last - 2);
			break;
		case 'w':
			begin_append(&member, 3);
			break;
		}
	}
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

#define OVERLAP(steps)                                                    \
	{                                                                 \
		"requests__fit_together: " steps, requests__fit_together, \
			setup, teardown, (char *)(steps)                  \
	}
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	static const struct CMUnitTest tests[] = {
		OVERLAP("t"),
		OVERLAP("s"),
		OVERLAP("twt"),
		OVERLAP("tws"),
		OVERLAP("rw"),
		OVERLAP("rs"),
		OVERLAP("rt"),
		OVERLAP("rws"),
		OVERLAP("rwt"),
		OVERLAP("fs"),
		OVERLAP("ft"),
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
