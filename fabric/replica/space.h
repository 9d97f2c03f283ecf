/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_SPACE_H
#define PETAL_FABRIC_REPLICA_SPACE_H

#include "fabric/replica/state.h"
#include "shm/clock.h"

/**
 * DOC: space - shares the journal's space among the rings
 *
 * A ring whose old batches keep the space of others is renewed in time: see
 * fabric/protocol/renewal.h. If the renewal finds a damaged record in memory, the ring needs a new
 * epoch first.
 *
 * A renewal needs free space. Without free space, a journal would stay full even if most of its
 * records are finished. So new batches leave a reserve, and wait instead:
 *
 *    the journal has room for all unfinished   the reserve is
 *    records twice, and for an eighth more     a copy of these records
 *    less than that                            the same, but a quarter at most
 *
 * The reserve does not include the ring with the oldest batch for batches of that ring. So a single
 * ring can use the whole journal. But if such a batch would take the room of a useful renewal, the
 * renewal comes first. While the ring is closed, the other rings keep this room for it.
 *
 * Only in the first case can the journal always free space. So quotas stop new messages before the
 * second case begins: see fabric/protocol/quota.h. Records that a node gets after an absence, and
 * the results of takers, may still overload a small journal. It recovers if the oldest ring's
 * unfinished records and one more batch fit into its free space, or if takers finish them.
 */

#define DAEMON_SPACE_FULL_NS PETAL_S(1) /* a ring waits so long for room */

/* Finds the entry of a ring. NULL: the ring has none. */
struct daemon_disk *daemon_space_find(struct replica *d, uint64_t id);
/*
 * The limit for the batches of all rings. The journal refuses a batch of a quarter of its size,
 * and a long batch leaves a long gap at the end of the file.
 */
uint64_t daemon_space_batch_bytes(const struct replica *d);
/*
 * Whether this batch leaves enough room for the renewal of another ring, which
 * has to end before any space is freed. If not, the batch is tried again when
 * the renewal has written another one. The same holds for a resized ring, which
 * writes its log again.
 */
bool daemon_space_leaves_room(struct daemon_ring *ring,
			      const struct petal_journal_range *range);
/*
 * Whether this batch leaves the reserve, or may use it. Batches that free space
 * may use it: those of a run that replaces another one, those that finish the
 * oldest batch, and those without which nobody could take or finish a ring's
 * messages.
 */
bool daemon_space_leaves_reserve(struct daemon_ring *ring,
				 const struct daemon_disk *disk,
				 const struct petal_journal_range *range);
/* Whether a batch of this ring was refused lately, for lack of room. */
bool daemon_space_is_waiting(const struct replica *d,
			     const struct daemon_disk *disk);
/* Notes that a batch of this ring was refused, for lack of room. */
void daemon_space_note_waiting(struct replica *d, struct daemon_disk *disk);
/*
 * Frees space in the journal if little is left: see fabric/protocol/renewal.h.
 * Call it when a batch is durable.
 */
void daemon_space_renew(struct replica *d);
/*
 * Notes that a copy to free space has found a damaged record in this memory.
 * The ring then gets a new epoch, which repairs the record.
 *
 * @when: how the damage was found, in words that begin with "as"
 */
void daemon_space_note_damage(struct daemon_ring *ring, const char *when);
/*
 * Frees space while no batch ends, and logs when the journal is full, and when
 * it has room again. Call it in each round of the loop.
 */
void daemon_space_look(struct replica *d);
/* The name of the ring that has the journal's oldest batch; "": none. */
const char *daemon_space_oldest(const struct replica *d);
/* Measures the journal for its quota. */
struct petal_quota_journal daemon_space_load(struct replica *d);

/* Notes what a ring adds to that measure while it sleeps. */
void daemon_space_note_load(const struct daemon_ring *ring,
			    struct daemon_sleeper *sleeper);

/*
 * Whether the journal has had more rings at a time than releases before 0.3.0 allow. Then so many
 * dozing rings (doze.h) share the window of one ring.
 */
#define DAEMON_SPACE_DOZING 64u
bool daemon_space_is_crowded(const struct replica *d);
/* Whether new messages may fill a node's journal before they fill its rings. */
bool daemon_space_is_small(struct replica *d, uint32_t node);
/* Warns if the journal may be too small for all rings and the new one. */
void daemon_space_warn(struct replica *d, const char *name,
		       uint64_t data_bytes);
/*
 * Whether half of the journal is in use. From then on petald notes each deleted
 * ring in the file of promises, so that the next start can drop its records.
 */
bool daemon_space_is_half_full(const struct replica *d);
/* Whether the journal has room for the ring's unfinished records once more. */
bool daemon_space_has_room(const struct daemon_ring *ring);

#endif
