/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_PEERS_REDIS_H
#define PETAL_BENCH_PEERS_REDIS_H

#include "bench/method/trial.h"

/** DOC: redis - Redis servers, and connections of hiredis to them */

struct redisContext;
struct redisReply;

#define PETAL_REDIS_NODES_MAX 3u

/* Flags for the next two functions. */
#define PETAL_REDIS_DURABLE 1u /* each server syncs its log before it answers */
#define PETAL_REDIS_TLS 2u     /* on all links */

/**
 * petal_redis_start() - start a primary and its replicas, and wait until they follow
 * @count: how many with the primary; 1 to PETAL_REDIS_NODES_MAX
 * @ret_port: of the primary
 *
 * The program is system->package: redis-server or valkey-server. Also names it in system->version.
 *
 * Return: 0, or -errno: -ENOENT when it is not installed, -ENOPKG in a build without hiredis.
 */
int petal_redis_start(struct trial_system *system, struct petal_nest *nest,
		      unsigned count, unsigned flags, uint16_t *ret_port);

/**
 * petal_redis_open() - connect, and try again while nobody listens
 * @ret_link: for petal_redis_close()
 *
 * Return: 0, -ECONNREFUSED, -ENOMEM or -EINTR.
 */
int petal_redis_open(uint16_t port, unsigned flags,
		     struct redisContext **ret_link);

/** petal_redis_close() - end a connection, which may be NULL */
void petal_redis_close(struct redisContext *link);

/**
 * petal_redis_reply() - send the commands that were appended, and wait for the next reply
 * @type: the expected REDIS_REPLY_...
 * @ret_reply: for freeReplyObject(); NULL: the reply is dropped
 *
 * Return: 0; -ENOTCONN; -EPROTO: the reply has another type.
 */
int petal_redis_reply(struct redisContext *link, int type,
		      struct redisReply **ret_reply);

/** petal_redis_count() - the same for an integer. Return: the integer, or an error. */
int petal_redis_count(struct redisContext *link);

#endif
