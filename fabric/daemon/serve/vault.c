/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/serve/vault.h"

#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/daemon/storage/files.h"
#include "fabric/daemon/host/logging.h"
#include "fabric/front/rights.h"
#include "fabric/front/store.h"
#include "fabric/replica/core/cas.h"
#include "shm/clock.h"

#define PREFIX "vault/"
#define FILE_PREFIX "vault-"
#define SPILL_PREFIX "sealed/"
#define SCRUB_KEY "vault-scrub"
#define CLIENT_KEYS FRONT_STORE_PREFIX FRONT_KEY_PREFIX
#define MAGIC "PVL1"
#define KEY_BYTES PETAL_SEAL_KEY_BYTES
#define ID_CHARS 16u
#define NAME_BYTES (sizeof(PREFIX) + ID_CHARS)
#define SLOTS_MAX 72u
#define OPEN_MAX 16u
#define BASE64 sodium_base64_VARIANT_URLSAFE_NO_PADDING
#define LOOK_NS PETAL_MS(500)
/* Values of the largest size: one segment of the log, two snapshots, and the entries they keep. */
#define SCRUB_WRITES 1100u

struct slot {
	uint8_t owner[8];
	uint8_t box[crypto_box_MACBYTES + KEY_BYTES];
};

/* A value of the registry, which ends with its last slot. */
struct stored {
	char magic[4];
	uint8_t public_key[KEY_BYTES];
	struct slot slots[SLOTS_MAX];
};

static_assert(offsetof(struct stored, slots) == 36 &&
		      sizeof(struct slot) == 56 &&
		      sizeof(struct stored) <= PETAL_REGISTRY_VALUE_MAX,
	      "layout");

struct vault {
	char name[NAME_BYTES];
	uint64_t version;
	unsigned count; /* of slots */
	struct stored stored;
};

struct sealed {
	uint8_t nonce[crypto_aead_xchacha20poly1305_ietf_NPUBBYTES];
	uint8_t text[FRONT_KEY_SECRET_CHARS +
		     crypto_aead_xchacha20poly1305_ietf_ABYTES];
};

struct pair {
	uint8_t public_key[KEY_BYTES], secret_key[KEY_BYTES];
};

/* The keys of an open vault. */
struct opener {
	uint8_t seed[KEY_BYTES], data_key[KEY_BYTES];
	struct pair pair;
	bool is_filed; /* its file is as it should be */
};

struct daemon_vaults {
	struct pair shared; /* derived from the cluster's key */
	struct opener open[OPEN_MAX];
	unsigned opened;
	uint64_t look_ns;
	uint64_t sealed_revision; /* at which no secret was left to encrypt */
	unsigned scrubbed;
	bool is_busy; /* a swap is under way */
};

/* A vault and a node's key only ever encrypt one message, so the nonce is constant. */
static const uint8_t slot_nonce[crypto_box_NONCEBYTES];

static void derive_pair(const uint8_t seed[KEY_BYTES], struct pair *ret_pair)
{
	petal_seal_key_derive(seed, "key pair of a vault",
			      ret_pair->secret_key);
	crypto_scalarmult_base(ret_pair->public_key, ret_pair->secret_key);
}

static bool prepare(struct daemon *d)
{
	if (d->vaults == NULL &&
	    (d->vaults = calloc(1, sizeof(*d->vaults))) != NULL)
		derive_pair(d->tokens.keyring.cluster_key, &d->vaults->shared);
	return d->vaults != NULL;
}

/* Slots. */

/* The public keys that should open each vault; NULL after the last one. */
static const uint8_t *reader_at(const struct daemon *d, unsigned i)
{
	const struct petal_keyring *keyring = &d->tokens.keyring;
	unsigned count = keyring->has_pair ? keyring->roster.count : 0;

	if (i < count)
		return keyring->roster.entries[i].key;
	return i == count && !keyring->calls_by_pair
		       ? d->vaults->shared.public_key
		       : NULL;
}

static bool is_for(const struct slot *slot, const uint8_t *key)
{
	return memcmp(slot->owner, key, sizeof(slot->owner)) == 0;
}

