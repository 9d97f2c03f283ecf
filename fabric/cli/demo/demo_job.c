/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the job of the demo, and kills a worker and two nodes in the middle of the job.
 *
 * The source may send only as many records as the demo has allowed. At first these are half of the
 * records. The source may send the last records only after the last kill. So all kills happen in
 * the middle of the job, however fast the machine is, if there are at least four records.
 *
 * The demo kills:
 * - A worker that has a lease. The demo creates DEMO_STOP_FILE, and sends SIGUSR1 to all workers.
 *   The first one that gets a message stops itself. Then the demo sends it SIGKILL.
 * - A petald that is not the primary.
 * - The primary petald, together with all workers. The source and the clerk continue with the next
 *   primary, because they remember what they have sent and counted. This kill waits until the other
 *   killed petald has all records again, because level mem2 survives the loss of only one node at a
 *   time. At lower levels, the demo does not kill the primary.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/cli/demo/demo.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/mix.h"

#define LOOK_NS PETAL_MS(5)
#define STALL_NS PETAL_S(60)
#define END_NS PETAL_S(20)
#define WHOLE_NS PETAL_S(300) /* only ends a hang */
#define PROGRESS_NS PETAL_MS(200)

static const struct petal_restart_options once = {
	.policy = PETAL_RESTART_TEMPORARY,
};

/* Start one of our own commands: "petal NAME ARG...". */
static int start(struct demo *demo, const char *name, const char *const *args,
		 const struct petal_supervisor_pass *fds, uint32_t fd_count,
		 uint32_t *ret_child)
{
	const char *argv[12] = { demo->self, name };
	struct petal_supervisor_spec spec = {
		.name = name,
		.argv = argv,
		.restart = once,
		.fds = fds,
		.fd_count = fd_count,
	};
	int err;

	for (unsigned i = 0; args[i] != NULL && i < 9; i++)
		argv[i + 2] = args[i];
	err = petal_supervisor_start(demo->job_supervisor, &spec, ret_child);
	return err < 0 ? demo_fail(demo, "cannot start '%s': %s", name,
				   petal_strerror(err))
		       : 0;
}

static int start_source(struct demo *demo)
{
	const char *args[] = { demo->dir, demo->input.path,
			       petal_level_name(demo->options.level), NULL };
	struct petal_supervisor_pass pass = { .to = STDIN_FILENO };
	int ends[2], err;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return demo_fail(demo, "cannot make a pipe: %s",
				 strerrordesc_np(errno));
	pass.from = ends[0];
	demo->credit_fd = ends[1];
	err = start(demo, "demo-source", args, &pass, 1, &demo->source);
	close(ends[0]);
	return err;
}

static int start_keeper(struct demo *demo)
{
	char count[16];
	const char *args[] = { demo->dir, count,
			       petal_level_name(demo->options.level), NULL };
	struct petal_supervisor_pass pass = { .to = 3 };
	int ends[2], err;

	snprintf(count, sizeof(count), "%u", demo->options.workers);
	if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) < 0)
		return demo_fail(demo, "cannot make a pipe: %s",
				 strerrordesc_np(errno));
	pass.from = ends[1];
	demo->keeper_fd = ends[0];
	err = start(demo, "demo-supervisor", args, &pass, 1, &demo->keeper);
	close(ends[1]);
	return err;
}

static int start_clerk(struct demo *demo)
{
	const char *args[] = { demo->dir, demo->census_path,
			       petal_level_name(demo->options.level), NULL };

	snprintf(demo->census_path, sizeof(demo->census_path), "%.*s/census",
		 PATH_MAX - 16, demo->dir);
	return start(demo, "demo-clerk", args, NULL, 0, &demo->clerk);
}

/* Let the source send more records, up to a total. */
static int grant(struct demo *demo, uint64_t total)
{
	uint64_t more;

	if (total > demo->input.records)
		total = demo->input.records;
	if (total <= demo->granted)
		return 0;
	more = total - demo->granted;
	demo->granted = total;
	if (write(demo->credit_fd, &more, sizeof(more)) != sizeof(more) &&
	    !demo->source_done)
		return demo_fail(
			demo, "the process that sends the records has ended");
	return 0;
}

static void note_worker(struct demo *demo, pid_t pid)
{
	if (pid > 0 && demo->worker_count < 2 * DEMO_WORKERS_MAX)
		demo->workers[demo->worker_count++] = pid;
}

