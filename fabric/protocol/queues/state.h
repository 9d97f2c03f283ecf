/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_QUEUES_STATE_H
#define PETAL_FABRIC_PROTOCOL_QUEUES_STATE_H

#include "actors/queue/tenancy.h"
#include "fabric/log/log.h"
#include "fabric/protocol/queues/deferred.h"
#include "fabric/protocol/primary/compaction.h"
#include "fabric/protocol/queues/delays.h"
#include "fabric/protocol/queues/pins.h"
#include "fabric/log/lifecycle.h"
#include "fabric/protocol/queues/past.h"
#include "fabric/log/shard.h"
#include "fabric/protocol/replication/times.h"

/**
 * DOC: state - the state with which a primary hands out messages
 *
 * This part knows slots, leases, delays and the owners of queues. It reads visible records, and
 * moves the position "dispatched" of primary.h.
 */

/*
 * When the messages in each part of the ring were accepted. A message may wait
 * for a long time before it is dispatched, and its expiry counts from here.
 */
struct petal_primary_since {
	/* The start of this epoch, for older messages without a memo. */
	uint64_t start_ns;
	uint64_t part; /* the newest part; the number never starts again */
	uint64_t ns[PETAL_PRIMARY_PARTS];
};

/* A search through all queues for messages that have expired. */
struct petal_primary_lapse {
	uint64_t look_ns; /* of the next search */
	uint64_t end_pos; /* of the last TXN, for which the next search waits */
	uint64_t next; /* where to continue; 0: at the queue's oldest message */
	/* With next == 0 and queue == 0 no search is going on. */
	unsigned queue;
	bool had_no_room;     /* for the last TXN */
	uint32_t has_expired; /* a bit for each queue that had such a message */
	/* The messages of each queue up to this lsn expire at once. */
	uint64_t purged_lsn[PETAL_LOG_QUEUES_MAX];
};

/* Where a queue without free slots will continue. */
struct petal_primary_place {
	uint64_t pos; /* a record's position */
	/* How many messages of this TXN it was given already. */
	uint32_t had_puts;
	/* When the common cursor passed the last of its messages. */
	uint64_t passed_ns;
};

/* The early records behind the position "dispatched": fabric/log/early.h. */
struct petal_primary_early {
	uint64_t pos;      /* the messages before it were handed out */
	uint32_t had_puts; /* and so many of the record there */
	uint64_t end_pos;
};

/* A taker that waits for room, and may go on: fabric/log/backpressure.h. */
struct petal_primary_turn {
	struct petal_queue_lease lease;
	uint32_t owner; /* the last taker that had a turn */
	unsigned queue; /* from 0 on */
	uint64_t lsn;   /* of its message; 0: nobody has a turn */
	uint64_t end_ns;
	uint64_t foremost_ns; /* when the taker of the oldest message last had a turn */
};

/* The primary's private data for a slot of a lease table. */
struct petal_primary_slot {
	uint64_t noted; /* a hash of the tries that a memo has */
	/* When the message became ready; may be before 0. In this epoch, it is only for @dated. */
	int64_t ready_ns;
	uint64_t dated;    /* a name */
	uint64_t heard_ns; /* of an absent holder; 0: it was not absent */
	uint32_t suspected; /* the stamp of a silence that a front has reported; 0: none */
	uint32_t deliveries; /* of the lease in that report */
	uint64_t generation,
		leased_ns; /* of the last lease that a look has found, and when */
};

/* The state of fabric/log/delivery_state.h. Times are monotonic. */
struct petal_primary_memos {
	struct petal_memo_clock clock;
	struct petal_memo_secret secret;
	uint64_t leased_lsn; /* the last message with a lease of an older epoch */
	int64_t day_ns;      /* the time of day minus the monotonic clock */
	uint64_t now_ns;     /* of this step, or later */
	uint64_t work_pos;   /* end of the last record of a producer */
	uint64_t seen_pos;   /* work_pos after the last step */
	uint64_t accepted_ns; /* of that record */
	uint64_t due_ns;      /* of the next memo; PETAL_CLOCK_NEVER: none */
	uint64_t timed_ns;    /* the next memo for a delay is not earlier */
	uint64_t look_ns;     /* the next look at the tries is not earlier */
	uint64_t expired_ns;  /* the last look at the leases that was seen */
	uint64_t count;       /* records MEMO of this epoch */
	uint32_t lifted;  /* a bit for each queue with unwritten tries aside */
	unsigned members; /* a bit for each member that has caught up */
	bool has_timed;   /* a new message has a delay or an expiry */
	bool wants_look;
	bool wants_all;
	struct petal_primary_slot *slots[PETAL_LOG_QUEUES_MAX];
};

