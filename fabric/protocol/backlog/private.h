/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_BACKLOG_PRIVATE_H
#define PETAL_FABRIC_PROTOCOL_BACKLOG_PRIVATE_H

#include <sys/param.h>

#include "actors/queue/rounds.h"
#include "fabric/protocol/replication/private.h"
#include "fabric/protocol/primary/retention_private.h"

/**
 * DOC: private - the state of fabric/protocol/backlog/backlog.h, and what its files share
 *
 *    manifest.c   the rows: their records, their recovery, and their end
 *    tails.c   which messages a queue gets, and which wait behind a shelf
 *    reserve.c room to finish the messages that have a slot
 *    withdraw.c takes back the messages in slots that nobody takes
 *    keys.c    which keys are on the behind shelves
 *    gates.c   which keys wait for a message on the later shelf
 *    index.c   writes the indexes of that shelf, and looks keys up in them
 *    summaries.c which of these indexes may have a key
 *    stamps.c  the stamps of the messages in packs
 *    read.c    reads packs, and searches them for a name
 *    load.c    brings messages back into the ring
 *    scan.c    finds the next messages of free keys on a behind shelf
 *    merge.c   copies several rows into one
 *    store.c   builds packs, and waits for the members
 *    due.c     counts which messages in packs are due
 *    backlog.c         the step, the members' lists, and the counts
 *
 * Queues are numbered from 0 on. Threads: the ring's replicator.
 */

/* A delayed message stays in memory if it is due so soon. */
#define SHELVES_NEAR_NS PETAL_S(2)
/* The same for a retry, while waiting messages crowd the ring. */
#define SHELVES_RETRY_NS PETAL_MS(100)
/* A ring counts as clogged after this time. */
#define SHELVES_GROW_NS PETAL_MS(500)
/* Loads wait so long for the step of a merge. */
#define SHELVES_MERGE_NS PETAL_S(1)
/* A load leaves so much of the programs' memory, for withdrawals and a last acknowledgement. */
#define SHELVES_LAST_BYTES (PETAL_LOG_RESERVE_BYTES / 2)
#define SHELVES_QUESTIONS 32u
#define SHELVES_BOOKMARKS 16u
#define SHELVES_DUE_READER 63u
/* The rows that one merge reads, and the number of its first reader. */
#define SHELVES_SOURCES 32u
#define SHELVES_MERGE_READER 64u
/* The reader for the lookups of the first queue. */
#define SHELVES_LOOKUP_READER (SHELVES_MERGE_READER + SHELVES_SOURCES)
/* The largest filter of a queue, and also the sum of its packs' filters: 4 MiB each. */
#define SHELVES_FILTER_WORDS (UINT64_C(1) << 19)

/* The tries of a read. They alternate between our disk and the other members. */
struct shelves_tries {
	unsigned failures;
	uint64_t again_ns;
};

/* Which messages of a row are due: see due.c. Times are on the ring's clock. */
struct shelves_due {
	uint64_t cursor; /* a shelves_place(); the front counts if it is further */
	uint64_t rest_ns; /* the cursor does not move before */
	/* For a later row: the entries before the cursor, and when the next pack is due. */
	uint64_t passed, next_pack_ns;
	/* For other rows, by time. */
	struct shelves_bucket {
		uint64_t due_ns, count;
	} *buckets;
	uint32_t bucket_count;
};

struct shelves_row {
	struct petal_note note;
	struct shelves_due due;
	uint32_t kept;   /* the members keep the packs from here on */
	uint32_t marked; /* note.first at mark_pos */
	bool is_open;    /* this primary may add packs */
	bool is_torn;    /* a pack behind the front can be read nowhere */
	struct shelves_tries tries,
		inner_tries; /* at the front, and behind it */
	uint64_t moved_ns;   /* when the front last left a pack */
	uint64_t rest_ns;    /* no merge reads the row before */
};

/* The tail of a shelf, or of one key on a behind shelf. */
struct shelf {
	uint64_t key;  /* as in a note */
	uint64_t high; /* messages with a higher name wait for the ready shelf */
	uint32_t queue, kind;
	uint32_t first, last; /* places aside, + 1 */
	uint32_t packed; /* its first messages are in the unfinished pack */
	uint64_t bytes;
};

struct shelves_key {
	struct petal_note_key note;
	struct shelf tail;
	/* No message of the key waits before this place of a live row. Row 0: the shelf's front. */
	uint64_t row, at;
	/* Then a scan looks for expired messages, although the key is blocked. */
	uint64_t lapse_ns;
	bool is_blocked; /* for one scan */
	/* For one scan: bytes that the key may get, and its first entry that stays, or 0. */
	int64_t credit;
	uint64_t stop;
};

/* A message with a key that is on the later shelf, or a range of names that may be there. */
struct shelves_gate {
	uint64_t name; /* of a range: its first one */
	union {
		uint64_t due_ns; /* shelves_order() of its entry */
		uint64_t last; /* of a range; UINT64_MAX: the key was not looked up */
	};
	uint32_t next_free; /* of a free place: the next one, + 1 */
	bool is_stored;   /* false: the message is in the tail, or in a LOAD */
	bool is_oldest;   /* as PETAL_PACK_OLDEST */
	bool is_borrowed; /* as PETAL_PACK_BORROWED, in the tail */
	/* The next lookup has the key of this range; the present one has it. */
	bool is_wanted, is_asked;
	bool is_stalled; /* the key may be in a pack that a lookup could not read */
};

