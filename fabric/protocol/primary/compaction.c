/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Carries messages forward that keep the ring's room: see
 * fabric/protocol/primary/compaction.h. Each TXN has the oldest messages of all queues. The
 * next TXN waits until this one cannot be lost any more.
 */
#include "fabric/protocol/primary/private.h"

#include <errno.h>
#include <string.h>

#include "actors/queue/readers.h"
#include "fabric/protocol/queues/copy_dates.h"
#include "fabric/log/backpressure.h"
#include "fabric/log/txn.h"
#include "shm/clock.h"
#include "shm/invariant.h"

/* A message that is due or done within this time frees its room by itself. */
#define SOON_NS PETAL_MS(100)
/* After so many deliveries, a message will probably fail again. */
#define TRIES_MAX 4u
/* The shortest pause after a look that found nothing. */
#define LOOK_NS PETAL_MS(1)
/* How many messages that will soon be done one look may skip. */
#define PASSED_MAX 64u
/* How many slow messages one look may visit. */
#define SLOW_MAX 8192u
/*
 * If new work has stopped, and nothing is freed for this time, the ring is
 * jammed.
 */
#define JAM_NS PETAL_S(1)
/*
 * A queue's speed is how many of its messages are done while the ring goes on
 * by one such part. The same distance is between a ring that is short of room
 * and one that takes no new work.
 */
#define FLOW_PARTS 8u

static bool is_crowded(const struct petal_primary *p)
{
	return p->retention.quota.stage >= PETAL_QUOTA_CROWDED ||
	       p->retention.is_short_of_pages;
}

static bool is_overfull(const struct petal_primary *p)
{
	return p->retention.quota.stage == PETAL_QUOTA_OVERFULL;
}

static bool is_short(const struct petal_primary *p)
{
	/* A long message finds no room long before a short one. */
	return p->retention.carry.is_wanted ||
	       p->retention.carry.compaction.end_pos != 0 ||
	       (is_crowded(p) && p->trim_pos < p->accepted.pos) ||
	       petal_carry_is_short(p->log->geometry.data_bytes,
				    p->accepted.pos - p->trim_pos);
}

static bool is_full(const struct petal_primary *p)
{
	return petal_carry_is_full(p->log->geometry.data_bytes,
				   p->accepted.pos - p->trim_pos);
}

/*
 * Whether each record in the ring would have to be written again. The memos between the copies
 * would look like a gain, but they follow each copy. Only outdated ones take much of the ring.
 */
static bool is_packed(const struct petal_primary *p)
{
	return p->trim_pos >= p->retention.carry.work_pos &&
	       p->trim_pos >= p->retention.carry.waste_pos &&
	       p->accepted.pos - p->trim_pos <=
		       primary_waiting_bytes(p) + primary_states_bytes(p) +
			       p->log->geometry.data_bytes / 8;
}

/*
 * Returns how many bytes are won by carrying. In a full ring a small gain is
 * enough.
 */
static uint64_t gain_of(const struct petal_primary *p, uint64_t freed,
			uint64_t cost)
{
	uint64_t least = petal_room_own_bytes(&p->log->geometry);

	/* Beside a larger backlog, no gain would let a queue use its own part. */
	if (is_full(p) &&
	    petal_room_backlog(p->log) <= p->log->geometry.data_bytes / 64 * 25)
		return cost > 0 && freed >= cost + least ? freed - cost : 0;
	/* Messages that cannot leave their slots must not stop a queue that spills. */
	return is_overfull(p) || (p->retention.carry.is_wanted &&
				  petal_shelves_has_packs(p))
		       ? petal_carry_small_gain(freed, cost)
		       : petal_carry_gain(freed, cost);
}

/*
 * Returns the position up to which messages are carried, so that most is won.
 * Returns 0 if nothing is won, or if no message keeps the room.
 */
