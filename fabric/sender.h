/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_SENDER_H
#define PETAL_FABRIC_SENDER_H

#include <stdbool.h>
#include <stdint.h>

#include "actors/port.h"
#include "actors/trace.h"
#include "fabric/node.h"
#include "fabric/ring.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: sender - a producer that puts each message into a durable ring once, despite failovers
 *
 * This interface keeps working, but gets no new features. New programs should use
 * fabric/client.h, which follows failovers by itself and works from any host.
 *
 *    put ---> [ 1 | 2 | 3 | ... ] ---> ring          at most 64 messages in flight
 *              ^ acknowledged in this order
 *
 * A durable ring is a log of messages, which three nodes store. One of these nodes, the primary,
 * accepts new messages. In a failover, the ring loses its primary, and one of the other two nodes
 * becomes the primary.
 *
 * A message is in flight from petal_sender_put() until the ring has acknowledged it. The sender
 * keeps a copy of each message in flight. After a failover, the sender finds the next primary, asks
 * which of these messages are in the ring, and sends the missing messages again.
 *
 * Always true, as long as this process lives: the ring gets each message once, and in the order of
 * the petal_sender_put() calls.
 *
 * A sender may be quiet for any time, while the ring moves or all nodes restart. Its next call
 * first learns from the old opening of the ring which messages have reached their level, and does
 * not ask about those. A sender has no thread, so only a call sends a lost message again. A program
 * that waits for long with messages in flight should call petal_sender_flush() or
 * petal_sender_poll().
 *
 * Threads: only one thread at a time may use a struct petal_sender.
 *
 * Crash: after a crash of this process, the next process cannot find out which of the last messages
 * are in the ring. So if the next process sends the last messages again, each message needs an id,
 * so that the queue can drop the second copy: see petal_ring_put().
 */

#define PETAL_SENDER_WINDOW 64u
#define PETAL_SENDER_DIRS_MAX 8u

struct petal_sender_message {
	struct petal_output output; /* the message to put (actors/port.h) */
	void *bytes;                /* a copy, to which output points */
	struct petal_trace trace;   /* a copy, if the message has a trace */
	uint32_t room;              /* the size of the memory at bytes */
	/*
	 * session identifies the opening of the ring in which the message was put. ticket
	 * identifies the message's record. After a failover, the sender passes session and
	 * ticket.sequence to petal_producer_outcome() (fabric/ring.h), to find out whether the ring
	 * has the message.
	 */
	uint64_t session;
	struct petal_ring_ticket ticket;
	/* The record's number in the ring; 0: not known yet, or the ring has forgotten it. */
	uint64_t lsn;
	bool found;   /* the message has reached its level */
	bool in_ring; /* after a failover: the ring has the message */
	/* After a failover: the ring does not know whether it has the message (-ENODATA). */
	bool in_doubt;
};

struct petal_sender_options {
	/* Directories of the nodes on this host. The sender does not copy these texts. */
	const char *const *dirs;
	unsigned dir_count; /* number of directories */
	const char *ring;   /* its name; not copied */
	/*
	 * The level that each message must reach before it counts as acknowledged (actors/port.h).
	 */
	enum petal_level level;
	/*
	 * PETAL_FATE_WAITS: the message counts as acknowledged when it has reached the level.
	 * PETAL_FATE_TAKEN: a worker must also have taken the message. PETAL_FATE_DONE: a worker
	 * must also have finished the message. With the last two values, the level is at least
	 * mem2, and the sender waits for the worker without a time limit.
	 */
	enum petal_fate until;
	/* The longest wait for room in the ring, for an answer, or for another primary. */
	uint64_t patience_ns;
};

struct petal_sender {
	struct petal_sender_options options;
	struct petal_node node;
	struct petal_ring ring; /* the caller may pass it to petal_ring_queue() */
	bool attached; /* the sender has found the ring, and node and ring are open */
	bool unresolved; /* after a failover: the ring may lack some messages in flight */
	uint32_t looked_ms; /* when the sender last checked the ring; monotonic, wraps */
	uint64_t sent;         /* the number of messages put so far */
	uint64_t acknowledged; /* how many of them are acknowledged */
	uint64_t again; /* the number of messages sent again after a failover */
	struct petal_sender_message window[PETAL_SENDER_WINDOW];
};

/**
 * petal_sender_open() - find the ring, and open it
 * @options: copied, except for the memory to which its pointers point
 *
 * Return: the result of petal_ring_find().
 */
int petal_sender_open(struct petal_sender *sender,
		      const struct petal_sender_options *options);

/**
 * petal_sender_put() - send a message, without waiting for its acknowledgement
 * @output: the message, which the call copies with its bytes. output->queue is a number from
 *	petal_ring_queue(), or 0 for no queue
 *
 * If PETAL_SENDER_WINDOW messages are in flight, the call first waits until one of them is
 * acknowledged.
 *
 * If the call fails, the ring does not get @output. The earlier messages stay in flight, and the
 * next petal_sender_put() or petal_sender_flush() tries to complete them.
 *
 * Return: 0, or one of these:
 *
 *    -EMSGSIZE          the message is longer than petal_ring_length_max()
 *    -EINVAL            the queue does not exist
 *    -ENOMEM            no memory for a copy of the message
 *    -EAGAIN            the ring stayed full for patience_ns
 *    -ETIMEDOUT         the sender could not find out within patience_ns whether the ring has all
 *                       messages in flight
 *    -ENODATA           the ring does not know whether it has a message: see petal_sender_give_up()
 *    -EIDRM             the ring was deleted, and another ring has its name. The numbers of the
 *                       queues may differ, so the caller must open a new sender
 *    any other error    an error of petal_ring_find() or petal_producer_outcome()
 */
int petal_sender_put(struct petal_sender *sender,
		     const struct petal_output *output);

/**
 * petal_sender_flush() - wait until all messages are acknowledged
 *
 * Return: 0, or an error of petal_sender_put().
 */
int petal_sender_flush(struct petal_sender *sender);

/**
 * petal_sender_poll() - count the messages that are acknowledged by now
 *
 * The call does not wait for acknowledgements. If messages are in flight and the ring has lost its
 * primary, the call waits up to patience_ns for the next one, and sends the missing messages again.
 * Since 0.3.0.
 *
 * Return: the number of messages that are still in flight, or an error of petal_sender_put().
 */
int petal_sender_poll(struct petal_sender *sender);

/**
 * petal_sender_give_up() - stop waiting for a message whose outcome is unknown
 * @ret_output: the oldest such message, whose bytes belong to the sender. The bytes are valid until
 *	the next call with this sender
 *
 * After a recovery from disks, the ring may not know whether it has an older message. In this case,
 * petal_sender_put() and petal_sender_flush() return -ENODATA, and the caller must decide. If the
 * caller puts the message again, the ring may get it twice. Otherwise the message may be lost.
 *
 * If an operator shrinks the ring, a message in flight may be too long for the new size. Then both
 * calls return -EMSGSIZE until the caller gives up this message. The ring does not have it.
 *
 * After -EIDRM, this call returns the messages that were in flight to the deleted ring.
 *
 * Return: 0, or -ENOENT when the sender knows the outcome of all messages.
 */
int petal_sender_give_up(struct petal_sender *sender,
			 struct petal_output *ret_output);

/**
 * petal_sender_close() - close the ring, and free all memory
 *
 * The call does not wait for messages in flight, so call petal_sender_flush() first. The caller
 * must close the sender even if petal_sender_open() has failed.
 */
void petal_sender_close(struct petal_sender *sender);

#ifdef __cplusplus
}
#endif

#endif
