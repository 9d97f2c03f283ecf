/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_NAMES_H
#define PETAL_FABRIC_CONFIG_NAMES_H

#include "fabric/config/host.h"

/**
 * DOC: names - looks up host names for a loop, which must never wait
 *
 * The process has one table with the last answer for each name. A caller gets that answer at
 * once, and a thread asks the resolver again, at most once a second for each name. A loop asks
 * before each attempt to connect. So after a failed attempt, a later one has the new address.
 *
 * If a lookup fails, the earlier answer stays. So a cluster survives the loss of its name server.
 *
 * Threads: any. Each lookup has a detached thread, which blocks all signals. An address without a
 * name starts no thread. A child of a process that has looked up a name must not make this call.
 *
 * Only petald and the registry look up names. The wire, the relay and programs get numbers, so none
 * of them waits for a resolver. Price: one address for each name.
 */

/**
 * petal_names_find() - get an address in numbers, without waiting
 * @address: such as "b.example.org:7101" or "10.0.0.2:7101"
 *
 * Return: 0; -EINPROGRESS: the first lookup has not ended; -ENXIO: no lookup has found the name
 * so far; -EINVAL.
 */
int petal_names_find(const char *address,
		     char ret_numeric[PETAL_HOST_ADDRESS_BYTES]);

#endif
