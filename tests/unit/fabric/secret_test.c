/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The promises of fabric/secret.h: a message comes out as it went in, and every other one is
 * refused with its reason. Exhaustive where that is cheap: each bit of a sealed message is
 * flipped, and each shorter length tried. The format stays: a message that was sealed long ago
 * still opens.
 */
#include "tests/check.h"

#include <sodium.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>

#include "fabric/auth/roster.h"
#include "fabric/auth/seal.h"
#include "fabric/secret.h"
#include "shm/clock.h"

#include "fabric/log/digest.h"

#define TEXT "pay 5 to ada"
#define TEXT_BYTES 12u
#define SEALED_BYTES (TEXT_BYTES + PETAL_SECRET_BYTES)

enum { ORDERS = 1, AUDIT, BILLS };

struct fixture {
	struct petal_ring ring;
	struct petal_secret_seen seen;
	struct petal_secret *producer;
	struct petal_secret *consumer;
	uint8_t sealed[SEALED_BYTES];
	char text[TEXT_BYTES];
	char *dir;
	char path[256];
};

static struct petal_secret *load(struct fixture *f, uint32_t queue,
				 struct petal_secret_seen *seen)
{
	struct petal_secret *secret;

	assert_ok(petal_secret_load(f->path, &f->ring, queue, seen, &secret));
	return secret;
}

static int setup(void **state)
{
	static struct fixture the_fixture;
	struct fixture *f = &the_fixture;
	struct petal_log_geometry *geometry;

	memset(f, 0, sizeof(*f));
	strcpy(f->ring.name, "shop");
	geometry = &f->ring.log.geometry;
	geometry->queue_count = 3;
	strcpy(geometry->queues[0].name, "orders");
	strcpy(geometry->queues[1].name, "audit");
	strcpy(geometry->queues[2].name, "bills");
	geometry->queues[1].follows = ORDERS;
	f->dir = petal_test_tmpdir();
	snprintf(f->path, sizeof(f->path), "%s/key", f->dir);
	assert_ok(petal_seal_key_create(f->path));
	f->producer = load(f, ORDERS, NULL);
	f->consumer = load(f, ORDERS, &f->seen);
	petal_secret_seal(f->producer, TEXT, TEXT_BYTES, f->sealed);
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	petal_secret_free(f->producer);
	petal_secret_free(f->consumer);
	petal_test_tmpdir_remove(f->dir);
	return 0;
}

static int unseal_by(struct fixture *f, struct petal_secret *secret,
		     const void *bytes, uint32_t length, uint64_t lsn)
{
	const struct petal_message message = {
		.bytes = bytes,
		.length = length,
		.lsn = lsn,
	};

	memset(f->text, 0, sizeof(f->text));
	return petal_secret_unseal(secret, &message, f->text);
}

static int unseal(struct fixture *f, uint64_t lsn)
{
	return unseal_by(f, f->consumer, f->sealed, SEALED_BYTES, lsn);
}

static void message__of_each_length_comes_out_as_it_went_in(void **state)
{
	static const uint32_t lengths[] = { 0, 1, 15, 64, 65472, 1 << 20 };
	struct fixture *f = *state;
	uint8_t *text = malloc(1 << 20), *out = malloc(1 << 20);
	uint8_t *sealed = malloc((1 << 20) + PETAL_SECRET_BYTES);

	assert_true(text != NULL && out != NULL && sealed != NULL);
	randombytes_buf(text, 1 << 20);
	for (unsigned i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
		const struct petal_message message = {
			.bytes = sealed,
			.length = lengths[i] + PETAL_SECRET_BYTES,
			.lsn = i + 1,
		};

		petal_secret_seal(f->producer, text, lengths[i], sealed);
		assert_ok(petal_secret_unseal(f->consumer, &message, out));
		assert_memory_equal(out, text, lengths[i]);
		if (lengths[i] >= 15)
			assert_null(memmem(sealed, message.length, text, 15));
	}
	free(text);
	free(out);
	free(sealed);
}

