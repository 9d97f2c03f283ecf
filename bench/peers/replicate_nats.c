/* SPDX-License-Identifier: Apache-2.0 */
/*
 * NATS JetStream: a stream of three replicas in memory, on three servers; the
 * leader answers a message when two have it. One connection, to the leader.
 */
#include <errno.h>
#include <stdlib.h>

#include "bench/method/payload.h"
#include "bench/peers/nats.h"
#include "bench/replicate.h"

static struct {
	struct petal_nats leader;
	uint64_t bytes;
	uint8_t *payload;
} nats = { .leader.inbox = "_INBOX.bench" };

static int nats_open(struct trial_system *system, struct petal_nest *nest)
{
	jsStreamConfig stream;
	uint16_t port = 0;
	int err;

	jsStreamConfig_Init(&stream);
	stream.Storage = js_MemoryStorage;
	stream.MaxBytes = 64 << 20;
	petal_nats_version(system->version, sizeof(system->version));
	nats.payload = malloc(TRIAL_BYTES_MAX);
	err = nats.payload ? petal_nats_three(nest, &stream, NULL, &port)
			   : -ENOMEM;
	return err < 0 ? err
		       : petal_nats_open(&nats.leader, "127.0.0.1", port,
					 TRIAL_START_S);
}

static int nats_begin(struct trial_system *system, const struct trial_leg *leg)
{
	(void)system;
	nats.bytes = leg->bytes;
	return 0;
}

static int nats_post(struct trial_system *system, uint64_t sequence)
{
	(void)system;
	petal_payload_fill(nats.payload, nats.bytes, sequence);
	return petal_nats_post(&nats.leader, nats.payload, nats.bytes);
}

static int nats_await(struct trial_system *system, unsigned least)
{
	int err = petal_nats_flush(&nats.leader);
	int done = 0;

	(void)system;
	while (err == 0 &&
	       (done < (int)least || petal_nats_has_message(&nats.leader))) {
		err = petal_nats_confirm(&nats.leader);
		done += err == 0;
	}
	return err < 0 ? err : done;
}

static void nats_close(struct trial_system *system)
{
	(void)system;
	petal_nats_close(&nats.leader);
	free(nats.payload);
	nats.payload = NULL;
}

struct trial_system replicate_nats = {
	.impl = "nats-r3",
	.package = "nats-server",
	.levels = 1u << REPLICATE_MEM2,
	.peer = true,
	.remark = "JetStream, three replicas, storage memory",
	TRIAL_CALLS(nats),
};
