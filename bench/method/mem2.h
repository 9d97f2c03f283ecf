/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_METHOD_MEM2_H
#define PETAL_BENCH_METHOD_MEM2_H

#include <errno.h>
#include <jansson.h>

#include "fabric/node.h"

/* As petal_ring_create(), but with the least level mem2, so that each level can be measured. */
static inline int petal_mem2_create(struct petal_node *node, const char *name,
				    uint64_t data_bytes,
				    const struct petal_node_queue *queues,
				    unsigned queue_count)
{
	json_t *list = json_array(), *request, *answer = NULL;
	int err;

	for (unsigned i = 0; i < queue_count; i++)
		json_array_append_new(
			list,
			json_pack("{s:s, s:I, s:I, s:I, s:I}", "name",
				  queues[i].name, "slots",
				  (json_int_t)queues[i].slots, "lease_ns",
				  (json_int_t)queues[i].lease_ns, "known_ids",
				  (json_int_t)queues[i].known_ids, "follows",
				  (json_int_t)queues[i].follows));
	request = json_pack("{s:s, s:s, s:I, s:s, s:o}", "op", "ring-create",
			    "name", name, "data_bytes", (json_int_t)data_bytes,
			    "level", "mem2", "queues", list);
	err = request == NULL
		      ? -ENOMEM
		      : petal_node_request(node, request, NULL, 0, &answer);
	json_decref(request);
	json_decref(answer);
	return err;
}

#endif
