/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_PROMISE_H
#define PETAL_FABRIC_REPLICA_STORAGE_PROMISE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/**
 * DOC: promise - the epochs below which a node does not go
 *
 * A member that answers FENCED(e) has promised to take no part in an epoch of
 * that ring below e. It must keep the promise after a crash of its host, too.
 * So the promise is durable before the answer is sent (I1).
 *
 * The file also names logs by which the node must not speak any more. The
 * journal gave them up for want of room, or their ring was deleted, or the node
 * was replaced in it. The journal may still have a part of such a log, without
 * its beginning (fabric/protocol/replication/runs.h).
 *
 * A new file may take the place of a lost one, and its promises are lost, too.
 * So the file says that it is new until petal_promise_settle(), over any number
 * of restarts. A file with one unreadable block counts as new, too.
 *
 *    the file "promise"
 *    byte 0                   4096                  8192
 *    +------------------------+---------------------+
 *    | head 32, 16 a ring     | the same            |   written in turns
 *    +------------------------+---------------------+
 *
 * With more than 128 entries, the file has version 2, and two wide copies take the place of the
 * blocks. Older releases refuse it. A wide copy has the same head, whose CRC covers its first
 * 4 KiB. Its last four bytes are a CRC of all others. The file gets version 1 again at a later
 * start, if the entries fit.
 *
 * Always true: one of the two blocks is whole. If both are whole, the one
 * with the higher sequence has every promise for which petal_promise_flush()
 * returned 0.
 *
 * Threads: one. Flush blocks for one synchronous write of a block.
 *
 * Crash: the block that was being written is torn, and the other one counts.
 *
 * Failure: after a failed write, nothing is promised any more.
 *
 * The promises have a file of their own, because the journal may be full or
 * frozen.
 */

#define PETAL_PROMISE_FILE "promise"
#define PETAL_PROMISE_BLOCK_BYTES 4096u
#define PETAL_PROMISE_NARROW_MAX 128u /* rings in a block */
#define PETAL_PROMISE_RINGS_MAX 2048u
#define PETAL_PROMISE_WIDE_BYTES \
	((size_t)9 * PETAL_PROMISE_BLOCK_BYTES) /* a wide copy */

struct petal_promise_ring {
	uint64_t ring;
	uint32_t epoch;
	/* Runs up to this one must not speak; 0: all may. */
	uint32_t silent_run;
};

struct petal_promise {
	int fd;
	/*
	 * Writes a block durably. It may give up with -EAGAIN: see daemon/storage/promise_writer.h.
	 */
	int (*put)(void *self, const void *block, size_t length, int64_t offset,
		   bool is_patient);
	void *put_self;
	int failed; /* 0, or the error after which nothing is written */
	bool dirty;
	bool forgetful; /* promises may have been lost */
	bool wants_wide;
	unsigned wide_copies; /* of the file: 0, 1 (only the second one) or 2 */
	uint32_t count;
	uint64_t sequence; /* of the newest block */
	struct petal_promise_ring
		rings[PETAL_PROMISE_RINGS_MAX]; /* sorted by id */
};

/**
 * petal_promise_read() - take the promises from the bytes of the file
 * @promise: all zero, except for fd, put and put_self
 *
 * Return: 0; -PETAL_ECORRUPT: neither block is whole; -PETAL_EVERSION.
 */
int petal_promise_read(struct petal_promise *promise, const void *bytes,
		       size_t length);

/**
 * petal_promise_begin() - write both blocks of a new file
 * @promise: as above
 *
 * Return: 0, or the error of put.
 */
int petal_promise_begin(struct petal_promise *promise);

/**
 * petal_promise_epoch() - the epoch that was promised for a ring; 0: none
 */
uint32_t petal_promise_epoch(const struct petal_promise *promise,
			     uint64_t ring);

/**
 * petal_promise_raise() - promise an epoch; the next flush makes it durable
 * @ring: not 0
 *
 * The same epoch may be promised again.
 *
 * Return: 0; -ESTALE: a higher epoch was promised; -ENOSPC: there are
 * PETAL_PROMISE_RINGS_MAX rings already.
 */
int petal_promise_raise(struct petal_promise *promise, uint64_t ring,
			uint32_t epoch);

/**
 * petal_promise_silence() - promise not to speak by a run, nor by earlier ones
 *
 * The next flush makes it durable.
 *
 * Return: 0; -ENOSPC: there are PETAL_PROMISE_RINGS_MAX rings already.
 */
int petal_promise_silence(struct petal_promise *promise, uint64_t ring,
			  uint32_t run);

/**
 * petal_promise_silent() - the last run that was silenced; 0: none
 */
uint32_t petal_promise_silent(const struct petal_promise *promise,
			      uint64_t ring);

/**
 * petal_promise_flush() - make all promises durable
 *
 * Return: 0; -PETAL_EDISK: a write has failed, now or earlier. Then answer
 * nobody. -EAGAIN: the disk hangs.
 */
int petal_promise_flush(struct petal_promise *promise);

/**
 * petal_promise_try() - the same, but -EAGAIN comes after some milliseconds
 */
int petal_promise_try(struct petal_promise *promise);

/**
 * petal_promise_settle() - lost promises do not matter any more
 *
 * Call it when the node knows, for each ring, an epoch that is at least as late
 * as any that it may have promised. If the write fails, the next start finds
 * the file new again.
 */
void petal_promise_settle(struct petal_promise *promise);

/**
 * petal_promise_doubt() - undo petal_promise_settle(), because it came too early
 */
void petal_promise_doubt(struct petal_promise *promise);

/**
 * petal_promise_forget() - a ring was deleted; the next flush frees its place
 */
void petal_promise_forget(struct petal_promise *promise, uint64_t ring);

#endif
