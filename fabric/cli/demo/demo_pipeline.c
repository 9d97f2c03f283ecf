/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The demo writes a pipeline file, and uses it as a user would. petal run keeps the nodes and the
 * workers running, petal put gets the records by a pipe, and petal take prints the results into
 * another one. If one of these commands fails, its last line is the demo's error.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "actors/keys.h"
#include "actors/supervisor.h"
#include "fabric/cli/demo/demo.h"
#include "fabric/cli/demo/line.h"
#include "fabric/cli/local/layout.h"
#include "fabric/cli/local/petals.h"
#include "fabric/program/program.h"
#include "shm/clock.h"
#include "shm/error.h"

#define OBJECT "libpetalith-demo.so" /* demo_worker.c */
#define MEMORY_MIB 16u
#define PIPE_BYTES (64u << 10)
#define STEP_MS 5
#define STALL_NS PETAL_S(300) /* only ends a hang */
#define END_NS PETAL_S(60)
#define PROGRESS_NS PETAL_MS(200)

/* clang-format off */
#define PIPELINE \
	"# The pipeline of petal demo. petal-pipeline(5) describes each key.\n" \
	"[pipeline]\n" \
	"queues = " DEMO_QUEUE_IN ", " DEMO_QUEUE_OUT ", " DEMO_QUEUE_OWN "\n" \
	"level = %s\n" \
	"least_level = mem2 ; the price list needs each level\n" \
	"memory = %uM\n" \
	"\n" \
	"[worker parse]\n" \
	"take = " DEMO_QUEUE_IN "\n" \
	"put = " DEMO_QUEUE_OUT "\n" \
	"object = %s\n" \
	"count = %u\n"
/* clang-format on */

enum command { RUN, PUT, TAKE, COMMANDS };

static const char *const command_names[COMMANDS] = { "run", "put", "take" };

struct demo_pipeline {
	char self[PATH_MAX]; /* this program */
	char path[PATH_MAX]; /* the pipeline's file */
	struct cli_plan plan;
	struct petal_supervisor *supervisor;
	struct {
		uint32_t child; /* 0: not running */
		int log_fd;     /* its standard error; -1: not started */
		int pipe_fd;    /* our end of its input or output; -1: closed */
	} commands[COMMANDS];
	/* The lines on their way to petal put. */
	const char *next; /* in the input */
	uint64_t sent;    /* records */
	uint64_t marked;
	char lines[PIPE_BYTES + LINE_RECORD_BYTES];
	size_t line_bytes, written_bytes;
	/* The output of petal take. */
	char results[PIPE_BYTES];
	size_t result_bytes;
	uint64_t *names; /* for each record, a hash of its result's name; 0: none yet */
	const char *awaited;
	uint64_t moved_ns; /* the last result, or the begin of the wait */
	uint64_t shown_ns;
};

static struct demo_pipeline the_pipeline;

/* The commands. */

/* @argv: its first word is left to this function. */
static int start(struct demo *demo, enum command which, const char **argv)
{
	struct demo_pipeline *p = demo->pipeline;
	const bool is_put = which == PUT;
	struct petal_supervisor_pass fds[2] = {
		{ memfd_create("log", MFD_CLOEXEC), STDERR_FILENO },
		{ .to = is_put ? STDIN_FILENO : STDOUT_FILENO },
	};
	const struct petal_supervisor_spec spec = {
		.name = command_names[which],
		.argv = argv,
		.restart = { .policy = PETAL_RESTART_TEMPORARY },
		.fds = fds,
		.fd_count = which == RUN ? 1 : 2,
	};
	int ends[2], err;

	argv[0] = p->self;
	p->commands[which].log_fd = fds[0].from;
	if (fds[0].from < 0 || pipe2(ends, O_CLOEXEC) < 0)
		return demo_fail(demo, "cannot make a pipe: %s",
				 strerrordesc_np(errno));
	fds[1].from = ends[!is_put];
	p->commands[which].pipe_fd = ends[is_put];
	fcntl(ends[is_put], F_SETFL, O_NONBLOCK);
	err = petal_supervisor_start(p->supervisor, &spec,
				     &p->commands[which].child);
	close(fds[1].from);
	return err < 0 ? demo_fail(demo, "cannot start petal %s: %s", spec.name,
				   petal_strerror(err))
		       : 0;
}

