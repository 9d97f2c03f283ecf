/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ROUTER_RELAY_H
#define PETAL_ROUTER_RELAY_H

#include <stdint.h>

#include "fabric/auth/keyring.h"
#include "shm/atomic.h"
#include "topology/member.h"

/**
 * DOC: relay - the router that a node with the key relay_port starts
 *
 *    program --unix socket--> router ==rdma==> router --unix socket--> front
 *
 * This router has no folder, and only mirrors of one kind: each is the byte stream of a socket. So
 * a program loads no libfabric, and petald's loop carries none of its bytes. The program sends the
 * same token and frames as over TCP (client/remote/frame.h), and the same front checks them.
 *
 * A stream begins like this:
 *
 *    1. petald makes a pair of sockets. The program gets one end. The router gets the other end,
 *       with a struct petal_relay_call.
 *    2. The router dials the other node, unless it has a link. It tries again and again, until the
 *       program closes its socket.
 *    3. After OPEN and ACCEPT, the router sends the program one byte, which means "connected".
 *    4. For the program's first bytes, the other router makes a pair of sockets, and gives one end
 *       to its front.
 *
 * Each PIECE is a whole message. An empty one follows the last bytes of a socket, and CLOSE answers
 * it. A stream has at most PETAL_RELAY_WINDOW unconfirmed bytes in each direction.
 *
 * Failures: a stream ends with its link, as a TCP connection would. petald starts the
 * next router after a death. It kills a router whose loop stands still.
 *
 * Trust: the carrier proves the nodes to each other by their keyrings, and ends a connection whose
 * key is revoked (rdma.h). So these links need no TLS.
 *
 * Rejected: petald as the carrier, which would delay its heartbeats; and TCP as a fallback after a
 * failure, on which programs would stay. Price: each round trip wakes a router four times.
 */

#define PETAL_RELAY_WINDOW (512u << 10)
/* The most streams that the programs of one node may have to another node. */
#define PETAL_RELAY_STREAMS 256u
/* The purpose of the tokens, for petal_keyring_narrow(). The relays of 0.2.0 have another one. */
#define PETAL_RELAY_PURPOSE "router of a node"

/* A packet of petald for its router. The packet has a socket. */
struct petal_relay_call {
	uint32_t node;
	char address[PETAL_MEMBER_ADDRESS_BYTES]; /* of that node's router */
};

/* The counters of the relay. */
struct petal_relay_counts {
	struct petal_u64 starts; /* relays that have begun to listen */
	struct petal_u32
		start_errno;    /* why the last one could not; 0: it could */
	struct petal_u64 turns; /* of its loop; an idle relay also has some */
	/* Streams at this moment: of this host's programs, and of other hosts'. */
	struct petal_u32 called, answered;
	struct petal_u64 refused; /* callers without a valid token */
	/* How often programs have lost a link, or have waited for one in vain. */
	struct petal_u64 failures;
	struct petal_u32 failed_node; /* of the last failure */
	char failure[256]; /* its reason, which may change while petald reads it */
};

struct petal_relay_options {
	uint32_t node;
	const char *dir; /* of its petald */
	const struct petal_keyring_files *keys;
	uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES];
	const char *address;
	const char *provider;
};

/**
 * petal_relay_run() - be the router of a node
 * @calls_fd: petald's packets come here
 * @door_fd: leads to the front. Each packet has the socket of a new caller
 *
 * Return: only after a failure, which is also in @counts.
 */
int petal_relay_run(const struct petal_relay_options *options, int calls_fd,
		    int door_fd, struct petal_relay_counts *counts);

#endif
