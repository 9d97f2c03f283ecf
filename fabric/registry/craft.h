/* SPDX-License-Identifier: Apache-2.0 */
/**
 * DOC: registry_craft - the differences between the versions of C-Raft
 *
 * Debian 12 has C-Raft 0.15, and Debian 13 has 0.22. The registry works with
 * both, and this file has all differences. The build does not compare version
 * numbers. It looks into the library's headers, and defines these macros:
 *
 *    CRAFT_SHORT_NAMES     messages have names such as RAFT_APPEND_ENTRIES
 *    CRAFT_KEEPS_TO_RAFT   struct raft_uv_transport has a version (from 0.17)
 *    CRAFT_SAYS_VERSIONS   messages have a version
 *    CRAFT_MINDS_ROOM      a leader refuses entries if the disk has no room
 *
 * These parts of the registry correct errors of 0.15. Do later versions need
 * them?
 *
 *    recv_result()         No. 0.17 does not commit an entry of an earlier term
 *                          by counting. The code is left out there.
 *    registry_match        No. A follower of 0.17 answers only about entries
 *                          that its leader has sent. Only the leader's term is
 *                          noted there.
 *    failed appends        Yes, another correction. 0.22 repeats a failed write
 *                          for ever, and reports nothing. craft_write_failed()
 *                          finds it, and registry_raft_check_room() finds a
 *                          write that waits for a new segment.
 *    send_watched()        Yes, another correction: see craft_survives_errors().
 *    close_once()          No. 0.22 reports its end only once.
 *    is_for_nobody()       No. 0.22 answers only while it has a leader, so the
 *                          condition is never true there.
 *    registry_truncate     In part. 0.22 forgets no truncation, so it is not
 *                          watched there.
 *    registry_raft_try()   Yes. Both notice a dead connection only by writing.
 *    registry_raft_succeed Yes. Otherwise both wait for an election timeout.
 *
 * Always true: 0.15 can read each message, whichever version sends it. So a
 * cluster may have nodes with both, and can be upgraded node by node.
 * Checked by tests/unit/fabric/registry_test.c, but only for the field with the
 * message's type.
 */
#ifndef PETAL_FABRIC_REGISTRY_CRAFT_H
#define PETAL_FABRIC_REGISTRY_CRAFT_H

#include <stdbool.h>

#include <raft.h>
#include <raft/uv.h>

#ifndef CRAFT_SHORT_NAMES
#define RAFT_APPEND_ENTRIES RAFT_IO_APPEND_ENTRIES
#define RAFT_APPEND_ENTRIES_RESULT RAFT_IO_APPEND_ENTRIES_RESULT
#define RAFT_REQUEST_VOTE RAFT_IO_REQUEST_VOTE
#define RAFT_REQUEST_VOTE_RESULT RAFT_IO_REQUEST_VOTE_RESULT
#define RAFT_INSTALL_SNAPSHOT RAFT_IO_INSTALL_SNAPSHOT
#define RAFT_TIMEOUT_NOW RAFT_IO_TIMEOUT_NOW
#endif

/**
 * craft_keeps_to_raft() - whether C-Raft commits as Ongaro's thesis demands
 */
static inline bool craft_keeps_to_raft(void)
{
#ifdef CRAFT_KEEPS_TO_RAFT
	return true;
#else
	return false;
#endif
}

/**
 * craft_survives_errors() - whether a send, a write or a command may fail at once
 *
 * After such an error, C-Raft 0.22 skips the messages to all further members,
 * and frees the new entries twice. So it learns of failures only by callbacks,
 * and a registry that has failed cuts it off from the others until it closes.
 */
static inline bool craft_survives_errors(void)
{
	return !craft_keeps_to_raft();
}

/**
 * craft_transport_init() - set the version that C-Raft requires from 0.17 on
 */
static inline void craft_transport_init(struct raft_uv_transport *transport)
{
#ifdef CRAFT_KEEPS_TO_RAFT
	transport->version = 1;
#else
	(void)transport;
#endif
}

/**
 * craft_message_plain() - encode a message as 0.15 does
 *
 * C-Raft 0.22 writes the version of a message beside its type. 0.15 would read
 * both as an unknown type. Version 0 means that the length tells the version.
 */
static inline void craft_message_plain(struct raft_message *message)
{
#ifdef CRAFT_SAYS_VERSIONS
	switch (message->type) {
	case RAFT_APPEND_ENTRIES:
		message->append_entries.version = 0;
		break;
	case RAFT_APPEND_ENTRIES_RESULT:
		message->append_entries_result.version = 0;
		break;
	case RAFT_REQUEST_VOTE:
		message->request_vote.version = 0;
		break;
	case RAFT_REQUEST_VOTE_RESULT:
		message->request_vote_result.version = 0;
		break;
	case RAFT_INSTALL_SNAPSHOT:
		message->install_snapshot.version = 0;
		break;
	case RAFT_TIMEOUT_NOW:
		message->timeout_now.version = 0;
		break;
	}
#else
	(void)message;
#endif
}

/**
 * craft_room_init() - set with how little room a leader refuses entries
 *
 * By default, C-Raft 0.22 wants 4 MiB that are ready. Two segments of this
 * registry are not more than that. So a leader would refuse entries while it
 * prepares the next segment.
 */
static inline void craft_room_init(struct raft *raft)
{
#ifdef CRAFT_MINDS_ROOM
	enum { ROOM_KIB = 64 };

	raft_set_capacity_threshold(raft, ROOM_KIB);
#else
	(void)raft;
#endif
}

/**
 * craft_start_segments() - how many segments C-Raft allocates before any write
 */
static inline unsigned craft_start_segments(void)
{
#ifdef CRAFT_MINDS_ROOM
	return 2;
#else
	return 0;
#endif
}

/**
 * craft_write_begin() - clear old errors before the log is read
 */
static inline void craft_write_begin(struct raft_io *io)
{
	io->errmsg[0] = '\0';
}

/**
 * craft_write_failed() - whether a write to the log has failed
 *
 * C-Raft 0.15 returns the error to the caller. C-Raft 0.22 sets an error text,
 * and tries again.
 */
static inline bool craft_write_failed(const struct raft_io *io)
{
#ifdef CRAFT_KEEPS_TO_RAFT
	return io->errmsg[0] != '\0';
#else
	(void)io;
	return false;
#endif
}

#endif
