/* SPDX-License-Identifier: Apache-2.0 */
/* Rules for messages: see fault.h. A line is the state of one mirror or gate. */
#include "fabric/router/fault.h"

#include <stdio.h>

#include "actors/troupe/causal_layout.h"
#include "fabric/router/gates.h"

#define SHELF_BYTES (1u << 20)
#define ASIDE_BYTES 1024u /* a message counts so much more */
#define RETRY_NS PETAL_MS(1)
/* A name may get another actor, so the router asks again after this time. */
#define FRESH_NS PETAL_S(1)
#define NAME_BYTES (2 * PETAL_FAULT_NAME_BYTES + ROUTER_NODE_BYTES)
/* As in actors/sched/porter.c and gate.c. */
#define TYPE_WHO 3u
#define YOURS (UINT64_C(1) << PETAL_ADDRESS_GATE_SHIFT)

struct message {
	struct petal_channel *seat; /* NULL: a letter */
	uint32_t flags, length;
	const uint8_t *bytes;
};

struct aside {
	struct aside *next;
	uint64_t due_ns;
	struct message message;
};

/* All below @end has arrived by that time. A mirror counts bytes, and a gate letters. */
struct arrival {
	uint64_t end, ns;
};

struct fault_line {
	struct fault_line *next, **owner;
	struct petal_router *router;
	struct petal_gate *gate; /* NULL: the line is of a mirror */
	char from[NAME_BYTES], to[NAME_BYTES];
	struct net_bytes arrivals;
	uint64_t arrived;
	/* The first message that is not delivered. */
	bool is_picked;
	bool is_skipping; /* its later pieces */
	struct petal_fault_effect effect;
	uint64_t arrival_ns, due_ns;
	struct aside *shelf; /* the earliest comes first */
	size_t shelf_bytes;
	/* The actor that each rule names. */
	struct {
		uint32_t id;
		uint64_t address, found_ns;
	} actors[ROUTER_RULES_MAX];
	uint32_t asked_id; /* the rule of the open question; 0: none */
	uint64_t read_pos; /* in the ring that gets the answer */
};

/* ---- lines ---- */

/* NULL: there is no memory. */
static struct fault_line *line_of(struct petal_router *router,
				  struct fault_line **owner, const char *there,
				  const char *node, const char *here)
{
	struct fault_line *line = *owner;

	if (line || !(line = calloc(1, sizeof(*line))))
		return line;
	line->router = router;
	line->owner = owner;
	snprintf(line->from, sizeof(line->from), "%s@%s", there, node);
	snprintf(line->to, sizeof(line->to), "%s@%s", here, router->node);
	line->next = router->faults->lines;
	return *owner = router->faults->lines = line;
}

static void arrival_note(struct fault_line *line, uint64_t taken,
			 uint64_t received)
{
	struct arrival first = { received, line->router->now_ns };
	struct net_bytes *arrivals = &line->arrivals;

	if (received > line->arrived)
		bytes_append(arrivals, &first, sizeof(first));
	line->arrived = received;
	for (; bytes_used(arrivals); bytes_drop(arrivals, sizeof(first))) {
		memcpy(&first, arrivals->at + arrivals->begin, sizeof(first));
		if (first.end > taken)
			break;
	}
	line->arrival_ns = first.ns;
}

/* ---- the shelf ---- */

/* Return: as petal_channel_send(). @is_extra: the seat must not count the message. */
static int put(const struct fault_line *line, const struct message *message,
	       bool is_extra)
{
	struct petal_channel *seat = message->seat;
	void *to;
	int err;

	if (!seat) {
		if (!petal_gate_publish(line->gate, message->flags,
					message->bytes, message->length))
			return -ETIMEDOUT;
		line->gate->world->wake(line->gate);
		return 0;
	}
	err = petal_channel_claim(seat, message->length, 0, &to);
	if (err)
		return err;
	memcpy(to, message->bytes, message->length);
	if (is_extra)
		petal_far_renumber(seat, petal_far_expected(seat) - 1);
	petal_channel_publish(seat);
	return 0;
}

static bool shelf_add(struct fault_line *line, const struct message *message,
		      uint64_t due_ns)
{
	struct aside *aside = malloc(sizeof(*aside) + message->length);
	struct aside **at = &line->shelf;

	if (!aside)
		return false;
	while (*at && (*at)->due_ns <= due_ns)
		at = &(*at)->next;
	*aside = (struct aside){ *at, due_ns, *message };
	aside->message.bytes =
		memcpy(aside + 1, message->bytes, message->length);
	*at = aside;
	line->shelf_bytes += ASIDE_BYTES + message->length;
	router_chores_at(line->router, due_ns);
	return true;
}

static void shelf_pop(struct fault_line *line)
{
	struct aside *aside = line->shelf;

	line->shelf = aside->next;
	line->shelf_bytes -= ASIDE_BYTES + aside->message.length;
	free(aside);
}

