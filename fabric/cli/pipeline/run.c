/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal run FILE: a pipeline at work.
 *
 *    petal run --+-- petald a, b, c            unless the file names nodes
 *                +-- crew (crew.h) --+-- petal run-worker FILE NAME --+-- COMMAND
 *                +-- crew ...        +-- ...
 *                +-- crew -------------- COMMAND, which serves durable actors (serving.h)
 *
 * One loop looks at the queues twice a second, fits the crews to them, and says why
 * the ring does not answer. The workers wait meanwhile. A run on each host is how a pipeline
 * outlives one. It follows its file, and tells its workers (board.h): those that are new
 * begin, those that are gone end as soon as no message needs them, and no other stops for it.
 *
 * What goes wrong: what the file says is refused before anything starts; a worker that
 * stands still, or does too little, is started again (pulse.h); a crew that only dies is
 * parked for a while, which is said, and makes the exit status 1 if it is so in the end; a
 * ring of that name with other queues ends it.
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <jansson.h>
#include <libgen.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fabric/config/quote.h"
#include "fabric/cli/local/layout.h"
#include "fabric/cli/local/petals.h"
#include "fabric/cli/pipeline/alarm.h"
#include "fabric/cli/pipeline/board.h"
#include "fabric/cli/pipeline/call.h"
#include "fabric/cli/pipeline/chaos.h"
#include "fabric/cli/pipeline/crew.h"
#include "fabric/cli/pipeline/cycle.h"
#include "fabric/cli/pipeline/link.h"
#include "fabric/cli/pipeline/lookup.h"
#include "fabric/cli/pipeline/reload.h"
#include "fabric/cli/pipeline/remains.h"
#include "fabric/cli/pipeline/secrets.h"
#include "fabric/cli/pipeline/serving.h"
#include "fabric/cli/pipeline/spans.h"
#include "fabric/cli/pipeline/warden.h"
#include "fabric/cli/pipeline/why.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/program/outlet.h"
#include "fabric/program/signals.h"
#include "fabric/log/hash_slots.h"
#include "shm/clock.h"
#include "shm/error.h"

#define LOOK_NS PETAL_MS(100)
#define FIT_NS PETAL_MS(500)
#define START_NS PETAL_S(60)
#define GRACE_NS PETAL_S(30)
#define ASK_NS PETAL_S(2)    /* for an answer of a node on another host */
#define TELL_NS PETAL_S(60)  /* so often of the same trouble */
#define LINGER_NS PETAL_S(1) /* what was put before a change is there by then */
#define FILES_EACH \
	8u /* descriptors for a crew, and for each of its processes */
#define FILES_BESIDE 128u
#define KINDS_NS PETAL_S(10) /* a program has added its kinds by then */
#define IDLE_LOOKS 4u        /* what is between two queues is there by then */

struct run {
	struct cli_plan plan;
	struct cli_board board;
	struct petal_segment
		seen;     /* struct petal_secret_seen; closed without keys */
	uint64_t keys_ns; /* look at their files then */
	bool are_keys_bad;
	bool until_done;
	bool has_doubts; /* a worker may have put wrong results */
	bool adds;       /* queues that the file has and the ring has not */
	const char *spans_path;
	struct cli_spans spans; /* only open: its workers write */
	char self[PATH_MAX];
	int signal_fd;
	struct cli_petals petals;
	struct cli_link link;
	uint64_t epoch;       /* of the ring, at the last look */
	uint64_t patience_ns; /* for a ring that does not answer; 0: no limit */
	bool attached;        /* the link has found the ring */
	bool was_attached;    /* ever */
	bool is_made;         /* the ring, perhaps with its primary elsewhere */
	struct cli_crew crews[CLI_PLAN_WORKERS_MAX];
	struct cli_serving serving[CLI_PLAN_WORKERS_MAX];
	uint64_t kinds_ns; /* say then if the ring has no actors; 0: never */
	unsigned crew_count;
	unsigned ended;    /* of their processes, when we last looked */
	uint64_t begin_ns; /* the petalds answer, and can make a ring */
	uint64_t seen_ns;  /* the ring, the last time */
	uint64_t fit_ns;   /* next time */
	uint64_t why_ns;   /* look then why there is no ring; 0: there is */
	char why[CLI_WHY_BYTES]; /* as it was told; "": it was not */
	unsigned idle;           /* looks that found nothing to do */
	uint64_t done;           /* messages of all queues, at the last look */
	struct cli_cycle cycle;
	struct cli_chaos chaos;
	struct cli_reload reload;
	/* Of each worker, those at work on what no queue shows any more. */
	unsigned unseen[CLI_PLAN_WORKERS_MAX];
	struct cli_alarm alarms[PETAL_LOG_QUEUES_MAX];
	uint64_t busy_ns[PETAL_LOG_QUEUES_MAX]; /* or may have been, the last time */
	uint64_t told_ns;    /* of a petald that ends: not again before */
	uint64_t settled_ns; /* by then all follow the file as it is */
};

static struct run the_run;

static int fail(const char *format, ...) __attribute__((format(printf, 1, 2)));

static int fail(const char *format, ...)
{
	va_list args;

	if (isatty(STDERR_FILENO))
		fputs("\r\033[K", stderr);
	fputs("petal run: ", stderr);
	va_start(args, format);
	vfprintf(stderr, format, args);
	va_end(args);
	fputc('\n', stderr);
	return -1;
}

/*
 * Something may be on its way to any queue: who took a message before the file changed
 * puts its outcome where it said then, while the lease lasts.
 */
static void expect_messages(struct run *run)
{
	const struct cli_pipeline *pipeline = &run->plan.pipeline;
	uint64_t now_ns = petal_clock_now_ns();

	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++)
		run->busy_ns[i] = now_ns;
	run->settled_ns = now_ns;
	for (unsigned i = 0; i < pipeline->queue_count; i++) {
		uint64_t end_ns = petal_clock_after_ns(
			now_ns, pipeline->queues[i].lease_ns);

		if (end_ns > run->settled_ns)
			run->settled_ns = end_ns;
	}
}

/* The ring. */

static int attach_any(const struct run *run, struct petal_node *ret_node)
{
	int err = -ENOENT;

	for (unsigned i = 0; err < 0 && i < run->plan.dir_count; i++)
		err = petal_node_attach(run->plan.dirs[i], ret_node);
	return err;
}

static struct petal_node_queue
node_queue(const struct petal_pipeline_queue *queue)
{
	return (struct petal_node_queue){ queue->name, queue->slots,
					  queue->lease_ns, queue->known_ids,
					  queue->follows };
}

/* Queue number @queue of the file, or the queue of dead letters. */
static const struct petal_pipeline_queue *
queue_at(const struct cli_pipeline *pipeline, uint32_t queue)
{
	static const struct petal_pipeline_queue dead = {
		.name = PETAL_SPEC_DEAD,
		.slots = PETAL_SPEC_DEAD_SLOTS,
		.lease_ns = PETAL_SPEC_DEAD_LEASE_NS,
	};

	return queue > pipeline->queue_count ||
			       queue == petal_graph_dead(CLI_GRAPH(pipeline))
		       ? &dead
		       : &pipeline->queues[queue - 1];
}

