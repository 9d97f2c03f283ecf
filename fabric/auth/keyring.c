/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/auth/keyring.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <sodium.h>

#include "fabric/config/text.h"
#include "shm/error.h"

#define KEY_BYTES PETAL_SEAL_KEY_BYTES
/* A token begins with "PTK", one of these two letters, and the number of the caller. */
#define KIND_AT 3
#define KIND_CLUSTER '1'
#define KIND_PAIR '2'
#define FROM_AT 4

/* Revoked keys. */

static void name_revoked(const char *dir, char ret_path[PATH_MAX + 16])
{
	snprintf(ret_path, PATH_MAX + 16, "%s/" PETAL_KEYRING_REVOKED, dir);
}

/* Removes the revoked keys from a roster. A crash may have left lines that are cut off. */
static int strike_revoked(const char *dir, struct petal_roster *roster)
{
	char path[PATH_MAX + 16], line[128];
	uint8_t key[KEY_BYTES];
	FILE *file;
	int err;

	name_revoked(dir, path);
	file = fopen(path, "re");
	if (file == NULL)
		return errno == ENOENT || errno == ENOTDIR ? 0 : -errno;
	while (fgets(line, sizeof(line), file) != NULL) {
		const struct petal_roster_entry *entry = NULL;

		line[strcspn(line, "\n")] = '\0';
		if (petal_roster_key_parse(line, key))
			entry = petal_roster_owner(roster, key);
		if (entry != NULL)
			roster->entries[entry - roster->entries] =
				roster->entries[--roster->count];
	}
	err = ferror(file) ? -EIO : 0;
	fclose(file);
	return err;
}

bool petal_keyring_is_revoked(const char *dir, const uint8_t key[KEY_BYTES])
{
	struct petal_roster one = { .count = 1 };

	memcpy(one.entries[0].key, key, KEY_BYTES);
	strike_revoked(dir, &one);
	return one.count == 0;
}

int petal_keyring_revoke(const char *dir, const uint8_t key[KEY_BYTES])
{
	char hex[PETAL_ROSTER_HEX_BYTES];
	int folder = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int fd, err = 0;

	if (folder < 0)
		return -errno;
	fd = openat(folder, PETAL_KEYRING_REVOKED,
		    O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);
	sodium_bin2hex(hex, sizeof(hex), key, KEY_BYTES);
	/* The first newline ends a line that a crash has cut off. */
	if (fd < 0 || dprintf(fd, "\n%s\n", hex) < 0 || fsync(fd) < 0 ||
	    fsync(folder) < 0)
		err = -errno;
	if (fd >= 0)
		close(fd);
	close(folder);
	return err;
}

/* Public keys. */

static const struct petal_roster_entry *
find_node(const struct petal_roster *roster, uint32_t node)
{
	char name[16];

	snprintf(name, sizeof(name), "%" PRIu32, node);
	return petal_roster_named(roster, name);
}

static int read_roster(const char *path, struct petal_roster *ret_roster,
		       char *error)
{
	char why[PETAL_SETTINGS_ERROR_BYTES];
	int err = petal_roster_read(path, ret_roster, why);

	for (unsigned i = 0; err == 0 && i < ret_roster->count; i++) {
		const char *name = ret_roster->entries[i].name;
		uint64_t node;

		if (name[0] != '0' &&
		    petal_settings_parse(name, PETAL_MEMBER_NODE_MAX, &node) ==
			    0)
			continue;
		snprintf(
			why, sizeof(why),
			"a line begins with '%s', expected the number of a node",
			name);
		err = -PETAL_ECORRUPT;
	}
	if (err < 0)
		snprintf(error, PETAL_CONFIG_ERROR_BYTES,
			 "cannot use the public keys '%.200s': %.200s", path,
			 why);
	return err;
}

/* A file without its last line may be half copied, so such a file takes no key away. */
static int keep_missing(const struct petal_keyring *keyring,
			struct petal_roster *roster, char *error)
{
	int err = 0;

