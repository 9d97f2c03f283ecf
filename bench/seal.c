/* SPDX-License-Identifier: Apache-2.0 */
/*
 * seal - what it costs to seal and to unseal a message, beside bare libsodium
 *
 * The question: how much longer do petal_secret_seal() and petal_secret_unseal()
 * (fabric/secret.h) take than the cipher alone, XChaCha20-Poly1305? Both do the same
 * encryption, with the same libsodium. Ours also choose the nonce, look for changes of the
 * key file, write and check the head, copy what they unseal out of shared memory, and refuse
 * copies.
 *
 * The questions sign and verify add a signature of the originator. Their floor is the cipher,
 * BLAKE2b-512 of the text, and Ed25519 of that hash.
 *
 * In each round the cipher runs before and after ours. A row's samples are the rounds, each
 * the mean of its messages, which take turns in 512 KiB of memory. All times are CPU time,
 * because there is no ring and no other party.
 */
#include <errno.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "bench/method/options.h"
#include "bench/method/ratios.h"
#include "bench/method/row.h"
#include "fabric/auth/roster.h"
#include "fabric/secret.h"
#include "shm/clock.h"

#define TURNS_BYTES (512u << 10)
#define ROUND_BYTES \
	(2u << 20) /* and a message costs as much as HEAD_BYTES more */
#define HEAD_BYTES 512u
#define SIGNED_MAX 32u /* messages in a leg, because signatures are slow */
#define BYTES_MAX (1u << 20)
#define NONCE_BYTES crypto_aead_xchacha20poly1305_ietf_NPUBBYTES

struct seals {
	uint32_t bytes; /* of a message */
	uint32_t turns;
	uint32_t count; /* of messages in a leg */
	uint8_t *texts;
	uint8_t *sealed; /* each with PETAL_SECRET_SIGNED_BYTES more than its text */
	uint8_t *out;
	struct petal_secret *secret;
	struct petal_secret *signer; /* also demands signatures */
	uint8_t key[crypto_aead_xchacha20poly1305_ietf_KEYBYTES];
	uint8_t nonce[NONCE_BYTES];
	uint8_t public_key[crypto_sign_PUBLICKEYBYTES];
	uint8_t signing_key[crypto_sign_SECRETKEYBYTES];
};

static _Alignas(64) struct petal_secret_seen seen;

static uint8_t *sealed_at(const struct seals *seals, uint32_t turn)
{
	return seals->sealed +
	       (size_t)turn * (seals->bytes + PETAL_SECRET_SIGNED_BYTES);
}

/* Each of these calls returns 0 if it has done its work. */

static int seal_bare(struct seals *seals, uint32_t turn)
{
	sodium_increment(seals->nonce, sizeof(seals->nonce));
	return crypto_aead_xchacha20poly1305_ietf_encrypt(
		seals->out, NULL, seals->texts + (size_t)turn * seals->bytes,
		seals->bytes, NULL, 0, NULL, seals->nonce, seals->key);
}

static int seal_ours(struct seals *seals, uint32_t turn)
{
	petal_secret_seal(seals->secret,
			  seals->texts + (size_t)turn * seals->bytes,
			  seals->bytes, seals->out);
	return 0;
}

static int unseal_bare(struct seals *seals, uint32_t turn)
{
	return crypto_aead_xchacha20poly1305_ietf_decrypt(
		seals->out, NULL, NULL, sealed_at(seals, turn),
		seals->bytes + crypto_aead_xchacha20poly1305_ietf_ABYTES, NULL,
		0, seals->nonce, seals->key);
}

static int unseal_ours(struct seals *seals, uint32_t turn)
{
	const struct petal_message message = {
		.bytes = sealed_at(seals, turn),
		.length = seals->bytes + PETAL_SECRET_BYTES,
		.lsn = turn + 1,
	};

	return petal_secret_unseal(seals->secret, &message, seals->out);
}

/* The signature follows the cipher's MAC. */
static void sign_into(struct seals *seals, uint32_t turn, uint8_t *to)
{
	const uint8_t *text = seals->texts + (size_t)turn * seals->bytes;
	uint8_t hash[crypto_generichash_BYTES_MAX];
	unsigned long long length;

	crypto_aead_xchacha20poly1305_ietf_encrypt(to, &length, text,
						   seals->bytes, NULL, 0, NULL,
						   seals->nonce, seals->key);
	crypto_generichash(hash, sizeof(hash), text, seals->bytes, NULL, 0);
	crypto_sign_detached(to + length, NULL, hash, sizeof(hash),
			     seals->signing_key);
}

