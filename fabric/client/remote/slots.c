/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/remote/slots.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/client/core/confirm.h"
#include "fabric/client/core/loop.h"
#include "shm/clock.h"

/* So few bytes are no sign of life yet, because the front also sends frames unasked. */
#define NEWS_BYTES 256u

enum sharing {
	SHARED,
	SHUNNED, /* it keeps its slots, but gets no more */
	SINGLE,  /* its front has only slot 0 */
};

struct slot_line {
	struct dial dial;
	struct client_list link; /* in the loop */
	struct client_task send;
	enum sharing sharing;
	bool is_pass;
	bool owes_bye; /* an orderly end could come without a BYE that was appended */
	struct client_list slots;
	unsigned count; /* of those, and of the numbers that wait for the front's BYE */
	/* By number; NULL: it is free. */
	struct slot **named;
	uint32_t room, first_free;
	struct slot_signs signs;
	uint64_t heard_ns; /* of the last bytes */
	char *fronts;      /* the last FRONTS, for later slots */
};

/* Stands for a slot that this end has closed, until the front has done so, too. */
static struct slot closing;

static struct slot *slot_at(struct client_list *link)
{
	return CLIENT_OF(link, struct slot, link);
}

static void send_soon(struct slot_line *line)
{
	client_loop_send_soon(line->dial.loop, &line->send);
}

enum dial_stage slot_stage(const struct slot *slot)
{
	return slot->line == NULL ? DIAL_NONE : slot->line->dial.stage;
}

struct slot_signs *slot_signs(const struct slot *slot)
{
	return &slot->line->signs;
}

void slot_shun(struct slot *slot)
{
	if (slot->line->sharing == SHARED)
		slot->line->sharing = SHUNNED;
}

void *slot_frame(struct slot *slot, enum frame_type type, size_t length)
{
	send_soon(slot->line);
	return line_frame(&slot->line->dial.line, frame_in(slot->number, type),
			  length);
}

void slot_fill(struct slot *slot, const struct frame_gap *gap)
{
	line_fill(&slot->line->dial.line, gap);
}

void slot_note(struct slot *slot, enum frame_type type, uint32_t value)
{
	send_soon(slot->line);
	line_note(&slot->line->dial.line, frame_in(slot->number, type), 0,
		  value, "");
}

/* Numbers. */

static void free_number(struct slot_line *line, uint32_t number)
{
	line->named[number] = NULL;
	line->count--;
	if (number < line->first_free)
		line->first_free = number;
}

static bool take_number(struct slot_line *line, struct slot *slot)
{
	uint32_t number = line->sharing == SINGLE ? 0 : line->first_free;

	while (number < line->room && line->named[number] != NULL)
		number++;
	if (number >= line->room) {
		uint32_t room = 2 * number + 2;
		struct slot **named =
			reallocarray(line->named, room, sizeof(struct slot *));

		if (named == NULL)
			return false;
		line->named = named;
		while (line->room < room)
			named[line->room++] = NULL;
	}
	line->first_free = number + 1;
	line->named[number] = slot;
	slot->number = number;
	return true;
}

/* Tells the front of the slot, and asks for its ring. */
static void announce(struct slot *slot)
{
	struct slot_line *line = slot->line;
	const char *ring = slot->book->hello.ring;
	struct frame_open *open;

	slot->peer.is_loopback = line->dial.peer.is_loopback;
	slot->peer.has_next_address = false;
	dial_book_drop_relay(slot->book);
	if (!take_number(line, slot)) {
		line->dial.line.err = -ENOMEM;
		send_soon(line);
		return;
	}
	if (line->sharing != SINGLE &&
	    (open = slot_frame(slot, FRAME_OPEN, sizeof(*open))) != NULL)
		memcpy(open->ring, ring, sizeof(open->ring));
	if (ring[0] != '\0')
		slot_frame(slot, FRAME_REACH, 0);
	if (line->fronts != NULL)
		dial_learn(slot->book, &slot->peer, line->fronts);
}

/* The end of a slot, and of a connection. */

static void detach(struct slot *slot)
{
	struct slot_line *line = slot->line;

	if (slot->number == SLOT_UNNAMED)
		line->count--;
	else
		line->named[slot->number] = &closing;
	client_list_remove(&slot->link);
	slot->line = NULL;
	send_soon(line);
}

void slot_close(struct slot *slot, const struct petal_receipt *receipts,
		unsigned count)
{
	size_t length = count * sizeof(*receipts);
	void *to;

	if (slot->line == NULL)
		return;
	if (slot->number != SLOT_UNNAMED && receipts == NULL) {
		slot_note(slot, FRAME_BYE, 0);
		slot->line->owes_bye = true;
	} else if (slot->number != SLOT_UNNAMED &&
		   (to = slot_frame(slot, FRAME_LEAVE, length)) != NULL) {
		memcpy(to, receipts, length);
	}
	detach(slot);
}

