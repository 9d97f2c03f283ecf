/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_RING_H
#define PETAL_FABRIC_RING_H

#include <stdbool.h>
#include <stdint.h>

#include "actors/port.h"
#include "fabric/node.h"
#include "fabric/ring_log.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: ring - durable work queues in a replicated log: publish, take, acknowledge
 *
 * This interface keeps working, but gets no new features. New programs should use
 * fabric/client.h, which follows failovers by itself and works from any host.
 *
 * A node is a running petald, Petalith's daemon. A durable ring is a log of records on three nodes,
 * the members of the ring. One member, the primary, accepts new records and hands out their
 * messages from queues. A record either contains one message, or acknowledges some messages and
 * puts others. The lsn is the number of a record in the ring.
 *
 * An opening is the use of a ring by one program, from petal_ring_open() to petal_ring_close(). A
 * taker is a program that takes messages. With each message, the taker gets a lease: the right to
 * work on the message until a deadline. An epoch is a period in which the ring has the same
 * primary. A ring is degraded while it works with two members instead of three.
 *
 *    petal_ring_claim()     reserves room for a record, which the caller fills in place
 *    petal_ring_commit()    publishes that record, and returns a ticket
 *    petal_ring_publish()   claims and commits in one call, and copies the bytes
 *    petal_ring_put()       publishes a message with a delay, an expiry, a key or an id
 *    petal_ring_send()      publishes a record, and waits until it has reached a level
 *    petal_ring_wait()      waits until the record of a ticket has reached a level
 *    petal_ring_await()     waits until a worker has taken or finished a message
 *    petal_ring_take()      leases a message
 *    petal_ring_message_name()  gets the idempotency key of a message
 *    petal_ring_forward()   acknowledges messages and puts their results, in one record
 *
 * A program on the primary's host reads and writes records directly in the ring's shared memory.
 * If the primary is on another host, the ring is far: see "Far rings" below.
 *
 * A level says which failures a record survives, for example the loss of any one node (enum
 * petal_level in actors/port.h). A new record reaches one level after the other, and the caller
 * chooses the level for which it waits. If a call returns -ETIMEDOUT or -PETAL_EUNKNOWN, the
 * outcome is unknown: the ring may have the record, or get it later.
 *
 * Deadlines are monotonic times: petal_clock_now_ns() plus a duration. With the deadline 0, a call
 * for an open ring does not wait.
 *
 * Threads: only one thread at a time may use a struct petal_ring. If two threads need the ring,
 * each must open the ring for itself.
 *
 * Crash of the program: a record that the program had claimed, but not published, is dropped. The
 * messages that the program had taken and not acknowledged return to their queues.
 *
 * Loss of the ring: a program loses the ring when the primary's petald or host fails, or when a new
 * epoch begins. After the loss, calls for this opening return -PETAL_EUNKNOWN. The program must
 * then do the following three steps. A producer can leave these steps to fabric/sender.h.
 *
 *    1. close the ring, and open it again by petal_ring_find();
 *    2. call petal_producer_outcome() for each record whose outcome is unknown;
 *    3. send each record again that is not in the ring.
 *
 * After a failover, the next primary hands out all unacknowledged messages again, also those that a
 * taker has. Each message keeps its name, its delay, its expiry and the count of its tries.
 *
 * Far rings: the opening is a client of fabric/client.h, and travels by its connection. Each call
 * except a put waits for a network round trip. The calls are the same, with these differences:
 *
 *  - The opening follows failovers, moves and resizes by itself, and puts each record once. After
 *    -ETIMEDOUT, wait again instead of closing the ring: no later opening can ask about its
 *    records.
 *  - It may lose the ring only if that is deleted, is split or has lost records; if a queue that it
 *    uses is removed; if an epoch ends while it keeps messages of a queue that it owns; or if it
 *    cannot tell or report what has become of a record.
 *  - If the primary's host hangs, a call may end up to 4 s after its deadline.
 *  - Up to PETAL_LOG_WINDOW puts wait for room in the program, and only the next one gives -EAGAIN.
 *    Records go on only during calls. petal_ring_close() waits for them for five seconds at most.
 *  - Each record reaches at least mem2 before a wait ends, and each message needs a queue.
 */

