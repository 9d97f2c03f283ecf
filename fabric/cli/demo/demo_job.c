/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the job of the demo, and kills in the middle of it:
 *
 * 1. A worker that has a message: see line.h.
 * 2. A node that is not the primary.
 * 3. The primary, together with all workers. Levels below mem2 do not promise to survive that, so
 *    they skip this kill.
 *
 * petal run restarts all of them. Before it kills a node, the demo waits until all three nodes have
 * all records, because level mem2 survives the loss of only one node at a time. It holds back half
 * of the records for the third kill, and the last record until after that kill. So the kills hit a
 * running job, however fast the machine is.
 *
 * Rejected: petal run --chaos. It kills by the clock, so a short job would end before its first
 * kill, and it cannot choose the primary or a worker that has a message.
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/cli/demo/demo.h"
#include "fabric/cli/demo/line.h"
#include "fabric/cli/local/petals.h"
#include "fabric/cli/pipeline/remains.h"
#include "fabric/program/ask.h"
#include "fabric/ring/attach.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/mix.h"

#define ASK_NS PETAL_MS(500)
#define CHILDREN_MAX (2 * DEMO_WORKERS_MAX) /* of petal run */

/* Nested waits for this event share one timeout. */
static const char a_primary[] = "a primary and its backups";

static uint64_t number_of(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

/* Waiting, while records and results flow. */

static int await_results(struct demo *demo, uint64_t count)
{
	while (demo->census.results < count) {
		if (demo_pipeline_step(demo, -1, "the next result") < 0)
			return -1;
	}
	return 0;
}

static void has_ended(struct petal_client_call *call)
{
	call->context = NULL;
}

/* Repeats a call until it succeeds, because a failover may cut it short. */
static int await_call(struct demo *demo, struct petal_client_call given,
		      const char *awaited)
{
	static struct petal_client_call
		call; /* open until the client is closed */
	struct petal_client *client = demo->link.client;

	do {
		int err;

		call = given;
		call.size = sizeof(call);
		call.deadline_ns = PETAL_CLOCK_NEVER;
		call.done = has_ended;
		call.context = demo;
		err = petal_client_start(client, &call);
		if (err < 0)
			return demo_fail(demo, "cannot wait for %s: %s",
					 awaited, petal_strerror(err));
		petal_client_step(client, 0);
		do {
			if (demo_pipeline_step(demo, petal_client_fd(client),
					       awaited) < 0)
				return -1;
			petal_client_step(client, 0);
		} while (call.context != NULL);
	} while (call.result < 0);
	return 0;
}

/* A put reaches level disk3 only when all three nodes have it, and all records before it. */
static int await_all_nodes(struct demo *demo)
{
	static struct petal_output probe = { .bytes = "probe", .length = 5 };

	probe.queue =
		(uint32_t)petal_client_queue(demo->link.client, DEMO_QUEUE_OWN);
	probe.expires_ns = PETAL_MS(1); /* so that it keeps no memory */
	return await_call(demo,
			  (struct petal_client_call){
				  .verb = PETAL_CLIENT_FORWARD,
				  .outputs = &probe,
				  .output_count = 1,
				  .level = PETAL_LEVEL_DISK3,
			  },
			  "a node to catch up");
}

static int await_empty(struct demo *demo, const char *queue)
{
	return await_call(demo,
			  (struct petal_client_call){
				  .verb = PETAL_CLIENT_DRAIN,
				  .queue = (uint32_t)petal_client_queue(
					  demo->link.client, queue),
			  },
			  "an empty queue");
}

/* The ring. */

/* Waits for a primary, and adds its new redeliveries and refusals. Each epoch counts from 0. */
static int look(struct demo *demo)
{
	const struct cli_look *now = &demo->link.look;
	const int i = petal_client_queue(demo->link.client, DEMO_QUEUE_IN) - 1;
	const uint64_t epoch = now->epoch;
	struct petal_queue_counts before = now->counts[i];

	while (cli_link_look(&demo->link, 0) < 0) {
		if (demo_pipeline_step(demo, petal_client_fd(demo->link.client),
				       a_primary) < 0)
			return -1;
	}
	if (now->epoch != epoch)
		before = (struct petal_queue_counts){};
	demo->redelivered += now->counts[i].redelivered - before.redelivered;
	demo->stale += now->counts[i].stale - before.stale;
	return 0;
}

/* Returns the status of node number @i, from 0; or NULL if it does not answer. */
static json_t *status_of(const struct demo *demo, unsigned i)
{
	struct petal_node node;
	json_t *status = NULL;

	if (petal_node_attach_within(demo->link.plan->dirs[i], ASK_NS, &node) <
	    0)
		return NULL;
	petal_node_status(&node, &status);
	petal_node_detach(&node);
	return status;
}

static const json_t *ring_of(const json_t *status)
{
	return json_array_get(json_object_get(status, "rings"), 0);
}

/* Returns the status of a node that has this role in the ring, or NULL. @first is asked first. */
static json_t *find_node(struct demo *demo, const char *role, unsigned first)
{
	while (look(demo) == 0) {
		for (unsigned i = first; i < first + CLI_PETALS; i++) {
			json_t *status = status_of(demo, i % CLI_PETALS);

			if (strcmp(cli_ask_text(ring_of(status), "role"),
				   role) == 0)
				return status;
			json_decref(status);
		}
		if (demo_pipeline_step(demo, -1, a_primary) < 0)
			break;
	}
	return NULL;
}

int demo_job_ways(struct demo *demo)
{
	json_t *status = find_node(demo, "primary", 0), *member;
	const char *first = NULL;
	size_t i;

	if (status == NULL)
		return -1;
	strcpy(demo->way, "unknown");
	json_array_foreach (json_object_get(ring_of(status), "members"), i,
			    member) {
		const char *way =
			json_string_value(json_object_get(member, "way"));

		if (way != NULL && first == NULL)
			snprintf(demo->way, sizeof(demo->way), "%s",
				 first = way);
		else if (way != NULL && strcmp(way, first) != 0)
			snprintf(demo->way, sizeof(demo->way), "%s and %s",
				 first, way);
	}
	json_decref(status);
	return 0;
}

/* The workers. */

static bool is_worker(pid_t pid)
{
	char path[32], words[PATH_MAX + 16] = "";
	FILE *file;

	snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)pid);
	file = fopen(path, "re");
	if (file == NULL)
		return false;
	words[fread(words, 1, sizeof(words) - 2, file)] = '\0';
	fclose(file);
	return strcmp(words + strlen(words) + 1, "run-worker") == 0;
}

