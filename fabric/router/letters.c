/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The frames of a gate: see gates.h. A router checks the size, the order and the amount of letters.
 * The receiving scheduler checks their contents, as it does for a process of its own host.
 */
#include "fabric/router/gates.h"

#define OPEN_RESUMES 1u

/* A letter in a BATCH. Its bytes follow. */
struct wire_letter {
	uint32_t length; /* of all that follows */
	uint32_t flags;
	struct gate_head head; /* its deadline is the time that is left */
};

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__,
	      "letters are little-endian, and never swapped");
static_assert(sizeof(struct wire_letter) == 40 &&
		      sizeof(struct gate_open) == 72,
	      "layout");

static void put(struct router_gate *gate, struct petal_frame frame,
		const void *payload, size_t length)
{
	frame.mirror = ROUTER_GATE_MIRROR;
	frame.value = gate->key;
	frame.payload = payload;
	frame.length = (uint32_t)length;
	link_put(gate->link, &frame, true);
}

void gate_refuse(struct router_link *link, uint64_t key, int reason)
{
	link_put(link,
		 &(struct petal_frame){ .type = PETAL_FRAME_CLOSE,
					.mirror = ROUTER_GATE_MIRROR,
					.value = key,
					.number = (uint64_t)-reason },
		 true);
}

static void process_wake(const struct router_gate *gate)
{
	petal_doorbell_ring(petal_segment_body(&gate->bells), 1);
}

/* ---- letters that leave ---- */

static uint32_t wire_bytes(const struct petal_pipe_view *view)
{
	return (uint32_t)offsetof(struct wire_letter, head) + view->length;
}

/* Return: whether there is a letter. A damaged ring ends the gate. */
static bool letter_peek(struct router_gate *gate, uint64_t pos,
			struct petal_pipe_view *ret_view)
{
	int err = petal_pipe_peek(&gate->from, pos, ret_view);

	if (err > 0)
		return false;
	if (err == 0 && ret_view->length >= sizeof(struct gate_head) &&
	    ret_view->length - sizeof(struct gate_head) <=
		    PETAL_LETTER_LENGTH_MAX &&
	    ret_view->type <= UINT16_MAX)
		return true;
	router_say(gate->router,
		   "the process '%s' has damaged its gate to '%s@%s'",
		   gate->here, gate->there, gate->node);
	gate_end(gate, -EHOSTUNREACH);
	return false;
}

/* 0 means no deadline, so a request that is late already gets 1 ns. */
static uint64_t time_left(uint64_t deadline_ns)
{
	uint64_t now_ns;

	if (deadline_ns == 0 || deadline_ns == PETAL_CLOCK_NEVER)
		return deadline_ns;
	now_ns = petal_clock_now_ns();
	return deadline_ns > now_ns ? deadline_ns - now_ns : 1;
}

static void letter_write(uint8_t *to, const struct petal_pipe_view *view)
{
	struct wire_letter letter = { .length = wire_bytes(view) - 4,
				      .flags = view->type };

	memcpy(&letter.head, view->bytes, sizeof(letter.head));
	letter.head.deadline_ns = time_left(letter.head.deadline_ns);
	memcpy(to, &letter, sizeof(letter));
	memcpy(to + sizeof(letter),
	       (const uint8_t *)view->bytes + sizeof(letter.head),
	       view->length - sizeof(letter.head));
}

/* Sends one BATCH. Return: whether the ring has more letters. */
static bool letters_send(struct router_gate *gate)
{
	struct petal_frame frame = { .type = PETAL_FRAME_BATCH,
				     .number = gate->sent };
	struct petal_pipe_view view;
	uint32_t length = 0;
	uint8_t *to = NULL;
	bool has_more;

	while ((has_more = letter_peek(gate, gate->sent_pos, &view)) &&
	       length + wire_bytes(&view) <= ROUTER_SMALL_BYTES) {
		if (!to)
			to = link_space(gate->link, ROUTER_SMALL_BYTES);
		if (!to)
			return false;
		letter_write(to + length, &view);
		length += wire_bytes(&view);
		gate->sent_pos = view.end;
		frame.total++;
	}
	if (!gate->link || !to)
		return false;
	gate->sent += frame.total;
	gate->unconfirmed_bytes += length;
	put(gate, frame, to, length);
	return has_more;
}

