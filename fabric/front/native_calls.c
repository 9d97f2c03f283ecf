/* SPDX-License-Identifier: Apache-2.0 */
/* The calls of native connections: rights, execution and answers. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/client/local/asks.h"
#include "fabric/client/local/cut.h"
#include "fabric/client/shards/shards.h"
#include "fabric/client/core/tags.h"
#include "fabric/front/backup.h"
#include "fabric/front/native_private.h"
#include "fabric/log/hash_slots.h"
#include "fabric/config/ring_config.h"
#include "shm/clock.h"

/* An answer gets no more messages when the connection has so many unsent bytes. */
#define BACKLOG_MAX (32u << 20)
#define TELL_NS PETAL_MS(400)
/* The read of a claim has this time, also if its answer has come at the deadline. */
#define CLAIM_NS PETAL_S(1)
/* The bookkeeping of a view costs as much as the copy of a shorter message. */
#define VIEW_BYTES 8192u

/* The outputs follow, and then a copy of a short frame. */
struct native_call {
	struct petal_client_call call;
	struct native_caller *caller;
	struct front_ring *ring; /* its own reference for an ask */
	const char *wish; /* the caller's request, if petald gets @look instead */
	char *look;
	void *frame; /* the buffer of a long one */
	struct petal_client_message
		*value; /* a copy of an answer whose claim is being read */
	uint32_t tag, cost, bytes;
	enum frame_kind kind;
	bool has_views;
	bool is_apart;      /* that is its second possible claim */
	bool is_challenged; /* a take that its client has to repeat */
	struct petal_output outputs[];
};

/* A release that nobody waits for. */
struct give_back {
	struct petal_client_call call;
	struct native_caller *caller;
	struct front_timer timer;
	struct petal_receipt receipts[PETAL_CLIENT_RECEIPTS_MAX];
};

void native_link_charge(struct native_link *link)
{
	const struct line *line = &link->line;

	link->account.has_leases = link->holders > 0;
	front_charge(link->native->front, &link->account,
		     link->caller_bytes + line->in.room + line->out.room +
			     line->wire.out.room);
}

static void charge(struct native_caller *caller, size_t bytes)
{
	struct native_link *link = caller->link;

	link->holders -= caller->is_holder;
	caller->is_holder = caller->leases.count > 0;
	link->holders += caller->is_holder;
	link->caller_bytes += bytes - caller->charged;
	caller->charged = bytes;
	native_link_charge(link);
}

/* The first slot belongs to the fixed memory of a connection. */
void native_charge(struct native_caller *caller)
{
	charge(caller,
	       (caller->slot > 1 ? sizeof(*caller) : 0) + caller->call_bytes +
		       (caller->answers.read ? FRONT_ANSWERS_READ : 0) *
			       sizeof(uint64_t) +
		       caller->tag_room * sizeof(struct native_call *) +
		       caller->leases.room * sizeof(struct client_lease));
}

void native_caller_drop(struct native_caller *caller)
{
	if (--caller->holds > 0) {
		native_charge(caller);
		return;
	}
	charge(caller, 0);
	front_timer(caller->native->front, &caller->timer, PETAL_CLOCK_NEVER);
	front_ring_drop(caller->ring);
	front_answers_fini(&caller->answers);
	LIST_REMOVE(caller, sibling);
	native_link_drop(caller->link);
	free(caller->calls);
	free(caller);
}

void *native_frame(struct native_caller *caller, enum frame_type type,
		   size_t length)
{
	front_soon(caller->native->front, &caller->link->flush);
	return line_frame(&caller->link->line, frame_in(caller->slot, type),
			  length);
}

void native_note(struct native_caller *caller, enum frame_type type, int status,
		 uint32_t value, const char *text)
{
	front_soon(caller->native->front, &caller->link->flush);
	line_note(&caller->link->line, frame_in(caller->slot, type), status,
		  value, text);
}

static uint64_t now_of(const struct native_caller *caller)
{
	return front_now_ns(caller->native->front);
}

/* A full ring concerns only a slot with outputs under way. */
static int waits_of(const struct native_caller *caller)
{
	int waits = petal_client_waits(front_ring_client(caller->ring));

	if (front_ring_is_cut_off(caller->ring))
		return -ETIMEDOUT;
	if (caller->name[0] == '\0' ||
	    (waits == -EAGAIN &&
	     caller->costs[FRAME_PUTS] + caller->costs[FRAME_PASSES] == 0))
		return 0;
	return waits;
}

