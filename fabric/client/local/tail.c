/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/local/tail.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <unistd.h>

#include "fabric/client/local/link.h"
#include "fabric/client/core/removals.h"
#include "fabric/client/core/map.h"
#include "fabric/log/stamps.h"
#include "fabric/log/tail.h"
#include "shm/clock.h"

/* So long a silent copy is believed, and so long a node has to give one. */
#define QUIET_NS PETAL_MS(250)

enum check { UNCHECKED, CHECKING, BEHIND };

/* The reader of one queue. */
struct place {
	struct client_tail *tail;
	uint64_t quiet_ns; /* when the backend has to be asked; 0: a message has just come */
	enum check check;
	struct petal_client_call probe;
	/* The end of a name, from its dot on, for this stamp and index. */
	uint64_t suffix;
	unsigned suffix_at;
	char name[PETAL_STAMPS_NAME_BYTES];
	struct petal_tail reader;
};

struct client_tail {
	struct client_backend backend;
	struct client_link link;
	unsigned dir;               /* the next one to ask */
	uint64_t ask_ns;            /* not before then */
	struct client_watch signal; /* set while the log is mapped */
	struct client_timer timer;
	struct client_list waiting;
	struct place *places[PETAL_LOG_QUEUES_MAX];
	struct petal_log log;
	struct petal_client_message messages[PETAL_CLIENT_TAKE_MAX];
	const struct petal_client_message *list[PETAL_CLIENT_TAKE_MAX];
	char names[PETAL_CLIENT_TAKE_MAX][PETAL_STAMPS_NAME_BYTES];
};

static struct client_tail *tail_of(struct client_backend *backend)
{
	return CLIENT_OF(backend, struct client_tail, backend);
}

/* The copy. */

static bool has_log(const struct client_tail *tail)
{
	return tail->signal.net.is_set;
}

static bool is_open(const struct client_tail *tail)
{
	return has_log(tail) &&
	       petal_load(&petal_tail_page(&tail->log)->is_closed,
			  PETAL_RELAXED) == 0;
}

static void drop_log(struct client_tail *tail)
{
	client_link_close(tail->backend.client, &tail->link);
	if (!has_log(tail))
		return;
	client_unwatch(tail->backend.client, &tail->signal);
	close(tail->signal.net.fd);
	petal_log_close(&tail->log);
	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		if (tail->places[i] != NULL)
			petal_tail_leave(&tail->places[i]->reader);
	}
}

static void on_answer(struct client_link *link, struct client_answer *answer)
{
	struct client_tail *tail = CLIENT_OF(link, struct client_tail, link);

	if (answer->err < 0 || has_log(tail) ||
	    petal_log_attach(answer->fds[0], 0, &tail->log) < 0) {
		drop_log(tail);
		return;
	}
	/* Nobody reads the eventfd: each signal is an edge for all readers. */
	if (client_watch(tail->backend.client, &tail->signal, answer->fds[1],
			 EPOLLIN | EPOLLET) == 0)
		answer->fds[1] = -1;
	else
		petal_log_close(&tail->log);
}

/* Asks the client's nodes in turn. */
static void find_log(struct client_tail *tail)
{
	const struct client_settings *settings =
		client_settings(tail->backend.client);
	uint64_t now_ns = petal_clock_now_ns();

	if (now_ns < tail->ask_ns)
		return;
	drop_log(tail);
	tail->ask_ns = now_ns + QUIET_NS;
	if (client_link_open(
		    tail->backend.client, &tail->link,
		    settings->dirs[tail->dir++ % settings->dir_count]) == 0)
		client_link_ask(&tail->link,
				json_pack("{s:s, s:s}", "op", "ring-tail",
					  "name", settings->ring));
}

/* Reading. */

static struct petal_position position_behind(struct petal_tail_name last)
{
	return client_position_behind(last.lsn, last.index, last.stamp);
}

/* Returns the reader that stands at a position, or NULL. */
static struct place *place_at(const struct client_tail *tail, uint32_t queue,
			      uint64_t lsn, uint32_t index, uint64_t stamp)
{
	struct place *place = queue - 1 < PETAL_LOG_QUEUES_MAX
				      ? tail->places[queue - 1]
				      : NULL;
	struct petal_position at;

	if (place == NULL)
		return NULL;
	at = position_behind(place->reader.last);
	return at.lsn == lsn && at.index == index && at.time_ns == stamp ? place
									 : NULL;
}

static struct place *place_of(const struct client_tail *tail,
			      const struct petal_client_call *call)
{
	return place_at(tail, call->queue, call->lsn, call->index,
			call->for_ns);
}

