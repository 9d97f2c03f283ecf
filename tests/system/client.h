/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_SYSTEM_CLIENT_H
#define PETAL_TESTS_SYSTEM_CLIENT_H

/**
 * DOC: client - how clients in these tests come by their ring
 *
 * They are told the directories of the nodes. The ring is made at the first one,
 * and found wherever it is led. What must not fail and does is said in one line,
 * and ends the program.
 */

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#include "bench/method/mem2.h"
#include "fabric/node.h"
#include "fabric/ring.h"
#include "shm/clock.h"
#include "shm/error.h"

/** How long anything may take; it is there to end what hangs. */
#define WAIT_NS PETAL_S(180)

/** The nodes' directories, as main() was told them. */
static const char *const *dirs;
static unsigned dir_count;

/** must() - end the program if this outcome is a failure */
static inline void must(const char *what, int err)
{
	if (err >= 0)
		return;
	fprintf(stderr, "%s: %s: %s\n", program_invocation_short_name, what,
		petal_strerror(err));
	exit(1);
}

/** after() - the time when this has passed */
static inline uint64_t after(uint64_t ns)
{
	return petal_clock_now_ns() + ns;
}

/** find() - open the ring of this name wherever it is led */
static inline void find(const char *name, struct petal_node *node,
			struct petal_ring *ring)
{
	must("no ring", petal_ring_find(dirs, dir_count, name, after(WAIT_NS),
					node, ring));
}

/** make() - make the ring, as soon as there are nodes enough; it may be there */
static inline void make(const char *name, uint64_t bytes,
			const struct petal_node_queue *queues, uint32_t count)
{
	uint64_t end_ns = after(WAIT_NS);
	struct petal_node node;
	int err;

	must("no node", petal_node_attach(dirs[0], &node));
	do {
		err = petal_mem2_create(&node, name, bytes, queues, count);
		if (err == 0 || err == -EEXIST)
			break;
		poll(NULL, 0, 100);
	} while (petal_clock_now_ns() < end_ns);
	petal_node_detach(&node);
	must("cannot make the ring", err == -EEXIST ? 0 : err);
}

#endif
