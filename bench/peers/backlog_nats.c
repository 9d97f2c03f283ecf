/* SPDX-License-Identifier: Apache-2.0 */
/*
 * NATS JetStream: a work queue with three replicas in files, and a durable consumer that pulls.
 * Only the last acknowledgement of a drain is answered.
 */
#include <errno.h>
#include <stdio.h>
#include <sys/param.h>

#include "bench/backlog.h"
#include "bench/method/payload.h"
#include "bench/peers/nats.h"

#define CONSUMER "drain"
#define PULL "$JS.API.CONSUMER.MSG.NEXT." PETAL_NATS_STREAM "." CONSUMER
#define BATCH (BACKLOG_WINDOW / 4)

static struct petal_nats nats = { .inbox = "_INBOX.backlog" };

static int nats_open(struct trial_system *system, struct petal_nest *nest)
{
	jsConsumerConfig consumer;
	jsStreamConfig stream;
	uint16_t port = 0;
	int err;

	petal_nats_version(system->version, sizeof(system->version));
	jsStreamConfig_Init(&stream);
	stream.Retention = js_WorkQueuePolicy;
	stream.Storage = js_FileStorage;
	jsConsumerConfig_Init(&consumer);
	consumer.Durable = CONSUMER;
	consumer.AckPolicy = js_AckExplicit;
	consumer.AckWait = PETAL_S(60);
	consumer.MaxAckPending = 4 * BACKLOG_WINDOW;
	err = petal_nats_three(nest, &stream, &consumer, &port);
	return err < 0 ? err
		       : petal_nats_open(&nats, "127.0.0.1", port,
					 TRIAL_START_S);
}

static int nats_fill(uint64_t count)
{
	uint8_t payload[BACKLOG_BYTES];
	uint64_t posted = 0, stored = 0;
	int err = 0;

	while (err == 0 && stored < count) {
		for (; err == 0 && posted < MIN(count, stored + BACKLOG_WINDOW);
		     posted++) {
			petal_payload_fill(payload, sizeof(payload), posted);
			err = petal_nats_post(&nats, payload, sizeof(payload));
		}
		if (err == 0)
			err = petal_nats_flush(&nats);
		for (unsigned i = 0; err == 0 && i < BATCH && stored < posted;
		     i++, stored++)
			err = petal_nats_confirm(&nats);
	}
	return err;
}

static int take_one(bool is_last)
{
	natsMsg *message;
	int err = petal_nats_read(&nats, &message);

	if (err < 0)
		return err;
	if (natsMsg_GetDataLength(message) != BACKLOG_BYTES)
		return -EPROTO;
	err = petal_payload_check(
		natsMsg_GetData(message), BACKLOG_BYTES,
		petal_payload_sequence(natsMsg_GetData(message)));
	if (err == 0)
		err = petal_nats_publish(&nats, natsMsg_GetReply(message),
					 is_last ? nats.inbox : NULL, "", 0);
	return err == 0 && is_last ? petal_nats_read(&nats, &message) : err;
}

static int nats_drain(uint64_t count)
{
	uint64_t asked = 0;
	char text[16];
	int err = 0;

	for (uint64_t taken = 0; err == 0 && taken < count; taken++) {
		while (err == 0 && asked < count &&
		       asked + BATCH <= taken + BACKLOG_WINDOW) {
			unsigned more = (unsigned)MIN(BATCH, count - asked);
			int length = snprintf(text, sizeof(text), "%u", more);

			err = petal_nats_publish(&nats, PULL, nats.inbox, text,
						 (size_t)length);
			if (err == 0)
				err = petal_nats_flush(&nats);
			asked += more;
		}
		if (err == 0)
			err = take_one(taken + 1 == count);
	}
	return err;
}

static void nats_close(struct trial_system *system)
{
	(void)system;
	petal_nats_close(&nats);
}

struct backlog_peer backlog_nats = {
	.system = { .impl = "nats-r3",
		    .package = "nats-server",
		    .remark =
			    "JetStream, three replicas in files without a flush, pulled, no TLS",
		    .open = nats_open,
		    .close = nats_close },
	.fill = nats_fill,
	.drain = nats_drain,
};
