/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_VERSIONS_H
#define PETAL_FABRIC_REPLICA_CORE_VERSIONS_H

#include <assert.h>
#include <stdint.h>

/**
 * DOC: versions - how two releases agree on the version of a protocol
 *
 * Each side names the oldest and the newest version that it speaks. Both then use the newest
 * version that they have in common:
 *
 *    node a   13 14
 *    node b      14 15     -->  14
 *
 * Nodes say this in the message ABOUT, which answers a HELLO. A later release may append fields
 * to ABOUT, and this release ignores them. A program says it in
 * the request "hello" at the socket of petald.
 *
 * The functions do no I/O.
 */

#define DAEMON_RELEASE_BYTES 28

/* Both ends belong to the range. */
struct daemon_versions {
	uint16_t least;
	uint16_t most;
};

/* The message ABOUT, behind its head. */
struct daemon_about {
	struct daemon_versions messages;    /* of message.h */
	char release[DAEMON_RELEASE_BYTES]; /* such as "0.5.0"; only for people */
};

static_assert(sizeof(struct daemon_about) == 32,
	      "all later releases begin their ABOUT with these bytes");

/* The message TRANSPORT, behind its head. It follows ABOUT, and only the status uses it. */
struct daemon_transport {
	char provider[DAEMON_RELEASE_BYTES]; /* of libfabric; "": unknown */
	uint32_t encrypt;                    /* enum petal_encrypt */
};

/**
 * replica_about_agree() - choose the version that both sides use
 *
 * Return: the version; 0: the sides have none in common.
 */
uint16_t replica_about_agree(struct daemon_versions ours,
			     struct daemon_versions theirs);

/**
 * replica_about_read() - check and copy the ABOUT of another node
 * @bytes: the message behind its head; untrusted
 *
 * Return: 0; -PETAL_ECORRUPT.
 */
int replica_about_read(const void *bytes, uint32_t length,
		       struct daemon_about *ret_about);

/** replica_transport_read() - the same for TRANSPORT */
int replica_transport_read(const void *bytes, uint32_t length,
			   struct daemon_transport *ret_transport);

#endif
