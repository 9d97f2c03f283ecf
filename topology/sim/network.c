/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The routers of a simulation. The steps of topology/gate.h run between real rings, and their
 * frames are messages of the kernel. Two processes of one node use the same steps over a short
 * link, which no rule touches.
 *
 * A letter gets its fate when it appears in the sender's ring. The steps deliver each letter once
 * and in order, so the receiving gate keeps the fates in a queue.
 */
#include <sys/mman.h>

#include "actors/sched/simulated.h"
#include "actors/troupe/causal_layout.h"
#include "shm/crc32c.h"
#include "topology/gate.h"
#include "topology/sim/private.h"

#define BESIDE_NS PETAL_US(1)
#define RETRY_NS PETAL_MS(1)

struct sim_gate {
	struct petal_gate step; /* its link is @way */
	struct sim_gate *next;
	struct sim_gate *other; /* at the other end; NULL: there is none */
	struct sim_way *way;    /* from its process */
	bool is_known;          /* to the scheduler */
	struct petal_segment rings;
	uint64_t seen_pos; /* the letters before it have a fate */
	struct sim_fate *fates;
	size_t fate_at, fate_end;
};

/* A frame on its way, or a letter that others overtake. Its bytes follow. */
struct parcel {
	struct petal_frame frame;
	uint64_t cuts;
	struct sim_fate fate;
};

/* It is large, and no two calls use it at the same time. */
static struct {
	struct parcel head;
	uint8_t bytes[GATE_BATCH_BYTES];
} parcel;

static const struct petal_gate_world world;

static struct sim_gate *gate_of(struct petal_gate *step)
{
	return (struct sim_gate *)step;
}

/* The name by which the sender knows the receiver. */
static const char *name_there(const struct sim_way *way)
{
	return way->is_far ? way->to->name : way->to->own;
}

static struct sim_gate *gate_find(const struct sim_process *process,
				  uint64_t key)
{
	struct sim_gate *gate = process->gates;

	while (gate &&
	       (gate->step.key != key || gate->step.phase == PHASE_OVER))
		gate = gate->next;
	return gate;
}

/* ---- letters ---- */

/* The user's part of a letter. */
struct message {
	uint32_t type, length;
	const uint8_t *bytes;
};

static struct message message_of(uint32_t flags, const uint8_t *letter,
				 uint32_t length)
{
	struct message message = { .length = length -
					     (uint32_t)sizeof(struct gate_head),
				   .bytes = letter + sizeof(struct gate_head) };
	uint32_t before;

	memcpy(&message.type, letter + offsetof(struct gate_head, type),
	       sizeof(message.type));
	if (flags & PETAL_LETTER_TRACED)
		message.length -= (uint32_t)sizeof(struct petal_trace);
	before = causal_unwrap(&message.type, message.bytes, message.length);
	message.bytes += before;
	message.length -= before;
	return message;
}

static void send_mark(struct sim_way *way, const struct message *message,
		      struct sim_fate *fate)
{
	struct petal_sim *sim = way->from->sim;
	struct sim_outcome *outcome = &sim->record->outcome;
	const struct petal_fault_effect *effect = &fate->effect;
	struct sim_mark *mark;
	size_t at;

	record_hash(sim, way->key + ((uint64_t)message->type << 32 |
				     message->length));
	fate->is_shown = true;
	fate->mark = outcome->mark_count;
	mark = record_mark(sim, MARK_SEND, way->from->id);
	if (!mark)
		return;
	mark->other = way->to->id;
	mark->faults = (uint32_t)effect->is_dropped << PETAL_FAULT_DROP |
		       (uint32_t)effect->is_repeated << PETAL_FAULT_REPEAT |
		       (uint32_t)(effect->damage != 0) << PETAL_FAULT_DAMAGE |
		       (uint32_t)(effect->delay_ns != 0) << PETAL_FAULT_DELAY |
		       (uint32_t)(effect->aside_ns != 0) << PETAL_FAULT_REORDER;
	record_label(sim->record, message->type, mark->text,
		     sizeof(mark->text));
	if (message->type >= PETAL_RECORD_TYPE_OURS)
		return;
	outcome->contents =
		petal_mix(outcome->contents +
			  petal_crc32c(0, message->bytes, message->length));
	at = strlen(mark->text) + 1;
	if (sim->describe)
		sim->describe(message->type, message->bytes, message->length,
			      mark->text + at, sizeof(mark->text) - at - 1);
	if (mark->text[at])
		mark->text[at - 1] = ' ';
	sim_clean(mark->text);
}