	for (unsigned i = 0; i < keyring->roster.count; i++) {
		const struct petal_roster_entry *old =
			&keyring->roster.entries[i];

		if (petal_roster_named(roster, old->name) != NULL ||
		    petal_roster_owner(roster, old->key) != NULL ||
		    petal_keyring_is_revoked(keyring->dir, old->key) ||
		    roster->count == PETAL_ROSTER_MAX)
			continue;
		roster->entries[roster->count++] = *old;
		snprintf(error, PETAL_CONFIG_ERROR_BYTES,
			 "'%.200s' lacks node %s and may be half copied, "
			 "expected '" PETAL_ROSTER_END "' as its last line",
			 keyring->public_keys, old->name);
		/* The next call reads the file again, and reports the same. */
		roster->file = keyring->roster.file;
		err = -PETAL_ECORRUPT;
	}
	return err;
}

int petal_keyring_follow(struct petal_keyring *keyring,
			 char ret_error[PETAL_CONFIG_ERROR_BYTES])
{
	struct stat file = { 0 }, revoked = { 0 };
	struct petal_roster roster;
	char path[PATH_MAX + 16];
	int err, struck;

	if (!keyring->has_pair)
		return 0;
	name_revoked(keyring->dir, path);
	stat(path, &revoked);
	if (stat(keyring->public_keys, &file) == 0 &&
	    petal_roster_is_same_file(&file, &keyring->roster.file) &&
	    petal_roster_is_same_file(&revoked, &keyring->revoked))
		return 0;
	err = read_roster(keyring->public_keys, &roster, ret_error);
	/* A bad roster must not hold up a revocation. */
	if (err < 0)
		roster = keyring->roster;
	else if (!roster.is_whole)
		err = keep_missing(keyring, &roster, ret_error);
	struck = strike_revoked(keyring->dir, &roster);
	if (struck < 0) {
		snprintf(ret_error, PETAL_CONFIG_ERROR_BYTES,
			 "cannot read the revoked keys '%.200s': %s", path,
			 petal_strerror(struck));
		return struck;
	}
	keyring->roster = roster;
	keyring->revoked = revoked;
	return err;
}

/* petald reports the errors, each second: see fabric/daemon/serve/keys.c. */
static void follow_quietly(struct petal_keyring *keyring)
{
	char error[PETAL_CONFIG_ERROR_BYTES];

	petal_keyring_follow(keyring, error);
}

struct petal_keyring_pin petal_keyring_pin(const struct petal_keyring *keyring,
					   uint32_t node)
{
	const struct petal_roster_entry *entry =
		find_node(&keyring->roster, node);
	struct petal_keyring_pin pin = { .node = entry == NULL ? 0 : node };

	if (entry != NULL)
		memcpy(pin.key, entry->key, sizeof(pin.key));
	return pin;
}

bool petal_keyring_has_lost(const struct petal_keyring *keyring,
			    const struct petal_keyring_pin *pin)
{
	const struct petal_roster_entry *entry =
		find_node(&keyring->roster, pin->node);

	return pin->node != 0 &&
	       (entry == NULL || memcmp(entry->key, pin->key, KEY_BYTES) != 0);
}

/* The start. */

const char *petal_keyring_strerror(int err)
{
	if (err == -EPERM)
		return "other users than its owner may read it (chmod 600), or "
		       "the file or a link to it belongs to another user "
		       "(chown -h)";
	if (err == -PETAL_ECORRUPT)
		return "it is not 64 hexadecimal digits, as "
		       "openssl rand -hex 32 writes them";
	if (err == -EILSEQ)
		return PETAL_TEXT_UTF16;
	return petal_strerror(err);
}

int petal_keyring_entry(const char *node_key, uint32_t node, const char *name,
			struct petal_roster_entry *ret_entry)
{
	uint8_t key[KEY_BYTES];
	int err = petal_seal_key_follow(node_key, key);

	if (err < 0)
		return err;
	snprintf(ret_entry->name, sizeof(ret_entry->name), "%" PRIu32, node);
	snprintf(ret_entry->note, sizeof(ret_entry->note), "%s", name);
	crypto_scalarmult_base(ret_entry->key, key);
	sodium_memzero(key, sizeof(key));
	return 0;
}

