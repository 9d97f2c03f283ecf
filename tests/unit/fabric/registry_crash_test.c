/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers the registry's files after a kill or a power cut: the next start accepts them, and finds
 * all confirmed entries. A script writes the log through C-Raft, as a follower would. The directory
 * is copied before each call that flushes, renames or removes a file, and each copy is started.
 * These starts are copied in the same way.
 */
#include "tests/check.h"

#include <dirent.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "shm/crc32c.h"
#include "shm/error.h"
#include "tests/unit/fabric/registry_disk.h"

#define COPIES_MAX 1024u
#define SECTOR_BYTES 512u

struct copy {
	uint32_t crc;
	raft_index confirmed;
};

static struct copy copies[COPIES_MAX];
static unsigned copy_count;
static raft_index confirmed;
static char *top;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* Copies. */

static void name_copy(unsigned number, char dir[DIR_BYTES])
{
	snprintf(dir, DIR_BYTES, "%s/%u", top, number);
}

/* Returns a checksum of the names and bytes. @to_fd < 0: copies nothing. */
static uint32_t copy_dir(int from_fd, int to_fd, uint32_t crc)
{
	static uint8_t bytes[1 << 16]; /* the rest of an open file has zeros */
	struct dirent **names;
	int count = scandirat(from_fd, ".", &names, NULL, alphasort);

	for (int i = 0; i < count; free(names[i++])) {
		const char *name = names[i]->d_name;
		int from, to = -1;
		struct stat file;

		if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 ||
		    (from = openat(from_fd, name, O_RDONLY)) < 0)
			continue;
		assert_ok(fstat(from, &file));
		crc = petal_crc32c(crc, name, strlen(name));
		if (S_ISDIR(file.st_mode)) {
			if (to_fd >= 0 && mkdirat(to_fd, name, 0700) == 0)
				to = openat(to_fd, name, O_RDONLY);
			crc = copy_dir(from, to, crc);
		} else {
			ssize_t got = read(from, bytes, sizeof(bytes));

			crc = petal_crc32c(crc, bytes, (size_t)got) +
			      (uint32_t)file.st_size;
			if (to_fd >= 0) {
				to = openat(to_fd, name, O_WRONLY | O_CREAT,
					    0600);
				assert_int_equal(write(to, bytes, (size_t)got),
						 got);
				assert_ok(syscall(SYS_ftruncate, to,
						  file.st_size));
			}
		}
		close(from);
		close(to);
	}
	free(names);
	return crc;
}

/* Called under the lock. */
static void take_copy(void)
{
	char dir[DIR_BYTES];
	int from = open(watched, O_RDONLY), to;
	struct copy copy = { .confirmed = confirmed };
	unsigned i = 0;

	if (from < 0)
		return;
	copy.crc = copy_dir(from, -1, 0);
	while (i < copy_count &&
	       (copies[i].crc != copy.crc || copies[i].confirmed < confirmed))
		i++;
	if (i == copy_count) {
		assert_true(copy_count < COPIES_MAX);
		copies[copy_count++] = copy;
		name_copy(i, dir);
		assert_ok(mkdir(dir, 0700));
		to = open(dir, O_RDONLY);
		copy_dir(from, to, 0);
		close(to);
	}
	close(from);
}

static int call(long number, long a, long b, long c, long d)
{
	long result;

	pthread_mutex_lock(&lock);
	take_copy();
	result = syscall(number, a, b, c, d, 0);
	pthread_mutex_unlock(&lock);
	return (int)result;
}

/* These replace the functions of the C library. A flush is not needed. */

int fsync(int fd)
{
	return call(SYS_fcntl, fd, F_GETFD, 0, 0) < 0 ? -1 : 0;
}

int fdatasync(int fd)
{
	return fsync(fd);
}

int unlinkat(int dir_fd, const char *path, int flags)
{
	return call(SYS_unlinkat, dir_fd, (long)path, flags, 0);
}

int unlink(const char *path)
{
	return unlinkat(AT_FDCWD, path, 0);
}

int renameat(int from_fd, const char *from, int to_fd, const char *to)
{
	return call(SYS_renameat2, from_fd, (long)from, to_fd, (long)to);
}

