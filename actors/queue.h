/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_QUEUE_H
#define PETAL_ACTORS_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

#include "actors/keys.h"
#include "actors/port.h"
#include "rings/doorbell.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: queue - a work queue: many workers take messages under leases, and acknowledge them
 *
 * A lease is the right to work on a message until a deadline. If the worker dies or is too slow,
 * the queue hands out the message again. Programs should use a queue through actors/port.h or
 * fabric/ring.h.
 *
 * The queue is a table of leases in shared memory, and the messages themselves lie in records of a
 * ring, which is a replicated log.
 * - The keeper is a thread of the daemon petald on the ring's primary, which is the node that
 *   serves the ring. For each message, the keeper puts a descriptor into the table, which says
 *   where the bytes lie. When an acknowledgement comes, the keeper either refuses it, or marks the
 *   message as SETTLED, so that no taker gets the message again.
 * - Takers are the programs that work on messages.
 *
 *    byte 0   64     128    192  256   320     384   448
 *    +--------+------+------+----+-----+-------+-----+------+-- --+-----+----+
 *    |geometry|keeper|takers|bell|owner|settled|depth|slot 0| ... |marks|keys|
 *    +--------+------+------+----+-----+-------+-----+------+-- --+-----+----+
 *
 *                   put            take            settle        collect
 *    message n:  FREE ----> READY -----> LEASED(owner) ----> SETTLED ---> FREE
 *                             ^             |
 *                             +-------------+  release by its owner; expire or
 *                                              reclaim by the keeper
 *
 * A settled message is done when no failure can undo its acknowledgement any more.
 * petal_queue_collect() then frees the message's slot.
 *
 * The messages of a queue are numbered from 0 on. The message with the number n, its ordinal, lies
 * in slot n % slot_count. Each slot has a word with its state, its owner, and a generation, which
 * grows with every lease. So if a taker acknowledges a message after its lease has ended, the
 * keeper recognizes the old lease, and refuses the acknowledgement with -ESTALE.
 *
 * Delay: while a message is delayed, it has the state LEASED and the owner 0, which is no taker.
 *
 * Keys: only the oldest message of a key is READY or LEASED, and all newer messages of the key are
 * BEHIND. When the oldest message is done, the keeper makes the next message of the key READY. Only
 * a receive of SQS may lease the next messages together with the oldest one.
 *
 * Expiry: if no taker has a message when it expires, the message gets the state LAPSED, and the
 * keeper settles it.
 *
 * Turns: slots become free only in the order of their ordinals. So if the oldest message is leased
 * or delayed for a long time, all slots may be in use, although later messages are settled.
 * petal_queue_turn() then gives this message a new ordinal, as if it were the newest message:
 *
 *    |waits|settled|settled|ready|  -->  |settled|settled|ready|waits|
 *
 * So takers may get all other messages of the table before the moved message. The oldest message
 * may now be BEHIND the moved message. That oldest message can then get a new ordinal in the same
 * way.
 *
 * Always true: low <= ordinal < end <= low + slot_count for each message in the table. low is the
 * ordinal of the oldest message, and end is the ordinal of the next new message.
 *
 * Concurrency: the functions for takers may run at the same time as any other function. Only the
 * keeper's thread may call the functions for the keeper.
 *
 * Ordering: each arrow leads from a store to the load that sees it. Words such as put, take and
 * move are the names of functions, without the prefix petal_queue_. "The word" is the slot's word
 * with state, owner and generation:
 *    [OFFER]  put fills the slot, then stores READY in the word (release) -> take swaps the word
 *             (acquire). Otherwise a taker could read an incomplete descriptor. move changes the
 *             place of the bytes, then writes the same word again (release) -> take. Otherwise a
 *             taker could read the old place, which the ring may already use for other bytes.
 *    [LEAVE]  A taker copies the bytes, then sets a mark (release) -> move loads the mark
 *             (acquire). Otherwise the ring could reuse the old place while the taker still reads
 *             it.
 *    [BACK]   release, delay, expire and reclaim end a lease (release) -> take swaps the word
 *             (acquire). Otherwise the next taker could miss how that lease ended, and the ring
 *             could reuse the bytes while the previous taker still reads them. delay sets the new
 *             deadline and the reason, then changes the word (release) -> expire loads the word
 *             (acquire). Otherwise expire could use the deadline of the ended lease.
 *    [HINT]   The hint is the ordinal at which takers begin to look for a READY slot. A thread
 *             makes a slot READY again, then changes the hint (release) -> take loads the hint
 *             (acquire), then looks at slots. Otherwise a taker could move the hint past this slot,
 *             and no taker would find the message.
 *    [UNTIL]  A thread sets the deadline of a slot (release) -> another thread loads this deadline
 *             (acquire), and then the word, before it sets a new deadline. Otherwise the deadline
 *             of an old lease could replace that of a newer lease.
 *    [DUE]    delay sets the deadline, then stores the earliest due time (release) -> expire resets
 *             this time (acquire), then looks at slots. Otherwise expire could reset the time, and
 *             still miss the delayed message.
 *    [CARRY]  To move a message to another slot, the keeper settles it and puts it again. settle
 *             increases the count "lifted", then stores SETTLED (release) -> counts and fate load
 *             the word (acquire), then "lifted". put stores end, then increases the count "carried"
 *             (release) -> counts and fate load "carried" (acquire), then end. If both counts are
 *             equal, no message is between two slots. Without this order, a message between two
 *             slots could look done.
 *    [HEIR]   reclaim returns the messages of a dead taker. If the taker owned the queue
 *             (petal_queue_own()), reclaim then clears the queue's owner (release) -> own sets the
 *             new owner (acquire). Otherwise the next owner could miss some of these messages.
 *    [REUSE]  A lease ends, so the word changes, then put stores the next descriptor (release) ->
 *             take loads the descriptor (acquire), then the word. Otherwise a taker whose lease has
 *             ended could get the bytes of another message.
 *
 * Crash of a taker:
 * - When petald has made sure that the taker is dead, the keeper makes the taker's messages ready
 *   again.
 * - A taker that is suspended (SIGSTOP), but not dead, loses its leases at their deadline.
 * - If a taker dies or is suspended while it takes a message or gives one back, a READY message may
 *   be hidden from the other takers until the next petal_queue_expire() or petal_queue_reclaim().
 *
 * Crash of the keeper: the next keeper makes a new table from the ring, with all messages that have
 * no acknowledgement. So no message is lost, and leased messages are handed out again. If a taker
 * still uses the old table, the new keeper refuses its acknowledgements.
 *
 * Trust: all users trust each other. The keeper checks all values that it loads before it uses them
 * as an index or a length.
 */