static const struct slot *find_slot(const struct vault *vault,
				    const uint8_t *key)
{
	for (unsigned i = 0; i < vault->count; i++) {
		if (is_for(&vault->stored.slots[i], key))
			return &vault->stored.slots[i];
	}
	return NULL;
}

/* Rosters differ while an operator copies them, so a slot is only given up for lack of room. */
static struct slot *claim_slot(const struct daemon *d, struct vault *vault)
{
	if (vault->count < SLOTS_MAX)
		return &vault->stored.slots[vault->count++];
	for (unsigned i = 0; i < SLOTS_MAX; i++) {
		unsigned at = 0;

		while (reader_at(d, at) != NULL &&
		       !is_for(&vault->stored.slots[i], reader_at(d, at)))
			at++;
		if (reader_at(d, at) == NULL)
			return &vault->stored.slots[i];
	}
	return NULL;
}

/* Returns whether the vault has changed. */
static bool add_slots(const struct daemon *d, struct vault *vault,
		      const struct opener *opener)
{
	bool has_changed = false;
	const uint8_t *key;

	for (unsigned i = 0; (key = reader_at(d, i)) != NULL; i++) {
		struct slot slot, *place;

		if (find_slot(vault, key) != NULL ||
		    crypto_box_easy(slot.box, opener->seed, KEY_BYTES,
				    slot_nonce, key,
				    opener->pair.secret_key) != 0 ||
		    (place = claim_slot(d, vault)) == NULL)
			continue;
		memcpy(slot.owner, key, sizeof(slot.owner));
		*place = slot;
		has_changed = true;
	}
	return has_changed;
}

/* Vaults. */

/* The name does not depend on the order of the roster. */
static void name_newest(const struct daemon *d, char ret_name[NAME_BYTES])
{
	uint8_t sum[KEY_BYTES] = { 0 }, hash[KEY_BYTES];

	for (unsigned i = 0; reader_at(d, i) != NULL; i++)
		sodium_add(sum, reader_at(d, i), KEY_BYTES);
	crypto_generichash(hash, sizeof(hash), sum, sizeof(sum), NULL, 0);
	sodium_bin2hex(stpcpy(ret_name, PREFIX), ID_CHARS + 1, hash,
		       ID_CHARS / 2);
}

static const char *id_of(const struct vault *vault)
{
	return vault->name + strlen(PREFIX);
}

/* Reads the vault that has vault->name. */
static int load(struct daemon *d, struct vault *vault)
{
	const size_t head = offsetof(struct stored, slots);
	uint32_t length;
	int err = petal_registry_get(d->node.registry, vault->name,
				     &vault->stored, sizeof(vault->stored),
				     &length, &vault->version);

	if (err < 0)
		return err;
	if (length < head ||
	    memcmp(vault->stored.magic, MAGIC, strlen(MAGIC)) != 0 ||
	    strspn(id_of(vault), "0123456789abcdef") != ID_CHARS)
		return -ENOKEY;
	vault->count = (unsigned)((length - head) / sizeof(struct slot));
	return 0;
}

static struct daemon_swap *save(struct daemon *d, const struct vault *vault,
				void (*done)(struct replica *,
					     const struct daemon_swap *, int))
{
	return replica_swaps_add(
		&d->node, DAEMON_SWAP_VALUE, done, vault->name, vault->version,
		(const char *)&vault->stored,
		(uint32_t)(offsetof(struct stored, slots) +
			   vault->count * sizeof(struct slot)));
}

static bool open_slot(const struct vault *vault, const uint8_t *public_key,
		      const uint8_t *secret_key, uint8_t ret_seed[KEY_BYTES])
{
	const struct slot *slot = find_slot(vault, public_key);

	return slot != NULL &&
	       crypto_box_open_easy(ret_seed, slot->box, sizeof(slot->box),
				    slot_nonce, vault->stored.public_key,
				    secret_key) == 0;
}

static void name_file(const struct vault *vault, char ret_name[NAME_BYTES])
{
	snprintf(ret_name, NAME_BYTES, FILE_PREFIX "%.16s", id_of(vault));
}

static bool read_file(struct daemon *d, const struct vault *vault,
		      uint8_t ret_seed[KEY_BYTES])
{
	char name[NAME_BYTES];

	name_file(vault, name);
	return !d->node.hang.is_hung &&
	       daemon_files_read(&d->node, name, ret_seed, KEY_BYTES) ==
		       KEY_BYTES;
}

