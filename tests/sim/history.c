/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/history.h"

#include "tests/sim/private.h"

#include "fabric/replica/core/slots.h"

#define NODES_MAX 5u /* at a time */
#define CROWDED_BYTES \
	(1152u << 10) /* a journal that just allows rings of 512 KiB */
#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define KEEP_ALL_MS 86400000u
#define ADD_QUEUE \
	"{'op':'ring-queue','name':'r%u','queue':{'name':'q%u','slots':4,'lease_ns':1000000}}"
#define HALTED "is halted: its memory is damaged"

const struct history_mark history_marks[] = {
	{ "failovers", ", after node" },
	{ "from_disks", "is recovered from disks" },
	{ "alone", "goes on with this member alone" },
	{ "losses", "check: r" },
	{ "accepted_losses", "an operator accepts the loss" },
	{ "replaced", "so this node drops its copy" },
	{ "came_back", "former member comes back" },
	{ "degraded", "is degraded in epoch" },
	{ "resized", "is resized from" },
	{ "shrunk_rings", " to 64 KiB" },
	{ "used_budgets", "used up its ring_memory" },
	{ "handed_over", "is handed over to" },
	{ "balanced", "balancing moves" },
	{ "deleted", "' is deleted" },
	{ "removed_queues", "' deletes queue '" },
	{ "limits", "'queue-limit'" },
	{ "changed_levels", "' gets the level " },
	{ "added_nodes", "belongs to the cluster now" },
	{ "moved_nodes", "has moved to" },
	{ "removed_nodes", "does not belong to the cluster any more" },
	{ "lost_zones", "* zone " },
	{ "replaced_voters", "has stayed away, so another" },
	{ "old_copies", "was restored (" },
	{ "flipped_bits", "a bit flips" },
	{ "doubted_disks", "has dropped its newest batches" },
	{ "confirmed_losses", "has confirmed the loss" },
	{ "stops", "ends with status 0" },
	{ "hung_disks", "hangs: no write has ended" },
	{ "failed_disks", "the journal failed" },
	{ "moved_batches", "moves batches into its bases" },
	{ "lasting_faults", "one fault lasts" },
	{ "plain_writes", "gets plain writes" },
	{ "overtaking_writes", "overtakes another" },

	{ "mapped_logs", "maps a backup's log" },
	{ "failed_mappings", "cannot map a backup's log" },
	{ "counted_completions", "counts completions" },
	{ "unchecked_records", "copies behind a long record" },
	{ "device_extents", "takes an extent of the device" },
	{ "full_shares", "finds its share full" },
	{ "paused_copies", "pauses before a copy" },
	{ "paused_looks", "pauses before a gate" },
	{ "shut_gates", "finds a gate shut" },
	{ "dead_gates", "dead at its gate" },
	{ "passive_holds", "counts a suspended backup" },
	{ "spoilt_copies", "a producer overwrites" },

	{ "cut_passes", "ends in the middle of a pass" },
	{ "refused_reserves", "has no room for the reserve" },
	{ "grown_rings", "doubles its size" },
	{ "stalls", "began to write and did not finish" },
	{ "reread_logs", "offers the log on its disk" },
	{ "halts", HALTED },

	{ "ready_rows", "begins a ready row" },
	{ "behind_rows", "begins a behind row" },
	{ "later_rows", "begins a later row" },
	{ "shared_rows", "share a row" },
	{ "delayed_keys", "spills delayed keys" },
	{ "later_merges", "merges into a later row" },
	{ "behind_merges", "merges into a behind row" },
	{ "full_disks", "the disk is full, so producers wait" },
	{ "repaired_packs", "damaged on this disk, so" },
	{ "overtaken_readers", "is overtaken" },
	{ "primary_tails", "reads its primary's log" },
	{ "backup_tails", "reads a backup's log" },
	{ "lapped_tails", "is lapped in a log" },
	{ "wrong_clocks", "so this node ignores it" },
	{ "late_groups", "gets the group" },
	{ NULL, NULL },
};

static_assert(sizeof(history_marks) / sizeof(*history_marks) <=
	      HISTORY_MARKS_MAX);

struct history;

struct trouble {
	void (*begin)(struct history *h, uint32_t node);
	unsigned weight; /* in a history that has it */
};

struct history {
	struct sim *sim;
	unsigned weights[32], total_weight;
	uint64_t gap_ns; /* the longest time between two troubles */
	bool is_reckless; /* two disks may be lost, and the operator accepts losses early */
	bool strikes_at_offers;
	bool is_crowded; /* large rings with long messages fill the journals */
	bool deletes;    /* rings are deleted in the middle of a failover */
	uint64_t delays_ns[SIM_NODES + 1]
			  [SIM_NODES + 1]; /* the longest one of each link */
	bool was_hung[SIM_NODES + 1];
	bool is_over;
	uint64_t held_ns[SIM_NODES + 1]; /* nobody starts the node before */
};

static uint64_t dice(struct history *h, uint64_t sides)
{
	return sim_dice(h->sim, sides);
}

/* Most faults are short, and some outlast member_out_ms. */
static uint64_t a_while_ns(struct history *h)
{
	static const unsigned most_ms[] = { 20, 200, 600, 1500, 3000, 8000 };

	return dice(h, PETAL_MS(most_ms[dice(h, COUNT(most_ms))]));
}

static uint32_t any_node(struct history *h)
{
	return h->sim->list.at[dice(h, h->sim->list.count)].member.node;
}

static struct sim_ring *any_ring(struct history *h)
{
	return &h->sim->rings[dice(h, h->sim->ring_count)];
}

/* Primaries and members have more than their share. */
static uint32_t victim(struct history *h)
{
	const struct sim_ring *ring = any_ring(h);
	uint64_t side = dice(h, 5);

	if (!ring->exists || side == 0)
		return any_node(h);
	return side < 3 ? ring->config.primary
			: ring->config.members[dice(h, 3)];
}

/* The end of a fault. */

enum mend {
	LINK,
	ISOLATION,
	SUSPENSION,
	DISK,
	MEMORY,
	DELAY,
	TAKERS,
	NEIGHBOUR
};

static void mend(void *arg, const void *bytes, size_t length)
{
	struct history *h = arg;
	struct sim *sim = h->sim;
	uint64_t word = sim_word(bytes);
	uint32_t a = word >> 8 & 0xff, b = word >> 16 & 0xff;

	(void)length;
	switch ((enum mend)(word & 0xff)) {
	case LINK:
		sim_cut(sim, a, b, false);
		break;
	case ISOLATION:
		sim_isolate(sim, a, false);
		break;
	case SUSPENSION:
		sim_suspend(sim, a, false);
		break;
	case DISK:
		/* A failed write stops the journal and the registry until the next start. */
		if (sim->nodes[a].drive.state >= SIM_DISK_FULL)
			sim_node_term(&sim->nodes[a]);
		sim_disk(sim, a, SIM_DISK_WELL);
		break;
	case MEMORY:
		sim_starve(sim, a, false);
		/* Without memory at its start, a node has not read its journal. */
		if (sim->nodes[a].began_starved)
			sim_node_term(&sim->nodes[a]);
		break;
	case DELAY:
		for (uint32_t to = 1; to <= SIM_NODES; to++)
			petal_link_delay(sim->links[a][to], PETAL_US(50),
					 h->delays_ns[a][to]);
		break;
	case NEIGHBOUR:
		sim_crowd(sim, a, UINT64_MAX);
		break;
	case TAKERS:
		sim->rings[a].takes = true;
		sim_programs_wake(&sim->rings[a]);
		break;
	}
}

static void mend_after(struct history *h, uint64_t delay_ns, enum mend what,
		       uint32_t a, uint32_t b)
{
	sim_after(h->sim, delay_ns, mend, h, what | a << 8 | b << 16);
}

static void hold(struct history *h, uint32_t node, uint64_t for_ns)
{
	h->held_ns[node] = sim_now_ns(h->sim) + for_ns;
}

/* Starts the nodes that are down, as a service manager and an operator do. */
static void supervise(void *arg, const void *bytes, size_t length)
{
	struct history *h = arg;
	struct sim *sim = h->sim;

	(void)bytes;
	(void)length;
	for (unsigned i = 0; i < sim->list.count; i++) {
		struct sim_node *node =
			&sim->nodes[sim->list.at[i].member.node];

		/* It may have started before the registry had its move. */
		if (node->d != NULL && !node->d->stopping &&
		    !petal_nodes_is_same_place(&node->place, &sim->list.at[i]))
			sim_node_term(node);
		if (node->d != NULL || sim_now_ns(sim) < h->held_ns[node->id])
			continue;
		node->status = 0;
		sim_start(sim, node->id);
		hold(h, node->id, PETAL_MS(500));
	}
	sim_after(sim, dice(h, PETAL_MS(100)), supervise, h, 0);
}

