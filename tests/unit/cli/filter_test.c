/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests what fabric/cli/pipeline/filter.h promises of any program: what it writes comes back, by
 * descriptor; how it fails is said; and nothing of it is left.
 */
#include "tests/check.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "fabric/cli/pipeline/filter.h"
#include "fabric/cli/pipeline/remains.h"
#include "shm/clock.h"
#include "tests/parallel.h"

enum { BYTES_MAX = 200000 };

#define EACH CLI_FILTER_KEPT_NO
#define PLAIN CLI_FILTER_KEPT_PLAIN
#define NAMED CLI_FILTER_KEPT_NAMED

static struct cli_filter *open_filter(const char *command,
				      enum cli_filter_kept kept,
				      unsigned outputs, uint64_t timeout_ns)
{
	static struct cli_filter filter;
	const struct cli_filter_options options = {
		.command = command,
		.kept = kept,
		.output_count = outputs,
		.bytes_max = BYTES_MAX,
		.timeout_ns = timeout_ns,
	};

	assert_ok(cli_filter_open(&options, &filter));
	return &filter;
}

static int run(struct cli_filter *filter, const void *bytes, uint32_t length)
{
	int err = cli_filter_begin(filter, "7.0", bytes, length);

	return err == 0 ? cli_filter_wait(filter, PETAL_CLOCK_NEVER) : err;
}

static void wrote(const struct cli_filter_output *output, const char *text)
{
	assert_int_equal(output->length, strlen(text));
	assert_memory_equal(output->bytes, text, output->length);
}

static void run__gives_each_descriptor_its_output(void **state)
{
	struct cli_filter *filter =
		open_filter("read -r x; echo \"<$x>\"; printf two >&3", EACH, 2,
			    PETAL_S(20));

	(void)state;
	for (unsigned i = 0; i < 3; i++) {
		assert_ok(run(filter, "one\n", 4));
		wrote(&filter->outputs[0], "<one>\n");
		wrote(&filter->outputs[1], "two");
	}
	cli_filter_close(filter);
}

static void run__reads_a_last_line_without_a_newline(void **state)
{
	static const struct {
		const char *command, *message, *output;
	} cases[] = {
		{ "while read x; do echo \"<$x>\"; done", "a", "<a>\n" },
		{ "while read x; do echo \"<$x>\"; done", "a\n", "<a>\n" },
		{ "while read x; do echo \"<$x>\"; done", "", "" },
		{ "while read -r; do echo $REPLY; done", "a\nb", "a\nb\n" },
		{ "IFS=, read -r x y; echo \"$x<$y>\"", ",a b", "<a b>\n" },
		{ "read -ra x; echo ${x[1]}", "a b", "b\n" },
		{ "read -d , x || echo short", "a", "short\n" },
		/* Other programs get the bytes unchanged. */
		{ "wc -c # read", "a", "1\n" },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		struct cli_filter *filter =
			open_filter(cases[i].command, EACH, 1, PETAL_S(20));

		assert_ok(run(filter, cases[i].message,
			      (uint32_t)strlen(cases[i].message)));
		wrote(&filter->outputs[0], cases[i].output);
		cli_filter_close(filter);
	}
}

/* More than any pipe holds, both ways at once. */
static void run__moves_more_than_a_pipe_holds(void **state)
{
	struct cli_filter *filter = open_filter("cat", EACH, 1, PETAL_S(20));
	static uint8_t bytes[BYTES_MAX];

	(void)state;
	for (unsigned i = 0; i < BYTES_MAX; i++)
		bytes[i] = (uint8_t)(i * 7 + i / 256);
	assert_ok(run(filter, bytes, BYTES_MAX));
	assert_int_equal(filter->outputs[0].length, BYTES_MAX);
	assert_memory_equal(filter->outputs[0].bytes, bytes, BYTES_MAX);
	cli_filter_close(filter);
}

