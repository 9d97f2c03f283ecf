/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TOPOLOGY_MIRROR_H
#define PETAL_TOPOLOGY_MIRROR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/**
 * DOC: mirror - the protocol between two routers, as pure steps
 *
 * A connection carries frames of many mirrors. A mirror joins two ends, such as the two halves of a
 * channel. No function here reads a clock, or does any I/O. This header is not installed.
 *
 *    opener                          acceptor
 *      | -- OPEN kind, name -------->  |
 *      | <------- ACCEPT or CLOSE ---  |
 *      | <= WAY, BATCH, PIECE ======>  |     data: at most PETAL_MIRROR_WINDOW unconfirmed bytes
 *      | <- CREDIT ----------------->  |     the data that this end has put into its channel
 *      | <- NOTE, PEERS, MOVE ------>  |     outside of the window
 *      | <- CLOSE ------------------>  |
 *
 * Back-pressure: an end whose channel is full stores the frames, and gives no credit. The window
 * limits that store, so a router always reads its connections.
 *
 * Resumption: a struct petal_mirror ends with its connection. The source finishes a message only
 * when CREDIT has confirmed it, and a new mirror begins with the oldest unfinished one. Each
 * message has a number. The sink's channel knows which number is next, so the sink drops
 * repetitions. Thus no state of a router has to survive.
 */

#define PETAL_MIRROR_VERSION 1u
#define PETAL_MIRROR_HEAD_BYTES 48u
#define PETAL_MIRROR_PAYLOAD_MAX (256u << 10)
#define PETAL_MIRROR_TEXT_MAX 319u
#define PETAL_MIRROR_TOTAL_MAX (1u << 30)
#define PETAL_MIRROR_NUMBER_MAX (UINT64_C(1) << 62)
#define PETAL_MIRROR_WINDOW (8u << 20)
#define PETAL_MIRROR_MARKS 256u
#define PETAL_MIRROR_UNKNOWN UINT64_MAX

/*
 * The frames between two routers:
 *
 * A frame is a head and a payload. Numbers are little-endian, and unused fields are 0.
 *
 *    byte   0    4       8       12    13     14   16      24     32     36      40
 *    field  crc  length  mirror  type  flags  way  number  value  total  offset  payload_crc
 *
 * "crc" is the CRC-32C of the rest of the head, and "payload_crc" is 0 inside TLS. A payload has up
 * to PETAL_MIRROR_TEXT_MAX bytes, or PETAL_MIRROR_PAYLOAD_MAX in BATCH and PIECE. The dialler
 * chooses @mirror in OPEN, in increasing order. It sends HELLO first, and the listener HELLO or
 * BYE.
 *
 *    HELLO   @number: the version. @way: the lane. @value: 1 for plaintext. @total: the token of a
 *            call back. @offset: the sender's clock; 0 is refused. Payload: the node's name; or
 *            NODE@WANTED, which asks a seed to forward
 *    BYE     @value: an error. Payload: a sentence
 *    PING    @number: any, which PONG repeats. @value: a hash of the router above a hash of its
 *            boot and folder, or 0. @offset: as in HELLO, but 0 after a CLOSE
 *    OPEN    @way: 0 send, 1 subscribe, 2 publish, 3 call, 4 the bytes of a socket (only between
 *            relays). @number: the id of the near channel. @value: a subscriber's flags. @total: 1
 *            if the lane may carry large messages. @offset: 1 if terms follow. Payload: the
 *            channel's name
 *    ACCEPT  @number: the programs on the other side, as in PEERS. @offset: 1 if terms follow. For
 *            a subscription, @value is the key of way 0, or 0, and @total is 1 if the channel is
 *            older than the subscription. For a publisher, a @total of 1 asks for its history
 *    CLOSE   @value: an error; 0: the near programs have ended. A PING with the @number
 *            2^63 + @mirror then follows; without its PONG, the next link opens and closes the
 *            channel again. Payload: a sentence
 *    MOVE    asks the dialler to open the mirror on a lane for large messages
 *    CREDIT  @number: the bytes of all data frames that the channel has taken
 *    NOTE    @number: a request's ticket. @way: 0 done, 1 still open, 2 no answer, 3 too old
 *    WAY     @way: a writer. @value: its key. @number: its first message, or 2^64 - 1. @total: its
 *            ring in bytes. @offset: its arena in units of 4 KiB
 *    BATCH   @way, @number: the writer, and its first message here. @total: the messages. @value:
 *            the writer's flags; bit 30: each message follows a gap; bit 31: the message follows
 *            all earlier ones of other writers; bits 32 to 63: the messages of a restored history
 *            from this one on. Payload: for each message a length of 4 bytes, and its bytes
 *    PIECE   as BATCH, but @total is the length of one message. For a call, @number is the ticket,
 *            and @value the request's timeout in ns. Payload: the message's bytes from @offset on
 *
 * A NOTE with a higher @way has another meaning. From 257 on, its @number is a writer.
 *
 *    256  the terms, from @offset on. @total: their length
 *    257  @value: 0 if the writer has left, 1 if it is back
 *    258  messages of the writer may be missing before its WAY
 *    259  @value: the writer's option "history"
 *    260  @value: how many messages from the writer's WAY on precede the subscriber's open
 *
 * The terms begin with a subscription's age in ns and a sender's NUMA nodes (8 bytes each), then
 * the option "history" and the huge-page flag (4 bytes each). The types follow from byte 64.
 */