/* The first queue of the pipeline that the ring has not, or NULL. */
static const struct petal_pipeline_queue *
find_missing(const struct cli_pipeline *pipeline, const json_t *ring)
{
	const json_t *queue;
	size_t j;

	for (uint32_t i = 1; i <= pipeline->queue_count + 1; i++) {
		bool is_there = false;

		json_array_foreach (json_object_get(ring, "queues"), j, queue)
			is_there |= strcmp(cli_ask_text(queue, "name"),
					   queue_at(pipeline, i)->name) == 0;
		if (!is_there)
			return queue_at(pipeline, i);
	}
	return NULL;
}

/* The ring may be smaller than the file says, and the default number of ids has to fit into it. */
static struct petal_node_queue
added_queue(const struct cli_plan *plan,
	    const struct petal_pipeline_queue *queue, uint64_t data_bytes)
{
	struct petal_node_queue added = node_queue(queue);

	if (added.known_ids == petal_spec_known_ids(plan->memory_bytes))
		added.known_ids = petal_spec_known_ids(data_bytes);
	return added;
}

/* Those that the last look has counted. */
static unsigned count_shards(const struct run *run)
{
	return (unsigned)__builtin_popcountll((run->link.look.map | 1) &
					      ~run->link.look.silent);
}

/* A look adds up the sizes of the shards. */
static uint64_t shard_bytes(const struct run *run)
{
	return run->link.look.data_bytes / count_shards(run);
}

static void say_added(const struct run *run, const char *queue)
{
	fprintf(stderr, "petal run: adds queue '%s' to ring '%s'\n", queue,
		run->plan.ring);
}

/* At the ring's primary. Return: 0 when no queue is missing; 1 when one is on its way. */
static int add_missing(const struct run *run, struct petal_node *node,
		       const json_t *ring)
{
	const struct petal_pipeline_queue *missing =
		find_missing(&run->plan.pipeline, ring);
	struct petal_node_queue queue;
	int err;

	if (missing == NULL)
		return 0;
	queue = added_queue(&run->plan, missing,
			    (uint64_t)json_integer_value(
				    json_object_get(ring, "data_bytes")));
	err = petal_ring_add_queue(node, run->plan.ring, &queue);
	if (err == 0)
		say_added(run, missing->name);
	if (err == 0 || err == -EAGAIN || err == -PETAL_ENOTPRIMARY)
		return 1;
	return fail("cannot add queue '%s' to ring '%s': %s", missing->name,
		    run->plan.ring,
		    node->error[0] ? node->error : petal_strerror(err));
}

/* Return: as add_missing(); 0 also when there is no ring yet. */
static int add_queues(const struct run *run)
{
	bool is_there = false, is_here = false;

	for (unsigned i = 0; i < run->plan.dir_count; i++) {
		struct petal_node node;
		json_t *ring;
		int err = 0;

		if (petal_node_attach(run->plan.dirs[i], &node) < 0)
			continue;
		ring = cli_ask_ring(&node, run->plan.ring);
		is_there |= ring != NULL;
		is_here |= json_integer_value(
				   json_object_get(ring, "primary")) == node.id;
		if (strcmp(cli_ask_text(ring, "role"), "primary") == 0)
			err = add_missing(run, &node, ring);
		petal_node_detach(&node);
		if (strcmp(cli_ask_text(ring, "role"), "primary") == 0) {
			json_decref(ring);
			return err;
		}
		json_decref(ring);
	}
	/* One of our own petalds leads it, or soon will. */
	if (!is_there || is_here || run->plan.own[0] != '\0')
		return is_there;
	return fail(
		"cannot add queues to ring '%s' here, because its primary is on "
		"another host: expected petal run --add-queues there",
		run->plan.ring);
}

static json_t *queue_json(struct petal_node_queue queue)
{
	return json_pack("{s:s, s:I, s:I, s:I, s:I}", "name", queue.name,
			 "slots", (json_int_t)queue.slots, "lease_ns",
			 (json_int_t)queue.lease_ns, "known_ids",
			 (json_int_t)queue.known_ids, "follows",
			 (json_int_t)queue.follows);
}

/* Sends a request to a node, and frees the request. run->link.why explains a failure. */
static int ask_remote(struct run *run, const char *url, json_t *request)
{
	char *text = json_dumps(request, JSON_COMPACT);
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_ASK,
		.deadline_ns = petal_clock_now_ns() + ASK_NS,
		.request = text,
	};
	struct petal_client *client = NULL;
	int err = text == NULL ? -ENOMEM
			       : petal_client_open(url, NULL, 0, &client);

	if (err == 0)
		err = petal_client_run(client, &call);
	snprintf(run->link.why, sizeof(run->link.why), "%s",
		 client == NULL ? petal_strerror(err)
				: petal_client_why(client));
	petal_client_close(client);
	json_decref(request);
	free(text);
	return err;
}

static bool is_final(int err)
{
	return err == -EINVAL || err == -EUSERS || err == -ENOMEM ||
	       err == -ENOSPC || err == -EACCES || err == -PETAL_EVERSION ||
	       err == -EOPNOTSUPP || err == -ENOTEMPTY;
}

/* Only the primary adds a queue, so each host is asked. Returns 0 to look again, or -1. */
static int add_remote(struct run *run)
{
	const struct cli_plan *plan = &run->plan;
	uint32_t queue = petal_graph_queue(CLI_GRAPH(&plan->pipeline),
					   run->link.missing);
	const struct petal_node_queue added = added_queue(
		plan, queue_at(&plan->pipeline, queue), shard_bytes(run));
	char hosts[sizeof(plan->url)], url[sizeof(plan->url)];
	char *rest = strcpy(hosts, plan->url + strlen(CLI_PLAN_SCHEME)), *host;
	int err = -EAGAIN;

	while (err < 0 && !is_final(err) &&
	       (host = strsep(&rest, ",")) != NULL) {
		snprintf(url, sizeof(url), CLI_PLAN_SCHEME "%s", host);
		err = ask_remote(run, url,
				 json_pack("{s:s, s:s, s:o}", "op",
					   "ring-queue", "name", plan->ring,
					   "queue", queue_json(added)));
	}
	if (err == 0)
		say_added(run, added.name);
	return is_final(err)
		       ? fail("cannot add queue '%s' to ring '%s': %s",
			      run->link.missing, plan->ring, run->link.why)
		       : 0;
}

/* Returns NULL without memory. */
static json_t *make_request(const struct cli_plan *plan)
{
	const struct cli_pipeline *pipeline = &plan->pipeline;
	uint32_t dead = petal_graph_dead(CLI_GRAPH(pipeline));
	json_t *list = json_array();
	int err = 0;

	for (uint32_t i = 1; i <= pipeline->queue_count || i == dead; i++)
		err |= json_array_append_new(
			list, queue_json(node_queue(queue_at(pipeline, i))));
	for (unsigned i = 0; i < pipeline->queue_count; i++) {
		struct petal_retention keep;

		if (petal_retention_parse(plan->keeps[i],
					  strlen(plan->keeps[i]), &keep))
			err |= json_object_update_new(
				json_array_get(list, i),
				json_pack("{s:I, s:I}", "keep_ms",
					  (json_int_t)keep.ms, "keep_bytes",
					  (json_int_t)keep.bytes));
	}
	if (err != 0) {
		json_decref(list);
		return NULL;
	}
	return json_pack(
		"{s:s, s:s, s:I, s:s*, s:o, s:o*, s:o*}", "op", "ring-create",
		"name", plan->ring, "data_bytes",
		(json_int_t)plan->memory_bytes, "level",
		plan->least_level == PETAL_LEVEL_NONE
			? NULL
			: petal_level_name(plan->least_level),
		"queues", list, "shards",
		plan->shards > 1 ? json_integer((json_int_t)plan->shards)
				 : NULL,
		"grows_to",
		plan->has_memory
			? NULL
			: json_integer((json_int_t)plan->memory_bytes));
}

