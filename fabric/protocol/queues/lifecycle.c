/* SPDX-License-Identifier: Apache-2.0 */
/* Replicates the limits of backlogs, and marks tombstones: see fabric/log/lifecycle.h. */
#include "fabric/log/backpressure.h"
#include "fabric/protocol/queues/private.h"

#define MAGIC UINT32_C(0x3166696c) /* "lif1" */
#define SLACK_BYTES (32u << 10)

struct about {
	uint32_t magic, count;
};

/* Returns the entries of a memo that has @more bytes behind them, or NULL. */
static const uint8_t *find_entries(const struct petal_primary *p,
				   const struct petal_mpsc_view *view,
				   uint32_t offset, size_t more,
				   size_t *ret_bytes)
{
	const uint8_t *at = primary_payload((void *)view->record) + offset;
	uint32_t length = view->length - PETAL_RECORD_ENVELOPE_BYTES - offset;
	struct about about;

	if (length < sizeof(about))
		return NULL;
	memcpy(&about, at, sizeof(about));
	*ret_bytes = about.count * sizeof(struct petal_lifecycle_entry);
	if (about.magic != MAGIC ||
	    about.count > p->log->geometry.queue_count ||
	    *ret_bytes + more > length - sizeof(about))
		return NULL;
	return at + sizeof(about);
}

void primary_recall_lifecycle(struct petal_primary *p,
			      const struct petal_mpsc_view *view,
			      uint32_t offset)
{
	struct petal_lifecycle *life = &p->queues.lifecycle;
	size_t bytes;
	const uint8_t *at = find_entries(p, view, offset, 0, &bytes);

	if (at == NULL)
		return;
	memcpy(life->at, at, bytes);
	life->pos = view->pos;
	life->end_pos = p->retention.carry.end_pos = view->end;
}

void primary_recall_cut(struct petal_primary *p,
			const struct petal_mpsc_view *view, uint32_t offset)
{
	struct petal_shard_cut *cut = &p->queues.split.cut;
	size_t bytes;
	const uint8_t *at = find_entries(p, view, offset, sizeof(*cut), &bytes);

	if (at != NULL)
		memcpy(cut, at + bytes, sizeof(*cut));
}

static void apply(struct petal_primary *p)
{
	struct petal_lifecycle *life = &p->queues.lifecycle;
	struct petal_u32 *mark = &petal_lifecycle_marks(p->log)->encrypted;
	uint32_t before = life->encrypted;

	life->limited = life->encrypted = 0;
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		const uint64_t limit = life->at[i].limit_bytes;

		if (petal_states_has(p->log, i + 1))
			petal_store(
				&petal_states_of(p->log).head->purged_lsn[i],
				limit & ~PETAL_LIFECYCLE_PURGED, PETAL_RELAXED);
		else
			life->limited |= (uint32_t)(limit != 0) << i;
		life->encrypted |= (uint32_t)life->at[i].is_encrypted << i;
		petal_store(&petal_lifecycle_marks(p->log)->since_lsn[i],
			    life->at[i].since_lsn, PETAL_RELAXED);
	}
	life->limited &= ~life->removed;
	petal_and(mark, life->encrypted | ~before, PETAL_RELAXED);
	petal_or(mark, life->encrypted, PETAL_RELAXED);
}

/* Takes over the bits that producers have set. */
static void note_encrypted(struct petal_primary *p)
{
	struct petal_lifecycle *life = &p->queues.lifecycle;
	uint32_t news = petal_lifecycle_news(life, p->log);

	for (unsigned i = 0; news != 0 && i < p->log->geometry.queue_count;
	     i++) {
		if ((news >> i & 1) == 0)
			continue;
		life->at[i].is_encrypted = true;
		life->encrypted |= UINT32_C(1) << i;
		life->changed_pos = UINT64_MAX;
	}
}

void primary_open_lifecycle(struct petal_primary *p)
{
	struct petal_lifecycle_marks *marks = petal_lifecycle_marks(p->log);
	struct petal_lifecycle *life = &p->queues.lifecycle;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		const struct petal_queue_geometry *queue =
			&p->log->geometry.queues[i];

		if (!petal_lifecycle_is_tombstone(queue->name, queue->lease_ns))
			continue;
		life->removed |= UINT32_C(1) << i;
		p->queues.lapse.purged_lsn[i] = p->first_lsn;
	}
	petal_store(&marks->origin, p->queues.split.cut.origin, PETAL_RELAXED);
	petal_store(&marks->split_epoch, p->queues.split.cut.epoch,
		    PETAL_RELAXED);
	petal_store(&marks->encrypted, 0, PETAL_RELAXED);
	life->purging = life->removed;
	life->changed_pos = MAX(life->changed_pos, p->start_pos);
	apply(p);
}

