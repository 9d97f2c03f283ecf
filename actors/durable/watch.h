/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_DURABLE_WATCH_H
#define PETAL_ACTORS_DURABLE_WATCH_H

#include <fcntl.h>

#include "shm/atomic.h"
#include "shm/clock.h"

/**
 * DOC: watch - how a worker's supervisor learns of a hang, and drains the worker
 *
 * The supervisor makes a sealed file of slots, and names it in the environment. Each handle that
 * serves claims a slot by a lock on its first byte, which the kernel releases after a crash.
 *
 * Only the worker knows its turns, so it alone decides when it counts as hung. It shows that as a
 * time, which the supervisor compares with the clock, because a hung process may not run at all.
 *
 *    [DRAIN]  a worker sets work, then loads order <-> the supervisor sets order, then loads work:
 *             a worker that was not seen busy obeys the new order
 */

#define DURABLE_WATCH_VARIABLE "PETAL_WATCH"
#define DURABLE_WATCH_SLOTS 64u
#define DURABLE_WATCH_KINDS 24u /* a ring has no more queues */
#define DURABLE_WATCH_VERSION 2u
#define DURABLE_WATCH_SEALS (F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL)
#define DURABLE_WATCH_BYTES (DURABLE_WATCH_SLOTS * sizeof(struct durable_watch))

enum durable_order {
	DURABLE_ORDER_NONE,
	DURABLE_ORDER_DRAIN, /* begin no more turns */
};

struct durable_watch {
	/* From this monotonic time on, the worker counts as hung; 0: never. */
	_Alignas(64) struct petal_u64 due_ns;
	struct petal_u32 pid;
	struct petal_u32
		work; /* not 0: its end would cost messages their leases */
	struct petal_u32 order; /* enum durable_order, from the supervisor */
	/* DURABLE_WATCH_VERSION. With less, a supervisor of 0.5.0 adds a grace time to @due_ns. */
	struct petal_u32 version;
	/* Until this time, its end could cost the results of a healthy turn; 0: none. */
	struct petal_u64 last_ns;
	/* The marks of the kinds that it has begun to serve; 0: none. They outlast the handle. */
	struct petal_u32 kinds[DURABLE_WATCH_KINDS];
};

/* FNV-1a, but never 0. */
static inline uint32_t durable_watch_mark(const char *kind)
{
	uint32_t mark = 2166136261u;

	for (; *kind != '\0'; kind++)
		mark = (mark ^ (uint8_t)*kind) * 16777619u;
	return mark == 0 ? 1 : mark;
}

static inline struct flock durable_watch_lock(unsigned slot)
{
	return (struct flock){
		.l_type = F_WRLCK,
		.l_start = (off_t)(slot * sizeof(struct durable_watch)),
		.l_len = 1,
	};
}

/* Returns a slot; NULL: nobody watches the process, or no slot is free. */
struct durable_watch *durable_watch_open(void);
void durable_watch_close(struct durable_watch *watch);

#endif
