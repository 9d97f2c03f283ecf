/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_QUEUES_DEFERRED_H
#define PETAL_FABRIC_PROTOCOL_QUEUES_DEFERRED_H

#include <stdbool.h>
#include <stdint.h>

#include "actors/keys.h"
#include "actors/queue.h"
#include "fabric/protocol/queues/pins.h"
#include "fabric/log/txn.h"

/**
 * DOC: deferred - messages of a queue that need no slot yet
 *
 * A lease table has a slot for each message that a taker can get. Messages that
 * nobody may get yet may use half of the slots. The primary puts further ones
 * aside, into memory of its own, so that all other messages find a slot:
 *
 *    behind   another message of its key comes first
 *    later    it is not due yet. Messages that were given back for later come
 *             here, too, if they would take all slots
 *    ready    it gets the next free slot. The message with the oldest name is first. In a ring
 *             that spills, one whose delay has ended comes after those that were ready by then
 *    gated    it is the first of its key here, but an older one may be on disk (backlog/gates.c)
 *    parked   it is in the tail of a shelf (fabric/protocol/backlog/backlog.h)
 *
 * Always true: a message is behind all messages of its key that were put before
 * it.
 * Checked by the invariant aside.key_stays_in_order.
 *
 * The table doubles when it is full, so only the ring limits the number of these
 * messages. A place takes 172 bytes.
 *
 * Threads: the ring's replicator. Crash: the next primary reads the messages
 * from the log.
 */

/* As due_ns: the message is ready, and has had its turn before. */
#define PETAL_ASIDE_AGAIN_NS 1u

struct petal_aside_message {
	struct petal_queue_item item; /* lsn 0: the place is free */
	struct petal_queue_terms terms;
	struct petal_queue_history history;
	uint64_t rank,
		turn; /* its order in "ready": a name, and 0 or a later turn */
	uint64_t ready_ns; /* for its age, on the ring's clock; 0: only the terms tell */
	bool had_slot;   /* for petal_queue_lift() */
	bool lacks_memo; /* the log does not have its history yet */
	bool leaves;     /* for petal_aside_sift() */
	bool is_gated;
};

/* A heap of message places. */
struct petal_aside_heap {
	uint32_t *places;
	uint32_t count;
	uint64_t bytes; /* petal_aside_cost() of all */
};

struct petal_aside {
	struct petal_aside_message *messages; /* NULL: never opened */
	struct petal_holds holds;             /* one for each place */
	struct petal_keys keys;               /* one for each place, too */
	struct petal_aside_heap ready;        /* the lowest rank is on top */
	struct petal_aside_heap later; /* the next one that is due is on top */
	uint64_t rank, turn;           /* the highest ones so far */
	uint32_t capacity;
	uint32_t count;
	/* They had a slot, and the table counts them as done. */
	uint32_t lifted;
	uint32_t end;    /* no place from here on was ever used */
	uint32_t free;   /* the first free place before it, + 1 */
	uint32_t newest; /* the place of the last petal_aside_put() */
	/* Messages that are due stay in "later" after so many bytes have become ready. */
	bool is_rationed;
	int64_t ration;
	/* For petal_aside_delayed_behind(): the count, the last call, and the next recount. */
	uint32_t delayed_behind;
	uint64_t asked_ns, recount_ns;
	/* No message with a key expires before this time, unless it is 0; and the last sweep. */
	uint64_t lapse_ns, swept_ns;
};

/**
 * petal_aside_cost() - the bytes that a message needs when it is put again
 */
static inline uint32_t petal_aside_cost(const struct petal_queue_item *item)
{
	return item->length +
	       (uint32_t)(sizeof(struct petal_txn_put) +
			  sizeof(struct petal_txn_terms) + sizeof(uint64_t) +
			  sizeof(struct petal_txn_ack) +
			  (item->is_traced ? sizeof(struct petal_trace) : 0));
}

/**
 * petal_aside_open() - get memory for messages
 * @capacity: a power of two. Unused places cost no memory.
 *
 * Return: 0, or -ENOMEM.
 */
int petal_aside_open(struct petal_aside *aside, uint32_t capacity);
void petal_aside_close(struct petal_aside *aside);

/**
 * petal_aside_grow() - double the capacity; each message keeps its place
 *
 * Return: 0, or -ENOMEM.
 */
int petal_aside_grow(struct petal_aside *aside);

/**
 * petal_aside_purge() - let all messages up to a record expire now
 */
void petal_aside_purge(struct petal_aside *aside, uint64_t lsn);

/**
 * petal_aside_has() - whether a message of this key is aside; 0: no key
 */
bool petal_aside_has(const struct petal_aside *aside, uint64_t key);

