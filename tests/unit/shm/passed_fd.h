/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_UNIT_SHM_PASSED_FD_H
#define PETAL_TESTS_UNIT_SHM_PASSED_FD_H

/**
 * DOC: passed_fd - a descriptor that one process of a test sends to another
 */

#include "tests/check.h"

#include "shm/kernel/packet.h"

static inline void send_fd(int socket, int fd)
{
	assert_ok(petal_packet_send(socket, "", 1, &fd, 1, 0));
}

static inline int receive_fd(int socket)
{
	char byte;
	int fd;

	petal_packet_receive(socket, &byte, 1, &fd, 1, 0);
	return fd;
}

#endif