static void hang_up(struct slot_line *line)
{
	struct line *wire = &line->dial.line;

	if (line->dial.stage >= DIAL_PROOF &&
	    line->dial.loop->pid == getpid()) {
		if (line->owes_bye)
			line_end_by_reset(wire);
		/* With unread bytes, close() resets, and may lose the last frames. */
		else if (line_write(wire) >= 0)
			line_read(wire);
	}
	dial_end(&line->dial);
	client_list_remove(&line->link);
	client_list_remove(&line->send.link);
	free(line->named);
	free(line->fronts);
	free(line);
}

static void fail_slot(struct slot *slot, int err)
{
	client_wake(slot->book->client);
	slot->owner->fail(slot, err);
}

/* @err: of dial_fail(). */
static void fail_all(struct slot_line *line, int err)
{
	while (!client_list_is_empty(&line->slots)) {
		struct slot *slot = slot_at(line->slots.next);

		slot->peer = line->dial.peer;
		fail_slot(slot, err);
	}
}

/* Frames from the front. */

static void hear_in(struct slot *slot, const struct frame *frame,
		    uint64_t now_ns)
{
	struct slot_line *line = slot->line;
	int err;

	client_wake(slot->book->client);
	/* The front expects no reply. A call that is on its way precedes the next OPEN. */
	if (frame->type == FRAME_BYE && frame->slot != 0) {
		free_number(line, slot->number);
		line->count++;
		slot->number = SLOT_UNNAMED;
	}
	err = slot->owner->hear(slot, frame, now_ns);
	if (err < 0)
		fail_slot(slot, err);
}

static int hear_fronts(struct slot_line *line, const struct frame *frame)
{
	const char *list = NULL;

	if (frame_note_read(frame, &list) == NULL)
		return -EBADMSG;
	free(line->fronts);
	line->fronts = strdup(list);
	for (struct client_list *link = line->slots.next; link != &line->slots;
	     link = link->next)
		dial_learn(slot_at(link)->book, &line->dial.peer, list);
	return 0;
}

/* Returns 0 or -EBADMSG. */
static int hear(struct slot_line *line, const struct frame *frame,
		uint64_t now_ns)
{
	struct slot *slot = frame->slot < line->room ? line->named[frame->slot]
						     : NULL;

	if (frame->slot == 0 && frame->type == FRAME_FRONTS)
		return hear_fronts(line, frame);
	if (slot != NULL && slot != &closing) {
		hear_in(slot, frame, now_ns);
	} else if (slot == &closing) {
		if (frame->type == FRAME_BYE)
			free_number(line, frame->slot);
	} else if (frame->slot == 0 && frame->type == FRAME_BYE) {
		while (!client_list_is_empty(&line->slots))
			hear_in(slot_at(line->slots.next), frame, now_ns);
	} else if (frame->slot == 0 && frame->type == FRAME_STATE) {
		line->signs.alive_ns = now_ns;
	} else {
		return -EBADMSG;
	}
	return 0;
}

/* The greeting. */

static int dial_for(struct slot *slot, struct dial_host *host,
		    enum sharing sharing);

/* Only the first slot goes with the HELLO, because a front takes few bytes before the proof. */
static void after_hello(struct slot_line *line)
{
	struct slot *first = slot_at(line->slots.next);

	if (!dial_has_slots(&line->dial))
		line->sharing = SINGLE;
	announce(first);
	send_soon(line);
	while (line->sharing == SINGLE && first->link.next != &line->slots) {
		struct slot *other = slot_at(first->link.next);
		struct dial_host host = line->dial.peer.host;
		int err;

		detach(other);
		err = dial_for(other, &host, SHUNNED);
		if (err < 0)
			fail_slot(other, err);
	}
}

static void after_welcome(struct slot_line *line, uint64_t now_ns)
{
	line->dial.loop->polling.us =
		frame_poll_us(line->dial.line.theirs.flags);
	for (struct client_list *link = line->slots.next; link != &line->slots;
	     link = link->next) {
		struct slot *slot = slot_at(link);

		if (slot->number == SLOT_UNNAMED)
			announce(slot);
		client_wake(slot->book->client);
		slot->owner->rise(slot, now_ns);
	}
}