struct petal_far;

struct petal_ring {
	/* The ring's shared memory. If the ring is far, only log.geometry is valid. */
	struct petal_log log;
	struct petal_far *far;   /* NULL: the ring's primary is on this host */
	struct petal_node *node; /* the connection to petald (fabric/node.h) */
	/* A read-only mapping of the log's memory, in which takers read messages. */
	struct petal_segment shown;
	char name[32];
	int bell_fd;   /* wakes petald */
	int signal_fd; /* petal_ring_completion_fd() */
	/* The number of this opening in the log, 1 or higher; not used if the ring is far. */
	uint32_t owner;
	/* Identifies this opening, also after a failover: see petal_producer_outcome(). */
	uint64_t session;
	uint64_t sequence; /* number of the last published record; 0: none */
	/*
	 * The span ids of traces (actors/trace.h) are derived from this number, which is different
	 * for each opening.
	 */
	uint64_t span_seed;
	/*
	 * The last epoch that began after a possible loss of acknowledged records; 0: no record was
	 * lost. Records of older epochs may be missing if their lsn is loss_lsn or higher. Records
	 * that were acknowledged at disk3 are never missing. Records that were acknowledged at
	 * disk2 are missing only if an operator has recovered the ring from a single disk.
	 */
	uint32_t loss_epoch;
	uint64_t loss_lsn;
	/* The epoch in which the ring became degraded; 0: the ring works with three members. */
	uint32_t degraded_epoch;
	bool claimed; /* a record is claimed, and not committed or aborted yet */
	/* For tests: fill the ring without a reserve, as releases before 0.4.0 could. */
	bool ignores_limits;
	/*
	 * An earlier call has found that this program has lost the ring (see "Loss of the ring"
	 * above), so petal_ring_take() returns no more messages.
	 */
	bool is_over;
	bool wakes_later; /* the library wakes petald after several records, and not after each */
	/*
	 * The level for which the last call waited. If this was a disk level, petald writes the
	 * next record of this opening to disk at once.
	 */
	enum petal_level waits_for;
	uint32_t owned; /* bit n: this opening has become the owner of queue n + 1 */
};

/*
 * The result of a wait for mem3 or disk3 in a degraded ring: the record has reached mem2 or disk2,
 * which is the highest level that such a ring can reach.
 */
#define PETAL_RING_DEGRADED 2

/*
 * A cheap level between none and local, for the calls of this header: the record is in memory that
 * petald holds. The record survives the death of its producer, a resize or a move of the ring, and
 * a stop of petald while a backup is up.
 *
 * On the primary's host, the caller usually does not wait for petald, and learns neither the lsn
 * nor a refusal. The caller waits as for local in three cases: the ring is far, the epoch is about
 * to end, or another producer has not committed an earlier claim.
 *
 * The record may be lost if the primary fails. A producer notices the death of petald only after
 * 2 s, or after twice heartbeat_ms * suspect_beats (petald.conf(5)) if that is longer.
 */
#define PETAL_LEVEL_HELD ((enum petal_level)(PETAL_LEVEL_COUNT + 1))

/* Room for a record, which the caller fills in place. */
struct petal_ring_claim {
	/*
	 * The memory for the message, at first with arbitrary contents. The address of the memory
	 * is a multiple of 64, or of 16 in a far ring.
	 */
	void *payload;
	uint32_t length; /* length of the message in bytes */
	uint32_t queue;  /* number of the queue, from 1 on; 0: no queue */
	struct petal_mpsc_claim room; /* place of the record (rings/mpsc.h) */
};

/*
 * A ticket identifies a published record. With the ticket, the caller can wait until the record has
 * reached a level.
 */
