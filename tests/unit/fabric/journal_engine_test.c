/* SPDX-License-Identifier: Apache-2.0 */
/*
 * By what a journal is written, and why: io_uring where the kernel allows it,
 * else a thread, else the caller. The kernel's refusals are seccomp filters in a
 * child, as a container has them.
 */
#include "tests/unit/fabric/journal.h"

#include <dirent.h>
#include <sched.h>
#include <signal.h>

static const unsigned int ring_calls[] = {
	SYS_io_uring_setup,
	SYS_io_uring_enter,
	SYS_io_uring_register,
};

/* Whether this thread is the engine's, and which signals it blocks. */
static bool engine_blocks(const char *task, unsigned long long *ret_blocked)
{
	char *path = path_of("/proc/self/task", task), *line = NULL;
	char *name = path_of(path, "status");
	FILE *file = fopen(name, "re");
	bool found = false;
	size_t size = 0;

	while (file && getline(&line, &size, file) > 0) {
		found |= !strcmp(line, "Name:\tpetal-journal\n");
		sscanf(line, "SigBlk: %llx", ret_blocked);
	}
	if (file)
		fclose(file);
	free(line);
	free(name);
	free(path);
	return found;
}

/* How many threads the engine has, and what the last one blocks. */
static unsigned int engine_threads(unsigned long long *ret_blocked)
{
	DIR *tasks = opendir("/proc/self/task");
	unsigned int count = 0;
	struct dirent *task;

	while (tasks && (task = readdir(tasks)) != NULL)
		count += engine_blocks(task->d_name, ret_blocked);
	if (tasks)
		closedir(tasks);
	return count;
}

/* Write two batches, read them back, and leave no thread behind. */
static void works_as(struct fixture *f, const char *engine)
{
	unsigned long long blocked;

	open_expect(f, 0);
	child_assert(!strcmp(stats(f).engine, engine));
	append_done(f, &f->rings[0], 5000);
	append_done(f, &f->rings[1], 40000);
	reopen_expect(f, 0);
	child_assert(f->visited == 2);
	journal_close(f);
	/* The kernel lists a thread a little longer than it can be joined. */
	while (engine_threads(&blocked) != 0)
		sched_yield();
}

static bool says(const struct fixture *f, const char *part)
{
	if (part != NULL && strstr(f->why, part) != NULL)
		return true;
	fprintf(stderr, "'%s' does not say '%s'\n", f->why,
		part == NULL ? "" : part);
	return false;
}

/* How the kernel refuses next, for a child. */
static struct {
	unsigned int call;
	int error;
	const char *says;
} refusal;

static void refused(struct fixture *f)
{
	calls_refuse(&refusal.call, 1, refusal.error, 0);
	f->engine = PETAL_JOURNAL_IO_URING;
	child_assert(journal_open(f) == -EOPNOTSUPP);
	child_assert(says(f, refusal.says));
	/* Before anything was written. */
	child_assert(!file_exists(f, "journal.0"));
	f->engine = PETAL_JOURNAL_AUTO;
	works_as(f, "posix");
	child_assert(says(f, refusal.says));
}

static void open__refused_io_uring_gives_way_to_posix(void **state)
{
	static const struct {
		int error;
		const char *says;
	} answers[] = {
		{ EPERM, "Operation not permitted (seccomp, or kernel.io_" },
		{ EACCES, "Permission denied (seccomp, or kernel.io_uring" },
		{ ENOSYS, "not implemented (seccomp, or a kernel without" },
		{ ENOMEM, "allocate memory (the limit of locked memory)" },
		{ EMFILE, "Too many open files" },
		{ EINVAL, "Invalid argument" },
		{ EBUSY, "busy" },
	};
	struct fixture *f = *state;

	f->engine = PETAL_JOURNAL_IO_URING;
	if (journal_open(f) == -EOPNOTSUPP) {
		print_message("skipped: %s\n", f->why);
		skip();
	}
	journal_close(f);
	for (unsigned int i = 0; i < sizeof(answers) / sizeof(answers[0]);
	     i++) {
		for (unsigned int j = 0; j < 3; j++) {
			void *other = NULL;

			refusal.call = ring_calls[j];
			refusal.error = answers[i].error;
			refusal.says = answers[i].says;
			setup(&other);
			in_child(refused, other);
			teardown(&other);
		}
	}
}

