/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_WIRE_ADAPTERS_H
#define PETAL_FABRIC_WIRE_ADAPTERS_H

#include <stdbool.h>

/* For a function that may run in the memory of a killed process, where no sanitizer works. */
#define PETAL_BARE                                   \
	__attribute__((noinline, no_stack_protector, \
		       no_sanitize("address", "thread", "undefined")))

/**
 * petal_adapters_unmap() - remove this process's mappings of RDMA adapters
 *
 * The kernel destroys a process's queue pairs only with the last descriptor and the last mapping of
 * their adapter. Until then, peers' writes land and complete. So each process that outlives petald
 * with its memory, or with a copy of it, must close its descriptors and call this function.
 *
 * It makes only system calls.
 *
 * Return: false if a mapping may be left.
 */
bool petal_adapters_unmap(void);

#endif
