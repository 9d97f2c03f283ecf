/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_SQS_H
#define PETAL_BENCH_SQS_H

#include "actors/port.h"
#include "bench/method/trial.h"

/* A record of the bench sqs is so many messages, each put, taken and acknowledged. */
#define SQS_BENCH_BATCH 10u
#define SQS_BENCH_LEVELS (1u << PETAL_LEVEL_MEM2 | 1u << PETAL_LEVEL_DISK2)

extern struct trial_system sqs_rabbit;

#endif
