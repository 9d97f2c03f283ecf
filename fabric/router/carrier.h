/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ROUTER_CARRIER_H
#define PETAL_ROUTER_CARRIER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "fabric/auth/keyring.h"

/**
 * DOC: carrier - a reliable, ordered stream of bytes between two routers
 *
 * A carrier knows no frame and no key. The router proves the key by a TLS handshake over each
 * stream, whatever its carrier; rdma.h has the one exception.
 *
 * A router dials each peer that its programs name: one stream for small messages, and more for
 * large ones. It dials again after a stream has ended.
 *
 * No call may block, and one thread makes all calls. The carrier must end a stream whose other host
 * has died. The other router may make no call for a long time, because its program is busy.
 *
 * A stream tells the router of work in one of two ways:
 *    without poll()   @fd is readable and writable like a socket
 *    with poll()      the router calls poll() in each step. It sleeps until @fd is readable, but
 *                     not longer than @nap_ns.
 */

#define ROUTER_WHY_BYTES 256u
#define ROUTER_ADDRESS_BYTES 300u

#define ROUTER_READABLE 1u /* receive() or accept() has a result, or an error */
#define ROUTER_WRITABLE 2u

/* A router that belongs to a node of a cluster. Its peers' names are the numbers of their nodes. */
struct router_member {
	struct petal_keyring keyring;
	uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES];
};

struct router_address {
	struct router_member
		*member;  /* or NULL. Only the carrier rdma serves members */
	const char *text; /* as the user wrote it, without "CARRIER://" */
	const char *provider; /* the option, or NULL */
	const char *node;     /* this router's name */
	const char *peer;     /* of a dial: the other router's name */
	const uint8_t *key;   /* 32 bytes that all routers with one key share */
	uint32_t flags;       /* enum petal_router_flag */
	uint32_t lane; /* of a dial. 0: small messages; from 1: large ones */
	struct sockaddr_storage socket; /* only if the carrier has hosts */
	socklen_t socket_bytes;
};

/* A stream or a listener. A carrier puts this struct at the beginning of its own. */
struct router_stream {
	const struct router_carrier *carrier;
	int fd; /* -1: none. It never changes, and no other stream has it */
	uint32_t node; /* of a member's stream: the other node, which the carrier has proved */
	uint64_t nap_ns; /* longest sleep after the last poll(); 0: no limit */
	/* A listener: its own address, with the real port. Otherwise the other end. No prefix. */
	char address[ROUTER_ADDRESS_BYTES];
	char why[ROUTER_WHY_BYTES]; /* reason of the last error; "": its errno says all */
};

struct router_carrier {
	const char *name; /* the prefix of its addresses, such as "tcp" */
	bool has_hosts; /* an address is HOST:PORT, which the router resolves */

	/* Optional. Checks the address of a peer at the start, without its socket. As listen(). */
	int (*check)(const struct router_address *address,
		     char why[ROUTER_WHY_BYTES]);
	/*
	 * These two return 0 or -errno. After an error, @why may have the reason.
	 * -ENETDOWN: the adapter or its address is missing, and may still come.
	 */
	int (*listen)(const struct router_address *address,
		      struct router_stream **ret_listener,
		      char why[ROUTER_WHY_BYTES]);
	/* The stream need not be connected yet. Until then, send() and receive() return -EAGAIN. */
	int (*dial)(const struct router_address *address,
		    struct router_stream **ret_stream,
		    char why[ROUTER_WHY_BYTES]);
	/* Return: 0; -EAGAIN: nobody calls; or another error, after which the listener goes on. */
	int (*accept)(struct router_stream *listener,
		      struct router_stream **ret_stream);
	/* Return: the bytes taken, at least 1; -EAGAIN; or an error that ends the stream. */
	ssize_t (*send)(struct router_stream *stream, const struct iovec *parts,
			int count);
	/* Return: as send(); 0: the other end has closed the stream. */
	ssize_t (*receive)(struct router_stream *stream, void *bytes,
			   size_t length);
	/*
	 * Optional. Makes progress, and returns those of the bits @wanted that hold now. If the
	 * result is 0 and @will_sleep is set, later work must make @fd readable, or @nap_ns be set.
	 */
	unsigned (*poll)(struct router_stream *stream, unsigned wanted,
			 bool will_sleep);
	/*
	 * Optional. Whether the other host is gone, although the stream has not failed yet.
	 * @is_likely: the host seems to have rebooted, so a short silence is enough.
	 */
	bool (*is_dead)(struct router_stream *stream, bool is_likely);
	/*
	 * Optional. While @is_on, bytes may wait for the acknowledgement of earlier ones, and leave
	 * together without a further call. Switching it off sends them now.
	 * Return: whether it is on. It stays off if a round trip is long.
	 */
	bool (*coalesce)(struct router_stream *stream, bool is_on);
	/*
	 * Frees a stream or a listener. Bytes that send() has taken should still arrive. The
	 * streams of a listener are closed before it. @reason: 0, or the stream's error.
	 */
	void (*close)(struct router_stream *stream, int reason);
	/*
	 * Optional, and it may wait. Frees what the carrier has kept for the router with this
	 * @node of struct router_address. The router has closed all its streams of this carrier.
	 */
	void (*leave)(const char *node);
};

extern const struct router_carrier router_tcp;

/* All carriers of this build, in carriers.c. NULL ends the list. */
extern const struct router_carrier *const router_carriers[];

#endif