struct petal_ring_ticket {
	/* The number of the record in this opening of the ring, from 1 on. */
	uint64_t sequence;
	/* The position in the ring at which the record ends. */
	uint64_t end_pos;
};

/**
 * petal_ring_open() - open a ring
 *
 * If the ring's primary is on another host, the primary's configuration must contain the key
 * "clients", an address for programs of other hosts (petald.conf(5)), and this host needs GnuTLS.
 *
 * Return: 0, or one of these. node->error explains the error in one sentence:
 *
 *    -ENOENT               no ring has this name
 *    -PETAL_ENOTPRIMARY    another node is the primary, and its configuration has no "clients"
 *    -EUSERS               95 programs already have the ring open, or this program already has 8
 *                          rings open by this connection to the node
 *    -EAGAIN               the ring is being recovered, or its primary cannot be reached: try again
 *    -PETAL_EDATALOSS      the primary lost its memory, and no other node has replaced it yet
 *    -PETAL_ECORRUPT       the ring is halted, because a program has overwritten its memory
 */
int petal_ring_open(struct petal_node *node, const char *name,
		    struct petal_ring *ret_ring);

/** petal_ring_is_far() - whether the ring's primary is on another host */
static inline bool petal_ring_is_far(const struct petal_ring *ring)
{
	return ring->far != NULL;
}

/**
 * petal_ring_find() - open a ring, wherever its primary is
 * @dirs: the directories of the nodes on this host (the key dir in petald.conf(5)). If one of these
 *	nodes is the ring's primary, the call opens the ring there. Otherwise the call opens the
 *	ring at its primary on another host. A node that does not answer delays the search among the
 *	others by half a second at first
 * @deadline_ns: until when to try
 * @ret_node: the connection to the node. The caller must first close the ring, and then end this
 *	connection by petal_node_detach(). After a failure, ret_node->error explains the last
 *	refusal, or is empty
 *
 * Return: 0, or one of these:
 *
 *    -ETIMEDOUT                                    no node could open the ring before the deadline
 *    -EINVAL, -EUSERS, -EACCES, -PETAL_EVERSION    petal_node_attach() or petal_ring_open() has
 *                                                  returned this error. The call does not try
 *                                                  again, because another try would fail, too
 */
int petal_ring_find(const char *const *dirs, unsigned dir_count,
		    const char *name, uint64_t deadline_ns,
		    struct petal_node *ret_node, struct petal_ring *ret_ring);

/**
 * petal_ring_close() - close the ring
 *
 * Messages that the caller has taken and not acknowledged return to their queues.
 */
void petal_ring_close(struct petal_ring *ring);

/**
 * petal_ring_look() - check that this opening of the ring still works
 *
 * A program needs this call only if it makes no other calls for a long time, for example because it
 * waits by epoll.
 *
 * Return: 0, or -PETAL_EUNKNOWN when petald has closed or halted the ring, or when the primary's
 * petald has ended or is suspended (SIGSTOP). A far ring reports only a loss as described above.
 */
int petal_ring_look(const struct petal_ring *ring);

/**
 * petal_ring_queue() - find the number of a queue by its name
 *
 * Return: the number, 1 or higher; or -ENOENT when the ring has no such queue.
 */
int petal_ring_queue(const struct petal_ring *ring, const char *name);

