/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/secret.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <sodium.h>

#include "fabric/auth/roster.h"
#include "fabric/auth/seal.h"
#include "fabric/ring/encrypted.h"
#include "fabric/log/digest.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/mix.h"

#define MAGIC "PTS1"
#define MAGIC_SIGNED "PTS2"
#define MAC_BYTES crypto_aead_xchacha20poly1305_ietf_ABYTES
#define LOOK_NS PETAL_S(1)
#define NAME_BYTES RING_NAME_BYTES
/* In the name of an entry: the message has failed, and may come back as a dead letter. */
#define FAILED (UINT64_C(1) << 63)
#define FAILED_MAX 2u /* in one set */
#define SHORT_NONCE_BYTES crypto_aead_chacha20poly1305_ietf_NPUBBYTES

struct secret_head {
	char magic[4];
	uint8_t key[NAME_BYTES];
	/* From here on it is the nonce. */
	uint8_t queue[NAME_BYTES];
	uint8_t session[12];
	uint64_t sequence;
};

static_assert(sizeof(struct secret_head) + MAC_BYTES == PETAL_SECRET_BYTES,
	      "layout");
static_assert(sizeof(struct secret_head) -
			      offsetof(struct secret_head, queue) ==
		      crypto_aead_xchacha20poly1305_ietf_NPUBBYTES,
	      "layout");
static_assert(offsetof(struct secret_head, queue) == RING_NAME_OFFSET,
	      "layout");
static_assert(offsetof(struct secret_head, key) == PETAL_DIGEST_KEY_OFFSET &&
		      offsetof(struct secret_head, sequence) ==
			      PETAL_DIGEST_SEQUENCE_OFFSET,
	      "layout");

/* The bytes behind the text of a signed message. */
struct secret_tail {
	uint8_t public_key[crypto_sign_PUBLICKEYBYTES];
	uint8_t signature[crypto_sign_BYTES];
};

static_assert(PETAL_SECRET_BYTES + sizeof(struct secret_tail) ==
		      PETAL_SECRET_SIGNED_BYTES,
	      "layout");
static_assert(PETAL_SECRET_NAME_BYTES == PETAL_ROSTER_NAME_BYTES, "names");

struct secret_signers {
	struct petal_roster roster;
	char path[PATH_MAX];
};

struct secret_key {
	uint8_t name[NAME_BYTES];
	uint8_t bytes[PETAL_SEAL_KEY_BYTES]; /* of this queue */
	uint8_t for_digests[PETAL_SEAL_KEY_BYTES];
};

/*
 * XChaCha20 derives a key from the first 16 bytes of the nonce, and goes on as
 * ChaCha20. All messages of a session have these 16 bytes in common.
 */
struct secret_session {
	uint8_t from[PETAL_SEAL_KEY_BYTES];
	uint8_t nonce[crypto_core_hchacha20_INPUTBYTES];
	uint8_t key[crypto_core_hchacha20_OUTPUTBYTES];
};

struct petal_secret {
	struct secret_session sealed;   /* ours */
	struct secret_session unsealed; /* that of the last message */
	struct secret_head head; /* of the last message that was sealed */
	uint64_t sealed_count;   /* messages of the session */
	uint64_t id;             /* of the next message; 0: none */
	unsigned forks;          /* when the session began */
	uint64_t look_ns;        /* at the file, the next time */
	struct secret_key keys[PETAL_SEAL_KEYS_MAX];
	unsigned count;
	struct secret_key spare;
	bool has_spare;
	struct petal_secret_seen *seen;
	uint32_t followed; /* the queue that this one follows; 0: none */
	char purpose[RING_PURPOSE_BYTES];
	struct stat file; /* as it was when the keys were read */
	char path[PATH_MAX];
	struct secret_signers *signers; /* NULL: no signature is demanded */
	bool can_sign;
	uint8_t public_key[crypto_sign_PUBLICKEYBYTES];
	uint8_t signing_key[crypto_sign_SECRETKEYBYTES];
};

/* How often this process, or one that it comes from, was forked. */
static unsigned forks;

static void count_fork(void)
{
	forks++;
}