enum petal_frame_type {
	/* Frames of a connection, with the mirror 0. */
	PETAL_FRAME_HELLO = 1,
	PETAL_FRAME_BYE,
	PETAL_FRAME_PING,
	PETAL_FRAME_PONG,
	/* Frames of a mirror. */
	PETAL_FRAME_OPEN,
	PETAL_FRAME_ACCEPT,
	PETAL_FRAME_CLOSE,
	PETAL_FRAME_MOVE,
	PETAL_FRAME_PEERS,
	PETAL_FRAME_CREDIT,
	PETAL_FRAME_NOTE,
	/* Data. */
	PETAL_FRAME_WAY,
	PETAL_FRAME_BATCH,
	PETAL_FRAME_PIECE,
};

/* Data: the sender waits for its credit. */
#define PETAL_FRAME_URGENT 1u

/* The type of a frame says what @way, @number and @value mean. */
struct petal_frame {
	uint32_t length; /* of the payload */
	uint32_t mirror;
	uint8_t type;
	uint8_t flags;
	uint16_t way;
	uint64_t number;
	uint64_t value;
	uint32_t total;  /* PIECE: length of the message. BATCH: its messages */
	uint32_t offset; /* PIECE: place of the payload in the message */
	const uint8_t *payload;
};

/** petal_frame_write() - encode a frame's head. @is_sealed: TLS protects the payload. */
void petal_frame_write(const struct petal_frame *frame, bool is_sealed,
		       uint8_t ret_head[PETAL_MIRROR_HEAD_BYTES]);

/**
 * petal_frame_read() - decode and check the frame at the beginning of some bytes
 * @ret_why: after an error, what the peer has sent, such as "a frame that is too long"
 *
 * Return: 0; -EAGAIN: the frame is not complete; -EPROTO.
 */
int petal_frame_read(const uint8_t *bytes, size_t length, bool is_sealed,
		     struct petal_frame *ret_frame, const char **ret_why);

/* A message takes its length and 4 bytes in a BATCH. */
static inline uint32_t petal_batch_length(const uint8_t *at)
{
	return at[0] | (uint32_t)at[1] << 8 | (uint32_t)at[2] << 16 |
	       (uint32_t)at[3] << 24;
}

static inline void petal_batch_set_length(uint8_t *at, uint32_t length)
{
	for (int i = 0; i < 4; i++)
		at[i] = (uint8_t)(length >> 8 * i);
}

/* The records that a source may finish when the data up to @sent is confirmed. */
struct petal_mirror_mark {
	uint64_t sent;
	uint64_t end;
	uint32_t way;
};

/* One end of a mirror. It begins with zeros, except for the first two fields. */
struct petal_mirror {
	uint32_t id;
	bool is_opener;
	bool is_open;
	bool is_owed; /* the other end waits for credit */
	/* Bytes of data frames, with their heads. */
	uint64_t sent, confirmed;
	uint64_t received, taken, told;
	/* The message whose pieces are arriving. */
	struct petal_frame piece;
	uint32_t first_mark, mark_count;
	struct petal_mirror_mark marks[PETAL_MIRROR_MARKS];
};

/**
 * petal_mirror_hear() - check a frame of this mirror against its state, and count it
 *
 * After 0, a PIECE either begins a message, or continues the last PIECE. A message may stay
 * incomplete. After a CREDIT, the caller asks petal_mirror_confirmed().
 *
 * Return: 0; -EPROTO, with @ret_why as for petal_frame_read().
 */
int petal_mirror_hear(struct petal_mirror *mirror,
		      const struct petal_frame *frame, const char **ret_why);

/** petal_mirror_may_send() - whether a data frame of any length fits into the window */
bool petal_mirror_may_send(const struct petal_mirror *mirror);

/** petal_mirror_send() - count a data frame that is about to be sent, and set its mirror */
void petal_mirror_send(struct petal_mirror *mirror, struct petal_frame *frame);

/**
 * petal_mirror_mark() - note that the last frame has completed a way's records up to @end
 *
 * If many marks wait, the new one may replace the last one of the same way.
 */
void petal_mirror_mark(struct petal_mirror *mirror, uint32_t way, uint64_t end);

/** petal_mirror_confirmed() - remove the oldest mark if it is confirmed; false: there is none */
bool petal_mirror_confirmed(struct petal_mirror *mirror,
			    struct petal_mirror_mark *ret_mark);

/** petal_mirror_take() - count a data frame whose messages the channel has, or had before */
void petal_mirror_take(struct petal_mirror *mirror,
		       const struct petal_frame *frame);

/** petal_mirror_credit() - make a CREDIT frame; false: none is due */
bool petal_mirror_credit(struct petal_mirror *mirror,
			 struct petal_frame *ret_frame);

enum petal_mirror_verdict {
	PETAL_MIRROR_NEXT,
	PETAL_MIRROR_REPEATED,
	PETAL_MIRROR_JUMP, /* the first message, or the first one after a loss */
};

/** petal_mirror_judge() - how a sink that waits for the number @expected treats a message */
static inline enum petal_mirror_verdict petal_mirror_judge(uint64_t expected,
							   uint64_t number)
{
	if (number == expected)
		return PETAL_MIRROR_NEXT;
	return number > expected || expected == PETAL_MIRROR_UNKNOWN
		       ? PETAL_MIRROR_JUMP
		       : PETAL_MIRROR_REPEATED;
}

#endif
