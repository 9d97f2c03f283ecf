/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a ring by fabric/ring.h, for splits.py: opener DIR RING */
#include <stdio.h>

#include "fabric/node.h"
#include "fabric/ring.h"

int main(int argc, char **argv)
{
	struct petal_node node;
	struct petal_ring ring;

	if (argc != 3 || petal_node_attach(argv[1], &node) < 0)
		return 2;
	if (petal_ring_open(&node, argv[2], &ring) == 0)
		return 0;
	fprintf(stderr, "%s\n", node.error);
	return 1;
}
