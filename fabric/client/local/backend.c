/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/local/backend.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include "actors/queue/batch.h"
#include "fabric/client/local/cut.h"
#include "fabric/client/local/loan.h"
#include "fabric/client/core/tags.h"
#include "fabric/client/local/view.h"
#include "fabric/client/remote/remote.h"
#include "fabric/client/core/removals.h"
#include "fabric/client/core/map.h"
#include "fabric/log/backpressure.h"
#include "fabric/ring/encrypted.h"
#include "fabric/ring/private.h"
#include "shm/clock.h"
#include "shm/error.h"

/* A turn in a full ring lasts 10 ms (fabric/log/backpressure.h), so polls come more often. */
#define PAUSE_MIN_NS PETAL_US(100)
#define PAUSE_MAX_NS PETAL_MS(8)
#define ALIVE_NS PETAL_MS(250)
/* So long a call may outlast its deadline, to wait for petald or for a note. */
#define LATE_NS PETAL_S(2)
/* The pauses of a take that waits for petald's offer double, and add up to 1.6 s. */
#define OFFER_NS PETAL_US(25)
#define OFFER_TRIES 16u

static_assert(sizeof(struct petal_ring_watch) <=
		      sizeof(((struct client_state *)NULL)->words),
	      "an await keeps its watch in the call");

static struct opening *opening_of(struct client_backend *backend)
{
	return CLIENT_OF(backend, struct opening, backend);
}

void opening_end(struct opening *opening, struct petal_client_call *call,
		 int result, const char *why)
{
	if (opening->asker == call)
		opening->asker = NULL;
	opening->pause_ns = PAUSE_MIN_NS;
	client_end(opening->backend.client, call, result, why);
}

void opening_refuse(struct opening *opening, struct petal_client_call *call,
		    uint32_t queue)
{
	char why[100];

	snprintf(why, sizeof(why),
		 "the ring '%s' has no queue with the number %u",
		 opening->ring.name, queue);
	opening_end(opening, call, -EINVAL, why);
}

void opening_lose(struct opening *opening, const char *why)
{
	if (opening->is_lost)
		return;
	opening->is_lost = true;
	opening->lose(opening->context, -PETAL_EUNKNOWN, why);
}

/* Whether another node may be the primary by now, so that this memory says nothing certain. */
static bool is_cut_off(const struct opening *opening)
{
	return !petal_log_hands_out(&opening->ring.log, petal_clock_now_ns());
}

bool opening_is_primary(const struct opening *opening)
{
	return !opening->is_lost && !is_cut_off(opening);
}

/* Questions to petald. */

/* petal_ring_message_name() may use the connection, too, and then drops our answer. */
static bool may_ask(const struct opening *opening)
{
	return opening->asked_id == 0 ||
	       opening->asked_id != opening->link.node.request_id ||
	       (opening->disk_end_ns != 0 &&
		petal_clock_now_ns() >= opening->disk_end_ns);
}

static void ask(struct opening *opening, struct petal_client_call *call,
		json_t *request)
{
	if (client_link_ask(&opening->link, request) < 0)
		return;
	opening->asker = call;
	opening->is_inquiring = call == NULL;
	opening->asked_id = opening->link.node.request_id;
	opening->disk_end_ns = 0;
}

void opening_ask_disk(struct opening *opening, struct petal_client_call *call,
		      json_t *request)
{
	if (opening->asked_id != 0 &&
	    opening->asked_id == opening->link.node.request_id) {
		json_decref(request);
		return;
	}
	ask(opening, call, request);
	opening->disk_end_ns = petal_clock_now_ns() + LATE_NS;
}

/* Outcomes. */

