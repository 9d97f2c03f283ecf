/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_BACKLOG_STATE_H
#define PETAL_FABRIC_PROTOCOL_BACKLOG_STATE_H

#include <sys/param.h>

#include "actors/queue/rounds.h"
#include "fabric/protocol/primary/state.h"

/**
 * DOC: state - the state of backlog.h, in the words that it defines
 *
 * Replication and the queues read it, too: a level needs the members' packs, and a claim leaves
 * room for the notes. The functions at the end only read this state.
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

#endif
