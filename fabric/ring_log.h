/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_RING_LOG_H
#define PETAL_FABRIC_RING_LOG_H

#include <stdbool.h>
#include <stdint.h>

#include "actors/queue.h"
#include "rings/mpsc.h"
#include "shm/segment.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: ring_log - the limits of a durable ring, and a program's view of its memory
 *
 * The memory of a durable ring is called its log. A program allocates struct petal_log as a part
 * of struct petal_ring (fabric/ring.h), so its size and its fields must not change. The layout of
 * the shared memory behind its pointers is private to the library.
 */

/* The largest number of queues in one ring. */
#define PETAL_LOG_QUEUES_MAX 24u
/*
 * The largest number of published records of one producer that petald has neither accepted nor
 * refused yet.
 */
#define PETAL_LOG_WINDOW 128u
/*
 * The number of bytes that a ring must have for each message id that a queue remembers: see
 * petal_ring_put().
 */
#define PETAL_LOG_ID_BYTES 64u
/* How many openings a ring remembers. A table of this size fits into one message between nodes. */
#define PETAL_SESSIONS_MAX 192u
/* How many of the last records of each opening a ring remembers. */
#define PETAL_SESSION_WINDOW 128u

struct petal_log_geometry {
	uint64_t ring;        /* id of the ring, 1 or higher */
	uint64_t data_bytes;  /* size of the data area; a power of two */
	uint32_t epoch;       /* the epoch of this memory, 1 or higher */
	uint32_t queue_count; /* up to PETAL_LOG_QUEUES_MAX */
	/* Position of the first record in this memory. The segment does not store this field. */
	uint64_t start_pos;
	struct petal_queue_geometry queues[PETAL_LOG_QUEUES_MAX];
};

struct petal_copies;
struct petal_log_ack;
struct petal_log_marks;
struct petal_log_noted;
struct petal_log_orders;
struct petal_log_owner;

/* The pointers by which one process uses a log. Programs may read only the field geometry. */
struct petal_log {
	struct petal_segment segment;
	struct petal_log_geometry geometry;
	struct petal_log_marks *marks;
	struct petal_log_ack *acks; /* one for each member */
	struct petal_log_orders *orders;
	struct petal_log_noted *noted;  /* two copies */
	struct petal_log_owner *owners; /* one for each opening */
	uint8_t *data;                  /* the data area */
	union {
		/* For petald: the turn of the newest copy in noted. */
		uint64_t noted_turn;
		/* For a program: its copies of taken messages; NULL: none. */
		struct petal_copies *copies;
	};
	/*
	 * Whether the memory survives the end of petald. If so, petald keeps copies of the session
	 * table in this memory.
	 */
	bool outlives;
	struct petal_mpsc ring; /* the records: see rings/mpsc.h */
	struct petal_queue queues[PETAL_LOG_QUEUES_MAX]; /* see actors/queue.h */
};

#ifdef __cplusplus
}
#endif

#endif
