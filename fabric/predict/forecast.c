/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/predict/forecast.h"

#include <math.h>
#include <stdarg.h>
#include <stdlib.h>

#include "fabric/predict/flow.h"
#include "shm/clock.h"

#define STORY_WORK 5000000u
#define SATURATED_WORK 1500000u
#define STEADY_WORK 50000u /* without load; a busy queue settles more slowly */
#define GROWS 0.9      /* a queue that ends a smaller share of its messages */
#define SATURATED 0.95 /* utilisation */

/* The loads of the steady runs, as shares of the highest rate. */
static const double loads[] = { 0.05, 0.2,  0.35, 0.5,  0.6, 0.7,
				0.8,  0.85, 0.9,  0.94, 0.97 };

struct forecast {
	const struct cli_model *model;
	const struct cli_pipeline *pipeline;
	struct cli_flow flow;
	double rate, highest; /* jobs a second */
	json_t *all;
	char verdict[1024];
	bool has_failed; /* for lack of memory */
};

static void add(struct forecast *f, const char *key, json_t *value)
{
	f->has_failed |= json_object_set_new(f->all, key, value) < 0;
}

static void append(struct forecast *f, json_t *list, json_t *value)
{
	f->has_failed |= json_array_append_new(list, value) < 0;
}

static json_t *add_list(struct forecast *f, const char *key)
{
	add(f, key, json_array());
	return json_object_get(f->all, key);
}

__attribute__((format(printf, 2, 3))) static void say(struct forecast *f,
						      const char *format, ...)
{
	size_t used = strlen(f->verdict);
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(f->verdict + used, sizeof(f->verdict) - used, format,
		  arguments);
	va_end(arguments);
}

static void run(struct forecast *f, const struct cli_flow_options *options)
{
	f->has_failed |= cli_flow_run(f->model, options, &f->flow) < 0;
}

static double per_second(const struct forecast *f, uint64_t count)
{
	return (double)count * 1e9 / fmax((double)f->flow.span_ns, 1);
}

static double utilisation(const struct cli_flow_worker *worker)
{
	return fmin(worker->busy.area / fmax(worker->count.area, 1), 1);
}

static double cpu_utilisation(const struct forecast *f, unsigned host)
{
	return cli_flow_mean(&f->flow, &f->flow.cpus[host]) /
	       fmax((double)f->model->hosts[host].cpus, 1);
}

/* null, if there is no sample. */
static json_t *times_of(const struct cli_flow_times *times)
{
	if (times->count == 0)
		return json_null();
	return json_pack("{s:f, s:f, s:f}", "mean",
			 times->sum_ns / (double)times->count / 1e6, "median",
			 cli_flow_percentile_ns(times, 0.5) / 1e6, "p99",
			 cli_flow_percentile_ns(times, 0.99) / 1e6);
}

static json_t *frames_of(struct forecast *f, const float *frames, double unit)
{
	json_t *list = json_array();

	for (unsigned i = 0; i < f->flow.frame_count; i++)
		append(f, list, json_real(frames[i] / unit));
	return list;
}

static json_t *names_of(struct forecast *f, const uint32_t *queues,
			unsigned count)
{
	json_t *list = json_array();

	for (unsigned i = 0; i < count; i++)
		append(f, list,
		       json_string(f->pipeline->queues[queues[i] - 1].name));
	return list;
}

/* A file's name need not be UTF-8. */
static json_t *text_of(const char *text)
{
	json_t *string = json_string(text);
	char plain[PATH_MAX];

	if (string != NULL)
		return string;
	snprintf(plain, sizeof(plain), "%s", text);
	for (char *c = plain; *c != '\0'; c++) {
		if ((unsigned char)*c > 127)
			*c = '?';
	}
	return json_string(plain);
}

/* ---- the highest rate ---- */

/*
 * The share of the jobs that the pipeline could finish for ever. It is below 1 if a queue grows
 * all the time: a slow branch with a small share needs long to hold all jobs of a saturated run.
 */
