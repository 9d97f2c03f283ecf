/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queue - a message from put to acknowledged
 *
 * The question: what does it cost to put a message into a queue, to take it under a
 * lease, and to acknowledge it, one at a time and with 64 under way? The measure
 * is ours in shared memory, where no server is needed (bench/method/trial.h).
 */
#include "bench/queue.h"

#include "shm/clock.h"

static struct trial_system *const systems[] = {
	&queue_petal,       &queue_petal_worker, &queue_ring,
	&queue_ring_memory, &queue_redis,        &queue_nats,
	&queue_rabbit,      &queue_redis_disk,   &queue_nats_disk,
};

static const struct trial_leg legs[] = {
	{ .question = "w1", .level = QUEUE_MEMORY, .window = 1 },
	{ .question = "w64", .level = QUEUE_MEMORY, .window = 64 },
	{ .question = "w1", .level = QUEUE_DISK, .window = 1 },
	{ .question = "w64", .level = QUEUE_DISK, .window = 64 },
	{ .question = "p99<=1ms",
	  .level = QUEUE_DISK,
	  .window = 64,
	  .p99_ns = PETAL_MS(1) },
	{ .question = "p99<=10ms",
	  .level = QUEUE_DISK,
	  .window = 64,
	  .p99_ns = PETAL_MS(10) },
	TRIAL_PAUSED(QUEUE_MEMORY),
};

int main(int argc, char **argv)
{
	static const struct trial trial = {
		.bench = "queue",
		TRIAL_TABLES,
		.levels = { "memory", "disk" },
		.stores = 1u << QUEUE_DISK,
		.consumers = 1,
	};

	return trial_main(&trial, argc, argv);
}
