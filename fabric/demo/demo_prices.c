/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "shm/histogram.h"
#include "fabric/demo/demo.h"
#include "fabric/program/program.h"
#include "shm/clock.h"
#include "shm/error.h"

#define PRICE_BYTES 256u
#define PRICE_BYTES_TEXT "256"
#define PRICE_RING "petal-spsc" /* the name of its row in bench/ */
#define PRICE_ROUNDS 400u
#define PRICE_NS PETAL_S(5) /* no level may take longer altogether */
#define CALL_NS PETAL_S(10)

extern char **environ;

static void on_put(struct petal_client_call *call)
{
	*(bool *)call->context = true;
}

/* Level none is a put that the program sends without waiting for its end. */
static int put_one(struct demo *demo, enum petal_level level, const void *bytes,
		   uint64_t *ret_ns)
{
	const struct petal_output output = { .queue = 1,
					     .bytes = bytes,
					     .length = PRICE_BYTES };
	uint64_t begin_ns = petal_clock_now_ns();
	bool is_over = false;
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_FORWARD,
		.deadline_ns = begin_ns + CALL_NS,
		.done = on_put,
		.context = &is_over,
		.outputs = &output,
		.output_count = 1,
		.level = level,
	};
	int err = petal_client_start(demo->client, &call);

	if (err < 0)
		return err;
	petal_client_step(demo->client, 0);
	*ret_ns = petal_clock_now_ns() - begin_ns;
	while (!is_over)
		petal_client_step(demo->client, PETAL_CLOCK_NEVER);
	if (level != PETAL_LEVEL_NONE)
		*ret_ns = petal_clock_now_ns() - begin_ns;
	return call.result;
}

/* Removes the message at disk3, so that the next put starts from rest. */
static int remove_one(struct demo *demo)
{
	const struct petal_client_message *message;
	struct petal_client_call ack = {
		.size = sizeof(ack),
		.verb = PETAL_CLIENT_FORWARD,
		.deadline_ns = petal_clock_now_ns() + CALL_NS,
		.receipt_count = 1,
		.level = PETAL_LEVEL_DISK3,
	};
	int count = petal_client_take(demo->client, 1, 1, ack.deadline_ns,
				      &message);

	if (count <= 0)
		return count == 0 ? -ETIMEDOUT : count;
	ack.receipts = &message->receipt;
	return petal_client_run(demo->client, &ack);
}

static int measure_level(struct demo *demo, enum petal_level level,
			 struct petal_histogram *times)
{
	uint64_t begin_ns = petal_clock_now_ns();
	struct demo_price *price = &demo->levels[level];
	uint8_t bytes[PRICE_BYTES];
	uint64_t ns = 0;
	int err;

	petal_histogram_init(times);
	for (unsigned i = 0; i < PRICE_ROUNDS; i++) {
		memset(bytes, (int)i, sizeof(bytes));
		err = put_one(demo, level, bytes, &ns);
		if (err == 0)
			err = remove_one(demo);
		if (err < 0)
			return demo_fail(demo, "level %s is not reached: %s",
					 petal_level_name(level),
					 petal_strerror(err));
		petal_histogram_record(times, ns);
		if (demo_is_interrupted(demo))
			return -1;
		if (petal_clock_now_ns() - begin_ns > PRICE_NS)
			break;
	}
	snprintf(price->name, sizeof(price->name), "%s",
		 petal_level_name(level));
	price->p50_ns = petal_histogram_quantile(times, 500000);
	price->p99_ns = petal_histogram_quantile(times, 990000);
	price->measured = true;
	return 0;
}

/* Round trips, measured by the programs of bench/. */

static struct demo_price *trip_named(struct demo *demo, const char *name)
{
	struct demo_price *price;

	if (strcmp(name, PRICE_RING) == 0) {
		price = &demo->rings[0];
		strcpy(price->name, PRICE_RING);
		return price;
	}
	for (unsigned i = 0; i < demo->peer_count; i++) {
		if (strcmp(demo->peers[i].name, name) == 0)
			return &demo->peers[i];
	}
	if (demo->peer_count == DEMO_PEERS_MAX)
		return NULL;
	price = &demo->peers[demo->peer_count++];
	snprintf(price->name, sizeof(price->name), "%s", name);
	return price;
}

