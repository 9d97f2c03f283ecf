/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The backend that passes calls to a front.
 *
 *    waiting calls --> the current session --> a front
 *                      the other session: on its way to the primary's front; or retired
 *                      scouts: at further fronts, while the current one makes no progress
 *
 * A session is one slot of a connection (slots.h) with its calls under way. When it fails, these
 * wait again, and go to the next host. A forward keeps its name (core/sequence.h), so it is
 * executed once.
 *
 * The client moves to the primary's front without a pause. The retired session finishes its calls.
 * It stays open if it has delivered messages, because its end would end their leases.
 *
 * A call that was sent ends only by its answer or with its session. So no message arrives for a
 * take that has ended. Pings find a front that hangs.
 *
 * A short timeout cannot tell a dead front from a busy one, and leaving a busy one ends leases. So
 * a client that sees no progress stays, and asks the cluster: its scouts connect to other fronts,
 * and carry no calls. A scout replaces the current session when it has reached a newer epoch of the
 * ring, or has reached the ring while the current front cannot.
 */
#include "fabric/client/remote/remote.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/client/core/confirm.h"
#include "fabric/client/core/loop.h"
#include "fabric/client/core/sequence.h"
#include "fabric/client/core/removals.h"
#include "fabric/client/core/map.h"
#include "fabric/client/remote/slots.h"
#include "shm/clock.h"
#include "shm/error.h"

#define PING_NS PETAL_MS(400)
#define PING_NS_URGENT \
	PETAL_S(1) /* the longest pause, unless the client only waits */
#define PING_NS_MAX PETAL_S(60)
/* For a ping, and for each step of a new connection. It doubles with the first failed rounds. */
#define PATIENCE_NS PETAL_S(3)
/* For TCP to the primary's front. route/route.c then asks petald to look into it. */
#define CONNECT_NS PETAL_MS(1500)
/* So long a take waits beyond its deadline for a new connection. */
#define EARLY_NS PETAL_S(1)
#define SCOUTS 3u
/*
 * A connection counts as stalled after so long without progress. Scouts, which are connections to
 * other fronts, then begin one in each STAGGER_NS, and stay for SCOUT_NS.
 */
#define STALL_NS PETAL_MS(200)
#define STAGGER_NS PETAL_MS(100)
#define SCOUT_NS PETAL_S(2)
/* The current front gets so long to learn what a scout's front knows. */
#define GRACE_NS PETAL_MS(100)
/* After a front has run out of memory, the window for outputs is small for a while. */
#define SMALL_WINDOW 65536u
#define SMALL_WINDOW_NS PETAL_S(60)
/* After a round in which each host has failed. */
#define REST_NS PETAL_MS(10)
#define REST_NS_MAX PETAL_MS(500)
/* A new session holds its calls so long for the primary's front, so as not to be retired later. */
#define HOLD_NS PETAL_MS(250)
/* Between two moves, and after a move that has failed. */
#define MOVE_NS PETAL_S(1)
#define SHUN_NS PETAL_S(30)
/* A client resumes its leases at the primary's front, if it gets there in this time. */
#define RESUME_NS PETAL_S(2)
/* client.h lets a call end 4 s late. */
#define LATE_NS (CLIENT_TICKS_FRONT * CLIENT_TICK_NS)

/* The backend's words of a call. */
struct __attribute__((may_alias)) errand {
	struct session *session; /* NULL: the call waits */
	uint64_t sent_ns;
	uint32_t tag, length;
	enum frame_kind kind;
	bool is_recalled; /* the front has got a CANCEL */
	bool is_repeated; /* a front that was lost may have got the call */
};

static_assert(sizeof(struct errand) <=
		      sizeof(((struct client_state *)NULL)->words),
	      "layout");

struct tag {
	struct petal_client_call *call; /* NULL: the tag is free */
	uint32_t next_free;             /* that tag + 1; 0: none */
};

struct session {
	struct slot slot;
	struct remote *remote;
	struct client_timer timer;
	/* All that follows is zero in a new session, except for the lists. */
	struct client_list sent[FRAME_KINDS]; /* by their serials */
	uint32_t costs[FRAME_KINDS];
	struct tag *tags;
	uint32_t tag_count, tag_room, first_free;
	bool has_ring, is_reaching, has_delivered, is_retired, is_full;
	bool is_scout;
	uint64_t timer_ns; /* 0: the timer is not set */
	uint64_t alive_ns; /* of the connection, when silent_ns was last moved to it */
	uint64_t silent_ns; /* since when an answer is due; 0: none is */
	uint64_t pinged_ns, ping_every_ns;
	uint64_t stuck_ns; /* since when the front lacks the ring; 0: it has it */
	uint64_t state_ns; /* of the last STATE */
	uint64_t answer_ns; /* of the last answer, or since when a prompt one is due */
	uint64_t ring_ns; /* since when the front has this epoch; 0: it has sent no RING */
	struct client_ring ring;
	char primary[PETAL_HOST_ADDRESS_BYTES]; /* as the front has told it */
};

struct remote {
	struct client_backend backend;
	struct dial_book book;
	struct client_list waiting[FRAME_KINDS]; /* by their serials */
	struct session sessions[2 + SCOUTS], *current, *other;
	struct client_timer scouting, retirement; /* only cause a flush */
	unsigned scout_turn, scout_failures;
	uint64_t scout_ns; /* no new scout before this time */
	uint64_t stalled_ns; /* when the client last saw no progress; 0: it has no scouts */
	uint64_t small_window_ns; /* until when SMALL_WINDOW applies */
	struct client_timer wake; /* only causes a flush */
	unsigned next_host;
	unsigned failures, refusals; /* of connections in a row */
	uint64_t dial_ns;            /* no new connection before this time */
	uint64_t hold_ns;            /* no call is sent before this time */
	uint64_t move_ns;            /* no move before this time */
	uint64_t begun_ns; /* when the client began to look for a front */
	bool is_new;       /* no connection was tried yet */
	/* For a backend with a way: */
	void (*lose)(void *context, int err, const char *why);
	void *context;
	bool is_left, is_leaving;
	int lost;
	struct client_timer loss;
};

static struct errand *errand_of(struct petal_client_call *call)
{
	return (struct errand *)(void *)client_state(call)->words;
}

static uint64_t serial_of(struct petal_client_call *call)
{
	return client_state(call)->serial;
}

static bool has_calls(const struct client_list *lists, unsigned kinds)
{
	for (unsigned kind = 0; kind < kinds; kind++) {
		if (!client_list_is_empty(&lists[kind]))
			return true;
	}
	return false;
}

static bool is_up(const struct session *session)
{
	return slot_stage(&session->slot) == DIAL_UP;
}

static void insert(struct client_list *list, struct petal_client_call *call)
{
	struct client_list *place = list;

	client_list_remove(&client_state(call)->link);
	if (!client_list_is_empty(list) &&
	    serial_of(call) < serial_of(client_list_first(list)))
		place = list->next;
	while (place->previous != list &&
	       serial_of(client_call_of(place->previous)) > serial_of(call))
		place = place->previous;
	client_list_move(place, &client_state(call)->link);
}