/* Frees the letters below @number. Return: false: the peer cannot have that many. */
static bool letters_confirm(struct router_gate *gate, uint64_t number)
{
	struct petal_pipe_view view;

	if (number < gate->confirmed || number > gate->sent)
		return false;
	for (; gate->confirmed < number &&
	       letter_peek(gate, petal_pipe_pos(&gate->from), &view);
	     gate->confirmed++) {
		petal_pipe_release(&gate->from, view.end);
		gate->unconfirmed_bytes -= wire_bytes(&view);
	}
	return true;
}

/* ---- letters that arrive ---- */

/* Return: what is wrong, or NULL. */
static const char *batch_hear(struct router_gate *gate,
			      const struct petal_frame *frame)
{
	struct wire_letter letter;
	uint8_t *to;

	if (frame->number != gate->received)
		return "letters that do not follow the last ones";
	if (bytes_used(&gate->held) + frame->length > GATE_RING_BYTES)
		return "more letters than its credit allows";
	to = bytes_reserve(&gate->held, frame->length);
	if (!to) {
		link_fail(gate->link, -ENOLINK,
			  "there is no memory for its letters");
		return NULL;
	}
	memcpy(to, frame->payload, frame->length);
	for (uint32_t at = 0; at < frame->length; at += 4 + letter.length) {
		uint32_t bytes = 4 + petal_batch_length(to + at);

		if (bytes < sizeof(letter) ||
		    bytes - sizeof(letter) > PETAL_LETTER_LENGTH_MAX)
			return "a letter of an impossible length";
		memcpy(&letter, to + at, sizeof(letter));
		if (letter.flags > UINT16_MAX)
			return "a letter with impossible flags";
		if (letter.head.deadline_ns)
			letter.head.deadline_ns = petal_clock_after_ns(
				petal_clock_now_ns(), letter.head.deadline_ns);
		memcpy(to + at, &letter, sizeof(letter));
	}
	gate->held.end += frame->length;
	gate->received += frame->total;
	return NULL;
}

/* Puts the held letters into the ring. Those for an ended process are dropped. */
static void letters_deliver(struct router_gate *gate)
{
	const uint32_t before = (uint32_t)offsetof(struct wire_letter, head);
	uint64_t taken = gate->taken;

	for (; gate->taken < gate->received; gate->taken++) {
		const uint8_t *at = gate->held.at + gate->held.begin;
		uint32_t bytes = 4 + petal_batch_length(at), flags;
		void *to;

		if (gate->socket >= 0) {
			if (petal_pipe_claim(&gate->to, bytes - before, &to))
				break;
			memcpy(&flags, at + offsetof(struct wire_letter, flags),
			       sizeof(flags));
			memcpy(to, at + before, bytes - before);
			petal_pipe_publish(&gate->to, bytes - before, flags);
		}
		bytes_drop(&gate->held, bytes);
		gate->owed_bytes += bytes;
	}
	if (gate->taken != taken)
		process_wake(gate);
}

/* ---- flags for full inboxes ---- */

static void flags_tell(struct router_gate *gate)
{
	gate->has_flags = false;
	for (uint32_t row = 0; row < GATE_ROWS; row++) {
		uint64_t words[GATE_ROW];

		for (uint32_t i = 0; i < GATE_ROW; i++) {
			words[i] = petal_load(&gate->theirs->full[row][i],
					      PETAL_RELAXED);
			gate->has_flags |= words[i] != 0;
		}
		if (memcmp(words, gate->told[row], sizeof(words)) == 0)
			continue;
		memcpy(gate->told[row], words, sizeof(words));
		put(gate,
		    (struct petal_frame){ .type = PETAL_FRAME_NOTE,
					  .way = (uint16_t)row },
		    words, sizeof(words));
	}
}

static const char *flags_hear(struct router_gate *gate,
			      const struct petal_frame *frame)
{
	uint64_t words[GATE_ROW];

	if (frame->way >= GATE_ROWS || frame->length != sizeof(words))
		return "damaged flags of inboxes";
	memcpy(words, frame->payload, sizeof(words));
	for (uint32_t i = 0; i < GATE_ROW; i++)
		petal_store(&gate->ours->full[frame->way][i], words[i],
			    PETAL_RELAXED);
	return NULL;
}

