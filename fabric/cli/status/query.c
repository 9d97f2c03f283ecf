/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/status/query.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/cli/common/json.h"
#include "fabric/cli/local/petals.h"
#include "fabric/cli/pipeline/call.h"
#include "fabric/cli/pipeline/link.h"
#include "fabric/cli/pipeline/why.h"
#include "fabric/program/access.h"
#include "fabric/program/patience.h"
#include "fabric/ring/attach.h"
#include "shm/clock.h"

#define PATIENCE_NS PETAL_S(1)

/* The queues of a pipeline's ring that another host leads, of any release. */
struct far {
	char name[32];
	json_t *queues; /* NULL: the ring has shards, or does not open */
};

static json_t *read_queues(const struct cli_look *look)
{
	json_t *queues = json_array();

	for (unsigned i = 0; i < look->queue_count; i++) {
		const struct petal_queue_counts *c = &look->counts[i];

		json_array_append_new(
			queues,
			json_pack("{s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:I, "
				  "s:I, s:I, s:I, s:I, s:I}",
				  "name", look->queues[i].name, "enqueued",
				  (json_int_t)c->enqueued, "ready",
				  (json_int_t)c->ready, "leased",
				  (json_int_t)c->leased, "delayed",
				  (json_int_t)c->delayed, "behind",
				  (json_int_t)c->behind, "done",
				  (json_int_t)c->done, "lapsed",
				  (json_int_t)c->lapsed, "redelivered",
				  (json_int_t)c->redelivered, "expired",
				  (json_int_t)c->expired, "reclaimed",
				  (json_int_t)c->reclaimed, "stale",
				  (json_int_t)c->stale, "carried",
				  (json_int_t)c->carried));
	}
	return queues;
}

static void add_queues(json_t *answer, struct far *far)
{
	json_t *ring;
	size_t i;

	json_array_foreach (json_object_get(answer, "rings"), i, ring) {
		if (far->queues != NULL &&
		    cli_json_is(ring, "name", far->name) &&
		    json_array_size(json_object_get(ring, "queues")) == 0)
			json_object_set(ring, "queues", far->queues);
	}
	json_decref(far->queues);
}

static bool leads(const char *dir, const char *ring)
{
	json_t *request =
		json_pack("{s:s, s:s}", "op", "ring-primary", "name", ring);
	json_t *answer = NULL;
	struct petal_node node;
	bool is_primary = false;

	if (petal_node_attach_within(dir, PETAL_NODE_BRIEF_NS, &node) == 0) {
		is_primary = petal_node_request(&node, request, NULL, 0,
						&answer) == 0 &&
			     cli_json_number(answer, "primary") == node.id;
		petal_node_detach(&node);
	}
	json_decref(answer);
	json_decref(request);
	return is_primary;
}

/* Connects to the pipeline's node that leads its ring, or else to the first that answers. */
static bool attach_any(const struct cli_plan *plan, struct cli_survey *survey)
{
	const char *dirs[CLI_PLAN_NODES_MAX];
	unsigned first = 0;

	cli_plan_dirs(plan, dirs);
	while (first < plan->dir_count && !leads(dirs[first], plan->ring))
		first++;
	for (unsigned i = 0; i < plan->dir_count; i++) {
		cli_survey_close(survey);
		cli_survey_init(survey, dirs[(first + i) % plan->dir_count],
				2 * PATIENCE_NS);
		if (cli_survey_attach(survey) == 0)
			return true;
	}
	return false;
}

/*
 * Connects to the node through which the pipeline's programs use its ring.
 * Return: 0; 1 if the ring does not open, and a node can say why; or an error.
 */
static int attach_pipeline(const char *path, struct cli_survey *survey,
			   struct far *ret_far)
{
	static struct cli_plan plan;
	char error[PETAL_SETTINGS_ERROR_BYTES], reason[CLI_ACCESS_BYTES];
	char why[CLI_WHY_BYTES];
	struct cli_link link = { .plan = &plan,
				 .flags = PETAL_CLIENT_ONCE,
				 .is_brief = true };
	int err = cli_plan_load(path, &plan, error);

