/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_BACKLOG_HISTORY_H
#define PETAL_FABRIC_PROTOCOL_BACKLOG_HISTORY_H

#include "fabric/config/retention.h"
#include "fabric/log/pack.h"

/**
 * DOC: history - a queue keeps its messages by age or size, whether they are done or not
 *
 *    expired | [pack][pack] [pack][pack][pack] | tail        | not visible yet
 *          floor    rows, on each member's disk    in the ring
 *
 * Each visible message of the queue enters the tail, which holds its record like a waiting message
 * does, and is carried like one (primary/compaction.h). So the tail counts as backlog: if no pack
 * can be written, producers wait, and consumers go on. A slow queue collects its tail for any time.
 *
 * The packs are those of backlog.h, with notes of the kind PETAL_SHELF_HISTORY. So members fetch,
 * check, repair and delete them like a backlog, and a backup has them. They differ in three points:
 * each entry has its stamp, accepted_ns is a time of day, and a pack's head has the time of its
 * last message and the name before its first one. A reader finds its pack by bisection.
 *
 * Each epoch begins a row. When histories have 3/8 of a ring's rows, the primary copies two
 * neighbours of similar size into one, a pack at a time. So a pack is copied about once for each
 * doubling of its row.
 *
 * The note of the new row has the last name to copy, and that fixes the content of each further
 * pack. So this row stays open after a failover, a full disk or an unreadable pack, and any primary
 * can finish it. Rejected: undoing such a merge, for which the disks would have to keep both rows.
 *
 * The settings and the floor are in the log, in a MEMO that the primary repeats before the trim
 * passes it:
 *
 *    | memo's head 24 | about 8 | entries, 40 each |
 *
 * A consumer group that begins in the past gets no messages from dispatch at first. The primary
 * puts copies from the history into it, as new messages. Each such TXN ends with the group's entry,
 * whose cursor so moves together with the copies. When the cursor is at the end of the tail, the
 * group goes live. Rejected: the old names for the copies, because takers find a stamp by its lsn
 * in a table that only grows at its end.
 *
 * A pack that all members have lost can be replaced by a stub: a pack of the same name with the
 * count 0, the lost range in its head, and one entry with the name 0. Searches pass it, and all
 * other code treats it like any pack. A good copy that comes back later does no harm. Rejected:
 * holes in a note, which each list of packs and each backup would need, too.
 *
 * Always true:
 * 1. In each prefix of the log, each message above the floor is in a record or in a listed pack,
 *    or the ring's warning covers it.
 * 2. Names and times never decrease along a history.
 * 3. The floor does not pass the cursor of a group.
 * 4. A merge needs a free row only to begin, and gives it back at its end. New messages leave the
 *    last rows to merges.
 * Checked by the proof sim (1), the invariants history.names_and_times_rise (2) and
 * history.floor_stays_behind_groups (3), and the test history (4).
 *
 * Rejected: a hidden consumer group, which each list of queues would have to hide.
 *
 * A name is a number of petal_pack_message(), and queues count from 0 on. The functions do no I/O.
 * Threads: the ring's replicator.
 */

struct petal_primary;

#define PETAL_HISTORY_MAGIC UINT32_C(0x31736968) /* "his1" */
/* In the index of a carrying acknowledgement: the copy is the tail's, and "ordinal" its time. */
#define PETAL_HISTORY_COPY 0x100u

#define PETAL_HISTORY_PACKED \
	1u /* it has had a pack, so older releases refuse the directories */
#define PETAL_HISTORY_GROUP 2u
#define PETAL_HISTORY_LIVE 4u
/* Only the history and the groups get the queue's messages, for as long as it has a history. */
#define PETAL_HISTORY_UNTAKEN 8u

struct petal_history_about {
	uint32_t magic, count;
};

struct petal_history_entry {
	uint32_t queue; /* from 1 on; 0: the entry is unused */
	uint32_t flags;
	struct petal_retention retention;
	/* The floor of a history, or the cursor of a group: later names are kept, or due. */
	uint64_t after;
	union {
		uint64_t from_ns; /* a group skips messages before this time of day */
		/* The time in which a restored history has not aged; 0.4.0 ignores it. */
		struct {
			uint32_t end_s; /* since 1970 */
			uint32_t for_s;
		} pause;
	};
};

static_assert(sizeof(struct petal_history_entry) == 40, "layout");

struct petal_history_counts {
	struct petal_retention retention;
	uint64_t messages, bytes, packs, rows;
	uint64_t oldest_ns; /* a time of day; 0: there is no message */
	uint64_t untaken;   /* messages of this epoch that went to no taker */
	uint64_t next; /* a name above all present ones, and not above a later one */
	uint64_t stamp; /* of that name's record; 0: not known */
	uint32_t longest; /* the most bytes that a copy for a group needs in the ring */
};

/* A search for the pack with the first message above @after, and from @from_ns on. */
struct petal_history_search {
	uint64_t after; /* 0: the floor */
	uint64_t from_ns;
	struct petal_pack_name name; /* at first a guess, or zeros */
	uint32_t low, high;          /* the wanted pack is one of these */
	uint32_t bad; /* the first of the unreadable packs before @name, + 1 */
};