static bool opens(const struct opener *opener, const struct vault *vault)
{
	return memcmp(opener->pair.public_key, vault->stored.public_key,
		      KEY_BYTES) == 0;
}

/* Returns NULL, or keys that are valid until the next call. */
static struct opener *open_vault(struct daemon *d, const struct vault *vault)
{
	const struct petal_keyring *keyring = &d->tokens.keyring;
	struct daemon_vaults *vaults = d->vaults;
	struct opener *opener;
	uint8_t seed[KEY_BYTES];

	for (unsigned i = 0; i < OPEN_MAX && i < vaults->opened; i++) {
		if (opens(&vaults->open[i], vault))
			return &vaults->open[i];
	}
	if (!(keyring->has_pair && open_slot(vault, keyring->public_key,
					     keyring->secret_key, seed)) &&
	    !(keyring->has_cluster_key &&
	      open_slot(vault, vaults->shared.public_key,
			vaults->shared.secret_key, seed)) &&
	    !read_file(d, vault, seed))
		return NULL;
	opener = &vaults->open[vaults->opened++ % OPEN_MAX];
	opener->is_filed = false;
	memcpy(opener->seed, seed, KEY_BYTES);
	sodium_memzero(seed, sizeof(seed));
	derive_pair(opener->seed, &opener->pair);
	petal_seal_key_derive(opener->seed, "secrets of clients",
			      opener->data_key);
	return opens(opener, vault) ? opener : NULL;
}

/* Only a node without a key pair has the file. */
static void update_file(struct daemon *d, const struct vault *vault,
			struct opener *opener)
{
	const struct petal_keyring *keyring = &d->tokens.keyring;
	uint8_t seed[KEY_BYTES];
	char name[NAME_BYTES];
	bool exists;

	if (opener->is_filed || d->node.hang.is_hung)
		return;
	name_file(vault, name);
	exists = read_file(d, vault, seed) &&
		 sodium_memcmp(seed, opener->seed, KEY_BYTES) == 0;
	sodium_memzero(seed, sizeof(seed));
	if (!keyring->has_pair)
		opener->is_filed = exists ||
				   daemon_files_replace(&d->node, name,
							opener->seed,
							KEY_BYTES) == 0;
	else if (find_slot(vault, keyring->public_key) != NULL)
		opener->is_filed = !exists ||
				   daemon_files_remove(&d->node, name) == 0;
}

struct daemon_swap *daemon_vault_create(struct daemon *d,
					void (*done)(struct replica *,
						     const struct daemon_swap *,
						     int))
{
	struct vault vault = { 0 };
	struct opener opener;

	name_newest(d, vault.name);
	randombytes_buf(opener.seed, KEY_BYTES);
	derive_pair(opener.seed, &opener.pair);
	memcpy(vault.stored.magic, MAGIC, sizeof(vault.stored.magic));
	memcpy(vault.stored.public_key, opener.pair.public_key, KEY_BYTES);
	add_slots(d, &vault, &opener);
	sodium_memzero(&opener, sizeof(opener));
	return save(d, &vault, done);
}

static int note_version(void *newest, const char *key, const void *value,
			uint32_t length, uint64_t version)
{
	(void)key;
	(void)value;
	(void)length;
	if (version > *(uint64_t *)newest)
		*(uint64_t *)newest = version;
	return 0;
}

static uint64_t newest_version(struct daemon *d, const char *prefix)
{
	uint64_t version = 0;

	petal_registry_each(d->node.registry, prefix, note_version, &version);
	return version;
}

uint64_t daemon_vault_version(struct daemon *d)
{
	return newest_version(d, PREFIX);
}

/* Secrets. Each is bound to the id of its key. */

static const char *text_of(const json_t *key, const char *field)
{
	const char *text = json_string_value(json_object_get(key, field));

	return text == NULL ? "" : text;
}

