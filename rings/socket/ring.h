/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_SOCKET_RING_H
#define PETAL_RINGS_SOCKET_RING_H

/*
 * The memory that the two ends of a connection share: a page, and a ring of
 * bytes for each direction.
 *
 * One word holds the whole state of a ring, and each change is one
 * compare-and-swap. So a writer cannot publish behind a gate that has just been
 * shut, and a process may die at any instruction.
 *
 *    63      46     45      44      43     42   41    21 20     0
 *   | shuttings | TAKEN | TAKING | ENDED | OPEN |  tail  |  head  |
 *
 * The edges (shm/atomic.h) are sequentially consistent. A failed swap is
 * relaxed, so only another swap or load lets its caller touch the bytes.
 *
 * [WORD] swap of the tail -> the reader's load: the bytes are written.
 *	Swap of the head -> the writer's load: the room is free.
 * [COUNTS] store of a count, change the word <-> load the word, then the count:
 *	the count is at least as new as the word.
 * [NOTES] store of a note of the reader -> the writer's load: the step is done.
 *
 * The peer may write anything here. Positions are masked, and lengths checked.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "rings/socket/report.h"
#include "shm/atomic.h"

#define RING_BYTES PETAL_SOCKET_WIDE
#define RING_PAGE 4096
#define RING_MEMORY (RING_PAGE + 2 * (size_t)RING_BYTES)

#define RING_POSITION ((UINT64_C(1) << 21) - 1)
#define RING_OPEN (UINT64_C(1) << 42)   /* the gate: the reader is awake */
#define RING_ENDED (UINT64_C(1) << 43)  /* no new bytes, for good */
#define RING_TAKING (UINT64_C(1) << 44) /* head to tail go to the kernel now */
#define RING_TAKEN (UINT64_C(1) << 45)  /* head to tail went to the kernel */
#define RING_SHUTTING (UINT64_C(1) << 46)

/* Counts are bytes of the TCP stream since its start. */
struct ring {
	_Alignas(128) struct petal_u64 word;
	struct petal_u64 base; /* the count that the unread bytes follow */
	struct petal_u64 taken_base; /* the count that the taken bytes follow */
	struct petal_u64
		since; /* ns at the oldest unread write, by ring or TCP */

	/* The reader writes these. */
	_Alignas(128) struct petal_u64 consumed; /* the count that it has read */
	struct petal_u32 no_delay; /* its socket has TCP_NODELAY */
	struct petal_u32 present;  /* it has mapped the rings */
	struct petal_u32
		closed; /* it ended the rings: 1 by closing, or RING_LENT */
};

/* A new program has inherited the socket. If the ends stay busy, they meet again. */
#define RING_LENT 2

/* The first message of a meeting. The memfd comes with it. */
struct ring_hello {
	uint64_t magic;
	uint64_t sent;
	uint64_t received;
	struct ends {
		uint8_t local[16];
		uint8_t remote[16];
		uint16_t local_port;
		uint16_t remote_port;
	} ends;
	uint32_t unused;
};

/* A change of anything in this file needs a new magic. */
#define RING_MAGIC UINT64_C(0x31676e6972737470) /* "ptsring1" */

static inline uint64_t ring_word(const struct ring *ring)
{
	return petal_load(&ring->word, PETAL_SEQ_CST(WORD));
}

static inline uint32_t ring_head(uint64_t word)
{
	return word & RING_POSITION;
}

static inline uint32_t ring_tail(uint64_t word)
{
	return (word >> 21) & RING_POSITION;
}

/* More than RING_BYTES means that the word is damaged. */
static inline uint32_t ring_span(uint64_t word)
{
	return (ring_tail(word) - ring_head(word)) & RING_POSITION;
}

/* Bytes that the reader may take. */
static inline uint32_t ring_unread(uint64_t word)
{
	return word & (RING_TAKING | RING_TAKEN) ? 0 : ring_span(word);
}

/* Bytes that neither the reader nor the kernel is sure to have. */
static inline uint32_t ring_held(uint64_t word)
{
	return word & RING_TAKEN ? 0 : ring_span(word);
}

static inline uint64_t ring_with(uint64_t word, uint32_t head, uint32_t tail)
{
	word &= ~(RING_TAKING | RING_TAKEN | (RING_OPEN - 1));
	return word | (head & RING_POSITION) | (tail & RING_POSITION) << 21;
}

/* The part of @size bytes at @position that lies before the ring's end. */
static inline size_t ring_piece(uint32_t position, size_t size)
{
	size_t left = RING_BYTES - position % RING_BYTES;

	return size < left ? size : left;
}

/* An honest peer cannot win so many races for the word in a row. */
#define RING_TRIES 10000

/* Inverts @flags in one step. Returns false if the peer wins all races. */
static inline bool ring_flip(struct ring *ring, uint64_t flags)
{
	uint64_t word = ring_word(ring);

	for (int i = 0; i < RING_TRIES; i++)
		if (petal_cas(&ring->word, &word, word ^ flags,
			      PETAL_SEQ_CST(WORD)))
			return true;
	return false;
}

#endif
