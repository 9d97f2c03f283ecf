/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Takers read through a second, read-only mapping, because all readers of a message share its
 * bytes. A taker that writes by mistake gets SIGSEGV, and harms no other reader. This stops no
 * attacker, because each process also has the writable mapping. Price: a ring opens more slowly,
 * and each GiB needs another 2 MiB of page tables.
 */
#include <errno.h>

#include "actors/queue/batch.h"
#include "actors/queue/seizure.h"
#include "fabric/log/backpressure.h"
#include "fabric/log/states.h"
#include "fabric/ring/private.h"
#include "fabric/log/txn.h"
#include "shm/clock.h"
#include "shm/error.h"

/* Finds the queue and the lease of a message that was taken here. */
static int queue_of(struct petal_ring *ring,
		    const struct petal_message *message,
		    struct petal_queue **ret_queue,
		    struct petal_queue_lease *ret_lease)
{
	if (message->queue == 0 ||
	    message->queue > ring->log.geometry.queue_count)
		return -EINVAL;
	*ret_queue = &ring->log.queues[message->queue - 1];
	*ret_lease =
		(struct petal_queue_lease){ message->ordinal, message->lease };
	return petal_queue_match(*ret_queue, ret_lease, message->lsn,
				 message->index);
}

int ring_check_leases(struct petal_ring *ring,
		      const struct petal_message *inputs, unsigned input_count)
{
	uint64_t now_ns = input_count == 0 ? 0 : petal_clock_now_ns();
	int err = 0;

	for (unsigned i = 0; i < input_count && err == 0; i++) {
		struct petal_queue_lease lease;
		struct petal_queue *queue;

		err = queue_of(ring, &inputs[i], &queue, &lease);
		if (err == 0)
			err = petal_queue_check_at(queue, &lease, now_ns);
	}
	return err;
}

/*
 * Returns an address in the read-only mapping. Other takers may read the same
 * bytes, so this one must not change them.
 */
static const uint8_t *shown_at(const struct petal_ring *ring, uint64_t offset)
{
	const uint8_t *base = ring->log.segment.base;

	return (const uint8_t *)ring->shown.base + (ring->log.data - base) +
	       offset;
}

static int message_of(struct petal_ring *ring, uint32_t queue,
		      const struct petal_queue_item *item,
		      const struct petal_queue_lease *lease,
		      uint32_t redelivered, struct petal_message *ret_message)
{
	uint64_t data_bytes = ring->log.geometry.data_bytes;
	uint64_t offset = item->pos & (data_bytes - 1);

	if ((uint64_t)item->offset + item->length > data_bytes - offset)
		return -PETAL_ECORRUPT;
	if (item->is_traced && !petal_txn_may_be_traced(item->offset))
		return -PETAL_ECORRUPT;
	*ret_message = (struct petal_message){
		.bytes = shown_at(ring, offset + item->offset),
		.length = item->length,
		.queue = queue,
		.lsn = item->lsn,
		.pos = item->pos,
		.index = item->index,
		.redelivered = redelivered,
		.key = petal_queue_key(&ring->log.queues[queue - 1],
				       lease->ordinal),
		.lapse_ns = petal_queue_lapses(&ring->log.queues[queue - 1],
					       lease->ordinal),
		.ordinal = lease->ordinal,
		.lease = lease->word,
	};
	if (redelivered > 0)
		ret_message->ends = petal_queue_ends(
			&ring->log.queues[queue - 1], lease->ordinal);
	if (item->is_traced)
		ret_message->trace = petal_txn_trace(ret_message->bytes);
	return 0;
}

/*
 * Gives a damaged message back, and asks petald for the epoch that repairs it. Returns as
 * petal_ring_lease().
 */
static int refuse_damaged(struct petal_ring *ring, uint32_t queue,
			  const struct petal_queue_lease *lease)
{
	struct petal_queue *table = &ring->log.queues[queue - 1];
	struct petal_log_marks *marks = ring->log.marks;

	/* If the lease has ended meanwhile, the ring may have reused the bytes. */
	if (!petal_queue_leave(table, lease))
		return -ESTALE;
	petal_store(&marks->is_damaged, 1, PETAL_RELAXED);
	petal_queue_release(table, lease);
	ring_wake_node(ring);
	return 1;
}

static bool is_intact(struct petal_ring *ring, uint32_t queue,
		      const struct petal_queue_item *item, bool is_in_run,
		      uint64_t now_ns)
{
	struct ring_verified none = { 0 };
	struct ring_verified *last =
		is_in_run ? ring_copies_verified_in_run(ring, item->lsn)
			  : ring_copies_verified(ring, queue);

	if (last == NULL)
		last = &none;
	if (!ring_verify(&ring->log, last, item, now_ns))
		return false;
	/* A message that comes again is verified again. */
	if (!is_in_run)
		last->from_pos = item->pos + item->offset + item->length;
	return true;
}

