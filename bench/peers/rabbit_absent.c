/* SPDX-License-Identifier: Apache-2.0 */
/*
 * RabbitMQ in a build without librabbitmq: its rows say what is missing, and all
 * other systems are measured.
 */
#include <errno.h>

#include "bench/backlog.h"
#include "bench/queue.h"
#include "bench/replicate.h"
#include "bench/sqs.h"

#define REASON                                                    \
	"this build has no librabbitmq-dev; ./dev bench --peers " \
	"installs it"

static int absent_open(struct trial_system *system, struct petal_nest *nest)
{
	(void)system;
	(void)nest;
	return -ENOENT;
}

struct trial_system queue_rabbit = {
	.impl = "rabbitmq",
	.levels = 1u << QUEUE_MEMORY | 1u << QUEUE_DISK,
	.peer = true,
	.reason = REASON,
	.open = absent_open,
};

struct trial_system replicate_rabbit = {
	.impl = "rabbitmq",
	.levels = 1u << REPLICATE_DISK2,
	.peer = true,
	.reason = REASON,
	.open = absent_open,
};

struct trial_system sqs_rabbit = {
	.impl = "rabbitmq",
	.levels = SQS_BENCH_LEVELS,
	.peer = true,
	.reason = REASON,
	.open = absent_open,
};

struct backlog_peer backlog_rabbit = {
	.system = { .impl = "rabbitmq", .reason = REASON, .open = absent_open },
};
