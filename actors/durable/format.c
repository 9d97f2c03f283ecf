/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/durable/format.h"

#include <errno.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "actors/durable/journal.h"
#include "actors/durable/store.h"

enum { MESSAGE = 0xd5, ANSWER = DURABLE_ANSWER_MAGIC, VALUE };

#define FORMAT 1u
#define EXTENDED_FORMAT 2u /* only of alarms, and of values with workflows */
#define HAS_WORKFLOWS (UINT32_C(1) << 31)

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "layout");

struct message_head {
	uint8_t magic, format, role, has_id;
	int32_t error;
	uint64_t token;
};

static_assert(sizeof(struct message_head) == DURABLE_MESSAGE_HEAD_BYTES,
	      "layout");

struct entry_head {
	uint32_t version, state_length, timers_length;
};

struct __attribute__((packed)) timer_head {
	uint64_t token, armed_ns, due_ns;
	uint32_t length;
};

struct timer_extension {
	uint64_t due_ns, every_ns;
};

static uint8_t *put(uint8_t *to, const void *bytes, size_t length)
{
	if (length > 0)
		memcpy(to, bytes, length);
	return to + length;
}

static size_t text_bytes(const char *text)
{
	return text == NULL ? 1 : strlen(text) + 1;
}

static uint8_t *put_text(uint8_t *to, const char *text)
{
	return put(to, text == NULL ? "" : text, text_bytes(text));
}

static bool cut(struct durable_reader *reader, size_t length,
		struct durable_reader *ret_part)
{
	if (length > reader->left)
		return false;
	*ret_part = (struct durable_reader){ reader->at, length };
	reader->at += length;
	reader->left -= length;
	return true;
}

static bool get(struct durable_reader *reader, void *to, size_t length)
{
	struct durable_reader part;

	return cut(reader, length, &part) && put(to, part.at, length) != NULL;
}

static bool get_text(struct durable_reader *reader, const char **ret_text)
{
	struct durable_reader part;
	size_t length;

	*ret_text = (const char *)reader->at;
	length = strnlen(*ret_text, reader->left);
	return length <= PETAL_TURN_NAME_MAX && cut(reader, length + 1, &part);
}

static int check_format(const uint8_t *bytes, size_t length, uint8_t magic)
{
	if (length < 2 || bytes[0] != magic || bytes[1] == 0)
		return -EBADMSG;
	return bytes[1] > (magic == VALUE ? EXTENDED_FORMAT : FORMAT) ? -EPROTO
								      : 0;
}

/* Messages and answers. */

size_t durable_message_bytes(const struct durable_message *message)
{
	return sizeof(struct message_head) + text_bytes(message->to) +
	       text_bytes(message->method) + text_bytes(message->from) +
	       text_bytes(message->then) + message->length;
}

void durable_message_write(const struct durable_message *message, uint8_t *to)
{
	const struct message_head head = {
		.magic = MESSAGE,
		.format = message->is_extended ? EXTENDED_FORMAT : FORMAT,
		.role = (uint8_t)message->role,
		.has_id = message->has_id,
		.error = message->error < 0 ? message->error
					    : message->answer_s,
		.token = message->token,
	};

	to = put(to, &head, sizeof(head));
	to = put_text(to, message->to);
	to = put_text(to, message->method);
	to = put_text(to, message->from);
	to = put_text(to, message->then);
	put(to, message->bytes, message->length);
}

int durable_message_read(const void *bytes, size_t length,
			 struct durable_message *ret_message)
{
	struct durable_reader reader = { bytes, length };
	int err = check_format(bytes, length, MESSAGE);
	struct durable_message message;
	struct message_head head;

	message.is_extended = err == -EPROTO && length >= sizeof(head) &&
			      reader.at[1] == EXTENDED_FORMAT &&
			      reader.at[2] == DURABLE_ALARM;
	if (err < 0 && !message.is_extended)
		return err;
	if (!get(&reader, &head, sizeof(head)) || head.role < DURABLE_SEND ||
	    head.role > DURABLE_ALARM ||
	    (head.error > 0 && head.role != DURABLE_ASK) ||
	    head.has_id > (head.role <= DURABLE_ASK) ||
	    ((head.has_id || head.role == DURABLE_ASK) && head.token == 0) ||
	    !get_text(&reader, &message.to) ||
	    !get_text(&reader, &message.method) ||
	    !get_text(&reader, &message.from) ||
	    !get_text(&reader, &message.then))
		return -EBADMSG;
	message.role = head.role;
	message.has_id = head.has_id;
	message.error = head.error < 0 ? head.error : 0;
	message.answer_s = head.error - message.error;
	message.token = head.token;
	message.bytes = reader.at;
	message.length = reader.left;
	*ret_message = message;
	return 0;
}

