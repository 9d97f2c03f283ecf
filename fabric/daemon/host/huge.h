/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_HOST_HUGE_H
#define PETAL_FABRIC_DAEMON_HOST_HUGE_H

#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: huge - the key huge_pages, and the kernel's pool of 2 MiB pages
 *
 * With huge_pages = require, each log that is not sparse gets all its pages from the pool when it
 * is opened, or is not opened. No page is freed before the log is, so no access can raise SIGBUS.
 */

/* Reads the key, after daemon_numa_find(). Return: 0, or a failure that was logged. */
int daemon_huge_find(const char *config_path);

bool daemon_huge_is_required(void);

/* The free bytes of the pool; with numa_node, only those on that NUMA node. */
uint64_t daemon_huge_free_bytes(void);

/* The bytes that a log of @log_bytes takes from the pool. */
uint64_t daemon_huge_bytes(uint64_t log_bytes);

/* Logs that the pool lacks the pages for a ring, and where to add them. */
void daemon_huge_say_lack(const char *ring, uint64_t log_bytes);

#endif
