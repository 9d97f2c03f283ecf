/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/method/steady.h"

#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "bench/method/row.h"
#include "fabric/node.h"
#include "shm/clock.h"

#define LOOK_MS 10
#define WAIT_NS PETAL_S(60)

/* Returns NULL if the node does not run yet. */
static json_t *rings_at(const char *dir)
{
	struct petal_node node;
	json_t *answer;
	int err;

	if (petal_node_attach(dir, &node) < 0)
		return NULL;
	err = petal_ring_list(&node, &answer);
	petal_node_detach(&node);
	return err < 0 ? NULL : answer;
}

static int pause_until(const struct petal_trio *trio, uint64_t end_ns)
{
	if (petal_nest_stopped())
		return -EINTR;
	if (petal_nest_check(trio->nest, trio->first, trio->count))
		return -ECHILD;
	if (petal_clock_has_come(end_ns))
		return -ETIMEDOUT;
	poll(NULL, 0, LOOK_MS);
	return 0;
}

/* Returns the number of backups that a primary reaches, or -EPROTO. */
static int count_backups(json_t *ring, const char *wanted)
{
	const char *role = "";
	json_t *member;
	int count = 0;
	size_t i;

	json_unpack(ring, "{s:s}", "role", &role);
	json_array_foreach (json_object_get(ring, "members"), i, member) {
		/* Before 0.6.0, a petald has only the network, and names no way. */
		const char *state = "", *way = "network";

		json_unpack(member, "{s:s, s?s}", "state", &state, "way", &way);
		if (strcmp(role, "primary") != 0 || strcmp(state, "in") != 0)
			continue;
		if (strcmp(way, wanted) != 0) {
			fprintf(stderr,
				"%s: a ring replicates by %s, expected %s\n",
				program_invocation_short_name, way, wanted);
			return -EPROTO;
		}
		count++;
	}
	return count;
}

static int count_all_backups(const struct petal_trio *trio)
{
	int sum = 0;

	for (unsigned n = 0; n < trio->count && sum >= 0; n++) {
		json_t *answer = rings_at(trio->dirs[n]), *ring;
		size_t i;

		json_array_foreach (json_object_get(answer, "rings"), i, ring) {
			int count =
				sum < 0 ? sum
					: count_backups(ring,
							petal_trio_way(trio));

			sum = count < 0 ? count : sum + count;
		}
		json_decref(answer);
	}
	return sum;
}

int petal_steady_check_way(const struct petal_trio *trio)
{
	uint64_t end_ns = petal_clock_now_ns() + WAIT_NS;
	int count = 0, err = 0;

	while (err == 0 && (count = count_all_backups(trio)) == 0)
		err = pause_until(trio, end_ns);
	if (count > 0)
		petal_row_set_way(petal_trio_way(trio));
	return count < 0 ? count : err;
}

/* A node may not know the ring yet. */
static bool is_steady(const char *dir, const char *wanted)
{
	json_t *answer = rings_at(dir), *ring;
	bool is = false;
	size_t i;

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
	int err = 0;

	for (unsigned i = 0; i < PETAL_TRIO; i++)
		while (err == 0 && !is_steady(trio->dirs[i], ring))
			err = pause_until(trio, end_ns);
	return err < 0 ? err : petal_steady_check_way(trio);
}
