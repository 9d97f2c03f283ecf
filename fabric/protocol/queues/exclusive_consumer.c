/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Replicates the ownership of queues (actors/queue/tenancy.h). Each change is a record MEMO with
 * the tenancies of all queues:
 *
 *    | memo's head 24 | magic 4 | count 4 | tenant 8, term 8: for each queue | stamp 4: for each |
 *
 * A stamp says since when the tenant is silent (fabric/log/lease_transfer.h).
 *
 * While a queue has a tenant, the log is kept from the last such record on. The primary writes the
 * record again when it holds up others.
 */
#include <string.h>
#include <sys/param.h>

#include "fabric/protocol/queues/private.h"
#include "fabric/log/backpressure.h"

#define MAGIC UINT32_C(0x316e776f) /* "own1" */
#define ENTRY_BYTES (sizeof(struct petal_queue_tenancy) + sizeof(uint32_t))
#define SLACK_BYTES (32u << 10)
/* A client finds the ring of a new epoch within this time. */
#define FIND_NS PETAL_S(1)

struct about {
	uint32_t magic, count;
};

static_assert(sizeof(struct petal_queue_tenancy) == 16, "layout");

void primary_recall_tenants(struct petal_primary *p,
			    const struct petal_mpsc_view *view, uint32_t offset)
{
	const uint8_t *at = primary_payload((void *)view->record) + offset;
	uint32_t length = view->length - PETAL_RECORD_ENVELOPE_BYTES - offset;
	struct petal_primary_tenants *t = &p->queues.tenants;
	struct about about;

	if (length < sizeof(about))
		return;
	memcpy(&about, at, sizeof(about));
	if (about.magic != MAGIC ||
	    about.count > p->log->geometry.queue_count ||
	    about.count * ENTRY_BYTES > length - sizeof(about))
		return;
	at += sizeof(about);
	memcpy(t->at, at, about.count * sizeof(t->at[0]));
	memcpy(t->silent, at + about.count * sizeof(t->at[0]),
	       about.count * sizeof(t->silent[0]));
	t->pos = view->pos;
	p->retention.carry.end_pos = view->end;
}

void primary_open_tenants(struct petal_primary *p)
{
	struct petal_primary_tenants *t = &p->queues.tenants;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		if (t->at[i].tenant == 0)
			continue;
		petal_queue_adopt(&p->log->queues[i], t->at[i]);
		petal_queue_grant(&p->log->queues[i], PETAL_CLOCK_NEVER);
		t->changing |= UINT32_C(1) << i;
	}
	t->inherited = t->changing;
	t->end_pos = p->start_pos;
}

static void change(struct petal_primary *p, unsigned i,
		   struct petal_queue_tenancy tenancy)
{
	struct petal_primary_tenants *t = &p->queues.tenants;

	if ((t->granted | t->changing) == 0)
		t->pos = p->accepted.pos;
	t->at[i] = tenancy;
	t->silent[i] = t->suspected[i] = 0;
	t->granted &= ~(UINT32_C(1) << i);
	t->changing |= UINT32_C(1) << i;
	t->end_pos = UINT64_MAX;
}

static void adopt(struct petal_primary *p, unsigned i)
{
	const struct petal_queue_tenancy tenancy =
		petal_queue_applicant(&p->log->queues[i]);

	if (tenancy.tenant == 0 ||
	    ((p->queues.tenants.granted | p->queues.tenants.changing) >> i &
	     1) != 0)
		return;
	petal_queue_adopt(&p->log->queues[i], tenancy);
	change(p, i, tenancy);
}

void primary_untie_tenant(struct petal_primary *p, unsigned i, uint32_t owner,
			  bool may_live)
{
	struct petal_queue *queue = &p->log->queues[i];

	adopt(p, i);
	if (petal_queue_untie(queue, owner) || may_live)
		petal_queue_shorten(queue, p->queues.tenants.at[i].tenant,
				    p->queues.memos.now_ns,
				    may_live ? PETAL_LASTING_GRACE_NS : 0);
}

void primary_spare_tenants(struct petal_primary *p)
{
	for (uint32_t left = p->queues.tenants.granted; left != 0;
	     left &= left - 1)
		petal_queue_spare(&p->log->queues[__builtin_ctz(left)],
				  p->queues.respite_ns);
}

/* Returns the time in which the tenant has to show that it lives. It may pause for half a term. */
static uint64_t first_ns(uint64_t term_ns, bool is_inherited)
{
	if (term_ns > PETAL_LASTING_GRACE_NS)
		return PETAL_LASTING_GRACE_NS;
	return is_inherited && term_ns < 2 * FIND_NS ? term_ns / 2 + FIND_NS
						     : term_ns;
}

static void follow_term(struct petal_primary *p, unsigned i)
{
	uint64_t term_ns = petal_queue_applicant(&p->log->queues[i]).term_ns;

	if (term_ns == p->queues.tenants.at[i].term_ns)
		return;
	p->queues.tenants.at[i].term_ns = term_ns;
	p->queues.tenants.end_pos = UINT64_MAX;
}

