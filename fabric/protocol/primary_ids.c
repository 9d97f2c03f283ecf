/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Drops messages that are put again. If a queue knows the id of a message, the
 * primary marks the message as dropped. The mark is in the record itself, and
 * is made before the record leaves this host. So later readers of the log need
 * not decide again. The first message with this id is earlier in the log, so it
 * has each level that the second one reaches.
 */
#include "fabric/protocol/queues_private.h"
#include "fabric/protocol/retention_private.h"

#include <errno.h>
#include <stdlib.h>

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

void primary_drop_known(struct petal_primary *p, const struct petal_txn *txn,
			const struct petal_mpsc_view *view)
{
	struct petal_record_durable *record = (void *)view->record;

	if (p->port.known_ns != 0)
		age(p);
	for (unsigned i = 0; i < txn->put_count; i++) {
		if (txn->puts[i].id == 0 || txn->puts[i].is_dropped ||
		    petal_known_add(p->retention.known[txn->puts[i].queue - 1],
				    txn->puts[i].id, view->pos))
			continue;
		record->payload_crc = petal_txn_drop(
			record + 1, view->length - PETAL_RECORD_ENVELOPE_BYTES,
			txn, i, record->payload_crc);
	}
}

void primary_recall_ids(struct petal_primary *p, const struct petal_txn *txn,
			uint64_t pos)
{
	for (unsigned i = 0; i < txn->put_count; i++) {
		struct petal_known *known =
			p->retention.known[txn->puts[i].queue - 1];

		if (known != NULL && txn->puts[i].id != 0 &&
		    !txn->puts[i].is_dropped)
			petal_known_recall(known, txn->puts[i].id, pos);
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