static void fails(const char *command, enum cli_filter_kept kept,
		  uint64_t timeout_ns, int err, const char *reason)
{
	struct cli_filter *filter = open_filter(command, kept, 1, timeout_ns);

	assert_int_equal(run(filter, "x", 1), 1);
	assert_string_equal(filter->reason, reason);
	assert_int_equal(filter->err, err);
	/* And it can go on. */
	assert_int_equal(run(filter, "x", 1), 1);
	assert_string_equal(filter->reason, reason);
	cli_filter_close(filter);
}

static void run__says_how_it_failed(void **state)
{
	(void)state;
	fails("exit 3", EACH, PETAL_S(20), -ECHILD, "exit status 3");
	fails("(exit 4) | cat", EACH, PETAL_S(20), -ECHILD, "exit status 4");
	fails("(exit 5); cat", EACH, PETAL_S(20), -ECHILD, "exit status 5");
	fails("x=$( (exit 6); cat)", EACH, PETAL_S(20), -ECHILD,
	      "exit status 6");
	fails("kill -SEGV $$", EACH, PETAL_S(20), -ECHILD,
	      "ended by signal 11");
	fails("sleep 30 | cat", EACH, PETAL_MS(200), -ETIMEDOUT,
	      "took longer than 'timeout_ms'");
	fails("yes", EACH, PETAL_S(20), -EMSGSIZE, "wrote too much");
	fails("read -r x; env printf 'a\\nb\\n'; cat", PLAIN, PETAL_S(20),
	      -EBADMSG, "answered with more than one line");
	fails("true", PLAIN, PETAL_S(20), -ECHILD,
	      "ended, although it is 'kept'");
}

static void run__takes_no_offence_at_an_unread_message(void **state)
{
	struct cli_filter *filter =
		open_filter("echo done", EACH, 1, PETAL_S(20));
	static uint8_t bytes[BYTES_MAX];

	(void)state;
	assert_ok(run(filter, bytes, BYTES_MAX));
	wrote(&filter->outputs[0], "done\n");
	cli_filter_close(filter);
}

static void run__keeps_a_program(void **state)
{
	struct cli_filter *filter =
		open_filter("while read -r x; do echo \"$$ $x\"; done", PLAIN,
			    1, PETAL_S(20));
	char first[32], again[32];

	(void)state;
	assert_ok(run(filter, "a", 1));
	snprintf(first, sizeof(first), "%.*s",
		 (int)filter->outputs[0].length - 1,
		 (char *)filter->outputs[0].bytes);
	assert_ok(run(filter, "a", 1));
	snprintf(again, sizeof(again), "%.*s",
		 (int)filter->outputs[0].length - 1,
		 (char *)filter->outputs[0].bytes);
	assert_string_equal(first, again);
	assert_int_equal(run(filter, "a\nb", 3), 1);
	assert_string_equal(filter->reason,
			    "message has several lines: its sender needs "
			    "'lines = yes'");
	cli_filter_close(filter);
}

/* As a command writes it, which is no second line. */
static void run__gives_a_kept_program_one_newline(void **state)
{
	struct cli_filter *filter =
		open_filter("while read -r x; do echo \"<$x>\"; done", PLAIN, 1,
			    PETAL_S(20));

	(void)state;
	assert_ok(run(filter, "a\n", 2));
	wrote(&filter->outputs[0], "<a>");
	assert_ok(run(filter, "\n", 1));
	wrote(&filter->outputs[0], "<>");
	assert_ok(run(filter, "", 0));
	wrote(&filter->outputs[0], "<>");
	assert_int_equal(run(filter, "a\n\n", 3), 1);
	cli_filter_close(filter);
}

static void named__standard_output_is_no_answer(void **state)
{
	struct cli_filter *filter =
		open_filter("while read -r name x; do echo '# a log line';"
			    " echo $name $x${x:+ of $name} >&3; done",
			    NAMED, 1, PETAL_S(20));

	(void)state;
	assert_ok(run(filter, "a b", 3));
	wrote(&filter->outputs[0], "a b of 7.0");
	assert_ok(run(filter, "", 0));
	wrote(&filter->outputs[0], "");
	assert_int_equal(filter->surplus, CLI_FILTER_SURPLUS_NONE);
	cli_filter_close(filter);
}

