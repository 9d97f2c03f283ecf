/* SPDX-License-Identifier: Apache-2.0 */
/* ZeroMQ: a pair of DEALER sockets over TCP, with one request under way. */
#include <stdio.h>
#include <stdlib.h>
#include <zmq.h>

#include "bench/method/payload.h"
#include "bench/remote/way.h"

static void *dealer;
static uint8_t *in, *out;

static int open_dealer(struct rpc_end *end,
		       int (*attach)(void *socket, const char *address))
{
	char address[96];

	snprintf(address, sizeof(address), "tcp://%s", end->address.text);
	dealer = zmq_socket(zmq_ctx_new(), ZMQ_DEALER);
	in = malloc(end->leg->bytes);
	out = malloc(end->leg->bytes);
	return !dealer || !in || !out || attach(dealer, address) < 0 ? -errno
								     : 0;
}

static int dealer_serve(struct rpc_end *end)
{
	int err = open_dealer(end, zmq_bind);

	if (err == 0)
		rpc_ready(end);
	while (err == 0) {
		int got = zmq_recv(dealer, in, end->leg->bytes, 0);

		/* ZeroMQ returns the whole length of a message that it has cut. */
		if (got > (int)end->leg->bytes)
			return -EBADMSG;
		err = got < 0 ? -errno : rpc_work(end, in, (size_t)got, out);
		if (err == 0 &&
		    zmq_send(dealer, out, end->leg->answer_bytes, 0) < 0)
			err = -errno;
	}
	return err;
}

static int dealer_connect(struct rpc_end *end)
{
	int major, minor, patch;

	zmq_version(&major, &minor, &patch);
	snprintf(end->board->version, sizeof(end->board->version),
		 "ZeroMQ %d.%d.%d", major, minor, patch);
	return open_dealer(end, zmq_connect);
}

static int dealer_post(struct rpc_end *end, uint64_t sequence)
{
	petal_payload_fill(out, end->bytes, sequence);
	return zmq_send(dealer, out, end->bytes, 0) < 0 ? -errno : 0;
}

static int dealer_await(struct rpc_end *end, uint64_t deadline_ns,
			uint64_t *ret_sequence)
{
	int got = zmq_recv(dealer, in, end->bytes, 0);

	(void)deadline_ns;
	return got < 0 ? -errno : rpc_check(end, in, (size_t)got, ret_sequence);
}

const struct rpc_way rpc_zmq = {
	.name = "zeromq",
	.remark = "two DEALER sockets over plaintext TCP",
	.peer = true,
	.serve = dealer_serve,
	.connect = dealer_connect,
	.post = dealer_post,
	.await = dealer_await,
};
