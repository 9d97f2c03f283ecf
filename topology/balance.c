#include "topology/balance.h"

#include <errno.h>
#include <string.h>

#include "shm/invariant.h"

/*
 * A move has to lower the sums by this much. A perfect spread has the sum 1 for
 * memory, and 1 for load. With more than GAIN_RINGS rings, each one matters less,
 * so the threshold falls in proportion.
 */
#define GAIN_LEAST 0.005
#define GAIN_RINGS 20u
/* With more weight, two busy rings would stay on one node to keep the counts equal. */
#define PRIMARIES_WEIGHT 0.25

/* The state of one choice. */
struct choice {
	const struct petal_balance *balance;
	const struct petal_balance_disks *disks; /* may be NULL */
	struct petal_balance_use uses[PETAL_MEMBER_MAX];
	/* The sums of squares for a perfect spread. */
	double even_memory, even_load, even_primaries;
	double gain_least;
	struct petal_balance_move move;
	int rank; /* of this move: see rank_of() */
	double gain;
	/* The primaries of the group of the ring under consideration, on each node. */
	int crowds[PETAL_MEMBER_MAX];
};

static int index_of(const struct petal_balance *b, uint32_t node)
{
	for (uint32_t i = 0; i < b->node_count; i++)
		if (b->nodes[i].node == node)
			return (int)i;
	return -ENOENT;
}

static bool is_up(const struct petal_balance *b, int i)
{
	return i >= 0 && b->nodes[i].up;
}

static bool same_domain(const struct petal_balance *b, int i, int j)
{
	return i >= 0 && j >= 0 &&
	       !strncmp(b->nodes[i].domain, b->nodes[j].domain,
			sizeof(b->nodes[i].domain));
}

/* @at: the index of each member's node; negative: the node is unknown */
static int risks_at(const struct petal_balance *b,
		    const int at[PETAL_PLACE_MEMBERS])
{
	int risks = 0;

	for (unsigned m = 0; m < PETAL_PLACE_MEMBERS; m++) {
		bool at_risk = !is_up(b, at[m]);

		for (unsigned n = 0; n < m; n++)
			at_risk |= is_up(b, at[n]) &&
				   same_domain(b, at[m], at[n]);
		risks += at_risk;
	}
	return risks;
}

static void find_members(const struct petal_balance *b, uint32_t ring,
			 int ret_at[PETAL_PLACE_MEMBERS])
{
	for (unsigned m = 0; m < PETAL_PLACE_MEMBERS; m++)
		ret_at[m] = index_of(b, b->rings[ring].members[m]);
}

uint32_t petal_balance_risks(const struct petal_balance *b)
{
	int at[PETAL_PLACE_MEMBERS];
	uint32_t risks = 0;

	for (uint32_t r = 0; r < b->ring_count; r++) {
		find_members(b, r, at);
		risks += (uint32_t)risks_at(b, at);
	}
	return risks;
}

static uint64_t load_at(const struct petal_balance_ring *ring, unsigned member)
{
	return member == 0 ? 2 * ring->load : ring->load;
}

struct petal_balance_use petal_balance_use(const struct petal_balance *b,
					   uint32_t node)
{
	struct petal_balance_use use = { 0 };

	for (uint32_t r = 0; r < b->ring_count; r++) {
		for (unsigned m = 0; m < PETAL_PLACE_MEMBERS; m++) {
			if (b->rings[r].members[m] != node)
				continue;
			use.copies++;
			use.primaries += m == 0;
			use.bytes += b->rings[r].bytes;
			use.load += load_at(&b->rings[r], m);
		}
	}
	return use;
}

static void begin(struct choice *c)
{
	const struct petal_balance *b = c->balance;
	double bytes = 0, load = 0, memory = 0, up = 0, rings = b->ring_count;

	for (uint32_t r = 0; r < b->ring_count; r++) {
		bytes += PETAL_PLACE_MEMBERS * (double)b->rings[r].bytes;
		load += (PETAL_PLACE_MEMBERS + 1) * (double)b->rings[r].load;
	}
	for (uint32_t i = 0; i < b->node_count; i++) {
		c->uses[i] = petal_balance_use(b, b->nodes[i].node);
		memory += b->nodes[i].up ? (double)b->nodes[i].memory_bytes : 0;
		up += b->nodes[i].up;
	}
	c->even_memory = memory > 0 ? bytes * bytes / memory : 0;
	c->even_load = up > 0 ? load * load / up : 0;
	c->even_primaries = up > 0 ? rings * rings / up : 0;
	c->gain_least =
		GAIN_LEAST * (rings > GAIN_RINGS ? GAIN_RINGS / rings : 1);
}

