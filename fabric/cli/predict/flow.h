/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PREDICT_FLOW_H
#define PETAL_FABRIC_CLI_PREDICT_FLOW_H

#include <math.h>

#include "fabric/cli/predict/model.h"

/**
 * DOC: flow - one run of a model in virtual time
 *
 * A job is a message from outside, with all results that come of it. It ends when the last of them
 * is acknowledged, given up or expired, or reaches a queue without workers. Its latency begins when
 * it was due, also if a full ring kept its producer waiting.
 *
 * Each process does what actors/worker/worker.c does:
 *
 *    take --> compute --> wait --> commit the batch --> take
 *      ^                    |
 *      +--------------------+  a failed try, or a batch with room and time left
 *
 * The processes of a host share its CPUs evenly. The numbers of processes come from
 * actors/scaler.h.
 */

#define CLI_FLOW_FRAMES 240u
#define CLI_FLOW_PER_OCTAVE 64u /* buckets of a histogram */

/* A number that changes over time. */
struct cli_flow_level {
	double now, most;
	double area; /* its integral over nanoseconds */
	uint64_t since_ns;
};

struct cli_flow_times {
	uint64_t count;
	double sum_ns;
	uint32_t buckets[64 * CLI_FLOW_PER_OCTAVE];
};

struct cli_flow_queue {
	uint64_t put, ended;
	double held_ns; /* for which tries and their pauses have held a key */
	struct cli_flow_level depth; /* ready, or behind their key */
	struct cli_flow_times waits; /* of each try */
	float depths[CLI_FLOW_FRAMES];
};

enum cli_flow_cause {
	CLI_FLOW_FAILS,
	CLI_FLOW_TIMEOUT,
	CLI_FLOW_CRASH,
	CLI_FLOW_CAUSES
};

struct cli_flow_worker {
	uint64_t done, takes[PETAL_LOG_QUEUES_MAX];
	uint64_t dead[CLI_FLOW_CAUSES]; /* messages given up, by the end of the last try */
	double cpu_ns;
	struct cli_flow_level busy, count; /* processes */
	float busies[CLI_FLOW_FRAMES], counts[CLI_FLOW_FRAMES];
};

/* Each array of frames has the means of equal parts of the time. */
struct cli_flow {
	uint64_t span_ns; /* the time that the figures cover */
	uint64_t frame_ns;
	unsigned frame_count;
	bool is_cut_short;      /* by the limit of work */
	uint64_t begun, ended;  /* jobs */
	uint64_t dead, expired; /* messages */
	/* Jobs that ended with such a message. Each job counts once. */
	uint64_t dead_jobs, expired_jobs;
	/* From the start: the messages that ended in a queue, and their results in each queue. */
	uint64_t causes[PETAL_LOG_QUEUES_MAX];
	uint64_t results[PETAL_LOG_QUEUES_MAX][PETAL_LOG_QUEUES_MAX];
	struct cli_flow_level jobs, full; /* full: 1 while producers wait */
	struct cli_flow_times latencies;
	float begins[CLI_FLOW_FRAMES], ends[CLI_FLOW_FRAMES]; /* a second */
	float latencies_ns[CLI_FLOW_FRAMES];
	struct cli_flow_queue queues[PETAL_LOG_QUEUES_MAX];
	struct cli_flow_worker workers[CLI_PLAN_WORKERS_MAX];
	struct cli_flow_level cpus[CLI_MODEL_HOSTS_MAX]; /* in use */
};

struct cli_flow_options {
	enum {
		/* The rates, counts and faults of the file, for for_ns. */
		CLI_FLOW_STORY,
		/*
		 * The other kinds have the largest counts, no faults and no expiry. Their figures
		 * leave out the first third of the work.
		 */
		CLI_FLOW_STEADY,    /* at the mean rates times the factor */
		CLI_FLOW_SATURATED, /* each job that ends begins another */
	} kind;
	uint64_t seed;
	uint64_t for_ns;
	double factor;
	uint64_t work; /* the most events and messages */
};

/**
 * cli_flow_run() - simulate a model
 *
 * Return: 0, or -ENOMEM.
 */
int cli_flow_run(const struct cli_model *model,
		 const struct cli_flow_options *options,
		 struct cli_flow *ret_flow);

/** cli_flow_mean() - the mean of a level over the run */
static inline double cli_flow_mean(const struct cli_flow *flow,
				   const struct cli_flow_level *level)
{
	return flow->span_ns == 0 ? 0 : level->area / (double)flow->span_ns;
}

/** cli_flow_utilisation() - the share of the time for which a worker's processes are busy */
static inline double cli_flow_utilisation(const struct cli_flow_worker *worker)
{
	return fmin(worker->busy.area / fmax(worker->count.area, 1), 1);
}

/** cli_flow_cpu_utilisation() - the share of the time for which a host's CPUs are busy */
static inline double cli_flow_cpu_utilisation(const struct cli_model *model,
					      const struct cli_flow *flow,
					      unsigned host)
{
	return cli_flow_mean(flow, &flow->cpus[host]) /
	       fmax((double)model->hosts[host].cpus, 1);
}

/** cli_flow_percentile_ns() - a percentile, to 1 %; @share is 0 to 1; 0 without samples */
double cli_flow_percentile_ns(const struct cli_flow_times *times, double share);

#endif