/* Faults. */

static void cut_link(struct history *h, uint32_t node)
{
	uint32_t other = victim(h);

	sim_cut(h->sim, node, other, true);
	mend_after(h, a_while_ns(h), LINK, node, other);
}

static void cut_one_way(struct history *h, uint32_t node)
{
	uint32_t other = victim(h);

	if (node == other)
		return;
	sim_tell(h->sim, "* nothing gets from n%u to n%u", node, other);
	petal_link_cut(h->sim->links[node][other], true);
	mend_after(h, a_while_ns(h), LINK, node, other);
}

static void isolate(struct history *h, uint32_t node)
{
	sim_isolate(h->sim, node, true);
	mend_after(h, a_while_ns(h), ISOLATION, node, 0);
}

/* One node is back in the instant in which another one is cut off. */
static void move_cut(struct history *h, uint32_t node)
{
	const struct sim_ring *ring = any_ring(h);

	for (uint32_t id = 1; id <= SIM_NODES; id++)
		sim_isolate(h->sim, id, false);
	if (!ring->exists || dice(h, 2) == 0) {
		isolate(h, node);
		return;
	}
	/* This cut may outlast the restart of the primary, and the wait for a third member. */
	sim_isolate(h->sim, node, true);
	mend_after(h, dice(h, PETAL_S(5)), ISOLATION, node, 0);
	sim_kill(h->sim, ring->config.primary,
		 dice(h, 2) == 0 ? SIM_PROCESS : SIM_POWER);
}

/* The registry has connections of its own, so its news may overtake the node's messages. */
static void congest(struct history *h, uint32_t node)
{
	sim_tell(h->sim, "* the messages of n%u are late", node);
	for (uint32_t to = 1; to <= SIM_NODES; to++)
		petal_link_delay(h->sim->links[node][to], PETAL_MS(10),
				 PETAL_MS(90));
	mend_after(h, a_while_ns(h) / 4, DELAY, node, 0);
}

static void disconnect(struct history *h, uint32_t node)
{
	sim_disconnect(h->sim, node, victim(h));
}

static void suspend(struct history *h, uint32_t node)
{
	sim_suspend(h->sim, node, true);
	mend_after(h, a_while_ns(h), SUSPENSION, node, 0);
}

static void kill_process(struct history *h, uint32_t node)
{
	sim_kill(h->sim, node, SIM_PROCESS);
	hold(h, node, a_while_ns(h));
}

static void cut_power(struct history *h, uint32_t node)
{
	sim_kill(h->sim, node, SIM_POWER);
	hold(h, node, a_while_ns(h));
}

static void stop(struct history *h, uint32_t node)
{
	sim_node_term(&h->sim->nodes[node]);
	hold(h, node, a_while_ns(h));
}

static void end_all(struct history *h, uint32_t node)
{
	void (*const ends[])(struct history *,
			     uint32_t) = { cut_power, cut_power, kill_process,
					   stop };
	uint64_t how = dice(h, COUNT(ends));
	uint32_t spared = dice(h, 3) == 0 ? node : 0;

	for (unsigned i = 0; i < h->sim->list.count; i++) {
		if (h->sim->list.at[i].member.node != spared)
			ends[how](h, h->sim->list.at[i].member.node);
	}
}

/* The registry survives one lost directory at a time. A ring survives two, with a loss. */
static bool may_lose_directory(const struct history *h)
{
	const struct sim *sim = h->sim;

	for (unsigned i = 0; i < sim->list.count; i++) {
		const struct sim_directory *directory =
			&sim->nodes[sim->list.at[i].member.node].drive.directory;

		if (directory->joins || directory->is_old ||
		    !directory->has_registry ||
		    !sim_packs_are_spare(h->sim, sim->list.at[i].member.node) ||
		    sim->nodes[sim->list.at[i].member.node].drive.flip !=
			    SIM_FLIP_NONE)
			return false;
	}
	for (unsigned i = 0; i < sim->ring_count; i++) {
		if (sim->rings[i].exists &&
		    sim->rings[i].lost_disks > (unsigned)h->is_reckless)
			return false;
	}
	return true;
}

static void lose_disk(struct history *h, uint32_t node)
{
	if (!may_lose_directory(h))
		return;
	sim_kill(h->sim, node, SIM_DISK);
	hold(h, node, a_while_ns(h));
}

static void spoil_disk(struct history *h, uint32_t node, enum sim_disk state,
		       uint64_t for_ns)
{
	if (h->sim->nodes[node].drive.state != SIM_DISK_WELL)
		return;
	sim_disk(h->sim, node, state);
	mend_after(h, for_ns, DISK, node, 0);
}

static void slow_disk(struct history *h, uint32_t node)
{
	spoil_disk(h, node, SIM_DISK_SLOW, 2 * a_while_ns(h));
}

static void cut_all_power(void *arg, const void *bytes, size_t length)
{
	struct history *h = arg;

	(void)bytes;
	(void)length;
	for (unsigned i = 0; !h->is_over && i < h->sim->list.count; i++)
		cut_power(h, h->sim->list.at[i].member.node);
}

/* All disks lag behind the memory when the power goes, so that a recovery loses records. */
static void brown_out(struct history *h, uint32_t node)
{
	(void)node;
	for (unsigned i = 0; i < h->sim->list.count; i++)
		spoil_disk(h, h->sim->list.at[i].member.node, SIM_DISK_SLOW,
			   PETAL_MS(600));
	sim_after(h->sim, dice(h, PETAL_MS(600)), cut_all_power, h, 0);
}

static void hang_disk(struct history *h, uint32_t node)
{
	spoil_disk(h, node, SIM_DISK_HUNG, dice(h, PETAL_S(8)));
}

static void fail_disk(struct history *h, uint32_t node)
{
	spoil_disk(h, node, dice(h, 3) == 0 ? SIM_DISK_FULL : SIM_DISK_FAILS,
		   a_while_ns(h));
}

static void starve(struct history *h, uint32_t node)
{
	sim_starve(h->sim, node, true);
	mend_after(h, a_while_ns(h), MEMORY, node, 0);
}

static void rest_takers(struct history *h, uint32_t node)
{
	struct sim_ring *ring = any_ring(h);

	(void)node;
	ring->takes = false;
	mend_after(h, 2 * a_while_ns(h), TAKERS, ring->index, 0);
}

/* A damaged copy is as bad as a lost one, so the others have to be well. */
static void damage(struct history *h, uint32_t node)
{
	const struct sim_ring *ring = any_ring(h);

	if (!ring->exists || ring->is_damaged || h->is_reckless ||
	    !sim_is_whole(h->sim, ring->index))
		return;
	if (dice(h, 2) == 0)
		sim_damage(h->sim, ring->index, node);
	else if (sim_scribble(h->sim, ring->index) && dice(h, 2) == 0)
		suspend(h, sim_member(h->sim, ring->index, 2));
}

/* Operations. */

static bool operator_is_free(const struct history *h)
{
	return h->sim->errand.request == NULL;
}

/* Draws the levels and the pace of a ring's producers. */
static void load(struct history *h, struct sim_ring *ring)
{
	static const unsigned pace_ms[] = { 10, 30, 100, 100, 400 };

	ring->takes = !h->is_crowded || dice(h, 3) == 0;
	ring->pace_ns = PETAL_MS(pace_ms[dice(h, COUNT(pace_ms))]);
	for (unsigned i = 0; i < 2; i++) {
		/* Some rings come to rest. */
		ring->programs[i].wanted =
			dice(h, 4) == 0 ? (unsigned)dice(h, 50) : 100000;
		ring->programs[i].level =
			(enum petal_level)dice(h, PETAL_LEVEL_COUNT);
	}
	sim_programs_wake(ring);
}