static uint64_t number_of(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

/* Serves the first call and the next ones for the same record. */
static void on_outcome(struct opening *opening, struct petal_client_call *call,
		       const struct client_answer *answer)
{
	uint64_t session = call->lsn, sequence = call->for_ns;

	if (answer->err == 0 &&
	    !json_is_true(json_object_get(answer->object, "decided")))
		return;
	do {
		if (answer->err == 0) {
			opening_record(call)->ticket.end_pos =
				number_of(answer->object, "pos");
			opening_record(call)->lsn =
				number_of(answer->object, "lsn");
			opening_record(call)->after = opening->ring.sequence;
			opening_enter_level(opening, call->level, call);
		} else {
			opening_end(opening, call,
				    answer->err == -ENOENT ? 0 : answer->err,
				    NULL);
		}
		call = client_list_first(&opening->outcomes);
	} while (call != NULL && call->lsn == session &&
		 call->for_ns == sequence);
	opening->is_due = true;
}

static void find_outcomes(struct opening *opening)
{
	struct petal_client_call *call = client_list_first(&opening->outcomes);

	if (call == NULL)
		return;
	opening->wants_poll = true;
	if (opening->is_due && may_ask(opening))
		ask(opening, call,
		    json_pack("{s:s, s:s, s:I, s:I}", "op", "outcome", "name",
			      opening->ring.name, "session",
			      (json_int_t)call->lsn, "sequence",
			      (json_int_t)call->for_ns));
}

static void await_accepted(struct opening *opening,
			   struct petal_client_call *call)
{
	const struct petal_log *log = &opening->ring.log;

	if (PETAL_SESSION_EPOCH(call->lsn) != log->geometry.epoch) {
		opening_end(opening, call, -ENODATA, NULL);
		return;
	}
	opening_record(call)->ticket.end_pos = petal_load(
		&log->marks->level_pos[PETAL_LEVEL_LOCAL], PETAL_RELAXED);
	opening_record(call)->after = opening->ring.sequence;
	opening_enter_level(opening, call->level, call);
}

static void inquire(struct opening *opening)
{
	if (client_list_is_empty(&opening->inquiries))
		return;
	opening->wants_poll = true;
	if (opening->is_due && may_ask(opening) && !is_cut_off(opening))
		ask(opening, NULL, opening_inquiry(opening));
}

/* Fates. */

static struct petal_ring_watch watch_of(struct petal_client_call *call)
{
	struct petal_ring_watch watch;

	memcpy(&watch, client_state(call)->words, sizeof(watch));
	return watch;
}

/* Returns whether the call has ended. */
static bool note_fate(struct opening *opening, struct petal_client_call *call,
		      int fate)
{
	bool is_drain = call->verb == PETAL_CLIENT_DRAIN;

	if (fate == -PETAL_EUNKNOWN || is_cut_off(opening))
		return false;
	call->result = fate;
	if (fate >= 0 && fate < (int)(is_drain ? PETAL_FATE_DONE : call->until))
		return false;
	opening_end(opening, call, is_drain && fate > 0 ? 0 : fate,
		    fate == -ENOENT ? "the ring has no such record yet" : NULL);
	return true;
}

/* petald has not put the message aside. So it is done, unless it has got a slot meanwhile. */
static void on_not_aside(struct opening *opening,
			 struct petal_client_call *call)
{
	const struct petal_ring_watch watch = watch_of(call);
	const struct petal_log *log = &opening->ring.log;
	const struct petal_queue *queue = &log->queues[watch.queue - 1];
	uint64_t from = 0;
	uint64_t visible_pos = petal_load(
		&log->marks->level_pos[PETAL_LEVEL_MEM2], PETAL_RELAXED);

	if (watch.all
		    ? petal_queue_is_done(queue, watch.lsn, visible_pos, &from)
		    : petal_queue_fate(queue, watch.lsn, watch.index,
				       visible_pos, &from) == -ENOENT)
		note_fate(opening, call, PETAL_FATE_DONE);
}

static bool look_at_fate(struct opening *opening,
			 struct petal_client_call *call)
{
	struct petal_ring_watch watch = watch_of(call);
	int fate;

	/* The watch leaves each question for petald to us. */
	watch.ask_ns = PETAL_CLOCK_NEVER;
	fate = petal_ring_watch(&opening->ring, &watch, 0);
	memcpy(client_state(call)->words, &watch, sizeof(watch));
	if (note_fate(opening, call, fate))
		return true;
	if (watch.is_put_off && may_ask(opening))
		ask(opening, call,
		    json_pack("{s:s, s:s, s:i, s:I, s:I}", "op", "aside",
			      "name", opening->ring.name, "queue",
			      (int)watch.queue, "lsn", (json_int_t)watch.lsn,
			      "index",
			      (json_int_t)(watch.all ? UINT32_MAX
						     : watch.index)));
	return false;
}

static void begin_watch(struct opening *opening, struct petal_client_call *call)
{
	bool is_drain = call->verb == PETAL_CLIENT_DRAIN;
	struct petal_ring_watch watch = { 0 };

	call->result = PETAL_FATE_WAITS;
	petal_ring_watch_init(&opening->ring, call->queue,
			      is_drain ? 0 : call->lsn,
			      call->index & ~CLIENT_LANE_BITS,
			      is_drain ? PETAL_FATE_DONE : call->until, &watch);
	memcpy(client_state(call)->words, &watch, sizeof(watch));
}

/* Counts. */

static bool is_offered(const struct opening *opening, uint64_t pos)
{
	/* [GIVEN] The next look at a queue finds these messages. */
	return petal_load(&opening->ring.log.marks->offered_pos,
			  PETAL_ACQUIRE(GIVEN)) >= pos;
}

static json_t *queue_json(const struct opening *opening, unsigned i,
			  bool is_given,
			  const struct petal_queue_counts *counts)
{
	const struct petal_log *log = &opening->ring.log;
	const struct petal_queue_geometry queue = petal_size_queue(log, i);
	const struct petal_lifecycle_marks *marks = petal_lifecycle_marks(log);
	struct petal_queue_counts outside = { 0 };
	uint64_t delayed = 0;

	petal_queue_add_outside(&log->queues[i], &outside);
	if (counts->behind > 0)
		delayed = petal_queue_delayed_behind(&log->queues[i],
						     petal_clock_now_ns());

	const struct {
		const char *key;
		uint64_t value;
	} numbers[] = {
		{ "slots", queue.slot_count },
		{ "lease_ns", queue.lease_ns },
		{ "known_ids", queue.known_ids },
		{ "follows", queue.follows },
		{ "outside", outside.ready + outside.delayed + outside.behind },
		{ "outside_ready", outside.ready },
		{ "outside_delayed", outside.delayed },
		{ "enqueued", counts->enqueued },
		{ "done", counts->done },
		{ "lapsed", counts->lapsed },
		{ "ready", counts->ready },
		{ "leased", counts->leased },
		{ "delayed", counts->delayed },
		{ "behind", counts->behind },
		{ "behind_delayed",
		  delayed < counts->behind ? delayed : counts->behind },
		{ "redelivered", counts->redelivered },
		{ "expired", counts->expired },
		{ "reclaimed", counts->reclaimed },
		{ "stale", counts->stale },
		{ "carried", counts->carried },
		{ "oldest", counts->oldest },
		{ "end", counts->end },
		{ "history", petal_load(&marks->history[i], PETAL_RELAXED) },
		{ "since_lsn",
		  petal_load(&marks->since_lsn[i], PETAL_RELAXED) },
	};
	json_t *object = json_pack("{s:s, s:b}", "name", log->queues[i].name,
				   "given", is_given);

	for (size_t n = 0; n < sizeof(numbers) / sizeof(numbers[0]); n++)
		json_object_set_new(object, numbers[n].key,
				    json_integer((json_int_t)numbers[n].value));
	if (petal_lifecycle_is_removed(&queue))
		json_object_set_new(object, "removed", json_true());
	if (ring_is_encrypted(&opening->ring, i + 1))
		json_object_set_new(object, "encrypted", json_true());
	opening_count_states(opening, i, object);
	return object;
}

/* A small ring has the room of its full size. */
static uint64_t room_bytes(const struct petal_ring *ring)
{
	uint64_t full = petal_size_full(&ring->log);

	return full > ring->log.geometry.data_bytes
		       ? full
		       : ring->log.geometry.data_bytes;
}

static bool look_at_counts(struct opening *opening,
			   struct petal_client_call *call)
{
	struct petal_ring *ring = &opening->ring;
	const struct petal_log_geometry *geometry = &ring->log.geometry;
	struct petal_queue_counts counts[PETAL_LOG_QUEUES_MAX];
	const struct opening_record *record = opening_record(call);
	bool is_behind = record->unseen_pos != 0 &&
			 !is_offered(opening, record->unseen_pos);
	struct petal_ring_depths depths;
	json_t *queues, *answer;
	char *text;

	if ((call->flags & CLIENT_CUT) != 0)
		return opening_cut(opening, call);
	/* petald confirms a put before it counts the message. */
	if (is_behind && petal_clock_now_ns() < record->answer_ns)
		return false;
	if (petal_ring_depths(ring, &depths, NULL) < 0)
		return false;
	for (unsigned i = 0; i < geometry->queue_count; i++)
		petal_queue_counts(&ring->log.queues[i], &counts[i]);
	if (petal_ring_look(ring) < 0 || is_cut_off(opening))
		return false;
	if (is_behind)
		depths.given = 0;
	queues = json_array();
	for (unsigned i = 0; i < geometry->queue_count; i++)
		json_array_append_new(queues,
				      queue_json(opening, i,
						 depths.given >> (i + 1) & 1,
						 &counts[i]));
	answer = json_pack("{s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:o}", "ring",
			   ring->name, "id", (json_int_t)geometry->ring,
			   "epoch", (json_int_t)geometry->epoch, "data_bytes",
			   (json_int_t)room_bytes(ring), "used_bytes",
			   (json_int_t)depths.used_bytes, "length_max",
			   (json_int_t)opening_length_max(opening),
			   "record_max",
			   (json_int_t)(ring->log.ring.length_max +
					opening_more_bytes(opening) -
					PETAL_RECORD_ENVELOPE_BYTES -
					PETAL_DEDUP_TRAILER_BYTES(1)),
			   "queues", queues);
	json_object_set_new(
		answer, "lsn",
		json_integer((json_int_t)petal_load(
			&ring->log.marks->accepted_lsn, PETAL_RELAXED)));
	if (ring->degraded_epoch != 0)
		json_object_set_new(answer, "degraded_epoch",
				    json_integer(ring->degraded_epoch));
	if (ring->loss_epoch != 0) {
		json_object_set_new(answer, "loss_epoch",
				    json_integer(ring->loss_epoch));
		json_object_set_new(answer, "loss_lsn",
				    json_integer((json_int_t)ring->loss_lsn));
	}
	call->answer = text = json_dumps(answer, JSON_COMPACT);
	json_decref(answer);
	opening_end(opening, call, text == NULL ? -ENOMEM : 0, NULL);
	free(text);
	return true;
}

static void begin_look(struct opening *opening, struct petal_client_call *call)
{
	opening_note_visible(opening, call);
	opening_record(call)->answer_ns = petal_clock_now_ns() + LATE_NS;
}

/* At its deadline, a look gets the counts that there are. */
static void expire_look(struct opening *opening, struct petal_client_call *call)
{
	opening_record(call)->answer_ns = 0;
	if (opening->is_lost || !look_at_counts(opening, call))
		client_give_up(opening->backend.client, call);
}

/* The backend. */

static void try_call(struct opening *opening, struct petal_client_call *call)
{
	bool has_ended;

	if (opening->is_lost)
		has_ended = false;
	else if (call->verb == PETAL_CLIENT_LOOK)
		has_ended = look_at_counts(opening, call);
	else if (call->verb == PETAL_CLIENT_AWAIT ||
		 call->verb == PETAL_CLIENT_DRAIN)
		has_ended = look_at_fate(opening, call);
	else if (call->verb == PETAL_CLIENT_TAKE)
		has_ended = opening_retake(opening, call);
	else if (call->verb == PETAL_CLIENT_READ)
		has_ended =
			opening_read_history(opening, call, may_ask(opening));
	else if (client_reads_states(call))
		has_ended = opening_read(opening, call);
	else
		has_ended = opening_change(opening, call);
	if (!has_ended)
		opening_enter(&opening->polled, call);
}

static void poll_calls(struct opening *opening)
{
	struct petal_client_call *call;
	struct client_list calls;

	client_list_init(&calls);
	client_list_splice(&calls, &opening->polled);
	while ((call = client_list_first(&calls)) != NULL)
		try_call(opening, call);
}

static void on_answer(struct client_link *link, struct client_answer *answer)
{
	struct opening *opening = CLIENT_OF(link, struct opening, link);
	struct petal_client_call *call = opening->asker;

	opening->asker = NULL;
	opening->asked_id = 0;
	if (answer->err == -EPIPE || answer->err == -PETAL_ENOTPRIMARY)
		opening_lose(opening, link->node.error);
	else if (opening->is_inquiring && !is_cut_off(opening))
		opening_inquired(opening, answer->object);
	else if (call == NULL)
		return;
	else if (call->verb == CLIENT_OUTCOME)
		on_outcome(opening, call, answer);
	else if (call->verb == PETAL_CLIENT_READ)
		opening_history_answered(opening, call, answer);
	else if (call->verb == PETAL_CLIENT_LOOK)
		opening_cut_read(opening, call, answer);
	else if (json_is_false(json_object_get(answer->object, "waits")))
		on_not_aside(opening, call);
	else /* The next call gets its turn to ask. */
		opening_enter(&opening->polled, call);
}

static bool is_stopped(const struct opening *opening)
{
	uint64_t alive_ns =
		petal_load(&opening->ring.log.marks->alive_ns, PETAL_RELAXED);

	return alive_ns != 0 && petal_clock_now_ns() > alive_ns;
}

/* Leaves a stopped petald only if another node can be asked. */
static void look_at_node(struct opening *opening)
{
	struct petal_ring *ring = &opening->ring;
	const struct petal_log_marks *marks = ring->log.marks;

	if (petal_log_is_orphaned(&ring->log)) {
		opening_lose(opening, "petald has ended");
	} else if (petal_load(&marks->state, PETAL_RELAXED) != PETAL_LOG_OPEN) {
		opening_lose(opening, OPENING_NEW_EPOCH);
	} else if (client_settings(opening->backend.client)->dir_count > 1 &&
		   is_stopped(opening)) {
		opening_lose(opening, "petald does not answer");
	}
}

/* A stopped petald signals nothing, so a busy client with a choice of nodes has to look. */
static void plan_look(struct opening *opening)
{
	struct petal_client *client = opening->backend.client;
	uint64_t at_ns, alive_ns;

	if (opening->alive.net.at_ns != 0 ||
	    client_settings(client)->dir_count < 2 ||
	    !(client_has_calls(client) || client_holds(client)))
		return;
	at_ns = petal_clock_now_ns() + ALIVE_NS;
	alive_ns =
		petal_load(&opening->ring.log.marks->alive_ns, PETAL_RELAXED);
	if (alive_ns > at_ns && alive_ns != PETAL_CLOCK_NEVER)
		at_ns = alive_ns;
	client_timer(client, &opening->alive, at_ns);
}

/* A front has its own words for this. */
static void tell_of_stop(struct opening *opening)
{
	struct petal_client *client = opening->backend.client;
	bool was_stopped = opening->is_stopped;

	if (client_settings(client)->front != NULL || opening->is_lost)
		return;
	opening->is_stopped = is_stopped(opening) || is_cut_off(opening);
	if (opening->is_stopped)
		client_wait_for(client, -ETIMEDOUT,
				is_stopped(opening) ? "petald does not answer"
						    : CLIENT_CUT_OFF);
	else if (was_stopped && petal_client_waits(client) == -ETIMEDOUT)
		client_wait_for(client, 0, NULL);
}

static void opening_flush(struct client_backend *backend)
{
	struct opening *opening = opening_of(backend);

	opening->wants_poll = false;
	look_at_node(opening);
	opening_collect(opening);
	if (opening->is_lost)
		return;
	opening_send(opening);
	tell_of_stop(opening);
	inquire(opening);
	find_outcomes(opening);
	if (opening_has_records(opening))
		opening_wake_reads(opening);
	if (opening->is_due)
		poll_calls(opening);
	if (opening->wanted != 0)
		opening_take(opening);
	if (opening->waiters != NULL)
		opening_watch_states(opening);
	opening_await(opening);
	opening->is_due = false;
	if (opening->wants_poll || !client_list_is_empty(&opening->polled)) {
		if (opening->poll.net.at_ns == 0)
			client_timer(backend->client, &opening->poll,
				     petal_clock_now_ns() + opening->pause_ns);
	}
	plan_look(opening);
}

bool opening_will_poll(struct opening *opening)
{
	return client_will_poll(opening->backend.client, &opening->ring);
}

static enum client_sight opening_look(struct client_backend *backend)
{
	struct opening *opening = opening_of(backend);

	if (opening_has_outcome(opening) || opening_has_message(opening) ||
	    opening_has_changes(opening) || opening_has_records(opening))
		return CLIENT_SEES_NEWS;
	return ring_has_lane(&opening->ring) ? CLIENT_SEES_LANE
					     : CLIENT_SEES_NOTHING;
}

static void on_poll(struct petal_client *client, struct client_timer *timer)
{
	struct opening *opening = CLIENT_OF(timer, struct opening, poll);

	(void)client;
	opening->is_due = true;
	opening->pause_ns += opening->pause_ns / 2;
	if (opening->pause_ns > PAUSE_MAX_NS)
		opening->pause_ns = PAUSE_MAX_NS;
}

static void opening_start(struct client_backend *backend,
			  struct petal_client_call *call)
{
	struct opening *opening = opening_of(backend);
	bool is_watch = call->verb == PETAL_CLIENT_AWAIT ||
			call->verb == PETAL_CLIENT_DRAIN;

	if (call->verb == PETAL_CLIENT_FORWARD) {
		opening_forward(opening, call);
	} else if (call->verb == CLIENT_OUTCOME && call->for_ns == 0) {
		await_accepted(opening, call);
	} else if (call->verb == CLIENT_OUTCOME) {
		opening->is_due = true;
		opening_enter(&opening->outcomes, call);
	} else if (client_strays(backend->client, call) != CLIENT_STRAYS_NONE) {
		opening_end(opening, call, -ENXIO, NULL);
	} else if (((is_watch || client_reads_states(call)) &&
		    opening_lacks_lane(opening, call)) ||
		   (call->verb == PETAL_CLIENT_GET &&
		    !petal_shard_has_key(&opening->shard, call->queue,
					 call->key))) {
		opening_end(opening, call, PETAL_LANES_MOVED, NULL);
	} else if ((is_watch || call->verb == PETAL_CLIENT_TAKE ||
		    call->verb == PETAL_CLIENT_READ) &&
		   !opening_has_queue(opening, call->queue)) {
		opening_refuse(opening, call, call->queue);
	} else if (call->verb == PETAL_CLIENT_TAKE &&
		   (petal_load(&opening->ring.log.marks->without_takers,
			       PETAL_RELAXED) >>
			    (call->queue - 1) &
		    1) != 0) {
		opening_end(
			opening, call, -EINVAL,
			"the queue has takers=no: read its history, or take from a group");
	} else if (call->verb == PETAL_CLIENT_TAKE &&
		   (call->flags & CLIENT_OWN) == 0) {
		look_at_node(opening);
		opening_begin_take(opening, call);
	} else {
		if (is_watch)
			begin_watch(opening, call);
		else if (call->verb == PETAL_CLIENT_LOOK)
			begin_look(opening, call);
		look_at_node(opening);
		try_call(opening, call);
	}
}

/* Whether a take that has found no message may call its queue empty. */
static bool hands_out(const struct opening *opening)
{
	const struct petal_ring *ring = &opening->ring;

	return !opening->is_lost && !is_cut_off(opening) &&
	       petal_load(&ring->log.marks->is_paused, PETAL_RELAXED) == 0;
}

/* Returns whether a call goes on after its deadline, because its true result is near. */
static bool postpone(struct opening *opening, struct petal_client_call *call)
{
	struct opening_record *record = opening_record(call);
	const struct client_state *state = client_state(call);
	bool is_unsent = opening_may_have_copy(call) && state->session == 0 &&
			 record->lsn == 0;
	bool is_noting = call->verb == PETAL_CLIENT_TAKE
				 ? record->taken != NULL ||
					   ((call->flags & CLIENT_OWN) != 0 &&
					    call->result == 1)
				 : call->verb == PETAL_CLIENT_EXTEND &&
					   record->noted > 0;

	if (!(is_unsent || is_noting) || record->is_late || opening->is_lost ||
	    is_cut_off(opening))
		return false;
	record->is_late = true;
	/* Only the dedup table can tell that no copy of the call has had an effect. */
	if (is_unsent && (!record->needs_inquiry || record->otherwise == 0))
		opening_inquire(opening, call, -EAGAIN);
	client_postpone(opening->backend.client, call,
			petal_clock_now_ns() + LATE_NS);
	return true;
}

/* Whether a take may find nothing only because petald has yet to fill the queue's slots. */
static bool has_more(const struct opening *opening,
		     const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_TAKE &&
	       call->queue - 1 < opening->ring.log.geometry.queue_count &&
	       petal_room_has_more(&opening->ring.log, call->queue);
}

void opening_note_visible(const struct opening *opening,
			  struct petal_client_call *call)
{
	uint64_t pos;

	pos = petal_load(&opening->ring.log.marks->level_pos[PETAL_LEVEL_MEM2],
			 PETAL_RELAXED);
	pos = pos > opening->fired_pos ? pos : opening->fired_pos;
	pos += pos == 0;
	opening_record(call)->unseen_pos =
		is_offered(opening, pos) ? has_more(opening, call) : pos;
}

/* petald confirms a put before it offers the message. Returns whether the take looks again. */
static bool await_offer(struct opening *opening, struct petal_client_call *call)
{
	struct opening_record *record = opening_record(call);
	uint64_t pause_ns = OFFER_NS << record->next;
	bool is_filled = has_more(opening, call);

	if ((record->unseen_pos == 0 && !is_filled) ||
	    client_state(call)->is_cancelled)
		return false;
	if (is_filled) {
		record->unseen_pos += record->unseen_pos == 0;
	} else if (is_offered(opening, record->unseen_pos)) {
		record->unseen_pos = 0;
		pause_ns = 1;
	}
	if (record->unseen_pos != 0 && ++record->next > OFFER_TRIES)
		return false;
	client_postpone(opening->backend.client, call,
			petal_clock_now_ns() + pause_ns);
	return true;
}

/* Whether the ring's epoch ends as planned, or has just ended. */
static bool is_changing(const struct opening *opening)
{
	return opening->is_lost ||
	       petal_load(&opening->ring.log.marks->is_paused, PETAL_RELAXED) !=
		       0;
}

static void expire_take(struct opening *opening, struct petal_client_call *call)
{
	struct petal_client *client = opening->backend.client;
	bool is_known = hands_out(opening) &&
			opening_record(call)->taken == NULL;

	if (is_known && ((call->until == CLIENT_WATCH &&
			  opening_ends_watch(opening, call)) ||
			 await_offer(opening, call)))
		return;
	if (is_changing(opening) && opening_record(call)->taken == NULL &&
	    client_await_epoch(client, call))
		return;
	is_known &= opening_record(call)->unseen_pos == 0;
	opening_untake(opening, call);
	if (is_known && (call->flags & CLIENT_OWN) == 0)
		client_end(client, call, 0, NULL);
	else if (is_known && call->result == -EBUSY &&
		 !client_state(call)->is_cancelled)
		client_end(
			client, call, -EBUSY,
			"another program owns this queue, or has leased one of its messages");
	else
		client_give_up(client, call);
}

static void opening_expire(struct client_backend *backend,
			   struct petal_client_call *call)
{
	struct opening *opening = opening_of(backend);

	if (call->verb == PETAL_CLIENT_READ) {
		opening_expire_history(opening, call);
		return;
	}
	if (opening->asker == call)
		opening->asker = NULL;
	if (postpone(opening, call))
		return;
	if (call->verb == PETAL_CLIENT_AWAIT)
		client_end(backend->client, call, call->result, NULL);
	else if (call->verb == PETAL_CLIENT_RELEASE &&
		 opening_record(call)->noted > 0)
		client_end(backend->client, call, call->result, NULL);
	else if (call->verb == PETAL_CLIENT_TAKE)
		expire_take(opening, call);
	else if (call->verb == PETAL_CLIENT_LOOK)
		expire_look(opening, call);
	else if (client_reads_states(call))
		opening_expire_read(opening, call);
	else
		client_give_up(backend->client, call);
}

/* Waits for petald only if a program closes a ring that works, because it may delete it next. */
static void close_ring(struct opening *opening)
{
	struct petal_client *client = opening->backend.client;
	struct petal_ring *ring = &opening->ring;
	bool is_ours = !client_is_inherited(client);
	json_t *request;

	if (is_ours && !opening->is_lost && client_is_closing(client) &&
	    !is_cut_off(opening) && client_settings(client)->front == NULL) {
		petal_ring_close(ring);
	} else {
		/* The program lives, so its keyed leases wait for it like those of a front. */
		if (is_ours && !client_is_closing(client))
			petal_store(&ring->log.owners[ring->owner].is_shared, 1,
				    PETAL_RELAXED);
		request = petal_ring_unmap(ring, client_is_closing(client));
		if (is_ours && client_link_is_open(&opening->link))
			client_link_ask(&opening->link, request);
		else
			json_decref(request);
	}
}

static void for_each_list(struct opening *opening, struct client_list *calls,
			  void (*visit)(struct client_list *calls,
					struct client_list *list))
{
	visit(calls, &opening->acks);
	visit(calls, &opening->puts);
	visit(calls, &opening->held_acks);
	visit(calls, &opening->held_puts);
	visit(calls, &opening->reads);
	visit(calls, &opening->polled);
	visit(calls, &opening->outcomes);
	visit(calls, &opening->inquiries);
	for (unsigned i = 0; i < PETAL_LEVEL_COUNT; i++) {
		visit(calls, &opening->parked[i]);
		visit(calls, &opening->levels[i]);
	}
	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++)
		visit(calls, &opening->takes[i]);
}