static void let_wait(struct remote *remote, struct petal_client_call *call)
{
	struct errand *errand = errand_of(call);

	errand->session = NULL;
	errand->is_recalled = false;
	insert(&remote->waiting[errand->kind], call);
}

void client_remote_refuse(struct petal_client *client,
			  struct petal_client_call *call, int err,
			  const char *why)
{
	char text[FRAME_NOTE_MAX];

	/* No effect outlasts its ring. */
	if (client_state(call)->is_doubtful && err != -ENOENT &&
	    err != -EIDRM) {
		snprintf(
			text, sizeof(text),
			"an earlier try of the call may have taken effect; now %.400s",
			why ? why : client_words(err));
		err = -ETIMEDOUT;
		why = text;
	}
	client_end(client, call, err, why);
}

/* Ends the waiting calls. With @keeps_asks, those that need no ring go on. */
static void end_waiting(struct remote *remote, bool keeps_asks, int err,
			const char *why)
{
	for (unsigned kind = 0; kind < FRAME_KINDS; kind++) {
		struct client_list *list = &remote->waiting[kind];

		for (struct client_list *next, *link = list->next; link != list;
		     link = next) {
			struct petal_client_call *call = client_call_of(link);

			next = link->next;
			if (!keeps_asks || call->verb != PETAL_CLIENT_ASK)
				client_remote_refuse(remote->backend.client,
						     call, err, why);
		}
	}
}

/* Sessions. */

static void set_route(struct remote *remote, const struct dial_host *host)
{
	struct remote_route *route =
		client_settings(remote->backend.client)->front;

	if (route &&
	    (!host ||
	     snprintf(route->primary, sizeof(route->primary),
		      strchr(host->name, ':') ? "[%s]:%u" : "%s:%u", host->name,
		      host->port) >= (int)sizeof(route->primary)))
		route->primary[0] = '\0';
}

static void session_clear(struct session *session)
{
	memset(session->sent, 0,
	       sizeof(*session) - offsetof(struct session, sent));
	for (unsigned kind = 0; kind < FRAME_KINDS; kind++)
		client_list_init(&session->sent[kind]);
}

/* A long frame for another ring may delay an answer, but shows that the front works. */
static void follow_signs(struct session *session)
{
	uint64_t alive_ns = session->slot.line == NULL
				    ? 0
				    : slot_signs(&session->slot)->alive_ns;

	if (alive_ns > session->alive_ns && session->silent_ns != 0 &&
	    alive_ns > session->silent_ns)
		session->silent_ns = alive_ns;
	session->alive_ns = alive_ns;
}

static int note_silence(struct session *session)
{
	return dial_time_out(&session->slot.peer, slot_stage(&session->slot));
}

/* Whether a hung front has used up the time by which a call may be late. */
static bool is_overdue(const struct session *session,
		       const struct petal_client_call *call)
{
	uint64_t now_ns = petal_clock_now_ns();

	return call->deadline_ns <= now_ns && session->silent_ns != 0 &&
	       now_ns >= session->silent_ns + STALL_NS;
}

/* Tells the front whether to keep the leases of keyed messages. A front's workers outlive it. */
static void close_slot(const struct petal_client *client, struct slot *slot)
{
	struct petal_receipt receipts[PETAL_CLIENT_RECEIPTS_MAX];

	if (slot->line == NULL)
		return;
	if (client_settings(client)->front ||
	    (client_holds(client) && !client_is_closing(client)))
		slot_close(slot, NULL, 0);
	else
		slot_close(slot, receipts, client_receipts(client, receipts));
}

/* The ring may have served an owner's take, or may still do so. Returns false in a front. */
static bool begin_round(struct petal_client *client,
			const struct petal_client_call *call)
{
	uint32_t *round = client_round(client, call);

	if (round)
		++*round;
	return round != NULL;
}

/* Its calls wait again. A request to petald may have taken effect, so client_end() decides. */
static void session_end(struct session *session)
{
	struct remote *remote = session->remote;
	struct petal_client *client = remote->backend.client;

	follow_signs(session);
	close_slot(client, &session->slot);
	client_timer(client, &session->timer, PETAL_CLOCK_NEVER);
	for (unsigned kind = 0; kind < FRAME_KINDS; kind++) {
		struct client_list *sent = &session->sent[kind];

		while (!client_list_is_empty(sent)) {
			struct petal_client_call *call =
				client_call_of(sent->previous);

			errand_of(call)->is_repeated = true;
			if (call->verb == PETAL_CLIENT_ASK)
				client_end(client, call, -PETAL_EUNKNOWN,
					   session->slot.peer.why);
			else if (client_is_owners_take(call) &&
				 !begin_round(client, call))
				client_end(client, call, CLIENT_TAKE_LOST,
					   NULL);
			else if (is_overdue(session, call))
				client_give_up(client, call);
			else
				let_wait(remote, call);
		}
	}
	free(session->tags);
	session_clear(session);
}

static void swap_sessions(struct remote *remote)
{
	struct session *current = remote->current;

	remote->current = remote->other;
	remote->other = current;
	remote->current->is_retired = false;
}

static void report_loss(struct petal_client *client, struct client_timer *timer)
{
	struct remote *remote = CLIENT_OF(timer, struct remote, loss);

	(void)client;
	remote->lose(remote->context, remote->lost,
		     remote->current->slot.peer.why);
}

static void plan_next_dial(struct remote *remote)
{
	unsigned count = remote->book.host_count;
	unsigned rounds = ++remote->failures / count;
	uint32_t rest_ns = rounds < 6 ? REST_NS << rounds : REST_NS_MAX;

	remote->next_host = (remote->next_host + 1) % count;
	/* Chance keeps many clients from coming all at once. */
	if (remote->failures % count == 0)
		remote->dial_ns = petal_clock_now_ns() + rest_ns / 2 +
				  randombytes_uniform(rest_ns / 2);
}

static void session_fail(struct session *session, int err)
{
	struct remote *remote = session->remote;
	struct petal_client *client = remote->backend.client;
	bool was_retired = session->is_retired, was_scout = session->is_scout;

	if (session == remote->current && !remote->other->is_retired)
		client_wait_for(client, -ETIMEDOUT, session->slot.peer.why);
	session_end(session);
	if (was_scout) {
		remote->scout_failures++;
		return;
	}
	remote->hold_ns = 0;
	if (session != remote->current) {
		if (!was_retired)
			remote->move_ns = petal_clock_now_ns() + SHUN_NS;
		return;
	}
	if (remote->scout_ns > petal_clock_now_ns() + REST_NS_MAX)
		remote->scout_ns = 0;
	if (remote->other->is_retired) {
		swap_sessions(remote);
		return;
	}
	if (remote->lose) {
		set_route(remote, NULL);
		remote->lost = err;
		client_timer(client, &remote->loss, 0);
		return;
	}
	client_miss_ring(client);
	if (session->slot.peer.has_next_address &&
	    !session->slot.peer.is_key_refused)
		return;
	plan_next_dial(remote);
	remote->refusals = err == -EACCES || err == -EPROTONOSUPPORT ||
					   err == -PETAL_EVERSION
				   ? remote->refusals + 1
				   : 0;
	if (session->slot.peer.is_key_refused ||
	    remote->refusals >= remote->book.host_count)
		end_waiting(remote, false, err, session->slot.peer.why);
}