void durable_message_drop_id(uint8_t *bytes)
{
	bytes[offsetof(struct message_head, has_id)] = 0;
}

const char *durable_deadline_write(uint64_t realtime_ns, char *to)
{
	char *at = to + DURABLE_DEADLINE_BYTES - 1;

	*at = 0;
	for (uint64_t ms = realtime_ns / 1000000; ms > 0; ms >>= 4)
		*--at = "0123456789abcdef"[ms & 15];
	return at;
}

uint64_t durable_deadline_read(const struct durable_message *message)
{
	return message->role == DURABLE_ASK
		       ? strtoull(message->then, NULL, 16) * 1000000
		       : 0;
}

void durable_answer_write(const struct durable_answer *answer, uint8_t *to)
{
	const int32_t error = answer->error;

	to = put(to, (const uint8_t[]){ ANSWER, FORMAT }, 2);
	put(put(to, &error, sizeof(error)), answer->bytes, answer->length);
}

int durable_answer_read(const void *bytes, size_t length,
			struct durable_answer *ret_answer)
{
	int err = check_format(bytes, length, ANSWER);
	const uint8_t *at = bytes;
	int32_t error;

	if (err < 0 || length < DURABLE_ANSWER_HEAD_BYTES)
		return err < 0 ? err : -EBADMSG;
	memcpy(&error, at + 2, sizeof(error));
	if (error > 0)
		return -EBADMSG;
	*ret_answer = (struct durable_answer){
		.error = error,
		.bytes = at + DURABLE_ANSWER_HEAD_BYTES,
		.length = length - DURABLE_ANSWER_HEAD_BYTES,
	};
	return 0;
}

static bool is_plain(const struct petal_failure *failure)
{
	return failure->cause == PETAL_CAUSE_REJECTED &&
	       failure->type[0] == 0 && failure->fields[0] == 0;
}

size_t durable_failure_bytes(const struct petal_failure *failure)
{
	return is_plain(failure) ? strlen(failure->text)
				 : text_bytes(failure->text) + 1 +
					   text_bytes(failure->type) +
					   strlen(failure->fields);
}

void durable_failure_write(const struct petal_failure *failure, uint8_t *to)
{
	to = put(to, failure->text, strlen(failure->text) + !is_plain(failure));
	if (is_plain(failure))
		return;
	*to++ = (uint8_t)(failure->cause + 1);
	put(put_text(to, failure->type), failure->fields,
	    strlen(failure->fields));
}

struct petal_failure durable_failure_read(const struct durable_answer *answer)
{
	const char *text = answer->bytes, *end = text + answer->length;
	const char *more = text + text_bytes(text);
	struct petal_failure failure = {
		.cause = answer->error == -EREMOTEIO ? PETAL_CAUSE_REJECTED
						     : PETAL_CAUSE_FAILED,
		.text = text,
		.type = "",
		.fields = "",
	};

	if (more >= end || *more < 1 || *more > PETAL_CAUSE_UNKNOWN + 1)
		return failure;
	failure.cause = (enum petal_cause)(*more++ - 1);
	failure.type = more;
	more += text_bytes(more);
	if (more < end)
		failure.fields = more;
	return failure;
}

/* Values. */

uint8_t *durable_value_write(bool has_workflows, uint8_t *to)
{
	return put(to,
		   (const uint8_t[]){ VALUE, has_workflows ? EXTENDED_FORMAT
							   : FORMAT },
		   DURABLE_VALUE_HEAD_BYTES);
}

int durable_value_find(const void *bytes, size_t length, const char *name,
		       struct durable_entry *ret_entry,
		       struct durable_reader *ret_entries)
{
	struct durable_reader all = { 0 }, rest;
	struct durable_entry entry, own = { 0 };
	bool has_others = false;
	struct journal_entry workflow;
	struct durable_timer timer;

