/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/backup/digests.h"

#include <inttypes.h>
#include <jansson.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/program/ask.h"
#include "shm/clock.h"

/* For all pages. After that, the mirror asks each of the node's rings. */
#define ANSWER_NS PETAL_S(1)

static int compare(const void *one, const void *other)
{
	uint64_t a = *(const uint64_t *)one, b = *(const uint64_t *)other;

	return (a > b) - (a < b);
}

static void end(struct backup_digests *digests)
{
	qsort(digests->list, digests->count, sizeof(uint64_t), compare);
	digests->state = BACKUP_DIGESTS_ANSWERED;
}

static void on_page(struct petal_client_call *call);

static void ask_page(struct backup_digests *digests, json_int_t first)
{
	snprintf(digests->request, sizeof(digests->request),
		 "{\"op\":\"digests-of\",\"node\":%" PRIu32
		 ",\"first\":%" JSON_INTEGER_FORMAT "}",
		 digests->node, first);
	digests->call = (struct petal_client_call){
		.size = sizeof(digests->call),
		.verb = PETAL_CLIENT_ASK,
		.deadline_ns = digests->asked_ns + ANSWER_NS,
		.done = on_page,
		.context = digests,
		.request = digests->request,
	};
	if (petal_client_start(digests->client, &digests->call) < 0)
		end(digests);
}

static void on_page(struct petal_client_call *call)
{
	struct backup_digests *digests = call->context;
	json_t *page = call->result < 0 ? NULL
					: json_loads(call->answer, 0, NULL);
	json_int_t next = json_integer_value(json_object_get(page, "next"));
	const char *hex = cli_ask_text(page, "digests");
	size_t length = 0;

	if (sodium_hex2bin((uint8_t *)(digests->list + digests->count),
			   sizeof(digests->list) -
				   digests->count * sizeof(uint64_t),
			   hex, strlen(hex), NULL, &length, NULL) < 0)
		length = 0;
	json_decref(page);
	digests->count += length / sizeof(uint64_t);
	if (next > 0 && length >= sizeof(uint64_t))
		ask_page(digests, next);
	else
		end(digests);
}

void backup_digests_ask(struct backup_digests *digests)
{
	digests->asked_ns = petal_clock_now_ns();
	digests->state = BACKUP_DIGESTS_ASKED;
	digests->count = 0;
	ask_page(digests, 0);
}

bool backup_digests_have(const struct backup_digests *digests, uint64_t digest)
{
	return bsearch(&digest, digests->list, digests->count, sizeof(digest),
		       compare) != NULL;
}
