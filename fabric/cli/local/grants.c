/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/local/grants.h"

#include <errno.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "fabric/config/quote.h"
#include "fabric/front/rights.h"
#include "fabric/program/ask.h"
#include "shm/clock.h"
#include "shm/error.h"

#define LOOK_NS PETAL_MS(10)
#define SILENCE_NS PETAL_S(2)
#define CONFIRM_NS PETAL_S(10)
#define ID_PREFIX "PETA"
#define CAPITALS "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
/* Amazon's secrets also have '+' and '/', which a URL of Celery cannot hold. */
#define SECRET_CHARS CAPITALS "abcdefghijklmnopqrstuvwxyz0123456789"

static json_int_t number(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

/* Releases @request. */
static int ask(struct cli_grants *grants, json_t *request, json_t **ret_answer)
{
	int err =
		petal_node_request(&grants->node, request, NULL, 0, ret_answer);

	json_decref(request);
	return err;
}

static bool fail(const struct cli_grants *grants, const char *what, int err)
{
	fprintf(stderr, "%s: cannot %s: %s\n", grants->command, what,
		grants->node.error[0] != '\0' ? grants->node.error
					      : petal_strerror(err));
	return false;
}

static int read_page(struct cli_grants *grants, char after[64], bool *ret_more)
{
	json_t *answer, *entry;
	size_t i;
	int err = ask(grants,
		      json_pack("{s:s, s:s, s:s}", "op", "store-list", "prefix",
				FRONT_KEY_PREFIX, "after", after),
		      &answer);

	if (err < 0)
		return err;
	json_array_foreach (json_object_get(answer, "entries"), i, entry) {
		json_t *key;

		snprintf(after, 64, "%s", cli_ask_text(entry, "key"));
		key = json_pack("{s:s, s:I}", "name",
				after + strnlen(after,
						strlen(FRONT_KEY_PREFIX)),
				"version", number(entry, "version"));
		json_object_update_missing(key,
					   json_object_get(entry, "value"));
		json_array_append_new(grants->keys, key);
	}
	*ret_more = json_is_true(json_object_get(answer, "more"));
	json_decref(answer);
	return 0;
}

static bool read_keys(struct cli_grants *grants)
{
	const json_t *registry = json_object_get(grants->status, "registry");
	json_t *answer = NULL;
	char after[64] = "";
	bool more = true;
	int err;

	if (number(registry, "leader") == 0)
		fprintf(stderr, "%s: waits for a leader of the registry\n",
			grants->command);
	err = ask(grants, json_pack("{s:s}", "op", "store-sync"), &answer);
	json_decref(answer);
	while (err == 0 && more)
		err = read_page(grants, after, &more);
	return err == 0 || fail(grants, "read the client keys", err);
}

bool cli_grants_open(const char *command, const char *dir,
		     struct cli_grants *ret_grants)
{
	struct cli_grants *grants = ret_grants;
	int err;

	*grants = (struct cli_grants){ .command = command };
	if (cli_ask_attach(dir, &grants->node) < 0)
		return false;
	grants->keys = json_array();
	err = petal_node_status(&grants->node, &grants->status);
	if (err == 0 ? read_keys(grants) : fail(grants, "ask the node", err))
		return true;
	cli_grants_close(grants);
	return false;
}

void cli_grants_close(struct cli_grants *grants)
{
	petal_node_detach(&grants->node);
	json_decref(grants->status);
	json_decref(grants->keys);
}

json_t *cli_grants_find(const struct cli_grants *grants, const char *name)
{
	json_t *key;
	size_t i;

	json_array_foreach (grants->keys, i, key) {
		if (strcmp(cli_ask_text(key, "name"), name) == 0)
			return key;
	}
	return NULL;
}

/* Changes. */

/* A node without a front, or with one that is down, lets nobody in. */
static bool has_followed(struct cli_grants *grants, const json_t *node,
			 json_int_t revision)
{
	json_t *answer = NULL;
	int err = ask(grants,
		      json_pack("{s:s, s:I}", "op", "status-of", "node",
				number(node, "node")),
		      &answer);
	const json_t *front = json_object_get(answer, "front");
	bool follows = err == 0 &&
		       (!json_is_object(front) ||
			json_is_true(json_object_get(front, "down")) ||
			number(front, "revision") >= revision);

	json_decref(answer);
	return follows;
}

/* A refused node may be connected, but gets no changes. */
static bool is_reached(const struct cli_grants *grants, const json_t *node)
{
	const json_t *lineage = json_object_get(grants->status, "lineage");
	const json_t *refused;
	size_t i;

	json_array_foreach (json_object_get(lineage, "refuses"), i, refused) {
		if (json_integer_value(refused) == number(node, "node"))
			return false;
	}
	return json_is_true(json_object_get(node, "up"));
}

/* Returns whether all have confirmed the change. */
static bool await_fronts(struct cli_grants *grants, json_int_t revision)
{
	const struct timespec pause = petal_clock_timespec(LOOK_NS);
	uint64_t begin_ns = petal_clock_now_ns(), say_ns = SILENCE_NS;
	bool is_confirmed = true;
	const json_t *node;
	size_t i;

	json_array_foreach (json_object_get(grants->status, "nodes"), i, node) {
		bool hopes = is_reached(grants, node);

		while (hopes && !has_followed(grants, node, revision)) {
			uint64_t waited_ns = petal_clock_now_ns() - begin_ns;

			hopes = waited_ns < CONFIRM_NS;
			if (waited_ns >= say_ns) {
				fprintf(stderr,
					"%s: waits for the front of node '%s'\n",
					grants->command,
					cli_ask_text(node, "name"));
				say_ns = UINT64_MAX;
			}
			nanosleep(&pause, NULL);
		}
		hopes |= cli_ask_text(node, "clients")[0] == '\0';
		is_confirmed &= hopes;
		if (!hopes)
			fprintf(stderr,
				"%s: node '%s' has not confirmed the change, and gets "
				"it when it reaches the other nodes again\n",
				grants->command, cli_ask_text(node, "name"));
	}
	return is_confirmed;
}

static bool swap(struct cli_grants *grants, const char *name,
		 json_int_t version, json_t *value)
{
	bool is_confirmed;
	json_t *answer;
	int err = ask(grants,
		      json_pack("{s:s, s:s+, s:I, s:O*}", "op", "store-swap",
				"key", FRONT_KEY_PREFIX, name, "version",
				version, "value", value),
		      &answer);

	if (err == -PETAL_ECONFLICT || err == -EMSGSIZE)
		snprintf(
			grants->node.error, sizeof(grants->node.error), "%s",
			err == -EMSGSIZE
				? "its patterns have more than about 3,800 bytes"
				: "it was changed meanwhile: see petal client list");
	if (err < 0)
		return fail(grants,
			    value != NULL ? "add the key" : "revoke the key",
			    err);
	is_confirmed = await_fronts(grants, number(answer, "revision"));
	json_decref(answer);
	if (value == NULL && !is_confirmed)
		fprintf(stderr,
			"%s: the key '%s' is revoked, but not confirmed everywhere: "
			"each node refuses it within 10 s\n",
			grants->command, name);
	return value != NULL || is_confirmed;
}

static void fill(char *text, size_t from, size_t length, const char *chars)
{
	for (size_t i = from; i < length; i++)
		text[i] = chars[randombytes_uniform((uint32_t)strlen(chars))];
}

bool cli_grants_add(struct cli_grants *grants, const char *name, json_t *key)
{
	char id[FRONT_KEY_ID_CHARS + 1] = ID_PREFIX;
	char secret[FRONT_KEY_SECRET_CHARS + 1] = "";
	const json_t *former = cli_grants_find(grants, name);

	if (former == NULL && json_array_size(grants->keys) >= CLI_GRANTS_MAX) {
		fprintf(stderr,
			"%s: the cluster has %u client keys, which is the limit\n",
			grants->command, CLI_GRANTS_MAX);
		return false;
	}
	fill(id, strlen(ID_PREFIX), FRONT_KEY_ID_CHARS, CAPITALS "234567");
	fill(secret, 0, FRONT_KEY_SECRET_CHARS, SECRET_CHARS);
	json_object_set_new(key, "id", json_string(id));
	json_object_set_new(key, "secret", json_string(secret));
	json_object_set_new(key, "created", json_integer(time(NULL)));
	return swap(grants, name, number(former, "version"), key);
}

bool cli_grants_revoke(struct cli_grants *grants, const json_t *key)
{
	return swap(grants, cli_ask_text(key, "name"), number(key, "version"),
		    NULL);
}

/* Variables. */

static void add_addresses(const struct cli_grants *grants, json_t *variables)
{
	const json_t *front = json_object_get(grants->status, "front"), *node;
	const char *own = cli_ask_text(
		json_object_get(grants->status, "clients"), "address");
	bool is_plain = number(front, "certificate_expires_s") == 0 &&
			strncmp(own, "127.", strlen("127.")) == 0;
	const char *shared = cli_ask_text(front, "certificate_shared_name");
	json_t *url = NULL, *longer;
	size_t i;

	json_array_foreach (json_object_get(grants->status, "nodes"), i, node) {
		const char *address = cli_ask_text(node, "clients");

		if (address[0] == '\0')
			continue;
		own = own[0] == '\0' ? address : own;
		longer = json_sprintf("%s%s%s",
				      url == NULL ? "" : json_string_value(url),
				      url == NULL ? "petal://" : ",", address);
		json_decref(url);
		url = longer;
	}
	if (url == NULL)
		return;
	json_object_set_new(variables, "PETAL_URL", url);
	json_object_set_new(variables, "AWS_ENDPOINT_URL_SQS",
			    shared[0] != '\0' && strchr(own, ':') != NULL
				    ? json_sprintf("https://%s%s", shared,
						   strrchr(own, ':'))
				    : json_sprintf("%s://%s",
						   is_plain ? "http" : "https",
						   own));
}

json_t *cli_grants_variables(const struct cli_grants *grants, const json_t *key)
{
	const char *id = cli_ask_text(key, "id");
	const char *secret = cli_ask_text(key, "secret");
	json_t *variables = json_object();

	add_addresses(grants, variables);
	/* The SDKs insist on a region, and the front accepts any. */
	json_object_update_new(
		variables,
		json_pack("{s:s, s:s, s:s, s:s, s:s, s:s}", "PETAL_KEY_ID", id,
			  "PETAL_KEY_SECRET", secret, "AWS_ACCESS_KEY_ID", id,
			  "AWS_SECRET_ACCESS_KEY", secret, "AWS_REGION",
			  "us-east-1", "AWS_DEFAULT_REGION", "us-east-1"));
	return variables;
}

void cli_grants_print(const json_t *variables, FILE *to)
{
	const json_t *value;
	const char *name;

	json_object_foreach((json_t *)variables, name, value)
		fprintf(to, "export %s=%s\n", name,
			PETAL_QUOTED(json_string_value(value)));
}