/**
 * petal_aside_put() - put a message aside
 * @is_behind: a message with a slot comes first. Call petal_aside_let() when
 *	that one is done.
 * @ret_place: the message's place
 *
 * Return: 0, or -EAGAIN if no place is free.
 */
int petal_aside_put(struct petal_aside *aside,
		    const struct petal_queue_item *item,
		    const struct petal_queue_terms *terms, bool is_behind,
		    uint32_t *ret_place);

/**
 * petal_aside_link() - enter a message among those of its key, in the order of their names
 *
 * It was put without that key, or has left it.
 */
__attribute__((visibility("hidden"))) void
petal_aside_link(struct petal_aside *aside, uint32_t place);

/**
 * petal_aside_let() - say that the message before this one is done
 */
void petal_aside_let(struct petal_aside *aside, uint32_t place);

/**
 * petal_aside_expect() - plan a sweep for the expiry of a message that may be behind its key
 */
void petal_aside_expect(struct petal_aside *aside,
			const struct petal_queue_terms *terms);

/**
 * petal_aside_sweep_ns() - when the next sweep is due; UINT64_MAX: never
 */
uint64_t petal_aside_sweep_ns(const struct petal_aside *aside);

/**
 * petal_aside_sweep() - make the expired messages ready that are behind their key
 * @slots: the holds of the lease table, which name the first follower of each slot
 */
void petal_aside_sweep(struct petal_aside *aside, struct petal_holds *slots,
		       uint64_t now_ns);

/**
 * petal_aside_expire() - take key and delay from a message that has expired, or return false
 *
 * No taker gets such a message any more, whatever its clock says.
 */
bool petal_aside_expire(struct petal_queue_terms *terms,
			const struct petal_queue_history *history,
			uint64_t now_ns);

/**
 * petal_aside_first() - find the oldest message that is ready
 *
 * Return: whether there is one.
 */
bool petal_aside_first(struct petal_aside *aside, uint64_t now_ns,
		       uint32_t *ret_place);

/**
 * petal_aside_due_bytes() - the cost of the delayed messages that are due, but not ready yet
 */
uint64_t petal_aside_due_bytes(const struct petal_aside *aside,
			       uint64_t now_ns);

/**
 * petal_aside_promote() - make the first of these ready, beyond the ration; false: there is none
 */
bool petal_aside_promote(struct petal_aside *aside, uint64_t now_ns);

/**
 * petal_aside_last() - find the ready message that would get its slot last; there has to be one
 */
uint32_t petal_aside_last(struct petal_aside *aside);

/**
 * petal_aside_park_last() - park the message that this function has just found
 */
void petal_aside_park_last(struct petal_aside *aside);

/**
 * petal_aside_ready_pos() - find the first record that a ready message needs
 *
 * The oldest message may have been carried behind younger ones, so the function
 * looks at all of them.
 *
 * Return: the record's position; UINT64_MAX: no message is ready.
 */
uint64_t petal_aside_ready_pos(const struct petal_aside *aside);

/**
 * petal_aside_due_ns() - when a message becomes ready; UINT64_MAX: never
 */
uint64_t petal_aside_due_ns(const struct petal_aside *aside);

/**
 * petal_aside_take() - remove the first message, which has a slot
 * @ret_next: the next message of its key
 *
 * Return: whether there is a next one. Call petal_aside_let() for it when the
 * slot's message is done.
 */
bool petal_aside_take(struct petal_aside *aside, uint32_t *ret_next);

/**
 * petal_aside_drop() - free the place of a parked message
 */
void petal_aside_drop(struct petal_aside *aside, uint32_t place);

/**
 * petal_aside_sift() - park the messages of "later" that have the mark "leaves"
 */
void petal_aside_sift(struct petal_aside *aside);

/**
 * petal_aside_is_held_back() - whether a message is due, but the ration is used up
 */
bool petal_aside_is_held_back(const struct petal_aside *aside, uint64_t now_ns);

/**
 * petal_aside_overdue() - count such messages
 */
uint32_t petal_aside_overdue(const struct petal_aside *aside, uint64_t now_ns);

/**
 * petal_aside_delayed_behind() - count the messages that are behind, and not due
 *
 * While there are some, the function looks at all places once a second.
 */
uint32_t petal_aside_delayed_behind(struct petal_aside *aside, uint64_t now_ns);

/**
 * petal_aside_has_name() - whether a message is aside
 * @lsn: the message's own
 * @index: UINT32_MAX asks for any message up to that lsn
 *
 * The function looks at all places.
 */
bool petal_aside_has_name(const struct petal_aside *aside, uint64_t lsn,
			  uint32_t index);

#endif
