/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_SHM_ARENA_H
#define PETAL_SHM_ARENA_H

#include <stdbool.h>
#include <stdint.h>

#include "shm/extent.h"
#include "shm/ledger.h"
#include "shm/ref.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: arena - allocator for buffers of any size in shared memory
 *
 *    private to the owner         shared
 *    +---------------------+      +---------------------------------------+
 *    | jemalloc: what is   |      | ledger: who holds which buffer        |
 *    | free, how it is cut |      +---------------------------------------+
 *    | per buffer: offset, |      | range: buffers, and nothing else      |
 *    | bytes               |      |                                       |
 *    +---------------------+      +---------------------------------------+
 *
 * An arena lets processes pass large messages without copying them. Only one
 * process, the arena's owner, allocates buffers, by petal_arena_loan(). The
 * owner fills a buffer, and sends the buffer's ref (shm/ref.h) to other
 * processes, the receivers. Each receiver reads the buffer in place, and then
 * drops it or forwards it to another process (shm/ledger.h). When no process
 * holds a buffer any more, the next call of petal_arena_loan() or
 * petal_arena_collect() frees its memory for other buffers.
 *
 * Always true: the range, which is the shared memory that the arena manages,
 * contains only buffers. The allocator's data is in private memory of the
 * owner, where other processes can neither damage nor read it.
 *
 * Library: the owner must be linked with libpetalith-arena.so, but receivers
 * need only libpetalith.so. libpetalith-arena.so contains its own jemalloc,
 * which does not replace the malloc() and free() of the program. The
 * environment variable MALLOC_CONF does not change the settings of the arena's
 * jemalloc. dlopen() cannot load libpetalith-arena.so, because this jemalloc
 * uses static thread-local storage.
 *
 * Sizes: a buffer has at least 1 byte, and is at least one page smaller than
 * the range. The allocator rounds each size up to a size class, which is at
 * most a quarter larger. A buffer of more than 14 KiB is aligned to 4 KiB. A
 * smaller buffer begins at the start of a granule, the unit into which the
 * ledger divides the range. A buffer of four pages or more takes one additional
 * page, and smaller ones lie in slabs of a few pages. These are jemalloc's
 * pages, which have 64 KiB in Debian's build for aarch64.
 *
 * Old contents: a new buffer may still contain bytes of an earlier buffer, and
 * the receivers of the new buffer can read these bytes. If the option "clear"
 * is set, petal_arena_loan() zeroes each new buffer. If "clear" is not set, the
 * call zeroes only the bytes between the end of the buffer and the end of its
 * last granule.
 *
 * Growth: if the segment can grow (shm/extent.h), the arena's owner must also
 * be the keeper, the process that adds and frees the segment's extents.
 * petal_arena_loan() adds memory for the extents in which the new buffer lies.
 * Processes that hold a buffer need not pin its extents, because the ledger
 * shows which buffers are in use. Refs, pointers and mappings stay valid when
 * the arena grows or shrinks.
 *
 * Threads: only one thread at a time may call functions of an arena.
 *
 * Fork: a child of the owner gets -EPERM from petal_arena_loan(), because
 * otherwise parent and child could loan the same bytes to different receivers.
 *
 * Crash: when the owner dies, the allocator's data is lost, so no other process
 * can loan buffers from this range. The receivers keep their buffers until they
 * drop them. When petal_ledger_held() shows that no process holds a buffer any
 * more, the program can free the whole range. If the segment can grow, the next
 * keeper of its extents must then retire and reclaim all LIVE extents of the
 * range.
 */

#define PETAL_ARENA_GRANULE_BYTES_MAX 2048u

struct petal_arena; /* private to the owner */

struct petal_arena_options {
	void *base;     /* start of the range, aligned to 4 KiB */
	uint64_t bytes; /* size of the mapped part of the range */
	/* the range's ledger, in which this process has a seat */
	struct petal_ledger *ledger;
	bool clear; /* zero each new buffer */
	/*
	 * the segment's extents, of which this process is the keeper; NULL: the
	 * segment cannot grow
	 */
	struct petal_extents *extents;
};

/* Counters of an arena, and the use of its memory. */
struct petal_arena_usage {
	uint64_t loaned_buffers; /* buffers that are not freed yet */
	uint64_t loaned_bytes;   /* sum of their requested sizes */
	/* sum of their sizes, rounded up to size classes */
	uint64_t rounded_bytes;
	uint64_t range_bytes; /* size of the mapped part of the range */
	uint64_t loans;       /* allocated buffers, in total */
	uint64_t returns;     /* freed buffers, in total */
	uint64_t refusals;    /* failed calls of petal_arena_loan() */
	/* refusals although enough memory was free, but in pieces */
	uint64_t torn_refusals;
};

