/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rings and shards that share connections, a descriptor and a heartbeat thread: see beside.sh.
 *
 *    beside SCENE ADDRESS
 */
#include <dirent.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "fabric/client.h"
#include "shm/clock.h"

#define RINGS 12u
#define JOBS 1u
#define FDS 1024
/* The program and its heartbeat thread have one connection to each of three nodes. */
#define CONNECTIONS_MAX 6u
#define LARGE_BYTES (8u << 20)

#define NEED(client, fact) need(__LINE__, #fact, client, fact)

static const char *address;

static void need(int line, const char *text, const struct petal_client *client,
		 bool fact)
{
	if (fact)
		return;
	fprintf(stderr, "beside.c:%d: not so: %s (%s)\n", line, text,
		petal_client_why(client));
	exit(1);
}

/* This time only ends a hang. */
static uint64_t patient(void)
{
	return petal_clock_now_ns() + PETAL_S(90);
}

static unsigned connections(void)
{
	unsigned count = 0;

	for (int fd = 0; fd < FDS; fd++) {
		socklen_t size = sizeof(int);
		int protocol = 0;

		getsockopt(fd, SOL_SOCKET, SO_PROTOCOL, &protocol, &size);
		count += protocol == IPPROTO_TCP;
	}
	return count;
}

static unsigned threads(void)
{
	DIR *tasks = opendir("/proc/self/task");
	unsigned count = 0;

	NEED(NULL, tasks != NULL);
	for (struct dirent *task; (task = readdir(tasks)) != NULL;)
		count += task->d_name[0] != '.';
	closedir(tasks);
	return count;
}

static struct petal_client *open_first(void)
{
	struct petal_client *client;
	int err = petal_client_open(address, NULL, 0, &client);

	NEED(client, err == 0);
	return client;
}

static void create(struct petal_client *client, uint64_t bytes, uint32_t shards)
{
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;

	spec.queues = (const char *[]){ "jobs" };
	spec.queue_count = 1;
	spec.lease_ns = PETAL_S(3600);
	spec.data_bytes = bytes;
	spec.shards = shards;
	NEED(client, petal_client_create(client, &spec, patient()) == 0);
}

static struct petal_client *make_beside(struct petal_client *first,
					const char *ring, uint64_t bytes)
{
	struct petal_client *client;
	int err = petal_client_open_beside(first, ring, 0, &client);

	NEED(client, err == 0);
	create(client, bytes, 0);
	return client;
}

static void put(struct petal_client *client, const char *text, uint64_t key)
{
	const struct petal_output output = { .queue = JOBS,
					     .length = (uint32_t)strlen(text),
					     .bytes = text,
					     .key = key };

	NEED(client, petal_client_put(client, &output, 1, patient()) == 0);
}

static struct petal_receipt take(struct petal_client *client, const char *text,
				 uint32_t redelivered)
{
	const struct petal_client_message *message;

	NEED(client,
	     petal_client_take(client, JOBS, 1, patient(), &message) == 1);
	NEED(client, message->length == strlen(text) &&
			     memcmp(message->bytes, text, strlen(text)) == 0);
	NEED(client, message->redelivered >= redelivered);
	return message->receipt;
}

static void ack(struct petal_client *client, struct petal_receipt receipt)
{
	NEED(client, petal_client_ack(client, &receipt, 1, patient()) == 0);
}

static void pass_one(struct petal_client *client, const char *text)
{
	put(client, text, 0);
	ack(client, take(client, text, 0));
}

static void count_end(struct petal_client_call *call)
{
	++*(unsigned *)call->context;
}

static void start(struct petal_client *client, struct petal_client_call *call,
		  const struct petal_output *output, unsigned *ended)
{
	*call = (struct petal_client_call){
		.size = sizeof(*call),
		.verb = output != NULL ? PETAL_CLIENT_FORWARD
				       : PETAL_CLIENT_TAKE,
		.deadline_ns = PETAL_CLOCK_NEVER,
		.done = count_end,
		.context = ended,
		.outputs = output,
		.output_count = output != NULL,
		.queue = output != NULL ? 0 : JOBS,
		.most = output == NULL,
	};
	NEED(client, petal_client_start(client, call) == 0);
}