static uint64_t end_of_way(const struct petal_primary *p)
{
	uint64_t part_bytes = p->log->geometry.data_bytes / PETAL_PRIMARY_PARTS;
	uint64_t limit_pos = primary_all_given_pos(p);
	uint64_t end_pos = (primary_part_of(p, p->trim_pos) + 1) * part_bytes;
	uint64_t cost = 0, most = 0, best_pos = 0;

	if (primary_held_pos(p) > p->trim_pos || is_packed(p) ||
	    ((is_full(p) || is_crowded(p)) &&
	     p->trim_pos >= p->retention.carry.work_pos))
		return 0;
	for (; end_pos <= limit_pos; end_pos += part_bytes) {
		uint64_t gain;

		cost += p->retention.carry
				.parts[primary_part_of(p, end_pos - 1) %
				       PETAL_PRIMARY_PARTS];
		gain = gain_of(p, end_pos - p->trim_pos, cost);
		if (gain > most) {
			most = gain;
			PETAL_INVARIANT("carry.writes_at_most_half",
					cost <= (end_pos - p->trim_pos) / 2 ||
						is_full(p) || is_overfull(p) ||
						p->retention.carry.is_wanted);
			best_pos = end_pos;
		}
	}
	return best_pos;
}

void primary_count_done(struct petal_primary *p, unsigned i)
{
	struct petal_carry *carry = &p->retention.carry;

	if (p->accepted.pos - carry->flow_pos >
	    p->log->geometry.data_bytes / FLOW_PARTS) {
		memcpy(carry->flow, carry->done, sizeof(carry->flow));
		memset(carry->done, 0, sizeof(carry->done));
		carry->flow_pos = p->accepted.pos;
	}
	carry->done[i]++;
}

/* @at: as for primary_holds_at() */
static uint32_t count_tries(const struct petal_primary *p, unsigned at,
			    const struct petal_queue_found *found)
{
	struct petal_queue_history history = { 0 };
	uint64_t due_ns;

	if (primary_holds_are_history(p, at))
		return 0;
	if (at % 2 == 1)
		return p->queues.aside[at / 2]
			.messages[found->lease.ordinal]
			.history.deliveries;
	petal_queue_tries(&p->log->queues[at / 2], found->lease.ordinal,
			  &history, &due_ns);
	return history.deliveries;
}

/*
 * Whether a message will soon be done, and so will free its room by itself.
 * There are three such cases: takers reach it soon at the queue's present
 * speed, it is due soon, or it was taken just now. A lease that ends later than
 * usual was extended, so its message is not new.
 */
static bool is_soon(const struct petal_primary *p, unsigned at,
		    const struct petal_queue_found *found, uint64_t now_ns,
		    uint64_t *passed)
{
	unsigned i = primary_holds_queue(p, at);
	uint64_t lease_ns = p->log->queues[i].lease_ns;
	enum petal_queue_state state = petal_queue_state(&found->lease);

	if (count_tries(p, at, found) >= TRIES_MAX)
		return false;
	if (state == PETAL_QUEUE_READY)
		return (*passed)++ <
		       p->retention.carry.flow[i] + p->retention.carry.done[i];
	if (state != PETAL_QUEUE_LEASED && state != PETAL_QUEUE_FREE)
		return false;
	if (petal_queue_lease_owner(&found->lease) != 0)
		return found->due_ns + SOON_NS > now_ns + lease_ns &&
		       found->due_ns < now_ns + lease_ns + SOON_NS;
	/* A message that is long overdue waits for consumers, who may be away. */
	return found->due_ns != 0 && found->due_ns <= now_ns + SOON_NS &&
	       found->due_ns + SOON_NS > now_ns;
}

/* A walk over the oldest messages of all queues, in the order of the log. */
struct walk {
	struct petal_holds_walk holds[3 * PETAL_LOG_QUEUES_MAX];
};

static void begin(const struct petal_primary *p, struct walk *walk)
{
	for (unsigned i = 0; i < primary_holds_count(p); i++)
		petal_holds_begin(primary_holds_at(p, i), &walk->holds[i]);
}

/*
 * Steps behind the next hold of the walk. Returns the index of its queue for
 * primary_holds_at(), or -ENOENT.
 */
