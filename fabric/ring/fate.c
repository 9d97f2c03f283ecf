/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Waits for what happens to a message. The queue's table shows that, so the
 * waiting program looks there. A message without a slot is done if the node has
 * not put it aside. Before that, the queue must have been given all messages
 * from before the wait began.
 *
 * The lease table already says which taker has which message, so a waiting
 * program reads it. Price: no taker wakes that program, so it must read the
 * table again and again.
 */
#include <errno.h>
#include <jansson.h>

#include "fabric/ring/private.h"
#include "shm/clock.h"

/*
 * Nothing wakes the program when a message is taken, so it looks again after a
 * while.
 */
#define LOOK_NS PETAL_US(20)
#define LOOK_SHARE 8u
/*
 * To answer, the node has to search all messages aside. So the pause is longer
 * than the answer took, by this factor.
 */
#define ASK_SHARE 16u
#define ASK_MOST_NS PETAL_S(1)

int petal_ring_watch_init(const struct petal_ring *ring, uint32_t queue,
			  uint64_t lsn, uint32_t index, enum petal_fate until,
			  struct petal_ring_watch *ret_watch)
{
	if (queue == 0 || queue > ring->log.geometry.queue_count ||
	    (unsigned)until > PETAL_FATE_DONE)
		return -EINVAL;
	*ret_watch = (struct petal_ring_watch){
		.queue = queue,
		.index = index,
		.lsn = lsn,
		.all = lsn == 0,
		.until = until,
		.tail = petal_mpsc_tail(&ring->log.ring),
	};
	return 0;
}

/*
 * Asks the node whether it has the message aside. With UINT32_MAX as index, the
 * question is about any message up to that lsn.
 */
static bool ask(const struct petal_ring *ring,
		const struct petal_ring_watch *watch, uint32_t index)
{
	json_t *request, *answer;
	bool waits;

	request = json_pack("{s:s, s:s, s:i, s:I, s:I}", "op", "aside", "name",
			    ring->name, "queue", (int)watch->queue, "lsn",
			    (json_int_t)watch->lsn, "index", (json_int_t)index);
	/* Without an answer the ring is lost, and the next look finds that. */
	if (petal_node_request(ring->node, request, NULL, 0, &answer) < 0) {
		json_decref(request);
		return true;
	}
	waits = json_is_true(json_object_get(answer, "waits"));
	json_decref(request);
	json_decref(answer);
	return waits;
}

/*
 * Does the same as ask(), but less often. The node is asked only while the
 * queue has messages aside. The pause between two questions grows with the time
 * that an answer takes.
 */
static bool is_aside(const struct petal_ring *ring,
		     struct petal_ring_watch *watch, uint32_t index)
{
	uint64_t now_ns = petal_clock_now_ns(), end_ns, pause_ns;
	bool waits;

	if (petal_load(&ring->log.marks->aside[watch->queue - 1],
		       PETAL_RELAXED) == 0)
		return false;
	if (now_ns < watch->ask_ns) {
		watch->is_put_off = true;
		return true;
	}
	waits = ask(ring, watch, index);
	end_ns = petal_clock_now_ns();
	pause_ns = (end_ns - now_ns) * ASK_SHARE;
	watch->ask_ns =
		end_ns + (pause_ns < ASK_MOST_NS ? pause_ns : ASK_MOST_NS);
	return waits;
}

static int fate_of_all(const struct petal_ring *ring,
		       struct petal_ring_watch *watch, uint64_t visible_pos)
{
	const struct petal_queue *queue = &ring->log.queues[watch->queue - 1];
	uint64_t from = 0;

	if (watch->lsn == 0)
		watch->lsn = petal_load(&ring->log.marks->accepted_lsn,
					PETAL_RELAXED);
	/*
	 * A message may have moved from aside to a slot after the first look,
	 * so look at the slots again.
	 */
	return petal_queue_is_done(queue, watch->lsn, visible_pos,
				   &watch->from) &&
			       !is_aside(ring, watch, UINT32_MAX) &&
			       petal_queue_is_done(queue, watch->lsn,
						   visible_pos, &from)
		       ? PETAL_FATE_DONE
		       : PETAL_FATE_WAITS;
}

/*
 * Decides about a message without a slot: it is done, or aside, or not in the
 * ring yet.
 */
