/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_RELEASED_H
#define PETAL_FABRIC_FRONT_RELEASED_H

#include "fabric/front/seed.h"

/**
 * DOC: released - serves the protocol of fabric/ring/remote_line.h
 *
 * The functions of fabric/ring.h use this protocol for a ring whose primary is on another host.
 * The caller proves itself by a token from its own petald, and needs no client key.
 *
 * The loop checks the token. Each admitted caller then gets a thread, because the protocol's
 * requests wait, and because each caller is an opening of the ring with a session of its own. To
 * petald, the thread is a program of this host.
 *
 * A caller that has sent only a part of its hello may use one of FRONT_RELEASED_STRANGERS places,
 * for two seconds at most. If all places are in use, the oldest one is freed for the newest caller.
 *
 * Threads: the thread of the loop makes all calls.
 */

#define FRONT_RELEASED_STRANGERS 32u
#define FRONT_RELEASED_STRANGER_NS UINT64_C(2000000000)

struct front;
struct front_released;

/* Serves FRONT_RELEASED and the relay. Return: 0, an error of petal_keyring_load(), or -errno. */
int front_released_open(struct front *front, const struct front_seed *seed,
			struct front_gateway_counts *counts,
			struct front_released **ret_released);

/* Ends all connections, and waits for their threads. @released may be NULL. */
void front_released_close(struct front_released *released);

/* Ends the connections of nodes whose keys are not valid any more. Call it once a second. */
void front_released_follow(struct front_released *released);

#endif