static int next(const struct petal_primary *p, struct walk *walk,
		uint32_t *ret_slot)
{
	uint64_t oldest_pos = UINT64_MAX;
	int chosen = -ENOENT;
	uint32_t slot;

	for (unsigned i = 0; i < primary_holds_count(p); i++) {
		uint64_t pos = petal_holds_peek(primary_holds_at(p, i),
						&walk->holds[i], &slot);

		if (pos < oldest_pos) {
			oldest_pos = pos;
			*ret_slot = slot;
			chosen = (int)i;
		}
	}
	if (chosen >= 0)
		petal_holds_step(primary_holds_at(p, (unsigned)chosen),
				 &walk->holds[chosen], *ret_slot);
	return chosen;
}

/* Whether a slot's message is carried even while a taker reads it in place. */
static bool passes_readers(const struct petal_primary *p, unsigned i,
			   uint64_t ordinal)
{
	const struct petal_queue_found found = { .lease.ordinal = ordinal };

	return p->retention.carry.reader_count < PETAL_CARRY_READERS &&
	       count_tries(p, 2 * i, &found) >= TRIES_MAX;
}

/*
 * Does the same as petal_queue_look(), also for messages that are aside. These
 * have no lease, and a place instead of a slot.
 */
static int look(const struct petal_primary *p, unsigned at, uint32_t slot,
		struct petal_queue_found *ret_found)
{
	const struct petal_aside_message *message;

	if (primary_holds_are_history(p, at)) {
		*ret_found = primary_history_look(p, primary_holds_queue(p, at),
						  slot);
		return 0;
	}
	if (at % 2 == 0) {
		int err = petal_queue_look(&p->log->queues[at / 2], slot,
					   ret_found);

		return err == -EBUSY && passes_readers(p, at / 2, slot) ? 0
									: err;
	}
	message = &p->queues.aside[at / 2].messages[slot];
	*ret_found = (struct petal_queue_found){
		.item = message->item,
		.lease.ordinal = slot,
		.key = message->terms.key,
		.due_ns = message->terms.due_ns,
		.lapse_ns = message->terms.lapse_ns,
	};
	return 0;
}

/* Returns the time that is left; 0: there is no limit. */
static uint64_t left_ns(uint64_t until_ns, uint64_t now_ns)
{
	if (until_ns == 0)
		return 0;
	return until_ns > now_ns ? until_ns - now_ns : 1;
}

static void add(struct petal_primary *p, const struct petal_queue_found *found,
		unsigned i, uint64_t pos, uint64_t now_ns,
		struct primary_batch *batch)
{
	const struct petal_queue_item *item = &found->item;
	const uint8_t *bytes = petal_log_at(p->log, item->pos + item->offset);
	bool is_taken = petal_queue_lease_owner(&found->lease) != 0;

	batch->copies[batch->copy_count++] = (struct petal_output){
		.queue = i + 1,
		.length = item->length,
		.bytes = bytes,
		.after_ns = is_taken ? 0 : left_ns(found->due_ns, now_ns),
		.expires_ns = left_ns(found->lapse_ns, now_ns),
		.key = found->key,
		.trace = item->is_traced ? petal_txn_trace(bytes) : NULL,
		.has_span = true,
	};
	primary_batch_add(batch, i, pos, found);
}

/*
 * Collects one message at least, and not more than a small part of the ring.
 * @jammed: also carry messages that will soon be done
 */
