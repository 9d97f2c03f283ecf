/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include "shm/histogram.h"
#include "fabric/cli/demo/demo.h"
#include "fabric/program/program.h"
#include "shm/clock.h"
#include "shm/error.h"

#define PRICE_BYTES 256u
#define PRICE_BYTES_TEXT "256"
#define PRICE_RING "petal-spsc" /* the name of its row in bench/ */
#define PRICE_NS PETAL_MS(200)  /* for each level, without and with pauses */
#define PRICE_PUTS_MIN 20u
#define PRICE_BURST 1000u /* puts, after which the queue is emptied */
#define CALL_NS PETAL_S(10)

static uint32_t own_queue(const struct demo *demo)
{
	return (uint32_t)petal_client_queue(demo->link.client, DEMO_QUEUE_OWN);
}

static void on_put(struct petal_client_call *call)
{
	*(bool *)call->context = true;
}

/* Level none is a put that the program sends without waiting for its end. */
static int put_one(struct demo *demo, enum petal_level level, const void *bytes,
		   uint64_t *ret_ns)
{
	const struct petal_output output = { .queue = own_queue(demo),
					     .bytes = bytes,
					     .length = PRICE_BYTES };
	uint64_t begin_ns = petal_clock_now_ns();
	bool is_over = false;
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_FORWARD,
		.deadline_ns = begin_ns + CALL_NS,
		.outputs = &output,
		.output_count = 1,
		.level = level,
	};
	int err;

	if (level != PETAL_LEVEL_NONE) {
		err = petal_client_run(demo->link.client, &call);
		*ret_ns = petal_clock_now_ns() - begin_ns;
		return err;
	}
	call.done = on_put;
	call.context = &is_over;
	err = petal_client_start(demo->link.client, &call);
	if (err < 0)
		return err;
	petal_client_step(demo->link.client, 0);
	*ret_ns = petal_clock_now_ns() - begin_ns;
	while (!is_over)
		petal_client_step(demo->link.client, PETAL_CLOCK_NEVER);
	return call.result;
}

static int remove_all(struct demo *demo, unsigned left)
{
	const struct petal_client_message *messages[PETAL_CLIENT_RECEIPTS_MAX];
	struct petal_receipt receipts[PETAL_CLIENT_RECEIPTS_MAX];
	int err = 0;

	while (left > 0 && err == 0) {
		uint64_t deadline_ns = petal_clock_now_ns() + CALL_NS;
		int count =
			petal_client_take(demo->link.client, own_queue(demo),
					  MIN(left, PETAL_CLIENT_RECEIPTS_MAX),
					  deadline_ns, messages);

		if (count <= 0)
			return count == 0 ? -ETIMEDOUT : count;
		for (int i = 0; i < count; i++)
			receipts[i] = messages[i]->receipt;
		err = petal_client_ack(demo->link.client, receipts,
				       (unsigned)count, deadline_ns);
		left -= (unsigned)count;
	}
	return err;
}

/* Puts one message after the other, and then removes them all. */
static int put_burst(struct demo *demo, enum petal_level level, int pause_ms,
		     uint64_t end_ns, struct petal_histogram *times)
{
	uint8_t bytes[PRICE_BYTES];
	unsigned count = 0;

	do {
		uint64_t ns = 0;
		int err;

		memset(bytes, (int)count, sizeof(bytes));
		if (pause_ms > 0)
			poll(NULL, 0, pause_ms);
		err = put_one(demo, level, bytes, &ns);
		if (err < 0)
			return err;
		petal_histogram_record(times, ns);
	} while (++count < PRICE_BURST && (times->count < PRICE_PUTS_MIN ||
					   !petal_clock_has_come(end_ns)));
	return remove_all(demo, count);
}

static int measure_level(struct demo *demo, enum petal_level level, bool pauses,
			 struct petal_histogram *times)
{
	struct demo_price *price = pauses ? &demo->levels[level].paused
					  : &demo->levels[level].busy;
	uint64_t end_ns = petal_clock_now_ns() + PRICE_NS;

	demo_progress(demo, "measuring level %s", petal_level_name(level));
	petal_histogram_init(times);
	do {
		int err = put_burst(demo, level, pauses ? DEMO_PAUSE_MS : 0,
				    end_ns, times);

		if (demo_is_interrupted(demo))
			return -1;
		if (err < 0)
			return demo_fail(demo, "level %s is not reached: %s",
					 petal_level_name(level),
					 petal_strerror(err));
	} while (!petal_clock_has_come(end_ns));
	snprintf(price->name, sizeof(price->name), "%s",
		 petal_level_name(level));
	price->p50_ns = petal_histogram_quantile(times, 500000);
	price->p99_ns = petal_histogram_quantile(times, 990000);
	price->measured = true;
	return 0;
}

/* Round trips, measured by the programs of bench/. */