static void open__says_why_it_took_its_engine(void **state)
{
	struct fixture *f = *state;
	bool has_ring;

	f->engine = PETAL_JOURNAL_AUTO;
	assert_ok(journal_open(f));
	has_ring = !strcmp(stats(f).engine, "io_uring");
	assert_true(says(f, has_ring ? "the kernel allows it" : "io_uring"));
	journal_close(f);
	f->engine = PETAL_JOURNAL_POSIX;
	assert_ok(journal_open(f));
	assert_string_equal(stats(f).engine, "posix");
	assert_string_equal(f->why, "the configuration asks for it");
	journal_close(f);
	f->engine = PETAL_JOURNAL_IO_URING;
	assert_outcome(journal_open(f), has_ring ? 0 : -EOPNOTSUPP);
	assert_true(says(f, has_ring ? "the configuration asks for it"
				     : "io_uring"));
	journal_close(f);
}

/* The file's own troubles are no reason for another engine. */
static void open__failure_of_the_file_is_not_the_engines(void **state)
{
	struct fixture *f = *state;
	const char *dir = f->options.dir;

	f->options.dir = "/nonexistent";
	assert_outcome(journal_open(f), -ENOENT);
	assert_string_equal(f->why, "");
	f->options.dir = dir;
}

static void caller_writes_nothing(struct fixture *f)
{
	static const unsigned int calls[] = { SYS_pwritev, SYS_fdatasync };

	f->engine = PETAL_JOURNAL_POSIX;
	open_expect(f, 0);
	if (stats(f).memory_only)
		_exit(PETAL_TEST_SKIPPED);
	/* Of this thread; the engine's has begun without a filter. */
	calls_refuse(calls, 2, EIO, 0);
	for (unsigned int i = 0; i < RINGS; i++)
		child_assert(append(f, &f->rings[i], 5000) == 0);
	wait_done(f, RINGS, 0);
	journal_close(f);
}

static void posix__caller_does_not_wait_for_the_disk(void **state)
{
	in_child(caller_writes_nothing, *state);
}

static void without_thread(struct fixture *f)
{
	static const unsigned int calls[] = { SYS_clone, SYS_clone3 };

	calls_refuse(calls, 2, EAGAIN, 0);
	f->engine = PETAL_JOURNAL_POSIX;
	works_as(f, "posix");
}

static void posix__works_without_a_thread(void **state)
{
	in_child(without_thread, *state);
}

/* But SIGKILL, SIGSTOP, and the two that glibc keeps for itself. */
static void posix__thread_blocks_all_signals(void **state)
{
	const uint64_t kept = UINT64_C(1) << (SIGKILL - 1) |
			      UINT64_C(1) << (SIGSTOP - 1) | UINT64_C(3) << 31;
	struct fixture *f = *state;
	unsigned long long blocked = 0;
	sigset_t own;

	f->engine = PETAL_JOURNAL_POSIX;
	open_expect(f, 0);
	if (stats(f).memory_only)
		skip();
	assert_int_equal(engine_threads(&blocked), 1);
	assert_int_equal(blocked | kept, UINT64_MAX);
	/* The caller has its own back. */
	assert_ok(pthread_sigmask(SIG_SETMASK, NULL, &own));
	assert_false(sigismember(&own, SIGTERM));
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		journal_unit_test(open__refused_io_uring_gives_way_to_posix),
		journal_unit_test(open__says_why_it_took_its_engine),
		journal_unit_test(open__failure_of_the_file_is_not_the_engines),
		journal_unit_test(posix__caller_does_not_wait_for_the_disk),
		journal_unit_test(posix__works_without_a_thread),
		journal_unit_test(posix__thread_blocks_all_signals),
	};

	journal_options(argc, argv);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
