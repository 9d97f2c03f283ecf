/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/queue/tenancy.h"

#include <errno.h>

#include "actors/queue/private.h"
#include "actors/queue/takeover.h"
#include "shm/clock.h"

/* Deadlines that have always passed. */
#define NOT_GRANTED 0u
#define OVER 1u

/* Returns the deadline of @tenant, or OVER if the queue has another one. */
static uint64_t deadline_of(const struct petal_queue *queue, uint64_t tenant)
{
	/* [TENANT] Acquire: the tenant is at least as new as this deadline. */
	uint64_t until_ns =
		petal_load(&queue->shared->tenancy_ns, PETAL_ACQUIRE(TENANT));

	return tenant != 0 && petal_load(&queue->shared->tenant,
					 PETAL_RELAXED) == tenant
		       ? until_ns
		       : OVER;
}

bool petal_queue_is_tenant(const struct petal_queue *queue, uint64_t tenant,
			   uint64_t now_ns)
{
	return deadline_of(queue, tenant) > now_ns;
}

static bool has_leases(const struct petal_queue *queue)
{
	uint64_t low = petal_load(&queue->shared->low, PETAL_RELAXED);

	for (uint64_t end = end_of(queue, low); low < end; low++) {
		uint64_t word =
			petal_load(&slot_at(queue, low)->word, PETAL_RELAXED);

		if (state_of(word) == PETAL_QUEUE_LEASED &&
		    owner_of(word) != NOBODY)
			return true;
	}
	return false;
}

int petal_queue_apply(struct petal_queue *queue, uint32_t taker,
		      struct petal_queue_tenancy wanted, uint64_t now_ns)
{
	struct petal_queue_shared *shared = queue->shared;
	uint32_t nobody = 0;

	if (deadline_of(queue, wanted.tenant) == NOT_GRANTED)
		return 1;
	if (petal_queue_renew(queue, wanted.tenant, now_ns, wanted.term_ns) ==
	    0)
		return 0;
	petal_queue_evict(queue, now_ns);
	if (petal_load(&shared->owner, PETAL_RELAXED) != 0 || has_leases(queue))
		return -EBUSY;
	/* [HEIR] Acquire: as in petal_queue_own(). The death of the taker undoes this swap. */
	if (!petal_cas(&shared->owner, &nobody, taker, PETAL_ACQUIRE(HEIR)))
		return -EBUSY;
	petal_store(&shared->term_ns, wanted.term_ns, PETAL_RELAXED);
	/* [TENANT] Release: the keeper finds the term. */
	petal_store(&shared->tenant, wanted.tenant, PETAL_RELEASE(TENANT));
	return 1;
}

/* Moves the deadline into a range of durations from now. */
static int confine(struct petal_queue *queue, uint64_t tenant, uint64_t now_ns,
		   uint64_t least_ns, uint64_t most_ns)
{
	uint64_t seen, for_ns;

	do {
		seen = deadline_of(queue, tenant);
		if (seen <= now_ns)
			return -ESTALE;
		for_ns = seen - now_ns < least_ns ? least_ns : seen - now_ns;
		if (for_ns > most_ns)
			for_ns = most_ns;
	} while (!petal_cas(&queue->shared->tenancy_ns, &seen,
			    for_ns == 0 ? OVER
					: petal_clock_after_ns(now_ns, for_ns),
			    PETAL_RELAXED));
	return 0;
}

int petal_queue_renew(struct petal_queue *queue, uint64_t tenant,
		      uint64_t now_ns, uint64_t term_ns)
{
	int err = confine(queue, tenant, now_ns, term_ns, term_ns);

	if (err == 0)
		petal_store(&queue->shared->term_ns, term_ns, PETAL_RELAXED);
	return err;
}

int petal_queue_prolong(struct petal_queue *queue, uint64_t tenant,
			uint64_t now_ns, uint64_t for_ns)
{
	return confine(queue, tenant, now_ns, for_ns, UINT64_MAX);
}

