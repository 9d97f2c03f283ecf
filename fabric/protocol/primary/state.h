/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_PRIMARY_STATE_H
#define PETAL_FABRIC_PROTOCOL_PRIMARY_STATE_H

#include "fabric/log/lease_transfer.h"
#include "fabric/log/txn.h"
#include "fabric/protocol/backlog/history.h"
#include "fabric/protocol/primary/primary.h"
#include "shm/clock.h"

/**
 * DOC: state - the positions and records of a primary, as all folders of the protocol read them
 *
 * These functions only read struct petal_primary and the log, and call no folder.
 *
 * Threads: the ring's replicator.
 */

static inline const uint8_t *
primary_payload(const struct petal_record_durable *record)
{
	return (const uint8_t *)record + PETAL_RECORD_DURABLE_BYTES;
}

static inline uint64_t primary_visible_pos(const struct petal_primary *p)
{
	return petal_load(&p->log->marks->level_pos[PETAL_LEVEL_MEM2],
			  PETAL_RELAXED);
}

static inline uint64_t primary_part_of(const struct petal_primary *p,
				       uint64_t pos)
{
	return pos >> __builtin_ctzll(p->log->geometry.data_bytes /
				      PETAL_PRIMARY_PARTS);
}

/* Whether an accepted TXN is the primary's, and acknowledges nothing. Then it has only states. */
static inline bool primary_has_only_states(const struct petal_mpsc_view *view)
{
	const struct petal_record_durable *record = (void *)view->record;
	const struct petal_txn_head *head = (const void *)(record + 1);

	return record->session == 0 &&
	       view->length >= PETAL_RECORD_ENVELOPE_BYTES + sizeof(*head) &&
	       head->ack_count == 0;
}

/* The message of a record that is no TXN. */
static inline struct petal_queue_item
primary_data_item(const struct petal_mpsc_view *view)
{
	const struct petal_record_durable *record = (void *)view->record;

	return (struct petal_queue_item){
		.lsn = record->lsn,
		.pos = view->pos,
		.offset = PETAL_RECORD_DURABLE_BYTES,
		.length = view->length - PETAL_RECORD_ENVELOPE_BYTES,
	};
}

/* The n-th message of a program's TXN. */
static inline struct petal_queue_item
primary_put_item(const struct petal_mpsc_view *view,
		 const struct petal_txn *txn, uint32_t n)
{
	const struct petal_record_durable *record = (void *)view->record;

	return (struct petal_queue_item){
		.lsn = record->lsn,
		.pos = view->pos,
		.index = n,
		.offset = PETAL_RECORD_DURABLE_BYTES + txn->puts[n].offset,
		.length = txn->puts[n].length,
		.is_traced = txn->puts[n].is_traced,
	};
}

/* Whether the n-th message of a TXN is a copy that the primary made. */
static inline bool primary_is_carried(const struct petal_mpsc_view *view,
				      const struct petal_txn *txn, uint32_t n)
{
	const struct petal_record_durable *record = (void *)view->record;

	return record->session == 0 && n < txn->ack_count;
}

/* A delay must not begin before its put, which may be later than the time of this step. */
static inline uint64_t primary_now_ns(const struct petal_primary *p,
				      uint64_t now_ns)
{
	return p->queues.memos.now_ns > now_ns ? p->queues.memos.now_ns
					       : now_ns;
}

/* Whether trimmed memory waits for a member or a journal. */
static inline bool primary_head_lags(const struct petal_primary *p)
{
	return p->trim_pos - p->head.pos >= p->log->geometry.data_bytes / 64;
}

/* Returns before which position a shrink (shrink.h) needs all messages carried; 0: no shrink. */
static inline uint64_t petal_shrink_clear_pos(const struct petal_primary *p)
{
	const struct petal_shrink *s = &p->retention.shrink;
	/* This is less than may stay, because new records come meanwhile. */
	uint64_t span = s->bytes / 16 * 5, pos;

	if (s->bytes == 0)
		return 0;
	pos = p->accepted.pos > span ? p->accepted.pos - span : 0;
	/* Otherwise the primary could carry its own copies for ever. */
	if (pos > p->retention.carry.work_pos)
		pos = p->retention.carry.work_pos;
	return pos > s->misfit_pos ? pos : s->misfit_pos;
}

/* Whether records may be handed out from two memories: see fabric/log/early.h. */
static inline bool primary_allows_early(const struct petal_primary *p)
{
	return p->retention.states != NULL &&
	       p->replication.least >= PETAL_LEVEL_DISK2;
}

/* How much of a step is to be done. */
enum primary_part { PRIMARY_LANE, PRIMARY_WHOLE };

#endif
