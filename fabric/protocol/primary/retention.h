/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_PRIMARY_RETENTION_H
#define PETAL_FABRIC_PROTOCOL_PRIMARY_RETENTION_H

#include "fabric/log/log.h"
#include "fabric/protocol/primary/compaction.h"
#include "fabric/log/dedup.h"
#include "fabric/protocol/queues/dedup_ids.h"
#include "fabric/protocol/replication/quota.h"
#include "fabric/protocol/backlog/backlog.h"
#include "fabric/protocol/primary/shrink.h"
#include "fabric/protocol/primary/size.h"

/**
 * DOC: retention - the state with which a primary frees its log
 *
 * This part knows what keeps old records, and copies that forward or to disk. It moves the
 * positions "trim" and "head" of primary.h.
 */

/* The state of fabric/protocol/queues/dedup_ids.h. */
struct petal_primary_ids {
	uint64_t pos;       /* the log is kept for ids from here on */
	uint64_t clear_pos; /* the ids before it are copied at any cost */
	bool has_copies;    /* the log of the older epochs has some */
};

/* The state of fabric/log/dedup.h. */
struct petal_primary_dedup {
	struct petal_dedup table;
	struct petal_dedup_input unwritten; /* magic 0: there is none */
	uint64_t begun_ns;                  /* of the first step */
	uint64_t snapshot_pos; /* the last snapshot is not before it */
	/* The log is kept from pos on, and from next_pos on when next_at_pos is visible. */
	uint64_t pos, next_pos, next_at_pos;
};

struct petal_primary_retention {
	/*
	 * An earlier end of the log, for each queue. When all of the queue's
	 * messages before it are done, it moves to the present end.
	 */
	struct petal_record_cursor stale[PETAL_LOG_QUEUES_MAX];
	uint32_t stale_queues; /* a bit for each queue with an old message */
	uint64_t stale_pos;    /* the log's end at the last search for these */
	uint64_t sessions_pos; /* sessions were written up to here */
	struct petal_carry carry;
	struct petal_shrink shrink;
	struct petal_size size;
	struct petal_quota quota; /* the lowest of all members */
	bool is_short_of_pages; /* a member is: see fabric/replica/storage/pages.h */
	struct petal_primary_ids ids;
	struct petal_primary_dedup dedup;
	struct petal_shelves *shelves;
	struct primary_states *states; /* NULL: no queue keeps any */
	struct petal_history *history; /* NULL: no queue has had one */
	/* NULL: the queue has no ids. */
	struct petal_known *known[PETAL_LOG_QUEUES_MAX];
	/* The ring is clogged, and has a message that can spill only in a larger one. */
	bool needs_longer_records;
};

#endif