/* Zeros are an empty table. */
struct shelves_gates {
	struct shelves_gate *at;
	struct petal_keys
		keys; /* one link for each place; a key's gates are in name order */
	uint32_t count;
	uint32_t end, free; /* as in struct petal_aside */
};

struct shelves_reader {
	struct petal_pack_name name;
	struct petal_pack *part; /* NULL: there is none */
	uint32_t offset, length; /* of the last read */
	uint64_t end_ns;         /* that read has failed then; 0: it is over */
	bool has_failed;
};

/* A Bloom filter of keys, each of which has its bits in one word. */
struct shelves_filter {
	uint64_t *words; /* NULL: there is no filter, so it may have any key */
	unsigned shift;  /* of a hash, to get its word */
	int64_t room;    /* more keys, before it is built again */
};

/* The place of a pack's index, and a filter of its keys. */
struct shelves_summary {
	struct petal_pack_name name;
	uint32_t index, blocks; /* as in its head */
	struct shelves_filter filter;
	struct shelves_tries tries; /* while it is behind the front */
	uint64_t lost_ns; /* since when the index can be read nowhere; or 0 */
};

struct shelves_summaries {
	struct shelves_summary *at; /* by name */
	uint32_t count;
	uint64_t words; /* of their filters */
};

/* One pass through the indexes of a queue. */
struct shelves_lookup {
	uint64_t *hashes; /* of its keys, in ascending order; NULL: no pass is in progress */
	uint32_t count;
	struct shelves_filter filter; /* that it builds, if any */
	uint64_t first_name; /* of the new messages that wait for it; 0: there are none */
	uint64_t stalled_ns; /* since when its present pack can be read nowhere; or 0 */
	uint64_t lost_ns; /* of a pack that it has left out; or 0 */
	/* The present pack. Without its head, it has 0 blocks. */
	struct petal_pack_name name;
	uint32_t index, blocks;
	struct shelves_summary summary; /* that it builds, if that has a filter */
	uint64_t *sought;               /* the hashes that the pack may have */
	uint32_t sought_count;
	bool is_whole; /* it visits each block */
	uint32_t passed,
		block; /* the blocks that are done, and the next one to read */
	uint32_t next; /* the first sought hash that they do not cover */
	struct shelves_reader reader;
};

struct shelves_queue {
	struct shelf ready, later;
	struct shelves_reader reader;
	int64_t credit; /* bytes that the queue may get from the ready shelf, or past it */
	int64_t side_credit; /* the same from the other shelves */
	bool is_starved; /* it has messages, but none that a taker can get */
	bool has_run_dry; /* its takers had nothing, since the backlog last gave a message */
	bool is_sated; /* its takers have so much that due messages may spill */
	bool has_turn; /* its backlog, after a round of retries */
	bool has_side_turn; /* the same for its other shelves */
	bool fills_turn; /* the backlog has yet to give takers enough ready messages */
	bool is_held_back; /* dispatch has stopped for lack of credit */
	bool lacks_room;   /* for a load */
	uint32_t refused; /* the cost of a message that the reserve had no room for; or 0 */
	bool is_reading;          /* for a load that has yet to be published */
	bool is_merge_in_the_way; /* of a load, at the last search */
	bool has_ended_key;       /* a key may have no messages in packs */
	struct shelves_key *keys; /* in ascending order */
	uint32_t key_count;
	/* The keys on the later shelf: see gates.c. */
	struct shelves_gates gates, ranges;
	struct shelves_filter filter;
	struct shelves_summaries summaries;
	struct shelves_lookup lookup;
	uint64_t lost_ns; /* of the last lookup */
	uint64_t retry_ns; /* the next lookup for the packs that it has left out; or 0 */
	/* Until @end_ns, the rows before @row give this key's messages back, and these stay. */
	struct {
		uint64_t key, row, end_ns;
	} summons;
	bool has_indexes; /* or had them, before a record that is not visible yet */
	bool has_moved_later; /* a later row has changed, and may have ended */
	bool wants_lookup;
	uint64_t wanted_name; /* first_name of the next lookup */
	uint64_t stale_pos; /* the end of a record that has dropped packs with gates; or 0 */
	uint64_t gates_ns; /* the next look at all gated messages */
	uint32_t kept_gates; /* the entries of both tables after the last eviction */
	uint32_t turn;       /* the key with which the next scan begins */
	bool scan_yields; /* the last scan has loaded nothing */
	uint64_t scan_ns; /* the next search for a free key */
	uint64_t behind_bytes[PETAL_NOTES_SHELVES_MAX]; /* of the keys' tails */
	uint64_t parked[PETAL_SHELF_KINDS], parked_bytes;
	uint64_t rows[PETAL_SHELF_KINDS], counts[PETAL_SHELF_KINDS], bytes;
	uint64_t purged, lost;
	uint64_t overdue, overdue_rows; /* due messages, aside and in packs */
	/* Messages that are not due: in ready and behind rows, and in the ready tail at a time. */
	uint64_t early[PETAL_SHELF_KINDS], early_tail, tail_ns;
	/* The records LOAD that dispatch has yet to reach. */
	uint64_t load_pos, load_bytes, load_low, load_high, load_count;
	uint32_t load_kind;
	uint64_t look_ns; /* the next search for a row to load */
	uint64_t lifted_bytes; /* in slots and behind them, after the last search for retries */
	uint64_t lifted_arrivals; /* messages that had got a slot, or were given back, by then */
	uint64_t released; /* the takers' count at the last such search that it has caused */
	/* The next look at the takers' rounds of retries, and what the last one has seen. */
	uint64_t turn_ns, turn_released;
	struct petal_queue_rounds rounds;
	uint64_t retried; /* rounds since the queue has got a new message */
	uint64_t first_ns; /* since when a row waits for its load; 0: none does */
	uint64_t crowded_ns; /* until then, retries count as crowding the ring */
	bool has_due;        /* that search has found one */
	uint64_t rest_ns[PETAL_SHELF_KINDS]; /* no pack is tried before */
	uint64_t keys_ns,
		lift_ns; /* the next search for the largest key, and for retries */
	/* Withdrawn messages: their number in packs, and the key of their shelf. */
	uint64_t withdrawn, passed;
	bool is_withdrawing;    /* the later tail has such messages */
	bool loads_withdrawn;   /* the last LOAD has */
	uint64_t offer_ns;      /* they come back then, also without a taker */
	uint64_t withdrawn_end; /* the table's end at the last withdrawal */
	bool looks_empty;       /* so the next take finds nothing */
	uint64_t asked_ns;      /* when a taker last missed them, or 0 */
	uint64_t asked_stamp;   /* of the table at that time */
	/* When its next poll is expected, and until when they are kept for it; 0: they are not. */
	uint64_t poll_ns, keep_ns;
	/* The oldest ready slot, and from when on the queue is idle; 0: no message is due. */
	uint64_t idle_ordinal, idle_ns;
	uint64_t idle_released; /* a retry keeps its slot, but changes this count */
};

