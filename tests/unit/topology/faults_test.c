/* SPDX-License-Identifier: Apache-2.0 */
/* The text of rules, and their picks. */
#include "tests/check.h"

#include <errno.h>
#include <string.h>

#include "shm/clock.h"
#include "topology/faults.h"

static char text[PETAL_FAULT_TEXT_BYTES];

static struct petal_fault rule(const char *words)
{
	struct petal_fault fault;

	assert_outcome(petal_fault_parse(&words, &fault, text), 0);
	return fault;
}

static void format__writes_the_rule_that_was_read(void **state)
{
	static const char *const rules[] = {
		"drop 5% to stock@till@n2",
		"drop 0.0001% message 3 from a@* at 1500ms",
		"delay 10ms to 50ms from n1 to n2 for 30s",
		"delay 10.5% 2min to n2",
		"delay 1s to 1s to 5s",
		"repeat",
		"reorder 50%",
		"reorder by 1us to 1h",
		"damage 10% to orders.*@n2",
		"cut n1 n2 at 2s for 1s",
		"cut n1 for 0s",
		"crash till@n2 at 5s",
		"crash n2 for 1s",
		"cut n* n*",
	};
	struct petal_fault fault;

	(void)state;
	for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++) {
		fault = rule(rules[i]);
		petal_fault_format(&fault, text);
		assert_string_equal(text, rules[i]);
	}
	fault = rule("\tdelay for 0.5m to n2 1.5ms 100%");
	petal_fault_format(&fault, text);
	assert_string_equal(text, "delay 1500us to n2 for 30s");
}

static void parse__reads_rule_after_rule(void **state)
{
	const char *words = "# a; b\n drop;; cut n1# c\r\n";
	struct petal_fault fault;

	(void)state;
	assert_outcome(petal_fault_parse(&words, &fault, text), 0);
	assert_int_equal(fault.kind, PETAL_FAULT_DROP);
	assert_outcome(petal_fault_parse(&words, &fault, text), 0);
	assert_string_equal(fault.from, "n1");
	assert_outcome(petal_fault_parse(&words, &fault, text), 1);
}

static void parse__a_wrong_rule_gets_a_sentence(void **state)
{
	static const char *const cases[][2] = {
		{ "lose 5% ; drop",
		  "the rule 'lose 5%' has 'lose': expected delay, drop" },
		{ "drop 101%", "has '101%': expected a share" },
		{ "drop 0.00001%", "expected a share from" },
		{ "drop 5", "has '5': expected a share such as 5%" },
		{ "drop to a to b", "has 'to'" },
		{ "drop to for 1s", "has 'for': expected a name" },
		{ "drop to a@@b", "expected a name" },
		{ "drop to a@b@c@d", "expected a name" },
		{ "drop to *a", "expected a name" },
		{ "drop to \033[m", "has '?[m'" },
		{ "drop message 0", "the number of a message" },
		{ "drop for 18446744073709551617s", "expected a time" },
		{ "delay to n2", "ends too early: expected a time" },
		{ "delay 10", "has '10': expected a time" },
		{ "delay 2s to 1s", "has '1s': expected a time that" },
		{ "cut", "the name of a node" },
		{ "cut n1 5%", "has '5%': expected 'at TIME'" },
		{ "cut n1 n1", "has 'n1': expected another node" },
		{ "crash a@b@c", "expected PROCESS@NODE" },
	};
	struct petal_fault fault;

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		const char *words = cases[i][0];

		assert_outcome(petal_fault_parse(&words, &fault, text),
			       -EINVAL);
		if (!strstr(text, cases[i][1]))
			fail_msg("%s", text);
	}
}