static uint64_t patience_ns(const struct session *session)
{
	const struct remote *remote = session->remote;
	unsigned rounds = remote->failures / remote->book.host_count;

	if (remote->lose && slot_stage(&session->slot) == DIAL_CONNECT)
		return CONNECT_NS;
	return PATIENCE_NS << (is_up(session) ? 0 : rounds < 2 ? rounds : 2);
}

/* Whether a healthy front would answer at once. */
static bool expects_answer(const struct session *session)
{
	return session->is_reaching || has_calls(session->sent, FRAME_WAITS) ||
	       !client_list_is_empty(&session->sent[FRAME_ASKS]);
}

/* A front with many clients lets them ping less often. */
static uint64_t ping_due_ns(const struct session *session)
{
	uint64_t every_ns = session->ping_every_ns > PING_NS
				    ? session->ping_every_ns
				    : PING_NS;
	uint64_t phase_ns = slot_signs(&session->slot)->dialed_ns % PING_NS;

	if (expects_answer(session))
		return session->pinged_ns +
		       (every_ns < PING_NS_URGENT ? every_ns : PING_NS_URGENT);
	if (client_list_is_empty(&session->sent[FRAME_WAITS]) &&
	    (session->is_scout ||
	     !client_holds(session->remote->backend.client)))
		return PETAL_CLOCK_NEVER;
	/* The sessions of one connection ping together, because they round to the same times. */
	return (session->pinged_ns + every_ns + phase_ns) / (PING_NS / 2) *
		       (PING_NS / 2) -
	       phase_ns;
}

/* The timer only moves to earlier times, because the next flush sets it again. */
static void session_arm(struct session *session)
{
	uint64_t at_ns = session->silent_ns != 0
				 ? session->silent_ns + patience_ns(session)
				 : ping_due_ns(session);

	if (at_ns == PETAL_CLOCK_NEVER ||
	    (session->timer_ns != 0 && session->timer_ns <= at_ns))
		return;
	session->timer_ns = at_ns;
	client_timer(session->remote->backend.client, &session->timer, at_ns);
}

static void session_rise(struct slot *slot, uint64_t now_ns)
{
	struct session *session = CLIENT_OF(slot, struct session, slot);
	struct remote *remote = session->remote;

	session->silent_ns = 0;
	session->pinged_ns = session->answer_ns = now_ns;
	if (session->is_reaching || session->is_scout)
		return;
	remote->failures = remote->refusals = 0;
	client_wait_for(remote->backend.client, 0, NULL);
}

static void session_begin(struct session *session, struct dial_host *host)
{
	int err = slot_open(&session->slot, host);

	session->silent_ns = petal_clock_now_ns();
	session->is_reaching = session->remote->book.hello.ring[0] != '\0';
	if (err < 0) {
		session_fail(session, err);
		return;
	}
	if (is_up(session))
		session_rise(&session->slot, session->silent_ns);
	session_arm(session);
}

static void recall(struct petal_client_call *call)
{
	struct errand *errand = errand_of(call);

	if (!errand->is_recalled)
		slot_note(&errand->session->slot, FRAME_CANCEL, errand->tag);
	errand->is_recalled = true;
}

static void recall_all(struct session *session)
{
	struct client_list *waits = &session->sent[FRAME_WAITS];

	for (struct client_list *link = waits->next; link != waits;
	     link = link->next)
		recall(client_call_of(link));
}

void client_remote_recall(struct client_backend *backend)
{
	struct remote *remote = CLIENT_OF(backend, struct remote, backend);

	remote->is_leaving = true;
	if (client_remote_has_takes(backend))
		recall_all(remote->current);
}

bool client_remote_has_takes(struct client_backend *backend)
{
	struct remote *remote = CLIENT_OF(backend, struct remote, backend);
	struct client_list *waits = &remote->current->sent[FRAME_WAITS];

	for (struct client_list *link = waits->next; link != waits;
	     link = link->next) {
		if (client_call_of(link)->verb == PETAL_CLIENT_TAKE)
			return true;
	}
	return false;
}

/* The other session has reached the ring. */
static void move(struct remote *remote)
{
	struct session *old = remote->current;

	swap_sessions(remote);
	remote->hold_ns = 0;
	if (!is_up(old)) {
		session_end(old);
		return;
	}
	old->is_retired = true;
	old->answer_ns = petal_clock_now_ns();
	recall_all(old);
}

static void begin_move(struct remote *remote, uint64_t now_ns)
{
	struct session *current = remote->current, *other = remote->other;
	struct dial_host host;

	if (remote->lose || !current->primary[0] || now_ns < remote->move_ns ||
	    (slot_stage(&other->slot) != DIAL_NONE && !other->is_retired) ||
	    has_calls(other->sent, FRAME_KINDS))
		return;
	remote->move_ns = now_ns + MOVE_NS;
	/* The front's loopback is not that of this host. */
	if (!dial_host_read(current->primary, strlen(current->primary),
			    &host) ||
	    (petal_host_is_loopback(current->primary) &&
	     !current->slot.peer.is_loopback))
		return;
	/* The leases of the retired session are of an earlier epoch, so they stay (held.h). */
	session_end(other);
	if (current->tag_count == 0)
		remote->hold_ns = now_ns + HOLD_NS;
	session_begin(other, &host);
}

/* Makes the ring of a session that of the client. */
static void enter_ring(struct session *session)
{
	struct remote *remote = session->remote;
	struct petal_client *client = remote->backend.client;
	struct client_ring ring = session->ring;
	const char *primary = session->primary;

	/* A move to the former primary, or its failure, must not delay the next one. */
	if (session == remote->current && client_ring(client) &&
	    ring.epoch > client_ring(client)->epoch) {
		remote->move_ns = remote->hold_ns = 0;
		if (!remote->other->is_retired)
			session_end(remote->other);
	}
	/* route/route.c will leave this front, which would then give back what was resumed here. */
	if (remote->is_left && primary[0])
		ring.epoch = client_ring(client) ? client_ring(client)->epoch
						 : 0;
	session->has_ring = client_reach(client, &ring) == 0;
	client_resume(client,
		      primary[0] ? petal_clock_now_ns() + RESUME_NS : 0);
	if (session != remote->current)
		move(remote);
	client_wait_for(client, 0, NULL);
	if (session->has_ring)
		set_route(remote, &session->slot.peer.host);
	else
		end_waiting(
			remote, true, -EIDRM,
			"the ring was deleted, and another ring has its name");
	remote->failures = remote->refusals = 0;
}

