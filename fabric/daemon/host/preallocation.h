/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_HOST_PREALLOCATION_H
#define PETAL_FABRIC_DAEMON_HOST_PREALLOCATION_H

#include "fabric/daemon/state.h"

/**
 * DOC: preallocation - the memory of each ring's next epoch, made ahead
 *
 * Each epoch has memory of its own. The kernel needs about a second for each GiB of new memory, and
 * an adapter needs time to register it. Freeing it takes time, too. So threads do all this, before
 * and after a failover:
 *
 *    a thread makes it --> in stock --> the log of an epoch --> a thread frees it
 *
 * Always true: a ring has one piece in stock at most. Its next piece is made only when the memory
 * of its last epoch is freed. So a node needs twice the size of its rings, as without a stock.
 *
 * A large ring with states is mostly free, and a failover copies less than half of it. So its piece
 * has pages for only half of the data. They have to be where the kept records are, which nobody
 * knows in advance. So all processes map that epoch's data rotated, by the position of its first
 * record:
 *
 *    the file        | pages           | none            |
 *    the mapping     | ..ges | none            | pa..    |
 *                                              ^ start_pos
 *
 * The thread that makes the next piece first allocates the other half.
 *
 * Sparse and small rings get no piece: their memory is made at once. At most 64 others get one.
 *
 * The stock is never the reason why something does not fit. It is made only if memory is left
 * after it. It is given up when a ring needs the memory, or when the host runs short.
 *
 * Threads: only the loop calls these functions. Until daemon_stock_open(), they start no thread,
 * and do all work at once.
 */

/*
 * Reads the keys huge_pages and ring_memory. Without the latter, rings may grow into half of the
 * memory that is free.
 */
int daemon_stock_find_budget(struct daemon *d, const char *config);

/* Call it when the wire is open. */
void daemon_stock_open(struct daemon *d);

/* Waits for all threads, and frees everything. */
void daemon_stock_close(struct daemon *d);

/* Unmaps the memory of another node in a thread, because that may be its last user. */
void daemon_stock_free(struct daemon *d, struct petal_segment *segment);

/* Starts the threads that are due, and takes the results of others. */
void daemon_stock_step(struct daemon *d);

/*
 * Whether a ring should wait before it opens the memory of @config, because a thread makes that
 * now. The call starts such a thread if the ring is large, and its memory is not in stock.
 */
bool daemon_stock_is_coming(struct daemon *d,
			    const struct petal_ring_config *config);

/*
 * Opens the log of a slot, and registers its memory with the wire. If the memory is not in stock,
 * the call makes it.
 *
 * Return: 0, or an error of petal_log_open() or petal_wire_register().
 */
int daemon_stock_take(struct daemon_ring *ring, uint64_t start_pos);

/* Closes the log of a slot. Its memory is unregistered and freed later. */
void daemon_stock_drop(struct daemon_ring *ring);

/* The bytes that the stock would give up for a ring. */
uint64_t daemon_stock_bytes(const struct daemon *d);

/*
 * Whether this node has memory for another log of @bytes. The stock counts as free.
 *
 * Return: 0; 1 if the log fits, but a failover of all rings would not; -ENOMEM; or
 * -PETAL_EHUGEPAGES.
 */
int daemon_stock_room(const struct daemon *d, uint64_t bytes);

/*
 * Whether the rings may grow by @more_bytes. The wire must be able to lock them. Required huge
 * pages must also suffice for a failover of all rings, because no other memory can stand in.
 *
 * Return: 0, -ENOMEM or -PETAL_EHUGEPAGES.
 */
int daemon_stock_may_grow(const struct daemon *d, uint64_t more_bytes);

/* Logs why daemon_stock_take() has returned -ENOMEM. False: the reason is unknown. */
bool daemon_stock_say_lack(const struct daemon_ring *ring);

/* "ready", "coming" or "lacking": the memory for the ring's next epoch. NULL: it gets none. */
const char *daemon_stock_state(const struct daemon_ring *ring);

#endif
