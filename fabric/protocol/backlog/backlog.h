/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_BACKLOG_BACKLOG_H
#define PETAL_FABRIC_PROTOCOL_BACKLOG_BACKLOG_H

#include "fabric/log/log.h"
#include "fabric/log/manifest.h"

/**
 * DOC: backlog - a queue's backlog waits in files, so it can be as large as the disk
 *
 * These words describe it:
 *
 *    slot   a place in a queue's lease table, from which takers get a message
 *    aside  the primary's table of messages that are in the ring, but have no slot
 *           (queues/deferred.h)
 *    name   a message's lsn and its index in that record; an older message has a lower name
 *    pack   a file of waiting messages of one queue, of which each member has a copy (log/pack.h)
 *    shelf  a line of waiting messages: first those in packs, and then those of its tail
 *    tail   the last messages of a shelf, which are parked aside until they enter the next pack
 *    row    a numbered sequence of packs that one primary has written for one shelf
 *    front  the first message of a row that has not come back into the ring
 *    note   a row's entry in the log: its packs, its counts and its front (log/manifest.h)
 *
 *                                   |<------------- shelf ----------->|
 *                                   |<-- row ->|  |<-- row ->|
 *    takers <-- slots <-- aside <-- [pack][pack]  [pack][pack] <-- tail <-- producers
 *                                     ^ front     ^ front
 *               in the ring         on each member's disk          in the ring
 *
 * A queue has:
 *
 *    a ready shelf      for all that comes while takers have enough to take
 *    a later shelf      for delays and retries; its packs have an index of the keys that they block
 *    behind shelves     up to 32, shared by the keys whose followers would keep other keys from
 *                       the takers
 *    a withdrawn shelf  for messages in slots that nobody takes, while others wait for their memory
 *
 * Shelve: the primary builds a pack, and the members fetch and store it. Then one record names the
 * messages that leave the log, and has the row's new note (log/manifest.h). Load: one record puts
 * the front's messages again under their old names, and moves the note. Takers, leases, expiry and
 * acknowledgements only ever meet messages in the ring. So no pack needs an index of names.
 *
 * Merge: each epoch needs new rows, and so does each pack of random delays. So the primary copies
 * some rows of one shelf into a new row when there are too many. One record for each new pack
 * moves all their notes.
 *
 * Always true:
 * 1. In each prefix of the log, an open message is either in a record or behind a note's front.
 * 2. The log is kept from the last record with all notes on. So a failover reads only memory.
 *    Only keyed messages then wait for the indexes of the later shelf, if it has any. The
 *    counts wait for the packs with delays.
 * 3. A message with a higher name than a ready or behind shelf waits for that shelf. The next
 *    primary finds the same order from the names alone.
 * 4. A pack is on two disks before a note names it, or on three if the least level needs that.
 * 5. A member deletes a pack only when the record that ends its need is at disk2, and on the
 *    member's own disk.
 * 6. A load needs no disk space, and has room in the ring that producers cannot take. Neither a
 *    load nor a note takes the room that the takers of the oldest record need to acknowledge it.
 * 7. The number of shelves is fixed, each shelf can be merged into one row, and the last rows are
 *    reserved for merges. A merge gets one of the last two only by a record that ends another row.
 *    So neither a workload nor interrupted merges use up the rows.
 * 8. Takers get no more messages than the ring has room to acknowledge. So when a member stalls
 *    the ring, they wait for messages, and not for room while their leases run out.
 * Checked by the invariants shelves.only_packed_messages_leave (1), shelves.notes_are_kept (2),
 * shelves.pack_has_its_copies (4), shelves.needed_pack_stays_listed (5),
 * shelves.rows_fit_into_a_list (7) and room.reserve_covers_each_slot (8); by the proof sim (1, 3),
 * the model shelf.pml (4, 5), and the tests shelves_memory (6) and shelves (7).
 *
 * A full disk leaves the pack unfinished, so the ring fills and producers wait. A pack may use the
 * disk's reserve if the ring has freed as much since, so that workers can go on with results.
 *
 * The ring still bounds: messages with a lease, the next ones of their keys, and delays of less
 * than two seconds. It also has 32 bytes for each key on a behind shelf, and 24 for each epoch with
 * messages on disk. Each list may take 1/32 of it. A ring that sizes itself grows for all of these.
 *
 * The functions do no I/O. Threads: the ring's replicator.
 */

struct petal_history_gap;
struct petal_primary;

/* The functions that petald has for the shelves. A member may be the primary itself. */
struct petal_shelves_port {
	/* Let a member store a pack, and call petal_shelves_stored(). The call may be repeated. */
	void (*offer)(void *self, unsigned member, struct petal_pack_name name,
		      bool may_use_reserve);
	/*
	 * Read at most @length bytes, and call petal_shelves_read() later. @is_far: from another
	 * member, whose copy then replaces ours.
	 */
	void (*read)(void *self, unsigned reader, struct petal_pack_name name,
		     uint32_t offset, uint32_t length, bool is_far);
	/* Tell a member the list, and call petal_shelves_surveyed(). Returns 0, or an error. */
	int (*list)(void *self, unsigned member,
		    const struct petal_pack_list *list);
};