/* All clients that wait send at most 1,000 pings a second together. */
void native_tell_state(struct native_caller *caller)
{
	int waits = waits_of(caller);
	const char *why = petal_client_why(front_ring_client(caller->ring));

	if (front_ring_is_cut_off(caller->ring))
		why = CLIENT_CUT_OFF;
	native_note(caller, FRAME_STATE, waits, caller->native->slot_count,
		    waits ? why : "");
	caller->told_ns = now_of(caller);
	caller->told_waits = waits;
}

void native_tell_map(struct native_caller *caller)
{
	uint64_t map = client_map(front_ring_client(caller->ring)), *to;

	if ((map & ~caller->told_map) == 0)
		return;
	to = native_frame(caller, FRAME_MAP, sizeof(map));
	if (to)
		*to = caller->told_map |= map;
}

/* Leases. */

static uint32_t epoch_of(const struct native_caller *caller)
{
	const struct client_ring *ring =
		client_ring(front_ring_client(caller->ring));

	return ring ? ring->epoch : 0;
}

static void given_back(struct petal_client_call *call)
{
	struct give_back *back = FRONT_OF(call, struct give_back, call);

	native_caller_drop(back->caller);
	free(back);
}

static void send_back_late(struct front_timer *timer)
{
	struct give_back *back = FRONT_OF(timer, struct give_back, timer);

	if (front_ring_start(back->caller->ring, &back->call) < 0)
		given_back(&back->call);
}

static void send_back(struct give_back *back)
{
	struct native_caller *caller;

	if (!back)
		return;
	caller = back->caller;
	if (now_of(caller) < caller->link->release_ns) {
		back->timer = (struct front_timer){ .fire = send_back_late };
		front_timer(caller->native->front, &back->timer,
			    caller->link->release_ns);
	} else if (front_ring_start(caller->ring, &back->call) < 0) {
		free(back);
		return;
	}
	caller->holds++;
}

/* Adds a receipt to @back, which is NULL at first, for a call that is like @model. */
static struct give_back *gather(struct native_caller *caller,
				struct give_back *back,
				const struct petal_receipt *receipt,
				const struct petal_client_call *model)
{
	if (!back) {
		back = malloc(sizeof(*back));
		if (!back)
			return NULL;
		back->caller = caller;
		back->call = (struct petal_client_call){
			.size = sizeof(back->call),
			.verb = model->verb,
			.flags = CLIENT_FOR_HOLDER,
			.lsn = model->lsn,
			.until = model->until,
			.reason = model->reason,
			.for_ns = model->for_ns,
			.deadline_ns = model->deadline_ns,
			.done = given_back,
			.receipts = back->receipts,
		};
	}
	back->receipts[back->call.receipt_count++] = *receipt;
	if (back->call.receipt_count < PETAL_CLIENT_RECEIPTS_MAX)
		return back;
	send_back(back);
	return NULL;
}

/* Without memory, the lease runs out. */
static struct give_back *give_back(struct native_caller *caller,
				   struct give_back *back,
				   const struct petal_receipt *receipt,
				   int reason)
{
	const struct petal_client_call release = {
		.verb = PETAL_CLIENT_RELEASE,
		.lsn = epoch_of(caller),
		.until = reason == 0 ? CLIENT_ANY_EPOCH : 0,
		.reason = reason,
		.deadline_ns = PETAL_CLOCK_NEVER,
	};

	return gather(caller, back, receipt, &release);
}

void native_calls_report(struct native_caller *caller, uint64_t silent_ns)
{
	const struct client_held *leases = &caller->leases;
	const struct petal_client_call report = {
		.verb = PETAL_CLIENT_EXTEND,
		.reason = CLIENT_HOLDER_SILENT,
		.for_ns = silent_ns,
		.deadline_ns = now_of(caller) + PETAL_S(1),
	};
	struct give_back *back = NULL;

	caller->is_silent = silent_ns > 0;
	for (uint32_t i = 0; i < leases->room; i++) {
		if (leases->places[i].until_ns > now_of(caller) &&
		    leases->places[i].epoch >= epoch_of(caller))
			back = gather(caller, back, &leases->places[i].receipt,
				      &report);
	}
	send_back(back);
}

static bool is_repeatable(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_TAKE &&
	       !(call->flags & (CLIENT_OWN | CLIENT_AS_OWNER));
}

