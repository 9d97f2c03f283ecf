/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_BACKUP_FILE_H
#define PETAL_FABRIC_CLI_BACKUP_FILE_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fabric/auth/roster.h"
#include "fabric/log/hash_slots.h"
#include "fabric/log/pack.h"
#include "fabric/auth/seal.h"
#include "rings/record.h"

/**
 * DOC: backup_file - one entry or pack of a backup, and the keys that protect it
 *
 *    byte 0      352         416
 *    +-----------+-----------+---------------------------------------------+------+
 *    | head      | signature | body: a sealed box of | settings | records |, rows |
 *    +-----------+-----------+---------------------------------------------+------+
 *
 * The head is plaintext. It has the BLAKE2b-256 of the body and of the previous entry's head, and
 * the signature is Ed25519 of the head. So public keys suffice to verify a backup. The body is
 * encrypted for one public key (crypto_box_seal() of libsodium), so the host that writes a backup
 * need not be able to read it.
 *
 * The settings are JSON. The records are those of fabric/client/local/cut.h. Integers are
 * little-endian. The rows are plaintext, each a struct petal_pack_span of the packs that a point
 * needs. A key pair is that of `petal key --signer` (fabric/secret.h); encryption uses its X25519
 * form.
 *
 * The functions do no I/O, except for loading keys. An error comes with a part of a sentence.
 */

#define BACKUP_MAGIC "PETALBAK"
#define BACKUP_VERSION 1u
#define BACKUP_HASH_BYTES 32u
#define BACKUP_NAME_BYTES 96u
#define BACKUP_WHY_BYTES 1024u
#define BACKUP_BODY_MAX (UINT64_C(32) << 20)

/* The records do not continue those of the previous file. */
#define BACKUP_BEGINS 1u
/* A restore point: the log from trim_pos to the end of this file is a cut. */
#define BACKUP_POINT 2u
/* The cluster no longer has the ring. Such a file has no records. */
#define BACKUP_GONE 4u
/* The file has a pack in place of records, and "previous" has the pack's name. */
#define BACKUP_PACK 8u
/* The file only notes that the cluster had lost the pack that "previous" names. */
#define BACKUP_LOST 16u
/* In the point of a shard, these bits have the end of its lanes (fabric/log/hash_slots.h). */
#define BACKUP_END_SHIFT 8u
#define BACKUP_END (127u << BACKUP_END_SHIFT)

struct backup_head {
	char magic[8];
	uint32_t version, flags;
	uint64_t number;  /* from 1 on */
	uint64_t time_ms; /* since 1970 */
	uint64_t body_bytes;
	uint32_t settings_bytes;
	uint32_t row_count; /* of packs that a point needs */
	uint64_t trim_pos;  /* of the cut at which this file aims */
	uint64_t from_pos;
	struct petal_record_cursor
		to; /* lsn 0: no record since the last beginning */
	/* Times do not decrease from this entry on. It is 0 until a wrong time is corrected. */
	uint64_t ordered_from;
	char name[BACKUP_NAME_BYTES]; /* RING, RING.LANE, or sqs:QUEUE */
	uint8_t previous
		[BACKUP_HASH_BYTES]; /* zeros if that is missing or damaged */
	uint8_t body[BACKUP_HASH_BYTES];
	uint8_t settings
		[BACKUP_HASH_BYTES]; /* a keyed hash, by which the writer sees changes */
	uint8_t signer[PETAL_ROSTER_KEY_BYTES];
	uint8_t reader[PETAL_ROSTER_KEY_BYTES];
	uint8_t signature[64];
};

static_assert(sizeof(struct backup_head) == 416, "layout");

/* The first lane of the shard with which a point continues; 0: there is none. */
static inline unsigned backup_head_next_lane(const struct backup_head *head)
{
	return ((head->flags & BACKUP_END) >> BACKUP_END_SHIFT) % PETAL_LANES;
}

struct backup_keys {
	unsigned count; /* of pairs; the first one signs */
	struct {
		uint8_t public_key[PETAL_ROSTER_KEY_BYTES], secret_key[64];
	} pairs[PETAL_SEAL_KEYS_MAX];
	uint8_t reader[PETAL_ROSTER_KEY_BYTES]; /* new files are encrypted for it */
	struct petal_roster signers;            /* trusted beside the pairs */
};

/* Writes a part of a sentence, and returns -1. */
__attribute__((format(printf, 2, 3))) int
backup_fail(char why[BACKUP_WHY_BYTES], const char *format, ...);

/* Each path may be NULL. Without @reader, the first pair reads. Return: 0, or -1. */
int backup_keys_load(struct backup_keys *keys, const char *key,
		     const char *signers, const char *reader,
		     char why[BACKUP_WHY_BYTES]);

/* Whether a text names a ring, or a queue of SQS. The name of a shard does not. */
bool backup_is_name(const char *name);

void backup_hash_settings(const struct backup_keys *keys, const char *settings,
			  uint8_t ret_hash[BACKUP_HASH_BYTES]);

void backup_head_hash(const struct backup_head *head,
		      uint8_t ret_hash[BACKUP_HASH_BYTES]);

/*
 * Completes and signs @head, in which the caller has set the flags, the number, the time, the
 * positions, the name and "previous". Returns the body, which the caller frees; NULL: no memory.
 */
uint8_t *backup_file_seal(const struct backup_keys *keys,
			  struct backup_head *head, const char *settings,
			  const void *records, size_t length,
			  const struct petal_pack_list *packs);

/* Reads the rows of a checked body. Return: 0, or -1. */
int backup_body_packs(const struct backup_head *head, const uint8_t *body,
		      struct petal_pack_list *ret_packs,
		      char why[BACKUP_WHY_BYTES]);

/* Whether the head is as its signer wrote it, whoever that is. */
bool backup_head_is_whole(const struct backup_head *head);

/* Checks a head's format and signature, and that it is this file of this ring. Return: 0, or -1. */
int backup_head_check(const struct backup_keys *keys,
		      const struct backup_head *head, const char *name,
		      uint64_t number, char why[BACKUP_WHY_BYTES]);

/* Checks that @head is the file after @previous. Return: 0, or -1. */
int backup_head_follows(const struct backup_head *previous,
			const struct backup_head *head,
			char why[BACKUP_WHY_BYTES]);

int backup_body_check(const struct backup_head *head, const uint8_t *body,
		      char why[BACKUP_WHY_BYTES]);

/* Decrypts a checked body. Returns its plaintext, which the caller frees; or NULL. */
uint8_t *backup_body_open(const struct backup_keys *keys,
			  const struct backup_head *head, const uint8_t *body,
			  size_t *ret_length, char why[BACKUP_WHY_BYTES]);

#endif