static bool is_known(const struct demo *demo, pid_t pid)
{
	for (unsigned i = 0; i < demo->options.workers; i++) {
		if (demo->workers[i] == pid)
			return true;
	}
	return false;
}

/* Waits until petal run has all its workers, and counts those that are new. */
static int find_workers(struct demo *demo)
{
	pid_t pids[CHILDREN_MAX];
	unsigned found;

	do {
		unsigned count;

		if (demo_pipeline_step(demo, -1, "the workers") < 0)
			return -1;
		count = cli_remains_children(demo->run_pid, pids, CHILDREN_MAX);
		found = 0;
		for (unsigned i = 0; i < count; i++) {
			if (is_worker(pids[i]))
				pids[found++] = pids[i];
		}
	} while (found != demo->options.workers);
	for (unsigned i = 0; i < found; i++)
		demo->worker_starts += !is_known(demo, pids[i]);
	memcpy(demo->workers, pids, found * sizeof(pids[0]));
	return 0;
}

/* The kills. */

static int kill_one(struct demo *demo, const char *what, const char *name,
		    pid_t pid)
{
	struct demo_kill *noted = &demo->kills[demo->kill_count++];

	*noted = (struct demo_kill){
		.what = what,
		.pid = pid,
		.at_results = demo->census.results,
	};
	snprintf(noted->name, sizeof(noted->name), "%s", name);
	if (pid <= 0 || (kill(pid, SIGKILL) < 0 && errno != ESRCH))
		return demo_fail(demo, "cannot kill process %d", (int)pid);
	return 0;
}

