/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_EXEC_YOUNG_H
#define PETAL_FABRIC_CLI_EXEC_YOUNG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "rings/socket/report.h"

/**
 * DOC: young - rows for the connections that the library does not count yet
 *
 * The kernel knows their addresses and bytes (sock_diag), but only in our own network namespace.
 */

/** struct cli_young - all zero at first; the first cli_young_take() asks the kernel */
struct cli_young {
	struct cli_young_socket *sockets;
	size_t count, room;
	bool has_asked;
};

/**
 * cli_young_take() - describe a TCP connection, except for its process
 *
 * Return: false if the socket is no such connection, or was taken before.
 */
bool cli_young_take(struct cli_young *young, uint64_t inode,
		    struct petal_socket_row *ret_row);

void cli_young_fini(struct cli_young *young);

#endif
