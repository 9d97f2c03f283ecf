/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ours by fabric/client.h: three petald, and one blocking put at a time on the primary's host.
 * A client puts only into queues, so it empties the queue from time to time, between two samples.
 */
#include <errno.h>
#include <signal.h>
#include <stdio.h>

#include "bench/method/payload.h"
#include "bench/method/steady.h"
#include "bench/method/trio.h"
#include "bench/porch.h"
#include "bench/replicate.h"

#define RING "bench"
#define DATA_BYTES (UINT64_C(16) << 20)
/* The queue stays so short that it never spills to disk. */
#define WAITING_MAX 1000u
#define WAITING_BYTES_MAX (DATA_BYTES / 8)
/* Nodes that are stopped between their legs must keep their connections. */
#define STOPPED_TIMES \
	"heartbeat_ms = 1000\nsuspect_beats = 60\nstall_ms = 60000\n"

struct user {
	struct petal_trio trio;
	struct petal_client *clients[REPLICATE_LEVELS];
	struct petal_client *client; /* of this leg's level */
	struct petal_output output;
	uint64_t waiting; /* messages in the queue */
};

static struct user usual = { .trio.name = "client-" };
static struct user polls = { .trio = { .name = "client-polls-",
				       .poll_us = "1000" } };
static struct user mapped = { .trio = { .name = "client-memory-",
					.by_memory = true } };
static struct user always = { .trio = { .name = "always-",
					.first_poll_us = "always",
					.times = STOPPED_TIMES,
					.by_memory = true } };
static uint8_t payload[TRIAL_BYTES_MAX];

static struct user *of(const struct trial_system *system)
{
	return system == &replicate_client_polls    ? &polls
	       : system == &replicate_client_memory ? &mapped
	       : system == &replicate_client_always ? &always
						    : &usual;
}

static uint64_t soon(void)
{
	return petal_clock_now_ns() + PETAL_S(TRIAL_ANSWER_S);
}

static void signal_nodes(const struct petal_trio *trio, int number)
{
	for (unsigned i = 0; i < trio->count; i++)
		kill(trio->nest->children[trio->first + i], number);
}

static int put(struct user *user, struct petal_client *client)
{
	int err = petal_client_put(client, &user->output, 1, soon());

	user->waiting += err == 0;
	return err;
}

static int empty(struct user *user, struct petal_client *client)
{
	while (user->waiting > 0) {
		int count = porch_consume(client, soon());

		if (count < 0)
			return count;
		user->waiting -= (unsigned)count;
	}
	return 0;
}

static int put_begin(struct trial_system *system, const struct trial_leg *leg)
{
	struct user *user = of(system);

	if (user == &always)
		signal_nodes(&user->trio, SIGCONT);
	user->client = user->clients[leg->level];
	user->output = (struct petal_output){ .queue = 1,
					      .bytes = payload,
					      .length = (uint32_t)leg->bytes };
	return 0;
}

static int put_tidy(struct trial_system *system)
{
	struct user *user = of(system);

	if (user->waiting < WAITING_MAX &&
	    user->waiting * user->output.length < WAITING_BYTES_MAX)
		return 0;
	return empty(user, user->clients[REPLICATE_MEM2]);
}

static int put_post(struct trial_system *system, uint64_t sequence)
{
	petal_payload_fill(payload, of(system)->output.length, sequence);
	return 0;
}

static int put_await(struct trial_system *system, unsigned least)
{
	int err = put(of(system), of(system)->client);

	return err < 0 ? err : (int)least;
}

/* Records that are not on all disks yet would disturb the next leg. */
static int put_end(struct trial_system *system)
{
	struct user *user = of(system);

	return put(user, user->clients[REPLICATE_DISK3]);
}

static void put_rest(struct trial_system *system)
{
	signal_nodes(&of(system)->trio, SIGSTOP);
}

/* Once around, so that all of the ring's memory has been touched. */
static int go_around(struct trial_system *system)
{
	const struct trial_leg leg = { .bytes = 64 << 10 };
	int err = put_begin(system, &leg);

	for (uint64_t at = 0; at <= DATA_BYTES && err == 0; at += leg.bytes) {
		err = put_tidy(system);
		if (err == 0)
			err = put(of(system), of(system)->client);
	}
	return err < 0 ? err : empty(of(system), of(system)->client);
}

static int put_open(struct trial_system *system, struct petal_nest *nest)
{
	struct user *user = of(system);
	const char *dir = user->trio.dirs[0];
	struct petal_client_options options = { .size = sizeof(options),
						.dirs = &dir,
						.dir_count = 1 };
	int err = petal_trio_start(&user->trio, nest);

	for (unsigned i = 0; i < REPLICATE_LEVELS && err == 0; i++) {
		options.level = (enum petal_level)(PETAL_LEVEL_MEM2 + i);
		err = petal_client_open(RING, &options, 0, &user->clients[i]);
	}
	if (err == 0)
		err = porch_create(&user->trio, user->clients[0], DATA_BYTES);
	if (err == 0)
		err = go_around(system);
	if (err < 0 && user->clients[0])
		snprintf(system->reason, sizeof(system->reason), "%s",
			 petal_client_why(user->clients[0]));
	return err < 0 ? err : petal_steady_await(&user->trio, RING);
}

static void put_close(struct trial_system *system)
{
	struct user *user = of(system);

	if (user == &always && user->clients[0])
		signal_nodes(&user->trio, SIGCONT);
	for (unsigned i = 0; i < REPLICATE_LEVELS; i++) {
		petal_client_close(user->clients[i]);
		user->clients[i] = NULL;
	}
}

/* clang-format off */
#define CLIENT_SYSTEM(name, ...)                          \
	{                                                 \
		.impl = name,                             \
		.ours = true,                             \
		.levels = (1u << REPLICATE_LEVELS) - 1,   \
		.window = 1,                              \
		.large = true,                            \
		TRIAL_CALLS(put),                         \
		.tidy = put_tidy,                         \
		.end = put_end,                           \
		.remark = "a put by client.h, three petald, " __VA_ARGS__ \
	}
/* clang-format on */

struct trial_system replicate_client =
	CLIENT_SYSTEM("petal-client", "poll_us = auto");
struct trial_system replicate_client_polls =
	CLIENT_SYSTEM("petal-client-polls", "poll_us = 1000", .spin = true);
struct trial_system replicate_client_memory = CLIENT_SYSTEM(
	"petal-client-memory", "poll_us = auto", .twin = &replicate_client);
struct trial_system replicate_client_always =
	CLIENT_SYSTEM("petal-always", "poll_us = always at the primary",
		      .spin = true, .rest = put_rest);