static void letter_see(struct sim_gate *gate,
		       const struct petal_pipe_view *view)
{
	const uint64_t own = (UINT64_C(1) << PETAL_ADDRESS_GATE_SHIFT) - 1;
	const struct gate_head *head = view->bytes;
	const struct message message =
		message_of(view->type, view->bytes, view->length);
	struct petal_sim *sim = gate->way->from->sim;
	struct sim_gate *other = gate->other;
	struct sim_fate fate = { 0 }, *fates;
	bool is_message = head->type < PETAL_RECORD_TYPE_OURS &&
			  head->from != gate->step.porter;

	if (is_message && gate->way->is_far)
		fate_decide(gate->way, message.type,
			    (struct petal_address){ GATE_UNTAGGED(head->from) },
			    (struct petal_address){ head->to & own }, &fate);
	if (is_message || head->type == PETAL_SCHED_STOPPED)
		send_mark(gate->way, &message, &fate);
	if (!other)
		return;
	if (fate.effect.delay_ns) {
		fate.due_ns = petal_sim_now_ns(sim) + sim->least_ns +
			      fate.effect.delay_ns;
		sim_serve_after(gate->way->to,
				sim->least_ns + fate.effect.delay_ns);
	}
	if (other->fate_at > other->fate_end / 2) {
		other->fate_end -= other->fate_at;
		memmove(other->fates, other->fates + other->fate_at,
			other->fate_end * sizeof(fate));
		other->fate_at = 0;
	}
	fates = sim_grow(other->fates, other->fate_end, sizeof(fate));
	if (!fates) {
		sim_lack(sim);
		return;
	}
	other->fates = fates;
	fates[other->fate_end++] = fate;
}

/* Return: false: the ring has no room, so @fate says what is left to do. */
static bool letter_publish(struct sim_gate *gate, struct sim_fate *fate,
			   uint32_t flags, const uint8_t *letter,
			   uint32_t length)
{
	struct sim_process *process = gate->way->from;

	for (;; fate->effect.is_repeated = false) {
		struct sim_mark *mark = NULL;

		/* A process without memory for its letters must let time pass. */
		if (!petal_gate_publish(&gate->step, flags, letter, length))
			return false;
		process->has_work = true;
		if (fate->is_shown) {
			record_hash(process->sim, gate->way->key);
			mark = record_mark(process->sim, MARK_ARRIVAL,
					   process->id);
		}
		if (mark)
			mark->send = fate->mark;
		if (!fate->effect.is_repeated)
			return true;
	}
}

static void aside_arrive(void *arg, const void *bytes, size_t length)
{
	struct sim_process *process = arg;
	const struct parcel *head = bytes;
	struct sim_gate *gate = gate_find(process, head->frame.value);

	sim_event_begin(process->sim);
	memcpy(&parcel, bytes, length);
	if (gate && gate->step.has_process &&
	    !letter_publish(gate, &parcel.head.fate, head->frame.way,
			    parcel.bytes, head->frame.length))
		sim_after(process->sim, RETRY_NS, aside_arrive, process,
			  &parcel, length);
	sim_serve(process);
}