static void message__every_flipped_bit_is_refused(void **state)
{
	struct fixture *f = *state;
	uint64_t refused = 0;

	for (unsigned bit = 0; bit < SEALED_BYTES * 8; bit++) {
		unsigned at = bit / 8;

		f->sealed[at] ^= (uint8_t)(1u << bit % 8);
		assert_outcome(unseal(f, 1), at < 4    ? -EBADMSG
					     : at < 8  ? -ENOKEY
					     : at < 12 ? -EXDEV
						       : -PETAL_ECORRUPT);
		assert_null(memmem(f->text, TEXT_BYTES, "pay", 3));
		f->sealed[at] ^= (uint8_t)(1u << bit % 8);
		refused++;
	}
	assert_int_equal(petal_load(&f->seen.refused, PETAL_RELAXED), refused);
	assert_ok(unseal(f, 1));
	assert_memory_equal(f->text, TEXT, TEXT_BYTES);
}

static void message__every_shorter_length_is_refused(void **state)
{
	struct fixture *f = *state;

	for (uint32_t length = 0; length < SEALED_BYTES; length++)
		assert_outcome(unseal_by(f, f->consumer, f->sealed, length, 1),
			       length < PETAL_SECRET_BYTES ? -EBADMSG
							   : -PETAL_ECORRUPT);
}

static void message__is_good_for_its_queue_and_those_that_follow(void **state)
{
	struct fixture *f = *state;
	struct petal_secret *audit = load(f, AUDIT, NULL);
	struct petal_secret *bills = load(f, BILLS, NULL);
	struct petal_secret *other, *none;
	uint8_t name[4];

	strcpy(f->ring.name, "shop-2");
	other = load(f, ORDERS, NULL);
	assert_ok(unseal_by(f, audit, f->sealed, SEALED_BYTES, 1));
	assert_outcome(unseal_by(f, bills, f->sealed, SEALED_BYTES, 1), -EXDEV);
	assert_outcome(unseal_by(f, other, f->sealed, SEALED_BYTES, 1), -EXDEV);
	/* Nor is one that only says so. */
	memcpy(name, f->sealed + 8, sizeof(name));
	petal_secret_seal(bills, TEXT, TEXT_BYTES, f->sealed);
	memcpy(f->sealed + 8, name, sizeof(name));
	assert_outcome(unseal(f, 1), -PETAL_ECORRUPT);
	petal_secret_free(audit);
	petal_secret_free(bills);
	petal_secret_free(other);
	assert_outcome(petal_secret_load(f->path, &f->ring, 0, NULL, &none),
		       -EINVAL);
	assert_outcome(petal_secret_load(f->path, &f->ring, 4, NULL, &none),
		       -EINVAL);
	assert_null(none);
}

/* The same message may come again; the same bytes under another name may not. */
static void copy__is_refused_until_the_first_is_forgotten(void **state)
{
	struct fixture *f = *state;
	const struct petal_message first = { .bytes = f->sealed,
					     .length = SEALED_BYTES,
					     .lsn = 7 };
	const struct petal_message copy = {
		.bytes = f->sealed, .length = SEALED_BYTES, .lsn = 7, .index = 1
	};
	struct petal_secret *other = load(f, ORDERS, &f->seen);

	assert_ok(unseal(f, 7));
	assert_ok(unseal(f, 7));
	assert_outcome(unseal(f, 8), -EEXIST);
	assert_null(memmem(f->text, TEXT_BYTES, "pay", 3));
	assert_outcome(unseal_by(f, other, f->sealed, SEALED_BYTES, 8),
		       -EEXIST);
	assert_outcome(petal_secret_unseal(other, &copy, f->text), -EEXIST);
	/* To forget a copy does not help it. */
	petal_secret_forget(other, &copy);
	assert_outcome(unseal(f, 8), -EEXIST);
	petal_secret_forget(other, &first);
	assert_ok(unseal(f, 8));
	assert_outcome(unseal(f, 7), -EEXIST);
	petal_secret_free(other);
}

