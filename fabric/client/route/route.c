/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The backend for a client with directories. It asks their nodes for the ring, and passes each call
 * to the first of these that it can get:
 *
 *    1. an opening in the memory of this host
 *    2. the front of the ring's primary, through the relays if both nodes have one
 *
 * It waits for an opening if the primary is one of its own nodes, unless that has no free one.
 *
 * When this inner backend is lost, its calls come back, and the search begins again. The client
 * searches only while it has calls, and for any length of time.
 *
 * A forward that was published in a lost opening is doubted: the next primary is asked whether it
 * has the record. All forwards wait for these answers, so each output is put once, and in order.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "fabric/client/local/asks.h"
#include "fabric/client/local/cut.h"
#include "fabric/client/local/loan.h"
#include "fabric/client/remote/remote.h"
#include "fabric/client/core/map.h"
#include "fabric/ring/attach.h"
#include "fabric/ring/dial.h"
#include "shm/clock.h"
#include "shm/error.h"

/* The pause between two rounds of questions is a part of the time that the search has taken. */
#define PAUSE_SHARE 8u
#define PAUSE_MIN_NS PETAL_MS(2)
#define PAUSE_MAX_NS PETAL_MS(250)
/* So long a node may not know a ring that was just created. */
#define NEW_NS PETAL_MS(250)
/* So long a petald that is not sure may not know a ring that exists. */
#define UNSURE_NS PETAL_S(10)
/* So long a call waits beyond its deadline for the first answers of a search. */
#define FIRST_NS PETAL_S(1)
/* So long the forwards at a front may take to end, after the ring has got another primary. */
#define LEAVE_NS PETAL_MS(300)
/* The same for recalled takes. */
#define RECALL_NS PETAL_MS(100)
/* How often a busy client checks that its primary is not cut off. */
#define SURVEY_NS PETAL_MS(200)
/* So long a search leaves out a node that has missed a new epoch. */
#define SHUN_NS PETAL_S(2)
/* A program leaves the later openings of a ring to the front. */
#define OWNERS_MAX 90

struct near;

/* The question to one node. */
struct probe {
	struct client_link link;
	struct near *near;
	struct client_answer answer; /* valid if has_answer */
	bool has_answer;
	bool is_late;        /* the node has not answered in an earlier round */
	uint64_t shunned_ns; /* until when */
	json_int_t node; /* as it has last answered in this search; 0: unknown */
};

struct doubt {
	struct petal_client_call question;
	struct near *near;
	struct petal_client_call *call; /* NULL: it has ended */
	bool is_found;                  /* only its level is awaited */
};

struct near {
	struct client_backend backend;
	struct client_backend *inner; /* NULL: none */
	struct client_backend *asks;  /* NULL: not needed yet */
	bool is_remote, is_lost, is_leaving;
	bool lacks_front;   /* the primary's node has none */
	bool is_unreached;  /* the last connection to a front has failed */
	bool is_crowded;    /* the ring has no opening for this client */
	unsigned dir;       /* that of the last inner backend */
	json_int_t primary; /* the node of a remote inner backend */
	struct client_watch moved;
	uint64_t moved_ns; /* when it has signalled */
	struct client_timer survey;

	struct client_list waiting; /* in the order of the calls */
	struct client_list doubted;
	size_t undecided; /* doubts that are not found yet */

	struct client_timer timer;
	bool is_asking;      /* a round is under way */
	bool is_due;         /* the timer has fired */
	bool is_new;         /* the client has not asked yet */
	unsigned rounds;     /* that have failed in this search */
	uint64_t since_ns;   /* when the search began; 0: there is none */
	uint64_t reached_ns; /* when the last inner backend was made */
	uint64_t dropped_ns; /* when it ended */
	uint32_t epoch;      /* of the ring, at that time */
	uint64_t missing_ns; /* since when the nodes do not know the ring; 0: they do */
	unsigned probe_count;
	struct probe probes[];
};

static struct near *near_of(struct client_backend *backend)
{
	return CLIENT_OF(backend, struct near, backend);
}

static const struct client_settings *settings_of(const struct near *near)
{
	return client_settings(near->backend.client);
}

/* Calls. */

static uint64_t serial_of(struct client_list *link)
{
	return client_state(client_call_of(link))->serial;
}