/* The state of actors/queue/tenancy.h. The masks have a bit for each queue. */
struct petal_primary_tenants {
	struct petal_queue_tenancy at[PETAL_LOG_QUEUES_MAX];
	uint32_t silent
		[PETAL_LOG_QUEUES_MAX]; /* stamps, as in the last record; 0: none */
	uint32_t suspected
		[PETAL_LOG_QUEUES_MAX]; /* stamps that fronts have reported */
	uint32_t granted, changing, inherited;
	uint64_t pos; /* the last record with the tenants is not before it */
	uint64_t end_pos; /* of that record; UINT64_MAX: a new one is due */
};

static_assert(PETAL_LOG_QUEUES_MAX <= 32, "a bit for each queue");

struct petal_primary_queues {
	/*
	 * How many records dispatch visits in one step, and how many copies it
	 * hands out.
	 */
	uint32_t walk_records;
	uint32_t late; /* a bit for each queue without free slots; see places */
	struct petal_primary_place places[PETAL_LOG_QUEUES_MAX];
	uint64_t waiting[PETAL_LOG_QUEUES_MAX]; /* messages without a slot */
	/* The bytes that these would take if they were put again. */
	uint64_t waiting_bytes[PETAL_LOG_QUEUES_MAX];
	/* The delayed ones among them: in the log, and among the copies of older epochs. */
	struct petal_delays delays[PETAL_LOG_QUEUES_MAX],
		copy_delays[PETAL_LOG_QUEUES_MAX];
	/* The records that messages with a slot need. */
	struct petal_holds holds[PETAL_LOG_QUEUES_MAX];
	/* Messages that need no slot yet. */
	struct petal_aside aside[PETAL_LOG_QUEUES_MAX];
	/* Messages from shelves for which takers have yet to be woken. */
	unsigned woken[PETAL_LOG_QUEUES_MAX];
	/* When primary_lift() looks again. */
	uint64_t lift_ns[PETAL_LOG_QUEUES_MAX];
	/*
	 * A bit for the queue itself, and one for each queue that follows it.
	 */
	uint32_t audiences[PETAL_LOG_QUEUES_MAX];
	/* A bit for each queue that got results of this queue's messages. */
	uint32_t feeds[PETAL_LOG_QUEUES_MAX];
	uint64_t expire_ns;     /* of the next look at the leases */
	uint64_t expired_ns;    /* of the last look */
	uint64_t expire_gap_ns; /* between two looks */
	uint64_t absent_ns; /* the first end of a grace time; 0: no holder is absent */
	uint64_t outage_ns; /* since when it may hand out nothing; 0: it may */
	uint64_t respite_ns; /* no absent holder loses a lease before this time */
	struct petal_primary_since since;
	struct petal_primary_early early;
	struct petal_primary_lapse lapse;
	struct petal_primary_turn turn;
	struct petal_primary_memos memos;
	struct petal_primary_tenants tenants;
	struct petal_lifecycle lifecycle;
	struct petal_shard shard;
	struct petal_shard_past split;
	struct petal_past past;
	struct petal_primary_done *done; /* what older epochs acknowledged */
	uint32_t done_count;
	/* Copies that older epochs made, in the order of queue and name. */
	struct petal_primary_copy *copies;
	/* The next copy to hand out. */
	uint32_t copies_from[PETAL_LOG_QUEUES_MAX];
	uint32_t copies_to[PETAL_LOG_QUEUES_MAX];
	struct petal_times *times; /* of the messages; NULL: no memory for it */
};

#endif
