/* SPDX-License-Identifier: Apache-2.0 */
/* Changes the history of a queue, and adds groups that begin in it. */
#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/client/core/private.h"
#include "fabric/config/retention.h"
#include "fabric/log/pack.h"
#include "fabric/log/stamps.h"
#include "shm/clock.h"
#include "shm/error.h"

#define PAUSE_NS PETAL_MS(10)

/* Repeats a request until the ring has its state. Takes the reference to it. */
static int insist(struct petal_client *client, json_t *request,
		  uint64_t deadline_ns)
{
	char *text = json_dumps(request, JSON_COMPACT);
	int err;

	json_decref(request);
	if (text == NULL)
		return client_fail(client, -EINVAL,
				   "expected the names of queues");
	for (;;) {
		struct petal_client_call call = { .size = sizeof(call),
						  .verb = PETAL_CLIENT_ASK,
						  .deadline_ns = deadline_ns,
						  .request = text };

		err = petal_client_run(client, &call);
		if ((err != -EAGAIN && err != -PETAL_EUNKNOWN &&
		     err != -EHOSTDOWN) ||
		    petal_clock_now_ns() + 2 * PAUSE_NS >= deadline_ns)
			break;
		if (petal_client_step(client, petal_clock_now_ns() +
						      PAUSE_NS) == -EINTR) {
			err = -EINTR;
			break;
		}
	}
	free(text);
	return err;
}

int client_keep(struct petal_client *client, const char *queue,
		const char *keep, size_t length, bool is_default,
		uint64_t deadline_ns)
{
	const size_t mark = strlen(CLIENT_DISCARD);
	const bool discards =
		!is_default && length > mark &&
		memcmp(keep + length - mark, CLIENT_DISCARD, mark) == 0;
	struct petal_retention retention;

	if (!petal_retention_parse(keep, discards ? length - mark : length,
				   &retention))
		return client_fail(
			client, -EINVAL,
			"keep is '%.*s', expected " PETAL_RETENTION_EXPECTED,
			(int)(length < 64 ? length : 64), keep);
	return insist(client,
		      json_pack("{s:s, s:s, s:s%, s:I, s:I, s:b, s:b}", "op",
				"queue-keep", "name", petal_client_ring(client),
				"queue", queue, strcspn(queue, ":"), "keep_ms",
				(json_int_t)retention.ms, "keep_bytes",
				(json_int_t)retention.bytes, "unless_kept",
				is_default, "discard", discards),
		      deadline_ns);
}

int petal_client_keep(struct petal_client *client, const char *queue,
		      const char *keep, uint64_t deadline_ns)
{
	return client_keep(client, queue, keep, strlen(keep), false,
			   deadline_ns);
}

int petal_client_add_group(struct petal_client *client, const char *queue,
			   const char *group, const struct petal_position *from,
			   uint64_t deadline_ns)
{
	const struct petal_client_call call = { .lsn = from->lsn,
						.index = from->index,
						.for_ns = from->time_ns };

	if (!client_has_position(&call))
		return client_fail(client, -EINVAL, CLIENT_NO_POSITION);
	return insist(
		client,
		json_pack("{s:s, s:s, s:s, s:s, s:I, s:I}", "op",
			  "queue-follow", "name", petal_client_ring(client),
			  "queue", queue, "group", group, "after",
			  (json_int_t)(from->lsn == 0 ? 0
						      : petal_pack_message(
								from->lsn,
								from->index) -
								1),
			  from->lsn == 0 ? "from_ns" : "stamp",
			  (json_int_t)from->time_ns),
		deadline_ns);
}

int petal_position_of(const char *name, struct petal_position *ret_position)
{
	static const char digits[] = "0123456789";
	size_t first = strspn(name, digits);
	size_t second = name[first] == '.' ? strspn(name + first + 1, digits)
					   : 0;
	struct petal_client_call call = { 0 };
	uint64_t rest;

	if (first == 0 || second == 0 || name[first + 1 + second] != '\0')
		return -EINVAL;
	errno = 0;
	call.lsn = strtoull(name, NULL, 10);
	rest = strtoull(name + first + 1, NULL, 10);
	call.index = (uint32_t)(rest % PETAL_STAMPS_INDEXES);
	if (errno != 0 || call.lsn == 0 || !client_has_position(&call))
		return -EINVAL;
	*ret_position =
		(struct petal_position){ .lsn = call.lsn,
					 .index = call.index,
					 .time_ns =
						 rest / PETAL_STAMPS_INDEXES };
	return 0;
}