/* Merges the sorted @list into the sorted @calls. */
static void merge(struct client_list *calls, struct client_list *list)
{
	struct client_list *place = calls->next;

	while (!client_list_is_empty(list)) {
		while (place != calls &&
		       serial_of(place) < serial_of(list->next))
			place = place->next;
		client_list_move(place, list->next);
	}
}

/* A backend gives its calls back in a few sorted runs. */
static void wait_again(struct near *near, struct client_list *calls)
{
	struct client_list run;

	client_list_init(&run);
	while (!client_list_is_empty(calls)) {
		do {
			client_state(client_call_of(calls->next))->place =
				CLIENT_WAITS;
			client_list_move(&run, calls->next);
		} while (!client_list_is_empty(calls) &&
			 serial_of(calls->next) > serial_of(run.previous));
		merge(&near->waiting, &run);
	}
}

static void pass(struct client_backend *backend, enum client_place place,
		 struct petal_client_call *call)
{
	struct client_state *state = client_state(call);

	client_list_remove(&state->link);
	memset(state->words, 0, sizeof(state->words));
	state->place = place;
	backend->operations->start(backend, call);
}

static bool may_pass(const struct near *near,
		     const struct petal_client_call *call)
{
	return near->inner != NULL && !near->is_lost && !near->is_leaving &&
	       (call->verb != PETAL_CLIENT_FORWARD || near->undecided == 0);
}

static void pass_waiting(struct near *near)
{
	for (struct client_list *link = near->waiting.next, *next;
	     link != &near->waiting && near->inner != NULL; link = next) {
		next = link->next;
		if (may_pass(near, client_call_of(link)))
			pass(near->inner, CLIENT_AT_INNER,
			     client_call_of(link));
	}
}

static void end_waiting(struct near *near, int err, const char *why)
{
	struct petal_client_call *call;

	client_wait_for(near->backend.client, 0, why);
	while ((call = client_list_first(&near->waiting)) != NULL)
		client_remote_refuse(near->backend.client, call, err, why);
}

/* Doubts. */

static struct doubt *doubt_of(struct petal_client_call *call)
{
	struct doubt *doubt;

	memcpy(&doubt, client_state(call)->words, sizeof(struct doubt *));
	return doubt;
}

static void on_outcome(struct petal_client_call *question);

static int ask_outcome(struct doubt *doubt, enum petal_level level)
{
	const struct client_state *state = client_state(doubt->call);

	doubt->question = (struct petal_client_call){
		.size = sizeof(doubt->question),
		.verb = CLIENT_OUTCOME,
		.deadline_ns = PETAL_CLOCK_NEVER,
		.done = on_outcome,
		.level = level,
		.lsn = state->session,
		.for_ns = state->sequence,
	};
	return client_start_piece(doubt->near->backend.client,
				  &doubt->question);
}

/* Parts a call from its doubt, which is freed at the end of its question. */
static void forget_doubt(struct doubt *doubt)
{
	doubt->near->undecided -= !doubt->is_found;
	doubt->call = NULL;
}

static void on_outcome(struct petal_client_call *question)
{
	struct doubt *doubt = CLIENT_OF(question, struct doubt, question);
	struct petal_client_call *call = doubt->call;
	struct near *near = doubt->near;
	int result = question->result;
	struct client_list again;

	if (call != NULL && result == 1 && question->level < call->level) {
		near->undecided--;
		doubt->is_found = true;
		result = ask_outcome(doubt, call->level);
		if (result == 0)
			return;
	}
	if (call != NULL)
		forget_doubt(doubt);
	/* The dedup table remembers a named call for longer than its session. */
	if (call != NULL && result == -ENODATA &&
	    frame_is_named(frame_name_of(call))) {
		client_state(call)->is_doubtful = true;
		result = 0;
	}
	if (call != NULL && result == 0) {
		client_state(call)->session = 0;
		/* The ring will never have the only copy, so the next try is a first one. */
		if (client_state(call)->has_own_name &&
		    !client_state(call)->is_doubtful)
			call->for_ns = 0;
		client_list_init(&again);
		client_list_move(&again, &client_state(call)->link);
		wait_again(near, &again);
	} else if (call != NULL) {
		call->lsn = question->lsn;
		call->index = client_state(call)->first;
		client_end(near->backend.client, call, result < 0 ? result : 0,
			   question->why);
	}
	free(doubt);
}

