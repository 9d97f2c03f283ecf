/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Core NATS by libnats, with one small request under way. nats-server runs beside the server.
 */
#include <stdio.h>

#include "bench/method/payload.h"
#include "bench/peers/nats.h"
#include "bench/remote/way.h"

#define BYTES_MAX 4096u

static struct petal_nats nats;
static uint8_t out[BYTES_MAX];

static int join(struct rpc_end *end, const char *subject)
{
	if (end->leg->bytes > BYTES_MAX || end->leg->answer_bytes > BYTES_MAX)
		return -EMSGSIZE;
	nats.inbox = subject;
	return petal_nats_open(&nats, end->address.host, end->address.port,
			       RPC_PATIENCE_NS / PETAL_S(1));
}

static int publish(const char *subject, uint32_t length)
{
	int err = petal_nats_publish(&nats, subject, NULL, out, length);

	return err < 0 ? err : petal_nats_flush(&nats);
}

static int nats_serve(struct rpc_end *end)
{
	char port[8];
	const char *const argv[] = { "nats-server", "-a", end->address.host,
				     "-p",          port, NULL };
	int err;

	snprintf(port, sizeof(port), "%u", end->address.port);
	err = rpc_spawn(end, argv, -1);
	if (err > 0)
		err = join(end, "q");
	if (err == 0)
		rpc_ready(end);
	while (err == 0) {
		natsMsg *request = NULL;

		err = petal_nats_read(&nats, &request);
		if (err == 0)
			err = rpc_work(end, natsMsg_GetData(request),
				       (size_t)natsMsg_GetDataLength(request),
				       out);
		if (err == 0)
			err = publish("a", end->leg->answer_bytes);
	}
	return err;
}

static int nats_connect(struct rpc_end *end)
{
	petal_nats_version(end->board->version, sizeof(end->board->version));
	return join(end, "a");
}

static int nats_post(struct rpc_end *end, uint64_t sequence)
{
	petal_payload_fill(out, end->bytes, sequence);
	return publish("q", end->bytes);
}

static int nats_await(struct rpc_end *end, uint64_t deadline_ns,
		      uint64_t *ret_sequence)
{
	natsMsg *answer;
	int err = petal_nats_read(&nats, &answer);

	(void)deadline_ns;
	if (err < 0)
		return err;
	return rpc_check(end, natsMsg_GetData(answer),
			 (size_t)natsMsg_GetDataLength(answer), ret_sequence);
}

const struct rpc_way rpc_nats = {
	.name = "nats",
	.remark =
		"core NATS in plaintext, with its server on the far host; at most once",
	.peer = true,
	.serve = nats_serve,
	.connect = nats_connect,
	.post = nats_post,
	.await = nats_await,
};
