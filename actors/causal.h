/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_CAUSAL_H
#define PETAL_ACTORS_CAUSAL_H

#include <stdint.h>

#include "actors/sched.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: causal - a group of actors in which no message arrives before one that caused it
 *
 *    a --- 1: question ------- slow ------------> c      c holds 3 back until it has handled 1
 *    a --- 2: question ---> b --- 3: answer ----> c
 *
 * The members have the numbers 0 to members - 1, and may live in any process and on any host. Each
 * member has a struct petal_causal, which stands before its behaviour. The behaviour stays as it
 * is, but calls petal_causal_send() instead of petal_sched_send(). All other messages, requests
 * and timers pass at once. This is new in 0.3.0.
 *
 * Always true: a behaviour gets a message of the group at most once, and never after one that this
 * message has caused. A message causes all that its sender sends later, all that its receiver sends
 * after it, and all that these cause in turn.
 *
 * Losses: nothing is sent again. A message waits for its causes until the patience is over, or
 * until the waiting messages fill held_bytes. Then the behaviour gets PETAL_CAUSAL_LOST, and then
 * the message. If a cause still arrives, it is dropped. A loss that no message waits for is not
 * noticed. So no member ever waits for a dead one for longer than the patience.
 *
 * Restarts: a new struct petal_causal with a higher incarnation takes over its number. Its first
 * messages wait for the patience, and then all that were sent to its predecessors count as lost. A
 * message of a predecessor counts as lost if its receiver has heard of the successor. An actor that
 * restarts with the same struct continues where it was.
 *
 * Cost: a message grows by 32 + 8 * members * (members + 1) bytes, and its receiver copies it once.
 *
 * Threads: after the spawn, only the member's behaviour may use the struct.
 *
 * Source: the matrix of Raynal, Schiper and Toueg, "The causal ordering abstraction and a simple
 * way to implement it", 1991.
 */

#define PETAL_CAUSAL_MEMBERS_MAX 32u
/* A struct petal_causal_loss. Members must not use this type or the two above it otherwise. */
#define PETAL_CAUSAL_LOST (PETAL_RECORD_TYPE_OURS - 3)

/** struct petal_causal_loss - messages that this member will never get */
struct petal_causal_loss {
	uint64_t count;
	uint32_t member; /* their sender */
	uint32_t reserved;
};

/**
 * struct petal_causal_options - options of petal_causal_open()
 * @size: sizeof(struct petal_causal_options)
 * @members: the same for all members, up to PETAL_CAUSAL_MEMBERS_MAX
 * @self: this member's number
 * @held_bytes: the limit for messages that wait. 0: 4 MiB.
 * @incarnation: not 0, and higher than at each earlier start of this member, such as a count on a
 *	disk, or petal_clock_realtime_ns()
 * @patience_ns: how long a message waits for its causes. 0: 6 s, which outlasts the pause of a
 *	link between routers.
 * @behave: the member's behaviour
 * @state: its state, which is not copied
 */
struct petal_causal_options {
	uint32_t size;
	uint32_t members;
	uint32_t self;
	uint32_t held_bytes;
	uint64_t incarnation;
	uint64_t patience_ns;
	petal_actor_behave *behave;
	void *state;
};

struct petal_causal;

/**
 * petal_causal_open() - prepare a member, which the caller then spawns with petal_causal_behave()
 *
 * Return: 0; -EINVAL: an option is out of range; -ENOMEM.
 */
int petal_causal_open(struct petal_sched *sched,
		      const struct petal_causal_options *options,
		      struct petal_causal **ret_causal);

/**
 * petal_causal_behave() - the behaviour with which to spawn a member
 * @causal: the state in struct petal_sched_spec, whose state_bytes must be 0
 *
 * Return: the result of the member's own behaviour; -EPROTO: the sender of a message has another
 * number of members, or takes this member for another one.
 */
int petal_causal_behave(struct petal_actor *actor, void *causal,
			const struct petal_mail *mail);

/**
 * petal_causal_meet() - name the address of another member, at first and after its restart
 *
 * The sender of a message, mail->from, needs no such call.
 *
 * Return: 0; -EINVAL: the group has no such member.
 */
int petal_causal_meet(struct petal_causal *causal, uint32_t member,
		      struct petal_address address);

/**
 * petal_causal_send() - send a message to a member, in causal order
 *
 * Only the member's behaviour may call this function.
 *
 * Return: as petal_sched_send(); -ENXIO: @to is no known address of a member.
 */
int petal_causal_send(struct petal_causal *causal, struct petal_address to,
		      uint32_t type, const void *bytes, uint32_t length);

/** petal_causal_close() - free a member whose actor has ended, with its messages; may be NULL */
void petal_causal_close(struct petal_causal *causal);

#ifdef __cplusplus
}
#endif

#endif
