/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A real shell reads each quoted word back.
 */
#include "tests/check.h"

#include "fabric/config/quote.h"

static void expect_read_back(const char *word)
{
	char command[PETAL_QUOTE_BYTES + 32], wanted[512], got[512] = "";
	FILE *shell;

	snprintf(command, sizeof(command), "printf '<%%s>' %s",
		 PETAL_QUOTED(word));
	for (const char *at = command; *at != '\0'; at++)
		assert_true((unsigned char)*at >= ' ');
	assert_int_equal(setenv("PASTED", command, 1), 0);
	shell = popen("exec bash -c \"$PASTED\"", "r"); /* NOLINT */
	assert_non_null(shell);
	assert_true(fread(got, 1, sizeof(got) - 1, shell) > 0);
	assert_int_equal(pclose(shell), 0);
	snprintf(wanted, sizeof(wanted), "<%s>", word);
	assert_string_equal(got, wanted);
}

static void quote__a_shell_reads_the_same_word(void **state)
{
	static const char *const words[] = {
		"",     "my node", "it's", "~",     "$HOME",  "*",
		"a\\b", "{a,b}",   "#a",   "a\n1'", "\033[m", "gr\303\274n",
	};
	char all[256] = "";

	(void)state;
	for (size_t i = 0; i < sizeof(words) / sizeof(*words); i++)
		expect_read_back(words[i]);
	for (int i = 1; i < 256; i++)
		all[i - 1] = (char)i;
	expect_read_back(all);
	expect_read_back(&all[' ' - 1]);
}

static void quote__a_plain_word_stays(void **state)
{
	(void)state;
	assert_string_equal(PETAL_QUOTED("/srv/c-1/a.conf"), "/srv/c-1/a.conf");
}

static void quote__never_a_part_of_a_word(void **state)
{
	char buffer[6];

	(void)state;
	assert_string_equal(petal_quote("a b", buffer, 6), "'a b'");
	assert_string_equal(petal_quote("a b", buffer, 5), "<too long>");
	assert_string_equal(petal_quote("/srv/a", buffer, 6), "<too long>");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(quote__a_shell_reads_the_same_word),
		cmocka_unit_test(quote__a_plain_word_stays),
		cmocka_unit_test(quote__never_a_part_of_a_word),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
