/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/serve/audit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "fabric/daemon/serve/front.h"
#include "fabric/front/rights.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slots.h"
#include "shm/error.h"
#include "shm/text.h"

static const char *text_of(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text != NULL ? text : "";
}

static bool begins(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

static bool is_among(const char *word, const char *const *words)
{
	while (*words != NULL && strcmp(word, *words) != 0)
		words++;
	return *words != NULL;
}

/* Each program asks for its ring and its queues at its start. */
static bool exists(struct daemon *d, const char *op, const json_t *request)
{
	const struct daemon_ring *ring =
		replica_slots_find(&d->node, text_of(request, "name"));
	const char *queue = text_of(json_object_get(request, "queue"), "name");
	bool has = ring != NULL && strcmp(op, "ring-create") == 0;

	for (unsigned i = 0; ring != NULL && i < ring->config.queue_count; i++)
		has |= strcmp(op, "ring-queue") == 0 &&
		       strcmp(ring->config.queues[i].name, queue) == 0;
	return has;
}

/* A repair of an actor takes many requests, and ends with one that names it. */
static const char *operation_of(const json_t *request)
{
	const char *op = text_of(request, "op");

	if (strcmp(op, "queue-keys") == 0 &&
	    json_object_get(request, "actor") != NULL)
		return json_object_get(request, "message") != NULL
			       ? "actor-drop"
			       : "actor-delete";
	if (strcmp(op, "queue-purge") == 0 &&
	    json_is_true(json_object_get(request, "delete")))
		return "queue-remove";
	return op;
}

/* A new operation of these families is logged unless it is listed as a read. */
static bool is_change(struct daemon *d, const json_t *request)
{
	static const char *const reads[] = { "ring-open",  "ring-close",
					     "ring-of",    "ring-primary",
					     "ring-match", "queue-peek",
					     "queue-keys", "ring-count",
					     "ring-tail",  NULL };
	static const char *const others[] = { "key-revoke", "registry-recover",
					      "restore-open", "mirror-forget",
					      NULL };
	const char *op = operation_of(request);
	json_int_t lsn = json_integer_value(json_object_get(request, "lsn"));

	/* A caller repeats a purge until it is done. */
	if (begins(op, "queue-") && lsn != 0 && lsn == d->purged_lsn)
		return false;
	if (strcmp(op, "store-swap") == 0)
		return begins(text_of(request, "key"), FRONT_KEY_PREFIX);
	if (strcmp(op, "spill") == 0 || strcmp(op, "balance") == 0)
		return json_object_get(request, "on") != NULL;
	if (strcmp(op, "ring-split") == 0)
		return json_object_get(request, "lane") != NULL;
	if (begins(op, "ring-") || begins(op, "queue-") || begins(op, "node-"))
		return !is_among(op, reads) && !exists(d, op, request);
	return begins(op, "actor-") || is_among(op, others);
}

static void print_who(struct daemon *d, const struct daemon_client *client,
		      const json_t *request, FILE *line)
{
	struct ucred peer = { .uid = (uid_t)-1 };
	socklen_t length = sizeof(peer);
	char path[32], login[16];
	unsigned long login_uid;

	if (daemon_front_is(d, client->pid)) {
		fputs(*text_of(request, "by") != '\0' ? text_of(request, "by")
						      : "the front",
		      line);
		return;
	}
	getsockopt(d->connections[client - d->node.clients].fd, SOL_SOCKET,
		   SO_PEERCRED, &peer, &length);
	fprintf(line, "user %u", peer.uid);
	/* It names the person behind sudo. */
	snprintf(path, sizeof(path), "/proc/%d/loginuid", client->pid);
	login_uid = petal_text_read(AT_FDCWD, path, login, sizeof(login)) < 0
			    ? peer.uid
			    : strtoul(login, NULL, 10);
	if (login_uid != peer.uid && login_uid != UINT32_MAX)
		fprintf(line, " (logged in as %lu)", login_uid);
	fprintf(line, ", process %d", client->pid);
}

static void print_field(const char *key, const json_t *value, FILE *line)
{
	fprintf(line, " %s=", key);
	json_dumpf(value, line,
		   JSON_COMPACT | JSON_ENCODE_ANY | JSON_ENSURE_ASCII);
}

/* Only the rights of a client key are public. */
static void print_key(const json_t *request, FILE *line)
{
	const json_t *value = json_object_get(request, "value");

	fprintf(line, "client-%s name=\"%s\"",
		json_is_object(value) ? "add" : "revoke",
		text_of(request, "key") + strlen(FRONT_KEY_PREFIX));
	for (unsigned i = 0; i < FRONT_RIGHTS; i++) {
		const json_t *list =
			json_object_get(value, front_right_names[i]);

		if (json_array_size(list) > 0)
			print_field(front_right_names[i], list, line);
	}
}

static void print_what(const json_t *request, FILE *line)
{
	static const char *const hidden[] = { "op",   "id",     "by",
					      "name", "delete", NULL };
	const char *key;
	json_t *value;

	fputs(operation_of(request), line);
	if (json_object_get(request, "name") != NULL)
		print_field("name", json_object_get(request, "name"), line);
	json_object_foreach((json_t *)request, key, value)
	{
		/* Unlike a count, "shards": true only says what the sender understands. */
		if (!is_among(key, hidden) &&
		    !(strcmp(key, "shards") == 0 && json_is_true(value)))
			print_field(key, value, line);
	}
}

void daemon_audit_request(struct daemon *d, const struct daemon_client *client,
			  const json_t *request)
{
	struct daemon_connection *connection =
		&d->connections[client - d->node.clients];
	char text[DAEMON_SAY_BYTES / 2] = "";
	FILE *line;

	if (!is_change(d, request))
		return;
	line = fmemopen(text, sizeof(text) - 1, "w");
	if (line == NULL)
		return;
	print_who(d, client, request, line);
	fputs(": ", line);
	if (strcmp(text_of(request, "op"), "store-swap") == 0)
		print_key(request, line);
	else
		print_what(request, line);
	fclose(line);
	/* Unless the program repeats its last request, it has given that up. */
	if (connection->change == NULL ||
	    strcmp(connection->change, text) != 0) {
		daemon_audit_answer(d, client, NULL);
		connection->change = strdup(text);
	}
	connection->change_id =
		json_integer_value(json_object_get(request, "id"));
}

void daemon_audit_answer(struct daemon *d, const struct daemon_client *client,
			 const json_t *answer)
{
	struct daemon_connection *connection =
		&d->connections[client - d->node.clients];
	json_int_t err = json_integer_value(json_object_get(answer, "error"));
	bool is_unknown = answer == NULL || err == -PETAL_EUNKNOWN ||
			  err == -ETIMEDOUT;

	if (connection->change == NULL ||
	    (answer != NULL && json_integer_value(json_object_get(
				       answer, "id")) != connection->change_id))
		return;
	if (json_object_get(answer, "lsn") != NULL)
		d->purged_lsn =
			json_integer_value(json_object_get(answer, "lsn"));
	/* A split, a move or a resize is requested again until it is done. */
	else if (json_is_false(json_object_get(answer, "done")))
		return;
	if (err == 0 || is_unknown)
		replica_say(&d->node, DAEMON_NOTICE, "audit: %s: %s",
			    connection->change,
			    is_unknown ? "outcome unknown" : "done");
	free(connection->change);
	connection->change = NULL;
}

void daemon_audit_refusal(struct daemon *d, struct daemon_client *client,
			  const json_t *request)
{
	if (!daemon_front_is(d, client->pid)) {
		replica_clients_refuse(&d->node, client, -EACCES,
				       "only the front reports refusals");
		return;
	}
	replica_say(&d->node, DAEMON_NOTICE, "audit: %s: refused: %s",
		    text_of(request, "by"), text_of(request, "why"));
	replica_clients_agree(&d->node, client);
}