#define PETAL_QUEUE_SLOTS_MAX (1u << 20)
#define PETAL_QUEUE_NAME_BYTES 32u

enum petal_queue_state {
	PETAL_QUEUE_FREE = 0,
	PETAL_QUEUE_READY = 1,
	PETAL_QUEUE_LEASED = 2,
	PETAL_QUEUE_SETTLED = 3,
	/* The message waits for an older message with the same key. */
	PETAL_QUEUE_BEHIND = 4,
	PETAL_QUEUE_LAPSED = 5, /* expired before a taker got it */
};

/* The place of a message's bytes in the ring. */
struct petal_queue_item {
	uint64_t lsn;    /* number of the message's record in the ring */
	uint64_t pos;    /* byte position of that record in the ring */
	uint32_t index;  /* place of the message in that record, from 0 on */
	uint32_t offset; /* distance of the message's bytes from pos */
	uint32_t length; /* number of the message's bytes */
	/* A struct petal_trace lies directly before the message's bytes. */
	bool is_traced;
};

/* The conditions under which takers get a message. Times are monotonic. */
struct petal_queue_terms {
	/* Takers get the message only after this time; 0: at once. */
	uint64_t due_ns;
	/* Takers do not get the message from this time on; 0: no expiry. */
	uint64_t lapse_ns;
	/* Takers get the message only after all older messages with this key; 0: no key. */
	uint64_t key;
	/* The message was in this queue before, and the keeper only moves it to a new slot. */
	bool carried;
};

