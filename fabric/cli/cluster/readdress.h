/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_CLUSTER_READDRESS_H
#define PETAL_FABRIC_CLI_CLUSTER_READDRESS_H

#include "fabric/cli/local/ports.h"
#include "topology/member.h"

/* The new place of a node. */
struct cli_place {
	char name[PETAL_MEMBER_NAME_BYTES];
	char host[CLI_PORTS_HOST_BYTES];
};

/**
 * cli_readdress() - give nodes other addresses in the files of one stopped node
 * @config: the petald.conf of that node
 * @count: 0: the directory takes the addresses from @config
 *
 * Return: the exit code.
 */
int cli_readdress(const char *config, const struct cli_place *places,
		  unsigned count);

#endif
