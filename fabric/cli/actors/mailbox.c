/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/actors/mailbox.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "actors/durable/journal.h"
#include "actors/durable/tries.h"
#include "fabric/cli/pipeline/text.h"
#include "fabric/client/core/private.h"
#include "fabric/program/ask.h"
#include "fabric/log/hash_slots.h"
#include "fabric/log/states.h"
#include "shm/error.h"

#define AGAIN_NS PETAL_MS(20)
#define LOOKUP_ASKS 50u
#define MESSAGES_MOST 25u
#define HEAD_BYTES 2048u

static uint64_t number(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

static bool has_state(const json_t *entry, const char *state)
{
	return strcmp(cli_ask_text(entry, "state"), state) == 0;
}

static void set_number(json_t *object, const char *key, uint64_t value)
{
	json_object_set_new(object, key, json_integer((json_int_t)value));
}

static void set_seconds(json_t *object, const char *key, uint64_t ns)
{
	uint64_t ms = ns / PETAL_MS(1);

	json_object_set_new(object, key, json_real((double)ms / 1e3));
}

static void set_text(json_t *object, const char *key, const char *text)
{
	if (text[0] != '\0')
		json_object_set_new(object, key, cli_text_mended(text));
}

/* The ring. */

int cli_mailboxes_say(struct cli_mailboxes *boxes, int err, const char *format,
		      ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(boxes->why, sizeof(boxes->why), format, arguments);
	va_end(arguments);
	return err;
}

/* Passes the result of a client's call on. */
static int check(struct cli_mailboxes *boxes, int result)
{
	return result >= 0 ? result
			   : cli_mailboxes_say(
				     boxes, result, "%s",
				     boxes->client == NULL
					     ? petal_strerror(result)
					     : petal_client_why(boxes->client));
}

int cli_mailboxes_open(struct cli_mailboxes *boxes, const char *address,
		       const struct petal_client_options *options,
		       uint64_t deadline_ns)
{
	struct petal_client_call look = { sizeof(look), PETAL_CLIENT_LOOK,
					  .deadline_ns = deadline_ns,
					  .until = PETAL_LOOK_ANY_SHARD };
	json_t *ring, *queue;
	size_t i;
	int err;

	*boxes = (struct cli_mailboxes){ .deadline_ns = deadline_ns };
	err = petal_client_open(address, options, deadline_ns, &boxes->client);
	if (err == 0)
		err = petal_client_run(boxes->client, &look);
	if (err < 0)
		return check(boxes, err);
	ring = json_loads(look.answer, 0, NULL);
	boxes->map = number(ring, "map");
	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		const char *name = cli_ask_text(queue, "name");

		if (i >= STORE_QUEUES_MAX ||
		    !json_is_true(json_object_get(queue, "state")))
			continue;
		if (durable_kind_fault(name) == NULL)
			strcpy(boxes->kinds[i], name);
		else if (strcmp(name, STORE_ANSWERS) == 0)
			boxes->answers = (uint32_t)i + 1;
	}
	json_decref(ring);
	return 0;
}

void cli_mailboxes_close(struct cli_mailboxes *boxes)
{
	petal_client_close(boxes->client);
}

/* Returns the number of its queue. */
static int find_kind(struct cli_mailboxes *boxes, const char *kind)
{
	for (unsigned i = 0; i < STORE_QUEUES_MAX; i++) {
		if (strcmp(boxes->kinds[i], kind) == 0)
			return (int)i + 1;
	}
	return cli_mailboxes_say(boxes, -ENOENT,
				 "the ring '%s' has no actors of the kind '%s'",
				 petal_client_ring(boxes->client), kind);
}

int cli_mailbox_find(struct cli_mailboxes *boxes, const char *actor,
		     struct cli_mailbox *ret_box)
{
	char kind[STORE_QUEUE_BYTES];
	const char *fault = durable_actor_fault(actor, kind);
	int queue = fault == NULL
			    ? find_kind(boxes, kind)
			    : cli_mailboxes_say(
				      boxes, -EINVAL,
				      "'%.255s' names no actor, expected %s",
				      actor, fault);

	if (queue < 0)
		return queue;
	*ret_box = (struct cli_mailbox){ actor, (uint32_t)queue,
					 durable_key(actor, strlen(actor)) };
	return 0;
}

