/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_LOCAL_LAYOUT_H
#define PETAL_FABRIC_CLI_LOCAL_LAYOUT_H

#include "fabric/cli/local/ports.h"
#include "topology/member.h"

/* On one host, a node that gets no CPU for some seconds must keep its connections. */
#define CLI_LAYOUT_PATIENT "heartbeat_ms = 100\nsuspect_beats = 50\n"

/* The nodes of a new cluster: for petal init, a pipeline and the benches. */
struct cli_layout {
	const char *cluster;
	unsigned count;
	bool has_clients; /* the nodes have ports for programs of other hosts */
	bool has_racks; /* the domains are rack-1 and so on, not the nodes' names */
	bool is_trial; /* the user has named no folder, so it may be in memory */
	bool replaces; /* an old file is replaced; otherwise it is an error */
	struct cli_layout_node {
		char name[PETAL_MEMBER_NAME_BYTES];
		char host[CLI_PORTS_HOST_BYTES];
		uint16_t fabric, registry, clients, relay;
		bool is_client;
	} nodes[PETAL_MEMBER_MAX];
};

/** cli_layout_place() - give up to 26 nodes a letter and free ports; returns 0 or -errno */
int cli_layout_place(struct cli_layout *layout, in_addr_t host);

/** cli_layout_say_memory() - say on standard error if the folder of a trial is in memory */
void cli_layout_say_memory(const char *dir);

/**
 * cli_layout_write() - write and flush the petald.conf(5) of the node with the index @self
 * @format: the lines of [petal], except node and cluster
 *
 * Return: 0, or -errno.
 */
int cli_layout_write(const struct cli_layout *layout, unsigned self,
		     const char *path, const char *format, ...)
	__attribute__((format(printf, 4, 5)));

#endif
