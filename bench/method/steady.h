/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_METHOD_STEADY_H
#define PETAL_BENCH_METHOD_STEADY_H

#include "bench/method/trio.h"

/**
 * petal_steady_await() - wait until the three petald have done the one-time work for a new ring
 * @ring: its name
 *
 * A moment after a ring has opened, each member makes the memory for the next epoch
 * (fabric/daemon/host/preallocation.h). That work would count as the cost of the first records.
 *
 * Return: as petal_steady_check_way(), which it calls last.
 */
int petal_steady_await(const struct petal_trio *trio, const char *ring);

/**
 * petal_steady_check_way() - check that the primaries reach their backups by petal_trio_way()
 *
 * It waits until a ring has a backup. The rows that follow then name this way (row.h).
 *
 * Return: 0; -EPROTO for another way, which it prints; -EINTR after a signal; -ECHILD if a petald
 * has ended; or -ETIMEDOUT.
 */
int petal_steady_check_way(const struct petal_trio *trio);

#endif