/* A ring with the name of release 0.1.0 may yet turn out to be another pipeline's. */
static void note_made(struct run *run, int err)
{
	run->is_made = err == 0 ||
		       (err == -EEXIST && run->plan.new_ring[0] == '\0');
}

static int make_remote(struct run *run)
{
	int err = ask_remote(run, run->plan.url, make_request(&run->plan));

	note_made(run, err);
	return is_final(err) ? fail("cannot make ring '%s': %s", run->plan.ring,
				    run->link.why)
			     : 0;
}

/* The refusal may only point to the log. The log of one of our own nodes is at hand. */
static int refuse_ring(const struct run *run, uint32_t id, const char *why)
{
	static const char cannot[] = "petald: cannot ";
	char logged[CLI_PETAL_ERROR_BYTES] = "";

	if (run->plan.own[0] != '\0' && id - 1 < CLI_PETALS)
		cli_petal_last_error(&run->petals.at[id - 1], logged);
	if (strncmp(logged, cannot, strlen(cannot)) != 0)
		return fail("cannot make ring '%s': %s", run->plan.ring, why);
	return fail("cannot make ring '%s': %s; the log has: %s",
		    run->plan.ring, why, logged);
}

/* It may be too early, or somebody else's turn: then a later look finds it. */
static int make_ring(struct run *run)
{
	json_t *request, *answer = NULL;
	struct petal_node node;
	int err = attach_any(run, &node);

	if (err < 0 && node.error[0] != '\0')
		return fail("%s%s",
			    err == -PETAL_EVERSION
				    ? ""
				    : "petald refuses this process: ",
			    node.error);
	/* Of our own, all may still be filling their journals. */
	if (err < 0) {
		run->begin_ns = petal_clock_now_ns();
		return 0;
	}
	/* A request to make one would be held for seconds, and we are to tell why. */
	if (!cli_why_is_ready(&node) || cli_plan_choose(&run->plan) < 0) {
		petal_node_detach(&node);
		return 0;
	}
	request = make_request(&run->plan);
	err = request == NULL
		      ? -ENOMEM
		      : petal_node_request(&node, request, NULL, 0, &answer);
	json_decref(request);
	json_decref(answer);
	note_made(run, err);
	err = is_final(err) ? refuse_ring(run, node.id,
					  node.error[0] ? node.error
							: petal_strerror(err))
			    : 0;
	petal_node_detach(&node);
	return err;
}

static bool lacks_shell(const struct cli_plan *plan)
{
	for (unsigned i = 0; i < plan->pipeline.worker_count; i++) {
		if (plan->workers[i].command[0] != '\0')
			return access(CLI_SHELL_PATH, X_OK) < 0;
	}
	return false;
}

/* The program may come later, so this is no error. */
static void look_for_programs(const struct run *run)
{
	char path[PATH_MAX], word[CLI_LOOKUP_BYTES];
	const char *dir;

	strcpy(path, run->plan.path);
	dir = dirname(path);
	for (unsigned i = 0; i < run->plan.pipeline.worker_count; i++) {
		if (cli_lookup_lacks(run->plan.workers[i].command, dir, word))
			fprintf(stderr,
				"petal run: worker '%s' will fail, because "
				"its command begins with '%s', and there is "
				"no such program, or it may not be executed\n",
				run->plan.pipeline.workers[i].name, word);
	}
}

/* Who shares it takes its messages. */
static void say_ring(const struct run *run)
{
	if (run->plan.own[0] != '\0')
		cli_layout_say_memory(run->plan.own);
	else
		fprintf(stderr,
			"petal run: the queues are in ring '%s' of %s; all "
			"pipelines that use this ring share them\n",
			run->plan.ring,
			cli_plan_is_remote(&run->plan) ? run->plan.url
						       : run->plan.dirs[0]);
	if (run->plan.new_ring[0] != '\0')
		fprintf(stderr,
			"petal run: ring '%s' was named by release 0.1.0, and "
			"files with similar names may share it: 'ring = %s' "
			"in [pipeline] names a ring for this file alone\n",
			run->plan.ring, run->plan.new_ring);
}

/* Gives the queues the histories of the file. Returns false if one is refused for good. */
static bool keep_messages(struct run *run)
{
	bool is_possible = true;

	for (unsigned i = 0; i < run->plan.pipeline.queue_count; i++) {
		const char *queue = run->plan.pipeline.queues[i].name;
		int err = run->plan.keeps[i][0] == '\0'
				  ? 0
				  : petal_client_keep(run->link.client, queue,
						      run->plan.keeps[i],
						      petal_clock_now_ns() +
							      ASK_NS);

		if (err < 0)
			fprintf(stderr,
				"petal run: cannot set keep = %s for queue '%s': %s\n",
				run->plan.keeps[i], queue,
				err == -ENOTEMPTY
					? "that would delete kept messages: run with the earlier "
					  "value, and lower it by petal ring keep --yes"
					: petal_client_why(run->link.client));
		is_possible &= err != -EINVAL && err != -ENOTEMPTY;
	}
	return is_possible;
}

/* The size and the shards of the plan are only for a new ring. */
static void say_kept_shape(const struct run *run)
{
	const struct cli_plan *plan = &run->plan;
	const char *at = cli_plan_is_remote(plan) ? " at a node" : " --dir ";
	const char *dir = cli_plan_is_remote(plan) ? "" : plan->dirs[0];
	const unsigned shards = count_shards(run);

	if (plan->has_memory && shard_bytes(run) != plan->memory_bytes)
		fprintf(stderr,
			"petal run: the ring keeps the %" PRIu64 " KiB of "
			"memory that it has%s; petal ring resize %s --size "
			"%" PRIu64 "K%s%s gives it the size in the file\n",
			shard_bytes(run) >> 10, shards > 1 ? " per shard" : "",
			plan->ring, plan->memory_bytes >> 10, at,
			dir[0] == '\0' ? "" : PETAL_QUOTED(dir));
	if (plan->shards > shards)
		fprintf(stderr,
			"petal run: the ring keeps the %u shard%s that it has; "
			"petal ring split %s --shards %u%s%s adds the others\n",
			shards, shards == 1 ? "" : "s", plan->ring,
			(unsigned)plan->shards, at,
			dir[0] == '\0' ? "" : PETAL_QUOTED(dir));
	else if (plan->shards != 0 && plan->shards < shards)
		fprintf(stderr,
			"petal run: the ring keeps the %u shards that it has, "
			"because shards cannot be merged\n",
			shards);
}

/* Return: 0, or -1 if the ring has another level than the plan states. */
static int check_level(struct run *run)
{
	const struct cli_plan *plan = &run->plan;
	enum petal_level has;

	if (!plan->has_least_level)
		return 0;
	has = cli_link_least(&run->link, petal_clock_now_ns() + ASK_NS);
	if (has == PETAL_LEVEL_NONE)
		return fail("cannot read the level of ring '%s': %s",
			    plan->ring, petal_client_why(run->link.client));
	if (has == plan->least_level)
		return 0;
	return fail("ring '%s' has the level %s, expected %s: run without a "
		    "level, and change it by petal ring level %s %s",
		    plan->ring, petal_level_name(has),
		    petal_level_name(plan->least_level),
		    plan->own[0] != '\0' ? PETAL_QUOTED(plan->called)
					 : plan->ring,
		    petal_level_name(plan->least_level));
}

