/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_SESSIONS_H
#define PETAL_FABRIC_LOG_SESSIONS_H

#include <stdint.h>

#include "fabric/ring_log.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: sessions - a table that remembers which records of each producer are in the log
 *
 * A ring is a log of records on three nodes, the members of the ring. One member, the primary,
 * accepts new records. An epoch is a period in which the ring has the same primary. A failover
 * begins a new epoch with another primary.
 *
 * Each time that a producer opens the ring, a new session begins. The records of a session are
 * numbered from 1. For each session, the table knows which of the last PETAL_SESSION_WINDOW records
 * are in the log. So after a failover, a producer can ask which of its last records are in the log,
 * and send the missing records again (rule I13 in docs/internals/protocol.md).
 *
 * Every member of a ring has such a table for its own copy of the log.
 *
 * When the table is full, a new session replaces the session whose last record is the oldest.
 *
 * Always true: the field @forgotten is at least the highest number of all replaced sessions. If a
 * session is not in the table, and its number is not higher than @forgotten, the table answers
 * "unknown" (-ENODATA) instead of "missing" (-ENOENT).
 * Checked by the test sessions.
 *
 * The first session of an epoch has the number PETAL_SESSION_FIRST(epoch). So sessions of later
 * epochs have higher numbers.
 *
 * Threads: only one thread at a time may use a table.
 */

#define PETAL_SESSION_FIRST(epoch) ((uint64_t)(epoch) << 31 | 1)
#define PETAL_SESSION_EPOCH(session) ((session) >> 31)

struct petal_session {
	/* Number of the session, which is one opening of the ring by a producer. */
	uint64_t session;
	uint64_t sequence; /* highest number of its records in the log, from 1 on */
	uint64_t lsn;      /* number of that record in the ring */
	uint64_t seen[2]; /* bit n is set if record sequence - n is in the log */
};

struct petal_sessions {
	uint32_t count; /* number of used entries in at */
	uint32_t reserved;
	uint64_t forgotten; /* the highest session that was removed, or 0 */
	struct petal_session at[PETAL_SESSIONS_MAX];
};

/**
 * petal_sessions_note() - enter a record that is in the log
 * @session: the record's session; 0: the record has no producer, and the call does nothing
 *
 * The caller may enter the same record several times.
 *
 * Return: the index of the session in the table, or -ENOENT when @session is 0.
 */
int petal_sessions_note(struct petal_sessions *sessions, uint64_t session,
			uint64_t sequence, uint64_t lsn);

/**
 * petal_sessions_find() - whether a record is in the log
 *
 * Return: one of these:
 *
 *    0           the record is in the log
 *    -ENOENT     the record is not in the log
 *    -ENODATA    the table does not know, because the session was removed from the table, or
 *                because PETAL_SESSION_WINDOW later records of the session are in the log
 */
int petal_sessions_find(const struct petal_sessions *sessions, uint64_t session,
			uint64_t sequence);

/**
 * petal_sessions_place() - the index of a session in the table
 *
 * The index stays the same until the session is removed.
 *
 * Return: 0 to PETAL_SESSIONS_MAX - 1, or -ENOENT when the table does not have the session.
 */
int petal_sessions_place(const struct petal_sessions *sessions,
			 uint64_t session);

/**
 * petal_sessions_doubt() - make the table answer "unknown" instead of "missing" for older epochs
 * @epoch: the first epoch for which the table may answer "missing"
 *
 * The caller must make this call after it has built a table from the records of a log. The log no
 * longer contains its oldest records, so the table cannot know whether an older record was in the
 * log.
 */
void petal_sessions_doubt(struct petal_sessions *sessions, uint32_t epoch);

/**
 * petal_sessions_put() - copy a session from another member's table
 *
 * Return: 0, or -EINVAL when the session is invalid, the table already has it, or the table is
 * full.
 */
int petal_sessions_put(struct petal_sessions *sessions,
		       const struct petal_session *one);

#ifdef __cplusplus
}
#endif

#endif