static void read_keeper(struct demo *demo)
{
	char bytes[1024], *line, *rest = bytes;
	ssize_t n;
	int pid;

	n = read(demo->keeper_fd, bytes, sizeof(bytes) - 1);
	if (n <= 0)
		return;
	bytes[n] = '\0';
	while ((line = strsep(&rest, "\n")) != NULL) {
		if (sscanf(line, "worker %d", &pid) == 1)
			note_worker(demo, pid);
		else if (strcmp(line, "restarted") == 0)
			demo->worker_restarts++;
	}
}

static int on_end(struct demo *demo, const struct petal_supervisor_event *event)
{
	bool failed = event->status != 0 || event->signal != 0;

	if (event->child == demo->source) {
		demo->source_done = true;
		demo->source_failed = failed;
	}
	if (failed || event->child == demo->keeper ||
	    event->child == demo->clerk)
		return demo_fail(demo, "%s (pid %d) ended early", event->name,
				 (int)event->pid);
	return 0;
}

static int poll_children(struct demo *demo)
{
	struct petal_supervisor_event events[8];
	int count;

	count = petal_supervisor_poll(demo->job_supervisor, events, 8);
	for (int i = 0; i < count; i++) {
		if (events[i].type == PETAL_SUPERVISOR_EXITED &&
		    on_end(demo, &events[i]) < 0)
			return -1;
	}
	read_keeper(demo);
	return demo_petals_poll(demo);
}

/* The kills. */

static void note_kill(struct demo *demo, const char *what, const char *name,
		      pid_t pid, uint64_t results)
{
	struct demo_kill *kill = &demo->kills[demo->kill_count++];

	kill->what = what;
	kill->name = name;
	kill->pid = pid;
	kill->at_results = results;
}

static bool is_stopped(pid_t pid)
{
	char path[64], line[256];
	const char *state = NULL;
	FILE *file;

	snprintf(path, sizeof(path), "/proc/%d/stat", (int)pid);
	file = fopen(path, "re");
	if (file != NULL && fgets(line, sizeof(line), file) != NULL)
		state = strrchr(line, ')');
	if (file != NULL)
		fclose(file);
	return state != NULL && strncmp(state, ") T", 3) == 0;
}

/* Any worker may get the next record, so all are asked. */
static int ask_to_stop(struct demo *demo)
{
	int fd;

	snprintf(demo->stop_path, sizeof(demo->stop_path),
		 "%.*s/" DEMO_STOP_FILE, PATH_MAX - 16, demo->dir);
	fd = open(demo->stop_path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0)
		return demo_fail(demo, "cannot write into '%s': %s", demo->dir,
				 strerrordesc_np(errno));
	close(fd);
	/* A worker that reports after this looks for the file without a signal. */
	read_keeper(demo);
	for (unsigned i = 0; i < demo->worker_count; i++)
		kill(demo->workers[i], SIGUSR1);
	return grant(demo, demo->granted + 1);
}

static int kill_worker(struct demo *demo, uint64_t results)
{
	if (demo->stop_path[0] == '\0')
		return ask_to_stop(demo);
	for (unsigned i = 0; i < demo->worker_count; i++) {
		pid_t pid = demo->workers[i];

		if (!is_stopped(pid) || kill(pid, SIGKILL) < 0)
			continue;
		demo->workers[i] = demo->workers[--demo->worker_count];
		note_kill(demo, "worker", "", pid, results);
		demo->worker_killed = true;
		break;
	}
	return 0;
}

static int kill_petal(struct demo *demo, uint64_t results)
{
	struct cli_petal *petal = NULL;
	bool whole = false;

	if (demo_petals_whole(demo, &whole) < 0 ||
	    demo_petals_primary(demo, &petal) < 0)
		return -1;
	demo->awaits_node = !whole;
	if (!whole)
		return 0;
	demo->victim = (unsigned)(petal - demo->petals.at + 1 +
				  (int)(demo->options.kill_seed % 2)) %
		       DEMO_PETALS;
	petal = &demo->petals.at[demo->victim];
	note_kill(demo, "petal", petal->name, petal->pid, results);
	demo->petal_killed = true;
	if (petal_supervisor_signal(demo->petals.supervisor, petal->child,
				    SIGKILL) < 0)
		return demo_fail(demo, "cannot kill node '%s'", petal->name);
	return 0;
}