/* Returns the last line of a command's standard error, without "petal run: "; or "". */
static const char *last_line(const struct demo *demo, enum command which)
{
	static const char prefix[] = "petal run: ";
	static char text[2 * DEMO_ERROR_BYTES];
	const int fd = demo->pipeline->commands[which].log_fd;
	const off_t from = lseek(fd, 0, SEEK_END) - (off_t)sizeof(text);
	const ssize_t length = pread(fd, text, sizeof(text), MAX(from, 0));
	const char *line;

	text[MAX(length - 1, 0)] = '\0';
	line = strrchr(text, '\n') == NULL ? text : strrchr(text, '\n') + 1;
	return strstr(line, prefix) == line ? line + strlen(prefix) : line;
}

static int note_end(struct demo *demo, enum command which,
		    const struct petal_supervisor_event *event)
{
	demo->pipeline->commands[which].child = 0;
	if (event->cause == PETAL_SUPERVISOR_BY_STOP)
		return 0;
	if (event->signal != 0 || (event->status == 0 && which != PUT))
		return demo_fail(demo, "petal %s (pid %d) was ended early",
				 event->name, (int)event->pid);
	if (event->status != 0)
		return demo_fail(demo, "%s", last_line(demo, which));
	demo->is_put = true;
	return 0;
}

static int poll_commands(struct demo *demo)
{
	struct demo_pipeline *p = demo->pipeline;
	struct petal_supervisor_event events[8];
	const int count = petal_supervisor_poll(p->supervisor, events, 8);
	int err = 0;

	for (int i = 0; i < count; i++) {
		enum command which = RUN;

		while (strcmp(command_names[which], events[i].name) != 0)
			which++;
		if (events[i].type == PETAL_SUPERVISOR_STARTED && which == RUN)
			demo->run_pid = events[i].pid;
		if (events[i].type == PETAL_SUPERVISOR_EXITED)
			err |= note_end(demo, which, &events[i]);
	}
	return err;
}

/* Records and results. */

/* Returns whether the pipe is full. A failure of petal put shows in its exit status. */
static bool send_records(struct demo *demo)
{
	struct demo_pipeline *p = demo->pipeline;
	const char *end = demo->input.bytes + demo->input.length;
	int *fd = &p->commands[PUT].pipe_fd;
	ssize_t n;

	if (*fd < 0)
		return false;
	if (p->written_bytes == p->line_bytes)
		p->written_bytes = p->line_bytes = 0;
	while (p->sent < demo->allowed && p->line_bytes < PIPE_BYTES) {
		struct line_record record = {
			.number = p->sent,
			.is_marked = p->sent == p->marked,
		};

		record.bytes = stanza_next(&p->next, end, &record.length);
		p->line_bytes +=
			line_record_write(&record, p->lines + p->line_bytes);
		p->sent++;
	}
	n = write(*fd, p->lines + p->written_bytes,
		  p->line_bytes - p->written_bytes);
	p->written_bytes += (size_t)MAX(n, 0);
	if (p->written_bytes < p->line_bytes || p->sent < demo->allowed)
		return true;
	if (p->sent == demo->input.records) {
		close(*fd);
		*fd = -1;
	}
	return false;
}

/*
 * After a failover, petal take may print a message again, with the same name. A second result for
 * a record would have another name.
 */
static int count_result(struct demo *demo, const char *line)
{
	struct demo_pipeline *p = demo->pipeline;
	const char *tab = strchr(line, '\t');
	struct stanza_result result;
	uint64_t name;

	if (tab == NULL || line_result_read(tab + 1, &result) < 0 ||
	    result.number >= demo->input.records)
		return demo_fail(demo, "a result is damaged: '%.100s'", line);
	name = petal_keys_hash(line, (size_t)(tab - line)) | 1;
	if (p->names[result.number] == 0) {
		p->names[result.number] = name;
		census_add(&demo->census, &result);
	}
	demo->duplicated += p->names[result.number] != name;
	return 0;
}