struct petal_queue_lease {
	uint64_t ordinal; /* number of the message in its queue */
	uint64_t word;    /* state, owner and generation of its slot */
};

struct petal_queue_geometry {
	char name[PETAL_QUEUE_NAME_BYTES];
	uint16_t id;        /* number of the queue in its ring, from 1 on */
	uint16_t has_state; /* 1: the ring keeps a value for each key. Since 0.4.0 */
	uint32_t slot_count; /* a power of two, 2 to PETAL_QUEUE_SLOTS_MAX */
	uint64_t lease_ns;   /* duration of a lease */
	/* Number of message ids that are remembered for deduplication; 0: none. */
	uint32_t known_ids;
	/* Id of another queue, whose messages this queue also gets; 0: none. */
	uint32_t follows;
};

/* Counts of messages, which any process may read. */
struct petal_queue_counts {
	uint64_t enqueued; /* messages that were put into the queue */
	/* Settled messages, even if a failure can still undo their acknowledgement. */
	uint64_t done;
	/* Settled messages that had expired before a taker got them. */
	uint64_t lapsed;
	uint64_t ready;  /* messages that takers can get now */
	uint64_t leased; /* messages that takers have now */
	/* Delayed messages, and expired messages that are not settled yet. */
	uint64_t delayed;
	/* Messages that wait for an older message with the same key. */
	uint64_t behind;
	/* How often a message was handed out again, for any reason. */
	uint64_t redelivered;
	/* How often a message was handed out again because its lease had ended. */
	uint64_t expired;
	/* How often a message was handed out again because its taker had died. */
	uint64_t reclaimed;
	uint64_t stale; /* acknowledgements that the queue refused with -ESTALE */
	/*
	 * How often the keeper settled a message and put it again, to move it to another slot.
	 * "enqueued" counts such a message only once.
	 */
	uint64_t carried;
	/* Ordinal of the oldest ready message: see petal_queue_oldest(). */
	uint64_t oldest;
	uint64_t end; /* ordinal of the next message to be put */
};

/* The progress of a message. */
enum petal_fate {
	PETAL_FATE_WAITS,
	PETAL_FATE_TAKEN, /* a taker has, or had, a lease on the message */
	PETAL_FATE_DONE,  /* the acknowledgement can no longer be lost */
};

/* The keeper's functions return this struct for a message that is not settled. */
struct petal_queue_found {
	struct petal_queue_item item;
	struct petal_queue_lease lease;
	uint64_t key; /* 0: no key */
	/*
	 * The end of the delay with which the message was put. 0: the message has no delay, a taker
	 * has had the message, or its key has a newer message.
	 */
	uint64_t due_ns;
	uint64_t lapse_ns; /* monotonic time when it expires; 0: never */
};

/*
 * How the leases of a message have ended. The keeper stores these counts while the message has no
 * slot: see petal_queue_lift().
 */
struct petal_queue_history {
	uint64_t ends; /* the four counts of struct petal_ends, 16 bits each */
	uint64_t last; /* the last four ends, 16 bits each */
	uint32_t deliveries; /* how often the message was handed out */
	union {
		uint32_t reserved;
		/* The owner of a lease that goes on in the next table; 0: none. */
		uint32_t holder;
	};
};

struct petal_queue_shared; /* the shared memory: actors/queue/private.h */

/* Each process that uses a queue has its own struct petal_queue, in private memory. */
struct petal_queue {
	struct petal_queue_shared *shared;
	struct petal_queue_slot *slots;
	struct petal_queue_mark *marks;
	struct petal_keys keys; /* see actors/keys.h */
	uint64_t lease_ns;      /* duration of a lease */
	uint32_t slot_count;
	uint32_t id; /* number of the queue in its ring, from 1 on */
	uint32_t known_ids;
	char name[PETAL_QUEUE_NAME_BYTES];
};

/** petal_queue_bytes() - the size of the memory for a queue */
uint64_t petal_queue_bytes(uint32_t slot_count);