/* A worker of @queue gets the sealed message under the name @lsn, and perhaps fails. */
static int work(struct fixture *f, uint32_t queue, uint64_t lsn, bool fails)
{
	struct petal_secret *secret = load(f, queue, &f->seen);
	const struct petal_message message = { .bytes = f->sealed,
					       .length = SEALED_BYTES,
					       .queue = queue,
					       .lsn = lsn };
	int err = petal_secret_unseal(secret, &message, f->text);

	if (fails)
		petal_secret_forget(secret, &message);
	petal_secret_free(secret);
	return err;
}

static void dead_letter__comes_back_to_a_follower_in_any_order(void **state)
{
	/* The names that the follower gets before the failure (or 0), and after it. */
	static const uint64_t orders[][3] = { { 7, 8, 8 },
					      { 0, 7, 8 },
					      { 0, 8, 7 } };
	struct fixture *f = *state;

	for (unsigned i = 0; i < sizeof(orders) / sizeof(orders[0]); i++) {
		petal_secret_seal(f->producer, TEXT, TEXT_BYTES, f->sealed);
		if (orders[i][0] != 0)
			assert_ok(work(f, AUDIT, orders[i][0], false));
		assert_ok(work(f, ORDERS, 7, true));
		assert_ok(work(f, ORDERS, 8, false));
		assert_ok(work(f, AUDIT, orders[i][1], false));
		assert_ok(work(f, AUDIT, orders[i][2], false));
		assert_outcome(work(f, AUDIT, 9, false), -EEXIST);
		assert_outcome(work(f, ORDERS, 9, false), -EEXIST);
	}
}

static void dead_letter__comes_back_to_a_follower_many_times(void **state)
{
	struct fixture *f = *state;

	for (uint64_t lsn = 1; lsn < 20; lsn++) {
		assert_ok(work(f, AUDIT, lsn, false));
		assert_ok(work(f, ORDERS, lsn, true));
	}
}

static void copy__is_refused_by_a_follower_after_other_failures(void **state)
{
	struct fixture *f = *state;

	assert_ok(work(f, AUDIT, 7, false));
	/* The second try succeeds, so there is no dead letter. */
	assert_ok(work(f, ORDERS, 7, true));
	assert_ok(work(f, ORDERS, 7, false));
	assert_outcome(work(f, AUDIT, 8, false), -EEXIST);
	/* A refused copy is a dead letter, too. */
	assert_outcome(work(f, ORDERS, 8, true), -EEXIST);
	assert_outcome(work(f, AUDIT, 8, false), -EEXIST);
}

/* fabric/secret.h says how many others may come in between. */
static void copy__is_refused_after_many_others(void **state)
{
	enum { COUNT = 20000, BETWEEN = 16000 };
	struct fixture *f = *state;
	uint8_t (*sealed)[SEALED_BYTES] = malloc(COUNT * sizeof(*sealed));
	unsigned missed = 0;

	assert_non_null(sealed);
	for (unsigned i = 0; i < COUNT; i++) {
		petal_secret_seal(f->producer, TEXT, TEXT_BYTES, sealed[i]);
		assert_ok(unseal_by(f, f->consumer, sealed[i], SEALED_BYTES,
				    i + 1));
		if (i >= BETWEEN)
			missed += unseal_by(f, f->consumer, sealed[i - BETWEEN],
					    SEALED_BYTES, COUNT + i) != -EEXIST;
	}
	assert_true(missed < (COUNT - BETWEEN) / 100);
	free(sealed);
}