/* Scouts. */

/* When the current session counts as stalled, unless its front says something before. */
static uint64_t stall_ns(const struct remote *remote)
{
	const struct session *session = remote->current;
	uint64_t since_ns = session->silent_ns;

	if (!has_calls(remote->waiting, FRAME_KINDS) &&
	    !has_calls(session->sent, FRAME_KINDS) &&
	    !client_holds(remote->backend.client))
		return PETAL_CLOCK_NEVER;
	/* A client that may ping only rarely keeps a scout, whose front announces each epoch. */
	if (session->stuck_ns != 0 ||
	    (session->ping_every_ns > PING_NS && !remote->lose) ||
	    (remote->failures > 0 && remote->book.front_count > 0))
		return 0;
	if (is_up(session) && expects_answer(session) && !session->is_full &&
	    (since_ns == 0 || session->answer_ns < since_ns))
		since_ns = session->answer_ns;
	return since_ns == 0 ? PETAL_CLOCK_NEVER : since_ns + STALL_NS;
}

bool client_remote_is_stalled(struct client_backend *backend)
{
	return stall_ns(CLIENT_OF(backend, struct remote, backend)) <=
	       petal_clock_now_ns();
}

bool client_remote_is_ready(struct client_backend *backend)
{
	const struct session *session =
		CLIENT_OF(backend, struct remote, backend)->current;

	return is_up(session) && session->has_ring && session->stuck_ns == 0;
}

/* Most requests to petald cannot be repeated, so a front that answers may finish them. */
static bool may_leave(const struct session *session)
{
	const struct client_list *asks = &session->sent[FRAME_ASKS];

	for (struct client_list *link = asks->next; link != asks;
	     link = link->next) {
		struct petal_client_call *call = client_call_of(link);

		if (call->verb == PETAL_CLIENT_ASK &&
		    !client_state(call)->is_idempotent)
			return session->silent_ns != 0 &&
			       petal_clock_now_ns() >
				       session->silent_ns + STALL_NS;
	}
	return true;
}

static bool is_better(const struct session *scout, uint64_t now_ns)
{
	const struct session *current = scout->remote->current;
	const struct client_ring *known =
		client_ring(scout->remote->backend.client);

	if (!scout->remote->book.hello.ring[0])
		return is_up(scout) && !is_up(current);
	if (scout->ring_ns == 0 ||
	    (known && scout->ring.epoch < known->epoch) || !may_leave(current))
		return false;
	if (current->ring_ns == 0)
		return true;
	if (scout->ring.epoch > current->ring.epoch)
		return now_ns >= scout->ring_ns + GRACE_NS;
	return current->stuck_ns != 0 && current->stuck_ns < scout->ring_ns &&
	       current->state_ns >= scout->ring_ns + GRACE_NS;
}

/* Whether a scout's news are too old to say that its front reaches the ring. */
static bool is_outdated(const struct session *scout, uint64_t now_ns)
{
	const struct session *current = scout->remote->current;
	const struct client_ring *known =
		client_ring(scout->remote->backend.client);

	return scout->ring_ns != 0 && now_ns > scout->ring_ns + PING_NS &&
	       ((known && scout->ring.epoch < known->epoch) ||
		(scout->ring_ns <= current->stuck_ns &&
		 scout->ring.epoch <= current->ring.epoch));
}

static void promote(struct session *scout)
{
	struct remote *remote = scout->remote;

	note_silence(remote->current);
	session_end(remote->current);
	if (!remote->other->is_retired ||
	    has_calls(remote->other->sent, FRAME_KINDS))
		session_end(remote->other);
	scout->is_scout = false;
	remote->current = scout;
	remote->failures = remote->refusals = 0;
	remote->hold_ns = 0;
	client_wait_for(remote->backend.client, 0, NULL);
	if (scout->ring_ns != 0)
		enter_ring(scout);
}

static unsigned sessions_at(const struct remote *remote,
			    const struct dial_host *host)
{
	unsigned count = 0;

	for (unsigned i = 0; i < 2 + SCOUTS; i++) {
		const struct session *session = &remote->sessions[i];

		count += slot_stage(&session->slot) != DIAL_NONE &&
			 !session->is_retired &&
			 session->slot.peer.host.port == host->port &&
			 strcmp(session->slot.peer.host.name, host->name) == 0;
	}
	return count;
}

static bool is_front(const struct dial_book *book, const struct dial_host *host)
{
	for (unsigned i = 0; i < book->front_count; i++) {
		if (book->fronts[i].port == host->port &&
		    strcmp(book->fronts[i].name, host->name) == 0)
			return true;
	}
	return false;
}

/*
 * Alternates between the cluster's fronts and the hosts of the client's address, which may be the
 * only ones within its reach. A single host may lead to several fronts, by DNS or a load balancer.
 */
static struct dial_host *choose_host(struct remote *remote)
{
	const struct dial_book *book = &remote->book;

	for (unsigned i = 0; i < 2 * (book->front_count + book->host_count);
	     i++) {
		unsigned turn = remote->scout_turn++;
		bool is_listed = turn % 2 == 0 && book->front_count > 0;
		struct dial_host *host =
			is_listed ? &book->fronts[turn / 2 % book->front_count]
				  : &book->hosts[turn / 2 % book->host_count];
		bool is_shared =
			!is_listed && book->host_count == 1 &&
			(!dial_host_is_numeric(host) ||
			 (is_up(remote->current) && !is_front(book, host)));

		if (sessions_at(remote, host) <= is_shared)
			return host;
	}
	return NULL;
}

static void begin_scout(struct session *scout, uint64_t now_ns)
{
	struct remote *remote = scout->remote;
	const struct session *current = remote->current;
	struct dial_host *host = choose_host(remote);
	uint64_t pause_ns = remote->scout_failures < 2 * SCOUTS ? STAGGER_NS
								: STALL_NS;

	/* The clients of a crowded front must not add a storm of handshakes to its load. */
	if (current->ping_every_ns > PING_NS && current->stuck_ns == 0)
		pause_ns = current->ping_every_ns;
	remote->scout_ns = now_ns + pause_ns;
	if (!host)
		return;
	scout->is_scout = true;
	session_begin(scout, host);
}

/* Whether a scout will hear of the next epoch, even if the primary's host is dead. */
static bool is_posted(const struct session *scout)
{
	return scout->ring_ns != 0 && scout->primary[0];
}