static bool is_passing(int err)
{
	return err == -EAGAIN || err == -EBUSY || err == -PETAL_EUNKNOWN ||
	       err == -PETAL_ENOTPRIMARY;
}

static json_t *shard_name(const struct cli_mailboxes *boxes, unsigned lane)
{
	char name[PETAL_QUEUE_NAME_BYTES];

	petal_lanes_name(petal_client_ring(boxes->client),
			 petal_lanes_find(boxes->map, lane).first, name);
	return json_string(name);
}

/* The map of a look may lack shards, but each shard names the next one. */
static void learn_next(struct cli_mailboxes *boxes, const json_t *answer)
{
	char ring[PETAL_QUEUE_NAME_BYTES];
	unsigned lane =
		petal_lanes_ring(cli_ask_text(answer, "next_shard"), ring);

	if (strcmp(ring, petal_client_ring(boxes->client)) == 0)
		boxes->map |= UINT64_C(1) << lane | 1;
}

static int ask_shard(struct cli_mailboxes *boxes, const struct cli_mailbox *box,
		     unsigned lane, json_t *more, json_t **ret_answer)
{
	const struct timespec pause = petal_clock_timespec(AGAIN_NS);
	json_t *request = json_pack("{s:s, s:o, s:s, s:I}", "op", "queue-keys",
				    "name", shard_name(boxes, lane), "queue",
				    boxes->kinds[box->queue - 1], "key",
				    (json_int_t)box->key);
	struct petal_client_call call;
	char *text;
	int err;

	json_object_update(request, more);
	text = json_dumps(request, JSON_COMPACT);
	json_decref(request);
	do {
		call = (struct petal_client_call){
			sizeof(call), PETAL_CLIENT_ASK,
			.deadline_ns = boxes->deadline_ns, .request = text
		};
		err = check(boxes, petal_client_run(boxes->client, &call));
	} while (is_passing(err) && !petal_clock_has_come(boxes->deadline_ns) &&
		 nanosleep(&pause, NULL) == 0);
	free(text);
	if (err < 0)
		return err;
	*ret_answer = json_loads(call.answer, 0, NULL);
	learn_next(boxes, *ret_answer);
	return 0;
}

int cli_mailbox_ask(struct cli_mailboxes *boxes, const struct cli_mailbox *box,
		    json_t *more, json_t **ret_answer)
{
	const unsigned lane = petal_lane(box->key);
	json_t *answer = NULL;
	unsigned first;
	int err;

	do {
		json_decref(answer);
		first = petal_lanes_find(boxes->map, lane).first;
		err = ask_shard(boxes, box, lane, more, &answer);
	} while (err == 0 && petal_lanes_find(boxes->map, lane).first != first);
	json_decref(more);
	if (err == 0)
		*ret_answer = answer;
	return err;
}

/* Lists. */

/* Reads a value at the actor's shard. A queue that the ring lacks has the number 0, and none. */
static int get(struct cli_mailboxes *boxes, const struct cli_mailbox *box,
	       uint32_t queue, uint64_t key,
	       const struct petal_client_message **ret_value)
{
	struct petal_client_call call = { sizeof(call),
					  PETAL_CLIENT_GET,
					  .deadline_ns = boxes->deadline_ns,
					  .queue = queue,
					  .index = CLIENT_LANE(
						  petal_lane(box->key)),
					  .key = key };
	int found = queue == 0 ? 0
			       : check(boxes,
				       petal_client_run(boxes->client, &call));

	if (found > 0)
		*ret_value = call.messages[0];
	return found;
}

static uint64_t tries_key_of(const struct cli_mailbox *box, const json_t *first)
{
	uint64_t name = number(first, "name");

	return durable_tries_key(box->key, name >> 8, name & UINT8_MAX);
}

/* The record's texts are valid until the next get. Returns 1 if there is a record. */
static int read_tries(struct cli_mailboxes *boxes,
		      const struct cli_mailbox *box, const json_t *first,
		      struct durable_tries *ret_tries)
{
	uint64_t key = tries_key_of(box, first);
	const struct petal_client_message *value;
	int found = get(boxes, box, boxes->answers, key, &value);