	if (bytes != NULL) {
		int err = check_format(bytes, length, VALUE);

		if (err < 0)
			return err;
		all.at = (const uint8_t *)bytes + DURABLE_VALUE_HEAD_BYTES;
		all.left = length - DURABLE_VALUE_HEAD_BYTES;
	}
	for (rest = all; rest.left > 0;) {
		if (!durable_entry_next(&rest, &entry))
			return -EBADMSG;
		if (name != NULL && own.name == NULL &&
		    strcmp(entry.name, name) == 0)
			own = entry;
		else
			has_others = true;
		while (entry.timers.left > 0) {
			if (!durable_timer_next(&entry.timers, &timer))
				return -EBADMSG;
		}
		while (entry.workflows.left > 0) {
			if (!journal_entry_next(&entry.workflows, &workflow))
				return -EBADMSG;
		}
	}
	*ret_entry = own;
	*ret_entries = has_others ? all : (struct durable_reader){ 0 };
	return 0;
}

int durable_value_read(const void *bytes, size_t length,
		       struct durable_reader *ret_entries)
{
	struct durable_entry none;

	return durable_value_find(bytes, length, NULL, &none, ret_entries);
}

/* Returns the first byte of an entry. */
static uint8_t form_of(const struct durable_entry *entry, bool is_last)
{
	return is_last && entry->timers.left == 0 &&
			       entry->workflows.left == 0 &&
			       entry->version < UINT8_MAX
		       ? (uint8_t)(entry->version + 1)
		       : 0;
}

size_t durable_entry_bytes(const struct durable_entry *entry, bool is_last)
{
	return 1 +
	       (form_of(entry, is_last) == 0 ? sizeof(struct entry_head) : 0) +
	       text_bytes(entry->name) + entry->state.left +
	       entry->timers.left +
	       (entry->workflows.left > 0
			? sizeof(uint32_t) + entry->workflows.left
			: 0);
}

uint8_t *durable_entry_write(const struct durable_entry *entry, bool is_last,
			     uint8_t *to)
{
	const uint32_t more = (uint32_t)entry->workflows.left;
	const struct entry_head head = {
		entry->version, (uint32_t)entry->state.left,
		(uint32_t)entry->timers.left | (more > 0 ? HAS_WORKFLOWS : 0)
	};

	*to++ = form_of(entry, is_last);
	if (to[-1] == 0)
		to = put(to, &head, sizeof(head));
	if (more > 0)
		to = put(to, &more, sizeof(more));
	to = put_text(to, entry->name);
	to = put(to, entry->state.at, entry->state.left);
	to = put(to, entry->timers.at, entry->timers.left);
	return put(to, entry->workflows.at, more);
}

bool durable_entry_next(struct durable_reader *entries,
			struct durable_entry *ret_entry)
{
	struct entry_head head = { 0 };
	uint32_t more = 0;
	uint8_t form;

	if (!get(entries, &form, sizeof(form)) ||
	    (form == 0 && !get(entries, &head, sizeof(head))) ||
	    ((head.timers_length & HAS_WORKFLOWS) != 0 &&
	     !get(entries, &more, sizeof(more))) ||
	    !get_text(entries, &ret_entry->name))
		return false;
	ret_entry->version = form == 0 ? head.version : form - 1u;
	return cut(entries, form == 0 ? head.state_length : entries->left,
		   &ret_entry->state) &&
	       cut(entries, head.timers_length & ~HAS_WORKFLOWS,
		   &ret_entry->timers) &&
	       cut(entries, more, &ret_entry->workflows);
}

static size_t extension_bytes(const struct durable_timer *timer)
{
	return timer->method == NULL ? 0
				     : sizeof(struct timer_extension) +
					       text_bytes(timer->method);
}

size_t durable_timer_bytes(const struct durable_timer *timer)
{
	return sizeof(struct timer_head) + text_bytes(timer->name) +
	       extension_bytes(timer) + timer->message.left;
}

uint8_t *durable_timer_write(const struct durable_timer *timer, uint8_t *to)
{
	const struct timer_extension more = { timer->due_ns, timer->every_ns };
	const struct timer_head head = {
		.token = timer->token,
		.armed_ns = timer->armed_ns,
		.due_ns = timer->method != NULL ? 0 : timer->due_ns,
		.length = (uint32_t)(extension_bytes(timer) +
				     timer->message.left),
	};

	to = put_text(put(to, &head, sizeof(head)), timer->name);
	if (timer->method != NULL)
		to = put_text(put(to, &more, sizeof(more)), timer->method);
	return put(to, timer->message.at, timer->message.left);
}

bool durable_timer_next(struct durable_reader *timers,
			struct durable_timer *ret_timer)
{
	struct timer_extension more;
	struct timer_head head;

