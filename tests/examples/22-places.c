/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The same actors in one thread, in two threads, in two processes, or on two hosts. A clerk asks
 * for the squares of numbers, one after the other, and adds them up. A worker computes them.
 * Neither knows where the other one runs: the command line decides that. DIR is [petal] dir of a
 * node that runs. Each argument after it is a thread, and names its actors.
 *
 *    cc 22-places.c $(pkg-config --cflags --libs petalith-client) -o 22-places
 *    22-places DIR worker+clerk                           one thread
 *    22-places DIR worker clerk                           two threads
 *    22-places DIR worker  &  22-places DIR clerk         two processes
 *    the same, each with the DIR of a node of its host    two hosts
 *
 *    clerk --> queue "questions" --> worker --> queue "answers" --> clerk
 *
 * The sum is the same each time, and messages survive the same failures. Only the time differs. So
 * the clerk prints how long an answer takes. The worker makes the ring "example-22", and deletes it
 * at the end.
 */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/clerk.h"
#include "actors/worker.h"
#include "fabric/client.h"
#include "shm/clock.h"
#include "shm/error.h"

#define RING "example-22"
#define RING_BYTES (UINT64_C(1) << 20)
#define WAIT_NS PETAL_S(30) /* then another part has failed */
#define LEVEL PETAL_LEVEL_MEM2

enum { NUMBERS = 500, SLOTS = 256 };
enum { QUESTIONS = 1, ANSWERS };

static uint64_t soon(void)
{
	return petal_clock_now_ns() + WAIT_NS;
}

/* ---- the actors, which know their port only ---- */

static int square(void *state, const struct petal_message *question,
		  struct petal_outputs *outputs)
{
	uint64_t number;

	(void)state;
	if (question->length != sizeof(number))
		return -EPROTO;
	memcpy(&number, question->bytes, sizeof(number));
	number *= number;
	return petal_outputs_put(outputs, ANSWERS, &number, sizeof(number));
}

static int begin_worker(struct petal_worker *worker,
			const struct petal_port *port, void *port_self)
{
	static uint64_t memory[1];
	const struct petal_worker_options options = {
		.port = port,
		.port_self = port_self,
		.behave = square,
		.queue = QUESTIONS,
		.level = LEVEL,
		.batch = 1,
		.forward_timeout_ns = WAIT_NS,
		.retry_ns = PETAL_MS(10),
		.outputs_max = 1,
		.output_bytes_max = sizeof(memory),
		.memory = memory,
		.memory_bytes = sizeof(memory),
	};

	return petal_worker_init(worker, &options);
}

struct sum {
	struct petal_clerk clerk;
	uint64_t total;
	uint64_t asked_ns;
	uint64_t took_ns[NUMBERS];
	unsigned count;
};

static int add(void *state, const struct petal_message *answer)
{
	struct sum *sum = state;
	uint64_t number;

	if (answer->length != sizeof(number) || sum->count == NUMBERS)
		return -EPROTO;
	memcpy(&number, answer->bytes, sizeof(number));
	sum->total += number;
	sum->took_ns[sum->count++] = petal_clock_now_ns() - sum->asked_ns;
	return 0;
}

static int begin_clerk(struct sum *sum, const struct petal_port *port,
		       void *port_self)
{
	const struct petal_clerk_options options = {
		.port = port,
		.port_self = port_self,
		.apply = add,
		.state = sum,
		.queue = ANSWERS,
		.queue_slots = SLOTS,
		.level = LEVEL,
		.batch = 1,
		.forward_timeout_ns = WAIT_NS,
	};

	return petal_clerk_init(&sum->clerk, &options);
}

static int ask(struct sum *sum)
{
	const struct petal_clerk_options *way = &sum->clerk.options;
	const uint64_t number = sum->count + 1;
	const struct petal_output question = {
		.queue = QUESTIONS,
		.length = sizeof(number),
		.bytes = &number,
	};

	sum->asked_ns = petal_clock_now_ns();
	return way->port->forward(way->port_self, NULL, 0, &question, 1, LEVEL,
				  soon());
}

/* A message that comes again is only acknowledged, and is no new answer. */
static int hear(struct sum *sum)
{
	const unsigned before = sum->count;
	int err;

	do
		err = petal_clerk_turn(&sum->clerk, soon());
	while (err == 0 && sum->count == before);
	return err;
}

/* ---- the threads, and where their ring is ---- */

struct place {
	const char *dir;
	const char *name;
	bool has_worker, has_clerk;
	pthread_t thread;
	int err;
	struct petal_client *client;
	struct petal_worker worker;
	struct sum sum;
};

/* Returns whether the name has an actor. */
static bool furnish(struct place *place, const char *dir, const char *name)
{
	place->dir = dir;
	place->name = name;
	place->has_worker = strstr(name, "worker") != NULL;
	place->has_clerk = strstr(name, "clerk") != NULL;
	return place->has_worker || place->has_clerk;
}