/* How much the sums grow if a node gets more bytes, load and primaries. */
static double growth(const struct choice *c, int i, double bytes, double load,
		     double primaries)
{
	double memory, sum = 0;

	if (!is_up(c->balance, i))
		return 0;
	memory = (double)c->balance->nodes[i].memory_bytes;
	if (memory > 0 && c->even_memory > 0)
		sum += bytes * (2 * (double)c->uses[i].bytes + bytes) / memory /
		       c->even_memory;
	if (c->even_load > 0)
		sum += load * (2 * (double)c->uses[i].load + load) /
		       c->even_load;
	return sum + PRIMARIES_WEIGHT * primaries *
			     (2 * (double)c->uses[i].primaries + primaries) /
			     c->even_primaries;
}

/*
 * The least gain of a move. Measured loads vary. So a move must also win more
 * than it would between two nodes that differ by the moved load and a quarter.
 */
static double gain_least(const struct choice *c, double load)
{
	return c->gain_least +
	       (c->even_load > 0 ? load * load / 2 / c->even_load : 0);
}

/* How much the sums fall if the node @from gives a role to the node @to. Both are indexes. */
static double gain_of(const struct choice *c, int from, int to, double bytes,
		      double load, bool leads)
{
	return -growth(c, from, -bytes, -load, -(double)leads) -
	       growth(c, to, bytes, load, leads);
}

static void count_crowds(struct choice *c, uint8_t group)
{
	const struct petal_balance *b = c->balance;

	memset(c->crowds, 0, b->node_count * sizeof(c->crowds[0]));
	for (uint32_t r = 0; group != 0 && r < b->ring_count; r++) {
		int i = b->rings[r].group == group
				? index_of(b, b->rings[r].members[0])
				: -ENOENT;

		if (i >= 0)
			c->crowds[i]++;
	}
}

/* How much more even the ring's group gets if the node @to leads in place of @from. */
static int relief_of(const struct choice *c, int from, int to)
{
	return c->crowds[from] == 0 ? 0 : c->crowds[from] - 1 - c->crowds[to];
}

/* Orders moves by the first two goals. @healed: copies that a move takes out of risk */
static int rank_of(const struct choice *c, int healed, int relief)
{
	return healed * 2 * (int)c->balance->ring_count + relief;
}

static bool is_better(const struct choice *c, int rank, double gain,
		      double load)
{
	if (rank != c->rank)
		return rank > c->rank;
	return (rank > 0 || gain >= gain_least(c, load)) &&
	       (c->move.to == 0 || gain > c->gain);
}

static void choose(struct choice *c, const struct petal_balance_move *move,
		   int rank, double gain)
{
	c->move = *move;
	c->rank = rank;
	c->gain = gain;
}

static bool may_hand_over(const struct petal_balance_ring *ring)
{
	return !ring->keeps_primary && !ring->is_pinned;
}

/* Whether node @i may take the place of a ring's member @m. */
static bool may_take(const struct choice *c,
		     const struct petal_balance_ring *ring,
		     const int at[PETAL_PLACE_MEMBERS], unsigned m, int i)
{
	const struct petal_balance *b = c->balance;
	const struct petal_balance_node *node = &b->nodes[i];

	for (unsigned n = 0; n < PETAL_PLACE_MEMBERS; n++) {
		/* The two other members have the ring meanwhile. */
		if (at[n] == i || (n != m && !is_up(b, at[n])) ||
		    (n != m && !b->allow_same_host && same_domain(b, at[n], i)))
			return false;
	}
	if (c->disks != NULL &&
	    c->disks->ring_bytes[ring - b->rings] > c->disks->free_bytes[i] / 2)
		return false;
	return node->up && ring->bytes <= node->ring_bytes_max &&
	       c->uses[i].bytes + 2 * ring->bytes <= node->memory_bytes &&
	       (m != 0 || (node->may_lead && may_hand_over(ring)));
}