/* A level above mem2 may take long, so it is awaited by a second question. */
static void begin_doubt(struct near *near, struct petal_client_call *call)
{
	struct doubt *doubt = calloc(1, sizeof(*doubt));

	if (doubt != NULL) {
		doubt->near = near;
		doubt->call = call;
	}
	if (doubt == NULL ||
	    ask_outcome(doubt, call->level < PETAL_LEVEL_MEM2
				       ? call->level
				       : PETAL_LEVEL_MEM2) < 0) {
		free(doubt);
		client_end(near->backend.client, call, -ETIMEDOUT,
			   "there is no memory to find out the outcome");
		return;
	}
	near->undecided++;
	memcpy(client_state(call)->words, &doubt, sizeof(struct doubt *));
	client_list_move(&near->doubted, &client_state(call)->link);
}

/* The inner backend. */

static void pause_search(struct near *near, uint64_t now_ns)
{
	uint64_t pause_ns =
		PAUSE_MIN_NS + (now_ns - near->since_ns) / PAUSE_SHARE;

	near->rounds++;
	near->is_asking = near->is_due = false;
	client_timer(near->backend.client, &near->timer,
		     now_ns + (pause_ns < PAUSE_MAX_NS ? pause_ns
						       : PAUSE_MAX_NS));
}

static void on_lose(void *context, int err, const char *why)
{
	struct near *near = context;

	near->is_lost = true;
	near->is_unreached = err == -ENOLINK || err == -ETIMEDOUT;
	/* A client that a front refuses may still get one of the last openings. */
	near->lacks_front = err == -EPROTONOSUPPORT ||
			    (err == -EACCES && near->is_crowded);
	client_wait_for(near->backend.client, -ETIMEDOUT, why);
}

static void unwatch_moved(struct near *near)
{
	if (!near->moved.net.is_set)
		return;
	client_unwatch(near->backend.client, &near->moved);
	close(near->moved.net.fd);
}

static void leave_front(struct near *near)
{
	unwatch_moved(near);
	near->is_leaving = true;
	near->moved_ns = petal_clock_now_ns();
	client_remote_recall(near->inner);
}

static void on_moved(struct petal_client *, struct client_watch *watch,
		     uint32_t)
{
	leave_front(CLIENT_OF(watch, struct near, moved));
}

/* A take's answer may be in flight. If it were lost, its keys would wait for the grace time. */
static bool has_left(struct near *near)
{
	uint64_t end_ns = near->moved_ns;
	size_t forwards = client_forwards(near->backend.client);
	struct client_list *lists[] = { &near->waiting, &near->doubted };

	for (unsigned i = 0; i < 2; i++) {
		for (struct client_list *link = lists[i]->next;
		     link != lists[i]; link = link->next)
			forwards -= client_call_of(link)->verb ==
				    PETAL_CLIENT_FORWARD;
	}
	if (forwards > 0)
		end_ns += LEAVE_NS;
	else if (client_remote_has_takes(near->inner) &&
		 !client_remote_is_stalled(near->inner))
		end_ns += RECALL_NS;
	if (petal_clock_now_ns() >= end_ns)
		return true;
	client_timer(near->backend.client, &near->timer, end_ns);
	return false;
}

static void drop_inner(struct near *near)
{
	struct petal_client *client = near->backend.client;
	uint64_t now_ns = petal_clock_now_ns();
	uint32_t epoch = client_ring(client) ? client_ring(client)->epoch : 0;
	struct client_list calls;

	client_list_init(&calls);
	near->inner->operations->close(near->inner, &calls);
	unwatch_moved(near);
	near->is_unreached &= near->is_lost;
	if (!near->is_lost)
		client_wait_for(client, -ETIMEDOUT,
				"the ring has got another primary");
	near->inner = NULL;
	near->dropped_ns = now_ns;
	near->is_lost = near->is_leaving = near->is_due = false;
	near->is_crowded = false;
	client_timer(client, &near->timer, PETAL_CLOCK_NEVER);
	/*
	 * A backend that fails at once is one more failed round of the same search, unless it has
	 * reached a newer epoch. A move of a ring takes up to three epochs in a row.
	 */
	if (now_ns - near->reached_ns > FIRST_NS || epoch > near->epoch) {
		near->since_ns = 0;
		near->rounds = 0;
	} else {
		pause_search(near, now_ns);
	}
	near->epoch = epoch;
	client_miss_ring(client);
	wait_again(near, &calls);
	for (struct client_list *link = near->waiting.next, *next;
	     link != &near->waiting; link = next) {
		struct petal_client_call *call = client_call_of(link);

		next = link->next;
		if (client_state(call)->session != 0)
			begin_doubt(near, call);
		else if (call->verb == PETAL_CLIENT_ASK)
			client_end(client, call, -PETAL_EUNKNOWN,
				   "the node has ended before its answer");
	}
}

