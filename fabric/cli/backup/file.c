/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/backup/file.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/auth/keyring.h"
#include "fabric/config/ring_config.h"

#define SIGNED_BYTES offsetof(struct backup_head, signature)
#define FLAGS                                                       \
	(BACKUP_BEGINS | BACKUP_POINT | BACKUP_GONE | BACKUP_PACK | \
	 BACKUP_LOST | BACKUP_END)
#define SQS_CHARS                                              \
	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" \
	"0123456789-_."

int backup_fail(char why[BACKUP_WHY_BYTES], const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(why, BACKUP_WHY_BYTES, format, arguments);
	va_end(arguments);
	return -1;
}

static int load_pairs(struct backup_keys *keys, const char *path, char *why)
{
	struct petal_seal_keys seeds;
	int err = petal_seal_keys_load(path, &seeds);

	if (err < 0)
		return backup_fail(why, "cannot read the key '%s': %s", path,
				   petal_keyring_strerror(err));
	for (keys->count = 0; keys->count < seeds.count; keys->count++) {
		uint8_t *seed = seeds.keys[keys->count];

		petal_seal_key_derive(seed, "sign", seed);
		crypto_sign_seed_keypair(keys->pairs[keys->count].public_key,
					 keys->pairs[keys->count].secret_key,
					 seed);
	}
	sodium_memzero(&seeds, sizeof(seeds));
	memcpy(keys->reader, keys->pairs[0].public_key, sizeof(keys->reader));
	return 0;
}

static int load_roster(const char *path, struct petal_roster *roster, char *why)
{
	char reason[PETAL_SETTINGS_ERROR_BYTES];

	if (petal_roster_read(path, roster, reason) < 0)
		return backup_fail(why, "cannot read the public keys '%s': %s",
				   path, reason);
	return 0;
}

int backup_keys_load(struct backup_keys *keys, const char *key,
		     const char *signers, const char *reader,
		     char why[BACKUP_WHY_BYTES])
{
	uint8_t curve[crypto_box_PUBLICKEYBYTES];

	memset(keys, 0, sizeof(*keys));
	if (key != NULL && load_pairs(keys, key, why) < 0)
		return -1;
	if (reader != NULL) {
		if (load_roster(reader, &keys->signers, why) < 0)
			return -1;
		memcpy(keys->reader, keys->signers.entries[0].key,
		       sizeof(keys->reader));
		if (keys->signers.count != 1 ||
		    crypto_sign_ed25519_pk_to_curve25519(curve, keys->reader) !=
			    0)
			return backup_fail(
				why,
				"expected '%s' to have one line of petal key --signer",
				reader);
		keys->signers.count = 0;
	}
	return signers == NULL ? 0 : load_roster(signers, &keys->signers, why);
}

bool backup_is_name(const char *name)
{
	const char *queue;
	size_t length;

	if (strncmp(name, "sqs:", strlen("sqs:")) != 0)
		return strchr(name, '.') == NULL &&
		       petal_ring_config_name_check(name) == 0;
	queue = name + strlen("sqs:");
	length = strcspn(queue, ".");
	return length > 0 && strlen(queue) <= 80 &&
	       strspn(queue, SQS_CHARS) == strlen(queue) &&
	       (queue[length] == '\0' || strcmp(queue + length, ".fifo") == 0);
}

void backup_hash_settings(const struct backup_keys *keys, const char *settings,
			  uint8_t ret_hash[BACKUP_HASH_BYTES])
{
	uint8_t key[PETAL_SEAL_KEY_BYTES];

	petal_seal_key_derive(keys->pairs[0].secret_key, "backup settings",
			      key);
	crypto_generichash(ret_hash, BACKUP_HASH_BYTES,
			   (const uint8_t *)settings, strlen(settings), key,
			   sizeof(key));
	sodium_memzero(key, sizeof(key));
}

static void hash(const void *bytes, uint64_t length, uint8_t *ret_hash)
{
	crypto_generichash(ret_hash, BACKUP_HASH_BYTES, bytes, length, NULL, 0);
}

void backup_head_hash(const struct backup_head *head,
		      uint8_t ret_hash[BACKUP_HASH_BYTES])
{
	hash(head, SIGNED_BYTES, ret_hash);
}