static void gather(struct petal_primary *p, uint64_t end_pos, bool jammed,
		   uint64_t now_ns, struct primary_batch *batch)
{
	uint64_t most = p->log->geometry.data_bytes / 64, bytes = 0;
	uint64_t ready[PETAL_LOG_QUEUES_MAX] = { 0 };
	uint64_t whole_pos = UINT64_MAX;
	struct petal_queue_found found;
	unsigned passed = 0;
	struct walk walk;
	uint32_t slot;
	int i;

	if (most > PETAL_LOG_LONG_BYTES)
		most = PETAL_LOG_LONG_BYTES;
	if (p->retention.shrink.bytes != 0 &&
	    most > p->retention.shrink.bytes / 64)
		most = p->retention.shrink.bytes / 64;
	begin(p, &walk);
	while (batch->count < PETAL_TXN_ACKS_MAX && passed < PASSED_MAX &&
	       (i = next(p, &walk, &slot)) >= 0) {
		const struct petal_hold *hold =
			petal_holds_at(primary_holds_at(p, (unsigned)i), slot);
		unsigned queue = primary_holds_queue(p, (unsigned)i);
		int err = look(p, (unsigned)i, slot, &found);

		if (err == -ENOENT ||
		    (err == 0 && !jammed &&
		     is_soon(p, (unsigned)i, &found, now_ns, &ready[queue]))) {
			passed++;
			continue;
		}
		if (err < 0 || hold->pos >= end_pos)
			return;
		bytes += hold->bytes;
		if (batch->count > 0 && bytes > most)
			return;
		if (!primary_is_whole(p, &found.item, hold->pos, &whole_pos)) {
			p->damaged = true;
			return;
		}
		add(p, &found, queue, hold->pos, now_ns, batch);
		if (primary_holds_are_history(p, (unsigned)i))
			primary_history_mark(p, slot, now_ns,
					     &batch->old[batch->count - 1],
					     &batch->copies[batch->count - 1]);
	}
}

/*
 * Finds a message that was aside. Returns NULL if it has got a slot since then.
 */
static struct petal_queue_item *item_aside(const struct petal_primary *p,
					   const struct petal_txn_ack *ack)
{
	const struct petal_aside *aside = &p->queues.aside[ack->queue - 1];
	struct petal_queue_item *item;

	if (ack->ordinal >= aside->end)
		return NULL;
	item = &aside->messages[ack->ordinal].item;
	return item->lsn == ack->lsn && item->index == ack->index ? item : NULL;
}

int primary_check_carried(const struct petal_primary *p,
			  const struct petal_txn *txn)
{
	if (petal_notes_is_load(txn))
		return 0;
	for (unsigned n = 0; n < txn->ack_count; n++) {
		const struct petal_txn_ack *ack = &txn->acks[n];

		if ((ack->index & PETAL_HISTORY_COPY) != 0)
			continue;
		if (primary_copy_is_aside(ack->lease)
			    ? item_aside(p, ack) == NULL
			    : !petal_queue_has(&p->log->queues[ack->queue - 1],
					       ack->ordinal, ack->lsn,
					       ack->index))
			return -ESTALE;
	}
	return 0;
}

/*
 * Points a slot to its message's copy at @pos, also if a reader has come since the copy was made.
 * Unused copies would fill the ring. Returns 0, or an error of petal_queue_move().
 */
static int move_slot(struct petal_primary *p, const struct petal_txn_ack *ack,
		     uint64_t pos)
{
	unsigned i = ack->queue - 1;
	uint64_t before = pos & (p->log->geometry.data_bytes - 1);
	struct petal_queue *table = &p->log->queues[i];
	struct petal_carry_reader reader = {
		.lsn = ack->lsn,
		.pos = petal_holds_at(&p->queues.holds[i], ack->ordinal)->pos,
		.queue = i,
	};
	int err = petal_queue_move(table, ack->ordinal, pos, before);

	if (err != -EBUSY ||
	    p->retention.carry.reader_count == PETAL_CARRY_READERS)
		return err;
	err = petal_queue_redirect(table, ack->ordinal, pos, before,
				   &reader.lease);
	if (err == 0)
		p->retention.carry.readers[p->retention.carry.reader_count++] =
			reader;
	return err;
}

uint64_t primary_trim_readers(struct petal_primary *p)
{
	struct petal_carry *carry = &p->retention.carry;
	uint64_t pos = UINT64_MAX;
	unsigned left = 0;

	for (unsigned n = 0; n < carry->reader_count; n++) {
		const struct petal_carry_reader reader = carry->readers[n];

		if (!petal_queue_is_read(&p->log->queues[reader.queue],
					 &reader.lease))
			continue;
		carry->readers[left++] = reader;
		pos = reader.pos < pos ? reader.pos : pos;
	}
	carry->reader_count = left;
	return pos;
}

