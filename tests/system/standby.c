/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A counter on petal_client_port, for client_features.py. It has no code for failovers.
 *
 *    standby ADDRESS entity        answers each command with its count and its pid
 *    standby ADDRESS projection    prints the count after each of the entity's events
 *    standby ADDRESS clerk         prints the count after each message of "notes"
 *    standby ADDRESS worker        turns each message of queue 1 into eight large ones in queue 2,
 *                                  and takes these itself
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "actors/clerk.h"
#include "actors/entity.h"
#include "actors/projection.h"
#include "actors/worker.h"
#include "fabric/client.h"
#include "shm/clock.h"
#include "shm/error.h"

#define LIMIT_NS PETAL_S(120) /* ends a hang only */

enum { COMMANDS = 1, EVENTS, ANSWERS, VIEW, NOTES };

static struct petal_client *client;
static long count;

static int decide(void *self, const void *state,
		  const struct petal_message *command,
		  struct petal_outputs *outputs)
{
	char text[64];
	int length = snprintf(text, sizeof(text), "%ld %d",
			      *(const long *)state + 1, (int)getpid());
	int err = petal_entity_say(outputs, command->bytes, command->length);

	(void)self;
	return err < 0 ? err
		       : petal_outputs_put(outputs, ANSWERS, text,
					   (uint32_t)length);
}

static void add(void *state, const void *event, uint32_t length)
{
	*(long *)state += length == 1 && *(const char *)event == '+';
}

static void add_and_print(void *state, const void *event, uint32_t length)
{
	add(state, event, length);
	dprintf(STDOUT_FILENO, "%ld\n", *(long *)state);
}

static int note(void *state, const struct petal_message *message)
{
	add_and_print(state, message->bytes, message->length);
	return 0;
}

static int run_entity(void)
{
	static struct petal_entity entity;
	static uint64_t memory[512];
	static long settled;
	const struct petal_entity_options options = {
		.port = &petal_client_port,
		.port_self = client,
		.decide = decide,
		.apply = add,
		.state = &count,
		.settled = &settled,
		.state_bytes = sizeof(count),
		.commands = COMMANDS,
		.events = EVENTS,
		.level = PETAL_LEVEL_MEM2,
		.batch = 4,
		.snapshot_events = 20,
		.refresh_ns = PETAL_S(10),
		.forward_timeout_ns = LIMIT_NS,
		.retry_ns = PETAL_MS(100),
		.outputs_max = 2,
		.output_bytes_max = 256,
		.memory = memory,
		.memory_bytes = sizeof(memory),
	};
	int err;

	do {
		count = 0;
		err = petal_entity_init(&entity, &options);
		if (err == 0)
			err = petal_entity_run(&entity, NULL,
					       PETAL_CLOCK_NEVER);
	} while (err == -EBUSY || err == -EPERM);
	return err;
}

static int run_projection(void)
{
	static struct petal_message log[PETAL_PROJECTION_LOG_MIN];
	struct petal_projection projection;
	const struct petal_projection_options options = {
		.port = &petal_client_port,
		.port_self = client,
		.queue = VIEW,
		.apply = add_and_print,
		.state = &count,
		.state_bytes = sizeof(count),
		.log_max = PETAL_PROJECTION_LOG_MIN,
		.log = log,
		.keep_bytes = 4096,
		.forward_timeout_ns = LIMIT_NS,
	};
	int err = petal_client_own(client, VIEW, LIMIT_NS, PETAL_CLOCK_NEVER);

	if (err == 0)
		err = petal_projection_init(&projection, &options);
	while (err >= 0)
		err = petal_projection_turn(&projection, PETAL_CLOCK_NEVER);
	return err;
}

static int run_clerk(void)
{
	static struct petal_clerk clerk;
	const struct petal_clerk_options options = {
		.port = &petal_client_port,
		.port_self = client,
		.apply = note,
		.state = &count,
		.queue = NOTES,
		.queue_slots = PETAL_SPEC_SLOTS,
		.level = PETAL_LEVEL_MEM2,
		.batch = 8,
		.batch_ns = PETAL_MS(1),
		.forward_timeout_ns = LIMIT_NS,
	};
	int err = petal_client_own(client, NOTES, LIMIT_NS, PETAL_CLOCK_NEVER);

	if (err == 0)
		err = petal_clerk_init(&clerk, &options);
	return err < 0 ? err : petal_clerk_run(&clerk, NULL, PETAL_CLOCK_NEVER);
}

static int expand(void *state, const struct petal_message *message,
		  struct petal_outputs *outputs)
{
	static const char result[2000];
	int err = 0;

	(void)state;
	for (unsigned i = 0; i < 8 && message->queue == 1 && err == 0; i++)
		err = petal_outputs_put(outputs, 2, result, sizeof(result));
	return err;
}

static int run_worker(void)
{
	static struct petal_worker worker;
	static uint64_t memory[4096];
	const struct petal_worker_options options = {
		.port = &petal_client_port,
		.port_self = client,
		.behave = expand,
		.queue = 1,
		.others = { 2 },
		.level = PETAL_LEVEL_MEM2,
		.batch = 1,
		.forward_timeout_ns = LIMIT_NS,
		.retry_ns = LIMIT_NS,
		.outputs_max = 8,
		.output_bytes_max = 16384,
		.memory = memory,
		.memory_bytes = sizeof(memory),
	};
	int err = petal_worker_init(&worker, &options);

	return err < 0 ? err
		       : petal_worker_run(&worker, NULL, PETAL_CLOCK_NEVER);
}

int main(int argc, char **argv)
{
	int err;

	if (argc != 3)
		return 2;
	err = petal_client_open(argv[1], NULL, petal_clock_now_ns() + LIMIT_NS,
				&client);
	if (err == 0)
		err = strcmp(argv[2], "entity") == 0   ? run_entity()
		      : strcmp(argv[2], "clerk") == 0  ? run_clerk()
		      : strcmp(argv[2], "worker") == 0 ? run_worker()
						       : run_projection();
	fprintf(stderr, "standby: %s: %s; %s\n", argv[2], petal_strerror(err),
		petal_client_why(client));
	petal_client_close(client);
	return 1;
}