	return found <= 0 ? found
			  : durable_tries_read(key, value->state,
					       value->state_length, ret_tries);
}

struct listing {
	struct cli_mailboxes *boxes;
	cli_mailbox_visitor *each;
	void *context;
	json_t *listed; /* has each key so far, as text */
	uint32_t partial; /* a bit for each queue whose backlog may hide further ones */
};

static int visit(struct listing *listing, uint32_t queue, const json_t *first)
{
	const struct cli_mailbox box = { NULL, queue, number(first, "key") };
	char key[32];

	snprintf(key, sizeof(key), "%" PRIx64, box.key);
	if (json_object_get(listing->listed, key) != NULL)
		return 0;
	json_object_set_new(listing->listed, key, json_true());
	return listing->each(listing->context, &box, first);
}

static int list_memory(struct listing *listing, uint32_t queue, unsigned lane)
{
	const struct cli_mailbox all = { .queue = queue };
	bool has_more = true;
	uint64_t after = 0;
	int err = 0;

	while (err == 0 && has_more) {
		json_t *more = json_pack("{s:I}", "after", (json_int_t)after);
		json_t *answer = NULL, *entry;
		size_t i;

		err = ask_shard(listing->boxes, &all, lane, more, &answer);
		json_decref(more);
		json_array_foreach (json_object_get(answer, "list"), i, entry) {
			after = number(entry, "key");
			json_object_set(entry, "node",
					json_object_get(answer, "node"));
			if (err == 0)
				err = visit(listing, queue, entry);
		}
		has_more = i > 0 &&
			   json_is_true(json_object_get(answer, "more"));
		if (json_is_true(json_object_get(answer, "partial")))
			listing->partial |= UINT32_C(1) << (queue - 1);
		json_decref(answer);
	}
	return err;
}

/* Returns an entry for the record of a message that pauses, perhaps on disk; or NULL. */
static json_t *entry_of_record(const struct listing *listing,
			       const struct petal_client_message *value)
{
	uint64_t now_ns = petal_clock_realtime_ns();
	char kind[STORE_QUEUE_BYTES];
	struct durable_tries tries;
	int queue;

	if (!durable_tries_read(value->key, value->state, value->state_length,
				&tries) ||
	    !durable_wait_blocks(tries.reason) || tries.next_ns <= now_ns ||
	    durable_actor_fault(tries.actor, kind) != NULL)
		return NULL;
	queue = find_kind(listing->boxes, kind);
	if (queue < 0 || (listing->partial >> (queue - 1) & 1) == 0)
		return NULL;
	return json_pack("{s:i, s:I, s:I, s:s, s:I, s:i, s:b}", "queue", queue,
			 "key", (json_int_t)tries.key, "name",
			 (json_int_t)(tries.lsn << 8 | tries.index), "state",
			 "spilled", "delay_ns",
			 (json_int_t)(tries.next_ns - now_ns), "count", 1,
			 "partial", 1);
}

/* Both shards keep the records from before a split, and only the actor's shard deletes one. */
static int visit_record(struct listing *listing, const json_t *entry)
{
	const struct cli_mailbox box = { NULL, (uint32_t)number(entry, "queue"),
					 number(entry, "key") };
	struct durable_tries tries;
	int found = listing->boxes->map == 0
			    ? 1
			    : read_tries(listing->boxes, &box, entry, &tries);

	return found > 0 ? visit(listing, box.queue, entry) : found;
}

/* Records never spill. A key that may not take the whole ring has to do without them. */
static int list_records(struct listing *listing)
{
	struct cli_mailboxes *boxes = listing->boxes;
	uint64_t cursor = 0;
	int count;

	do {
		struct petal_client_call scan = { sizeof(scan),
						  PETAL_CLIENT_SCAN,
						  .deadline_ns =
							  boxes->deadline_ns,
						  .queue = boxes->answers,
						  .most = PETAL_CLIENT_TAKE_MAX,
						  .cursor = cursor };
		json_t *entries = json_array(), *entry;
		size_t i;

		count = check(boxes, petal_client_run(boxes->client, &scan));
		cursor = scan.cursor;
		for (int n = 0; n < count; n++)
			json_array_append_new(
				entries,
				entry_of_record(listing, scan.messages[n]));
		json_array_foreach (entries, i, entry) {
			if (count >= 0)
				count = visit_record(listing, entry);
		}
		json_decref(entries);
	} while (count >= 0 && cursor != 0);
	return count < 0 && count != -EACCES ? count : 0;
}

