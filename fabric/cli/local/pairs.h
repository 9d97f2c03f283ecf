/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_LOCAL_PAIRS_H
#define PETAL_FABRIC_CLI_LOCAL_PAIRS_H

#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: pairs - the key pairs of nodes, for petal init, petal key and petal node
 *
 * fabric/auth/keyring.h explains the files. Each function returns the exit code of its command,
 * and has said the reason for a failure.
 */

#define CLI_PAIRS_PUBLIC "nodes.pub"
#define CLI_PAIRS_SECRET \
	"node.key" /* on the node's own host; elsewhere NAME.node.key */
#define CLI_PAIRS_TLS \
	"tls.pem" /* on the node's own host; elsewhere NAME.tls.pem */
#define CLI_PAIRS_HOST_DIR "/etc/petalith/"
#define CLI_PAIRS_LINES_BYTES 512u

/** cli_pairs_print() - print the public key of a configuration's node; make the pair if needed */
int cli_pairs_print(const char *config);

/**
 * cli_pairs_revoke() - revoke the key of a node in the whole cluster
 * @dir: the directory of a node that runs on this host
 * @node: the number or the name of the node, as the file of public keys has it
 */
int cli_pairs_revoke(const char *dir, const char *node);

/**
 * cli_pairs_add() - give a new node its keys
 * @is_here: all nodes of the cluster run on this host
 * @ret_lines: the lines of the new petald.conf that name key files
 *
 * If the cluster uses key pairs, the call makes a pair, and adds its public key to the file of this
 * host. A second call for the same node changes nothing.
 */
int cli_pairs_add(const char *dir, uint32_t node, const char *name,
		  bool is_here, char ret_lines[CLI_PAIRS_LINES_BYTES]);

/** cli_pairs_look() - find out whether the nodes have key pairs, and check their file */
int cli_pairs_look(const char *dir, bool *ret_has_pairs);

/**
 * cli_pairs_remove() - revoke the key of a node that was removed, if the node has one
 * @node: its number; 0: only @name is known
 */
int cli_pairs_remove(const char *dir, uint32_t node, const char *name);

/**
 * cli_pairs_certify() - write a certificate for the host @address, as petal certificate does
 * @shared: the option --shared-name, or ""
 *
 * The authority is in the directory of @path, and is made if it is missing.
 *
 * Return: 0 or a negative error, unlike the other functions.
 */
int cli_pairs_certify(const char *address, const char *shared, char *path);

#endif
