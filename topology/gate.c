/* SPDX-License-Identifier: Apache-2.0 */
#include "topology/gate.h"

#include <stdlib.h>
#include <sys/param.h>

#include "shm/invariant.h"

#define OPEN_RESUMES 1u
/* Scheduling adds this much to a round trip, even without a queue. */
#define JITTER_NS PETAL_US(500)
#define LATE_TRIPS 4u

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

static void put(struct petal_gate *gate, struct petal_frame frame,
		const void *payload, size_t length)
{
	frame.mirror = GATE_MIRROR;
	frame.value = gate->key;
	frame.payload = payload;
	frame.length = (uint32_t)length;
	gate->world->put(gate->link, &frame);
}

void petal_gate_refuse(const struct petal_gate_world *world, void *link,
		       uint64_t key, int reason)
{
	world->put(link, &(struct petal_frame){ .type = PETAL_FRAME_CLOSE,
						.mirror = GATE_MIRROR,
						.value = key,
						.number = (uint64_t)-reason });
}

void petal_gate_init(struct petal_gate *gate,
		     const struct petal_gate_world *world, bool is_near,
		     uint64_t patience_ns)
{
	gate->world = world;
	gate->phase = is_near ? PHASE_CALLED : PHASE_CALLING;
	gate->is_near = is_near;
	gate->patience_ns = patience_ns;
	gate->due_ns = world->now_ns() + GATE_OPENING_NS;
}

int petal_gate_attach(struct petal_gate *gate,
		      const struct petal_segment *rings)
{
	struct gate_shared *shared = petal_segment_body(rings);
	int err =
		gate_rings_attach(rings, gate->is_near, &gate->to, &gate->from);

	if (err)
		return err;
	gate->ours = &shared->sides[gate->is_near];
	gate->theirs = &shared->sides[!gate->is_near];
	gate->sent_pos = petal_pipe_pos(&gate->from);
	return gate->from.data_bytes == GATE_RING_BYTES ? 0 : -PETAL_EGEOMETRY;
}

void petal_gate_end(struct petal_gate *gate, int reason)
{
	bool is_cut_off = gate->phase == PHASE_OPEN && reason != -EOWNERDEAD;

	if (gate->phase == PHASE_OVER)
		return;
	gate->world->part(gate, is_cut_off ? -EHOSTUNREACH : reason);
	if (gate->link)
		petal_gate_refuse(gate->world, gate->link, gate->key, reason);
	gate->link = NULL;
	gate->is_joined = gate->has_process = false;
	gate->phase = PHASE_OVER;
}

void petal_gate_lose_process(struct petal_gate *gate)
{
	if (gate->phase != PHASE_OPEN)
		petal_gate_end(gate, gate->is_near ? -EOWNERDEAD : -EAGAIN);
	gate->has_process = false;
}

/* ---- letters that leave ---- */

static uint32_t wire_bytes(const struct petal_pipe_view *view)
{
	return (uint32_t)offsetof(struct wire_letter, head) + view->length;
}

/* Return: whether there is a letter. A damaged ring ends the gate. */
static bool letter_peek(struct petal_gate *gate, uint64_t pos,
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
	gate->is_damaged = true;
	petal_gate_end(gate, -EHOSTUNREACH);
	return false;
}

static bool is_piece(const struct petal_pipe_view *view)
{
	struct gate_head head;

	memcpy(&head, view->bytes, sizeof(head));
	return head.type == GATE_TYPE_PIECE;
}