	if (!get(timers, &head, sizeof(head)))
		return false;
	*ret_timer = (struct durable_timer){ .token = head.token,
					     .armed_ns = head.armed_ns,
					     .due_ns = head.due_ns };
	if (!get_text(timers, &ret_timer->name) ||
	    !cut(timers, head.length, &ret_timer->message))
		return false;
	if (head.due_ns != 0)
		return true;
	if (!get(&ret_timer->message, &more, sizeof(more)))
		return false;
	ret_timer->due_ns = more.due_ns;
	ret_timer->every_ns = more.every_ns;
	return get_text(&ret_timer->message, &ret_timer->method);
}

/* Names. */

uint64_t durable_key(const void *bytes, size_t length)
{
	static const uint8_t seed[crypto_shorthash_KEYBYTES] = "durable actors";
	uint64_t key;

	crypto_shorthash((uint8_t *)&key, bytes, length, seed);
	return key == 0 ? 1 : key;
}

uint64_t durable_digest(const struct durable_message *message)
{
	const uint64_t parts[] = {
		durable_key(message->method, strlen(message->method)),
		durable_key(message->length > 0 ? message->bytes : "",
			    message->length),
	};

	return durable_key(parts, sizeof(parts));
}

struct durable_claim durable_claim_of(const struct durable_message *message,
				      const char *kind, uint64_t key)
{
	struct durable_claim claim = {
		.magic = DURABLE_CLAIM_MAGIC,
		.id = message->token,
		.actor = key,
		.method = durable_key(message->method, strlen(message->method)),
	};

	memcpy(claim.kind, kind, strnlen(kind, PETAL_KIND_NAME_MAX));
	return claim;
}

static bool is_of_queue(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
	       (c >= '0' && c <= '9') || c == '-' || c == '_';
}

#define RESERVED "a name that does not begin with '" STORE_UNUSED "'"

static bool is_reserved(const char *name)
{
	return name != NULL && name[0] == STORE_UNUSED[0] &&
	       strncmp(name, STORE_UNUSED, strlen(STORE_UNUSED)) == 0;
}

const char *durable_queue_fault(const char *name)
{
	size_t length = 0;

	if (is_reserved(name))
		return RESERVED;
	while (name != NULL && is_of_queue(name[length]))
		length++;
	return length == 0 || length > PETAL_KIND_NAME_MAX || name[length] != 0
		       ? "1 to 31 letters, digits, '-' or '_'"
		       : NULL;
}

const char *durable_kind_fault(const char *name)
{
	if (durable_queue_fault(name) != NULL)
		return is_reserved(name)
			       ? RESERVED
			       : "a kind of 1 to 31 letters, digits, '-' or '_'";
	return strcmp(name, STORE_DEAD) == 0 || strcmp(name, STORE_ANSWERS) == 0
		       ? "another kind than '" STORE_DEAD
			 "' and '" STORE_ANSWERS "'"
		       : NULL;
}

const char *durable_method_fault(const char *method)
{
	size_t length = 0;

	while (method != NULL && (uint8_t)method[length] >= ' ' &&
	       method[length] != 0x7f)
		length++;
	return method == NULL || length > PETAL_TURN_NAME_MAX ||
			       method[length] != 0
		       ? "up to 255 bytes without control characters"
		       : NULL;
}

/* The first @length bytes of @name are a kind. */
static const char *group_fault(const char *name, size_t length, char *ret_queue)
{
	size_t dot = strcspn(name, "./");

	*put((uint8_t *)ret_queue, name, dot > PETAL_KIND_NAME_MAX ? 0 : dot) =
		0;
	for (size_t i = dot; i < length; i++) {
		if (!is_of_queue(name[i]) &&
		    (name[i] != '.' || !is_of_queue(name[i + 1])))
			return "letters, digits, '-' or '_' after each dot of the kind";
	}
	return durable_kind_fault(ret_queue);
}

const char *durable_group_fault(const char *name, char *ret_queue)
{
	if (durable_method_fault(name) != NULL || strchr(name, '/') != NULL)
		return durable_kind_fault("");
	return group_fault(name, strlen(name), ret_queue);
}

const char *durable_actor_fault(const char *name, char *ret_queue)
{
	const char *slash = name == NULL ? NULL : strchr(name, '/');
	const char *fault = durable_method_fault(name), *of_kind;

	if (slash == NULL || slash[1] == 0)
		return "KIND/NAME";
	of_kind = group_fault(name, (size_t)(slash - name), ret_queue);
	return fault != NULL ? fault : of_kind;
}
