/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks that only its holder can end a lease: workers compute through a failover without a call,
 * and a client tries to derive another's receipt. handle.sh runs it, and obeys its output.
 *
 *    busy_workers DIR DIR DIR
 */
#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/client.h"
#include "fabric/log/lease_transfer.h"
#include "fabric/log/stamps.h"

#define NEVER PETAL_CLOCK_NEVER
#define QUEUE 1u
/* The layout of a receipt in fabric/client/local/leases.c. */
#define LEASE_OFFSET 2u
#define MAC_OFFSET 32u
#define HASH_OFFSET 40u

#define IS(value, expected) \
	is((long long)(value), (long long)(expected), #value, __LINE__)

static const char *const *dirs;

static void is(long long value, long long expected, const char *what, int line)
{
	if (value == expected)
		return;
	fprintf(stderr, "busy_workers.c:%d: %s is %lld, not %lld\n", line, what,
		value, expected);
	exit(1);
}

static void order(const char *words)
{
	puts(words);
	fflush(stdout);
	IS(getchar(), '\n');
}

static struct petal_client *open_at(unsigned first, unsigned count)
{
	const struct petal_client_options options = {
		.size = sizeof(options),
		.dirs = dirs + first,
		.dir_count = count,
	};
	struct petal_client *client;

	IS(petal_client_open("jobs", &options, 0, &client), 0);
	return client;
}

/* Returns the ring's id. */
static uint64_t create_ring(struct petal_client *client)
{
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_ASK,
		.deadline_ns = NEVER,
		.request =
			"{\"op\":\"ring-create\",\"name\":\"jobs\",\"data_bytes\":1048576,"
			"\"queues\":[{\"name\":\"ids\",\"slots\":1024,"
			"\"lease_ns\":600000000000,\"known_ids\":1024}]}",
	};

	/* A new cluster refuses at first. */
	while (petal_client_run(client, &call) != 0 && call.result != -EEXIST)
		usleep(20000);
	order("lead 1");
	call.verb = PETAL_CLIENT_LOOK;
	IS(petal_client_run(client, &call), 0);
	return strtoull(strstr(call.answer, "\"id\":") + 5, NULL, 10);
}

static const struct petal_client_message *take_new(struct petal_client *client,
						   uint64_t key)
{
	const struct petal_output output = { .queue = QUEUE, .key = key };
	const struct petal_client_message *message;

	IS(petal_client_put(client, &output, 1, NEVER), 0);
	IS(petal_client_take(client, QUEUE, 1, NEVER, &message), 1);
	IS(message->key, key);
	return message;
}

static void hash(struct petal_receipt *receipt, const uint64_t key[2])
{
	crypto_shorthash(receipt->opaque + HASH_OFFSET, receipt->opaque,
			 HASH_OFFSET, (const uint8_t *)key);
}

/* A client knows the ring's id and the stamp, and can predict the numbers of the next lease. */
static void check_derived_receipt(uint64_t ring, struct petal_client *client,
				  struct petal_client *other)
{
	const struct petal_client_message *own = take_new(client, 0);
	const struct petal_client_message *next = take_new(other, 0);
	const uint64_t key[2] = {
		ring,
		strtoull(strchr(own->name, '.') + 1, NULL, 10) /
			PETAL_STAMPS_INDEXES,
	};
	struct petal_receipt derived = own->receipt;

	hash(&derived, key);
	IS(petal_client_ack(client, &derived, 1, NEVER), 0);
	memcpy(derived.opaque + LEASE_OFFSET,
	       next->receipt.opaque + LEASE_OFFSET, MAC_OFFSET - LEASE_OFFSET);
	hash(&derived, key);
	IS(petal_client_ack(client, &derived, 1, NEVER), -ESTALE);
	IS(petal_client_ack(other, &next->receipt, 1, NEVER), 0);
}

/* The third worker ends with the primary. Its message shows when the grace time is over. */
static void check_failover(struct petal_client *local,
			   struct petal_client *remote,
			   struct petal_client *rival)
{
	struct petal_client *dead = open_at(0, 1);
	const struct petal_receipt first = take_new(local, 1)->receipt;
	const struct petal_receipt second = take_new(remote, 2)->receipt;
	const struct petal_client_message *message;

	take_new(dead, 3);
	order("kill 1");
	petal_client_close(dead);
	order("start 1");
	IS(petal_client_take(rival, QUEUE, 1,
			     petal_clock_now_ns() + 6 * PETAL_LASTING_GRACE_NS,
			     &message),
	   1);
	IS(message->key, 3);
	IS(message->redelivered, 1);
	IS(petal_client_ack(rival, &message->receipt, 1, NEVER), 0);
	IS(petal_client_ack(local, &first, 1, NEVER), 0);
	IS(petal_client_ack(remote, &second, 1, NEVER), 0);
}

int main(int argc, char **argv)
{
	struct petal_client *local, *remote, *rival;

	if (argc != 4)
		return 2;
	dirs = (const char *const *)argv + 1;
	local = open_at(0, 3);
	remote = open_at(1, 1);
	rival = open_at(2, 1);
	check_derived_receipt(create_ring(local), rival, remote);
	check_failover(local, remote, rival);
	petal_client_close(local);
	petal_client_close(remote);
	petal_client_close(rival);
	return 0;
}