/* Moves the first letter of the ring to the spill list. Return: false: it has to stay. */
static bool letter_spill(struct petal_gate *gate)
{
	struct gate_spill *spill = &gate->spill;
	struct gate_spilled *letter;
	struct petal_pipe_view view;
	uint32_t plain;

	if (!letter_peek(gate, petal_pipe_pos(&gate->from), &view))
		return false;
	plain = is_piece(&view) ? 0 : wire_bytes(&view);
	if (spill->plain_bytes + plain > GATE_BATCH_BYTES)
		return false;
	if (spill->bytes + wire_bytes(&view) > spill->limit_bytes) {
		spill->is_limited = true;
		return false;
	}
	letter = malloc(sizeof(*letter) + view.length);
	if (!letter)
		return false;
	*letter = (struct gate_spilled){ .view = view, .is_piece = plain == 0 };
	letter->view.bytes = memcpy(letter->bytes, view.bytes, view.length);
	*(spill->first ? &spill->last->next : &spill->first) = letter;
	spill->last = letter;
	spill->bytes += wire_bytes(&view);
	spill->plain_bytes += plain;
	petal_pipe_release(&gate->from, view.end);
	gate->released++;
	return true;
}

/* Makes room in the ring, up to the last piece that was sent. */
static void pieces_spill(struct petal_gate *gate)
{
	if (gate->released >= gate->pieces_end)
		return;
	while (gate->released < gate->pieces_end && letter_spill(gate))
		continue;
	petal_pipe_store_head(&gate->from);
}

static void spilled_confirm(struct petal_gate *gate)
{
	struct gate_spill *spill = &gate->spill;
	struct gate_spilled *letter = spill->first;
	uint32_t bytes = wire_bytes(&letter->view);

	spill->first = letter->next;
	spill->bytes -= bytes;
	spill->plain_bytes -= letter->is_piece ? 0 : bytes;
	gate->unconfirmed_bytes -= bytes;
	free(letter);
}

/*
 * A timed batch is confirmed. Scales the window by the target over the measured round trip. A busy
 * CPU delays some credits, but a queue delays all, so only several late ones in a row shrink it.
 */
static void window_adapt(struct petal_gate *gate)
{
	struct gate_spill *spill = &gate->spill;
	uint64_t trip_ns = MAX(gate->world->now_ns() - spill->timed_ns, 1);
	uint64_t window = GATE_RING_BYTES + spill->limit_bytes, target_ns;

	if (!spill->shortest_ns || trip_ns < spill->shortest_ns)
		spill->shortest_ns = trip_ns;
	target_ns = spill->shortest_ns * 4 / 3 + JITTER_NS;
	spill->late_trips = trip_ns > target_ns ? spill->late_trips + 1 : 0;
	if (spill->late_trips >= LATE_TRIPS)
		window = MAX(window * target_ns / trip_ns, window * 3 / 4);
	else if (spill->late_trips == 0 && spill->is_limited)
		window = MIN(window * target_ns / trip_ns, 2 * window);
	spill->limit_bytes = (uint32_t)MIN(
		window - MIN(window, GATE_RING_BYTES), spill->offered_bytes);
	spill->is_limited = false;
	spill->timed = 0;
}

/* Return: whether there is a letter to send. */
static bool unsent_peek(struct petal_gate *gate,
			struct petal_pipe_view *ret_view)
{
	if (!gate->spill.unsent)
		return letter_peek(gate, gate->sent_pos, ret_view);
	*ret_view = gate->spill.unsent->view;
	return true;
}

/* 0 means no deadline, so a request that is late already gets 1 ns. */
static uint64_t time_left(const struct petal_gate *gate, uint64_t deadline_ns)
{
	uint64_t now_ns;

	if (deadline_ns == 0 || deadline_ns == PETAL_CLOCK_NEVER)
		return deadline_ns;
	now_ns = gate->world->now_ns();
	return deadline_ns > now_ns ? deadline_ns - now_ns : 1;
}

static void letter_write(const struct petal_gate *gate, uint8_t *to,
			 const struct petal_pipe_view *view)
{
	struct wire_letter letter = { .length = wire_bytes(view) - 4,
				      .flags = view->type };

	memcpy(&letter.head, view->bytes, sizeof(letter.head));
	letter.head.deadline_ns = time_left(gate, letter.head.deadline_ns);
	memcpy(to, &letter, sizeof(letter));
	memcpy(to + sizeof(letter),
	       (const uint8_t *)view->bytes + sizeof(letter.head),
	       view->length - sizeof(letter.head));
}