void petal_keyring_init(struct petal_keyring *keyring, uint32_t self,
			const uint8_t key[KEY_BYTES])
{
	memset(keyring, 0, sizeof(*keyring));
	keyring->self = self;
	keyring->has_cluster_key = true;
	memcpy(keyring->cluster_key, key, KEY_BYTES);
}

void petal_keyring_fini(struct petal_keyring *keyring)
{
	sodium_memzero(keyring, sizeof(*keyring));
}

static int read_key(const char *path, uint8_t ret_key[KEY_BYTES], char *error)
{
	int err = petal_seal_key_follow(path, ret_key);

	if (err < 0)
		snprintf(error, PETAL_CONFIG_ERROR_BYTES,
			 "cannot use the key '%.250s': %s", path,
			 petal_keyring_strerror(err));
	return err;
}

/* The other nodes would refuse this node, and could not say why. */
static int check_own_line(const struct petal_keyring *keyring,
			  const char *node_key, char *error)
{
	const struct petal_roster_entry *own =
		find_node(&keyring->roster, keyring->self);

	if (petal_keyring_is_revoked(keyring->dir, keyring->public_key)) {
		snprintf(error, PETAL_CONFIG_ERROR_BYTES,
			 "the key '%.200s' was revoked, expected a new one: "
			 "delete the file, and run petal key --node",
			 node_key);
		return -EKEYREVOKED;
	}
	if (own != NULL &&
	    memcmp(own->key, keyring->public_key, KEY_BYTES) == 0)
		return 0;
	snprintf(error, PETAL_CONFIG_ERROR_BYTES,
		 "'%.150s' lacks the public key of '%.150s' for node %" PRIu32
		 ", expected the line that petal key --node prints",
		 keyring->public_keys, node_key, keyring->self);
	return -EKEYREJECTED;
}

static int read_pair(struct petal_keyring *keyring,
		     const struct petal_keyring_files *files, const char *dir,
		     char *error)
{
	int err = read_key(files->node_key, keyring->secret_key, error);

	if (err < 0)
		return err;
	crypto_scalarmult_base(keyring->public_key, keyring->secret_key);
	strcpy(keyring->public_keys, files->public_keys);
	snprintf(keyring->dir, sizeof(keyring->dir), "%s", dir);
	err = petal_keyring_follow(keyring, error);
	return err < 0 ? err : check_own_line(keyring, files->node_key, error);
}

int petal_keyring_load(struct petal_keyring *keyring,
		       const struct petal_keyring_files *files, uint32_t self,
		       const char *dir,
		       char ret_error[PETAL_CONFIG_ERROR_BYTES])
{
	const char *shared = files->key[0] != '\0' ? files->key
						   : files->old_key;
	int err = 0;

	memset(keyring, 0, sizeof(*keyring));
	keyring->self = self;
	keyring->encrypt = files->encrypt;
	keyring->has_pair = files->node_key[0] != '\0';
	keyring->has_cluster_key = shared[0] != '\0' || !keyring->has_pair;
	keyring->calls_by_pair = keyring->has_pair && files->key[0] == '\0';
	if (keyring->has_cluster_key)
		err = read_key(shared, keyring->cluster_key, ret_error);
	if (err == 0 && keyring->has_pair)
		err = read_pair(keyring, files, dir, ret_error);
	if (err < 0)
		petal_keyring_fini(keyring);
	return err;
}

void petal_keyring_narrow(struct petal_keyring *keyring, const char *purpose)
{
	petal_seal_key_derive(keyring->cluster_key, purpose,
			      keyring->cluster_key);
	petal_seal_key_derive(keyring->context, purpose, keyring->context);
}

/* Tokens. */

static bool make_pair_key(const struct petal_keyring *keyring, uint32_t peer,
			  uint8_t ret_key[KEY_BYTES])
{
	const struct petal_roster_entry *entry =
		find_node(&keyring->roster, peer);
	uint8_t input[3][KEY_BYTES];
	bool is_smaller;

	/* libsodium refuses the points of small order, whose result everybody knows. */
	if (entry == NULL ||
	    crypto_scalarmult(input[0], keyring->secret_key, entry->key) != 0)
		return false;
	is_smaller = memcmp(keyring->public_key, entry->key, KEY_BYTES) < 0;
	memcpy(input[is_smaller ? 1 : 2], keyring->public_key, KEY_BYTES);
	memcpy(input[is_smaller ? 2 : 1], entry->key, KEY_BYTES);
	crypto_generichash(ret_key, KEY_BYTES, (const uint8_t *)input,
			   sizeof(input), keyring->context, KEY_BYTES);
	sodium_memzero(input, sizeof(input));
	return true;
}