/* Returns 1 if there was output, 0 if there was none, or -1. */
static int read_results(struct demo *demo)
{
	struct demo_pipeline *p = demo->pipeline;
	const ssize_t n = read(p->commands[TAKE].pipe_fd,
			       p->results + p->result_bytes,
			       sizeof(p->results) - p->result_bytes);
	char *line = p->results, *end;

	if (n <= 0)
		return 0;
	p->moved_ns = petal_clock_now_ns();
	p->result_bytes += (size_t)n;
	while ((end = memchr(line, '\n', p->result_bytes)) != NULL) {
		*end++ = '\0';
		if (count_result(demo, line) < 0)
			return -1;
		p->result_bytes -= (size_t)(end - line);
		line = end;
	}
	memmove(p->results, line, p->result_bytes);
	return 1;
}

static void show(struct demo *demo, uint64_t now_ns)
{
	static const char *const killed[] = {
		"",
		", worker killed",
		", worker killed, node killed",
		", worker killed, primary node killed",
	};
	struct demo_pipeline *p = demo->pipeline;

	if (demo->started_ns == 0 || now_ns - p->shown_ns < PROGRESS_NS)
		return;
	p->shown_ns = now_ns;
	demo_progress(demo,
		      "%" PRIu64 " of %" PRIu64 " records in, %" PRIu64
		      " results%s",
		      p->sent, demo->input.records, demo->census.results,
		      killed[demo->kill_count]);
}

int demo_pipeline_step(struct demo *demo, int fd, const char *awaited)
{
	struct demo_pipeline *p = demo->pipeline;
	struct pollfd fds[] = {
		{ send_records(demo) ? p->commands[PUT].pipe_fd : -1, POLLOUT,
		  0 },
		{ p->commands[TAKE].pipe_fd, POLLIN, 0 },
		{ fd, POLLIN, 0 },
	};
	uint64_t now_ns;

	poll(fds, 3, STEP_MS);
	if (demo_is_interrupted(demo) || poll_commands(demo) < 0 ||
	    read_results(demo) < 0)
		return -1;
	now_ns = petal_clock_now_ns();
	if (awaited != p->awaited)
		p->moved_ns = now_ns;
	p->awaited = awaited;
	if (now_ns - p->moved_ns > STALL_NS)
		return demo_fail(
			demo,
			"has waited for %s for five minutes; the last line of petal run is: %s",
			awaited, last_line(demo, RUN));
	show(demo, now_ns);
	return 0;
}

/* Beginning and end. */

static int write_file(struct demo *demo)
{
	struct demo_pipeline *p = demo->pipeline;
	char object[PATH_MAX];
	FILE *file;

	if (!cli_program_find_library("fabric", OBJECT, object))
		return demo_fail(demo,
				 "the code of its workers is missing: '%s'",
				 object);
	file = fopen(p->path, "we");
	if (file != NULL)
		fprintf(file, PIPELINE, petal_level_name(demo->options.level),
			MEMORY_MIB, object, demo->options.workers);
	if (file == NULL || fclose(file) != 0)
		return demo_fail(demo, "cannot write '%s': %s", p->path,
				 strerrordesc_np(errno));
	return 0;
}

/*
 * petal run continues with the nodes that it finds beside the file. So they get the demo's provider
 * and address, and PETAL_DIRS or PETAL_URL cannot lead to the user's own cluster.
 */
