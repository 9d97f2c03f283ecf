/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Puts its words into a durable queue, and then takes, prints and acknowledges as many messages.
 * The program is the same on a node's host and on a host without petald, and it goes on through a
 * failover.
 *
 *    28-queue jobs@petalith/a jobs one two
 *    28-queue petal://a.example,b.example/jobs jobs one two
 */
#include <stdio.h>
#include <string.h>

#include "fabric/client.h"
#include "shm/clock.h"

static uint64_t in_a_minute(void)
{
	return petal_clock_now_ns() + PETAL_S(60);
}

static int put(struct petal_client *client, uint32_t queue, const char *word)
{
	const struct petal_output output = {
		.queue = queue,
		.bytes = word,
		.length = (uint32_t)strlen(word),
	};

	return petal_client_put(client, &output, 1, in_a_minute());
}

static int work(struct petal_client *client, uint32_t queue)
{
	const struct petal_client_message *message;
	int count =
		petal_client_take(client, queue, 1, in_a_minute(), &message);

	if (count <= 0)
		return count;
	printf("%.*s\n", (int)message->length, (const char *)message->bytes);
	/* Without this call, the queue would hand out the message again. */
	return petal_client_ack(client, &message->receipt, 1, in_a_minute());
}

int main(int argc, char **argv)
{
	struct petal_client *client;
	int queue = 0, err;

	if (argc < 3) {
		fprintf(stderr, "usage: %s ADDRESS QUEUE WORD...\n", argv[0]);
		return 2;
	}
	err = petal_client_open(argv[1], NULL, in_a_minute(), &client);
	if (err == 0)
		err = queue = petal_client_queue(client, argv[2]);
	for (int i = 3; err >= 0 && i < argc; i++)
		err = put(client, (uint32_t)queue, argv[i]);
	for (int i = 3; err >= 0 && i < argc; i++)
		err = work(client, (uint32_t)queue);
	if (err < 0)
		fprintf(stderr, "%s: %s\n", argv[0], petal_client_why(client));
	petal_client_close(client);
	return err < 0;
}