static void watch_forks(void)
{
	pthread_atfork(NULL, NULL, count_fork);
}

/* Keys. */

static const uint8_t *nonce_of(const struct secret_head *head)
{
	return (const uint8_t *)head + offsetof(struct secret_head, queue);
}

static const uint8_t *key_of(struct secret_session *session,
			     const struct secret_key *key,
			     const struct secret_head *head)
{
	const uint8_t *nonce = nonce_of(head);

	if (memcmp(session->nonce, nonce, sizeof(session->nonce)) != 0 ||
	    memcmp(session->from, key->bytes, sizeof(session->from)) != 0) {
		memcpy(session->nonce, nonce, sizeof(session->nonce));
		memcpy(session->from, key->bytes, sizeof(session->from));
		crypto_core_hchacha20(session->key, nonce, key->bytes, NULL);
	}
	return session->key;
}

/* The rest of the nonce, as ChaCha20 expects it. */
static void make_short_nonce(const struct secret_head *head,
			     uint8_t ret_nonce[SHORT_NONCE_BYTES])
{
	memset(ret_nonce, 0, SHORT_NONCE_BYTES);
	memcpy(ret_nonce + SHORT_NONCE_BYTES - sizeof(head->sequence),
	       &head->sequence, sizeof(head->sequence));
}

static void derive_key(const struct petal_secret *secret, const uint8_t *key,
		       struct secret_key *ret_key)
{
	uint8_t name[PETAL_SEAL_KEY_BYTES];

	petal_seal_key_derive(key, "name", name);
	memcpy(ret_key->name, name, NAME_BYTES);
	petal_seal_key_derive(key, secret->purpose, ret_key->bytes);
	petal_seal_key_derive(ret_key->bytes, "digest", ret_key->for_digests);
}

void petal_secret_set_spare(struct petal_secret *secret, const uint8_t *key)
{
	derive_key(secret, key, &secret->spare);
	secret->has_spare = true;
}

static int read_keys(struct petal_secret *secret)
{
	struct petal_seal_keys keys;
	struct stat file;
	int err;

	/* A change while we read is found at the next look. */
	if (stat(secret->path, &file) < 0)
		return -errno;
	err = petal_seal_keys_load(secret->path, &keys);
	if (err < 0)
		return err;
	sodium_memzero(secret->keys, sizeof(secret->keys));
	for (unsigned i = 0; i < keys.count; i++)
		derive_key(secret, keys.keys[i], &secret->keys[i]);
	secret->count = keys.count;
	secret->file = file;
	sodium_memzero(&keys, sizeof(keys));
	return 0;
}

/* Whether there are other keys now. */
static bool follow_file(struct petal_secret *secret)
{
	struct stat now;

	return stat(secret->path, &now) == 0 &&
	       (now.st_ino != secret->file.st_ino ||
		now.st_ctim.tv_sec != secret->file.st_ctim.tv_sec ||
		now.st_ctim.tv_nsec != secret->file.st_ctim.tv_nsec) &&
	       read_keys(secret) == 0;
}

/* After a failure, the old signers count. */
static void follow_signers(struct secret_signers *signers)
{
	char why[PETAL_SETTINGS_ERROR_BYTES];

	if (signers != NULL)
		petal_roster_follow(signers->path, &signers->roster, why);
}

static void look_at_file(struct petal_secret *secret)
{
	if (!petal_clock_has_come(secret->look_ns))
		return;
	follow_file(secret);
	follow_signers(secret->signers);
	secret->look_ns = petal_clock_now_ns() + LOOK_NS;
}

static void begin_session(struct petal_secret *secret)
{
	secret->forks = forks;
	secret->sealed_count = 0;
	randombytes_buf(secret->head.session, sizeof(secret->head.session));
}

