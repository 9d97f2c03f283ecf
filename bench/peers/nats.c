/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/peers/nats.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "shm/clock.h"

#define NODES 3u

int petal_nats_start(struct petal_nest *nest, const char *name,
		     const char *config)
{
	char program[PETAL_NEST_PATH], path[PETAL_NEST_PATH], file[64];
	const char *argv[] = { program, "-c", path, NULL };
	int err;

	if (!petal_nest_find("nats-server", program))
		return -ENOENT;
	snprintf(file, sizeof(file), "%.50s.conf", name);
	petal_nest_path(nest, file, path);
	err = petal_nest_write(nest, file, config, 0600);
	return err == 0 ? petal_nest_start(nest, name, argv, NULL) : err;
}

static void read_version(struct trial_system *system, const char *info)
{
	static const char key[] = "\"version\":\"";
	const char *at = strstr(info, key);

	at = at ? at + sizeof(key) - 1 : "";
	snprintf(system->version, sizeof(system->version), "nats %.*s",
		 (int)strcspn(at, "\""), at);
}

int petal_nats_open(struct petal_nats *nats, struct trial_system *system,
		    uint16_t port, unsigned seconds)
{
	char *line;
	int err = petal_talk_open(&nats->talk, port, seconds);

	if (err == 0)
		err = petal_talk_line(&nats->talk, &line);
	if (err < 0)
		return err;
	read_version(system, line);
	err = petal_talk_print(
		&nats->talk,
		"CONNECT {\"verbose\":false,\"pedantic\":false,"
		"\"lang\":\"c\",\"version\":\"1\",\"protocol\":1,"
		"\"headers\":true,\"no_responders\":true}\r\n"
		"SUB %s 1\r\n",
		nats->inbox);
	return err == 0 ? petal_talk_flush(&nats->talk) : err;
}

/* Waits for the first line of a message; who asks whether we live is told. */
static int read_head(struct petal_talk *talk, char **ret_line)
{
	char *line;
	int err;

	do {
		err = petal_talk_line(talk, &line);
		if (err == 0 && strncmp(line, "PING", 4) == 0) {
			err = petal_talk_print(talk, "PONG\r\n");
			if (err == 0)
				err = petal_talk_flush(talk);
		}
		if (err == 0 && strncmp(line, "-ERR", 4) == 0)
			err = -EPROTO;
		if (err < 0)
			return err;
	} while (strncmp(line, "MSG ", 4) != 0 &&
		 strncmp(line, "HMSG ", 5) != 0);
	*ret_line = line;
	return 0;
}

/* MSG subject 1 [reply] length */
static void read_words(const char *line, struct petal_nats_message *message)
{
	const char *last = strrchr(line, ' ');
	const char *at = line;

	for (unsigned i = 0; i < 3 && at < last; i++)
		at = strchr(at + 1, ' ');
	message->length = strtoul(last, NULL, 10);
	message->reply[0] = '\0';
	if (at < last)
		snprintf(message->reply, sizeof(message->reply), "%.*s",
			 (int)(last - at - 1), at + 1);
}

/* One with headers (HMSG) is a refusal. */
int petal_nats_read(struct petal_nats *nats,
		    struct petal_nats_message *ret_message)
{
	uint8_t *bytes;
	char *line;
	bool refused;
	int err = read_head(&nats->talk, &line);

	if (err < 0)
		return err;
	refused = line[0] == 'H';
	read_words(line, ret_message);
	err = petal_talk_need(&nats->talk, ret_message->length + 2, &bytes);
	if (err < 0)
		return err;
	petal_talk_skip(&nats->talk, ret_message->length + 2);
	ret_message->bytes = bytes;
	return refused ? -EAGAIN : 0;
}

int petal_nats_ask(struct petal_nats *nats, const char *request,
		   const char *body, json_t **ret_answer)
{
	struct petal_nats_message message;
	json_t *answer;
	int err = petal_talk_print(&nats->talk,
				   "PUB $JS.API.%s." PETAL_NATS_STREAM
				   " %s %zu\r\n%s\r\n",
				   request, nats->inbox, strlen(body), body);

	if (err == 0)
		err = petal_talk_flush(&nats->talk);
	if (err == 0)
		err = petal_nats_read(nats, &message);
	if (err < 0)
		return err;
	answer = json_loadb((const char *)message.bytes, message.length, 0,
			    NULL);
	if (!answer)
		return -EPROTO;
	if (json_object_get(answer, "error")) {
		json_decref(answer);
		return -EAGAIN;
	}
	*ret_answer = answer;
	return 0;
}