/* With all its processes but the two that remember. */
static int kill_primary(struct demo *demo, uint64_t results)
{
	uint64_t begin_ns, epoch = demo->epoch;
	struct cli_petal *petal = NULL;

	if (demo_petals_primary(demo, &petal) < 0)
		return -1;
	begin_ns = petal_clock_now_ns();
	note_kill(demo, "primary petal", petal->name, petal->pid, results);
	demo->primary_killed = true;
	if (petal_supervisor_signal(demo->petals.supervisor, petal->child,
				    SIGKILL) < 0)
		return demo_fail(demo, "cannot kill node '%s'", petal->name);
	while (demo->worker_count > 0)
		kill(demo->workers[--demo->worker_count], SIGKILL);
	while (demo->epoch == epoch) {
		if (demo_petals_look(demo) < 0)
			return -1;
	}
	demo->failover_ns = petal_clock_now_ns() - begin_ns;
	return 0;
}

/* Levels below mem2 do not promise to survive that. */
static bool will_kill_primary(const struct demo *demo)
{
	return demo->options.level >= PETAL_LEVEL_MEM2 && demo->worker_killed &&
	       demo->petal_killed && !demo->primary_killed;
}

/* After how many results: at a third and at a half of the first half. */
static void kill_points(const struct demo *demo, uint64_t points[2])
{
	uint64_t half = demo->input.records / 2;
	uint64_t seed = demo->options.kill_seed;

	points[0] = half / 3;
	points[1] = half / 2;
	for (unsigned i = 0; i < 2 && seed != 0; i++) {
		/* One step a point. */
		seed += PETAL_MIX_STEP;
		points[i] = petal_mix(seed) % (half + 1);
	}
}

static int kill_some(struct demo *demo, const struct demo_counts *in,
		     uint64_t results)
{
	uint64_t points[2], rest;
	bool whole = false;

	if (!demo->options.kill)
		return grant(demo, demo->input.records);
	kill_points(demo, points);
	if (demo->has_failed_over)
		points[0] = points[1] = 0;
	if (!demo->worker_killed && results >= points[0] &&
	    kill_worker(demo, results) < 0)
		return -1;
	if (!demo->petal_killed && results >= points[1] &&
	    kill_petal(demo, results) < 0)
		return -1;
	if ((demo_petals_is_kill_unseen(demo) || will_kill_primary(demo)) &&
	    demo_petals_whole(demo, &whole) < 0)
		return -1;
	/* The next primary would not count the redelivery of the killed worker's message. */
	if (whole && will_kill_primary(demo) &&
	    (in->redelivered > 0 || demo->is_idle))
		return kill_primary(demo, results);
	if (demo->worker_killed && demo->petal_killed &&
	    (demo->primary_killed || demo->options.level < PETAL_LEVEL_MEM2))
		return grant(demo, demo->input.records);
	/* Something is kept for after the last kill. */
	rest = demo->input.records - demo->granted;
	if (in->done >= demo->granted && rest > 1)
		return grant(demo, demo->granted + (rest > 2 * DEMO_CREDIT_CHUNK
							    ? DEMO_CREDIT_CHUNK
							    : rest / 2));
	return 0;
}

/* Watching. */

static void show(struct demo *demo, const struct demo_counts *in,
		 const struct demo_counts *out)
{
	demo_progress(demo,
		      "%" PRIu64 " of %" PRIu64 " records in, %" PRIu64
		      " results, %" PRIu64 " counted%s%s",
		      in->enqueued, demo->input.records, out->enqueued,
		      out->done, demo->worker_killed ? ", worker killed" : "",
		      demo->primary_killed ? ", primary node killed"
		      : demo->petal_killed ? ", node killed"
					   : "");
}

/*
 * The demo holds back the last records until each kill is safe. That wait is not a stall of the
 * job, so it has a longer timeout, and the kill that ends it counts as progress.
 */
static int stalled(struct demo *demo, uint64_t done, uint64_t *last_done,
		   uint64_t *last_ns)
{
	uint64_t now_ns = petal_clock_now_ns();

	if (done + demo->kill_count != *last_done) {
		*last_done = done + demo->kill_count;
		*last_ns = now_ns;
	}
	if (now_ns - *last_ns < STALL_NS)
		return 0;
	if (demo->is_idle && (demo->awaits_node || will_kill_primary(demo)))
		return now_ns - *last_ns < WHOLE_NS
			       ? 0
			       : demo_fail(demo, "%s node did not catch up",
					   demo->awaits_node ? "a"
							     : "the killed");
	return demo_fail(demo,
			 "no record has moved on for a minute, after "
			 "%" PRIu64 " steps",
			 done);
}

static bool is_drained(const struct demo *demo, uint32_t queue)
{
	struct petal_client_call drain = {
		.size = sizeof(drain),
		.verb = PETAL_CLIENT_DRAIN,
		.deadline_ns = petal_clock_now_ns() + PROGRESS_NS,
		.queue = queue,
	};

	return petal_client_run(demo->client, &drain) == 0;
}

