/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/predict/limit.h"

#include <math.h>

#include "shm/clock.h"

#define QUEUES PETAL_LOG_QUEUES_MAX
#define SATURATED 0.95 /* utilisation */
#define TIE 1.01       /* the run cannot tell closer rates apart */
#define TURNS 2000u    /* of a cycle */
#define EVEN_WORK 50000u
#define EVEN_RUNS 8u
#define TINY 1e-30

static double key_utilisation(const struct cli_model *model,
			      const struct cli_flow *flow, unsigned queue)
{
	double most_ns =
		(double)model->queues[queue].keys * (double)flow->span_ns;

	return most_ns == 0 ? 0 : flow->queues[queue].held_ns / most_ns;
}

/* Turns the rates from outside into the time for which the run would serve a second of them. */
static void find_paces(const struct cli_model *model,
		       const struct cli_flow *flow, const double *rates,
		       double ret_paces[QUEUES])
{
	const struct cli_pipeline *pipeline = &model->plan.pipeline;
	double visits[QUEUES] = { 0 };
	bool has_grown = true;

	for (unsigned turn = 0; has_grown && turn < TURNS; turn++) {
		has_grown = false;
		for (unsigned to = 0; to < pipeline->queue_count; to++) {
			uint32_t follows = pipeline->queues[to].follows;
			double sum = rates[to] +
				     (follows == 0 ? 0 : rates[follows - 1]);

			for (unsigned i = 0; i < pipeline->queue_count; i++)
				sum += visits[i] *
				       (double)flow->results[i][to] /
				       fmax((double)flow->causes[i], 1);
			sum = fmin(sum, 1 / TINY);
			has_grown |= sum > visits[to] * (1 + 1e-9);
			visits[to] = sum;
		}
	}
	for (unsigned i = 0; i < pipeline->queue_count; i++)
		ret_paces[i] = visits[i] * (double)flow->span_ns / 1e9 /
			       fmax((double)flow->queues[i].ended, 1);
}

/* The mean of a worker's paces, weighted by its takes. */
static double pace_of(const struct cli_model *model,
		      const struct cli_flow *flow, unsigned worker,
		      const double *paces)
{
	const struct petal_pipeline_worker *its =
		&model->plan.pipeline.workers[worker];
	double sum = 0, all = 0;

	for (unsigned i = 0; i < its->input_count; i++) {
		uint32_t at = its->inputs[i] - 1;
		double takes = (double)flow->workers[worker].takes[at] + TINY;

		sum += takes * paces[at];
		all += takes;
	}
	return sum / all;
}

/* For each queue, the utilisation of its busiest resource at these rates. It may exceed 1. */
static void find_loads(const struct cli_model *model,
		       const struct cli_flow *flow, const double *rates,
		       double ret_loads[QUEUES])
{
	const struct cli_pipeline *pipeline = &model->plan.pipeline;
	double paces[QUEUES], cpus[CLI_MODEL_HOSTS_MAX] = { 0 };

	find_paces(model, flow, rates, paces);
	for (unsigned i = 0; i < pipeline->worker_count; i++) {
		unsigned host = model->workers[i].host;

		if (model->hosts[host].cpus > 0)
			cpus[host] += pace_of(model, flow, i, paces) *
				      flow->workers[i].cpu_ns /
				      fmax((double)flow->span_ns, 1) /
				      (double)model->hosts[host].cpus;
	}
	for (unsigned at = 0; at < pipeline->queue_count; at++) {
		double all = 0, room = TINY;

		/* The capacities of a queue's workers add up. */
		for (unsigned i = 0; i < pipeline->worker_count; i++) {
			const struct cli_flow_worker *worker =
				&flow->workers[i];
			double takes = (double)worker->takes[at] + 1e-6, load;

			if (!cli_model_takes(model, i, at))
				continue;
			load = cli_flow_utilisation(worker) *
			       pace_of(model, flow, i, paces);
			if (worker->cpu_ns > 0)
				load = fmax(load, cpus[model->workers[i].host]);
			all += takes;
			room += takes / fmax(load, TINY);
		}
		ret_loads[at] =
			fmax(all / room,
			     key_utilisation(model, flow, at) * paces[at]);
	}
}

static struct cli_limit_load load_of(const struct cli_model *model,
				     const struct cli_flow *flow,
				     const double *rates)
{
	double loads[QUEUES], sum = 0, most = TINY;

	find_loads(model, flow, rates, loads);
	for (unsigned i = 0; i < model->plan.pipeline.queue_count; i++) {
		sum += rates[i];
		most = fmax(most, loads[i]);
	}
	return (struct cli_limit_load){ sum, sum / most };
}

/* A change after the end of the run is not simulated, so the mean stands in for it. */
static struct cli_limit_load load_at(const struct cli_model *model,
				     const struct cli_flow *flow, uint64_t ns)
{
	double rates[QUEUES] = { 0 };

	for (unsigned i = 0; i < model->plan.pipeline.queue_count; i++) {
		const struct cli_model_queue *queue = &model->queues[i];

		for (unsigned j = 0;
		     j < queue->step_count && queue->steps[j].from_ns <= ns;
		     j++)
			rates[i] = queue->steps[j].from_ns < model->for_ns
					   ? queue->steps[j].rate
					   : cli_model_rate(model, i);
	}
	return load_of(model, flow, rates);
}

