/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal key: makes the key file of a queue, and changes its keys while programs use it
 * (fabric/secret.h). The key pairs of nodes are in pairs.c.
 */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <libgen.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "fabric/cli/pipeline/address.h"
#include "fabric/auth/keyring.h"
#include "fabric/cli/local/pairs.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/secret.h"
#include "shm/error.h"

#define NAME_BYTES 4u

static void usage(FILE *to)
{
	fputs("Usage: petal key [--add | --next | --drop] FILE\n"
	      "       petal key --signer NAME FILE\n"
	      "       petal key --node CONFIG\n"
	      "       petal key --revoke NODE [--dir DIR]\n\n"
	      "Creates FILE with a new key for end-to-end encryption, as named by\n"
	      "'key = FILE' in [queue NAME] of a pipeline.\n\n"
	      "  --add      append a new key, which decrypts messages but encrypts none yet\n"
	      "  --next     encrypt with the last key from now on\n"
	      "  --drop     move the last key to FILE.dropped-NAME\n"
	      "  --signer NAME\n"
	      "             print the line of an originator for a queue's 'signers', and create\n"
	      "             its key FILE if that does not exist\n"
	      "  --node     print the public key of the node whose petald.conf is CONFIG,\n"
	      "             and create its key pair if it has none\n"
	      "  --revoke   make all nodes refuse the key pair of NODE, a name or a number\n"
	      "  --dir DIR  directory of another node that runs on this host\n"
	      "             (default " CLI_DIR_DEFAULT ")\n",
	      to);
}

static int fail(const char *path, const char *why)
{
	fprintf(stderr, "petal key: '%s': %s\n", path, why);
	return 1;
}

static int make(const char *path)
{
	int err = petal_seal_key_create(path);

	if (err == 0)
		return 0;
	return fail(path, err == -EEXIST ? "the file exists: --add adds a key "
					   "to it"
					 : petal_strerror(err));
}

static int print_signer(const char *name, const char *path)
{
	struct petal_roster_entry entry = { .name = "" };
	int err;

	if (!petal_roster_is_name(name)) {
		fprintf(stderr,
			"petal key: --signer is '%s', expected 1 to 31 letters, "
			"digits, '-', '_' or '.'\n",
			name);
		return 2;
	}
	if (access(path, F_OK) < 0 && make(path) != 0)
		return 1;
	err = petal_secret_public_key(path, entry.key);
	if (err < 0)
		return fail(path, petal_keyring_strerror(err));
	strcpy(entry.name, name);
	petal_roster_print(&entry, stdout);
	return 0;
}

/* NULL, or why not. */
static const char *change(struct petal_seal_keys *keys, int option)
{
	uint8_t last[PETAL_SEAL_KEY_BYTES];

	if (option == 'a') {
		if (keys->count == PETAL_SEAL_KEYS_MAX)
			return "the file has 8 keys already: --drop removes "
			       "the last one";
		randombytes_buf(keys->keys[keys->count++], sizeof(last));
		return NULL;
	}
	if (keys->count == 1)
		return "the file has only one key: --add adds another one";
	keys->count -= option == 'd';
	if (option == 'd')
		return NULL;
	memcpy(last, keys->keys[keys->count - 1], sizeof(last));
	memmove(keys->keys[1], keys->keys[0], (keys->count - 1) * sizeof(last));
	memcpy(keys->keys[0], last, sizeof(last));
	sodium_memzero(last, sizeof(last));
	return NULL;
}

/* The name that sealed messages have for their key: see fabric/secret.h. */
static const char *name_of(const uint8_t key[PETAL_SEAL_KEY_BYTES],
			   char ret_name[2 * NAME_BYTES + 1])
{
	uint8_t name[PETAL_SEAL_KEY_BYTES];

	petal_seal_key_derive(key, "name", name);
	return sodium_bin2hex(ret_name, 2 * NAME_BYTES + 1, name, NAME_BYTES);
}

