/* SPDX-License-Identifier: Apache-2.0 */
/* The name of a message: see fabric/log/stamps.h. */
#include <errno.h>
#include <jansson.h>
#include <string.h>

#include "fabric/log/stamps.h"
#include "fabric/ring/private.h"
#include "shm/error.h"

static int ask(struct petal_ring *ring, uint64_t lsn, uint64_t *ret_stamp)
{
	json_t *request = json_pack(
		"{s:s, s:s, s:I, s:I, s:I}", "op", "stamp", "name", ring->name,
		"ring", (json_int_t)ring->log.geometry.ring, "epoch",
		(json_int_t)ring->log.geometry.epoch, "lsn", (json_int_t)lsn);
	json_t *answer;
	int err = petal_node_request(ring->node, request, NULL, 0, &answer);

	json_decref(request);
	if (err < 0)
		return -PETAL_EUNKNOWN;
	*ret_stamp =
		(uint64_t)json_integer_value(json_object_get(answer, "stamp"));
	json_decref(answer);
	return 0;
}

int petal_ring_message_name(struct petal_ring *ring,
			    const struct petal_message *message,
			    char ret_name[PETAL_RING_NAME_BYTES])
{
	char text[PETAL_STAMPS_NAME_BYTES];
	uint64_t stamp;
	int err;

	if (message->lsn == 0 || message->index >= PETAL_STAMPS_INDEXES)
		return -EINVAL;
	if (ring->far != NULL)
		return ring_far(ring)->name(ring, message, ret_name);
	err = petal_stamps_find(petal_stamps_table(&ring->log),
				PETAL_STAMPS_MAX, message->lsn, &stamp)
		      ? 0
		      : ask(ring, message->lsn, &stamp);
	if (err < 0)
		return err;
	if (stamp > PETAL_STAMPS_MOST)
		return -PETAL_ECORRUPT;
	strcpy(ret_name,
	       petal_stamps_name(message->lsn, message->index, stamp, text));
	return 0;
}
