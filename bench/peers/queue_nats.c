/* SPDX-License-Identifier: Apache-2.0 */
/*
 * NATS JetStream by libnats: a stream that drops what was acknowledged. One connection
 * puts; to another the server pushes what comes, for asking it for batches was
 * no faster. On disk it syncs its files at each write.
 *
 * With three replicas, each acknowledgement is replicated, so one covers a whole batch. A work
 * queue does not allow that, but a stream with interest retention does.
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
	uint64_t bytes, posted;
	uint8_t *payload;
};

static struct nats memory = { .putter.inbox = "_INBOX.putter",
			      .taker.inbox = TAKER };
static struct nats disk = { .putter.inbox = "_INBOX.putter",
			    .taker.inbox = TAKER };
static struct nats three = { .putter.inbox = "_INBOX.putter",
			     .taker.inbox = TAKER };
static struct nats spread = { .putter.inbox = "_INBOX.putter",
			      .taker.inbox = TAKER };

static struct nats *of(const struct trial_system *system)
{
	if (system == &queue_nats_spread)
		return &spread;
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
	return petal_nats_start(nest, system->impl, config, NULL);
}

/* A server before 2.10 can't sync each write: it says so, and ends. */
static int connect_first(struct trial_system *system, struct petal_nest *nest,
			 uint16_t port)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_START_S);
	struct petal_nats *putter = &of(system)->putter;
	int err;

	do {
		err = petal_nats_open(putter, "127.0.0.1", port, 1);
		if (err == -ECONNREFUSED &&
		    petal_nest_check(nest, nest->count - 1, 1) < 0) {
			petal_nest_words(nest, system->impl, system->reason,
					 sizeof(system->reason));
			return -ECHILD;
		}
	} while (err == -ECONNREFUSED && petal_clock_now_ns() < end_ns);
	return err;
}

static int open_servers(struct trial_system *system, struct petal_nest *nest,
			uint16_t *ret_port)
{
	jsConsumerConfig consumer;
	jsStreamConfig stream;
	int err;

	jsStreamConfig_Init(&stream);
	stream.Retention = js_WorkQueuePolicy;
	stream.Storage = system == &queue_nats_disk ? js_FileStorage
						    : js_MemoryStorage;
	jsConsumerConfig_Init(&consumer);
	consumer.DeliverSubject = TAKER;
	consumer.AckPolicy = js_AckExplicit;
	consumer.AckWait = PETAL_S(60);
	consumer.InactiveThreshold = PETAL_S(TRIAL_START_S);
	if (system == &queue_nats_three || system == &queue_nats_spread) {
		stream.Retention = js_InterestPolicy;
		consumer.Durable = "taker";
		consumer.AckPolicy = js_AckAll;
		err = petal_nats_three(nest, &stream, &consumer, ret_port);
		/* A consumer without a subscriber ends after this time. */
		consumer.InactiveThreshold *= 10;
		if (err == 0 && system == &queue_nats_spread)
			err = petal_nats_spread(*ret_port, &stream, &consumer,
						QUEUE_SPREAD);
		return err < 0 ? err
			       : petal_nats_open(&of(system)->putter,
						 "127.0.0.1", *ret_port,
						 TRIAL_START_S);
	}
	err = petal_nest_ports(ret_port, 1);
	if (err == 0)
		err = start(system, nest, *ret_port);
	if (err == 0)
		err = connect_first(system, nest, *ret_port);
	return err < 0 ? err
		       : petal_nats_create(*ret_port, &stream, &consumer, NULL);
}

static int nats_open(struct trial_system *system, struct petal_nest *nest)
{
	struct nats *nats = of(system);
	uint16_t port = 0;
	int err;

	petal_nats_version(system->version, sizeof(system->version));
	nats->payload = malloc(TRIAL_BYTES_MAX);
	err = nats->payload ? open_servers(system, nest, &port) : -ENOMEM;
	return err < 0 ? err
		       : petal_nats_open(&nats->taker, "127.0.0.1", port,
					 TRIAL_START_S);
}

static int nats_begin(struct trial_system *system, const struct trial_leg *leg)
{
	of(system)->bytes = leg->bytes;
	return 0;
}

static int nats_post(struct trial_system *system, uint64_t sequence)
{
	struct nats *nats = of(system);
	char subject[32];

	petal_payload_fill(nats->payload, nats->bytes, sequence);
	if (nats != &spread)
		return petal_nats_post(&nats->putter, nats->payload,
				       nats->bytes);
	snprintf(subject, sizeof(subject), PETAL_NATS_SUBJECT ".%u",
		 (unsigned)(nats->posted++ % QUEUE_SPREAD));
	return petal_nats_publish(&nats->putter, subject, nats->putter.inbox,
				  nats->payload, nats->bytes);
}

/* An empty answer to a message acknowledges it, and has none itself. */
static int take_one(struct nats *nats, bool acknowledges)
{
	const char *bytes;
	natsMsg *message;
	int err = petal_nats_read(&nats->taker, &message);

	if (err < 0)
		return err;
	bytes = natsMsg_GetData(message);
	if ((uint64_t)natsMsg_GetDataLength(message) != nats->bytes)
		err = -EPROTO;
	if (err == 0)
		err = petal_payload_check(bytes, nats->bytes,
					  petal_payload_sequence(bytes));
	if (err == 0 && acknowledges)
		err = petal_nats_publish(
			&nats->taker, natsMsg_GetReply(message), NULL, "", 0);
	return err;
}

static int nats_await(struct trial_system *system, unsigned least)
{
	struct nats *nats = of(system);
	int err = petal_nats_flush(&nats->putter);

	for (unsigned i = 0; err == 0 && i < least; i++)
		err = petal_nats_confirm(&nats->putter);
	for (unsigned i = 0; err == 0 && i < least; i++)
		err = take_one(nats, nats != &three || i + 1 == least);
	if (err == 0)
		err = petal_nats_flush(&nats->taker);
	return err < 0 ? err : (int)least;
}

static void nats_close(struct trial_system *system)
{
	struct nats *nats = of(system);

	petal_nats_close(&nats->putter);
	petal_nats_close(&nats->taker);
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
		  "one acknowledgement for a batch, which is not answered",
	TRIAL_CALLS(nats),
};

struct trial_system queue_nats_spread = {
	.impl = "nats-100",
	.package = "nats-server",
	.levels = 1u << PETAL_LEVEL_MEM2,
	.peer = true,
	.remark =
		"JetStream, 100 streams with three replicas in memory, all led by the "
		"client's server, pushed, no TLS; acknowledgements are not answered",
	TRIAL_CALLS(nats),
};