bool gate_pump(struct router_gate *gate)
{
	bool has_more;

	letters_deliver(gate);
	if (gate->is_end_heard && gate->taken == gate->received)
		gate_end(gate, -EOWNERDEAD);
	if (!gate->link || !gate->is_joined || gate->link->fault)
		return false;
	if (gate->has_flags || gate->owed_bytes >= GATE_CREDIT_BYTES)
		flags_tell(gate);
	if (gate->owed_bytes >= GATE_CREDIT_BYTES) {
		put(gate,
		    (struct petal_frame){ .type = PETAL_FRAME_CREDIT,
					  .number = gate->taken },
		    NULL, 0);
		gate->owed_bytes = 0;
	}
	/* Each gate gets a share of a link that others keep full. */
	if (link_is_full(gate->link) &&
	    gate->unconfirmed_bytes >= GATE_CREDIT_BYTES)
		return false;
	has_more = letters_send(gate);
	/* The gate stays until the other router has answered with its own CLOSE. */
	if (!has_more && gate->link && gate->socket < 0 && !gate->is_end_told) {
		gate_refuse(gate->link, gate->key, -EOWNERDEAD);
		gate->is_end_told = true;
	}
	return has_more;
}

/* ---- joining and leaving a link ---- */

static void gate_pause(struct router_gate *gate)
{
	struct petal_router *router = gate->router;

	if (gate->is_joined)
		gate->due_ns = router->now_ns + router->gates->patience_ns;
	gate->link = NULL;
	gate->is_joined = gate->is_end_told = false;
	router_chores_at(router, 0);
	/* The last flags may not have arrived. */
	memset(gate->told, 0xff, sizeof(gate->told));
	gate->has_flags = true;
}

void gates_leave(struct router_link *link)
{
	struct router_gates *gates = link->router->gates;

	for (struct router_gate *gate = gates ? gates->first : NULL; gate;
	     gate = gate->next) {
		if (gate->link != link)
			continue;
		gate_pause(gate);
		if (gate->phase == PHASE_CALLING)
			gate_end(gate, -EHOSTUNREACH);
	}
}

/* Drops the held letters, because the other router sends them again. Return: the next number. */
static uint64_t receiving_restart(struct router_gate *gate)
{
	bytes_free(&gate->held);
	gate->received = gate->taken;
	gate->owed_bytes = 0;
	gate->is_end_heard = false;
	return gate->taken;
}

static const char *sending_restart(struct router_gate *gate, uint64_t number)
{
	if (!letters_confirm(gate, number))
		return "credit for letters that it cannot have";
	gate->sent = gate->confirmed;
	gate->sent_pos = petal_pipe_pos(&gate->from);
	gate->unconfirmed_bytes = 0;
	return NULL;
}

void gate_ask(struct router_gate *gate, struct router_link *link)
{
	struct gate_open open = { .porter = gate->porter };

	memcpy(open.from, gate->here, sizeof(open.from));
	memcpy(open.to, gate->there, sizeof(open.to));
	gate->link = link;
	put(gate,
	    (struct petal_frame){
		    .type = PETAL_FRAME_OPEN,
		    .way = gate->phase == PHASE_OPEN ? OPEN_RESUMES : 0,
		    .number = receiving_restart(gate) },
	    &open, sizeof(open));
}

void gate_accept(struct router_gate *gate)
{
	gate->is_joined = true;
	put(gate,
	    (struct petal_frame){ .type = PETAL_FRAME_ACCEPT,
				  .number = receiving_restart(gate) },
	    &gate->porter, sizeof(gate->porter));
}

static bool is_process(const char name[PETAL_SCHED_NAME_BYTES])
{
	size_t length = strnlen(name, PETAL_SCHED_NAME_BYTES);

	return length < PETAL_SCHED_NAME_BYTES &&
	       petal_far_is_name(name, length, length);
}

/*
 * Two processes have one gate. If they call each other at once, the node whose name comes first
 * keeps its gate. In all other cases, the caller's router has lost the older gate.
 */
static int twin_end(const struct router_gate *gate)
{
	struct router_gate *twin = gate_twin(gate);

	if (twin && twin->is_near && twin->link &&
	    strcmp(gate->router->node, gate->node) < 0)
		return -EAGAIN;
	if (twin)
		gate_end(twin, twin->is_end_heard ? -EOWNERDEAD : -EAGAIN);
	return 0;
}

