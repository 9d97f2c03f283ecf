/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Looks after the key pairs of the nodes (fabric/auth/keyring.h).
 *
 * The registry's key "revoked" has the latest revoked public keys, 32 bytes each. Each node copies
 * them into a file of its directory, and never removes one. The wire, the registry and the front
 * read this file. So a revoked key is also refused before the registry has started.
 */
#include "fabric/daemon/serve/keys.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fabric/daemon/storage/files.h"
#include "fabric/daemon/host/logging.h"
#include "fabric/net/tls.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/cluster/peers.h"
#include "fabric/replica/core/cas.h"
#include "shm/clock.h"
#include "shm/error.h"

#define REGISTRY_KEY "revoked"
#define REVOKED_MAX (PETAL_REGISTRY_VALUE_MAX / PETAL_SEAL_KEY_BYTES)
#define LOOK_NS PETAL_S(1)
#define WRITE_LOOK_NS PETAL_MS(10)

/* The value in the registry, with the oldest key first. */
struct revoked {
	uint64_t version; /* 0: no key was ever revoked */
	unsigned count;
	uint8_t keys[REVOKED_MAX][PETAL_SEAL_KEY_BYTES];
};

static bool has_relative_path(const struct petal_keyring_files *files)
{
	const char *paths[] = { files->key, files->old_key, files->node_key,
				files->public_keys };

	for (unsigned i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
		if (paths[i][0] != '\0' && paths[i][0] != '/')
			return true;
	}
	return false;
}

/* The members of "group" use the rings, and must not be able to pose as a node. */
static int check_group(const struct daemon *d, char *error)
{
	const struct petal_keyring_files *files = &d->keys.files;
	const char *paths[] = { files->key, files->old_key, files->node_key };
	struct stat file;

	for (unsigned i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
		if (stat(paths[i], &file) < 0 || file.st_gid != d->group ||
		    (file.st_mode & S_IRGRP) == 0)
			continue;
		snprintf(error, PETAL_CONFIG_ERROR_BYTES,
			 "cannot use the key '%.250s': the programs of group "
			 "'%.64s' may read it, expected another group, or mode "
			 "0600",
			 paths[i], d->node.group_name);
		return -EPERM;
	}
	return 0;
}

int daemon_keys_load(struct daemon *d, struct petal_keyring *keyring)
{
	char error[PETAL_CONFIG_ERROR_BYTES];
	int err = check_group(d, error);

	if (err == 0 && d->keys.files.encrypt != PETAL_ENCRYPT_NO &&
	    tls_load() == NULL) {
		strcpy(error, "cannot load GnuTLS (" TLS_LIBRARY
			      "), which 'encrypt' needs");
		err = -EOPNOTSUPP;
	}
	if (err == 0)
		err = petal_keyring_load(keyring, &d->keys.files,
					 d->node.config.self,
					 d->node.config.dir, error);
	if (err < 0) {
		d->node.misconfigured = true;
		daemon_say(DAEMON_ERROR, "%s%s", error,
			   err == -ENOENT && has_relative_path(&d->keys.files)
				   ? "; a relative path begins in the working "
				     "directory, which --directory changes"
				   : "");
	}
	return err;
}

static void read_revoked(struct daemon *d, struct revoked *ret_revoked)
{
	uint32_t length = 0;

	ret_revoked->version = 0;
	if (petal_registry_get(d->node.registry, REGISTRY_KEY,
			       ret_revoked->keys, sizeof(ret_revoked->keys),
			       &length, &ret_revoked->version) < 0)
		length = 0;
	ret_revoked->count = length / PETAL_SEAL_KEY_BYTES;
}

static int write_revoked(struct replica *node, const char *name,
			 const void *bytes, size_t length)
{
	const uint8_t *keys = bytes;
	int err = 0;

	(void)name;
	for (size_t at = 0; err == 0 && at < length;
	     at += PETAL_SEAL_KEY_BYTES) {
		if (!petal_keyring_is_revoked(node->config.dir, keys + at))
			err = petal_keyring_revoke(node->config.dir, keys + at);
	}
	return err;
}

/* Returns -EINPROGRESS while a thread writes the file. */
static int store_revoked(struct daemon *d, char *error)
{
	struct revoked revoked;
	int err;

	read_revoked(d, &revoked);
	if (revoked.version == d->keys.revoked_version)
		return 0;
	err = daemon_files_change(&d->node, write_revoked,
				  PETAL_KEYRING_REVOKED, revoked.keys,
				  revoked.count * sizeof(revoked.keys[0]));
	if (err == 0)
		d->keys.revoked_version = revoked.version;
	else
		snprintf(error, PETAL_CONFIG_ERROR_BYTES,
			 "cannot store a revoked key in '%.200s': %s",
			 d->node.config.dir, petal_strerror(err));
	return err;
}

static void look_at_node(struct daemon *d, const struct petal_member_node *node)
{
	const struct petal_keyring *keyring = &d->tokens.keyring;
	struct petal_keyring_pin *pin = &d->keys.pins[node->node];
	bool *is_missed = &d->keys.is_missed[node->node];

	if (node->node != d->node.config.self &&
	    petal_keyring_has_lost(keyring, pin)) {
		petal_wire_drop(d->node.wire, node->node);
		replica_peers_event(&d->node, PETAL_MEMBER_DISCONNECTED,
				    node->node, -ECANCELED);
	}
	*pin = petal_keyring_pin(keyring, node->node);
	if (pin->node == 0 && !*is_missed)
		daemon_say(DAEMON_WARNING,
			   "node %" PRIu32
			   " '%s' has no public key in '%s', or "
			   "a revoked one, so its key pair is refused",
			   node->node, node->name, keyring->public_keys);
	*is_missed = pin->node == 0;
}