/* The pack that the members are storing. Its messages begin some tails, or some rows. */
struct shelves_unfinished {
	struct petal_pack *pack; /* NULL: there is none */
	struct petal_note note;  /* of this pack alone */
	uint64_t begun_ns, offer_ns;
	bool uses_reserve;
	bool is_merge;
};

/* The consumers' reserve, in bytes: see log/backpressure.h. */
struct shelves_reserve {
	uint64_t owed;            /* at least what the messages in slots need */
	uint64_t acks;            /* the same without results */
	uint64_t told, told_acks; /* the values of the marks */
	bool is_overdrawn;
	int64_t most;
	/* The slowest member's position, and when the reserve opens if it stays there; or 0. */
	uint64_t pos, open_ns;
	bool is_open;
};

struct shelves_question {
	uint64_t low, high; /* is any of these names in a pack? */
	uint64_t asked_ns;
	unsigned queue;
	enum {
		SHELVES_UNKNOWN,
		SHELVES_OPEN,
		SHELVES_THERE,
		SHELVES_GONE
	} answer;
};

struct petal_shelves {
	bool is_on;
	uint64_t off_ns; /* the last step without is_on; 0: there was none */
	bool is_active;  /* it is on, or there are rows or tails */
	uint64_t share;  /* bytes of ready messages that a queue should have */
	uint64_t next_ns;
	struct shelves_reserve reserve;

	struct shelves_row
		*rows; /* by id, also ended ones whose packs are kept */
	unsigned row_count, live_count;
	unsigned history_count; /* of the live rows */
	uint64_t next_row;
	uint64_t bytes;
	uint32_t key_count;
	struct petal_note_stamp *stamps; /* by lsn */
	uint32_t stamp_count;

	struct shelves_merge *merge; /* NULL: none is in progress */
	uint64_t merge_ns;           /* the next search for rows to merge */
	uint64_t merged_pos; /* end_pos at the last search; 0: another one is due */

	uint64_t pos;          /* the log is kept from here on */
	uint64_t end_pos;      /* of the last record with notes */
	uint64_t purge_pos;    /* of the last one for a purge */
	uint64_t given_up_row; /* whose front petal_shelves_give_up() skips */
	bool is_corrupt;
	bool owes_repeat; /* the notes hold up the trim, so no other record may take their room */

	uint64_t serial;   /* of the list; 0: no member needs one */
	uint64_t list_ns;  /* the next list is not sent before */
	bool is_moved;     /* a front has left a pack since mark_pos was set */
	uint64_t mark_pos; /* 0: none */
	uint64_t safe_pos; /* the records before it have ended the need for unlisted packs */

	struct shelves_unfinished unfinished;
	/* The pack after it in a ready row, which the members fetch while they flush the first. */
	struct shelves_unfinished next;
	unsigned streak; /* of such packs, since another one had its chance */
	bool is_crowded; /* by waiting messages, when the last pack was chosen */
	bool is_full;
	uint64_t full_bytes; /* in packs, when a disk became full */
	uint64_t count_ns;   /* the next count of overdue messages */

	/* When the ring counts as clogged, or 0; and the log's end when the wait began. */
	uint64_t clog_ns, clog_pos;
	uint64_t lengths_ns; /* the next look for a message that is too long */
	uint64_t wanted_ns;  /* since when producers wait; 0: they do not */
	/* The same without a pack in flight, and without a record after this position. */
	uint64_t halted_ns, halted_pos;
	/* The same in an overfull ring whose trim stays at this position. */
	uint64_t stuck_ns, stuck_pos;
	/* The next search for messages to withdraw, and the last one that found enough. */
	uint64_t withdraw_ns, withdrawn_ns;
	/* The end of the producers' last turn, when messages that are kept for polls come back. */
	uint64_t back_ns;

	struct shelves_question questions[SHELVES_QUESTIONS];
	unsigned question_count;
	struct {
		struct shelves_question *question; /* NULL: none */
		struct petal_pack_name name;
		uint32_t offset;
		unsigned turn;
		struct shelves_tries tries;
		struct shelves_reader reader;
	} search;
	struct {
		uint64_t row; /* whose cursor moves; 0: none */
		struct shelves_tries tries;
		struct shelves_reader reader;
	} due;