static void matches__compares_the_last_parts(void **state)
{
	const char *name = "stock@till@n2";
	struct petal_fault cut = rule("cut n1 b* at 2s for 1s");

	(void)state;
	assert_true(petal_fault_matches("", name));
	assert_true(petal_fault_matches("n2", name));
	assert_true(petal_fault_matches("st*@*@n2", name));
	assert_true(petal_fault_matches("*@till@n2", "till@n2"));
	assert_false(petal_fault_matches("2", name));
	assert_false(petal_fault_matches("till", name));
	assert_false(petal_fault_matches("stock@n2", name));
	assert_false(petal_fault_matches(name, "till@n2"));
	assert_true(petal_fault_cuts(&cut, "b7", "n1"));
	assert_false(petal_fault_cuts(&cut, "b7", "b8"));
	assert_false(petal_fault_is_for(&cut, "n1", "b7"));
	assert_false(petal_fault_is_on(&cut, PETAL_S(2) - 1));
	assert_true(petal_fault_is_on(&cut, PETAL_S(2)));
	assert_false(petal_fault_is_on(&cut, PETAL_S(3)));
}

static void pick__hits_its_share_and_rules_are_independent(void **state)
{
	struct petal_fault drop = rule("drop 10%"), repeat = rule("repeat 10%"),
			   delay = rule("delay 1ms to 3ms");
	uint64_t way = petal_fault_way("n1", "n2"), sum_ns = 0;
	unsigned drops = 0, both = 0, seeds = 0, ways = 0;

	(void)state;
	for (uint64_t number = 1; number <= 100000; number++) {
		struct petal_fault_effect effect = { 0 }, other = { 0 };

		petal_fault_pick(&delay, 1, way, number, &effect);
		assert_in_range(effect.delay_ns, PETAL_MS(1), PETAL_MS(3));
		sum_ns += effect.delay_ns;
		petal_fault_pick(&repeat, 1, way, number, &effect);
		if (!petal_fault_pick(&drop, 1, way, number, &effect))
			continue;
		drops += effect.is_dropped;
		both += effect.is_repeated;
		seeds += petal_fault_pick(&drop, 2, way, number, &other);
		ways += petal_fault_pick(&drop, 1, petal_fault_way("n2", "n1"),
					 number, &other);
	}
	assert_in_range(drops, 9700, 10300);
	assert_in_range(both, 900, 1100);
	assert_in_range(seeds, 900, 1100);
	assert_in_range(ways, 900, 1100);
	assert_in_range(sum_ns / 100000, PETAL_US(1990), PETAL_US(2010));
}

static void pick__ignores_the_time_of_its_rule(void **state)
{
	struct petal_fault always = rule("delay 1ms to 3ms 50%"),
			   later = rule("delay 1ms to 3ms 50% at 2s for 1s");
	uint64_t way = petal_fault_way("n1", "n2");

	(void)state;
	for (uint64_t number = 1; number <= 100; number++) {
		struct petal_fault_effect one = { 0 }, other = { 0 };

		petal_fault_pick(&always, 1, way, number, &one);
		petal_fault_pick(&later, 1, way, number, &other);
		assert_int_equal(one.delay_ns, other.delay_ns);
	}
}

static void damage__inverts_one_bit_of_the_named_message(void **state)
{
	struct petal_fault fault = rule("damage message 3");

	(void)state;
	for (uint64_t number = 1; number < 6; number++) {
		struct petal_fault_effect effect = { 0 };
		uint32_t word = 0;

		petal_fault_pick(&fault, 1, 1, number, &effect);
		petal_fault_damage(&effect, NULL, 0);
		petal_fault_damage(&effect, &word, sizeof(word));
		assert_int_equal(__builtin_popcount(word), number == 3);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(format__writes_the_rule_that_was_read),
		cmocka_unit_test(parse__reads_rule_after_rule),
		cmocka_unit_test(parse__a_wrong_rule_gets_a_sentence),
		cmocka_unit_test(matches__compares_the_last_parts),
		cmocka_unit_test(
			pick__hits_its_share_and_rules_are_independent),
		cmocka_unit_test(pick__ignores_the_time_of_its_rule),
		cmocka_unit_test(damage__inverts_one_bit_of_the_named_message),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
