/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_PAGES_H
#define PETAL_FABRIC_REPLICA_STORAGE_PAGES_H

#include "fabric/replica/core/state.h"

/**
 * DOC: pages - keeps the pages of sparse rings within ring_memory
 *
 * A sparse ring takes its pages when records arrive, and the kernel cannot refuse them: it kills a
 * process instead. So each node counts these pages, with the sizes of the other rings that
 * ring_memory limits. While the sum is above that budget, the node is short, and tells all others
 * by the message PAGES.
 *
 *    the members of a sparse ring    its producers
 *    none is short                   go on; in steps, if the rings could exceed the budget
 *    one is short                    wait while the ring has a backlog of DAEMON_PAGES_STEP_BYTES
 *    a backup is short               also wait after each such step, until the ring has rested
 *
 * A backup can free pages only during a rest (doze.h), because the primary may write to all of its
 * memory at any other time. A primary frees them as soon as their messages are done. It also moves
 * waiting messages together while a member is short, so that they keep no other pages.
 *
 * Always true: consumers are not limited, and a ring without a backlog gets further steps.
 * Checked by tests/unit/fabric/sparse_test.c.
 *
 * Rejected: to reserve the size of each sparse ring, because a thousand idle queues would need it.
 */

#define DAEMON_PAGES_STEP_BYTES (UINT64_C(512) << 10)

/* Counts the pages, and tells the other nodes of a change. Call it after each step of the rings. */
void replica_pages_step(struct replica *d);

/* The position before which a new message of this primary must begin; 0: there is no limit. */
uint64_t replica_pages_limit(struct daemon_ring *ring);

/* A peer has sent its HELLO, so neither side counts the other as short. */
void replica_pages_greeted(struct replica *d, uint32_t peer);

/* Takes the message PAGES, and returns whether it is valid. */
bool replica_pages_heard(struct replica *d, uint32_t peer, const void *bytes,
			 uint32_t length);

#endif
