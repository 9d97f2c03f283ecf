#ifndef PETAL_TOPOLOGY_BALANCE_H
#define PETAL_TOPOLOGY_BALANCE_H

#include <stdbool.h>
#include <stdint.h>

#include "topology/place.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: balance - plan moves that spread existing rings over the nodes
 *
 *    node    1     2     3     4              1     2     3     4
 *    ring a  P     b     b             ->     P     b           b
 *    ring b  P     b     b                          b     P     b
 *
 * Three nodes, the ring's members, each keep a copy of a ring (topology/place.h). A move gives one
 * copy to another node, or makes a backup (b) the primary (P). petal_balance_next() chooses the
 * best move by these goals:
 *
 *    1. Fewer copies are at risk. A copy is at risk if its node is down, or if it is the second
 *       or third copy of its ring in a failure domain.
 *    2. The primaries of each group of rings, such as the shards of one ring, are spread more
 *       evenly. Their loads rise and fall together, so a quiet hour says nothing about them.
 *    3. Memory, load and primaries are spread more evenly. Each node should use the same share of
 *       its memory, have the same load, and lead equally many rings. For each, the measure is the
 *       sum of squares over the nodes, divided by the sum for a perfect spread. Memory and load
 *       count equally, and the primaries a quarter as much.
 *
 * The load of a ring counts twice at its primary, and once at each backup, because the primary
 * sends each record to both backups.
 *
 * A move pauses the ring, and often has to copy its records. So petal_balance_next() chooses no
 * move that improves the spread only slightly. A new member must have the memory for two copies of
 * the ring, because each new epoch (rings/record.h) needs that much for a moment.
 *
 * Always true: no move puts more copies at risk. Each move gains at one of these goals, and loses
 * at no earlier one. So repeated calls run out of moves. The same arguments lead to the same move.
 *
 * Threads: any thread may call these functions, because they have no state.
 */

/**
 * PETAL_BALANCE_IDLE_LOAD - what Petalith adds to the records per second of each ring
 *
 * Rings with little traffic then count alike, and their noise causes no move.
 */
#define PETAL_BALANCE_IDLE_LOAD 1000u

/** struct petal_balance_node - a node that may keep rings */
struct petal_balance_node {
	/** @node: its id; never 0. */
	uint32_t node;
	/** @up: whether the node runs. */
	bool up;
	/** @may_lead: whether programs could use a ring whose primary moves to this node. */
	bool may_lead;
	/** @memory_bytes: memory for rings, used or free; 0: unknown, so the node gets no copy. */
	uint64_t memory_bytes;
	/** @ring_bytes_max: size of the largest ring that the node can keep. */
	uint64_t ring_bytes_max;
	/** @domain: failure domain of the node. */
	char domain[PETAL_MEMBER_DOMAIN_BYTES];
};

/** struct petal_balance_ring - a ring and its members */
struct petal_balance_ring {
	/** @members: three different node ids, the primary first. */
	uint32_t members[PETAL_PLACE_MEMBERS];
	/** @keeps_primary: the primary must stay, for example because programs run on its host. */
	bool keeps_primary;
	/** @stays: the ring's memory and load count, but the ring must not be moved at all. */
	bool stays;
	/** @is_pinned: only a backup at risk may move. Since 0.5.0, in former padding. */
	bool is_pinned;
	/** @group: the same for rings that need different primaries; 0: none. Since 0.5.0. */
	uint8_t group;
	/** @bytes: memory of one copy. */
	uint64_t bytes;
	/** @load: work of the ring, in any unit, such as records per second. */
	uint64_t load;
};

/** struct petal_balance - a cluster; the caller owns both arrays */
struct petal_balance {
	const struct petal_balance_node *nodes;
	struct petal_balance_ring *rings;
	/** @node_count: at most PETAL_MEMBER_MAX. */
	uint32_t node_count;
	uint32_t ring_count;
	/** @allow_same_host: a copy may move into the failure domain of another copy. */
	bool allow_same_host;
};

/** struct petal_balance_move - one step of a plan */
struct petal_balance_move {
	/** @ring: index of the ring. */
	uint32_t ring;
	/** @from: node that gives up its role. */
	uint32_t from;
	/** @to: node that gets this role. */
	uint32_t to;
	/**
	 * @is_copy: @to is a new member, and @from leaves the ring. Otherwise @from is the primary,
	 *	and changes roles with the backup @to.
	 */
	bool is_copy;
};

/** struct petal_balance_use - totals of the rings that one node keeps */
struct petal_balance_use {
	uint32_t copies;
	uint32_t primaries;
	uint64_t bytes;
	uint64_t load;
};

/**
 * petal_balance_next() - choose the next move, and apply it to @balance->rings
 *
 * Return: 0; 1 if no move gains enough; -E2BIG if there are too many nodes.
 */
int petal_balance_next(struct petal_balance *balance,
		       struct petal_balance_move *ret_move);

/** struct petal_balance_disks - the disk space of a cluster; the caller owns both arrays */
struct petal_balance_disks {
	/** @free_bytes: for each node, the space that further copies may take. */
	uint64_t *free_bytes;
	/** @ring_bytes: for each ring, the space that a new copy takes. */
	const uint64_t *ring_bytes;
};

/**
 * petal_balance_next_fitting() - choose the next move among those that fit the disks
 *
 * It works like petal_balance_next(). But a new copy may take only half of its node's free space,
 * because a full disk stops the producers, and is subtracted from that space. The old member's
 * space does not count as free, because that node keeps its copy for a while. With NULL for @disks,
 * each copy fits. Since 0.6.0.
 */
int petal_balance_next_fitting(struct petal_balance *balance,
			       const struct petal_balance_disks *disks,
			       struct petal_balance_move *ret_move);

/**
 * petal_balance_use() - add up the rings of the node with the id @node
 */
struct petal_balance_use petal_balance_use(const struct petal_balance *balance,
					   uint32_t node);

/**
 * petal_balance_risks() - count the copies of all rings that are at risk
 */
uint32_t petal_balance_risks(const struct petal_balance *balance);

#ifdef __cplusplus
}
#endif

#endif
