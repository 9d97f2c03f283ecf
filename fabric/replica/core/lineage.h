/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_LINEAGE_H
#define PETAL_FABRIC_REPLICA_CORE_LINEAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fabric/registry/recovery.h"
#include "topology/member.h"

/**
 * DOC: lineage - when each directory has taken part in the cluster
 *
 * A life begins when a process first hears a leader of the registry, and ends with its last stamp.
 * Stamps follow the time of day, and never go back. Each node stores the latest lives of all nodes,
 * and shows them to its peers, like a version vector:
 *
 *    node c, as the others know it    [10..20] [30..50]
 *    a copy that was made at 40       [10..20] [30..40]             is behind
 *    that copy, after it has voted    [10..20] [30..40] [70..75]    has diverged
 *
 * Any two nodes can compare what they know of a third one. So the nodes that have worked with the
 * copy also differ from those that have worked with the original.
 *
 * Always true: a node shows only stamps of its own that are on its disk. So a crash makes no
 * directory look older.
 *
 * Limits: a difference is forgotten after DAEMON_LINEAGE_LIVES further lives of the copy. A life
 * is unknown to the peers that end within about half a second of its beginning.
 *
 * The functions do no I/O.
 */

#define DAEMON_LINEAGE_FILE "lineage"
#define DAEMON_LINEAGE_LIVES 7u

struct daemon_life {
	uint64_t begin_ns;
	uint64_t end_ns;
};

struct daemon_lineage {
	uint32_t node;
	uint32_t count;
	struct daemon_life lives[DAEMON_LINEAGE_LIVES]; /* the newest one first */
};

/* The file, and the end of the message ABOUT, in the machine's byte order, up to @count entries. */
struct daemon_lineages {
	uint64_t magic;
	uint32_t version;
	uint32_t crc;   /* of all bytes behind it */
	uint64_t birth; /* see struct replica */
	struct registry_history
		history; /* the latest one that this node's registry has had */
	/* At the end of the registry's log, from a start until it has a leader; otherwise 0. */
	uint64_t logged_revision;
	uint16_t has_lived; /* 0: the lives of this node are those of an earlier directory */
	uint16_t is_restored; /* 1: it is a copy, and has not caught up yet */
	uint32_t count;
	struct daemon_lineage at[PETAL_MEMBER_MAX]; /* this node's comes first */
};

/* Whether @a goes further than @b. */
bool replica_lineage_is_later(const struct daemon_lineage *a,
			      const struct daemon_lineage *b);
/* Whether neither lineage continues the other one. */
bool replica_lineage_diverges(const struct daemon_lineage *a,
			      const struct daemon_lineage *b);
/* Extends the newest life up to the time of day, or begins another one. */
void replica_lineage_stamp(struct daemon_lineage *lineage, uint64_t day_ns,
			   bool begins);
/* Fills in the head, and returns the length. */
size_t replica_lineages_seal(struct daemon_lineages *lineages);
/* Checks @length untrusted bytes. Return: 0; -PETAL_EVERSION; -PETAL_ECORRUPT. */
int replica_lineages_check(const struct daemon_lineages *lineages,
			   size_t length);

#endif