int petal_secret_load_named(const char *path, const char *ring,
			    const char *queue, uint32_t followed,
			    struct petal_secret_seen *seen,
			    struct petal_secret **ret_secret)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	struct petal_secret *secret;
	int err;

	*ret_secret = NULL;
	/* It finds the fastest code for this CPU. */
	if (strlen(path) >= PATH_MAX || sodium_init() < 0)
		return -EINVAL;
	pthread_once(&once, watch_forks);
	secret = calloc(1, sizeof(*secret));
	if (secret == NULL)
		return -ENOMEM;
	strcpy(secret->path, path);
	secret->seen = seen;
	secret->followed = followed;
	ring_name_queue(ring, queue, secret->purpose, secret->head.queue);
	err = read_keys(secret);
	if (err < 0) {
		petal_secret_free(secret);
		return err;
	}
	begin_session(secret);
	*ret_secret = secret;
	return 0;
}

/* The messages of a queue are also in those that follow it. */
int petal_secret_load(const char *path, const struct petal_ring *ring,
		      uint32_t queue, struct petal_secret_seen *seen,
		      struct petal_secret **ret_secret)
{
	const struct petal_log_geometry *geometry = &ring->log.geometry;
	uint32_t root;

	*ret_secret = NULL;
	if (queue == 0 || queue > geometry->queue_count ||
	    geometry->queue_count > PETAL_LOG_QUEUES_MAX)
		return -EINVAL;
	root = geometry->queues[queue - 1].follows;
	if (root == 0 || root > geometry->queue_count)
		root = queue;
	return petal_secret_load_named(path, ring->name,
				       geometry->queues[root - 1].name,
				       root == queue ? 0 : root, seen,
				       ret_secret);
}

void petal_secret_free(struct petal_secret *secret)
{
	if (secret == NULL)
		return;
	free(secret->signers);
	sodium_memzero(secret, sizeof(*secret));
	free(secret);
}

/* Originators. */

static int read_pair(const char *path,
		     uint8_t ret_public[crypto_sign_PUBLICKEYBYTES],
		     uint8_t ret_signing[crypto_sign_SECRETKEYBYTES])
{
	uint8_t seed[PETAL_SEAL_KEY_BYTES];
	int err = petal_seal_key_follow(path, seed);

	if (err < 0)
		return err;
	petal_seal_key_derive(seed, "sign", seed);
	crypto_sign_seed_keypair(ret_public, ret_signing, seed);
	sodium_memzero(seed, sizeof(seed));
	return 0;
}

int petal_secret_public_key(const char *path,
			    uint8_t ret_key[PETAL_SECRET_PUBLIC_BYTES])
{
	uint8_t signing[crypto_sign_SECRETKEYBYTES];
	int err = read_pair(path, ret_key, signing);

	sodium_memzero(signing, sizeof(signing));
	return err;
}

int petal_secret_identify(struct petal_secret *secret, const char *path)
{
	int err = read_pair(path, secret->public_key, secret->signing_key);

	secret->can_sign |= err == 0;
	return err;
}

int petal_secret_trust(struct petal_secret *secret, const char *path)
{
	struct secret_signers *signers = malloc(sizeof(*signers));
	char why[PETAL_SETTINGS_ERROR_BYTES];
	int err;

	if (signers == NULL)
		return -ENOMEM;
	err = petal_roster_read(path, &signers->roster, why);
	if (err < 0) {
		free(signers);
		return err;
	}
	/* The kernel has accepted the path, so it is short enough. */
	snprintf(signers->path, sizeof(signers->path), "%s", path);
	free(secret->signers);
	secret->signers = signers;
	return 0;
}

/* Ed25519 would read a long text twice, with a slower hash. */
static void digest(const struct petal_secret *secret,
		   const struct secret_head *head, const uint8_t *text,
		   uint32_t length,
		   uint8_t ret_hash[crypto_generichash_BYTES_MAX])
{
	crypto_generichash_state state;

	crypto_generichash_init(&state, NULL, 0, crypto_generichash_BYTES_MAX);
	crypto_generichash_update(&state, (const uint8_t *)secret->purpose,
				  strlen(secret->purpose) + 1);
	crypto_generichash_update(&state, (const uint8_t *)head, sizeof(*head));
	crypto_generichash_update(&state, text, length);
	crypto_generichash_final(&state, ret_hash,
				 crypto_generichash_BYTES_MAX);
}