/* Backlogs that would use up the rows without merges, or without shared shelves. */
static void draw_backlog(struct history *h, struct sim_shape *shape)
{
	uint64_t which = dice(h, 4);
	uint64_t bits = petal_mix(h->sim->options.seed + h->sim->ring_count);

	if (which == 2 && bits % 4 != 0) {
		/* Most often these are more delayed keys than the primary keeps in memory. */
		shape->delays_results = true;
		shape->delay_ns = PETAL_S(5) << (bits >> 2) % 3;
		shape->keys = 16u << 2 * ((bits >> 8) % 5);
	} else if (which == 0) {
		shape->delays_all = true;
		shape->delay_ns = PETAL_S(5) << dice(h, 3);
	} else if (which == 1) {
		shape->keys = 8u << dice(h, 4);
		shape->stuck_ns = PETAL_S(2) << dice(h, 4);
		shape->retry_ns = shape->stuck_ns / 7;
	}
}

/* Whether the operator changes queues and levels. */
static bool manages_queues(const struct history *h)
{
	return h->sim->options.seed % 5 < 2;
}

/* In half of those histories, it is busy with spare queues. Rings that spill have a spare group. */
static bool has_spare_queues(const struct history *h)
{
	return !h->sim->options.spills && h->sim->options.seed % 5 == 1;
}

static struct sim_shape draw_shape(struct history *h)
{
	static const enum petal_level leasts[] = {
		PETAL_LEVEL_MEM2, PETAL_LEVEL_MEM2,  PETAL_LEVEL_MEM2,
		PETAL_LEVEL_MEM2, PETAL_LEVEL_DISK2, PETAL_LEVEL_DISK2,
		PETAL_LEVEL_MEM3, PETAL_LEVEL_DISK3,
	};
	static const uint32_t lengths[] = { 64, 1500, 1500, 9000 };
	static const uint32_t percents[] = { 0, 0, 100, 1, 300, 3000, 100000 };
	struct sim_shape shape = { .is_remote = h->sim->options.has_fronts };

	shape.result_percent = percents[dice(h, COUNT(percents))];
	shape.consumer_ns = dice(h, 3) == 0 ? PETAL_MS(5) << dice(h, 3) : 0;
	shape.stuck_ns = dice(h, 4) == 0 ? PETAL_S(1) << dice(h, 4) : 0;
	shape.least = leasts[dice(h, COUNT(leasts))];
	shape.when_out = (enum petal_ring_config_out)(dice(h, 4) % 3);
	shape.data_bytes = PETAL_LOG_DATA_BYTES_MIN << dice(h, 4) % 3;
	shape.slots = dice(h, 5) == 0 ? 4 : 64;
	shape.message_bytes = lengths[dice(h, COUNT(lengths))];
	shape.is_followed = dice(h, 4) == 0;
	shape.delay_ns = dice(h, 2) == 0 ? PETAL_MS(100) << dice(h, 7) : 0;
	shape.has_ids = dice(h, 4) == 0;
	shape.is_sparse = (h->sim->options.seed + h->sim->ring_count) % 3 == 0;
	if (h->is_crowded) {
		shape.data_bytes = PETAL_LOG_DATA_BYTES_MIN
				   << (2 + (dice(h, 4) != 0));
		shape.message_bytes = 15000;
	}
	if (h->sim->options.spills && shape.stuck_ns > PETAL_S(2))
		shape.retry_ns = PETAL_S(1);
	shape.grows = (h->sim->options.seed / 3 + h->sim->ring_count) % 3 == 1;
	if (shape.grows && !h->is_crowded)
		shape.data_bytes = 4 * PETAL_LOG_DATA_BYTES_MIN;
	if (shape.grows && !h->is_crowded && h->sim->options.spills &&
	    dice(h, 2) == 0) {
		shape.has_long_ones = true;
		shape.message_bytes = 14000;
		shape.data_bytes >>= dice(h, 3);
	}
	if (h->sim->options.spills)
		draw_backlog(h, &shape);
	/* Nobody takes from this group, so its backlog has to spill. */
	shape.more_groups = manages_queues(h) && h->sim->options.spills &&
			    shape.is_followed;
	if (h->sim->options.seed >= HISTORY_KEEPS) {
		shape.keep_ms = dice(h, 2) == 0 ? KEEP_ALL_MS
						: 500u << dice(h, 5);
		shape.keep_bytes = dice(h, 3) == 0 ? 65536 << dice(h, 3) : 0;
	}
	return shape;
}

static void create_or_delete(struct history *h, uint32_t node)
{
	struct sim *sim = h->sim;
	struct sim_shape shape = draw_shape(h);

	if (!operator_is_free(h) || sim->ring_count == SIM_RINGS)
		return;
	if (sim->ring_count > 1 && dice(h, 2) == 0) {
		sim_errand_begin(
			sim, node, PETAL_S(2),
			"{'op':'ring-delete','discard':true,'name':'r%u'}",
			any_ring(h)->index);
		return;
	}
	sim_errand_create(sim, node, &shape);
	load(h, &sim->rings[sim->ring_count - 1]);
}

static void resize(struct history *h, uint32_t node)
{
	unsigned ring = any_ring(h)->index;

	if (operator_is_free(h))
		sim_errand_begin(h->sim, node, PETAL_S(2),
				 "{'op':'ring-resize','name':'r%u',"
				 "'data_bytes':%" PRIu64 "}",
				 ring, PETAL_LOG_DATA_BYTES_MIN << dice(h, 3));
}

/* petal place does both, as its plan says. */
static void move_to(struct history *h, uint32_t node,
		    const struct sim_ring *ring, uint32_t to)
{
	if (!operator_is_free(h) || !ring->exists)
		return;
	if (petal_ring_config_member(&ring->config, to) >= 0)
		sim_errand_begin(h->sim, node, PETAL_S(2),
				 "{'op':'ring-move','name':'r%u','primary':%u}",
				 ring->index, to);
	else
		sim_errand_begin(
			h->sim, node, PETAL_S(2),
			"{'op':'ring-move','name':'r%u','from':%u,'to':%u}",
			ring->index,
			sim_member(h->sim, ring->index,
				   1 + (unsigned)dice(h, 2)),
			to);
}

static void move_ring(struct history *h, uint32_t node)
{
	const struct sim_ring *ring = any_ring(h);

	move_to(h, node, ring, any_node(h));
}

/* petal run creates its ring at each start, and its file may name any size by then. */
static void create_again(struct history *h, const struct sim_ring *ring)
{
	sim_errand_begin(
		h->sim, any_node(h), PETAL_S(2),
		"{'op':'ring-create','name':'r%u','data_bytes':1073741824,"
		"'queues':[{'name':'work','slots':4,'lease_ns':1000000}]}",
		ring->index);
}

/* The operator looks at the rings now and then, and takes the lead away from a bad disk. */
static void attend(void *arg, const void *bytes, size_t length)
{
	struct history *h = arg;
	struct sim *sim = h->sim;

	(void)bytes;
	(void)length;
	if (h->is_over)
		return;
	for (unsigned i = 0; i < sim->ring_count; i++) {
		const struct sim_ring *ring = &sim->rings[i];
		const struct sim_node *node = &sim->nodes[ring->config.primary];

		if (ring->exists && node->d != NULL &&
		    (node->d->hang.is_hung || node->drive.has_failed))
			move_to(h, node->id, ring,
				sim_member(sim, i,
					   sim_is_up(sim, sim_member(sim, i, 1))
						   ? 1
						   : 2));
	}
	if (operator_is_free(h) && dice(h, 64) == 0)
		create_again(h, any_ring(h));
	sim_after(sim, dice(h, PETAL_MS(300)), attend, h, 0);
}

/* Starts the readers of histories, and adds groups that have to get all messages. */
static void use_histories(void *arg, const void *bytes, size_t length)
{
	struct history *h = arg;
	struct sim_ring *ring = any_ring(h);

	(void)bytes;
	(void)length;
	if (h->is_over)
		return;
	if (!ring->reader.is_on) {
		sim_reader_begin(ring, 0, 0);
		ring->reader.jumps = true;
	}
	if (ring->shape.keep_ms == KEEP_ALL_MS && ring->shape.keep_bytes == 0 &&
	    ring->config.queue_count < SIM_COPY && operator_is_free(h) &&
	    dice(h, 16) == 0)
		sim_errand_begin(
			h->sim, any_node(h), PETAL_S(2),
			"{'op':'queue-follow','name':'r%u','queue':'work','group':'copy'}",
			ring->index);
	sim_programs_wake(ring);
	sim_after(h->sim, dice(h, PETAL_MS(300)), use_histories, h, 0);
}

