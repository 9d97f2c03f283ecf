/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_PROOFS_CHANNEL_HOOK_H
#define PETAL_TESTS_PROOFS_CHANNEL_HOOK_H

#include <stdbool.h>

/**
 * DOC: hook - shm/atomic.h with a call before each access, for the proofs of channels
 *
 *    cc -DPETAL_ATOMIC_HOOKS='"tests/proofs/channel/hook.h"' ...
 */

void machine_access(const volatile void *word, unsigned bytes, bool is_store);

#define PETAL_TEST_ACCESS(word, is_update) \
	machine_access(&(word)->bits, sizeof((word)->bits), is_update)

#include "tests/doubles/atomic_access.h"

#undef petal_store
#define petal_store(word, value, order) \
	(PETAL_TEST_ACCESS(word, true), \
	 __atomic_store_n(&(word)->bits, value, order))

#endif