static bool is_signed(const struct secret_head *head)
{
	return memcmp(head->magic, MAGIC_SIGNED, sizeof(head->magic)) == 0;
}

/* The MAC covers the magic of a signed message, so nobody can change its kind. */
static size_t covered_bytes(const struct secret_head *head)
{
	return is_signed(head) ? sizeof(head->magic) : 0;
}

/* @origin: has the length of the text, and gets the name */
static int check_signature(struct petal_secret *secret,
			   const struct secret_head *head, const uint8_t *text,
			   struct petal_secret_origin *origin)
{
	const struct petal_roster *roster = &secret->signers->roster;
	uint8_t hash[crypto_generichash_BYTES_MAX];
	const struct petal_roster_entry *signer;
	struct secret_tail tail;

	if (!is_signed(head))
		return -ENOMSG;
	memcpy(&tail, text + origin->length, sizeof(tail));
	if (petal_roster_owner(roster, tail.public_key) == NULL)
		follow_signers(secret->signers);
	signer = petal_roster_owner(roster, tail.public_key);
	if (signer == NULL)
		return -EACCES;
	digest(secret, head, text, origin->length, hash);
	if (crypto_sign_verify_detached(tail.signature, hash, sizeof(hash),
					signer->key) != 0)
		return -EKEYREJECTED;
	memcpy(origin->name, signer->name, sizeof(origin->name));
	return 0;
}

/* Sealing. */

void petal_secret_set_id(struct petal_secret *secret, uint64_t id)
{
	secret->id = id;
}

int petal_secret_digest(const struct petal_secret *secret, unsigned key,
			uint64_t id, const void *bytes, uint32_t length,
			uint32_t *ret_digest)
{
	uint8_t salt[crypto_generichash_blake2b_SALTBYTES] = {};
	uint8_t hash[crypto_generichash_blake2b_BYTES_MIN];

	if (key >= secret->count)
		return -ENOKEY;
	memcpy(salt, &id, sizeof(id));
	crypto_generichash_blake2b_salt_personal(hash, sizeof(hash), bytes,
						 length,
						 secret->keys[key].for_digests,
						 PETAL_SEAL_KEY_BYTES, salt,
						 NULL);
	memcpy(ret_digest, hash, sizeof(*ret_digest));
	return 0;
}

/* The counter alone keeps the nonces of a session apart, so it must stay below the digest. */
static void next_head(struct petal_secret *secret, const char *magic,
		      const void *bytes, uint32_t length)
{
	struct secret_head *head = &secret->head;
	uint32_t hash;

	look_at_file(secret);
	if (secret->forks != forks ||
	    (secret->sealed_count + 1) >> PETAL_DIGEST_SHIFT != 0)
		begin_session(secret);
	head->sequence = ++secret->sealed_count;
	if (secret->id != 0 && petal_secret_digest(secret, 0, secret->id, bytes,
						   length, &hash) == 0)
		head->sequence |= PETAL_DIGEST_PRESENT |
				  (uint64_t)hash << PETAL_DIGEST_SHIFT;
	secret->id = 0;
	memcpy(head->magic, magic, sizeof(head->magic));
	memcpy(head->key, secret->keys[0].name, NAME_BYTES);
}

/* @bytes may be in their place in @ret_sealed already. */
static void encipher(struct petal_secret *secret, const uint8_t *bytes,
		     size_t length, uint8_t *ret_sealed)
{
	const struct secret_head *head = &secret->head;
	uint8_t nonce[SHORT_NONCE_BYTES];

	memcpy(ret_sealed, head, sizeof(*head));
	make_short_nonce(head, nonce);
	crypto_aead_chacha20poly1305_ietf_encrypt(
		ret_sealed + sizeof(*head), NULL, bytes, length,
		(const uint8_t *)head->magic, covered_bytes(head), NULL, nonce,
		key_of(&secret->sealed, &secret->keys[0], head));
}

void petal_secret_seal(struct petal_secret *secret, const void *bytes,
		       uint32_t length, void *ret_sealed)
{
	next_head(secret, MAGIC, bytes, length);
	encipher(secret, bytes, length, ret_sealed);
}