/* Most of a name's digits are those of the previous one. */
static const char *name_last(struct place *place,
			     char room[PETAL_STAMPS_NAME_BYTES])
{
	const struct petal_tail_name *last = &place->reader.last;
	uint64_t suffix = last->stamp * PETAL_STAMPS_INDEXES + last->index;

	if (suffix != place->suffix) {
		place->suffix = suffix;
		place->suffix_at =
			(unsigned)(petal_stamps_name(0, last->index,
						     last->stamp, place->name) +
				   1 - place->name);
	}
	memcpy(room, place->name, sizeof(place->name));
	return petal_stamps_digits(room + place->suffix_at, last->lsn);
}

/* Returns the number of messages in @list, or PETAL_TAIL_AWAY. */
static int gather(struct client_tail *tail, struct place *place, unsigned most,
		  const struct petal_client_message **list)
{
	struct petal_tail *reader = &place->reader;
	struct petal_tail_message found;
	unsigned count = 0;
	int result;

	if (!is_open(tail))
		return PETAL_TAIL_AWAY;
	while ((result = petal_tail_next(reader, &tail->log, count == 0,
					 &found)) == PETAL_TAIL_FOUND) {
		struct petal_client_message *message = &tail->messages[count];

		/* The other fields stay zero. */
		message->size = sizeof(*message);
		message->bytes = found.bytes;
		message->length = found.length;
		message->queue = reader->queue;
		message->index = reader->last.index;
		message->lsn = reader->last.lsn;
		message->key = found.key;
		message->trace = found.trace;
		message->name = name_last(place, tail->names[count]);
		list[count++] = message;
		place->quiet_ns = 0;
		if (count == most)
			break;
	}
	return count > 0 ? (int)count : result;
}

/* Whether a copy without a message may still be believed. */
static bool is_believed(struct place *place, uint64_t now_ns)
{
	if (place->quiet_ns == 0)
		place->quiet_ns = now_ns + QUIET_NS;
	return now_ns < place->quiet_ns;
}

int client_tail_read(struct client_backend *backend, uint32_t queue,
		     struct petal_position *position, unsigned most,
		     uint64_t deadline_ns,
		     const struct petal_client_message **ret_messages)
{
	struct client_tail *tail = tail_of(backend);
	struct place *place = place_at(tail, queue, position->lsn,
				       position->index, position->time_ns);
	int count = place == NULL || most == 0
			    ? PETAL_TAIL_AWAY
			    : gather(tail, place,
				     MIN(most, PETAL_CLIENT_TAKE_MAX),
				     ret_messages);
	uint64_t now_ns;

	if (count > 0) {
		*position = position_behind(place->reader.last);
		return count;
	}
	now_ns = petal_clock_now_ns();
	return count == 0 && deadline_ns <= now_ns && is_believed(place, now_ns)
		       ? 0
		       : -EAGAIN;
}

/* Calls. */

static void pass(struct client_tail *tail, struct petal_client_call *call)
{
	struct client_backend *backend = client_backend(tail->backend.client);

	client_list_remove(&client_state(call)->link);
	client_state(call)->place = CLIENT_WAITS;
	backend->operations->start(backend, call);
}

/* Returns whether the call has ended, or has gone to the backend. */
static bool serve(struct client_tail *tail, struct petal_client_call *call)
{
	struct place *place = place_of(tail, call);
	int count = place == NULL ? PETAL_TAIL_AWAY
				  : gather(tail, place, call->most, tail->list);

	if (count > 0) {
		call->messages = tail->list;
		client_end(tail->backend.client, call, count, NULL);
	} else if (count < 0 || place->check == BEHIND) {
		pass(tail, call);
	} else {
		return false;
	}
	if (place != NULL && place->check == BEHIND)
		place->check = UNCHECKED;
	return true;
}

static void on_probe(struct petal_client_call *probe)
{
	struct place *place = CLIENT_OF(probe, struct place, probe);

	place->check = probe->result == 0 || place->quiet_ns == 0 ? UNCHECKED
								  : BEHIND;
	if (!client_is_closing(place->tail->backend.client))
		client_wake(place->tail->backend.client);
}

static void begin_probe(struct place *place,
			const struct petal_client_call *call)
{
	place->probe = (struct petal_client_call){
		.size = sizeof(place->probe),
		.verb = PETAL_CLIENT_READ,
		.done = on_probe,
		.queue = call->queue,
		.most = 1,
		.lsn = call->lsn,
		.index = call->index,
		.for_ns = call->for_ns,
	};
	if (client_start_piece(place->tail->backend.client, &place->probe) == 0)
		place->check = CHECKING;
}

