/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/peers/redis.h"

#include <errno.h>
#include <fcntl.h>
#include <hiredis/hiredis.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "shm/clock.h"

int petal_redis_open(uint16_t port, redisContext **ret_link)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_START_S);
	redisContext *link;

	while ((link = redisConnect("127.0.0.1", port)) && link->err) {
		redisFree(link);
		if (petal_nest_stopped())
			return -EINTR;
		if (petal_clock_has_come(end_ns))
			return -ECONNREFUSED;
		poll(NULL, 0, 20);
	}
	if (!link)
		return -ENOMEM;
	fcntl(link->fd, F_SETFD, FD_CLOEXEC);
	redisSetTimeout(link, (struct timeval){ .tv_sec = TRIAL_ANSWER_S });
	/* By default, hiredis frees a large input buffer whenever it is empty. */
	link->reader->maxbuf = 0;
	*ret_link = link;
	return 0;
}

int petal_redis_reply(redisContext *link, int type, redisReply **ret_reply)
{
	void *any;
	redisReply *reply;
	int err;

	if (redisGetReply(link, &any) != REDIS_OK)
		return -ENOTCONN;
	reply = any;
	err = reply->type == type ? 0 : -EPROTO;
	if (err == 0 && ret_reply)
		*ret_reply = reply;
	else
		freeReplyObject(reply);
	return err;
}

int petal_redis_count(redisContext *link)
{
	redisReply *reply;
	int result = petal_redis_reply(link, REDIS_REPLY_INTEGER, &reply);

	if (result < 0)
		return result;
	result = (int)reply->integer;
	freeReplyObject(reply);
	return result;
}

static int read_version(struct trial_system *system, redisContext *link)
{
	redisReply *reply;
	const char *at;
	int err;

	redisAppendCommand(link, "INFO server");
	err = petal_redis_reply(link, REDIS_REPLY_STRING, &reply);
	if (err < 0)
		return err;
	/* Valkey also reports the release of Redis from which it descends. */
	at = strstr(reply->str, "valkey_version:");
	if (!at)
		at = strstr(reply->str, "redis_version:");
	if (at) {
		const char *number = strchr(at, ':') + 1;

		snprintf(system->version, sizeof(system->version), "%.*s %.*s",
			 (int)strcspn(at, "_"), at,
			 (int)strcspn(number, "\r\n"), number);
	}
	freeReplyObject(reply);
	return 0;
}

static int start_node(struct petal_nest *nest, const uint16_t *ports,
		      const char *program, unsigned n, bool durable)
{
	const char *append = durable ? "yes" : "no";
	char name[32], dir[PETAL_NEST_PATH], port[16], primary[32];
	const char *argv[] = { program,     "--port",
			       port,        "--bind",
			       "127.0.0.1", "--save",
			       "",          "--appendonly",
			       append,      "--appendfsync",
			       "always",    "--auto-aof-rewrite-percentage",
			       "0",         "--repl-diskless-sync-delay",
			       "0",         "--dbfilename",
			       name,        "--appenddirname",
			       dir,         n > 0 ? "--replicaof" : NULL,
			       primary,     NULL };

	snprintf(name, sizeof(name), "redis-%u", ports[n]);
	snprintf(dir, sizeof(dir), "redis-%u.aof", ports[n]);
	snprintf(port, sizeof(port), "%u", ports[n]);
	snprintf(primary, sizeof(primary), "127.0.0.1 %u", ports[0]);
	return petal_nest_start(nest, name, argv, NULL);
}

/* All replicas answer, or it is too early. */
static int wait_replicas(redisContext *link, unsigned replicas)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_START_S);

	while (!petal_clock_has_come(end_ns) && !petal_nest_stopped()) {
		int err, count;

		redisAppendCommand(link, "SET ready 1");
		redisAppendCommand(link, "WAIT %u 1000", replicas);
		err = petal_redis_reply(link, REDIS_REPLY_STATUS, NULL);
		count = petal_redis_count(link);
		/* A server that is still loading answers with an error. */
		if (count == -ENOTCONN || (err == 0 && count == (int)replicas))
			return count < 0 ? count : 0;
		poll(NULL, 0, 50);
	}
	return -ETIMEDOUT;
}

int petal_redis_start(struct trial_system *system, struct petal_nest *nest,
		      unsigned count, bool durable, uint16_t *ret_port)
{
	uint16_t ports[PETAL_REDIS_NODES_MAX];
	char program[PETAL_NEST_PATH];
	redisContext *link = NULL;
	int err;

	if (!petal_nest_find(system->package, program))
		return -ENOENT;
	err = petal_nest_ports(ports, count);
	for (unsigned i = 0; i < count && err == 0; i++)
		err = start_node(nest, ports, program, i, durable);
	if (err == 0)
		err = petal_redis_open(ports[0], &link);
	if (err == 0)
		err = wait_replicas(link, count - 1);
	if (err == 0)
		err = read_version(system, link);
	redisFree(link);
	*ret_port = ports[0];
	return err;
}
