/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_PLAN_H
#define PETAL_FABRIC_CLI_PIPELINE_PLAN_H

#include <limits.h>
#include <sched.h>
#include <stdbool.h>
#include <stddef.h>
#include <string.h>
#include <sys/stat.h>

#include "actors/pipeline.h"
#include "actors/port.h"
#include "actors/worker/graph.h"
#include "fabric/config/retention.h"
#include "fabric/client.h"
#include "fabric/cli/pipeline/filter.h"
#include "fabric/ring.h"
#include "fabric/config/settings.h"

/**
 * DOC: plan - a pipeline as a file says it
 *
 * An ini file, whose keys are in petal-pipeline(5):
 *
 *    [pipeline]
 *    queues = lines, words
 *
 *    [worker split]
 *    take = lines
 *    put = words
 *    command = tr -cs 'a-z' '\n'
 *    lines = yes
 *
 * A worker that has shares in "put = old 99, new 1" is a route, and needs no program.
 *
 * Its queues lie in one ring. That is kept by the nodes whose directories it
 * names, by nodes of other hosts, or by three petald of its own, in a directory beside the file.
 */

#define CLI_PLAN_NODES_MAX 8u
#define CLI_PLAN_QUEUES_MAX (PETAL_LOG_QUEUES_MAX - 1) /* besides "dead" */
#define CLI_PLAN_WORKERS_MAX 256u                      /* sections */
#define CLI_PLAN_PROCESSES_MAX 1024u /* of all workers together */
#define CLI_PLAN_LIST_BYTES 256u /* the queues of a worker, with their shares */
#define CLI_PLAN_ALL_KINDS "*"
#define CLI_PLAN_PROGRAM_MOST 16u /* processes of a program without a count */
#define CLI_PLAN_LINE_BYTES (PETAL_SETTINGS_LINE_MAX + 1)

/* A struct petal_pipeline with room for all queues of a ring, and for more workers. */
struct cli_pipeline {
	uint64_t within_ns;
	struct petal_pipeline_queue queues[PETAL_LOG_QUEUES_MAX];
	unsigned queue_count;
	struct petal_pipeline_worker workers[CLI_PLAN_WORKERS_MAX];
	bool cycles[CLI_PLAN_WORKERS_MAX]; /* the worker may close a cycle */
	bool serves[CLI_PLAN_WORKERS_MAX]; /* durable actors: see serving.h */
	unsigned worker_count;
};

/* The first argument for the functions of actors/worker/graph.h. */
#define CLI_GRAPH(pipeline)                                   \
	(&(const struct petal_graph){                         \
		(pipeline)->within_ns, (pipeline)->queues,    \
		(pipeline)->queue_count, (pipeline)->workers, \
		(pipeline)->worker_count, (pipeline)->cycles, \
		(pipeline)->serves })

struct cli_plan_worker {
	char take[CLI_PLAN_LIST_BYTES]; /* names, and commas between them */
	char put[CLI_PLAN_LIST_BYTES];
	char command[CLI_PLAN_LINE_BYTES];
	char actors[CLI_PLAN_LIST_BYTES]; /* the kinds that it serves; or "" */
	char object[PATH_MAX]; /* in its place: see object.h; absolute */
	char sign[PATH_MAX]; /* its key file as an originator, absolute; or "" */
	enum cli_filter_kept kept;
	bool lines;     /* each line that it writes is a message */
	bool drops_key; /* results do not inherit the key of their message */
	bool spared;    /* by petal run --chaos */
	bool once;      /* acknowledged before it is worked on */
	cpu_set_t cpus; /* where it may run; none: anywhere */
};

/* When a queue has too much to do; 0: never. */
struct cli_plan_alarm {
	uint64_t ready; /* messages */
	uint64_t age_ns;
};

/* The keys that only petal sim reads. Other commands pass over them. */
#define CLI_PLAN_QUEUE_SIM_KEYS "rate, arrivals, keys, bytes"
#define CLI_PLAN_WORKER_SIM_KEYS "wait_ms, cpu_ms, results, fails, host"

