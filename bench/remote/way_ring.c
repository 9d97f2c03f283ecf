/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A level of an existing cluster. The request is a record, and the answer says that the record has
 * reached the level. Each leg creates a ring with a new name, and deletes it, also after a signal.
 */
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "bench/method/mem2.h"
#include "bench/method/payload.h"
#include "bench/remote/way.h"
#include "fabric/ring.h"
#include "shm/error.h"

#define DATA_BYTES (UINT64_C(16) << 20)

static struct {
	struct petal_node node;
	struct petal_ring ring;
	char name[32];
	bool exists, is_open;
	uint8_t *payload;
	uint64_t posted, answered;
	struct petal_ring_ticket tickets[RPC_WINDOW_MAX];
	uint64_t sequences[RPC_WINDOW_MAX];
} ours;

static volatile sig_atomic_t is_stopped;

static void stop(int number)
{
	(void)number;
	is_stopped = true;
}

static int ring_connect(struct rpc_end *end)
{
	uint64_t deadline_ns = petal_clock_now_ns() + RPC_PATIENCE_NS;
	int err = petal_node_attach(end->dir, &ours.node);
	uint32_t number;

	ours.payload = malloc(end->bytes);
	if (!ours.payload || getrandom(&number, sizeof(number), 0) < 0)
		return -errno;
	signal(SIGTERM, stop);
	snprintf(ours.name, sizeof(ours.name), "bench-rpc-%08x", number);
	if (err < 0)
		return rpc_fail(end, err, "no petald answers in '%s': %s",
				end->dir, petal_strerror(err));
	err = petal_mem2_create(&ours.node, ours.name, DATA_BYTES, NULL, 0);
	ours.exists = err == 0;
	while (ours.exists && !is_stopped &&
	       !petal_clock_has_come(deadline_ns) &&
	       (err = petal_ring_open(&ours.node, ours.name, &ours.ring)) < 0 &&
	       (err == -EAGAIN || err == -ENOENT))
		poll(NULL, 0, 10);
	if (is_stopped && err == 0)
		return -EINTR;
	if (err < 0)
		return rpc_fail(end, err, "%s",
				*ours.node.error ? ours.node.error
						 : petal_strerror(err));
	ours.is_open = true;
	if (end->bytes > petal_ring_length_max(&ours.ring))
		return rpc_fail(end, RPC_LACKS,
				"a record may have at most %u B",
				petal_ring_length_max(&ours.ring));
	return 0;
}

static int ring_post(struct rpc_end *end, uint64_t sequence)
{
	unsigned at = ours.posted % RPC_WINDOW_MAX;
	int err;

	if (is_stopped)
		return -EINTR;
	petal_payload_fill(ours.payload, end->bytes, sequence);
	err = petal_ring_publish_until(&ours.ring, 0, ours.payload, end->bytes,
				       petal_clock_now_ns() + RPC_PATIENCE_NS,
				       &ours.tickets[at]);
	ours.sequences[at] = sequence;
	ours.posted += err == 0;
	return err == -EAGAIN ? -ETIMEDOUT : err;
}

static int ring_await(struct rpc_end *end, uint64_t deadline_ns,
		      uint64_t *ret_sequence)
{
	bool has_deadline = deadline_ns != PETAL_CLOCK_NEVER;
	unsigned at = ours.answered % RPC_WINDOW_MAX;
	int err = petal_ring_wait(&ours.ring, &ours.tickets[at],
				  (enum petal_level)end->leg->way->variant,
				  has_deadline ? deadline_ns
					       : petal_clock_now_ns() +
							 RPC_PATIENCE_NS,
				  NULL);

	if (err == PETAL_RING_DEGRADED)
		return rpc_fail(end, RPC_LACKS,
				"the ring has only two members");
	if (err < 0)
		return err == -ETIMEDOUT && has_deadline ? 1 : err;
	*ret_sequence = ours.sequences[at];
	ours.answered++;
	return 0;
}

static void ring_finish(struct rpc_end *end)
{
	uint64_t deadline_ns = petal_clock_now_ns() + PETAL_S(10);
	int err = 0;

	if (ours.is_open)
		petal_ring_close(&ours.ring);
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