static void named__the_name_takes_no_room_of_the_result(void **state)
{
	struct cli_filter *filter =
		open_filter("cat >&3", NAMED, 1, PETAL_S(20));
	static uint8_t bytes[BYTES_MAX + 1];

	(void)state;
	memset(bytes, 'a', sizeof(bytes));
	assert_ok(run(filter, bytes, BYTES_MAX));
	assert_int_equal(filter->outputs[0].length, BYTES_MAX);
	assert_memory_equal(filter->outputs[0].bytes, bytes, BYTES_MAX);
	assert_int_equal(run(filter, bytes, BYTES_MAX + 1), 1);
	assert_int_equal(filter->err, -EMSGSIZE);
	cli_filter_close(filter);
}

static void named__another_name_fails_the_try(void **state)
{
	static const char *const answers[] = { "", "7", "7.1 x", "7.00 x",
					       "x" };
	char command[64];

	(void)state;
	for (unsigned i = 0; i < sizeof(answers) / sizeof(answers[0]); i++) {
		snprintf(command, sizeof(command),
			 "while read -r x; do echo %s >&3; done", answers[i]);
		fails(command, NAMED, PETAL_S(20), -EBADMSG,
		      "answer does not begin with the name of its message");
	}
}

/* The program answers "stray" with a warning. After SIGUSR1, it runs @then and reads on. */
static struct cli_filter *open_stray(const char *then)
{
	static char command[256];
	struct cli_filter *filter;

	snprintf(command, sizeof(command),
		 "trap 'go=1' USR1; while read -r x; do"
		 " if [ $x = stray ]; then echo warning;"
		 " until [ $go ]; do sleep 0.01; done; %s;"
		 " else echo \"<$x>\"; fi; done",
		 then);
	filter = open_filter(command, PLAIN, 1, PETAL_S(20));
	assert_ok(run(filter, "stray", 5));
	return filter;
}

static void expect_fresh_start(struct cli_filter *filter)
{
	assert_int_equal(filter->surplus, CLI_FILTER_SURPLUS_LATE);
	assert_ok(run(filter, "next", 4));
	wrote(&filter->outputs[0], "<next>");
	cli_filter_close(filter);
}

static void plain__a_line_between_messages_is_noticed(void **state)
{
	struct cli_filter *filter = open_stray("echo late");
	struct pollfd line = { .fd = filter->outputs[0].fd, .events = POLLIN };

	(void)state;
	cli_filter_idle(filter);
	assert_int_equal(filter->surplus, CLI_FILTER_SURPLUS_NONE);
	kill(filter->pid, SIGUSR1);
	assert_int_equal(poll(&line, 1, 20000), 1);
	cli_filter_idle(filter);
	expect_fresh_start(filter);
}

/* The program has read the next message, too, before the filter looks again. */
static void let_go_on(struct cli_filter *filter)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(1));
	int unread = 1;

	assert_ok(cli_filter_begin(filter, "8.0", "next", 4));
	for (unsigned i = 0; i < 2; i++)
		assert_int_equal(cli_filter_wait(filter, petal_clock_now_ns() +
								 PETAL_MS(20)),
				 CLI_FILTER_WORKS);
	kill(filter->pid, SIGUSR1);
	while (ioctl(filter->input_fd, FIONREAD, &unread) == 0 && unread > 0)
		nanosleep(&pause, NULL);
}

static void plain__a_late_result_is_not_that_of_the_next_message(void **state)
{
	struct cli_filter *filter =
		open_stray("echo late; read -r x; sleep 30");

	(void)state;
	let_go_on(filter);
	assert_int_equal(cli_filter_wait(filter, PETAL_CLOCK_NEVER), 1);
	assert_int_equal(filter->err, -EBADMSG);
	expect_fresh_start(filter);
}

static void plain__a_program_may_be_busy_between_messages(void **state)
{
	struct cli_filter *filter = open_stray(":");

	(void)state;
	let_go_on(filter);
	assert_ok(cli_filter_wait(filter, PETAL_CLOCK_NEVER));
	wrote(&filter->outputs[0], "<next>");
	assert_int_equal(filter->surplus, CLI_FILTER_SURPLUS_NONE);
	cli_filter_close(filter);
}

