/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_AUTH_KEYRING_H
#define PETAL_FABRIC_AUTH_KEYRING_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "fabric/auth/roster.h"
#include "fabric/config/config.h"
#include "fabric/auth/seal.h"

/**
 * DOC: keyring - the keys with which a node makes and checks tokens
 *
 * A node has the cluster's key, a key pair of its own, or both. Each two nodes with key pairs have
 * a pair key, which no third node can compute. The pair key takes the place of the cluster's key in
 * the MACs of fabric/auth/seal.h. Such a token begins with "PTK2", and still has 48 bytes.
 *
 *    pair key = BLAKE2b-256(context, X25519(own secret key, public key of the peer) |
 *                                    the smaller public key | the larger public key)
 *
 * The context begins as 32 zeros, and petal_keyring_narrow() derives it for a purpose.
 *
 *    keys of petald.conf      the node calls with     the node accepts
 *    key                      the cluster's key       the cluster's key
 *    key, node_key            the cluster's key       both
 *    old_key, node_key        its key pair            both
 *    node_key                 its key pair            key pairs
 *
 * Nodes of two neighbouring rows understand each other. So a cluster gets from the first row to the
 * last row by three rounds of restarts.
 *
 * The public keys are in a roster (roster.h), whose names are the numbers of the nodes. Only the
 * operator of a host changes this file, so no other node can add a key. Other nodes can only revoke
 * keys: DIR/revoked lists them, each as a line of 64 hexadecimal digits. The functions look for
 * changes of both files before each use of a pair key.
 *
 * Always true: a token of a key pair is accepted only from the node whose line has the public key.
 * Checked by tests/unit/fabric/keyring_test.c.
 *
 * Limits: the secret key of a node also gives all pair keys of this node. So a thief of that key
 * can pose as any node toward the robbed node, but toward no other node.
 *
 * Threads: one thread at a time for each struct. A copy of the struct is a keyring of its own.
 */

#define PETAL_KEYRING_REVOKED "revoked" /* in the directory of a node */

#define PETAL_DEVICE_SHARES 16u /* the default of device_shares */

/* The key "encrypt" of [petal]. Nodes with neighbouring values understand each other. */
enum petal_encrypt {
	PETAL_ENCRYPT_NO,       /* calls in plaintext, and accepts both kinds */
	PETAL_ENCRYPT_OUTGOING, /* calls with TLS, and accepts both kinds */
	PETAL_ENCRYPT_YES,      /* calls with TLS, and refuses plaintext */
};

static inline const char *keyring_encrypt_name(enum petal_encrypt encrypt)
{
	return encrypt == PETAL_ENCRYPT_NO    ? "no"
	       : encrypt == PETAL_ENCRYPT_YES ? "yes"
					      : "outgoing";
}

/* The keys of the section [petal] that name key files; "": the section lacks the key. */
struct petal_keyring_files {
	char key[PATH_MAX];
	char old_key[PATH_MAX];
	char node_key[PATH_MAX];
	char public_keys[PATH_MAX];
	char tls_certificate[PATH_MAX]; /* these two are for the front */
	char tls_key[PATH_MAX];
	/* The front's settings for SQS, which reach it together with the files. */
	char sqs_key[PATH_MAX];
	char sqs_level[8];
	bool sqs_strict;
	char sqs_url[256]; /* SCHEME://HOST[:PORT] */
	enum petal_encrypt encrypt;
	/* Records lie there in plaintext, so it depends on the key above. */
	char device[PATH_MAX];
	uint32_t device_shares;
};

struct petal_keyring {
	uint32_t self;
	bool has_cluster_key;
	bool has_pair;
	bool calls_by_pair;
	enum petal_encrypt encrypt;
	uint8_t cluster_key[PETAL_SEAL_KEY_BYTES];
	uint8_t context[PETAL_SEAL_KEY_BYTES];
	uint8_t secret_key[PETAL_SEAL_KEY_BYTES];
	uint8_t public_key[PETAL_SEAL_KEY_BYTES];
	char public_keys[PATH_MAX];
	char dir[PATH_MAX];
	struct stat revoked;        /* as it was when it was read */
	struct petal_roster roster; /* without the revoked keys */
};

/* The public key by which a connection was admitted. */
struct petal_keyring_pin {
	uint32_t node; /* 0: the connection has used no key pair */
	uint8_t key[PETAL_SEAL_KEY_BYTES];
};

/** petal_config_load_keys() - like petal_config_load(), and also return the key files */
int petal_config_load_keys(const char *path, struct petal_config *ret_config,
			   struct petal_keyring_files *ret_files,
			   char ret_error[PETAL_CONFIG_ERROR_BYTES]);

/** petal_keyring_init() - make a keyring that has only the cluster's key */
void petal_keyring_init(struct petal_keyring *keyring, uint32_t self,
			const uint8_t key[PETAL_SEAL_KEY_BYTES]);

/**
 * petal_keyring_load() - read all key files of a node
 * @dir: the directory of the node, which need not exist
 * @ret_error: after a failure, one sentence
 *
 * Return: 0; -EKEYREJECTED: the roster lacks the node's public key; -EKEYREVOKED; or an error of
 * petal_seal_key_follow() or petal_roster_read(). After an error, @keyring is erased.
 */
int petal_keyring_load(struct petal_keyring *keyring,
		       const struct petal_keyring_files *files, uint32_t self,
		       const char *dir,
		       char ret_error[PETAL_CONFIG_ERROR_BYTES]);

