/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_EPOCH_EPOCHS_H
#define PETAL_FABRIC_REPLICA_EPOCH_EPOCHS_H

#include "fabric/replica/core/state.h"

/* How often the loop looks whether a thread has made the memory that a ring waits for. */
#define DAEMON_STOCK_LOOK_NS UINT64_C(5000000)

/*
 * Whether this round has opened so many logs that the next one has to wait. Otherwise a failover
 * of many rings would hold up the heartbeats.
 */
bool replica_epochs_must_pause(const struct replica *d);

/*
 * Opens and closes rings until they are as the registry says. If it must pause, it sets
 * d->is_behind, and the next round goes on.
 */
void replica_epochs_reconcile(struct replica *d);

/* Opens one ring ahead of its turn while d->is_behind is set, because a program asks for it. */
void replica_epochs_fetch(struct replica *d, const char *name);
/* Tries once a second to open rings that could not be opened. */
void replica_epochs_reopen(struct replica *d);
/*
 * Takes the configuration of a ring, from the registry or another node. It has
 * no effect if a newer one is known.
 */
void replica_epochs_learn(struct replica *d,
			  const struct petal_ring_config *config);
/* The slot whose log speaks for this member; NULL: it has no such log. */
struct daemon_ring *replica_epochs_speaker(struct daemon_ring *ring);
/*
 * Whether an epoch can begin with this log; @speaker may be NULL. A primary that has halted cannot
 * say what its log was.
 */
bool replica_epochs_may_speak(const struct daemon_ring *speaker);
/* Where the speaker's log ends. Damaged records in it do not change that. */
struct petal_record_cursor
replica_epochs_end(const struct daemon_ring *speaker);
/*
 * Describes the records that the speaker's log leaves to the next epoch.
 *
 * Return: 0; -PETAL_ECORRUPT if the log is damaged.
 */
int replica_epochs_leaves(const struct daemon_ring *speaker,
			  struct petal_recovery *ret_recovery);
/*
 * Stops the ring in this epoch, because a later one has begun (I8).
 *
 * @heir: the primary of the later epoch
 */
void replica_epochs_fence(struct daemon_ring *ring, uint32_t heir);
/*
 * Makes the heir the primary. Its log has to be the best one.
 *
 * Return: 0; -EINPROGRESS while a thread makes its memory; -EMSGSIZE if the log
 * does not fit into the ring's size; -EOVERFLOW if it leaves no room for the
 * epoch's first record; or another failure.
 */
int replica_epochs_inherit(struct daemon_ring *ring);
/* Whether the journal has a log of the ring that would have a vote after a restart. */
bool replica_epochs_has_disk_log(const struct daemon_ring *ring);
/*
 * Replaces the older log, which may not speak, by the journal's. The registry must not name this
 * node's memory, and @ring must have no record.
 *
 * Return: 0; -EINPROGRESS or -EBUSY: call it again soon; or a failure that may pass.
 */
int replica_epochs_reread(struct daemon_ring *ring);
/* Closes the older slot that has spoken for this ring, if there is one. */
void replica_epochs_drop_older(struct daemon_ring *ring);
/* Whether a batch in flight is read from this slot's memory. */
bool replica_epochs_is_read(const struct daemon_ring *ring);
/* Lets the journal read from this slot, unless a batch is in flight. */
void replica_epochs_attach_journal(struct daemon_ring *ring);
/*
 * Waits for the writes of a slot that has stopped, and then sends CLOSED to the
 * other members. Return: whether they were told; if not, call it again.
 */
bool replica_epochs_stop_writing(struct daemon_ring *ring);
/*
 * Closes the slot as soon as no other node writes to its memory, and the
 * journal does not read it.
 */
void replica_epochs_step_closing(struct replica *d, struct daemon_ring *ring);
void replica_epochs_stop(struct replica *d);

#endif
