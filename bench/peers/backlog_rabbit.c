/* SPDX-License-Identifier: Apache-2.0 */
/*
 * RabbitMQ: a quorum queue on three nodes, with persistent messages and publisher confirms. The
 * consumer exists only during a drain, and sends one acknowledgement for many messages.
 */
#include <sys/param.h>

#include "bench/backlog.h"
#include "bench/peers/rabbit.h"

#define QUEUE "backlog"
#define BATCH (BACKLOG_WINDOW / 4)

static struct petal_rabbit putter, taker;

static int rabbit_open(struct trial_system *system, struct petal_nest *nest)
{
	uint16_t port;
	int err = petal_rabbit_start(nest, PETAL_RABBIT_NODES_MAX, &port);

	if (err == 0)
		err = petal_rabbit_open(&putter, system, port);
	if (err == 0)
		err = petal_rabbit_open(&taker, system, port);
	putter.keeps_all = true;
	if (err == 0)
		err = petal_rabbit_declare(&putter, QUEUE, "quorum");
	return err == 0 ? petal_rabbit_check_quorum(nest) : err;
}

static int rabbit_fill(uint64_t count)
{
	uint64_t end = putter.published + count;
	int err = 0;

	while (err == 0 && putter.oldest <= end) {
		while (err == 0 &&
		       putter.published <
			       MIN(end, putter.oldest - 1 + BACKLOG_WINDOW))
			err = petal_rabbit_post(&putter, QUEUE, true,
						putter.published,
						BACKLOG_BYTES);
		putter.confirmed = 0;
		if (err == 0)
			err = petal_rabbit_confirm(&putter, 1);
	}
	return err;
}

static int rabbit_drain(uint64_t count)
{
	int err = petal_rabbit_consume(&taker, QUEUE);
	uint64_t tag;

	for (uint64_t taken = 1; err == 0 && taken <= count; taken++) {
		err = petal_rabbit_take(&taker, BACKLOG_BYTES, &tag);
		if (err == 0 && (taken % BATCH == 0 || taken == count))
			err = petal_rabbit_acknowledge(&taker, tag);
	}
	return err < 0 ? err : petal_rabbit_cancel(&taker, QUEUE);
}

static void rabbit_close(struct trial_system *system)
{
	(void)system;
	petal_rabbit_close(&putter);
	petal_rabbit_close(&taker);
}

struct backlog_peer backlog_rabbit = {
	.system = { .impl = "rabbitmq",
		    .package = "rabbitmq-server",
		    .remark =
			    "quorum queue on three nodes, persistent messages, no TLS",
		    .open = rabbit_open,
		    .close = rabbit_close },
	.fill = rabbit_fill,
	.drain = rabbit_drain,
};
