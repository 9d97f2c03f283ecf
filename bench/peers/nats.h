/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_PEERS_NATS_H
#define PETAL_BENCH_PEERS_NATS_H

#include <nats/nats.h>

#include "bench/method/trial.h"

/**
 * DOC: nats - NATS servers, and connections of libnats to them
 *
 * The caller's thread is the event loop of each connection. That avoids the library's reader
 * thread, and its flusher thread, which holds back a message for 1 ms. Published messages leave
 * together at the next flush. JetStream has one stream, of one subject, unless spread.
 */

#define PETAL_NATS_STREAM "BENCH"
#define PETAL_NATS_SUBJECT "bench"
#define PETAL_NATS_KEPT 256u

/**
 * struct petal_nats - a connection; all zero but @inbox: closed
 * @inbox: a subject that no other connection subscribes to
 * @has_output: libnats has bytes to write
 * @kept: messages that were read. Each natsMsg_Destroy() may wake a thread, so they go together.
 */
struct petal_nats {
	const char *inbox;
	natsConnection *connection;
	natsSubscription *subscription;
	int fd;
	bool has_output;
	natsMsg *kept[PETAL_NATS_KEPT];
	unsigned kept_count;
};

/**
 * petal_nats_open() - connect, and subscribe to nats->inbox
 * @seconds: how long to try while nobody listens
 *
 * Return: 0, -ECONNREFUSED, -EINTR or an error of petal_nats_read().
 */
int petal_nats_open(struct petal_nats *nats, const char *host, uint16_t port,
		    unsigned seconds);

/** petal_nats_close() - may be called twice, and after a failed open */
void petal_nats_close(struct petal_nats *nats);

/**
 * petal_nats_publish() - add a message to the next flush
 * @reply: the subject for an answer; NULL: none
 *
 * Return: 0, -EMSGSIZE or -ENOTCONN.
 */
int petal_nats_publish(struct petal_nats *nats, const char *subject,
		       const char *reply, const void *bytes, size_t length);

/** petal_nats_flush() - write the published messages. Return: as petal_nats_read(). */
int petal_nats_flush(struct petal_nats *nats);

/** petal_nats_has_message() - whether petal_nats_read() would return at once */
bool petal_nats_has_message(struct petal_nats *nats);

/**
 * petal_nats_read() - wait for a message to the inbox
 * @ret_message: valid until the next call
 *
 * Return: 0, -ENOTCONN, -ETIMEDOUT or -EINTR.
 */
int petal_nats_read(struct petal_nats *nats, natsMsg **ret_message);

/** petal_nats_post() - publish a message for the stream. Return: as petal_nats_publish(). */
int petal_nats_post(struct petal_nats *nats, const void *bytes, size_t length);

/** petal_nats_confirm() - wait until the stream has one more message; -EREMOTEIO: it refuses */
int petal_nats_confirm(struct petal_nats *nats);

/** petal_nats_version() - name the installed server, and the library */
void petal_nats_version(char *version, size_t size);

/**
 * petal_nats_start() - start a server
 * @name: of its files in the nest
 * @config: what its configuration file says
 * @env: as for petal_nest_start()
 *
 * Return: 0, or -errno: -ENOENT when it is not installed.
 */
int petal_nats_start(struct petal_nest *nest, const char *name,
		     const char *config, const char *const *env);

/**
 * petal_nats_create() - create the stream
 * @stream: gets its name and its subject here
 * @consumer: also create this consumer; may be NULL
 * @ret_leader: the number of the server that leads the stream; may be NULL. That server then also
 *	leads the consumer, which must be durable
 *
 * Tries again while the servers elect their leaders.
 *
 * Return: 0, -ETIMEDOUT or -EINTR.
 */
int petal_nats_create(uint16_t port, jsStreamConfig *stream,
		      jsConsumerConfig *consumer, unsigned *ret_leader);

/**
 * petal_nats_three() - start three servers, and create the stream on all three
 * @ret_port: of the stream's leader
 */
int petal_nats_three(struct petal_nest *nest, jsStreamConfig *stream,
		     jsConsumerConfig *consumer, uint16_t *ret_port);

/**
 * petal_nats_spread() - add streams to that of petal_nats_three(), with the same leader
 * @count: stream and consumer N, from 0 on, have the subject PETAL_NATS_SUBJECT ".N"
 *
 * Return: as petal_nats_create().
 */
int petal_nats_spread(uint16_t port, jsStreamConfig *stream,
		      jsConsumerConfig *consumer, unsigned count);

#endif
