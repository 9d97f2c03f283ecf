/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The operator of a ring with shards, and the faults that aim at its splits. They overlap with
 * those of faults.c. A step of a split lasts about a millisecond, so a random fault would hardly
 * ever hit one. Here the registry's change itself sets the fault off.
 */
#include "tests/sim/clients/private.h"

#include "fabric/config/shape.h"

#define SPLITS 3u /* of a history */
#define SETTLE_NS PETAL_S(60)

struct sharding sharding;

static uint64_t first_step,
	last_step; /* of the random faults; 0: they are over */
static unsigned split_count, strike_one_in;

void sharding_shape(struct sim_options *options, struct sim_shape *shape)
{
	uint64_t bits = petal_test_random(&(uint64_t){ ~options->seed });

	options->nodes = 3 + bits % 3;
	options->journal_bytes = 8u << 20;
	shape->shards = 1 + (bits >> 8) % 3;
}

unsigned sharding_any(void)
{
	unsigned shard = SIM_NO_RING;

	if (!sharding.is_on)
		return 0;
	while (shard == SIM_NO_RING)
		shard = sim_shard(sim_current, 0,
				  (unsigned)os_dice(PETAL_LANES));
	return shard;
}

/* Faults. */

static void cut_all_power(void)
{
	sim_tell(sim_current, "* all nodes lose their power");
	for (uint32_t id = 1; id <= sim_current->options.nodes; id++) {
		os_power_off(os_host(id));
		sim_kill(sim_current, id, SIM_POWER);
	}
	met->shard_blackouts++;
}

static void strike(void *arg, const void *bytes, size_t length)
{
	static const char *const names[] = {
		"SIGKILL for petald",       "power cut",
		"SIGTERM for petald",       "SIGSTOP for petald",
		"cut from the other nodes", "SIGKILL for the front",
	};
	const struct sim_ring *ring = arg;

	(void)bytes;
	(void)length;
	if (last_step == 0 || !ring->exists)
		return;
	if (os_dice(3) == 0 &&
	    (sharding.may_lose || ring->shape.least == PETAL_LEVEL_DISK2))
		cut_all_power();
	else
		fault_inflict(find_fault(DRAW(names)),
			      sim_member(sim_current, ring->index,
					 os_dice(4) == 0 ? 1 : 0));
}

/* Returns the counter of the step that a change of the registry ends, or NULL. */
static uint64_t *step_of(const struct petal_ring_config *before,
			 const struct petal_ring_config *after)
{
	if (after->is_splitting && !before->is_splitting)
		return after->is_restoring ? &met->hit_new_children
					   : &met->hit_narrowings;
	if (after->is_splitting && before->recovering != after->recovering)
		return after->is_restoring ? &met->hit_cuts
					   : &met->hit_narrowings;
	if (before->is_splitting && !after->is_splitting)
		return before->is_restoring ? &met->hit_openings
					    : &met->hit_split_ends;
	return NULL;
}

void sharding_notice(struct sim_ring *ring,
		     const struct petal_ring_config *before)
{
	uint64_t *hits = step_of(before, &ring->config);

	if (hits == NULL)
		return;
	if (hits == &met->hit_narrowings && !before->is_splitting) {
		split_count++;
		met->splits++;
	}
	if (last_step == 0 || os_dice(strike_one_in) != 0)
		return;
	++*hits;
	sim_after(sim_current, os_dice(2) == 0 ? 0 : os_dice(PETAL_MS(20)),
		  strike, ring, 0);
}

static void heal_disks(void *arg, const void *bytes, size_t length)
{
	(void)arg;
	(void)bytes;
	(void)length;
	for (uint32_t id = 1; id <= sim_current->options.nodes; id++)
		sim_disk(sim_current, id, SIM_DISK_WELL);
}

/* Memories get far ahead of these disks, so that a power cut takes records back. */
static void slow_disks(unsigned shard)
{
	for (unsigned i = os_dice(2); i < PETAL_LOG_MEMBERS; i++)
		sim_disk(sim_current, sim_member(sim_current, shard, i),
			 SIM_DISK_SLOW);
	sim_after(sim_current, os_dice(PETAL_S(3)), heal_disks, NULL, 0);
}

/* The operator. */

static void split(unsigned shard)
{
	const struct sim_ring *ring = &sim_current->rings[shard];
	struct petal_lanes lanes = petal_shape_lanes(&ring->config);
	unsigned third = (lanes.end - lanes.first) / 3u;

	if (third == 0)
		return;
	if (os_dice(3) == 0)
		slow_disks(shard);
	sim_errand_begin(sim_current, any_node(), PETAL_S(3),
			 "{'op':'ring-split','name':'%s','lane':%u}",
			 ring->name,
			 lanes.first + third + (unsigned)os_dice(third + 1));
}

