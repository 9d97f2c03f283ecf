/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/common/survey.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/cli/common/json.h"
#include "fabric/cli/pipeline/address.h"
#include "fabric/cli/pipeline/plan.h"
#include "fabric/config/quote.h"
#include "fabric/program/cli.h"
#include "fabric/ring/dial.h"
#include "shm/clock.h"
#include "shm/error.h"

/* After this time, no more questions go to other nodes. */
#define OTHERS_NS PETAL_S(3)

/* --- the connection --- */

void cli_survey_init(struct cli_survey *survey, const char *dir,
		     uint64_t patience_ns)
{
	*survey = (struct cli_survey){ .dir = dir,
				       .patience_ns = patience_ns,
				       .node.fd = -1 };
}

void cli_survey_close(struct cli_survey *survey)
{
	if (survey->node.fd >= 0)
		petal_node_detach(&survey->node);
	petal_client_close(survey->client);
	survey->client = NULL;
	survey->is_late = false;
}

static bool has_news(const struct cli_survey *survey, uint64_t wait_ns)
{
	struct pollfd news = { .fd = survey->node.fd, .events = POLLIN };
	int count;

	do
		count = poll(&news, 1, (int)(wait_ns / PETAL_MS(1)));
	while (count < 0 && errno == EINTR);
	return count > 0;
}

static int receive(struct cli_survey *survey, json_t **ret_answer)
{
	json_t *answer;
	int err;

	survey->is_late = !has_news(survey, survey->patience_ns);
	if (survey->is_late)
		return -ETIMEDOUT;
	err = node_receive(survey->node.fd, &answer, NULL, 0);
	if (err < 0)
		return err;
	err = node_judge(&survey->node, answer, "");
	json_object_del(answer, "ok");
	json_object_del(answer, "id");
	if (err == 0)
		*ret_answer = answer;
	else
		json_decref(answer);
	return err;
}

static int ask_front(struct cli_survey *survey, const json_t *question,
		     json_t **ret_answer)
{
	char *text = json_dumps(question, JSON_COMPACT);
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_ASK,
		.deadline_ns = petal_clock_now_ns() + survey->patience_ns,
		.request = text,
	};
	int err = text == NULL ? -ENOMEM
			       : petal_client_run(survey->client, &call);

	free(text);
	if (err < 0) {
		snprintf(survey->node.error, sizeof(survey->node.error), "%s",
			 petal_client_why(survey->client));
		return err;
	}
	*ret_answer = json_loads(call.answer, 0, NULL);
	json_object_del(*ret_answer, "ok");
	json_object_del(*ret_answer, "id");
	return *ret_answer == NULL ? -EBADMSG : 0;
}

/* petal_node_request() with the survey's patience. Releases @question. */
static int request(struct cli_survey *survey, json_t *question,
		   json_t **ret_answer)
{
	int err = -ETIMEDOUT;

	survey->node.error[0] = '\0';
	if (survey->client != NULL)
		err = ask_front(survey, question, ret_answer);
	else if (!survey->is_late)
		err = petal_node_tell(&survey->node, question);
	json_decref(question);
	if (survey->client != NULL)
		return err;
	return err == 0 || err == -EPIPE ? receive(survey, ret_answer) : err;
}

static int check_release(struct cli_survey *survey)
{
	json_t *answer = NULL;
	int err = request(survey, node_release_request(), &answer);

	if (err == 0)
		err = node_judge_release(&survey->node, answer);
	json_decref(answer);
	return err;
}

/* The first questions show whether a front answers, and whether the key may watch. */
static int attach_front(struct cli_survey *survey)
{
	json_t *answer = NULL;
	int err = petal_client_open(survey->dir, NULL, 0, &survey->client);

	if (err < 0)
		snprintf(survey->node.error, sizeof(survey->node.error), "%s",
			 petal_client_why(survey->client));
	else
		err = check_release(survey);
	if (err == 0)
		err = request(survey,
			      json_pack("{s:s, s:s}", "op", "status", "only",
					""),
			      &answer);
	json_decref(answer);
	if (err < 0)
		cli_survey_close(survey);
	return err;
}

int cli_survey_attach(struct cli_survey *survey)
{
	json_t *answer = NULL;
	int err;

	survey->node.error[0] = '\0';
	if (cli_plan_is_url(survey->dir))
		return survey->client != NULL ? 0 : attach_front(survey);
	/* News without a question is a late answer, or the end of petald. */
	if (survey->node.fd >= 0 && !has_news(survey, 0))
		return survey->is_late ? -ETIMEDOUT : 0;
	cli_survey_close(survey);
	err = node_dial(survey->dir, 0);
	if (err < 0)
		return err == -EAGAIN ? -ETIMEDOUT : err;
	survey->node.fd = err;
	err = request(survey,
		      json_pack("{s:s, s:i, s:b}", "op", "hello", "version",
				PETAL_CONTROL_VERSION, "watches", 1),
		      &answer);
	json_decref(answer);
	if (err == 0)
		err = check_release(survey);
	if (err < 0 && !survey->is_late)
		cli_survey_close(survey);
	return err;
}

/* --- other nodes --- */