/* A tenant that renews or sends heartbeats keeps its whole term or grace time ahead. */
static void follow_silence(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	struct petal_primary_tenants *t = &p->queues.tenants;
	uint64_t end_ns = petal_queue_tenancy_ns(&p->log->queues[i]);
	uint64_t whole_ns = now_ns + first_ns(t->at[i].term_ns, false);
	uint32_t stamp = primary_silence_suspected(p, t->suspected[i]);

	t->suspected[i] = stamp;
	if (stamp == 0 && end_ns < whole_ns)
		stamp = primary_silence_stamp(p, whole_ns - end_ns);
	if ((stamp == 0) == (t->silent[i] == 0))
		return;
	t->silent[i] = stamp;
	t->end_pos = UINT64_MAX;
}

/* Returns when follow_silence() finds a change, although the tenant has done nothing. */
static uint64_t silence_ns(const struct petal_primary *p, unsigned i,
			   uint64_t end_ns)
{
	const struct petal_primary_tenants *t = &p->queues.tenants;

	if (t->suspected[i] != 0)
		return primary_silence_suspected_ns(p, t->suspected[i]);
	if (t->silent[i] != 0)
		return PETAL_CLOCK_NEVER;
	return primary_silence_ns(end_ns, first_ns(t->at[i].term_ns, false));
}

/* The change of queue @i cannot be lost any more. */
static void complete(struct petal_primary *p, unsigned i, uint64_t now_ns)
{
	struct petal_primary_tenants *t = &p->queues.tenants;
	uint32_t bit = UINT32_C(1) << i;
	uint64_t term_ns = t->at[i].term_ns;
	/* Only a tenant with a long term sends heartbeats. */
	uint64_t least_ns = term_ns > PETAL_LASTING_GRACE_NS
				    ? PETAL_LASTING_SILENT_NS
				    : PETAL_LASTING_SILENT_OWNER_NS;

	if (t->at[i].tenant == 0) {
		petal_queue_vacate(&p->log->queues[i]);
	} else {
		petal_queue_grant(
			&p->log->queues[i],
			now_ns + primary_silence_left_ns(
					 p, t->silent[i],
					 first_ns(term_ns,
						  (t->inherited & bit) != 0),
					 least_ns));
		t->granted |= bit;
	}
	t->changing &= ~bit;
	t->inherited &= ~bit;
}

static bool holds_up(const struct petal_primary *p)
{
	uint64_t span = p->accepted.pos - p->trim_pos;

	return primary_tenants_pos(p) <= p->trim_pos &&
	       (span > SLACK_BYTES || span > p->log->geometry.data_bytes / 32 ||
		p->trim_pos < petal_shrink_clear_pos(p));
}

static bool write_tenants(struct petal_primary *p)
{
	const struct about about = { MAGIC, p->log->geometry.queue_count };
	const struct petal_memo_head head = primary_memo_head(p);
	struct petal_primary_tenants *t = &p->queues.tenants;
	uint32_t length =
		(uint32_t)(PETAL_RECORD_ENVELOPE_BYTES + sizeof(head) +
			   sizeof(about) + about.count * ENTRY_BYTES);
	uint64_t fill = holds_up(p) ? p->log->geometry.data_bytes
				    : petal_room_fill(p->log, length);
	struct petal_mpsc_claim claim;
	uint8_t *to;

	if (primary_claim(p, length, fill, &claim) != 0)
		return false;
	to = mempcpy((uint8_t *)claim.record + PETAL_RECORD_DURABLE_BYTES,
		     &head, sizeof(head));
	to = mempcpy(to, &about, sizeof(about));
	to = mempcpy(to, t->at, about.count * sizeof(t->at[0]));
	memcpy(to, t->silent, about.count * sizeof(t->silent[0]));
	t->pos = p->accepted.pos;
	/* Nothing is trimmed until the members have this record: see primary/compaction.h. */
	t->end_pos = p->retention.carry.end_pos = claim.end;
	return primary_publish(p, &claim, PETAL_RECORD_TYPE_MEMO, length) == 0;
}

bool primary_tenants(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_primary_tenants *t = &p->queues.tenants;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		if ((t->changing >> i & 1) != 0 &&
		    primary_visible_pos(p) >= t->end_pos)
			complete(p, i, now_ns);
		else if ((t->granted >> i & 1) == 0)
			adopt(p, i);
		else if (petal_queue_fence(&p->log->queues[i], now_ns))
			change(p, i, (struct petal_queue_tenancy){ 0 });
		else
			follow_term(p, i);
		if ((t->granted >> i & 1) != 0)
			follow_silence(p, i, now_ns);
	}
	return (t->end_pos == UINT64_MAX || holds_up(p)) && !p->is_paused &&
	       write_tenants(p);
}

uint64_t primary_tenants_ns(const struct petal_primary *p)
{
	uint64_t next_ns = PETAL_CLOCK_NEVER;

	for (uint32_t left = p->queues.tenants.granted; left != 0;
	     left &= left - 1) {
		unsigned i = (unsigned)__builtin_ctz(left);
		uint64_t end_ns = petal_queue_tenancy_ns(&p->log->queues[i]);
		uint64_t ns = silence_ns(p, i, end_ns);

		next_ns = MIN(next_ns, MIN(ns, end_ns));
	}
	return next_ns;
}