/**
 * petal_queue_format() - make an empty queue
 * @memory: zeroed memory of petal_queue_bytes(), 64-byte aligned
 *
 * Return: 0, or -EINVAL when the geometry is out of range.
 */
int petal_queue_format(void *memory,
		       const struct petal_queue_geometry *geometry);

/**
 * petal_queue_attach() - use a queue that another process has made
 * @bytes: size of the mapped memory
 *
 * Return: 0, or one of these:
 *
 *    -EINVAL             the memory has no queue
 *    -PETAL_EVERSION     the queue has another version
 *    -PETAL_EGEOMETRY    the queue is longer than @bytes
 */
int petal_queue_attach(void *memory, uint64_t bytes,
		       struct petal_queue *ret_queue);

/* For takers. */

/**
 * petal_queue_take() - lease the oldest message that is ready
 * @owner: number of the taker, 1 to 4095
 * @now_ns: monotonic
 * @ret_item: the place of the message, as the keeper has written it. The caller must check that the
 *	place is inside the ring
 * @ret_redelivered: number of earlier leases of this message
 *
 * A message that has had three tries takes turns with the other ready ones. Messages that must stay
 * in order need a key, or a taker that owns the queue.
 *
 * Return: one of these:
 *
 *    0         the caller has a lease on the message
 *    1         no message is ready
 *    -EPERM    another taker owns the queue
 */
int petal_queue_take(struct petal_queue *queue, uint32_t owner, uint64_t now_ns,
		     struct petal_queue_item *ret_item,
		     struct petal_queue_lease *ret_lease,
		     uint32_t *ret_redelivered);

/**
 * petal_queue_ends() - get how the earlier leases of a message ended
 * @ordinal: the ordinal of its present lease
 */
struct petal_ends petal_queue_ends(const struct petal_queue *queue,
				   uint64_t ordinal);

/** petal_queue_lapses() - get the monotonic time when a leased message expires; 0: never */
uint64_t petal_queue_lapses(const struct petal_queue *queue, uint64_t ordinal);

/**
 * petal_queue_release() - give a leased message back unfinished
 *
 * Return: 0, or -ESTALE when the lease had ended.
 */
int petal_queue_release(struct petal_queue *queue,
			const struct petal_queue_lease *lease);

/**
 * petal_queue_quit() - end the leases of a taker that has ended without a crash
 *
 * Only the keeper makes this call, after it has settled all messages that the taker has
 * acknowledged. petal_queue_ends() does not count these leases as ended by a death. After this
 * call, the keeper must call petal_queue_reclaim(), because the taker may still own the queue
 * (petal_queue_own()).
 *
 * Return: the number of messages that have become ready again.
 */
unsigned petal_queue_quit(struct petal_queue *queue, uint32_t owner);

/**
 * petal_queue_extend() - move the deadline of a lease
 *
 * The taker must make this call before the deadline. If the taker is suspended during the call, it
 * may lose the lease although the call returns 0.
 *
 * If the new deadline is earlier than the old one, petal_queue_due_ns() considers it. The caller
 * must then wake the keeper, because otherwise the lease may end too late.
 *
 * Return: 0, or -ESTALE when the lease has ended.
 */
int petal_queue_extend(struct petal_queue *queue,
		       const struct petal_queue_lease *lease,
		       uint64_t deadline_ns);

/**
 * petal_queue_delay() - give a message back, and let takers get it only later
 * @reason: the reason for petal_queue_ends(): -errno, or 0
 *
 * After this call, the caller must wake the keeper, because otherwise the message may become ready
 * too late.
 *
 * Return: 0, or -ESTALE when the lease has ended.
 */
int petal_queue_delay(struct petal_queue *queue,
		      const struct petal_queue_lease *lease, uint64_t until_ns,
		      int reason);

/**
 * petal_queue_check() - check that a lease has not ended
 *
 * A taker should make this call before it writes an acknowledgement, because a record that the
 * keeper refuses also takes room in the ring.
 *
 * Return: 0, or -ESTALE when the lease has ended.
 */
