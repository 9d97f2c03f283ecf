/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_REPLICATION_STATE_H
#define PETAL_FABRIC_PROTOCOL_REPLICATION_STATE_H

#include "fabric/log/log.h"
#include "fabric/protocol/replication/renewal.h"
#include "fabric/protocol/backlog/backlog.h"
#include "fabric/log/sessions.h"
#include "rings/record.h"

/**
 * DOC: state - the state with which a primary accepts and replicates records
 *
 * This part knows producers, backups and the journal. With it, primary/accept.c moves the position
 * "accepted" of primary.h, and replicate.c the levels.
 */

struct petal_primary_member {
	bool attached; /* connected, and knows where to start */
	/* It has to clear its memory, and to offer its log again. */
	bool waiting;
	bool voter; /* the registry names its present memory (I10) */
	bool whole; /* it has everything that was accepted when it joined */
	bool asked; /* admit was called */
	bool disk_failed; /* its journal is frozen, so nothing waits for it */
	bool disk_unnamed; /* the registry does not name its disk, so no level counts that */
	bool disk_asks;  /* it wants us to keep fewer records */
	bool has_spoken; /* it has written its line since it joined */
	bool order_due;  /* it has to hear how far the log is trimmed */
	bool is_passive; /* we copy its records, and check them: see gate.h */
	bool is_landing; /* it will hold all that was sent, without an answer */
	bool is_retry;   /* nothing arrived after its last join */
	unsigned writes; /* in flight, of which we are told */
	uint64_t told_pos;  /* end of the last of these */
	uint64_t begun_pos; /* sent_pos when it joined */
	uint64_t sent_pos;
	uint64_t part_end_pos; /* end of a record that is sent in parts, or 0 */
	uint64_t wrote_pos;
	uint64_t memory_pos; /* it has checked the records before it */
	uint64_t held_pos;   /* it holds those before it; at least memory_pos */
	struct petal_record_cursor copied; /* the copies before it are valid */
	/* Set by petald: the longest copy, from 64 B to PETAL_LOG_LONG_BYTES; 0: no limit. */
	uint64_t copy_bytes;
	/* End of the last longer record. No later copy counts until the member has checked it. */
	uint64_t unchecked_pos;
	uint64_t disk_pos;
	uint64_t told_trim_pos; /* it may be overwritten up to there */
	uint64_t joined_pos;    /* it counts when it has reached this */
	struct petal_shelves_member packs;
};

struct petal_primary_owner {
	bool attached;
	bool dead;
	bool quits; /* it closed the ring, and did not die */
	uint64_t session;
	uint64_t sequence; /* of its last record */
	uint64_t dead_tail;
};

/* Where the last records of a session are. */
struct petal_primary_last {
	uint64_t session;
	uint64_t lsns[PETAL_SESSION_WINDOW]; /* by sequence; 0: not kept */
};

/* The state of fabric/log/stamps.h. */
struct petal_primary_stamps {
	uint32_t tag;   /* of new records */
	uint32_t shown; /* ranges in the shared table */
};

struct petal_primary_replication {
	/* The journal was given everything before it. */
	struct petal_record_cursor journaled_to;
	uint64_t hurry_pos; /* end of the last record that waits for a disk */
	uint64_t prompt_pos; /* end of the last record that is not early (early.h) */
	uint64_t mem2_pos; /* two members have the records before it, whatever the least level is */
	uint64_t ordered_trim_pos;
	uint64_t disk_pos;
	uint64_t noted_pos; /* petal_log_mark_last() has this end */
	/* A record was added here for the sake of the journals. */
	uint64_t refreshed_pos;
	uint64_t order_ns;
	uint64_t bury_ns;     /* of the next look at dead owners; 0: at once */
	uint64_t stalled_pos; /* of a claim that is not published */
	/* Its age begins here; PETAL_CLOCK_NEVER: no such claim. */
	uint64_t stalled_ns;
	enum petal_level least; /* NONE: the ring has no least level */
	bool has_more;          /* the next step has to copy more records */
	bool journal_busy;
	bool journal_stale;  /* the batch in flight belongs to an earlier log */
	bool journal_frozen; /* as in struct petal_backup */
	uint64_t batch_bytes; /* set by petald: see fabric/protocol/replication/pace.h */
	struct petal_renewal renewal;
	struct petal_primary_stamps stamps;
	struct petal_sessions sessions;
	/* The records of each entry of sessions, at the same index. */
	struct petal_primary_last *last;
	struct petal_primary_member members[PETAL_LOG_MEMBERS];
	struct petal_primary_owner owners[PETAL_LOG_OWNERS];
	uint32_t dead_count; /* of the attached owners */
	uint32_t owners_end; /* no owner from here on was ever attached */
};

#endif
