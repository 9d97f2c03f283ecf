/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/why.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "fabric/program/ask.h"
#include "shm/clock.h"
#include "shm/error.h"

#define NODES_LEAST 3u

static const char *text_of(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text == NULL ? "?" : text;
}

static int number_of(const json_t *object, const char *key)
{
	return (int)json_integer_value(json_object_get(object, key));
}

static const json_t *find_node(const json_t *status, int number)
{
	const json_t *node;
	size_t i;

	json_array_foreach (json_object_get(status, "nodes"), i, node) {
		if (number_of(node, "node") == number)
			return node;
	}
	return NULL;
}

static bool is_up(const json_t *node)
{
	return json_is_true(json_object_get(node, "up"));
}

/* Whether a ring could be made now; else what is missing for it. */
static bool may_be_made(const json_t *status, char *text)
{
	const json_t *nodes = json_object_get(status, "nodes"), *node;
	const json_t *missing = NULL;
	unsigned up = 0;
	size_t i;

	json_array_foreach (nodes, i, node) {
		if (strcmp(text_of(node, "role"), "client") == 0)
			continue;
		up += is_up(node);
		if (!is_up(node) && missing == NULL)
			missing = node;
	}
	if (up < NODES_LEAST && missing != NULL)
		snprintf(text, CLI_WHY_BYTES,
			 "a ring needs %u nodes, and %u %s up: node %d '%s' at "
			 "%s does not answer",
			 NODES_LEAST, up, up == 1 ? "is" : "are",
			 number_of(missing, "node"), text_of(missing, "name"),
			 text_of(missing, "address"));
	else if (number_of(json_object_get(status, "registry"), "leader") == 0)
		snprintf(text, CLI_WHY_BYTES,
			 "the nodes have not yet agreed on a leader of their "
			 "registry");
	else
		return true;
	return false;
}

bool cli_why_is_ready(struct petal_node *node)
{
	char text[CLI_WHY_BYTES];
	json_t *status;
	bool is_ready;

	if (petal_node_status(node, &status) < 0)
		return false;
	is_ready = may_be_made(status, text);
	json_decref(status);
	return is_ready;
}

static void explain_ring(const json_t *ring, const json_t *status,
			 const char *refusal, char *text)
{
	const char *name = text_of(ring, "name");
	int primary = number_of(ring, "primary");
	int awaited = number_of(ring, "awaits");
	const json_t *node = find_node(status, awaited ? awaited : primary);

	if (awaited != 0)
		snprintf(text, CLI_WHY_BYTES,
			 "ring '%s' has no primary until node %d '%s' is back, "
			 "because it may have records that no other node has",
			 name, awaited, text_of(node, "name"));
	else if (!is_up(node))
		snprintf(text, CLI_WHY_BYTES,
			 "node %d '%s', the primary of ring '%s', does not "
			 "answer",
			 primary, text_of(node, "name"), name);
	else if (strcmp(text_of(ring, "state"), "open") != 0)
		snprintf(text, CLI_WHY_BYTES,
			 "ring '%s' is %s, with node %d '%s' as its next "
			 "primary",
			 name, text_of(ring, "state"), primary,
			 text_of(node, "name"));
	else if (refusal[0] != '\0')
		snprintf(text, CLI_WHY_BYTES, "%s", refusal);
	else
		snprintf(text, CLI_WHY_BYTES,
			 "node %d '%s', the primary of ring '%s', does not "
			 "serve it yet",
			 primary, text_of(node, "name"), name);
}

void cli_why(const struct cli_plan *plan, const char *refusal,
	     char ret_text[CLI_WHY_BYTES])
{
	json_t *status = NULL, *ring;
	struct petal_node node;
	int err;

	if (cli_plan_is_remote(plan)) {
		snprintf(ret_text, CLI_WHY_BYTES, "%s", refusal);
		return;
	}
	err = cli_plan_attach(plan, &node);
	if (err < 0) {
		if (err == -PETAL_EVERSION)
			snprintf(ret_text, CLI_WHY_BYTES, "%s", node.error);
		else if (plan->own[0] == '\0')
			snprintf(ret_text, CLI_WHY_BYTES,
				 "no petald answers in '%.300s'",
				 plan->dirs[0]);
		else
			snprintf(ret_text, CLI_WHY_BYTES,
				 "the pipeline's petald processes do not "
				 "answer yet; their logs are in '%.300s'",
				 plan->own);
		return;
	}
	ring = cli_ask_ring(&node, plan->ring);
	petal_node_status(&node, &status);
	petal_node_detach(&node);
	if (ring != NULL)
		/* Petalds of one's own are all here: no other host is missing. */
		explain_ring(ring, status, plan->own[0] == '\0' ? refusal : "",
			     ret_text);
	else if (may_be_made(status, ret_text))
		snprintf(ret_text, CLI_WHY_BYTES,
			 "there is no ring '%s' yet; petal run creates it",
			 plan->ring);
	json_decref(ring);
	json_decref(status);
}