static void show_log(struct petal_client *client, const struct petal_log *log)
{
	struct remote_route *route = client_settings(client)->front;

	if (route != NULL)
		route->log = log;
}

static void untake_all(struct opening *opening, struct client_list *list)
{
	for (struct client_list *link = list->next; link != list;
	     link = link->next)
		opening_untake(opening, client_call_of(link));
}

static void opening_close(struct client_backend *backend,
			  struct client_list *calls)
{
	struct opening *opening = opening_of(backend);
	struct petal_client *client = backend->client;

	opening_close_loans(opening);
	untake_all(opening, &opening->polled);
	untake_all(opening, &opening->levels[PETAL_LEVEL_MEM2]);
	untake_all(opening, &opening->levels[PETAL_LEVEL_DISK2]);
	untake_all(opening, &opening->parked[PETAL_LEVEL_DISK2]);
	for_each_list(opening, calls, client_list_splice);
	opening_close_states(opening, calls);
	opening_close_history(opening);
	client_timer(client, &opening->poll, PETAL_CLOCK_NEVER);
	client_timer(client, &opening->alive, PETAL_CLOCK_NEVER);
	client_unwatch(client, &opening->signal);
	show_log(client, NULL);
	opening_drop_copy(opening);
	opening_close_views(opening);
	close_ring(opening);
	client_link_close(client, &opening->link);
	blocks_fini(&opening->blocks);
	free(opening->diverted);
	free(opening);
}

