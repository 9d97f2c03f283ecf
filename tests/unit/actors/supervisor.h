/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_UNIT_ACTORS_SUPERVISOR_H
#define PETAL_TESTS_UNIT_ACTORS_SUPERVISOR_H

/**
 * DOC: supervisor - what the tests of actors/supervisor.h share
 *
 * A supervisor with real processes, mostly shells. Nothing sleeps: a test waits
 * for the supervisor's fd, for a pidfd, or for a byte that a child writes. A wait
 * that lasts 60 seconds fails.
 */

#include "tests/check.h"

#include <fcntl.h>
#include <linux/close_range.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>

#include "actors/supervisor.h"
#include "shm/clock.h"
#include "shm/kernel/calls.h"

enum { EVENTS = 16, WAIT_MS = 60000 };

struct fixture {
	struct petal_supervisor *supervisor;
	struct petal_supervisor_event events[EVENTS];
	int event_count;
	int event_next;
};

/* Restarts at once and for ever: a window that no two restarts fit into. */
static const struct petal_restart_options quick = {
	.policy = PETAL_RESTART_PERMANENT,
	.restarts_max = 1,
	.window_ns = 1,
};

/* Restarts in an hour. */
static const struct petal_restart_options slow = {
	.policy = PETAL_RESTART_PERMANENT,
	.restarts_max = 1,
	.window_ns = PETAL_S(7200),
	.backoff_ns = PETAL_S(3600),
	.backoff_max_ns = PETAL_S(3600),
};

static inline struct petal_restart_options
policy(enum petal_restart_policy value, uint32_t restarts_max)
{
	return (struct petal_restart_options){
		.policy = value,
		.restarts_max = restarts_max,
		.window_ns = PETAL_S(60),
		.backoff_ns = PETAL_MS(1),
		.backoff_max_ns = PETAL_MS(10),
	};
}

static inline int setup(void **state)
{
	const struct petal_supervisor_options options = { .children_max = 4 };
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	assert_ok(petal_supervisor_open(&options, &f->supervisor));
	*state = f;
	return 0;
}

static inline int teardown(void **state)
{
	struct fixture *f = *state;

	petal_supervisor_close(f->supervisor);
	free(f);
	/* Nothing of ours may be left, not even a zombie. */
	assert_int_equal(waitpid(-1, NULL, WNOHANG), -1);
	assert_int_equal(errno, ECHILD);
	return 0;
}

/* Instead of the fixture's own, whose children are nobody's business. */
static inline void reopen(struct fixture *f,
			  enum petal_supervisor_strategy strategy,
			  uint64_t grace_ns)
{
	const struct petal_supervisor_options options = {
		.strategy = strategy,
		.children_max = 4,
		.grace_ns = grace_ns,
	};

	petal_supervisor_close(f->supervisor);
	assert_ok(petal_supervisor_open(&options, &f->supervisor));
}

static inline void wait_readable(int fd)
{
	struct pollfd wait = { .fd = fd, .events = POLLIN };

	assert_int_equal(poll(&wait, 1, WAIT_MS), 1);
}

static inline bool is_readable(int fd)
{
	struct pollfd wait = { .fd = fd, .events = POLLIN };

	return poll(&wait, 1, 0) == 1;
}

/* The next event, however long it takes to come. */
static const struct petal_supervisor_event *next(struct fixture *f)
{
	while (f->event_next == f->event_count) {
		wait_readable(petal_supervisor_fd(f->supervisor));
		f->event_next = 0;
		f->event_count =
			petal_supervisor_poll(f->supervisor, f->events, EVENTS);
		assert_in_range(f->event_count, 0, EVENTS);
	}
	return &f->events[f->event_next++];
}

static inline pid_t expect(struct fixture *f,
			   enum petal_supervisor_event_type type,
			   const char *name)
{
	const struct petal_supervisor_event *event = next(f);

	assert_int_equal(event->type, type);
	assert_string_equal(event->name, name);
	return event->pid;
}

