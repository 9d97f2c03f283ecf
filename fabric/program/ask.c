/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/program/ask.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include <jansson.h>

#include "fabric/program/access.h"
#include "shm/clock.h"
#include "shm/error.h"

#define LOOK_NS PETAL_MS(5)
#define LIST_NS \
	PETAL_S(15) /* the longest wait for the registry's list of rings */

static void say_none_runs(const char *dir)
{
	fprintf(stderr,
		"petal: no petald runs in '%s' (--dir names another directory)\n",
		dir);
}

void cli_ask_say(const char *dir, int err, const char *error)
{
	char reason[CLI_ACCESS_BYTES];

	if (err == -PETAL_EVERSION || (err < 0 && strstr(dir, "://") != NULL))
		fprintf(stderr, "petal: cannot ask %s: %s\n", dir,
			error[0] != '\0' ? error : petal_strerror(err));
	else if (err == -EACCES && cli_access_refused(dir, reason))
		fprintf(stderr, "petal: %s\n", reason);
	else if (err == -ENOENT || err == -ECONNREFUSED)
		say_none_runs(dir);
	else if (err < 0 && error[0] != '\0')
		fprintf(stderr,
			"petal: petald in '%s' refuses this process: %s\n", dir,
			error);
	else if (err < 0)
		fprintf(stderr, "petal: petald in '%s' does not answer: %s\n",
			dir, petal_strerror(err));
}

int cli_ask_attach(const char *dir, struct petal_node *ret_node)
{
	int err = petal_node_attach(dir, ret_node);

	cli_ask_say(dir, err, ret_node->error);
	return err;
}

const char *cli_ask_text(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text == NULL ? "" : text;
}

int cli_ask_full_status(struct petal_node *node, json_t **ret_status)
{
	const struct timespec pause = petal_clock_timespec(10 * LOOK_NS);
	uint64_t end_ns = petal_clock_now_ns() + LIST_NS;
	int err;

	while ((err = petal_node_status(node, ret_status)) == 0 &&
	       json_is_false(json_object_get(*ret_status, "complete")) &&
	       petal_clock_now_ns() < end_ns) {
		json_decref(*ret_status);
		*ret_status = NULL;
		nanosleep(&pause, NULL);
	}
	return err;
}

json_t *cli_ask_ring(struct petal_node *node, const char *name)
{
	json_t *request = json_pack("{s:s, s:s}", "op", "rings", "only", name);
	json_t *answer, *ring, *found = NULL;
	int err = request == NULL
			  ? -EINVAL
			  : petal_node_request(node, request, NULL, 0, &answer);
	const char *its;
	size_t i;

	json_decref(request);
	if (err < 0)
		return NULL;
	json_array_foreach (json_object_get(answer, "rings"), i, ring) {
		its = json_string_value(json_object_get(ring, "name"));
		if (its != NULL && strcmp(its, name) == 0 && found == NULL)
			found = json_incref(ring);
	}
	json_decref(answer);
	return found;
}

static bool is_open(const json_t *ring)
{
	return strcmp(cli_ask_text(ring, "state"), "open") == 0 &&
	       json_is_true(json_object_get(ring, "served"));
}

json_t *cli_ask_open_ring(struct petal_node *node, const char *name,
			  int64_t epoch, uint64_t patience_ns)
{
	uint64_t end_ns = petal_clock_now_ns() + patience_ns;
	struct timespec pause = petal_clock_timespec(LOOK_NS);
	json_t *ring;

	while ((ring = cli_ask_ring(node, name)) != NULL) {
		if (is_open(ring) &&
		    json_integer_value(json_object_get(ring, "epoch")) >= epoch)
			return ring;
		json_decref(ring);
		if (petal_clock_now_ns() > end_ns)
			break;
		nanosleep(&pause, NULL);
	}
	return NULL;
}

void cli_ask_loss(const struct json_t *ring, char ret_words[CLI_ASK_LOSS_BYTES])
{
	const json_t *loss = json_object_get(ring, "loss");
	json_int_t lsn = json_integer_value(json_object_get(loss, "lsn"));
	json_int_t most = json_integer_value(json_object_get(loss, "most"));

	if (loss == NULL)
		snprintf(ret_words, CLI_ASK_LOSS_BYTES, "nothing was lost");
	else if (most == 1)
		snprintf(
			ret_words, CLI_ASK_LOSS_BYTES,
			"data may have been lost in 1 record, lsn %" JSON_INTEGER_FORMAT,
			lsn);
	else if (most > 0)
		snprintf(ret_words, CLI_ASK_LOSS_BYTES,
			 "data may have been lost in %" JSON_INTEGER_FORMAT
			 " records, lsn "
			 "%" JSON_INTEGER_FORMAT " to %" JSON_INTEGER_FORMAT,
			 most, lsn, lsn + most - 1);
	else
		snprintf(ret_words, CLI_ASK_LOSS_BYTES,
			 "records may have been lost, from lsn "
			 "%" JSON_INTEGER_FORMAT
			 " on, and nobody knows how many",
			 lsn);
}
