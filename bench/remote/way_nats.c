/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Core NATS, by its text protocol, with one small request under way. nats-server runs beside the
 * server. Each side makes one write and one read for a message.
 */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "bench/method/payload.h"
#include "bench/remote/way.h"

#define BYTES_MAX 4096u

static FILE *from, *to;
static uint8_t in[BYTES_MAX + 2], out[BYTES_MAX];

/* Reads lines until one begins with @word, and answers the server's pings. */
static int hear(const char *word, char *line, int size)
{
	while (fgets(line, size, from)) {
		if (strncmp(line, word, strlen(word)) == 0)
			return 0;
		if (strncmp(line, "PING", 4) == 0 &&
		    (fputs("PONG\r\n", to) < 0 || fflush(to) != 0))
			break;
	}
	return -ECONNRESET;
}

static int join(struct rpc_end *end, const char *subject)
{
	uint64_t deadline_ns = petal_clock_now_ns() + RPC_PATIENCE_NS;
	static const char key[] = "\"version\":\"";
	const char *version;
	char line[1024];
	int fd;

	if (end->leg->bytes > BYTES_MAX)
		return -EMSGSIZE;
	while ((fd = rpc_dial(&end->address)) == -ECONNREFUSED &&
	       !petal_clock_has_come(deadline_ns))
		poll(NULL, 0, 10);
	if (fd < 0)
		return fd;
	from = fdopen(fd, "r");
	to = fdopen(fd, "w");
	if (!from || !to || hear("INFO", line, sizeof(line)) < 0)
		return -ECONNRESET;
	version = strstr(line, key);
	version = version ? version + strlen(key) : "";
	snprintf(end->board->version, sizeof(end->board->version), "NATS %.*s",
		 (int)strcspn(version, "\""), version);
	fprintf(to, "CONNECT {\"verbose\":false}\r\nSUB %s 1\r\nPING\r\n",
		subject);
	return fflush(to) != 0 ? -errno : hear("PONG", line, sizeof(line));
}

static int publish(const char *subject, uint32_t length)
{
	fprintf(to, "PUB %s %u\r\n", subject, length);
	fwrite(out, 1, length, to);
	fputs("\r\n", to);
	return fflush(to) != 0 ? -errno : 0;
}

/* Returns the length of the message, or -errno. */
static int take(void)
{
	char line[128];
	size_t length;

	if (hear("MSG ", line, sizeof(line)) < 0)
		return -ECONNRESET;
	length = strtoul(strrchr(line, ' '), NULL, 10);
	return length <= BYTES_MAX && fread(in, length + 2, 1, from) == 1
		       ? (int)length
		       : -EBADMSG;
}

static int nats_serve(struct rpc_end *end)
{
	char port[8];
	const char *const argv[] = { "nats-server", "-a", end->address.host,
				     "-p",          port, NULL };
	int err;

	snprintf(port, sizeof(port), "%u", end->address.port);
	err = rpc_spawn(end, argv, -1);
	if (err > 0)
		err = join(end, "q");
	if (err == 0)
		rpc_ready(end);
	while (err == 0) {
		int length = take();

		err = length < 0 ? length
				 : rpc_work(end, in, (size_t)length, out);
		if (err == 0)
			err = publish("a", end->leg->answer_bytes);
	}
	return err;
}

static int nats_connect(struct rpc_end *end)
{
	return join(end, "a");
}

static int nats_post(struct rpc_end *end, uint64_t sequence)
{
	petal_payload_fill(out, end->bytes, sequence);
	return publish("q", end->bytes);
}

static int nats_await(struct rpc_end *end, uint64_t deadline_ns,
		      uint64_t *ret_sequence)
{
	int length = take();

	(void)deadline_ns;
	return length < 0 ? length
			  : rpc_check(end, in, (size_t)length, ret_sequence);
}

const struct rpc_way rpc_nats = {
	.name = "nats",
	.remark =
		"core NATS in clear, with its server on the far host; at most once",
	.peer = true,
	.serve = nats_serve,
	.connect = nats_connect,
	.post = nats_post,
	.await = nats_await,
};
