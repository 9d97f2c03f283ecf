/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_BACKPRESSURE_H
#define PETAL_FABRIC_LOG_BACKPRESSURE_H

#include <stdbool.h>
#include <stdint.h>

#include "actors/port.h"
#include "fabric/log/log.h"
#include "fabric/log/lifecycle.h"
#include "fabric/protocol/primary/size.h"

/**
 * DOC: backpressure - backpressure: how full a ring may be for each kind of record
 *
 * Always true: the primary has room to copy the ring's backlog, and so to free all finished records
 * (fabric/protocol/primary/compaction.h). That is why a consumer can always acknowledge. Two
 * measures are limited. The fill is the memory in use. The backlog is the memory that copies of all
 * unfinished messages would take: their length plus 64 bytes, once for each consumer group.
 * Checked by the test backpressure, and by the proof sim.
 *
 *    record                              fill      backlog
 *    new messages                        24/64     24/64
 *    results larger than their inputs    30/64     32/64
 *    other results, and memos            30/64     any
 *    notes of leases that go on          61/128    any
 *    acknowledgements alone, releases    31/64     any
 *    the primary's copies                all       any
 *
 * A take waits until its note has room, but a release cannot (fabric/log/lease_transfer.h). So
 * takes stop first, and leave room for the notes of their releases.
 *
 * States count as backlog, but have a budget of their own (fabric/log/states.h). So they do
 * not make a record a growing result.
 *
 * A send between shards (outbox.h) is a result at both ends. In its source, it counts as a message
 * for its final queue, and in its target, the parcel counts as a growing result. So full shards
 * that send to each other go on, and only their producers wait. While an outbox can spill more, all
 * queues count as having a backlog, because results would otherwise outrun the disk.
 *
 * A consumer's record may exceed its fill while the ring is compact, which means that compaction
 * would free at most 1/16 of the ring. Otherwise it waits for that compaction.
 *
 * A member that has stopped keeps all memory from coming free until it counts as gone, which may
 * take longer than a lease. So a ring that spills has a reserve for its consumers, at the end of
 * its free memory. Always true: a message gets a slot only when the reserve has room for one record
 * that acknowledges it, with a result of its own length. No other record takes that room. The
 * reserve opens when the slowest member has stood still for 50 ms. It may take 26/64 of the ring.
 * If takers lease more, the ring grows. A ring that cannot grow goes on to hand out messages, to
 * takers that find nothing while no member is behind, as long as the reserve has room for each
 * acknowledgement alone. Results then get only the room that these do not need.
 * Checked by the invariant room.reserve_covers_each_slot.
 *
 * The limit of the backlog never stops a record whose queues have no backlog. So each stage of a
 * pipeline goes on when the next stage has caught up. Nor does it stop workers that wait for each
 * other in a cycle. These exceptions can use up the reserve, if one message for each queue adds up
 * to more than 1/8 of the ring, or if a cycle keeps growing. The primary then doubles the ring
 * (fabric/replica/admin/reconfigure.c).
 *
 * All queues of a ring share its memory. A queue without consumers could fill the part for new
 * messages, and would stop all other queues. So each queue has a small part of its own.
 * A queue has little while it has less than that part, and so does each queue that follows it or
 * gets the results of its messages. Then a new message of any length has the fill of a result. It
 * may well be one, of a worker that puts first and acknowledges afterwards. Besides, such a queue
 * can have one more part that petald has yet to accept. The two parts of all queues together are
 * 1/64 of the ring.
 *
 * If many messages wait, the primary has to write them again and again
 * (fabric/protocol/primary/compaction.h). So queues with old messages, from before the last
 * 24/64 of the ring's records, have a limit. When such queues together have
 * more than 5/32 of the ring, they get no new work. Queues whose takers put
 * into them get none either. If the rest of the ring is idle, a queue may fill
 * the whole common part. Messages that takers have do not count for this limit,
 * because one slow message must not close its queue.
 *
 * Those two rules never stop results, because their worker may be needed for another queue.
 *
 * Some messages cannot be copied (primary/compaction.h). If one of them is the oldest, only its
 * consumer can free the ring, and the primary opens the reserve for it. Nobody may have that
 * message, because all consumers wait with others. So a consumer that finds no room asks for a
 * turn. Libraries before 0.4.0 know only this rule:
 *
 *    a record that acknowledges                              may end at
 *    the oldest message in the ring                          64/64
 *    any message of the taker that has the oldest one        32/64
 *    the message of the turn: its queue has the oldest       64/64
 *      record, and no taker has the oldest message
 *    the message of the turn, from any other queue           27/64
 *    any other message                                       26/64
 *
 * Always true: a taker that has the oldest message can acknowledge it. If no
 * taker has it, a waiting taker with a message of the same queue can go on.
 * This repeats until the oldest one is taken. A taker that has several
 * messages, and finds no room for one of them, must try the others, too. If it
 * only waits, the primary doubles the ring.
 * Checked by the test turns.
 *
 * A turn ends after 10 ms, or with its message. So a stopped taker does not
 * stop the others. A new primary knows no waiting takers, and they ask it
 * again.
 *
 * Ordering: the primary first counts what a queue has, and then stores how far
 * it has looked (GIVEN in fabric/log/log.h). So a producer that reads an old
 * mark stops earlier, and never later.
 *
 * Threads: any.
 */

