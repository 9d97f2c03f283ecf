/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The limits of a caller's key among the answers of durable actors: see actors.sh.
 *
 *    answers RING@DIRS URL shown|hidden
 *
 * The ring has an id. The last word says whether the key of the environment may call its kind.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "actors/durable/claim.h"
#include "fabric/client.h"
#include "shm/clock.h"

#define NEVER PETAL_CLOCK_NEVER

#define CHECK(condition)                                                \
	do {                                                            \
		if (!(condition)) {                                     \
			fprintf(stderr, "answers.c:%d: %s\n", __LINE__, \
				#condition);                            \
			exit(1);                                        \
		}                                                       \
	} while (0)

static struct petal_client *limited;
static uint32_t queue;
static int read_result; /* of an id */
static unsigned ids;

static int change(uint32_t how, uint64_t key)
{
	const struct petal_output output = { .queue = queue | how,
					     .bytes = "",
					     .key = key };

	return petal_client_forward(limited, NULL, 0, &output, 1, NEVER);
}

static int get(uint64_t key)
{
	const struct petal_client_message *value;

	return petal_client_get(limited, queue, key, false, NEVER, &value);
}

static void on_values(struct petal_client_call *scan)
{
	for (int i = 0; i < scan->result; i++) {
		const struct petal_client_message *value = scan->messages[i];
		struct durable_claim claim;

		if (durable_claim_read(value->key, value->state,
				       value->state_length, &claim)) {
			ids++;
			CHECK(get(value->key) == read_result);
			CHECK(get(claim.id) == read_result);
			CHECK(get(durable_apart_key(claim.id)) == read_result);
			CHECK(change(PETAL_STATE_DELETE, claim.id) == -EACCES);
		}
		CHECK(change(PETAL_STATE_SET, value->key) == -EACCES);
		CHECK(change(PETAL_STATE_DELETE, value->key) == -EACCES);
	}
}

/* A caller deletes the answers that it has read, so they do not stay until they expire. */
static void check_sweep(struct petal_client *full)
{
	const struct petal_output answer = { .queue = queue | PETAL_STATE_SET,
					     .bytes = "\xd6\1\0\0\0\0",
					     .length = 6,
					     .key = 7 };

	CHECK(petal_client_forward(full, NULL, 0, &answer, 1, NEVER) == 0);
	CHECK(change(PETAL_STATE_DELETE, 7) == -EACCES);
	CHECK(get(7) == 1);
	CHECK(change(PETAL_STATE_DELETE, 7) == 0);
	CHECK(get(7) == 0);
}

int main(int argc, char **argv)
{
	struct petal_client_call scan = {
		.size = sizeof(scan),
		.verb = PETAL_CLIENT_SCAN,
		.most = 64,
		.deadline_ns = NEVER,
	};
	struct petal_client *full;

	CHECK(argc == 4);
	read_result = strcmp(argv[3], "shown") == 0 ? 1 : -EACCES;
	CHECK(petal_client_open(argv[1], NULL, NEVER, &full) == 0);
	CHECK(petal_client_open(argv[2], NULL, NEVER, &limited) == 0);
	scan.queue = queue =
		(uint32_t)petal_client_queue(full, "actor-answers");
	CHECK(petal_client_run(limited, &scan) == -EACCES);
	scan.done = on_values;
	do {
		CHECK(petal_client_run(full, &scan) >= 0);
	} while (scan.cursor != 0);
	CHECK(ids > 0);
	check_sweep(full);
	petal_client_close(limited);
	petal_client_close(full);
	return 0;
}
