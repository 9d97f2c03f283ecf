/* SPDX-License-Identifier: Apache-2.0 */
/* Nodes with the role "client" in a simulated cluster: they get no copy, and nobody misses them. */
#include "tests/unit/fabric/scene.h"

#define ROLE "{'op':'node-role','name':'n%u','role':'%s'}"

static void set_role(uint32_t node, const char *role)
{
	assert_ok(sim_order(sim, first, ROLE, node, role));
	sim_run(sim, PETAL_S(2));
}

static void clients__are_not_missed_in_a_failover(void)
{
	begin(5, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM2);
	set_role(spares[0], "client");
	set_role(spares[1], "client");
	load(PETAL_LEVEL_MEM2);
	/* Two of five nodes are left. */
	sim_kill(sim, spares[0], SIM_DISK);
	sim_kill(sim, spares[1], SIM_POWER);
	sim_kill(sim, first, SIM_POWER);
	assert_open(sim, RING);
	assert_all_there(3);
}

static void client__takes_no_place_until_it_is_a_server(void)
{
	begin(4, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM2);
	set_role(spares[0], "client");
	load(PETAL_LEVEL_MEM2);
	assert_outcome(
		sim_ask(sim, first,
			"{'op':'ring-replace','name':'r0','from':%u,'to':%u}",
			last, spares[0]),
		-EINVAL);
	assert_marked(sim, "has the role client");
	assert_outcome(sim_ask(sim, first, ROLE, last, "client"), -EINVAL);
	assert_outcome(sim_ask(sim, first, ROLE, last, "guest"), -EINVAL);
	sim_kill(sim, last, SIM_POWER);
	sim_run(sim, LONG_NS);
	assert_false(is_member(spares[0]));
	set_role(spares[0], "server");
	sim_run(sim, LONG_NS);
	assert_true(is_member(spares[0]));
	assert_all_there(3);
}

static void ring__that_a_client_creates_lies_elsewhere(void)
{
	begin(4, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM2);
	set_role(spares[0], "client");
	assert_true(
		petal_ring_config_member(
			sim_config(sim, sim_create(sim, spares[0],
						   &(struct sim_shape){ 0 })),
			spares[0]) < 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(clients__are_not_missed_in_a_failover),
		SCENE(client__takes_no_place_until_it_is_a_server),
		SCENE(ring__that_a_client_creates_lies_elsewhere),
	};

	return cmocka_run_group_tests_name("roles", tests, NULL, NULL);
}