int cli_mailboxes_blocked(struct cli_mailboxes *boxes, const char *kind,
			  cli_mailbox_visitor *each, void *context)
{
	struct listing listing = { boxes, each, context, json_object(), 0 };
	char queue[STORE_QUEUE_BYTES];
	int err;

	/* The ring knows only the group of a dotted kind. */
	if (durable_group_fault(kind, queue) == NULL)
		kind = queue;
	err = kind[0] == '\0' ? 0 : find_kind(boxes, kind);

	for (uint32_t i = 0; err >= 0 && i < STORE_QUEUES_MAX; i++) {
		if (kind[0] == '\0' ? boxes->kinds[i][0] == '\0'
				    : strcmp(boxes->kinds[i], kind) != 0)
			continue;
		for (unsigned lane = 0; err >= 0 && lane < PETAL_LANES;
		     lane = petal_lanes_find(boxes->map, lane).end)
			err = list_memory(&listing, i + 1, lane);
	}
	if (err >= 0 && listing.partial != 0 && boxes->answers != 0)
		err = list_records(&listing);
	json_decref(listing.listed);
	return err < 0 ? err : listing.partial != 0;
}

/* Messages. */

static json_t *message_of(const json_t *entry)
{
	static const char *const roles[] = {
		[DURABLE_SEND] = "send",   [DURABLE_ASK] = "ask",
		[DURABLE_CALL] = "ask",    [DURABLE_REPLY] = "reply",
		[DURABLE_ALARM] = "timer",
	};
	const char *hex = cli_ask_text(entry, "head");
	uint64_t name = number(entry, "name");
	struct durable_message message;
	json_t *object = json_object();
	uint8_t head[HEAD_BYTES];
	size_t length = 0;

	if (name != 0)
		json_object_set_new(object, "id",
				    json_sprintf("%" PRIu64 ".%" PRIu64,
						 name >> 8, name & UINT8_MAX));
	if (has_state(entry, "spilled")) {
		json_object_set_new(object, "on_disk", json_true());
		return object;
	}
	set_seconds(object, "age_s", number(entry, "age_ns"));
	if (sodium_hex2bin(head, sizeof(head), hex, strlen(hex), NULL, &length,
			   NULL) != 0 ||
	    durable_message_read(head, length, &message) < 0)
		return object;
	json_object_set_new(object, "type", json_string(roles[message.role]));
	set_text(object, "to", message.to);
	if (message.method[0] != DURABLE_WORKFLOW_MARK) {
		set_text(object, "method", message.method);
	} else {
		set_text(object, "type",
			 message.role == DURABLE_REPLY ? "step"
						       : message.method + 1);
		if (message.error == -ECANCELED)
			set_text(object, "type", "cancel");
	}
	if (message.error < 0)
		message.length = strnlen(message.bytes, message.length);
	set_text(object, "from", message.from);
	set_number(object, "bytes",
		   number(entry, "length") -
			   (size_t)((const uint8_t *)message.bytes - head));
	/* The head may end inside a character. */
	if (length < number(entry, "length")) {
		const uint8_t *bytes = message.bytes;

		for (unsigned n = 0; n < 4 && message.length > 0; n++) {
			if ((bytes[--message.length] & 0xc0) != 0x80)
				break;
		}
	}
	cli_text_set(object, "message", message.bytes, message.length);
	return object;
}

/* Asks for the first messages. The primary may need a moment to find one that has spilled. */
static int ask_first(struct cli_mailboxes *boxes, const struct cli_mailbox *box,
		     json_t **ret_answer)
{
	const struct timespec pause = petal_clock_timespec(AGAIN_NS);

	for (unsigned n = 0;; n++) {
		int err =
			cli_mailbox_ask(boxes, box, json_object(), ret_answer);

		if (err < 0 || n == LOOKUP_ASKS ||
		    !json_is_true(json_object_get(*ret_answer, "partial")) ||
		    number(json_array_get(json_object_get(*ret_answer, "list"),
					  0),
			   "name") != 0)
			return err;
		json_decref(*ret_answer);
		nanosleep(&pause, NULL);
	}
}

