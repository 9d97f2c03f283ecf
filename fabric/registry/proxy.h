/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REGISTRY_PROXY_H
#define PETAL_FABRIC_REGISTRY_PROXY_H

#include <sys/queue.h>
#include <uv.h>

#include "fabric/net/psk.h"

/**
 * DOC: registry_proxy - TLS for a stream that C-Raft reads and writes itself
 *
 *    C-Raft, transport.c <-- a socket pair --> proxy <-- TLS over TCP --> the other node
 *
 * No byte passes before the handshake is complete. If one side ends, the proxy delivers what it
 * has, and closes the other side. After a bad record it closes both at once.
 *
 * Threads: the loop's.
 */

LIST_HEAD(registry_proxies, registry_proxy);

/**
 * registry_proxy_open() - begin TLS on a duplicate of the socket @fd
 *
 * Return: the plaintext socket, which the caller owns; or a negative error.
 */
int registry_proxy_open(struct registry_proxies *proxies, uv_loop_t *loop,
			int fd, bool is_caller,
			const uint8_t key[TLS_PSK_KEY_BYTES]);

/** registry_proxies_close() - end all. They free themselves when the loop runs */
void registry_proxies_close(struct registry_proxies *proxies);

#endif
