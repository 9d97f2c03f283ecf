/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_ROUTER_CXL_H
#define PETAL_FABRIC_ROUTER_CXL_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "rings/spsc.h"

/**
 * DOC: cxl - byte streams between two hosts, in memory that both map
 *
 * The hosts are side 0 and side 1. Their caches need not be coherent, and no instruction needs to
 * be atomic across them. Each may map the memory at another address.
 *
 *    byte 0    128       4096
 *    +---------+---------+--------+-- --+---------+--------+-- --+---------+
 *    | board 0 | board 1 | lane 0 | ... | lane 15 | lane 0 | ... | lane 15 |
 *    +---------+---------+--------+-- --+---------+--------+-- --+---------+
 *                        |   written by side 0    |   written by side 1    |
 *
 *    a side's part of a lane:  | cursor for the other side's ring | ring to the other side |
 *    a message in a ring:      | length 4 | bytes |
 *
 * A lane carries one stream in both directions, in two far rings (rings/spsc.h). A board is one
 * cache line with all other state of a side. A reader ignores a board with a wrong checksum,
 * because a cache may write a line back between two stores.
 *
 * Meeting: a side draws a random incarnation when it starts, and when the other side has been
 * silent for too long. A side that sees a new incarnation ends all streams, and then echoes the
 * incarnation. The sides have met when each has the other's echo. Only then do they write to lanes.
 *
 * Calls: each board has a counter for each lane, which is odd while the side uses the lane. Side 0
 * dials on even lanes, and side 1 on odd ones. A side formats its part before its counter gets odd.
 *
 *    caller    0   1        1        2        2
 *    answerer  0   0        1        1        2      either side may close first
 *            free  ringing  open     closed   free
 *
 * Always true: each cache line has one writing side. No side formats a ring that the other side may
 * still read.
 *
 * Ordering:
 *    [BOARD]   a side stores the words of its board in order (release) -> the other side loads them
 *              (acquire): the magic comes first, and a counter comes after its part of the lane
 *
 * Crash: either process may die, and either host may lose its caches, at any instruction. The
 * streams end, and each has delivered a prefix of its bytes.
 *
 * Trust: no value in the memory can make a function access other memory, or loop for long. Every
 * program that maps the memory can read and change the bytes of the streams.
 *
 * Threads: one at a time.
 */

#define PETAL_CXL_MAGIC UINT64_C(0x4c58434c41544550) /* "PETALCXL" */
#define PETAL_CXL_VERSION 1u
#define PETAL_CXL_LANES 16u

/* The test with simulated caches has smaller rings. */
#ifndef PETAL_CXL_RING_BYTES
#define PETAL_CXL_RING_BYTES (256u << 10)
#define PETAL_CXL_BULK_SLOT_BYTES 4096u
#endif
/* A ring writes whole slots back. So small slots are quicker, and large ones carry more. */
#define PETAL_CXL_SLOT_BYTES 256u

#define PETAL_CXL_BOARD_BYTES 128u
#define PETAL_CXL_LANES_AT 4096u
#define PETAL_CXL_PART_BYTES (1024u + PETAL_CXL_RING_BYTES)
#define PETAL_CXL_BYTES       \
	(PETAL_CXL_LANES_AT + \
	 UINT64_C(2) * PETAL_CXL_LANES * PETAL_CXL_PART_BYTES)

#define PETAL_CXL_BEAT_NS UINT64_C(250000000)
#define PETAL_CXL_SILENCE_NS UINT64_C(5000000000)
/* How long a side watches a board that another host has written last, before it takes the board. */
#define PETAL_CXL_WATCH_NS (4 * PETAL_CXL_BEAT_NS)

/* All versions keep the place of a board, its size, and its first three fields. */
struct petal_cxl_board {
	uint64_t magic;
	uint32_t crc; /* of all that follows */
	uint32_t version;
	uint64_t host;
	uint64_t incarnation; /* 0: the side has left */
	uint64_t echo;        /* the other side's incarnation */
	uint64_t beat;
	uint8_t counters[PETAL_CXL_LANES];
};

static_assert(sizeof(struct petal_cxl_board) == 64, "layout");
static_assert(offsetof(struct petal_cxl_board, counters) == 48, "layout");

/* One end of a stream. The caller owns the memory, and must not move it before the close. */
struct petal_cxl_stream {
	struct petal_cxl *cxl;
	enum {
		PETAL_CXL_WAITS, /* for the other side, or for the lane */
		PETAL_CXL_RINGS,
		PETAL_CXL_OPEN,
	} stage;
	int err; /* not 0: the stream has ended, and has no lane */
	unsigned lane;
	bool is_bulk;
	uint32_t taken_bytes; /* of the oldest message */
	uint64_t deadline_ns; /* for the answer */
	struct petal_spsc out, in;
};