int petal_secret_sign(struct petal_secret *secret, const void *bytes,
		      uint32_t length, void *ret_sealed)
{
	uint8_t *text = (uint8_t *)ret_sealed + sizeof(struct secret_head);
	uint8_t hash[crypto_generichash_BYTES_MAX];
	struct secret_tail tail;

	if (!secret->can_sign)
		return -ENOKEY;
	next_head(secret, MAGIC_SIGNED, bytes, length);
	if (length > 0)
		memcpy(text, bytes, length);
	digest(secret, &secret->head, text, length, hash);
	memcpy(tail.public_key, secret->public_key, sizeof(tail.public_key));
	crypto_sign_detached(tail.signature, NULL, hash, sizeof(hash),
			     secret->signing_key);
	memcpy(text + length, &tail, sizeof(tail));
	encipher(secret, text, (size_t)length + sizeof(tail), ret_sealed);
	return 0;
}

/* Copies. */

/*
 * The nonces of two messages differ, unless one is a copy of the other. A queue
 * that follows another one gets the same messages, so each queue has its own
 * hashes.
 */
static uint64_t hash_nonce(const struct secret_head *head, uint32_t queue)
{
	uint64_t words[3];

	memcpy(words, nonce_of(head), sizeof(words));
	return petal_mix(words[0] + words[1] * PETAL_MIX_STEP + words[2] +
			 ((uint64_t)queue << 56));
}

static uint64_t name_of(const struct petal_message *message)
{
	return (message->lsn << 8 | (message->index & 0xff)) & ~FAILED;
}

static struct petal_secret_set *set_of(struct petal_secret_seen *seen,
				       uint64_t hash)
{
	return &seen->sets[hash % PETAL_SECRET_SEEN_SETS];
}

/*
 * Two processes may have written the two words of an entry. Then the entry
 * belongs to no message, because the hash that it gives is that of none.
 */
static bool has_other_name(const struct petal_secret_set *set, uint64_t hash,
			   uint64_t name)
{
	bool has_one = false;

	for (unsigned i = 0; i < PETAL_SECRET_SEEN_WAYS; i++) {
		uint64_t its = petal_load(&set->names[i], PETAL_RELAXED);
		uint64_t mark = petal_load(&set->marks[i], PETAL_RELAXED);

		has_one |= ((mark ^ its) == hash) & (its != 0) & (its != name) &
			   (its < FAILED);
	}
	return has_one;
}

/*
 * The entry of this name, an empty one, or that of the oldest message. Entries
 * of failed messages sort last, so they stay until an operator has acted.
 */
static unsigned choose_entry(const struct petal_secret_set *set, uint64_t name)
{
	uint64_t least = UINT64_MAX;
	unsigned chosen = 0;

	for (unsigned i = 0; i < PETAL_SECRET_SEEN_WAYS; i++) {
		uint64_t its = petal_load(&set->names[i], PETAL_RELAXED);

		its = (its & ~FAILED) == name ? 0 : its;
		chosen = its < least ? i : chosen;
		least = its < least ? its : least;
	}
	return chosen;
}

static bool is_entry(const struct petal_secret_set *set, unsigned at,
		     uint64_t hash, uint64_t name)
{
	return petal_load(&set->names[at], PETAL_RELAXED) == name &&
	       petal_load(&set->marks[at], PETAL_RELAXED) == (hash ^ name);
}

/* Returns PETAL_SECRET_SEEN_WAYS if the set has no such entry. */
static unsigned find_entry(const struct petal_secret_set *set, uint64_t hash,
			   uint64_t name)
{
	unsigned i = 0;

	while (i < PETAL_SECRET_SEEN_WAYS && !is_entry(set, i, hash, name))
		i++;
	return i;
}

static void store_entry(struct petal_secret_set *set, unsigned at,
			uint64_t hash, uint64_t name)
{
	petal_store(&set->names[at], name, PETAL_RELAXED);
	petal_store(&set->marks[at], hash ^ name, PETAL_RELAXED);
}

