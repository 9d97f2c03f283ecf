/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_ADDRESS_H
#define PETAL_FABRIC_CLI_PIPELINE_ADDRESS_H

#include "fabric/cli/pipeline/plan.h"

/**
 * DOC: address - how a user names a cluster, in every command
 *
 *    DIR                     a node's directory, or a folder of nodes such as petalith
 *    FILE                    a pipeline, or a program that petal run serves
 *    RING@DIR,...            as for fabric/client.h
 *    petal://HOST,.../RING   the fronts of other hosts; the ring may be missing
 *    RING                    as without an address
 *
 * The value of --dir has the same forms, but never leads to a variable or to this host's node. So a
 * mistyped directory does not send a command to another cluster.
 *
 * Without an address, each command uses the first of $PETAL_DIRS, $PETAL_URL, the folder
 * ./RING.petals of the ring that it names, this host's node, and ./petalith.
 */

#define CLI_ADDRESS_HELP                                                     \
	"  --dir DIR   a node's directory, or a folder of nodes (default:\n" \
	"              $PETAL_DIRS, $PETAL_URL, this host's node or ./petalith)\n"

struct cli_address {
	char ring[PETAL_QUEUE_NAME_BYTES + 1]; /* "": the address names none */
	bool is_pipeline;                      /* with nodes on this host */
	char own[PATH_MAX]; /* the folder of nodes that petal run starts; or "" */
	unsigned count;
	/* Directories of nodes, or one "petal://HOST,...". */
	char places[CLI_PLAN_NODES_MAX][PATH_MAX];
};

/**
 * cli_address_read() - read an argument that is an address
 *
 * Return: 0; or the exit code, after a sentence on standard error.
 */
int cli_address_read(const char *word, struct cli_address *ret_address);

/**
 * cli_address_read_dir() - the same for the value of --dir
 * @dir: NULL: the option is not given
 * @ring: the ring that the command names; or NULL
 */
int cli_address_read_dir(const char *dir, const char *ring,
			 struct cli_address *ret_address);

/** cli_address_place() - the first place at which a node runs, or else the first one */
const char *cli_address_place(const struct cli_address *address);

/**
 * cli_address_find() - replace the value of --dir by a node's directory, or by "petal://HOST,..."
 *
 * The result is valid until the next call. Return: as cli_address_read().
 */
int cli_address_find(const char **dir, const char *ring);

/** cli_address_find_node() - the same for a command that needs a node on this host */
int cli_address_find_node(const char **dir, const char *ring);

/**
 * cli_address_find_ring() - as cli_address_find(), and replace the address of a ring by its name
 */
int cli_address_find_ring(const char **ring, const char **dir);

/**
 * cli_address_for_client() - replace an address that names a ring by one that fabric/client.h reads
 * @dir: the value of --dir, or NULL
 *
 * A name alone stays if no cluster is found, because its folder may yet appear. Otherwise as
 * cli_address_find().
 */
int cli_address_for_client(const char **word, const char *dir);

/** cli_address_host_has_node() - whether the default directory belongs to a node, running or not */
bool cli_address_host_has_node(void);

/** cli_address_has_variable() - whether $PETAL_DIRS or $PETAL_URL comes before this host's node */
bool cli_address_has_variable(void);

/** cli_address_is_empty() - whether an address is the default directory, and that has no node */
bool cli_address_is_empty(const struct cli_address *address);

#endif
