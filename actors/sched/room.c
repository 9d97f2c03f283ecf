/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Backpressure: actors that wait for room in a full inbox. A refused sender becomes idle with its
 * message still in its inbox, and sends the receiver a ticket:
 *
 *    sender --- WAIT --> receiver     appends the ticket to its list of waiters
 *    sender <-- ROOM --- receiver     after a turn that has made room, oldest waiter first
 *    sender --- USED --> receiver     after the sender's turn; WAIT, if it was refused again
 *
 * Tickets are letters, so the inboxes order all of this. They have a pool of their own, and do not
 * count in an inbox, so a wait takes nothing away from messages.
 *
 * Always true: an actor with waiters has a turn coming, or has a ticket out, whose return gives it
 * one. A ticket returns even if its sender has ended. So no wake-up is lost. At most WOKEN_MAX
 * tickets are out, so the retries grow with the messages, and not with the waiters.
 * tests/unit/actors/sched_room_test.c checks this.
 *
 * Fairness: each ticket that is out reserves room for one message, up to half of the inbox.
 *
 * A behaviour may do something else in its next try, such as choosing another receiver or giving
 * up, and the receiver may never make room. So all waiters are also in one list of the scheduler,
 * and its threads run them again in turn, at a rate that does not grow with their number. A try
 * may be slow, so polls shrink while the last polled actor has not got its turn. Otherwise all
 * waiters would end up in the line, ahead of the actor for which they wait.
 *
 * Actors that get no buffer for a loan sleep in two more lists, without tickets. A buffer that this
 * process releases wakes one of them, and each one that stops waiting wakes the next. It also wakes
 * its own lender, which may have an allowance. Other processes release buffers without a signal, or
 * die, so each poll also runs a few lenders of each list. So many sources do not delay a stage.
 *
 * Some actors cannot wait for one inbox, and sched.c polls them more often: those that were refused
 * by several receivers, by another process or for lack of memory, and those whose message may
 * expire.
 */
#include <errno.h>
#include <sys/param.h>

#include "actors/sched/private.h"

#define WOKEN_MAX 16u
static_assert(WOKEN_MAX <= CELL_WOKEN_MASK, "see private.h");
/* While letters wait, one actor is woken for so much room, because it may send many messages. */
#define ROOM_EACH 64u
/* The pause between two polls doubles, until another actor begins to wait. */
#define PAUSE_MIN_NS PETAL_US(128)
#define PAUSE_MAX_NS PETAL_US(1024)
#define POLL_EACH_NS PETAL_US(4) /* of a pause, for each waiter that it runs */

#define LENDERS_POLLED 4u
#define DELAYS_MAX 4u /* the last polled actor may be behind a blocked thread */
#define HALVINGS_MAX 8u
#define STAGES_MANY 16u
/* The refusers of a loan. No actor has these addresses. */
#define LOAN_BUDGET UINT64_MAX
#define LOAN_ALLOWANCE (UINT64_MAX - 1)

/* The field "request" of a WAIT: the receiver counts this ticket as out. */
#define WAS_WOKEN 1u

/* Lies in a letter of the tickets' pool, while its actor waits or has a ticket at a receiver. */
struct sched_wait {
	struct sched_wait *next, *previous; /* in the circle of all waiters */
	struct cell *cell;
	struct petal_address receiver; /* that has the ticket; 0: none */
};

static_assert(sizeof(struct sched_wait) <= offsetof(struct petal_letter, type),
	      "the pool needs the length of a letter");

static void *take_ticket(struct thread *t)
{
	return petal_letter_take(&t->sched->tickets, &t->tickets, 0);
}

static void drop_ticket(struct thread *t, void *ticket)
{
	petal_letter_give(&t->sched->tickets, &t->tickets, ticket);
}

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
		drop_ticket(t, ticket);
		return false;
	}
	ticket->from = from;
	ticket->type = type;
	ticket->request = note;
	ticket->generation = petal_address_generation(to);
	if (petal_inbox_put_ticket(&cell->inbox, ticket))
		ready(t, cell);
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

/* ---- the lists of all waiters ---- */

static uint32_t length_of(const struct sched_wait_list *list)
{
	return petal_load(&list->count, PETAL_RELAXED);
}

