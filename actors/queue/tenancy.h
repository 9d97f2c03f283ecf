/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_QUEUE_TENANCY_H
#define PETAL_ACTORS_QUEUE_TENANCY_H

#include "actors/queue.h"

/**
 * DOC: queue_tenancy - ownership of a queue with a deadline
 *
 * petal_queue_own() lasts as long as its taker. A tenant is a random number instead, so it can use
 * any taker and any later table, but it has to renew its tenancy within each term:
 *
 *           apply            adopt, grant          deadline or leave          fence, vacate
 *    free --------> APPLIED --------------> HELD --------------------> OVER ---------------> free
 *
 * The keeper replicates a tenancy before it grants it, and its end before it vacates the queue. The
 * next keeper grants it anew, so only a renewal that changes the term needs a record.
 *
 * Always true: from apply to vacate, the queue has an owner in the sense of petal_queue_own(). So
 * other takers get -EPERM. tests/unit/fabric/lasting_test.c checks this.
 *
 * Ordering:
 *    [TENANT]  apply stores the term, then the tenant (release) -> the keeper loads the tenant
 *              (acquire). grant stores the deadline (release) -> a taker loads it (acquire), then
 *              the tenant. Otherwise a former tenant could renew the term of its successor
 */

/* A bit in the owner of petal_queue_take(): the caller has checked that it serves the tenant. */
#define PETAL_QUEUE_TENANT 0x1000u

struct petal_queue_tenancy {
	uint64_t tenant; /* 0: none */
	uint64_t term_ns;
};

/* For takers. */

/**
 * petal_queue_apply() - ask for a tenancy, or look whether it was granted
 *
 * Return: 0: the tenant has it; 1: the keeper has yet to grant it; or -EBUSY while the queue has
 * another owner, or a leased message.
 */
int petal_queue_apply(struct petal_queue *queue, uint32_t taker,
		      struct petal_queue_tenancy wanted, uint64_t now_ns);

bool petal_queue_is_tenant(const struct petal_queue *queue, uint64_t tenant,
			   uint64_t now_ns);

/**
 * petal_queue_renew() - begin a new term, which may have another length
 *
 * Return: 0, or -ESTALE if the tenancy is over. So do the next two functions.
 */
int petal_queue_renew(struct petal_queue *queue, uint64_t tenant,
		      uint64_t now_ns, uint64_t term_ns);

/** petal_queue_prolong() - let a tenancy last at least @for_ns from now on */
int petal_queue_prolong(struct petal_queue *queue, uint64_t tenant,
			uint64_t now_ns, uint64_t for_ns);

/** petal_queue_shorten() - let a tenancy last at most @for_ns from now on; 0: end it */
int petal_queue_shorten(struct petal_queue *queue, uint64_t tenant,
			uint64_t now_ns, uint64_t for_ns);

/**
 * petal_queue_join_round() - admit a take of the tenant
 *
 * A tenant begins a new round when it has lost a take with its connection. Its leases then end, so
 * that it gets the messages again in order.
 *
 * Return: false if the take is of an earlier round, and must get nothing.
 */
bool petal_queue_join_round(struct petal_queue *queue, uint32_t round);

/** petal_queue_tie() - let the tenancy end with a taker; 0: with none */
void petal_queue_tie(struct petal_queue *queue, uint32_t taker);

/* For the keeper. */

/** petal_queue_applicant() - get the tenancy that was applied for */
struct petal_queue_tenancy
petal_queue_applicant(const struct petal_queue *queue);

/** petal_queue_adopt() - reserve the queue for an applicant, or for an earlier table's tenant */
void petal_queue_adopt(struct petal_queue *queue,
		       struct petal_queue_tenancy tenancy);

void petal_queue_grant(struct petal_queue *queue, uint64_t until_ns);

/** petal_queue_spare() - raise the deadline, even a past one, unless the tenancy was ended */
void petal_queue_spare(struct petal_queue *queue, uint64_t until_ns);

/** petal_queue_tenancy_ns() - get the deadline of a granted tenancy */
uint64_t petal_queue_tenancy_ns(const struct petal_queue *queue);

/** petal_queue_untie() - undo petal_queue_tie() for a taker; returns whether it was tied */
bool petal_queue_untie(struct petal_queue *queue, uint32_t taker);

/**
 * petal_queue_fence() - end a granted tenancy and its leases, if its deadline has passed
 *
 * Return: whether it has ended.
 */
bool petal_queue_fence(struct petal_queue *queue, uint64_t now_ns);

void petal_queue_vacate(struct petal_queue *queue);

#endif