static double lasting_share(const struct forecast *f, unsigned *ret_growing)
{
	double shares[PETAL_LOG_QUEUES_MAX], passes[PETAL_LOG_QUEUES_MAX];
	unsigned count = f->pipeline->queue_count;
	double least = 1;

	for (unsigned i = 0; i < count; i++) {
		const struct cli_flow_queue *queue = &f->flow.queues[i];

		passes[i] = queue->depth.now < 8 || queue->ended >= queue->put
				    ? 1
				    : (double)queue->ended / (double)queue->put;
		shares[i] = passes[i];
	}
	for (unsigned n = 0; n < count * f->pipeline->worker_count; n++) {
		unsigned i = n % f->pipeline->worker_count;
		const struct petal_pipeline_worker *its =
			&f->pipeline->workers[i];

		for (unsigned j = 0; !f->pipeline->cycles[i] &&
				     j < its->input_count * its->output_count;
		     j++) {
			uint32_t from = its->inputs[j % its->input_count] - 1;
			uint32_t to = its->outputs[j / its->input_count] - 1;

			shares[to] =
				fmin(shares[to], shares[from] * passes[to]);
		}
	}
	for (unsigned i = 0; i < count; i++) {
		if (shares[i] < least && passes[i] < GROWS)
			*ret_growing = i;
		least = fmin(least, shares[i]);
	}
	return least;
}

/* In a saturated run, the jobs gather in front of the bottleneck. */
static unsigned longest_queue(const struct forecast *f)
{
	unsigned longest = 0;
	double most = -1;

	for (unsigned i = 0; i < f->pipeline->queue_count; i++) {
		const struct cli_flow_queue *queue = &f->flow.queues[i];

		if (queue->depth.area > most) {
			most = queue->depth.area;
			longest = i;
		}
	}
	return longest;
}

static void find_bottleneck(struct forecast *f, char *ret_words, size_t size)
{
	const struct cli_flow_worker *workers = f->flow.workers;
	unsigned queue = longest_queue(f), worker = 0, host;
	const char *kind = "worker", *name;
	double most = -1, share = lasting_share(f, &queue);

	for (unsigned i = 0; i < f->pipeline->worker_count; i++) {
		if (cli_model_takes(f->model, i, queue) &&
		    utilisation(&workers[i]) > most) {
			most = utilisation(&workers[i]);
			worker = i;
		}
	}
	name = f->pipeline->workers[worker].name;
	host = f->model->workers[worker].host;
	if (!f->flow.is_cut_short &&
	    cli_flow_mean(&f->flow, &f->flow.full) > 0) {
		kind = "memory";
		snprintf(ret_words, size,
			 "the memory, which a growing cycle fills");
	} else if (workers[worker].cpu_ns > 0 &&
		   cpu_utilisation(f, host) > SATURATED) {
		kind = "host";
		name = f->model->hosts[host].name;
		snprintf(ret_words, size, "the CPU time of host '%s'", name);
	} else if (most < SATURATED && f->model->queues[queue].keys > 0) {
		kind = "keys";
		name = f->pipeline->queues[queue].name;
		snprintf(ret_words, size, "the number of keys in queue '%s'",
			 name);
	} else {
		snprintf(ret_words, size, "worker '%s'", name);
	}
	add(f, "bottleneck",
	    json_pack("{s:s, s:s, s:s}", "kind", kind, "name", name, "queue",
		      f->pipeline->queues[queue].name));
	/* A run that comes to an end by itself stands still. */
	f->highest = f->flow.is_cut_short ? per_second(f, f->flow.ended) * share
					  : 0;
	add(f, "highest_rate", json_real(f->highest));
}

static void add_curve(struct forecast *f, uint64_t seed)
{
	json_t *curve = add_list(f, "curve");

	for (size_t i = 0;
	     f->highest > 0 && i < sizeof(loads) / sizeof(loads[0]); i++) {
		run(f,
		    &(struct cli_flow_options){
			    .kind = CLI_FLOW_STEADY,
			    .seed = seed,
			    .factor = loads[i] * f->highest / f->rate,
			    .work = (uint64_t)(STEADY_WORK / (1 - loads[i])) });
		if (f->flow.ended > 0)
			append(f, curve,
			       json_pack("{s:f, s:o}", "rate",
					 loads[i] * f->highest, "latency_ms",
					 times_of(&f->flow.latencies)));
	}
}

/* ---- the story ---- */

