/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Takes a message without a copy, as the library of release 0.2.0 does, and keeps it until a
 * signal.
 *
 *    rude hold QUEUE RING DIR...
 *
 * A node of this host must be the primary. Run by full.sh and pullers.sh.
 */
#include <stdio.h>
#include <unistd.h>

#include "fabric/ring.h"
#include "shm/clock.h"
#include "shm/error.h"

#define LIMIT_NS PETAL_S(120) /* ends a hang only */

static int hold(struct petal_ring *ring, const char *queue, uint64_t end_ns)
{
	struct petal_copies *copies = ring->log.copies;
	struct petal_message message;
	int err;

	ring->log.copies = NULL;
	err = petal_ring_take(ring, (uint32_t)petal_ring_queue(ring, queue),
			      end_ns, &message);
	ring->log.copies = copies;
	if (err == 0)
		pause();
	return err;
}

int main(int argc, char **argv)
{
	uint64_t end_ns = petal_clock_now_ns() + LIMIT_NS;
	struct petal_node node;
	struct petal_ring ring;
	int err;

	if (argc < 5)
		return 2;
	err = petal_ring_find((const char *const *)argv + 4, (unsigned)argc - 4,
			      argv[3], end_ns, &node, &ring);
	if (err == 0)
		err = hold(&ring, argv[2], end_ns);
	if (err != 0) {
		fprintf(stderr, "rude: %s\n", petal_strerror(err));
		return 1;
	}
	petal_ring_close(&ring);
	petal_node_detach(&node);
	return 0;
}
