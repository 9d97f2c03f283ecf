/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_REMOTE_LISTENER_H
#define PETAL_BENCH_REMOTE_LISTENER_H

#include "bench/remote/way.h"

/**
 * DOC: listener - starts the servers that a caller asks for
 *
 * A listener with a key tells and starts nothing until the caller has proved that it has the key,
 * too. Even then, a caller only chooses one of the listener's ways, and numbers within the bounds
 * of way.h. No caller names a program, a file or an address. Callers are served one after the
 * other. A caller loses its turn if it is silent for 30 s between legs, if a leg lasts two minutes,
 * or after an hour.
 *
 * Unless it is private, a listener takes only the legs of `petal bench rpc --to`: one pair, with
 * answers, without bulk, and with two marks. It also prints a line about each caller.
 */

/** struct rpc_listener - what a listener offers */
struct rpc_listener {
	const struct rpc_way *const *ways; /* ends with NULL */
	const char *device;                /* shared CXL memory; may be NULL */
	const uint8_t *key; /* RPC_KEY_BYTES; NULL: any caller is served */
	int fd;             /* from rpc_listen() */
	int cpu;            /* of the servers */
	uint16_t data_port; /* of the servers; 0: any free port */
	bool is_private;    /* only this program can reach it */
};

/** rpc_listener_run() - serve callers until a signal comes. Return: only -errno. */
int rpc_listener_run(const struct rpc_listener *listener);

#endif