/* With @ring "", the client only makes requests. The first call connects. */
static int open_client(const char *dir, const char *ring,
		       struct petal_client **ret_client)
{
	const struct petal_client_options options = {
		.size = sizeof(options),
		.dirs = &dir,
		.dir_count = 1,
	};

	return petal_client_open(ring, &options, 0, ret_client);
}

/* Tries again while a process that is ending still has the ring open. */
static int delete_ring(const char *dir)
{
	struct petal_client *admin;
	uint64_t end_ns = soon();
	int err = open_client(dir, "", &admin);

	if (err == 0) {
		while ((err = petal_client_discard(admin, RING, end_ns)) ==
			       -EBUSY &&
		       petal_clock_now_ns() < end_ns)
			poll(NULL, 0, 10);
	}
	petal_client_close(admin);
	return err;
}

/* Nodes that have just started need a moment to find each other. */
static int make_ring(struct petal_client *client)
{
	static const char *const queues[] = { "questions", "answers" };
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	uint64_t end_ns = soon();
	int err;

	spec.queues = queues;
	spec.queue_count = sizeof(queues) / sizeof(queues[0]);
	spec.data_bytes = RING_BYTES;
	spec.slots = SLOTS;
	while ((err = petal_client_create(client, &spec, end_ns)) < 0 &&
	       petal_clock_now_ns() < end_ns)
		poll(NULL, 0, 100);
	return err;
}

static int drain(struct petal_client *client, uint32_t queue)
{
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_DRAIN,
		.deadline_ns = soon(),
		.queue = queue,
	};

	return petal_client_run(client, &call);
}

/* The worker may not have made the ring yet. */
static int await_ring(struct petal_client *client)
{
	uint64_t end_ns = soon();
	int err;

	while ((err = drain(client, ANSWERS)) == -ENOENT &&
	       petal_clock_now_ns() < end_ns)
		poll(NULL, 0, 10);
	return err;
}

static int enter(struct place *place)
{
	int err;

	if (place->has_worker)
		delete_ring(place->dir); /* left by an earlier run */
	err = open_client(place->dir, RING, &place->client);
	if (err == 0)
		err = place->has_worker ? make_ring(place->client)
					: await_ring(place->client);
	if (err == 0 && place->has_worker)
		err = begin_worker(&place->worker, &petal_client_port,
				   place->client);
	if (err == 0 && place->has_clerk)
		err = begin_clerk(&place->sum, &petal_client_port,
				  place->client);
	return err;
}

static bool is_busy(const struct place *place)
{
	return (place->has_worker && place->worker.counts.done < NUMBERS) ||
	       (place->has_clerk && place->sum.count < NUMBERS);
}

/* Handles one question, as far as this thread takes part. */
static int turn(struct place *place)
{
	int err = 0;

	if (place->has_clerk)
		err = ask(&place->sum);
	if (err == 0 && place->has_worker)
		err = petal_worker_turn(&place->worker, soon());
	if (err == 0 && place->has_clerk)
		err = hear(&place->sum);
	return err > 0 ? -ETIMEDOUT : err;
}

static int leave(struct place *place)
{
	int err = 0;

	/* When the queue is empty, the clerk has acknowledged the last answer. */
	if (place->has_worker)
		err = drain(place->client, ANSWERS);
	petal_client_close(place->client);
	place->client = NULL;
	return err == 0 && place->has_worker ? delete_ring(place->dir) : err;
}

static int by_size(const void *a, const void *b)
{
	uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;

	return (left > right) - (left < right);
}

static void report(struct place *place)
{
	struct sum *sum = &place->sum;

	if (!place->has_clerk)
		return;
	qsort(sum->took_ns, NUMBERS, sizeof(sum->took_ns[0]), by_size);
	printf("%s: %s, an answer after %" PRIu64 " us\n", place->name,
	       petal_level_name(LEVEL), sum->took_ns[NUMBERS / 2] / 1000);
	printf("the sum of %d squares is %" PRIu64 "\n", NUMBERS, sum->total);
}

static void *live(void *self)
{
	struct place *place = self;
	int err = enter(place);

	while (err == 0 && is_busy(place))
		err = turn(place);
	if (err == 0) {
		report(place);
		err = leave(place);
	}
	if (err < 0)
		fprintf(stderr, "22-places: %s: %s %s\n", place->name,
			petal_strerror(err),
			place->client == NULL
				? ""
				: petal_client_why(place->client));
	place->err = err;
	return NULL;
}

int main(int argc, char **argv)
{
	static struct place places[2];
	int count = argc - 2, failures = 0;
	bool fine = count == 1 || count == 2;

	for (int i = 0; fine && i < count; i++)
		fine = furnish(&places[i], argv[1], argv[i + 2]);
	if (!fine) {
		fputs("Usage: 22-places DIR worker+clerk | worker | clerk ...\n",
		      stderr);
		return 2;
	}
	for (int i = 0; i < count; i++)
		if (pthread_create(&places[i].thread, NULL, live, &places[i]))
			return EXIT_FAILURE;
	for (int i = 0; i < count; i++) {
		pthread_join(places[i].thread, NULL);
		failures += places[i].err < 0;
	}
	return failures == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
