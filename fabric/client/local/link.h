/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_LOCAL_LINK_H
#define PETAL_FABRIC_CLIENT_LOCAL_LINK_H

#include <jansson.h>

#include "fabric/client/core/private.h"
#include "fabric/node.h"

/**
 * DOC: link - a connection to petald that never blocks, with one request at a time
 */

#define CLIENT_LINK_FDS 3u

struct client_answer {
	int err;        /* 0; petald's refusal; or -EPIPE: the link is closed */
	json_t *object; /* NULL after -EPIPE */
	/* The callback sets those to -1 that it keeps. */
	int fds[CLIENT_LINK_FDS];
};

struct client_link {
	/* node.error explains a refusal. The callback may close the link. */
	void (*answer)(struct client_link *link, struct client_answer *answer);
	struct petal_node node;
	struct client_watch watch;
	bool has_refused; /* the refusal also explains an end that follows */
};

static inline bool client_link_is_open(const struct client_link *link)
{
	return link->watch.net.is_set;
}

/* Returns 0, or an error after which node.error has a sentence. */
int client_link_open(struct petal_client *client, struct client_link *link,
		     const char *dir);

/* Gives the connection of @from to @to. Returns 0; or an error, and both are closed. */
int client_link_move(struct petal_client *client, struct client_link *from,
		     struct client_link *to);

/* Sends @request, and releases it. Returns 0, or an error if no answer will come. */
int client_link_ask(struct client_link *link, json_t *request);

/* Passes on an answer that has come. petald cannot send a later one, and notices that. */
void client_link_withdraw(struct petal_client *client,
			  struct client_link *link);

/* The link need not be open. */
void client_link_close(struct petal_client *client, struct client_link *link);

#endif
