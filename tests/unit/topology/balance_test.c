/* Tests of topology/balance.h. */
#include "topology/balance.h"

#include <errno.h>

#include "tests/check.h"

#define MIB (UINT64_C(1) << 20)
#define NODES_MAX 12u
#define RINGS_MAX 24u
#define MANY_RINGS 300u

struct cluster {
	struct petal_balance b;
	struct petal_balance_node nodes[NODES_MAX];
	struct petal_balance_ring rings[MANY_RINGS];
};

/* Equal nodes in domains of their own, and equal rings on the first three. */
static void begin(struct cluster *c, uint32_t nodes, uint32_t rings)
{
	c->b = (struct petal_balance){ .nodes = c->nodes,
				       .rings = c->rings,
				       .node_count = nodes,
				       .ring_count = rings };
	for (uint32_t i = 0; i < nodes; i++)
		c->nodes[i] = (struct petal_balance_node){
			.node = i + 1,
			.up = true,
			.may_lead = true,
			.memory_bytes = 1024 * MIB,
			.ring_bytes_max = 512 * MIB,
			.domain = { (char)('a' + i) },
		};
	for (uint32_t r = 0; r < rings; r++)
		c->rings[r] = (struct petal_balance_ring){
			.members = { 1, 2, 3 }, .bytes = 16 * MIB, .load = 1000
		};
}

/* Makes all moves, and returns their number. */
static unsigned plan(struct cluster *c)
{
	uint32_t risks = petal_balance_risks(&c->b);
	struct petal_balance_move move;
	unsigned count = 0;

	while (petal_balance_next(&c->b, &move) == 0) {
		const uint32_t *members = c->rings[move.ring].members;

		assert_true(++count <= 6 * c->b.ring_count);
		assert_true(petal_balance_risks(&c->b) <= risks);
		risks = petal_balance_risks(&c->b);
		assert_true(c->nodes[move.to - 1].up);
		assert_true(members[0] != members[1] &&
			    members[0] != members[2] &&
			    members[1] != members[2]);
	}
	return count;
}

static struct petal_balance_use use(const struct cluster *c, uint32_t node)
{
	return petal_balance_use(&c->b, node);
}

static void new_nodes__get_their_share(void **state)
{
	struct cluster c;

	(void)state;
	begin(&c, 6, 6);
	plan(&c);
	for (uint32_t node = 1; node <= 6; node++) {
		assert_int_equal(use(&c, node).copies, 3);
		assert_int_equal(use(&c, node).primaries, 1);
	}
}

static void even_cluster__stays_although_loads_vary(void **state)
{
	struct cluster c;

	(void)state;
	begin(&c, 4, 1);
	assert_int_equal(plan(&c), 0);
	begin(&c, 3, 4);
	assert_int_equal(plan(&c), 2);
	for (uint32_t r = 0; r < 4; r++)
		c.rings[r].load += r % 2 == 0 ? 60 : 0;
	assert_int_equal(plan(&c), 0);
}

static void load__busy_rings_get_different_primaries(void **state)
{
	struct cluster c;

	(void)state;
	begin(&c, 3, 4);
	c.rings[2] = (struct petal_balance_ring){ .members = { 2, 1, 3 },
						  .bytes = 16 * MIB,
						  .load = 1 };
	c.rings[3] = (struct petal_balance_ring){ .members = { 3, 1, 2 },
						  .bytes = 16 * MIB,
						  .load = 1 };
	assert_int_equal(plan(&c), 1);
	assert_int_not_equal(c.rings[0].members[0], c.rings[1].members[0]);
}

static void memory__small_node_keeps_less(void **state)
{
	struct cluster c;

	(void)state;
	begin(&c, 4, 8);
	c.nodes[2].memory_bytes = 160 * MIB;
	plan(&c);
	assert_true(use(&c, 3).copies <= 3);
}

