/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_PEERS_RABBIT_H
#define PETAL_BENCH_PEERS_RABBIT_H

#include "bench/method/trial.h"

/**
 * DOC: rabbit - what the benches that run RabbitMQ ask of it
 *
 * librabbitmq speaks AMQP 0-9-1. A connection has one channel, which puts with
 * publisher confirms, or takes and acknowledges. A build without this library has
 * rabbit_absent.c instead of these functions.
 *
 * Errors: -ENOTCONN: the server is gone; -ETIMEDOUT; -EINTR: a signal; -EREMOTEIO:
 * the server has closed the channel or the connection; -EPROTO; -EBADMSG: a message
 * differs from what was sent.
 */

#define PETAL_RABBIT_NODES_MAX 3u
#define PETAL_RABBIT_UNDER_WAY_MAX 1024u

/**
 * struct petal_rabbit - a connection
 * @confirmed: messages since the caller last set it
 * @keeps_all: its queues have no limit of length
 */
struct petal_rabbit {
	struct amqp_connection_state_t_ *connection;
	uint8_t payload[TRIAL_BYTES_MAX];
	uint64_t published; /* tags count from 1 */
	uint64_t oldest;    /* not confirmed yet */
	bool answered[PETAL_RABBIT_UNDER_WAY_MAX];
	unsigned confirmed;
	int corked;
	bool keeps_all;
};

/**
 * petal_rabbit_start() - start nodes that know each other, once in a nest
 * @count: how many; 1 to PETAL_RABBIT_NODES_MAX
 * @ret_port: of the first
 *
 * The nodes are Erlang's, and so is the epmd by which they find each other: one
 * of our own, on a port of our own, with a cookie of our own.
 *
 * Return: 0, or -errno: -ENOENT when it is not installed.
 */
int petal_rabbit_start(struct petal_nest *nest, unsigned count,
		       uint16_t *ret_port);

/**
 * petal_rabbit_open() - connect, and name the server in system->version
 *
 * @rabbit: zeros
 *
 * Call petal_rabbit_close() also after a failure.
 */
int petal_rabbit_open(struct petal_rabbit *rabbit, struct trial_system *system,
		      uint16_t port);

/** petal_rabbit_close() - may be called on zeros and twice */
void petal_rabbit_close(struct petal_rabbit *rabbit);

/**
 * petal_rabbit_declare() - make a durable queue, led by the node we talk to
 * @type: "classic" or "quorum"
 *
 * When it is full it drops its oldest messages, unless rabbit->keeps_all.
 */
int petal_rabbit_declare(struct petal_rabbit *rabbit, const char *queue,
			 const char *type);

/**
 * petal_rabbit_check_quorum() - whether the one quorum queue is on all of three nodes
 *
 * Return: 0, or -EHOSTUNREACH.
 */
int petal_rabbit_check_quorum(const struct petal_nest *nest);

/**
 * petal_rabbit_post() - one more message for a queue
 * @persistent: it has to outlive the server
 * @sequence: its number, from which its payload is made
 */
int petal_rabbit_post(struct petal_rabbit *rabbit, const char *queue,
		      bool persistent, uint64_t sequence, size_t length);

/** petal_rabbit_confirm() - send, and wait for @least in rabbit->confirmed */
int petal_rabbit_confirm(struct petal_rabbit *rabbit, unsigned least);

/** petal_rabbit_consume() - have the messages of a queue sent, as they come */
int petal_rabbit_consume(struct petal_rabbit *rabbit, const char *queue);

/** petal_rabbit_cancel() - undo petal_rabbit_consume(), after all messages were taken */
int petal_rabbit_cancel(struct petal_rabbit *rabbit, const char *queue);

/**
 * petal_rabbit_take() - wait for a message, and check its payload
 * @length: of each message
 * @ret_tag: its number, for petal_rabbit_acknowledge()
 */
int petal_rabbit_take(struct petal_rabbit *rabbit, size_t length,
		      uint64_t *ret_tag);

/** petal_rabbit_acknowledge() - all messages up to one; nobody answers */
int petal_rabbit_acknowledge(struct petal_rabbit *rabbit, uint64_t tag);

#endif