static void replace_member(unsigned shard)
{
	const struct sim_ring *ring = &sim_current->rings[shard];
	uint32_t node = any_node();

	if (petal_ring_config_member(&ring->config, node) >= 0)
		return;
	sim_errand_begin(sim_current, any_node(), PETAL_S(3),
			 "{'op':'ring-move','name':'%s','from':%u,'to':%u}",
			 ring->name,
			 sim_member(sim_current, shard, (unsigned)os_dice(3)),
			 node);
	met->shard_moves++;
}

static void operate(void *arg, const void *bytes, size_t length)
{
	struct sim *sim = sim_current;
	unsigned shard = sharding_any();

	(void)bytes;
	(void)length;
	if (last_step == 0)
		return;
	sim_after(sim, os_dice(PETAL_MS(600)), operate, arg, 0);
	if (sim->errand.request != NULL)
		return;
	if ((sim->steps - first_step) * (SPLITS + 1) >
		    (last_step - first_step) * split_count + 1000 &&
	    split_count < SPLITS) {
		split(shard);
	} else if (os_dice(8) == 0) {
		replace_member(shard);
	} else if (os_dice(8) == 0) {
		slow_disks(shard);
		sim_after(sim, os_dice(PETAL_S(1)), strike, &sim->rings[shard],
			  0);
	}
}

void sharding_disturb(unsigned steps)
{
	first_step = sim_current->steps;
	last_step = steps;
	strike_one_in = 3u << os_dice(3);
	operate(NULL, NULL, 0);
}

static bool is_settled(void)
{
	const struct sim *sim = sim_current;

	for (unsigned i = 0; i < sim->ring_count; i++) {
		if (sim->rings[i].exists &&
		    (sim->rings[i].config.is_splitting ||
		     !sim_is_whole(sim, i)))
			return false;
	}
	return sim->errand.request == NULL;
}

void sharding_end(void)
{
	last_step = 0;
}

void sharding_settle(void)
{
	SIM_EXPECT(sim_current, AWAIT(is_settled(), SETTLE_NS),
		   "a split does not end, or a shard lacks a member");
}

bool sharding_may_count_twice(void)
{
	struct sim *sim = sim_current;

	for (unsigned i = 0; sharding.is_on && i < sim->ring_count; i++) {
		const struct sim_ring *ring = &sim->rings[i];
		/* Clients also read the counts of a primary that is suspended. */
		const struct daemon_ring *slot =
			ring->exists
				? sim_slot(&sim->nodes[ring->config.primary],
					   ring)
				: NULL;

		if (slot != NULL && slot->role == DAEMON_PRIMARY &&
		    slot->primary.queues.split.cut.epoch != 0 &&
		    petal_shelves_has_packs(&slot->primary))
			return true;
	}
	return false;
}

uint64_t sharding_crowded_key(void)
{
	uint64_t best = 0;
	unsigned most = 0;

	for (uint64_t key = 1; key < SHARD_KEYS; key++) {
		unsigned shard = sim_shard(sim_current, 0, petal_lane(key));
		unsigned sides[2] = { 0 };

		for (uint64_t other = 1; other < SHARD_KEYS; other++)
			sides[petal_lane(other) >= petal_lane(key)] +=
				sim_shard(sim_current, 0, petal_lane(other)) ==
				shard;
		if (sides[0] * sides[1] > most) {
			most = sides[0] * sides[1];
			best = key;
		}
	}
	assert_int_not_equal(best, 0);
	return best;
}

/* A closed shard. */

/* The lanes of the shards that keep two members without these nodes. */
static uint64_t lanes_without(uint32_t a, uint32_t b)
{
	uint64_t lanes = 0;

	for (unsigned lane = 0; lane < PETAL_LANES; lane++) {
		const struct petal_ring_config *config = sim_config(
			sim_current, sim_shard(sim_current, 0, lane));

		if (petal_ring_config_member(config, a) < 0 ||
		    petal_ring_config_member(config, b) < 0)
			lanes |= UINT64_C(1) << lane;
	}
	return lanes;
}

uint64_t sharding_choose_outage(uint32_t ret_nodes[3])
{
	for (unsigned tries = 0; tries < 20; tries++) {
		unsigned shard = sharding_any(), i = (unsigned)os_dice(3);

		for (unsigned n = 0; n < 3; n++)
			ret_nodes[n] = sim_member(sim_current, shard, i + n);
		if (lanes_without(ret_nodes[0], ret_nodes[1]) != 0)
			return lanes_without(ret_nodes[0], ret_nodes[1]);
	}
	return 0;
}

void sharding_cut_lagging_disks(void)
{
	uint32_t nodes[3];

	if (sharding_choose_outage(nodes) == 0)
		return;
	for (unsigned i = 0; i < 2; i++)
		sim_disk(sim_current, nodes[i], SIM_DISK_HUNG);
	sim_run(sim_current, PETAL_MS(400));
	cut_all_power();
	sim_lose_journal(sim_current, nodes[2]);
	heal_disks(NULL, NULL, 0);
	met->lagging_disks++;
}
