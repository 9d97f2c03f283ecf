/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Nodes with poll_us = always, alone and beside nodes that sleep (fabric/replica/loop/polling.h).
 */
#include "tests/sim/private.h"

#include "fabric/replica/core/doze.h"
#include "tests/unit/fabric/scene.h"

#define NODE(id) (1u << (id))
#define ALL (NODE(1) | NODE(2) | NODE(3))
/* A few looks of each member. Every timer of a resting ring is longer. */
#define SOON_NS PETAL_MS(50)

static const struct daemon_ring *slot_at(unsigned member)
{
	return sim_slot(&sim->nodes[sim_member(sim, RING, member)],
			&sim->rings[RING]);
}

static uint64_t level_pos(enum petal_level level)
{
	return petal_load(&slot_at(0)->log.marks->level_pos[level],
			  PETAL_RELAXED);
}

static void begin_with(uint32_t always)
{
	sim = sim_open(&(struct sim_options){
		.seed = seed, .always = always, .is_unordered = seed == 2 });
	sim_create(sim, 1, &(struct sim_shape){ 0 });
}

/* The simulator does not tell the node of this record. */
static void publish(void)
{
	struct sim_program *program = &sim->rings[RING].programs[1];
	struct petal_ring_ticket ticket;

	assert_ok(petal_ring_publish(sim_program_handle(program), 0, "", 0,
				     &ticket));
	sim_program_acted(program, true);
}

static void wake_from_rest(uint32_t always)
{
	begin_with(always);
	assert_non_null(sim_program_handle(&sim->rings[RING].programs[1]));
	for (unsigned i = 0; i < 3; i++) {
		uint64_t before = level_pos(PETAL_LEVEL_MEM3);
		const struct petal_u32 *bell =
			&slot_at(0)->log.marks->node_bell.sequence;
		uint32_t rung;

		sim_run(sim, 3 * DAEMON_DOZE_NS + i * PETAL_MS(70));
		for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++)
			assert_true(replica_doze_is_agreed(slot_at(m)));
		rung = petal_load(bell, PETAL_RELAXED);
		publish();
		sim_run(sim, SOON_NS);
		assert_true(level_pos(PETAL_LEVEL_MEM3) > before);
		assert_int_equal(petal_load(bell, PETAL_RELAXED), rung);
	}
}

static void resting_ring__finds_a_record_without_its_bell(void)
{
	wake_from_rest(ALL);
	assert_marked(sim, "n1 gets plain writes");
	assert_marked(sim, "n2 gets plain writes");
}

static void sleeping_backups__are_still_woken(void)
{
	wake_from_rest(NODE(1));
	assert_int_equal(sim_marks(sim, "gets plain writes"), 1);
}

/* The simulated wire fails if a plain write reaches a node that may sleep. */
static void restart__changes_the_mode(void)
{
	begin_with(0);
	for (unsigned i = 1; i <= 3; i++) {
		sim->options.always ^= NODE(2);
		assert_int_equal(sim_stop(sim, 2), 0);
		sim_start(sim, 2);
		assert_whole(sim, RING);
		sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM3);
		assert_int_equal(sim_marks(sim, "n2 gets plain writes"),
				 (i + 1) / 2);
		assert_int_equal(sim_take(sim, RING), i * BATCH);
	}
}

static void short_records__use_no_receive(void)
{
	unsigned before;

	begin_with(ALL);
	before = sim->nodes[2].wire.notifications;
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM3);
	assert_int_equal(sim->nodes[2].wire.notifications, before);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(resting_ring__finds_a_record_without_its_bell),
		SCENE(sleeping_backups__are_still_woken),
		SCENE(restart__changes_the_mode),
		SCENE(short_records__use_no_receive),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
