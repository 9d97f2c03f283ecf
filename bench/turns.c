/* SPDX-License-Identifier: Apache-2.0 */
/*
 * turns - what a durable actor's turn costs
 *
 * The question: how many messages a second can each change a state of 100 bytes, exactly once and
 * with three copies? The measure is a plain put, take and acknowledgement. In each system, one
 * thread on the primary's host sends the messages and runs their turns.
 *
 * The rows petal-front-* compare HTTP with the C library. Both ask one actor through the primary's
 * front, on a kept connection without TLS. Their worker is another process.
 */
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "bench/cells.h"
#include "bench/method/note.h"
#include "bench/method/payload.h"
#include "bench/method/steady.h"
#include "bench/porch.h"
#include "bench/queue.h"

struct contender {
	struct trial_system system;
	enum petal_durable_verb verb;
	struct cells cells;
	uint64_t bytes, answered;
};

static uint8_t payload[TRIAL_BYTES_MAX];

static struct contender *of(struct trial_system *system)
{
	return (struct contender *)system;
}

static int turns_open(struct trial_system *system, struct petal_nest *nest)
{
	struct cells *cells = &of(system)->cells;

	if (cells->count == 0)
		cells->count = cells_many();
	if (cells_start(cells, nest) < 0)
		snprintf(system->reason, sizeof(system->reason), "%s",
			 cells->why);
	of(system)->answered = cells->count;
	return cells->err;
}

static int turns_begin(struct trial_system *system, const struct trial_leg *leg)
{
	of(system)->bytes = leg->bytes;
	return 0;
}

static int turns_post(struct trial_system *system, uint64_t sequence)
{
	struct contender *own = of(system);

	petal_payload_fill(payload, own->bytes, sequence);
	return cells_post(&own->cells, own->verb, payload, own->bytes);
}

static int turns_await(struct trial_system *system, unsigned least)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_ANSWER_S);
	struct contender *own = of(system);
	uint64_t before = own->answered;

	while (cells_done(&own->cells) < before + least) {
		if (cells_step(&own->cells) < 0)
			return own->cells.err;
		if (petal_clock_has_come(end_ns))
			return -ETIMEDOUT;
	}
	own->answered = cells_done(&own->cells);
	return (int)(own->answered - before);
}

static void turns_close(struct trial_system *system)
{
	cells_close(&of(system)->cells);
}

static void tell_memory(struct trial_system *system,
			const struct trial_leg *leg, char *note, size_t size)
{
	const struct cells *cells = &of(system)->cells;

	(void)leg;
	petal_note_add(note, size, "; %u actors, with %.2f KiB each on a node",
		       cells->count,
		       1024.0 * (double)petal_trio_memory_mib(&cells->trio) /
			       cells->count);
}

/* Through a front. */

static struct porch porch = { .trio.name = "front-" };
static struct petal_durable *by_library;
static int http_fd = -1;
static char request[TRIAL_BYTES_MAX + 256];
static size_t head_length;

static void serve(void *)
{
	static struct cells cells = { .count = CELLS_FEW };

	cells.trio = porch.trio;
	if (cells_open(&cells, "1", true) == 0)
		petal_durable_serve(cells.durable);
}

static int ask_by_library(struct trial_system *system, unsigned)
{
	const void *answer;
	int length = petal_durable_ask(
		by_library, CELLS_FIRST, "add", request + head_length,
		of(system)->bytes,
		petal_clock_now_ns() + PETAL_S(TRIAL_START_S), &answer);

	return length < 0 ? length : length == 8 ? 1 : -EPROTO;
}

static int ask_by_http(struct trial_system *system, unsigned)
{
	const size_t length = head_length + of(system)->bytes;
	char answer[1024];
	const char *body = NULL;

	if (send(http_fd, request, length, MSG_NOSIGNAL) != (ssize_t)length)
		return -ENOTCONN;
	for (size_t got = 0; body == NULL || answer + got < body + 4 + 8;) {
		ssize_t count =
			recv(http_fd, answer + got, sizeof(answer) - got, 0);

		if (count <= 0)
			return -ENOTCONN;
		got += (size_t)count;
		body = memmem(answer, got, "\r\n\r\n", 4);
	}
	return memcmp(answer, "HTTP/1.1 200", 12) == 0 ? 1 : -EPROTO;
}