/* Begins, promotes and ends scouts. Returns when to look again. */
static uint64_t tend_scouts(struct remote *remote, uint64_t now_ns)
{
	uint64_t next_ns = stall_ns(remote), grace_ns = PETAL_CLOCK_NEVER;
	bool is_stalled = next_ns <= now_ns, needs_scout = is_stalled;
	struct session *unused = NULL;

	if (is_stalled)
		remote->stalled_ns = now_ns;
	if (remote->stalled_ns == 0)
		return next_ns;
	if (now_ns >= remote->stalled_ns + SCOUT_NS)
		remote->stalled_ns = remote->scout_failures = 0;
	for (unsigned i = 0; i < 2 + SCOUTS; i++) {
		struct session *one = &remote->sessions[i];

		if (one == remote->current || one == remote->other)
			continue;
		if (one->is_scout && is_better(one, now_ns)) {
			promote(one);
			return now_ns;
		}
		if (one->is_scout &&
		    (remote->stalled_ns == 0 || is_outdated(one, now_ns)))
			session_end(one);
		if (!one->is_scout)
			unused = one;
		if (one->ring.epoch > remote->current->ring.epoch)
			grace_ns = now_ns + GRACE_NS;
		needs_scout &= !is_posted(one);
	}
	if (needs_scout && unused && now_ns >= remote->scout_ns)
		begin_scout(unused, now_ns);
	if (is_stalled)
		next_ns = needs_scout && unused ? remote->scout_ns
						: PETAL_CLOCK_NEVER;
	else if (remote->stalled_ns != 0 && next_ns == PETAL_CLOCK_NEVER)
		next_ns = remote->stalled_ns + SCOUT_NS;
	return grace_ns < next_ns ? grace_ns : next_ns;
}

/* Frames from the front. Each function returns 0, or an error after dial_fail(). */

static int on_ring(struct session *session, const struct frame *frame,
		   uint64_t now_ns)
{
	struct client_ring ring;
	const char *primary = frame_ring_read(frame, &ring);

	if (frame->length == FRAME_OLD_RING_BYTES)
		return dial_refuse_old(&session->slot.peer);
	if (!primary || ring.id == 0)
		return dial_lose_peer(&session->slot.peer, -EBADMSG);
	if (session->is_retired)
		return 0;
	if (session->ring_ns == 0 || ring.epoch != session->ring.epoch) {
		session->ring_ns = now_ns;
		session->stuck_ns = 0;
	}
	session->is_reaching = false;
	session->ring = ring;
	strcpy(session->primary, primary);
	if (!session->is_scout)
		enter_ring(session);
	return 0;
}

static int on_map(struct session *session, const struct frame *frame)
{
	struct petal_client *client = session->remote->backend.client;
	const uint64_t *map = frame->body;

	if (frame->length != sizeof(*map))
		return dial_lose_peer(&session->slot.peer, -EBADMSG);
	if (session->has_ring)
		client_learn_map(client, *map);
	else
		client_hear_map(client, *map);
	return 0;
}

static int on_bye(struct session *session, const struct frame *frame,
		  uint64_t now_ns)
{
	const char *text = NULL;
	const struct frame_note *note = frame_note_read(frame, &text);

	if (note && note->status == -ENOMEM) {
		session->remote->small_window_ns = now_ns + SMALL_WINDOW_NS;
		session->remote->dial_ns = session->remote->scout_ns =
			now_ns + REST_NS_MAX;
	}
	return dial_bye(&session->slot.peer, frame);
}

static int on_no_ring(struct session *session, const struct frame *frame)
{
	struct remote *remote = session->remote;
	const char *text = NULL;
	const struct frame_note *note = frame_note_read(frame, &text);

	if (!note || note->status == 0)
		return dial_lose_peer(&session->slot.peer, -EBADMSG);
	session->is_reaching = false;
	if (session != remote->current)
		return dial_fail(&session->slot.peer, -ETIMEDOUT, "says: %s",
				 text);
	remote->failures = remote->refusals = 0;
	/* The front's answer replaces any earlier reason for waiting. */
	if (note->status == -ETIMEDOUT ||
	    petal_client_waits(remote->backend.client) == -ETIMEDOUT)
		client_wait_for(remote->backend.client, -ETIMEDOUT, text);
	if (note->status != -ETIMEDOUT)
		end_waiting(remote, true, note->status, text);
	return 0;
}

static int on_state(struct session *session, const struct frame *frame,
		    uint64_t now_ns)
{
	const char *text = NULL;
	const struct frame_note *note = frame_note_read(frame, &text);

	if (!note)
		return dial_lose_peer(&session->slot.peer, -EBADMSG);
	session->ping_every_ns = PETAL_MS(note->value) < PING_NS_MAX
					 ? PETAL_MS(note->value)
					 : PING_NS_MAX;
	session->is_full = note->status == -EAGAIN;
	if (note->status != -ETIMEDOUT)
		session->stuck_ns = 0;
	else if (session->stuck_ns == 0)
		session->stuck_ns = now_ns;
	session->state_ns = now_ns;
	if (session == session->remote->current)
		client_wait_for(session->remote->backend.client, note->status,
				note->status != 0 ? text : NULL);
	return 0;
}

/* Whether a call that waits has ended only because the front has cut it short. */
static bool is_unfinished(const struct petal_client_call *call, int result)
{
	if (call->verb == PETAL_CLIENT_TAKE ||
	    call->verb == PETAL_CLIENT_READ ||
	    (call->verb == PETAL_CLIENT_GET &&
	     call->until == PETAL_STATE_EXISTS))
		return result == 0 || result == -ETIMEDOUT;
	if (call->verb == PETAL_CLIENT_AWAIT)
		return result >= 0 && (uint32_t)result < call->until;
	return result == -ETIMEDOUT;
}

static bool must_repeat(const struct petal_client *client,
			struct petal_client_call *call, int result,
			uint64_t now_ns)
{
	/* A front cannot give a take a newer round. */
	if (client_is_owners_take(call) && client_settings(client)->front)
		return false;
	/* A take that a move has recalled still has to look at its queue. */
	return errand_of(call)->kind == FRAME_WAITS &&
	       is_unfinished(call, result) &&
	       (now_ns < call->deadline_ns ||
		((call->verb == PETAL_CLIENT_TAKE ||
		  call->verb == PETAL_CLIENT_READ) &&
		 errand_of(call)->is_recalled)) &&
	       !client_state(call)->is_cancelled;
}

static void free_tag(struct session *session, const struct errand *errand)
{
	session->tags[errand->tag] =
		(struct tag){ .next_free = session->first_free };
	session->first_free = errand->tag + 1;
	session->costs[errand->kind] -=
		frame_cost(errand->kind, errand->length);
}

static bool fits(const struct petal_client_call *call,
		 const struct frame_answer *answer, const char *text)
{
	if (answer->result < 0)
		return answer->message_count == 0;
	if (call->verb == PETAL_CLIENT_TAKE)
		return answer->message_count == answer->result &&
		       answer->message_count <= call->most;
	if (client_only_reads(call))
		return answer->message_count == answer->result &&
		       answer->message_count <= (call->verb == PETAL_CLIENT_GET
							 ? 1
							 : call->most);
	return answer->message_count == 0 &&
	       (text || frame_kind(call) != FRAME_ASKS);
}