int petal_queue_shorten(struct petal_queue *queue, uint64_t tenant,
			uint64_t now_ns, uint64_t for_ns)
{
	return confine(queue, tenant, now_ns, 0, for_ns);
}

void petal_queue_tie(struct petal_queue *queue, uint32_t taker)
{
	petal_store(&queue->shared->tied, taker, PETAL_RELAXED);
}

struct petal_queue_tenancy
petal_queue_applicant(const struct petal_queue *queue)
{
	/* [TENANT] Acquire: the term belongs to this tenant. */
	uint64_t tenant =
		petal_load(&queue->shared->tenant, PETAL_ACQUIRE(TENANT));

	return (struct petal_queue_tenancy){
		tenant, petal_load(&queue->shared->term_ns, PETAL_RELAXED)
	};
}

void petal_queue_adopt(struct petal_queue *queue,
		       struct petal_queue_tenancy tenancy)
{
	petal_store(&queue->shared->owner, PETAL_QUEUE_TENANT, PETAL_RELAXED);
	petal_store(&queue->shared->term_ns, tenancy.term_ns, PETAL_RELAXED);
	petal_store(&queue->shared->tenant, tenancy.tenant, PETAL_RELAXED);
}

void petal_queue_grant(struct petal_queue *queue, uint64_t until_ns)
{
	/* [TENANT] Release: see deadline_of(). */
	petal_store(&queue->shared->tenancy_ns, until_ns,
		    PETAL_RELEASE(TENANT));
}

uint64_t petal_queue_tenancy_ns(const struct petal_queue *queue)
{
	return petal_load(&queue->shared->tenancy_ns, PETAL_RELAXED);
}

void petal_queue_spare(struct petal_queue *queue, uint64_t until_ns)
{
	uint64_t seen = petal_queue_tenancy_ns(queue);

	if (seen > OVER && seen < until_ns)
		petal_cas(&queue->shared->tenancy_ns, &seen, until_ns,
			  PETAL_RELAXED);
}

bool petal_queue_untie(struct petal_queue *queue, uint32_t taker)
{
	return petal_cas(&queue->shared->tied, &taker, 0, PETAL_RELAXED);
}

/* A tenant's leases do not last, so lasting ones are of other takers, from before its time. */
static void end_leases(struct petal_queue *queue)
{
	uint64_t low = petal_load(&queue->shared->low, PETAL_RELAXED);

	for (uint64_t end = end_of(queue, low); low < end; low++) {
		const struct petal_queue_lease lease = {
			low,
			petal_load(&slot_at(queue, low)->word, PETAL_RELAXED),
		};

		if (owner_of(lease.word) != NOBODY &&
		    !is_lasting(queue, lease.word))
			petal_queue_release(queue, &lease);
	}
}

bool petal_queue_join_round(struct petal_queue *queue, uint32_t round)
{
	uint32_t present = petal_load(&queue->shared->round, PETAL_RELAXED);

	if (round > present) {
		petal_store(&queue->shared->round, round, PETAL_RELAXED);
		end_leases(queue);
	}
	return round >= present;
}

bool petal_queue_fence(struct petal_queue *queue, uint64_t now_ns)
{
	uint64_t seen = petal_queue_tenancy_ns(queue);

	if (seen > now_ns ||
	    !petal_cas(&queue->shared->tenancy_ns, &seen, OVER, PETAL_RELAXED))
		return false;
	end_leases(queue);
	return true;
}

void petal_queue_vacate(struct petal_queue *queue)
{
	petal_queue_tie(queue, 0);
	petal_store(&queue->shared->round, 0, PETAL_RELAXED);
	petal_store(&queue->shared->tenant, 0, PETAL_RELAXED);
	petal_store(&queue->shared->tenancy_ns, NOT_GRANTED, PETAL_RELAXED);
	/* [HEIR] Release: the next owner finds the messages of this one. */
	petal_store(&queue->shared->owner, 0, PETAL_RELEASE(HEIR));
}