	/* Where peeks go on in a sorted row, if their position is from @low to @high. */
	struct shelves_bookmark {
		uint64_t row, low, high;
		uint32_t number, offset;
	} bookmarks[SHELVES_BOOKMARKS];
	unsigned next_bookmark;

	unsigned queue_count;
	struct shelves_queue queues[];
};

/* When a delayed message needs a slot, as in queues/deferred.c. */
static inline uint64_t shelves_moment(uint64_t due_ns, uint64_t lapse_ns)
{
	return lapse_ns != 0 && lapse_ns < due_ns ? lapse_ns : due_ns;
}

/* Whether queues have credits. */
static inline bool primary_has_shelves(const struct petal_primary *p)
{
	return p->retention.shelves->is_active;
}

/* Whether further messages that no taker can get should go aside. */
static inline bool primary_has_enough_slots(const struct petal_primary *p,
					    unsigned i)
{
	return p->retention.shelves->is_active &&
	       p->queues.holds[i].bytes >= p->retention.shelves->share;
}

/* Returns from where on the log is kept for notes, or UINT64_MAX. */
static inline uint64_t primary_shelves_pos(const struct petal_primary *p)
{
	return p->retention.shelves->live_count > 0 ? p->retention.shelves->pos
						    : UINT64_MAX;
}

/* The length of a record that repeats all notes. */
static inline uint64_t shelves_repeat_bytes(const struct petal_shelves *s)
{
	const struct petal_notes_about all = { .note_count = s->live_count,
					       .key_count = s->key_count,
					       .stamp_count = s->stamp_count };

	return petal_notes_bytes(&all);
}

/* The free bytes that a repeat of the notes needs, besides those of older records. */
static inline uint64_t primary_shelves_need(const struct petal_primary *p)
{
	uint64_t bytes = shelves_repeat_bytes(p->retention.shelves);

	return bytes - MIN(primary_shelves_pos(p) - p->trim_pos, bytes);
}

static inline uint64_t shelves_name(const struct petal_queue_item *item)
{
	return petal_pack_message(item->lsn, item->index);
}

/* Asks for a step at this time, or earlier. */
static inline void shelves_wake(struct petal_primary *p, uint64_t ns)
{
	p->retention.shelves->next_ns = MIN(p->retention.shelves->next_ns, ns);
}

/* Converts a monotonic time to the ring's clock. 0 stays 0. */
static inline uint64_t shelves_ring_ns(const struct petal_primary *p,
				       uint64_t ns)
{
	return primary_moment(p->queues.memos.clock.offset_ns, ns);
}

static inline uint64_t shelves_local_ns(const struct petal_primary *p,
					uint64_t ring_ns)
{
	return primary_moment(-p->queues.memos.clock.offset_ns, ring_ns);
}

/* Whether a message in the ready tail counts as delayed. */
static inline bool shelves_is_early(const struct shelves_queue *q,
				    const struct petal_aside_message *m)
{
	return shelves_moment(m->terms.due_ns, m->terms.lapse_ns) > q->tail_ns;
}

/* Returns what orders the entries of a later row. */
static inline uint64_t shelves_order(const struct petal_note *note,
				     const struct petal_pack_entry *entry)
{
	return petal_note_is_withdrawn(note)
		       ? entry->name
		       : shelves_moment(entry->due_ns, entry->lapse_ns);
}

/* Whether an entry of queue @i is not one that a split has left behind. */
static inline bool shelves_is_own(const struct petal_primary *p, unsigned i,
				  const struct petal_pack_entry *entry)
{
	return !primary_is_shard(p) ||
	       primary_home_of(p, i, entry->name >> 8, entry->key,
			       petal_pack_payload(entry),
			       entry->length) == PRIMARY_OWN;
}

/* Whether all other messages of the queue have to wait for withdrawn ones. */
static inline bool shelves_has_withdrawn(const struct shelves_queue *q)
{
	return q->withdrawn > 0 || q->is_withdrawing ||
	       (q->load_pos != 0 && q->loads_withdrawn);
}

/* Notes that the backlog has given its queue a message. */
static inline void shelves_end_turn(struct shelves_queue *q)
{
	q->retried = 0;
	q->has_run_dry = false;
}

/* The bytes of the messages aside that wait for an older one of their key, and are in no tail. */
static inline uint64_t shelves_behind_bytes(const struct petal_primary *p,
					    unsigned i)
{
	const struct petal_aside *aside = &p->queues.aside[i];

	return aside->holds.bytes -
	       p->retention.shelves->queues[i].parked_bytes -
	       p->queues.split.held_bytes[i] - aside->ready.bytes -
	       aside->later.bytes;
}

static inline bool shelves_is_of(const struct petal_note *note, unsigned i,
				 uint32_t kind, uint64_t key)
{
	return note->queue == i + 1 && note->kind == kind && note->key == key;
}

static inline struct shelves_key *shelves_key_of(struct shelf *tail)
{
	return (void *)((char *)tail - offsetof(struct shelves_key, tail));
}

/* Orders the rows of a ready or behind shelf. */
static inline uint64_t shelves_rank(const struct petal_note *note)
{
	return note->base + note->taken_count;
}

/* A place in a row, as one number. */
static inline uint64_t shelves_place(uint32_t number, uint32_t offset)
{
	return (uint64_t)number << 32 | offset;
}

static inline uint64_t shelves_pack_bytes(const struct petal_primary *p)
{
	return MIN(p->log->geometry.data_bytes / 8, PETAL_PACK_FULL_BYTES);
}