static void forget(struct petal_secret_set *set, uint64_t hash, uint64_t name)
{
	for (unsigned i = 0; i < PETAL_SECRET_SEEN_WAYS; i++) {
		if (is_entry(set, i, hash, name))
			petal_store(&set->names[i], 0, PETAL_RELAXED);
	}
}

static int refuse_copy(struct petal_secret_set *set, uint64_t hash,
		       uint64_t name)
{
	unsigned at = choose_entry(set, name);

	if (has_other_name(set, hash, name))
		return -EEXIST;
	store_entry(set, at, hash, name);
	petal_fence(PETAL_SEQ_CST(COPY));
	if (!has_other_name(set, hash, name))
		return 0;
	/* Both may see that. Then both are refused, and an operator has them. */
	forget(set, hash, name);
	return -EEXIST;
}

/* Whether the message of this name has failed in the queue that ours follows. */
static bool has_failed(const struct petal_secret *secret,
		       const struct secret_head *head, uint64_t name)
{
	uint64_t hash = hash_nonce(head, secret->followed);

	return find_entry(set_of(secret->seen, hash), hash, name | FAILED) <
	       PETAL_SECRET_SEEN_WAYS;
}

/*
 * A dead letter that is put back also reaches the queues that follow its queue.
 * Such a queue may get the two names in either order.
 */
static int remember(struct petal_secret *secret, const struct secret_head *head,
		    const struct petal_message *message)
{
	uint64_t hash = hash_nonce(head, message->queue);
	struct petal_secret_set *set = set_of(secret->seen, hash);
	uint64_t name = name_of(message);
	int err = refuse_copy(set, hash, name);

	if (err == 0 || secret->followed == 0)
		return err;
	if (has_failed(secret, head, name))
		return 0;
	for (unsigned i = 0; i < PETAL_SECRET_SEEN_WAYS; i++) {
		uint64_t its = petal_load(&set->names[i], PETAL_RELAXED);

		if (its < FAILED && has_failed(secret, head, its))
			forget(set, hash, its);
	}
	return refuse_copy(set, hash, name);
}

/* Most failed messages never come back, so they must not fill the set. */
static void make_room_for_failure(struct petal_secret_set *set)
{
	uint64_t least = UINT64_MAX;
	unsigned count = 0, oldest = 0;

	for (unsigned i = 0; i < PETAL_SECRET_SEEN_WAYS; i++) {
		uint64_t its = petal_load(&set->names[i], PETAL_RELAXED);

		count += its >= FAILED;
		if (its >= FAILED && its < least) {
			least = its;
			oldest = i;
		}
	}
	if (count >= FAILED_MAX)
		petal_store(&set->names[oldest], 0, PETAL_RELAXED);
}

void petal_secret_forget(struct petal_secret *secret,
			 const struct petal_message *message)
{
	uint64_t hash, name = name_of(message);
	struct petal_secret_set *set;
	struct secret_head head;
	unsigned at;

	if (secret->seen == NULL || message->length < PETAL_SECRET_BYTES)
		return;
	memcpy(&head, message->bytes, sizeof(head));
	hash = hash_nonce(&head, message->queue);
	set = set_of(secret->seen, hash);
	at = find_entry(set, hash, name);
	if (at < PETAL_SECRET_SEEN_WAYS && secret->followed == 0) {
		make_room_for_failure(set);
		store_entry(set, at, hash, name | FAILED);
	}
	forget(set, hash, name);
}

/* Unsealing. */

static int unseal(struct petal_secret *secret,
		  const struct petal_message *message, uint8_t *ret_bytes,
		  struct secret_head *ret_head)
{
	struct secret_head head; /* a copy, because the message may change */
	const uint8_t *sealed = message->bytes;
	uint32_t length = message->length - PETAL_SECRET_BYTES;
	uint8_t mac[MAC_BYTES], nonce[SHORT_NONCE_BYTES];
	int err = -ENOKEY;