void native_calls_challenge(struct native_caller *caller, uint64_t within_ns)
{
	const struct client_held *leases = &caller->leases;
	uint64_t from_ns = now_of(caller) + CLIENT_HELD_SLACK_NS;
	uint64_t queues = 0;

	for (uint32_t i = 0; i < leases->room; i++) {
		const struct client_lease *lease = &leases->places[i];

		if (lease->until_ns > from_ns &&
		    lease->until_ns <= from_ns + within_ns)
			queues |= UINT64_C(1)
				  << petal_receipt_queue(&lease->receipt) % 64;
	}
	for (uint32_t tag = 0; queues != 0 && tag < caller->tags; tag++) {
		struct native_call *one = caller->calls[tag];

		if (one && is_repeatable(&one->call) &&
		    (queues >> one->call.queue % 64 & 1)) {
			one->is_challenged = true;
			front_ring_cancel(one->ring, &one->call);
		}
	}
}

static bool ends_leases(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_FORWARD ||
	       call->verb == PETAL_CLIENT_RELEASE;
}

void native_calls_leave(struct native_caller *caller)
{
	struct client_held *leases = &caller->leases;
	struct give_back *back = NULL;

	/* An acknowledgement that is under way keeps its chance. */
	for (uint32_t tag = 0; tag < caller->tags; tag++) {
		const struct native_call *one = caller->calls[tag];

		for (unsigned i = 0; one && ends_leases(&one->call) &&
				     i < one->call.receipt_count;
		     i++)
			client_held_remove(leases, &one->call.receipts[i]);
	}
	for (uint32_t i = 0; i < leases->room; i++) {
		const struct client_lease *lease = &leases->places[i];

		if (lease->until_ns > now_of(caller) &&
		    (lease->epoch >= epoch_of(caller) ||
		     (caller->absence == 0 &&
		      !client_receipt_is_of_queue(&lease->receipt))))
			back = give_back(caller, back, &lease->receipt,
					 caller->absence);
	}
	send_back(back);
	free(leases->places);
	*leases = (struct client_held){ 0 };
}

/* Whether a call may have made this front the taker of leases that go on. */
static bool may_have_resumed(const struct petal_client_call *call, int result)
{
	/* A release goes on after a stale receipt, so it has given up all the others. */
	if (result == -ESRCH || result == -EACCES ||
	    (result == PETAL_LANES_MOVED && call->receipt_count == 1) ||
	    (result == -ESTALE &&
	     (call->receipt_count == 1 || call->verb == PETAL_CLIENT_RELEASE)))
		return false;
	return call->verb == PETAL_CLIENT_EXTEND ||
	       (ends_leases(call) && result < 0);
}

/* Each lease of this front needs a slot, or it would outlast its worker. */
static void follow_leases(struct native_call *one, int result)
{
	const struct petal_client_call *call = &one->call;
	struct native_caller *caller = one->caller;
	struct give_back *back = NULL;

	if (caller->key != NULL)
		client_held_follow(&caller->leases,
				   front_ring_client(caller->ring), call,
				   result, now_of(caller));
	if (client_is_heartbeat(call) || !may_have_resumed(call, result))
		return;
	for (unsigned i = 0; i < call->receipt_count; i++) {
		const struct petal_receipt *receipt = &call->receipts[i];

		if (client_receipt_is_detached(receipt))
			continue;
		if (caller->key == NULL)
			back = give_back(caller, back, receipt,
					 caller->absence);
		else
			client_held_adopt(&caller->leases, receipt,
					  epoch_of(caller), now_of(caller));
	}
	send_back(back);
}

/* Answers. */

/* Returns how many of the @count messages the answer takes, and gives the others back. */
static unsigned pack(struct native_call *one, unsigned count, size_t *length)
{
	const struct petal_client_call *call = &one->call;
	struct native_caller *caller = one->caller;
	struct give_back *back = NULL;
	unsigned packed = 0;

	for (unsigned i = 0; i < count; i++) {
		const struct petal_client_message *message = call->messages[i];

		if (caller->key == NULL ||
		    line_backlog(&caller->link->line) + *length > BACKLOG_MAX ||
		    native_is_unconfirmed(caller->link) ||
		    (packed > 0 && front_charged(caller->native->front) >
					   FRONT_BUDGET_BYTES)) {
			back = give_back(caller, back, &message->receipt, 0);
			continue;
		}
		*length += frame_message_length(message);
		packed++;
		client_held_take(&caller->leases,
				 front_ring_client(caller->ring), call, i,
				 now_of(caller));
	}
	send_back(back);
	return packed;
}