/* How many keys or stamps a ring of @bytes can repeat with its notes. */
static inline uint64_t shelves_list_max(uint64_t bytes, size_t each)
{
	return bytes / 32 / each;
}

static inline bool shelves_list_fits(uint64_t bytes, uint64_t count,
				     size_t each)
{
	return count <= shelves_list_max(bytes, each);
}

/* How many more keys the behind shelves can have. All must fit into the record with all notes. */
static inline uint64_t shelves_keys_room(const struct petal_primary *p)
{
	size_t each = sizeof(struct petal_note_key);
	uint64_t most =
		MIN(p->log->ring.length_max / 4 * 3 / each,
		    shelves_list_max(p->log->geometry.data_bytes, each));

	return most - MIN(p->retention.shelves->key_count, most);
}

/* Whether a message is delayed for so long that it may spill, whatever its key waits for. */
static inline bool shelves_is_far_off(const struct petal_primary *p,
				      const struct petal_queue_terms *terms)
{
	return shelves_moment(terms->due_ns, terms->lapse_ns) >
	       p->queues.memos.now_ns + SHELVES_NEAR_NS;
}

static inline bool shelves_is_summoned(const struct petal_primary *p,
				       unsigned i, uint64_t key)
{
	const struct shelves_queue *q = &p->retention.shelves->queues[i];

	return key == q->summons.key &&
	       p->queues.memos.now_ns < q->summons.end_ns;
}

static inline bool shelves_is_missing(const struct shelves_row *row)
{
	return petal_note_is_live(&row->note) && row->tries.failures >= 2;
}

/* Whether the queue has got all messages of older epochs, which may come before a shelf. */
static inline bool shelves_is_given(const struct petal_primary *p, unsigned i)
{
	return primary_given_pos(p, i) >= p->start_pos;
}

/* backlog.c */

/* Returns the id for a new row. */
uint64_t shelves_new_row(struct petal_primary *p);
/* Whether a queue's takers find nothing, because the ring has no room for its messages. */
bool shelves_lacks_memory(const struct petal_primary *p, unsigned i);

/* queues/delivery_state.c */

/* As petal_primary_waited_ns(), for a message in a slot, and for one aside. */
uint64_t primary_waited_in_slot_ns(const struct petal_primary *p, unsigned i,
				   uint64_t ordinal, uint64_t now_ns);
uint64_t primary_waited_aside_ns(const struct petal_primary *p, unsigned i,
				 uint32_t place, uint64_t now_ns);

/* primary/backpressure.c */

/* Returns the bytes of the acknowledgements that takers owe for the ring's oldest record. */
uint64_t primary_oldest_acks(const struct petal_primary *p);
/* As primary_claim(), but leaves @spare_bytes more at the end of the free memory. */
int primary_claim_before(struct petal_primary *p, uint32_t length,
			 uint64_t fill, uint64_t spare_bytes,
			 struct petal_mpsc_claim *ret_claim);

/* The histories: fabric/protocol/backlog/history.h. */

/* NULL: the number is that of a shelf's reader. */
struct shelves_reader *primary_history_reader(const struct petal_primary *p,
					      unsigned n);
/* Goes on with an unfinished pack of a history. Returns whether that has ended. */
bool primary_finish_history(struct petal_primary *p, bool is_stored);
void primary_give_up_history(struct petal_primary *p,
			     const struct petal_history_gap *gap);

/* manifest.c */

/* NULL: there is no such row. */
struct shelves_row *shelves_row(const struct petal_shelves *s, uint64_t id);
/* The first row of a shelf that has messages, or NULL. */
struct shelves_row *shelves_front(const struct petal_shelves *s, unsigned i,
				  uint32_t kind, uint64_t key);
/* The next one, or NULL. */
struct shelves_row *shelves_next(const struct petal_shelves *s,
				 const struct petal_note *note);
/* How many rows this ring may have with a size of @bytes. */
unsigned shelves_rows_max(const struct petal_shelves *s, uint64_t bytes);
/* Makes sure that shelves_set() can add a row. */
bool shelves_reserve_row(struct petal_shelves *s);
/* Changes or adds a row. */
struct shelves_row *shelves_set(struct petal_primary *p,
				const struct petal_note *note);
/* Moves a note's front to the next pack. */
void shelves_leave_pack(struct petal_note *note);
/* Moves a note's front behind a head. Returns how many messages were given up before it. */
uint64_t shelves_pass_head(struct petal_note *note,
			   const struct petal_pack_head *head);
/* Counts an entry as taken. */
void shelves_take(struct petal_note *note,
		  const struct petal_pack_entry *entry);
/* Moves a note's front behind its entry. */
void shelves_pass(struct petal_note *note,
		  const struct petal_pack_entry *entry);
/* Ends the rows of behind shelves without keys. Returns false if the ring has no room. */
bool shelves_drop_orphans(struct petal_primary *p);
/* Publishes a record that has the notes' changes. @is_needed: the trim has to wait for it. */
void shelves_publish(struct petal_primary *p,
		     const struct petal_mpsc_claim *claim, uint32_t type,
		     uint32_t length, bool is_needed);
/* Claims a MEMO, and writes its heads. Returns where the notes go; NULL: there is no room. */
void *shelves_claim(struct petal_primary *p,
		    const struct petal_notes_about *about,
		    struct petal_mpsc_claim *ret_claim, uint32_t *ret_length);
/* Repeats the notes if they hold up the trim. Returns 1 if it did, 0, or -EAGAIN. */
int shelves_repeat(struct petal_primary *p);
/* Lets the members delete packs that no log needs any more. */
void shelves_release(struct petal_primary *p);