static void init_list(struct client_list *calls, struct client_list *list)
{
	(void)calls;
	client_list_init(list);
}

static int describe(struct opening *opening)
{
	const struct petal_log *log = &opening->ring.log;
	struct client_ring ring = {
		.id = log->geometry.ring,
		.epoch = log->geometry.epoch,
		.length_max = opening_length_max(opening),
		.queue_count = log->geometry.queue_count,
	};

	opening->shard = petal_shard_of(&log->geometry);
	for (unsigned i = 0; i < ring.queue_count; i++) {
		memcpy(ring.names[i], log->queues[i].name,
		       sizeof(ring.names[i]));
		opening->tags[i] = client_tag(i + 1, ring.names[i]);
		ring.lease_ns[i] = log->queues[i].lease_ns;
		ring.since_lsn[i] =
			petal_load(&petal_lifecycle_marks(log)->since_lsn[i],
				   PETAL_RELAXED);
	}
	client_resume(opening->backend.client, 0);
	return client_reach(opening->backend.client, &ring);
}

static int enter(struct opening *opening, struct client_link *link,
		 struct client_answer *answer)
{
	struct petal_client *client = opening->backend.client;
	struct petal_ring *ring = &opening->ring;
	int err = client_link_move(client, link, &opening->link);

	if (err < 0)
		return err;
	opening->link.node.error[0] = '\0';
	err = petal_ring_enter(&opening->link.node,
			       client_settings(client)->ring, answer->object,
			       answer->fds, ring);
	if (err < 0) {
		strcpy(link->node.error, opening->link.node.error);
		client_link_close(client, &opening->link);
		return err;
	}
	opening->length_max = petal_ring_length_max(ring);
	if (client_settings(client)->front != NULL) {
		petal_store(&ring->log.owners[ring->owner].is_shared, 1,
			    PETAL_RELAXED);
		show_log(client, &ring->log);
	}
	return err;
}