/* Return: whether all messages that are due by @until_ns have left. */
static bool shelf_run(struct fault_line *line, uint64_t until_ns)
{
	while (line->shelf && line->shelf->due_ns <= until_ns) {
		if (put(line, &line->shelf->message, true)) {
			router_chores_at(line->router,
					 line->router->now_ns + RETRY_NS);
			return false;
		}
		shelf_pop(line);
	}
	return true;
}

void faults_leave(struct fault_line *line)
{
	struct fault_line **at;

	if (!line)
		return;
	if (!shelf_run(line, PETAL_CLOCK_NEVER))
		router_say(line->router,
			   "reordered or repeated messages to '%s' are lost, "
			   "because it had no room when their way ended",
			   line->to);
	while (line->shelf)
		shelf_pop(line);
	for (at = &line->router->faults->lines; *at != line; at = &(*at)->next)
		continue;
	*at = line->next;
	*line->owner = NULL;
	bytes_free(&line->arrivals);
	free(line);
}

void fault_lines_serve(struct petal_router *router, bool is_release,
		       bool has_rules)
{
	for (struct fault_line *line = router->faults->lines, *next; line;
	     line = next) {
		next = line->next;
		for (struct aside *aside = line->shelf; aside && is_release;
		     aside = aside->next)
			aside->due_ns = 0;
		if (is_release)
			line->due_ns = line->effect.aside_ns = 0;
		if (shelf_run(line, router->now_ns) && line->shelf)
			router_chores_at(router, line->shelf->due_ns);
		if (!has_rules && !line->shelf && !line->is_picked &&
		    !line->is_skipping)
			faults_leave(line);
	}
}

/* ---- picking ---- */

/* Leaves the actor aside. */
static bool is_for(const struct fault_line *line, const struct fault_rule *rule)
{
	size_t length = line->gate ? actor_length(rule->fault.to) : 0;
	char to[NAME_BYTES + PETAL_FAULT_NAME_BYTES];

	if (!rule->is_on)
		return false;
	if (length)
		stpcpy(mempcpy(to, rule->fault.to, length + 1), line->to);
	return petal_fault_is_for(&rule->fault, line->from,
				  length ? to : line->to);
}

/* The user's bytes lie in a buffer of the router. @to: the address in a letter. */
static void pick(struct fault_line *line, const uint8_t *bytes, uint32_t length,
		 bool may_copy, uint64_t to)
{
	struct router_faults *faults = line->router->faults;

	line->effect = (struct petal_fault_effect){ 0 };
	for (uint32_t i = 0; i < ROUTER_RULES_MAX; i++) {
		struct fault_rule *rule = &faults->rules[i];
		enum petal_fault_kind kind = rule->fault.kind;
		bool copies = kind == PETAL_FAULT_REPEAT ||
			      kind == PETAL_FAULT_REORDER;

		if (!is_for(line, rule) || (copies && !may_copy) ||
		    (actor_length(rule->fault.to) &&
		     line->actors[i].address != to))
			continue;
		rule->hits += petal_fault_pick(&rule->fault, faults->seed,
					       rule->id, ++rule->seen,
					       &line->effect);
	}
	petal_fault_damage(&line->effect, (void *)bytes, length);
	line->due_ns = line->arrival_ns + line->effect.delay_ns;
	line->is_picked = true;
}

static bool is_due(const struct fault_line *line)
{
	if (line->due_ns > line->router->now_ns)
		router_chores_at(line->router, line->due_ns);
	return line->due_ns <= line->router->now_ns;
}

/* Delivers the picked message as its effect says. Return: as petal_channel_send(). */
static int offer(struct fault_line *line, const struct message *message)
{
	const struct petal_fault_effect *effect = &line->effect;
	uint64_t now_ns = line->router->now_ns;
	struct petal_channel *seat = message->seat;
	int err = 0;

	if (!shelf_run(line, now_ns) || !is_due(line) ||
	    line->shelf_bytes >= SHELF_BYTES)
		return -ETIMEDOUT;
	if (effect->is_dropped) {
		if (seat)
			petal_far_expect(seat, petal_far_expected(seat) + 1);
	} else if (!effect->aside_ns ||
		   !shelf_add(line, message, now_ns + effect->aside_ns)) {
		err = put(line, message, false);
	} else if (seat) {
		petal_far_renumber(seat, petal_far_expected(seat) + 1);
	}
	if (!err && effect->is_repeated && !effect->is_dropped)
		shelf_add(line, message, now_ns + effect->aside_ns);
	line->is_picked = err != 0;
	return err;
}

/* ---- channels ---- */

bool faults_take(struct router_mirror *mirror, const struct petal_frame *frame)
{
	const char *name = mirror->is_near ? mirror->name.name : mirror->file;
	struct fault_line *line = line_of(mirror->router, &mirror->line, name,
					  mirror->link->node, name);

	if (line)
		arrival_note(line, mirror->step.taken, mirror->step.received);
	if (!line || frame->type != PETAL_FRAME_PIECE)
		return mirror->kind->take(mirror, frame);
	if (frame->offset == 0) {
		if (!line->is_picked)
			pick(line, frame->payload, frame->length, false, 0);
		/* A message from the shelf would drop the claim for this one. */
		if (!is_due(line) || !shelf_run(line, PETAL_CLOCK_NEVER))
			return false;
		line->is_skipping = line->effect.is_dropped;
	}
	if (!line->is_skipping && !mirror->kind->take(mirror, frame))
		return false;
	line->is_picked = false;
	line->is_skipping &= frame->offset + frame->length < frame->total;
	return true;
}