void primary_move(struct petal_primary *p, const struct petal_mpsc_view *view,
		  const struct petal_txn *txn, unsigned n)
{
	const struct petal_txn_ack *ack = &txn->acks[n];
	unsigned i = ack->queue - 1;
	uint32_t offset = PETAL_RECORD_DURABLE_BYTES + txn->puts[n].offset;
	uint64_t pos = view->pos + offset;

	if ((ack->index & PETAL_HISTORY_COPY) != 0) {
		primary_history_move(p, ack, view->pos, offset);
		return;
	}
	if (primary_copy_is_aside(ack->lease)) {
		struct petal_queue_item *item = item_aside(p, ack);

		if (item == NULL) {
			p->retention.carry.waste_pos = p->accepted.pos;
			return;
		}
		item->pos = view->pos;
		item->offset = offset;
		primary_move_hold(p, &p->queues.aside[i].holds, ack->ordinal,
				  view->pos);
	} else {
		if (!petal_queue_has(&p->log->queues[i], ack->ordinal, ack->lsn,
				     ack->index) ||
		    move_slot(p, ack, pos) < 0) {
			p->retention.carry.waste_pos = p->accepted.pos;
			return;
		}
		primary_move_hold(p, &p->queues.holds[i], ack->ordinal,
				  view->pos);
	}
	p->retention.carry.counts[i]++;
}

/* Counts the messages that takers of all queues have given back. */
static uint64_t count_released(const struct petal_primary *p)
{
	uint64_t count = 0;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++)
		count += petal_queue_released(&p->log->queues[i]);
	return count;
}

/*
 * Whether a taker has a message of any queue, or has given one back since the
 * last trim. A taker that finds no room gives its message back at once, and
 * takes it again.
 */
static bool is_anybody_at_work(const struct petal_primary *p)
{
	struct petal_queue_counts counts;
	bool any = count_released(p) != p->retention.carry.released;

	for (unsigned i = 0; i < p->log->geometry.queue_count && !any; i++) {
		petal_queue_counts(&p->log->queues[i], &counts);
		any = counts.leased > 0;
	}
	return any;
}

/*
 * A library before 0.4.0 may find no room while nobody has the oldest message. Then
 * messages are carried without a gain, until a taker has the oldest one,
 * because that taker may use all of the room. The jam ends at the latest when
 * each message was carried once.
 */
static uint64_t end_of_jam(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_carry *carry = &p->retention.carry;

	if (carry->trim_pos != p->trim_pos) {
		carry->trim_pos = p->trim_pos;
		carry->trim_ns = now_ns;
		carry->released = count_released(p);
		carry->is_tried = false;
	}
	/* The fast takers may have ended, so the speeds are measured again. */
	if (now_ns >= carry->trim_ns + JAM_NS)
		petal_carry_forget_speeds(carry);
	if (p->trim_pos < petal_shrink_clear_pos(p))
		return petal_shrink_clear_pos(p);
	if (p->accepted.pos - p->trim_pos < p->log->geometry.data_bytes / 8 * 3)
		return 0;
	if (p->trim_pos < carry->jam_pos)
		return carry->jam_pos;
	/* A worker that only waits for its consumer gains nothing by a second pass. */
	if (!is_anybody_at_work(p) ||
	    (carry->jam_pos != 0 &&
	     carry->jam_pos >= p->queues.memos.work_pos &&
	     p->queues.turn.lsn == 0))
		return 0;
	/* Takers that have just begun get their time, however long the ring has been full. */
	if (!carry->is_tried)
		carry->tried_ns = now_ns;
	carry->is_tried = true;
	if (now_ns < carry->tried_ns + JAM_NS ||
	    primary_held_pos(p) > p->trim_pos)
		return 0;
	carry->jam_pos = p->accepted.pos;
	return carry->jam_pos;
}

