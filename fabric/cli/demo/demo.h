/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_DEMO_DEMO_H
#define PETAL_FABRIC_CLI_DEMO_DEMO_H

#include <jansson.h>
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "fabric/cli/demo/census.h"
#include "fabric/cli/pipeline/link.h"

/**
 * DOC: demo - a pipeline that loses processes, and a comparison of its input and output
 *
 *    demo.c           options, the order of things, the end
 *    demo_input.c     where the records come from, and the plain pass over them
 *    demo_dir.c       its directory, and those that a killed demo left
 *    demo_pipeline.c  the pipeline's file, and the three commands that use it
 *    demo_worker.c    the code of the pipeline's workers
 *    demo_job.c       the kills, and the wait for the last result
 *    demo_prices.c    a call through a channel, beside sockets and gRPC; the
 *                     price of each level
 *    demo_report.c    what it all came to
 *
 *    petal demo --+-- petal put ---> queue "stanzas"
 *                 +-- petal run --+-- petald a, b, c
 *                 |               +-- N workers: "stanzas" --> "results"
 *                 +-- petal take <-- queue "results"
 *
 * Every process dies with its parent, so kill -9 of the demo leaves no process.
 * Shared memory is memfd and goes with the last of them. The directory is found
 * and removed by the next demo, for its lock is free.
 */

#define DEMO_RING "demo"
#define DEMO_QUEUE_IN "stanzas"
#define DEMO_QUEUE_OUT "results"
#define DEMO_QUEUE_OWN "probes" /* for the demo's own puts */
#define DEMO_WORKERS_MAX 32u
#define DEMO_TRIPS 11u
#define DEMO_PAUSE_MS 1 /* before a put; longer than a node polls by default */
#define DEMO_ERROR_BYTES 1024u

struct demo_options {
	const char *input; /* NULL: the packages that apt knows */
	const char *dir;   /* NULL: a temporary one, removed at the end */
	const char *provider;
	const char *address; /* IPv4, of this host; NULL: a loopback one */
	enum petal_level level;
	unsigned workers;
	uint64_t kill_seed; /* 0: kills at a third and at a half */
	bool json;
	bool kill;
	bool prices;
};

/* The records, as they lie in a file. */
struct demo_input {
	char path[PATH_MAX];
	char what[160]; /* for people */
	const char *bytes;
	size_t length;
	uint64_t records;
	struct census reference; /* of one plain pass */
};

struct demo_kill {
	const char *what; /* "worker", "petal" or "primary petal" */
	char name[32];    /* of the petal */
	pid_t pid;
	uint64_t at_results; /* how many results there were */
};

struct demo_price {
	char name[32];
	uint64_t p50_ns;
	uint64_t p99_ns;
	char note[160];
	bool measured;
};

/* A call between two processes, without and with a pause before it. */
struct demo_trip {
	const char *wait;    /* as in the rows of bench/ */
	const char *heading; /* of the trips from here on; NULL: as before */
	const char *what;
	struct demo_price busy, paused;
};

struct demo_pipeline;

struct demo {
	struct demo_options options;
	struct demo_input input;
	char dir[PATH_MAX];
	int dir_lock;
	bool made_dir; /* --dir was not there before */
	bool kept;     /* the run succeeded: what --dir holds stays */
	int signal_fd;
	bool interrupted;
	struct demo_pipeline *pipeline;
	struct cli_link link; /* to watch the ring, and for the prices */
	pid_t run_pid;        /* of petal run */
	uint64_t allowed;     /* records that may go to petal put by now */
	bool is_put; /* petal put has confirmed all records, and ended */
	/* What it came to. */
	struct census census; /* of the first result of each record */
	uint64_t duplicated;  /* further results */
	struct demo_kill kills[3];
	unsigned kill_count;
	pid_t workers[DEMO_WORKERS_MAX]; /* at the last count */
	unsigned worker_starts;
	uint64_t failover_ns; /* from the primary's kill to the ring's next opening */
	uint64_t redelivered;
	uint64_t stale;
	uint64_t started_ns;
	uint64_t ended_ns;
	uint64_t catch_up_ns;
	struct demo_trip trips[DEMO_TRIPS];
	bool is_machine_busy; /* as a program of bench/ has found it */
	struct demo_price
		ring; /* a round trip through a bare ring; only for --json */
	/* From the call to the acknowledgement of each level. */
	struct {
		struct demo_price busy, paused;
	} levels[PETAL_LEVEL_COUNT];
	char way[40]; /* to the backups, as in petal status; two ways are joined by "and" */
	char error[DEMO_ERROR_BYTES];
};

/* Puts one sentence into demo->error, unless there is one, and returns -1. */
int demo_fail(struct demo *demo, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Whether somebody pressed Ctrl-C; looks without waiting. */
bool demo_is_interrupted(struct demo *demo);

/* One line of progress, on a terminal only. */
void demo_progress(const struct demo *demo, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Starts a program, whose output @ret_fd reads. Returns 0, or -errno. */
int demo_spawn(const char *const *argv, int *ret_fd, pid_t *ret_pid);

/* Each returns 0, or -1 with demo->error. */
int demo_input_open(struct demo *demo);
void demo_input_close(struct demo *demo);

int demo_dir_open(struct demo *demo);
void demo_dir_close(struct demo *demo);

/* @marked: the number of the marked record: see line.h. */
int demo_pipeline_open(struct demo *demo, uint64_t marked);
/*
 * Passes records and results on, and sleeps a moment unless @fd is readable. Fails after minutes
 * without a new result or another @awaited, which names the event for people.
 */
int demo_pipeline_step(struct demo *demo, int fd, const char *awaited);
int demo_pipeline_finish(struct demo *demo); /* counts the last results */
void demo_pipeline_close(struct demo *demo);

int demo_job_run(struct demo *demo);
int demo_job_ways(struct demo *demo); /* sets demo->way */

int demo_prices_measure(struct demo *demo);

/* Returns the exit code: 0 only if nothing was lost or counted twice. */
int demo_report(struct demo *demo);

#endif