/* Whether a refusal of a repeated forward leaves open what its first try has done. */
static bool is_inconclusive(int result)
{
	return result == -EAGAIN || result == -ENOMEM || result == -EPERM;
}

static int on_answer(struct session *session, const struct frame *frame,
		     uint64_t now_ns)
{
	struct petal_client_message messages[PETAL_CLIENT_TAKE_MAX];
	const struct petal_client_message *list[PETAL_CLIENT_TAKE_MAX];
	struct remote *remote = session->remote;
	struct petal_client *client = remote->backend.client;
	const char *text = NULL;
	const struct frame_answer *answer =
		frame_answer_read(frame, now_ns, messages, &text);
	struct petal_client_call *call =
		answer && answer->tag < session->tag_count
			? session->tags[answer->tag].call
			: NULL;

	if (!call || !fits(call, answer, text))
		return dial_lose_peer(&session->slot.peer, -EBADMSG);
	free_tag(session, errand_of(call));
	session->answer_ns = now_ns;
	client_loop(client)->polling.has_event = true;
	/* A read that finds nothing gets a name for its position, but an answer has no stamp. */
	if (call->verb == PETAL_CLIENT_READ && call->lsn == 0 &&
	    answer->message_count == 0 && answer->lsn != 0) {
		call->lsn = answer->lsn;
		call->index = answer->index;
		call->for_ns = 0;
	}
	if (call->verb == PETAL_CLIENT_TAKE &&
	    answer->result == FRAME_TAKE_AGAIN) {
		if (client_state(call)->is_cancelled)
			client_give_up(client, call);
		else
			let_wait(remote, call);
		return 0;
	}
	if ((answer->result == CLIENT_TAKE_LOST && begin_round(client, call)) ||
	    must_repeat(client, call, answer->result, now_ns)) {
		let_wait(remote, call);
		return 0;
	}
	if (errand_of(call)->is_repeated && is_inconclusive(answer->result)) {
		client_remote_refuse(client, call, answer->result, text);
		return 0;
	}
	if (call->verb == PETAL_CLIENT_TAKE && answer->result == -ETIMEDOUT &&
	    client_state(call)->is_cancelled) {
		client_give_up(client, call);
		return 0;
	}
	for (unsigned i = 0; i < answer->message_count; i++)
		list[i] = &messages[i];
	session->has_delivered |= answer->message_count > 0 &&
				  !client_only_reads(call);
	if (call->verb == PETAL_CLIENT_SCAN && answer->result >= 0)
		call->cursor = answer->lsn;
	if (call->verb == PETAL_CLIENT_FORWARD ||
	    call->verb == CLIENT_OUTCOME) {
		call->lsn = answer->lsn;
		call->index = answer->index;
	}
	if (answer->result == 0 && errand_of(call)->kind == FRAME_PUTS) {
		session->is_full = false;
		session->stuck_ns = 0;
		client_wait_for(client, 0, NULL);
	}
	client_state(call)->is_unread =
		answer->message_count > 0 && !client_only_reads(call) &&
		slot_signs(&session->slot)->gap_ns >
			errand_of(call)->sent_ns + CLIENT_UNREAD_NS;
	call->messages = answer->message_count > 0 ? list : NULL;
	call->answer = answer->result >= 0 ? text : NULL;
	client_end(client, call, answer->result, text);
	return 0;
}

static int on_frame(struct session *session, const struct frame *frame,
		    uint64_t now_ns)
{
	switch (frame->type) {
	case FRAME_ANSWER:
		return on_answer(session, frame, now_ns);
	case FRAME_RING:
		return on_ring(session, frame, now_ns);
	case FRAME_MAP:
		return on_map(session, frame);
	case FRAME_NO_RING:
		return on_no_ring(session, frame);
	case FRAME_STATE:
		return on_state(session, frame, now_ns);
	case FRAME_BYE:
		return on_bye(session, frame, now_ns);
	default:
		return dial_lose_peer(&session->slot.peer, -EBADMSG);
	}
}

/* A front also announces epochs, and ends waits, if nothing gets through to it. */
static bool is_news(const struct session *session, const struct frame *frame)
{
	const struct frame_answer *answer = frame->body;
	struct petal_client_call *call;

	if (frame->type != FRAME_ANSWER || frame->length < sizeof(*answer))
		return frame->type == FRAME_RING || frame->type == FRAME_MAP;
	call = answer->tag < session->tag_count
		       ? session->tags[answer->tag].call
		       : NULL;
	return call && errand_of(call)->kind == FRAME_WAITS &&
	       errand_of(call)->sent_ns < session->pinged_ns &&
	       answer->message_count == 0;
}

static int session_hear(struct slot *slot, const struct frame *frame,
			uint64_t now_ns)
{
	struct session *session = CLIENT_OF(slot, struct session, slot);

	if (session->is_reaching || !is_news(session, frame)) {
		slot_signs(slot)->alive_ns = now_ns;
		session->silent_ns = 0;
	}
	return on_frame(session, frame, now_ns);
}

static void session_lose(struct slot *slot, int err)
{
	session_fail(CLIENT_OF(slot, struct session, slot), err);
}

/* The program may not have stepped for long, so an answer may have come. */
static void session_tick(struct petal_client *, struct client_timer *timer)
{
	struct session *session = CLIENT_OF(timer, struct session, timer);
	uint64_t now_ns = petal_clock_now_ns();

	session->timer_ns = 0;
	if (session->silent_ns != 0)
		slot_receive(&session->slot);
	if (session->slot.line == NULL)
		return;
	follow_signs(session);
	if (session->silent_ns != 0 &&
	    now_ns >= session->silent_ns + patience_ns(session)) {
		slot_shun(&session->slot);
		session_fail(session, note_silence(session));
	} else if (session->silent_ns == 0 && now_ns >= ping_due_ns(session)) {
		slot_frame(&session->slot, FRAME_PING, 0);
		session->silent_ns = session->pinged_ns = now_ns;
	}
}

/* Calls to the front. */

static bool take_tag(struct session *session, struct petal_client_call *call)
{
	uint32_t tag = session->first_free ? session->first_free - 1
					   : session->tag_count;

	if (tag == session->tag_room) {
		struct tag *tags =
			reallocarray(session->tags, 2 * tag + 4, sizeof(*tags));

		if (!tags)
			return false;
		session->tags = tags;
		session->tag_room = 2 * tag + 4;
	}
	if (session->first_free)
		session->first_free = session->tags[tag].next_free;
	else
		session->tag_count++;
	session->tags[tag].call = call;
	errand_of(call)->tag = tag;
	return true;
}

