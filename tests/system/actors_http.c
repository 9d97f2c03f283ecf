/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The worker of actors_http.py. It serves the kinds "counter" and "other" in a ring of 4 MiB, and
 * prints a line for each turn of "slow".
 *
 *   actors_http ADDRESS
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/actors.h"

static bool is(const struct petal_turn *turn, const char *method)
{
	return strcmp(turn->method, method) == 0;
}

static int add(struct petal_turn *turn)
{
	char sum[32] = "";

	memcpy(sum, turn->state,
	       turn->state_length < 31 ? turn->state_length : 31);
	snprintf(sum, sizeof(sum), "%ld",
		 strtol(sum, NULL, 10) + strtol(turn->bytes, NULL, 10));
	petal_turn_save(turn, sum, strlen(sum));
	return petal_turn_answerf(turn, "%s", sum);
}

static int handle(struct petal_turn *turn)
{
	char text[PETAL_TRACE_TEXT_BYTES] = "";

	if (is(turn, "add"))
		return add(turn);
	if (is(turn, "echo"))
		return petal_turn_answer(turn, turn->bytes, turn->length);
	if (is(turn, "name"))
		return petal_turn_answerf(turn, "%s", turn->name);
	if (is(turn, "save"))
		return petal_turn_save(turn, turn->bytes, turn->length);
	if (is(turn, "trace")) {
		if (turn->trace != NULL)
			petal_trace_text(turn->trace, text);
		return petal_turn_answerf(turn, "%s", text);
	}
	if (is(turn, "reject") || is(turn, "crash")) {
		petal_turn_fail(turn, "\"%s\" has none", turn->name);
		petal_turn_describe(turn, "errors.Empty", turn->bytes);
		return is(turn, "crash") ? -EIO : -EREMOTEIO;
	}
	if (is(turn, "slow")) {
		printf("%s\n", turn->name);
		fflush(stdout);
		return petal_turn_retry(turn, PETAL_S(3600));
	}
	return -ENOSYS;
}

int main(int argc, char **argv)
{
	const struct petal_durable_options options = { .size = sizeof(options),
						       .data_bytes = 4 << 20 };
	struct petal_kind kind = { .size = sizeof(kind),
				   .name = "counter",
				   .handle = handle };
	struct petal_durable *durable;
	int err =
		petal_durable_open(argc > 1 ? argv[1] : "", &options, &durable);

	if (err == 0)
		err = petal_durable_add(durable, &kind);
	kind.name = "other";
	if (err != 0 || (err = petal_durable_add(durable, &kind)) != 0 ||
	    (err = petal_durable_serve(durable)) != 0)
		fprintf(stderr, "actors_http: %s\n",
			petal_durable_why(durable));
	petal_durable_close(durable);
	return err != 0;
}