static void change_keys(struct fixture *f, unsigned count, unsigned first)
{
	struct petal_seal_keys keys;
	uint8_t key[PETAL_SEAL_KEY_BYTES];

	assert_ok(petal_seal_keys_load(f->path, &keys));
	while (keys.count < count)
		randombytes_buf(keys.keys[keys.count++], sizeof(key));
	keys.count = count;
	memcpy(key, keys.keys[first], sizeof(key));
	memcpy(keys.keys[first], keys.keys[0], sizeof(key));
	memcpy(keys.keys[0], key, sizeof(key));
	assert_ok(petal_seal_keys_store(f->path, &keys));
}

static void keys__change_while_both_sides_run(void **state)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(10));
	struct fixture *f = *state;
	struct petal_secret *old;
	uint8_t name[4];

	/* A message by the old key, and then one by the new key. */
	memcpy(name, f->sealed + 4, sizeof(name));
	change_keys(f, 2, 1);
	assert_ok(unseal(f, 1));
	while (memcmp(name, f->sealed + 4, sizeof(name)) == 0) {
		nanosleep(&pause, NULL);
		petal_secret_seal(f->producer, TEXT, TEXT_BYTES, f->sealed);
	}
	assert_ok(unseal(f, 2));
	/* A third one, which the consumer has never seen. */
	memcpy(name, f->sealed + 4, sizeof(name));
	change_keys(f, 3, 2);
	old = load(f, ORDERS, NULL);
	petal_secret_seal(old, TEXT, TEXT_BYTES, f->sealed);
	assert_memory_not_equal(name, f->sealed + 4, sizeof(name));
	assert_ok(unseal(f, 3));
	/* Without that one, its messages are refused; a file that is none changes nothing. */
	change_keys(f, 3, 2);
	change_keys(f, 2, 0);
	for (unsigned i = 0; i < 3000 && unseal(f, 3) == 0; i++)
		nanosleep(&pause, NULL);
	assert_outcome(unseal(f, 3), -ENOKEY);
	assert_ok(truncate(f->path, 64));
	assert_outcome(unseal(f, 3), -ENOKEY);
	petal_secret_seal(f->consumer, TEXT, TEXT_BYTES, f->sealed);
	assert_ok(unseal(f, 4));
	petal_secret_free(old);
}

static void keys__for_all_eyes_are_refused(void **state)
{
	struct fixture *f = *state;
	struct petal_seal_keys keys;
	struct petal_secret *none;
	struct stat file;

	change_keys(f, PETAL_SEAL_KEYS_MAX, 0);
	assert_ok(stat(f->path, &file));
	assert_int_equal(file.st_mode & 07777, 0600);
	assert_int_equal(file.st_size, 65 * PETAL_SEAL_KEYS_MAX);
	/* This one may have only one key. */
	assert_outcome(petal_seal_key_load(f->path, keys.keys[0]),
		       -PETAL_ECORRUPT);
	assert_ok(chmod(f->path, 0640));
	assert_outcome(petal_secret_load(f->path, &f->ring, 1, NULL, &none),
		       -EPERM);
	assert_outcome(petal_seal_keys_load(f->path, &keys), -EPERM);
	keys.count = 0;
	assert_outcome(petal_seal_keys_store(f->path, &keys), -EINVAL);
}

static void nonce__is_never_used_twice(void **state)
{
	struct fixture *f = *state;
	uint8_t next[SEALED_BYTES], child[SEALED_BYTES];
	int ends[2], status;
	pid_t pid;

	petal_secret_seal(f->producer, TEXT, TEXT_BYTES, next);
	assert_memory_equal(next + 8, f->sealed + 8, 16);
	assert_memory_not_equal(next + 24, f->sealed + 24, 8);
	/* Parent and child would go on with the same number. */
	assert_ok(pipe(ends));
	pid = fork();
	assert_true(pid >= 0);
	petal_secret_seal(f->producer, TEXT, TEXT_BYTES, next);
	if (pid == 0)
		_exit(write(ends[1], next, sizeof(next)) != sizeof(next));
	assert_int_equal(read(ends[0], child, sizeof(child)), sizeof(child));
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
	assert_memory_not_equal(next + 12, child + 12, 12);
	assert_ok(unseal_by(f, f->consumer, child, sizeof(child), 2));
	close(ends[0]);
	close(ends[1]);
}

