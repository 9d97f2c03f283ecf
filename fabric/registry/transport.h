/* SPDX-License-Identifier: Apache-2.0 */
/**
 * DOC: registry_transport - TCP between members, closed to strangers
 *
 * C-Raft trusts every connection. So it gets one only after both sides have
 * proved that they have their keys (fabric/auth/keyring.h):
 *
 *    caller                                 acceptor
 *       |--- hello, 128 bytes ----------------->|  token, member, address
 *       |<-- answer, 16 bytes ------------------|  computed from this token
 *       +--- then C-Raft's bytes, one way ----->+
 *
 *    hello, little-endian
 *    byte 0         8      12     16           64             112    128
 *    +--------------+------+------+------------+--------------+-------+
 *    | "PRh\1", 0   | from | to   | token      | address, 48  | gen., |
 *    | version 1    |      |      | (seal.h)   | of the caller| zero  |
 *    +--------------+------+------+------------+--------------+-------+
 *
 * The generation (generation.h) has four bytes, and is 0 for the first one. A
 * member gives C-Raft only connections of its own generation. If the caller has a
 * later one, the member asks it for the base.
 *
 * The acceptor reads no byte beyond the hello before it has checked it. The
 * address in the hello is only compared with the one in the list of members. If
 * an address with a host name is too long, the hello has its numbers instead.
 *
 * A hello of version 2 is a question from a voter without a log (join.h). A
 * report follows the answer, and then the connection ends:
 *
 *    byte 0          4    8      16           24
 *    +---------------+----+------+------------+
 *    | standing      |gen.| term | last index |
 *    +---------------+----+------+------------+
 *
 * A hello of version 3 asks for the base. The caller needs a valid key, but
 * may be missing in the list of members. The report has the length of the base
 * instead of a term, and the base follows.
 *
 * A hello of version 4 asks for TLS, and has the caller's public key, if any, in place of the
 * address. The handshake follows the answer. Then the same caller begins again inside TLS, with a
 * hello of another version (proxy.h).
 *
 * Always true: at most PETAL_REGISTRY_HALF_OPEN_MAX accepted connections are
 * half-open. The next one closes the oldest of them. So a stranger that keeps
 * connections open cannot keep a member out, because a member needs only one
 * round trip. Each half-open connection, in both directions, ends after
 * PETAL_REGISTRY_HELLO_MS.
 *
 * A refused connection is closed without an answer, and counted. The hello
 * proves who has opened the connection, and not who has written the bytes after
 * it (fabric/auth/seal.h). Only TLS protects these bytes.
 *
 * One refusal has an answer. A removed node with a key pair cannot prove who it is, but has to
 * learn of its removal. If it asks for TLS, it gets a MAC under the pair key of both nodes, and
 * believes nothing else. Otherwise it gets the text "petalith removed".
 *
 * A connection ends within a second when the public key of its node is revoked,
 * removed or replaced.
 *
 * If the other end has vanished, this is noticed after 5 s with bytes in
 * flight, and after 20 s without (TCP_USER_TIMEOUT, keep-alive).
 *
 * Threads: only the loop's thread, except for petal_registry_links.
 */
#ifndef PETAL_FABRIC_REGISTRY_TRANSPORT_H
#define PETAL_FABRIC_REGISTRY_TRANSPORT_H

#include <stdbool.h>
#include <stdint.h>

#include <raft.h>
#include <raft/uv.h>

#include "fabric/auth/keyring.h"
#include "fabric/registry/registry.h"
#include "fabric/registry/fsm.h"
#include "fabric/registry/join.h"
#include "fabric/registry/proxy.h"
#include "fabric/auth/seal.h"
#include "shm/atomic.h"

#define PETAL_REGISTRY_HALF_OPEN_MAX 16
/* Open connections of nodes with key pairs. Each member needs two. */
#define PETAL_REGISTRY_STREAMS_MAX 512
#define PETAL_REGISTRY_HELLO_MS 2000
#define PETAL_REGISTRY_HELLO_BYTES 128
#define PETAL_REGISTRY_HELLO_ADDRESS_BYTES 48
#define PETAL_REGISTRY_REPORT_BYTES 24
/* For the whole base. */
#define PETAL_REGISTRY_BASE_MS 30000
#define PETAL_REGISTRY_BASE_MAX                                        \
	(PETAL_REGISTRY_SNAPSHOT_HEADER_BYTES +                        \
	 PETAL_REGISTRY_KEYS_MAX *                                     \
		 (PETAL_REGISTRY_SNAPSHOT_ENTRY_BYTES +                \
		  PETAL_REGISTRY_KEY_MAX + PETAL_REGISTRY_VALUE_MAX) + \
	 8)

struct petal_registry_link;

/* A connection that C-Raft has got, and the public key of its node at that time. */
struct petal_registry_stream {
	struct petal_keyring_pin pin;
	int fd;
	ino_t inode;
};

/**
 * struct petal_registry_links - counters that any thread may read
 *
 * Their names are those of struct petal_registry_status.
 */
struct petal_registry_links {
	struct petal_u64 accepted;
	struct petal_u64 refused;
	struct petal_u64 timed_out;
	struct petal_u64 evicted;
	struct petal_u64 dialled;
	struct petal_u64 dial_refused;
	struct petal_u64 dial_failed;
};