/**
 * petal_ring_claim() - claim room for one record
 * @queue: the number of the queue for the message; 0: the message belongs to no queue, so no taker
 *	gets it. A far ring refuses such a message with -EOPNOTSUPP
 * @length: the length of the message, at most petal_ring_length_max()
 * @deadline_ns: until when to wait for room
 *
 * A struct petal_ring can have only one open claim. The caller must end the claim soon by
 * petal_ring_commit() or petal_ring_abort(), because until then, the primary accepts no record that
 * any producer has claimed later. If the program dies, its claim ends at once. If the program is
 * suspended (SIGSTOP), the primary waits for the claim for stall_ms (petald.conf(5)). After
 * stall_ms, the ring continues without the claim, in a new epoch, and all programs must open the
 * ring again.
 *
 * Return: 0, or one of these:
 *
 *    -EAGAIN            the ring or the journal of a member is full, or the primary has not looked
 *                       at the last PETAL_LOG_WINDOW records of this opening yet
 *    -EMSGSIZE          @length is more than petal_ring_length_max()
 *    -EINVAL            the queue does not exist
 *    -EBUSY             this opening already has an open claim
 *    -PETAL_EUNKNOWN    the program has lost the ring
 */
int petal_ring_claim(struct petal_ring *ring, uint32_t queue, uint32_t length,
		     uint64_t deadline_ns, struct petal_ring_claim *ret_claim);

/**
 * petal_ring_commit() - publish the record that was claimed and filled
 *
 * The call does not wait until the record has reached a level. The claim ends, even if the call
 * fails. The caller can use the ticket until the primary has accepted PETAL_LOG_WINDOW later
 * records of this opening.
 *
 * Return: 0, or one of these:
 *
 *    -ESTALE            this process was suspended for longer than stall_ms, so the ring has
 *                       continued without the claim
 *    -PETAL_EUNKNOWN    the ring is far, and the program has lost it
 */
int petal_ring_commit(struct petal_ring *ring,
		      const struct petal_ring_claim *claim,
		      struct petal_ring_ticket *ret_ticket);

/**
 * petal_ring_abort() - end a claim without publishing a record
 */
void petal_ring_abort(struct petal_ring *ring,
		      const struct petal_ring_claim *claim);

/**
 * petal_ring_publish() - publish one record
 * @queue, @length: as for petal_ring_claim()
 * @bytes: the message, which the call copies into the ring
 *
 * The call waits neither for room nor for a level.
 *
 * Return: 0, or an error of petal_ring_claim() or petal_ring_commit().
 */
int petal_ring_publish(struct petal_ring *ring, uint32_t queue,
		       const void *bytes, uint32_t length,
		       struct petal_ring_ticket *ret_ticket);

/**
 * petal_ring_put() - publish one message, which may have a delay, an expiry, a key or an id
 * @output: the message, which the call copies into the ring
 * @deadline_ns: until when to wait for room
 *
 * The call does not wait for a level. To put several messages in one record, call
 * petal_ring_forward() without inputs.
 *
 * Delay (after_ns): the ring accepts the message at once, but hands it out only after the delay.
 *
 * Expiry (expires_ns): how long the message may wait for a taker, from the moment when the primary
 * accepts it. After this time, the message expires, and no taker gets it any more. A taker that
 * already has the message may finish it. The delay and the time until the expiry go on in later
 * epochs.
 *
 * Key (key): the queue hands out messages with the same key one at a time, in the order of their
 * lsn. The next message is handed out only when the acknowledgement of the previous message has
 * reached mem2. If a taker is still working when its lease ends, another taker gets the same
 * message.
 *
 * Id (id): by an id, the queue recognizes a message that is put twice. Each queue remembers the ids
 * of its last known_ids messages, also when these messages are done, and after a failover. If a new
 * message has an id that the queue remembers, the primary drops the new message, and this call
 * still returns 0. When petal_ring_wait() reports a level for the dropped message, the first
 * message with that id has reached that level, too. If the queue was created without known_ids
 * (fabric/node.h), the primary refuses each message with an id, and petal_ring_wait() returns
 * -EINVAL.
 *
 * If the id belongs to a message with other bytes or another key, the primary refuses the whole
 * record, and petal_ring_wait() returns -EEXIST. For a sealed message, see petal_secret_set_id().
 * A forward that acknowledges messages is not refused: its output is dropped.
 *
 * All queues of a ring together remember at most one id for each PETAL_LOG_ID_BYTES of its memory.
 * docs/reference/guarantees.md says when a queue forgets its oldest ids early.
 *
 * Return: 0, or an error of petal_ring_claim() or petal_ring_commit().
 */