static uint64_t wait_ns_of(struct petal_client_call *call, uint64_t now_ns)
{
	/* A refusal would leave open what the first try has done. */
	if (client_wants_certainty(call) && errand_of(call)->is_repeated &&
	    !client_state(call)->is_cancelled)
		return PETAL_CLOCK_NEVER;
	if (client_state(call)->is_cancelled || call->deadline_ns <= now_ns)
		return 0;
	return call->deadline_ns == PETAL_CLOCK_NEVER
		       ? PETAL_CLOCK_NEVER
		       : call->deadline_ns - now_ns;
}

static bool send_call(struct session *session, struct petal_client_call *call,
		      uint64_t now_ns)
{
	struct remote *remote = session->remote;
	struct frame_name *name = frame_name_of(call);
	struct errand *errand = errand_of(call);
	bool is_forward = call->verb == PETAL_CLIENT_FORWARD;
	void *to =
		take_tag(session, call)
			? slot_frame(&session->slot, FRAME_CALL, errand->length)
			: NULL;
	const uint32_t *round = client_round(remote->backend.client, call);
	struct frame_call *head = to;
	uint64_t for_ns = call->for_ns;

	if (!to)
		return false;
	client_loop(remote->backend.client)->polling.has_event = true;
	if (is_forward)
		for_ns = client_name_send(remote->backend.client, call, now_ns);
	else if (call->verb == PETAL_CLIENT_ASK)
		for_ns = client_repeated_ns(call);
	client_state(call)->is_doubtful |= is_forward;
	to = frame_call_write(to, call, errand->tag, wait_ns_of(call, now_ns),
			      name);
	head->for_ns = for_ns;
	if (round)
		head->index = *round;
	for (unsigned i = 0; is_forward && i < call->output_count; i++) {
		struct frame_gap gap;

		to = frame_output_write(to, &call->outputs[i], &gap);
		slot_fill(&session->slot, &gap);
	}
	session->has_delivered |= call->verb == PETAL_CLIENT_EXTEND;
	errand->session = session;
	errand->sent_ns = now_ns;
	session->costs[errand->kind] +=
		frame_cost(errand->kind, errand->length);
	insert(&session->sent[errand->kind], call);
	return true;
}

/* Whether an output of an earlier call could arrive after those of @call. */
static bool would_overtake(const struct remote *remote,
			   struct petal_client_call *call)
{
	bool is_put = errand_of(call)->kind == FRAME_PUTS;
	struct petal_client_call *rival = client_list_first(
		&remote->waiting[is_put ? FRAME_PASSES : FRAME_PUTS]);

	if (!is_put && (remote->current->is_full || remote->other->is_full))
		return false;
	return (rival && serial_of(rival) < serial_of(call)) ||
	       has_calls(remote->other->sent, FRAME_ACKS);
}

static uint32_t window_of(const struct remote *remote, enum frame_kind kind)
{
	return kind < FRAME_ACKS && remote->small_window_ns != 0
		       ? SMALL_WINDOW
		       : frame_window(kind);
}

static struct petal_client_call *next_call(const struct remote *remote)
{
	const struct session *session = remote->current;
	struct petal_client_call *next = NULL;

	for (unsigned kind = 0; kind < FRAME_KINDS; kind++) {
		const struct client_list *list = &remote->waiting[kind];
		struct petal_client_call *call = client_list_first(list);

		if (kind == FRAME_WAITS && remote->is_leaving)
			continue;
		/* Only a request to petald can do without the ring. */
		while (call && !session->has_ring &&
		       call->verb != PETAL_CLIENT_ASK) {
			struct client_list *link =
				client_state(call)->link.next;

			call = kind != FRAME_ASKS || link == list
				       ? NULL
				       : client_call_of(link);
		}
		if (call && session->costs[kind] < window_of(remote, kind) &&
		    (kind >= FRAME_ACKS || !would_overtake(remote, call)) &&
		    (!next || serial_of(call) < serial_of(next)))
			next = call;
	}
	return next;
}

/* Their timers would recall them only after the flush. */
static void recall_cancelled(struct session *session)
{
	struct client_list *waits = &session->sent[FRAME_WAITS];

	for (struct client_list *link = waits->next; link != waits;
	     link = link->next) {
		if (client_state(client_call_of(link))->is_cancelled)
			recall(client_call_of(link));
	}
}

static void send_calls(struct remote *remote, uint64_t now_ns)
{
	struct session *session = remote->current;
	struct petal_client_call *call;
	bool has_recalled = false;

	if (!has_calls(session->sent, FRAME_KINDS) && !session->is_reaching &&
	    (has_calls(remote->waiting, FRAME_KINDS) ||
	     !client_holds(remote->backend.client)))
		session->pinged_ns = now_ns;
	if (!expects_answer(session))
		session->answer_ns = now_ns;
	if (now_ns >= remote->small_window_ns)
		remote->small_window_ns = 0;
	while ((call = next_call(remote)) != NULL) {
		enum client_strays strays =
			client_strays(remote->backend.client, call);

		/* A cancelled take must not get the released messages. */
		if (call->verb == PETAL_CLIENT_RELEASE && !has_recalled) {
			recall_cancelled(session);
			has_recalled = true;
		}
		if (strays == CLIENT_STRAYS_ALL)
			client_end(remote->backend.client, call, -ENXIO, NULL);
		else if (strays == CLIENT_STRAYS_SOME)
			client_remote_refuse(remote->backend.client, call,
					     -ENXIO, NULL);
		else if (!send_call(session, call, now_ns)) {
			session_fail(session,
				     dial_lose_peer(&session->slot.peer,
						    -ENOMEM));
			client_timer(remote->backend.client, &remote->wake, 0);
			return;
		}
	}
	if (!session->has_ring && !session->is_reaching &&
	    remote->book.hello.ring[0] &&
	    has_calls(remote->waiting, FRAME_KINDS)) {
		slot_frame(&session->slot, FRAME_REACH, 0);
		session->is_reaching = true;
	}
}

/*
 * A retired front may answer pings, and yet fail to pass its calls on. They then go to the current
 * one. Returns when to look again.
 */
static uint64_t tend_retired(struct remote *remote, uint64_t now_ns)
{
	struct session *old = remote->other;
	bool has_leases = old->has_delivered &&
			  client_holds(remote->backend.client);
	uint64_t end_ns =
		old->answer_ns + (has_leases ? PATIENCE_NS : STALL_NS);

	if (!old->is_retired || !has_calls(old->sent, FRAME_KINDS) ||
	    old->is_full || !may_leave(old))
		return PETAL_CLOCK_NEVER;
	if (now_ns < end_ns)
		return end_ns;
	note_silence(old);
	session_end(old);
	return PETAL_CLOCK_NEVER;
}

static void session_flush(struct session *session)
{
	if (session->is_retired && !session->has_delivered &&
	    !has_calls(session->sent, FRAME_KINDS))
		session_end(session);
	if (session->slot.line != NULL)
		session_arm(session);
}