int petal_queue_check(struct petal_queue *queue,
		      const struct petal_queue_lease *lease);

/**
 * petal_queue_check_at() - check that a lease has not ended, and that its deadline has not passed
 * @now_ns: the monotonic time of the keeper's host
 *
 * petal_queue_check() may still return 0 after the deadline, because the keeper may end the lease
 * late.
 *
 * Return: 0, or -ESTALE when the lease has ended, or its deadline has passed.
 */
int petal_queue_check_at(struct petal_queue *queue,
			 const struct petal_queue_lease *lease,
			 uint64_t now_ns);

/** petal_queue_is_held() - whether a lease has not ended */
bool petal_queue_is_held(const struct petal_queue *queue,
			 const struct petal_queue_lease *lease);

/**
 * petal_queue_leave() - tell the keeper that the taker has copied a leased message
 *
 * After this call, the keeper may move the original bytes, even before the lease ends.
 *
 * Return: true, or false when the lease has ended.
 */
bool petal_queue_leave(struct petal_queue *queue,
		       const struct petal_queue_lease *lease);

/** petal_queue_key() - get the key with which a leased message was put; 0: none */
uint64_t petal_queue_key(const struct petal_queue *queue, uint64_t ordinal);

/**
 * petal_queue_match() - check that a lease belongs to a certain message
 * @lsn, @index: lsn and index of the message, from petal_queue_take()
 *
 * After a crash of the keeper, a lease from the old table may look like a lease of another message
 * in the new table.
 *
 * Return: 0, or -ESTALE when the lease belongs to another message.
 */
int petal_queue_match(struct petal_queue *queue,
		      const struct petal_queue_lease *lease, uint64_t lsn,
		      uint32_t index);

/**
 * petal_queue_own() - become the only taker of a queue
 *
 * When the owner is certainly dead, the keeper ends the ownership, and other takers can get the
 * owner's messages.
 *
 * Return: 0 when @owner owns the queue, or -EBUSY when another taker owns it.
 */
int petal_queue_own(struct petal_queue *queue, uint32_t owner);

/**
 * petal_queue_bell() - get the doorbell on which takers sleep. Before a taker sleeps, it must call
 * petal_doorbell_arm().
 */
struct petal_doorbell *petal_queue_bell(struct petal_queue *queue);

/**
 * petal_queue_taken_ns() - get the monotonic time when a lease began
 *
 * If petal_queue_extend() has moved the deadline, the result is later by the same time.
 *
 * Return: the time. 0: the time is unknown, because the lease has ended, or its taker was suspended
 * before it had set the deadline.
 */
uint64_t petal_queue_taken_ns(const struct petal_queue *queue,
			      const struct petal_queue_lease *lease);

/** petal_queue_lease_owner() - get the number of the taker that has, or had, a lease */
static inline uint32_t
petal_queue_lease_owner(const struct petal_queue_lease *lease)
{
	return (uint32_t)(lease->word >> 4) & 0xfff;
}

/* For the keeper. */

/** petal_queue_state() - get the state of a message that petal_queue_look() has found */
static inline enum petal_queue_state
petal_queue_state(const struct petal_queue_lease *found)
{
	return (enum petal_queue_state)(found->word & 0xf);
}

/**
 * petal_queue_put() - add a message
 * @terms: when takers can get the message; NULL: at once
 *
 * To wake the takers after one or more such calls, the keeper must call petal_doorbell_ring() for
 * the doorbell of petal_queue_bell(). A delayed message becomes ready only in petal_queue_expire().
 *
 * Return: one of these:
 *
 *    0          takers can get the message
 *    1          the message is in the queue, but takers cannot get it yet
 *    -EAGAIN    all slots are in use
 */
int petal_queue_put(struct petal_queue *queue,
		    const struct petal_queue_item *item,
		    const struct petal_queue_terms *terms);

/**
 * petal_queue_settle() - accept the acknowledgement of a lease
 * @by_pos: the end of the record that contains the acknowledgement. petal_queue_collect() frees the
 *	slot only when no failure can undo this record any more
 *
 * Return: 0, or -ESTALE when the lease has ended.
 */
