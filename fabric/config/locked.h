/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_LOCKED_H
#define PETAL_FABRIC_CONFIG_LOCKED_H

#include <stdint.h>

/* The buffers and the staging area of a connection, and what the adapter locks for itself. */
#define PETAL_LOCKED_PEER_BYTES (UINT64_C(6) << 18)

/*
 * The adapter locks a ring's memory, and so does the journal's io_uring. While
 * the ring's epoch changes, there is memory for both epochs.
 */
#define PETAL_LOCKED_RING_TIMES 4

/** petal_locked_bytes() - memory that a node of an RDMA adapter locks at most */
static inline uint64_t petal_locked_bytes(unsigned nodes, uint64_t ring_bytes)
{
	return nodes * PETAL_LOCKED_PEER_BYTES +
	       PETAL_LOCKED_RING_TIMES * ring_bytes;
}

#endif
