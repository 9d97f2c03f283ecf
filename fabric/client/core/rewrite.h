/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_REWRITE_H
#define PETAL_FABRIC_CLIENT_CORE_REWRITE_H

#include "fabric/client/core/private.h"

/**
 * DOC: rewrite - the features that a client adds to a call above its backends
 *
 *    sealing.c      encrypts the outputs of a forward, and decrypts the messages of a take
 *    loan.c         lets a forward put a message that is in the ring already
 *    view.c         leaves the messages of a take in the ring
 *    ownership.c    acquires, renews and gives up the ownership of queues
 *
 * A feature rewrites a call when it starts (api/wait.c), and puts its own done() in front of the
 * caller's. That function restores the call. Backends, fronts and retries see only the rewritten
 * call.
 */

struct client_sealing;
struct client_ownership;

struct client_features {
	struct client_sealing *sealing;     /* NULL: no queue is sealed */
	struct client_ownership *ownership; /* NULL: no queue was owned */
	struct client_loan *loan;           /* the open one; NULL: none */
	struct client_list views;           /* the open ones in a ring */
	uint32_t encrypted,
		keyed; /* a bit for each such queue, and for each whose key we have */
	uint32_t forgotten; /* a bit for each key that only calls in flight may use */
	uint32_t known_queues; /* valid entries of @follows */
	uint8_t follows[PETAL_LOG_QUEUES_MAX];
};

/* The caller's part of a rewritten call. It is the first field of a feature's own struct. */
struct client_wrap {
	struct petal_client *client;
	void (*done)(struct petal_client_call *call);
	void *context;
};

static inline void client_wrap(struct client_wrap *wrap,
			       struct petal_client *client,
			       struct petal_client_call *call,
			       void (*done)(struct petal_client_call *call))
{
	*wrap = (struct client_wrap){ client, call->done, call->context };
	call->done = done;
	call->context = wrap;
}

/* Calls the caller's done(), which may free the call. */
static inline void client_unwrap(const struct client_wrap *wrap,
				 struct petal_client_call *call)
{
	call->done = wrap->done;
	call->context = wrap->context;
	if (call->done != NULL)
		call->done(call);
}

struct client_features *client_features(struct petal_client *client);
/* Learns from the answer to a look which queues follow others, and which are encrypted. */
void client_note_look(struct petal_client *client, const char *answer);
/* Forgets the keys of @queues, a bit for each, whose numbers have changed their meaning. */
void client_forget_keys(struct client_features *features, uint32_t queues);

/* sealing.c */

/* Returns 0, or -ENOKEY after client_fail() if a call needs a key that the client lacks. */
int client_sealing_admit(struct petal_client *client,
			 const struct client_features *features,
			 const struct petal_client_call *call);
/* Lets a take fail, and gives its messages back, if it has got sealed ones without a key. */
void client_sealing_check(struct petal_client *client,
			  struct petal_client_call *take);
int client_sealing_start(struct petal_client *client,
			 struct client_sealing *sealing,
			 struct petal_client_call *call);
void client_sealing_free(struct client_sealing *sealing);

/* ownership.c. A struct client_ownership may be NULL. */

int client_ownership_start(struct petal_client *client,
			   struct petal_client_call *call);
/* Whether a renewal waits for the next step. */
bool client_ownership_is_due(const struct client_ownership *ownership);
/* The "for_ns" with which the program has last owned a queue. */
uint64_t client_ownership_term(const struct client_ownership *ownership,
			       uint32_t queue);
void client_ownership_free(struct client_ownership *ownership);

#endif