int faults_send(struct router_mirror *mirror, struct petal_channel *seat,
		const uint8_t *bytes, uint32_t length)
{
	struct fault_line *line = mirror->line;

	if (!line)
		return petal_channel_send(seat, bytes, length, 0);
	if (!line->is_picked)
		pick(line, bytes, length, true, 0);
	return offer(line, &(struct message){ seat, 0, length, bytes });
}

/* ---- actors ---- */

/* A letter has only an address, so the router asks the process's porter for that of a name. */
static void who_ask(struct fault_line *line, const struct fault_rule *rule)
{
	size_t length = actor_length(rule->fault.to);
	struct {
		struct gate_head head;
		char name[PETAL_FAULT_NAME_BYTES];
	} letter = { .head = { .to = line->gate->porter | YOURS,
			       .from = GATE_NOBODY,
			       .request = rule->id,
			       .type = TYPE_WHO } };
	const struct message message = {
		.length = (uint32_t)(sizeof(letter.head) + length),
		.bytes = (const uint8_t *)&letter,
	};

	memcpy(letter.name, rule->fault.to, length);
	line->read_pos = petal_pipe_pos(&line->gate->from);
	line->asked_id = put(line, &message, false) ? 0 : rule->id;
}

/* Return: whether the answer has come. It stays in the ring, like any letter that leaves. */
static bool who_hear(struct fault_line *line, uint64_t *ret_address)
{
	struct petal_pipe *ring = &line->gate->from;
	struct petal_pipe_view view;
	struct {
		struct gate_head head;
		int32_t outcome, reserved;
		uint64_t address;
	} letter;

	/* The answer may have left already. */
	if (line->read_pos < petal_pipe_pos(ring))
		line->asked_id = 0;
	for (; line->asked_id &&
	       petal_pipe_peek(ring, line->read_pos, &view) == 0;
	     line->read_pos = view.end) {
		if (view.length < sizeof(letter))
			continue;
		memcpy(&letter, view.bytes, sizeof(letter));
		if (letter.head.to != (GATE_NOBODY | YOURS) ||
		    letter.head.request != line->asked_id)
			continue;
		*ret_address = letter.outcome ? 0 : letter.address | YOURS;
		line->asked_id = 0;
		return true;
	}
	return false;
}

static bool are_actors_known(struct fault_line *line)
{
	const struct petal_router *router = line->router;

	for (uint32_t i = 0; i < ROUTER_RULES_MAX; i++) {
		const struct fault_rule *rule = &router->faults->rules[i];

		if (!rule->is_on || !actor_length(rule->fault.to) ||
		    (line->actors[i].id == rule->id &&
		     router->now_ns - line->actors[i].found_ns < FRESH_NS) ||
		    !is_for(line, rule))
			continue;
		line->actors[i].id = 0;
		if (line->asked_id != rule->id)
			who_ask(line, rule);
		if (!who_hear(line, &line->actors[i].address))
			return false;
		line->actors[i].id = rule->id;
		line->actors[i].found_ns = router->now_ns;
	}
	return true;
}

bool faults_letter(struct petal_gate *gate, uint32_t flags,
		   const uint8_t *record, uint32_t length)
{
	const struct message message = { NULL, flags, length, record };
	struct router_gate *owner = gate_of(gate);
	struct fault_line *line = line_of(owner->router, &owner->line,
					  gate->there, owner->node, gate->here);
	uint32_t rest = length - (uint32_t)sizeof(struct gate_head);
	uint32_t trace =
		flags & PETAL_LETTER_TRACED ? sizeof(struct petal_trace) : 0;
	struct gate_head head;

	if (!line)
		return false;
	line->gate = gate;
	arrival_note(line, gate->taken, gate->received);
	memcpy(&head, record, sizeof(head));
	/* The schedulers' own letters get no fault. The news of an end overtakes no message. */
	if (head.type >= PETAL_RECORD_TYPE_OURS ||
	    head.from == gate->far_porter || rest < trace)
		return (head.type != PETAL_SCHED_STOPPED ||
			shelf_run(line, PETAL_CLOCK_NEVER)) &&
		       put(line, &message, false) == 0;
	if (!line->is_picked && !are_actors_known(line))
		return false;
	if (!line->is_picked) {
		const uint8_t *bytes = record + sizeof(head);
		uint32_t before =
			causal_unwrap(&head.type, bytes, rest - trace);

		pick(line, bytes + before, rest - trace - before, true,
		     GATE_UNTAGGED(head.to));
	}
	return offer(line, &message) == 0;
}