static int sign_bare(struct seals *seals, uint32_t turn)
{
	sodium_increment(seals->nonce, sizeof(seals->nonce));
	sign_into(seals, turn, seals->out);
	return 0;
}

static int sign_ours(struct seals *seals, uint32_t turn)
{
	return petal_secret_sign(seals->signer,
				 seals->texts + (size_t)turn * seals->bytes,
				 seals->bytes, seals->out);
}

static int verify_bare(struct seals *seals, uint32_t turn)
{
	uint8_t hash[crypto_generichash_BYTES_MAX];

	if (unseal_bare(seals, turn) != 0)
		return -1;
	crypto_generichash(hash, sizeof(hash), seals->out, seals->bytes, NULL,
			   0);
	return crypto_sign_verify_detached(
		sealed_at(seals, turn) + seals->bytes +
			crypto_aead_xchacha20poly1305_ietf_ABYTES,
		hash, sizeof(hash), seals->public_key);
}

static int verify_ours(struct seals *seals, uint32_t turn)
{
	const struct petal_message message = {
		.bytes = sealed_at(seals, turn),
		.length = seals->bytes + PETAL_SECRET_SIGNED_BYTES,
		.lsn = turn + 1,
	};
	struct petal_secret_origin origin;

	return petal_secret_verify(seals->signer, &message, seals->out,
				   &origin);
}

typedef int seal_call(struct seals *seals, uint32_t turn);

static const struct question {
	const char *name;
	seal_call *bare;
	seal_call *ours;
	bool is_signed;
} questions[] = {
	{ "seal", seal_bare, seal_ours, false },
	{ "unseal", unseal_bare, unseal_ours, false },
	{ "sign", sign_bare, sign_ours, true },
	{ "verify", verify_bare, verify_ours, true },
};

/* Each contender unseals what it has sealed itself. */
static void prepare(struct seals *seals, seal_call *call)
{
	for (uint32_t i = 0; i < seals->turns; i++) {
		const uint8_t *text = seals->texts + (size_t)i * seals->bytes;

		if (call == unseal_bare)
			crypto_aead_xchacha20poly1305_ietf_encrypt(
				sealed_at(seals, i), NULL, text, seals->bytes,
				NULL, 0, NULL, seals->nonce, seals->key);
		if (call == unseal_ours)
			petal_secret_seal(seals->secret, text, seals->bytes,
					  sealed_at(seals, i));
		if (call == verify_bare)
			sign_into(seals, i, sealed_at(seals, i));
		if (call == verify_ours)
			petal_secret_sign(seals->signer, text, seals->bytes,
					  sealed_at(seals, i));
	}
}

/* Nobody else's work counts. */
static uint64_t cpu_ns(void)
{
	struct timespec used;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
	return (uint64_t)used.tv_sec * PETAL_S(1) + (uint64_t)used.tv_nsec;
}

static int leg(struct seals *seals, seal_call *call, double *ret_ns)
{
	uint64_t begun_ns;
	int err = 0;

	prepare(seals, call);
	for (uint32_t i = 0; err == 0 && i < seals->turns; i++)
		err = call(seals, i);
	/* Messages are new, as far as there are enough of them. */
	memset(&seen, 0, sizeof(seen));
	begun_ns = cpu_ns();
	for (uint32_t i = 0; err == 0 && i < seals->count; i++)
		err = call(seals, i % seals->turns);
	*ret_ns = (double)(cpu_ns() - begun_ns) / seals->count;
	return err == 0 ? 0 : -EPROTO;
}

static int print(struct petal_row_sink *sink, const struct seals *seals,
		 const struct question *question, unsigned rounds,
		 const struct petal_histogram *samples,
		 struct petal_ratios *ratios)
{
	char note[160] = "";
	struct petal_row row;

	petal_row_init(&row, "seal");
	row.question = question->name;
	row.impl = ratios == NULL ? "libsodium" : "petalith";
	row.version = ratios == NULL ? sodium_version_string() : "";
	row.floor = ratios == NULL;
	row.wait = "spin";
	row.bytes = seals->bytes;
	row.rounds = rounds;
	petal_row_take(&row, samples);
	row.cpu_ns_per_msg = (double)row.p50_ns;
	row.msgs_per_s = 1e9 / (double)row.p50_ns;
	if (ratios != NULL) {
		petal_ratios_note(ratios, false, note, sizeof(note));
		row.floor_ratio = petal_ratios_median(ratios);
	}
	row.note = note;
	return petal_row_print(sink, &row);
}