static void add_queues(struct forecast *f)
{
	json_t *list = add_list(f, "queues");

	for (unsigned i = 0; i < f->pipeline->queue_count; i++) {
		const struct cli_flow_queue *queue = &f->flow.queues[i];
		uint32_t follows = f->pipeline->queues[i].follows;

		append(f, list,
		       json_pack("{s:s, s:s?, s:f, s:f, s:f, s:o, s:o}", "name",
				 f->pipeline->queues[i].name, "follows",
				 follows == 0
					 ? NULL
					 : f->pipeline->queues[follows - 1].name,
				 "rate", per_second(f, queue->put), "depth",
				 cli_flow_mean(&f->flow, &queue->depth),
				 "depth_most", queue->depth.most, "wait_ms",
				 times_of(&queue->waits), "depths",
				 frames_of(f, queue->depths, 1)));
	}
}

static void add_workers(struct forecast *f)
{
	json_t *list = add_list(f, "workers");

	for (unsigned i = 0; i < f->pipeline->worker_count; i++) {
		const struct petal_pipeline_worker *its =
			&f->pipeline->workers[i];
		const struct cli_flow_worker *worker = &f->flow.workers[i];

		append(f, list,
		       json_pack(
			       "{s:s, s:s, s:o, s:o, s:f, s:f, s:f, s:f, s:o, s:o}",
			       "name", its->name, "host",
			       f->model->hosts[f->model->workers[i].host].name,
			       "take",
			       names_of(f, its->inputs, its->input_count),
			       "put",
			       names_of(f, its->outputs, its->output_count),
			       "rate", per_second(f, worker->done), "count",
			       cli_flow_mean(&f->flow, &worker->count),
			       "count_most", worker->count.most, "utilisation",
			       utilisation(worker), "counts",
			       frames_of(f, worker->counts, 1), "busy",
			       frames_of(f, worker->busies, 1)));
	}
}

static void add_hosts(struct forecast *f)
{
	json_t *list = add_list(f, "hosts");

	for (unsigned i = 0; i < f->model->host_count; i++) {
		const struct cli_model_host *host = &f->model->hosts[i];

		if (host->cpus > 0)
			append(f, list,
			       json_pack("{s:s, s:i, s:f}", "name", host->name,
					 "cpu_count", (int)host->cpus,
					 "utilisation", cpu_utilisation(f, i)));
	}
}

static void add_faults(struct forecast *f)
{
	json_t *list = add_list(f, "faults");

	for (unsigned i = 0; i < f->model->fault_count; i++) {
		const struct petal_fault *fault = &f->model->faults[i];
		char text[PETAL_FAULT_TEXT_BYTES];
		json_t *stopped = json_array();

		for (unsigned j = 0; j < f->pipeline->worker_count; j++) {
			if (cli_model_is_failover(fault) ||
			    (cli_model_hits(f->model, fault, j) &
			     (CLI_MODEL_CRASHES | CLI_MODEL_SILENT)) != 0)
				append(f, stopped,
				       json_string(
					       f->pipeline->workers[j].name));
		}
		petal_fault_format(fault, text);
		append(f, list,
		       json_pack("{s:o, s:f, s:f, s:o}", "rule", text_of(text),
				 "at_s", (double)fault->at_ns / 1e9, "for_s",
				 fmin((double)fault->for_ns,
				      (double)f->model->for_ns) /
					 1e9,
				 "stops", stopped));
	}
}

static void add_story(struct forecast *f, uint64_t seed)
{
	struct cli_flow_options options = { .seed = seed,
					    .for_ns = f->model->for_ns,
					    .work = STORY_WORK };
	const struct cli_flow *flow = &f->flow;

	run(f, &options);
	if (flow->is_cut_short) {
		/* The same start again, with frames that fit its length. */
		options.for_ns = (uint64_t)fmax((double)flow->span_ns * 0.9,
						CLI_FLOW_FRAMES);
		run(f, &options);
	}
	add(f, "seconds", json_real((double)flow->span_ns / 1e9));
	add(f, "throughput", json_real(per_second(f, flow->ended)));
	add(f, "latency_ms", times_of(&flow->latencies));
	add(f, "unfinished", json_integer((json_int_t)flow->jobs.now));
	add(f, "dead", json_integer((json_int_t)flow->dead));
	add(f, "expired", json_integer((json_int_t)flow->expired));
	add(f, "full_s", json_real(flow->full.area / 1e9));
	add_queues(f);
	add_workers(f);
	add_hosts(f);
	add_faults(f);
	add(f, "arrivals", frames_of(f, flow->begins, 1));
	add(f, "throughputs", frames_of(f, flow->ends, 1));
	add(f, "latencies_ms", frames_of(f, flow->latencies_ns, 1e6));
}

