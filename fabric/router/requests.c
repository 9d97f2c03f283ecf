/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mirrors of calls. The near router sends the open requests in the order of their tickets, and all
 * of them again on a new mirror. The far router asks only those above its last ticket. It keeps
 * each answer in its slot until the near router says DONE.
 */
#include "fabric/router/private.h"

#include "fabric/router/fault.h"

#define SLOTS PETAL_CHANNEL_REQUESTS_MAX
/* A longer answer occupies its server's arena, so its DONE does not wait for the next request. */
#define LAZY_BYTES 4096u
#define BUFFER_RETRY_NS PETAL_MS(10)

/* The field "way" of a NOTE. Its field "number" is a ticket. */
enum note {
	NOTE_DONE, /* the caller has the answer, or has given up */
	NOTE_HAS,  /* the far router has a request from an earlier mirror */
	NOTE_NO_ANSWER,
	NOTE_TOO_OLD,
};

struct request {
	uint64_t ticket; /* 0: the slot is unused */
	uint32_t id;
	uint32_t length;
	const void *bytes;
};

struct requests {
	struct petal_channel *channel;
	uint32_t changes;
	struct petal_frame
		piece; /* of the message that is under way; its number is 0 without one */
	uint8_t *claim; /* of the message whose pieces arrive; NULL: nobody wants it */
	/* Near: the open requests. Far: the last request, and the last DONE, of each near slot. */
	struct request slots[SLOTS];
	uint64_t dones[SLOTS];
	/* Near: the tickets that are not sent, in their order. */
	uint64_t unsent[SLOTS];
	uint32_t unsent_count;
	/* Far: the answer that is under way. */
	const void *answer;
	bool is_told; /* of the requests from an earlier mirror */
};

static void note_put(struct router_mirror *mirror, enum note note,
		     uint64_t ticket, bool is_urgent)
{
	const struct petal_frame frame = { .type = PETAL_FRAME_NOTE,
					   .mirror = mirror->step.id,
					   .way = (uint16_t)note,
					   .number = ticket };

	link_put(mirror->link, &frame, is_urgent);
}

/* ---- the near router ---- */

static struct request *near_find(struct requests *near, uint64_t ticket)
{
	struct request *request = &near->slots[ticket % SLOTS];

	return ticket && request->ticket == ticket ? request : NULL;
}

static void unsent_remove(struct requests *near, uint64_t ticket)
{
	uint32_t i = 0;

	while (i < near->unsent_count && near->unsent[i] != ticket)
		i++;
	if (i < near->unsent_count)
		memmove(&near->unsent[i], &near->unsent[i + 1],
			(--near->unsent_count - i) * sizeof(ticket));
	if (near->piece.number == ticket)
		near->piece.number = 0;
}

static void near_forget(struct requests *near, struct request *request)
{
	unsent_remove(near, request->ticket);
	request->ticket = 0;
}

/* The requests of a dead router come in the order of their slots. */
static void near_gather(struct router_mirror *mirror, struct requests *near)
{
	struct petal_channel_message message;
	uint64_t ticket;
	int err = 0;

	for (uint32_t n = 0;
	     n < 2 * SLOTS &&
	     (err = petal_far_request(near->channel, &message, &ticket)) == 0;
	     n++) {
		uint32_t i = near->unsent_count;

		if (near->slots[ticket % SLOTS].ticket ||
		    ticket > PETAL_MIRROR_NUMBER_MAX) {
			petal_channel_release(near->channel, message.id);
			continue;
		}
		near->slots[ticket % SLOTS] =
			(struct request){ ticket, message.id, message.length,
					  message.bytes };
		for (; i > 0 && near->unsent[i - 1] > ticket; i--)
			near->unsent[i] = near->unsent[i - 1];
		near->unsent[i] = ticket;
		near->unsent_count++;
	}
	if (err && err != -ETIMEDOUT)
		mirror_fail_by(mirror, near->channel, err);
}

static void near_expire(struct router_mirror *mirror, struct requests *near,
			struct request *request)
{
	petal_far_expire(near->channel, request->id);
	note_put(mirror, NOTE_DONE, request->ticket, true);
	near_forget(near, request);
}

static void near_expire_all(struct router_mirror *mirror, struct requests *near)
{
	for (struct request *request = near->slots;
	     request < near->slots + SLOTS; request++) {
		if (request->ticket &&
		    petal_far_time_left_ns(near->channel, request->id) == 0)
			near_expire(mirror, near, request);
	}
}

