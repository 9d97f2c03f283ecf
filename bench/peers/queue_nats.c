/* SPDX-License-Identifier: Apache-2.0 */
/*
 * NATS JetStream: a stream that drops what was acknowledged. One connection
 * puts; to another the server pushes what comes, for asking it for batches was
 * no faster. On disk it syncs its files at each write.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "actors/port.h"
#include "bench/method/payload.h"
#include "bench/peers/nats.h"
#include "bench/queue.h"
#include "shm/clock.h"

#define TAKER "_INBOX.taker"

struct nats {
	struct petal_nats putter, taker;
	uint64_t bytes;
	uint8_t *payload;
};

static struct nats memory = { .putter.inbox = "_INBOX.putter",
			      .taker.inbox = TAKER };
static struct nats disk = { .putter.inbox = "_INBOX.putter",
			    .taker.inbox = TAKER };
static struct nats three = { .putter.inbox = "_INBOX.putter",
			     .taker.inbox = TAKER };

static struct nats *of(const struct trial_system *system)
{
	if (system == &queue_nats_three)
		return &three;
	return system == &queue_nats ? &memory : &disk;
}

static int start(const struct trial_system *system, struct petal_nest *nest,
		 uint16_t port)
{
	char config[PETAL_NEST_PATH + 128];

	snprintf(config, sizeof(config),
		 "listen: 127.0.0.1:%u\n"
		 "jetstream {\n  store_dir: \"%s/%s\"\n%s}\n",
		 port, nest->dir, system->impl,
		 system == &queue_nats ? "" : "  sync_interval: always\n");
	return petal_nats_start(nest, system->impl, config);
}

/* A server before 2.10 can't sync each write: it says so, and ends. */
static int connect_first(struct trial_system *system, struct petal_nest *nest,
			 uint16_t port)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_START_S);
	struct petal_nats *putter = &of(system)->putter;
	int err;

	do {
		petal_talk_close(&putter->talk);
		err = petal_nats_open(putter, system, port, 1);
		if (err == -ECONNREFUSED &&
		    petal_nest_check(nest, nest->count - 1, 1) < 0) {
			petal_nest_words(nest, system->impl, system->reason,
					 sizeof(system->reason));
			return -ECHILD;
		}
	} while (err == -ECONNREFUSED && petal_clock_now_ns() < end_ns);
	return err;
}

static int ask(struct petal_nats *nats, const char *request, const char *body)
{
	json_t *answer;
	int err = petal_nats_ask(nats, request, body, &answer);

	if (err == 0)
		json_decref(answer);
	return err;
}

static const char consumer[] =
	"{\"stream_name\":\"" PETAL_NATS_STREAM "\",\"config\":{"
	"\"deliver_subject\":\"" TAKER "\",\"ack_policy\":\"explicit\","
	"\"ack_wait\":60000000000}}";

static int create(const struct trial_system *system)
{
	struct nats *nats = of(system);
	char stream[256];
	int err;

	snprintf(stream, sizeof(stream),
		 "{\"name\":\"" PETAL_NATS_STREAM
		 "\",\"subjects\":[\"" PETAL_NATS_SUBJECT "\"],"
		 "\"retention\":\"workqueue\",\"storage\":\"%s\"}",
		 system == &queue_nats ? "memory" : "file");
	err = ask(&nats->putter, "STREAM.CREATE", stream);
	return err == 0 ? ask(&nats->putter, "CONSUMER.CREATE", consumer) : err;
}

static int open_three(struct trial_system *system, struct petal_nest *nest)
{
	uint16_t port = 0;
	int err = petal_nats_three(&three.putter, system, nest,
				   "\"retention\":\"workqueue\"", &port);

	if (err == 0)
		err = petal_nats_open(&three.taker, system, port, 1);
	return err == 0 ? ask(&three.putter, "CONSUMER.CREATE", consumer) : err;
}

static int nats_open(struct trial_system *system, struct petal_nest *nest)
{
	struct nats *nats = of(system);
	uint16_t port;
	int err;

	nats->payload = malloc(TRIAL_BYTES_MAX);
	if (nats->payload && nats == &three)
		return open_three(system, nest);
	err = nats->payload ? petal_nest_ports(&port, 1) : -ENOMEM;
	if (err == 0)
		err = start(system, nest, port);
	if (err == 0)
		err = connect_first(system, nest, port);
	if (err == 0)
		err = petal_nats_open(&nats->taker, system, port, 1);
	return err == 0 ? create(system) : err;
}

static int nats_begin(struct trial_system *system, const struct trial_leg *leg)
{
	of(system)->bytes = leg->bytes;
	return 0;
}

static int nats_post(struct trial_system *system, uint64_t sequence)
{
	struct nats *nats = of(system);

	petal_payload_fill(nats->payload, nats->bytes, sequence);
	return petal_nats_post(&nats->putter, nats->payload, nats->bytes);
}

/* An empty answer to a message acknowledges it, and has none itself. */
static int take_one(struct nats *nats)
{
	struct petal_nats_message message;
	int err = petal_nats_read(&nats->taker, &message);

	if (err == 0 && message.length != nats->bytes)
		err = -EPROTO;
	if (err == 0)
		err = petal_payload_check(
			message.bytes, nats->bytes,
			petal_payload_sequence(message.bytes));
	return err == 0 ? petal_talk_print(&nats->taker.talk,
					   "PUB %s 0\r\n\r\n", message.reply)
			: err;
}

static int nats_await(struct trial_system *system, unsigned least)
{
	struct nats *nats = of(system);
	int err = petal_talk_flush(&nats->putter.talk);

	for (unsigned i = 0; err == 0 && i < least; i++)
		err = petal_nats_confirm(&nats->putter);
	for (unsigned i = 0; err == 0 && i < least; i++)
		err = take_one(nats);
	if (err == 0)
		err = petal_talk_flush(&nats->taker.talk);
	return err < 0 ? err : (int)least;
}

static void nats_close(struct trial_system *system)
{
	struct nats *nats = of(system);

	petal_talk_close(&nats->putter.talk);
	petal_talk_close(&nats->taker.talk);
	free(nats->payload);
	nats->payload = NULL;
}

struct trial_system queue_nats = {
	.impl = "nats",
	.package = "nats-server",
	.levels = 1u << QUEUE_MEMORY,
	.peer = true,
	.remark = "JetStream, pushed; acknowledgements are not answered",
	TRIAL_CALLS(nats),
};

struct trial_system queue_nats_disk = {
	.impl = "nats-sync",
	.package = "nats-server",
	.levels = 1u << QUEUE_DISK,
	.peer = true,
	.remark = "JetStream, pushed; one server, sync_interval always; "
		  "acknowledgements are not answered",
	TRIAL_CALLS(nats),
};

struct trial_system queue_nats_three = {
	.impl = "nats-r3",
	.package = "nats-server",
	.levels = 1u << PETAL_LEVEL_MEM2,
	.peer = true,
	.remark = "JetStream, three replicas in memory, pushed, no TLS; "
		  "acknowledgements are not answered",
	TRIAL_CALLS(nats),
};
