/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_RING_REMOTE_H
#define PETAL_FABRIC_RING_REMOTE_H

#include "fabric/ring.h"

/**
 * DOC: far - the functions of fabric/ring.h for a ring of another host
 *
 *    struct petal_ring --- log.marks, log.owners: a local copy, as of the last news
 *                     \--- far: the connection (remote_line.h) to a process that
 *                               has the ring open beside its primary
 *                               (fabric/front/released.h)
 *
 * ring.c reads the ring's memory. If the ring is far, this is a local copy, in
 * which a record's position is its sequence. So the same code serves waiting,
 * outcomes and levels. The functions below and ring_far_operations (private.h)
 * do everything that would change the memory. They ask the other host, and
 * return what the functions of fabric/ring.h return. If the connection is lost,
 * each of them returns -PETAL_EUNKNOWN from then on.
 *
 * Some records are sent without an answer, as far as the ring has reserved room
 * for them (fabric/front/visit.c). All others are answered, so that their
 * producer hears "no room". If that answer is lost, the record may be in the
 * ring. Then the put returns 0, and a later wait returns -PETAL_EUNKNOWN, as
 * for a record without an answer.
 *
 * A host that froze or was cut off does not end its connections. But the petald
 * of this host hears from the registry when another node leads the ring. It
 * says so by a descriptor (moved_fd). So a waiting program hears of the next
 * primary as soon as that petald does.
 *
 * Threads: the ring's.
 */

/**
 * petal_ring_open_here() - open a ring if this node is its primary
 *
 * Return: the same as petal_ring_open(); -PETAL_ENOTPRIMARY: another node is
 * the primary.
 */
int petal_ring_open_here(struct petal_node *node, const char *name,
			 struct petal_ring *ret_ring);

/** petal_ring_occupy() - the function own() of petal_ring_port */
int petal_ring_occupy(struct petal_ring *ring, uint32_t queue);

/** petal_ring_heartbeat() - keep the queues that an opening of this host has occupied */
void petal_ring_heartbeat(struct petal_ring *ring);

/* A wait that can be made in several parts, while messages are put. */
struct petal_ring_watch {
	uint32_t queue;
	uint32_t index;
	uint64_t lsn; /* of the message */
	/* Wait for all messages that were put before, instead of one. */
	bool all;
	enum petal_fate until;
	uint64_t tail;   /* the ring's end when the wait began */
	uint64_t from;   /* for petal_queue_fate() */
	uint64_t ask_ns; /* do not ask the node again before this time */
	bool is_put_off; /* the node has to be asked at that time */
};

/**
 * petal_ring_watch_init() - begin a wait that can be made in parts
 * @lsn: 0: wait for all messages that were put before
 *
 * Return: 0, or -EINVAL.
 */
int petal_ring_watch_init(const struct petal_ring *ring, uint32_t queue,
			  uint64_t lsn, uint32_t index, enum petal_fate until,
			  struct petal_ring_watch *ret_watch);

/**
 * petal_ring_watch() - wait; returns the same as petal_ring_await()
 */
int petal_ring_watch(struct petal_ring *ring, struct petal_ring_watch *watch,
		     uint64_t deadline_ns);

/**
 * petal_far_open() - connect to the host of the ring's primary
 * @way: the node's answer: "address", "dial_ms" (how long to wait for a
 *	connection), and in hexadecimal "token" and "answer". "psk" asks for TLS.
 *	"relay" is the address
 *	of the other node's relay, if the program has to use @relay_fd
 * @moved_fd: becomes readable when another node leads the ring; -1: petald has
 *	sent none. After a success the ring owns it.
 * @relay_fd: a socket to the relay of this node (fabric/router/relay.h), or -1.
 *	The call always takes it.
 * @ring: the caller sets name and node
 *
 * Return: 0; -EAGAIN if the host cannot be reached, or did not accept the
 * token, and another token may help; or the error of petal_ring_open_here() at
 * the other host. node->error has the details.
 */
int petal_far_open(struct petal_ring *ring, const struct json_t *way,
		   int moved_fd, int relay_fd);

/**
 * petal_far_claim() - get local memory for a record
 *
 * The call waits while 128 records have no outcome.
 */
int petal_far_claim(struct petal_ring *ring, uint32_t length,
		    uint64_t deadline_ns, void **ret_payload);

/**
 * petal_far_put() - send a message without inputs and terms
 */
int petal_far_put(struct petal_ring *ring, const struct petal_output *message,
		  uint64_t deadline_ns, struct petal_ring_ticket *ret_ticket);
int petal_far_pass(struct petal_ring *ring, const struct petal_message *inputs,
		   unsigned input_count, const struct petal_output *outputs,
		   unsigned output_count, uint64_t deadline_ns,
		   struct petal_ring_ticket *ret_ticket);
int petal_far_take(struct petal_ring *ring, uint32_t queue,
		   uint64_t deadline_ns, struct petal_message *ret_message);
int petal_far_stamp(const struct petal_ring *ring,
		    const struct petal_message *message, uint64_t *ret_stamp);

/*
 * Finds the stamp of a message (fabric/protocol/stamps.h), in a ring of any
 * host. Returns 0, or an error of petal_ring_message_name().
 */
int petal_ring_stamp(struct petal_ring *ring,
		     const struct petal_message *message, uint64_t *ret_stamp);

#endif