static bool letter_deliver(struct petal_gate *step, uint32_t flags,
			   const uint8_t *letter, uint32_t length)
{
	struct sim_gate *gate = gate_of(step);
	struct sim_process *process = gate->way->from;
	struct sim_fate *fate;

	if (gate->fate_at == gate->fate_end)
		return true; /* there was no memory */
	fate = &gate->fates[gate->fate_at];
	if (fate->due_ns > petal_sim_now_ns(process->sim))
		return false;
	if (fate->effect.damage || fate->effect.aside_ns) {
		const struct message message =
			message_of(flags, letter, length);
		uint8_t *bytes = parcel.bytes + (message.bytes - letter);

		letter = memcpy(parcel.bytes, letter, length);
		petal_fault_damage(&fate->effect, bytes, message.length);
	}
	if (fate->effect.aside_ns) {
		parcel.head.frame =
			(struct petal_frame){ .value = step->key,
					      .way = (uint16_t)flags,
					      .length = length };
		parcel.head.fate = *fate;
		sim_after(process->sim, fate->effect.aside_ns, aside_arrive,
			  process, &parcel, sizeof(parcel.head) + length);
	} else if (!fate->effect.is_dropped &&
		   !letter_publish(gate, fate, flags, letter, length)) {
		return false;
	}
	gate->fate_at++;
	return true;
}

/* ---- gates ---- */

static struct sim_gate *gate_new(struct sim_way *way, bool is_near,
				 uint64_t key)
{
	struct sim_gate *gate = calloc(1, sizeof(*gate)),
			**end = &way->from->gates;

	if (!gate) {
		sim_lack(way->from->sim);
		return NULL;
	}
	petal_gate_init(&gate->step, &world, is_near,
			PETAL_MS(GATE_PATIENCE_MS));
	gate->step.deliver = letter_deliver;
	gate->step.key = key;
	gate->step.porter = way->from->porter.word;
	gate->step.has_process = gate->is_known = is_near;
	gate->way = way;
	while (*end)
		end = &(*end)->next;
	*end = gate;
	return gate;
}

static void gate_free(struct sim_gate *gate)
{
	if (gate->other)
		gate->other->other = NULL;
	if (gate->rings.base)
		munmap(gate->rings.base, gate->rings.fixed_bytes);
	petal_gate_fini(&gate->step);
	free(gate->fates);
	free(gate);
}