/* Reads all that a history has, and ends it, so that no pack stays. */
static void end_history(struct sim *sim, struct sim_ring *ring)
{
	int count;

	ring->reader.is_on = false;
	if (!ring->exists || ring->shape.keep_ms == 0)
		return;
	do
		count = sim_read(sim, ring->index, 0, 0);
	while (count == -ERANGE);
	SIM_EXPECT(sim,
		   count >= 0 || !ring->exists ||
			   (count == -EIO && ring->loss_epoch != 0),
		   "the history of r%u cannot be read: %s", ring->index,
		   petal_strerror(count));
	sim_order(
		sim, ring->config.primary,
		"{'op':'queue-keep','discard':true,'name':'r%u','queue':'work'}",
		ring->index);
}

static void add_queue(struct history *h, uint32_t node)
{
	const struct sim_ring *ring = any_ring(h);

	if (operator_is_free(h))
		sim_errand_begin(h->sim, node, 0, ADD_QUEUE, ring->index,
				 ring->config.queue_count);
}

/* The programs use none of the queues behind SIM_COPY. */
static void manage_queue(struct history *h, const struct sim_ring *ring)
{
	unsigned i = (unsigned)dice(h, ring->config.queue_count);
	const struct petal_queue_geometry *queue = &ring->config.queues[i];
	bool is_spare = i >= SIM_COPY || queue->name[0] == 'q';

	if (petal_lifecycle_is_removed(queue) &&
	    ring->config.queue_count >= SIM_COPY &&
	    ring->config.queue_count < 2 * SIM_COPY)
		sim_errand_begin(
			h->sim, any_node(h), PETAL_S(2),
			"{'op':'queue-follow','name':'r%u','queue':'work','group':'g0'}",
			ring->index);
	else if (is_spare && dice(h, 3) != 0)
		sim_errand_begin(
			h->sim, any_node(h), PETAL_S(2),
			"{'op':'queue-purge','discard':true,'name':'r%u','queue':'%s','delete':%s}",
			ring->index, queue->name,
			dice(h, 2) == 0 ? "true" : "false");
	else
		sim_errand_begin(
			h->sim, any_node(h), PETAL_S(2),
			"{'op':'queue-limit','name':'r%u','queue':'%s','limit_bytes':%u}",
			ring->index, queue->name,
			(unsigned)dice(h, 3) << (10 + dice(h, 8)));
}

static void change_level(struct history *h, struct sim_ring *ring)
{
	const enum petal_level level = PETAL_LEVEL_MEM2 + dice(h, 4);

	/* From now on, the ring may wait for all three members. */
	if (level == PETAL_LEVEL_MEM3 || level == PETAL_LEVEL_DISK3)
		ring->shape.least = level;
	sim_errand_begin(h->sim, any_node(h), PETAL_S(2),
			 "{'op':'ring-level','name':'r%u','level':'%s'}",
			 ring->index, petal_level_name(level));
}

static void manage_queues(void *arg, const void *bytes, size_t length)
{
	struct history *h = arg;
	struct sim_ring *ring = any_ring(h);

	(void)bytes;
	(void)length;
	if (h->is_over)
		return;
	if (ring->exists && operator_is_free(h) && dice(h, 3) == 0)
		change_level(h, ring);
	else if (ring->exists && operator_is_free(h))
		manage_queue(h, ring);
	sim_after(h->sim, dice(h, PETAL_MS(has_spare_queues(h) ? 300 : 2000)),
		  manage_queues, h, 0);
}

/* Removes the group that has no takers, and with @ends_limits all limits. */
static void release_producers(struct history *h, const struct sim_ring *ring,
			      bool ends_limits)
{
	const struct replica *primary = h->sim->nodes[ring->config.primary].d;

	if (!manages_queues(h) || !ring->exists)
		return;
	/* All errands share a connection, on which an abandoned one may still wait. */
	while (primary != NULL && (primary->clients[0].proxy.node != 0 ||
				   primary->clients[0].held != NULL)) {
		sim_run(h->sim, PETAL_MS(100));
		primary = h->sim->nodes[ring->config.primary].d;
	}
	for (unsigned i = 0; ends_limits && i < ring->config.queue_count; i++)
		sim_order(
			h->sim, ring->config.primary,
			"{'op':'queue-limit','name':'r%u','queue':'%s','limit_bytes':0}",
			ring->index, ring->config.queues[i].name);
	sim_order(
		h->sim, ring->config.primary,
		"{'op':'queue-purge','discard':true,'name':'r%u','queue':'g0','delete':true}",
		ring->index);
}

/*
 * Epochs pass a backup with damaged memory by, so that its stop writes the older log again. This
 * needs a whole ring with waiting messages, which is rare once other faults have begun.
 */
static void damage_first(struct history *h)
{
	struct sim *sim = h->sim;
	struct sim_ring *ring = any_ring(h);
	uint32_t primary = ring->config.primary,
		 node = sim_member(sim, ring->index, 1);

	ring->takes = false;
	mend_after(h, PETAL_S(1), TAKERS, ring->index, 0);
	sim_run(sim, PETAL_MS(300));
	if (!sim_is_whole(sim, ring->index) ||
	    !sim_damage(sim, ring->index, node))
		return;
	sim_cut(sim, node, primary, true);
	for (unsigned i = 0; i < 2; i++) {
		sim_starve(sim, node, i == 1);
		sim_errand_begin(sim, primary, PETAL_S(1), ADD_QUEUE,
				 ring->index, ring->config.queue_count);
		sim_run(sim, PETAL_MS(1500));
	}
	sim_stop(sim, node);
	sim_starve(sim, node, false);
	sim_cut(sim, node, primary, false);
}

static bool has_old_directory(const struct sim *sim)
{
	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		if (sim->nodes[id].drive.directory.is_old)
			return true;
	}
	return false;
}

static void change_nodes(struct history *h, uint32_t node)
{
	struct sim *sim = h->sim;
	uint32_t other = any_node(h);
	uint64_t side = dice(h, 3);

	if (!operator_is_free(h) || node == other)
		return;
	if (side == 0 || (side == 1 && sim->list.count == PETAL_LOG_MEMBERS)) {
		/* A new node has seen no mark, so it cannot tell an older copy. */
		if (sim->list.count < NODES_MAX && sim->list.last < SIM_NODES &&
		    !has_old_directory(sim))
			sim_errand_place(sim, node, "add", sim->list.last + 1,
					 0);
		return;
	}
	sim_kill(sim, other, SIM_PROCESS);
	hold(h, other, PETAL_S(2));
	if (side == 1)
		sim_errand_begin(sim, node, PETAL_S(2),
				 "{'op':'node-remove','name':'n%u'}", other);
	else
		sim_errand_place(sim, node, "move", other,
				 sim->list.generation % 200);
}

static void recover(struct history *h, uint32_t node)
{
	unsigned ring = any_ring(h)->index;

	if (operator_is_free(h))
		sim_errand_begin(
			h->sim, node, 0,
			"{'op':'ring-recover','name':'r%u','accept_loss':%s}",
			ring, h->is_reckless ? "true" : "false");
}

static void confirm_loss(struct history *h, uint32_t node)
{
	struct sim_ring *ring = any_ring(h);

	if (!operator_is_free(h) || ring->warning.epoch == 0)
		return;
	ring->confirmed_epoch = ring->warning.epoch;
	sim_errand_begin(h->sim, node, PETAL_S(2),
			 "{'op':'ring-confirm-loss','name':'r%u','epoch':%u}",
			 ring->index, ring->confirmed_epoch);
}

static bool tells(const struct daemon_lineages *known,
		  const struct daemon_lineage *copy)
{
	for (uint32_t i = 0; known != NULL && i < known->count; i++) {
		if (known->at[i].node == copy->node)
			return replica_lineage_is_later(&known->at[i], copy);
	}
	return false;
}

/* The simulated registry cannot fork, so each other node must be able to tell a snapshot. */
static bool is_known_as_old(struct sim *sim, const struct daemon_lineage *copy)
{
	for (unsigned i = 0; i < sim->list.count; i++) {
		const struct sim_node *other =
			&sim->nodes[sim->list.at[i].member.node];

		if (other->id != copy->node &&
		    !tells(sim_disk_lineages(&other->drive.directory), copy))
			return false;
	}
	return true;
}

static bool adds_node(const struct sim *sim)
{
	const char *op =
		json_string_value(json_object_get(sim->errand.request, "op"));

	return op != NULL && strcmp(op, "node-add") == 0;
}

/* The levels survive one disk that lies. */
static bool may_falsify_disk(const struct history *h)
{
	return !h->is_reckless && may_lose_directory(h) && !adds_node(h->sim);
}

