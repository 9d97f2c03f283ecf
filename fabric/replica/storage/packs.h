/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_PACKS_H
#define PETAL_FABRIC_REPLICA_STORAGE_PACKS_H

#include "fabric/replica/core/state.h"

/**
 * DOC: packs - keeps this node's pack files equal to the lists of the rings' primaries
 *
 *    primary                       member
 *    a new pack    -- STORE -->    fetches it (pack_wire.h), and writes it
 *                  <- STORED --
 *    a new list    -- KEEP --->    surveys its files: deletes some, and fetches the missing ones
 *                  <- KEPT ----
 *
 * The primary is a member, too. A member reads no notes (fabric/protocol/backlog/backlog.h). The
 * same survey fills a new member, deletes the orphans of a crash, and repairs what the scrubber
 * finds.
 *
 * The scrubber checks a file at once if a reader, a backup or another node could not use it. A
 * missing pack counts as lost if each running node has said that it has no good copy. It is asked
 * for again once a second, and no longer counts as lost when another node connects.
 *
 * A node that has left a ring may have the last good copy of a pack, so members can fetch from any
 * node. Such a node sends KEPT once a second. The primary answers with an empty KEEP when all
 * members have all packs.
 *
 * Always true: a node deletes a pack only by a list that allows it, after that answer, or because
 * the ring is gone. Nothing but the files outlives the process.
 */

extern const struct petal_shelves_port daemon_packs_port;

/* Looks for the files of an earlier process. */
void replica_packs_begin(struct replica *d);
void replica_packs_step(struct replica *d);
/* Lets new surveys tell the primaries of the disk's room, which other programs change, too. */
void replica_packs_room_changed(struct replica *d);
uint64_t replica_packs_next_ns(const struct replica *d);

/* Lets the primary send its list once more, because its members may delete packs again. */
void replica_packs_tell_again(struct daemon_ring *ring);

/* A message STORE, STORED, KEEP or KEPT. Return: false if it cannot be read. */
bool replica_packs_heard(struct replica *d, uint32_t peer, const void *bytes,
			 uint32_t length);

/* Stores a checked pack of a ring that is being restored, and then answers the request. */
void replica_packs_import(struct replica *d, struct daemon_client *client,
			  uint64_t ring, struct petal_pack_name name,
			  struct petal_pack *pack);

/*
 * Keeps the files from @name on, for a backup that reads them in their order. The pin of a @reader
 * moves with each call. It ends with @is_done, after 30 s without a call, or on a full disk.
 * Returns whether the reader's last call had the same pack.
 */
bool replica_packs_pin(struct replica *d, uint64_t ring, uint64_t reader,
		       struct petal_pack_name name, bool is_done);

/* Replaces this node's copy of a pack by the one that a task has fetched. */
struct daemon_task;
void replica_packs_repair(struct replica *d, const struct daemon_task *task);

/* Writes a task's pack, unless its job has an error. @done has to call replica_packs_stored(). */
void replica_packs_store(struct replica *d, const struct daemon_task *task,
			 void (*done)(struct replica *, struct daemon_task *));
void replica_packs_stored(struct replica *d, const struct daemon_pack_job *job);

/* Checks this node's copy of a listed pack, and fetches another one if it is bad. */
void replica_packs_suspect(struct replica *d, uint64_t ring,
			   struct petal_pack_name name);

bool replica_packs_is_lost(const struct replica *d, uint64_t ring,
			   struct petal_pack_name name);

/* A node has connected. It may have packs that count as lost. */
void replica_packs_peer_up(struct replica *d);

/* Moves @name, which is zeros at first, to the next lost pack. False: there is none. */
bool replica_packs_next_lost(const struct replica *d, uint64_t ring,
			     struct petal_pack_name *name);

/* Frees everything. The world must not work on a job any more. */
void replica_packs_free(struct replica *d);

#endif