/* The search. */

/* petald keeps an opening after the end of its connection, until the process ends. */
static void return_opening(struct probe *probe)
{
	json_t *answer = probe->answer.object;
	json_int_t owner = json_integer_value(json_object_get(answer, "owner"));
	struct petal_log log;

	if (owner <= 0 || probe->answer.fds[0] < 0 ||
	    !client_link_is_open(&probe->link) ||
	    client_is_inherited(probe->near->backend.client) ||
	    petal_log_attach(probe->answer.fds[0], (uint32_t)owner, &log) < 0)
		return;
	client_link_ask(&probe->link,
			json_pack("{s:s, s:s, s:I, s:O}", "op", "ring-close",
				  "name", settings_of(probe->near)->ring,
				  "ring", (json_int_t)log.geometry.ring,
				  "session",
				  json_object_get(answer, "session")));
	petal_log_close(&log);
}

static void clear_probe(struct probe *probe)
{
	if (!probe->has_answer && client_link_is_open(&probe->link) &&
	    !client_is_inherited(probe->near->backend.client))
		client_link_withdraw(probe->near->backend.client, &probe->link);
	if (probe->has_answer)
		return_opening(probe);
	for (unsigned i = 0; probe->has_answer && i < CLIENT_LINK_FDS; i++) {
		if (probe->answer.fds[i] >= 0)
			close(probe->answer.fds[i]);
	}
	if (probe->has_answer)
		json_decref(probe->answer.object);
	probe->has_answer = probe->is_late = false;
	client_link_close(probe->near->backend.client, &probe->link);
}

static void end_round(struct near *near)
{
	for (unsigned i = 0; i < near->probe_count; i++) {
		clear_probe(&near->probes[i]);
		near->probes[i].node = 0;
	}
	near->is_asking = near->is_due = false;
	client_timer(near->backend.client, &near->timer, PETAL_CLOCK_NEVER);
}

static void end_search(struct near *near)
{
	end_round(near);
	near->since_ns = near->missing_ns = 0;
	near->rounds = 0;
	near->lacks_front = near->is_crowded = false;
}

static void on_answer(struct client_link *link, struct client_answer *answer)
{
	struct probe *probe = CLIENT_OF(link, struct probe, link);

	/* A node closes the connection after some refusals. */
	if (probe->has_answer && probe->answer.err < 0)
		return;
	if (probe->has_answer)
		clear_probe(probe);
	probe->answer = *answer;
	probe->has_answer = true;
	probe->node =
		json_integer_value(json_object_get(answer->object, "self"));
	json_incref(answer->object);
	for (unsigned i = 0; i < CLIENT_LINK_FDS; i++)
		answer->fds[i] = -1;
}

static json_t *make_request(const struct near *near)
{
	const char *ring = settings_of(near)->ring;
	bool is_front = settings_of(near)->front != NULL;
	bool is_like_front = (settings_of(near)->flags &
			      (CLIENT_CUT_READER | CLIENT_FOR_OTHERS)) != 0;

	if (near->is_crowded)
		return json_pack("{s:s, s:s}", "op", "front-way", "name", ring);
	return json_pack("{s:s, s:s, s:b, s:b, s:b, s:b, s:b, s:b, s:b}", "op",
			 "ring-open", "name", ring, "resizes", 1, "shards", 1,
			 "far", 1, "relay", !is_front, "patient", 1, "front",
			 is_front || is_like_front, "unreached",
			 near->is_unreached);
}

/* Releases @request. */
static void ask_node(struct near *near, unsigned i, json_t *request)
{
	struct probe *probe = &near->probes[i];
	int err;

	clear_probe(probe);
	err = client_link_open(near->backend.client, &probe->link,
			       settings_of(near)->dirs[i]);
	if (err == 0)
		err = client_link_ask(&probe->link, request);
	else
		json_decref(request);
	if (err == 0)
		return;
	probe->answer = (struct client_answer){ err, NULL, { -1, -1, -1 } };
	probe->has_answer = true;
	probe->node = 0;
}