/*
 * This message was made from the description in fabric/secret.h, by Python's BLAKE2b and by
 * libsodium.
 */
static void format__stays(void **state)
{
	static const char hex[] =
		"505453316dfdcd5aeb1e8e410102030405060708090a0b0c2a000000"
		"00000000604d4d0f0d28685f8e1cbb01daf6b8e0f29497ed64fc6ef0"
		"7143085c";
	struct fixture *f = *state;
	struct petal_seal_keys keys = { .count = 1 };
	struct petal_secret *secret;
	uint8_t sealed[SEALED_BYTES];
	size_t length = 0;

	memset(keys.keys[0], 0xa5, sizeof(keys.keys[0]));
	assert_ok(petal_seal_keys_store(f->path, &keys));
	secret = load(f, ORDERS, NULL);
	assert_ok(sodium_hex2bin(sealed, sizeof(sealed), hex, strlen(hex), NULL,
				 &length, NULL));
	assert_int_equal(length, sizeof(sealed));
	assert_ok(unseal_by(f, secret, sealed, sizeof(sealed), 1));
	assert_memory_equal(f->text, TEXT, TEXT_BYTES);
	petal_secret_free(secret);
}

/* Signatures. */

#define SIGNED_BYTES (TEXT_BYTES + PETAL_SECRET_SIGNED_BYTES)
#define HEAD_BYTES 32u
#define MAC_BYTES 16u

struct signing {
	char signers[300];
	uint8_t sealed[SIGNED_BYTES];
	uint8_t text[SIGNED_BYTES];
	struct petal_secret_origin origin;
};

/* Lets the producer sign as a new originator. Returns its line for the signers. */
static struct petal_roster_entry identify(struct fixture *f, const char *name)
{
	struct petal_roster_entry entry = { .name = "" };
	char path[300];

	strcpy(entry.name, name);
	snprintf(path, sizeof(path), "%s/%s", f->dir, name);
	assert_ok(petal_seal_key_create(path));
	assert_ok(petal_secret_public_key(path, entry.key));
	assert_ok(petal_secret_identify(f->producer, path));
	return entry;
}

/* The consumer trusts ada, who has signed the text. */
static void begin_signing(struct fixture *f, struct signing *s)
{
	struct petal_roster_entry ada;

	assert_outcome(petal_secret_sign(f->producer, TEXT, TEXT_BYTES,
					 s->sealed),
		       -ENOKEY);
	ada = identify(f, "ada");
	snprintf(s->signers, sizeof(s->signers), "%s/signers", f->dir);
	assert_outcome(petal_secret_trust(f->consumer, s->signers), -ENOENT);
	assert_ok(petal_roster_put(s->signers, ada.name, &ada));
	assert_ok(petal_secret_trust(f->consumer, s->signers));
	assert_ok(petal_secret_sign(f->producer, TEXT, TEXT_BYTES, s->sealed));
}

static int verify(struct petal_secret *secret, struct signing *s,
		  const void *bytes, uint32_t length, uint64_t lsn)
{
	const struct petal_message message = { .bytes = bytes,
					       .length = length,
					       .lsn = lsn };
	int err;

	memset(s->text, 0, sizeof(s->text));
	err = petal_secret_verify(secret, &message, s->text, &s->origin);
	if (err < 0)
		assert_null(memmem(s->text, sizeof(s->text), "pay", 3));
	return err;
}

