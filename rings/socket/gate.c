/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The reader's gates. Only a hot link has an open gate or unread bytes, and few
 * links are hot. So a wait never scans thousands of rings.
 */

#include "rings/socket/private.h"

link_set gate_hot;
struct petal_u32 gate_hot_count;

/* Returns the word as it is after the shutting. */
uint64_t gate_shut(struct link *link)
{
	uint64_t word = ring_word(link_inbound(link));

	if (!(word & RING_OPEN))
		return word;
	/* The count makes a writer ask the guard again. */
	petal_and(&link_inbound(link)->word, ~RING_OPEN, PETAL_SEQ_CST(WORD));
	return petal_add(&link_inbound(link)->word, RING_SHUTTING,
			 PETAL_SEQ_CST(WORD)) +
	       RING_SHUTTING;
}

void gate_cool(struct link *link)
{
	if (link_mark(gate_hot, link, false))
		petal_add(&gate_hot_count, MINUS_ONE, PETAL_SEQ_CST(MEMBERS));
}

/* Tries to cool one link that was not read since the last turn of the hand. */
static void make_room(void)
{
	static struct petal_u64 hand; /* struct link * */
	struct link *link = link_next(
		gate_hot,
		pointer_in(petal_load(&hand, PETAL_SEQ_CST(MEMBERS))));

	petal_store(&hand, (uintptr_t)link, PETAL_SEQ_CST(MEMBERS));
	if (!link || petal_add(&link->idle, 1, PETAL_SEQ_CST(PROMISE)) < 2 ||
	    !lock_try(&link->lock))
		return;
	if (link_slot(link) && !link->heir && !ring_held(gate_shut(link)))
		gate_cool(link);
	lock_drop(&link->lock);
}

/* Notes that the program reads this connection. */
void gate_heat(struct link *link)
{
	POKE(link->idle, 0);
	if (link_in(gate_hot, link) || (!link->heir && spin_is_dormant()))
		return;
	if ((int)petal_load(&gate_hot_count, PETAL_SEQ_CST(MEMBERS)) >=
	    PETAL_SOCKET_GATES)
		make_room();
	if ((int)petal_add(&gate_hot_count, 1, PETAL_SEQ_CST(MEMBERS)) <
	    PETAL_SOCKET_GATES)
		link_mark(gate_hot, link, true);
	else
		petal_add(&gate_hot_count, MINUS_ONE, PETAL_SEQ_CST(MEMBERS));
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
	petal_store(&link_inbound(link)->consumed, link->consumed,
		    PETAL_SEQ_CST(COUNTS));
	return true;
}

/* The link may be gone afterwards. */
void gate_open(struct link *link)
{
	if (ring_word(link_inbound(link)) & (RING_OPEN | RING_ENDED) ||
	    link->heir || !link_in(gate_hot, link))
		return;
	/* A ring cannot wake a thread that sleeps in the kernel. */
	if (petal_load(&link_slot(link)->readers, PETAL_SEQ_CST(SLEEP)) ||
	    epoll_sleeps(link_slot(link)))
		return;
	if (link->counts_reads || count_reads(link))
		petal_or(&link_inbound(link)->word, RING_OPEN,
			 PETAL_SEQ_CST(WORD));
}