static void begin_round(struct near *near)
{
	uint64_t now_ns = petal_clock_now_ns();

	if (near->since_ns == 0)
		near->since_ns = now_ns;
	for (unsigned i = 0; i < near->probe_count; i++) {
		struct probe *probe = &near->probes[i];

		if (now_ns < probe->shunned_ns ||
		    (!probe->has_answer && client_link_is_open(&probe->link)))
			probe->is_late = true;
		else if (!probe->has_answer || probe->answer.err < 0)
			ask_node(near, i, make_request(near));
	}
	near->is_asking = true;
	near->is_new = near->is_due = false;
	client_timer(near->backend.client, &near->timer,
		     now_ns + PETAL_NODE_BRIEF_NS);
}

static bool is_here(const struct probe *probe)
{
	return probe->has_answer && probe->answer.err == 0 &&
	       json_object_get(probe->answer.object, "address") == NULL;
}

/* Lets the next round ask in another way. */
static int ask_again(struct probe *probe, bool is_crowded, const char *why)
{
	struct near *near = probe->near;

	near->is_crowded = is_crowded;
	near->lacks_front = !is_crowded;
	snprintf(probe->link.node.error, sizeof(probe->link.node.error), "%s",
		 why);
	return -EAGAIN;
}

static int use_front(struct near *near, struct probe *probe)
{
	struct petal_client *client = near->backend.client;
	const json_t *answer = probe->answer.object;
	const json_t *key = json_object_get(answer, "front");
	const struct client_way way = {
		.address =
			json_string_value(json_object_get(answer, "address")),
		.key_id = json_string_value(json_object_get(key, "id")),
		.key_secret = json_string_value(json_object_get(key, "secret")),
		.relay_fd = probe->answer.fds[1],
		.lose = on_lose,
		.context = near,
		.is_left = probe->answer.fds[0] >= 0,
	};
	int *moved_fd = &probe->answer.fds[0];
	int err;

	if (way.address == NULL || way.key_id == NULL || way.key_secret == NULL)
		return ask_again(probe, false, "its primary has no front");
	err = client_remote_open(client, &way, &near->inner);
	if (err < 0) {
		snprintf(probe->link.node.error, sizeof(probe->link.node.error),
			 "%s", petal_client_why(client));
		return err;
	}
	near->is_remote = true;
	near->primary = json_integer_value(json_object_get(answer, "node"));
	probe->answer.fds[1] = -1;
	if (*moved_fd >= 0 &&
	    client_watch(client, &near->moved, *moved_fd, EPOLLIN) == 0)
		*moved_fd = -1;
	return 0;
}

/* Makes the inner backend from a node's answer, or returns why that is impossible. */
static int use(struct near *near, struct probe *probe)
{
	bool is_front = settings_of(near)->front != NULL;
	bool may_yield = !is_front && !near->is_crowded && !near->lacks_front;
	json_t *owner = json_object_get(probe->answer.object, "owner");
	int err = probe->answer.err;

	if (near->is_crowded && err == -PETAL_ENOTPRIMARY)
		return ask_again(probe, false, "its primary has no front");
	/* A petald before 0.5.0 does not name itself. petal_ring_enter() checks an opening. */
	if (err == 0 && !is_here(probe))
		return probe->node == 0 ? node_refuse_old(&probe->link.node)
					: use_front(near, probe);
	if (err == 0 && may_yield && json_integer_value(owner) > OWNERS_MAX)
		err = -EUSERS;
	if (err == 0) {
		near->is_remote = false;
		err = client_opening_open(near->backend.client, &probe->link,
					  &probe->answer, on_lose, near,
					  &near->inner);
	}
	if (err == -EUSERS && may_yield)
		return ask_again(probe, true, "it has no free opening");
	return err == -EUSERS && is_front ? -EAGAIN : err;
}

/*
 * Other nodes name a new primary's front before that node has openings. A client that went there
 * would stay on TCP, so such an answer counts as a refusal.
 */
static void refuse_detour(const struct near *near, struct probe *probe)
{
	json_int_t primary;

	if (!probe->has_answer || probe->answer.err < 0 || near->is_crowded)
		return;
	primary = json_integer_value(
		json_object_get(probe->answer.object, "node"));
	for (unsigned i = 0; primary != 0 && i < near->probe_count; i++) {
		if (near->probes[i].node != primary)
			continue;
		probe->answer.err = -PETAL_ENOTPRIMARY;
		snprintf(probe->link.node.error, sizeof(probe->link.node.error),
			 "the ring's primary is node %" JSON_INTEGER_FORMAT,
			 primary);
	}
}