static int add_messages(struct cli_mailboxes *boxes,
			const struct cli_mailbox *box, json_t *messages,
			json_t **ret_first)
{
	bool has_more = true;
	uint64_t after = 0;

	while (has_more && json_array_size(messages) < MESSAGES_MOST) {
		json_t *answer, *entry;
		size_t i;
		int err =
			*ret_first == NULL
				? ask_first(boxes, box, &answer)
				: cli_mailbox_ask(boxes, box,
						  json_pack("{s:I}", "after",
							    (json_int_t)after),
						  &answer);

		if (err < 0)
			return err;
		json_array_foreach (json_object_get(answer, "list"), i, entry) {
			after = number(entry, "name");
			if (json_array_size(messages) < MESSAGES_MOST)
				json_array_append_new(messages,
						      message_of(entry));
		}
		has_more = i > 0 &&
			   json_is_true(json_object_get(answer, "more"));
		if (*ret_first == NULL) {
			*ret_first = json_incref(answer);
			json_object_update(
				answer,
				json_array_get(json_object_get(answer, "list"),
					       0));
		}
		json_decref(answer);
	}
	return 0;
}

/* Why the first message waits. */

static void add_tries(json_t *object, const struct durable_tries *tries)
{
	json_t *worker = json_pack("{s:I}", "pid", (json_int_t)tries->pid);

	set_text(worker, "host", tries->host);
	json_object_set_new(object, "last_worker", worker);
	set_number(object, "tries", tries->count);
	if (tries->limit != 0)
		set_number(object, "tries_max", tries->limit);
	set_text(object, "error", tries->error);
	if (json_object_get(object, "actor") == NULL)
		set_text(object, "actor", tries->actor);
	set_text(object, "method", tries->method);
}

/* The primary knows only the processes of its own host, so a long turn names its worker. */
static int add_turn(struct cli_mailboxes *boxes, const struct cli_mailbox *box,
		    const json_t *first, json_t *object)
{
	json_t *turn = json_pack("{s:O*, s:O*, s:O*}", "node",
				 json_object_get(first, "node"), "pid",
				 json_object_get(first, "pid"), "remote",
				 json_object_get(first, "front"));
	const struct petal_client_message *value;
	int found =
		get(boxes, box, boxes->answers,
		    durable_worker_key(tries_key_of(box, first),
				       (uint32_t)number(first, "deliveries")),
		    &value);
	char text[2 * DURABLE_TRIES_HOST_MAX] = "", *host;
	uint64_t pid;

	set_seconds(turn, "age_s", number(first, "leased_ns"));
	json_object_set_new(object, "running", turn);
	if (found <= 0 || value->state_length >= sizeof(text))
		return found < 0 ? found : 0;
	pid = strtoul(memcpy(text, value->state, value->state_length), &host,
		      10);
	if (*host == ' ') {
		set_number(turn, "pid", pid);
		set_text(turn, "host", host + 1);
	}
	return 0;
}

static const char *reason_of(const json_t *first,
			     const struct durable_tries *tries)
{
	if (json_object_get(first, "state") == NULL)
		return json_is_true(json_object_get(first, "partial"))
			       ? "unknown"
			       : "idle";
	if (has_state(first, "leased"))
		return "running";
	if (has_state(first, "seized"))
		return "operator";
	if (json_is_true(json_object_get(first, "unserved")))
		return "no-worker";
	if (tries != NULL && durable_wait_blocks(tries->reason))
		return durable_wait_name(tries->reason);
	return has_state(first, "ready") ? "ready" : "retry";
}

