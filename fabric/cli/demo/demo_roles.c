/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the processes of the demo do. Each gets the directory of the demo, and
 * opens a client, which follows failovers by itself. After a failure it prints
 * one sentence, and exits with 1.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "actors/clerk.h"
#include "actors/supervisor.h"
#include "actors/worker.h"
#include "fabric/client.h"
#include "fabric/cli/demo/demo.h"
#include "fabric/program/cli.h"
#include "shm/atomic.h"
#include "shm/clock.h"
#include "shm/error.h"

#define BATCH 8u
#define PUT_MAX 64u /* records in one put */
#define PUT_BYTES (64u << 10)
#define WAIT_NS PETAL_S(60)
#define GRACE_NS PETAL_S(5)
#define KEEPER_FD 3

static petal_flag stop;
static struct petal_u32 freeze;
static char stop_path[PATH_MAX];

static void end_loops(void)
{
	atomic_store_explicit(&stop, true, memory_order_relaxed);
}

static void on_signal(int number)
{
	if (number == SIGUSR1)
		petal_store(&freeze, 1, PETAL_RELAXED);
	else
		end_loops();
}

/* SIGTERM ends us in order; Ctrl-C is the demo's to act on. */
static void arrange_signals(void)
{
	struct sigaction action = { .sa_handler = on_signal };

	sigaction(SIGTERM, &action, NULL);
	sigaction(SIGUSR1, &action, NULL);
	signal(SIGINT, SIG_IGN);
	signal(SIGPIPE, SIG_IGN);
}

static int complain(const char *role, const char *what, int err)
{
	fprintf(stderr, "petal %s: %s: %s\n", role, what, petal_strerror(err));
	return 1;
}

struct place {
	struct petal_client *client;
	enum petal_level level;
	uint32_t in, out;
};

static uint64_t soon(void)
{
	return petal_clock_now_ns() + WAIT_NS;
}

/* The nodes' directories are below that of the demo. */
static int attach(const char *role, const char *dir, const char *level,
		  struct place *place)
{
	char paths[DEMO_PETALS][PATH_MAX];
	const char *dirs[DEMO_PETALS];
	struct petal_client_options options = {
		.size = sizeof(options),
		.dirs = dirs,
		.dir_count = DEMO_PETALS,
	};
	int err = petal_level_parse(level, &place->level);

	if (err < 0)
		return complain(role, level, err);
	for (unsigned i = 0; i < DEMO_PETALS; i++) {
		snprintf(paths[i], sizeof(paths[i]), "%.*s/%c", PATH_MAX - 16,
			 dir, (char)('a' + i));
		dirs[i] = paths[i];
	}
	options.level = place->level == PETAL_LEVEL_NONE ? PETAL_LEVEL_LOCAL
							 : place->level;
	err = petal_client_open(DEMO_RING, &options, soon(), &place->client);
	/* The job may be over before a restarted worker has reached the ring. */
	if (err == -EINTR)
		exit(0);
	if (err < 0)
		return complain(role, "cannot reach the ring", err);
	place->in = (uint32_t)petal_client_queue(place->client, DEMO_QUEUE_IN);
	place->out =
		(uint32_t)petal_client_queue(place->client, DEMO_QUEUE_OUT);
	return 0;
}

/* The source. */

struct source {
	struct place place;
	struct petal_output outputs[PUT_MAX];
	unsigned count;
	size_t bytes;
	uint64_t credit; /* records that it may still send */
};

/* Wait until the demo lets us send. 1 when it closed the pipe. */
static int wait_credit(struct source *s)
{
	uint64_t more;
	ssize_t n;

	while (s->credit == 0) {
		n = read(STDIN_FILENO, &more, sizeof(more));
		if (n == 0)
			return 1;
		if (n == sizeof(more))
			s->credit = more;
		else if (errno != EINTR)
			return -EIO;
	}
	return 0;
}

static int flush(struct source *s)
{
	int err =
		petal_client_put(s->place.client, s->outputs, s->count, soon());

	s->count = 0;
	s->bytes = 0;
	return err;
}

