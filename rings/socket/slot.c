/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The table of descriptors. A descriptor is examined only after many calls. So
 * files and short connections cost no system call, and an inherited socket is
 * treated like a new one.
 */

#include <fcntl.h>
#include <sys/mman.h>

#include "rings/socket/private.h"

#define CHUNK_BYTES (SLOT_CHUNK * sizeof(struct slot))

struct petal_u64 slot_chunks[SLOT_CHUNKS]; /* struct slot * */

struct slot *slot_make(int fd)
{
	struct slot *slot = slot_find(fd), *chunk;
	uint64_t none = 0;

	if (slot || (unsigned)fd >= SLOT_CHUNK * SLOT_CHUNKS)
		return slot;
	chunk = kernel_map(NULL, CHUNK_BYTES, -1);
	if (chunk && !petal_cas(&slot_chunks[fd / SLOT_CHUNK], &none,
				(uintptr_t)chunk, PETAL_SEQ_CST(CHUNK)))
		KERNEL(munmap, chunk, CHUNK_BYTES);
	return slot_find(fd);
}

/* Returns NULL if a read or write of @fd is no business of ours. */
struct slot *slot_for_io(int fd)
{
	struct slot *slot = process_ready() ? slot_make(fd) : NULL;

	if (!slot || PEEK(slot->kind) == SLOT_OTHER)
		return NULL;
	if (process.force && PEEK(slot->kind) != SLOT_SETTLED)
		meet_step(slot, fd);
	return slot;
}

/* Counts a call that moved bytes. Threads may lose a count, which only delays. */
void slot_moved(struct slot *slot, int fd, size_t bytes)
{
	uint32_t before = PEEK(slot->calls);
	uint32_t calls =
		before + 1 + (uint32_t)(bytes / PETAL_SOCKET_CALL_BYTES);
	uint32_t kind = PEEK(slot->kind);

	if (kind != SLOT_SETTLED) {
		POKE(slot->calls, calls);
		if (kind == SLOT_YOUNG ? calls >= PETAL_SOCKET_MEET_CALLS ||
						 board_is_common
				       : calls >= PEEK(slot->due))
			meet_step(slot, fd);
	}
	COUNT(slot, calls, 1);
}

static void stop(int fd, int reason, void (*end)(struct link *, int))
{
	struct slot *slot;
	struct link *link;

	if (!process_ready() || !(slot = slot_make(fd)))
		return;
	/* A child of vfork() may have given the number to another file. */
	if (PEEK(slot->barred) || !process_borrowed()) {
		lock_take(&process.lock);
		petal_store(&slot->barred, (uint32_t)reason,
			    PETAL_SEQ_CST(MEET));
		if (petal_load(&slot->kind, PETAL_SEQ_CST(MEET)) ==
		    SLOT_MEETING) {
			meet_withdraw(slot);
			board_reason(slot, reason);
			petal_store(&slot->kind, SLOT_SETTLED,
				    PETAL_SEQ_CST(MEET));
		}
		lock_drop(&process.lock);
	}
	link = link_lock(slot);
	if (!link)
		return;
	if (link_is_ours(link))
		end(link, reason);
	link_unlock(link);
}

/* Keeps a connection on TCP. Seen reads still drain its ring. */
void slot_bar(int fd, int reason)
{
	stop(fd, reason, link_end);
}

static void recall(struct link *link, int reason)
{
	link_end(link, reason);
	link_recall(link, 500 * MS);
}

/* The same, but first lets the peer move its bytes to the kernel, if it can. */
void slot_recall(int fd, int reason)
{
	stop(fd, reason, recall);
}

static void bequeath(struct link *link, int reason)
{
	link_end(link, reason);
	link_bequeath(link);
}

/* The same for a new program, which may never read. */
void slot_bequeath(int fd)
{
	stop(fd, PETAL_SOCKET_SHARED, bequeath);
}

/* Runs before the first read. Resets a socket whose first bytes another process has. */
void slot_check_debt(int fd)
{
	struct sockaddr nowhere = { .sa_family = AF_UNSPEC };
	struct slot *slot = slot_find(fd);
	struct stream stream;

	if ((!slot || !slot_link(slot)) &&
	    KERNEL(fcntl, fd, F_GETSIG) == LINK_DEBT &&
	    !(KERNEL(fcntl, fd, F_GETFL) & O_ASYNC) &&
	    kernel_stream(fd, &stream))
		KERNEL(connect, fd, &nowhere, sizeof(nowhere));
}

/*
 * The kernel reports a socket's error once. If @result of a call of ours is such an
 * error, the program's next read or write gets it.
 */
void slot_owe(struct slot *slot, long result)
{
	if (slot && (result == -ECONNRESET || result == -ETIMEDOUT ||
		     result == -ECONNABORTED))
		POKE(slot->error, (uint32_t)-result);
}