static void memory__node_without_room_gets_nothing(void **state)
{
	struct cluster c;

	(void)state;
	begin(&c, 6, 1);
	c.nodes[2].up = false;
	c.nodes[3].memory_bytes = 31 * MIB;
	c.nodes[4].ring_bytes_max = 8 * MIB;
	c.nodes[5].memory_bytes = 0;
	assert_int_equal(plan(&c), 0);
	assert_int_equal(petal_balance_risks(&c.b), 1);
	c.nodes[3].memory_bytes = 32 * MIB;
	assert_int_equal(plan(&c), 1);
	assert_int_equal(c.rings[0].members[2], 4);
}

static void disks__get_only_the_copies_that_fit(void **state)
{
	uint64_t free_bytes[] = { 0, 0, 0, 199 * MIB, 250 * MIB, 1000 * MIB };
	const uint64_t ring_bytes[] = { 100 * MIB, 100 * MIB, 100 * MIB,
					100 * MIB };
	const struct petal_balance_disks disks = { free_bytes, ring_bytes };
	struct petal_balance_move move;
	struct cluster c;

	(void)state;
	begin(&c, 6, 4);
	while (petal_balance_next_fitting(&c.b, &disks, &move) == 0)
		;
	assert_int_equal(use(&c, 4).copies, 0);
	assert_int_equal(use(&c, 5).copies, 1);
	assert_in_range(use(&c, 6).copies, 2, 3);
}

static void domains__are_mended_and_never_shared(void **state)
{
	struct cluster c;

	(void)state;
	begin(&c, 5, 4);
	c.nodes[1].domain[0] = c.nodes[4].domain[0] = 'a';
	assert_int_equal(petal_balance_risks(&c.b), 4);
	plan(&c);
	assert_int_equal(petal_balance_risks(&c.b), 0);
	assert_int_equal(use(&c, 3).copies, 4);
	assert_int_equal(use(&c, 4).copies, 4);
}

static void one_host__is_balanced_only_if_that_is_allowed(void **state)
{
	struct cluster c;

	(void)state;
	begin(&c, 4, 4);
	for (unsigned i = 0; i < 4; i++)
		c.nodes[i].domain[0] = 'a';
	plan(&c);
	assert_int_equal(use(&c, 4).copies, 0);
	c.b.allow_same_host = true;
	plan(&c);
	assert_int_equal(use(&c, 4).copies, 3);
}

static void primary__stays_where_programs_need_it(void **state)
{
	struct cluster c;

	(void)state;
	begin(&c, 6, 6);
	c.rings[0].keeps_primary = c.rings[1].keeps_primary = true;
	c.rings[2].stays = true;
	c.nodes[5].may_lead = false;
	plan(&c);
	assert_int_equal(use(&c, 1).primaries, 3);
	assert_int_equal(use(&c, 6).primaries, 0);
	assert_true(use(&c, 6).copies > 0);
	assert_int_equal(c.rings[2].members[1], 2);
	assert_int_equal(c.rings[2].members[2], 3);
}

static void ring__with_one_member_up_is_left_alone(void **state)
{
	struct cluster c;

	(void)state;
	begin(&c, 5, 1);
	c.nodes[1].up = false;
	c.rings[0].members[2] = 99;
	assert_int_equal(plan(&c), 0);
	assert_int_equal(petal_balance_risks(&c.b), 2);
}

static uint32_t draw(uint64_t *count, uint32_t below)
{
	return (uint32_t)(petal_place_weight(++*count, 1) % below);
}

static void primaries__are_spread_from_any_start(void **state)
{
	uint64_t count = 0;
	struct cluster c;

	(void)state;
	for (unsigned round = 0; round < 200; round++) {
		begin(&c, 5, 20);
		for (uint32_t r = 0; r < 20; r++) {
			uint32_t first = draw(&count, 1 + round % 5);
			uint32_t step = 1 + draw(&count, 4);

			for (unsigned m = 0; m < PETAL_PLACE_MEMBERS; m++)
				c.rings[r].members[m] =
					1 + (first + m * step) % 5;
		}
		c.rings[0].load += round % 2 * draw(&count, 3000);
		plan(&c);
		for (uint32_t node = 1; node <= 5; node++)
			assert_in_range(use(&c, node).primaries, 2, 5);
	}
}

