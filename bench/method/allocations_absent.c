/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/method/allocations.h"

uint64_t petal_allocations(void)
{
	return 0;
}
