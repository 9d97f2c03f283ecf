/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_QUEUE_H
#define PETAL_BENCH_QUEUE_H

#include "actors/port.h"
#include "bench/method/trial.h"

/**
 * DOC: queue - what hands out messages and takes acknowledgements
 *
 * post() puts a message, await() takes some, oldest first, and acknowledges them. One
 * client does both, as each peer allows; only queue_petal_worker has somebody
 * else who takes.
 */

#define QUEUE_SPREAD 100u
#define QUEUE_SEVERAL 20u

/* Beside those of enum petal_level, two numbers choose systems at mem2. */
enum {
	QUEUE_WITH_TLS = PETAL_LEVEL_COUNT, /* on all links */
	QUEUE_OVER_SEVERAL,                 /* queues of one ring, or streams */
};

enum queue_level {
	QUEUE_MEMORY, /* gone with the server, or with the memory */
	QUEUE_DISK,   /* put and acknowledged on disk; ours on two of three */
	QUEUE_LEVELS,
};

extern struct trial_system queue_petal;
extern struct trial_system queue_petal_worker;
extern struct trial_system queue_ring;
extern struct trial_system queue_ring_memory;
extern struct trial_system queue_redis;
extern struct trial_system queue_redis_disk;
extern struct trial_system queue_nats;
extern struct trial_system queue_nats_disk;
extern struct trial_system queue_rabbit;

/* These have three copies, and their level is PETAL_LEVEL_MEM2. */
extern struct trial_system queue_ring_local;
extern struct trial_system queue_front;
extern struct trial_system queue_front_plain;
extern struct trial_system queue_front_tls;
extern struct trial_system queue_front_several;
extern struct trial_system queue_front_keyed;
extern struct trial_system queue_front_crowded;
extern struct trial_system queue_front_counted;
extern struct trial_system queue_nats_three;
extern struct trial_system queue_nats_spread; /* over QUEUE_SPREAD streams */
extern struct trial_system queue_redis_three;
extern struct trial_system queue_valkey_three;
extern struct trial_system queue_redis_tls;
extern struct trial_system queue_valkey_tls;
extern struct trial_system queue_redis_several;
extern struct trial_system queue_valkey_several;
extern struct trial_system queue_redis_spread;
extern struct trial_system queue_valkey_spread;
extern struct trial_system queue_redis_turns;

/* The same at PETAL_LEVEL_DISK2, with TLS on all links. */
extern struct trial_system queue_front_disk;
extern struct trial_system queue_redis_three_disks;
extern struct trial_system queue_valkey_three_disks;

#endif
