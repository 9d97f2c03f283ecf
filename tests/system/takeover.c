/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Two entities with the same queues, on petal_ring_port. One of them hangs by making no call. The
 * other one is on another host.
 *
 *    takeover near|far DIR...
 *
 * The first word says whether the one that hangs is on the primary's host, and names the ring. DIR
 * is [petal] dir of each node. Run by takeover.sh.
 */
#include "tests/system/client.h"

#include <pthread.h>
#include <string.h>

#include "actors/entity.h"

/* An owner of another host must not pause for longer, also on a busy machine. */
#define LEASE_NS PETAL_S(strcmp(ring_name, "far") == 0 ? 5 : 2)

enum { COMMANDS = 1, EVENTS, FIXED };

struct side {
	struct petal_node node;
	struct petal_ring ring;
	struct petal_entity entity;
	uint64_t count, settled, memory[64];
};

static struct side sides[2];
static const char *ring_name;
static uint64_t commands;

static void expect(const char *what, int got, int wanted)
{
	if (got == wanted)
		return;
	fprintf(stderr, "takeover: %s: %d, expected %d\n", what, got, wanted);
	exit(1);
}

static int decide(void *self, const void *state,
		  const struct petal_message *command,
		  struct petal_outputs *outputs)
{
	(void)self, (void)state, (void)command;
	return petal_entity_say(outputs, "+", 1);
}

static void apply(void *state, const void *event, uint32_t length)
{
	(void)event, (void)length;
	++*(uint64_t *)state;
}

static int init(struct side *side)
{
	const struct petal_entity_options options = {
		.port = &petal_ring_port,
		.port_self = &side->ring,
		.decide = decide,
		.apply = apply,
		.state = &side->count,
		.settled = &side->settled,
		.state_bytes = sizeof(side->count),
		.commands = COMMANDS,
		.events = EVENTS,
		.level = PETAL_LEVEL_MEM2,
		.batch = 1,
		.snapshot_events = 100,
		.refresh_ns = WAIT_NS,
		.forward_timeout_ns = WAIT_NS,
		.retry_ns = PETAL_MS(5),
		.outputs_max = 1,
		.output_bytes_max = 32,
		.memory = side->memory,
		.memory_bytes = sizeof(side->memory),
	};

	side->count = 0;
	return petal_entity_init(&side->entity, &options);
}

static void take_over(struct side *side)
{
	uint64_t end_ns = after(WAIT_NS / 6);
	int err;

	while ((err = init(side)) == -EBUSY && petal_clock_now_ns() < end_ns)
		poll(NULL, 0, 20);
	must("no takeover", err);
}

static void command(struct side *side)
{
	const struct petal_output output = { .queue = COMMANDS, .bytes = "" };

	must("cannot put",
	     petal_ring_forward(&side->ring, NULL, 0, &output, 1,
				PETAL_LEVEL_MEM2, after(WAIT_NS)));
	commands++;
}

static void serve(struct side *side)
{
	do
		expect("turn", petal_entity_turn(&side->entity, after(WAIT_NS)),
		       0);
	while (side->count < commands);
	expect("count", (int)side->count, (int)commands);
}

static void *serve_in_thread(void *side)
{
	expect("long turn",
	       petal_entity_turn(&((struct side *)side)->entity,
				 after(WAIT_NS)),
	       0);
	return NULL;
}

/*
 * On the primary's host, a pause costs nothing without a standby. And a wait in one call is no
 * hang.
 */
static void stays(struct side *owner, struct side *standby)
{
	pthread_t thread;

	if (!petal_ring_is_far(&owner->ring))
		poll(NULL, 0, (int)(LEASE_NS / PETAL_MS(1)) + 100);
	command(standby);
	serve(owner);
	must("no thread",
	     -pthread_create(&thread, NULL, serve_in_thread, owner));
	for (uint64_t end_ns = after(LEASE_NS + PETAL_MS(300));
	     petal_clock_now_ns() < end_ns; poll(NULL, 0, 20))
		expect("init beside a waiting owner", init(standby), -EBUSY);
	command(standby);
	pthread_join(thread, NULL);
}

static void is_replaced(struct side *old, struct side *standby)
{
	uint64_t begun_ns;
	struct petal_message held;

	command(standby);
	begun_ns = petal_clock_now_ns();
	expect("take",
	       petal_ring_take(&old->ring, COMMANDS, after(WAIT_NS), &held), 0);
	must("extend", petal_ring_extend(&old->ring, &held, WAIT_NS));
	take_over(standby);
	expect("a whole lease", petal_clock_now_ns() - begun_ns >= LEASE_NS, 1);
	expect("late acknowledgement",
	       petal_ring_forward(&old->ring, &held, 1, NULL, 0,
				  PETAL_LEVEL_MEM2, after(WAIT_NS)),
	       -ESTALE);
	serve(standby);
	expect("late turn", petal_entity_turn(&old->entity, 0), -EPERM);
}

static void stays_fenced(struct side *old, struct side *successor)
{
	struct petal_message message;
	int err;

	command(old);
	petal_ring_close(&successor->ring);
	must("no ring",
	     petal_ring_open(&successor->node, ring_name, &successor->ring));
	for (uint64_t end_ns = after(WAIT_NS);
	     (err = petal_ring_take(&successor->ring, COMMANDS, end_ns,
				    &message)) == -EPERM &&
	     petal_clock_now_ns() < end_ns;)
		poll(NULL, 0, 5);
	expect("take from the free queue", err, 0);
	must("release", petal_ring_release(&successor->ring, &message, 0, 0));
	expect("turn on free queues", petal_entity_turn(&old->entity, 0),
	       -EPERM);
	take_over(old);
	serve(old);
}

static void open_sides(void)
{
	struct side *near = &sides[0], *far = &sides[1];

	find(ring_name, &near->node, &near->ring);
	for (unsigned i = 0; far->ring.far == NULL; i++) {
		if (i > 0) {
			petal_ring_close(&far->ring);
			petal_node_detach(&far->node);
		}
		expect("a node beside the primary", i < dir_count, 1);
		must("no ring",
		     petal_ring_find(dirs + i, 1, ring_name, after(WAIT_NS),
				     &far->node, &far->ring));
	}
}

int main(int argc, char **argv)
{
	ring_name = argv[1];

	const struct petal_node_queue queues[] = {
		{ "commands", 1024, LEASE_NS, 0, 0 },
		{ "events", PETAL_ENTITY_LOG_MAX, LEASE_NS, 0, 0 },
		{ "fixed", 1024, LEASE_NS, 0, 0 },
	};
	bool is_far = strcmp(argv[1], "far") == 0;
	struct side *owner = &sides[is_far], *standby = &sides[!is_far];

	dirs = (const char *const *)argv + 2;
	dir_count = (unsigned)argc - 2;
	make(ring_name, 1 << 20, queues, FIXED);
	open_sides();
	must("own", petal_ring_port.own(&sides[0].ring, FIXED));
	must("own", petal_ring_own(&sides[0].ring, FIXED));
	must("own", petal_ring_port.own(&sides[0].ring, FIXED));
	must("init", init(owner));
	stays(owner, standby);
	is_replaced(owner, standby);
	expect("takeover from petal_ring_own()",
	       petal_ring_port.own(&sides[1].ring, FIXED), -EBUSY);
	if (is_far)
		stays_fenced(owner, standby);
	return 0;
}
