/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/remote/way_channel.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "bench/method/payload.h"

struct port {
	struct rpc_end *end;
	struct petal_channel *channel;
	unsigned open; /* requests */
};

static int explain(const struct port *port, int err)
{
	return rpc_fail(port->end, err, "%s",
			petal_channel_explain(port->channel, err));
}

static int port_open(struct port *port, rpc_channel_opener *opener,
		     const char *name, enum petal_channel_role role)
{
	const struct rpc_leg *leg = port->end->leg;
	uint64_t need = (uint64_t)leg->bytes * (leg->window + 1);
	const struct petal_channel_setup setup = {
		.size = sizeof(setup),
		.flags = leg->spin ? PETAL_CHANNEL_SPIN : 0,
		.arena_bytes = need > PETAL_CHANNEL_ARENA_BYTES ? need : 0,
		.folder = port->end->folder,
	};
	int err = opener(name, role, &setup, &port->channel);

	return err < 0 ? explain(port, err) : 0;
}

static int answer_one(struct port *port)
{
	uint32_t answer_bytes = port->end->leg->answer_bytes;
	struct petal_channel_message request;
	void *answer = NULL;
	int err = petal_channel_next(port->channel, &request,
				     PETAL_CHANNEL_FOREVER);

	if (err == 0 && answer_bytes > 0)
		err = petal_channel_claim(port->channel, answer_bytes,
					  RPC_PATIENCE_NS, &answer);
	if (err == 0 &&
	    rpc_work(port->end, request.bytes, request.length, answer) < 0)
		return -EBADMSG;
	if (err == 0 && answer_bytes > 0)
		err = petal_channel_answer(port->channel, answer, answer_bytes);
	return err < 0 ? explain(port, err) : 0;
}

static void *answer_all(void *arg)
{
	struct port *port = arg;
	int err;

	do
		err = answer_one(port);
	while (err == 0);
	rpc_exit(port->end, err);
}

int rpc_channel_serve(struct rpc_end *end, rpc_channel_opener *opener)
{
	static struct port small, bulk;
	enum petal_channel_role role = end->leg->answer_bytes
					       ? PETAL_CHANNEL_SERVE
					       : PETAL_CHANNEL_RECEIVE;
	pthread_t thread;
	int err;

	small.end = bulk.end = end;
	err = port_open(&small, opener, "bench", role);
	if (err == 0 && end->leg->bulk_bytes)
		err = port_open(&bulk, opener, "bulk", role);
	if (err == 0 && end->leg->bulk_bytes)
		err = -pthread_create(&thread, NULL, answer_all, &bulk);
	if (err < 0)
		return err;
	rpc_ready(end);
	answer_all(&small);
	return 0;
}

int rpc_channel_connect(struct rpc_end *end, rpc_channel_opener *opener,
			const char *node)
{
	struct port *port = calloc(1, sizeof(*port));
	char name[32];

	end->state = port;
	if (!port)
		return -ENOMEM;
	port->end = end;
	snprintf(name, sizeof(name), "%s%s", end->is_bulk ? "bulk" : "bench",
		 node);
	return port_open(port, opener, name,
			 end->leg->answer_bytes ? PETAL_CHANNEL_CALL
						: PETAL_CHANNEL_SEND);
}

int rpc_channel_post(struct rpc_end *end, uint64_t sequence)
{
	struct port *port = end->state;
	void *request;
	uint32_t id;
	int err = petal_channel_claim(port->channel, end->bytes,
				      port->open ? 0 : RPC_PATIENCE_NS,
				      &request);

	if (err < 0)
		return err == -ETIMEDOUT && port->open ? -EAGAIN
						       : explain(port, err);
	petal_payload_fill(request, end->bytes, sequence);
	if (end->leg->answer_bytes == 0) {
		petal_channel_publish(port->channel);
		return 0;
	}
	port->open++;
	err = petal_channel_ask(port->channel, request, end->bytes, 0,
				RPC_PATIENCE_NS, &id);
	return err < 0 ? explain(port, err) : 0;
}

int rpc_channel_await(struct rpc_end *end, uint64_t deadline_ns,
		      uint64_t *ret_sequence)
{
	struct port *port = end->state;
	uint64_t timeout_ns = PETAL_CHANNEL_FOREVER;
	struct petal_channel_message answer;
	int err;

	if (end->leg->answer_bytes == 0) {
		err = petal_channel_flush(port->channel, RPC_PATIENCE_NS);
		return err < 0 ? explain(port, err) : 1;
	}
	if (deadline_ns != PETAL_CLOCK_NEVER) {
		uint64_t now_ns = petal_clock_now_ns();

		timeout_ns = deadline_ns > now_ns ? deadline_ns - now_ns : 0;
	}
	err = petal_channel_next(port->channel, &answer, timeout_ns);
	if (err < 0)
		return err == -ETIMEDOUT ? 1 : explain(port, err);
	port->open--;
	err = rpc_check(end, answer.bytes, answer.length, ret_sequence);
	return err < 0 ? err : petal_channel_release(port->channel, answer.id);
}

static int local_serve(struct rpc_end *end)
{
	return rpc_channel_serve(end, petal_channel_open_with);
}

static int local_connect(struct rpc_end *end)
{
	return rpc_channel_connect(end, petal_channel_open_with, "");
}

const struct rpc_way rpc_channel = {
	.name = "petal-channel",
	.question = "one host",
	.remark =
		"a channel in shared memory, with both programs on the caller's host",
	.is_local = true,
	.spins_first = true,
	.serve = local_serve,
	.connect = local_connect,
	.post = rpc_channel_post,
	.await = rpc_channel_await,
};