uint8_t *backup_file_seal(const struct backup_keys *keys,
			  struct backup_head *head, const char *settings,
			  const void *records, size_t length,
			  const struct petal_pack_list *packs)
{
	size_t row_bytes =
		packs == NULL ? 0 : packs->count * sizeof(packs->rows[0]);
	size_t plain_bytes = strlen(settings) + length;
	uint8_t *plain = malloc(plain_bytes + 1);
	uint8_t *body = malloc(plain_bytes + crypto_box_SEALBYTES + row_bytes);
	uint8_t curve[crypto_box_PUBLICKEYBYTES];
	bool is_sealed = plain != NULL && body != NULL;

	if (is_sealed) {
		char *end = stpcpy((char *)plain, settings);

		if (length > 0)
			memcpy(end, records, length);
		is_sealed = crypto_sign_ed25519_pk_to_curve25519(
				    curve, keys->reader) == 0 &&
			    crypto_box_seal(body, plain, plain_bytes, curve) ==
				    0;
	}
	free(plain);
	if (!is_sealed) {
		free(body);
		return NULL;
	}
	memcpy(head->magic, BACKUP_MAGIC, sizeof(head->magic));
	head->version = BACKUP_VERSION;
	head->body_bytes = plain_bytes + crypto_box_SEALBYTES + row_bytes;
	head->row_count = packs == NULL ? 0 : packs->count;
	if (row_bytes > 0)
		memcpy(body + head->body_bytes - row_bytes, packs->rows,
		       row_bytes);
	head->settings_bytes = (uint32_t)strlen(settings);
	hash(body, head->body_bytes, head->body);
	backup_hash_settings(keys, settings, head->settings);
	memcpy(head->signer, keys->pairs[0].public_key, sizeof(head->signer));
	memcpy(head->reader, keys->reader, sizeof(head->reader));
	crypto_sign_detached(head->signature, NULL, (const uint8_t *)head,
			     SIGNED_BYTES, keys->pairs[0].secret_key);
	return body;
}

static int find_pair(const struct backup_keys *keys, const uint8_t *public_key)
{
	for (unsigned i = 0; i < keys->count; i++) {
		if (memcmp(keys->pairs[i].public_key, public_key,
			   PETAL_ROSTER_KEY_BYTES) == 0)
			return (int)i;
	}
	return -1;
}

static uint64_t row_bytes_of(const struct backup_head *head)
{
	return head->row_count * sizeof(struct petal_pack_span);
}

/* The shards of a point ascend, so a walk over them ends. */
static bool has_good_name(const struct backup_head *head)
{
	char ring[PETAL_QUEUE_NAME_BYTES];
	unsigned first = petal_lanes_ring(head->name, ring);
	unsigned next = backup_head_next_lane(head);

	return backup_is_name(first == 0 ? head->name : ring) &&
	       (next == 0 || next > first);
}

static bool makes_sense(const struct backup_head *head)
{
	return head->body_bytes <= BACKUP_BODY_MAX &&
	       head->body_bytes >= (uint64_t)head->settings_bytes +
					   crypto_box_SEALBYTES +
					   row_bytes_of(head) &&
	       head->ordered_from <= head->number &&
	       head->row_count <= PETAL_PACK_ROWS_MAX &&
	       head->name[BACKUP_NAME_BYTES - 1] == '\0' &&
	       has_good_name(head) &&
	       (head->trim_pos | head->from_pos | head->to.pos) %
			       PETAL_RECORD_ALIGN ==
		       0 &&
	       head->trim_pos <= head->from_pos &&
	       head->from_pos <= head->to.pos &&
	       head->to.pos <= INT64_MAX / 4 &&
	       ((head->flags & BACKUP_BEGINS) == 0 ||
		head->trim_pos == head->from_pos);
}

bool backup_head_is_whole(const struct backup_head *head)
{
	return crypto_sign_verify_detached(head->signature,
					   (const uint8_t *)head, SIGNED_BYTES,
					   head->signer) == 0;
}

