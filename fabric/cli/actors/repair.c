/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal actors --retry, --cancel, --drop, and --delete for one actor. The primary seizes the
 * messages (actors/queue/seizure.h), and the library ends them as a worker would
 * (actors/durable/removal.c). So each message has a turn or is removed, but never both, and no
 * worker has to run.
 */
#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/cli/actors/inspect.h"
#include "fabric/cli/pipeline/text.h"
#include "fabric/program/ask.h"

#define PAUSE_NS PETAL_MS(2)
/* So long a repair waits for messages that are not in memory, or have no slot. */
#define STALL_NS PETAL_S(3)
#define SEIZE_MOST 32

static json_int_t number(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

static const char *plural(json_int_t count)
{
	return count == 1 ? "" : "s";
}

static const json_t *first_of(const json_t *answer)
{
	return json_array_get(json_object_get(answer, "list"), 0);
}

static bool has_state(const json_t *entry, const char *state)
{
	return strcmp(cli_ask_text(entry, "state"), state) == 0;
}

uint64_t cli_repair_name(const char *id)
{
	uint64_t lsn, index;
	char *end;

	if (!isdigit((unsigned char)id[0]))
		return 0;
	lsn = strtoull(id, &end, 10);
	if (end[0] != '.' || !isdigit((unsigned char)end[1]))
		return 0;
	index = strtoull(end + 1, &end, 10);
	return *end != '\0' || index > UINT8_MAX || lsn >> 55 != 0
		       ? 0
		       : lsn << 8 | index;
}

/* Prints the outcome, and frees @object. The sentence in boxes.why stands for it in text. */
static int report(struct cli_inspect *inspect, json_t *object)
{
	if (inspect->is_json) {
		cli_text_print_json(object);
		return 0;
	}
	cli_text_print(stdout, inspect->boxes.why, strlen(inspect->boxes.why),
		       false);
	putchar('\n');
	json_decref(object);
	return 0;
}

/* Waits until the delayed messages of a mailbox are back from disk. */
static int summon(struct cli_inspect *inspect, const struct cli_mailbox *box)
{
	const struct timespec pause = petal_clock_timespec(PAUSE_NS);
	struct cli_mailboxes *boxes = &inspect->boxes;
	json_t *answer;
	int err;

	while ((err = cli_mailbox_ask(boxes, box,
				      json_pack("{s:b}", "summon", 1),
				      &answer)) == 0) {
		bool is_on_disk = number(answer, "changed") > 0;

		json_decref(answer);
		if (!is_on_disk)
			break;
		nanosleep(&pause, NULL);
		if (petal_clock_has_come(boxes->deadline_ns))
			return cli_mailboxes_say(
				boxes, -ETIMEDOUT,
				"messages of '%s' are still on disk after the timeout: let workers "
				"take the ready messages of its kind, and repeat the command",
				inspect->to);
	}
	return err;
}

/* Retries. */

/* Returns why a retry has changed nothing, or NULL if the message is ready anyway. */
static const char *why_unchanged(const json_t *answer)
{
	const json_t *first = first_of(answer);

	if (first == NULL)
		return json_is_true(json_object_get(answer, "partial"))
			       ? "none of its messages is in memory"
			       : "no message waits for a retry";
	if (has_state(first, "spilled"))
		return "its first message waits on disk until its next try";
	return has_state(first, "ready") ? NULL
					 : "its first message is in a turn";
}

static int retry(struct cli_inspect *inspect, const struct cli_mailbox *box)
{
	struct cli_mailboxes *boxes = &inspect->boxes;
	const char *why = NULL;
	json_t *answer;
	/* The messages behind the retry may be on disk, even if it is not. */
	int err = summon(inspect, box);

	if (err == 0)
		err = cli_mailbox_ask(boxes, box,
				      json_pack("{s:b}", "retry", 1), &answer);
	if (err < 0)
		return err;
	inspect->count += (uint64_t)number(answer, "changed");
	if (box->actor != NULL && number(answer, "changed") == 0)
		why = why_unchanged(answer);
	json_decref(answer);
	return why == NULL ? 0
			   : cli_mailboxes_say(boxes, -ENOMSG,
					       "cannot retry '%s': %s",
					       box->actor, why);
}

static int on_blocked(void *context, const struct cli_mailbox *box,
		      const json_t *first)
{
	return has_state(first, "delayed") ? retry(context, box) : 0;
}

int cli_repair_retry(struct cli_inspect *inspect)
{
	struct cli_mailboxes *boxes = &inspect->boxes;
	struct cli_mailbox box;
	int result;

	if (strchr(inspect->to, '/') == NULL)
		result = cli_mailboxes_blocked(boxes, inspect->to, on_blocked,
					       inspect);
	else if ((result = cli_mailbox_find(boxes, inspect->to, &box)) == 0)
		result = retry(inspect, &box);
	if (result < 0)
		return result;
	cli_mailboxes_say(
		boxes, 0, "ended the pause of %" PRIu64 " message%s%s",
		inspect->count, plural((json_int_t)inspect->count),
		result > 0
			? "; those in the backlog on disk keep theirs, unless you name their actors"
			: "");
	return report(inspect,
		      json_pack("{s:I, s:b}", "retried",
				(json_int_t)inspect->count, "partial", result));
}

/* Removals. */

/* Tells the node's log, which sees only seizures. @id: of a dropped message; NULL: a deletion */
static void log_removal(struct cli_mailboxes *boxes,
			const struct cli_mailbox *box, const char *id)
{
	json_t *answer;

	if (cli_mailbox_ask(boxes, box,
			    json_pack("{s:o, s:s*}", "actor",
				      cli_text_mended(box->actor), "message",
				      id),
			    &answer) == 0)
		json_decref(answer);
}

/* Ends the seized messages. Returns 0; 1 if the caller has to look again; or an error. */
static int remove_seized(struct cli_inspect *inspect, int verb, size_t count)
{
	struct petal_durable_call call = {
		.size = sizeof(call),
		.verb = (enum petal_durable_verb)verb,
		.to = inspect->to,
		.length = count,
		.deadline_ns = inspect->boxes.deadline_ns,
	};
	int err = petal_durable_run(inspect->durable, &call);

	if (err == 0 || err == -ESTALE || err == -EINPROGRESS)
		return err != 0;
	return cli_mailboxes_say(&inspect->boxes, err, "%s",
				 petal_durable_why(inspect->durable));
}

/* Returns 1 after a pause, or an error if nothing has moved for long. */
static int await_slot(struct cli_inspect *inspect, uint64_t moved_ns)
{
	const struct timespec pause = petal_clock_timespec(PAUSE_NS);

	if (petal_clock_has_come(moved_ns + STALL_NS))
		return cli_mailboxes_say(
			&inspect->boxes, -EAGAIN,
			"messages of '%s' may wait in the backlog of its kind, where they cannot "
			"be removed: try again once they are back in memory",
			inspect->to);
	nanosleep(&pause, NULL);
	return 1;
}

static int check_time(struct cli_inspect *inspect)
{
	return !petal_clock_has_come(inspect->boxes.deadline_ns)
		       ? 1
		       : cli_mailboxes_say(
				 &inspect->boxes, -ETIMEDOUT,
				 "'%s' still has messages after the timeout: repeat the command",
				 inspect->to);
}

static int drop(struct cli_inspect *inspect, const struct cli_mailbox *box,
		const char *id)
{
	const json_int_t name = (json_int_t)cli_repair_name(id);
	uint64_t begun_ns = petal_clock_now_ns();
	int result = 1;

	while (result > 0 && (result = check_time(inspect)) > 0) {
		json_t *answer;

		result = cli_mailbox_ask(&inspect->boxes, box,
					 json_pack("{s:i, s:I}", "seize", 1,
						   "first", name),
					 &answer);
		if (result < 0)
			break;
		if (number(answer, "changed") > 0)
			result = remove_seized(inspect, DURABLE_DROP_SEIZED, 1);
		else if (number(first_of(answer), "name") == name)
			result = await_slot(inspect, begun_ns);
		else
			result = cli_mailboxes_say(
				&inspect->boxes, -ENOMSG,
				"the message %s of '%s' has just ended, so nothing was dropped",
				id, box->actor);
		json_decref(answer);
	}
	return result;
}

static int drop_first(struct cli_inspect *inspect,
		      const struct cli_mailbox *box, const json_t *actor)
{
	struct cli_mailboxes *boxes = &inspect->boxes;
	const json_t *first =
		json_array_get(json_object_get(actor, "messages"), 0);
	const char *id = cli_ask_text(first, "id");
	const char *method = cli_ask_text(actor, "method");
	int err;

	if (first == NULL || json_object_get(first, "on_disk") != NULL)
		return cli_mailboxes_say(
			boxes, -ENOMSG, "cannot drop a message of '%s': %s",
			box->actor,
			first != NULL
				? "the first one waits on disk until its next try"
			: json_is_true(json_object_get(actor, "partial"))
				? "none is in memory"
				: "it has none");
	if (inspect->first != 0 && inspect->first != cli_repair_name(id))
		return cli_mailboxes_say(
			boxes, -ENOMSG,
			"the first message of '%s' is %s, and no other can be dropped",
			box->actor, id);
	if (!inspect->is_confirmed)
		return cli_mailboxes_say(
			boxes, -ECANCELED,
			"this would drop the message %s ('%s') of '%s'%s: "
			"repeat with --message %s --yes",
			id, method, box->actor,
			json_object_get(actor, "running") != NULL
				? ", and discard the results of its running turn"
				: "",
			id);
	err = drop(inspect, box, id);
	if (err < 0)
		return err;
	log_removal(boxes, box, id);
	cli_mailboxes_say(boxes, 0, "dropped the message %s ('%s') of '%s'", id,
			  method, box->actor);
	return report(inspect, json_pack("{s:O, s:O}", "actor",
					 json_object_get(actor, "actor"),
					 "dropped", first));
}

static int send_to_workflows(struct cli_inspect *inspect, int verb)
{
	struct petal_durable_call call = {
		.size = sizeof(call),
		.verb = (enum petal_durable_verb)verb,
		.to = inspect->to,
		.deadline_ns = inspect->boxes.deadline_ns,
	};
	int err = petal_durable_run(inspect->durable, &call);

	return err < 0 ? cli_mailboxes_say(&inspect->boxes, err, "%s", call.why)
		       : 0;
}

/* A step that keeps failing holds the mailbox. Its workflow hears of a drop at once. */
static int cancel(struct cli_inspect *inspect, const struct cli_mailbox *box,
		  const json_t *actor)
{
	const json_t *workflows = json_object_get(actor, "workflows");
	const json_t *first =
		json_array_get(json_object_get(actor, "messages"), 0);
	const json_int_t count = (json_int_t)json_array_size(workflows);
	const bool is_blocked = json_object_get(actor, "error") != NULL;
	const char *type = cli_ask_text(first, "type");
	const bool is_held = is_blocked && strcmp(type, "step") == 0;
	int err;

	if (count == 0)
		return cli_mailboxes_say(
			&inspect->boxes, -ENOMSG,
			"cannot cancel: '%s' has no running workflow",
			box->actor);
	if (count == 1 && (strcmp(type, "cancel") == 0 ||
			   json_is_true(json_object_get(
				   json_array_get(workflows, 0), "cancelled"))))
		return cli_mailboxes_say(
			&inspect->boxes, -EALREADY,
			"the workflow of '%s' is cancelled already: if its compensation "
			"is blocked, mend the code, or give it up with --drop",
			box->actor);
	err = count == 1 && is_held
		      ? drop(inspect, box, cli_ask_text(first, "id"))
		      : send_to_workflows(inspect, PETAL_DURABLE_CANCEL);
	if (err < 0)
		return err;
	cli_mailboxes_say(
		&inspect->boxes, 0, "cancelled %lld workflow%s of '%s'%s",
		count, plural(count), box->actor,
		is_blocked && !(count == 1 && is_held)
			? ", as soon as its first message has ended: see petal actors --show"
			: "");
	return report(inspect, json_pack("{s:O, s:I}", "actor",
					 json_object_get(actor, "actor"),
					 "cancelled", count));
}

/*
 * Without a message, there is no lease that keeps workers away, so a turn that has just begun may
 * store the state again. The next round finds out. Returns 0 if there was no state.
 */
static int delete_state(struct cli_mailboxes *boxes,
			const struct cli_mailbox *box)
{
	const struct petal_output deletion = {
		.queue = box->queue | PETAL_STATE_DELETE, .key = box->key
	};
	int result = cli_mailbox_has_state(boxes, box);

	if (result <= 0)
		return result;
	result = petal_client_put(boxes->client, &deletion, 1,
				  boxes->deadline_ns);
	return result == 0 ? 1
			   : cli_mailboxes_say(boxes, result, "%s",
					       petal_client_why(boxes->client));
}

/* The first message stays seized until the last commit, so that no worker gets another one. */
static int delete_all(struct cli_inspect *inspect,
		      const struct cli_mailbox *box)
{
	uint64_t moved_ns = petal_clock_now_ns();
	int result = 1, most = 0;

	while (result > 0 && (result = check_time(inspect)) > 0) {
		json_int_t count, seized;
		json_t *answer;
		bool is_partial;

		result = cli_mailbox_ask(&inspect->boxes, box,
					 json_pack("{s:i}", "seize", most),
					 &answer);
		if (result < 0)
			break;
		count = number(answer, "count");
		seized = number(answer, "changed");
		is_partial = json_is_true(json_object_get(answer, "partial"));
		json_decref(answer);
		most = is_partial ? most : SEIZE_MOST;
		if (is_partial || (seized < 2 && seized < count)) {
			result = await_slot(inspect, moved_ns);
			continue;
		}
		result = count == 0
				 ? delete_state(&inspect->boxes, box)
				 : remove_seized(inspect, DURABLE_DELETE_SEIZED,
						 (size_t)count);
		inspect->count += count > 0;
		moved_ns = petal_clock_now_ns();
	}
	return result;
}

static int delete_actor(struct cli_inspect *inspect,
			const struct cli_mailbox *box, const json_t *actor)
{
	struct cli_mailboxes *boxes = &inspect->boxes;
	json_int_t timers =
		(json_int_t)json_array_size(json_object_get(actor, "timers"));
	json_int_t waiting = number(actor, "waiting");
	char parts[160], why[sizeof(boxes->why)];
	int err = cli_mailbox_has_state(boxes, box);

	if (err < 0)
		return err;
	snprintf(parts, sizeof(parts),
		 "%lld bytes of state, %s%lld message%s and %lld timer%s",
		 number(actor, "bytes"),
		 json_is_true(json_object_get(actor, "partial")) ? "at least "
								 : "",
		 waiting, plural(waiting), timers, plural(timers));
	if (!inspect->is_confirmed)
		return cli_mailboxes_say(
			boxes, -ECANCELED,
			"this would delete '%s' with %s: repeat with --yes",
			box->actor, parts);
	/* The removal of this message tells their askers, and deletes their journals. */
	if (json_array_size(json_object_get(actor, "workflows")) > 0)
		err = send_to_workflows(inspect, DURABLE_END_WORKFLOWS);
	if (err >= 0)
		err = delete_all(inspect, box);
	if (err < 0 && inspect->count > 0)
		return cli_mailboxes_say(
			boxes, err, "%s; some messages may be deleted already",
			strcpy(why, boxes->why));
	if (err < 0)
		return err;
	log_removal(boxes, box, NULL);
	cli_mailboxes_say(boxes, 0, "deleted '%s' with %s", box->actor, parts);
	return report(inspect,
		      json_pack("{s:O, s:{s:I, s:I, s:I}}", "actor",
				json_object_get(actor, "actor"), "deleted",
				"bytes", number(actor, "bytes"), "messages",
				waiting, "timers", timers));
}

static int with_actor(struct cli_inspect *inspect,
		      int (*repair)(struct cli_inspect *inspect,
				    const struct cli_mailbox *box,
				    const json_t *actor))
{
	struct cli_mailbox box;
	json_t *actor = NULL;
	int err = cli_mailbox_find(&inspect->boxes, inspect->to, &box);

	if (err == 0)
		err = summon(inspect, &box);
	if (err == 0)
		err = cli_mailbox_read(&inspect->boxes, &box, &actor);
	if (err == 0)
		err = repair(inspect, &box, actor);
	json_decref(actor);
	return err;
}

int cli_repair_cancel(struct cli_inspect *inspect)
{
	return with_actor(inspect, cancel);
}

int cli_repair_drop(struct cli_inspect *inspect)
{
	return with_actor(inspect, drop_first);
}

int cli_repair_delete(struct cli_inspect *inspect)
{
	return with_actor(inspect, delete_actor);
}
