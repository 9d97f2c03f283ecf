/* SPDX-License-Identifier: Apache-2.0 */
/*
 * RabbitMQ: a quorum queue on three nodes, which always writes to disk. One connection to the
 * queue's leader puts, with publisher confirms, and has as many messages under way as all
 * connections of SQS together. Another one gets the messages, and acknowledges many at once.
 */
#include "bench/peers/rabbit.h"
#include "bench/sqs.h"

#define QUEUE "bench"

static struct {
	struct petal_rabbit putter, taker;
	uint64_t bytes;
} rabbit;

static int rabbit_open(struct trial_system *system, struct petal_nest *nest)
{
	uint16_t port;
	int err = petal_rabbit_start(nest, PETAL_RABBIT_NODES_MAX, &port);

	if (err == 0)
		err = petal_rabbit_open(&rabbit.putter, system, port);
	if (err == 0)
		err = petal_rabbit_open(&rabbit.taker, system, port);
	if (err == 0)
		err = petal_rabbit_declare(&rabbit.putter, QUEUE, "quorum");
	if (err == 0)
		err = petal_rabbit_consume(&rabbit.taker, QUEUE);
	return err == 0 ? petal_rabbit_check_quorum(nest) : err;
}

static int rabbit_begin(struct trial_system *system,
			const struct trial_leg *leg)
{
	(void)system;
	rabbit.bytes = leg->bytes;
	return 0;
}

static int rabbit_post(struct trial_system *system, uint64_t sequence)
{
	int err = 0;

	(void)system;
	for (unsigned i = 0; err == 0 && i < SQS_BENCH_BATCH; i++)
		err = petal_rabbit_post(&rabbit.putter, QUEUE, true,
					sequence * SQS_BENCH_BATCH + i,
					rabbit.bytes);
	return err;
}

static int rabbit_await(struct trial_system *system, unsigned least)
{
	int err = petal_rabbit_confirm(&rabbit.putter, least * SQS_BENCH_BATCH);
	unsigned batches = rabbit.putter.confirmed / SQS_BENCH_BATCH;
	uint64_t tag = 0;

	(void)system;
	for (unsigned i = 0; err == 0 && i < batches * SQS_BENCH_BATCH; i++)
		err = petal_rabbit_take(&rabbit.taker, rabbit.bytes, &tag);
	if (err == 0)
		err = petal_rabbit_acknowledge(&rabbit.taker, tag);
	if (err < 0)
		return err;
	rabbit.putter.confirmed -= batches * SQS_BENCH_BATCH;
	return (int)batches;
}

static void rabbit_close(struct trial_system *system)
{
	(void)system;
	petal_rabbit_close(&rabbit.putter);
	petal_rabbit_close(&rabbit.taker);
}

struct trial_system sqs_rabbit = {
	.impl = "rabbitmq",
	.package = "rabbitmq-server",
	.levels = SQS_BENCH_LEVELS,
	.peer = true,
	.remark =
		"a record is 10 messages; quorum queue on three nodes, always on disk",
	TRIAL_CALLS(rabbit),
};
