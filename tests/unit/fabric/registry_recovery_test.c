/* SPDX-License-Identifier: Apache-2.0 */
/* The comparison of fabric/registry/recovery.h. system/given_up.sh tests real nodes. */
#include "tests/check.h"

#include "fabric/registry/recovery.h"

#define REVISIONS (5 * REGISTRY_RECOVERIES)

static void recover(struct registry_history *history, uint32_t nonce)
{
	struct registry_recovery *at = history->recoveries.at;

	memmove(at + 1, at, sizeof(history->recoveries) - sizeof(*at));
	*at = (struct registry_recovery){ ++history->revision, 1, nonce };
}

/* Every third change of this history is a recovery. */
static struct registry_history history_at(unsigned revision)
{
	struct registry_history history = { 0 };

	while (history.revision < revision) {
		if (history.revision % 3 == 2)
			recover(&history, 0);
		else
			history.revision++;
	}
	return history;
}

static void one_history__never_diverges(void **state)
{
	(void)state;
	for (unsigned i = 0; i < REVISIONS; i++) {
		for (unsigned k = 0; k < REVISIONS; k++) {
			struct registry_history a = history_at(i);
			struct registry_history b = history_at(k);

			assert_false(registry_history_diverges(&a, &b));
		}
	}
}

static void one_lost_change__diverges(void **state)
{
	(void)state;
	for (unsigned fork = 0; fork < REVISIONS; fork++) {
		struct registry_history lost = history_at(fork + 1);
		struct registry_history kept = history_at(fork);

		for (unsigned i = 1; i <= REGISTRY_RECOVERIES; i++) {
			recover(&kept, i);
			assert_true(registry_history_diverges(&lost, &kept));
			assert_true(registry_history_diverges(&kept, &lost));
		}
	}
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(one_history__never_diverges),
		cmocka_unit_test(one_lost_change__diverges),
	};

	return cmocka_run_group_tests_name("registry_recovery", tests, NULL,
					   NULL);
}
