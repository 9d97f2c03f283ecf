/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A level of an existing cluster. The request is a message that soon expires, and the answer
 * says that it has reached the level. Each leg creates a ring with a new name, and deletes it, also
 * after a signal.
 *
 * For the log, the answer is the record itself, as a second client reads it from this host's copy.
 */
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "bench/method/mem2.h"
#include "bench/method/payload.h"
#include "bench/remote/way.h"
#include "fabric/client.h"
#include "shm/error.h"

#define DATA_BYTES (UINT64_C(16) << 20)

struct put {
	struct petal_client_call call;
	struct petal_output output;
	uint64_t sequence;
	bool has_ended;
};

static struct {
	struct petal_node node;
	struct petal_client *client, *reader;
	struct petal_position position;
	char name[32];
	bool exists;
	uint64_t posted, answered;
	struct put puts[RPC_WINDOW_MAX];
} ours;

static volatile sig_atomic_t is_stopped;

static void stop(int number)
{
	(void)number;
	is_stopped = true;
}

static int create_queue(struct rpc_end *end)
{
	static const struct petal_node_queue queue = { "q", 4096, PETAL_S(60),
						       0, 0 };
	int err =
		petal_mem2_create(&ours.node, ours.name, DATA_BYTES, &queue, 1);

	return err < 0 ? rpc_fail(end, err, "%s",
				  *ours.node.error ? ours.node.error
						   : petal_strerror(err))
		       : 0;
}

static int create_log(struct rpc_end *end)
{
	const struct petal_client_options options = {
		.size = sizeof(options),
		.flags = PETAL_CLIENT_BARE,
		.dirs = &end->dir,
		.dir_count = 1,
	};
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	int err = petal_client_open(ours.name, &options, 0, &ours.reader);

	spec.data_bytes = DATA_BYTES;
	spec.level = PETAL_LEVEL_MEM2;
	spec.queues = (const char *const[]){ "q:keep=16M:takers=no" };
	spec.queue_count = 1;
	if (err == 0)
		err = petal_client_create(ours.reader, &spec,
					  petal_clock_now_ns() +
						  RPC_PATIENCE_NS);
	return err < 0 ? rpc_fail(end, err, "%s", petal_client_why(ours.reader))
		       : 0;
}

static int ring_connect(struct rpc_end *end)
{
	const struct petal_client_options options = { .size = sizeof(options),
						      .dirs = &end->dir,
						      .dir_count = 1 };
	int err = petal_node_attach(end->dir, &ours.node);
	uint32_t number;

	if (getrandom(&number, sizeof(number), 0) < 0)
		return -errno;
	signal(SIGTERM, stop);
	snprintf(ours.name, sizeof(ours.name), "bench-rpc-%08x", number);
	if (err < 0)
		return rpc_fail(end, err, "no petald answers in '%s': %s",
				end->dir, petal_strerror(err));
	err = end->leg->way == &rpc_log ? create_log(end) : create_queue(end);
	if (err < 0)
		return err;
	ours.exists = true;
	err = is_stopped ? -EINTR
			 : petal_client_open(ours.name, &options,
					     petal_clock_now_ns() +
						     RPC_PATIENCE_NS,
					     &ours.client);
	if (is_stopped)
		return -EINTR;
	if (err < 0)
		return rpc_fail(end, err, "%s", petal_client_why(ours.client));
	if (end->bytes > petal_client_length_max(ours.client))
		return rpc_fail(end, RPC_LACKS,
				"a record may have at most %u B",
				petal_client_length_max(ours.client));
	return 0;
}

static void on_put(struct petal_client_call *call)
{
	((struct put *)call)->has_ended = true;
	free(call->context);
}