/* With the envelope, an acknowledgement and its result take at most so much more than a copy. */
#define PETAL_ROOM_FINISH_BYTES 224u
/* The record of one acknowledgement without a result. */
#define PETAL_ROOM_ACK_BYTES 128u

/** petal_room_stale_bytes() - the limit of the queues with old messages, in a ring of @bytes */
static inline uint64_t petal_room_stale_bytes(uint64_t bytes)
{
	return bytes / 32 * 5;
}

/* These marks lie between those of size.h and the log's others. Older releases leave them 0. */
struct petal_room_marks {
	alignas(64) struct petal_u64 reserved_bytes; /* 0: no reserve */
	struct petal_u32 is_reserve_open;
	/* If the reserve is too small for all results: its part for acknowledgements; else 0. */
	struct petal_u64 ack_bytes;
};

static_assert(sizeof(struct petal_size_marks) +
			      sizeof(struct petal_room_marks) <=
		      PETAL_SIZE_MARKS_BACK,
	      "layout");

static inline struct petal_room_marks *
petal_room_marks(const struct petal_log *log)
{
	return (struct petal_room_marks *)log->marks - 1;
}

/** petal_room_spills() - whether the primary keeps a reserve, as it does in a ring that spills */
static inline bool petal_room_spills(const struct petal_log *log)
{
	return petal_load(&petal_room_marks(log)->reserved_bytes,
			  PETAL_RELAXED) != 0;
}

/** petal_room_spare() - the bytes beside the consumers' reserve for the primary's own records */
static inline uint64_t petal_room_spare(const struct petal_log *log)
{
	return log->geometry.data_bytes / 8;
}

/**
 * petal_room_own_bytes() - the bytes of each queue's own part; 0: no queue
 */
static inline uint64_t
petal_room_own_bytes(const struct petal_log_geometry *geometry)
{
	return geometry->queue_count == 0
		       ? 0
		       : geometry->data_bytes / 128 / geometry->queue_count;
}

/**
 * petal_room_own_limit() - the fill at which new messages outside the common part have to end
 * @queues: a bit for each queue that gets a message of the record
 * @length: of the record, with its envelope
 *
 * Return: bytes; 0: one of the queues has used up its own part.
 */
uint64_t petal_room_own_limit(const struct petal_log *log, uint32_t queues,
			      uint32_t length);

/* A record that needs room. */
struct petal_room_need {
	uint32_t length; /* bytes, without the envelope */
	uint32_t queues; /* a bit for each queue that gets a message */
	uint64_t put_bytes; /* the sum of petal_room_put_bytes() for these messages */
	const struct petal_message *inputs; /* their leases were checked */
	unsigned input_count;
	bool has_states;
	bool is_note; /* the record does not finish its inputs: see lease_transfer.h */
	bool keeps_leases; /* a note, but not that of a release */
	bool is_parcel;
};

static inline bool petal_room_is_new_work(const struct petal_room_need *need)
{
	return need->input_count == 0 && !need->is_parcel;
}

/**
 * petal_room_limit() - the fill at which a program's record has to end
 *
 * Return: bytes; 0: the record has to wait until consumers have reduced the backlog.
 */
uint64_t petal_room_limit(struct petal_log *log, uint32_t owner,
			  const struct petal_room_need *need);

/**
 * petal_room_fill() - the fill at which a result or a memo has to end, in bytes
 * @length: of the record, with its envelope
 */
uint64_t petal_room_fill(const struct petal_log *log, uint32_t length);

/** petal_room_tell_backlog() - publish the backlog of the records before @pos */
void petal_room_tell_backlog(struct petal_log *log, uint64_t pos,
			     uint64_t bytes);