static int lease_intact(struct petal_ring *ring, uint32_t queue,
			uint32_t holder, const struct petal_queue_lease *older,
			struct petal_message *ret_message)
{
	struct petal_queue *table = &ring->log.queues[queue - 1];
	uint64_t now_ns = petal_clock_now_ns();
	struct petal_queue_lease lease;
	struct petal_queue_item item;
	struct petal_message message;
	uint32_t redelivered;
	int err;

	if (ring->is_over || petal_log_is_orphaned(&ring->log))
		return -PETAL_EUNKNOWN;
	if (!petal_log_hands_out(&ring->log, now_ns))
		return 1;
	if (older == NULL)
		err = petal_queue_take(table, holder, now_ns, &item, &lease,
				       &redelivered);
	else if (older->word == 0)
		err = petal_queue_seized(table, older->ordinal, &item, &lease,
					 &redelivered);
	else
		err = petal_queue_follow(table, older, now_ns, &item, &lease,
					 &redelivered);
	if (err == 1 && older == NULL && petal_room_has_more(&ring->log, queue))
		ring_wake_node(ring);
	if (err == 0)
		err = message_of(ring, queue, &item, &lease, redelivered,
				 &message);
	if (err != 0)
		return err;
	if (!is_intact(ring, queue, &item, older != NULL, now_ns))
		return refuse_damaged(ring, queue, &lease);
	*ret_message = message;
	return 0;
}

int petal_ring_lease(struct petal_ring *ring, uint32_t queue, uint32_t holder,
		     struct petal_message *ret_message)
{
	int err;

	do
		err = lease_intact(ring, queue, holder, NULL, ret_message);
	while (err == -ESTALE);
	return err;
}

int petal_ring_follow(struct petal_ring *ring,
		      const struct petal_message *older,
		      struct petal_message *ret_message)
{
	const struct petal_queue_lease lease = { older->ordinal, older->lease };

	return lease_intact(ring, older->queue, 0, &lease, ret_message);
}

static int take_now(struct petal_ring *ring, uint32_t queue,
		    struct petal_message *ret_message)
{
	int err = ring_has_owned(ring, queue)
			  ? ring_lease_as_owner(ring, queue, ret_message)
			  : petal_ring_lease(ring, queue, ring->owner,
					     ret_message);

	if (err == 0)
		ring_copy(ring, ret_message);
	return err;
}

int petal_ring_take(struct petal_ring *ring, uint32_t queue,
		    uint64_t deadline_ns, struct petal_message *ret_message)
{
	struct petal_doorbell *bell;
	uint32_t seen;
	int err;

	if (queue == 0 || queue > ring->log.geometry.queue_count)
		return -EINVAL;
	if (ring->far != NULL)
		return ring_far(ring)->take(ring, queue, deadline_ns,
					    ret_message);
	/* Only a client gets the states with the messages, and fires timers. */
	if (petal_states_has(&ring->log, queue))
		return -EOPNOTSUPP;
	bell = petal_queue_bell(&ring->log.queues[queue - 1]);
	err = take_now(ring, queue, ret_message);
	if (err == 1 && deadline_ns != 0)
		ring_look_begin(ring);
	while (err == 1 && deadline_ns != 0 && ring_looks(ring, deadline_ns))
		err = take_now(ring, queue, ret_message);
	while (err == 1 && deadline_ns != 0) {
		seen = petal_doorbell_arm(bell);
		err = take_now(ring, queue, ret_message);
		if (err != 1)
			break;
		err = ring_sleep(ring, bell, seen, deadline_ns);
		if (err == -ETIMEDOUT)
			return 1;
		if (err == 0)
			err = take_now(ring, queue, ret_message);
	}
	return err;
}

int petal_ring_forward(struct petal_ring *ring,
		       const struct petal_message *inputs, unsigned input_count,
		       const struct petal_output *outputs,
		       unsigned output_count, enum petal_level level,
		       uint64_t deadline_ns)
{
	struct petal_ring_ticket ticket;
	int err;

	ring->waits_for = ring_level(ring, level);
	err = petal_ring_pass(ring, inputs, input_count, outputs, output_count,
			      deadline_ns, &ticket);
	if (err < 0)
		return err;
	return ring->far != NULL ? ring_far(ring)->finish(ring, input_count > 0,
							  deadline_ns, NULL)
				 : petal_ring_wait(ring, &ticket, level,
						   deadline_ns, NULL);
}