static void signature__names_the_originator(void **state)
{
	struct fixture *f = *state;
	struct petal_roster_entry bob;
	struct signing s;

	begin_signing(f, &s);
	assert_ok(verify(f->consumer, &s, s.sealed, SIGNED_BYTES, 1));
	assert_string_equal(s.origin.name, "ada");
	assert_int_equal(s.origin.length, TEXT_BYTES);
	assert_memory_equal(s.text, TEXT, TEXT_BYTES);
	assert_outcome(verify(f->consumer, &s, s.sealed, SIGNED_BYTES, 2),
		       -EEXIST);
	/* A consumer without signers gets the text, and no name. */
	assert_ok(verify(f->producer, &s, s.sealed, SIGNED_BYTES, 1));
	assert_string_equal(s.origin.name, "");
	assert_int_equal(s.origin.length, TEXT_BYTES);

	bob = identify(f, "bob");
	assert_ok(petal_secret_sign(f->producer, NULL, 0, s.sealed));
	assert_outcome(verify(f->consumer, &s, s.sealed,
			      PETAL_SECRET_SIGNED_BYTES, 3),
		       -EACCES);
	assert_ok(petal_roster_put(s.signers, bob.name, &bob));
	assert_ok(verify(f->consumer, &s, s.sealed, PETAL_SECRET_SIGNED_BYTES,
			 3));
	assert_string_equal(s.origin.name, "bob");
	assert_int_equal(s.origin.length, 0);
	assert_ok(petal_roster_put(s.signers, bob.name, NULL));
	while (verify(f->consumer, &s, s.sealed, PETAL_SECRET_SIGNED_BYTES,
		      3) != -EACCES)
		usleep(20000);
}

static void signature__that_is_missing_or_damaged_is_refused(void **state)
{
	struct fixture *f = *state;
	struct petal_message whole = { .length = SIGNED_BYTES };
	struct signing s;

	begin_signing(f, &s);
	assert_outcome(verify(f->consumer, &s, f->sealed, SEALED_BYTES, 1),
		       -ENOMSG);
	assert_outcome(unseal(f, 1), -ENOMSG);
	whole.bytes = s.sealed;
	assert_outcome(petal_secret_unseal(f->consumer, &whole, s.text),
		       -EPROTO);
	for (uint32_t length = 0; length < SIGNED_BYTES; length++)
		assert_true(verify(f->consumer, &s, s.sealed, length, 1) < 0);
	for (unsigned bit = 0; bit < SIGNED_BYTES * 8; bit++) {
		s.sealed[bit / 8] ^= (uint8_t)(1u << bit % 8);
		assert_true(verify(f->consumer, &s, s.sealed, SIGNED_BYTES, 1) <
			    0);
		s.sealed[bit / 8] ^= (uint8_t)(1u << bit % 8);
	}
	assert_int_equal(petal_load(&f->seen.refused, PETAL_RELAXED),
			 3 + SIGNED_BYTES * 9);
	s.sealed[3] = '1';
	assert_outcome(verify(f->producer, &s, s.sealed, SIGNED_BYTES, 1),
		       -PETAL_ECORRUPT);
}

/* Another holder of the queue's key follows the format in the header, and changes one byte. */
static void
signature__is_wrong_after_a_change_by_a_holder_of_the_key(void **state)
{
	enum { INNER_BYTES = SIGNED_BYTES - HEAD_BYTES - MAC_BYTES };
	struct fixture *f = *state;
	uint8_t key[PETAL_SEAL_KEY_BYTES], plain[HEAD_BYTES + INNER_BYTES];
	uint8_t forged[SIGNED_BYTES];
	struct signing s;

	begin_signing(f, &s);
	assert_ok(petal_seal_key_load(f->path, key));
	petal_seal_key_derive(key, "message shop/orders", key);
	memcpy(plain, s.sealed, HEAD_BYTES);
	assert_ok(crypto_aead_xchacha20poly1305_ietf_decrypt(
		plain + HEAD_BYTES, NULL, NULL, s.sealed + HEAD_BYTES,
		INNER_BYTES + MAC_BYTES, plain, 4, plain + 8, key));
	/* Session, sequence, text, public key and signature. */
	for (unsigned at = 12; at < sizeof(plain); at++) {
		bool is_key = at >= HEAD_BYTES + TEXT_BYTES &&
			      at < HEAD_BYTES + TEXT_BYTES +
					      PETAL_SECRET_PUBLIC_BYTES;

		plain[at] ^= 1;
		memcpy(forged, plain, HEAD_BYTES);
		crypto_aead_xchacha20poly1305_ietf_encrypt(
			forged + HEAD_BYTES, NULL, plain + HEAD_BYTES,
			INNER_BYTES, plain, 4, NULL, plain + 8, key);
		plain[at] ^= 1;
		assert_outcome(verify(f->consumer, &s, forged, SIGNED_BYTES, 1),
			       is_key ? -EACCES : -EKEYREJECTED);
	}
	assert_ok(verify(f->consumer, &s, s.sealed, SIGNED_BYTES, 2));
}

