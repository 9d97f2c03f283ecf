/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_WIRE_NAMELESS_H
#define PETAL_FABRIC_WIRE_NAMELESS_H

#include <stddef.h>
#include <stdint.h>

#include "fabric/wire/wire.h"

/**
 * DOC: nameless - a wire for programs that have no node ids
 *
 * All nameless wires have the node id 0. A peer's id is only the number of a connection, and the
 * two ends may have different numbers for it. So two wires may have many connections. No connection
 * replaces another one, and no calls cross.
 *
 * A token of any time is valid, so the hosts' clocks need not agree. The token keeps out callers
 * that have neither the key nor a copy of a token. So the wire's user must prove the key again.
 *
 * A wire with a node id may number its connections in the same way. Its tokens stay those of nodes,
 * with their keyrings and their clocks. So it knows the node of each connection.
 */

/** petal_wire_set_nameless() - call it directly after petal_wire_open() */
void petal_wire_set_nameless(struct petal_wire *wire);

/**
 * petal_wire_spare_peer() - find a number for petal_wire_connect()
 * @ret_peer: from 1. The wire may give it to a caller in the next petal_wire_poll().
 *
 * Return: 0; -EMLINK: each number has a connection.
 */
int petal_wire_spare_peer(struct petal_wire *wire, uint32_t *ret_peer);

/** petal_wire_set_peer_node() - with a node id: say whom petal_wire_connect() will call */
void petal_wire_set_peer_node(struct petal_wire *wire, uint32_t peer,
			      uint32_t node);

/** petal_wire_peer_node() - with a node id: the node that a connected peer has proved to be */
uint32_t petal_wire_peer_node(const struct petal_wire *wire, uint32_t peer);

/** petal_wire_peer_address() - write the address of a connected peer, or "?" */
void petal_wire_peer_address(const struct petal_wire *wire, uint32_t peer,
			     char *text, size_t size);

#endif
