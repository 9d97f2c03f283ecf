/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/peers/redis.h"

#include <errno.h>
#include <fcntl.h>
#include <gnutls/gnutls.h>
#include <hiredis/hiredis.h>
#include <hiredis/sds.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "bench/porch.h"
#include "shm/clock.h"

/* Debian 12's hiredis has no TLS. So it only formats and parses, and GnuTLS moves the bytes. */
static gnutls_session_t session_of(const redisContext *link)
{
	return link->reader->privdata;
}

/* The cipher is that of our clients. */
static int start_tls(redisContext *link)
{
	static gnutls_certificate_credentials_t trusts_all;
	gnutls_session_t session;

	if ((!trusts_all &&
	     gnutls_certificate_allocate_credentials(&trusts_all) < 0) ||
	    gnutls_init(&session, GNUTLS_CLIENT | GNUTLS_NO_SIGNAL) < 0)
		return -ENOMEM;
	link->reader->privdata = session;
	gnutls_transport_set_int(session, link->fd);
	return gnutls_priority_set_direct(
		       session, "NORMAL:-CIPHER-ALL:+AES-128-GCM", NULL) < 0 ||
			       gnutls_credentials_set(session,
						      GNUTLS_CRD_CERTIFICATE,
						      trusts_all) < 0 ||
			       gnutls_handshake(session) < 0
		       ? -ECONNREFUSED
		       : 0;
}

static int get_reply_by_tls(redisContext *link, void **ret_reply)
{
	const size_t length = sdslen(link->obuf);
	char bytes[16384];
	ssize_t n;

	for (size_t sent = 0; sent < length; sent += (size_t)n) {
		n = gnutls_record_send(session_of(link), link->obuf + sent,
				       length - sent);
		if (n < 0)
			return REDIS_ERR;
	}
	sdsclear(link->obuf);
	while (redisGetReplyFromReader(link, ret_reply) == REDIS_OK) {
		if (*ret_reply)
			return REDIS_OK;
		/* The server's session tickets interrupt a receive. */
		errno = 0;
		n = gnutls_record_recv(session_of(link), bytes, sizeof(bytes));
		if (n > 0)
			redisReaderFeed(link->reader, bytes, (size_t)n);
		else if (n != GNUTLS_E_AGAIN || errno == EAGAIN)
			break;
	}
	return REDIS_ERR;
}

void petal_redis_close(redisContext *link)
{
	if (link && session_of(link))
		gnutls_deinit(session_of(link));
	redisFree(link);
}

int petal_redis_open(uint16_t port, unsigned flags, redisContext **ret_link)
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
	return flags & PETAL_REDIS_TLS ? start_tls(link) : 0;
}

int petal_redis_reply(redisContext *link, int type, redisReply **ret_reply)
{
	void *any;
	redisReply *reply;
	int err;

	if ((session_of(link) ? get_reply_by_tls : redisGetReply)(link, &any) !=
	    REDIS_OK)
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

/* @pem: the certificate and its key, or "" */
static int start_node(struct petal_nest *nest, const uint16_t *ports,
		      const char *program, unsigned n, bool durable,
		      const char *pem)
{
	char name[32], dir[PETAL_NEST_PATH], port[16], primary[32];
	const char *const options[][2] = {
		{ "--port", *pem ? "0" : port },
		{ "--bind", "127.0.0.1" },
		{ "--save", "" },
		{ "--appendonly", durable ? "yes" : "no" },
		{ "--appendfsync", "always" },
		{ "--auto-aof-rewrite-percentage", "0" },
		{ "--repl-diskless-sync-delay", "0" },
		{ "--dbfilename", name },
		{ "--appenddirname", dir },
		{ "--replicaof", n > 0 ? primary : NULL },
		{ "--tls-port", *pem ? port : NULL },
		{ "--tls-cert-file", *pem ? pem : NULL },
		{ "--tls-key-file", *pem ? pem : NULL },
		{ "--tls-ca-cert-file", *pem ? pem : NULL },
		{ "--tls-auth-clients", *pem ? "no" : NULL },
		{ "--tls-replication", *pem ? "yes" : NULL },
		{ "--tls-ciphersuites",
		  *pem ? "TLS_AES_128_GCM_SHA256" : NULL },
	};
	const char *argv[2 + sizeof(options) / sizeof(**options)] = { program };
	unsigned count = 1;

	for (size_t i = 0; i < sizeof(options) / sizeof(*options); i++) {
		if (!options[i][1])
			continue;
		argv[count++] = options[i][0];
		argv[count++] = options[i][1];
	}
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
		      unsigned count, unsigned flags, uint16_t *ret_port)
{
	uint16_t ports[PETAL_REDIS_NODES_MAX];
	char program[PETAL_NEST_PATH], pem[PETAL_NEST_PATH] = "";
	redisContext *link = NULL;
	int err;

	if (!petal_nest_find(system->package, program))
		return -ENOENT;
	err = petal_nest_ports(ports, count);
	if (err == 0 && flags & PETAL_REDIS_TLS)
		err = porch_certificate(nest, system->impl, pem);
	for (unsigned i = 0; i < count && err == 0; i++)
		err = start_node(nest, ports, program, i,
				 flags & PETAL_REDIS_DURABLE, pem);
	if (err == 0)
		err = petal_redis_open(ports[0], flags, &link);
	if (err == 0)
		err = wait_replicas(link, count - 1);
	if (err == 0)
		err = read_version(system, link);
	petal_redis_close(link);
	*ret_port = ports[0];
	return err;
}
