/* SPDX-License-Identifier: Apache-2.0 */
/* tally.py's worker in C, for release 5 and for today's library: tally ADDRESS NAME [broken]. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/actors.h"

static const char *name;
static bool is_broken;

static int handle(struct petal_turn *turn)
{
	const char *colon = memchr(turn->state, ':', turn->state_length);
	long total = colon != NULL ? strtol(colon + 1, NULL, 10) : 0;
	char state[32];

	if (strcmp(turn->method, "forward") == 0)
		return petal_turn_send(turn, "tally/sink", "add", turn->bytes,
				       turn->length);
	if (is_broken && strcmp(turn->method, "ring") == 0)
		return petal_turn_timer(turn, "ring", PETAL_MS(100),
					turn->bytes, turn->length);
	if (is_broken && strcmp(turn->method, "flaky") == 0) {
		fputs("flaky fails\n", stderr);
		return petal_turn_retry(turn, PETAL_MS(100));
	}
	if (is_broken && strcmp(turn->method, "novel") == 0)
		return -ENOSYS;
	total += strtol(turn->bytes, NULL, 10);
	petal_turn_save(turn, state,
			(size_t)snprintf(state, sizeof(state),
					 "{\"total\":%ld}", total));
	return petal_turn_answerf(turn, "[%ld,\"%s\"]", total, name);
}

int main(int argc, char **argv)
{
	const struct petal_kind kind = { .size = sizeof(kind),
					 .name = "tally",
					 .handle = handle,
					 .tries = 10000 };
	struct petal_durable *tallies;
	int err = petal_durable_open(argv[1], NULL, &tallies);

	name = argv[2];
	is_broken = argc > 3;
	if (err == 0)
		err = petal_durable_add(tallies, &kind);
	if (err == 0)
		err = petal_durable_serve(tallies);
	if (err < 0)
		fprintf(stderr, "%s\n", petal_durable_why(tallies));
	petal_durable_close(tallies);
	return err < 0;
}