/* tails.c */

/* Returns the tail of a shelf that comes after @tail, which is NULL at first; or NULL. */
struct shelf *shelves_tail(const struct petal_primary *p,
			   const struct petal_note *of, struct shelf *tail);
/* Adds a message to a tail. It is aside, but in no heap and in no list of a key. */
void shelves_append(struct petal_primary *p, struct shelf *shelf,
		    uint32_t place);
/* Removes the first message from a tail, and returns its place. */
uint32_t shelves_pop(struct petal_primary *p, struct shelf *shelf);
/* Gives a queue the first message of a tail. */
void shelves_give_first(struct petal_primary *p, struct shelf *shelf,
			uint64_t now_ns);
/* Sends retries to the end of a busy queue. Returns whether there is more to do at once. */
bool shelves_take_turns(struct petal_primary *p, unsigned i, uint64_t now_ns);
/* Whether new messages have to wait for the ready shelf. */
bool shelves_is_busy(const struct petal_primary *p, unsigned i);
/* Makes the expired messages ready that begin the tails of keys. */
void shelves_sweep_tails(struct petal_primary *p, unsigned i, uint64_t now_ns);
/* Gives a queue the tails of shelves without packs. Returns whether it got any message. */
bool shelves_give_tails(struct petal_primary *p, unsigned i, uint64_t now_ns);

/* reserve.c */

void shelves_count_reserve(struct petal_primary *p);
/* Whether finished messages cannot make the reserve any smaller. */
bool shelves_reserve_is_least(const struct petal_primary *p);
/* Returns whether a message that primary_reserve() has refused would pass now. */
bool shelves_ends_refusal(struct petal_primary *p, unsigned i);
/* Whether a queue's takers find nothing only because the reserve cannot grow. */
bool shelves_lacks_reserve(const struct petal_primary *p, unsigned i);
/* Whether a clogged ring will not grow. */
bool shelves_stay_small(const struct petal_primary *p);
/* Opens and closes the reserve. */
void shelves_watch_members(struct petal_primary *p, uint64_t now_ns);

/* withdraw.c */

/* Notes which queues have a ready message that nobody takes. */
void shelves_watch_takers(struct petal_primary *p, uint64_t now_ns);
/* Withdraws messages for one pack, if others wait for their memory. Returns their queue, or -1. */
int shelves_withdraw(struct petal_primary *p, uint64_t now_ns);
/* Whether a queue's withdrawn messages stay on disk for now. */
bool shelves_rests(struct petal_primary *p, unsigned i);

/* keys.c */

/* NULL: the key is on no shelf. */
struct shelves_key *shelves_key(const struct shelves_queue *q, uint64_t key);
/* Whether an entry of a row, from its front on, has yet to be loaded. */
bool shelves_entry_waits(const struct petal_shelves *s,
			 const struct petal_note *note,
			 const struct petal_pack_entry *entry);
/* Whether a key is known to have no message before its shelf. It asks for a lookup if needed. */
bool shelves_key_is_free(struct petal_primary *p, unsigned i, uint64_t key);
/* Whether a row is on a behind shelf without keys, which happens after a loss. */
bool shelves_is_orphan(const struct petal_shelves *s,
		       const struct petal_note *note);
/* Returns the bytes of the followers that shelves_park_keys() would park. */
uint64_t shelves_measure_keys(struct petal_primary *p, unsigned i);
/* Parks the followers of the largest keys without a shelf. Returns the number of their shelf. */
uint32_t shelves_park_keys(struct petal_primary *p, unsigned i);
/* Gives a queue the tails of keys without packs. Returns whether it got any message. */
bool shelves_end_keys(struct petal_primary *p, unsigned i, uint64_t now_ns);
/* Lets the keys whose place is in a row, and before @until, go on at another place. */
void shelves_move_keys(struct petal_shelves *s, const struct petal_note *from,
		       uint64_t until, uint64_t row, uint64_t at);
/* Forgets the keys that have messages neither in packs nor in a tail. */
void shelves_forget_keys(struct petal_shelves *s, unsigned i);
/* Enters the keys of an older epoch's record. Returns 0, or an error. */
int shelves_recall_keys(struct petal_shelves *s,
			const struct petal_notes *notes);

/* gates.c */

void shelves_close_gates(struct shelves_queue *q);
/* NULL: the message has no gate in memory. */
struct shelves_gate *shelves_gate(const struct shelves_queue *q, uint64_t key,
				  uint64_t name);
/* Returns the oldest gate of a key in memory, if it is older than @name; or NULL. */
const struct shelves_gate *shelves_gate_before(const struct shelves_queue *q,
					       uint64_t key, uint64_t name);
/* Whether a key may have other gates before @name than those in memory. */
bool shelves_lacks_gates(const struct shelves_queue *q, uint64_t key,
			 uint64_t name);
/* Returns a name from which on a key has no more gates; UINT64_MAX: only a lookup can tell. */
uint64_t shelves_last_gate(const struct shelves_queue *q, uint64_t key);
/* Counts the gates of a key in memory, up to @most. */
uint32_t shelves_count_gates(const struct shelves_queue *q, uint64_t key,
			     uint32_t most);
/* Returns false if there is no memory. The call may move other gates. */
bool shelves_add_gate(struct shelves_queue *q, uint64_t key,
		      struct shelves_gate gate);
void shelves_drop_gate(struct shelves_queue *q, struct shelves_gate *gate);
/* Notes that a message has entered a pack, if it has a gate. */
void shelves_store_gate(struct petal_primary *p, unsigned i, uint64_t key,
			uint64_t name);
