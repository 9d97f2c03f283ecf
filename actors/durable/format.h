/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_DURABLE_FORMAT_H
#define PETAL_ACTORS_DURABLE_FORMAT_H

#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "actors/durable/claim.h"

/**
 * DOC: format - the stored bytes of durable actors
 *
 * Numbers are little-endian, and nothing is aligned. Each text ends with a 0. A key has only 64
 * bits, so a value has an entry for each actor with that key, and a message has the full name.
 *
 *    message   0xd5 | format | role | has id | error:4 | token:8 | to | method | from | then |
 *              bytes
 *    answer    0xd6 | format | error:4 | bytes, or a failure
 *    failure   text, without its 0 if nothing follows | cause + 1 | type | fields, without a 0
 *    value     0xd7 | format | entry ...
 *    entry     0 | version:4 | state length:4 | length of timers:4 | NAME | state | timer ...
 *              version + 1 | NAME | state      the short form of a last entry without timers
 *    timer     token:8 | armed:8 | due:8 | length:4 | name | bytes
 *
 * A timer with a method of its own or a period has 0 in the field due, and its bytes begin with
 * due:8 | period:8 | method. Only its alarm has format 2.
 *
 * If the highest bit of the length of timers is set, the length of workflows:4 follows it, and the
 * workflows (journal.h) follow the timers. Only a value with such an entry has format 2.
 *
 * A positive error of an ask is the lifetime of its answer, in seconds. Its "then" may be the time
 * of day until which its caller waits, as hexadecimal milliseconds.
 *
 * An answer with an id has a key of its own, so that it can expire before the id: see claim.h.
 * Release 0.5.0 stores a short one under the id's key.
 *
 * The functions that read return 0, -EBADMSG, or -EPROTO for the format of a later release.
 */

#define DURABLE_LENGTH_MAX (16u << 20)

enum durable_role {
	DURABLE_SEND = 1, /* token: the key of the answer, if it has an id */
	DURABLE_ASK,      /* from a program. token: the key of the answer */
	DURABLE_CALL,     /* an ask from an actor. token: the tag */
	DURABLE_REPLY,    /* its answer. token: the tag */
	DURABLE_ALARM,    /* token: that of the timer "method" */
};

struct durable_message {
	enum durable_role role;
	bool has_id;
	bool is_extended; /* an alarm for such a timer */
	int error;
	int answer_s; /* of an ask without an error; 0: the longest */
	uint64_t token;
	const char *to, *method, *from, *then; /* for writing, NULL is "" */
	const void *bytes;
	size_t length;
};

#define DURABLE_MESSAGE_HEAD_BYTES 16u /* before "to" */

size_t durable_message_bytes(const struct durable_message *message);
void durable_message_write(const struct durable_message *message, uint8_t *to);
int durable_message_read(const void *bytes, size_t length,
			 struct durable_message *ret_message);
/* Changes a written message. */
void durable_message_drop_id(uint8_t *bytes);

#define DURABLE_DEADLINE_BYTES 17u

/* Returns the "then" of an ask, which lies in the DURABLE_DEADLINE_BYTES at @to. */
const char *durable_deadline_write(uint64_t realtime_ns, char *to);
/* Returns 0 if the message names none. */
uint64_t durable_deadline_read(const struct durable_message *message);

#define DURABLE_ANSWER_HEAD_BYTES 6u

struct durable_answer {
	int error;
	const void *bytes;
	size_t length;
};

void durable_answer_write(const struct durable_answer *answer, uint8_t *to);
int durable_answer_read(const void *bytes, size_t length,
			struct durable_answer *ret_answer);

size_t durable_failure_bytes(const struct petal_failure *failure);
void durable_failure_write(const struct petal_failure *failure, uint8_t *to);
/* The bytes of an answer with an error, which a 0 must follow. Any bytes are valid. */
struct petal_failure durable_failure_read(const struct durable_answer *answer);

/* The unread part of a value, or of a list of timers. */
struct durable_reader {
	const uint8_t *at;
	size_t left;
};

#define DURABLE_VALUE_HEAD_BYTES 2u

struct durable_entry {
	const char *name;
	uint32_t version;
	struct durable_reader state, timers, workflows;
};

/* Returns the end of what it has written, as the other functions with such a result do. */
uint8_t *durable_value_write(bool has_workflows, uint8_t *to);
/* Checks a whole value. NULL is a value without entries. */
int durable_value_read(const void *bytes, size_t length,
		       struct durable_reader *ret_entries);
/*
 * As durable_value_read(), and finds the entry of @name; if there is none, its name is NULL.
 * @ret_entries is empty unless another actor has an entry.
 */
int durable_value_find(const void *bytes, size_t length, const char *name,
		       struct durable_entry *ret_entry,
		       struct durable_reader *ret_entries);
size_t durable_entry_bytes(const struct durable_entry *entry, bool is_last);
uint8_t *durable_entry_write(const struct durable_entry *entry, bool is_last,
			     uint8_t *to);
bool durable_entry_next(struct durable_reader *entries,
			struct durable_entry *ret_entry);

struct durable_timer {
	const char *name;
	const char *method; /* NULL: the name, and the timer has no period */
	uint64_t every_ns;  /* 0: it fires once */
	uint64_t token;
	/* Times of day: when the pending alarm comes, and when the timer fires. */
	uint64_t armed_ns, due_ns;
	struct durable_reader message;
};

size_t durable_timer_bytes(const struct durable_timer *timer);
uint8_t *durable_timer_write(const struct durable_timer *timer, uint8_t *to);
bool durable_timer_next(struct durable_reader *timers,
			struct durable_timer *ret_timer);

/* The key of a name, or of anything else. It is never 0. */
uint64_t durable_key(const void *bytes, size_t length);

/* The digest of a message's method and bytes. It is never 0. */
uint64_t durable_digest(const struct durable_message *message);

/* The claim of a message with an id, for the actor with this kind and key. */
struct durable_claim durable_claim_of(const struct durable_message *message,
				      const char *kind, uint64_t key);

/* These return NULL, or what was expected instead of the text. */
const char *durable_queue_fault(const char *name);
const char *durable_kind_fault(const char *name);
const char *durable_method_fault(const char *method);
/* For a kind that may have dots, and for KIND/NAME. @ret_queue: room for STORE_QUEUE_BYTES. */
const char *durable_group_fault(const char *name, char *ret_queue);
const char *durable_actor_fault(const char *name, char *ret_queue);

/* The name in an actor's entry: NAME, or ".invoice/7" for "billing.invoice/7". */
static inline const char *durable_entry_name(const char *actor)
{
	while (*actor != 0 && *actor != '.' && *actor != '/')
		actor++;
	return actor + (*actor == '/');
}

#endif