/**
 * petal_arena_open() - create an arena, and become its owner
 * @options: the range and its ledger. All objects that this struct points to
 *	must stay valid until petal_arena_close().
 *
 * If the segment can grow, @options->bytes may include addresses that have no
 * memory yet.
 *
 * Return: 0.
 * -EINVAL: @options->base is not aligned; @options->bytes is 0, or larger than
 * the ledger's range; this process has no seat in the ledger; the granules are
 * larger than PETAL_ARENA_GRANULE_BYTES_MAX; or the range is not inside the
 * segment of @options->extents.
 * -EBUSY: an extent of the range has memory already, so another part of the
 * program may be using that extent.
 * -EEXIST: the ledger already has an owner, or had one that died.
 * -ENOMEM: no memory for the private data.
 * -ENOSYS: this build uses a version of jemalloc that cannot keep its own data
 * out of the range.
 */
int petal_arena_open(const struct petal_arena_options *options,
		     struct petal_arena **ret_arena);

/**
 * petal_arena_loan() - allocate a buffer, which the owner then holds
 * @bytes: size of the buffer
 * @ret_ref: ref of the buffer, for the receivers
 * @ret_buffer: address of the buffer in this process
 *
 * The caller fills the buffer, grants it to the receivers by
 * petal_ledger_share() or petal_ledger_forward(), and publishes the ref in a
 * ring.
 *
 * Return: 0.
 * -EINVAL: @bytes is 0.
 * -EMSGSIZE: @bytes is more than the size of the range.
 * -ENOBUFS: all entries of the ledger are in use.
 * -ENOSPC: no free piece of the range is large enough.
 * -EPERM: this process is a child of the owner.
 * -PETAL_EFENCED: the segment can grow, but this process is not the keeper of
 * its extents any more.
 * Other errors mean that the segment could not grow, and come from
 * petal_extent_add_at().
 */
int petal_arena_loan(struct petal_arena *arena, uint64_t bytes,
		     struct petal_ref *ret_ref, void **ret_buffer);

/**
 * petal_arena_drop() - drop a buffer, and free it if no other process holds it
 *
 * Return: 0.
 * -EPERM: this process is a child of the owner.
 * Other errors come from petal_ledger_drop().
 */
int petal_arena_drop(struct petal_arena *arena, struct petal_ref ref);

/**
 * petal_arena_collect() - free the buffers that no process holds any more
 * @all: true: check every buffer; false: check only the buffers that the ledger
 *	lists as dropped. After a crash, some dropped buffers may be missing
 *	from this list.
 * @ret_count: number of freed buffers; may be NULL
 *
 * A program need not call this function, because petal_arena_loan() also frees
 * the buffers that no process holds.
 *
 * Return: 0.
 * -EPERM: this process is a child of the owner.
 */
int petal_arena_collect(struct petal_arena *arena, bool all,
			uint64_t *ret_count);

/**
 * petal_arena_grow() - tell the arena that the caller has mapped more of the
 * range
 * @bytes: new size of the mapped part of the range
 *
 * Return: 0.
 * -EINVAL: @bytes is less than before, or more than the ledger's range.
 * -EPERM: this process is a child of the owner.
 */
int petal_arena_grow(struct petal_arena *arena, uint64_t bytes);

/**
 * petal_arena_shrink() - free all extents that contain no buffer
 * @ret_bytes: size of the freed memory; may be NULL
 *
 * The call first frees all buffers that no process holds. If the segment has no
 * extents, the call does nothing else. Call this function after a peak in
 * memory use, and not for each message, because the kernel may need much time
 * to free the extents.
 *
 * Return: 0.
 * -EPERM: this process is a child of the owner.
 * Other errors come from petal_extent_reclaim(), and the caller may then repeat
 * the call.
 */
int petal_arena_shrink(struct petal_arena *arena, uint64_t *ret_bytes);

/**
 * petal_arena_usage() - read the arena's counters, and how much memory it uses
 */
void petal_arena_usage(const struct petal_arena *arena,
		       struct petal_arena_usage *ret_usage);

/**
 * petal_arena_close() - free the allocator's private data
 *
 * The receivers keep their buffers, but the memory of dropped buffers is not
 * reused any more. In a child of the owner, this call frees only the child's
 * copy of the private data.
 */
void petal_arena_close(struct petal_arena *arena);

#ifdef __cplusplus
}
#endif

#endif
