/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses the tag of new records, and tells takers the stamps: see
 * fabric/log/stamps.h.
 */
#include "fabric/protocol/replication/private.h"

#include "shm/invariant.h"

/* Ranges of older epochs in the shared table. The rest is for this epoch. */
#define OLDER_MAX 128u

static void show(struct petal_primary *p, uint64_t lsn, uint64_t stamp)
{
	struct petal_stamps_range *range =
		&petal_stamps_table(p->log)[p->replication.stamps.shown++];

	petal_store(&range->stamp, stamp, PETAL_RELAXED);
	petal_store(&range->lsn, lsn, PETAL_RELAXED);
}

void primary_open_stamps(struct petal_primary *p)
{
	const struct petal_log_geometry *geometry = &p->log->geometry;
	const struct petal_stamps_range *ranges = p->queues.past.stamps.at;
	uint32_t count = p->queues.past.stamps.count;

	PETAL_INVARIANT("stamps.one_tag_for_each_epoch",
			p->replication.stamps.shown == 0);
	for (uint32_t n = count > OLDER_MAX ? count - OLDER_MAX : 0; n < count;
	     n++)
		show(p, petal_load(&ranges[n].lsn, PETAL_RELAXED),
		     petal_load(&ranges[n].stamp, PETAL_RELAXED));
	show(p, count == 0 ? 1 : p->first_lsn, 0);
	if (p->port.tag == NULL)
		return;
	p->replication.stamps.tag = p->port.tag(p->port.self) &
				    PETAL_STAMPS_TAG;
	show(p, p->accepted.lsn + 1,
	     petal_stamps_make(p->queues.split.cut.origin, geometry->epoch,
			       p->replication.stamps.tag));
}

uint64_t petal_primary_stamp(const struct petal_primary *p, uint64_t lsn)
{
	uint64_t stamp = 0;

	if (lsn < p->first_lsn)
		petal_stamps_find(p->queues.past.stamps.at,
				  p->queues.past.stamps.count, lsn, &stamp);
	else
		petal_stamps_find(petal_stamps_table(p->log),
				  p->replication.stamps.shown, lsn, &stamp);
	return stamp;
}