/* Enters a gate that a lookup has found for one of its keys. */
void shelves_found_gate(struct petal_primary *p, unsigned i,
			const struct petal_pack_gate *found);
/* Lets the keys of the lookup wait that an unreadable pack may have. */
void shelves_stall_keys(struct shelves_queue *q,
			const struct shelves_filter *filter);
/* Returns since when a key's lookup waits for a pack that can be read nowhere; or 0. */
uint64_t shelves_stalled_ns(const struct shelves_queue *q, uint64_t key);
/* Lets the next lookup find the gates of a key. */
void shelves_ask_gates(struct petal_primary *p, unsigned i, uint64_t key);
/*
 * Replaces a message aside by a gate among those of its key. Returns false without memory.
 * @is_free: it waits only for its time
 */
bool shelves_leave_key(struct petal_primary *p, unsigned i, uint32_t place,
		       uint64_t due_ns, bool is_free);
/* Undoes that. */
void shelves_join_key(struct petal_primary *p, unsigned i, uint32_t place);
/* Gives a queue a loaded message that has a gate. Returns false if there is no memory. */
bool shelves_give_gated(struct petal_primary *p, unsigned i,
			const struct petal_aside_message *message);
/* Decides anew about a message aside, if it is gated. */
void shelves_look_at_gated(struct petal_primary *p, unsigned i, uint32_t place);
/* Goes on with the lookups, and frees memory. Returns whether messages may have become ready. */
bool shelves_step_gates(struct petal_primary *p, unsigned i, uint64_t now_ns);

/* index.c */

/* Appends the index to a pack, if it needs one. Returns false if there is no memory. */
bool shelves_add_index(struct petal_pack **pack, struct petal_note *note);
/* Counts the messages in a queue's rows with an index, also those without a key. */
uint64_t shelves_count_indexed(const struct petal_shelves *s, unsigned i);
/* Makes an empty filter of at least so many words, if it may. Returns false without memory. */
bool shelves_size_filter(struct shelves_filter *filter, uint64_t words);
/* Makes an empty filter for the keys of a queue's later shelf. Returns false without memory. */
bool shelves_open_filter(const struct petal_primary *p, unsigned i,
			 struct shelves_filter *ret_filter);
void shelves_filter_add(struct shelves_filter *filter, uint64_t key);
bool shelves_filter_has(const struct shelves_filter *filter, uint64_t key);
/* Goes on with a queue's lookup. Returns whether it has passed all indexes. */
bool shelves_look_up(struct petal_primary *p, unsigned i);

/* summaries.c */

/* NULL: the pack has none. */
struct shelves_summary *shelves_summary(const struct shelves_summaries *all,
					struct petal_pack_name name);
/* Makes a summary whose filter is empty. Returns false without memory. */
bool shelves_open_summary(const struct petal_pack_head *head,
			  struct shelves_summary *ret_summary);
/* Takes the summary's filter over. The call moves other summaries. */
void shelves_add_summary(struct shelves_summaries *all,
			 struct shelves_summary summary);
/* Adds the summary of a sealed pack, if that has an index. */
void shelves_summarize(struct petal_shelves *s, const struct petal_note *note,
		       const struct petal_pack *pack);
/* Forgets the packs that have no more messages. */
void shelves_prune_summaries(struct petal_shelves *s, unsigned i);
void shelves_close_summaries(struct shelves_summaries *all);

/* stamps.c */

/* Enters the stamp of a message. Returns false if there is no memory. */
bool shelves_add_stamp(struct petal_shelves *s, struct petal_note_stamp stamp);
/* Returns the stamps of the names from @low to @high. */
const struct petal_note_stamp *shelves_stamps(const struct petal_shelves *s,
					      uint64_t low, uint64_t high,
					      uint32_t *ret_count);
/* Forgets the stamps that no row needs. */
void shelves_prune_stamps(struct petal_shelves *s);

/* read.c */

/*
 * Finds the entry at an offset of a pack, or begins to read it. Offset 0 is the first entry, and
 * also sets @ret_head. Returns NULL until the entry is there.
 */
const struct petal_pack_entry *
shelves_entry(struct petal_primary *p, unsigned reader,
	      struct shelves_tries *tries, struct petal_pack_name name,
	      uint32_t offset, uint32_t ahead,
	      const struct petal_pack_head **ret_head);
/* The same for the head alone. */
const struct petal_pack_head *shelves_head(struct petal_primary *p,
					   unsigned reader,
					   struct shelves_tries *tries,
					   struct petal_pack_name name);
void shelves_close_reader(struct shelves_reader *reader);
/* Updates the answers, because a message has entered a pack, or has left one. */
void shelves_answer(struct petal_primary *p, unsigned i, uint64_t name,
		    bool is_there);
/* Begins all searches of a queue again. */
void shelves_ask_again(struct petal_primary *p, unsigned i);
/* Returns whether there is more to do at once. */
bool shelves_search(struct petal_primary *p);

/* load.c */

/* The content of a record LOAD. */
struct shelves_load {
	struct petal_note note;
	int64_t credit;
	uint64_t bytes, lost;
	unsigned count;
	struct petal_message names[PETAL_TXN_ACKS_MAX];
	struct petal_output copies[PETAL_TXN_ACKS_MAX];
	/* These point into the queue's reader. */
	const struct petal_pack_entry *entries[PETAL_TXN_ACKS_MAX];
	struct petal_memo memo;
};

void shelves_begin_load(const struct petal_primary *p,
			const struct petal_note *note, int64_t credit,
			struct shelves_load *load);