static inline void expect_exit(struct fixture *f, pid_t pid, int status,
			       int signal)
{
	const struct petal_supervisor_event *event = next(f);

	assert_int_equal(event->type, PETAL_SUPERVISOR_EXITED);
	assert_int_equal(event->pid, pid);
	assert_int_equal(event->status, status);
	assert_int_equal(event->signal, signal);
}

static inline int try_start(struct fixture *f, const char *name,
			    struct petal_restart_options restart,
			    const char *const *argv, uint32_t *ret_child)
{
	const struct petal_supervisor_spec spec = {
		.name = name,
		.argv = argv,
		.restart = restart,
	};

	return petal_supervisor_start(f->supervisor, &spec, ret_child);
}

static inline uint32_t start_shell(struct fixture *f, const char *name,
				   struct petal_restart_options restart,
				   const char *script)
{
	const char *const argv[] = { "/bin/sh", "-c", script, NULL };
	uint32_t child = 0;

	assert_ok(try_start(f, name, restart, argv, &child));
	return child;
}

static inline uint32_t start_sleep(struct fixture *f, const char *name,
				   struct petal_restart_options restart)
{
	const char *const argv[] = { "/bin/sleep", "1000", NULL };
	uint32_t child = 0;

	assert_ok(try_start(f, name, restart, argv, &child));
	return child;
}

/* With fd 3, the write end of a pipe that the test reads. */
static inline uint32_t start_piped(struct fixture *f,
				   struct petal_supervisor_spec spec,
				   const char *script, int *ret_read_fd)
{
	const char *const argv[] = { "/bin/sh", "-c", script, NULL };
	struct petal_supervisor_pass pass = { .to = 3 };
	uint32_t child = 0;
	int fds[2];

	assert_ok(pipe2(fds, O_CLOEXEC));
	pass.from = fds[1];
	spec.argv = argv;
	spec.fds = &pass;
	spec.fd_count = 1;
	assert_ok(petal_supervisor_start(f->supervisor, &spec, &child));
	close(fds[1]);
	*ret_read_fd = fds[0];
	return child;
}

static inline uint32_t start_with_pipe(struct fixture *f, const char *name,
				       struct petal_restart_options restart,
				       const char *script, int *ret_read_fd)
{
	const struct petal_supervisor_spec spec = {
		.name = name,
		.restart = restart,
	};

	return start_piped(f, spec, script, ret_read_fd);
}

/* Returns when it has stopped: a SIGTERM that comes sooner would win. */
static inline void freeze(struct fixture *f, uint32_t child, pid_t pid)
{
	siginfo_t info;

	assert_ok(petal_supervisor_signal(f->supervisor, child, SIGSTOP));
	assert_ok(waitid(P_PID, (id_t)pid, &info, WSTOPPED | WNOWAIT));
}

static const char *read_line(int fd)
{
	static char line[512];
	size_t length = 0;

	do {
		wait_readable(fd);
		assert_int_equal(read(fd, line + length, 1), 1);
		assert_true(++length < sizeof(line));
	} while (line[length - 1] != '\n');
	line[length - 1] = 0;
	return line;
}

static inline void wait_ended(pid_t pid)
{
	int pidfd = petal_pidfd_open(pid);

	assert_true(pidfd >= 0);
	wait_readable(pidfd);
	close(pidfd);
}

static inline void spin_until(uint64_t due_ns)
{
	while (petal_clock_now_ns() < due_ns)
		;
}

static inline void expect_cause(const struct fixture *f,
				enum petal_supervisor_cause cause)
{
	assert_int_equal(f->events[f->event_next - 1].cause, cause);
}

/* Whoever runs the test may have left it fds of its own. */
static inline int hide_foreign_fds(void **state)
{
	(void)state;
	return close_range(3, ~0U, CLOSE_RANGE_CLOEXEC);
}

#define with_supervisor(test) \
	cmocka_unit_test_setup_teardown(test, setup, teardown)

#endif