int petal_queue_settle(struct petal_queue *queue,
		       const struct petal_queue_lease *lease, uint64_t by_pos);

/** petal_queue_unsettle() - undo petal_queue_settle(), before any other call for this queue */
void petal_queue_unsettle(struct petal_queue *queue,
			  const struct petal_queue_lease *lease);

/**
 * petal_queue_pass() - after a message with a key is done, make the next message with this key
 * ready
 * @ordinal: the ordinal of the lease by which the message was settled
 *
 * The call wakes a taker. petal_queue_collect() does the same for the messages that it removes.
 */
void petal_queue_pass(struct petal_queue *queue, uint64_t ordinal);

/**
 * petal_queue_finish() - make the next message with the same key ready, like petal_queue_pass(),
 * even if petal_queue_turn() has changed the ordinal of the done message
 * @lease: the lease by which the message was settled
 *
 * Return: true; or false when the slot has already got another message, so that the call did
 * nothing.
 */
bool petal_queue_finish(struct petal_queue *queue,
			const struct petal_queue_lease *lease);

/**
 * petal_queue_turn() - give the oldest message a new ordinal, so that later slots can become free
 *
 * After this call, the result of petal_queue_collect() may be too high, because
 * petal_queue_collect() looks only at the message with the lowest ordinal. So the keeper itself
 * must remember which records are still needed. The keeper must also call petal_queue_finish()
 * instead of petal_queue_pass(), because a lease may have an older ordinal than its slot.
 *
 * Return: true, or false when the oldest message is ready and comes first (see petal_queue_take()),
 * or when the turn would free no slot.
 */
bool petal_queue_turn(struct petal_queue *queue);

/**
 * petal_queue_lift() - take the slot away from a delayed message
 * @ordinal: the message's ordinal, or its slot
 * @until_ns: if the message is due or expires before this time, it keeps its slot
 *
 * The keeper makes this call when the table is full of delayed messages. The message counts as done
 * until the keeper puts it again. If a newer message with the same key has a slot, the delayed
 * message keeps its slot.
 *
 * Return: 0, or -ENOENT when the message keeps its slot.
 */
int petal_queue_lift(struct petal_queue *queue, uint64_t ordinal,
		     uint64_t until_ns, struct petal_queue_found *ret_found,
		     struct petal_queue_history *ret_history);

/**
 * petal_queue_put_again() - give a slot to a message again, after petal_queue_lift() has taken its
 * old slot. The results are those of petal_queue_put()
 */
int petal_queue_put_again(struct petal_queue *queue,
			  const struct petal_queue_item *item,
			  const struct petal_queue_terms *terms,
			  const struct petal_queue_history *history);

/**
 * petal_queue_tries() - find out how often a message was handed out, and how its leases ended
 * @ordinal: the message's ordinal, or its slot
 * @ret_history: includes a lease that is in force, and the end that has begun a delay
 * @ret_due_ns: the end of that delay, or of the lease of a holder; 0: neither exists
 *
 * Return: true; or false when the message was never handed out, has expired, or is settled.
 */
bool petal_queue_tries(const struct petal_queue *queue, uint64_t ordinal,
		       struct petal_queue_history *ret_history,
		       uint64_t *ret_due_ns);

/**
 * petal_queue_put_tried() - add a message that takers of an earlier table have had
 * @history: from petal_queue_tries() for that table
 *
 * The results are those of petal_queue_put(), but @terms must not be NULL.
 */
int petal_queue_put_tried(struct petal_queue *queue,
			  const struct petal_queue_item *item,
			  const struct petal_queue_terms *terms,
			  const struct petal_queue_history *history);

/**
 * petal_queue_look() - find a message that is not settled, to move its bytes
 * @ordinal: the message's ordinal, or its slot
 * @ret_found: the message, with due_ns as the time when the message is due, or when its lease ends
 *
 * Return: one of these:
 *
 *    0          @ret_found has the message
 *    -ENOENT    the slot has no message, or its message is settled
 *    -EBUSY     @ret_found has the message, but a taker is reading the bytes in place
 */