/* Both rows share the nodes and the worker. */
static int front_open(struct trial_system *system, struct petal_nest *nest)
{
	const struct petal_client_options client = { .size = sizeof(client),
						     .key_id = PORCH_KEY_ID,
						     .key_secret =
							     porch.secret };
	const struct petal_durable_options options = { sizeof(options), &client,
						       0 };
	static const struct trial_system *first;
	char url[64];
	int err;

	if (first != NULL) {
		system->first = first->first;
		system->count = first->count;
		return 0;
	}
	first = system;
	err = porch_start(&porch, nest, system->reason, sizeof(system->reason));
	snprintf(url, sizeof(url), "petal://127.0.0.1:%u/" CELLS_RING,
		 porch.trio.layout.nodes[0].clients);
	if (err < 0 || (err = petal_nest_fork(nest, serve, NULL)) < 0 ||
	    (err = petal_durable_open(url, &options, &by_library)) < 0 ||
	    (err = ask_by_library(system, 1)) < 0)
		return err;
	return petal_steady_await(&porch.trio, CELLS_RING);
}

static int front_begin(struct trial_system *system, const struct trial_leg *leg)
{
	const struct sockaddr_in front = {
		.sin_family = AF_INET,
		.sin_port = htons(porch.trio.layout.nodes[0].clients),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
	};

	of(system)->bytes = leg->bytes;
	head_length = (size_t)sprintf(request,
				      "POST /actors/" CELLS_RING "/" CELLS_FIRST
				      "/add HTTP/1.1\r\nHost: bench\r\n"
				      "Authorization: Bearer " PORCH_KEY_ID
				      ".%s\r\nContent-Length: %zu\r\n\r\n",
				      porch.secret, (size_t)leg->bytes);
	if (system->await != ask_by_http)
		return 0;
	/* The front would close an idle connection, so each leg has its own. */
	close(http_fd);
	http_fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	return connect(http_fd, (const void *)&front, sizeof(front)) < 0
		       ? -errno
		       : 0;
}

static int front_post(struct trial_system *system, uint64_t sequence)
{
	petal_payload_fill(request + head_length, of(system)->bytes, sequence);
	return 0;
}

static void front_close(struct trial_system *)
{
	petal_durable_close(by_library);
	by_library = NULL;
}

#define BY_FRONT                                                      \
	.levels = 1u << PETAL_LEVEL_MEM2, .window = 1, .ours = true,  \
	.open = front_open, .begin = front_begin, .post = front_post, \
	.close = front_close

static struct contender library_asks = {
	.system = { "petal-front-library", BY_FRONT, .await = ask_by_library,
		    .remark = "an ask by petal://" },
};

static struct contender http_asks = {
	.system = { "petal-front-http", BY_FRONT, .await = ask_by_http,
		    .twin = &library_asks.system,
		    .remark = "the same ask by HTTP" },
};

/* All rows. */

#define OURS .levels = 1u << PETAL_LEVEL_MEM2, .ours = true, TRIAL_CALLS(turns)

static struct contender sends = {
	{ "petal-send", OURS,
	  .remark = "10,000 actors; a message counts when its turn is stored" },
	PETAL_DURABLE_SEND,
	.cells = { .trio.name = "send-", .count = CELLS_FEW },
};

static struct contender asks = {
	{ "petal-ask", OURS,
	  .remark = "10,000 actors; a message counts when its answer is read" },
	PETAL_DURABLE_ASK,
	.cells = { .trio.name = "ask-", .count = CELLS_FEW },
};

static struct contender mapped_asks = {
	{ "petal-ask-memory", OURS, .twin = &asks.system,
	  .remark = "as petal-ask" },
	PETAL_DURABLE_ASK,
	.cells = { .trio = { .name = "memory-", .by_memory = true },
		   .count = CELLS_FEW },
};

static struct contender many = {
	{ "petal-million", OURS, .remark = "as petal-send",
	  .tell = tell_memory },
	PETAL_DURABLE_SEND,
	.cells.trio.name = "many-",
};

static struct trial_system *const systems[] = {
	&queue_ring_local,    &sends.system,     &asks.system,
	&mapped_asks.system,  &many.system,      &queue_redis_turns,
	&library_asks.system, &http_asks.system,
};

static const struct trial_leg legs[] = {
	{ .question = "w1", .level = PETAL_LEVEL_MEM2, .window = 1 },
	{ .question = "w64", .level = PETAL_LEVEL_MEM2, .window = 64 },
};

int main(int argc, char **argv)
{
	static const struct trial trial = {
		.bench = "turns",
		TRIAL_TABLES,
		.levels = { [PETAL_LEVEL_MEM2] = "mem2" },
		.consumers = 1,
	};

	return trial_main(&trial, argc, argv);
}
