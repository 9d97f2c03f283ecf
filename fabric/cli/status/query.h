/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_STATUS_QUERY_H
#define PETAL_FABRIC_CLI_STATUS_QUERY_H

#include <jansson.h>

#include "fabric/cli/common/survey.h"

struct cli_query {
	const char *dir;
	const char *pipeline; /* in its place; or NULL */
	const char *ring;     /* that the address names; or NULL */
	bool omits_others;    /* than that ring */
	bool json;
	bool cluster; /* the JSON has the answers of other nodes */
	bool metrics;
};

/* Returns the exit code so far. Without an answer, the reason was said. */
int cli_query_ask(const struct cli_query *look, enum cli_survey_reach reach,
		  json_t **ret_answer);

#endif
