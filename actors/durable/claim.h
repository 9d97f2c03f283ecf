/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_DURABLE_CLAIM_H
#define PETAL_ACTORS_DURABLE_CLAIM_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "actors/turn.h"
#include "shm/mix.h"

/**
 * DOC: claim - the call to which an idempotency id belongs
 *
 * The answer under an id's key names neither its actor nor its method. So the same record stores a
 * claim as a second value among the answers:
 *
 *    id's key --> key of a long answer --> key of the claim
 *
 * Callers and workers refuse another method under the id. A front shows the answer only to clients
 * that may call the kind. The primary keeps the id beyond its time while the actor has a message
 * from before that time, which may be a repetition. It deletes the claim after the id.
 *
 * An id that release 0.4.0 has stored has no claim. It stands for any method, and expires on time.
 */

#define DURABLE_CLAIM_MAGIC UINT64_C(0x016d69616c63d9)

struct durable_claim {
	uint64_t magic;
	uint64_t id;                        /* the id's key */
	uint64_t actor;                     /* the key of its messages */
	uint64_t method;                    /* durable_key() of the name */
	char kind[PETAL_KIND_NAME_MAX + 1]; /* filled up with zeros */
};

static_assert(sizeof(struct durable_claim) == 64, "layout");

/* Where the long answer for the id with this key is. */
static inline uint64_t durable_apart_key(uint64_t id_key)
{
	return petal_mix(id_key + PETAL_MIX_STEP) | 1;
}

static inline uint64_t durable_claim_key_of_apart(uint64_t apart_key)
{
	return petal_mix(apart_key + 2 * PETAL_MIX_STEP) | 1;
}

static inline uint64_t durable_claim_key(uint64_t id_key)
{
	return durable_claim_key_of_apart(durable_apart_key(id_key));
}

/* Returns whether the value of @key is a claim. */
static inline bool durable_claim_read(uint64_t key, const void *bytes,
				      size_t length,
				      struct durable_claim *ret_claim)
{
	if (length != sizeof(*ret_claim))
		return false;
	memcpy(ret_claim, bytes, length);
	return ret_claim->magic == DURABLE_CLAIM_MAGIC &&
	       ret_claim->kind[PETAL_KIND_NAME_MAX] == 0 &&
	       key == durable_claim_key(ret_claim->id);
}

#endif