static void reason__is_said_for_each_error(void **state)
{
	static const int errors[] = { -EBADMSG,        -ENOKEY, -EXDEV,
				      -PETAL_ECORRUPT, -EEXIST, -EPROTO,
				      -ENOMSG,         -EACCES, -EKEYREJECTED };

	(void)state;
	/* A dead letter has room for 63 letters (actors/deadletter.h). */
	for (unsigned i = 0; i < sizeof(errors) / sizeof(errors[0]); i++) {
		const char *reason = petal_secret_reason(errors[i]);

		assert_true(strncmp(reason, "message ", 8) == 0);
		assert_true(strlen(reason) < 64);
	}
}

static uint64_t seal_with_id(struct fixture *f, uint64_t id, const char *text)
{
	petal_secret_set_id(f->producer, id);
	petal_secret_seal(f->producer, text, TEXT_BYTES, f->sealed);
	return petal_digest(f->sealed, SEALED_BYTES, 0);
}

static void digest__compares_the_texts_of_one_id_and_key(void **state)
{
	struct fixture *f = *state;
	const uint64_t first = seal_with_id(f, 7, TEXT);

	assert_ok(unseal(f, 1));
	assert_int_equal(seal_with_id(f, 7, TEXT), first);
	assert_ok(unseal(f, 2));
	assert_true(petal_digests_differ(seal_with_id(f, 7, "pay 6 to ada"),
					 first));
	assert_int_not_equal(seal_with_id(f, 8, TEXT), first);
	petal_secret_seal(f->producer, TEXT, TEXT_BYTES, f->sealed);
	assert_int_equal(petal_digest(f->sealed, SEALED_BYTES, 0), 0);
	change_keys(f, 3, 2);
	petal_secret_free(f->producer);
	f->producer = load(f, ORDERS, NULL);
	assert_false(petal_digests_differ(seal_with_id(f, 7, TEXT), first));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(message__of_each_length_comes_out_as_it_went_in),
		TEST(digest__compares_the_texts_of_one_id_and_key),
		TEST(message__every_flipped_bit_is_refused),
		TEST(message__every_shorter_length_is_refused),
		TEST(message__is_good_for_its_queue_and_those_that_follow),
		TEST(copy__is_refused_until_the_first_is_forgotten),
		TEST(dead_letter__comes_back_to_a_follower_in_any_order),
		TEST(dead_letter__comes_back_to_a_follower_many_times),
		TEST(copy__is_refused_by_a_follower_after_other_failures),
		TEST(copy__is_refused_after_many_others),
		TEST(keys__change_while_both_sides_run),
		TEST(keys__for_all_eyes_are_refused),
		TEST(nonce__is_never_used_twice),
		TEST(format__stays),
		TEST(signature__names_the_originator),
		TEST(signature__that_is_missing_or_damaged_is_refused),
		TEST(signature__is_wrong_after_a_change_by_a_holder_of_the_key),
		TEST(reason__is_said_for_each_error),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