int cli_mailbox_sum_up(struct cli_mailboxes *boxes,
		       const struct cli_mailbox *box, const json_t *first,
		       json_t **ret_object)
{
	struct durable_tries record;
	int found = read_tries(boxes, box, first, &record);
	const struct durable_tries *tries = found > 0 ? &record : NULL;
	json_t *object, *message;

	if (found < 0)
		return found;
	message = message_of(first);
	object = json_pack("{s:O*, s:s, s:s, s:O*, s:O*, s:O*, s:O*}", "actor",
			   json_object_get(message, "to"), "kind",
			   boxes->kinds[box->queue - 1], "reason",
			   reason_of(first, tries), "waiting",
			   json_object_get(first, "count"), "partial",
			   json_object_get(first, "partial"), "first",
			   json_object_get(message, "id"), "method",
			   json_object_get(message, "method"));
	json_decref(message);
	if (box->actor != NULL)
		set_text(object, "actor", box->actor);
	if (boxes->map != 0)
		json_object_set_new(object, "shard",
				    shard_name(boxes, petal_lane(box->key)));
	if (tries != NULL)
		add_tries(object, tries);
	if (number(first, "delay_ns") > 0)
		set_seconds(object, "next_try_s", number(first, "delay_ns"));
	found = has_state(first, "leased") ? add_turn(boxes, box, first, object)
					   : 0;
	if (found == 0)
		*ret_object = object;
	else
		json_decref(object);
	return found;
}

/* The state. */

/* Returns 1 with the entry, which is valid until the next get; or 0. */
static int read_entry(struct cli_mailboxes *boxes,
		      const struct cli_mailbox *box,
		      struct durable_entry *ret_entry,
		      struct durable_reader *ret_others)
{
	const struct petal_client_message *value;
	int found = get(boxes, box, box->queue, box->key, &value);

	*ret_others = (struct durable_reader){ 0 };
	if (found <= 0)
		return found;
	if (durable_value_find(value->state, value->state_length,
			       durable_entry_name(box->actor), ret_entry,
			       ret_others) < 0)
		return cli_mailboxes_say(
			boxes, -EBADMSG,
			"the stored value of '%s' is no state of an actor of this release",
			box->actor);
	return ret_entry->name != NULL;
}

int cli_mailbox_has_state(struct cli_mailboxes *boxes,
			  const struct cli_mailbox *box)
{
	struct durable_reader others;
	struct durable_entry entry;
	int found = read_entry(boxes, box, &entry, &others);

	return found < 0 || others.left == 0
		       ? found
		       : cli_mailboxes_say(
				 boxes, -EEXIST,
				 "'%s' shares its key with another actor, so only its "
				 "handler can delete it",
				 box->actor);
}

static json_t *timers_of(struct durable_reader stored)
{
	uint64_t now_ns = petal_clock_realtime_ns();
	json_t *timers = json_array();
	struct durable_timer timer;

	while (durable_timer_next(&stored, &timer)) {
		json_t *object =
			json_pack("{s:o}", "name", cli_text_mended(timer.name));

		set_text(object, "method",
			 timer.method != NULL ? timer.method : timer.name);
		if (timer.every_ns != 0)
			set_seconds(object, "every_s", timer.every_ns);
		set_seconds(object, "due_s",
			    timer.due_ns > now_ns ? timer.due_ns - now_ns : 0);
		cli_text_set(object, "message", timer.message.at,
			     timer.message.left);
		json_array_append_new(timers, object);
	}
	return timers;
}

/* Lists the steps of a journal. Each gets the result that follows it. */
static json_t *steps_of(struct durable_reader records, uint32_t awaited)
{
	json_t *steps = json_array(), *by_number = json_object(), *step;
	char title[JOURNAL_TITLE_BYTES];
	const uint8_t *begin = records.at;
	struct journal_record record;

	for (uint32_t at = 0; journal_record_next(&records, &record);
	     at = (uint32_t)(records.at - begin)) {
		const char *text = (const char *)record.bytes.at;

		if (record.type == JOURNAL_STEP) {
			step = json_pack("{s:o, s:s}", "step",
					 cli_text_mended(journal_title(
						 record.value, text, title)),
					 "state",
					 at == awaited ? "awaited"
					 : record.value == PETAL_STEP_SINCE
						 ? "done"
						 : "started");
			json_array_append(steps, step);
			json_object_setn_new_nocheck(
				by_number, (const char *)&at, sizeof(at), step);
		}
		step = json_object_getn(by_number, (const char *)&record.number,
					sizeof(record.number));
		if (step == NULL || (record.type != JOURNAL_DONE &&
				     record.type != JOURNAL_EARLY))
			continue;
		set_text(step, "state",
			 record.value == JOURNAL_TIMEOUT ? "timeout"
			 : record.value < 0              ? "failed"
							 : "done");
		cli_text_set(step, "result", text,
			     record.value < 0 ? strlen(text)
					      : record.bytes.left);
	}
	json_decref(by_number);
	return steps;
}