/* The answer with the highest rank decides a round. */
static int rank_of(const struct probe *probe)
{
	if (!probe->has_answer)
		return 0;
	switch (probe->answer.err) {
	case 0:
		return is_here(probe) ? 7 : 5;
	case -EUSERS:
		return 6;
	case -EPIPE:
	case -ECONNREFUSED:
		return 1;
	case -ENOENT:
		return 2;
	case -PETAL_ENOTPRIMARY:
		return 3;
	default:
		return 4;
	}
}

/* Whether a wait would not help. */
static bool is_final(struct near *near, const struct probe *probe, int err,
		     uint64_t now_ns)
{
	uint64_t patience_ns = NEW_NS;

	if (err != -ENOENT) {
		near->missing_ns = 0;
		return err == -EINVAL || err == -EUSERS || err == -EACCES ||
		       err == -EIDRM || err == -PETAL_EVERSION;
	}
	if (near->missing_ns == 0)
		near->missing_ns = now_ns;
	if (client_ring(near->backend.client) != NULL &&
	    !json_is_true(json_object_get(probe->answer.object, "sure")))
		patience_ns = UNSURE_NS;
	return now_ns - near->missing_ns >= patience_ns;
}

static void note_failure(struct near *near, struct probe *best, int err)
{
	uint64_t now_ns = petal_clock_now_ns();
	char why[sizeof(best->link.node.error) + 64];

	if (err == -ENOENT)
		snprintf(why, sizeof(why), "there is no ring '%s'",
			 settings_of(near)->ring);
	else
		snprintf(why, sizeof(why), "cannot open the ring '%s': %s",
			 settings_of(near)->ring,
			 best->has_answer ? best->link.node.error
					  : "petald does not answer");
	if (is_final(near, best, err, now_ns)) {
		end_search(near);
		end_waiting(near, err, why);
		return;
	}
	for (unsigned i = 0; i < near->probe_count; i++) {
		if (near->probes[i].has_answer)
			clear_probe(&near->probes[i]);
	}
	client_wait_for(near->backend.client, -ETIMEDOUT, why);
	pause_search(near, now_ns);
}

static void ask_for_primary(struct near *near, unsigned i)
{
	ask_node(near, i,
		 json_pack("{s:s, s:s}", "op", "ring-primary", "name",
			   settings_of(near)->ring));
}

static void judge_round(struct near *near)
{
	struct probe *best = &near->probes[0];
	bool is_complete = true, has_any = false, has_all = true;
	int err;

	for (unsigned i = 0; i < near->probe_count; i++) {
		struct probe *probe = &near->probes[i];

		refuse_detour(near, probe);
		is_complete &= probe->has_answer || probe->is_late;
		has_any |= probe->has_answer;
		has_all &= probe->has_answer;
		if (rank_of(probe) > rank_of(best))
			best = probe;
	}
	if (!is_here(best) && !(is_complete && has_any) && !near->is_due)
		return;
	if (best->has_answer && best->answer.object != NULL &&
	    !near->is_crowded)
		client_hear_map(near->backend.client,
				(uint64_t)json_integer_value(json_object_get(
					best->answer.object, "map")));
	err = best->has_answer ? use(near, best) : -ETIMEDOUT;
	if (err < 0) {
		note_failure(near, best, err);
		return;
	}
	near->dir = (unsigned)(best - near->probes);
	near->reached_ns = petal_clock_now_ns();
	near->missing_ns = 0;
	end_round(near);
	/* A silent node may be the primary itself. judge_survey() ends such a detour. */
	for (unsigned i = 0;
	     near->is_remote && !has_all && i < near->probe_count; i++)
		ask_for_primary(near, i);
	if (!near->is_lost)
		client_wait_for(near->backend.client, 0, NULL);
}

static void search(struct near *near)
{
	bool is_needed = near->is_new || !client_list_is_empty(&near->waiting);

	if (near->is_new || (!near->is_asking && near->timer.net.at_ns == 0)) {
		if (is_needed)
			begin_round(near);
		else if (near->since_ns != 0)
			end_search(near);
	}
	if (near->is_asking)
		judge_round(near);
}