static uint32_t lenders_in(const struct sched_waits *waits)
{
	return length_of(&waits->lists[SOURCES]) +
	       length_of(&waits->lists[STAGES]);
}

static unsigned list_for(struct petal_address refuser)
{
	if (refuser.word == LOAN_ALLOWANCE)
		return STAGES;
	return refuser.word == LOAN_BUDGET ? SOURCES : SENDERS;
}

/* Call this with the lock. */
static void poll_soon(struct thread *t)
{
	struct sched_waits *waits = &t->sched->waits;

	if (!has_waiters(t->sched) || waits->pause_ns > PAUSE_MIN_NS) {
		uint64_t poll_ns = now_of(t) + PAUSE_MIN_NS;

		waits->pause_ns = PAUSE_MIN_NS;
		if (poll_ns < sched_poll_ns(t->sched))
			petal_store(&waits->poll_ns, poll_ns, PETAL_RELAXED);
	}
}

static void enlist(struct thread *t, struct sched_wait *wait)
{
	struct sched_waits *waits = &t->sched->waits;
	struct sched_wait_list *list = &waits->lists[wait->cell->list];

	pthread_mutex_lock(&waits->lock);
	if (length_of(list) == 0)
		list->first = wait->previous = wait;
	petal_store(&list->count, length_of(list) + 1, PETAL_RELAXED);
	wait->next = list->first;
	wait->previous = list->first->previous;
	wait->previous->next = wait->next->previous = wait;
	poll_soon(t);
	pthread_mutex_unlock(&waits->lock);
	wait->cell->is_waiting = true;
}

void sched_end_poll(struct thread *t, const struct cell *cell)
{
	struct petal_u64 *polled = &t->sched->waits.lists[cell->list].polled;
	uint64_t word = (uintptr_t)cell;

	if (petal_load(polled, PETAL_RELAXED) == word)
		petal_cas(polled, &word, 0, PETAL_RELAXED);
}

static void delist(struct thread *t, struct sched_wait *wait)
{
	struct sched_waits *waits = &t->sched->waits;
	struct cell *cell = wait->cell;
	struct sched_wait_list *list = &waits->lists[cell->list];

	pthread_mutex_lock(&waits->lock);
	sched_end_poll(t, cell);
	wait->previous->next = wait->next;
	wait->next->previous = wait->previous;
	if (list->first == wait)
		list->first = wait->next;
	waits->has_moved |= cell->list == SENDERS;
	petal_store(&list->count, length_of(list) - 1, PETAL_RELAXED);
	if (length_of(&waits->lists[SENDERS]) + lenders_in(waits) == 0)
		petal_store(&waits->poll_ns, PETAL_CLOCK_NEVER, PETAL_RELAXED);
	pthread_mutex_unlock(&waits->lock);
	cell->is_waiting = false;
	if (cell->list != SENDERS)
		sched_wake_lender(t);
}

/* Call this with the lock. Return: the next waiter, which needs a turn; NULL: it has one coming. */
static struct cell *wake_next(struct sched_wait_list *list)
{
	struct cell *cell = list->first->cell;

	list->first = list->first->next;
	return petal_inbox_wake(&cell->inbox) ? cell : NULL;
}

/* Returns how many of @most waiters the threads can run before the next poll. */
static uint64_t size_poll(struct sched_wait_list *list, uint64_t most)
{
	if (petal_load(&list->polled, PETAL_RELAXED) != 0) {
		list->halvings += list->halvings < HALVINGS_MAX;
		return ++list->delays % DELAYS_MAX == 0;
	}
	list->halvings -= list->delays == 0 && list->halvings > 0;
	list->delays = 0;
	return MAX(most >> list->halvings, 1);
}

static void poll_list(struct thread *t, struct sched_wait_list *list,
		      uint64_t most)
{
	if (t->sched->options.threads > 0)
		most = size_poll(list, most);
	for (uint32_t i = 0; i < most && i < length_of(list); i++) {
		struct cell *cell = wake_next(list);

		if (cell == NULL)
			continue;
		petal_store(&list->polled, (uintptr_t)cell, PETAL_RELAXED);
		stand_in_line(t, cell);
	}
}