/* The ring, with what its primary knows about the members; or NULL. */
static json_t *ask_ring(struct petal_node *node, const char *name)
{
	json_t *request =
		json_pack("{s:s, s:b}", "op", "rings", "ask_primaries", 1);
	json_t *answer = NULL, *ring, *found = NULL;
	size_t i;

	petal_node_request(node, request, NULL, 0, &answer);
	json_array_foreach (json_object_get(answer, "rings"), i, ring) {
		if (found == NULL && strcmp(text_of(ring, "name"), name) == 0)
			found = json_incref(ring);
	}
	json_decref(request);
	json_decref(answer);
	return found;
}

static void explain_journal(const json_t *ring, const json_t *status,
			    char *text)
{
	int node = (int)json_integer_value(
		json_array_get(json_object_get(ring, "full_journals"), 0));

	if (node != 0)
		snprintf(
			text, CLI_WHY_BYTES,
			"the journal of node %d '%s' is full, and has room "
			"again when takers have finished messages, or its disk "
			"has more room",
			node, text_of(find_node(status, node), "name"));
}

/* Why a member does not help to reach a level, or NULL. */
static const char *fault_of(const json_t *member, const json_t *node,
			    bool needs_disk)
{
	if (!is_up(node))
		return "does not answer";
	if (needs_disk && strcmp(text_of(member, "disk"), "failed") == 0)
		return "has a disk that fails or hangs";
	if (strcmp(text_of(member, "at_primary"), "catching up") == 0 ||
	    strcmp(text_of(member, "state"), "catching up") == 0)
		return "is catching up";
	return NULL;
}

static void explain_members(const json_t *ring, const json_t *status,
			    enum petal_level level, char *text)
{
	/* All levels also wait for the ring's least one. */
	const char *least = text_of(json_object_get(ring, "level"), "least");
	const bool needs_disk = level >= PETAL_LEVEL_DISK2 ||
				strncmp(least, "disk", 4) == 0;
	const json_t *member;
	size_t i;

	json_array_foreach (json_object_get(ring, "members"), i, member) {
		int number = number_of(member, "node");
		const json_t *node = find_node(status, number);
		const char *fault = fault_of(member, node, needs_disk);
		size_t at = strlen(text);

		if (fault == NULL)
			continue;
		if (at == 0)
			at = (size_t)snprintf(text, CLI_WHY_BYTES,
					      "the messages do not reach %s:",
					      petal_level_name(level));
		snprintf(text + at, CLI_WHY_BYTES - at, "%s node %d '%s' %s",
			 text[at - 1] == ':' ? "" : ", and", number,
			 text_of(node, "name"), fault);
	}
	if (text[0] == '\0')
		snprintf(text, CLI_WHY_BYTES,
			 "the messages have not reached %s yet, and no node "
			 "reports a fault",
			 petal_level_name(level));
}

void cli_why_stalls(const struct cli_plan *plan, bool wants_room,
		    enum petal_level level, char ret_text[CLI_WHY_BYTES])
{
	json_t *status = NULL, *ring = NULL;
	struct petal_node node;

	ret_text[0] = '\0';
	if (cli_plan_is_remote(plan))
		return;
	if (cli_plan_attach(plan, &node) == 0) {
		ring = ask_ring(&node, plan->ring);
		petal_node_status(&node, &status);
		petal_node_detach(&node);
	}
	if (ring == NULL || status == NULL ||
	    strcmp(text_of(ring, "state"), "open") != 0) {
		if (!wants_room)
			cli_why(plan, "", ret_text);
	} else {
		explain_journal(ring, status, ret_text);
		if (ret_text[0] == '\0' && wants_room &&
		    json_is_true(json_object_get(ring, "disk_full")))
			strcpy(ret_text,
			       "a node's disk is full: take waiting messages, "
			       "or free space on that disk");
		if (ret_text[0] == '\0' && !wants_room)
			explain_members(ring, status, level, ret_text);
	}
	json_decref(ring);
	json_decref(status);
}
