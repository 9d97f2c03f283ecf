/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_OUTBOX_H
#define PETAL_FABRIC_LOG_OUTBOX_H

#include "actors/port.h"
#include "fabric/log/hash_slots.h"

/**
 * DOC: outbox - sends between shards, which take effect once and in order
 *
 *    source shard                                           target shard
 *    a forward --> outbox -- disk2 --> courier -- parcel --> the message's queue, and a mark
 *                    ^                    |                      |
 *                    +-- acknowledgement -+<------- disk2 -------+
 *
 * A forward with receipts is one record of one shard. So its opening writes each output for a
 * foreign lane into the outbox instead (fabric/client/local/divert.c), with the key lane + 1 and
 * this head before its bytes. The outbox's message has the output's expiry and trace.
 *
 *    byte 0    1        2          4       8     16   24         32
 *    +-------+--------+----------+-------+-----+----+----------+---- --+
 *    | queue | source | reserved | epoch | key | id | after_ns | bytes |
 *    +-------+--------+----------+-------+-----+----+----------+---- --+
 *
 * The *position* of such a message is its epoch, lsn and index. The epoch comes first, because a
 * ring uses an lsn again after a loss of records. The child of a split inherits messages, which
 * keep their source and position.
 *
 * The courier (fabric/front/courier.h) sends a *parcel*, which is a put with these outputs:
 *
 *    | manifest | mark | message | message | ... | mark | message | ...
 *
 * A *mark* is a state in the target's outbox: the position of the last message that one lane has
 * got from one source. The *manifest* is written like a state, and lists the positions of all the
 * parcel's messages. The primary drops the manifest, each message at or below the present mark, and
 * a mark that would not rise (queues/parcels.c). So a parcel may be repeated at any time.
 *
 * Always true:
 * 1. A parcel has only messages that are at disk2 in their outbox, and they leave it only when the
 *    parcel is at disk2. So a power cut keeps no message without its cause, and loses none.
 * 2. A parcel skips no message: all older ones of its lanes are at disk2 in their target, or have
 *    expired, or their queue has been removed.
 * Checked by the model shards.pml, and by the proof sim with shards.
 *
 * A delay begins when the target accepts the message, so equal delays keep their order.
 */

struct petal_outbox_head {
	uint8_t queue;  /* from 1 on */
	uint8_t source; /* the first lane of the shard that wrote the message */
	uint16_t reserved;
	uint32_t epoch; /* of that shard */
	uint64_t key, id, after_ns;
};

struct petal_outbox_position {
	uint64_t epoch;
	uint64_t name; /* lsn << 8 | index */
};

static_assert(sizeof(struct petal_outbox_head) == 32, "layout");
static_assert(sizeof(struct petal_outbox_position) == 16, "layout");

/* Keys of the outbox's states. A mark has its source and its lane in the two low bytes. */
#define PETAL_OUTBOX_MARK UINT64_C(0x10000)
#define PETAL_OUTBOX_MANIFEST UINT64_C(0x20000)

/*
 * Flags of petal_ring_pass_with(), which are never stored. With the first, the record is a parcel.
 * With the second, it has messages for the outbox. fabric/log/backpressure.h says what room these
 * get.
 */
#define PETAL_OUTBOX_PARCEL_FLAG UINT32_C(4)
#define PETAL_OUTBOX_DIVERTED_FLAG UINT32_C(8)

static inline uint64_t petal_outbox_mark(unsigned source, unsigned lane)
{
	return PETAL_OUTBOX_MARK | source << 8 | lane;
}

static inline bool petal_outbox_is_mark(uint64_t key)
{
	return (key & ~petal_outbox_mark(PETAL_LANES - 1, PETAL_LANES - 1)) ==
		       0 &&
	       key >= PETAL_OUTBOX_MARK;
}

static inline bool petal_outbox_is_after(struct petal_outbox_position position,
					 struct petal_outbox_position mark)
{
	return position.epoch != mark.epoch ? position.epoch > mark.epoch
					    : position.name > mark.name;
}

/** petal_outbox_is() - whether @queue, which may be any number, is the outbox of a log */
static inline bool petal_outbox_is(const struct petal_log *log, uint32_t queue)
{
	struct petal_lanes lanes;

	return queue - 1 < log->geometry.queue_count &&
	       petal_lanes_read(log->geometry.queues[queue - 1].name, &lanes);
}

#endif