/* Returns the count of a read's states; or -ETIMEDOUT, after which the client asks again. */
static int pack_states(struct native_call *one, int count, size_t *length)
{
	if (line_backlog(&one->caller->link->line) > BACKLOG_MAX ||
	    native_is_unconfirmed(one->caller->link))
		return -ETIMEDOUT;
	for (int i = 0; i < count; i++)
		*length += frame_message_length(one->call.messages[i]);
	return count;
}

/* The front may have been stopped for longer than a lease. Then nothing more is sent. */
static void check_views(struct native_call *one, unsigned count)
{
	for (unsigned i = 0; one->has_views && i < count; i++) {
		if (petal_client_view_check(one->call.messages[i]) < 0)
			one->caller->link->line.err = -ESTALE;
	}
}

static void answer(struct native_call *one, int result, const char *text)
{
	struct native_caller *caller = one->caller;
	size_t length = sizeof(struct frame_answer) + frame_text_length(text);
	struct frame_answer *head;
	unsigned count = 0;
	int waits;
	void *to;

	if (one->call.verb == PETAL_CLIENT_TAKE && result > 0) {
		count = pack(one, (unsigned)result, &length);
		result = count == 0 && is_repeatable(&one->call)
				 ? FRAME_TAKE_AGAIN
				 : (int)count;
		caller->takes_views = count > 0 && length / count >= VIEW_BYTES;
	}
	if (client_only_reads(&one->call) && result > 0) {
		result = pack_states(one, result, &length);
		count = result > 0 ? (unsigned)result : 0;
	}
	/* A take that was cut short says nothing about its queue. */
	if (one->call.verb == PETAL_CLIENT_TAKE && result == 0 &&
	    client_state(&one->call)->is_cancelled)
		result = one->is_challenged ? FRAME_TAKE_AGAIN : -ETIMEDOUT;
	caller->calls[one->tag] = NULL;
	caller->costs[one->kind] -= one->cost;
	if (caller->key == NULL)
		return;
	if (caller->ring_id != 0)
		native_tell_map(caller);
	/* A client whose calls are short never pings. */
	waits = waits_of(caller);
	if ((waits == -ETIMEDOUT) != (caller->told_waits == -ETIMEDOUT) ||
	    ((waits != 0 || caller->told_waits != 0) &&
	     now_of(caller) >= caller->told_ns + TELL_NS))
		native_tell_state(caller);
	head = native_frame(caller, FRAME_ANSWER, length);
	if (!head)
		return;
	*head = (struct frame_answer){ .tag = one->tag,
				       .result = result,
				       .lsn = one->call.lsn,
				       .index = one->call.index,
				       .message_count = (uint16_t)count,
				       .text_bytes = frame_text_length(text) };
	to = frame_text_write(head + 1, text);
	for (unsigned i = 0; i < count; i++) {
		struct frame_gap gap;

		to = frame_message_write(to, one->call.messages[i],
					 now_of(caller), &gap);
		line_fill(&caller->link->line, &gap);
	}
	check_views(one, count);
}

static void finish(struct native_call *one, int result, const char *text)
{
	struct native_caller *caller = one->caller;

	follow_leases(one, result);
	answer(one, result, text);
	for (int i = 0; one->has_views && i < result; i++)
		petal_client_view_close(one->call.messages[i]);
	if (one->ring != caller->ring)
		front_ring_drop(one->ring);
	caller->call_bytes -= one->bytes;
	free(one->look);
	free(one->frame);
	free(one->value);
	free(one);
	native_caller_drop(caller);
}

