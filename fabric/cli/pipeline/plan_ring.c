/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses the ring of a pipeline, and gives the pipeline's queues their numbers in this ring.
 *
 * The number of a queue in a ring never changes. But a pipeline's file may list the queues in
 * another order. And if queues were added to a ring, they come after the queue "dead", which is the
 * last one in a new ring. So cli_plan_arrange() replaces the numbers in the plan by those of the
 * ring, before any program uses them.
 */
#include "fabric/cli/pipeline/plan.h"

#include <errno.h>
#include <jansson.h>
#include <string.h>

#include "fabric/ring/attach.h"

/* Numbers of queues, by those that they had in the plan; 0: the ring has it not. */
struct moves {
	uint32_t to[PETAL_LOG_QUEUES_MAX + 2];
};

/* The other queues are those of the last ring, which may have lost them since. */
static bool is_named(const struct cli_pipeline *pipeline, uint32_t queue)
{
	return queue != 0 && queue <= pipeline->queue_count &&
	       pipeline->queues[queue - 1].slots > 0;
}

static void move_all(const struct moves *moves, uint32_t *queues,
		     unsigned count)
{
	for (unsigned i = 0; i < count; i++)
		queues[i] = moves->to[queues[i]];
}

/* A place for each of the ring's queues; what the file says nothing of has no slots. */
static void place_queues(const struct cli_plan *plan,
			 const struct petal_queue_geometry *queues,
			 unsigned count, struct cli_plan *to,
			 struct moves *moves)
{
	const struct cli_pipeline *from = &plan->pipeline;

	for (unsigned i = 0; i < count; i++) {
		uint32_t old =
			petal_graph_queue(CLI_GRAPH(from), queues[i].name);
		struct petal_pipeline_queue *queue = &to->pipeline.queues[i];

		moves->to[old] = i + 1;
		to->alarms[i] = (struct cli_plan_alarm){ 0 };
		to->levels[i] = PETAL_LEVEL_COUNT;
		to->keys[i][0] = '\0';
		to->keeps[i][0] = '\0';
		to->signers[i][0] = '\0';
		*queue = (struct petal_pipeline_queue){
			.lease_ns = queues[i].lease_ns,
			.follows = queues[i].follows,
		};
		strcpy(queue->name, queues[i].name);
		if (!is_named(from, old))
			continue;
		*queue = from->queues[old - 1];
		to->alarms[i] = plan->alarms[old - 1];
		to->levels[i] = plan->levels[old - 1];
		strcpy(to->keys[i], plan->keys[old - 1]);
		strcpy(to->keeps[i], plan->keeps[old - 1]);
		strcpy(to->signers[i], plan->signers[old - 1]);
	}
	to->pipeline.queue_count = count;
	moves->to[0] = 0;
}

static bool follow_the_same(const struct cli_plan *plan,
			    const struct petal_queue_geometry *queues)
{
	for (unsigned i = 0; i < plan->pipeline.queue_count; i++) {
		if (plan->pipeline.queues[i].follows != queues[i].follows)
			return false;
	}
	return true;
}

const char *cli_plan_arrange(struct cli_plan *plan,
			     const struct petal_queue_geometry *queues,
			     unsigned count)
{
	static struct cli_plan to;
	const struct cli_pipeline *from = &plan->pipeline;
	uint32_t dead = petal_graph_dead(CLI_GRAPH(from));
	struct moves moves = { { 0 } };

	/* Behind all others it has no place of its own. */
	if (count > 0 &&
	    strcmp(queues[count - 1].name, PETAL_PIPELINE_DEAD) == 0)
		moves.to[dead] = count--;
	if (count > PETAL_LOG_QUEUES_MAX)
		return PETAL_PIPELINE_DEAD;
	memcpy(&to, plan, offsetof(struct cli_plan, workers));
	place_queues(plan, queues, count, &to, &moves);
	for (uint32_t i = 1; i <= from->queue_count; i++) {
		if (moves.to[i] == 0 && is_named(from, i))
			return from->queues[i - 1].name;
	}
	if (moves.to[dead] == 0)
		return PETAL_PIPELINE_DEAD;
	for (unsigned i = 0; i < count; i++) {
		if (to.pipeline.queues[i].slots > 0)
			move_all(&moves, &to.pipeline.queues[i].follows, 1);
	}
	if (!follow_the_same(&to, queues))
		return PETAL_PIPELINE_DEAD;
	for (unsigned i = 0; i < to.pipeline.worker_count; i++) {
		struct petal_pipeline_worker *worker = &to.pipeline.workers[i];

		move_all(&moves, worker->inputs, worker->input_count);
		move_all(&moves, worker->outputs, worker->output_count);
	}
	memcpy(plan, &to, offsetof(struct cli_plan, workers));
	return NULL;
}

void cli_plan_dirs(const struct cli_plan *plan,
		   const char *ret_dirs[CLI_PLAN_NODES_MAX])
{
	for (unsigned i = 0; i < plan->dir_count; i++)
		ret_dirs[i] = plan->dirs[i];
}

int cli_plan_attach(const struct cli_plan *plan, struct petal_node *ret_node)
{
	const char *dirs[CLI_PLAN_NODES_MAX];

	cli_plan_dirs(plan, dirs);
	return petal_node_attach_any(dirs, plan->dir_count, ret_node);
}

/* Which ring. */

static bool has_ring(const json_t *status, const char *name)
{
	const json_t *ring;
	size_t i;

	json_array_foreach (json_object_get(status, "rings"), i, ring) {
		const char *its =
			json_string_value(json_object_get(ring, "name"));

		if (its != NULL && strcmp(its, name) == 0)
			return true;
	}
	return false;
}

void cli_plan_try_old(struct cli_plan *plan)
{
	strcpy(plan->new_ring, plan->ring);
	strcpy(plan->ring, plan->old_ring);
	plan->old_ring[0] = '\0';
}

int cli_plan_choose(struct cli_plan *plan)
{
	struct petal_node node;
	json_t *status = NULL;
	bool is_complete;

	if (plan->old_ring[0] == '\0' || cli_plan_is_remote(plan))
		return 1;
	if (cli_plan_attach(plan, &node) < 0)
		return -EAGAIN;
	is_complete = petal_node_status(&node, &status) == 0;
	petal_node_detach(&node);
	/* A node that has just begun may know the old one, and not yet the new one. */
	is_complete &= !json_is_false(json_object_get(status, "complete"));
	if (is_complete && has_ring(status, plan->ring))
		plan->old_ring[0] = '\0';
	else if (is_complete && has_ring(status, plan->old_ring))
		cli_plan_try_old(plan);
	json_decref(status);
	if (!is_complete)
		return -EAGAIN;
	return plan->old_ring[0] == '\0';
}