static int ring_post(struct rpc_end *end, uint64_t sequence)
{
	struct put *put = &ours.puts[ours.posted % RPC_WINDOW_MAX];
	void *payload = is_stopped ? NULL : malloc(end->bytes);
	int err;

	if (!payload)
		return is_stopped ? -EINTR : -ENOMEM;
	petal_payload_fill(payload, end->bytes, sequence);
	*put = (struct put){
		.call = { .size = sizeof(put->call),
			  .verb = PETAL_CLIENT_FORWARD,
			  .deadline_ns = PETAL_CLOCK_NEVER,
			  .done = on_put,
			  .context = payload,
			  .outputs = &put->output,
			  .output_count = 1,
			  .level = (enum petal_level)end->leg->way->variant },
		.output = { .queue = 1,
			    .length = end->bytes,
			    .bytes = payload,
			    .expires_ns = petal_payload_expiry_ns() },
		.sequence = sequence,
	};
	err = petal_client_start(ours.client, &put->call);
	ours.posted += err == 0;
	if (err < 0)
		free(payload);
	return err;
}

static int ring_await(struct rpc_end *, uint64_t deadline_ns,
		      uint64_t *ret_sequence)
{
	const struct put *put = &ours.puts[ours.answered % RPC_WINDOW_MAX];
	bool has_deadline = deadline_ns != PETAL_CLOCK_NEVER;

	if (!has_deadline)
		deadline_ns = petal_clock_now_ns() + RPC_PATIENCE_NS;
	while (!put->has_ended) {
		if (petal_client_step(ours.client, deadline_ns) == 0)
			return has_deadline ? 1 : -ETIMEDOUT;
	}
	*ret_sequence = put->sequence;
	ours.answered++;
	return put->call.result;
}

static int log_await(struct rpc_end *end, uint64_t deadline_ns,
		     uint64_t *ret_sequence)
{
	const struct petal_client_message *message;
	int err = ring_await(end, deadline_ns, ret_sequence);

	if (err != 0)
		return err;
	err = petal_client_read(ours.reader, 1, &ours.position, 1,
				petal_clock_now_ns() + RPC_PATIENCE_NS,
				&message);
	if (err <= 0)
		return err < 0 ? err : -ETIMEDOUT;
	return petal_payload_check(message->bytes, message->length,
				   *ret_sequence);
}

static void ring_finish(struct rpc_end *end)
{
	uint64_t deadline_ns = petal_clock_now_ns() + PETAL_S(10);
	int err = 0;

	petal_client_close(ours.client);
	petal_client_close(ours.reader);
	while (ours.exists &&
	       (err = petal_ring_discard(&ours.node, ours.name)) == -EBUSY &&
	       !petal_clock_has_come(deadline_ns))
		poll(NULL, 0, 10);
	if (err < 0)
		rpc_exit(
			end,
			rpc_fail(
				end, err,
				"the ring %s stays, and needs 'petal ring delete': %s",
				ours.name, petal_strerror(err)));
}

#define WAY(its_level, number)                                                                 \
	{                                                                                      \
		.name = "petal-ring",                                                          \
		.question = "put",                                                             \
		.level = (its_level),                                                          \
		.remark =                                                                      \
			"a record until it has this level; the CPU time lacks that of petald", \
		.variant = (number),                                                           \
		.is_local = true,                                                              \
		.only_sleeps = true,                                                           \
		.connect = ring_connect,                                                       \
		.post = ring_post,                                                             \
		.await = ring_await,                                                           \
		.finish = ring_finish,                                                         \
	}

const struct rpc_way rpc_local = WAY("local", PETAL_LEVEL_LOCAL);
const struct rpc_way rpc_mem2 = WAY("mem2", PETAL_LEVEL_MEM2);
const struct rpc_way rpc_mem3 = WAY("mem3", PETAL_LEVEL_MEM3);
const struct rpc_way rpc_disk2 = WAY("disk2", PETAL_LEVEL_DISK2);
const struct rpc_way rpc_disk3 = WAY("disk3", PETAL_LEVEL_DISK3);
const struct rpc_way rpc_log = {
	.name = "petal-ring-log",
	.question = "read",
	.level = "mem3",
	.remark =
		"a put, and then the read of its record; the CPU time lacks that of petald",
	.variant = PETAL_LEVEL_MEM3,
	.is_local = true,
	.only_sleeps = true,
	.connect = ring_connect,
	.post = ring_post,
	.await = log_await,
	.finish = ring_finish,
};