/*
 * A node that is cut off never hears of the next primary, and one that has restarted no longer
 * signals "moved". So a client without progress asks all its nodes for the ring's primary.
 */

static bool is_cut_off(const struct near *near)
{
	const struct opening *opening;

	if (near->is_remote)
		return client_remote_is_stalled(near->inner);
	opening = CLIENT_OF(near->inner, struct opening, backend);
	return !petal_log_hands_out(&opening->ring.log, petal_clock_now_ns());
}

static void on_survey(struct petal_client *client, struct client_timer *timer)
{
	struct near *near = CLIENT_OF(timer, struct near, survey);

	if (near->inner == NULL || client_ring(client) == NULL ||
	    !is_cut_off(near))
		return;
	for (unsigned i = 0; i < near->probe_count; i++) {
		if ((i != near->dir || near->is_remote) &&
		    !client_link_is_open(&near->probes[i].link))
			ask_for_primary(near, i);
	}
}

static void judge_survey(struct near *near)
{
	struct petal_client *client = near->backend.client;

	for (unsigned i = 0; i < near->probe_count; i++) {
		struct probe *probe = &near->probes[i];
		const json_t *ring;

		if (!probe->has_answer)
			continue;
		ring = probe->answer.object;
		if (!near->is_lost && !near->is_leaving && near->is_remote &&
		    !near->is_crowded && probe->node != 0 &&
		    probe->node == near->primary)
			leave_front(near);
		if (!near->is_lost && !near->is_leaving &&
		    client_ring(client) != NULL &&
		    !(near->is_remote &&
		      json_integer_value(json_object_get(ring, "primary")) ==
			      near->primary) &&
		    json_integer_value(json_object_get(ring, "epoch")) >
			    client_ring(client)->epoch) {
			if (i != near->dir)
				near->probes[near->dir].shunned_ns =
					petal_clock_now_ns() + SHUN_NS;
			on_lose(near, -PETAL_ENOTPRIMARY,
				"the ring has got another primary");
		}
		clear_probe(probe);
	}
	if (near->survey.net.at_ns == 0 &&
	    (client_has_calls(client) || client_holds(client)))
		client_timer(client, &near->survey,
			     petal_clock_now_ns() + SURVEY_NS);
}

/* The backend. */

static void near_flush(struct client_backend *backend)
{
	struct near *near = near_of(backend);

	if (near->inner == NULL && client_revise_dirs(backend->client)) {
		end_round(near);
		near->probe_count = settings_of(near)->dir_count;
	}
	if (near->asks != NULL)
		near->asks->operations->flush(near->asks);
	for (;;) {
		if (near->inner == NULL)
			search(near);
		if (near->inner == NULL)
			return;
		pass_waiting(near);
		near->inner->operations->flush(near->inner);
		if (near->probe_count > 1 ||
		    (near->is_remote && settings_of(near)->front == NULL))
			judge_survey(near);
		if (near->is_lost || (near->is_leaving && has_left(near))) {
			if (client_loan_is_in_ring(backend->client))
				return;
			end_round(near);
			drop_inner(near);
		} else if (near->undecided > 0 || near->is_leaving ||
			   client_list_is_empty(&near->waiting)) {
			return;
		}
	}
}

/* Only an opening asks for polling, but it may have been lost since. */
static enum client_sight near_look(struct client_backend *backend)
{
	struct near *near = near_of(backend);

	return near->inner == NULL || near->is_remote
		       ? CLIENT_SEES_NEWS
		       : near->inner->operations->look(near->inner);
}

static struct opening *near_opening(struct client_backend *backend)
{
	struct near *near = near_of(backend);

	return near->inner == NULL || near->is_remote || near->is_lost ||
			       !client_list_is_empty(&near->waiting) ||
			       !client_list_is_empty(&near->doubted)
		       ? NULL
		       : CLIENT_OF(near->inner, struct opening, backend);
}

bool client_is_searching(struct petal_client *client)
{
	struct near *near;

	if (client_settings(client)->hosts != NULL)
		return false;
	near = near_of(client_backend(client));
	return near->inner == NULL || near->is_lost || near->undecided > 0 ||
	       !client_list_is_empty(&near->waiting) ||
	       (near->is_remote && !client_remote_is_ready(near->inner));
}

