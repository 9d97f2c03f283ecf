/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Puts messages of 1000 bytes into the first queue of a ring, and ignores the quotas of the
 * journals, as release 0.2.0 does. A node of this host must be the primary.
 *
 *    overfill RING COUNT DIR...
 *
 * Run by brim.sh.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/ring.h"
#include "shm/clock.h"
#include "shm/error.h"

#define LIMIT_NS PETAL_S(120) /* ends a hang only */

int main(int argc, char **argv)
{
	uint64_t end_ns = petal_clock_now_ns() + LIMIT_NS;
	struct petal_node node;
	struct petal_ring ring;
	char bytes[1000];
	int err;

	if (argc < 4)
		return 2;
	err = petal_ring_find((const char *const *)argv + 3, (unsigned)argc - 3,
			      argv[1], end_ns, &node, &ring);
	ring.promised = true;
	memset(bytes, 'm', sizeof(bytes));
	for (long n = strtol(argv[2], NULL, 10); err == 0 && n > 0; n--)
		err = petal_ring_send(&ring, 1, bytes, sizeof(bytes),
				      PETAL_LEVEL_LOCAL, end_ns, NULL);
	if (err != 0) {
		fprintf(stderr, "overfill: %s\n", petal_strerror(err));
		return 1;
	}
	petal_ring_close(&ring);
	petal_node_detach(&node);
	return 0;
}
