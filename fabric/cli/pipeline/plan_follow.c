/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A pipeline's file that changes while the pipeline runs: what can change under a worker
 * that goes on.
 */
#include "fabric/cli/pipeline/plan.h"

#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "shm/clock.h"

#define REST_NS PETAL_MS(20) /* a file that rests so long is not half written */

/* The queues of a file that has changed get the numbers that they have while it runs. */
static bool has_same_queues(const struct cli_plan *plan, struct cli_plan *fresh)
{
	const struct cli_pipeline *pipeline = &plan->pipeline;
	struct petal_queue_geometry queues[PETAL_LOG_QUEUES_MAX + 1];
	unsigned count = pipeline->queue_count;

	for (unsigned i = 0; i < count; i++) {
		strcpy(queues[i].name, pipeline->queues[i].name);
		queues[i].lease_ns = pipeline->queues[i].lease_ns;
		queues[i].follows = pipeline->queues[i].follows;
	}
	/* Else it has a place among them. */
	if (petal_graph_dead(CLI_GRAPH(pipeline)) > count)
		strcpy(queues[count++].name, PETAL_PIPELINE_DEAD);
	if (cli_plan_arrange(fresh, queues, count) != NULL)
		return false;
	for (unsigned i = 0; i < pipeline->queue_count; i++) {
		if ((pipeline->queues[i].slots == 0) !=
			    (fresh->pipeline.queues[i].slots == 0) ||
		    strcmp(plan->keys[i], fresh->keys[i]) != 0 ||
		    strcmp(plan->signers[i], fresh->signers[i]) != 0)
			return false;
	}
	return true;
}

/*
 * Where a worker of this name is; behind all others when there is none. A free place has
 * no name.
 */
static unsigned place_of(const struct cli_pipeline *pipeline, const char *name)
{
	unsigned i = 0;

	while (i < pipeline->worker_count &&
	       strcmp(pipeline->workers[i].name, name) != 0)
		i++;
	return i;
}

static void take_over(struct petal_pipeline_worker *worker,
		      const struct petal_pipeline_worker *fresh)
{
	worker->leaves = false;
	memcpy(worker->accepts, fresh->accepts, sizeof(worker->accepts));
	if (!worker->is_route || !fresh->is_route)
		return;
	memcpy(worker->outputs, fresh->outputs, sizeof(worker->outputs));
	memcpy(worker->shares, fresh->shares, sizeof(worker->shares));
	worker->output_count = fresh->output_count;
	worker->by = fresh->by;
}

static int merge(struct cli_plan *plan, const struct cli_plan *fresh)
{
	struct cli_pipeline *pipeline = &plan->pipeline;

	memcpy(plan->alarms, fresh->alarms, sizeof(plan->alarms));
	memcpy(plan->keeps, fresh->keeps, sizeof(plan->keeps));
	for (unsigned i = 0; i < pipeline->worker_count; i++) {
		struct petal_pipeline_worker *worker = &pipeline->workers[i];
		unsigned at = place_of(&fresh->pipeline, worker->name);

		if (at == fresh->pipeline.worker_count)
			worker->leaves = true;
		else
			take_over(worker, &fresh->pipeline.workers[at]);
	}
	for (unsigned i = 0; i < fresh->pipeline.worker_count; i++) {
		const struct petal_pipeline_worker *worker =
			&fresh->pipeline.workers[i];
		unsigned at = place_of(pipeline, worker->name);

		if (at < pipeline->worker_count)
			continue;
		at = place_of(pipeline, "");
		if (at == CLI_PLAN_WORKERS_MAX)
			return -ENOSPC;
		pipeline->worker_count += at == pipeline->worker_count;
		pipeline->workers[at] = *worker;
		pipeline->cycles[at] = fresh->pipeline.cycles[i];
		pipeline->serves[at] = fresh->pipeline.serves[i];
		plan->workers[at] = fresh->workers[i];
	}
	return 0;
}

/* Names of queues are not compared: where they lead is, by number. */
static bool is_as_started(const struct cli_plan *plan, unsigned at,
			  const struct cli_plan *fresh, unsigned i)
{
	const size_t skip = offsetof(struct cli_plan_worker, command);

	return plan->pipeline.cycles[at] == fresh->pipeline.cycles[i] &&
	       memcmp(&plan->pipeline.workers[at], &fresh->pipeline.workers[i],
		      sizeof(plan->pipeline.workers[at])) == 0 &&
	       memcmp((const char *)&plan->workers[at] + skip,
		      (const char *)&fresh->workers[i] + skip,
		      sizeof(plan->workers[at]) - skip) == 0;
}

/* Whoever edits a command expects it to be run. */
static void say_what_waits(const struct cli_plan *plan,
			   const struct cli_plan *fresh)
{
	for (unsigned i = 0; i < fresh->pipeline.worker_count; i++) {
		const char *name = fresh->pipeline.workers[i].name;
		unsigned at = place_of(&plan->pipeline, name);

		if (!is_as_started(plan, at, fresh, i))
			fprintf(stderr,
				"petal run: worker '%s' keeps the settings "
				"with which it was started: restart petal "
				"run, or give the new version another name\n",
				name);
	}
}

void cli_plan_free(struct cli_plan *plan, unsigned worker)
{
	plan->pipeline.workers[worker] =
		(struct petal_pipeline_worker){ .leaves = true };
	plan->pipeline.cycles[worker] = false;
	plan->pipeline.serves[worker] = false;
	/* What was refused for its sake may be followed now. */
	plan->file = (struct stat){ 0 };
}

/* A link may lead to another that is as old. */
static bool is_same(const struct stat *a, const struct stat *b)
{
	return a->st_ino == b->st_ino &&
	       memcmp(&a->st_ctim, &b->st_ctim, sizeof(a->st_ctim)) == 0;
}

static bool has_changed(const struct cli_plan *plan)
{
	const struct timespec rest = petal_clock_timespec(REST_NS);
	struct stat before, after;

	if (stat(plan->path, &before) < 0 || is_same(&before, &plan->file))
		return false;
	nanosleep(&rest, NULL);
	return stat(plan->path, &after) == 0 && is_same(&before, &after);
}

int cli_plan_follow(struct cli_plan *plan,
		    char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	static struct cli_plan fresh, merged;
	int err;

	if (plan->is_program || !has_changed(plan))
		return 0;
	err = cli_plan_load_at(plan->path, plan->url, &fresh, ret_error);
	plan->file = fresh.file;
	if (err < 0)
		return err;
	memcpy(&merged, plan, cli_plan_bytes(plan));
	if (!has_same_queues(&merged, &fresh) || merge(&merged, &fresh) < 0) {
		snprintf(ret_error, PETAL_SETTINGS_ERROR_BYTES,
			 "%s: while the pipeline runs, its queues cannot "
			 "change, and only some workers can be added",
			 plan->called);
		return -EINVAL;
	}
	/* Together with what was there before, and is still at work. */
	err = cli_plan_check(&merged, ret_error);
	if (err < 0)
		return err;
	say_what_waits(&merged, &fresh);
	if (memcmp(&merged, plan, cli_plan_bytes(plan)) == 0)
		return 0;
	memcpy(plan, &merged, cli_plan_bytes(&merged));
	return 1;
}
