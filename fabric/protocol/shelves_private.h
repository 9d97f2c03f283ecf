/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_SHELVES_PRIVATE_H
#define PETAL_FABRIC_PROTOCOL_SHELVES_PRIVATE_H

#include <sys/param.h>

#include "fabric/protocol/primary_private.h"

/**
 * DOC: shelves_private - the state of fabric/protocol/shelves.h, and what its files share
 *
 *    shelves_notes.c   the rows: their records, their recovery, and their end
 *    shelves_tails.c   which messages a queue gets, and which wait behind a shelf
 *    shelves_read.c    reads packs, and searches them for a name
 *    shelves_load.c    brings messages back into the ring
 *    shelves_store.c   builds packs, and waits for the members
 *    shelves.c         the step, the members' lists, and the counts
 *
 * Queues are numbered from 0 on. Threads: the ring's replicator.
 */

/* A delayed message stays in memory if it is due so soon. */
#define SHELVES_NEAR_NS PETAL_S(2)
#define SHELVES_QUESTIONS 32u

/* The tries of a read. They alternate between our disk and the other members. */
struct shelves_tries {
	unsigned failures;
	uint64_t again_ns;
};

struct shelves_row {
	struct petal_note note;
	uint32_t kept;   /* the members keep the packs from here on */
	uint32_t marked; /* note.first at mark_pos */
	bool is_open;    /* this primary may add packs */
	struct shelves_tries tries;
};

struct shelf {
	uint64_t key;
	uint64_t high; /* messages with a higher name wait for the shelf */
	uint32_t queue, kind;
	uint32_t first, last; /* the tail: places aside, + 1 */
	uint64_t bytes;       /* of the tail */
};

struct shelves_reader {
	struct petal_pack_name name;
	struct petal_pack *part; /* NULL: there is none */
	uint32_t offset, length; /* of the last read */
	uint64_t end_ns;         /* that read has failed then; 0: it is over */
	bool has_failed;
};

struct shelves_queue {
	struct shelf ready, later;
	struct shelves_reader reader;
	int64_t credit; /* bytes that the queue may get from the ready shelf, or past it */
	int64_t side_credit; /* the same from the other shelves */
	bool is_starved;    /* it has messages, but none that a taker can get */
	bool is_held_back;  /* dispatch has stopped for lack of credit */
	bool lacks_room;    /* for a load */
	bool is_reading;    /* for a load that has yet to be published */
	bool has_ended_key; /* a behind shelf may be empty */
	uint64_t parked[PETAL_SHELF_KINDS], parked_bytes;
	uint64_t rows[PETAL_SHELF_KINDS], counts[PETAL_SHELF_KINDS], bytes;
	uint64_t dropped;
	uint64_t overdue, overdue_rows; /* due messages, aside and in packs */
	uint64_t early_rows; /* messages in packs of other kinds that are not due */
	/* The records LOAD that dispatch has yet to reach. */
	uint64_t load_pos, load_bytes, load_low, load_high, load_count;
	uint32_t load_kind;
	uint64_t look_ns; /* the next search for a row to load */
	bool has_due;     /* that search has found one */
	uint64_t rest_ns[PETAL_SHELF_KINDS]; /* no pack is tried before */
	uint64_t keys_ns,
		lift_ns; /* the next search for the largest key, and for retries */
};

/* The pack that the members are storing. Its messages are the beginning of a tail. */
struct shelves_unfinished {
	struct petal_pack *pack; /* NULL: there is none */
	struct petal_note note;  /* of this pack alone */
	uint64_t begun_ns, offer_ns;
	bool uses_reserve;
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

	struct shelves_row
		*rows; /* by id, also ended ones whose packs are kept */
	unsigned row_count, live_count;
	uint64_t next_row;
	uint64_t bytes;
	struct shelf *keys;
	unsigned key_count;

	uint64_t pos;       /* the log is kept from here on */
	uint64_t end_pos;   /* of the last record with notes */
	uint64_t purge_pos; /* of the last one for a purge */
	bool is_corrupt;

	uint64_t serial;   /* of the list; 0: no member needs one */
	uint64_t list_ns;  /* the next list is not sent before */
	bool is_moved;     /* a front has left a pack since mark_pos was set */
	uint64_t mark_pos; /* 0: none */
	uint64_t safe_pos; /* the records before it have ended the need for unlisted packs */

	struct shelves_unfinished unfinished;
	bool is_crowded; /* by waiting messages, when the last pack was chosen */
	bool is_full;
	uint64_t full_bytes; /* in packs, when a disk became full */
	uint64_t count_ns;   /* the next count of overdue messages */

	/* When the ring counts as clogged, or 0; and the log's end when the wait began. */
	uint64_t clog_ns, clog_pos;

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

	unsigned queue_count;
	struct shelves_queue queues[];
};

static inline uint64_t shelves_name(const struct petal_queue_item *item)
{
	return petal_pack_message(item->lsn, item->index);
}

/* Asks for a step at this time, or earlier. */
static inline void shelves_wake(struct petal_primary *p, uint64_t ns)
{
	p->shelves->next_ns = MIN(p->shelves->next_ns, ns);
}

/* Converts a monotonic time to the ring's clock. 0 stays 0. */
static inline uint64_t shelves_ring_ns(const struct petal_primary *p,
				       uint64_t ns)
{
	return primary_moment(p->memos.clock.offset_ns, ns);
}