/* A ring stays as it was made, whatever the file says by now. */
static int greet(struct run *run)
{
	const struct cli_look *made = &run->link.look;
	char error[PETAL_SETTINGS_ERROR_BYTES];

	for (unsigned i = 0; i < run->plan.pipeline.queue_count; i++) {
		struct petal_pipeline_queue *queue =
			&run->plan.pipeline.queues[i];

		if (queue->lease_ns == made->queues[i].lease_ns)
			continue;
		queue->lease_ns = made->queues[i].lease_ns;
		fprintf(stderr,
			"petal run: queue '%s' keeps the lease of %" PRIu64
			" ms with which it was created: the lease in the file "
			"needs a new ring (ring = NAME)\n",
			queue->name, queue->lease_ns / PETAL_MS(1));
	}
	if (cli_plan_check(&run->plan, error) < 0 ||
	    cli_secrets_agree(&run->link, petal_clock_now_ns() + ASK_NS,
			      error) < 0)
		return fail("%s", error);
	if (check_level(run) < 0 || !keep_messages(run))
		return -1;
	cli_board_post(&run->board, &run->plan);
	say_ring(run);
	look_for_programs(run);
	if (run->plan.is_program) {
		fprintf(stderr,
			"petal run: starting '%s', which serves the actors of "
			"ring '%s': try petal actors %s%s\n",
			run->plan.workers[0].command, run->plan.ring,
			run->plan.ring,
			run->plan.own[0] == '\0' ? "" : " in this directory");
		run->kinds_ns = petal_clock_now_ns() + KINDS_NS;
	} else {
		fprintf(stderr, "petal run: '%s' runs\n", run->plan.path);
	}
	if (made->silent == 0)
		say_kept_shape(run);
	return 0;
}

/* The queues may count anew. */
static void begin_epoch(struct run *run)
{
	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++)
		run->alarms[i].age = (struct petal_age){ 0 };
	expect_messages(run);
	run->epoch = run->link.look.epoch;
	run->idle = 0;
}

/* Returns 1 with a new look at the ring; 0 if there is none yet; or -1. */
static int attach(struct run *run)
{
	bool is_remote = cli_plan_is_remote(&run->plan);
	bool adds = run->adds && !run->was_attached;
	int err = adds && !is_remote ? add_queues(run) : 0;

	if (err != 0)
		return err < 0 ? err : 0;
	err = cli_link_find(&run->link, petal_clock_now_ns() + LOOK_NS);
	if (err == -ENODATA && adds)
		return is_remote ? add_remote(run) : 0;
	if (err == -ENOENT || (err == -ETIMEDOUT && !is_remote))
		return run->is_made ? 0
		       : is_remote  ? make_remote(run)
				    : make_ring(run);
	if (err == -ETIMEDOUT || err == -EUSERS)
		return 0;
	if (err == -ENODATA || err == -ENOTUNIQ) {
		cli_link_say_other(&run->link);
		return -1;
	}
	if (err < 0)
		return fail("cannot open ring '%s': %s", run->plan.ring,
			    run->link.why);
	run->attached = run->is_made = true;
	/* If the ring is deleted, restarted programs wait for its restore. */
	setenv("PETAL_AWAIT_RING", run->plan.ring, 1);
	begin_epoch(run);
	if (!run->was_attached && greet(run) < 0)
		return -1;
	run->was_attached = true;
	return 1;
}

/* Returns as attach(). */
static int look(struct run *run)
{
	int err = cli_link_look(&run->link, petal_clock_now_ns() + LOOK_NS);

	if (err == 0 || err == -ETIMEDOUT)
		return err == 0;
	/* attach() waits for a new ring, or says why the nodes refuse us. */
	cli_link_close(&run->link);
	run->attached = false;
	return 0;
}

/* The processes that programs leave. */

static bool is_supervised(const struct run *run, pid_t pid)
{
	for (unsigned i = 0; i < run->crew_count; i++) {
		if (run->crews[i].supervisor != NULL &&
		    petal_supervisor_has(run->crews[i].supervisor, pid))
			return true;
	}
	return run->petals.supervisor != NULL &&
	       petal_supervisor_has(run->petals.supervisor, pid);
}

/* Orphans come to us. A child that a supervisor has still to look at is left to it. */
static void bury(const struct run *run)
{
	siginfo_t info = { 0 };

	while (waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) == 0 &&
	       info.si_pid != 0 && !is_supervised(run, info.si_pid)) {
		waitpid(info.si_pid, NULL, WNOHANG);
		info.si_pid = 0;
	}
}

/* Processes that its program has started outlive a killed worker. */
static void end_remains(struct run *run)
{
	unsigned ended = 0;

	for (unsigned i = 0; i < run->crew_count; i++)
		ended += run->crews[i].ended;
	if (ended != run->ended)
		cli_remains_end(CLI_REMAINS_DEAD, 0);
	run->ended = ended;
	bury(run);
}

/* The crews. */

/* Programs inherit the limit, and some fail with a high one. So it rises only as far as needed. */
static void allow_files(const struct cli_pipeline *pipeline)
{
	rlim_t wanted = FILES_BESIDE;
	struct rlimit limit;

	for (unsigned i = 0; i < pipeline->worker_count; i++)
		wanted += (rlim_t)FILES_EACH * (1 + pipeline->workers[i].most);
	if (getrlimit(RLIMIT_NOFILE, &limit) < 0 || limit.rlim_cur >= wanted)
		return;
	limit.rlim_cur = wanted < limit.rlim_max ? wanted : limit.rlim_max;
	setrlimit(RLIMIT_NOFILE, &limit);
}

/* Of the workers that have none yet. */
static int open_crews(struct run *run)
{
	int err = 0;

	allow_files(&run->plan.pipeline);
	run->crew_count = run->plan.pipeline.worker_count;
	for (unsigned i = 0; err == 0 && i < run->crew_count; i++) {
		struct petal_pipeline_worker *worker =
			&run->plan.pipeline.workers[i];

		if (run->crews[i].supervisor != NULL || worker->name[0] == '\0')
			continue;
		err = cli_crew_open(&run->crews[i], worker,
				    run->board.segment.fd);
		run->crews[i].serves = run->plan.pipeline.serves[i];
		run->serving[i] = (struct cli_serving){ 0 };
		run->crews[i].is_spared = run->plan.workers[i].spared;
		if (run->seen.base != NULL)
			run->crews[i].seen_fd = run->seen.fd;
	}
	return err == 0 ? 0
			: fail("cannot start a supervisor: %s",
			       petal_strerror(err));
}

/* What is refused changes nothing. */
static int follow_file(struct run *run)
{
	char error[PETAL_SETTINGS_ERROR_BYTES];
	int err = cli_plan_follow(&run->plan, error);

	if (err < 0)
		fail("%s: the pipeline goes on as before", error);
	if (err != 1)
		return 0;
	cli_board_post(&run->board, &run->plan);
	expect_messages(run);
	if (run->attached)
		keep_messages(run);
	run->fit_ns = 0;
	fprintf(stderr, "petal run: '%s' has changed, and was read again\n",
		run->plan.path);
	return open_crews(run);
}

