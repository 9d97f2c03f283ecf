/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/protocol/primary/size.h"

#include "fabric/protocol/primary/private.h"
#include "fabric/log/backpressure.h"

/* Ids may take an eighth of a ring (queues/dedup_ids.h), and those in flight another 3/64. */
#define IDS_PART 32u
/* A snapshot of the producers may take 1/32 of a ring (queues/dedup.c). */
#define PRODUCERS_PART 64u

static uint64_t bytes_for_ids(const struct petal_primary *p)
{
	uint64_t count = 0;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++)
		count += p->retention.known[i] == NULL
				 ? 0
				 : p->retention.known[i]->seen.known;
	return count * sizeof(uint64_t) * IDS_PART;
}

struct petal_size_need petal_size_need(const struct petal_primary *p)
{
	/* New messages wait at 3/8, and the ring should have grown before that. */
	uint64_t backlog =
		petal_size_round(petal_room_backlog(p->log) / 3 * 16);
	uint64_t bytes = p->log->geometry.data_bytes;

	/* The waiting message may be long, and finished records may be in the way, too. */
	if (p->retention.carry.is_wanted && backlog <= bytes &&
	    petal_load(&p->log->marks->with_backlog, PETAL_RELAXED) != 0)
		backlog = 2 * bytes;
	return (struct petal_size_need){
		.ids = petal_size_round(bytes_for_ids(p)),
		.backlog = backlog,
		.states = petal_size_round(primary_states_need(p)),
		.producers = petal_size_round(p->retention.dedup.table.count *
					      sizeof(struct petal_dedup_copy) *
					      PRODUCERS_PART),
		.message = petal_size_round(
			petal_load(&petal_size_marks(p->log)->wanted_bytes,
				   PETAL_RELAXED)),
	};
}

bool petal_size_is_closed(const struct petal_primary *p)
{
	return p->retention.size.is_small &&
	       bytes_for_ids(p) > p->log->geometry.data_bytes;
}
