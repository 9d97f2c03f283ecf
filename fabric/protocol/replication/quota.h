/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_REPLICATION_QUOTA_H
#define PETAL_FABRIC_PROTOCOL_REPLICATION_QUOTA_H

#include <stdbool.h>
#include <stdint.h>

#include "fabric/log/log.h"

/**
 * DOC: quota - stop new messages while the journal still has room for takers
 *
 * A journal cannot tell acknowledgements from new messages: both are in one log,
 * and must reach the disk in their order. So primaries have to refuse new
 * messages early, for the sake of each member's journal.
 *
 * A node gives a quota only while its disk lacks the journal's reserve
 * (fabric/replica/storage/space.h). Its load is then the space that unfinished records may take.
 * The stages keep the load below 7/8:
 *
 *    load   stage      the primaries of this journal's rings
 *    0      ROOMY      limit new work to a window, if the rings can fill the journal
 *    1/2    CROWDED    also carry messages that keep finished records (primary/compaction.h)
 *    5/8    FULL       also forget ids, and refuse new work, except for queues with little
 *    3/4    OVERFULL   also carry for a small gain, refuse all new work unless the ring is
 *                      nearly empty, and hold back results that need more room than their
 *                      inputs, unless their queue has little
 *
 * A stage reaches the producers late. The window limits how much they put
 * meanwhile: it is each ring's part of half the room up to FULL, and begins at
 * the end of the member's log. A record only has to begin in the window.
 *
 * A message may be much longer than the window. When a journal has room again,
 * all rings would get their waiting long messages at once. So from CROWDED on,
 * the rings of a node take turns for such messages, and from FULL on no ring has
 * a turn. Only in a roomy journal can many rings get one at the same moment.
 *
 * Always true: a quota never stops a record that only acknowledges.
 * Checked by the test quota.
 *
 * The functions do no I/O. Threads: the loop of petald.
 *
 * Rejected: a fixed share of the journal for each ring, because idle rings would take the room of
 * busy ones.
 */

enum petal_quota_stage : uint32_t {
	PETAL_QUOTA_ROOMY,
	PETAL_QUOTA_CROWDED,
	PETAL_QUOTA_FULL,
	PETAL_QUOTA_OVERFULL,
};

#define PETAL_QUOTA_PARTS 32u /* of a journal; each change is a message */

/* If all is zero, there is no limit. The struct is a part of the message QUOTA. */
struct petal_quota {
	uint64_t window_bytes; /* 0: no limit */
	enum petal_quota_stage stage;
	uint32_t load_parts; /* of PETAL_QUOTA_PARTS, rounded down */
};

struct petal_quota_journal {
	uint64_t capacity_bytes;
	uint64_t load_bytes;
	uint64_t memory_bytes; /* of all its rings */
	unsigned ring_count;
	bool is_blocked; /* it has had no room for a batch for some seconds */
};

/** petal_quota_of() - the quota that a journal gives to each of its rings */
struct petal_quota petal_quota_of(const struct petal_quota_journal *journal);

/**
 * petal_quota_has_room() - whether a journal can always free space with more rings
 * @kept_bytes: the unfinished records of these rings
 */
bool petal_quota_has_room(const struct petal_quota *quota,
			  uint64_t capacity_bytes, uint64_t kept_bytes);

struct petal_primary;

/**
 * petal_primary_limit() - let the producers keep the quotas of all members
 * @quotas: by the index of the member. The quota of a member that is away, or whose disk has
 *	failed, does not count
 * @has_turn: the ring may get long messages
 * @most_pos: the window ends here at the latest, for the sake of memory; 0: no such limit
 *
 * Call it after each step, because the windows move with the logs.
 */
void petal_primary_limit(struct petal_primary *primary,
			 const struct petal_quota quotas[PETAL_LOG_MEMBERS],
			 bool has_turn, uint64_t most_pos);

/** petal_primary_wants_turn() - whether a long message waits only for its ring's turn */
bool petal_primary_wants_turn(const struct petal_primary *primary);

#endif
