/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How fabric/cli/demo/stanza.h parts an input into stanzas, also where an editor has left
 * blanks or the CR of Windows in the lines between them.
 */
#include "tests/check.h"

#include "fabric/cli/demo/stanza.h"

/* The stanzas of a text, with "|" behind each. */
static void assert_stanzas(const char *text, const char *expected)
{
	const char *at = text, *end = text + strlen(text), *stanza;
	char found[256] = "";
	size_t length;

	while ((stanza = stanza_next(&at, end, &length)) != NULL) {
		strncat(found, stanza, length);
		strcat(found, "|");
	}
	assert_string_equal(found, expected);
}

static void next__an_empty_line_parts_two(void **state)
{
	(void)state;
	assert_stanzas("", "");
	assert_stanzas("\n\n", "");
	assert_stanzas("a", "a|");
	assert_stanzas("a\nb\n", "a\nb\n|");
	assert_stanzas("\na\nb\n\n\n\nc\n\n", "a\nb|c|");
}

static void next__so_does_a_line_of_blanks(void **state)
{
	(void)state;
	assert_stanzas("a\r\nb\r\n\r\nc\r\n\r\n", "a\r\nb\r|c\r|");
	assert_stanzas("a\n b\n  \t\nc\n ", "a\n b|c|");
	assert_stanzas(" \r\n\t\n", "");
}

static void parse__the_cr_of_windows_changes_no_field(void **state)
{
	static const char text[] =
		"Package: p\r\nSection: s\r\nInstalled-Size: 7\r";
	struct stanza_result result;

	(void)state;
	stanza_parse(text, strlen(text), &result);
	assert_false(result.parse_error);
	assert_string_equal(result.package, "p");
	assert_string_equal(result.section, "s");
	assert_int_equal(result.size_kib, 7);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(next__an_empty_line_parts_two),
		cmocka_unit_test(next__so_does_a_line_of_blanks),
		cmocka_unit_test(parse__the_cr_of_windows_changes_no_field),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