static void plain__a_line_before_the_first_message_is_dropped(void **state)
{
	struct cli_filter *filter = open_filter(
		"trap 'exec cat' USR1; echo hello; while sleep 0.01; do :; done",
		PLAIN, 1, PETAL_S(20));

	(void)state;
	assert_ok(cli_filter_begin(filter, "7.0", "a", 1));
	while (filter->surplus != CLI_FILTER_SURPLUS_EARLY)
		assert_int_equal(cli_filter_wait(filter, petal_clock_now_ns() +
								 PETAL_MS(5)),
				 CLI_FILTER_WORKS);
	kill(filter->pid, SIGUSR1);
	assert_ok(cli_filter_wait(filter, PETAL_CLOCK_NEVER));
	wrote(&filter->outputs[0], "a");
	cli_filter_close(filter);
}

/* Also when it has answered long ago, and its time is over. */
static void wait__may_be_ended_and_taken_up_again(void **state)
{
	struct cli_filter *filter =
		open_filter("while read -r x; do sleep 0.2; echo \"$x\"; done",
			    PLAIN, 1, PETAL_S(5));
	const struct timespec pause = petal_clock_timespec(PETAL_MS(5100));

	(void)state;
	for (unsigned i = 0; i < 2; i++) {
		assert_ok(cli_filter_begin(filter, "7.0", "a", 1));
		assert_int_equal(cli_filter_wait(filter, 0), CLI_FILTER_WORKS);
		if (i == 1)
			nanosleep(&pause, NULL);
		assert_ok(cli_filter_wait(filter, PETAL_CLOCK_NEVER));
		wrote(&filter->outputs[0], "a");
	}
	cli_filter_close(filter);
}

/* More than a pipe holds, so that it cannot go on alone. */
static void wait__time_in_which_nobody_looks_is_not_the_programs(void **state)
{
	struct cli_filter *filter = open_filter("cat", PLAIN, 1, PETAL_S(5));
	const struct timespec pause = petal_clock_timespec(PETAL_MS(5100));
	static uint8_t bytes[BYTES_MAX - 1];

	(void)state;
	memset(bytes, 'a', sizeof(bytes));
	assert_ok(cli_filter_begin(filter, "7.0", bytes, sizeof(bytes)));
	assert_int_equal(cli_filter_wait(filter, 0), CLI_FILTER_WORKS);
	nanosleep(&pause, NULL);
	assert_ok(cli_filter_wait(filter, PETAL_CLOCK_NEVER));
	assert_int_equal(filter->outputs[0].length, sizeof(bytes));
	cli_filter_close(filter);
}

/* A process in a session of its own, which no signal for the program reaches. */
#define ESCAPE "setsid sleep 600 >&- 3>&- & echo $! >&3"

static pid_t number_of(const struct cli_filter_output *output)
{
	return (pid_t)strtol((const char *)output->bytes, NULL, 10);
}

/* A process that has ended has no environment, reaped or not. */
static bool runs(pid_t pid)
{
	char path[32], byte;
	int fd;
	bool is_there;

	snprintf(path, sizeof(path), "/proc/%d/environ", pid);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	is_there = fd >= 0 && read(fd, &byte, 1) == 1;
	if (fd >= 0)
		close(fd);
	return is_there;
}

/* The environment also looks empty during exec, so the test waits. */
static bool comes_to_sleep(pid_t pid)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(10));
	char path[32];

	snprintf(path, sizeof(path), "/proc/%d/comm", pid);
	for (unsigned i = 0; i < 2000; i++) {
		char name[8] = "";
		int fd = open(path, O_RDONLY | O_CLOEXEC);
		ssize_t length;

		if (fd < 0)
			return false;
		length = read(fd, name, sizeof(name) - 1);
		close(fd);
		if (length > 0 && strcmp(name, "sleep\n") == 0 && runs(pid))
			return true;
		nanosleep(&pause, NULL);
	}
	return false;
}

