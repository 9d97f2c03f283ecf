/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Owners are the local processes that claim and take. When one ends, its published records still
 * count, its other claims become padding, and its leased messages come back.
 */
#include "fabric/protocol/primary/private.h"

#include <errno.h>
#include <string.h>

#include "fabric/log/owner.h"
#include "fabric/log/wakeups.h"
#include "shm/clock.h"

#define BURY_NS PETAL_MS(1)

int petal_primary_attach(struct petal_primary *p, uint32_t owner,
			 uint64_t session)
{
	struct petal_log_owner *line = &p->log->owners[owner];

	if (p->replication.owners[owner].attached)
		return -EBUSY;
	p->replication.owners[owner] = (struct petal_primary_owner){
		.attached = true,
		.session = session,
	};
	if (owner >= p->replication.owners_end)
		p->replication.owners_end = owner + 1;
	petal_store(&line->accepted_sequence, 0, PETAL_RELAXED);
	petal_store(&line->signal_pos, 0, PETAL_RELAXED);
	petal_store(&line->wait, 0, PETAL_RELAXED);
	petal_store(&line->wanted_keys, 0, PETAL_RELAXED);
	petal_wants_open(line);
	return 0;
}

void petal_primary_bury(struct petal_primary *p, uint32_t owner)
{
	if (!p->replication.owners[owner].attached)
		return;
	p->replication.dead_count += !p->replication.owners[owner].dead;
	p->replication.owners[owner].dead = true;
	p->replication.bury_ns = 0;
	p->replication.owners[owner].dead_tail = petal_mpsc_tail(&p->log->ring);
}

void petal_primary_quit(struct petal_primary *p, uint32_t owner)
{
	p->replication.owners[owner].quits = true;
	petal_primary_bury(p, owner);
}

static void list_dead(const struct petal_primary *p,
		      uint64_t dead[PETAL_MPSC_OWNERS_MAX / 64])
{
	memset(dead, 0, PETAL_MPSC_OWNERS_MAX / 8);
	for (unsigned i = 0; i < p->replication.owners_end; i++) {
		if (p->replication.owners[i].attached &&
		    p->replication.owners[i].dead)
			dead[i / 64] |= UINT64_C(1) << i % 64;
	}
}

/*
 * If a process died with exactly one message in hand, it may have died of that
 * message.
 */
static void blame(struct petal_primary *p, uint32_t owner)
{
	unsigned queue_count = p->log->geometry.queue_count, held = 0;

	for (unsigned q = 0; q < queue_count; q++)
		held += petal_queue_held(&p->log->queues[q], owner);
	for (unsigned q = 0; held == 1 && q < queue_count; q++)
		petal_queue_blame(&p->log->queues[q], owner);
}

/*
 * Frees an owner's number after its published records are accepted, and gives
 * its leased messages back.
 */
static void free_owner(struct petal_primary *p, uint32_t i)
{
	bool is_front =
		petal_load(&p->log->owners[i].is_shared, PETAL_RELAXED) != 0;
	bool quits = p->replication.owners[i].quits || is_front;

	if (!quits)
		blame(p, i);
	for (unsigned q = 0; q < p->log->geometry.queue_count; q++) {
		primary_untie_tenant(p, q, i, is_front);
		if (is_front)
			primary_orphan(p, q, i);
		if (quits)
			petal_queue_quit(&p->log->queues[q], i);
		petal_queue_reclaim(&p->log->queues[q], i);
	}
	p->queues.memos.wants_look = true;
	p->replication.owners[i].attached = false;
	p->replication.owners[i].dead = false;
	p->replication.dead_count--;
}

void primary_free_buried(struct petal_primary *p)
{
	for (uint32_t i = 1; i < p->replication.owners_end; i++) {
		if (p->replication.owners[i].attached &&
		    p->replication.owners[i].dead &&
		    p->accepted.pos >= p->replication.owners[i].dead_tail)
			free_owner(p, i);
	}
}

/*
 * Turns the claims of dead producers into padding. A living producer may have
 * an unpublished record before them. Then this is tried again later, without
 * spinning.
 */
int primary_bury_dead(struct petal_primary *p, uint64_t now_ns)
{
	uint64_t dead[PETAL_MPSC_OWNERS_MAX / 64];
	int count;

	if (now_ns < primary_bury_ns(p))
		return 0;
	list_dead(p, dead);
	p->replication.bury_ns = now_ns + BURY_NS;
	count = petal_mpsc_repair(&p->log->ring, p->accepted.pos, dead);
	/*
	 * A producer was stopped in the middle of a claim, so try again later.
	 */
	if (count == -EAGAIN)
		return 0;
	if (count >= 0)
		p->counts.repaired += (unsigned)count;
	return count >= 0 ? 0 : count;
}

uint64_t primary_bury_ns(const struct petal_primary *p)
{
	return p->replication.dead_count > 0 ? p->replication.bury_ns
					     : PETAL_CLOCK_NEVER;
}