/*
 * Returns the position up to which slow messages are carried for a small gain,
 * or 0. Only those at the beginning of the log are: a ready message would be
 * followed by a backlog, which takers free by themselves.
 */
static uint64_t end_of_slow(const struct petal_primary *p, uint64_t now_ns)
{
	/* A lease that is extended often always looks new. */
	bool is_stuck = now_ns >= p->retention.carry.trim_ns + SOON_NS;
	uint64_t given_pos = primary_all_given_pos(p);
	/* The header of a record must not look like a gain. */
	uint64_t most = petal_room_own_bytes(&p->log->geometry);
	uint64_t cost = 0, best_pos = 0, passed = 0;
	struct petal_queue_found found;
	struct walk walk;
	uint32_t slot;

	if (!p->retention.carry.is_wanted ||
	    primary_held_pos(p) > p->trim_pos || is_packed(p))
		return 0;
	begin(p, &walk);
	for (unsigned n = 0; n < SLOW_MAX; n++) {
		int i = next(p, &walk, &slot);
		unsigned at = (unsigned)i;
		const struct petal_hold *hold =
			i < 0 ? NULL
			      : petal_holds_at(primary_holds_at(p, at), slot);
		uint64_t pos = hold == NULL || hold->pos > given_pos
				       ? given_pos
				       : hold->pos;
		uint64_t gain = petal_carry_small_gain(pos - p->trim_pos, cost);

		if (gain > most) {
			most = gain;
			best_pos = pos;
		}
		if (hold == NULL || pos == given_pos ||
		    look(p, at, slot, &found) < 0 ||
		    petal_queue_state(&found.lease) == PETAL_QUEUE_READY ||
		    (at % 2 == 1 && !primary_holds_are_history(p, at) &&
		     found.due_ns <= now_ns) ||
		    (!is_stuck && is_soon(p, at, &found, now_ns, &passed)))
			break;
		cost += hold->bytes;
	}
	return best_pos;
}

/* Takes note of waiting producers. They ask again every few milliseconds. */
static void note_wanted(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_u32 *mark = &p->log->marks->is_wanted;
	struct petal_carry *carry = &p->retention.carry;

	if (carry->is_wanted && now_ns < carry->wanted_ns + SOON_NS)
		return;
	carry->is_wanted = petal_load(mark, PETAL_RELAXED) != 0;
	if (!carry->is_wanted)
		return;
	petal_store(mark, 0, PETAL_RELAXED);
	carry->wanted_ns = now_ns;
}

uint64_t primary_carry_ns(const struct petal_primary *p)
{
	if (p->trim_pos < petal_shrink_clear_pos(p) &&
	    !primary_carry_is_under_way(p))
		return p->retention.carry.look_ns;
	return is_short(p) && !primary_carry_is_under_way(p)
		       ? p->retention.carry.look_ns
		       : PETAL_CLOCK_NEVER;
}

/*
 * Whether to put the messages of a late queue aside, so that they do not keep
 * the ring's room. They have to be few. If nobody takes from the queue, they
 * may be more.
 */
static bool is_for_aside(const struct petal_primary *p, unsigned i)
{
	uint64_t used = p->accepted.pos - p->trim_pos;

	if (p->retention.carry.flow[i] + p->retention.carry.done[i] > 0 &&
	    !is_overfull(p))
		used /= 4;
	if ((p->queues.late >> i & 1) == 0)
		return false;
	if (p->retention.carry.compaction.end_pos != 0)
		return primary_given_pos(p, i) <= primary_held_pos(p);
	/*
	 * All of its messages are aside. The queue stays late until it has
	 * passed the records of other queues.
	 */
	return p->queues.waiting_bytes[i] == 0
		       ? p->queues.aside[i].count > 0
		       : gain_of(p, used, p->queues.waiting_bytes[i]) > 0;
}

/*
 * Puts messages of the queue aside that has been given the least. Returns
 * whether this queue has gone on, or -PETAL_ECORRUPT.
 */