/* Sends one BATCH. Return: whether the ring has more letters. */
static bool letters_send(struct petal_gate *gate)
{
	struct petal_frame frame = { .type = PETAL_FRAME_BATCH,
				     .number = gate->sent };
	struct petal_pipe_view view;
	uint32_t length = 0;
	uint8_t *to = NULL;
	bool has_more;

	while ((has_more = unsent_peek(gate, &view)) &&
	       length + wire_bytes(&view) <= GATE_BATCH_BYTES) {
		if (!to)
			to = gate->world->space(gate->link, GATE_BATCH_BYTES);
		if (!to)
			return false;
		letter_write(gate, to + length, &view);
		length += wire_bytes(&view);
		if (gate->spill.unsent)
			gate->spill.unsent = gate->spill.unsent->next;
		else
			gate->sent_pos = view.end;
		frame.total++;
		if (is_piece(&view))
			gate->pieces_end = gate->sent + frame.total;
	}
	if (!gate->link || !to)
		return false;
	gate->sent += frame.total;
	gate->unconfirmed_bytes += length;
	/* A shorter batch may get its credit late. */
	if (!gate->spill.timed && length >= GATE_CREDIT_BYTES &&
	    gate->pieces_end > frame.number) {
		gate->spill.timed = gate->sent;
		gate->spill.timed_ns = gate->world->now_ns();
	}
	put(gate, frame, to, length);
	return has_more;
}

/* Frees the letters below @number. Return: false: the peer cannot have that many. */
static bool letters_confirm(struct petal_gate *gate, uint64_t number)
{
	struct petal_pipe_view view;

	if (number < gate->confirmed || number > gate->sent)
		return false;
	for (; gate->confirmed < number && gate->spill.first; gate->confirmed++)
		spilled_confirm(gate);
	for (; gate->confirmed < number &&
	       letter_peek(gate, petal_pipe_pos(&gate->from), &view);
	     gate->confirmed++) {
		petal_pipe_release(&gate->from, view.end);
		gate->unconfirmed_bytes -= wire_bytes(&view);
		gate->released++;
	}
	PETAL_INVARIANT("gate.keeps_unconfirmed_letters",
			gate->spill.first ? gate->released > gate->confirmed
					  : gate->released == gate->confirmed);
	return true;
}

static const char *credit_hear(struct petal_gate *gate,
			       const struct petal_frame *frame)
{
	if (!letters_confirm(gate, frame->number))
		return "credit for letters that it cannot have";
	gate->spill.offered_bytes = MIN(frame->total, GATE_SPILL_BYTES);
	if (gate->spill.timed && gate->confirmed >= gate->spill.timed)
		window_adapt(gate);
	return NULL;
}

/* ---- letters that arrive ---- */

/* Space behind the held letters, or NULL. A move frees at least as many bytes as it copies. */
static uint8_t *held_reserve(struct petal_gate *gate, uint32_t length)
{
	uint32_t needed = gate->held_bytes + length;

	if (2 * needed > gate->held_room) {
		uint8_t *held = realloc(gate->held, (size_t)3 * needed);

		if (!held)
			return NULL;
		gate->held = held;
		gate->held_room = 3 * needed;
	}
	if (gate->held_at + needed > gate->held_room) {
		memmove(gate->held, gate->held + gate->held_at,
			gate->held_bytes);
		gate->held_at = 0;
	}
	return gate->held + gate->held_at + gate->held_bytes;
}

/* Return: what is wrong, or NULL. */
static const char *batch_hear(struct petal_gate *gate,
			      const struct petal_frame *frame)
{
	struct wire_letter letter;
	uint8_t *to;

	if (frame->number != gate->received)
		return "letters that do not follow the last ones";
	if (gate->held_bytes + frame->length >
	    GATE_RING_BYTES + GATE_SPILL_BYTES)
		return "more letters than its credit allows";
	to = held_reserve(gate, frame->length);
	if (!to)
		return "letters for which there is no memory";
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
				gate->world->now_ns(), letter.head.deadline_ns);
		memcpy(to + at, &letter, sizeof(letter));
	}
	gate->held_bytes += frame->length;
	gate->received += frame->total;
	return NULL;
}