/** petal_keyring_narrow() - derive all keys for one purpose, as petal_seal_key_derive() does */
void petal_keyring_narrow(struct petal_keyring *keyring, const char *purpose);

/** petal_keyring_fini() - erase the keys */
void petal_keyring_fini(struct petal_keyring *keyring);

/**
 * petal_keyring_follow() - read the public keys and the revoked keys again, if they have changed
 * @ret_error: after a failure, one sentence
 *
 * A roster that does not end with PETAL_ROSTER_END adds and replaces keys, but removes none.
 *
 * Return: 0, or the error of a file, whose old content counts then. -PETAL_ECORRUPT also: a key
 * stays although the roster lacks it.
 */
int petal_keyring_follow(struct petal_keyring *keyring,
			 char ret_error[PETAL_CONFIG_ERROR_BYTES]);

/**
 * petal_keyring_key() - get the key for a call to a node
 *
 * Return: 0, or -ENOKEY if the roster has no valid key of @peer.
 */
int petal_keyring_key(struct petal_keyring *keyring, uint32_t peer,
		      uint8_t ret_key[PETAL_SEAL_KEY_BYTES]);

/*
 * The next four functions do the same as their namesakes in fabric/auth/seal.h. Without a key for
 * the peer, they use a random key, so the connection is refused like any other without the right
 * key.
 */
void petal_keyring_token_make(struct petal_keyring *keyring,
			      const uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES],
			      uint32_t to, uint64_t time_ns,
			      uint8_t ret_token[PETAL_SEAL_TOKEN_BYTES]);
int petal_keyring_token_check(struct petal_keyring *keyring,
			      const uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES],
			      const uint8_t token[PETAL_SEAL_TOKEN_BYTES],
			      const struct petal_seal_now *now,
			      struct petal_seal_replay *replay,
			      uint32_t *ret_from);
/* @to: the called node, which is this node or the receiver of our token */
void petal_keyring_answer_make(const struct petal_keyring *keyring,
			       const uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES],
			       uint32_t to,
			       const uint8_t token[PETAL_SEAL_TOKEN_BYTES],
			       uint8_t ret_answer[PETAL_SEAL_ANSWER_BYTES]);
int petal_keyring_answer_check(const struct petal_keyring *keyring,
			       const uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES],
			       uint32_t to,
			       const uint8_t token[PETAL_SEAL_TOKEN_BYTES],
			       const uint8_t answer[PETAL_SEAL_ANSWER_BYTES]);

/*
 * Derives the pre-shared key for the TLS session that follows a token. Its halves are the answers
 * that two other clusters would give, so they need the same key as an answer, and are never sent.
 */
static inline void keyring_psk(const struct petal_keyring *keyring,
			       const uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES],
			       uint32_t to,
			       const uint8_t token[PETAL_SEAL_TOKEN_BYTES],
			       uint8_t ret_key[2 * PETAL_SEAL_ANSWER_BYTES])
{
	uint8_t other[PETAL_SEAL_CLUSTER_BYTES];

	for (size_t half = 0; half < 2; half++) {
		memcpy(other, cluster, sizeof(other));
		other[half] ^= 0xff;
		petal_keyring_answer_make(
			keyring, other, to, token,
			ret_key + half * PETAL_SEAL_ANSWER_BYTES);
	}
}

/** petal_keyring_pin() - note the present public key of a node */
struct petal_keyring_pin petal_keyring_pin(const struct petal_keyring *keyring,
					   uint32_t node);

/** petal_keyring_has_lost() - whether a noted key was revoked, removed or replaced since */
bool petal_keyring_has_lost(const struct petal_keyring *keyring,
			    const struct petal_keyring_pin *pin);

/**
 * petal_keyring_entry() - make the roster's line for a file with a secret key
 *
 * Return: 0, or an error of petal_seal_key_follow().
 */
int petal_keyring_entry(const char *node_key, uint32_t node, const char *name,
			struct petal_roster_entry *ret_entry);

/** petal_keyring_is_revoked() - whether the directory of a node lists a key as revoked */
bool petal_keyring_is_revoked(const char *dir,
			      const uint8_t key[PETAL_SEAL_KEY_BYTES]);

/**
 * petal_keyring_revoke() - add a key to the revoked keys in a node's directory, safely on disk
 *
 * Return: 0, or an error of the kernel.
 */
int petal_keyring_revoke(const char *dir,
			 const uint8_t key[PETAL_SEAL_KEY_BYTES]);

/** petal_keyring_strerror() - a text for an error of petal_seal_key_follow() */
const char *petal_keyring_strerror(int err);

/*
 * The public options of the wire and of the registry have room only for the cluster's key. These
 * two functions copy a keyring, which must not be narrowed, in place of that key.
 */
struct petal_wire;
struct petal_registry;
struct petal_registry_options;

/** petal_wire_set_keyring() - call it directly after petal_wire_open() */
void petal_wire_set_keyring(struct petal_wire *wire,
			    const struct petal_keyring *keyring);

/**
 * petal_registry_open_keyring() - like petal_registry_open(); @keyring may be NULL
 *
 * With a keyring, a member that has a log gets entries and votes only from the nodes that
 * petal_registry_admit() has named. So petald can first ask each node whether that log is an older
 * copy (fabric/replica/cluster/rejoin.h).
 */
int petal_registry_open_keyring(const struct petal_registry_options *options,
				const struct petal_keyring *keyring,
				struct petal_registry **ret_registry);

void petal_registry_admit(struct petal_registry *registry, uint32_t node);

#endif