static int put_late_aside(struct petal_primary *p, uint64_t now_ns)
{
	uint64_t given_pos = primary_all_given_pos(p);

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		uint64_t pos = p->queues.places[i].pos;
		int err;

		if (primary_given_pos(p, i) != given_pos || !is_for_aside(p, i))
			continue;
		err = primary_put_late_aside(p, i, now_ns);
		return err < 0 ? err
			       : (p->queues.late >> i & 1) == 0 ||
					 p->queues.places[i].pos > pos;
	}
	return 0;
}

static bool carry_some(struct petal_primary *p, uint64_t end_pos, bool jammed,
		       uint64_t now_ns)
{
	struct primary_batch batch;

	batch.count = 0;
	batch.copy_count = 0;
	if (end_pos > 0)
		gather(p, end_pos, jammed, now_ns, &batch);
	primary_date_copies(p, &batch);
	if (batch.count == 0 ||
	    primary_put_batch(p, &batch, &p->retention.carry.end_pos) != 0)
		return false;
	primary_tell_backlog(p, petal_room_backlog(p->log));
	/*
	 * The oldest message stays, so the old copies behind it are left for a later pass. Only a
	 * program's record earns that pass, or passes would follow each other for ever.
	 */
	if (!jammed && batch.from_pos > p->trim_pos &&
	    p->trim_pos < p->queues.memos.work_pos)
		p->retention.carry.work_pos = p->retention.carry.end_pos;
	return true;
}

/*
 * Sets the next look. The pause gets longer while no record is added to the
 * ring.
 */
static void rest(struct petal_carry *carry, uint64_t accepted_pos,
		 uint64_t now_ns)
{
	if (accepted_pos != carry->looked_pos)
		carry->rest_ns = LOOK_NS;
	else if (carry->rest_ns < SOON_NS)
		carry->rest_ns *= 2;
	carry->looked_pos = accepted_pos;
	carry->look_ns = now_ns + carry->rest_ns;
}

/* Carries the oldest messages. Returns 1 after progress, 0, or -PETAL_ECORRUPT. */
static int compact(struct petal_primary *p, uint64_t now_ns)
{
	struct petal_compaction *c = &p->retention.carry.compaction;
	uint64_t given_pos = primary_all_given_pos(p);
	int moved = put_late_aside(p, now_ns);

	if (moved == 0 && primary_held_pos(p) <= p->trim_pos)
		moved = carry_some(
			p, given_pos < c->end_pos ? given_pos : c->end_pos,
			true, now_ns);
	if (moved > 0)
		c->moved_ns = now_ns;
	return moved;
}

/* Carries messages if that frees enough. Returns the same as compact(). */
static int carry_for_gain(struct petal_primary *p, uint64_t now_ns)
{
	int moved;

	/* A journal cannot wait for messages that will soon be done. */
	if (carry_some(p, end_of_way(p), is_crowded(p), now_ns))
		return 1;
	moved = put_late_aside(p, now_ns);
	if (moved != 0)
		return moved;
	return carry_some(p, end_of_jam(p, now_ns), true, now_ns) ||
	       carry_some(p, end_of_slow(p, now_ns), true, now_ns);
}

int primary_carry(struct petal_primary *p, uint64_t now_ns)
{
	int moved = 0;

	note_wanted(p, now_ns);
	primary_plan_compaction(p, now_ns);
	p->retention.carry.is_busy &= is_short(p);
	if (now_ns < primary_carry_ns(p) ||
	    p->dispatched_pos < p->retention.carry.end_pos)
		return 0;
	p->retention.carry.is_busy = true;
	/* Copies would only take the room that this reader may need. */
	if (primary_oldest_reader(p) != NULL)
		moved = 0;
	else if (primary_spills_oldest(p, now_ns))
		p->retention.carry.compaction.moved_ns = now_ns;
	else if (p->retention.carry.compaction.end_pos != 0)
		moved = compact(p, now_ns);
	else
		moved = carry_for_gain(p, now_ns);
	if (moved != 0)
		return moved;
	p->retention.carry.is_busy = false;
	rest(&p->retention.carry, p->accepted.pos, now_ns);
	return 0;
}
