/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The life of a link: one end's hold on the rings of a connection.
 *
 * Either end may end the rings. Each end then takes back what it wrote, and
 * drains what it was sent. The link goes away when both rings are empty.
 */

#include <fcntl.h>
#include <netinet/in.h>
#include <sys/mman.h>
#include <sys/resource.h>

#include "rings/socket/private.h"

#define LONELY_CALLS 8192
#define CLOSE_RECALL (100 * MS)
#define HAND_OVER_RECALL (500 * MS)

struct link links[PETAL_SOCKET_LINKS];
link_set link_used;
struct petal_u32 link_count;

static struct petal_u32 wide_count;

/* Rings get a 64th of a limited address space, and no locked memory. */
bool link_is_affordable(void)
{
	uint64_t count = petal_load(&link_count, PETAL_SEQ_CST(MEMBERS));
	struct rlimit limit = { 0 };

	return count < PETAL_SOCKET_LINKS && !PEEK(process.locks_memory) &&
	       !KERNEL(prlimit64, 0, RLIMIT_AS, 0, &limit) &&
	       (count + 1) * RING_MEMORY <= limit.rlim_cur / 64;
}

/* Maps the start of shared memory once more, at @at or anywhere. */
static void *map_again(void *memory, size_t size, void *at)
{
	long copy = KERNEL(mremap, memory, 0, size,
			   MREMAP_MAYMOVE | (at ? MREMAP_FIXED : 0), at);

	return copy > 0 ? pointer_in((uint64_t)copy) : NULL;
}

/* Takes over @memory, which may be NULL. */
static bool adopt(struct link *link, void *memory)
{
	void *page = memory ? map_again(memory, RING_PAGE, link->page) : NULL;

	if (page) {
		link->page = page;
		link->memory = memory;
	} else if (memory) {
		KERNEL(munmap, memory, RING_MEMORY);
	}
	return page;
}

/* Returns a free link, locked. The caller holds the process's lock. */
static struct link *find_free(void)
{
	for (struct link *link = links; link < links + PETAL_SOCKET_LINKS;
	     link++) {
		if (!link_in(link_used, link)) {
			lock_take(&link->lock);
			return link;
		}
	}
	return NULL;
}

static void attach(struct link *link, struct slot *slot, int fd, int side)
{
	struct ring *rings = (struct ring *)(void *)link->page;
	unsigned char *bytes = link->memory + RING_PAGE;

	memset(&link->heir, 0, sizeof(*link) - offsetof(struct link, heir));
	link->fd = fd;
	link->cookie = kernel_cookie(fd);
	link->print = 0;
	link->out = &rings[side];
	petal_store(&link->in, (uintptr_t)&rings[!side], PETAL_SEQ_CST(LINK));
	link->out_bytes = bytes + (size_t)side * RING_BYTES;
	link->in_bytes = bytes + (size_t)!side * RING_BYTES;
	petal_store(&link->patience, LINK_PATIENCE, PETAL_SEQ_CST(PROMISE));
	petal_store(&link->slot, (uintptr_t)slot, PETAL_SEQ_CST(LINK));
	link_mark(link_used, link, true);
	petal_add(&link_count, 1, PETAL_SEQ_CST(MEMBERS));
	petal_store(&slot->kind, SLOT_SETTLED, PETAL_SEQ_CST(MEET));
	petal_store(&slot->link, (uintptr_t)link, PETAL_SEQ_CST(LINK));
}

void link_read_options(struct link *link)
{
	/* The kernel counts its own overhead in the buffer's size. */
	int buffer = kernel_option(link->fd, SOL_SOCKET, SO_SNDBUF);

	link->room = LEAST((uint32_t)buffer / 2, RING_BYTES);
	link->says_inq = kernel_option(link->fd, IPPROTO_TCP, TCP_INQ);
	petal_store(&link_inbound(link)->no_delay,
		    kernel_option(link->fd, IPPROTO_TCP, TCP_NODELAY),
		    PETAL_SEQ_CST(NOTES));
}