int petal_queue_look(const struct petal_queue *queue, uint64_t ordinal,
		     struct petal_queue_found *ret_found);

/**
 * petal_queue_foremost() - find the oldest message that is leased or ready
 *
 * Return: the message's lsn; 0: the queue has no such message.
 */
uint64_t petal_queue_foremost(const struct petal_queue *queue);

/** petal_queue_has() - whether a slot has a certain message, and the message is not settled */
bool petal_queue_has(const struct petal_queue *queue, uint64_t ordinal,
		     uint64_t lsn, uint32_t index);

/**
 * petal_queue_move() - tell takers that the keeper has copied a message to a new place in the ring
 * @ordinal: the message's ordinal, or its slot
 * @pos: position of the message's first byte in the new place
 * @before: number of contiguous bytes in the ring directly before @pos
 *
 * Return: one of these:
 *
 *    0          no taker reads the message in the old place any more
 *    -EBUSY     a taker may read the message in the old place until its lease ends
 *    -ERANGE    the distance from the beginning of the record to the message (offset) is more than
 *               @before
 *    -ENOENT    the message is settled
 */
int petal_queue_move(struct petal_queue *queue, uint64_t ordinal, uint64_t pos,
		     uint64_t before);

/**
 * petal_queue_collect() - free the slots of settled messages, oldest first
 * @visible_pos: acknowledgements in records before this position can no longer be lost
 *
 * The call also updates the result of petal_queue_depth(), so the keeper must make the call in each
 * round of its loop.
 *
 * Return: the position of the oldest record that a message still needs; UINT64_MAX: the queue is
 * empty. The caller must check that the position is inside the ring.
 */
uint64_t petal_queue_collect(struct petal_queue *queue, uint64_t visible_pos);

/**
 * petal_queue_expire() - make messages ready whose lease or delay has ended
 * @ret_next_ns: the next deadline, rounded up to 256 ns; UINT64_MAX: no message has a deadline
 *
 * Return: the number of messages that have become ready.
 */
unsigned petal_queue_expire(struct petal_queue *queue, uint64_t now_ns,
			    uint64_t *ret_next_ns);

/**
 * petal_queue_due_ns() - the time when the first newly delayed message is due
 *
 * The call considers only delays that began, and leases that were shortened, after the last
 * petal_queue_expire().
 *
 * Return: the monotonic time; UINT64_MAX: no message was delayed.
 */
uint64_t petal_queue_due_ns(const struct petal_queue *queue);

/**
 * petal_queue_blame() - note that a dead taker had only one message
 *
 * The keeper makes this call before petal_queue_reclaim(), if the taker had a lease on only one
 * message in all queues: see petal_queue_held().
 */
void petal_queue_blame(struct petal_queue *queue, uint32_t owner);

/**
 * petal_queue_reclaim() - end the leases of a taker that is certainly dead
 *
 * Return: the number of messages that have become ready again.
 */
unsigned petal_queue_reclaim(struct petal_queue *queue, uint32_t owner);

/**
 * petal_queue_next() - find the oldest message that is not settled
 * @ordinal: the ordinal at which the search begins; 0: the oldest slot
 *
 * If due_ns of the message is not 0, the keeper may move the message to the end of the ring. To do
 * so, the keeper must settle the message by its lease, and put it again.
 *
 * Return: 0, or -ENOENT when the search finds no such message.
 */
int petal_queue_next(const struct petal_queue *queue, uint64_t ordinal,
		     struct petal_queue_found *ret_found);

/**
 * petal_queue_lapse() - find the next message that has expired, and that no taker has
 * @ordinal: the ordinal at which the search begins; 0: the oldest slot
 * @ret_found: the message, with the lease for petal_queue_settle()
 * @next_ns: a time, which the call lowers to the earliest expiry that the search finds. This expiry
 *	may be in the past, because the search includes expired messages that are not settled yet
 *
 * After this call, no taker gets the message. The keeper must settle messages with the same key in
 * the order in which this call finds them.
 *
 * Return: 0, or -ENOENT when the search finds no such message.
 */