static void run__too_late_leaves_nobody(void **state)
{
	struct cli_filter *filter =
		open_filter(ESCAPE "; wait", EACH, 2, PETAL_S(5));

	(void)state;
	assert_int_equal(run(filter, "a", 1), 1);
	assert_int_equal(filter->err, -ETIMEDOUT);
	assert_true(number_of(&filter->outputs[1]) > 0);
	assert_false(runs(number_of(&filter->outputs[1])));
	cli_filter_close(filter);
}

static void close__leaves_nobody(void **state)
{
	struct cli_filter *filter = open_filter(ESCAPE, EACH, 2, PETAL_S(20));
	pid_t left;

	(void)state;
	assert_ok(run(filter, "a", 1));
	left = number_of(&filter->outputs[1]);
	assert_true(comes_to_sleep(left));
	cli_filter_close(filter);
	assert_false(runs(left));
}

/* The kernel takes a while for so many arguments, and shows no environment meanwhile. */
static _Noreturn void execute_again(void)
{
	enum { ARGUMENTS = 150000 };
	static char *arguments[ARGUMENTS + 1];
	static char word[] = "x";

	for (unsigned i = 0; i < ARGUMENTS; i++)
		arguments[i] = word;
	/* The limit of the stack may allow fewer. */
	for (unsigned count = ARGUMENTS; count > 1; count /= 2)
		execv("/proc/self/exe", arguments + ARGUMENTS - count);
	_exit(1);
}

static void remains__finds_a_process_during_exec(void **state)
{
	const struct timespec pause = petal_clock_timespec(PETAL_US(100));

	(void)state;
	for (unsigned i = 0; i < 10; i++) {
		int status, executed[2];
		char byte;
		pid_t pid;

		assert_int_equal(pipe2(executed, O_CLOEXEC), 0);
		cli_remains_mark(1);
		pid = fork();
		assert_true(pid >= 0);
		if (pid == 0) {
			prctl(PR_SET_PDEATHSIG, SIGKILL);
			execute_again();
		}
		close(executed[1]);
		assert_int_equal(read(executed[0], &byte, 1), 0);
		close(executed[0]);
		for (unsigned looks = 0; looks < 1000 && runs(pid); looks++)
			nanosleep(&pause, NULL);
		cli_remains_end(CLI_REMAINS_WORKER, 1);
		/* The first fatal signal decides the status. */
		kill(pid, SIGTERM);
		assert_int_equal(waitpid(pid, &status, 0), pid);
		assert_int_equal(WTERMSIG(status), SIGKILL);
	}
}

int main(int argc, char **argv)
{
	struct CMUnitTest tests[] = {
		cmocka_unit_test(run__gives_each_descriptor_its_output),
		cmocka_unit_test(run__reads_a_last_line_without_a_newline),
		cmocka_unit_test(run__moves_more_than_a_pipe_holds),
		cmocka_unit_test(run__says_how_it_failed),
		cmocka_unit_test(run__takes_no_offence_at_an_unread_message),
		cmocka_unit_test(run__keeps_a_program),
		cmocka_unit_test(run__gives_a_kept_program_one_newline),
		cmocka_unit_test(named__standard_output_is_no_answer),
		cmocka_unit_test(named__the_name_takes_no_room_of_the_result),
		cmocka_unit_test(named__another_name_fails_the_try),
		cmocka_unit_test(plain__a_line_between_messages_is_noticed),
		cmocka_unit_test(
			plain__a_late_result_is_not_that_of_the_next_message),
		cmocka_unit_test(plain__a_program_may_be_busy_between_messages),
		cmocka_unit_test(
			plain__a_line_before_the_first_message_is_dropped),
		cmocka_unit_test(wait__may_be_ended_and_taken_up_again),
		cmocka_unit_test(
			wait__time_in_which_nobody_looks_is_not_the_programs),
		cmocka_unit_test(run__too_late_leaves_nobody),
		cmocka_unit_test(close__leaves_nobody),
		cmocka_unit_test(remains__finds_a_process_during_exec),
	};

	if (argc > 1 && strcmp(argv[1], "x") == 0)
		execute_again();
	signal(SIGPIPE, SIG_IGN);
	petal_test_split(tests, 3);
	cli_remains_name();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