const char *cli_forecast_number(double number,
				char ret_text[CLI_FORECAST_NUMBER_BYTES])
{
	snprintf(ret_text, CLI_FORECAST_NUMBER_BYTES,
		 number >= 100                   ? "%.0f"
		 : number > 0 && number < 0.0001 ? "%.4f"
						 : "%.3g",
		 number);
	return ret_text;
}

/* The largest sum of the rates at any time. */
static double peak_rate(const struct forecast *f)
{
	double peak = 0;

	for (unsigned n = 0; n < f->pipeline->queue_count * CLI_MODEL_STEPS_MAX;
	     n++) {
		uint64_t ns = f->model->queues[n / CLI_MODEL_STEPS_MAX]
				      .steps[n % CLI_MODEL_STEPS_MAX]
				      .from_ns;
		double sum = 0;

		for (unsigned i = 0;
		     ns < f->model->for_ns && i < f->pipeline->queue_count;
		     i++) {
			const struct cli_model_queue *queue =
				&f->model->queues[i];
			unsigned j = 0;

			while (j + 1 < queue->step_count &&
			       queue->steps[j + 1].from_ns <= ns)
				j++;
			sum += queue->steps[j].rate;
		}
		peak = fmax(peak, sum);
	}
	return peak;
}

static void conclude(struct forecast *f, const char *bottleneck)
{
	const struct cli_flow *flow = &f->flow;
	double waiting = 0;
	bool is_hurt, keeps_up;

	for (unsigned i = 0; i < f->pipeline->queue_count; i++)
		waiting += flow->queues[i].depth.now;
	is_hurt = f->model->fault_count > 0 &&
		  waiting > (double)flow->begun / 10;
	keeps_up = f->rate < f->highest && !is_hurt;

	say(f, "The pipeline %s: it gets %s a second on average, ",
	    keeps_up ? "keeps up" : "falls behind",
	    CLI_FORECAST_NUMBER(f->rate));
	say(f, "and can finish %s. The bottleneck is %s.",
	    CLI_FORECAST_NUMBER(f->highest), bottleneck);
	if (keeps_up && peak_rate(f) > f->highest)
		say(f, " A backlog grows during the peak of %s a second.",
		    CLI_FORECAST_NUMBER(peak_rate(f)));
	if (is_hurt)
		say(f, " After the faults, %.0f messages still wait.", waiting);
	if (flow->full.area > 0)
		say(f, " The memory is full for %s s, and producers wait.",
		    CLI_FORECAST_NUMBER(flow->full.area / 1e9));
	if (flow->dead > 0)
		say(f, " Messages given up: %llu.",
		    (unsigned long long)flow->dead);
	if (flow->expired > 0)
		say(f, " Messages expired: %llu.",
		    (unsigned long long)flow->expired);
	if (flow->span_ns < f->model->for_ns)
		say(f,
		    " Only the first %s of %s s are simulated, "
		    "because the rest has too many events.",
		    CLI_FORECAST_NUMBER((double)flow->span_ns / 1e9),
		    CLI_FORECAST_NUMBER((double)f->model->for_ns / 1e9));
	add(f, "keeps_up", json_boolean(keeps_up));
	add(f, "verdict", json_string(f->verdict));
}

json_t *cli_forecast(const struct cli_model *model, uint64_t seed)
{
	struct forecast *f = calloc(1, sizeof(*f));
	char bottleneck[128];
	json_t *all;

	if (f == NULL)
		return NULL;
	f->model = model;
	f->pipeline = &model->plan.pipeline;
	for (unsigned i = 0; i < f->pipeline->queue_count; i++)
		f->rate += cli_model_rate(model, i);
	f->all = all = json_pack("{s:o, s:I, s:f}", "file",
				 text_of(model->plan.called), "seed",
				 (json_int_t)seed, "rate", f->rate);
	run(f, &(struct cli_flow_options){ .kind = CLI_FLOW_SATURATED,
					   .seed = seed,
					   .factor = 1,
					   .work = SATURATED_WORK });
	find_bottleneck(f, bottleneck, sizeof(bottleneck));
	add_curve(f, seed);
	add_story(f, seed);
	conclude(f, bottleneck);
	if (f->has_failed) {
		json_decref(all);
		all = NULL;
	}
	free(f);
	return all;
}
