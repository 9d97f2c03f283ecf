/* SPDX-License-Identifier: Apache-2.0 */
/* Nodes whose disk, link or CPU stays slow, and what a ring does beside them. */
#include "tests/sim/private.h"

#include <sys/param.h>

#include "tests/sim/history.h"

#define BYTE_NS PETAL_US(20)
#define PACKET_BYTES 1400u
#define PERIOD_NS PETAL_MS(100)
#define QUOTA_NS PETAL_US(1250)
/*
 * A member that only halves the rate may stay (fabric/replica/balance/lag.h), and measurements
 * vary.
 */
#define LEAST_RATE_PERCENT 45u

void sim_slow(struct sim *sim, uint32_t node, enum sim_slow part)
{
	static const char *const words[] = {
		"is fast again", "has a slow disk",        "has a slow link",
		"lacks a CPU",   "loses its long packets", "has a slow uplink"
	};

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
	else if (node->slow == SIM_SLOW_UPLINK)
		backlog->end_ns =
			MAX(backlog->end_ns, now_ns) + length * BYTE_NS / 2;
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
static bool is_plain(const struct sim_ring *ring)
{
	const struct sim_shape *shape = &ring->shape;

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

static uint64_t log_bytes_without(struct sim *sim, const struct sim_ring *ring,
				  enum petal_level level, uint32_t node)
{
	uint64_t bytes;

	sim_isolate(sim, node, true);
	sim_rate(sim, ring->index, level, PETAL_S(2));
	bytes = log_bytes(sim, ring, level, PETAL_S(6));
	sim_isolate(sim, node, false);
	return bytes;
}

void sim_slow_outlast(struct sim *sim, struct sim_ring *ring)
{
	enum sim_slow part = SIM_SLOW_DISK + (unsigned)sim_dice(sim, 3);
	enum petal_level level = sim_dice(sim, 2) == 0 ? PETAL_LEVEL_MEM2
						       : PETAL_LEVEL_DISK2;
	uint64_t before, after; /* bytes in 6 s */
	uint32_t node;

	if (!ring->exists || !is_plain(ring))
		return;
	assert_whole(sim, ring->index);
	node = sim_member(sim, ring->index, 1 + (unsigned)sim_dice(sim, 2));
	before = 3 * log_bytes(sim, ring, level, PETAL_S(2));
	sim_slow(sim, node, part);
	sim_rate(sim, ring->index, level, PETAL_S(6));
	after = log_bytes(sim, ring, level, PETAL_S(6));
	/* The other backup may be further away, and then the ring cannot keep its old rate. */
	if (after < before * LEAST_RATE_PERCENT / 100) {
		uint64_t without = log_bytes_without(sim, ring, level, node);

		SIM_EXPECT(sim, after >= without * LEAST_RATE_PERCENT / 100,
			   "r%u takes %" PRIu64 " bytes in 6 s beside the slow "
			   "n%u, and %" PRIu64 " without that node",
			   ring->index, after, node, without);
	}
	sim_slow(sim, node, SIM_SLOW_NOT);
}

/* Histories of the kind slow. Each has one ring, under load all the time. */

#define DETACHED "so the ring goes on without it"
#define HANDED_OVER "gets another primary"

static void expect_rate(struct sim *sim, enum petal_level level,
			uint64_t before)
{
	uint64_t after =
		log_bytes(sim, &sim->rings[0], level, PETAL_S(12)) / 12;

	SIM_EXPECT(sim, after >= before * LEAST_RATE_PERCENT / 100,
		   "r0 takes %" PRIu64
		   " bytes a second, and before the fault %" PRIu64,
		   after, before);
}

/* Trials of a detached backup are rare, but the ring gets it back as soon as it needs it. */
static void slow_down_backup(struct sim *sim, enum petal_level level,
			     uint64_t before)
{
	unsigned i = 1 + (unsigned)sim_dice(sim, 2);
	uint32_t other = sim_member(sim, 0, PETAL_LOG_MEMBERS - i);
	const struct daemon_lag *lag =
		&sim_slot(&sim->nodes[sim_member(sim, 0, 0)], &sim->rings[0])
			 ->pacing.lag;
	uint64_t begun_ns;

	sim_slow(sim, sim_member(sim, 0, i),
		 SIM_SLOW_DISK + (unsigned)sim_dice(sim, 3));
	sim_rate(sim, 0, level, PETAL_S(6));
	expect_rate(sim, level, before);
	SIM_EXPECT(sim, sim_marks(sim, DETACHED) <= 4 && lag->detachments <= 6,
		   "a slow backup is detached %u times in 18 s",
		   MAX(sim_marks(sim, DETACHED), lag->detachments));
	begun_ns = sim_now_ns(sim);
	if (sim_dice(sim, 2) == 0)
		sim_kill(sim, other, SIM_PROCESS);
	else
		level = PETAL_LEVEL_MEM3;
	sim_offer(sim, 0, 1, level);
	sim_run(sim, PETAL_S(1));
	SIM_EXPECT(sim, lag->state != DAEMON_LAG_DETACHED,
		   "r0 needs its slow backup, which stays detached");
	sim_put(sim, 0, 0, level);
	SIM_EXPECT(sim, sim_now_ns(sim) - begun_ns < PETAL_S(10),
		   "r0 needs its slow backup, and waits for %" PRIu64 " ms",
		   (sim_now_ns(sim) - begun_ns) / PETAL_MS(1));
}

static enum sim_slow any_bottleneck(struct sim *sim)
{
	static const enum sim_slow parts[] = { SIM_SLOW_DISK, SIM_SLOW_CPU,
					       SIM_SLOW_UPLINK,
					       SIM_SLOW_UPLINK };

	return parts[sim_dice(sim, 4)];
}

static void slow_down_primary(struct sim *sim, enum petal_level level,
			      uint64_t before)
{
	uint32_t node = sim_member(sim, 0, 0);

	sim_slow(sim, node, any_bottleneck(sim));
	sim_rate(sim, 0, level, PETAL_S(20));
	/* Records that go by memory need no uplink. */
	SIM_EXPECT(sim,
		   sim_config(sim, 0)->primary != node ||
			   (sim->options.mapped != 0 &&
			    sim->nodes[node].slow == SIM_SLOW_UPLINK),
		   "the slow n%u stays the primary of r0", node);
	expect_rate(sim, level, before);
}

static void slow_down_all(struct sim *sim, enum petal_level level)
{
	enum sim_slow part = any_bottleneck(sim);

	for (uint32_t node = 1; node <= sim->options.nodes; node++)
		sim_slow(sim, node, part);
	sim_rate(sim, 0, level, PETAL_S(30));
	SIM_EXPECT(sim, sim_marks(sim, HANDED_OVER) == 0,
		   "all nodes are equally slow, and r0 gets another primary");
}

void history_run_slow(uint64_t seed, struct history_counts *counts)
{
	struct sim *sim = sim_open(&(struct sim_options){
		.seed = seed,
		.draws_ways = true,
		.nodes = 3 + (unsigned)(seed / 3 % 2),
		.gathers = seed / 6 % 2 != 0,
		.heartbeat_ns = PETAL_MS(200),
		.member_out_ns = PETAL_S(60),
	});
	enum petal_level level = sim_dice(sim, 2) == 0 ? PETAL_LEVEL_MEM2
						       : PETAL_LEVEL_DISK2;
	uint64_t before;

	/* The ring's programs can follow it to any node. */
	for (uint32_t node = 1; node <= sim->options.nodes; node++)
		sim->nodes[node].d->config.allow_same_host = true;
	sim_create(sim, 1,
		   &(struct sim_shape){ .least = PETAL_LEVEL_MEM2,
					.data_bytes = 128 << 10,
					.message_bytes = 8000 });
	sim->rings[0].pace_ns = PETAL_MS(10);
	before = log_bytes(sim, &sim->rings[0], level, PETAL_S(1));
	if (seed % 3 == 0)
		slow_down_backup(sim, level, before);
	else if (seed % 3 == 1)
		slow_down_primary(sim, level, before);
	else
		slow_down_all(sim, level);
	for (uint32_t node = 1; node <= sim->options.nodes; node++)
		sim_slow(sim, node, SIM_SLOW_NOT);
	sim_take(sim, 0);
	counts->steps += sim->steps;
	counts->messages += sim->rings[0].messages.count - 1;
	counts->epochs += sim->rings[0].config.epoch;
	sim_close(sim);
}