static void follow_program(struct run *run, uint64_t now_ns)
{
	const char *news = cli_reload_step(&run->reload, &run->crews[0],
					   cli_board_started(&run->board, 0, 0),
					   now_ns);

	if (news != NULL)
		fail("'%s' %s", run->reload.path, news);
}

static int poll_crews(struct run *run)
{
	unsigned left = 0;

	for (unsigned i = 0; i < run->crew_count; i++) {
		struct cli_crew *crew = &run->crews[i];
		unsigned silent = crew->silent, slow = crew->slow,
			 killed = crew->killed;
		bool is_parked = cli_crew_poll(crew, petal_clock_now_ns()) == 1;

		if (crew->killed > killed)
			fail("process %d of worker '%s' was ended by signal %d (%s)",
			     crew->killed_pid, crew->worker->name,
			     crew->killed_by, strsignal(crew->killed_by));
		if (crew->silent > silent)
			fail("worker '%s' does not respond, and is started "
			     "again",
			     crew->worker->name);
		if (crew->slow > slow)
			fail("worker '%s' finished fewer than %u messages in "
			     "%" PRIu64 " ms, and is started again",
			     crew->worker->name, crew->worker->done_least,
			     crew->worker->silence_ns / PETAL_MS(1));
		if (is_parked)
			fail("worker '%s' dies again and again, and is not "
			     "started for 30 s",
			     crew->worker->name);
		run->has_doubts |= crew->has_doubts;
		left += crew->count;
	}
	return (int)left;
}

/* Of all queues that it takes from, as if they were one. */
static struct petal_queue_counts
counts_of(const struct run *run, const struct petal_pipeline_worker *worker)
{
	struct petal_queue_counts sum = { 0 };

	for (unsigned i = 0; i < worker->input_count; i++) {
		const struct petal_queue_counts *counts =
			&run->link.look.counts[worker->inputs[i] - 1];

		sum.ready += counts->ready;
		sum.leased += counts->leased;
		sum.delayed += counts->delayed;
		sum.behind += counts->behind;
		sum.done += counts->done;
	}
	return sum;
}

/* Nobody who stays takes what it takes, and there was some a moment ago. */
static bool is_needed(const struct run *run,
		      const struct petal_pipeline_worker *worker,
		      uint64_t now_ns)
{
	for (unsigned i = 0; i < worker->input_count; i++) {
		uint32_t queue = worker->inputs[i];

		if ((now_ns < run->settled_ns ||
		     now_ns < run->busy_ns[queue - 1] + LINGER_NS) &&
		    !petal_graph_stays(CLI_GRAPH(&run->plan.pipeline), queue))
			return true;
	}
	return false;
}

/* When all have ended, somebody new may have its place. */
static void let_leave(struct run *run, unsigned i)
{
	struct cli_crew *crew = &run->crews[i];

	cli_crew_rest(crew);
	if (crew->count > 0 || crew->supervisor == NULL)
		return;
	cli_crew_close(crew);
	cli_plan_free(&run->plan, i);
	cli_board_post(&run->board, &run->plan);
}

/* The counts for the scaler. A program that hangs outside a turn shows it only here. */
static struct petal_queue_counts watch_server(struct run *run, unsigned i,
					      uint64_t now_ns)
{
	struct cli_crew *crew = &run->crews[i];
	const struct petal_queue_counts counts = cli_serving_counts(
		&run->serving[i], run->plan.workers[i].actors, &run->link.look,
		crew->count,
		cli_serving_begun(&run->board, i, &run->link.look));
	unsigned in_turns = cli_board_late(&run->board, i);
	/* A running turn is left to its warden, which sees when its worker hangs. */
	unsigned started = in_turns > 0 ? 0
					: cli_board_started(&run->board, i, 0);
	unsigned blocked =
		cli_serving_blocked(&run->serving[i], crew, in_turns, &counts);
	unsigned failed = cli_board_busy(&run->board, i);

	crew->failed = failed > blocked ? failed : blocked;
	if (cli_serving_hangs(&run->serving[i], crew, started, &counts,
			      FIT_NS)) {
		fail("worker '%s' takes no more messages, and is started again",
		     crew->worker->name);
		cli_board_started(&run->board, i, SIGKILL);
	}
	if (cli_serving_kinds(CLI_PLAN_ALL_KINDS, &run->link.look) != 0)
		run->kinds_ns = 0;
	if (run->kinds_ns != 0 && now_ns >= run->kinds_ns) {
		fail("ring '%s' has no kind of actors yet: expected that the "
		     "program serves this ring, or --ring with the name of its ring",
		     run->plan.ring);
		run->kinds_ns = 0;
	}
	return counts;
}

static int fit_crews(struct run *run, uint64_t now_ns)
{
	const char *argv[] = { run->self, "run-worker",    run->plan.path,
			       NULL,      run->spans_path, NULL };
	int err = 0;
	struct petal_queue_counts counts;

	if (now_ns < run->fit_ns || cli_reload_holds(&run->reload))
		return 0;
	run->fit_ns = now_ns + FIT_NS;
	for (unsigned i = 0; err == 0 && i < run->crew_count; i++) {
		struct cli_crew *crew = &run->crews[i];

		if (crew->worker->leaves &&
		    (cli_crew_is_parked(crew) ||
		     !is_needed(run, crew->worker, now_ns))) {
			let_leave(run, i);
			continue;
		}
		argv[3] = crew->worker->name;
		counts = crew->serves ? watch_server(run, i, now_ns)
				      : counts_of(run, crew->worker);
		counts.leased += run->unseen[i];
		err = cli_crew_fit(crew, now_ns, &counts, argv);
		/* There may be a process, or memory, the next time. */
		if (err == -EAGAIN || err == -ENOMEM)
			err = 0;
	}
	return err == 0
		       ? 0
		       : fail("cannot start a worker: %s", petal_strerror(err));
}

/* What is cut short comes again, but not what is acknowledged already. */
static uint64_t grace_of(const struct run *run)
{
	uint64_t longest_ns = 0;

	for (unsigned i = 0; i < run->crew_count; i++) {
		uint64_t timeout_ns = run->plan.pipeline.workers[i].timeout_ns;

		if (run->plan.workers[i].once && timeout_ns > longest_ns)
			longest_ns = timeout_ns;
	}
	return GRACE_NS + longest_ns;
}

static bool is_told_to_end(struct run *run, uint64_t wait_ns)
{
	struct pollfd wait = { .fd = run->signal_fd, .events = POLLIN };
	struct timespec timeout = petal_clock_timespec(wait_ns);
	struct signalfd_siginfo info;

	return ppoll(&wait, 1, &timeout, NULL) == 1 &&
	       read(run->signal_fd, &info, sizeof(info)) == sizeof(info);
}

static bool has_servers(const struct run *run)
{
	for (unsigned i = 0; i < run->crew_count; i++) {
		if (run->crews[i].serves && run->crews[i].count > 0)
			return true;
	}
	return false;
}

/* A turn may take its whole lease. A signal that comes at once repeats the first one. */
static void await_servers(struct run *run)
{
	uint64_t say_ns = petal_clock_now_ns() + CLI_WHY_NS;

	while (poll_crews(run) > 0 && has_servers(run)) {
		if (is_told_to_end(run, PETAL_MS(20)) &&
		    say_ns == PETAL_CLOCK_NEVER)
			break;
		if (petal_clock_now_ns() < say_ns)
			continue;
		fail("waits for its workers to finish any last turns and exit; Ctrl-C or "
		     "SIGTERM kills them");
		say_ns = PETAL_CLOCK_NEVER;
	}
	for (unsigned i = 0; i < run->crew_count; i++) {
		if (run->crews[i].serves)
			cli_crew_close(&run->crews[i]);
	}
}