/**
 * struct petal_registry_transport - the state for C-Raft, and our own
 * @base: for raft_uv_init()
 * @loop: the loop
 * @listener: listens on our address
 * @sweep: a timer that runs while connections are half-open
 * @links: these connections, the oldest first
 * @watch: a timer that compares @streams with the public keys
 * @streams: the connections that C-Raft has got from nodes with key pairs
 * @proxies: of the encrypted connections
 * @handles: how many of @listener, @sweep, @watch and the streams that proxies replace are open
 * @closing: no connection is begun any more
 * @goes_on: it opens again after that, so the key stays
 * @error: the reason why listening failed, -errno
 * @listening: others can connect
 * @accept_cb: C-Raft's function; NULL before its start
 * @close_cb: C-Raft's function, or NULL
 * @node: this member's id
 * @own: its address in numbers, once it listens
 * @members: the members that may connect
 * @member_count: their number
 * @generation: of these members
 * @last_node: the number that their list has given out last
 * @is_withheld: not 0 while that list must not count for others (bar.h)
 * @cluster: the cluster's id
 * @keyring: narrowed to these connections
 * @replay: tokens that were used
 * @clock: the time in tokens
 * @counters: see struct petal_registry_links
 * @tell: returns our report for a question
 * @heard: gets the answer to our own question
 * @admits: whether C-Raft may have a connection from this member
 * @removed: a member says that this one was removed
 * @later: a member with a later generation has called
 * @tell_base: returns our base, from malloc(), or NULL
 * @heard_base: gets the base of another member
 * @owner: the first argument of all of them
 */
struct petal_registry_transport {
	struct raft_uv_transport base;
	uv_loop_t *loop;
	uv_tcp_t listener;
	uv_timer_t sweep;
	struct petal_registry_link *links;
	uv_timer_t watch;
	struct petal_registry_stream streams[PETAL_REGISTRY_STREAMS_MAX];
	struct registry_proxies proxies;
	unsigned handles;
	bool closing;
	bool goes_on;
	int error;
	bool listening;
	raft_uv_accept_cb accept_cb;
	raft_uv_transport_close_cb close_cb;
	uint32_t node;
	char own[PETAL_REGISTRY_ADDRESS_BYTES];
	struct petal_registry_member members[PETAL_REGISTRY_MEMBERS_MAX];
	unsigned member_count;
	uint32_t generation;
	uint32_t last_node;
	const struct petal_u32 *is_withheld;
	uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES];
	struct petal_keyring keyring;
	struct petal_seal_replay replay;
	struct petal_seal_clock clock;
	struct petal_registry_links counters;
	void (*tell)(void *owner, struct registry_report *ret_report);
	void (*heard)(void *owner, uint32_t node,
		      const struct registry_report *report);
	bool (*admits)(void *owner, uint32_t node);
	void (*removed)(void *owner);
	void (*later)(void *owner, uint32_t node, const char *address);
	uint8_t *(*tell_base)(void *owner, size_t *ret_length);
	void (*heard_base)(void *owner, uint32_t generation,
			   const uint8_t *base, size_t length);
	void *owner;
};

/**
 * petal_registry_transport_init() - prepare it, without listening
 * @transport: memory with zeros, which must not move. If it has a keyring
 *	already, that keyring is used instead of the key in @options
 * @loop: the loop; three of its handles are used
 * @options: valid options
 */
void petal_registry_transport_init(struct petal_registry_transport *transport,
				   uv_loop_t *loop,
				   const struct petal_registry_options *options);

/**
 * petal_registry_transport_listen() - begin to listen before C-Raft does
 * @transport: the transport
 *
 * Until C-Raft has started, only questions are answered.
 *
 * Return: 0; or the reason why we cannot listen on our address, -errno.
 */
int petal_registry_transport_listen(struct petal_registry_transport *transport);

/**
 * petal_registry_transport_address() - return a member's address
 *
 * It comes from the present configuration. C-Raft's log may have an older one.
 *
 * Return: NULL if there is no such member.
 */
const char *petal_registry_transport_address(
	const struct petal_registry_transport *transport, uint32_t node);

/**
 * petal_registry_transport_ask() - ask a member for its report
 * @transport: the transport
 * @node: the member
 *
 * If the member answers, @heard is called. Otherwise nothing happens.
 */
void petal_registry_transport_ask(struct petal_registry_transport *transport,
				  uint32_t node);

/**
 * petal_registry_transport_follow() - ask a node for its base
 * @transport: the transport
 * @node: the node, which may be missing in the list of members
 * @address: where it listens
 *
 * If the node has a later generation, @heard_base is called. Otherwise nothing
 * happens.
 */
void petal_registry_transport_follow(struct petal_registry_transport *transport,
				     uint32_t node, const char *address);

/**
 * petal_registry_transport_reopen() - prepare it for the next log of C-Raft
 * @transport: C-Raft has closed it, or has not used it yet
 */
void petal_registry_transport_reopen(struct petal_registry_transport *transport);

/**
 * petal_registry_transport_fini() - close it, if C-Raft has not done that
 * @transport: the transport
 *
 * The loop has to run until the handles are closed. A second call does nothing.
 */
void petal_registry_transport_fini(struct petal_registry_transport *transport);

#endif
