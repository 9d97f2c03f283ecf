/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_ACTORS_MAILBOX_H
#define PETAL_FABRIC_CLI_ACTORS_MAILBOX_H

#include <jansson.h>

#include "actors/durable/store.h"
#include "fabric/client.h"

/**
 * DOC: mailbox - what a ring knows about a durable actor, as one JSON object
 *
 * petal(1) lists the keys, under --json. The object joins three sources, which are read one after
 * the other, so a busy actor may change in between:
 *
 *    the request "queue-keys"   the waiting messages, and the lease of the first one
 *    the record of its tries    why that one waits (actors/durable/tries.h)
 *    the actor's state          its timers and workflows
 *
 * Texts are valid UTF-8, but may have control characters. Each function returns 0, or an error with
 * a sentence in @why.
 */

struct cli_mailboxes {
	struct petal_client *client;
	uint64_t deadline_ns;
	/* The ring's kinds, at the places of their queues; "": another queue. */
	char kinds[STORE_QUEUES_MAX][STORE_QUEUE_BYTES];
	uint32_t answers; /* the number of that queue */
	uint64_t map; /* of its shards (fabric/log/hash_slots.h); 0: it has none */
	char why[1024];
};

/* An actor's place in the ring. */
struct cli_mailbox {
	const char *actor; /* KIND/NAME; NULL: unknown */
	uint32_t queue;
	uint64_t key;
};

/** cli_mailboxes_open() - connect, and read the kinds; close also after a failure */
int cli_mailboxes_open(struct cli_mailboxes *boxes, const char *address,
		       const struct petal_client_options *options,
		       uint64_t deadline_ns);
void cli_mailboxes_close(struct cli_mailboxes *boxes);

/** cli_mailboxes_say() - set the sentence, and return @err */
__attribute__((format(printf, 3, 4))) int
cli_mailboxes_say(struct cli_mailboxes *boxes, int err, const char *format,
		  ...);

/* Gets an actor with the entry of "queue-keys" for its first message. Returns 0, or an error. */
typedef int cli_mailbox_visitor(void *context, const struct cli_mailbox *box,
				const json_t *first);

/**
 * cli_mailboxes_blocked() - list the blocked actors, and those with a slow turn
 * @kind: "": all kinds
 *
 * Return: 0; 1 if the backlog on disk may hide further ones; or an error.
 */
int cli_mailboxes_blocked(struct cli_mailboxes *boxes, const char *kind,
			  cli_mailbox_visitor *each, void *context);

/** cli_mailbox_find() - check the name of an actor, which need not exist */
int cli_mailbox_find(struct cli_mailboxes *boxes, const char *actor,
		     struct cli_mailbox *ret_box);

/** cli_mailbox_ask() - send "queue-keys" with the further keys of @more, which it frees */
int cli_mailbox_ask(struct cli_mailboxes *boxes, const struct cli_mailbox *box,
		    json_t *more, json_t **ret_answer);

/** cli_mailbox_sum_up() - the object for an entry of a list, without further messages and state */
int cli_mailbox_sum_up(struct cli_mailboxes *boxes,
		       const struct cli_mailbox *box, const json_t *first,
		       json_t **ret_object);

/** cli_mailbox_read() - the whole object. -ENOENT: the actor has neither a state nor messages */
int cli_mailbox_read(struct cli_mailboxes *boxes, const struct cli_mailbox *box,
		     json_t **ret_object);

/**
 * cli_mailbox_has_state() - whether the actor has a state
 *
 * Return: 0 or 1; -EEXIST if another actor with the same key has one; or another error.
 */
int cli_mailbox_has_state(struct cli_mailboxes *boxes,
			  const struct cli_mailbox *box);

#endif