int petal_queue_lapse(struct petal_queue *queue, uint64_t ordinal,
		      uint64_t now_ns, struct petal_queue_found *ret_found,
		      uint64_t *next_ns);

/**
 * petal_queue_purge() - let all messages up to a certain record expire now, and end their leases
 *
 * Since 0.3.0.
 */
void petal_queue_purge(struct petal_queue *queue, uint64_t lsn);

/**
 * petal_queue_newest() - find the newest message of a key, unless all messages of the key are done
 *
 * Return: whether the key has such a message.
 */
bool petal_queue_newest(const struct petal_queue *queue, uint64_t key,
			uint64_t *ret_ordinal);

/** petal_queue_end() - get the ordinal of the next message that will be put */
uint64_t petal_queue_end(const struct petal_queue *queue);

/** petal_queue_used() - get the number of slots from the oldest used slot to the newest one */
uint64_t petal_queue_used(const struct petal_queue *queue);

/** petal_queue_undone() - get the number of messages in the table that are not settled */
uint64_t petal_queue_undone(const struct petal_queue *queue);

/** petal_queue_held() - get the number of messages that a taker has under lease */
unsigned petal_queue_held(const struct petal_queue *queue, uint32_t owner);

/**
 * petal_queue_oldest() - find the oldest message that is ready, for actors/age.h
 * @ret_end: the ordinal of the next message that will be put
 *
 * Return: the message's ordinal. If no message is ready, the result is equal to @ret_end.
 */
uint64_t petal_queue_oldest(const struct petal_queue *queue, uint64_t *ret_end);

/**
 * petal_queue_fate() - find out whether a message waits, is taken, or is done
 * @lsn, @index: lsn and index of the message, as its taker gets them from petal_queue_take()
 * @visible_pos: acknowledgements in records before this position can no longer be lost
 * @from: where the search begins. The caller must set @from to 0 before the first call for a
 *	message, and must not change @from after that
 *
 * Return: an enum petal_fate, or -ENOENT when the table does not show the fate of the message. In
 * this case, the message is done and has no slot any more, has expired, was not put yet, or has
 * lost its slot by petal_queue_lift().
 */
int petal_queue_fate(const struct petal_queue *queue, uint64_t lsn,
		     uint32_t index, uint64_t visible_pos, uint64_t *from);

/**
 * petal_queue_is_done() - whether all messages up to a certain record are done
 * @lsn: number of a record in the ring. The keeper must have put all messages up to this record
 *	into the table
 * @visible_pos: acknowledgements in records before this position can no longer be lost
 * @from: where the search begins. The caller must set @from to 0 before the first call for a
 *	record, and must not change @from after that
 */
bool petal_queue_is_done(const struct petal_queue *queue, uint64_t lsn,
			 uint64_t visible_pos, uint64_t *from);

/**
 * petal_queue_depth() - get the number of messages that are not settled
 *
 * The number does not include messages that still wait for a slot.
 */
uint64_t petal_queue_depth(const struct petal_queue *queue);

/** petal_queue_released() - get how often takers have given back a message */
uint64_t petal_queue_released(const struct petal_queue *queue);

/**
 * petal_queue_counts() - read all counts
 *
 * The call reads every used slot, so it is too slow for hot paths.
 */
void petal_queue_counts(const struct petal_queue *queue,
			struct petal_queue_counts *ret_counts);

/**
 * petal_queue_tell_outside() - for the keeper: store how many messages have no slot
 * @outside: only ready, delayed and behind are used. Since 0.3.0
 */
void petal_queue_tell_outside(struct petal_queue *queue,
			      const struct petal_queue_counts *outside);

/**
 * petal_queue_add_outside() - add the messages without a slot to ready, delayed and behind
 *
 * A message that waits for its key counts as ready until the keeper has read its terms. Since
 * 0.3.0.
 */
void petal_queue_add_outside(const struct petal_queue *queue,
			     struct petal_queue_counts *counts);

#ifdef __cplusplus
}
#endif

#endif
