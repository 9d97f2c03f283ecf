/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_REPLICATE_H
#define PETAL_BENCH_REPLICATE_H

#include "bench/method/trial.h"

/**
 * DOC: replicate - what keeps records three times
 */

#define REPLICATE_LEVELS 4u

enum replicate_level {
	REPLICATE_MEM2,
	REPLICATE_MEM3,
	REPLICATE_DISK2,
	REPLICATE_DISK3,
};

/* The promises of an answer, for struct trial. */
#define REPLICATE_ANSWERS                                        \
	.levels = { "mem2", "mem3", "disk2", "disk3" },          \
	.stores = 1u << REPLICATE_DISK2 | 1u << REPLICATE_DISK3, \
	.consumers = 3

extern struct trial_system replicate_star_sleeping;
extern struct trial_system replicate_star_spinning;
extern struct trial_system replicate_star_full;   /* checks, and journals */
extern struct trial_system replicate_star_single; /* one target only */
extern struct trial_system replicate_device;      /* one file */
extern struct trial_system replicate_devices;     /* three at a time */
extern struct trial_system replicate_petal;
extern struct trial_system replicate_petal_memory;
extern struct trial_system replicate_petal_plaintext;
extern struct trial_system replicate_petal_encrypted;
extern struct trial_system replicate_petal_sleeps;  /* poll_us = 0 */
extern struct trial_system replicate_petal_polls;   /* and 1000 */
extern struct trial_system replicate_petal_distant; /* with a larger ring */
extern struct trial_system replicate_client;        /* by fabric/client.h */
extern struct trial_system replicate_client_polls;
extern struct trial_system replicate_client_memory;
extern struct trial_system replicate_client_always; /* by memory, too */
extern struct trial_system replicate_gate;
extern struct trial_system replicate_redis;
extern struct trial_system replicate_redis_aof;
extern struct trial_system replicate_nats;
extern struct trial_system replicate_rabbit;

/**
 * replicate_petal_batch() - how many records ours put into one journal batch
 *
 * Of the last leg at a disk level; 1 before there was one.
 */
double replicate_petal_batch(void);

#endif
