/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_PRIMARY_PRIVATE_H
#define PETAL_FABRIC_PROTOCOL_PRIMARY_PRIVATE_H

#include "fabric/protocol/backlog/history.h"
#include "fabric/log/lease_transfer.h"
#include "fabric/protocol/primary/primary.h"
#include "fabric/log/txn.h"
#include "shm/clock.h"

/**
 * DOC: private - the functions that all parts of a primary share
 *
 *    primary.c              the begin of an epoch, and the step
 *    upkeep.c       the table of tasks that keep the log, or have a deadline
 *    recover.c      read what older epochs have left
 *    replication/private.h  accept and copy records
 *    queues/private.h       hand out messages
 *    retention_private.h    free the log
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

/*
 * Reads an accepted TXN.
 *
 * Returns 0; 1 if the TXN makes no sense, and then it is empty. Its checksum is
 * good, so all members have the same bytes, and every later primary will find
 * the same. Returns -PETAL_ECORRUPT if it was damaged in this memory, because
 * other members have it undamaged.
 */
int primary_read_txn(const struct petal_primary *p,
		     const struct petal_mpsc_view *view,
		     struct petal_txn *ret_txn);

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

/* How much of a step is to be done. */
enum primary_part { PRIMARY_LANE, PRIMARY_WHOLE };

/* A record of an older epoch. */
struct primary_kept {
	const struct petal_mpsc_view *view;
	const struct petal_txn *txn;     /* NULL: it is no TXN */
	const struct petal_notes *notes; /* NULL: it has none */
	uint32_t memo_bytes; /* of the memo with which a record MEMO begins; or 0 */
};

/* Lets each task read the record. Returns 0, or an error. */
int primary_upkeep_recall(struct petal_primary *p,
			  const struct primary_kept *kept);
/* Steps the tasks that have work. Returns as petal_primary_step(). */
int primary_upkeep(struct petal_primary *p, uint64_t now_ns,
		   enum primary_part part);

/* accept.c */

/* Accepts the published records, and replicates them. Returns how many, or an error. */
int primary_accept(struct petal_primary *p, uint64_t now_ns,
		   enum primary_part part);
/* Publishes and accepts the first record of the epoch. Returns 0, or an error. */
int primary_put_epoch_start(struct petal_primary *p);
/*
 * Notes the lsn of a session's record.
 * @place: of the session in the table, or -ENOENT
 */
void primary_note_lsn(struct petal_primary *p, int place, uint64_t sequence,
		      uint64_t lsn);

/* owners.c */

/* Turns the claims of dead owners into padding. Returns 0, or an error. */
int primary_bury_dead(struct petal_primary *p, uint64_t now_ns);
/* Frees the numbers of dead owners whose records are all accepted. */
void primary_free_buried(struct petal_primary *p);
/* Returns when to look at the claims of dead owners again. */
uint64_t primary_bury_ns(const struct petal_primary *p);

/* purge.c */

/* Goes on with the purges of removed queues, if it is time. */
void primary_purge_tombstones(struct petal_primary *p, uint64_t now_ns);
uint64_t primary_tombstones_ns(const struct petal_primary *p);

#endif