/** petal_room_backlog() - the backlog that the primary has counted, in bytes */
uint64_t petal_room_backlog(const struct petal_log *log);

/**
 * petal_room_share() - how full the ring may be for a taker's record while the reserve is open
 * @owner: the taker's number
 * @inputs: the messages that the record acknowledges
 *
 * Return: bytes.
 */
uint64_t petal_room_share(const struct petal_log *log, uint32_t owner,
			  const struct petal_message *inputs,
			  unsigned input_count);

/**
 * petal_room_stalls() - note that a consumer takes nothing from @queues while its forward waits
 * @input: of that forward. Its next try passes if it closes a cycle
 */
void petal_room_stalls(struct petal_log *log, uint32_t queues,
		       const struct petal_message *input);

/**
 * petal_room_ask() - tell the primary that a taker found no room
 *
 * The caller then wakes the primary. It asks again each time that it finds no
 * room.
 */
void petal_room_ask(struct petal_log *log, uint32_t owner,
		    const struct petal_message *message);

/**
 * petal_room_asked() - take away the question of a taker, if it has one
 * @ret_queue: the number of its queue, from 0 on, checked
 * @ret_ordinal: the slot of its message, not checked
 */
bool petal_room_asked(struct petal_log *log, uint32_t owner,
		      unsigned *ret_queue, uint64_t *ret_ordinal);

/**
 * petal_room_window() - how many bytes of new work the journals take at the moment
 *
 * Return: UINT64_MAX if there is no limit.
 */
static inline uint64_t petal_room_window(const struct petal_log *log)
{
	uint64_t end_pos = petal_load(&log->marks->window_pos, PETAL_RELAXED);
	uint64_t tail;

	if (end_pos == 0)
		return UINT64_MAX;
	tail = petal_mpsc_tail(&log->ring);
	return end_pos > tail ? end_pos - tail : 0;
}

/** petal_room_has_more() - whether a queue (from 1 on) has messages that wait for its takers */
static inline bool petal_room_has_more(const struct petal_log *log,
				       uint32_t queue)
{
	/* Without the bit, the next look at the queue finds these messages. */
	return (petal_load(&log->marks->with_more, PETAL_ACQUIRE(GIVEN)) >>
			(queue - 1) &
		1) != 0;
}

static inline bool petal_room_is_disk_full(const struct petal_log *log)
{
	return petal_load(&log->marks->is_disk_full, PETAL_RELAXED) != 0;
}

static inline bool petal_room_is_journal_full(const struct petal_log *log)
{
	return petal_load(&log->marks->is_journal_full, PETAL_RELAXED) != 0;
}

/**
 * petal_room_journals_take() - whether a record keeps the quotas of
 * fabric/protocol/replication/quota.h
 */
bool petal_room_journals_take(const struct petal_log *log,
			      const struct petal_room_need *need);

/** petal_room_limits_take() - whether a consumer's results keep the limits of lifecycle.h */
__attribute__((visibility("hidden"))) bool
petal_room_limits_take(struct petal_log *log,
		       const struct petal_room_need *need);

/**
 * petal_room_wants_turn() - whether a long new message has to wait for its ring's turn
 *
 * If so, the call has asked for the turn, and the caller wakes the primary.
 */
static inline bool petal_room_wants_turn(struct petal_log *log,
					 uint64_t put_bytes)
{
	uint32_t long_bytes =
		petal_load(&log->marks->long_bytes, PETAL_RELAXED);

	if (long_bytes == 0 || put_bytes <= long_bytes)
		return false;
	petal_store(&log->marks->is_long_wanted, 1, PETAL_RELAXED);
	return true;
}

/* An empty message takes room, too. */
static inline uint64_t petal_room_put_bytes(uint32_t length)
{
	return (uint64_t)length + PETAL_RECORD_DURABLE_BYTES;
}

/**
 * petal_room_want() - tell the primary that a producer found no memory
 *
 * Return: whether the caller has to wake the primary.
 */
static inline bool petal_room_want(struct petal_log *log)
{
	if (petal_load(&log->marks->is_wanted, PETAL_RELAXED) != 0)
		return false;
	petal_store(&log->marks->is_wanted, 1, PETAL_RELAXED);
	return true;
}

/**
 * petal_room_is_closed() - whether old messages keep new work from a queue
 */
static inline bool petal_room_is_closed(const struct petal_log *log,
					uint32_t queues)
{
	return (petal_load(&log->marks->with_much, PETAL_RELAXED) & queues) !=
	       0;
}

#endif