int rename(const char *from, const char *to)
{
	return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

static void confirm(raft_index index)
{
	pthread_mutex_lock(&lock);
	confirmed = index;
	pthread_mutex_unlock(&lock);
}

/* Leaves a member that has the closed files 1-1, 2-4, 5-7 and 8-10. The copies begin here. */
static void start_with_files(struct member *m)
{
	for (unsigned i = 0; i < 3; i++) {
		assert_ok(start(m));
		append(m, 2, 3);
		stop(m);
	}
	assert_ok(start(m));
	pthread_mutex_lock(&lock);
	for (unsigned i = 0; i < copy_count; i++)
		copies[i].crc = 0;
	pthread_mutex_unlock(&lock);
}

/* ThreadSanitizer sees the lock, but not how libuv waits for its threads. */
static unsigned count_copies(void)
{
	unsigned count;

	pthread_mutex_lock(&lock);
	count = copy_count;
	pthread_mutex_unlock(&lock);
	return count;
}

static void start_each_copy(unsigned at_least)
{
	unsigned started = 0;
	struct member m;

	for (unsigned i = 0; i < count_copies(); i++) {
		if (copies[i].crc == 0)
			continue;
		name_copy(i, watched);
		confirm(copies[i].confirmed);
		if (start(&m) < 0)
			fail_msg("the registry refuses %s", watched);
		assert_in_range(m.last, copies[i].confirmed, UINT8_MAX);
		stop(&m);
		started++;
	}
	assert_in_range(started, at_least, COPIES_MAX);
}

static int setup(void **state)
{
	(void)state;
	top = petal_test_tmpdir();
	snprintf(watched, sizeof(watched), "%s/first", top);
	copy_count = 0;
	confirmed = 0;
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	watched[0] = '\0';
	petal_test_tmpdir_remove(top);
	return 0;
}

/* Kills. */

static void first_start__may_be_killed_anywhere(void **state)
{
	struct member m;

	(void)state;
	assert_ok(start(&m));
	assert_ok(m.registry->io.set_term(&m.registry->io, 2));
	append(&m, 2, 2);
	stop(&m);
	start_each_copy(10);
}

static void truncation__may_be_killed_anywhere(void **state)
{
	struct member m;

	(void)state;
	start_with_files(&m);
	truncate_from(&m, 3);
	append(&m, 3, 1);
	stop(&m);
	start_each_copy(8);
}

static void truncation__of_whole_files_may_be_killed_anywhere(void **state)
{
	struct member m;

	(void)state;
	start_with_files(&m);
	put_snapshot(&m, 2, 4, 1);
	truncate_from(&m, 5);
	append(&m, 3, 1);
	stop(&m);
	start_each_copy(8);
}

/* The log is longer, and ends in a later term than the snapshot. */
static void leaders_snapshot__may_be_killed_anywhere(void **state)
{
	struct member m;

	(void)state;
	start_with_files(&m);
	put_snapshot(&m, 1, 3, 0);
	append(&m, 3, 1);
	put_snapshot(&m, 3, 20, 0);
	append(&m, 3, 1);
	stop(&m);
	start_each_copy(16);
}

/* Power cuts. */

static void put_file(const char *name, const void *bytes, size_t length,
		     off_t size)
{
	char path[PATH_MAX];
	int fd;

	snprintf(path, sizeof(path), "%s/log/%s", watched, name);
	fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
	assert_int_equal(write(fd, bytes, length), length);
	assert_ok(ftruncate(fd, size));
	close(fd);
}

static size_t take_file(const char *pattern, void *bytes, size_t room)
{
	char path[PATH_MAX];
	glob_t found;
	ssize_t got;
	int fd;

	snprintf(path, sizeof(path), "%s/log/%s", watched, pattern);
	if (glob(path, 0, NULL, &found) != 0)
		return 0;
	fd = open(found.gl_pathv[0], O_RDONLY);
	got = read(fd, bytes, room);
	close(fd);
	assert_ok(unlink(found.gl_pathv[0]));
	globfree(&found);
	return (size_t)got;
}

/* The same bytes are damage if the entries were confirmed. */
static void torn_write__of_several_batches_is_dropped(void **state)
{
	uint8_t before[64], after[64], whole[4096], torn[4096];
	size_t length, note_length;
	struct member m;

	(void)state;
	assert_ok(start(&m));
	note_length = take_file("confirmed", before, sizeof(before));
	append(&m, 2, 4);
	stop(&m);
	take_file("confirmed", after, sizeof(after));
	length = take_file("0*2-*", whole, sizeof(whole));
	for (size_t at = 0; at < length; at += SECTOR_BYTES) {
		memcpy(torn, whole, length);
		memset(torn + at, 0, SECTOR_BYTES);
		put_file("open-1", torn, length, 8192);
		put_file("confirmed", after, note_length, (off_t)note_length);
		if (at == SECTOR_BYTES)
			assert_outcome(start(&m), -PETAL_ECORRUPT);
		put_file("confirmed", before, note_length, (off_t)note_length);
		assert_ok(start(&m));
		assert_in_range(m.last, 1, 4);
		stop(&m);
		take_file("0*2-*", torn, sizeof(torn));
	}
}

/* Some file systems store the size of a new file before its bytes. */
static void torn_write__of_the_second_vote_file_is_dropped(void **state)
{
	struct member m;

	(void)state;
	assert_ok(start(&m));
	stop(&m);
	put_file("metadata2", "", 0, 32);
	assert_ok(start(&m));
	stop(&m);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	static const struct CMUnitTest tests[] = {
		TEST(first_start__may_be_killed_anywhere),
		TEST(truncation__may_be_killed_anywhere),
		TEST(truncation__of_whole_files_may_be_killed_anywhere),
		TEST(leaders_snapshot__may_be_killed_anywhere),
		TEST(torn_write__of_several_batches_is_dropped),
		TEST(torn_write__of_the_second_vote_file_is_dropped),
	};

	return cmocka_run_group_tests_name("registry_crash", tests, NULL, NULL);
}
