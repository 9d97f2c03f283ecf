/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The shards of a ring. Each is a struct sim_ring of its own, to which all rules of check.c apply.
 * A split adds these:
 *
 * - A child begins with a log that its parent has had.
 * - It opens only when both have that log at disk2.
 * - Each lane has one open shard. Only the moving lanes of a split have none.
 */
#include "tests/sim/private.h"

#include "fabric/log/hash_slots.h"

static struct petal_lanes lanes_of(const struct petal_ring_config *config)
{
	struct petal_lanes lanes;

	petal_lanes_of(config->queues, config->queue_count, &lanes);
	return lanes;
}

/* The number of the ring that has this shard. */
static unsigned family_of(const struct sim_ring *ring)
{
	return (unsigned)strtoul(ring->name + 1, NULL, 10);
}

static bool is_open_shard(const struct sim_ring *ring, unsigned family)
{
	return ring->exists && !ring->config.is_restoring &&
	       family_of(ring) == family;
}

unsigned sim_shards_find(const struct sim *sim, const char *name)
{
	for (unsigned i = 0; i < sim->ring_count; i++) {
		if (strcmp(sim->rings[i].name, name) == 0)
			return i;
	}
	return SIM_NO_RING;
}

unsigned sim_shard(const struct sim *sim, unsigned ring, unsigned lane)
{
	for (unsigned i = 0; i < sim->ring_count; i++) {
		if (is_open_shard(&sim->rings[i], ring) &&
		    petal_lanes_have(lanes_of(&sim->rings[i].config), lane))
			return i;
	}
	return SIM_NO_RING;
}

static void begin(struct sim *sim, unsigned index, const char *name,
		  struct sim_shape shape)
{
	struct sim_ring *ring = &sim->rings[index];

	*ring = (struct sim_ring){ .sim = sim, .index = index, .shape = shape };
	snprintf(ring->name, sizeof(ring->name), "%s", name);
	sim_programs_open(ring);
}

void sim_shards_add(struct sim *sim, const char *name)
{
	unsigned family = (unsigned)strtoul(name + 1, NULL, 10);

	assert_in_range(sim->ring_count, 0, SIM_RINGS_MAX - 1);
	assert_in_range(family, 0, sim->ring_count - 1);
	begin(sim, sim->ring_count++, name, sim->rings[family].shape);
}

void sim_shards_renew(struct sim_ring *ring)
{
	char name[sizeof(ring->name)];
	unsigned i = ring->index;

	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		struct sim_node *node = &ring->sim->nodes[id];

		node->whole_inc[i][0] = '\0';
		node->promised[i] = node->returned[i] = 0;
		node->closed_life[i] = node->forgotten_ns[i] = 0;
		node->keeper.copies[i] = (struct sim_copy){ 0 };
		node->drive.owed[i] = (struct sim_spot){ 0 };
		node->drive.is_read = false;
	}
	strcpy(name, ring->name);
	sim_programs_close(ring);
	sim_ledger_close(ring);
	begin(ring->sim, i, name, ring->shape);
}

/* NULL: no split is making this shard. */
static struct sim_ring *parent_of(const struct sim_ring *child)
{
	unsigned first = lanes_of(&child->config).first;
	unsigned i =
		first == 0 ? SIM_NO_RING
			   : sim_shard(child->sim, family_of(child), first - 1);

	return i != SIM_NO_RING && child->sim->rings[i].config.is_splitting
		       ? &child->sim->rings[i]
		       : NULL;
}

static void copy_epoch(struct sim_epoch *to, const struct sim_epoch *from)
{
	free(to->records.at);
	*to = (struct sim_epoch){ .base = from->base };
	for (size_t i = 0; i < from->records.count; i++) {
		struct sim_record *record = SIM_PUSH(to->records);

		record->end_pos = from->records.at[i].end_pos;
	}
}

void sim_shards_inherit(struct sim_ring *child, const struct daemon_ring *slot)
{
	const struct sim_spot cut = { slot->sealed.epoch, slot->sealed.lsn };
	struct sim_ring *parent = parent_of(child);
	const struct daemon_ring *source;

	if (parent == NULL || cut.epoch >= parent->epochs.count)
		return;
	source = sim_slot(sim_node_of(slot->daemon), parent);
	if (source != NULL && source->role == DAEMON_PRIMARY)
		sim_ledger_note(parent, source);
	for (uint32_t epoch = 1; epoch <= cut.epoch; epoch++)
		copy_epoch(&child->epochs.at[epoch], &parent->epochs.at[epoch]);
	for (size_t i = 0; i < parent->notes.count; i++) {
		if (sim_ledger_holds(parent, cut, parent->notes.at[i].spot))
			*SIM_PUSH(child->notes) = parent->notes.at[i];
	}
	for (size_t i = 0; i < parent->written.count; i++) {
		*SIM_PUSH(child->written) = parent->written.at[i];
		petal_pack_share(parent->written.at[i].pack);
	}
	memset(child->acked, 0, sizeof(child->acked));
	child->done_pos = parent->done_pos;
	child->cut = cut;
}

static bool has_at_disk2(const struct sim_ring *ring, struct sim_spot spot)
{
	return spot.lsn != 0 &&
	       sim_ledger_holds(ring, ring->acked[PETAL_LEVEL_DISK2], spot);
}

static void check_opening(const struct sim_ring *child)
{
	const struct sim_ring *parent = parent_of(child);

	SIM_EXPECT(child->sim, parent != NULL,
		   "%s opens, and its parent does not hold its lanes",
		   child->name);
	SIM_EXPECT(child->sim, has_at_disk2(child, child->cut),
		   "%s opens before it has the log of %s at disk2", child->name,
		   parent->name);
	SIM_EXPECT(child->sim, has_at_disk2(parent, child->cut),
		   "%s opens with a log that %s does not have at disk2",
		   child->name, parent->name);
}

/* A ring that is being created or deleted may lack shards. */
static void check_lanes(const struct sim_ring *changed, bool must_be_whole)
{
	struct sim *sim = changed->sim;
	uint64_t served = 0;

	for (unsigned i = 0; i < sim->ring_count; i++) {
		struct petal_lanes lanes = lanes_of(&sim->rings[i].config);
		uint64_t own = UINT64_MAX << lanes.first &
			       UINT64_MAX >> (PETAL_LANES - lanes.end);

		if (!is_open_shard(&sim->rings[i], family_of(changed)))
			continue;
		SIM_EXPECT(sim, (served & own) == 0,
			   "%s has a lane of another shard",
			   sim->rings[i].name);
		served |= own;
	}
	SIM_EXPECT(sim,
		   !must_be_whole || served >> lanes_of(&changed->config).end %
							     PETAL_LANES &
					     1,
		   "%s ends its split before its child is open", changed->name);
}

void sim_shards_check(const struct sim_ring *ring,
		      const struct petal_ring_config *before)
{
	if (before->is_splitting && before->is_restoring &&
	    !ring->config.is_restoring)
		check_opening(ring);
	check_lanes(ring, before->is_splitting && !before->is_restoring &&
				  !ring->config.is_splitting);
}