static bool has_backup(const struct sim_node *node)
{
	const struct daemon_lineages *copy =
		sim_disk_lineages(&node->drive.backup);

	return copy != NULL && copy->has_lived;
}

static void restore(struct history *h, uint32_t id)
{
	struct sim *sim = h->sim;

	if (is_known_as_old(
		    sim, sim_disk_lineages(&sim->nodes[id].drive.backup)->at) &&
	    dice(h, 4) != 0)
		sim_restore(sim, id);
	else
		sim_restore_files(sim, id);
}

static void back_up_or_restore(struct history *h, uint32_t id)
{
	if (!may_falsify_disk(h))
		return;
	if (!has_backup(&h->sim->nodes[id]) || dice(h, 4) == 0) {
		sim_backup(h->sim, id);
		return;
	}
	cut_power(h, id);
	restore(h, id);
}

static void flip_bit(struct history *h, uint32_t id)
{
	if (!may_falsify_disk(h))
		return;
	sim_kill(h->sim, id, dice(h, 4) == 0 ? SIM_PROCESS : SIM_POWER);
	sim_flip(h->sim, id, (enum sim_flip)(1 + dice(h, SIM_FLIP_EARLIER)));
}

static void end_outvote(void *arg, const void *bytes, size_t length)
{
	struct history *h = arg;
	uint32_t bad = sim_word(bytes) & 0xff,
		 good = sim_word(bytes) >> 8 & 0xff;

	if (h->is_over || !may_falsify_disk(h))
		return;
	cut_all_power(h, bytes, length);
	memset(h->held_ns, 0, sizeof(h->held_ns));
	hold(h, good, PETAL_S(3) + a_while_ns(h));
	if (has_backup(&h->sim->nodes[bad]) && dice(h, 2) == 0)
		restore(h, bad);
	else
		flip_bit(h, bad);
	if (dice(h, 3) != 0)
		return;
	sim_start(h->sim, bad);
	sim_kill(h->sim, bad, SIM_POWER);
}

/* Two disks have the latest records. One of them loses these, and the other one starts last. */
static void outvote(struct history *h, uint32_t node)
{
	const struct sim_ring *ring = any_ring(h);
	unsigned away = 1 + (unsigned)dice(h, 2), side = (unsigned)dice(h, 2);
	uint32_t pair[2];

	if (!ring->exists || !may_falsify_disk(h))
		return;
	pair[0] = ring->config.primary;
	pair[1] = sim_member(h->sim, ring->index, 3 - away);
	if (dice(h, 2) == 0 && sim_is_up(h->sim, pair[side]))
		sim_backup(h->sim, pair[side]);
	node = sim_member(h->sim, ring->index, away);
	sim_kill(h->sim, node, SIM_POWER);
	hold(h, node, PETAL_S(1));
	sim_after(h->sim, dice(h, PETAL_S(1)), end_outvote, h,
		  pair[side] | pair[1 - side] << 8);
}

static const struct trouble troubles[] = {
	{ cut_link, 4 },
	{ cut_one_way, 2 },
	{ isolate, 4 },
	{ move_cut, 4 },
	{ congest, 2 },
	{ disconnect, 4 },
	{ suspend, 3 },
	{ kill_process, 6 },
	{ cut_power, 4 },
	{ stop, 3 },
	{ end_all, 2 },
	{ brown_out, 2 },
	{ lose_disk, 3 },
	{ slow_disk, 4 },
	{ hang_disk, 5 },
	{ fail_disk, 2 },
	{ starve, 1 },
	{ rest_takers, 2 },
	{ damage, 3 },
	{ create_or_delete, 2 },
	{ resize, 5 },
	{ move_ring, 8 },
	{ add_queue, 1 },
	{ change_nodes, 3 },
	{ back_up_or_restore, 3 },
	{ recover, 3 },
	{ flip_bit, 2 },
	{ outvote, 4 },
	{ confirm_loss, 2 },
};

static void go_wrong(void *arg, const void *bytes, size_t length)
{
	struct history *h = arg;
	uint64_t side = dice(h, h->total_weight);
	uint32_t node = victim(h);
	unsigned i = 0;

	(void)length;
	if (h->is_over)
		return;
	while (side >= h->weights[i])
		side -= h->weights[i++];
	if (h->sim->nodes[node].exists)
		troubles[i].begin(h, node);
	if (sim_word(bytes) != 0)
		sim_after(h->sim, dice(h, h->gap_ns), go_wrong, h, 1);
}

/* Backlogs come and go, and their disks get faults of their own. */
static void trouble_packs(void *arg, const void *bytes, size_t length)
{
	struct history *h = arg;
	struct sim_ring *ring = any_ring(h);
	uint32_t node = victim(h);
	uint64_t side = dice(h, 8);

	(void)bytes;
	(void)length;
	if (h->is_over)
		return;
	if (side < 4) {
		ring->takes = side == 0;
		ring->pace_ns = PETAL_MS(2) << dice(h, 4);
		ring->programs[dice(h, 2)].wanted = (unsigned)dice(h, 600);
		sim_programs_wake(ring);
	} else if (side == 4) {
		sim_crowd(h->sim, node, dice(h, 64 << 10));
		mend_after(h, 2 * a_while_ns(h), NEIGHBOUR, node, 0);
	} else if (side == 5 && may_falsify_disk(h) &&
		   (!ring->exists || sim_is_whole(h->sim, ring->index))) {
		sim_rot(h->sim, node, 1 + (unsigned)dice(h, 3), true);
	}
	sim_after(h->sim, dice(h, PETAL_S(1)), trouble_packs, h, 0);
}

/*
 * One host's clock jumps again and again, by ten seconds to a month. The checks of times allow for
 * none of that. It is right at each start, because real nodes refuse a wrong one then.
 */
static void trouble_clock(void *arg, const void *bytes, size_t length)
{
	struct history *h = arg;
	uint32_t node = (uint32_t)sim_word(bytes);
	int64_t ns = (int64_t)(PETAL_S(10) << dice(h, 19));

	(void)length;
	if (h->is_over)
		ns = 0;
	sim_set_clock(h->sim, node, ns * ((int64_t)dice(h, 3) - 1));
	if (!h->is_over)
		sim_after(h->sim, dice(h, PETAL_S(4)), trouble_clock, h, node);
}

/* A zone loses its power or its network, or one node stays away until its vote has moved. */
static void trouble_zones(void *arg, const void *bytes, size_t length)
{
	struct history *h = arg;
	struct sim *sim = h->sim;
	uint32_t node = any_node(h);
	char zone = sim->options.zones[node - 1];
	uint64_t for_ns = sim->options.member_out_ns +
			  dice(h, 2 * sim->options.voter_out_ns);
	uint64_t side = dice(h, 4);

	(void)bytes;
	(void)length;
	if (h->is_over)
		return;
	if (side < 2)
		sim_tell(sim, "* zone %c is lost", zone);
	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		if (side < 2 ? sim->options.zones[id - 1] != zone : id != node)
			continue;
		if (side != 0) {
			sim_kill(sim, id, SIM_POWER);
			hold(h, id, for_ns);
		}
		for (uint32_t to = 1; side == 0 && to <= SIM_NODES; to++) {
			if (sim->options.zones[to - 1] == zone)
				continue;
			sim_cut(sim, id, to, true);
			mend_after(h, for_ns, LINK, id, to);
		}
	}
	sim_after(sim, for_ns / 2 + dice(h, for_ns), trouble_zones, h, 0);
}

/* A primary stops on its way to a gate, a backup stops behind it, or one copy goes wrong. */
static void trouble_gates(void *arg, const void *bytes, size_t length)
{
	struct history *h = arg;
	const struct sim_ring *ring = any_ring(h);
	uint32_t node = ring->config.primary;
	uint64_t side = dice(h, 8);

	(void)bytes;
	(void)length;
	if (h->is_over)
		return;
	if (ring->exists && side < 4) {
		sim_pause(h->sim, node,
			  side < 2 ? SIM_BEFORE_COPY : SIM_BEFORE_GATE,
			  PETAL_MS(500));
		mend_after(h, dice(h, PETAL_S(2)), SUSPENSION, node, 0);
	} else if (ring->exists && side < 6) {
		suspend(h, sim_member(h->sim, ring->index,
				      1 + (unsigned)dice(h, 2)));
	} else if (ring->exists && side == 6) {
		sim_spoil(h->sim, node, SIM_SPOIL_BRIEFLY);
	}
	sim_after(h->sim, dice(h, 4 * h->gap_ns), trouble_gates, h, 0);
}