/* Returns 0, or an error after dial_fail(). */
static int receive(struct slot_line *line)
{
	struct dial *dial = &line->dial;
	const enum dial_stage stage = dial->stage;
	const uint64_t before = dial->line.received;
	int err = stage == DIAL_UP
			  ? line_read(&dial->line)
			  : dial_step(dial, slot_at(line->slots.next)->book);
	const uint64_t bytes = dial->line.received - before;
	const uint64_t now_ns = petal_clock_now_ns();
	struct frame frame;
	int result;

	if (bytes > 0 && now_ns > line->heard_ns + CLIENT_UNREAD_NS)
		line->signs.gap_ns = now_ns;
	if (bytes > 0)
		line->heard_ns = now_ns;
	if (stage != DIAL_UP && (bytes > 0 || dial->stage != stage))
		line->signs.alive_ns = now_ns;
	if (stage != DIAL_PROOF && dial->stage == DIAL_PROOF && err == 0)
		after_hello(line);
	if (dial->stage != DIAL_UP)
		return err;
	if (stage != DIAL_UP)
		after_welcome(line, now_ns);
	result = line_next(&dial->line, FRAME_ANSWER_MAX, &frame);
	if (result == 1 && bytes > NEWS_BYTES)
		line->signs.alive_ns = now_ns;
	while (result == 0 && (result = hear(line, &frame, now_ns)) == 0)
		result = line_next(&dial->line, FRAME_ANSWER_MAX, &frame);
	return result < 0 || err < 0
		       ? dial_lose(dial, result < 0 ? result : err)
		       : 0;
}

static void serve(struct slot_line *line)
{
	int err = client_list_is_empty(&line->slots) ? 0 : receive(line);

	if (err < 0)
		fail_all(line, err);
}

void slot_receive(struct slot *slot)
{
	serve(slot->line);
}

static void on_ready(struct petal_client *, struct client_watch *watch,
		     uint32_t events)
{
	struct slot_line *line = CLIENT_OF(watch, struct slot_line, dial.watch);

	if (events != EPOLLOUT || line->dial.stage != DIAL_UP)
		serve(line);
	if ((events & EPOLLOUT) != 0 || line_backlog(&line->dial.line) > 0)
		send_soon(line);
}

static void send_frames(struct client_task *task)
{
	struct slot_line *line = CLIENT_OF(task, struct slot_line, send);
	int err, told;

	if (client_list_is_empty(&line->slots)) {
		hang_up(line);
		return;
	}
	if (line->dial.stage < DIAL_PROOF ||
	    client_is_in_child(slot_at(line->slots.next)->book->client))
		return;
	err = dial_write(&line->dial);
	if (err == 0) {
		line->owes_bye &= line_backlog(&line->dial.line) > 0;
		return;
	}
	/* The front may have said why it has closed the connection. */
	told = receive(line);
	fail_all(line, told < 0 ? told : err);
}

/* Opening. */

static void attach(struct slot *slot, struct slot_line *line)
{
	slot->line = line;
	slot->number = SLOT_UNNAMED;
	slot->peer = line->dial.peer;
	client_list_move(&line->slots, &slot->link);
	line->count++;
}

static int dial_for(struct slot *slot, struct dial_host *host,
		    enum sharing sharing)
{
	struct client_loop *loop = client_loop(slot->book->client);
	struct slot_line *line = calloc(1, sizeof(*line));
	int err;

	if (line == NULL) {
		slot->peer = (struct dial_peer){ .host = *host };
		return dial_lose_peer(&slot->peer, -ENOMEM);
	}
	line->dial.loop = loop;
	line->dial.watch.ready = on_ready;
	line->send.run = send_frames;
	line->sharing = sharing;
	line->is_pass = slot->book->is_pass;
	line->first_free = 1;
	line->signs.dialed_ns = petal_clock_now_ns();
	client_list_init(&line->slots);
	client_list_move(&loop->dials, &line->link);
	err = dial_begin(&line->dial, slot->book, host);
	attach(slot, line);
	return err;
}

static bool may_join(struct slot_line *line, const struct dial_book *book,
		     const struct dial_host *host)
{
	if (line->sharing != SHARED || line->is_pass != book->is_pass ||
	    line->count >= FRAME_SLOTS_MAX || line->dial.line.err != 0 ||
	    client_list_is_empty(&line->slots) ||
	    line->dial.peer.host.port != host->port ||
	    strcmp(line->dial.peer.host.name, host->name) != 0)
		return false;
	for (struct client_list *link = line->slots.next; link != &line->slots;
	     link = link->next) {
		if (slot_at(link)->book == book)
			return false;
	}
	return true;
}

int slot_open(struct slot *slot, struct dial_host *host)
{
	struct client_list *dials = &client_loop(slot->book->client)->dials;

	for (struct client_list *link = dials->next; link != dials;
	     link = link->next) {
		struct slot_line *line =
			CLIENT_OF(link, struct slot_line, link);

		if (!may_join(line, slot->book, host))
			continue;
		attach(slot, line);
		if (line->dial.stage == DIAL_UP)
			announce(slot);
		return 0;
	}
	return dial_for(slot, host, SHARED);
}
