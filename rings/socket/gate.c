/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The reader's gates. Only a hot link has an open gate or unread bytes, and few
 * links are hot. So a wait never scans thousands of rings.
 */

#include "rings/socket/private.h"

link_set gate_hot;
_Atomic int gate_hot_count;

/* Returns the word as it is after the shutting. */
uint64_t gate_shut(struct link *link)
{
	uint64_t word = link->in->word;

	if (!(word & RING_OPEN))
		return word;
	/* The count makes a writer ask the guard again. */
	atomic_fetch_and(&link->in->word, ~RING_OPEN);
	return atomic_fetch_add(&link->in->word, RING_SHUTTING) + RING_SHUTTING;
}

void gate_cool(struct link *link)
{
	if (link_mark(gate_hot, link, false))
		gate_hot_count--;
}

/* Tries to cool one link that was not read since the last turn of the hand. */
static void make_room(void)
{
	static struct link *_Atomic hand;
	struct link *link = link_next(gate_hot, hand);

	hand = link;
	if (!link || atomic_fetch_add(&link->idle, 1) < 2 ||
	    !lock_try(&link->lock))
		return;
	if (link->slot && !link->heir && !ring_held(gate_shut(link)))
		gate_cool(link);
	lock_drop(&link->lock);
}

/* Notes that the program reads this connection. */
void gate_heat(struct link *link)
{
	POKE(link->idle, 0);
	if (link_in(gate_hot, link))
		return;
	if (gate_hot_count >= PETAL_SOCKET_GATES)
		make_room();
	if (++gate_hot_count <= PETAL_SOCKET_GATES)
		link_mark(gate_hot, link, true);
	else
		gate_hot_count--;
}

/* Learns how many bytes the socket's holders have read from the kernel so far. */
static bool count_reads(struct link *link)
{
	struct stream before, after;
	int queued;

	if (!link_stream(link, &before))
		return false;
	queued = kernel_queued(link->fd);
	if (!link_stream(link, &after) || after.received != before.received ||
	    after.state > STATE_FIN_WAIT2)
		return false;
	link->consumed = after.received - (uint64_t)queued;
	link->counts_reads = true;
	atomic_store(&link->in->consumed, link->consumed);
	return true;
}

/* The link may be gone afterwards. */
void gate_open(struct link *link)
{
	if (link->in->word & (RING_OPEN | RING_ENDED) || link->heir ||
	    !link_in(gate_hot, link))
		return;
	/* A ring cannot wake a thread that sleeps in the kernel. */
	if (link->slot->readers || epoll_sleeps(link->slot))
		return;
	if (link->counts_reads || count_reads(link))
		atomic_fetch_or(&link->in->word, RING_OPEN);
}
