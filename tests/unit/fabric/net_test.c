/* SPDX-License-Identifier: Apache-2.0 */
/* Covers the parts of fabric/net/ that need no peer. */
#include "tests/check.h"

#include "fabric/net/address.h"
#include "fabric/net/bytes.h"

static void parse__splits_a_host_from_its_port(void **state)
{
	static const struct {
		const char *text, *host;
		uint16_t port;
		int digits;
	} rows[] = {
		{ "a", "a", 7, 0 },           { "a.b:0", "a.b", 0, 1 },
		{ "a:65535", "a", 65535, 5 }, { "a:0000080", "a", 80, 7 },
		{ "[::1]", "::1", 7, 0 },     { "[::1]:9,b:1", "::1", 9, 1 },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		char host[NET_HOST_BYTES];
		uint16_t port = 7;

		assert_int_equal(net_address_parse(rows[i].text,
						   strcspn(rows[i].text, ","),
						   &port, host),
				 rows[i].digits);
		assert_string_equal(host, rows[i].host);
		assert_int_equal(port, rows[i].port);
	}
}

static void parse__refuses_other_forms(void **state)
{
	static const char *const wrong[] = {
		"",     ":1",   "a:",     "a:65536", "a:4294967297",
		"a:+1", "a:1 ", "a:1:1",  "::1",     "[",
		"[]",   "[::1", "[::1]1", "[::1]:",
	};
	char host[NET_HOST_BYTES], name[NET_HOST_BYTES];
	uint16_t port = 7;

	(void)state;
	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
		assert_outcome(net_address_parse(wrong[i], strlen(wrong[i]),
						 &port, host),
			       -EINVAL);
	assert_int_equal(port, 7);
	memset(name, 'a', sizeof(name));
	assert_outcome(net_address_parse(name, sizeof(name), &port, host),
		       -EINVAL);
	assert_ok(net_address_parse(name, sizeof(name) - 1, &port, host));
}

/* The reader takes any number of bytes, as a socket does. */
static void reserve__keeps_order_alignment_and_a_bounded_size(void **state)
{
	struct net_bytes bytes = { 0 };
	uint64_t seed = 1, written = 0, taken = 0;

	(void)state;
	assert_non_null(bytes_reserve(&bytes, 0));
	for (unsigned i = 0; i < 5000; i++) {
		size_t length = 8 * (petal_test_random(&seed) % 100);
		uint8_t *to = bytes_reserve(&bytes, length);

		assert_int_equal((uintptr_t)to % 8, 0);
		bytes.end += length;
		while (length-- > 0)
			*to++ = (uint8_t)(written++ % 251);
		while (bytes_used(&bytes) > 1 + i % 1000) {
			assert_int_equal(bytes.at[bytes.begin], taken++ % 251);
			bytes_drop(&bytes, 1);
		}
	}
	assert_true(bytes.room < 8192);
	bytes_free(&bytes);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(parse__splits_a_host_from_its_port),
		cmocka_unit_test(parse__refuses_other_forms),
		cmocka_unit_test(
			reserve__keeps_order_alignment_and_a_bounded_size),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