static void tail_start(struct client_backend *backend,
		       struct petal_client_call *call)
{
	struct client_tail *tail = tail_of(backend);

	if (call->until == CLIENT_PEEK || call->done == on_probe ||
	    client_strays(backend->client, call) != CLIENT_STRAYS_NONE) {
		pass(tail, call);
		return;
	}
	if (!is_open(tail))
		find_log(tail);
	client_state(call)->place = CLIENT_AT_TAIL;
	client_list_move(&tail->waiting, &client_state(call)->link);
	serve(tail, call);
}

static void serve_all(struct client_tail *tail)
{
	for (struct client_list *link = tail->waiting.next, *next;
	     link != &tail->waiting; link = next) {
		next = link->next;
		serve(tail, client_call_of(link));
	}
}

static void tail_flush(struct client_backend *backend)
{
	struct client_tail *tail = tail_of(backend);
	uint64_t now_ns, at_ns = PETAL_CLOCK_NEVER;

	if (has_log(tail) && !is_open(tail)) {
		drop_log(tail);
		tail->ask_ns = 0;
	}
	serve_all(tail);
	if (client_list_is_empty(&tail->waiting))
		return;
	petal_tail_await(&tail->log);
	serve_all(tail);
	now_ns = petal_clock_now_ns();
	for (struct client_list *link = tail->waiting.next;
	     link != &tail->waiting; link = link->next) {
		struct place *place =
			tail->places[client_call_of(link)->queue - 1];

		if (is_believed(place, now_ns))
			at_ns = MIN(at_ns, place->quiet_ns);
		else if (place->check == UNCHECKED)
			begin_probe(place, client_call_of(link));
	}
	/* A timer that fires early costs less than setting it for each message. */
	if (tail->timer.net.at_ns == 0)
		client_timer(tail->backend.client, &tail->timer, at_ns);
}

static void tail_expire(struct client_backend *backend,
			struct petal_client_call *call)
{
	struct client_tail *tail = tail_of(backend);
	struct place *place = place_of(tail, call);

	if (client_state(call)->is_cancelled) {
		client_give_up(tail->backend.client, call);
	} else if (place != NULL && is_open(tail) &&
		   is_believed(place, petal_clock_now_ns())) {
		client_end(tail->backend.client, call, 0, NULL);
	} else {
		client_postpone(tail->backend.client, call,
				petal_clock_now_ns());
		pass(tail, call);
	}
}

/* Runs before the position of the read moves. */
static void tail_note(struct client_backend *backend,
		      struct petal_client_call *call, int result)
{
	struct client_tail *tail = tail_of(backend);
	struct petal_client_call last;
	struct place **place;

	if (result < 0 || call->until == CLIENT_PEEK ||
	    client_state(call)->place == CLIENT_AT_TAIL ||
	    call->queue - 1 >= PETAL_LOG_QUEUES_MAX)
		return;
	place = &tail->places[call->queue - 1];
	if (result == 0 && place_of(tail, call) != NULL)
		(*place)->quiet_ns = petal_clock_now_ns() + QUIET_NS;
	if (result == 0 || call->done == on_probe ||
	    (*place == NULL && (*place = calloc(1, sizeof(**place))) == NULL))
		return;
	client_read_at(&last, call->messages[result - 1]);
	(*place)->tail = tail;
	(*place)->quiet_ns = 0;
	(*place)->reader.queue = call->queue;
	petal_tail_move(&(*place)->reader,
			(struct petal_tail_name){ last.lsn, last.for_ns,
						  last.index });
}

struct client_backend *client_tail_open(struct petal_client *client)
{
	static const struct client_operations operations = {
		.start = tail_start,
		.flush = tail_flush,
		.expire = tail_expire,
		.note = tail_note,
	};
	struct client_tail *tail =
		aligned_alloc(alignof(struct client_tail), sizeof(*tail));

	if (tail == NULL)
		return NULL;
	memset(tail, 0, sizeof(*tail));
	tail->backend = (struct client_backend){ &operations, client };
	tail->link.answer = on_answer;
	client_list_init(&tail->waiting);
	return &tail->backend;
}

void client_tail_close(struct client_backend *backend,
		       struct client_list *calls)
{
	struct client_tail *tail = tail_of(backend);

	client_list_splice(calls, &tail->waiting);
	client_timer(tail->backend.client, &tail->timer, PETAL_CLOCK_NEVER);
	drop_log(tail);
}

void client_tail_free(struct client_backend *backend)
{
	struct client_tail *tail = tail_of(backend);

	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		if (tail->places[i] != NULL)
			petal_tail_fini(&tail->places[i]->reader);
		free(tail->places[i]);
	}
	free(tail);
}