/* Short states that random times would seldom hit. */

static void strike_at_change(struct history *h)
{
	struct sim *sim = h->sim;
	const struct sim_entry *entry =
		&sim->entries.at[sim->entries.count - 1];
	const struct sim_ring *ring = &sim->rings[entry->key % SIM_RINGS];

	if (h->deletes && sim->ring_count > 1 && ring->exists &&
	    ring->config.recovering && operator_is_free(h) && dice(h, 4) == 0) {
		uint32_t node = sim->leader != 0 ? sim->leader : any_node(h);

		sim_errand_begin(
			sim, node, PETAL_S(2),
			"{'op':'ring-delete','discard':true,'name':'r%u'}",
			ring->index);
		if (dice(h, 4) != 0)
			congest(h, node);
	} else if (dice(h, 4) == 0) {
		sim_after(sim, dice(h, PETAL_MS(1) << 2 * dice(h, 4)), go_wrong,
			  h, 0);
	}
}

/* A primary is held up while a backup offers its memory, and their connection is replaced. */
static void strike_at_offer(struct history *h)
{
	struct sim *sim = h->sim;
	uint32_t to = sim->offered_to;

	sim->offered_to = 0;
	if (to == 0 || !h->strikes_at_offers || dice(h, 4) != 0)
		return;
	sim_suspend(sim, to, true);
	mend_after(h, dice(h, 4 * sim->options.heartbeat_ns), SUSPENSION, to,
		   0);
	sim_disconnect(sim, sim->offered_by, to);
}

static void strike_at_new_run(struct history *h)
{
	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		struct sim_node *node = &h->sim->nodes[id];

		if (node->drive.has_part && node->d != NULL && dice(h, 4) == 0)
			cut_power(h, id);
		node->drive.has_part = false;
	}
}

/* A node has just given its disk up, and another member of one of its rings fails, too. */
static void strike_at_hang(struct history *h)
{
	struct sim *sim = h->sim;
	const struct sim_node *node = sim->local;
	bool is_hung = node->d != NULL && node->d->hang.is_hung;
	bool is_new = is_hung && !h->was_hung[node->id];

	h->was_hung[node->id] = is_hung;
	for (unsigned i = 0; is_new && i < sim->ring_count; i++) {
		uint32_t other;

		if (!sim->rings[i].exists ||
		    sim->rings[i].config.primary != node->id)
			continue;
		other = sim_member(sim, i, 1 + (unsigned)dice(h, 2));
		if (dice(h, 4) != 0) {
			sim_kill(sim, other, SIM_PROCESS);
			hold(h, other, PETAL_S(1) + a_while_ns(h));
		}
		return;
	}
}

/* Openings: loads and faults that some histories begin with, because chance seldom joins them. */

/* Inputs fill a ring before its workers start. Their larger results wait for a consumer. */
static void backlog_first(struct history *h)
{
	struct sim_shape shape = draw_shape(h);
	unsigned ring;

	shape.data_bytes = PETAL_LOG_DATA_BYTES_MIN << dice(h, 2);
	shape.message_bytes = 64;
	shape.result_percent = 4000 + (uint32_t)dice(h, 4000);
	shape.consumer_ns = PETAL_MS(5) << dice(h, 2);
	ring = sim_create(h->sim, any_node(h), &shape);
	sim_offer(h->sim, ring, 300, PETAL_LEVEL_MEM2);
	sim_run(h->sim, PETAL_MS(500));
	release_producers(h, &h->sim->rings[ring], false);
	sim_take(h->sim, ring);
	load(h, &h->sim->rings[ring]);
}

/* Producers repeat their last messages at a new primary, which has their ids only in its log. */
static void repeats_first(struct history *h)
{
	struct sim_shape shape = draw_shape(h);
	unsigned ring;

	shape.has_ids = true;
	shape.message_bytes = 64;
	ring = sim_create(h->sim, any_node(h), &shape);
	sim_put(h->sim, ring, 3 + (unsigned)dice(h, 20), PETAL_LEVEL_MEM2);
	sim_kill(h->sim, sim_member(h->sim, ring, 0), SIM_PROCESS);
	load(h, &h->sim->rings[ring]);
	h->sim->rings[ring].takes = false;
	mend_after(h, PETAL_S(1), TAKERS, ring, 0);
}

/* The last acknowledged batch is on two disks. One of them cannot read it, and starts first. */
static void flip_first(struct history *h)
{
	struct sim *sim = h->sim;
	struct sim_shape shape = draw_shape(h);
	unsigned ring, side = (unsigned)dice(h, 2);

	shape.least = PETAL_LEVEL_MEM2;
	ring = sim_create(sim, any_node(h), &shape);
	sim_put(sim, ring, 3, PETAL_LEVEL_DISK3);
	sim_kill(sim, sim_member(sim, ring, 2), SIM_POWER);
	sim_put(sim, ring, 1 + (unsigned)dice(h, 3), PETAL_LEVEL_DISK2);
	cut_all_power(h, NULL, 0);
	sim_flip(sim, sim_member(sim, ring, side),
		 dice(h, 4) == 0 ? SIM_FLIP_RECORDS : SIM_FLIP_HEADER);
	for (uint32_t id = 1; id <= sim->options.nodes; id++) {
		if (id != sim_member(sim, ring, 1 - side))
			sim_start(sim, id);
	}
	sim_run(sim, PETAL_S(4));
	load(h, &sim->rings[ring]);
}

/* A ring is created while one of three nodes is down, and the faults begin before it joins. */
static void absence_first(struct history *h)
{
	struct sim *sim = h->sim;
	struct sim_shape shape = draw_shape(h);

	sim_kill(sim, 3, SIM_POWER);
	hold(h, 3, PETAL_S(3) + a_while_ns(h));
	sim_run(sim, PETAL_S(2));
	sim_errand_create(sim, 1 + (uint32_t)dice(h, 2), &shape);
	sim_run(sim, PETAL_S(1));
	load(h, &sim->rings[0]);
}

/* The seed chooses, so that each range of 100 seeds has each opening. */
static void (*opening_of(uint64_t seed))(struct history *h)
{
	switch (seed % 32) {
	case 3:
		return backlog_first;
	case 7:
	case 23:
		return absence_first;
	case 11:
		return repeats_first;
	case 19:
		return flip_first;
	default:
		return NULL;
	}
}

/* A history. */

static struct sim_options draw_options(uint64_t seed)
{
	uint64_t bits = petal_test_random(&(uint64_t){ seed });
	bool polls = (bits >> 29 & 3) == 0;

	return (struct sim_options){
		.seed = seed,
		.draws_ways = true,
		.spills = seed >= HISTORY_SPILLS,
		.nodes = 3 + (unsigned)(bits % 3),
		.journal_bytes = bits >> 16 & 7 ? 0 : CROWDED_BYTES,
		.keeps = bits >> 8 & 1,
		.heartbeat_ns = PETAL_MS(bits >> 9 & 7 ? 80 : 20),
		.member_out_ns = PETAL_S(bits >> 12 & 3 ? 1 : 5),
		.quiet_ns = PETAL_MS(100) << (bits >> 20 & 3),
		.budget_bytes = bits >> 22 & 3 ? 0 : 192 << 10,
		.is_unordered = (bits >> 27 & 3) == 0,
		.gathers = (bits >> 27 & 3) >= 2,
		.poll_us = !polls           ? 0
			   : bits >> 32 & 1 ? PETAL_CONFIG_POLL_AUTO
					    : 1000,
		.always = polls && bits >> 33 & 1
				  ? (uint32_t)(bits >> 34 & 0xff)
				  : 0,
		.checks_sleepers = bits >> 31 & 1,
		.has_fronts = bits >> 24 & 1 && bits >> 42 & 1,
		.failback_ns =
			bits >> 24 & 1 ? PETAL_MS(300) << (bits >> 25 & 3) : 0,
	};
}

/* With four nodes or more in one zone, some have no vote, and can replace a voter. */
static struct sim_options draw_zones(uint64_t seed)
{
	static const char *const layouts[] = { "xyzxyzx", "xyzxyxx", "xyzxyzx",
					       "xyzxxxx" };
	struct sim_options options = draw_options(seed);