struct petal_cxl_options {
	unsigned side;  /* 0 or 1 */
	bool overwrite; /* use the memory even if it holds other data */
	uint64_t host;  /* differs between hosts, and after each boot */
	uint64_t seed;  /* random */
};

struct petal_cxl {
	uint8_t *memory;
	unsigned side;
	int err; /* not 0: this side writes nothing any more */
	uint64_t seed;
	struct petal_cxl_board own;    /* the next board of this side */
	struct petal_cxl_board shown;  /* this side's board in the memory */
	struct petal_cxl_board theirs; /* the last valid one; all 0: none */
	uint64_t watch_ns; /* the end of the watch; 0: the board is ours */
	uint64_t beat_ns;  /* when the next beat is due */
	uint64_t heard_ns; /* the other board has changed */
	uint64_t moved_ns; /* the last step after any work */
	bool has_moved;    /* there was work since the last step */
	struct petal_cxl_stream *streams[PETAL_CXL_LANES];
};

/**
 * petal_cxl_init() - begin to be one side
 * @memory: PETAL_CXL_BYTES bytes, aligned to 64. The call writes nothing there.
 *
 * The caller must make sure that no other process of this host is the same side.
 *
 * Return: 0; -ENOTEMPTY: the memory has neither only zeros nor this layout; -EOPNOTSUPP: this CPU
 * cannot write cache lines back.
 */
int petal_cxl_init(struct petal_cxl *cxl, void *memory,
		   const struct petal_cxl_options *options, uint64_t now_ns);

/** petal_cxl_fini() - end all streams, and tell the other side */
void petal_cxl_fini(struct petal_cxl *cxl);

/**
 * petal_cxl_step() - read the other side's board, go on with calls, and beat
 *
 * Return: 0; -EINPROGRESS: the side still watches its board; -EBUSY: another program has written to
 * this side's board, so the side has stopped for good.
 */
int petal_cxl_step(struct petal_cxl *cxl, uint64_t now_ns);

/**
 * petal_cxl_nap_ns() - how long the caller may sleep before it steps and tries its streams again
 *
 * Nothing can wake another host. So the nap is an eighth of the time since the last work, up to a
 * limit.
 */
uint64_t petal_cxl_nap_ns(const struct petal_cxl *cxl, uint64_t now_ns);

/**
 * petal_cxl_dial() - begin a stream
 * @is_bulk: whether throughput matters more than latency
 *
 * Return: 0; -EMLINK: this side has dialled on all its lanes; or the error of the side.
 */
int petal_cxl_dial(struct petal_cxl *cxl, bool is_bulk, uint64_t now_ns,
		   struct petal_cxl_stream *stream);

/**
 * petal_cxl_accept() - answer a call. A failure of the lane shows at the first use of @stream.
 *
 * Return: 0; -EAGAIN: there is no call.
 */
int petal_cxl_accept(struct petal_cxl *cxl, struct petal_cxl_stream *stream);

/**
 * petal_cxl_send() - copy bytes into a stream
 * @parts: at least 1 byte in all
 *
 * Return: the number of bytes, at least 1; or one of these:
 *
 *    -EAGAIN            the ring is full, or the call has no answer yet
 *    -EPIPE             the other side has closed the stream
 *    -ECONNRESET        the other side has left, or has a new incarnation
 *    -ETIMEDOUT         the other side is silent, or does not answer
 *    -PETAL_EVERSION    the other side has another version of this layout
 *    -PETAL_ECORRUPT    a ring or a counter is damaged
 *    -EBUSY             see petal_cxl_step()
 */
ssize_t petal_cxl_send(struct petal_cxl_stream *stream,
		       const struct iovec *parts, int count);

/**
 * petal_cxl_receive() - copy bytes out of a stream
 * @room: at least 1
 *
 * Return: the number of bytes; 0: the other side has closed the stream, and all its bytes were
 * received; -EAGAIN; or another error of petal_cxl_send(), except -EPIPE.
 */
ssize_t petal_cxl_receive(struct petal_cxl_stream *stream, void *bytes,
			  size_t room);

/* Whether the call would return anything but -EAGAIN. */
bool petal_cxl_can_accept(const struct petal_cxl *cxl);
bool petal_cxl_can_send(struct petal_cxl_stream *stream);
bool petal_cxl_can_receive(struct petal_cxl_stream *stream);

/** petal_cxl_close() - end a stream. The other side still gets all bytes that were sent. */
void petal_cxl_close(struct petal_cxl_stream *stream);

#endif