int petal_nats_post(struct petal_nats *nats, const void *bytes, size_t length)
{
	int err = petal_talk_print(&nats->talk,
				   "PUB " PETAL_NATS_SUBJECT " %s %zu\r\n",
				   nats->inbox, length);

	if (err == 0)
		err = petal_talk_put(&nats->talk, bytes, length);
	return err == 0 ? petal_talk_put(&nats->talk, "\r\n", 2) : err;
}

int petal_nats_confirm(struct petal_nats *nats)
{
	static const char key[] = "\"seq\":";
	struct petal_nats_message message;
	int err = petal_nats_read(nats, &message);

	if (err < 0)
		return err;
	return memmem(message.bytes, message.length, key, sizeof(key) - 1)
		       ? 0
		       : -EREMOTEIO;
}

static int start_node(struct petal_nest *nest, const uint16_t *ports,
		      unsigned n)
{
	char name[32], config[1024];

	snprintf(name, sizeof(name), "nats-%u", n);
	snprintf(config, sizeof(config),
		 "server_name: n%u\nlisten: 127.0.0.1:%u\n"
		 "jetstream { store_dir: \"%s/nats-%u\" }\n"
		 "cluster {\n  name: bench\n  listen: 127.0.0.1:%u\n"
		 "  routes: [ nats://127.0.0.1:%u, nats://127.0.0.1:%u,\n"
		 "            nats://127.0.0.1:%u ]\n}\n",
		 n, ports[2 * n], nest->dir, n, ports[2 * n + 1], ports[1],
		 ports[3], ports[5]);
	return petal_nats_start(nest, name, config);
}

/* The server that leads the stream, once there is one; -EAGAIN before. */
static int find_leader(struct petal_nats *nats, unsigned *ret_leader)
{
	const char *leader;
	json_t *answer;
	int err = petal_nats_ask(nats, "STREAM.INFO", "", &answer);

	if (err < 0)
		return err;
	leader = json_string_value(
		json_object_get(json_object_get(answer, "cluster"), "leader"));
	err = leader && sscanf(leader, "n%u", ret_leader) == 1 &&
			      *ret_leader < NODES
		      ? 0
		      : -EAGAIN;
	json_decref(answer);
	return err;
}

static int create_stream(struct petal_nats *nats, const char *settings,
			 unsigned *ret_leader)
{
	char config[512];
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_START_S);
	json_t *answer;
	int err;

	snprintf(config, sizeof(config),
		 "{\"name\":\"" PETAL_NATS_STREAM
		 "\",\"subjects\":[\"" PETAL_NATS_SUBJECT "\"],"
		 "\"storage\":\"memory\",\"num_replicas\":3,%s}",
		 settings);
	/* The servers must meet first, and elect one that makes streams. */
	do {
		err = petal_nats_ask(nats, "STREAM.CREATE", config, &answer);
		if (err == 0)
			json_decref(answer);
		if (err == 0)
			err = find_leader(nats, ret_leader);
		if (err == 0 || petal_nest_stopped())
			return err;
		poll(NULL, 0, 100);
	} while ((err == -EAGAIN || err == -ETIMEDOUT) &&
		 petal_clock_now_ns() < end_ns);
	return err;
}

int petal_nats_three(struct petal_nats *nats, struct trial_system *system,
		     struct petal_nest *nest, const char *settings,
		     uint16_t *ret_port)
{
	uint16_t ports[2 * NODES];
	unsigned leader = 0;
	int err = petal_nest_ports(ports, 2 * NODES);

	for (unsigned i = 0; i < NODES && err == 0; i++)
		err = start_node(nest, ports, i);
	if (err == 0)
		err = petal_nats_open(nats, system, ports[0], TRIAL_START_S);
	if (err == 0)
		err = create_stream(nats, settings, &leader);
	if (err < 0)
		return err;
	petal_talk_close(&nats->talk);
	*ret_port = ports[2 * leader];
	return petal_nats_open(nats, system, *ret_port, TRIAL_START_S);
}
