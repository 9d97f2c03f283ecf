/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_GATEWAY_RELAY_H
#define PETAL_FABRIC_GATEWAY_RELAY_H

#include <stdint.h>

#include "fabric/gateway/gateway.h"
#include "topology/member.h"

/**
 * DOC: relay - carries the connections of programs over the cluster's provider
 *
 *    program --unix socket--> relay ==tunnel==> relay --unix socket--> door, and then the
 *                                   libfabric                          process of the client
 *
 * A node with the key relay_port has a relay, which is a process of its own with a wire of its own.
 * So a program loads no libfabric, and petald's loop and petald's connections carry none of its
 * bytes. The relay does not read the bytes that it carries. The program sends the same token and
 * frames as over TCP (fabric/ring/remote_line.h), and the same door checks them (gateway.h).
 *
 * A program's connection is a stream. It begins like this:
 *
 *    1. petald makes a pair of sockets. The program gets one end. The relay gets the other end,
 *       with a struct petal_relay_call.
 *    2. The relay connects to the other relay, unless it has a tunnel already (tunnel.h). It tries
 *       again and again, until the program closes its socket.
 *    3. The relay sends the program one byte, which means "connected".
 *    4. The program's first bytes go in an OPEN frame. The other relay makes a pair of sockets, and
 *       gives one end to its door.
 *
 * Flow control: a relay may have sent PETAL_RELAY_WINDOW bytes of a stream that the other relay has
 * not yet written to its socket. So a relay can always empty the tunnel, and a program that stops
 * reading delays no other program. The streams of a tunnel send by turns, one frame each.
 *
 * Failures: when a socket ends, the relay sends the socket's last bytes, and then END. The other
 * relay delivers these bytes, and closes its socket. If a relay dies, or a tunnel is silent for
 * five seconds, all its streams end at both hosts. Programs see that as the end of a TCP
 * connection. The gateway's minder starts the next relay.
 *
 * Trust: two relays prove to each other that they belong to the cluster, as two nodes do. Their
 * tokens have a purpose of their own. A frame that makes no sense ends the tunnel, and so does
 * the revocation of the other node's key.
 *
 * Threads: one.
 *
 * Rejected: petald as the carrier, which would delay its heartbeats; messages of the wire, which go
 * over TCP if the provider has only datagrams; and TCP as a fallback, on which programs would stay
 * after the restart of a relay. Price: each round trip wakes a relay four times.
 */

#define PETAL_RELAY_WINDOW (512u << 10)
/* The most streams that the programs of one node may have to another node. */
#define PETAL_RELAY_STREAMS 256u
/* The purpose of the tokens, for petal_keyring_narrow(). */
#define PETAL_RELAY_PURPOSE "relay"

/* The kinds of frames. */
enum petal_relay_kind {
	PETAL_RELAY_OPEN = 1, /* the first bytes of a new stream */
	PETAL_RELAY_BYTES,
	PETAL_RELAY_CREDIT, /* the receiver may send "value" more bytes */
	PETAL_RELAY_END,
};

/* A packet of petald for its relay. The packet has a socket. */
struct petal_relay_call {
	uint32_t node;
	char address[PETAL_MEMBER_ADDRESS_BYTES]; /* of that node's relay */
};

/**
 * petal_relay_run() - be the relay of a node; a petal_gateway_relay
 *
 * Return: only after a failure, which is also in @counts.
 */
int petal_relay_run(const struct petal_gateway_options *options, int calls_fd,
		    int door_fd, struct petal_relay_counts *counts);

#endif