/* The caller holds the process's lock. */
bool link_open(struct slot *slot, int fd, const struct ends *ends, int memfd,
	       int side)
{
	struct link *link = find_free();
	bool mapped;

	if (!link)
		return false;
	mapped = adopt(link, kernel_map(NULL, RING_MEMORY, memfd));
	if (mapped) {
		/* A core dump would fill in every page. */
		KERNEL(madvise, link->memory, RING_MEMORY, MADV_DONTDUMP);
		link->ends = *ends;
		attach(link, slot, fd, side);
		link_read_options(link);
		link->lonely = side;
		petal_store(&link_inbound(link)->present, 1,
			    PETAL_SEQ_CST(NOTES));
		if (process.force) {
			gate_heat(link);
			gate_open(link);
		}
	}
	lock_drop(&link->lock);
	return mapped;
}

/* Gives the copy of a descriptor a link of its own to the same rings. */
void link_copy(struct slot *from, struct slot *to, int fd)
{
	struct link *old, *link;

	if (!slot_link(from))
		return;
	lock_take(&process.lock);
	old = link_lock(from);
	link = old ? find_free() : NULL;
	if (link) {
		if (adopt(link, map_again(old->memory, RING_MEMORY, NULL))) {
			attach(link, to, fd, old->out > link_inbound(old));
			link->heir = true;
			gate_heat(link);
		}
		lock_drop(&link->lock);
	}
	if (old)
		link_unlock(old);
	lock_drop(&process.lock);
}

/* Waits look at the first page without a lock, so zeros replace it. */
static void release(struct link *link)
{
	kernel_map(link->page, RING_PAGE, -1);
	KERNEL(munmap, link->memory, RING_MEMORY);
	gate_cool(link);
	if (link->wide)
		petal_add(&wide_count, MINUS_ONE, PETAL_SEQ_CST(MEMBERS));
	petal_store(&link_slot(link)->link, 0, PETAL_SEQ_CST(LINK));
	petal_store(&link->slot, 0, PETAL_SEQ_CST(LINK));
	link_mark(link_used, link, false);
	petal_add(&link_count, MINUS_ONE, PETAL_SEQ_CST(MEMBERS));
}

/* Returns the slot's link, locked, or NULL. */
struct link *link_lock(struct slot *slot)
{
	struct link *link = slot_link(slot);

	if (!link)
		return NULL;
	lock_take(&link->lock);
	if (link_slot(link) == slot)
		return link;
	lock_drop(&link->lock);
	return NULL;
}

static bool is_spent(const struct link *link)
{
	uint64_t in = ring_word(link_inbound(link)), out;

	if (!(in & RING_ENDED) || ring_held(in) ||
	    petal_load(&link->promised, PETAL_SEQ_CST(PROMISE)))
		return false;
	out = ring_word(link->out);
	return link->heir || (out & RING_ENDED && !ring_held(out));
}

static bool has_rings(const struct slot *slot)
{
	const struct petal_socket_row *row = slot_row(slot);

	return row && (row->reason == PETAL_SOCKET_RING ||
		       row->reason == PETAL_SOCKET_NO_SPIN ||
		       row->reason == PETAL_SOCKET_NO_PEER);
}

static void mark_ended(struct link *link, int reason)
{
	if (reason && has_rings(link_slot(link)))
		board_reason(link_slot(link), reason);
	petal_or(&link->out->word, RING_ENDED, PETAL_SEQ_CST(WORD));
	petal_or(&link_inbound(link)->word, RING_ENDED, PETAL_SEQ_CST(WORD));
}

/* The peer may have withdrawn its offer before it heard of our visit. */
static void await_peer(struct link *link)
{
	if (petal_load(&link->out->present, PETAL_SEQ_CST(NOTES))) {
		link->lonely = 0;
		if (has_rings(link_slot(link)))
			board_reason(link_slot(link), link_reason());
	} else if (++link->lonely == LONELY_CALLS) {
		mark_ended(link, 0);
		petal_store(&link_slot(link)->due,
			    2 * petal_load(&link_slot(link)->calls,
					   PETAL_SEQ_CST(MEET)),
			    PETAL_SEQ_CST(MEET));
		petal_store(&link_slot(link)->kind, SLOT_MEETING,
			    PETAL_SEQ_CST(MEET));
	}
}

