/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_BACKLOG_PRIVATE_H
#define PETAL_FABRIC_PROTOCOL_BACKLOG_PRIVATE_H

#include "fabric/protocol/queues/private.h"

/**
 * DOC: private - the functions that the files of backlog.h share
 *
 *    backlog.c    the step, the members' lists, and the counts
 *    manifest.c   the rows: their records, their recovery, and their end
 *    tails.c      which messages a queue gets, and which wait behind a shelf
 *    store.c      builds packs, and waits for the members
 *    load.c       brings messages back into the ring
 *    read.c       reads packs, and searches them for a name
 *    merge.c      copies several rows into one
 *    reserve.c    room to finish the messages that have a slot
 *    withdraw.c   takes back the messages in slots that nobody takes
 *    keys.c       which keys are on the behind shelves
 *    scan.c       finds the next messages of free keys on a behind shelf
 *    gates.c      which keys wait for a message on the later shelf
 *    index.c      writes the indexes of that shelf, and looks keys up in them
 *    summaries.c  which of these indexes may have a key
 *    key_range.c  how long the messages of one key have waited
 *    stamps.c     the stamps of the messages in packs
 *    due.c        counts which messages in packs are due
 *    peek.c       copies open messages for operators (peek.h)
 *    keyed.c      shows and repairs the waiting messages of a key (keyed.h)
 *    history*.c   messages that a queue keeps after their acknowledgement (history_private.h)
 *
 * Queues are numbered from 0 on. Threads: the ring's replicator.
 */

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

/* The shelves, as primary/ calls them. */

/* Returns 0, or -ENOMEM. */
int primary_open_shelves(struct petal_primary *p);
void primary_close_shelves(struct petal_primary *p);
/* Enters the notes of an older epoch's record. Returns 0, or an error. */
int primary_recall_notes(struct petal_primary *p,
			 const struct petal_mpsc_view *view,
			 const struct petal_notes *notes);
/* The log from @from_pos on has no more notes. Returns 0, or -ENOMEM. */
int primary_recalled_notes(struct petal_primary *p, uint64_t from_pos);
/* Whether a queue has leases of an older epoch, and later rows with keys. */
bool primary_wants_leased_keys(const struct petal_primary *p, unsigned i);
/* Notes that no older message of a key is in a later row. Returns false without memory. */
bool primary_recall_leased_key(struct petal_primary *p, unsigned i,
			       const struct petal_queue_item *item,
			       uint64_t key);
/* Returns 1 if there is more to do at once, 0, or -PETAL_ECORRUPT. */
int primary_shelves(struct petal_primary *p, uint64_t now_ns);
bool primary_shelves_have_work(const struct petal_primary *p, uint64_t now_ns);
uint64_t primary_shelves_ns(const struct petal_primary *p);
bool primary_may_shelve(const struct petal_primary *p);
/* Whether a pack will soon free the oldest record, so that nothing needs to be carried. */
bool primary_spills_oldest(struct petal_primary *p, uint64_t now_ns);
/* Both renew the credits of all queues. */
void primary_begin_dispatch(struct petal_primary *p);
void primary_grant(struct petal_primary *p);
/*
 * Reserves the room to finish a message (log/backpressure.h). Returns false if it has to wait for
 * its slot.
 * @is_leased: an older epoch has handed it out, so it cannot wait
 */
bool primary_reserve(struct petal_primary *p, unsigned i, uint32_t cost,
		     bool is_leased);
/*
 * Lets a message wait behind a shelf, if it has to. Returns 1 if it is parked; 0 if the queue gets
 * it; or an error, and then it stays in the log.
 * @may_wait: the queue may become late for it
 */
int primary_park(struct petal_primary *p, unsigned i,
		 const struct petal_queue_item *item,
		 const struct petal_queue_terms *terms,
		 const struct petal_queue_history *history, bool may_wait);
/* The same for a message that has passed the ready shelf. */
int primary_park_keyed(struct petal_primary *p, unsigned i,
		       const struct petal_queue_item *item,
		       const struct petal_queue_terms *terms,
		       const struct petal_queue_history *history);

/* Whether a message has to wait for the lookup of an older one's key. */
bool primary_awaits_lookup(const struct petal_primary *p, unsigned i,
			   const struct petal_queue_item *item);
/* Gives a queue the messages of a visible LOAD. */
void primary_give_loaded(struct petal_primary *p,
			 const struct petal_mpsc_view *view,
			 const struct petal_txn *txn, uint64_t now_ns);
/* Drops the packs up to a record. Returns whether none is left, and that cannot be lost. */
bool primary_purge_shelves(struct petal_primary *p, unsigned i, uint64_t lsn);

/* backlog.c */

/* Returns the id for a new row. */
uint64_t shelves_new_row(struct petal_primary *p);
/* Whether a queue's takers find nothing, because the ring has no room for its messages. */
bool shelves_lacks_memory(const struct petal_primary *p, unsigned i);

/* Histories: history.h. All but the first two need p->retention.history. */

/* Reads the entries of an older epoch's record. @txn may be NULL. Returns 0, or an error. */
int primary_recall_history(struct petal_primary *p,
			   const struct petal_mpsc_view *view,
			   const struct petal_txn *txn);
void primary_close_history(struct petal_primary *p);
/* Fills the tails before the epoch's first dispatch. Returns 0, or an error. */
int primary_begin_history(struct petal_primary *p, uint64_t now_ns);
/* Returns whether there is more to do at once. */
bool primary_history(struct petal_primary *p);
/* Returns from where on the log is kept for the entries, or UINT64_MAX. */
uint64_t primary_history_pos(const struct petal_primary *p);
/* Keeps a new message. Returns @audience without the groups that get it from the history. */
uint32_t primary_pass_history(struct petal_primary *p, uint32_t audience,
			      const struct petal_queue_item *item,
			      const struct petal_queue_terms *terms);
/* Lets a group skip the history up to a record. Returns whether that cannot be lost. */
bool primary_purge_history(struct petal_primary *p, unsigned i, uint64_t lsn);
/* These three find a message of a tail, complete its copy, and point the tail to that copy. */
struct petal_queue_found primary_history_look(const struct petal_primary *p,
					      unsigned i, uint32_t slot);
void primary_history_mark(const struct petal_primary *p, uint32_t slot,
			  uint64_t now_ns, struct petal_message *old,
			  struct petal_output *copy);
void primary_history_move(struct petal_primary *p,
			  const struct petal_txn_ack *ack, uint64_t pos,
			  uint32_t offset);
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

/* Calls up to primary/dispatch.c, because all messages reach their slots in one way. */

/* Gives a queue a message from a shelf. Returns false if there is no memory. */
bool primary_give(struct petal_primary *p, unsigned i,
		  const struct petal_aside_message *message, uint64_t now_ns);
/*
 * Puts some of the messages aside that a late queue has yet to be given.
 * Returns 1 if there are more, 0, or -PETAL_ECORRUPT.
 */
int primary_put_late_aside(struct petal_primary *p, unsigned n,
			   uint64_t now_ns);

#endif
