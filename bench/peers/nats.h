/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_PEERS_NATS_H
#define PETAL_BENCH_PEERS_NATS_H

#include <jansson.h>

#include "bench/method/talk.h"
#include "bench/method/trial.h"

/**
 * DOC: nats - what the benches that run NATS JetStream ask of it
 *
 * There is one stream, of one subject. A connection has an inbox, where all
 * comes that is sent to it.
 */

#define PETAL_NATS_STREAM "BENCH"
#define PETAL_NATS_SUBJECT "bench"

/**
 * struct petal_nats - a connection
 * @inbox: a subject that no other connection has
 */
struct petal_nats {
	struct petal_talk talk;
	const char *inbox;
};

/**
 * struct petal_nats_message - what came
 * @reply: where an answer goes; "" if nobody waits for one
 * @bytes: valid until the next call
 */
struct petal_nats_message {
	char reply[128];
	const uint8_t *bytes;
	size_t length;
};

/**
 * petal_nats_start() - start a server
 * @name: of its files in the nest
 * @config: what its configuration file says
 *
 * Return: 0, or -errno: -ENOENT when it is not installed.
 */
int petal_nats_start(struct petal_nest *nest, const char *name,
		     const char *config);

/**
 * petal_nats_open() - connect, and name the server in system->version
 * @seconds: how long to try
 *
 * nats->inbox is the caller's to set. Close nats->talk, also after a failure.
 */
int petal_nats_open(struct petal_nats *nats, struct trial_system *system,
		    uint16_t port, unsigned seconds);

/**
 * petal_nats_three() - start three servers with a stream in memory, and connect to its leader
 * @settings: more members of the stream's JSON object
 * @ret_port: the leader's
 */
int petal_nats_three(struct petal_nats *nats, struct trial_system *system,
		     struct petal_nest *nest, const char *settings,
		     uint16_t *ret_port);

/**
 * petal_nats_read() - wait for a message
 *
 * Return: 0, an error of bench/method/talk.h, -EPROTO, or -EAGAIN: nobody serves the
 * subject that was asked.
 */
int petal_nats_read(struct petal_nats *nats,
		    struct petal_nats_message *ret_message);

/**
 * petal_nats_ask() - a request to JetStream, and its answer
 * @request: "STREAM.INFO", say; it is about our stream
 *
 * Return: as petal_nats_read(); -EAGAIN also when JetStream refuses.
 */
int petal_nats_ask(struct petal_nats *nats, const char *request,
		   const char *body, json_t **ret_answer);

/** petal_nats_post() - one more message for the stream; 0 or -EMSGSIZE */
int petal_nats_post(struct petal_nats *nats, const void *bytes, size_t length);

/** petal_nats_confirm() - wait until the stream has one more message */
int petal_nats_confirm(struct petal_nats *nats);

#endif