static uint64_t backlog_bytes(const struct petal_primary *p, unsigned i)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];

	return p->queues.holds[i].bytes + p->queues.aside[i].holds.bytes +
	       p->queues.waiting_bytes[i] + q->load_bytes + q->bytes;
}

uint32_t primary_at_limit(const struct petal_primary *p, uint32_t queues,
			  uint64_t more_bytes)
{
	const struct petal_lifecycle *life = &p->queues.lifecycle;
	uint32_t full = 0;

	for (uint32_t left = life->limited & queues; left != 0;
	     left &= left - 1) {
		unsigned i = (unsigned)__builtin_ctz(left);

		if (life->at[i].limit_bytes != 0 &&
		    backlog_bytes(p, i) + more_bytes >= life->at[i].limit_bytes)
			full |= UINT32_C(1) << i;
	}
	return full;
}

uint32_t primary_at_limit_by_sends(const struct petal_primary *p,
				   uint32_t senders)
{
	const struct petal_lifecycle *life = &p->queues.lifecycle;
	const uint64_t sends = backlog_bytes(p, p->queues.shard.outbox - 1);
	const uint32_t full = primary_at_limit(p, life->sent_to, sends);
	uint64_t room = sends;

	for (uint32_t left = full; left != 0; left &= left - 1) {
		unsigned i = (unsigned)__builtin_ctz(left);
		uint64_t limit = life->at[i].limit_bytes;

		room = MIN(room, limit - MIN(backlog_bytes(p, i), limit));
	}
	return full | primary_at_limit(p, senders, sends - room);
}

static bool holds_trim(const struct petal_primary *p)
{
	uint64_t most = MIN(SLACK_BYTES, p->log->geometry.data_bytes / 32);

	return primary_lifecycle_pos(p) <= p->trim_pos &&
	       (p->accepted.pos - p->trim_pos > most ||
		p->trim_pos < petal_shrink_clear_pos(p));
}

static bool write_memo(struct petal_primary *p)
{
	const struct about about = { MAGIC, p->log->geometry.queue_count };
	const struct petal_memo_head head = primary_memo_head(p);
	struct petal_lifecycle *life = &p->queues.lifecycle;
	size_t bytes = about.count * sizeof(life->at[0]);
	const struct petal_shard_cut *cut = &p->queues.split.cut;
	size_t cut_bytes = cut->epoch == 0 ? 0 : sizeof(*cut);
	uint32_t length =
		(uint32_t)(PETAL_RECORD_ENVELOPE_BYTES + sizeof(head) +
			   sizeof(about) + bytes + cut_bytes);
	struct petal_mpsc_claim claim;
	uint8_t *to;

	if (primary_claim(p, length, p->log->geometry.data_bytes, &claim) != 0)
		return false;
	to = (uint8_t *)claim.record + PETAL_RECORD_DURABLE_BYTES;
	to = mempcpy(mempcpy(to, &head, sizeof(head)), &about, sizeof(about));
	memcpy(mempcpy(to, life->at, bytes), cut, cut_bytes);
	life->pos = p->accepted.pos;
	/* Nothing is trimmed until the members have this record: see primary/compaction.h. */
	life->end_pos = p->retention.carry.end_pos = claim.end;
	if (life->changed_pos == UINT64_MAX) {
		life->changed_pos = claim.end;
		apply(p);
	}
	return primary_publish(p, &claim, PETAL_RECORD_TYPE_MEMO, length) == 0;
}

bool primary_note_purge(struct petal_primary *p, unsigned i, uint64_t lsn)
{
	struct petal_lifecycle *life = &p->queues.lifecycle;
	const uint64_t value = PETAL_LIFECYCLE_PURGED | lsn;
	struct petal_states states;

	if (!petal_states_has(p->log, i + 1))
		return true;
	states = petal_states_of(p->log);
	if (value > life->at[i].limit_bytes &&
	    petal_states_count(&states, i) > 0) {
		life->at[i].limit_bytes = value & INT64_MAX;
		life->changed_pos = UINT64_MAX;
	}
	return life->changed_pos != UINT64_MAX || write_memo(p);
}

bool primary_lifecycle(struct petal_primary *p)
{
	struct petal_lifecycle *life = &p->queues.lifecycle;

	note_encrypted(p);
	return (life->changed_pos == UINT64_MAX || holds_trim(p)) &&
	       !p->is_paused && write_memo(p);
}