bool petal_gate_publish(struct petal_gate *gate, uint32_t flags,
			const uint8_t *letter, uint32_t length)
{
	void *to;

	if (petal_pipe_claim(&gate->to, length, &to))
		return false;
	memcpy(to, letter, length);
	petal_pipe_publish(&gate->to, length, flags);
	return true;
}

/* Puts the held letters into the ring. Those for an ended process are dropped. */
static void letters_deliver(struct petal_gate *gate)
{
	const uint32_t before = (uint32_t)offsetof(struct wire_letter, head);
	uint64_t taken = gate->taken;

	for (; gate->taken < gate->received; gate->taken++) {
		const uint8_t *at = gate->held + gate->held_at;
		uint32_t bytes = 4 + petal_batch_length(at), flags;

		memcpy(&flags, at + offsetof(struct wire_letter, flags),
		       sizeof(flags));
		if (gate->has_process &&
		    !(gate->deliver
			      ? gate->deliver(gate, flags, at + before,
					      bytes - before)
			      : petal_gate_publish(gate, flags, at + before,
						   bytes - before)))
			break;
		gate->held_bytes -= bytes;
		gate->held_at = gate->held_bytes ? gate->held_at + bytes : 0;
		gate->owed_bytes += bytes;
	}
	if (gate->taken != taken)
		gate->world->wake(gate);
}

/* ---- flags for full inboxes ---- */

static void flags_tell(struct petal_gate *gate)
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