static bool is_lent(const struct link *link)
{
	return petal_load(&link->out->closed, PETAL_SEQ_CST(NOTES)) ==
		       RING_LENT ||
	       petal_load(&link_inbound(link)->closed, PETAL_SEQ_CST(NOTES)) ==
		       RING_LENT;
}

/*
 * In the forcing mode, the ends meet before a server forks for its client. The
 * parent's close ends those rings unused.
 */
static bool was_too_early(const struct link *link)
{
	return process.force && !link->put &&
	       !ring_tail(ring_word(link_inbound(link))) &&
	       (link->heir ||
		petal_load(&link->out->closed, PETAL_SEQ_CST(NOTES)));
}

static void meet_again(struct slot *slot)
{
	if (PEEK(slot->barred))
		return;
	POKE(slot->calls, 0);
	POKE(slot->due, PETAL_SOCKET_MEET_CALLS);
	petal_store(&slot->kind, slot_row(slot) ? SLOT_MEETING : SLOT_YOUNG,
		    PETAL_SEQ_CST(MEET));
}

void link_unlock(struct link *link)
{
	if (link_slot(link) && link->has_debt &&
	    !ring_held(ring_word(link_inbound(link))) && link_is_ours(link)) {
		link->has_debt = false;
		KERNEL(fcntl, link->fd, F_SETSIG, 0);
	}
	if (link_slot(link) && link->lonely && !link->heir)
		await_peer(link);
	if (link_slot(link) && is_spent(link)) {
		if (has_rings(link_slot(link)) && !link->lonely &&
		    !petal_load(&link->out->closed, PETAL_SEQ_CST(NOTES)) &&
		    !petal_load(&link_inbound(link)->closed,
				PETAL_SEQ_CST(NOTES)))
			board_reason(link_slot(link), PETAL_SOCKET_PEER_LEFT);
		if (was_too_early(link) || (!link->heir && is_lent(link)))
			meet_again(link_slot(link));
		release(link);
	}
	lock_drop(&link->lock);
}

bool link_widen(struct link *link)
{
	if (!link->wide &&
	    (int)petal_add(&wide_count, 1, PETAL_SEQ_CST(MEMBERS)) <
		    PETAL_SOCKET_WIDE_RINGS)
		link->wide = true;
	else if (!link->wide)
		petal_add(&wide_count, MINUS_ONE, PETAL_SEQ_CST(MEMBERS));
	return link->wide;
}

/* Drops the link of a descriptor that was closed unseen. */
void link_lose(struct link *link)
{
	if (!link->heir)
		mark_ended(link, PETAL_SOCKET_UNSEEN);
	release(link);
}

/* Says whether the descriptor is still our socket. If not, the link may be gone. */
bool link_is_ours(struct link *link)
{
	if (!link_slot(link))
		return false;
	if (!filter_is_open() || kernel_cookie(link->fd) == link->cookie)
		return true;
	if (!process_borrowed())
		link_lose(link);
	return false;
}

/*
 * Reads the kernel's counts, and checks the descriptor as link_is_ours() does.
 * A socket whose packet counts and round-trip time are unchanged is the same
 * socket, so this is one system call while the rings carry all bytes.
 */
bool link_stream(struct link *link, struct stream *ret_stream)
{
	bool is_tcp = kernel_stream(link->fd, ret_stream);

	/* Under the program's own filter, reads still drain an ended ring. */
	if (!filter_is_open()) {
		*ret_stream = (struct stream){ .state = STATE_ESTABLISHED };
		return true;
	}
	if (is_tcp && ret_stream->print == link->print)
		return true;
	if (!link_is_ours(link) || !is_tcp)
		return false;
	link->print = ret_stream->print;
	return true;
}

/*
 * Sleeps a moment, or returns false at @until. After one time-out, no wait is
 * made for a second. So a stopped peer with many connections stalls us once.
 */
