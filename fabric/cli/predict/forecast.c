/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/predict/forecast.h"

#include <math.h>
#include <stdarg.h>
#include <stdlib.h>

#include "fabric/cli/predict/limit.h"
#include "shm/clock.h"

#define STORY_WORK 5000000u
#define SATURATED_WORK 1500000u
#define STEADY_WORK 50000u /* without load; a busy queue settles more slowly */
#define LOST_MOST 0.05     /* of the jobs; from here on, a loss is a failure */

/* The loads of the steady runs, as shares of the highest rate. */
static const double loads[] = { 0.05, 0.2,  0.35, 0.5,  0.6, 0.7,
				0.8,  0.85, 0.9,  0.94, 0.97 };

struct forecast {
	const struct cli_model *model;
	const struct cli_pipeline *pipeline;
	struct cli_flow flow;
	struct cli_limit limit;
	/* The share of the jobs that are given up, and the main reason. */
	struct {
		double share;
		unsigned worker, cause;
		bool has_others;
	} dead;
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

static double share_of(const struct forecast *f, uint64_t jobs)
{
	return (double)jobs / fmax((double)f->flow.ended, 1);
}

/* Keeps the figures of the last run, if it has given up a larger share than those before. */
static void note_dead(struct forecast *f)
{
	uint64_t most = 0;

	if (share_of(f, f->flow.dead_jobs) <= f->dead.share)
		return;
	f->dead.share = share_of(f, f->flow.dead_jobs);
	for (unsigned i = 0; i < f->pipeline->worker_count; i++) {
		for (unsigned j = 0; j < CLI_FLOW_CAUSES; j++) {
			if (f->flow.workers[i].dead[j] <= most)
				continue;
			most = f->flow.workers[i].dead[j];
			f->dead.worker = i;
			f->dead.cause = j;
		}
	}
	f->dead.has_others = most < f->flow.dead;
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

static void add_limit(struct forecast *f, uint64_t seed, char *ret_words,
		      size_t size)
{
	const struct cli_limit *limit = &f->limit;
	const char *kind = "worker", *name, *queue;

	f->has_failed |= cli_limit_find(f->model, seed, SATURATED_WORK,
					&f->flow, &f->limit) < 0;
	name = f->pipeline->workers[limit->worker].name;
	queue = f->pipeline->queues[limit->queue].name;
	if (limit->kind == CLI_LIMIT_MEMORY) {
		kind = "memory";
		snprintf(ret_words, size, "the memory, which %s",
			 limit->mean.highest == 0 ? "a growing cycle fills"
						  : "holds too few messages");
	} else if (limit->kind == CLI_LIMIT_HOST) {
		kind = "host";
		name = f->model->hosts[f->model->workers[limit->worker].host]
			       .name;
		snprintf(ret_words, size, "the CPU time of host '%s'", name);
	} else if (limit->kind == CLI_LIMIT_KEYS) {
		kind = "keys";
		name = queue;
		snprintf(ret_words, size, "the number of keys in queue '%s'",
			 name);
	} else {
		snprintf(ret_words, size, "worker '%s'", name);
	}
	add(f, "rate", json_real(limit->mean.rate));
	add(f, "bottleneck",
	    json_pack("{s:s, s:s, s:s}", "kind", kind, "name", name, "queue",
		      queue));
	add(f, "highest_rate", json_real(limit->mean.highest));
}

static void add_curve(struct forecast *f, uint64_t seed)
{
	json_t *curve = add_list(f, "curve");
	double rate = f->limit.mean.rate, highest = f->limit.mean.highest;

	for (size_t i = 0; highest > 0 && i < sizeof(loads) / sizeof(loads[0]);
	     i++) {
		run(f,
		    &(struct cli_flow_options){
			    .kind = CLI_FLOW_STEADY,
			    .seed = seed,
			    .factor = loads[i] * highest / rate,
			    .work = (uint64_t)(STEADY_WORK / (1 - loads[i])) });
		/* The story may end before the last try of any message. */
		if (i == 0)
			note_dead(f);
		if (f->flow.ended > 0)
			append(f, curve,
			       json_pack("{s:f, s:o}", "rate",
					 loads[i] * highest, "latency_ms",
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
			       cli_flow_utilisation(worker), "counts",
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
					 "utilisation",
					 cli_flow_cpu_utilisation(
						 f->model, &f->flow, i)));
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
	note_dead(f);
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

static void say_why_dead(struct forecast *f)
{
	const struct petal_pipeline_worker *its =
		&f->pipeline->workers[f->dead.worker];

	say(f, ", %sbecause worker '%s' ",
	    f->dead.has_others ? "above all " : "", its->name);
	if (f->dead.cause == CLI_FLOW_TIMEOUT)
		say(f, "exceeds %s timeout_ms of %.0f.",
		    cli_model_has_key(f->model, its->name, "timeout_ms")
			    ? "its"
			    : "the default",
		    (double)its->timeout_ns / 1e6);
	else if (f->dead.cause == CLI_FLOW_FAILS)
		say(f, "fails in each try (tries = %u).", its->tries);
	else
		say(f, "stops, and tries each message at most once.");
}

/* Each sentence begins with a blank. */
static void say_losses(struct forecast *f)
{
	if (f->dead.share > 0) {
		say(f, " The pipeline gives up %s %% of the messages",
		    CLI_FORECAST_NUMBER(100 * f->dead.share));
		say_why_dead(f);
	}
	if (f->flow.expired_jobs > 0)
		say(f,
		    " The pipeline drops %s %% of the messages, "
		    "because they wait longer than expire_ms.",
		    CLI_FORECAST_NUMBER(100 *
					share_of(f, f->flow.expired_jobs)));
}

static void conclude(struct forecast *f, const char *bottleneck)
{
	const struct cli_limit *limit = &f->limit;
	const struct cli_flow *flow = &f->flow;
	double lost = fmin(f->dead.share + share_of(f, flow->expired_jobs), 1);
	double waiting = 0;
	bool is_slow = limit->mean.rate >= limit->mean.highest;
	bool ends_slow = limit->last.rate > limit->last.highest;
	bool is_lossy = lost >= LOST_MOST, is_hurt, is_behind;

	for (unsigned i = 0; i < f->pipeline->queue_count; i++)
		waiting += flow->queues[i].depth.now;
	is_hurt = f->model->fault_count > 0 &&
		  waiting > (double)flow->begun / 10;
	is_behind = is_slow || ends_slow || is_hurt;

	if (is_lossy)
		say_losses(f);
	say(f, " %s gets ",
	    is_behind  ? "The pipeline falls behind: it"
	    : is_lossy ? "It"
		       : "The pipeline keeps up: it");
	if (ends_slow && !is_slow)
		say(f, "%s a second after the last change of a rate",
		    CLI_FORECAST_NUMBER(limit->last.rate));
	else
		say(f, "%s a second on average",
		    CLI_FORECAST_NUMBER(limit->mean.rate));
	say(f, ", and can finish %s%s. The bottleneck is %s.",
	    f->dead.share >= LOST_MOST ? "or give up " : "",
	    CLI_FORECAST_NUMBER(ends_slow && !is_slow ? limit->last.highest
						      : limit->mean.highest),
	    bottleneck);
	if (!is_lossy)
		say_losses(f);
	if (!is_behind && limit->peak.rate > limit->peak.highest)
		say(f, " A backlog grows during the peak of %s a second.",
		    CLI_FORECAST_NUMBER(limit->peak.rate));
	if (is_hurt)
		say(f, " After the faults, %.0f messages still wait.", waiting);
	if (flow->full.area > 0)
		say(f, " The memory is full for %s s, and producers wait.",
		    CLI_FORECAST_NUMBER(flow->full.area / 1e9));
	if (flow->span_ns < f->model->for_ns)
		say(f,
		    " Only the first %s of %s s are simulated, "
		    "because the rest has too many events.",
		    CLI_FORECAST_NUMBER((double)flow->span_ns / 1e9),
		    CLI_FORECAST_NUMBER((double)f->model->for_ns / 1e9));
	add(f, "keeps_up", json_boolean(!is_behind && !is_lossy));
	add(f, "lost_share", json_real(lost));
	add(f, "verdict", json_string(f->verdict + 1));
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
	f->all = all = json_pack("{s:o, s:I}", "file",
				 text_of(model->plan.called), "seed",
				 (json_int_t)seed);
	add_limit(f, seed, bottleneck, sizeof(bottleneck));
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
