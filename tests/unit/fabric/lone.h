/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_UNIT_FABRIC_LONE_H
#define PETAL_TESTS_UNIT_FABRIC_LONE_H

#include "fabric/daemon/state.h"
#include "fabric/replica/core/message.h"

/**
 * DOC: lone - the world of one node, for unit tests of fabric/replica/
 *
 * The journal, the keeper, the files, the logs and the signals are real. The registry is a list of
 * rings, and decides nothing. The wire only counts. A test may replace any entry of node->world.
 * Scenes of several nodes belong to tests/sim/.
 */

#define LONE_RINGS 4u
#define LONE_TYPES 64u

struct lone {
	struct daemon daemon; /* for the parts of petald that are real here */

	struct petal_ring_config
		rings[LONE_RINGS]; /* the registry's; id 0: none */
	const char *
		value; /* the text of each ring, in place of its JSON; or NULL */
	uint64_t revision;
	uint64_t next_revision; /* it moves on, right after it was looked at */
	uint32_t leader;
	bool began, joins; /* the registry, without a log */

	int wire_says;             /* of memory that it is to know */
	unsigned sent[LONE_TYPES]; /* messages of each type */
	uint32_t sent_to;          /* the last message */
	uint8_t message[PETAL_WIRE_MESSAGE_MAX];
};

/* Begins another life of the node, with the same registry. @dir may be NULL if it needs no file. */
struct replica *lone_begin(struct lone *lone, uint32_t self, const char *dir);

/* The check of the registry that is under way (fabric/replica/epoch/check.h), or NULL. */
struct daemon_swap *lone_barrier(struct replica *d);

/* The registry's leader answers that check. */
void lone_answer(struct replica *d);

#endif