/* A member's packs, as the primary knows them. A new connection begins with zeros. */
struct petal_shelves_member {
	int stored; /* of the unfinished pack: 1, an error, or 0 without an answer */
	int stored_next; /* the same for the pack after it */
	bool has_step;   /* it has stored each pack of a merge's step so far */
	bool is_slow;    /* no pack waits for it until it has answered again */
	bool has_packs;  /* it has had all of them */
	bool told_deletes; /* may_delete of the last list */
	uint64_t told;     /* serial of that list */
	uint64_t needs; /* an answer to an older list does not set has_packs */
	uint64_t missing;    /* packs, by its last answer */
	uint64_t free_bytes; /* on its disk; 0: unknown */
};

/* A queue's part of the packs. */
struct petal_shelves_counts {
	uint64_t messages, bytes, packs;
	uint64_t purged,
		lost; /* messages of packs that were purged, or given up, in this epoch */
	bool is_missing; /* a pack that the queue needs now can be read nowhere */
	bool has_delayed_keys;
};

/** petal_shelves_allow() - let the primary write packs, or not; it loads in any case */
void petal_shelves_allow(struct petal_primary *primary, bool is_on);

/**
 * petal_shelves_need_epoch() - whether a ring was full before it was allowed to spill, and still is
 *
 * Its messages have their slots then. The next epoch gives out only a few, and shelves the others.
 */
bool petal_shelves_need_epoch(const struct petal_primary *primary);

/**
 * petal_shelves_are_clogged() - whether producers or takers wait for messages that cannot spill
 *
 * Only a larger ring helps them, until consumers finish these messages.
 */
bool petal_shelves_are_clogged(const struct petal_primary *primary);

/** petal_shelves_pack() - get an unfinished pack by its name, or NULL */
struct petal_pack *petal_shelves_pack(const struct petal_primary *primary,
				      struct petal_pack_name name);

/** petal_shelves_stored() - @err: 0: the pack is durable there; -ENOSPC; or another error */
void petal_shelves_stored(struct petal_primary *primary, unsigned member,
			  struct petal_pack_name name, int err);

/** petal_shelves_read() - end a read; @part is NULL after a failure, and stays the caller's */
void petal_shelves_read(struct petal_primary *primary, unsigned reader,
			struct petal_pack_name name, struct petal_pack *part);

/** petal_shelves_surveyed() - a member has checked a list; serial 0 asks for one */
void petal_shelves_surveyed(struct petal_primary *primary, unsigned member,
			    uint64_t serial, uint64_t missing,
			    uint64_t free_bytes);

/** petal_shelves_has_packs() - whether any message waits on disk */
bool petal_shelves_has_packs(const struct petal_primary *primary);

/** petal_shelves_await_links() - whether a split's first survey of our own disk is pending */
bool petal_shelves_await_links(const struct petal_primary *primary);

/**
 * petal_shelves_waits() - whether a message is aside, or may be in a pack
 * @queue: from 0 on
 * @index: UINT32_MAX asks for any message up to @lsn
 *
 * If the notes cannot tell, the next steps search the packs, and a later call has the answer.
 */
bool petal_shelves_waits(struct petal_primary *primary, unsigned queue,
			 uint64_t lsn, uint32_t index);

/** petal_shelves_count() - @queue: from 0 on */
struct petal_shelves_counts
petal_shelves_count(const struct petal_primary *primary, unsigned queue);

/** petal_shelves_total() - count the bytes and packs of all backlogs and histories */
struct petal_shelves_counts
petal_shelves_total(const struct petal_primary *primary);

/** petal_shelves_early() - count the messages without a slot that are behind, and not due */
uint64_t petal_shelves_early(struct petal_primary *primary, unsigned queue,
			     uint64_t now_ns);

/** petal_shelves_outside() - count all messages of a queue that have no slot */
struct petal_queue_counts
petal_shelves_outside(const struct petal_primary *primary, unsigned queue);

/** petal_shelves_missing() - find a row whose next pack can be read nowhere; NULL: there is none */
const struct petal_note *
petal_shelves_missing(const struct petal_primary *primary);

/**
 * petal_shelves_give_up() - stop counting on lost packs
 * @gap: of a history, whose stubs are stored; NULL: a backlog goes on behind its missing pack
 *
 * Return: 0; -EAGAIN: the ring has no room.
 */
int petal_shelves_give_up(struct petal_primary *primary,
			  const struct petal_history_gap *gap);

/** petal_shelves_fit() - whether a ring of @bytes could load all messages, and hold the notes */
bool petal_shelves_fit(const struct petal_primary *primary, uint64_t bytes);

/** petal_shelves_list() - the packs that a log which can still be recovered may need */
void petal_shelves_list(const struct petal_primary *primary,
			struct petal_pack_list *ret_list);

#endif
