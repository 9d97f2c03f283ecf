/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_KEYS_H
#define PETAL_FABRIC_DAEMON_SERVE_KEYS_H

#include "fabric/daemon/state.h"

/* Reads the key files, or logs why that is not possible. */
int daemon_keys_load(struct daemon *d, struct petal_keyring *keyring);
/* Follows the public keys and the revoked keys, once a second. */
void daemon_keys_step(struct daemon *d);
/* Tells a program which keys this node uses. */
void daemon_keys_tell(struct daemon *d, struct daemon_client *client);
/* Revokes a public key at all nodes. */
void daemon_keys_revoke(struct daemon *d, struct daemon_client *client,
			const json_t *request);

#endif
