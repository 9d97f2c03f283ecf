/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/pipeline.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdckdint.h>
#include <string.h>

#include "actors/keys.h"
#include "actors/route.h"
#include "actors/worker/graph.h"
#include "shm/clock.h"

/* A path through the pipeline, as far as the search has come. */
struct way {
	const struct petal_graph *pipeline;
	char *error;
	unsigned workers[PETAL_GRAPH_QUEUES_MAX];
	/* from which each of them takes */
	uint32_t queues[PETAL_GRAPH_QUEUES_MAX];
	unsigned length;
	uint64_t takes_ns;
	/* By the number of a queue: whether all paths from it are good, and their longest time. */
	bool is_known[PETAL_GRAPH_QUEUES_MAX + 1];
	uint64_t rest_ns[PETAL_GRAPH_QUEUES_MAX + 1];
};

static int fail(char *error, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

static int fail(char *error, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	vsnprintf(error, PETAL_PIPELINE_ERROR_BYTES, format, args);
	va_end(args);
	return -EINVAL;
}

static const char *name_of(const struct petal_graph *pipeline, uint32_t queue)
{
	return pipeline->queues[queue - 1].name;
}

uint32_t petal_graph_dead(const struct petal_graph *pipeline)
{
	uint32_t queue = 1;

	while (queue <= pipeline->queue_count &&
	       strcmp(name_of(pipeline, queue), PETAL_PIPELINE_DEAD) != 0)
		queue++;
	return queue;
}

uint32_t petal_graph_queue(const struct petal_graph *pipeline, const char *name)
{
	for (unsigned i = 0; i < pipeline->queue_count; i++) {
		if (strcmp(pipeline->queues[i].name, name) == 0)
			return i + 1;
	}
	return strcmp(name, PETAL_PIPELINE_DEAD) == 0
		       ? petal_graph_dead(pipeline)
		       : 0;
}

static int check_lease(const struct petal_graph *pipeline,
		       const struct petal_pipeline_worker *worker,
		       uint32_t queue, char *error)
{
	const struct petal_pipeline_queue *input;

	if (queue == 0 || queue > pipeline->queue_count)
		return fail(error, "worker '%s' takes from no queue",
			    worker->name);
	input = &pipeline->queues[queue - 1];
	if (worker->timeout_ns < input->lease_ns)
		return 0;
	return fail(
		error,
		"worker '%s' may take %" PRIu64 " ms for a message, but "
		"queue '%s' gives it to another worker after %" PRIu64
		" ms: expected a longer lease (lease_ms), or a shorter timeout_ms",
		worker->name, worker->timeout_ns / PETAL_MS(1), input->name,
		input->lease_ns / PETAL_MS(1));
}

static bool is_among(const uint32_t *queues, unsigned count, uint32_t queue)
{
	for (unsigned i = 0; i < count; i++) {
		if (queues[i] == queue)
			return true;
	}
	return false;
}

/*
 * Checks the shares of the queues from which a worker takes, or into which it
 * puts. The queues exist.
 */
static int check_shares(const struct petal_graph *pipeline, const char *worker,
			const uint32_t *queues, const uint32_t *shares,
			unsigned count, char *error)
{
	for (unsigned i = 0; i < count; i++) {
		if (is_among(queues, i, queues[i]))
			return fail(error,
				    "worker '%s' has two shares for queue '%s'",
				    worker, name_of(pipeline, queues[i]));
		if (shares[i] > PETAL_ROUTE_SHARE_MAX)
			return fail(error,
				    "worker '%s' has a share of %" PRIu32
				    ", expected %u at most",
				    worker, shares[i], PETAL_ROUTE_SHARE_MAX);
	}
	return 0;
}

static int check_inputs(const struct petal_graph *pipeline,
			const struct petal_pipeline_worker *worker, char *error)
{
	unsigned with_share = 0;
	int err = 0;

	for (unsigned i = 0; err == 0 && i < worker->input_count; i++) {
		with_share += worker->input_shares[i] != 0;
		err = check_lease(pipeline, worker, worker->inputs[i], error);
	}
	if (err < 0 || with_share == 0)
		return err;
	if (with_share < worker->input_count)
		return fail(error,
			    "worker '%s' takes from a queue without a share, "
			    "expected a share of 1 or more for each queue, or "
			    "no shares",
			    worker->name);
	return check_shares(pipeline, worker->name, worker->inputs,
			    worker->input_shares, worker->input_count, error);
}

static int check_route(const struct petal_graph *pipeline,
		       const struct petal_pipeline_worker *route, char *error)
{
	for (unsigned i = 0; i < route->output_count; i++) {
		if (route->shares[i] > 0)
			return check_shares(pipeline, route->name,
					    route->outputs, route->shares,
					    route->output_count, error);
	}
	return fail(error, "worker '%s' has no share for any queue",
		    route->name);
}

static int check_worker(const struct petal_graph *pipeline,
			const struct petal_pipeline_worker *worker, char *error)
{
	int err = 0;

	if (worker->input_count == 0 &&
	    (pipeline->serves == NULL ||
	     !pipeline->serves[worker - pipeline->workers]))
		return fail(error, "worker '%s' takes from no queue",
			    worker->name);
	for (unsigned i = 0; i < worker->output_count; i++) {
		if (worker->outputs[i] == 0 ||
		    worker->outputs[i] > pipeline->queue_count)
			return fail(error, "worker '%s' puts into no queue",
				    worker->name);
	}
	if (worker->most == 0 || worker->least > worker->most)
		return fail(
			error,
			"worker '%s': count is '%u to %u', expected a range "
			"such as '2 to 4'",
			worker->name, worker->least, worker->most);
	if (worker->tries == 0 || worker->timeout_ns == 0)
		return fail(error,
			    "worker '%s' has no tries, or no timeout, "
			    "expected at least 1 of each",
			    worker->name);
	if (worker->done_least > 0 && worker->timeout_ns >= worker->silence_ns)
		return fail(error,
			    "worker '%s' may take %" PRIu64 " ms for a "
			    "message, but has to finish %u in %" PRIu64 " ms: "
			    "expected a shorter timeout, or a longer silence",
			    worker->name, worker->timeout_ns / PETAL_MS(1),
			    worker->done_least,
			    worker->silence_ns / PETAL_MS(1));
	if (worker->is_route)
		err = check_route(pipeline, worker, error);
	return err < 0 ? err : check_inputs(pipeline, worker, error);
}

static int check_queue(const struct petal_graph *pipeline, uint32_t queue,
		       char *error)
{
	const char *name = name_of(pipeline, queue);
	uint32_t follows = pipeline->queues[queue - 1].follows;

	if (petal_graph_queue(pipeline, name) != queue)
		return fail(error, "two queues are named '%s'", name);
	if (strcmp(name, PETAL_PIPELINE_DEAD) == 0 &&
	    pipeline->queues[queue - 1].slots > 0)
		return fail(error,
			    "the name '%s' is taken by the queue for messages "
			    "that were given up, expected another name",
			    name);
	if (follows > pipeline->queue_count)
		return fail(error,
			    "queue '%s' follows a queue that does not exist",
			    name);
	if (follows != 0 && pipeline->queues[follows - 1].follows != 0)
		return fail(error,
			    "queue '%s' follows '%s', which follows another "
			    "queue: expected it to follow that one",
			    name, name_of(pipeline, follows));
	return 0;
}

/* Describes a path: "a > split > b > count > c". */
static void describe(const struct way *way, uint32_t end, char *text,
		     size_t size)
{
	const struct petal_graph *pipeline = way->pipeline;
	size_t used = 0;

	text[0] = '\0';
	for (unsigned i = 0; i < way->length && used < size; i++) {
		const struct petal_pipeline_worker *worker =
			&pipeline->workers[way->workers[i]];

		used += (size_t)snprintf(text + used, size - used, "%s > %s > ",
					 name_of(pipeline, way->queues[i]),
					 worker->name);
	}
	if (used < size)
		snprintf(text + used, size - used, "%s",
			 name_of(pipeline, end));
}

static bool has_been_at(const struct way *way, uint32_t queue)
{
	for (unsigned i = 0; i < way->length; i++) {
		if (way->queues[i] == queue)
			return true;
	}
	return false;
}

static bool takes_from(const struct petal_pipeline_worker *worker,
		       uint32_t queue)
{
	return is_among(worker->inputs, worker->input_count, queue);
}

/*
 * Whether a worker gets messages of a queue, perhaps through another one that
 * follows it.
 */
static bool has_messages_of(const struct petal_graph *pipeline,
			    const struct petal_pipeline_worker *worker,
			    uint32_t queue)
{
	for (unsigned i = 0; i < worker->input_count; i++) {
		uint32_t input = worker->inputs[i];

		if (input == queue ||
		    pipeline->queues[input - 1].follows == queue)
			return true;
	}
	return false;
}

bool petal_graph_stays(const struct petal_graph *pipeline, uint32_t queue)
{
	for (unsigned i = 0; i < pipeline->worker_count; i++) {
		if (!pipeline->workers[i].leaves &&
		    takes_from(&pipeline->workers[i], queue))
			return true;
	}
	return false;
}

static uint64_t longest_ns(const struct petal_pipeline_worker *worker)
{
	uint64_t one_ns =
		petal_clock_after_ns(worker->timeout_ns, worker->retry_ns);
	uint64_t all_ns;

	/* A route does no work. */
	if (worker->is_route)
		return 0;
	return ckd_mul(&all_ns, one_ns, worker->tries) ? UINT64_MAX : all_ns;
}

static bool may_cycle(const struct petal_graph *pipeline, unsigned worker)
{
	return pipeline->cycles != NULL && pipeline->cycles[worker];
}

static bool is_too_long(const struct petal_graph *pipeline, uint64_t takes_ns)
{
	return pipeline->within_ns != 0 && takes_ns > pipeline->within_ns;
}

/*
 * Searches the paths from a queue on. A path ends at a worker that may close a cycle. There may be
 * millions of paths, so the search enters a queue again only to describe one that takes too long.
 */
static int follow(struct way *way, uint32_t queue)
{
	const struct petal_graph *pipeline = way->pipeline;
	char text[PETAL_PIPELINE_ERROR_BYTES / 2];
	uint64_t before_ns = way->takes_ns;
	int err = 0;

	if (way->is_known[queue] &&
	    !is_too_long(pipeline,
			 petal_clock_after_ns(before_ns, way->rest_ns[queue])))
		return 0;
	describe(way, queue, text, sizeof(text));
	if (has_been_at(way, queue))
		return fail(
			way->error,
			"%s is a cycle, which would fill the ring%s", text,
			pipeline->cycles == NULL
				? ""
				: ": expected 'cycle = yes' in the worker that leads back");
	if (is_too_long(pipeline, before_ns))
		return fail(way->error,
			    "%s may take %" PRIu64 " ms with all tries, "
			    "expected at most %" PRIu64 " ms",
			    text, before_ns / PETAL_MS(1),
			    pipeline->within_ns / PETAL_MS(1));
	for (unsigned i = 0; err == 0 && i < pipeline->worker_count; i++) {
		const struct petal_pipeline_worker *worker =
			&pipeline->workers[i];

		if (may_cycle(pipeline, i) ||
		    !has_messages_of(pipeline, worker, queue))
			continue;
		way->queues[way->length] = queue;
		way->workers[way->length++] = i;
		way->takes_ns =
			petal_clock_after_ns(before_ns, longest_ns(worker));
		for (unsigned o = 0; err == 0 && o < worker->output_count;
		     o++) {
			uint32_t next = worker->outputs[o];
			uint64_t rest_ns;

			err = follow(way, next);
			rest_ns = petal_clock_after_ns(way->rest_ns[next],
						       longest_ns(worker));
			if (rest_ns > way->rest_ns[queue])
				way->rest_ns[queue] = rest_ns;
		}
		way->length--;
		way->takes_ns = before_ns;
	}
	way->is_known[queue] = true;
	return err;
}

static bool is_named_before(const struct petal_graph *pipeline, unsigned i)
{
	for (unsigned j = 0; j < i; j++) {
		if (strcmp(pipeline->workers[i].name,
			   pipeline->workers[j].name) == 0)
			return true;
	}
	return false;
}

int petal_graph_check(const struct petal_graph *pipeline,
		      char ret_error[PETAL_PIPELINE_ERROR_BYTES])
{
	struct way way = { .pipeline = pipeline, .error = ret_error };
	int err = 0;

	if (pipeline->queue_count == 0 && pipeline->serves == NULL)
		return fail(ret_error, "expected at least one queue");
	for (uint32_t queue = 1; err == 0 && queue <= pipeline->queue_count;
	     queue++)
		err = check_queue(pipeline, queue, ret_error);
	for (unsigned i = 0; err == 0 && i < pipeline->worker_count; i++) {
		if (pipeline->workers[i].name[0] == '\0')
			continue;
		if (is_named_before(pipeline, i))
			err = fail(ret_error, "two workers are named '%s'",
				   pipeline->workers[i].name);
		else if (may_cycle(pipeline, i) && pipeline->within_ns != 0)
			err = fail(
				ret_error,
				"worker '%s' has 'cycle', so a message may take any "
				"time: expected no within_ms",
				pipeline->workers[i].name);
		else
			err = check_worker(pipeline, &pipeline->workers[i],
					   ret_error);
	}
	for (uint32_t queue = 1; err == 0 && queue <= pipeline->queue_count;
	     queue++)
		err = follow(&way, queue);
	return err;
}

/* ---- routes ---- */

static bool is_accepted(const struct petal_graph *pipeline, uint32_t queue,
			const void *bytes, uint32_t length)
{
	bool stays = petal_graph_stays(pipeline, queue);

	for (unsigned i = 0; i < pipeline->worker_count; i++) {
		const struct petal_pipeline_worker *worker =
			&pipeline->workers[i];

		if (worker->leaves && stays)
			continue;
		if (worker->accepts[0] != '\0' && takes_from(worker, queue) &&
		    !petal_route_accepts(worker->accepts, bytes, length))
			return false;
	}
	return true;
}

uint32_t petal_graph_route(const struct petal_graph *pipeline,
			   const struct petal_pipeline_worker *route,
			   const void *bytes, uint32_t length, uint64_t key)
{
	struct petal_route_way ways[PETAL_PIPELINE_OUTPUTS_MAX];
	const char *word;
	uint32_t word_length =
		petal_route_word(bytes, length, route->by, &word);
	unsigned count = 0;

	for (unsigned i = 0; i < route->output_count; i++) {
		if (is_accepted(pipeline, route->outputs[i], bytes, length))
			ways[count++] =
				(struct petal_route_way){ route->outputs[i],
							  route->shares[i] };
	}
	if (word_length > 0)
		key = petal_keys_hash(word, word_length);
	else if (key == 0)
		key = petal_keys_hash(bytes, length);
	return petal_route_queue(ways, count, key);
}

uint32_t petal_graph_again(const struct petal_graph *pipeline, uint32_t queue)
{
	for (unsigned i = 0; i < pipeline->worker_count; i++) {
		const struct petal_pipeline_worker *worker =
			&pipeline->workers[i];

		if (worker->is_route &&
		    is_among(worker->outputs, worker->output_count, queue))
			return worker->inputs[0];
	}
	return queue;
}

/* ---- drawing ---- */

static void draw_queue(const char *name,
		       const struct petal_queue_counts *counts, bool dead,
		       FILE *file)
{
	fprintf(file,
		"  \"queue %s\" [shape=box, style=filled, fillcolor=%s, "
		"label=\"%s",
		name,
		counts == NULL || counts->enqueued == counts->done
			? "white"
			: (dead ? "\"#f4b6b6\"" : "\"#cfe3f7\""),
		name);
	if (counts != NULL)
		fprintf(file,
			"\\n%" PRIu64 " ready, %" PRIu64 " leased, %" PRIu64
			" delayed, %" PRIu64 " behind\\n%" PRIu64 " done",
			counts->ready, counts->leased, counts->delayed,
			counts->behind, counts->done);
	if (counts != NULL && counts->reclaimed + counts->expired > 0)
		fprintf(file,
			"\\nredelivered: %" PRIu64 " after a death, "
			"%" PRIu64 " too late",
			counts->reclaimed, counts->expired);
	fputs("\"];\n", file);
}

static void draw_worker(const struct petal_pipeline_worker *worker, FILE *file)
{
	fprintf(file, "  \"worker %s\" [shape=%s, label=\"%s\\nx %u",
		worker->name, worker->is_route ? "diamond" : "ellipse",
		worker->name, worker->least);
	if (worker->most != worker->least)
		fprintf(file, " to %u", worker->most);
	if (worker->accepts[0] != '\0')
		fprintf(file, "\\naccepts %s", worker->accepts);
	fputs("\"];\n", file);
}

static void draw_outputs(const struct petal_graph *pipeline,
			 const struct petal_pipeline_worker *worker, FILE *file)
{
	uint32_t sum = 0;

	for (unsigned i = 0; i < worker->output_count; i++)
		sum += worker->shares[i];
	for (unsigned i = 0; i < worker->output_count; i++) {
		fprintf(file, "  \"worker %s\" -> \"queue %s\"", worker->name,
			name_of(pipeline, worker->outputs[i]));
		if (worker->is_route)
			fprintf(file, " [label=\"%.3g %%\"%s]",
				100.0 * worker->shares[i] / sum,
				worker->shares[i] == 0 ? ", style=dashed" : "");
		fputs(";\n", file);
	}
}

void petal_graph_draw(const struct petal_graph *pipeline,
		      const struct petal_queue_counts *counts, FILE *file)
{
	fputs("digraph pipeline {\n  rankdir=LR;\n"
	      "  node [fontname=\"sans-serif\", fontsize=11];\n",
	      file);
	for (unsigned i = 0; i < pipeline->queue_count; i++) {
		if (i + 1 != petal_graph_dead(pipeline))
			draw_queue(pipeline->queues[i].name,
				   counts == NULL ? NULL : &counts[i], false,
				   file);
	}
	if (counts != NULL)
		draw_queue(PETAL_PIPELINE_DEAD,
			   &counts[petal_graph_dead(pipeline) - 1], true, file);
	for (unsigned i = 0; i < pipeline->queue_count; i++) {
		if (pipeline->queues[i].follows != 0)
			fprintf(file,
				"  \"queue %s\" -> \"queue %s\" "
				"[style=dotted];\n",
				name_of(pipeline, pipeline->queues[i].follows),
				pipeline->queues[i].name);
	}
	for (unsigned i = 0; i < pipeline->worker_count; i++) {
		const struct petal_pipeline_worker *worker =
			&pipeline->workers[i];

		draw_worker(worker, file);
		for (unsigned q = 0; q < worker->input_count; q++)
			fprintf(file, "  \"queue %s\" -> \"worker %s\";\n",
				name_of(pipeline, worker->inputs[q]),
				worker->name);
		draw_outputs(pipeline, worker, file);
	}
	fputs("}\n", file);
}

/* ---- struct petal_pipeline ---- */

#define GRAPH_OF(pipeline)                                    \
	(&(const struct petal_graph){                         \
		(pipeline)->within_ns, (pipeline)->queues,    \
		(pipeline)->queue_count, (pipeline)->workers, \
		(pipeline)->worker_count, NULL, NULL })

uint32_t petal_pipeline_queue(const struct petal_pipeline *pipeline,
			      const char *name)
{
	return petal_graph_queue(GRAPH_OF(pipeline), name);
}

bool petal_pipeline_stays(const struct petal_pipeline *pipeline, uint32_t queue)
{
	return petal_graph_stays(GRAPH_OF(pipeline), queue);
}

int petal_pipeline_check(const struct petal_pipeline *pipeline,
			 char ret_error[PETAL_PIPELINE_ERROR_BYTES])
{
	return petal_graph_check(GRAPH_OF(pipeline), ret_error);
}

uint32_t petal_pipeline_route(const struct petal_pipeline *pipeline,
			      const struct petal_pipeline_worker *route,
			      const void *bytes, uint32_t length, uint64_t key)
{
	return petal_graph_route(GRAPH_OF(pipeline), route, bytes, length, key);
}

uint32_t petal_pipeline_again(const struct petal_pipeline *pipeline,
			      uint32_t queue)
{
	return petal_graph_again(GRAPH_OF(pipeline), queue);
}

void petal_pipeline_draw(const struct petal_pipeline *pipeline,
			 const struct petal_queue_counts *counts, FILE *file)
{
	petal_graph_draw(GRAPH_OF(pipeline), counts, file);
}
