/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_REPLICATION_WINDOW_H
#define PETAL_FABRIC_PROTOCOL_REPLICATION_WINDOW_H

#include <stdbool.h>
#include <stdint.h>

#include "shm/clock.h"

/**
 * DOC: window - how many writes may be in flight to another node
 *
 * A link is busy only if the bytes in flight are its bandwidth times its delay. More bytes wait in
 * a queue, where they delay the heartbeats and the records of other rings. The duration of a write
 * shows whether there is such a queue:
 *
 *    up to 1.5 times the shortest duration    no queue: one more write, if a ring wanted more
 *    longer                                   a queue: one write less
 *
 * So the window grows by half in each round trip until the link is busy. All rings that write to
 * the node get equal shares of the window, and each ring gets at least PETAL_WINDOW_LEAST writes.
 *
 * A route may become longer. So after PETAL_WINDOW_STALE_NS, the shortest duration is measured
 * again, but only by a write that begins on an idle link. Otherwise the queue would count as delay,
 * and the window would grow without end.
 *
 * Pure. Threads: one. All zeros: a new connection.
 *
 * Source: the rule is that of TCP Vegas (Brakmo and Peterson, IEEE JSAC 13(8), 1995).
 */

#define PETAL_WINDOW_LEAST 4u
/* The other writes of a connection (PETAL_WIRE_WRITES_MAX) remain for rings that begin to write. */
#define PETAL_WINDOW_MOST 48u
#define PETAL_WINDOW_STALE_NS PETAL_S(10)

struct petal_window {
	uint64_t shortest_ns; /* duration of the fastest write; 0: none has ended */
	uint64_t measured_ns; /* when that write ended */
	unsigned more;        /* writes beyond PETAL_WINDOW_LEAST */
	/* The window may grow when so many further writes end, because a ring has filled it. */
	unsigned wanted;
};

/**
 * petal_window_allows() - whether a ring with more records may begin another write
 * @writes: the writes of this ring that are in flight
 * @rings: how many rings have writes in flight to the node, with this ring
 */
static inline bool petal_window_allows(struct petal_window *window,
				       unsigned writes, unsigned rings)
{
	unsigned size = PETAL_WINDOW_LEAST + window->more;

	if (writes < PETAL_WINDOW_LEAST || (writes + 1) * rings <= size)
		return true;
	window->wanted = size;
	return false;
}

/**
 * petal_window_ended() - a write that began at @begun_ns has arrived
 * @flights: how many writes to the node were in flight then, with this write
 */
static inline void petal_window_ended(struct petal_window *window,
				      uint64_t begun_ns, uint64_t now_ns,
				      unsigned flights)
{
	uint64_t took_ns = now_ns > begun_ns ? now_ns - begun_ns : 1;
	unsigned size = PETAL_WINDOW_LEAST + window->more;
	bool is_stale = flights == 1 &&
			now_ns - window->measured_ns > PETAL_WINDOW_STALE_NS;
	uint64_t allowed_ns;

	if (window->shortest_ns == 0 || took_ns <= window->shortest_ns ||
	    is_stale) {
		window->shortest_ns = took_ns;
		window->measured_ns = now_ns;
	}
	allowed_ns = window->shortest_ns + window->shortest_ns / 2;
	/* The write tells of an earlier window, so its duration is scaled to the present one. */
	if (took_ns * size <= allowed_ns * flights)
		window->more += took_ns <= allowed_ns && window->wanted > 0 &&
				size < PETAL_WINDOW_MOST;
	else
		window->more -= took_ns > allowed_ns && window->more > 0;
	window->wanted -= window->wanted > 0;
}

#endif