/* Stores a key in a file of its own, because messages may still need this key. */
static int keep(const char *path, const uint8_t key[PETAL_SEAL_KEY_BYTES],
		char ret_kept[PATH_MAX])
{
	struct petal_seal_keys one = { .count = 1 };
	char name[2 * NAME_BYTES + 1];
	int err = -ENAMETOOLONG;

	memcpy(one.keys[0], key, PETAL_SEAL_KEY_BYTES);
	if (snprintf(ret_kept, PATH_MAX, "%s.dropped-%s", path,
		     name_of(key, name)) < PATH_MAX)
		err = petal_seal_keys_store(ret_kept, &one);
	sodium_memzero(&one, sizeof(one));
	return err;
}

static void print_keys(const struct petal_seal_keys *keys, const char *kept)
{
	char name[2 * NAME_BYTES + 1];

	for (unsigned i = 0; i < keys->count; i++)
		printf(i == 0 ? "key %s seals" : "; key %s only unseals",
		       name_of(keys->keys[i], name));
	putchar('\n');
	if (kept[0] != '\0')
		printf("the dropped key is in '%s': delete this file when no "
		       "message needs the key\n",
		       kept);
}

static int change_file(const char *path, int option)
{
	struct petal_seal_keys keys;
	char kept[PATH_MAX] = "";
	const char *why = NULL;
	int err = petal_seal_keys_load(path, &keys);

	if (err == 0)
		why = change(&keys, option);
	if (err == 0 && why == NULL && option == 'd')
		err = keep(path, keys.keys[keys.count], kept);
	if (err == 0 && why == NULL)
		err = petal_seal_keys_store(path, &keys);
	if (err == 0 && why == NULL)
		print_keys(&keys, kept);
	sodium_memzero(&keys, sizeof(keys));
	if (err == -PETAL_ECORRUPT)
		why = "expected up to 8 lines, each of 64 hexadecimal digits";
	if (err == -EILSEQ)
		why = petal_keyring_strerror(err);
	if (err == -EPERM)
		why = "expected a file that belongs to this user or to root, "
		      "and that others cannot read or write";
	if (err < 0 && why == NULL)
		why = petal_strerror(err);
	return why == NULL ? 0 : fail(path, why);
}

/* If two of us change a file at the same time, no key gets lost. */
static int change_alone(const char *path, int option)
{
	char copy[PATH_MAX];
	int fd, code;

	if (realpath(path, copy) == NULL)
		return fail(path, petal_strerror(-errno));
	fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return fail(path, petal_strerror(-errno));
	flock(fd, LOCK_EX);
	code = change_file(path, option);
	close(fd);
	return code;
}

int cli_key(int argc, char **argv)
{
	bool adds = false, turns = false, drops = false;
	bool is_node = false, revokes = false;
	const char *dir = NULL, *name = NULL;
	const struct cli_option options[] = {
		{ "add", .flag = &adds },     { "next", .flag = &turns },
		{ "drop", .flag = &drops },   { "signer", .text = &name },
		{ "node", .flag = &is_node }, { "revoke", .flag = &revokes },
		{ "dir", .text = &dir },      { 0 },
	};
	int code = cli_option_read(argc, argv, options, usage);

	if (code >= 0)
		return code;
	if (adds + turns + drops + is_node + revokes + (name != NULL) > 1 ||
	    optind != argc - 1) {
		fputs("petal key: expected one FILE, CONFIG or NODE, and at most "
		      "one option besides --dir\n",
		      stderr);
		return 2;
	}
	if (dir != NULL && !revokes) {
		fputs("petal key: expected --dir only with --revoke\n", stderr);
		return 2;
	}
	if (revokes) {
		code = cli_address_find_node(&dir, NULL);
		return code != 0 ? code : cli_pairs_revoke(dir, argv[optind]);
	}
	if (name != NULL)
		return print_signer(name, argv[optind]);
	if (is_node)
		return cli_pairs_print(argv[optind]);
	if (!adds && !turns && !drops)
		return make(argv[optind]);
	return change_alone(argv[optind], adds ? 'a' : drops ? 'd' : 'n');
}
