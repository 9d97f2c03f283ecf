/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Suspends a primary in the middle of a step, on its way to a backup's gate.
 *
 * While such a pause is wanted, the node's steps run on a stack of their own, which keeps the
 * paused one. Programs call into a node directly, so their calls wait until that step has ended.
 */
#include "tests/sim/private.h"

#include <ucontext.h>

#define STACK_BYTES (2u << 20)

struct call {
	struct daemon_client
		*client; /* whose program has died; NULL: a bell has rung */
	unsigned slot;
};

struct sim_pause {
	enum sim_point point;
	enum { WANTED, PAUSED, ENDING } stage;
	bool is_inside; /* a step runs on the stack */
	uint64_t number;
	void (*step)(struct sim_node *node);
	ucontext_t inside, outside;
	void *stack;
	SIM_LIST(struct call) calls;
};

void sim_pause_close(struct sim_node *node)
{
	if (node->pause == NULL || node->pause->is_inside)
		return;
	free(node->pause->stack);
	free(node->pause->calls.at);
	free(node->pause);
	node->pause = NULL;
}

bool sim_is_paused(const struct sim *sim, uint32_t node)
{
	const struct sim_pause *pause = sim->nodes[node].pause;

	return pause != NULL && pause->stage == PAUSED;
}

static void stop_waiting(void *arg, const void *bytes, size_t length)
{
	struct sim_node *node = arg;

	(void)length;
	if (node->pause != NULL && node->pause->stage == WANTED &&
	    node->pause->number == sim_word(bytes))
		sim_suspend(node->sim, node->id, true);
}

void sim_pause(struct sim *sim, uint32_t id, enum sim_point point,
	       uint64_t within_ns)
{
	struct sim_node *node = &sim->nodes[id];

	if (node->d == NULL || node->is_suspended || node->pause != NULL)
		return;
	node->pause = calloc(1, sizeof(*node->pause));
	if (node->pause == NULL ||
	    (node->pause->stack = malloc(STACK_BYTES)) == NULL)
		abort();
	node->pause->point = point;
	node->pause->number = ++sim->next_number;
	sim_after(sim, within_ns, stop_waiting, node, node->pause->number);
}

static void begin_step(void)
{
	struct sim_node *node = sim_current->local;

	node->pause->step(node);
}

/* Runs the step until it pauses or ends. It may end the process. */
static void enter(struct sim_node *node)
{
	node->sim->local = node;
	node->pause->is_inside = true;
	swapcontext(&node->pause->outside, &node->pause->inside);
	node->pause->is_inside = false;
	if (node->d == NULL)
		sim_pause_close(node);
}

void sim_pause_step(struct sim_node *node, void (*step)(struct sim_node *node))
{
	struct sim_pause *pause = node->pause;

	if (pause == NULL) {
		step(node);
		return;
	}
	pause->step = step;
	getcontext(&pause->inside);
	pause->inside.uc_stack.ss_sp = pause->stack;
	pause->inside.uc_stack.ss_size = STACK_BYTES;
	pause->inside.uc_link = &pause->outside;
	makecontext(&pause->inside, begin_step, 0);
	enter(node);
}

void sim_pause_at(struct sim_node *node, enum sim_point point)
{
	struct sim_pause *pause = node->pause;

	if (pause == NULL || !pause->is_inside || pause->stage != WANTED ||
	    pause->point != point)
		return;
	pause->stage = PAUSED;
	sim_tell(node->sim, "* n%u pauses before %s", node->id,
		 point == SIM_BEFORE_COPY ? "a copy" : "a gate");
	sim_suspend(node->sim, node->id, true);
	/* The ledger needs the records that backups may find from now on. */
	sim_check_primaries(node);
	swapcontext(&pause->inside, &pause->outside);
}

void sim_pause_end(struct sim_node *node)
{
	struct sim_pause *pause = node->pause;

	if (pause == NULL)
		return;
	if (pause->stage == PAUSED) {
		pause->stage = ENDING;
		enter(node);
	}
	for (size_t i = 0; node->d != NULL && i < pause->calls.count; i++) {
		if (pause->calls.at[i].client != NULL)
			sim_pause_bury(node, pause->calls.at[i].client);
		else
			sim_pause_rang(node, pause->calls.at[i].slot);
	}
	sim_pause_close(node);
}

void sim_pause_bury(struct sim_node *node, struct daemon_client *client)
{
	if (sim_is_paused(node->sim, node->id))
		SIM_PUSH(node->pause->calls)->client = client;
	else
		replica_bury(node->d, client);
}

void sim_pause_rang(struct sim_node *node, unsigned slot)
{
	if (sim_is_paused(node->sim, node->id))
		SIM_PUSH(node->pause->calls)->slot = slot;
	else
		replica_rang(node->d, slot);
}
