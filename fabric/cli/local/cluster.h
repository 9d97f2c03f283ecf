/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_LOCAL_CLUSTER_H
#define PETAL_FABRIC_CLI_LOCAL_CLUSTER_H

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>

#include "fabric/cli/local/petal.h"
#include "fabric/program/folder.h"
#include "topology/member.h"
#include "fabric/program/option.h"

/**
 * DOC: cluster - the directory of a cluster whose nodes all run on this host
 *
 *    DIR/petalith.key    the key                                by petal init
 *                        (or a.node.key ... and nodes.pub: pairs.h)
 *    DIR/sqs.key         the key of the messages of SQS
 *    DIR/a.conf ...      a petald.conf(5) for each node
 *    DIR/a/ ...          the directory of the node              by petal up
 *    DIR/a.log ...       all that its petald has said
 *    DIR/client.env      a client key, for a shell
 *
 * Relative paths in the configurations begin in DIR. So a directory that was moved still works.
 */

#define CLI_CLUSTER_KEY "petalith.key"
#define CLI_CLUSTER_SQS_KEY "sqs.key"
#define CLI_CLUSTER_ENV "client.env"

/* Where a node with a host of its own has its files. */
#define CLI_HOST_DIR "/var/lib/petalith"
#define CLI_HOST_CONFIG "/etc/petalith/petald.conf"
#define CLI_HOST_KEY "/etc/petalith/" CLI_CLUSTER_KEY

struct cli_cluster {
	const char *called; /* the directory, as the user did */
	char dir[PATH_MAX]; /* absolute */
	int lock_fd;
	unsigned node_count;
	struct cli_petal nodes[PETAL_MEMBER_MAX];
};

/* The last line of their help texts. */
#define CLI_CLUSTER_HELP                                                                \
	"  DIR   directory of the cluster, as for petal init (default " CLI_CLUSTER_DIR \
	")\n"

/**
 * cli_cluster_read() - read the arguments of petal up and petal down: at most one directory
 *
 * Return: -1 to go on, or the exit code.
 */
int cli_cluster_read(int argc, char **argv, void (*usage)(FILE *to),
		     const char **ret_dir);

/**
 * cli_cluster_open() - find the nodes of a directory, and lock it against other commands
 *
 * Waits for a petal up or petal down that is at work there.
 *
 * Return: whether that is done; otherwise one sentence was written to standard error.
 */
bool cli_cluster_open(const char *dir, struct cli_cluster *ret_cluster);

/**
 * cli_cluster_petald() - find the petald of a node
 *
 * By its socket, or by the lock of its journal if it has no socket yet or does not answer.
 *
 * Return: its pidfd; 0 when none runs; or a negative error.
 */
int cli_cluster_petald(const struct cli_petal *node);

void cli_cluster_close(struct cli_cluster *cluster);

#endif
