/* SPDX-License-Identifier: Apache-2.0 */
/* Nodes whose disk, link or CPU stays slow, and the rate of a ring beside them. */
#include "tests/sim/private.h"

#include <sys/param.h>

#include "fabric/replica/slow.h"

#define BYTE_NS PETAL_US(20)
#define PACKET_BYTES 1400u
#define PERIOD_NS PETAL_MS(100)
#define QUOTA_NS PETAL_US(1250)

void sim_slow(struct sim *sim, uint32_t node, enum sim_slow part)
{
	static const char *const words[] = { "is fast again", "has a slow disk",
					     "has a slow link", "lacks a CPU",
					     "loses its long packets" };

	sim_tell(sim, "* n%u %s", node, words[part]);
	if (part == SIM_SLOW_DISK || sim->nodes[node].slow == SIM_SLOW_DISK)
		sim_disk(sim, node,
			 part == SIM_SLOW_DISK ? SIM_DISK_SLOW : SIM_DISK_WELL);
	sim->nodes[node].slow = part;
}

uint64_t sim_slow_packet_ns(struct sim_node *node, uint32_t to,
			    uint64_t connection, uint32_t length)
{
	struct sim_backlog *backlog = &node->backlogs[to];
	uint64_t now_ns = sim_now_ns(node->sim);

	if (connection < backlog->connection)
		return 0;
	if (connection > backlog->connection)
		*backlog = (struct sim_backlog){ connection, 0 };
	if (node->slow == SIM_SLOW_PACKETS && length > PACKET_BYTES)
		backlog->end_ns = PETAL_CLOCK_NEVER;
	if (backlog->end_ns == PETAL_CLOCK_NEVER)
		return PETAL_CLOCK_NEVER;
	if (node->sim->nodes[to].slow == SIM_SLOW_LINK)
		backlog->end_ns =
			MAX(backlog->end_ns, now_ns) + length * BYTE_NS;
	/* Each packet leaves after the one before. */
	if (backlog->end_ns < now_ns || backlog->end_ns == 0)
		return 0;
	return ++backlog->end_ns - now_ns;
}

uint64_t sim_slow_cpu_ns(const struct sim_node *node)
{
	uint64_t at_ns = sim_now_ns(node->sim) % PERIOD_NS;

	return node->slow == SIM_SLOW_CPU && at_ns >= QUOTA_NS
		       ? PERIOD_NS - at_ns
		       : 0;
}

unsigned sim_rate(struct sim *sim, unsigned ring, enum petal_level level,
		  uint64_t for_ns)
{
	unsigned before;

	sim->rings[ring].takes = true;
	sim_offer(sim, ring, 1u << 20, level);
	before = sim_unanswered(sim, ring);
	sim_run(sim, for_ns);
	before -= sim_unanswered(sim, ring);
	sim->rings[ring].programs[0].wanted = 0;
	return before;
}

/* Other rings have rates that depend on their delays, limits or levels. */
static bool is_plain(const struct sim *sim, const struct sim_ring *ring)
{
	const struct sim_shape *shape = &ring->shape;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct replica *d = sim->nodes[ring->config.primary].d;

		if (daemon_slow_is_shunned(d, ring->config.members[i]))
			return false;
	}
	return shape->least != PETAL_LEVEL_MEM3 &&
	       shape->least != PETAL_LEVEL_DISK3 && shape->delay_ns == 0 &&
	       shape->stuck_ns == 0 && shape->consumer_ns == 0 &&
	       !ring->is_damaged;
}

/* A full ring spends much of its rate on compaction, so puts alone vary too much. */
static uint64_t log_bytes(struct sim *sim, const struct sim_ring *ring,
			  enum petal_level level, uint64_t for_ns)
{
	uint64_t ends[2] = { 0 };

	for (unsigned i = 0; i < 2; i++) {
		const struct daemon_ring *slot;

		assert_open(sim, ring->index);
		slot = sim_slot(&sim->nodes[ring->config.primary], ring);
		ends[i] = slot->primary.accepted.pos;
		if (i == 0)
			sim_rate(sim, ring->index, level, for_ns);
	}
	return ends[1] - ends[0];
}

void sim_slow_outlast(struct sim *sim, struct sim_ring *ring)
{
	enum sim_slow part = SIM_SLOW_DISK + (unsigned)sim_dice(sim, 3);
	enum petal_level level = sim_dice(sim, 2) == 0 ? PETAL_LEVEL_MEM2
						       : PETAL_LEVEL_DISK2;
	uint64_t before, after;
	uint32_t node;

	if (!ring->exists || !sim_is_whole(sim, ring->index) ||
	    !is_plain(sim, ring))
		return;
	node = sim_member(sim, ring->index, 1 + (unsigned)sim_dice(sim, 2));
	before = log_bytes(sim, ring, level, PETAL_S(2));
	sim_slow(sim, node, part);
	sim_rate(sim, ring->index, level, PETAL_S(6));
	after = log_bytes(sim, ring, level, PETAL_S(6));
	SIM_EXPECT(sim, after >= before,
		   "r%u has less than a third of its rate beside the slow n%u: "
		   "%" PRIu64 " bytes in 6 s, and before %" PRIu64 " in 2 s",
		   ring->index, node, after, before);
	sim_slow(sim, node, SIM_SLOW_NOT);
}