static void answer_revokers(struct daemon *d, int err, const char *error)
{
	while (d->keys.revoker_count > 0) {
		const struct daemon_revoker *one =
			&d->keys.revokers[--d->keys.revoker_count];
		struct daemon_client *client = one->client;

		if (!client->used || client->gone ||
		    client->generation != one->generation)
			continue;
		client->request_id = one->request_id;
		if (err == 0)
			replica_clients_agree(&d->node, client);
		else
			replica_clients_refuse(&d->node, client, err, error);
	}
}

static void look(struct daemon *d)
{
	char error[PETAL_CONFIG_ERROR_BYTES];
	int stored = store_revoked(d, error);
	bool is_bad = petal_keyring_follow(&d->tokens.keyring, error) < 0 ||
		      (stored == -EINPROGRESS ? d->keys.is_bad : stored < 0);

	if (is_bad && !d->keys.is_bad)
		daemon_say(DAEMON_WARNING,
			   "%s; this node goes on with the keys that it has",
			   error);
	d->keys.is_bad = is_bad;
	for (unsigned i = 0; i < d->node.config.node_count; i++)
		look_at_node(d, &d->node.config.nodes[i].member);
	if (stored == -EINPROGRESS)
		d->keys.look_ns = d->node.now_ns + WRITE_LOOK_NS;
	else
		answer_revokers(d, stored, error);
}

void daemon_keys_step(struct daemon *d)
{
	if (!d->tokens.keyring.has_pair || d->node.now_ns < d->keys.look_ns)
		return;
	d->keys.look_ns = d->node.now_ns + LOOK_NS;
	look(d);
}

/* Requests. */

void daemon_keys_tell(struct daemon *d, struct daemon_client *client)
{
	const struct petal_keyring_files *files = &d->keys.files;
	char *whole = realpath(files->public_keys, NULL);

	replica_clients_answer(
		&d->node, client,
		json_pack("{s:b, s:b, s:b, s:b, s:s}", "ok", 1, "key",
			  files->key[0] != '\0', "old_key",
			  files->old_key[0] != '\0', "node_key",
			  files->node_key[0] != '\0', "public_keys",
			  whole == NULL ? files->public_keys : whole),
		NULL, 0);
	free(whole);
}

/* The caller may rely on the revocation at this node as soon as it has the answer. */
static void agree(struct daemon *d, struct daemon_client *client)
{
	struct daemon_keys *keys = &d->keys;

	if (keys->revoker_count ==
	    sizeof(keys->revokers) / sizeof(keys->revokers[0])) {
		replica_clients_refuse(
			&d->node, client, -EAGAIN,
			"this node has yet to write earlier revocations to its disk");
		return;
	}
	keys->revokers[keys->revoker_count++] =
		(struct daemon_revoker){ client, client->generation,
					 client->request_id };
	look(d);
}

static void decided(struct replica *node, const struct daemon_swap *swap,
		    int status)
{
	struct daemon_client *client = replica_swaps_client(swap);

	if (client == NULL)
		return;
	if (status == 0)
		agree(daemon_of(node), client);
	else
		replica_clients_refuse(node, client, -EAGAIN,
				       "the registry has not confirmed the "
				       "revocation");
}

static void propose(struct daemon *d, struct daemon_client *client,
		    const uint8_t key[PETAL_SEAL_KEY_BYTES])
{
	struct daemon_swap *swap;
	struct revoked revoked;

	read_revoked(d, &revoked);
	for (unsigned i = 0; i < revoked.count; i++) {
		if (memcmp(revoked.keys[i], key, PETAL_SEAL_KEY_BYTES) == 0) {
			agree(d, client);
			return;
		}
	}
	if (revoked.count == REVOKED_MAX)
		memmove(revoked.keys[0], revoked.keys[1],
			--revoked.count * sizeof(revoked.keys[0]));
	memcpy(revoked.keys[revoked.count++], key, PETAL_SEAL_KEY_BYTES);
	swap = replica_swaps_add(&d->node, DAEMON_SWAP_VALUE, decided,
				 REGISTRY_KEY, revoked.version,
				 (const char *)revoked.keys,
				 revoked.count * PETAL_SEAL_KEY_BYTES);
	if (swap == NULL) {
		replica_clients_refuse(&d->node, client, -EAGAIN,
				       "too many changes are under way");
		return;
	}
	replica_swaps_await(swap, client);
}

void daemon_keys_revoke(struct daemon *d, struct daemon_client *client,
			const json_t *request)
{
	const char *text = json_string_value(json_object_get(request, "key"));
	const struct petal_keyring *keyring = &d->tokens.keyring;
	uint8_t key[PETAL_SEAL_KEY_BYTES];

	if (text == NULL || !petal_roster_key_parse(text, key))
		replica_clients_refuse(
			&d->node, client, -EINVAL,
			"expected a key of 64 hexadecimal digits");
	else if (!keyring->has_pair)
		replica_clients_refuse(&d->node, client, -ENOKEY,
				       "this node uses no key pairs");
	else if (memcmp(key, keyring->public_key, sizeof(key)) == 0)
		replica_clients_refuse(
			&d->node, client, -EBUSY,
			"this is the key of the node itself: run "
			"this at another node");
	else
		propose(d, client, key);
}