/* A workflow that ends meanwhile is shown without its steps. */
static int add_workflow(struct cli_mailboxes *boxes,
			const struct cli_mailbox *box,
			const struct journal_entry *entry, json_t *workflows)
{
	const struct journal_head *head = &entry->head;
	const uint64_t now_ns = petal_clock_realtime_ns();
	char title[JOURNAL_TITLE_BYTES];
	json_t *object = json_pack("{s:s}", "awaits",
				   journal_title(head->type, "", title));
	const struct petal_client_message *page;
	struct journal journal = { 0 };
	int found = 1;

	json_array_append_new(workflows, object);
	set_text(object, "method", entry->message.method);
	set_text(object, "from", entry->message.from);
	json_object_set_new(object, "cancelled",
			    json_boolean(head->is_cancelled));
	if (head->due_ns != 0 && head->due_ns != PETAL_CLOCK_NEVER)
		set_seconds(object, "due_s",
			    head->due_ns > now_ns ? head->due_ns - now_ns : 0);
	while (found > 0 && journal.pages < head->pages) {
		found = get(boxes, box, box->queue,
			    journal_page_key(box->key, head->id, journal.pages),
			    &page);
		if (found > 0)
			found = journal_add_page(&journal, page->state,
						 page->state_length);
	}
	if (found > 0 && journal_lend(&journal, entry->tail, head->tail_bytes))
		json_object_set_new(
			object, "steps",
			steps_of(
				(struct durable_reader){
					journal.bytes,
					journal.length + head->tail_bytes },
				head->awaited));
	free(journal.bytes);
	return found < 0 ? found : 0;
}

/* The reads of pages replace the value that has @stored. */
static int add_workflows(struct cli_mailboxes *boxes,
			 const struct cli_mailbox *box,
			 struct durable_reader stored, json_t *workflows)
{
	uint8_t *copy = malloc(stored.left);
	struct journal_entry entry;
	int err = 0;

	if (copy == NULL)
		return cli_mailboxes_say(boxes, -ENOMEM, "%s",
					 petal_strerror(-ENOMEM));
	stored.at = memcpy(copy, stored.at, stored.left);
	while (err == 0 && journal_entry_next(&stored, &entry))
		err = add_workflow(boxes, box, &entry, workflows);
	free(copy);
	return err;
}

static int add_state(struct cli_mailboxes *boxes, const struct cli_mailbox *box,
		     json_t *object)
{
	struct durable_reader others;
	struct durable_entry entry;
	int found = read_entry(boxes, box, &entry, &others);

	if (found == 0 && strcmp(cli_ask_text(object, "reason"), "idle") == 0)
		return cli_mailboxes_say(boxes, -ENOENT,
					 "there is no actor '%s'", box->actor);
	json_object_set_new(object, "timers",
			    found > 0 ? timers_of(entry.timers) : json_array());
	if (found <= 0)
		return found;
	set_number(object, "version", entry.version);
	set_number(object, "bytes", entry.state.left);
	cli_text_set(object, "state", entry.state.at, entry.state.left);
	if (entry.workflows.left == 0)
		return 0;
	json_object_set_new(object, "workflows", json_array());
	return add_workflows(boxes, box, entry.workflows,
			     json_object_get(object, "workflows"));
}

int cli_mailbox_read(struct cli_mailboxes *boxes, const struct cli_mailbox *box,
		     json_t **ret_object)
{
	json_t *messages = json_array(), *first = NULL, *object = NULL;
	int err = add_messages(boxes, box, messages, &first);

	if (err == 0)
		err = cli_mailbox_sum_up(boxes, box, first, &object);
	if (err == 0)
		err = add_state(boxes, box, object);
	json_object_set_new(object, "messages", messages);
	json_decref(first);
	if (err == 0)
		*ret_object = object;
	else
		json_decref(object);
	return err;
}
