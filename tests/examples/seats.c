/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An entity that sells three seats, and stores each sale as an event. docs/reference/workers.md
 * shows how to run it.
 *
 *    cc seats.c $(pkg-config --cflags --libs petalith-client) -o seats
 */
#include <errno.h>
#include <stdio.h>

#include "actors/entity.h"
#include "fabric/client.h"
#include "shm/clock.h"
#include "shm/error.h"

static struct petal_client *client;

static int decide(void *self, const void *state,
		  const struct petal_message *command,
		  struct petal_outputs *outputs)
{
	const int *left = state;
	int err, answers = petal_client_queue(self, "answers");

	if (*left == 0)
		return petal_outputs_put(outputs, answers, "sold out", 8);
	err = petal_entity_say(outputs, "sold", 4);
	if (err < 0)
		return err;
	return petal_outputs_pass(outputs, answers, command->bytes,
				  command->length);
}

static void apply(void *state, const void *event, uint32_t length)
{
	int *left = state;

	(void)event, (void)length; /* there is only one kind of event */
	*left -= 1;
}

static int sell(void)
{
	static struct petal_entity entity;
	static uint64_t memory[512];
	int left = 3, settled, err;
	const struct petal_entity_options options = {
		.port = &petal_client_port,
		.port_self = client,
		.decide = decide,
		.apply = apply,
		.self = client,
		.state = &left,
		.settled = &settled,
		.state_bytes = sizeof(left),
		.commands = petal_client_queue(client, "buyers"),
		.events = petal_client_queue(client, "events"),
		.level = PETAL_LEVEL_DISK2,
		.batch = 16,
		.snapshot_events = 100,
		.refresh_ns = PETAL_S(10),
		.forward_timeout_ns = PETAL_S(10),
		.retry_ns = PETAL_MS(100),
		.outputs_max = 2,
		.output_bytes_max = 256,
		.memory = memory,
		.memory_bytes = sizeof(memory),
	};

	err = petal_entity_init(&entity, &options);
	return err < 0 ? err
		       : petal_entity_run(&entity, NULL, PETAL_CLOCK_NEVER);
}

int main(int argc, char **argv)
{
	int err = petal_client_open(argc > 1 ? argv[1] : "seats", NULL,
				    petal_clock_now_ns() + PETAL_S(10),
				    &client);

	/* Stand by while another process is the entity, or has taken over. */
	while (err == 0 || err == -EBUSY || err == -EPERM)
		err = sell();
	fprintf(stderr, "seats: %s\n", petal_strerror(err));
	return 1;
}
