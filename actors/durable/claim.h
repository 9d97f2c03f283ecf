/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_DURABLE_CLAIM_H
#define PETAL_ACTORS_DURABLE_CLAIM_H

#include <assert.h>
#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "actors/turn.h"
#include "shm/clock.h"
#include "shm/mix.h"

/**
 * DOC: claim - the call to which an idempotency id belongs
 *
 * The answer under an id's key names neither its actor nor its method. So the same record stores a
 * claim as a second value among the answers:
 *
 *    id's key --> key of the answer --> key of the claim
 *
 * Callers and workers refuse another call under the id. A front shows the answer only to clients
 * that may call the kind. The primary keeps the id beyond its time while the actor has a message
 * from before that time, which may be a repetition. It deletes the claim after the id.
 *
 * The id's own value is a struct durable_id, and lasts for DURABLE_ID_NS like the claim. The answer
 * lasts only for DURABLE_ANSWER_NS. If the ring's budget is nearly full, the primary cuts the
 * lifetime of the oldest ids to that of their answers.
 *
 * An id of 0.5.0 has no digest, and stands for any bytes. One of 0.4.0 has no claim either, so it
 * stands for any method, and expires on time.
 */

/* So long an answer waits for its asker at most. Each id is known for at least that time. */
#define DURABLE_ANSWER_NS PETAL_S(300)
#define DURABLE_ID_NS PETAL_S(24 * 3600)

#define DURABLE_ANSWER_MAGIC 0xd6
#define DURABLE_APART (-EREMOTE)
#define DURABLE_APART_BRIEFLY (-ETIME) /* its first reader deletes it */
#define DURABLE_LATER (-EINPROGRESS)   /* a workflow will store it */

/* An answer (format.h) that says where the real one is. */
struct [[gnu::packed]] durable_id {
	uint8_t magic, format;
	int32_t error;   /* one of these three */
	uint64_t digest; /* of the method and the message's bytes */
};

static_assert(sizeof(struct durable_id) == 14, "layout");

/* Returns the digest in an id's value; 0: it is another value. */
static inline uint64_t durable_id_read(const void *bytes, size_t length)
{
	struct durable_id id;

	if (length != sizeof(id))
		return 0;
	memcpy(&id, bytes, length);
	return id.magic == DURABLE_ANSWER_MAGIC &&
			       (id.error == DURABLE_APART ||
				id.error == DURABLE_APART_BRIEFLY ||
				id.error == DURABLE_LATER)
		       ? id.digest
		       : 0;
}

#define DURABLE_CLAIM_MAGIC UINT64_C(0x016d69616c63d9)

struct durable_claim {
	uint64_t magic;
	uint64_t id;                        /* the id's key */
	uint64_t actor;                     /* the key of its messages */
	uint64_t method;                    /* durable_key() of the name */
	char kind[PETAL_KIND_NAME_MAX + 1]; /* filled up with zeros */
};

static_assert(sizeof(struct durable_claim) == 64, "layout");

/* Where the answer for the id with this key is. */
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