static const char *flags_hear(struct petal_gate *gate,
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

bool petal_gate_pump(struct petal_gate *gate, enum gate_room room)
{
	bool has_more;

	letters_deliver(gate);
	if (gate->is_end_heard && gate->taken == gate->received)
		petal_gate_end(gate, -EOWNERDEAD);
	if (!gate->link || !gate->is_joined || room == GATE_LINK_BROKEN)
		return false;
	if (gate->has_flags || gate->owed_bytes >= GATE_CREDIT_BYTES)
		flags_tell(gate);
	if (gate->owed_bytes >= GATE_CREDIT_BYTES) {
		put(gate,
		    (struct petal_frame){ .type = PETAL_FRAME_CREDIT,
					  .number = gate->taken,
					  .total = GATE_SPILL_BYTES },
		    NULL, 0);
		gate->owed_bytes = 0;
	}
	pieces_spill(gate);
	/* Each gate gets a share of a link that others keep full. */
	if (room == GATE_LINK_FULL &&
	    gate->unconfirmed_bytes >= GATE_CREDIT_BYTES)
		return false;
	has_more = letters_send(gate);
	pieces_spill(gate);
	/* The gate stays until the other router has answered with its own CLOSE. */
	if (!has_more && gate->link && !gate->has_process &&
	    !gate->is_end_told) {
		petal_gate_refuse(gate->world, gate->link, gate->key,
				  -EOWNERDEAD);
		gate->is_end_told = true;
	}
	return has_more;
}

/* ---- joining and leaving a link ---- */

static void gate_pause(struct petal_gate *gate)
{
	if (gate->is_joined)
		gate->due_ns = gate->world->now_ns() + gate->patience_ns;
	gate->link = NULL;
	gate->is_joined = gate->is_end_told = false;
	/* The last flags may not have arrived. */
	memset(gate->told, 0xff, sizeof(gate->told));
	gate->has_flags = true;
}

void petal_gate_lose_link(struct petal_gate *gate)
{
	gate_pause(gate);
	if (gate->phase == PHASE_CALLING)
		petal_gate_end(gate, -EHOSTUNREACH);
}

uint64_t petal_gate_due_ns(const struct petal_gate *gate)
{
	return gate->phase == PHASE_OVER || gate->is_joined ||
			       gate->is_end_heard
		       ? PETAL_CLOCK_NEVER
		       : gate->due_ns;
}

int petal_gate_give_up(struct petal_gate *gate)
{
	int reason = gate->link && gate->phase != PHASE_OPEN ? -ETIMEDOUT
							     : -EHOSTUNREACH;

	petal_gate_end(gate, reason);
	return reason;
}

bool petal_gate_needs_link(const struct petal_gate *gate)
{
	return gate->is_near && gate->phase != PHASE_CALLED && !gate->link &&
	       petal_gate_due_ns(gate) != PETAL_CLOCK_NEVER;
}

/* Drops the held letters, because the other router sends them again. Return: the next number. */
static uint64_t receiving_restart(struct petal_gate *gate)
{
	gate->held_at = gate->held_bytes = 0;
	gate->received = gate->taken;
	gate->owed_bytes = 0;
	gate->is_end_heard = false;
	return gate->taken;
}

static const char *sending_restart(struct petal_gate *gate, uint64_t number)
{
	if (!letters_confirm(gate, number))
		return "credit for letters that it cannot have";
	gate->sent = gate->pieces_end = gate->confirmed;
	gate->spill.unsent = gate->spill.first;
	/* The new connection may take another route. */
	gate->spill.timed = gate->spill.shortest_ns = 0;
	gate->sent_pos = petal_pipe_pos(&gate->from);
	gate->unconfirmed_bytes = 0;
	return NULL;
}

void petal_gate_ask(struct petal_gate *gate, void *link)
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

void petal_gate_accept(struct petal_gate *gate)
{
	gate->phase = PHASE_OPEN;
	gate->is_joined = true;
	put(gate,
	    (struct petal_frame){ .type = PETAL_FRAME_ACCEPT,
				  .number = receiving_restart(gate) },
	    &gate->porter, sizeof(gate->porter));
}

bool petal_gate_is_new(const struct petal_gate_world *world, void *link,
		       const struct petal_frame *frame)
{
	if (frame->way == OPEN_RESUMES)
		petal_gate_refuse(world, link, frame->value, -EHOSTUNREACH);
	return frame->way != OPEN_RESUMES;
}

/*
 * Two processes have one gate. If they call each other at once, the node whose name comes first
 * keeps its gate. In all other cases, the caller's router has lost the older gate.
 */
void petal_gate_call(struct petal_gate *gate, struct petal_gate *twin,
		     bool is_first)
{
	int err = -EAGAIN;

	if (!twin || !twin->is_near || !twin->link || !is_first) {
		if (twin)
			petal_gate_end(twin, twin->is_end_heard ? -EOWNERDEAD
								: -EAGAIN);
		err = gate->world->greet(gate);
	}
	if (err)
		petal_gate_end(gate, err);
}

static const char *open_hear(struct petal_gate *gate, void *link,
			     const struct petal_frame *frame)
{
	const char *why;

	/* This router may not have noticed yet that the last connection is dead. */
	gate_pause(gate);
	gate->link = link;
	why = sending_restart(gate, frame->number);
	if (!why && gate->phase == PHASE_OPEN)
		petal_gate_accept(gate);
	return why;
}

static const char *accept_hear(struct petal_gate *gate,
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
	err = gate->world->greet(gate);
	if (err)
		petal_gate_end(gate, -EOWNERDEAD);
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

static void close_hear(struct petal_gate *gate, int reason)
{
	if (reason == -EOWNERDEAD && gate->is_joined) {
		gate->is_end_heard = true;
		return;
	}
	/* The last letters arrive if the ring has room. */
	if (gate->phase == PHASE_OPEN)
		letters_deliver(gate);
	gate->link = NULL;
	petal_gate_end(gate, reason);
}

static const char *frame_hear(struct petal_gate *gate,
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
		return credit_hear(gate, frame);
	default:
		return untimely;
	}
}

const char *petal_gate_hear(struct petal_gate *gate, void *link,
			    const struct petal_frame *frame)
{
	if (frame->type == PETAL_FRAME_OPEN)
		return open_hear(gate, link, frame);
	/* The peer may have sent the frame before it heard of the gate's end. */
	return gate->link == link ? frame_hear(gate, frame) : NULL;
}
