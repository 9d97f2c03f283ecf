/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The real way of fabric/replica/core/completion.h, with pauses, spoilt copies and a checker around
 * it.
 *
 * I4: a primary counts only records that were intact in a living backup's log at a moment when
 * that backup had yet to scan. The checker looks after each write and each step of the backup.
 */
#include "tests/sim/private.h"

#include <sys/param.h>

#include "fabric/replica/core/completion.h"

static uint64_t *seen_pos(struct sim *sim, const struct daemon_ring *slot,
			  uint32_t node)
{
	struct sim_held *held;

	for (size_t i = sim->ways.held.count; i-- > 0;) {
		held = &sim->ways.held.at[i];
		if (held->ring == slot->config.id &&
		    held->epoch == slot->config.epoch && held->node == node)
			return &held->pos;
	}
	held = SIM_PUSH(sim->ways.held);
	*held = (struct sim_held){ slot->config.id, slot->config.epoch, node,
				   0 };
	return &held->pos;
}

void sim_completions_observe(struct sim_node *node)
{
	struct sim *sim = node->sim;

	for (size_t i = 0; sim->options.completes >> node->id & 1 &&
			   i < sim->ways.offered.count;
	     i++) {
		const struct daemon_ring *slot = sim->ways.offered.at[i].slot;
		uint64_t *pos;

		if (slot->daemon != node->d)
			continue;
		pos = seen_pos(sim, slot, node->id);
		*pos = MAX(*pos, sim_ways_end(slot).pos);
	}
}

void sim_completions_check(const struct sim_ring *ring,
			   const struct daemon_ring *slot)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *member =
			&slot->primary.replication.members[i];
		uint32_t node = slot->config.members[i];

		if (slot->members[i].way != DAEMON_WAY_COMPLETION ||
		    member->held_pos <= member->memory_pos)
			continue;
		SIM_EXPECT(
			ring->sim,
			member->held_pos <= *seen_pos(ring->sim, slot, node),
			"I4: epoch %u of r%u counts a write to n%u up to position %" PRIu64
			", which no scan finds",
			slot->config.epoch, ring->index, node,
			member->held_pos);
	}
}

static int offer_writes(struct daemon_ring *ring,
			struct daemon_way_offer *offer)
{
	sim_ways_watch(ring);
	return daemon_completion_way.offer(ring, offer);
}

/* The simulated records are short, so many joins get a lower limit for copies. */
static int accept_writes(struct daemon_ring *ring, unsigned member,
			 const struct daemon_way_offer *offer)
{
	struct sim_node *node = sim_node_of(ring->daemon);
	int err = daemon_completion_way.accept(ring, member, offer);

	if (node->sim->ways.are_flaky)
		ring->primary.replication.members[member].copy_bytes =
			UINT64_C(128) << sim_ways_dice(node->sim, 5);
	sim_ways_mark(node, 16, "counts completions");
	return err;
}

static const uint8_t *copy(struct daemon_ring *ring, unsigned member,
			   uint64_t pos, uint64_t length)
{
	struct sim_node *node = sim_node_of(ring->daemon);
	const uint8_t *bytes;
	uint8_t *spoilt;

	sim_pause_at(node, SIM_BEFORE_COPY);
	spoilt = sim_ways_spoilt_byte(ring, member, pos);
	if (spoilt != NULL)
		*spoilt ^= 0x80;
	bytes = daemon_completion_way.copy(ring, member, pos, length);
	if (spoilt != NULL && node->spoil == SIM_SPOIL_BRIEFLY)
		*spoilt ^= 0x80;
	if (spoilt != NULL)
		node->spoil = SIM_SPOIL_NONE;
	if (ring->primary.replication.members[member].unchecked_pos != 0)
		sim_ways_mark(node, 17, "copies behind a long record");
	return bytes;
}

static uint64_t landed_pos(struct daemon_ring *ring, unsigned member)
{
	sim_pause_at(sim_node_of(ring->daemon), SIM_BEFORE_GATE);
	return daemon_completion_way.landed_pos(ring, member);
}

const struct replica_way *sim_completions_way(void)
{
	static struct replica_way way;

	way = daemon_completion_way;
	way.offer = offer_writes;
	way.withdraw = sim_memory_way.withdraw;
	way.accept = accept_writes;
	way.copy = copy;
	way.landed_pos = landed_pos;
	return &way;
}