	options.nodes = SIM_NODES;
	options.zones = layouts[seed % COUNT(layouts)];
	options.twins = seed % 3 == 0 ? 1 << 1 | 1 << 4 : 0;
	options.keeps_domains_apart = seed % 7 == 0;
	options.heartbeat_ns = PETAL_MS(80);
	options.member_out_ns = PETAL_S(1);
	options.voter_out_ns = PETAL_S(2);
	return options;
}

static void draw_network(struct history *h)
{
	uint64_t more_ns = PETAL_US(200) << 2 * dice(h, 4);
	uint32_t per_million = dice(h, 4) == 0 ? 5000 : 0;

	for (uint32_t a = 1; a <= SIM_NODES; a++) {
		for (uint32_t b = 1; b <= SIM_NODES; b++) {
			struct petal_link *link = h->sim->links[a][b];

			h->delays_ns[a][b] = more_ns >> 2 * dice(h, 3);
			petal_link_delay(link, PETAL_US(50),
					 h->delays_ns[a][b]);
			petal_link_lose(link, per_million, PETAL_MS(200));
		}
	}
}

/* Few histories last long enough to add a queue and then remove it. */
static void add_spare_queues(struct sim *sim, const struct sim_ring *ring)
{
	for (unsigned n = 0; n < 3; n++) {
		assert_whole(sim, ring->index);
		sim_order(sim, ring->config.primary, ADD_QUEUE, ring->index,
			  ring->config.queue_count);
	}
}

static void create_rings(struct history *h)
{
	struct sim *sim = h->sim;

	do {
		struct sim_shape shape = draw_shape(h);
		struct sim_ring *ring =
			&sim->rings[sim_create(sim, any_node(h), &shape)];

		if (has_spare_queues(h))
			add_spare_queues(sim, ring);
		load(h, ring);
	} while (h->is_crowded || sim->options.has_fronts
			 ? sim->ring_count < SIM_RINGS
			 : sim->ring_count < 3 && dice(h, 3) == 0);
}

static void count_messages(void *arg, const void *bytes, size_t length)
{
	struct history *h = arg;

	(void)bytes;
	(void)length;
	for (unsigned i = 0; i < h->sim->ring_count; i++)
		sim_census(h->sim, i);
	sim_after(h->sim, dice(h, h->is_over ? PETAL_S(4) : PETAL_MS(400)),
		  count_messages, h, 0);
}

static void begin(struct history *h, uint64_t seed)
{
	const struct sim_options options =
		seed & HISTORY_ZONES ? draw_zones(seed) : draw_options(seed);
	struct sim *sim = h->sim = sim_open(&options);

	static_assert(COUNT(troubles) <= COUNT(h->weights), "one for each");
	h->is_crowded = options.journal_bytes != 0;
	if (opening_of(seed) != NULL && !h->is_crowded && options.zones == NULL)
		opening_of(seed)(h);
	else
		create_rings(h);
	draw_network(h);
	sim->memory_ns = dice(h, 4) == 0 ? PETAL_MS(300) : 0;
	sim->is_careless = dice(h, 2) == 0;
	sim->is_preempted = dice(h, 3) == 0;
	h->strikes_at_offers = dice(h, 3) == 0;
	h->is_reckless = dice(h, 6) == 0;
	h->deletes = dice(h, 3) == 0;
	h->gap_ns = PETAL_MS(300) << dice(h, 4);
	while (h->total_weight < 12) {
		for (unsigned i = 0; i < COUNT(troubles); i++) {
			bool has =
				dice(h, 3) == 0 ||
				(h->is_crowded && troubles[i].begin == resize);
			unsigned more = has ? troubles[i].weight : 0;

			h->weights[i] += more;
			h->total_weight += more;
		}
	}
	if (seed % 8 == 0 && !h->is_reckless)
		damage_first(h);
	sim_after(sim, dice(h, h->gap_ns), go_wrong, h, 1);
	sim_after(sim, 0, supervise, h, 0);
	sim->options.starts_on_time = true;
	if (dice(h, 2) == 0)
		sim_after(sim, 0, trouble_clock, h, any_node(h));
	if (options.spills)
		sim_after(sim, 0, trouble_packs, h, 0);
	if (options.spills)
		sim_after(sim, 0, count_messages, h, 0);
	if ((sim->options.mapped | sim->options.completes) != 0)
		sim_after(sim, dice(h, h->gap_ns), trouble_gates, h, 0);
	if (options.zones != NULL)
		sim_after(sim, dice(h, PETAL_S(1)), trouble_zones, h, 0);
	if (seed >= HISTORY_KEEPS)
		sim_after(sim, 0, use_histories, h, 0);
	if (manages_queues(h))
		sim_after(sim, 0, manage_queues, h, 0);
	sim_after(sim, 0, attend, h, 0);
}

static void end_faults(struct history *h)
{
	struct sim *sim = h->sim;

	sim_tell(sim, "* the faults end");
	h->is_over = true;
	sim->is_careless = sim->is_preempted = false;
	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		h->held_ns[id] = 0;
		for (enum mend what = ISOLATION; what <= DELAY; what++)
			mend_after(h, 0, what, id, 0);
		if (sim->options.spills)
			mend_after(h, 0, NEIGHBOUR, id, 0);
		for (uint32_t to = 1; to <= SIM_NODES; to++)
			petal_link_lose(sim->links[id][to], 0, 0);
	}
	for (unsigned i = 0; i < sim->ring_count; i++) {
		sim->rings[i].programs[0].wanted = 1;
		sim->rings[i].programs[1].wanted = 0;
		sim->rings[i].pace_ns = PETAL_MS(5);
		mend_after(h, 0, TAKERS, i, 0);
	}
	do
		sim_run(sim, PETAL_MS(200));
	while (!operator_is_free(h) && sim->errand.end_ns != 0);
}

/* A node may be removed just as the ring is created on it. It is then as good as a lost disk. */
static bool has_removed_member(const struct sim *sim,
			       const struct sim_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (petal_nodes_find(&sim->list, ring->config.members[i]) ==
		    NULL)
			return true;
	}
	return false;
}

/* The operator follows the manual if a ring stays closed. */
static void help(struct history *h, const struct sim_ring *ring)
{
	struct sim *sim = h->sim;
	uint32_t node = ring->config.members[dice(h, PETAL_LOG_MEMBERS)];
	uint32_t any = any_node(h);

	if (sim->leader == 0 && sim->nodes[any].drive.directory.joins)
		sim_ask(sim, any,
			"{'op':'registry-recover','accept_loss':true}");
	else if (sim_primary(sim, ring->index) == 0 &&
		 (ring->lost_disks >= 2 || has_removed_member(sim, ring)))
		sim_ask(sim, node,
			"{'op':'ring-recover','name':'r%u','accept_loss':true}",
			ring->index);
}

/* If one of only two voters loses its directory, the registry waits for petal recover. */
static bool has_lost_registry(const struct sim *sim)
{
	unsigned voters = 0, joiners = 0;

	for (unsigned i = 0; i < sim->list.count; i++) {
		voters += sim->list.at[i].votes;
		joiners += sim->list.at[i].votes &&
			   sim->nodes[sim->list.at[i].member.node]
				   .drive.directory.joins;
	}
	return voters == 2 && joiners > 0;
}

static bool has_no_packs(const struct sim *sim, unsigned unused)
{
	(void)unused;
	/* Only the registry can say that a ring is gone. */
	if (has_lost_registry(sim))
		return true;
	for (unsigned i = 0; i < sim->list.count; i++) {
		if (sim_pack_bytes(sim, sim->list.at[i].member.node) > 0)
			return false;
	}
	return true;
}

/* A node goes on with a deletion for some seconds after the operator has given up waiting. */
static void take_unless_deleted(struct sim *sim, const struct sim_ring *ring)
{
	char request[64];

	if (ring->exists) {
		sim_take(sim, ring->index);
		return;
	}
	snprintf(request, sizeof(request),
		 "'ring-delete','discard':true,'name':'r%u'", ring->index);
	SIM_EXPECT(sim, sim_marks(sim, request) > 0,
		   "r%u is deleted, and nobody has asked for that",
		   ring->index);
}

static void drain(struct history *h, struct sim_ring *ring)
{
	if (!ring->exists)
		return;
	sim_programs_drain(ring);
	take_unless_deleted(h->sim, ring);
}