static void stop_crews(struct run *run)
{
	uint64_t grace_ns = grace_of(run);
	uint64_t end_ns = petal_clock_now_ns() + grace_ns;
	struct timespec pause = { .tv_nsec = (long)PETAL_MS(20) };

	for (unsigned i = 0; i < run->crew_count; i++)
		cli_crew_stop(&run->crews[i], grace_ns);
	await_servers(run);
	while (poll_crews(run) > 0 && petal_clock_now_ns() < end_ns)
		nanosleep(&pause, NULL);
	for (unsigned i = 0; i < run->crew_count; i++)
		cli_crew_close(&run->crews[i]);
	cli_remains_end(CLI_REMAINS_RUN, 0);
}

/* Looking. */

static uint64_t waiting(const struct petal_queue_counts *counts)
{
	return counts->ready + counts->leased + counts->delayed +
	       counts->behind;
}

static void look_at_queues(struct run *run, uint64_t now_ns)
{
	uint64_t leased = 0, done = run->link.look.done;

	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		if (waiting(&run->link.look.counts[i]) > 0)
			run->busy_ns[i] = now_ns;
		leased += run->link.look.counts[i].leased;
	}
	/* A look is no snapshot, so it can miss a message that goes round a cycle. */
	if (done != run->done)
		run->idle = 0;
	run->done = done;
	/* After the queues: who was done before has put what came of it. */
	for (unsigned i = 0; i < run->crew_count; i++) {
		run->unseen[i] = run->plan.workers[i].once
					 ? cli_board_busy(&run->board, i)
					 : 0;
		leased += run->unseen[i];
	}
	if (leased == 0 && run->settled_ns > now_ns + LINGER_NS)
		run->settled_ns = now_ns + LINGER_NS;
}

static void look_at_alarms(struct run *run, uint64_t now_ns)
{
	for (unsigned i = 0; i < run->plan.pipeline.queue_count; i++) {
		struct cli_alarm *alarm = &run->alarms[i];

		if (cli_alarm_look(alarm, &run->plan.alarms[i], now_ns,
				   &run->link.look.counts[i]))
			fail("queue '%s' %s: %" PRIu64 " messages are ready, "
			     "the oldest for %.1f s",
			     run->plan.pipeline.queues[i].name,
			     alarm->is_on ? "is above its alarm limits"
					  : "is below its alarm limits again",
			     alarm->ready, (double)alarm->age_ns / 1e9);
	}
}

/* Returns -1 if petal run --until-done would wait for ever. */
static int look_at_cycle(struct run *run, uint64_t now_ns)
{
	const struct cli_pipeline *pipeline = &run->plan.pipeline;
	uint64_t data_bytes = run->link.look.data_bytes;
	struct cli_cycle_sample sample = {
		.done = run->done,
		.is_full = run->link.look.used_bytes > data_bytes / 8 * 3,
	};
	const struct petal_pipeline_worker *closer = NULL;
	enum cli_cycle_news news;

	for (unsigned i = 0; i < pipeline->worker_count; i++) {
		const struct petal_pipeline_worker *worker =
			&pipeline->workers[i];
		struct petal_queue_counts counts = counts_of(run, worker);
		uint64_t takes_ns =
			worker->tries * (worker->timeout_ns + worker->retry_ns);

		sample.ready += counts.ready;
		sample.leased += counts.leased + run->unseen[i];
		if (takes_ns > sample.longest_ns)
			sample.longest_ns = takes_ns;
		if (pipeline->cycles[i])
			closer = worker;
	}
	news = closer == NULL ? CLI_CYCLE_NOTHING
			      : cli_cycle_look(&run->cycle, now_ns, &sample);
	if (news == CLI_CYCLE_MOVES)
		fail("the cycle of worker '%s' moves again", closer->name);
	else if (news == CLI_CYCLE_STANDS && sample.is_full)
		fail("the cycle of worker '%s' stands still, because its ring "
		     "is full: remove messages by petal take, or enlarge the "
		     "ring by petal ring resize %s",
		     closer->name, run->plan.ring);
	else if (news == CLI_CYCLE_STANDS)
		fail("the cycle of worker '%s' stands still: petal status %s "
		     "shows whether a journal is full, or a node is away",
		     closer->name, PETAL_QUOTED(run->plan.path));
	else if (news == CLI_CYCLE_HOPELESS && run->until_done)
		return fail(
			"gives up, because the ring stays full; its messages are kept");
	return 0;
}

/* Nothing waits for this worker, and nothing is on its way to it. */
static bool has_nothing(const struct run *run,
			const struct petal_pipeline_worker *worker)
{
	for (unsigned i = 0; i < worker->input_count; i++) {
		uint32_t queue = worker->inputs[i];

		if ((run->link.look.given >> queue & 1) == 0 ||
		    waiting(&run->link.look.counts[queue - 1]) > 0)
			return false;
	}
	return true;
}

static uint32_t kinds_of(const struct run *run, unsigned worker)
{
	return run->crews[worker].serves
		       ? cli_serving_kinds(run->plan.workers[worker].actors,
					   &run->link.look)
		       : 0;
}

static bool have_nothing(const struct run *run, uint32_t kinds)
{
	for (; kinds != 0; kinds &= kinds - 1) {
		int i = __builtin_ctz(kinds);

		if ((run->link.look.given >> (i + 1) & 1) == 0 ||
		    waiting(&run->link.look.counts[i]) > 0)
			return false;
	}
	return true;
}

static bool is_idle(const struct run *run)
{
	for (unsigned i = 0; i < run->crew_count; i++) {
		if (!cli_crew_is_parked(&run->crews[i]) &&
		    (run->unseen[i] > 0 ||
		     !have_nothing(run, kinds_of(run, i)) ||
		     !has_nothing(run, run->crews[i].worker)))
			return false;
	}
	return run->link.look.sending == 0;
}

static bool is_any_parked(const struct run *run)
{
	for (unsigned i = 0; i < run->crew_count; i++)
		if (cli_crew_is_parked(&run->crews[i]))
			return true;
	return false;
}

static void show(const struct run *run)
{
	const struct cli_pipeline *pipeline = &run->plan.pipeline;
	const struct cli_look *look = &run->link.look;
	unsigned dead = petal_graph_dead(CLI_GRAPH(pipeline)) - 1;
	uint32_t kinds = cli_serving_kinds(CLI_PLAN_ALL_KINDS, look);
	const char *gap = "";

	if (!isatty(STDERR_FILENO))
		return;
	fputs("\r\033[K", stderr);
	for (unsigned i = 0; i < pipeline->queue_count || i == dead; i++) {
		const struct petal_queue_counts *counts =
			&run->link.look.counts[i];

		/* The dead, and queues of other files, show only messages. */
		if (((i == dead || pipeline->queues[i].slots == 0) &&
		     waiting(counts) == 0) ||
		    (kinds >> i & 1) != 0)
			continue;
		fprintf(stderr, "%s%s %" PRIu64 " waiting, %" PRIu64 " done",
			gap,
			i == dead ? PETAL_PIPELINE_DEAD
				  : pipeline->queues[i].name,
			waiting(counts), counts->done);
		gap = " | ";
	}
	for (; kinds != 0; kinds &= kinds - 1, gap = " | ") {
		int i = __builtin_ctz(kinds);

		fprintf(stderr,
			"%s%s %" PRIu64 " actors, %" PRIu64 " waiting, %" PRIu64
			" turns",
			gap, look->queues[i].name, look->states[i],
			waiting(&look->counts[i]), look->counts[i].done);
	}
	fflush(stderr);
}