static void far_open(struct router_link *link, uint64_t key,
		     const struct gate_open *open)
{
	struct petal_router *router = link->router;
	struct router_gate *gate;
	int err;

	if (!router->gates || !router_is_exported(router, open->to)) {
		router_say_refusal(
			router,
			"refused the process '%s' to the node '%s': "
			"expected the options --homes DIR and --export %s",
			open->to, link->node, open->to);
		gate_refuse(link, key, -EACCES);
		return;
	}
	gate = gate_new(router, PHASE_CALLING);
	if (!gate) {
		gate_refuse(link, key, -ENOSPC);
		return;
	}
	gate->key = key;
	gate->link = link;
	gate->far_porter = open->porter;
	strcpy(gate->here, open->to);
	strcpy(gate->there, open->from);
	strcpy(gate->node, link->node);
	err = twin_end(gate);
	if (!err)
		err = gate_greet(gate);
	if (err)
		gate_end(gate, err);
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
	if (!gate && frame->way == OPEN_RESUMES)
		gate_refuse(link, frame->value, -EHOSTUNREACH);
	else if (!gate)
		far_open(link, frame->value, &open);
	if (!gate)
		return NULL;
	/* This router may not have noticed yet that the last connection is dead. */
	gate_pause(gate);
	gate->link = link;
	why = sending_restart(gate, frame->number);
	if (!why && gate->phase == PHASE_OPEN)
		gate_accept(gate);
	return why;
}

static const char *accept_hear(struct router_gate *gate,
			       const struct petal_frame *frame)
{
	const char *why;
	int err;

	if (!gate->is_near || frame->length != sizeof(gate->far_porter))
		return "a damaged answer for a gate";
	why = sending_restart(gate, frame->number);
	gate->is_joined = !why;
	if (why || gate->phase != PHASE_OPENING)
		return why;
	memcpy(&gate->far_porter, frame->payload, sizeof(gate->far_porter));
	gate->phase = PHASE_OPEN;
	err = gate_greet(gate);
	if (err)
		gate_end(gate, -EOWNERDEAD);
	return NULL;
}

/* Programs get only the errors that sched.h names. */
static int reason_of(uint64_t number)
{
	static const int known[] = { EOWNERDEAD, EAGAIN,    ENOENT,     EACCES,
				     ENOSPC,     ETIMEDOUT, PETAL_EAUTH };

	for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
		if (number == (uint64_t)known[i])
			return -known[i];
	}
	return -EHOSTUNREACH;
}

static void close_hear(struct router_gate *gate, int reason)
{
	if (reason == -EOWNERDEAD && gate->is_joined) {
		gate->is_end_heard = true;
		return;
	}
	if (reason == -EACCES)
		router_say_refusal(
			gate->router,
			"the node '%s' does not export the process '%s': "
			"expected the options --homes DIR and --export %s for its router",
			gate->node, gate->there, gate->there);
	/* The last letters arrive if the ring has room. */
	if (gate->phase == PHASE_OPEN)
		letters_deliver(gate);
	gate->link = NULL;
	gate_end(gate, reason);
}

static const char *frame_hear(struct router_gate *gate,
			      const struct petal_frame *frame)
{
	const char *const untimely = "a frame that its gate does not expect";

	if (frame->type == PETAL_FRAME_CLOSE) {
		close_hear(gate, reason_of(frame->number));
		return NULL;
	}
	if (!gate->is_joined)
		return frame->type == PETAL_FRAME_ACCEPT
			       ? accept_hear(gate, frame)
			       : untimely;
	switch (frame->type) {
	case PETAL_FRAME_BATCH:
		return batch_hear(gate, frame);
	case PETAL_FRAME_NOTE:
		return flags_hear(gate, frame);
	case PETAL_FRAME_CREDIT:
		return letters_confirm(gate, frame->number)
			       ? NULL
			       : "credit for letters that it cannot have";
	default:
		return untimely;
	}
}

void gates_hear(struct router_link *link, const struct petal_frame *frame)
{
	struct router_gate *gate =
		link->router->gates ? link->router->gates->first : NULL;
	const char *why = NULL;

	while (gate &&
	       (gate->key != frame->value || gate->phase == PHASE_OVER ||
		gate->is_near != (link->peer != NULL) ||
		strcmp(gate->node, link->node) != 0))
		gate = gate->next;
	if (frame->type == PETAL_FRAME_OPEN)
		why = open_hear(link, gate, frame);
	else if (gate && gate->link == link)
		why = frame_hear(gate, frame);
	/* Otherwise the peer has sent the frame before it heard of the gate's end. */
	if (why)
		link_refuse(link, why);
}
