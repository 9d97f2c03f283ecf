/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_TROUPE_CAUSAL_LAYOUT_H
#define PETAL_ACTORS_TROUPE_CAUSAL_LAYOUT_H

#include <string.h>

#include "actors/causal.h"

/* A message of a group (actors/causal.h). Faults and diagrams look for the user's message in it. */

#define CAUSAL_TYPE (PETAL_CAUSAL_LOST + 1)

/* The matrix and the user's bytes follow. */
struct causal_head {
	uint32_t crc; /* of the rest of the head, and the matrix */
	uint32_t type;
	uint64_t time; /* logical: later than that of each cause */
	uint32_t members, from, to, reserved;
};

static inline uint32_t causal_head_bytes(uint32_t members)
{
	return (uint32_t)sizeof(struct causal_head) +
	       8 * members * (members + 1);
}

/* Return: the bytes before those of the user, whose type replaces @type; 0 for other messages. */
static inline uint32_t causal_unwrap(uint32_t *type, const void *bytes,
				     uint32_t length)
{
	struct causal_head head;

	if (*type != CAUSAL_TYPE || length < sizeof(head))
		return 0;
	memcpy(&head, bytes, sizeof(head));
	if (head.members > PETAL_CAUSAL_MEMBERS_MAX ||
	    length < causal_head_bytes(head.members) ||
	    head.type >= PETAL_CAUSAL_LOST)
		return 0;
	*type = head.type;
	return causal_head_bytes(head.members);
}

#endif