/* One that ends by itself is a failure of the start; after that the others go on. */
static int look_at_petals(struct run *run, uint64_t now_ns)
{
	if (cli_petals_poll(&run->petals) == 0)
		return 0;
	if (!run->was_attached)
		return fail("%s", run->petals.error);
	if (now_ns >= run->told_ns) {
		fail("%s: it is started again", run->petals.error);
		run->told_ns = now_ns + TELL_NS;
	}
	return 0;
}

/* Once for each thing that it waits for. */
static void say_wait(struct run *run, uint64_t now_ns)
{
	const uint64_t silent = run->attached ? run->link.look.silent : 0;
	char why[CLI_WHY_BYTES], shard[PETAL_QUEUE_NAME_BYTES];

	if (run->why_ns == 0)
		run->why_ns = now_ns + CLI_WHY_NS;
	if (now_ns < run->why_ns)
		return;
	run->why_ns = now_ns + CLI_WHY_NS;
	if (silent == 0) {
		cli_why(&run->plan, run->link.why, why);
	} else {
		petal_lanes_name(run->plan.ring,
				 (unsigned)__builtin_ctzll(silent), shard);
		snprintf(
			why, sizeof(why),
			"shard '%s' does not answer, and the workers serve the others: "
			"see petal status",
			shard);
	}
	if (strcmp(why, run->why) != 0)
		fail("waits: %s", why);
	strcpy(run->why, why);
}

/* Workers keep the keys that they have when a new file is none, and say nothing. */
static void look_at_keys(struct run *run, uint64_t now_ns)
{
	char error[PETAL_SETTINGS_ERROR_BYTES];
	bool are_bad;

	if (run->seen.base == NULL || now_ns < run->keys_ns)
		return;
	run->keys_ns = now_ns + PETAL_S(1);
	are_bad = cli_secrets_check_all(&run->plan, error) < 0;
	if (are_bad && !run->are_keys_bad)
		fail("%s; the workers go on with the keys that they have",
		     error);
	run->are_keys_bad = are_bad;
}

/* Returns 0 to wait on. */
static int await_ring(struct run *run, uint64_t now_ns)
{
	say_wait(run, now_ns);
	if (run->patience_ns != 0 && now_ns - run->seen_ns >= run->patience_ns)
		return fail("gives up: %s",
			    run->why[0] != '\0' ? run->why : run->link.why);
	if (!run->was_attached && run->plan.own[0] != '\0' &&
	    run->patience_ns == 0 && now_ns >= run->begin_ns + START_NS)
		return fail(
			"the ring did not open within a minute: see the logs in '%s'",
			run->plan.own);
	return 0;
}

/* Workers serve the other shards. None may leave, because a silent one may have work for it. */
static int await_shard(struct run *run, uint64_t now_ns)
{
	look_at_queues(run, now_ns);
	expect_messages(run);
	run->idle = 0;
	return fit_crews(run, now_ns) < 0 ? -1 : await_ring(run, now_ns);
}

static int turn(struct run *run)
{
	uint64_t now_ns = petal_clock_now_ns();
	int err;

	if ((run->plan.own[0] != '\0' && look_at_petals(run, now_ns) < 0) ||
	    follow_file(run) < 0)
		return -1;
	err = run->attached ? look(run) : attach(run);
	if (err < 0)
		return -1;
	look_at_keys(run, now_ns);
	poll_crews(run);
	if (run->plan.is_program)
		follow_program(run, now_ns);
	end_remains(run);
	if (err == 0)
		return await_ring(run, now_ns);
	now_ns = petal_clock_now_ns();
	if (run->link.look.silent != 0)
		return await_shard(run, now_ns);
	/* The time without the ring says nothing about a cycle. */
	if (now_ns - run->seen_ns > CLI_WHY_NS && !run->cycle.is_said)
		run->cycle.moved_ns = 0;
	run->seen_ns = now_ns;
	run->why[0] = '\0';
	run->why_ns = 0;
	if (run->epoch != run->link.look.epoch)
		begin_epoch(run);
	cli_chaos_step(&run->chaos, now_ns,
		       run->plan.own[0] == '\0' ? NULL : &run->petals,
		       run->crews, run->crew_count);
	look_at_queues(run, now_ns);
	look_at_alarms(run, now_ns);
	if (look_at_cycle(run, now_ns) < 0)
		return -1;
	show(run);
	err = fit_crews(run, now_ns);
	run->idle = is_idle(run) ? run->idle + 1 : 0;
	return err;
}

static void say_refused(const struct run *run)
{
	const struct petal_secret_seen *seen;
	uint64_t refused;

	if (run->seen.base == NULL)
		return;
	seen = petal_segment_body(&run->seen);
	refused = petal_load(&seen->refused, PETAL_RELAXED);
	if (refused > 0)
		fail("sealed messages were refused %" PRIu64
		     " times: petal take %s dead shows why",
		     refused, PETAL_QUOTED(run->plan.path));
}

static int work(struct run *run)
{
	const struct petal_queue_counts *dead =
		&run->link.look.counts[petal_graph_dead(
					       CLI_GRAPH(&run->plan.pipeline)) -
				       1];
	int err = open_crews(run);
	bool is_parked;

	run->begin_ns = run->seen_ns = petal_clock_now_ns();
	while (err == 0 && !(run->until_done && run->idle >= IDLE_LOOKS) &&
	       !is_told_to_end(run, LOOK_NS))
		err = turn(run);
	is_parked = is_any_parked(run);
	stop_crews(run);
	if (isatty(STDERR_FILENO))
		fputc('\n', stderr);
	say_refused(run);
	if (run->until_done && waiting(dead) > 0)
		err = fail("%" PRIu64 " messages were given up: petal take "
			   "%s dead shows why",
			   waiting(dead), PETAL_QUOTED(run->plan.path));
	if (run->until_done && run->has_doubts)
		err = fail("some results may be wrong, because a kept program "
			   "wrote a surplus line");
	return err < 0 || is_parked ? 1 : 0;
}

/* Beginning. */

/* A pipeline works without them. */
static void open_spans(struct run *run)
{
	int err = cli_spans_open(run->spans_path, "", &run->spans);

	if (err == 0)
		return;
	fail("cannot write spans to '%s', and goes on without them: %s",
	     run->spans_path, petal_strerror(err));
	run->spans_path = NULL;
}

/* So that a worker refuses the copy of a message that another one has had. */
static int open_seen(struct run *run)
{
	const struct petal_segment_options options = {
		.name = "petal-seen",
		.body_bytes = sizeof(struct petal_secret_seen),
		.huge = PETAL_SEGMENT_HUGE_OFF,
	};

	for (uint32_t i = 1; i <= run->plan.pipeline.queue_count; i++) {
		if (cli_plan_key(&run->plan, i) != NULL)
			return petal_segment_open(&options, &run->seen);
	}
	return 0;
}

