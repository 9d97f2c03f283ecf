/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The messages that the log of older epochs acknowledges. A new epoch lists them when it reads that
 * log (primary/recover.c), so that no queue gets them again (I14).
 */
#include <stdlib.h>
#include <string.h>

#include "fabric/protocol/queues/private.h"

static int compare(const void *a, const void *b)
{
	const struct petal_primary_done *x = a, *y = b;

	if (x->lsn != y->lsn)
		return x->lsn < y->lsn ? -1 : 1;
	if (x->index != y->index)
		return x->index < y->index ? -1 : 1;
	if (x->queue != y->queue)
		return x->queue < y->queue ? -1 : 1;
	if (x->by_lsn != y->by_lsn)
		return x->by_lsn < y->by_lsn ? -1 : 1;
	return 0;
}

/*
 * Compares names. Any acknowledgement of the same message matches if it is not
 * older than wanted.
 */
static int find(const void *wanted, const void *entry)
{
	const struct petal_primary_done *x = wanted, *y = entry;

	return x->lsn == y->lsn && x->index == y->index &&
			       x->queue == y->queue && x->by_lsn <= y->by_lsn
		       ? 0
		       : compare(x, y);
}

void primary_sort_done(struct petal_primary *p)
{
	qsort(p->queues.done, p->queues.done_count, sizeof(*p->queues.done),
	      compare);
}

bool primary_is_done(const struct petal_primary *p, uint32_t queue,
		     const struct petal_queue_item *item)
{
	const struct petal_record_durable *record =
		(void *)petal_log_at(p->log, item->pos);
	struct petal_primary_done wanted = {
		.lsn = item->lsn,
		.index = item->index,
		.queue = queue,
	};

	if (p->queues.done_count == 0)
		return false;
	wanted.by_lsn = record->lsn + 1;
	return bsearch(&wanted, p->queues.done, p->queues.done_count,
		       sizeof(wanted), find) != NULL;
}

void primary_forget_done(struct petal_primary *p)
{
	if (p->queues.past.tries.at != NULL)
		petal_past_forget_tries(&p->queues.past);
	if (p->queues.done == NULL && p->queues.copies == NULL)
		return;
	free(p->queues.done);
	free(p->queues.copies);
	p->queues.done = NULL;
	p->queues.done_count = 0;
	p->queues.copies = NULL;
	memset(p->queues.copies_to, 0, sizeof(p->queues.copies_to));
}