static bool near_pump(struct router_mirror *mirror, struct requests *near)
{
	uint32_t changes = petal_far_changes(near->channel);
	struct petal_frame *piece = &near->piece;

	if (changes != near->changes)
		near_expire_all(mirror, near);
	near->changes = changes;
	near_gather(mirror, near);
	while (near->unsent_count && mirror_may_send(mirror)) {
		struct request *request = &near->slots[near->unsent[0] % SLOTS];

		if (piece->number != request->ticket)
			*piece =
				(struct petal_frame){ .number = request->ticket,
						      .total =
							      request->length };
		piece->value =
			petal_far_time_left_ns(near->channel, request->id);
		if (piece->value == 0) {
			near_expire(mirror, near, request);
			continue;
		}
		if (!mirror_admits(mirror, request->length))
			break;
		mirror_send_piece(mirror, piece, request->bytes);
		if (piece->offset == piece->total)
			unsent_remove(near, request->ticket);
		if (request->length > ROUTER_SMALL_BYTES)
			return true;
	}
	return false;
}

static bool near_take(struct router_mirror *mirror, struct requests *near,
		      const struct petal_frame *frame)
{
	struct request *request = near_find(near, frame->number);
	bool is_whole = frame->length == frame->total;
	void *claim = NULL;
	int err = 0;

	if (frame->offset == 0) {
		err = request && !is_whole
			      ? petal_channel_loan(near->channel, frame->total,
						   0, &claim)
			      : 0;
		near->claim = claim;
	}
	if (near->claim)
		memcpy(near->claim + frame->offset, frame->payload,
		       frame->length);
	if (!err && frame->offset + frame->length < frame->total)
		return true;
	if (!err && request && !is_whole && !near->claim)
		return true;
	if (!err && request)
		err = petal_channel_reply(
			near->channel, request->id,
			is_whole ? frame->payload : near->claim, frame->total);
	/* No bell rings when the caller finishes an answer. */
	if (err == -ENOBUFS)
		router_chores_at(mirror->router,
				 mirror->router->now_ns + BUFFER_RETRY_NS);
	else if (err)
		mirror_fail_by(mirror, near->channel, err);
	if (err)
		return false;
	if (request)
		near_forget(near, request);
	note_put(mirror, NOTE_DONE, frame->number, frame->total > LAZY_BYTES);
	return true;
}

static void near_note(struct router_mirror *mirror, struct requests *near,
		      const struct petal_frame *frame)
{
	struct request *request = near_find(near, frame->number);

	if (!request && frame->way == NOTE_HAS)
		note_put(mirror, NOTE_DONE, frame->number, true);
	if (!request ||
	    (frame->way != NOTE_NO_ANSWER && frame->way != NOTE_TOO_OLD))
		return;
	if (frame->way == NOTE_TOO_OLD)
		petal_far_expire(near->channel, request->id);
	else
		petal_channel_release(near->channel, request->id);
	near_forget(near, request);
}

/* ---- the far router ---- */

static bool far_find(const struct requests *far, uint64_t ticket,
		     uint32_t *ret_id)
{
	uint32_t likely = far->slots[ticket % SLOTS].id;

	for (uint32_t i = 0; i < SLOTS && ticket; i++) {
		if (petal_far_ticket(far->channel, likely + i, ret_id) ==
		    ticket)
			return true;
	}
	return false;
}

/* Return: whether an answer is under way now. */
static bool answer_begin(struct router_mirror *mirror, struct requests *far)
{
	for (;;) {
		struct petal_channel_message answer = { 0 };
		int err = petal_channel_next(far->channel, &answer, 0);
		uint64_t ticket;
		uint32_t id;

		if (err && err != -ENODATA && err != -ETIME) {
			if (err != -ETIMEDOUT)
				mirror_fail_by(mirror, far->channel, err);
			return false;
		}
		ticket = petal_far_ticket(far->channel, answer.id, &id);
		if (!err) {
			petal_channel_keep(far->channel, &answer);
			far->answer = answer.bytes;
			far->piece =
				(struct petal_frame){ .number = ticket,
						      .total = answer.length };
			return true;
		}
		petal_far_forget(far->channel, answer.id);
		note_put(mirror, err == -ETIME ? NOTE_TOO_OLD : NOTE_NO_ANSWER,
			 ticket, true);
	}
}