/* clang-format off */
#define PEERS(wait) \
	{ wait, NULL, "a Unix socket", .busy.name = "af_unix" }, \
	{ wait, NULL, "TCP on the loopback", .busy.name = "tcp" }, \
	{ wait, NULL, "a gRPC stream over TCP", .busy.name = "grpc-stream-tcp" }, \
	{ wait, NULL, "a unary gRPC call over TCP", .busy.name = "grpc-tcp" }

static const struct demo_trip trips[DEMO_TRIPS] = {
	{ "spin", "both sides spin", "a channel", .busy.name = "petal-channel" },
	PEERS("spin"),
	{ "sleep", "both sides sleep", "a channel, in poll(2)", .busy.name = "petal-channel-fd" },
	PEERS("sleep"),
	{ "sleep", "spin 20 us, then sleep", "a channel by default",
	  .busy.name = "petal-channel" },
};
/* clang-format on */

static const char *text_of(const json_t *row, const char *key)
{
	const char *text = json_string_value(json_object_get(row, key));

	return text != NULL ? text : "";
}

static struct demo_price *price_of(struct demo *demo, const json_t *row)
{
	if (strcmp(text_of(row, "impl"), PRICE_RING) == 0)
		return &demo->ring;
	for (unsigned i = 0; i < DEMO_TRIPS; i++) {
		struct demo_trip *trip = &demo->trips[i];

		if (strcmp(text_of(row, "impl"), trip->busy.name) == 0 &&
		    strcmp(text_of(row, "wait"), trip->wait) == 0)
			return *text_of(row, "case") ? &trip->paused
						     : &trip->busy;
	}
	return NULL;
}

static void take_row(struct demo *demo, const char *line)
{
	json_t *row = json_loads(line, 0, NULL);
	struct demo_price *price = price_of(demo, row);

	demo->is_machine_busy |= json_is_true(
		json_object_get(json_object_get(row, "machine"), "busy"));
	if (price != NULL) {
		price->p50_ns = (uint64_t)json_integer_value(
			json_object_get(row, "p50_ns"));
		price->p99_ns = (uint64_t)json_integer_value(
			json_object_get(row, "p99_ns"));
		price->measured =
			json_integer_value(json_object_get(row, "n")) > 0;
		snprintf(price->note, sizeof(price->note), "%.150s",
			 price->measured ? "" : text_of(row, "note"));
	}
	json_decref(row);
}

static int run_bench(struct demo *demo, const char *const *argv)
{
	char line[4096];
	int fd = -1, err, status;
	FILE *rows;
	pid_t pid;

	err = demo_spawn(argv, &fd, &pid);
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

static void excuse(struct demo_price *price, int err)
{
	if (!price->measured && price->note[0] == '\0')
		snprintf(price->note, sizeof(price->note), "not run: %s",
			 err == -ENOENT ? "this build has no programs of bench/"
					: "the program failed");
}

static void measure_trips(struct demo *demo)
{
	char path[PATH_MAX];
	const char *const argv[] = {
		path, "--json",  "--quick",        "--rounds",
		"3",  "--bytes", PRICE_BYTES_TEXT, NULL
	};
	int err = -ENOENT;

	for (unsigned i = 0; i < DEMO_TRIPS; i++) {
		demo->trips[i] = trips[i];
		demo->trips[i].paused = trips[i].busy;
	}
	if (cli_program_find("bench", "rpc", path))
		err = run_bench(demo, argv);
	for (unsigned i = 0; i < DEMO_TRIPS; i++) {
		excuse(&demo->trips[i].busy, err);
		excuse(&demo->trips[i].paused, err);
	}
}

static void measure_ring(struct demo *demo)
{
	char path[PATH_MAX];
	const char *const argv[] = {
		path,      "--json",         "--quick",  "--rounds", "3",
		"--bytes", PRICE_BYTES_TEXT, "--wait",   "sleep",    "--case",
		"busy",    "--only",         PRICE_RING, NULL
	};

	strcpy(demo->ring.name, PRICE_RING);
	excuse(&demo->ring, cli_program_find("bench", "rtt", path)
				    ? run_bench(demo, argv)
				    : -ENOENT);
}

int demo_prices_measure(struct demo *demo)
{
	struct petal_histogram *times = malloc(sizeof(*times));
	int err = 0;

	if (times == NULL)
		return demo_fail(demo, "out of memory");
	/* The pauses come last, because they make a node stop polling for a while. */
	for (unsigned i = 0; err == 0 && i < 2 * PETAL_LEVEL_COUNT; i++)
		err = measure_level(demo, i % PETAL_LEVEL_COUNT,
				    i >= PETAL_LEVEL_COUNT, times);
	free(times);
	if (err < 0 || demo_job_ways(demo) < 0)
		return -1;
	demo_progress(demo, "measuring a channel, sockets and gRPC");
	measure_trips(demo);
	if (demo->options.json && !demo_is_interrupted(demo))
		measure_ring(demo);
	return demo_is_interrupted(demo) ? -1 : 0;
}
