/* SPDX-License-Identifier: Apache-2.0 */

/*
 * A wait for several descriptors: look, spin, shut the gates, and sleep.
 *
 * The sleep is the program's own call, so signals, time-outs and cancellation
 * stay the kernel's. A wait that misses a ring's bytes is only late, because
 * the writer's watchdog sends them through the kernel.
 */

#include "rings/socket/private.h"

#define PROBE_NS (3 * US) /* between two looks at the kernel in a spin */
#define IDLE_WAITS 4096   /* without a read, before a link cools */

/* Adds a descriptor from which the program wants to read. */
void wait_add(struct wait *wait, struct slot *slot, int index, bool by_edge)
{
	struct link *link = slot_link(slot);

	if (link && wait->count < PETAL_SOCKET_GATES && link_in(gate_hot, link))
		wait->watched[wait->count++] =
			(struct watched){ link, slot, index, by_edge, false };
}

/* Notes that the program is told of the ring's bytes. */
void wait_promise(const struct watched *watched)
{
	struct link *link = watched->link;

	POKE(link->promised, true);
	if (watched->by_edge)
		POKE(link->edge, ring_tail(ring_word(link_inbound(link))) + 1);
}

static bool is_ready(const struct watched *watched)
{
	struct link *link = watched->link;
	uint64_t word = ring_word(link_inbound(link));
	struct stream stream;

	if (!ring_held(word) || link_slot(link) != watched->slot)
		return false;
	/* Once a take-back has arrived, only the kernel knows whether it was read. */
	if (word & RING_TAKING &&
	    (!PEEK(link->patience) || link->heir ||
	     !kernel_stream(link->fd, &stream) ||
	     stream.received >= petal_load(&link_inbound(link)->taken_base,
					   PETAL_SEQ_CST(COUNTS)) +
					ring_span(word)))
		return false;
	return !watched->by_edge || PEEK(link->edge) != ring_tail(word) + 1;
}

/*
 * Marks the rings that have bytes. Bytes from before the wait need @check,
 * because the program may have closed their descriptor unseen since.
 */
static bool look(struct wait *wait, bool check)
{
	bool any = false;

	for (int i = 0; i < wait->count; i++) {
		struct watched *watched = &wait->watched[i];
		struct link *link;

		watched->ready = watched->ready || is_ready(watched);
		if (watched->ready && check) {
			link = link_lock(watched->slot);
			watched->ready = link && link_is_ours(link);
			if (link)
				link_unlock(link);
		}
		any |= watched->ready;
	}
	return any;
}

/* Returns whether any gate is open. */
static bool count_idle(struct wait *wait)
{
	bool any = false;

	for (int i = 0; i < wait->count; i++) {
		struct link *link = wait->watched[i].link;
		uint32_t idle = PEEK(link->idle) + 1;

		POKE(link->idle, idle);
		if (!process.force &&
		    (idle > IDLE_WAITS || spin_falls_dormant(wait->count)) &&
		    (link = link_lock(wait->watched[i].slot))) {
			if (!link->heir && !ring_held(gate_shut(link)))
				gate_cool(link);
			link_unlock(link);
		}
		any |= !!(ring_word(link_inbound(wait->watched[i].link)) &
			  RING_OPEN);
	}
	return any;
}

static void move_gates(struct wait *wait, bool open)
{
	for (int i = 0; i < wait->count; i++) {
		struct link *link = wait->watched[i].link;

		if (!!(ring_word(link_inbound(link)) & RING_OPEN) == open ||
		    !(link = link_lock(wait->watched[i].slot)))
			continue;
		if (open)
			gate_open(link);
		else
			gate_shut(link);
		link_unlock(link);
	}
}

static int merge(struct wait *wait, int found)
{
	/* Bytes that came before those that were found belong into this result. */
	if (found || wait->count > 1)
		look(wait, false);
	found = wait->merge(wait, found);
	for (int i = 0; i < wait->count; i++)
		wait->watched[i].ready = false;
	return found;
}

static int ask(struct wait *wait)
{
	int found = wait->kernel(wait, false);

	return found < 0 ? found : merge(wait, found);
}

static int spin(struct wait *wait)
{
	uint64_t start = kernel_now(), now = start, probe = start + PROBE_NS;
	int found = 0;

	while (!found && now - start < SPIN_NS) {
		if (look(wait, false)) {
			/* The kernel had nothing a moment ago, unless we were preempted. */
			found = now > probe + PROBE_NS ? ask(wait)
						       : merge(wait, 0);
		} else if (now >= probe) {
			found = ask(wait);
			probe = now + PROBE_NS;
		} else {
			spin_step();
		}
		now = kernel_now();
	}
	for (int i = 0; !found && i < wait->count; i++) {
		if (spin_saw_writer(link_inbound(wait->watched[i].link),
				    start)) {
			spin_ended_late();
			return 0;
		}
	}
	spin_ended(found && now - start < 2 * SPIN_NS);
	return found;
}

/* @has_asked: the kernel had nothing, so a signal since then ends the wait. */
static int doze(struct wait *wait, bool has_asked)
{
	int found = 0;

	if (wait->sleepers)
		petal_add(wait->sleepers, 1, PETAL_SEQ_CST(SLEEP));
	move_gates(wait, false);
	if (look(wait, false))
		found = ask(wait);
	if (!found && has_asked && signal_ends_wait(wait->mask)) {
		errno = EINTR;
		found = -1;
	}
	if (!found)
		found = wait->kernel(wait, true);
	if (wait->sleepers)
		petal_add(wait->sleepers, MINUS_ONE, PETAL_SEQ_CST(SLEEP));
	return found;
}

int wait_run(struct wait *wait)
{
	bool is_open = count_idle(wait), ready = look(wait, true);
	bool spins = !ready && !wait->instant && wait->count &&
		     spin_wanted(wait->count);
	bool asks = ready || spins || (is_open && !wait->instant);
	int found = 0;

	POKE(signal_handled, 0);
	if (spins || process.force)
		move_gates(wait, true);
	if (asks)
		found = ask(wait);
	if (!found && spins)
		found = spin(wait);
	if (!found && wait->instant && !ready)
		return wait->kernel(wait, true);
	if (!found)
		found = doze(wait, asks && !wait->instant);
	if (found > 0 && wait->count && spin_count(found))
		move_gates(wait, true);
	return found;
}