static int kill_worker(struct demo *demo)
{
	char path[PATH_MAX], pid[32] = "";
	int fd, err = 0;

	snprintf(path, sizeof(path), "%.*s/" LINE_FIFO, PATH_MAX - 16,
		 demo->dir);
	fd = mkfifo(path, 0600) < 0
		     ? -1
		     : open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0)
		return demo_fail(demo, "cannot make '%s': %s", path,
				 strerrordesc_np(errno));
	demo->allowed = (demo->input.records + 1) / 2;
	while (err == 0 && read(fd, pid, sizeof(pid) - 1) <= 0)
		err = demo_pipeline_step(demo, fd, "a worker to kill");
	if (err == 0)
		err = kill_one(demo, "worker", "",
			       (pid_t)strtol(pid, NULL, 10));
	close(fd);
	return err;
}

static int kill_node(struct demo *demo, const char *role, const char *what)
{
	json_t *status = find_node(demo, role,
				   1 + (unsigned)(demo->options.kill_seed % 2));
	int err;

	if (status == NULL)
		return -1;
	err = kill_one(demo, what, cli_ask_text(status, "name"),
		       (pid_t)number_of(status, "pid"));
	json_decref(status);
	return err;
}

static int kill_primary(struct demo *demo)
{
	const uint64_t records = demo->input.records;
	uint64_t begin_ns, epoch;
	int err;

	/* The next primary would not count the redelivery of the killed worker's message. */
	if (await_empty(demo, DEMO_QUEUE_IN) < 0 || await_all_nodes(demo) < 0 ||
	    find_workers(demo) < 0)
		return -1;
	demo->allowed = MAX(demo->allowed, records - 1);
	if (await_results(demo, records * 2 / 3) < 0 ||
	    kill_node(demo, "primary", "primary petal") < 0)
		return -1;
	begin_ns = petal_clock_now_ns();
	epoch = demo->link.look.epoch;
	for (unsigned i = 0; i < demo->options.workers; i++)
		kill(demo->workers[i], SIGKILL);
	while ((err = look(demo)) == 0 && demo->link.look.epoch == epoch) {
		if (demo_pipeline_step(demo, -1, a_primary) < 0)
			return -1;
	}
	demo->failover_ns = petal_clock_now_ns() - begin_ns;
	return err;
}

/* After how many results the first two kills come. Both points are in the first half. */
static void find_points(const struct demo *demo, uint64_t points[2])
{
	const uint64_t records = demo->input.records, half = (records + 1) / 2;
	const uint64_t seed = demo->options.kill_seed;
	const uint64_t one = petal_mix(seed + PETAL_MIX_STEP) % half;
	const uint64_t other = petal_mix(seed + 2 * PETAL_MIX_STEP) % half;

	points[0] = seed == 0 ? records / 6 : MIN(one, other);
	points[1] = seed == 0 ? records / 4 : MAX(one, other);
}

static int kill_all(struct demo *demo, uint64_t backup_point)
{
	if (kill_worker(demo) < 0 || await_results(demo, backup_point) < 0 ||
	    await_all_nodes(demo) < 0 || kill_node(demo, "backup", "petal") < 0)
		return -1;
	return demo->options.level < PETAL_LEVEL_MEM2 ? 0 : kill_primary(demo);
}

/* The queues say when the job is over, so that lost and repeated results are counted. */
static int finish(struct demo *demo)
{
	demo->allowed = demo->input.records;
	while (!demo->is_put) {
		if (demo_pipeline_step(demo, -1, "petal put") < 0)
			return -1;
	}
	if (await_empty(demo, DEMO_QUEUE_IN) < 0 ||
	    await_empty(demo, DEMO_QUEUE_OUT) < 0 ||
	    demo_pipeline_finish(demo) < 0)
		return -1;
	demo->ended_ns = petal_clock_now_ns();
	if (await_all_nodes(demo) < 0)
		return -1;
	demo->catch_up_ns = petal_clock_now_ns() - demo->ended_ns;
	return find_workers(demo) < 0 ? -1 : demo_job_ways(demo);
}

int demo_job_run(struct demo *demo)
{
	uint64_t points[2];

	find_points(demo, points);
	if (demo_pipeline_open(demo, points[0]) < 0 || find_workers(demo) < 0)
		return -1;
	demo->started_ns = petal_clock_now_ns();
	if (demo->options.kill && kill_all(demo, points[1]) < 0)
		return -1;
	return finish(demo);
}