static const char *text_of(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

static int refuse_request(const struct front_key *key, const json_t *request,
			  char why[FRAME_NOTE_MAX])
{
	json_t *all = json_pack("{s:[s], s:[s]}", "manage", "*", "take", "*");
	json_t *taker = json_pack("{s:[s]}", "take", "*");
	const char *queue = text_of(request, "queue");
	const char *source = front_rights_lacked_source(key->rights, request);
	bool is_of_queue = strcmp(text_of(request, "op"), "queue-purge") == 0 ||
			   strcmp(text_of(request, "op"), "queue-limit") == 0 ||
			   strcmp(text_of(request, "op"), "queue-keys") == 0;

	if (strncmp(text_of(request, "op"), "status", strlen("status")) == 0)
		snprintf(why, FRAME_NOTE_MAX,
			 "the key '%s' lacks the right 'watch'", key->name);
	else if (!front_rights_allow_request(all, request))
		snprintf(
			why, FRAME_NOTE_MAX,
			"the key '%s' lacks the right for this request, and no key can have it",
			key->name);
	else if (source != NULL &&
		 front_rights_allow(key->rights, FRONT_MANAGE,
				    text_of(request, "name"), NULL))
		snprintf(why, FRAME_NOTE_MAX,
			 "the key '%s' lacks the right 'take' for %.31s/%.31s, "
			 "which a group of that queue needs",
			 key->name, text_of(request, "name"), source);
	else
		snprintf(why, FRAME_NOTE_MAX,
			 "the key '%s' lacks the right '%s' for %.31s/%.31s",
			 key->name,
			 front_rights_allow_request(taker, request) ? "take"
								    : "manage",
			 text_of(request, "name"), is_of_queue ? queue : "*");
	json_decref(all);
	json_decref(taker);
	return -EACCES;
}

/* The ring does not exist, and the caller may not create it. */
static void refuse_wish(struct native_call *one)
{
	json_t *wish = json_loads(one->wish, 0, NULL);
	char why[FRAME_NOTE_MAX];
	int err = refuse_request(one->caller->key, wish, why);

	native_note_denial(one->caller->link, why);
	json_decref(wish);
	finish(one, err, why);
}

static void finish_ask(struct native_call *one)
{
	const struct front_key *key = one->caller->key;
	json_t *json = key ? json_loads(one->call.answer, 0, NULL) : NULL;
	char *text;

	if (json && !front_backup_filter(one->caller->native->parts->store,
					 key->rights, one->call.request, json))
		front_rights_filter(key->rights, json);
	text = json ? json_dumps(json, JSON_COMPACT) : NULL;
	finish(one, text ? one->call.result : -ENOMEM, text);
	free(text);
	json_decref(json);
}

static int refuse_answers(const struct native_caller *caller,
			  char why[FRAME_NOTE_MAX])
{
	snprintf(why, FRAME_NOTE_MAX,
		 "the key '%s' may only read the replies of kinds that it may "
		 "call; more needs the right 'take' for %s/*",
		 caller->key->name, caller->name);
	return -EACCES;
}

static void hide_value(struct native_call *one)
{
	char why[FRAME_NOTE_MAX];

	front_count(one->caller->native->parts->counts, FRONT_DENIED, 1);
	finish(one, refuse_answers(one->caller, why), why);
}

/* The claim is older than its answer in their record, and is deleted after it. */
static void read_claim(struct native_call *one)
{
	struct petal_client_call *call = &one->call;
	uint64_t least_ns = now_of(one->caller) + CLAIM_NS;
	int err;

	call->key = front_answers_claim_key(one->value, one->is_apart);
	call->until = 0;
	if (call->deadline_ns < least_ns)
		call->deadline_ns = least_ns;
	err = front_ring_start(one->ring, call);
	if (err < 0)
		finish(one, err, NULL);
}

static void keep_value(struct native_call *one)
{
	struct petal_client_call *call = &one->call;
	const struct petal_client_message *value = call->messages[0];

	one->value = malloc(sizeof(*value) + value->state_length);
	if (one->value) {
		*one->value = (struct petal_client_message){
			.bytes = "",
			.queue = value->queue,
			.key = call->key,
			.state = memcpy(one->value + 1, value->state,
					value->state_length),
			.state_length = value->state_length,
		};
		one->bytes += value->state_length;
		one->caller->call_bytes += value->state_length;
		read_claim(one);
	} else {
		finish(one, -ENOMEM, NULL);
	}
}

/* Ends a read of the answers of durable actors, for a key with limits there. */
static void finish_read(struct native_call *one)
{
	struct front_answers *answers = &one->caller->answers;
	struct petal_client_call *call = &one->call;
	const struct petal_client_message *found =
		call->result > 0 ? call->messages[0] : NULL;
	const struct petal_client_message *value = one->value ? one->value
							      : found;
	enum front_answer verdict = FRONT_ANSWER_SHOWN;

	/* A read that was cut short does not show that there is no claim. */
	if (!found && client_state(call)->is_cancelled) {
		finish(one, -ETIMEDOUT, NULL);
		return;
	}
	if (one->value && !found && !one->is_apart) {
		one->is_apart = true;
		read_claim(one);
		return;
	}
	if (!one->value)
		verdict = front_answers_judge(answers, value);
	else if (!front_answers_decide(answers, value, found, one->is_apart))
		verdict = FRONT_ANSWER_HIDDEN;
	call->messages = &value;
	if (verdict == FRONT_ANSWER_UNDECIDED)
		keep_value(one);
	else if (verdict == FRONT_ANSWER_HIDDEN)
		hide_value(one);
	else
		finish(one, 1, NULL);
}

static void done(struct petal_client_call *call)
{
	struct native_call *one = FRONT_OF(call, struct native_call, call);
	const struct front_key *key = one->caller->key;
	char why[FRAME_NOTE_MAX];
	const char *text = call->answer;

	call->flags &= ~PETAL_CLIENT_VIEW;
	/* The next call of the client may overwrite its sentence. */
	if (call->result < 0) {
		snprintf(why, sizeof(why), "%s", call->why ? call->why : "");
		text = why;
	}
	if (one->wish && key && call->result == -ENOENT)
		refuse_wish(one);
	else if (call->verb == PETAL_CLIENT_ASK && call->result >= 0 &&
		 !(key && key->is_pass))
		finish_ask(one);
	else if (call->verb == PETAL_CLIENT_GET &&
		 call->queue == one->caller->answers.queue &&
		 call->result >= (one->value ? 0 : 1))
		finish_read(one);
	else
		finish(one, call->result, text);
}

/* Rights. Each function returns 0, or an error with a sentence in @why. */

static bool is_outbox(const struct client_ring *ring, uint32_t queue)
{
	struct petal_lanes lanes;

	return ring && queue - 1 < ring->queue_count &&
	       petal_lanes_read(ring->names[queue - 1], &lanes);
}

static int check_queue(const struct native_caller *caller, unsigned right,
		       uint32_t queue, char why[FRAME_NOTE_MAX])
{
	uint32_t allowed = (right & FRONT_PUT ? caller->may_put : 0) |
			   (right & FRONT_TAKE ? caller->may_take : 0);
	const struct client_ring *ring;

	if (queue - 1 < PETAL_LOG_QUEUES_MAX && (allowed >> (queue - 1) & 1))
		return 0;
	ring = client_ring(front_ring_client(caller->ring));
	if (is_outbox(ring, queue)) {
		snprintf(why, FRAME_NOTE_MAX,
			 "queue %u of the ring '%s' is only for its nodes",
			 queue, caller->name);
		return -EACCES;
	}
	if (front_rights_allow(caller->key->rights, right, caller->name, NULL))
		return 0;
	if (!ring || queue - 1 >= ring->queue_count) {
		snprintf(why, FRAME_NOTE_MAX, "the ring '%s' has no queue %u",
			 caller->name, queue);
		return -EINVAL;
	}
	snprintf(why, FRAME_NOTE_MAX,
		 "the key '%s' lacks the right '%s' for %s/%s",
		 caller->key->name, right & FRONT_PUT ? "put" : "take",
		 caller->name, ring->names[queue - 1]);
	return -EACCES;
}

/* Any right allows "create unless it exists" for an existing ring. petald only compares it then. */
static bool look_instead(struct native_call *one, json_t *request)
{
	const char *ring = text_of(request, "name");

	if (strcmp(text_of(request, "op"), "ring-create") != 0 ||
	    !json_is_true(json_object_get(request, "may_exist")) ||
	    petal_ring_config_name_check(ring) < 0 ||
	    !front_rights_allow_ring(one->caller->key->rights, ring))
		return false;
	one->wish = one->call.request;
	if (json_object_set_new(request, "op", json_string("ring-match")) == 0)
		one->look = json_dumps(request, JSON_COMPACT);
	one->call.request = one->look;
	return one->look != NULL;
}

static int refuse_backup(const struct front_key *key, const char *ring,
			 char why[FRAME_NOTE_MAX])
{
	snprintf(why, FRAME_NOTE_MAX,
		 "the key '%s' lacks the right 'backup' for %s", key->name,
		 ring);
	return -EACCES;
}

/* petald logs changes with this name. It replaces whatever the client has claimed. */
static int sign_request(struct native_call *one)
{
	json_t *json = json_loads(one->call.request, 0, NULL);
	char *text = NULL;

	if (json_object_set_new(json, "by",
				front_audit_who(one->caller->link->line.fd,
						one->caller->key)) == 0)
		text = json_dumps(json, JSON_COMPACT);
	json_decref(json);
	if (text == NULL)
		return -EINVAL;
	free(one->look);
	one->call.request = one->look = text;
	return 0;
}

static int check_request(struct native_call *one, char why[FRAME_NOTE_MAX])
{
	const struct front_key *key = one->caller->key;
	json_t *json =
		json_loads(one->call.request, JSON_REJECT_DUPLICATES, NULL);
	int err = json_is_object(json) ? 0 : -EINVAL;

	if (err < 0)
		snprintf(why, FRAME_NOTE_MAX, "the request is no JSON object");
	else if (front_backup_is_list(json) || front_backup_is_of_mirror(json))
		err = front_backup_has_right(key->rights)
			      ? 0
			      : refuse_backup(key, "any ring", why);
	else if (!front_rights_allow_request(key->rights, json) &&
		 !look_instead(one, json))
		err = refuse_request(key, json, why);
	json_decref(json);
	return err;
}

static int check(struct native_call *one, char why[FRAME_NOTE_MAX])
{
	const struct native_caller *caller = one->caller;
	const struct petal_client_call *call = &one->call;
	int err = 0;

	if (caller->key->is_pass)
		return 0;
	if (call->verb == CLIENT_OUTCOME) {
		snprintf(why, FRAME_NOTE_MAX,
			 "only a node may ask for outcomes");
		return -EACCES;
	}
	if (call->verb == PETAL_CLIENT_ASK)
		return check_request(one, why);
	if (call->verb == PETAL_CLIENT_LOOK &&
	    (call->flags & CLIENT_CUT) != 0 &&
	    !front_backup_allows(caller->native->parts->store,
				 caller->key->rights, caller->name))
		return refuse_backup(caller->key, caller->name, why);
	if (!front_answers_allow(&one->caller->answers, call))
		return refuse_answers(caller, why);
	if (call->verb == PETAL_CLIENT_TAKE || client_only_reads(call))
		return check_queue(caller, FRONT_TAKE, call->queue, why);
	/* The drain of any queue begins there, and shows no more than a look does. */
	if (call->verb == PETAL_CLIENT_DRAIN &&
	    is_outbox(client_ring(front_ring_client(caller->ring)),
		      call->queue))
		return 0;
	if (call->verb == PETAL_CLIENT_AWAIT ||
	    call->verb == PETAL_CLIENT_DRAIN)
		return check_queue(caller, FRONT_ANY, call->queue, why);
	for (unsigned i = 0; err == 0 && i < call->receipt_count; i++)
		err = check_queue(caller, FRONT_TAKE,
				  petal_receipt_queue(&call->receipts[i]), why);
	/* A producer must not overwrite what the queue's consumers have made. */
	for (unsigned i = 0; err == 0 && i < call->output_count; i++) {
		uint32_t queue = petal_output_queue(&call->outputs[i]);

		err = check_queue(caller,
				  queue == call->outputs[i].queue ? FRONT_PUT
								  : FRONT_TAKE,
				  queue, why);
	}
	return err;
}

int native_calls_inherit(struct native_caller *caller,
			 const struct frame *leave)
{
	const struct petal_receipt *receipts = leave->body;
	size_t count = leave->length / sizeof(*receipts);
	struct client_held *leases = &caller->leases;
	char why[FRAME_NOTE_MAX];

	if (leave->length % sizeof(*receipts) != 0 ||
	    count > PETAL_CLIENT_RECEIPTS_MAX)
		return -EBADMSG;
	if (count == 0 || !caller->ring)
		return 0;
	for (uint32_t i = 0; i < leases->room; i++)
		leases->places[i].epoch = epoch_of(caller);
	for (size_t i = 0; i < count; i++) {
		const struct client_lease lease = {
			.receipt = receipts[i],
			.until_ns = PETAL_CLOCK_NEVER,
			.epoch = epoch_of(caller),
		};

		if (caller->key->is_pass ||
		    check_queue(caller, FRONT_TAKE,
				petal_receipt_queue(&receipts[i]), why) == 0)
			client_held_add(leases, &lease, now_of(caller));
	}
	return 0;
}

/* Beginning and cancelling. */

/* No client tags an outbox, so the number is that of a queue in an earlier ring of this name. */
static bool has_outdated_tag(const struct native_call *one)
{
	const struct petal_client_call *call = &one->call;

	if (call->verb != PETAL_CLIENT_FORWARD ||
	    (call->flags & CLIENT_TAGGED) == 0 || one->caller->ring == NULL)
		return false;
	for (unsigned i = 0; i < call->output_count; i++) {
		if (is_outbox(client_ring(front_ring_client(one->caller->ring)),
			      petal_output_queue(&call->outputs[i])))
			return true;
	}
	return false;
}

static void execute(struct native_call *one)
{
	struct native *native = one->caller->native;
	struct petal_client_call *call = &one->call;
	char why[FRAME_NOTE_MAX];
	int err;

	why[0] = '\0';
	err = has_outdated_tag(one) ? -ENXIO : check(one, why);
	if (err == -EACCES)
		native_note_denial(one->caller->link, why);
	if (err == 0 && call->verb == PETAL_CLIENT_ASK &&
	    !one->caller->key->is_pass)
		err = sign_request(one);
	if (err == 0 && call->verb == PETAL_CLIENT_ASK &&
	    one->caller->name[0] && !client_is_for_primary(call))
		err = front_ring(native->front, "", &one->ring);
	if (err < 0) {
		finish(one, err, why[0] ? why : NULL);
		return;
	}
	/* Only a consumer can stall a queue. */
	if (call->verb == PETAL_CLIENT_FORWARD && call->receipt_count == 0)
		call->index &= CLIENT_LANE_BITS;
	else if (call->verb == PETAL_CLIENT_FORWARD &&
		 !one->caller->key->is_pass)
		call->index &= one->caller->may_take;
	one->has_views = call->verb == PETAL_CLIENT_TAKE &&
			 one->caller->takes_views &&
			 front_ring_is_here(one->ring);
	call->flags |= one->has_views ? PETAL_CLIENT_VIEW : 0;
	call->result = front_ring_start(one->ring, call);
	if (call->result < 0) {
		call->why = petal_client_why(front_ring_client(one->ring));
		done(call);
	}
}

static int claim_tag(struct native_caller *caller, uint32_t tag)
{
	if (tag > caller->tags || (tag < caller->tags && caller->calls[tag]))
		return -EBADMSG;
	if (tag == caller->tag_room) {
		struct native_call **calls =
			reallocarray(caller->calls, 2 * tag + 4,
				     sizeof(struct native_call *));

		if (!calls)
			return -ENOMEM;
		caller->calls = calls;
		caller->tag_room = 2 * tag + 4;
	}
	caller->tags += tag == caller->tags;
	return 0;
}

int native_call_begin(struct native_caller *caller, const struct frame *frame)
{
	unsigned outputs = frame_call_outputs(frame);
	bool is_long = frame->length >= LINE_LONG_BYTES;
	size_t kept = 0, bytes = sizeof(struct native_call) +
				 outputs * sizeof(struct petal_output) +
				 (is_long ? 0 : frame->length);
	struct native_call *one = malloc(bytes);
	struct frame copy = *frame;
	const struct frame_call *head;
	int err = -EBADMSG;

	if (!one)
		return -ENOMEM;
	*one = (struct native_call){
		.call = { .size = sizeof(one->call), .done = done },
		.caller = caller,
		.ring = caller->ring,
	};
	if (!is_long)
		copy.body = memcpy(one->outputs + outputs, frame->body,
				   frame->length);
	head = frame_call_read(&copy, &one->call, one->outputs);
	if (head) {
		one->kind = frame_kind(&one->call);
		err = caller->costs[one->kind] < frame_window(one->kind)
			      ? claim_tag(caller, head->tag)
			      : -ENOBUFS;
	}
	if (err == 0 && is_long &&
	    !(one->frame = line_keep(&caller->link->line, &kept)))
		err = -ENOMEM;
	if (err < 0) {
		free(one);
		return err;
	}
	bytes += kept;
	one->tag = head->tag;
	one->bytes = (uint32_t)bytes;
	caller->call_bytes += bytes;
	if (one->call.most > 1 && front_is_tight(caller->native->front))
		one->call.most = 1;
	one->cost = frame_cost(one->kind, frame->length);
	one->call.deadline_ns =
		petal_clock_after_ns(caller->link->read_ns, head->wait_ns);
	caller->calls[one->tag] = one;
	caller->costs[one->kind] += one->cost;
	caller->holds++;
	front_count(caller->native->parts->counts, FRONT_NATIVE_CALLS, 1);
	execute(one);
	return 0;
}

void native_call_cancel(struct native_caller *caller, uint32_t tag)
{
	struct native_call *one = tag < caller->tags ? caller->calls[tag]
						     : NULL;

	if (one)
		front_ring_cancel(one->ring, &one->call);
}

void native_calls_cancel(struct native_caller *caller, bool only_waits)
{
	for (uint32_t tag = 0; tag < caller->tags; tag++) {
		if (caller->calls[tag] &&
		    (!only_waits || caller->calls[tag]->kind == FRAME_WAITS))
			native_call_cancel(caller, tag);
	}
}

void native_calls_defer(struct native_caller *caller)
{
	for (uint32_t tag = 0; tag < caller->tags; tag++) {
		struct native_call *one = caller->calls[tag];

		if (one && one->kind == FRAME_WAITS) {
			one->is_challenged |= is_repeatable(&one->call);
			front_ring_cancel(one->ring, &one->call);
		}
	}
}