static int send_all(struct source *s, const char *bytes, size_t size)
{
	const char *at = bytes, *end = bytes + size, *stanza;
	size_t length;
	int err = 0;

	while ((stanza = stanza_next(&at, end, &length)) != NULL) {
		if (s->credit == 0 || s->count == PUT_MAX ||
		    s->bytes + length > PUT_BYTES)
			err = flush(s);
		if (err == 0)
			err = wait_credit(s);
		if (err != 0)
			return err;
		s->outputs[s->count++] = (struct petal_output){
			.queue = s->place.in,
			.bytes = stanza,
			.length = (uint32_t)length,
		};
		s->bytes += length;
		s->credit--;
	}
	return flush(s);
}

int cli_demo_source(int argc, char **argv)
{
	static struct source source;
	struct stat stat;
	void *bytes;
	int fd, err;

	arrange_signals();
	if (argc != 4 || attach(argv[0], argv[1], argv[3], &source.place) != 0)
		return 1;
	fd = open(argv[2], O_RDONLY | O_CLOEXEC);
	if (fd < 0 || fstat(fd, &stat) < 0)
		return complain(argv[0], argv[2], -errno);
	bytes = mmap(NULL, (size_t)stat.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
	if (bytes == MAP_FAILED)
		return complain(argv[0], argv[2], -errno);
	err = send_all(&source, bytes, (size_t)stat.st_size);
	petal_client_close(source.place.client);
	return err < 0 ? complain(argv[0], "cannot send", err)
		       : err; /* 1: the demo went away */
}

/* A worker. */

static int behave(void *state, const struct petal_message *message,
		  struct petal_outputs *outputs)
{
	const struct place *place = state;
	struct stanza_result result;
	uint8_t bytes[STANZA_RESULT_BYTES_MAX];
	size_t length;

	stanza_parse(message->bytes, message->length, &result);
	/* Somebody wants to kill a worker that is in the middle of this. */
	if (petal_swap(&freeze, 0, PETAL_RELAXED) && unlink(stop_path) == 0)
		raise(SIGSTOP);
	result.input_lsn = message->lsn * PUT_MAX + message->index;
	length = stanza_result_write(&result, bytes);
	return petal_outputs_put(outputs, place->out, bytes, (uint32_t)length);
}

int cli_demo_worker(int argc, char **argv)
{
	static alignas(8) uint8_t memory[BATCH * (STANZA_RESULT_BYTES_MAX + 8)];
	static struct petal_worker worker;
	static struct place place;
	struct petal_worker_options options = {
		.port = &petal_client_port,
		.behave = behave,
		.state = &place,
		.batch = BATCH,
		.batch_ns = PETAL_MS(1),
		.forward_timeout_ns = WAIT_NS,
		.retry_ns = PETAL_MS(100),
		.outputs_max = 1,
		.output_bytes_max = STANZA_RESULT_BYTES_MAX + 8,
		.memory = memory,
		.memory_bytes = sizeof(memory),
	};
	int err;

	arrange_signals();
	if (argc != 3 || attach(argv[0], argv[1], argv[2], &place) != 0)
		return 1;
	options.queue = place.in;
	options.level = place.level;
	options.port_self = place.client;
	snprintf(stop_path, sizeof(stop_path), "%s/" DEMO_STOP_FILE, argv[1]);
	/* The demo may have sent its signals already. */
	petal_store(&freeze, 1, PETAL_RELAXED);
	/* Tell the demo who we are, by the supervisor's pipe. */
	dprintf(KEEPER_FD, "worker %d\n", (int)getpid());
	err = petal_worker_init(&worker, &options);
	if (err == 0)
		err = petal_worker_run(&worker, &stop, PETAL_CLOCK_NEVER);
	if (err < 0)
		return complain(argv[0], "cannot go on", err);
	petal_client_close(place.client);
	return 0;
}

/* The supervisor of the workers. */

static int start_worker(struct petal_supervisor *keeper, unsigned n,
			const char *program, char **argv)
{
	const char *args[] = { program, "demo-worker", argv[1], argv[3], NULL };
	struct petal_supervisor_pass pass = { KEEPER_FD, KEEPER_FD };
	char name[16];
	struct petal_supervisor_spec spec = {
		.name = name,
		.argv = args,
		.restart = { .policy = PETAL_RESTART_PERMANENT,
			     .restarts_max = 5,
			     .window_ns = PETAL_S(10),
			     .backoff_ns = PETAL_MS(10),
			     .backoff_max_ns = PETAL_S(1) },
		.fds = &pass,
		.fd_count = 1,
	};
	uint32_t child;

	snprintf(name, sizeof(name), "worker %u", n);
	return petal_supervisor_start(keeper, &spec, &child);
}

static int keep(struct petal_supervisor *keeper)
{
	struct petal_supervisor_event events[8];
	struct pollfd wait = { .fd = petal_supervisor_fd(keeper),
			       .events = POLLIN };
	bool stopping = false;
	int code = 0;

	while (petal_supervisor_count(keeper) > 0) {
		if (!stopping &&
		    atomic_load_explicit(&stop, memory_order_relaxed)) {
			petal_supervisor_stop(keeper, GRACE_NS);
			stopping = true;
		}
		poll(&wait, 1, 100);
		int count = petal_supervisor_poll(keeper, events, 8);

		for (int i = 0; i < count; i++) {
			if (events[i].type == PETAL_SUPERVISOR_RESTARTED)
				dprintf(KEEPER_FD, "restarted\n");
			if (events[i].type == PETAL_SUPERVISOR_GAVE_UP)
				code = 1;
		}
		if (code != 0 && !stopping)
			end_loops();
	}
	return code;
}

int cli_demo_supervisor(int argc, char **argv)
{
	struct petal_supervisor_options options = {
		.strategy = PETAL_SUPERVISOR_ONE_FOR_ONE,
		.children_max = DEMO_WORKERS_MAX,
	};
	struct petal_supervisor *keeper;
	char program[PATH_MAX];
	ssize_t n;
	int err, code;

	arrange_signals();
	if (argc != 4)
		return 2;
	n = readlink("/proc/self/exe", program, sizeof(program) - 1);
	if (n <= 0)
		return complain(argv[0], "cannot find this program", -errno);
	program[n] = '\0';
	err = petal_supervisor_open(&options, &keeper);
	if (err < 0)
		return complain(argv[0], "cannot start", err);
	for (unsigned i = 1; err == 0 && i <= (unsigned)atoi(argv[2]); i++)
		err = start_worker(keeper, i, program, argv);
	code = err < 0 ? complain(argv[0], "cannot start a worker", err)
		       : keep(keeper);
	petal_supervisor_close(keeper);
	return code;
}

/* The clerk. */

static int apply(void *state, const struct petal_message *message)
{
	struct census *census = state;
	struct stanza_result result;
	int err;

	err = stanza_result_check(message->bytes, message->length, &result);
	if (err == 0)
		err = census_add(census, &result);
	return err == 1 ? 0 : err;
}

static int leave_census(const char *role, struct census *census,
			const char *path)
{
	json_t *object = census_json(census);
	int err = json_dump_file(object, path, JSON_COMPACT);

	json_decref(object);
	return err == 0 ? 0 : complain(role, path, -errno);
}

int cli_demo_clerk(int argc, char **argv)
{
	static struct petal_clerk clerk;
	static struct census census;
	static struct place place;
	struct petal_clerk_options options = {
		.port = &petal_client_port,
		.apply = apply,
		.state = &census,
		.batch = PETAL_BATCH_MAX,
		.batch_ns = PETAL_MS(1),
		.forward_timeout_ns = WAIT_NS,
	};
	int err;

	arrange_signals();
	if (argc != 4 || attach(argv[0], argv[1], argv[3], &place) != 0)
		return 1;
	options.queue = place.out;
	options.queue_slots = PETAL_SPEC_SLOTS;
	options.level = place.level;
	options.port_self = place.client;
	err = census_open(&census);
	/* The census is only in this process, so no standby could take over after a pause. */
	if (err == 0)
		err = petal_client_own(place.client, place.out, PETAL_S(3600),
				       soon());
	if (err == 0)
		err = petal_clerk_init(&clerk, &options);
	if (err == 0)
		err = petal_clerk_run(&clerk, &stop, PETAL_CLOCK_NEVER);
	if (err < 0)
		return complain(argv[0], "cannot go on", err);
	petal_client_close(place.client);
	return leave_census(argv[0], &census, argv[2]);
}