	if (err < 0) {
		fprintf(stderr, "petal: %s\n", error);
		return err;
	}
	if (error[0] != '\0')
		fprintf(stderr, "petal: %s\n", error);
	if (cli_call_is_denied(&plan, reason)) {
		fprintf(stderr, "petal: %s\n", reason);
		return -EACCES;
	}
	err = cli_link_find(&link, petal_clock_now_ns() + PATIENCE_NS);
	cli_link_close(&link);
	if (err == 0 && !attach_any(&plan, survey))
		err = -ETIMEDOUT;
	if (err == 0) {
		if (link.look.map == 0)
			ret_far->queues = read_queues(&link.look);
		strcpy(ret_far->name, plan.ring);
	} else if (err == -ENODATA || err == -ENOTUNIQ) {
		cli_link_say_other(&link);
	} else if (plan.own[0] != '\0' && !cli_petals_await(plan.own, 0)) {
		fprintf(stderr,
			"petal: '%s' is not running: start it with 'petal "
			"run' in another terminal\n",
			path);
	} else {
		cli_why(&plan, link.why, why);
		fprintf(stderr, "petal: cannot open the ring of '%s': %s\n",
			path, why);
		if (attach_any(&plan, survey))
			return 1;
	}
	return err;
}

/* Control characters in names must not reach a terminal. */
static void tame(json_t *value) /* NOLINT(misc-no-recursion) */
{
	const char *key;
	json_t *part;
	char *copy;
	size_t i;

	json_object_foreach(value, key, part) tame(part);
	json_array_foreach (value, i, part)
		tame(part);
	copy = json_is_string(value) ? strdup(json_string_value(value)) : NULL;
	if (copy == NULL)
		return;
	for (char *at = copy; *at != '\0'; at++) {
		if ((unsigned char)*at < ' ' || *at == 0x7f)
			*at = '?';
	}
	json_string_set(value, copy);
	free(copy);
}

int cli_query_ask(const struct cli_query *query, enum cli_survey_reach reach,
		  struct cli_status **ret_status)
{
	const char *name = query->pipeline == NULL ? query->dir
						   : query->pipeline;
	struct cli_patience patience;
	struct far far = { .queues = NULL };
	struct cli_survey survey;
	json_t *answer = NULL;
	int code = 0, err = 0;

	cli_survey_init(&survey, query->dir, PETAL_NODE_REQUEST_NS);
	cli_patience_begin(&patience, name);
	if (query->pipeline != NULL)
		code = attach_pipeline(query->pipeline, &survey, &far);
	survey.ring = query->omits_others ? query->ring : NULL;
	if (code >= 0)
		err = cli_survey_ask(&survey, reach, &answer);
	/* After a mistyped name, the user sees which rings there are. */
	if (err == 0 && survey.ring != NULL &&
	    json_array_size(json_object_get(answer, "rings")) == 0) {
		json_decref(answer);
		answer = NULL;
		survey.ring = NULL;
		err = cli_survey_ask(&survey, reach, &answer);
	}
	if (query->metrics)
		cli_survey_times(&survey, answer);
	cli_patience_end(&patience);
	cli_ask_say(name, err, survey.node.error);
	cli_survey_close(&survey);
	add_queues(answer, &far);
	if (!query->json && !query->metrics)
		tame(answer);
	if (query->omits_absences)
		json_object_del(answer, "balance");
	*ret_status = cli_status_parse(answer, NULL);
	if (*ret_status == NULL) {
		if (answer != NULL)
			fputs("petal: there is no memory for the status\n",
			      stderr);
		return 1;
	}
	/* A mistyped name must not pass for a healthy ring. */
	if (query->ring != NULL &&
	    cli_status_ring(*ret_status, query->ring) == NULL) {
		fprintf(stderr, "petal: this cluster shows no ring '%s'\n",
			query->ring);
		return 1;
	}
	return code != 0 || err != 0;
}
