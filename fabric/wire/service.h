/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_WIRE_SERVICE_H
#define PETAL_FABRIC_WIRE_SERVICE_H

#include "fabric/auth/keyring.h"
#include "fabric/wire/wire.h"

/**
 * DOC: service - the wire of a loop that must never block
 *
 * petald, its relay and each router open their wires by petal_wire_start(). Such a wire dials from
 * the address at which it listens. Threads look for other hosts and close endpoints, where the
 * provider may wait.
 */

#define PETAL_WIRE_ANY UINT32_MAX

/**
 * petal_wire_start() - petal_wire_open(), and then petal_wire_end_aside()
 * @keyring: replaces the key of @options; or NULL
 */
int petal_wire_start(const struct petal_wire_options *options,
		     const struct petal_keyring *keyring,
		     struct petal_wire **ret_wire);

/**
 * petal_wire_is_closing() - whether a thread still closes an endpoint
 * @peer: the peer of the ended connection, or PETAL_WIRE_ANY
 *
 * While it does, the caller must keep the memory that the connection has used, and
 * petal_wire_close() would wait.
 */
bool petal_wire_is_closing(const struct petal_wire *wire, uint32_t peer);

/**
 * petal_wire_may_be_one_sided() - whether writes might land and complete without the peer's loop
 *
 * That is so with verbs, and never with tcp or reliable datagrams. fabric/wire/probe/probe.h tests
 * it. On such a wire, no plaintext write of the peer completes after petal_wire_drop().
 */
bool petal_wire_may_be_one_sided(const struct petal_wire *wire);

/**
 * petal_wire_spin() - petal_wire_poll() for a caller that will call again at once
 *
 * With an adapter that has connections, the call only reads the completion queues in memory. It
 * makes one system call in each millisecond, to find new and ended connections. After
 * petal_wire_join() it makes none, and the caller has to go on asking its own epoll set.
 */
int petal_wire_spin(struct petal_wire *wire, struct petal_wire_event *events,
		    unsigned max);

/**
 * petal_wire_can_encrypt() - whether encrypted records go through the provider
 *
 * They are sent as messages. Without connections, those take a TCP socket instead.
 */
bool petal_wire_can_encrypt(const struct petal_wire *wire);

/**
 * petal_wire_tls_failure() - why the last connection in petal_wire_refusals() has ended
 *
 * Return: GnuTLS's reason if its handshake failed; NULL if a later record was refused.
 */
const char *petal_wire_tls_failure(const struct petal_wire *wire);

#endif