static int compare(struct petal_row_sink *sink, struct seals *seals,
		   const struct question *question, unsigned rounds)
{
	struct petal_histogram bare, ours;
	struct petal_ratios ratios;
	double before_ns, ours_ns, after_ns;
	int err = petal_ratios_init(&ratios, rounds);

	petal_histogram_init(&bare);
	petal_histogram_init(&ours);
	for (unsigned i = 0; err == 0 && i < rounds; i++) {
		err = leg(seals, question->bare, &before_ns);
		if (err == 0)
			err = leg(seals, question->ours, &ours_ns);
		if (err == 0)
			err = leg(seals, question->bare, &after_ns);
		if (err < 0)
			break;
		petal_histogram_record(&bare, (uint64_t)before_ns);
		petal_histogram_record(&bare, (uint64_t)after_ns);
		petal_histogram_record(&ours, (uint64_t)ours_ns);
		petal_ratios_add(&ratios, ours_ns, before_ns, after_ns);
	}
	if (err == 0)
		err = print(sink, seals, question, rounds, &bare, NULL);
	if (err == 0)
		err = print(sink, seals, question, rounds, &ours, &ratios);
	petal_ratios_fini(&ratios);
	return err;
}

/* The queue's key file serves as the originator's, too. */
static int load_signer(struct petal_secret *signer, const char *path)
{
	struct petal_roster_entry entry = { .name = "bench" };
	char signers[PATH_MAX];
	int err = petal_secret_identify(signer, path);

	snprintf(signers, sizeof(signers), "%s.pub", path);
	if (err == 0)
		err = petal_secret_public_key(path, entry.key);
	if (err == 0)
		err = petal_roster_put(signers, entry.name, &entry);
	if (err == 0)
		err = petal_secret_trust(signer, signers);
	unlink(signers);
	return err;
}

static int load_key(struct seals *seals)
{
	static struct petal_ring ring = { .name = "bench" };
	const char *parent = getenv("TMPDIR");
	char path[256];
	int err;

	ring.log.geometry.queue_count = 1;
	strcpy(ring.log.geometry.queues[0].name, "bench");
	snprintf(path, sizeof(path), "%s/petal-bench-seal.%d",
		 parent == NULL ? "/tmp" : parent, getpid());
	err = petal_seal_key_create(path);
	if (err == 0)
		err = petal_secret_load(path, &ring, 1, &seen, &seals->secret);
	if (err == 0)
		err = petal_secret_load(path, &ring, 1, &seen, &seals->signer);
	if (err == 0)
		err = load_signer(seals->signer, path);
	unlink(path);
	return err;
}

static int measure(struct petal_row_sink *sink,
		   const struct petal_options *options, uint32_t bytes)
{
	struct seals seals = {
		.bytes = bytes,
		.turns = bytes >= TURNS_BYTES ? 1 : TURNS_BYTES / bytes,
		.count = ROUND_BYTES / (bytes + HEAD_BYTES) + 2,
	};
	size_t size = (size_t)seals.turns * (bytes + PETAL_SECRET_SIGNED_BYTES);
	int err = load_key(&seals);

	if (seals.turns > 4096)
		seals.turns = 4096;
	randombytes_buf(seals.key, sizeof(seals.key));
	crypto_sign_keypair(seals.public_key, seals.signing_key);
	seals.texts = calloc(1, size);
	seals.sealed = calloc(1, size);
	seals.out = calloc(1, bytes + PETAL_SECRET_SIGNED_BYTES);
	if (err == 0 &&
	    (seals.texts == NULL || seals.sealed == NULL || seals.out == NULL))
		err = -ENOMEM;
	for (unsigned i = 0;
	     err == 0 && i < sizeof(questions) / sizeof(questions[0]); i++) {
		if (questions[i].is_signed && seals.count > SIGNED_MAX)
			seals.count = SIGNED_MAX;
		if (questions[i].is_signed && seals.turns > seals.count)
			seals.turns = seals.count;
		if (petal_options_want(options->only, questions[i].name))
			err = compare(sink, &seals, &questions[i],
				      options->rounds);
	}
	free(seals.texts);
	free(seals.sealed);
	free(seals.out);
	petal_secret_free(seals.secret);
	petal_secret_free(seals.signer);
	return err;
}

static int measure_all(struct petal_row_sink *sink,
		       const struct petal_options *options)
{
	int err = 0;

	if (options->bytes != 0)
		return measure(sink, options, (uint32_t)options->bytes);
	for (uint32_t bytes = 64; err == 0 && bytes <= BYTES_MAX; bytes *= 4)
		err = measure(sink, options, bytes);
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.bytes_max = BYTES_MAX,
		.bytes_help = "length of a message; 64 B to 1 MiB unless said",
		.rounds = 100,
		.quick_rounds = 20,
	};

	if (sodium_init() < 0)
		return 1;
	return petal_options_main("seal", &form, argc, argv, measure_all);
}