static json_t *ask_node(struct cli_survey *survey, const json_t *node,
			uint64_t end_ns)
{
	json_t *other = NULL;
	int err = -ETIMEDOUT;

	if (petal_clock_now_ns() < end_ns)
		err = request(survey,
			      json_pack("{s:s, s:I}", "op", "status-of", "node",
					cli_json_number(node, "node")),
			      &other);
	if (err == 0)
		return other;
	return json_pack("{s:I, s:s, s:s, s:b}", "node",
			 cli_json_number(node, "node"), "name",
			 cli_ask_text(node, "name"), "unknown",
			 "it does not answer", "is_older", 0);
}

/* Each answer has some queues of the ring. */
json_t *cli_survey_ring(struct cli_survey *survey, const char *name,
			uint64_t end_ns)
{
	json_t *queues = json_array(), *led = NULL;
	bool has_more = true;

	while (has_more && petal_clock_now_ns() < end_ns &&
	       json_array_size(queues) < PETAL_LOG_QUEUES_MAX) {
		size_t had = json_array_size(queues);

		json_decref(led);
		led = NULL;
		if (request(survey,
			    json_pack("{s:s, s:s, s:i}", "op", "ring-of",
				      "name", name, "first", (int)had),
			    &led) < 0 ||
		    !cli_json_is(led, "role", "primary"))
			break;
		json_array_extend(queues, json_object_get(led, "queues"));
		has_more = cli_json_is_true(led, "more") &&
			   json_array_size(queues) > had;
	}
	json_object_del(led, "more");
	json_object_set_new(led, "queues", queues);
	if (!has_more)
		return led;
	json_decref(led);
	return NULL;
}

/* Only the primary knows the way to each backup. Its epoch may have other members than ours. */
static void add_primary(json_t *ring, json_t *led)
{
	json_t *member, *its;
	size_t i, k;

	json_array_foreach (json_object_get(ring, "members"), i, member) {
		json_array_foreach (json_object_get(led, "members"), k, its) {
			if (cli_json_number(its, "node") ==
			    cli_json_number(member, "node"))
				json_object_set(member, "way",
						json_object_get(its, "way"));
		}
	}
	json_object_set_new(ring, "primary_says", led);
}

static void ask_others(struct cli_survey *survey, json_t *answer)
{
	uint64_t end_ns = petal_clock_now_ns() + OTHERS_NS;
	json_t *others = json_array(), *node, *ring;
	size_t i, j;

	json_array_foreach (json_object_get(answer, "nodes"), i, node) {
		json_t *other;

		if (!cli_json_is_true(node, "up") ||
		    cli_json_number(node, "node") ==
			    cli_json_number(answer, "node"))
			continue;
		other = ask_node(survey, node, end_ns);
		if (json_array_append_new(others, other) < 0 ||
		    json_object_get(other, "unknown") != NULL)
			continue;
		json_array_foreach (json_object_get(answer, "rings"), j, ring) {
			if (cli_json_number(ring, "primary") ==
			    cli_json_number(node, "node"))
				add_primary(ring,
					    cli_survey_ring(
						    survey,
						    cli_ask_text(ring, "name"),
						    end_ns));
		}
	}
	json_object_set_new(answer, "others", others);
}

static int ask_page(void *survey, json_t *question, json_t **ret_answer)
{
	return request(survey, json_incref(question), ret_answer);
}

int cli_survey_ask(struct cli_survey *survey, enum cli_survey_reach reach,
		   json_t **ret_answer)
{
	json_t *question = json_pack("{s:s, s:b, s:s*}", "op", "status",
				     "ask_primaries", reach != CLI_SURVEY_NODE,
				     "of", survey->ring);
	int err = cli_survey_attach(survey);

	if (err == 0)
		err = petal_control_ask_pages(question, ask_page, survey,
					      ret_answer);
	json_decref(question);
	if (err == 0 && survey->client == NULL &&
	    (strcmp(survey->dir, CLI_DIR_DEFAULT) != 0 ||
	     cli_address_has_variable()))
		json_object_set_new(*ret_answer, "dir_option",
				    json_sprintf(" --dir %s",
						 PETAL_QUOTED(survey->dir)));
	if (err == 0 && reach == CLI_SURVEY_CLUSTER)
		ask_others(survey, *ret_answer);
	return err;
}

bool cli_survey_is_guarded(struct cli_survey *survey, const char *ring)
{
	json_t *answer = NULL;
	int err = request(survey,
			  json_pack("{s:s, s:s}", "op", "ring-count", "name",
				    ring),
			  &answer);

	json_decref(answer);
	if (err != -EINVAL && err != -EACCES)
		return true;
	fprintf(stderr,
		"petal: cannot count the data of ring '%s', expected nodes of 0.6.0 or "
		"later, or --yes: %s\n",
		ring, survey->node.error);
	return false;
}

/* --- times --- */

/* Both lists have all queues of the ring, in the same order. */
static void add_times(json_t *ring, const json_t *times)
{
	const json_t *from = json_object_get(times, "queues");
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		json_t *its = json_array_get(from, i);

		if (strcmp(cli_ask_text(queue, "name"),
			   cli_ask_text(its, "name")) == 0)
			json_object_update_missing(queue, its);
	}
}

void cli_survey_times(struct cli_survey *survey, json_t *answer)
{
	json_t *ring, *times = NULL;
	size_t i;

	json_array_foreach (json_object_get(answer, "rings"), i, ring) {
		if (!cli_json_is(ring, "role", "primary") ||
		    request(survey,
			    json_pack("{s:s, s:s}", "op", "times", "name",
				      cli_ask_text(ring, "name")),
			    &times) < 0)
			continue;
		add_times(ring, times);
		json_decref(times);
	}
}