static int rings_make(struct sim_gate *gate)
{
	void *base = mmap(NULL, gate_ring_offset(2), PROT_READ | PROT_WRITE,
			  MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	int err = 0;

	if (base == MAP_FAILED)
		return sim_lack(gate->way->from->sim);
	gate->rings =
		(struct petal_segment){ .base = base,
					.fixed_bytes = gate_ring_offset(2) };
	for (unsigned side = 0; side < 2 && !err; side++)
		err = petal_pipe_format(gate_ring(&gate->rings, side),
					&gate_geometry);
	if (!err)
		err = petal_gate_attach(&gate->step, &gate->rings);
	petal_pace_limit(&gate->step.from.pace, 0);
	gate->seen_pos = gate->step.sent_pos;
	return err;
}

static int greet(struct petal_gate *step)
{
	struct sim_gate *gate = gate_of(step);
	struct sim_process *process = gate->way->from;
	int err = process->sched ? rings_make(gate) : -ENOENT;

	if (!err)
		err = petal_sched_meet(
			process->sched, name_there(gate->way), !step->is_near,
			&gate->rings,
			(struct petal_address){ step->far_porter });
	if (err)
		return err;
	step->has_process = gate->is_known = process->has_work = true;
	if (!step->is_near)
		petal_gate_accept(step);
	return 0;
}

static void wake(struct petal_gate *step)
{
	gate_of(step)->way->from->has_work = true;
}

static void part(struct petal_gate *step, int reason)
{
	struct sim_gate *gate = gate_of(step);
	struct sim_process *process = gate->way->from;

	if (!gate->is_known)
		return;
	if (step->phase == PHASE_OPEN)
		record_alarm(process->sim, process->id,
			     reason == -EOWNERDEAD ? "hears of the end of %s"
						   : "cannot reach %s",
			     gate->way->to->name);
	petal_sched_part(process->sched, name_there(gate->way), reason);
	gate->is_known = false;
	process->has_work = true;
}

/* ---- links ---- */

static void far_open(struct sim_way *way, const struct petal_frame *frame)
{
	struct sim_gate *twin = way->from->gates, *gate;
	int order = strcmp(way->from->node, way->to->node);
	struct gate_open open;

	while (twin && (twin->way != way || !twin->step.has_process))
		twin = twin->next;
	gate = gate_new(way, false, frame->value);
	if (!gate)
		return;
	memcpy(&open, frame->payload, sizeof(open));
	gate->step.link = way;
	gate->step.far_porter = open.porter;
	gate->other = gate_find(way->to, frame->value);
	if (gate->other && gate->other->other)
		gate->other->other->other = NULL;
	if (gate->other)
		gate->other->other = gate;
	petal_gate_call(&gate->step, twin ? &twin->step : NULL,
			(order ? order : strcmp(way->from->own, way->to->own)) <
				0);
}

/* @arg: the way on which the frame has come. */
static void frame_arrive(void *arg, const void *bytes, size_t length)
{
	const struct parcel *head = bytes;
	struct petal_frame frame = head->frame;
	struct sim_way *way = arg;
	struct sim_gate *gate = gate_find(way->to, frame.value);
	const char *why = NULL;

	(void)length;
	sim_event_begin(way->to->sim);
	if (head->cuts != way->cuts)
		return;
	frame.payload = (const uint8_t *)(head + 1);
	if (gate)
		why = petal_gate_hear(&gate->step, way->back, &frame);
	else if (frame.type == PETAL_FRAME_OPEN &&
		 petal_gate_is_new(&world, way->back, &frame))
		far_open(way->back, &frame);
	if (why)
		petal_sim_fail(way->to->sim, "the router of %s has got %s",
			       way->to->name, why);
	/* A delayed letter has an event of its own. */
	if (gate && frame.type == PETAL_FRAME_BATCH &&
	    gate->fate_at < gate->fate_end &&
	    gate->fates[gate->fate_at].due_ns > petal_sim_now_ns(way->to->sim))
		return;
	way->to->has_work |= frame.type != PETAL_FRAME_BATCH;
	sim_serve(way->to);
}

static uint8_t *space(void *link, size_t length)
{
	(void)link, (void)length;
	return parcel.bytes;
}

static void put(void *link, const struct petal_frame *frame)
{
	struct sim_way *way = link;
	struct petal_sim *sim = way->from->sim;

	parcel.head.frame = *frame;
	parcel.head.cuts = way->cuts;
	if (frame->length && frame->payload != parcel.bytes)
		memcpy(parcel.bytes, frame->payload, frame->length);
	petal_link_delay(way->link, way->is_far ? sim->least_ns : BESIDE_NS, 0);
	if (petal_link_send(way->link, frame_arrive, way, &parcel,
			    sizeof(parcel.head) + frame->length))
		sim_lack(sim);
	else
		sim->pending++;
}

static uint64_t now_ns(void)
{
	return petal_sim_now_ns(sim_current);
}

static const struct petal_gate_world world = { .now_ns = now_ns,
					       .space = space,
					       .put = put,
					       .greet = greet,
					       .wake = wake,
					       .part = part };

static bool is_cut(const struct sim_way *way)
{
	const struct petal_sim *sim = way->from->sim;

	for (size_t i = 0; i < sim->cut_count; i++) {
		if (petal_fault_cuts(&sim->cuts[i], way->from->node,
				     way->to->node))
			return true;
	}
	return false;
}

static struct sim_way *way_get(struct sim_process *from, struct sim_process *to)
{
	struct sim_way *way = from->ways;

	while (way && way->to != to)
		way = way->next;
	if (way)
		return way;
	way = malloc(sizeof(*way));
	if (!way)
		return NULL;
	*way = (struct sim_way){ .next = from->ways,
				 .from = from,
				 .to = to,
				 .is_far = strcmp(from->node, to->node) != 0,
				 .key = petal_fault_way(from->name, to->name) };
	if (petal_link_open(from->sim->kernel, true, &way->link)) {
		free(way);
		return NULL;
	}
	way->is_cut = is_cut(way);
	return from->ways = way;
}

/* The answer of the routers if no process has a name. */
static int absence(const struct sim_process *process, const char *name)
{
	const char *node = strchr(name, '@');

	if (!node)
		return -ENOENT;
	for (const struct sim_process *other = process->sim->first; other;
	     other = other->next) {
		if (strcmp(other->node, node + 1) == 0 &&
		    strcmp(other->node, process->node) != 0)
			return -ENOENT;
	}
	return -ENXIO;
}

int network_call(void *context, const char *name)
{
	struct sim_process *process = context, *to;
	bool is_far = strchr(name, '@') != NULL;
	struct sim_way *way, *back;
	struct sim_gate *gate;
	char full[2 * SIM_NAME_BYTES];

	snprintf(full, sizeof(full), "%s%s%s", name, is_far ? "" : "@",
		 is_far ? "" : process->node);
	to = sim_find(process->sim, full);
	if (!to || (is_far ? strcmp(to->node, process->node) == 0 : !to->sched))
		return absence(process, name);
	way = way_get(process, to);
	back = way_get(to, process);
	if (!way || !back)
		return sim_lack(process->sim);
	way->back = back;
	back->back = way;
	gate = gate_new(way, true, ++process->sim->keys);
	if (!gate)
		return -ENOMEM;
	gate->step.phase = PHASE_OPENING;
	return 0;
}

static void gate_serve(struct sim_gate *gate)
{
	struct petal_gate *step = &gate->step;
	struct petal_pipe_view view = { 0 };

	if (step->phase == PHASE_OPEN) {
		for (; petal_pipe_peek(&step->from, gate->seen_pos, &view) == 0;
		     gate->seen_pos = view.end)
			letter_see(gate, &view);
		while (petal_gate_pump(step, GATE_LINK_FREE))
			continue;
	}
	if (step->is_joined)
		return;
	if (petal_gate_due_ns(step) <= now_ns())
		petal_gate_give_up(step);
	else if (petal_gate_needs_link(step) && !gate->way->is_cut)
		petal_gate_ask(step, gate->way);
}

uint64_t network_pump(struct sim_process *process)
{
	uint64_t due_ns = PETAL_CLOCK_NEVER;

	for (struct sim_gate **at = &process->gates, *gate;
	     (gate = *at) != NULL;) {
		gate_serve(gate);
		if (gate->step.phase == PHASE_OVER) {
			*at = gate->next;
			gate_free(gate);
			continue;
		}
		if (petal_gate_due_ns(&gate->step) < due_ns)
			due_ns = petal_gate_due_ns(&gate->step);
		at = &gate->next;
	}
	return due_ns;
}

void network_lose(struct sim_process *process, bool with_router)
{
	for (struct sim_gate *gate = process->gates; gate; gate = gate->next) {
		gate->is_known = false;
		if (with_router)
			petal_gate_end(&gate->step, -EHOSTUNREACH);
		else
			petal_gate_lose_process(&gate->step);
	}
}

void network_cut(struct petal_sim *sim)
{
	struct sim_process *process;

	for (process = sim->first; process; process = process->next) {
		for (struct sim_way *way = process->ways; way;
		     way = way->next) {
			way->is_cut = is_cut(way);
			way->cuts += way->is_cut;
		}
		for (struct sim_gate *gate = process->gates; gate;
		     gate = gate->next) {
			if (gate->step.link && gate->way->is_cut)
				petal_gate_lose_link(&gate->step);
		}
	}
	for (process = sim->first; process; process = process->next) {
		if (process->gates)
			sim_serve(process);
	}
}

void network_free(struct sim_process *process)
{
	for (struct sim_gate *gate; (gate = process->gates) != NULL;
	     gate_free(gate))
		process->gates = gate->next;
	for (struct sim_way *way; (way = process->ways) != NULL; free(way)) {
		process->ways = way->next;
		free(way->types);
		free(way->picks);
	}
}
