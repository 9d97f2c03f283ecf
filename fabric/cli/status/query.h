/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_STATUS_QUERY_H
#define PETAL_FABRIC_CLI_STATUS_QUERY_H

#include "fabric/cli/common/survey.h"
#include "fabric/cli/status/model.h"

/**
 * DOC: query - the one question of petal status, petal rings or petal ready
 */

struct cli_query {
	const char *dir;
	const char *pipeline; /* in its place; or NULL */
	const char *ring;     /* that the address names; or NULL */
	bool omits_others;    /* than that ring */
	bool omits_absences;  /* so that an announced one is a fault, too */
	bool json;
	bool cluster; /* the JSON has the answers of other nodes */
	bool metrics;
};

/**
 * cli_query_ask() - get the status, and say on standard error what has failed
 * @ret_status: to be released by cli_status_free(); NULL without an answer
 *
 * Return: the exit code so far. It is also 1 beside a status, if the ring of the address is
 * missing or does not open.
 */
int cli_query_ask(const struct cli_query *query, enum cli_survey_reach reach,
		  struct cli_status **ret_status);

#endif