/* Returns false and a random key if the keyring has no key of this kind for the peer. */
static bool choose_key(const struct petal_keyring *keyring, uint8_t kind,
		       uint32_t peer, uint8_t ret_key[KEY_BYTES])
{
	if (kind == KIND_PAIR && make_pair_key(keyring, peer, ret_key))
		return true;
	if (kind == KIND_CLUSTER && keyring->has_cluster_key) {
		memcpy(ret_key, keyring->cluster_key, KEY_BYTES);
		return true;
	}
	randombytes_buf(ret_key, KEY_BYTES);
	return false;
}

static uint8_t kind_of_calls(const struct petal_keyring *keyring)
{
	return keyring->calls_by_pair ? KIND_PAIR : KIND_CLUSTER;
}

static uint32_t caller_of(const uint8_t *token)
{
	uint32_t from;

	memcpy(&from, token + FROM_AT, sizeof(from));
	return le32toh(from);
}

int petal_keyring_key(struct petal_keyring *keyring, uint32_t peer,
		      uint8_t ret_key[KEY_BYTES])
{
	follow_quietly(keyring);
	return choose_key(keyring, kind_of_calls(keyring), peer, ret_key)
		       ? 0
		       : -ENOKEY;
}

void petal_keyring_token_make(struct petal_keyring *keyring,
			      const uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES],
			      uint32_t to, uint64_t time_ns,
			      uint8_t ret_token[PETAL_SEAL_TOKEN_BYTES])
{
	uint8_t key[KEY_BYTES];

	petal_keyring_key(keyring, to, key);
	petal_seal_token_make(key, cluster, keyring->self, to, time_ns,
			      ret_token);
	ret_token[KIND_AT] = kind_of_calls(keyring);
	sodium_memzero(key, sizeof(key));
}

int petal_keyring_token_check(struct petal_keyring *keyring,
			      const uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES],
			      const uint8_t token[PETAL_SEAL_TOKEN_BYTES],
			      const struct petal_seal_now *now,
			      struct petal_seal_replay *replay,
			      uint32_t *ret_from)
{
	uint8_t key[KEY_BYTES], plain[PETAL_SEAL_TOKEN_BYTES];
	int err = -PETAL_EAUTH;

	follow_quietly(keyring);
	memcpy(plain, token, sizeof(plain));
	plain[KIND_AT] = KIND_CLUSTER;
	if (choose_key(keyring, token[KIND_AT], caller_of(token), key))
		err = petal_seal_token_check(key, cluster, keyring->self, plain,
					     now, replay, ret_from);
	sodium_memzero(key, sizeof(key));
	return err;
}

void petal_keyring_answer_make(const struct petal_keyring *keyring,
			       const uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES],
			       uint32_t to,
			       const uint8_t token[PETAL_SEAL_TOKEN_BYTES],
			       uint8_t ret_answer[PETAL_SEAL_ANSWER_BYTES])
{
	uint8_t key[KEY_BYTES];

	choose_key(keyring, token[KIND_AT],
		   to == keyring->self ? caller_of(token) : to, key);
	petal_seal_answer_make(key, cluster, to, token, ret_answer);
	sodium_memzero(key, sizeof(key));
}

int petal_keyring_answer_check(const struct petal_keyring *keyring,
			       const uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES],
			       uint32_t to,
			       const uint8_t token[PETAL_SEAL_TOKEN_BYTES],
			       const uint8_t answer[PETAL_SEAL_ANSWER_BYTES])
{
	uint8_t expected[PETAL_SEAL_ANSWER_BYTES];

	petal_keyring_answer_make(keyring, cluster, to, token, expected);
	return sodium_memcmp(expected, answer, sizeof(expected)) == 0
		       ? 0
		       : -PETAL_EAUTH;
}