int client_opening_open(struct petal_client *client, struct client_link *link,
			struct client_answer *answer,
			void (*lose)(void *context, int err, const char *why),
			void *context, struct client_backend **ret_backend)
{
	static const struct client_operations operations = {
		.start = opening_start,
		.flush = opening_flush,
		.look = opening_look,
		.expire = opening_expire,
		.close = opening_close,
	};
	struct opening *opening =
		aligned_alloc(alignof(struct opening), sizeof(*opening));
	int err = -ENOMEM;

	link->node.error[0] = '\0';
	if (opening != NULL) {
		*opening = (struct opening){
			.backend = { &operations, client },
			.link.answer = on_answer,
			.lose = lose,
			.context = context,
			.poll.fire = on_poll,
			.pause_ns = PAUSE_MIN_NS,
			.blocks.keeps_none = client_settings(client)->front !=
					     NULL,
		};
		for_each_list(opening, NULL, init_list);
		client_list_init(&opening->loans);
		err = enter(opening, link, answer);
	}
	client_link_close(client, link);
	if (err < 0) {
		free(opening);
	} else {
		/* Nobody reads the eventfd: each signal is an edge. */
		err = client_watch(client, &opening->signal,
				   opening->ring.signal_fd, EPOLLIN | EPOLLET);
		if (err == 0)
			err = describe(opening);
		if (err < 0) {
			opening->is_lost = true;
			opening_close(&opening->backend, NULL);
		}
	}
	if (err == 0)
		*ret_backend = &opening->backend;
	else if (link->node.error[0] == '\0')
		snprintf(link->node.error, sizeof(link->node.error), "%s",
			 client_words(err));
	return err;
}
