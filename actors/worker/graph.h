/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_WORKER_GRAPH_H
#define PETAL_ACTORS_WORKER_GRAPH_H

#include "actors/pipeline.h"

/**
 * DOC: graph - a pipeline of any size, whose queues and workers lie in the caller's arrays
 *
 * Each function does the same as its namesake in actors/pipeline.h, whose struct has small arrays.
 */

#define PETAL_GRAPH_QUEUES_MAX 24u

struct petal_graph {
	uint64_t within_ns;
	const struct petal_pipeline_queue *queues;
	unsigned queue_count; /* up to PETAL_GRAPH_QUEUES_MAX */
	const struct petal_pipeline_worker *workers;
	unsigned worker_count;
	/* For each worker, whether it may close a cycle. NULL: none may. */
	const bool *cycles;
	/* For each worker, whether it serves durable actors instead of queues. NULL: none does. */
	const bool *serves;
};

uint32_t petal_graph_queue(const struct petal_graph *pipeline,
			   const char *name);

uint32_t petal_graph_dead(const struct petal_graph *pipeline);

bool petal_graph_stays(const struct petal_graph *pipeline, uint32_t queue);

int petal_graph_check(const struct petal_graph *pipeline,
		      char ret_error[PETAL_PIPELINE_ERROR_BYTES]);

uint32_t petal_graph_route(const struct petal_graph *pipeline,
			   const struct petal_pipeline_worker *route,
			   const void *bytes, uint32_t length, uint64_t key);

uint32_t petal_graph_again(const struct petal_graph *pipeline, uint32_t queue);

void petal_graph_draw(const struct petal_graph *pipeline,
		      const struct petal_queue_counts *counts, FILE *file);

#endif
