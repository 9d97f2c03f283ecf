/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_CONTENTS_H
#define PETAL_FABRIC_REPLICA_CORE_CONTENTS_H

#include <stdint.h>

/* The data in some queues of a ring, for a sentence about what a request would destroy. */
struct petal_contents {
	uint64_t messages; /* not done yet, in memory or on disk */
	uint64_t delayed;  /* the part of messages that is not due */
	uint64_t states;
	uint64_t history; /* messages */
};

#define PETAL_CONTENTS_TEXT_BYTES 200u

static inline bool petal_contents_is_empty(const struct petal_contents *c)
{
	return c->messages == 0 && c->states == 0 && c->history == 0;
}

/** petal_contents_text() - name all that is there, such as "3 messages wait in ring 'jobs'" */
const char *petal_contents_text(const struct petal_contents *contents,
				const char *noun, const char *name,
				char ret_text[PETAL_CONTENTS_TEXT_BYTES]);

#endif