static int seal(struct daemon *d, json_t *key)
{
	const char *secret = text_of(key, "secret"), *id = text_of(key, "id");
	char text[ID_CHARS +
		  sodium_base64_ENCODED_LEN(sizeof(struct sealed), BASE64)];
	struct opener *opener;
	struct sealed sealed;
	struct vault vault;
	int err;

	if (strlen(secret) != FRONT_KEY_SECRET_CHARS)
		return -EINVAL;
	name_newest(d, vault.name);
	err = load(d, &vault);
	if (err == -ENOENT)
		return DAEMON_VAULT_NEEDED;
	if (err < 0 || (opener = open_vault(d, &vault)) == NULL)
		return -ENOKEY;
	update_file(d, &vault, opener);
	randombytes_buf(sealed.nonce, sizeof(sealed.nonce));
	crypto_aead_xchacha20poly1305_ietf_encrypt(
		sealed.text, NULL, (const uint8_t *)secret,
		FRONT_KEY_SECRET_CHARS, (const uint8_t *)id, strlen(id), NULL,
		sealed.nonce, opener->data_key);
	memcpy(text, id_of(&vault), ID_CHARS);
	sodium_bin2base64(text + ID_CHARS, sizeof(text) - ID_CHARS,
			  (const uint8_t *)&sealed, sizeof(sealed), BASE64);
	if (json_object_set_new(key, "sealed", json_string(text)) < 0)
		return -ENOKEY;
	json_object_del(key, "secret");
	return 0;
}

int daemon_vault_seal(struct daemon *d, json_t *key)
{
	if (json_object_get(key, "secret") == NULL)
		return 0;
	return prepare(d) ? seal(d, key) : -ENOKEY;
}

static bool decrypt(struct daemon *d, const json_t *key,
		    char ret_secret[FRONT_KEY_SECRET_CHARS])
{
	const char *text = text_of(key, "sealed"), *id = text_of(key, "id");
	const struct opener *opener;
	struct sealed sealed;
	struct vault vault;
	char spilled[256] = "";
	uint64_t version;
	uint32_t size;
	size_t length;

	if (strncmp(text, SPILL_PREFIX, strlen(SPILL_PREFIX)) == 0 &&
	    petal_registry_get(d->node.registry, text, spilled,
			       sizeof(spilled) - 1, &size, &version) == 0)
		text = spilled;
	snprintf(vault.name, sizeof(vault.name), PREFIX "%.16s", text);
	return prepare(d) && load(d, &vault) == 0 &&
	       (opener = open_vault(d, &vault)) != NULL &&
	       sodium_base642bin((uint8_t *)&sealed, sizeof(sealed),
				 text + ID_CHARS, strlen(text) - ID_CHARS, NULL,
				 &length, NULL, BASE64) == 0 &&
	       length == sizeof(sealed) &&
	       crypto_aead_xchacha20poly1305_ietf_decrypt(
		       (uint8_t *)ret_secret, NULL, NULL, sealed.text,
		       sizeof(sealed.text), (const uint8_t *)id, strlen(id),
		       sealed.nonce, opener->data_key) == 0;
}

void daemon_vault_unseal(struct daemon *d, json_t *key)
{
	char secret[FRONT_KEY_SECRET_CHARS];

	if (json_object_get(key, "sealed") == NULL)
		return;
	if (decrypt(d, key, secret))
		json_object_set_new(key, "secret",
				    json_stringn(secret, sizeof(secret)));
	else
		json_object_set_new(key, "locked", json_true());
	json_object_del(key, "sealed");
	sodium_memzero(secret, sizeof(secret));
}

/* Upkeep, with one swap at a time. A visit returns 1 when it has found work. */

static void swapped(struct replica *node, const struct daemon_swap *swap,
		    int status)
{
	struct daemon_vaults *vaults = daemon_of(node)->vaults;

	vaults->is_busy = false;
	if (status != 0)
		return;
	vaults->look_ns = 0;
	vaults->scrubbed =
		swap->kind == DAEMON_SWAP_BARRIER ? vaults->scrubbed + 1 : 0;
	if (swap->length == 0)
		daemon_say(
			DAEMON_INFO,
			"the secrets of older client keys are encrypted now");
	daemon_vault_step(daemon_of(node));
}