static void group__gets_different_primaries_beside_busier_rings(void **state)
{
	struct cluster c;

	(void)state;
	for (uint32_t nodes = 3; nodes <= 9; nodes++) {
		unsigned leaders = 0;

		begin(&c, nodes, nodes + 2);
		c.rings[nodes].load = c.rings[nodes + 1].load = 1000000;
		for (uint32_t r = 0; r < nodes; r++)
			c.rings[r].group = 7;
		plan(&c);
		for (uint32_t r = 0; r < nodes; r++)
			leaders |= 1u << c.rings[r].members[0];
		assert_int_equal(__builtin_popcount(leaders), nodes);
	}
}

static void many_rings__reach_a_new_node(void **state)
{
	struct cluster c;

	(void)state;
	begin(&c, 4, MANY_RINGS);
	for (uint32_t r = 0; r < MANY_RINGS; r++)
		c.rings[r].bytes = MIB;
	plan(&c);
	assert_in_range(use(&c, 4).primaries, 65, 85);
	assert_in_range(use(&c, 4).copies, 200, 250);
}

static void pinned_ring__moves_only_a_backup_at_risk(void **state)
{
	struct cluster c;

	(void)state;
	begin(&c, 6, 4);
	for (uint32_t r = 0; r < 4; r++)
		c.rings[r].is_pinned = true;
	assert_int_equal(plan(&c), 0);
	c.nodes[1].domain[0] = 'a';
	assert_int_equal(plan(&c), 4);
	assert_int_equal(petal_balance_risks(&c.b), 0);
	assert_int_equal(use(&c, 1).primaries, 4);
}

static void plan__ends_in_any_cluster(void **state)
{
	struct petal_balance_move move;
	uint64_t count = 0;
	struct cluster c;

	(void)state;
	for (unsigned round = 0; round < 200; round++) {
		begin(&c, 3 + draw(&count, NODES_MAX - 2),
		      draw(&count, RINGS_MAX + 1));
		for (uint32_t i = 0; i < c.b.node_count; i++) {
			c.nodes[i].up = draw(&count, 8) != 0;
			c.nodes[i].domain[0] = (char)('a' + draw(&count, 5));
			c.nodes[i].memory_bytes = draw(&count, 4096) * MIB;
		}
		for (uint32_t r = 0; r < c.b.ring_count; r++) {
			c.rings[r].bytes = MIB << draw(&count, 9);
			c.rings[r].load = draw(&count, 100000);
		}
		plan(&c);
	}
	c.b.node_count = PETAL_MEMBER_MAX + 1;
	assert_outcome(petal_balance_next(&c.b, &move), -E2BIG);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(new_nodes__get_their_share),
		cmocka_unit_test(even_cluster__stays_although_loads_vary),
		cmocka_unit_test(load__busy_rings_get_different_primaries),
		cmocka_unit_test(memory__small_node_keeps_less),
		cmocka_unit_test(memory__node_without_room_gets_nothing),
		cmocka_unit_test(disks__get_only_the_copies_that_fit),
		cmocka_unit_test(domains__are_mended_and_never_shared),
		cmocka_unit_test(one_host__is_balanced_only_if_that_is_allowed),
		cmocka_unit_test(primary__stays_where_programs_need_it),
		cmocka_unit_test(ring__with_one_member_up_is_left_alone),
		cmocka_unit_test(primaries__are_spread_from_any_start),
		cmocka_unit_test(
			group__gets_different_primaries_beside_busier_rings),
		cmocka_unit_test(many_rings__reach_a_new_node),
		cmocka_unit_test(pinned_ring__moves_only_a_backup_at_risk),
		cmocka_unit_test(plan__ends_in_any_cluster),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
