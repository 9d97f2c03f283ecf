/* SPDX-License-Identifier: Apache-2.0 */
/* Linked to the unit tests of the mutants: runs only the cases that match PETAL_TEST_ONLY. */
#include "tests/check.h"

__attribute__((constructor)) static void choose_cases(void)
{
	cmocka_set_test_filter(getenv("PETAL_TEST_ONLY"));
}