static void submit(struct daemon *d, enum daemon_swap_kind kind,
		   const char *key, uint64_t version, const char *value,
		   size_t length)
{
	d->vaults->is_busy = replica_swaps_add(&d->node, kind, swapped, key,
					       version, value,
					       (uint32_t)length) != NULL;
}

static int visit_vault(void *arg, const char *name, const void *value,
		       uint32_t length, uint64_t version)
{
	struct daemon *d = arg;
	struct opener *opener;
	struct vault vault;

	(void)value;
	(void)length;
	(void)version;
	snprintf(vault.name, sizeof(vault.name), "%s", name);
	if (load(d, &vault) < 0 || (opener = open_vault(d, &vault)) == NULL)
		return 0;
	update_file(d, &vault, opener);
	if (!add_slots(d, &vault, opener))
		return 0;
	d->vaults->is_busy = save(d, &vault, swapped) != NULL;
	return 1;
}

/* Moves the encrypted secret of a full key into a value of its own. Returns false until then. */
static bool spill(struct daemon *d, json_t *key, uint64_t version)
{
	const char *sealed = text_of(key, "sealed");
	char name[sizeof(SPILL_PREFIX) + 16];

	snprintf(name, sizeof(name), SPILL_PREFIX "%016" PRIx64, version);
	if (newest_version(d, name) != 0)
		return json_object_set_new(key, "sealed", json_string(name)) ==
		       0;
	submit(d, DAEMON_SWAP_VALUE, name, 0, sealed, strlen(sealed));
	return false;
}

static int visit_key(void *arg, const char *name, const void *value,
		     uint32_t length, uint64_t version)
{
	static const char field[] = "\"secret\":";
	char text[PETAL_REGISTRY_VALUE_MAX];
	struct daemon *d = arg;
	size_t size;
	json_t *key;
	int err;

	if (memmem(value, length, field, strlen(field)) == NULL)
		return 0;
	key = json_loadb(value, length, 0, NULL);
	err = seal(d, key);
	size = err == 0 ? json_dumpb(key, text, sizeof(text), JSON_COMPACT) : 0;
	if (size > sizeof(text))
		size = spill(d, key, version)
			       ? json_dumpb(key, text, sizeof(text),
					    JSON_COMPACT)
			       : 0;
	json_decref(key);
	if (err == -EINVAL || size > sizeof(text))
		return 0;
	if (err == DAEMON_VAULT_NEEDED)
		d->vaults->is_busy = daemon_vault_create(d, swapped) != NULL;
	else if (size > 0 && newest_version(d, SCRUB_KEY) == 0)
		submit(d, DAEMON_SWAP_VALUE, SCRUB_KEY, 0, "1", 1);
	else if (size > 0)
		submit(d, DAEMON_SWAP_VALUE, name, version, text, size);
	return 1;
}

static void migrate(struct daemon *d)
{
	static const char filler[PETAL_REGISTRY_VALUE_MAX];
	uint64_t revision = replica_swaps_revision(&d->node), scrub;

	if (revision != d->vaults->sealed_revision &&
	    petal_registry_each(d->node.registry, CLIENT_KEYS, visit_key, d) !=
		    0)
		return;
	d->vaults->sealed_revision = revision;
	scrub = newest_version(d, SCRUB_KEY);
	if (scrub != 0 && d->vaults->scrubbed < SCRUB_WRITES)
		submit(d, DAEMON_SWAP_BARRIER, "barrier", UINT64_MAX, filler,
		       sizeof(filler));
	else if (scrub != 0)
		submit(d, DAEMON_SWAP_VALUE, SCRUB_KEY, scrub, "", 0);
}

void daemon_vault_step(struct daemon *d)
{
	if (!d->node.checked || !prepare(d) || d->vaults->is_busy ||
	    d->node.now_ns < d->vaults->look_ns)
		return;
	d->vaults->look_ns = d->node.now_ns + LOOK_NS;
	if (petal_registry_each(d->node.registry, PREFIX, visit_vault, d) ==
		    0 &&
	    petal_registry_leader(d->node.registry) == d->node.config.self)
		migrate(d);
}

void daemon_vault_close(struct daemon *d)
{
	if (d->vaults != NULL)
		sodium_memzero(d->vaults, sizeof(*d->vaults));
	free(d->vaults);
	d->vaults = NULL;
}
