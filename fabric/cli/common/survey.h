/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_COMMON_SURVEY_H
#define PETAL_FABRIC_CLI_COMMON_SURVEY_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include <jansson.h>

#include "fabric/node.h"
#include "fabric/program/ask.h"

/**
 * DOC: survey - the state of the whole cluster, through the node of this host
 *
 *    "status" ------------> this node
 *    "status-of" node N --> this node --> node N                 for each node that is up
 *    "ring-of" ring R ----> this node --> the primary of R       for each ring led elsewhere
 *
 * The result is the answer to "status" of petald(8), with these further keys:
 *
 *    others                 an object for each other node that is up: its answer. If there is
 *                           none: node, name, unknown (the reason), and is_older, which is false
 *    rings[].primary_says   the ring as its primary has it, with all queues, and the primary's
 *                           uptime_ns. Missing if this node is the primary, or nobody answers
 *    rings[].members[].way  as the primary has it
 *    dir_option             " --dir DIR" for printed commands; missing for the default
 *
 * From a host without a node, a front passes these questions to its node, for a key with the right
 * "watch".
 *
 * Each wait has a limit, and a node that has not answered is not asked again in the same survey.
 * A survey also gets in while programs have all places of petald.
 *
 * Threads: one for each struct cli_survey.
 */

struct petal_client;

struct cli_survey {
	const char *dir;
	const char *
		ring; /* the only one of interest, with its shards; NULL: all */
	uint64_t patience_ns;   /* for each answer of this host's node */
	struct petal_node node; /* fd -1: not connected */
	struct petal_client
		*client; /* in its place, if @dir is petal://HOST,... */
	bool is_late;    /* petald still owes an answer */
};

void cli_survey_init(struct cli_survey *survey, const char *dir,
		     uint64_t patience_ns);

/**
 * cli_survey_attach() - connect, unless the survey is connected
 *
 * Return: as petal_node_attach(). After -ETIMEDOUT, this function and the next one fail at once
 * until petald has answered or ended.
 */
int cli_survey_attach(struct cli_survey *survey);

enum cli_survey_reach {
	CLI_SURVEY_NODE,    /* only what this node knows */
	CLI_SURVEY_MEMBERS, /* also how the primaries see the members */
	CLI_SURVEY_CLUSTER, /* also others and primary_says */
};

/**
 * cli_survey_ask() - get the state, and connect first if that is needed
 * @ret_answer: to be released by json_decref()
 *
 * Return: 0, or an error of cli_survey_attach() or petal_node_request().
 */
int cli_survey_ask(struct cli_survey *survey, enum cli_survey_reach reach,
		   json_t **ret_answer);

/**
 * cli_survey_is_guarded() - whether petald would refuse to destroy a ring's data unasked
 *
 * A node or a primary of 0.5.0 would not. The call then says so on standard error.
 */
bool cli_survey_is_guarded(struct cli_survey *survey, const char *ring);

/**
 * cli_survey_ring() - one ring as its primary has it, by a survey that is connected
 * @end_ns: the time after which no further question is sent
 *
 * Return: an object with all queues, to be released by json_decref(); or NULL.
 */
json_t *cli_survey_ring(struct cli_survey *survey, const char *name,
			uint64_t end_ns);

/** cli_survey_times() - add the times of messages to the queues that this node leads */
void cli_survey_times(struct cli_survey *survey, json_t *answer);

/** cli_survey_close() - end the connection; the next question makes a new one */
void cli_survey_close(struct cli_survey *survey);

#endif
