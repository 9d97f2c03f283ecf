/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REGISTRY_MATCH_H
#define PETAL_FABRIC_REGISTRY_MATCH_H

#include <stdint.h>

/**
 * DOC: registry_match - up to which entry a follower agrees with its leader
 *
 * A follower tells its leader up to which entry their logs agree. An entry is
 * committed when most voters agree on it. But C-Raft 0.15 answers with the end
 * of its log:
 *
 *    leader, term 9     ..[12][13]            asks whether 13 is there
 *    follower           ..[12][13][14 of 8]   C-Raft answers: up to 14
 *    leader, term 9     ..[12][13][14 of 9]   counts the answer for its own 14,
 *                                             and commits it, though no other
 *                                             member has it
 *
 * An entry that was committed like that could be lost with the next leader. The
 * registry of a node that has applied it stops when it learns that. So this
 * code notes what the leader of this term has sent, and no answer goes beyond
 * that.
 *
 * Always true: an answer names no entry that differs from its leader's.
 * Checked by tests/unit/fabric/registry_match_test.c.
 *
 * The functions do no I/O. Threads: one. If all is zero, no leader was heard.
 *
 * Source: figure 3.1 of Ongaro's thesis. matchIndex is prevLogIndex plus the
 * number of entries, and never the end of the follower's log.
 */

struct registry_match {
	uint64_t term;
	uint64_t upto;     /* both logs agree up to here */
	uint64_t asked;    /* the end of the request that is being handled */
	uint64_t snapshot; /* the end of a snapshot that replaces entries */
};

/**
 * registry_match_ask() - the leader sends entries, or none as a heartbeat
 * @previous: the index before the first entry
 * @count: the number of entries
 */
void registry_match_ask(struct registry_match *match, uint64_t term,
			uint64_t previous, uint64_t count);

/**
 * registry_match_take() - the leader sends a snapshot
 */
void registry_match_take(struct registry_match *match, uint64_t term,
			 uint64_t last);

/**
 * registry_match_handled() - the request was handled, and not refused
 *
 * Entries that are still being written are answered later.
 */
void registry_match_handled(struct registry_match *match);

/**
 * registry_match_refuse() - the request was refused
 */
void registry_match_refuse(struct registry_match *match);

/**
 * registry_match_answer() - how far a positive answer may go
 * @term: the term of the answer
 * @committed: committed entries that the follower knows; each leader has them
 * @last: the last entry that is written
 *
 * Return: the last entry that is written, and on which both agree.
 */
uint64_t registry_match_answer(struct registry_match *match, uint64_t term,
			       uint64_t committed, uint64_t last);

#endif