/* Where a new group begins. */
struct petal_history_start {
	uint64_t after, from_ns; /* as in a search */
	uint64_t stamp; /* of the record of the name @after + 1; 0: any */
	uint64_t leader;
	uint64_t group; /* the place that it gets */
};

/* The packs of a row from @first to @end. Their names are above @after, up to @high. */
struct petal_history_gap {
	unsigned queue;
	uint32_t first, end;
	uint64_t row;
	uint64_t after, high;
	uint64_t from_ns, until_ns;
	uint64_t count_before, count_end, bytes_end; /* in the row */
};

enum petal_history_found {
	PETAL_HISTORY_IN_PACK, /* search->name */
	PETAL_HISTORY_IN_TAIL,
	PETAL_HISTORY_READ, /* the search needs the head of search->name */
};

/**
 * petal_history_inherit() - give a queue the retention with which it was created
 *
 * Call it before the first step. It does nothing if the log has settings for the queue.
 *
 * Return: 0, or -ENOMEM.
 */
int petal_history_inherit(struct petal_primary *primary, unsigned queue,
			  struct petal_retention retention, bool has_takers);

/**
 * petal_history_pause() - let the last @for_ns not count for the age of any kept message
 *
 * A restored ring calls it when it opens. The times of the messages stay as they are.
 */
__attribute__((visibility("hidden"))) void
petal_history_pause(struct petal_primary *primary, uint64_t for_ns);

/**
 * petal_history_keep() - set the retention of a queue that follows none; zeros end its history
 *
 * Return: 0 if the log has the setting for good; 1: ask again; -EBUSY: a group still needs the
 * history; or -ENOMEM.
 */
int petal_history_keep(struct petal_primary *primary, unsigned queue,
		       struct petal_retention retention);

/**
 * petal_history_prepare() - let the next group in a place begin in its leader's past
 *
 * Another start has to wait while this one is asked for again and again.
 *
 * Return: 0 if the log has this for good; 1: ask again; PETAL_HISTORY_CHECK: the same, after
 * petal_history_checked(); that function's error; -ENOENT: the leader has no history; -ERANGE: it
 * does not reach back to the start; -EINVAL: the start is in the future; or -ENOMEM.
 */
int petal_history_prepare(struct petal_primary *primary,
			  const struct petal_history_start *start);

#define PETAL_HISTORY_CHECK 2

/** petal_history_checked() - @err: 0 if the history has the stamp; -EAGAIN: check it again */
void petal_history_checked(struct petal_primary *primary,
			   const struct petal_history_start *start, int err);

/** petal_history_has_passed() - whether a record's messages have entered their histories */
bool petal_history_has_passed(const struct petal_primary *primary,
			      uint64_t lsn);

bool petal_history_is_kept(const struct petal_primary *primary, unsigned queue);

/** petal_history_floor() - the name above which the history has all messages */
uint64_t petal_history_floor(const struct petal_primary *primary,
			     unsigned queue);

/** petal_history_count() - all zeros for a queue without a history */
struct petal_history_counts
petal_history_count(const struct petal_primary *primary, unsigned queue);

/** petal_history_left() - how many messages a group has yet to get from a history */
uint64_t petal_history_left(const struct petal_primary *primary,
			    unsigned queue);

/** petal_history_search() - Return: enum petal_history_found; -ERANGE: the floor is higher */
int petal_history_search(const struct petal_primary *primary, unsigned queue,
			 struct petal_history_search *search);

/**
 * petal_history_search_on() - go on after PETAL_HISTORY_READ
 * @head: checked; NULL: no member has a good copy
 *
 * Return: as petal_history_search(); or -EIO: the wanted pack cannot be read.
 */
int petal_history_search_on(const struct petal_primary *primary, unsigned queue,
			    struct petal_history_search *search,
			    const struct petal_pack_head *head);

/**
 * petal_history_tail() - copy the first wanted messages of the tail into a pack with the name 0
 * @most: bytes, unless the first message is longer
 * @ret_pack: NULL if there is no such message
 *
 * Return: 0; -EAGAIN: a record is damaged, which the next epoch repairs; or -ENOMEM.
 */
int petal_history_tail(struct petal_primary *primary, unsigned queue,
		       const struct petal_history_search *search, uint64_t most,
		       struct petal_pack **ret_pack);

/** petal_history_note() - the note of a row, of a history or a backlog; NULL: there is none */
const struct petal_note *petal_history_note(const struct petal_primary *primary,
					    uint64_t row);

/** petal_history_gap() - get the whole row of a pack; false: no history has this pack */
bool petal_history_gap(const struct petal_primary *primary,
		       struct petal_pack_name name,
		       struct petal_history_gap *ret_gap);

/**
 * petal_history_gap_narrow() - let a gap begin behind a pack of its row, or end before one
 *
 * Return: false if @part lacks a good head.
 */
bool petal_history_gap_narrow(struct petal_history_gap *gap,
			      const struct petal_pack *part,
			      struct petal_pack_name name, bool is_before);

/** petal_history_stub() - make the stub for a pack of a gap; NULL: there is no memory */
struct petal_pack *petal_history_stub(const struct petal_history_gap *gap,
				      uint32_t number);

#endif
