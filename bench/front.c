/* SPDX-License-Identifier: Apache-2.0 */
/*
 * front - a queue from another host
 *
 * The question: is a client that puts, takes and acknowledges through a front faster than those of
 * Redis and Valkey? The measure is a client on the primary's host. All systems keep three copies,
 * and replicate over TCP. In the cases "default" they flush each write, and use TLS on all links.
 */
#include "actors/port.h"
#include "bench/queue.h"

static struct trial_system *const systems[] = {
	&queue_ring_local,
	&queue_front_plain,
	&queue_front,
	&queue_front_keyed,
	&queue_redis_three,
	&queue_valkey_three,
	&queue_nats_three,
	&queue_front_disk,
	&queue_redis_three_disks,
	&queue_valkey_three_disks,
	&queue_front_tls,
	&queue_redis_tls,
	&queue_valkey_tls,
	&queue_front_several,
	&queue_redis_several,
	&queue_valkey_several,
};

static const struct trial_leg legs[] = {
	{ .question = "w1", .level = PETAL_LEVEL_MEM2, .window = 1 },
	{ .question = "w64", .level = PETAL_LEVEL_MEM2, .window = 64 },
	{ .question = "1MiB",
	  .level = PETAL_LEVEL_MEM2,
	  .window = 4,
	  .bytes = TRIAL_BYTES_MAX },
	{ .question = "1MiB-tls",
	  .level = QUEUE_WITH_TLS,
	  .window = 4,
	  .bytes = TRIAL_BYTES_MAX },
	{ .question = "queues", .level = QUEUE_OVER_SEVERAL, .window = 64 },
	{ .question = "default", .level = PETAL_LEVEL_DISK2, .window = 64 },
	{ .question = "default-w1", .level = PETAL_LEVEL_DISK2, .window = 1 },
	TRIAL_PAUSED(PETAL_LEVEL_MEM2),
};

int main(int argc, char **argv)
{
	static const struct trial trial = {
		.bench = "front",
		TRIAL_TABLES,
		.levels = { [PETAL_LEVEL_MEM2] = "mem2",
			    [PETAL_LEVEL_DISK2] = "disk2",
			    [QUEUE_WITH_TLS] = "mem2",
			    [QUEUE_OVER_SEVERAL] = "mem2" },
		.stores = 1u << PETAL_LEVEL_DISK2,
		.consumers = 1,
	};

	return trial_main(&trial, argc, argv);
}