/* Adds a message, and counts it as taken. Returns false if the record or the credit is full. */
bool shelves_add_to_load(const struct petal_primary *p,
			 struct shelves_load *load,
			 const struct petal_pack_entry *entry);
/* Returns false if the ring has no room. */
bool shelves_publish_load(struct petal_primary *p,
			  const struct shelves_load *load);
/* Enters an older epoch's LOAD. Returns 0, or -PETAL_ECORRUPT. */
int shelves_recall_load(struct petal_primary *p,
			const struct petal_mpsc_view *view,
			const struct petal_note_step *step);
/* Brings a key's messages back from the later shelf. Returns whether any may still be there. */
bool shelves_summon(struct petal_primary *p, unsigned i, uint64_t key);
/* Returns whether it has published a record. */
bool shelves_load(struct petal_primary *p, unsigned i, uint64_t now_ns);

/* due.c */

/* Returns from when on an entry of a ready or behind row counts as due. That is never too late. */
uint64_t shelves_bucket_ns(const struct petal_pack_entry *entry);
/* Enters the unfinished pack, which has just become the last one of @row. */
void shelves_count_stored(struct petal_primary *p, struct shelves_row *row);
/* Call these two before the row gets its new note. */
void shelves_count_loaded(struct petal_primary *p,
			  const struct shelves_load *load);
void shelves_count_merged(struct petal_primary *p,
			  const struct petal_note *source, bool has_lost);
/* Frees what is known of a row. A live one is read again. */
void shelves_reset_due(struct petal_primary *p, struct shelves_row *row);
/* Brings the counts up to date with the clock, and looks for a row that has to be read. */
void shelves_count_due(struct petal_primary *p, uint64_t now_ns);
/* Goes on with such rows. */
void shelves_read_due(struct petal_primary *p);

/* scan.c */

/* Plans the look at a blocked key's next entry. @lapse_ns: its expiry on the ring's clock, or 0. */
void shelves_expect(const struct petal_primary *p, struct shelves_key *key,
		    uint64_t lapse_ns);
/* Gives the turn to a key that may get messages. Returns the row of its scan, or NULL. */
struct shelves_row *shelves_choose_key(struct petal_primary *p, unsigned i,
				       uint64_t now_ns);
/* Loads messages of that key and of its neighbours, as far as one read reaches. */
void shelves_scan(struct petal_primary *p, struct shelves_row *row,
		  int64_t credit);

/* merge.c */

/* Goes on with a merge, or begins one. Returns whether other packs have to wait. */
bool shelves_merge(struct petal_primary *p, uint64_t now_ns);
/*
 * Whether merges pause for a compaction, unless the ring needs their rows. Their records would take
 * its last room, and would look like its progress.
 */
bool shelves_merges_pause(struct petal_primary *p);
/* Whether a row's front must not move at the moment. */
bool shelves_is_merging(const struct petal_shelves *s,
			const struct shelves_row *row);
/* Whether a merge is filling its next pack. */
bool shelves_is_building(const struct petal_shelves *s);
/* Lets the fronts move again, because another pack has come first. */
void shelves_drop_step(struct petal_shelves *s);
/* Whether a merge extends this row. */
bool shelves_is_target(const struct petal_shelves *s,
		       const struct shelves_row *row);
/* Returns the stored packs of this step that no record names yet, as a row; or NULL. */
const struct shelves_row *shelves_held_row(const struct petal_shelves *s);
/* Whether the step goes on after its present pack, because it has to end a source. */
bool shelves_step_goes_on(const struct petal_shelves *s);
/* Lets it go on. @note: the target with that pack */
void shelves_hold_pack(struct petal_shelves *s, const struct petal_note *note);
/* Publishes the record MERGE. @target may be NULL. Returns false if the ring has no room. */
bool shelves_merged(struct petal_primary *p, const struct petal_note *target);
/* Frees the merge, if there is one. Its pack must not be unfinished. */
void shelves_close_merge(struct petal_shelves *s);
/* NULL: there is no such reader. */
struct shelves_reader *shelves_merge_reader(const struct petal_shelves *s,
					    unsigned n);

/* store.c */

/* Whether a result or dead letter can spill only in a larger ring. It looks at all messages. */
bool shelves_need_longer_records(const struct petal_primary *p);
/* Returns 1 if there is more to do at once, 0, or -PETAL_ECORRUPT. */
int shelves_store(struct petal_primary *p, uint64_t now_ns);
/* Names and seals a pack that extends @row, or begins a row, and lets the members store it. */
void shelves_offer(struct petal_primary *p, const struct shelves_row *row,
		   struct petal_note note, struct petal_pack *pack);
/* Whether a message may be in a pack. */
bool shelves_may_pack(const struct petal_primary *p, unsigned i,
		      const struct petal_aside_message *message);
/* Gives up the unfinished pack. */
void shelves_abort(struct petal_primary *p);
/* Lets the members store a pack, whose note is @note. The shelves take the pack over. */
void shelves_begin(struct petal_primary *p, struct petal_pack *pack,
		   const struct petal_note *note);
/* Ends the unfinished pack after its note. @is_first: the ring had no other pack. */
void shelves_end(struct petal_primary *p, bool is_first);
/* Whether enough disks work to store a pack. */
bool shelves_has_disks(const struct petal_primary *p);

static inline bool shelves_disk_works(const struct petal_primary *p, unsigned m)
{
	return m == p->self ? !p->replication.journal_frozen
			    : p->replication.members[m].attached &&
				      !p->replication.members[m].disk_failed;
}

#endif
