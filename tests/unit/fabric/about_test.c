/* SPDX-License-Identifier: Apache-2.0 */
/* Covers fabric/replica/core/versions.h, with the messages that later releases may send. */
#include "tests/check.h"

#include "fabric/replica/core/versions.h"

static void agree__takes_the_newest_common_version(void **state)
{
	static const struct {
		struct daemon_versions one, other;
		uint16_t agreed;
	} rows[] = {
		{ { 13, 13 }, { 13, 13 }, 13 }, { { 13, 13 }, { 13, 14 }, 13 },
		{ { 13, 14 }, { 14, 15 }, 14 }, { { 13, 16 }, { 14, 15 }, 15 },
		{ { 13, 13 }, { 14, 15 }, 0 },
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		assert_int_equal(replica_about_agree(rows[i].one,
						     rows[i].other),
				 rows[i].agreed);
		assert_int_equal(replica_about_agree(rows[i].other,
						     rows[i].one),
				 rows[i].agreed);
	}
}

static void read__ignores_the_fields_of_a_later_release(void **state)
{
	const struct {
		struct daemon_about about;
		uint64_t more[3];
	} later = { { { 13, 14 }, "0.3.0~rc1" }, { 1, 2, 3 } };
	struct daemon_about about;

	(void)state;
	assert_ok(replica_about_read(&later, sizeof(later), &about));
	assert_memory_equal(&about, &later.about, sizeof(about));
}

static void read__refuses_each_damaged_message(void **state)
{
	static const struct daemon_about bad[] = {
		{ { 0, 13 }, "0.3.0" },      { { 14, 13 }, "0.3.0" },
		{ { 13, 13 }, "" },          { { 13, 13 }, "0.3 0" },
		{ { 13, 13 }, "0.3\033[2" }, { { 13, 13 }, "0.3\xff" },
	};
	struct daemon_about one = { { 13, 13 }, "0.3.0" }, about;

	(void)state;
	for (unsigned i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		assert_outcome(replica_about_read(&bad[i], sizeof(one), &about),
			       -PETAL_ECORRUPT);
	for (uint32_t length = 0; length < sizeof(one); length++)
		assert_outcome(replica_about_read(&one, length, &about),
			       -PETAL_ECORRUPT);
	memset(one.release, '1', sizeof(one.release));
	assert_outcome(replica_about_read(&one, sizeof(one), &about),
		       -PETAL_ECORRUPT);
}

static void transport_read__refuses_each_damaged_message(void **state)
{
	const struct daemon_transport good = { "tcp;ofi_rxm", 2 };
	const struct daemon_transport bad[] = { { "", 0 },
						{ "tcp\n", 0 },
						{ "tcp", 3 } };
	struct daemon_transport got;

	(void)state;
	assert_int_equal(replica_transport_read(&good, sizeof(good), &got), 0);
	assert_memory_equal(&got, &good, sizeof(good));
	assert_int_equal(replica_transport_read(&good, sizeof(good) - 1, &got),
			 -PETAL_ECORRUPT);
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		assert_int_equal(replica_transport_read(&bad[i], sizeof(bad[i]),
							&got),
				 -PETAL_ECORRUPT);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(agree__takes_the_newest_common_version),
		cmocka_unit_test(read__ignores_the_fields_of_a_later_release),
		cmocka_unit_test(read__refuses_each_damaged_message),
		cmocka_unit_test(transport_read__refuses_each_damaged_message),
	};

	return cmocka_run_group_tests_name("about", tests, NULL, NULL);
}
