/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests what fabric/cli/queue/input.h promises of each message, wherever the input stops.
 */
#include "tests/check.h"

#include <sys/mman.h>
#include <sys/socket.h>

#include "fabric/cli/queue/input.h"

enum { MOST = 100000 };

static struct cli_input input;
static int writer;

static void begin(void)
{
	int ends[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
	writer = ends[1];
	cli_input_open(ends[0], MOST, &input);
}

static void say(const char *bytes, size_t length)
{
	assert_int_equal(write(writer, bytes, length), length);
}

static void finish(void)
{
	close(input.fd);
	cli_input_close(&input);
}

/* The rest is lost on its way: the next read fails after what was written. */
static void cut_off(void)
{
	assert_int_equal(write(input.fd, "x", 1), 1);
	close(writer);
}

static void expect_line(const char *expected)
{
	const char *line;
	size_t length;

	assert_int_equal(cli_input_line(&input, &line, &length), 1);
	assert_int_equal(length, strlen(expected));
	assert_memory_equal(line, expected, length);
}

static void line__the_last_one_needs_no_newline(void **state)
{
	const char *line;
	size_t length;

	(void)state;
	begin();
	say("one\n\nthree", 10);
	close(writer);
	expect_line("one");
	expect_line("");
	expect_line("three");
	assert_int_equal(cli_input_line(&input, &line, &length), 0);
	finish();
}

static void line__is_the_same_however_it_was_saved(void **state)
{
	static const char *const texts[] = {
		"one\r\n\r\nt\rwo\r\n",
		"one\r\n\nt\rwo\r",
		"\xef\xbb\xbfone\n\nt\rwo",
		"\xef\xbb\xbfone\r\n\xef\xbb\xbf\r\n\xef\xbb\xbft\rwo\r\n",
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
		begin();
		say(texts[i], strlen(texts[i]));
		close(writer);
		expect_line("one");
		expect_line("");
		expect_line("t\rwo");
		finish();
	}
}

static void line__raw_keeps_each_byte(void **state)
{
	(void)state;
	begin();
	input.raw = true;
	say("\xff\xfe\r\n\xef\xbb\xbf\r\n", 9);
	close(writer);
	expect_line("\xff\xfe\r");
	expect_line("\xef\xbb\xbf\r");
	finish();
}

static void line__utf16_is_refused(void **state)
{
	static const char texts[][7] = { "\xff\xfex\0\n\0", "\xfe\xff\0x\0\n",
					 "x\0\n\0y\0", "\0x\0y\0\n" };
	const char *line;
	size_t length;

	(void)state;
	for (unsigned i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
		begin();
		say(texts[i], 6);
		close(writer);
		assert_outcome(cli_input_line(&input, &line, &length), -EILSEQ);
		finish();
	}
}

static void line__the_longest_one_may_have_a_mark_and_crlf(void **state)
{
	const char *line;
	size_t length;

	(void)state;
	begin();
	input.most = 3;
	input.quiet_ms = 0;
	say("\xef\xbb\xbfone\r", 7);
	assert_int_equal(cli_input_line(&input, &line, &length),
			 CLI_INPUT_QUIET);
	say("\ntwo\n", 5);
	close(writer);
	expect_line("one");
	expect_line("two");
	finish();
}

static void line__a_file_that_grows_ends_with_its_last_old_line(void **state)
{
	int fd = memfd_create("lines", MFD_CLOEXEC);
	const char *line;
	size_t length;

	(void)state;
	assert_int_equal(write(fd, "head\none\ntw", 11), 11);
	lseek(fd, 5, SEEK_SET);
	cli_input_open(fd, MOST, &input);
	assert_int_equal(pwrite(fd, "o\none\n", 6, 11), 6);
	expect_line("one");
	expect_line("two");
	assert_int_equal(cli_input_line(&input, &line, &length), 0);
	assert_true(input.has_grown);
	finish();
}

static void line__half_a_line_before_an_error_is_none(void **state)
{
	const char *line;
	size_t length;

	(void)state;
	begin();
	say("one\nha", 6);
	cut_off();
	expect_line("one");
	assert_outcome(cli_input_line(&input, &line, &length), -ECONNRESET);
	finish();
}

/* However long it is, no more memory is taken than for the longest message. */
static void line__one_that_is_too_long_is_cut_to_a_byte_more(void **state)
{
	static char bytes[MOST];
	const char *line;
	size_t length;

	(void)state;
	begin();
	memset(bytes, 'x', sizeof(bytes));
	say(bytes, sizeof(bytes));
	say("\n", 1);
	assert_int_equal(cli_input_line(&input, &line, &length), 1);
	assert_int_equal(length, MOST);
	say(bytes, sizeof(bytes));
	say("xxxxx", 5);
	assert_int_equal(cli_input_line(&input, &line, &length), 1);
	assert_int_equal(length, MOST + 1);
	close(writer);
	finish();
}

static void whole__all_or_nothing(void **state)
{
	const char *bytes;
	size_t length;

	(void)state;
	begin();
	say("a\nb\n", 4);
	close(writer);
	assert_ok(cli_input_whole(&input, &bytes, &length));
	assert_int_equal(length, 4);
	assert_memory_equal(bytes, "a\nb\n", 4);
	finish();
	begin();
	say("a\nb\n", 4);
	cut_off();
	assert_outcome(cli_input_whole(&input, &bytes, &length), -ECONNRESET);
	finish();
}

/* As when Ctrl-C comes while nobody writes. */
static void line__the_word_to_stop_ends_a_wait(void **state)
{
	const char *line;
	size_t length;
	int stop[2];

	(void)state;
	assert_int_equal(pipe(stop), 0);
	begin();
	input.stop_fd = stop[0];
	say("one\nha", 6);
	expect_line("one");
	assert_int_equal(write(stop[1], "x", 1), 1);
	assert_outcome(cli_input_line(&input, &line, &length), -ECANCELED);
	close(writer);
	finish();
	close(stop[0]);
	close(stop[1]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(line__the_last_one_needs_no_newline),
		cmocka_unit_test(line__half_a_line_before_an_error_is_none),
		cmocka_unit_test(
			line__one_that_is_too_long_is_cut_to_a_byte_more),
		cmocka_unit_test(line__is_the_same_however_it_was_saved),
		cmocka_unit_test(line__raw_keeps_each_byte),
		cmocka_unit_test(line__utf16_is_refused),
		cmocka_unit_test(
			line__the_longest_one_may_have_a_mark_and_crlf),
		cmocka_unit_test(
			line__a_file_that_grows_ends_with_its_last_old_line),
		cmocka_unit_test(whole__all_or_nothing),
		cmocka_unit_test(line__the_word_to_stop_ends_a_wait),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
