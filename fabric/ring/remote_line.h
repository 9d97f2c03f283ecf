/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_RING_REMOTE_LINE_H
#define PETAL_FABRIC_RING_REMOTE_LINE_H

#include <assert.h>
#include <stdint.h>
#include <sys/uio.h>

#include "fabric/protocol/log.h"
#include "fabric/net/bytes.h"
#include "fabric/auth/seal.h"

/**
 * DOC: far_line - the protocol between a program and a ring of another host
 *
 *    the program (remote.h)                 the primary's host (fabric/front/released.h)
 *      hello: a token, the ring's name ---->
 *      <---------------------- the answer to the token
 *      <---------------------- ANSWER: struct petal_far_opened, or an error
 *      PUBLISH, PUBLISH, ... --------------> puts them into the ring, in this order
 *      <---------------------- NEWS: how far they have come
 *      TAKE, PASS, ..., one at a time -----> calls the function of fabric/ring.h
 *      <---------------------- ANSWER
 *
 * The kernel keeps a connection alive even if its process is frozen. So a side
 * that works on a request, or on a frame, sends NEWS each second until it has
 * finished. It answers LEVEL by NEWS at once. If nothing comes for
 * PETAL_FAR_PATIENCE_NS, the other side is lost, however long the request may
 * take.
 *
 * After the hello, both sides send frames, over TCP or through two relays
 * (fabric/router/relay.h):
 *
 *    byte 0      4        8
 *    +-----------+--------+----------------------+-------+---------+
 *    | type      | length | the struct of a type | bytes | 0 to 7  |
 *    +-----------+--------+----------------------+-------+---------+
 *                         |<------- length ------------->| padding
 *
 * Integers are little-endian, as in the records that nodes send each other.
 * Times are durations, because the clocks of two hosts differ.
 *
 * If the hello asks for TLS, it has no name. The handshake follows the answer to the token, with a
 * key that petald has given to the program. All frames are then inside TLS, and the first is RING.
 *
 * Trust: a client with a valid token belongs to the cluster. Still, both sides
 * check each length and number. Nonsense ends the connection.
 *
 * Threads: one.
 */

#define PETAL_FAR_MAGIC UINT32_C(0x01665250) /* "PRf\1" */
#define PETAL_FAR_VERSION 6u
/* How long a working side may take for anything that it does at once. */
#define PETAL_FAR_PATIENCE_NS UINT64_C(5000000000)
/* How often it says that it is alive. */
#define PETAL_FAR_WORD_NS UINT64_C(1000000000)
/*
 * The most that a frame has besides the payload of one record: structs and
 * positions.
 */
#define PETAL_FAR_MORE_BYTES 4096u

enum petal_far_type {
	/* Sent by the program: */
	PETAL_FAR_PUBLISH = 1, /* petal_far_put, a message */
	/* petal_far_put, a position for each acknowledgement, a TXN. */
	PETAL_FAR_PASS,
	PETAL_FAR_LEVEL, /* petal_far_ask, as for all types below */
	PETAL_FAR_TAKE,
	PETAL_FAR_RELEASE,
	PETAL_FAR_EXTEND,
	PETAL_FAR_OWN,
	PETAL_FAR_AWAIT,
	PETAL_FAR_OUTCOME,
	PETAL_FAR_DEPTHS,
	PETAL_FAR_CLOSE,
	/* Sent by the primary's host: */
	/*
	 * petal_far_answer, and the requested data. TAKE gets petal_message,
	 * the trace if there is one, and the payload.
	 */
	PETAL_FAR_ANSWER,
	PETAL_FAR_NEWS, /* petal_far_news, and outcomes */
	PETAL_FAR_RING, /* sent by the program: the hello's field @ring */
};

/*
 * The hello, and the head of an answer, are the same in all versions. So the
 * other side can say that the versions differ.
 */
struct petal_far_hello {
	uint32_t magic;
	uint32_t version;
	uint8_t token[PETAL_SEAL_TOKEN_BYTES];
	char ring[32];
	uint64_t asks_tls; /* 0 or 1 */
};

struct petal_far_head {
	uint32_t type;
	uint32_t length;
};

/* A record. */
struct petal_far_put {
	uint64_t sequence; /* that the record will have */
	uint64_t for_ns;   /* how long it may wait for room */
	uint32_t level;    /* report at once when records reach this level */
	uint32_t queue;    /* of a message */
	uint32_t ack_count;
	/* 1: an answer is expected; 0: room is reserved for the record. */
	uint32_t asks;
};

