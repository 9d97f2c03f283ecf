/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_DEMO_DEMO_H
#define PETAL_FABRIC_CLI_DEMO_DEMO_H

#include <jansson.h>
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "actors/port.h"
#include "actors/supervisor.h"
#include "fabric/client.h"
#include "fabric/cli/demo/census.h"
#include "fabric/cli/local/petals.h"

/**
 * DOC: demo - the main job, with every real part in place
 *
 *    demo.c           options, the order of things, the end
 *    demo_input.c     where the records come from, and the plain pass over them
 *    demo_dir.c       its directory, and those that a killed demo left
 *    demo_petals.c    three petald (petals.h), and the ring
 *    demo_job.c       source, workers, clerk: start, watch, kill, end
 *    demo_roles.c     what these processes do
 *    demo_prices.c    a call through a channel, beside sockets and gRPC; the
 *                     price of each level
 *    demo_report.c    what it all came to
 *
 *    petal demo --+-- petald a, b, c
 *                 +-- source ---> queue "stanzas" --> worker x N
 *                 +-- supervisor --+-- worker x N --> queue "results" --> clerk
 *                 +-- clerk
 *
 * Every process is a child of demo or of its supervisor, and dies with it
 * (PR_SET_PDEATHSIG): kill -9 of the demo leaves no process. Shared memory is
 * memfd and goes with the last of them. The directory is found and removed by
 * the next demo, for its lock is free.
 */

#define DEMO_PETALS CLI_PETALS
#define DEMO_RING "demo"
#define DEMO_QUEUE_IN "stanzas"
#define DEMO_QUEUE_OUT "results"
#define DEMO_STOP_FILE \
	"stop" /* the worker that removes this file stops itself */
#define DEMO_WORKERS_MAX 32u
#define DEMO_TRIPS 11u
#define DEMO_PAUSE_MS 1 /* before a put; longer than a node polls by default */
#define DEMO_ERROR_BYTES 512u
#define DEMO_CREDIT_CHUNK 256u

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
	const char *name; /* of the petal */
	pid_t pid;
	uint64_t at_results; /* how many results there were */
};

struct demo_counts {
	uint64_t enqueued, done, redelivered, stale;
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

struct demo {
	struct demo_options options;
	struct demo_input input;
	char dir[PATH_MAX];
	int dir_lock;
	bool made_dir; /* --dir was not there before */
	bool kept;     /* the run succeeded: what --dir holds stays */
	int signal_fd;
	bool interrupted;
	char self[PATH_MAX]; /* this program */
	struct cli_petals petals;
	struct petal_client *client; /* to watch the job, and for the prices */
	/* The job. */
	struct petal_supervisor *job_supervisor;
	uint32_t source, clerk, keeper;
	int credit_fd; /* how many records the source may still send */
	int keeper_fd; /* what the supervisor process says of its workers */
	pid_t workers[2 * DEMO_WORKERS_MAX];
	unsigned worker_count;
	char stop_path[PATH_MAX]; /* empty until a worker is asked to stop */
	unsigned worker_restarts;
	bool source_done;
	bool source_failed;
	uint64_t granted;
	char census_path[PATH_MAX];
	/* What it came to. */
	json_t *census;
	struct demo_kill kills[3];
	unsigned kill_count;
	bool worker_killed;
	bool awaits_node; /* the first kill of a node waits until the ring has all members */
	bool petal_killed;
	bool petal_missed; /* and the others have noticed */
	unsigned victim;   /* the index of that node */
	bool primary_killed;
	uint64_t failover_ns; /* from that kill to the ring's next opening */
	/* The counts of the two queues: in all, and in the epochs before this one. */
	struct demo_counts counts[2], before[2];
	uint64_t epoch;
	bool has_failed_over; /* so the counts lack what was done after the last look */
	bool is_idle;         /* both queues were empty at the last look */
	uint64_t redelivered;
	uint64_t stale;
	uint64_t result_records;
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

/* Sleeps until an fd is readable, Ctrl-C, or the time is over. */
void demo_pause(struct demo *demo, int fd, uint64_t timeout_ns);

/* One line of progress, on a terminal only. */
void demo_progress(const struct demo *demo, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Each returns 0, or -1 with demo->error. */
int demo_input_open(struct demo *demo);
void demo_input_close(struct demo *demo);

int demo_dir_open(struct demo *demo);
void demo_dir_close(struct demo *demo);

int demo_petals_open(struct demo *demo);
int demo_petals_poll(struct demo *demo); /* one that ends is started again */
/* A killed node stays down until demo_petals_whole() has seen that the ring lacks it. */
bool demo_petals_is_kill_unseen(const struct demo *demo);
int demo_petals_whole(struct demo *demo, bool *ret_whole);
int demo_petals_ways(struct demo *demo); /* sets demo->way */
int demo_petals_primary(struct demo *demo, struct cli_petal **ret_petal);
/* Sets the counts. Waits for a primary. */
int demo_petals_look(struct demo *demo);
void demo_petals_close(struct demo *demo);

int demo_job_run(struct demo *demo);
void demo_job_close(struct demo *demo);

int demo_prices_measure(struct demo *demo);

/* Returns the exit code: 0 only if nothing was lost or counted twice. */
int demo_report(struct demo *demo);

#endif