/* Sees each line that the plan has accepted or passed over. set() is that of settings.h. */
struct cli_plan_reader {
	int (*set)(struct petal_settings *settings, const char *section,
		   const char *name, const char *value);
};

struct cli_plan {
	const char *called; /* the file, as the user did; for what we say */
	struct cli_plan_reader *reader; /* NULL: the workers need programs */
	char path[PATH_MAX]; /* absolute; its links may lead elsewhere later */
	struct stat file;    /* as it was when we read it */
	char ring[32];
	/*
	 * Release 0.1.0 gave some rings another name. old_ring is that one, as long as nobody
	 * knows whether it is there; "" otherwise. new_ring is what would be the name now, if
	 * the plan goes on with the old ring; "" otherwise.
	 */
	char old_ring[32], new_ring[32];
	char queues[CLI_PLAN_LINE_BYTES];
	char nodes[CLI_PLAN_LINE_BYTES];
	enum petal_level level;
	/* The level of each queue; PETAL_LEVEL_COUNT: it has none of its own. */
	enum petal_level levels[PETAL_LOG_QUEUES_MAX];
	enum petal_level least_level; /* of a new ring; NONE: petald chooses */
	bool has_least_level;         /* an existing ring must have it, too */
	bool is_program; /* there is no file: see cli_plan_of_program() */
	uint64_t shards; /* of a new ring; 0: not stated */
	uint64_t memory_bytes;
	bool has_memory; /* the file states it; otherwise the ring sizes itself */
	struct cli_pipeline pipeline;
	struct cli_plan_alarm alarms[PETAL_LOG_QUEUES_MAX];
	/* As for petal_client_keep(); "": the file says nothing. */
	char keeps[PETAL_LOG_QUEUES_MAX][PETAL_RETENTION_TEXT_BYTES];
	/* The key file of each queue, absolute; "": its messages are not sealed. */
	char keys[PETAL_LOG_QUEUES_MAX][PATH_MAX];
	/* The file of signers of each queue, absolute; "": its messages are not signed. */
	char signers[PETAL_LOG_QUEUES_MAX][PATH_MAX];
	/* Where the nodes are: those of the file, or what petals.h makes. */
	char own[PATH_MAX]; /* that directory; empty: they are not our own */
	char dirs[CLI_PLAN_NODES_MAX][PATH_MAX];
	unsigned dir_count;
	/* "petal://HOST,..." in place of own and dirs; "": the nodes are on this host. */
	char url[CLI_PLAN_LINE_BYTES];
	/* There is no file. The plan gets the ring's queues, and "queues" names one of them. */
	bool adopts;
	/* This array has megabytes, so nobody touches the entries behind worker_count. */
	struct cli_plan_worker workers[CLI_PLAN_WORKERS_MAX];
};

/** cli_plan_bytes() - how many bytes at the start of a plan are in use, to copy or compare them */
static inline size_t cli_plan_bytes(const struct cli_plan *plan)
{
	return offsetof(struct cli_plan, workers) +
	       plan->pipeline.worker_count * sizeof(plan->workers[0]);
}

#define CLI_PLAN_SCHEME "petal://"

static inline bool cli_plan_is_url(const char *text)
{
	return strncmp(text, CLI_PLAN_SCHEME, strlen(CLI_PLAN_SCHEME)) == 0;
}

static inline bool cli_plan_is_remote(const struct cli_plan *plan)
{
	return plan->url[0] != '\0';
}

/** cli_plan_key() - the key file of a queue; NULL: its messages are not sealed */
static inline const char *cli_plan_key(const struct cli_plan *plan,
				       uint32_t queue)
{
	return queue > 0 && queue <= plan->pipeline.queue_count &&
			       plan->keys[queue - 1][0] != '\0'
		       ? plan->keys[queue - 1]
		       : NULL;
}