/* Without threads the clock stands still, so there is no pause. */
void sched_poll_waiters(struct thread *t)
{
	struct sched_waits *waits = &t->sched->waits;
	bool has_threads = t->sched->options.threads > 0;
	uint64_t now_ns = now_of(t), most;

	if ((has_threads && now_ns < sched_poll_ns(t->sched)) ||
	    pthread_mutex_trylock(&waits->lock) != 0)
		return;
	most = has_threads ? waits->pause_ns / POLL_EACH_NS : LATER_MAX;
	/* While waits end, most polls would only disturb the order of the tickets. */
	if (has_threads && waits->has_moved)
		most /= 8;
	waits->has_moved = false;
	poll_list(t, &waits->lists[SENDERS], most);
	poll_list(t, &waits->lists[STAGES], LENDERS_POLLED);
	poll_list(t, &waits->lists[SOURCES], LENDERS_POLLED);
	if (waits->pause_ns < PAUSE_MAX_NS)
		waits->pause_ns *= 2;
	if (has_waiters(t->sched))
		petal_store(&waits->poll_ns, now_ns + waits->pause_ns,
			    PETAL_RELAXED);
	pthread_mutex_unlock(&waits->lock);
}

/* ---- lenders ---- */

/* A scheduler without threads cannot sleep, so it polls its lenders. */
int sched_refuse_loan(struct thread *t, bool has_allowance)
{
	struct petal_address by = { 0 };

	/* A client must not wait for its rescue behind the polls of hundreds of its servers. */
	if (has_allowance && own_cell(t)->inbox.count >= STAGES_MANY &&
	    length_of(&t->sched->waits.lists[STAGES]) >= STAGES_MANY)
		has_allowance = false;
	if (t->sched->options.threads > 0)
		by.word = has_allowance ? LOAN_ALLOWANCE : LOAN_BUDGET;
	return sched_refuse(t, by);
}

static bool is_waiting_lender(const struct cell *cell)
{
	return cell != NULL && cell->is_waiting && cell->list != SENDERS;
}

/* Buffers come back, although this actor may need more, and then stays in the list. */
void sched_note_loan(struct thread *t)
{
	if (own_cell(t) != NULL && own_cell(t)->unrescued < UINT16_MAX)
		own_cell(t)->unrescued++;
	if (!is_waiting_lender(own_cell(t)))
		return;
	pthread_mutex_lock(&t->sched->waits.lock);
	poll_soon(t);
	pthread_mutex_unlock(&t->sched->waits.lock);
}

/* If the lender does not wait, or has just ended, its turn does nothing. */
void sched_wake_stage(struct thread *t, struct petal_address lender)
{
	struct cell *cell = length_of(&t->sched->waits.lists[STAGES]) > 0
				    ? cell_of(t->sched, lender)
				    : NULL;

	if (cell != NULL && petal_inbox_wake(&cell->inbox))
		ready(t, cell);
}

/* Lenders that get only one of two buffers, and release it, must not wake each other for ever. */
void sched_wake_lender(struct thread *t)
{
	struct sched_waits *waits = &t->sched->waits;
	struct sched_wait_list *list = &waits->lists[SOURCES];
	struct cell *cell = NULL;

	if (lenders_in(waits) == 0 || is_waiting_lender(own_cell(t)))
		return;
	pthread_mutex_lock(&waits->lock);
	if (length_of(list) == 0)
		list = &waits->lists[STAGES];
	if (length_of(list) > 0)
		cell = wake_next(list);
	pthread_mutex_unlock(&waits->lock);
	if (cell != NULL)
		ready(t, cell);
}

/* ---- the receiver ---- */

static uint32_t woken_of(const struct cell *cell)
{
	return petal_load(&cell->woken, PETAL_RELAXED);
}

static bool wake_first(struct thread *t, struct cell *cell)
{
	struct petal_letter *ticket =
		petal_letter_unchain(&cell->waiters, cell->waiters);

	return send_ticket(t, ticket, addressee(t, cell, ticket), TYPE_ROOM, 0);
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

	return room < quarter && cell->served < MIN(quarter, UINT16_MAX) &&
	       cell->inbox.count > 0 && !cell->was_long;
}

