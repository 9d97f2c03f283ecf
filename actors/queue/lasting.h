/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_QUEUE_LASTING_H
#define PETAL_ACTORS_QUEUE_LASTING_H

#include "actors/queue.h"

/**
 * DOC: queue_lasting - leases that go on in the next keeper's table
 *
 * If the keeper allows lasting leases, the owner in a slot's word has four parts. Such an owner is
 * a holder:
 *
 *    bit 11     9          8         7        0
 *    | epoch % 8 | DETACHED | LASTING | taker  |
 *
 * petal_queue_tries() reports the holder and the deadline of a lasting lease, and
 * petal_queue_put_tried() gives them to the message in the next table. The taker is ABSENT there,
 * until petal_queue_resume() puts another one in. A detached lease needs no taker. It outlives its
 * taker as soon as that one has copied the message, and any taker may end it.
 *
 * The epoch tells two leases apart that have the same number of deliveries, because a table has
 * missed the first one. fabric/log/lease_transfer.h says how a ring uses all this.
 */

#define PETAL_QUEUE_TAKER 0x7fu
#define PETAL_QUEUE_ABSENT PETAL_QUEUE_TAKER
#define PETAL_QUEUE_LASTING 0x80u
#define PETAL_QUEUE_DETACHED 0x100u
#define PETAL_QUEUE_EPOCH_SHIFT 9
#define PETAL_QUEUE_HOLDER 0xfffu

/** petal_queue_allow_lasting() - for the keeper. Takers must have numbers below ABSENT */
void petal_queue_allow_lasting(struct petal_queue *queue);

/**
 * petal_queue_holder() - get the owner with which petal_queue_take() makes a lasting lease
 *
 * Return: the holder; or @taker if the keeper allows no lasting leases, or the queue has an owner.
 */
uint32_t petal_queue_holder(const struct petal_queue *queue, uint32_t taker,
			    uint32_t epoch, bool is_detached);

/** petal_queue_taker() - get the taker of a lease; 0: none */
uint32_t petal_queue_taker(const struct petal_queue *queue,
			   const struct petal_queue_lease *lease);

/** petal_queue_is_for() - whether a taker may acknowledge a lease */
bool petal_queue_is_for(const struct petal_queue *queue,
			const struct petal_queue_lease *lease, uint32_t taker);

/* A flag in the taker of a resume: the holder itself asks, so another taker has to yield. */
#define PETAL_QUEUE_TAKES_OVER (UINT32_C(1) << 31)
/* Another one: a detached lease does not go on after its end. */
#define PETAL_QUEUE_IN_TIME (UINT32_C(1) << 30)
/* Another one: a detached lease stands for any later detached lease of its message. */
#define PETAL_QUEUE_ANY_LEASE (UINT32_C(1) << 29)

/**
 * petal_queue_resume() - find a lasting lease by its message's name
 * @message: as a taker has got it, from any table. The call sets ordinal, lease and pos
 *
 * If a detached lease has ended, and nobody has taken the message since, the lease goes on for a
 * few seconds.
 *
 * Return: 0; -ESTALE if the lease has ended; -EAGAIN if the table has got only older messages.
 */
int petal_queue_resume(struct petal_queue *queue, uint32_t taker,
		       uint64_t now_ns, struct petal_message *message);

/**
 * petal_queue_orphan() - make the taker of a keyed message ABSENT, because its front is gone
 * @is_silent: the call does not count as a sign of life for petal_queue_absence()
 *
 * Return: false if the lease has ended, does not last, is detached, or has no key.
 */
bool petal_queue_orphan(struct petal_queue *queue,
			const struct petal_queue_lease *lease, bool is_silent);

/** petal_queue_has_orphans() - for the keeper: whether that has happened since the last call */
bool petal_queue_has_orphans(struct petal_queue *queue);

/**
 * petal_queue_absence() - for the keeper: find a lease that waits for its ABSENT taker
 *
 * The holder of such a lease shows that it lives by petal_queue_leave().
 *
 * Return: 1 if it has done so since the last call; 0 if not; -ENOENT: the slot has no such lease.
 */
int petal_queue_absence(struct petal_queue *queue, uint64_t ordinal,
			struct petal_queue_lease *ret_lease);

/**
 * petal_queue_want_look() - let petal_queue_due_ns() show the keeper that leases have changed
 *
 * Return: whether the caller has to wake the keeper.
 */
bool petal_queue_want_look(struct petal_queue *queue);

#endif
