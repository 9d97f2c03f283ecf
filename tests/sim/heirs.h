/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_SIM_HEIRS_H
#define PETAL_TESTS_SIM_HEIRS_H

#include <stdbool.h>
#include <stdint.h>

#include "fabric/protocol/backup.h"
#include "fabric/protocol/failover.h"
#include "fabric/protocol/primary.h"

/**
 * DOC: heirs - one ring, three members that lose and follow each other
 *
 *    registry: one value, by compare-and-swap; members hear of it later
 *        |
 *    member 0 ---- links, cut and mended one by one, each way at once ----.
 *    member 1 ---- messages in order, one-sided writes in any order -------+
 *    member 2 ---- memory that a crash takes, a promise and a journal -----'
 *                      |
 *                  a disk: slow, failing, torn by a crash, lost
 *
 * Real: primary, backup, recovery, failover, sessions, logs, the journal, and
 * what petald does with it (fabric/replica/disks.c, fabric/replica/restore.c). Fake: what lies
 * behind their ports, the journal's engine (tests/disk/recorder.h), and the few
 * lines by which petald puts all that together.
 *
 * A member that is stopped does nothing, and what is written to its memory
 * lands all the same; it goes on as if nothing had been, as a primary too. One
 * whose process ends alone, in every second history, comes back as who it was,
 * with its memory (tests/unit/fabric/epochs_test.c has its keeper, too). One that
 * crashes comes back with another incarnation and without its memory; its
 * promise and its disk stay. In every second history the power may go, too:
 * then as many crash as there are, so long as two disks can tell what was. A
 * member's disk may be lost with its memory, while the other two have theirs.
 * In every eighth history one disk is much slower than the others, and a cut moves
 * from member to member: who comes back does so as another one is cut off, or killed.
 * In every eleventh history a second queue has but reminders, which wait for long, and a
 * new primary needs many steps until it has looked at all that older epochs have left.
 * In every sixth history a member also begins again while such a cut stands, at once or
 * with nothing: its directory was deleted, and its registry tells it all from the start. It
 * opens nothing before it knows all, and may be killed once more until then.
 * In every thirteenth history the journals have room for few batches, so that a log of
 * which a message waits is renewed.
 * Everything that may happen next is drawn by the seed: once for a history,
 * what there is in it and which levels it is about; and then one thing after
 * another.
 *
 * What must be true is checked as it happens; see heirs.c for the names.
 *
 * In the end all is mended, and then each record that a producer wanted to put
 * is in the ring once, and each message was acknowledged once, by each of two groups
 * where a queue follows another; but for those that
 * were acknowledged by memory only, and lost with it. A message that was done,
 * and whose acknowledgement was lost like that, comes again or does not: a member
 * trims what its primary has seen to be done, before it has seen that itself.
 */

#define HEIRS_MEMBERS PETAL_LOG_MEMBERS

struct heirs_counts {
	uint64_t epochs;   /* that were opened */
	uint64_t yields;   /* candidates that let a better log go first */
	uint64_t crashes;  /* of members, with their memory */
	uint64_t outlived; /* processes of members, by their memory */
	uint64_t deposed;  /* primaries that lived on */
	uint64_t resent;   /* records that were not in the ring */
	uint64_t resolved; /* records that were */
	uint64_t repeated; /* messages put again, though they were in the ring */
	uint64_t records;
	uint64_t colds;    /* epochs that began with what disks had */
	uint64_t bounded;  /* of these, where it was known how much they lack */
	uint64_t spared;   /* and that they lack nothing */
	uint64_t lost;     /* records that were at mem2, and no disk's */
	uint64_t disks;    /* that were lost */
	uint64_t renewals; /* of a log, in a journal */
	uint64_t carried;  /* records by which a primary makes room */
	uint64_t lapsed;   /* messages that nobody had in time */
	uint64_t late;     /* steps of one whose queue had no room */
	uint64_t held;     /* looks at which a slow disk had not written yet */
	uint64_t moved;    /* cuts that went on to another member */
	uint64_t returns;  /* processes that began while such a cut stood */
	uint64_t emptied; /* of these, those whose directory had been deleted */
	uint64_t unchecked; /* ended again before they knew what they had forgotten */
};

/**
 * heirs_run() - one history
 * @ret_counts: added to
 */
void heirs_run(uint64_t seed, unsigned steps, struct heirs_counts *ret_counts);

#endif