static int configure_nodes(struct demo *demo)
{
	static struct cli_petals petals;
	char dir[PATH_MAX];
	int err;

	snprintf(dir, sizeof(dir), "%.*s.petals", PATH_MAX - 16,
		 demo->pipeline->path);
	if (mkdir(dir, 0700) < 0)
		return demo_fail(demo, "cannot make '%s': %s", dir,
				 strerrordesc_np(errno));
	err = cli_petals_open(&petals, dir, demo->options.provider,
			      demo->options.address, MEMORY_MIB << 20);
	cli_petals_close(&petals);
	return err < 0 ? demo_fail(demo, "%s", petals.error) : 0;
}

static int find_ring(struct demo *demo)
{
	struct demo_pipeline *p = demo->pipeline;
	char error[PETAL_SETTINGS_ERROR_BYTES];

	if (cli_plan_load(p->path, &p->plan, error) < 0)
		return demo_fail(demo, "%s", error);
	demo->link.plan = &p->plan;
	while (cli_link_find(&demo->link,
			     petal_clock_now_ns() + PETAL_MS(STEP_MS)) < 0) {
		if (demo_pipeline_step(demo, -1, "the ring") < 0)
			return -1;
	}
	cli_layout_say_memory(demo->dir);
	return 0;
}

int demo_pipeline_open(struct demo *demo, uint64_t marked)
{
	static const struct petal_supervisor_options options = {
		.strategy = PETAL_SUPERVISOR_ONE_FOR_ONE,
		.children_max = COMMANDS,
	};
	struct demo_pipeline *p = demo->pipeline = &the_pipeline;
	const char *run[] = { NULL, "run", p->path, NULL };
	const char *put[] = { NULL,    "put",   "--patience=forever",
			      "--raw", p->path, DEMO_QUEUE_IN,
			      NULL };
	const char *take[] = { NULL,       "take",  "--follow",     "--names",
			       "--remove", p->path, DEMO_QUEUE_OUT, NULL };
	int err = petal_supervisor_open(&options, &p->supervisor);

	demo_progress(demo, "starting three nodes");
	for (unsigned i = 0; i < COMMANDS; i++)
		p->commands[i].log_fd = p->commands[i].pipe_fd = -1;
	if (err < 0)
		return demo_fail(demo, "cannot start a supervisor: %s",
				 petal_strerror(err));
	if (readlink("/proc/self/exe", p->self, sizeof(p->self) - 1) <= 0)
		return demo_fail(demo, "cannot find this program in /proc");
	snprintf(p->path, sizeof(p->path), "%.*s/" DEMO_RING ".pipeline",
		 PATH_MAX - 32, demo->dir);
	p->marked = marked;
	p->next = demo->input.bytes;
	p->names = calloc(demo->input.records, sizeof(*p->names));
	if (p->names == NULL || census_open(&demo->census) < 0)
		return demo_fail(demo, "out of memory");
	if (configure_nodes(demo) < 0 || write_file(demo) < 0 ||
	    start(demo, RUN, run) < 0 || find_ring(demo) < 0)
		return -1;
	return start(demo, PUT, put) < 0 ? -1 : start(demo, TAKE, take);
}

/* petal take acknowledges a message only when it has written it. */
int demo_pipeline_finish(struct demo *demo)
{
	struct demo_pipeline *p = demo->pipeline;
	int more;

	petal_supervisor_stop_child(p->supervisor, p->commands[TAKE].child, 0);
	do
		more = read_results(demo);
	while (more > 0);
	return more;
}

/* petal run ends its workers and nodes in order, so nothing writes into the directory later. */
void demo_pipeline_close(struct demo *demo)
{
	struct demo_pipeline *p = demo->pipeline;
	struct pollfd wait = { .events = POLLIN };

	if (p == NULL || p->supervisor == NULL)
		return;
	cli_link_close(&demo->link);
	petal_supervisor_stop_child(p->supervisor, p->commands[PUT].child, 0);
	petal_supervisor_stop(p->supervisor, END_NS);
	wait.fd = petal_supervisor_fd(p->supervisor);
	while (petal_supervisor_count(p->supervisor) > 0) {
		poll(&wait, 1, -1);
		poll_commands(demo);
	}
	petal_supervisor_close(p->supervisor);
	free(p->names);
}