static void start_ask(struct near *near, struct petal_client_call *call)
{
	/* Some requests are only for the ring's primary. */
	if (near->is_remote && may_pass(near, call) &&
	    (settings_of(near)->front != NULL || client_is_for_primary(call))) {
		pass(near->inner, CLIENT_AT_INNER, call);
		return;
	}
	if (near->asks == NULL)
		near->asks = client_asks_open(near->backend.client, &near->dir);
	if (near->asks == NULL)
		client_end(near->backend.client, call, -ENOMEM, NULL);
	else
		pass(near->asks, CLIENT_AT_ASKS, call);
}

static void near_start(struct client_backend *backend,
		       struct petal_client_call *call)
{
	struct near *near = near_of(backend);

	if (call->verb == PETAL_CLIENT_ASK)
		start_ask(near, call);
	else if (client_list_is_empty(&near->waiting) && may_pass(near, call))
		pass(near->inner, CLIENT_AT_INNER, call);
	else
		client_list_move(&near->waiting, &client_state(call)->link);
}

static bool is_changing(const struct near *near)
{
	return near->is_leaving ||
	       (near->dropped_ns != 0 &&
		petal_clock_now_ns() - near->dropped_ns < FIRST_NS);
}

static void near_expire(struct client_backend *backend,
			struct petal_client_call *call)
{
	struct near *near = near_of(backend);
	const struct client_state *state = client_state(call);
	uint64_t now_ns;

	if (state->place != CLIENT_WAITS) {
		backend = state->place == CLIENT_AT_INNER ? near->inner
							  : near->asks;
		backend->operations->expire(backend, call);
		return;
	}
	if (state->session != 0) {
		struct doubt *doubt = doubt_of(call);

		forget_doubt(doubt);
		petal_client_cancel(backend->client, &doubt->question);
	} else if (near->inner == NULL && near->since_ns != 0 &&
		   (near->rounds == 0 ||
		    (near->rounds == 1 &&
		     (near->is_crowded || near->lacks_front))) &&
		   !state->is_cancelled) {
		now_ns = petal_clock_now_ns();
		if (now_ns - near->since_ns < FIRST_NS) {
			client_postpone(backend->client, call,
					now_ns + PAUSE_MIN_NS);
			return;
		}
	}
	if (!is_changing(near) || !client_await_epoch(backend->client, call))
		client_give_up(backend->client, call);
}

static void near_close(struct client_backend *backend,
		       struct client_list *calls)
{
	struct near *near = near_of(backend);
	struct petal_client_call *call;

	while ((call = client_list_first(&near->doubted)) != NULL) {
		forget_doubt(doubt_of(call));
		client_list_move(calls, &client_state(call)->link);
	}
	client_list_splice(calls, &near->waiting);
	if (near->inner != NULL)
		near->inner->operations->close(near->inner, calls);
	if (near->asks != NULL)
		near->asks->operations->close(near->asks, calls);
	unwatch_moved(near);
	end_round(near);
	client_timer(backend->client, &near->survey, PETAL_CLOCK_NEVER);
	free(near);
}

static void on_timer(struct petal_client *client, struct client_timer *timer)
{
	(void)client;
	CLIENT_OF(timer, struct near, timer)->is_due = true;
}

int client_near_open(struct petal_client *client,
		     struct client_backend **ret_backend)
{
	static const struct client_operations operations = {
		.start = near_start,
		.flush = near_flush,
		.look = near_look,
		.expire = near_expire,
		.opening = near_opening,
		.close = near_close,
	};
	const struct client_settings *settings = client_settings(client);
	unsigned most = settings->is_fallback ? CLIENT_OWN_DIRS
					      : settings->dir_count;
	struct near *near =
		calloc(1, sizeof(*near) + most * sizeof(near->probes[0]));

	if (near == NULL)
		return -ENOMEM;
	near->backend = (struct client_backend){ &operations, client };
	near->moved.ready = on_moved;
	near->timer.fire = on_timer;
	near->survey.fire = on_survey;
	near->is_new = settings->ring[0] != '\0';
	near->probe_count = settings->dir_count;
	client_list_init(&near->waiting);
	client_list_init(&near->doubted);
	for (unsigned i = 0; i < most; i++) {
		near->probes[i].near = near;
		near->probes[i].link.answer = on_answer;
	}
	if (near->is_new) {
		client_wait_for(client, -ETIMEDOUT,
				"petald has not answered yet");
		client_timer(client, &near->timer, 0);
	}
	*ret_backend = &near->backend;
	return 0;
}