int petal_ring_put(struct petal_ring *ring, const struct petal_output *output,
		   uint64_t deadline_ns, struct petal_ring_ticket *ret_ticket);

/**
 * petal_ring_publish_until() - publish one record, and wait for room if the ring is full
 * @deadline_ns: until when to wait for room
 *
 * Return: 0, -EAGAIN when the ring was full until the deadline, or another error of
 * petal_ring_claim() or petal_ring_commit().
 */
int petal_ring_publish_until(struct petal_ring *ring, uint32_t queue,
			     const void *bytes, uint32_t length,
			     uint64_t deadline_ns,
			     struct petal_ring_ticket *ret_ticket);

/**
 * petal_ring_length_max() - get the largest length of a new message, in bytes
 *
 * petal_ring_forward() accepts slightly longer messages, so that a taker can add some bytes to any
 * message.
 */
uint32_t petal_ring_length_max(const struct petal_ring *ring);

/**
 * petal_ring_wait() - wait until a record has reached a level
 * @ret_lsn: the record's lsn; may be NULL
 *
 * For PETAL_LEVEL_NONE, the call returns at once, and sets *ret_lsn to 0. On the primary's host,
 * the call usually does the same for PETAL_LEVEL_HELD.
 *
 * Return: one of these:
 *
 *    0                                    the record has reached the level
 *    PETAL_RING_DEGRADED                  two members have the record, although the level needs
 *                                         three
 *    -ESTALE, -EINVAL, -PETAL_ECORRUPT    the primary refused the record
 *    -ETIMEDOUT                           the record had not reached the level at the deadline
 *    -PETAL_EUNKNOWN                      the program has lost the ring. In the next opening,
 *                                         petal_producer_outcome() tells whether the ring has the
 *                                         record
 *    -ENODATA                             PETAL_LOG_WINDOW later records of this opening have been
 *                                         accepted, so the outcome is no longer stored
 */
int petal_ring_wait(struct petal_ring *ring,
		    const struct petal_ring_ticket *ticket,
		    enum petal_level level, uint64_t deadline_ns,
		    uint64_t *ret_lsn);

/**
 * petal_ring_send() - publish one record, and wait until it has reached a level
 * @deadline_ns: until when to wait for room and for the level
 *
 * Return: the result of petal_ring_wait(), or an error of petal_ring_claim() or
 * petal_ring_commit().
 */
int petal_ring_send(struct petal_ring *ring, uint32_t queue, const void *bytes,
		    uint32_t length, enum petal_level level,
		    uint64_t deadline_ns, uint64_t *ret_lsn);

/**
 * petal_ring_completion_fd() - get a descriptor for epoll, to wait for the level of a record
 *
 * Return: an eventfd, the completion fd. The caller chooses by petal_ring_signal() which record
 * makes the completion fd readable.
 */
int petal_ring_completion_fd(const struct petal_ring *ring);

/**
 * petal_ring_signal() - make the completion fd readable when a record has reached a level
 *
 * The completion fd can wait for only one record at a time: a second call replaces the record and
 * the level of the first call. If the ring is degraded, the completion fd becomes readable at mem2
 * instead of mem3, and at disk2 instead of disk3.
 *
 * The completion fd also becomes readable when petald closes or halts the ring. So when the
 * completion fd is readable, the caller must call petal_ring_wait() with deadline 0 to get the
 * outcome of the record.
 *
 * The caller must also watch node->fd, because the completion fd does not become readable when
 * petald ends. If the ring is far, the completion fd also becomes readable whenever its connection
 * has work. The wait does that work, and may return -ETIMEDOUT.
 */
void petal_ring_signal(struct petal_ring *ring,
		       const struct petal_ring_ticket *ticket,
		       enum petal_level level);