static void step_until(struct petal_client *client, const unsigned *ended,
		       unsigned count)
{
	for (uint64_t end_ns = patient(); *ended < count;)
		NEED(client, petal_client_step(client, end_ns) > 0);
}

/* Messages with keys make a client start its heartbeats. */
static void one_step_serves_all(struct petal_client *first,
				struct petal_client *const *clients)
{
	static struct petal_client_call calls[RINGS];
	const struct petal_output output = {
		.queue = JOBS, .length = 1, .bytes = "x", .key = 7
	};
	struct petal_receipt receipts[RINGS];
	unsigned ended = 0, before = threads();

	for (unsigned i = 0; i < RINGS; i++) {
		NEED(first,
		     petal_client_fd(clients[i]) == petal_client_fd(first));
		start(clients[i], &calls[i], &output, &ended);
	}
	step_until(first, &ended, RINGS);
	for (unsigned i = 0; i < RINGS; i++) {
		NEED(clients[i], calls[i].result == 0);
		receipts[i] = take(clients[i], "x", 0);
	}
	/* ThreadSanitizer starts a thread of its own. */
	NEED(first, threads() > before && threads() <= before + 2);
	NEED(first, connections() <= CONNECTIONS_MAX);
	for (unsigned i = 0; i < RINGS; i++)
		ack(clients[i], receipts[i]);
}

/* Nothing spills, so the puts fill the ring, and then their window. */
static void full_ring_holds_up_no_other(struct petal_client *full,
					struct petal_client *other)
{
	enum { PUTS = 1024 };
	static struct petal_client_call calls[PUTS];
	static const char bytes[8000];
	const struct petal_output output = { .queue = JOBS,
					     .length = sizeof(bytes),
					     .bytes = bytes };
	unsigned ended = 0;

	for (unsigned i = 0; i < PUTS; i++) {
		start(full, &calls[i], &output, &ended);
		if (i % 128 == 0)
			pass_one(other, "passes");
	}
	for (unsigned i = 0; i < 50; i++)
		pass_one(other, "passes");
	NEED(full, ended < PUTS);
	petal_client_close(full);
	NEED(other, ended == PUTS && calls[PUTS - 1].result == -ECANCELED);
	pass_one(other, "after");
}

static void close_returns_only_its_messages(struct petal_client *closed,
					    struct petal_client *other)
{
	struct petal_receipt kept;
	char ring[32];

	put(closed, "returns", 1);
	put(other, "stays", 1);
	take(closed, "returns", 0);
	kept = take(other, "stays", 0);
	snprintf(ring, sizeof(ring), "%s", petal_client_ring(closed));
	petal_client_close(closed);
	closed = make_beside(other, ring, 1u << 16);
	ack(closed, take(closed, "returns", 1));
	ack(other, kept);
	petal_client_close(closed);
}

static void bad_names_are_refused(struct petal_client *first)
{
	static const char *const names[] = { "a@b", "petal://host/a", "a b" };
	struct petal_client *client;
	int err;

	for (unsigned i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		err = petal_client_open_beside(first, names[i], 0, &client);
		NEED(client, err == -EINVAL && strstr(petal_client_why(client),
						      names[i]));
		NEED(client, petal_client_step(client, 0) == -EINVAL);
		petal_client_close(client);
	}
	err = petal_client_open_beside(first, "absent", patient(), &client);
	NEED(client, err == -ENOENT);
	petal_client_close(client);
}

static void rings(void)
{
	struct petal_client *first = open_first(), *clients[RINGS];
	char ring[32];

	for (unsigned i = 0; i < RINGS; i++) {
		snprintf(ring, sizeof(ring), "%s%u",
			 address[0] ? "near" : "far", i);
		clients[i] = make_beside(first, ring, 1u << 16);
	}
	one_step_serves_all(first, clients);
	bad_names_are_refused(first);
	petal_client_close(first);
	full_ring_holds_up_no_other(clients[0], clients[3]);
	close_returns_only_its_messages(clients[1], clients[4]);
	for (unsigned i = 2; i < RINGS; i++) {
		pass_one(clients[i], "last");
		petal_client_close(clients[i]);
	}
	NEED(NULL, connections() == 0);
}