/* A look is no snapshot of both queues, so only a drain of each in turn is certain. */
static bool all_is_done(const struct demo *demo)
{
	return demo->source_done && demo->is_idle && is_drained(demo, 1) &&
	       is_drained(demo, 2);
}

static int watch(struct demo *demo)
{
	uint64_t last_done = 0, last_ns = petal_clock_now_ns(), shown_ns = 0;
	const struct demo_counts *in = &demo->counts[0],
				 *out = &demo->counts[1];

	do {
		if (demo_is_interrupted(demo) || poll_children(demo) < 0 ||
		    demo_petals_look(demo) < 0)
			return -1;
		if (kill_some(demo, in, out->enqueued) < 0 ||
		    stalled(demo, in->enqueued + in->done + out->done,
			    &last_done, &last_ns) < 0)
			return -1;
		if (petal_clock_now_ns() - shown_ns > PROGRESS_NS) {
			shown_ns = petal_clock_now_ns();
			show(demo, in, out);
		}
		demo_pause(demo, demo->keeper_fd, LOOK_NS);
	} while (!all_is_done(demo));
	demo->ended_ns = petal_clock_now_ns();
	if (demo_petals_look(demo) < 0)
		return -1;
	demo->redelivered = in->redelivered;
	demo->stale = in->stale;
	return 0;
}

/* The end. */

static int wait_end(struct demo *demo)
{
	struct petal_supervisor_event events[8];
	uint64_t end_ns = petal_clock_now_ns() + END_NS;

	petal_supervisor_stop(demo->job_supervisor, END_NS / 2);
	while (petal_supervisor_count(demo->job_supervisor) > 0) {
		if (petal_clock_now_ns() > end_ns)
			return demo_fail(demo, "the workers do not end");
		demo_pause(demo, petal_supervisor_fd(demo->job_supervisor),
			   LOOK_NS);
		petal_supervisor_poll(demo->job_supervisor, events, 8);
	}
	return 0;
}

static int read_census(struct demo *demo)
{
	json_error_t error;

	demo->census = json_load_file(demo->census_path, JSON_REJECT_DUPLICATES,
				      &error);
	if (demo->census == NULL)
		return demo_fail(demo, "the clerk left no census: %s",
				 error.text);
	demo->result_records =
		(uint64_t)json_integer_value(
			json_object_get(demo->census, "results")) +
		(uint64_t)json_integer_value(
			json_object_get(demo->census, "duplicated"));
	return 0;
}

/* The killed petal comes back and catches up, while nothing else happens. */
static int wait_whole(struct demo *demo)
{
	uint64_t begin_ns = petal_clock_now_ns();
	bool whole = false;

	while (!whole) {
		if (demo_is_interrupted(demo) || demo_petals_poll(demo) < 0 ||
		    demo_petals_whole(demo, &whole) < 0)
			return -1;
		if (petal_clock_now_ns() - begin_ns > WHOLE_NS)
			return demo_fail(demo,
					 "the killed node did not catch up");
		if (!whole)
			demo_pause(demo, -1, LOOK_NS);
	}
	demo->catch_up_ns = petal_clock_now_ns() - begin_ns;
	return 0;
}

int demo_job_run(struct demo *demo)
{
	struct petal_supervisor_options options = {
		.strategy = PETAL_SUPERVISOR_ONE_FOR_ONE,
		.children_max = 3,
	};
	int err;

	demo->credit_fd = demo->keeper_fd = -1;
	err = petal_supervisor_open(&options, &demo->job_supervisor);
	if (err < 0)
		return demo_fail(demo, "cannot start a supervisor: %s",
				 petal_strerror(err));
	demo->started_ns = petal_clock_now_ns();
	if (start_clerk(demo) < 0 || start_keeper(demo) < 0 ||
	    start_source(demo) < 0)
		return -1;
	if (grant(demo, (demo->input.records + 1) / 2) < 0 || watch(demo) < 0)
		return -1;
	if (wait_end(demo) < 0 || read_census(demo) < 0)
		return -1;
	return wait_whole(demo) < 0 ? -1 : demo_petals_ways(demo);
}

void demo_job_close(struct demo *demo)
{
	petal_supervisor_close(demo->job_supervisor);
	demo->job_supervisor = NULL;
	if (demo->stop_path[0] != '\0')
		unlink(demo->stop_path);
	if (demo->credit_fd > 0)
		close(demo->credit_fd);
	if (demo->keeper_fd > 0)
		close(demo->keeper_fd);
	demo->credit_fd = demo->keeper_fd = -1;
}