void sched_offer_room(struct thread *t, struct cell *cell, unsigned done,
		      bool is_stuck)
{
	uint32_t room = room_in(t, cell);
	uint32_t most = cell->inbox.count == 0
				? room
				: room / ROOM_EACH + (room % ROOM_EACH != 0);

	cell->served = (uint16_t)MIN(cell->served + done, UINT16_MAX);
	if (!is_stuck && is_too_soon(t, cell, room))
		return;
	cell->served = 0;
	if (most > WOKEN_MAX)
		most = WOKEN_MAX;
	/* The other half is for senders that cannot wait, such as ordinary threads. */
	if (most > t->sched->options.inbox_max / 2)
		most = t->sched->options.inbox_max / 2;
	petal_inbox_show_count(&cell->inbox);
	for (uint32_t woken = woken_of(cell);
	     cell->waiters != NULL && (woken & CELL_WOKEN_MASK) < most;) {
		woken += wake_first(t, cell);
		petal_store(&cell->woken, woken, PETAL_RELAXED);
	}
}

void sched_end_waits(struct thread *t, struct cell *cell)
{
	while (cell->waiters != NULL)
		wake_first(t, cell);
	petal_store(&cell->woken, 0, PETAL_RELAXED);
	if (cell->wait != NULL) {
		cell->wait->receiver.word = 0;
		sched_stop_waiting(t, cell);
	}
}

/* ---- the sender ---- */

void sched_stop_waiting(struct thread *t, struct cell *cell)
{
	if (cell->is_waiting)
		delist(t, cell->wait);
	if (cell->wait->receiver.word != 0)
		return;
	drop_ticket(t, cell->wait);
	cell->wait = NULL;
}

static void hear_room(struct thread *t, struct cell *cell,
		      struct petal_letter *ticket)
{
	cell->wait->receiver.word = 0;
	if (!cell->is_waiting)
		sched_stop_waiting(t, cell);
	t->ticket = ticket;
	t->pass = ticket->from;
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
		if (is_current &&
		    (ticket->type == TYPE_USED || ticket->request == WAS_WOKEN))
			petal_store(&cell->woken, woken_of(cell) - 1,
				    PETAL_RELAXED);
		if (ticket->type == TYPE_USED)
			drop_ticket(t, ticket);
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

	if (t->refuser.word == 0 || next == NULL ||
	    t->refused_at != petal_load(&t->counts.handled, PETAL_RELAXED))
		return false;
	if (list_for(t->refuser) != SENDERS)
		return true;
	return (next->deadline_ns == 0 ||
		next->deadline_ns == PETAL_CLOCK_NEVER ||
		next->flags & PETAL_LETTER_CLOSED) &&
	       room_in(t, cell) > 0;
}

/* Return: false: there is no memory, or the receiver has ended. */
static bool send_wait(struct thread *t, struct cell *cell)
{
	struct petal_letter *ticket = t->ticket;
	uint32_t note = WAS_WOKEN;

	if (ticket != NULL && petal_address_equal(ticket->from, t->refuser)) {
		t->ticket = NULL;
		t->pass.word = 0;
	} else {
		ticket = take_ticket(t);
		if (ticket == NULL)
			return false;
		ticket->flags = PETAL_LETTER_TICKET;
		ticket->from = t->refuser;
		note = 0;
	}
	return send_ticket(t, ticket, address_of(t->sched, cell), TYPE_WAIT,
			   note);
}

/* An actor has one ticket at most, or those at a stuck receiver would pile up. */
bool sched_await_room(struct thread *t, struct cell *cell)
{
	const unsigned list = list_for(t->refuser);
	const bool is_lender = list != SENDERS;
	struct sched_wait *wait = cell->wait;

	if (!may_wait(t, cell))
		return false;
	if (wait == NULL) {
		wait = cell->wait = take_ticket(t);
		if (wait == NULL)
			return false;
		*wait = (struct sched_wait){ .cell = cell };
	}
	if (!is_lender && wait->receiver.word == 0 && send_wait(t, cell))
		wait->receiver = t->refuser;
	if (!is_lender && !petal_address_equal(wait->receiver, t->refuser)) {
		sched_stop_waiting(t, cell);
		return false;
	}
	if (cell->is_waiting && cell->list != list)
		delist(t, wait);
	cell->list = list & 3;
	if (!cell->is_waiting)
		enlist(t, wait);
	return true;
}
