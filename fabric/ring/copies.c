/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies each message that this process takes. A lease may last for hours. If
 * the taker read the message in place, the ring would have to keep all memory
 * from there on. A copied message can be carried forward
 * (fabric/protocol/primary/compaction.h).
 *
 * A copy lies in a cell. There is a pool of cells for each power of two, and a
 * pool uses its cells in turn. A cell is free again when its lease has ended.
 * If leases keep more than half of the cells, the pool doubles. So a take looks
 * at two cells on average, at most.
 *
 *    [ read-only view: the taker ]     [ writable view: this library ]
 *                  \_______ the same pages _______/
 *
 * The memory stays until the ring is closed, because a taker may still read a
 * message whose lease has ended without its knowledge. If the kernel gives no
 * memory, the message is read in place.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "fabric/ring/private.h"
#include "fabric/log/txn.h"

/* The payload begins at a cache line, and the trace is in front of it. */
#define BEFORE_BYTES 64u
#define CELL_SHIFT_MIN 8u
#define CELL_SHIFT_MAX 24u
#define POOLS (CELL_SHIFT_MAX - CELL_SHIFT_MIN + 1)
/* A worker has at most as many messages at once (actors/batch.h). */
#define FIRST_CELLS 64u
/* A pool of long cells begins with fewer, but with one at least. */
#define FIRST_BYTES (512u << 10)

static_assert(PETAL_LOG_RECORD_BYTES_MAX <= UINT64_C(1) << CELL_SHIFT_MAX &&
		      BEFORE_BYTES <= PETAL_RECORD_DURABLE_BYTES,
	      "the longest message has a cell");

struct cell {
	uint8_t *bytes;
	uint8_t *shown; /* the read-only view */
	struct petal_queue_lease lease;
	uint32_t queue; /* 0: the cell was never used */
	/* The number of cells in the mapping that begins here; 0: none begins. */
	uint32_t mapped;
};

struct pool {
	struct cell *cells;
	uint32_t count;
	uint32_t next;
	uint32_t held; /* cells that the present turn has skipped */
};

#define RUN_RECORDS 64u

struct petal_copies {
	struct pool pools[POOLS];
	struct ring_verified verified[PETAL_LOG_QUEUES_MAX];
	struct ring_verified in_runs[RUN_RECORDS];
};

/*
 * Returns a read-only view. Some emulators cannot make a second view, and the
 * taker then gets the writable one.
 */
static uint8_t *show(uint8_t *memory, size_t bytes)
{
	uint8_t *shown = mremap(memory, 0, bytes, MREMAP_MAYMOVE);

	if (shown == MAP_FAILED)
		return memory;
	mprotect(shown, bytes, PROT_READ);
	return shown;
}

static uint32_t first_count(unsigned shift)
{
	uint32_t count = FIRST_BYTES >> shift;

	if (count > FIRST_CELLS)
		return FIRST_CELLS;
	return count == 0 ? 1 : count;
}

static int grow(struct pool *pool, unsigned shift)
{
	uint32_t more = pool->count == 0 ? first_count(shift) : pool->count;
	size_t bytes = (size_t)more << shift;
	struct cell *cells = reallocarray(
		pool->cells, (size_t)pool->count + more, sizeof(*cells));
	uint8_t *memory, *shown;

	if (cells == NULL)
		return -ENOMEM;
	pool->cells = cells;
	memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE,
		      MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (memory == MAP_FAILED)
		return -ENOMEM;
	shown = show(memory, bytes);
	for (size_t i = 0; i < more; i++)
		cells[pool->count + i] = (struct cell){
			.bytes = memory + (i << shift),
			.shown = shown + (i << shift),
			.mapped = i == 0 ? more : 0,
		};
	pool->count += more;
	return 0;
}

/* Returns NULL if the pool has to grow, and there is no memory for that. */
static struct cell *free_cell(struct petal_log *log, unsigned shift)
{
	struct pool *pool = &log->copies->pools[shift - CELL_SHIFT_MIN];

	for (;; pool->held++) {
		struct cell *cell;

		if (pool->next == pool->count) {
			bool is_short = pool->count == 0 ||
					pool->held > pool->count / 2;

			pool->held = 0;
			if (!is_short) {
				pool->next = 0;
			} else if (grow(pool, shift) < 0) {
				pool->next = 0;
				return NULL;
			}
		}
		cell = &pool->cells[pool->next++];
		if (cell->queue == 0 ||
		    !petal_queue_is_held(&log->queues[cell->queue - 1],
					 &cell->lease))
			return cell;
	}
}

/* Returns the power of two of the smallest cell for a message. */
static unsigned shift_of(uint32_t length)
{
	uint64_t last = ((uint64_t)length + BEFORE_BYTES - 1) |
			((1u << CELL_SHIFT_MIN) - 1);

	return 64 - (unsigned)__builtin_clzll(last);
}

void ring_copies_open(struct petal_ring *ring)
{
	ring->log.copies = calloc(1, sizeof(*ring->log.copies));
}

struct ring_verified *ring_copies_verified(struct petal_ring *ring,
					   uint32_t queue)
{
	return ring->log.copies == NULL
		       ? NULL
		       : &ring->log.copies->verified[queue - 1];
}

struct ring_verified *ring_copies_verified_in_run(struct petal_ring *ring,
						  uint64_t lsn)
{
	return ring->log.copies == NULL
		       ? NULL
		       : &ring->log.copies->in_runs[lsn % RUN_RECORDS];
}

void ring_copy(struct petal_ring *ring, struct petal_message *message)
{
	const struct petal_queue_lease lease = { message->ordinal,
						 message->lease };
	unsigned shift = shift_of(message->length);
	struct cell *cell;
	uint8_t *to;

	if (ring->log.copies == NULL || shift > CELL_SHIFT_MAX)
		return;
	cell = free_cell(&ring->log, shift);
	if (cell == NULL)
		return;
	to = cell->bytes + BEFORE_BYTES;
	memcpy(to, message->bytes, message->length);
	if (message->trace != NULL)
		memcpy(to - sizeof(*message->trace), message->trace,
		       sizeof(*message->trace));
	if (!petal_queue_leave(&ring->log.queues[message->queue - 1], &lease))
		return;
	cell->queue = message->queue;
	cell->lease = lease;
	message->bytes = cell->shown + BEFORE_BYTES;
	if (message->trace != NULL)
		message->trace = petal_txn_trace(message->bytes);
}

static void close_pool(struct pool *pool, unsigned shift)
{
	for (uint32_t i = 0; i < pool->count; i += pool->cells[i].mapped) {
		const struct cell *cell = &pool->cells[i];
		size_t bytes = (size_t)cell->mapped << shift;

		if (cell->shown != cell->bytes)
			munmap(cell->shown, bytes);
		munmap(cell->bytes, bytes);
	}
	free(pool->cells);
}

void ring_copies_close(struct petal_ring *ring)
{
	for (unsigned i = 0; ring->log.copies != NULL && i < POOLS; i++)
		close_pool(&ring->log.copies->pools[i], CELL_SHIFT_MIN + i);
	free(ring->log.copies);
	ring->log.copies = NULL;
}