/**
 * petal_ring_outcome() - whether the primary has accepted a record of this opening
 * @sequence: the record's ticket->sequence
 *
 * The call does not wait.
 *
 * Return: one of these:
 *
 *    0                                    the primary has accepted the record, and @ret_lsn is its
 *                                         lsn
 *    1                                    the primary has not looked at the record yet
 *    -ESTALE, -EINVAL, -PETAL_ECORRUPT    the primary refused the record
 *    -ENODATA                             PETAL_LOG_WINDOW later records of this opening have been
 *                                         accepted, so the outcome is no longer stored
 */
int petal_ring_outcome(struct petal_ring *ring, uint64_t sequence,
		       uint64_t *ret_lsn);

/**
 * petal_producer_outcome() - whether the ring has a record of an earlier opening
 * @ring: the new opening of the ring
 * @session: ring->session of the earlier opening
 * @sequence: the record's ticket->sequence
 * @level: the level that the record must reach before the call returns 0
 * @ret_lsn: the record's lsn; may be NULL. *@ret_lsn becomes 0 if the ring has the record, but has
 *	forgotten the record's lsn
 *
 * After -ENOENT, the caller can safely send the record again, because the first copy can never
 * appear in the ring. For this guarantee, the call may have to wait until two members have written
 * to their disks. If both these disks are lost, an operator may recover the ring from the third
 * one, which can have the first copy. So ask again before you send the record in a later opening
 * whose loss_epoch has grown. fabric/sender.h does so.
 *
 * The ring remembers the last PETAL_SESSIONS_MAX openings, and the last PETAL_SESSION_WINDOW
 * records of each.
 *
 * Return: one of these:
 *
 *    0                      the ring has the record, and the record has reached the level
 *    PETAL_RING_DEGRADED    two members have the record, although the level needs three
 *    -ENOENT                the ring does not have the record, and will never get it
 *    1                      the earlier opening still exists, and the primary had not looked at the
 *                           record before the deadline
 *    -ENODATA               the ring no longer remembers that record or that opening; or that
 *                           opening was far
 *    -ETIMEDOUT             the outcome is still unknown at the deadline: the record has not
 *                           reached the level, or the call had to wait for the disks as described
 *                           above
 *    -PETAL_EUNKNOWN        the program has lost the ring: open it again, and repeat the call
 */
int petal_producer_outcome(struct petal_ring *ring, uint64_t session,
			   uint64_t sequence, enum petal_level level,
			   uint64_t deadline_ns, uint64_t *ret_lsn);

/**
 * petal_ring_take() - lease the oldest ready message of a queue
 * @ret_message: the message. The caller may read its bytes until the lease ends
 *
 * While the primary is cut off from the other members, the call returns no message, because another
 * node may be the new primary and hand out the same messages.
 *
 * Return: one of these:
 *
 *    0                  the caller has a lease on the message
 *    1                  no message was ready before the deadline
 *    -EINVAL            the queue does not exist
 *    -EPERM             another program is the only taker of this queue: see petal_ring_own()
 *    -PETAL_ECORRUPT    the ring's memory is damaged
 *    -PETAL_EUNKNOWN    the program has lost the ring
 */
int petal_ring_take(struct petal_ring *ring, uint32_t queue,
		    uint64_t deadline_ns, struct petal_message *ret_message);

/* The size of the longest name of a message, with its terminating NUL. */
#define PETAL_RING_NAME_BYTES 48u

