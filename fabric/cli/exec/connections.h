/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_EXEC_CONNECTIONS_H
#define PETAL_FABRIC_CLI_EXEC_CONNECTIONS_H

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

/**
 * DOC: connections - those of programs under petal exec, as a list and as a table
 *
 * The library counts on boards (rings/socket/report.h). A list has an object for each end of a
 * connection, with the keys that petal(1) names. The ends with the most bytes come first.
 */

#define CLI_CONNECTIONS_LINE_BYTES 320u

/**
 * cli_connections_read() - list all rows of one board
 * @ret_lost: the number of connections for which the board had no room
 *
 * Return: the list, or NULL without memory.
 */
json_t *cli_connections_read(int fd, uint64_t *ret_lost);

/** cli_connections_gather() - list the open connections of all processes that we may inspect */
json_t *cli_connections_gather(void);

/* The widths of the columns that depend on the list. */
struct cli_connections_table {
	int program, ends;
};

/** cli_connections_heading() - fit a table to a list, and write its first line */
struct cli_connections_table
cli_connections_heading(const json_t *list,
			char line[CLI_CONNECTIONS_LINE_BYTES]);

/** cli_connections_line() - write the line of one end */
void cli_connections_line(struct cli_connections_table table, const json_t *end,
			  char line[CLI_CONNECTIONS_LINE_BYTES]);

#endif
