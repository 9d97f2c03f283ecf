/* SPDX-License-Identifier: Apache-2.0 */
/* The gates on the router's links: see gates.h. */
#include "fabric/router/gates.h"

#include "fabric/router/fault.h"

static_assert(GATE_MIRROR == ROUTER_GATE_MIRROR, "one number");

static uint8_t *space(void *link, size_t length)
{
	return link_space(link, length);
}

static void put(void *link, const struct petal_frame *frame)
{
	link_put(link, frame, true);
}

static void wake(struct petal_gate *step)
{
	petal_doorbell_ring(petal_segment_body(&gate_of(step)->bells), 1);
}

const struct petal_gate_world gate_world = {
	.now_ns = petal_clock_now_ns,
	.space = space,
	.put = put,
	.greet = gate_greet,
	.wake = wake,
	.part = gate_part,
};

bool gate_pump(struct router_gate *gate)
{
	const struct router_link *link = gate->step.link;
	enum gate_room room = GATE_LINK_BROKEN;

	if (link && !link->fault)
		room = link_is_full(link) ? GATE_LINK_FULL : GATE_LINK_FREE;
	gate->step.deliver = gate->router->has_rules ? faults_letter : NULL;
	return petal_gate_pump(&gate->step, room);
}

void gates_leave(struct router_link *link)
{
	struct router_gates *gates = link->router->gates;

	for (struct router_gate *gate = gates ? gates->first : NULL; gate;
	     gate = gate->next) {
		if (gate->step.link != link)
			continue;
		petal_gate_lose_link(&gate->step);
		router_chores_at(link->router, 0);
	}
}

static bool is_process(const char name[PETAL_SCHED_NAME_BYTES])
{
	size_t length = strnlen(name, PETAL_SCHED_NAME_BYTES);

	return length < PETAL_SCHED_NAME_BYTES &&
	       petal_far_is_name(name, length, length);
}

static void far_open(struct router_link *link, uint64_t key,
		     const struct gate_open *open)
{
	struct petal_router *router = link->router;
	struct router_gate *gate, *twin;

	if (!router->gates || !router_is_exported(router, open->to)) {
		router_say_refusal(
			router,
			"refused the process '%s' to the node '%s': "
			"expected the options --homes DIR and --export %s",
			open->to, link->node, open->to);
		petal_gate_refuse(&gate_world, link, key, -EACCES);
		return;
	}
	gate = gate_new(router, false);
	if (!gate) {
		petal_gate_refuse(&gate_world, link, key, -ENOSPC);
		return;
	}
	gate->step.key = key;
	gate->step.link = link;
	gate->step.far_porter = open->porter;
	strcpy(gate->step.here, open->to);
	strcpy(gate->step.there, open->from);
	strcpy(gate->node, link->node);
	twin = gate_twin(gate);
	petal_gate_call(&gate->step, twin ? &twin->step : NULL,
			strcmp(router->node, gate->node) < 0);
}

/* @gate: the one with the frame's key, or NULL. */
static const char *open_hear(struct router_link *link, struct router_gate *gate,
			     const struct petal_frame *frame)
{
	const char *why = "a damaged request to open a gate";
	struct gate_open open;

	if (link->peer || frame->length != sizeof(open))
		return why;
	memcpy(&open, frame->payload, sizeof(open));
	if (!is_process(open.from) || !is_process(open.to))
		return why;
	if (gate) {
		router_chores_at(link->router, 0);
		return petal_gate_hear(&gate->step, link, frame);
	}
	if (petal_gate_is_new(&gate_world, link, frame))
		far_open(link, frame->value, &open);
	return NULL;
}

void gates_hear(struct router_link *link, const struct petal_frame *frame)
{
	struct router_gate *gate =
		link->router->gates ? link->router->gates->first : NULL;
	const char *why = NULL;

	while (gate && (gate->step.key != frame->value ||
			gate->step.phase == PHASE_OVER ||
			gate->step.is_near != (link->peer != NULL) ||
			strcmp(gate->node, link->node) != 0))
		gate = gate->next;
	if (frame->type == PETAL_FRAME_OPEN)
		why = open_hear(link, gate, frame);
	else if (gate)
		why = petal_gate_hear(&gate->step, link, frame);
	if (gate && frame->type == PETAL_FRAME_CLOSE && frame->number == EACCES)
		router_say_refusal(
			gate->router,
			"the node '%s' does not export the process '%s': "
			"expected the options --homes DIR and --export %s for its router",
			gate->node, gate->step.there, gate->step.there);
	if (why)
		link_refuse(link, why);
}