static bool nap(uint64_t until)
{
	static struct petal_u64 impatient_until;
	uint64_t now = kernel_now();

	if (!filter_is_open())
		return false;
	if (now > until)
		petal_store(&impatient_until, now + SECOND,
			    PETAL_SEQ_CST(PROMISE));
	if (now < petal_load(&impatient_until, PETAL_SEQ_CST(PROMISE)))
		return false;
	kernel_poll(-1, 0, 200 * US);
	return true;
}

/* Ends the rings, and takes back our bytes. The link may be gone afterwards. */
void link_end(struct link *link, int reason)
{
	mark_ended(link, reason);
	send_flush(link);
	if (link->heir && !link->has_waited) {
		/* The first holder's bytes must reach the kernel before ours. */
		uint64_t until = kernel_now() + HAND_OVER_RECALL;

		link->has_waited = true;
		while (ring_held(ring_word(link->out)) && nap(until))
			continue;
	}
}

/* Resets the connection for both ends and all holders. The link is gone afterwards. */
void link_reset(struct link *link, int reason)
{
	struct sockaddr nowhere = { .sa_family = AF_UNSPEC };

	if (!link_is_ours(link))
		return;
	mark_ended(link, reason);
	board_reason(link_slot(link), reason);
	KERNEL(connect, link->fd, &nowhere, sizeof(nowhere));
	release(link);
}

/*
 * Waits until the peer has taken back what the ended ring holds for us. Returns
 * false if the peer never can: it is gone, or it has sent newer bytes.
 */
bool link_recall(struct link *link, uint64_t ns)
{
	uint64_t until = kernel_now() + ns;
	struct stream stream;

	while (link_slot(link) && ring_held(ring_word(link_inbound(link))) &&
	       link_stream(link, &stream)) {
		uint64_t word = ring_word(link_inbound(link));

		if (ring_held(word) && stream.state > STATE_FIN_WAIT2)
			return false;
		if (ring_unread(word) &&
		    stream.received > petal_load(&link_inbound(link)->base,
						 PETAL_SEQ_CST(COUNTS)) &&
		    word == ring_word(link_inbound(link)))
			return false;
		if (!nap(until))
			break;
	}
	return true;
}

/*
 * Prepares for a new program, which may never touch the socket. If the peer cannot
 * take its bytes back, they stay here, and a read by that program resets.
 */
void link_bequeath(struct link *link)
{
	if (link_recall(link, HAND_OVER_RECALL))
		return;
	link->has_debt = true;
	KERNEL(fcntl, link->fd, F_SETSIG, LINK_DEBT);
	/* The standard input is meant for it, and stdio reads unseen. */
	if (!link->fd)
		link_reset(link, PETAL_SOCKET_HOLE);
}

/* Prepares for a user who cannot see the rings. */
void link_hand_over(struct link *link, int reason)
{
	link_end(link, reason);
	if (!link_recall(link, HAND_OVER_RECALL))
		link_reset(link, PETAL_SOCKET_HOLE);
}

/*
 * The last close of a socket with unread bytes owes the peer a reset. Only the
 * kernel knows whether this close is the last, so the bytes go there first.
 */
void link_close(struct link *link)
{
	if (!link->heir && link_is_ours(link)) {
		petal_store(&link_inbound(link)->closed, 1,
			    PETAL_SEQ_CST(NOTES));
		mark_ended(link, 0);
		send_finish(link);
		link_recall(link, CLOSE_RECALL);
		if (link_slot(link) && ring_unread(ring_word(link->out)))
			watchdog_look(link);
	}
	if (link_slot(link))
		release(link);
}

/* A child never writes into its parent's rings, but it may have to drain one. */
void link_forked(void)
{
	for (int i = 0; i < PETAL_SOCKET_LINKS && links[i].page; i++) {
		petal_store(&links[i].lock, 0, PETAL_SEQ_CST(LOCK));
		links[i].heir = true;
		links[i].counts_reads = false;
	}
}