static bool far_pump(struct router_mirror *mirror, struct requests *far)
{
	struct petal_frame *piece = &far->piece;

	for (uint32_t i = 0, id; i < SLOTS && !far->is_told; i++) {
		uint64_t ticket = petal_far_ticket(far->channel, i, &id);

		if (ticket)
			note_put(mirror, NOTE_HAS, ticket, true);
	}
	far->is_told = true;
	while (mirror_may_send(mirror) &&
	       (piece->number || answer_begin(mirror, far)) &&
	       mirror_admits(mirror, piece->total)) {
		mirror_send_piece(mirror, piece, far->answer);
		if (piece->offset == piece->total)
			piece->number = 0;
		if (piece->total > ROUTER_SMALL_BYTES)
			return true;
	}
	return false;
}

static bool far_take(struct router_mirror *mirror, struct requests *far,
		     const struct petal_frame *frame)
{
	uint64_t ticket = frame->number;
	bool is_cancelled = far->dones[ticket % SLOTS] == ticket;
	void *claim = NULL;
	uint32_t id;
	int err = 0;

	if (frame->offset == 0) {
		if (ticket >= petal_far_asked(far->channel) && !is_cancelled)
			err = petal_channel_claim(far->channel, frame->total, 0,
						  &claim);
		/* The last mirror has lost the news that the request got no answer. */
		else if (!is_cancelled && !far_find(far, ticket, &id))
			note_put(mirror, NOTE_NO_ANSWER, ticket, true);
		far->claim = claim;
	}
	if (far->claim)
		memcpy(far->claim + frame->offset, frame->payload,
		       frame->length);
	if (far->claim && frame->offset + frame->length == frame->total &&
	    !is_cancelled)
		err = petal_far_forward(far->channel, frame->total,
					frame->value, ticket,
					&far->slots[ticket % SLOTS].id);
	if (err && err != -ETIMEDOUT && err != -ENOBUFS)
		mirror_fail_by(mirror, far->channel, err);
	return !err;
}

static void far_note(struct requests *far, const struct petal_frame *frame)
{
	uint32_t id;

	if (frame->way != NOTE_DONE)
		return;
	far->dones[frame->number % SLOTS] = frame->number;
	if (far->piece.number == frame->number)
		far->piece.number = 0;
	if (far_find(far, frame->number, &id))
		petal_far_forget(far->channel, id);
}

/* ---- the kind ---- */

static void requests_open(struct router_mirror *mirror)
{
	struct requests *requests = calloc(1, sizeof(*requests));

	mirror->end = requests;
	if (!requests) {
		mirror_fail_by(mirror, NULL, -ENOMEM);
		return;
	}
	requests->channel =
		mirror->is_near
			? mirror_channel_open(mirror, PETAL_CHANNEL_SERVE, NULL,
					      0)
			: mirror_channel_open(mirror, PETAL_CHANNEL_CALL, NULL,
					      mirror->key);
	/* An answer may come right behind ACCEPT. */
	if (requests->channel && mirror->is_near)
		near_gather(mirror, requests);
}

static bool requests_pump(struct router_mirror *mirror)
{
	return mirror->is_near ? near_pump(mirror, mirror->end)
			       : far_pump(mirror, mirror->end);
}

static bool requests_take(struct router_mirror *mirror,
			  const struct petal_frame *frame)
{
	if (frame->type != PETAL_FRAME_PIECE || frame->number == 0) {
		link_refuse(mirror->link,
			    "a frame that is no request and no answer");
		return false;
	}
	return mirror->is_near ? near_take(mirror, mirror->end, frame)
			       : far_take(mirror, mirror->end, frame);
}

static void requests_note(struct router_mirror *mirror,
			  const struct petal_frame *frame)
{
	if (frame->type != PETAL_FRAME_NOTE)
		return;
	if (mirror->is_near)
		near_note(mirror, mirror->end, frame);
	else
		far_note(mirror->end, frame);
}

static void requests_arm(struct router_mirror *mirror, bool is_armed)
{
	const struct requests *requests = mirror->end;

	petal_far_arm(requests->channel, is_armed);
}

static void requests_tick(struct router_mirror *mirror)
{
	struct requests *requests = mirror->end;

	mirror_channel_tick(mirror, requests->channel);
	if (mirror->is_near)
		near_expire_all(mirror, requests);
}

static void requests_close(struct router_mirror *mirror, bool is_final)
{
	struct requests *requests = mirror->end;

	faults_leave(mirror->line);
	mirror_channel_close(mirror, requests->channel,
			     is_final || mirror->is_near);
	free(requests);
}

const struct router_kind router_requests = {
	.near_role = PETAL_CHANNEL_SERVE,
	.far_role = PETAL_CHANNEL_CALL,
	.open = requests_open,
	.pump = requests_pump,
	.take = requests_take,
	.note = requests_note,
	.arm = requests_arm,
	.tick = requests_tick,
	.close = requests_close,
};
