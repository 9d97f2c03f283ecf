/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_KEYS_H
#define PETAL_FABRIC_FRONT_KEYS_H

#include "fabric/front/rights.h"
#include "fabric/front/seed.h"
#include "fabric/front/store.h"
#include "fabric/front/trust.h"

/**
 * DOC: client_keys - the keys of clients, as the front knows them
 *
 * The value "key/NAME" of the store is one key:
 *
 *    {"id": ..., "secret": ..., "created": SECONDS, "put": [...], "take": [...], "manage": [...]}
 *
 * The id and the secret have the form of Amazon's keys. rights.h explains the three lists. A key
 * never changes, and a revocation deletes it.
 * In the registry, the secret is encrypted: see fabric/daemon/serve/vault.h.
 *
 * Other fronts, and programs beside a petald, have a pass instead: the object "front" in their
 * petald's answer to ring-open. Its id is '@' and a token in hexadecimal digits, which one front
 * accepts for half a minute. Its secret is derived from the token by the cluster's key, or by the
 * key pairs of both nodes (fabric/auth/keyring.h). A pass is a key with all rights. It is revoked
 * with the key pair of its node.
 *
 * Threads: one.
 */

struct front_keys;

/* All that main.c opens for the protocols. */
struct front_parts {
	const struct front_seed *seed;
	struct front_counts *counts;
	struct front_store *store;
	struct front_keys *keys;
	struct front_trust *trust;
	const struct front_view
		*view; /* NULL: no other fronts, and keys are never stale */
};

#define FRONT_KEYS_STALE \
	"this node cannot confirm client keys, because it does not reach the registry"

/* Whether a client key may have been revoked without this node's knowledge. */
static inline bool front_keys_are_stale(const struct front_parts *parts,
					uint64_t now_ns)
{
	return parts->view &&
	       now_ns >= petal_load(&parts->view->keys_until_ns, PETAL_RELAXED);
}

/* The struct of a revoked key stays valid while it is held, and has no rights. */
struct front_key {
	char name[FRONT_KEY_NAME_MAX + 1];
	char id[FRONT_KEY_ID_CHARS + 1];
	char secret[FRONT_KEY_SECRET_CHARS + 1];
	bool is_pass;   /* needs no certificate, and may make any request */
	bool is_locked; /* petald cannot decrypt the secret yet */
	bool is_revoked;
	unsigned holds;
	json_t *rights; /* for the functions of rights.h; NULL after the revocation */
};

#define FRONT_KEY_LOCKED \
	"this node cannot decrypt the client key until another node has its public key"

/* Return: 0, -ENOMEM, or an error of petal_keyring_load(). Close the keys after the store. */
int front_keys_open(const struct front_seed *seed, struct front_counts *counts,
		    struct front_store *store, struct front_keys **ret_keys);
/* Revokes the passes of nodes whose keys are not valid any more. Call it once a second. */
void front_keys_follow(struct front_keys *keys);
void front_keys_close(struct front_keys *keys);

/**
 * front_keys_find() - find a key by its id
 * @id: any @length bytes
 *
 * While front_store_revision() is 0, no key is known yet, and a client should try again.
 *
 * Return: NULL, or a key that is valid until the caller returns to the loop, or while it is held.
 */
struct front_key *front_keys_find(struct front_keys *keys, const char *id,
				  size_t length);

/* Returns @key. Both functions accept NULL. */
struct front_key *front_key_hold(struct front_key *key);
void front_key_drop(struct front_key *key);

/**
 * front_keys_watch() - have @revoked called for each key that is revoked from now on
 *
 * Return: 0, or -ENOSPC if there are four watchers.
 */
int front_keys_watch(struct front_keys *keys,
		     void (*revoked)(void *arg, const struct front_key *key),
		     void *arg);

#endif
