/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_VAULT_H
#define PETAL_FABRIC_DAEMON_SERVE_VAULT_H

#include "fabric/daemon/state.h"

/**
 * DOC: vault - envelope encryption of the secrets of clients
 *
 * To check a signature of SQS, a front needs the secret itself, so a hash would not do. petald
 * encrypts a secret before it enters the registry, and decrypts it only for its own front.
 *
 *    front/key/NAME    {"id": ..., "sealed": ID and base64(nonce, XChaCha20-Poly1305(secret)), ...}
 *    sealed/VERSION    that text, for a key of 0.3.0 without room for it; "sealed" has this name
 *    vault/ID          "PVL1", a public key, and a slot for each node's key:
 *                      8 bytes of that key, and crypto_box(seed)
 *
 * A vault's random seed gives its key pair, and the key of its secrets. The ID is a hash of the
 * public keys of the nodes. So after a node's key was revoked, new secrets go into a new vault. Any
 * node that can open a vault adds a slot for each further key of its roster.
 *
 * Nodes without key pairs derive one from the cluster's key. Operators may replace that key at all
 * nodes at once, so these nodes also keep each seed in the file DIR/vault-ID.
 *
 * Release 0.3.0 stored the field "secret" in plaintext. The registry's leader encrypts such
 * secrets, and then writes filler until Raft has dropped the log's old segments
 * and snapshots. The key "vault-scrub" exists meanwhile, so that the next leader finishes the job.
 */

#define DAEMON_VAULT_NEEDED 1

/**
 * daemon_vault_seal() - replace the field "secret" of a client key
 *
 * Return: 0; DAEMON_VAULT_NEEDED; -ENOKEY if this node cannot open the vault yet; or -EINVAL.
 */
int daemon_vault_seal(struct daemon *d, json_t *key);

/* Adds the swap that creates the vault for new secrets. Returns NULL if that is impossible now. */
struct daemon_swap *daemon_vault_create(struct daemon *d,
					void (*done)(struct replica *,
						     const struct daemon_swap *,
						     int));

/* Replaces the field "sealed" by "secret"; or by "locked" if this node cannot decrypt it. */
void daemon_vault_unseal(struct daemon *d, json_t *key);

/* The version of the vault that has changed last. A change may unlock keys. */
uint64_t daemon_vault_version(struct daemon *d);

/* Adds slots, and encrypts older secrets. */
void daemon_vault_step(struct daemon *d);
void daemon_vault_close(struct daemon *d);

#endif