/**
 * petal_ring_message_name() - get the name of a message, for use as an idempotency key
 * @message: a message that this opening has taken. If the ring is far, the caller must still have
 *	the lease, or must not have taken another message since the lease ended
 * @ret_name: two decimal numbers with a dot between them, such as "17.4830184730184002". The first
 *	number is the lsn. The second number is below 2^63, and has a random part
 *
 * The name is the same in all tries of the message, on all hosts. Other messages have other names,
 * also in other rings, after a loss of records, and after a backup was restored. A queue that
 * follows another queue gets the message with the same name.
 *
 * A message that was put while a node of the cluster ran a release before 0.3.0 has the name
 * "lsn.index", as in these releases. Such a name is not unique beyond its ring and its epoch.
 *
 * The function is new in 0.3.0. It waits for petald only if messages of more than 128 epochs wait.
 *
 * Return: 0, or one of these:
 *
 *    -EINVAL            @message is not a message
 *    -ESTALE            the ring is far, and this opening has forgotten the message
 *    -PETAL_ECORRUPT    the ring's memory is damaged
 *    -PETAL_EUNKNOWN    the program has lost the ring
 */
int petal_ring_message_name(struct petal_ring *ring,
			    const struct petal_message *message,
			    char ret_name[PETAL_RING_NAME_BYTES]);

/**
 * petal_ring_forward() - acknowledge messages and put others, all or nothing
 * @inputs: the messages to acknowledge, which this opening of the ring must have taken
 * @outputs: the messages to put; with none, the call only acknowledges
 *
 * If the primary gets the acknowledgement after the deadline of a lease, the primary may refuse it,
 * even if the caller made the call in time.
 *
 * A full ring may have room only for the acknowledgement of one particular message. So if the ring
 * is full, a caller that has taken several messages must acknowledge each message in a separate
 * call. These calls need short deadlines, because a call that finds no room waits until its
 * deadline.
 *
 * Return: one of these:
 *
 *    0                   all inputs are acknowledged, and all outputs are put
 *    -ESTALE             a lease had ended, so nothing was acknowledged or put
 *    any other result    a result of petal_ring_wait(), or an error of petal_ring_claim()
 */
int petal_ring_forward(struct petal_ring *ring,
		       const struct petal_message *inputs, unsigned input_count,
		       const struct petal_output *outputs,
		       unsigned output_count, enum petal_level level,
		       uint64_t deadline_ns);

/**
 * petal_ring_pass() - like petal_ring_forward(), but without waiting for a level
 *
 * After the call has returned 0, the primary may still refuse the record. To get the outcome, the
 * caller must call petal_ring_wait() with @ret_ticket.
 *
 * Return: 0, -ESTALE when a lease had ended, or another error of petal_ring_claim().
 */
int petal_ring_pass(struct petal_ring *ring, const struct petal_message *inputs,
		    unsigned input_count, const struct petal_output *outputs,
		    unsigned output_count, uint64_t deadline_ns,
		    struct petal_ring_ticket *ret_ticket);

/**
 * petal_ring_release() - give a message back unfinished
 * @after_ns: how long the queue waits before it hands out the message again; 0: the queue hands out
 *	the message again at once. The delay goes on in later epochs
 * @reason: the reason why the taker did not finish the message: -errno, or 0. The next taker finds
 *	the reason in message->ends, unless @after_ns is 0
 *
 * Return: 0, or -ESTALE when the lease had ended.
 */
int petal_ring_release(struct petal_ring *ring,
		       const struct petal_message *message, uint64_t after_ns,
		       int reason);

/**
 * petal_ring_extend() - extend the lease of a message
 * @for_ns: how long the lease lasts from this call on
 *
 * The call may succeed even after the deadline of the lease, if the primary has not returned the
 * message to its queue yet.
 *
 * Return: 0, or one of these. After an error, the lease is unchanged:
 *
 *    -ESTALE            the lease has ended
 *    -PETAL_EUNKNOWN    another node may be the primary by now, and may hand out the message to
 *                       another taker
 */
int petal_ring_extend(struct petal_ring *ring,
		      const struct petal_message *message, uint64_t for_ns);

/**
 * petal_ring_own() - become the only taker of a queue, until the caller closes the ring or dies
 *
 * Return: 0, -EBUSY when another program is already the only taker, or -EINVAL when the queue does
 * not exist.
 */
int petal_ring_own(struct petal_ring *ring, uint32_t queue);

