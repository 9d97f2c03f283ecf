/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_AUTH_ROSTER_H
#define PETAL_FABRIC_AUTH_ROSTER_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/stat.h>

#include "fabric/config/settings.h"

/**
 * DOC: roster - a file of public keys, each with the name of its owner
 *
 *    # a comment
 *    NAME  64-HEXADECIMAL-DIGITS  NOTE
 *    # end
 *
 * The name has 1 to 31 letters, digits, '-', '_' or '.'. The note is optional. No name and no key
 * appears twice. The file is no secret, but it decides who is trusted. So only its owner may write
 * to it.
 *
 * The last line is optional. With this line, a reader knows that a copy of the file is complete.
 *
 * Threads: one thread at a time for each struct. Crash: petal_roster_put() leaves the old file or
 * the new file.
 *
 * The public keys of nodes are in such a file, and not in the registry. Each node can write to the
 * registry, so a thief of one key could enter keys for all nodes there. The registry carries only
 * revocations. Price: a file to copy for each new node.
 *
 * Two nodes authenticate each other by a key that they derive from their key pairs (X25519).
 * Rejected: signatures, whose 64 bytes do not fit into a connection request.
 */

#define PETAL_ROSTER_END "# end"
#define PETAL_ROSTER_MAX 256u
#define PETAL_ROSTER_NAME_BYTES 32u
#define PETAL_ROSTER_KEY_BYTES 32u
#define PETAL_ROSTER_HEX_BYTES \
	(2 * PETAL_ROSTER_KEY_BYTES + 1) /* with the final 0 */

struct petal_roster_entry {
	char name[PETAL_ROSTER_NAME_BYTES];
	char note[PETAL_ROSTER_NAME_BYTES]; /* a longer note is cut off */
	uint8_t key[PETAL_ROSTER_KEY_BYTES];
};

struct petal_roster {
	struct stat file; /* as it was when it was read */
	bool is_whole;    /* the file ends with PETAL_ROSTER_END */
	unsigned count;
	struct petal_roster_entry entries[PETAL_ROSTER_MAX];
};

/**
 * petal_roster_read() - read and check a file
 * @ret_why: after a failure, what is wrong, as a part of a sentence
 *
 * Return: 0; -EPERM: others may write to the file; -PETAL_ECORRUPT; or an error of the kernel.
 */
int petal_roster_read(const char *path, struct petal_roster *ret_roster,
		      char ret_why[PETAL_SETTINGS_ERROR_BYTES]);

/**
 * petal_roster_follow() - read the file again if it has changed
 *
 * Return: 0, or an error of petal_roster_read(). After an error, @roster has its old keys.
 */
int petal_roster_follow(const char *path, struct petal_roster *roster,
			char ret_why[PETAL_SETTINGS_ERROR_BYTES]);

/** petal_roster_is_same_file() - whether two looks at a path show no change */
bool petal_roster_is_same_file(const struct stat *one,
			       const struct stat *other);

/** petal_roster_named() - find an entry by its name; NULL: there is none */
const struct petal_roster_entry *
petal_roster_named(const struct petal_roster *roster, const char *name);

/** petal_roster_owner() - find an entry by its key; NULL: there is none */
const struct petal_roster_entry *
petal_roster_owner(const struct petal_roster *roster,
		   const uint8_t key[PETAL_ROSTER_KEY_BYTES]);

/** petal_roster_is_name() - whether a text may be the name of an entry */
bool petal_roster_is_name(const char *name);

/** petal_roster_key_parse() - read a key; false if @text is not 64 hexadecimal digits */
bool petal_roster_key_parse(const char *text,
			    uint8_t ret_key[PETAL_ROSTER_KEY_BYTES]);

/** petal_roster_print() - write the line of an entry */
void petal_roster_print(const struct petal_roster_entry *entry, FILE *to);

/**
 * petal_roster_put() - replace or remove the line of one name, and keep all other lines
 * @path: the file, which is created if it is missing
 * @entry: the new line; NULL: the line is removed
 *
 * A new file ends with PETAL_ROSTER_END. Another file does so only if it did before.
 * Several programs may call the function at the same time.
 *
 * Return: 0, or an error of the kernel.
 */
int petal_roster_put(const char *path, const char *name,
		     const struct petal_roster_entry *entry);

#endif