/** cli_plan_signers() - the file of signers of a queue; NULL: its messages are not signed */
static inline const char *cli_plan_signers(const struct cli_plan *plan,
					   uint32_t queue)
{
	return cli_plan_key(plan, queue) != NULL &&
			       plan->signers[queue - 1][0] != '\0'
		       ? plan->signers[queue - 1]
		       : NULL;
}

/**
 * cli_plan_load() - read a pipeline's file, and check all that it says
 *
 * Return: 0, with "" in @ret_error, or a warning of what is only taken because the pipeline
 * may have data; or -errno, with one sentence there.
 */
int cli_plan_load(const char *path, struct cli_plan *ret_plan,
		  char ret_error[PETAL_SETTINGS_ERROR_BYTES]);

/**
 * cli_plan_load_at() - cli_plan_load() for other nodes than the file says
 * @url: "petal://HOST,..."; NULL or "": those of the file
 */
int cli_plan_load_at(const char *path, const char *url,
		     struct cli_plan *ret_plan,
		     char ret_error[PETAL_SETTINGS_ERROR_BYTES]);

/** cli_plan_sketch() - cli_plan_load() for a pipeline that need not have programs or nodes yet */
int cli_plan_sketch(const char *path, struct cli_plan_reader *reader,
		    struct cli_plan *ret_plan,
		    char ret_error[PETAL_SETTINGS_ERROR_BYTES]);

/**
 * cli_plan_of_url() - make a plan without a file, for one queue
 * @url: "petal://HOST,.../RING"
 *
 * Return: 0; or -EINVAL, with one sentence in @ret_error.
 */
int cli_plan_of_url(const char *url, const char *queue,
		    struct cli_plan *ret_plan,
		    char ret_error[PETAL_SETTINGS_ERROR_BYTES]);

/* A line of a file that does not exist. Without a value, it is left out. */
struct cli_plan_line {
	const char *section, *name, *value;
};

/**
 * cli_plan_of_lines() - make a plan as if the working directory had a file with the ring's name
 * @lines: they name the ring, and end with zeros
 *
 * Return: as cli_plan_load().
 */
int cli_plan_of_lines(const char *called, const struct cli_plan_line *lines,
		      const char *url, struct cli_plan *ret_plan,
		      char ret_error[PETAL_SETTINGS_ERROR_BYTES]);

/* The options of petal run for a program, as the keys of these names; NULL: not given. */
struct cli_plan_program {
	const char *ring, *count, *memory, *level, *shards, *url;
};

/** cli_plan_is_program() - whether a file is a program, rather than a pipeline */
bool cli_plan_is_program(const char *path);

/** cli_plan_program_among() - the word of a command that names its code: a file, or a module */
const char *cli_plan_program_among(char *const *words);

/**
 * cli_plan_check_python() - refuse a Python program if the archive's wheel has yet to be installed
 *
 * Return: 0, or -ENOPKG.
 */
int cli_plan_check_python(char *program,
			  char ret_error[PETAL_SETTINGS_ERROR_BYTES]);

/**
 * cli_plan_of_program() - make a plan for a command that serves durable actors
 * @words: the command; ends with NULL
 *
 * Return: as cli_plan_load().
 */
int cli_plan_of_program(char *const *words,
			const struct cli_plan_program *given,
			struct cli_plan *ret_plan,
			char ret_error[PETAL_SETTINGS_ERROR_BYTES]);

/** cli_plan_has_no_file() - whether a word names a program, or a ring whose nodes are known */
bool cli_plan_has_no_file(const char *word);

/** cli_plan_of_ring() - cli_plan_of_url() for the ring that such a word stands for */
int cli_plan_of_ring(char *word, const char *url, const char *queue,
		     struct cli_plan *ret_plan,
		     char ret_error[PETAL_SETTINGS_ERROR_BYTES]);

/** cli_plan_adopt() - replace the workers and queues by one queue, until the ring shows its own */
int cli_plan_adopt(struct cli_plan *plan, const char *queue,
		   char ret_error[PETAL_SETTINGS_ERROR_BYTES]);