	if (message->length < PETAL_SECRET_BYTES)
		return -EBADMSG;
	memcpy(&head, sealed, sizeof(head));
	if (memcmp(head.magic, MAGIC, sizeof(head.magic)) != 0 &&
	    (!is_signed(&head) || length < sizeof(struct secret_tail)))
		return -EBADMSG;
	if (memcmp(head.queue, secret->head.queue, NAME_BYTES) != 0)
		return -EXDEV;
	*ret_head = head;
	/* It arrives while the message is decrypted. */
	if (secret->seen != NULL)
		__builtin_prefetch(set_of(secret->seen,
					  hash_nonce(&head, message->queue)),
				   1);
	sealed += sizeof(head);
	memcpy(mac, sealed + length, sizeof(mac));
	make_short_nonce(&head, nonce);
	for (unsigned i = 0; i < secret->count + secret->has_spare; i++) {
		const struct secret_key *key =
			i < secret->count ? &secret->keys[i] : &secret->spare;

		if (memcmp(head.key, key->name, NAME_BYTES) != 0)
			continue;
		if (length > 0)
			memcpy(ret_bytes, sealed, length);
		if (crypto_aead_chacha20poly1305_ietf_decrypt_detached(
			    ret_bytes, NULL, ret_bytes, length, mac,
			    (const uint8_t *)head.magic, covered_bytes(&head),
			    nonce, key_of(&secret->unsealed, key, &head)) == 0)
			return 0;
		err = -PETAL_ECORRUPT;
	}
	return err;
}

/* Decides about a message that the key has opened. Without @ret_origin, it must not be signed. */
static int admit(struct petal_secret *secret, const struct secret_head *head,
		 const struct petal_message *message, const uint8_t *text,
		 struct petal_secret_origin *ret_origin)
{
	struct petal_secret_origin origin = {
		.length = message->length - (is_signed(head)
						     ? PETAL_SECRET_SIGNED_BYTES
						     : PETAL_SECRET_BYTES),
	};
	int err = 0;

	if (ret_origin == NULL && is_signed(head))
		return -EPROTO;
	if (secret->signers != NULL)
		err = check_signature(secret, head, text, &origin);
	/* A forged message must not take the place of the true one. */
	if (err == 0 && secret->seen != NULL)
		err = remember(secret, head, message);
	if (err == 0 && ret_origin != NULL)
		*ret_origin = origin;
	return err;
}

static int open_message(struct petal_secret *secret,
			const struct petal_message *message, void *ret_bytes,
			struct petal_secret_origin *ret_origin)
{
	struct secret_head head;
	int err;

	/* A key that was removed from the file opens no more messages. */
	look_at_file(secret);
	err = unseal(secret, message, ret_bytes, &head);
	if (err == -ENOKEY && follow_file(secret))
		err = unseal(secret, message, ret_bytes, &head);
	if (err == 0) {
		err = admit(secret, &head, message, ret_bytes, ret_origin);
		if (err < 0)
			sodium_memzero(ret_bytes,
				       message->length - PETAL_SECRET_BYTES);
	}
	if (err < 0 && secret->seen != NULL)
		petal_add(&secret->seen->refused, 1, PETAL_RELAXED);
	return err;
}

int petal_secret_unseal(struct petal_secret *secret,
			const struct petal_message *message, void *ret_bytes)
{
	return open_message(secret, message, ret_bytes, NULL);
}

int petal_secret_verify(struct petal_secret *secret,
			const struct petal_message *message, void *ret_bytes,
			struct petal_secret_origin *ret_origin)
{
	return open_message(secret, message, ret_bytes, ret_origin);
}

const char *petal_secret_reason(int err)
{
	switch (err) {
	case -EBADMSG:
		return "message is not sealed, but its queue has a key";
	case -ENOKEY:
		return "message was sealed by a key that the key file lacks";
	case -EXDEV:
		return "message was sealed for another queue";
	case -PETAL_ECORRUPT:
		return "message was changed after it was sealed";
	case -EEXIST:
		return "message is a copy of an earlier one";
	case -EPROTO:
		return "message is signed, and needs petal_secret_verify()";
	case -ENOMSG:
		return "message is not signed, but its queue has signers";
	case -EACCES:
		return "message was signed by a key that the signers lack";
	case -EKEYREJECTED:
		return "message has a wrong signature";
	default:
		return petal_strerror(err);
	}
}