/**
 * petal_ring_await() - wait until a worker has taken or finished a message
 * @queue: the queue from which the worker takes the message: the queue into which the message was
 *	put, or a queue that follows that queue (fabric/node.h)
 * @lsn: the lsn of the message's record, from petal_ring_wait()
 * @index: the index of the message in its record; 0 if the record has only this message
 * @until: PETAL_FATE_TAKEN or PETAL_FATE_DONE
 *
 * A message is done when its acknowledgement has reached mem2. A worker with the option once
 * (actors/worker.h) acknowledges a message before it begins to work on the message. The results of
 * a message are separate messages, for which this call does not wait.
 *
 * This call also treats a message as done if no taker will ever get it, because the message has
 * expired, or because the queue has dropped it as a repetition (see Id at petal_ring_put()).
 *
 * After PETAL_FATE_TAKEN, the queue may still hand out the message again, for example if the taker
 * dies.
 *
 * A wait for PETAL_FATE_TAKEN may end up to 10 ms late.
 *
 * Return: the state of the message when the call ends (enum petal_fate), or one of these:
 *
 *    -EINVAL            an argument is out of range
 *    -ENOENT            the ring has no record with this lsn yet
 *    -PETAL_EUNKNOWN    the program has lost the ring: open it again, and repeat the call
 */
int petal_ring_await(struct petal_ring *ring, uint32_t queue, uint64_t lsn,
		     uint32_t index, enum petal_fate until,
		     uint64_t deadline_ns);

/**
 * petal_ring_drain() - wait until all messages of a queue are acknowledged
 *
 * The call does not wait for messages that are put after the call has begun.
 *
 * Return: 0, or one of these:
 *
 *    -ETIMEDOUT         some messages were not acknowledged at the deadline
 *    -PETAL_EUNKNOWN    the program has lost the ring
 */
int petal_ring_drain(struct petal_ring *ring, uint32_t queue,
		     uint64_t deadline_ns);

/* How full a ring is. */
struct petal_ring_depths {
	uint64_t used_bytes; /* bytes in use, of the ring's data_bytes */
	/*
	 * Position of the oldest record that the ring still needs. The ring frees no memory before
	 * all messages of this record are done. It is 0 in a far ring.
	 */
	uint64_t oldest_pos;
	/*
	 * Bit N is set if each waiting message of queue N has a slot, so that ret_counts is exact.
	 * Otherwise it may lack the newest messages. The first queue has the number 1.
	 */
	uint64_t given;
};

/**
 * petal_ring_depths() - how full the ring is, and how many messages each queue has
 * @ret_counts: room for PETAL_LOG_QUEUES_MAX queues; may be NULL
 *
 * The counts include the backlog on disk. The call is slow if many messages wait. On the primary's
 * host, petal_queue_depth() of ring->log.queues is faster, but counts only messages with a slot.
 *
 * Return: 0, or -PETAL_EUNKNOWN when the program has lost the ring.
 */
int petal_ring_depths(struct petal_ring *ring,
		      struct petal_ring_depths *ret_depths,
		      struct petal_queue_counts *ret_counts);

/*
 * With this table of functions, workers (actors/worker.h) and clerks (actors/clerk.h) can use a
 * ring: see actors/port.h. The argument self of each function is a struct petal_ring. The function
 * forward() returns 0 if petal_ring_forward() returns PETAL_RING_DEGRADED.
 *
 * The function own() differs from petal_ring_own() in one way, since 0.4.0. If the owner neither
 * takes nor waits in a call for one lease of the queue (at least a second), another program can
 * become the owner. The old owner's leases then end, and its takes fail with -EPERM until it owns
 * the queue again. In a far ring, that takes up to two leases, and needs no other program.
 * A program that must never be replaced calls petal_ring_own() first.
 */
extern const struct petal_port petal_ring_port;

#ifdef __cplusplus
}
#endif

#endif