/** cli_plan_has_actors() - whether a worker serves durable actors */
bool cli_plan_has_actors(const struct cli_plan *plan);

/** cli_plan_is_among() - whether a list such as "a, b" has a name */
bool cli_plan_is_among(const char *name, const char *names);

/** cli_plan_is_name() - whether a text has 1 to 31 letters, digits, '-' and '_' */
bool cli_plan_is_name(const char *text);

/**
 * cli_plan_check() - whether its workers can run together
 *
 * Return: 0; or -EINVAL, with one sentence in @ret_error.
 */
int cli_plan_check(const struct cli_plan *plan,
		   char ret_error[PETAL_SETTINGS_ERROR_BYTES]);

/**
 * cli_plan_level() - what an acknowledgement waits for
 * @queues: from which something was taken, or into which it was put
 *
 * Return: the least level that promises as much as that of each queue.
 */
enum petal_level cli_plan_level(const struct cli_plan *plan,
				const uint32_t *queues, unsigned count);

/**
 * cli_plan_worker_level() - the level for which a worker's acknowledgements wait
 * @worker: its place in the plan
 *
 * With at-most-once, the level is at least disk2. Otherwise a power cut could lose the
 * acknowledgement, and the work would be done again.
 */
enum petal_level cli_plan_worker_level(const struct cli_plan *plan,
				       unsigned worker);

/**
 * cli_plan_follow() - take over what the file says by now, while the pipeline runs
 *
 * Alarms, the shares of routes, what workers accept, and which workers there are: each
 * keeps its place, so that whoever points to a worker goes on doing so. One that is gone
 * leaves (actors/pipeline.h), until cli_plan_free() gives its place to whoever is new.
 * All else waits for the next start, and of a worker that is said on stderr. A file that is
 * refused changes nothing.
 *
 * Return: 1 when the plan has changed; 0 when it has not; or -errno, once for each
 * change of the file, with one sentence in @ret_error.
 */
int cli_plan_follow(struct cli_plan *plan,
		    char ret_error[PETAL_SETTINGS_ERROR_BYTES]);

/** cli_plan_free() - nobody works any more for a worker that leaves */
void cli_plan_free(struct cli_plan *plan, unsigned worker);

/**
 * cli_plan_arrange() - give its queues the numbers that they have in a ring
 * @queues: the ring's, of which the plan may name some
 *
 * Queues that the plan does not name get a place, and no slots. So does that of the dead, if
 * others were added behind it.
 *
 * Return: NULL; or the name of a queue that the ring has not: nothing has changed then. That of
 * the dead also stands for any other difference.
 */
const char *cli_plan_arrange(struct cli_plan *plan,
			     const struct petal_queue_geometry *queues,
			     unsigned count);

/** cli_plan_attach() - connect to one of its nodes; returns as petal_node_attach() */
int cli_plan_attach(const struct cli_plan *plan, struct petal_node *ret_node);

/** cli_plan_dirs() - its nodes, as petal_ring_find() wants them */
void cli_plan_dirs(const struct cli_plan *plan,
		   const char *ret_dirs[CLI_PLAN_NODES_MAX]);

/**
 * cli_plan_choose() - find out which name the pipeline's ring has
 *
 * The old ring is the pipeline's if there is none of the new name. A ring that this release
 * made for another file is not: see CLI_PLAN_DEAD_LEASE_NS.
 *
 * Return: 1 when it is known; 0 when there is no ring of either name, and one may be made;
 * -EAGAIN when no node can say so yet.
 */
int cli_plan_choose(struct cli_plan *plan);

/** cli_plan_try_old() - go on with the old name, and keep the present one in new_ring */
void cli_plan_try_old(struct cli_plan *plan);

/*
 * The lease of the dead in each ring that "petal run" makes. Release 0.1.0 made its rings with
 * one nanosecond less. So a ring says whether several files may have meant it, and the mark
 * stays whichever release changes the ring.
 */
#define CLI_PLAN_DEAD_LEASE_NS PETAL_SPEC_DEAD_LEASE_NS

#endif
