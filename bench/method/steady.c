/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/method/steady.h"

#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <string.h>

#include "fabric/node.h"
#include "shm/clock.h"

#define LOOK_MS 10
#define WAIT_NS PETAL_S(60)

/* A node may not run yet, or not know the ring yet. */
static bool is_steady(const char *dir, const char *wanted)
{
	struct petal_node node;
	json_t *answer, *ring;
	bool is = false;
	size_t i;
	int err;

	if (petal_node_attach(dir, &node) < 0)
		return false;
	err = petal_ring_list(&node, &answer);
	petal_node_detach(&node);
	if (err < 0)
		return false;
	json_array_foreach (json_object_get(answer, "rings"), i, ring) {
		const char *name = "", *memory = "";

		json_unpack(ring, "{s:s, s?s}", "name", &name, "next_memory",
			    &memory);
		is |= strcmp(name, wanted) == 0 &&
		      strcmp(memory, "coming") != 0;
	}
	json_decref(answer);
	return is;
}

int petal_steady_await(const struct petal_trio *trio, const char *ring)
{
	uint64_t end_ns = petal_clock_now_ns() + WAIT_NS;

	for (unsigned i = 0; i < PETAL_TRIO; i++) {
		while (!is_steady(trio->dirs[i], ring)) {
			if (petal_nest_stopped())
				return -EINTR;
			if (petal_nest_check(trio->nest, trio->first + i, 1))
				return -ECHILD;
			if (petal_clock_has_come(end_ns))
				return -ETIMEDOUT;
			poll(NULL, 0, LOOK_MS);
		}
	}
	return 0;
}
