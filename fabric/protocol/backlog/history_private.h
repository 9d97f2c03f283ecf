/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_BACKLOG_HISTORY_PRIVATE_H
#define PETAL_FABRIC_PROTOCOL_BACKLOG_HISTORY_PRIVATE_H

#include "fabric/protocol/backlog/history.h"
#include "fabric/protocol/backlog/private.h"

/**
 * DOC: history_private - the state of fabric/protocol/backlog/history.h, and what its files share
 *
 *    history.c          the entries and their records, the counts, and the step
 *    history_tail.c     the messages in the ring, and their recovery
 *    history_rows.c     writes, merges and searches packs
 *    history_expiry.c   moves the floor
 *    history_gaps.c     makes stubs for lost packs, and counts their messages
 *    history_groups.c   feeds groups that begin in the past
 *
 * Threads: the ring's replicator.
 */

/* The numbers for shelves_entry(): one for each queue, the merge, and the recount. */
#define HISTORY_READERS 128u
#define HISTORY_MERGE_READER (HISTORY_READERS + PETAL_LOG_QUEUES_MAX)
#define HISTORY_RECOUNT_READER (HISTORY_MERGE_READER + 1)
/* So much is read to get a pack's head. */
#define HISTORY_HEAD_BYTES 4096u

struct history_message {
	struct petal_queue_item item;
	struct petal_queue_terms terms;
	uint64_t time_ns;
};

/* The messages with the ordinals from first to end. An ordinal is also the slot of the hold. */
struct history_tail {
	struct history_message *messages;
	struct petal_holds holds;
	uint64_t first, end;
	uint64_t bytes; /* as entries of a pack */
};

/* The first pack that can be read. */
struct history_front {
	struct petal_pack_name name;
	bool is_read;
	struct petal_pack_head head;
	uint64_t oldest_ns;
};

struct history_group {
	struct petal_history_search search;
	enum { GROUP_LOST, GROUP_SEARCHES, GROUP_IN_PACK } stage;
	uint32_t offset;  /* of the next entry in search.name */
	uint64_t ordinal; /* of the next message, as in the leader's tail */
	uint64_t in_flight,
		end_pos; /* the copies that dispatch has yet to reach */
	uint64_t rest_ns;
};

struct history {
	struct petal_history_entry entry;
	struct shelves_reader reader;
	struct shelves_tries tries;
	struct history_tail tail;
	uint64_t packed; /* the name of the last message that was in a pack */
	uint64_t newest_ns;
	uint64_t untaken; /* as in struct petal_history_counts */
	uint64_t row;     /* that the next pack extends; 0: none */
	struct history_front front;
	struct history_group group;
};

struct history_merge {
	unsigned queue;
	uint64_t until;  /* the last name to copy; 0: there is no merge */
	uint64_t copied; /* the name before the next pack to copy */
	uint64_t row;    /* of the copies; 0: there are none yet */
	uint64_t source; /* the row of the unfinished pack's original; 0: it is no copy */
	uint64_t seen_pos; /* the last search for rows had the notes up to here */
	uint64_t rest_ns; /* it left out a row that rests until then; 0: none */
	struct shelves_reader reader;
	struct shelves_tries tries;
};

/* A pass through the heads of all packs, which corrects the field "lost" of each note. */
struct history_recount {
	bool is_on, has_begun;
	struct petal_pack_name name; /* of the next head */
	uint64_t count;              /* of the row's messages before it */
	uint64_t lost;               /* of these */
	uint32_t stub; /* the first pack that has added to @lost */
	struct shelves_reader reader;
	struct shelves_tries tries;
};

/* The ring's next queue has one entry, so requests for groups take turns. */
struct history_claim {
	struct petal_history_start start;
	uint64_t end_ns;
	int checked; /* 0: its name is right; 1: not known yet; or an error */
};

struct petal_history {
	uint64_t pos;       /* the log is kept from here on */
	uint64_t end_pos;   /* of the last record with all entries */
	uint64_t asked_pos; /* of the last one for a request */
	bool is_dirty;      /* such a record is due */
	bool has_begun;     /* the tails have the messages of older epochs */
	uint32_t kept, untaken, groups; /* a bit for each queue */
	struct history_merge merge;
	struct history_recount recount;
	uint64_t recount_ns; /* when to count again; 0: no row was left out */
	struct history_claim claim;
	struct history at[PETAL_LOG_QUEUES_MAX];
};

static inline uint64_t history_day_ns(const struct petal_primary *p)
{
	return p->queues.memos.now_ns + (uint64_t)p->queues.memos.day_ns;
}

static inline struct history_message *
history_message(const struct history_tail *tail, uint64_t ordinal)
{
	return &tail->messages[ordinal & (tail->holds.slot_count - 1)];
}

static inline uint64_t history_entry_bytes(const struct petal_queue_item *item)
{
	return petal_pack_entry_bytes(
		PETAL_PACK_STAMPED | (item->is_traced ? PETAL_PACK_TRACED : 0),
		item->length);
}

static inline bool history_has_row(const struct shelves_row *row, unsigned i)
{
	return petal_note_is_history(&row->note) && row->note.queue == i + 1 &&
	       petal_note_is_live(&row->note);
}

/* history.c */

/* Changes an entry, together with a record. Returns false if the ring has no room for that. */
bool history_set(struct petal_primary *p, struct petal_history_entry entry);
/* The name of the last message, or the floor. */
uint64_t history_newest(const struct history *h);

/* history_tail.c */

/* Finds the first message above @after and from @from_ns on; tail->end: there is none. */
uint64_t history_find(const struct history_tail *tail, uint64_t after,
		      uint64_t from_ns);
/* Removes the messages up to a name. */
void history_drop(struct petal_primary *p, struct history_tail *tail,
		  uint64_t name);
/*
 * Copies messages from an ordinal on into a pack, and leaves its name, its place in the row and its
 * checksums to the caller. Returns as petal_history_tail().
 */
int history_copy(struct petal_primary *p, const struct history *h,
		 uint64_t ordinal, uint64_t most, struct petal_pack **ret_pack);
/* Fills the tails from the log of older epochs. Returns 0, or an error. */
int history_recall_tails(struct petal_primary *p);

/* history_rows.c */

/* The first row with a name above @after and a time from @from_ns on, or NULL. */
struct shelves_row *history_row(const struct petal_primary *p, unsigned i,
				uint64_t after, uint64_t from_ns);
/* Writes and enters notes. Returns false if the ring has no room. */
bool history_note(struct petal_primary *p, const struct petal_note *notes,
		  uint32_t count);
/* Returns a note whose front is behind a pack. */
struct petal_note history_behind(struct petal_note note,
				 const struct petal_pack_head *head);
/* Begins the next pack, if one is due. */
void history_store(struct petal_primary *p);

/* history_gaps.c */

/* Goes on with the recount, if there is one. */
void history_recount(struct petal_primary *p);

/* These two return whether there is more to do at once. */
bool history_expire(struct petal_primary *p, unsigned i);
bool history_replay(struct petal_primary *p, unsigned g);

/* The least cursor of the groups that still read a history; UINT64_MAX: there is none. */
uint64_t history_pin(const struct petal_primary *p, unsigned i);

#endif
