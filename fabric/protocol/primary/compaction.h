/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_PRIMARY_COMPACTION_H
#define PETAL_FABRIC_PROTOCOL_PRIMARY_COMPACTION_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "fabric/log/log.h"

/**
 * DOC: compaction - move waiting messages forward, to free the memory behind them
 *
 * A ring frees its memory from the oldest record on. A message may wait for an
 * hour until it is tried again, or be with a slow worker, or in a queue without
 * takers. Without this code, it would keep the memory of everything that was
 * put after it, although those messages are done:
 *
 *    [waits][done][done][done][ready][ free ]
 *     ^ trim
 *    [ free                  ][ready][waits][ free ]
 *
 * The primary carries the message forward. One TXN record of its own
 * acknowledges the message, and puts the same bytes into the same queue. A
 * record is in the log as a whole or not at all. So the next primary finds
 * either the old message or the new one.
 *
 * Freeing: the message keeps its slot, its lease and its place in the queue.
 * When the TXN is visible, the slot points to the new bytes
 * (petal_queue_move()). When all connected members have the TXN, the log is
 * trimmed up to the next message that needs it (fabric/protocol/queues/pins.h). The
 * memory is free when no reader copies from there.
 *
 * Crash: the n-th message that such a TXN puts is a copy of the n-th that it
 * acknowledges, and keeps its name (lsn and index). An acknowledgement names
 * the message, so it also ends each copy that is before it in the log. The next
 * primary gives each queue its messages in the order of their names, wherever
 * their bytes are (primary/recover.c). So a carried message keeps its place,
 * also among others of its key.
 *
 * A copy may be in a queue that has yet to be given its messages. The next
 * primary keeps the log from the oldest such copy on. These copies count as
 * waiting, and are put aside like all messages of a late queue.
 *
 * A copy goes to one queue only. A queue that follows another one is given the
 * first record, and the primary carries that separately for it.
 *
 * Always true: while the ring has room for new work, the primary writes at most
 * half of what it frees. If more messages wait, the ring becomes full, and most
 * producers are told so. The others use their queue's own part
 * (fabric/log/backpressure.h). When half of all these parts is in use, the primary
 * writes as much as is needed to free their finished messages. It stops when
 * the log has only copies.
 * Checked by the invariant carry.writes_at_most_half, and by the test room.
 *
 * Compaction: when consumers are about to run out of room, the primary carries the oldest messages
 * whatever that costs, until the ring is compact (fabric/log/backpressure.h, compaction_policy.c).
 *
 * Slow messages may be so long that half is never freed. So while producers
 * wait, the primary carries the oldest messages for a small gain, too, if takers
 * have had them for a while, or if they wait for a time or for their key.
 *
 * The primary also carries messages for the sake of a member's journal, however
 * empty the ring is (fabric/protocol/replication/quota.h).
 *
 * Two kinds of messages are not carried, so they keep everything that was put
 * after them:
 *
 * - A taker that got no memory for a copy reads its message in place
 *   (fabric/ring/copies.c). A message that keeps failing may always have such
 *   a taker, so it is carried all the same. So is one that gets such a taker
 *   while its copy is in flight. Only the present lease then keeps the old
 *   record (actors/queue/readers.h).
 * - A late queue has yet to be given its messages, unless they are put aside
 *   (fabric/protocol/queues/deferred.h).
 *
 * Source: the cleaning of log-structured file systems (Rosenblum, Ousterhout, SOSP
 * 1991), with messages as blocks.
 *
 * Threads: the ring's replicator.
 *
 * Price: waiting messages are written again for each quarter of the ring, and each taker needs a
 * copy of its message. A separate store with an index by time would avoid both.
 */

/*
 * The ring is divided into parts, so that one look finds out where messages
 * wait.
 */
#define PETAL_PRIMARY_PARTS 256u

/* So many old records wait for their readers at a time. Other messages are carried again. */
#define PETAL_CARRY_READERS 32u

