/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Backpressure: actors that wait for room in a full inbox. A refused sender becomes idle with its
 * message still in its inbox, and sends the receiver a ticket:
 *
 *    sender --- WAIT --> receiver     appends the ticket to its list of waiters
 *    sender <-- ROOM --- receiver     after a turn that has made room, oldest waiter first
 *    sender --- USED --> receiver     after the sender's turn; WAIT, if it was refused again
 *
 * Tickets are letters, so the inboxes order all of this, and it needs no atomic of its own.
 *
 * Always true: an actor with waiters has a turn coming, or has a ticket out, whose return gives it
 * one. A ticket returns even if its sender has ended. So no wake-up is lost. At most WOKEN_MAX
 * tickets are out, so the retries grow with the messages, and not with the waiters.
 *
 * Fairness: a woken actor may send one message even if another sender has taken the room.
 *
 * Some actors cannot wait for one inbox, and sched.c polls them: those that were refused by several
 * receivers, by another process or for lack of memory, and those whose message may expire. A
 * behaviour may also choose another receiver in its next try. So a receiver that makes no progress
 * itself wakes its waiters one by one.
 */
#include <errno.h>

#include "actors/sched/private.h"

#define WOKEN_MAX 16u
/* While letters wait, one actor is woken for so much room, because it may send many messages. */
#define ROOM_EACH 64u

/* The field "request" of a ticket. */
enum {
	WAS_WOKEN = 1, /* WAIT: the receiver counts this ticket as out */
	HAS_ROOM = 2,  /* ROOM: the actor gets a pass */
};

int sched_refuse(struct thread *t, struct petal_address by)
{
	uint64_t message = petal_load(&t->counts.handled, PETAL_RELAXED);

	if (t->refused_at == message && !petal_address_equal(t->refuser, by))
		by.word = 0;
	t->refused_at = message;
	t->refuser = by;
	count(&t->counts.refused);
	return -EAGAIN;
}

/* Return: false: the actor has ended, and the ticket is dropped. */
static bool send_ticket(struct thread *t, struct petal_letter *ticket,
			struct petal_address from, uint32_t type, uint32_t note)
{
	struct petal_address to = ticket->from;
	struct cell *cell = cell_of(t->sched, to);

	if (cell == NULL) {
		drop_letter(t, ticket);
		return false;
	}
	ticket->from = from;
	ticket->type = type;
	ticket->request = note;
	put(t, cell, to, ticket);
	return true;
}

static struct petal_address addressee(const struct thread *t,
				      const struct cell *cell,
				      const struct petal_letter *ticket)
{
	return petal_address_of(petal_address_index(address_of(t->sched, cell)),
				ticket->generation);
}

static void give_back(struct thread *t, const struct cell *cell,
		      struct petal_letter *ticket)
{
	send_ticket(t, ticket, addressee(t, cell, ticket), TYPE_USED, 0);
}

/* ---- the receiver ---- */

static bool wake_first(struct thread *t, struct cell *cell, uint32_t note)
{
	struct petal_letter *ticket =
		petal_letter_unchain(&cell->waiters, cell->waiters);

	return send_ticket(t, ticket, addressee(t, cell, ticket), TYPE_ROOM,
			   note);
}

/* The room after a turn. Other threads do not see this room yet. */
static uint32_t room_in(const struct thread *t, const struct cell *cell)
{
	uint32_t most = t->sched->options.inbox_max;
	uint32_t waiting = cell->inbox.count + petal_inbox_news(&cell->inbox);

	return waiting < most ? most - waiting : 0;
}

/*
 * A wake-up costs several messages, and may move both actors to other CPUs. So a quick receiver
 * first frees a quarter of its inbox, or handles so many messages while others take the room.
 */
static bool is_too_soon(const struct thread *t, const struct cell *cell,
			uint32_t room)
{
	uint32_t quarter = t->sched->options.inbox_max / 4;

	return room < quarter && cell->served < quarter &&
	       cell->inbox.count > 0 && !cell->was_long;
}