/* The answers congest the connection, because the program does not read for a while. */
static void large(void)
{
	enum { COUNT = 8 };
	struct petal_client *first = open_first(), *small[3];
	struct petal_client *big = make_beside(first, "large", 256u << 20);
	struct petal_output output = { .queue = JOBS,
				       .length = LARGE_BYTES,
				       .bytes = calloc(8, LARGE_BYTES) };
	static struct petal_client_call calls[COUNT];
	const struct petal_client_message *message;
	struct petal_receipt kept[3];
	unsigned ended = 0;

	for (unsigned i = 0; i < 3; i++) {
		small[i] = make_beside(first, (char[]){ 's', 'a' + i, 0 }, 0);
		put(small[i], "kept", 0);
		kept[i] = take(small[i], "kept", 0);
	}
	for (unsigned i = 0; i < COUNT; i++) {
		start(big, &calls[i], &output, &ended);
		pass_one(small[i % 3], "between");
	}
	step_until(first, &ended, COUNT);
	for (unsigned i = 0; i < COUNT; i++) {
		NEED(big, calls[i].result == 0);
		start(big, &calls[i], NULL, &ended);
	}
	for (unsigned i = 0; ended < 2 * COUNT; i++)
		NEED(small[i % 3], petal_client_take(small[i % 3], JOBS, 1, 0,
						     &message) == 0);
	output.length = 8 * LARGE_BYTES;
	NEED(big, petal_client_put(big, &output, 1, patient()) == -EMSGSIZE);
	for (unsigned i = 0; i < 3; i++) {
		ack(small[i], kept[i]);
		petal_client_close(small[i]);
	}
	free((void *)output.bytes);
	petal_client_close(big);
	petal_client_close(first);
}

static void shards(void)
{
	struct petal_client *client = open_first();
	struct petal_receipt receipts[128];
	unsigned before = threads();

	create(client, 0, 16);
	for (unsigned i = 0; i < 128; i++)
		put(client, "keyed", i + 1);
	for (unsigned i = 0; i < 128; i++)
		receipts[i] = take(client, "keyed", 0);
	NEED(client, connections() <= CONNECTIONS_MAX);
	NEED(client, threads() <= before + 2);
	for (unsigned i = 0; i < 128; i++)
		ack(client, receipts[i]);
	petal_client_close(client);
}

static void prepare(void)
{
	struct petal_client *client = open_first();

	create(client, 0, 0);
	petal_client_close(client);
}

/* Without its connection, the lease of a message without a key would end. */
static void rights(void)
{
	struct petal_client *first = open_first(), *open[3], *closed;
	struct petal_receipt kept[3];

	for (unsigned i = 0; i < 3; i++) {
		open[i] = make_beside(
			first, (char[]){ 'o', 'p', 'e', 'n', 'a' + i, 0 }, 0);
		put(open[i], "kept", 0);
		kept[i] = take(open[i], "kept", 0);
	}
	for (unsigned i = 0; i < 3; i++) {
		int err = petal_client_open_beside(first, "closed", patient(),
						   &closed);

		NEED(closed, err == -EACCES && strstr(petal_client_why(closed),
						      "no right for the ring"));
		petal_client_close(closed);
	}
	petal_client_close(first);
	for (unsigned i = 0; i < 3; i++) {
		pass_one(open[i], "next");
		ack(open[i], kept[i]);
		petal_client_close(open[i]);
	}
}

int main(int argc, char **argv)
{
	static const struct {
		const char *name;
		void (*play)(void);
	} scenes[] = { { "rings", rings },
		       { "large", large },
		       { "shards", shards },
		       { "prepare", prepare },
		       { "rights", rights } };

	for (size_t i = 0; argc == 3 && i < sizeof(scenes) / sizeof(*scenes);
	     i++) {
		if (strcmp(argv[1], scenes[i].name) != 0)
			continue;
		address = argv[2];
		scenes[i].play();
		return 0;
	}
	return 2;
}