static void settle(struct history *h, const struct sim_ring *ring)
{
	struct sim *sim = h->sim;

	for (unsigned n = 1;
	     n <= 600 && ring->exists && !sim_is_whole(sim, ring->index); n++) {
		sim_run(sim, PETAL_MS(100));
		if (n >= 100 && n % 20 == 0)
			help(h, ring);
	}
	if (!ring->exists)
		return;
	SIM_EXPECT(sim, sim_is_whole(sim, ring->index), "ring r%u %s",
		   ring->index,
		   sim_primary(sim, ring->index) == 0
			   ? "stays closed"
			   : "does not get three members");
}

/* Whether the registry can do without any one node. */
static bool has_spare_voter(const struct sim *sim)
{
	unsigned voters = 0;

	for (unsigned i = 0; i < sim->list.count; i++) {
		const struct sim_node *node =
			&sim->nodes[sim->list.at[i].member.node];

		if (node->d == NULL || node->d->stopping ||
		    node->drive.directory.joins || node->drive.directory.is_old)
			return false;
		voters += sim->list.at[i].votes;
	}
	return voters >= 3;
}

/* Moves a copy to a node that has none, and returns as soon as the registry has that. */
static void begin_move(struct history *h, const struct sim_ring *ring)
{
	struct sim *sim = h->sim;
	uint32_t to = any_node(h), epoch = ring->config.epoch;

	for (unsigned n = 0;
	     n < 8 && petal_ring_config_member(&ring->config, to) >= 0; n++)
		to = any_node(h);
	move_to(h, ring->config.primary, ring, to);
	while (!operator_is_free(h) && ring->config.epoch == epoch)
		petal_kernel_step(sim->kernel, PETAL_CLOCK_NEVER);
}

/* The primary gets its next epoch, and loses its link to the leader of the registry. */
static void cut_off_leader(struct history *h, const struct sim_ring *ring)
{
	struct sim *sim = h->sim;
	uint32_t epoch = ring->config.epoch;

	if (operator_is_free(h))
		sim_errand_begin(
			sim, ring->config.primary, PETAL_S(2),
			"{'op':'ring-move','name':'r%u','primary':%u}",
			ring->index,
			sim_member(sim, ring->index,
				   1 + (sim_member(sim, ring->index, 1) ==
					sim->leader)));
	while (!operator_is_free(h) && ring->config.epoch == epoch)
		petal_kernel_step(sim->kernel, PETAL_CLOCK_NEVER);
	if (sim->leader != 0)
		sim_cut(sim, ring->config.primary, sim->leader, true);
}

static bool is_gone(const struct sim *sim, unsigned ring)
{
	for (unsigned i = 0; i < sim->list.count; i++) {
		struct replica *d = sim->nodes[sim->list.at[i].member.node].d;

		if (d != NULL &&
		    replica_slots_by_id(d, sim->rings[ring].config.id) != NULL)
			return false;
	}
	return true;
}

/* One fault that lasts stops neither mem2 nor disk2, whatever the operator tries meanwhile. */
static void outlast(struct history *h, struct sim_ring *ring)
{
	struct sim *sim = h->sim;
	uint32_t node;
	uint64_t side;

	settle(h, ring);
	node = sim_member(sim, ring->index, (unsigned)dice(h, 3));
	side = dice(h, 9);
	if (!ring->exists || ring->shape.least == PETAL_LEVEL_MEM3 ||
	    ring->shape.least == PETAL_LEVEL_DISK3 || ring->is_damaged ||
	    !has_spare_voter(sim))
		return;
	if (side < 2 && dice(h, 4) != 0)
		begin_move(h, ring);
	sim_tell(sim, "* one fault lasts");
	hold(h, node, 2 * SIM_PATIENCE_NS);
	if (side < 2)
		sim_kill(sim, node, SIM_POWER);
	else if (side == 2 && node != ring->config.primary)
		sim_isolate(sim, node, true);
	else if (side >= 8)
		cut_off_leader(h, ring);
	else
		sim_disk(sim, node, side == 3 ? SIM_DISK_FAILS : SIM_DISK_HUNG);
	if (dice(h, 4) == 0)
		resize(h, ring->config.primary);
	else
		move_to(h, ring->config.primary, ring,
			dice(h, 3) != 0 ? node : any_node(h));
	sim_run(sim, dice(h, PETAL_MS(200)));
	sim_offer(sim, ring->index, 60,
		  dice(h, 2) == 0 ? PETAL_LEVEL_MEM2 : PETAL_LEVEL_DISK2);
	sim_programs_drain(ring);
	take_unless_deleted(sim, ring);
	end_faults(h);
	SIM_EXPECT(sim, ring->exists || sim_await(sim, is_gone, ring->index),
		   "r%u is deleted, and a node keeps it", ring->index);
}

/* While the consumers are away, a ring that sizes itself takes messages of each length. */
static void fill(struct history *h, struct sim_ring *ring)
{
	if (!ring->exists || !ring->shape.has_long_ones || ring->is_damaged ||
	    ring->config.full_order == 0 || h->sim->options.budget_bytes != 0)
		return;
	sim_tell(h->sim, "* the consumers are away");
	release_producers(h, ring, true);
	ring->takes = false;
	sim_put(h->sim, ring->index, 40, PETAL_LEVEL_MEM2);
	drain(h, ring);
}

static void settle_all(struct history *h)
{
	struct sim *sim = h->sim;

	for (unsigned i = 0; i < sim->ring_count; i++)
		settle(h, &sim->rings[i]);
	/* Under a low limit, each delayed message makes the next one wait until it is due. */
	for (unsigned i = 0; i < sim->ring_count; i++)
		release_producers(h, &sim->rings[i],
				  sim->rings[i].shape.delays_results ||
					  sim->rings[i].shape.delays_all);
	for (unsigned i = 0; i < sim->ring_count; i++)
		drain(h, &sim->rings[i]);
}

/*
 * The longest time from the last fault until the rings are spread. A slow node gets no rings for
 * five minutes, and one that has failed again and again for 64 times failback_ms after that.
 */
static uint64_t spread_ns(const struct sim *sim)
{
	return PETAL_S(300) + 64 * sim->options.failback_ns + SIM_PATIENCE_NS;
}

/* check.c counts a halted log as a lost copy, which only an injected fault may cause. */
static void check_halts(struct sim *sim)
{
	SIM_EXPECT(sim,
		   sim_marks(sim, HALTED) == 0 ||
			   sim_marks(sim, "* a program overwrites") > 0 ||
			   sim_marks(sim, " is damaged at n") > 0,
		   "a ring is halted, and no fault has damaged its memory");
}

void history_run(uint64_t seed, unsigned steps, struct history_counts *counts)
{
	struct history h = { 0 };
	struct sim *sim;
	size_t changes;

	begin(&h, seed);
	sim = h.sim;
	for (changes = sim->entries.count; sim->steps < steps;) {
		petal_kernel_step(sim->kernel, PETAL_CLOCK_NEVER);
		if (changes != sim->entries.count)
			strike_at_change(&h);
		strike_at_new_run(&h);
		strike_at_offer(&h);
		strike_at_hang(&h);
		changes = sim->entries.count;
	}
	end_faults(&h);
	settle_all(&h);
	if (sim->options.has_fronts)
		assert_spread(sim, spread_ns(sim));
	for (uint64_t n = 1 + dice(&h, 2); n > 0; n--) {
		outlast(&h, any_ring(&h));
		settle_all(&h);
	}
	if (seed % 16 == 6 && has_spare_voter(sim)) {
		struct sim_ring *ring = any_ring(&h);

		sim_slow_outlast(sim, ring);
		/* A detached member may fail a trial under load, and then waits up to 64 s. */
		drain(&h, ring);
		if (ring->exists)
			assert_whole(sim, ring->index);
		settle_all(&h);
	}
	for (unsigned i = 0; i < sim->ring_count; i++)
		fill(&h, &sim->rings[i]);
	for (unsigned i = 0; i < sim->ring_count; i++)
		end_history(sim, &sim->rings[i]);
	SIM_EXPECT(sim, sim_await(sim, has_no_packs, 0),
		   "all rings are empty, and a node keeps packs");
	check_halts(sim);
	for (unsigned i = 0; i < sim->ring_count; i++) {
		counts->messages += sim->rings[i].messages.count - 1;
		counts->epochs += sim->rings[i].config.epoch;
	}
	counts->steps += sim->steps;
	counts->hash ^= petal_kernel_hash(sim->kernel);
	for (unsigned i = 0; history_marks[i].name != NULL; i++)
		counts->marks[i] += sim_marks(sim, history_marks[i].text);
	sim_close(sim);
}
