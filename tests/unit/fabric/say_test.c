/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petald's log (fabric/daemon/host/logging.h) stops nobody: a pipe that others have filled is not
 * waited for, and the next line that is written counts what is missing. The wait needs a timer, and
 * without one petald writes all the same. A file whose writes hang stops only the log's thread.
 */
#include "tests/check.h"

#include <fcntl.h>
#include <poll.h>
#include <semaphore.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <time.h>

#include "fabric/daemon/host/logging.h"

enum { PIPE_BYTES = 65536, UNREAD = 3 };

static int reader, standard_error;

int __wrap_poll(struct pollfd *fds, nfds_t count, int timeout);

/* There was room; another process takes it before we write. */
int __wrap_poll(struct pollfd *fds, nfds_t count, int timeout)
{
	(void)timeout;
	for (nfds_t i = 0; i < count; i++)
		fds[i].revents = fds[i].events;
	return (int)count;
}

ssize_t __real_write(int fd, const void *bytes, size_t length);
ssize_t __wrap_write(int fd, const void *bytes, size_t length);

static bool has_gate;
static sem_t gate;

/* No signal ends a write to a hung disk. */
ssize_t __wrap_write(int fd, const void *bytes, size_t length)
{
	if (fd == STDERR_FILENO && has_gate) {
		while (sem_wait(&gate) < 0)
			continue;
		sem_post(&gate);
	}
	return __real_write(fd, bytes, length);
}

static int begin(void **state)
{
	int ends[2];

	(void)state;
	assert_ok(pipe(ends));
	assert_int_equal(fcntl(ends[0], F_SETPIPE_SZ, PIPE_BYTES), PIPE_BYTES);
	/* A line that is missing must not be waited for. */
	assert_ok(fcntl(ends[0], F_SETFL, O_NONBLOCK));
	reader = ends[0];
	standard_error = dup(STDERR_FILENO);
	dup2(ends[1], STDERR_FILENO);
	close(ends[1]);
	return 0;
}

static int end(void **state)
{
	(void)state;
	dup2(standard_error, STDERR_FILENO);
	close(standard_error);
	close(reader);
	return 0;
}

static void expect_text(const char *expected)
{
	char text[PIPE_BYTES + 1];
	ssize_t length = read(reader, text, PIPE_BYTES);

	assert_true(length > 0);
	text[length] = '\0';
	if (strstr(text, expected) == NULL)
		fail_msg("expected '%s' in: %s", expected, text);
}

static void say__full_pipe_is_not_waited_for(void **state)
{
	static const char others[PIPE_BYTES];

	(void)state;
	daemon_say(DAEMON_INFO, "first");
	expect_text(" info petald: first\n");
	assert_int_equal(write(STDERR_FILENO, others, PIPE_BYTES), PIPE_BYTES);
	daemon_say_start("unread");
	for (unsigned i = 1; i < UNREAD; i++)
		daemon_say(DAEMON_INFO, "unread");
	assert_int_equal(read(reader, (char[PIPE_BYTES]){ 0 }, PIPE_BYTES),
			 PIPE_BYTES);
	daemon_say(DAEMON_INFO, "last");
	expect_text(
		" warning petald: 3 lines are missing here, because the log "
		"was full or blocked\n");
}

static void say__needs_no_timer(void **state)
{
	struct rlimit usual, none;
	timer_t timer;

	(void)state;
	assert_ok(getrlimit(RLIMIT_SIGPENDING, &usual));
	none = usual;
	none.rlim_cur = 0;
	assert_ok(setrlimit(RLIMIT_SIGPENDING, &none));
	assert_int_equal(timer_create(CLOCK_MONOTONIC, NULL, &timer), -1);
	daemon_say(DAEMON_ERROR, "the end");
	assert_ok(setrlimit(RLIMIT_SIGPENDING, &usual));
	expect_text(" error petald: the end\n");
}

static sem_t reopened;

static void reopen(int number)
{
	daemon_say(DAEMON_INFO, "reopened by %d", number);
	sem_post(&reopened);
}

/* Each line is written in its order, or counted. This test comes last, for its thread stays. */
static void say__hung_file_is_not_waited_for(void **state)
{
	enum { LINES = 10000 };
	int file = memfd_create("log", 0);
	unsigned long next = 0, missing = 0;
	char line[256], *at;
	FILE *log;

	(void)state;
	dup2(file, STDERR_FILENO);
	sem_init(&gate, 0, 0);
	sem_init(&reopened, 0, 0);
	has_gate = true;
	daemon_say_open();
	for (unsigned i = 0; i < LINES; i++)
		daemon_say(DAEMON_INFO, "line %u", i);
	daemon_say_reopen(reopen, 7);
	daemon_say_flush();
	sem_post(&gate);
	assert_ok(sem_wait(&reopened));
	log = fdopen(file, "r");
	assert_ok(fseek(log, 0, SEEK_SET));
	while (fgets(line, sizeof(line), log) != NULL && next < LINES) {
		if ((at = strstr(line, "petald: line ")) != NULL) {
			assert_int_equal(strtoul(at + 13, NULL, 10), next++);
			continue;
		}
		assert_non_null(strstr(line, " lines are missing here"));
		missing = strtoul(strstr(line, "petald: ") + 8, NULL, 10);
		next += missing;
	}
	assert_int_equal(next, LINES);
	assert_in_range(missing, 1, LINES - 1000);
	assert_non_null(strstr(line, "reopened by 7"));
	fclose(log);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			say__full_pipe_is_not_waited_for, begin, end),
		cmocka_unit_test_setup_teardown(say__needs_no_timer, begin,
						end),
		cmocka_unit_test_setup_teardown(
			say__hung_file_is_not_waited_for, begin, end),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