static void take_row(struct demo *demo, const char *line)
{
	json_t *row = json_loads(line, 0, NULL);
	const char *impl = json_string_value(json_object_get(row, "impl"));
	const char *note = json_string_value(json_object_get(row, "note"));
	struct demo_price *price = NULL;

	if (impl != NULL && !json_is_true(json_object_get(row, "floor")) &&
	    strcmp(impl, "grpc-unix") != 0)
		price = trip_named(demo, impl);
	if (price != NULL) {
		price->p50_ns = (uint64_t)json_integer_value(
			json_object_get(row, "p50_ns"));
		price->p99_ns = (uint64_t)json_integer_value(
			json_object_get(row, "p99_ns"));
		price->measured =
			json_integer_value(json_object_get(row, "n")) > 0;
		snprintf(price->note, sizeof(price->note), "%.150s",
			 price->measured || note == NULL ? "" : note);
	}
	json_decref(row);
}

/* @only: part of the name of the rows to measure; NULL: all rows */
static int spawn(const char *program, const char *only, int *ret_fd,
		 pid_t *ret_pid)
{
	char *argv[] = { (char *)program,
			 (char *)"--json",
			 (char *)"--quick",
			 (char *)"--wait",
			 (char *)"sleep",
			 (char *)"--bytes",
			 (char *)PRICE_BYTES_TEXT,
			 only == NULL ? NULL : (char *)"--only",
			 (char *)only,
			 NULL };
	posix_spawn_file_actions_t actions;
	int ends[2], err;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, ends[1], 1);
	posix_spawn_file_actions_addopen(&actions, 2, "/dev/null", O_WRONLY, 0);
	err = posix_spawn(ret_pid, program, &actions, NULL, argv, environ);
	posix_spawn_file_actions_destroy(&actions);
	close(ends[1]);
	*ret_fd = ends[0];
	if (err != 0)
		close(ends[0]);
	return -err;
}

static int run_bench(struct demo *demo, const char *program, const char *only)
{
	char line[4096];
	int fd = -1, err, status;
	FILE *rows;
	pid_t pid;

	err = spawn(program, only, &fd, &pid);
	if (err < 0)
		return err;
	rows = fdopen(fd, "r");
	while (rows != NULL && fgets(line, sizeof(line), rows) != NULL)
		take_row(demo, line);
	if (rows != NULL)
		fclose(rows);
	waitpid(pid, &status, 0);
	return WIFEXITED(status) && WEXITSTATUS(status) == 0 ? 0 : -EIO;
}

static void measure_trips(struct demo *demo, const char *name, const char *only,
			  const char *const *rows, const char *missing)
{
	char path[PATH_MAX];
	int err = -ENOENT;

	if (cli_program_find("bench", name, path))
		err = run_bench(demo, path, only);
	for (unsigned i = 0; rows[i] != NULL; i++) {
		struct demo_price *price = trip_named(demo, rows[i]);

		if (price == NULL || price->measured || price->note[0] != '\0')
			continue;
		snprintf(price->note, sizeof(price->note), "not run: %s",
			 err == -ENOENT ? missing : "the program failed");
	}
}

int demo_prices_measure(struct demo *demo)
{
	static const char *const no_bench =
		"this build has no programs of bench/";
	static const char *const rings[] = { PRICE_RING, NULL };
	static const char *const sockets[] = { "af_unix", "tcp", NULL };
	static const char *const grpc[] = { "grpc-tcp", NULL };
	struct petal_histogram *times = malloc(sizeof(*times));
	int err = 0;

	if (times == NULL)
		return demo_fail(demo, "out of memory");
	for (unsigned i = 0; err == 0 && i < PETAL_LEVEL_COUNT; i++) {
		demo_progress(demo, "measuring level %s",
			      petal_level_name((enum petal_level)i));
		err = measure_level(demo, (enum petal_level)i, times);
	}
	free(times);
	if (err < 0)
		return err;
	demo_progress(demo, "measuring a ring between two processes");
	measure_trips(demo, "rtt", PRICE_RING, rings, no_bench);
	demo_progress(demo, "measuring AF_UNIX and TCP");
	measure_trips(demo, "rpc", NULL, sockets, no_bench);
	demo_progress(demo, "measuring gRPC");
	measure_trips(demo, "rpc_grpc", NULL, grpc,
		      "this build has no gRPC (libgrpc++-dev)");
	return demo_is_interrupted(demo) ? -1 : 0;
}
