/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_RIGHTS_H
#define PETAL_FABRIC_FRONT_RIGHTS_H

#include <jansson.h>
#include <stdbool.h>

/**
 * DOC: rights - what the key of a client may do
 *
 * The rights are a JSON object with a list of patterns for each of "put", "take", "manage",
 * "backup" and "watch". No right includes another one. In a pattern, a star stands for any
 * characters of one name.
 *
 *    RING/QUEUE    these queues, for the native protocol
 *    RING          all queues of these rings
 *    sqs:NAME      these queues of SQS
 *    a star alone  all queues of both kinds
 *
 * The rights for a ring apply to each of its shards. No right covers the outbox of a shard.
 *
 * All functions accept NULL for @rights, which allows nothing.
 */

#define FRONT_KEY_PREFIX "key/" /* in the store */
#define FRONT_KEY_NAME_MAX 48u
#define FRONT_KEY_ID_CHARS 20u
#define FRONT_KEY_SECRET_CHARS 40u

/* The argument @wanted of a function is a set of these. One of them is enough. */
enum front_right {
	FRONT_PUT = 1,
	FRONT_TAKE = 2,   /* also acknowledge, extend and release */
	FRONT_MANAGE = 4, /* create, change, purge and delete */
	FRONT_ANY = 7,    /* enough to see a queue, and its counts */
	FRONT_BACKUP = 8, /* read the whole log of a ring: see backup.h */
	FRONT_WATCH =
		16, /* read the status of all nodes and rings; its pattern is a star */
};

#define FRONT_RIGHTS 5u

/* In the order of their bits. */
static const char *const front_right_names[FRONT_RIGHTS] = { "put", "take",
							     "manage", "backup",
							     "watch" };

/* Whether a pattern has one of the four forms. */
bool front_rights_is_pattern(const char *pattern);

/* @queue: NULL: the right is wanted for all queues that the ring may ever have. */
bool front_rights_allow(const json_t *rights, unsigned wanted, const char *ring,
			const char *queue);

/* Whether any right may apply to a queue of @ring, so that the client may open the ring. */
bool front_rights_allow_ring(const json_t *rights, const char *ring);

bool front_rights_allow_sqs(const json_t *rights, unsigned wanted,
			    const char *name);

/*
 * A consumer group gets the messages of its source, so a request that adds one needs "take" there.
 * Return: the name of a source for which that right is missing, or NULL.
 */
const char *front_rights_lacked_source(const json_t *rights,
				       const json_t *request);

/**
 * front_rights_allow_request() - whether a client may pass a request to petald
 *
 * A request that reads one ring needs any right for that ring. A request that changes one ring
 * needs "manage" for all its queues, and a purge needs it for its own queue. The list of rings
 * needs no right, but its answer must pass front_rights_filter(). The right "watch" allows
 * all requests of petal status. No key allows others, such as changes of nodes and keys.
 */
bool front_rights_allow_request(const json_t *rights, const json_t *request);

/* Removes the rings that the client may not open from the list "rings" of @answer. */
void front_rights_filter(const json_t *rights, json_t *answer);

#endif