int backup_head_check(const struct backup_keys *keys,
		      const struct backup_head *head, const char *name,
		      uint64_t number, char why[BACKUP_WHY_BYTES])
{
	char hex[PETAL_ROSTER_HEX_BYTES];

	if (memcmp(head->magic, BACKUP_MAGIC, sizeof(head->magic)) != 0)
		return backup_fail(why, "is no file of petal backup");
	if (head->version != BACKUP_VERSION)
		return backup_fail(
			why,
			"has format %" PRIu32
			", expected %u: it is damaged, or needs a later release",
			head->version, BACKUP_VERSION);
	if (!backup_head_is_whole(head))
		return backup_fail(why, "is damaged: its signature is wrong");
	if (find_pair(keys, head->signer) < 0 &&
	    petal_roster_owner(&keys->signers, head->signer) == NULL)
		return backup_fail(
			why,
			"was signed by the key %s, expected one of --key or --signers",
			sodium_bin2hex(hex, sizeof(hex), head->signer,
				       sizeof(head->signer)));
	if ((head->flags & ~FLAGS) != 0)
		return backup_fail(why, "needs a later release of Petalith");
	if (!makes_sense(head))
		return backup_fail(why,
				   "is damaged: its head contradicts itself");
	if (strcmp(head->name, name) != 0)
		return backup_fail(why, "belongs to '%s', expected '%s'",
				   head->name, name);
	if (head->number != number)
		return backup_fail(why,
				   "was renamed: it is file %" PRIu64
				   ", expected %" PRIu64,
				   head->number, number);
	return 0;
}

int backup_head_follows(const struct backup_head *previous,
			const struct backup_head *head,
			char why[BACKUP_WHY_BYTES])
{
	uint8_t expected[BACKUP_HASH_BYTES];

	if ((head->flags & BACKUP_BEGINS) != 0 &&
	    sodium_is_zero(head->previous, sizeof(head->previous)))
		return 0;
	backup_head_hash(previous, expected);
	if (memcmp(expected, head->previous, sizeof(expected)) != 0 ||
	    ((head->flags & BACKUP_BEGINS) == 0 &&
	     head->from_pos != previous->to.pos))
		return backup_fail(why,
				   "does not follow file %" PRIu64
				   ": one of them is from another backup",
				   previous->number);
	return 0;
}

int backup_body_check(const struct backup_head *head, const uint8_t *body,
		      char why[BACKUP_WHY_BYTES])
{
	uint8_t found[BACKUP_HASH_BYTES];

	hash(body, head->body_bytes, found);
	if (memcmp(found, head->body, sizeof(found)) != 0)
		return backup_fail(
			why,
			"is damaged: its content has another hash than its head says");
	return 0;
}

int backup_body_packs(const struct backup_head *head, const uint8_t *body,
		      struct petal_pack_list *ret_packs,
		      char why[BACKUP_WHY_BYTES])
{
	struct petal_pack_list list = { .count = (uint16_t)head->row_count };

	memcpy(list.rows, body + head->body_bytes - row_bytes_of(head),
	       row_bytes_of(head));
	return petal_pack_list_read(&list, petal_pack_list_bytes(&list),
				    ret_packs)
		       ? 0
		       : backup_fail(
				 why,
				 "is damaged: its list of packs is not valid");
}

uint8_t *backup_body_open(const struct backup_keys *keys,
			  const struct backup_head *head, const uint8_t *body,
			  size_t *ret_length, char why[BACKUP_WHY_BYTES])
{
	uint8_t public_key[crypto_box_PUBLICKEYBYTES],
		secret_key[crypto_box_SECRETKEYBYTES];
	int i = find_pair(keys, head->reader);
	char hex[PETAL_ROSTER_HEX_BYTES];
	uint8_t *plain;

	if (i < 0) {
		backup_fail(
			why,
			"is encrypted for the key %s, which --key does not have",
			sodium_bin2hex(hex, sizeof(hex), head->reader,
				       sizeof(head->reader)));
		return NULL;
	}
	plain = malloc(head->body_bytes);
	crypto_sign_ed25519_sk_to_curve25519(secret_key,
					     keys->pairs[i].secret_key);
	if (plain == NULL ||
	    crypto_sign_ed25519_pk_to_curve25519(public_key, head->reader) !=
		    0 ||
	    crypto_box_seal_open(plain, body,
				 head->body_bytes - row_bytes_of(head),
				 public_key, secret_key) != 0) {
		backup_fail(why, plain == NULL ? "does not fit into memory"
					       : "cannot be decrypted");
		free(plain);
		plain = NULL;
	}
	sodium_memzero(secret_key, sizeof(secret_key));
	*ret_length =
		head->body_bytes - row_bytes_of(head) - crypto_box_SEALBYTES;
	return plain;
}
