/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_MARKS_H
#define PETAL_FABRIC_REPLICA_MARKS_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>

#include "topology/member.h"

/**
 * DOC: marks - how nodes recognize an older copy of a directory
 *
 * Marks decide only for nodes and directories of release 0.3.0. Later ones have lineage.h.
 *
 * An older copy has forgotten votes, promises and records, and cannot know that by itself. So a
 * node writes a mark, a random number, into its directory at each start and then once a minute.
 * It shows its last marks to the other nodes, which note the newest one:
 *
 *    directory of c      m1 m2 m3 m4          a has noted m4
 *    copy made after m2  m1 m2 x3 x4 x5       it lacks m4, so it is older
 *
 * A directory with another journal is a new one, and needs no earlier mark. When a new directory
 * has voted, the one before it counts as an older copy, too.
 *
 * Always true: a node shows only marks that are on its disk. So a crash makes no directory look
 * older. Copies of all directories of stopped nodes agree with each other, and start.
 *
 * Limits: only a node that has seen a mark from after the copy can tell. A copy looks new again
 * when two later directories of its node have voted.
 *
 *    the file "marks", in the machine's byte order
 *    byte 0    8         12    16              296
 *    +---------+---------+-----+---------------+-----------------------+
 *    | magic   | version | CRC | own marks     | 48 for each node      |
 *    +---------+---------+-----+---------------+-----------------------+
 *
 * Price: a restarted node votes with another node only after they have met on the wire. Rejected: a
 * question to all voters at each start, because two of three nodes could not start then.
 */

#define DAEMON_MARKS_FILE "marks"
#define DAEMON_MARKS_KEPT 32u
#define DAEMON_MARKS_DISK_BYTES 16u

/* The last marks of a directory. They travel behind the message ABOUT. */
struct daemon_marks_own {
	uint8_t disk[DAEMON_MARKS_DISK_BYTES]; /* uuid of the journal */
	uint32_t count;  /* marks so far; the newest one has this number */
	uint32_t is_new; /* 1: the node has no vote yet */
	uint64_t last[DAEMON_MARKS_KEPT]; /* at its number, modulo their count */
};

/* The newest mark of another node. */
struct daemon_marks_seen {
	uint8_t disk[DAEMON_MARKS_DISK_BYTES];
	uint8_t former[DAEMON_MARKS_DISK_BYTES]; /* the disk before that one */
	uint64_t count; /* its number; 0: there is none */
	uint64_t mark;
};

struct daemon_marks {
	uint64_t magic;
	uint32_t version;
	uint32_t crc; /* of all bytes behind it */
	struct daemon_marks_own own;
	struct daemon_marks_seen seen[PETAL_MEMBER_NODE_MAX + 1];
};

static_assert(sizeof(struct daemon_marks_own) == 280, "drawn above");
static_assert(sizeof(struct daemon_marks_seen) == 48, "drawn above");

/** daemon_marks_add() - add a mark, which is a random number */
void daemon_marks_add(struct daemon_marks_own *own, uint64_t mark);

/** daemon_marks_is_older() - whether a directory lacks a mark that a node has seen */
bool daemon_marks_is_older(const struct daemon_marks_own *own,
			   const struct daemon_marks_seen *seen);

/**
 * daemon_marks_see() - note the newest mark of a directory that is not older
 *
 * Return: whether @seen has changed.
 */
bool daemon_marks_see(struct daemon_marks_seen *seen,
		      const struct daemon_marks_own *own);

/**
 * daemon_marks_check() - check the bytes that were read from the file
 * @marks: has no marks afterwards if there is no file, and after a failure
 * @length: the number of bytes, or the error of the read
 *
 * Return: 0, also for -ENOENT; -PETAL_ECORRUPT; -PETAL_EVERSION; or the error.
 */
int daemon_marks_check(struct daemon_marks *marks, int length);

/** daemon_marks_seal() - fill in the head, so that @marks can be written to the file */
void daemon_marks_seal(struct daemon_marks *marks);

#endif
