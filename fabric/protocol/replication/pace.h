/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_REPLICATION_PACE_H
#define PETAL_FABRIC_PROTOCOL_REPLICATION_PACE_H

#include "fabric/log/log.h"

/**
 * DOC: pace - the size of a batch for a slow or shared disk
 *
 * A disk shows progress only when a write ends. A slow disk with a large batch would look like a
 * disk that hangs. So the size of a batch follows the speed of the disk.
 *
 * A disk also serves writes in order, so a put at disk2 waits for each write before it, and a busy
 * ring at mem2 would write megabytes at a time. So while one ring of a node waits for the disk, the
 * other rings and the backlog yield: they write short pieces, one at a time. A piece is longer
 * only if the writer would otherwise fall below PETAL_PACE_YIELD_RATE.
 *
 * Rejected: pieces that follow the disk's latency. Nodes that share a disk take each other's pieces
 * for latency, and outbid each other.
 *
 * The functions do no I/O.
 */

#define PETAL_PACE_BYTES_MIN (UINT64_C(64) << 10)
#define PETAL_PACE_BYTES_FIRST (UINT64_C(256) << 10)
#define PETAL_PACE_NS UINT64_C(1500000000) /* the longest time for a batch */
#define PETAL_PACE_YIELD_NS UINT64_C(1000000000)   /* after a ring has waited */
#define PETAL_PACE_YIELD_RATE (UINT64_C(32) << 20) /* bytes a second */

/**
 * petal_pace_next() - adapt the size of batches after writes have ended
 * @bytes: the size until now
 * @ended_bytes: the size of these writes
 * @took_ns: the time for which the disk had ended no write before
 */
static inline uint64_t petal_pace_next(uint64_t bytes, uint64_t ended_bytes,
				       uint64_t took_ns)
{
	/* A short write proves little, so the size grows in steps. */
	uint64_t fits = took_ns < PETAL_PACE_NS / 4
				? 4 * ended_bytes
				: ended_bytes * PETAL_PACE_NS / took_ns;

	if (took_ns > PETAL_PACE_NS)
		bytes = bytes / 2 < fits ? bytes / 2 : fits;
	else if (fits > bytes)
		bytes = fits;
	if (bytes < PETAL_PACE_BYTES_MIN)
		return PETAL_PACE_BYTES_MIN;
	return bytes < PETAL_LOG_BATCH_BYTES ? bytes : PETAL_LOG_BATCH_BYTES;
}

/**
 * petal_pace_piece() - adapt the length of pieces, after one has taken @took_ns
 *
 * The steps are small, so that a single slow write changes little.
 */
static inline uint64_t petal_pace_piece(uint64_t bytes, uint64_t took_ns)
{
	if (took_ns > bytes * UINT64_C(1000000000) / PETAL_PACE_YIELD_RATE)
		bytes += bytes / 8;
	else
		bytes -= bytes / 8;
	if (bytes < PETAL_PACE_BYTES_MIN)
		return PETAL_PACE_BYTES_MIN;
	return bytes < PETAL_LOG_BATCH_BYTES ? bytes : PETAL_LOG_BATCH_BYTES;
}

/**
 * petal_pace_batch() - petal_log_batch() with a lower limit
 * @bytes: the limit, unless the first record is longer; 0: no lower limit
 */
static inline struct petal_record_cursor
petal_pace_batch(const struct petal_log *log,
		 const struct petal_record_cursor *from,
		 const struct petal_record_cursor *end, uint64_t bytes)
{
	const struct petal_record *first = (void *)petal_log_at(log, from->pos);
	struct petal_record_cursor to = *from;
	uint64_t extent;

	if (bytes == 0 || end->pos - from->pos <= bytes)
		return petal_log_batch(log, from, end);
	extent = petal_record_extent(first->length);
	petal_log_walk(log, &to, from->pos + (extent > bytes ? extent : bytes));
	return to;
}

#endif
