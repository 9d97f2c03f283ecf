/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What actors/trace.h promises: who came of whom can be told from the spans alone, and the
 * text is W3C's. Its examples are those of the recommendation, "Trace Context", 2021.
 */
#include "tests/check.h"

#include "actors/trace.h"

#define EXAMPLE "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

static void follow__names_the_cause_and_keeps_the_id(void **state)
{
	struct petal_trace first, second, third;

	(void)state;
	petal_trace_begin(1, 100, &first);
	petal_trace_follow(&first, 0, 200, &second);
	petal_trace_follow(&second, 0, 300, &third);
	assert_true(petal_trace_is_on(&first));
	assert_int_equal(first.parent, 0);
	assert_int_equal(second.parent, first.span);
	assert_int_equal(third.parent, second.span);
	assert_memory_equal(third.id, first.id, sizeof(first.id));
	assert_int_equal(third.sent_ns, 300);
}

static int compare(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return (x > y) - (x < y);
}

static void follow__each_has_a_span_of_its_own(void **state)
{
	static uint64_t spans[100 * 100];
	struct petal_trace first, next;
	unsigned count = 0;

	(void)state;
	for (uint64_t seed = 0; seed < 100; seed++) {
		petal_trace_begin(seed, 0, &first);
		for (uint64_t number = 0; number < 100; number++) {
			petal_trace_follow(&first, number, 0, &next);
			spans[count++] = next.span;
		}
	}
	qsort(spans, count, sizeof(*spans), compare);
	for (unsigned i = 1; i < count; i++)
		assert_int_not_equal(spans[i - 1], spans[i]);
}

static void follow__the_same_again_is_the_same_span(void **state)
{
	struct petal_trace first, once, again;

	(void)state;
	petal_trace_begin(1, 0, &first);
	petal_trace_follow(&first, 7, 100, &once);
	petal_trace_follow(&first, 7, 200, &again);
	assert_int_equal(once.span, again.span);
}

static void text__is_what_was_parsed(void **state)
{
	char text[PETAL_TRACE_TEXT_BYTES];
	struct petal_trace trace;

	(void)state;
	assert_int_equal(petal_trace_parse(EXAMPLE, &trace), 0);
	assert_int_equal(trace.id[0], UINT64_C(0x4bf92f3577b34da6));
	assert_int_equal(trace.span, UINT64_C(0x00f067aa0ba902b7));
	petal_trace_text(&trace, text);
	assert_string_equal(text, EXAMPLE);
}

static void parse__reads_later_versions(void **state)
{
	static const char *const texts[] = {
		"01-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
		"cc-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-09-more",
	};
	char text[PETAL_TRACE_TEXT_BYTES];
	struct petal_trace trace;

	(void)state;
	for (unsigned i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
		assert_int_equal(petal_trace_parse(texts[i], &trace), 0);
		petal_trace_text(&trace, text);
		assert_string_equal(text, EXAMPLE);
	}
}

static void parse__refuses_what_is_none(void **state)
{
	static const char *const texts[] = {
		"",
		"00-",
		"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7",
		"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-",
		"ff-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
		"01-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01x",
		"00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01",
		"00-00000000000000000000000000000000-00f067aa0ba902b7-01",
		"00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01",
		"00-4bf92f3577b34da6a3ce929d0e0e473600f067aa0ba902b7--01",
	};
	struct petal_trace trace;

	(void)state;
	for (unsigned i = 0; i < sizeof(texts) / sizeof(*texts); i++)
		assert_int_equal(petal_trace_parse(texts[i], &trace), -EINVAL);
	/* It is one, but nobody wants to see it. */
	assert_int_equal(petal_trace_parse("00-4bf92f3577b34da6a3ce929d0e0e4736"
					   "-00f067aa0ba902b7-00",
					   &trace),
			 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(follow__names_the_cause_and_keeps_the_id),
		cmocka_unit_test(follow__each_has_a_span_of_its_own),
		cmocka_unit_test(follow__the_same_again_is_the_same_span),
		cmocka_unit_test(text__is_what_was_parsed),
		cmocka_unit_test(parse__reads_later_versions),
		cmocka_unit_test(parse__refuses_what_is_none),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