/* A lease that may read a carried message in its old record. */
struct petal_carry_reader {
	struct petal_queue_lease lease;
	uint64_t lsn;   /* of the message */
	uint64_t pos;   /* of the old record */
	unsigned queue; /* from 0 on */
};

struct petal_compaction {
	uint64_t end_pos; /* all messages before it are being carried; 0: none */
	uint64_t packed_pos; /* the log's end after the last pass that nothing disturbed */
	uint64_t asked_ns; /* until this time, a consumer counts as waiting for memory */
	uint64_t moved_ns; /* when the pass last made progress, or had to wait for a member */
	/* The last record of a program, and since when consumers have been stuck behind it. */
	uint64_t work_pos, stuck_ns;
	bool is_jammed; /* only a larger ring helps */
};

struct petal_carry {
	struct petal_compaction compaction;
	struct petal_carry_reader readers[PETAL_CARRY_READERS];
	unsigned reader_count;
	/*
	 * The end of the last carrying TXN; the next one waits until that is
	 * visible.
	 */
	uint64_t end_pos;
	uint64_t work_pos; /* the end of the last record that carries nothing */
	uint64_t short_pos; /* see petal_primary_shorten() */
	/* The log's end when the primary last left padding, or a copy that nobody needs. */
	uint64_t waste_pos;
	/* Messages carried, for each queue. */
	uint64_t counts[PETAL_LOG_QUEUES_MAX];
	uint64_t look_ns;    /* the next look is not before this time */
	uint64_t rest_ns;    /* the pause after a look that found nothing */
	uint64_t looked_pos; /* the end of the log at the last look */
	/*
	 * Messages done in this stretch of the ring, and in the previous one.
	 */
	uint64_t done[PETAL_LOG_QUEUES_MAX];
	uint64_t flow[PETAL_LOG_QUEUES_MAX];
	uint64_t flow_pos;
	uint64_t trim_pos; /* nothing beyond it was freed after trim_ns */
	uint64_t trim_ns;
	/* Messages that takers had given back at the last look. */
	uint64_t released;
	uint64_t tried_ns; /* since when takers are at work, if is_tried */
	/* In a jam, all messages before it are carried at any cost. */
	uint64_t jam_pos;
	uint64_t wanted_ns; /* when a producer last found no memory */
	bool is_busy;       /* the last look has found work */
	bool is_tried;      /* takers were at work after trim_ns */
	bool is_wanted;     /* that was a moment ago */
	/*
	 * Bytes that the messages of each part would need in their new place.
	 */
	uint64_t parts[PETAL_PRIMARY_PARTS];
};

/**
 * petal_carry_is_short() - whether to look for messages to carry
 * @size: the ring's bytes
 * @used: bytes in use
 *
 * New work stops at three eighths of the ring, so the search starts before
 * that.
 */
static inline bool petal_carry_is_short(uint64_t size, uint64_t used)
{
	return used > size / 4;
}

/**
 * petal_carry_gain() - how many bytes are won by carrying
 * @freed: bytes of the ring that become free
 * @cost: bytes that have to be written
 *
 * At least half of the freed bytes have to stay free.
 */
static inline uint64_t petal_carry_gain(uint64_t freed, uint64_t cost)
{
	return cost > 0 && cost < freed / 2 ? freed - 2 * cost : 0;
}

/**
 * petal_carry_small_gain() - the same for a ring that has to win room
 *
 * The primary writes at most eight times as much as it wins.
 */
static inline uint64_t petal_carry_small_gain(uint64_t freed, uint64_t cost)
{
	return cost > 0 && freed > cost + cost / 8 ? freed - cost : 0;
}

/**
 * petal_carry_is_full() - whether queues have used half of their own parts
 */
static inline bool petal_carry_is_full(uint64_t size, uint64_t used)
{
	return used > size / 8 * 3 + size / 128;
}

/* Begins to count the finished messages of each queue again. */
static inline void petal_carry_forget_speeds(struct petal_carry *carry)
{
	memset(carry->flow, 0, sizeof(carry->flow));
	memset(carry->done, 0, sizeof(carry->done));
}

#endif