static void consider_copy(struct choice *c, uint32_t r,
			  const int at[PETAL_PLACE_MEMBERS], unsigned m)
{
	const struct petal_balance *b = c->balance;
	const struct petal_balance_ring *ring = &b->rings[r];
	int risks = risks_at(b, at), after[PETAL_PLACE_MEMBERS];
	double load = (double)load_at(ring, m);

	memcpy(after, at, sizeof(after));
	for (int i = 0; i < (int)b->node_count; i++) {
		const struct petal_balance_move move = {
			.ring = r,
			.from = ring->members[m],
			.to = b->nodes[i].node,
			.is_copy = true,
		};
		double gain =
			gain_of(c, at[m], i, (double)ring->bytes, load, m == 0);
		int relief = m == 0 ? relief_of(c, at[0], i) : 0, healed, rank;

		/* A node plans within its loop, so the cheap test comes first. */
		if (!is_better(c, rank_of(c, risks, relief), gain, load) ||
		    !may_take(c, ring, at, m, i))
			continue;
		after[m] = i;
		healed = risks - risks_at(b, after);
		rank = rank_of(c, healed, relief);
		if ((healed > 0 || !ring->is_pinned) &&
		    is_better(c, rank, gain, load))
			choose(c, &move, rank, gain);
	}
}

static void consider_ring(struct choice *c, uint32_t r)
{
	const struct petal_balance *b = c->balance;
	const struct petal_balance_ring *ring = &b->rings[r];
	int at[PETAL_PLACE_MEMBERS];

	find_members(b, r, at);
	if (ring->stays || !is_up(b, at[0]))
		return;
	count_crowds(c, ring->group);
	/* The first of equally good moves wins, so cheap moves come first. */
	for (unsigned m = 1; m < PETAL_PLACE_MEMBERS; m++) {
		const struct petal_balance_move move = {
			.ring = r,
			.from = ring->members[0],
			.to = ring->members[m],
		};
		double load = (double)ring->load;
		double gain = gain_of(c, at[0], at[m], 0, load, true);

		if (may_hand_over(ring) && is_up(b, at[m]) &&
		    b->nodes[at[m]].may_lead &&
		    is_better(c, relief_of(c, at[0], at[m]), gain, load))
			choose(c, &move, relief_of(c, at[0], at[m]), gain);
	}
	for (unsigned m = PETAL_PLACE_MEMBERS; m-- > 0;)
		consider_copy(c, r, at, m);
}

static void apply(struct petal_balance_ring *ring,
		  const struct petal_balance_move *move)
{
	for (unsigned m = 0; m < PETAL_PLACE_MEMBERS; m++) {
		if (ring->members[m] == move->from)
			ring->members[m] = move->to;
		else if (ring->members[m] == move->to)
			ring->members[m] = move->from;
	}
}

int petal_balance_next(struct petal_balance *balance,
		       struct petal_balance_move *ret_move)
{
	return petal_balance_next_fitting(balance, nullptr, ret_move);
}

int petal_balance_next_fitting(struct petal_balance *balance,
			       const struct petal_balance_disks *disks,
			       struct petal_balance_move *ret_move)
{
	struct choice c = { .balance = balance, .disks = disks };

	if (balance->node_count > PETAL_MEMBER_MAX)
		return -E2BIG;
	begin(&c);
	for (uint32_t r = 0; r < balance->ring_count; r++)
		consider_ring(&c, r);
	if (c.move.to == 0)
		return 1;
	PETAL_INVARIANT("balance.each_move_improves",
			c.rank > 0 || (c.rank == 0 && c.gain > 0));
	apply(&balance->rings[c.move.ring], &c.move);
	if (disks != NULL && c.move.is_copy)
		disks->free_bytes[index_of(balance, c.move.to)] -=
			disks->ring_bytes[c.move.ring];
	*ret_move = c.move;
	return 0;
}