int ring_local_release(struct petal_ring *ring,
		       const struct petal_message *message, uint64_t after_ns,
		       int reason)
{
	struct petal_queue_lease lease;
	struct petal_queue *queue;
	int err = queue_of(ring, message, &queue, &lease);

	if (err < 0)
		return err;
	if (after_ns == 0)
		err = petal_queue_release(queue, &lease);
	else
		err = petal_queue_delay(
			queue, &lease,
			petal_clock_after_ns(petal_clock_now_ns(), after_ns),
			reason);
	/* Only the primary can wake a taker that waits by epoll. */
	if (err == 0)
		ring_wake_node(ring);
	return err;
}

int petal_ring_release(struct petal_ring *ring,
		       const struct petal_message *message, uint64_t after_ns,
		       int reason)
{
	return ring_operations(ring)->release(ring, message, after_ns, reason);
}

int ring_local_extend(struct petal_ring *ring,
		      const struct petal_message *message, uint64_t for_ns)
{
	struct petal_queue_lease lease;
	struct petal_queue *queue;
	uint64_t now_ns, until_ns;
	int err = queue_of(ring, message, &queue, &lease);

	if (err < 0)
		return err;
	now_ns = petal_clock_now_ns();
	if (!petal_log_hands_out(&ring->log, now_ns))
		return -PETAL_EUNKNOWN;
	until_ns = petal_clock_after_ns(now_ns, for_ns);
	err = petal_queue_extend(queue, &lease, until_ns);
	/* The lease was shortened, and the primary has to end it in time. */
	if (err == 0 && petal_queue_due_ns(queue) == until_ns)
		ring_wake_node(ring);
	return err;
}

int petal_ring_extend(struct petal_ring *ring,
		      const struct petal_message *message, uint64_t for_ns)
{
	return ring_operations(ring)->extend(ring, message, for_ns);
}

static struct petal_queue_counts count_all(const struct petal_queue *queue)
{
	struct petal_queue_counts counts, outside = { 0 };

	petal_queue_counts(queue, &counts);
	petal_queue_add_outside(queue, &outside);
	counts.enqueued += outside.ready + outside.delayed + outside.behind;
	counts.ready += outside.ready;
	counts.delayed += outside.delayed;
	counts.behind += outside.behind;
	return counts;
}

int ring_local_depths(struct petal_ring *ring,
		      struct petal_ring_depths *ret_depths,
		      struct petal_queue_counts *ret_counts)
{
	uint64_t tail = petal_mpsc_tail(&ring->log.ring);

	ret_depths->oldest_pos =
		petal_load(&ring->log.marks->trim_pos, PETAL_RELAXED);
	ret_depths->used_bytes = tail - ret_depths->oldest_pos;
	ret_depths->given = 0;
	for (uint32_t i = 1; i <= ring->log.geometry.queue_count; i++) {
		/*
		 * Read this first. Then each message that was given by now is
		 * counted below.
		 */
		if (petal_log_is_given(&ring->log, i, tail) &&
		    petal_load(&ring->log.marks->aside[i - 1], PETAL_RELAXED) ==
			    0)
			ret_depths->given |= UINT64_C(1) << i;
		if (ret_counts != NULL)
			ret_counts[i - 1] = count_all(&ring->log.queues[i - 1]);
	}
	return petal_ring_look(ring);
}

int petal_ring_depths(struct petal_ring *ring,
		      struct petal_ring_depths *ret_depths,
		      struct petal_queue_counts *ret_counts)
{
	return ring_operations(ring)->depths(ring, ret_depths, ret_counts);
}

/* The port. */

static int port_take(void *self, uint32_t queue, uint64_t deadline_ns,
		     struct petal_message *ret_message)
{
	return petal_ring_take(self, queue, deadline_ns, ret_message);
}

static int port_forward(void *self, const struct petal_message *inputs,
			unsigned input_count,
			const struct petal_output *outputs,
			unsigned output_count, enum petal_level level,
			uint64_t deadline_ns)
{
	struct petal_output letter;
	int err;

	if (output_count == 1 && outputs->queue == PETAL_PORT_DEAD) {
		err = petal_ring_queue(self, "dead");
		if (err < 0)
			return -EINVAL;
		letter = *outputs;
		letter.queue = (uint32_t)err;
		outputs = &letter;
	}
	err = petal_ring_forward(self, inputs, input_count, outputs,
				 output_count, level, deadline_ns);
	return err == PETAL_RING_DEGRADED ? 0 : err;
}

static int port_release(void *self, const struct petal_message *message,
			uint64_t after_ns, int reason)
{
	return petal_ring_release(self, message, after_ns, reason);
}

static int port_own(void *self, uint32_t queue)
{
	return petal_ring_occupy(self, queue);
}

const struct petal_port petal_ring_port = {
	.take = port_take,
	.forward = port_forward,
	.release = port_release,
	.own = port_own,
};
