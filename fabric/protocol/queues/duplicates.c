/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Drops messages that are put again. If a queue knows the id of a message, the
 * primary marks the message as dropped. The mark is in the record itself, and
 * is made before the record leaves this host. So later readers of the log need
 * not decide again. The first message with this id is earlier in the log, so it
 * has each level that the second one reaches.
 *
 * A producer's message with a known id and other content is refused instead. The results of a
 * consumer are only dropped, because a refusal would keep its input from ever being finished.
 */
#include "fabric/protocol/queues/private.h"

#include <errno.h>
#include <stdlib.h>

#include "actors/worker/event.h"
#include "fabric/log/digest.h"

#define FILTER_BITS 4096u

int primary_open_ids(struct petal_primary *p)
{
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		uint32_t count = p->log->geometry.queues[i].known_ids;

		if (count == 0)
			continue;
		p->retention.known[i] =
			petal_known_open_for(count, p->port.known_ns);
		if (p->retention.known[i] == NULL)
			return -ENOMEM;
	}
	return 0;
}

void primary_close_ids(struct petal_primary *p)
{
	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		free(p->retention.known[i]);
		p->retention.known[i] = NULL;
	}
}

int primary_check_ids(const struct petal_primary *p,
		      const struct petal_txn *txn)
{
	for (unsigned i = 0; i < txn->put_count; i++) {
		if ((txn->puts[i].is_dropped && txn->puts[i].state == 0) ||
		    (txn->puts[i].id != 0 &&
		     p->retention.known[txn->puts[i].queue - 1] == NULL))
			return -EINVAL;
	}
	return 0;
}

static void age(struct petal_primary *p)
{
	uint64_t now_ns = primary_memo_head(p).clock_ns;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		if (p->retention.known[i] != NULL)
			petal_known_age(p->retention.known[i], now_ns);
	}
}

static uint64_t digest_of(const struct petal_primary *p,
			  const struct petal_mpsc_view *view,
			  const struct petal_txn *txn, unsigned n)
{
	if (p->port.ignores_content || txn->puts[n].id == PETAL_EVENT_FIRST_ID)
		return 0;
	return petal_digest(
		primary_payload((void *)view->record) + txn->puts[n].offset,
		txn->puts[n].length,
		txn->puts[n].has_terms ? txn->puts[n].terms.key : 0);
}

/* Returns the digest that the id of put @n has in its queue, or in an earlier put; 0: none. */
static uint64_t first_digest(const struct petal_primary *p,
			     const struct petal_mpsc_view *view,
			     const struct petal_txn *txn, unsigned n,
			     uint64_t filter[FILTER_BITS / 64])
{
	const uint64_t id = txn->puts[n].id, bit = petal_mix(id) % FILTER_BITS;
	const uint64_t *digest = petal_known_digest(
		p->retention.known[txn->puts[n].queue - 1], id);
	const bool may_repeat = (filter[bit / 64] >> bit % 64 & 1) != 0;

	if (digest != NULL)
		return *digest;
	filter[bit / 64] |= UINT64_C(1) << bit % 64;
	for (unsigned i = 0; may_repeat && i < n; i++) {
		if (txn->puts[i].id == id &&
		    txn->puts[i].queue == txn->puts[n].queue)
			return digest_of(p, view, txn, i);
	}
	return 0;
}

int primary_check_contents(struct petal_primary *p,
			   const struct petal_mpsc_view *view,
			   const struct petal_txn *txn,
			   struct primary_calls *calls)
{
	unsigned n = 0;

	while (n < txn->put_count && txn->puts[n].id == 0)
		n++;
	/* A parcel has the results of another shard's consumers. */
	if (n == txn->put_count || txn->ack_count > 0 ||
	    txn->puts[0].queue == p->queues.shard.outbox)
		return 0;
	if (p->port.known_ns != 0)
		age(p);
	for (uint64_t filter[FILTER_BITS / 64] = {}; n < txn->put_count; n++) {
		uint64_t first =
			txn->puts[n].id == 0
				? 0
				: first_digest(p, view, txn, n, filter);

		if (first == 0 ||
		    !petal_digests_differ(first, digest_of(p, view, txn, n)))
			continue;
		if (calls->count == 0 || calls->is_single)
			return -EEXIST;
		primary_note_refused(calls, n);
	}
	return 0;
}

void primary_drop_known(struct petal_primary *p, const struct petal_txn *txn,
			const struct petal_mpsc_view *view)
{
	struct petal_record_durable *record = (void *)view->record;

	if (p->port.known_ns != 0)
		age(p);
	for (unsigned i = 0; i < txn->put_count; i++) {
		struct petal_known *known;

		if (txn->puts[i].id == 0 || txn->puts[i].is_dropped)
			continue;
		known = p->retention.known[txn->puts[i].queue - 1];
		if (petal_known_add(known, txn->puts[i].id, view->pos)) {
			petal_known_set_digest(known,
					       digest_of(p, view, txn, i));
			if (!p->port.ignores_content)
				record->queue = PETAL_DIGEST_MARK;
			continue;
		}
		record->payload_crc = petal_txn_drop(
			record + 1, view->length - PETAL_RECORD_ENVELOPE_BYTES,
			txn, i, record->payload_crc);
	}
}

uint64_t primary_digest(const struct petal_primary *p,
			const struct petal_mpsc_view *view,
			const struct petal_txn *txn, unsigned n)
{
	const struct petal_record_durable *record = (void *)view->record;

	return record->queue == PETAL_DIGEST_MARK ? digest_of(p, view, txn, n)
						  : 0;
}

void primary_recall_ids(struct petal_primary *p, const struct petal_txn *txn,
			const struct petal_mpsc_view *view)
{
	for (unsigned i = 0; i < txn->put_count; i++) {
		struct petal_known *known =
			p->retention.known[txn->puts[i].queue - 1];

		if (known == NULL || txn->puts[i].id == 0 ||
		    txn->puts[i].is_dropped)
			continue;
		petal_known_recall(known, txn->puts[i].id, view->pos);
		petal_known_set_digest(known, primary_digest(p, view, txn, i));
	}
}

/*
 * Returns how much of the log may be kept only for ids: at most a quarter of
 * the ring. The longest record must still find room where new work stops
 * (fabric/ring/ring.c), even if finished records are released late.
 */
static uint64_t bytes_for_ids(const struct petal_log *log)
{
	uint64_t whole = log->geometry.data_bytes;
	uint64_t left = whole / 8 * 3 - whole / 32 -
			petal_record_extent(log->ring.length_max);

	return left < whole / 4 ? left : whole / 4;
}

uint64_t primary_ids_span(const struct petal_primary *p)
{
	uint64_t bytes = bytes_for_ids(p->log);

	if (p->retention.shrink.bytes != 0)
		bytes /=
			p->log->geometry.data_bytes / p->retention.shrink.bytes;
	return bytes;
}

uint64_t primary_trim_ids(struct petal_primary *p)
{
	uint64_t low = UINT64_MAX;

	if (p->port.known_ns != 0)
		age(p);
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		uint64_t pos =
			p->retention.known[i] == NULL
				? UINT64_MAX
				: petal_known_trim(p->retention.known[i], 0);

		if (pos < low)
			low = pos;
	}
	p->retention.ids.pos = low;
	return low;
}