static void begin_dial(struct remote *remote, uint64_t now_ns)
{
	if (remote->lost != 0 ||
	    (!remote->is_new && !has_calls(remote->waiting, FRAME_KINDS)))
		return;
	if (now_ns >= remote->dial_ns) {
		remote->is_new = false;
		if (remote->failures <= 1)
			remote->begun_ns = now_ns;
		session_begin(remote->current,
			      &remote->book.hosts[remote->next_host]);
	}
	if (slot_stage(&remote->current->slot) == DIAL_NONE)
		client_timer(remote->backend.client, &remote->wake,
			     remote->dial_ns);
}

/* The operations. */

static void remote_flush(struct client_backend *backend)
{
	struct remote *remote = CLIENT_OF(backend, struct remote, backend);
	uint64_t now_ns = petal_clock_now_ns();

	follow_signs(remote->current);
	follow_signs(remote->other);
	client_timer(backend->client, &remote->retirement,
		     tend_retired(remote, now_ns));
	if (slot_stage(&remote->current->slot) == DIAL_NONE)
		begin_dial(remote, now_ns);
	if (is_up(remote->current)) {
		begin_move(remote, now_ns);
		if (now_ns >= remote->hold_ns)
			send_calls(remote, now_ns);
		else
			client_timer(backend->client, &remote->wake,
				     remote->hold_ns);
	}
	if (!remote->lose)
		client_timer(backend->client, &remote->scouting,
			     tend_scouts(remote, now_ns));
	for (unsigned i = 0; i < 2 + SCOUTS; i++)
		session_flush(&remote->sessions[i]);
}

static void remote_start(struct client_backend *backend,
			 struct petal_client_call *call)
{
	struct remote *remote = CLIENT_OF(backend, struct remote, backend);
	uint64_t length = frame_call_length(call);

	if (call->verb == PETAL_CLIENT_ASK &&
	    length > sizeof(struct frame_call) + FRAME_REQUEST_MAX) {
		client_end(backend->client, call, -EMSGSIZE,
			   "a request may have at most 64 KiB");
	} else if (length > FRAME_CALL_MAX) {
		client_end(backend->client, call, -EMSGSIZE,
			   "the outputs of a call may have at most 16 MiB");
	} else {
		*errand_of(call) = (struct errand){
			.length = (uint32_t)length,
			.kind = frame_kind(call),
			.is_repeated = client_state(call)->is_doubtful,
		};
		let_wait(remote, call);
	}
}

/* A front may be late itself before it falls silent, and then gets no whole patience. */
static void lose_patience(struct session *session, uint64_t now_ns)
{
	follow_signs(session);
	if (session->silent_ns == 0 || now_ns < session->silent_ns + STALL_NS ||
	    now_ns >= session->silent_ns + PATIENCE_NS)
		return;
	session->silent_ns = now_ns - PATIENCE_NS;
	session_arm(session);
}

static void remote_expire(struct client_backend *backend,
			  struct petal_client_call *call)
{
	struct remote *remote = CLIENT_OF(backend, struct remote, backend);
	bool is_cancelled = client_state(call)->is_cancelled;
	uint64_t now_ns = petal_clock_now_ns();
	/* A take looks at its queue once, so it waits a moment for a connection. */
	bool is_early =
		(call->verb == PETAL_CLIENT_TAKE || client_only_reads(call)) &&
		!is_cancelled && remote->failures < remote->book.host_count &&
		remote->lost == 0 &&
		(remote->is_leaving || now_ns < remote->begun_ns + EARLY_NS);
	bool is_late;

	if (!errand_of(call)->session && !is_early) {
		client_give_up(backend->client, call);
		return;
	}
	if (is_cancelled)
		recall(call);
	is_late = ((call->verb == PETAL_CLIENT_TAKE || !is_cancelled) &&
		   client_tick(call) >= CLIENT_TICKS_FRONT) ||
		  (now_ns >= errand_of(call)->sent_ns + LATE_NS &&
		   now_ns >= petal_clock_after_ns(call->deadline_ns, LATE_NS));
	/* A front that was stopped begins the wait late, and answers pings meanwhile. */
	if (errand_of(call)->session && is_late && client_reads_states(call))
		recall(call);
	if (errand_of(call)->session && is_late)
		lose_patience(errand_of(call)->session, now_ns);
	client_postpone(backend->client, call, now_ns + CLIENT_TICK_NS);
}

static void hand_back(struct client_list *lists, struct client_list *calls)
{
	for (unsigned kind = 0; kind < FRAME_KINDS; kind++)
		client_list_splice(calls, &lists[kind]);
}

static void remote_close(struct client_backend *backend,
			 struct client_list *calls)
{
	struct remote *remote = CLIENT_OF(backend, struct remote, backend);

	for (unsigned i = 0; i < 2 + SCOUTS; i++) {
		hand_back(remote->sessions[i].sent, calls);
		session_end(&remote->sessions[i]);
	}
	hand_back(remote->waiting, calls);
	set_route(remote, NULL);
	client_timer(backend->client, &remote->wake, PETAL_CLOCK_NEVER);
	client_timer(backend->client, &remote->scouting, PETAL_CLOCK_NEVER);
	client_timer(backend->client, &remote->retirement, PETAL_CLOCK_NEVER);
	client_timer(backend->client, &remote->loss, PETAL_CLOCK_NEVER);
	dial_book_fini(&remote->book);
	free(remote);
}

int client_remote_open(struct petal_client *client,
		       const struct client_way *way,
		       struct client_backend **ret_backend)
{
	static const struct client_operations operations = {
		.start = remote_start,
		.flush = remote_flush,
		.expire = remote_expire,
		.close = remote_close,
	};
	static const struct slot_owner owner = { .rise = session_rise,
						 .hear = session_hear,
						 .fail = session_lose };
	struct remote *remote = calloc(1, sizeof(*remote));
	int err = remote ? dial_book_init(&remote->book, client, way) : -ENOMEM;

	if (err < 0) {
		if (remote)
			dial_book_fini(&remote->book);
		free(remote);
		return err;
	}
	remote->backend = (struct client_backend){ &operations, client };
	for (unsigned kind = 0; kind < FRAME_KINDS; kind++)
		client_list_init(&remote->waiting[kind]);
	for (unsigned i = 0; i < 2 + SCOUTS; i++) {
		struct session *session = &remote->sessions[i];

		session->remote = remote;
		session->slot =
			(struct slot){ .owner = &owner, .book = &remote->book };
		session->timer.fire = session_tick;
		session_clear(session);
	}
	remote->current = &remote->sessions[0];
	remote->other = &remote->sessions[1];
	remote->loss.fire = report_loss;
	remote->lose = way ? way->lose : NULL;
	remote->context = way ? way->context : NULL;
	remote->is_left = way && way->is_left;
	remote->is_new = true;
	remote->scout_turn = 2 * randombytes_uniform(1024);
	client_wait_for(client, -ETIMEDOUT, "no front has answered yet");
	client_timer(client, &remote->wake, 0);
	*ret_backend = &remote->backend;
	return 0;
}
