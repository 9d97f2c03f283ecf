/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_VISIT_H
#define PETAL_FABRIC_FRONT_VISIT_H

#include <stdint.h>

/**
 * front_visit() - serve one client of the released protocol, until its connection ends
 * @fd: the connection, which the caller keeps. The answer to its token was sent
 * @dir: the directory of the ring's petald
 * @ring: the ring's name, without TLS
 * @key: the pre-shared key for TLS; NULL: plaintext
 *
 * Return: 0 if the client has left; -PETAL_ECORRUPT if it sent nonsense; or another error.
 */
int front_visit(int fd, const char *dir, const char *ring, const uint8_t *key);

#endif
