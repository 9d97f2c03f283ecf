/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ours by fabric/client.h: three petald on the loopback, and one put at a time on the primary's
 * host. A client puts only into queues, so each leg begins by emptying the queue.
 */
#include <errno.h>
#include <stdio.h>

#include "bench/method/payload.h"
#include "bench/method/steady.h"
#include "bench/method/trio.h"
#include "bench/porch.h"
#include "bench/replicate.h"

#define RING "bench"
#define DATA_BYTES (UINT64_C(16) << 20)
#define BYTES_MAX (16u << 10)

struct user {
	struct petal_trio trio;
	struct petal_client *client;
	struct petal_output output;
	uint64_t waiting; /* messages in the queue */
	uint8_t payload[BYTES_MAX];
};

static struct user usual = { .trio.name = "client-" };
static struct user polls = { .trio = { .name = "client-polls-",
				       .poll_us = "1000" } };

static struct user *of(const struct trial_system *system)
{
	return system == &replicate_client ? &usual : &polls;
}

static uint64_t soon(void)
{
	return petal_clock_now_ns() + PETAL_S(TRIAL_ANSWER_S);
}

static int put_begin(struct trial_system *system, const struct trial_leg *leg)
{
	struct user *user = of(system);

	user->output = (struct petal_output){ .queue = 1,
					      .bytes = user->payload,
					      .length = (uint32_t)leg->bytes };
	while (user->waiting > 0) {
		int count = porch_consume(user->client, soon());

		if (count < 0)
			return count;
		user->waiting -= (unsigned)count;
	}
	return 0;
}

static int put_post(struct trial_system *system, uint64_t sequence)
{
	petal_payload_fill(of(system)->payload, of(system)->output.length,
			   sequence);
	return 0;
}

static int put_await(struct trial_system *system, unsigned least)
{
	struct user *user = of(system);
	int err = petal_client_put(user->client, &user->output, 1, soon());

	user->waiting += err == 0;
	return err < 0 ? err : (int)least;
}

/* Once around, so that all of the ring's memory has been touched. */
static int go_around(struct trial_system *system)
{
	const struct trial_leg leg = { .bytes = BYTES_MAX };
	int err = 0;

	for (unsigned i = 0; i <= DATA_BYTES / BYTES_MAX && err >= 0; i++) {
		if (i % PETAL_CLIENT_RECEIPTS_MAX == 0)
			err = put_begin(system, &leg);
		if (err >= 0)
			err = put_await(system, 1);
	}
	return err < 0 ? err : 0;
}

static int put_open(struct trial_system *system, struct petal_nest *nest)
{
	struct user *user = of(system);
	const char *dir = user->trio.dirs[0];
	const struct petal_client_options options = { .size = sizeof(options),
						      .level = PETAL_LEVEL_MEM2,
						      .dirs = &dir,
						      .dir_count = 1 };
	int err = petal_trio_start(&user->trio, nest);

	if (err == 0)
		err = petal_client_open(RING, &options, 0, &user->client);
	if (err == 0)
		err = porch_create(&user->trio, user->client, DATA_BYTES);
	if (err == 0)
		err = go_around(system);
	if (err < 0 && user->client)
		snprintf(system->reason, sizeof(system->reason), "%s",
			 petal_client_why(user->client));
	return err < 0 ? err : petal_steady_await(&user->trio, RING);
}

static void put_close(struct trial_system *system)
{
	petal_client_close(of(system)->client);
	of(system)->client = NULL;
}

struct trial_system replicate_client = {
	.impl = "petal-client",
	.levels = 1u << REPLICATE_MEM2,
	.window = 1,
	.ours = true,
	.remark = "a put by client.h, three petald, poll_us = auto",
	TRIAL_CALLS(put),
};

struct trial_system replicate_client_polls = {
	.impl = "petal-client-polls",
	.levels = 1u << REPLICATE_MEM2,
	.window = 1,
	.spin = true,
	.ours = true,
	.remark = "a put by client.h, three petald, poll_us = 1000",
	TRIAL_CALLS(put),
};
