/* SPDX-License-Identifier: Apache-2.0 */
/*
 * front - a queue from another host
 *
 * The question: what does a client lose that puts, takes and acknowledges through a front, with
 * TLS? The measure is a program on the primary's host. All systems keep three copies, in memory or,
 * in the case "default", on disk.
 */
#include "actors/port.h"
#include "bench/queue.h"

static struct trial_system *const systems[] = {
	&queue_ring_local,         &queue_front,
	&queue_front_keyed,        &queue_redis_three,
	&queue_valkey_three,       &queue_nats_three,
	&queue_front_disk,         &queue_redis_three_disks,
	&queue_valkey_three_disks,
};

static const struct trial_leg legs[] = {
	{ .question = "w1", .level = PETAL_LEVEL_MEM2, .window = 1 },
	{ .question = "w64", .level = PETAL_LEVEL_MEM2, .window = 64 },
	{ .question = "1MiB",
	  .level = PETAL_LEVEL_MEM2,
	  .window = 4,
	  .bytes = TRIAL_BYTES_MAX },
	{ .question = "default", .level = PETAL_LEVEL_DISK2, .window = 64 },
	TRIAL_PAUSED(PETAL_LEVEL_MEM2),
};

int main(int argc, char **argv)
{
	static const struct trial trial = {
		.bench = "front",
		TRIAL_TABLES,
		.levels = { [PETAL_LEVEL_MEM2] = "mem2",
			    [PETAL_LEVEL_DISK2] = "disk2" },
		.stores = 1u << PETAL_LEVEL_DISK2,
		.consumers = 1,
	};

	return trial_main(&trial, argc, argv);
}
