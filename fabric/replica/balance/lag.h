/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_BALANCE_LAG_H
#define PETAL_FABRIC_REPLICA_BALANCE_LAG_H

#include "fabric/log/log.h"
#include "shm/clock.h"

/**
 * DOC: lag - finds the member of a ring that holds up the two others
 *
 * The primary takes a sample of all three members every 50 ms. A member holds up the ring if the
 * others are up to date, while it lacks what they had at the previous sample, and either
 *
 *  - it lacks an eighth of the ring, or the ring is nearly full, or
 *  - a call or a pack waits for it.
 *
 * Such time adds to the member's score, and other time lowers it. So members are only compared
 * with each other, and if all are overloaded, no score grows. Neither does one if both backups are
 * behind: speedtest.h finds out whether that is due to the primary.
 *
 *             a score of 1 s               the ring can do without it
 *    EVEN  -------------------->  SLOW  ----------------------------->  DETACHED
 *     ^ ^    10 s without a relapse | ^     a trial, or the ring needs it   | |
 *     | +---------------------------+ +-------------------------------------+ |
 *     +-----------------------------------------------------------------------+
 *                      the others are hardly faster without it
 *
 * Only a trial shows whether a detached member has recovered. A relapse ends it after 100 ms,
 * unless the member is catching up at the pace that the ring had without it. The first trial comes
 * after 2 s, and further ones every 4 s, so that a repaired member gets two within ten seconds.
 *
 * Always true: at most one member is detached, and only while the sample allows that.
 *
 * The functions do no I/O. If all is zero, the state is EVEN.
 */

#define DAEMON_LAG_SAMPLE_NS PETAL_MS(50)

enum daemon_lag_state {
	DAEMON_LAG_EVEN,
	DAEMON_LAG_SLOW,
	DAEMON_LAG_DETACHED,
};

struct daemon_lag_member {
	bool is_present; /* attached, and its disk works */
	bool is_joining; /* it copies the records that were there before it */
	bool is_spare;   /* the ring can do without it */
	bool is_suspect; /* it is known as slow, so a short delay is enough */
	bool owes_pack; /* the two others have stored a pack that waits for it */
	uint64_t memory_pos, disk_pos;
	uint64_t met_ns; /* the start of its connection */
};

struct daemon_lag_sample {
	uint64_t now_ns;
	uint64_t out_ns; /* member_out_ms */
	uint64_t data_bytes, accepted_pos, trim_pos, head_pos;
	unsigned self;
	enum petal_level
		level; /* MEM3 or DISK3 if calls wait for that, or NONE */
	struct daemon_lag_member members[PETAL_LOG_MEMBERS];
};

/* The progress of a position during some time. */
struct daemon_lag_pace {
	uint64_t bytes, ns;
};

struct daemon_lag {
	enum daemon_lag_state state;
	unsigned member;   /* the slow one */
	bool is_disk;      /* its memory keeps up */
	uint64_t since_ns; /* the end of the last state EVEN */
	uint64_t until_ns; /* the end of the state; in EVEN, nobody is judged before */
	unsigned detachments; /* since then */
	uint64_t scores_ns[PETAL_LOG_MEMBERS];
	unsigned holders; /* a bit for the member that held up the last sample */
	struct daemon_lag_pace
		paces[PETAL_LOG_MEMBERS]; /* while they have a score */
	struct daemon_lag_pace with,
		without;              /* of the ring, and the detached member */
	struct daemon_lag_pace alone; /* the last complete @without */
	uint64_t strained_ns; /* the part of @without in which the ring was at its limit */
	/* Connections of each backup since one of them has last got a record. */
	unsigned returns[PETAL_LOG_MEMBERS];
	/* Both backups lack records that the primary had at the sample before. */
	bool is_behind;
	uint64_t copied_bytes; /* to both backups since that sample */
	struct daemon_lag_sample last;
};

/* Takes a sample. Return: whether it proves lag->member slow, for the first time or again. */
bool replica_lag_step(struct daemon_lag *lag,
		      const struct daemon_lag_sample *sample);

/* Whether further samples change nothing, until the ring gets a record. */
bool replica_lag_is_idle(const struct daemon_lag *lag);

/* Whether both backups keep connecting again, and neither gets the next record. */
bool replica_lag_is_stuck(const struct daemon_lag *lag);

#endif
