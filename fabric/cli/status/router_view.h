/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_STATUS_ROUTER_VIEW_H
#define PETAL_FABRIC_CLI_STATUS_ROUTER_VIEW_H

#include <stdio.h>

#include <jansson.h>

#include "fabric/cli/status/channel_folders.h"

/**
 * DOC: router_view - the links of routers, for tables, JSON and metrics
 *
 * A router's object is an entry of "routers" in `petal router status --json`, and in a picture of
 * channel_view.h. docs/guides/hosts.md describes its keys.
 */

#define CLI_ROUTER_LINE_BYTES 640u

/** cli_router_look() - the object of a folder's router; NULL: no router runs there */
json_t *cli_router_look(const char *folder);

/**
 * cli_router_lacks() - say that this user may not use a folder, or else that no router runs
 * @command: begins each sentence
 * @has_router: whether cli_router_look() has found a router in one of @folders
 *
 * Return: whether there was something to say.
 */
bool cli_router_lacks(const char *command, const struct cli_folders *folders,
		      bool has_router);

/**
 * cli_router_line() - a line of the table of some routers
 * @routers: an array of their objects
 * @index: from 0
 *
 * Return: -1: @index is behind the last line; 1: the line names a fault; otherwise 0.
 */
int cli_router_line(const json_t *routers, unsigned index,
		    char ret_line[CLI_ROUTER_LINE_BYTES]);

/** cli_router_rule_line() - the line for an entry of a router's "rules" */
void cli_router_rule_line(const json_t *rule,
			  char ret_line[CLI_ROUTER_LINE_BYTES]);

/** cli_router_status() - petal router status; returns the exit code */
int cli_router_status(int argc, char **argv, void (*usage)(FILE *to));

/** cli_router_neighbours() - petal router neighbours; returns the exit code */
int cli_router_neighbours(int argc, char **argv, void (*usage)(FILE *to));

#endif