/* Keeps a connection on TCP, and empties its rings for an unseen user. */
void slot_hand_over(int fd, int reason)
{
	stop(fd, reason, link_hand_over);
}

static void clear(struct slot *slot, void (*end)(struct link *))
{
	struct link *link;

	if (petal_load(&slot->kind, PETAL_SEQ_CST(MEET)) > SLOT_OTHER) {
		lock_take(&process.lock);
		meet_withdraw(slot);
		petal_store(&slot->kind, SLOT_OTHER, PETAL_SEQ_CST(MEET));
		lock_drop(&process.lock);
	}
	link = link_lock(slot);
	if (link) {
		end(link);
		link_unlock(link);
	}
	board_remove(slot);
	if (PEEK(slot->is_set))
		epoll_hold(petal_swap(&slot->is_set, 0, PETAL_SEQ_CST(EPOLL)),
			   -1);
	POKE(slot->life, PEEK(slot->life) + 1);
	POKE(slot->epoll_set, 0);
	POKE(slot->epoll_events, 0);
	POKE(slot->calls, 0);
	POKE(slot->due, 0);
	POKE(slot->readers, 0);
	POKE(slot->writers, 0);
	POKE(slot->barred, 0);
	POKE(slot->error, 0);
	petal_store(&slot->kind, SLOT_YOUNG, PETAL_SEQ_CST(MEET));
}

/* Runs before the program closes @fd. */
void slot_close(int fd)
{
	struct slot *slot = process_ready() ? slot_find(fd) : NULL;
	bool matters;

	if (!slot)
		return;
	/* A child of vfork() must not clear its parent's slot. */
	matters = PEEK(slot->kind) > SLOT_OTHER || PEEK(slot->epoll_set) ||
		  PEEK(slot->is_set) || PEEK(slot->barred) ||
		  PEEK(slot->readers) || PEEK(slot->writers);
	if (!matters || !process_borrowed())
		clear(slot, link_close);
}

void slot_close_range(unsigned first, unsigned last)
{
	if (!process_ready() || process_borrowed())
		return;
	last = LEAST(last, SLOT_CHUNK * SLOT_CHUNKS - 1);
	for (unsigned fd = first; fd <= last; fd++) {
		struct slot *slot = slot_find((int)fd);

		if (slot)
			clear(slot, link_close);
		else
			fd |= SLOT_CHUNK - 1;
	}
}

/* Runs when the kernel has handed out @fd. Its last close may have been unseen. */
void slot_opened(int fd)
{
	struct slot *slot = process_ready() ? slot_find(fd) : NULL;

	if (process_ready())
		filter_try();
	if (slot && (PEEK(slot->kind) <= SLOT_OTHER || !process_borrowed()))
		clear(slot, link_lose);
}

/* Runs after dup(). The copy can drain what the ring of @fd still holds. */
void slot_copied(int fd, int copy)
{
	struct slot *from, *to;

	if (!process_ready() || process_borrowed())
		return;
	from = slot_make(fd);
	to = slot_make(copy);
	if (!from || !to)
		return;
	clear(to, link_lose);
	POKE(to->is_checked, false);
	petal_store(&to->barred, PETAL_SOCKET_SHARED, PETAL_SEQ_CST(MEET));
	petal_store(&to->is_set,
		    petal_load(&from->is_set, PETAL_SEQ_CST(EPOLL)),
		    PETAL_SEQ_CST(EPOLL));
	if (petal_load(&to->is_set, PETAL_SEQ_CST(EPOLL)))
		epoll_hold(petal_load(&to->is_set, PETAL_SEQ_CST(EPOLL)), 1);
	link_copy(from, to, copy);
}

/* Rows, meetings and sleeping threads belong to the parent. */
void slot_forked(void)
{
	for (int i = 0; i < SLOT_CHUNKS; i++) {
		struct slot *chunk = pointer_in(PEEK(slot_chunks[i]));

		for (int j = 0; chunk && j < SLOT_CHUNK; j++) {
			struct slot *slot = &chunk[j];

			if (petal_load(&slot->kind, PETAL_SEQ_CST(MEET)) <=
				    SLOT_OTHER &&
			    !petal_load(&slot->readers, PETAL_SEQ_CST(SLEEP)) &&
			    !petal_load(&slot->writers, PETAL_SEQ_CST(SLEEP)))
				continue;
			petal_store(&slot->row, 0, PETAL_SEQ_CST(ROW));
			petal_store(&slot->writers, 0, PETAL_SEQ_CST(SLEEP));
			petal_store(&slot->readers, 0, PETAL_SEQ_CST(SLEEP));
			petal_store(&slot->due, 0, PETAL_SEQ_CST(MEET));
			petal_store(&slot->calls, 0, PETAL_SEQ_CST(MEET));
			petal_store(&slot->kind,
				    slot_link(slot) ? SLOT_SETTLED : SLOT_YOUNG,
				    PETAL_SEQ_CST(MEET));
		}
	}
}