/* The workers change their directory. */
static void anchor_certificates(void)
{
	const char *given = getenv("PETAL_CA_FILE");
	char path[PATH_MAX];

	if (given != NULL && given[0] != '/' && realpath(given, path) != NULL)
		setenv("PETAL_CA_FILE", path, 1);
}

static int start(struct run *run)
{
	ssize_t n = readlink("/proc/self/exe", run->self, PATH_MAX - 1);
	int err;

	run->signal_fd = petal_signals_open();
	if (n <= 0 || run->signal_fd < 0)
		return fail("cannot start: %s", strerrordesc_np(errno));
	run->self[n] = '\0';
	run->link.plan = &run->plan;
	run->link.is_lenient = true;
	anchor_certificates();
	cli_remains_name();
	prctl(PR_SET_CHILD_SUBREAPER, 1);
	err = cli_board_open(&run->board);
	if (err == 0)
		err = open_seen(run);
	if (err < 0)
		return fail("cannot start: %s", petal_strerror(err));
	cli_board_post(&run->board, &run->plan);
	if (run->plan.own[0] == '\0')
		return 0;
	if (mkdir(run->plan.own, 0700) < 0 && errno != EEXIST)
		return fail("cannot make '%s': %s", run->plan.own,
			    strerrordesc_np(errno));
	/* A ring grows with its messages and states, as far as the journals allow. */
	err = cli_petals_open(&run->petals, run->plan.own, "tcp", NULL,
			      cli_plan_has_actors(&run->plan)
				      ? PETAL_LOG_DATA_BYTES_MAX
			      : run->plan.has_memory ? run->plan.memory_bytes
						     : 0);
	return err < 0 || cli_petals_start(&run->petals) < 0
		       ? fail("%s", run->petals.error)
		       : 0;
}

static void usage(FILE *to)
{
	fputs("Usage: petal run [--until-done] [--add-queues] [--spans OUT]\n"
	      "                 [--chaos SECONDS [--seed N]] [--url URL]\n"
	      "                 [--patience SECONDS|forever] FILE\n"
	      "       petal run [OPTION]... [--ring NAME] [--count COUNT] [--memory SIZE]\n"
	      "                 [--level LEVEL] [--shards N] [--reload] PROGRAM | -- COMMAND...\n\n"
	      "Runs the pipeline that FILE describes: queues, and workers that take and put\n"
	      "their messages. Meanwhile, you can use petal put, petal take and petal graph in\n"
	      "other terminals.\n\n"
	      "With a PROGRAM, such as bank.py, runs and scales workers for its durable actors.\n"
	      "Meanwhile, petal ask and programs in this directory reach them.\n\n"
	      "  --until-done     exit when no message waits for a worker\n"
	      "  --add-queues     if the ring lacks some queues of FILE, add them\n"
	      "  --spans OUT      append a span to the file OUT for each handled message that\n"
	      "                   has a trace, for OpenTelemetry\n"
	      "  --chaos SECONDS  test the pipeline: kill one of its processes about every\n"
	      "                   SECONDS seconds, 2 to 3600\n"
	      "  --seed N         number from which --chaos derives the moments and the order\n"
	      "                   of the kills\n"
	      "  --url URL        use the nodes at petal://HOST,HOST, whatever FILE says\n"
	      "  --patience SECONDS|forever\n"
	      "                   timeout for a ring that does not respond\n"
	      "  --ring NAME      the program's ring; default: its name, without extension\n"
	      "  --count COUNT    its processes, such as 2 or '1 to 8'; default: 1 to the CPUs\n"
	      "  --memory SIZE    the memory of its new ring, such as 256M\n"
	      "  --level LEVEL    the least level of its ring (default disk2)\n"
	      "  --shards N       the shards of its new ring, each with its own primary\n"
	      "  --reload         restart its processes when its file or an imported one changes\n",
	      to);
}

/* Returns the exit status after a failure, or -1. */
static int load_plan(int argc, char **argv,
		     const struct cli_plan_program *given,
		     struct cli_plan *plan)
{
	char error[PETAL_SETTINGS_ERROR_BYTES];
	const char *first = argv[optind];
	bool has_dashes = strcmp(argv[optind - 1], "--") == 0;
	bool is_program = first != NULL &&
			  (cli_plan_is_program(first) ||
			   (has_dashes &&
			    (optind < argc - 1 || access(first, F_OK) < 0)));
	int err;

	if (!is_program && optind != argc - 1) {
		usage(stderr);
		return 2;
	}
	if (!is_program && (given->ring != NULL || given->count != NULL ||
			    given->memory != NULL || given->level != NULL ||
			    given->shards != NULL)) {
		fail("--ring, --count, --memory, --level and --shards are for a program: "
		     "expected the keys of these names in '%s'",
		     first);
		return 2;
	}
	err = is_program
		      ? cli_plan_of_program(argv + optind, given, plan, error)
		      : cli_plan_load_at(first, given->url, plan, error);
	if (err == 0 && is_program)
		err = cli_plan_check_python(argv[optind], error);
	if (error[0] != '\0')
		fail("%s", error);
	return err < 0 ? 2 : -1;
}

int cli_run(int argc, char **argv)
{
	struct run *run = &the_run;
	const char *seconds = NULL, *seed = NULL, *patience = NULL;
	struct cli_plan_program given = { 0 };
	bool reloads = false;
	const struct cli_option options[] = {
		{ "until-done", .flag = &run->until_done },
		{ "add-queues", .flag = &run->adds },
		{ "spans", .text = &run->spans_path },
		{ "chaos", .text = &seconds },
		{ "seed", .text = &seed },
		{ "url", .text = &given.url },
		{ "ring", .text = &given.ring },
		{ "count", .text = &given.count },
		{ "memory", .text = &given.memory },
		{ "level", .text = &given.level },
		{ "shards", .text = &given.shards },
		{ "patience", .text = &patience },
		{ "reload", .flag = &reloads },
		{ 0 },
	};
	char error[PETAL_SETTINGS_ERROR_BYTES];
	int code = cli_option_read(argc, argv, options, usage);

	if (code >= 0)
		return code;
	if (!cli_chaos_read(&run->chaos, seconds, seed) ||
	    !cli_call_read_patience("run", patience, &run->patience_ns))
		return 2;
	code = load_plan(argc, argv, &given, &run->plan);
	if (code >= 0)
		return code;
	if (!cli_reload_open(&run->reload,
			     run->plan.is_program
				     ? cli_plan_program_among(argv + optind)
				     : NULL,
			     reloads) &&
	    reloads) {
		fail("--reload has no file to watch: expected a PROGRAM, or one in the COMMAND");
		return 2;
	}
	if (cli_secrets_check_all(&run->plan, error) < 0) {
		fail("%s", error);
		return 2;
	}
	if (lacks_shell(&run->plan)) {
		fail("the commands of workers need " CLI_SHELL_PATH
		     ", which this host lacks: install bash");
		return 1;
	}
	/* Workers that die are started again, whether anybody reads what we say or not. */
	petal_outlet_open("petal run");
	open_spans(run);
	code = start(run) == 0 ? work(run) : 1;
	cli_reload_close(&run->reload);
	cli_link_close(&run->link);
	cli_spans_close(&run->spans);
	petal_segment_close(&run->board.segment);
	petal_segment_close(&run->seen);
	cli_petals_close(&run->petals);
	bury(run);
	return code;
}