/* Each type uses the fields that it needs. The others are 0. */
struct petal_far_ask {
	uint32_t queue;
	uint32_t index; /* with lsn, ordinal and lease: names a message */
	uint64_t lsn;
	uint64_t ordinal;
	uint64_t lease;
	uint64_t for_ns;
	uint64_t session; /* with sequence: names a record */
	uint64_t sequence;
	uint32_t level; /* for AWAIT a petal_fate; for OWN, 1: evictable */
	int32_t reason; /* for RELEASE */
};

struct petal_far_answer {
	int32_t status; /* the result of the function of fabric/ring.h */
	uint32_t reserved;
	/* For OUTCOME the lsn; for TAKE the stamp. */
	uint64_t value;
};

/* The ring, which follows the first answer. */
struct petal_far_opened {
	uint64_t session;
	uint64_t loss_lsn;
	uint64_t unasked_bytes; /* see struct petal_far_news */
	uint32_t loss_epoch;
	uint32_t degraded_epoch;
	uint32_t length_max; /* of a record with its envelope */
	uint32_t reserved;
	struct petal_log_geometry geometry;
};

/*
 * How far the owner's records have come, by their sequence. The outcomes of
 * records that were accepted after the last news follow, as int64_t.
 */
struct petal_far_news {
	uint64_t accepted;
	uint64_t reached[PETAL_LEVEL_COUNT];
	/*
	 * Beyond the accepted records, the program may send so many bytes of
	 * records without asking for an answer, because room is reserved for
	 * them.
	 */
	uint64_t unasked_bytes;
};

static_assert(sizeof(struct petal_far_hello) == 96, "layout");
static_assert(sizeof(struct petal_far_put) == 32, "layout");
static_assert(sizeof(struct petal_far_ask) == 64, "layout");
static_assert(sizeof(struct petal_far_news) == 64, "layout");
static_assert(PETAL_LOG_QUEUES_MAX * sizeof(struct petal_queue_counts) + 512 <
		      PETAL_FAR_MORE_BYTES,
	      "the depths of all queues are one frame");

/* A received frame. Its body stays valid until more is read. */
struct petal_far_frame {
	uint32_t type;
	uint32_t length;
	const uint8_t *body; /* aligned to 8 bytes */
};

struct petal_far_line {
	int fd;
	int moved_fd; /* -1; or readable when waiting has become useless */
	uint32_t length_max; /* of a frame's body */
	uint32_t room;
	/* Start of the bytes that were received, and not used yet. */
	uint32_t from;
	uint32_t to; /* their end */
	uint8_t *bytes;
	/* NULL: plaintext. The line owns it, and its user makes the handshake. */
	struct tls_psk *tls;
	struct net_bytes plain; /* on the way to or from @tls */
};

/**
 * petal_far_line_init() - begin to use a connection
 * @fd: a stream socket, which the line then owns
 * @length_max: longer frames are refused
 *
 * If the other host vanishes, this is noticed within some seconds. It is
 * noticed earlier if the caller sets moved_fd, which the caller keeps.
 */
void petal_far_line_init(struct petal_far_line *line, int fd,
			 uint32_t length_max);

/**
 * petal_far_line_fini() - close the connection, and free its memory
 */
void petal_far_line_fini(struct petal_far_line *line);

/**
 * petal_far_line_send() - send a frame of up to four parts
 *
 * Return: 0; -ETIMEDOUT if the other side does not read for
 * PETAL_FAR_PATIENCE_NS; -EPIPE if it does not read, and moved_fd is readable;
 * or an error of the kernel. After an error the line cannot be used.
 */
int petal_far_line_send(struct petal_far_line *line, enum petal_far_type type,
			const struct iovec *parts, unsigned count);

/**
 * petal_far_line_next() - get the next complete frame
 *
 * Return: 0; 1: there is none, so call petal_far_line_fill(); -PETAL_ECORRUPT
 * if the frame is too long.
 */
int petal_far_line_next(struct petal_far_line *line,
			struct petal_far_frame *ret_frame);

/**
 * petal_far_line_fill() - read what has arrived, without waiting
 *
 * Return: 0, also if nothing has arrived; -EPIPE at the end; -ENOMEM; -PETAL_ECORRUPT after a
 * changed or repeated TLS record; or an error of the kernel.
 */
int petal_far_line_fill(struct petal_far_line *line);

/**
 * petal_far_line_wait() - wait for bytes, or for the end of the connection
 *
 * Return: 0; -ETIMEDOUT; -EPIPE if nothing has arrived, and moved_fd is
 * readable.
 */
int petal_far_line_wait(const struct petal_far_line *line,
			uint64_t deadline_ns);

#endif