static inline uint64_t shelves_local_ns(const struct petal_primary *p,
					uint64_t ring_ns)
{
	return primary_moment(-p->memos.clock.offset_ns, ring_ns);
}

/* When a delayed message needs a slot, as in aside.c. */
static inline uint64_t shelves_moment(uint64_t due_ns, uint64_t lapse_ns)
{
	return lapse_ns != 0 && lapse_ns < due_ns ? lapse_ns : due_ns;
}

static inline bool shelves_is_of(const struct petal_note *note, unsigned i,
				 uint32_t kind, uint64_t key)
{
	return note->queue == i + 1 && note->kind == kind && note->key == key;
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

/* shelves_notes.c */

/* NULL: there is no such row. */
struct shelves_row *shelves_row(const struct petal_shelves *s, uint64_t id);
/* The first row of a shelf that has messages, or NULL. */
struct shelves_row *shelves_front(const struct petal_shelves *s, unsigned i,
				  uint32_t kind, uint64_t key);
/* How many rows a ring of @bytes may have. */
unsigned shelves_rows_max(uint64_t bytes);
/* Makes sure that shelves_set() can add a row. */
bool shelves_reserve_row(struct petal_shelves *s);
/* Changes or adds a row. */
struct shelves_row *shelves_set(struct petal_primary *p,
				const struct petal_note *note);
/* Moves a note's front to the next pack. */
void shelves_leave_pack(struct petal_note *note);
/* Publishes a record that has the notes' changes. @is_needed: the trim has to wait for it. */
void shelves_publish(struct petal_primary *p,
		     const struct petal_mpsc_claim *claim, uint32_t type,
		     uint32_t length, bool is_needed);
/* Claims a MEMO, and writes its heads. Returns where the notes go; NULL: there is no room. */
void *shelves_claim(struct petal_primary *p,
		    const struct petal_notes_about *about,
		    struct petal_mpsc_claim *ret_claim, uint32_t *ret_length);
/* Repeats the notes if they hold up the trim. Returns whether it did. */
bool shelves_repeat(struct petal_primary *p);
/* Lets the members delete packs that no log needs any more. */
void shelves_release(struct petal_primary *p);

/* shelves_tails.c */

/* NULL: the key has no shelf. */
struct shelf *shelves_shelf(const struct petal_primary *p, unsigned i,
			    uint32_t kind, uint64_t key);
/* NULL: there is no memory. The call moves other behind shelves. */
struct shelf *shelves_add_key(struct petal_primary *p, unsigned i,
			      uint64_t key);
/* Adds a message to a tail. It is aside, but in no heap and in no list of a key. */
void shelves_append(struct petal_primary *p, struct shelf *shelf,
		    uint32_t place);
/* Removes the first message from a tail, and returns its place. */
uint32_t shelves_pop(struct petal_primary *p, struct shelf *shelf);
/* Frees such a place. */
void shelves_drop(struct petal_primary *p, unsigned i, uint32_t place);
/* Whether a key has no message before its shelf. */
bool shelves_key_is_free(const struct petal_primary *p, unsigned i,
			 uint64_t key);
/* Whether new messages have to wait for the ready shelf. */
bool shelves_is_busy(const struct petal_primary *p, unsigned i);
/* Gives a queue the tails of shelves without packs. Returns whether it got any message. */
bool shelves_give_tails(struct petal_primary *p, unsigned i, uint64_t now_ns);

/* shelves_read.c */

/*
 * Finds the entry at an offset of a pack, or begins to read it. Offset 0 is the first entry, and
 * also sets @ret_head. Returns NULL until the entry is there.
 */
const struct petal_pack_entry *
shelves_entry(struct petal_primary *p, unsigned reader,
	      struct shelves_tries *tries, struct petal_pack_name name,
	      uint32_t offset, uint32_t ahead,
	      const struct petal_pack_head **ret_head);
void shelves_close_reader(struct shelves_reader *reader);
/* Updates the answers, because a message has entered a pack, or has left one. */
void shelves_answer(struct petal_primary *p, unsigned i, uint64_t name,
		    bool is_there);
/* Begins all searches of a queue again. */
void shelves_ask_again(struct petal_primary *p, unsigned i);
/* Returns whether there is more to do at once. */
bool shelves_search(struct petal_primary *p);

/* shelves_load.c */

/* Returns whether it has published a record. */
bool shelves_load(struct petal_primary *p, unsigned i, uint64_t now_ns);

/* shelves_store.c */

/* Returns 1 if there is more to do at once, 0, or -PETAL_ECORRUPT. */
int shelves_store(struct petal_primary *p, uint64_t now_ns);
/* Gives up the unfinished pack. */
void shelves_abort(struct petal_primary *p);
/* Whether enough disks work to store a pack. */
bool shelves_has_disks(const struct petal_primary *p);

static inline bool shelves_is_unfinished(const struct petal_shelves *s,
					 const struct shelf *shelf)
{
	return s->unfinished.pack != NULL &&
	       shelves_is_of(&s->unfinished.note, shelf->queue, shelf->kind,
			     shelf->key);
}

static inline bool shelves_disk_works(const struct petal_primary *p, unsigned m)
{
	return m == p->self
		       ? !p->journal_frozen
		       : p->members[m].attached && !p->members[m].disk_failed;
}

#endif
