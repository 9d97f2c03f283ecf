/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PREDICT_MODEL_H
#define PETAL_FABRIC_CLI_PREDICT_MODEL_H

#include "fabric/cli/pipeline/plan.h"
#include "topology/faults.h"

/**
 * DOC: model - a pipeline with its rates, service times, hosts and faults
 *
 *    FILE --> model.h --> flow.h (one run) --> forecast.h (all runs, as JSON) --> table, page
 *
 * The parser of plan.h reads the file, and shows each line to the model. petal-pipeline(5)
 * describes the keys.
 */

#define CLI_MODEL_STEPS_MAX 16u
#define CLI_MODEL_HOSTS_MAX 64u
#define CLI_MODEL_FAULTS_MAX 32u
#define CLI_MODEL_LINES_MAX 8192u
#define CLI_MODEL_PRIMARY "primary" /* the name of the ring's node in a rule */

struct cli_model_time {
	enum {
		CLI_MODEL_UNSET,
		CLI_MODEL_UNIFORM,     /* from a to b */
		CLI_MODEL_EXPONENTIAL, /* with the mean a */
		CLI_MODEL_LOGNORMAL,   /* with the median a and the p99 b */
	} shape;
	double a_ns, b_ns;
};

struct cli_model_queue {
	struct {
		uint64_t from_ns;
		double rate; /* messages a second */
	} steps[CLI_MODEL_STEPS_MAX];
	unsigned step_count; /* 0: only workers put into the queue */
	bool is_even;        /* false: Poisson arrivals */
	uint64_t keys;       /* 0: the messages have none */
	uint64_t bytes;
};

struct cli_model_worker {
	struct cli_model_time wait, cpu;
	double results[PETAL_PIPELINE_OUTPUTS_MAX]; /* mean for a message */
	unsigned result_count;
	double fails; /* share of the tries */
	char host_name[PETAL_QUEUE_NAME_BYTES];
	unsigned host;
};

struct cli_model_host {
	char name[PETAL_QUEUE_NAME_BYTES];
	uint64_t cpus;     /* 0: one for each process */
	uint64_t delay_ns; /* to the primary, one way */
};

/* Queues and workers have the places that they have in the plan. */
struct cli_model {
	struct cli_plan_reader reader;
	struct cli_model_queue queues[PETAL_LOG_QUEUES_MAX];
	struct cli_model_worker workers[CLI_PLAN_WORKERS_MAX];
	struct cli_model_host hosts[CLI_MODEL_HOSTS_MAX];
	unsigned host_count;
	struct petal_fault faults[CLI_MODEL_FAULTS_MAX];
	unsigned fault_count;
	uint64_t for_ns;
	uint64_t commit_ns; /* 0: it depends on the level */
	/* The keys of the file, to find the line of an error that concerns several of them. */
	struct cli_model_line {
		char section[64], key[16];
		unsigned number;
	} lines[CLI_MODEL_LINES_MAX];
	unsigned line_count;
	struct cli_plan plan;
};

/**
 * cli_model_load() - read a file, and check it
 *
 * Return: 0; or -errno, with one sentence in @ret_error.
 */
int cli_model_load(const char *path, struct cli_model *ret_model,
		   char ret_error[PETAL_SETTINGS_ERROR_BYTES]);

/** cli_model_rate() - the mean number of messages a second that arrive at a queue from outside */
double cli_model_rate(const struct cli_model *model, unsigned queue);

/** cli_model_takes() - whether a worker takes from a queue */
bool cli_model_takes(const struct cli_model *model, unsigned worker,
		     unsigned queue);

/** cli_model_has_key() - whether the file gives a key to the worker with this name */
bool cli_model_has_key(const struct cli_model *model, const char *worker,
		       const char *key);

/* The ways in which a rule concerns a worker. */
enum {
	CLI_MODEL_CRASHES = 1,
	CLI_MODEL_SILENT = 2, /* its host has crashed or is cut off */
	CLI_MODEL_SENDS_LATE = 4,
	CLI_MODEL_HEARS_LATE = 8,
};

/** cli_model_hits() - the ways in which a rule concerns a worker; 0: none */
unsigned cli_model_hits(const struct cli_model *model,
			const struct petal_fault *fault, unsigned worker);

static inline bool cli_model_is_failover(const struct petal_fault *fault)
{
	return fault->kind == PETAL_FAULT_CRASH &&
	       strcmp(fault->to, CLI_MODEL_PRIMARY "@*") == 0;
}

#endif