static void find_peak(const struct cli_model *model,
		      const struct cli_flow *flow, struct cli_limit *limit)
{
	limit->peak = limit->mean;
	for (unsigned i = 0; i < model->plan.pipeline.queue_count; i++) {
		const struct cli_model_queue *queue = &model->queues[i];

		for (unsigned j = 0; j < queue->step_count &&
				     queue->steps[j].from_ns < model->for_ns;
		     j++) {
			struct cli_limit_load load =
				load_at(model, flow, queue->steps[j].from_ns);

			if (load.rate * limit->peak.highest >
			    limit->peak.rate * load.highest)
				limit->peak = load;
		}
	}
}

/* Return: the share of the law's rate that the memory allows. */
static double find_bottleneck(const struct cli_model *model,
			      const struct cli_flow *flow, const double *rates,
			      struct cli_limit *limit)
{
	const struct cli_pipeline *pipeline = &model->plan.pipeline;
	double loads[QUEUES], deepest = -1, busy = -1, cpu = 0, keys;

	find_loads(model, flow, rates, loads);
	/* A worker with small batches is also always busy, but it has no backlog. */
	for (unsigned i = 0; i < pipeline->queue_count; i++) {
		if (loads[i] * TIE * limit->mean.highest >= limit->mean.rate &&
		    flow->queues[i].depth.area > deepest) {
			deepest = flow->queues[i].depth.area;
			limit->queue = i;
		}
	}
	for (unsigned i = 0; i < pipeline->worker_count; i++) {
		if (cli_model_takes(model, i, limit->queue) &&
		    cli_flow_utilisation(&flow->workers[i]) > busy) {
			busy = cli_flow_utilisation(&flow->workers[i]);
			limit->worker = i;
		}
	}
	if (flow->workers[limit->worker].cpu_ns > 0)
		cpu = cli_flow_cpu_utilisation(
			model, flow, model->workers[limit->worker].host);
	keys = key_utilisation(model, flow, limit->queue);
	limit->kind = cpu > fmin(busy, SATURATED) ? CLI_LIMIT_HOST
		      : keys > busy * TIE         ? CLI_LIMIT_KEYS
						  : CLI_LIMIT_WORKER;
	busy = fmax(busy, fmax(cpu, keys));
	if (flow->full.area > 0 && (busy < SATURATED || !flow->is_cut_short))
		limit->kind = CLI_LIMIT_MEMORY;
	/* A run that comes to an end by itself stands still. */
	return !flow->is_cut_short               ? 0
	       : limit->kind == CLI_LIMIT_MEMORY ? busy
						 : 1;
}

/*
 * With a backlog, processes get in each other's way at the CPUs. Even arrivals can keep them apart,
 * as long as no message waits. This searches for the highest such rate, as a factor of the known
 * one. That rate does not count if a fault or a higher peak makes a backlog.
 */
static int try_even_arrivals(const struct cli_model *model, uint64_t seed,
			     struct cli_flow *flow,
			     const struct cli_limit *limit, double *factor)
{
	unsigned count = model->plan.pipeline.queue_count;
	unsigned host = model->workers[limit->worker].host;
	double high;

	if (*factor != 1 || model->fault_count > 0 ||
	    model->hosts[host].cpus == 0 ||
	    flow->workers[limit->worker].cpu_ns == 0)
		return 0;
	for (unsigned i = 0; i < count; i++) {
		if (model->queues[i].step_count > 0 &&
		    !model->queues[i].is_even)
			return 0;
	}
	high = 1 / fmax(cli_flow_cpu_utilisation(model, flow, host), 0.25);
	for (unsigned n = 0; n < EVEN_RUNS; n++) {
		double middle = (*factor + high) / 2, waiting = 0;
		const struct cli_flow_options options = {
			.kind = CLI_FLOW_STEADY,
			.seed = seed,
			.factor =
				middle * limit->mean.highest / limit->mean.rate,
			.work = EVEN_WORK
		};
		int err = cli_flow_run(model, &options, flow);

		if (err < 0)
			return err;
		for (unsigned i = 0; i < count; i++)
			waiting += cli_flow_mean(flow, &flow->queues[i].depth);
		if (waiting < 1 && flow->full.area == 0 && flow->ended > 0)
			*factor = middle;
		else
			high = middle;
	}
	if (limit->peak.rate > limit->peak.highest * *factor)
		*factor = 1;
	return 0;
}

int cli_limit_find(const struct cli_model *model, uint64_t seed, uint64_t work,
		   struct cli_flow *flow, struct cli_limit *ret_limit)
{
	const struct cli_flow_options options = { .kind = CLI_FLOW_SATURATED,
						  .seed = seed,
						  .factor = 1,
						  .work = work };
	double rates[QUEUES] = { 0 }, factor;
	int err = cli_flow_run(model, &options, flow);

	*ret_limit = (struct cli_limit){ 0 };
	if (err < 0)
		return err;
	for (unsigned i = 0; i < model->plan.pipeline.queue_count; i++)
		rates[i] = cli_model_rate(model, i);
	ret_limit->mean = load_of(model, flow, rates);
	ret_limit->last = load_at(model, flow, PETAL_CLOCK_NEVER);
	find_peak(model, flow, ret_limit);
	factor = find_bottleneck(model, flow, rates, ret_limit);
	/* The run has measured nothing, or a cycle grows without end. */
	if (flow->span_ns == 0 || ret_limit->mean.highest < 1e-20)
		factor = 0;
	err = try_even_arrivals(model, seed, flow, ret_limit, &factor);
	ret_limit->mean.highest *= factor;
	ret_limit->peak.highest *= factor;
	ret_limit->last.highest *= factor;
	return err;
}
