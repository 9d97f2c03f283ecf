/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_ACTORS_H
#define PETAL_FABRIC_ACTORS_H

#include "actors/durable.h"
#include "fabric/client.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: actors - open the durable actors of a ring
 *
 * A program with durable actors needs only this header, and the pkg-config module petalith-client.
 * actors/durable.h describes the handle, and actors/turn.h the handlers. Linked with petalith-sim
 * instead, the same program runs in the simulator (topology/sim.h). Since 0.4.0.
 */

struct petal_durable_options {
	size_t size; /* sizeof(struct petal_durable_options) */
	const struct petal_client_options *client; /* NULL: the defaults */
	/* The memory of a new ring, a power of two; 0: it follows the work. */
	uint64_t data_bytes;
};

/**
 * petal_durable_open() - make a handle for the actors of a ring
 * @address: as for petal_client_open(), such as "bank" or "petal://n1,n2,n3/bank"
 * @options: may be NULL
 * @ret_durable: also set after a failure, for petal_durable_why(); NULL only without memory
 *
 * The call does not wait. A handle that serves a kind creates a missing ring, unless
 * $PETAL_AWAIT_RING is the ring's name or "*". Only such a handle creates a kind, and the calls of
 * the others wait for both.
 *
 * For tests, the address "memory:" gives the handle a ring of its own, without a cluster or a
 * descriptor. Add the kinds to that handle. Each step and each waiting call then runs all turns
 * that are ready, and petal_durable_serve() does only that. Its clock is virtual: it moves in
 * petal_durable_advance(), and jumps ahead while a call waits. With "memory:twice", each turn runs
 * twice and the first result is dropped, unless its kind has one try. Since 0.6.0.
 *
 * Return: 0, -EINVAL or -ENOMEM.
 */
int petal_durable_open(const char *address,
		       const struct petal_durable_options *options,
		       struct petal_durable **ret_durable);

#ifdef __cplusplus
}
#endif

#endif
