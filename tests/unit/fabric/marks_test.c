/* SPDX-License-Identifier: Apache-2.0 */
/* Covers fabric/replica/marks.h: which directories are older copies, and which are not. */
#include "tests/check.h"

#include <fcntl.h>

#include "fabric/config/replace.h"
#include "fabric/daemon/marks_file.h"

static void run(struct daemon_marks_own *own, unsigned marks)
{
	static uint64_t mark;

	while (marks-- > 0)
		daemon_marks_add(own, ++mark);
}

static struct daemon_marks_own directory(uint8_t disk, unsigned marks)
{
	struct daemon_marks_own own = { .disk = { disk } };

	run(&own, marks);
	return own;
}

static void same_directory__is_never_older(void **state)
{
	struct daemon_marks_own own = directory(1, 1);
	struct daemon_marks_seen seen = { 0 };

	(void)state;
	assert_false(daemon_marks_is_older(&own, &seen));
	assert_true(daemon_marks_see(&seen, &own));
	assert_false(daemon_marks_see(&seen, &own));
	for (unsigned i = 0; i < 3 * DAEMON_MARKS_KEPT; i++) {
		assert_false(daemon_marks_is_older(&own, &seen));
		run(&own, 1);
	}
}

static void copy__is_older_also_after_starts_of_its_own(void **state)
{
	struct daemon_marks_own own = directory(1, 40), copy = own;
	struct daemon_marks_own unmarked = directory(1, 1);
	struct daemon_marks_seen seen = { 0 };

	(void)state;
	run(&own, 1);
	daemon_marks_see(&seen, &own);
	for (unsigned i = 0; i <= DAEMON_MARKS_KEPT; i++) {
		assert_true(daemon_marks_is_older(&copy, &seen));
		run(&copy, 1);
	}
	/* An earlier release has made this copy. */
	assert_true(daemon_marks_is_older(&unmarked, &seen));
}

/* A disk that is not mounted at one boot. */
static void new_directory__outdates_the_former_when_it_votes(void **state)
{
	struct daemon_marks_own former = directory(1, 5);
	struct daemon_marks_own fresh = directory(2, 1);
	struct daemon_marks_seen seen = { 0 };

	(void)state;
	daemon_marks_see(&seen, &former);
	assert_false(daemon_marks_is_older(&fresh, &seen));
	fresh.is_new = 1;
	assert_false(daemon_marks_see(&seen, &fresh));
	assert_false(daemon_marks_is_older(&former, &seen));
	fresh.is_new = 0;
	assert_true(daemon_marks_see(&seen, &fresh));
	assert_true(daemon_marks_is_older(&former, &seen));
	assert_false(daemon_marks_is_older(&fresh, &seen));
}

static void file__keeps_the_marks_and_shows_damage(void **state)
{
	static struct daemon_marks marks, again;
	char dir[] = "/tmp/petal-marks-XXXXXX", path[64];
	int fd;

	(void)state;
	assert_non_null(mkdtemp(dir));
	assert_ok(daemon_marks_read(dir, &marks));
	marks.own = directory(1, 3);
	daemon_marks_see(&marks.seen[PETAL_MEMBER_NODE_MAX], &marks.own);
	daemon_marks_seal(&marks);
	snprintf(path, sizeof(path), "%s/" DAEMON_MARKS_FILE, dir);
	assert_ok(petal_file_replace(path, &marks, sizeof(marks)));
	assert_ok(daemon_marks_read(dir, &again));
	assert_memory_equal(&marks, &again, sizeof(marks));
	fd = open(path, O_WRONLY);
	assert_int_equal(pwrite(fd, "x", 1, sizeof(marks) - 1), 1);
	assert_outcome(daemon_marks_read(dir, &again), -PETAL_ECORRUPT);
	assert_int_equal(pwrite(fd, "xxxx", 4, 8), 4);
	assert_outcome(daemon_marks_read(dir, &again), -PETAL_EVERSION);
	close(fd);
	assert_ok(unlink(path));
	assert_ok(rmdir(dir));
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(same_directory__is_never_older),
		cmocka_unit_test(copy__is_older_also_after_starts_of_its_own),
		cmocka_unit_test(
			new_directory__outdates_the_former_when_it_votes),
		cmocka_unit_test(file__keeps_the_marks_and_shows_damage),
	};

	return cmocka_run_group_tests_name("marks", tests, NULL, NULL);
}