static int fate_without(const struct petal_ring *ring,
			struct petal_ring_watch *watch, uint64_t visible_pos)
{
	uint64_t from = 0;
	int fate;

	if (watch->lsn >
	    petal_load(&ring->log.marks->accepted_lsn, PETAL_RELAXED))
		return -ENOENT;
	if (is_aside(ring, watch, watch->index))
		return PETAL_FATE_WAITS;
	/* The message may have got a slot after the last look. */
	fate = petal_queue_fate(&ring->log.queues[watch->queue - 1], watch->lsn,
				watch->index, visible_pos, &from);
	return fate == -ENOENT ? PETAL_FATE_DONE : fate;
}

static int fate_now(const struct petal_ring *ring,
		    struct petal_ring_watch *watch)
{
	const struct petal_log_marks *marks = ring->log.marks;
	/*
	 * Read this first. Then each message that was given by now is found
	 * below, or is done.
	 */
	bool is_given =
		petal_log_is_given(&ring->log, watch->queue, watch->tail);
	uint64_t visible_pos =
		petal_load(&marks->level_pos[PETAL_LEVEL_MEM2], PETAL_RELAXED);
	int fate;

	watch->is_put_off = false;
	if (watch->all)
		return is_given ? fate_of_all(ring, watch, visible_pos)
				: PETAL_FATE_WAITS;
	fate = petal_queue_fate(&ring->log.queues[watch->queue - 1], watch->lsn,
				watch->index, visible_pos, &watch->from);
	if (fate != -ENOENT)
		return fate;
	return is_given ? fate_without(ring, watch, visible_pos)
			: PETAL_FATE_WAITS;
}

/* Returns when to look again if the bell does not ring. */
static uint64_t next_look_ns(const struct petal_ring_watch *watch,
			     uint64_t since_ns, uint64_t deadline_ns)
{
	uint64_t now_ns = petal_clock_now_ns();
	uint64_t next_ns = now_ns + LOOK_NS + (now_ns - since_ns) / LOOK_SHARE;

	if (watch->is_put_off && watch->ask_ns < deadline_ns)
		deadline_ns = watch->ask_ns;
	return watch->until == PETAL_FATE_TAKEN && next_ns < deadline_ns
		       ? next_ns
		       : deadline_ns;
}

static bool is_over(const struct petal_ring_watch *watch, int fate)
{
	return fate < 0 || fate >= (int)watch->until;
}

int petal_ring_watch(struct petal_ring *ring, struct petal_ring_watch *watch,
		     uint64_t deadline_ns)
{
	struct petal_doorbell *bell = &ring->log.marks->bell;
	uint64_t since_ns = petal_clock_now_ns();
	int fate = fate_now(ring, watch), err = 0;
	uint32_t seen;

	while (err == 0 && !is_over(watch, fate)) {
		seen = petal_doorbell_arm(bell);
		fate = fate_now(ring, watch);
		if (is_over(watch, fate))
			break;
		err = ring_sleep(ring, bell, seen,
				 next_look_ns(watch, since_ns, deadline_ns));
		if (err == -ETIMEDOUT && petal_clock_now_ns() < deadline_ns)
			err = 0;
	}
	return err == 0 || err == -ETIMEDOUT ? fate : err;
}

int ring_local_await(struct petal_ring *ring, uint32_t queue, uint64_t lsn,
		     uint32_t index, enum petal_fate until,
		     uint64_t deadline_ns)
{
	struct petal_ring_watch watch;
	int err = petal_ring_watch_init(ring, queue, lsn, index, until, &watch);

	return err < 0 ? err : petal_ring_watch(ring, &watch, deadline_ns);
}

int petal_ring_await(struct petal_ring *ring, uint32_t queue, uint64_t lsn,
		     uint32_t index, enum petal_fate until,
		     uint64_t deadline_ns)
{
	if (lsn == 0)
		return -EINVAL;
	return ring_operations(ring)->await(ring, queue, lsn, index, until,
					    deadline_ns);
}

int petal_ring_drain(struct petal_ring *ring, uint32_t queue,
		     uint64_t deadline_ns)
{
	int fate = ring_operations(ring)->await(ring, queue, 0, 0,
						PETAL_FATE_DONE, deadline_ns);

	if (fate < 0)
		return fate;
	return fate == PETAL_FATE_DONE ? 0 : -ETIMEDOUT;
}