void sched_offer_room(struct thread *t, struct cell *cell, unsigned done,
		      bool is_stuck)
{
	uint32_t room = room_in(t, cell);
	uint32_t most = cell->inbox.count == 0
				? room
				: room / ROOM_EACH + (room % ROOM_EACH != 0);

	cell->served += done;
	if (!is_stuck && is_too_soon(t, cell, room))
		return;
	cell->served = 0;
	if (most > WOKEN_MAX)
		most = WOKEN_MAX;
	if (most == 0 && is_stuck)
		most = 1;
	petal_inbox_show_count(&cell->inbox);
	while (cell->waiters != NULL && cell->woken < most)
		cell->woken += wake_first(t, cell, room > 0 ? HAS_ROOM : 0);
}

void sched_end_waits(struct thread *t, struct cell *cell)
{
	while (cell->waiters != NULL)
		wake_first(t, cell, 0);
	cell->woken = 0;
	cell->awaited.word = 0;
}

/* ---- the sender ---- */

static void hear_room(struct thread *t, struct cell *cell,
		      struct petal_letter *ticket)
{
	if (petal_address_equal(cell->awaited, ticket->from))
		cell->awaited.word = 0;
	if (t->ticket != NULL)
		give_back(t, cell, t->ticket);
	t->ticket = ticket;
	t->pass.word = ticket->request == HAS_ROOM ? ticket->from.word : 0;
}

void sched_hear_tickets(struct thread *t, struct cell *cell,
			struct petal_letter *tickets)
{
	uint32_t generation = petal_load(&cell->generation, PETAL_RELAXED);

	for (struct petal_letter *ticket = tickets; ticket != NULL;
	     ticket = tickets) {
		/* A kept inbox also keeps the waiters for its successor. */
		bool is_current = ticket->generation == generation &&
				  (cell->lives || cell->keeps_inbox);

		tickets = ticket->next;
		if (ticket->type == TYPE_ROOM) {
			if (is_current && cell->lives)
				hear_room(t, cell, ticket);
			else
				give_back(t, cell, ticket);
			continue;
		}
		if (is_current)
			cell->woken -= ticket->type == TYPE_USED ||
				       ticket->request == WAS_WOKEN;
		if (ticket->type == TYPE_USED)
			drop_letter(t, ticket);
		else if (is_current)
			petal_letter_chain(&cell->waiters, ticket);
		else
			send_ticket(t, ticket, addressee(t, cell, ticket),
				    TYPE_ROOM, 0);
	}
}

void sched_return_ticket(struct thread *t, struct cell *cell)
{
	struct petal_letter *ticket = t->ticket;

	t->ticket = NULL;
	t->pass.word = 0;
	give_back(t, cell, ticket);
}

static bool may_wait(const struct thread *t, const struct cell *cell)
{
	const struct petal_letter *next = cell->inbox.urgent != NULL
						  ? cell->inbox.urgent
						  : cell->inbox.first;

	return t->refuser.word != 0 &&
	       t->refused_at == petal_load(&t->counts.handled, PETAL_RELAXED) &&
	       next != NULL &&
	       (next->deadline_ns == 0 ||
		next->deadline_ns == PETAL_CLOCK_NEVER ||
		next->flags & PETAL_LETTER_CLOSED) &&
	       room_in(t, cell) > 0;
}

bool sched_await_room(struct thread *t, struct cell *cell)
{
	struct petal_letter *ticket = t->ticket;
	uint32_t note = WAS_WOKEN;

	if (!may_wait(t, cell))
		return false;
	if (petal_address_equal(cell->awaited, t->refuser))
		return true;
	if (ticket != NULL && petal_address_equal(ticket->from, t->refuser)) {
		t->ticket = NULL;
		t->pass.word = 0;
	} else {
		ticket = petal_letter_take(&t->sched->letters, &t->letters, 0);
		if (ticket == NULL)
			return false;
		ticket->flags = PETAL_LETTER_TICKET;
		ticket->from = t->refuser;
		note = 0;
	}
	if (!send_ticket(t, ticket, address_of(t->sched, cell), TYPE_WAIT,
			 note))
		return false;
	cell->awaited = t->refuser;
	return true;
}
